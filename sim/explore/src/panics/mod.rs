//! Catches panics and attributes them to either the protocol or squall.
//!
//! A protocol panic during a run is a violation. It is recorded with its location and is not
//! printed. A panic in squall's own source files is an [`InternalError`], unless it reports a
//! misuse of squall's API. A panic outside a run is printed as usual.

mod internal;
mod sources;

pub use internal::{InternalError, catch_internal, with_context};

use squall_engine::misuse::{Blame, blame};
use squall_engine::plan::Plan;
use std::any::Any;
use std::cell::{Cell, RefCell};
use std::panic::{
    AssertUnwindSafe, PanicHookInfo, catch_unwind, resume_unwind, set_hook, take_hook,
};
use std::sync::Once;

/// The message that the standard library panics with before it aborts because a destructor panicked
/// during unwinding.
const LAST_WORDS: &str = "panic in a destructor during cleanup";

thread_local! {
    /// The panics recorded during this thread's current run, or `None` outside a run.
    static RUNNING: RefCell<Option<RunPanics>> = const { RefCell::new(None) };
    /// The most recent panic that occurred outside a run.
    static OUTSIDE: Cell<Option<Seen>> = const { Cell::new(None) };
}

#[derive(Default)]
struct RunPanics {
    first: Option<Seen>,
    last: Option<Seen>,
}

/// A panic recorded by the panic hook.
#[derive(Clone)]
struct Seen {
    panic: Panicked,
    is_internal: bool,
    /// Whether the panic message already includes the scenario and seed.
    names_its_run: bool,
}

impl Seen {
    fn of(info: &PanicHookInfo<'_>) -> Seen {
        let place = info.location().map(ToString::to_string).unwrap_or_default();
        let is_internal = match blame() {
            None => sources::is_of_squall(&place),
            Some(Blame::Caller(file)) => sources::is_of_squall(file),
            Some(Blame::Planner) => true,
            Some(_) => false,
        };
        let names_its_run = blame() == Some(Blame::Planner);
        Seen { panic: Panicked { place, words: words(info.payload()) }, is_internal, names_its_run }
    }
}

/// The location and message of a caught panic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Panicked {
    /// The source location of the panic, such as `protocols/src/raft/log.rs:41:9`.
    pub place: String,
    /// The panic message.
    pub words: String,
}

impl Panicked {
    /// Returns true if the panic originated in squall's source code rather than a protocol's.
    #[must_use]
    pub fn is_of_squall(&self) -> bool {
        sources::is_of_squall(&self.place)
    }
}

fn listen() {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let usual = take_hook();
        set_hook(Box::new(move |panic| {
            let seen = Seen::of(panic);
            if !keep(&seen) {
                OUTSIDE.set(Some(seen));
                usual(panic);
            }
        }));
    });
}

/// Runs a whole program and catches any panic that ends it. The panic is still printed as usual.
///
/// # Errors
/// Returns the panic if `program` panicked.
pub fn caught<T>(program: impl FnOnce() -> T) -> Result<T, Panicked> {
    listen();
    let done = catch_unwind(AssertUnwindSafe(program));
    done.map_err(|payload| {
        let words = words(&*payload);
        OUTSIDE.take().map_or(Panicked { place: String::new(), words }, |seen| seen.panic)
    })
}

/// Runs protocol code without printing its panics. Returns the result (`None` if `run` panicked)
/// and the last panic that occurred, if any.
pub fn quietly<T>(run: impl FnOnce() -> T) -> (Option<T>, Option<Panicked>) {
    let (done, panics) = record_panics(run);
    (done.ok(), panics.last.map(|seen| seen.panic))
}

fn record_panics<T>(run: impl FnOnce() -> T) -> (std::thread::Result<T>, RunPanics) {
    listen();
    RUNNING.set(Some(RunPanics::default()));
    let done = catch_unwind(AssertUnwindSafe(run));
    (done, RUNNING.take().unwrap_or_default())
}

/// Like [`catch_silently`] for a run of `plan`, but returns an error if squall itself panicked.
pub(crate) fn guard_run<T>(
    plan: &Plan,
    run: impl FnOnce() -> T,
) -> Result<(Option<T>, Option<Panicked>), InternalError> {
    internal::note_run(plan);
    let (done, RunPanics { first, last }) = record_panics(run);
    let done = match done.map_err(|payload| payload.downcast::<InternalError>()) {
        Ok(value) => Some(value),
        Err(Ok(error)) => return Err(*error),
        Err(Err(_)) => None,
    };
    // Ignore a non-fatal internal panic that follows a protocol panic, since the protocol panic
    // probably caused it.
    let fatal = if done.is_none() { last.clone() } else { None };
    if let Some(Seen { panic, .. }) = first.into_iter().chain(fatal).find(|seen| seen.is_internal) {
        return Err(InternalError::new(plan, panic.place, panic.words));
    }
    Ok((done, last.map(|seen| seen.panic)))
}

/// Records a protocol panic that occurred in the worker process executing this thread's run.
pub(crate) fn note(place: String) {
    keep(&Seen {
        panic: Panicked { place, words: String::new() },
        is_internal: false,
        names_its_run: false,
    });
}

/// Rethrows an internal error from the worker process executing this thread's run.
pub(crate) fn forward(error: InternalError) -> ! {
    if RUNNING.with_borrow(Option::is_some) {
        resume_unwind(Box::new(error));
    }
    error.raise()
}

/// Returns the most recent panic in this thread's current run.
pub(crate) fn last() -> Option<Panicked> {
    RUNNING.with_borrow(|running| Some(running.as_ref()?.last.clone()?.panic))
}

/// Extracts the message from a panic payload.
#[must_use]
pub fn words(payload: &(dyn Any + Send)) -> String {
    let text = payload.downcast_ref::<String>().map(String::as_str);
    let text = text.or_else(|| payload.downcast_ref::<&str>().copied());
    text.unwrap_or("no message").to_string()
}

/// Records a panic for the current run. Returns false if no run is in progress.
fn keep(seen: &Seen) -> bool {
    if seen.panic.words == LAST_WORDS {
        return end_process();
    }
    RUNNING.with_borrow_mut(|running| {
        let Some(panics) = running else { return false };
        panics.first.get_or_insert_with(|| seen.clone());
        panics.last = Some(seen.clone());
        true
    })
}

/// Prints the protocol panic that is about to abort the process. Returns false if no run is in
/// progress.
fn end_process() -> bool {
    let Some(Panicked { place, words }) = last() else { return false };
    eprintln!(
        "squall: the protocol panicked at {place} while a panic was being handled: {words}\nsquall: Rust aborts when a destructor panics during unwinding"
    );
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_panic_is_kept_with_its_place_and_words() {
        let (done, panicked) = quietly(|| panic!("no {}", 7));
        let Panicked { place, words } = panicked.expect("it panicked");
        assert_eq!((done, words.as_str()), (None::<()>, "no 7"));
        assert!(place.starts_with("sim/explore/src/panics/mod.rs:"), "{place}");
        assert_eq!((quietly(|| 3), last()), ((Some(3), None), None));
    }
}
