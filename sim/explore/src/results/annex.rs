//! The facts about a run of real programs that commands use, but never show.
//!
//! They are stored as a second part of the measure that has the run's observations. Totals, JSON
//! output and summaries read only the first part.

use serde::{Deserialize, Serialize};
use squall_engine::sim::{Observations, Stats, Tally};
use squall_engine::sorted::VecSet;

/// Begins the name of the annex's part. No other part's name has a control character.
const PREFIX: &str = "\0annex ";

/// The comparisons that a run has made, and the values that its logins have captured.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Annex {
    pub comparisons: Comparisons,
    pub captured: VecSet<String>,
    /// The values in `captured` that may also name a route or a field, such as `admin`.
    #[serde(skip_serializing_if = "VecSet::is_empty")]
    pub words: VecSet<String>,
}

/// The comparisons of a run by name, such as `read-back of create`. Repros store these names, so
/// they must not change.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Comparisons {
    /// The comparisons that could have caused a violation, and did not.
    pub held: VecSet<String>,
    /// The comparisons behind the run's violation.
    pub violated: VecSet<String>,
    /// Each comparison that has tolerated a difference, with the reason.
    pub excuses: VecSet<(String, String)>,
}

impl Annex {
    /// Returns the annex of a finished run, which is empty if the run has none.
    #[must_use]
    pub fn of(stats: &Stats) -> Annex {
        let mut parts = stats.measures.iter().flat_map(|measure| &measure.by);
        let json = parts.find_map(|(name, _)| name.strip_prefix(PREFIX));
        json.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    /// Stores the annex beside the run's observations. [`Stats::set_observations`] removes it.
    pub fn store_in(&self, stats: &mut Stats) {
        let observations = stats.observations();
        if *self == Annex::default() || observations == Observations::default() {
            return;
        }
        // This moves the measure of the observations directly behind the declared ones.
        stats.set_observations(&observations);
        let index = stats.declared_measures().len();
        let json = serde_json::to_string(self).expect("an annex is plain data");
        stats.measures[index].by.push((format!("{PREFIX}{json}"), Tally::default()));
    }
}
