//! The file format of a program's settings. It has keys for which the released [`Program`] cannot
//! gain fields, and which are lowered into a private field of its `limits`.

use super::{Limits, Program, ReadyFile, ReadyKeys, Restart, Role, environment, is_default};
use schemars::{JsonSchema, Schema, SchemaGenerator};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use squall::prelude::Span;
use squall_tracer::ipc::signal_name;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::{Mutex, PoisonError};

/// The program settings for one kind of node. `command`, `environment` and `files` can contain
/// placeholders. `{ip}`, `{name}` and `{index}` (from 1) are the node's own values. `{ip.redis1}`
/// is the address of the node `redis1`. `{peers}` is the comma-separated addresses of the other
/// nodes of the same kind.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[serde(rename = "Program", expecting = "struct Program")]
struct ProgramFile {
    /// The program and its arguments; no shell is involved. If this is omitted, the node only runs
    /// `init`, setup commands, drivers and final checks. With `image`, it replaces `CMD`.
    command: Vec<String>,
    /// Environment variables of all commands, in addition to `PATH`, `HOME` and `LANG`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    #[serde(deserialize_with = "environment::deserialize")]
    #[schemars(with = "BTreeMap<String, environment::EnvironmentValue>")]
    environment: BTreeMap<String, String>,
    /// Files to create in the node's working directory, as a map from path to contents.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    files: BTreeMap<String, String>,
    /// Host files and directories to copy into the node's working directory, as a map from
    /// destination to source. Sources are relative to the scenario file.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    copy: BTreeMap<String, String>,
    /// Commands that run in order before the program starts. After they have succeeded, they run
    /// again only if the node's disk is wiped.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    init: Vec<Vec<String>>,
    /// The kinds whose nodes must be ready before the program starts for the first time.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    after: Vec<String>,
    /// The restart policy for when the program exits by itself.
    #[serde(skip_serializing_if = "is_default")]
    restart: Restart,
    /// An output line that contains one of these strings violates the property `logs`. The entry
    /// `{panic}` matches any panic or uncaught exception that the program survives.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fail_on: Vec<String>,
    /// The readiness condition. Default: the program is ready as soon as it starts.
    #[serde(skip_serializing_if = "Option::is_none")]
    ready: Option<ReadyFile>,
    /// Roles that are detected in the program's output, so that faults can select nodes by role.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    roles: BTreeMap<String, Role>,
    /// The user who runs the program and owns the node's directory. Default: the user who runs
    /// squall, or the image's user.
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    /// How long a `restart` fault waits after SIGTERM before it kills the program. Default: 10s.
    #[serde(skip_serializing_if = "Option::is_none")]
    stop_timeout: Option<Span>,
    /// The resources that each node may use.
    #[serde(skip_serializing_if = "is_default")]
    limits: Limits,
    /// A container image to run instead of the host's programs: an OCI layout, an OCI archive, an
    /// archive from `docker save`, or a name that `docker`, `podman` or `skopeo` can export.
    #[serde(skip_serializing_if = "Option::is_none")]
    image: Option<String>,
    /// Replaces the image's `ENTRYPOINT`, and discards its `CMD`.
    #[serde(skip_serializing_if = "Option::is_none")]
    entrypoint: Option<Vec<String>>,
    /// Replaces the image's `WORKDIR`.
    #[serde(skip_serializing_if = "Option::is_none")]
    working_dir: Option<String>,
    /// The directories of the image that are on the node's disk, besides its own `VOLUME`s. Each
    /// boot resets all other files.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    volumes: Vec<String>,
    /// Directories that are in memory and empty at each boot, even inside a volume.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    tmpfs: Vec<String>,
    /// Paths that the node cannot change, such as `/`. Entries of `volumes`, `tmpfs`, `copy` and
    /// `files` below them stay writable unless they are listed too.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    read_only: Vec<String>,
    /// Whether the image's `HEALTHCHECK` is the default of `ready`, and `ready.command` must pass
    /// again at the end of a run. Default: true.
    #[serde(skip_serializing_if = "Option::is_none")]
    healthcheck: Option<bool>,
    /// The signal with which a `restart` fault stops the program. Default: the image's, or SIGTERM.
    #[serde(skip_serializing_if = "Option::is_none")]
    stop_signal: Option<String>,
    /// The kinds whose nodes must be ready, or have run for 5s, before the program starts for the
    /// first time.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    after_start: Vec<String>,
    /// The host name that the program sees, and that resolves to it. Default: the node's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    hostname: Option<String>,
    /// Other names that resolve to the nodes of this kind.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    aliases: Vec<String>,
    /// A fixed IPv4 address for the only node of this kind.
    #[serde(skip_serializing_if = "Option::is_none")]
    address: Option<Ipv4Addr>,
    /// The directory on the node that has Antithesis test templates, or `""` for none. Default:
    /// `/opt/antithesis/test/v1` with `image`, if that exists.
    #[serde(skip_serializing_if = "Option::is_none")]
    test_templates: Option<String>,
    /// The beginnings of the HTTP targets whose responses may never come or end, such as `/events`.
    /// By default they are inferred from parameters such as `watch`, and from content types.
    #[serde(skip_serializing_if = "Option::is_none")]
    long_polls: Option<Vec<String>>,
}

/// The keys of [`ProgramFile`] that [`Program`] lacks.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Container {
    pub(crate) image: Option<String>,
    pub(crate) entrypoint: Option<Vec<String>>,
    pub(crate) working_dir: Option<String>,
    pub(crate) volumes: Vec<String>,
    pub(crate) tmpfs: Vec<String>,
    pub(crate) read_only: Vec<String>,
    pub(crate) healthcheck: Option<bool>,
    pub(crate) stop_signal: Option<String>,
    pub(crate) after_start: Vec<String>,
    pub(crate) hostname: Option<String>,
    pub(crate) aliases: Vec<String>,
    pub(crate) address: Option<Ipv4Addr>,
    pub(crate) test_templates: Option<String>,
    pub(crate) long_polls: Option<Vec<String>>,
    pub(crate) ready: ReadyKeys,
}

impl Container {
    /// Leaks each distinct value once, because [`Limits`] is `Copy`.
    fn intern(self) -> &'static Container {
        static VALUES: Mutex<Vec<&Container>> = Mutex::new(Vec::new());
        let mut values = VALUES.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = values.iter().find(|known| ***known == self) {
            return known;
        }
        let value = Box::leak(Box::new(self));
        values.push(value);
        value
    }
}

impl Program {
    pub(crate) fn container(&self) -> &'static Container {
        self.limits.container.unwrap_or_else(|| Container::default().intern())
    }

    pub(crate) fn has_image(&self) -> bool {
        self.container().image.is_some()
    }

    /// Returns false if the node runs no program, whatever its image says.
    pub(crate) fn may_have_command(&self) -> bool {
        let has_entrypoint = self.container().entrypoint.as_ref().is_none_or(|it| !it.is_empty());
        !self.command.is_empty() || self.has_image() && has_entrypoint
    }
}

/// Parses a signal as Docker does: `SIGQUIT`, `QUIT`, `3` or `SIGRTMIN+3`.
pub(crate) fn parse_signal(text: &str) -> Option<i32> {
    const SIGRTMIN: i32 = 34;
    let text = text.to_ascii_uppercase();
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    (1..=64).find(|number| {
        name == number.to_string()
            || signal_name(*number).strip_prefix("SIG") == Some(name)
            || *number > SIGRTMIN && name == format!("RTMIN+{}", number - SIGRTMIN)
    })
}

impl Serialize for Program {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let (program, added) = (self.clone(), self.container().clone());
        ProgramFile {
            command: program.command,
            environment: program.environment,
            files: program.files,
            copy: program.copy,
            init: program.init,
            after: program.after,
            restart: program.restart,
            fail_on: program.fail_on,
            ready: program.ready.map(|ready| ReadyFile::join(ready, added.ready)),
            roles: program.roles,
            user: program.user,
            stop_timeout: program.stop_timeout,
            limits: Limits { container: None, ..program.limits },
            image: added.image,
            entrypoint: added.entrypoint,
            working_dir: added.working_dir,
            volumes: added.volumes,
            tmpfs: added.tmpfs,
            read_only: added.read_only,
            healthcheck: added.healthcheck,
            stop_signal: added.stop_signal,
            after_start: added.after_start,
            hostname: added.hostname,
            aliases: added.aliases,
            address: added.address,
            test_templates: added.test_templates,
            long_polls: added.long_polls,
        }
        .serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Program {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Program, D::Error> {
        let file = ProgramFile::deserialize(deserializer)?;
        let (ready, ready_keys) = file.ready.map(ReadyFile::split).unzip();
        let container = Container {
            image: file.image,
            entrypoint: file.entrypoint,
            working_dir: file.working_dir,
            volumes: file.volumes,
            tmpfs: file.tmpfs,
            read_only: file.read_only,
            healthcheck: file.healthcheck,
            stop_signal: file.stop_signal,
            after_start: file.after_start,
            hostname: file.hostname,
            aliases: file.aliases,
            address: file.address,
            test_templates: file.test_templates,
            long_polls: file.long_polls,
            ready: ready_keys.unwrap_or_default(),
        };
        let container = (!is_default(&container)).then(|| container.intern());
        Ok(Program {
            command: file.command,
            environment: file.environment,
            files: file.files,
            copy: file.copy,
            init: file.init,
            after: file.after,
            restart: file.restart,
            fail_on: file.fail_on,
            ready,
            roles: file.roles,
            user: file.user,
            stop_timeout: file.stop_timeout,
            limits: Limits { container, ..file.limits },
        })
    }
}

impl JsonSchema for Program {
    fn schema_name() -> Cow<'static, str> {
        ProgramFile::schema_name()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        ProgramFile::json_schema(generator)
    }
}
