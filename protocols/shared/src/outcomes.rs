//! Atomicity over many nodes: a transaction that one node has committed no other has aborted.

use crate::unseen::Recovered;
use squall::prelude::*;
use std::collections::BTreeMap;
use std::fmt::Display;

/// How each transaction ended, according to the first node that knew.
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
    /// Calls `look` for the node that has just come to rest.
    ///
    /// # Errors
    /// As [`Outcomes::look`].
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

    /// Whether the first node that knew how a transaction ended had committed it.
    pub fn has_committed(&self, txn: &T) -> bool {
        self.first.get(txn).is_some_and(|outcome| outcome.committed)
    }

    /// Compares what a node knows with what others know: its transactions in the order in which it
    /// learnt how they ended, and whether they committed.
    ///
    /// # Errors
    /// A transaction has committed in one place and aborted in another.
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
