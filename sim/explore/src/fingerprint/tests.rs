//! Tests which inputs affect a fingerprint, and which fingerprints from version 0.1.0 a failure
//! matches.

use super::legacy::Variants;
use super::*;
use crate::Ran;
use squall_engine::digest::Digest;
use squall_engine::ids::{EventId, Time};
use squall_engine::run::Ending;
use squall_engine::scenario::Document;
use squall_engine::trace::{Reader, Scene};
use squall_engine::view::View;

const FAULTS: [&str; 3] = ["partition", "crash", "pause"];

/// A mock run: some faults, followed by the event at which the violation is detected.
#[derive(Clone)]
struct Example {
    signature: &'static str,
    sentence: &'static str,
    faults: Vec<&'static str>,
    /// Overrides the description of each fault. `None` uses the wording of version 0.1.0.
    fault_text: Option<&'static str>,
    node: u32,
    last: (EventKind, &'static str),
    role: &'static str,
}

fn example() -> Example {
    let deliver = EventKind::Deliver { from: NodeId::node(2), sent: Time::ZERO };
    Example {
        signature: "a/b",
        sentence: "n1 did it",
        faults: vec!["crash"],
        fault_text: None,
        node: 0,
        last: (deliver, "Vote { term: 7 }"),
        role: "",
    }
}

fn with_faults(faults: &[&'static str]) -> Example {
    Example { faults: faults.to_vec(), ..example() }
}

fn with_text(text: &'static str) -> Example {
    Example { last: (example().last.0, text), ..example() }
}

fn effect(text: &'static str) -> Example {
    Example { last: (EventKind::Effect, text), ..example() }
}

fn panic(sentence: &'static str) -> Example {
    Example { signature: "panic/panicked", sentence, ..example() }
}

impl Scene for Example {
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

fn plan() -> Plan {
    let text = "format = 1\n[scenario]\nprotocol = \"p\"\nduration = \"1s\"\n[cluster]\nnodes = 3\n\
                [[faults]]\nat = \"1ms\"\npartition = { isolate = \"n1\" }\n\
                [[faults]]\nat = \"1ms\"\nnodes = \"n1\"\ncrash = { down = \"1ms\" }\n\
                [[faults]]\nat = \"1ms\"\nnodes = \"n1\"\npause = {}\n";
    let scenario = Document::parse("p.toml", text).and_then(|document| document.scenario());
    let scenario = scenario.expect("the scenario is valid");
    Plan::new("p", 1, scenario, serde_json::Value::Null, Vec::new(), Vec::new())
}

impl Example {
    fn run(&self) -> (Violation, PastReader) {
        let faults = self.faults.iter().map(|kind| {
            let fault = FAULTS.iter().position(|one| one == kind).expect("the fault is in the plan") as u32;
            let text = self.fault_text.map_or(format!("f {kind} n1"), str::to_string);
            (None, EventKind::Begin { fault }, text)
        });
        let last = (Some(NodeId::node(self.node)), self.last.0, self.last.1.to_string());
        let mut reader = PastReader::default();
        for (id, (place, kind, text)) in (1..).zip(faults.chain([last])) {
            let (id, at, cause) = (EventId(id), Time::ZERO, EventId::BEGINNING);
            reader.event(&Event { id, at, place, kind, cause, text: Some(text.into()) }, self);
        }
        let (property, reason) = self.signature.split_once('/').expect("the signature is property/reason");
        let violation = Violation {
            property: property.to_string(),
            reason: reason.to_string(),
            event: EventId(self.faults.len() as u64 + 1),
            at: Time::ZERO,
            sentence: self.sentence.to_string(),
            witnesses: Vec::new(),
        };
        (violation, reader)
    }

    fn fingerprint(&self) -> Fingerprint {
        let (violation, reader) = self.run();
        Fingerprint::of_run(&plan(), &violation, &reader)
    }

    /// Returns true if this run matches the legacy fingerprint of `old`. `earlier` holds the
    /// intermediate runs from shrinking.
    fn matches(&self, earlier: &[Example], old: &Example) -> bool {
        let mut variants = Variants::default();
        for example in earlier.iter().chain([self]) {
            let (violation, reader) = example.run();
            let ran = Ran::lost(plan(), Ending::Violated(violation));
            variants.add(&ran.plan, &ran.report.outcome, &reader);
        }
        let ((violation, reader), (old_violation, old_reader)) = (self.run(), old.run());
        let old = Fingerprint::of(&old_violation, &old_reader.past(&old_violation));
        variants.fingerprints(&plan(), &violation, &reader).contains(&old)
    }
}

#[test]
fn names_numbers_and_repetitions_do_not_change_it() {
    let other =
        Example { faults: vec!["crash", "crash"], node: 1, ..with_text("Vote { term: 8 }") };
    assert_eq!(example().fingerprint(), other.fingerprint());
}

#[test]
fn wording_does_not_change_it() {
    let reworded = Example { fault_text: Some("n1 dies"), sentence: "it was n1", ..example() };
    assert_eq!(example().fingerprint(), reworded.fingerprint());
    assert_eq!(effect("synced").fingerprint(), effect("fsync returns").fingerprint());
    assert_eq!(
        panic("a handler of n1 panicked: index 3").fingerprint(),
        panic("panic on n2: index 9").fingerprint()
    );
}

#[test]
fn signature_faults_last_step_role_and_panic_message_change_it() {
    let all = [
        example(),
        Example { signature: "a/c", ..example() },
        with_faults(&["partition"]),
        with_faults(&["partition", "crash"]),
        with_text("Append"),
        Example { last: (EventKind::Timer, "Vote"), ..example() },
        Example { role: "leader", ..example() },
        panic("a handler of n1 panicked: full"),
        panic("a handler of n1 panicked: empty"),
    ];
    let different: BTreeSet<Fingerprint> = all.iter().map(Example::fingerprint).collect();
    assert_eq!(different.len(), all.len());
}

#[test]
fn the_hash_is_stable() {
    assert_eq!(example().fingerprint().to_string(), "f08b866c1e5e84f8");
}

#[test]
fn an_old_fingerprint_matches_after_rewording() {
    assert!(Example { fault_text: Some("n1 dies"), ..example() }.matches(&[], &example()));
    assert!(effect("fsync returns").matches(&[], &effect("synced")));
    let old = panic("a handler of n1 panicked: full");
    assert!(panic("panic on n2: full").matches(&[], &old));
    assert!(!panic("a handler of n1 panicked: empty").matches(&[], &old));
}

#[test]
fn an_old_fingerprint_matches_a_last_step_only_if_the_failure_has_shown_it() {
    assert!(!example().matches(&[], &with_text("Append")));
    assert!(example().matches(&[with_text("Append")], &with_text("Append")));
}

#[test]
fn an_old_fingerprint_does_not_match_other_kinds_of_fault() {
    let matches = |new, old| with_faults(new).matches(&[], &with_faults(old));
    assert!(matches(&["crash"], &["crash", "partition"]));
    assert!(matches(&["crash", "partition"], &["crash"]));
    assert!(!matches(&["partition"], &["crash"]));
    assert!(!matches(&["partition"], &["pause", "partition"]));
    assert!(!matches(&["pause", "crash"], &["crash"]));
    assert!(!matches(&[], &["partition"]));
    assert!(!matches(&["partition"], &[]));
}
