//! The properties that are checked for balancers, backends and registries.

use super::balancer::Balancer;
use super::breaker::Breaker;
use super::evidence::Evidence;
use super::message::{AttemptOutcome, Plan};
use super::outliers;
use super::rolling_update::Stage;
use super::upstream::Upstream;
use super::{Balancing, Member};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

type Verdict = Result<(), PropertyFailure>;
type Cluster<'a> = &'a dyn World<Balancing>;
type SharedEvidence = Rc<RefCell<Evidence>>;

pub(super) fn properties() -> Properties<Balancing> {
    let evidence = SharedEvidence::default();
    let (observer, for_lists) = (evidence.clone(), evidence.clone());
    Properties::none()
        .observe(move |world, moment| observer.borrow_mut().observe(world, moment))
        .always(
            "at-most-once",
            "A post takes effect at most once, even if it is sent again.",
            post_monitor(evidence.clone()),
        )
        .always(
            "answered-once",
            "A balancer responds to each request exactly once, unless it is still pending.",
            balancer_monitor(&evidence, check_one_response_per_request),
        )
        .always(
            "probe-alone",
            "While the breaker of a backend is half open, only one request is sent to it.",
            balancer_monitor(&evidence, check_single_trial_request),
        )
        .always(
            "own-breaker",
            "A request that only one backend can serve is refused only if that backend has failed.",
            balancer_monitor(&evidence, check_healthy_shard_not_refused),
        )
        .always(
            "out-left-alone",
            "With `redispatch` and no `panic_threshold`, a backend that is marked down, ejected \
             or deregistered gets no requests.",
            balancer_monitor(&evidence, check_down_backend_unused),
        )
        .always(
            "ejection-limit",
            "At most `outliers.max_ejection` of the backends are ejected at a time, but one is \
             always allowed.",
            balancer_monitor(&evidence, check_ejection_limit),
        )
        .always(
            "load-bound",
            "With `hash_balance_factor` no backend gets more than that share of the mean load.",
            balancer_monitor(&evidence, check_load_bound),
        )
        .always(
            "update-loses-nothing",
            "No request fails because the backend that it was sent to is being replaced.",
            balancer_monitor(&evidence, check_update_drops_no_requests),
        )
        .always(
            "newest-plan",
            "A registry never reverts to an older plan.",
            plan_order_monitor(evidence.clone()),
        )
        .sometimes("backend-ejected", "A balancer ejects an outlier.", |world, moment| {
            let Some((_, Member::Balancer(balancer))) = moment.node_at_rest(world) else {
                return false;
            };
            balancer.upstreams.iter().any(Upstream::is_ejected)
        })
        .eventually(
            "lists-agree",
            "Every balancer that uses a registry lists exactly the backends that are serving.",
            // Skip marks: the node that emits a mark is not at rest, so monitors cannot see it.
            |world, moment| matches!(moment, Moment::Rest(_)) && find_wrong_entry(world).is_none(),
        )
        .explain_with_witnesses(move |world| explain_wrong_entry(world, &for_lists.borrow()))
}

/// Builds a monitor that runs `check` on each balancer.
fn balancer_monitor<C: Fn(Cluster<'_>, NodeId, &Balancer, &Evidence) -> Verdict>(
    evidence: &SharedEvidence,
    check: C,
) -> impl FnMut(Cluster<'_>, Moment) -> Verdict + use<C> {
    let evidence = evidence.clone();
    move |world, moment| match moment.node_at_rest(world) {
        Some((id, Member::Balancer(balancer))) => check(world, id, balancer, &evidence.borrow()),
        _ => Ok(()),
    }
}

/// Returns a failure whose witnesses are `earlier` and the current event, in order.
fn fail(
    world: Cluster<'_>,
    reason: &'static str,
    message: String,
    earlier: impl IntoIterator<Item = EventId>,
) -> Verdict {
    let witnesses: VecSet<EventId> = earlier.into_iter().chain([world.event()]).collect();
    Err(PropertyFailure::new(reason, message).with_witnesses(witnesses))
}

/// Builds a monitor that checks that no post is executed twice.
fn post_monitor(evidence: SharedEvidence) -> impl FnMut(Cluster<'_>, Moment) -> Verdict {
    let mut posts: BTreeMap<u64, (NodeId, EventId)> = BTreeMap::new();
    move |world, moment| {
        let Some((id, Member::Backend(backend))) = moment.node_at_rest(world) else {
            return Ok(());
        };
        let (Some(tag), now) = (backend.last_post, world.event()) else { return Ok(()) };
        let Some((other, first)) = posts.insert(tag, (id, now)) else { return Ok(()) };
        let mut message = format!(
            "{} executed post {tag} at {first}, and {} executed it again at {now}.",
            world.name(other),
            world.name(id)
        );
        let retry = evidence.borrow().retried_posts.get(&tag).copied();
        if let Some((balancer, event)) = retry {
            message += &format!(
                " At {event} {} had decided to retry it, without knowing whether the previous \
                 attempt took effect.",
                world.name(balancer)
            );
        }
        fail(world, "done-twice", message, retry.map(|(_, event)| event).into_iter().chain([first]))
    }
}

fn check_one_response_per_request(
    world: Cluster<'_>,
    id: NodeId,
    balancer: &Balancer,
    _: &Evidence,
) -> Verdict {
    if balancer.are_counts_consistent() {
        return Ok(());
    }
    let (accepted, responded, waiting) = balancer.request_counts();
    let (name, now) = (world.name(id), world.event());
    let message = format!(
        "{name} lost count of its requests at {now}: it accepted {accepted}, responded to \
         {responded} and has {waiting} pending."
    );
    fail(world, "out-of-balance", message, [])
}

fn check_single_trial_request(
    world: Cluster<'_>,
    id: NodeId,
    balancer: &Balancer,
    evidence: &Evidence,
) -> Verdict {
    let several = balancer.upstreams.iter().position(|upstream| upstream.trial_requests() > 1);
    let Some(index) = several else { return Ok(()) };
    let (record, now) = (evidence.upstream(id, index), world.event());
    let (opened, first) = (record.breaker_opened.unwrap_or(now), record.first_trial.unwrap_or(now));
    let message = format!(
        "the breaker of {} for {} opened at {opened}, and became half open with a trial request at \
         {first}. It let another request through at {now}, before the trial had a result.",
        world.name(id),
        world.name(balancer.upstreams[index].node)
    );
    fail(world, "several", message, [opened, first])
}

fn check_healthy_shard_not_refused(
    world: Cluster<'_>,
    id: NodeId,
    balancer: &Balancer,
    evidence: &Evidence,
) -> Verdict {
    let refused = balancer.refused.filter(|index| balancer.upstreams[*index].total_failures == 0);
    let Some(index) = refused else { return Ok(()) };
    let (name, upstream, now) = (world.name(id), &balancer.upstreams[index], world.event());
    let backend = world.name(upstream.node);
    let mut message = format!(
        "{name} refused a request for {backend} at {now}, although that backend never failed."
    );
    let mut earlier = Vec::new();
    if let Some(event) = evidence.upstream(id, index).left_rotation {
        message += &format!(" {name} had {} at {event}.", describe_removal(upstream));
        earlier.push(event);
    }
    if balancer.shared_breaker.as_ref().is_some_and(Breaker::is_tripped)
        && let Some(opened) = evidence.node(id).and_then(|node| node.breaker_opened)
    {
        message += &format!(" The breaker that stopped the request opened at {opened}.");
        earlier.push(opened);
    }
    let worst = balancer.upstreams.iter().enumerate().max_by_key(|(_, it)| it.total_failures);
    if let Some((index, worst)) = worst
        && let Some(first) = evidence.upstream(id, index).first_failure
    {
        let (worst, count) = (world.name(worst.node), worst.total_failures);
        message += &format!(" The failures were those of {worst}: {count}, starting at {first}.");
        earlier.push(first);
    }
    fail(world, "healthy-refused", message, earlier)
}

/// Says how a balancer took a backend out of rotation.
fn describe_removal(upstream: &Upstream) -> &'static str {
    if !upstream.check.up {
        "marked it down"
    } else if upstream.is_ejected() {
        "ejected it"
    } else {
        "removed it from its list"
    }
}

fn check_down_backend_unused(
    world: Cluster<'_>,
    id: NodeId,
    balancer: &Balancer,
    evidence: &Evidence,
) -> Verdict {
    let Some(index) = balancer.misplaced else { return Ok(()) };
    let (upstream, record) = (&balancer.upstreams[index], evidence.upstream(id, index));
    let (name, backend, now) = (world.name(id), world.name(upstream.node), world.event());
    let since = record.left_rotation.unwrap_or(now);
    let mut message = format!(
        "{name} sent a request to {backend} at {now}, although it had {} at {since}.",
        describe_removal(upstream)
    );
    if record.left_rotation.is_some() && record.left_queued > 0 {
        message += &format!(
            " The queue for {backend} was not emptied then: its length stayed at {}.",
            record.left_queued
        );
    }
    fail(world, "misplaced", message, [since])
}

fn check_ejection_limit(
    world: Cluster<'_>,
    id: NodeId,
    balancer: &Balancer,
    evidence: &Evidence,
) -> Verdict {
    let Some(settings) = &balancer.config.outliers else { return Ok(()) };
    let total = balancer.upstreams.len();
    let ejected = || (0..total).filter(|index| balancer.upstreams[*index].is_ejected());
    let count = ejected().count();
    if count < 2 || !outliers::is_at_ejection_limit(count - 1, total, settings) {
        return Ok(());
    }
    let records = || ejected().map(|index| evidence.upstream(id, index));
    let earlier: Vec<EventId> = records().filter_map(|record| record.ejected).collect();
    let mut message = format!(
        "{} has ejected {count} of its {total} backends, although `max_ejection` is {}. It ejected \
         {} at {}",
        world.name(id),
        settings.max_ejection,
        count - earlier.len(),
        world.event()
    );
    let previous = earlier.iter().max().copied();
    if let Some(previous) = previous {
        message += &format!(", on top of {} ejected by {previous}", earlier.len());
    }
    let first_failure = records().filter_map(|record| record.first_failure).min();
    if let Some(event) = first_failure {
        message += &format!("; their requests began to fail at {event}");
    }
    fail(world, "too-many", message + ".", previous.into_iter().chain(first_failure))
}

fn check_load_bound(
    world: Cluster<'_>,
    id: NodeId,
    balancer: &Balancer,
    evidence: &Evidence,
) -> Verdict {
    let exceeded = balancer.loaded.filter(|(_, load, max_load)| load > max_load);
    let Some((index, load, max_load)) = exceeded else { return Ok(()) };
    let (name, backend) = (world.name(id), world.name(balancer.upstreams[index].node));
    let mut message = format!("{name} hashed a request to {backend} at {}", world.event());
    let previous = evidence.upstream(id, index).load_grew;
    if let Some(previous) = previous {
        message += &format!(", after another at {previous}");
    }
    message += &format!(
        ". {backend} now has {load} of the {} requests in progress on {} backends, but \
         `hash_balance_factor` = {} allows it {max_load}.",
        balancer.upstreams.iter().map(Upstream::load).sum::<u32>(),
        balancer.upstreams.len(),
        balancer.config.hash_balance_factor
    );
    fail(world, "exceeded", message, previous)
}

fn check_update_drops_no_requests(
    world: Cluster<'_>,
    id: NodeId,
    balancer: &Balancer,
    evidence: &Evidence,
) -> Verdict {
    let Some((index, outcome)) = balancer.lost else { return Ok(()) };
    let upstream = &balancer.upstreams[index];
    if matches!(world.node(upstream.node), Some(Member::Balancer(_))) {
        return Ok(());
    }
    let (name, backend, now) = (world.name(id), world.name(upstream.node), world.event());
    let (reason, fate) = match outcome {
        AttemptOutcome::Refused => ("refused", "refused"),
        _ => ("cut-off", "did not finish"),
    };
    let mut message = format!("a request failed at {now} because {backend} {fate} it.");
    let stages = evidence.node(upstream.node).map_or(&[][..], |node| &node.stages);
    let stages = stages.iter().filter(|(stage, _)| *stage != Stage::Serving);
    let clauses: Vec<String> = stages
        .clone()
        .map(|(stage, event)| format!("{} at {event}", describe_stage(*stage)))
        .collect();
    if !clauses.is_empty() {
        message += &format!(" {backend} {}.", clauses.join(", then "));
    }
    let listed = if upstream.is_listed() { "still has it in" } else { "has removed it from" };
    message += &format!(" {name} {listed} its list.");
    fail(world, reason, message, stages.map(|(_, event)| *event))
}

fn describe_stage(stage: Stage) -> &'static str {
    match stage {
        Stage::Serving => "began to serve",
        Stage::Leaving => "began to deregister for an update",
        Stage::Stopping => "stopped accepting connections",
        Stage::Starting => "was replaced by a starting process",
    }
}

/// Builds a monitor that checks that no registry reverts to an older plan between restarts.
fn plan_order_monitor(evidence: SharedEvidence) -> impl FnMut(Cluster<'_>, Moment) -> Verdict {
    let mut newest: VecMap<NodeId, (Plan, EventId)> = VecMap::new();
    move |world, moment| {
        if let Moment::Down(id) = moment {
            newest.remove(&id);
        }
        let Some((id, Member::Registry(registry))) = moment.node_at_rest(world) else {
            return Ok(());
        };
        let (plan, now) = (registry.active_plan(), world.event());
        let (before, since) = *newest.entry(id).or_insert((plan, now));
        if plan > before {
            newest.insert(id, (plan, now));
        }
        if plan >= before {
            return Ok(());
        }
        let mut message = format!(
            "{} activated plan {} at {since}, but at {now} replaced it with the older plan {}",
            world.name(id),
            before.0,
            plan.0
        );
        let evidence = evidence.borrow();
        let plans = evidence.node(id).map_or(&[][..], |node| &node.plans);
        let created = plans.iter().find(|(it, _)| *it == plan).map(|(_, event)| *event);
        if let Some(created) = created {
            message += &format!(", which it had created at {created}");
        }
        fail(world, "went-back", message + ".", created.into_iter().chain([since]))
    }
}

/// Returns a balancer, and the index of a backend that it lists wrongly or fails to list.
fn find_wrong_entry(world: Cluster<'_>) -> Option<(NodeId, usize, &Upstream)> {
    let serves = |id| match world.node(id) {
        Some(Member::Backend(backend)) => backend.is_serving(),
        _ => false,
    };
    at_rest(world).find_map(|(id, node)| match node {
        Member::Balancer(balancer) if balancer.listing.is_some() => {
            let is_wrong = |backend: &Upstream| backend.is_listed() != serves(backend.node);
            let index = balancer.upstreams.iter().position(is_wrong)?;
            Some((id, index, &balancer.upstreams[index]))
        }
        _ => None,
    })
}

/// Explains why the balancers' lists never matched the serving backends.
fn explain_wrong_entry(world: Cluster<'_>, evidence: &Evidence) -> (String, Vec<EventId>) {
    let Some((id, index, upstream)) = find_wrong_entry(world) else {
        return ("no node was at rest".to_string(), Vec::new());
    };
    let (name, backend) = (world.name(id), world.name(upstream.node));
    let record = evidence.upstream(id, index);
    let verb = if upstream.is_listed() { "listed" } else { "not listed" };
    let since = record.listed.or(record.unlisted).unwrap_or(world.event());
    let mut message = format!("{name} has {verb} {backend} since {since}");
    let mut witnesses = VecSet::from([since]);
    let change = evidence.node(upstream.node).and_then(|node| match node.stages.last() {
        Some((stage, event)) => Some((describe_stage(*stage), *event)),
        None => Some(("crashed", node.crashed?)),
    });
    if let Some((change, event)) = change {
        message += &format!(", although {backend} {change} at {event}");
        witnesses.insert(event);
    }
    let (mut running, mut listing) = (0, 0);
    for (_, node) in at_rest(world) {
        let Member::Registry(registry) = node else { continue };
        running += 1;
        listing += usize::from(registry.active_backends().contains(&upstream.node));
    }
    message += &format!("; {listing} of {running} running registries list it");
    (message, witnesses.into_iter().collect())
}
