//! Promises about entries: where they stand, who has them, and on how many disks.
//!
//! What a snapshot holds has been seen at rest in some log before: a server applies an entry in one
//! step and compacts it in a later one.

use super::{Cluster, Members, PerIndex, PerNode, Server, Servers, Verdict};
use crate::log::{Command, Entry, Index, Log, Term};
use crate::storage::durable_log;
use squall::prelude::*;
use std::collections::BTreeMap;

/// What stands at each index and term in any log. If that is the same everywhere, equal positions
/// have equal logs before them, by induction.
#[derive(Default)]
pub(super) struct Logs {
    /// At most indices there is only ever an entry of one term.
    first: PerIndex<(Term, Found)>,
    others: BTreeMap<(Index, Term), Found>,
    checked: PerNode<Checked>,
}

/// An entry with the term of the one before it, and where it was first seen.
#[derive(Clone, Copy)]
struct Found {
    command: Command,
    before: Term,
    by: NodeId,
    event: EventId,
}

/// How far a server's log was looked at, and how often it had been cut then.
#[derive(Default)]
struct Checked {
    to: Index,
    cuts: u64,
}

impl Logs {
    pub(super) fn watch<P: Servers>(&mut self, world: Cluster<'_, P>, moment: Moment) -> Verdict {
        if let Moment::Down(id) = moment {
            *self.checked.of(id) = Checked::default();
        }
        let Some((id, replica)) = moment.rested(world) else { return Ok(()) };
        let (cuts, cut) = replica.log().cuts();
        let checked = self.checked.of(id);
        if checked.cuts != cuts {
            *checked = Checked { to: checked.to.min(cut.previous()), cuts };
        }
        let first = checked.to.max(replica.log().base().index).next();
        checked.to = replica.log().last().index;
        let new = replica.log().from(first, u64::MAX);
        let mut index = first.previous();
        for entry in new {
            let before = replica.log().term(index).unwrap_or_default();
            index = index.next();
            let found = Found { command: entry.command, before, by: id, event: world.event() };
            self.compare(world, (index, entry.term), found)?;
        }
        Ok(())
    }

    fn compare<P: Servers>(
        &mut self,
        world: Cluster<'_, P>,
        (index, term): (Index, Term),
        found: Found,
    ) -> Verdict {
        let known = match self.first.of(index).get_or_insert((term, found)) {
            (first, known) if *first == term => known,
            _ => self.others.entry((index, term)).or_insert(found),
        };
        if known.before == found.before && known.command == found.command {
            return Ok(());
        }
        let (one, other) = (world.name(known.by), world.name(found.by));
        let sentence = format!(
            "entry {index} of term {term} is {} after term {} on {one}, \
             but {} after term {} on {other}.",
            known.command, known.before, found.command, found.before,
        );
        Err(Breach::new("logs-differ", sentence).witnessed([known.event]))
    }
}

/// Committed entries, the leaders, and where their logs were cut last.
#[derive(Default)]
pub(super) struct Leaders {
    committed: Vec<Committed>,
    leaders: BTreeMap<Term, NodeId>,
    /// The leader that was seen last.
    seen: Option<(Term, NodeId)>,
    cuts: PerNode<Cut>,
}

/// An entry, and who knew first that it was committed, in which term and at which event.
#[derive(Clone, Copy)]
struct Committed {
    entry: Entry,
    term: Term,
    by: NodeId,
    event: EventId,
}

/// The last time that a server removed entries: from which on, and at which event.
#[derive(Clone, Copy, Default)]
struct Cut {
    cuts: u64,
    last: Option<(Index, EventId)>,
}

impl Leaders {
    pub(super) fn watch<P: Servers>(&mut self, world: Cluster<'_, P>, moment: Moment) -> Verdict {
        if let Moment::Down(id) = moment {
            self.cuts.of(id).cuts = 0;
        }
        let Some((id, replica)) = moment.rested(world) else { return Ok(()) };
        let (cuts, from) = replica.log().cuts();
        if cuts != self.cuts.of(id).cuts {
            *self.cuts.of(id) = Cut { cuts, last: Some((from, world.event())) };
        }
        if (self.committed.len() as u64) < replica.commit().count() {
            self.learn(world, (id, replica))?;
        }
        let term = replica.term();
        if !replica.is_leader() || self.seen == Some((term, id)) {
            return Ok(());
        }
        self.seen = Some((term, id));
        if self.leaders.insert(term, id).is_some() {
            return Ok(());
        }
        let mut index = Index::ZERO;
        for committed in &self.committed {
            index = index.next();
            if committed.term < term {
                holds(world, (id, self.cuts.get(id)), index, committed)?;
            }
        }
        Ok(())
    }

    /// Notes what a server newly knows to be committed; leaders of later terms must have it.
    fn learn<P: Servers>(
        &mut self,
        world: Cluster<'_, P>,
        (by, replica): (NodeId, &P::Node),
    ) -> Verdict {
        let mut index = Index::ZERO + self.committed.len() as u64;
        let (term, event) = (replica.term(), world.event());
        for entry in committed_after(replica, index) {
            index = index.next();
            let committed = Committed { entry: *entry, term, by, event };
            self.committed.push(committed);
            for (_, leader) in self.leaders.range(term.next()..) {
                holds(world, (*leader, self.cuts.get(*leader)), index, &committed)?;
            }
        }
        Ok(())
    }
}

/// The entries after `known` that a server knows to be committed; none if it has compacted what
/// follows.
fn committed_after(replica: &impl Server, known: Index) -> &[Entry] {
    if replica.log().base().index > known || replica.commit() < known {
        return &[];
    }
    replica.log().from(known.next(), replica.commit().count() - known.count())
}

/// Whether a log has an entry. Of what was compacted the last term is known, and that entry was
/// committed with all before it.
fn has(log: &Log, index: Index, entry: &Entry) -> bool {
    let base = log.base();
    index < base.index
        || (index == base.index && base.term == entry.term)
        || log.entry(index) == Some(entry)
}

/// Whether a leader of a later term has a committed entry.
fn holds<P: Servers>(
    world: Cluster<'_, P>,
    (leader, cut): (NodeId, Cut),
    index: Index,
    committed: &Committed,
) -> Verdict {
    let Some(replica) = world.node(leader) else { return Ok(()) };
    let Committed { entry, term, by, event } = committed;
    let leads = replica.is_leader() && replica.term() > *term;
    if !leads || has(replica.log(), index, entry) {
        return Ok(());
    }
    let instead = match replica.log().entry(index) {
        Some(other) => format!("{other:?}"),
        None => "nothing".to_string(),
    };
    let cut = cut.last.filter(|(from, _)| *from <= index).map(|(_, event)| event);
    let sentence = format!(
        "entry {index}, {entry:?}, was committed by {} in term {term} at {event}, \
         but {}, who leads term {}, has {instead} there{}.",
        world.name(*by),
        world.name(leader),
        replica.term(),
        cut.map_or_else(String::new, |cut| format!(" since it cut its log at {cut}")),
    );
    Err(Breach::new("committed-entry-missing", sentence).witnessed([*event].into_iter().chain(cut)))
}

/// Committed entries, looked for on all disks when one of them has been through a crash.
#[derive(Default)]
pub(super) struct Disks {
    committed: Vec<Entry>,
    /// By how many entries: the event at which as many were known to be committed.
    known: Vec<(usize, EventId)>,
    members: Members,
}

impl Disks {
    pub(super) fn watch<P: Servers>(&mut self, world: Cluster<'_, P>, moment: Moment) -> Verdict {
        if let Moment::Down(id) = moment {
            return self.survey(world, id);
        }
        let Some((_, replica)) = moment.rested(world) else { return Ok(()) };
        let known = Index::ZERO + self.committed.len() as u64;
        let new = committed_after(replica, known);
        if !new.is_empty() {
            self.committed.extend_from_slice(new);
            self.known.push((self.committed.len(), world.event()));
        }
        self.members.learn(replica);
        Ok(())
    }

    fn survey<P: Servers>(&self, world: Cluster<'_, P>, crashed: NodeId) -> Verdict {
        let (now, next) = (&self.members.nodes, &self.members.next);
        let (held, safe) = self.held_by(world, now);
        let safe = if next == now { safe } else { safe.max(self.held_by(world, next).1) };
        let Some(lost) = self.committed.get(safe) else { return Ok(()) };
        let copies = held.iter().filter(|held| **held > safe).count();
        let (_, event) = self.known[self.known.partition_point(|(count, _)| *count <= safe)];
        let sentence = format!(
            "entry {}, {lost:?}, was committed at {event}, \
             but after the crash of {} it is on {copies} of {} disks.",
            safe + 1,
            world.name(crashed),
            held.len(),
        );
        Err(Breach::new("committed-entry-not-durable", sentence).witnessed([event]))
    }

    /// How many committed entries each member's disk has, and how many no election can lose. A
    /// server whose disk is lost or spoilt does not vote again before it was written anew, and so
    /// for none that lacks an entry.
    fn held_by<P: Servers>(
        &self,
        world: Cluster<'_, P>,
        members: &[NodeId],
    ) -> (Vec<usize>, usize) {
        let disks = members.iter().map(|member| world.disk(*member));
        let voters = disks.filter(|disk| !disk.is_replacement() && !disk.is_spoilt());
        let mut held: Vec<usize> = voters.map(|disk| self.held(&durable_log(disk))).collect();
        held.sort_unstable();
        let majority = members.len() / 2 + 1;
        let weakest = members.len().checked_sub(majority).and_then(|others| held.get(others));
        let safe = weakest.copied().unwrap_or(self.committed.len());
        (held, safe)
    }

    /// How many of the committed entries a disk has, one after another from the first.
    fn held(&self, log: &Log) -> usize {
        let base = log.base();
        let compacted = base.index.count() as usize;
        let Some(place) = compacted.checked_sub(1) else { return self.matching(log, 0) };
        match self.committed.get(place) {
            Some(entry) if entry.term == base.term => self.matching(log, compacted),
            Some(_) => 0,
            None => compacted,
        }
    }

    /// How many committed entries the first ones are, with those that the log has after them.
    fn matching(&self, log: &Log, first: usize) -> usize {
        let own = log.from(Index::ZERO, u64::MAX).iter();
        let same = own.zip(&self.committed[first..]).take_while(|(own, entry)| own == entry);
        first + same.count()
    }
}
