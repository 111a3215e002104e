//! Knossos' mutex: a lock without an owner, which any process may release.

use crate::codec::{
    Codec, CodecError, Decoded, EncodedOperation, FailMeans, decode_completion, unknown_operation,
};
use crate::format::{Call, Datum};
use crate::{Lock, LockAnswer, LockOp, Model};
use std::fmt;

pub(super) struct Mutex;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) enum MutexOp {
    Acquire,
    Release,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub(super) struct MutexState {
    is_locked: bool,
    /// The greatest fencing token so far, if the service issues tokens.
    token: u64,
}

impl fmt::Display for MutexOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl fmt::Debug for MutexState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_locked { "locked" } else { "free" })?;
        if self.token > 0 { write!(f, ", last token {}", self.token) } else { Ok(()) }
    }
}

impl Model for Mutex {
    type Operation = MutexOp;
    type Answer = LockAnswer;
    type State = MutexState;

    fn initial() -> MutexState {
        MutexState::default()
    }

    fn step(
        state: &MutexState,
        operation: &MutexOp,
        answer: Option<&LockAnswer>,
    ) -> Option<MutexState> {
        match (operation, state.is_locked, answer) {
            (MutexOp::Acquire, false, Some(&LockAnswer::Acquired(Some(token)))) => {
                (token > state.token).then_some(MutexState { is_locked: true, token })
            }
            (MutexOp::Acquire, false, None | Some(LockAnswer::Acquired(None)))
            | (MutexOp::Release, true, None | Some(LockAnswer::Released)) => {
                Some(MutexState { is_locked: !state.is_locked, ..*state })
            }
            (MutexOp::Acquire, true, None | Some(LockAnswer::Refused))
            | (MutexOp::Release, false, None | Some(LockAnswer::NotHeld)) => Some(*state),
            _ => None,
        }
    }

    fn refusal(state: &MutexState, _: &MutexOp, _: &LockAnswer) -> Option<String> {
        Some(format!("the mutex was {state:?}"))
    }

    fn read_only(_: &MutexOp, answer: &LockAnswer) -> bool {
        matches!(answer, LockAnswer::Refused | LockAnswer::NotHeld)
    }
}

impl Codec for Mutex {
    const NAME: &'static str = "mutex";
    const ABOUT: &'static str = "acquire, release; as in Knossos, any process may release it";

    fn decode(call: &Call, fail: FailMeans) -> Result<Option<Decoded<Self>>, CodecError> {
        let (operation, refused) = match call.function.as_str() {
            "acquire" | "lock" => (MutexOp::Acquire, LockAnswer::Refused),
            "release" | "unlock" => (MutexOp::Release, LockAnswer::NotHeld),
            _ => return unknown_operation(call, "acquire, release"),
        };
        let completion = decode_completion(call, fail, Some(refused), |value| {
            Ok(match (operation, value.list()) {
                _ if *value == Datum::Bool(false) => refused,
                (MutexOp::Acquire, Some([_, token])) => LockAnswer::Acquired(token.number()),
                (MutexOp::Acquire, _) => LockAnswer::Acquired(None),
                (MutexOp::Release, _) => LockAnswer::Released,
            })
        })?;
        Ok(Some((operation, completion)))
    }

    fn encode(operation: &MutexOp, answer: Option<&LockAnswer>) -> EncodedOperation {
        let operation = match operation {
            MutexOp::Acquire => LockOp::Acquire(0),
            MutexOp::Release => LockOp::Release(0),
        };
        Lock::encode(&operation, answer)
    }
}
