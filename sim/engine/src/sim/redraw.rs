//! Reseeding: after a given event, the run continues with a different seed.
//!
//! Invariant: earlier events are unchanged. After the reseed, every random stream starts from its
//! beginning, and the plan's entries for later operations and messages are ignored.

use super::Sim;
use super::core::Core;
use super::storm::held_disk;
use crate::decider::Decider;
use crate::host::Host;
use crate::network::Network;
use crate::plan::Reseed;
use crate::protocol::Protocol;
use crate::stream::{StreamKind, name_id};

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Restarts every random stream with the new seed.
    #[cold]
    pub(super) fn draw_anew(&mut self) {
        self.redrawn_after = u64::MAX;
        let Some(Reseed { seed, network, .. }) = self.core.plan.reseed.clone() else { return };
        self.decider.reseed(seed);
        self.core.draw_nodes_anew(&mut self.decider);
        self.core.draw_operations_anew(&mut self.decider);
        self.with_storm(|storm, sim| storm.draw_anew(sim));
        if let Some(network) = &network {
            self.core.network.become_like(Network::new(network, &self.core.roster));
        }
    }
}

impl Core {
    fn draw_nodes_anew(&mut self, decider: &mut dyn Decider) {
        if let Some(sends) = &mut self.sends {
            sends.forget_named();
        }
        for state in self.nodes.iter_mut() {
            let id = state.stream_id;
            state.seat.stream = decider.stream(StreamKind::Node, id);
            let disk = decider.stream(StreamKind::Disk, id);
            let name = self.roster.name(state.seat.id);
            state.seat.disk.draw_from(disk, |fault| {
                let name = held_disk(&self.plan.faults[fault as usize].name, &name);
                decider.stream(StreamKind::Fault, name_id(&name))
            });
        }
        self.points.draw_anew(decider);
    }
}
