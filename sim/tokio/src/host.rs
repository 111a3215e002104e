//! Connects the nodes to the engine: the protocol `tokio`, and the host that runs its handlers.
//!
//! Each of the engine's clients hands its operations to a node of the kind `client`, which performs
//! them. That hop takes no time and cannot fail.

use crate::cluster::{self, CLIENT_KIND, Cluster, Error};
use crate::current;
use crate::machine::{Machine, State};
use crate::message::Packets;
use crate::process::{self, Deadline, Network, Process};
use squall::engine::class::{EventClass, FieldClass, Topic};
use squall::engine::effect::StagedEffects;
use squall::engine::host::{Host, HostError, Input, NodeEnv};
use squall::engine::machine::{MachineClock, MachineInput, MachineOutput};
use squall::engine::plan::Plan;
use squall::engine::processes::Processes;
use squall::engine::protocol::{self, Service};
use squall::logs::{self, Level};
use squall::prelude::*;
use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::{self, Debug};
use std::marker::PhantomData;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::LocalSet;

pub(crate) struct Tokio<M>(PhantomData<fn() -> M>);

#[derive(Clone, Hash)]
pub(crate) enum Message<O, A> {
    Packets(Packets),
    Ask(RequestOf<O>),
    Answer(ReplyOf<A>),
}

type MessageOf<M> = Message<<M as Model>::Operation, <M as Model>::Answer>;

impl<O: Debug, A: Debug> Debug for Message<O, A> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Packets(packets) => packets.fmt(f),
            Message::Ask(request) => request.fmt(f),
            Message::Answer(reply) => reply.fmt(f),
        }
    }
}

impl<O, A> Message<O, A> {
    fn class(&self) -> EventClass {
        match self {
            Message::Packets(packets) => packets.class(),
            // The invocation has already shown the operation.
            Message::Ask(_) => Topic::Ack.into(),
            Message::Answer(_) => EventClass::default(),
        }
    }
}

impl<M: Service> Node for Tokio<M> {
    type Message = MessageOf<M>;
    type Timer = Deadline;

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, _: Self::Message) {
        unreachable!("`TokioHost` runs all handlers");
    }

    fn size(message: &Self::Message) -> u64 {
        if let Message::Packets(packets) = message { packets.size() } else { 0 }
    }

    fn is_datagram(_: &Self::Message) -> bool {
        true
    }

    fn kind(message: &Self::Message) -> Cow<'static, str> {
        Cow::Borrowed(match message {
            Message::Packets(packets) => packets.kind(),
            Message::Ask(_) => "request",
            Message::Answer(_) => "answer",
        })
    }
}

/// A tokio cluster has no settings: its closures capture them.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(crate = "squall::serde", deny_unknown_fields)]
#[schemars(crate = "squall::schemars")]
pub(crate) struct Config {}

impl<M: Service> Protocol for Tokio<M> {
    const NAME: &'static str = "tokio";
    const KINDS_FREE: bool = true;
    const LINKS: Links = Links::Stream;
    const PROCESSES: Option<Processes<Self>> = Some(
        Processes::<Self>::new(|_| false, || Deadline)
            .with_classes(Message::class, |_| Topic::Wake)
            .with_rust_nodes(),
    );

    type Config = Config;
    type Node = Self;
    type Model = M;

    fn node(_: &Config, _: Boot) -> Self {
        unreachable!("`TokioHost` boots all nodes")
    }

    fn ask(request: Request<M>, cluster: &protocol::Cluster<'_>) -> (NodeId, MessageOf<M>) {
        let nodes = cluster.members(CLIENT_KIND);
        (nodes[(request.process.client as usize - 1) % nodes.len()], Message::Ask(request))
    }

    fn answer(message: MessageOf<M>) -> Option<Reply<M>> {
        if let Message::Answer(reply) = message { Some(reply) } else { None }
    }

    fn network(_: &Config) -> Option<Box<dyn NetworkModel<MessageOf<M>>>> {
        Some(Box::new(DirectHop))
    }

    fn properties(_: &Config) -> Properties<Self> {
        create_properties(&Rc::default())
    }
}

struct DirectHop;

impl<O, A> NetworkModel<Message<O, A>> for DirectHop {
    fn fate(
        &mut self,
        envelope: Envelope<'_, Message<O, A>>,
        _: [u32; 4],
        decision: DeliveryDecision<Message<O, A>>,
    ) -> DeliveryDecision<Message<O, A>> {
        if matches!(envelope.message, Message::Packets(_)) {
            return decision;
        }
        DeliveryDecision { arrival: Ok(0), copy: None, replace: None }
    }
}

/// How the `main` functions of a run have ended.
#[derive(Default)]
struct Endings {
    node_error: Option<String>,
    client_error: Option<String>,
    /// The clients whose `main` has not returned, by name.
    running_clients: BTreeSet<String>,
    /// The nodes whose `main` has returned `Ok`, and that exit at their next event.
    exiting: BTreeSet<NodeId>,
}

fn create_properties<P: Protocol>(endings: &Rc<RefCell<Endings>>) -> Properties<P> {
    let to_result = |error: &Option<String>| {
        error.as_ref().map_or(Ok(()), |message| Err(PropertyFailure::new("error", message)))
    };
    let [nodes, clients, at_end] = [(); 3].map(|()| endings.clone());
    Properties::none()
        .always("main", "no node's `main` returns an error", move |_, _| {
            to_result(&nodes.borrow().node_error)
        })
        .always("client", "no client returns an error", move |_, _| {
            to_result(&clients.borrow().client_error)
        })
        .always_at_end("finishes", "every client returns before the run ends", move |_, _| {
            let Some(name) = at_end.borrow().running_clients.first().cloned() else {
                return Ok(());
            };
            let message = format!(
                "{name} has not returned; it is stuck, or needs a longer `scenario.duration`"
            );
            Err(PropertyFailure::new("never", message))
        })
}

/// Replies, each with its client.
type Replies<M> = Vec<(NodeId, Reply<M>)>;

/// The process of a node that is up.
struct Running<M: Service> {
    node: cluster::Node,
    process: Process,
    /// The replies to the operations that have ended in the running handler.
    replies: Rc<RefCell<Replies<M>>>,
}

pub(crate) struct TokioHost<M: Service> {
    cluster: Rc<Cluster<M>>,
    roster: Arc<Roster>,
    timeout: Duration,
    machines: Vec<Rc<RefCell<Machine>>>,
    nodes: Vec<Option<Running<M>>>,
    endings: Rc<RefCell<Endings>>,
}

impl<M: Service> TokioHost<M> {
    pub(crate) fn new(cluster: Rc<Cluster<M>>, plan: &Plan, is_observed: bool) -> TokioHost<M> {
        let roster = Arc::new(Roster::new(&plan.cluster, &[]));
        let create =
            |id| Rc::new(RefCell::new(Machine::new(id, roster.clone(), plan, is_observed)));
        let mut endings = Endings::default();
        if cluster.script.is_some() {
            let clients = roster.members_of(CLIENT_KIND).into_iter().flatten();
            endings.running_clients = clients.map(|id| roster.name(id)).collect();
        }
        TokioHost {
            cluster,
            timeout: Duration::from_nanos(plan.workload.timeout.as_nanos()),
            machines: roster.nodes().map(create).collect(),
            nodes: roster.nodes().map(|_| None).collect(),
            endings: Rc::new(RefCell::new(endings)),
            roster,
        }
    }
}

/// Runs the `main` of a node or a client, and records how it ends.
async fn run_main(main: cluster::Main, node: cluster::Node, endings: Rc<RefCell<Endings>>) {
    let result = main(node.clone()).await;
    // The error of a stopped process is only a consequence of what has stopped it.
    if current::process().is_stopped() {
        return;
    }
    let (endings, name) = (&mut *endings.borrow_mut(), node.name());
    match (result, node.kind() == CLIENT_KIND) {
        (Ok(()), true) => drop(endings.running_clients.remove(&name)),
        (Ok(()), false) => drop(endings.exiting.insert(node.id)),
        (Err(Error { message, .. }), is_client) => {
            let first = if is_client { &mut endings.client_error } else { &mut endings.node_error };
            first.get_or_insert(format!("{name} returned an error: {message}"));
        }
    }
}

/// Performs an operation. Returns `None` if its client has given up on it.
async fn run_operation<M: Service>(
    task: cluster::Task<M::Answer>,
    request: Request<M>,
    timeout: Duration,
) -> Option<Reply<M>> {
    match tokio::time::timeout(timeout, task).await.ok()? {
        Ok(answer) => Some(request.reply(answer)),
        Err(Error { message, has_no_effect }) => {
            logs::record(Level::Info, "client-error", &message);
            Some(if has_no_effect { request.failed() } else { request.unknown() })
        }
    }
}

impl<M: Service> Host<Tokio<M>> for TokioHost<M> {
    const REPRODUCIBLE: bool = true;

    fn boot(&mut self, _: &Config, _: Boot) -> Result<(), HostError> {
        Ok(())
    }

    fn handle(
        &mut self,
        input: Input<MessageOf<M>, Deadline>,
        env: &mut NodeEnv,
        out: &mut StagedEffects<MessageOf<M>, Deadline>,
    ) -> Result<(), HostError> {
        let mut cx = Context::<Tokio<M>>::new(env, out);
        let (id, machine) = (cx.id(), &self.machines[cx.id().index()]);
        if self.endings.borrow_mut().exiting.remove(&id) {
            machine.borrow_mut().state = State::Exiting;
            cx.halt("`main` has returned");
        }
        let Running { node, process, replies } = self.nodes[id.index()].get_or_insert_with(|| {
            let boot = |cx: &mut Context<'_, Network>| Process::boot(machine.clone(), cx);
            Running {
                node: cluster::Node { id, roster: self.roster.clone() },
                process: cx.part(Message::Packets, |timer| timer, boot),
                replies: Rc::default(),
            }
        });
        if matches!(input, Input::Timer(Deadline)) {
            process.forget_timer();
        }
        let (mut input, state) = (Some(input), process.state.clone());
        let mut apply = |local: &LocalSet| match input.take() {
            Some(Input::Start) => {
                let main = self.cluster.mains.get(node.kind()).or(self.cluster.script.as_ref());
                if let Some(main) = main {
                    local.spawn_local(run_main(main.clone(), node.clone(), self.endings.clone()));
                }
            }
            Some(Input::Message { message: Message::Packets(message), .. }) => {
                let stack = &mut machine.borrow_mut().stack;
                message.packets.into_iter().for_each(|packet| stack.receive(packet));
            }
            Some(Input::Message { from, message: Message::Ask(request) }) => {
                let perform = self.cluster.perform.as_ref().expect("only a model has operations");
                let task = perform(node.clone(), request.operation().clone());
                let (reply, replies) =
                    (run_operation::<M>(task, request, self.timeout), replies.clone());
                local.spawn_local(async move {
                    let reply = reply.await;
                    replies.borrow_mut().extend(reply.map(|reply| (from, reply)));
                });
            }
            Some(Input::Disk { ticket, result }) => {
                let waiter = state.syncs.borrow_mut().remove(&ticket);
                // The task may no longer wait for its sync.
                let _ = waiter.map(|waiter| waiter.send(result));
            }
            _ => {}
        };
        let result = cx.part(Message::Packets, |timer| timer, |cx| process.run(cx, &mut apply));
        replies.take().into_iter().for_each(|(to, reply)| cx.send(to, Message::Answer(reply)));
        if self.endings.borrow().exiting.contains(&id) {
            cx.set_timer(Deadline, Span::ZERO);
        }
        result.map_err(|action| {
            HostError(format!(
                "its code {action}. That is outside the simulation; to keep it, run the binary as \
                 a program (`squall help guide programs`)"
            ))
        })
    }

    fn crash(&mut self, node: NodeId) {
        self.endings.borrow_mut().exiting.remove(&node);
        self.nodes[node.index()] = None;
    }

    fn show(&self, _: NodeId, view: &mut View) {
        // This class makes stories and the replay treat the node's messages as packets.
        view.classified_field("prints", FieldClass::Output, &"");
    }

    fn properties(&self, _: &Config) -> Properties<Tokio<M>> {
        create_properties(&self.endings)
    }

    fn machine_receives(&self, node: NodeId, message: &MessageOf<M>) -> bool {
        let state = self.machines[node.index()].borrow().state;
        state == State::Killed && matches!(message, Message::Packets(_))
    }

    fn run_machine(
        &mut self,
        node: NodeId,
        clock: MachineClock,
        input: MachineInput<MessageOf<M>>,
    ) -> MachineOutput<MessageOf<M>> {
        let input = match input {
            MachineInput::Message(Message::Packets(packets)) => MachineInput::Message(packets),
            MachineInput::Crash { unsynced, seed } => MachineInput::Crash { unsynced, seed },
            MachineInput::Wipe { backup } => MachineInput::Wipe { backup },
            MachineInput::Fault(notice) => MachineInput::Fault(notice),
            _ => MachineInput::Wake,
        };
        let now = process::to_monotonic(clock.now.as_nanos());
        let result = self.machines[node.index()].borrow_mut().run(now, input);
        let mut output = MachineOutput::default();
        output.sends =
            result.sends.into_iter().map(|(to, packets)| (to, Message::Packets(packets))).collect();
        (output.wake_after, output.note) = (result.wake_after, result.note);
        output.no_effect = result.no_effect;
        output
    }
}
