//! Catches panics and attributes them to either the protocol or squall.
//!
//! A protocol panic during a run is a violation. It is recorded with its location and is not
//! printed. A panic in squall's own source files is an [`InternalError`], unless it reports a
//! misuse of squall's API. A panic outside a run is printed as usual.

mod internal;
pub(crate) mod sources;

pub use internal::{InternalError, catch_internal, with_context};

#[doc(hidden)]
pub use crate::compat::panics::*;

use squall_engine::misuse::{Blame, blame};
use squall_engine::plan::Plan;
use squall_engine::teardown::follows_failure;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::io::Write;
use std::panic::{
    AssertUnwindSafe, PanicHookInfo, catch_unwind, resume_unwind, set_hook, take_hook,
};
use std::sync::Once;

/// The standard library's panic message when a destructor panics during unwinding. The process
/// aborts right afterwards.
const DOUBLE_PANIC_MESSAGE: &str = "panic in a destructor during cleanup";

thread_local! {
    /// The panics recorded during this thread's current run, or `None` outside a run.
    static RUN_PANICS: RefCell<Option<RunPanics>> = const { RefCell::new(None) };
    /// The most recent panic that occurred outside a run.
    static LAST_PANIC_OUTSIDE_RUN: Cell<Option<PanicRecord>> = const { Cell::new(None) };
}

#[derive(Default)]
struct RunPanics {
    first: Option<PanicRecord>,
    last: Option<PanicRecord>,
    /// The last panic of a destructor that ran after another failure, which is reported instead.
    discarded: Option<PanicRecord>,
}

/// A panic recorded by the panic hook.
#[derive(Clone)]
struct PanicRecord {
    panic: CaughtPanic,
    is_internal: bool,
    /// Whether the panic message already includes the scenario and seed.
    includes_run_name: bool,
}

impl PanicRecord {
    fn from_hook_info(info: &PanicHookInfo<'_>) -> PanicRecord {
        let location = info.location().map(ToString::to_string).unwrap_or_default();
        let is_internal = match blame() {
            None => sources::is_squall_source(&location),
            Some(Blame::Caller(file)) => sources::is_squall_source(file),
            Some(Blame::Planner) => true,
            Some(_) => false,
        };
        let includes_run_name = blame() == Some(Blame::Planner);
        PanicRecord {
            panic: CaughtPanic { place: location, words: payload_message(info.payload()) },
            is_internal,
            includes_run_name,
        }
    }
}

/// The location and message of a caught panic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CaughtPanic {
    /// The source location of the panic, such as `protocols/src/raft/log.rs:41:9`.
    pub place: String,
    /// The panic message.
    pub words: String,
}

impl CaughtPanic {
    /// Returns true if the panic originated in squall's source code rather than a protocol's.
    #[must_use]
    pub fn is_internal(&self) -> bool {
        sources::is_squall_source(&self.place)
    }
}

fn install_panic_hook() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous_hook = take_hook();
        set_hook(Box::new(move |panic| {
            let record = PanicRecord::from_hook_info(panic);
            if !record_run_panic(&record) {
                LAST_PANIC_OUTSIDE_RUN.set(Some(record));
                previous_hook(panic);
            }
        }));
    });
}

/// Runs a whole program and catches any panic that ends it. The panic is still printed as usual.
///
/// # Errors
/// Returns the panic if `program` panicked.
pub fn catch_panic<T>(program: impl FnOnce() -> T) -> Result<T, CaughtPanic> {
    install_panic_hook();
    let done = catch_unwind(AssertUnwindSafe(program));
    done.map_err(|payload| {
        let message = payload_message(&*payload);
        LAST_PANIC_OUTSIDE_RUN
            .take()
            .map_or(CaughtPanic { place: String::new(), words: message }, |record| record.panic)
    })
}

/// Runs protocol code without printing its panics. Returns the result (`None` if `run` panicked)
/// and the last panic that occurred, if any.
pub fn catch_silently<T>(run: impl FnOnce() -> T) -> (Option<T>, Option<CaughtPanic>) {
    let (done, panics) = record_panics(run);
    (done.ok(), panics.last.map(|record| record.panic))
}

fn record_panics<T>(run: impl FnOnce() -> T) -> (std::thread::Result<T>, RunPanics) {
    install_panic_hook();
    RUN_PANICS.set(Some(RunPanics::default()));
    let done = catch_unwind(AssertUnwindSafe(run));
    (done, RUN_PANICS.take().unwrap_or_default())
}

/// Like [`catch_silently`] for a run of `plan`, but returns an error if squall itself panicked.
pub(crate) fn guard_run<T>(
    plan: &Plan,
    run: impl FnOnce() -> T,
) -> Result<(Option<T>, Option<CaughtPanic>), InternalError> {
    internal::set_last_run(plan);
    let (done, RunPanics { first, last, .. }) = record_panics(run);
    let done = match done.map_err(|payload| payload.downcast::<InternalError>()) {
        Ok(value) => Some(value),
        Err(Ok(error)) => return Err(*error),
        Err(Err(_)) => None,
    };
    // Ignore a non-fatal internal panic that follows a protocol panic, since the protocol panic
    // probably caused it.
    let fatal = if done.is_none() { last.clone() } else { None };
    if let Some(PanicRecord { panic, .. }) =
        first.into_iter().chain(fatal).find(|record| record.is_internal)
    {
        return Err(InternalError::new(plan, panic.place, panic.words));
    }
    Ok((done, last.map(|record| record.panic)))
}

/// Records a protocol panic that occurred in the worker process executing this thread's run.
pub(crate) fn record_worker_panic(location: String) {
    record_run_panic(&PanicRecord {
        panic: CaughtPanic { place: location, words: String::new() },
        is_internal: false,
        includes_run_name: false,
    });
}

/// Rethrows an internal error from the worker process executing this thread's run.
pub(crate) fn rethrow_worker_error(error: InternalError) -> ! {
    if RUN_PANICS.with_borrow(Option::is_some) {
        resume_unwind(Box::new(error));
    }
    error.raise()
}

/// Returns the most recent panic in this thread's current run.
pub(crate) fn last_run_panic() -> Option<CaughtPanic> {
    RUN_PANICS.with_borrow(|running| Some(running.as_ref()?.last.clone()?.panic))
}

/// Extracts the message from a panic payload.
#[must_use]
pub fn payload_message(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| payload.downcast_ref::<&str>().copied());
    text.unwrap_or("no message").to_string()
}

/// Records a panic for the current run. Returns false if no run is in progress.
fn record_run_panic(record: &PanicRecord) -> bool {
    if record.panic.words == DOUBLE_PANIC_MESSAGE {
        return report_double_panic();
    }
    RUN_PANICS.with_borrow_mut(|running| {
        let Some(panics) = running else { return false };
        if follows_failure() {
            panics.discarded = Some(record.clone());
            return true;
        }
        panics.first.get_or_insert_with(|| record.clone());
        panics.last = Some(record.clone());
        true
    })
}

/// Prints the protocol panic that is about to abort the process. Returns false if no run is in
/// progress.
fn report_double_panic() -> bool {
    let discarded = RUN_PANICS.with_borrow(|panics| panics.as_ref()?.discarded.clone());
    let discarded = discarded.filter(|_| follows_failure()).map(|record| record.panic);
    let Some(CaughtPanic { place: location, words: message }) = discarded.or_else(last_run_panic)
    else {
        return false;
    };
    let run = internal::take_last_run().map(|run| format!("{run}: ")).unwrap_or_default();
    let text = format!(
        "squall: {run}the protocol panicked at {location} while a panic was being handled: \
         {message}\nsquall: Rust aborts when a destructor panics during unwinding\n"
    );
    // The test runner would capture `eprintln!`, and the abort would discard what it captured.
    let _ = std::io::stderr().write_all(text.as_bytes());
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn catch_silently_records_panic_location_and_message() {
        let (done, panicked) = catch_silently(|| panic!("no {}", 7));
        let CaughtPanic { place: location, words: message } = panicked.expect("it panicked");
        assert_eq!((done, message.as_str()), (None::<()>, "no 7"));
        assert!(location.starts_with("sim/explore/src/exec/panics/mod.rs:"), "{location}");
        assert_eq!((catch_silently(|| 3), last_run_panic()), ((Some(3), None), None));
    }
}
