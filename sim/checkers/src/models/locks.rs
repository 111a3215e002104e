//! Lock, semaphore and lease models.
//!
//! Invariants: the number of holders never exceeds the capacity, and fencing tokens strictly
//! increase.

use crate::model::{
    Generate, Kind, Model, OperationSource, Serve, describe_expected_result, step_by_serving,
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A lock with an owner and a fencing token.
#[derive(Clone, Copy, Debug)]
pub struct Lock;

/// The state of a [`Lock`]: its current owner and the last fencing token issued.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct LockState {
    owner: Option<u64>,
    token: u64,
}

impl fmt::Debug for LockState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.owner {
            Some(owner) => write!(f, "held by {owner}")?,
            None => f.write_str("free")?,
        }
        if self.token > 0 { write!(f, ", last token {}", self.token) } else { Ok(()) }
    }
}

impl LockState {
    /// Returns the current owner, or `None` if the lock is free.
    #[must_use]
    pub fn owner(&self) -> Option<u64> {
        self.owner
    }
}

/// An operation on a [`Lock`] or a [`Semaphore`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LockOp {
    /// Tries to acquire the lock for the given owner.
    Acquire(u64),
    /// Releases the lock held by the given owner.
    Release(u64),
}

/// The result of a [`Lock`] or [`Semaphore`] operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LockAnswer {
    /// The lock was acquired. Contains the fencing token if the service issues one.
    Acquired(Option<u64>),
    /// The lock is already held (possibly by the same owner), or the semaphore has no free permits.
    Refused,
    /// The lock was released.
    Released,
    /// The release failed because the owner did not hold the lock.
    NotHeld,
}

/// A semaphore with `PERMITS` permits. One owner may hold several permits.
#[derive(Clone, Copy, Debug)]
pub struct Semaphore<const PERMITS: u32>;

/// A lease. Each new grant invalidates all earlier grants.
#[derive(Clone, Copy, Debug)]
pub struct Lease;

/// An operation on a [`Lease`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaseOp {
    /// Requests the lease for the given owner. Generated operations use the client id as the owner.
    Acquire(u64),
    /// Checks whether the lease granted with this epoch is still valid.
    Use(u64),
}

/// The result of a [`Lease`] operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LeaseAnswer {
    /// `Acquire` succeeded with this epoch, which is greater than all earlier epochs.
    Granted(u64),
    /// `Acquire` found the lease already held, or `Use` specified an epoch that was never granted.
    Refused,
    /// `Use` specified the current epoch.
    Valid,
    /// `Use` specified an epoch that has expired.
    Expired,
}

impl fmt::Display for LockOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LockOp::Acquire(owner) => write!(f, "Acquire for {owner}"),
            LockOp::Release(owner) => write!(f, "Release by {owner}"),
        }
    }
}

impl fmt::Display for LockAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LockAnswer::Acquired(Some(token)) => write!(f, "token {token}"),
            LockAnswer::Acquired(None) | LockAnswer::Released => f.write_str("ok"),
            LockAnswer::Refused => f.write_str("refused"),
            LockAnswer::NotHeld => f.write_str("not held"),
        }
    }
}

impl fmt::Display for LeaseOp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LeaseOp::Acquire(owner) => write!(f, "Acquire for {owner}"),
            LeaseOp::Use(epoch) => write!(f, "Use epoch {epoch}"),
        }
    }
}

impl fmt::Display for LeaseAnswer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LeaseAnswer::Granted(epoch) => write!(f, "epoch {epoch}"),
            LeaseAnswer::Refused => f.write_str("refused"),
            LeaseAnswer::Valid => f.write_str("valid"),
            LeaseAnswer::Expired => f.write_str("expired"),
        }
    }
}

impl Model for Lock {
    type Operation = LockOp;
    type Answer = LockAnswer;
    type State = LockState;

    fn initial() -> LockState {
        LockState::default()
    }

    fn step(
        state: &LockState,
        operation: &LockOp,
        answer: Option<&LockAnswer>,
    ) -> Option<LockState> {
        let LockState { owner: holder, token: last } = *state;
        match (*operation, holder, answer) {
            (LockOp::Acquire(owner), None, None | Some(LockAnswer::Acquired(None))) => {
                Some(LockState { owner: Some(owner), token: last })
            }
            (LockOp::Acquire(owner), None, Some(LockAnswer::Acquired(Some(token)))) => {
                (*token > last).then_some(LockState { owner: Some(owner), token: *token })
            }
            (LockOp::Acquire(_), Some(_), None | Some(LockAnswer::Refused)) => Some(*state),
            (LockOp::Release(owner), Some(held), None | Some(LockAnswer::Released))
                if owner == held =>
            {
                Some(LockState { owner: None, token: last })
            }
            (LockOp::Release(owner), held, None | Some(LockAnswer::NotHeld))
                if held != Some(owner) =>
            {
                Some(*state)
            }
            (LockOp::Acquire(_) | LockOp::Release(_), _, _) => None,
        }
    }

    fn refusal(state: &LockState, _: &LockOp, _: &LockAnswer) -> Option<String> {
        Some(match state.owner {
            Some(owner) => format!("the lock is held by {owner}"),
            None => String::from("the lock is free"),
        })
    }

    fn read_only(_: &LockOp, answer: &LockAnswer) -> bool {
        matches!(answer, LockAnswer::Refused | LockAnswer::NotHeld)
    }
}

const LOCK_KINDS: &[Kind] =
    &[Kind { name: "acquire", weight: 50 }, Kind { name: "release", weight: 50 }];

fn generate_lock_op(kind: usize, draws: &mut OperationSource<'_>) -> LockOp {
    let owner = u64::from(draws.below(3)) + 1;
    match kind {
        0 => LockOp::Acquire(owner),
        1 => LockOp::Release(owner),
        _ => panic!("invalid operation kind {kind} for a lock: expected 0 or 1"),
    }
}

impl Generate for Lock {
    const KINDS: &'static [Kind] = LOCK_KINDS;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> LockOp {
        generate_lock_op(kind, draws)
    }
}

impl Serve for Lock {
    fn serve(state: &mut LockState, operation: &LockOp) -> LockAnswer {
        match *operation {
            LockOp::Acquire(owner) if state.owner.is_none() => {
                *state = LockState { owner: Some(owner), token: state.token + 1 };
                LockAnswer::Acquired(Some(state.token))
            }
            LockOp::Acquire(_) => LockAnswer::Refused,
            LockOp::Release(owner) if state.owner == Some(owner) => {
                state.owner = None;
                LockAnswer::Released
            }
            LockOp::Release(_) => LockAnswer::NotHeld,
        }
    }
}

impl<const PERMITS: u32> Model for Semaphore<PERMITS> {
    type Operation = LockOp;
    type Answer = LockAnswer;
    /// The owner of each held permit, sorted.
    type State = Vec<u64>;

    fn initial() -> Vec<u64> {
        Vec::new()
    }

    fn step(state: &Vec<u64>, operation: &LockOp, answer: Option<&LockAnswer>) -> Option<Vec<u64>> {
        step_by_serving::<Self>(state, operation, answer)
    }

    fn refusal(state: &Vec<u64>, operation: &LockOp, _: &LockAnswer) -> Option<String> {
        describe_expected_result::<Self>(state, operation)
    }

    fn read_only(_: &LockOp, answer: &LockAnswer) -> bool {
        matches!(answer, LockAnswer::Refused | LockAnswer::NotHeld)
    }
}

impl<const PERMITS: u32> Generate for Semaphore<PERMITS> {
    const KINDS: &'static [Kind] = LOCK_KINDS;

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> LockOp {
        generate_lock_op(kind, draws)
    }
}

impl<const PERMITS: u32> Serve for Semaphore<PERMITS> {
    fn serve(state: &mut Vec<u64>, operation: &LockOp) -> LockAnswer {
        match *operation {
            LockOp::Acquire(owner) if state.len() < PERMITS as usize => {
                state.insert(state.partition_point(|&other| other < owner), owner);
                LockAnswer::Acquired(None)
            }
            LockOp::Acquire(_) => LockAnswer::Refused,
            LockOp::Release(owner) => match state.binary_search(&owner) {
                Ok(index) => {
                    state.remove(index);
                    LockAnswer::Released
                }
                Err(_) => LockAnswer::NotHeld,
            },
        }
    }
}

/// The state of a [`Lease`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Epoch {
    current: u64,
    over: bool,
    /// Whether a later lease may have been granted with an epoch that no client has observed.
    unknown: bool,
}

impl Model for Lease {
    type Operation = LeaseOp;
    type Answer = LeaseAnswer;
    type State = Epoch;

    fn initial() -> Epoch {
        Epoch { current: 0, over: true, unknown: false }
    }

    fn step(state: &Epoch, operation: &LeaseOp, answer: Option<&LeaseAnswer>) -> Option<Epoch> {
        let Epoch { current, over, unknown } = *state;
        let known = |epoch, over| Epoch { current: epoch, over, unknown: false };
        match (*operation, answer) {
            (LeaseOp::Acquire(_), Some(LeaseAnswer::Granted(epoch))) => {
                (*epoch > current).then_some(known(*epoch, false))
            }
            (LeaseOp::Acquire(_), None) => Some(Epoch { current, over: true, unknown: true }),
            (LeaseOp::Acquire(_), Some(LeaseAnswer::Refused)) | (LeaseOp::Use(_), None) => {
                Some(*state)
            }
            (LeaseOp::Use(epoch), Some(LeaseAnswer::Valid)) if epoch > current => {
                unknown.then_some(known(epoch, false))
            }
            (LeaseOp::Use(epoch), Some(LeaseAnswer::Valid)) => {
                (epoch == current && !over).then_some(*state)
            }
            (LeaseOp::Use(epoch), Some(LeaseAnswer::Expired)) if epoch > current => {
                unknown.then_some(known(epoch, true))
            }
            (LeaseOp::Use(epoch), Some(LeaseAnswer::Expired)) => {
                Some(Epoch { over: over || epoch == current, ..*state })
            }
            (LeaseOp::Use(epoch), Some(LeaseAnswer::Refused)) => {
                (epoch != current || epoch == 0).then_some(*state)
            }
            (LeaseOp::Acquire(_) | LeaseOp::Use(_), Some(_)) => None,
        }
    }

    fn read_only(_: &LeaseOp, answer: &LeaseAnswer) -> bool {
        *answer == LeaseAnswer::Refused
    }
}

impl Generate for Lease {
    const KINDS: &'static [Kind] =
        &[Kind { name: "acquire", weight: 40 }, Kind { name: "use", weight: 60 }];

    fn generate(kind: usize, draws: &mut OperationSource<'_>) -> LeaseOp {
        match kind {
            0 => LeaseOp::Acquire(u64::from(draws.client)),
            1 => LeaseOp::Use(u64::from(draws.below(4))),
            _ => panic!("invalid operation kind {kind} for a lease: expected 0 or 1"),
        }
    }

    /// Generates `Use` with the client's last granted epoch 75% of the time, and with the following
    /// epoch otherwise.
    fn generate_after<'a>(
        kind: usize,
        draws: &mut OperationSource<'_>,
        mut answers: impl Iterator<Item = &'a LeaseAnswer>,
    ) -> LeaseOp
    where
        Self::Answer: 'a,
    {
        let granted = |answer: &LeaseAnswer| match answer {
            LeaseAnswer::Granted(epoch) => Some(*epoch),
            _ => None,
        };
        match (kind, answers.find_map(granted)) {
            (1, Some(epoch)) => LeaseOp::Use(epoch + u64::from(draws.below(4) == 0)),
            _ => Lease::generate(kind, draws),
        }
    }
}

impl Serve for Lease {
    fn serve(state: &mut Epoch, operation: &LeaseOp) -> LeaseAnswer {
        match *operation {
            LeaseOp::Acquire(_) => {
                *state = Epoch { current: state.current + 1, over: false, unknown: false };
                LeaseAnswer::Granted(state.current)
            }
            LeaseOp::Use(epoch) if epoch == state.current && !state.over => LeaseAnswer::Valid,
            LeaseOp::Use(epoch) if epoch <= state.current => LeaseAnswer::Expired,
            LeaseOp::Use(_) => LeaseAnswer::Refused,
        }
    }
}
