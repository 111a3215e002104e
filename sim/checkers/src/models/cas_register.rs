//! An integer register with atomic compare-and-set.
//!
//! A compare-and-set succeeds if and only if the current value equals the expected value.

use crate::model::{
    Access, Content, Generate, Kind, Model, OperationSource, Serve, step_by_serving,
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// An integer register with compare-and-set. The initial value is 0.
#[derive(Clone, Copy, Debug)]
pub struct CasRegister;

/// An operation on a [`CasRegister`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CasRegisterOp {
    /// Reads the current value.
    Read,
    /// Overwrites the current value.
    Write(u64),
    /// Sets the value to `new` if it currently equals `expected`.
    Cas {
        /// The value to compare against.
        expected: u64,
        /// The value to store on success.
        new: u64,
    },
}

/// The result of a [`CasRegister`] operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum CasRegisterAnswer {
    /// The value read.
    Value(u64),
    /// The write succeeded.
    Ok,
    /// The compare-and-set succeeded.
    Swapped,
    /// The compare-and-set found a different value and changed nothing.
    Mismatch,
}

impl fmt::Display for CasRegisterOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CasRegisterOp::Read => f.write_str("Read"),
            CasRegisterOp::Write(value) => write!(f, "Write {value}"),
            CasRegisterOp::Cas { expected, new } => write!(f, "Cas {expected}->{new}"),
        }
    }
}

impl fmt::Display for CasRegisterAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            CasRegisterAnswer::Value(value) => write!(f, "{value}"),
            CasRegisterAnswer::Ok | CasRegisterAnswer::Swapped => f.write_str("ok"),
            CasRegisterAnswer::Mismatch => f.write_str("mismatch"),
        }
    }
}

impl Model for CasRegister {
    type Operation = CasRegisterOp;
    type Answer = CasRegisterAnswer;
    type State = u64;
    const HOLDS_VALUES: bool = true;

    fn initial() -> u64 {
        0
    }

    fn step(
        state: &u64,
        operation: &CasRegisterOp,
        answer: Option<&CasRegisterAnswer>,
    ) -> Option<u64> {
        step_by_serving::<Self>(state, operation, answer)
    }

    fn read_only(operation: &CasRegisterOp, answer: &CasRegisterAnswer) -> bool {
        *operation == CasRegisterOp::Read || *answer == CasRegisterAnswer::Mismatch
    }

    fn access<'o>(
        operation: &'o CasRegisterOp,
        answer: Option<&'o CasRegisterAnswer>,
    ) -> Access<'o> {
        match (*operation, answer) {
            (CasRegisterOp::Write(value), _) => Access::Write(Some(Content::Number(value))),
            (CasRegisterOp::Read, Some(CasRegisterAnswer::Value(value))) => {
                Access::Read(Some(Content::Number(*value)))
            }
            (CasRegisterOp::Cas { expected, new }, Some(CasRegisterAnswer::Swapped) | None) => {
                Access::Swap {
                    expected: Some(Content::Number(expected)),
                    new: Some(Content::Number(new)),
                }
            }
            (CasRegisterOp::Read | CasRegisterOp::Cas { .. }, _) => Access::Look,
        }
    }
}

impl Generate for CasRegister {
    const KINDS: &'static [Kind] = &[
        Kind { name: "read", weight: 50 },
        Kind { name: "write", weight: 40 },
        Kind { name: "cas", weight: 10 },
    ];
    const READS: &'static [&'static str] = &["read"];
    const FINAL_READS: bool = true;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> CasRegisterOp {
        match kind {
            0 => CasRegisterOp::Read,
            1 => CasRegisterOp::Write(draws.unique_value()),
            2 => {
                let expected = draws.recent_value();
                CasRegisterOp::Cas { expected, new: draws.unique_value() }
            }
            _ => panic!("invalid operation kind {kind} for a CAS register: expected 0 to 2"),
        }
    }

    fn final_reads(operation: &CasRegisterOp) -> Vec<CasRegisterOp> {
        match operation {
            CasRegisterOp::Read => Vec::new(),
            CasRegisterOp::Write(_) | CasRegisterOp::Cas { .. } => vec![CasRegisterOp::Read],
        }
    }
}

impl Serve for CasRegister {
    fn serve(state: &mut u64, operation: &CasRegisterOp) -> CasRegisterAnswer {
        match *operation {
            CasRegisterOp::Read => CasRegisterAnswer::Value(*state),
            CasRegisterOp::Write(value) => {
                *state = value;
                CasRegisterAnswer::Ok
            }
            CasRegisterOp::Cas { expected, new } if expected == *state => {
                *state = new;
                CasRegisterAnswer::Swapped
            }
            CasRegisterOp::Cas { .. } => CasRegisterAnswer::Mismatch,
        }
    }
}
