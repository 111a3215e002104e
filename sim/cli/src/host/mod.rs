//! The CLI's interface to the host process: standard streams, exit codes and signals.

pub(crate) mod color;
pub(crate) mod console;
pub(crate) mod exit;
pub(crate) mod invocation;
pub(crate) mod node_names;
pub(crate) mod paths;
pub(crate) mod signals;
pub(crate) mod slow_build;
