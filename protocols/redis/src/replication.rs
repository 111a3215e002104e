//! Replication: connecting to the primary, partial and full resynchronisation, and the command
//! stream (src/replication.c).
//!
//! Invariant: a connected replica's history is a prefix of its primary's. A partial
//! resynchronisation is allowed only if this is known to hold.

use super::config::Bug;
use super::data::{Command, History, Offset, Position, ReplicationId};
use super::disk::{self, ReplicationConfig};
use super::message::{Connection, Epoch, Link};
use super::server::{Cx, Server};
use squall::prelude::*;
use std::rc::Rc;

/// A replica's connection to its primary.
#[derive(Debug)]
pub(super) struct Upstream {
    pub(super) primary: NodeId,
    connection: Connection,
    state: LinkState,
    last_received_at: LocalTime,
    /// The time at which the connection went down.
    down_since: LocalTime,
}

/// The state of a replica's connection to its primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum LinkState {
    /// The replica is not connected.
    Down,
    /// The replica has sent PSYNC and is waiting for the reply.
    Asked,
    /// The replica is receiving the replication stream.
    Up,
}

/// A primary's connection to a replica.
#[derive(Debug)]
pub(super) struct Downstream {
    connection: Connection,
    /// The latest offset that the replica acknowledged.
    pub(super) acked: Option<Offset>,
    /// The time of the last message from the replica.
    last_received_at: LocalTime,
}

impl Upstream {
    /// Creates a link to `primary` that is initially down.
    pub(super) fn new(primary: NodeId, now: LocalTime) -> Upstream {
        let (connection, state) = (Connection::default(), LinkState::Down);
        Upstream { primary, connection, state, last_received_at: now, down_since: now }
    }

    pub(super) fn is_up(&self) -> bool {
        self.state == LinkState::Up
    }

    /// Returns how long the connection has been down, or `None` if it is up.
    pub(super) fn down_for(&self, now: LocalTime) -> Option<Span> {
        (!self.is_up()).then(|| now.since(self.down_since))
    }

    fn mark_down(&mut self, now: LocalTime) {
        if self.is_up() {
            self.down_since = now;
        }
        self.state = LinkState::Down;
    }
}

impl Server {
    /// Opens a new connection to the primary and sends PSYNC.
    pub(super) fn connect(&mut self, cx: &mut Cx<'_>) {
        self.connections += 1;
        let connection = Connection(self.connections);
        let Some(upstream) = &mut self.upstream else { return };
        (upstream.connection, upstream.state) = (connection, LinkState::Asked);
        upstream.last_received_at = cx.now();
        let primary = upstream.primary;
        let position = self.history.position();
        self.send_on_link(cx, primary, connection, Link::Sync(position));
    }

    pub(super) fn on_replication_message(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        connection: Connection,
        link: Link,
    ) {
        match link {
            Link::Sync(position) => self.on_psync(cx, from, connection, position),
            Link::Ack(offset) => self.on_ack(cx, from, connection, offset),
            Link::Full(..) | Link::Continue(..) | Link::Stream(..) | Link::AskAck | Link::End => {
                let now = cx.now();
                let Some(upstream) = &mut self.upstream else { return };
                if (upstream.primary, upstream.connection) != (from, connection) {
                    return;
                }
                upstream.last_received_at = now;
                self.on_primary_message(cx, from, connection, link);
            }
        }
    }

    /// Handles a message from the primary on the current connection.
    fn on_primary_message(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        connection: Connection,
        link: Link,
    ) {
        let (now, is_up) = (cx.now(), self.upstream.as_ref().is_some_and(Upstream::is_up));
        match link {
            Link::Full(position, data, checksum) if !is_up => {
                cx.mark("full-resync");
                let mut history = History::new(position.id, (*data).clone(), None);
                (history.offset, history.checksum) = (position.offset, checksum);
                self.history = history;
                self.backlog.reset(position.offset);
                self.append_only.rewrite(cx, &self.history);
                self.snapshots.save_or_exit(cx, &self.history);
                self.finish_sync(cx);
            }
            Link::Continue(id, commands) if !is_up => {
                cx.mark("partial-resync");
                if id != self.history.id {
                    self.history.shift_id(id);
                }
                commands.into_iter().for_each(|command| self.apply_command(cx, command));
                self.finish_sync(cx);
            }
            Link::Stream(at, commands) if is_up && at == self.history.offset => {
                commands.into_iter().for_each(|command| self.apply_command(cx, command));
                self.append_only.sync_before_reply(cx);
            }
            Link::AskAck if is_up => {
                self.send_on_link(cx, from, connection, Link::Ack(self.history.offset));
            }
            Link::Full(..) | Link::Continue(..) | Link::Stream(..) | Link::End => {
                if let Some(upstream) = &mut self.upstream {
                    upstream.mark_down(now);
                }
            }
            Link::AskAck | Link::Sync(_) | Link::Ack(_) => {}
        }
    }

    /// Marks the connection as up and sends the replica's offset to the primary.
    fn finish_sync(&mut self, cx: &mut Cx<'_>) {
        let Some(upstream) = &mut self.upstream else { return };
        upstream.state = LinkState::Up;
        let (primary, connection) = (upstream.primary, upstream.connection);
        self.send_on_link(cx, primary, connection, Link::Ack(self.history.offset));
    }

    /// Handles PSYNC. Only a primary accepts it, because chained replication is not modelled.
    fn on_psync(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        connection: Connection,
        position: Position,
    ) {
        if !self.is_primary() {
            return self.send_on_link(cx, from, connection, Link::End);
        }
        let response = match self.missing_commands(position) {
            Some(commands) => Link::Continue(self.history.id, commands),
            None => {
                let data = Rc::new(self.history.data.clone());
                Link::Full(self.history.position(), data, self.history.checksum)
            }
        };
        let last_received_at = cx.now();
        self.replicas.insert(from, Downstream { connection, acked: None, last_received_at });
        self.send_on_link(cx, from, connection, response);
    }

    /// Returns the commands that a replica at `position` is missing. Returns `None` if a full
    /// resynchronisation is needed: the history is unknown, it diverged before `position`, or the
    /// backlog is too short.
    fn missing_commands(&self, position: Position) -> Option<Vec<Command>> {
        let shared = |previous: Position| {
            let before = position.offset <= previous.offset;
            position.id == previous.id && (before || self.has_bug(Bug::ResyncPastDivergence))
        };
        let known = position.id == self.history.id || self.history.previous.is_some_and(shared);
        let from = match self.has_bug(Bug::ResyncPastDivergence) {
            true => position.offset.min(self.history.offset),
            false => position.offset,
        };
        known.then(|| self.backlog.commands_since(from)).flatten()
    }

    fn on_ack(&mut self, cx: &mut Cx<'_>, from: NodeId, connection: Connection, offset: Offset) {
        let now = cx.now();
        let replica = self.replicas.get_mut(&from);
        let Some(replica) = replica.filter(|replica| replica.connection == connection) else {
            return;
        };
        (replica.acked, replica.last_received_at) = (Some(offset), now);
        self.complete_waits(cx);
    }

    pub(super) fn send_to_replicas(&self, cx: &mut Cx<'_>, link: &Link) {
        for (node, replica) in &self.replicas {
            self.send_on_link(cx, *node, replica.connection, link.clone());
        }
    }

    /// Counts the replicas that have sent an acknowledgement within `min_replicas_max_lag`.
    pub(super) fn count_good_replicas(&self, now: LocalTime) -> usize {
        let lag = self.config.min_replicas_max_lag;
        let synced = self.replicas.values().filter(|replica| replica.acked.is_some());
        synced.filter(|replica| now.since(replica.last_received_at) <= lag).count()
    }

    /// Drops timed-out replicas, sends pings and expires the backlog. Runs once per second on a
    /// primary.
    pub(super) fn run_primary_cron(&mut self, cx: &mut Cx<'_>) {
        let (now, timeout) = (cx.now(), self.config.repl_timeout);
        self.replicas.retain(|_, replica| now.since(replica.last_received_at) <= timeout);
        if !self.replicas.is_empty() {
            self.no_replicas_since = now;
            if now.since(self.last_ping_at) >= self.config.repl_ping {
                self.last_ping_at = now;
                self.apply_and_replicate(cx, Command::Ping);
            }
        } else if now.since(self.no_replicas_since) > self.config.repl_backlog_ttl {
            self.no_replicas_since = now;
            let id = ReplicationId(cx.random().next_u64());
            self.history.shift_id(id);
            self.history.previous = None;
            self.backlog.reset(self.history.offset);
        }
    }

    /// Checks the link to the primary, then reconnects or sends an acknowledgement. Runs once per
    /// second on a replica.
    pub(super) fn run_replica_cron(&mut self, cx: &mut Cx<'_>) {
        let (now, timeout) = (cx.now(), self.config.repl_timeout);
        let Some(upstream) = &mut self.upstream else { return };
        if upstream.state != LinkState::Down && now.since(upstream.last_received_at) > timeout {
            upstream.mark_down(now);
        }
        let (state, primary, connection) = (upstream.state, upstream.primary, upstream.connection);
        match state {
            LinkState::Down => self.connect(cx),
            LinkState::Asked => {}
            LinkState::Up => {
                self.send_on_link(cx, primary, connection, Link::Ack(self.history.offset))
            }
        }
    }

    /// Handles the loss of the connection to `peer`.
    pub(super) fn on_disconnect(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        let now = cx.now();
        self.replicas.remove(&peer);
        if let Some(upstream) = self.upstream.as_mut().filter(|upstream| upstream.primary == peer) {
            upstream.mark_down(now);
        }
    }

    /// Executes REPLICAOF and CONFIG REWRITE.
    pub(super) fn on_replica_of(&mut self, cx: &mut Cx<'_>, primary: Option<NodeId>, epoch: Epoch) {
        let primary = primary.filter(|primary| *primary != cx.id());
        let current = self.upstream.as_ref().map(|upstream| upstream.primary);
        if primary == current {
            self.epoch = self.epoch.max(epoch);
            return;
        }
        self.epoch = epoch;
        disk::write_config(cx, ReplicationConfig { primary, epoch });
        match primary {
            Some(primary) => {
                self.send_to_replicas(cx, &Link::End);
                self.replicas.clear();
                self.abort_waits(cx);
                self.upstream = Some(Upstream::new(primary, cx.now()));
                self.connect(cx);
            }
            None => {
                cx.mark("promoted");
                self.upstream = None;
                self.no_replicas_since = cx.now();
                let id = ReplicationId(cx.random().next_u64());
                self.history.shift_id(id);
            }
        }
    }
}
