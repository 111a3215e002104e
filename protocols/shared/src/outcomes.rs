//! Checks atomicity across nodes: if one node has committed a transaction, no other has aborted it.

use crate::unseen::Recovered;
use squall::prelude::*;
use std::collections::BTreeMap;
use std::fmt::Display;

/// The outcome of each transaction, as reported by the first node to learn it.
#[derive(Debug)]
pub struct Outcomes<T> {
    first: BTreeMap<T, Outcome>,
    lists: Recovered<(T, bool)>,
}

#[derive(Clone, Copy, Debug)]
struct Outcome {
    committed: bool,
    by: NodeId,
    event: EventId,
}

impl Outcome {
    fn word(committed: bool) -> &'static str {
        if committed { "committed" } else { "aborted" }
    }
}

impl<T> Default for Outcomes<T> {
    fn default() -> Self {
        Outcomes { first: BTreeMap::new(), lists: Recovered::default() }
    }
}

impl<T: Copy + Ord + Display> Outcomes<T> {
    /// Calls `check` on the node that has just become idle.
    ///
    /// # Errors
    /// Returns any error from `check`, which typically calls [`Outcomes::check_node`].
    pub fn watch<P: Protocol>(
        &mut self,
        world: &dyn World<P>,
        moment: Moment,
        look: impl FnOnce(&mut Self, NodeId, &P::Node) -> Result<(), Breach>,
    ) -> Result<(), Breach> {
        if let Moment::Down(id) = moment {
            self.lists.note_crash(id);
        }
        match moment.rested(world) {
            Some((id, node)) => look(self, id, node),
            None => Ok(()),
        }
    }

    /// Returns true if the first outcome reported for `txn` was a commit.
    pub fn has_committed(&self, txn: &T) -> bool {
        self.first.get(txn).is_some_and(|outcome| outcome.committed)
    }

    /// Compares a node's transaction outcomes with those of the other nodes. `outcomes` yields each
    /// transaction and whether it committed, in the order in which the node learnt the outcomes.
    ///
    /// # Errors
    /// Returns an error if a transaction was committed on one node and aborted on another.
    pub fn look<P: Protocol>(
        &mut self,
        world: &dyn World<P>,
        id: NodeId,
        known: impl ExactSizeIterator<Item = (T, bool)>,
    ) -> Result<(), Breach> {
        for &(txn, committed) in self.lists.compare(id, known).added {
            let outcome = Outcome { committed, by: id, event: world.event() };
            let first = *self.first.entry(txn).or_insert(outcome);
            if first.committed != committed {
                let sentence = format!(
                    "{} {} {txn} at {}, but {} {} it.",
                    world.name(first.by),
                    Outcome::word(first.committed),
                    first.event,
                    world.name(id),
                    Outcome::word(committed)
                );
                return Err(Breach::new("split-decision", sentence).witnessed([first.event]));
            }
        }
        Ok(())
    }
}
