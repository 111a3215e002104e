//! Matches failures against the fingerprints that version 0.1.0 wrote into baselines.
//!
//! Legacy fingerprints hash that version's wording, which is frozen here, and describe the run that
//! its shrinker produced. The current shrinker may produce a different run for the same failure, so
//! a failure matches any fingerprint that differs only in choices made by the shrinker:
//!
//! * The last step may come from any intermediate run between the original and the shrunk run. If
//!   the violation was found after the run ended, or is a missed deadline, any step matches.
//! * If there is a fault of another kind, a partition is optional, since it only drops messages.
//!
//! All other kinds of fault, the signature and the panic message must be identical.

use super::{
    Fingerprint, faults_before_violation, is_missed_deadline, leading_letters, message_kind,
    strip_numbers,
};
use crate::results::causal_history::{CausalHistoryReader, Step, StepKind, step_kind};
use crate::results::symptom::panic_message;
use squall_engine::digest::FixedHasher;
use squall_engine::event::{Event, EventKind};
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::fault::Fault;
use squall_engine::sim::Violation;
use squall_engine::sorted::VecSet;
use std::hash::Hasher;

const PARTITION: &str = "partition";
/// The label of a partition change.
const PARTITION_CHANGE: &str = "turns:";
/// The possible first words of an effect's description in version 0.1.0.
const EFFECT_WORDS: &[&str] = &[
    "", "begins", "believes", "cancels", "claim", "could", "reports", "sends", "sets", "synced",
    "writes",
];
/// The prefixes of panic messages in version 0.1.0, with node names removed.
const PANIC_PREFIXES: &[&str] = &[
    "a handler of panicked:",
    "the protocol's side of panicked:",
    "the protocol's side of operator panicked:",
    "a monitor or model panicked:",
    "the protocol panicked outside its handlers:",
];

/// A step as version 0.1.0 hashed it: its kind and the string `WORD ROLE`.
type Label = (StepKind, String);

/// Collects the possible last steps of one failure across several runs.
#[derive(Debug, Default)]
pub(crate) struct LegacyCandidates {
    last_steps: VecSet<Option<Label>>,
}

impl LegacyCandidates {
    /// Records the possible last steps of a run that reproduces the failure.
    pub(crate) fn add_run(&mut self, plan: &Plan, outcome: &Outcome, run: &CausalHistoryReader) {
        let Ending::Violated(violation) = &outcome.ending else { return };
        match run.event_and_role(violation.event) {
            Some((event, role)) => self.add_step(plan, run, event, role),
            None => _ = self.last_steps.insert(None),
        }
        let ran_to_the_end = outcome.simulated.as_nanos() >= plan.scenario.duration.as_nanos();
        let is_at_the_end = ran_to_the_end && violation.event.0 == outcome.events;
        if is_at_the_end || is_missed_deadline(violation) {
            for (event, role) in run.events_and_roles() {
                self.add_step(plan, run, event, role);
                self.add_step(plan, run, event, "");
            }
        }
    }

    fn add_step(&mut self, plan: &Plan, run: &CausalHistoryReader, event: &Event, role: &str) {
        let label = |word| Some((step_kind(event), format!("{word} {role}")));
        self.last_steps.extend(label_words(plan, run, event).into_iter().map(label));
    }

    /// Returns every fingerprint that version 0.1.0 might have given the failure, based on its
    /// shrunk run.
    pub(crate) fn fingerprints(
        &self,
        plan: &Plan,
        violation: &Violation,
        run: &CausalHistoryReader,
    ) -> VecSet<Fingerprint> {
        let panics: Vec<Option<String>> = match panic_message(violation) {
            Some(message) => {
                let with_prefix = |prefix| Some(strip_numbers(&format!("{prefix} {message}")));
                PANIC_PREFIXES.iter().map(with_prefix).collect()
            }
            None => vec![None],
        };
        let signature = violation.signature();
        let mut all = VecSet::new();
        for faults in fault_label_sets(plan, violation, run) {
            for last in &self.last_steps {
                let hash_variant = |panic: &Option<String>| {
                    hash_labels(&signature, &faults, last, panic.as_deref())
                };
                all.extend(panics.iter().map(hash_variant));
            }
        }
        all
    }
}

/// Returns the sets of fault labels to try: the run's own set, and its variants with and without a
/// partition.
fn fault_label_sets(
    plan: &Plan,
    violation: &Violation,
    run: &CausalHistoryReader,
) -> Vec<VecSet<Label>> {
    let label = |word: &str| (StepKind::Fault, format!("{word} "));
    let (mut own, mut others) = (VecSet::new(), VecSet::new());
    for (fault, event) in faults_before_violation(plan, violation, run) {
        let labels = label_words(plan, run, event).into_iter().map(label);
        own.extend(labels.clone());
        if fault.partition.is_none() {
            others.extend(labels);
        }
    }
    if own.is_empty() {
        return vec![own];
    }
    let with = |words: &[&str]| -> VecSet<Label> {
        others.iter().cloned().chain(words.iter().map(|word| label(word))).collect()
    };
    let mut sets = vec![own, with(&[PARTITION]), with(&[PARTITION, PARTITION_CHANGE])];
    if !others.is_empty() {
        sets.push(others);
    }
    sets
}

/// Returns the words that version 0.1.0 might have used to label an event.
fn label_words<'a>(plan: &'a Plan, run: &'a CausalHistoryReader, event: &'a Event) -> Vec<&'a str> {
    let fault = |index: u32| plan.faults.get(index as usize);
    // Version 0.1.0 used the second word of `NAME KIND …` as the label. If the name contains a
    // space, that word comes from the name instead of the kind.
    let after_name = |index: u32, word: &'a str| {
        fault(index).and_then(|fault| fault.name.split(' ').nth(1)).unwrap_or(word)
    };
    match event.kind {
        EventKind::Deliver { .. } | EventKind::Lost { .. } | EventKind::Timer => {
            vec![message_kind(run, event)]
        }
        EventKind::Invoke => vec![run.first_words.get(event)],
        EventKind::Begin { fault: index } => {
            vec![after_name(index, fault(index).map_or("", |fault| fault.kind().name()))]
        }
        EventKind::Turn { fault } => vec![after_name(fault, PARTITION_CHANGE)],
        EventKind::End { fault } => vec![after_name(fault, "ends"), "ends,"],
        EventKind::Skip { fault: index } => {
            vec![fault(index).map_or("", |fault| leading_letters(&fault.name))]
        }
        EventKind::Effect | EventKind::Idle => EFFECT_WORDS.to_vec(),
        EventKind::Synced => vec!["", "its"],
        EventKind::Session { .. } => vec!["session"],
        EventKind::Resend { .. } => vec!["sends"],
        EventKind::Operate => vec!["asks"],
        EventKind::TimedOut => vec!["times"],
        EventKind::Retry => vec!["again"],
        EventKind::Start { .. }
        | EventKind::Crash
        | EventKind::Pause
        | EventKind::Resume
        | EventKind::Calm => vec![""],
    }
}

/// Computes the legacy fingerprint from the text of the steps.
pub(crate) fn hash_steps(violation: &Violation, steps: &[Step]) -> Fingerprint {
    let label = |step: &Step| {
        let word = match step.kind {
            StepKind::Fault | StepKind::FaultEnd => fault_word(&step.text),
            StepKind::Boot => "",
            _ => leading_letters(&step.text),
        };
        (step.kind, format!("{word} {}", step.role.as_deref().unwrap_or_default()))
    };
    let faults = steps.iter().filter(|step| step.kind == StepKind::Fault).map(label).collect();
    let last = steps.iter().find(|step| step.event == violation.event).map(label);
    let panic = panic_message(violation).map(|_| strip_numbers(&violation.sentence));
    hash_labels(&violation.signature(), &faults, &last, panic.as_deref())
}

/// Returns the second word of a fault's description in version 0.1.0, which started with the name.
fn fault_word(text: &str) -> &str {
    let mut words = text.split(' ');
    let (first, second) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    match second {
        "ends:" => "ends",
        "ends" | "ends," | PARTITION_CHANGE => second,
        _ if Fault::KINDS.contains(&first) => first,
        _ => second,
    }
}

fn hash_labels(
    signature: &str,
    faults: &VecSet<Label>,
    last: &Option<Label>,
    panic: Option<&str>,
) -> Fingerprint {
    let mut hasher = FixedHasher::new();
    hasher.write(signature.as_bytes());
    for (kind, words) in faults.iter().chain(last) {
        hasher.write_u64(legacy_discriminant(*kind));
        hasher.write(words.as_bytes());
        hasher.write_u8(0);
    }
    if let Some(message) = panic {
        hasher.write(message.as_bytes());
    }
    Fingerprint(hasher.finish())
}

/// Returns the discriminant that `kind` had in version 0.1.0.
fn legacy_discriminant(kind: StepKind) -> u64 {
    match kind {
        StepKind::Delivery => 0,
        StepKind::Loss => 1,
        StepKind::Timer => 2,
        StepKind::Call => 3,
        StepKind::Answer => 4,
        StepKind::Fault => 5,
        StepKind::FaultEnd => 6,
        StepKind::Boot => 7,
        StepKind::Crash => 8,
        StepKind::Pause => 9,
        StepKind::Resume => 10,
        StepKind::Other => 11,
    }
}
