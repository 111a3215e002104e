//! The reasons why a run has no verdict, and the stable keys under which baselines and sweeps store
//! them.

use crate::sim::Overflow;
use squall_check::txn::Level;

/// The reason why a run has no verdict.
#[derive(Clone, Copy, Debug)]
pub(in crate::sim) enum Cause {
    Limit(Overflow),
    /// The consistency checker reached its step limit.
    Consistency,
    /// The isolation checker could not decide whether the history satisfies this level.
    Isolation(Level),
}

/// A check that could not reach a verdict.
#[derive(Debug)]
pub(in crate::sim) struct UndecidedCheck {
    pub(in crate::sim) message: String,
    /// `None` for a protocol-defined check, whose message is used as the cause.
    pub(in crate::sim) cause: Option<Cause>,
}

impl Cause {
    /// Returns the stable key for this cause. Each key is the message that squall 0.1.0 printed,
    /// with the numbers removed. Keys are part of the file format and must not change.
    pub(in crate::sim) fn key(self) -> String {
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
