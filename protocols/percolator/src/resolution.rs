//! Lock resolution. A worker that is blocked by another transaction's lock looks up that
//! transaction's status, and rolls it forward or back if its owner has abandoned it.
//!
//! Invariant: a transaction is rolled forward only if it has committed or is guaranteed to commit.

use super::message::{Claim, Message, Timestamp, TransactionStatus};
use super::{Member, store_for_key};
use squall::models::Key;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};

type Cx<'a> = Context<'a, Member>;

/// Progress of resolving the locks of one transaction.
#[derive(Debug)]
struct LockResolution {
    primary: Key,
    /// Keys where the transaction's locks were encountered, plus the secondaries listed in its
    /// primary lock.
    keys: VecSet<Key>,
    /// For an async commit, the keys that are confirmed to be locked.
    confirmed: VecSet<Key>,
    min_commit_ts: Timestamp,
}

/// Lock resolutions in progress, keyed by the transaction's start timestamp.
#[derive(Debug, Default)]
pub(super) struct LockResolver(VecMap<Timestamp, LockResolution>);

impl LockResolver {
    /// Starts resolving a lock by querying its primary key. If the primary is not locked yet, the
    /// transaction is rolled back only when `expired` is true.
    pub(super) fn resolve_lock(&mut self, cx: &mut Cx<'_>, key: Key, claim: &Claim, expired: bool) {
        let resolution = self.0.entry(claim.start).or_insert_with(|| LockResolution {
            primary: claim.primary,
            keys: VecSet::new(),
            confirmed: VecSet::new(),
            min_commit_ts: Timestamp::default(),
        });
        resolution.keys.insert(key);
        cx.send(
            store_for_key(cx, claim.primary),
            Message::Check(claim.primary, claim.start, expired),
        );
    }

    /// Handles a store's status response. Returns true if the transaction is now resolved.
    pub(super) fn on_status_response(
        &mut self,
        cx: &mut Cx<'_>,
        start: Timestamp,
        key: Key,
        status: TransactionStatus,
    ) -> bool {
        let Some(resolution) = self.0.get_mut(&start) else { return false };
        let commit = match status {
            TransactionStatus::Alive => {
                self.0.remove(&start);
                return false;
            }
            TransactionStatus::Committed(commit) => Some(commit),
            TransactionStatus::RolledBack => None,
            TransactionStatus::Held(min_commit_ts, others) => {
                resolution.min_commit_ts = resolution.min_commit_ts.max(min_commit_ts);
                resolution.confirmed.insert(key);
                resolution.keys.insert(key);
                resolution.keys.extend(others);
                let unconfirmed = resolution.keys.difference(&resolution.confirmed);
                let unconfirmed: Vec<Key> = unconfirmed.copied().collect();
                for other in &unconfirmed {
                    cx.send(store_for_key(cx, *other), Message::Check(*other, start, true));
                }
                // Only the primary lock lists all keys, so its response is required.
                if !unconfirmed.is_empty() || !resolution.confirmed.contains(&resolution.primary) {
                    return false;
                }
                Some(resolution.min_commit_ts)
            }
        };
        let Some(LockResolution { keys, .. }) = self.0.remove(&start) else { return false };
        for key in keys {
            let message = match commit {
                Some(commit) => Message::Commit(key, start, commit),
                None => Message::Rollback(key, start),
            };
            cx.send(store_for_key(cx, key), message);
        }
        true
    }
}
