//! Cassandra's cluster-wide properties, and the measure of lost writes.

use super::paxos::Ballot;
use super::ring::Ring;
use super::table::Cell;
use super::{APPLIED, Cassandra, LOST, Server};
use squall::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

type Cluster<'a> = &'a dyn World<Cassandra>;

pub(super) fn properties() -> Properties<Cassandra> {
    let (mut checked, mut measured) = (LostWriteMonitor::default(), LostWriteMonitor::default());
    let (mut decided, mut join_monitor) = (SerialReadMonitor::default(), JoinMonitor::default());
    Properties::none()
        .always(
            "writes-take-effect",
            "An acknowledged write is newer than every write acknowledged before it began.",
            move |world, moment| match checked.check(world, moment).into_iter().next() {
                Some(failure) => Err(failure),
                None => Ok(()),
            },
        )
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
            describe_divergent_row(world).is_none()
        })
        .explain_failure(|world| {
            describe_divergent_row(world)
                .unwrap_or_else(|| "some write was always in progress".to_string())
        })
        .measure(move |world, moment, gauge| {
            gauge.count(LOST, measured.check(world, moment).len() as u64);
            if let Some((_, server)) = moment.node_at_rest(world) {
                gauge.count(APPLIED, server.observed.applied);
            }
        })
}

/// Detects lost writes: writes with an older timestamp than a write that was acknowledged before
/// they began.
#[derive(Default)]
struct LostWriteMonitor {
    newest: BTreeMap<Key, (Cell, EventId)>,
    late: BTreeMap<(Key, Cell), (Cell, EventId)>,
}

impl LostWriteMonitor {
    /// Returns a failure for each write that was just acknowledged but has no effect.
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> Vec<PropertyFailure> {
        let Some((id, server)) = moment.node_at_rest(world) else { return Vec::new() };
        for (key, cell) in &server.observed.started_writes {
            if let Some(newest) = self.newest.get(key).filter(|(newest, _)| newest > cell) {
                self.late.insert((*key, *cell), *newest);
            }
        }
        let mut lost = Vec::new();
        for (key, cell) in &server.observed.acknowledged_writes {
            if let Some((newest, event)) = self.late.remove(&(*key, *cell)) {
                let name = world.name(id);
                let message = format!(
                    "{name} acknowledged {key}={cell}, but it loses to {newest}, which was \
                     acknowledged at {event}, before that write began."
                );
                lost.push(
                    PropertyFailure::new("written-into-the-past", message).with_witnesses([event]),
                );
            }
            let newest = self.newest.entry(*key).or_insert((*cell, world.event()));
            if *cell > newest.0 {
                *newest = (*cell, world.event());
            }
        }
        lost
    }
}

/// Detects proposals that are decided after a serial read with a higher ballot. Tracks each row's
/// latest serial read and the original ballots of all decided proposals.
#[derive(Default)]
struct SerialReadMonitor {
    last_read: BTreeMap<Key, (Ballot, EventId)>,
    decided: BTreeSet<(Key, Ballot)>,
}

impl SerialReadMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), PropertyFailure> {
        let Some((_, server)) = moment.node_at_rest(world) else { return Ok(()) };
        for (key, born) in &server.observed.decided {
            let is_new = self.decided.insert((*key, *born));
            let later = self.last_read.get(key).filter(|(read, _)| is_new && read > born);
            if let Some((read, event)) = later {
                let message = format!(
                    "The proposal for {key} with ballot {born} was decided, although a read with \
                     ballot {read} had superseded it at {event}."
                );
                return Err(PropertyFailure::new("older-revived", message).with_witnesses([*event]));
            }
        }
        for (key, ballot) in &server.observed.final_reads {
            let last = self.last_read.entry(*key).or_insert((*ballot, world.event()));
            if *ballot > last.0 {
                *last = (*ballot, world.event());
            }
        }
        Ok(())
    }
}

/// Detects acknowledged writes that reads can miss after a node joins. Tracks each row's newest
/// write and the largest ring so far.
#[derive(Default)]
struct JoinMonitor {
    newest: BTreeMap<Key, (Cell, EventId)>,
    ring: Option<Ring>,
    has_grown: bool,
}

impl JoinMonitor {
    /// Checks all rows when a node has joined, and afterwards each row that is written.
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), PropertyFailure> {
        let Some((_, server)) = moment.node_at_rest(world) else { return Ok(()) };
        // Count deletions from their start, because a tombstone may be purged before it is
        // acknowledged.
        let deleted = server.observed.started_writes.iter().filter(|(_, cell)| cell.deleted);
        let mut changed: BTreeSet<Key> = BTreeSet::new();
        for (key, cell) in server.observed.acknowledged_writes.iter().chain(deleted) {
            let newest = self.newest.entry(*key).or_insert((*cell, world.event()));
            if *cell > newest.0 {
                *newest = (*cell, world.event());
            }
            changed.insert(*key);
        }
        let size = self.ring.as_ref().map(|ring| ring.members().len());
        if size.is_none_or(|size| server.ring.members().len() > size) {
            self.has_grown = size.is_some();
            self.ring = Some(server.ring.clone());
            changed.extend(self.newest.keys());
        }
        if !self.has_grown {
            return Ok(());
        }
        changed.into_iter().try_for_each(|key| self.check_row(world, key))
    }

    /// Checks that every possible read set includes a replica with the row's newest write.
    fn check_row(&self, world: Cluster<'_>, key: Key) -> Result<(), PropertyFailure> {
        let Some(ring) = &self.ring else { return Ok(()) };
        let ((cell, event), replicas) = (self.newest[&key], ring.replicas(key));
        let read_count = world.config().read_consistency.required_responses(replicas.len());
        let overlap = read_count
            + world.config().write_consistency.required_responses(replicas.len())
            > replicas.len();
        let misses =
            |node: &NodeId| world.node(*node).is_some_and(|server| server.row(key) < Some(cell));
        let missing: Vec<String> =
            replicas.iter().copied().filter(misses).map(|node| world.name(node)).collect();
        if cell.deleted || !overlap || missing.len() < read_count {
            return Ok(());
        }
        let message = format!(
            "{key}={cell} was acknowledged at {event}, but {} do not have it, so a read from \
             them misses it.",
            missing.join(" and "),
        );
        Err(PropertyFailure::new("confirmed-write-missed", message).with_witnesses([event]))
    }
}

/// Describes a row whose replicas differ, if there is one.
fn describe_divergent_row(world: Cluster<'_>) -> Option<String> {
    let nodes: Vec<(NodeId, &Server)> = at_rest(world).collect();
    let keys: BTreeSet<Key> =
        nodes.iter().flat_map(|(_, server)| server.rows.keys()).copied().collect();
    let ring = &nodes.first()?.1.ring;
    keys.into_iter().find_map(|key| {
        let replicas = ring.replicas(key);
        let holds =
            |id: &NodeId| nodes.iter().find(|(node, _)| node == id).map(|one| one.1.row(key));
        let held: Vec<Option<Option<Cell>>> = replicas.iter().map(holds).collect();
        let first = held.first()?;
        if held.iter().all(|one| one.is_some() && one == first) {
            return None;
        }
        let describe = |(id, row): (&NodeId, &Option<Option<Cell>>)| match row {
            None => format!("{} is not at rest", world.name(*id)),
            Some(None) => format!("{} has nothing", world.name(*id)),
            Some(Some(cell)) => format!("{} has {cell}", world.name(*id)),
        };
        let all: Vec<String> = replicas.iter().zip(&held).map(describe).collect();
        Some(format!("for {key}, {}", all.join(", ")))
    })
}
