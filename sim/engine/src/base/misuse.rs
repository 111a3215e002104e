//! Identifies panics that are caused by misuse of squall's API, such as recording a mark that the
//! protocol does not declare.
//!
//! Such a panic is a violation. Any other panic in squall's source files is a bug in squall. The
//! panic hook of `squall-explore` distinguishes the two with [`blame`].

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, Location, catch_unwind, resume_unwind};

/// The party responsible for a panic in squall's code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Blame {
    /// The protocol under test.
    Protocol,
    /// The calling code in the given source file, which may be part of squall.
    Caller(&'static str),
    /// Squall's planner. The panic message includes the scenario and the seed.
    Planner,
}

/// The unwind payload for an undeclared mark or measure. An ordinary panic would report a location
/// in squall's code, because the kernel detects the mistake after the handler has returned.
pub(crate) struct Undeclared(pub(crate) String);

impl Undeclared {
    #[cold]
    pub(crate) fn raise(name: &str, list: &str) -> ! {
        let message = format!("the protocol does not declare `{name}` in {list}");
        resume_unwind(Box::new(Undeclared(message)))
    }
}

thread_local! {
    static BLAME: Cell<Option<Blame>> = const { Cell::new(None) };
}

/// Returns the party to blame for a panic on this thread at this point. `None` means that the
/// panicking code itself is at fault.
#[must_use]
pub fn blame() -> Option<Blame> {
    BLAME.get()
}

/// Runs `check` and attributes any panic in it to the protocol.
#[inline]
pub fn blame_protocol<T>(check: impl FnOnce() -> T) -> T {
    with_blame(Blame::Protocol, check)
}

/// Runs `check` and attributes any panic in it to the caller. Intended for `#[track_caller]`
/// functions that squall itself also calls.
#[inline]
#[track_caller]
pub(crate) fn blame_caller<T>(check: impl FnOnce() -> T) -> T {
    with_blame(Blame::Caller(Location::caller().file()), check)
}

/// Runs `plan`, which must not call protocol code. A panic in `plan` is re-raised with the scenario
/// and the seed added to its message.
pub(crate) fn blame_planner<T>(scenario: &str, seed: u64, plan: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(plan)).unwrap_or_else(|payload| {
        let message = payload.downcast_ref::<String>().map(String::as_str);
        let message = message.or(payload.downcast_ref::<&str>().copied()).unwrap_or("no message");
        with_blame(Blame::Planner, || {
            panic!("squall cannot plan {scenario}, seed {seed}: {message}")
        })
    })
}

#[inline]
fn with_blame<T>(blame: Blame, check: impl FnOnce() -> T) -> T {
    struct BlameGuard(Option<Blame>);
    impl Drop for BlameGuard {
        #[inline]
        fn drop(&mut self) {
            BLAME.set(self.0);
        }
    }
    let _restore = BlameGuard(BLAME.replace(Some(blame)));
    check()
}
