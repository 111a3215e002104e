//! Monitors for etcd's cluster-wide guarantees and for mutual exclusion under the lock.

use super::operation::{Lease, Name};
use super::store::Change;
use super::watcher::Sight;
use super::worker::Claim;
use super::{Etcd, Participant};
use squall::check_histories::{WatchFlaw, Watched};
use squall::prelude::*;
use squall_shared::lasting::Lasting;
use squall_shared::watches::Revision;
use std::collections::BTreeMap;

type Verdict = Result<(), Breach>;
type Cluster<'a> = &'a dyn World<Etcd>;

pub(super) fn properties() -> Properties<Etcd> {
    let (mut sights, mut leases) = (Sights::default(), Lasting::of("lease"));
    let (mut queue, mut updates) = (Queue::default(), Updates::default());
    let mut calm = Calm::default();
    Properties::none()
        .always(
            "watch-complete",
            "A watcher receives every change from its start revision, exactly once and in order, or is notified of a compaction.",
            move |world, moment| sights.watch(world, moment),
        )
        .always(
            "lease-lasts",
            "No lease ends before its TTL has elapsed since its owner requested the last renewal. Does not apply to scenarios with clock drift.",
            move |world, moment| watch_leases(&mut leases, world, moment),
        )
        .always(
            "lock-in-turn",
            "A worker that acquires the lock has the oldest key in the queue at that time.",
            move |world, moment| queue.watch(world, moment),
        )
        .always(
            "no-lost-update",
            "Every write to the protected value replaces the value that the worker read. etcd does not guarantee this with `guarded = false`.",
            move |world, moment| updates.watch(world, moment),
        )
        .eventually("lock-is-acquired", "A worker acquires the lock during the calm.", |world, moment| {
            matches!(moment, Moment::Mark(_, "locked")) || has_no_worker(world)
        })
        .eventually(
            "watchers-catch-up",
            "Every running watcher receives all changes.",
            move |world, moment| calm.watch(world, moment),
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
struct Past {
    changes: BTreeMap<u64, Vec<Change>>,
    events: BTreeMap<u64, EventId>,
    last: Revision,
}

impl Past {
    /// Records the revisions that a member is the first to apply, and returns the first revision
    /// that was not recorded before.
    fn learn(&mut self, world: Cluster<'_>, moment: Moment) -> Revision {
        let next = self.last.next();
        let Some((_, Participant::Member(member))) = moment.rested(world) else { return next };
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
    fn since(&self, revision: Revision) -> impl Iterator<Item = (Revision, &Change)> {
        let late = self.changes.range(revision.0..);
        late.flat_map(|(at, changes)| changes.iter().map(|change| (Revision(*at), change)))
    }

    /// Adds the event that first applied `revision` as a witness of the violation.
    fn witnessed(&self, breach: Breach, revision: Revision) -> Breach {
        breach.witnessed(self.events.get(&revision.0).copied())
    }
}

/// Checks the changes that each watcher received against the store's change history.
#[derive(Default)]
struct Sights {
    past: Past,
    /// For each watcher, the number of observations checked so far and the checker state.
    judged: BTreeMap<NodeId, (usize, Watched)>,
}

impl Sights {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        self.past.learn(world, moment);
        if let Moment::Down(id) = moment {
            self.judged.remove(&id);
        }
        let Some((id, Participant::Watcher(watcher))) = moment.rested(world) else { return Ok(()) };
        let (judged, watched) = self.judged.entry(id).or_insert((0, Watched::from(0)));
        for sight in &watcher.seen()[*judged..] {
            match sight {
                Sight::Whole(next) => *watched = Watched::from(next.0),
                Sight::Changes(revision, _) if *revision > self.past.last => return Ok(()),
                Sight::Changes(revision, changes) => {
                    if let Err(flaw) = watched.brings(&self.past.changes, revision.0, changes) {
                        return Err(self.past.breach(&world.name(id), *revision, flaw));
                    }
                }
            }
            *judged += 1;
        }
        Ok(())
    }
}

impl Past {
    /// Builds the violation for a flaw in the changes that a watcher received at revision `at`.
    fn breach(&self, watcher: &str, at: Revision, flaw: WatchFlaw) -> Breach {
        let what = |revision| {
            let changes = self.since(Revision(revision)).take_while(|it| it.0.0 == revision);
            changes.map(|(_, change)| change.to_string()).collect::<Vec<String>>().join(", ")
        };
        let (reason, sentence, about) = match flaw {
            WatchFlaw::Missed(missed) => {
                let missing = what(missed);
                let sentence = format!("{watcher} saw revision {at}, but not {missed}: {missing}.");
                ("missed", sentence, Revision(missed))
            }
            WatchFlaw::Repeated(_) => {
                let sentence = format!("{watcher} went back to revision {at}: {}.", what(at.0));
                ("repeated", sentence, at)
            }
            WatchFlaw::Differs(_) => {
                let sentence = format!("{watcher} saw the wrong changes at revision {at}; expected {}.", what(at.0));
                ("differs", sentence, at)
            }
        };
        self.witnessed(Breach::new(reason, sentence), about)
    }
}

fn watch_leases(leases: &mut Lasting<Lease>, world: Cluster<'_>, moment: Moment) -> Verdict {
    match moment.rested(world) {
        Some((id, Participant::Worker(worker))) => {
            if let Some(session) = worker.session() {
                leases.look_at_owner(world, id, session);
            }
            Ok(())
        }
        Some((_, Participant::Member(member))) => {
            let promised = (member.raft.applied().count(), world.config().lease_ttl());
            leases.look_at_server(world, promised, |lease| member.store().has_lease(lease))
        }
        _ => Ok(()),
    }
}

/// Checks that a worker acquires the lock only when its key is the oldest in the lock queue.
#[derive(Default)]
struct Queue {
    past: Past,
    /// Maps the create revision of each lock key to the revision at which the key was deleted, if
    /// any.
    turns: BTreeMap<Revision, Option<Revision>>,
    /// The create revision of each key that is currently in the queue.
    there: BTreeMap<Name, Revision>,
    judged: BTreeMap<NodeId, Claim>,
}

impl Queue {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let new = self.past.learn(world, moment);
        for (revision, change) in self.past.since(new) {
            if !matches!(change.name, Name::Lock(_)) {
                continue;
            }
            if change.entry.is_some() {
                self.there.insert(change.name, revision);
                self.turns.insert(revision, None);
            } else if let Some(joined) = self.there.remove(&change.name) {
                self.turns.insert(joined, Some(revision));
            }
        }
        let Some((id, Participant::Worker(worker))) = moment.rested(world) else { return Ok(()) };
        let Some(claim) = worker.claim() else { return Ok(()) };
        if claim.learnt > self.past.last || self.judged.insert(id, claim) == Some(claim) {
            return Ok(());
        }
        self.judge(&world.name(id), claim)
    }

    fn judge(&self, worker: &str, claim: Claim) -> Verdict {
        let Claim { since, learnt, .. } = claim;
        let there = |left: &Option<Revision>| left.is_none_or(|left| left > learnt);
        let told = format!("{worker} acquired the lock at revision {learnt}, but");
        if let Some(Some(left)) = self.turns.get(&since).filter(|left| !there(left)) {
            let sentence = format!("{told} its key was deleted with its lease at revision {left}.");
            return Err(self.past.witnessed(Breach::new("without-lease", sentence), *left));
        }
        match self.turns.range(..since).find(|(_, left)| there(left)) {
            Some((older, _)) => {
                let sentence = format!("{told} an older key, created at revision {older}, was still queued.");
                Err(self.past.witnessed(Breach::new("out-of-turn", sentence), *older))
            }
            None => Ok(()),
        }
    }
}

/// Checks for lost updates of the protected value. `last` holds the latest value, with the revision
/// and event that wrote it.
#[derive(Default)]
struct Updates {
    past: Past,
    last: Option<(u64, Revision, EventId)>,
}

impl Updates {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> Verdict {
        let new = self.past.learn(world, moment);
        for (revision, change) in self.past.since(new) {
            let Some(entry) = change.entry.filter(|entry| entry.name == Name::Guarded) else {
                continue;
            };
            let before = self.last.replace((entry.value, revision, world.event()));
            if let Some((value, written, event)) = before
                && entry.value != value + 1
            {
                let sentence = format!(
                    "version {value}, written at revision {written}, was overwritten at revision {revision} by a worker that had read version {}.",
                    entry.value - 1
                );
                return Err(Breach::new("overwritten", sentence).witnessed([event]));
            }
        }
        Ok(())
    }
}

/// Checks that every watcher reaches a target revision, then advances the target to the latest
/// revision. A fixed target is needed because watchers may never be fully up to date under load.
#[derive(Default)]
struct Calm {
    goal: Revision,
    latest: Revision,
}

impl Calm {
    fn watch(&mut self, world: Cluster<'_>, moment: Moment) -> bool {
        if let Some((_, Participant::Member(member))) = moment.rested(world) {
            self.latest = self.latest.max(member.store().revision());
        }
        let lags = |node: &Participant| match node {
            Participant::Watcher(watcher) => watcher.next() <= self.goal,
            Participant::Member(_) | Participant::Worker(_) => false,
        };
        if at_rest(world).any(|(_, node)| lags(node)) {
            return false;
        }
        self.goal = self.latest;
        true
    }
}
