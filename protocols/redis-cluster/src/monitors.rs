//! Monitors for Redis Cluster's cluster-wide properties, and the measure of lost writes.

use super::data::Offset;
use super::slots::{Epoch, Slot};
use super::{LOST_WRITES, RedisCluster, Server};
use squall::prelude::*;
use std::collections::BTreeMap;

type Cluster<'a> = &'a dyn World<RedisCluster>;

pub(super) fn properties() -> Properties<RedisCluster> {
    let (mut votes, mut writes) = (OneVotePerEpoch::default(), LostWrites::default());
    Properties::none()
        .always(
            "one-vote-per-epoch",
            "A master votes for at most one replica in an epoch.",
            move |world, moment| votes.observe(world, moment),
        )
        .eventually("owners-agree", "All nodes agree on the owner of each slot.", |world, _| {
            find_owner_disagreement(world).is_none()
        })
        .explain_failure(|world| {
            find_owner_disagreement(world)
                .unwrap_or_else(|| "a slot migration was always in progress".to_string())
        })
        .eventually(
            "slots-whole",
            "No key exists only on a master that does not own its slot.",
            |world, _| find_stray_key(world).is_none(),
        )
        .explain_failure(|world| {
            find_stray_key(world)
                .unwrap_or_else(|| "a slot migration was always in progress".to_string())
        })
        .measure(move |world, moment, gauge| {
            gauge.count(LOST_WRITES, writes.observe(world, moment))
        })
}

/// Checks that each master votes once per epoch. Stores the candidate and event of each vote.
#[derive(Default)]
struct OneVotePerEpoch(BTreeMap<(NodeId, Epoch), (NodeId, EventId)>);

impl OneVotePerEpoch {
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), PropertyFailure> {
        let Some((id, server)) = moment.node_at_rest(world) else { return Ok(()) };
        let Some((candidate, epoch)) = server.last_actions.voted else { return Ok(()) };
        let (first, event) = *self.0.entry((id, epoch)).or_insert((candidate, world.event()));
        if first == candidate {
            return Ok(());
        }
        let (voter, first, second) = (world.name(id), world.name(first), world.name(candidate));
        let message =
            format!("{voter} voted for {second} in epoch {}, and for {first} at {event}.", epoch.0);
        Err(PropertyFailure::new("voted-twice", message).with_witnesses([event]))
    }
}

/// Returns all running nodes, or a message that names a busy node if they are not all idle.
fn running_nodes(world: Cluster<'_>) -> Result<Vec<(NodeId, &Server)>, String> {
    let up = (0..world.size()).map(NodeId::node).filter(|id| world.is_up(*id));
    let busy_message = |id| format!("{} is busy", world.name(id));
    up.map(|id| world.node(id).map(|node| (id, node)).ok_or_else(|| busy_message(id))).collect()
}

/// Describes a slot whose owner two nodes disagree on, if there is such a slot.
fn find_owner_disagreement(world: Cluster<'_>) -> Option<String> {
    let nodes = match running_nodes(world) {
        Ok(nodes) => nodes,
        Err(busy) => return Some(busy),
    };
    let (first, reference) = nodes.first()?;
    Slot::all().find_map(|slot| {
        let owner = reference.conf.slots.owner(slot);
        let (other, server) =
            nodes.iter().find(|(_, server)| server.conf.slots.owner(slot) != owner)?;
        let owner_name =
            |owner: Option<NodeId>| owner.map_or("no node".to_string(), |it| world.name(it));
        Some(format!(
            "{slot} belongs to {} according to {}, but to {} according to {}",
            owner_name(owner),
            world.name(*first),
            owner_name(server.conf.slots.owner(slot)),
            world.name(*other)
        ))
    })
}

/// Describes a key that is stored on a master but missing from its slot's owner, if there is one.
fn find_stray_key(world: Cluster<'_>) -> Option<String> {
    let nodes = match running_nodes(world) {
        Ok(nodes) => nodes,
        Err(busy) => return Some(busy),
    };
    let is_master = |(_, server): &&(NodeId, &Server)| server.conf.master.is_none();
    nodes.iter().filter(is_master).find_map(|&(id, server)| {
        let lacks = |key: &Key| {
            let owner = server.conf.slots.owner(Slot::for_key(*key)).filter(|owner| *owner != id);
            let owner = owner.and_then(|owner| world.node(owner));
            owner.is_some_and(|owner| owner.data.get(*key).is_none())
        };
        let key = server.data.iter().map(|(key, _)| key).find(lacks)?;
        let slot = Slot::for_key(key);
        let owner =
            server.conf.slots.owner(slot).map_or("no node".to_string(), |it| world.name(it));
        Some(format!(
            "{} has {key} of {slot}, but the slot's owner ({owner}) does not",
            world.name(id)
        ))
    })
}

/// Counts lost writes. Stores the offsets that each master acknowledged and, for each replaced
/// master, the offset of its successor at promotion.
#[derive(Default)]
struct LostWrites {
    acknowledged: BTreeMap<NodeId, Vec<Offset>>,
    replaced: BTreeMap<NodeId, Offset>,
}

impl LostWrites {
    /// Returns the number of newly lost acknowledged writes.
    fn observe(&mut self, world: Cluster<'_>, moment: Moment) -> u64 {
        let Some((id, server)) = moment.node_at_rest(world) else { return 0 };
        let mut lost = 0;
        if let Some(master) = server.last_actions.replaced {
            let acknowledged = self.acknowledged.remove(&master).unwrap_or_default();
            lost += acknowledged.iter().filter(|write| **write > server.offset).count() as u64;
            self.replaced.insert(master, server.offset);
            self.replaced.remove(&id);
        }
        if self.replaced.contains_key(&id) {
            // Every write that a replaced master acknowledges is lost.
            return lost + server.last_actions.acknowledged.len() as u64;
        }
        if !server.last_actions.acknowledged.is_empty() {
            self.acknowledged.entry(id).or_default().extend(&server.last_actions.acknowledged);
        }
        lost
    }
}
