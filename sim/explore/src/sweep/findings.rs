//! Collects the failures of a sweep and groups runs that failed in the same way.
//!
//! Invariant: a group stores only its few shortest runs, with ties broken by lowest seed. The
//! result does not depend on the order in which runs are added.

use super::Known;
use crate::fingerprint::Fingerprint;
use crate::repro::Repro;
use crate::shrink::{SettingChange, Size};
use crate::symptom::lasting;
use crate::{Judgement, Ran, Symptom};
use serde::{Deserialize, Serialize};
use squall_engine::digest::FixedHasher;
use squall_engine::run::Ending;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::hash::Hasher;
use std::sync::Arc;

/// Maximum number of runs stored per group.
const SAMPLES: usize = 3;

/// A group of runs with the same failure, whether expected or not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Finding {
    /// The scenario name as given by the user.
    pub scenario: String,
    /// The violated property and its reason code.
    pub signature: String,
    /// Distinguishes groups with the same signature before shrinking: the panic message and
    /// location, or the limit that was reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The verdict of the runs in this group.
    pub judgement: Judgement,
    /// Whether the baseline contains this group.
    pub known: bool,
    /// Number of runs in the group. If a signature has several fingerprints, unshrunk runs count
    /// towards the first fingerprint.
    pub runs: u64,
    /// The seed of the shortest run.
    #[serde(with = "crate::decimal")]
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
    pub shrunk: Option<Smaller>,
}

/// The result of shrinking a group's shortest run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Smaller {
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
    pub fn of(scenario: &str, ran: &Ran) -> Option<Finding> {
        let outcome = &ran.report.outcome;
        let sentence = match &outcome.ending {
            Ending::Passed => return None,
            Ending::Violated(violation) => violation.sentence.clone(),
            Ending::Undecided(words) | Ending::OutOfSteps(words) => words.clone(),
        };
        let Symptom { signature, cause } = ran.symptom()?;
        Some(Finding {
            scenario: scenario.to_string(),
            stem: stem(scenario, &signature, cause.as_deref()),
            signature,
            cause,
            judgement: ran.judgement,
            known: false,
            runs: 1,
            seed: ran.plan.seed,
            varied: ran.plan.varied.clone(),
            events: outcome.events,
            sentence,
            panicked_at: ran.panicked_at.clone(),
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
    pub fn is_news(&self) -> bool {
        self.judgement != Judgement::AsExpected && !self.known
    }

    /// Returns true if the run fails with this group's symptom. A group stored by an earlier
    /// version may have no cause, and line numbers in the cause are ignored because the code may
    /// have moved.
    #[must_use]
    pub fn is_shown_by(&self, ran: &Ran) -> bool {
        let Some(Symptom { signature, cause }) = ran.symptom() else { return false };
        let is_same = |own: &str| cause.as_deref().map(lasting) == Some(lasting(own));
        signature == self.signature && self.cause.as_deref().is_none_or(is_same)
    }

    fn key(&self, shape: Option<Fingerprint>) -> Key {
        (self.scenario.clone(), self.signature.clone(), self.cause.clone(), shape)
    }

    fn is_shorter_than(&self, other: &Finding) -> bool {
        let length = |finding: &Finding| (finding.events, finding.seed, finding.varied.clone());
        length(self) < length(other)
    }
}

/// Escapes a name for use in a file name. A slash becomes a dot and a space becomes an underscore.
/// Any other byte except ASCII letters, digits and hyphens is hex-encoded, as is a leading slash,
/// because a leading dot would hide the file.
fn plain(name: &str) -> String {
    let mut plain = String::new();
    for byte in name.bytes() {
        match byte {
            b'/' if !plain.is_empty() => plain.push('.'),
            b'a'..=b'z' | b'A'..=b'Z' | b'0'..=b'9' | b'-' => plain.push(char::from(byte)),
            b' ' => plain.push('_'),
            _ => plain.push_str(&format!("~{byte:02x}")),
        }
    }
    plain
}

/// Maximum length of a file name component. Two components, two hashes, the extension and any
/// prefix must fit in the 255 bytes that file systems allow.
const PART_MAX: usize = 80;

/// Returns a group's unique file name, without an extension. The cause is included only as a hash.
fn stem(scenario: &str, signature: &str, cause: Option<&str>) -> String {
    let bounded = |name: &str| {
        let plain = plain(name);
        match plain.len() > PART_MAX {
            // Keep the end of the path, which is more informative than the start.
            true => format!("{}~{}", hashed(name), &plain[plain.len() - PART_MAX + 9..]),
            false => plain,
        }
    };
    let cause = cause.map(|cause| format!("+{}", hashed(cause))).unwrap_or_default();
    format!("{}+{}{cause}", bounded(scenario), bounded(signature))
}

/// Hashes a string to eight hexadecimal digits.
fn hashed(text: &str) -> String {
    let mut hasher = FixedHasher::new();
    hasher.write(text.as_bytes());
    format!("{:08x}", hasher.finish() as u32)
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
    groups: BTreeMap<Key, Group>,
    known: Known,
}

/// Scenario, signature, cause and fingerprint.
type Key = (String, String, Option<String>, Option<Fingerprint>);

/// The run count and the shortest runs of a failure group.
#[derive(Clone, Debug, Default, PartialEq)]
struct Group {
    runs: u64,
    samples: Vec<Sample>,
}

impl Group {
    fn finding(&self, known: &Known) -> Finding {
        let Sample { finding, .. } = self.samples.first().expect("a group has a run");
        let known = finding.known || known.covers(finding);
        Finding { runs: self.runs, known, ..finding.clone() }
    }
}

impl Findings {
    /// Creates an empty collection that treats the groups in the baseline as known.
    #[must_use]
    pub fn beside(known: Known) -> Findings {
        Findings { groups: BTreeMap::new(), known }
    }

    /// Adds a finding to its group, creating the group if needed. If the run is now the group's
    /// shortest, returns the updated group and the run's repro.
    pub fn add(
        &mut self,
        finding: Finding,
        repro: impl FnOnce() -> Repro,
    ) -> Option<(Finding, Arc<Repro>)> {
        let group = self.groups.entry(finding.key(finding.fingerprint())).or_default();
        group.runs += finding.runs;
        let place = group.samples.partition_point(|one| one.finding.is_shorter_than(&finding));
        let there = group.samples.get(place);
        let again = there.is_some_and(|other| !finding.is_shorter_than(&other.finding));
        if again || place >= SAMPLES {
            return None;
        }
        let repro = Arc::new(repro());
        group.samples.insert(place, Sample { finding, repro: repro.clone() });
        group.samples.truncate(SAMPLES);
        (place == 0).then(|| (group.finding(&self.known), repro))
    }

    /// Returns the number of groups that are neither expected nor in the baseline.
    #[must_use]
    pub fn news(&self) -> u64 {
        let groups = self.groups.values().map(|group| group.finding(&self.known));
        groups.filter(Finding::is_news).count() as u64
    }

    /// Returns true if the group is in the baseline or was already marked as known when it was
    /// added.
    pub(super) fn knows(&self, finding: &Finding) -> bool {
        let group = self.groups.get(&finding.key(None)).and_then(|group| group.samples.first());
        group.is_some_and(|sample| sample.finding.known) || self.known.covers(finding)
    }

    pub(super) fn known(&self) -> &Known {
        &self.known
    }

    /// Returns the number of groups.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.groups.len() as u64
    }

    /// Returns the groups, most severe first.
    #[must_use]
    pub fn ranked(&self) -> Vec<Finding> {
        self.sampled().into_iter().map(|(finding, _)| finding).collect()
    }

    /// Returns the groups, most severe first, each with its shortest runs.
    #[must_use]
    pub fn sampled(&self) -> Vec<(Finding, Vec<Sample>)> {
        let sampled = |group: &Group| (group.finding(&self.known), group.samples.clone());
        let mut all: Vec<(Finding, Vec<Sample>)> = self.groups.values().map(sampled).collect();
        all.sort_by_key(|(finding, _)| rank(finding));
        all
    }
}

/// Returns a sort key that puts violations first, then undecided runs, then expected and known
/// failures. Ties go to the group with the most runs.
pub(super) fn rank(finding: &Finding) -> impl Ord + use<> {
    let kind = match finding.judgement {
        Judgement::Violated | Judgement::Otherwise => 0,
        Judgement::Undecided | Judgement::OutOfSteps => 1,
        Judgement::AsExpected | Judgement::Passed | Judgement::NotCome => 2,
    };
    (finding.known, kind, Reverse(finding.runs), finding.events)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::repro::Origin;
    use squall_engine::plan::Plan;
    use squall_engine::scenario::Document;

    pub(crate) fn finding(signature: &str, seed: u64, events: u64) -> Finding {
        Finding {
            scenario: "a/b".to_string(),
            signature: signature.to_string(),
            cause: None,
            judgement: Judgement::Violated,
            known: false,
            runs: 1,
            seed,
            varied: Vec::new(),
            events,
            sentence: String::new(),
            panicked_at: None,
            stem: stem("a/b", signature, None),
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

    pub(crate) fn repro() -> Repro {
        Repro::noted(example_plan(), Origin::default(), "p/r", "")
    }

    #[test]
    fn a_group_keeps_its_shortest_run_in_whatever_order_they_come() {
        let runs = [(7, 50), (3, 40), (9, 40), (1, 90)];
        for turn in 0..runs.len() {
            let mut findings = Findings::default();
            for (seed, events) in runs.iter().cycle().skip(turn).take(runs.len()) {
                findings.add(finding("p/r", *seed, *events), repro);
            }
            let [group] = findings.ranked().try_into().expect("one group");
            assert_eq!((group.runs, group.seed, group.events), (4, 3, 40));
            let [(_, samples)] = findings.sampled().try_into().expect("one group");
            let seeds: Vec<u64> = samples.iter().map(|sample| sample.finding.seed).collect();
            assert_eq!(seeds, [3, 9, 7]);
        }
    }

    #[test]
    fn only_a_new_or_a_shorter_run_is_to_be_kept() {
        let mut findings = Findings::default();
        assert!(findings.add(finding("p/r", 1, 10), repro).is_some());
        assert!(findings.add(finding("p/r", 2, 11), repro).is_none());
        assert!(findings.add(finding("p/r", 0, 10), repro).is_some());
    }

    #[test]
    fn what_is_known_is_no_news() {
        let known = Known::of([("a/b", "p/r")]);
        let mut findings = Findings::beside(known);
        findings.add(finding("p/r", 1, 10), repro);
        assert_eq!(findings.news(), 0);
        findings.add(finding("p/s", 1, 10), repro);
        assert_eq!(findings.news(), 1);
        assert_eq!(findings.ranked()[0].signature, "p/s");
    }

    #[test]
    fn no_two_groups_share_a_file() {
        let one = |scenario, signature| stem(scenario, signature, None);
        assert_eq!(one("raft/cut", "linearizable/stale-read"), "raft.cut+linearizable.stale-read");
        assert_eq!(one("./a b.toml", "out of steps"), "~2e.a_b~2etoml+out_of_steps");
        assert_eq!(one("/tmp/a.toml", "p"), "~2ftmp.a~2etoml+p");
        assert_ne!(one("a.b", "c"), one("a/b", "c"));
        assert_ne!(stem("a", "c", Some("full at x.rs:3:1")), stem("a", "c", Some("x.rs:4:1")));
    }

    #[test]
    fn however_long_a_path_is_its_files_can_be_written() {
        let long = |end| format!("{}/{end}.toml", "测试".repeat(200));
        let [one, other] = ["a", "b"].map(|end| stem(&long(end), &long(end), Some("why")));
        assert!(one.len() < 190 && one.contains("a~2etoml+"), "{one}");
        assert_ne!(one, other);
    }
}
