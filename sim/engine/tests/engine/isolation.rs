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
struct Store<C, const HASTY: bool>(std::marker::PhantomData<C>);

#[derive(Clone, Debug, Hash)]
enum Message<C: Cell> {
    Ask(Request<Transact<C>>),
    Tell(Reply<Transact<C>>),
}

/// The client, the request and the precomputed response of a transaction whose writes are delayed.
type Waiting<C> = (NodeId, Request<Transact<C>>, <Transact<C> as Model>::Answer);

struct Keeper<C: Cell, const HASTY: bool> {
    state: <Transact<C> as Model>::State,
    waiting: BTreeMap<u64, Waiting<C>>,
    count: u64,
}

impl<C: Cell, const HASTY: bool> Node for Keeper<C, HASTY> {
    type Message = Message<C>;
    type Timer = u64;

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message<C>) {
        let Message::Ask(request) = message else { return };
        let mut aside = self.state.clone();
        let answer = Transact::<C>::serve(&mut aside, request.operation());
        if HASTY {
            self.count += 1;
            self.waiting.insert(self.count, (from, request, answer));
            return cx.set_timer(self.count, Span::millis(5));
        }
        self.state = aside;
        cx.send(from, Message::Tell(request.reply(answer)));
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, number: u64) {
        let waiting = self.waiting.remove(&number);
        let (from, request, answer) = waiting.expect("every timer has a pending request");
        Transact::<C>::serve(&mut self.state, request.operation());
        cx.send(from, Message::Tell(request.reply(answer)));
    }
}

impl<C: Cell, const HASTY: bool> Protocol for Store<C, HASTY> {
    const NAME: &'static str = "store";
    const CONSISTENCY: Consistency = Consistency::None;
    const ISOLATION: Isolation = Isolation::At(Level::Serializable);
    type Config = ();
    type Node = Keeper<C, HASTY>;
    type Model = Transact<C>;

    fn node((): &(), _: Boot) -> Keeper<C, HASTY> {
        Keeper { state: BTreeMap::new(), waiting: BTreeMap::new(), count: 0 }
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

fn outcome<P: Protocol>(more: &str, seed: u64) -> Outcome {
    let text = format!(
        "[cluster]\nnodes = 1\nclients = 4\n[network]\nlatency = '1ms..9ms'\n\
         [workload]\noperations = 80\n{more}"
    );
    let (plan, config) = crate::support::plan::<P>(&text, seed);
    run_plan::<P>(&plan, config)
}

/// Runs four clients that each execute five transactions. Each transaction reads a key and writes 0
/// or 1 to it.
fn outcome_with_two_values<P: Protocol<Config = ()>>(more: &str) -> Outcome {
    let text =
        format!("[cluster]\nnodes = 1\nclients = 4\n[network]\nlatency = '1ms..9ms'\n{more}");
    let (mut plan, ()) = crate::support::plan::<P>(&text, 1);
    let update = |number: u64| {
        let (key, value) = (Key(0), number % 2);
        let steps = vec![TransactStep::Read { key }, TransactStep::Write { key, value }];
        let operation = serde_json::to_value(TransactOp(steps)).expect("the operation is serializable");
        PlannedOperation { at: None, not_before: None, operation }
    };
    plan.operations = Some(vec![(0..5).map(update).collect(); 4]);
    run_plan::<P>(&plan, ())
}

#[test]
fn repeated_values_cause_no_false_alarm_and_hide_no_violation() {
    assert_eq!(outcome_with_two_values::<Store<Single, false>>("").ending, Ending::Passed);
    assert_eq!(outcome_with_two_values::<Store<List, false>>("").ending, Ending::Passed);
    let broken = outcome_with_two_values::<Store<List, true>>("").ending;
    assert!(matches!(broken, Ending::Violated(_)), "{broken:?}");
    let limited = outcome_with_two_values::<Store<Single, false>>("[limits]\ncheck = 1").ending;
    let Ending::Undecided(words) = limited else { panic!("{limited:?}") };
    assert!(words.contains("is written to x "), "{words}");
}

#[test]
fn transactions_one_after_another_keep_every_level() {
    for level in Level::ALL {
        let checks = format!("[checks]\nisolation = '{level}'");
        for seed in 0..3 {
            let ran = outcome::<Store<List, false>>(&checks, seed);
            assert_eq!(ran.ending, Ending::Passed, "{level}, seed {seed}");
        }
    }
}

/// The violation's signature names the anomaly. Its message gives the isolation level, the
/// operations with their event numbers, and the reasons. Its event and witnesses refer to those
/// operations.
#[test]
fn an_anomaly_is_told_with_its_operations_and_events() {
    let ran = outcome::<Store<List, true>>("", 1);
    let Ending::Violated(violation) = &ran.ending else { panic!("{:?}", ran.ending) };
    assert_eq!(violation.property, "isolation");
    assert!(violation.sentence.contains("which serializable forbids: "), "{violation:?}");
    let known: Vec<&str> = ["G-single-item", "G2-item", "lost-update", "internal"]
        .into_iter()
        .filter(|name| violation.signature() == format!("isolation/{name}"))
        .collect();
    assert_eq!(known.len(), 1, "{violation:?}");
    for event in violation.witnesses.iter().chain([&violation.event]) {
        assert!(event.0 > 0 && event.0 <= ran.events);
        assert!(violation.sentence.contains(&format!("#{}", event.0)), "{violation:?}");
    }
    assert!(!violation.witnesses.is_empty());
}

#[test]
fn what_a_weaker_level_allows_is_no_violation() {
    let broken = |level: &str| {
        let checks = format!("[checks]\nisolation = '{level}'");
        let broken = |seed: &u64| {
            let ran = outcome::<Store<List, true>>(&checks, *seed);
            matches!(ran.ending, Ending::Violated(_))
        };
        (0..5).filter(broken).count()
    };
    assert_eq!((broken("read-uncommitted"), broken("none")), (0, 0));
    assert_eq!(broken("serializable"), 5);
}

/// With blind writes, the version order of a register can only be found by a search.
#[test]
fn what_the_budget_does_not_suffice_for_is_undecided() {
    let checks = "mix = { write = 1, read = 1 }\n[limits]\ncheck = 1";
    let ran = outcome::<Store<Single, false>>(checks, 0);
    let Ending::Undecided(words) = ran.ending else { panic!("{:?}", ran.ending) };
    assert_eq!(
        words,
        "whether the history is serializable could not be judged in 1 steps of the checker"
    );
    let enough = "mix = { write = 1, read = 1 }";
    assert_eq!(outcome::<Store<Single, false>>(enough, 0).ending, Ending::Passed);
}
