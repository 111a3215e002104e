//! What clients of programs ask, and what is right: numbers under keys, a set, and a lock.
//!
//! Which of the operations a scenario uses is said by its `mix`; by default it reads and writes
//! keys.

use serde::{Deserialize, Serialize};
use squall::check_histories::{Access, Content};
use squall::models::{Lock, LockAnswer, LockOp, LockState, Set, SetAnswer, SetOp};
use squall::prelude::*;
use std::collections::BTreeSet;
use std::fmt::{self, Debug, Display};

/// The service that programs offer.
#[derive(Clone, Copy, Debug)]
pub struct Service;

/// What a client asks.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Operation {
    /// Of a key.
    Key(KvOp),
    /// Of the set.
    Set(SetOp),
    /// Of the lock.
    Lock(LockOp),
}

/// What it is told.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Answer {
    /// Of a key.
    Key(KvAnswer),
    /// Of the set.
    Set(SetAnswer),
    /// Of the lock.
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

// Events show them often.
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
            Answer::Set(answer) => Display::fmt(answer, f),
            Answer::Lock(answer) => Display::fmt(answer, f),
        }
    }
}

/// What the service remembers: of keys, the set and the lock each, as they never meet.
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
            (Operation::Key(op), Some(Answer::Key(told))) => {
                Some((Kv::step(keys, op, Some(told))?, set.clone(), *lock))
            }
            (Operation::Set(op), None) => Some((keys.clone(), Set::step(set, op, None)?, *lock)),
            (Operation::Set(op), Some(Answer::Set(told))) => {
                Some((keys.clone(), Set::step(set, op, Some(told))?, *lock))
            }
            (Operation::Lock(op), None) => {
                Some((keys.clone(), set.clone(), Lock::step(lock, op, None)?))
            }
            (Operation::Lock(op), Some(Answer::Lock(told))) => {
                Some((keys.clone(), set.clone(), Lock::step(lock, op, Some(told))?))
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
            (Operation::Key(op), Answer::Key(told)) => Kv::read_only(op, told),
            (Operation::Set(op), Answer::Set(told)) => Set::read_only(op, told),
            (Operation::Lock(op), Answer::Lock(told)) => Lock::read_only(op, told),
            _ => false,
        }
    }

    fn access<'o>(operation: &'o Operation, answer: Option<&'o Answer>) -> Access<'o> {
        match (operation, answer) {
            (Operation::Key(op), None) => Kv::access(op, None),
            (Operation::Key(op), Some(Answer::Key(told))) => Kv::access(op, Some(told)),
            (Operation::Set(op), None) => membership(*op, None),
            (Operation::Set(op), Some(Answer::Set(told))) => membership(*op, Some(*told)),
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

/// What an operation does to its element, as to a key that has its own name as value or none: so
/// it is told who added what is missed.
fn membership<'o>(operation: SetOp, answer: Option<SetAnswer>) -> Access<'o> {
    let element = Some(Content::Number(operation.element()));
    let was = match answer {
        Some(SetAnswer::Was(true)) => Some(element),
        Some(SetAnswer::Was(false)) => Some(None),
        Some(SetAnswer::Done) | None => None,
    };
    let new = match operation {
        SetOp::Add(_) => element,
        SetOp::Remove(_) => None,
        SetOp::Contains(_) => return was.map_or(Access::Look, Access::Read),
    };
    match was {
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

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> Operation {
        match kind {
            0..3 => Operation::Key(Kv::generate(kind, draws)),
            3 => Operation::Set(SetOp::Add(draws.unique_value())),
            4 => Operation::Set(SetOp::Remove(earlier(draws))),
            5 => Operation::Set(SetOp::Contains(earlier(draws))),
            6 => Operation::Lock(LockOp::Acquire(u64::from(draws.client))),
            7 => Operation::Lock(LockOp::Release(u64::from(draws.client))),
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
    /// The group of operations of which one has to succeed after the faults. A compare-and-set is
    /// no write here, since a read-only server can answer one that does not match.
    pub(crate) fn class(&self) -> &'static str {
        match self {
            Operation::Key(KvOp::Read { .. }) | Operation::Set(SetOp::Contains(_)) => "read",
            Operation::Key(KvOp::Write { .. })
            | Operation::Set(SetOp::Add(_) | SetOp::Remove(_)) => "write",
            Operation::Key(KvOp::Cas { .. }) => "compare-and-set",
            Operation::Lock(_) => "lock operation",
        }
    }

    /// An operation of the same class for `client`; `value` is one that nothing else writes.
    pub(crate) fn probe(&self, client: u32, value: u64) -> Operation {
        match *self {
            Operation::Key(KvOp::Read { .. }) | Operation::Set(SetOp::Contains(_)) => *self,
            Operation::Key(KvOp::Write { key, .. }) => Operation::Key(KvOp::Write { key, value }),
            Operation::Key(KvOp::Cas { key, expected, .. }) => {
                Operation::Key(KvOp::Cas { key, expected, new: value })
            }
            Operation::Set(SetOp::Add(_)) => Operation::Set(SetOp::Add(value)),
            Operation::Set(SetOp::Remove(_)) => Operation::Set(SetOp::Remove(value)),
            // Acquiring may block for as long as another client holds the lock.
            Operation::Lock(_) => Operation::Lock(LockOp::Release(u64::from(client))),
        }
    }
}

/// The value that any of the client's earlier operations added, if it added one: what was lost long
/// ago is missed as well.
fn earlier(draws: &mut OperationSource<'_>) -> u64 {
    let count = u32::try_from(draws.index).unwrap_or(u32::MAX);
    u64::from(draws.below(count) + 1) * 1000 + u64::from(draws.client)
}
