//! Compares a trial with its references.

pub(crate) mod amounts;
pub(crate) mod differences;
pub(crate) mod doubts;
pub(crate) mod facts;
pub(crate) mod gauges;
pub(crate) mod judge;
pub(crate) mod masks;
pub(crate) mod polls;
pub(crate) mod recorded_failure;
pub(crate) mod resource;
pub(crate) mod rows;
pub(crate) mod settling;
pub(crate) mod vacuity;
