//! Monitors for etcd's cluster-wide guarantees and for mutual exclusion under the lock.

use super::evidence::{Evidence, PendingWrite};
use super::operation::{Lease, StoreKey};
use super::store::Change;
use super::watcher::Observation;
use super::worker::LockClaim;
use super::{Etcd, Participant, WATCHER, WORKER};
use squall::check_histories::{WatchChecker, WatchFlaw};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_shared::lease_monitor::LeaseMonitor;
use squall_shared::watches::Revision;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

type Verdict = Result<(), PropertyFailure>;
type Cluster<'a> = &'a dyn World<Etcd>;

pub(super) fn properties() -> Properties<Etcd> {
    let (mut watches, mut leases) = (WatchMonitor::default(), LeaseMonitor::new("lease"));
    let (mut queue, mut updates) = (LockQueueMonitor::default(), LostUpdateMonitor::default());
    let mut catch_up = CatchUpMonitor::default();
    let evidence = Rc::new(RefCell::new(Evidence::default()));
    let [for_watches, for_queue, for_updates, for_lock, for_watchers] =
        [(); 5].map(|()| evidence.clone());
    Properties::none()
        .observe(move |world, moment| evidence.borrow_mut().observe(world, moment))
        .always(
            "watch-complete",
            "A watcher receives every change from its start revision, exactly once and in order, \
             or is notified of a compaction.",
            move |world, moment| watches.check(world, moment, &for_watches.borrow()),
        )
        .always(
            "lease-lasts",
            "No lease ends before its TTL has elapsed since its owner requested the last \
             renewal, unless the owner revokes it. Does not apply to scenarios with clock drift.",
            move |world, moment| check_lease_ttls(&mut leases, world, moment),
        )
        .always(
            "lock-in-turn",
            "A worker that acquires the lock has the oldest key in the queue at that time.",
            move |world, moment| queue.check(world, moment, &for_queue.borrow()),
        )
        .always(
            "no-lost-update",
            "Every write to the protected value replaces the value that the worker read. etcd \
             does not guarantee this with `guarded = false`.",
            move |world, moment| updates.check(world, moment, &for_updates.borrow()),
        )
        .eventually(
            "lock-is-acquired",
            "A worker acquires the lock during the calm.",
            |_, moment| matches!(moment, Moment::Mark(_, "locked")),
        )
        .requires_kind(WORKER)
        .explain_with_witnesses(move |world| for_lock.borrow().explain_unavailable_lock(world))
        .eventually(
            "watchers-catch-up",
            "Every running watcher receives all changes.",
            move |world, moment| catch_up.check(world, moment),
        )
        .requires_kind(WATCHER)
        .explain_with_witnesses(move |world| for_watchers.borrow().explain_lagging_watcher(world))
}

/// The full change history of the store, with the event at which each revision was first applied on
/// any member.
#[derive(Default)]
struct ChangeHistory {
    changes: BTreeMap<u64, Vec<Change>>,
    events: VecMap<u64, EventId>,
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

    /// Names `revision` and the event that first applied it, which is added to `witnesses`.
    fn cite(&self, revision: Revision, witnesses: &mut VecSet<EventId>) -> String {
        let Some(event) = self.events.get(&revision.0) else {
            return format!("revision {revision}");
        };
        witnesses.insert(*event);
        format!("revision {revision} ({event})")
    }

    /// Lists the changes made at `revision`.
    fn describe_changes(&self, revision: Revision) -> String {
        let describe = |change: &Change| match change.entry {
            Some(_) => format!("a write of {}", change.name),
            None => format!("the deletion of {}", change.name),
        };
        let changes = self.changes.get(&revision.0).into_iter().flatten();
        let changes: Vec<String> = changes.map(describe).collect();
        if changes.is_empty() { "no change".to_string() } else { changes.join(" and ") }
    }
}

/// Checks the changes that each watcher received against the store's change history.
#[derive(Default)]
struct WatchMonitor {
    history: ChangeHistory,
    /// For each watcher, the number of observations checked so far and the checker state.
    progress: VecMap<NodeId, (usize, WatchChecker)>,
}

impl WatchMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment, evidence: &Evidence) -> Verdict {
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
                        return Err(self.history.watch_violation(
                            world,
                            evidence,
                            (id, *revision),
                            flaw,
                        ));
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
    fn watch_violation(
        &self,
        world: Cluster<'_>,
        evidence: &Evidence,
        (watcher, at): (NodeId, Revision),
        flaw: WatchFlaw,
    ) -> PropertyFailure {
        let mut witnesses = VecSet::from([world.event()]);
        let mut message = world.name(watcher);
        if let Some((awaited, since)) = evidence.awaited(watcher) {
            message += &format!(", waiting for revision {awaited} since {since},");
            witnesses.insert(since);
        }
        let (reason, problem, revision) = match flaw {
            WatchFlaw::Missed(missed) => ("missed", "but never got", Revision(missed)),
            WatchFlaw::Repeated(_) => ("repeated", "although it was already past", at),
            WatchFlaw::Differs(_) => ("differs", "but with changes other than those of", at),
        };
        message += &format!(
            " received revision {at} at {}, {problem} {}: {}.",
            world.event(),
            self.cite(revision, &mut witnesses),
            self.describe_changes(revision)
        );
        if let Some((first, event)) = evidence.compaction(revision) {
            message += &format!(" The history had been compacted at revision {first} ({event}).");
            witnesses.insert(event);
        }
        PropertyFailure::new(reason, message).with_witnesses(witnesses)
    }
}

fn check_lease_ttls(
    leases: &mut LeaseMonitor<Lease>,
    world: Cluster<'_>,
    moment: Moment,
) -> Verdict {
    match moment.node_at_rest(world) {
        Some((id, Participant::Worker(worker))) => {
            if worker.is_stopping() {
                leases.forget_owner(id);
            } else if let Some(session) = worker.session() {
                leases.observe_owner(world, id, session);
            }
            Ok(())
        }
        Some((id, Participant::Member(member))) => {
            leases.observe_server(world, id, member.raft.is_leader(), &member.revoked);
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
    lifetimes: VecMap<Revision, Option<Revision>>,
    /// The create revision of each key that is currently in the queue.
    queued: VecMap<StoreKey, Revision>,
    checked_claims: VecMap<NodeId, LockClaim>,
}

impl LockQueueMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment, evidence: &Evidence) -> Verdict {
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
        let locked = evidence.acquisition(id).unwrap_or(world.event());
        self.check_claim(world, (id, locked), claim)
    }

    fn check_claim(
        &self,
        world: Cluster<'_>,
        (worker, locked): (NodeId, EventId),
        claim: LockClaim,
    ) -> Verdict {
        let LockClaim { created: since, acquired: learnt, .. } = claim;
        let is_queued = |deleted: &Option<Revision>| deleted.is_none_or(|deleted| deleted > learnt);
        let mut witnesses = VecSet::new();
        let (reason, problem) = if let Some(Some(deleted)) =
            self.lifetimes.get(&since).filter(|deleted| !is_queued(deleted))
        {
            let deleted = self.history.cite(*deleted, &mut witnesses);
            ("without-lease", format!("its own key had been deleted with its lease at {deleted}"))
        } else if let Some((older, _)) =
            self.lifetimes.range(..since).find(|(_, deleted)| is_queued(deleted))
        {
            let older = self.history.cite(*older, &mut witnesses);
            ("out-of-turn", format!("an older key, created at {older}, was still queued"))
        } else {
            return Ok(());
        };
        let message = format!(
            "{} queued for the lock at {}. It read the queue at revision {learnt} and took the \
             lock at {locked}, although {problem}.",
            world.name(worker),
            self.history.cite(since, &mut witnesses)
        );
        witnesses.insert(locked);
        Err(PropertyFailure::new(reason, message).with_witnesses(witnesses))
    }
}

/// Checks for lost updates of the protected value. `last` holds the latest value, with the event
/// that wrote it.
#[derive(Default)]
struct LostUpdateMonitor {
    history: ChangeHistory,
    last: Option<(u64, EventId)>,
}

impl LostUpdateMonitor {
    fn check(&mut self, world: Cluster<'_>, moment: Moment, evidence: &Evidence) -> Verdict {
        let new = self.history.record_new_changes(world, moment);
        for (_, change) in self.history.changes_since(new) {
            let Some(entry) = change.entry.filter(|entry| entry.name == StoreKey::Guarded) else {
                continue;
            };
            if let Some(before) = self.last.replace((entry.value, world.event()))
                && entry.value != before.0 + 1
            {
                return Err(self.history.lost_update(world, evidence, before, entry.value));
            }
        }
        Ok(())
    }
}

impl ChangeHistory {
    /// Builds the violation for a write of `new` that replaced `value` without having read it.
    fn lost_update(
        &self,
        world: Cluster<'_>,
        evidence: &Evidence,
        (value, written): (u64, EventId),
        new: u64,
    ) -> PropertyFailure {
        let (read, now) = (new - 1, world.event());
        let mut witnesses = VecSet::from([written, now]);
        let mut message =
            format!("version {value}, written at {written}, was overwritten at {now} by ");
        if let Some((worker, PendingWrite { claim, locked, sent, delay, .. })) =
            evidence.writer_of(new)
        {
            message += &format!(
                "{}, which had acquired the lock at {locked} and read version {read}. It sent the \
                 write {delay} later, at {sent}",
                world.name(worker)
            );
            witnesses.extend([locked, sent]);
            let deletion = Change { name: StoreKey::Lock(claim.lease), entry: None };
            let deleted = self.changes_since(claim.created).find(|(_, it)| **it == deletion);
            if let Some((revision, _)) = deleted {
                let deleted = self.cite(revision, &mut witnesses);
                message += &format!("; its lock key was deleted at {deleted}");
            }
        } else {
            message += &format!("a worker that had read version {read}");
        }
        PropertyFailure::new("overwritten", message + ".").with_witnesses(witnesses)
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
