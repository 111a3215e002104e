//! Monitors for Redis Cluster's cluster-wide properties, and the measure of lost writes.

use super::lost_writes::LostWrites;
use super::slots::{Epoch, Slot};
use super::timeline::SlotTimeline;
use super::{LOST_WRITES, RedisCluster, Server};
use squall::prelude::*;
use squall::sorted::{VecMap, sort_small, sort_small_by_key};
use std::cell::RefCell;
use std::rc::Rc;

pub(super) type Cluster<'a> = &'a dyn World<RedisCluster>;

pub(super) fn properties() -> Properties<RedisCluster> {
    let mut votes = OneVotePerEpoch::default();
    let writes = Rc::new(RefCell::new(LostWrites::default()));
    let final_writes = Rc::clone(&writes);
    let timeline = Rc::new(RefCell::new(SlotTimeline::default()));
    let [observed, owners] = [(); 2].map(|()| Rc::clone(&timeline));
    Properties::none()
        .observe(move |world, moment| observed.borrow_mut().observe(world, moment))
        .always(
            "one-vote-per-epoch",
            "A master votes for at most one replica in an epoch.",
            move |world, moment| votes.observe(world, moment),
        )
        .eventually("owners-agree", "All nodes agree on the owner of each slot.", |world, _| {
            running_nodes(world).is_ok_and(|nodes| find_owner_disagreement(&nodes).is_none())
        })
        .explain_with_witnesses(move |world| explain_owner_disagreement(world, &owners.borrow()))
        .eventually(
            "slots-whole",
            "No key exists only on a master that does not own its slot.",
            |world, _| {
                running_nodes(world).is_ok_and(|nodes| find_stray_key(world, &nodes).is_none())
            },
        )
        .explain_with_witnesses(move |world| explain_stray_key(world, &timeline.borrow()))
        .observe(move |world, moment| {
            if let Some((id, server)) = moment.node_at_rest(world) {
                writes.borrow_mut().observe(id, server);
            }
        })
        .measure_at_end(move |_, history, gauge| {
            gauge.count(LOST_WRITES, final_writes.take().count(history));
        })
}

/// Checks that each master votes once per epoch. Stores the candidate and event of each vote.
#[derive(Default)]
struct OneVotePerEpoch(VecMap<(Epoch, NodeId), (NodeId, EventId)>);

impl OneVotePerEpoch {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), PropertyFailure> {
        let Some((id, server)) = moment.node_at_rest(world) else { return Ok(()) };
        let Some((candidate, epoch)) = server.last_actions.voted else { return Ok(()) };
        let (first, event) = *self.0.entry((epoch, id)).or_insert((candidate, world.event()));
        if first == candidate {
            return Ok(());
        }
        let (voter, first, second) = (world.name(id), world.name(first), world.name(candidate));
        let message = format!(
            "In epoch {}, {voter} voted for {first} at {event} and for {second} at {}.",
            epoch.0,
            world.event()
        );
        Err(PropertyFailure::new("voted-twice", message).with_witnesses([event]))
    }
}

/// Returns all running nodes, or a busy node if they are not all idle.
fn running_nodes(world: Cluster<'_>) -> Result<Vec<(NodeId, &Server)>, NodeId> {
    let up = (0..world.size()).map(NodeId::node).filter(|id| world.is_up(*id));
    up.map(|id| world.node(id).map(|node| (id, node)).ok_or(id)).collect()
}

/// Returns a slot and two nodes that disagree on its owner.
fn find_owner_disagreement<'a>(
    nodes: &[(NodeId, &'a Server)],
) -> Option<(Slot, [(NodeId, &'a Server); 2])> {
    let first = *nodes.first()?;
    Slot::all().find_map(|slot| {
        let owner = first.1.conf.slots.owner(slot);
        let other = nodes.iter().find(|(_, server)| server.conf.slots.owner(slot) != owner)?;
        Some((slot, [first, *other]))
    })
}

/// Returns a master, a key that it stores, and the owner of the key's slot, which lacks the key.
fn find_stray_key(
    world: Cluster<'_>,
    nodes: &[(NodeId, &Server)],
) -> Option<(NodeId, Key, NodeId)> {
    let is_master = |(_, server): &&(NodeId, &Server)| server.conf.master.is_none();
    nodes.iter().filter(is_master).find_map(|&(id, server)| {
        server.data.iter().find_map(|(key, _)| {
            let owner = server.conf.slots.owner(Slot::for_key(key)).filter(|owner| *owner != id)?;
            world.node(owner)?.data.get(key).is_none().then_some((id, key, owner))
        })
    })
}

/// Explains a failure of which the idle nodes show no trace at the end of the run.
fn explain_transient(world: Cluster<'_>) -> (String, Vec<EventId>) {
    let reason = match running_nodes(world) {
        Ok(_) => "a slot migration was always in progress".to_string(),
        Err(busy) => format!("{} is busy", world.name(busy)),
    };
    (reason, Vec::new())
}

fn explain_owner_disagreement(
    world: Cluster<'_>,
    timeline: &SlotTimeline,
) -> (String, Vec<EventId>) {
    let nodes: Vec<(NodeId, &Server)> = at_rest(world).collect();
    let Some((slot, pair)) = find_owner_disagreement(&nodes) else {
        return explain_transient(world);
    };
    let mut witnesses = Vec::new();
    let [one, other] = pair.map(|(id, server)| {
        let owner = server.conf.slots.owner(slot);
        let owner = owner.map_or("no node".to_string(), |owner| world.name(owner));
        let changed = timeline.last_owner_change(id, slot);
        witnesses.extend(changed);
        let since = changed.map_or("the start".to_string(), |event| event.to_string());
        format!("to {owner} according to {} (since {since})", world.name(id))
    });
    let mut reason = format!("{slot} belongs {one}, but {other}");
    sort_small(&mut witnesses);
    if let Some((claim, event)) = timeline.describe_claim(world, slot) {
        reason += &format!("; {claim}");
        witnesses.retain(|witness| *witness != event);
        witnesses.push(event);
    }
    (reason, witnesses)
}

fn explain_stray_key(world: Cluster<'_>, timeline: &SlotTimeline) -> (String, Vec<EventId>) {
    let nodes: Vec<(NodeId, &Server)> = at_rest(world).collect();
    let Some((id, key, owner)) = find_stray_key(world, &nodes) else {
        return explain_transient(world);
    };
    let slot = Slot::for_key(key);
    let (name, owner) = (world.name(id), world.name(owner));
    let mut reason = format!("{name} has {key} of {slot}, but the slot's owner ({owner}) does not");
    let mut steps = timeline.describe_migration(world, slot, id);
    steps.extend(timeline.describe_claim(world, slot));
    sort_small_by_key(&mut steps, |(_, event)| *event);
    for (step, _) in &steps {
        reason += &format!("; {step}");
    }
    (reason, steps.into_iter().map(|(_, event)| event).collect())
}
