//! Gives tasks the simulated disk of their node.

#![expect(unsafe_code, reason = "tasks reach the handler's context through a scoped pointer")]

use crate::current::{self, Stop};
use crate::process::{self, Handler};
use crate::system::{AMBIENT, Ambient};
use squall::engine::embedding::with_scratch_disk;
use squall::engine::misuse::blame_protocol;
use squall::prelude::DiskAccess;
use std::cell::Cell;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::ptr::NonNull;
use tokio::sync::oneshot;

thread_local! {
    /// The context that [`lend_context`] has borrowed, unless [`with_disk`] is using it.
    static CONTEXT: Cell<Option<NonNull<()>>> = const { Cell::new(None) };
}

/// Lets the tasks that `run` polls use the disk of `cx`.
pub(crate) fn lend_context<R>(cx: &mut Handler<'_>, run: impl FnOnce() -> R) -> R {
    struct Loan;
    impl Drop for Loan {
        fn drop(&mut self) {
            CONTEXT.set(None);
        }
    }
    CONTEXT.set(Some(NonNull::from(cx).cast()));
    let _loan = Loan;
    run()
}

/// Calls `access` with the disk of the current node. The disk keeps its files, logs and slots
/// through a crash, but a power loss can take the changes that were not synced.
///
/// A sync in `access` blocks the whole node, as it would block a runtime's only thread.
/// [`sync_disk`] lets the other tasks continue.
///
/// ```
/// async fn increment() -> std::io::Result<u64> {
///     let count = squall_tokio::with_disk(|disk| disk.slot::<u64>("count").read());
///     let count = count.unwrap_or(0) + 1;
///     squall_tokio::with_disk(|disk| disk.slot("count").write(&count));
///     squall_tokio::sync_disk().await?;
///     Ok(count)
/// }
/// ```
///
/// The destructors that run after a crash get an empty disk, which is then discarded.
///
/// # Panics
/// Panics outside a node, and within `access`.
#[track_caller]
pub fn with_disk<R>(access: impl FnOnce(DiskAccess<'_>) -> R) -> R {
    let process = current::process();
    if process.is_stopped() {
        let roster = process.machine.borrow().roster.clone();
        return with_scratch_disk(&roster, access);
    }
    let pointer = blame_protocol(|| CONTEXT.take().expect("calls of `with_disk` cannot be nested"));
    // SAFETY: `lend_context` has the only borrow of the context for as long as the pointer is set,
    // and does not use it. Taking the pointer keeps a nested call from creating a second reference.
    let cx = unsafe { pointer.cast::<Handler<'_>>().as_mut() };
    let result = catch_unwind(AssertUnwindSafe(|| {
        // What the tasks have written to sockets leaves before this access.
        process::send_packets(&process, cx);
        access(cx.disk())
    }));
    let (monotonic, wall) = process::read_clocks(cx);
    AMBIENT.set(AMBIENT.get().map(|ambient| Ambient { monotonic, wall, ..ambient }));
    process.machine.borrow_mut().stack.set_time(monotonic);
    process.wake_waiters();
    CONTEXT.set(Some(pointer));
    result.unwrap_or_else(|payload| {
        process.stop(Stop::Unwind(payload));
        resume_unwind(Box::new(()))
    })
}

/// Waits until all earlier changes to the disk of the current node are durable.
///
/// # Errors
/// Returns an error if a fault makes the sync fail. Those changes then never become durable.
pub async fn sync_disk() -> io::Result<()> {
    let (sender, receiver) = oneshot::channel();
    let ticket = with_disk(|mut disk| disk.begin_sync());
    current::process().syncs.borrow_mut().insert(ticket, sender);
    receiver.await.map_err(io::Error::other)?.map_err(io::Error::other)
}
