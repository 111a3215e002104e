//! The coordinator's side of reads and writes (service/StorageProxy.java, service/reads).
//!
//! Invariant: the coordinator acknowledges a write or returns a read result only after as many
//! replicas as the consistency level requires have the data. Only `any` requires none.

use super::Timer;
use super::config::{Bug, Level, ReadRepair};
use super::message::{Call, Message};
use super::node::{self, Cx, PendingCall, Server};
use super::paxos::Proposal;
use super::table::{Cell, Stamp, Table, TableOp, digest};
use squall::prelude::*;
use squall::sorted::{VecMap, sort_small_by_key};

/// A client write, Paxos commit or read repair that is waiting for acknowledgements from replicas.
#[derive(Debug)]
pub(super) struct PendingWrite {
    client: NodeId,
    key: Key,
    cell: Cell,
    /// The success reply, or `None` once it has been sent.
    reply: Option<Reply<Table>>,
    /// The reply to send if too few replicas respond in time.
    timeout_reply: Reply<Table>,
    /// Number of acknowledgements still required before replying to the client.
    needed: usize,
    /// Replicas that have not acknowledged the write yet.
    missing: Vec<NodeId>,
    kind: WriteKind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WriteKind {
    /// An unconditional write or deletion at the given level.
    Plain(Level),
    /// The commit of a conditional write.
    Commit(Proposal),
    /// A read repair, for which unresponsive replicas get no hints.
    Repair,
}

/// A read that is waiting for rows and digests from replicas.
#[derive(Debug)]
pub(super) struct PendingRead {
    client: NodeId,
    request: Request<Table>,
    started_at: LocalTime,
    /// Number of responses that the consistency level requires.
    needed: usize,
    /// The replicas whose responses count.
    queried: Vec<NodeId>,
    /// The replica to query as well if the others are slow.
    fallback: Option<NodeId>,
    rows: VecMap<NodeId, Option<Cell>>,
    digests: VecMap<NodeId, u64>,
}

impl Server {
    /// Splits `nodes` into live and down nodes according to the failure detector.
    pub(super) fn partition_by_liveness(
        &self,
        cx: &Cx<'_>,
        nodes: Vec<NodeId>,
    ) -> (Vec<NodeId>, Vec<NodeId>) {
        nodes.into_iter().partition(|node| self.gossip.downtime(*node, cx.now()).is_none())
    }

    /// Returns the number of extra acknowledgements that a write needs while nodes are joining.
    /// Each joining node may replace a replica that has the write.
    fn extra_acks_required(&self, level: Level, pending: &[NodeId]) -> usize {
        match (level, self.config.bug) {
            (Level::Any, _) | (_, Bug::PendingReplicasDoNotCount) => 0,
            _ => pending.len(),
        }
    }

    /// Returns the number of acknowledgements that a write to `key` needs.
    fn acks_required(&self, key: Key, level: Level) -> usize {
        level.required_responses(self.ring.replicas(key).len())
            + self.extra_acks_required(level, &self.ring.pending(key))
    }

    /// Returns the number of acknowledgements that a Paxos commit needs. At `any`, it needs none.
    pub(super) fn commit_acks_required(&self, key: Key, level: Level) -> usize {
        if level == Level::Any { 0 } else { self.acks_required(key, level) }
    }

    /// Returns the live and the down replicas of a row, including joining nodes.
    fn write_targets(&self, cx: &Cx<'_>, key: Key) -> (Vec<NodeId>, Vec<NodeId>) {
        let mut replicas = self.ring.replicas(key);
        replicas.extend(self.ring.pending(key));
        self.partition_by_liveness(cx, replicas)
    }

    /// Returns the additional replicas that a read repair must write to, so that the newest row
    /// reaches as many replicas as a write would. Returns `None` if too few are up.
    fn extra_repair_targets(
        &self,
        cx: &Cx<'_>,
        (key, level): (Key, Level),
        queried: &[NodeId],
    ) -> Option<Vec<NodeId>> {
        let (mut others, pending) = (self.ring.replicas(key), self.ring.pending(key));
        let extra = self.extra_acks_required(level, &pending);
        others.extend(pending);
        others.retain(|node| !queried.contains(node));
        let (mut up, _) = self.partition_by_liveness(cx, others);
        up.truncate(extra);
        (up.len() == extra).then_some(up)
    }

    pub(super) fn coordinate_write(
        &mut self,
        cx: &mut Cx<'_>,
        client: NodeId,
        request: Request<Table>,
        stamp: Option<Stamp>,
    ) {
        let key = request.operation().key();
        let level = self.config.write_level(request.process.client);
        let needed = self.acks_required(key, level);
        let (up, down) = self.write_targets(cx, key);
        if up.len() < needed && level != Level::Any {
            cx.mark("unavailable");
            return node::reply_to_client(cx, client, request.failed());
        }
        let value = match request.operation() {
            TableOp::Write { value, .. } => Some(*value),
            _ => None,
        };
        let cell = Cell::new(stamp.unwrap_or_else(|| self.next_timestamp(cx)), value);
        self.observed.started_writes.push((key, cell));
        self.observed.request = Some((request.process, request.number));
        let hints = down.into_iter().filter(|node| self.store_hint(cx, *node, key, cell)).count();
        let write = PendingWrite {
            client,
            key,
            cell,
            reply: Some(request.reply(KvAnswer::Written)),
            timeout_reply: request.unknown(),
            needed: if level == Level::Any { needed.saturating_sub(hints) } else { needed },
            missing: up,
            kind: WriteKind::Plain(level),
        };
        self.send_write(cx, write, self.config.write_request_timeout);
    }

    /// Commits a client's decided proposal, and replies once as many replicas have its cell as the
    /// write's level requires (`commitPaxos`).
    pub(super) fn coordinate_commit(
        &mut self,
        cx: &mut Cx<'_>,
        client: NodeId,
        request: &Request<Table>,
        (proposal, cell): (Proposal, Cell),
        timeout: Span,
    ) {
        let key = request.operation().key();
        let (up, down) = self.write_targets(cx, key);
        for node in down {
            self.store_hint(cx, node, key, cell);
        }
        let write = PendingWrite {
            client,
            key,
            cell,
            reply: Some(request.reply(KvAnswer::Swapped(true))),
            timeout_reply: request.unknown(),
            needed: self.commit_acks_required(key, self.config.write_level(request.process.client)),
            missing: up,
            kind: WriteKind::Commit(proposal),
        };
        self.send_write(cx, write, timeout);
    }

    /// Sends the cell to the replicas in `write.missing` and starts the timeout.
    fn send_write(&mut self, cx: &mut Cx<'_>, mut write: PendingWrite, timeout: Span) {
        let call = self.next_call_id();
        let message = match write.kind {
            WriteKind::Commit(proposal) => Message::Commit(call, write.key, proposal),
            WriteKind::Plain(_) | WriteKind::Repair => Message::Mutate(call, write.key, write.cell),
        };
        for replica in &write.missing {
            cx.send(*replica, message.clone());
        }
        cx.set_timer(Timer::Call(call), timeout);
        self.reply_if_acknowledged(cx, &mut write);
        self.calls.insert(call, PendingCall::Write(write));
    }

    /// Replies to the client once enough replicas have acknowledged the write.
    fn reply_if_acknowledged(&mut self, cx: &mut Cx<'_>, write: &mut PendingWrite) {
        if write.needed > 0 {
            return;
        }
        if let Some(reply) = write.reply.take() {
            match write.kind {
                WriteKind::Plain(_) => {
                    self.observed.acknowledged_writes.push((write.key, write.cell));
                    self.last_completed = Some((write.key, write.cell));
                }
                WriteKind::Commit(_) => self.observed.applied += 1,
                WriteKind::Repair => {}
            }
            node::reply_to_client(cx, write.client, reply);
        }
    }

    pub(super) fn on_mutated(&mut self, cx: &mut Cx<'_>, from: NodeId, call: Call) {
        let Some(PendingCall::Write(_)) = self.calls.get(&call) else {
            return self.on_committed(cx, call);
        };
        let Some(PendingCall::Write(mut write)) = self.calls.remove(&call) else { return };
        let before = write.missing.len();
        write.missing.retain(|node| *node != from);
        write.needed = write.needed.saturating_sub(before - write.missing.len());
        self.reply_if_acknowledged(cx, &mut write);
        if write.missing.is_empty() && write.reply.is_none() {
            cx.cancel_timer(Timer::Call(call));
        } else {
            self.calls.insert(call, PendingCall::Write(write));
        }
    }

    pub(super) fn coordinate_read(
        &mut self,
        cx: &mut Cx<'_>,
        client: NodeId,
        request: Request<Table>,
    ) {
        let key = request.operation().key();
        let (mut queried, down) = self.partition_by_liveness(cx, self.ring.replicas(key));
        let level = self.config.read_level(request.process.client);
        let needed = level.required_responses(queried.len() + down.len());
        if queried.len() < needed {
            cx.mark("unavailable");
            return node::reply_to_client(cx, client, request.failed());
        }
        cx.random().shuffle(&mut queried);
        // If the coordinator is a replica, it is the nearest and is queried first.
        let own = cx.id();
        sort_small_by_key(&mut queried, |node| *node != own);
        let fallback = queried.get(needed).copied();
        queried.truncate(needed);
        let call = self.next_call_id();
        for (index, replica) in queried.iter().enumerate() {
            cx.send(*replica, Message::Read(call, key, index == 0));
        }
        cx.set_timer(Timer::Call(call), self.config.read_request_timeout);
        if fallback.is_some() {
            cx.set_timer(Timer::Again(call), self.read_latencies.speculation_delay());
        }
        let read = PendingRead {
            client,
            request,
            started_at: cx.now(),
            needed,
            queried,
            fallback,
            rows: VecMap::new(),
            digests: VecMap::new(),
        };
        self.calls.insert(call, PendingCall::Read(read));
    }

    /// Queries one more replica for a slow read (`speculative_retry`), or retries a Paxos round.
    pub(super) fn on_retry_timer(&mut self, cx: &mut Cx<'_>, call: Call) {
        let Some(PendingCall::Read(read)) = self.calls.get_mut(&call) else {
            return self.retry_round(cx, call);
        };
        if let Some(replica) = read.fallback.take() {
            cx.mark("speculative-retry");
            read.queried.push(replica);
            let wants_row = read.rows.is_empty();
            cx.send(replica, Message::Read(call, read.request.operation().key(), wants_row));
        }
    }

    pub(super) fn on_row(&mut self, cx: &mut Cx<'_>, from: NodeId, call: Call, row: Option<Cell>) {
        if let Some(PendingCall::Read(read)) = self.calls.get_mut(&call)
            && read.queried.contains(&from)
        {
            read.rows.insert(from, row);
            self.resolve_read(cx, call);
        }
    }

    pub(super) fn on_digest(&mut self, cx: &mut Cx<'_>, from: NodeId, call: Call, digest: u64) {
        if let Some(PendingCall::Read(read)) = self.calls.get_mut(&call)
            && read.queried.contains(&from)
        {
            read.digests.insert(from, digest);
            self.resolve_read(cx, call);
        }
    }

    /// Completes a read once enough replicas have responded. A digest mismatch triggers full reads
    /// from those replicas.
    fn resolve_read(&mut self, cx: &mut Cx<'_>, call: Call) {
        let Some(PendingCall::Read(read)) = self.calls.get_mut(&call) else { return };
        let key = read.request.operation().key();
        let Some(newest) = read.rows.values().copied().max() else { return };
        if read.rows.len() + read.digests.len() < read.needed {
            return;
        }
        cx.cancel_timer(Timer::Again(call));
        read.queried.retain(|node| read.rows.contains_key(node) || read.digests.contains_key(node));
        if read.digests.values().any(|other_digest| *other_digest != digest(key, newest)) {
            cx.mark("digest-mismatch");
            for replica in std::mem::take(&mut read.digests).into_keys() {
                cx.send(replica, Message::Read(call, key, true));
            }
            return;
        }
        let Some(PendingCall::Read(read)) = self.calls.remove(&call) else { return };
        cx.cancel_timer(Timer::Call(call));
        self.read_latencies.record(read.started_at, cx.now());
        self.finish_read(cx, read, newest);
    }

    /// Repairs the stale replicas among those that responded, and then answers the client.
    fn finish_read(&mut self, cx: &mut Cx<'_>, read: PendingRead, newest: Option<Cell>) {
        let PendingRead { client, request, queried, rows, .. } = read;
        let key = request.operation().key();
        let reply = request.reply(KvAnswer::Value(newest.and_then(Cell::live_value)));
        let older = rows.into_iter().filter(|(_, row)| *row != newest);
        let mut missing: Vec<NodeId> = older.map(|(node, _)| node).collect();
        let repairs = self.config.read_repair == ReadRepair::Blocking && !missing.is_empty();
        let Some(cell) = newest.filter(|_| repairs) else {
            return node::reply_to_client(cx, client, reply);
        };
        cx.mark("read-repair");
        let level = self.config.read_level(request.process.client);
        let Some(others) = self.extra_repair_targets(cx, (key, level), &queried) else {
            cx.mark("unavailable");
            return node::reply_to_client(cx, client, request.failed());
        };
        missing.extend(others);
        let needed = missing.len();
        let (reply, timeout_reply) = (Some(reply), request.failed());
        let write = PendingWrite {
            client,
            key,
            cell,
            reply,
            timeout_reply,
            needed,
            missing,
            kind: WriteKind::Repair,
        };
        self.send_write(cx, write, self.config.write_request_timeout);
    }

    /// Stores hints for the replicas that have not responded. At `any`, the write then succeeds,
    /// even if the hint window of every replica has passed (`StorageProxy.mutate`).
    fn on_write_timeout(&mut self, cx: &mut Cx<'_>, mut write: PendingWrite) {
        if write.kind != WriteKind::Repair {
            for replica in &write.missing {
                self.store_hint(cx, *replica, write.key, write.cell);
            }
        }
        if write.kind == WriteKind::Plain(Level::Any) {
            write.needed = 0;
            self.reply_if_acknowledged(cx, &mut write);
        } else if write.reply.is_some() {
            node::reply_to_client(cx, write.client, write.timeout_reply);
        }
    }

    /// Handles the timeout of a pending write, read or Paxos round.
    pub(super) fn on_call_timeout(&mut self, cx: &mut Cx<'_>, call: Call) {
        match self.calls.remove(&call) {
            Some(PendingCall::Write(write)) => self.on_write_timeout(cx, write),
            Some(PendingCall::Read(read)) => {
                node::reply_to_client(cx, read.client, read.request.failed())
            }
            Some(PendingCall::Round(round)) => Server::abort_round(cx, &round),
            None => {}
        }
    }
}
