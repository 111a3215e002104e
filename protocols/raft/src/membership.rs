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
const ROUNDS: u32 = 10;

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

    pub(super) fn has(&self, server: NodeId) -> bool {
        self.members.binary_search(&server).is_ok()
    }

    /// Returns the number of members that form a majority.
    pub(super) fn majority(&self) -> usize {
        self.members.len() / 2 + 1
    }

    /// Returns the index of the last change in the log, or zero if there is none.
    pub(super) fn latest(&self) -> Index {
        self.changes.last().map_or(Index::ZERO, |(index, _)| *index)
    }

    /// Returns the members as of the entry at `index`.
    pub(super) fn at(&self, index: Index) -> Cow<'_, [NodeId]> {
        if self.latest() <= index {
            return Cow::Borrowed(&self.members);
        }
        let mut members = self.base.clone();
        let until = self.changes.partition_point(|(change, _)| *change <= index);
        self.changes[..until].iter().for_each(|(_, change)| apply(&mut members, *change));
        Cow::Owned(members)
    }

    /// Records a change that was appended to the log at `index`.
    pub(super) fn push(&mut self, index: Index, change: Change) {
        self.changes.push((index, change));
        apply(&mut self.members, change);
    }

    /// Reverts the changes at `first` and later, after the log was truncated.
    pub(super) fn cut(&mut self, first: Index) {
        self.changes.retain(|(index, _)| *index < first);
        self.recount();
    }

    /// Drops the changes up to `last` after log compaction. `members` is the membership at `last`.
    pub(super) fn compact(&mut self, last: Index, members: &[NodeId]) {
        members.clone_into(&mut self.base);
        self.changes.retain(|(index, _)| *index > last);
        self.recount();
    }

    fn recount(&mut self) {
        self.members.clone_from(&self.base);
        self.changes.iter().for_each(|(_, change)| apply(&mut self.members, *change));
    }
}

fn apply(members: &mut Vec<NodeId>, change: Change) {
    match (change, members.binary_search(&change.node())) {
        (Change::Add(node), Err(place)) => members.insert(place, node),
        (Change::Remove(_), Ok(place)) => {
            members.remove(place);
        }
        (Change::Add(_), Ok(_)) | (Change::Remove(_), Err(_)) => (),
    }
}

/// A new server that is catching up with the leader before it becomes a member (§4.2.1).
#[derive(Debug)]
pub(super) struct Joining {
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
pub(super) struct Pending {
    index: Index,
    operator: NodeId,
    change: Change,
}

impl<S: Service> Replica<S> {
    /// Handles an operator's request for a membership change.
    pub(super) fn on_reconfigure(&mut self, cx: &mut Cx<'_, S>, operator: NodeId, change: Change) {
        if let Some(told) = self.reconfigure(cx, operator, change) {
            cx.send(operator, Message::Reconfigured(told));
        }
    }

    /// Starts a membership change. Returns a response if the result is known immediately.
    fn reconfigure(
        &mut self,
        cx: &mut Cx<'_, S>,
        operator: NodeId,
        change: Change,
    ) -> Option<Reconfigured> {
        if !self.is_leader() {
            return Some(self.leader.map_or(Reconfigured::Refused(change), Reconfigured::Ask));
        }
        let configuration = self.storage.configuration();
        let own = self.log().term(self.commit) == Some(self.term());
        let settled = own && configuration.latest() <= self.commit;
        let server = change.node();
        let done = configuration.has(server) == matches!(change, Change::Add(_));
        let last = configuration.members() == [server];
        let until = self.log().last().index;
        let Role::Leader(lead) = &mut self.role else { return None };
        if settled && done {
            return Some(Reconfigured::Done(change));
        }
        if !settled || lead.joining.is_some() || last {
            return Some(Reconfigured::Refused(change));
        }
        match change {
            Change::Remove(_) => self.append_change(cx, operator, change),
            Change::Add(_) => {
                let since = cx.now();
                lead.joining = Some(Joining { server, operator, round: 1, until, since });
                cx.note(format_args!("brings {server} up to date"));
                let place = lead.learn_of(server, until.next());
                self.send_append(cx, place, self.limit());
            }
        }
        None
    }

    /// Advances the catch-up of a joining server whose log matches up to `matched`. The server is
    /// added once a round takes less than the minimum election timeout.
    pub(super) fn watch_joining(&mut self, cx: &mut Cx<'_, S>, server: NodeId, matched: Index) {
        let (now, last) = (cx.now(), self.log().last().index);
        let short = self.config.election_timeout.low;
        let Role::Leader(lead) = &mut self.role else { return };
        let Some(joining) = &mut lead.joining else { return };
        if joining.server != server || matched < joining.until {
            return;
        }
        if now.since(joining.since) < short {
            let operator = joining.operator;
            lead.joining = None;
            self.append_change(cx, operator, Change::Add(server));
        } else if joining.round < ROUNDS {
            joining.round += 1;
            (joining.until, joining.since) = (last, now);
        } else {
            self.give_up_joining(cx);
        }
    }

    /// Rejects the addition of a server that is too slow or unreachable.
    pub(super) fn give_up_joining(&mut self, cx: &mut Cx<'_, S>) {
        let Role::Leader(lead) = &mut self.role else { return };
        let Some(Joining { server, operator, .. }) = lead.joining.take() else { return };
        lead.forget(server);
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
        lead.pending = Some(Pending { index, operator, change });
        lead.regroup(members, self.id, index);
        self.send_entries(cx);
        self.flush_own(cx);
    }

    /// Notifies the operator once the change is committed. A removed leader then steps down
    /// (§4.2.2).
    pub(super) fn finish_change(&mut self, cx: &mut Cx<'_, S>) {
        let commit = self.commit;
        let Role::Leader(lead) = &mut self.role else { return };
        if let Some(Pending { operator, change, .. }) =
            lead.pending.take_if(|pending| pending.index <= commit)
        {
            cx.mark(match change {
                Change::Add(_) => "member-added",
                Change::Remove(_) => "member-removed",
            });
            cx.send(operator, Message::Reconfigured(Reconfigured::Done(change)));
        }
        if self.is_out() {
            self.step_back(cx, None);
        }
    }

    /// Returns true if the committed configuration excludes this server and no change is pending.
    /// Until then the server may still lead and campaign, but does not count itself (§4.2.2).
    pub(super) fn is_out(&self) -> bool {
        let configuration = self.storage.configuration();
        !configuration.has(self.id) && configuration.latest() <= self.commit
    }
}

#[cfg(test)]
mod tests {
    use super::super::Raft;
    use super::super::config::Config;
    use super::super::message::{Appended, Outcome, Round, Vote};
    use super::super::replica::Timer;
    use super::*;
    use squall::Harness;
    use squall::engine::scenario::fault::Unsynced;
    use squall::engine::scenario::tables::Nodes;

    fn nodes(numbers: &[u32]) -> Vec<NodeId> {
        numbers.iter().map(|number| NodeId::node(*number)).collect()
    }

    fn at(count: u64) -> Index {
        Index::ZERO + count
    }

    #[test]
    fn the_members_follow_the_log_forwards_and_backwards() {
        let mut configuration = Configuration::new(nodes(&[0, 1, 2]));
        configuration.push(at(5), Change::Add(NodeId::node(3)));
        configuration.push(at(9), Change::Remove(NodeId::node(0)));
        assert_eq!(configuration.members(), nodes(&[1, 2, 3]));
        assert_eq!(configuration.at(at(8)), nodes(&[0, 1, 2, 3]));
        assert_eq!((configuration.latest(), configuration.majority()), (at(9), 2));
        configuration.cut(at(7));
        assert_eq!(configuration.members(), nodes(&[0, 1, 2, 3]));
        assert_eq!((configuration.latest(), configuration.majority()), (at(5), 3));
    }

    #[test]
    fn a_snapshot_keeps_the_members_and_what_follows_it_the_changes() {
        let mut configuration = Configuration::new(nodes(&[0, 1]));
        configuration.push(at(5), Change::Add(NodeId::node(2)));
        configuration.push(at(9), Change::Add(NodeId::node(3)));
        configuration.compact(at(5), &nodes(&[0, 1, 2]));
        assert_eq!(configuration.members(), nodes(&[0, 1, 2, 3]));
        configuration.cut(at(6));
        assert_eq!(configuration.members(), nodes(&[0, 1, 2]));
    }

    /// Requests a change. Returns the responses to the operator, and the number of followers that
    /// were sent the change.
    fn asks(leader: &mut Harness<Raft>, change: Change) -> (Vec<Reconfigured>, usize) {
        leader.deliver(NodeId::client(9), Message::Reconfigure(change));
        let wanted = Command::Change(change);
        let (mut told, mut sent) = (Vec::new(), 0);
        for (_, message) in leader.sent() {
            if let Message::Reconfigured(answer) = message {
                told.push(answer);
            } else if let Message::AppendEntries(append) = message {
                sent += append.entries.iter().filter(|entry| entry.command == wanted).count();
            }
        }
        (told, sent)
    }

    #[test]
    fn a_server_that_has_lost_its_disk_takes_no_part() {
        let mut server: Harness<Raft> =
            Harness::new(Config::default(), Nodes::Count(3), NodeId::node(0), 1);
        server.crash(Unsynced::Drop);
        assert!(server.node().is_some(), "a crash must not lose the disk");
        server.wipe();
        assert!(server.node().is_none() && server.sent().is_empty());
    }

    #[test]
    fn a_leader_refuses_a_change_before_it_has_committed_an_entry_of_its_own_term() {
        let (own, friend) = (NodeId::node(0), NodeId::node(1));
        let mut leader: Harness<Raft> = Harness::new(Config::default(), Nodes::Count(3), own, 1);
        leader.fire(Timer::Election);
        // The pre-vote and the vote both refer to the next term.
        let term = leader.node().expect("the node is up").term().next();
        leader.deliver(friend, Message::PreVoteReply(Vote { term, granted: true }));
        leader.deliver(friend, Message::VoteReply(Vote { term, granted: true }));
        assert!(leader.marks().contains(&"leader-elected"));
        let change = Change::Remove(NodeId::node(2));
        assert_eq!(asks(&mut leader, change), (vec![Reconfigured::Refused(change)], 0));
        // Once the leader's no-op is durable on a majority, the change is allowed.
        let node = leader.node().expect("the node is up");
        let (term, matched) = (node.term(), node.log().last().index);
        let outcome = Outcome::Accepted { matched };
        leader.deliver(friend, Message::AppendReply(Appended { term, round: Round(0), outcome }));
        assert_eq!(asks(&mut leader, change), (vec![], 1));
    }
}
