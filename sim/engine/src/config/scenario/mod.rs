//! Scenario files: parsing, typed tables, validation and per-seed variation.

pub mod bound;
pub mod budget;
mod derived;
pub mod document;
pub mod error;
pub mod protocol_info;
pub mod roster;
pub mod schema;
pub mod tables;
pub mod target;
pub mod validate;

mod deserialize;
pub(crate) mod field_test;
pub(crate) mod forms;
mod path;
pub(crate) mod ranges;
pub(crate) mod tree;
mod trigger;
mod vary;

pub use crate::base::warning_codes::{Severity, Waiver};
pub use document::{CELLS_MAX, Document, GridCell};
pub use error::{Position, ScenarioError};
pub use protocol_info::ProtocolInfo;
pub use roster::Roster;
pub use tables::Scenario;
pub use validate::validate;
pub(crate) use validate::validate_plan;

#[doc(hidden)]
pub use crate::compat::scenario::*;

/// Fault definitions: the kind, start time, targets and duration of each fault.
pub mod fault {
    pub use super::target::Target;
    pub use super::trigger::{HANDLER_EVENTS, Point, Trigger};
    #[doc(hidden)]
    pub use crate::compat::scenario_fault::*;
    pub use crate::faults::kinds::{
        AddedKeys, Address, AtSite, BeforeSync, Chance, ClientSide, Clock, Clog, Connection,
        ConnectionAction, Crash, Damage, DamageAction, Degrade, Direction, Disk, Dns, Exhaust,
        Fault, FaultKind, FaultSpec, Hold, Join, KindSpec, Lag, LinkEndpoints, Membership,
        Partition, Pause, Restart, Rollout, Shape, Slow, Stall, Strobe, SyscallClass, ThreadStall,
        Unsynced, Wipe, assign_default_names,
    };
}
