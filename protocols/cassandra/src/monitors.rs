//! Cassandra's cluster-wide properties, and the measure of lost writes.

use super::paxos::Ballot;
use super::ring::Ring;
use super::table::Cell;
use super::{APPLIED, Cassandra, LOST, Server};
use squall::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

type Cluster<'a> = &'a dyn World<Cassandra>;

pub(super) fn properties() -> Properties<Cassandra> {
    let (mut judged, mut measured) = (Confirmed::default(), Confirmed::default());
    let (mut decided, mut kept) = (Decided::default(), Kept::default());
    Properties::none()
        .always(
            "writes-take-effect",
            "An acknowledged write is newer than every write acknowledged before it began.",
            move |world, moment| match judged.watch(world, moment).into_iter().next() {
                Some(breach) => Err(breach),
                None => Ok(()),
            },
        )
        .always(
            "serial-reads-are-final",
            "If a serial read or a failed condition returned without seeing an earlier proposal, that proposal is never decided.",
            move |world, moment| decided.watch(world, moment),
        )
        .always(
            "joining-loses-nothing",
            "After a node has joined, reads still see every acknowledged write, if the levels of \
             reads and writes overlap.",
            move |world, moment| kept.watch(world, moment),
        )
        .eventually("replicas-agree", "All replicas of a row are equal.", |world, _| {
            disagreeing(world).is_none()
        })
        .hindered_by(|world| {
            disagreeing(world).unwrap_or_else(|| "some write was always in progress".to_string())
        })
        .measured(move |world, moment, gauge| {
            gauge.count(LOST, measured.watch(world, moment).len() as u64);
            if let Some((_, server)) = moment.rested(world) {
                gauge.count(APPLIED, server.seen.applied);
            }
        })
}

/// Detects lost writes: writes with an older timestamp than a write that was acknowledged before
/// they began.
#[derive(Default)]
struct Confirmed {
    newest: BTreeMap<Key, (Cell, EventId)>,
    late: BTreeMap<(Key, Cell), (Cell, EventId)>,
}

impl Confirmed {
    /// Returns a failure for each write that was just acknowledged but has no effect.
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Vec<Breach> {
        let Some((id, server)) = moment.rested(world) else { return Vec::new() };
        for (key, cell) in &server.seen.begun {
            if let Some(newest) = self.newest.get(key).filter(|(newest, _)| newest > cell) {
                self.late.insert((*key, *cell), *newest);
            }
        }
        let mut lost = Vec::new();
        for (key, cell) in &server.seen.confirmed {
            if let Some((newest, event)) = self.late.remove(&(*key, *cell)) {
                let name = world.name(id);
                let sentence = format!(
                    "{name} acknowledged {key}={cell}, but it loses to {newest}, which was acknowledged at {event}, before that write began."
                );
                lost.push(Breach::new("written-into-the-past", sentence).witnessed([event]));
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
struct Decided {
    read: BTreeMap<Key, (Ballot, EventId)>,
    known: BTreeSet<(Key, Ballot)>,
}

impl Decided {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), Breach> {
        let Some((_, server)) = moment.rested(world) else { return Ok(()) };
        for (key, born) in &server.seen.decided {
            let is_new = self.known.insert((*key, *born));
            let later = self.read.get(key).filter(|(read, _)| is_new && read > born);
            if let Some((read, event)) = later {
                let sentence = format!(
                    "The proposal for {key} with ballot {born} was decided, although a read with ballot {read} had superseded it at {event}."
                );
                return Err(Breach::new("older-revived", sentence).witnessed([*event]));
            }
        }
        for (key, ballot) in &server.seen.final_reads {
            let last = self.read.entry(*key).or_insert((*ballot, world.event()));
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
struct Kept {
    newest: BTreeMap<Key, (Cell, EventId)>,
    ring: Option<Ring>,
    has_grown: bool,
}

impl Kept {
    /// Checks all rows when a node has joined, and afterwards each row that is written.
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Result<(), Breach> {
        let Some((_, server)) = moment.rested(world) else { return Ok(()) };
        // Count deletions from their start, because a tombstone may be purged before it is
        // acknowledged.
        let deleted = server.seen.begun.iter().filter(|(_, cell)| cell.deleted);
        let mut changed: BTreeSet<Key> = BTreeSet::new();
        for (key, cell) in server.seen.confirmed.iter().chain(deleted) {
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
        changed.into_iter().try_for_each(|key| self.check(world, key))
    }

    /// Checks that every possible read set includes a replica with the row's newest write.
    fn check(&self, world: Cluster<'_>, key: Key) -> Result<(), Breach> {
        let Some(ring) = &self.ring else { return Ok(()) };
        let ((cell, event), replicas) = (self.newest[&key], ring.replicas(key));
        let asked = world.config().read_consistency.of(replicas.len());
        let overlap = asked + world.config().write_consistency.of(replicas.len()) > replicas.len();
        let misses = |node: &NodeId| world.node(*node).is_some_and(|one| one.row(key) < Some(cell));
        let missing: Vec<String> =
            replicas.iter().copied().filter(misses).map(|node| world.name(node)).collect();
        if cell.deleted || !overlap || missing.len() < asked {
            return Ok(());
        }
        let sentence = format!(
            "{key}={cell} was acknowledged at {event}, but {} do not have it, so a read from them misses it.",
            missing.join(" and "),
        );
        Err(Breach::new("confirmed-write-missed", sentence).witnessed([event]))
    }
}

/// Describes a row whose replicas differ, if there is one.
fn disagreeing(world: Cluster<'_>) -> Option<String> {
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
        let show = |(id, row): (&NodeId, &Option<Option<Cell>>)| match row {
            None => format!("{} is not at rest", world.name(*id)),
            Some(None) => format!("{} has nothing", world.name(*id)),
            Some(Some(cell)) => format!("{} has {cell}", world.name(*id)),
        };
        let all: Vec<String> = replicas.iter().zip(&held).map(show).collect();
        Some(format!("for {key}, {}", all.join(", ")))
    })
}
