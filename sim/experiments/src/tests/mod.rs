//! Tests the experiments against services that exist only in memory.

mod excuses;
mod masks;
mod memory;
mod services;
mod transcript;
mod verdicts;
