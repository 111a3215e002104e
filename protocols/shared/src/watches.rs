//! A change log indexed by revision, and the watches that subscribe to the log.
//!
//! Invariant: a watcher receives every matching change from its start revision onwards, exactly
//! once and in order, or is notified that some changes have been compacted.

use squall::prelude::*;
use std::collections::{BTreeMap, VecDeque};
use std::fmt;

/// A version number of the store. Each change increments the revision.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct Revision(pub u64);

impl Revision {
    /// Returns the next revision.
    #[must_use]
    pub const fn next(self) -> Revision {
        Revision(self.0 + 1)
    }
}

impl fmt::Display for Revision {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// The log of changes since the last compaction, ordered by revision.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Changes<C> {
    /// The oldest revision that has not been compacted.
    first: Revision,
    changes: VecDeque<(Revision, C)>,
}

impl<C> Default for Changes<C> {
    fn default() -> Changes<C> {
        Changes { first: Revision(0), changes: VecDeque::new() }
    }
}

impl<C> Changes<C> {
    /// Appends a change. Several changes may share one revision.
    pub fn add(&mut self, revision: Revision, change: C) {
        self.changes.push_back((revision, change));
    }

    /// Returns the oldest revision that has not been compacted.
    #[must_use]
    pub fn first(&self) -> Revision {
        self.first
    }

    /// Discards all changes before revision `first`.
    pub fn compact(&mut self, first: Revision) {
        self.first = first.max(self.first);
        let gone = self.changes.partition_point(|(revision, _)| *revision < self.first);
        self.changes.drain(..gone);
    }

    /// Returns the changes at or after `revision`.
    ///
    /// # Errors
    /// Returns the oldest available revision as an error if `revision` has been compacted.
    pub fn since(
        &self,
        revision: Revision,
    ) -> Result<impl Iterator<Item = &(Revision, C)>, Revision> {
        if revision < self.first {
            return Err(self.first);
        }
        let start = self.changes.partition_point(|(at, _)| *at < revision);
        Ok(self.changes.range(start..))
    }
}

/// The active watches, keyed by the watching node and the watch id that the node chose.
#[derive(Debug)]
pub struct Watches<W>(BTreeMap<(NodeId, u64), Watch<W>>);

#[derive(Debug)]
struct Watch<W> {
    what: W,
    /// The first revision that has not yet been sent to the watcher.
    next: Revision,
}

/// A notification sent to a watcher.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Seen<C> {
    /// All matching changes since the previous notification.
    Changes(Vec<(Revision, C)>),
    /// Changes before this revision have been compacted, including some that the watcher needs. The
    /// watch is cancelled.
    Compacted(Revision),
}

impl<W> Default for Watches<W> {
    fn default() -> Watches<W> {
        Watches(BTreeMap::new())
    }
}

impl<W> Watches<W> {
    /// Starts a watch at revision `from`, replacing any existing watch with the same id.
    pub fn open(&mut self, node: NodeId, number: u64, what: W, from: Revision) {
        self.0.insert((node, number), Watch { what, next: from });
    }

    /// Cancels a watch.
    pub fn close(&mut self, node: NodeId, number: u64) {
        self.0.remove(&(node, number));
    }

    /// Cancels all watches of a node that has become unreachable.
    pub fn forget(&mut self, node: NodeId) {
        self.0.retain(|(watcher, _), _| *watcher != node);
    }

    /// Returns the pending notifications of every watch that has caught up to `since`. Watches that
    /// are further behind are left for a later call. `revision` is the store's current revision.
    pub fn bring<C: Clone>(
        &mut self,
        changes: &Changes<C>,
        (since, revision): (Revision, Revision),
        wants: impl Fn(&W, Revision, &C) -> bool,
    ) -> Vec<(NodeId, u64, Seen<C>)> {
        let mut brought = Vec::new();
        let behind = |watch: &Watch<W>| watch.next < since || watch.next > revision;
        for ((node, number), watch) in self.0.iter_mut().filter(|(_, watch)| !behind(watch)) {
            let seen = match changes.since(watch.next) {
                Err(first) => Seen::Compacted(first),
                Ok(new) => {
                    let wanted = new.filter(|(at, change)| wants(&watch.what, *at, change));
                    Seen::Changes(wanted.cloned().collect())
                }
            };
            watch.next = revision.next();
            if !matches!(&seen, Seen::Changes(none) if none.is_empty()) {
                brought.push((*node, *number, seen));
            }
        }
        for (node, number, _) in brought.iter().filter(|it| matches!(it.2, Seen::Compacted(_))) {
            self.0.remove(&(*node, *number));
        }
        brought
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId::node(0);

    fn changes(letters: &str) -> Changes<char> {
        let mut changes = Changes::default();
        (1..).map(Revision).zip(letters.chars()).for_each(|(at, letter)| changes.add(at, letter));
        changes
    }

    /// Returns the next notification for a watch that matches every change except `b`.
    fn bring(watches: &mut Watches<()>, changes: &Changes<char>, since: u64) -> Option<Seen<char>> {
        let span = (Revision(since), Revision(5));
        let mut brought = watches.bring(changes, span, |(), _, letter| *letter != 'b');
        brought.pop().map(|(_, _, seen)| seen)
    }

    #[test]
    fn a_watch_brings_each_change_that_it_wants_once() {
        let (changes, mut watches) = (changes("abcde"), Watches::default());
        watches.open(NODE, 1, (), Revision(2));
        assert_eq!(bring(&mut watches, &changes, 3), None, "the watch has not caught up");
        let wanted = [(3, 'c'), (4, 'd'), (5, 'e')].map(|(at, letter)| (Revision(at), letter));
        assert_eq!(bring(&mut watches, &changes, 0), Some(Seen::Changes(wanted.to_vec())));
        assert_eq!(bring(&mut watches, &changes, 0), None);
    }

    #[test]
    fn a_watch_of_what_is_gone_is_over() {
        let (mut changes, mut watches) = (changes("abcde"), Watches::default());
        changes.compact(Revision(4));
        watches.open(NODE, 1, (), Revision(4));
        assert!(matches!(bring(&mut watches, &changes, 0), Some(Seen::Changes(_))));
        watches.open(NODE, 1, (), Revision(3));
        assert_eq!(bring(&mut watches, &changes, 0), Some(Seen::Compacted(Revision(4))));
        assert_eq!(bring(&mut watches, &changes, 0), None);
    }
}
