//! Formats node ids, durations and times for people: `broker2` instead of `n3`, and `646ms` instead
//! of `Span(645922815)`.
//!
//! Invariant: protocol code that can affect a run always gets the *plain* text of a value, because
//! it may put that text into data. People get the *readable* text in one of two ways:
//!
//! * Text that the kernel formats for an observer is formatted inside [`with_names`].
//! * Text that a callback has already formatted goes through [`substitute`], which replaces the
//!   values that were formatted since [`begin_callback`].
//!
//! Neither adds to the log of formatted values, so a message is the same with and without a reader.

mod substitution;
mod value;

pub(crate) use substitution::{substitute, substitute_in_cause};
pub(crate) use value::{Value, format_span};

use crate::base::ids::NodeId;
use std::cell::{Cell, RefCell};
use std::fmt::{self, Display, Write};
use std::rc::Rc;

/// The names of a run's participants.
pub(crate) trait Names {
    fn name(&self, id: NodeId) -> String;
    fn is_name(&self, text: &str) -> bool;
}

/// How values are formatted on this thread.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    /// Values are plain, and are logged for [`substitute`].
    Logged,
    /// Values are plain, and are not logged.
    Unlogged,
    Readable,
}

/// Number of values that the log holds. Later values overwrite the oldest.
const LOG_CAPACITY: usize = 4096;

thread_local! {
    static MODE: Cell<Mode> = const { Cell::new(Mode::Logged) };
    /// The names that are in use while text or a view is built for an observer.
    static NAMES: RefCell<Option<Rc<dyn Names>>> = const { RefCell::new(None) };
    static LOG: RefCell<Vec<Value>> = const { RefCell::new(Vec::new()) };
    /// Number of values that the current callback has logged. Later entries of `LOG` are stale.
    static LOGGED: Cell<usize> = const { Cell::new(0) };
    /// Number of values that were ever formatted readably.
    static READABLE_COUNT: Cell<u64> = const { Cell::new(0) };
}

/// Forgets the values that earlier callbacks formatted.
#[inline(always)]
pub(crate) fn begin_callback() {
    LOGGED.set(0);
}

/// Called by the formatter of `value`. Writes the readable text if an observer is the audience.
/// Otherwise returns `None`, and the caller writes the plain text.
pub(crate) fn intercept(value: Value, f: &mut fmt::Formatter<'_>) -> Option<fmt::Result> {
    match MODE.get() {
        Mode::Logged => log(value),
        Mode::Unlogged => {}
        Mode::Readable => {
            let names = current_names()?;
            READABLE_COUNT.set(READABLE_COUNT.get() + 1);
            return Some(f.pad(&value.readable(&*names, value::DEFAULT_DIGITS)));
        }
    }
    None
}

/// Returns true if the value being formatted is for display to people. Counts the calls that return
/// true, so that the kernel knows when it must also format the value as plain text.
#[must_use]
pub fn is_for_people() -> bool {
    let is_readable = MODE.get() == Mode::Readable;
    READABLE_COUNT.set(READABLE_COUNT.get() + u64::from(is_readable));
    is_readable
}

fn log(value: Value) {
    // The log is gone if a thread-local destructor formats a value.
    let _ = LOG.try_with(|log| {
        let (mut log, count) = (log.borrow_mut(), LOGGED.get());
        match log.get_mut(count % LOG_CAPACITY) {
            Some(entry) => *entry = value,
            None => log.push(value),
        }
        LOGGED.set(count + 1);
    });
}

/// Returns the values that the current callback has formatted.
fn logged_values() -> Vec<Value> {
    let count = LOGGED.get().min(LOG_CAPACITY);
    LOG.try_with(|log| log.borrow()[..count].to_vec()).unwrap_or_default()
}

fn current_names() -> Option<Rc<dyn Names>> {
    NAMES.try_with(|names| names.borrow().clone()).ok().flatten()
}

/// Restores the previous mode and names when dropped, even if protocol code panics.
struct Scope(Mode, Option<Rc<dyn Names>>);

impl Scope {
    fn enter(mode: Mode, names: Option<&Rc<dyn Names>>) -> Scope {
        Scope(MODE.replace(mode), NAMES.replace(names.cloned()))
    }
}

impl Drop for Scope {
    fn drop(&mut self) {
        MODE.set(self.0);
        NAMES.set(self.1.take());
    }
}

/// Runs `format`, in which all values are readable. Its result must not affect the run.
pub(crate) fn with_names<T>(names: &Rc<dyn Names>, format: impl FnOnce() -> T) -> T {
    squall_check::markup::IS_FOR_PEOPLE.get_or_init(|| is_for_people);
    let _scope = Scope::enter(Mode::Readable, Some(names));
    format()
}

/// Like [`with_names`], but also returns whether any value was formatted readably.
pub(crate) fn with_names_tracked<T>(
    names: &Rc<dyn Names>,
    format: impl FnOnce() -> T,
) -> (T, bool) {
    let before = READABLE_COUNT.get();
    (with_names(names, format), READABLE_COUNT.get() != before)
}

/// Runs `format`, in which all values are plain and are not logged.
pub(crate) fn unlogged<T>(format: impl FnOnce() -> T) -> T {
    let _scope = Scope::enter(Mode::Unlogged, None);
    format()
}

/// Formats text that the running callback passes to an observer, such as a note. Values are
/// readable both if `text` formats them now, and if the callback has formatted them into a string.
pub(crate) fn format_for_observer(names: &Rc<dyn Names>, text: &dyn Display) -> String {
    let (text, has_names) = with_names_tracked(names, || text.to_string());
    substitution::substitute_in_mixed(&**names, text, has_names)
}

/// Runs a node's `view` for an observer. Only the text of the fields is readable: the callback
/// itself gets plain text, since it may use that to look up the node's data.
pub(crate) fn with_readable_fields<T>(names: &Rc<dyn Names>, view: impl FnOnce() -> T) -> T {
    let _scope = Scope::enter(Mode::Logged, Some(names));
    view()
}

/// Appends the value of a view's field to `text`.
pub(crate) fn write_field(text: &mut String, value: &dyn Display) -> fmt::Result {
    let Some(names) = current_names() else { return write!(text, "{value}") };
    let start = text.len();
    let (written, has_names) = with_names_tracked(&names, || write!(text, "{value}"));
    if LOGGED.get() > 0 {
        let field = text.split_off(start);
        text.push_str(&substitution::substitute_in_mixed(&*names, field, has_names));
    }
    written
}
