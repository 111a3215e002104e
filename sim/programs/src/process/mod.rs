//! The life of a node's program from boot to exit: readiness, timers, syncs, shutdown and failure.
//!
//! A node's handler calls [`Process::run`], passes on the messages in the result, and then calls
//! [`Process::finish`].

mod crash;
mod job;
mod launch;
mod log;

pub(crate) use job::{OutputLine, StdoutUse};

use crate::config::Program;
use crate::host::Run;
use crate::preview;
use job::{Job, MAX_OUTPUT};
use log::Log;
use squall::prelude::*;
use squall_tracer::ipc::{ExitStatus, Input, JobId, Response, SyncId};
use std::collections::BTreeMap;
use std::rc::Rc;

const DEFAULT_READY_TIMEOUT: Span = Span::secs(30);
const DEFAULT_STOP_TIMEOUT: Span = Span::secs(10);
/// Keeps the readiness timer from spinning while a fault lasts.
const MIN_READY_EXTENSION: Span = Span::millis(100);
/// A file on the simulated disk. Appending to it fails while the disk is full.
const SPACE_PROBE: &str = "space-probe";

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// A timeout of the program or of its network stack expires.
    Wake,
    /// The program should be ready by now, or have exited after SIGTERM.
    Patience,
    /// The program has exited or failed, so the node halts.
    Ended,
    /// The response of a Maelstrom service with this number arrives.
    Service(u64),
}

#[derive(Debug)]
enum State {
    Running,
    /// The next request will send SIGTERM.
    StopRequested,
    /// SIGTERM has been sent.
    Stopping,
    /// The program has exited after SIGTERM.
    Stopped,
    /// The program has violated the property `runs`.
    Failed {
        reason: &'static str,
        message: String,
    },
}

/// The program of a node, from one boot until the node goes down.
pub(crate) struct Process {
    pub(crate) run: Rc<Run>,
    pub(crate) name: String,
    pub(crate) restarts: u32,
    id: NodeId,
    kind: String,
    config: Program,
    stdout: StdoutUse,
    state: State,
    job: Job,
    log: Log,
    is_ready: bool,
    /// The time under faults at the start, or at the last extension of the readiness timeout.
    fault_time: Span,
    /// The monotonic time for which [`Timer::Wake`] is set.
    wake: Option<u64>,
    syncs: BTreeMap<Ticket, SyncId>,
}

impl Process {
    pub(crate) fn new(run: Rc<Run>, boot: &Boot, config: Program, stdout: StdoutUse) -> Process {
        Process {
            name: run.roster.name(boot.id),
            run,
            restarts: boot.restarts,
            id: boot.id,
            kind: boot.kind().to_string(),
            config,
            stdout,
            state: State::Running,
            job: Job::new(JobId(0)),
            log: Log::default(),
            is_ready: false,
            fault_time: Span::ZERO,
            wake: None,
            syncs: BTreeMap::new(),
        }
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.is_ready
    }

    pub(crate) fn is_starting(&self) -> bool {
        !self.is_ready && matches!(self.state, State::Running)
    }

    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.state, State::Stopped | State::Failed { .. })
    }

    pub(crate) fn role(&self) -> &'static str {
        self.log.role
    }

    /// Checks the property `runs`.
    pub(crate) fn check_runs(&self) -> Result<(), PropertyFailure> {
        match &self.state {
            State::Failed { reason, message } => Err(PropertyFailure::new(reason, message)),
            _ => Ok(()),
        }
    }

    /// Returns how long the program may take to meet its `ready` condition, if it has one.
    pub(crate) fn ready_timeout(&self) -> Option<Span> {
        Some(match self.config.ready.as_ref()?.within {
            Some(timeout) => timeout.get(),
            // A node that is not ready by then has taken no real part in the run.
            None if self.restarts == 0 => DEFAULT_READY_TIMEOUT.min(self.run.duration / 4 * 3),
            None => DEFAULT_READY_TIMEOUT,
        })
    }

    pub(crate) fn begin_event(&mut self) {
        self.log.begin_event();
    }

    pub(crate) fn request_stop(&mut self) {
        if matches!(self.state, State::Running) {
            self.state = State::StopRequested;
        }
    }

    /// Returns the inputs that start the program. Without a `ready_timeout` it is ready at once.
    pub(crate) fn start<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        has_stdin: bool,
        ready_timeout: Option<Span>,
    ) -> Vec<Input> {
        self.fault_time = cx.time_under_faults();
        match ready_timeout {
            Some(timeout) => cx.set_timer(Timer::Patience, timeout),
            None => self.is_ready = true,
        }
        self.run.machine(self.id).boot(cx.now(), cx.random());
        let (roster, seed) = (&self.run.roster, cx.random().next_u64());
        let mut command = launch::command(&self.config, self.id, roster);
        command.has_stdin = has_stdin;
        let boot = launch::boot(&self.config, &command, self.id, roster, seed);
        vec![Input::Boot(Box::new(boot)), Input::Spawn(self.job.id, Box::new(command))]
    }

    /// Returns the input that writes a line to the program's standard input.
    pub(crate) fn stdin_line(&self, mut line: String) -> Input {
        line.push('\n');
        Input::Stdin(self.job.id, line.into_bytes())
    }

    /// Returns the input that completes a sync.
    pub(crate) fn sync_done(&mut self, ticket: Ticket, ok: bool) -> Option<Input> {
        self.syncs.remove(&ticket).map(|id| Input::SyncDone { id, ok })
    }

    /// Applies inputs and runs the program until it blocks. Returns what it did and the lines that
    /// it printed, or `None` if it has ended before.
    pub(crate) fn run<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        mut inputs: Vec<Input>,
    ) -> Option<(Response, Vec<OutputLine>)> {
        if self.has_ended() {
            return None;
        }
        if matches!(self.state, State::StopRequested) {
            self.state = State::Stopping;
            inputs.push(Input::Terminate(self.job.id));
            cx.note("receives SIGTERM");
            cx.set_timer(Timer::Patience, self.stop_timeout());
        }
        let mut machine = self.run.machine(self.id);
        machine.is_disk_full =
            self.run.can_fill_disk && cx.disk().try_append(SPACE_PROBE, &[0]).is_err();
        machine.set_clock(cx.now(), cx.wall_clock());
        let response = machine.run_program(&self.run, inputs);
        if self.stdout == StdoutUse::Messages {
            self.job.reset_output_size();
        }
        let lines = self.job.assemble_lines(&response.output);
        Some((response, lines))
    }

    /// Ends the unterminated lines that `is_complete` accepts, and returns them.
    pub(crate) fn flush_output(&mut self, is_complete: fn(&[u8]) -> bool) -> Vec<OutputLine> {
        self.job.flush(is_complete)
    }

    /// Appends lines to the log, where they can make the program ready or change its role.
    pub(crate) fn log<'l, N: Node>(
        &mut self,
        cx: &mut Context<'_, N>,
        lines: impl IntoIterator<Item = &'l str>,
    ) {
        let position = self.log.position();
        let ready_text = self.config.ready.as_ref().and_then(|ready| ready.prints.as_ref());
        for line in lines {
            let line = preview::without_escapes(line);
            self.log.push(&line, cx.now().as_nanos(), &self.config.roles);
            self.is_ready = self.is_ready || ready_text.is_some_and(|text| line.contains(text));
        }
        if let Some(excerpt) = self.log.excerpt_since(position) {
            cx.note(format_args!("prints {excerpt}"));
            self.run.set_last_line(self.id, self.log.last_line());
        }
    }

    /// Handles the rest of a response: readiness, syncs, the next wake-up and the program's exit.
    pub(crate) fn finish<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        response: &Response,
    ) {
        if !self.is_ready
            && let Some(ready) = &self.config.ready
        {
            let printed = |text: &str| self.job.partial_line_contains(text);
            self.is_ready = ready.port.is_some_and(|port| response.listening.contains(&port))
                || !response.output.is_empty() && ready.prints.as_deref().is_some_and(printed);
        }
        for id in &response.syncs {
            self.syncs.insert(cx.disk().begin_sync(), *id);
        }
        if self.wake != response.wake {
            self.wake = response.wake;
            match response.wake {
                Some(at) => cx.set_timer(Timer::Wake, self.run.machine(self.id).time_until(at)),
                None => cx.cancel_timer(Timer::Wake),
            }
        }
        if self.job.exceeds_output_limit() {
            self.fail(cx, "ended", &format!("prints more than {} MiB", MAX_OUTPUT >> 20));
        } else if let Some(status) = self.exit_status(response) {
            self.on_exit(cx, status);
        }
    }

    /// Marks a program as ready whose protocol has its own readiness condition.
    pub(crate) fn set_ready<N: Node<Timer = Timer>>(&mut self, cx: &mut Context<'_, N>) {
        self.is_ready = true;
        if matches!(self.state, State::Running) {
            cx.cancel_timer(Timer::Patience);
        }
    }

    /// Handles [`Timer::Wake`]. The caller must then run the program.
    pub(crate) fn on_wake(&mut self) {
        self.wake = None;
    }

    /// Handles [`Timer::Ended`].
    pub(crate) fn halt<N: Node>(&self, cx: &mut Context<'_, N>) -> ! {
        cx.halt("its program has ended")
    }

    /// Handles [`Timer::Patience`]. Returns true if the program has failed to become ready in time.
    /// Time during which a fault was active does not count.
    pub(crate) fn on_timeout<N: Node<Timer = Timer>>(&mut self, cx: &mut Context<'_, N>) -> bool {
        if matches!(self.state, State::Stopping) {
            cx.note(format_args!("did not exit within {} of SIGTERM", self.stop_timeout()));
            cx.halt("its program is killed");
        }
        if !self.is_starting() {
            return false;
        }
        let total = cx.time_under_faults();
        let extension = total.saturating_sub(std::mem::replace(&mut self.fault_time, total));
        if extension > Span::ZERO {
            cx.set_timer(Timer::Patience, extension.max(MIN_READY_EXTENSION));
        }
        extension == Span::ZERO
    }

    /// Records a violation of `runs`. `problem` continues a sentence about the program.
    pub(crate) fn fail<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        reason: &'static str,
        problem: &str,
    ) {
        self.log_unterminated_lines(cx);
        let problem = format!("{problem}; {}", self.log.describe_tail());
        self.record_failure(cx, reason, &problem, self.kind.clone());
    }

    /// Ends the run with an error, because a client cannot parse the program's response.
    pub(crate) fn reject_response(&self, problem: &str) {
        self.run.abort(&format!("{} {problem}", self.name));
    }

    pub(crate) fn view_status(&self, view: &mut View) {
        view.role(self.log.role);
        view.field("ready", if self.is_ready { "yes" } else { "no" });
    }

    pub(crate) fn view_log(&self, view: &mut View) {
        self.log.view(view);
    }

    fn stop_timeout(&self) -> Span {
        self.config.stop_timeout.unwrap_or(DEFAULT_STOP_TIMEOUT)
    }

    fn exit_status<'r>(&self, response: &'r Response) -> Option<&'r ExitStatus> {
        response.exits.iter().find(|(job, _)| *job == self.job.id).map(|(_, status)| status)
    }

    /// These lines are only logged, because an exit can cut a message or a response short.
    fn log_unterminated_lines<N: Node>(&mut self, cx: &mut Context<'_, N>) {
        let lines = self.job.flush(|_| true);
        self.log(cx, lines.iter().map(|line| line.text.as_str()));
    }

    fn on_exit<N: Node<Timer = Timer>>(&mut self, cx: &mut Context<'_, N>, status: &ExitStatus) {
        self.log_unterminated_lines(cx);
        let exit = match status {
            ExitStatus::Code(code) => format!("ended with status {code}"),
            ExitStatus::Signal(signal) => format!("was ended by {signal}"),
            _ => "ended".to_string(),
        };
        if matches!(self.state, State::Stopping) {
            self.state = State::Stopped;
            cx.note(exit);
            return cx.set_timer(Timer::Ended, Span::ZERO);
        }
        let now = cx.now().as_nanos();
        let when = if self.is_ready { "" } else { " before it was ready" };
        let output = match self.log.crash.headline(now) {
            Some(headline) => format!("it printed: {headline}"),
            None => self.log.describe_tail(),
        };
        let cause = match self.log.crash.normalized_message(now) {
            Some(message) => format!("{} {exit}: {message}", self.kind),
            None => format!("{} {exit}", self.kind),
        };
        self.record_failure(cx, "ended", &format!("{exit}{when}; {output}"), cause);
    }

    fn record_failure<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        reason: &'static str,
        problem: &str,
        cause: String,
    ) {
        let program = self.config.command.first().map_or("", String::as_str);
        let mut message = format!("{program} on {} {problem}", self.name);
        let refused = self.run.refused_syscalls(self.id);
        if !refused.is_empty() {
            message += &format!("; squall refused its use of {}", refused.join(", "));
        }
        self.state = State::Failed { reason, message };
        self.run.failure_cause.replace(Some(cause));
        cx.set_timer(Timer::Ended, Span::ZERO);
    }
}
