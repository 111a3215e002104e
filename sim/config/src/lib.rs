//! The typed configuration of real programs, and the translation of Compose projects into it.
//!
//! This crate is internal to squall. Only the items that `squall-programs` re-exports are stable.
//! It is never optimised, so a function that runs for each event needs `#[inline]`.

#![allow(missing_docs, reason = "most items are public only for the other crates of squall")]

#[cfg(feature = "api")]
pub mod api;
pub mod compose;
pub mod maelstrom;
pub mod programs;
pub mod role_names;
pub mod toml;
pub mod yaml;
