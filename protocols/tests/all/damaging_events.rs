//! Checks that a failure that is detected at the end of a run names the event that did the damage
//! as its last witness.

use squall::Subject;
use squall::engine::event::{Event, EventKind};
use squall::engine::scenario::Document;
use squall::engine::sim::Violation;
use squall::engine::subject::{Planner, RunOptions};
use squall::engine::trace::{Reader, RunState};
use squall::prelude::{EventId, NodeId, View};
use std::collections::BTreeMap;

/// How to recognise the event that did the damage.
#[derive(Clone, Copy, Debug)]
enum Damage {
    Crash,
    /// The node takes this role.
    Becomes(&'static str),
    /// This field of the node's view changes.
    Changes(&'static str),
}

/// A failing run, the kind of node at which the damage is done, and the damage.
struct Case {
    scenario: &'static str,
    seed: u64,
    setting: Option<&'static str>,
    property: &'static str,
    node: &'static str,
    damage: Damage,
}

impl Case {
    const fn new(
        (scenario, seed): (&'static str, u64),
        property: &'static str,
        node: &'static str,
        damage: Damage,
    ) -> Case {
        Case { scenario, seed, setting: None, property, node, damage }
    }

    const fn with(self, setting: &'static str) -> Case {
        Case { setting: Some(setting), ..self }
    }
}

#[rustfmt::skip]
const CASES: &[Case] = {
    use Damage::{Becomes, Changes, Crash};
    &[
        Case::new(("kafka/unclean-election", 1), "records-kept", "broker", Becomes("leader")),
        Case::new(("kafka/last-replica", 1), "records-kept", "broker", Crash),
        Case::new(("kafka/offset-reset", 1), "records-worked-on", "consumer", Changes("read")),
        Case::new(("kafka/bugs/commits-before-work", 1), "records-worked-on", "consumer",
            Changes("committed")),
        Case::new(("kafka/retries", 1), "records-once", "broker", Changes("committed")),
        Case::new(("kafka/unclean-election", 1), "records-in-order", "broker", Becomes("leader"))
            .with("checks.always=['records-in-order']"),
        Case::new(("kafka/slow-consumer", 1), "caught-up", "consumer", Changes("generation")),
        Case::new(("outbox/bugs/dual-write", 4), "money-conserved", "bank", Changes("accounts")),
        Case::new(("saga/bugs/saga-not-logged", 1), "money-conserved", "service",
            Changes("accounts")),
        Case::new(("two-phase-commit/bugs/decision-not-logged", 1), "money-conserved", "manager",
            Changes("accounts")).with("checks.always=[]"),
        Case::new(("rabbitmq/automatic-acks", 2), "messages-kept", "consumer", Crash),
        Case::new(("rabbitmq/poison-message", 1), "queue-drains", "consumer", Changes("sent")),
        Case::new(("rabbitmq/bugs/deliveries-not-sent-again", 2), "queue-drains", "rabbit",
            Becomes("leader")),
        Case::new(("redis/bugs/old-primary-left-alone", 1), "replicas-converge", "redis",
            Becomes("primary")).with("checks.eventually=['replicas-converge']"),
        Case::new(("redis-cluster/bugs/migration-not-replicated", 5), "slots-whole", "n",
            Becomes("master")),
        Case::new(("redis-cluster/bugs/setslot-same-epoch", 2), "owners-agree", "n",
            Changes("slots")),
        Case::new(("raft/bugs/install-snapshot-keeps-conflicting-log", 5), "all-applied", "n",
            Changes("applied")),
    ]
};

/// Finds out at which node one event happens, and whether it does the expected damage.
struct Inspector {
    event: EventId,
    damage: Damage,
    views: BTreeMap<NodeId, View>,
    found: Option<(String, bool)>,
}

impl Reader for Inspector {
    fn wants_text(&self) -> bool {
        false
    }

    fn event(&mut self, event: &Event, state: &dyn RunState) {
        let Some(node) = event.place else { return };
        if event.id > self.event || node.is_client() {
            return;
        }
        let after = state.view(node);
        if event.id == self.event {
            let (before, after) = (self.views.get(&node), after.as_ref());
            let field = |view: Option<&View>, name| {
                Some(view?.fields().find(|(other, _)| *other == name)?.1.to_string())
            };
            let is_damage = match self.damage {
                Damage::Crash => event.kind == EventKind::Crash,
                Damage::Becomes(role) => {
                    [before, after].map(|view| view.is_some_and(|it| it.shown_role() == role))
                        == [false, true]
                }
                Damage::Changes(name) => {
                    after.is_some() && field(before, name) != field(after, name)
                }
            };
            self.found = Some((state.name(node), is_damage));
        }
        self.views.extend(after.map(|view| (node, view)));
    }
}

fn run(case: &Case, reader: Option<&mut dyn Reader>) -> Violation {
    let path = format!("../scenarios/{}.toml", case.scenario);
    let text = std::fs::read_to_string(path).expect("the scenario should exist");
    let mut document = Document::parse(case.scenario, &text).expect("it should be TOML");
    if let Some(setting) = case.setting {
        document.set(setting).expect("the setting should be valid");
    }
    let protocol = document.protocol().expect("it should name a protocol");
    let mut subjects = squall_protocols::subjects().into_iter();
    let subject: &dyn Subject =
        subjects.find(|it| it.facts().protocol == protocol).expect("the protocol should exist");
    let planner = Planner::new(subject, document).expect("the scenario should be valid");
    let plan = planner.plan(case.seed).expect("planning should succeed");
    let output = subject.run_with(&plan, RunOptions::default().with_reader(reader));
    let outcome = output.expect("the plan should be valid").report.outcome;
    outcome.violation().unwrap_or_else(|| panic!("{} should fail", case.scenario)).clone()
}

#[test]
fn late_failures_cite_the_damaging_event_last() {
    for case in CASES {
        let Violation { property, sentence, witnesses, .. } = run(case, None);
        let context = format!("{}: {sentence} {witnesses:?}", case.scenario);
        assert_eq!(property, case.property, "{context}");
        assert!(witnesses.len() <= 5, "{context}");
        assert!(witnesses.iter().all(|it| sentence.contains(&it.to_string())), "{context}");
        let event = *witnesses.last().unwrap_or_else(|| panic!("no witnesses in {context}"));
        let mut inspector =
            Inspector { event, damage: case.damage, views: BTreeMap::new(), found: None };
        run(case, Some(&mut inspector));
        let (node, is_damage) = inspector.found.unwrap_or_else(|| panic!("no node in {context}"));
        assert!(node.starts_with(case.node), "{event} is at {node} in {context}");
        assert!(is_damage, "{event} is not {:?} in {context}", case.damage);
    }
}
