//! The file format of a program's `ready`. It has keys for which the released [`Ready`] cannot gain
//! fields, and which are lowered into the program's [`Container`](super::Container).

use super::{Program, Ready, Restart, is_default};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall::engine::units::NonZeroSpan;
use squall::prelude::Span;

/// Docker's default for the timeout of a health check.
const IMAGE_PROBE_TIMEOUT: Span = Span::secs(30);

/// The readiness condition of a program: it listens on a port, prints a string, or passes a probe.
#[derive(Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[serde(rename = "Ready", expecting = "struct Ready")]
pub(crate) struct ReadyFile {
    /// The program is ready when it listens on this port.
    #[serde(skip_serializing_if = "Option::is_none")]
    port: Option<u16>,
    /// The program is ready when it prints a line that contains this string.
    #[serde(skip_serializing_if = "Option::is_none")]
    prints: Option<String>,
    /// The program is ready when a `GET` of this path on `port` returns a status from 200 to 399.
    #[serde(skip_serializing_if = "Option::is_none")]
    http: Option<String>,
    /// The program is ready when this command exits with status 0 on its node.
    #[serde(skip_serializing_if = "Option::is_none")]
    command: Option<Vec<String>>,
    /// The program is ready when it calls `setup_complete` of an Antithesis SDK.
    #[serde(skip_serializing_if = "is_default")]
    setup_complete: bool,
    /// How long the program may take to become ready. Default: 30s. With `start = "boot"`, the
    /// default for the first start is at most three quarters of the run's duration.
    #[serde(skip_serializing_if = "Option::is_none")]
    within: Option<NonZeroSpan>,
    /// The program is ready when it exits with status 0, and then never starts again.
    #[serde(skip_serializing_if = "is_default")]
    completes: bool,
    /// The program is ready when it listens on any port, or has run for this long. The health check
    /// of its image takes precedence.
    #[serde(skip_serializing_if = "Option::is_none")]
    settles: Option<NonZeroSpan>,
    /// How long one probe may take. Default: 5s, or 30s with `image`.
    #[serde(skip_serializing_if = "Option::is_none")]
    timeout: Option<NonZeroSpan>,
}

/// The keys of [`ReadyFile`] that [`Ready`] lacks.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadyKeys {
    pub(crate) completes: bool,
    pub(crate) settles: Option<NonZeroSpan>,
    pub(crate) timeout: Option<NonZeroSpan>,
}

impl ReadyFile {
    pub(super) fn join(ready: Ready, keys: ReadyKeys) -> ReadyFile {
        let Ready { port, prints, http, command, setup_complete, within } = ready;
        let ReadyKeys { completes, settles, timeout } = keys;
        ReadyFile {
            port,
            prints,
            http,
            command,
            setup_complete,
            within,
            completes,
            settles,
            timeout,
        }
    }

    pub(super) fn split(self) -> (Ready, ReadyKeys) {
        let ReadyFile { port, prints, http, command, setup_complete, within, .. } = self;
        let ReadyFile { completes, settles, timeout, .. } = self;
        let ready = Ready { port, prints, http, command, setup_complete, within };
        (ready, ReadyKeys { completes, settles, timeout })
    }
}

impl Program {
    /// Returns the keys of `ready` that [`Ready`] lacks, with the default `timeout` of an image.
    pub(crate) fn ready_keys(&self) -> ReadyKeys {
        let keys = self.container().ready;
        let default = NonZeroSpan::new(IMAGE_PROBE_TIMEOUT).filter(|_| self.has_image());
        ReadyKeys { timeout: keys.timeout.or(default), ..keys }
    }

    /// Describes what is wrong with the program's `ready`, as a verb phrase.
    pub(super) fn find_ready_problem(&self, ready: &Ready) -> Option<&'static str> {
        let keys = self.container().ready;
        let is_announced = ready.prints.is_some() || ready.setup_complete;
        let is_probed = ready.http.is_some() || ready.command.is_some();
        if keys.timeout.is_some() && !is_probed && !self.has_image() {
            return Some("has `timeout`, but neither `http` nor `command`");
        }
        if keys.completes && self.restart == Restart::Always {
            return Some("has `completes`, which `restart = \"always\"` contradicts");
        }
        if keys.completes || keys.settles.is_some() {
            let has_other = is_announced || is_probed || ready.port.is_some();
            return has_other.then_some("has another condition beside `completes` or `settles`");
        }
        let is_path = |path: &str| path.starts_with('/') && !path.contains(char::is_whitespace);
        Some(match (&ready.http, &ready.command, ready.port) {
            (Some(_), _, None) => "has `http` but no `port`",
            (Some(path), ..) if !is_path(path) => "needs a path in `http`, such as \"/health\"",
            (Some(_), None, _) | (None, Some(_), None) if !is_announced => return None,
            (Some(_), ..) | (_, Some(_), _) => "has another condition beside `http` or `command`",
            (None, None, None) if !is_announced => {
                "names none of `port`, `prints`, `command` and `setup_complete`"
            }
            (None, None, _) => return None,
        })
    }
}
