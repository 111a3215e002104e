//! Collects the failures of a sweep and groups runs that failed in the same way.
//!
//! Invariant: a group stores only its few shortest runs, with ties broken by lowest seed. The
//! result does not depend on the order in which runs are added.

use super::KnownFailures;
use super::file_stem::file_stem;
use crate::results::fingerprint::Fingerprint;
use crate::results::symptom::{group_signature, is_same_cause};
use crate::shrink::{SettingChange, Size};
use crate::store::repro::Repro;
use crate::{FinishedRun, RunVerdict, Symptom};
use serde::{Deserialize, Serialize};
use squall_engine::run::Ending;
use squall_engine::sorted::VecMap;
use std::cmp::Reverse;
use std::sync::Arc;

/// Maximum number of runs stored per group.
const SAMPLES_MAX: usize = 3;

/// A group of runs with the same failure, whether expected or not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Finding {
    /// The scenario name as given by the user.
    pub scenario: String,
    /// The violated property and its reason code.
    pub signature: String,
    /// The panic message and location, or the limit that was reached. Before shrinking, this
    /// distinguishes groups that have the same signature.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The verdict of the runs in this group.
    pub judgement: RunVerdict,
    /// Whether the baseline contains this group.
    pub known: bool,
    /// Number of runs in the group. If a signature has several fingerprints, unshrunk runs count
    /// towards the first fingerprint.
    pub runs: u64,
    /// The seed of the shortest run.
    #[serde(with = "crate::store::decimal")]
    pub seed: u64,
    /// The varied keys and their values in the shortest run.
    pub varied: Vec<(String, String)>,
    /// Number of events in the shortest run.
    pub events: u64,
    /// The failure message of the shortest run.
    pub sentence: String,
    /// The source location of the protocol's panic, if the shortest run panicked.
    pub panicked_at: Option<String>,
    /// The group's unique file name, without an extension.
    pub stem: String,
    /// The shrinking result, if the group was shrunk. In that case `events` and `sentence` describe
    /// the shrunk run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shrunk: Option<ShrinkSummary>,
}

/// The result of shrinking a group's shortest run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ShrinkSummary {
    /// The fingerprint of the shrunk run. `None` if shrinking hit the time limit, because the
    /// result then depends on the machine.
    pub fingerprint: Option<Fingerprint>,
    /// The size of the original run.
    pub before: Size,
    /// The size of the shrunk run.
    pub after: Size,
    /// Number of shrunk runs that have this fingerprint.
    pub alike: u64,
    /// Total number of shrunk runs with the same signature.
    pub of: u64,
    /// Whether the plan is minimal, so that nothing more can be removed.
    pub complete: bool,
    /// The settings that shrinking changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changed: Vec<SettingChange>,
}

impl Finding {
    /// Creates a group from a single run. Returns `None` if the run passed.
    #[must_use]
    pub fn from_run(scenario: &str, run: &FinishedRun) -> Option<Finding> {
        let outcome = &run.report.outcome;
        let message = match &outcome.ending {
            Ending::Passed => return None,
            Ending::Violated(violation) => violation.sentence.clone(),
            Ending::Undecided(message) | Ending::OutOfSteps(message) => message.clone(),
        };
        let Symptom { signature, cause } = run.symptom()?;
        Some(Finding {
            scenario: scenario.to_string(),
            stem: file_stem(scenario, &signature, cause.as_deref()),
            signature,
            cause,
            judgement: run.judgement,
            known: false,
            runs: 1,
            seed: run.plan.seed,
            varied: run.plan.varied.clone(),
            events: outcome.events,
            sentence: message,
            panicked_at: run.panicked_at.clone(),
            shrunk: None,
        })
    }

    /// Returns the fingerprint of the group's shrunk run, if there is one.
    #[must_use]
    pub fn fingerprint(&self) -> Option<Fingerprint> {
        self.shrunk.as_ref().and_then(|shrunk| shrunk.fingerprint)
    }

    /// Returns true if the failure is neither expected nor in the baseline.
    #[must_use]
    pub fn is_new_failure(&self) -> bool {
        self.judgement != RunVerdict::AsExpected && !self.known
    }

    /// Returns true if the run fails with this group's symptom. A group stored by an earlier
    /// version may have no cause, and line numbers in the cause are ignored because the code may
    /// have moved.
    #[must_use]
    pub fn is_reproduced_by(&self, run: &FinishedRun) -> bool {
        let Some(Symptom { signature, cause }) = run.symptom() else { return false };
        let is_same = |own: &str| cause.as_deref().is_some_and(|cause| is_same_cause(own, cause));
        signature == group_signature(&self.signature) && self.cause.as_deref().is_none_or(is_same)
    }

    fn group_key(&self, fingerprint: Option<Fingerprint>) -> GroupKey {
        (self.scenario.clone(), self.signature.clone(), self.cause.clone(), fingerprint)
    }

    fn is_shorter_than(&self, other: &Finding) -> bool {
        let length = |finding: &Finding| (finding.events, finding.seed, finding.varied.clone());
        length(self) < length(other)
    }
}

/// A run from a failure group, with its repro.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// The run's failure, as a group containing only this run.
    pub finding: Finding,
    /// The plan of the run and its origin.
    pub repro: Arc<Repro>,
}

/// All failure groups of a sweep.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Findings {
    groups: VecMap<GroupKey, GroupSamples>,
    baseline: KnownFailures,
    /// Maps each lower-cased file stem to the failure group that owns it.
    stem_owners: VecMap<String, GroupKey>,
}

/// Scenario, signature, cause and fingerprint.
type GroupKey = (String, String, Option<String>, Option<Fingerprint>);

/// The run count and the shortest runs of a failure group.
#[derive(Clone, Debug, Default, PartialEq)]
struct GroupSamples {
    runs: u64,
    samples: Vec<Sample>,
}

impl GroupSamples {
    fn to_finding(&self, baseline: &KnownFailures) -> Finding {
        let Sample { finding, .. } = self.samples.first().expect("a group has a run");
        let known = finding.known || baseline.covers(finding);
        Finding { runs: self.runs, known, ..finding.clone() }
    }
}

impl Findings {
    /// Creates an empty collection that treats the groups in the baseline as known.
    #[must_use]
    pub fn with_baseline(baseline: KnownFailures) -> Findings {
        Findings { baseline, ..Findings::default() }
    }

    /// Adds a finding to its group, creating the group if needed. If the run is now the group's
    /// shortest, returns the updated group and the run's repro.
    pub fn add(
        &mut self,
        mut finding: Finding,
        repro: impl FnOnce() -> Repro,
    ) -> Option<(Finding, Arc<Repro>)> {
        self.claim_stem(&mut finding);
        let group = self.groups.entry(finding.group_key(finding.fingerprint())).or_default();
        group.runs += finding.runs;
        let index =
            group.samples.partition_point(|sample| sample.finding.is_shorter_than(&finding));
        let existing = group.samples.get(index);
        let is_duplicate = existing.is_some_and(|other| !finding.is_shorter_than(&other.finding));
        if index >= SAMPLES_MAX {
            return None;
        }
        let repro = Arc::new(repro());
        if is_duplicate {
            // Some strategies run several plans with one seed, and threads finish in any order.
            let text = |repro: &Repro| serde_json::to_string(&repro.plan).ok();
            if text(&repro) >= text(&group.samples[index].repro) {
                return None;
            }
            group.samples.remove(index);
        }
        group.samples.insert(index, Sample { finding, repro: repro.clone() });
        group.samples.truncate(SAMPLES_MAX);
        (index == 0).then(|| (group.to_finding(&self.baseline), repro))
    }

    /// Makes the finding's file stem unique. Stems clash only after a hash collision, or if names
    /// from an older sweep differ only in case.
    fn claim_stem(&mut self, finding: &mut Finding) {
        let key = finding.group_key(None);
        loop {
            let owner = self.stem_owners.entry(finding.stem.to_ascii_lowercase());
            if *owner.or_insert_with(|| key.clone()) == key {
                return;
            }
            finding.stem.push_str("+other");
        }
    }

    /// Returns the number of groups that are neither expected nor in the baseline.
    #[must_use]
    pub fn new_failure_count(&self) -> u64 {
        let groups = self.groups.values().map(|group| group.to_finding(&self.baseline));
        groups.filter(Finding::is_new_failure).count() as u64
    }

    /// Returns true if the group is in the baseline or was already marked as known when it was
    /// added.
    pub(super) fn is_known(&self, finding: &Finding) -> bool {
        let group =
            self.groups.get(&finding.group_key(None)).and_then(|group| group.samples.first());
        group.is_some_and(|sample| sample.finding.known) || self.baseline.covers(finding)
    }

    pub(super) fn baseline(&self) -> &KnownFailures {
        &self.baseline
    }

    /// Keeps the groups whose shortest runs satisfy `condition`.
    #[doc(hidden)]
    pub fn retain(&mut self, condition: &dyn Fn(&[Sample]) -> bool) {
        self.groups.retain(|_, group| condition(&group.samples));
    }

    /// Returns the number of groups.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.groups.len() as u64
    }

    /// Returns the groups, most severe first.
    #[must_use]
    pub fn sorted_by_severity(&self) -> Vec<Finding> {
        self.groups_with_samples().into_iter().map(|(finding, _)| finding).collect()
    }

    /// Returns the groups, most severe first, each with its shortest runs.
    #[must_use]
    pub fn groups_with_samples(&self) -> Vec<(Finding, Vec<Sample>)> {
        let with_samples =
            |group: &GroupSamples| (group.to_finding(&self.baseline), group.samples.clone());
        let mut all: Vec<(Finding, Vec<Sample>)> = self.groups.values().map(with_samples).collect();
        all.sort_by_key(|(finding, _)| severity_key(finding));
        all
    }
}

/// Returns a sort key that puts violations first, then undecided runs, then expected and known
/// failures. Ties go to the group with the most runs.
pub(super) fn severity_key(finding: &Finding) -> impl Ord + use<> {
    let kind = match finding.judgement {
        RunVerdict::Violated | RunVerdict::Otherwise => 0,
        RunVerdict::Undecided | RunVerdict::OutOfSteps => 1,
        RunVerdict::AsExpected | RunVerdict::Passed | RunVerdict::NotCome => 2,
    };
    (finding.known, kind, Reverse(finding.runs), finding.events)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::store::repro::Origin;
    use squall_engine::plan::Plan;
    use squall_engine::scenario::Document;

    pub(crate) fn example_finding(signature: &str, seed: u64, events: u64) -> Finding {
        Finding {
            scenario: "a/b".to_string(),
            signature: signature.to_string(),
            cause: None,
            judgement: RunVerdict::Violated,
            known: false,
            runs: 1,
            seed,
            varied: Vec::new(),
            events,
            sentence: String::new(),
            panicked_at: None,
            stem: file_stem("a/b", signature, None),
            shrunk: None,
        }
    }

    pub(crate) fn example_plan() -> Plan {
        let text =
            "format = 1\n[scenario]\nprotocol = \"p\"\nduration = \"1s\"\n[cluster]\nnodes = 1\n";
        let scenario = Document::parse("p.toml", text).and_then(|document| document.scenario());
        let scenario = scenario.expect("the scenario is valid");
        let config = serde_json::Value::Null;
        Plan::new("a/b", 1, scenario, config, Vec::new(), Vec::new())
    }

    pub(crate) fn example_repro() -> Repro {
        Repro::from_violation(example_plan(), Origin::default(), "p/r", "")
    }

    #[test]
    fn group_keeps_shortest_runs_regardless_of_insertion_order() {
        let runs = [(7, 50), (3, 40), (9, 40), (1, 90)];
        for rotation in 0..runs.len() {
            let mut findings = Findings::default();
            for (seed, events) in runs.iter().cycle().skip(rotation).take(runs.len()) {
                findings.add(example_finding("p/r", *seed, *events), example_repro);
            }
            let [group] = findings.sorted_by_severity().try_into().expect("one group");
            assert_eq!((group.runs, group.seed, group.events), (4, 3, 40));
            let [(_, samples)] = findings.groups_with_samples().try_into().expect("one group");
            let seeds: Vec<u64> = samples.iter().map(|sample| sample.finding.seed).collect();
            assert_eq!(seeds, [3, 9, 7]);
        }
    }

    #[test]
    fn add_returns_repro_only_for_new_shortest_run() {
        let mut findings = Findings::default();
        assert!(findings.add(example_finding("p/r", 1, 10), example_repro).is_some());
        assert!(findings.add(example_finding("p/r", 2, 11), example_repro).is_none());
        assert!(findings.add(example_finding("p/r", 0, 10), example_repro).is_some());
    }

    #[test]
    fn baseline_failures_are_not_counted_as_new() {
        let baseline = KnownFailures::from_signatures([("a/b", "p/r")]);
        let mut findings = Findings::with_baseline(baseline);
        findings.add(example_finding("p/r", 1, 10), example_repro);
        assert_eq!(findings.new_failure_count(), 0);
        findings.add(example_finding("p/s", 1, 10), example_repro);
        assert_eq!(findings.new_failure_count(), 1);
        assert_eq!(findings.sorted_by_severity()[0].signature, "p/s");
    }

    #[test]
    fn groups_never_share_a_file_even_if_case_is_ignored() {
        let mut findings = Findings::default();
        for (signature, stem, seed) in [("p/a", "S+p", 1), ("p/b", "s+p", 1), ("p/b", "s+p", 0)] {
            let finding = Finding { stem: stem.to_string(), ..example_finding(signature, seed, 9) };
            findings.add(finding, example_repro);
        }
        let stems = findings.sorted_by_severity().into_iter().map(|group| group.stem);
        assert_eq!(stems.collect::<Vec<_>>(), ["s+p+other", "S+p"]);
    }
}
