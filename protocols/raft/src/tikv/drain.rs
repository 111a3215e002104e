//! Passes the library's `slog` records to squall.

use slog::{Drain, KV, Key, Never, OwnedKVList, Record, Serializer};
use squall::logs::{self, Level};
use std::fmt;

pub(super) struct SquallDrain;

impl Drain for SquallDrain {
    type Ok = ();
    type Err = Never;

    fn log(&self, record: &Record<'_>, _: &OwnedKVList) -> Result<(), Never> {
        let level = match record.level() {
            slog::Level::Critical | slog::Level::Error => Level::Error,
            slog::Level::Warning => Level::Warn,
            slog::Level::Info => Level::Info,
            slog::Level::Debug => Level::Debug,
            slog::Level::Trace => Level::Trace,
        };
        logs::record(level, record.module(), &RecordText(record));
        Ok(())
    }
}

/// Displays a record's message, followed by its key-value pairs.
struct RecordText<'a, 'r>(&'a Record<'r>);

impl fmt::Display for RecordText<'_, '_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_fmt(*self.0.msg())?;
        self.0.kv().serialize(self.0, &mut PairWriter(f)).map_err(|_| fmt::Error)
    }
}

struct PairWriter<'a, 'f>(&'a mut fmt::Formatter<'f>);

impl Serializer for PairWriter<'_, '_> {
    fn emit_arguments(&mut self, key: Key, value: &fmt::Arguments<'_>) -> slog::Result {
        Ok(write!(self.0, " {key}={value}")?)
    }
}
