//! The `[config]` of a scenario. The defaults are a correct two-phase commit; only `bug` breaks a
//! rule.

use squall::prelude::*;
use std::num::NonZeroU32;

/// The `[config]` of a scenario of two-phase commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How many phases a commit has.
    pub commit: CommitMode,
    /// How long a coordinator waits for the work to be done, and then for the votes, before it
    /// aborts.
    pub vote_timeout: Span,
    /// How often a coordinator repeats its decision to managers that have not acknowledged it.
    pub resend: Span,
    /// How long a manager that has not voted waits for its coordinator before it aborts.
    pub work_timeout: Span,
    /// How long a manager waits for its coordinator before it asks for the decision, and how often
    /// it asks again.
    pub doubt_timeout: Span,
    /// How long a transaction that gave way waits before it starts again.
    pub backoff: SpanRange,
    /// How many times a transaction is tried before its client is told that it was aborted.
    #[schemars(range(max = 1_000_000))]
    pub attempts: NonZeroU32,
    /// How long a transaction may hold a lock before `no-lock-forever` is violated.
    pub lock_limit: Span,
    /// A planted bug.
    pub bug: Bug,
}

impl Config {
    /// Checks what the types of the values do not.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        for (key, span) in [("resend", self.resend), ("doubt_timeout", self.doubt_timeout)] {
            if span == Span::ZERO {
                return Err(ConfigError::new(key, "must be longer than 0s"));
            }
        }
        Ok(())
    }
}

impl Default for Config {
    fn default() -> Config {
        Config {
            commit: CommitMode::TwoPhase,
            vote_timeout: Span::millis(500),
            resend: Span::millis(300),
            work_timeout: Span::secs(2),
            doubt_timeout: Span::millis(400),
            backoff: SpanRange::new(Span::millis(5), Span::millis(50)),
            attempts: NonZeroU32::new(20).expect("20 is not zero"),
            lock_limit: Span::secs(20),
            bug: Bug::None,
        }
    }
}

/// How many phases a commit has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CommitMode {
    /// Votes and the decision. Without their coordinator managers may have to wait.
    #[default]
    TwoPhase,
    /// Between the two, a majority of the coordinator and the managers that write accepts the
    /// commit, and any majority of them can end the transaction (Skeen 1982; Keidar and Dolev
    /// 1998).
    ThreePhase,
}

/// A planted bug: one rule of two-phase commit that is left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// A manager in doubt asks only its coordinator, and blocks while that is down although another
    /// manager knows the decision (Gray 1978; Skeen, "Nonblocking Commit Protocols", SIGMOD 1981).
    NoCooperativeTermination,
    /// A manager that voted yes and hears nothing for `doubt_timeout` aborts, which it no longer
    /// may (Bernstein, Hadzilacos and Goodman 1987, §7.4).
    UnilateralAbortAfterYes,
    /// A coordinator tells managers to commit before its decision is on disk (Mohan, Lindsay and
    /// Obermarck 1986, §2, force the commit record first).
    DecisionNotLogged,
    /// A manager releases shared locks as soon as it has read, before the transaction holds all of
    /// its locks, which is then not two-phase (Eswaran, Gray, Lorie and Traiger, CACM 1976).
    ReadLocksReleasedEarly,
    /// With `commit = "three-phase"`: a manager that hears nothing decides alone by what it has
    /// accepted, as in Skeen's protocol of 1981, which assumes that the network is never
    /// partitioned.
    ThreePhaseDecidesAlone,
}
