//! The `[config]` section of a two-phase commit scenario. The defaults give a correct
//! implementation; only `bug` makes it incorrect.

use squall::prelude::*;
use std::num::NonZeroU32;

/// The `[config]` section of a two-phase commit scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// Whether to use two-phase or three-phase commit.
    pub commit: CommitMode,
    /// How long a coordinator waits for managers to execute a transaction, and then for their
    /// votes, before it aborts.
    pub vote_timeout: Span,
    /// How often a coordinator resends its decision to managers that have not acknowledged it.
    pub resend: Span,
    /// How long a manager that has not voted waits for its coordinator before it aborts.
    pub work_timeout: Span,
    /// How long a manager waits for its coordinator before it asks for the decision, and the
    /// interval between retries.
    pub doubt_timeout: Span,
    /// How long a transaction waits before it is retried after losing a lock conflict.
    pub backoff: SpanRange,
    /// How many times a transaction is attempted before it is reported to the client as aborted.
    #[schemars(range(max = 1_000_000))]
    pub attempts: NonZeroU32,
    /// How long a transaction may hold a lock before `no-lock-forever` is violated.
    pub lock_limit: Span,
    /// The planted bug to enable, if any.
    pub bug: Bug,
}

impl Config {
    /// Validates the constraints that the field types cannot express.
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

/// The commit protocol to use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum CommitMode {
    /// A voting phase followed by the decision. Managers may block while their coordinator is down.
    #[default]
    TwoPhase,
    /// Adds a phase between the vote and the decision, in which a majority of the coordinator and
    /// the writing managers accepts the commit. Any such majority can finish the transaction (Skeen
    /// 1982; Keidar and Dolev 1998).
    ThreePhase,
}

/// A planted bug. Each one omits one rule of two-phase commit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug is planted.
    #[default]
    None,
    /// An in-doubt manager asks only its coordinator, so it blocks while the coordinator is down
    /// even if another manager knows the decision (Gray 1978; Skeen, "Nonblocking Commit
    /// Protocols", SIGMOD 1981).
    NoCooperativeTermination,
    /// A manager that voted yes aborts on its own if no decision arrives within `doubt_timeout`,
    /// which the protocol forbids (Bernstein, Hadzilacos and Goodman 1987, §7.4).
    UnilateralAbortAfterYes,
    /// A coordinator tells managers to commit before its decision is on disk. Mohan, Lindsay and
    /// Obermarck (1986, §2) force the commit record first.
    DecisionNotLogged,
    /// A manager releases shared locks right after reading, before the transaction holds all of its
    /// locks. This violates two-phase locking (Eswaran, Gray, Lorie and Traiger, CACM 1976).
    ReadLocksReleasedEarly,
    /// With `commit = "three-phase"`, a manager that times out decides on its own, based on the
    /// outcome that it has accepted. This is Skeen's 1981 protocol, which assumes that the network
    /// is never partitioned.
    ThreePhaseDecidesAlone,
}
