//! A change log indexed by revision, and the watches that subscribe to the log.
//!
//! Invariant: a watcher receives every matching change from its start revision onwards, exactly
//! once and in order, or is notified that some changes have been compacted.

use squall::prelude::*;
use squall::sorted::VecMap;
use std::collections::VecDeque;
use std::fmt;

#[doc(hidden)]
pub use crate::compat::watches::*;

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
        let discarded = self.changes.partition_point(|(revision, _)| *revision < self.first);
        self.changes.drain(..discarded);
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
pub struct Watches<W>(VecMap<(NodeId, u64), Watch<W>>);

#[derive(Debug)]
struct Watch<W> {
    filter: W,
    /// The first revision that has not yet been sent to the watcher.
    next: Revision,
}

/// A notification sent to a watcher.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum WatchEvent<C> {
    /// All matching changes since the previous notification.
    Changes(Vec<(Revision, C)>),
    /// Changes before this revision have been compacted, including some that the watcher needs. The
    /// watch is cancelled.
    Compacted(Revision),
}

impl<W> Default for Watches<W> {
    fn default() -> Watches<W> {
        Watches(VecMap::new())
    }
}

impl<W> Watches<W> {
    /// Starts a watch at revision `from`, replacing any existing watch with the same id.
    pub fn open(&mut self, node: NodeId, watch_id: u64, filter: W, from: Revision) {
        self.0.insert((node, watch_id), Watch { filter, next: from });
    }

    /// Cancels a watch.
    pub fn close(&mut self, node: NodeId, watch_id: u64) {
        self.0.remove(&(node, watch_id));
    }

    /// Cancels all watches of a node that has become unreachable.
    pub fn close_all(&mut self, node: NodeId) {
        self.0.retain(|(watcher, _), _| *watcher != node);
    }

    /// Cancels every watch, and returns the node and the id of each.
    pub fn drain(&mut self) -> impl Iterator<Item = (NodeId, u64)> + use<W> {
        std::mem::take(&mut self.0).into_keys()
    }

    /// Returns the pending notifications of every watch that has caught up to `since`. Watches that
    /// are further behind are left for a later call. `revision` is the store's current revision.
    pub fn take_events<C: Clone>(
        &mut self,
        changes: &Changes<C>,
        (since, revision): (Revision, Revision),
        is_match: impl Fn(&W, Revision, &C) -> bool,
    ) -> Vec<(NodeId, u64, WatchEvent<C>)> {
        let mut events = Vec::new();
        let behind = |watch: &Watch<W>| watch.next < since || watch.next > revision;
        for ((node, watch_id), watch) in self.0.iter_mut().filter(|(_, watch)| !behind(watch)) {
            let event = match changes.since(watch.next) {
                Err(first) => WatchEvent::Compacted(first),
                Ok(new) => {
                    let matching = new.filter(|(at, change)| is_match(&watch.filter, *at, change));
                    WatchEvent::Changes(matching.cloned().collect())
                }
            };
            watch.next = revision.next();
            if !matches!(&event, WatchEvent::Changes(none) if none.is_empty()) {
                events.push((*node, *watch_id, event));
            }
        }
        for (node, watch_id, _) in
            events.iter().filter(|it| matches!(it.2, WatchEvent::Compacted(_)))
        {
            self.0.remove(&(*node, *watch_id));
        }
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: NodeId = NodeId::node(0);

    fn change_log(chars: &str) -> Changes<char> {
        let mut changes = Changes::default();
        (1..).map(Revision).zip(chars.chars()).for_each(|(at, change)| changes.add(at, change));
        changes
    }

    /// Returns the next notification for a watch that matches every change except `b`.
    fn next_event(
        watches: &mut Watches<()>,
        changes: &Changes<char>,
        since: u64,
    ) -> Option<WatchEvent<char>> {
        let span = (Revision(since), Revision(5));
        let mut events = watches.take_events(changes, span, |(), _, change| *change != 'b');
        events.pop().map(|(_, _, event)| event)
    }

    #[test]
    fn watch_delivers_each_matching_change_once() {
        let (changes, mut watches) = (change_log("abcde"), Watches::default());
        watches.open(NODE, 1, (), Revision(2));
        assert_eq!(next_event(&mut watches, &changes, 3), None, "the watch has not caught up");
        let expected = [(3, 'c'), (4, 'd'), (5, 'e')].map(|(at, change)| (Revision(at), change));
        assert_eq!(
            next_event(&mut watches, &changes, 0),
            Some(WatchEvent::Changes(expected.to_vec()))
        );
        assert_eq!(next_event(&mut watches, &changes, 0), None);
    }

    #[test]
    fn watch_on_compacted_revision_is_cancelled() {
        let (mut changes, mut watches) = (change_log("abcde"), Watches::default());
        changes.compact(Revision(4));
        watches.open(NODE, 1, (), Revision(4));
        assert!(matches!(next_event(&mut watches, &changes, 0), Some(WatchEvent::Changes(_))));
        watches.open(NODE, 1, (), Revision(3));
        assert_eq!(next_event(&mut watches, &changes, 0), Some(WatchEvent::Compacted(Revision(4))));
        assert_eq!(next_event(&mut watches, &changes, 0), None);
    }
}
