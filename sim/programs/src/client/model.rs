//! The model for clients of real programs: a key-value store, a set and a lock.
//!
//! A scenario's `mix` selects the operations; the default is to read and write keys.

use serde::{Deserialize, Serialize};
use squall::check_histories::{Access, Content};
use squall::models::{Lock, LockAnswer, LockOp, LockState, Set, SetAnswer, SetOp};
use squall::prelude::*;
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Display};

/// The sequential specification that programs are checked against.
#[derive(Clone, Copy, Debug)]
pub struct Service;

/// A client's operation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Operation {
    /// An operation on the key-value store.
    Key(KvOp),
    /// An operation on the set.
    Set(SetOp),
    /// An operation on the lock.
    Lock(LockOp),
}

/// The result of an operation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Answer {
    /// The result of a key-value operation.
    Key(KvAnswer),
    /// The result of a set operation.
    Set(SetAnswer),
    /// The result of a lock operation.
    Lock(LockAnswer),
}

impl Display for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Operation::Key(operation) => Display::fmt(operation, f),
            Operation::Set(operation) => Display::fmt(operation, f),
            Operation::Lock(operation) => Display::fmt(operation, f),
        }
    }
}

// Traces print operations with `Debug`, so delegate to the more compact `Display`.
impl Debug for Operation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

impl Debug for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}

impl Display for Answer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Answer::Key(answer) => Display::fmt(answer, f),
            Answer::Set(SetAnswer::Was(true)) => f.write_str("was present"),
            Answer::Set(SetAnswer::Was(false)) => f.write_str("was absent"),
            Answer::Set(answer) => Display::fmt(answer, f),
            Answer::Lock(answer) => Display::fmt(answer, f),
        }
    }
}

/// The independent states of the keys, the set and the lock.
type State = (Vec<(Key, u64)>, BTreeSet<u64>, LockState);

impl Model for Service {
    type Operation = Operation;
    type Answer = Answer;
    type State = State;
    const HOLDS_VALUES: bool = true;

    fn initial() -> State {
        (Kv::initial(), Set::initial(), Lock::initial())
    }

    fn step(state: &State, operation: &Operation, answer: Option<&Answer>) -> Option<State> {
        let (keys, set, lock) = state;
        match (operation, answer) {
            (Operation::Key(op), None) => Some((Kv::step(keys, op, None)?, set.clone(), *lock)),
            (Operation::Key(op), Some(Answer::Key(answer))) => {
                Some((Kv::step(keys, op, Some(answer))?, set.clone(), *lock))
            }
            (Operation::Set(op), None) => Some((keys.clone(), Set::step(set, op, None)?, *lock)),
            (Operation::Set(op), Some(Answer::Set(answer))) => {
                Some((keys.clone(), Set::step(set, op, Some(answer))?, *lock))
            }
            (Operation::Lock(op), None) => {
                Some((keys.clone(), set.clone(), Lock::step(lock, op, None)?))
            }
            (Operation::Lock(op), Some(Answer::Lock(answer))) => {
                Some((keys.clone(), set.clone(), Lock::step(lock, op, Some(answer))?))
            }
            _ => None,
        }
    }

    fn partition(operation: &Operation) -> u64 {
        match operation {
            Operation::Key(op) => Kv::partition(op) << 2,
            Operation::Set(op) => Set::partition(op) << 2 | 1,
            Operation::Lock(_) => 2,
        }
    }

    fn partition_name(operation: &Operation) -> Option<String> {
        match operation {
            Operation::Key(op) => Kv::partition_name(op),
            Operation::Set(op) => Set::partition_name(op),
            Operation::Lock(_) => Some("the lock".to_string()),
        }
    }

    fn read_only(operation: &Operation, answer: &Answer) -> bool {
        match (operation, answer) {
            (Operation::Key(op), Answer::Key(answer)) => Kv::read_only(op, answer),
            (Operation::Set(op), Answer::Set(answer)) => Set::read_only(op, answer),
            (Operation::Lock(op), Answer::Lock(answer)) => Lock::read_only(op, answer),
            _ => false,
        }
    }

    fn access<'o>(operation: &'o Operation, answer: Option<&'o Answer>) -> Access<'o> {
        match (operation, answer) {
            (Operation::Key(op), None) => Kv::access(op, None),
            (Operation::Key(op), Some(Answer::Key(answer))) => Kv::access(op, Some(answer)),
            (Operation::Set(op), None) => set_element_access(*op, None),
            (Operation::Set(op), Some(Answer::Set(answer))) => {
                set_element_access(*op, Some(*answer))
            }
            _ => Access::Opaque,
        }
    }

    fn refusal((_, _, lock): &State, operation: &Operation, _: &Answer) -> Option<String> {
        let Operation::Lock(operation) = operation else { return None };
        Some(match (operation, lock.owner()) {
            (LockOp::Acquire(_), Some(owner)) => {
                format!("client {owner} held the lock and had not released it")
            }
            (LockOp::Release(_), Some(owner)) => format!("client {owner} held the lock"),
            (_, None) => "nobody held the lock".to_string(),
        })
    }
}

/// Treats a set element as a register that holds either the element or nothing, so that a report
/// can name the operation that added a missing element.
fn set_element_access<'o>(operation: SetOp, answer: Option<SetAnswer>) -> Access<'o> {
    let element = Some(Content::Number(operation.element()));
    let previous = match answer {
        Some(SetAnswer::Was(true)) => Some(element),
        Some(SetAnswer::Was(false)) => Some(None),
        Some(SetAnswer::Done) | None => None,
    };
    let new = match operation {
        SetOp::Add(_) => element,
        SetOp::Remove(_) => None,
        SetOp::Contains(_) => return previous.map_or(Access::Look, Access::Read),
    };
    match previous {
        None => Access::Write(new),
        Some(old) if old == new => Access::Read(old),
        Some(old) => Access::Swap { expected: old, new },
    }
}

impl Generate for Service {
    const KINDS: &'static [Kind] = &[
        Kind { name: "read", weight: 50 },
        Kind { name: "write", weight: 50 },
        Kind { name: "cas", weight: 0 },
        Kind { name: "add", weight: 0 },
        Kind { name: "remove", weight: 0 },
        Kind { name: "contains", weight: 0 },
        Kind { name: "acquire", weight: 0 },
        Kind { name: "release", weight: 0 },
    ];
    const READS: &'static [&'static str] = &["read", "contains"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, source: &mut OperationSource<'_>) -> Operation {
        match kind {
            0..3 => Operation::Key(Kv::generate(kind, source)),
            3 => Operation::Set(SetOp::Add(source.unique_value())),
            4 => Operation::Set(SetOp::Remove(pick_earlier_element(source))),
            5 => Operation::Set(SetOp::Contains(pick_earlier_element(source))),
            6 => Operation::Lock(LockOp::Acquire(u64::from(source.client))),
            7 => Operation::Lock(LockOp::Release(u64::from(source.client))),
            _ => panic!("there are kinds 0 to 7, not {kind}"),
        }
    }

    fn final_reads(operation: &Operation) -> Vec<Operation> {
        match operation {
            Operation::Key(op) => Kv::final_reads(op).into_iter().map(Operation::Key).collect(),
            Operation::Set(op) => Set::final_reads(op).into_iter().map(Operation::Set).collect(),
            Operation::Lock(_) => Vec::new(),
        }
    }
}

impl Operation {
    /// Returns the operation's category, such as `read` or `write`. After the faults have ended,
    /// `checks.recovers_within` requires one successful operation in each category.
    ///
    /// Compare-and-set is separate from writes, because a read-only server can still answer a
    /// compare-and-set whose comparison fails.
    pub(crate) fn class(&self) -> &'static str {
        match self {
            Operation::Key(KvOp::Read { .. }) | Operation::Set(SetOp::Contains(_)) => "read",
            Operation::Key(KvOp::Write { .. })
            | Operation::Set(SetOp::Add(_) | SetOp::Remove(_)) => "write",
            Operation::Key(KvOp::Cas { .. }) => "compare-and-set",
            Operation::Lock(_) => "lock operation",
        }
    }

    pub(crate) fn is_read(&self) -> bool {
        matches!(self, Operation::Key(KvOp::Read { .. }) | Operation::Set(SetOp::Contains(_)))
    }

    /// Returns an operation that `client` sends after the faults, to test whether the cluster has
    /// recovered. It has the same category (read, write, compare-and-set or lock) as `self`.
    /// `value` must be unique within the run.
    pub(crate) fn probe(&self, client: u32, value: u64) -> Operation {
        match *self {
            Operation::Key(KvOp::Read { .. }) | Operation::Set(SetOp::Contains(_)) => *self,
            Operation::Key(KvOp::Write { key, .. }) => Operation::Key(KvOp::Write { key, value }),
            Operation::Key(KvOp::Cas { key, expected, .. }) => {
                Operation::Key(KvOp::Cas { key, expected, new: value })
            }
            Operation::Set(SetOp::Add(_)) => Operation::Set(SetOp::Add(value)),
            Operation::Set(SetOp::Remove(_)) => Operation::Set(SetOp::Remove(value)),
            // Probe with a release, because an acquire can block while another client holds the
            // lock.
            Operation::Lock(_) => Operation::Lock(LockOp::Release(u64::from(client))),
        }
    }
}

/// Picks a set element to remove or look up. Every operation has a unique value, and this returns
/// the value of a random earlier operation of the same client. Choosing old values detects the loss
/// of old elements. The earlier operation may not have been an add, so the element may be absent.
fn pick_earlier_element(source: &mut OperationSource<'_>) -> u64 {
    let count = u32::try_from(source.index).unwrap_or(u32::MAX);
    u64::from(source.below(count) + 1) * 1000 + u64::from(source.client)
}
