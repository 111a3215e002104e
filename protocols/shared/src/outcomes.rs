//! Checks atomicity across nodes: if one node has committed a transaction, no other has aborted it.

use crate::list_cursors::RecoverableLists;
use squall::prelude::*;
use std::collections::BTreeMap;
use std::fmt::Display;

/// The outcome of each transaction, as reported by the first node to learn it.
#[derive(Debug)]
pub struct Outcomes<T> {
    first: BTreeMap<T, Outcome>,
    lists: RecoverableLists<(T, bool)>,
    conflict: Option<(T, NodeId)>,
}

#[derive(Clone, Copy, Debug)]
struct Outcome {
    committed: bool,
    by: NodeId,
    event: EventId,
}

impl Outcome {
    fn outcome_verb(committed: bool) -> &'static str {
        if committed { "committed" } else { "aborted" }
    }
}

impl<T> Default for Outcomes<T> {
    fn default() -> Self {
        Outcomes { first: BTreeMap::new(), lists: RecoverableLists::default(), conflict: None }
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
        check: impl FnOnce(&mut Self, NodeId, &P::Node) -> Result<(), PropertyFailure>,
    ) -> Result<(), PropertyFailure> {
        if let Moment::Down(id) = moment {
            self.lists.note_crash(id);
        }
        match moment.node_at_rest(world) {
            Some((id, node)) => check(self, id, node),
            None => Ok(()),
        }
    }

    /// Returns true if the first outcome reported for `txn` was a commit.
    pub fn has_committed(&self, txn: &T) -> bool {
        self.first.get(txn).is_some_and(|outcome| outcome.committed)
    }

    /// Returns the transaction of the latest violation, and the node that aborted it.
    pub fn conflict(&self) -> Option<(T, NodeId)> {
        self.conflict
    }

    /// Compares a node's transaction outcomes with those of the other nodes. `outcomes` yields each
    /// transaction and whether it committed, in the order in which the node learnt the outcomes.
    ///
    /// # Errors
    /// Returns an error if a transaction was committed on one node and aborted on another.
    pub fn check_node<P: Protocol>(
        &mut self,
        world: &dyn World<P>,
        id: NodeId,
        outcomes: impl ExactSizeIterator<Item = (T, bool)>,
    ) -> Result<(), PropertyFailure> {
        for &(txn, committed) in self.lists.compare(id, outcomes).added {
            let outcome = Outcome { committed, by: id, event: world.event() };
            let first = *self.first.entry(txn).or_insert(outcome);
            if first.committed != committed {
                self.conflict = Some((txn, if committed { first.by } else { id }));
                let message = format!(
                    "{} {} {txn} at {}, but {} {} it at {}.",
                    world.name(first.by),
                    Outcome::outcome_verb(first.committed),
                    first.event,
                    world.name(id),
                    Outcome::outcome_verb(committed),
                    outcome.event
                );
                return Err(
                    PropertyFailure::new("split-decision", message).with_witnesses([first.event])
                );
            }
        }
        Ok(())
    }
}
