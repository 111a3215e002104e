//! The properties that are checked for balancers, backends and registries.

use super::balancer::Balancer;
use super::breaker::Breaker;
use super::message::{AttemptOutcome, Plan};
use super::outliers;
use super::upstream::Upstream;
use super::{Balancing, Member};
use squall::prelude::*;
use std::collections::BTreeMap;

pub(super) fn properties() -> Properties<Balancing> {
    let mut posts: BTreeMap<u64, EventId> = BTreeMap::new();
    Properties::none()
        .always(
            "at-most-once",
            "A post takes effect at most once, even if it is sent again.",
            move |world, moment| {
                let Some((id, tag)) = executed_post(world, moment) else { return Ok(()) };
                let Some(first) = posts.insert(tag, world.event()) else { return Ok(()) };
                let name = world.name(id);
                let message =
                    format!("{name} executed post {tag}, which was already executed at {first}.");
                Err(PropertyFailure::new("done-twice", message).with_witnesses([first]))
            },
        )
        .always(
            "answered-once",
            "A balancer responds to each request exactly once, unless it is still pending.",
            balancer_monitor(|_| false, check_one_response_per_request),
        )
        .always(
            "probe-alone",
            "While the breaker of a backend is half open, only one request is sent to it.",
            balancer_monitor(|upstream| trial_requests(upstream) > 0, check_single_trial_request),
        )
        .always(
            "own-breaker",
            "A request that only one backend can serve is refused only if that backend has failed.",
            balancer_monitor(
                |upstream| upstream.total_failures > 0,
                check_healthy_shard_not_refused,
            ),
        )
        .always(
            "out-left-alone",
            "With `redispatch` and no `panic_threshold`, a backend that is marked down, ejected \
             or deregistered gets no requests.",
            balancer_monitor(Upstream::is_out_of_rotation, check_down_backend_unused),
        )
        .always(
            "ejection-limit",
            "At most `outliers.max_ejection` of the backends are ejected at a time, but one is \
             always allowed.",
            balancer_monitor(Upstream::is_ejected, check_ejection_limit),
        )
        .always(
            "load-bound",
            "With `hash_balance_factor` no backend gets more than that share of the mean load.",
            balancer_monitor(|_| false, check_load_bound),
        )
        .always(
            "update-loses-nothing",
            "No request fails because the backend that it was sent to is being replaced.",
            balancer_monitor(|_| false, check_update_drops_no_requests),
        )
        .always("newest-plan", "A registry never reverts to an older plan.", plan_order_monitor())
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
            |world, moment| matches!(moment, Moment::Rest(_)) && backend_lists_are_current(world),
        )
}

type BalancerCheck = fn(&dyn World<Balancing>, NodeId, &Balancer) -> Result<(), PropertyFailure>;

/// Builds a monitor that runs `check` on each balancer. A failure cites the events at which the
/// balancer's backends entered `state`.
fn balancer_monitor(
    state: fn(&Upstream) -> bool,
    check: BalancerCheck,
) -> impl FnMut(&dyn World<Balancing>, Moment) -> Result<(), PropertyFailure> + 'static {
    let mut since: BTreeMap<(NodeId, NodeId), EventId> = BTreeMap::new();
    move |world, moment| {
        let Some((id, Member::Balancer(balancer))) = moment.node_at_rest(world) else {
            return Ok(());
        };
        for upstream in &balancer.upstreams {
            if state(upstream) {
                since.entry((id, upstream.node)).or_insert(world.event());
            } else if !since.is_empty() {
                since.remove(&(id, upstream.node));
            }
        }
        check(world, id, balancer).map_err(|failure| {
            let own = since.iter().filter(|((balancer, _), _)| *balancer == id);
            failure.with_witnesses(own.map(|(_, event)| *event))
        })
    }
}

/// Returns the number of trial requests in flight to a backend whose breaker is half open.
fn trial_requests(upstream: &Upstream) -> u32 {
    upstream.breaker.as_ref().map_or(0, Breaker::trial_requests)
}

/// Returns the backend and the post's tag if a backend has just executed a post.
fn executed_post(world: &dyn World<Balancing>, moment: Moment) -> Option<(NodeId, u64)> {
    match moment.node_at_rest(world)? {
        (id, Member::Backend(backend)) => backend.last_post.map(|tag| (id, tag)),
        _ => None,
    }
}

fn check_one_response_per_request(
    world: &dyn World<Balancing>,
    id: NodeId,
    balancer: &Balancer,
) -> Result<(), PropertyFailure> {
    if balancer.are_counts_consistent() {
        return Ok(());
    }
    let (accepted, responded, waiting) = balancer.request_counts();
    let name = world.name(id);
    let message = format!(
        "{name} accepted {accepted} requests, responded to {responded} and has {waiting} pending."
    );
    Err(PropertyFailure::new("out-of-balance", message))
}

fn check_single_trial_request(
    world: &dyn World<Balancing>,
    id: NodeId,
    balancer: &Balancer,
) -> Result<(), PropertyFailure> {
    for upstream in &balancer.upstreams {
        let trials = trial_requests(upstream);
        if trials > 1 {
            let (name, backend) = (world.name(id), world.name(upstream.node));
            let message =
                format!("{name} sent {backend} {trials} requests while its breaker was half open.");
            return Err(PropertyFailure::new("several", message));
        }
    }
    Ok(())
}

fn check_healthy_shard_not_refused(
    world: &dyn World<Balancing>,
    id: NodeId,
    balancer: &Balancer,
) -> Result<(), PropertyFailure> {
    match balancer.refused {
        Some(index) if balancer.upstreams[index].total_failures == 0 => {
            let (name, backend) = (world.name(id), world.name(balancer.upstreams[index].node));
            let message = format!("{name} refused a request for {backend}, which never failed.");
            Err(PropertyFailure::new("healthy-refused", message))
        }
        Some(_) | None => Ok(()),
    }
}

fn check_down_backend_unused(
    world: &dyn World<Balancing>,
    id: NodeId,
    balancer: &Balancer,
) -> Result<(), PropertyFailure> {
    let Some(index) = balancer.misplaced else { return Ok(()) };
    let (name, backend) = (world.name(id), world.name(balancer.upstreams[index].node));
    let message = format!("{name} sent a request to {backend}, which it knew to be down.");
    Err(PropertyFailure::new("misplaced", message))
}

fn check_ejection_limit(
    world: &dyn World<Balancing>,
    id: NodeId,
    balancer: &Balancer,
) -> Result<(), PropertyFailure> {
    let Some(settings) = &balancer.config.outliers else { return Ok(()) };
    let ejected = balancer.upstreams.iter().filter(|upstream| upstream.is_ejected()).count();
    if ejected < 2
        || !outliers::is_at_ejection_limit(ejected - 1, balancer.upstreams.len(), settings)
    {
        return Ok(());
    }
    let (name, total) = (world.name(id), balancer.upstreams.len());
    let message = format!(
        "{name} ejected {ejected} of {total} backends; the limit is {}.",
        settings.max_ejection
    );
    Err(PropertyFailure::new("too-many", message))
}

fn check_load_bound(
    world: &dyn World<Balancing>,
    id: NodeId,
    balancer: &Balancer,
) -> Result<(), PropertyFailure> {
    match balancer.loaded {
        Some((load, max_load)) if load > max_load => {
            let name = world.name(id);
            let message = format!(
                "{name} gave a backend {load} requests at a time; the limit is {max_load}."
            );
            Err(PropertyFailure::new("exceeded", message))
        }
        Some(_) | None => Ok(()),
    }
}

fn check_update_drops_no_requests(
    world: &dyn World<Balancing>,
    id: NodeId,
    balancer: &Balancer,
) -> Result<(), PropertyFailure> {
    let Some((index, outcome)) = balancer.lost else { return Ok(()) };
    let node = balancer.upstreams[index].node;
    if matches!(world.node(node), Some(Member::Balancer(_))) {
        return Ok(());
    }
    let (name, backend) = (world.name(id), world.name(node));
    Err(match outcome {
        AttemptOutcome::Refused => PropertyFailure::new(
            "refused",
            format!("{name} sent a request to {backend}, which is being replaced and refused it."),
        ),
        _ => PropertyFailure::new(
            "cut-off",
            format!("{backend} was replaced before it had finished a request from {name}."),
        ),
    })
}

/// Builds a monitor that checks that no registry reverts to an older plan between restarts.
fn plan_order_monitor()
-> impl FnMut(&dyn World<Balancing>, Moment) -> Result<(), PropertyFailure> + 'static {
    let mut newest: BTreeMap<NodeId, (Plan, EventId)> = BTreeMap::new();
    move |world, moment| {
        if let Moment::Down(id) = moment {
            newest.remove(&id);
        }
        let Some((id, Member::Registry(registry))) = moment.node_at_rest(world) else {
            return Ok(());
        };
        let now = registry.active_plan();
        let (before, since) = *newest.entry(id).or_insert((now, world.event()));
        if now < before {
            let (name, now, before) = (world.name(id), now.0, before.0);
            let message = format!("{name} reverted to plan {now} after serving plan {before}.");
            return Err(PropertyFailure::new("went-back", message).with_witnesses([since]));
        }
        if now > before {
            newest.insert(id, (now, world.event()));
        }
        Ok(())
    }
}

fn backend_lists_are_current(world: &dyn World<Balancing>) -> bool {
    let serves = |id| match world.node(id) {
        Some(Member::Backend(backend)) => backend.is_serving(),
        _ => false,
    };
    at_rest(world).all(|(_, node)| match node {
        Member::Balancer(balancer) if balancer.listing.is_some() => {
            balancer.upstreams.iter().all(|backend| backend.is_listed() == serves(backend.node))
        }
        _ => true,
    })
}
