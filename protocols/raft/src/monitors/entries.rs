//! Monitors for log entries: log matching, leader completeness and durability.
//!
//! The monitors observe every entry before it is compacted, because a server applies an entry and
//! takes a snapshot in separate handlers.

use super::{Cluster, Members, PerIndex, PerNode, Server, Servers, Verdict};
use crate::log::{Command, Entry, Index, Log, Term};
use crate::storage::durable_log;
use squall::prelude::*;
use std::collections::BTreeMap;

/// Checks the log matching property. If each index and term has the same command and preceding term
/// in all logs, then by induction the preceding entries match too.
#[derive(Default)]
pub(super) struct Logs {
    /// The first entry observed at each index. Entries from other terms are rare and go in
    /// `others`.
    first: PerIndex<(Term, Found)>,
    others: BTreeMap<(Index, Term), Found>,
    checked: PerNode<Checked>,
}

/// An entry's command and preceding term, with the server and event where it was first observed.
#[derive(Clone, Copy)]
struct Found {
    command: Command,
    before: Term,
    by: NodeId,
    event: EventId,
}

/// The last checked index of a server's log, and the log's truncation count at that time.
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

/// Checks that every leader has all entries committed in earlier terms.
#[derive(Default)]
pub(super) struct Leaders {
    committed: Vec<Committed>,
    leaders: BTreeMap<Term, NodeId>,
    /// The most recently observed leader.
    seen: Option<(Term, NodeId)>,
    cuts: PerNode<Cut>,
}

/// A committed entry, with the server, term and event at which its commit was first observed.
#[derive(Clone, Copy)]
struct Committed {
    entry: Entry,
    term: Term,
    by: NodeId,
    event: EventId,
}

/// A server's truncation count, and the start index and event of its latest truncation.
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

    /// Records a server's newly committed entries, and checks that leaders of later terms have
    /// them.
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

/// Returns the server's committed entries after `known`, or an empty slice if the entry after
/// `known` has been compacted.
fn committed_after(replica: &impl Server, known: Index) -> &[Entry] {
    if replica.log().base().index > known || replica.commit() < known {
        return &[];
    }
    replica.log().from(known.next(), replica.commit().count() - known.count())
}

/// Returns true if the log contains the entry. Compacted entries count as present, provided that
/// the term matches when the entry is the last compacted one.
fn has(log: &Log, index: Index, entry: &Entry) -> bool {
    let base = log.base();
    index < base.index
        || (index == base.index && base.term == entry.term)
        || log.entry(index) == Some(entry)
}

/// Checks that the leader of a later term has a committed entry.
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
        "entry {index}, {entry:?}, was committed by {} in term {term} at {event}, but {}, the leader of term {}, has {instead} there{}.",
        world.name(*by),
        world.name(leader),
        replica.term(),
        cut.map_or_else(String::new, |cut| format!(" since it truncated its log at {cut}")),
    );
    Err(Breach::new("committed-entry-missing", sentence).witnessed([*event].into_iter().chain(cut)))
}

/// Checks after each crash that the committed entries are still on a majority of disks.
#[derive(Default)]
pub(super) struct Disks {
    committed: Vec<Entry>,
    /// Each observed number of committed entries, with the event at which it was reached.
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

    /// Returns the number of committed entries on each member's disk, and the number that survive
    /// any election. Lost or corrupted disks are ignored, because such a server does not vote until
    /// it has been repopulated.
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

    /// Returns the length of the committed prefix that `log` contains.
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

    /// Returns `first` plus the number of leading entries of `log` that match the committed entries
    /// from offset `first`.
    fn matching(&self, log: &Log, first: usize) -> usize {
        let own = log.from(Index::ZERO, u64::MAX).iter();
        let same = own.zip(&self.committed[first..]).take_while(|(own, entry)| own == entry);
        first + same.count()
    }
}
