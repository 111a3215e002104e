//! Cluster-wide properties of Percolator.

use super::{Member, Percolator, Timestamp};
use squall::prelude::*;
use squall_shared::outcomes::Outcomes;

pub(super) fn properties() -> Properties<Percolator> {
    let mut outcomes = Outcomes::<Timestamp>::default();
    Properties::none().always(
        "atomicity",
        "A transaction that has committed at one key is not rolled back at any key (Percolator \
         §2.2).",
        move |world, moment| {
            outcomes.watch(world, moment, |outcomes, id, node| match node {
                Member::Store(store) => {
                    outcomes.check_node(world, id, store.transaction_outcomes().iter().copied())
                }
                Member::Oracle(_) | Member::Worker(_) => Ok(()),
            })
        },
    )
}
