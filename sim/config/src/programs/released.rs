//! The public configuration types, and their conversions to the crate's internal types.
//!
//! Users can construct the public types with literals, so these gain no fields. A program's other
//! keys are encoded as JSON in a reserved entry of `roles`, which only this module reads.

use super::{
    Client, Driver, Filesystem, FinalCheck, Limits, Need, Restart, Role, Setup, Start, Threads,
    Workload, is_default,
};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use squall_engine::scenario::Document;
use squall_engine::scenario::tables::TimeLimit;
use squall_engine::units::{NonZeroSpan, Span};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::mem::take;

/// The name of a reserved map entry that carries settings for which the public types have no field.
/// In `roles`, the entry's `since` holds the extra settings of [`Program`] and [`Ready`]. In
/// `needs`, the entry's `has` holds `operations`.
const CARRIER: &str = "\0keys";

/// The `[config]` table.
///
/// The key `operations` has no field, and is stored in one reserved entry of `needs`. To keep it,
/// insert into that map rather than replace it.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Config {
    /// The client that turns operations into requests, and responses into results for the history.
    pub client: Client,
    /// The kind of node that clients send requests to. Default: the only kind. If there are
    /// several, the kind named after `client` (`redis` or `etcd`).
    pub asks: Option<String>,
    /// The port that clients connect to. Default: 6379 for `redis`, 2379 for `etcd` and 80 for
    /// `http`.
    pub port: Option<u16>,
    /// The workload that `lines` clients run. Default: the register, set and lock operations that
    /// `workload.mix` selects.
    pub workload: Option<Workload>,
    /// When the run's clock starts. With `ready`, the workload and the faults wait until all
    /// programs are ready and `setup` has run.
    pub start: Start,
    /// The scheduling policy: which thread runs next if several are runnable.
    pub threads: Threads,
    /// The filesystem model, which decides what a sync makes durable.
    pub filesystem: Filesystem,
    /// The age at which unsynced changes are written back and become durable, or `false` for
    /// never. Default: 30s.
    pub writeback: Option<TimeLimit>,
    /// How long TCP retransmits unacknowledged data before the connection fails. Default:
    /// `network.stream.session_timeout` if the scenario sets it, and otherwise 924s, as on Linux.
    pub tcp_timeout: Option<NonZeroSpan>,
    /// A directory that receives each node's files and output when the run is over.
    pub keep: Option<String>,
    /// The software that the scenario needs, by name. `{needs.NAME}` is its directory.
    pub needs: BTreeMap<String, Need>,
    /// Marks the scenario as slow to run. The scenario selector `all` skips slow scenarios.
    pub slow: bool,
    /// The program settings for each kind of node. If `cluster.nodes` is a number, the only kind is
    /// `node`.
    pub programs: BTreeMap<String, Program>,
    /// Commands that run once, in order, when all programs are ready.
    pub setup: Vec<Setup>,
    /// Commands that run while faults are injected, and must exit with status 0.
    pub drivers: Vec<Driver>,
    /// Commands that run in order after the faults have ended, and must exit with status 0.
    pub final_checks: Vec<FinalCheck>,
}

/// The program settings for one kind of node. `command`, `environment` and `files` can contain
/// placeholders. `{ip}`, `{name}` and `{index}` (from 1) are the node's own values. `{ip.redis1}`
/// is the address of the node `redis1`. `{peers}` is the comma-separated addresses of the other
/// nodes of the same kind.
///
/// The keys that have no field here, such as `image`, are stored in one reserved entry of `roles`.
/// To keep them, insert into that map rather than replace it.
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

/// The keys of `[config]` that [`Config`] has no field for.
#[derive(Default, PartialEq, Serialize, Deserialize)]
struct Carried {
    operations: super::Declarations,
    from_host: Vec<String>,
    protos: Vec<String>,
    session: Option<super::Session>,
    success: Option<super::SuccessMark>,
    compare: super::Compare,
}

impl Config {
    fn encode(mut file: super::Config) -> Config {
        super::operations::remove_disabled(&mut file.operations);
        let carried = Carried {
            operations: file.operations,
            from_host: file.from_host,
            protos: file.protos,
            session: file.session,
            success: file.success,
            compare: file.compare,
        };
        if carried != Carried::default() {
            let has = serde_json::to_string(&carried).expect("all keys are strings");
            file.needs.insert(CARRIER.to_string(), Need { has, ..Need::default() });
        }
        let programs = file.programs.into_iter().map(|(kind, it)| (kind, Program::encode(it)));
        Config {
            client: file.client,
            asks: file.asks,
            port: file.port,
            workload: file.workload,
            start: file.start,
            threads: file.threads,
            filesystem: file.filesystem,
            writeback: file.writeback,
            tcp_timeout: file.tcp_timeout,
            keep: file.keep,
            needs: file.needs,
            slow: file.slow,
            setup: file.setup,
            drivers: file.drivers,
            final_checks: file.final_checks,
            programs: programs.collect(),
        }
    }

    #[doc(hidden)]
    pub fn decode(&self) -> super::Config {
        let programs = self.programs.iter().map(|(kind, it)| (kind.clone(), it.clone().decode()));
        let mut needs = self.needs.clone();
        let carried = needs.remove(CARRIER).and_then(|it| serde_json::from_str(&it.has).ok());
        let Carried { operations, from_host, protos, session, success, compare } =
            carried.unwrap_or_default();
        super::Config {
            operations,
            from_host,
            protos,
            session,
            success,
            compare,
            api: Vec::new(),
            rollout: Vec::new(),
            operations_from: None,
            needs,
            slow: self.slow,
            client: self.client,
            asks: self.asks.clone(),
            port: self.port,
            workload: self.workload,
            start: self.start,
            threads: self.threads,
            filesystem: self.filesystem,
            writeback: self.writeback,
            tcp_timeout: self.tcp_timeout,
            keep: self.keep.clone(),
            programs: programs.collect(),
            setup: self.setup.clone(),
            drivers: self.drivers.clone(),
            final_checks: self.final_checks.clone(),
        }
    }

    /// Returns the kind of node that clients send their requests to, without decoding the programs.
    #[doc(hidden)]
    pub fn target_kind(&self) -> Option<&str> {
        super::target_kind(self.asks.as_deref(), self.client, &self.programs)
    }
}

impl Serialize for Config {
    #[inline(never)]
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.decode().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Config {
    #[inline(never)]
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Config, D::Error> {
        let file = super::Config::deserialize(deserializer)?;
        if file.needs.contains_key(CARRIER)
            || file.programs.values().any(|program| program.roles.contains_key(CARRIER))
        {
            return Err(D::Error::custom(format!("the name {CARRIER:?} is reserved")));
        }
        Ok(Config::encode(file))
    }
}

/// Instantiates the serde code of [`Config`] in this crate. An optimised crate reuses the instances
/// of an `#[inline(never)]` function, and so does not spend build time on optimising them.
pub fn instantiate_serde(document: &Document, json: &serde_json::Value) {
    _ = (document.config::<Config>(), Config::deserialize(json).map(serde_json::to_value));
}

impl JsonSchema for Config {
    fn schema_name() -> Cow<'static, str> {
        super::Config::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        super::Config::json_schema(generator)
    }
}

impl Program {
    fn encode(mut rest: super::Program) -> Program {
        debug_assert!(!rest.roles.contains_key(CARRIER), "a decoded program has no carrier");
        let ready = rest.ready.as_mut().map(|rest| Ready {
            port: take(&mut rest.port),
            prints: take(&mut rest.prints),
            http: take(&mut rest.http),
            command: take(&mut rest.command),
            setup_complete: take(&mut rest.setup_complete),
            within: take(&mut rest.within),
        });
        rest.ready.take_if(|rest| is_default(rest));
        let mut program = Program {
            command: take(&mut rest.command),
            environment: take(&mut rest.environment),
            files: take(&mut rest.files),
            copy: take(&mut rest.copy),
            init: take(&mut rest.init),
            after: take(&mut rest.after),
            restart: take(&mut rest.restart),
            fail_on: take(&mut rest.fail_on),
            roles: take(&mut rest.roles),
            user: take(&mut rest.user),
            stop_timeout: take(&mut rest.stop_timeout),
            limits: take(&mut rest.limits),
            ready,
        };
        if !is_default(&rest) {
            let since = serde_json::to_string(&rest).expect("a program has only string keys");
            program.roles.insert(CARRIER.to_string(), Role { since, until: None });
        }
        program
    }

    fn decode(mut self) -> super::Program {
        let mut rest = super::Program::default();
        // A corrupted `CARRIER` entry stays in `roles`, so that deserialization rejects it.
        if let Some(Ok(keys)) = self.roles.get(CARRIER).map(|it| serde_json::from_str(&it.since)) {
            rest = keys;
            self.roles.remove(CARRIER);
        }
        let ready = self.ready.map(|ready| super::Ready {
            port: ready.port,
            prints: ready.prints,
            http: ready.http,
            command: ready.command,
            setup_complete: ready.setup_complete,
            within: ready.within,
            ..rest.ready.unwrap_or_default()
        });
        super::Program {
            command: self.command,
            environment: self.environment,
            files: self.files,
            copy: self.copy,
            init: self.init,
            after: self.after,
            restart: self.restart,
            fail_on: self.fail_on,
            roles: self.roles,
            user: self.user,
            stop_timeout: self.stop_timeout,
            limits: self.limits,
            ready,
            ..rest
        }
    }
}

impl Serialize for Program {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.clone().decode().serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Program {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Program, D::Error> {
        let program = super::Program::deserialize(deserializer)?;
        if program.roles.contains_key(CARRIER) {
            return Err(D::Error::custom(format!("the role name {CARRIER:?} is reserved")));
        }
        Ok(Program::encode(program))
    }
}

impl JsonSchema for Program {
    fn schema_name() -> Cow<'static, str> {
        super::Program::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        super::Program::json_schema(generator)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn editing_a_program_keeps_the_keys_without_fields() {
        let mut file = json!({
            "command": ["serve"],
            "image": "app.tar",
            "entrypoint": [],
            "routes": ["/"],
            "ready": { "command": ["probe"], "timeout": "2s" },
        });
        let mut program = Program::deserialize(&file).unwrap();
        program.limits = Limits::default();
        program.environment.clear();
        assert_eq!(json!(program), file);

        program.roles.insert("leader".into(), Role { since: "elected".into(), until: None });
        file["roles"] = json!({ "leader": { "since": "elected" } });
        assert_eq!(json!(program), file);
    }

    #[test]
    fn program_with_only_released_keys_equals_its_literal() {
        let parsed = Program::deserialize(&json!({ "ready": { "port": 80 } })).unwrap();
        let ready = Some(Ready { port: Some(80), ..Ready::default() });
        assert_eq!(parsed, Program { ready, ..Program::default() });
    }

    #[test]
    fn file_cannot_contain_the_carrier() {
        let error = Program::deserialize(&json!({ "roles": { CARRIER: { "since": "{}" } } }));
        assert_eq!(error.unwrap_err().to_string(), r#"the role name "\0keys" is reserved"#);
    }

    #[test]
    fn routes_and_long_polls_need_a_leading_slash() {
        for key in ["routes", "long_polls"] {
            let program = Program::deserialize(&json!({ key: ["/a", "b"] })).unwrap();
            let expected = format!("`{key}` of `api` has `b`; expected a leading `/` or a COMMAND");
            assert_eq!(program.decode().check("api"), Err(expected));
        }
    }
}
