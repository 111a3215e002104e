//! Accessors for inspecting a run between steps. Inspecting a run does not affect it.

use super::core::Core;
use super::{Injection, Overflow, ProtocolWarning, SentMessage, Sim, Stats};
use crate::api::decider::Decider;
use crate::api::fault_points::FaultPointStats;
use crate::api::host::Host;
use crate::api::protocol::Protocol;
use crate::base::digest::Digest;
use crate::base::handler_tracker::Callback;
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::readable;
use crate::base::view::View;
use crate::config::plan::Plan;
use crate::config::scenario::roster::Roster;
use crate::env::network::Network;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Returns the time at which the fault phase ends and the fault-free final phase begins. If
    /// there is no final phase, returns the end of the run.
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
        self.core.last_event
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
    pub fn injections(&self) -> &[Injection] {
        self.storm.injections()
    }

    /// Returns how often each fault point was reached and how often it fired.
    #[must_use]
    pub fn fault_point_counts(&self) -> Vec<FaultPointStats> {
        self.core.count_fault_points()
    }

    /// Returns warnings about likely mistakes in the protocol, in order of first occurrence.
    #[must_use]
    pub fn warnings(&self) -> Vec<ProtocolWarning> {
        self.core.collect_warnings()
    }

    /// Starts recording the delivery outcome of every message. Recording does not affect the run.
    pub fn record_sends(&mut self) {
        self.core.sends.get_or_insert_default().start_recording();
        self.slow_send_path = true;
    }

    /// Removes and returns the messages recorded so far. The result is empty unless recording is
    /// enabled.
    pub fn take_sends(&mut self) -> Vec<SentMessage> {
        self.core.sends.as_mut().map(|sends| sends.take_recorded()).unwrap_or_default()
    }

    /// Returns a description of each plan entry that had no effect on this run.
    #[must_use]
    pub fn unapplied_plan_entries(&self) -> Vec<String> {
        self.core.describe_unapplied(&self.untriggered_faults(), self.injections())
    }

    /// Returns a node's in-memory state, if the node is up and idle.
    #[must_use]
    pub fn node(&self, node: NodeId) -> Option<&P::Node> {
        self.core.nodes.get(node.index()).filter(|state| state.is_at_rest())?;
        self.host.node(node)
    }

    /// Returns a node's view, if the node is up and idle.
    #[must_use]
    pub fn view(&self, node: NodeId) -> Option<View> {
        let mut view = View::default();
        self.write_view(node, &mut view).then_some(view)
    }

    /// If the node is up and idle, overwrites `view` with the node's view and returns true.
    /// Otherwise leaves `view` unchanged and returns false.
    pub(crate) fn write_view(&self, node: NodeId, view: &mut View) -> bool {
        let is_visible = self.core.nodes.get(node.index()).is_some_and(|state| state.is_at_rest());
        if is_visible {
            view.clear();
            self.core.enter_callback(Callback::View);
            if self.core.text_enabled {
                readable::with_readable_fields(self.core.names(), || self.host.show(node, view));
            } else {
                self.host.show(node, view);
            }
            self.core.exit_callback();
        }
        is_visible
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
    pub fn disk(&self, node: NodeId) -> &crate::env::disk::Disk {
        &self.core.nodes[node.index()].env.disk
    }
}

impl Core {
    fn describe_unapplied(&self, unfired: &[String], injections: &[Injection]) -> Vec<String> {
        let mut unapplied = self.describe_unused_overrides();
        unapplied.extend(unfired.iter().map(|name| format!("nothing triggered {name}")));
        for Injection { fault, skipped, .. } in injections {
            if let Some(reason) = skipped {
                unapplied.push(format!("{fault} was skipped: {reason}"));
            }
        }
        unapplied.extend(self.clients.describe_unstarted_operations());
        unapplied
    }
}
