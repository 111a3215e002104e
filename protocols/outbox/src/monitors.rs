//! Cluster-wide properties of the transactional outbox.

use super::Outbox;
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_shared::accounts::TOTAL;
use squall_shared::balance_timeline::BalanceTimeline;
use squall_shared::list_cursors::ListCursors;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

pub(super) fn properties() -> Properties<Outbox> {
    let mut credits = CreditHistory::default();
    let balances = Rc::new(RefCell::new(BalanceTimeline::default()));
    let observed = Rc::clone(&balances);
    Properties::<Outbox>::none()
        .observe(move |world, moment| {
            observed.borrow_mut().observe(world, moment, |bank| Some(bank.ledger()));
        })
        .always("effects-once", "A payment is credited at most once.", move |world, moment| {
            credits.check_credited_once(world, moment)
        })
        .eventually(
            "money-conserved",
            "With no payment in transit, the balances of all banks add up to the initial total.",
            |world, _| is_money_conserved(world),
        )
        .explain_with_witnesses(move |world| explain_imbalance(world, &balances.borrow()))
}

fn explain_imbalance(
    world: &dyn World<Outbox>,
    balances: &BalanceTimeline,
) -> (String, Vec<EventId>) {
    let pending = at_rest(world).find_map(|(_, bank)| bank.unacknowledged_payments().next());
    balances.explain(world, pending, |number| {
        let sender =
            at_rest(world).find(|(_, bank)| bank.unacknowledged_payments().any(|it| it == number));
        let status = match sender {
            Some((id, _)) => format!("the payment is still in {}'s outbox", world.name(id)),
            None => "the payment is in no outbox".to_string(),
        };
        (status, Vec::new())
    })
}

/// The first credit of each payment.
#[derive(Default)]
struct CreditHistory {
    unseen: ListCursors,
    payments: BTreeMap<u64, Credit>,
    /// The crashes of the banks that have not come to rest since.
    crashes: VecMap<NodeId, EventId>,
}

struct Credit {
    event: EventId,
    /// The crash that interrupted the credit. The credit is then first seen after the restart.
    crash: Option<EventId>,
    has_key: bool,
}

impl CreditHistory {
    fn check_credited_once(
        &mut self,
        world: &dyn World<Outbox>,
        moment: Moment,
    ) -> Result<(), PropertyFailure> {
        if let Moment::Down(id) = moment {
            self.crashes.entry(id).or_insert(world.event());
        }
        let Some((id, bank)) = moment.node_at_rest(world) else { return Ok(()) };
        let (event, crash) = (world.event(), self.crashes.remove(&id));
        // A bank at rest has synced all its credits, so they survive a crash.
        for payment in self.unseen.new_items(id, bank.credited_payments().iter()) {
            let credit = Credit { event, crash, has_key: bank.has_key(payment.number) };
            let Some(first) = self.payments.insert(payment.number, credit) else { continue };
            let (name, at) = (world.name(id), first.event);
            let credited = match first.crash {
                Some(crash) => format!(
                    "{name} crashed at {crash} and restarted at {at} with the {payment} credited"
                ),
                None => format!("{name} credited the {payment} at {at}"),
            };
            let key = if first.has_key { "" } else { " but its idempotency key not stored" };
            let message = format!("{credited}{key}, and credited it again at {event}.");
            let witnesses = first.crash.into_iter().chain([at]);
            return Err(PropertyFailure::new("given-twice", message).with_witnesses(witnesses));
        }
        Ok(())
    }
}

/// Returns true if no payment is in transit and the balances add up to the initial total.
fn is_money_conserved(world: &dyn World<Outbox>) -> bool {
    let idle = at_rest(world).all(|(_, bank)| bank.is_idle());
    idle && at_rest(world).map(|(_, bank)| bank.total_balance()).sum::<u64>() == TOTAL
}
