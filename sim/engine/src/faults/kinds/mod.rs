//! Fault kinds, one per file. Each file defines the kind's config keys and their validation, the
//! budget limits that it counts against, how `[chaos]` generates it, and how it is injected and
//! undone.
//!
//! To add a kind, create a file here and add a line to each of the two lists below. ARCHITECTURE.md
//! has the full recipe.

mod chance;
mod clock;
mod clog;
mod crash;
mod degrade;
mod disk;
mod fault;
mod hold;
mod join;
mod lag;
mod links;
mod membership;
mod partition;
mod pause;
mod restart;
mod slow;
mod wipe;

pub use chance::{Chance, ChaosChance};
pub use clock::{ChaosClock, Clock, Strobe};
pub use clog::{ChaosClog, Clog};
pub use crash::{ChaosCrash, Crash, Extent, Unsynced};
pub use degrade::{ChaosDegrade, Degrade};
pub use disk::{ChaosDisk, Disk, Stall};
pub use fault::assign_default_names;
pub use hold::{ChaosHold, Hold};
pub use join::Join;
pub use lag::{ChaosLag, Lag};
pub use links::LinkEndpoints;
pub use membership::{ChaosMembership, Membership};
pub use partition::{ChaosPartition, ClientSide, Partition, Shape};
pub use pause::{ChaosPause, Pause};
pub use restart::{ChaosRestart, Restart};
pub(crate) use slow::ActiveSlowdowns;
pub use slow::{ChaosSlow, Slow};
pub use wipe::{ChaosWipe, Wipe};

use crate::api::event::EventKind;
use crate::base::ids::{EventId, NodeId, Time};
use crate::base::stream::Stream;
use crate::base::units::{Span, SpanRange, not_zero};
use crate::config::scenario::ScenarioError;
use crate::config::scenario::budget::BudgetCategory;
use crate::config::scenario::fault::{Target, Trigger};
use crate::config::scenario::validate::TableValidator;
use crate::faults::chaos::{ChaosContext, Intensity, sample_swarm_table};
use crate::faults::storm::NameSuffix;
use crate::faults::storm::{Alarm, Operator, ResolvedTargets, System, TargetResolver};
use fault::{chaos_kinds, fault_kinds};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

fault_kinds! {
    /// Blocks links between groups of nodes and clients.
    partition: Partition,
    /// Stops nodes. They lose their memory and some of their unsynced writes.
    crash: Crash,
    /// Pauses nodes. They keep their memory, and their clocks keep running.
    pause: Pause,
    /// Degrades links temporarily.
    degrade: Degrade,
    /// Delays messages, causing a latency spike.
    lag: Lag,
    /// Prevents messages from being sent until the fault ends.
    clog: Clog,
    /// Holds messages at the receiving end of their link, and delivers them in one burst when the
    /// fault ends.
    hold: Hold,
    /// Crashes nodes and erases their disks.
    wipe: Wipe,
    /// Shuts nodes down cleanly and restarts them with new settings. Ends when all are running.
    restart: Restart,
    /// Slows down the CPU or disk of nodes.
    slow: Slow,
    /// Makes disks return errors, lose or misplace writes, fill up or slow down.
    disk: Disk,
    /// Makes clocks drift or jump.
    clock: Clock,
    /// Triggers fault points in the protocol's code.
    chance: Chance,
    /// Boots spare nodes and adds them to the cluster permanently.
    join: Join,
    /// Has an operator add or remove members. Ends when the change is complete.
    membership: Membership,
}

// The order of this list determines the order of the generated faults in a plan.
chaos_kinds! {
    /// Crashes, followed by restarts.
    crash: ChaosCrash,
    /// Network partitions.
    partition: ChaosPartition,
    /// Process pauses.
    pause: ChaosPause,
    /// Clocks that drift or jump.
    clock: ChaosClock,
    /// Temporarily degraded links.
    degrade: ChaosDegrade,
    /// Latency spikes.
    lag: ChaosLag,
    /// Links that temporarily accept no messages.
    clog: ChaosClog,
    /// Links that hold messages and then deliver them in one burst.
    hold: ChaosHold,
    /// Crashes that also erase the disk.
    wipe: ChaosWipe,
    /// Clean restarts with new settings.
    restart: ChaosRestart,
    /// Disks that return errors, lose or misplace writes, fill up or slow down.
    disk: ChaosDisk,
    /// Fault points in the protocol's code.
    chance: ChaosChance,
    /// Nodes with a slow CPU or disk.
    slow: ChaosSlow,
    /// Membership changes requested by an operator.
    membership: ChaosMembership,
}

/// The validation and run-time behaviour of one kind of fault.
pub(crate) trait FaultBehaviour {
    /// Validates the constraints that deserialization does not enforce.
    fn validate(&self, _table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        Ok(())
    }

    /// Returns the `[budget]` limits that the fault counts against, if any.
    fn budget_claims(&self) -> &'static [BudgetCategory] {
        &[]
    }

    /// Returns which config keys specify the fault's targets.
    fn target_spec(&self) -> TargetSpec<'_> {
        TargetSpec::Nodes
    }

    /// Returns the selectors in the kind's own keys, excluding link endpoints.
    fn selectors(&self) -> Vec<&String> {
        Vec::new()
    }

    /// Returns true if `nodes` may name clients.
    fn accepts_clients(&self) -> bool {
        false
    }

    /// Returns true if the fault may target nodes that are not cluster members.
    fn accepts_spares(&self) -> bool {
        false
    }

    /// Returns the fault's duration. `lasts` is the value of the `for` key. `None` means that the
    /// fault lasts until the fault phase ends.
    fn duration(&self, lasts: Option<SpanRange>) -> Option<SpanRange> {
        lasts
    }

    /// Stores the duration in the kind's own keys. Returns false if the kind uses `for` instead.
    fn set_duration(&mut self, _duration: Option<SpanRange>) -> bool {
        false
    }

    /// Returns true if the fault ends when its work is complete rather than after a fixed duration.
    fn ends_on_completion(&self) -> bool {
        false
    }

    /// Resolves the fault's targets. Returns `None` if a selector currently matches no participant.
    fn resolve_targets(
        &self,
        fault: &Fault,
        search: &mut TargetResolver<'_>,
    ) -> Option<ResolvedTargets> {
        match self.target_spec() {
            TargetSpec::Links(ends) => ends.resolve_links(fault, search),
            TargetSpec::Nodes | TargetSpec::OwnKeys(_) => {
                let selectors = fault.nodes.as_ref().map_or(&[][..], Target::selectors);
                search
                    .resolve_members(selectors, self.accepts_clients())
                    .map(ResolvedTargets::Nodes)
            }
        }
    }

    /// Returns the reason to report when the fault is skipped because it has no target.
    fn skip_reason(&self, fault: &Fault, _: &dyn System, _: &Operator) -> &'static str {
        no_target_reason(fault)
    }

    /// Injects the fault. Returns the state needed to end it, or `None` if it never ends.
    fn inject(
        &self,
        targets: ResolvedTargets,
        cx: &mut FaultContext<'_>,
    ) -> Option<Box<dyn ActiveFault>>;
}

/// The config keys in which a fault kind specifies its targets.
pub(crate) enum TargetSpec<'a> {
    /// The targets are given in the common `nodes` key.
    Nodes,
    /// The targets are given in keys specific to this kind. The string lists those keys for error
    /// messages.
    OwnKeys(&'static str),
    /// The targets are links: those between the given endpoints, or else all links of `nodes`.
    Links(LinkEndpoints<'a>),
}

/// A `[chaos]` table, which generates random faults of one kind.
pub(crate) trait FaultGenerator: Clone {
    /// Returns the mean interval between two faults.
    fn mean_interval(&self) -> Span;

    /// Validates the constraints that deserialization does not enforce.
    fn validate(&self, _table: &TableValidator<'_>) -> Result<(), ScenarioError> {
        Ok(())
    }

    /// Generates the faults for one run, using only this kind's random stream.
    fn generate(&self, stage: &ChaosContext<'_>) -> Vec<Fault>;

    /// Scales the table for one swarm seed. Durations and severity never exceed the configured
    /// values.
    fn with_intensity(self, intensity: Intensity) -> Self;
}

/// Returns the default skip reason for a fault whose selectors match no node.
fn no_target_reason(fault: &Fault) -> &'static str {
    let spare = fault.selectors().any(|selector| selector == "spare");
    if spare { "no spare is left" } else { "no node is in that role" }
}

/// A fault that has been injected and has not yet ended.
pub(crate) trait ActiveFault {
    /// Handles an alarm that the fault set earlier. Returns true if the fault is now finished.
    fn on_alarm(&mut self, _alarm: u32, _cx: &mut FaultContext<'_>) -> bool {
        false
    }

    /// Undoes the fault's effects.
    fn end(&mut self, cx: &mut FaultContext<'_>);
}

/// The context passed to a fault when it is injected, handles an alarm or ends.
pub(crate) struct FaultContext<'a> {
    pub(crate) system: &'a mut dyn System,
    pub(crate) operator: &'a mut Operator,
    pub(crate) slowdowns: &'a mut ActiveSlowdowns,
    /// The fault's index in the plan, which identifies its effects in the system.
    pub(crate) fault_index: u32,
    pub(crate) name: &'a str,
    pub(crate) kind: &'static str,
    /// The hash of the fault's name, as recorded in the digest.
    pub(crate) id: u64,
    /// The fault's start or end event, recorded as the cause of its current effects.
    pub(crate) cause: EventId,
    /// The latest time at which the fault ends.
    pub(crate) until: Time,
    /// The random stream for choosing targets.
    pub(crate) target_stream: &'a mut Stream,
    /// The random stream for the fault's parameters, such as durations and slowdown factors.
    pub(crate) effect_stream: &'a mut Stream,
}

impl FaultContext<'_> {
    /// Schedules a call to [`ActiveFault::on_alarm`] after the given delay.
    pub(crate) fn set_alarm(&mut self, after: Span, alarm: u32) {
        let at = self.system.now() + after;
        self.system.schedule(at, Alarm::GoOn { fault: self.fault_index, alarm });
    }

    /// Emits an event recording that the fault has entered a new phase.
    pub(crate) fn record_phase_change(&mut self, description: fmt::Arguments<'_>) {
        let name = NameSuffix { name: self.name, kind: self.kind };
        let text = format_args!("{} turns: {description}{name}", self.kind);
        self.system.emit(EventKind::Turn { fault: self.fault_index }, self.cause, self.id, text);
    }
}

/// Nodes that a fault keeps down or paused until it ends.
struct HeldNodes(Vec<NodeId>);

impl ActiveFault for HeldNodes {
    fn end(&mut self, cx: &mut FaultContext<'_>) {
        for node in &self.0 {
            cx.system.release(*node, cx.fault_index, cx.cause);
        }
    }
}
