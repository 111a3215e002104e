//! Decides which connections stay open: checks greetings, and limits what clients can occupy.
//!
//! No limit in this module counts a connection of a node, so clients cannot lock out a peer.

use super::{Connection, QUEUE_BYTES_MAX, Tcp, wire, write_from};
use squall_engine::ids::NodeId;
use std::io::{self, ErrorKind};

const CLIENTS_MAX: usize = 900;
/// The connections that can wait for their greeting even if all clients' slots are taken.
pub(super) const GREETING_SLOTS: usize = 32;
/// The file descriptors that are left for the journal, lookups, the listener and standard streams.
const RESERVED_DESCRIPTORS: usize = 32;
/// The limit on the incomplete frames of all clients together.
const CLIENT_INPUT_BYTES_MAX: usize = 32 << 20;
/// The part of a remote cluster's identity that a warning shows.
const IDENTITY_CHARS_MAX: usize = 1000;

/// Returns how many clients fit within `RLIMIT_NOFILE`, beside the peers and the node's files.
pub(super) fn clients_max(node_count: usize) -> usize {
    #[cfg(unix)]
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile).current;
    #[cfg(not(unix))]
    let limit: Option<u64> = None;
    let Some(limit) = limit else { return CLIENTS_MAX };
    let reserved = node_count + GREETING_SLOTS + RESERVED_DESCRIPTORS;
    (limit as usize).saturating_sub(reserved).clamp(1, CLIENTS_MAX)
}

impl Connection {
    /// Whether the other side has connected to this node, and has not greeted as a node.
    pub(super) fn may_be_client(&self) -> bool {
        self.dialled.is_none() && self.peer.is_none_or(NodeId::is_client)
    }
}

impl Tcp {
    /// Handles a greeting. The accepting side answers only now, so a client that it refuses knows
    /// that no request was sent.
    pub(super) fn admit(&mut self, connection: &mut Connection, greeting: &[u8]) -> io::Result<()> {
        let (identity, peer) = wire::parse_greeting(greeting).ok_or(ErrorKind::InvalidData)?;
        let mismatch = self.describe_mismatch(connection, &identity, peer);
        if mismatch.is_none() && peer.is_client() && !self.has_slot_for(peer) {
            let (name, count) = (self.name(self.id), self.clients_max);
            self.warnings.warn(format!("{name} refuses new clients: it has its limit of {count}"));
            return Err(ErrorKind::ConnectionRefused.into());
        }
        if connection.dialled.is_none() {
            connection.handshake.extend(wire::greeting(&self.peers.identity, self.id));
        }
        if let Some(mismatch) = mismatch {
            self.warnings.warn(mismatch);
            if connection.dialled.is_some() && identity == self.peers.identity {
                connection.handshake.extend(wire::MISDIALLED);
            }
            // The handshake lets the other side report the mismatch too.
            _ = write_from(&mut connection.socket, &mut connection.handshake);
            return Err(ErrorKind::InvalidData.into());
        }
        if self.is_connected(peer) {
            self.close(peer);
        }
        connection.peer = Some(peer);
        Ok(())
    }

    fn has_slot_for(&self, client: NodeId) -> bool {
        let peers = self.connections.values().filter_map(|connection| connection.peer);
        peers.filter(|peer| peer.is_client() && *peer != client).count() < self.clients_max
    }

    fn describe_mismatch(
        &self,
        connection: &Connection,
        identity: &str,
        peer: NodeId,
    ) -> Option<String> {
        if identity != self.peers.identity {
            let identity: String = identity.escape_debug().take(IDENTITY_CHARS_MAX).collect();
            let other = if peer.is_client() { "a client" } else { "a node" };
            return Some(format!(
                "the lists of peers differ: {} has {}, but {other} at {} has {identity}",
                self.name(self.id),
                self.peers.identity,
                connection.remote.ip(),
            ));
        }
        match connection.dialled {
            Some(dialled) if dialled != peer => Some(format!(
                "the lists of peers differ: {} has {} at {}, but that is the address of {}",
                self.name(self.id),
                self.name(dialled),
                connection.remote,
                self.name(peer),
            )),
            None if peer <= self.id || !(peer.is_client() || self.peers.contains(peer)) => {
                Some(self.describe_misdial(connection, peer))
            }
            _ => None,
        }
    }

    pub(super) fn describe_misdial(&self, connection: &Connection, dialler: NodeId) -> String {
        format!(
            "the lists of peers differ: {} at {} has another node at the address of {}",
            self.name(dialler),
            connection.remote.ip(),
            self.name(self.id),
        )
    }

    /// Closes the connection that has waited longest for its greeting, if no slot is free.
    pub(super) fn free_greeting_slot(&mut self) {
        let accepted = self.connections.iter().filter(|(_, connection)| connection.may_be_client());
        if accepted.clone().count() < self.clients_max + GREETING_SLOTS {
            return;
        }
        let silent = accepted.filter(|(_, connection)| connection.peer.is_none());
        if let Some(oldest) = silent.map(|(token, _)| *token).min() {
            self.connections.remove(&oldest);
            let name = self.name(self.id);
            self.warnings.warn(format!("{name} is full, and closes connections that are silent"));
        }
    }

    /// Disconnects the clients with the longest incomplete frames, until the others fit the limit.
    pub(super) fn limit_client_input(&mut self) {
        loop {
            let clients = self.connections.iter().filter(|(_, client)| client.may_be_client());
            let total: usize = clients.clone().map(|(_, client)| client.input.len()).sum();
            if total <= CLIENT_INPUT_BYTES_MAX {
                return;
            }
            let largest = clients.max_by_key(|(_, client)| client.input.len());
            let (&token, _) = largest.expect("some client has input");
            if let Some(client) = self.connections.remove(&token).and_then(|client| client.peer) {
                self.close(client);
            }
            self.warnings.warn(format!(
                "{} disconnects a client: clients' incomplete messages exceed {} MiB",
                self.name(self.id),
                CLIENT_INPUT_BYTES_MAX >> 20,
            ));
        }
    }

    /// Disconnects the clients with the longest queues, until the others fit the limit.
    pub(super) fn limit_client_queues(&mut self) {
        while self.client_queue_bytes > QUEUE_BYTES_MAX {
            let queues = self.queues.iter().filter(|(peer, _)| peer.is_client());
            self.client_queue_bytes = queues.clone().map(|(_, queue)| queue.bytes.len()).sum();
            if self.client_queue_bytes > QUEUE_BYTES_MAX
                && let Some((&client, _)) = queues.max_by_key(|(_, queue)| queue.bytes.len())
            {
                self.close(client);
                self.warnings.warn(format!(
                    "{} disconnects a client: the messages queued for clients exceed {} MiB",
                    self.name(self.id),
                    QUEUE_BYTES_MAX >> 20,
                ));
            }
        }
    }
}
