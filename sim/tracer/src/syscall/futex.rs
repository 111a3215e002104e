//! Emulates futexes. No other thread runs during a syscall handler, so plain reads and writes of a
//! futex word are atomic.

use super::{Action, Context, Handled, Timespec, fail, ok};
use crate::node::{AddressSpace, Deadline, Interruption, Node, Tid, Wait, WaitKey};
use crate::ptrace::{Failure, Ptr};
use procfs_core::FromRead;
use procfs_core::process::{MMPermissions, MemoryMaps};
use rustix::io::Errno;

const ANY: u32 = u32::MAX;
const PAGE: u64 = 4096;

/// Identifies a futex word in shared memory across processes, by device, inode and file offset.
type Location = ((i32, i32), u64, u64);

#[derive(Clone, Copy, Debug)]
struct Futex {
    space: AddressSpace,
    word: Ptr<u32>,
    /// Whether the operation lacks `FUTEX_PRIVATE_FLAG`, so that other processes may share the
    /// futex.
    is_shared: bool,
}

impl Futex {
    fn key(self) -> WaitKey {
        WaitKey::Futex(self.space, self.word.raw())
    }
}

#[derive(Debug)]
pub(crate) struct Waiter {
    futex: Futex,
    value: u32,
    bits: u32,
    is_woken: bool,
    /// The futex word's location in shared memory. It is looked up lazily, because it is rarely
    /// needed within one process.
    location: Option<Option<Location>>,
}

impl Waiter {
    pub(super) fn copy(&self) -> Waiter {
        Waiter { location: None, ..*self }
    }
}

pub(super) fn futex(
    cx: &mut Context<'_>,
    word: Ptr<u32>,
    operation: i32,
    value: u32,
    timeout: Ptr<Timespec>,
    second: Ptr<u32>,
    third: u32,
) -> Handled {
    if !word.raw().is_multiple_of(4) {
        return fail(Errno::INVAL);
    }
    let space = cx.node.processes[&cx.pid].address_space;
    let futex = Futex { space, word, is_shared: operation & libc::FUTEX_PRIVATE_FLAG == 0 };
    let (second, second_count) = (Futex { word: second, ..futex }, timeout.raw() as u32);
    let by_wall = operation & libc::FUTEX_CLOCK_REALTIME != 0;
    let clock = if by_wall { Deadline::Wall } else { Deadline::Monotonic };
    let read = |cx: &Context<'_>| -> Result<Option<u64>, Failure> {
        let is_known = cx.progress.deadline.is_some();
        let given = if is_known { None } else { cx.tracee.read_optional(timeout)? };
        Ok(given.map(Timespec::to_nanos).transpose()?)
    };
    match operation & libc::FUTEX_CMD_MASK {
        libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAKE_BITSET if third == 0 => fail(Errno::INVAL),
        libc::FUTEX_WAIT => {
            let deadline = cx.deadline_after(read(cx)?);
            wait(cx, futex, value, ANY, deadline)
        }
        libc::FUTEX_WAIT_BITSET => {
            let deadline = cx.deadline_at(read(cx)?.map(clock));
            wait(cx, futex, value, third, deadline)
        }
        libc::FUTEX_WAKE => ok(wake(cx, futex, ANY, value.max(1))),
        libc::FUTEX_WAKE_BITSET => ok(wake(cx, futex, third, value.max(1))),
        libc::FUTEX_CMP_REQUEUE if cx.tracee.read(word)? != third => fail(Errno::AGAIN),
        libc::FUTEX_REQUEUE | libc::FUTEX_CMP_REQUEUE => {
            ok(wake(cx, futex, ANY, value) + requeue(cx, futex, second, second_count))
        }
        libc::FUTEX_WAKE_OP => {
            let old = cx.tracee.read(second.word)?;
            let (new, wakes_second) = apply_operation(third, old).ok_or(Errno::NOSYS)?;
            cx.tracee.write(second.word, &new)?;
            let second_count = if wakes_second { second_count.max(1) } else { 0 };
            ok(wake(cx, futex, ANY, value.max(1)) + wake(cx, second, ANY, second_count))
        }
        command @ (libc::FUTEX_LOCK_PI | libc::FUTEX_LOCK_PI2) => {
            let clock = if command == libc::FUTEX_LOCK_PI { Deadline::Wall } else { clock };
            let deadline = cx.deadline_at(read(cx)?.map(clock));
            lock(cx, futex, Some(deadline))
        }
        libc::FUTEX_TRYLOCK_PI => lock(cx, futex, None),
        libc::FUTEX_UNLOCK_PI => unlock(cx, futex),
        command => cx.refuse(format!("futex operation {command}"), Errno::NOSYS),
    }
}

fn block(cx: &mut Context<'_>, waiter: Waiter, wait: Wait) -> Handled {
    if cx.has_expired(wait.deadline) {
        return cx.timed_out(-i64::from(libc::ETIMEDOUT));
    }
    let wait = wait.on(waiter.futex.key());
    let wait = if waiter.futex.is_shared { wait.on(WaitKey::SharedFutex) } else { wait };
    cx.progress.futex = Some(waiter);
    Ok(Action::Block(wait))
}

fn wait(
    cx: &mut Context<'_>,
    futex: Futex,
    value: u32,
    bits: u32,
    mut deadline: Option<Deadline>,
) -> Handled {
    let waiter = match cx.progress.futex.take() {
        Some(waiter) if waiter.is_woken => {
            cx.made_progress();
            return ok(0);
        }
        Some(waiter) => waiter,
        None if cx.tracee.read(futex.word)? != value => return fail(Errno::AGAIN),
        None => {
            deadline = cx.node.futex_deadline(cx.tid, deadline);
            cx.progress.deadline = Some(deadline);
            Waiter { futex, value, bits, is_woken: false, location: None }
        }
    };
    let interruption =
        if deadline.is_some() { Interruption::Fails } else { Interruption::Restartable };
    block(cx, waiter, Wait::new(interruption).until(deadline))
}

fn locate_shared_word(host_tid: i32, address: u64) -> Option<Location> {
    let maps = MemoryMaps::from_file(format!("/proc/{host_tid}/maps")).ok()?;
    let map = maps.iter().find(|map| (map.address.0..map.address.1).contains(&address))?;
    let offset = map.offset + address - map.address.0;
    map.perms.contains(MMPermissions::SHARED).then_some((map.dev, map.inode, offset))
}

/// Returns at most `count` threads that wait on a futex, in the order in which they blocked.
fn waiters(cx: &mut Context<'_>, futex: Futex, bits: u32, count: u32) -> Vec<Tid> {
    let key = if futex.is_shared { WaitKey::SharedFutex } else { futex.key() };
    let (mut found, mut own_location) = (Vec::new(), None);
    for tid in cx.node.scheduler.waiting_for(key) {
        if found.len() == count as usize {
            break;
        }
        let thread = cx.node.thread_mut(tid);
        let Some(waiter) = &mut thread.progress.futex else { continue };
        let (address, own_address) = (waiter.futex.word.raw(), futex.word.raw());
        let matches = waiter.bits & bits != 0 && waiter.futex.is_shared == futex.is_shared;
        if waiter.is_woken || !matches || address % PAGE != own_address % PAGE {
            continue;
        }
        let mut is_same_memory = || {
            let theirs = *waiter
                .location
                .get_or_insert_with(|| locate_shared_word(thread.tracee.host_tid, address));
            let own = || locate_shared_word(cx.tracee.host_tid, own_address);
            theirs.is_some() && theirs == *own_location.get_or_insert_with(own)
        };
        if waiter.futex.key() == futex.key() || is_same_memory() {
            found.push(tid);
        }
    }
    found
}

fn mark_woken(node: &mut Node, tid: Tid) {
    if let Some(waiter) = &mut node.thread_mut(tid).progress.futex {
        waiter.is_woken = true;
    }
    node.scheduler.wake_thread(tid);
}

fn wake(cx: &mut Context<'_>, futex: Futex, bits: u32, count: u32) -> usize {
    let woken = waiters(cx, futex, bits, count);
    for tid in &woken {
        mark_woken(cx.node, *tid);
        cx.made_progress();
    }
    woken.len()
}

fn requeue(cx: &mut Context<'_>, from: Futex, to: Futex, count: u32) -> usize {
    let moved = waiters(cx, from, ANY, count);
    let location = (to.is_shared && !moved.is_empty())
        .then(|| locate_shared_word(cx.tracee.host_tid, to.word.raw()));
    for tid in &moved {
        let Some(waiter) = &mut cx.node.thread_mut(*tid).progress.futex else { continue };
        waiter.location = location;
        let old = std::mem::replace(&mut waiter.futex, to);
        cx.node.scheduler.requeue(*tid, old.key(), to.key());
    }
    moved.len()
}

/// Decodes and applies the operation of `FUTEX_WAKE_OP`. Returns the new word and the result of the
/// comparison.
fn apply_operation(encoded: u32, old: u32) -> Option<(u32, bool)> {
    let signed = |shift: u32| (encoded << shift) as i32 >> 20;
    let (operand, compared) = (signed(8) as u32, signed(20));
    let operand = if encoded >> 31 == 1 { 1 << (operand & 31) } else { operand };
    let results =
        [operand, old.wrapping_add(operand), old | operand, old & !operand, old ^ operand];
    let order = (old as i32).cmp(&compared);
    let outcomes =
        [order.is_eq(), order.is_ne(), order.is_lt(), order.is_le(), order.is_gt(), order.is_ge()];
    Some((*results.get(encoded as usize >> 28 & 7)?, *outcomes.get(encoded as usize >> 24 & 15)?))
}

/// Acquires a priority-inheritance futex. `deadline` is `None` for `FUTEX_TRYLOCK_PI`, and
/// `Some(None)` for a wait without a timeout.
fn lock(cx: &mut Context<'_>, futex: Futex, deadline: Option<Option<Deadline>>) -> Handled {
    let (word, own) = (cx.tracee.read(futex.word)?, cx.tid.0 as u32);
    match word & libc::FUTEX_TID_MASK {
        0 => {
            cx.tracee.write(futex.word, &(word | own))?;
            ok(0)
        }
        owner if owner == own && cx.progress.has_blocked => ok(0),
        owner if owner == own => fail(Errno::DEADLK),
        owner if !cx.node.threads.contains_key(&Tid(owner as i32)) => fail(Errno::SRCH),
        _ => {
            let Some(deadline) = deadline else { return cx.would_block() };
            let value = word | libc::FUTEX_WAITERS;
            cx.tracee.write(futex.word, &value)?;
            let waiter = Waiter { futex, value, bits: ANY, is_woken: false, location: None };
            block(cx, waiter, Wait::new(Interruption::Never).until(deadline))
        }
    }
}

/// Releases a priority-inheritance futex, and passes it to the thread that has waited longest.
fn unlock(cx: &mut Context<'_>, futex: Futex) -> Handled {
    if cx.tracee.read(futex.word)? & libc::FUTEX_TID_MASK != cx.tid.0 as u32 {
        return fail(Errno::PERM);
    }
    let next = waiters(cx, futex, ANY, 1).pop();
    cx.tracee.write(futex.word, &next.map_or(0, |tid| tid.0 as u32 | libc::FUTEX_WAITERS))?;
    next.into_iter().for_each(|tid| mark_woken(cx.node, tid));
    ok(0)
}

/// Wakes the threads whose futex word the kernel changed when another thread exited. They were
/// joining the exited thread (`CLONE_CHILD_CLEARTID`) or waiting for its robust mutexes.
pub(crate) fn wake_after_exit(node: &mut Node) {
    for tid in node.scheduler.waiting_for(WaitKey::SharedFutex) {
        let thread = &node.threads[&tid];
        let Some(waiter) = &thread.progress.futex else { continue };
        if thread.tracee.read(waiter.futex.word).is_ok_and(|word| word != waiter.value) {
            mark_woken(node, tid);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wake_operations_are_decoded_as_libc_encodes_them() {
        let apply = |op, operand, compare, with, old| {
            apply_operation(libc::FUTEX_OP(op, operand, compare, with) as u32, old)
        };
        assert_eq!(apply(libc::FUTEX_OP_ADD, -1, libc::FUTEX_OP_CMP_GT, 1, 5), Some((4, true)));
        let shifted_or = libc::FUTEX_OP_OR | libc::FUTEX_OP_OPARG_SHIFT;
        assert_eq!(apply(shifted_or, 4, libc::FUTEX_OP_CMP_EQ, 0, 1), Some((17, false)));
        assert_eq!(apply(7, 0, 0, 0, 0), None);
    }
}
