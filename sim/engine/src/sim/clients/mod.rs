//! Simulated clients: scheduling of operations, timeouts, retries and redirects.
//!
//! Invariant: a client's operations depend only on its own random stream and the responses it
//! received, or only on its list in the plan. The choice of node and the retry backoff depend on
//! the operation's sequence number and attempt.

mod arrivals;
mod calm;
mod extension;
mod listed;
mod operations;

pub(super) use operations::{AnswerOf, OperationOf, Operations};

use super::What;
use super::core::Core;
use super::progress::Waiting;
use crate::clock::Clock;
use crate::decider::Decider;
use crate::event::EventKind;
use crate::ids::{EventId, NodeId, Time, WallTime};
use crate::plan::Plan;
use crate::reused::{Reused, reusable};
use crate::scenario::roster::Roster;
use crate::scenario::tables::{Arrivals, Retry, Workload};
use crate::stream::{Stream, StreamKind};
use crate::units::Span;
use arrivals::NextListed;
use listed::Start;
use squall_check::{Kind, Process};
use std::collections::VecDeque;

/// The state of all clients in a run, with protocol-independent metadata about their operations.
pub(in crate::sim) struct Clients {
    clients: Vec<Client>,
    /// The invoked operations, in invocation order.
    calls: Reused<Call>,
    /// Number of operations that the workload invoked, set when it stops. Later operations belong
    /// to the run's extension.
    workload_calls: Option<usize>,
}

struct Client {
    stream_id: u64,
    stream: Stream,
    /// Total number of operations to generate, or `None` for no limit.
    left: Option<u64>,
    drawn: u64,
    /// Start conditions of the remaining operations listed in the plan.
    listed: Option<VecDeque<Start>>,
    lanes: Vec<Lane>,
    /// Whether an arrival is waiting for the in-flight operation to end (`workload.one_at_a_time`).
    deferred: bool,
    /// The lane of the most recent operation.
    lane: u32,
    /// Number of messages that the client has sent.
    sent: u64,
    clock: Clock,
    /// The most recent timestamp that the client issued.
    stamped: WallTime,
    /// The node that last responded to the client, or to which the client was redirected.
    last: Option<NodeId>,
    /// The node to which the client sent its most recent request.
    asked: Option<NodeId>,
    /// Set if the client abandoned operations in the calm and has had no response since. Holds the
    /// time at which the first began waiting and the history index of the last.
    given_up: Option<(Time, usize)>,
}

/// A sequential process within a client, with at most one operation in flight.
#[derive(Default)]
struct Lane {
    number: u64,
    ongoing: Option<Ongoing>,
    /// The time since which the lane has been waiting for a response, including earlier abandoned
    /// operations, and the history index of the in-flight operation.
    waiting: Option<(Time, usize)>,
    /// Sequence number of the queue entry that starts the next operation, or 0 if there is none.
    begins: u64,
    /// Time of the next wake-up for the in-flight operation. `wake_sequence` is its queue sequence
    /// number.
    wake_at: Time,
    wake_as: u64,
    /// Sequence number of the queue entry that will wake the lane, or 0 if there is none. The entry
    /// is due at `entry_at`.
    entry: u64,
    entry_at: Time,
}

/// An operation that has been invoked and has not ended.
struct Ongoing {
    /// Index of the operation in the history.
    place: usize,
    invoked_at: Time,
    attempt: u32,
    /// Number of requests sent in the current attempt, including redirects.
    tries: u32,
    deadline: Time,
    next: Next,
}

/// The action that a lane takes when it wakes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Next {
    /// Times out the current attempt.
    TimeOut,
    /// Resends the request within the current attempt.
    AskAgain,
    /// Starts the next attempt.
    Retry,
}

/// Metadata of an operation in the history, excluding its arguments and result.
#[derive(Debug)]
pub(in crate::sim) struct Call {
    pub(in crate::sim) process: Process,
    /// The event that invoked the operation.
    pub(in crate::sim) called: EventId,
    pub(in crate::sim) called_at: Time,
    /// The event that delivered a successful response, or the invocation event if there was none.
    pub(in crate::sim) settled: EventId,
    /// Time at which the operation ended with any outcome, or its invocation time if it has not
    /// ended.
    pub(in crate::sim) ended_at: Time,
    /// Whether the operation was invoked independently of the completion of earlier operations.
    arrived: bool,
    /// Index of the operation's kind in the model, if the operation was generated rather than
    /// listed.
    kind: Option<u16>,
}

reusable!(Call);

/// The outcome of a client operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Ended {
    /// The given participant reported that the operation took effect.
    Ok(NodeId),
    Failed,
    /// The response reported that the outcome is unknown.
    Unknown,
    /// The client gave up without receiving a response.
    GivenUp,
}

/// The action that the protocol-specific code must take after a lane wakes.
pub(super) enum Woken {
    Nothing,
    /// Invoke the lane's next operation.
    Calls,
    /// Resend the request, with the given retry event as its cause.
    Asks(EventId),
}

/// The parameters of a single client request.
pub(super) struct Question {
    pub(super) process: Process,
    /// Sequence number of the operation within its process.
    pub(super) number: u64,
    pub(super) place: usize,
    pub(super) stream_id: u64,
    /// An id that distinguishes this request from all other requests of the client.
    pub(super) attempt: u64,
    /// The node to which the client was redirected, or that last responded to it.
    pub(super) last: Option<NodeId>,
    /// Time at which the attempt times out.
    pub(super) deadline: Time,
    /// The current reading of the client's wall clock.
    pub(super) wall_clock: WallTime,
    pub(super) stamped: WallTime,
}

/// The source of a client's next operation.
pub(super) enum Source {
    /// The client has no more operations.
    Nowhere,
    /// The operation is taken from the plan's list.
    List,
    /// An operation of the kind with this index is generated at random.
    Draw(usize),
}

/// Maximum number of redirects in one attempt.
const REFERRALS: u32 = 16;

impl Clients {
    pub(super) fn new(plan: &Plan, roster: &Roster, decider: &mut dyn Decider) -> Clients {
        let count = u64::from(roster.client_count());
        let share = |index: u64| {
            let operations = plan.workload.operations?;
            Some(operations / count + u64::from(index < operations % count))
        };
        let clients = roster.clients().map(|id| {
            let stream_id = roster.stream_id(id);
            Client {
                stream_id,
                stream: decider.stream(StreamKind::Workload, stream_id),
                left: share(id.index() as u64),
                drawn: 0,
                listed: listed::starts(plan, id.index()),
                lanes: Vec::new(),
                deferred: false,
                lane: 0,
                sent: 0,
                clock: Clock::drawn(decider.stream(StreamKind::Clock, stream_id), &plan.clocks),
                stamped: WallTime::ZERO,
                last: None,
                asked: None,
                given_up: None,
            }
        });
        Clients { clients: clients.collect(), calls: Reused::default(), workload_calls: None }
    }

    pub(super) fn count(&self) -> usize {
        self.clients.len()
    }

    /// Returns the invoked operations in invocation order.
    pub(in crate::sim) fn calls(&self) -> &[Call] {
        &self.calls
    }

    /// Returns the number of operations in flight.
    pub(super) fn outstanding(&self) -> u64 {
        let lanes = self.clients.iter().flat_map(|client| &client.lanes);
        lanes.filter(|lane| lane.ongoing.is_some()).count() as u64
    }

    /// Returns the history index of the oldest operation in flight.
    pub(in crate::sim) fn oldest(&self) -> Option<usize> {
        let lanes = self.clients.iter().flat_map(|client| &client.lanes);
        lanes.filter_map(|lane| Some(lane.ongoing.as_ref()?.place)).min()
    }

    pub(super) fn clock(&mut self, client: usize) -> &mut Clock {
        &mut self.clients[client].clock
    }

    /// Returns the node to which the client sent its most recent request.
    pub(super) fn last_asked(&self, client: usize) -> Option<NodeId> {
        self.clients[client].asked
    }

    /// Records the recipient of a client's request and the latest timestamp that the client issued.
    pub(super) fn note_asked(&mut self, client: u32, whom: NodeId, stamped: WallTime) {
        let state = &mut self.clients[client as usize];
        state.asked = (!whom.is_client()).then_some(whom);
        state.stamped = stamped;
    }

    /// Allocates a sequence number for the client's next message. Returns the client's stream id
    /// and that number.
    pub(super) fn next_message(&mut self, id: NodeId) -> (u64, u64) {
        let client = &mut self.clients[id.index()];
        client.sent += 1;
        (client.stream_id, client.sent - 1)
    }

    /// Counts a newly generated operation. Returns the client's random stream and the number of
    /// operations generated before it.
    pub(super) fn next_draw(&mut self, client: u32) -> (&mut Stream, u64) {
        let client = &mut self.clients[client as usize];
        client.drawn += 1;
        (&mut client.stream, client.drawn - 1)
    }

    /// Returns the lane whose in-flight operation matches a reply, or `None` if the reply is stale
    /// or is meant for another client.
    pub(super) fn awaits(&self, id: NodeId, process: Process, number: u64) -> Option<u32> {
        let lane = process.lane.wrapping_sub(1);
        let state = self.clients[id.index()].lanes.get(lane as usize)?;
        let current = state.ongoing.is_some() && state.number == number;
        (current && process.client as usize == id.index() + 1).then_some(lane)
    }

    fn lane(&mut self, client: u32, lane: u32) -> &mut Lane {
        let lanes = &mut self.clients[client as usize].lanes;
        while lanes.len() <= lane as usize {
            lanes.push(Lane::default());
        }
        &mut lanes[lane as usize]
    }
}

impl Core {
    /// Chooses the source of a client's next operation. A client that needs an extra operation in
    /// the calm may exceed its quota.
    pub(super) fn next_operation(&mut self, client: u32, kinds: &[Kind]) -> Source {
        if self.extension.is_active() {
            return Source::Nowhere;
        }
        let owed = self.owes_operation(client);
        let state = &mut self.clients.clients[client as usize];
        if let Some(listed) = &mut state.listed {
            state.drawn += 1;
            return if listed.pop_front().is_some() { Source::List } else { Source::Nowhere };
        }
        let spent = state.left.is_some_and(|left| state.drawn >= left);
        if (spent && !owed) || kinds.is_empty() {
            return Source::Nowhere;
        }
        let kind = state.stream.weighted_by(weights(&self.plan.workload, kinds, self.now));
        Source::Draw(kind)
    }

    /// Records the kind of the most recently invoked operation and counts it in the statistics.
    pub(super) fn count_call(&mut self, kind: usize) {
        self.stats.kind(kind).called += 1;
        if let Some(call) = self.clients.calls.last_mut() {
            call.kind = u16::try_from(kind).ok();
        }
    }

    /// Counts the operation at `index` in the history as a success for its kind.
    pub(super) fn count_success(&mut self, index: usize, is_read_only: bool) {
        if let Some(kind) = self.clients.calls[index].kind {
            let stats = self.stats.kind(usize::from(kind));
            stats.ok += 1;
            stats.read_only += u64::from(is_read_only);
        }
    }

    /// Handles a queue entry of a lane that has become due.
    pub(super) fn wake_lane(
        &mut self,
        client: u32,
        lane: u32,
        entry: u64,
        decider: &mut dyn Decider,
    ) -> Woken {
        let state = self.clients.lane(client, lane);
        if state.begins == entry {
            state.begins = 0;
            if self.keeps_operation(client) {
                self.begin_at(client, lane, self.storm_end());
                return Woken::Nothing;
            }
            return Woken::Calls;
        }
        if state.entry != entry {
            return Woken::Nothing;
        }
        state.entry = 0;
        let Some(ongoing) = &mut state.ongoing else { return Woken::Nothing };
        if state.wake_at > self.now {
            let (at, sequence) = (state.wake_at, state.wake_as);
            (state.entry, state.entry_at) = (sequence, at);
            self.schedule_as(at, sequence, What::Lane { client, lane });
            return Woken::Nothing;
        }
        match ongoing.next {
            Next::TimeOut => {
                self.time_out(client, lane, decider);
                return Woken::Nothing;
            }
            Next::AskAgain => {}
            Next::Retry => {
                self.stats.retries += 1;
                ongoing.attempt += 1;
                ongoing.tries = 0;
                ongoing.deadline = self.now + self.plan.workload.timeout;
            }
        }
        Woken::Asks(self.ask_again(client, lane))
    }

    /// Schedules the start of a lane's next operation at time `at`.
    fn begin_at(&mut self, client: u32, lane: u32, at: Time) {
        let sequence = self.schedule(at, What::Lane { client, lane });
        self.clients.lane(client, lane).begins = sequence;
    }

    /// Schedules a wake-up for the lane's in-flight operation. If a queue entry is already due no
    /// later than `at`, that entry is reused and requeued with the sequence number allocated here.
    pub(super) fn wake_at(&mut self, client: u32, lane: u32, at: Time) {
        let sequence = self.next_sequence();
        let state = self.clients.lane(client, lane);
        (state.wake_at, state.wake_as) = (at, sequence);
        if state.entry != 0 && state.entry_at <= at {
            return;
        }
        (state.entry, state.entry_at) = (sequence, at);
        self.schedule_as(at, sequence, What::Lane { client, lane });
    }

    /// Records that `event` invoked a new operation on a client's lane.
    pub(super) fn begin_operation(&mut self, client: u32, lane: u32, event: EventId) {
        let now = self.now;
        let place = self.clients.calls.len();
        self.clients.calls.push(Call {
            process: Process { client: client + 1, lane: lane + 1 },
            called: event,
            called_at: now,
            settled: event,
            ended_at: now,
            arrived: false,
            kind: None,
        });
        self.stats.called += 1;
        self.service_wanted();
        let deadline = now + self.plan.workload.timeout;
        let given_up = self.clients.clients[client as usize].given_up.take();
        let state = self.clients.lane(client, lane);
        state.number += 1;
        state.waiting = Some((given_up.map_or(now, |(since, _)| since), place));
        state.ongoing = Some(Ongoing {
            place,
            invoked_at: now,
            attempt: 1,
            tries: 0,
            deadline,
            next: Next::TimeOut,
        });
    }

    /// Schedules the client's next listed operation if it has a fixed start time.
    pub(super) fn follow_list(&mut self, client: u32, lane: u32) {
        self.clients.clients[client as usize].lane = lane;
        if let NextListed::At(at) = self.clients.next_listed(client) {
            self.arrive_at(client, at);
        }
    }

    /// Emits the event for a resent request, after a redirect or a retry.
    fn ask_again(&mut self, client: u32, lane: u32) -> EventId {
        let id = NodeId::client(client);
        self.emit(Some(id), EventKind::Retry, EventId::BEGINNING, lane, None)
    }

    /// Builds the parameters of the next request for the lane's in-flight operation.
    pub(super) fn question(
        &mut self,
        client: u32,
        lane: u32,
        referred: Option<NodeId>,
    ) -> Question {
        let state = &mut self.clients.clients[client as usize];
        let (stream_id, last) = (state.stream_id, referred.or(state.last));
        let (wall_clock, stamped) = (state.clock.wall(self.now), state.stamped);
        let Lane { number, ongoing, .. } = &mut state.lanes[lane as usize];
        let ongoing = ongoing.as_mut().expect("a request requires an in-flight operation");
        ongoing.tries += 1;
        ongoing.next = Next::TimeOut;
        let tries = u64::from(ongoing.attempt) * 64 + u64::from(ongoing.tries);
        Question {
            process: Process { client: client + 1, lane: lane + 1 },
            number: *number,
            place: ongoing.place,
            stream_id,
            attempt: *number << 24 | u64::from(lane) << 14 | tries & 0x3fff,
            last,
            deadline: ongoing.deadline,
            wall_clock,
            stamped,
        }
    }

    /// Handles the timeout of an attempt by scheduling a retry or abandoning the operation.
    fn time_out(&mut self, client: u32, lane: u32, decider: &mut dyn Decider) {
        let id = NodeId::client(client);
        let event = self.emit(Some(id), EventKind::TimedOut, EventId::BEGINNING, lane, None);
        let retry = &self.plan.workload.retry;
        let state = &mut self.clients.clients[client as usize];
        state.last = None;
        let Lane { number, ongoing, .. } = &mut state.lanes[lane as usize];
        let ongoing = ongoing.as_mut().expect("only an in-flight operation can time out");
        if ongoing.attempt >= retry.attempts {
            self.end_operation(client, lane, Ended::GivenUp, event);
            return;
        }
        ongoing.next = Next::Retry;
        let count = *number << 24 | u64::from(lane) << 14 | u64::from(ongoing.attempt);
        let word = decider.client_words(state.stream_id, !count)[0];
        let wait = backoff(retry, ongoing.attempt, word);
        self.wake_at(client, lane, self.now + wait);
    }

    /// Handles a redirect from node `from`. If the client resends immediately, returns the new
    /// destination and the retry event.
    pub(super) fn refer(
        &mut self,
        client: u32,
        lane: u32,
        to: Option<NodeId>,
        from: NodeId,
    ) -> Option<(NodeId, EventId)> {
        let soon = self.now + self.plan.workload.retry.backoff.low;
        let state = &mut self.clients.clients[client as usize];
        let ongoing = state.lanes[lane as usize].ongoing.as_mut();
        let ongoing = ongoing.expect("only an in-flight operation can be redirected");
        if ongoing.tries > REFERRALS || ongoing.next == Next::Retry {
            return None;
        }
        if let Some(node) = to
            && node != from
        {
            state.last = Some(node);
            return Some((node, self.ask_again(client, lane)));
        }
        state.last = None;
        if soon < ongoing.deadline {
            ongoing.next = Next::AskAgain;
            self.wake_at(client, lane, soon);
        } else {
            ongoing.next = Next::TimeOut;
        }
        None
    }

    /// Ends the lane's in-flight operation and returns its index in the history.
    pub(super) fn end_operation(
        &mut self,
        client: u32,
        lane: u32,
        ended: Ended,
        event: EventId,
    ) -> usize {
        let state = &mut self.clients.clients[client as usize];
        if let Ended::Ok(from) = ended {
            state.last = Some(from);
        }
        let state = &mut state.lanes[lane as usize];
        let ongoing = state.ongoing.take().expect("only an in-flight operation can end");
        if let Some((since, place)) = state.waiting.take() {
            let waiting = Waiting { since, client, place };
            match ended {
                Ended::GivenUp => self.give_up(waiting),
                Ended::Ok(_) | Ended::Failed | Ended::Unknown => self.answered(waiting, event),
            }
        }
        self.service_ended(ended != Ended::GivenUp);
        let call = &mut self.clients.calls[ongoing.place];
        call.ended_at = self.now;
        self.stats.last_operation_end = self.now;
        match ended {
            Ended::Ok(_) => {
                call.settled = event;
                let latency = self.now.since(ongoing.invoked_at);
                self.stats.ok += 1;
                self.stats.first_success.get_or_insert(self.now);
                self.stats.good += u64::from(latency <= self.plan.workload.timeout);
                self.stats.latency.add(latency.as_nanos());
                self.ledger.latency(latency.as_nanos());
            }
            Ended::Failed => self.stats.failed += 1,
            Ended::Unknown | Ended::GivenUp => self.stats.unknown += 1,
        }
        self.begin_next(client, lane, ongoing.invoked_at);
        ongoing.place
    }

    /// Schedules the lane's next operation if it was waiting for the previous operation to end.
    fn begin_next(&mut self, client: u32, lane: u32, invoked_at: Time) {
        if std::mem::take(&mut self.clients.clients[client as usize].deferred) {
            return self.arrive_at(client, self.now);
        }
        let last = self.clients.clients[client as usize].lane;
        let next = self.clients.next_listed(client);
        let begins = match next {
            NextListed::None => lane == 0 && self.arrivals() == Arrivals::Closed,
            NextListed::Following(_) => lane == last,
            NextListed::At(_) | NextListed::End => false,
        };
        if begins || self.owes_operation(client) {
            let earliest = match (&next, self.plan.workload.pace) {
                (NextListed::None, Some(pace)) if self.now <= invoked_at + pace.low => {
                    invoked_at + self.clients.clients[client as usize].stream.span(pace)
                }
                _ => next.earliest(),
            };
            self.begin_at(client, lane, earliest.max(self.now));
        }
    }
}

/// Returns the weight of each operation kind at time `at`.
fn weights(workload: &Workload, kinds: &[Kind], at: Time) -> impl Iterator<Item = u32> + Clone {
    let phase = workload.phases.iter().rev().find(|phase| {
        let begin = Time::ZERO + phase.at;
        (begin..begin + phase.lasts).contains(&at) && !phase.mix.is_empty()
    });
    let mix = phase.map_or(&workload.mix, |phase| &phase.mix);
    kinds.iter().map(|kind| {
        if mix.is_empty() { kind.weight } else { mix.get(kind.name).copied().unwrap_or(0) }
    })
}

/// Returns the delay after attempt number `attempt`, sampled uniformly between zero and a cap. The
/// cap starts at the low end of the range and doubles with each attempt up to the high end (full
/// jitter, as in "Exponential Backoff and Jitter", AWS Architecture Blog 2015).
fn backoff(retry: &Retry, attempt: u32, word: u32) -> Span {
    let doubled = retry.backoff.low * (1u64 << (attempt - 1).min(32));
    let most = doubled.min(retry.backoff.high).as_nanos();
    Span::nanos(((u128::from(word) * (u128::from(most) + 1)) >> 32) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::decider::Seeded;
    use crate::sim::core::tests::core;
    use std::fmt::Write;

    const KINDS: &[Kind] = &[Kind { name: "read", weight: 1 }];

    /// Runs one client that gets no response other than the optional `redirect`. Returns a log of
    /// its events with times in milliseconds.
    fn unanswered(workload: &str, referral: Option<Option<NodeId>>) -> String {
        let mut run = core(&format!("[cluster]\nnodes = 2\nclients = 1\n[workload]\n{workload}"));
        let mut decider = Seeded::with(1);
        run.schedule_clients();
        while run.queue.next_at().is_some() {
            let due = *run.queue.first();
            run.queue.pop();
            run.now = due.at;
            let What::Lane { client, lane } = due.what else { continue };
            let mut asked = match run.wake_lane(client, lane, due.sequence, &mut decider) {
                Woken::Nothing => false,
                Woken::Asks(_) => true,
                Woken::Calls => {
                    let drawn = matches!(run.next_operation(client, KINDS), Source::Draw(0));
                    if drawn {
                        run.clients.next_draw(client);
                        let id = Some(NodeId::client(client));
                        let event = run.emit(id, EventKind::Invoke, EventId::BEGINNING, (), None);
                        run.begin_operation(client, lane, event);
                    }
                    drawn
                }
            };
            while std::mem::take(&mut asked) {
                let deadline = run.question(client, lane, None).deadline;
                run.wake_at(client, lane, deadline);
                if let Some(to) = referral {
                    asked = run.refer(client, lane, to, NodeId::node(0)).is_some();
                }
            }
        }
        let mut log = String::new();
        for event in &run.happened {
            let millis = event.at.as_nanos() / 1_000_000;
            write!(log, "{millis} {}, ", event.describe()).expect("writing succeeds");
        }
        log
    }

    #[test]
    fn a_client_asks_as_often_as_it_may_and_goes_on() {
        let workload = "operations = 2\ntimeout = '100ms'
                        retry = { attempts = 2, backoff = '0s..0s' }";
        assert_eq!(
            unanswered(workload, None),
            "0 asks , 100 times out, 100 asks again, 200 times out, \
             200 asks , 300 times out, 300 asks again, 400 times out, "
        );
    }

    #[test]
    fn a_client_that_is_sent_elsewhere_waits_a_little_and_one_that_is_sent_round_stops() {
        let workload = "operations = 1\ntimeout = '100ms'
                        retry = { attempts = 1, backoff = '40ms..40ms' }";
        let somewhere = unanswered(workload, Some(None));
        assert_eq!(somewhere, "0 asks , 40 asks again, 80 asks again, 100 times out, ");
        let round = unanswered(workload, Some(Some(NodeId::node(1))));
        assert_eq!(round.matches("0 asks again").count(), REFERRALS as usize);
        assert!(round.ends_with("100 times out, "), "{round}");
    }

    #[test]
    fn a_client_waits_up_to_twice_as_long_after_each_attempt() {
        let backoff_range = crate::units::SpanRange::new(Span::millis(10), Span::millis(50));
        let retry = Retry { attempts: 9, backoff: backoff_range };
        let longest = [1, 2, 3, 4, 9].map(|attempt| backoff(&retry, attempt, u32::MAX));
        assert_eq!(longest, [10, 20, 40, 50, 50].map(Span::millis));
        assert_eq!(backoff(&retry, 3, 0), Span::ZERO);
    }
}
