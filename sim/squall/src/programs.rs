//! Runs scenarios of real programs from `cargo test`.

use serde_json::Value;
use std::io::Write;
use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;

/// How many failed runs the message of a failed test lists.
const MAX_LISTED_RUNS: usize = 10;

/// Starts building a test of a scenario with [real programs](crate::guide::programs). The
/// test invokes the `squall` executable, which must be installed.
///
/// ```no_run
/// #[test]
/// fn a_failover_loses_nothing() {
///     squall::programs("scenarios/failover.toml").seeds(0..20).holds();
/// }
/// ```
#[must_use = "nothing runs until `holds` or `finds` is called"]
pub fn programs(scenario: impl Into<PathBuf>) -> Programs {
    Programs { scenario: scenario.into(), seeds: 0..10, sets: Vec::new(), squall: "squall".into() }
}

/// A builder for a test that runs a scenario of real programs. Created by [`programs`].
#[derive(Clone, Debug)]
#[must_use = "nothing runs until `holds` or `finds` is called"]
pub struct Programs {
    scenario: PathBuf,
    seeds: Range<u64>,
    sets: Vec<String>,
    squall: PathBuf,
}

impl Programs {
    /// Sets the seeds to run. The default is `0..10`.
    pub fn seeds(self, seeds: Range<u64>) -> Programs {
        Programs { seeds, ..self }
    }

    /// Overrides a scenario key, such as `cluster.nodes.server=5`.
    pub fn set(mut self, assignment: impl Into<String>) -> Programs {
        self.sets.push(assignment.into());
        self
    }

    /// Uses the `squall` executable at the given path instead of the installed one.
    pub fn with_executable(self, squall: impl Into<PathBuf>) -> Programs {
        Programs { squall: squall.into(), ..self }
    }

    /// Asserts that every property holds for every seed. Warnings go to standard error, where the
    /// test runner does not capture them.
    ///
    /// # Panics
    /// Panics with the command's results if a seed fails, the runs are vacuous or the programs
    /// cannot be run.
    pub fn holds(&self) {
        let (results, scenario) = (self.run_squall(), self.scenario.display());
        assert!(results.code == Some(0), "{scenario}\n{}", results.describe());
        for gap in results.gaps() {
            let line = format!("squall: {scenario}: {gap}\n");
            let _ = std::io::stderr().write_all(line.as_bytes());
        }
    }

    /// Asserts that at least one seed violates `property`.
    ///
    /// # Panics
    /// Panics with the command's results if no seed violates `property` or the programs cannot be
    /// run.
    pub fn finds(&self, property: &str) {
        let (results, scenario) = (self.run_squall(), self.scenario.display());
        let is_violated =
            results.records.iter().any(|run| run["violation"]["property"] == property);
        let is_found = results.code == Some(1) && is_violated;
        assert!(is_found, "{scenario}: {property} was not violated\n{}", results.describe());
    }

    fn run_squall(&self) -> Results {
        let mut command = Command::new(&self.squall);
        command.arg("run").arg(&self.scenario).arg("--json");
        command.args(["--seeds", &format!("{}..{}", self.seeds.start, self.seeds.end)]);
        for set in &self.sets {
            command.args(["--set", set]);
        }
        let output = command.output().unwrap_or_else(|error| {
            let squall = self.squall.display();
            panic!("cannot start `{squall}`: {error}; install it with `cargo install`")
        });
        let stdout = String::from_utf8_lossy(&output.stdout);
        Results {
            code: output.status.code(),
            records: stdout.lines().filter_map(|line| serde_json::from_str(line).ok()).collect(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}

/// The exit code and the output of `squall run --json`.
struct Results {
    code: Option<i32>,
    /// The runs, followed by their summary.
    records: Vec<Value>,
    stderr: String,
}

impl Results {
    /// Describes the warnings of the runs, and the gaps that make the runs vacuous.
    fn gaps(&self) -> Vec<String> {
        let describe = |gap: &Value| {
            let label = if gap["vacuous"] == true { "vacuous" } else { "warning" };
            let mut line = format!("{label}: {}", text(&gap["problem"]));
            line.extend(gap["fix"].as_str().map(|fix| format!("; {fix}")));
            if let Some(rule) = gap["rule"].as_str() {
                line += &format!("; if this is intended, add `allow = [\"{rule}\"]` to `[checks]`");
            }
            line
        };
        let gaps = self.records.iter().filter_map(|summary| summary["gaps"].as_array());
        gaps.flatten().map(describe).collect()
    }

    fn describe(&self) -> String {
        let mut lines = vec![self.stderr.trim_end().to_string()];
        let failed = self.records.iter().filter(|run| run["kind"] == "run" && run["exit"] != 0);
        for run in failed.take(MAX_LISTED_RUNS) {
            let violation = &run["violation"];
            let result = if violation.is_null() {
                format!("{} {}", text(&run["outcome"]), text(&run["reason"]))
            } else {
                let (property, event) = (text(&violation["property"]), &violation["event"]);
                format!("{property} at #{event}: {}", text(&violation["sentence"]))
            };
            let (seed, again) = (text(&run["seed"]), text(&run["again"]));
            lines.push(format!("seed {seed}: {result}\n  again: {again}"));
        }
        lines.extend(self.gaps());
        lines.join("\n")
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
