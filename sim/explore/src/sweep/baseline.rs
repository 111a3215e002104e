//! The baseline of a sweep: known failure groups that do not fail the sweep.

use super::Finding;
use crate::results::fingerprint::Fingerprint;
use crate::results::symptom::{
    ExperimentCause, group_signature, is_same_cause, strip_line_and_column,
};
use serde::{Deserialize, Serialize};
use squall_engine::sorted::VecSet;

/// A known failure group in a baseline.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct KnownGroup {
    /// The scenario name as given by the user.
    pub scenario: String,
    /// The violated property and its reason code.
    pub signature: String,
    /// The panic message and location, or the limit that was reached. `None` matches any cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<String>,
    /// The fingerprint of the shrunk run. `None` matches any fingerprint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fingerprint: Option<Fingerprint>,
}

/// Begins the signature of each failure of an experiment.
const EXPERIMENT_PREFIX: &str = "workload/";

/// A [`KnownGroup`] with the keys that later releases have added.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Entry {
    scenario: String,
    signature: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cause: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fingerprint: Option<Fingerprint>,
    /// The fields that differ in an experiment. An entry without any matches by the first field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    fields: Vec<String>,
}

fn parse_cause(finding: &Finding) -> Option<ExperimentCause<'_>> {
    let cause = strip_line_and_column(finding.cause.as_deref()?);
    finding.signature.starts_with(EXPERIMENT_PREFIX).then(|| ExperimentCause::parse(cause))
}

impl Entry {
    fn has_signature_of(&self, finding: &Finding) -> bool {
        self.scenario == finding.scenario
            && group_signature(&self.signature) == group_signature(&finding.signature)
    }

    fn has_symptom_of(&self, finding: &Finding) -> bool {
        let is_same = |stored: &str| {
            finding.cause.as_deref().is_some_and(|cause| is_same_cause(stored, cause))
        };
        self.has_signature_of(finding) && self.cause.as_deref().is_none_or(is_same)
    }

    fn has_fingerprint_of(&self, finding: &Finding) -> bool {
        self.fingerprint.zip(finding.fingerprint()).is_none_or(|(stored, found)| stored == found)
    }

    /// Returns true if this entry matches a finding, whichever further fields that has.
    fn ignores_fields_of(&self, finding: &Finding) -> bool {
        self.fields.is_empty() && self.has_symptom_of(finding) && self.has_fingerprint_of(finding)
    }

    /// Returns true if a release without `fields` has written this entry for an experiment.
    fn is_outdated_by(&self, finding: &Finding) -> bool {
        let is_experiment = |cause: ExperimentCause<'_>| {
            cause.fields != [cause.operations] || finding.signature.ends_with("/no-serial-order")
        };
        self.cause.is_some()
            && self.ignores_fields_of(finding)
            && parse_cause(finding).is_some_and(is_experiment)
    }
}

/// The set of known failure groups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct KnownFailures(VecSet<Entry>);

impl KnownFailures {
    /// Returns true if the baseline contains the group. A group that has not been shrunk matches
    /// any fingerprint. The failure of an experiment is known only if all its differing fields are.
    #[must_use]
    pub fn covers(&self, finding: &Finding) -> bool {
        self.0.iter().any(|entry| entry.ignores_fields_of(finding)) || self.has_fields_of(finding)
    }

    fn has_fields_of(&self, finding: &Finding) -> bool {
        let Some(ExperimentCause { operations, mut fields, .. }) = parse_cause(finding) else {
            return false;
        };
        for entry in &self.0 {
            let stored = ExperimentCause::parse(entry.cause.as_deref().unwrap_or_default());
            if entry.has_signature_of(finding)
                && entry.has_fingerprint_of(finding)
                && (stored.operations == operations || entry.has_symptom_of(finding))
            {
                fields.retain(|field| !entry.fields.iter().any(|known| known == field));
            }
        }
        fields.is_empty()
    }

    /// Returns true if an entry matches a finding by only the first field that differs.
    #[doc(hidden)]
    #[must_use]
    pub fn has_outdated_entry(&self, finding: &Finding) -> bool {
        self.0.iter().any(|entry| entry.is_outdated_by(finding))
    }

    /// Returns the baseline's fingerprints for the group's scenario, signature and cause.
    pub(super) fn fingerprints(&self, finding: &Finding) -> VecSet<Fingerprint> {
        let entries = self.0.iter().filter(|entry| entry.has_symptom_of(finding));
        entries.filter_map(|entry| entry.fingerprint).collect()
    }

    /// Adds a failure group to the baseline, in place of an entry that lacks its fields.
    pub fn add(&mut self, finding: &Finding) {
        let mut entry = Entry {
            scenario: finding.scenario.clone(),
            signature: finding.signature.clone(),
            cause: finding.cause.as_deref().map(|cause| strip_line_and_column(cause).to_string()),
            fingerprint: finding.fingerprint(),
            fields: Vec::new(),
        };
        if let Some(cause) = parse_cause(finding) {
            entry.cause = Some(cause.head.to_string());
            entry.fields = cause.fields.into_iter().map(String::from).collect();
        }
        self.0.retain(|other| !other.is_outdated_by(finding));
        self.0.insert(entry);
    }

    #[cfg(test)]
    pub(super) fn from_signatures<const N: usize>(groups: [(&str, &str); N]) -> KnownFailures {
        let group = |(scenario, signature): (&str, &str)| Entry {
            scenario: scenario.to_string(),
            signature: signature.to_string(),
            ..Entry::default()
        };
        KnownFailures(groups.into_iter().map(group).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::FinishedRun;
    use crate::sweep::example_plan;
    use serde_json::json;
    use squall_engine::run::Ending;

    const SIGNATURE: &str = "workload/no-serial-order";

    fn finding(cause: &str) -> Finding {
        let run = FinishedRun::from_ending(example_plan(), Ending::Undecided(String::new()));
        let (signature, cause) = (SIGNATURE.to_string(), Some(cause.to_string()));
        Finding { signature, cause, ..Finding::from_run("shop", &run).unwrap() }
    }

    #[test]
    fn finding_is_known_only_if_all_its_fields_are() {
        let mut known = KnownFailures::default();
        known.add(&finding("get/a, after add+add"));
        known.add(&finding("add+add, also in get/b"));
        known.add(&finding("get/c, after add+edit"));
        let known = KnownFailures::deserialize(json!(known)).unwrap();
        for (cause, is_known) in [
            ("get/a, after add+add", true),
            ("get/a, after add+add, also in get/b", true),
            ("get/b, after add+add", true),
            ("add+add", true),
            ("get/a, after add+add, also in get/c", false),
            ("get/a, after add+edit", false),
        ] {
            assert_eq!(known.covers(&finding(cause)), is_known, "{cause}");
        }
    }

    #[test]
    fn entry_without_fields_matches_by_the_first_until_it_is_written_again() {
        let [one, two] =
            ["get/a, after add+add", "get/a, after add+add, also in get/b"].map(finding);
        for cause in ["get/a", "get/a, after add+add"] {
            let stored = json!([{ "scenario": "shop", "signature": SIGNATURE, "cause": cause }]);
            let mut known = KnownFailures::deserialize(stored).unwrap();
            assert!(known.covers(&two) && known.has_outdated_entry(&one));
            known.add(&one);
            assert!(known.covers(&one) && !known.covers(&two) && !known.has_outdated_entry(&one));
        }
    }
}
