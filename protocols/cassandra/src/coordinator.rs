//! The coordinator's side of reads and writes (service/StorageProxy.java, service/reads).
//!
//! Invariant: the coordinator acknowledges a write or returns a read result only after as many
//! replicas as the consistency level requires have the data.

use super::Timer;
use super::config::{Bug, Level, ReadRepair};
use super::message::{Call, Message};
use super::node::{self, Cx, Pending, Server};
use super::table::{Cell, Stamp, Table, TableOp, digest};
use squall::prelude::*;
use std::collections::BTreeMap;

/// A client write or read repair that is waiting for acknowledgements from replicas.
#[derive(Debug)]
pub(super) struct Write {
    client: NodeId,
    key: Key,
    cell: Cell,
    /// The success reply, or `None` once it has been sent.
    reply: Option<Reply<Table>>,
    /// The reply to send if too few replicas respond in time.
    otherwise: Reply<Table>,
    /// Number of acknowledgements still required before replying to the client.
    needed: usize,
    /// Replicas that have not acknowledged the write yet.
    missing: Vec<NodeId>,
    /// Whether unresponsive replicas get hints. True for client writes, false for read repairs.
    hinted: bool,
}

/// A read that is waiting for rows and digests from replicas.
#[derive(Debug)]
pub(super) struct Read {
    client: NodeId,
    request: Request<Table>,
    asked: Vec<NodeId>,
    rows: BTreeMap<NodeId, Option<Cell>>,
    digests: BTreeMap<NodeId, u64>,
}

impl Server {
    /// Splits `nodes` into live and down nodes according to the failure detector.
    fn parted(&self, cx: &Cx<'_>, nodes: Vec<NodeId>) -> (Vec<NodeId>, Vec<NodeId>) {
        nodes.into_iter().partition(|node| self.gossip.down_for(*node, cx.now()).is_none())
    }

    /// Returns the number of extra acknowledgements that a write needs while nodes are joining.
    /// Each joining node may replace a replica that has the write.
    fn extra(&self, level: Level, pending: &[NodeId]) -> usize {
        match (level, self.config.bug) {
            (Level::Any, _) | (_, Bug::PendingReplicasDoNotCount) => 0,
            _ => pending.len(),
        }
    }

    /// Returns the additional replicas that a read repair must write to, so that the newest row
    /// reaches as many replicas as a write would. Returns `None` if too few are up.
    fn also_repaired(
        &self,
        cx: &Cx<'_>,
        (key, level): (Key, Level),
        asked: &[NodeId],
    ) -> Option<Vec<NodeId>> {
        let (mut others, pending) = (self.ring.replicas(key), self.ring.pending(key));
        let extra = self.extra(level, &pending);
        others.extend(pending);
        others.retain(|node| !asked.contains(node));
        let (mut up, _) = self.parted(cx, others);
        up.truncate(extra);
        (up.len() == extra).then_some(up)
    }

    pub(super) fn write(
        &mut self,
        cx: &mut Cx<'_>,
        client: NodeId,
        request: Request<Table>,
        stamp: Option<Stamp>,
    ) {
        let key = request.operation().key();
        let level = self.config.write_level(request.process.client);
        let (mut replicas, pending) = (self.ring.replicas(key), self.ring.pending(key));
        let needed = level.of(replicas.len()) + self.extra(level, &pending);
        replicas.extend(pending);
        let (up, down) = self.parted(cx, replicas);
        if up.len() < needed && level != Level::Any {
            cx.mark("unavailable");
            return node::tell(cx, client, request.failed());
        }
        let value = match request.operation() {
            TableOp::Write { value, .. } => Some(*value),
            _ => None,
        };
        let cell = Cell::new(stamp.unwrap_or_else(|| self.stamp(cx)), value);
        self.seen.begun.push((key, cell));
        let hints = down.into_iter().filter(|node| self.hint(cx, *node, key, cell)).count();
        let call = self.next_call();
        let write = Write {
            client,
            key,
            cell,
            reply: Some(request.reply(KvAnswer::Written)),
            otherwise: request.unknown(),
            needed: if level == Level::Any { needed.saturating_sub(hints) } else { needed },
            missing: up,
            hinted: true,
        };
        self.send_write(cx, call, write);
    }

    /// Sends the cell to the replicas in `write.missing` and starts the write timeout.
    fn send_write(&mut self, cx: &mut Cx<'_>, call: Call, mut write: Write) {
        for replica in &write.missing {
            cx.send(*replica, Message::Mutate(call, write.key, write.cell));
        }
        cx.set_timer(Timer::Call(call), self.config.write_request_timeout);
        self.confirm(cx, &mut write);
        self.calls.insert(call, Pending::Write(write));
    }

    /// Replies to the client once enough replicas have acknowledged the write.
    fn confirm(&mut self, cx: &mut Cx<'_>, write: &mut Write) {
        if write.needed > 0 {
            return;
        }
        if let Some(reply) = write.reply.take() {
            if write.hinted {
                self.seen.confirmed.push((write.key, write.cell));
            }
            node::tell(cx, write.client, reply);
        }
    }

    pub(super) fn on_mutated(&mut self, cx: &mut Cx<'_>, from: NodeId, call: Call) {
        let Some(Pending::Write(_)) = self.calls.get(&call) else {
            return self.on_committed(cx, call);
        };
        let Some(Pending::Write(mut write)) = self.calls.remove(&call) else { return };
        let before = write.missing.len();
        write.missing.retain(|node| *node != from);
        write.needed = write.needed.saturating_sub(before - write.missing.len());
        self.confirm(cx, &mut write);
        if write.missing.is_empty() {
            cx.cancel_timer(Timer::Call(call));
        } else {
            self.calls.insert(call, Pending::Write(write));
        }
    }

    pub(super) fn read(&mut self, cx: &mut Cx<'_>, client: NodeId, request: Request<Table>) {
        let key = request.operation().key();
        let (mut asked, down) = self.parted(cx, self.ring.replicas(key));
        let level = self.config.read_level(request.process.client);
        let needed = level.of(asked.len() + down.len());
        if asked.len() < needed {
            cx.mark("unavailable");
            return node::tell(cx, client, request.failed());
        }
        cx.random().shuffle(&mut asked);
        // If the coordinator is a replica, it is the nearest and is queried first.
        let own = cx.id();
        asked.sort_by_key(|node| *node != own);
        asked.truncate(needed);
        let call = self.next_call();
        for (index, replica) in asked.iter().enumerate() {
            cx.send(*replica, Message::Read(call, key, index == 0));
        }
        cx.set_timer(Timer::Call(call), self.config.read_request_timeout);
        let (rows, digests) = (BTreeMap::new(), BTreeMap::new());
        self.calls.insert(call, Pending::Read(Read { client, request, asked, rows, digests }));
    }

    pub(super) fn on_row(&mut self, cx: &mut Cx<'_>, from: NodeId, call: Call, row: Option<Cell>) {
        if let Some(Pending::Read(read)) = self.calls.get_mut(&call) {
            read.rows.insert(from, row);
            self.compare(cx, call);
        }
    }

    pub(super) fn on_digest(&mut self, cx: &mut Cx<'_>, from: NodeId, call: Call, digest: u64) {
        if let Some(Pending::Read(read)) = self.calls.get_mut(&call) {
            read.digests.insert(from, digest);
            self.compare(cx, call);
        }
    }

    /// Completes a read once all queried replicas have responded. A digest mismatch triggers full
    /// reads, and stale replicas are repaired before the client gets the result.
    fn compare(&mut self, cx: &mut Cx<'_>, call: Call) {
        let Some(Pending::Read(read)) = self.calls.get_mut(&call) else { return };
        let key = read.request.operation().key();
        let Some(newest) = read.rows.values().copied().max() else { return };
        if read.rows.len() + read.digests.len() < read.asked.len() {
            return;
        }
        if read.digests.values().any(|one| *one != digest(key, newest)) {
            cx.mark("digest-mismatch");
            for replica in std::mem::take(&mut read.digests).into_keys() {
                cx.send(replica, Message::Read(call, key, true));
            }
            return;
        }
        let Some(Pending::Read(read)) = self.calls.remove(&call) else { return };
        cx.cancel_timer(Timer::Call(call));
        let Read { client, request, asked, rows, .. } = read;
        let reply = request.reply(KvAnswer::Value(newest.and_then(Cell::seen)));
        let older = rows.into_iter().filter(|(_, row)| *row != newest);
        let mut missing: Vec<NodeId> = older.map(|(node, _)| node).collect();
        let repairs = self.config.read_repair == ReadRepair::Blocking && !missing.is_empty();
        let Some(cell) = newest.filter(|_| repairs) else {
            return node::tell(cx, client, reply);
        };
        cx.mark("read-repair");
        let level = self.config.read_level(request.process.client);
        let Some(others) = self.also_repaired(cx, (key, level), &asked) else {
            cx.mark("unavailable");
            return node::tell(cx, client, request.failed());
        };
        missing.extend(others);
        let needed = missing.len();
        let (reply, otherwise) = (Some(reply), request.failed());
        let write = Write { client, key, cell, reply, otherwise, needed, missing, hinted: false };
        let call = self.next_call();
        self.send_write(cx, call, write);
    }

    /// Handles the timeout of a pending write, read or Paxos round.
    pub(super) fn time_out(&mut self, cx: &mut Cx<'_>, call: Call) {
        match self.calls.remove(&call) {
            Some(Pending::Write(write)) => {
                if write.reply.is_some() {
                    node::tell(cx, write.client, write.otherwise);
                }
                for replica in write.missing.into_iter().filter(|_| write.hinted) {
                    self.hint(cx, replica, write.key, write.cell);
                }
            }
            Some(Pending::Read(read)) => node::tell(cx, read.client, read.request.failed()),
            Some(Pending::Round(round)) => Server::give_round_up(cx, &round),
            None => {}
        }
    }
}
