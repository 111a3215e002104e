//! A worker that acquires the lock like etcd's client library (client/v3/concurrency) and updates
//! the protected value.
//!
//! Invariant: the worker's key in the lock queue is attached to its session lease, and the worker
//! holds the lock when that key is the oldest in the queue.

use super::config::{Bug, Config};
use super::operation::{
    Answer, Compare, Entry, KeyRange, Lease, Operation, Outcome, Step, StoreKey, Txn,
};
use super::{ETCD, Message, Participant, Timer};
use squall::prelude::*;
use squall_shared::caller::Caller;
use squall_shared::lease_monitor::HeldLease;
use squall_shared::watches::Revision;

type Cx<'a> = Context<'a, Participant>;

/// How long the worker waits for a response before retrying on another member.
const REQUEST_TIMEOUT: Span = Span::secs(1);
/// How long the worker waits before retrying a request that a member could not serve.
const RETRY_DELAY: Span = Span::millis(100);

/// A client that repeatedly acquires the lock and increments the protected value.
#[derive(Debug)]
pub struct Worker {
    config: Config,
    caller: Caller<Operation>,
    /// Index of the member that receives the worker's requests.
    member: usize,
    session: Option<HeldLease<Lease>>,
    /// Whether the store has reported that the session lease no longer exists.
    session_ended: bool,
    /// Counter for lease ids, which stay unique across restarts.
    session_counter: u64,
    /// Request number and send time of the pending keep-alive.
    pending_renewal: Option<(u64, LocalTime)>,
    stage: WorkerStage,
    /// Id of the current watch.
    watch_id: u64,
    claim: Option<LockClaim>,
    /// The protected value as the worker last read it, for monitors and the view.
    value_read: u64,
}

/// Current stage of a worker's lock, read, write and unlock cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WorkerStage {
    Resting,
    /// Waiting for a lease to be granted.
    Opening(LocalTime),
    /// Adding the worker's key to the lock queue.
    Queueing,
    /// Waiting for an older key to be deleted.
    Waiting(Revision),
    /// Checking whether any older key remains in the queue.
    Looking(Revision),
    /// Holding the lock and reading the protected value.
    Reading(Revision),
    /// Holding the lock and writing the protected value.
    Writing(Revision),
    /// Deleting the worker's key from the lock queue.
    Leaving,
}

/// A worker's claim to hold the lock, with the create revision of its key and the revision at which
/// it acquired the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LockClaim {
    pub(super) lease: Lease,
    pub(super) created: Revision,
    pub(super) acquired: Revision,
}

impl Worker {
    pub(super) fn new(config: &Config, boot: &Boot) -> Worker {
        Worker {
            config: config.clone(),
            caller: Caller::new(boot),
            member: boot.id.index(),
            session: None,
            session_ended: false,
            session_counter: u64::from(boot.restarts) * 100,
            pending_renewal: None,
            stage: WorkerStage::Resting,
            watch_id: 0,
            claim: None,
            value_read: 0,
        }
    }

    /// Returns the worker's most recent lock acquisition.
    pub(super) fn last_claim(&self) -> Option<LockClaim> {
        self.claim
    }

    /// Returns the value that the worker is writing, until the write is answered.
    pub(super) fn pending_write(&self) -> Option<u64> {
        matches!(self.stage, WorkerStage::Writing(_)).then_some(self.value_read + 1)
    }

    /// Returns the lease of the current session.
    pub(super) fn session(&self) -> Option<HeldLease<Lease>> {
        self.session
    }

    fn send_to_member(&self, cx: &mut Cx<'_>, message: Message) {
        let members = cx.members(ETCD);
        let member = members[self.member % members.len()];
        cx.send(member, message);
    }

    fn start_request(&mut self, cx: &mut Cx<'_>, stage: WorkerStage, operation: Operation) {
        self.stage = stage;
        let request = self.caller.start_request(operation);
        cx.set_timer(Timer::Patience, REQUEST_TIMEOUT);
        self.send_to_member(cx, Message::Ask(request));
    }

    /// Switches to the next member. A waiting worker loses its watch, so it reads the lock queue
    /// again.
    fn switch_member(&mut self, cx: &mut Cx<'_>) {
        self.member += 1;
        if let WorkerStage::Waiting(since) = self.stage {
            self.read_lock_queue(cx, since);
        }
    }

    /// Returns true if the session is still valid according to the worker's clock and the responses
    /// so far.
    fn has_session(&self, now: LocalTime) -> bool {
        let ttl = self.config.lease_ttl();
        !self.session_ended && self.session.is_some_and(|held| now < held.since + ttl)
    }

    /// Joins the lock queue, or first requests a lease if the worker has no valid session.
    fn acquire_lock(&mut self, cx: &mut Cx<'_>) {
        if let Some(HeldLease { key: lease, .. }) = self.session
            && self.has_session(cx.now())
        {
            let name = StoreKey::Lock(lease);
            let compares = vec![Compare::Created(name, Revision(0))];
            let put = Step::Put { name, value: 0, lease: Some(lease) };
            let get = Step::Get(KeyRange::Locks);
            let join = Txn { compares, then: vec![put, get], otherwise: vec![get] };
            return self.start_request(cx, WorkerStage::Queueing, Operation::Txn(join));
        }
        self.session_counter += 1;
        let lease = Lease(self.session_counter * 100 + cx.id().index() as u64 + 1);
        self.session = None;
        let grant = Operation::Grant { lease, ttl: self.config.lease_ttl() };
        self.start_request(cx, WorkerStage::Opening(cx.now()), grant);
    }

    fn schedule_next_job(&mut self, cx: &mut Cx<'_>) {
        self.stage = WorkerStage::Resting;
        let delay = cx.random_span(self.config.rest);
        cx.set_timer(Timer::Rest, delay);
    }

    fn read_lock_queue(&mut self, cx: &mut Cx<'_>, since: Revision) {
        self.start_request(
            cx,
            WorkerStage::Looking(since),
            Operation::from_steps(vec![Step::Get(KeyRange::Locks)]),
        );
    }

    fn advance_stage(&mut self, cx: &mut Cx<'_>, response: &Answer) {
        let found = match &response.result {
            Outcome::Txn { found, .. } => found.first().map_or(&[][..], Vec::as_slice),
            Outcome::Done | Outcome::NoLease => &[],
        };
        match self.stage {
            WorkerStage::Opening(since) => self.on_lease_granted(cx, since),
            WorkerStage::Queueing => match found.iter().find(|entry| self.is_own_key(entry)) {
                Some(own) => self.check_queue_position(cx, own.created, response.revision, found),
                None => self.expire_session(cx),
            },
            WorkerStage::Looking(since) => {
                self.check_queue_position(cx, since, response.revision, found)
            }
            WorkerStage::Reading(since) => {
                self.write_protected_value(cx, since, found.first().map_or(0, |entry| entry.value));
            }
            WorkerStage::Writing(_) => {
                let refused = matches!(response.result, Outcome::Txn { succeeded: false, .. });
                cx.mark(if refused { "refused" } else { "written" });
                self.release_lock(cx);
            }
            WorkerStage::Leaving => self.schedule_next_job(cx),
            WorkerStage::Resting | WorkerStage::Waiting(_) => {}
        }
    }

    fn is_own_key(&self, entry: &Entry) -> bool {
        self.session.is_some_and(|held| entry.name == StoreKey::Lock(held.key))
    }

    /// Starts the session once its lease is granted, then joins the lock queue.
    fn on_lease_granted(&mut self, cx: &mut Cx<'_>, since: LocalTime) {
        let lease = Lease(self.session_counter * 100 + cx.id().index() as u64 + 1);
        (self.session, self.session_ended) = (Some(HeldLease::new(lease, since, cx.now())), false);
        cx.set_timer(Timer::KeepAlive, self.config.lease_ttl() / 3);
        self.acquire_lock(cx);
    }

    /// Watches the worker's predecessor in the lock queue. Without a predecessor, the worker holds
    /// the lock if its own key still exists (`Lock` in client/v3/concurrency/mutex.go).
    fn check_queue_position(
        &mut self,
        cx: &mut Cx<'_>,
        since: Revision,
        now: Revision,
        queue: &[Entry],
    ) {
        let older = queue.iter().filter(|entry| entry.created < since);
        if let Some(predecessor) = older.max_by_key(|entry| entry.created) {
            self.stage = WorkerStage::Waiting(since);
            self.watch_id += 1;
            let (number, names) = (self.watch_id, KeyRange::One(predecessor.name));
            return self.send_to_member(cx, Message::Watch { number, names, since: now.next() });
        }
        let Some(HeldLease { key: lease, .. }) = self.session else {
            return self.schedule_next_job(cx);
        };
        let own_key_exists =
            queue.iter().any(|entry| self.is_own_key(entry) && entry.created == since);
        if !own_key_exists && self.config.bug != Bug::LockSkipsLeaseCheck {
            return self.expire_session(cx);
        }
        cx.mark("locked");
        self.claim = Some(LockClaim { lease, created: since, acquired: now });
        let get = Step::Get(KeyRange::One(StoreKey::Guarded));
        self.start_request(cx, WorkerStage::Reading(since), Operation::from_steps(vec![get]));
    }

    /// Discards the expired session, so that the next attempt requests a new lease.
    fn expire_session(&mut self, cx: &mut Cx<'_>) {
        cx.mark("session-expired");
        self.session = None;
        self.schedule_next_job(cx);
    }

    /// Checks that the session is still valid, simulates some work, and writes the incremented
    /// value.
    fn write_protected_value(&mut self, cx: &mut Cx<'_>, since: Revision, value: u64) {
        let Some(HeldLease { key: lease, .. }) =
            self.session.filter(|_| self.has_session(cx.now()))
        else {
            cx.mark("too-late");
            return self.expire_session(cx);
        };
        let work = cx.random_span(self.config.work);
        cx.work(work);
        self.value_read = value;
        let owns_lock = Compare::Created(StoreKey::Lock(lease), since);
        let put = Step::Put { name: StoreKey::Guarded, value: value + 1, lease: None };
        let compares = if self.config.guarded { vec![owns_lock] } else { Vec::new() };
        let write = Txn { compares, then: vec![put], otherwise: Vec::new() };
        self.start_request(cx, WorkerStage::Writing(since), Operation::Txn(write));
    }

    fn release_lock(&mut self, cx: &mut Cx<'_>) {
        let Some(HeldLease { key: lease, .. }) = self.session else {
            return self.schedule_next_job(cx);
        };
        self.start_request(
            cx,
            WorkerStage::Leaving,
            Operation::from_steps(vec![Step::Delete(StoreKey::Lock(lease))]),
        );
    }

    fn keep_alive(&mut self, cx: &mut Cx<'_>) {
        let Some(HeldLease { key: lease, .. }) = self.session.filter(|_| !self.session_ended)
        else {
            return;
        };
        if self.pending_renewal.is_some() {
            self.switch_member(cx);
        }
        cx.set_timer(Timer::KeepAlive, self.config.lease_ttl() / 3);
        let request = self.caller.request(Operation::KeepAlive(lease));
        self.pending_renewal = Some((request.number, cx.now()));
        self.send_to_member(cx, Message::Ask(request));
    }

    fn on_reply(&mut self, cx: &mut Cx<'_>, reply: &ReplyOf<Answer>) {
        if let Some((number, sent)) = self.pending_renewal
            && number == reply.number
        {
            let Some(response) = reply.answer() else { return };
            self.pending_renewal = None;
            if let Some(held) = &mut self.session {
                match response.result {
                    Outcome::NoLease => self.session_ended = true,
                    Outcome::Done | Outcome::Txn { .. } => {
                        *held = HeldLease::new(held.key, sent, cx.now());
                    }
                }
            }
            return;
        }
        if let Some(response) = self.caller.complete_request(reply) {
            cx.cancel_timer(Timer::Patience);
            self.advance_stage(cx, &response);
        } else if self.caller.pending().is_some_and(|open| open.number == reply.number) {
            cx.set_timer(Timer::Patience, RETRY_DELAY);
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.schedule_next_job(cx);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, message: Message) {
        match message {
            Message::Tell(reply) => self.on_reply(cx, &reply),
            Message::Seen(number, _) if number == self.watch_id => {
                if let WorkerStage::Waiting(since) = self.stage {
                    self.send_to_member(cx, Message::Unwatch(number));
                    self.read_lock_queue(cx, since);
                }
            }
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Rest => self.acquire_lock(cx),
            Timer::KeepAlive => self.keep_alive(cx),
            Timer::Patience => {
                self.switch_member(cx);
                if let Some(request) = self.caller.pending().cloned() {
                    cx.set_timer(Timer::Patience, REQUEST_TIMEOUT);
                    self.send_to_member(cx, Message::Ask(request));
                }
            }
            _ => {}
        }
    }

    pub(super) fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        let members = cx.members(ETCD);
        if session == Session::Down && members[self.member % members.len()] == peer {
            self.switch_member(cx);
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        match self.stage {
            WorkerStage::Reading(_) | WorkerStage::Writing(_) => view.role("holder"),
            WorkerStage::Waiting(_) | WorkerStage::Looking(_) => view.role("waiter"),
            WorkerStage::Resting
            | WorkerStage::Opening(_)
            | WorkerStage::Queueing
            | WorkerStage::Leaving => {}
        }
        if let Some(held) = self.session {
            view.field("lease", held.key);
            view.field("renewed", held.since);
        }
        if let Some(value) = self.pending_write() {
            view.field("writes", value);
        }
    }
}
