//! The leader side of log replication: proposals, follower progress, commitment (§3.5, §3.6.2) and
//! sending snapshots (§5).
//!
//! Invariant: a leader never removes its own entries, and advances the commit index only to an
//! entry of its own term that is durable on a majority. The leader counts itself only after its own
//! flush.

use super::config::Bug;
use super::leadership::{Progress, Proposal};
use super::log::{Command, Conflict, Entry, Index, Position};
use super::message::{AppendRequest, AppendResponse, Message, Outcome, SnapshotRequest};
use super::replica::{ClientRequest, Cx, Replica, Role, Timer};
use super::service::Service;
use super::state_machine::ApplyResult;
use squall::prelude::*;

impl<S: Service> Replica<S> {
    /// Appends a client's command to the log, or queues it if a log write is in progress.
    pub(super) fn propose(&mut self, cx: &mut Cx<'_, S>, proposal: ClientRequest<S>) {
        let Role::Leader(lead) = &mut self.role else { return };
        lead.batch.push_back(proposal);
        if !self.storage.is_writing() {
            self.write_batch(cx);
        }
    }

    /// Appends the queued commands to the log and replicates them.
    fn write_batch(&mut self, cx: &mut Cx<'_, S>) {
        let Role::Leader(lead) = &mut self.role else { return };
        if lead.batch.is_empty() {
            return;
        }
        while let Role::Leader(lead) = &mut self.role
            && let Some(queued) = lead.batch.pop_front()
        {
            self.append_command(cx, queued);
        }
        self.send_entries(cx);
        self.flush_leader_log(cx);
    }

    /// Sends new entries to all followers that are not being probed.
    pub(super) fn send_entries(&mut self, cx: &mut Cx<'_, S>) {
        for position in 0..self.follower_count() {
            if self.follower_mut(position).is_some_and(|follower| !follower.probing) {
                self.send_append(cx, position, self.append_limit());
            }
        }
    }

    /// Appends a client's command and tracks it until it is applied. A leader that steps down does
    /// not reply, because the entry may still be committed.
    fn append_command(&mut self, cx: &mut Cx<'_, S>, proposal: ClientRequest<S>) {
        let command = Command::Operate {
            session: proposal.request.process,
            number: proposal.request.number,
            operation: proposal.request.operation().clone(),
        };
        self.storage.append(cx, Entry { term: self.term(), command });
        let index = self.log().last().index;
        let Role::Leader(lead) = &mut self.role else { return };
        lead.proposals.push_back(Proposal { index, request: proposal, since: cx.now() });
    }

    /// Flushes the leader's log. The leader counts towards a majority only for durable entries.
    pub(super) fn flush_leader_log(&mut self, cx: &mut Cx<'_, S>) {
        self.storage.flush(cx);
        self.advance_commit(cx);
    }

    /// Advances the commit index and starts the next batch after a log write completes.
    pub(super) fn on_leader_log_written(&mut self, cx: &mut Cx<'_, S>) {
        self.advance_commit(cx);
        self.write_batch(cx);
        let term = self.term();
        if matches!(&self.role, Role::Leader(lead) if lead.term != term) {
            self.become_follower(cx, None);
        }
    }

    pub(super) fn on_heartbeat(&mut self, cx: &mut Cx<'_, S>) {
        cx.set_timer(Timer::Heartbeat, self.config.heartbeat);
        if cx.chance("skip-heartbeats") {
            return;
        }
        self.start_lease_round(cx);
        for position in 0..self.follower_count() {
            self.send_append(cx, position, self.append_limit());
        }
    }

    /// Sends an empty AppendEntries with the current heartbeat round to every follower.
    pub(super) fn send_heartbeat_round(&mut self, cx: &mut Cx<'_, S>) {
        for position in 0..self.follower_count() {
            self.send_append(cx, position, 0);
        }
    }

    /// Sends a follower up to `limit` entries, starting at its next index.
    pub(super) fn send_append(&mut self, cx: &mut Cx<'_, S>, position: usize, limit: u64) {
        let (term, commit, base) = (self.term(), self.commit, self.log().base().index);
        let Role::Leader(lead) = &mut self.role else { return };
        let follower = &mut lead.followers[position];
        if follower.next == base && self.config.bug == Bug::SnapshotBoundaryEmptyAppend {
            let (previous, entries) = (Position::default(), Vec::new());
            let append = AppendRequest { term, previous, entries, commit, round: lead.reads.round };
            return cx.send(follower.id, Message::AppendEntries(append));
        }
        if follower.next <= base {
            return self.send_snapshot(cx, position);
        }
        let entries = self.storage.log().entries_from(follower.next, limit).to_vec();
        let previous = self.storage.log().position(follower.next.previous());
        if !entries.is_empty() {
            cx.sample("entries-per-append", entries.len() as u64);
        }
        if !follower.probing {
            follower.next += entries.len() as u64;
        }
        let append = AppendRequest { term, previous, entries, commit, round: lead.reads.round };
        cx.send(follower.id, Message::AppendEntries(append));
    }

    /// Sends the snapshot and optimistically advances the follower's next index. If the follower
    /// does not install it, the next append is rejected and the snapshot is resent.
    fn send_snapshot(&mut self, cx: &mut Cx<'_, S>, position: usize) {
        let (term, snapshot) = (self.term(), self.storage.snapshot().clone());
        let Role::Leader(lead) = &mut self.role else { return };
        let follower = &mut lead.followers[position];
        (follower.next, follower.probing) = (snapshot.last.index.next(), true);
        let install = SnapshotRequest { term, snapshot, round: lead.reads.round };
        cx.send(follower.id, Message::InstallSnapshot(install));
    }

    pub(super) fn on_append_reply(
        &mut self,
        cx: &mut Cx<'_, S>,
        from: NodeId,
        appended: AppendResponse,
    ) {
        self.step_down_if_newer_term(cx, appended.term);
        if appended.term < self.term() {
            return;
        }
        let Role::Leader(lead) = &self.role else { return };
        let Ok(position) = lead.find_follower(from) else { return };
        let Some(follower) = self.follower_mut(position) else { return };
        follower.record_reply(appended.round);
        match appended.outcome {
            Outcome::Accepted { matched } => {
                self.on_accepted(cx, position, matched);
                self.advance_catch_up(cx, from, matched);
            }
            Outcome::Rejected { previous, conflict } => {
                self.on_rejected(cx, position, previous, conflict);
            }
            Outcome::Outdated => (),
        }
        self.serve_reads(cx);
    }

    fn on_accepted(&mut self, cx: &mut Cx<'_, S>, position: usize, matched: Index) {
        let last = self.log().last().index;
        let Some(follower) = self.follower_mut(position) else { return };
        if follower.update_matched(matched) && follower.next <= last {
            self.send_append(cx, position, self.append_limit());
        }
        if matched > self.commit {
            self.advance_commit(cx);
        }
    }

    fn on_rejected(
        &mut self,
        cx: &mut Cx<'_, S>,
        position: usize,
        previous: Index,
        conflict: Conflict,
    ) {
        let to = self.log().next_index_after_conflict(conflict);
        let Some(follower) = self.follower_mut(position) else { return };
        if follower.is_fresh_rejection(previous, conflict) && follower.back_off(to, previous) {
            cx.mark("backed-off");
            self.send_append(cx, position, self.append_limit());
        }
    }

    /// Advances the commit index to the highest index on a majority, if that entry is from the
    /// current term. Entries from earlier terms are only committed indirectly (§3.6.2, figure 3.7).
    fn advance_commit(&mut self, cx: &mut Cx<'_, S>) {
        let (majority, durable) = (self.majority(), self.storage.durable_index());
        let Role::Leader(lead) = &mut self.role else { return };
        if !lead.has_majority_beyond(self.commit, durable, majority) {
            return;
        }
        let index = lead.majority_index(durable, majority);
        let in_current_term = self.log().term(index) == Some(self.term());
        if in_current_term || self.has_bug(Bug::CommitPriorTerm) {
            self.commit = index;
            cx.note(format_args!("commits up to {:?}", self.log().position(index)));
            self.apply_committed(cx);
            self.start_reads(cx);
            self.finish_change(cx);
        }
    }

    /// Replies to the client if this server proposed the applied entry.
    pub(super) fn reply_to_proposal(
        &mut self,
        cx: &mut Cx<'_, S>,
        index: Index,
        applied: ApplyResult<S::Answer>,
    ) {
        let Role::Leader(lead) = &mut self.role else { return };
        if lead.proposals.front().is_none_or(|proposal| proposal.index != index) {
            return;
        }
        let Some(proposal) = lead.proposals.pop_front() else { return };
        cx.sample("commit-latency", cx.now().since(proposal.since).as_nanos());
        let ClientRequest { client, request } = proposal.request;
        match applied {
            ApplyResult::Done(result) | ApplyResult::Again(result) => {
                cx.send(client, Message::Reply(request.reply(result)));
            }
            ApplyResult::Nothing => (),
        }
    }

    pub(super) fn append_limit(&self) -> u64 {
        u64::from(self.config.append_limit.get())
    }

    fn follower_count(&self) -> usize {
        match &self.role {
            Role::Leader(lead) => lead.followers.len(),
            Role::Follower | Role::PreCandidate(_) | Role::Candidate(_) => 0,
        }
    }

    fn follower_mut(&mut self, position: usize) -> Option<&mut Progress> {
        match &mut self.role {
            Role::Leader(lead) => lead.followers.get_mut(position),
            Role::Follower | Role::PreCandidate(_) | Role::Candidate(_) => None,
        }
    }
}
