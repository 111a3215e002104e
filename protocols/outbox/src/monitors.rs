//! Cluster-wide properties of the transactional outbox.

use super::Outbox;
use squall::prelude::*;
use squall_shared::accounts::{TOTAL, describe_imbalance};
use squall_shared::list_cursors::ListCursors;
use std::collections::BTreeMap;

pub(super) fn properties() -> Properties<Outbox> {
    let mut credits = CreditHistory::default();
    Properties::none()
        .always("effects-once", "A payment is credited at most once.", move |world, moment| {
            credits.check_credited_once(world, moment)
        })
        .eventually(
            "money-conserved",
            "With no payment in transit, the balances of all banks add up to the initial total.",
            |world, _| is_money_conserved(world),
        )
        .explain_failure(|world| {
            describe_imbalance(at_rest(world).map(|(_, bank)| bank.total_balance()))
        })
}

/// The event at which each payment was credited.
#[derive(Default)]
struct CreditHistory {
    unseen: ListCursors,
    payments: BTreeMap<u64, EventId>,
}

impl CreditHistory {
    fn check_credited_once(
        &mut self,
        world: &dyn World<Outbox>,
        moment: Moment,
    ) -> Result<(), PropertyFailure> {
        let Some((id, bank)) = moment.node_at_rest(world) else { return Ok(()) };
        // A bank at rest has synced all its credits, so they survive a crash.
        for payment in self.unseen.new_items(id, bank.credited_payments().iter()) {
            if let Some(first) = self.payments.insert(payment.number, world.event()) {
                let name = world.name(id);
                let message = format!("{name} credited the {payment} at {first} and again now.");
                return Err(PropertyFailure::new("given-twice", message).with_witnesses([first]));
            }
        }
        Ok(())
    }
}

/// Returns true if no payment is in transit and the balances add up to the initial total.
fn is_money_conserved(world: &dyn World<Outbox>) -> bool {
    let idle = at_rest(world).all(|(_, bank)| bank.is_idle());
    idle && at_rest(world).map(|(_, bank)| bank.total_balance()).sum::<u64>() == TOTAL
}
