//! The machine of a node: its clocks and power state, which outlive its program.

use super::Run;
use squall::prelude::*;
use squall_tracer::ipc::{Clock, Input, Packet, Request, Response, Survival};

/// What `CLOCK_MONOTONIC` reads when the run begins, in nanoseconds. Programs do not expect a
/// machine that has only just booted.
const INITIAL_UPTIME: u64 = 100_000_000_000_000;
/// The bound on the offset of a wall clock, in nanoseconds. Programs seed random numbers from the
/// time, so no two nodes should read the same.
const MAX_WALL_OFFSET: u64 = 10_000_000;
/// How many lost changes the note of a crash lists.
const MAX_LISTED_LOSSES: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
    NeverBooted,
    /// The program is running or paused, or has exited.
    Booted,
    /// All processes are gone, but the network stack is running.
    Killed,
    PoweredOff,
}

pub(crate) struct Machine {
    id: NodeId,
    state: State,
    clock: Clock,
    wall_offset: u64,
    /// The monotonic time at which the run began.
    run_start: u64,
    /// Whether the program has exited since the last boot.
    has_exited: bool,
    /// What happened while the program was paused, other than packets being sent.
    backlog: Option<Response>,
    pub(crate) is_disk_full: bool,
}

/// What a machine did while its program was not running.
#[derive(Default)]
pub(super) struct KernelActivity {
    pub(super) packets: Vec<Vec<Packet>>,
    /// The monotonic time at which the machine must run again.
    pub(super) wake: Option<u64>,
    pub(super) note: Option<String>,
    pub(super) writes_lost: u64,
}

impl Machine {
    pub(super) fn new(id: NodeId) -> Machine {
        Machine {
            id,
            state: State::NeverBooted,
            clock: Clock::default(),
            wall_offset: 0,
            run_start: 0,
            has_exited: false,
            backlog: None,
            is_disk_full: false,
        }
    }

    pub(super) fn has_power(&self) -> bool {
        matches!(self.state, State::Booted | State::Killed)
    }

    /// Records a boot. The next request must begin with [`Input::Boot`].
    pub(crate) fn boot(&mut self, now: LocalTime, random: &mut Stream) {
        if self.state == State::NeverBooted {
            self.wall_offset = random.below(MAX_WALL_OFFSET);
            // A spare boots later than the other nodes.
            let elapsed = squall::current().map_or(0, |current| current.time.as_nanos());
            self.run_start = (INITIAL_UPTIME + now.as_nanos()).saturating_sub(elapsed);
        }
        self.state = State::Booted;
        self.has_exited = false;
    }

    pub(crate) fn set_clock(&mut self, now: LocalTime, wall: WallTime) {
        self.clock.monotonic = INITIAL_UPTIME + now.as_nanos();
        self.clock.wall = wall.as_nanos() + self.wall_offset;
    }

    pub(crate) fn time_until(&self, monotonic: u64) -> Span {
        Span::nanos(monotonic.saturating_sub(self.clock.monotonic))
    }

    /// Applies inputs and runs the program until it blocks.
    pub(crate) fn run_program(&mut self, run: &Run, inputs: Vec<Input>) -> Response {
        let response = self.request(run, inputs, false);
        self.has_exited |= !response.exits.is_empty();
        self.prepend_backlog(response)
    }

    /// Applies inputs and runs only the network stack.
    pub(super) fn run_kernel(&mut self, run: &Run, inputs: Vec<Input>) -> KernelActivity {
        if !self.has_power() {
            return KernelActivity::default();
        }
        let mut response = self.request(run, inputs, true);
        let (packets, wake) = (std::mem::take(&mut response.packets), response.wake);
        if self.state == State::Booted {
            self.backlog = Some(self.prepend_backlog(response));
        }
        KernelActivity { packets, wake, ..KernelActivity::default() }
    }

    /// Kills the program or cuts the power, as `unsynced` and `seed` decide.
    pub(super) fn crash(&mut self, run: &Run, unsynced: Unsynced, seed: u64) -> KernelActivity {
        match survival(unsynced, seed) {
            None => self.kill(run),
            Some(survival) if self.has_power() => {
                let lost = self.power_off(run, Input::PowerLoss { survival, seed }).lost;
                let (note, writes_lost) = (Some(describe_power_loss(&lost)), lost.len() as u64);
                KernelActivity { note, writes_lost, ..KernelActivity::default() }
            }
            Some(_) => KernelActivity::default(),
        }
    }

    pub(super) fn wipe(&mut self, run: &Run, backup: Option<Span>) -> KernelActivity {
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
        if !self.has_exited {
            activity.note = Some("killed by SIGKILL; no writes are lost".to_string());
        }
        activity
    }

    fn power_off(&mut self, run: &Run, input: Input) -> Response {
        (self.state, self.backlog) = (State::PoweredOff, None);
        self.request(run, vec![input], true)
    }

    fn request(&self, run: &Run, inputs: Vec<Input>, paused: bool) -> Response {
        let mut request = Request::default();
        request.node = self.id.index() as u32;
        request.clock = self.clock;
        request.run_time = self.clock.monotonic.saturating_sub(self.run_start);
        request.disk_full = self.is_disk_full;
        request.paused = paused;
        request.inputs = inputs;
        run.request(&request)
    }

    fn prepend_backlog(&mut self, later: Response) -> Response {
        let Some(mut merged) = self.backlog.take() else { return later };
        merged.packets = later.packets;
        merged.wake = later.wake;
        merged.connections = later.connections.or(merged.connections);
        merged.clients.extend(later.clients);
        merged.output.extend(later.output);
        merged.syncs.extend(later.syncs);
        merged.listening.extend(later.listening);
        merged.exits.extend(later.exits);
        merged
    }
}

/// Returns which unsynced changes survive a crash, or `None` if the crash only kills the program.
fn survival(unsynced: Unsynced, seed: u64) -> Option<Survival> {
    match unsynced {
        Unsynced::Keep => None,
        Unsynced::Drop => Some(Survival::None),
        Unsynced::Tear => Some(Survival::Tear),
        Unsynced::Reorder => Some(Survival::Reorder),
        Unsynced::Random => match seed % 6 {
            0..3 => None,
            3 => Some(Survival::None),
            4 => Some(Survival::Prefix),
            _ => Some(Survival::Reorder),
        },
    }
}

fn describe_power_loss(lost: &[String]) -> String {
    if lost.is_empty() {
        return "power loss; no writes are lost".to_string();
    }
    let (listed, unlisted) = lost.split_at(lost.len().min(MAX_LISTED_LOSSES));
    let listed = listed.join(", ");
    match unlisted.len() {
        0 => format!("power loss; lost: {listed}"),
        count => format!("power loss; lost: {listed} and {count} more"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn half_of_random_crashes_are_kills() {
        let kills = (0..600).filter(|seed| survival(Unsynced::Random, *seed).is_none());
        assert_eq!(kills.count(), 300);
    }

    #[test]
    fn note_of_a_power_loss_shortens_a_long_list() {
        let lost: Vec<String> = (0..10).map(|index| index.to_string()).collect();
        assert_eq!(describe_power_loss(&lost[..2]), "power loss; lost: 0, 1");
        assert!(describe_power_loss(&lost).ends_with("6, 7 and 2 more"));
    }
}
