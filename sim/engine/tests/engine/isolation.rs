//! Tests of the isolation check that runs on the clients' transactions at the end of a run.

use squall_check::txn::Level;
use squall_check::{Cell, Key, List, Model, Serve, Single, Transact, TransactOp, TransactStep};
use squall_engine::ids::NodeId;
use squall_engine::node::{Context, Node};
use squall_engine::plan::PlannedOperation;
use squall_engine::protocol::{Boot, Cluster, Protocol, Reply, Request};
use squall_engine::run::{Ending, Outcome, run_plan};
use squall_engine::scenario::tables::{Consistency, Isolation};
use squall_engine::units::Span;
use std::collections::BTreeMap;

/// A store that executes transactions serially. If `DELAY_WRITES` is true, the store reads
/// immediately but writes 5 ms later, without checking for conflicts.
struct TxnStore<C, const DELAY_WRITES: bool>(std::marker::PhantomData<C>);

#[derive(Clone, Debug, Hash)]
enum Message<C: Cell> {
    Ask(Request<Transact<C>>),
    Tell(Reply<Transact<C>>),
}

/// A transaction whose writes are delayed: its client, its request and its precomputed response.
type PendingTxn<C> = (NodeId, Request<Transact<C>>, <Transact<C> as Model>::Answer);

struct StoreNode<C: Cell, const DELAY_WRITES: bool> {
    state: <Transact<C> as Model>::State,
    pending: BTreeMap<u64, PendingTxn<C>>,
    count: u64,
}

impl<C: Cell, const DELAY_WRITES: bool> Node for StoreNode<C, DELAY_WRITES> {
    type Message = Message<C>;
    type Timer = u64;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message<C>) {
        let Message::Ask(request) = message else { return };
        let mut next_state = self.state.clone();
        let response = Transact::<C>::serve(&mut next_state, request.operation());
        if DELAY_WRITES {
            self.count += 1;
            self.pending.insert(self.count, (from, request, response));
            return cx.set_timer(self.count, Span::millis(5));
        }
        self.state = next_state;
        cx.send(from, Message::Tell(request.reply(response)));
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, id: u64) {
        let pending = self.pending.remove(&id);
        let (from, request, response) = pending.expect("every timer has a pending request");
        Transact::<C>::serve(&mut self.state, request.operation());
        cx.send(from, Message::Tell(request.reply(response)));
    }
}

impl<C: Cell, const DELAY_WRITES: bool> Protocol for TxnStore<C, DELAY_WRITES> {
    const NAME: &'static str = "store";
    const CONSISTENCY: Consistency = Consistency::None;
    const ISOLATION: Isolation = Isolation::At(Level::Serializable);
    type Config = ();
    type Node = StoreNode<C, DELAY_WRITES>;
    type Model = Transact<C>;

    fn node((): &(), _: Boot) -> StoreNode<C, DELAY_WRITES> {
        StoreNode { state: BTreeMap::new(), pending: BTreeMap::new(), count: 0 }
    }

    fn ask(request: Request<Transact<C>>, cluster: &Cluster<'_>) -> (NodeId, Message<C>) {
        (cluster.any(), Message::Ask(request))
    }

    fn answer(message: Message<C>) -> Option<Reply<Transact<C>>> {
        match message {
            Message::Tell(reply) => Some(reply),
            Message::Ask(_) => None,
        }
    }
}

fn run_workload<P: Protocol>(extra_toml: &str, seed: u64) -> Outcome {
    let text = format!(
        "[cluster]\nnodes = 1\nclients = 4\n[network]\nlatency = '1ms..9ms'\n\
         [workload]\noperations = 80\n{extra_toml}"
    );
    let (plan, config) = crate::support::plan::<P>(&text, seed);
    run_plan::<P>(&plan, config)
}

/// Runs four clients that each execute five transactions. Each transaction reads a key and writes 0
/// or 1 to it.
fn run_two_value_workload<P: Protocol<Config = ()>>(extra_toml: &str) -> Outcome {
    let text =
        format!("[cluster]\nnodes = 1\nclients = 4\n[network]\nlatency = '1ms..9ms'\n{extra_toml}");
    let (mut plan, ()) = crate::support::plan::<P>(&text, 1);
    let update = |number: u64| {
        let (key, value) = (Key(0), number % 2);
        let steps = vec![TransactStep::Read { key }, TransactStep::Write { key, value }];
        let operation =
            serde_json::to_value(TransactOp(steps)).expect("the operation is serializable");
        PlannedOperation { at: None, not_before: None, operation }
    };
    plan.operations = Some(vec![(0..5).map(update).collect(); 4]);
    run_plan::<P>(&plan, ())
}

#[test]
fn repeated_values_cause_no_false_positives_or_negatives() {
    assert_eq!(run_two_value_workload::<TxnStore<Single, false>>("").ending, Ending::Passed);
    assert_eq!(run_two_value_workload::<TxnStore<List, false>>("").ending, Ending::Passed);
    let buggy = run_two_value_workload::<TxnStore<List, true>>("").ending;
    assert!(matches!(buggy, Ending::Violated(_)), "{buggy:?}");
    let limited = run_two_value_workload::<TxnStore<Single, false>>("[limits]\ncheck = 1").ending;
    let Ending::Undecided(reason) = limited else { panic!("{limited:?}") };
    assert!(reason.contains("is written to x "), "{reason}");
}

#[test]
fn serial_transactions_satisfy_every_isolation_level() {
    for level in Level::ALL {
        let checks = format!("[checks]\nisolation = '{level}'");
        for seed in 0..3 {
            let outcome = run_workload::<TxnStore<List, false>>(&checks, seed);
            assert_eq!(outcome.ending, Ending::Passed, "{level}, seed {seed}");
        }
    }
}

/// Checks three parts of the violation. The signature names the anomaly. The message gives the
/// isolation level, the operations with their event numbers, and the reasons. The event and the
/// witnesses refer to those same operations.
#[test]
fn anomaly_report_includes_operations_and_events() {
    let outcome = run_workload::<TxnStore<List, true>>("", 1);
    let Ending::Violated(violation) = &outcome.ending else { panic!("{:?}", outcome.ending) };
    assert_eq!(violation.property, "isolation");
    assert!(violation.sentence.contains("which serializable forbids: "), "{violation:?}");
    let matching: Vec<&str> = ["G-single-item", "G2-item", "lost-update", "internal"]
        .into_iter()
        .filter(|name| violation.signature() == format!("isolation/{name}"))
        .collect();
    assert_eq!(matching.len(), 1, "{violation:?}");
    for event in violation.witnesses.iter().chain([&violation.event]) {
        assert!(event.0 > 0 && event.0 <= outcome.events);
        assert!(violation.sentence.contains(&format!("#{}", event.0)), "{violation:?}");
    }
    assert!(!violation.witnesses.is_empty());
}

#[test]
fn weaker_isolation_level_permits_anomalies() {
    let count_violations = |level: &str| {
        let checks = format!("[checks]\nisolation = '{level}'");
        let is_violated = |seed: &u64| {
            let outcome = run_workload::<TxnStore<List, true>>(&checks, *seed);
            matches!(outcome.ending, Ending::Violated(_))
        };
        (0..5).filter(is_violated).count()
    };
    assert_eq!((count_violations("read-uncommitted"), count_violations("none")), (0, 0));
    assert_eq!(count_violations("serializable"), 5);
}

/// A blind write does not read the previous value, so the checker has to search for the register's
/// version order.
#[test]
fn exhausted_checker_budget_gives_undecided_verdict() {
    let checks = "mix = { write = 1, read = 1 }\n[limits]\ncheck = 1";
    let outcome = run_workload::<TxnStore<Single, false>>(checks, 0);
    let Ending::Undecided(reason) = outcome.ending else { panic!("{:?}", outcome.ending) };
    assert_eq!(
        reason,
        "could not decide within 1 checker steps whether the history is serializable"
    );
    let enough = "mix = { write = 1, read = 1 }";
    assert_eq!(run_workload::<TxnStore<Single, false>>(enough, 0).ending, Ending::Passed);
}
