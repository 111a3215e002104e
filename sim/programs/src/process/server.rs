//! Finds the server among the processes of a program, which may be a daemon, a wrapper script or a
//! pre-forking server.
//!
//! The server is the process that owns the program's port, or else the main process of a daemon. If
//! the server exits while its parent lives, the parent gets time to start another. So does any
//! process that crashes. The names of processes play no part.

use super::deadline::{Deadline, Now};
use super::job::describe_exit;
use super::replacements::Replacements;
use squall::engine::scenario::Waiver;
use squall::prelude::Span;
use squall_tracer::ipc::{ExitStatus, ProcessEvent, ProcessExit};

/// The signals that indicate a crash.
const CRASH_SIGNALS: [&str; 7] =
    ["SIGABRT", "SIGBUS", "SIGFPE", "SIGILL", "SIGSEGV", "SIGSYS", "SIGTRAP"];
/// The signals with which one process asks another to stop.
const STOP_SIGNALS: [&str; 4] = ["SIGHUP", "SIGINT", "SIGQUIT", "SIGTERM"];
/// The exit code of a shell or a JVM after SIGTERM.
const TERMINATED: u8 = 143;
/// If a wrapper exits this soon after a signal killed its child, the signal explains the exit.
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
    /// Whether `text` mentions a process failure that was already reported as a [`Change`].
    pub(super) names_process: bool,
    /// Whether the server exited earlier, and the wait for a replacement has only now timed out.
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
    /// A process other than the server has crashed.
    Crashed(Exit),
}

struct LostServer {
    process: ProcessExit,
    port: u16,
    deadline: Deadline,
}

/// A process that has not been replaced in time.
pub(super) enum Overdue {
    /// The program counts as exited, so its restart policy applies.
    Server(Exit),
    /// The program is still running, so no restart policy would replace the process.
    CrashedProcess(Exit),
}

/// The state of the server during one start of a program.
#[derive(Default)]
pub(super) struct Server {
    /// The ports that the scenario names for this program. If there is none, any port counts.
    ports: Vec<u16>,
    /// How long the program may be without a server.
    timeout: Span,
    lost: Option<LostServer>,
    replacements: Replacements,
    /// Whether the scenario allows processes other than the server to exit.
    allows_exits: bool,
    /// The monotonic time at which the program became ready.
    ready_at: Option<u64>,
    /// Whether any process of the program has bound a port.
    pub(super) has_bound: bool,
    /// The exit status of the latest main process to exit. A main process is a command's first
    /// process, or an orphan (such as a daemon) of a main process that exited with 0.
    main_status: Option<ExitStatus>,
    /// The last child that a signal killed, with the monotonic time.
    killed_child: Option<(ProcessExit, Now)>,
}

impl Server {
    pub(super) fn new(ports: Vec<u16>, timeout: Span, allows_exits: bool) -> Server {
        Server { ports, timeout, allows_exits, ..Server::default() }
    }

    pub(super) fn record_ready(&mut self, now: Now) {
        self.ready_at.get_or_insert(now.monotonic);
    }

    /// Returns the monotonic time by which a lost server or a crashed process must be replaced.
    pub(super) fn deadline(&self) -> Option<u64> {
        let crashed = self.replacements.crashed().filter_map(|it| it.deadline.as_ref());
        crashed.chain(self.lost.iter().map(|lost| &lost.deadline)).map(|it| it.at).min()
    }

    pub(super) fn observe(&mut self, event: &ProcessEvent, now: Now) -> Option<Change> {
        self.replacements.observe(event);
        match event {
            ProcessEvent::Bound(bound) => {
                let (is_any_port, port) = (self.ports.is_empty(), bound.address.port());
                self.has_bound = true;
                self.lost.take_if(|lost| is_any_port || lost.port == port)?;
                Some(Change::Replaced)
            }
            ProcessEvent::Exited(process) => self.observe_exit(process, now),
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
        let deadline = Deadline::new(now, self.timeout);
        if self.lost.is_none()
            && let Some(port) = self.abandoned_port(process, &exit)
        {
            self.lost = Some(LostServer { process: process.clone(), port, deadline });
            return Some(Change::Lost(exit));
        }
        if !self.allows_exits && (exit.is_crash() || self.may_have_served(process, now)) {
            self.replacements.add(process, exit.is_crash().then_some(deadline));
        }
        exit.is_crash().then_some(Change::Crashed(exit))
    }

    /// Returns true if an exited process may have been the server, in a program whose ports do not
    /// identify the server. Only main processes and failed processes qualify.
    fn may_have_served(&self, process: &ProcessExit, now: Now) -> bool {
        let has_run = process.lifetime > 0 && self.ready_at.is_some_and(|at| at < now.monotonic);
        self.ports.is_empty()
            && process.remaining_ports.is_empty()
            && (process.is_main || is_failure(&process.status))
            && (has_run || !process.ports.is_empty())
    }

    /// If an exited process has no replacement yet, returns a warning as a code and a verb phrase.
    pub(super) fn describe_missing(&self) -> Option<(Waiver, String)> {
        let describe =
            |it: &ProcessExit| format!("`{}`, which {}", it.name, describe_exit(&it.status));
        if let Some(lost) = &self.lost {
            let text =
                format!("lost its server {}, and had not replaced it yet", describe(&lost.process));
            return Some((Waiver::UnexpectedExit, text));
        }
        let ended = self.replacements.awaited.iter().find(|it| it.deadline.is_none())?;
        let hint = "if that was its server, set `ready.port` or start it with `exec`";
        Some((Waiver::AmbiguousExit, format!("ran {}; {hint}", describe(&ended.process))))
    }

    /// Returns true if a main process is the server, rather than a helper that a script has left in
    /// the background.
    fn is_daemon(&self, process: &ProcessExit, exit: &Exit) -> bool {
        let is_unopposed = process.remaining_ports.is_empty();
        !process.has_other_main
            || process.ports.iter().any(|port| is_unopposed || self.ports.contains(port))
            || is_unopposed && exit.is_crash()
    }

    /// Returns the server's port if the exit of `process` has left that port without an owner.
    fn abandoned_port(&self, process: &ProcessExit, exit: &Exit) -> Option<u16> {
        let ProcessExit { ports, remaining_ports, .. } = process;
        if !self.ports.is_empty() {
            let is_abandoned = |port: &u16| ports.contains(port) && !remaining_ports.contains(port);
            return self.ports.iter().copied().find(is_abandoned);
        }
        // If no port is known, a child counts as the server only if it crashed. Otherwise it may
        // have been a temporary server, as in a test suite.
        let is_server = remaining_ports.is_empty() && (process.is_main || exit.is_crash());
        if is_server { ports.first().copied() } else { None }
    }

    /// Returns the process that has not been replaced in time, if any. `asleep_until` is the
    /// monotonic time before which no process of the node can run.
    pub(super) fn poll_overdue(&mut self, now: Now, asleep_until: u64) -> Option<Overdue> {
        let is_overdue = |it: &mut Deadline| it.poll_expired(now) || it.at < asleep_until;
        let give_up = |process: &ProcessExit, text| {
            let names_process = is_failure(&process.status);
            Exit { text, names_process, is_delayed: true, ..Exit::new(&process.status) }
        };
        let timeout = self.timeout;
        if let Some(LostServer { process, port, deadline }) =
            self.lost.take_if(|it| is_overdue(&mut it.deadline))
        {
            let (name, status) = (&process.name, describe_exit(&process.status));
            let verb = if deadline.at <= now.monotonic { "took" } else { "can take" };
            let text = format!(
                "lost its server: the process `{name}` {status}, and none {verb} over port {port} \
                 within {timeout}"
            );
            return Some(Overdue::Server(give_up(&process, text)));
        }
        let mut awaited = self.replacements.awaited.iter_mut();
        let process =
            awaited.find_map(|it| is_overdue(it.deadline.as_mut()?).then_some(&it.process))?;
        let text =
            format!("{}, and is not replaced within {timeout}", Exit::of_process(process).text);
        Some(Overdue::CrashedProcess(give_up(process, text)))
    }

    /// Describes the end of the program's job. `status` is that of the job's first process, which
    /// may be only a wrapper or the launcher of a daemon.
    pub(super) fn explain_job_exit(&self, status: &ExitStatus, now: Now) -> Exit {
        let mut exit = match (status, &self.main_status) {
            (ExitStatus::Code(0), Some(main_status)) => Exit::new(main_status),
            _ => Exit::new(status),
        };
        let crashed = self.replacements.crashed().last().map(|it| &it.process);
        let server = self.lost.as_ref().map(|lost| &lost.process).or(crashed);
        let process = if let Some(server) = server.filter(|it| is_failure(&it.status)) {
            // SIGKILL is not a failure here: a script may stop its temporary server that way.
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

/// Returns true for any exit other than a success or a requested stop, such as by SIGTERM.
fn is_failure(status: &ExitStatus) -> bool {
    !matches!(status, ExitStatus::Code(0 | TERMINATED)) && !is_one_of(status, &STOP_SIGNALS)
}
