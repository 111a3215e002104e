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
use squall_shared::renewals::Renewals;
use squall_shared::unique_ids::UniqueIds;
use squall_shared::watches::Revision;

type Cx<'a> = Context<'a, Participant>;

/// How long the worker waits for a response before retrying on another member.
const REQUEST_TIMEOUT: Span = Span::secs(1);
/// How long the worker waits before retrying a request that a member could not serve.
const RETRY_DELAY: Span = Span::millis(100);
/// How often an unanswered keep-alive is repeated (`retryConnWait` in client/v3/lease.go).
const KEEP_ALIVE_RETRY: Span = Span::millis(500);
/// The number of unanswered keep-alives after which the worker tries another member.
const KEEP_ALIVES_PER_MEMBER: usize = 2;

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
    session_ids: UniqueIds,
    /// A power of ten above the node count, so that a lease id's last digits are the node number.
    lease_multiplier: u64,
    renewals: Renewals,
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
    /// Holding the lock and computing the next value.
    Working(Lease, Revision),
    /// Holding the lock and writing the protected value.
    Writing(Revision),
    /// Deleting the worker's key from the lock queue.
    Leaving,
    /// Revoking the lease in order to exit.
    Stopping,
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
            session_ids: UniqueIds::new(boot, 100),
            lease_multiplier: 10_u64.pow((boot.peers().count() + 1).ilog10() + 1).max(100),
            renewals: Renewals::default(),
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

    /// Returns true if the worker has given up its lease in order to exit.
    pub(super) fn is_stopping(&self) -> bool {
        self.stage == WorkerStage::Stopping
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

    /// Sends the pending request again.
    fn retry_request(&mut self, cx: &mut Cx<'_>) {
        if let Some(request) = self.caller.pending().cloned() {
            cx.set_timer(Timer::Patience, REQUEST_TIMEOUT);
            self.send_to_member(cx, Message::Ask(request));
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
        self.session_ids.advance();
        let lease = self.latest_lease(cx.id());
        self.session = None;
        let grant = Operation::Grant { lease, ttl: self.config.lease_ttl() };
        self.start_request(cx, WorkerStage::Opening(cx.now()), grant);
    }

    /// Returns the id of the lease that the worker requested last.
    fn latest_lease(&self, worker: NodeId) -> Lease {
        Lease(self.session_ids.current() * self.lease_multiplier + worker.index() as u64 + 1)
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
                self.start_job(cx, since, found.first().map_or(0, |entry| entry.value));
            }
            WorkerStage::Writing(_) => {
                let refused = matches!(response.result, Outcome::Txn { succeeded: false, .. });
                cx.mark(if refused { "refused" } else { "written" });
                self.release_lock(cx);
            }
            WorkerStage::Leaving => self.schedule_next_job(cx),
            WorkerStage::Stopping => cx.exit(),
            WorkerStage::Resting | WorkerStage::Waiting(_) | WorkerStage::Working(..) => {}
        }
    }

    fn is_own_key(&self, entry: &Entry) -> bool {
        self.session.is_some_and(|held| entry.name == StoreKey::Lock(held.key))
    }

    /// Starts the session once its lease is granted, then joins the lock queue.
    fn on_lease_granted(&mut self, cx: &mut Cx<'_>, since: LocalTime) {
        let lease = self.latest_lease(cx.id());
        (self.session, self.session_ended) = (Some(HeldLease::new(lease, since, cx.now())), false);
        self.renewals = Renewals::default();
        cx.set_timer(Timer::KeepAlive, Span::ZERO);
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

    /// Checks that the session is still valid, and starts to compute the successor of `value`.
    fn start_job(&mut self, cx: &mut Cx<'_>, since: Revision, value: u64) {
        let Some(HeldLease { key: lease, .. }) =
            self.session.filter(|_| self.has_session(cx.now()))
        else {
            cx.mark("too-late");
            return self.expire_session(cx);
        };
        let work = cx.random_span(self.config.work);
        cx.work_in_background(Timer::Rest, work);
        self.value_read = value;
        self.stage = WorkerStage::Working(lease, since);
    }

    /// Writes the result of the job, without checking the session again.
    fn write_protected_value(&mut self, cx: &mut Cx<'_>, lease: Lease, since: Revision) {
        let owns_lock = Compare::Created(StoreKey::Lock(lease), since);
        let put = Step::Put { name: StoreKey::Guarded, value: self.value_read + 1, lease: None };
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

    /// Sends a keep-alive, and repeats it until one is answered or the last answer is a TTL old
    /// (`sendKeepAliveLoop` and `deadlineLoop` in client/v3/lease.go).
    fn keep_alive(&mut self, cx: &mut Cx<'_>) {
        let Some(HeldLease { key: lease, since, took }) = self.session else { return };
        cx.set_timer(Timer::KeepAlive, KEEP_ALIVE_RETRY);
        if self.session_ended || cx.now() >= since + took + self.config.lease_ttl() {
            // `Lock` keeps waiting without a session, so it must still notice a broken connection.
            return self.send_to_member(cx, Message::Ping);
        }
        let unanswered = self.renewals.unanswered();
        if unanswered > 0 && unanswered.is_multiple_of(KEEP_ALIVES_PER_MEMBER) {
            self.switch_member(cx);
        }
        let request = self.caller.request(Operation::KeepAlive(lease));
        self.renewals.record(request.number, cx.now());
        self.send_to_member(cx, Message::Ask(request));
    }

    fn on_renewal_answered(&mut self, cx: &mut Cx<'_>, sent: LocalTime, result: &Outcome) {
        let Some(held) = &mut self.session else { return };
        if *result == Outcome::NoLease {
            self.session_ended = true;
            return;
        }
        *held = HeldLease::new(held.key, sent, cx.now());
        cx.set_timer(Timer::KeepAlive, self.config.lease_ttl() / 3);
    }

    fn on_reply(&mut self, cx: &mut Cx<'_>, reply: &ReplyOf<Answer>) {
        if let Some(response) = reply.answer()
            && let Some(sent) = self.renewals.complete(reply.number)
        {
            return self.on_renewal_answered(cx, sent, &response.result);
        }
        if let Some(response) = self.caller.complete_request(reply) {
            cx.cancel_timer(Timer::Patience);
            self.advance_stage(cx, &response);
        } else if self.caller.is_pending(reply) {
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
            Message::Unwatch(number)
                if number == self.watch_id && matches!(self.stage, WorkerStage::Waiting(_)) =>
            {
                self.switch_member(cx);
            }
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Rest => match self.stage {
                WorkerStage::Working(lease, since) => self.write_protected_value(cx, lease, since),
                WorkerStage::Stopping => {}
                _ => self.acquire_lock(cx),
            },
            Timer::KeepAlive if self.is_stopping() => cx.exit(),
            Timer::KeepAlive => self.keep_alive(cx),
            Timer::Patience => {
                self.member += 1;
                self.retry_request(cx);
            }
            _ => {}
        }
    }

    /// Moves to the next member if the connection to the current one is lost.
    pub(super) fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        let members = cx.members(ETCD);
        if session != Session::Down || members[self.member % members.len()] != peer {
            return;
        }
        if self.caller.pending().is_some() {
            cx.set_timer(Timer::Patience, RETRY_DELAY);
        } else {
            self.switch_member(cx);
        }
    }

    /// Abandons the job and revokes the lease, which releases the lock (`Session.Close` in
    /// client/v3/concurrency/session.go). Gives up after the TTL.
    pub(super) fn on_shutdown(&mut self, cx: &mut Cx<'_>) {
        let Some(held) = self.session.take() else { cx.exit() };
        cx.set_timer(Timer::KeepAlive, self.config.lease_ttl());
        self.start_request(cx, WorkerStage::Stopping, Operation::Revoke(held.key));
    }

    pub(super) fn view(&self, view: &mut View) {
        match self.stage {
            WorkerStage::Reading(_) | WorkerStage::Working(..) | WorkerStage::Writing(_) => {
                view.role("holder")
            }
            WorkerStage::Waiting(_) | WorkerStage::Looking(_) => view.role("waiter"),
            WorkerStage::Resting
            | WorkerStage::Opening(_)
            | WorkerStage::Queueing
            | WorkerStage::Leaving
            | WorkerStage::Stopping => {}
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
