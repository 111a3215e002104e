//! The worker, which runs client transactions against the stores.
//!
//! Invariant: a commit is reported to the client only after it has become irreversible.

use super::config::{CommitMode, Config};
use super::message::{Claim, Message, Prewrite, Timestamp};
use super::resolution::Resolutions;
use super::{Member, Timer, store_of};
use squall::models::{Key, List, ListAppend, TransactAnswer, TransactStep};
use squall::prelude::*;
use squall_shared::requests::{Received, Requests};
use std::collections::{BTreeMap, BTreeSet};

type Cx<'a> = Context<'a, Member>;

/// The current phase of a transaction.
#[derive(Debug)]
enum Phase {
    /// Waiting for a start timestamp. Contains the id of the oracle request.
    Starting(u64),
    /// Waiting for the reads of the given keys.
    Reading(BTreeSet<Key>),
    /// Waiting for the prewrites of the given keys. Also contains the minimum commit timestamp so
    /// far.
    Locking(BTreeSet<Key>, Timestamp),
    /// Waiting for a commit timestamp. Contains the id of the oracle request.
    Stamping(u64),
    /// Waiting for the primary key to commit at the given timestamp.
    Committing(Timestamp),
}

/// A transaction in progress.
#[derive(Debug)]
struct Flight {
    client: NodeId,
    request: Request<ListAppend>,
    attempt: u32,
    since: LocalTime,
    start: Timestamp,
    found: BTreeMap<Key, Vec<u64>>,
    writes: BTreeMap<Key, Vec<u64>>,
    phase: Phase,
}

/// A worker, which runs transactions for clients.
#[derive(Debug)]
pub struct Worker {
    config: Config,
    requests: Requests<TransactAnswer<List>>,
    flights: BTreeMap<u64, Flight>,
    /// Maps each start timestamp to its transaction id.
    starts: BTreeMap<Timestamp, u64>,
    resolutions: Resolutions,
    /// The last id assigned to a transaction or oracle request. Ids are unique across restarts.
    numbers: u64,
}

impl Worker {
    pub(super) fn new(config: &Config, boot: &Boot) -> Worker {
        Worker {
            config: config.clone(),
            requests: Requests::new(boot),
            flights: BTreeMap::new(),
            starts: BTreeMap::new(),
            resolutions: Resolutions::default(),
            numbers: u64::from(boot.restarts) << 32,
        }
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => match self.requests.receive(&request) {
                Received::New => self.begin(cx, from, request, 1),
                Received::Known => {}
                Received::Answered(reply) => cx.send(from, Message::Tell(reply)),
            },
            Message::Timed(question, now) => self.timed(cx, question, now),
            Message::Got(key, start, contents) => self.got(cx, start, key, contents),
            Message::Blocked(key, start, claim, expired) => {
                if self.flight(start).is_some() {
                    self.resolutions.begin(cx, key, &claim, expired);
                }
            }
            Message::Prewritten(key, start, answer) => self.prewritten(cx, start, key, answer),
            Message::Committed(_, start, committed) => self.committed(cx, start, committed),
            Message::Checked(key, start, status) => {
                if self.resolutions.checked(cx, start, key, status) {
                    cx.mark("lock-resolved");
                    self.ask_all(cx);
                }
            }
            Message::Tell(_)
            | Message::Time(_)
            | Message::Get(..)
            | Message::Prewrite(..)
            | Message::Commit(..)
            | Message::Rollback(..)
            | Message::Check(..) => {}
        }
    }

    /// Resends a transaction's outstanding requests, or gives up if the transaction has timed out.
    pub(super) fn retry(&mut self, cx: &mut Cx<'_>, number: u64) {
        let Some(flight) = self.flights.get_mut(&number) else { return };
        if cx.now().since(flight.since) < self.config.patience {
            // Use a new request id, so that a delayed response to an earlier timestamp request is
            // ignored.
            if let Phase::Starting(question) | Phase::Stamping(question) = &mut flight.phase {
                self.numbers += 1;
                *question = self.numbers;
            }
            return self.ask(cx, number);
        }
        let flight = self.end(cx, number);
        let reply = match flight.phase {
            Phase::Starting(_) | Phase::Reading(_) => self.requests.failed(&flight.request),
            Phase::Locking(..) | Phase::Stamping(_) | Phase::Committing(_) => {
                flight.request.unknown()
            }
        };
        self.reply(cx, flight.client, reply);
    }

    pub(super) fn view(&self, view: &mut View) {
        view.role(if self.flights.is_empty() { "idle" } else { "working" });
        view.field("transactions", self.flights.len());
    }

    fn flight(&mut self, start: Timestamp) -> Option<(u64, &mut Flight)> {
        let number = *self.starts.get(&start)?;
        Some((number, self.flights.get_mut(&number)?))
    }

    fn begin(
        &mut self,
        cx: &mut Cx<'_>,
        client: NodeId,
        request: Request<ListAppend>,
        attempt: u32,
    ) {
        self.numbers += 2;
        let (number, phase) = (self.numbers - 1, Phase::Starting(self.numbers));
        let flight = Flight {
            client,
            request,
            attempt,
            since: cx.now(),
            start: Timestamp::default(),
            found: BTreeMap::new(),
            writes: BTreeMap::new(),
            phase,
        };
        self.flights.insert(number, flight);
        self.ask(cx, number);
    }

    /// Sends the outstanding requests of a transaction's current phase.
    fn ask(&self, cx: &mut Cx<'_>, number: u64) {
        let flight = &self.flights[&number];
        let start = flight.start;
        match &flight.phase {
            Phase::Starting(question) | Phase::Stamping(question) => {
                cx.send(cx.members("oracle")[0], Message::Time(*question));
            }
            Phase::Reading(keys) => {
                for key in keys {
                    cx.send(store_of(cx, *key), Message::Get(*key, start));
                }
            }
            Phase::Locking(keys, _) => {
                for key in keys {
                    let claim = flight.claim(*key, self.config.commit);
                    let contents = flight.writes[key].clone();
                    cx.send(store_of(cx, *key), Message::Prewrite(*key, claim, contents));
                }
            }
            Phase::Committing(commit) => {
                let primary = flight.primary();
                cx.send(store_of(cx, primary), Message::Commit(primary, start, *commit));
            }
        }
        cx.set_timer(Timer::Retry(number), self.config.retry);
    }

    /// Resends the reads and prewrites of all transactions after a lock is resolved, since any of
    /// them may have been blocked.
    fn ask_all(&self, cx: &mut Cx<'_>) {
        let waits =
            |flight: &&Flight| matches!(flight.phase, Phase::Reading(_) | Phase::Locking(..));
        for (number, _) in self.flights.iter().filter(|(_, flight)| waits(flight)) {
            self.ask(cx, *number);
        }
    }

    fn timed(&mut self, cx: &mut Cx<'_>, question: u64, now: Timestamp) {
        let asked = |flight: &Flight| match flight.phase {
            Phase::Starting(own) | Phase::Stamping(own) => own == question,
            Phase::Reading(_) | Phase::Locking(..) | Phase::Committing(_) => false,
        };
        let Some((number, flight)) = self.flights.iter_mut().find(|(_, flight)| asked(flight))
        else {
            return;
        };
        let number = *number;
        if matches!(flight.phase, Phase::Stamping(_)) {
            flight.phase = Phase::Committing(now);
        } else {
            flight.start = now;
            flight.phase = Phase::Reading(flight.request.operation().keys().into_iter().collect());
            self.starts.insert(now, number);
        }
        self.ask(cx, number);
    }

    fn got(&mut self, cx: &mut Cx<'_>, start: Timestamp, key: Key, contents: Vec<u64>) {
        let Some((number, flight)) = self.flight(start) else { return };
        let Phase::Reading(left) = &mut flight.phase else { return };
        if !left.remove(&key) {
            return;
        }
        flight.found.insert(key, contents);
        if !left.is_empty() {
            return;
        }
        flight.write();
        if flight.writes.is_empty() {
            return self.succeed(cx, number);
        }
        let keys = flight.writes.keys().copied().collect();
        flight.phase = Phase::Locking(keys, start.next());
        self.ask(cx, number);
    }

    fn prewritten(&mut self, cx: &mut Cx<'_>, start: Timestamp, key: Key, answer: Prewrite) {
        let mode = self.config.commit;
        let Some((number, flight)) = self.flight(start) else { return };
        let Phase::Locking(left, at_least) = &mut flight.phase else { return };
        match answer {
            Prewrite::Locked(earliest) => {
                *at_least = earliest.max(*at_least);
                left.remove(&key);
            }
            Prewrite::Committed(commit) => {
                let keys = flight.writes.keys().copied().collect();
                return self.commit_all(cx, number, (commit, keys));
            }
            Prewrite::Conflict => return self.conflict(cx, number),
        }
        if !left.is_empty() {
            return;
        }
        let commit = *at_least;
        match mode {
            CommitMode::Async => {
                let keys = flight.writes.keys().copied().collect();
                self.commit_all(cx, number, (commit, keys));
            }
            CommitMode::Primary => {
                self.numbers += 1;
                let question = self.numbers;
                if let Some((_, flight)) = self.flight(start) {
                    flight.phase = Phase::Stamping(question);
                }
                self.ask(cx, number);
            }
        }
    }

    /// Handles the primary's commit response. The commit fails if another worker found the lock
    /// expired and rolled it back.
    fn committed(&mut self, cx: &mut Cx<'_>, start: Timestamp, committed: bool) {
        let Some((number, flight)) = self.flight(start) else { return };
        let Phase::Committing(commit) = flight.phase else { return };
        let others = flight.writes.keys().copied().skip(1).collect();
        match committed {
            true => self.commit_all(cx, number, (commit, others)),
            false => self.conflict(cx, number),
        }
    }

    /// Sends commit requests for `keys` and replies to the client of a committed transaction. If a
    /// request is lost, lock resolution commits that key later.
    fn commit_all(&mut self, cx: &mut Cx<'_>, number: u64, (commit, keys): (Timestamp, Vec<Key>)) {
        let start = self.flights[&number].start;
        for key in keys {
            cx.send(store_of(cx, key), Message::Commit(key, start, commit));
        }
        cx.mark("committed");
        self.succeed(cx, number);
    }

    fn succeed(&mut self, cx: &mut Cx<'_>, number: u64) {
        let flight = self.end(cx, number);
        cx.sample("attempts", u64::from(flight.attempt));
        let reply = flight.request.reply(flight.answer());
        self.reply(cx, flight.client, reply);
    }

    /// Rolls back a conflicting transaction and restarts it with a new start timestamp, up to the
    /// attempt limit.
    fn conflict(&mut self, cx: &mut Cx<'_>, number: u64) {
        let Flight { client, request, attempt, start, writes, .. } = self.end(cx, number);
        cx.mark("conflict");
        for key in writes.keys() {
            cx.send(store_of(cx, *key), Message::Rollback(*key, start));
        }
        if attempt < self.config.attempts.get() {
            return self.begin(cx, client, request, attempt + 1);
        }
        let reply = self.requests.failed(&request);
        self.reply(cx, client, reply);
    }

    fn end(&mut self, cx: &mut Cx<'_>, number: u64) -> Flight {
        cx.cancel_timer(Timer::Retry(number));
        let flight = self.flights.remove(&number).expect("a transaction ends once");
        self.starts.remove(&flight.start);
        flight
    }

    fn reply(&mut self, cx: &mut Cx<'_>, client: NodeId, reply: Reply<ListAppend>) {
        self.requests.remember(&reply);
        cx.send(client, Message::Tell(reply));
    }
}

impl Flight {
    /// Returns the primary key, which is the lowest written key.
    fn primary(&self) -> Key {
        *self.writes.first_key_value().expect("who commits writes").0
    }

    fn claim(&self, key: Key, mode: CommitMode) -> Claim {
        let (primary, asynchronous) = (self.primary(), mode == CommitMode::Async);
        let others = match asynchronous && key == primary {
            true => self.writes.keys().copied().skip(1).collect(),
            false => Vec::new(),
        };
        Claim { start: self.start, primary, others, asynchronous }
    }

    /// Computes the new value of each written key by applying the appends to the values read.
    fn write(&mut self) {
        for step in &self.request.operation().0 {
            if let TransactStep::Write { key, value } = step {
                let found = || self.found.get(key).cloned().unwrap_or_default();
                self.writes.entry(*key).or_insert_with(found).push(*value);
            }
        }
    }

    /// Returns the result of each read step, including the transaction's own earlier writes.
    fn answer(&self) -> TransactAnswer<List> {
        let (mut now, mut found) = (self.found.clone(), Vec::new());
        for step in &self.request.operation().0 {
            match step {
                TransactStep::Read { key } => found.push(now.get(key).cloned().unwrap_or_default()),
                TransactStep::Write { key, value } => now.entry(*key).or_default().push(*value),
            }
        }
        TransactAnswer { found }
    }
}
