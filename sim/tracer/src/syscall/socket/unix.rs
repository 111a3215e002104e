//! Binding, connecting and accepting on Unix sockets, which the kernel implements.

use super::{address, wait_until};
use crate::ipc::Warning;
use crate::node::{Deadline, READABLE, WaitKey};
use crate::ptrace::Failure;
use crate::storage::OpenFile;
use crate::syscall::{Action, Context, Fd, Handled, fail, fs, ok};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::{Errno, ioctl_fionbio};
use rustix::net::sockopt::{Timeout, socket_acceptconn, socket_timeout};
use std::os::fd::OwnedFd;

/// Returns the path in a `sockaddr_un`, unless the address is abstract or unnamed.
fn path(name: &[u8]) -> Option<&[u8]> {
    if address::family(name) != Ok(libc::AF_UNIX) {
        return None;
    }
    name[2..].split(|byte| *byte == 0).next().filter(|path| !path.is_empty())
}

/// Fails with `ECONNREFUSED` if `name` is the path of a file outside the node's volumes, so that
/// the host's sockets are unreachable.
pub(super) fn check_destination(cx: &mut Context<'_>, name: &[u8]) -> Result<(), Failure> {
    let Some(path) = path(name) else { return Ok(()) };
    let stat = fs::stat_path(cx, Fd(libc::AT_FDCWD), path)?;
    cx.node.poll_if_shared(stat.st_dev);
    if cx.node.storage.is_node_volume(stat.st_dev) { Ok(()) } else { fail(Errno::CONNREFUSED) }
}

pub(super) fn bind(cx: &mut Context<'_>, name: &[u8]) -> Handled {
    if name.len() == 2 && address::family(name)? == libc::AF_UNIX {
        return autobind(cx, name);
    }
    let Some(path) = path(name) else { return Ok(Action::PassThrough) };
    cx.execute_original()?;
    fs::record_created(cx, path)?;
    let device = fs::stat_path(cx, Fd(libc::AT_FDCWD), path)?.st_dev;
    cx.node.poll_if_shared(device);
    ok(0)
}

/// Autobinds a socket to an abstract name of five hexadecimal digits; see unix(7). The node's seed
/// chooses the name, because the kernel's choice is not deterministic.
fn autobind(cx: &mut Context<'_>, family: &[u8]) -> Handled {
    loop {
        let name = [family, format!("\0{:05x}", cx.node.random.below(1 << 20)).as_bytes()].concat();
        let scratch = cx.tracee.scratch();
        cx.tracee.write_array(scratch, &name)?;
        match cx.execute(cx.call.with(1, scratch.raw()).with(2, name.len() as u64)) {
            Err(Failure::Errno(Errno::ADDRINUSE)) => {}
            // Autobinding a bound socket does nothing.
            Ok(_) | Err(Failure::Errno(Errno::INVAL)) => return ok(0),
            Err(failure) => return Err(failure),
        }
    }
}

/// Records the backlog for snapshots, since no socket option returns it.
pub(super) fn listen(cx: &mut Context<'_>, fd: Fd, backlog: u32) -> Handled {
    let key = OpenFile::new(cx.copy(fd)?)?.key();
    cx.node.unix_backlogs.insert(key, backlog);
    Ok(Action::PassThrough)
}

fn deadline(cx: &mut Context<'_>, copy: &OwnedFd, of: Timeout) -> Result<Option<Deadline>, Errno> {
    let timeout = socket_timeout(copy, of)?;
    Ok(cx.deadline_after(timeout.map(|time| time.as_nanos().try_into().unwrap_or(u64::MAX))))
}

pub(super) fn accept(cx: &mut Context<'_>, fd: Fd, nonblocking: bool) -> Handled {
    let copy = cx.copy(fd)?;
    if !socket_acceptconn(&copy)? {
        return Ok(Action::PassThrough);
    }
    let mut entry = [PollFd::new(&copy, PollFlags::IN)];
    if rustix::io::retry_on_intr(|| poll(&mut entry, Some(&Timespec::default())))? > 0 {
        cx.made_progress();
        return Ok(Action::PassThrough);
    }
    let deadline = deadline(cx, &copy, Timeout::Recv)?;
    if nonblocking || cx.has_expired(deadline) {
        return cx.would_block();
    }
    Ok(Action::Block(wait_until(deadline).on_descriptor(copy, READABLE)))
}

pub(super) fn connect(cx: &mut Context<'_>, fd: Fd, name: &[u8], nonblocking: bool) -> Handled {
    check_destination(cx, name).inspect_err(|_| {
        if path(name).is_some_and(|path| path.ends_with(b"/docker.sock")) {
            cx.node.warn(Warning::DockerSocket);
        }
    })?;
    let copy = cx.copy(fd)?;
    // No other thread can observe the temporary `O_NONBLOCK`, because none runs before the flag is
    // restored.
    ioctl_fionbio(&copy, true)?;
    let result = cx.execute_original();
    ioctl_fionbio(&copy, nonblocking)?;
    if !matches!(result, Err(Failure::Errno(Errno::AGAIN))) {
        return ok(result?);
    }
    let deadline = deadline(cx, &copy, Timeout::Send)?;
    if nonblocking || cx.has_expired(deadline) {
        return cx.would_block();
    }
    // The kernel reports no poll event when a listener's backlog has room again, so retry after any
    // activity.
    Ok(Action::Block(wait_until(deadline).on(WaitKey::Activity)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_pathname_addresses_have_a_path() {
        assert_eq!(path(b"\x01\0/run/a\0rest"), Some(&b"/run/a"[..]));
        assert_eq!(path(b"\x01\0unterminated"), Some(&b"unterminated"[..]));
        for name in [&b"\x01\0\0abstract"[..], b"\x01\0", b"\x01", b"\x02\0inet"] {
            assert_eq!(path(name), None);
        }
    }
}
