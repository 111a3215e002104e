//! Independently verifies that a set of transactions has no serial order.
//!
//! The verifier tries every order by executing the transactions on a map.

use super::{AnomalyFlaw, Court, OrderFlaw, verify_level, wrote};
use crate::txn::{Level, TxnOp, TxnOrder, TxnOutcome, few};
use std::collections::{BTreeMap, BTreeSet};

/// The step budget of the search for an order.
const STEPS_MAX: u32 = 1_000_000;

type Values = BTreeMap<u32, u32>;

impl Court<'_> {
    /// Verifies that no commit order of the whole history satisfies `level`.
    pub(super) fn keeps_no_order(&self, level: Level) -> Result<(), AnomalyFlaw> {
        let present = few::present(self.history);
        if present.len() > few::FEW_MAX {
            return Err(AnomalyFlaw::Undecided);
        }
        let mut flaw = AnomalyFlaw::Unfounded;
        let mut keeps = |order: &TxnOrder| {
            let verdict = verify_level(self.history, self.assume, level, order);
            if verdict == Err(OrderFlaw::TooMany) {
                flaw = AnomalyFlaw::Undecided;
                return true;
            }
            verdict.is_ok()
        };
        few::order(self.history, level, &present, &mut keeps).map_or(Ok(()), |_| Err(flaw))
    }

    /// Verifies that no serial order contains all the `needed` transactions, whichever others it
    /// includes. If `strict` is set, only orders that respect real time are considered.
    pub(super) fn has_no_order(&self, needed: &[u32], strict: bool) -> Result<(), AnomalyFlaw> {
        if needed.iter().any(|&id| self.txn(id).outcome != TxnOutcome::Committed) {
            return Err(AnomalyFlaw::Unfounded);
        }
        let needed: BTreeSet<u32> = needed.iter().copied().collect();
        let nil = self.history.nil();
        let members = self.sources(&needed, nil);
        let mut left = STEPS_MAX;
        let mut known: BTreeSet<(BTreeSet<u32>, Values)> = BTreeSet::new();
        let mut met = vec![(BTreeSet::new(), Values::new())];
        while let Some((done, values)) = met.pop() {
            if needed.is_subset(&done) {
                return Err(AnomalyFlaw::Unfounded);
            }
            for &next in members.iter().filter(|next| !done.contains(next)) {
                left = left.checked_sub(1).ok_or(AnomalyFlaw::Undecided)?;
                let waits =
                    |&other: &u32| other != next && self.earlier(self.txn(other), self.txn(next));
                if strict && needed.difference(&done).any(waits) {
                    continue;
                }
                let Some(after) = self.run(next, &values, nil) else { continue };
                if after == values && !needed.contains(&next) {
                    continue;
                }
                let mut then: BTreeSet<u32> = done.clone();
                then.insert(next);
                if known.insert((then.clone(), after.clone())) {
                    met.push((then, after));
                }
            }
        }
        Ok(())
    }

    /// Returns `needed` plus every transaction that they may transitively have read from. Other
    /// transactions only overwrite values, so they cannot help to explain a read.
    fn sources(&self, needed: &BTreeSet<u32>, nil: Option<u32>) -> BTreeSet<u32> {
        let mut sources = needed.clone();
        let mut left: Vec<u32> = needed.iter().copied().collect();
        while let Some(id) = left.pop() {
            for op in &self.txn(id).ops {
                let TxnOp::Read { key, value: Some(value) } = *op else { continue };
                let Some(value) = value.or(nil) else { continue };
                for writer in 0..self.history.txns.len() as u32 {
                    let txn = self.txn(writer);
                    let useful = wrote(txn, key, value) && txn.outcome != TxnOutcome::Aborted;
                    if useful && sources.insert(writer) {
                        left.push(writer);
                    }
                }
            }
        }
        sources
    }

    /// Executes a transaction and returns the new register values, or `None` if one of its reads
    /// does not match.
    fn run(&self, id: u32, values: &Values, nil: Option<u32>) -> Option<Values> {
        let mut values = values.clone();
        for op in &self.txn(id).ops {
            match *op {
                TxnOp::Write { key, value } if Some(value) == nil => {
                    values.remove(&key);
                }
                TxnOp::Write { key, value } => {
                    values.insert(key, value);
                }
                TxnOp::Read { key, value: Some(value) } => {
                    let written =
                        |value| self.history.txns.iter().any(|txn| wrote(txn, key, value));
                    let known = self.assume.closed || value.is_none_or(written);
                    if known && values.get(&key).copied() != value {
                        return None;
                    }
                }
                TxnOp::Read { value: None, .. } | TxnOp::Append { .. } | TxnOp::List { .. } => {}
            }
        }
        Some(values)
    }
}
