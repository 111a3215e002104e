//! Recognises failure groups that are variants of one bug, and merges them.
//!
//! Fingerprints are stored in baselines, so they stay as fine as they are, and each variant keeps
//! its own fingerprint and repro. Invariant: a known failure is never merged with a new one.

use super::findings::{Finding, severity_key};
use super::split::FailureGroup;
use crate::FinishedRun;
use crate::results::causal_history::CausalHistoryReader;
use crate::results::fingerprint::{fault_kinds, last_step};
use squall_engine::event::EventKind;
use squall_engine::network::Loss;
use squall_engine::scenario::protocol_info::ISOLATION;
use squall_engine::scenario::tables::Consistency;
use squall_engine::sorted::VecSet;
use std::collections::BTreeMap;

/// The conditions that a shrunk run needs in order to fail, and the steps at which it fails.
#[derive(Clone, Debug, Default)]
pub(super) struct Circumstances {
    faults: VecSet<&'static str>,
    /// The kinds of fault after partitions are replaced by crashes, if the violation is the same.
    equivalent_faults: Option<VecSet<&'static str>>,
    /// The kinds of dropped message. A client's requests and responses all count as `""`.
    losses: VecSet<String>,
    /// The steps at which the violation occurred, in the shrunk run and in intermediate runs.
    last_steps: VecSet<String>,
    /// Whether the violation is detected at a deadline, so that its step is arbitrary.
    is_detected_late: bool,
}

impl Circumstances {
    pub(super) fn from_shrunk_run(run: &FinishedRun, events: &CausalHistoryReader) -> Self {
        let outcome = &run.report.outcome;
        let Some(violation) = outcome.violation() else { return Circumstances::default() };
        let mut found = Circumstances {
            faults: fault_kinds(&run.plan, violation, events),
            is_detected_late: outcome.is_detected_late(),
            ..Circumstances::default()
        };
        for (event, _) in events.events_and_roles() {
            let kind = match event.kind {
                EventKind::Lost { from, to, loss: Loss::Dropped } => {
                    let is_internal = !from.is_client() && !to.is_client();
                    if is_internal { events.first_words.get(event) } else { "" }
                }
                EventKind::Retry => "",
                _ => continue,
            };
            found.losses.insert(kind.to_string());
        }
        found.add_last_step(run, events);
        found
    }

    pub(super) fn set_equivalent_faults(
        &mut self,
        run: &FinishedRun,
        events: &CausalHistoryReader,
    ) {
        let violation = run.report.outcome.violation();
        self.equivalent_faults = violation.map(|it| fault_kinds(&run.plan, it, events));
    }

    fn fails_with_faults_of(&self, other: &Circumstances) -> bool {
        self.faults == other.faults || self.equivalent_faults.as_ref() == Some(&other.faults)
    }

    /// Records the step at which `run`, a less shrunk run of the same failure, has its violation.
    pub(super) fn add_last_step(&mut self, run: &FinishedRun, events: &CausalHistoryReader) {
        let step = run.report.outcome.violation().and_then(|it| last_step(it, events));
        self.last_steps.extend(step.map(|parts| parts.join(" ")));
    }

    /// Adds the steps of another run with the same fingerprint.
    pub(super) fn add_last_steps_of(&mut self, other: &Circumstances) {
        self.last_steps.extend(other.last_steps.iter().cloned());
    }
}

/// Returns true if two shrunk groups are similar enough to count as one bug.
fn is_same_bug(
    (one, needs): (&Finding, &Circumstances),
    (other, other_needs): (&Finding, &Circumstances),
) -> bool {
    if !is_comparable(one, other)
        || !(needs.fails_with_faults_of(other_needs) || other_needs.fails_with_faults_of(needs))
    {
        return false;
    }
    if one.signature == other.signature {
        // The shrinker can turn one failure into another that is detected at the same step.
        return needs.is_detected_late && other_needs.is_detected_late
            || !needs.last_steps.is_disjoint(&other_needs.last_steps);
    }
    // One bug can give a history checker different reason codes, depending on what clients
    // observed. So groups that violate the same consistency property are still one bug if they need
    // the same kinds of message to be lost in order to fail. Groups that need faults are not merged
    // this way, because a fault's kind says too little about the bug.
    let property = property_of(one);
    (Consistency::from_name(property).is_some() || property == ISOLATION.name)
        && property == property_of(other)
        && needs.faults.is_empty()
        && !needs.losses.is_empty()
        && needs.losses == other_needs.losses
}

fn is_comparable(one: &Finding, other: &Finding) -> bool {
    (&one.scenario, &one.cause, one.judgement, one.known)
        == (&other.scenario, &other.cause, other.judgement, other.known)
}

fn property_of(finding: &Finding) -> &str {
    finding.signature.split('/').next().unwrap_or_default()
}

/// Merges each group into the most severe group of the same bug. `groups` is sorted by severity,
/// and `circumstances` is indexed by file stem. Returns the groups with their variants.
pub(super) fn merge_variants(
    groups: Vec<FailureGroup>,
    circumstances: &BTreeMap<String, Circumstances>,
    has_programs: &dyn Fn(&FailureGroup) -> bool,
) -> Vec<(FailureGroup, Vec<FailureGroup>)> {
    let is_variant = |one: &FailureGroup, other: &FailureGroup| {
        // Groups with the same signature and cause are one bug. For real programs this holds even
        // without a cause: their plans shrink too little for the remaining faults to tell bugs
        // apart.
        if (one.finding.cause.is_some() || has_programs(one))
            && one.finding.signature == other.finding.signature
            && is_comparable(&one.finding, &other.finding)
        {
            return true;
        }
        let needs = |group: &FailureGroup| circumstances.get(&group.finding.stem);
        needs(one).zip(needs(other)).is_some_and(|(needs, other_needs)| {
            is_same_bug((&one.finding, needs), (&other.finding, other_needs))
        })
    };
    let (mut rest, mut merged) = (groups, Vec::new());
    while !rest.is_empty() {
        let mut members = vec![rest.remove(0)];
        while let Some(at) =
            rest.iter().position(|group| members.iter().any(|member| is_variant(member, group)))
        {
            members.push(rest.remove(at));
        }
        let mut main = members.remove(0);
        members.iter().for_each(|variant| add_counts(&mut main.finding, &variant.finding));
        merged.push((main, members));
    }
    merged.sort_by_key(|(group, _)| severity_key(&group.finding));
    merged
}

fn add_counts(main: &mut Finding, variant: &Finding) {
    main.runs += variant.runs;
    if let (Some(shrunk), Some(other)) = (&mut main.shrunk, &variant.shrunk)
        && main.signature == variant.signature
    {
        shrunk.alike += other.alike;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sweep::findings::tests::example_finding;

    /// The signature, the kinds of fault, the kinds of dropped message and the last steps.
    type Case = (&'static str, &'static str, &'static str, &'static str);

    fn build((signature, faults, losses, steps): Case) -> (Finding, Circumstances) {
        let words = |text: &str| text.split_whitespace().map(str::to_string).collect();
        let circumstances = Circumstances {
            faults: faults.split_whitespace().collect(),
            equivalent_faults: None,
            losses: words(losses),
            last_steps: words(steps),
            is_detected_late: signature.ends_with("never"),
        };
        (example_finding(signature, 1, 10), circumstances)
    }

    fn is_merged(one: Case, other: Case) -> bool {
        let (one, other) = (build(one), build(other));
        is_same_bug((&one.0, &one.1), (&other.0, &other.1))
    }

    #[test]
    fn last_step_separates_groups_only_if_it_is_meaningful() {
        assert!(is_merged(("p/never", "crash", "", "a"), ("p/never", "crash", "", "b")));
        assert!(is_merged(("p/r", "crash", "", "a c"), ("p/r", "crash", "", "b c")));
        assert!(!is_merged(("p/r", "crash", "", "a"), ("p/r", "crash", "", "b")));
    }

    #[test]
    fn different_faults_separate_groups() {
        assert!(!is_merged(("p/never", "crash", "", "a"), ("p/never", "pause", "", "a")));
        assert!(!is_merged(("p/r", "", "", "a"), ("p/r", "partition", "", "a")));
        assert!(!is_merged(("p/r", "crash", "", "a"), ("p/r", "crash partition", "", "a")));
    }

    #[test]
    fn anomalies_merge_only_if_the_same_lost_messages_cause_them() {
        let merges = |faults, losses, other_losses| {
            let other = ("linearizable/stale-read", faults, other_losses, "a");
            is_merged(("linearizable/no-order", faults, losses, "a"), other)
        };
        assert!(merges("", "Ack", "Ack"));
        assert!(!merges("", "Ack", "Vote") && !merges("", "", "") && !merges("crash", "A", "A"));
        assert!(!is_merged(("own/low", "", "Ack", "a"), ("own/high", "", "Ack", "a")));
    }

    #[test]
    fn known_failure_does_not_absorb_new_one() {
        let (new, needs) = build(("p/never", "crash", "", "a"));
        let known = Finding { known: true, ..new.clone() };
        assert!(!is_same_bug((&known, &needs), (&new, &needs)));
    }
}
