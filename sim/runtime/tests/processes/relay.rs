//! A protocol of tasks and streams, whose messages `released.rs` pins.

use squall::prelude::*;

/// n1 stores a number and streams that many chunks to n2, which replies to the client.
pub(crate) struct Relay;

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub(crate) enum Packet {
    Ask(Request<Register>),
    Chunk(u64),
    Padding(String),
    Tell(NodeId, Reply<Register>),
}

async fn relay(cx: squall::Handle<Packet>) {
    let mut chunks = Vec::new();
    loop {
        match cx.recv().await {
            (client, Packet::Ask(request)) => {
                // A write of 9000 + N stores 1 MiB, and sends N MiB before its reply.
                if let RegisterOp::Write(value @ 9000..) = *request.operation() {
                    let padding = || "x".repeat(1 << 20);
                    cx.with_context(move |cx| cx.disk().slot("padding").write(&padding()));
                    cx.sync().await.unwrap();
                    (9000..value).for_each(|_| cx.send(client, Packet::Padding(padding())));
                    cx.send(client, Packet::Tell(client, request.reply(RegisterAnswer::Value(0))));
                    continue;
                }
                if let RegisterOp::Write(value) = *request.operation() {
                    cx.with_context(move |cx| {
                        cx.work(Span::secs(1000));
                        cx.disk().slot("../next").write(&value);
                        cx.disk().slot::<u64>("../next").rename("value");
                        cx.always("lucky", value != 13);
                    });
                    cx.sync().await.unwrap();
                }
                let value =
                    cx.query_context(|cx| cx.disk().slot("value").read().unwrap_or(0)).await;
                for chunk in 0..value {
                    cx.send_when_writable(NodeId::node(1), Packet::Chunk(chunk)).await;
                }
                cx.sleep(Span::millis(1)).await;
                let reply = request.reply(RegisterAnswer::Value(value));
                cx.send(NodeId::node(1), Packet::Tell(client, reply));
            }
            (_, Packet::Chunk(chunk)) => chunks.push(chunk),
            (_, Packet::Padding(_)) => {}
            (_, Packet::Tell(client, reply)) => {
                let Some(&RegisterAnswer::Value(count)) = reply.answer() else { panic!() };
                assert!(chunks.drain(..).eq(0..count));
                cx.send(client, Packet::Tell(client, reply));
            }
        }
    }
}

impl Protocol for Relay {
    type Config = ();
    type Node = squall::TaskNode<Packet>;
    type Model = Register;
    const NAME: &'static str = "relay";
    const LINKS: Links = Links::Stream;

    fn node((): &(), _: Boot) -> Self::Node {
        squall::task_node(relay)
    }

    fn ask(request: Request<Register>, _: &Cluster<'_>) -> (NodeId, Packet) {
        (NodeId::node(0), Packet::Ask(request))
    }

    fn answer(packet: Packet) -> Option<Reply<Register>> {
        if let Packet::Tell(_, reply) = packet { Some(reply) } else { None }
    }
}
