//! Why a run has no verdict, as the key under which baselines and sweeps store it.

use super::Overflow;

/// Why a run has no verdict.
#[derive(Clone, Copy, Debug)]
pub(super) enum Cause {
    Limit(Overflow),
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
        }
    }
}
