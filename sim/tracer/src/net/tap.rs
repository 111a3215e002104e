//! Reports the events of each outgoing TCP connection, including loopback ones, from the client's
//! side. The simulator can then follow requests without reassembling segments.

use super::{NetError, SocketId};
use crate::ipc::JobId;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddrV4};

/// The maximum number of bytes reported in one tracer response. Loopback traffic takes no virtual
/// time, so it would otherwise be unbounded.
const MAX_BYTES: usize = 16 << 20;

/// An event of an outgoing TCP connection.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TapEvent {
    /// The handshake has begun. `job` is `None` for a client of the simulator.
    Opened {
        job: Option<JobId>,
        client: Ipv4Addr,
        server: SocketAddrV4,
    },
    Connected,
    Sent(#[serde(with = "serde_bytes")] Vec<u8>),
    Received(#[serde(with = "serde_bytes")] Vec<u8>),
    /// The last event of the connection.
    Ended(TapEnd),
}

/// Why a connection delivers no more data to its client.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum TapEnd {
    ClientClosed,
    ServerClosed,
    Refused,
    Reset,
    TimedOut,
    Unreachable,
    /// The connection stays open, but is no longer reported because there was too much data.
    Overflow,
}

impl TapEnd {
    pub(super) fn of_error(error: Option<NetError>) -> TapEnd {
        match error {
            None => TapEnd::ServerClosed,
            Some(NetError::Refused) => TapEnd::Refused,
            Some(NetError::TimedOut) => TapEnd::TimedOut,
            Some(NetError::HostUnreachable) => TapEnd::Unreachable,
            Some(_) => TapEnd::Reset,
        }
    }
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Tap {
    /// The command whose process most recently called `connect`.
    pub(crate) caller: Option<JobId>,
    sockets: BTreeSet<SocketId>,
    events: Vec<(u64, TapEvent)>,
    bytes: usize,
}

impl Tap {
    pub(super) fn open(&mut self, id: SocketId, event: TapEvent) {
        self.sockets.insert(id);
        self.record(id, || event);
    }

    /// Records an event if the socket is the client's end of a connection.
    pub(super) fn record(&mut self, id: SocketId, event: impl FnOnce() -> TapEvent) {
        if !self.sockets.contains(&id) {
            return;
        }
        let event = event();
        if let TapEvent::Sent(bytes) | TapEvent::Received(bytes) = &event {
            self.bytes += bytes.len() + size_of::<TapEvent>();
            if self.bytes > MAX_BYTES {
                return self.end(id, TapEnd::Overflow);
            }
        }
        self.events.push((id.number, event));
    }

    pub(super) fn end(&mut self, id: SocketId, end: TapEnd) {
        if self.sockets.remove(&id) {
            self.events.push((id.number, TapEvent::Ended(end)));
        }
    }

    pub(crate) fn take_events(&mut self) -> Vec<(u64, TapEvent)> {
        self.bytes = 0;
        std::mem::take(&mut self.events)
    }
}
