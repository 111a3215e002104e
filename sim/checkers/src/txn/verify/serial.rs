//! Independently verifies that a set of transactions has no serial order.
//!
//! The verifier tries every order by executing the transactions on a map.

use super::{AnomalyFlaw, AnomalyVerifier, OrderFlaw, verify_level, wrote_value};
use crate::txn::{Level, TxnOp, TxnOrder, TxnOutcome, exhaustive};
use std::collections::{BTreeMap, BTreeSet};

/// The step budget of the search for an order.
const STEPS_MAX: u32 = 1_000_000;

type RegisterValues = BTreeMap<u32, u32>;

impl AnomalyVerifier<'_> {
    /// Verifies that no commit order of the whole history satisfies `level`.
    pub(super) fn verify_level_unsatisfiable(&self, level: Level) -> Result<(), AnomalyFlaw> {
        let present = exhaustive::non_aborted_txns(self.history);
        if present.len() > exhaustive::EXHAUSTIVE_TXNS_MAX {
            return Err(AnomalyFlaw::Undecided);
        }
        let mut flaw = AnomalyFlaw::Unfounded;
        let mut satisfies = |order: &TxnOrder| {
            let verdict = verify_level(self.history, self.assume, level, order);
            if verdict == Err(OrderFlaw::TooMany) {
                flaw = AnomalyFlaw::Undecided;
                return true;
            }
            verdict.is_ok()
        };
        exhaustive::find_commit_order(self.history, level, &present, &mut satisfies)
            .map_or(Ok(()), |_| Err(flaw))
    }

    /// Verifies that no serial order contains all the `needed` transactions, whichever others it
    /// includes. If `strict` is set, only orders that respect real time are considered.
    pub(super) fn verify_no_serial_order(
        &self,
        needed: &[u32],
        strict: bool,
    ) -> Result<(), AnomalyFlaw> {
        if needed.iter().any(|&id| self.txn(id).outcome != TxnOutcome::Committed) {
            return Err(AnomalyFlaw::Unfounded);
        }
        let needed: BTreeSet<u32> = needed.iter().copied().collect();
        let nil = self.history.nil_index();
        let members = self.transitive_sources(&needed, nil);
        let mut steps_left = STEPS_MAX;
        let mut visited: BTreeSet<(BTreeSet<u32>, RegisterValues)> = BTreeSet::new();
        let mut stack = vec![(BTreeSet::new(), RegisterValues::new())];
        while let Some((done, values)) = stack.pop() {
            if needed.is_subset(&done) {
                return Err(AnomalyFlaw::Unfounded);
            }
            for &next in members.iter().filter(|next| !done.contains(next)) {
                steps_left = steps_left.checked_sub(1).ok_or(AnomalyFlaw::Undecided)?;
                let must_precede = |&other: &u32| {
                    other != next && self.precedes_in_real_time(self.txn(other), self.txn(next))
                };
                if strict && needed.difference(&done).any(must_precede) {
                    continue;
                }
                let Some(after) = self.execute_txn(next, &values, nil) else { continue };
                if after == values && !needed.contains(&next) {
                    continue;
                }
                let mut next_done: BTreeSet<u32> = done.clone();
                next_done.insert(next);
                if visited.insert((next_done.clone(), after.clone())) {
                    stack.push((next_done, after));
                }
            }
        }
        Ok(())
    }

    /// Returns `needed` plus every transaction that they may transitively have read from. Other
    /// transactions only overwrite values, so they cannot help to explain a read.
    fn transitive_sources(&self, needed: &BTreeSet<u32>, nil: Option<u32>) -> BTreeSet<u32> {
        let mut sources = needed.clone();
        let mut pending: Vec<u32> = needed.iter().copied().collect();
        while let Some(id) = pending.pop() {
            for op in &self.txn(id).ops {
                let TxnOp::Read { key, value: Some(value) } = *op else { continue };
                let Some(value) = value.or(nil) else { continue };
                for writer in 0..self.history.txns.len() as u32 {
                    let txn = self.txn(writer);
                    let useful = wrote_value(txn, key, value) && txn.outcome != TxnOutcome::Aborted;
                    if useful && sources.insert(writer) {
                        pending.push(writer);
                    }
                }
            }
        }
        sources
    }

    /// Executes a transaction and returns the new register values, or `None` if one of its reads
    /// does not match.
    fn execute_txn(
        &self,
        id: u32,
        values: &RegisterValues,
        nil: Option<u32>,
    ) -> Option<RegisterValues> {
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
                        |value| self.history.txns.iter().any(|txn| wrote_value(txn, key, value));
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
