//! Leadership transfer (§3.10), for services that embed a [`Server`](crate::Server).
//!
//! In place of the dissertation's TimeoutNow message, the leader votes for its successor in the
//! next term and sends the result to every member without being asked. That is an ordinary vote, so
//! there is still at most one leader per term.

use super::message::{Message, Vote};
use super::replica::{Cx, Replica, Role};
use super::service::Service;
use squall::prelude::*;

impl<S: Service> Replica<S> {
    /// Steps down in favour of a follower that has the whole log and satisfies `is_eligible`. Does
    /// nothing while there is no such follower, or while a client waits for an entry to commit.
    pub(super) fn transfer_leadership(
        &mut self,
        cx: &mut Cx<'_, S>,
        is_eligible: impl Fn(NodeId) -> bool,
    ) {
        let Role::Leader(lead) = &self.role else { return };
        let last = self.log().last().index;
        if self.applied < last {
            return;
        }
        let Some(successor) = lead.followers_matching(last).find(|id| is_eligible(*id)) else {
            return;
        };
        cx.note(format_args!("transfers the leadership to {successor}"));
        let term = self.term().next();
        self.enter_term(cx, term, Some(successor));
        self.become_follower(cx, None);
        self.last_leader_contact = LocalTime::default();
        self.storage.flush(cx);
        for member in self.latest_members().iter().filter(|member| **member != self.id) {
            cx.send(*member, Message::VoteReply(Vote { term, granted: *member == successor }));
        }
    }

    /// Recognises the vote with which the current leader steps down. The successor then campaigns
    /// at once, and the other members stop withholding their votes (§4.2.3).
    pub(super) fn detect_transfer(&mut self, cx: &mut Cx<'_, S>, from: NodeId, vote: Vote) {
        if self.leader != Some(from) || vote.term != self.term().next() {
            return;
        }
        self.leader = None;
        self.last_leader_contact = LocalTime::default();
        if vote.granted {
            self.become_candidate(cx);
        }
    }
}
