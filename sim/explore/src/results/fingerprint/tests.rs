//! Tests which inputs affect a fingerprint, and which fingerprints from version 0.1.0 a failure
//! matches.

use super::legacy::LegacyCandidates;
use super::*;
use crate::FinishedRun;
use squall_engine::digest::Digest;
use squall_engine::ids::{EventId, Time};
use squall_engine::run::Ending;
use squall_engine::scenario::Document;
use squall_engine::trace::{Reader, RunState};
use squall_engine::view::View;

const FAULTS: [&str; 3] = ["partition", "crash", "pause"];

/// A mock run: some faults, followed by the event at which the violation is detected.
#[derive(Clone)]
struct MockRun {
    signature: &'static str,
    message: &'static str,
    faults: Vec<&'static str>,
    /// Overrides the description of each fault. `None` uses the wording of version 0.1.0.
    fault_text: Option<&'static str>,
    node: u32,
    last: (EventKind, &'static str),
    role: &'static str,
}

fn default_run() -> MockRun {
    let deliver = EventKind::Deliver { from: NodeId::node(2), sent: Time::ZERO };
    MockRun {
        signature: "a/b",
        message: "n1 did it",
        faults: vec!["crash"],
        fault_text: None,
        node: 0,
        last: (deliver, "Vote { term: 7 }"),
        role: "",
    }
}

fn with_faults(faults: &[&'static str]) -> MockRun {
    MockRun { faults: faults.to_vec(), ..default_run() }
}

fn with_last_message(text: &'static str) -> MockRun {
    MockRun { last: (default_run().last.0, text), ..default_run() }
}

fn with_last_effect(text: &'static str) -> MockRun {
    MockRun { last: (EventKind::Effect, text), ..default_run() }
}

fn with_panic(message: &'static str) -> MockRun {
    MockRun { signature: "panic/panicked", message, ..default_run() }
}

impl RunState for MockRun {
    fn name(&self, id: NodeId) -> String {
        id.to_string()
    }

    fn show(&self, _: NodeId, view: &mut View) -> bool {
        view.role(self.role);
        true
    }

    fn sides(&self, _: NodeId) -> String {
        String::new()
    }

    fn everybody(&self) -> Vec<NodeId> {
        Vec::new()
    }

    fn digest(&self) -> Digest {
        Digest(0)
    }
}

fn test_plan() -> Plan {
    let text = "format = 1\n[scenario]\nprotocol = \"p\"\nduration = \"1s\"\n[cluster]\nnodes = 3\n\
                [[faults]]\nat = \"1ms\"\npartition = { isolate = \"n1\" }\n\
                [[faults]]\nat = \"1ms\"\nnodes = \"n1\"\ncrash = { down = \"1ms\" }\n\
                [[faults]]\nat = \"1ms\"\nnodes = \"n1\"\npause = {}\n";
    let scenario = Document::parse("p.toml", text).and_then(|document| document.scenario());
    let scenario = scenario.expect("the scenario is valid");
    Plan::new("p", 1, scenario, serde_json::Value::Null, Vec::new(), Vec::new())
}

impl MockRun {
    fn record_events(&self) -> (Violation, CausalHistoryReader) {
        let faults = self.faults.iter().map(|kind| {
            let fault =
                FAULTS.iter().position(|one| one == kind).expect("the fault is in the plan") as u32;
            let text = self.fault_text.map_or(format!("f {kind} n1"), str::to_string);
            (None, EventKind::Begin { fault }, text)
        });
        let last = (Some(NodeId::node(self.node)), self.last.0, self.last.1.to_string());
        let mut reader = CausalHistoryReader::default();
        for (id, (participant, kind, text)) in (1..).zip(faults.chain([last])) {
            let (id, at, cause) = (EventId(id), Time::ZERO, EventId::BEGINNING);
            reader.event(
                &Event { id, at, place: participant, kind, cause, text: Some(text.into()) },
                self,
            );
        }
        let (property, reason) =
            self.signature.split_once('/').expect("the signature is property/reason");
        let violation = Violation {
            property: property.to_string(),
            reason: reason.to_string(),
            event: EventId(self.faults.len() as u64 + 1),
            at: Time::ZERO,
            sentence: self.message.to_string(),
            witnesses: Vec::new(),
        };
        (violation, reader)
    }

    fn fingerprint(&self) -> Fingerprint {
        let (violation, reader) = self.record_events();
        Fingerprint::from_run(&test_plan(), &violation, &reader)
    }

    /// Returns true if this run matches the legacy fingerprint of `old`. `earlier` holds the
    /// intermediate runs from shrinking.
    fn matches_legacy_fingerprint(&self, earlier: &[MockRun], old: &MockRun) -> bool {
        let mut candidates = LegacyCandidates::default();
        for run in earlier.iter().chain([self]) {
            let (violation, reader) = run.record_events();
            let finished = FinishedRun::from_ending(test_plan(), Ending::Violated(violation));
            candidates.add_run(&finished.plan, &finished.report.outcome, &reader);
        }
        let ((violation, reader), (old_violation, old_reader)) =
            (self.record_events(), old.record_events());
        let old = Fingerprint::of(&old_violation, &old_reader.causal_history(&old_violation));
        candidates.fingerprints(&test_plan(), &violation, &reader).contains(&old)
    }
}

#[test]
fn fingerprint_ignores_names_numbers_and_repeated_faults() {
    let other = MockRun {
        faults: vec!["crash", "crash"],
        node: 1,
        ..with_last_message("Vote { term: 8 }")
    };
    assert_eq!(default_run().fingerprint(), other.fingerprint());
}

#[test]
fn fingerprint_ignores_message_wording() {
    let reworded = MockRun { fault_text: Some("n1 dies"), message: "it was n1", ..default_run() };
    assert_eq!(default_run().fingerprint(), reworded.fingerprint());
    assert_eq!(
        with_last_effect("synced").fingerprint(),
        with_last_effect("fsync returns").fingerprint()
    );
    assert_eq!(
        with_panic("a handler of n1 panicked: index 3").fingerprint(),
        with_panic("panic on n2: index 9").fingerprint()
    );
}

#[test]
fn fingerprint_changes_with_each_hashed_input() {
    let all = [
        default_run(),
        MockRun { signature: "a/c", ..default_run() },
        with_faults(&["partition"]),
        with_faults(&["partition", "crash"]),
        with_last_message("Append"),
        MockRun { last: (EventKind::Timer, "Vote"), ..default_run() },
        MockRun { role: "leader", ..default_run() },
        with_panic("a handler of n1 panicked: full"),
        with_panic("a handler of n1 panicked: empty"),
    ];
    let different: VecSet<Fingerprint> = all.iter().map(MockRun::fingerprint).collect();
    assert_eq!(different.len(), all.len());
}

#[test]
fn fingerprint_matches_golden_value() {
    assert_eq!(default_run().fingerprint().to_string(), "f08b866c1e5e84f8");
}

#[test]
fn legacy_fingerprint_matches_after_rewording() {
    assert!(
        MockRun { fault_text: Some("n1 dies"), ..default_run() }
            .matches_legacy_fingerprint(&[], &default_run())
    );
    assert!(
        with_last_effect("fsync returns")
            .matches_legacy_fingerprint(&[], &with_last_effect("synced"))
    );
    let old = with_panic("a handler of n1 panicked: full");
    assert!(with_panic("panic on n2: full").matches_legacy_fingerprint(&[], &old));
    assert!(!with_panic("a handler of n1 panicked: empty").matches_legacy_fingerprint(&[], &old));
}

#[test]
fn legacy_fingerprint_matches_only_last_steps_seen_while_shrinking() {
    assert!(!default_run().matches_legacy_fingerprint(&[], &with_last_message("Append")));
    assert!(
        default_run().matches_legacy_fingerprint(
            &[with_last_message("Append")],
            &with_last_message("Append")
        )
    );
}

#[test]
fn legacy_fingerprint_rejects_different_fault_kinds() {
    let matches = |new, old| with_faults(new).matches_legacy_fingerprint(&[], &with_faults(old));
    assert!(matches(&["crash"], &["crash", "partition"]));
    assert!(matches(&["crash", "partition"], &["crash"]));
    assert!(!matches(&["partition"], &["crash"]));
    assert!(!matches(&["partition"], &["pause", "partition"]));
    assert!(!matches(&["pause", "crash"], &["crash"]));
    assert!(!matches(&[], &["partition"]));
    assert!(!matches(&["partition"], &[]));
}
