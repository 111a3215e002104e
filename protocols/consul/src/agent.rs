//! A Consul client agent. It registers its machine's service instance with the servers, takes part
//! in gossip, and runs a job that competes for the lock.
//!
//! Invariant: the agent is authoritative for its own machine, so the catalogue follows the state
//! that the agent reports.

use super::config::{Bug, Config};
use super::operation::{Answer, Operation, Outcome, Sequencer, SessionId};
use super::{Message, Participant, SERVER, Timer};
use squall::prelude::*;
use squall_shared::caller::Caller;
use squall_shared::lease_monitor::HeldLease;
use squall_shared::watches::Revision;

type Cx<'a> = Context<'a, Participant>;

/// How long the agent waits for a response before retrying on another server.
const REQUEST_TIMEOUT: Span = Span::secs(1);
/// How long the agent waits before retrying an unacknowledged anti-entropy sync (agent/ae/ae.go).
const SYNC_RETRY: Span = Span::secs(15);
/// Delay between a restart and the re-registration of an instance that the agent lost in the
/// restart.
const REREGISTER_DELAY: Span = Span::secs(5);
/// Name of the disk slot that stores the local service registration.
const SERVICES_SLOT: &str = "services";

/// A Consul client agent.
#[derive(Debug)]
pub struct Agent {
    config: Config,
    gossip: squall_swim::Agent,
    caller: Caller<Operation>,
    /// Tracks anti-entropy requests, which report the local instance to the servers.
    sync_caller: Caller<Operation>,
    /// Index of the server that receives the agent's requests.
    server: usize,
    /// Whether the agent has restarted at least once.
    restarted: bool,
    /// Whether a service instance is registered with this agent.
    pub(super) has_instance: bool,
    session: Option<HeldLease<SessionId>>,
    /// Whether the servers have reported that the session no longer exists.
    session_ended: bool,
    /// Counter for session ids, which stay unique across restarts.
    session_counter: u64,
    /// Request number and send time of the pending session renewal.
    pending_renewal: Option<(u64, LocalTime)>,
    stage: JobStage,
}

/// Current stage of the job that competes for the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum JobStage {
    Resting,
    /// Waiting for the servers to create a session.
    Opening(LocalTime),
    /// Waiting for the response to a lock request.
    Locking,
    /// Waiting in a blocking query for the lock to change.
    Looking,
    /// Holding the lock and writing the protected value.
    Writing,
    /// Releasing the lock.
    Unlocking,
}

impl Agent {
    pub(super) fn new(config: &Config, boot: &Boot) -> Agent {
        Agent {
            config: config.clone(),
            gossip: squall_swim::Agent::new(&config.gossip, boot),
            caller: Caller::new(boot),
            sync_caller: Caller::new_secondary(boot),
            server: boot.id.index(),
            restarted: boot.restarts > 0,
            has_instance: false,
            session: None,
            session_ended: false,
            session_counter: u64::from(boot.restarts) * 1000,
            pending_renewal: None,
            stage: JobStage::Resting,
        }
    }

    pub(super) fn session(&self) -> Option<HeldLease<SessionId>> {
        self.session
    }

    /// Returns the value that the agent is writing, until the write is answered.
    pub(super) fn pending_write(&self) -> Option<u64> {
        match self.caller.pending()?.operation() {
            Operation::Write(value, _) => Some(*value),
            _ => None,
        }
    }

    fn send_to_server(&self, cx: &mut Cx<'_>, request: RequestOf<Operation>) {
        let servers = cx.members(SERVER);
        let server = servers[self.server % servers.len()];
        cx.send(server, Message::Ask(request));
    }

    fn start_request(&mut self, cx: &mut Cx<'_>, stage: JobStage, operation: Operation) {
        self.stage = stage;
        // A blocking query can take its full wait time plus up to 1/16 of jitter.
        let blocks = operation.min_query_index().is_some_and(|min_index| min_index > Revision(0));
        let wait = if blocks { self.config.default_query_time * 17 / 16 } else { Span::ZERO };
        let request = self.caller.start_request(operation);
        cx.set_timer(Timer::Patience, wait + REQUEST_TIMEOUT);
        self.send_to_server(cx, request);
    }

    /// Reports the local instance to the servers (anti-entropy).
    fn sync_catalogue(&mut self, cx: &mut Cx<'_>) {
        let id = cx.id();
        let operation =
            if self.has_instance { Operation::Register(id) } else { Operation::Deregister(id) };
        let request = self.sync_caller.start_request(operation);
        cx.set_timer(Timer::Sync, SYNC_RETRY.min(self.config.ae_interval));
        self.send_to_server(cx, request);
    }

    /// Registers the local instance, persists the registration and reports it to the servers.
    fn register_instance(&mut self, cx: &mut Cx<'_>) {
        self.has_instance = true;
        cx.disk().slot(SERVICES_SLOT).write(&true);
        cx.disk().sync();
        self.sync_catalogue(cx);
    }

    fn has_session(&self, now: LocalTime) -> bool {
        !self.session_ended
            && self.session.is_some_and(|held| now < held.since + self.config.session_ttl)
    }

    fn schedule_next_job(&mut self, cx: &mut Cx<'_>) {
        self.stage = JobStage::Resting;
        let delay = cx.random_span(self.config.rest);
        cx.set_timer(Timer::Rest, delay);
    }

    /// Requests the lock, or first creates a session if the agent has no valid session.
    fn acquire_lock(&mut self, cx: &mut Cx<'_>) {
        if let Some(session) = self.session
            && self.has_session(cx.now())
        {
            return self.start_request(cx, JobStage::Locking, Operation::Lock(session.key));
        }
        self.session = None;
        self.session_counter += 1;
        let session = SessionId { node: cx.id(), number: self.session_counter };
        self.start_request(cx, JobStage::Opening(cx.now()), Operation::Open(session));
    }

    fn advance_job(&mut self, cx: &mut Cx<'_>, response: &Answer) {
        match (self.stage, &response.result) {
            (JobStage::Opening(since), Outcome::Done) => {
                let session = SessionId { node: cx.id(), number: self.session_counter };
                self.session = Some(HeldLease::new(session, since, cx.now()));
                self.session_ended = false;
                cx.set_timer(Timer::Renew, self.config.session_ttl / 2);
                self.acquire_lock(cx);
            }
            // The servers do not consider this node alive yet.
            (JobStage::Opening(_), _) => self.schedule_lock_retry(cx),
            (JobStage::Locking, Outcome::Lock { lock_index, value, .. }) => {
                cx.mark("locked");
                self.write_protected_value(cx, *lock_index, *value);
            }
            (JobStage::Locking, _) if !self.has_session(cx.now()) => self.schedule_next_job(cx),
            (JobStage::Locking, _) => {
                self.start_request(cx, JobStage::Looking, Operation::Look(Revision(0)))
            }
            // The agent already holds the lock: one of two attempts succeeded and the other was
            // refused.
            (JobStage::Looking, Outcome::Lock { holder, lock_index, value })
                if self.session.is_some_and(|held| *holder == Some(held.key)) =>
            {
                cx.mark("locked");
                self.write_protected_value(cx, *lock_index, *value);
            }
            (JobStage::Looking, Outcome::Lock { holder: Some(_), .. }) => {
                self.start_request(cx, JobStage::Looking, Operation::Look(response.index));
            }
            // The lock is free, but the lock delay may still be running.
            (JobStage::Looking, _) => self.schedule_lock_retry(cx),
            (JobStage::Writing, result) => {
                cx.mark(if *result == Outcome::Refused { "refused" } else { "written" });
                match self.session {
                    Some(held) => {
                        self.start_request(cx, JobStage::Unlocking, Operation::Unlock(held.key))
                    }
                    None => self.schedule_next_job(cx),
                }
            }
            (JobStage::Unlocking | JobStage::Resting, _) => self.schedule_next_job(cx),
        }
    }

    fn schedule_lock_retry(&mut self, cx: &mut Cx<'_>) {
        self.stage = JobStage::Resting;
        cx.set_timer(Timer::Rest, self.config.lock_retry_time);
    }

    /// Checks that the session is still valid, simulates some work, and writes the incremented
    /// value.
    fn write_protected_value(&mut self, cx: &mut Cx<'_>, lock_index: u64, value: u64) {
        let Some(held) = self.session.filter(|_| self.has_session(cx.now())) else {
            cx.mark("too-late");
            return self.schedule_next_job(cx);
        };
        let work = cx.random_span(self.config.work);
        cx.work(work);
        let sequencer = Sequencer { session: held.key, lock_index };
        let write = Operation::Write(value + 1, self.config.sequencer.then_some(sequencer));
        self.start_request(cx, JobStage::Writing, write);
    }

    fn renew_session(&mut self, cx: &mut Cx<'_>) {
        let Some(session) = self.session.filter(|_| !self.session_ended) else { return };
        if self.pending_renewal.is_some() {
            self.server += 1;
        }
        cx.set_timer(Timer::Renew, self.config.session_ttl / 2);
        let request = self.caller.request(Operation::Renew(session.key));
        self.pending_renewal = Some((request.number, cx.now()));
        self.send_to_server(cx, request);
    }

    fn on_reply(&mut self, cx: &mut Cx<'_>, reply: &ReplyOf<Answer>) {
        if self.sync_caller.complete_request(reply).is_some() {
            return cx.set_timer(Timer::Sync, self.config.ae_interval);
        }
        let done = reply.answer().map(|response| response.result == Outcome::Done);
        let is_this_renewal = |(number, _): &(u64, LocalTime)| {
            self.caller.is_recipient(reply) && *number == reply.number
        };
        if let Some((_, sent)) = self.pending_renewal.filter(is_this_renewal) {
            if let (Some(renewed), Some(held)) = (done, &mut self.session) {
                self.pending_renewal = None;
                self.session_ended |= !renewed;
                if renewed {
                    *held = HeldLease::new(held.key, sent, cx.now());
                }
            }
        } else if let Some(response) = self.caller.complete_request(reply) {
            cx.cancel_timer(Timer::Patience);
            self.advance_job(cx, &response);
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        let gossip = &mut self.gossip;
        cx.part(Message::Gossip, Timer::Gossip, |cx| gossip.on_start(cx));
        if !self.restarted {
            self.register_instance(cx);
        } else if self.config.bug == Bug::AntiEntropyReplacesWarmNode {
            self.sync_catalogue(cx);
            cx.set_timer(Timer::Learn, REREGISTER_DELAY);
        } else {
            self.has_instance = cx.disk().slot(SERVICES_SLOT).read().unwrap_or(false);
            self.sync_catalogue(cx);
        }
        self.schedule_next_job(cx);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Tell(reply) => self.on_reply(cx, &reply),
            Message::Gossip(message) => {
                let gossip = &mut self.gossip;
                cx.part(Message::Gossip, Timer::Gossip, |cx| gossip.on_message(cx, from, message));
            }
            _ => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Gossip(timer) => {
                let gossip = &mut self.gossip;
                cx.part(Message::Gossip, Timer::Gossip, |cx| gossip.on_timer(cx, timer));
            }
            Timer::Rest => self.acquire_lock(cx),
            Timer::Renew => self.renew_session(cx),
            Timer::Learn => self.register_instance(cx),
            Timer::Sync => self.sync_catalogue(cx),
            Timer::Patience => {
                self.server += 1;
                if let Some(request) = self.caller.pending().cloned() {
                    cx.set_timer(Timer::Patience, REQUEST_TIMEOUT);
                    self.send_to_server(cx, request);
                }
            }
            _ => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        if matches!(self.stage, JobStage::Writing) {
            view.role("holder");
        }
        if let Some(session) = self.session {
            view.field("session", session.key);
            view.field("renewed", session.since);
        }
        view.field("instance", if self.has_instance { "known" } else { "unknown" });
        if let Some(value) = self.pending_write() {
            view.field("writes", value);
        }
    }
}
