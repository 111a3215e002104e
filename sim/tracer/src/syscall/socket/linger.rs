//! The `close` of a TCP socket that has `SO_LINGER` with a timeout.

use super::Socket;
use crate::net::SocketId;
use crate::node::{File, Interruption, Object, Wait, WaitKey};
use crate::syscall::{Action, Context, Fd, Handled, ok};

/// Returns the socket that `fd` refers to and its `SO_LINGER` timeout, if that option is set.
pub(in crate::syscall) fn find_lingering(cx: &mut Context<'_>, fd: Fd) -> Option<(SocketId, u64)> {
    if !cx.node.network.uses_linger {
        return None;
    }
    let File::Emulated(id) = cx.file(fd).ok()? else { return None };
    let Object::Socket(Socket::Inet(inet)) = cx.description(id).ok()?.object else { return None };
    Some((inet.id, cx.node.network.options(inet.id).linger?))
}

/// Closes a descriptor of `socket`. If that was the last one, blocks until the peer has
/// acknowledged everything or `timeout` has passed, even if the socket is non-blocking.
pub(in crate::syscall) fn close_lingering(
    cx: &mut Context<'_>,
    socket: SocketId,
    timeout: u64,
) -> Handled {
    cx.execute_original()?;
    cx.node.poll_kernel();
    cx.deadline_after(Some(timeout));
    wait(cx, socket)
}

/// Continues a blocked `close`. Returns `None` if the current call has not blocked.
pub(in crate::syscall) fn resume_close(cx: &mut Context<'_>) -> Option<Handled> {
    let socket = cx.progress.state.take()?.downcast::<SocketId>().ok()?;
    Some(wait(cx, *socket))
}

fn wait(cx: &mut Context<'_>, socket: SocketId) -> Handled {
    let deadline = cx.deadline_at(None);
    if cx.has_expired(deadline) || !cx.node.network.is_flushing(socket) {
        return ok(0);
    }
    cx.progress.state = Some(Box::new(socket));
    // The descriptor is already closed, so the call must neither restart nor fail.
    Ok(Action::Block(Wait::new(Interruption::Never).until(deadline).on(WaitKey::Activity)))
}
