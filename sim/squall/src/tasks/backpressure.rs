//! Sends that wait for room in the send buffer of a stream.
//!
//! Invariant: the waiting sends to one peer are performed in the order in which they began.

use super::channel::{self, OneshotSender};
use super::waits::{Awaited, Waiting};
use super::{Handle, Message, TaskNode};
use squall_engine::ids::NodeId;
use squall_engine::node::Context;
use std::future::poll_fn;
use std::pin::Pin;

/// A message that waits for room, and the sender that wakes its task.
pub(super) struct BlockedSend<M> {
    message: M,
    done: OneshotSender<()>,
}

impl<M: Message> Handle<M> {
    /// Sends a message as soon as the send buffer of the stream to `to` has room for it, so that
    /// it never exceeds `network.stream.buffer`. On datagram links it does not wait. If the future
    /// is dropped while it waits for room, the message is not sent.
    ///
    /// A session can still break, by a timeout or a crash, and then loses the messages in its
    /// buffer. [`Handle::session`] reports that. Waiting messages go into the next session.
    ///
    /// ```
    /// use squall::prelude::*;
    ///
    /// async fn upload(cx: &squall::Handle<u64>, peer: NodeId) {
    ///     for chunk in 0..10_000 {
    ///         cx.send_when_writable(peer, chunk).await;
    ///     }
    /// }
    /// # let _ = upload;
    /// ```
    #[track_caller]
    pub fn send_when_writable(&self, to: NodeId, message: M) -> impl Future<Output = ()> {
        let mut waiting = Waiting::new(Awaited::StreamRoom(to));
        async move {
            let (done, mut receiver) = channel::oneshot();
            self.with_state(|state| {
                let queue = state.blocked_sends.entry(to).or_default();
                queue.push_back(BlockedSend { message, done });
            });
            self.queue_flush(to);
            let sent = poll_fn(|cx| waiting.track(Pin::new(&mut receiver).poll(cx))).await;
            sent.expect("a blocked send stays queued while it is awaited");
        }
    }

    /// Queues a command that performs the blocked sends to `to` for which there is room.
    pub(super) fn queue_flush(&self, to: NodeId) {
        let handle = self.clone();
        self.with_context(move |cx| handle.flush(cx, to));
    }

    fn flush(&self, cx: &mut Context<'_, TaskNode<M>>, to: NodeId) {
        while self.with_state(|state| state.blocked_sends.get(&to).is_some_and(|it| !it.is_empty()))
        {
            if cx.send_capacity(to) == 0 {
                return cx.notify_when_writable(to);
            }
            let next = self.with_state(|state| state.blocked_sends.get_mut(&to)?.pop_front());
            if let Some(BlockedSend { message, done }) = next
                && done.try_send(()).is_ok()
            {
                cx.send(to, message);
            }
        }
    }
}
