//! Maelstrom's workloads and their operation mixes.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// A Maelstrom workload.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum Workload {
    /// A node echoes each request.
    #[default]
    Echo,
    /// Generated ids are globally unique.
    UniqueIds,
    /// Every broadcast message eventually reaches every node.
    Broadcast,
    /// A grow-only set.
    GSet,
    /// A grow-only counter.
    GCounter,
    /// A counter with increments and decrements.
    PnCounter,
    /// A linearizable key-value store.
    LinKv,
    /// Kafka-style logs with consumer offsets.
    Kafka,
    /// Transactions over lists.
    TxnListAppend,
    /// Transactions over registers.
    TxnRwRegister,
}

impl Workload {
    /// Operation names, as in `workload.mix`, and their weights.
    #[doc(hidden)]
    pub fn mix(self) -> &'static [(&'static str, u32)] {
        match self {
            Workload::Echo => &[("echo", 1)],
            Workload::UniqueIds => &[("generate", 1)],
            Workload::Broadcast => &[("broadcast", 1), ("read", 1)],
            Workload::GSet => &[("add", 1), ("read", 1)],
            Workload::GCounter => &[("increase", 1), ("read", 1)],
            Workload::PnCounter => &[("change", 1), ("read", 1)],
            Workload::LinKv => &[("get", 2), ("write", 1), ("cas", 1)],
            Workload::Kafka => &[("send", 1), ("poll", 1)],
            Workload::TxnListAppend | Workload::TxnRwRegister => &[("txn", 1)],
        }
    }

    /// Returns the name of the operation that clients issue after the faults have ended. This is
    /// the final read in workloads that have one.
    #[doc(hidden)]
    pub fn final_operation(self) -> &'static str {
        match self {
            Workload::LinKv => "get",
            Workload::Kafka => "poll-all",
            _ => self.mix().last().map_or("", |(name, _)| name),
        }
    }

    /// Whether the workload is eventually consistent, and so is checked by its final reads.
    #[doc(hidden)]
    pub fn is_eventually_consistent(self) -> bool {
        use Workload::{Broadcast, GCounter, GSet, PnCounter};
        matches!(self, Broadcast | GSet | GCounter | PnCounter)
    }

    /// Whether nodes receive a `topology` message.
    #[doc(hidden)]
    pub fn needs_topology(self) -> bool {
        self == Workload::Broadcast
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = serde_json::to_value(self).expect("it is plain data");
        f.write_str(name.as_str().unwrap_or_default())
    }
}
