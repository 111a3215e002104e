//! Syscalls that create and end threads and processes, and that wait for children.

use super::time::{ResourceUsage, resource_usage};
use super::{Action, Closing, Context, Fd, Handled, PathPtr, fail, futex, ok};
use crate::node::{Interruption, Wait, WaitKey};
use crate::ptrace::{Address, Ptr, SignalInfo};
use rustix::io::Errno;

pub(super) fn clone(cx: &mut Context<'_>, flags: u64) -> Handled {
    let has = |flag: i32| flags & flag as u64 != 0;
    if has(libc::CLONE_UNTRACED) {
        return cx.refuse("clone(CLONE_UNTRACED)", Errno::PERM);
    } else if has(libc::CLONE_THREAD) && !has(libc::CLONE_FILES) {
        return cx.refuse("a thread with its own descriptor table", Errno::INVAL);
    } else if cx.node.threads.len() >= cx.node.boot.limits.processes as usize {
        return cx.refuse("clone beyond the node's limit of processes", Errno::AGAIN);
    }
    cx.node.thread_mut(cx.tid).clone_flags = flags;
    Ok(Action::PassThrough)
}

pub(super) fn clone3(cx: &mut Context<'_>, arguments: Ptr<u64>, _: usize) -> Handled {
    clone(cx, cx.tracee.read(arguments)?)
}

pub(super) fn fork(cx: &mut Context<'_>) -> Handled {
    clone(cx, 0)
}

pub(super) fn vfork(cx: &mut Context<'_>) -> Handled {
    clone(cx, (libc::CLONE_VM | libc::CLONE_VFORK) as u64)
}

pub(super) fn unshare(cx: &mut Context<'_>, flags: i32) -> Handled {
    if flags & libc::CLONE_FILES != 0 && cx.node.processes[&cx.pid].threads.len() > 1 {
        return cx.refuse("a thread with its own descriptor table", Errno::INVAL);
    }
    cx.node.has_rare_setting = true;
    Ok(Action::PassThrough)
}

/// `execve` is trapped so that the tracer knows that the process's other threads are about to
/// exit, and which descriptors are about to be closed.
pub(super) fn execve(cx: &mut Context<'_>, _: PathPtr, _: Address, _: Address) -> Handled {
    let process = &cx.node.processes[&cx.pid];
    let closing = Closing::of(cx.node, cx.pid, |fd| process.closes_on_exec(fd));
    cx.node.thread_mut(cx.tid).closing = closing;
    cx.node.read_counters(cx.pid);
    Ok(Action::PassThrough)
}

pub(super) fn execveat(
    cx: &mut Context<'_>,
    _: Fd,
    path: PathPtr,
    arguments: Address,
    environment: Address,
) -> Handled {
    execve(cx, path, arguments, environment)
}

pub(super) fn exit_group(cx: &mut Context<'_>, _: i32) -> Handled {
    cx.node.prepare_exit(cx.pid);
    Ok(Action::ExitProcess)
}

pub(super) fn exit(cx: &mut Context<'_>, code: i32) -> Handled {
    if cx.tid != cx.pid {
        return Ok(Action::ExitThread);
    } else if cx.node.processes[&cx.pid].threads.len() == 1 {
        return exit_group(cx, code);
    }
    // The tracer accesses a process's descriptors through the thread group leader, so the leader's
    // exit is postponed until the other threads have exited. Clearing its `clear_child_tid` word
    // lets `pthread_join` return meanwhile.
    let scratch = cx.tracee.scratch().cast::<u64>();
    cx.tracee.execute(libc::SYS_prctl, &[libc::PR_GET_TID_ADDRESS as u64, scratch.raw()])?;
    cx.tracee.write_optional(Ptr::new(cx.tracee.read(scratch)?), &0_u32)?;
    futex::wake_after_exit(cx.node);
    Ok(Action::Suspend)
}

fn wait_for_child(cx: &Context<'_>, options: i32) -> Handled {
    if options & libc::WNOHANG != 0 {
        return cx.timed_out(0);
    }
    Ok(Action::Block(Wait::new(Interruption::Restartable).on(WaitKey::Child)))
}

pub(super) fn wait4(
    cx: &mut Context<'_>,
    _: i32,
    _: Ptr<i32>,
    options: i32,
    usage: Ptr<ResourceUsage>,
) -> Handled {
    let pid = cx.execute(cx.call.with(2, (options | libc::WNOHANG) as u64))?;
    if pid == 0 {
        return wait_for_child(cx, options);
    }
    cx.tracee.write_optional(usage, &resource_usage(0))?;
    ok(pid)
}

pub(super) fn waitid(
    cx: &mut Context<'_>,
    kind: u32,
    id: i32,
    into: Ptr<SignalInfo>,
    options: i32,
    usage: Ptr<ResourceUsage>,
) -> Handled {
    let into = if into.is_null() { cx.tracee.scratch().cast() } else { into };
    cx.execute(cx.call.with(2, into.raw()).with(3, (options | libc::WNOHANG) as u64))?;
    if cx.tracee.read(into)?.pid != 0 {
        cx.tracee.write_optional(usage, &resource_usage(0))?;
        return ok(0);
    }
    if kind == libc::P_PIDFD
        && options & libc::WNOHANG == 0
        && matches!(cx.file(Fd(id))?, crate::node::File::Stream { nonblocking: true, .. })
    {
        return fail(Errno::AGAIN);
    }
    wait_for_child(cx, options)
}
