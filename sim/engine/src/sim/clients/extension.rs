//! Client support for extending a run beyond its planned duration.

use super::{Clients, OperationOutcome};
use crate::api::event::EventKind;
use crate::base::ids::{EventId, NodeId};
use crate::sim::core::Core;

impl Clients {
    /// Marks the end of the workload in the history.
    pub(in crate::sim) fn stop_workload(&mut self) {
        self.workload_calls.get_or_insert(self.calls.len());
    }

    /// Returns the number of operations that the workload invoked. Final reads and probes follow
    /// them in the history.
    pub(in crate::sim) fn workload_call_count(&self) -> usize {
        self.workload_calls.unwrap_or(self.calls.len())
    }

    /// Returns true if the client has an operation in flight.
    pub(in crate::sim) fn is_busy(&self, client: usize) -> bool {
        self.clients[client].lanes.iter().any(|lane| lane.pending.is_some())
    }

    /// Clears the client's preferred node, so that it chooses a node again for its next operation.
    pub(in crate::sim) fn clear_preferred_node(&mut self, client: usize) {
        self.clients[client].preferred_node = None;
    }
}

impl Core {
    /// Abandons all operations in flight. Their outcome remains unknown.
    pub(in crate::sim) fn abandon_operations(&mut self) {
        for client in 0..self.clients.count() as u32 {
            for lane in 0..self.clients.clients[client as usize].lanes.len() as u32 {
                if self.clients.lane(client, lane).pending.is_some() {
                    let id = Some(NodeId::client(client));
                    let event = self.emit(id, EventKind::TimedOut, EventId::BEGINNING, lane, None);
                    self.end_operation(client, lane, OperationOutcome::Abandoned, event);
                }
            }
        }
    }
}
