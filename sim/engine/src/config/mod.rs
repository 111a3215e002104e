//! The inputs of a run: scenario files, their validation, and the plans made from them.

pub(crate) mod consistency;
pub mod derived;
pub mod plan;
pub mod scenario;
