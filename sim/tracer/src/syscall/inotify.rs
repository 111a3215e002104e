//! inotify. The kernel implements it, and the tracer removes what depends on the host or on other
//! nodes.

use super::{Action, Context, Fd, Handled, PathPtr, ok, stream};
use crate::ptrace::{Buffers, Failure};
use rustix::io::Errno;

/// The size of `struct inotify_event` without its name, and the offsets of two of its fields.
const EVENT_SIZE: usize = 16;
const COOKIE_OFFSET: usize = 8;
const NAME_SIZE_OFFSET: usize = 12;

/// The state of a thread that is blocked in [`read`].
struct Reading;

pub(super) fn inotify_init(cx: &mut Context<'_>) -> Handled {
    execute_within_host_limit(cx, Errno::MFILE, "fs.inotify.max_user_instances")
}

pub(super) fn inotify_init1(cx: &mut Context<'_>, _: u32) -> Handled {
    inotify_init(cx)
}

/// Executes the syscall, and warns if it fails with `errno`. That error means that the host's
/// `limit`, which all nodes share, has been reached.
fn execute_within_host_limit(cx: &mut Context<'_>, errno: Errno, limit: &str) -> Handled {
    match cx.execute_original() {
        Err(Failure::Errno(failed)) if failed == errno => {
            cx.refuse(format!("inotify beyond the host's {limit}"), errno)
        }
        result => result.and_then(ok),
    }
}

/// Adds a watch. A watch on a host file reports nothing, because the node cannot change that file
/// and must not see accesses by other nodes or by the host.
pub(super) fn inotify_add_watch(cx: &mut Context<'_>, _: Fd, path: PathPtr, mask: u32) -> Handled {
    let flags = if mask & libc::IN_DONT_FOLLOW != 0 { libc::AT_SYMLINK_NOFOLLOW } else { 0 };
    // The first field of `struct stat` is the device.
    let device = cx.tracee.scratch().cast::<u64>();
    let arguments = [libc::AT_FDCWD as u64, path.0.raw(), device.raw(), flags as u64];
    let is_host_file = match cx.tracee.execute(libc::SYS_newfstatat, &arguments) {
        Ok(_) => {
            let device = cx.tracee.read(device)?;
            cx.node.poll_if_shared(device);
            !cx.node.storage.is_node_volume(device)
        }
        Err(Failure::Errno(_)) => false,
        Err(failure) => return Err(failure),
    };
    if is_host_file && mask & libc::IN_ALL_EVENTS != 0 {
        // Request only `IN_UNMOUNT`, which every watch gets anyway. An empty mask is invalid.
        let mask = mask & !libc::IN_ALL_EVENTS | libc::IN_UNMOUNT;
        cx.call = cx.call.with(2, mask.into());
    }
    execute_within_host_limit(cx, Errno::NOSPC, "fs.inotify.max_user_watches")
}

pub(super) fn is_reading(cx: &Context<'_>) -> bool {
    cx.progress.state.as_ref().is_some_and(|state| state.is::<Reading>())
}

/// Reads events, and renumbers the cookies of renames, which the kernel counts for the whole host.
pub(super) fn read(cx: &mut Context<'_>, fd: Fd, buffers: &Buffers, flags: i32) -> Handled {
    cx.progress.state = Some(Box::new(Reading));
    let count = match stream::receive(cx, fd, buffers, flags, true)? {
        Action::PassThrough => cx.execute_original()?,
        Action::Return(count) => count,
        other => return Ok(other),
    };
    let mut bytes = cx.tracee.gather(buffers, 0, count.max(0) as usize)?;
    let mut offset = 0;
    while let Some(event) = bytes.get_mut(offset..offset + EVENT_SIZE) {
        let field = |at: usize| bytemuck::pod_read_unaligned::<u32>(&event[at..at + 4]);
        let (cookie, name_size) = (field(COOKIE_OFFSET), field(NAME_SIZE_OFFSET));
        if cookie != 0 {
            let next = cx.node.inotify_cookies.len() as u32 + 1;
            let cookie = *cx.node.inotify_cookies.entry(cookie).or_insert(next);
            event[COOKIE_OFFSET..][..4].copy_from_slice(&cookie.to_ne_bytes());
        }
        offset += EVENT_SIZE + name_size as usize;
    }
    cx.tracee.scatter(buffers, 0, &bytes)?;
    ok(count)
}
