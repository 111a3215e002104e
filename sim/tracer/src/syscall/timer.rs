//! Interval timers, POSIX timers and timerfds.

use super::time::{parse_clock, to_deadline};
use super::{Action, Context, Fd, Handled, Timespec, Timeval, fail, ok};
use crate::node::{DescriptionId, File, Interruption, Notification, Object, Tid, Timer};
use crate::node::{TimerClock, TimerKey, Wait, WaitKey};
use crate::ptrace::{Buffers, Failure, Ptr, plain_struct};
use rustix::io::Errno;

const SECOND: u64 = 1_000_000_000;

plain_struct! {
    /// The leading fields of `struct sigevent`.
    pub(super) struct SignalEvent { value: u64, signal: i32, kind: i32, thread: i32, padding: i32 }
}

/// The interval of a timer and the time until it expires, in nanoseconds.
type Setting = [u64; 2];

fn timer<'c>(cx: &'c mut Context<'_>, key: TimerKey) -> Result<&'c mut Timer, Errno> {
    cx.node.timers.0.get_mut(&key).ok_or(Errno::INVAL)
}

fn get(cx: &mut Context<'_>, key: TimerKey) -> Result<Setting, Errno> {
    let (clock, timer) = (cx.node.clock, timer(cx, key)?);
    let left = timer.deadline.map_or(0, |deadline| deadline.remaining(clock).max(1));
    Ok([timer.interval, left].map(|nanos| nanos.div_ceil(timer.clock.scale())))
}

/// Arms or disarms a timer, and returns its old setting.
fn set(
    cx: &mut Context<'_>,
    key: TimerKey,
    [interval, value]: Setting,
    is_absolute: bool,
) -> Result<Setting, Errno> {
    let (old, clock) = (get(cx, key)?, timer(cx, key)?.clock);
    let deadline = (value != 0).then(|| to_deadline(cx, clock, value, is_absolute));
    let timer = timer(cx, key)?;
    (timer.deadline, timer.count) = (deadline, 0);
    timer.interval = interval.saturating_mul(clock.scale());
    Ok(old)
}

fn read_setting(cx: &Context<'_>, from: Ptr<[Timespec; 2]>) -> Result<Setting, Failure> {
    let [interval, value] = cx.tracee.read(from)?;
    Ok([interval.to_nanos()?, value.to_nanos()?])
}

fn interval_timer(cx: &mut Context<'_>, which: i32) -> Result<TimerKey, Errno> {
    let (clock, signal) = match which {
        libc::ITIMER_REAL => (TimerClock::Monotonic, libc::SIGALRM),
        libc::ITIMER_VIRTUAL => (TimerClock::Cpu, libc::SIGVTALRM),
        libc::ITIMER_PROF => (TimerClock::Cpu, libc::SIGPROF),
        _ => return Err(Errno::INVAL),
    };
    let (key, notification) =
        (TimerKey::Interval(cx.pid, which), Notification { signal, value: 0, thread: None });
    cx.node.timers.0.entry(key).or_insert(Timer::new(clock, Some(notification)));
    Ok(key)
}

/// Converts nanoseconds to a `timeval`, rounding up so that an armed timer never appears disarmed.
fn to_timeval(nanos: u64) -> Timeval {
    Timeval::from_nanos(nanos.saturating_add(999))
}

pub(super) fn alarm(cx: &mut Context<'_>, seconds: u32) -> Handled {
    let key = interval_timer(cx, libc::ITIMER_REAL)?;
    let [_, left] = set(cx, key, [0, u64::from(seconds) * SECOND], false)?;
    ok(((left + SECOND / 2) / SECOND).max(u64::from(left > 0)))
}

pub(super) fn getitimer(cx: &mut Context<'_>, which: i32, into: Ptr<[Timeval; 2]>) -> Handled {
    let key = interval_timer(cx, which)?;
    let setting = get(cx, key)?;
    cx.tracee.write(into, &setting.map(to_timeval))?;
    ok(0)
}

pub(super) fn setitimer(
    cx: &mut Context<'_>,
    which: i32,
    new: Ptr<[Timeval; 2]>,
    old: Ptr<[Timeval; 2]>,
) -> Handled {
    let key = interval_timer(cx, which)?;
    let [interval, value] = cx.tracee.read_optional(new)?.unwrap_or([Timeval::from_nanos(0); 2]);
    let (interval, value) = (interval.to_nanos()?, value.to_nanos()?);
    let previous = set(cx, key, [if value == 0 { 0 } else { interval }, value], false)?;
    cx.tracee.write_optional(old, &previous.map(to_timeval))?;
    ok(0)
}

pub(super) fn timer_create(
    cx: &mut Context<'_>,
    clock: i32,
    event: Ptr<SignalEvent>,
    into: Ptr<i32>,
) -> Handled {
    let (clock, process) = (parse_clock(clock)?, &cx.node.processes[&cx.pid]);
    let id = process.next_timer_id;
    let notification = match cx.tracee.read_optional(event)? {
        None => Some(Notification { signal: libc::SIGALRM, value: id as u64, thread: None }),
        Some(SignalEvent { kind: libc::SIGEV_NONE, .. }) => None,
        Some(SignalEvent { value, signal, kind, thread, .. }) => {
            let thread = (kind == libc::SIGEV_THREAD_ID).then_some(Tid(thread));
            if !(1..=64).contains(&signal)
                || thread.is_some_and(|it| !process.threads.contains(&it))
            {
                return fail(Errno::INVAL);
            }
            Some(Notification { signal, value, thread })
        }
    };
    cx.tracee.write(into, &id)?;
    cx.node.process_mut(cx.pid).next_timer_id += 1;
    cx.node.timers.0.insert(TimerKey::Posix(cx.pid, id), Timer::new(clock, notification));
    ok(0)
}

pub(super) fn timer_settime(
    cx: &mut Context<'_>,
    id: i32,
    flags: i32,
    new: Ptr<[Timespec; 2]>,
    old: Ptr<[Timespec; 2]>,
) -> Handled {
    let (key, is_absolute) = (TimerKey::Posix(cx.pid, id), flags & libc::TIMER_ABSTIME != 0);
    let previous = set(cx, key, read_setting(cx, new)?, is_absolute)?;
    cx.tracee.write_optional(old, &previous.map(Timespec::from_nanos))?;
    ok(0)
}

pub(super) fn timer_gettime(cx: &mut Context<'_>, id: i32, into: Ptr<[Timespec; 2]>) -> Handled {
    let setting = get(cx, TimerKey::Posix(cx.pid, id))?;
    cx.tracee.write(into, &setting.map(Timespec::from_nanos))?;
    ok(0)
}

pub(super) fn timer_getoverrun(cx: &mut Context<'_>, id: i32) -> Handled {
    ok(timer(cx, TimerKey::Posix(cx.pid, id))?.count.min(i32::MAX as u64))
}

pub(super) fn timer_delete(cx: &mut Context<'_>, id: i32) -> Handled {
    cx.node.timers.0.remove(&TimerKey::Posix(cx.pid, id)).ok_or(Errno::INVAL)?;
    ok(0)
}

pub(super) fn timerfd_create(cx: &mut Context<'_>, clock: i32, flags: i32) -> Handled {
    let clock = parse_clock(clock)?;
    if clock == TimerClock::Cpu || flags & !(libc::TFD_CLOEXEC | libc::TFD_NONBLOCK) != 0 {
        return fail(Errno::INVAL);
    }
    let handle = cx.create_handle(flags)?;
    let fd = handle.fd;
    let id = cx.node.add_description(cx.pid, handle, Object::Timer)?;
    cx.node.timers.0.insert(TimerKey::Descriptor(id), Timer::new(clock, None));
    ok(fd.0)
}

fn descriptor_timer(cx: &mut Context<'_>, fd: Fd) -> Result<TimerKey, Failure> {
    match cx.file(fd)? {
        File::Emulated(id) => Ok(TimerKey::Descriptor(id)),
        _ => fail(Errno::INVAL),
    }
}

pub(super) fn timerfd_settime(
    cx: &mut Context<'_>,
    fd: Fd,
    flags: i32,
    new: Ptr<[Timespec; 2]>,
    old: Ptr<[Timespec; 2]>,
) -> Handled {
    let (key, is_absolute) = (descriptor_timer(cx, fd)?, flags & libc::TFD_TIMER_ABSTIME != 0);
    let previous = set(cx, key, read_setting(cx, new)?, is_absolute)?;
    let (offset, timer) =
        (cx.node.clock.wall.wrapping_sub(cx.node.clock.monotonic), timer(cx, key)?);
    let cancels = is_absolute
        && flags & libc::TFD_TIMER_CANCEL_ON_SET != 0
        && timer.clock == TimerClock::Wall;
    (timer.cancel_unless_offset, timer.is_cancelled) = (cancels.then_some(offset), false);
    cx.tracee.write_optional(old, &previous.map(Timespec::from_nanos))?;
    ok(0)
}

pub(super) fn timerfd_gettime(cx: &mut Context<'_>, fd: Fd, into: Ptr<[Timespec; 2]>) -> Handled {
    let key = descriptor_timer(cx, fd)?;
    let setting = get(cx, key)?;
    cx.tracee.write(into, &setting.map(Timespec::from_nanos))?;
    ok(0)
}

/// Reads the number of expirations from a timerfd.
pub(super) fn read(cx: &mut Context<'_>, id: DescriptionId, into: &Buffers) -> Handled {
    if into.len() < size_of::<u64>() {
        return fail(Errno::INVAL);
    }
    let timer = timer(cx, TimerKey::Descriptor(id))?;
    let count = std::mem::take(&mut timer.count);
    if std::mem::take(&mut timer.is_cancelled) {
        fail(Errno::CANCELED)
    } else if count > 0 {
        cx.tracee.scatter(into, 0, &count.to_ne_bytes())?;
        cx.made_progress();
        ok(size_of::<u64>())
    } else if cx.description(id)?.nonblocking {
        cx.would_block()
    } else {
        Ok(Action::Block(Wait::new(Interruption::Restartable).on(WaitKey::Description(id))))
    }
}
