//! The in-memory Raft log, with its terms, indices and entries.
//!
//! Invariant: entries are numbered from 1 without gaps. Only [`Log::truncate`] removes a suffix,
//! and only [`Log::compact`] removes the prefix that a snapshot covers.

use super::message::format_change;
use squall::prelude::*;
use std::fmt;
use std::ops::{Add, AddAssign};

/// A Raft term. The first term is 1; 0 means that no term has started.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Term(u64);

impl Term {
    /// Creates a term from its number.
    #[must_use]
    pub const fn new(number: u64) -> Term {
        Term(number)
    }

    /// Returns the term number.
    #[must_use]
    pub const fn number(self) -> u64 {
        self.0
    }

    /// Returns the next term.
    #[must_use]
    pub const fn next(self) -> Term {
        Term(self.0 + 1)
    }
}

impl fmt::Display for Term {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A log index. The first entry has index 1.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Index(u64);

impl Index {
    /// The index before the first entry.
    pub const ZERO: Index = Index(0);

    /// Returns the next index.
    #[must_use]
    pub const fn next(self) -> Index {
        Index(self.0 + 1)
    }

    /// Returns the previous index, saturating at zero.
    #[must_use]
    pub const fn previous(self) -> Index {
        Index(self.0.saturating_sub(1))
    }

    /// Returns the number of entries up to and including this index.
    #[must_use]
    pub const fn count(self) -> u64 {
        self.0
    }
}

impl Add<u64> for Index {
    type Output = Index;
    fn add(self, count: u64) -> Index {
        Index(self.0 + count)
    }
}

impl AddAssign<u64> for Index {
    fn add_assign(&mut self, count: u64) {
        self.0 += count;
    }
}

impl fmt::Display for Index {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The term and index of a log entry. Positions are ordered as in §3.6.1: the log with the greater
/// last position is more up-to-date.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Position {
    /// The term of the entry.
    pub term: Term,
    /// The index of the entry.
    pub index: Index,
}

impl fmt::Debug for Position {
    /// Formats the position as `index@term`, such as `12@3`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// A log entry. The index is implied by its position in the log.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Entry<O = KvOp> {
    /// The term of the leader that created the entry.
    pub term: Term,
    /// The command to apply.
    pub command: Command<O>,
}

impl<O: fmt::Display> fmt::Debug for Entry<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} in term {}", self.command, self.term)
    }
}

/// A command for the state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Command<O = KvOp> {
    /// A no-op, which every new leader appends first (§6.4).
    Noop,
    /// An operation from a client session (§6.3).
    Operate {
        /// The client session that sent the operation.
        session: Process,
        /// The sequence number of the operation within its session.
        number: u64,
        /// The operation to apply.
        operation: O,
    },
    /// A membership change (§4.1).
    Change(Change),
}

impl<O: fmt::Display> fmt::Display for Command<O> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Command::Noop => f.write_str("no-op"),
            Command::Operate { session, operation, .. } => write!(f, "{session}'s {operation}"),
            Command::Change(change) => f.write_str(&format_change(*change)),
        }
    }
}

/// A hint in a rejected AppendEntries that lets the leader backtrack quickly (§3.5).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Conflict {
    /// The term of the conflicting entry, or `None` if the follower's log is too short.
    pub term: Option<Term>,
    /// The first index of the conflicting term, or the first missing index.
    pub first: Index,
}

/// The in-memory log, without the entries that have been compacted.
#[derive(Debug)]
pub struct Log<O: fmt::Display = KvOp> {
    /// The position of the last compacted entry (§5.1).
    base: Position,
    entries: Vec<Entry<O>>,
    truncation_count: u64,
    last_truncated_at: Index,
}

impl<O: fmt::Display> Default for Log<O> {
    fn default() -> Log<O> {
        Log::new(Position::default(), Vec::new())
    }
}

impl<O: fmt::Display> Log<O> {
    /// Creates a log whose `entries` follow `base`.
    #[must_use]
    pub fn new(base: Position, entries: Vec<Entry<O>>) -> Log<O> {
        Log { base, entries, truncation_count: 0, last_truncated_at: Index::ZERO }
    }

    /// Returns the position of the last compacted entry, or zero if nothing has been compacted.
    #[must_use]
    pub fn base(&self) -> Position {
        self.base
    }

    /// Returns the position of the last entry.
    #[must_use]
    pub fn last(&self) -> Position {
        self.position(self.base.index + self.entries.len() as u64)
    }

    /// Returns the entry at `index`, if the log contains it.
    #[must_use]
    pub fn entry(&self, index: Index) -> Option<&Entry<O>> {
        let offset = index.0.checked_sub(self.base.index.0 + 1)?;
        self.entries.get(usize::try_from(offset).ok()?)
    }

    /// Returns the term at `index`, which may also be the last compacted entry. Index zero has term
    /// zero.
    #[must_use]
    pub fn term(&self, index: Index) -> Option<Term> {
        match index {
            index if index == self.base.index => Some(self.base.term),
            index => self.entry(index).map(|entry| entry.term),
        }
    }

    /// Returns the position of the entry at `index`.
    ///
    /// # Panics
    /// Panics if the log does not contain `index`.
    #[must_use]
    pub fn position(&self, index: Index) -> Position {
        let term = self.term(index).expect("a position is asked for within the log");
        Position { term, index }
    }

    /// Returns up to `limit` entries, starting at `first` or at the oldest retained entry.
    #[must_use]
    pub fn entries_from(&self, first: Index, limit: u64) -> &[Entry<O>] {
        let length = self.entries.len() as u64;
        let start = first.0.saturating_sub(self.base.index.0 + 1).min(length);
        let end = start.saturating_add(limit).min(length);
        &self.entries[start as usize..end as usize]
    }

    /// Returns the conflict that prevents appending entries after `previous`, if any. Compacted
    /// entries are committed, so they never conflict with a leader's log.
    #[must_use]
    pub fn find_conflict(&self, previous: Position) -> Option<Conflict> {
        if previous.index < self.base.index {
            return None;
        }
        let Some(term) = self.term(previous.index) else {
            return Some(Conflict { term: None, first: self.last().index.next() });
        };
        let before = || self.entries.partition_point(|entry| entry.term < term) as u64;
        let first = || self.base.index + before() + 1;
        (term != previous.term).then(|| Conflict { term: Some(term), first: first() })
    }

    /// Returns the next index to send after a follower reports `conflict`: the index after this
    /// log's last entry of the conflicting term, or `conflict.first` if there is no such entry.
    #[must_use]
    pub fn next_index_after_conflict(&self, conflict: Conflict) -> Index {
        let Some(term) = conflict.term else { return conflict.first };
        let upto = self.entries.partition_point(|entry| entry.term <= term) as u64;
        let end = self.base.index + upto;
        if self.term(end) == Some(term) { end.next() } else { conflict.first }
    }

    pub(super) fn push(&mut self, entry: Entry<O>) {
        self.entries.push(entry);
    }

    /// Removes the entry at `first` and all later entries.
    pub(super) fn truncate(&mut self, first: Index) {
        self.entries.truncate(first.0.saturating_sub(self.base.index.0 + 1) as usize);
        self.truncation_count += 1;
        self.last_truncated_at = first;
    }

    /// Removes the entries covered by a snapshot that ends at `last`. If the log does not contain
    /// `last`, the whole log is discarded (figure 5.3, rules 6 and 7).
    pub(super) fn compact(&mut self, last: Position) {
        if self.term(last.index) == Some(last.term) {
            self.entries.drain(..(last.index.0 - self.base.index.0) as usize);
        } else {
            self.truncate(self.base.index.next());
        }
        self.base = last;
    }

    /// Returns the number of truncations since boot, and the first index removed by the latest one.
    #[must_use]
    pub fn truncations(&self) -> (u64, Index) {
        (self.truncation_count, self.last_truncated_at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a log of no-op entries with the given terms.
    fn log_with_terms(terms: &[u64]) -> Log {
        let entry = |term: &u64| Entry { term: Term(*term), command: Command::Noop };
        Log::new(Position::default(), terms.iter().map(entry).collect())
    }

    fn position(index: u64, term: u64) -> Position {
        Position { term: Term(term), index: Index(index) }
    }

    #[test]
    fn positions_compare_by_term_then_index() {
        assert!(position(3, 2) > position(9, 1));
        assert!(position(4, 2) > position(3, 2));
        assert_eq!(log_with_terms(&[1, 1, 2]).last(), position(3, 2));
    }

    #[test]
    fn find_conflict_detects_missing_and_mismatched_entries() {
        let log = log_with_terms(&[1, 1, 2]);
        assert_eq!(log.find_conflict(position(0, 0)), None);
        assert_eq!(log.find_conflict(position(2, 1)), None);
        let short = Conflict { term: None, first: Index(4) };
        assert_eq!(log.find_conflict(position(5, 2)), Some(short));
        let other = Conflict { term: Some(Term(1)), first: Index(1) };
        assert_eq!(log.find_conflict(position(2, 2)), Some(other));
    }

    /// Uses the logs of the leader and of followers a to f from figure 7 of the Raft paper.
    #[test]
    fn backtracking_needs_one_rejection_per_conflicting_term() {
        let leader = log_with_terms(&[1, 1, 1, 4, 4, 5, 5, 6, 6, 6]);
        let cases: [(&[u64], &[u64]); 6] = [
            (&[1, 1, 1, 4, 4, 5, 5, 6, 6], &[10]),
            (&[1, 1, 1, 4], &[5]),
            (&[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 6], &[]),
            (&[1, 1, 1, 4, 4, 5, 5, 6, 6, 6, 7, 7], &[]),
            (&[1, 1, 1, 4, 4, 4, 4], &[8, 6]),
            (&[1, 1, 1, 2, 2, 2, 3, 3, 3, 3, 3], &[7, 4]),
        ];
        for (terms, want) in cases {
            let (follower, mut next, mut tried) =
                (log_with_terms(terms), leader.last().index.next(), vec![]);
            while let Some(conflict) = follower.find_conflict(leader.position(next.previous())) {
                next = leader.next_index_after_conflict(conflict).min(next.previous());
                tried.push(next.count());
            }
            assert_eq!(tried, want, "a follower with terms {terms:?}");
        }
    }

    #[test]
    fn truncate_removes_suffix_and_increments_count() {
        let mut log = log_with_terms(&[1, 1, 2]);
        log.truncate(Index(2));
        assert_eq!((log.last(), log.truncations()), (position(1, 1), (1, Index(2))));
        assert_eq!(log.entries_from(Index(1), 9).len(), 1);
        assert!(log.entries_from(Index(2), 9).is_empty());
    }

    #[test]
    fn compact_removes_prefix_covered_by_snapshot() {
        let mut log = log_with_terms(&[1, 1, 2, 2, 3]);
        log.compact(position(3, 2));
        assert_eq!((log.base(), log.last()), (position(3, 2), position(5, 3)));
        assert_eq!((log.term(Index(2)), log.term(Index(3))), (None, Some(Term(2))));
        assert_eq!(log.entries_from(Index(4), 9).len(), 2);
        assert_eq!(log.find_conflict(position(2, 1)), None);
        assert_eq!(log.find_conflict(position(3, 2)), None);
        let other = Conflict { term: Some(Term(2)), first: Index(4) };
        assert_eq!(log.find_conflict(position(4, 1)), Some(other));
        assert_eq!(
            log.next_index_after_conflict(Conflict { term: Some(Term(2)), first: Index(2) }),
            Index(5)
        );
        assert_eq!(
            log.next_index_after_conflict(Conflict { term: Some(Term(1)), first: Index(1) }),
            Index(1)
        );
        assert_eq!(log.truncations().0, 0);
    }

    #[test]
    fn compact_discards_log_that_conflicts_with_snapshot() {
        for last in [position(2, 4), position(9, 4)] {
            let mut log = log_with_terms(&[1, 1, 2]);
            log.compact(last);
            assert_eq!((log.base(), log.last(), log.truncations().0), (last, last, 1));
        }
    }
}
