//! Sends the requests and the reads of an experiment inside a run.

pub(crate) mod caller;
pub(crate) mod control_plans;
pub(crate) mod pages;
pub(crate) mod references;
pub(crate) mod script;
pub(crate) mod system;
pub(crate) mod waits;
mod warming;
pub(crate) mod watching;
