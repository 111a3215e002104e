//! Collects the log records of nodes for the readers of a run.
//!
//! Invariant: a record is not an effect. It changes no digest, event id, effect count or verdict,
//! and it is formatted only if a reader wants it.

mod filter;
mod record;
mod store;
mod text;

pub use filter::{LogFilter, LogFilterError};
pub use record::{Level, LogRecord};
pub use store::LogStore;
pub(crate) use text::EscapeControls;
#[doc(hidden)]
pub use text::{format_guarded, muted};

use crate::api::current::{active_run, position};
use crate::base::ids::EventId;
use crate::base::readable::{self, Names};
use std::any::Any;
use std::collections::VecDeque;
use std::fmt::{self, Display};
use std::rc::Rc;
use std::sync::OnceLock;

/// The number of records that one event keeps. The latest are kept, because they are the closest
/// to a failure.
const RECORDS_PER_EVENT_MAX: usize = 1_000;

/// Returns true if [`record`] would keep a record with this level and target.
#[must_use]
pub fn enabled(level: Level, target: &str) -> bool {
    if position().is_none() || text::is_muted() {
        return false;
    }
    let Some(run) = active_run() else { return false };
    let logs = run.logs.borrow();
    logs.as_ref().is_some_and(|logs| logs.filter.enables(level, target))
}

/// Adds a log record to the event that the running node is handling. Does nothing, and does not
/// format `message`, if no node is running, no reader wants logs, or the filter rejects the record.
pub fn record(level: Level, target: &str, message: &dyn Display) {
    if !enabled(level, target) {
        return;
    }
    let (Some(position), Some(run)) = (position(), active_run()) else { return };
    let names: Rc<dyn Names> = run.roster.clone();
    let guarded = fmt::from_fn(|f| f.write_str(&format_guarded(message)));
    let message = readable::format_for_observer(&names, &guarded);
    let record = LogRecord::new(position, level, format_guarded(&target), message);
    if let Some(logs) = run.logs.borrow_mut().as_mut() {
        logs.push(record);
    }
}

/// Connects logging libraries to [`record`] on this thread, until the returned value is dropped.
#[doc(hidden)]
pub type Connect = fn(&LogFilter) -> Box<dyn Any>;

static CONNECT: OnceLock<Connect> = OnceLock::new();

/// Registers the function that is called at the start of each run whose logs are read. Only the
/// first call has an effect.
#[doc(hidden)]
pub fn register_libraries(connect: Connect) {
    CONNECT.get_or_init(|| connect);
}

/// Returns true if [`register_libraries`] has been called.
#[doc(hidden)]
#[must_use]
pub fn has_libraries() -> bool {
    CONNECT.get().is_some()
}

pub(crate) fn connect_libraries(filter: &LogFilter) -> Option<Box<dyn Any>> {
    CONNECT.get().map(|connect| connect(filter))
}

/// The log records of the current step.
#[derive(Debug)]
pub(crate) struct LogBuffer {
    filter: LogFilter,
    events: Vec<EventLogs>,
}

#[derive(Debug)]
struct EventLogs {
    event: EventId,
    records: VecDeque<LogRecord>,
    dropped: u64,
}

impl LogBuffer {
    pub(crate) fn new(filter: LogFilter) -> LogBuffer {
        LogBuffer { filter, events: Vec::new() }
    }

    fn push(&mut self, record: LogRecord) {
        let Some(logs) = self.events.last_mut().filter(|logs| logs.event == record.event) else {
            let event = record.event;
            self.events.push(EventLogs { event, records: VecDeque::from([record]), dropped: 0 });
            return;
        };
        if logs.records.len() == RECORDS_PER_EVENT_MAX {
            logs.records.pop_front();
            logs.dropped += 1;
        }
        logs.records.push_back(record);
    }

    /// Returns the records of `event`, preceded by a notice if some were dropped.
    pub(crate) fn records(&self, event: EventId) -> Vec<LogRecord> {
        let mut records = Vec::new();
        for logs in self.events.iter().filter(|logs| logs.event == event) {
            if logs.dropped > 0 {
                let reason = "an event keeps only its latest records";
                records.push(LogRecord::notice(logs.records[0].position(), logs.dropped, reason));
            }
            records.extend(logs.records.iter().cloned());
        }
        records
    }

    pub(crate) fn clear(&mut self) {
        self.events.clear();
    }
}
