//! Tests that `Log::replay` returns the same records as `Log::read` and applies each record only
//! once across restarts.

use squall_engine::disk::Replay;
use squall_engine::harness::Harness;
use squall_engine::ids::NodeId;
use squall_engine::node::{Context, Never, Node};
use squall_engine::protocol::{Boot, Cluster, NoClients, Protocol, Reply, Request};
use squall_engine::scenario::fault::Unsynced;
use squall_engine::scenario::tables::Nodes;
use std::cell::Cell;

thread_local! {
    static APPLIED: Cell<u32> = const { Cell::new(0) };
}

#[derive(Clone, Debug, Default, PartialEq)]
struct ReplayedValues(Vec<u64>);

impl Replay for ReplayedValues {
    type Record = u64;

    fn apply(&mut self, value: u64) {
        APPLIED.set(APPLIED.get() + 1);
        self.0.push(value);
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
enum Command {
    Append(u64),
    Truncate(u64),
    Sync,
    /// Replays the log onto an initial state that contains the given value.
    ReplayOnto(u64),
    /// Overwrites a byte of the first record.
    Corrupt,
}

struct Journal {
    recovered: Option<Vec<u64>>,
}

impl Node for Journal {
    type Message = Command;
    type Timer = Never;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        self.recovered =
            cx.disk().log("log").try_replay(ReplayedValues::default()).ok().map(|it| it.0);
        assert_eq!(self.recovered, cx.disk().log("log").try_read().ok());
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, _: NodeId, command: Command) {
        match command {
            Command::Append(value) => cx.disk().log("log").append(&value),
            Command::Truncate(length) => cx.disk().log::<u64>("log").truncate(length),
            Command::Sync => cx.disk().sync(),
            Command::ReplayOnto(first) => {
                self.recovered = Some(cx.disk().log("log").replay(ReplayedValues(vec![first])).0);
            }
            Command::Corrupt => cx.disk().write("log", 16, &[0x55]),
        }
    }
}

impl Protocol for Journal {
    const NAME: &'static str = "journal";
    type Config = ();
    type Node = Journal;
    type Model = NoClients;

    fn node((): &(), _: Boot) -> Journal {
        Journal { recovered: None }
    }

    fn ask(request: Request<NoClients>, _: &Cluster<'_>) -> (NodeId, Command) {
        match *request.operation() {}
    }

    fn answer(_: Command) -> Option<Reply<NoClients>> {
        None
    }
}

fn new_harness() -> Harness<Journal> {
    APPLIED.set(0);
    Harness::new((), Nodes::Count(2), NodeId::node(0), 1)
}

/// Delivers the commands, crashes the node and returns the records that it recovers.
fn crash_and_recover(node: &mut Harness<Journal>, commands: &[Command]) -> Option<Vec<u64>> {
    commands.iter().for_each(|command| node.deliver(NodeId::node(1), command.clone()));
    node.crash(Unsynced::Drop);
    node.node().expect("the node has restarted").recovered.clone()
}

#[test]
fn replay_applies_each_record_once_across_restarts() {
    use Command::{Append, Sync};
    let node = &mut new_harness();
    assert_eq!(crash_and_recover(node, &[Append(1), Append(2), Sync]), Some(vec![1, 2]));
    assert_eq!(crash_and_recover(node, &[Append(3), Sync, Append(4)]), Some(vec![1, 2, 3]));
    assert_eq!(crash_and_recover(node, &[Append(5), Sync]), Some(vec![1, 2, 3, 5]));
    assert_eq!(APPLIED.get(), 4);
}

#[test]
fn replay_detects_modified_records() {
    use Command::{Append, Corrupt, Sync, Truncate};
    let node = &mut new_harness();
    assert_eq!(crash_and_recover(node, &[Append(1), Append(2), Sync]), Some(vec![1, 2]));
    assert_eq!(crash_and_recover(node, &[Truncate(1), Append(7), Sync]), Some(vec![1, 7]));
    assert_eq!(crash_and_recover(node, &[Corrupt, Sync]), None);
}

#[test]
fn replay_starts_from_given_state() {
    let node = &mut new_harness();
    assert_eq!(crash_and_recover(node, &[Command::Append(1), Command::Sync]), Some(vec![1]));
    node.deliver(NodeId::node(1), Command::ReplayOnto(9));
    assert_eq!(node.node().expect("the node is up").recovered, Some(vec![9, 1]));
}
