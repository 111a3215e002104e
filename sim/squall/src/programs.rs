//! Runs scenarios of real programs from `cargo test`.

use std::ops::Range;
use std::path::PathBuf;
use std::process::Command;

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

    /// Asserts that every property holds for every seed.
    ///
    /// # Panics
    /// Panics with the command's output if a seed fails or the programs cannot be run.
    pub fn holds(&self) {
        let (code, output) = self.run_squall();
        assert!(code == Some(0), "{}\n{output}", self.scenario.display());
    }

    /// Asserts that at least one seed violates `property`.
    ///
    /// # Panics
    /// Panics with the command's output if no seed violates `property` or the programs cannot be
    /// run.
    pub fn finds(&self, property: &str) {
        let (code, output) = self.run_squall();
        let is_found = code == Some(1) && output.contains(&format!("{property} at #"));
        assert!(is_found, "{}: {property} was not violated\n{output}", self.scenario.display());
    }

    fn run_squall(&self) -> (Option<i32>, String) {
        let mut command = Command::new(&self.squall);
        command.arg("run").arg(&self.scenario);
        command.args(["--seeds", &format!("{}..{}", self.seeds.start, self.seeds.end)]);
        for set in &self.sets {
            command.args(["--set", set]);
        }
        let result = command.output().unwrap_or_else(|error| {
            let squall = self.squall.display();
            panic!("cannot start `{squall}`: {error}; install it with `cargo install`")
        });
        let output =
            String::from_utf8_lossy(&result.stdout) + String::from_utf8_lossy(&result.stderr);
        (result.status.code(), output.into_owned())
    }
}
