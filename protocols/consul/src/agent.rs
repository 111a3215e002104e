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
use squall_shared::lasting::Held;
use squall_shared::watches::Revision;

type Cx<'a> = Context<'a, Participant>;

/// How long the agent waits for a response before retrying on another server.
const PATIENCE: Span = Span::secs(1);
/// How long the agent waits before retrying an unacknowledged anti-entropy sync (agent/ae/ae.go).
const SYNC_RETRY: Span = Span::secs(15);
/// Delay between a restart and the re-registration of an instance that the agent lost in the
/// restart.
const TOLD_AGAIN_AFTER: Span = Span::secs(5);
/// Name of the disk slot that stores the local service registration.
const SERVICES: &str = "services";

/// A Consul client agent.
#[derive(Debug)]
pub struct Agent {
    config: Config,
    gossip: squall_swim::Agent,
    caller: Caller<Operation>,
    /// Tracks anti-entropy requests, which report the local instance to the servers.
    news: Caller<Operation>,
    /// Index of the server that receives the agent's requests.
    server: usize,
    /// Whether the agent has restarted at least once.
    restarted: bool,
    /// Whether a service instance is registered with this agent.
    instance: bool,
    session: Option<Held<SessionId>>,
    /// Whether the servers have reported that the session no longer exists.
    ended: bool,
    /// Counter for session ids, which stay unique across restarts.
    sessions: u64,
    /// Request number and send time of the pending session renewal.
    renewal: Option<(u64, LocalTime)>,
    stage: Stage,
}

/// Current stage of the job that competes for the lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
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
            news: Caller::beside(boot),
            server: boot.id.index(),
            restarted: boot.restarts > 0,
            instance: false,
            session: None,
            ended: false,
            sessions: u64::from(boot.restarts) * 1000,
            renewal: None,
            stage: Stage::Resting,
        }
    }

    pub(super) fn session(&self) -> Option<Held<SessionId>> {
        self.session
    }

    fn send(&self, cx: &mut Cx<'_>, request: RequestOf<Operation>) {
        let servers = cx.members(SERVER);
        let server = servers[self.server % servers.len()];
        cx.send(server, Message::Ask(request));
    }

    fn ask(&mut self, cx: &mut Cx<'_>, stage: Stage, operation: Operation) {
        self.stage = stage;
        // A blocking query can take its full wait time plus up to 1/16 of jitter.
        let blocks = operation.blocks_until().is_some_and(|known| known > Revision(0));
        let wait = if blocks { self.config.default_query_time * 17 / 16 } else { Span::ZERO };
        let request = self.caller.ask(operation);
        cx.set_timer(Timer::Patience, wait + PATIENCE);
        self.send(cx, request);
    }

    /// Reports the local instance to the servers (anti-entropy).
    fn tell(&mut self, cx: &mut Cx<'_>) {
        let id = cx.id();
        let news = if self.instance { Operation::Register(id) } else { Operation::Deregister(id) };
        let request = self.news.ask(news);
        cx.set_timer(Timer::Sync, SYNC_RETRY.min(self.config.ae_interval));
        self.send(cx, request);
    }

    /// Registers the local instance, persists the registration and reports it to the servers.
    fn learn(&mut self, cx: &mut Cx<'_>) {
        self.instance = true;
        cx.disk().slot(SERVICES).write(&true);
        cx.disk().sync();
        self.tell(cx);
    }

    fn has_session(&self, now: LocalTime) -> bool {
        !self.ended && self.session.is_some_and(|held| now < held.since + self.config.session_ttl)
    }

    fn rest(&mut self, cx: &mut Cx<'_>) {
        self.stage = Stage::Resting;
        let rest = cx.random_span(self.config.rest);
        cx.set_timer(Timer::Rest, rest);
    }

    /// Requests the lock, or first creates a session if the agent has no valid session.
    fn begin(&mut self, cx: &mut Cx<'_>) {
        if let Some(session) = self.session
            && self.has_session(cx.now())
        {
            return self.ask(cx, Stage::Locking, Operation::Lock(session.key));
        }
        self.session = None;
        self.sessions += 1;
        let session = SessionId { node: cx.id(), number: self.sessions };
        self.ask(cx, Stage::Opening(cx.now()), Operation::Open(session));
    }

    fn on_answer(&mut self, cx: &mut Cx<'_>, answer: &Answer) {
        match (self.stage, &answer.result) {
            (Stage::Opening(since), Outcome::Done) => {
                let session = SessionId { node: cx.id(), number: self.sessions };
                self.session = Some(Held::new(session, since, cx.now()));
                self.ended = false;
                cx.set_timer(Timer::Renew, self.config.session_ttl / 2);
                self.begin(cx);
            }
            // The servers do not consider this node alive yet.
            (Stage::Opening(_), _) => self.pause(cx),
            (Stage::Locking, Outcome::Lock { lock_index, value, .. }) => {
                cx.mark("locked");
                self.write(cx, *lock_index, *value);
            }
            (Stage::Locking, _) if !self.has_session(cx.now()) => self.rest(cx),
            (Stage::Locking, _) => self.ask(cx, Stage::Looking, Operation::Look(Revision(0))),
            // The agent already holds the lock: one of two attempts succeeded and the other was
            // refused.
            (Stage::Looking, Outcome::Lock { holder, lock_index, value })
                if self.session.is_some_and(|held| *holder == Some(held.key)) =>
            {
                cx.mark("locked");
                self.write(cx, *lock_index, *value);
            }
            (Stage::Looking, Outcome::Lock { holder: Some(_), .. }) => {
                self.ask(cx, Stage::Looking, Operation::Look(answer.index));
            }
            // The lock is free, but the lock delay may still be running.
            (Stage::Looking, _) => self.pause(cx),
            (Stage::Writing, result) => {
                cx.mark(if *result == Outcome::Refused { "refused" } else { "written" });
                match self.session {
                    Some(held) => self.ask(cx, Stage::Unlocking, Operation::Unlock(held.key)),
                    None => self.rest(cx),
                }
            }
            (Stage::Unlocking | Stage::Resting, _) => self.rest(cx),
        }
    }

    fn pause(&mut self, cx: &mut Cx<'_>) {
        self.stage = Stage::Resting;
        cx.set_timer(Timer::Rest, self.config.lock_retry_time);
    }

    /// Checks that the session is still valid, simulates some work, and writes the incremented
    /// value.
    fn write(&mut self, cx: &mut Cx<'_>, lock_index: u64, value: u64) {
        let Some(held) = self.session.filter(|_| self.has_session(cx.now())) else {
            cx.mark("too-late");
            return self.rest(cx);
        };
        let work = cx.random_span(self.config.work);
        cx.work(work);
        let sequencer = Sequencer { session: held.key, lock_index };
        let write = Operation::Write(value + 1, self.config.sequencer.then_some(sequencer));
        self.ask(cx, Stage::Writing, write);
    }

    fn renew(&mut self, cx: &mut Cx<'_>) {
        let Some(session) = self.session.filter(|_| !self.ended) else { return };
        if self.renewal.is_some() {
            self.server += 1;
        }
        cx.set_timer(Timer::Renew, self.config.session_ttl / 2);
        let request = self.caller.request(Operation::Renew(session.key));
        self.renewal = Some((request.number, cx.now()));
        self.send(cx, request);
    }

    fn on_told(&mut self, cx: &mut Cx<'_>, reply: &ReplyOf<Answer>) {
        if self.news.close(reply).is_some() {
            return cx.set_timer(Timer::Sync, self.config.ae_interval);
        }
        let done = reply.answer().map(|answer| answer.result == Outcome::Done);
        let own =
            |(number, _): &(u64, LocalTime)| self.caller.has_made(reply) && *number == reply.number;
        if let Some((_, sent)) = self.renewal.filter(own) {
            if let (Some(renewed), Some(held)) = (done, &mut self.session) {
                self.renewal = None;
                self.ended |= !renewed;
                if renewed {
                    *held = Held::new(held.key, sent, cx.now());
                }
            }
        } else if let Some(answer) = self.caller.close(reply) {
            cx.cancel_timer(Timer::Patience);
            self.on_answer(cx, &answer);
        }
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        let gossip = &mut self.gossip;
        cx.part(Message::Gossip, Timer::Gossip, |cx| gossip.on_start(cx));
        if !self.restarted {
            self.learn(cx);
        } else if self.config.bug == Bug::AntiEntropyReplacesWarmNode {
            self.tell(cx);
            cx.set_timer(Timer::Learn, TOLD_AGAIN_AFTER);
        } else {
            self.instance = cx.disk().slot(SERVICES).read().unwrap_or(false);
            self.tell(cx);
        }
        self.rest(cx);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Tell(reply) => self.on_told(cx, &reply),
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
            Timer::Rest => self.begin(cx),
            Timer::Renew => self.renew(cx),
            Timer::Learn => self.learn(cx),
            Timer::Sync => self.tell(cx),
            Timer::Patience => {
                self.server += 1;
                if let Some(request) = self.caller.open().cloned() {
                    cx.set_timer(Timer::Patience, PATIENCE);
                    self.send(cx, request);
                }
            }
            _ => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        if matches!(self.stage, Stage::Writing) {
            view.role("holder");
        }
        if let Some(session) = self.session {
            view.field("session", session.key);
            view.field("renewed", session.since);
        }
    }
}
