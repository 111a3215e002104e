//! The result of `squall test`, which its summary file has under the key `test`.

use crate::host::exit::CliError;
use serde::{Deserialize, Serialize};
use squall_experiments::{Covered, Dependency};
use squall_explore::files;
use squall_explore::sweep::Finding;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The subdirectory of the output directory that has the repros of warnings.
pub(crate) const WARNINGS_DIRECTORY: &str = "warnings";

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct TestResult {
    /// The verdict and the coverage, in one line.
    pub(crate) headline: String,
    /// The findings in the order of their numbers, from 1.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) headings: Vec<Heading>,
    /// How many of `headings` were printed during the search.
    #[serde(skip)]
    pub(crate) printed: usize,
    #[serde(skip)]
    pub(crate) is_verbose: bool,
    /// The report of the API trial.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) trial: Vec<String>,
    pub(crate) notices: Vec<Notice>,
    pub(crate) coverage: Covered,
    /// The number of ordinary seeds that have run with the current programs.
    pub(crate) seeds: u64,
    /// The differences that experiments have found, but that may be intended.
    pub(crate) warnings: Vec<Finding>,
    /// The violations whose wait for a recovery has not ended. They have no repros.
    pub(crate) unconfirmed: Vec<Finding>,
    /// The crashes of the API trial that no run has repeated.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub(crate) unrepeated_crashes: Vec<String>,
    /// The operations of the experiments that have passed by each excuse.
    pub(crate) excused: BTreeMap<String, BTreeSet<String>>,
    /// The operations of the experiments that have failed, by the field that differs.
    pub(crate) failed: BTreeMap<String, BTreeSet<String>>,
    /// The source lines of each finding's race, by the finding's stem.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) lines: BTreeMap<String, Vec<String>>,
    /// Facts about the programs that are no findings.
    pub(crate) notes: BTreeSet<String>,
    /// The notes that name something which experiments cannot test.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) limits: BTreeSet<String>,
    /// Whether the first of the summary's lanes has experiments. The last one has the seeds.
    pub(crate) has_experiments: bool,
    /// Whether the scenario lacks the reads or writes for any other experiment.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) has_only_outages: bool,
    /// Whether the time ended before the operations were derived.
    pub(crate) is_trial_unfinished: bool,
    /// Whether a signal has ended the test before it had repeated all findings of earlier tests.
    #[serde(skip)]
    pub(crate) has_unrepeated_findings: bool,
    /// The service and the method of each gRPC operation, as reports show them.
    #[serde(skip)]
    pub(crate) labels: BTreeMap<String, String>,
    /// The codes of the notices that `checks.allow` and `checks.deny` cover.
    pub(crate) allowed: Vec<String>,
    pub(crate) denied: Vec<String>,
}

/// How a report introduces a finding.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Heading {
    pub(crate) stem: String,
    pub(crate) signature: String,
    pub(crate) is_warning: bool,
    /// The kind of harm, such as `Lost update`.
    pub(crate) title: String,
    /// What the run has tried, such as `PATCH /items/{id} twice at once`.
    pub(crate) caption: String,
}

/// A gap in the coverage, or a warning of the runs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Notice {
    pub(crate) severity: Severity,
    pub(crate) code: Option<String>,
    pub(crate) message: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Severity {
    Warning,
    Denied,
    Vacuous,
    Undecided,
}

impl Severity {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Severity::Warning => "warning",
            Severity::Denied => "denied",
            Severity::Vacuous => "vacuous",
            Severity::Undecided => "undecided",
        }
    }
}

/// Returns the path of a warning's repro within the output directory.
pub(crate) fn warning_file(warning: &Finding) -> String {
    format!("{WARNINGS_DIRECTORY}/{}.json", warning.stem)
}

/// Returns what the probes did while a dependency was down, and then the time to recover.
pub(crate) fn describe_impact(dependency: &Dependency) -> Vec<String> {
    let Some(impact) = &dependency.outage else { return vec!["not measured".to_string()] };
    let mut parts = Vec::new();
    for (operations, result) in
        [(&impact.failed, "failed"), (&impact.hung, "hung"), (&impact.unsettled, "did not settle")]
    {
        if !operations.is_empty() {
            parts.push(format!(
                "{} {result}",
                Vec::from_iter(operations.iter().cloned()).join(", ")
            ));
        }
    }
    parts.extend(parts.is_empty().then(|| "nothing failed".to_string()));
    parts.push(match impact.recovered_within {
        Some(time) => format!("working {time} after its return"),
        None => "not working after its return".to_string(),
    });
    if !impact.unchecked.is_empty() {
        let operations = Vec::from_iter(impact.unchecked.iter().cloned()).join(", ");
        parts.push(format!("unknown for {operations}, which also stopped working without it"));
    }
    parts
}

impl TestResult {
    pub(crate) fn label(&self, operation: &str) -> String {
        self.labels.get(operation).map_or(operation, String::as_str).to_string()
    }

    /// Reads the result in an output directory. Returns `None` for that of `squall sweep`.
    pub(crate) fn read(dir: &Path) -> Result<Option<TestResult>, CliError> {
        #[derive(Deserialize)]
        struct SummaryFile {
            test: Option<TestResult>,
        }
        let path = dir.join("summary.json");
        let invalid = |problem| CliError::Usage(format!("{}: {problem}", path.display()));
        let text = files::read(&path).map_err(CliError::Usage)?;
        let SummaryFile { test } = serde_json::from_str(&text)
            .map_err(|error| invalid(format!("not a summary: {error}")))?;
        let warnings = test.iter().flat_map(|result| &result.warnings).map(|warning| &warning.stem);
        let headings = test.iter().flat_map(|result| &result.headings).map(|heading| &heading.stem);
        if let Some(stem) =
            warnings.chain(headings).find(|stem| stem.contains(std::path::is_separator))
        {
            return Err(invalid(format!("`{stem}` is not a file name")));
        }
        Ok(test)
    }
}
