//! Accessors for inspecting a run between steps. Inspecting a run does not affect it.

use super::core::Core;
use super::{Overflow, Oversight, Sent, Sim, Stats, Strike};
use crate::chance::Chances;
use crate::decider::Decider;
use crate::digest::Digest;
use crate::host::Host;
use crate::ids::{EventId, NodeId, Time};
use crate::network::Network;
use crate::plan::Plan;
use crate::protocol::Protocol;
use crate::pulse::Outside;
use crate::scenario::roster::Roster;
use crate::view::View;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Returns the time at which the storm ends and the calm begins, or the end of the run if there
    /// is no calm.
    #[must_use]
    pub fn storm_end(&self) -> Time {
        self.core.storm_end()
    }

    /// Returns the current simulated time, without any node's clock skew.
    #[must_use]
    pub fn now(&self) -> Time {
        self.core.now
    }

    /// Returns the id of the most recent event.
    #[must_use]
    pub fn last_event(&self) -> EventId {
        self.core.last
    }

    /// Returns the digest of all events so far.
    #[must_use]
    pub fn digest(&self) -> Digest {
        self.core.digest()
    }

    /// Returns the limit that the run has reached, if any.
    #[must_use]
    pub fn overflow(&self) -> Option<Overflow> {
        self.core.overflow
    }

    /// Returns true if the host guarantees that two runs of the same plan are identical.
    #[must_use]
    pub fn reproducible(&self) -> bool {
        H::REPRODUCIBLE
    }

    /// Returns the plan being run.
    #[must_use]
    pub fn plan(&self) -> &Plan {
        &self.core.plan
    }

    /// Returns the protocol's configuration.
    #[must_use]
    pub fn config(&self) -> &P::Config {
        &self.config
    }

    /// Returns the roster of nodes and clients.
    #[must_use]
    pub fn roster(&self) -> &Roster {
        &self.core.roster
    }

    /// Returns the simulated network.
    #[must_use]
    pub fn network(&self) -> &Network {
        &self.core.network
    }

    /// Returns the statistics collected so far.
    #[must_use]
    pub fn stats(&self) -> &Stats {
        &self.core.stats
    }

    /// Returns the faults that have been injected or skipped so far.
    #[must_use]
    pub fn strikes(&self) -> &[Strike] {
        self.storm.strikes()
    }

    /// Returns how often each fault point was reached and how often it fired.
    #[must_use]
    pub fn chances(&self) -> Vec<Chances> {
        self.core.points.counts()
    }

    /// Returns warnings about likely mistakes in the protocol, in order of first occurrence.
    #[must_use]
    pub fn oversights(&self) -> Vec<Oversight> {
        self.core.oversights()
    }

    /// Starts recording the delivery outcome of every message. Recording does not affect the run.
    pub fn record_sends(&mut self) {
        self.core.sends.get_or_insert_default().record();
        self.alters = true;
    }

    /// Removes and returns the messages recorded so far. The result is empty unless recording is
    /// enabled.
    pub fn take_sends(&mut self) -> Vec<Sent> {
        self.core.sends.as_mut().map(|sends| sends.take_recorded()).unwrap_or_default()
    }

    /// Returns a description of each plan entry that had no effect on this run.
    #[must_use]
    pub fn unapplied(&self) -> Vec<String> {
        self.core.unapplied(&self.unfired(), self.strikes())
    }

    /// Returns a node's in-memory state, if the node is up and at rest.
    #[must_use]
    pub fn node(&self, node: NodeId) -> Option<&P::Node> {
        self.core.nodes.get(node.index()).filter(|state| state.at_rest())?;
        self.host.node(node)
    }

    /// Returns a node's view, if the node is up and at rest.
    #[must_use]
    pub fn view(&self, node: NodeId) -> Option<View> {
        let mut view = View::default();
        self.show(node, &mut view).then_some(view)
    }

    /// Overwrites `view` with a node's view. Returns false, leaving `view` unchanged, unless the
    /// node is up and at rest.
    pub(crate) fn show(&self, node: NodeId, view: &mut View) -> bool {
        let shows = self.core.nodes.get(node.index()).is_some_and(|state| state.at_rest());
        if shows {
            view.clear();
            self.core.enters(Outside::View);
            self.host.show(node, view);
            self.core.leaves();
        }
        shows
    }

    /// Returns true if the node is up, whether idle or busy.
    #[must_use]
    pub fn is_up(&self, node: NodeId) -> bool {
        self.core.nodes.get(node.index()).is_some_and(|state| state.up)
    }

    /// Returns true if the node is paused.
    #[must_use]
    pub fn is_paused(&self, node: NodeId) -> bool {
        self.core.nodes.get(node.index()).is_some_and(|state| state.paused_at.is_some())
    }

    /// Returns the current state of a node's disk.
    ///
    /// # Panics
    /// Panics if the node does not exist.
    #[must_use]
    pub fn disk(&self, node: NodeId) -> &crate::disk::Disk {
        &self.core.nodes[node.index()].seat.disk
    }
}

impl Core {
    fn unapplied(&self, unfired: &[String], strikes: &[Strike]) -> Vec<String> {
        let mut unapplied = self.not_sent();
        unapplied.extend(unfired.iter().map(|name| format!("nothing triggered {name}")));
        for Strike { fault, skipped, .. } in strikes {
            if let Some(why) = skipped {
                unapplied.push(format!("{fault} was skipped: {why}"));
            }
        }
        unapplied.extend(self.clients.not_called());
        unapplied
    }
}
