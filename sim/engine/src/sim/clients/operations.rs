//! The protocol-specific part of the clients. Each operation is generated or taken from the plan's
//! list, sent as a message, and completed by a response.

use super::{NextOperation, OperationOutcome, WakeResult};
use crate::api::current;
use crate::api::decider::Decider;
use crate::api::event::EventKind;
use crate::api::host::Host;
use crate::api::node::Node;
use crate::api::protocol::{Cluster, Protocol, Reply, ReplyStatus, RequestOf};
use crate::base::handler_tracker::Callback;
use crate::base::ids::{EventId, NodeId};
use crate::base::readable;
use crate::config::plan::{Plan, PlannedOperation};
use crate::sim::Sim;
use squall_check::{
    Completion, Generate, History, Kind, Model, Operation, OperationSource, Process,
};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

pub(in crate::sim) type OperationOf<P> = <<P as Protocol>::Model as Model>::Operation;
pub(in crate::sim) type AnswerOf<P> = <<P as Protocol>::Model as Model>::Answer;

/// Number of recent operations that are searched for a client's earlier responses. The limit keeps
/// the cost of generating an operation independent of the length of the run.
const HISTORY_LOOKBACK: usize = 1000;

/// The history of a run and the listed operations that are still to be invoked.
pub(in crate::sim) struct Operations<P: Protocol> {
    pub(in crate::sim) history: History<OperationOf<P>, AnswerOf<P>>,
    /// For each client, the operations listed in the plan that have not been invoked yet.
    listed: Vec<VecDeque<OperationOf<P>>>,
    configured_kinds: Option<Vec<Kind>>,
}

impl<P: Protocol> Operations<P> {
    pub(in crate::sim) fn new(plan: &Plan, config: &P::Config) -> Operations<P> {
        let read = |planned: &PlannedOperation| -> OperationOf<P> {
            let operation = serde::Deserialize::deserialize(&planned.operation);
            operation.expect("a plan's operations were checked when it was read")
        };
        let lists = plan.operations.as_deref().unwrap_or_default();
        let listed = lists.iter().map(|list| list.iter().map(read).collect()).collect();
        let configured_kinds = P::configured_operations(config);
        Operations { history: History::default(), listed, configured_kinds }
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Handles a due queue entry for a client concurrency slot.
    pub(in crate::sim) fn wake_lane(&mut self, client: u32, lane: u32, entry: u64) {
        match self.core.wake_lane(client, lane, entry, &mut self.decider) {
            WakeResult::Nothing => {}
            WakeResult::Invoke => {
                self.invoke_next_operation(client, lane);
            }
            WakeResult::Resend(event) => self.send_request(client, lane, None, event),
        }
    }

    /// Handles the arrival of an open-loop operation or of a listed operation with a fixed start
    /// time.
    pub(in crate::sim) fn handle_arrival(&mut self, client: u32) {
        let Some(lane) = self.core.admit_arrival(client) else { return };
        let index = self.operations.history.operations.len();
        if self.invoke_next_operation(client, lane) {
            self.core.record_arrival(client, index);
        }
    }

    /// Invokes a client's next operation in the given concurrency slot. Returns false if the client
    /// has no operations left.
    fn invoke_next_operation(&mut self, client: u32, lane: u32) -> bool {
        let id = NodeId::client(client);
        self.core.running = Some(id);
        readable::begin_callback();
        let next = self.next_operation(client);
        self.core.running = None;
        let Some((operation, kind)) = next else { return false };
        self.issue_operation(client, lane, operation);
        if let Some(kind) = kind {
            self.core.count_call(kind);
        }
        self.core.schedule_next_listed(client, lane);
        true
    }

    /// Adds an operation to the history and sends it. Returns the invocation event.
    pub(in crate::sim) fn issue_operation(
        &mut self,
        client: u32,
        lane: u32,
        operation: OperationOf<P>,
    ) -> EventId {
        let id = NodeId::client(client);
        let text = self.core.next_event_text(&format_args!("{operation}"));
        let event =
            self.core.emit(Some(id), EventKind::Invoke, EventId::BEGINNING, &operation, text);
        self.operations.history.operations.push(Operation {
            process: Process { client: client + 1, lane: lane + 1 },
            invoked: event.0,
            operation,
            completion: Completion::Unknown,
        });
        self.core.begin_operation(client, lane, event);
        self.send_request(client, lane, None, event);
        event
    }

    /// Returns the client's next operation and, if it was generated, the index of its kind.
    fn next_operation(&mut self, client: u32) -> Option<(OperationOf<P>, Option<usize>)> {
        let kinds = self.operations.configured_kinds.as_deref().unwrap_or(P::Model::KINDS);
        match self.core.next_operation(client, kinds) {
            NextOperation::Exhausted => None,
            NextOperation::Listed => {
                Some((self.operations.listed[client as usize].pop_front()?, None))
            }
            NextOperation::Generate(kind) => {
                let keys = self.core.plan.workload.keys;
                let (stream, index) = self.core.clients.begin_generating(client);
                let mut next_random = || stream.next_u32();
                let mut source =
                    OperationSource { word: &mut next_random, client: client + 1, index, keys };
                let before = self.operations.history.operations.iter().rev().take(HISTORY_LOOKBACK);
                let own = before.filter(|entry| entry.process.client == client + 1);
                let responses = own.filter_map(Operation::answer);
                let generated = P::Model::generate_after(kind, &mut source, responses);
                let history = &self.operations.history;
                let adapted =
                    self.host.adapt_operation(&self.config, generated, client + 1, history);
                Some((adapted, Some(kind)))
            }
        }
    }

    /// Sends a request for the in-flight operation of a client concurrency slot. The request goes
    /// to the redirect target, or else to the node that the protocol chooses.
    fn send_request(
        &mut self,
        client: u32,
        lane: u32,
        redirected_to: Option<NodeId>,
        event: EventId,
    ) {
        let id = NodeId::client(client);
        let params = self.core.prepare_request(client, lane, redirected_to);
        let operation = self.operations.history.operations[params.index].operation.clone();
        let request = RequestOf::new(params.process, params.number, operation);
        self.core.running = Some(id);
        let cluster = Cluster {
            membership: &self.core.membership,
            present: self.storm.members(),
            decider: RefCell::new(&mut self.decider),
            stream_id: params.stream_id,
            attempt: params.attempt,
            random_count: Cell::new(0),
            last: params.preferred_node,
            wall_clock: params.wall_clock,
            last_timestamp: Cell::new(params.last_timestamp),
        };
        self.core.enter_callback(Callback::Ask);
        current::enter(id, self.core.now, self.core.last_event);
        let (chosen, message) = P::ask_with(&self.config, request, &cluster);
        current::leave();
        self.core.exit_callback();
        let last_timestamp = cluster.last_timestamp.get();
        self.core.running = None;
        let to = redirected_to.unwrap_or(chosen);
        self.core.clients.record_request(client, to, last_timestamp);
        self.core.stats.sent_by_clients += 1;
        self.send_message(id, to, message, event);
        self.core.schedule_wake(client, lane, params.deadline);
    }

    /// Delivers a message to a client.
    pub(in crate::sim) fn deliver_to_client(&mut self, envelope: u32) {
        let message = self.take_message(envelope);
        let (from, to) = (message.from, message.to);
        let event = self.emit_delivery(&message);
        self.core.running = Some(to);
        let unrecognised_kind = self
            .core
            .no_response_recognised()
            .then(|| P::Node::kind(&message.message).into_owned());
        self.core.enter_callback(Callback::Ask);
        current::enter(to, self.core.now, event);
        let reply = P::answer(message.message);
        current::leave();
        self.core.exit_callback();
        self.core.running = None;
        match (reply, unrecognised_kind) {
            (Some(reply), _) => {
                self.core.count_recognised_response();
                self.handle_reply(from, to, reply, event);
            }
            (None, Some(kind)) => self.core.warn_unrecognised_response((from, to), kind, event),
            (None, None) => {}
        }
    }

    /// Applies a reply to the matching in-flight operation, if there is one.
    fn handle_reply(&mut self, from: NodeId, to: NodeId, reply: Reply<P::Model>, event: EventId) {
        let Some(lane) = self.core.clients.lane_for_reply(to, reply.process, reply.number) else {
            if matches!(reply.status, ReplyStatus::Failed) {
                let request = (reply.process, reply.number);
                self.core.warn_if_failure_contradicts_success(from, request, event);
            }
            return;
        };
        let client = to.index() as u32;
        let at = event.0;
        match reply.status {
            ReplyStatus::Ok(answer) => {
                let index =
                    self.core.end_operation(client, lane, OperationOutcome::Ok(from), event);
                let operation = &mut self.operations.history.operations[index];
                self.core.count_success(index, P::Model::read_only(&operation.operation, &answer));
                operation.completion = Completion::Ok { at, answer };
            }
            ReplyStatus::Failed => {
                let index = self.core.end_operation(client, lane, OperationOutcome::Failed, event);
                let operation = &mut self.operations.history.operations[index];
                operation.completion = Completion::Failed { at };
            }
            ReplyStatus::Unknown => {
                self.core.end_operation(client, lane, OperationOutcome::Unknown, event);
            }
            ReplyStatus::Redirect(node) => {
                if let Some((node, event)) = self.core.handle_redirect(client, lane, node, from) {
                    self.send_request(client, lane, Some(node), event);
                }
            }
        }
    }

    /// Returns the history of client operations so far.
    #[must_use]
    pub fn history(&self) -> &History<OperationOf<P>, AnswerOf<P>> {
        &self.operations.history
    }

    /// Consumes a finished run and returns its history.
    pub(crate) fn into_history(self) -> History<OperationOf<P>, AnswerOf<P>> {
        self.operations.history
    }

    /// Returns each client's operations so far, in plan format.
    #[must_use]
    pub fn issued_operations(&self) -> Vec<Vec<PlannedOperation>> {
        let operations = &self.operations.history.operations;
        self.core.clients.planned_operations(&|index| {
            let value = serde_json::to_value(&operations[index].operation);
            value.expect("an operation can be serialized")
        })
    }

    /// Returns the number of operations in flight.
    #[must_use]
    pub fn outstanding(&self) -> u64 {
        self.core.clients.outstanding()
    }
}
