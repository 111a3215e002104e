//! The monitor for state machine safety. Servers with the same applied index must have applied the
//! same entries and have the same state, even if one of them installed a snapshot.

use super::{Cluster, PerIndex, PerNode, Server, Servers, Verdict};
use crate::log::{Entry, Index};
use squall::prelude::*;

/// Records the applied entry and state hash at each index, and each server's applied index.
#[derive(Default)]
pub(super) struct Machines {
    applied: Vec<First<Entry>>,
    states: PerIndex<First<u64>>,
    seen: PerNode<Index>,
}

/// A value, with the server and event at which it was first observed.
#[derive(Clone, Copy)]
struct First<T> {
    what: T,
    by: NodeId,
    event: EventId,
}

impl Machines {
    pub(super) fn watch<P: Servers>(&mut self, world: Cluster<'_, P>, moment: Moment) -> Verdict {
        if let Moment::Down(id) = moment {
            *self.seen.of(id) = Index::ZERO;
        }
        let Some((id, replica)) = moment.rested(world) else { return Ok(()) };
        let seen = std::mem::replace(self.seen.of(id), replica.applied());
        if replica.applied() <= seen {
            return Ok(());
        }
        self.entries(world, (id, replica), seen)?;
        self.state(world, (id, replica))
    }

    /// Checks the entries that a server applied after index `seen`, skipping compacted entries.
    fn entries<P: Servers>(
        &mut self,
        world: Cluster<'_, P>,
        (id, replica): (NodeId, &P::Node),
        seen: Index,
    ) -> Verdict {
        let mut index = seen.max(replica.log().base().index);
        let new = replica.applied().count().saturating_sub(index.count());
        for entry in replica.log().from(index.next(), new) {
            index = index.next();
            let place = index.previous().count() as usize;
            if place == self.applied.len() {
                self.applied.push(First { what: *entry, by: id, event: world.event() });
            }
            let Some(First { what, by, event }) = self.applied.get(place) else { continue };
            if what != entry {
                let (one, other) = (world.name(*by), world.name(id));
                let sentence =
                    format!("at index {index} {one} applied {what:?}, but {other} applied {entry:?}.");
                return Err(Breach::new("applied-differ", sentence).witnessed([*event]));
            }
        }
        Ok(())
    }

    /// Checks a server's state hash against the first hash observed at the same index.
    fn state<P: Servers>(
        &mut self,
        world: Cluster<'_, P>,
        (id, replica): (NodeId, &P::Node),
    ) -> Verdict {
        let (index, state) = (replica.applied(), replica.fingerprint());
        let now = First { what: state, by: id, event: world.event() };
        let first = *self.states.of(index).get_or_insert(now);
        if first.what == state {
            return Ok(());
        }
        let sentence = if first.by == id {
            format!(
                "{} applied the entries up to {index} twice and reached different states.",
                world.name(id)
            )
        } else {
            let (one, other) = (world.name(first.by), world.name(id));
            format!(
                "{one} and {other} both applied the entries up to {index}, but their states differ."
            )
        };
        Err(Breach::new("states-differ", sentence).witnessed([first.event]))
    }
}
