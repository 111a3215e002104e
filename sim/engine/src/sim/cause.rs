//! Why a run has no verdict, as the key under which baselines and sweeps store it.

use super::Overflow;
use squall_check::txn::Level;

/// Why a run has no verdict.
#[derive(Clone, Copy, Debug)]
pub(super) enum Cause {
    Limit(Overflow),
    /// The consistency checker ran out of steps.
    Consistency,
    /// The isolation checker could not decide this level.
    Isolation(Level),
}

/// A check that could not decide.
#[derive(Debug)]
pub(super) struct Undecided {
    pub(super) sentence: String,
    /// `None` for a check of the protocol's own, whose sentence is its cause.
    pub(super) cause: Option<Cause>,
}

impl Cause {
    /// These are the sentences of version 0.1.0 without their numbers. They are a file format: do
    /// not reword them.
    pub(super) fn key(self) -> String {
        match self {
            Cause::Limit(Overflow::Events) => "… events, the limit, were reached".into(),
            Cause::Limit(Overflow::Effects(_)) => {
                "one handler of … said more than … effects".into()
            }
            Cause::Limit(Overflow::InFlight) => "more than … messages were in flight".into(),
            Cause::Consistency => {
                "the history could not be judged in … steps of the checker".into()
            }
            Cause::Isolation(level) => format!(
                "whether the history is {} could not be judged in … steps of the checker",
                level.name()
            ),
        }
    }
}
