//! A two-node protocol in which each node owns a lock and every operation needs both locks. The
//! locking strategy is configurable, to plant liveness bugs.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_check::{Register, RegisterAnswer};
use squall_engine::ids::NodeId;
use squall_engine::node::{Context, Node};
use squall_engine::protocol::{Boot, Cluster, Protocol, Reply, Request};
use squall_engine::units::Span;
use squall_engine::view::View;
use std::collections::VecDeque;

pub struct Locks;

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Config {
    /// The locking strategy, which selects the planted bug.
    pub waits: LockStrategy,
    /// Processing time per operation.
    pub work: Span,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum LockStrategy {
    /// The correct strategy: both nodes acquire the locks in the same order, starting with the
    /// first node's lock.
    #[default]
    InOrder,
    /// Each node acquires its own lock and then waits for its peer's, which deadlocks.
    ForEver,
    /// Each node acquires its own lock, and starts over if the peer's lock is already held. This
    /// causes a livelock.
    Politely,
    /// The first client always has priority, which starves the other clients.
    ForTheFirst,
    /// Nodes never respond to clients, and send each other messages at random intervals.
    Idly,
}

#[derive(Clone, Debug, Hash)]
pub enum Message {
    Ask(Request<Register>),
    Tell(Reply<Register>),
    Lock,
    Locked,
    Refused,
    Unlock,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    Idle,
    Think,
}

pub struct LockNode {
    config: Config,
    value: u64,
    pending_requests: VecDeque<(NodeId, Request<Register>)>,
    /// The node that currently holds this node's lock.
    held_by: Option<NodeId>,
    waiters: VecDeque<NodeId>,
    awaiting_peer_lock: bool,
}

type Cx<'a> = Context<'a, LockNode>;

impl LockNode {
    fn peer(cx: &Cx<'_>) -> NodeId {
        cx.peers().next().expect("there are two nodes")
    }

    fn start_next_operation(&mut self, cx: &mut Cx<'_>) {
        let locks = matches!(
            self.config.waits,
            LockStrategy::InOrder | LockStrategy::ForEver | LockStrategy::Politely
        );
        if self.pending_requests.is_empty() || self.awaiting_peer_lock || !locks {
            return;
        }
        let own = cx.id();
        let in_order = self.config.waits == LockStrategy::InOrder && own != NodeId::node(0);
        if !in_order && self.held_by.is_some() {
            return;
        }
        if !in_order {
            self.held_by = Some(own);
        }
        self.awaiting_peer_lock = true;
        cx.send(Self::peer(cx), Message::Lock);
    }

    fn complete_operation(&mut self, cx: &mut Cx<'_>) {
        if let Some((client, request)) = self.pending_requests.pop_front() {
            self.value += 1;
            cx.work(self.config.work);
            cx.send(client, Message::Tell(request.reply(RegisterAnswer::Ok)));
        }
        self.awaiting_peer_lock = false;
        cx.send(Self::peer(cx), Message::Unlock);
        if self.held_by == Some(cx.id()) {
            self.unlock(cx);
        }
        self.start_next_operation(cx);
    }

    fn unlock(&mut self, cx: &mut Cx<'_>) {
        self.held_by = self.waiters.pop_front();
        match self.held_by {
            Some(next) => cx.send(next, Message::Locked),
            None => self.start_next_operation(cx),
        }
    }
}

impl Node for LockNode {
    type Message = Message;
    type Timer = Timer;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        cx.set_timer(Timer::Idle, Span::millis(20));
        if self.config.waits == LockStrategy::Idly {
            cx.set_timer(Timer::Think, Span::millis(5));
        }
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => {
                if self
                    .pending_requests
                    .iter()
                    .all(|(client, other)| (*client, other) != (from, &request))
                {
                    self.pending_requests.push_back((from, request));
                }
                match self.config.waits {
                    LockStrategy::Idly => {}
                    LockStrategy::ForTheFirst => {
                        cx.set_timer(Timer::Idle, Span::millis(20));
                        self.pending_requests.make_contiguous().sort_by_key(|(client, _)| *client);
                        if self
                            .pending_requests
                            .front()
                            .is_some_and(|(client, _)| *client == NodeId::client(0))
                        {
                            self.complete_operation(cx);
                        }
                    }
                    LockStrategy::InOrder | LockStrategy::ForEver | LockStrategy::Politely => {
                        self.start_next_operation(cx)
                    }
                }
            }
            Message::Lock if self.held_by.is_none() => {
                self.held_by = Some(from);
                cx.send(from, Message::Locked);
            }
            Message::Lock if self.config.waits == LockStrategy::Politely => {
                cx.send(from, Message::Refused)
            }
            Message::Lock => self.waiters.push_back(from),
            Message::Locked if self.held_by.is_none() && from != cx.id() => {
                self.held_by = Some(cx.id());
                self.complete_operation(cx);
            }
            Message::Locked if self.held_by == Some(cx.id()) => self.complete_operation(cx),
            Message::Locked => self.waiters.push_front(cx.id()),
            Message::Refused => {
                self.awaiting_peer_lock = false;
                self.held_by = None;
                self.start_next_operation(cx);
            }
            Message::Unlock => self.unlock(cx),
            Message::Tell(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Idle => {
                if self.config.waits == LockStrategy::ForTheFirst
                    && !self.pending_requests.is_empty()
                {
                    self.complete_operation(cx);
                }
                cx.set_timer(Timer::Idle, Span::millis(20));
            }
            Timer::Think => {
                if cx.random().below(3) == 0 {
                    cx.broadcast(Message::Unlock);
                }
                let after = Span::millis(1 + cx.random().below(20));
                cx.set_timer(Timer::Think, after);
            }
        }
    }

    fn view(&self, view: &mut View) {
        view.role(if self.held_by.is_some() { "holder" } else { "free" });
        view.field("value", self.value);
    }
}

impl Protocol for Locks {
    const NAME: &'static str = "locks";
    const ROLES: &'static [&'static str] = &["holder", "free"];
    type Config = Config;
    type Node = LockNode;
    type Model = Register;

    fn node(config: &Config, _: Boot) -> LockNode {
        LockNode {
            config: config.clone(),
            value: 0,
            pending_requests: VecDeque::new(),
            held_by: None,
            waiters: VecDeque::new(),
            awaiting_peer_lock: false,
        }
    }

    /// Routes each client to a fixed node, alternating between the two nodes.
    fn ask(request: Request<Register>, _: &Cluster<'_>) -> (NodeId, Message) {
        let node = (request.process.client - 1) % 2;
        (NodeId::node(node), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Register>> {
        if let Message::Tell(reply) = message { Some(reply) } else { None }
    }
}
