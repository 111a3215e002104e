//! A replicated register, implemented once with tasks and channels and once as a state machine. The
//! primary acknowledges a write after every other node has stored a copy.

use squall::prelude::*;
use squall::{Handle, TaskNode, channel};
use std::collections::VecDeque;

#[derive(Clone, Debug, Hash)]
pub(crate) enum Message {
    Ask(Request<Register>),
    Tell(Reply<Register>),
    Copy(u64),
    Copied(u64),
}

/// How long the primary waits for an acknowledgement before it resends a copy.
const RETRY_TIMEOUT: Span = Span::millis(50);
/// The node that serves client requests.
const PRIMARY: NodeId = NodeId::node(0);

fn extract_reply(message: Message) -> Option<Reply<Register>> {
    if let Message::Tell(reply) = message { Some(reply) } else { None }
}

/// The async version. One task receives messages, and another serves client requests.
pub(crate) struct AsyncService;

impl Protocol for AsyncService {
    const NAME: &'static str = "with-tasks";
    type Config = ();
    type Node = TaskNode<Message>;
    type Model = Register;

    fn node((): &(), _: Boot) -> TaskNode<Message> {
        squall::task_node(|cx| async move {
            let (queue, requests) = channel::bounded(64);
            cx.spawn(serve_requests(cx.clone(), requests));
            loop {
                match cx.recv().await {
                    (from, Message::Ask(request)) if cx.id() == PRIMARY => {
                        // If the queue is full, drop the request. The client will retry.
                        drop(queue.try_send((from, request)));
                    }
                    (from, Message::Ask(request)) => {
                        cx.send(from, Message::Tell(request.redirect(Some(PRIMARY))));
                    }
                    (from, Message::Copy(value)) => {
                        persist(&cx, value).await;
                        cx.send(from, Message::Copied(value));
                    }
                    (_, Message::Tell(_) | Message::Copied(_)) => {}
                }
            }
        })
    }

    fn ask(request: Request<Register>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.last(), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Register>> {
        extract_reply(message)
    }
}

/// Serves queued client requests one at a time.
async fn serve_requests(
    cx: Handle<Message>,
    mut requests: channel::Receiver<(NodeId, Request<Register>)>,
) {
    let stored = cx.disk(|disk| disk.slot::<u64>("value").read()).await;
    let mut value = stored.unwrap_or(0);
    while let Some((from, request)) = requests.recv().await {
        let response = match *request.operation() {
            RegisterOp::Read => RegisterAnswer::Value(value),
            RegisterOp::Write(new) => {
                persist(&cx, new).await;
                value = new;
                for peer in cx.peers() {
                    replicate(&cx, peer, new).await;
                }
                RegisterAnswer::Ok
            }
        };
        cx.send(from, Message::Tell(request.reply(response)));
    }
}

async fn persist(cx: &Handle<Message>, value: u64) {
    cx.disk(move |disk| disk.slot("value").write(&value)).await;
    cx.sync().await.expect("these scenarios inject no sync failures");
}

/// Sends a value to a peer, retrying until the peer acknowledges it.
async fn replicate(cx: &Handle<Message>, peer: NodeId, value: u64) {
    let is_ack = move |from, message: &Message| {
        from == peer && matches!(message, Message::Copied(other) if *other == value)
    };
    while cx.request(peer, Message::Copy(value), RETRY_TIMEOUT, is_ack).await.is_err() {}
}

/// The state machine version of the same service.
pub(crate) struct StateMachineService;

#[derive(Default)]
pub(crate) struct RegisterNode {
    value: u64,
    waiting: VecDeque<(NodeId, Request<Register>)>,
    /// The write in progress: the client, its request, the value and the peers that have not
    /// acknowledged it yet.
    write: Option<(NodeId, Request<Register>, u64, VecDeque<NodeId>)>,
    /// For each pending sync, the sender and value to acknowledge, or `None` for the primary's own
    /// write.
    syncs: VecDeque<Option<(NodeId, u64)>>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Again;

impl RegisterNode {
    fn persist(&mut self, cx: &mut Context<'_, Self>, value: u64, ack: Option<(NodeId, u64)>) {
        cx.disk().slot("value").write(&value);
        cx.disk().begin_sync();
        self.syncs.push_back(ack);
    }

    fn serve_requests(&mut self, cx: &mut Context<'_, Self>) {
        while self.write.is_none() {
            let Some((from, request)) = self.waiting.pop_front() else { return };
            match *request.operation() {
                RegisterOp::Read => {
                    let response = RegisterAnswer::Value(self.value);
                    cx.send(from, Message::Tell(request.reply(response)));
                }
                RegisterOp::Write(value) => {
                    self.persist(cx, value, None);
                    self.write = Some((from, request, value, cx.peers().collect()));
                }
            }
        }
    }

    /// Sends the value to the next peer, or replies to the client once all peers have acknowledged
    /// it.
    fn replicate_next(&mut self, cx: &mut Context<'_, Self>) {
        let Some((from, request, value, missing)) = &self.write else { return };
        if let Some(peer) = missing.front() {
            cx.send(*peer, Message::Copy(*value));
            cx.set_timer(Again, RETRY_TIMEOUT);
            return;
        }
        cx.cancel_timer(Again);
        cx.send(*from, Message::Tell(request.reply(RegisterAnswer::Ok)));
        self.write = None;
        self.serve_requests(cx);
    }
}

impl Node for RegisterNode {
    type Message = Message;
    type Timer = Again;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.value = cx.disk().slot("value").read().unwrap_or(0);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) if cx.id() == PRIMARY => {
                self.waiting.push_back((from, request));
                self.serve_requests(cx);
            }
            Message::Ask(request) => {
                cx.send(from, Message::Tell(request.redirect(Some(PRIMARY))));
            }
            Message::Copy(value) => self.persist(cx, value, Some((from, value))),
            Message::Copied(copied) => {
                let Some((_, _, value, missing)) = &mut self.write else { return };
                if *value == copied && missing.front() == Some(&from) {
                    missing.pop_front();
                    self.replicate_next(cx);
                }
            }
            Message::Tell(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, Again: Again) {
        self.replicate_next(cx);
    }

    fn on_disk(&mut self, cx: &mut Context<'_, Self>, _: Ticket, _: Result<(), DiskError>) {
        match self.syncs.pop_front().flatten() {
            Some((from, value)) => cx.send(from, Message::Copied(value)),
            None => {
                self.value = self.write.as_ref().map_or(self.value, |(_, _, value, _)| *value);
                self.replicate_next(cx);
            }
        }
    }
}

impl Protocol for StateMachineService {
    const NAME: &'static str = "with-states";
    type Config = ();
    type Node = RegisterNode;
    type Model = Register;

    fn node((): &(), _: Boot) -> RegisterNode {
        RegisterNode::default()
    }

    fn ask(request: Request<Register>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.last(), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Register>> {
        extract_reply(message)
    }
}
