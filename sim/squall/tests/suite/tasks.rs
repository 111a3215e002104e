//! Tests of nodes written as async tasks: the guide's example service and the task primitives.

use super::service::{WithStates, WithTasks};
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
fn a_service_of_tasks_comes_through_crashes_and_losses() {
    squall::check::<WithTasks>().scenario(STORM).seeds(0..40).holds();
}

#[test]
fn the_same_as_a_state_machine_does_too() {
    squall::check::<WithStates>().scenario(STORM).seeds(0..40).holds();
}

#[test]
fn a_run_of_tasks_is_a_function_of_its_plan() {
    let digests = || {
        let outcomes = squall::check::<WithTasks>().scenario(STORM).seeds(0..5).outcomes();
        outcomes.map(|(_, outcome)| outcome.digest).collect::<Vec<_>>()
    };
    assert_eq!(digests(), digests());
}

/// A single-node protocol whose tasks send numbers to a client. Its configuration is an index into
/// `SCRIPTS`.
struct Alone;

impl Protocol for Alone {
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
    |cx| Box::pin(deadlines(cx)),
    |cx| Box::pin(channels(cx)),
    |cx| Box::pin(races(cx)),
    |cx| Box::pin(crowd(cx)),
    |cx| Box::pin(latest(cx)),
];

fn tell(cx: &Handle<u64>, number: u64) {
    cx.send(NodeId::client(0), number);
}

async fn deadlines(cx: Handle<u64>) {
    let (short, long) = (Span::millis(10), Span::millis(20));
    tell(&cx, u64::from(cx.timeout(short, cx.sleep(long)).await.is_err()));
    tell(&cx, 2 + u64::from(cx.timeout(long, cx.sleep(short)).await.is_err()));
}

async fn channels(cx: Handle<u64>) {
    let (sender, mut receiver) = channel::bounded(1);
    let counting = cx.spawn(async move {
        for number in 1..=3 {
            sender.send(number).await.expect("the receiver is alive");
        }
    });
    while let Some(number) = receiver.recv().await {
        tell(&cx, number);
        cx.sleep(Span::millis(1)).await;
    }
    counting.recv().await.expect("the producer has finished");
    let (sender, receiver) = channel::unbounded();
    drop(receiver);
    tell(&cx, u64::from(sender.try_send(()).is_err()) + 8);
}

async fn races(cx: Handle<u64>) {
    let slow = |time, number| {
        let cx = cx.clone();
        async move {
            cx.sleep(Span::millis(time)).await;
            number
        }
    };
    let (one, two) = cx.join(slow(10, 1), slow(5, 2)).await;
    tell(&cx, one);
    tell(&cx, two);
    match cx.select(slow(1_000, 3), slow(1, 4)).await {
        Either::Left(number) | Either::Right(number) => tell(&cx, number),
    }
}

async fn crowd(cx: Handle<u64>) {
    for number in 0..5 {
        let here = cx.clone();
        cx.spawn(async move { tell(&here, number) });
    }
}

async fn latest(cx: Handle<u64>) {
    let (sender, mut receiver) = channel::watch(0);
    cx.spawn(async move {
        sender.send(1);
        sender.send(2);
    });
    while let Some(value) = receiver.changed().await {
        tell(&cx, value);
    }
    tell(&cx, receiver.latest() + 1);
}

/// Runs a script until no timers remain and returns the numbers that its tasks sent.
fn sent(script: usize, seed: u64) -> Vec<u64> {
    let mut node: Harness<Alone> = Harness::new(script, Nodes::Count(1), NodeId::node(0), seed);
    while let Some((alarm, _)) = node.timers().iter().min_by_key(|(_, due)| *due).copied() {
        node.fire(alarm);
    }
    node.sent().into_iter().map(|(_, number)| number).collect()
}

#[test]
fn tasks_wait_for_time_for_each_other_and_for_whichever_comes_first() {
    assert_eq!(sent(0, 1), [1, 2]);
    assert_eq!(sent(1, 1), [1, 2, 3, 9]);
    assert_eq!(sent(2, 1), [1, 2, 4]);
    assert_eq!(sent(4, 1), [2, 3]);
}

#[test]
fn whoever_loses_a_race_leaves_no_timer() {
    let mut node: Harness<Alone> = Harness::new(2, Nodes::Count(1), NodeId::node(0), 1);
    for _ in 0..3 {
        let first = node.timers().iter().min_by_key(|(_, due)| *due).copied();
        node.fire(first.expect("a timer is pending").0);
    }
    assert_eq!((node.sent().len(), node.timers().len()), (3, 0));
}

#[test]
fn the_seed_decides_which_ready_task_runs_first() {
    assert_eq!(sent(3, 1), sent(3, 1));
    let orders: BTreeSet<Vec<u64>> = (0..20).map(|seed| sent(3, seed)).collect();
    assert!(orders.len() > 10, "{orders:?}");
}

#[test]
fn a_crash_drops_every_task() {
    let mut node: Harness<Alone> = Harness::new(0, Nodes::Count(1), NodeId::node(0), 1);
    let before = node.timers().to_vec();
    node.crash(Unsynced::Drop);
    // Only the two timers set after the restart are pending.
    assert_eq!((before.len(), node.timers().len()), (2, 2));
    assert!(node.sent().is_empty());
}
