//! Records every change to an account, so that a failure to conserve money can cite the withdrawal
//! that has no deposit.

use crate::accounts::{ACCOUNTS, INITIAL_BALANCE, Ledger, describe_imbalance};
use squall::models::Balance;
use squall::prelude::*;
use squall::sorted::VecMap;

/// The most changes of one transfer that an explanation lists.
const CHANGES_MAX: usize = 3;

/// The changes to all accounts and the crashes of all nodes, in the order in which they happened.
#[derive(Debug)]
pub struct BalanceTimeline {
    /// The owner and latest balance of each account.
    accounts: [(Option<NodeId>, Balance); ACCOUNTS as usize],
    changes: Vec<BalanceChange>,
    crashes: Vec<(NodeId, EventId)>,
    /// The crashes of the nodes that have not come to rest since.
    unrecovered: VecMap<NodeId, EventId>,
}

#[derive(Debug)]
struct BalanceChange {
    node: NodeId,
    account: u32,
    before: Balance,
    after: Balance,
    event: EventId,
    /// The crash in which the node lost the change.
    lost_at: Option<EventId>,
}

impl BalanceChange {
    fn difference(&self) -> i128 {
        i128::from(self.after.amount) - i128::from(self.before.amount)
    }

    fn describe<P: Protocol>(&self, world: &dyn World<P>) -> String {
        let BalanceChange { node, account, event, .. } = *self;
        let (name, amount) = (world.name(node), self.difference().abs());
        let text = if self.difference() < 0 {
            format!("{name} withdrew {amount} from a{account} at {event}")
        } else {
            format!("{name} deposited {amount} to a{account} at {event}")
        };
        match self.lost_at {
            Some(crash) => format!("{text} but lost that in its crash at {crash}"),
            None => text,
        }
    }
}

impl Default for BalanceTimeline {
    fn default() -> BalanceTimeline {
        BalanceTimeline {
            accounts: [(None, Balance { amount: INITIAL_BALANCE, by: None }); ACCOUNTS as usize],
            changes: Vec::new(),
            crashes: Vec::new(),
            unrecovered: VecMap::new(),
        }
    }
}

impl BalanceTimeline {
    /// Records a crash, or the changes to the ledger of the node that came to rest. `ledger`
    /// returns `None` for a node without accounts.
    pub fn observe<P: Protocol>(
        &mut self,
        world: &dyn World<P>,
        moment: Moment,
        ledger: impl FnOnce(&P::Node) -> Option<&Ledger>,
    ) {
        if let Moment::Down(node) = moment {
            self.crashes.push((node, world.event()));
            self.unrecovered.entry(node).or_insert(world.event());
        }
        let Some((node, state)) = moment.node_at_rest(world) else { return };
        let crash = self.unrecovered.remove(&node);
        let Some(ledger) = ledger(state) else { return };
        for (account, after) in ledger.iter() {
            let known = &mut self.accounts[account as usize];
            let (_, before) = std::mem::replace(known, (Some(node), after));
            if before == after || crash.is_some_and(|at| self.mark_lost(account, after, at)) {
                continue;
            }
            let event = world.event();
            self.changes.push(BalanceChange { node, account, before, after, event, lost_at: None });
        }
    }

    /// If `recovered` is an earlier balance of the account, marks the later changes as lost and
    /// returns true.
    fn mark_lost(&mut self, account: u32, recovered: Balance, crash: EventId) -> bool {
        let is_kept =
            |change: &BalanceChange| change.account == account && change.lost_at.is_none();
        let first = self.changes.iter().rposition(|it| is_kept(it) && it.before == recovered);
        let Some(first) = first else { return false };
        for change in self.changes[first..].iter_mut().filter(|change| is_kept(change)) {
            change.lost_at = Some(crash);
        }
        true
    }

    /// Returns the first crash of `node` after `event`.
    #[must_use]
    pub fn crash_after(&self, node: NodeId, event: EventId) -> Option<EventId> {
        let crash = self.crashes.iter().find(|(other, at)| *other == node && *at > event);
        crash.map(|(_, at)| *at)
    }

    /// Explains why money was not conserved, for `explain_with_witnesses`.
    ///
    /// The explanation is about the oldest transfer whose changes do not add up to zero, or else
    /// about `pending`, a transfer that is still in progress. `status` returns a clause about what
    /// became of that transfer, and the events that the clause cites.
    pub fn explain<P: Protocol>(
        &self,
        world: &dyn World<P>,
        pending: Option<u64>,
        status: impl FnOnce(u64) -> (String, Vec<EventId>),
    ) -> (String, Vec<EventId>) {
        let is_running = |owner: &Option<NodeId>| owner.is_some_and(|owner| world.is_up(owner));
        let running = self.accounts.iter().filter(|(owner, _)| is_running(owner));
        let imbalance = describe_imbalance(running.map(|(_, balance)| balance.amount));
        let mut owners = self.accounts.iter().filter_map(|(owner, _)| *owner);
        if let Some(owner) = owners.find(|owner| !world.is_up(*owner))
            && let Some(crash) = self.unrecovered.get(&owner)
        {
            let name = world.name(owner);
            return (format!("{imbalance}; {name} has been down since {crash}"), vec![*crash]);
        }
        let Some(transfer) = self.first_unbalanced_transfer().or(pending) else {
            return (imbalance, Vec::new());
        };
        let changes = self.changes.iter().filter(|change| change.after.by == Some(transfer));
        let changes: Vec<&BalanceChange> = changes.take(CHANGES_MAX).collect();
        let clauses: Vec<String> = changes.iter().map(|change| change.describe(world)).collect();
        let summary = match changes[..] {
            [] => "no account has changed".to_string(),
            [only] if only.difference() < 0 => format!("{}, but no node deposited it", clauses[0]),
            [_] => format!("{}, but no node withdrew it", clauses[0]),
            _ => clauses.join(", and "),
        };
        let (status, mut witnesses) = status(transfer);
        witnesses.extend(changes.iter().map(|change| change.event));
        witnesses.extend(changes.iter().find_map(|change| change.lost_at));
        (format!("{imbalance}. In transfer {transfer}, {summary}; {status}"), witnesses)
    }

    fn first_unbalanced_transfer(&self) -> Option<u64> {
        let mut sums: VecMap<Option<u64>, i128> = VecMap::new();
        let kept = || self.changes.iter().filter(|change| change.lost_at.is_none());
        for change in kept() {
            *sums.entry(change.after.by).or_default() += change.difference();
        }
        kept().find_map(|change| change.after.by.filter(|_| sums[&change.after.by] != 0))
    }
}
