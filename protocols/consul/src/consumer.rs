//! A consumer that tracks the healthy instances with blocking queries, as a load balancer does.

use super::config::Config;
use super::operation::{Answer, Operation, Outcome};
use super::{Message, Participant, RETRY_DELAY, SERVER, Timer};
use squall::prelude::*;
use squall_shared::caller::Caller;
use squall_shared::watches::Revision;

type Cx<'a> = Context<'a, Participant>;

/// How often the consumer repeats a blocked query, so that it notices a server that has lost power.
/// This stands in for the keep-alive of Consul's connections (yamux's `KeepAliveInterval`).
const KEEP_ALIVE_INTERVAL: Span = Span::secs(30);

/// A service discovery client that tracks the healthy instances.
#[derive(Debug)]
pub struct Consumer {
    caller: Caller<Operation>,
    config: Config,
    /// Index of the server that receives the consumer's queries.
    server: usize,
    instances: Vec<NodeId>,
}

impl Consumer {
    pub(super) fn new(config: &Config, boot: &Boot) -> Consumer {
        let (caller, config) = (Caller::new(boot), config.clone());
        Consumer { caller, config, server: boot.id.index(), instances: Vec::new() }
    }

    /// Returns the nodes with a healthy instance, according to the latest response.
    #[must_use]
    pub fn instances(&self) -> &[NodeId] {
        &self.instances
    }

    fn current_server(&self, cx: &Cx<'_>) -> NodeId {
        let servers = cx.members(SERVER);
        servers[self.server % servers.len()]
    }

    /// Sends a query that blocks until the list of instances changes after `index`.
    fn query_instances(&mut self, cx: &mut Cx<'_>, index: Revision) {
        let request = self.caller.start_request(Operation::Instances(index));
        cx.set_timer(Timer::Patience, self.config.request_timeout(request.operation()));
        self.send_pending_query(cx);
    }

    fn send_pending_query(&self, cx: &mut Cx<'_>) {
        if let Some(request) = self.caller.pending() {
            cx.set_timer(Timer::Renew, KEEP_ALIVE_INTERVAL);
            cx.send(self.current_server(cx), Message::Ask(request.clone()));
        }
    }

    fn on_reply(&mut self, cx: &mut Cx<'_>, reply: &ReplyOf<Answer>) {
        let Some(response) = self.caller.complete_request(reply) else {
            if self.caller.is_pending(reply) {
                cx.set_timer(Timer::Patience, RETRY_DELAY);
            }
            return;
        };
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

    /// Restarts the query from index 0 on the next server after a timeout or a failure.
    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        if timer == Timer::Patience {
            self.server += 1;
            self.query_instances(cx, Revision(0));
        } else if timer == Timer::Renew {
            self.send_pending_query(cx);
        }
    }

    pub(super) fn on_connection_lost(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        if peer == self.current_server(cx) {
            cx.set_timer(Timer::Patience, RETRY_DELAY);
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        let instances: Vec<String> = self.instances.iter().map(NodeId::to_string).collect();
        view.field("instances", instances.join(" "));
    }
}
