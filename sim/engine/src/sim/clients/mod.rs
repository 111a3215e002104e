//! Simulated clients: scheduling of operations, timeouts, retries and redirects.
//!
//! Invariant: if the plan lists a client's operations, they depend only on that list. Otherwise
//! they depend only on the client's own random stream and the responses it received. The choice of
//! node and the retry backoff depend on the operation's sequence number and attempt.

mod arrivals;
mod calm;
mod extension;
mod listed;
mod operations;

pub(super) use operations::{AnswerOf, OperationOf, Operations};

use super::Scheduled;
use super::checks::progress::WaitingOperation;
use super::core::Core;
use crate::api::decider::Decider;
use crate::api::event::EventKind;
use crate::base::ids::{EventId, NodeId, Time, WallTime};
use crate::base::reused::{PooledVec, reusable};
use crate::base::stream::{Stream, StreamKind};
use crate::base::units::Span;
use crate::config::plan::Plan;
use crate::config::scenario::roster::Roster;
use crate::config::scenario::tables::{Arrivals, Retry, Workload};
use crate::env::clock::Clock;
use arrivals::NextListedStart;
use listed::StartCondition;
use squall_check::{Kind, Process};
use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

/// The state of all clients in a run, with protocol-independent metadata about their operations.
pub(in crate::sim) struct Clients {
    clients: Vec<Client>,
    /// The invoked operations, in invocation order.
    calls: PooledVec<CallRecord>,
    /// Number of operations that the workload invoked, set when it stops. Later operations belong
    /// to the run's extension.
    workload_calls: Option<usize>,
}

struct Client {
    stream_id: u64,
    stream: Stream,
    /// Total number of operations to generate, or `None` for no limit.
    quota: Option<u64>,
    generated: u64,
    /// Start conditions of the remaining operations listed in the plan.
    listed: Option<VecDeque<StartCondition>>,
    lanes: Vec<Lane>,
    /// A superset of the free lanes. A busy lane is removed once it reaches the top of the heap.
    free_lanes: BinaryHeap<Reverse<u32>>,
    /// Whether an arrival is waiting for the in-flight operation to end (`workload.one_at_a_time`).
    deferred: bool,
    /// The concurrency slot of the client's most recent operation.
    lane: u32,
    /// Number of messages that the client has sent.
    sent: u64,
    clock: Clock,
    /// The most recent timestamp that the client issued.
    last_timestamp: WallTime,
    /// The node that last responded to the client, or to which the client was redirected.
    preferred_node: Option<NodeId>,
    /// The node to which the client sent its most recent request.
    last_contacted: Option<NodeId>,
    /// Set if the client abandoned operations in the fault-free final phase and has had no response
    /// since. The wait starts with the first abandoned operation, and has the history index of the
    /// last one.
    abandoned: Option<WaitingOperation>,
    /// When the client became idle. Set only while `abandoned` is set and nothing is in flight.
    idle_since: Option<Time>,
    /// Whether an operation has taken over `abandoned` since the last response.
    has_carried_wait: bool,
}

/// A client concurrency slot: a sequential process within a client, with at most one operation in
/// flight.
#[derive(Default)]
struct Lane {
    number: u64,
    pending: Option<PendingOperation>,
    /// The wait for the in-flight operation, which includes time spent on earlier operations that
    /// were abandoned.
    waiting: Option<WaitingOperation>,
    /// Sequence number of the queue entry that starts the next operation, or 0 if there is none.
    start_entry: u64,
    /// Time of the next wake-up for the in-flight operation. `wake_sequence` is its queue sequence
    /// number.
    wake_at: Time,
    wake_sequence: u64,
    /// Sequence number of the queue entry that will wake this slot, or 0 if there is none. The
    /// entry is due at `entry_at`.
    entry: u64,
    entry_at: Time,
    is_in_free_lanes: bool,
}

impl Client {
    /// Records that `lane` may have become free.
    fn release_lane(&mut self, lane: u32) {
        if !std::mem::replace(&mut self.lanes[lane as usize].is_in_free_lanes, true) {
            self.free_lanes.push(Reverse(lane));
        }
    }

    /// Returns the lowest lane with no operation in flight or scheduled. If all lanes are busy,
    /// returns the index for a new lane.
    fn first_free_lane(&mut self) -> u32 {
        while let Some(&Reverse(index)) = self.free_lanes.peek() {
            let lane = &mut self.lanes[index as usize];
            if lane.pending.is_none() && lane.start_entry == 0 {
                return index;
            }
            lane.is_in_free_lanes = false;
            self.free_lanes.pop();
        }
        self.lanes.len() as u32
    }
}

/// An operation that has been invoked and has not ended.
struct PendingOperation {
    /// Index of the operation in the history.
    index: usize,
    invoked_at: Time,
    attempt: u32,
    /// Number of requests sent in the current attempt, including redirects.
    tries: u32,
    deadline: Time,
    on_wake: WakeAction,
}

/// The action that a client concurrency slot takes when its wake-up time arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WakeAction {
    /// Times out the current attempt.
    TimeOut,
    /// Resends the request within the current attempt.
    Resend,
    /// Starts the next attempt.
    Retry,
}

/// Metadata of an operation in the history, excluding its arguments and result.
#[derive(Debug)]
pub(in crate::sim) struct CallRecord {
    pub(in crate::sim) process: Process,
    /// The event that invoked the operation.
    pub(in crate::sim) called: EventId,
    pub(in crate::sim) called_at: Time,
    /// The event that delivered a successful response, or the invocation event if there was none.
    pub(in crate::sim) settled: EventId,
    /// Time at which the operation ended with any outcome, or its invocation time if it has not
    /// ended.
    pub(in crate::sim) ended_at: Time,
    /// Whether the operation has ended. `ended_at` cannot tell, as an operation may take no time.
    pub(in crate::sim) has_ended: bool,
    /// Whether the operation was invoked independently of the completion of earlier operations.
    is_open_loop: bool,
    /// Whether the operation succeeded without a retry or a redirect.
    is_first_try_success: bool,
    /// Index of the operation's kind in the model, if the operation was generated rather than
    /// listed.
    kind: Option<u16>,
}

reusable!(CallRecord);

/// The outcome of a client operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OperationOutcome {
    /// The given participant reported that the operation took effect.
    Ok(NodeId),
    Failed,
    /// The response reported that the outcome is unknown.
    Unknown,
    /// The client gave up without receiving a response.
    Abandoned,
}

/// The action that the protocol-specific code must take after a client concurrency slot wakes.
pub(super) enum WakeResult {
    Nothing,
    /// Invoke the slot's next operation.
    Invoke,
    /// Resend the request, with the given retry event as its cause.
    Resend(EventId),
}

/// The parameters of a single client request.
pub(super) struct RequestParams {
    pub(super) process: Process,
    /// Sequence number of the operation within its process.
    pub(super) number: u64,
    pub(super) index: usize,
    pub(super) stream_id: u64,
    /// An id that distinguishes this request from all other requests of the client.
    pub(super) attempt: u64,
    /// The node to which the client was redirected, or that last responded to it.
    pub(super) preferred_node: Option<NodeId>,
    /// Time at which the attempt times out.
    pub(super) deadline: Time,
    /// The current reading of the client's wall clock.
    pub(super) wall_clock: WallTime,
    pub(super) last_timestamp: WallTime,
}

/// The source of a client's next operation.
pub(super) enum NextOperation {
    /// The client has no more operations.
    Exhausted,
    /// The operation is taken from the plan's list.
    Listed,
    /// An operation of the kind with this index is generated at random.
    Generate(usize),
}

/// Maximum number of redirects in one attempt.
const REDIRECTS_MAX: u32 = 16;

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
                quota: share(id.index() as u64),
                generated: 0,
                listed: listed::start_conditions(plan, id.index()),
                lanes: Vec::new(),
                free_lanes: BinaryHeap::new(),
                deferred: false,
                lane: 0,
                sent: 0,
                clock: Clock::sample(decider.stream(StreamKind::Clock, stream_id), &plan.clocks),
                last_timestamp: WallTime::ZERO,
                preferred_node: None,
                last_contacted: None,
                abandoned: None,
                idle_since: None,
                has_carried_wait: false,
            }
        });
        Clients { clients: clients.collect(), calls: PooledVec::default(), workload_calls: None }
    }

    pub(super) fn count(&self) -> usize {
        self.clients.len()
    }

    /// Returns the invoked operations in invocation order.
    pub(in crate::sim) fn calls(&self) -> &[CallRecord] {
        &self.calls
    }

    /// Returns the number of operations in flight.
    pub(super) fn outstanding(&self) -> u64 {
        let lanes = self.clients.iter().flat_map(|client| &client.lanes);
        lanes.filter(|lane| lane.pending.is_some()).count() as u64
    }

    /// Returns the history index of the oldest operation in flight.
    pub(in crate::sim) fn oldest_pending(&self) -> Option<usize> {
        let lanes = self.clients.iter().flat_map(|client| &client.lanes);
        lanes.filter_map(|lane| Some(lane.pending.as_ref()?.index)).min()
    }

    pub(super) fn clock_mut(&mut self, client: usize) -> &mut Clock {
        &mut self.clients[client].clock
    }

    /// Returns the node to which the client sent its most recent request.
    pub(super) fn last_contacted_node(&self, client: usize) -> Option<NodeId> {
        self.clients[client].last_contacted
    }

    /// Records the recipient of a client's request and the latest timestamp that the client issued.
    pub(super) fn record_request(&mut self, client: u32, to: NodeId, last_timestamp: WallTime) {
        let state = &mut self.clients[client as usize];
        state.last_contacted = (!to.is_client()).then_some(to);
        state.last_timestamp = last_timestamp;
    }

    /// Allocates a sequence number for the client's next message. Returns the client's stream id
    /// and that number.
    pub(super) fn next_message_id(&mut self, id: NodeId) -> (u64, u64) {
        let client = &mut self.clients[id.index()];
        client.sent += 1;
        (client.stream_id, client.sent - 1)
    }

    /// Counts a newly generated operation. Returns the client's random stream and the number of
    /// operations generated before it.
    pub(super) fn begin_generating(&mut self, client: u32) -> (&mut Stream, u64) {
        let client = &mut self.clients[client as usize];
        client.generated += 1;
        (&mut client.stream, client.generated - 1)
    }

    /// Returns the client concurrency slot whose in-flight operation matches a reply. Returns
    /// `None` if the reply is stale or is meant for another client.
    pub(super) fn lane_for_reply(&self, id: NodeId, process: Process, number: u64) -> Option<u32> {
        let lane = process.lane.wrapping_sub(1);
        let state = self.clients[id.index()].lanes.get(lane as usize)?;
        let current = state.pending.is_some() && state.number == number;
        (current && process.client as usize == id.index() + 1).then_some(lane)
    }

    /// Returns the event at which an operation succeeded, if its request was sent only once.
    pub(in crate::sim) fn first_try_success(
        &self,
        process: Process,
        number: u64,
    ) -> Option<EventId> {
        let client = self.clients.get((process.client as usize).checked_sub(1)?)?;
        let lane = client.lanes.get((process.lane as usize).checked_sub(1)?)?;
        let later_operations = usize::try_from(lane.number.checked_sub(number)?).ok()?;
        let mut calls = self.calls.iter().rev().filter(|call| call.process == process);
        let call = calls.nth(later_operations)?;
        call.is_first_try_success.then_some(call.settled)
    }

    fn lane(&mut self, client: u32, lane: u32) -> &mut Lane {
        let state = &mut self.clients[client as usize];
        while state.lanes.len() <= lane as usize {
            state.lanes.push(Lane::default());
            state.release_lane(state.lanes.len() as u32 - 1);
        }
        &mut state.lanes[lane as usize]
    }
}

impl Core {
    /// Chooses the source of a client's next operation. A client may exceed its quota if it needs
    /// an extra operation in the fault-free final phase.
    pub(super) fn next_operation(&mut self, client: u32, kinds: &[Kind]) -> NextOperation {
        if self.extension.is_active() {
            return NextOperation::Exhausted;
        }
        let needs_extra = self.needs_extra_operation(client);
        let state = &mut self.clients.clients[client as usize];
        if let Some(listed) = &mut state.listed {
            state.generated += 1;
            return if listed.pop_front().is_some() {
                NextOperation::Listed
            } else {
                NextOperation::Exhausted
            };
        }
        let exhausted = state.quota.is_some_and(|quota| state.generated >= quota);
        if (exhausted && !needs_extra) || kinds.is_empty() {
            return NextOperation::Exhausted;
        }
        let kind =
            state.stream.weighted_by(operation_weights(&self.plan.workload, kinds, self.now));
        NextOperation::Generate(kind)
    }

    /// Records the kind of the most recently invoked operation and counts it in the statistics.
    pub(in crate::sim) fn count_call(&mut self, kind: usize) {
        self.stats.kind_stats_mut(kind).called += 1;
        if let Some(call) = self.clients.calls.last_mut() {
            call.kind = u16::try_from(kind).ok();
        }
    }

    /// Counts the operation at `index` in the history as a success for its kind.
    pub(super) fn count_success(&mut self, index: usize, is_read_only: bool) {
        if let Some(kind) = self.clients.calls[index].kind {
            let stats = self.stats.kind_stats_mut(usize::from(kind));
            stats.ok += 1;
            stats.read_only += u64::from(is_read_only);
        }
    }

    /// Handles a due queue entry for a client concurrency slot.
    pub(super) fn wake_lane(
        &mut self,
        client: u32,
        lane: u32,
        entry: u64,
        decider: &mut dyn Decider,
    ) -> WakeResult {
        let state = self.clients.lane(client, lane);
        if state.start_entry == entry {
            state.start_entry = 0;
            self.clients.clients[client as usize].release_lane(lane);
            if self.must_wait_for_final_phase(client) {
                self.schedule_operation(client, lane, self.storm_end());
                return WakeResult::Nothing;
            }
            return WakeResult::Invoke;
        }
        if state.entry != entry {
            return WakeResult::Nothing;
        }
        state.entry = 0;
        let Some(pending) = &mut state.pending else { return WakeResult::Nothing };
        if state.wake_at > self.now {
            let (at, sequence) = (state.wake_at, state.wake_sequence);
            (state.entry, state.entry_at) = (sequence, at);
            self.schedule_with_sequence(at, sequence, Scheduled::Lane { client, lane });
            return WakeResult::Nothing;
        }
        match pending.on_wake {
            WakeAction::TimeOut => {
                self.handle_timeout(client, lane, decider);
                return WakeResult::Nothing;
            }
            WakeAction::Resend => {}
            WakeAction::Retry => {
                self.stats.retries += 1;
                pending.attempt += 1;
                pending.tries = 0;
                pending.deadline = self.now + self.plan.workload.timeout;
                let event = self.emit_retry(client, lane);
                self.ledger.record_client_setback("retries", self.stamp(event));
                return WakeResult::Resend(event);
            }
        }
        WakeResult::Resend(self.emit_retry(client, lane))
    }

    /// Schedules the next operation of a client concurrency slot to start at time `at`.
    fn schedule_operation(&mut self, client: u32, lane: u32, at: Time) {
        let sequence = self.schedule(at, Scheduled::Lane { client, lane });
        self.clients.lane(client, lane).start_entry = sequence;
    }

    /// Schedules a wake-up for the in-flight operation of a client concurrency slot. If the slot
    /// already has a queue entry that is due by `at`, no entry is added. The existing entry is
    /// later requeued with the sequence number allocated here.
    pub(super) fn schedule_wake(&mut self, client: u32, lane: u32, at: Time) {
        let sequence = self.next_sequence();
        let state = self.clients.lane(client, lane);
        (state.wake_at, state.wake_sequence) = (at, sequence);
        if state.entry != 0 && state.entry_at <= at {
            return;
        }
        (state.entry, state.entry_at) = (sequence, at);
        self.schedule_with_sequence(at, sequence, Scheduled::Lane { client, lane });
    }

    /// Records that `event` invoked a new operation in a client concurrency slot.
    pub(super) fn begin_operation(&mut self, client: u32, lane: u32, event: EventId) {
        let now = self.now;
        let index = self.clients.calls.len();
        self.clients.calls.push(CallRecord {
            process: Process { client: client + 1, lane: lane + 1 },
            called: event,
            called_at: now,
            settled: event,
            ended_at: now,
            has_ended: false,
            is_open_loop: false,
            is_first_try_success: false,
            kind: None,
        });
        self.stats.called += 1;
        self.on_operation_started();
        let deadline = now + self.plan.workload.timeout;
        let abandoned = self.clients.take_abandoned(client, now);
        self.clients.clients[client as usize].has_carried_wait |= abandoned.is_some();
        let own = WaitingOperation { since: now, idle: Span::ZERO, client, index };
        let state = self.clients.lane(client, lane);
        state.number += 1;
        state.waiting = Some(WaitingOperation { index, ..abandoned.unwrap_or(own) });
        state.pending = Some(PendingOperation {
            index,
            invoked_at: now,
            attempt: 1,
            tries: 0,
            deadline,
            on_wake: WakeAction::TimeOut,
        });
    }

    /// Schedules the client's next listed operation if it has a fixed start time.
    pub(super) fn schedule_next_listed(&mut self, client: u32, lane: u32) {
        self.clients.clients[client as usize].lane = lane;
        if let NextListedStart::At(at) = self.clients.next_listed_start(client) {
            self.schedule_arrival(client, at);
        }
    }

    /// Emits the event for a resent request, after a redirect or a retry.
    fn emit_retry(&mut self, client: u32, lane: u32) -> EventId {
        let id = NodeId::client(client);
        self.emit(Some(id), EventKind::Retry, EventId::BEGINNING, lane, None)
    }

    /// Builds the parameters of the next request for the in-flight operation of a client
    /// concurrency slot.
    pub(super) fn prepare_request(
        &mut self,
        client: u32,
        lane: u32,
        redirected_to: Option<NodeId>,
    ) -> RequestParams {
        let state = &mut self.clients.clients[client as usize];
        let (stream_id, last) = (state.stream_id, redirected_to.or(state.preferred_node));
        let (wall_clock, last_timestamp) = (state.clock.wall(self.now), state.last_timestamp);
        let Lane { number, pending, .. } = &mut state.lanes[lane as usize];
        let pending = pending.as_mut().expect("a request requires an in-flight operation");
        pending.tries += 1;
        pending.on_wake = WakeAction::TimeOut;
        let tries = u64::from(pending.attempt) * 64 + u64::from(pending.tries);
        RequestParams {
            process: Process { client: client + 1, lane: lane + 1 },
            number: *number,
            index: pending.index,
            stream_id,
            attempt: *number << 24 | u64::from(lane) << 14 | tries & 0x3fff,
            preferred_node: last,
            deadline: pending.deadline,
            wall_clock,
            last_timestamp,
        }
    }

    /// Handles the timeout of an attempt by scheduling a retry or abandoning the operation.
    fn handle_timeout(&mut self, client: u32, lane: u32, decider: &mut dyn Decider) {
        let id = NodeId::client(client);
        let event = self.emit(Some(id), EventKind::TimedOut, EventId::BEGINNING, lane, None);
        let retry = &self.plan.workload.retry;
        let state = &mut self.clients.clients[client as usize];
        state.preferred_node = None;
        let Lane { number, pending, .. } = &mut state.lanes[lane as usize];
        let pending = pending.as_mut().expect("only an in-flight operation can time out");
        if pending.attempt >= retry.attempts {
            self.end_operation(client, lane, OperationOutcome::Abandoned, event);
            return;
        }
        pending.on_wake = WakeAction::Retry;
        let count = *number << 24 | u64::from(lane) << 14 | u64::from(pending.attempt);
        let random_bits = decider.client_words(state.stream_id, !count)[0];
        let wait = backoff(retry, pending.attempt, random_bits);
        self.schedule_wake(client, lane, self.now + wait);
    }

    /// Handles a redirect from node `from`. If the client resends immediately, returns the new
    /// destination and the retry event.
    pub(super) fn handle_redirect(
        &mut self,
        client: u32,
        lane: u32,
        to: Option<NodeId>,
        from: NodeId,
    ) -> Option<(NodeId, EventId)> {
        let resend_at = self.now + self.plan.workload.retry.backoff.low;
        let state = &mut self.clients.clients[client as usize];
        let pending = state.lanes[lane as usize].pending.as_mut();
        let pending = pending.expect("only an in-flight operation can be redirected");
        if pending.tries > REDIRECTS_MAX || pending.on_wake == WakeAction::Retry {
            if let Some(to) = to.filter(|to| *to != from && pending.tries > REDIRECTS_MAX) {
                self.progress.record_redirect_loop(client, pending.index, self.now, [from, to]);
            }
            return None;
        }
        if let Some(node) = to
            && node != from
        {
            state.preferred_node = Some(node);
            return Some((node, self.emit_retry(client, lane)));
        }
        state.preferred_node = None;
        if resend_at < pending.deadline {
            pending.on_wake = WakeAction::Resend;
            self.schedule_wake(client, lane, resend_at);
        } else {
            pending.on_wake = WakeAction::TimeOut;
        }
        None
    }

    /// Ends the in-flight operation of a client concurrency slot and returns its index in the
    /// history.
    pub(super) fn end_operation(
        &mut self,
        client: u32,
        lane: u32,
        outcome: OperationOutcome,
        event: EventId,
    ) -> usize {
        let state = &mut self.clients.clients[client as usize];
        if let OperationOutcome::Ok(from) = outcome {
            state.preferred_node = Some(from);
        }
        state.release_lane(lane);
        let state = &mut state.lanes[lane as usize];
        let pending = state.pending.take().expect("only an in-flight operation can end");
        if let Some(waiting) = state.waiting.take() {
            match outcome {
                OperationOutcome::Abandoned => self.record_abandoned(waiting),
                OperationOutcome::Ok(_) | OperationOutcome::Failed | OperationOutcome::Unknown => {
                    self.record_completion(waiting, event)
                }
            }
        }
        self.on_operation_ended(outcome != OperationOutcome::Abandoned);
        let call = &mut self.clients.calls[pending.index];
        (call.ended_at, call.has_ended) = (self.now, true);
        self.stats.last_operation_end = self.now;
        match outcome {
            OperationOutcome::Ok(_) => {
                call.settled = event;
                call.is_first_try_success = pending.attempt == 1 && pending.tries == 1;
                let latency = self.now.since(pending.invoked_at);
                self.stats.ok += 1;
                self.stats.first_success.get_or_insert(self.now);
                self.stats.good += u64::from(latency <= self.plan.workload.timeout);
                self.stats.latency.add(latency.as_nanos());
                self.ledger.record_latency(latency.as_nanos(), self.stamp(event));
            }
            OperationOutcome::Failed => {
                self.stats.failed += 1;
                self.ledger.record_client_setback("failed", self.stamp(event));
            }
            OperationOutcome::Unknown | OperationOutcome::Abandoned => {
                self.stats.unknown += 1;
                self.ledger.record_client_setback("unknown", self.stamp(event));
            }
        }
        self.schedule_next_operation(client, lane, pending.invoked_at);
        pending.index
    }

    /// Schedules the next operation of a client concurrency slot, if that operation was waiting for
    /// the previous one to end.
    fn schedule_next_operation(&mut self, client: u32, lane: u32, invoked_at: Time) {
        if std::mem::take(&mut self.clients.clients[client as usize].deferred) {
            return self.schedule_arrival(client, self.now);
        }
        let last = self.clients.clients[client as usize].lane;
        let next = self.clients.next_listed_start(client);
        let should_start = match next {
            NextListedStart::None => lane == 0 && self.current_arrival_mode() == Arrivals::Closed,
            NextListedStart::Following(_) => lane == last,
            NextListedStart::At(_) | NextListedStart::End => false,
        };
        if should_start || self.needs_extra_operation(client) {
            let earliest = match (&next, self.plan.workload.pace) {
                (NextListedStart::None, Some(pace)) if self.now <= invoked_at + pace.low => {
                    invoked_at + self.clients.clients[client as usize].stream.span(pace)
                }
                _ => next.earliest_start(),
            };
            self.schedule_operation(client, lane, earliest.max(self.now));
        }
    }
}

/// Returns the weight of each operation kind at time `at`.
fn operation_weights(
    workload: &Workload,
    kinds: &[Kind],
    at: Time,
) -> impl Iterator<Item = u32> + Clone {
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
fn backoff(retry: &Retry, attempt: u32, random_bits: u32) -> Span {
    let doubled = retry.backoff.low * (1u64 << (attempt - 1).min(32));
    let cap = doubled.min(retry.backoff.high).as_nanos();
    Span::nanos(((u128::from(random_bits) * (u128::from(cap) + 1)) >> 32) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::decider::SeededDecider;
    use crate::sim::core::tests::test_core;
    use std::fmt::Write;

    const KINDS: &[Kind] = &[Kind { name: "read", weight: 1 }];

    /// Runs one client that gets no response other than the optional `redirect`. Returns a log of
    /// its events with times in milliseconds.
    fn run_client_without_responses(workload: &str, redirect: Option<Option<NodeId>>) -> String {
        let mut run =
            test_core(&format!("[cluster]\nnodes = 2\nclients = 1\n[workload]\n{workload}"));
        let mut decider = SeededDecider::from_seed(1);
        run.schedule_clients();
        while run.queue.next_at().is_some() {
            let due = *run.queue.first();
            run.queue.pop();
            run.now = due.at;
            let Scheduled::Lane { client, lane } = due.action else { continue };
            let mut should_send = match run.wake_lane(client, lane, due.sequence, &mut decider) {
                WakeResult::Nothing => false,
                WakeResult::Resend(_) => true,
                WakeResult::Invoke => {
                    let generated =
                        matches!(run.next_operation(client, KINDS), NextOperation::Generate(0));
                    if generated {
                        run.clients.begin_generating(client);
                        let id = Some(NodeId::client(client));
                        let event = run.emit(id, EventKind::Invoke, EventId::BEGINNING, (), None);
                        run.begin_operation(client, lane, event);
                    }
                    generated
                }
            };
            while std::mem::take(&mut should_send) {
                let deadline = run.prepare_request(client, lane, None).deadline;
                run.schedule_wake(client, lane, deadline);
                if let Some(to) = redirect {
                    should_send = run.handle_redirect(client, lane, to, NodeId::node(0)).is_some();
                }
            }
        }
        let mut log = String::new();
        for event in &run.events {
            let millis = event.at.as_nanos() / 1_000_000;
            write!(log, "{millis} {}, ", event.describe()).expect("writing succeeds");
        }
        log
    }

    #[test]
    fn client_starts_next_operation_after_exhausting_retries() {
        let workload = "operations = 2\ntimeout = '100ms'
                        retry = { attempts = 2, backoff = '0s..0s' }";
        assert_eq!(
            run_client_without_responses(workload, None),
            "0 invokes , 100 times out, 100 retries, 200 times out, \
             200 invokes , 300 times out, 300 retries, 400 times out, "
        );
    }

    #[test]
    fn client_delays_redirects_without_target_and_stops_redirect_loops() {
        let workload = "operations = 1\ntimeout = '100ms'
                        retry = { attempts = 1, backoff = '40ms..40ms' }";
        let without_hint = run_client_without_responses(workload, Some(None));
        assert_eq!(without_hint, "0 invokes , 40 retries, 80 retries, 100 times out, ");
        let redirect_loop = run_client_without_responses(workload, Some(Some(NodeId::node(1))));
        assert_eq!(redirect_loop.matches("0 retries").count(), REDIRECTS_MAX as usize);
        assert!(redirect_loop.ends_with("100 times out, "), "{redirect_loop}");
    }

    #[test]
    fn max_backoff_doubles_after_each_attempt() {
        let backoff_range = crate::base::units::SpanRange::new(Span::millis(10), Span::millis(50));
        let retry = Retry { attempts: 9, backoff: backoff_range };
        let longest = [1, 2, 3, 4, 9].map(|attempt| backoff(&retry, attempt, u32::MAX));
        assert_eq!(longest, [10, 20, 40, 50, 50].map(Span::millis));
        assert_eq!(backoff(&retry, 3, 0), Span::ZERO);
    }
}
