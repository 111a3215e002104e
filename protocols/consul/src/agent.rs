//! A Consul client agent. It registers its machine's service instance with the servers, takes part
//! in gossip, and runs a job that competes for the lock.
//!
//! Invariant: the agent is authoritative for its own machine, so the catalogue follows the state
//! that the agent reports.

use super::config::{Bug, Config};
use super::operation::{Answer, Operation, Outcome, Sequencer, SessionId};
use super::{Message, Participant, RETRY_DELAY, SERVER, Timer};
use squall::prelude::*;
use squall_shared::caller::Caller;
use squall_shared::lease_monitor::HeldLease;
use squall_shared::renewals::Renewals;
use squall_shared::unique_ids::UniqueIds;
use squall_shared::watches::Revision;

type Cx<'a> = Context<'a, Participant>;

/// How often an unanswered renewal is repeated (`RenewPeriodic` in api/session.go).
const RENEW_RETRY: Span = Span::secs(1);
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
    session_ids: UniqueIds,
    renewals: Renewals,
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
    /// Reading the lock to learn why it was refused.
    Refused,
    /// Holding the lock and computing the given value.
    Working(u64, Sequencer),
    /// Holding the lock and writing the protected value.
    Writing,
    /// Releasing the lock.
    Unlocking,
    /// The job has ended, and the agent is leaving the cluster.
    Stopped,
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
            session_ids: UniqueIds::new(boot, 1000),
            renewals: Renewals::default(),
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

    fn current_server(&self, cx: &Cx<'_>) -> NodeId {
        let servers = cx.members(SERVER);
        servers[self.server % servers.len()]
    }

    fn send_to_server(&self, cx: &mut Cx<'_>, request: RequestOf<Operation>) {
        cx.send(self.current_server(cx), Message::Ask(request));
    }

    fn start_request(&mut self, cx: &mut Cx<'_>, stage: JobStage, operation: Operation) {
        self.stage = stage;
        cx.set_timer(Timer::Patience, self.config.request_timeout(&operation));
        let request = self.caller.start_request(operation);
        self.send_to_server(cx, request);
    }

    /// Repeats the pending request on the next server. A blocking query restarts from index 0, so
    /// that a server that cannot respond is noticed soon.
    fn retry_request(&mut self, cx: &mut Cx<'_>) {
        self.server += 1;
        let Some(request) = self.caller.pending().cloned() else { return };
        if let Operation::Look(_) = request.operation() {
            return self.start_request(cx, self.stage, Operation::Look(Revision(0)));
        }
        cx.set_timer(Timer::Patience, self.config.request_timeout(request.operation()));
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

    /// Reads the lock, or first creates a session if the agent has no valid session.
    fn acquire_lock(&mut self, cx: &mut Cx<'_>) {
        if self.has_session(cx.now()) {
            return self.start_request(cx, JobStage::Looking, Operation::Look(Revision(0)));
        }
        self.session = None;
        self.session_ids.advance();
        let session = SessionId { node: cx.id(), number: self.session_ids.current() };
        self.start_request(cx, JobStage::Opening(cx.now()), Operation::Open(session));
    }

    /// Takes the next step of `Lock` in api/lock.go, or of the job.
    fn advance_job(&mut self, cx: &mut Cx<'_>, response: &Answer) {
        match (self.stage, &response.result) {
            (JobStage::Opening(since), Outcome::Done) => {
                let session = SessionId { node: cx.id(), number: self.session_ids.current() };
                self.session = Some(HeldLease::new(session, since, cx.now()));
                (self.session_ended, self.renewals) = (false, Renewals::default());
                cx.set_timer(Timer::Renew, self.config.session_ttl / 2);
                self.acquire_lock(cx);
            }
            // The servers do not consider this node alive yet.
            (JobStage::Opening(_), _) => self.schedule_lock_retry(cx),
            // After a retry, a read can be the first to show that the agent holds the lock.
            (
                JobStage::Locking | JobStage::Looking | JobStage::Refused,
                Outcome::Lock { holder: Some(holder), lock_index, value },
            ) if self.session.is_some_and(|held| held.key == *holder) => {
                cx.mark("locked");
                self.start_job(cx, Sequencer { session: *holder, lock_index: *lock_index }, *value);
            }
            (JobStage::Locking | JobStage::Looking | JobStage::Refused, _)
                if !self.has_session(cx.now()) =>
            {
                self.schedule_next_job(cx);
            }
            (JobStage::Locking, _) => {
                self.start_request(cx, JobStage::Refused, Operation::Look(Revision(0)));
            }
            (JobStage::Looking | JobStage::Refused, Outcome::Lock { holder: Some(_), .. }) => {
                self.start_request(cx, JobStage::Looking, Operation::Look(response.index));
            }
            (JobStage::Looking, _) => self.request_lock(cx),
            // The lock is free and was refused, so the lock delay is probably running.
            (JobStage::Refused, _) => self.schedule_lock_retry(cx),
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
            (JobStage::Working(..) | JobStage::Stopped, _) => {}
        }
    }

    fn request_lock(&mut self, cx: &mut Cx<'_>) {
        match self.session {
            Some(held) => self.start_request(cx, JobStage::Locking, Operation::Lock(held.key)),
            None => self.schedule_next_job(cx),
        }
    }

    fn schedule_lock_retry(&mut self, cx: &mut Cx<'_>) {
        self.stage = JobStage::Resting;
        cx.set_timer(Timer::Rest, self.config.lock_retry_time);
    }

    /// Checks that the session is still valid, and starts to compute the successor of `value`.
    fn start_job(&mut self, cx: &mut Cx<'_>, sequencer: Sequencer, value: u64) {
        if !self.has_session(cx.now()) {
            cx.mark("too-late");
            return self.schedule_next_job(cx);
        }
        let work = cx.random_span(self.config.work);
        cx.work_in_background(Timer::Rest, work);
        self.stage = JobStage::Working(value + 1, sequencer);
    }

    /// Writes the result of the job, without checking the session again.
    fn write_protected_value(&mut self, cx: &mut Cx<'_>, value: u64, sequencer: Sequencer) {
        let write = Operation::Write(value, self.config.sequencer.then_some(sequencer));
        self.start_request(cx, JobStage::Writing, write);
    }

    /// Sends a renewal, and repeats it until one is answered or the last answer is a TTL old
    /// (`RenewPeriodic` in api/session.go).
    fn renew_session(&mut self, cx: &mut Cx<'_>) {
        let Some(session) = self.session else { return };
        let deadline = session.since + session.took + self.config.session_ttl;
        if self.session_ended || cx.now() >= deadline {
            return;
        }
        if self.renewals.unanswered() > 0 {
            self.server += 1;
            // A blocking query would keep waiting at the server that does not respond.
            if self.stage == JobStage::Looking {
                self.start_request(cx, JobStage::Looking, Operation::Look(Revision(0)));
            }
        }
        cx.set_timer(Timer::Renew, RENEW_RETRY);
        let request = self.caller.request(Operation::Renew(session.key));
        self.renewals.record(request.number, cx.now());
        self.send_to_server(cx, request);
    }

    fn on_renewal_answered(&mut self, cx: &mut Cx<'_>, sent: LocalTime, result: &Outcome) {
        let Some(held) = &mut self.session else { return };
        // After twice the TTL, a confirmation proves nothing: the leader also confirms a session
        // whose invalidation it has proposed but not yet applied (`Session.Renew`).
        let may_have_expired = cx.now() >= held.since + self.config.session_ttl * 2;
        self.session_ended |= *result != Outcome::Done || may_have_expired;
        if !self.session_ended {
            *held = HeldLease::new(held.key, sent, cx.now());
            cx.set_timer(Timer::Renew, self.config.session_ttl / 2);
        }
    }

    fn on_reply(&mut self, cx: &mut Cx<'_>, reply: &ReplyOf<Answer>) {
        if self.sync_caller.complete_request(reply).is_some() {
            return cx.set_timer(Timer::Sync, self.config.ae_interval);
        }
        if let Some(response) = reply.answer()
            && self.caller.is_recipient(reply)
            && let Some(sent) = self.renewals.complete(reply.number)
        {
            return self.on_renewal_answered(cx, sent, &response.result);
        }
        if let Some(response) = self.caller.complete_request(reply) {
            cx.cancel_timer(Timer::Patience);
            self.advance_job(cx, &response);
        } else if self.caller.is_pending(reply) {
            cx.set_timer(Timer::Patience, RETRY_DELAY);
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
        } else if let Some(has_instance) = cx.disk().slot(SERVICES_SLOT).read() {
            self.has_instance = has_instance;
            self.sync_catalogue(cx);
        } else {
            // A crash interrupted the first registration, so the service repeats it.
            self.register_instance(cx);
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
                if self.gossip.has_left() {
                    cx.exit();
                }
            }
            Timer::Rest => match self.stage {
                JobStage::Working(value, token) => self.write_protected_value(cx, value, token),
                JobStage::Stopped => {}
                _ => self.acquire_lock(cx),
            },
            Timer::Renew => self.renew_session(cx),
            Timer::Learn => self.register_instance(cx),
            Timer::Sync => self.sync_catalogue(cx),
            Timer::Patience => self.retry_request(cx),
            _ => {}
        }
    }

    /// Moves to the next server if the connection to the current one is lost.
    pub(super) fn on_connection_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        if peer == self.current_server(cx) {
            cx.set_timer(Timer::Patience, RETRY_DELAY);
        }
    }

    /// Abandons the job, releases the lock and leaves the cluster, which ends the session.
    pub(super) fn on_shutdown(&mut self, cx: &mut Cx<'_>) {
        self.stage = JobStage::Stopped;
        if let Some(held) = self.session.take() {
            self.start_request(cx, JobStage::Stopped, Operation::Unlock(held.key));
        }
        let gossip = &mut self.gossip;
        if !cx.part(Message::Gossip, Timer::Gossip, |cx| gossip.begin_leave(cx)) {
            cx.exit();
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        if matches!(self.stage, JobStage::Working(..) | JobStage::Writing) {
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
