//! Syscalls that read clocks or sleep.

use super::{Action, Context, Handled, Timespec, Timeval, fail, go_runtime, ok};
use crate::node::{Deadline, Interruption, TimerClock, Wait};
use crate::ptrace::Ptr;
use rustix::io::Errno;

const SECOND: u64 = 1_000_000_000;
/// The clock tick in which the `times` syscall reports, in nanoseconds.
const TICK: u64 = 10_000_000;
/// A node may read its clocks only so often at one virtual instant (`READ_BUDGET`). One read by
/// syscall counts as this many reads through the vDSO.
const READS_PER_SYSCALL: i64 = 100;
/// When a thread uses up the clock reads allowed at one virtual instant (`READ_BUDGET`), it is
/// charged this many unsuccessful polls.
const POLLS_PER_BUDGET: u32 = 8;

pub(super) fn parse_clock(id: i32) -> Result<TimerClock, Errno> {
    match id {
        libc::CLOCK_REALTIME
        | libc::CLOCK_REALTIME_COARSE
        | libc::CLOCK_REALTIME_ALARM
        | libc::CLOCK_TAI => Ok(TimerClock::Wall),
        libc::CLOCK_MONOTONIC
        | libc::CLOCK_MONOTONIC_RAW
        | libc::CLOCK_MONOTONIC_COARSE
        | libc::CLOCK_BOOTTIME
        | libc::CLOCK_BOOTTIME_ALARM => Ok(TimerClock::Monotonic),
        libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID | ..0 => Ok(TimerClock::Cpu),
        _ => Err(Errno::INVAL),
    }
}

fn now(cx: &Context<'_>, clock: TimerClock) -> u64 {
    match clock {
        TimerClock::Wall => cx.node.clock.wall,
        TimerClock::Monotonic => cx.node.clock.monotonic,
        TimerClock::Cpu => {
            let process = &cx.node.processes[&cx.pid];
            (cx.node.clock.monotonic - process.started) / clock.scale() + process.extra_cpu_time
        }
    }
}

/// Converts an absolute or relative time on a clock to a deadline. Only an absolute wall-clock
/// deadline is affected by jumps of the wall clock.
pub(super) fn to_deadline(
    cx: &Context<'_>,
    clock: TimerClock,
    nanos: u64,
    is_absolute: bool,
) -> Deadline {
    if is_absolute && clock == TimerClock::Wall {
        return Deadline::Wall(nanos);
    } else if is_absolute && clock == TimerClock::Monotonic {
        return Deadline::Monotonic(nanos);
    }
    let relative = if is_absolute { nanos.saturating_sub(now(cx, clock)) } else { nanos };
    Deadline::Monotonic(cx.node.clock.monotonic).later_by(relative.saturating_mul(clock.scale()))
}

/// Completes a syscall that reads a clock. If the node has read its clocks too often at this
/// virtual instant, the syscall counts as polling.
fn clock_read(cx: &Context<'_>, result: i64) -> Handled {
    if cx.node.clock_page.as_ref().is_some_and(|page| page.spend_reads(READS_PER_SYSCALL)) {
        return Ok(Action::Polled { result, polls: POLLS_PER_BUDGET });
    }
    ok(result)
}

pub(super) fn clock_gettime(cx: &mut Context<'_>, id: i32, into: Ptr<Timespec>) -> Handled {
    cx.tracee.write(into, &Timespec::from_nanos(now(cx, parse_clock(id)?)))?;
    clock_read(cx, 0)
}

pub(super) fn clock_getres(cx: &mut Context<'_>, id: i32, into: Ptr<Timespec>) -> Handled {
    parse_clock(id)?;
    cx.tracee.write_optional(into, &Timespec::from_nanos(1))?;
    ok(0)
}

pub(super) fn gettimeofday(cx: &mut Context<'_>, into: Ptr<Timeval>, zone: Ptr<u64>) -> Handled {
    cx.tracee.write_optional(into, &Timeval::from_nanos(cx.node.clock.wall))?;
    cx.tracee.write_optional(zone, &0)?;
    clock_read(cx, 0)
}

pub(super) fn time(cx: &mut Context<'_>, into: Ptr<u64>) -> Handled {
    let seconds = cx.node.clock.wall / SECOND;
    cx.tracee.write_optional(into, &seconds)?;
    clock_read(cx, seconds as i64)
}

pub(super) fn times(cx: &mut Context<'_>, into: Ptr<[u64; 4]>) -> Handled {
    cx.tracee.write_optional(into, &[now(cx, TimerClock::Cpu) / TICK, 0, 0, 0])?;
    clock_read(cx, (cx.node.clock.monotonic / TICK) as i64)
}

/// `struct rusage`: user and system CPU time, the maximum resident set size in KiB, and counters.
pub(super) type ResourceUsage = [i64; 18];

pub(super) fn resource_usage(cpu_time: u64) -> ResourceUsage {
    let (mut usage, time) = ([0; 18], Timeval::from_nanos(cpu_time));
    (usage[0], usage[1], usage[4]) = (time.seconds, time.microseconds, 20_000);
    usage
}

pub(super) fn getrusage(cx: &mut Context<'_>, who: i32, into: Ptr<ResourceUsage>) -> Handled {
    let cpu_time = match who {
        libc::RUSAGE_SELF | libc::RUSAGE_THREAD => now(cx, TimerClock::Cpu),
        libc::RUSAGE_CHILDREN => 0,
        _ => return fail(Errno::INVAL),
    };
    cx.tracee.write(into, &resource_usage(cpu_time))?;
    clock_read(cx, 0)
}

/// `struct timex`.
type ClockState = [i64; 26];

pub(super) fn adjtimex(cx: &mut Context<'_>, state: Ptr<ClockState>) -> Handled {
    const TIME: usize = 9;
    const TICK_LENGTH: usize = 11;
    let modes = cx.tracee.read(state)?[0] as u32;
    if modes != 0 && modes != libc::ADJ_OFFSET_SS_READ {
        return cx.refuse("adjtimex, to change the clock", Errno::PERM);
    }
    let (mut synchronized, time) = ([0; 26], Timeval::from_nanos(cx.node.clock.wall));
    synchronized[TIME..=TICK_LENGTH].copy_from_slice(&[time.seconds, time.microseconds, 10_000]);
    cx.tracee.write(state, &synchronized)?;
    ok(libc::TIME_OK)
}

pub(super) fn clock_adjtime(cx: &mut Context<'_>, id: i32, state: Ptr<ClockState>) -> Handled {
    if id == libc::CLOCK_REALTIME { adjtimex(cx, state) } else { fail(Errno::OPNOTSUPP) }
}

pub(super) fn sched_yield(_: &mut Context<'_>) -> Handled {
    Ok(Action::Yield)
}

pub(super) fn nanosleep(
    cx: &mut Context<'_>,
    duration: Ptr<Timespec>,
    left: Ptr<Timespec>,
) -> Handled {
    let is_go_monitor = cx.progress.state.is_some()
        || !cx.progress.has_blocked
            && left.is_null()
            && cx.tracee.read(duration)?.to_nanos()? == go_runtime::MONITOR_SLEEP;
    if is_go_monitor {
        go_runtime::sleep_as_monitor(cx)
    } else {
        clock_nanosleep(cx, libc::CLOCK_MONOTONIC, 0, duration, left)
    }
}

pub(super) fn clock_nanosleep(
    cx: &mut Context<'_>,
    id: i32,
    flags: i32,
    time: Ptr<Timespec>,
    left: Ptr<Timespec>,
) -> Handled {
    let is_absolute = flags & libc::TIMER_ABSTIME != 0;
    let deadline = match cx.progress.deadline {
        Some(deadline) => deadline,
        None => {
            let nanos = cx.tracee.read(time)?.to_nanos()?;
            if nanos == 0 && !is_absolute {
                return Ok(Action::Yield);
            }
            let deadline = to_deadline(cx, parse_clock(id)?, nanos, is_absolute);
            cx.deadline_at(Some(deadline))
        }
    };
    if let Some(deadline) = deadline.filter(|_| !is_absolute && !cx.has_expired(deadline))
        && cx.node.threads[&cx.tid].signalled
    {
        cx.tracee.write_optional(left, &Timespec::from_nanos(cx.time_left(deadline)))?;
    }
    cx.block_unless_expired(Wait::new(Interruption::Fails).until(deadline))
}
