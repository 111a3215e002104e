//! Records the progress of the store, the workers and the watchers, and explains stalls with it.

use super::operation::Lease;
use super::store::Store;
use super::worker::{LockClaim, Worker};
use super::{Etcd, Participant};
use squall::prelude::*;
use squall::sorted::VecSet;
use squall_shared::watches::Revision;

type Cluster<'a> = &'a dyn World<Etcd>;
type Explanation = (String, Vec<EventId>);

/// The events that etcd's violations cite. A property sees them up to the previous moment.
#[derive(Default)]
pub(super) struct Evidence {
    nodes: Vec<NodeRecord>,
    /// Each new highest revision, and the event at which a member first reached it.
    revisions: Vec<(Revision, EventId)>,
    /// The oldest retained revision after each compaction, and the event that first applied it.
    compactions: Vec<(Revision, EventId)>,
}

#[derive(Clone, Copy, Default)]
struct NodeRecord {
    locked: Option<(Time, EventId)>,
    lease: Option<Lease>,
    write: Option<PendingWrite>,
    /// The revision that a watcher waits for, and the event since which it has.
    awaited: Option<(Revision, EventId)>,
}

/// A worker's unanswered write of the protected value.
#[derive(Clone, Copy)]
pub(super) struct PendingWrite {
    value: u64,
    pub(super) claim: LockClaim,
    pub(super) locked: EventId,
    pub(super) sent: EventId,
    /// The time from the acquisition of the lock to the write.
    pub(super) delay: Span,
}

fn push_if_higher(log: &mut Vec<(Revision, EventId)>, revision: Revision, event: EventId) {
    if revision > log.last().map_or(Revision(0), |(last, _)| *last) {
        log.push((revision, event));
    }
}

fn first_reaching(log: &[(Revision, EventId)], revision: Revision) -> Option<(Revision, EventId)> {
    log.iter().find(|(reached, _)| *reached >= revision).copied()
}

impl Evidence {
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        self.nodes.resize(world.size() as usize, NodeRecord::default());
        let event = world.event();
        if let Moment::Mark(id, "locked") = moment {
            self.nodes[id.index()].locked = Some((world.time(), event));
        }
        let Some((id, node)) = moment.node_at_rest(world) else { return };
        let record = &mut self.nodes[id.index()];
        match node {
            Participant::Member(member) => {
                push_if_higher(&mut self.revisions, member.store().revision(), event);
                push_if_higher(&mut self.compactions, member.store().changes().first(), event);
            }
            Participant::Worker(worker) => record.observe_worker(world, worker),
            Participant::Watcher(watcher) => {
                let next = watcher.next_revision();
                if record.awaited.is_none_or(|(awaited, _)| awaited != next) {
                    record.awaited = Some((next, event));
                }
            }
        }
    }

    fn records(&self) -> impl Iterator<Item = (NodeId, &NodeRecord)> {
        (0..).map(NodeId::node).zip(&self.nodes)
    }

    /// Returns the event at which a worker last acquired the lock.
    pub(super) fn acquisition(&self, worker: NodeId) -> Option<EventId> {
        Some(self.nodes.get(worker.index())?.locked?.1)
    }

    /// Returns the revision that a watcher waits for, and the event since which it has.
    pub(super) fn awaited(&self, watcher: NodeId) -> Option<(Revision, EventId)> {
        self.nodes.get(watcher.index())?.awaited
    }

    /// Returns the first compaction that reached `revision`.
    pub(super) fn compaction(&self, revision: Revision) -> Option<(Revision, EventId)> {
        first_reaching(&self.compactions, revision)
    }

    /// Returns the worker that last sent a write of `value` and has no answer yet.
    pub(super) fn writer_of(&self, value: u64) -> Option<(NodeId, PendingWrite)> {
        let writes = self.records().filter_map(|(id, record)| Some((id, record.write?)));
        writes.filter(|(_, write)| write.value == value).max_by_key(|(_, write)| write.sent)
    }

    /// Explains why no worker acquired the lock.
    pub(super) fn explain_unavailable_lock(&self, world: Cluster<'_>) -> Explanation {
        let (mut clauses, mut witnesses) = (Vec::new(), Vec::new());
        let acquisitions = self.records().filter_map(|(id, record)| Some((record.locked?.1, id)));
        if let Some((event, worker)) = acquisitions.max() {
            clauses.push(format!("{} last acquired the lock, at {event}", world.name(worker)));
            witnesses.push(event);
        } else {
            clauses.push("no worker has ever acquired the lock".to_string());
        }
        if let Some(head) = newest_store(world).and_then(Store::lock_holder)
            && let Some((_, event)) = first_reaching(&self.revisions, head.created)
        {
            let owner = self.records().find(|(_, record)| record.lease == head.lease);
            let owner = owner.map_or("no worker".to_string(), |(id, _)| world.name(id));
            clauses.push(format!(
                "the queue is still headed by {}, created at {event}, whose {} lease {owner} holds",
                head.name,
                world.config().lease_ttl()
            ));
            witnesses.push(event);
        } else {
            clauses.push("the lock queue is empty".to_string());
        }
        let leads =
            |node: &Participant| matches!(node, Participant::Member(it) if it.raft.is_leader());
        if !at_rest(world).any(|(_, node)| leads(node)) {
            clauses.push("no member is leader".to_string());
        }
        (clauses.join("; "), witnesses)
    }

    /// Describes the running watcher that is furthest behind.
    pub(super) fn explain_lagging_watcher(&self, world: Cluster<'_>) -> Explanation {
        let watchers = at_rest(world).filter_map(|(id, _)| Some((self.awaited(id)?, id)));
        let Some(((awaited, since), watcher)) = watchers.min() else {
            return ("no watcher is running".to_string(), Vec::new());
        };
        let name = world.name(watcher);
        let mut message = format!("{name} has waited for revision {awaited} since {since}");
        let mut witnesses = VecSet::from([since]);
        if let Some((_, event)) = first_reaching(&self.revisions, awaited)
            && let Some((latest, _)) = self.revisions.last()
        {
            message += &format!("; the store reached it at {event}, and is now at {latest}");
            witnesses.insert(event);
        }
        if let Some((_, event)) = self.compaction(awaited.next()) {
            message += &format!("; that revision was compacted at {event}");
            witnesses.insert(event);
        }
        (message, witnesses.into_iter().collect())
    }
}

/// Returns the store of the member at rest that has applied the most.
fn newest_store(world: Cluster<'_>) -> Option<&Store> {
    let stores = at_rest(world).filter_map(|(_, node)| match node {
        Participant::Member(member) => Some(member.store()),
        Participant::Worker(_) | Participant::Watcher(_) => None,
    });
    stores.max_by_key(|store| store.revision())
}

impl NodeRecord {
    fn observe_worker(&mut self, world: Cluster<'_>, worker: &Worker) {
        self.lease = worker.session().map(|held| held.key);
        let value = worker.pending_write();
        if value == self.write.map(|write| write.value) {
            return;
        }
        self.write = None;
        if let (Some(value), Some(claim), Some((at, locked))) =
            (value, worker.last_claim(), self.locked)
        {
            let (sent, delay) = (world.event(), world.time().since(at));
            self.write = Some(PendingWrite { value, claim, locked, sent, delay });
        }
    }
}
