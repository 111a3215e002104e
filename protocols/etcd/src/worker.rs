//! A worker that acquires the lock like etcd's client library (client/v3/concurrency) and updates
//! the protected value.
//!
//! Invariant: the worker's key in the lock queue is attached to its session lease, and the worker
//! holds the lock when that key is the oldest in the queue.

use super::config::{Bug, Config};
use super::operation::{Answer, Compare, Entry, Lease, Name, Names, Operation, Outcome, Step, Txn};
use super::{ETCD, Message, Participant, Timer};
use squall::prelude::*;
use squall_shared::caller::Caller;
use squall_shared::lasting::Held;
use squall_shared::watches::Revision;

type Cx<'a> = Context<'a, Participant>;

/// How long the worker waits for a response before retrying on another member.
const PATIENCE: Span = Span::secs(1);
/// How long the worker waits before retrying a request that a member could not serve.
const PAUSE: Span = Span::millis(100);

/// A client that repeatedly acquires the lock and increments the protected value.
#[derive(Debug)]
pub struct Worker {
    config: Config,
    caller: Caller<Operation>,
    /// Index of the member that receives the worker's requests.
    member: usize,
    session: Option<Held<Lease>>,
    /// Whether the store has reported that the session lease no longer exists.
    ended: bool,
    /// Counter for lease ids, which stay unique across restarts.
    sessions: u64,
    /// Request number and send time of the pending keep-alive.
    renewal: Option<(u64, LocalTime)>,
    stage: Stage,
    /// Id of the current watch.
    watch: u64,
    claim: Option<Claim>,
}

/// Current stage of a worker's lock, read, write and unlock cycle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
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
pub(super) struct Claim {
    pub(super) lease: Lease,
    pub(super) since: Revision,
    pub(super) learnt: Revision,
}

impl Worker {
    pub(super) fn new(config: &Config, boot: &Boot) -> Worker {
        Worker {
            config: config.clone(),
            caller: Caller::new(boot),
            member: boot.id.index(),
            session: None,
            ended: false,
            sessions: u64::from(boot.restarts) * 100,
            renewal: None,
            stage: Stage::Resting,
            watch: 0,
            claim: None,
        }
    }

    /// Returns the worker's most recent lock acquisition.
    pub(super) fn claim(&self) -> Option<Claim> {
        self.claim
    }

    /// Returns the lease of the current session.
    pub(super) fn session(&self) -> Option<Held<Lease>> {
        self.session
    }

    fn send(&self, cx: &mut Cx<'_>, message: Message) {
        let members = cx.members(ETCD);
        let member = members[self.member % members.len()];
        cx.send(member, message);
    }

    fn ask(&mut self, cx: &mut Cx<'_>, stage: Stage, operation: Operation) {
        self.stage = stage;
        let request = self.caller.ask(operation);
        cx.set_timer(Timer::Patience, PATIENCE);
        self.send(cx, Message::Ask(request));
    }

    /// Switches to the next member. A waiting worker loses its watch, so it reads the lock queue
    /// again.
    fn move_on(&mut self, cx: &mut Cx<'_>) {
        self.member += 1;
        if let Stage::Waiting(since) = self.stage {
            self.look(cx, since);
        }
    }

    /// Returns true if the session is still valid according to the worker's clock and the responses
    /// so far.
    fn has_session(&self, now: LocalTime) -> bool {
        let ttl = self.config.lease_ttl();
        !self.ended && self.session.is_some_and(|held| now < held.since + ttl)
    }

    /// Joins the lock queue, or first requests a lease if the worker has no valid session.
    fn begin(&mut self, cx: &mut Cx<'_>) {
        if let Some(Held { key: lease, .. }) = self.session
            && self.has_session(cx.now())
        {
            let name = Name::Lock(lease);
            let compares = vec![Compare::Created(name, Revision(0))];
            let put = Step::Put { name, value: 0, lease: Some(lease) };
            let get = Step::Get(Names::Locks);
            let join = Txn { compares, then: vec![put, get], otherwise: vec![get] };
            return self.ask(cx, Stage::Queueing, Operation::Txn(join));
        }
        self.sessions += 1;
        let lease = Lease(self.sessions * 100 + cx.id().index() as u64 + 1);
        self.session = None;
        let grant = Operation::Grant { lease, ttl: self.config.lease_ttl() };
        self.ask(cx, Stage::Opening(cx.now()), grant);
    }

    fn rest(&mut self, cx: &mut Cx<'_>) {
        self.stage = Stage::Resting;
        let rest = cx.random_span(self.config.rest);
        cx.set_timer(Timer::Rest, rest);
    }

    fn look(&mut self, cx: &mut Cx<'_>, since: Revision) {
        self.ask(cx, Stage::Looking(since), Operation::of(vec![Step::Get(Names::Locks)]));
    }

    fn on_answer(&mut self, cx: &mut Cx<'_>, answer: &Answer) {
        let found = match &answer.result {
            Outcome::Txn { found, .. } => found.first().map_or(&[][..], Vec::as_slice),
            Outcome::Done | Outcome::NoLease => &[],
        };
        match self.stage {
            Stage::Opening(since) => self.open(cx, since),
            Stage::Queueing => match found.iter().find(|entry| self.is_own(entry)) {
                Some(own) => self.weigh(cx, own.created, answer.revision, found),
                None => self.expire(cx),
            },
            Stage::Looking(since) => self.weigh(cx, since, answer.revision, found),
            Stage::Reading(since) => {
                self.write(cx, since, found.first().map_or(0, |entry| entry.value));
            }
            Stage::Writing(_) => {
                let refused = matches!(answer.result, Outcome::Txn { succeeded: false, .. });
                cx.mark(if refused { "refused" } else { "written" });
                self.leave(cx);
            }
            Stage::Leaving => self.rest(cx),
            Stage::Resting | Stage::Waiting(_) => {}
        }
    }

    fn is_own(&self, entry: &Entry) -> bool {
        self.session.is_some_and(|held| entry.name == Name::Lock(held.key))
    }

    /// Starts the session once its lease is granted, then joins the lock queue.
    fn open(&mut self, cx: &mut Cx<'_>, since: LocalTime) {
        let lease = Lease(self.sessions * 100 + cx.id().index() as u64 + 1);
        (self.session, self.ended) = (Some(Held::new(lease, since, cx.now())), false);
        cx.set_timer(Timer::KeepAlive, self.config.lease_ttl() / 3);
        self.begin(cx);
    }

    /// Watches the worker's predecessor in the lock queue. Without a predecessor, the worker holds
    /// the lock if its own key still exists (`Lock` in client/v3/concurrency/mutex.go).
    fn weigh(&mut self, cx: &mut Cx<'_>, since: Revision, now: Revision, queue: &[Entry]) {
        let older = queue.iter().filter(|entry| entry.created < since);
        if let Some(before) = older.max_by_key(|entry| entry.created) {
            self.stage = Stage::Waiting(since);
            self.watch += 1;
            let (number, names) = (self.watch, Names::One(before.name));
            return self.send(cx, Message::Watch { number, names, since: now.next() });
        }
        let Some(Held { key: lease, .. }) = self.session else { return self.rest(cx) };
        let there = queue.iter().any(|entry| self.is_own(entry) && entry.created == since);
        if !there && self.config.bug != Bug::LockSkipsLeaseCheck {
            return self.expire(cx);
        }
        cx.mark("locked");
        self.claim = Some(Claim { lease, since, learnt: now });
        let get = Step::Get(Names::One(Name::Guarded));
        self.ask(cx, Stage::Reading(since), Operation::of(vec![get]));
    }

    /// Discards the expired session, so that the next attempt requests a new lease.
    fn expire(&mut self, cx: &mut Cx<'_>) {
        cx.mark("session-expired");
        self.session = None;
        self.rest(cx);
    }

    /// Checks that the session is still valid, simulates some work, and writes the incremented
    /// value.
    fn write(&mut self, cx: &mut Cx<'_>, since: Revision, value: u64) {
        let Some(Held { key: lease, .. }) = self.session.filter(|_| self.has_session(cx.now()))
        else {
            cx.mark("too-late");
            return self.expire(cx);
        };
        let work = cx.random_span(self.config.work);
        cx.work(work);
        let own = Compare::Created(Name::Lock(lease), since);
        let put = Step::Put { name: Name::Guarded, value: value + 1, lease: None };
        let compares = if self.config.guarded { vec![own] } else { Vec::new() };
        let write = Txn { compares, then: vec![put], otherwise: Vec::new() };
        self.ask(cx, Stage::Writing(since), Operation::Txn(write));
    }

    fn leave(&mut self, cx: &mut Cx<'_>) {
        let Some(Held { key: lease, .. }) = self.session else { return self.rest(cx) };
        self.ask(cx, Stage::Leaving, Operation::of(vec![Step::Delete(Name::Lock(lease))]));
    }

    fn keep_alive(&mut self, cx: &mut Cx<'_>) {
        let Some(Held { key: lease, .. }) = self.session.filter(|_| !self.ended) else { return };
        if self.renewal.is_some() {
            self.move_on(cx);
        }
        cx.set_timer(Timer::KeepAlive, self.config.lease_ttl() / 3);
        let request = self.caller.request(Operation::KeepAlive(lease));
        self.renewal = Some((request.number, cx.now()));
        self.send(cx, Message::Ask(request));
    }

    fn on_told(&mut self, cx: &mut Cx<'_>, reply: &ReplyOf<Answer>) {
        if let Some((number, sent)) = self.renewal
            && number == reply.number
        {
            let Some(answer) = reply.answer() else { return };
            self.renewal = None;
            if let Some(held) = &mut self.session {
                match answer.result {
                    Outcome::NoLease => self.ended = true,
                    Outcome::Done | Outcome::Txn { .. } => {
                        *held = Held::new(held.key, sent, cx.now());
                    }
                }
            }
            return;
        }
        if let Some(answer) = self.caller.close(reply) {
            cx.cancel_timer(Timer::Patience);
            self.on_answer(cx, &answer);
        } else if self.caller.open().is_some_and(|open| open.number == reply.number) {
            cx.set_timer(Timer::Patience, PAUSE);
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.rest(cx);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, message: Message) {
        match message {
            Message::Tell(reply) => self.on_told(cx, &reply),
            Message::Seen(number, _) if number == self.watch => {
                if let Stage::Waiting(since) = self.stage {
                    self.send(cx, Message::Unwatch(number));
                    self.look(cx, since);
                }
            }
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Rest => self.begin(cx),
            Timer::KeepAlive => self.keep_alive(cx),
            Timer::Patience => {
                self.move_on(cx);
                if let Some(request) = self.caller.open().cloned() {
                    cx.set_timer(Timer::Patience, PATIENCE);
                    self.send(cx, Message::Ask(request));
                }
            }
            _ => {}
        }
    }

    pub(super) fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        let members = cx.members(ETCD);
        if session == Session::Down && members[self.member % members.len()] == peer {
            self.move_on(cx);
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        match self.stage {
            Stage::Reading(_) | Stage::Writing(_) => view.role("holder"),
            Stage::Waiting(_) | Stage::Looking(_) => view.role("waiter"),
            Stage::Resting | Stage::Opening(_) | Stage::Queueing | Stage::Leaving => {}
        }
        if let Some(held) = self.session {
            view.field("lease", held.key);
            view.field("renewed", held.since);
        }
    }
}
