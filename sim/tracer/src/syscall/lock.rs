//! `flock` and `fcntl` record locks. The kernel manages the locks, and a blocked thread retries
//! whenever a lock may have been released.

use super::{Action, Context, Fd, Handled, fail, ok};
use crate::arch::Call;
use crate::node::{Interruption, Tid, Wait, WaitKey};
use crate::ptrace::{Failure, Ptr, plain_struct};
use rustix::io::Errno;

plain_struct! {
    /// `struct flock`.
    pub(super) struct RecordLock { request: [u64; 3], pid: i32, padding: i32 }
}

/// The state of a thread that waits for a record lock: the process that holds the lock.
struct LockHolder(Tid);

/// Executes the non-blocking lock syscall `call`. If another process holds the lock and `waits` is
/// set, blocks the thread.
fn try_lock(cx: &mut Context<'_>, call: Call, waits: bool) -> Handled {
    match cx.execute(call) {
        Err(Failure::Errno(Errno::AGAIN)) if waits => {
            Ok(Action::Block(Wait::new(Interruption::Restartable).on(WaitKey::Locks)))
        }
        Err(Failure::Errno(Errno::AGAIN)) => cx.would_block(),
        result => {
            cx.node.scheduler.wake(WaitKey::Locks);
            result.and_then(ok)
        }
    }
}

pub(super) fn flock(cx: &mut Context<'_>, _: Fd, operation: i32) -> Handled {
    let call = cx.call.with(1, (operation | libc::LOCK_NB) as u64);
    try_lock(cx, call, operation & libc::LOCK_NB == 0)
}

pub(super) fn set_record_lock(
    cx: &mut Context<'_>,
    fd: Fd,
    command: i32,
    lock: Ptr<RecordLock>,
) -> Handled {
    let immediate = match command {
        libc::F_SETLKW => libc::F_SETLK,
        libc::F_OFD_SETLKW => libc::F_OFD_SETLK,
        other => other,
    };
    let action = try_lock(cx, cx.call.with(1, immediate as u64), immediate != command)?;
    if command == libc::F_SETLKW && matches!(action, Action::Block(_)) {
        let query = cx.tracee.scratch().cast();
        cx.tracee.write(query, &cx.tracee.read(lock)?)?;
        cx.tracee.execute(libc::SYS_fcntl, &[fd.0 as u64, libc::F_GETLK as u64, query.raw()])?;
        let holder = Tid(cx.tracee.read(query)?.pid);
        if would_deadlock(cx, holder) {
            return fail(Errno::DEADLK);
        }
        cx.progress.state = Some(Box::new(LockHolder(holder)));
    }
    Ok(action)
}

/// Returns true if `holder` waits, directly or through other processes, for a record lock that the
/// calling process holds.
fn would_deadlock(cx: &Context<'_>, holder: Tid) -> bool {
    let waiters = cx.node.scheduler.waiting_for(WaitKey::Locks);
    let next = |pid: &Tid| {
        let threads = waiters.iter().filter(|tid| !cx.node.scheduler.is_woken(**tid));
        let mut threads = threads.map(|tid| &cx.node.threads[tid]).filter(|it| it.pid == *pid);
        threads.find_map(|it| Some(it.progress.state.as_ref()?.downcast_ref::<LockHolder>()?.0))
    };
    std::iter::successors(Some(holder), next).take(waiters.len() + 1).any(|pid| pid == cx.pid)
}
