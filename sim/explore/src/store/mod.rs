//! Reads and writes the files that describe a run: repros and traces.

pub(crate) mod decimal;
pub mod files;
pub(crate) mod json;
#[doc(hidden)]
pub mod legacy_classes;
pub mod repro;
pub mod trace_file;
