//! Syscalls that close or replace descriptors, or change their flags.

use super::{Action, Closing, Context, Fd, Handled, diagnostics, fail, lock, ok, socket};
use crate::node::{File, Object, RegularFile};
use crate::ptrace::{Address, Failure};
use crate::storage::FileKey;
use rustix::io::Errno;

pub(super) fn close(cx: &mut Context<'_>, fd: Fd) -> Handled {
    if let Some(result) = socket::resume_close(cx) {
        return result;
    }
    let lingering = socket::find_lingering(cx, fd);
    let action = release(cx, fd)?;
    lingering.map_or(Ok(action), |(id, timeout)| socket::close_lingering(cx, id, timeout))
}

/// Prepares for a syscall that closes `fd`.
fn release(cx: &mut Context<'_>, fd: Fd) -> Handled {
    Closing::of_one(cx.node, cx.pid, fd).apply(cx.node, cx.pid);
    cx.node.forget_descriptors(cx.pid, fd..=fd);
    Ok(Action::PassThrough)
}

pub(super) fn close_range(cx: &mut Context<'_>, first: u32, last: u32, flags: u32) -> Handled {
    let fd = |number: u32| Fd(i32::try_from(number).unwrap_or(i32::MAX));
    // With `CLOSE_RANGE_CLOEXEC` or an unknown flag, nothing is closed.
    if first <= last && flags & !libc::CLOSE_RANGE_UNSHARE == 0 {
        let range = fd(first)..=fd(last);
        Closing::of(cx.node, cx.pid, |fd| range.contains(&fd)).apply(cx.node, cx.pid);
        cx.node.forget_descriptors(cx.pid, range);
    }
    Ok(Action::PassThrough)
}

pub(super) fn dup2(cx: &mut Context<'_>, old: Fd, new: Fd) -> Handled {
    if old == new || cx.copy(old).is_err() { Ok(Action::PassThrough) } else { release(cx, new) }
}

/// Records a change to the status flags of an open file description. Other descriptors may share
/// that description, so all cached flags of kernel files are discarded.
fn set_flags(cx: &mut Context<'_>, fd: Fd, nonblocking: bool) -> Result<(), Failure> {
    if let File::Emulated(id) = cx.file(fd)? {
        cx.description(id)?.nonblocking = nonblocking;
        return Ok(());
    }
    for process in cx.node.processes.values_mut() {
        process.files.retain(|_, file| !matches!(file, File::Regular(_) | File::Stream { .. }));
    }
    Ok(())
}

pub(super) fn fcntl(cx: &mut Context<'_>, fd: Fd, command: i32, argument: u64) -> Handled {
    match command {
        libc::F_SETFL => {
            if argument as i32 & libc::O_ASYNC != 0 {
                enable_signals(cx, fd)?;
            }
            set_flags(cx, fd, argument as i32 & libc::O_NONBLOCK != 0)?;
        }
        libc::F_SETLK
        | libc::F_OFD_SETLK
        | libc::F_SETLKW
        | libc::F_OFD_SETLKW
        | libc::F_GETLK
        | libc::F_OFD_GETLK => {
            return lock::record_lock(cx, fd, command, Address::new(argument).cast());
        }
        // Leases are refused: breaking a lease blocks `open` for a time that is measured on the
        // host's clock.
        libc::F_SETLEASE => return cx.refuse("fcntl(F_SETLEASE)", Errno::INVAL),
        libc::F_NOTIFY => {
            // On a host directory, the kernel would report accesses by other nodes and the host.
            if let File::Regular(file) = cx.file(fd)?
                && !cx.node.storage.is_node_volume(file.device)
            {
                return cx.refuse("F_NOTIFY on a directory of the host", Errno::INVAL);
            }
            (cx.node.has_signal_driven_io, cx.node.has_rare_setting) = (true, true);
        }
        _ => {}
    }
    Ok(Action::PassThrough)
}

fn enable_signals(cx: &mut Context<'_>, fd: Fd) -> Result<(), Failure> {
    if let File::Emulated(_) = cx.file(fd)? {
        return cx.refuse("O_ASYNC on a network socket", Errno::INVAL);
    }
    cx.node.has_signal_driven_io = true;
    Ok(())
}

pub(super) fn ioctl(cx: &mut Context<'_>, fd: Fd, request: u32, argument: Address) -> Handled {
    match (libc::Ioctl::from(request), cx.file(fd)?) {
        (libc::FIONBIO, _) => set_flags(cx, fd, cx.tracee.read(argument.cast::<i32>())? != 0)?,
        (libc::FIOASYNC, _) if cx.tracee.read(argument.cast::<i32>())? != 0 => {
            enable_signals(cx, fd)?
        }
        (libc::FIOCLEX | libc::FIONCLEX | libc::FIOASYNC, _) => {}
        (libc::TCGETS | libc::TCGETS2, file)
            if !matches!(file, File::Emulated(_))
                && fd == diagnostics::STDERR
                && cx.tid == cx.pid =>
        {
            cx.node.observe_terminal_query(cx.pid);
        }
        // musl's test for a terminal is `TIOCGWINSZ`, so this must succeed on a fake terminal.
        (libc::TIOCGWINSZ, File::Regular(RegularFile { device, inode, .. }))
            if cx.node.sdk_files.is_terminal(FileKey { device, inode }, fd) =>
        {
            cx.tracee.write(argument.cast(), &[0_u16; 4])?;
            return ok(0);
        }
        (_, File::Emulated(id)) => {
            return match cx.description(id)?.object {
                Object::Socket(_) => socket::ioctl(cx, fd, request, argument),
                _ => fail(Errno::NOTTY),
            };
        }
        (0x8910..=0x89ff, File::Stream { is_socket: true, .. }) => {
            return socket::ioctl(cx, fd, request, argument);
        }
        _ => {}
    }
    Ok(Action::PassThrough)
}
