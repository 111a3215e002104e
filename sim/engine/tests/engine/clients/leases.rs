//! Tests of clients whose next operation depends on an earlier response.

use crate::support::plan;
use squall_check::{Epoch, Lease, LeaseAnswer, LeaseOp, Model, Serve};
use squall_engine::ids::NodeId;
use squall_engine::node::{Context, Node};
use squall_engine::protocol::{Boot, Cluster, Protocol, Reply, Request};
use squall_engine::run::{NullObserver, run};
use squall_engine::sim::Sim;

struct LeaseServer(Epoch);

struct LeaseProtocol;

#[derive(Clone, Debug, Hash)]
enum Message {
    Ask(Request<Lease>),
    Tell(Reply<Lease>),
}

impl Node for LeaseServer {
    type Message = Message;
    type Timer = ();

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        let Message::Ask(request) = message else { return };
        let response = Lease::serve(&mut self.0, request.operation());
        cx.send(from, Message::Tell(request.reply(response)));
    }

    fn on_timer(&mut self, _: &mut Context<'_, Self>, (): ()) {}
}

impl Protocol for LeaseProtocol {
    const NAME: &'static str = "leases";
    type Config = ();
    type Node = LeaseServer;
    type Model = Lease;

    fn node((): &(), _: Boot) -> LeaseServer {
        LeaseServer(Lease::initial())
    }

    fn ask(request: Request<Lease>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        (cluster.any(), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Lease>> {
        match message {
            Message::Tell(reply) => Some(reply),
            Message::Ask(_) => None,
        }
    }
}

#[test]
fn clients_mostly_use_their_own_lease() {
    let text = "[scenario]\nduration = '10s'\n[cluster]\nnodes = 1\nclients = 3";
    let (plan, config) = plan::<LeaseProtocol>(text, 1);
    let mut sim = Sim::<LeaseProtocol>::new(plan, config);
    run(&mut sim, &mut NullObserver);
    let mut granted = [None; 3];
    let (mut own, mut valid, mut used) = (0, 0, 0);
    for operation in &sim.history().operations {
        let last = &mut granted[operation.process.client as usize - 1];
        match (&operation.operation, operation.answer()) {
            (LeaseOp::Acquire(_), Some(LeaseAnswer::Granted(epoch))) => *last = Some(*epoch),
            (LeaseOp::Use(epoch), response) => {
                used += 1;
                own += usize::from(*last == Some(*epoch));
                valid += usize::from(response == Some(&LeaseAnswer::Valid));
            }
            _ => {}
        }
    }
    assert!(used > 100 && own * 2 > used && valid * 10 > used, "{own}, {valid} of {used}");
}
