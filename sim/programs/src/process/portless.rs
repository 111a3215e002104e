//! Judges whether a process that has exited was the server, if no port identifies one.
//!
//! The evidence is what the process leaves behind: a program that consists only of shells,
//! supervisors and tools such as `sleep` does no work.

use super::deadline::Now;
use super::server::{is_crash, is_failure};
use crate::config::{Program, Restart};
use squall::prelude::Span;
use squall_tracer::ipc::{ExitStatus, ProcessExit};

const SHELLS: &str = "ash bash busybox dash ksh sh zsh";
const SUPERVISORS: &str = "catatonit daemonize dumb-init flock runsv runsvdir runuser s6-supervise \
                           s6-svscan setsid start-stop-daem su sudo supervise supervisord time \
                           timeout tini xargs";
/// The tools with which a script idles or copies logs. They start no process.
const PASSIVE_TOOLS: &str = "cat logger s6-log sleep svlogd tail tee";
/// The tools that scripts run for their exit status or their output.
const TOOLS: &str = "[ awk base64 basename chmod chown cmp cp curl cut date dd diff dig dirname \
                     echo env envsubst expr false find getent grep gzip head hostname id install \
                     jq kill ln ls mkdir mkfifo mktemp mv nproc od pg_isready pgrep pidof ping \
                     pkill printf ps readlink realpath redis-cli rm rmdir sed seq sort stat sync \
                     tar test touch tr true truncate uname uniq wc wget which whoami";
/// A process that ends sooner may be a step of a script.
const MIN_SERVICE: Span = Span::secs(1);

fn is_listed(name: &str, list: &str) -> bool {
    list.split(' ').any(|other| other == name)
}

fn is_shell(name: &str) -> bool {
    // A script that is executed directly gives its name to the shell.
    is_listed(name, SHELLS) || name.rsplit_once('.').is_some_and(|(_, suffix)| suffix == "sh")
}

fn is_tool(name: &str) -> bool {
    is_listed(name, PASSIVE_TOOLS) || is_listed(name, TOOLS)
}

/// Returns true if a process with this name is not the program's own code.
pub(crate) fn is_wrapper(name: &str) -> bool {
    is_shell(name) || is_tool(name) || is_listed(name, SUPERVISORS)
}

/// Returns true if a process with this name does not react to the network.
pub(super) fn is_passive(name: &str) -> bool {
    is_shell(name) || is_listed(name, PASSIVE_TOOLS)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Identity {
    Server,
    /// The process may have been the server, a helper or a job.
    Unclear,
    Helper,
}

/// What is known about one start of a program.
#[derive(Default)]
pub(super) struct Evidence {
    /// Whether the program has a readiness condition, which only its server can have met.
    has_condition: bool,
    /// Whether the restart policy lets the program finish.
    may_finish: bool,
    /// The monotonic time at which the current server became ready.
    pub(super) ready_at: Option<u64>,
}

impl Evidence {
    pub(super) fn new(program: &Program) -> Evidence {
        let may_finish = program.restart == Restart::OnFailure;
        Evidence { has_condition: program.ready.is_some(), may_finish, ready_at: None }
    }

    /// `is_named` says whether the scenario names the server's port. If it does not, a process that
    /// still has a port may be only a sidecar, such as an exporter of metrics.
    pub(super) fn identify(&self, process: &ProcessExit, is_named: bool, now: Now) -> Identity {
        let ProcessExit { name, remaining, remaining_ports, status, lifetime, .. } = process;
        let has_port = is_named || !remaining_ports.is_empty();
        if remaining.is_empty() || is_wrapper(name) && !is_shell(name) {
            return Identity::Helper;
        }
        let started = now.monotonic.saturating_sub(*lifetime);
        let was_last = !has_port && !is_shell(name) && remaining.iter().all(|it| is_wrapper(it));
        let was_ready = self.has_condition && self.ready_at.is_some_and(|at| started <= at);
        // A command of the script itself, rather than a worker or the launcher of a daemon.
        let is_command = !is_named
            && !process.ports.iter().any(|port| remaining_ports.contains(port))
            && !is_shell(name)
            && (process.is_main || process.parent.is_some())
            && process.ancestors.iter().all(|it| is_wrapper(it))
            && (was_last || !process.has_own_child)
            && (was_ready || !self.has_condition);
        if is_failure(status) {
            let has_served = was_ready && *lifetime > 0
                || matches!(status, ExitStatus::Code(_)) && !process.ports.is_empty();
            let is_wrapped = !has_port || process.parent.as_deref().is_some_and(is_wrapper);
            return if was_last && (has_served || is_crash(status)) {
                Identity::Server
            } else if was_last || is_command || is_wrapped && *lifetime >= MIN_SERVICE.as_nanos() {
                Identity::Unclear
            } else {
                Identity::Helper
            };
        }
        // The launcher of a daemon exits at once, or when the daemon is ready.
        let has_served = self
            .ready_at
            .is_some_and(|at| at.max(started) + MIN_SERVICE.as_nanos() <= now.monotonic);
        if *status != ExitStatus::Code(0) || has_port && !is_command || self.may_finish {
            return Identity::Helper;
        }
        let is_suspect = if is_shell(name) {
            process.is_main && remaining.iter().all(|it| is_tool(it))
        } else {
            process.is_main || was_last || was_ready
        };
        if has_served && was_last && process.is_main {
            Identity::Server
        } else if has_served && is_suspect || is_command {
            Identity::Unclear
        } else {
            Identity::Helper
        }
    }
}
