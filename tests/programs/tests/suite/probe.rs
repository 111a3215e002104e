//! Runs a program that prints what it observes, and returns its output.

use crate::harness::{create_empty_dir, printed, printed_by, run_ok};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};

/// A scenario in which all nodes run the same command. Texts are TOML.
#[derive(Clone, Copy)]
pub(crate) struct Probe<'a> {
    pub(crate) seed: u64,
    pub(crate) duration: &'a str,
    pub(crate) cluster: &'a str,
    /// Keys of `[config]`.
    pub(crate) config: &'a str,
    /// Keys of `[config.programs.node]`.
    pub(crate) program: &'a str,
    /// Inline tables, separated by commas.
    pub(crate) faults: &'a str,
}

pub(crate) const PROBE: Probe<'static> =
    Probe { seed: 1, duration: "20s", cluster: "nodes = 1", config: "", program: "", faults: "" };

pub(crate) struct Run {
    pub(crate) outcome: Value,
    kept: PathBuf,
}

impl Probe<'_> {
    /// Runs the scenario. No other test may use the same `name`.
    pub(crate) fn run(self, name: &str, command: &[&str]) -> Run {
        self.run_keeping(name, create_empty_dir(&format!("{name}-kept")), command)
    }

    /// Runs the scenario with `kept` as its `keep` directory.
    pub(crate) fn run_keeping(self, name: &str, kept: PathBuf, command: &[&str]) -> Run {
        let outcome = run_ok(name, self.seed, &self.scenario(&kept, command))["outcome"].take();
        Run { outcome, kept }
    }

    /// Runs a scenario that must end with an error, and returns the message.
    pub(crate) fn error(self, name: &str, command: &[&str]) -> String {
        let kept = create_empty_dir(&format!("{name}-kept"));
        let output = printed(name, self.seed, &self.scenario(&kept, command));
        assert!(serde_json::from_str::<Value>(&output).is_err(), "there was no error: {output}");
        output
    }

    /// Runs the scenario, and returns the texts of its events, one in each line.
    pub(crate) fn events(self, name: &str, command: &[&str]) -> String {
        let kept = create_empty_dir(&format!("{name}-kept"));
        printed_by("events", name, self.seed, &self.scenario(&kept, command))
    }

    pub(crate) fn scenario(self, kept: &Path, command: &[&str]) -> String {
        let Probe { duration, cluster, config, program, faults, .. } = self;
        format!(
            "format = 1
            faults = [{faults}]
            scenario = {{ protocol = 'programs', duration = '{duration}' }}
            cluster = {{ clients = 0, {cluster} }}
            [config]
            keep = '{}'
            {config}
            [config.programs.node]
            command = {}
            {program}",
            kept.display(),
            Value::from(command)
        )
    }
}

impl Run {
    /// Returns all that a node printed, however the run ended.
    pub(crate) fn raw_output(&self, node: &str) -> String {
        fs::read_to_string(self.kept.join("printed").join(node)).unwrap_or_default()
    }

    /// Asserts that the run passed, and returns the lines that a node printed.
    #[track_caller]
    pub(crate) fn lines(&self, node: &str) -> Vec<String> {
        let output = self.raw_output(node);
        assert_eq!(self.outcome["ending"], "passed", "{node} printed:\n{output}");
        output.lines().map(str::to_string).collect()
    }
}
