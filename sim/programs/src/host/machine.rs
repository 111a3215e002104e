//! A node's simulated machine: the clocks and power state, which persist when its program exits.

use super::Run;
use super::epilogue::Unfinished;
use super::network_faults::NetworkFaults;
use super::power_loss::describe_power_loss;
use squall::engine::crash_points::CrashStates;
use squall::engine::sim::CrashLosses;
use squall::prelude::*;
use squall_tracer::ipc::{
    Clock, Connection, Input, JobId, Packet, RareSites, Request, Response, UnsyncedWrite,
};

/// The value of `CLOCK_MONOTONIC` when the run begins, in nanoseconds. It is large because programs
/// do not expect an uptime near zero.
const INITIAL_UPTIME: u64 = 100_000_000_000_000;
/// The upper bound of a machine's random clock offset, in nanoseconds. Some runtimes, such as the
/// JVM, seed random generators from the clock, so no two nodes should read the same time.
const MAX_CLOCK_OFFSET: u64 = 10_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    NeverBooted,
    /// The program is running or paused, or has exited.
    Booted,
    /// All processes have been killed, but the network stack is still running.
    Killed,
    PoweredOff,
}

pub(crate) struct Machine {
    id: NodeId,
    state: State,
    clock: Clock,
    wall_offset: u64,
    /// A random offset, in nanoseconds, that is added to the monotonic time in tracer requests, so
    /// that machines read different times. Only a machine that boots before time 0 needs it. Other
    /// machines use the engine's node clock, which already starts at a random value.
    monotonic_offset: u64,
    /// The monotonic time at which the run began.
    run_start: u64,
    /// How long the programs ran before time 0, in nanoseconds. This is added to the wall clock.
    prelude: u64,
    /// The monotonic clock minus the engine's node clock, modulo 2^64. If the machine booted before
    /// time 0, this is `None` from time 0 until the next [`Machine::set_clock`]. That call picks
    /// the value that keeps the monotonic clock from jumping.
    uptime: Option<u64>,
    /// Whether the node has halted itself since the last boot.
    pub(crate) has_halted: bool,
    /// Whether the node's program has ever been started.
    has_started: bool,
    /// The monotonic time at which the `init` commands succeeded. A disk wipe can clear it.
    initialized_at: Option<u64>,
    /// The packet arrivals and sync completions that were pending at time 0. They go into the next
    /// tracer request.
    deferred: Vec<Input>,
    /// The tracer responses received while the program was paused, merged into one. Packets are not
    /// kept here, because they are sent immediately.
    backlog: Option<Response>,
    pub(crate) is_disk_full: bool,
    /// The value of [`Request::rare_sites`] in the next request.
    pub(crate) rare_sites: Option<RareSites>,
    /// The value of [`Request::locates_calls`] in the next request.
    pub(crate) locates_calls: bool,
    /// The job id of the node's program, if it was running at the latest `MachineInput`.
    pub(super) program_job: Option<JobId>,
    /// Fault inputs that arrived before the first boot. They are sent right after that boot.
    early_faults: Vec<Input>,
    /// The plan indices of the active file and syscall faults that have had an effect.
    pub(super) effective_faults: Vec<u32>,
    pub(crate) network: NetworkFaults,
    pub(crate) unfinished: Unfinished,
    pub(crate) crash_losses: CrashLosses,
    /// Whether the node has written to a disk that can lose power.
    pub(super) has_written: bool,
    /// If the node's server is a Go program: whether that has the race detector.
    pub(crate) go_server: Option<bool>,
    ended_commands: u64,
    /// The cached result of [`Machine::crash_states`], with its monotonic time. The next tracer
    /// request clears it.
    surveyed: Option<(u64, CrashStates)>,
}

/// The packets and other effects that a machine's kernel produced while its program was paused or
/// dead.
#[derive(Default)]
pub(super) struct KernelActivity {
    pub(super) packets: Vec<Vec<Packet>>,
    /// The monotonic time at which the machine must run again.
    pub(super) wake: Option<u64>,
    pub(super) note: Option<String>,
    pub(super) writes_lost: u64,
    /// Why a fault has had no effect.
    pub(super) no_effect: Option<String>,
}

impl Machine {
    pub(super) fn new(id: NodeId) -> Machine {
        Machine {
            id,
            state: State::NeverBooted,
            clock: Clock::default(),
            wall_offset: 0,
            monotonic_offset: 0,
            run_start: 0,
            prelude: 0,
            uptime: Some(INITIAL_UPTIME),
            has_halted: false,
            has_started: false,
            initialized_at: None,
            deferred: Vec::new(),
            backlog: None,
            is_disk_full: false,
            rare_sites: None,
            locates_calls: false,
            program_job: None,
            early_faults: Vec::new(),
            effective_faults: Vec::new(),
            network: NetworkFaults::default(),
            unfinished: Unfinished::default(),
            crash_losses: CrashLosses::default(),
            has_written: false,
            go_server: None,
            ended_commands: 0,
            surveyed: None,
        }
    }

    pub(super) fn id(&self) -> NodeId {
        self.id
    }

    pub(super) fn has_power(&self) -> bool {
        matches!(self.state, State::Booted | State::Killed)
    }

    /// Records a boot. The next tracer request must begin with [`Input::Boot`].
    pub(crate) fn boot(&mut self, now: LocalTime, random: &mut Stream) {
        if self.state == State::NeverBooted {
            self.wall_offset = random.below(MAX_CLOCK_OFFSET);
            // A spare node first boots in the middle of the run, so subtract the elapsed time.
            let elapsed = squall::current().map_or(0, |current| current.time.as_nanos());
            self.run_start = (INITIAL_UPTIME + now.as_nanos()).saturating_sub(elapsed);
        }
        self.state = State::Booted;
        self.has_halted = false;
    }

    pub(crate) fn is_booted(&self) -> bool {
        self.state == State::Booted
    }

    /// Updates the machine's clocks from the engine's node clock, and returns the monotonic time.
    pub(crate) fn set_clock(&mut self, now: LocalTime, wall: WallTime) -> u64 {
        let uptime = *self.uptime.get_or_insert(self.run_start.wrapping_sub(now.as_nanos()));
        self.clock.monotonic = uptime.wrapping_add(now.as_nanos());
        self.clock.wall = wall.as_nanos() + self.prelude;
        self.clock.monotonic
    }

    /// Records a boot before time 0. See [`Machine::boot`].
    pub(super) fn boot_in_prelude(&mut self, random: &mut Stream) {
        self.wall_offset = random.below(MAX_CLOCK_OFFSET);
        self.monotonic_offset = self.wall_offset;
        (self.state, self.run_start) = (State::Booted, u64::MAX);
    }

    /// Updates the machine's clocks before time 0, and returns the monotonic time.
    pub(super) fn set_prelude_clock(&mut self, elapsed: Span, wall_start: u64) -> u64 {
        self.clock.monotonic = INITIAL_UPTIME + elapsed.as_nanos();
        self.clock.wall = wall_start + elapsed.as_nanos();
        self.clock.monotonic
    }

    pub(super) fn end_prelude(&mut self, length: Span) {
        self.prelude = length.as_nanos();
        if self.is_booted() {
            (self.uptime, self.run_start) = (None, INITIAL_UPTIME + self.prelude);
        }
    }

    /// Queues `inputs` for the next tracer request.
    pub(crate) fn defer_inputs(&mut self, inputs: Vec<Input>) {
        self.deferred.extend(inputs);
    }

    /// Stores a list of open connections, to be returned with the next tracer response. If that
    /// response has its own list, the stored list is discarded.
    pub(super) fn defer_connections(&mut self, connections: Vec<Connection>) {
        self.backlog.get_or_insert_default().connections = Some(connections);
    }

    /// Records a start of the program. Returns true if the program had been started before.
    pub(crate) fn record_start(&mut self) -> bool {
        std::mem::replace(&mut self.has_started, true)
    }

    pub(crate) fn is_initialized(&self) -> bool {
        self.initialized_at.is_some()
    }

    pub(crate) fn set_initialized(&mut self) {
        self.initialized_at = Some(self.clock.monotonic);
    }

    pub(crate) fn time_until(&self, monotonic: u64) -> Span {
        Span::nanos(monotonic.saturating_sub(self.clock.monotonic))
    }

    /// Applies inputs and runs the program until it blocks.
    pub(crate) fn run_program(&mut self, run: &Run, inputs: Vec<Input>) -> Response {
        let response = self.request(run, inputs, false);
        self.prepend_backlog(run, response)
    }

    /// Advances the clocks from the machine's last event to the end of the run.
    pub(super) fn catch_up(&mut self, end: Time) {
        let idle =
            self.run_start.saturating_add(end.as_nanos()).saturating_sub(self.clock.monotonic);
        self.clock = Clock { monotonic: self.clock.monotonic + idle, wall: self.clock.wall + idle };
    }

    /// Advances the clocks in the epilogue, and returns the monotonic time.
    pub(super) fn advance(&mut self, idle: Span) -> u64 {
        self.clock.monotonic += idle.as_nanos();
        self.clock.wall += idle.as_nanos();
        self.clock.monotonic
    }

    /// Runs the program in the epilogue.
    pub(super) fn run_after_end(&mut self, run: &Run, inputs: Vec<Input>) -> Response {
        let mut request = self.new_request();
        (request.inputs, request.disk_full) = (inputs, false);
        let mut response = run.request_unobserved(&request);
        self.unfinished.observe(&request, &response);
        response.wake = response.wake.map(|at| at.saturating_sub(self.monotonic_offset));
        response
    }

    /// Applies inputs and runs only the network stack.
    pub(super) fn run_kernel(&mut self, run: &Run, inputs: Vec<Input>) -> KernelActivity {
        if !self.has_power() {
            return KernelActivity::default();
        }
        let mut response = self.request(run, inputs, true);
        let (packets, wake) = (std::mem::take(&mut response.packets), response.wake);
        if self.state == State::Booted {
            self.backlog = Some(self.prepend_backlog(run, response));
        }
        let notes = std::mem::take(&mut self.network.notes);
        let note = (!notes.is_empty()).then(|| notes.join("; "));
        KernelActivity { packets, wake, note, ..KernelActivity::default() }
    }

    /// Applies a file or syscall fault, even if the machine is powered off. `reason` is the
    /// explanation to report if the fault has had no effect.
    pub(super) fn inject(
        &mut self,
        run: &Run,
        input: Input,
        reason: Option<String>,
    ) -> KernelActivity {
        if self.state == State::NeverBooted {
            self.early_faults.extend((!matches!(input, Input::Damage(_))).then_some(input));
            return KernelActivity { no_effect: reason, ..KernelActivity::default() };
        }
        let mut response = self.request(run, vec![input], true);
        let no_effect = if response.has_fault_had_effect { None } else { reason };
        let note = response.fault_notes.pop().or_else(|| no_effect.clone());
        let (packets, wake) = (std::mem::take(&mut response.packets), response.wake);
        if self.state == State::Booted {
            self.backlog = Some(self.prepend_backlog(run, response));
        }
        KernelActivity { packets, wake, note, no_effect, ..KernelActivity::default() }
    }

    /// Simulates a crash: a power loss if `power_loss` holds its tracer input, otherwise a SIGKILL.
    pub(super) fn crash(&mut self, run: &Run, power_loss: Option<Input>) -> KernelActivity {
        let Some(input) = power_loss else {
            self.crash_losses.total += u64::from(self.is_booted() && !self.has_halted);
            return self.kill(run);
        };
        if !self.has_power() {
            return KernelActivity::default();
        }
        let Response { lost, losses, .. } = self.power_off(run, input);
        self.crash_losses.total += 1;
        self.crash_losses.lossy += u64::from(!lost.is_empty());
        self.crash_losses.torn += u64::from(losses.writes.iter().any(UnsyncedWrite::is_torn));
        let (note, writes_lost) = (Some(describe_power_loss(&losses)), lost.len() as u64);
        KernelActivity { note, writes_lost, ..KernelActivity::default() }
    }

    /// Lists the disk states that a crash could leave now, trying at most `limit` power losses.
    pub(super) fn crash_states(&mut self, run: &Run, limit: u32) -> CrashStates {
        let now = self.clock.monotonic;
        if let Some((_, states)) = self.surveyed.as_ref().filter(|(at, _)| *at == now) {
            return states.clone();
        }
        let mut request = self.new_request();
        request.survey = Some(limit);
        let found = run.request_unobserved(&request).crash_states;
        let mut states = CrashStates::default();
        (states.kill, states.is_sampled) = (found.kill, found.is_sampled);
        (states.power_losses, states.ended_commands) = (found.power_losses, self.ended_commands);
        states.has_mapped_stores = found.has_mapped_stores;
        self.surveyed = Some((now, states.clone()));
        states
    }

    pub(super) fn wipe(&mut self, run: &Run, backup: Option<Span>) -> KernelActivity {
        run.containers.borrow_mut().remove(self.id);
        let backup_time = backup.map(|age| self.clock.monotonic.saturating_sub(age.as_nanos()));
        self.initialized_at.take_if(|at| backup_time.is_none_or(|time| time < *at));
        if self.state != State::NeverBooted {
            self.power_off(run, Input::Wipe { backup: backup.map(Span::as_nanos) });
        }
        KernelActivity::default()
    }

    fn kill(&mut self, run: &Run) -> KernelActivity {
        if self.state != State::Booted {
            return self.run_kernel(run, Vec::new());
        }
        (self.state, self.backlog) = (State::Killed, None);
        let mut activity = self.run_kernel(run, vec![Input::Kill]);
        if !self.has_halted {
            activity.note = Some("killed by SIGKILL; no disk writes are lost".to_string());
        }
        activity
    }

    fn power_off(&mut self, run: &Run, input: Input) -> Response {
        (self.state, self.backlog) = (State::PoweredOff, None);
        self.request(run, vec![input], true)
    }

    pub(super) fn new_request(&self) -> Request {
        let mut request = Request::default();
        request.node = self.id.index() as u32;
        request.clock.monotonic = self.clock.monotonic + self.monotonic_offset;
        request.clock.wall = self.clock.wall + self.wall_offset;
        request.run_time = self.clock.monotonic.saturating_sub(self.run_start);
        request.disk_full = self.is_disk_full;
        request
    }

    fn request(&mut self, run: &Run, inputs: Vec<Input>, paused: bool) -> Response {
        let mut request = self.new_request();
        (request.paused, request.rare_sites) = (paused, self.rare_sites.take());
        request.locates_calls = std::mem::take(&mut self.locates_calls);
        // `run_start` is `u64::MAX` only before time 0, when no fault can begin.
        request.stops_before_changes = run.has_change_steps && self.run_start != u64::MAX;
        request.inputs = self.deferred.drain(..).chain(inputs).collect();
        request.inputs.append(&mut self.early_faults);
        self.network.add_rules(self.id, run, &mut request.inputs);
        let mut response = run.request(&request);
        self.network.observe(run, &response.network);
        run.containers.borrow_mut().observe(self.id, &response);
        self.unfinished.observe(&request, &response);
        self.surveyed = None;
        self.effective_faults = std::mem::take(&mut response.effective_faults);
        self.go_server = response.go_server.or(self.go_server);
        self.has_written |= response.has_written;
        self.ended_commands += response.exits.len() as u64;
        response.wake = response.wake.map(|at| at.saturating_sub(self.monotonic_offset));
        response
    }

    fn prepend_backlog(&mut self, run: &Run, later: Response) -> Response {
        let Some(mut merged) = self.backlog.take() else { return later };
        merged.packets = later.packets;
        merged.wake = later.wake;
        merged.has_sockets = later.has_sockets;
        merged.next_change = later.next_change;
        merged.rare_site = later.rare_site;
        merged.call_sites = later.call_sites;
        merged.connections = later.connections.or(merged.connections);
        merged.clients.extend(later.clients);
        // The timing of a plan from before release 0.1.5 depends on missing these facts.
        if run.rules.compares_recovery {
            merged.accepted.extend(later.accepted);
            merged.syncs_across_blocks |= later.syncs_across_blocks;
        }
        merged.output.extend(later.output);
        merged.syncs.extend(later.syncs);
        merged.listening.extend(later.listening);
        merged.exits.extend(later.exits);
        merged.processes.extend(later.processes);
        merged
    }
}
