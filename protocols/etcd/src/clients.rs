//! The client workload. Each transaction reads the values that it overwrites, so a history reveals
//! the order of all writes.
//!
//! Invariant: only clients modify the data keys, but every other change to the store also
//! increments the revision.

use super::operation::{Answer, Compare, Entry, KeyRange, Operation, Outcome, Step, StoreKey, Txn};
use squall::models::{Datum, TxnOp};
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_shared::watches::Revision;

/// A model of transactions on a small set of keys.
#[derive(Clone, Copy, Debug)]
pub struct Clients;

/// A key with its value and version.
type VersionedValue = (StoreKey, u64, u64);

/// The part of the store's state that clients can observe.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ModelState {
    /// The value and version of each key.
    values: VecMap<StoreKey, (u64, u64)>,
    /// A lower bound on the revision of the last change.
    revision: Revision,
}

impl ModelState {
    fn evaluate_compare(&self, compare: &Compare) -> bool {
        match compare {
            Compare::Value(name, value) => {
                self.values.get(name).is_some_and(|(current, _)| current == value)
            }
            Compare::Created(name, _) => !self.values.contains_key(name),
        }
    }

    fn get(&self, names: KeyRange) -> Vec<VersionedValue> {
        let matching = self.values.iter().filter(|(name, _)| names.contains(**name));
        matching.map(|(name, (value, version))| (*name, *value, *version)).collect()
    }

    /// Executes a transaction. Returns whether its conditions held, the results of its reads, and
    /// whether it modified any key.
    fn execute_txn(&mut self, txn: &Txn) -> (bool, Vec<Vec<VersionedValue>>, bool) {
        let succeeded = txn.compares.iter().all(|compare| self.evaluate_compare(compare));
        let (mut found, mut changed) = (Vec::new(), false);
        for step in if succeeded { &txn.then } else { &txn.otherwise } {
            match *step {
                Step::Get(names) => found.push(self.get(names)),
                Step::Put { name, value, .. } => {
                    let version = self.values.get(&name).map_or(0, |(_, version)| *version);
                    self.values.insert(name, (value, version + 1));
                    changed = true;
                }
                Step::Delete(name) => changed |= self.values.remove(&name).is_some(),
            }
        }
        (succeeded, found, changed)
    }
}

/// Returns true if the entries have the expected keys, values and versions.
fn entries_match(entries: &[Vec<Entry>], expected: &[Vec<VersionedValue>]) -> bool {
    let to_tuple = |entry: &Entry| (entry.name, entry.value, entry.version);
    let same =
        |(one, other): (&Vec<Entry>, &Vec<_>)| one.iter().map(to_tuple).eq(other.iter().copied());
    entries.len() == expected.len() && entries.iter().zip(expected).all(same)
}

impl Model for Clients {
    type Operation = Operation;
    type Answer = Answer;
    type State = ModelState;

    fn initial() -> ModelState {
        ModelState::default()
    }

    fn step(
        state: &ModelState,
        operation: &Operation,
        response: Option<&Answer>,
    ) -> Option<ModelState> {
        let Operation::Txn(txn) = operation else { return Some(state.clone()) };
        let mut next = state.clone();
        let (conditions_held, expected, changed) = next.execute_txn(txn);
        let Some(Answer { revision, result }) = response else {
            next.revision.0 += u64::from(changed);
            return Some(next);
        };
        let Outcome::Txn { succeeded, found } = result else { return None };
        let revision_is_valid =
            *revision > state.revision || (!changed && *revision == state.revision);
        if changed {
            next.revision = *revision;
        }
        (*succeeded == conditions_held && entries_match(found, &expected) && revision_is_valid)
            .then_some(next)
    }

    fn refusal(state: &ModelState, operation: &Operation, response: &Answer) -> Option<String> {
        let Operation::Txn(txn) = operation else { return None };
        let (_, found, _) = state.clone().execute_txn(txn);
        let row = |(name, value, _): &VersionedValue| format!("{name}={value}");
        let found: Vec<String> = found.iter().flatten().map(row).collect();
        Some(match found.is_empty() {
            _ if response.revision < state.revision => {
                format!("the revision had already reached {}", state.revision)
            }
            true => String::from("the model finds no entries"),
            false => format!("the model finds {}", found.join(" ")),
        })
    }

    fn read_only(operation: &Operation, _: &Answer) -> bool {
        matches!(operation, Operation::Txn(txn) if txn.is_read_only())
    }

    const TRANSACTIONS: bool = true;

    /// A successful value comparison counts as a read of that value.
    fn transaction(operation: &Operation, response: Option<&Answer>) -> Vec<TxnOp<Datum>> {
        let Operation::Txn(txn) = operation else { return Vec::new() };
        let write = |step: &Step| match step {
            Step::Put { name, value, .. } => Some(write_op(*name, *value)),
            Step::Get(_) | Step::Delete(_) => None,
        };
        let Some(Outcome::Txn { succeeded, found }) = response.map(|response| &response.result)
        else {
            return txn.then.iter().chain(&txn.otherwise).filter_map(write).collect();
        };
        let compared = txn.compares.iter().filter_map(|compare| match compare {
            Compare::Value(name, value) if *succeeded => Some(read_op(*name, Some(*value))),
            Compare::Value(..) | Compare::Created(..) => None,
        });
        let mut steps: Vec<TxnOp<Datum>> = compared.collect();
        let mut found = found.iter();
        for step in if *succeeded { &txn.then } else { &txn.otherwise } {
            match step {
                Step::Get(KeyRange::One(name)) => {
                    let entry = found.next().and_then(|entries| entries.first());
                    steps.push(read_op(*name, entry.map(|entry| entry.value)));
                }
                Step::Get(_) => {
                    let entries = found.next().into_iter().flatten();
                    steps.extend(entries.map(|entry| read_op(entry.name, Some(entry.value))));
                }
                Step::Put { .. } | Step::Delete(_) => steps.extend(write(step)),
            }
        }
        steps
    }
}

fn read_op(name: StoreKey, value: Option<u64>) -> TxnOp<Datum> {
    TxnOp::Read { key: Datum::Text(name.to_string()), value: Some(value.map(Datum::from)) }
}

fn write_op(name: StoreKey, value: u64) -> TxnOp<Datum> {
    TxnOp::Write { key: Datum::Text(name.to_string()), value: Datum::from(value) }
}

impl Generate for Clients {
    const KINDS: &'static [Kind] = &[
        Kind { name: "read", weight: 40 },
        Kind { name: "write", weight: 30 },
        Kind { name: "cas", weight: 10 },
        Kind { name: "range", weight: 5 },
        Kind { name: "txn", weight: 15 },
    ];
    const READS: &'static [&'static str] = &["read", "range"];
    const FINAL_READS: bool = true;

    fn final_reads(operation: &Operation) -> Vec<Operation> {
        let Operation::Txn(txn) = operation else { return Vec::new() };
        let read = |step: &Step| match *step {
            Step::Put { name, .. } | Step::Delete(name) => {
                Some(Operation::from_steps(vec![Step::Get(KeyRange::One(name))]))
            }
            Step::Get(_) => None,
        };
        txn.then.iter().chain(&txn.otherwise).filter_map(read).collect()
    }

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> Operation {
        let key = draws.key();
        let name = StoreKey::Data(Key(key));
        let value = draws.unique_value();
        let get = Step::Get(KeyRange::One(name));
        let put = |name| Step::Put { name, value, lease: None };
        match kind {
            0 => Operation::from_steps(vec![get]),
            1 => Operation::from_steps(vec![get, put(name)]),
            2 => {
                let compares = vec![Compare::Value(name, draws.recent_value())];
                Operation::Txn(Txn { compares, then: vec![put(name)], otherwise: vec![get] })
            }
            3 => Operation::from_steps(vec![Step::Get(KeyRange::Data)]),
            4 => {
                // Read all keys, then write two keys atomically.
                let other = StoreKey::Data(Key((key + 1) % draws.keys.max(1)));
                let mut then = vec![Step::Get(KeyRange::Data), put(name), put(other)];
                then.dedup(); // never write the same key twice
                Operation::from_steps(then)
            }
            _ => panic!("clients of etcd have kinds 0 to 4, not {kind}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::store::Store;
    use super::*;
    use squall_raft::Service;

    fn put(value: u64) -> Operation {
        Operation::from_steps(vec![Step::Put { name: StoreKey::Data(Key(0)), value, lease: None }])
    }

    #[test]
    fn model_accepts_store_responses_and_rejects_wrong_ones() {
        let (mut store, mut state) = (Store::default(), Clients::initial());
        let get = Operation::from_steps(vec![Step::Get(KeyRange::Data)]);
        for operation in [put(7), get.clone(), put(8), Operation::from_steps(vec![]), get.clone()] {
            let response = store.apply(&operation);
            state = Clients::step(&state, &operation, Some(&response)).expect("a valid response");
        }
        let valid = store.apply(&get);
        let mut outdated = valid.clone();
        outdated.revision = Revision(2);
        assert_eq!(Clients::step(&state, &get, Some(&outdated)), None);
        let stale = Store::default().apply(&put(8));
        assert_eq!(Clients::step(&state, &put(9), Some(&stale)), None, "no new revision");
        let empty = Answer { revision: Revision(9), ..Store::default().apply(&get) };
        assert_eq!(Clients::step(&state, &get, Some(&empty)), None);
    }
}
