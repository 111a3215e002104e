//! The interface between a protocol and the kernel: the traits that a protocol implements, and the
//! contexts, effects and events through which it acts.

pub(crate) mod assertion;
pub(crate) mod assumption;
pub mod crash_points;
pub mod current;
pub mod decider;
pub mod effect;
pub mod embedding;
pub mod event;
pub mod fault_points;
pub mod harness;
pub mod host;
pub mod inspection;
pub mod logs;
pub mod machine;
pub mod monitor;
pub mod node;
pub(crate) mod node_env;
#[doc(hidden)]
pub mod processes;
pub mod protocol;
pub(crate) mod script;
pub(crate) mod side_channel;
mod witness_log;
