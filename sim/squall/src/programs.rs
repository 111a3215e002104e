//! Runs scenarios of real programs from `cargo test`.

use crate::check::RegressionFile;
use serde_json::Value;
use std::ffi::OsString;
use std::io::Write;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicU32, Ordering};

/// The maximum number of failed runs to list in a test's failure message.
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
    let (scenario, squall) = (scenario.into(), "squall".into());
    let (seeds, strategy, bound, crash_states) = (None, None, None, None);
    Programs { scenario, seeds, strategy, bound, crash_states, sets: Vec::new(), squall }
}

/// A builder for a test that runs a scenario of real programs. Created by [`programs`].
#[derive(Clone, Debug)]
#[must_use = "nothing runs until `holds` or `finds` is called"]
pub struct Programs {
    scenario: PathBuf,
    seeds: Option<Range<u64>>,
    strategy: Option<String>,
    bound: Option<u32>,
    crash_states: Option<u32>,
    sets: Vec<String>,
    squall: PathBuf,
}

impl Programs {
    /// Sets the seeds to run. The default is `0..10`, or seed 0 for an exhaustive search.
    pub fn seeds(self, seeds: Range<u64>) -> Programs {
        Programs { seeds: Some(seeds), ..self }
    }

    /// Lets a [strategy](crate::guide::sweeping) choose the faults of each run, and stops at the
    /// first failure. The number of seeds limits the number of runs.
    ///
    /// ```no_run
    /// squall::programs("scenarios/failover.toml").strategy("portfolio").seeds(0..200).holds();
    /// ```
    ///
    /// [`holds`](Programs::holds) saves the repro of a violation in `regressions` next to the
    /// scenario, and runs it first from then on. The test fails if that repro cannot run,
    /// unless the repro names its programs by absolute paths.
    pub fn strategy(self, name: impl Into<String>) -> Programs {
        Programs { strategy: Some(name.into()), ..self }
    }

    /// Tests [every crash state](crate::guide::exhaustive) of the run of each seed. With a
    /// `bound` of 2, the programs crash again during their recovery.
    ///
    /// ```no_run
    /// squall::programs("scenarios/three-commits.toml").exhaustive(1).holds();
    /// ```
    pub fn exhaustive(self, bound: u32) -> Programs {
        Programs { bound: Some(bound), ..self }
    }

    /// Limits how many power-loss states [`Programs::exhaustive`] tries at one crash point.
    pub fn crash_states(self, limit: u32) -> Programs {
        Programs { crash_states: Some(limit), ..self }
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
        let regressions = self.strategy.as_ref().map(|_| self.regression_file());
        regressions.iter().for_each(|file| self.run_regressions(file));
        let (results, scenario) =
            (self.run_scenario(self.strategy.is_some()), self.scenario.display());
        if results.code != Some(0) {
            let saved = regressions.filter(|_| results.code == Some(1));
            let saved = saved.map(|file| results.save_repros(&file)).unwrap_or_default();
            panic!("{scenario}\n{}{saved}", results.describe());
        }
        results.gaps().iter().for_each(|gap| self.print_warning(gap));
        results.remove_output();
    }

    /// Asserts that at least one seed violates `property`.
    ///
    /// # Panics
    /// Panics with the command's results if no seed violates `property` or the programs cannot be
    /// run.
    pub fn finds(&self, property: &str) {
        let (results, scenario) = (self.run_scenario(false), self.scenario.display());
        let is_violated = results.records.iter().any(|record| {
            record["violation"]["property"] == property
                || text(&record["signature"]).split('/').next() == Some(property)
        });
        let is_found = results.code == Some(1) && is_violated;
        assert!(is_found, "{scenario}: {property} was not violated\n{}", results.describe());
        results.remove_output();
    }

    /// Asserts that a failure is [fixed](crate::guide::verifying), with a confidence of 95%. The
    /// path given to [`programs`] is a repro, or a directory of repros.
    ///
    /// ```no_run
    /// squall::programs("scenarios/regressions").verify();
    /// ```
    ///
    /// # Panics
    /// Panics with the results of `squall verify` unless every failure is fixed.
    pub fn verify(&self) {
        let Programs { scenario: path, seeds, strategy, bound, crash_states, sets, .. } = self;
        let has_search = strategy.is_some() || bound.is_some() || crash_states.is_some();
        assert!(
            seeds.is_none() && sets.is_empty() && !has_search,
            "a repro determines the runs of `.verify`: omit seeds, settings and strategies"
        );
        // Use a huge time limit, so that the verdict does not depend on the host's speed.
        let options = ["verify", "--json", "--for=1000h", "--out"].map(OsString::from);
        let results =
            self.run_squall(&[&options[..], &[new_output_dir().into(), path.into()]].concat());
        assert!(results.code == Some(0), "{}\n{}", path.display(), results.describe());
        println!("{}", results.describe().trim_start());
    }

    fn print_warning(&self, text: &str) {
        let line = format!("squall: {}: {text}\n", self.scenario.display());
        let _ = std::io::stderr().write_all(line.as_bytes());
    }

    fn regression_file(&self) -> RegressionFile {
        let name = self.scenario.file_stem().unwrap_or_default().to_string_lossy();
        RegressionFile::new(self.scenario.with_file_name("regressions"), &name, &self.sets)
    }

    fn run_regressions(&self, file: &RegressionFile) {
        for repro in file.load_repros().unwrap_or_else(|failure| panic!("{failure}")) {
            let results = self.run_squall(&["run".into(), repro.clone().into(), "--json".into()]);
            for variants in results.records.iter().filter_map(|run| run.get("variants")) {
                let (name, runs, passed) =
                    (repro.display(), &variants["runs"], &variants["passed"]);
                println!("{name}: the run has changed; {passed} of {runs} variants pass");
            }
            let report = format!("{}\n{}", repro.display(), results.describe());
            assert!(matches!(results.code, Some(0 | 2)), "{report}");
            if results.code == Some(2) {
                assert!(may_have_absolute_paths(&repro), "cannot run {report}");
                self.print_warning(&format!("warning: cannot run {report}"));
            }
        }
    }

    fn run_scenario(&self, shrinks: bool) -> Results {
        let mut words = Vec::new();
        match (self.bound, &self.strategy) {
            (None, None) => words.push("run".to_string()),
            (Some(bound), None) => words.extend(
                ["sweep", "--strategy", "exhaustive", "--bound", &bound.to_string()]
                    .map(String::from),
            ),
            (None, Some(name)) => {
                words.extend(["sweep", "--strategy", name, "--stop-after", "1"].map(String::from));
            }
            (Some(_), Some(_)) => panic!("`.exhaustive` cannot be combined with `.strategy`"),
        }
        let out = (self.bound.is_some() || self.strategy.is_some()).then(new_output_dir);
        if out.is_some() && !shrinks {
            words.push("--no-shrink".to_string());
        }
        let seeds = self.seeds.clone().unwrap_or(if self.bound.is_some() { 0..1 } else { 0..10 });
        words.extend(["--json".to_string(), format!("--seeds={}..{}", seeds.start, seeds.end)]);
        words.extend(self.crash_states.map(|limit| format!("--crash-states={limit}")));
        words.extend(self.sets.iter().map(|set| format!("--set={set}")));
        let mut arguments: Vec<OsString> = words.into_iter().map(OsString::from).collect();
        arguments.extend(out.iter().flat_map(|dir| ["--out".into(), dir.into()]));
        arguments.push(self.scenario.clone().into());
        Results { out, ..self.run_squall(&arguments) }
    }

    fn run_squall(&self, arguments: &[OsString]) -> Results {
        let output = Command::new(&self.squall).args(arguments).output();
        let output = output.unwrap_or_else(|error| {
            let squall = self.squall.display();
            panic!("cannot start `{squall}`: {error}; install it with `cargo install`")
        });
        let stdout = String::from_utf8_lossy(&output.stdout);
        Results {
            out: None,
            code: output.status.code(),
            records: stdout.lines().filter_map(|line| serde_json::from_str(line).ok()).collect(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }
}

/// Returns true if a repro may contain host-specific paths. This is assumed for all older repros.
fn may_have_absolute_paths(repro: &Path) -> bool {
    let text = std::fs::read_to_string(repro).unwrap_or_default();
    serde_json::from_str::<Value>(&text)
        .is_ok_and(|repro| repro["plan"]["config"]["host"]["relative_paths"] != true)
}

/// Returns a path for a sweep's output directory, unique to this call.
fn new_output_dir() -> PathBuf {
    static COUNT: AtomicU32 = AtomicU32::new(0);
    let number = COUNT.fetch_add(1, Ordering::Relaxed);
    std::env::temp_dir().join(format!("squall-out-{}-{number}", std::process::id()))
}

/// The exit code and the output of `squall run --json` or `squall sweep --json`.
struct Results {
    /// The output directory of a sweep. It is kept if the test fails, because it holds the repros.
    out: Option<PathBuf>,
    code: Option<i32>,
    /// One JSON record per run, followed by a summary record.
    records: Vec<Value>,
    stderr: String,
}

impl Results {
    fn remove_output(&self) {
        if let Some(out) = &self.out {
            let _ = std::fs::remove_dir_all(out);
        }
    }

    /// Saves the repro of each group of violations. Returns a line about each.
    fn save_repros(&self, regressions: &RegressionFile) -> String {
        let mut lines = String::new();
        for group in self.records.iter().filter(|record| record["kind"] == "group") {
            let reason = format!("{}: {}", text(&group["signature"]), text(&group["sentence"]));
            let status = regressions.save_repro(Path::new(text(&group["file"])), &reason);
            lines += &format!("\n  saved: {status}");
        }
        lines
    }

    /// Describes the warnings of the runs, and the gaps that make the runs vacuous.
    fn gaps(&self) -> Vec<String> {
        let describe = |gap: &Value| {
            let label = if gap["vacuous"] == true { "vacuous" } else { "warning" };
            let label = if gap["denied"] == true { "denied" } else { label };
            // Fall back to `problem`: an executable from an earlier release prints no `message`.
            format!("{label}: {}", text(gap.get("message").unwrap_or(&gap["problem"])))
        };
        // In a sweep's summary, `gaps` holds a separate list for each scenario.
        let lists = self.records.iter().flat_map(|summary| match &summary["gaps"] {
            Value::Object(by_scenario) => by_scenario.values().collect(),
            list => vec![list],
        });
        lists.filter_map(Value::as_array).flatten().map(describe).collect()
    }

    fn describe(&self) -> String {
        let mut lines = vec![self.stderr.trim_end().to_string()];
        let failed = self.records.iter().filter(|run| run["kind"] == "run" && run["exit"] != 0);
        for run in failed.take(MAX_LISTED_RUNS) {
            // A stale repro's own run passes, so describe the rerun that decided the verdict.
            let reruns = [&run["delayed"], &run["variants"]["failure"], &run["original"]];
            let run = reruns.into_iter().find(|rerun| !rerun.is_null()).unwrap_or(run);
            let violation = &run["violation"];
            let mut warnings = run["warnings"].as_array().into_iter().flatten();
            let denied = warnings.find(|warning| warning["denied"] == true);
            let result = if let Some(warning) = denied
                && run["outcome"] == "passed"
            {
                format!("denied: {}", text(&warning["reason"]))
            } else if violation.is_null() {
                format!("{} {}", text(&run["outcome"]), text(&run["reason"]))
            } else {
                let (property, event) = (text(&violation["property"]), &violation["event"]);
                format!("{property} at #{event}: {}", text(&violation["sentence"]))
            };
            let (seed, again) = (text(&run["seed"]), text(&run["again"]));
            lines.push(format!("seed {seed}: {result}\n  again: {again}"));
        }
        for group in self.records.iter().filter(|record| record["kind"] == "group") {
            let (signature, sentence) = (text(&group["signature"]), text(&group["sentence"]));
            lines.push(format!("{signature}: {sentence}\n  again: {}", text(&group["again"])));
        }
        for result in self.records.iter().filter(|record| record["kind"] == "verify") {
            lines.push(format!("{}: {}", text(&result["repro"]), text(&result["sentence"])));
            lines.extend(result["again"].as_str().map(|again| format!("  again: {again}")));
        }
        lines.extend(self.gaps());
        lines.join("\n")
    }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
