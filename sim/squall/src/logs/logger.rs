//! Connects the `log` crate to the runs whose logs are read.
//!
//! `log` has one global logger, which cannot be replaced. squall installs its own as late as
//! possible, and raises the global maximum level only while such a run is in progress.

use super::{Level, LogFilter, lock};
use log::kv::{self, VisitSource};
use log::{LevelFilter, Log, Metadata, Record, SetLoggerError};
use squall_engine::logs;
use std::cell::Cell;
use std::fmt;
use std::sync::{Mutex, OnceLock};

static USER_LOGGER: OnceLock<Box<dyn Log>> = OnceLock::new();
static STATE: Mutex<State> =
    Mutex::new(State { is_installed: false, user_level: LevelFilter::Off, runs: Vec::new() });

struct State {
    is_installed: bool,
    /// The maximum level to restore after the last of `runs`.
    user_level: LevelFilter,
    /// The maximum level of each connected run.
    runs: Vec<LevelFilter>,
}

impl State {
    fn install(&mut self) -> Result<(), SetLoggerError> {
        if !self.is_installed {
            log::set_logger(&RunLogger)?;
            self.is_installed = true;
        }
        Ok(())
    }

    /// Returns the maximum level that would apply without any connected run.
    fn user_level(&self) -> LevelFilter {
        if self.runs.is_empty() { log::max_level() } else { self.user_level }
    }

    fn update_max_level(&self) {
        log::set_max_level(self.runs.iter().copied().fold(self.user_level, Ord::max));
    }
}

/// Installs `logger` as the global logger and sets the maximum level, while squall still receives
/// the records of its runs. Unlike [`log::set_logger`], this works before and after any run.
///
/// ```
/// struct Stamped;
///
/// impl log::Log for Stamped {
///     fn enabled(&self, _: &log::Metadata<'_>) -> bool { true }
///     fn flush(&self) {}
///     fn log(&self, record: &log::Record<'_>) {
///         if let Some(current) = squall::current() {
///             println!("{current} {}", record.args());
///         }
///     }
/// }
///
/// squall::logs::set_logger(Stamped, log::LevelFilter::Info).unwrap();
/// ```
///
/// # Errors
/// Returns an error if a logger was already installed, with this function or with `log`'s own.
pub fn set_logger(logger: impl Log + 'static, level: LevelFilter) -> Result<(), SetLoggerError> {
    let mut state = lock(&STATE);
    state.install()?;
    if USER_LOGGER.set(Box::new(logger)).is_err() {
        drop(state);
        // A second installation is the only way to obtain the error value.
        return log::set_logger(&RunLogger);
    }
    state.user_level = level;
    state.update_max_level();
    Ok(())
}

/// Keeps the global maximum level high enough for one run.
pub(super) struct Connection(LevelFilter);

/// Returns `None` if another logger is installed. That logger and its level are left alone.
pub(super) fn connect(filter: &LogFilter) -> Option<Connection> {
    let mut state = lock(&STATE);
    if state.install().is_err() {
        warn_of_other_logger();
        return None;
    }
    let mut levels = log::Level::iter();
    let level = levels.find(|level| Some(to_level(*level)) == filter.max_level());
    let level = level.map_or(LevelFilter::Off, |level| level.to_level_filter());
    state.user_level = state.user_level();
    state.runs.push(level);
    state.update_max_level();
    Some(Connection(level))
}

impl Drop for Connection {
    fn drop(&mut self) {
        let mut state = lock(&STATE);
        if let Some(index) = state.runs.iter().position(|level| *level == self.0) {
            state.runs.swap_remove(index);
        }
        state.update_max_level();
    }
}

/// Warns once per thread, because each test has its own thread and its own captured output.
fn warn_of_other_logger() {
    thread_local! {
        static HAS_WARNED: Cell<bool> = const { Cell::new(false) };
    }
    if !HAS_WARNED.replace(true) {
        eprintln!(
            "squall: `log` records go to another global logger, so the trace may lack them; \
             install that logger with `squall::logs::set_logger`"
        );
    }
}

/// The global logger. It passes each record to the run on this thread and to the user's logger.
struct RunLogger;

impl Log for RunLogger {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        logs::enabled(to_level(metadata.level()), metadata.target())
            || user_logger(metadata.level()).is_some_and(|logger| logger.enabled(metadata))
    }

    fn log(&self, record: &Record<'_>) {
        let level = to_level(record.level());
        if logs::enabled(level, record.target()) && !is_copy_from_tracing(record) {
            logs::record(level, record.target(), &RecordText(record));
        }
        if let Some(logger) = user_logger(record.level()) {
            // The user's logger may forward the record to `tracing`, which would record it again.
            logs::muted(|| logger.log(record));
        }
    }

    fn flush(&self) {
        if let Some(logger) = USER_LOGGER.get() {
            logger.flush();
        }
    }
}

/// Returns the user's logger, unless `level` is enabled only for the sake of a run.
fn user_logger(level: log::Level) -> Option<&'static dyn Log> {
    let logger = USER_LOGGER.get()?;
    (level <= lock(&STATE).user_level()).then_some(logger.as_ref())
}

/// Returns true for the copy of an event that `tracing` logs if its feature `log-always` is on.
#[cfg(feature = "tracing")]
fn is_copy_from_tracing(record: &Record<'_>) -> bool {
    let location = record.file().zip(record.line());
    location.is_some_and(|(file, line)| super::subscriber::has_callsite_at(file, line))
}

#[cfg(not(feature = "tracing"))]
fn is_copy_from_tracing(_: &Record<'_>) -> bool {
    false
}

fn to_level(level: log::Level) -> Level {
    match level {
        log::Level::Error => Level::Error,
        log::Level::Warn => Level::Warn,
        log::Level::Info => Level::Info,
        log::Level::Debug => Level::Debug,
        log::Level::Trace => Level::Trace,
    }
}

/// Displays a record's message, followed by its key-value pairs.
struct RecordText<'a, 'r>(&'a Record<'r>);

impl fmt::Display for RecordText<'_, '_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_fmt(*self.0.args())?;
        self.0.key_values().visit(&mut PairWriter(f)).map_err(|_| fmt::Error)
    }
}

struct PairWriter<'a, 'f>(&'a mut fmt::Formatter<'f>);

impl<'kvs> VisitSource<'kvs> for PairWriter<'_, '_> {
    fn visit_pair(&mut self, key: kv::Key<'kvs>, value: kv::Value<'kvs>) -> Result<(), kv::Error> {
        Ok(write!(self.0, " {key}={value:?}")?)
    }
}
