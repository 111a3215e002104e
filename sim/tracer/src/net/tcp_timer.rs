//! The timers of TCP: retransmission, probes, timeouts and TIME_WAIT.

use super::address::Binding;
use super::packet::ConnectionId;
use super::socket::{Owner, Socket, State, UNBOUND};
use super::stack::Tuple;
use super::{NetError, SECOND, SocketId, Stack};
use std::collections::{BTreeMap, VecDeque};

/// The duration of TIME_WAIT, and the FIN_WAIT2 timeout of a socket that the program has closed.
const LINGER: u64 = 60 * SECOND;

/// How long a socket that the program has closed keeps retransmitting, in nanoseconds. This equals
/// Linux's eight orphan retries.
const ORPHAN_TIMEOUT: u64 = 102_200_000_000;

/// The maximum number of SYN-ACK retransmissions (`net.ipv4.tcp_synack_retries`).
const SYN_ACK_RETRIES: u32 = 5;

/// The number of SYN retransmissions after which `connect` to an unreachable host fails. ARP gives
/// up after 3 s, which is the time of the second retransmission.
const ARP_FAILURE_RETRIES: u32 = 2;

#[derive(Clone, Debug)]
struct TimeWait {
    connection: ConnectionId,
    ack: u64,
    expiry: u64,
    binding: Binding,
}

/// The connections in TIME_WAIT. Such a connection only repeats its last ACK and occupies its
/// port. Entries expire lazily, so they need no timer.
#[derive(Clone, Debug, Default)]
pub(super) struct TimeWaits {
    /// The key begins with the local port, so that `bind` can look up entries by port.
    entries: BTreeMap<(u16, Tuple), TimeWait>,
    expiries: VecDeque<(u64, (u16, Tuple))>,
}

impl TimeWaits {
    pub(super) fn insert(&mut self, socket: &Socket, now: u64) {
        let key = (socket.local.port(), (socket.local, socket.remote()));
        let (connection, ack, expiry) =
            (socket.connection, socket.receiver.next() + 1, now + LINGER);
        self.entries
            .insert(key, TimeWait { connection, ack, expiry, binding: Binding::of(socket) });
        self.expiries.push_back((expiry, key));
    }

    pub(super) fn bindings(&self, port: u16) -> impl Iterator<Item = Binding> {
        let entries = self.entries.range((port, (UNBOUND, UNBOUND))..);
        entries.take_while(move |(key, _)| key.0 == port).map(|(_, entry)| entry.binding)
    }

    pub(super) fn final_ack(&self, tuple: Tuple, connection: ConnectionId) -> Option<u64> {
        let entry = self.entries.get(&(tuple.0.port(), tuple))?;
        (entry.connection == connection).then_some(entry.ack)
    }

    pub(super) fn tuples(&self) -> impl Iterator<Item = Tuple> {
        self.entries.keys().map(|(_, tuple)| *tuple)
    }

    pub(super) fn expire(&mut self, now: u64) {
        while let Some(&(expiry, key)) = self.expiries.front()
            && expiry <= now
        {
            self.expiries.pop_front();
            if self.entries.get(&key).is_some_and(|entry| entry.expiry == expiry) {
                self.entries.remove(&key);
            }
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timer {
    GiveUp,
    Retransmit,
    Keepalive,
    Deferral,
    Ack,
}

fn give_up_time(socket: &Socket, default_timeout: u64) -> Option<u64> {
    let timeout = match socket.owner {
        _ if socket.is_connecting() => socket.options.user_timeout?,
        Owner::Orphan { since } if socket.sender.is_finished() => {
            return Some(since.max(socket.last_heard) + LINGER);
        }
        Owner::Orphan { .. } => socket.options.user_timeout.unwrap_or(ORPHAN_TIMEOUT),
        _ => socket.options.user_timeout.unwrap_or(default_timeout),
    };
    Some(socket.sender.stalled_since?.saturating_add(timeout))
}

/// Returns true if an orphaned connection has passed its FIN_WAIT2 timeout. Linux would have freed
/// such a connection, but here a loopback connection has no such timer and so stays in the stack.
pub(super) fn has_timed_out_in_fin_wait(socket: &Socket, now: u64) -> bool {
    matches!(socket.owner, Owner::Orphan { .. })
        && socket.sender.is_finished()
        && give_up_time(socket, 0).is_some_and(|time| time <= now)
}

fn keepalive_time(socket: &Socket) -> Option<u64> {
    let options = &socket.options;
    if !options.keepalive || socket.state != State::Open || socket.sender.is_busy() {
        None
    } else if socket.keepalive_probes == 0 {
        Some(socket.last_heard + options.keepalive_idle)
    } else {
        Some(socket.last_keepalive + options.keepalive_interval)
    }
}

impl Stack {
    fn next_timer(&self, id: SocketId) -> Option<(u64, Timer)> {
        let socket = &self.sockets[id];
        let timers = [
            (socket.deferral.deadline, Timer::Deferral),
            (socket.deferral.ack_deadline, Timer::Ack),
            (give_up_time(socket, self.settings.timeout), Timer::GiveUp),
            (socket.sender.retransmit_at, Timer::Retransmit),
            (keepalive_time(socket), Timer::Keepalive),
        ];
        // An established loopback connection needs only the first two timers, because it loses no
        // segments. Loopback can lose only a SYN, when the listener's backlog is full.
        let count = if socket.is_reliable() && !socket.is_connecting() { 2 } else { timers.len() };
        timers.into_iter().take(count).filter_map(|(time, timer)| Some((time?, timer))).min()
    }

    /// Updates the socket's entry in the timer queue.
    pub(super) fn schedule(&mut self, id: SocketId) {
        let new = self.next_timer(id).map(|(time, _)| time);
        let old = std::mem::replace(&mut self.sockets[id].deadline, new);
        if old == new {
            return;
        }
        if let Some(old) = old {
            self.timers.remove(&(old, id));
        }
        if let Some(new) = new {
            self.timers.insert((new, id));
        }
    }

    pub(super) fn fire_timer(&mut self, id: SocketId) {
        match self.next_timer(id) {
            Some((time, timer)) if time <= self.now => match timer {
                Timer::GiveUp => self.end_connection(id, Some(NetError::TimedOut)),
                Timer::Retransmit => self.retransmit(id),
                Timer::Keepalive => self.keep_alive(id),
                Timer::Deferral => self.expire_deferral(id),
                Timer::Ack => self.set_quick_ack(id, true),
            },
            _ => self.schedule(id),
        }
    }

    fn retransmit(&mut self, id: SocketId) {
        let socket = &mut self.sockets[id];
        socket.sender.backoff += 1;
        if socket.is_connecting() {
            let retries =
                if socket.outgoing { socket.options.syn_retries } else { SYN_ACK_RETRIES };
            if socket.sender.backoff > retries {
                return self.end_connection(id, Some(NetError::TimedOut));
            }
            if socket.sender.backoff >= ARP_FAILURE_RETRIES
                && self.unreachable.contains(socket.remote().ip())
            {
                return self.end_connection(id, Some(NetError::HostUnreachable));
            }
            return self.send_handshake(id);
        }
        let sender = &mut socket.sender;
        sender.retransmit_at = Some(self.now + sender.rto(self.settings.retransmit));
        sender.stalled_since.get_or_insert(self.now);
        if sender.in_flight() == 0 {
            self.send_probe(id);
        } else {
            sender.rewind();
            self.request_output(id);
        }
        self.schedule(id);
    }

    fn keep_alive(&mut self, id: SocketId) {
        let socket = &mut self.sockets[id];
        let expired = match socket.options.user_timeout {
            Some(timeout) => socket.keepalive_probes > 0 && self.now - socket.last_heard >= timeout,
            None => socket.keepalive_probes >= socket.options.keepalive_count,
        };
        if expired {
            return self.abort(id, NetError::TimedOut);
        }
        socket.keepalive_probes += 1;
        socket.last_keepalive = self.now;
        self.send_probe(id);
        self.schedule(id);
    }
}
