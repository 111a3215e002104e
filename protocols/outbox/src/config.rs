//! The `[config]` section of an outbox scenario. The defaults give a correct outbox, and only `bug`
//! deviates from the protocol.

use squall::prelude::*;

/// The `[config]` of an outbox scenario.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub struct Config {
    /// How long a bank waits for an acknowledgement before it resends a payment.
    pub retry: Span,
    /// The planted bug to enable.
    pub bug: Bug,
}

impl Default for Config {
    fn default() -> Config {
        Config { retry: Span::millis(100), bug: Bug::None }
    }
}

/// A planted bug. Each bug omits one rule of the protocol.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub enum Bug {
    /// No bug.
    #[default]
    None,
    /// A bank writes a payment's credit and its idempotency key separately, so a crash between the
    /// writes credits the payment twice. Helland 2007, §3, requires both in one transaction.
    KeyAfterEffect,
    /// The bank has no outbox and sends each payment only once, after the debit. This is the dual
    /// write that Richardson 2018, §3.3.7, warns about.
    DualWrite,
}
