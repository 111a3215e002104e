//! Reseeding: after a given event, the run continues with a different seed.
//!
//! Invariant: earlier events are unchanged. After the reseed, every random stream starts from its
//! beginning, and the plan's entries for later operations and messages are ignored.

use super::Sim;
use super::core::Core;
use super::system::disk_fault_stream_name;
use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::protocol::Protocol;
use crate::base::stream::{StreamKind, name_id};
use crate::config::plan::Reseed;
use crate::env::network::Network;

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Restarts every random stream with the new seed.
    #[cold]
    pub(super) fn reseed_streams(&mut self) {
        self.reseed_after = u64::MAX;
        let Some(Reseed { seed, network, .. }) = self.core.plan.reseed.clone() else { return };
        self.decider.reseed(seed);
        self.core.reseed_nodes(&mut self.decider);
        self.core.reseed_operations(&mut self.decider);
        self.with_storm(|storm, sim| storm.reseed(sim));
        if let Some(network) = &network {
            self.core.network.replace_profiles(Network::new(network, &self.core.roster));
        }
    }
}

impl Core {
    fn reseed_nodes(&mut self, decider: &mut dyn Decider) {
        if let Some(sends) = &mut self.sends {
            sends.clear_overrides();
        }
        for state in self.nodes.iter_mut() {
            let id = state.stream_id;
            state.env.stream = decider.stream(StreamKind::Node, id);
            let disk = decider.stream(StreamKind::Disk, id);
            let name = self.roster.name(state.env.id);
            state.env.disk.reseed(disk, |fault| {
                let name = disk_fault_stream_name(&self.plan.faults[fault as usize].name, &name);
                decider.stream(StreamKind::Fault, name_id(&name))
            });
        }
        self.points.reseed(decider);
    }
}
