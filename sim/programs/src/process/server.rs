//! Finds the server among the processes of a program, which may be a daemon, a wrapper script or a
//! pre-forking server.
//!
//! The server is the process that owns the program's port, or else the main process of a daemon. If
//! the server exits while its parent lives, the parent gets time to start another. For a program
//! without a port, see [`super::portless`].

use super::deadline::{Deadline, Now};
use super::job::describe_exit;
use super::portless::{Evidence, Identity, is_passive, is_wrapper};
use squall::prelude::Span;
use squall_tracer::ipc::{ExitStatus, ProcessEvent, ProcessExit};

/// The signals with which a bug ends a process.
const CRASH_SIGNALS: [&str; 7] =
    ["SIGABRT", "SIGBUS", "SIGFPE", "SIGILL", "SIGSEGV", "SIGSYS", "SIGTRAP"];
/// The signals with which one process asks another to stop.
const STOP_SIGNALS: [&str; 4] = ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM"];
/// The exit code of a shell or a JVM after SIGTERM.
const TERMINATED: u8 = 143;
/// How soon after a child's death by a signal a wrapper must exit for that death to explain it.
const MAX_WRAPPER_DELAY: Span = Span::secs(1);

/// The exit of a program, or of one of its processes.
#[derive(Clone, Debug)]
pub(super) struct Exit {
    pub(super) status: ExitStatus,
    /// A verb phrase that follows the name of the program or its node, such as
    /// `ended with status 1`.
    pub(super) text: String,
    /// The reason code, if the exit violates the property `runs`.
    pub(super) reason: &'static str,
    /// Whether `restart = "on-failure"` restarts the program after this exit.
    pub(super) is_failure: bool,
    /// Whether `text` includes the failure of a process that was reported as a [`Change`] before.
    pub(super) names_process: bool,
    /// Whether the server exited earlier, and the program has only now been given up.
    pub(super) is_delayed: bool,
}

impl Exit {
    fn new(status: &ExitStatus) -> Exit {
        Exit {
            status: status.clone(),
            text: describe_exit(status),
            reason: "ended",
            is_failure: *status != ExitStatus::Code(0),
            names_process: false,
            is_delayed: false,
        }
    }

    fn of_process(process: &ProcessExit) -> Exit {
        let text =
            format!("had a process `{}` that {}", process.name, describe_exit(&process.status));
        Exit { text, is_failure: is_failure(&process.status), ..Exit::new(&process.status) }
    }

    pub(super) fn is_crash(&self) -> bool {
        is_crash(&self.status)
    }

    pub(super) fn is_abort(&self) -> bool {
        is_one_of(&self.status, &["SIGABRT"])
    }
}

/// What an event of one process means for its program.
pub(super) enum Change {
    /// The program has ended, although some of its processes may live on.
    Ended(Exit),
    /// The server has exited, and another process may start a new one.
    Lost(Exit),
    /// A new server has taken the place of the lost one.
    Replaced,
    /// A process other than the server has failed.
    ChildFailed(Exit),
}

struct LostServer {
    process: ProcessExit,
    port: Option<u16>,
    deadline: Deadline,
    /// Whether the program has only processes that nothing but a timer wakes.
    is_passive: bool,
}

/// The state of the server during one start of a program.
#[derive(Default)]
pub(super) struct Server {
    /// The ports that the scenario names for this program. If there is none, any port counts.
    ports: Vec<u16>,
    /// How long the program may be without a server.
    timeout: Span,
    lost: Option<LostServer>,
    /// The evidence about a server without a port, or `None` if the scenario allows its exit.
    evidence: Option<Evidence>,
    /// Whether any process of the program has bound a port.
    pub(super) has_bound: bool,
    /// The status of the main process that exited last.
    main_status: Option<ExitStatus>,
    /// The last child that a signal killed, with the monotonic time.
    killed_child: Option<(ProcessExit, Now)>,
}

impl Server {
    pub(super) fn new(ports: Vec<u16>, timeout: Span, evidence: Option<Evidence>) -> Server {
        Server { ports, timeout, evidence, ..Server::default() }
    }

    pub(super) fn record_ready(&mut self, now: Now) {
        if let Some(evidence) = &mut self.evidence {
            evidence.ready_at = Some(now.monotonic);
        }
    }

    /// Returns the time since the server became ready, or zero if it has not.
    pub(super) fn uptime(&self, now: Now) -> Span {
        let ready_at = self.evidence.as_ref().and_then(|it| it.ready_at);
        Span::nanos(ready_at.map_or(0, |at| now.monotonic.saturating_sub(at)))
    }

    /// Judges the exit of a process by the evidence other than its ports.
    pub(super) fn identify(&self, process: &ProcessExit, now: Now) -> Identity {
        let is_named = !self.ports.is_empty();
        self.evidence.as_ref().map_or(Identity::Helper, |it| it.identify(process, is_named, now))
    }

    /// Returns the monotonic time by which a lost server must be replaced.
    pub(super) fn deadline(&self) -> Option<u64> {
        self.lost.as_ref().map(|lost| lost.deadline.at)
    }

    pub(super) fn observe(&mut self, event: &ProcessEvent, now: Now) -> Option<Change> {
        match event {
            ProcessEvent::Bound(bound) => {
                let (is_any_port, port) = (self.ports.is_empty(), bound.address.port());
                self.has_bound = true;
                self.lost.take_if(|lost| is_any_port || lost.port == Some(port))?;
                Some(Change::Replaced)
            }
            ProcessEvent::Started(process) => {
                self.lost.as_mut()?.is_passive &= is_passive(&process.name);
                self.lost.take_if(|lost| lost.port.is_none() && !is_wrapper(&process.name))?;
                Some(Change::Replaced)
            }
            ProcessEvent::Exited(process) => {
                let change = self.observe_exit(process, now);
                if let Some(lost) = &mut self.lost {
                    lost.is_passive = process.remaining.iter().all(|name| is_passive(name));
                }
                change
            }
            _ => None,
        }
    }

    fn observe_exit(&mut self, process: &ProcessExit, now: Now) -> Option<Change> {
        let exit = Exit::of_process(process);
        if process.is_main {
            self.main_status = Some(process.status.clone());
            if exit.is_failure && self.is_daemon(process, &exit) {
                return Some(Change::Ended(Exit::new(&process.status)));
            }
        } else if exit.is_failure && matches!(process.status, ExitStatus::Signal(_)) {
            self.killed_child = Some((process.clone(), now));
        }
        let port = self.abandoned_port(process, &exit);
        if self.lost.is_none()
            && (port.is_some() || self.identify(process, now) == Identity::Server)
        {
            let (process, deadline) = (process.clone(), Deadline::new(now, self.timeout));
            self.lost = Some(LostServer { process, port, deadline, is_passive: false });
            return Some(Change::Lost(exit));
        }
        let closes_port = process.ports.iter().any(|port| !process.remaining_ports.contains(port));
        let is_notable = exit.is_crash() || exit.is_failure && (process.is_main || closes_port);
        is_notable.then_some(Change::ChildFailed(exit))
    }

    /// Returns true if a main process is the server, rather than a helper that a script has left in
    /// the background.
    fn is_daemon(&self, process: &ProcessExit, exit: &Exit) -> bool {
        let is_unopposed = process.remaining_ports.is_empty();
        !process.has_other_main
            || process.ports.iter().any(|port| is_unopposed || self.ports.contains(port))
            || is_unopposed && exit.is_crash()
    }

    /// Returns the server's port if the exit of `process` has left it without an owner.
    fn abandoned_port(&self, process: &ProcessExit, exit: &Exit) -> Option<u16> {
        let ProcessExit { ports, remaining_ports, .. } = process;
        if !self.ports.is_empty() {
            let is_abandoned = |port: &u16| ports.contains(port) && !remaining_ports.contains(port);
            return self.ports.iter().copied().find(is_abandoned);
        }
        // Without a known port, a child that exits may be a temporary server, as in a test suite.
        let is_server = remaining_ports.is_empty() && (process.is_main || exit.is_crash());
        if is_server { ports.first().copied() } else { None }
    }

    /// Returns the program's exit if a lost server has not been replaced in time.
    pub(super) fn poll_expired(&mut self, now: Now) -> Option<Exit> {
        let lost = self.lost.take_if(|it| it.deadline.poll_expired(now))?;
        Some(self.give_up(&lost, "took"))
    }

    /// Returns the program's exit if nothing can replace a lost server in time, because the
    /// remaining processes sleep until `wake`. Faults can postpone the deadline by `max_extension`.
    pub(super) fn poll_asleep(&mut self, wake: Option<u64>, max_extension: Span) -> Option<Exit> {
        let is_late = |lost: &LostServer| {
            wake.is_none_or(|at| at.saturating_sub(max_extension.as_nanos()) > lost.deadline.at)
        };
        let lost = self.lost.take_if(|lost| lost.is_passive && is_late(lost))?;
        Some(self.give_up(&lost, "can take"))
    }

    fn give_up(&self, LostServer { process, port, .. }: &LostServer, verb: &str) -> Exit {
        let port = port.map(|port| format!(" port {port}")).unwrap_or_default();
        let text = format!(
            "lost its server: the process `{}` {}, and none {verb} over{port} within {}",
            process.name,
            describe_exit(&process.status),
            self.timeout
        );
        let names_process = is_failure(&process.status);
        Exit { text, names_process, is_delayed: true, ..Exit::new(&process.status) }
    }

    /// Describes the end of the program's job. `status` is that of the job's first process, which
    /// may be only a wrapper or the launcher of a daemon.
    pub(super) fn explain_job_exit(&self, status: &ExitStatus, now: Now) -> Exit {
        let mut exit = match (status, &self.main_status) {
            (ExitStatus::Code(0), Some(main_status)) => Exit::new(main_status),
            _ => Exit::new(status),
        };
        let server = self.lost.as_ref().map(|lost| &lost.process);
        let process = if let Some(server) = server.filter(|it| is_failure(&it.status)) {
            // A script that has finished may remove its temporary server with SIGKILL.
            exit.is_failure |= !is_one_of(&server.status, &["SIGKILL"]);
            exit.names_process = true;
            server
        } else if let Some((child, at)) = &self.killed_child
            && now.monotonic <= at.after(MAX_WRAPPER_DELAY)
        {
            exit.names_process = is_crash(&child.status);
            child
        } else {
            return exit;
        };
        let (name, cause) = (&process.name, describe_exit(&process.status));
        exit.text += &format!(" after its process `{name}` {cause}");
        exit
    }
}

fn is_one_of(status: &ExitStatus, signals: &[&str]) -> bool {
    matches!(status, ExitStatus::Signal(signal) if signals.contains(&signal.as_str()))
}

pub(super) fn is_crash(status: &ExitStatus) -> bool {
    is_one_of(status, &CRASH_SIGNALS)
}

/// Returns true unless a process has succeeded or has been asked to stop.
pub(crate) fn is_failure(status: &ExitStatus) -> bool {
    !matches!(status, ExitStatus::Code(0 | TERMINATED)) && !is_one_of(status, &STOP_SIGNALS)
}
