//! Lets a sender wait for room in the send buffer of a stream, instead of overflowing it.

use super::{Context, Node};
use crate::base::ids::NodeId;

impl<N: Node> Context<'_, N> {
    /// Returns true, once, if the handler's `Input::Session` stands for a call of `on_writable`.
    pub(crate) fn take_writable_input(&mut self) -> bool {
        std::mem::take(&mut self.env.is_writable_input)
    }

    /// Returns how many more messages fit in the send buffer of the stream to `peer`, which holds
    /// `network.stream.buffer` unacknowledged messages. One more would break the session.
    ///
    /// All messages that this handler has sent to `peer` count. The result is 0 from the moment a
    /// session breaks until [`Node::on_session`] reports that, and `usize::MAX` where there is no
    /// buffer: on datagram links, and to the node itself.
    ///
    /// ```
    /// use squall_engine::ids::NodeId;
    /// use squall_engine::node::{Context, Never, Node};
    /// use std::collections::VecDeque;
    ///
    /// struct Uploader {
    ///     chunks: VecDeque<u64>,
    /// }
    ///
    /// impl Node for Uploader {
    ///     type Message = u64;
    ///     type Timer = Never;
    ///
    ///     fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, count: u64) {
    ///         self.chunks.extend(0..count);
    ///         self.on_writable(cx, from);
    ///     }
    ///
    ///     fn on_writable(&mut self, cx: &mut Context<'_, Self>, peer: NodeId) {
    ///         while cx.send_capacity(peer) > 0 {
    ///             let Some(chunk) = self.chunks.pop_front() else { return };
    ///             cx.send(peer, chunk);
    ///         }
    ///         cx.notify_when_writable(peer);
    ///     }
    /// }
    /// ```
    #[must_use]
    pub fn send_capacity(&mut self, peer: NodeId) -> usize {
        match &self.env.send_buffers {
            Some(buffers) if peer != self.env.id => {
                buffers.room(self.env.id, peer).saturating_sub(self.out.staged_sends(peer))
            }
            Some(_) | None => usize::MAX,
        }
    }

    /// Requests one call of [`Node::on_writable`], as soon as this handler is done and the send
    /// buffer of the stream to `peer` has room. Requests that are pending for the same peer are
    /// merged, and a crash cancels them.
    pub fn notify_when_writable(&mut self, peer: NodeId) {
        if let Some(side_channel) = self.out.side_channel()
            && !side_channel.writable_requests.contains(&peer)
        {
            side_channel.writable_requests.push(peer);
        }
    }
}
