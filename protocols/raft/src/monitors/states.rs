//! The monitor for state machine safety. Servers with the same applied index must have applied the
//! same entries and have the same state, even if one of them installed a snapshot.

use super::{Cluster, ObservedServer, PerIndex, PerNode, RaftProtocol, Verdict};
use crate::log::{Entry, Index};
use squall::prelude::*;

/// Records the applied entry and state hash at each index, and each server's applied index.
#[derive(Default)]
pub(super) struct StateMachineSafety {
    applied: Vec<FirstObservation<Entry>>,
    states: PerIndex<FirstObservation<u64>>,
    seen: PerNode<Index>,
}

/// A value, with the server and event at which it was first observed.
#[derive(Clone, Copy)]
struct FirstObservation<T> {
    value: T,
    server: NodeId,
    event: EventId,
}

impl StateMachineSafety {
    pub(super) fn observe<P: RaftProtocol>(
        &mut self,
        world: Cluster<'_, P>,
        moment: Moment,
    ) -> Verdict {
        if let Moment::Down(id) = moment {
            *self.seen.get_mut(id) = Index::ZERO;
        }
        let Some((id, replica)) = moment.node_at_rest(world) else { return Ok(()) };
        let seen = std::mem::replace(self.seen.get_mut(id), replica.applied());
        if replica.applied() <= seen {
            return Ok(());
        }
        self.check_entries(world, (id, replica), seen)?;
        self.check_state(world, (id, replica))
    }

    /// Checks the entries that a server applied after index `seen`, skipping compacted entries.
    fn check_entries<P: RaftProtocol>(
        &mut self,
        world: Cluster<'_, P>,
        (id, replica): (NodeId, &P::Node),
        seen: Index,
    ) -> Verdict {
        let mut index = seen.max(replica.log().base().index);
        let new = replica.applied().count().saturating_sub(index.count());
        for entry in replica.log().entries_from(index.next(), new) {
            index = index.next();
            let offset = index.previous().count() as usize;
            if offset == self.applied.len() {
                self.applied.push(FirstObservation {
                    value: *entry,
                    server: id,
                    event: world.event(),
                });
            }
            let Some(FirstObservation { value, server, event }) = self.applied.get(offset) else {
                continue;
            };
            if value != entry {
                let (one, other) = (world.name(*server), world.name(id));
                let message = format!(
                    "at index {index} {one} applied {value:?}, but {other} applied {entry:?}."
                );
                return Err(
                    PropertyFailure::new("applied-differ", message).with_witnesses([*event])
                );
            }
        }
        Ok(())
    }

    /// Checks a server's state hash against the first hash observed at the same index.
    fn check_state<P: RaftProtocol>(
        &mut self,
        world: Cluster<'_, P>,
        (id, replica): (NodeId, &P::Node),
    ) -> Verdict {
        let (index, state) = (replica.applied(), replica.fingerprint());
        let now = FirstObservation { value: state, server: id, event: world.event() };
        let first = *self.states.get_mut(index).get_or_insert(now);
        if first.value == state {
            return Ok(());
        }
        let message = if first.server == id {
            format!(
                "{} applied the entries up to {index} twice and reached different states.",
                world.name(id)
            )
        } else {
            let (one, other) = (world.name(first.server), world.name(id));
            format!(
                "{one} and {other} both applied the entries up to {index}, but their states differ."
            )
        };
        Err(PropertyFailure::new("states-differ", message).with_witnesses([first.event]))
    }
}
