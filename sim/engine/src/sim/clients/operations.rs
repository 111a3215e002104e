//! The protocol-specific part of the clients. Each operation is generated or taken from the plan's
//! list, sent as a message, and completed by a response.

use super::{Ended, Source, Woken};
use crate::decider::Decider;
use crate::event::EventKind;
use crate::host::Host;
use crate::ids::{EventId, NodeId};
use crate::node::Node;
use crate::plan::{Plan, PlannedOperation};
use crate::protocol::{Cluster, Ending, Protocol, Reply, RequestOf};
use crate::pulse::Outside;
use crate::sim::Sim;
use squall_check::{Completion, Draws, Generate, History, Model, Operation, Process};
use std::cell::{Cell, RefCell};
use std::collections::VecDeque;

pub(in crate::sim) type OperationOf<P> = <<P as Protocol>::Model as Model>::Operation;
pub(in crate::sim) type AnswerOf<P> = <<P as Protocol>::Model as Model>::Answer;

/// Number of recent operations that are searched for a client's earlier responses. The limit keeps
/// the cost of generating an operation independent of the length of the run.
const RECENT: usize = 1000;

/// The history of a run and the listed operations that are still to be invoked.
pub(in crate::sim) struct Operations<P: Protocol> {
    pub(in crate::sim) history: History<OperationOf<P>, AnswerOf<P>>,
    /// For each client, the operations listed in the plan that have not been invoked yet.
    listed: Vec<VecDeque<OperationOf<P>>>,
}

impl<P: Protocol> Operations<P> {
    pub(in crate::sim) fn new(plan: &Plan) -> Operations<P> {
        let read = |planned: &PlannedOperation| -> OperationOf<P> {
            let operation = serde::Deserialize::deserialize(&planned.operation);
            operation.expect("a plan's operations were checked when it was read")
        };
        let lists = plan.operations.as_deref().unwrap_or_default();
        let listed = lists.iter().map(|list| list.iter().map(read).collect()).collect();
        Operations { history: History::default(), listed }
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Handles a queue entry of a lane that has become due.
    pub(in crate::sim) fn wake_lane(&mut self, client: u32, lane: u32, entry: u64) {
        match self.core.wake_lane(client, lane, entry, &mut self.decider) {
            Woken::Nothing => {}
            Woken::Calls => {
                self.call(client, lane);
            }
            Woken::Asks(event) => self.ask(client, lane, None, event),
        }
    }

    /// Handles the arrival of an open-loop operation or of a listed operation with a fixed start
    /// time.
    pub(in crate::sim) fn arrival(&mut self, client: u32) {
        let Some(lane) = self.core.arrival(client) else { return };
        let place = self.operations.history.operations.len();
        if self.call(client, lane) {
            self.core.arrived(client, place);
        }
    }

    /// Invokes a client's next operation on the given lane. Returns false if the client has none
    /// left.
    fn call(&mut self, client: u32, lane: u32) -> bool {
        let id = NodeId::client(client);
        self.core.running = Some(id);
        let next = self.next_operation(client);
        self.core.running = None;
        let Some((operation, kind)) = next else { return false };
        self.issue(client, lane, operation);
        if let Some(kind) = kind {
            self.core.count_call(kind);
        }
        self.core.follow_list(client, lane);
        true
    }

    /// Adds an operation to the history and sends it. Returns the invocation event.
    pub(in crate::sim) fn issue(
        &mut self,
        client: u32,
        lane: u32,
        operation: OperationOf<P>,
    ) -> EventId {
        let id = NodeId::client(client);
        let text = self.core.text(|| operation.to_string().into_boxed_str());
        let event =
            self.core.emit(Some(id), EventKind::Invoke, EventId::BEGINNING, &operation, text);
        self.operations.history.operations.push(Operation {
            process: Process { client: client + 1, lane: lane + 1 },
            invoked: event.0,
            operation,
            completion: Completion::Unknown,
        });
        self.core.begin_operation(client, lane, event);
        self.ask(client, lane, None, event);
        event
    }

    /// Returns the client's next operation and, if it was generated, the index of its kind.
    fn next_operation(&mut self, client: u32) -> Option<(OperationOf<P>, Option<usize>)> {
        match self.core.next_operation(client, P::Model::KINDS) {
            Source::Nowhere => None,
            Source::List => Some((self.operations.listed[client as usize].pop_front()?, None)),
            Source::Draw(kind) => {
                let keys = self.core.plan.workload.keys;
                let (stream, index) = self.core.clients.next_draw(client);
                let mut word = || stream.word();
                let mut draws = Draws { word: &mut word, client: client + 1, index, keys };
                let before = self.operations.history.operations.iter().rev().take(RECENT);
                let own = before.filter(|one| one.process.client == client + 1);
                let answers = own.filter_map(Operation::answer);
                let drawn = P::Model::generate_after(kind, &mut draws, answers);
                let history = &self.operations.history;
                Some((P::adapt_operation(&self.config, drawn, client + 1, history), Some(kind)))
            }
        }
    }

    /// Sends a request for the lane's in-flight operation, either to the redirect target or to the
    /// node that the protocol chooses.
    fn ask(&mut self, client: u32, lane: u32, referred: Option<NodeId>, event: EventId) {
        let id = NodeId::client(client);
        let question = self.core.question(client, lane, referred);
        let operation = self.operations.history.operations[question.place].operation.clone();
        let request = RequestOf::new(question.process, question.number, operation);
        self.core.running = Some(id);
        let cluster = Cluster {
            membership: &self.core.membership,
            present: self.storm.members(),
            decider: RefCell::new(&mut self.decider),
            stream_id: question.stream_id,
            attempt: question.attempt,
            drawn: Cell::new(0),
            last: question.last,
            wall_clock: question.wall_clock,
            stamped: Cell::new(question.stamped),
        };
        self.core.enters(Outside::Ask);
        let (chosen, message) = P::ask_with(&self.config, request, &cluster);
        self.core.leaves();
        let stamped = cluster.stamped.get();
        self.core.running = None;
        let to = referred.unwrap_or(chosen);
        self.core.clients.note_asked(client, to, stamped);
        self.core.stats.sent_by_clients += 1;
        self.post(id, to, message, event);
        self.core.wake_at(client, lane, question.deadline);
    }

    /// Delivers a message to a client.
    pub(in crate::sim) fn deliver_to_client(&mut self, envelope: u32) {
        let message = self.take_message(envelope);
        let (from, to) = (message.from, message.to);
        let event = self.deliver_event(&message);
        self.core.running = Some(to);
        let unheard = self.core.is_unheard().then(|| P::Node::kind(&message.message).into_owned());
        self.core.enters(Outside::Ask);
        let reply = P::answer(message.message);
        self.core.leaves();
        self.core.running = None;
        match (reply, unheard) {
            (Some(reply), _) => {
                self.core.understood();
                self.take_reply(from, to, reply, event);
            }
            (None, Some(kind)) => self.core.not_understood((from, to), kind, event),
            (None, None) => {}
        }
    }

    /// Applies a reply to the matching in-flight operation, if there is one.
    fn take_reply(&mut self, from: NodeId, to: NodeId, reply: Reply<P::Model>, event: EventId) {
        let Some(lane) = self.core.clients.awaits(to, reply.process, reply.number) else { return };
        let client = to.index() as u32;
        let at = event.0;
        match reply.ending {
            Ending::Ok(answer) => {
                let place = self.core.end_operation(client, lane, Ended::Ok(from), event);
                let operation = &mut self.operations.history.operations[place];
                self.core.count_success(place, P::Model::read_only(&operation.operation, &answer));
                operation.completion = Completion::Ok { at, answer };
            }
            Ending::Failed => {
                let place = self.core.end_operation(client, lane, Ended::Failed, event);
                let operation = &mut self.operations.history.operations[place];
                operation.completion = Completion::Failed { at };
            }
            Ending::Unknown => {
                self.core.end_operation(client, lane, Ended::Unknown, event);
            }
            Ending::Redirect(node) => {
                if let Some((node, event)) = self.core.refer(client, lane, node, from) {
                    self.ask(client, lane, Some(node), event);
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
        self.core.clients.listed_calls(&|place| {
            let value = serde_json::to_value(&operations[place].operation);
            value.expect("an operation can be serialized")
        })
    }

    /// Returns the number of operations in flight.
    #[must_use]
    pub fn outstanding(&self) -> u64 {
        self.core.clients.outstanding()
    }
}
