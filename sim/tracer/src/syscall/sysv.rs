//! System V semaphores and message queues, and POSIX message queues.

use super::{Action, Context, Fd, Handled, Timespec, fail, ok};
use crate::arch::Call;
use crate::node::{Deadline, Interruption, READABLE, WRITABLE, Wait, WaitKey};
use crate::ptrace::{Address, Failure, Ptr};
use rustix::fs::{OFlags, fcntl_getfl};
use rustix::io::Errno;

/// Executes the non-blocking IPC syscall `call`. Returns `None` if it failed with `busy`, which
/// means that it would have blocked.
fn try_operation(cx: &mut Context<'_>, call: Call, busy: Errno) -> Result<Option<i64>, Failure> {
    match cx.execute(call) {
        Err(Failure::Errno(errno)) if errno == busy || errno == Errno::INTR => Ok(None),
        Err(Failure::Errno(Errno::INVAL)) if cx.progress.has_blocked => fail(Errno::IDRM),
        result => {
            cx.node.scheduler.wake(WaitKey::Ipc);
            result.map(Some)
        }
    }
}

fn block(deadline: Option<Deadline>) -> Handled {
    Ok(Action::Block(Wait::new(Interruption::Fails).on(WaitKey::Ipc).until(deadline)))
}

/// The semaphore set id and the `sembuf` operations of a blocked `semop`.
struct BlockedSemop(i32, Vec<[i16; 3]>);

pub(super) fn semctl(cx: &mut Context<'_>, id: i32, semaphore: i32, command: i32) -> Handled {
    if !matches!(command, libc::GETNCNT | libc::GETZCNT) {
        return msgctl(cx, id, command);
    }
    cx.execute_original()?;
    let is_counted = |[number, change, _]: &[i16; 3]| {
        i32::from(*number) == semaphore
            && if command == libc::GETZCNT { *change == 0 } else { *change < 0 }
    };
    let waiters = cx.node.scheduler.waiting_for(WaitKey::Ipc);
    let states = waiters.iter().filter_map(|tid| cx.node.threads[tid].progress.state.as_ref());
    let pending = states.filter_map(|state| state.downcast_ref::<BlockedSemop>());
    ok(pending
        .filter(|BlockedSemop(set, operations)| *set == id && operations.iter().any(is_counted))
        .count())
}

/// Passes `msgctl` through, and wakes all IPC waiters, because the syscall can change or remove the
/// object that they wait for.
pub(super) fn msgctl(cx: &mut Context<'_>, _: i32, _: i32) -> Handled {
    cx.node.scheduler.wake(WaitKey::Ipc);
    Ok(Action::PassThrough)
}

pub(super) fn semop(
    cx: &mut Context<'_>,
    id: i32,
    operations: Ptr<[i16; 3]>,
    count: usize,
) -> Handled {
    semtimedop(cx, id, operations, count, Ptr::NULL)
}

pub(super) fn semtimedop(
    cx: &mut Context<'_>,
    id: i32,
    operations: Ptr<[i16; 3]>,
    count: usize,
    timeout: Ptr<Timespec>,
) -> Handled {
    let timeout = cx.tracee.read_optional(timeout)?.map(Timespec::to_nanos).transpose()?;
    let (deadline, no_time) = (cx.deadline_after(timeout), cx.tracee.scratch().cast());
    cx.tracee.write(no_time, &Timespec::from_nanos(0))?;
    let arguments = [id as u64, operations.raw(), count as u64, no_time.raw()];
    if let Some(result) =
        try_operation(cx, Call::new(libc::SYS_semtimedop, &arguments), Errno::AGAIN)?
    {
        return ok(result);
    }
    let never_waits =
        |[_, change, flags]: &[i16; 3]| *change <= 0 && i32::from(*flags) & libc::IPC_NOWAIT != 0;
    let operations = cx.tracee.read_array(operations, count)?;
    if cx.has_expired(deadline) || operations.iter().any(never_waits) {
        return cx.would_block();
    }
    cx.progress.state = Some(Box::new(BlockedSemop(id, operations)));
    block(deadline)
}

/// Handles `msgsnd` or `msgrcv`. `index` is the position of the syscall's flags argument.
fn transfer(cx: &mut Context<'_>, index: usize, flags: i32, busy: Errno) -> Handled {
    match try_operation(cx, cx.call.with(index, (flags | libc::IPC_NOWAIT) as u64), busy)? {
        Some(result) => ok(result),
        None if flags & libc::IPC_NOWAIT != 0 => cx.timed_out(-i64::from(busy.raw_os_error())),
        None => block(None),
    }
}

pub(super) fn msgsnd(cx: &mut Context<'_>, _: i32, _: Address, _: usize, flags: i32) -> Handled {
    transfer(cx, 3, flags, Errno::AGAIN)
}

pub(super) fn msgrcv(
    cx: &mut Context<'_>,
    _: i32,
    _: Address,
    _: usize,
    _: i64,
    flags: i32,
) -> Handled {
    transfer(cx, 4, flags, Errno::NOMSG)
}

fn transfer_queue_message(
    cx: &mut Context<'_>,
    fd: Fd,
    events: u32,
    until: Ptr<Timespec>,
) -> Handled {
    let queue = cx.copy(fd)?;
    let until = cx.tracee.read_optional(until)?.map(Timespec::to_nanos).transpose()?;
    match super::stream::without_blocking(&queue, || cx.execute_original()) {
        Err(Failure::Errno(Errno::AGAIN)) if !fcntl_getfl(&queue)?.contains(OFlags::NONBLOCK) => {}
        // The operation may have sent a signal to a process that registered with `mq_notify`.
        result => return Ok(Action::Signalled { result: result?, process: None, thread: None }),
    }
    let deadline = cx.deadline_at(until.map(Deadline::Wall));
    if cx.has_expired(deadline) {
        return fail(Errno::TIMEDOUT);
    }
    let wait = Wait::new(Interruption::Restartable).until(deadline);
    Ok(Action::Block(wait.on_descriptor(queue, events)))
}

pub(super) fn mq_timedsend(
    cx: &mut Context<'_>,
    fd: Fd,
    _: Address,
    _: usize,
    _: u32,
    until: Ptr<Timespec>,
) -> Handled {
    transfer_queue_message(cx, fd, WRITABLE, until)
}

pub(super) fn mq_timedreceive(
    cx: &mut Context<'_>,
    fd: Fd,
    _: Address,
    _: usize,
    _: Address,
    until: Ptr<Timespec>,
) -> Handled {
    transfer_queue_message(cx, fd, READABLE, until)
}
