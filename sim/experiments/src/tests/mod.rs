//! Tests the experiments against services that exist only in memory.

mod ages;
mod background;
mod databases;
mod excuses;
mod masks;
mod memory;
mod panics;
mod revised;
mod search;
mod services;
mod transactions;
mod transcript;
mod verdicts;
