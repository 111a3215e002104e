//! Replication: connecting to the primary, partial and full resynchronisation, and the command
//! stream (src/replication.c).
//!
//! Invariant: a connected replica's history is a prefix of its primary's. A partial
//! resynchronisation is allowed only if this is known to hold.

use super::config::Bug;
use super::data::{Command, History, Offset, Position, ReplicationId};
use super::disk::{self, Following};
use super::message::{Connection, Epoch, Link};
use super::server::{Cx, Server};
use squall::prelude::*;
use std::rc::Rc;

/// A replica's connection to its primary.
#[derive(Debug)]
pub(super) struct Upstream {
    pub(super) primary: NodeId,
    connection: Connection,
    state: State,
    heard_at: LocalTime,
    /// The time at which the connection went down.
    down_since: LocalTime,
}

/// The state of a replica's connection to its primary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum State {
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
    heard_at: LocalTime,
}

impl Upstream {
    /// Creates a link to `primary` that is initially down.
    pub(super) fn new(primary: NodeId, now: LocalTime) -> Upstream {
        let (connection, state) = (Connection::default(), State::Down);
        Upstream { primary, connection, state, heard_at: now, down_since: now }
    }

    pub(super) fn is_up(&self) -> bool {
        self.state == State::Up
    }

    /// Returns how long the connection has been down, or `None` if it is up.
    pub(super) fn down_for(&self, now: LocalTime) -> Option<Span> {
        (!self.is_up()).then(|| now.since(self.down_since))
    }

    fn fall(&mut self, now: LocalTime) {
        if self.is_up() {
            self.down_since = now;
        }
        self.state = State::Down;
    }
}

impl Server {
    /// Opens a new connection to the primary and sends PSYNC.
    pub(super) fn connect(&mut self, cx: &mut Cx<'_>) {
        self.connections += 1;
        let connection = Connection(self.connections);
        let Some(upstream) = &mut self.upstream else { return };
        (upstream.connection, upstream.state) = (connection, State::Asked);
        upstream.heard_at = cx.now();
        let primary = upstream.primary;
        let position = self.history.position();
        self.reply(cx, primary, connection, Link::Sync(position));
    }

    pub(super) fn on_link(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        connection: Connection,
        link: Link,
    ) {
        match link {
            Link::Sync(position) => self.on_sync(cx, from, connection, position),
            Link::Ack(offset) => self.on_ack(cx, from, connection, offset),
            Link::Full(..) | Link::Continue(..) | Link::Stream(..) | Link::AskAck | Link::End => {
                let now = cx.now();
                let Some(upstream) = &mut self.upstream else { return };
                if (upstream.primary, upstream.connection) != (from, connection) {
                    return;
                }
                upstream.heard_at = now;
                self.follow_stream(cx, from, connection, link);
            }
        }
    }

    /// Handles a message from the primary on the current connection.
    fn follow_stream(&mut self, cx: &mut Cx<'_>, from: NodeId, connection: Connection, link: Link) {
        let (now, is_up) = (cx.now(), self.upstream.as_ref().is_some_and(Upstream::is_up));
        match link {
            Link::Full(position, data, print) if !is_up => {
                cx.mark("full-resync");
                let mut history = History::begin(position.id, (*data).clone(), None);
                (history.offset, history.print) = (position.offset, print);
                self.history = history;
                self.backlog.restart(position.offset);
                self.append_only.rewrite(cx, &self.history);
                self.snapshots.write(cx, &self.history);
                self.rise(cx);
            }
            Link::Continue(id, commands) if !is_up => {
                cx.mark("partial-resync");
                if id != self.history.id {
                    self.history.rename(id);
                }
                commands.into_iter().for_each(|command| self.take(cx, command));
                self.rise(cx);
            }
            Link::Stream(at, commands) if is_up && at == self.history.offset => {
                commands.into_iter().for_each(|command| self.take(cx, command));
                self.append_only.before_answer(cx);
            }
            Link::AskAck if is_up => {
                self.reply(cx, from, connection, Link::Ack(self.history.offset));
            }
            Link::Full(..) | Link::Continue(..) | Link::Stream(..) | Link::End => {
                if let Some(upstream) = &mut self.upstream {
                    upstream.fall(now);
                }
            }
            Link::AskAck | Link::Sync(_) | Link::Ack(_) => {}
        }
    }

    /// Marks the connection as up and sends the replica's offset to the primary.
    fn rise(&mut self, cx: &mut Cx<'_>) {
        let Some(upstream) = &mut self.upstream else { return };
        upstream.state = State::Up;
        let (primary, connection) = (upstream.primary, upstream.connection);
        self.reply(cx, primary, connection, Link::Ack(self.history.offset));
    }

    /// Handles PSYNC. Only a primary accepts it, because chained replication is not modelled.
    fn on_sync(
        &mut self,
        cx: &mut Cx<'_>,
        from: NodeId,
        connection: Connection,
        position: Position,
    ) {
        if !self.is_primary() {
            return self.reply(cx, from, connection, Link::End);
        }
        let answer = match self.missing(position) {
            Some(commands) => Link::Continue(self.history.id, commands),
            None => {
                let data = Rc::new(self.history.data.clone());
                Link::Full(self.history.position(), data, self.history.print)
            }
        };
        let heard_at = cx.now();
        self.replicas.insert(from, Downstream { connection, acked: None, heard_at });
        self.reply(cx, from, connection, answer);
    }

    /// Returns the commands that a replica at `position` is missing. Returns `None` if a full
    /// resynchronisation is needed: the history is unknown, it diverged before `position`, or the
    /// backlog is too short.
    fn missing(&self, position: Position) -> Option<Vec<Command>> {
        let shared = |previous: Position| {
            let before = position.offset <= previous.offset;
            position.id == previous.id && (before || self.has(Bug::ResyncPastDivergence))
        };
        let known = position.id == self.history.id || self.history.previous.is_some_and(shared);
        let from = match self.has(Bug::ResyncPastDivergence) {
            true => position.offset.min(self.history.offset),
            false => position.offset,
        };
        known.then(|| self.backlog.since(from)).flatten()
    }

    fn on_ack(&mut self, cx: &mut Cx<'_>, from: NodeId, connection: Connection, offset: Offset) {
        let now = cx.now();
        let replica = self.replicas.get_mut(&from);
        let Some(replica) = replica.filter(|one| one.connection == connection) else { return };
        (replica.acked, replica.heard_at) = (Some(offset), now);
        self.answer_waiting(cx);
    }

    pub(super) fn tell_replicas(&self, cx: &mut Cx<'_>, link: &Link) {
        for (node, replica) in &self.replicas {
            self.reply(cx, *node, replica.connection, link.clone());
        }
    }

    /// Counts the replicas that have sent an acknowledgement within `min_replicas_max_lag`.
    pub(super) fn replicas_at_hand(&self, now: LocalTime) -> usize {
        let lag = self.config.min_replicas_max_lag;
        let at_hand = self.replicas.values().filter(|one| one.acked.is_some());
        at_hand.filter(|one| now.since(one.heard_at) <= lag).count()
    }

    /// Drops timed-out replicas, sends pings and expires the backlog. Runs once per second on a
    /// primary.
    pub(super) fn look_after_replicas(&mut self, cx: &mut Cx<'_>) {
        let (now, timeout) = (cx.now(), self.config.repl_timeout);
        self.replicas.retain(|_, replica| now.since(replica.heard_at) <= timeout);
        if !self.replicas.is_empty() {
            self.alone_since = now;
            if now.since(self.spoke_at) >= self.config.repl_ping {
                self.spoke_at = now;
                self.write(cx, Command::Ping);
            }
        } else if now.since(self.alone_since) > self.config.repl_backlog_ttl {
            self.alone_since = now;
            let id = ReplicationId(cx.random().long());
            self.history.rename(id);
            self.history.previous = None;
            self.backlog.restart(self.history.offset);
        }
    }

    /// Checks the link to the primary, then reconnects or sends an acknowledgement. Runs once per
    /// second on a replica.
    pub(super) fn look_after_link(&mut self, cx: &mut Cx<'_>) {
        let (now, timeout) = (cx.now(), self.config.repl_timeout);
        let Some(upstream) = &mut self.upstream else { return };
        if upstream.state != State::Down && now.since(upstream.heard_at) > timeout {
            upstream.fall(now);
        }
        let (state, primary, connection) = (upstream.state, upstream.primary, upstream.connection);
        match state {
            State::Down => self.connect(cx),
            State::Asked => {}
            State::Up => self.reply(cx, primary, connection, Link::Ack(self.history.offset)),
        }
    }

    /// Handles the loss of the connection to `peer`.
    pub(super) fn lose(&mut self, cx: &mut Cx<'_>, peer: NodeId) {
        let now = cx.now();
        self.replicas.remove(&peer);
        if let Some(upstream) = self.upstream.as_mut().filter(|one| one.primary == peer) {
            upstream.fall(now);
        }
    }

    /// Executes REPLICAOF and CONFIG REWRITE.
    pub(super) fn replica_of(&mut self, cx: &mut Cx<'_>, primary: Option<NodeId>, epoch: Epoch) {
        let primary = primary.filter(|primary| *primary != cx.id());
        let now = self.upstream.as_ref().map(|upstream| upstream.primary);
        if primary == now {
            self.epoch = self.epoch.max(epoch);
            return;
        }
        self.epoch = epoch;
        disk::follow(cx, Following { primary, epoch });
        match primary {
            Some(primary) => {
                self.tell_replicas(cx, &Link::End);
                self.replicas.clear();
                self.release_waiting(cx);
                self.upstream = Some(Upstream::new(primary, cx.now()));
                self.connect(cx);
            }
            None => {
                cx.mark("promoted");
                self.upstream = None;
                self.alone_since = cx.now();
                let id = ReplicationId(cx.random().long());
                self.history.rename(id);
            }
        }
    }
}
