//! The operator: an external client that sends the cluster requests to add and remove nodes.
//!
//! The operator requests one change at a time. After a timeout it retries with another node, until
//! the change completes or the fault that needs it ends. Its requests go through the simulated
//! network like any other message.

use super::{Alarm, System};
use crate::api::protocol::{Change, Reconfigured};
use crate::base::ids::{EventId, NodeId};
use crate::base::units::Span;
use crate::config::scenario::roster::Roster;
use std::collections::VecDeque;

/// The operator's view of the membership, and its queue of pending changes.
#[derive(Debug, Default)]
pub(crate) struct Operator {
    /// For each node, whether the operator believes it to be a cluster member.
    members: Vec<bool>,
    /// For each node, whether its removal was requested and has not been confirmed. The request can
    /// take effect even after the operator has given up.
    unconfirmed_removals: Vec<bool>,
    /// Queue of membership changes. The first change is in progress.
    pending: VecDeque<PendingChange>,
    request_in_flight: bool,
    /// Attempt counter, used to ignore stale timeouts.
    attempt: u32,
    /// The node that completed the last change, or to which the operator was last redirected.
    preferred_node: Option<NodeId>,
    /// Round-robin counter that selects the member to contact when there is no preferred node.
    round_robin: u32,
    redirects: u32,
}

/// A membership change requested by a fault.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingChange {
    pub(crate) fault: u32,
    /// The event that started the fault.
    pub(crate) cause: EventId,
    pub(crate) change: Change,
    /// Whether to stop the node's process once the change completes.
    pub(crate) stop: bool,
    pub(crate) retry: Span,
    /// Whether a removal counts against the minimum cluster size after the operator has given up.
    pub(crate) counts_if_abandoned: bool,
}

/// Maximum number of redirects that the operator follows before it waits for the retry timeout.
const MAX_REDIRECTS: u32 = 16;

impl Operator {
    pub(super) fn new(roster: &Roster) -> Operator {
        let members = roster.nodes().map(|node| !roster.is_spare(node)).collect();
        let unconfirmed_removals = roster.nodes().map(|_| false).collect();
        Operator { members, unconfirmed_removals, ..Operator::default() }
    }

    /// Returns, for each node, whether the operator believes it to be a cluster member.
    pub(super) fn members(&self) -> &[bool] {
        &self.members
    }

    /// Returns true if the operator believes `node` to be a cluster member.
    pub(crate) fn is_member(&self, node: NodeId) -> bool {
        self.members[node.index()]
    }

    /// Returns true if the cluster will have at least `max_size` nodes once all pending changes
    /// complete.
    pub(crate) fn is_full(&self, max_size: u32) -> bool {
        let members = self.members.iter().filter(|member| **member).count();
        let adds = |pending: &&PendingChange| matches!(pending.change, Change::Add(_));
        let added = self.pending.iter().filter(adds).count();
        let size = (members + 2 * added).saturating_sub(self.pending.len());
        size as u64 >= u64::from(max_size)
    }

    /// Returns true if at most `min_size` live members remain. Pending and abandoned removals are
    /// treated as complete, and pending additions are ignored.
    pub(crate) fn is_at_min_size(&self, min_size: u32, system: &dyn System) -> bool {
        let removed = |node: NodeId| self.is_removing(node) || self.has_abandoned_removal(node);
        let nodes = (0..self.members.len() as u32).map(NodeId::node);
        let is_live =
            |node: &NodeId| self.is_member(*node) && !system.is_lost(*node) && !removed(*node);
        nodes.filter(is_live).count() as u64 <= u64::from(min_size)
    }

    fn is_removing(&self, node: NodeId) -> bool {
        self.pending.iter().any(|pending| pending.change == Change::Remove(node))
    }

    /// Returns true if the operator gave up on removing `node`, and does not know the result.
    pub(crate) fn has_abandoned_removal(&self, node: NodeId) -> bool {
        self.unconfirmed_removals[node.index()] && !self.is_removing(node)
    }

    /// Returns true if `fault` has a pending change.
    pub(super) fn has_pending_change(&self, fault: u32) -> bool {
        self.pending.iter().any(|pending| pending.fault == fault)
    }

    /// Queues a change. Call [`Operator::start_next_change`] to send the request.
    pub(crate) fn enqueue_change(&mut self, pending: PendingChange) {
        self.pending.push_back(pending);
    }

    /// Cancels the pending changes of `fault`.
    pub(crate) fn cancel_changes(&mut self, system: &mut dyn System, fault: u32) {
        let first = self.pending.front().is_some_and(|pending| pending.fault == fault);
        self.pending.retain(|pending| pending.fault != fault);
        if first {
            self.request_in_flight = false;
        }
        self.start_next_change(system);
    }

    /// Cancels all pending changes.
    pub(super) fn cancel_all_changes(&mut self) {
        self.pending.clear();
        self.request_in_flight = false;
    }

    /// Requests the next pending change, unless a change is already in progress.
    pub(crate) fn start_next_change(&mut self, system: &mut dyn System) {
        if !self.request_in_flight && !self.pending.is_empty() {
            self.request_in_flight = true;
            self.redirects = 0;
            self.send_request(system);
        }
    }

    fn send_request(&mut self, system: &mut dyn System) {
        let Some(PendingChange { change, cause, retry, counts_if_abandoned, .. }) =
            self.pending.front().copied()
        else {
            return;
        };
        self.attempt += 1;
        if let Change::Remove(node) = change {
            self.unconfirmed_removals[node.index()] = counts_if_abandoned;
        }
        system.request_change(change, self.next_recipient(), cause);
        system.schedule(system.now() + retry, Alarm::Operator { turn: self.attempt });
    }

    /// Returns the node that should receive the next request.
    fn next_recipient(&self) -> NodeId {
        let members = || (0..self.members.len()).filter(|node| self.members[*node]);
        let offset = self.round_robin as usize % members().count().max(1);
        let member = members().nth(offset).unwrap_or_default();
        self.preferred_node.unwrap_or(NodeId::node(member as u32))
    }

    /// Handles a request timeout by retrying with the next member.
    pub(super) fn on_timeout(&mut self, system: &mut dyn System, attempt: u32) {
        if self.request_in_flight && self.attempt == attempt {
            self.preferred_node = None;
            self.round_robin += 1;
            self.redirects = 0;
            self.send_request(system);
        }
    }

    /// Handles a response. Returns the current change if the response completes it.
    pub(super) fn on_response(
        &mut self,
        system: &mut dyn System,
        response: Reconfigured,
        from: NodeId,
    ) -> Option<PendingChange> {
        match response {
            Reconfigured::Done(change) => return self.complete_change(change, from),
            Reconfigured::Refused(change) => {
                if self.is_in_progress(change) {
                    self.preferred_node = None;
                }
            }
            Reconfigured::Ask(node) => {
                if self.request_in_flight {
                    self.follow_redirect(system, node);
                }
            }
        }
        None
    }

    fn is_in_progress(&self, change: Change) -> bool {
        self.request_in_flight
            && self.pending.front().is_some_and(|pending| pending.change == change)
    }

    fn follow_redirect(&mut self, system: &mut dyn System, node: NodeId) {
        self.preferred_node = Some(node);
        self.redirects += 1;
        if self.redirects <= MAX_REDIRECTS {
            self.send_request(system);
        }
    }

    fn complete_change(&mut self, change: Change, by: NodeId) -> Option<PendingChange> {
        let current = self.is_in_progress(change);
        let same_node = |pending: &PendingChange| pending.change.node() == change.node();
        if current || !self.pending.iter().any(same_node) {
            self.members[change.node().index()] = matches!(change, Change::Add(_));
            self.unconfirmed_removals[change.node().index()] = false;
        }
        if !current {
            return None;
        }
        self.request_in_flight = false;
        self.preferred_node = Some(by);
        self.pending.pop_front()
    }
}
