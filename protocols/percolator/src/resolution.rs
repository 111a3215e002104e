//! Lock resolution. A worker that is blocked by another transaction's lock looks up that
//! transaction's status, and rolls it forward or back if its owner has abandoned it.
//!
//! Invariant: a transaction is rolled forward only if it has committed or is guaranteed to commit.

use super::message::{Claim, Message, Status, Timestamp};
use super::{Member, store_of};
use squall::models::Key;
use squall::prelude::*;
use std::collections::{BTreeMap, BTreeSet};

type Cx<'a> = Context<'a, Member>;

/// Progress of resolving the locks of one transaction.
#[derive(Debug)]
struct Resolution {
    primary: Key,
    /// Keys where the transaction's locks were encountered, plus the secondaries listed in its
    /// primary lock.
    keys: BTreeSet<Key>,
    /// For an async commit, the keys that are confirmed to be locked.
    seen: BTreeSet<Key>,
    at_least: Timestamp,
}

/// Lock resolutions in progress, keyed by the transaction's start timestamp.
#[derive(Debug, Default)]
pub(super) struct Resolutions(BTreeMap<Timestamp, Resolution>);

impl Resolutions {
    /// Starts resolving a lock by querying its primary key. If the primary is not locked yet, the
    /// transaction is rolled back only when `expired` is true.
    pub(super) fn begin(&mut self, cx: &mut Cx<'_>, key: Key, claim: &Claim, expired: bool) {
        let resolution = self.0.entry(claim.start).or_insert_with(|| Resolution {
            primary: claim.primary,
            keys: BTreeSet::new(),
            seen: BTreeSet::new(),
            at_least: Timestamp::default(),
        });
        resolution.keys.insert(key);
        cx.send(store_of(cx, claim.primary), Message::Check(claim.primary, claim.start, expired));
    }

    /// Handles a store's status response. Returns true if the transaction is now resolved.
    pub(super) fn checked(
        &mut self,
        cx: &mut Cx<'_>,
        start: Timestamp,
        key: Key,
        status: Status,
    ) -> bool {
        let Some(resolution) = self.0.get_mut(&start) else { return false };
        let commit = match status {
            Status::Alive => {
                self.0.remove(&start);
                return false;
            }
            Status::Committed(commit) => Some(commit),
            Status::RolledBack => None,
            Status::Held(at_least, others) => {
                resolution.at_least = resolution.at_least.max(at_least);
                resolution.seen.insert(key);
                resolution.keys.insert(key);
                resolution.keys.extend(others);
                let unseen = resolution.keys.difference(&resolution.seen);
                let unseen: Vec<Key> = unseen.copied().collect();
                for other in &unseen {
                    cx.send(store_of(cx, *other), Message::Check(*other, start, true));
                }
                // Only the primary lock lists all keys, so its response is required.
                if !unseen.is_empty() || !resolution.seen.contains(&resolution.primary) {
                    return false;
                }
                Some(resolution.at_least)
            }
        };
        let Some(Resolution { keys, .. }) = self.0.remove(&start) else { return false };
        for key in keys {
            let message = match commit {
                Some(commit) => Message::Commit(key, start, commit),
                None => Message::Rollback(key, start),
            };
            cx.send(store_of(cx, key), message);
        }
        true
    }
}
