//! Monitors for log entries: log matching, leader completeness and durability.
//!
//! The monitors observe every entry before it is compacted, because a server applies an entry and
//! takes a snapshot in separate handlers.

use super::{Cluster, Members, ObservedServer, PerIndex, PerNode, RaftProtocol, Verdict};
use crate::log::{Command, Entry, Index, Log, Term};
use crate::storage::durable_log;
use squall::prelude::*;
use squall::sorted::VecMap;
use std::collections::BTreeMap;

/// Checks the log matching property. If each index and term has the same command and preceding term
/// in all logs, then by induction the preceding entries match too.
#[derive(Default)]
pub(super) struct LogMatching {
    /// The first entry observed at each index. Entries from other terms are rare and go in
    /// `others`.
    first: PerIndex<(Term, ObservedEntry)>,
    others: BTreeMap<(Index, Term), ObservedEntry>,
    checked: PerNode<CheckedPrefix>,
}

/// An entry's command and preceding term, with the server and event where it was first observed.
#[derive(Clone, Copy)]
struct ObservedEntry {
    command: Command,
    previous_term: Term,
    server: NodeId,
    event: EventId,
}

/// The last checked index of a server's log, and the log's truncation count at that time.
#[derive(Default)]
struct CheckedPrefix {
    to: Index,
    truncations: u64,
}

impl LogMatching {
    pub(super) fn observe<P: RaftProtocol>(
        &mut self,
        world: Cluster<'_, P>,
        moment: Moment,
    ) -> Verdict {
        if let Moment::Down(id) = moment {
            *self.checked.get_mut(id) = CheckedPrefix::default();
        }
        let Some((id, replica)) = moment.node_at_rest(world) else { return Ok(()) };
        let (truncations, truncated_at) = replica.log().truncations();
        let checked = self.checked.get_mut(id);
        if checked.truncations != truncations {
            *checked = CheckedPrefix { to: checked.to.min(truncated_at.previous()), truncations };
        }
        let first = checked.to.max(replica.log().base().index).next();
        checked.to = replica.log().last().index;
        let new = replica.log().entries_from(first, u64::MAX);
        let mut index = first.previous();
        for entry in new {
            let before = replica.log().term(index).unwrap_or_default();
            index = index.next();
            let observed = ObservedEntry {
                command: entry.command,
                previous_term: before,
                server: id,
                event: world.event(),
            };
            self.check_entry(world, (index, entry.term), observed)?;
        }
        Ok(())
    }

    fn check_entry<P: RaftProtocol>(
        &mut self,
        world: Cluster<'_, P>,
        (index, term): (Index, Term),
        observed: ObservedEntry,
    ) -> Verdict {
        let known = match self.first.get_mut(index).get_or_insert((term, observed)) {
            (first, known) if *first == term => known,
            _ => self.others.entry((index, term)).or_insert(observed),
        };
        if known.previous_term == observed.previous_term && known.command == observed.command {
            return Ok(());
        }
        let (one, other) = (world.name(known.server), world.name(observed.server));
        let message = format!(
            "entry {index} of term {term} is {} after term {} on {one}, \
             but {} after term {} on {other}.",
            known.command, known.previous_term, observed.command, observed.previous_term,
        );
        Err(PropertyFailure::new("logs-differ", message).with_witnesses([known.event]))
    }
}

/// Checks that every leader has all entries committed in earlier terms.
#[derive(Default)]
pub(super) struct LeaderCompleteness {
    committed: Vec<CommittedEntry>,
    leaders: VecMap<Term, NodeId>,
    /// The most recently observed leader.
    last_leader: Option<(Term, NodeId)>,
    truncations: PerNode<Truncations>,
}

/// A committed entry, with the server, term and event at which its commit was first observed.
#[derive(Clone, Copy)]
struct CommittedEntry {
    entry: Entry,
    term: Term,
    by: NodeId,
    event: EventId,
}

/// A server's truncation count, and the start index and event of its latest truncation.
#[derive(Clone, Copy, Default)]
struct Truncations {
    count: u64,
    last: Option<(Index, EventId)>,
}

impl LeaderCompleteness {
    pub(super) fn observe<P: RaftProtocol>(
        &mut self,
        world: Cluster<'_, P>,
        moment: Moment,
    ) -> Verdict {
        if let Moment::Down(id) = moment {
            self.truncations.get_mut(id).count = 0;
        }
        let Some((id, replica)) = moment.node_at_rest(world) else { return Ok(()) };
        let (truncations, from) = replica.log().truncations();
        if truncations != self.truncations.get_mut(id).count {
            *self.truncations.get_mut(id) =
                Truncations { count: truncations, last: Some((from, world.event())) };
        }
        if (self.committed.len() as u64) < replica.commit().count() {
            self.record_commits(world, (id, replica))?;
        }
        let term = replica.term();
        if !replica.is_leader() || self.last_leader == Some((term, id)) {
            return Ok(());
        }
        self.last_leader = Some((term, id));
        if self.leaders.insert(term, id).is_some() {
            return Ok(());
        }
        let mut index = Index::ZERO;
        for committed in &self.committed {
            index = index.next();
            if committed.term < term {
                check_leader_has_entry(world, (id, self.truncations.get(id)), index, committed)?;
            }
        }
        Ok(())
    }

    /// Records a server's newly committed entries, and checks that leaders of later terms have
    /// them.
    fn record_commits<P: RaftProtocol>(
        &mut self,
        world: Cluster<'_, P>,
        (by, replica): (NodeId, &P::Node),
    ) -> Verdict {
        let mut index = Index::ZERO + self.committed.len() as u64;
        let (term, event) = (replica.term(), world.event());
        for entry in committed_after(replica, index) {
            index = index.next();
            let committed = CommittedEntry { entry: *entry, term, by, event };
            self.committed.push(committed);
            for (_, leader) in self.leaders.range(term.next()..) {
                check_leader_has_entry(
                    world,
                    (*leader, self.truncations.get(*leader)),
                    index,
                    &committed,
                )?;
            }
        }
        Ok(())
    }
}

/// Returns the server's committed entries after `known`, or an empty slice if the entry after
/// `known` has been compacted.
fn committed_after(replica: &impl ObservedServer, known: Index) -> &[Entry] {
    if replica.log().base().index > known || replica.commit() < known {
        return &[];
    }
    replica.log().entries_from(known.next(), replica.commit().count() - known.count())
}

/// Returns true if the log contains the entry. Compacted entries count as present, provided that
/// the term matches when the entry is the last compacted one.
fn contains_entry(log: &Log, index: Index, entry: &Entry) -> bool {
    let base = log.base();
    index < base.index
        || (index == base.index && base.term == entry.term)
        || log.entry(index) == Some(entry)
}

/// Checks that the leader of a later term has a committed entry.
fn check_leader_has_entry<P: RaftProtocol>(
    world: Cluster<'_, P>,
    (leader, truncation): (NodeId, Truncations),
    index: Index,
    committed: &CommittedEntry,
) -> Verdict {
    let Some(replica) = world.node(leader) else { return Ok(()) };
    let CommittedEntry { entry, term, by, event } = committed;
    let leads = replica.is_leader() && replica.term() > *term;
    if !leads || contains_entry(replica.log(), index, entry) {
        return Ok(());
    }
    let actual = match replica.log().entry(index) {
        Some(other) => format!("{other:?}"),
        None => "nothing".to_string(),
    };
    let truncation = truncation.last.filter(|(from, _)| *from <= index).map(|(_, event)| event);
    let message = format!(
        "entry {index}, {entry:?}, was committed by {} in term {term} at {event}, but {}, the \
         leader of term {}, has {actual} there{}.",
        world.name(*by),
        world.name(leader),
        replica.term(),
        truncation.map_or_else(String::new, |cut| format!(" since it truncated its log at {cut}")),
    );
    Err(PropertyFailure::new("committed-entry-missing", message)
        .with_witnesses([*event].into_iter().chain(truncation)))
}

/// Checks after each crash that the committed entries are still on a majority of disks.
#[derive(Default)]
pub(super) struct CommitDurability {
    committed: Vec<Entry>,
    /// Each observed number of committed entries, with the event at which it was reached.
    commit_events: Vec<(usize, EventId)>,
    members: Members,
}

impl CommitDurability {
    pub(super) fn observe<P: RaftProtocol>(
        &mut self,
        world: Cluster<'_, P>,
        moment: Moment,
    ) -> Verdict {
        if let Moment::Down(id) = moment {
            return self.check_disks(world, id);
        }
        let Some((_, replica)) = moment.node_at_rest(world) else { return Ok(()) };
        let known = Index::ZERO + self.committed.len() as u64;
        let new = committed_after(replica, known);
        if !new.is_empty() {
            self.committed.extend_from_slice(new);
            self.commit_events.push((self.committed.len(), world.event()));
        }
        self.members.update(replica);
        Ok(())
    }

    fn check_disks<P: RaftProtocol>(&self, world: Cluster<'_, P>, crashed: NodeId) -> Verdict {
        let Members { nodes, next, passed, .. } = &self.members;
        let (held, safe) = self.count_durable_entries(world, nodes);
        let others = passed.iter().chain([next]).filter(|members| *members != nodes);
        let safe = others
            .map(|members| self.count_durable_entries(world, members).1)
            .fold(safe, usize::max);
        let Some(lost) = self.committed.get(safe) else { return Ok(()) };
        let copies = held.iter().filter(|held| **held > safe).count();
        let (_, event) =
            self.commit_events[self.commit_events.partition_point(|(count, _)| *count <= safe)];
        let message = format!(
            "entry {}, {lost:?}, was committed at {event}, \
             but after the crash of {} it is on {copies} of {} disks.",
            safe + 1,
            world.name(crashed),
            held.len(),
        );
        Err(PropertyFailure::new("committed-entry-not-durable", message).with_witnesses([event]))
    }

    /// Returns the number of committed entries on each member's disk, and the number that survive
    /// any election. Lost or corrupted disks are ignored, because such a server does not vote until
    /// it has been repopulated.
    fn count_durable_entries<P: RaftProtocol>(
        &self,
        world: Cluster<'_, P>,
        members: &[NodeId],
    ) -> (Vec<usize>, usize) {
        let disks = members.iter().map(|member| world.disk(*member));
        let voters = disks.filter(|disk| !disk.is_replacement() && !disk.is_corrupt());
        let mut held: Vec<usize> =
            voters.map(|disk| self.committed_prefix_len(&durable_log(disk))).collect();
        held.sort_unstable();
        let majority = members.len() / 2 + 1;
        let weakest = members.len().checked_sub(majority).and_then(|others| held.get(others));
        let safe = weakest.copied().unwrap_or(self.committed.len());
        (held, safe)
    }

    /// Returns the length of the committed prefix that `log` contains.
    fn committed_prefix_len(&self, log: &Log) -> usize {
        let base = log.base();
        let compacted = base.index.count() as usize;
        let Some(base_offset) = compacted.checked_sub(1) else {
            return self.matching_prefix_len(log, 0);
        };
        match self.committed.get(base_offset) {
            Some(entry) if entry.term == base.term => self.matching_prefix_len(log, compacted),
            Some(_) => 0,
            None => compacted,
        }
    }

    /// Returns `first` plus the number of leading entries of `log` that match the committed entries
    /// from offset `first`.
    fn matching_prefix_len(&self, log: &Log, first: usize) -> usize {
        let own = log.entries_from(Index::ZERO, u64::MAX).iter();
        let same = own.zip(&self.committed[first..]).take_while(|(own, entry)| own == entry);
        first + same.count()
    }
}
