//! Single-server membership changes (§4).
//!
//! A server uses the latest configuration in its log, even if it is uncommitted (§4.1). Consecutive
//! configurations differ by one server, so their majorities overlap. A leader starts a change only
//! after the previous change and an entry of its own term are committed (Ongaro, "bug in
//! single-server membership changes", raft-dev 2015).

use super::log::{Command, Entry, Index};
use super::message::Message;
use super::replica::{Cx, Replica, Role};
use super::service::Service;
use squall::prelude::*;
use std::borrow::Cow;

/// The number of catch-up rounds after which the leader gives up on a new server (§4.2.1: "for
/// example, 10").
const MAX_CATCH_UP_ROUNDS: u32 = 10;

/// The cluster membership according to a server's log.
#[derive(Clone, Debug, Default)]
pub(super) struct Configuration {
    /// The sorted members as of the start of the log.
    base: Vec<NodeId>,
    /// The membership changes in the log.
    changes: Vec<(Index, Change)>,
    /// The sorted members after all changes.
    members: Vec<NodeId>,
}

impl Configuration {
    /// Creates a configuration with no changes. `base` must be sorted.
    pub(super) fn new(base: Vec<NodeId>) -> Configuration {
        Configuration { members: base.clone(), base, changes: Vec::new() }
    }

    /// Returns the latest members, including uncommitted changes.
    pub(super) fn members(&self) -> &[NodeId] {
        &self.members
    }

    pub(super) fn contains(&self, server: NodeId) -> bool {
        self.members.binary_search(&server).is_ok()
    }

    /// Returns the number of members that form a majority.
    pub(super) fn majority(&self) -> usize {
        self.members.len() / 2 + 1
    }

    /// Returns the index of the last change in the log, or zero if there is none.
    pub(super) fn last_change_index(&self) -> Index {
        self.changes.last().map_or(Index::ZERO, |(index, _)| *index)
    }

    /// Returns the members as of the entry at `index`.
    pub(super) fn members_at(&self, index: Index) -> Cow<'_, [NodeId]> {
        if self.last_change_index() <= index {
            return Cow::Borrowed(&self.members);
        }
        let mut members = self.base.clone();
        let until = self.changes.partition_point(|(change, _)| *change <= index);
        self.changes[..until].iter().for_each(|(_, change)| apply_change(&mut members, *change));
        Cow::Owned(members)
    }

    /// Records a change that was appended to the log at `index`.
    pub(super) fn push(&mut self, index: Index, change: Change) {
        self.changes.push((index, change));
        apply_change(&mut self.members, change);
    }

    /// Reverts the changes at `first` and later, after the log was truncated.
    pub(super) fn truncate(&mut self, first: Index) {
        self.changes.retain(|(index, _)| *index < first);
        self.recompute_members();
    }

    /// Drops the changes up to `last` after log compaction. `members` is the membership at `last`.
    pub(super) fn compact(&mut self, last: Index, members: &[NodeId]) {
        members.clone_into(&mut self.base);
        self.changes.retain(|(index, _)| *index > last);
        self.recompute_members();
    }

    fn recompute_members(&mut self) {
        self.members.clone_from(&self.base);
        self.changes.iter().for_each(|(_, change)| apply_change(&mut self.members, *change));
    }
}

fn apply_change(members: &mut Vec<NodeId>, change: Change) {
    match (change, members.binary_search(&change.node())) {
        (Change::Add(node), Err(position)) => members.insert(position, node),
        (Change::Remove(_), Ok(position)) => {
            members.remove(position);
        }
        (Change::Add(_), Ok(_)) | (Change::Remove(_), Err(_)) => (),
    }
}

/// A new server that is catching up with the leader before it becomes a member (§4.2.1).
#[derive(Debug)]
pub(super) struct JoiningServer {
    pub(super) server: NodeId,
    operator: NodeId,
    /// The current catch-up round, starting at 1.
    round: u32,
    /// The index that completes the round: the leader's last index when the round started.
    until: Index,
    pub(super) since: LocalTime,
}

/// An uncommitted membership change, and the operator that requested it.
#[derive(Debug)]
pub(super) struct PendingChange {
    index: Index,
    operator: NodeId,
    change: Change,
}

impl<S: Service> Replica<S> {
    /// Handles an operator's request for a membership change.
    pub(super) fn on_reconfigure(&mut self, cx: &mut Cx<'_, S>, operator: NodeId, change: Change) {
        if let Some(response) = self.start_change(cx, operator, change) {
            cx.send(operator, Message::Reconfigured(response));
        }
    }

    /// Starts a membership change. Returns a response if the result is known immediately.
    fn start_change(
        &mut self,
        cx: &mut Cx<'_, S>,
        operator: NodeId,
        change: Change,
    ) -> Option<Reconfigured> {
        if !self.is_leader() {
            return Some(self.leader.map_or(Reconfigured::Refused(change), Reconfigured::Ask));
        }
        let configuration = self.storage.configuration();
        let committed_in_term = self.log().term(self.commit) == Some(self.term());
        let settled = committed_in_term && configuration.last_change_index() <= self.commit;
        let server = change.node();
        let done = configuration.contains(server) == matches!(change, Change::Add(_));
        let is_only_member = configuration.members() == [server];
        let until = self.log().last().index;
        let Role::Leader(lead) = &mut self.role else { return None };
        if settled && done {
            return Some(Reconfigured::Done(change));
        }
        if !settled || lead.joining.is_some() || is_only_member {
            return Some(Reconfigured::Refused(change));
        }
        match change {
            Change::Remove(_) => self.append_change(cx, operator, change),
            Change::Add(_) => {
                let since = cx.now();
                lead.joining = Some(JoiningServer { server, operator, round: 1, until, since });
                cx.note(format_args!("brings {server} up to date"));
                let position = lead.find_or_add_follower(server, until.next());
                self.send_append(cx, position, self.append_limit());
            }
        }
        None
    }

    /// Advances the catch-up of a joining server whose log matches up to `matched`. The server is
    /// added once a round takes less than the minimum election timeout.
    pub(super) fn advance_catch_up(&mut self, cx: &mut Cx<'_, S>, server: NodeId, matched: Index) {
        let (now, last) = (cx.now(), self.log().last().index);
        let min_timeout = self.config.election_timeout.low;
        let Role::Leader(lead) = &mut self.role else { return };
        let Some(joining) = &mut lead.joining else { return };
        if joining.server != server || matched < joining.until {
            return;
        }
        if now.since(joining.since) < min_timeout {
            let operator = joining.operator;
            lead.joining = None;
            self.append_change(cx, operator, Change::Add(server));
        } else if joining.round < MAX_CATCH_UP_ROUNDS {
            joining.round += 1;
            (joining.until, joining.since) = (last, now);
        } else {
            self.abort_catch_up(cx);
        }
    }

    /// Rejects the addition of a server that is too slow or unreachable.
    pub(super) fn abort_catch_up(&mut self, cx: &mut Cx<'_, S>) {
        let Role::Leader(lead) = &mut self.role else { return };
        let Some(JoiningServer { server, operator, .. }) = lead.joining.take() else { return };
        lead.remove_learner(server);
        cx.mark("joining-given-up");
        let refused = Reconfigured::Refused(Change::Add(server));
        cx.send(operator, Message::Reconfigured(refused));
    }

    /// Appends a membership change to the log. The change takes effect immediately.
    fn append_change(&mut self, cx: &mut Cx<'_, S>, operator: NodeId, change: Change) {
        self.storage.append(cx, Entry { term: self.term(), command: Command::Change(change) });
        let index = self.log().last().index;
        let members = self.storage.configuration().members();
        let Role::Leader(lead) = &mut self.role else { return };
        lead.pending_change = Some(PendingChange { index, operator, change });
        lead.set_members(members, self.id, index);
        self.send_entries(cx);
        self.flush_leader_log(cx);
    }

    /// Notifies the operator once the change is committed. A removed leader then steps down
    /// (§4.2.2).
    pub(super) fn finish_change(&mut self, cx: &mut Cx<'_, S>) {
        let commit = self.commit;
        let Role::Leader(lead) = &mut self.role else { return };
        if let Some(PendingChange { operator, change, .. }) =
            lead.pending_change.take_if(|pending| pending.index <= commit)
        {
            cx.mark(match change {
                Change::Add(_) => "member-added",
                Change::Remove(_) => "member-removed",
            });
            cx.send(operator, Message::Reconfigured(Reconfigured::Done(change)));
        }
        if self.is_removed() {
            self.become_follower(cx, None);
        }
    }

    /// Returns true if the committed configuration excludes this server and no change is pending.
    /// Until then the server may still lead and campaign, but does not count itself (§4.2.2).
    pub(super) fn is_removed(&self) -> bool {
        let configuration = self.storage.configuration();
        !configuration.contains(self.id) && configuration.last_change_index() <= self.commit
    }
}

#[cfg(test)]
mod tests {
    use super::super::Raft;
    use super::super::config::Config;
    use super::super::message::{AppendResponse, Outcome, Round, Vote};
    use super::super::replica::Timer;
    use super::*;
    use squall::Harness;
    use squall::engine::scenario::fault::Unsynced;
    use squall::engine::scenario::tables::Nodes;

    fn node_ids(numbers: &[u32]) -> Vec<NodeId> {
        numbers.iter().map(|number| NodeId::node(*number)).collect()
    }

    fn log_index(count: u64) -> Index {
        Index::ZERO + count
    }

    #[test]
    fn members_track_log_appends_and_truncations() {
        let mut configuration = Configuration::new(node_ids(&[0, 1, 2]));
        configuration.push(log_index(5), Change::Add(NodeId::node(3)));
        configuration.push(log_index(9), Change::Remove(NodeId::node(0)));
        assert_eq!(configuration.members(), node_ids(&[1, 2, 3]));
        assert_eq!(configuration.members_at(log_index(8)), node_ids(&[0, 1, 2, 3]));
        assert_eq!(
            (configuration.last_change_index(), configuration.majority()),
            (log_index(9), 2)
        );
        configuration.truncate(log_index(7));
        assert_eq!(configuration.members(), node_ids(&[0, 1, 2, 3]));
        assert_eq!(
            (configuration.last_change_index(), configuration.majority()),
            (log_index(5), 3)
        );
    }

    #[test]
    fn compaction_preserves_members_and_later_changes() {
        let mut configuration = Configuration::new(node_ids(&[0, 1]));
        configuration.push(log_index(5), Change::Add(NodeId::node(2)));
        configuration.push(log_index(9), Change::Add(NodeId::node(3)));
        configuration.compact(log_index(5), &node_ids(&[0, 1, 2]));
        assert_eq!(configuration.members(), node_ids(&[0, 1, 2, 3]));
        configuration.truncate(log_index(6));
        assert_eq!(configuration.members(), node_ids(&[0, 1, 2]));
    }

    /// Requests a change. Returns the responses to the operator, and the number of followers that
    /// were sent the change.
    fn request_change(leader: &mut Harness<Raft>, change: Change) -> (Vec<Reconfigured>, usize) {
        leader.deliver(NodeId::client(9), Message::Reconfigure(change));
        let wanted = Command::Change(change);
        let (mut responses, mut sent) = (Vec::new(), 0);
        for (_, message) in leader.take_sent() {
            if let Message::Reconfigured(response) = message {
                responses.push(response);
            } else if let Message::AppendEntries(append) = message {
                sent += append.entries.iter().filter(|entry| entry.command == wanted).count();
            }
        }
        (responses, sent)
    }

    #[test]
    fn server_halts_after_losing_its_disk() {
        let mut server: Harness<Raft> =
            Harness::new(Config::default(), Nodes::Count(3), NodeId::node(0), 1);
        server.crash(Unsynced::Drop);
        assert!(server.node().is_some(), "a crash must not lose the disk");
        server.wipe();
        assert!(server.node().is_none() && server.take_sent().is_empty());
    }

    #[test]
    fn leader_rejects_change_until_own_term_entry_commits() {
        let (own_id, peer) = (NodeId::node(0), NodeId::node(1));
        let mut leader: Harness<Raft> = Harness::new(Config::default(), Nodes::Count(3), own_id, 1);
        leader.fire(Timer::Election);
        // The pre-vote and the vote both refer to the next term.
        let term = leader.node().expect("the node is up").term().next();
        leader.deliver(peer, Message::PreVoteReply(Vote { term, granted: true }));
        leader.deliver(peer, Message::VoteReply(Vote { term, granted: true }));
        assert!(leader.take_marks().contains(&"leader-elected"));
        let change = Change::Remove(NodeId::node(2));
        assert_eq!(request_change(&mut leader, change), (vec![Reconfigured::Refused(change)], 0));
        // Once the leader's no-op is durable on a majority, the change is allowed.
        let node = leader.node().expect("the node is up");
        let (term, matched) = (node.term(), node.log().last().index);
        let outcome = Outcome::Accepted { matched };
        leader
            .deliver(peer, Message::AppendReply(AppendResponse { term, round: Round(0), outcome }));
        assert_eq!(request_change(&mut leader, change), (vec![], 1));
    }
}
