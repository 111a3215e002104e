//! A directory of `tests/conformance`: its settings, and the runs of its two scenarios.

use super::comparison::{KnownDifference, Record};
use super::faults::{Class, Fault};
use super::history::History;
use super::loss::Data;
use super::observation::Observation;
use super::service::ServedIf;
use serde::Deserialize;
use squall::prelude::Span;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering};

const MODEL_SEEDS: u32 = 5;

/// With this many keys, a lost write is rarely hidden by a later write to its key.
const KEYS: u32 = 100_000;

/// A way to run squall.
pub(crate) trait Runner {
    /// Runs a command, and returns its output as the error unless it succeeds.
    fn squall(&self, arguments: &[String]) -> Result<(), String>;

    /// Is offered a summary of each run's operations over time.
    fn inspect(&self, _timeline: &dyn Fn() -> String) {}
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Side {
    Model,
    Real,
}

/// The contents of `system.json`, whose keys `tests/conformance/README.md` explains.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Settings {
    pub(super) class: Class,
    faults: Option<Vec<Fault>>,
    pub(super) data: Data,
    pub(super) served_if: ServedIf,
    clients: u32,
    pub(super) pace: Span,
    pub(super) timeout: Span,
    pub(super) fault_for: Span,
    after: Span,
    pub(super) restart: Option<Restart>,
    #[serde(default)]
    pub(super) minority_keeps_clients: bool,
    pub(super) page: String,
    pub(crate) version: String,
    real_seeds: Option<u32>,
    model: SideSettings,
    real: SideSettings,
    #[serde(default)]
    pub(crate) differences: Vec<KnownDifference>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Restart {
    pub(super) down: Span,
    pub(super) gap: Span,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct SideSettings {
    pub(super) at: Span,
    pub(super) servers: Vec<String>,
    pub(super) leader: Option<String>,
    pub(super) follower: Option<String>,
    #[serde(default)]
    pub(super) also_lose_power: Vec<String>,
    pub(super) lost_measure: Option<String>,
    pub(super) checked_measure: Option<String>,
    #[serde(default)]
    pub(super) consumer_views: bool,
}

impl Settings {
    fn faults(&self) -> &[Fault] {
        self.faults.as_deref().unwrap_or(self.class.faults())
    }

    fn validate(&self) -> Result<(), &'static str> {
        let has_leader = self.class == Class::Leader;
        for side in [&self.model, &self.real] {
            if side.leader.is_some() != has_leader || side.follower.is_some() != has_leader {
                return Err("`leader` and `follower` are set exactly if the class is `leader`");
            }
        }
        if self.model.servers.is_empty() || self.model.servers.len() != self.real.servers.len() {
            return Err("both sides need the same number of `servers`, and at least one");
        }
        if self.restart.is_none() != (self.class == Class::Balancer) {
            return Err("`restart` is set exactly if the class is not `balancer`");
        }
        if self.version.is_empty() {
            return Err("`version` must be a command");
        }
        if self.real_seeds.is_some_and(|seeds| seeds.is_multiple_of(2)) {
            return Err("`real_seeds` must be odd");
        }
        let is_possible = |fault: &Fault| {
            self.class.faults().contains(fault)
                || (*fault == Fault::OneReturns && self.restart.is_some())
        };
        if self.faults().is_empty() || !self.faults().iter().all(is_possible) {
            return Err("`faults` must list faults of the system's class, or `one-returns`");
        }
        if self.differences.iter().any(|known| !self.faults().contains(&known.fault)) {
            return Err("`differences` names a fault that is not run");
        }
        Ok(())
    }
}

pub(crate) struct System {
    pub(crate) name: String,
    pub(crate) settings: Settings,
    root: PathBuf,
    directory: PathBuf,
}

impl System {
    /// Loads a system from the repository at `root`.
    pub(crate) fn load(root: &Path, name: &str) -> Result<System, String> {
        let directory = root.join("tests/conformance").join(name);
        let path = directory.join("system.json");
        let settings: Settings =
            serde_json::from_str(&read(&path)?).map_err(|error| error_in(&path, error))?;
        settings.validate().map_err(|error| error_in(&path, error))?;
        Ok(System { name: name.to_string(), settings, root: root.to_path_buf(), directory })
    }

    pub(crate) fn faults(&self) -> &[Fault] {
        self.settings.faults()
    }

    pub(crate) fn record_path(&self) -> PathBuf {
        self.directory.join("recorded.json")
    }

    /// Returns the recorded results, which are empty if there is no file.
    pub(crate) fn read_record(&self) -> Result<Record, String> {
        let path = self.record_path();
        if !path.exists() {
            return Ok(Record::new());
        }
        serde_json::from_str(&read(&path)?).map_err(|error| error_in(&path, error))
    }

    pub(crate) fn read_page(&self) -> Result<String, String> {
        read(&self.root.join(&self.settings.page))
    }

    /// Returns everything in `system.json` that the real system's result under `fault` depends on.
    pub(crate) fn conditions(&self, fault: Fault) -> String {
        let Settings { data, served_if, .. } = self.settings;
        format!("{data:?}; {served_if:?}; {}", self.overrides(Side::Real, fault).join("; "))
    }

    /// Runs one side under a fault, and returns an observation for each seed.
    pub(crate) fn observe(
        &self,
        side: Side,
        fault: Fault,
        runner: &dyn Runner,
    ) -> Result<Vec<Observation>, String> {
        let (file, seeds) = match side {
            Side::Model => ("model.toml", MODEL_SEEDS),
            Side::Real => ("real.toml", self.settings.real_seeds.unwrap_or(1)),
        };
        let scenario = self.directory.join(file).display().to_string();
        let observe_seed = |seed: u32| {
            let trace = TemporaryFile::new();
            let mut arguments = vec!["run".to_string(), scenario.clone(), format!("--seed={seed}")];
            arguments.extend(self.overrides(side, fault).iter().map(|it| format!("--set={it}")));
            arguments.push(format!("--trace={}", trace.0.display()));
            runner.squall(&arguments)?;
            let end = self.duration(side, fault);
            let history = History::read(&trace.0, self.side(side), fault, end)?;
            runner.inspect(&|| history.timeline());
            Observation::of(&history, &self.settings, fault)
        };
        let in_context = |seed, error| format!("{scenario}, {fault}, seed {seed}: {error}");
        (1..=seeds).map(|seed| observe_seed(seed).map_err(|it| in_context(seed, it))).collect()
    }

    fn side(&self, side: Side) -> &SideSettings {
        match side {
            Side::Model => &self.settings.model,
            Side::Real => &self.settings.real,
        }
    }

    fn duration(&self, side: Side, fault: Fault) -> Span {
        let side = self.side(side);
        side.at + fault.length(&self.settings, side) + self.settings.after
    }

    /// Returns the scenario keys that make the load and the fault the same on both sides.
    fn overrides(&self, side: Side, fault: Fault) -> Vec<String> {
        let (settings, side_settings) = (&self.settings, self.side(side));
        let clients = if side_settings.consumer_views { 0 } else { settings.clients };
        // Slow shutdowns prolong a rolling restart, and the calm must not cut it short.
        let calm = if fault == Fault::RollingRestart { settings.timeout } else { settings.after };
        let mut overrides = vec![
            format!("faults=[{}]", fault.to_toml(settings, side_settings)),
            format!("scenario.duration={}", self.duration(side, fault)),
            format!("scenario.calm={calm}"),
            format!("cluster.clients={clients}"),
            "checks.eventually=[]".to_string(),
        ];
        if clients > 0 {
            overrides.extend([
                "workload.arrivals=closed".to_string(),
                format!("workload.pace={}", settings.pace),
                format!("workload.timeout={}", settings.timeout),
                "workload.retry.attempts=1".to_string(),
                "checks.consistency=none".to_string(),
            ]);
        }
        if settings.data == Data::Registers {
            overrides.extend([format!("workload.keys={KEYS}"), "checks.final_reads=true".into()]);
        }
        overrides
    }
}

fn read(path: &Path) -> Result<String, String> {
    fs::read_to_string(path).map_err(|error| error_in(path, error))
}

fn error_in(path: &Path, error: impl std::fmt::Display) -> String {
    format!("{}: {error}", path.display())
}

/// A unique path, whose file is removed on drop.
struct TemporaryFile(PathBuf);

impl TemporaryFile {
    fn new() -> TemporaryFile {
        static COUNT: AtomicU32 = AtomicU32::new(0);
        let (process, number) = (std::process::id(), COUNT.fetch_add(1, Ordering::Relaxed));
        TemporaryFile(std::env::temp_dir().join(format!("conformance-{process}-{number}.trace")))
    }
}

impl Drop for TemporaryFile {
    fn drop(&mut self) {
        // A run that did not start leaves no file.
        let _ = fs::remove_file(&self.0);
    }
}
