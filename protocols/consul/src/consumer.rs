//! A consumer that tracks the healthy instances with blocking queries, as a load balancer does.

use super::operation::{Answer, Operation, Outcome};
use super::{Message, Participant, SERVER, Timer};
use squall::prelude::*;
use squall_shared::caller::Caller;
use squall_shared::watches::Revision;

type Cx<'a> = Context<'a, Participant>;

/// How long the consumer waits for a response in addition to the query's wait time.
const REQUEST_TIMEOUT: Span = Span::secs(1);

/// A service discovery client that tracks the healthy instances.
#[derive(Debug)]
pub struct Consumer {
    caller: Caller<Operation>,
    query_time: Span,
    /// Index of the server that receives the consumer's queries.
    server: usize,
    instances: Vec<NodeId>,
}

impl Consumer {
    pub(super) fn new(config: &super::Config, boot: &Boot) -> Consumer {
        let (caller, query_time) = (Caller::new(boot), config.default_query_time);
        Consumer { caller, query_time, server: boot.id.index(), instances: Vec::new() }
    }

    /// Returns the nodes with a healthy instance, according to the latest response.
    #[must_use]
    pub fn instances(&self) -> &[NodeId] {
        &self.instances
    }

    /// Sends a query that blocks until the list of instances changes after `index`.
    fn query_instances(&mut self, cx: &mut Cx<'_>, index: Revision) {
        let request = self.caller.start_request(Operation::Instances(index));
        let wait = if index > Revision(0) { self.query_time * 17 / 16 } else { Span::ZERO };
        cx.set_timer(Timer::Patience, wait + REQUEST_TIMEOUT);
        let servers = cx.members(SERVER);
        let server = servers[self.server % servers.len()];
        cx.send(server, Message::Ask(request));
    }

    fn on_reply(&mut self, cx: &mut Cx<'_>, reply: &ReplyOf<Answer>) {
        let Some(response) = self.caller.complete_request(reply) else { return };
        if let Outcome::Instances(instances) = response.result {
            self.instances = instances;
        }
        self.query_instances(cx, response.index);
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.query_instances(cx, Revision(0));
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, message: Message) {
        if let Message::Tell(reply) = message {
            self.on_reply(cx, &reply);
        }
    }

    /// Restarts the query from index 0 on the next server after a timeout.
    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        if timer == Timer::Patience {
            self.server += 1;
            self.query_instances(cx, Revision(0));
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        let instances: Vec<String> = self.instances.iter().map(NodeId::to_string).collect();
        view.field("instances", instances.join(" "));
    }
}
