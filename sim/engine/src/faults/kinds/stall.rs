//! The `stall` fault, which stops one thread of a real program at a syscall while the others run.

use super::{ActiveFault, FaultBehaviour, FaultContext, FaultGenerator, FaultyMachines, KindSpec};
use crate::base::units::{NonZeroSpan, Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::fault::Fault;
use crate::config::scenario::tree::steps;
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{ChaosContext, Intensity};
use crate::faults::storm::ResolvedTargets;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Stops the next thread that enters a matching syscall, until the fault ends.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
#[non_exhaustive]
pub struct ThreadStall {
    /// The syscalls at which the thread can stall. Default: `any`.
    pub syscall: SyscallClass,
    /// How many matching syscalls pass first. Default: 0.
    pub skip: u32,
}

/// A class of syscalls.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum SyscallClass {
    /// Any syscall that squall intercepts, except for sleeping, yielding and reading a clock.
    #[default]
    Any,
    /// Opening, reading, writing, syncing, renaming or removing a file.
    Disk,
    /// `fsync`, `fdatasync` and the other syncs.
    Sync,
    /// Connecting, accepting, sending or receiving on a network socket.
    Network,
}

/// Delays a fault until one of its nodes stalls at a rare site. The node's program must set
/// `limits.stall_rare`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AtSite {
    /// Which of these stalls to wait for. Default: the next one.
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "not_zero")]
    #[schemars(range(min = 1))]
    pub nth: Option<u64>,
    /// The longest delay, after which the fault begins anyway.
    pub within: Span,
}

impl AtSite {
    /// A field in a program's view, set after an event in which a thread stalled at a rare site.
    #[doc(hidden)]
    pub const FIELD: &str = "stalls at rare";

    /// Waits for the `nth` stall, counted from 1.
    #[must_use]
    pub fn new(nth: u64, within: Span) -> AtSite {
        AtSite { nth: Some(nth), within }
    }
}

impl FaultBehaviour for ThreadStall {
    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        table.require_programs("stall")
    }

    fn magnitude(&self) -> Option<String> {
        super::magnitude::describe_table(serde_json::to_value(self))
    }

    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>> {
        Some(FaultyMachines::begin(targets.selected_nodes(), cx))
    }
}

/// `chaos.stall`: one thread of a real program stops at a syscall while the others run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct ChaosStall {
    /// The mean time between two stalls (exponentially distributed).
    #[serde(deserialize_with = "not_zero")]
    #[schemars(with = "NonZeroSpan")]
    pub every: Span,
    /// How long each fault lasts, including the wait for a matching syscall.
    #[serde(rename = "for")]
    pub lasts: SpanRange,
    /// The possible classes of syscalls, one of which is chosen at random each time. Default:
    /// `any`, `disk` and `network`.
    #[serde(default = "default_classes")]
    pub syscalls: Vec<SyscallClass>,
}

fn default_classes() -> Vec<SyscallClass> {
    vec![SyscallClass::Any, SyscallClass::Disk, SyscallClass::Network]
}

impl FaultGenerator for ChaosStall {
    fn mean_interval(&self) -> Span {
        self.every
    }

    fn validate(&self, table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        table.require_programs("stall")?;
        if self.syscalls.is_empty() {
            let message = "choose at least one of `any`, `disk`, `sync` and `network`";
            return table.value_error(&steps!["syscalls"], message);
        }
        Ok(())
    }

    fn generate(&self, context: &ChaosContext<'_>) -> Vec<Fault> {
        context.generate_node_faults("stall", self.every, self.lasts, |stream| {
            let syscall = self.syscalls[stream.below(self.syscalls.len() as u64) as usize];
            // Without `skip`, a thread would always stall at the first syscall after a wake-up.
            let magnitude = stream.below(5);
            let stall = ThreadStall { syscall, skip: stream.below(1 << magnitude) as u32 };
            KindSpec::ThreadStall(stall).into_fault()
        })
    }

    fn with_intensity(mut self, intensity: Intensity) -> Self {
        self.every = intensity.scale_interval(self.every);
        self.lasts = intensity.lasts.scale_spans(self.lasts);
        self
    }
}
