//! The properties that are checked for balancers, backends and registries.

use super::balancer::Balancer;
use super::breaker::Breaker;
use super::message::{Ended, Plan};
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
                let Some((id, tag)) = posted(world, moment) else { return Ok(()) };
                let Some(first) = posts.insert(tag, world.event()) else { return Ok(()) };
                let name = world.name(id);
                let sentence = format!("{name} executed post {tag}, which was already executed at {first}.");
                Err(Breach::new("done-twice", sentence).witnessed([first]))
            },
        )
        .always(
            "answered-once",
            "A balancer responds to each request exactly once, unless it is still pending.",
            of_balancers(|_| false, answered_once),
        )
        .always(
            "probe-alone",
            "While the breaker of a backend is half open, only one request is sent to it.",
            of_balancers(|upstream| trying(upstream) > 0, probe_alone),
        )
        .always(
            "own-breaker",
            "A request that only one backend can serve is refused only if that backend has failed.",
            of_balancers(|upstream| upstream.failed > 0, own_breaker),
        )
        .always(
            "out-left-alone",
            "With `redispatch` and no `panic_threshold`, a backend that is marked down, ejected or deregistered gets no requests.",
            of_balancers(Upstream::is_out, out_left_alone),
        )
        .always(
            "ejection-limit",
            "At most `outliers.max_ejection` of the backends are ejected at a time, but one is always allowed.",
            of_balancers(Upstream::is_ejected, ejection_limit),
        )
        .always(
            "load-bound",
            "With `hash_balance_factor` no backend gets more than that share of the mean load.",
            of_balancers(|_| false, load_bound),
        )
        .always(
            "update-loses-nothing",
            "No request fails because the backend that it was sent to is being replaced.",
            of_balancers(|_| false, update_loses_nothing),
        )
        .always(
            "newest-plan",
            "A registry never reverts to an older plan.",
            newest_plan(),
        )
        .sometimes("backend-ejected", "A balancer ejects an outlier.", |world, moment| {
            let Some((_, Member::Balancer(balancer))) = moment.rested(world) else { return false };
            balancer.all.iter().any(Upstream::is_ejected)
        })
        .eventually(
            "lists-agree",
            "Every balancer that uses a registry lists exactly the backends that are serving.",
            // Skip marks: the node that emits a mark is not at rest, so monitors cannot see it.
            |world, moment| matches!(moment, Moment::Rest(_)) && lists_agree(world),
        )
}

type Judge = fn(&dyn World<Balancing>, NodeId, &Balancer) -> Result<(), Breach>;

/// Builds a monitor that runs `check` on each balancer. A failure cites the events at which the
/// balancer's backends entered `state`.
fn of_balancers(
    state: fn(&Upstream) -> bool,
    judge: Judge,
) -> impl FnMut(&dyn World<Balancing>, Moment) -> Result<(), Breach> + 'static {
    let mut since: BTreeMap<(NodeId, NodeId), EventId> = BTreeMap::new();
    move |world, moment| {
        let Some((id, Member::Balancer(balancer))) = moment.rested(world) else { return Ok(()) };
        for upstream in &balancer.all {
            if state(upstream) {
                since.entry((id, upstream.node)).or_insert(world.event());
            } else if !since.is_empty() {
                since.remove(&(id, upstream.node));
            }
        }
        judge(world, id, balancer).map_err(|breach| {
            let own = since.iter().filter(|((balancer, _), _)| *balancer == id);
            breach.witnessed(own.map(|(_, event)| *event))
        })
    }
}

/// Returns the number of trial requests in flight to a backend whose breaker is half open.
fn trying(upstream: &Upstream) -> u32 {
    upstream.breaker.as_ref().map_or(0, Breaker::trying)
}

/// Returns the backend and the post's tag if a backend has just executed a post.
fn posted(world: &dyn World<Balancing>, moment: Moment) -> Option<(NodeId, u64)> {
    match moment.rested(world)? {
        (id, Member::Backend(backend)) => backend.posted.map(|tag| (id, tag)),
        _ => None,
    }
}

fn answered_once(world: &dyn World<Balancing>, id: NodeId, one: &Balancer) -> Result<(), Breach> {
    if one.is_balanced() {
        return Ok(());
    }
    let (asked, told, waiting) = one.books();
    let name = world.name(id);
    let sentence = format!("{name} accepted {asked} requests, responded to {told} and has {waiting} pending.");
    Err(Breach::new("out-of-balance", sentence))
}

fn probe_alone(world: &dyn World<Balancing>, id: NodeId, one: &Balancer) -> Result<(), Breach> {
    for upstream in &one.all {
        let trying = trying(upstream);
        if trying > 1 {
            let (name, backend) = (world.name(id), world.name(upstream.node));
            let sentence =
                format!("{name} sent {backend} {trying} requests while its breaker was half open.");
            return Err(Breach::new("several", sentence));
        }
    }
    Ok(())
}

fn own_breaker(world: &dyn World<Balancing>, id: NodeId, one: &Balancer) -> Result<(), Breach> {
    match one.refused {
        Some(index) if one.all[index].failed == 0 => {
            let (name, backend) = (world.name(id), world.name(one.all[index].node));
            let sentence = format!("{name} refused a request for {backend}, which never failed.");
            Err(Breach::new("healthy-refused", sentence))
        }
        Some(_) | None => Ok(()),
    }
}

fn out_left_alone(world: &dyn World<Balancing>, id: NodeId, one: &Balancer) -> Result<(), Breach> {
    let Some(index) = one.misplaced else { return Ok(()) };
    let (name, backend) = (world.name(id), world.name(one.all[index].node));
    let sentence = format!("{name} sent a request to {backend}, which it knew to be down.");
    Err(Breach::new("misplaced", sentence))
}

fn ejection_limit(world: &dyn World<Balancing>, id: NodeId, one: &Balancer) -> Result<(), Breach> {
    let Some(settings) = &one.config.outliers else { return Ok(()) };
    let out = one.all.iter().filter(|upstream| upstream.is_ejected()).count();
    if out < 2 || !outliers::is_full(out - 1, one.all.len(), settings) {
        return Ok(());
    }
    let (name, all) = (world.name(id), one.all.len());
    let sentence =
        format!("{name} ejected {out} of {all} backends; the limit is {}.", settings.max_ejection);
    Err(Breach::new("too-many", sentence))
}

fn load_bound(world: &dyn World<Balancing>, id: NodeId, one: &Balancer) -> Result<(), Breach> {
    match one.loaded {
        Some((load, most)) if load > most => {
            let name = world.name(id);
            let sentence =
                format!("{name} gave a backend {load} requests at a time; the limit is {most}.");
            Err(Breach::new("exceeded", sentence))
        }
        Some(_) | None => Ok(()),
    }
}

fn update_loses_nothing(
    world: &dyn World<Balancing>,
    id: NodeId,
    one: &Balancer,
) -> Result<(), Breach> {
    let Some((index, ended)) = one.lost else { return Ok(()) };
    let node = one.all[index].node;
    if matches!(world.node(node), Some(Member::Balancer(_))) {
        return Ok(());
    }
    let (name, backend) = (world.name(id), world.name(node));
    Err(match ended {
        Ended::Refused => Breach::new(
            "refused",
            format!("{name} sent a request to {backend}, which is being replaced and refused it."),
        ),
        _ => Breach::new(
            "cut-off",
            format!("{backend} was replaced before it had finished a request from {name}."),
        ),
    })
}

/// Builds a monitor that checks that no registry reverts to an older plan between restarts.
fn newest_plan() -> impl FnMut(&dyn World<Balancing>, Moment) -> Result<(), Breach> + 'static {
    let mut newest: BTreeMap<NodeId, (Plan, EventId)> = BTreeMap::new();
    move |world, moment| {
        if let Moment::Down(id) = moment {
            newest.remove(&id);
        }
        let Some((id, Member::Registry(registry))) = moment.rested(world) else { return Ok(()) };
        let now = registry.in_force();
        let (before, since) = *newest.entry(id).or_insert((now, world.event()));
        if now < before {
            let (name, now, before) = (world.name(id), now.0, before.0);
            let sentence =
                format!("{name} reverted to plan {now} after serving plan {before}.");
            return Err(Breach::new("went-back", sentence).witnessed([since]));
        }
        if now > before {
            newest.insert(id, (now, world.event()));
        }
        Ok(())
    }
}

fn lists_agree(world: &dyn World<Balancing>) -> bool {
    let serves = |id| match world.node(id) {
        Some(Member::Backend(backend)) => backend.serves(),
        _ => false,
    };
    at_rest(world).all(|(_, node)| match node {
        Member::Balancer(one) if one.listing.is_some() => {
            one.all.iter().all(|backend| backend.is_listed() == serves(backend.node))
        }
        _ => true,
    })
}
