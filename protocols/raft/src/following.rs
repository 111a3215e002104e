//! The follower side of log replication (§3.5, figure 3.1) and snapshot installation (§5, figure
//! 5.3).
//!
//! Invariant: a follower acknowledges only durable entries, and removes only uncommitted entries
//! that conflict with the leader's log.

use super::config::Bug;
use super::log::{Entry, Index, Position, Term};
use super::message::{AppendRequest, AppendResponse, Message, Outcome, Round, SnapshotRequest};
use super::replica::{Cx, Replica};
use super::service::Service;
use squall::prelude::*;

/// An acknowledgement to the current leader that is deferred until the log is durable.
#[derive(Clone, Copy, Debug)]
pub(super) struct PendingAck {
    to: NodeId,
    round: Round,
    /// The last index at which the follower's log matches the leader's.
    matched: Index,
}

impl<S: Service> Replica<S> {
    pub(super) fn on_append_entries(
        &mut self,
        cx: &mut Cx<'_, S>,
        from: NodeId,
        append: AppendRequest<S::Operation>,
    ) {
        let AppendRequest { term, previous, entries, commit, round } = append;
        if term < self.term() {
            return self.reject_stale_term(cx, from, round);
        }
        if self.has_bug(Bug::AsyncHeartbeatBumpsTerm)
            && self.is_newer_heartbeat_during_write(term, &entries)
        {
            return self.enter_term(cx, term, None);
        }
        self.follow_leader(cx, term, from);
        if let Some(conflict) = self.log().find_conflict(previous) {
            let outcome = Outcome::Rejected { previous: previous.index, conflict };
            self.storage.flush(cx);
            return self.send_append_reply(cx, from, round, outcome);
        }
        let mut matched = previous.index + entries.len() as u64;
        self.merge_entries(cx, previous, &entries);
        if self.has_bug(Bug::SnapshotBoundaryEmptyAppend) && matched == Index::ZERO {
            matched = self.log().last().index.min(commit);
        }
        if self.has_bug(Bug::NoFsyncBeforeAck) {
            self.send_append_reply(cx, from, round, Outcome::Accepted { matched });
        } else {
            self.storage.flush(cx);
            self.ack_when_durable(cx, PendingAck { to: from, round, matched }, entries.is_empty());
        }
        self.commit = match self.config.bug {
            Bug::CommitIndexRegress => commit.min(self.log().last().index),
            _ => self.commit.max(commit.min(matched)),
        };
        self.apply_committed(cx);
    }

    /// Rejects a request from an earlier term. The reply omits the heartbeat round, because the
    /// sender may be re-elected and must not count the old round in its new term.
    fn reject_stale_term(&self, cx: &mut Cx<'_, S>, from: NodeId, round: Round) {
        let round = if self.has_bug(Bug::CountStaleAcks) { round } else { Round::default() };
        self.send_append_reply(cx, from, round, Outcome::Outdated);
    }

    /// Acknowledges the entries now if they are durable, and otherwise defers the acknowledgement.
    /// With `immediately` (used for heartbeats), the durable prefix is always acknowledged now.
    fn ack_when_durable(&mut self, cx: &mut Cx<'_, S>, ack: PendingAck, immediately: bool) {
        let durable = self.storage.durable_index();
        if ack.matched > durable {
            let before = self.pending_ack.map_or(ack.matched, |before| before.matched);
            self.pending_ack = Some(PendingAck { matched: before.max(ack.matched), ..ack });
        }
        if immediately || ack.matched <= durable {
            let matched = ack.matched.min(durable);
            self.send_append_reply(cx, ack.to, ack.round, Outcome::Accepted { matched });
        }
    }

    /// Acknowledges the entries that have become durable.
    pub(super) fn send_pending_ack(&mut self, cx: &mut Cx<'_, S>) {
        if let Some(ack) = self.pending_ack.take() {
            self.ack_when_durable(cx, ack, true);
        }
    }

    /// Returns true if this server is leader and receives a higher-term heartbeat during a write.
    fn is_newer_heartbeat_during_write(&self, term: Term, entries: &[Entry<S::Operation>]) -> bool {
        let heartbeat = term > self.term() && entries.is_empty();
        heartbeat && self.is_leader() && self.storage.is_writing()
    }

    pub(super) fn on_install_snapshot(
        &mut self,
        cx: &mut Cx<'_, S>,
        from: NodeId,
        install: SnapshotRequest<S>,
    ) {
        let SnapshotRequest { term, snapshot, round } = install;
        if term < self.term() {
            return self.reject_stale_term(cx, from, round);
        }
        self.follow_leader(cx, term, from);
        if cx.chance("drop-snapshot") {
            return;
        }
        let matched = snapshot.last.index;
        if matched > self.commit {
            cx.mark("snapshot-installed");
            cx.note(format_args!("installs a snapshot up to {:?}", snapshot.last));
            self.install_snapshot(&snapshot);
            let extends_past_snapshot = self.log().last().index > matched;
            if self.has_bug(Bug::InstallSnapshotKeepsConflictingLog) && extends_past_snapshot {
                self.storage.save_snapshot(cx, snapshot);
            } else {
                self.storage.compact(cx, snapshot);
            }
        }
        self.storage.flush(cx);
        self.send_append_reply(cx, from, round, Outcome::Accepted { matched });
    }

    fn send_append_reply(&self, cx: &mut Cx<'_, S>, to: NodeId, round: Round, outcome: Outcome) {
        let appended = AppendResponse { term: self.term(), round, outcome };
        cx.send(to, Message::AppendReply(appended));
    }

    /// Appends `entries`, truncating the log at the first conflict. Without a conflict, later
    /// entries are kept, because the message may be stale.
    fn merge_entries(
        &mut self,
        cx: &mut Cx<'_, S>,
        previous: Position,
        entries: &[Entry<S::Operation>],
    ) {
        if self.has_bug(Bug::TruncateOnOldAppend) && !entries.is_empty() {
            self.truncate_log(cx, previous.index.max(self.log().base().index).next());
        }
        let mut index = previous.index;
        for entry in entries {
            index = index.next();
            if index <= self.log().base().index {
                continue;
            }
            match self.log().term(index) {
                Some(term) if term == entry.term => continue,
                Some(_) => self.truncate_log(cx, index),
                None => (),
            }
            self.storage.append(cx, entry.clone());
        }
    }

    fn truncate_log(&mut self, cx: &mut Cx<'_, S>, first: Index) {
        let last = self.log().last().index;
        if first > last {
            return;
        }
        let safe = first > self.commit || self.config.bug != Bug::None;
        assert!(
            safe,
            "entry {first} conflicts with the leader's, yet {} is committed",
            self.commit
        );
        cx.mark("log-truncated");
        cx.note(format_args!("removes entries {first} to {last}"));
        self.storage.truncate(cx, first);
    }
}
