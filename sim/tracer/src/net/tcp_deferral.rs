//! The mechanisms that make TCP wait: Nagle's algorithm, the delayed ACKs that it depends on,
//! `TCP_CORK`, `MSG_MORE` and `TCP_DEFER_ACCEPT`.

use super::socket::{IN, Owner, State};
use super::{MSS, SECOND, SegmentKind, SocketId, Stack, TapEvent};
use std::mem::take;

/// How long `TCP_CORK` holds a partial segment (tcp(7)).
const CORK_TIMEOUT: u64 = SECOND / 5;
/// Linux's shortest delayed-ACK timeout (`TCP_ATO_MIN`).
const ACK_TIMEOUT: u64 = SECOND / 25;

/// The data and the ACK that a connection is delaying, with their deadlines.
#[derive(Clone, Debug, Default)]
pub(super) struct Deferral {
    /// Written bytes that have not been passed to the `Sender` yet. Always less than one segment.
    held: Vec<u8>,
    /// The time at which `TCP_CORK` releases `held`, or `TCP_DEFER_ACCEPT` releases the connection.
    pub(super) deadline: Option<u64>,
    /// The sequence number at which the latest partial segment ends.
    partial_end: u64,
    /// Linux's "ping-pong mode": the program recently replied to data immediately, so ACKs are
    /// delayed in the hope that the next reply can carry them.
    pub(super) is_interactive: bool,
    /// The deadline of a delayed ACK to a peer that uses Nagle's algorithm.
    pub(super) ack_deadline: Option<u64>,
}

impl Deferral {
    pub(super) fn held(&self) -> usize {
        self.held.len()
    }
}

/// Rounds the seconds of `TCP_DEFER_ACCEPT` up to the time of a SYN-ACK retransmission, as Linux
/// does.
pub(crate) fn round_accept_delay(seconds: i32) -> u64 {
    let (mut total, mut interval) = (0, 1);
    while total < seconds.clamp(0, 3600) as u64 {
        (total, interval) = (total + interval, (interval * 2).min(120));
    }
    total * SECOND
}

impl Stack {
    /// Passes written bytes to the sender, except for a partial segment that must wait. As in
    /// Linux, Nagle's algorithm holds a partial segment only while an earlier one is in flight.
    pub(super) fn queue_bytes(&mut self, id: SocketId, bytes: &[u8], more: bool) {
        self.tap.record(id, || TapEvent::Sent(bytes.to_vec()));
        let socket = &mut self.sockets[id];
        let (deferral, sender) = (&mut socket.deferral, &mut socket.sender);
        let is_corked = more || socket.options.cork;
        let must_wait =
            is_corked || !socket.options.no_delay && sender.acknowledged() < deferral.partial_end;
        let partial = (deferral.held.len() + bytes.len()) % MSS;
        let kept = if must_wait { partial } else { 0 };
        if kept <= bytes.len() {
            let (sent, kept) = bytes.split_at(bytes.len() - kept);
            sender.write(&deferral.held);
            sender.write(sent);
            (deferral.held, deferral.deadline) = (kept.to_vec(), None);
        } else {
            deferral.held.extend_from_slice(bytes);
        }
        if partial > kept {
            deferral.partial_end = sender.written();
        }
        if is_corked && kept > 0 {
            deferral.deadline.get_or_insert(self.now + CORK_TIMEOUT);
        } else {
            deferral.deadline = None;
        }
        deferral.is_interactive |=
            socket.receiver.next() > 0 && self.now - socket.receiver.last_arrival < ACK_TIMEOUT;
        socket.was_unwritable |= !socket.is_writable();
        self.request_output(id);
        self.schedule(id);
    }

    /// Sends the held bytes of a socket, as setting `TCP_NODELAY` or clearing `TCP_CORK` does.
    pub(crate) fn push(&mut self, id: SocketId) {
        self.release_held_bytes(id);
        self.deliver_loopback();
    }

    pub(super) fn release_held_bytes(&mut self, id: SocketId) {
        let socket = &mut self.sockets[id];
        if socket.deferral.held.is_empty() {
            return;
        }
        socket.sender.write(&take(&mut socket.deferral.held));
        (socket.deferral.partial_end, socket.deferral.deadline) = (socket.sender.written(), None);
        socket.was_unwritable |= !socket.is_writable();
        self.request_output(id);
        self.schedule(id);
    }

    /// Sends the bytes that Nagle's algorithm holds, if the ACK that they wait for has arrived.
    pub(super) fn resume_nagle(&mut self, id: SocketId) {
        let socket = &self.sockets[id];
        let deferral = &socket.deferral;
        if deferral.deadline.is_none() && socket.sender.acknowledged() >= deferral.partial_end {
            self.release_held_bytes(id);
        }
    }

    /// Schedules the ACK of data from a peer that uses Nagle's algorithm. Only such a peer can
    /// observe when an ACK arrives, so only these ACKs follow Linux's timing.
    pub(super) fn acknowledge_promptly(&mut self, id: SocketId) {
        let deferral = &mut self.sockets[id].deferral;
        if deferral.is_interactive {
            let delay = ACK_TIMEOUT.min(self.settings.retransmit / 5 * 3);
            deferral.ack_deadline.get_or_insert(self.now + delay);
        } else {
            self.request_ack(id, true);
        }
    }

    /// Sets `TCP_QUICKACK`. Enabling it sends any delayed ACK, so the delayed-ACK timer calls this
    /// function too.
    pub(crate) fn set_quick_ack(&mut self, id: SocketId, is_enabled: bool) {
        let socket = &mut self.sockets[id];
        socket.deferral.is_interactive = !is_enabled;
        if is_enabled && socket.state == State::Open && socket.deferral.ack_deadline.is_some() {
            self.send_control(id, SegmentKind::Ack);
        }
        self.schedule(id);
        self.deliver_loopback();
    }

    /// Adds a newly established connection to its listener's accept queue. With `TCP_DEFER_ACCEPT`,
    /// this is postponed until data arrives or the delay expires.
    pub(super) fn offer_connection(&mut self, id: SocketId, listener: SocketId) {
        let socket = &mut self.sockets[id];
        match socket.options.accept_delay {
            0 => self.queue_connection(id, listener),
            delay => socket.deferral.deadline = Some(self.now + delay),
        }
    }

    /// Moves a connection that `TCP_DEFER_ACCEPT` is delaying to its listener's accept queue.
    pub(super) fn end_accept_delay(&mut self, id: SocketId) {
        let socket = &mut self.sockets[id];
        if let Owner::Listener(listener) = socket.owner
            && socket.deferral.deadline.take().is_some()
        {
            self.queue_connection(id, listener);
            self.schedule(id);
        }
    }

    pub(super) fn expire_deferral(&mut self, id: SocketId) {
        self.end_accept_delay(id);
        self.release_held_bytes(id);
    }

    fn queue_connection(&mut self, id: SocketId, listener: SocketId) {
        self.sockets[listener].accept_queue.push_back(id);
        self.notify(listener, IN);
    }
}
