//! `poll` and `select`, for both emulated files and kernel files.

use super::signal::wait_mask;
use super::{Action, Context, Fd, Handled, Timespec, Timeval, fail, ok};
use crate::node::{Deadline, File, Interruption, READABLE, WRITABLE, Wait, WaitKey, poll_now};
use crate::ptrace::{Address, Failure, Ptr, plain_struct};
use rustix::io::Errno;

const MILLISECOND: u64 = 1_000_000;
/// An upper bound on the number of descriptors that a program can have open.
const DESCRIPTORS_MAX: usize = 1 << 20;
const ALWAYS: u32 = (libc::POLLERR | libc::POLLHUP) as u32;
const INVALID: u32 = libc::POLLNVAL as u32;

plain_struct! {
    pub(super) struct PollEntry { fd: i32, events: u16, returned: u16 }
}

pub(super) fn milliseconds(timeout: i32) -> Option<u64> {
    u64::try_from(timeout).ok().map(|timeout| timeout * MILLISECOND)
}

/// Polls one descriptor for `events` and returns its `revents`. Also adds the descriptor to `wait`,
/// in case the syscall blocks.
fn poll_descriptor(
    cx: &mut Context<'_>,
    fd: Fd,
    events: u32,
    wait: &mut Wait,
) -> Result<u32, Failure> {
    let ready = match cx.file(fd) {
        Ok(File::Emulated(id)) => {
            wait.keys.push(WaitKey::Description(id));
            cx.node.readiness(id, &cx.tracee)
        }
        Ok(File::Stream { .. }) => {
            let copy = cx.copy(fd)?;
            let ready = poll_now(&copy, events);
            // Wait only on files that report no event yet. `select` may ignore a hang-up, and
            // waiting on a file that has hung up would wake the thread endlessly.
            if ready == 0 {
                wait.descriptors.push((copy, events));
            }
            return Ok(ready);
        }
        Ok(File::Output(..)) => WRITABLE,
        Ok(File::Regular(_) | File::Random | File::Other) => READABLE | WRITABLE,
        Err(Failure::Errno(_)) => return Ok(INVALID),
        Err(failure) => return Err(failure),
    };
    let read = if ready & READABLE != 0 { libc::POLLRDNORM } else { 0 };
    let write = if ready & WRITABLE != 0 { libc::POLLWRNORM } else { 0 };
    Ok((ready | (read | write) as u32) & (events | ALWAYS))
}

pub(super) fn poll(
    cx: &mut Context<'_>,
    entries: Ptr<PollEntry>,
    count: u32,
    timeout: i32,
) -> Handled {
    let deadline = cx.deadline_after(milliseconds(timeout));
    poll_until(cx, entries, count as usize, deadline, Address::NULL)
}

pub(super) fn ppoll(
    cx: &mut Context<'_>,
    entries: Ptr<PollEntry>,
    count: u32,
    timeout: Ptr<Timespec>,
    mask: Address,
    mask_size: usize,
) -> Handled {
    let mask = wait_mask(cx, mask, mask_size)?;
    let deadline = update_timeout(cx, timeout, Timespec::to_nanos, Timespec::from_nanos)?;
    poll_until(cx, entries, count as usize, deadline, mask)
}

/// Returns the deadline for a timeout argument. After a wait, also overwrites the argument with the
/// remaining time, as Linux does.
fn update_timeout<T: bytemuck::Pod>(
    cx: &mut Context<'_>,
    timeout: Ptr<T>,
    to_nanos: fn(T) -> Result<u64, Errno>,
    from_nanos: fn(u64) -> T,
) -> Result<Option<Deadline>, Failure> {
    if let Some(deadline) = cx.progress.deadline {
        if let Some(deadline) = deadline {
            // Errors are ignored, because the timeout may be in read-only memory.
            let _ = cx.tracee.write(timeout, &from_nanos(cx.time_left(deadline)));
        }
        return Ok(deadline);
    }
    let nanos = cx.tracee.read_optional(timeout)?.map(to_nanos).transpose()?;
    Ok(cx.deadline_after(nanos))
}

fn poll_until(
    cx: &mut Context<'_>,
    array: Ptr<PollEntry>,
    count: usize,
    deadline: Option<Deadline>,
    mask: Address,
) -> Handled {
    if count > DESCRIPTORS_MAX {
        return fail(Errno::INVAL);
    }
    let mut entries = match cx.progress.state.take().and_then(|state| state.downcast().ok()) {
        Some(entries) => *entries,
        None => cx.tracee.read_array(array, count)?,
    };
    let mut wait = Wait::new(Interruption::Fails).until(deadline).with_mask(mask);
    let mut has_changed = false;
    for entry in &mut entries {
        let (fd, events) = (Fd(entry.fd), entry.events.into());
        let returned =
            if entry.fd < 0 { 0 } else { poll_descriptor(cx, fd, events, &mut wait)? as u16 };
        has_changed |= std::mem::replace(&mut entry.returned, returned) != returned;
    }
    if has_changed {
        cx.tracee.write_array(array, &entries)?;
    }
    match entries.iter().filter(|entry| entry.returned != 0).count() {
        0 => {
            cx.progress.state = Some(Box::new(entries));
            cx.block_unless_expired(wait)
        }
        ready => ok(ready),
    }
}

pub(super) fn select(
    cx: &mut Context<'_>,
    count: i32,
    read: Ptr<u64>,
    write: Ptr<u64>,
    except: Ptr<u64>,
    timeout: Ptr<Timeval>,
) -> Handled {
    // Unlike other syscalls, `select` accepts a `tv_usec` of one second or more.
    let to_nanos = |Timeval { seconds, microseconds }| {
        let seconds = seconds.saturating_add(microseconds / 1_000_000);
        Timeval { seconds, microseconds: microseconds % 1_000_000 }.to_nanos()
    };
    let deadline = update_timeout(cx, timeout, to_nanos, Timeval::from_nanos)?;
    select_until(cx, count, [read, write, except], deadline, Address::NULL)
}

pub(super) fn pselect6(
    cx: &mut Context<'_>,
    count: i32,
    read: Ptr<u64>,
    write: Ptr<u64>,
    except: Ptr<u64>,
    timeout: Ptr<Timespec>,
    mask: Ptr<[u64; 2]>,
) -> Handled {
    let [mask, size] = cx.tracee.read_optional(mask)?.unwrap_or_default();
    let mask = wait_mask(cx, Address::new(mask), size as usize)?;
    let deadline = update_timeout(cx, timeout, Timespec::to_nanos, Timespec::from_nanos)?;
    select_until(cx, count, [read, write, except], deadline, mask)
}

fn select_until(
    cx: &mut Context<'_>,
    count: i32,
    pointers: [Ptr<u64>; 3],
    deadline: Option<Deadline>,
    mask: Address,
) -> Handled {
    const WANTED: [u32; 3] = [READABLE, WRITABLE, libc::POLLPRI as u32];
    const COUNTED: [u32; 3] = [READABLE | ALWAYS, WRITABLE | libc::POLLERR as u32, WANTED[2]];
    let count = usize::try_from(count).map_err(|_| Errno::INVAL)?.min(DESCRIPTORS_MAX);
    // Linux limits `nfds` to the size of the descriptor table. Some programs rely on that, and pass
    // `RLIMIT_NOFILE` with sets of only `FD_SETSIZE` bits.
    let has_high_descriptors =
        || (libc::FD_SETSIZE..count).any(|fd| cx.copy(Fd(fd as i32)).is_ok());
    let is_exact = count <= libc::FD_SETSIZE || has_high_descriptors();
    let count = if is_exact { count } else { libc::FD_SETSIZE };
    let mut sets = [const { Vec::new() }; 3];
    for (set, pointer) in sets.iter_mut().zip(pointers).filter(|(_, pointer)| !pointer.is_null()) {
        *set = cx.tracee.read_array(pointer, count.div_ceil(64))?;
    }
    let mut results = sets.each_ref().map(|set| vec![0_u64; set.len()]);
    let mut wait = Wait::new(Interruption::Fails).until(deadline).with_mask(mask);
    let mut ready = 0;
    for fd in 0..count {
        let (word, bit) = (fd / 64, 1_u64 << (fd % 64));
        let members = || (0..3).filter(|set| sets[*set].get(word).is_some_and(|it| it & bit != 0));
        let Some(events) = members().map(|set| WANTED[set]).reduce(|all, one| all | one) else {
            continue;
        };
        let returned = poll_descriptor(cx, Fd(fd as i32), events, &mut wait)?;
        if returned == INVALID {
            return fail(Errno::BADF);
        }
        for set in members().filter(|set| returned & COUNTED[*set] != 0) {
            results[set][word] |= bit;
            ready += 1;
        }
    }
    let action = if ready == 0 { cx.block_unless_expired(wait)? } else { Action::Return(ready) };
    if !matches!(action, Action::Block(_)) {
        for (pointer, result) in pointers.into_iter().zip(&results) {
            cx.tracee.write_array(pointer, result)?;
        }
    }
    Ok(action)
}
