//! The `[config]` table of a scenario with Maelstrom programs.

mod workload;

pub use workload::Workload;

use crate::programs::{self, DEFAULT_TCP_TIMEOUT, Filesystem, Program, Role, Threads, is_default};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_check::txn::Level;
use squall_engine::protocol::ConfigError;
use squall_engine::scenario::tables::TimeLimit;
use squall_engine::units::{NonZeroSpan, Span};
use std::collections::BTreeMap;

/// The kind name that all Maelstrom nodes have.
pub const KIND: &str = "node";
/// The upper bound of `max_txn_length` and `max_writes_per_key`.
const MAX_TXN_SETTING: u32 = 1000;

/// The `[config]` table of a scenario with Maelstrom programs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The workload, which selects the client operations and the checker.
    pub workload: Workload,
    /// The program that every node runs, and its arguments; no shell is involved.
    pub command: Vec<String>,
    /// Environment variables, in addition to `PATH`, `HOME` and `LANG`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "programs::environment::deserialize")]
    #[schemars(with = "BTreeMap<String, programs::environment::EnvironmentValue>")]
    pub environment: BTreeMap<String, String>,
    /// Files to create in the node's working directory, as a map from path to contents.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, String>,
    /// Roles that are detected in the program's standard error, so that faults can select nodes by
    /// role.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub roles: BTreeMap<String, Role>,
    /// The topology that nodes receive in the `broadcast` workload.
    pub topology: Topology,
    /// The isolation level that transactions must satisfy, named as in `squall check`. Default:
    /// `strict-serializable`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consistency_model: Option<String>,
    /// The largest number of operations in a transaction.
    pub max_txn_length: u32,
    /// How many times transactions write a key before they switch to another one.
    pub max_writes_per_key: u32,
    /// How long nodes may take to converge after the faults have ended. Reads after that must be
    /// correct.
    pub recovery: Span,
    /// The scheduling policy: which thread runs next if several are runnable.
    pub threads: Threads,
    /// The filesystem model, which decides what a sync makes durable.
    #[serde(skip_serializing_if = "is_default")]
    pub filesystem: Filesystem,
    /// The age at which unsynced changes are written back and become durable, or `false` for
    /// never. Default: 30s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writeback: Option<TimeLimit>,
    /// A directory that receives each node's files and output when the run is over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep: Option<String>,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            workload: Workload::default(),
            command: Vec::new(),
            environment: BTreeMap::new(),
            files: BTreeMap::new(),
            roles: BTreeMap::new(),
            topology: Topology::default(),
            consistency_model: None,
            max_txn_length: 4,
            max_writes_per_key: 16,
            recovery: Span::secs(10),
            threads: Threads::default(),
            filesystem: Filesystem::default(),
            writeback: None,
            keep: None,
        }
    }
}

/// The neighbour graph that nodes receive in the `broadcast` workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Topology {
    /// Each node is connected to the one before and the one after it.
    Line,
    /// A square grid, in which each node has up to four neighbours.
    #[default]
    Grid,
    /// The same as `tree2`.
    Tree,
    /// A tree in which each node has two children.
    Tree2,
    /// A tree in which each node has three children.
    Tree3,
    /// A tree in which each node has four children.
    Tree4,
    /// Every node is connected to every other.
    Total,
}

impl Topology {
    /// Returns true if the nodes at indices `one` and `other` are neighbours in a cluster of
    /// `count` nodes.
    #[doc(hidden)]
    pub fn are_neighbours(self, one: usize, other: usize, count: usize) -> bool {
        let (low, high) = (one.min(other), one.max(other));
        if low == high {
            return false;
        }
        let is_child = |width: usize| (high - 1) / width == low;
        match self {
            Topology::Line => high == low + 1,
            Topology::Grid => {
                let side = (1..).find(|side| side * side >= count).unwrap_or(1);
                high == low + side || high == low + 1 && high % side != 0
            }
            Topology::Tree | Topology::Tree2 => is_child(2),
            Topology::Tree3 => is_child(3),
            Topology::Tree4 => is_child(4),
            Topology::Total => true,
        }
    }
}

impl Config {
    #[doc(hidden)]
    pub fn level(&self) -> Level {
        let named = self.consistency_model.as_deref().and_then(Level::from_name);
        named.unwrap_or(Level::StrictSerializable)
    }

    #[doc(hidden)]
    pub fn program(&self) -> Program {
        Program {
            command: self.command.clone(),
            environment: self.environment.clone(),
            files: self.files.clone(),
            roles: self.roles.clone(),
            ..Program::default()
        }
    }

    /// Returns the equivalent configuration of the `programs` protocol.
    #[doc(hidden)]
    pub fn to_programs(&self) -> programs::Config {
        programs::Config {
            threads: self.threads,
            filesystem: self.filesystem,
            writeback: self.writeback,
            tcp_timeout: NonZeroSpan::new(DEFAULT_TCP_TIMEOUT),
            keep: self.keep.clone(),
            programs: BTreeMap::from([(KIND.to_string(), self.program())]),
            ..programs::Config::default()
        }
    }

    #[doc(hidden)]
    pub fn check(&self) -> Result<(), ConfigError> {
        if self.command.first().is_none_or(String::is_empty) {
            return Err(ConfigError::new("command", "which program do the nodes run?"));
        }
        if let Some(name) = &self.consistency_model
            && Level::from_name(name).is_none()
        {
            let names = Level::ALL.map(Level::name).join(", ");
            let message = format!("`{name}` is not an isolation level; the levels are {names}");
            return Err(ConfigError::new("consistency_model", message));
        }
        for (key, value) in [
            ("max_txn_length", self.max_txn_length),
            ("max_writes_per_key", self.max_writes_per_key),
        ] {
            if !(1..=MAX_TXN_SETTING).contains(&value) {
                let message = format!("`{key}` goes from 1 to {MAX_TXN_SETTING}, not {value}");
                return Err(ConfigError::new(key, message));
            }
        }
        self.to_programs().check().map_err(|error| ConfigError::new("command", error.message))
    }
}
