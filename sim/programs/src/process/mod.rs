//! The life of a node's program from boot to exit, as the simulator sees it: timers,
//! syncs, shutdown and failure.
//!
//! A node's handler calls [`Process::run`], passes on the messages in the result, and then calls
//! [`Process::finish`].

mod crash;
mod deadline;
mod job;
mod launch;
mod log;
mod readiness;
mod report;
mod supervisor;
mod task;

pub(crate) use deadline::Now;
pub(crate) use job::{OutputLine, StdoutUse};
pub(crate) use supervisor::Supervisor;

use crate::config::{Program, kind_of};
use crate::host::{Purpose, Run};
use deadline::Deadline;
use log::Log;
use squall::prelude::*;
use squall_tracer::ipc::{Input, Response, SyncId};
use std::collections::BTreeMap;
use std::rc::Rc;

const DEFAULT_STOP_TIMEOUT: Span = Span::secs(10);
/// A file on the simulated disk. Appending to it fails while the disk is full.
const SPACE_PROBE: &str = "space-probe";

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// A timeout of the program, of its network stack or of its supervisor expires.
    Wake,
    /// The program should have answered its first requests by now, or have exited after SIGTERM.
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
    stdout: StdoutUse,
    state: State,
    supervisor: Supervisor,
    log: Log,
    /// Present until a program whose protocol has its own readiness condition has met it.
    handshake: Option<Deadline>,
    /// The drivers and final checks that have failed.
    failed_commands: Vec<(Purpose, PropertyFailure)>,
    /// The monotonic time for which [`Timer::Wake`] is set.
    wake: Option<u64>,
    syncs: BTreeMap<Ticket, SyncId>,
}

impl Process {
    pub(crate) fn new(run: Rc<Run>, boot: &Boot, config: Program, stdout: StdoutUse) -> Process {
        Process {
            name: run.roster.name(boot.id),
            kind: kind_of(boot.id, &run.roster).to_string(),
            run,
            restarts: boot.restarts,
            id: boot.id,
            stdout,
            state: State::Running,
            supervisor: Supervisor::new(boot.id, config),
            log: Log::default(),
            handshake: None,
            failed_commands: Vec::new(),
            wake: None,
            syncs: BTreeMap::new(),
        }
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.supervisor.is_ready && self.handshake.is_none()
    }

    /// Returns true if the run must not end yet: this node is not ready, or any node has a command
    /// to finish. That other node may be down at the moment, and unable to say so.
    pub(crate) fn is_starting(&self) -> bool {
        let is_pending = self.handshake.is_some() || self.supervisor.is_starting(&self.run);
        is_pending && matches!(self.state, State::Running) || self.run.cluster().has_work()
    }

    /// Returns true if the program can read its standard input.
    pub(crate) fn is_running(&self) -> bool {
        self.supervisor.is_running()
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

    /// Checks the property `drivers` or `final-checks`.
    pub(crate) fn check_commands(&self, purpose: Purpose) -> Result<(), PropertyFailure> {
        let failed = self.failed_commands.iter().find(|(other, _)| *other == purpose);
        failed.map_or(Ok(()), |(_, failure)| Err(failure.clone()))
    }

    pub(crate) fn begin_event(&mut self) {
        self.log.begin_event();
    }

    pub(crate) fn request_stop(&mut self) {
        if matches!(self.state, State::Running) {
            self.state = State::StopRequested;
        }
    }

    /// Returns the inputs that boot the node, unless it has done so in the prelude. With a
    /// `handshake_timeout`, the program is not ready before [`Process::set_ready`].
    pub(crate) fn start<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        has_stdin: bool,
        handshake_timeout: Option<Span>,
    ) -> Vec<Input> {
        if let Some(earlier) = self.run.supervisors.borrow_mut().remove(&self.id) {
            if self.run.machine(self.id).is_booted() {
                self.supervisor = earlier;
                return Vec::new();
            }
            // A fault has struck before the node's first event.
            self.supervisor.events = earlier.events;
        }
        self.run.machine(self.id).boot(cx.now(), cx.random());
        let now = self.read_clocks(cx);
        if let Some(timeout) = handshake_timeout {
            self.handshake = Some(Deadline::new(now, timeout));
            cx.set_timer(Timer::Patience, timeout);
        }
        vec![self.supervisor.boot(&self.run, has_stdin, cx.random().next_u64())]
    }

    /// Returns the input that writes a line to the program's standard input.
    pub(crate) fn stdin_line(&self, mut line: String) -> Input {
        line.push('\n');
        Input::Stdin(self.supervisor.job.id, line.into_bytes())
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
        let now = self.read_clocks(cx);
        inputs.extend(self.supervisor.take_inputs(&self.run, now));
        if matches!(self.state, State::StopRequested) {
            self.begin_stop(cx, &mut inputs);
        }
        let mut machine = self.run.machine(self.id);
        machine.is_disk_full =
            self.run.can_fill_disk && cx.disk().try_append(SPACE_PROBE, &[0]).is_err();
        let response = machine.run_program(&self.run, inputs);
        drop(machine);
        if self.stdout == StdoutUse::Messages {
            self.supervisor.job.reset_output_size();
        }
        // What happened in the prelude precedes the lines of this response.
        self.report_events(cx);
        let lines = self.supervisor.assemble_lines(&response);
        Some((response, lines))
    }

    /// Ends the unterminated lines that `is_complete` accepts, and returns them.
    pub(crate) fn flush_output(&mut self, is_complete: fn(&[u8]) -> bool) -> Vec<OutputLine> {
        self.supervisor.job.flush(is_complete)
    }

    /// Handles the rest of a response: the lines of the program's log, readiness, syncs, other
    /// commands, exits and the next wake-up.
    pub(crate) fn finish<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        response: &Response,
        lines: &[OutputLine],
    ) {
        let now = self.read_clocks(cx);
        self.log_lines(cx, lines);
        self.supervisor.observe(&self.run, now, response, lines);
        for id in &response.syncs {
            self.syncs.insert(cx.disk().begin_sync(), *id);
        }
        let wake = self.supervisor.next_wake(&self.run, now).into_iter().chain(response.wake).min();
        if self.wake != wake {
            self.wake = wake;
            match wake {
                Some(at) => cx.set_timer(Timer::Wake, self.run.machine(self.id).time_until(at)),
                None => cx.cancel_timer(Timer::Wake),
            }
        }
        self.report_events(cx);
        self.run.log_patterns.check_races(self.id, &self.name);
    }

    /// Marks a program as ready whose protocol has its own readiness condition.
    pub(crate) fn set_ready<N: Node<Timer = Timer>>(&mut self, cx: &mut Context<'_, N>) {
        self.handshake = None;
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
        self.run.machine(self.id).has_halted = true;
        cx.halt("its program has ended")
    }

    /// Handles [`Timer::Patience`] for a program without a handshake.
    pub(crate) fn enforce_stop_timeout<N: Node>(&self, cx: &mut Context<'_, N>) {
        if matches!(self.state, State::Stopping) {
            cx.note(format_args!("did not exit within {} of SIGTERM", self.stop_timeout()));
            cx.halt("its program is killed");
        }
    }

    /// Handles [`Timer::Patience`]. Returns true if the program has missed its handshake timeout.
    /// Time during which a fault was active does not count.
    pub(crate) fn on_timeout<N: Node<Timer = Timer>>(&mut self, cx: &mut Context<'_, N>) -> bool {
        self.enforce_stop_timeout(cx);
        let now = self.read_clocks(cx);
        let (State::Running, Some(deadline)) = (&self.state, &mut self.handshake) else {
            return false;
        };
        let has_expired = deadline.poll_expired(now);
        if !has_expired {
            cx.set_timer(Timer::Patience, Span::nanos(deadline.at - now.monotonic));
        }
        has_expired
    }

    /// Ends the run with an error, because a client cannot parse the program's response.
    pub(crate) fn reject_response(&self, problem: &str) {
        self.run.abort(&format!("{} {problem}", self.name));
    }

    pub(crate) fn view_status(&self, view: &mut View) {
        view.role(self.log.role);
        view.field("ready", if self.is_ready() { "yes" } else { "no" });
    }

    pub(crate) fn view_log(&self, view: &mut View) {
        self.log.view(view);
    }

    fn stop_timeout(&self) -> Span {
        self.supervisor.config.stop_timeout.unwrap_or(DEFAULT_STOP_TIMEOUT)
    }

    fn read_clocks<N: Node>(&self, cx: &Context<'_, N>) -> Now {
        self.run.cluster().follow_run();
        let monotonic = self.run.machine(self.id).set_clock(cx.now(), cx.wall_clock());
        Now { monotonic, fault_time: cx.time_under_faults() }
    }

    fn begin_stop<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        inputs: &mut Vec<Input>,
    ) {
        self.supervisor.halt(&self.run);
        if self.supervisor.is_running() {
            self.state = State::Stopping;
            inputs.push(Input::Terminate(self.supervisor.job.id));
            cx.note("receives SIGTERM");
            cx.set_timer(Timer::Patience, self.stop_timeout());
        } else {
            self.state = State::Stopped;
            cx.set_timer(Timer::Ended, Span::ZERO);
        }
    }
}
