//! Formats results for the terminal and as JSON.

mod checked_measure;
pub(crate) mod event_log;
pub(crate) mod formatting;
pub(crate) mod ingredients;
pub(crate) mod json;
pub(crate) mod observations;
mod phases;
pub(crate) mod program_logs;
pub(crate) mod shrink_summary;
pub(crate) mod space_time;
pub(crate) mod table;
pub(crate) mod tally;
pub(crate) mod verdict;
