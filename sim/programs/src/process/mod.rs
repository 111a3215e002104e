//! Manages a node's program from boot to exit on the simulator's side: timers, disk syncs, shutdown
//! and failure.
//!
//! A node's handler calls [`Process::run`], passes on the messages in the result, and then calls
//! [`Process::finish`].

mod after_run;
mod crash;
mod crash_loop;
mod deadline;
mod final_health;
mod go_trace;
mod health_schedule;
mod job;
mod launch;
mod log;
pub(crate) mod placeholders;
mod readiness;
mod replacements;
mod report;
mod server;
mod supervisor;
mod task;

pub(crate) use after_run::Survivor;
pub(crate) use deadline::Now;
pub(crate) use go_trace::GoTrace;
pub(crate) use health_schedule::schedule_limit;
pub(crate) use job::{OutputLine, StdoutUse, describe_exit};
pub(crate) use launch::command as launch_command;
pub(crate) use launch::stall_allowance;
pub(crate) use squall::log_line::normalize;
pub(crate) use supervisor::Supervisor;

use crate::config::{Program, kind_of};
use crate::health;
use crate::host::{CommandPurpose, Run};
use deadline::Deadline;
use log::Log;
use squall::engine::class::{FieldClass, Topic};
use squall::engine::scenario::fault::{AtSite, BeforeSync};
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_tracer::ipc::{Input, JobId, Response, SyncId};
use std::cell::OnceCell;
use std::rc::Rc;

pub(crate) const DEFAULT_STOP_TIMEOUT: Span = Span::secs(10);
/// The name of a file on the engine's simulated disk. The node appends a byte to this file to test
/// whether a fault has filled the disk.
const SPACE_PROBE: &str = "space-probe";
/// A dummy file on the engine's simulated disk. `mark_step` removes it to add a step to a handler.
const STEP_MARKER: &str = "step-marker";

/// A node's timers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Timer {
    /// A timeout of the program, of its network stack or of its supervisor expires.
    Wake,
    /// A deadline expires: either for a protocol handshake such as Maelstrom's `init`, or for the
    /// program to exit after SIGTERM.
    Patience,
    /// The program has exited or failed, so the node halts.
    Ended,
    /// The response to the Maelstrom service request with this number arrives.
    Service(u64),
}

impl Timer {
    pub(crate) fn topic(&self) -> Topic {
        match self {
            Timer::Wake => Topic::Wake,
            Timer::Patience => Topic::Deadline,
            Timer::Ended => Topic::Stop,
            Timer::Service(_) => Topic::ServiceResponse,
        }
    }
}

#[derive(Debug)]
enum State {
    Running,
    /// A graceful stop was requested. The next tracer request sends SIGTERM.
    StopRequested,
    /// SIGTERM has been sent.
    Stopping,
    /// The program has exited after SIGTERM.
    Stopped,
    /// The program has exited unexpectedly or otherwise failed, which violates the property `runs`.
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
    pub(crate) id: NodeId,
    kind: String,
    booted_at: Time,
    stdout: StdoutUse,
    state: State,
    supervisor: Supervisor,
    log: Log,
    /// The deadline of a pending protocol handshake, such as Maelstrom's `init`. The program is not
    /// ready while this is set.
    handshake: Option<Deadline>,
    /// The drivers and final checks that have failed.
    failed_commands: Vec<(CommandPurpose, PropertyFailure)>,
    /// The log output captured at the latest server exit or process crash. The violation quotes it
    /// if the process is not replaced in time.
    server_exit: Option<report::ExitOutput>,
    /// Describes the first response that a client could not parse. The flag is true if the likely
    /// cause is a mistake in the scenario.
    malformed: OnceCell<(String, bool)>,
    /// The monotonic time for which [`Timer::Wake`] is set.
    wake: Option<u64>,
    syncs: VecMap<Ticket, SyncId>,
    /// The value of [`Response::syncs_across_blocks`] in the latest event.
    syncs_across_blocks: bool,
    /// The value of [`Response::rare_site`] in the latest event.
    rare_site: Option<String>,
}

/// Adds a step to the handler's effects, so that a fault can begin at this point.
fn mark_step<N: Node>(cx: &mut Context<'_, N>) {
    // Unlike a write, a removal also succeeds on a full disk.
    let _ = cx.disk().try_remove(STEP_MARKER);
}

impl Process {
    pub(crate) fn new(run: Rc<Run>, boot: &Boot, config: Program, stdout: StdoutUse) -> Process {
        Process {
            name: run.roster.name(boot.id),
            kind: kind_of(boot.id, &run.roster).to_string(),
            run,
            restarts: boot.restarts,
            id: boot.id,
            booted_at: squall::current().map_or(Time::ZERO, |current| current.time),
            stdout,
            state: State::Running,
            supervisor: Supervisor::new(boot.id, config),
            log: Log::default(),
            handshake: None,
            failed_commands: Vec::new(),
            server_exit: None,
            malformed: OnceCell::new(),
            wake: None,
            syncs: VecMap::new(),
            syncs_across_blocks: false,
            rare_site: None,
        }
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.supervisor.is_ready && self.handshake.is_none()
    }

    /// Returns true if the run must not end yet: this node is still starting, some node has an
    /// unfinished command, or a route of the external client has no verdict.
    ///
    /// Each node answers for the commands of all nodes, because the engine calls this only on nodes
    /// that are up.
    pub(crate) fn is_starting(&self) -> bool {
        let is_pending = self.handshake.is_some() || self.supervisor.is_starting(&self.run);
        is_pending && matches!(self.state, State::Running)
            || self.run.cluster().has_unfinished_commands()
            || self.run.external().is_undecided(&self.run)
    }

    /// Passes `inputs` to the tracer in the node's next step, which is then due at once.
    pub(crate) fn queue_inputs(&mut self, inputs: Vec<Input>) {
        self.supervisor.inputs.extend(inputs);
    }

    /// Returns true if the program can read its standard input.
    pub(crate) fn is_running(&self) -> bool {
        self.supervisor.is_running()
    }

    /// Returns the program's job id, or `None` if the program is not running.
    pub(crate) fn job(&self) -> Option<JobId> {
        self.is_running().then_some(self.supervisor.job.id)
    }

    pub(crate) fn has_ended(&self) -> bool {
        matches!(self.state, State::Stopped | State::Failed { .. })
    }

    /// Returns true if the program has failed, but its node stays up for `squall inspect`.
    fn is_kept_up(&self) -> bool {
        matches!(self.state, State::Failed { .. }) && self.run.is_inspected(self.id)
    }

    pub(crate) fn role(&self) -> &'static str {
        self.log.role
    }

    /// Checks the property `runs`: the program starts, becomes ready and keeps running.
    pub(crate) fn check_runs_property(&self) -> Result<(), PropertyFailure> {
        match &self.state {
            State::Failed { reason, message } => Err(PropertyFailure::new(reason, message)),
            _ => Ok(()),
        }
    }

    /// Checks the property `drivers` or `final-checks`.
    pub(crate) fn check_commands(&self, purpose: CommandPurpose) -> Result<(), PropertyFailure> {
        let failed = self.failed_commands.iter().find(|(other, _)| *other == purpose);
        failed.map_or(Ok(()), |(_, failure)| Err(failure.clone()))
    }

    pub(crate) fn begin_event(&mut self) {
        self.log.begin_event();
        (self.syncs_across_blocks, self.rare_site) = (false, None);
    }

    pub(crate) fn request_stop(&mut self) {
        if matches!(self.state, State::Running) {
            self.state = State::StopRequested;
        }
    }

    /// Returns the tracer inputs that boot the node, or none if it already booted before time 0. If
    /// `handshake_timeout` is set, the program is not ready until [`Process::set_ready`] is called.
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
            // The node booted before time 0, but a fault crashed it before its first engine event.
            // Boot it again, and keep the output and failures that it has yet to report.
            self.supervisor.events = earlier.events;
        }
        if self.run.has_change_steps && self.restarts > 0 {
            // Add a dummy step. The first step after a crash has the same number as the step that
            // the crash prevented. If it were a real step, no other fault could target it.
            mark_step(cx);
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

    /// Returns the tracer input that completes the disk sync with this ticket.
    pub(crate) fn sync_done(&mut self, ticket: Ticket, ok: bool) -> Option<Input> {
        self.syncs.remove(&ticket).map(|id| Input::SyncDone { id, ok })
    }

    /// Applies `inputs` and runs the program until it blocks. Returns the tracer's response and the
    /// lines that the program printed, or `None` if the program has already ended.
    pub(crate) fn run<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        mut inputs: Vec<Input>,
    ) -> Option<(Response, Vec<OutputLine>)> {
        if self.has_ended() && !self.is_kept_up() {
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
        machine.rare_sites = launch::rare_sites(&self.supervisor, &self.run);
        let response = machine.run_program(&self.run, inputs);
        drop(machine);
        if self.stdout == StdoutUse::Messages {
            self.supervisor.job.reset_output_size();
        }
        self.scan_redirected_output();
        // Report pending events first, so that output from before time 0 precedes the new lines.
        self.report_events(cx);
        let lines = self.supervisor.assemble_lines(&response);
        Some((response, lines))
    }

    /// Removes and returns each unterminated output line for which `is_complete` returns true.
    pub(crate) fn flush_output(&mut self, is_complete: fn(&[u8]) -> bool) -> Vec<OutputLine> {
        self.supervisor.job.flush(is_complete)
    }

    /// Processes the parts of a tracer response that all protocols treat alike: log lines,
    /// readiness, syncs, exits and the next wake-up.
    pub(crate) fn finish<N: Node<Timer = Timer>>(
        &mut self,
        cx: &mut Context<'_, N>,
        response: &Response,
        lines: &[OutputLine],
    ) {
        let now = self.read_clocks(cx);
        response.fault_notes.iter().for_each(|note| cx.note(note));
        self.log_lines(cx, lines);
        let patterns = &self.supervisor.config.fail_on;
        if !patterns.is_empty() && !response.output.is_empty() {
            // Check unterminated lines against `fail_on` too, since their newline may never come.
            for line in self.supervisor.job.partial_log_lines() {
                self.run.log_patterns.check(&self.name, patterns, &line);
            }
        }
        self.supervisor.observe(&self.run, now, response, lines);
        self.syncs_across_blocks = response.syncs_across_blocks;
        self.rare_site.clone_from(&response.rare_site);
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
        self.report_malformed_response(cx);
        self.report_events(cx);
        if let Some(change) = &response.next_change {
            cx.note(format_args!("is about to call {change}"));
            mark_step(cx);
        }
        self.run.log_patterns.check_races(self.id, &self.name);
        health::check_panics(&self.run, self.id);
    }

    /// Records that the program has finished its protocol handshake, such as Maelstrom's `init`.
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

    /// Halts the node. Call this when [`Timer::Ended`] fires.
    pub(crate) fn halt<N: Node>(&self, cx: &mut Context<'_, N>) {
        if !self.is_kept_up() {
            self.run.machine(self.id).has_halted = true;
            cx.halt("its program has ended");
        }
    }

    /// Kills the program if it is still running after SIGTERM. Call this when [`Timer::Patience`]
    /// fires.
    pub(crate) fn enforce_stop_timeout<N: Node>(&self, cx: &mut Context<'_, N>) {
        if matches!(self.state, State::Stopping) {
            let (timeout, signal) = (self.stop_timeout(), self.stop_signal());
            cx.note(format_args!("did not exit within {timeout} of {signal}"));
            if self.run.rules.stops_like_docker && self.supervisor.config.has_image() {
                let sentence = format!(
                    "{} was killed, because its process 1 did not exit within {timeout} of {signal}",
                    self.name
                );
                self.run.health().forced_stops.insert(sentence);
            }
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

    /// Records a response that a client cannot parse. `is_mismatch` is true if the program has
    /// shown no sign of speaking the client's protocol.
    pub(crate) fn reject_response(&self, problem: String, is_mismatch: bool) {
        self.malformed.get_or_init(|| (problem, is_mismatch));
    }

    /// Reports a response that a client could not parse. If the scenario seems to have the wrong
    /// client, the run ends with an error. Otherwise the property `runs` is violated.
    fn report_malformed_response<N: Node<Timer = Timer>>(&mut self, cx: &mut Context<'_, N>) {
        let Some((problem, is_mismatch)) = self.malformed.take() else { return };
        if is_mismatch && self.restarts == 0 && cx.time_under_faults() == Span::ZERO {
            self.run.abort(&format!("{} {problem}", self.name));
        } else {
            self.fail(cx, "malformed-response", &problem);
        }
    }

    pub(crate) fn view_status(&self, view: &mut View) {
        view.role(self.log.role);
        view.readiness(self.is_ready());
        if let Some(syscall) = &self.rare_site {
            view.field(AtSite::FIELD, syscall);
        }
        if self.syncs_across_blocks {
            view.classified_field(BeforeSync::ACROSS_BLOCKS_FIELD, FieldClass::Internal, &"yes");
        }
    }

    pub(crate) fn view_log(&self, view: &mut View) {
        self.log.view(view);
    }

    pub(crate) fn stop_timeout(&self) -> Span {
        self.supervisor.config.stop_timeout.unwrap_or(DEFAULT_STOP_TIMEOUT)
    }

    fn stop_signal(&self) -> String {
        let signal = crate::files::image::stop_signal(&self.supervisor.config);
        signal.map_or_else(|| "SIGTERM".to_string(), squall_tracer::ipc::signal_name)
    }

    fn read_clocks<N: Node>(&self, cx: &Context<'_, N>) -> Now {
        self.run.cluster().sync_time_with_engine();
        self.run.cluster().record_fault_time(cx.time_under_faults());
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
            cx.note(format_args!("receives {}", self.stop_signal()));
            cx.set_timer(Timer::Patience, self.stop_timeout());
        } else {
            self.state = State::Stopped;
            cx.set_timer(Timer::Ended, Span::ZERO);
        }
    }
}
