//! The operator: an external client that sends the cluster requests to add and remove nodes.
//!
//! The operator requests one change at a time. After a timeout it retries with another node, until
//! the change completes or the fault that needs it ends. Its requests go through the simulated
//! network like any other message.

use super::{Alarm, System};
use crate::ids::{EventId, NodeId};
use crate::protocol::{Change, Reconfigured};
use crate::scenario::roster::Roster;
use crate::units::Span;
use std::collections::VecDeque;

/// The operator's view of the membership, and its queue of pending changes.
#[derive(Debug, Default)]
pub(crate) struct Operator {
    /// For each node, whether the operator believes it to be a cluster member.
    members: Vec<bool>,
    /// Queue of membership changes. The first change is in progress.
    wanted: VecDeque<Wanted>,
    asking: bool,
    /// Attempt counter, used to ignore stale timeouts.
    turn: u32,
    /// The node that completed the last change, or to which the operator was last redirected.
    last: Option<NodeId>,
    /// Round-robin counter that selects the member to contact when there is no preferred node.
    next: u32,
    referrals: u32,
}

/// A membership change requested by a fault.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Wanted {
    pub(crate) fault: u32,
    /// The event that started the fault.
    pub(crate) cause: EventId,
    pub(crate) change: Change,
    /// Whether to stop the node's process once the change completes.
    pub(crate) stop: bool,
    pub(crate) retry: Span,
}

/// Maximum number of redirects that the operator follows before it waits for the retry timeout.
const REFERRALS: u32 = 16;

impl Operator {
    pub(super) fn new(roster: &Roster) -> Operator {
        let members = roster.nodes().map(|node| !roster.is_spare(node)).collect();
        Operator { members, ..Operator::default() }
    }

    /// Returns, for each node, whether the operator believes it to be a cluster member.
    pub(super) fn members(&self) -> &[bool] {
        &self.members
    }

    /// Returns true if the operator believes `node` to be a cluster member.
    pub(crate) fn knows(&self, node: NodeId) -> bool {
        self.members[node.index()]
    }

    /// Returns true if the cluster will have at least `max_size` nodes once all pending changes
    /// complete.
    pub(crate) fn is_full(&self, most: u32) -> bool {
        let members = self.members.iter().filter(|member| **member).count();
        let adds = |wanted: &&Wanted| matches!(wanted.change, Change::Add(_));
        let added = self.wanted.iter().filter(adds).count();
        let size = (members + 2 * added).saturating_sub(self.wanted.len());
        size as u64 >= u64::from(most)
    }

    /// Returns true if at most `min_size` live members remain, counting pending removals but not
    /// pending additions.
    pub(crate) fn has_few(&self, least: u32, system: &dyn System) -> bool {
        let removed = |node| self.wanted.iter().any(|one| one.change == Change::Remove(node));
        let nodes = (0..self.members.len() as u32).map(NodeId::node);
        let lives = |node: &NodeId| self.knows(*node) && !system.is_lost(*node) && !removed(*node);
        nodes.filter(lives).count() as u64 <= u64::from(least)
    }

    /// Returns true if `fault` has a pending change.
    pub(super) fn wants(&self, fault: u32) -> bool {
        self.wanted.iter().any(|wanted| wanted.fault == fault)
    }

    /// Queues a change. Call [`Operator::start_next_change`] to send the request.
    pub(crate) fn want(&mut self, wanted: Wanted) {
        self.wanted.push_back(wanted);
    }

    /// Cancels the pending changes of `fault`.
    pub(crate) fn forget(&mut self, system: &mut dyn System, fault: u32) {
        let first = self.wanted.front().is_some_and(|wanted| wanted.fault == fault);
        self.wanted.retain(|wanted| wanted.fault != fault);
        if first {
            self.asking = false;
        }
        self.ask_next(system);
    }

    /// Cancels all pending changes.
    pub(super) fn dismiss(&mut self) {
        self.wanted.clear();
        self.asking = false;
    }

    /// Requests the next pending change, unless a change is already in progress.
    pub(crate) fn ask_next(&mut self, system: &mut dyn System) {
        if !self.asking && !self.wanted.is_empty() {
            self.asking = true;
            self.referrals = 0;
            self.ask(system);
        }
    }

    fn ask(&mut self, system: &mut dyn System) {
        let Some(Wanted { change, cause, retry, .. }) = self.wanted.front().copied() else {
            return;
        };
        self.turn += 1;
        system.request_change(change, self.whom(), cause);
        system.schedule(system.now() + retry, Alarm::Operator { turn: self.turn });
    }

    /// Returns the node that should receive the next request.
    fn whom(&self) -> NodeId {
        let members = || (0..self.members.len()).filter(|node| self.members[*node]);
        let turn = self.next as usize % members().count().max(1);
        let member = members().nth(turn).unwrap_or_default();
        self.last.unwrap_or(NodeId::node(member as u32))
    }

    /// Handles a request timeout by retrying with the next member.
    pub(super) fn waited(&mut self, system: &mut dyn System, turn: u32) {
        if self.asking && self.turn == turn {
            self.last = None;
            self.next += 1;
            self.referrals = 0;
            self.ask(system);
        }
    }

    /// Handles a response. Returns the current change if the response completes it.
    pub(super) fn answered(
        &mut self,
        system: &mut dyn System,
        answer: Reconfigured,
        from: NodeId,
    ) -> Option<Wanted> {
        match answer {
            Reconfigured::Done(change) => return self.done(change, from),
            Reconfigured::Refused(change) => {
                if self.is_asking_for(change) {
                    self.last = None;
                }
            }
            Reconfigured::Ask(node) => {
                if self.asking {
                    self.refer(system, node);
                }
            }
        }
        None
    }

    fn is_asking_for(&self, change: Change) -> bool {
        self.asking && self.wanted.front().is_some_and(|wanted| wanted.change == change)
    }

    fn refer(&mut self, system: &mut dyn System, node: NodeId) {
        self.last = Some(node);
        self.referrals += 1;
        if self.referrals <= REFERRALS {
            self.ask(system);
        }
    }

    fn done(&mut self, change: Change, by: NodeId) -> Option<Wanted> {
        let current = self.is_asking_for(change);
        let about = |wanted: &Wanted| wanted.change.node() == change.node();
        if current || !self.wanted.iter().any(about) {
            self.members[change.node().index()] = matches!(change, Change::Add(_));
        }
        if !current {
            return None;
        }
        self.asking = false;
        self.last = Some(by);
        self.wanted.pop_front()
    }
}
