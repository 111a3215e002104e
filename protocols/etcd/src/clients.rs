//! The client workload. Each transaction reads the values that it overwrites, so a history reveals
//! the order of all writes.
//!
//! Invariant: only clients modify the data keys, but every other change to the store also
//! increments the revision.

use super::operation::{Answer, Compare, Entry, Name, Names, Operation, Outcome, Step, Txn};
use squall::models::{Datum, TxnOp};
use squall::prelude::*;
use squall_shared::watches::Revision;
use std::collections::BTreeMap;

/// A model of transactions on a small set of keys.
#[derive(Clone, Copy, Debug)]
pub struct Clients;

/// A key with its value and version.
type Held = (Name, u64, u64);

/// The part of the store's state that clients can observe.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Known {
    /// The value and version of each key.
    values: BTreeMap<Name, (u64, u64)>,
    /// A lower bound on the revision of the last change.
    revision: Revision,
}

impl Known {
    fn holds(&self, compare: &Compare) -> bool {
        match compare {
            Compare::Value(name, value) => {
                self.values.get(name).is_some_and(|(held, _)| held == value)
            }
            Compare::Created(name, _) => !self.values.contains_key(name),
        }
    }

    fn get(&self, names: Names) -> Vec<Held> {
        let among = self.values.iter().filter(|(name, _)| names.have(**name));
        among.map(|(name, (value, version))| (*name, *value, *version)).collect()
    }

    /// Executes a transaction. Returns whether its conditions held, the results of its reads, and
    /// whether it modified any key.
    fn transact(&mut self, txn: &Txn) -> (bool, Vec<Vec<Held>>, bool) {
        let succeeded = txn.compares.iter().all(|compare| self.holds(compare));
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
fn are(entries: &[Vec<Entry>], expected: &[Vec<Held>]) -> bool {
    let plain = |entry: &Entry| (entry.name, entry.value, entry.version);
    let same =
        |(one, other): (&Vec<Entry>, &Vec<_>)| one.iter().map(plain).eq(other.iter().copied());
    entries.len() == expected.len() && entries.iter().zip(expected).all(same)
}

impl Model for Clients {
    type Operation = Operation;
    type Answer = Answer;
    type State = Known;

    fn initial() -> Known {
        Known::default()
    }

    fn step(state: &Known, operation: &Operation, answer: Option<&Answer>) -> Option<Known> {
        let Operation::Txn(txn) = operation else { return Some(state.clone()) };
        let mut next = state.clone();
        let (held, wanted, changed) = next.transact(txn);
        let Some(Answer { revision, result }) = answer else {
            next.revision.0 += u64::from(changed);
            return Some(next);
        };
        let Outcome::Txn { succeeded, found } = result else { return None };
        let grown = *revision > state.revision || (!changed && *revision == state.revision);
        if changed {
            next.revision = *revision;
        }
        (*succeeded == held && are(found, &wanted) && grown).then_some(next)
    }

    fn refusal(state: &Known, operation: &Operation, answer: &Answer) -> Option<String> {
        let Operation::Txn(txn) = operation else { return None };
        let (_, found, _) = state.clone().transact(txn);
        let row = |(name, value, _): &Held| format!("{name}={value}");
        let found: Vec<String> = found.iter().flatten().map(row).collect();
        Some(match found.is_empty() {
            _ if answer.revision < state.revision => {
                format!("the revision had already reached {}", state.revision)
            }
            true => String::from("the model finds no entries"),
            false => format!("the model finds {}", found.join(" ")),
        })
    }

    fn read_only(operation: &Operation, _: &Answer) -> bool {
        matches!(operation, Operation::Txn(txn) if txn.only_reads())
    }

    const TRANSACTIONS: bool = true;

    /// A successful value comparison counts as a read of that value.
    fn transaction(operation: &Operation, answer: Option<&Answer>) -> Vec<TxnOp<Datum>> {
        let Operation::Txn(txn) = operation else { return Vec::new() };
        let write = |step: &Step| match step {
            Step::Put { name, value, .. } => Some(written(*name, *value)),
            Step::Get(_) | Step::Delete(_) => None,
        };
        let Some(Outcome::Txn { succeeded, found }) = answer.map(|answer| &answer.result) else {
            return txn.then.iter().chain(&txn.otherwise).filter_map(write).collect();
        };
        let held = txn.compares.iter().filter_map(|compare| match compare {
            Compare::Value(name, value) if *succeeded => Some(read(*name, Some(*value))),
            Compare::Value(..) | Compare::Created(..) => None,
        });
        let mut steps: Vec<TxnOp<Datum>> = held.collect();
        let mut found = found.iter();
        for step in if *succeeded { &txn.then } else { &txn.otherwise } {
            match step {
                Step::Get(Names::One(name)) => {
                    let entry = found.next().and_then(|entries| entries.first());
                    steps.push(read(*name, entry.map(|entry| entry.value)));
                }
                Step::Get(_) => {
                    let entries = found.next().into_iter().flatten();
                    steps.extend(entries.map(|entry| read(entry.name, Some(entry.value))));
                }
                Step::Put { .. } | Step::Delete(_) => steps.extend(write(step)),
            }
        }
        steps
    }
}

fn read(name: Name, value: Option<u64>) -> TxnOp<Datum> {
    TxnOp::Read { key: Datum::Text(name.to_string()), value: Some(value.map(Datum::from)) }
}

fn written(name: Name, value: u64) -> TxnOp<Datum> {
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

    fn generate(kind: usize, draws: &mut Draws<'_>) -> Operation {
        let key = draws.key();
        let name = Name::Data(Key(key));
        let value = draws.unique_value();
        let get = Step::Get(Names::One(name));
        let put = |name| Step::Put { name, value, lease: None };
        match kind {
            0 => Operation::of(vec![get]),
            1 => Operation::of(vec![get, put(name)]),
            2 => {
                let compares = vec![Compare::Value(name, draws.recent_value())];
                Operation::Txn(Txn { compares, then: vec![put(name)], otherwise: vec![get] })
            }
            3 => Operation::of(vec![Step::Get(Names::Data)]),
            4 => {
                // Read all keys, then write two keys atomically.
                let other = Name::Data(Key((key + 1) % draws.keys.max(1)));
                let mut then = vec![Step::Get(Names::Data), put(name), put(other)];
                then.dedup(); // never write the same key twice
                Operation::of(then)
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
        Operation::of(vec![Step::Put { name: Name::Data(Key(0)), value, lease: None }])
    }

    #[test]
    fn what_the_store_answers_is_right_and_another_value_or_revision_is_not() {
        let (mut store, mut known) = (Store::default(), Clients::initial());
        let get = Operation::of(vec![Step::Get(Names::Data)]);
        for operation in [put(7), get.clone(), put(8), Operation::of(vec![]), get.clone()] {
            let answer = store.apply(&operation);
            known = Clients::step(&known, &operation, Some(&answer)).expect("a valid response");
        }
        let right = store.apply(&get);
        let mut late = right.clone();
        late.revision = Revision(2);
        assert_eq!(Clients::step(&known, &get, Some(&late)), None);
        let stale = Store::default().apply(&put(8));
        assert_eq!(Clients::step(&known, &put(9), Some(&stale)), None, "no new revision");
        let empty = Answer { revision: Revision(9), ..Store::default().apply(&get) };
        assert_eq!(Clients::step(&known, &get, Some(&empty)), None);
    }
}
