//! Tests the experiments against services that exist only in memory.

mod background;
mod databases;
mod excuses;
mod masks;
mod memory;
mod revised;
mod search;
mod services;
mod transcript;
mod verdicts;
