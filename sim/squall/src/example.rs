//! A small protocol for examples: a register that is replicated on every node.
//!
//! The protocol has a deliberate bug. A node acknowledges a write before the other nodes have
//! received it, so a later read may return a stale value.

use squall::prelude::*;

/// The messages that clients and nodes exchange.
#[derive(Clone, Debug, Hash)]
pub enum Message {
    /// A request from a client.
    Ask(Request<Register>),
    /// A node's reply to a client request.
    Tell(Reply<Register>),
    /// A newly written value, broadcast to the other nodes.
    Copy(u64),
}

/// A node that holds the register's value in memory and on disk.
#[derive(Debug, Default)]
pub struct Replica {
    value: u64,
}

impl Node for Replica {
    type Message = Message;
    type Timer = Never;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.value = cx.disk().slot("value").read().unwrap_or(0);
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => {
                let response = match *request.operation() {
                    RegisterOp::Read => RegisterAnswer::Value(self.value),
                    RegisterOp::Write(value) => {
                        self.store_value(cx, value);
                        cx.broadcast(Message::Copy(value));
                        RegisterAnswer::Ok
                    }
                };
                cx.send(from, Message::Tell(request.reply(response)));
            }
            Message::Copy(value) => self.store_value(cx, value),
            Message::Tell(_) => {}
        }
    }

    fn view(&self, view: &mut View) {
        view.field("value", self.value);
    }
}

impl Replica {
    fn store_value(&mut self, cx: &mut Context<'_, Self>, value: u64) {
        self.value = value;
        cx.disk().slot("value").write(&value);
        cx.disk().sync();
    }
}

/// The example protocol, a replicated register that is not linearizable.
#[derive(Debug)]
pub struct Copies;

impl Protocol for Copies {
    type Config = ();
    type Node = Replica;
    type Model = Register; // defines the client operations and their correct results
    const NAME: &'static str = "copies";

    fn node((): &(), _: Boot) -> Replica {
        Replica::default()
    }

    fn ask(request: Request<Register>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.any(), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Register>> {
        if let Message::Tell(reply) = message { Some(reply) } else { None }
    }
}
