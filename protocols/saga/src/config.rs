//! The `[config]` of a scenario. The defaults are correct sagas; only `bug` breaks a rule.

use squall::prelude::*;

/// The `[config]` of a scenario of sagas.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How long an orchestrator waits for an answer before it repeats its request.
    pub retry: Span,
    /// How long a step may take before the saga is undone.
    pub patience: Span,
    /// The largest balance of an account. A deposit beyond it is refused, and the saga is undone.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub balance_max: u64,
    /// A planted bug.
    pub bug: Bug,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            retry: Span::millis(100),
            patience: Span::millis(500),
            balance_max: 110,
            bug: Bug::None,
        }
    }
}

/// A planted bug: one rule that is left out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// None.
    #[default]
    None,
    /// A service that is asked to undo a step which it has not done agrees, keeps no record, and
    /// does the step when the request for it arrives late. Seata's fence against empty rollbacks
    /// prevents this.
    CompensationBeforeAction,
    /// A service repeats a step when it is asked for it again.
    NoIdempotencyKey,
    /// An orchestrator keeps no log, so that a saga in progress when it crashes never ends
    /// (Garcia-Molina and Salem 1987, §4, log the beginning and end of each step).
    SagaNotLogged,
}
