//! Cluster-wide properties of the transactional outbox.

use super::Outbox;
use squall::prelude::*;
use squall_shared::accounts::{TOTAL, imbalance};
use squall_shared::unseen::Unseen;
use std::collections::BTreeMap;

pub(super) fn properties() -> Properties<Outbox> {
    let mut given = Given::default();
    Properties::none()
        .always("effects-once", "A payment is credited at most once.", move |world, moment| {
            given.watch(world, moment)
        })
        .eventually(
            "money-conserved",
            "With no payment in transit, the balances of all banks add up to the initial total.",
            |world, _| is_whole(world),
        )
        .hindered_by(|world| imbalance(at_rest(world).map(|(_, bank)| bank.total())))
}

/// The event at which each payment was credited.
#[derive(Default)]
struct Given {
    unseen: Unseen,
    payments: BTreeMap<u64, EventId>,
}

impl Given {
    fn watch(&mut self, world: &dyn World<Outbox>, moment: Moment) -> Result<(), Breach> {
        let Some((id, bank)) = moment.rested(world) else { return Ok(()) };
        // A bank at rest has synced all its credits, so they survive a crash.
        for payment in self.unseen.of(id, bank.given().iter()) {
            if let Some(first) = self.payments.insert(payment.number, world.event()) {
                let name = world.name(id);
                let sentence = format!("{name} credited the {payment} at {first} and again now.");
                return Err(Breach::new("given-twice", sentence).witnessed([first]));
            }
        }
        Ok(())
    }
}

/// Returns true if no payment is in transit and the balances add up to the initial total.
fn is_whole(world: &dyn World<Outbox>) -> bool {
    let idle = at_rest(world).all(|(_, bank)| bank.is_idle());
    idle && at_rest(world).map(|(_, bank)| bank.total()).sum::<u64>() == TOTAL
}
