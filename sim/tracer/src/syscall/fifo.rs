//! Emulates `open` on a FIFO, which blocks until the other end is opened too.

use super::{Action, Context, Fd, Handled, PathPtr, ok};
use crate::node::{Interruption, Wait, WaitKey};
use crate::ptrace::Failure;
use rustix::fs::{Mode, OFlags, fcntl_getfl, fcntl_setfl};
use rustix::io::Errno;
use rustix::pipe::{PipeFlags, SpliceFlags, pipe_with, tee};
use std::os::fd::{AsRawFd, OwnedFd};

/// How often the FIFO had been opened for writing (`fifo_writers`) when a reader blocked in `open`.
struct WritersSeen(u64);

pub(super) fn open(
    cx: &mut Context<'_>,
    directory: Fd,
    path: PathPtr,
    flags: i32,
    inode: u64,
) -> Handled {
    let mode = flags & libc::O_ACCMODE;
    let blocks = flags & (libc::O_NONBLOCK | libc::O_PATH) == 0 && mode != libc::O_RDWR;
    let writers = cx.node.fifo_writers.get(&inode).copied().unwrap_or(0);
    let wait = || Ok(Action::Block(Wait::new(Interruption::Restartable).on(WaitKey::Fifo)));
    let seen = cx.progress.state.as_ref().and_then(|state| state.downcast_ref::<WritersSeen>());
    let has_waited = seen.is_some();
    // `fifo_writers` does not count the writers on other nodes.
    let has_remote_writer = match &cx.progress.held {
        Some(reader) if cx.node.polls_shared_mounts => has_writer(reader)?,
        _ => false,
    };
    if seen.is_some_and(|seen| seen.0 == writers) && !has_remote_writer {
        return wait();
    }
    let arguments = [directory.0 as u64, path.0.raw(), (flags | libc::O_NONBLOCK) as u64, 0];
    let fd = match cx.tracee.execute(libc::SYS_openat, &arguments) {
        Err(Failure::Errno(Errno::NXIO)) if blocks => return wait(),
        result => Fd(result? as i32),
    };
    let file = cx.copy(fd)?;
    cx.node.scheduler.wake(WaitKey::Fifo);
    if mode != libc::O_RDONLY {
        cx.node.fifo_writers.insert(inode, writers + 1);
    } else if blocks && !has_waited && !has_writer(&file)? {
        // The tracer holds the read end while the thread waits, so that the program has no extra
        // descriptor if a signal interrupts `open`.
        cx.tracee.execute(libc::SYS_close, &[fd.0 as u64])?;
        cx.progress.held = Some(file);
        cx.progress.state = Some(Box::new(WritersSeen(writers)));
        return wait();
    } else if has_waited {
        // Linux reports `POLLHUP` to a reader only if a writer had the FIFO open at the same time.
        // The program's descriptor is new, so briefly open the FIFO for writing.
        let again = format!("/proc/self/fd/{}", file.as_raw_fd());
        rustix::fs::open(
            again,
            OFlags::WRONLY | OFlags::NONBLOCK | OFlags::CLOEXEC,
            Mode::empty(),
        )?;
    }
    if flags & libc::O_NONBLOCK == 0 {
        fcntl_setfl(&file, fcntl_getfl(&file)? - OFlags::NONBLOCK)?;
    }
    ok(fd.0)
}

/// Returns true if a FIFO is open for writing or contains unread data.
fn has_writer(reader: &OwnedFd) -> Result<bool, Failure> {
    let (_sink, writer) = pipe_with(PipeFlags::CLOEXEC)?;
    Ok(tee(reader, &writer, 1, SpliceFlags::NONBLOCK) != Ok(0))
}
