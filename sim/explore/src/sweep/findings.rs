//! What a sweep has found: runs that went wrong in the same way are one group.
//!
//! The invariant: a group keeps its shortest runs, of those that are alike the ones with the least
//! seeds, and no more than a few; adding runs in any order gives the same.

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

/// How many runs of a group are kept.
const SAMPLES: usize = 3;

/// A group of runs that went wrong, or as expected, in the same way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Finding {
    /// What the user calls the scenario.
    pub scenario: String,
    /// The property and its reason code.
    pub signature: String,
    /// What tells the group apart from others with its signature, before any run was shrunk: where
    /// the code panicked and with which words, or which limit was reached.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// What the runs come to.
    pub judgement: Judgement,
    /// Whether the baseline has it.
    pub known: bool,
    /// How many runs there were. Of runs with one signature and several shapes, those that were not
    /// shrunk count for the shape that came first.
    pub runs: u64,
    /// The seed of the shortest.
    #[serde(with = "crate::decimal")]
    pub seed: u64,
    /// What was varied in it.
    pub varied: Vec<(String, String)>,
    /// How many events it has.
    pub events: u64,
    /// What went wrong in it, in a sentence.
    pub sentence: String,
    /// Where the protocol's code panicked in it, if it did.
    pub panicked_at: Option<String>,
    /// What the files of the group are called, without an ending: no two groups share it.
    pub stem: String,
    /// What shrinking made of it, if it was shrunk: the events and the sentence are then those of
    /// the shrunk run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shrunk: Option<Smaller>,
}

/// What shrinking made of a group's shortest run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Smaller {
    /// The shape of how it came about; absent if the clock ended the shrinking, which then depends
    /// on the machine.
    pub fingerprint: Option<Fingerprint>,
    /// The run that was found.
    pub before: Size,
    /// What was made of it.
    pub after: Size,
    /// How many of the runs that were shrunk came to this shape.
    pub alike: u64,
    /// How many runs of the same signature were shrunk.
    pub of: u64,
    /// Whether nothing more can be left out.
    pub complete: bool,
    /// The settings that shrinking changed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changed: Vec<SettingChange>,
}

impl Finding {
    /// The group of one run; nothing if it kept every promise.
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

    /// The shape of how its shrunk run came about.
    #[must_use]
    pub fn fingerprint(&self) -> Option<Fingerprint> {
        self.shrunk.as_ref().and_then(|shrunk| shrunk.fingerprint)
    }

    /// Whether it is bad news: not expected, and not known before.
    #[must_use]
    pub fn is_news(&self) -> bool {
        self.judgement != Judgement::AsExpected && !self.known
    }

    /// Whether a run fails as the runs of this group did. A group that an earlier version or
    /// earlier code has stored may lack the cause, or name another line in it.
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

/// A name as a part of the name of a file: a slash becomes a dot, a space an underscore, and what
/// is neither letter, digit nor hyphen the code of its bytes. So is a slash at the beginning: a dot
/// there would hide the file.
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

/// How long a part of the name of a file may be: with two of them, two hashes, an ending and what
/// is put before it, a name stays below the 255 bytes that file systems allow.
const PART_MAX: usize = 80;

/// What the files of a group are called, without an ending. No two groups share it, and it says a
/// cause by its hash alone.
fn stem(scenario: &str, signature: &str, cause: Option<&str>) -> String {
    let bounded = |name: &str| {
        let plain = plain(name);
        match plain.len() > PART_MAX {
            // The end of a path says more than its beginning.
            true => format!("{}~{}", hashed(name), &plain[plain.len() - PART_MAX + 9..]),
            false => plain,
        }
    };
    let cause = cause.map(|cause| format!("+{}", hashed(cause))).unwrap_or_default();
    format!("{}+{}{cause}", bounded(scenario), bounded(signature))
}

/// Eight hexadecimal digits.
fn hashed(text: &str) -> String {
    let mut hasher = FixedHasher::new();
    hasher.write(text.as_bytes());
    format!("{:08x}", hasher.finish() as u32)
}

/// A run of a group, and how it is run again.
#[derive(Clone, Debug, PartialEq)]
pub struct Sample {
    /// The run, as a group of one.
    pub finding: Finding,
    /// What was run, and where that came from.
    pub repro: Arc<Repro>,
}

/// All groups of a sweep.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Findings {
    groups: BTreeMap<Key, Group>,
    known: Known,
}

/// Scenario, signature, cause, and the shape of what it was shrunk to.
type Key = (String, String, Option<String>, Option<Fingerprint>);

/// How many runs there were, and the shortest of them.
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
    /// No group yet; what the baseline has is known.
    #[must_use]
    pub fn beside(known: Known) -> Findings {
        Findings { groups: BTreeMap::new(), known }
    }

    /// Adds a group, or to one. The group as it is now with how its run is run again, if that is
    /// a new or a shorter one.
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

    /// Groups that are bad news.
    #[must_use]
    pub fn news(&self) -> u64 {
        let groups = self.groups.values().map(|group| group.finding(&self.known));
        groups.filter(Finding::is_news).count() as u64
    }

    /// Whether a group of this kind is known, by the baseline or by whoever added it.
    pub(super) fn knows(&self, finding: &Finding) -> bool {
        let group = self.groups.get(&finding.key(None)).and_then(|group| group.samples.first());
        group.is_some_and(|sample| sample.finding.known) || self.known.covers(finding)
    }

    /// The baseline.
    pub(super) fn known(&self) -> &Known {
        &self.known
    }

    /// How many groups there are.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.groups.len() as u64
    }

    /// The groups, worst first.
    #[must_use]
    pub fn ranked(&self) -> Vec<Finding> {
        self.sampled().into_iter().map(|(finding, _)| finding).collect()
    }

    /// The groups, worst first, each with the shortest of its runs.
    #[must_use]
    pub fn sampled(&self) -> Vec<(Finding, Vec<Sample>)> {
        let sampled = |group: &Group| (group.finding(&self.known), group.samples.clone());
        let mut all: Vec<(Finding, Vec<Sample>)> = self.groups.values().map(sampled).collect();
        all.sort_by_key(|(finding, _)| rank(finding));
        all
    }
}

/// Worst first: broken promises before what could not be judged, what is known or expected last; of
/// those that are alike, the one that most runs showed.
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
        let scenario = scenario.expect("it is a scenario");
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
