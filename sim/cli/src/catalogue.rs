//! The catalogue: the protocols and embedded scenario files that a binary provides.
//!
//! Names are unique and are stored in alphabetical order.

use crate::host::console::exit_on_stuck_handler;
use crate::ops::worker;
use squall_engine::protocol::Protocol;
use squall_engine::subject::{ProtocolSubject, Subject};
use squall_explore::watchdog::{DEFAULT_TIMEOUT, Watchdog};
use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// A benchmark function. It takes the number of rounds and a clock. It returns two rates in
/// messages delivered per second: the simulator's, then that of a minimal event loop.
pub type BenchmarkFn = dyn Fn(usize, &dyn Fn() -> Duration) -> [f64; 2] + Send + Sync;

/// A registry of protocols and scenarios, indexed by name.
#[derive(Default)]
pub struct Catalogue {
    protocols: BTreeMap<&'static str, &'static dyn Subject>,
    scenarios: BTreeMap<&'static str, &'static str>,
    /// Benchmark workloads, in insertion order.
    workloads: Vec<(&'static str, Box<BenchmarkFn>)>,
    /// The first error that occurred while loading a scenario directory.
    load_error: Option<String>,
}

impl std::fmt::Debug for Catalogue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let scenarios: Vec<&str> = self.scenarios.keys().copied().collect();
        let protocols: Vec<&str> = self.protocols.keys().copied().collect();
        f.debug_struct("Catalogue")
            .field("protocols", &protocols)
            .field("scenarios", &scenarios)
            .finish()
    }
}

impl Catalogue {
    /// Creates an empty catalogue.
    #[must_use]
    pub fn new() -> Catalogue {
        Catalogue::default()
    }

    /// Adds a protocol.
    ///
    /// # Panics
    /// Panics if a protocol with the same name is already registered.
    #[must_use]
    pub fn protocol<P: Protocol>(self) -> Catalogue {
        self.register_protocols([(P::NAME, const { &ProtocolSubject::<P>::new() } as &dyn Subject)])
    }

    /// Adds type-erased protocols from other crates. The simulation code for a protocol is compiled
    /// in the crate that constructs its [`ProtocolSubject`], so the calling crate compiles quickly.
    ///
    /// # Panics
    /// Panics if a protocol with the same name is already registered.
    #[must_use]
    pub fn with_protocols(
        self,
        protocols: impl IntoIterator<Item = &'static dyn Subject>,
    ) -> Catalogue {
        self.register_protocols(protocols.into_iter().map(|subject| (subject.about(), subject)))
    }

    /// Registers protocols. Each has a label, which the watchdog reports if the protocol hangs
    /// before its name has been read.
    fn register_protocols(
        mut self,
        protocols: impl IntoIterator<Item = (&'static str, &'static dyn Subject)>,
    ) -> Catalogue {
        let mut watchdog = Watchdog::for_worker(DEFAULT_TIMEOUT, exit_on_stuck_handler);
        for (label, subject) in protocols {
            // Listing a protocol's properties runs user code, which may hang.
            watchdog.begin_run(label, Vec::new());
            let name = subject.facts().protocol;
            watchdog.end_run();
            let old = self.protocols.insert(name, subject);
            assert!(old.is_none(), "duplicate protocol name `{name}`");
        }
        self
    }

    /// Adds a scenario, given its name (such as `raft/partition`) and its TOML text.
    ///
    /// # Panics
    /// Panics if a scenario with the same name is already registered.
    #[must_use]
    pub fn scenario(mut self, name: &'static str, text: &'static str) -> Catalogue {
        let old = self.scenarios.insert(name, text);
        assert!(old.is_none(), "duplicate scenario name `{name}`");
        self
    }

    /// Recursively adds all scenarios in a directory. The file `raft/partition.toml` gets the name
    /// `raft/partition`. The files are read immediately. If reading fails, every command reports
    /// the error and exits.
    ///
    /// # Panics
    /// Panics if a scenario with the same name is already registered.
    #[must_use]
    pub fn scenario_dir(mut self, path: impl AsRef<Path>) -> Catalogue {
        match read_scenario_dir(path.as_ref(), "") {
            Ok(found) => found.into_iter().fold(self, |all, (name, text)| {
                // Leaking the strings is fine, because a catalogue lives until the program exits.
                all.scenario(String::leak(name), String::leak(text))
            }),
            Err(message) => {
                self.load_error.get_or_insert(message);
                self
            }
        }
    }

    /// Adds a workload for `squall bench kernel`.
    #[must_use]
    pub fn workload(mut self, name: &'static str, measure: Box<BenchmarkFn>) -> Catalogue {
        self.workloads.push((name, measure));
        self
    }

    /// Returns a copy of the protocols and scenarios that executes each run in its own process,
    /// with `timeout` as the handler timeout.
    pub(crate) fn with_isolation(&self, timeout: Duration) -> Catalogue {
        let protocols = self.protocols.iter();
        let isolated = |(name, subject): (&&'static str, &&'static dyn Subject)| {
            (*name, worker::isolate_subject(*subject, timeout))
        };
        Catalogue {
            protocols: protocols.map(isolated).collect(),
            scenarios: self.scenarios.clone(),
            ..Catalogue::default()
        }
    }

    pub(crate) fn workloads(&self) -> impl Iterator<Item = (&'static str, &BenchmarkFn)> {
        self.workloads.iter().map(|(name, measure)| (*name, &**measure))
    }

    pub(crate) fn load_error(&self) -> Option<&str> {
        self.load_error.as_deref()
    }

    /// Returns the protocol with the given name.
    #[must_use]
    pub fn subject(&self, name: &str) -> Option<&dyn Subject> {
        self.protocols.get(name).copied()
    }

    /// Returns all protocols with their names, in alphabetical order.
    pub fn subjects(&self) -> impl Iterator<Item = (&'static str, &dyn Subject)> {
        self.protocols.iter().map(|(name, subject)| (*name, *subject))
    }

    /// Returns the name and TOML text of the scenario with the given name.
    #[must_use]
    pub fn scenario_text(&self, name: &str) -> Option<(&'static str, &'static str)> {
        self.scenarios.get_key_value(name).map(|(name, text)| (*name, *text))
    }

    /// Returns the name and TOML text of every scenario, in alphabetical order.
    pub fn scenarios(&self) -> impl Iterator<Item = (&'static str, &'static str)> {
        self.scenarios.iter().map(|(name, text)| (*name, *text))
    }
}

/// Recursively reads the scenarios in `dir` as `(name, text)` pairs, prepending `prefix` to each
/// name.
fn read_scenario_dir(dir: &Path, prefix: &str) -> Result<Vec<(String, String)>, String> {
    let format_error = |path: &Path, error: std::io::Error| format!("{}: {error}", path.display());
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).map_err(|error| format_error(dir, error))? {
        let path = entry.map_err(|error| format_error(dir, error))?.path();
        let name = |last: Option<&OsStr>| {
            format!("{prefix}{}", last.unwrap_or_default().to_string_lossy())
        };
        if path.is_dir() {
            found.extend(read_scenario_dir(&path, &format!("{}/", name(path.file_name())))?);
        } else if path.extension().is_some_and(|end| end == "toml") {
            let text = fs::read_to_string(&path).map_err(|error| format_error(&path, error))?;
            found.push((name(path.file_stem()), text));
        }
    }
    Ok(found)
}
