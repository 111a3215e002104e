//! Records the event that last changed each node's record of each member, and each node's crashes,
//! leaves and refutations. Violations cite these events.

use super::Swim;
use super::message::{Incarnation, Status};
use squall::prelude::*;

type Cluster<'a> = &'a dyn World<Swim>;

pub(super) type MemberState = (Incarnation, Status);

/// The events that SWIM's violations cite. A property sees them up to the previous moment.
#[derive(Default)]
pub(super) struct Evidence(Vec<NodeRecord>);

/// What is known of one node since its last crash.
#[derive(Default)]
pub(super) struct NodeRecord {
    members: Vec<MemberRecord>,
    pub(super) crashed: Option<EventId>,
    pub(super) booted: Option<EventId>,
    pub(super) left: Option<EventId>,
    /// The node's latest refutation of a claim about it.
    pub(super) refuted: Option<EventId>,
}

/// One node's record of a member. The default stands for a member that it has never heard of.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct MemberRecord {
    pub(super) state: Option<MemberState>,
    pub(super) since: EventId,
}

impl MemberRecord {
    /// Completes the sentence "the node …".
    pub(super) fn describe(self, member: &str) -> String {
        let since = self.since;
        match self.state {
            Some((incarnation, status)) => format!(
                "recorded {member} as {} in incarnation {} at {since}",
                status.name(),
                incarnation.0
            ),
            None => format!("forgot {member} at {since}"),
        }
    }
}

impl Evidence {
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        let (Moment::Rest(id) | Moment::Mark(id, _) | Moment::Down(id)) = moment;
        if self.0.len() <= id.index() {
            self.0.resize_with(id.index() + 1, NodeRecord::default);
        }
        let (record, event) = (&mut self.0[id.index()], world.event());
        match moment {
            Moment::Down(_) => *record = NodeRecord { crashed: Some(event), ..Default::default() },
            Moment::Mark(_, "left") => record.left = Some(event),
            Moment::Mark(_, "refuted") => record.refuted = Some(event),
            Moment::Mark(..) => {}
            Moment::Rest(_) => {
                let Some(agent) = world.node(id) else { return };
                record.booted.get_or_insert(event);
                for node in agent.changed_members() {
                    let row = &mut record.members;
                    row.resize(row.len().max(node.index() + 1), MemberRecord::default());
                    let state = agent.member_state(*node);
                    if row[node.index()].state != state {
                        row[node.index()] = MemberRecord { state, since: event };
                    }
                }
            }
        }
    }

    pub(super) fn node(&self, id: NodeId) -> Option<&NodeRecord> {
        self.0.get(id.index())
    }

    /// Returns `observer`'s record of `member`, unless it has not heard of it since it booted.
    pub(super) fn member(&self, observer: NodeId, member: NodeId) -> Option<MemberRecord> {
        let record = self.node(observer)?.members.get(member.index()).copied();
        record.filter(|record| *record != MemberRecord::default())
    }
}
