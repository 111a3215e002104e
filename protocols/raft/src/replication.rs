//! The leader side of log replication: proposals, follower progress, commitment (§3.5, §3.6.2) and
//! sending snapshots (§5).
//!
//! Invariant: a leader never removes its own entries, and advances the commit index only to an
//! entry of its own term that is durable on a majority. The leader counts itself only after its own
//! flush.

use super::config::Bug;
use super::leadership::{Progress, Proposal};
use super::log::{Command, Conflict, Entry, Index, Position};
use super::machine::Applied;
use super::message::{Append, Appended, Install, Message, Outcome};
use super::replica::{Asked, Cx, Replica, Role, Timer};
use super::service::Service;
use squall::prelude::*;

impl<S: Service> Replica<S> {
    /// Appends a client's command to the log, or queues it if a log write is in progress.
    pub(super) fn propose(&mut self, cx: &mut Cx<'_, S>, asked: Asked<S>) {
        let Role::Leader(lead) = &mut self.role else { return };
        lead.batch.push_back(asked);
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
            && let Some(asked) = lead.batch.pop_front()
        {
            self.append_command(cx, asked);
        }
        self.send_entries(cx);
        self.flush_own(cx);
    }

    /// Sends new entries to all followers that are not being probed.
    pub(super) fn send_entries(&mut self, cx: &mut Cx<'_, S>) {
        for place in 0..self.followers() {
            if self.follower(place).is_some_and(|follower| !follower.probing) {
                self.send_append(cx, place, self.limit());
            }
        }
    }

    /// Appends a client's command and tracks it until it is applied. A leader that steps down does
    /// not reply, because the entry may still be committed.
    fn append_command(&mut self, cx: &mut Cx<'_, S>, asked: Asked<S>) {
        let command = Command::Operate {
            session: asked.request.process,
            number: asked.request.number,
            operation: asked.request.operation().clone(),
        };
        self.storage.append(cx, Entry { term: self.term(), command });
        let index = self.log().last().index;
        let Role::Leader(lead) = &mut self.role else { return };
        lead.proposals.push_back(Proposal { index, asked, since: cx.now() });
    }

    /// Flushes the leader's log. The leader counts towards a majority only for durable entries.
    pub(super) fn flush_own(&mut self, cx: &mut Cx<'_, S>) {
        self.storage.flush(cx);
        self.advance_commit(cx);
    }

    /// Advances the commit index and starts the next batch after a log write completes.
    pub(super) fn on_own_written(&mut self, cx: &mut Cx<'_, S>) {
        self.advance_commit(cx);
        self.write_batch(cx);
        let term = self.term();
        if matches!(&self.role, Role::Leader(lead) if lead.term != term) {
            self.step_back(cx, None);
        }
    }

    pub(super) fn on_heartbeat(&mut self, cx: &mut Cx<'_, S>) {
        cx.set_timer(Timer::Heartbeat, self.config.heartbeat);
        if cx.chance("skip-heartbeats") {
            return;
        }
        self.begin_lease(cx);
        for place in 0..self.followers() {
            self.send_append(cx, place, self.limit());
        }
    }

    /// Sends an empty AppendEntries with the current heartbeat round to every follower.
    pub(super) fn send_round(&mut self, cx: &mut Cx<'_, S>) {
        for place in 0..self.followers() {
            self.send_append(cx, place, 0);
        }
    }

    /// Sends a follower up to `limit` entries, starting at its next index.
    pub(super) fn send_append(&mut self, cx: &mut Cx<'_, S>, place: usize, limit: u64) {
        let (term, commit, base) = (self.term(), self.commit, self.log().base().index);
        let Role::Leader(lead) = &mut self.role else { return };
        let follower = &mut lead.followers[place];
        if follower.next == base && self.config.bug == Bug::SnapshotBoundaryEmptyAppend {
            let (previous, entries) = (Position::default(), Vec::new());
            let append = Append { term, previous, entries, commit, round: lead.reads.round };
            return cx.send(follower.id, Message::AppendEntries(append));
        }
        if follower.next <= base {
            return self.send_snapshot(cx, place);
        }
        let entries = self.storage.log().from(follower.next, limit).to_vec();
        let previous = self.storage.log().position(follower.next.previous());
        if !entries.is_empty() {
            cx.sample("entries-per-append", entries.len() as u64);
        }
        if !follower.probing {
            follower.next += entries.len() as u64;
        }
        let append = Append { term, previous, entries, commit, round: lead.reads.round };
        cx.send(follower.id, Message::AppendEntries(append));
    }

    /// Sends the snapshot and optimistically advances the follower's next index. If the follower
    /// does not install it, the next append is rejected and the snapshot is resent.
    fn send_snapshot(&mut self, cx: &mut Cx<'_, S>, place: usize) {
        let (term, snapshot) = (self.term(), self.storage.snapshot().clone());
        let Role::Leader(lead) = &mut self.role else { return };
        let follower = &mut lead.followers[place];
        (follower.next, follower.probing) = (snapshot.last.index.next(), true);
        let install = Install { term, snapshot, round: lead.reads.round };
        cx.send(follower.id, Message::InstallSnapshot(install));
    }

    pub(super) fn on_append_reply(&mut self, cx: &mut Cx<'_, S>, from: NodeId, appended: Appended) {
        self.meet_term(cx, appended.term);
        if appended.term < self.term() {
            return;
        }
        let Role::Leader(lead) = &self.role else { return };
        let Ok(place) = lead.place(from) else { return };
        let Some(follower) = self.follower(place) else { return };
        follower.answered(appended.round);
        match appended.outcome {
            Outcome::Accepted { matched } => {
                self.on_accepted(cx, place, matched);
                self.watch_joining(cx, from, matched);
            }
            Outcome::Rejected { previous, conflict } => {
                self.on_rejected(cx, place, previous, conflict);
            }
            Outcome::Outdated => (),
        }
        self.serve_reads(cx);
    }

    fn on_accepted(&mut self, cx: &mut Cx<'_, S>, place: usize, matched: Index) {
        let last = self.log().last().index;
        let Some(follower) = self.follower(place) else { return };
        if follower.accept(matched) && follower.next <= last {
            self.send_append(cx, place, self.limit());
        }
        if matched > self.commit {
            self.advance_commit(cx);
        }
    }

    fn on_rejected(
        &mut self,
        cx: &mut Cx<'_, S>,
        place: usize,
        previous: Index,
        conflict: Conflict,
    ) {
        let to = self.log().after(conflict);
        let Some(follower) = self.follower(place) else { return };
        if follower.is_news(previous, conflict) && follower.back_off(to, previous) {
            cx.mark("backed-off");
            self.send_append(cx, place, self.limit());
        }
    }

    /// Advances the commit index to the highest index on a majority, if that entry is from the
    /// current term. Entries from earlier terms are only committed indirectly (§3.6.2, figure 3.7).
    fn advance_commit(&mut self, cx: &mut Cx<'_, S>) {
        let (majority, durable) = (self.majority(), self.storage.durable());
        let Role::Leader(lead) = &mut self.role else { return };
        if !lead.agrees_beyond(self.commit, durable, majority) {
            return;
        }
        let agreed = lead.agreed_index(durable, majority);
        let own = self.log().term(agreed) == Some(self.term());
        if own || self.has(Bug::CommitPriorTerm) {
            self.commit = agreed;
            cx.note(format_args!("commits up to {:?}", self.log().position(agreed)));
            self.apply_committed(cx);
            self.begin_reads(cx);
            self.finish_change(cx);
        }
    }

    /// Replies to the client if this server proposed the applied entry.
    pub(super) fn answer_proposal(
        &mut self,
        cx: &mut Cx<'_, S>,
        index: Index,
        applied: Applied<S::Answer>,
    ) {
        let Role::Leader(lead) = &mut self.role else { return };
        if lead.proposals.front().is_none_or(|proposal| proposal.index != index) {
            return;
        }
        let Some(proposal) = lead.proposals.pop_front() else { return };
        cx.sample("commit-latency", cx.now().since(proposal.since).as_nanos());
        let Asked { client, request } = proposal.asked;
        match applied {
            Applied::Done(answer) | Applied::Again(answer) => {
                cx.send(client, Message::Reply(request.reply(answer)));
            }
            Applied::Nothing => (),
        }
    }

    pub(super) fn limit(&self) -> u64 {
        u64::from(self.config.append_limit.get())
    }

    fn followers(&self) -> usize {
        match &self.role {
            Role::Leader(lead) => lead.followers.len(),
            Role::Follower | Role::PreCandidate(_) | Role::Candidate(_) => 0,
        }
    }

    fn follower(&mut self, place: usize) -> Option<&mut Progress> {
        match &mut self.role {
            Role::Leader(lead) => lead.followers.get_mut(place),
            Role::Follower | Role::PreCandidate(_) | Role::Candidate(_) => None,
        }
    }
}
