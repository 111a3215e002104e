//! The `[config]` table of a scenario with programs: what each kind of node runs, and how clients
//! talk to it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall::engine::scenario::tables::TimeLimit;
use squall::engine::units::{Bytes, NonZeroSpan};
use squall::prelude::{ConfigError, Span};
use std::collections::BTreeMap;
use std::num::NonZeroU32;

/// The time after which Linux gives up on a connection with the default `tcp_retries2` of 15.
pub(crate) const DEFAULT_TCP_TIMEOUT: Span = Span::secs(924);
/// Linux's default for `vm.dirty_expire_centisecs`.
const DEFAULT_WRITEBACK: Span = Span::secs(30);

/// The `[config]` table.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// The client that turns operations into requests, and responses into results for the history.
    pub client: Client,
    /// The kind of node that clients talk to. Default: the one with the name of the client, or the
    /// only one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asks: Option<String>,
    /// The port that clients connect to. Default: the usual port of the client's servers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// Which thread runs next if several are runnable.
    #[serde(skip_serializing_if = "is_default")]
    pub threads: Threads,
    /// Which changes a sync makes durable.
    #[serde(skip_serializing_if = "is_default")]
    pub filesystem: Filesystem,
    /// The age at which unsynced changes are written back and become durable, or `false` for
    /// never. Default: 30s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writeback: Option<TimeLimit>,
    /// How long TCP retransmits unacknowledged data before the connection fails. Default:
    /// `network.stream.session_timeout` if the scenario sets it, and otherwise 924s, as on Linux.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tcp_timeout: Option<NonZeroSpan>,
    /// A directory that receives each node's files and output when the run is over.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep: Option<String>,
    /// What the nodes of each kind run. In a cluster with a single kind, the kind is `node`.
    pub programs: BTreeMap<String, Program>,
}

pub(crate) fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

/// The client that turns operations into requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Client {
    /// Redis commands.
    Redis,
    /// The JSON gateway of etcd, version 3.
    Etcd,
    /// A `GET` of `/`. The result of a read is the status code.
    Http,
    /// The program itself: it reads each operation as a line of JSON from its standard input, and
    /// prints the result as one.
    #[default]
    Lines,
}

/// Which thread runs next if several are runnable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Threads {
    /// The one that has waited longest.
    #[default]
    InOrder,
    /// One that the seed chooses, which exposes races.
    Shuffled,
}

/// Which changes a sync makes durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Filesystem {
    /// As on ext4 with `data=ordered`: syncing a new file also makes its name durable.
    #[default]
    Ext4,
    /// Only what POSIX guarantees: a name is durable once its directory has been synced.
    Posix,
}

/// What the nodes of a kind run. In `command`, `environment` and `files`, `{ip}`, `{name}` and
/// `{index}` (from 1) are those of the node, `{ip.redis1}` is the address of another node, and
/// `{peers}` is the comma-separated addresses of the other nodes of its kind.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Program {
    /// The program and its arguments, as typed in a shell; no shell is involved.
    pub command: Vec<String>,
    /// Environment variables, in addition to `PATH`, `HOME` and `LANG`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
    /// Files for the node's own directory, in which the program starts.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, String>,
    /// When the program is ready. Default: at once.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ready: Option<Ready>,
    /// Roles that are read from its output, so that faults can select nodes by role.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub roles: BTreeMap<String, Role>,
    /// The user who runs the program and owns the node's directory. Default: the user who runs
    /// squall.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// How long a `restart` waits after SIGTERM before it kills the program. Default: 10s.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stop_timeout: Option<Span>,
    /// The resources that each node may use.
    #[serde(skip_serializing_if = "is_default")]
    pub limits: Limits,
}

/// The resources that a node may use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Limits {
    /// Resident memory. A node that exceeds it ends the run with an error. Default: 8GiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<Bytes>,
    /// The size of the node's disk. Default: 8GiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<Bytes>,
    /// The number of processes and threads. Default: 4096.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub processes: Option<NonZeroU32>,
}

/// When a program is ready: it listens on a port, or prints a text.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Ready {
    /// The program listens on this port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The program prints a line with this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prints: Option<String>,
    /// How long the program may take to become ready. Default: 30s, but at its first start at most
    /// three quarters of the run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub within: Option<NonZeroSpan>,
}

/// When a node has a role.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Role {
    /// The role begins when the program prints a line with this text.
    pub since: String,
    /// The role ends when the program prints a line with this text. Default: when another role
    /// begins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<String>,
}

/// The role names that programs may use, and by which faults select nodes.
pub(crate) const ROLES: &[&str] = &[
    "active",
    "backup",
    "candidate",
    "coordinator",
    "follower",
    "leader",
    "master",
    "observer",
    "primary",
    "replica",
    "standby",
    "worker",
];

impl Config {
    /// Checks the rules that do not depend on the rest of the scenario.
    pub(crate) fn check(&self) -> Result<(), ConfigError> {
        for (kind, program) in &self.programs {
            program.check(kind).map_err(|message| ConfigError::new("programs", message))?;
        }
        Ok(())
    }

    /// Returns the kind of node that clients send their requests to.
    pub(crate) fn target_kind(&self) -> Option<&str> {
        if self.asks.is_some() {
            return self.asks.as_deref();
        }
        if self.programs.len() == 1 {
            return self.programs.keys().next().map(String::as_str);
        }
        let kind = match self.client {
            Client::Redis => "redis",
            Client::Etcd => "etcd",
            Client::Http | Client::Lines => return None,
        };
        self.programs.contains_key(kind).then_some(kind)
    }

    /// Returns the age at which dirty data is written back, or `None` for never.
    pub(crate) fn writeback_age(&self) -> Option<Span> {
        match self.writeback {
            Some(TimeLimit::Off) => None,
            Some(TimeLimit::Within(age)) => Some(age),
            _ => Some(DEFAULT_WRITEBACK),
        }
    }
}

impl Program {
    fn check(&self, kind: &str) -> Result<(), String> {
        if self.command.first().is_none_or(String::is_empty) {
            return Err(format!("`{kind}` has no `command`: which program does it run?"));
        }
        if let Some(role) = self.roles.keys().find(|role| !ROLES.contains(&role.as_str())) {
            return Err(format!("`{role}` is not a role; the roles are {}", ROLES.join(", ")));
        }
        let escapes = |path: &str| path.starts_with('/') || path.split('/').any(|it| it == "..");
        if let Some(path) = self.files.keys().find(|path| escapes(path)) {
            return Err(format!("`{path}` is outside the node's directory; name a file in it"));
        }
        if self.ready.as_ref().is_some_and(|ready| ready.port.is_none() && ready.prints.is_none()) {
            return Err(format!("`ready` of `{kind}` names neither `port` nor `prints`"));
        }
        Ok(())
    }
}
