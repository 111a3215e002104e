//! Cassandra's cluster-wide properties.

use super::config::{Config, Level};
use super::divergence::{RowHistory, find_divergent_row};
use super::node::FinalRead;
use super::paxos::Ballot;
use super::ring::Ring;
use super::table::Cell;
use super::{APPLIED, Cassandra, lost_writes};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use std::collections::{BTreeMap, BTreeSet};

type Cluster<'a> = &'a dyn World<Cassandra>;

pub(super) fn properties(config: &Config) -> Properties<Cassandra> {
    let (mut decided, mut join_monitor) = (SerialReadMonitor::default(), JoinMonitor::default());
    let rows = RowHistory::default();
    let observer = rows.clone();
    lost_writes::properties(config.timestamps)
        .observe(move |world, moment| observer.observe(world, moment))
        .always(
            "serial-reads-are-final",
            "If a serial read or a failed condition returned without seeing an earlier proposal, \
             that proposal is never decided.",
            move |world, moment| decided.check(world, moment),
        )
        .always(
            "joining-loses-nothing",
            "After a node has joined, reads still see every acknowledged write, if the levels of \
             reads and writes overlap.",
            move |world, moment| join_monitor.check(world, moment),
        )
        .eventually("replicas-agree", "All replicas of a row are equal.", |world, _| {
            find_divergent_row(world).is_none()
        })
        .explain_with_witnesses(move |world| rows.explain_divergence(world))
        .measure(move |world, moment, gauge| {
            if let Some((_, server)) = moment.node_at_rest(world) {
                gauge.count(APPLIED, server.observed.applied);
            }
        })
}

/// Detects proposals that are decided after a serial read with a higher ballot. Tracks each row's
/// latest serial read and the original ballots of all decided proposals.
#[derive(Default)]
struct SerialReadMonitor {
    last_read: VecMap<Key, (FinalRead, NodeId, EventId)>,
    /// The replica that first accepted each proposal.
    accepted: BTreeMap<(Key, Ballot), (NodeId, EventId)>,
    decided: BTreeSet<(Key, Ballot)>,
}

impl SerialReadMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), PropertyFailure> {
        let Some((id, server)) = moment.node_at_rest(world) else { return Ok(()) };
        let now = world.event();
        if let Some(proposal) = server.observed.accepted {
            self.accepted.entry(proposal).or_insert((id, now));
        }
        for (key, born) in &server.observed.decided {
            let is_new = self.decided.insert((*key, *born));
            let accepted = self.accepted.remove(&(*key, *born));
            let later = self.last_read.get(key).filter(|(read, ..)| is_new && read.ballot > *born);
            let Some((read, reader, event)) = later else { continue };
            let mut message = format!("{} proposed an update of {key}", world.name(born.1));
            if let Some((replica, event)) = accepted {
                message += &format!(", which {} accepted at {event}", world.name(replica));
            }
            let phases =
                if read.proposed { "prepare and propose phases" } else { "prepare phase alone" };
            message += &format!(
                ". {} answered a serial read with a higher ballot at {event}, after the {phases}, \
                 without seeing the update. {} still got the update decided at {now}.",
                world.name(*reader),
                world.name(id)
            );
            let mut witnesses = VecSet::from([*event, now]);
            witnesses.extend(accepted.map(|(_, event)| event));
            return Err(PropertyFailure::new("older-revived", message).with_witnesses(witnesses));
        }
        for read in &server.observed.final_reads {
            let last = self.last_read.entry(read.key).or_insert((*read, id, now));
            if read.ballot > last.0.ballot {
                *last = (*read, id, now);
            }
        }
        Ok(())
    }
}

/// Detects acknowledged writes that reads can miss after a node joins. Tracks each row's newest
/// write and the largest ring so far.
#[derive(Default)]
struct JoinMonitor {
    newest: VecMap<Key, AcknowledgedWrite>,
    ring: Option<Ring>,
    /// The node that joined last, and the event at which it did.
    joined: Option<(NodeId, EventId)>,
}

#[derive(Clone, Copy)]
struct AcknowledgedWrite {
    cell: Cell,
    event: EventId,
    coordinator: NodeId,
    /// A node that the coordinator considered to be joining at that time.
    joining: Option<NodeId>,
}

impl JoinMonitor {
    /// Checks all rows when a node has joined, and afterwards each row that is written.
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), PropertyFailure> {
        let Some((coordinator, server)) = moment.node_at_rest(world) else { return Ok(()) };
        // Count deletions from their start, because a tombstone may be purged before it is
        // acknowledged.
        let deleted = server.observed.started_writes.iter().filter(|(_, cell)| cell.deleted);
        let mut changed: VecSet<Key> = VecSet::new();
        for (key, cell) in server.observed.acknowledged_writes.iter().chain(deleted) {
            let joining = server.ring.joining().first().copied();
            let write =
                AcknowledgedWrite { cell: *cell, event: world.event(), coordinator, joining };
            let newest = self.newest.entry(*key).or_insert(write);
            if *cell > newest.cell {
                *newest = write;
            }
            changed.insert(*key);
        }
        let size = self.ring.as_ref().map(|ring| ring.members().len());
        if size.is_none_or(|size| server.ring.members().len() > size) {
            self.joined = self.ring.as_ref().and_then(|ring| {
                let node = server.ring.members().difference(ring.members()).next()?;
                Some((*node, world.event()))
            });
            self.ring = Some(server.ring.clone());
            changed.extend(self.newest.keys());
        }
        changed.into_iter().try_for_each(|key| self.check_row(world, key))
    }

    /// Checks that every possible read set includes a replica with the row's newest write.
    fn check_row(&self, world: Cluster<'_>, key: Key) -> Result<(), PropertyFailure> {
        let (Some(ring), Some((newcomer, joined))) = (&self.ring, self.joined) else {
            return Ok(());
        };
        let AcknowledgedWrite { cell, event, coordinator, joining } = self.newest[&key];
        let replicas = ring.replicas(key);
        let read_count = world.config().read_consistency.required_responses(replicas.len());
        let write_level = world.config().write_consistency;
        let overlap = write_level != Level::Any
            && read_count + write_level.required_responses(replicas.len()) > replicas.len();
        let misses =
            |node: &NodeId| world.node(*node).is_some_and(|server| server.row(key) < Some(cell));
        let missing: Vec<String> =
            replicas.iter().copied().filter(misses).map(|node| world.name(node)).collect();
        if cell.deleted || !overlap || missing.len() < read_count {
            return Ok(());
        }
        let holders = at_rest(world).filter(|(_, server)| server.row(key) >= Some(cell));
        let holders: Vec<String> = holders.map(|(node, _)| world.name(node)).collect();
        let holders = if holders.is_empty() { "no node".to_string() } else { holders.join(", ") };
        let replicas: Vec<String> = replicas.iter().map(|node| world.name(*node)).collect();
        let pending = joining.map(|node| format!(", while it saw {} as joining", world.name(node)));
        let message = format!(
            "{} acknowledged {key}={} at {event}{}; the write is on {holders}. Since {} joined at \
             {joined}, the replicas of {key} are {}, so a read from {} misses it.",
            world.name(coordinator),
            cell.value,
            pending.unwrap_or_default(),
            world.name(newcomer),
            replicas.join(", "),
            missing.join(" and "),
        );
        let failure = PropertyFailure::new("confirmed-write-missed", message);
        Err(failure.with_witnesses(VecSet::from([event, joined])))
    }
}
