//! The baseline of a sweep: known failure groups that do not fail the sweep.

use super::Finding;
use crate::results::fingerprint::Fingerprint;
use crate::results::symptom::{group_signature, is_same_cause, strip_line_and_column};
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

/// The set of known failure groups.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct KnownFailures(VecSet<KnownGroup>);

impl KnownFailures {
    /// Returns true if the baseline contains the group. A group that has not been shrunk matches
    /// any fingerprint.
    #[must_use]
    pub fn covers(&self, finding: &Finding) -> bool {
        let fingerprint = finding.fingerprint();
        let mut entries = self.entries_matching_symptom(finding);
        entries.any(|known| {
            fingerprint.is_none()
                || known.fingerprint.is_none_or(|stored| Some(stored) == fingerprint)
        })
    }

    /// Returns the baseline's fingerprints for the group's scenario, signature and cause.
    pub(super) fn fingerprints(&self, finding: &Finding) -> VecSet<Fingerprint> {
        self.entries_matching_symptom(finding).filter_map(|known| known.fingerprint).collect()
    }

    fn entries_matching_symptom(&self, finding: &Finding) -> impl Iterator<Item = &KnownGroup> {
        let is_same =
            |stored: &str| finding.cause.as_deref().is_some_and(|own| is_same_cause(stored, own));
        self.0.iter().filter(move |known| {
            known.scenario == finding.scenario
                && group_signature(&known.signature) == group_signature(&finding.signature)
                && known.cause.as_deref().is_none_or(is_same)
        })
    }

    /// Adds a failure group to the baseline.
    pub fn add(&mut self, finding: &Finding) {
        self.0.insert(KnownGroup {
            scenario: finding.scenario.clone(),
            signature: finding.signature.clone(),
            cause: finding.cause.as_deref().map(|cause| strip_line_and_column(cause).to_string()),
            fingerprint: finding.fingerprint(),
        });
    }

    #[cfg(test)]
    pub(super) fn from_signatures<const N: usize>(groups: [(&str, &str); N]) -> KnownFailures {
        let group = |(scenario, signature): (&str, &str)| KnownGroup {
            scenario: scenario.to_string(),
            signature: signature.to_string(),
            cause: None,
            fingerprint: None,
        };
        KnownFailures(groups.into_iter().map(group).collect())
    }
}
