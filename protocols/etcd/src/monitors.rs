//! Monitors for etcd's cluster-wide guarantees and for mutual exclusion under the lock.

use super::operation::{Lease, StoreKey};
use super::store::Change;
use super::watcher::Observation;
use super::worker::LockClaim;
use super::{Etcd, Participant};
use squall::check_histories::{WatchChecker, WatchFlaw};
use squall::prelude::*;
use squall_shared::lease_monitor::LeaseMonitor;
use squall_shared::watches::Revision;
use std::collections::BTreeMap;

type Verdict = Result<(), PropertyFailure>;
type Cluster<'a> = &'a dyn World<Etcd>;

pub(super) fn properties() -> Properties<Etcd> {
    let (mut watches, mut leases) = (WatchMonitor::default(), LeaseMonitor::new("lease"));
    let (mut queue, mut updates) = (LockQueueMonitor::default(), LostUpdateMonitor::default());
    let mut catch_up = CatchUpMonitor::default();
    Properties::none()
        .always(
            "watch-complete",
            "A watcher receives every change from its start revision, exactly once and in order, \
             or is notified of a compaction.",
            move |world, moment| watches.check(world, moment),
        )
        .always(
            "lease-lasts",
            "No lease ends before its TTL has elapsed since its owner requested the last \
             renewal. Does not apply to scenarios with clock drift.",
            move |world, moment| check_lease_ttls(&mut leases, world, moment),
        )
        .always(
            "lock-in-turn",
            "A worker that acquires the lock has the oldest key in the queue at that time.",
            move |world, moment| queue.check(world, moment),
        )
        .always(
            "no-lost-update",
            "Every write to the protected value replaces the value that the worker read. etcd \
             does not guarantee this with `guarded = false`.",
            move |world, moment| updates.check(world, moment),
        )
        .eventually(
            "lock-is-acquired",
            "A worker acquires the lock during the calm.",
            |world, moment| matches!(moment, Moment::Mark(_, "locked")) || has_no_worker(world),
        )
        .eventually(
            "watchers-catch-up",
            "Every running watcher receives all changes.",
            move |world, moment| catch_up.check(world, moment),
        )
}

/// Returns true if all nodes are at rest and none of them is a worker.
fn has_no_worker(world: Cluster<'_>) -> bool {
    let mut nodes = (0..world.size()).map(|index| world.node(NodeId::node(index)));
    nodes.all(|node| node.is_some_and(|node| !matches!(node, Participant::Worker(_))))
}

/// The full change history of the store, with the event at which each revision was first applied on
/// any member.
#[derive(Default)]
struct ChangeHistory {
    changes: BTreeMap<u64, Vec<Change>>,
    events: BTreeMap<u64, EventId>,
    last: Revision,
}

impl ChangeHistory {
    /// Records the revisions that a member is the first to apply, and returns the first revision
    /// that was not recorded before.
    fn record_new_changes(&mut self, world: Cluster<'_>, moment: Moment) -> Revision {
        let next = self.last.next();
        let Some((_, Participant::Member(member))) = moment.node_at_rest(world) else {
            return next;
        };
        let store = member.store();
        if store.revision() > self.last
            && let Ok(changes) = store.changes().since(next)
        {
            for (revision, change) in changes {
                self.changes.entry(revision.0).or_default().push(*change);
                self.events.insert(revision.0, world.event());
            }
            self.last = store.revision();
        }
        next
    }

    /// Returns the changes at or after `revision`.
    fn changes_since(&self, revision: Revision) -> impl Iterator<Item = (Revision, &Change)> {
        let later = self.changes.range(revision.0..);
        later.flat_map(|(at, changes)| changes.iter().map(|change| (Revision(*at), change)))
    }

    /// Adds the event that first applied `revision` as a witness of the violation.
    fn add_witness(&self, failure: PropertyFailure, revision: Revision) -> PropertyFailure {
        failure.with_witnesses(self.events.get(&revision.0).copied())
    }
}

/// Checks the changes that each watcher received against the store's change history.
#[derive(Default)]
struct WatchMonitor {
    history: ChangeHistory,
    /// For each watcher, the number of observations checked so far and the checker state.
    progress: BTreeMap<NodeId, (usize, WatchChecker)>,
}

impl WatchMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        self.history.record_new_changes(world, moment);
        if let Moment::Down(id) = moment {
            self.progress.remove(&id);
        }
        let Some((id, Participant::Watcher(watcher))) = moment.node_at_rest(world) else {
            return Ok(());
        };
        let (checked, checker) =
            self.progress.entry(id).or_insert((0, WatchChecker::starting_at(0)));
        for observation in &watcher.observations()[*checked..] {
            match observation {
                Observation::Whole(next) => *checker = WatchChecker::starting_at(next.0),
                Observation::Changes(revision, _) if *revision > self.history.last => return Ok(()),
                Observation::Changes(revision, changes) => {
                    if let Err(flaw) =
                        checker.check_event(&self.history.changes, revision.0, changes)
                    {
                        return Err(self.history.watch_violation(&world.name(id), *revision, flaw));
                    }
                }
            }
            *checked += 1;
        }
        Ok(())
    }
}

impl ChangeHistory {
    /// Builds the violation for a flaw in the changes that a watcher received at revision `at`.
    fn watch_violation(&self, watcher: &str, at: Revision, flaw: WatchFlaw) -> PropertyFailure {
        let describe_changes = |revision| {
            let changes =
                self.changes_since(Revision(revision)).take_while(|item| item.0.0 == revision);
            changes.map(|(_, change)| change.to_string()).collect::<Vec<String>>().join(", ")
        };
        let (reason, message, revision) = match flaw {
            WatchFlaw::Missed(missed) => {
                let missing = describe_changes(missed);
                let message = format!("{watcher} saw revision {at}, but not {missed}: {missing}.");
                ("missed", message, Revision(missed))
            }
            WatchFlaw::Repeated(_) => {
                let message =
                    format!("{watcher} went back to revision {at}: {}.", describe_changes(at.0));
                ("repeated", message, at)
            }
            WatchFlaw::Differs(_) => {
                let message = format!(
                    "{watcher} saw the wrong changes at revision {at}; expected {}.",
                    describe_changes(at.0)
                );
                ("differs", message, at)
            }
        };
        self.add_witness(PropertyFailure::new(reason, message), revision)
    }
}

fn check_lease_ttls(
    leases: &mut LeaseMonitor<Lease>,
    world: Cluster<'_>,
    moment: Moment,
) -> Verdict {
    match moment.node_at_rest(world) {
        Some((id, Participant::Worker(worker))) => {
            if let Some(session) = worker.session() {
                leases.observe_owner(world, id, session);
            }
            Ok(())
        }
        Some((_, Participant::Member(member))) => {
            let applied_and_ttl = (member.raft.applied().count(), world.config().lease_ttl());
            leases.check_server(world, applied_and_ttl, |lease| member.store().has_lease(lease))
        }
        _ => Ok(()),
    }
}

/// Checks that a worker acquires the lock only when its key is the oldest in the lock queue.
#[derive(Default)]
struct LockQueueMonitor {
    history: ChangeHistory,
    /// Maps the create revision of each lock key to the revision at which the key was deleted, if
    /// any.
    lifetimes: BTreeMap<Revision, Option<Revision>>,
    /// The create revision of each key that is currently in the queue.
    queued: BTreeMap<StoreKey, Revision>,
    checked_claims: BTreeMap<NodeId, LockClaim>,
}

impl LockQueueMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let new = self.history.record_new_changes(world, moment);
        for (revision, change) in self.history.changes_since(new) {
            if !matches!(change.name, StoreKey::Lock(_)) {
                continue;
            }
            if change.entry.is_some() {
                self.queued.insert(change.name, revision);
                self.lifetimes.insert(revision, None);
            } else if let Some(created) = self.queued.remove(&change.name) {
                self.lifetimes.insert(created, Some(revision));
            }
        }
        let Some((id, Participant::Worker(worker))) = moment.node_at_rest(world) else {
            return Ok(());
        };
        let Some(claim) = worker.last_claim() else { return Ok(()) };
        if claim.acquired > self.history.last
            || self.checked_claims.insert(id, claim) == Some(claim)
        {
            return Ok(());
        }
        self.check_claim(&world.name(id), claim)
    }

    fn check_claim(&self, worker: &str, claim: LockClaim) -> Verdict {
        let LockClaim { created: since, acquired: learnt, .. } = claim;
        let is_queued = |deleted: &Option<Revision>| deleted.is_none_or(|deleted| deleted > learnt);
        let prefix = format!("{worker} acquired the lock at revision {learnt}, but");
        if let Some(Some(deleted)) =
            self.lifetimes.get(&since).filter(|deleted| !is_queued(deleted))
        {
            let message =
                format!("{prefix} its key was deleted with its lease at revision {deleted}.");
            return Err(self
                .history
                .add_witness(PropertyFailure::new("without-lease", message), *deleted));
        }
        match self.lifetimes.range(..since).find(|(_, deleted)| is_queued(deleted)) {
            Some((older, _)) => {
                let message = format!(
                    "{prefix} an older key, created at revision {older}, was still queued."
                );
                Err(self.history.add_witness(PropertyFailure::new("out-of-turn", message), *older))
            }
            None => Ok(()),
        }
    }
}

/// Checks for lost updates of the protected value. `last` holds the latest value, with the revision
/// and event that wrote it.
#[derive(Default)]
struct LostUpdateMonitor {
    history: ChangeHistory,
    last: Option<(u64, Revision, EventId)>,
}

impl LostUpdateMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let new = self.history.record_new_changes(world, moment);
        for (revision, change) in self.history.changes_since(new) {
            let Some(entry) = change.entry.filter(|entry| entry.name == StoreKey::Guarded) else {
                continue;
            };
            let before = self.last.replace((entry.value, revision, world.event()));
            if let Some((value, written, event)) = before
                && entry.value != value + 1
            {
                let message = format!(
                    "version {value}, written at revision {written}, was overwritten at revision \
                     {revision} by a worker that had read version {}.",
                    entry.value - 1
                );
                return Err(PropertyFailure::new("overwritten", message).with_witnesses([event]));
            }
        }
        Ok(())
    }
}

/// Checks that every watcher reaches a target revision, then advances the target to the latest
/// revision. A fixed target is needed because watchers may never be fully up to date under load.
#[derive(Default)]
struct CatchUpMonitor {
    target: Revision,
    latest: Revision,
}

impl CatchUpMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment) -> bool {
        if let Some((_, Participant::Member(member))) = moment.node_at_rest(world) {
            self.latest = self.latest.max(member.store().revision());
        }
        let lags = |node: &Participant| match node {
            Participant::Watcher(watcher) => watcher.next_revision() <= self.target,
            Participant::Member(_) | Participant::Worker(_) => false,
        };
        if at_rest(world).any(|(_, node)| lags(node)) {
            return false;
        }
        self.target = self.latest;
        true
    }
}
