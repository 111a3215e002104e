//! The `[config]` section of a saga scenario. The defaults give a correct implementation; only
//! `bug` makes it incorrect.

use squall::prelude::*;

/// The `[config]` section of a saga scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How long an orchestrator waits for a response before it resends its request.
    pub retry: Span,
    /// How long a step may take before the saga is rolled back.
    pub patience: Span,
    /// The maximum balance of an account. A deposit that would exceed it is refused, and the saga
    /// is rolled back.
    #[schemars(range(max = 1_000_000_000_000_u64))]
    pub balance_max: u64,
    /// The planted bug to enable, if any.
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

/// A planted bug. Each one omits one rule of the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug is planted.
    #[default]
    None,
    /// A service acknowledges the compensation of a step that it has not executed, keeps no record,
    /// and then executes the step when the delayed request arrives. Seata's fence against empty
    /// rollbacks prevents this.
    CompensationBeforeAction,
    /// A service executes a step again when it receives a duplicate request.
    NoIdempotencyKey,
    /// An orchestrator keeps no log, so a saga that is in progress during a crash never finishes.
    /// Garcia-Molina and Salem (1987, §4) log the beginning and end of each step.
    SagaNotLogged,
}
