//! Tests of log records, `squall::current` and assertions with values.

mod commands;
mod context;
mod fixture;
mod records;
