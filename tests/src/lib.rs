//! Shared helpers for squall's end-to-end tests.

pub mod workspace;
