//! The `[config]` table of a scenario with programs: what each kind of node runs, and how clients
//! talk to it.

mod code_points;
mod commands;
pub(crate) mod environment;
mod program_file;
mod ready_file;

pub use code_points::CodePoints;
pub use commands::{Driver, FinalCheck, Restart, Setup, Start};
pub(crate) use commands::{initial_nodes_of, kind_of, select_nodes};
pub(crate) use program_file::{Container, parse_signal};
pub(crate) use ready_file::{ReadyFile, ReadyKeys};

use crate::needs::Need;
use crate::workloads::Workload;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall::engine::scenario::Roster;
use squall::engine::scenario::tables::TimeLimit;
use squall::engine::units::{Bytes, NonZeroSpan};
use squall::prelude::{ConfigError, Ratio, Span};
use squall_tracer::ipc;
use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::Path;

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
    /// The kind of node that clients send requests to. Default: the only kind. If there are
    /// several, the kind named after `client` (`redis` or `etcd`).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub asks: Option<String>,
    /// The port that clients connect to. Default: 6379 for `redis`, 2379 for `etcd` and 80 for
    /// `http`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The workload that `lines` clients run. Default: the register, set and lock operations that
    /// `workload.mix` selects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workload: Option<Workload>,
    /// When the run's clock starts. With `ready`, the workload and the faults wait until all
    /// programs are ready and `setup` has run.
    #[serde(skip_serializing_if = "is_default")]
    pub start: Start,
    /// The scheduling policy: which thread runs next if several are runnable.
    #[serde(skip_serializing_if = "is_default")]
    pub threads: Threads,
    /// The filesystem model, which decides what a sync makes durable.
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
    /// The software that the scenario needs, by name. `{needs.NAME}` is its directory.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub needs: BTreeMap<String, Need>,
    /// Marks the scenario as slow to run. The scenario selector `all` skips slow scenarios.
    #[serde(skip_serializing_if = "is_default")]
    pub slow: bool,
    /// The program settings for each kind of node. If `cluster.nodes` is a number, the only kind is
    /// `node`.
    pub programs: BTreeMap<String, Program>,
    /// Commands that run once, in order, when all programs are ready.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<Setup>,
    /// Commands that run while faults are injected, and must exit with status 0.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub drivers: Vec<Driver>,
    /// Commands that run in order after the faults have ended, and must exit with status 0.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub final_checks: Vec<FinalCheck>,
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
    /// Each read sends `GET /`, and succeeds if the status is from 200 to 399.
    Http,
    /// A client program, which reads each operation as a JSON line from standard input and prints
    /// the result as a JSON line.
    #[default]
    Lines,
}

/// The scheduling policy: which thread runs next if several are runnable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Threads {
    /// The thread that has waited longest runs next.
    #[default]
    InOrder,
    /// The seed chooses the next thread, which exposes races.
    Shuffled,
}

/// The filesystem model, which decides what a sync makes durable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum Filesystem {
    /// As on ext4 with `data=ordered`: syncing a new file also makes its name durable.
    #[default]
    Ext4,
    /// Only the POSIX guarantees: a file name is durable once its directory has been synced.
    Posix,
}

/// The program settings for one kind of node. `command`, `environment` and `files` can contain
/// placeholders. `{ip}`, `{name}` and `{index}` (from 1) are the node's own values. `{ip.redis1}`
/// is the address of the node `redis1`. `{peers}` is the comma-separated addresses of the other
/// nodes of the same kind.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Program {
    /// The program and its arguments; no shell is involved. If this is omitted, the node only runs
    /// `init`, setup commands, drivers and final checks.
    pub command: Vec<String>,
    /// Environment variables of all commands, in addition to `PATH`, `HOME` and `LANG`.
    pub environment: BTreeMap<String, String>,
    /// Files to create in the node's working directory, as a map from path to contents.
    pub files: BTreeMap<String, String>,
    /// Host files and directories to copy into the node's working directory, as a map from
    /// destination to source. Sources are relative to the scenario file.
    pub copy: BTreeMap<String, String>,
    /// Commands that run in order before the program starts. After they have succeeded, they run
    /// again only if the node's disk is wiped.
    pub init: Vec<Vec<String>>,
    /// The kinds whose nodes must be ready before the program starts for the first time.
    pub after: Vec<String>,
    /// The restart policy for when the program exits by itself.
    pub restart: Restart,
    /// An output line that contains one of these strings violates the property `logs`. The entry
    /// `{panic}` matches any panic or uncaught exception that the program survives.
    pub fail_on: Vec<String>,
    /// The readiness condition. Default: the program is ready as soon as it starts.
    pub ready: Option<Ready>,
    /// Roles that are detected in the program's output, so that faults can select nodes by role.
    pub roles: BTreeMap<String, Role>,
    /// The user who runs the program and owns the node's directory. Default: the user who runs
    /// squall.
    pub user: Option<String>,
    /// How long a `restart` fault waits after SIGTERM before it kills the program. Default: 10s.
    pub stop_timeout: Option<Span>,
    /// The resources that each node may use.
    pub limits: Limits,
}

/// The resource limits and thread preemption settings of a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct Limits {
    /// The limit on resident memory. A node that exceeds it ends the run with an error. Default:
    /// 8GB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory: Option<Bytes>,
    /// The size of the node's disk. Default: 8GB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<Bytes>,
    /// The limit on the number of processes and threads. Default: 4096.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub processes: Option<NonZeroU32>,
    /// The limit on each process's file descriptors (`RLIMIT_NOFILE`), at least 16. Default: 16384.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub open_files: Option<u32>,
    /// The size to which a file can grow (`RLIMIT_FSIZE`). Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file_size: Option<Bytes>,
    /// The size of a main thread's stack (`RLIMIT_STACK`), at least 128kB. Default: 8MiB.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stack: Option<Bytes>,
    /// The number of CPUs that programs see, at most 64. Threads still run one at a time.
    /// Default: 1.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cpus: Option<NonZeroU32>,
    /// The probability that a thread yields to other runnable threads. It applies before and after
    /// each syscall. Default: 0%.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preempt: Option<Ratio>,
    /// The probability that a thread stalls while the others continue. It applies before and after
    /// each syscall. Default: 0%.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stall: Option<Ratio>,
    /// Until the calm, a thread stalls at each syscall stack or log line that its process has not
    /// reached for this long. Default: no such stalls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stall_rare: Option<NonZeroSpan>,
    /// From readiness until the calm, one thread at a time stalls for up to this long, equally
    /// often before each kind of syscall. Default: no such stalls.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stall_even: Option<NonZeroSpan>,
    /// The maximum duration of a thread stall. Default: 2ms.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_stall: Option<NonZeroSpan>,
    /// Functions at whose start `preempt` and `stall` apply too, for races without a syscall.
    #[serde(skip_serializing_if = "is_default")]
    pub preempt_at: CodePoints,
    /// Functions or instructions at which a thread yields, for loops that spin without a syscall.
    /// The report of a hang suggests an entry.
    #[serde(skip_serializing_if = "is_default")]
    pub yield_at: CodePoints,
    /// The program's keys that [`Program`] has no field for.
    #[serde(skip)]
    container: Option<&'static Container>,
}

/// The readiness condition of a program: it listens on a port, prints a string, or passes a probe.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Ready {
    /// The program is ready when it listens on this port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The program is ready when it prints a line that contains this string.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prints: Option<String>,
    /// The program is ready when a `GET` of this path on `port` returns a status from 200 to 399.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub http: Option<String>,
    /// The program is ready when this command exits with status 0 on its node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub command: Option<Vec<String>>,
    /// The program is ready when it calls `setup_complete` of an Antithesis SDK.
    #[serde(skip_serializing_if = "is_default")]
    pub setup_complete: bool,
    /// How long the program may take to become ready. Default: 30s. With `start = "boot"`, the
    /// default for the first start is at most three quarters of the run's duration.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub within: Option<NonZeroSpan>,
}

/// The output lines that mark the start and end of a node's role.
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

/// The conventional role names, which are valid even if a program's `roles` does not list them.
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
    /// Validates the settings that do not depend on the rest of the scenario.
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

    /// Returns the setup commands, drivers and final checks. Each tuple holds the name of the list
    /// in `[config]`, the index in that list, the `on` setting and the command line.
    pub(crate) fn cluster_commands(&self) -> Vec<(&'static str, usize, &str, &[String])> {
        let mut commands = Vec::new();
        for (index, Setup { on, command, .. }) in self.setup.iter().enumerate() {
            commands.push(("setup", index, on.as_str(), command.as_slice()));
        }
        for (index, Driver { on, command, .. }) in self.drivers.iter().enumerate() {
            commands.push(("drivers", index, on, command));
        }
        for (index, FinalCheck { on, command, .. }) in self.final_checks.iter().enumerate() {
            commands.push(("final_checks", index, on, command));
        }
        commands
    }

    /// Returns every command that a run can start, with the kind of node that runs it.
    pub(crate) fn all_commands<'c>(&'c self, roster: &'c Roster) -> Vec<(&'c str, &'c [String])> {
        let mut commands = Vec::new();
        for (kind, program) in &self.programs {
            commands.extend(program.commands().map(|words| (kind.as_str(), words)));
        }
        for (_, _, on, words) in self.cluster_commands() {
            let node = select_nodes(on, roster).first().copied();
            commands.extend(node.map(|node| (kind_of(node, roster), words)));
        }
        commands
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
    /// Returns the command lines of the program, its `init` commands and its readiness probe.
    pub(crate) fn commands(&self) -> impl Iterator<Item = &[String]> {
        let probe = self.ready.as_ref().and_then(|ready| ready.command.as_ref());
        let commands = [&self.command].into_iter().chain(&self.init).chain(probe);
        commands.map(Vec::as_slice).filter(|words| !words.is_empty())
    }

    /// Returns true if `files` or `copy` puts `path` into the node's directory.
    pub(crate) fn provides(&self, path: &str) -> bool {
        fn relative(path: &str) -> &Path {
            Path::new(path).strip_prefix(".").unwrap_or(Path::new(path))
        }
        let is_copied = |(name, source): (&String, &String)| {
            relative(path).strip_prefix(relative(name)).is_ok_and(|rest| {
                rest.as_os_str().is_empty() || Path::new(source).join(rest).is_file()
            })
        };
        self.files.keys().any(|name| relative(name) == relative(path))
            || self.copy.iter().any(is_copied)
    }

    fn check(&self, kind: &str) -> Result<(), String> {
        if self.command.first().is_some_and(String::is_empty) {
            return Err(format!("`{kind}` has no `command`: which program does it run?"));
        }
        if self.roles.contains_key("") {
            return Err(format!("a role of `{kind}` has an empty name"));
        }
        if self.fail_on.iter().any(String::is_empty) {
            return Err(format!("`fail_on` of `{kind}` has an empty text, which is in every line"));
        }
        let mut long_polls = self.container().long_polls.iter().flatten();
        if let Some(target) = long_polls.find(|target| !target.starts_with('/')) {
            let target = target.escape_debug();
            return Err(format!("`long_polls` of `{kind}` has `{target}`; expected a leading `/`"));
        }
        let escapes = |path: &str| {
            let is_absolute = path.starts_with('/') && !self.has_image();
            path.is_empty() || is_absolute || path.split('/').any(|it| it == "..")
        };
        if let Some(path) = self.files.keys().chain(self.copy.keys()).find(|path| escapes(path)) {
            return Err(format!("`{path}` is outside the node's directory; name a file in it"));
        }
        if let Some(path) = self.copy.keys().find(|path| self.files.contains_key(*path)) {
            return Err(format!("`{path}` is in both `files` and `copy` of `{kind}`"));
        }
        let most = ipc::Limits::MAX_CPUS;
        if self.limits.cpus.is_some_and(|cpus| cpus.get() > most) {
            return Err(format!("`limits.cpus` of `{kind}` must be at most {most}"));
        }
        let Limits { stall, stall_rare, max_stall, .. } = self.limits;
        if max_stall.is_some() && stall.is_none() && stall_rare.is_none() {
            return Err(format!("`limits.max_stall` of `{kind}` needs `limits.stall`"));
        }
        let problem = self.ready.as_ref().and_then(|ready| self.find_ready_problem(ready));
        problem.map_or(Ok(()), |problem| Err(format!("`ready` of `{kind}` {problem}")))
    }
}
