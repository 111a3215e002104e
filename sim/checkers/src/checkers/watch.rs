//! Checks etcd-style watches, which must deliver every change from a starting revision exactly once
//! and in order.

use std::collections::BTreeMap;
use std::fmt;

/// Checks the events that a watch delivers against the store's actual changes.
///
/// The checker needs every change that matches the watch, by revision. These can come from the
/// store itself, or from a watch that has run from the start and is known to be complete.
///
/// ```
/// # use squall_checkers as squall_check;
/// use squall_check::{WatchChecker, WatchFlaw};
/// use std::collections::BTreeMap;
///
/// let changes = BTreeMap::from([(4, "put x=1"), (7, "delete x"), (9, "put x=2")]);
/// let mut watch = WatchChecker::starting_at(4);
/// assert_eq!(watch.check_event(&changes, 4, &"put x=1"), Ok(()));
/// assert_eq!(watch.check_event(&changes, 9, &"put x=2"), Err(WatchFlaw::Missed(7)));
/// ```
///
/// A watch that is cancelled because its revision was compacted does not violate the guarantee. The
/// caller must check for changes that are missing after the last delivered event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatchChecker {
    /// The lowest revision that the watch has not yet delivered.
    next_revision: u64,
}

/// A violation of the watch guarantees.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum WatchFlaw {
    /// The watch skipped the changes at this revision.
    Missed(u64),
    /// The watch delivered a revision that it had already passed or that precedes its starting
    /// revision.
    Repeated(u64),
    /// The delivered change does not match the store's change at this revision, or the store has no
    /// such change.
    Differs(u64),
}

impl fmt::Display for WatchFlaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            WatchFlaw::Missed(revision) => write!(f, "it has missed revision {revision}"),
            WatchFlaw::Repeated(revision) => write!(f, "it has gone back to revision {revision}"),
            WatchFlaw::Differs(revision) => {
                write!(f, "the store has a different change at revision {revision}")
            }
        }
    }
}

impl WatchChecker {
    /// Creates a checker for a watch that starts at `revision`.
    #[must_use]
    pub const fn starting_at(revision: u64) -> WatchChecker {
        WatchChecker { next_revision: revision }
    }

    /// Checks and records an event that delivers all changes at `revision`.
    ///
    /// # Errors
    /// Returns an error if the event skips a revision, repeats a revision or does not match
    /// `changes`.
    pub fn check_event<C: PartialEq>(
        &mut self,
        changes: &BTreeMap<u64, C>,
        revision: u64,
        change: &C,
    ) -> Result<(), WatchFlaw> {
        if revision < self.next_revision {
            return Err(WatchFlaw::Repeated(revision));
        }
        match changes.range(self.next_revision..=revision).next() {
            Some((first, _)) if *first < revision => return Err(WatchFlaw::Missed(*first)),
            Some((_, changed)) if changed == change => (),
            Some(_) | None => return Err(WatchFlaw::Differs(revision)),
        }
        self.next_revision = revision + 1;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_missed_repeated_and_mismatched_events() {
        let changes = BTreeMap::from([(4, 'a'), (7, 'b'), (9, 'c')]);
        let mut watch = WatchChecker::starting_at(5);
        assert_eq!(watch.check_event(&changes, 4, &'a'), Err(WatchFlaw::Repeated(4)));
        assert_eq!(watch.check_event(&changes, 7, &'x'), Err(WatchFlaw::Differs(7)));
        assert_eq!(watch.check_event(&changes, 9, &'c'), Err(WatchFlaw::Missed(7)));
        assert_eq!(watch.check_event(&changes, 7, &'b'), Ok(()));
        assert_eq!(watch.check_event(&changes, 7, &'b'), Err(WatchFlaw::Repeated(7)));
        assert_eq!(watch.check_event(&changes, 8, &'b'), Err(WatchFlaw::Differs(8)));
        assert_eq!(watch.check_event(&changes, 9, &'c'), Ok(()));
    }
}
