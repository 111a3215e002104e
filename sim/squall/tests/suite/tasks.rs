//! Tests of nodes written as async tasks: the guide's example service and the task primitives.

use super::service::{AsyncService, StateMachineService};
use squall::engine::scenario::fault::Unsynced;
use squall::engine::scenario::tables::Nodes;
use squall::prelude::*;
use squall::{Either, Handle, Harness, TaskNode, channel};
use std::collections::BTreeSet;
use std::pin::Pin;

const STORM: &str = scenario! {
    [scenario] duration = "10s"
    [cluster] nodes = 3 clients = 3
    [network] latency = "1ms..10ms" loss = "5%"
    [chaos] crash = { every = "1s", down = "50ms..500ms" }
    [workload] operations = 200
};

#[test]
fn async_service_survives_crashes_and_message_loss() {
    squall::check::<AsyncService>().scenario(STORM).seeds(0..40).holds();
}

#[test]
fn state_machine_service_survives_crashes_and_message_loss() {
    squall::check::<StateMachineService>().scenario(STORM).seeds(0..40).holds();
}

#[test]
fn async_runs_are_deterministic() {
    let digests = || {
        let outcomes = squall::check::<AsyncService>().scenario(STORM).seeds(0..5).outcomes();
        outcomes.map(|(_, outcome)| outcome.digest).collect::<Vec<_>>()
    };
    assert_eq!(digests(), digests());
}

/// A single-node protocol whose tasks send numbers to a client. Its configuration is an index into
/// `SCRIPTS`.
struct TaskProtocol;

impl Protocol for TaskProtocol {
    const NAME: &'static str = "alone";
    type Config = usize;
    type Node = TaskNode<u64>;
    type Model = NoClients;

    fn node(config: &usize, _: Boot) -> TaskNode<u64> {
        let script = SCRIPTS[*config];
        squall::task_node(script)
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, u64) {
        (cluster.any(), 0)
    }

    fn answer(_: u64) -> Option<Reply<NoClients>> {
        None
    }
}

type Script = fn(Handle<u64>) -> Pin<Box<dyn Future<Output = ()>>>;

const SCRIPTS: &[Script] = &[
    |cx| Box::pin(run_timeouts(cx)),
    |cx| Box::pin(run_channels(cx)),
    |cx| Box::pin(run_join_and_select(cx)),
    |cx| Box::pin(spawn_five_tasks(cx)),
    |cx| Box::pin(run_watch_channel(cx)),
];

fn send_to_client(cx: &Handle<u64>, number: u64) {
    cx.send(NodeId::client(0), number);
}

async fn run_timeouts(cx: Handle<u64>) {
    let (short, long) = (Span::millis(10), Span::millis(20));
    send_to_client(&cx, u64::from(cx.timeout(short, cx.sleep(long)).await.is_err()));
    send_to_client(&cx, 2 + u64::from(cx.timeout(long, cx.sleep(short)).await.is_err()));
}

async fn run_channels(cx: Handle<u64>) {
    let (sender, mut receiver) = channel::bounded(1);
    let producer = cx.spawn(async move {
        for number in 1..=3 {
            sender.send(number).await.expect("the receiver is alive");
        }
    });
    while let Some(number) = receiver.recv().await {
        send_to_client(&cx, number);
        cx.sleep(Span::millis(1)).await;
    }
    producer.recv().await.expect("the producer has finished");
    let (sender, receiver) = channel::unbounded();
    drop(receiver);
    send_to_client(&cx, u64::from(sender.try_send(()).is_err()) + 8);
}

async fn run_join_and_select(cx: Handle<u64>) {
    let slow = |time, number| {
        let cx = cx.clone();
        async move {
            cx.sleep(Span::millis(time)).await;
            number
        }
    };
    let (one, two) = cx.join(slow(10, 1), slow(5, 2)).await;
    send_to_client(&cx, one);
    send_to_client(&cx, two);
    match cx.select(slow(1_000, 3), slow(1, 4)).await {
        Either::Left(number) | Either::Right(number) => send_to_client(&cx, number),
    }
}

async fn spawn_five_tasks(cx: Handle<u64>) {
    for number in 0..5 {
        let task_cx = cx.clone();
        cx.spawn(async move { send_to_client(&task_cx, number) });
    }
}

async fn run_watch_channel(cx: Handle<u64>) {
    let (sender, mut receiver) = channel::watch(0);
    cx.spawn(async move {
        sender.send(1);
        sender.send(2);
    });
    while let Some(value) = receiver.changed().await {
        send_to_client(&cx, value);
    }
    send_to_client(&cx, receiver.latest() + 1);
}

/// Runs a script until no timers remain and returns the numbers that its tasks sent.
fn run_script(script: usize, seed: u64) -> Vec<u64> {
    let mut node: Harness<TaskProtocol> =
        Harness::new(script, Nodes::Count(1), NodeId::node(0), seed);
    while let Some((alarm, _)) = node.timers().iter().min_by_key(|(_, due)| *due).copied() {
        node.fire(alarm);
    }
    node.take_sent().into_iter().map(|(_, number)| number).collect()
}

#[test]
fn timeouts_channels_join_and_select_produce_expected_values() {
    assert_eq!(run_script(0, 1), [1, 2]);
    assert_eq!(run_script(1, 1), [1, 2, 3, 9]);
    assert_eq!(run_script(2, 1), [1, 2, 4]);
    assert_eq!(run_script(4, 1), [2, 3]);
}

#[test]
fn select_cancels_timer_of_losing_branch() {
    let mut node: Harness<TaskProtocol> = Harness::new(2, Nodes::Count(1), NodeId::node(0), 1);
    for _ in 0..3 {
        let first = node.timers().iter().min_by_key(|(_, due)| *due).copied();
        node.fire(first.expect("a timer is pending").0);
    }
    assert_eq!((node.take_sent().len(), node.timers().len()), (3, 0));
}

#[test]
fn seed_determines_task_scheduling_order() {
    assert_eq!(run_script(3, 1), run_script(3, 1));
    let orders: BTreeSet<Vec<u64>> = (0..20).map(|seed| run_script(3, seed)).collect();
    assert!(orders.len() > 10, "{orders:?}");
}

#[test]
fn crash_drops_all_tasks() {
    let mut node: Harness<TaskProtocol> = Harness::new(0, Nodes::Count(1), NodeId::node(0), 1);
    let before = node.timers().to_vec();
    node.crash(Unsynced::Drop);
    // Only the two timers set after the restart are pending.
    assert_eq!((before.len(), node.timers().len()), (2, 2));
    assert!(node.take_sent().is_empty());
}
