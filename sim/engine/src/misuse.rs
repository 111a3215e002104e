//! Panics in squall's code that report a mistake of its caller, such as a mark that the protocol
//! does not declare.
//!
//! Such a panic is a violation. Any other panic in squall's source files is a bug in squall. The
//! panic hook of `squall-explore` tells them apart with [`blame`].

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, Location, catch_unwind};

/// Who is responsible for a panic in squall's code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Blame {
    /// The protocol under test.
    Protocol,
    /// The code in this source file, which may be one of squall's.
    Caller(&'static str),
    /// Squall, which was planning a run. The message names the scenario and the seed.
    Planner,
}

thread_local! {
    static BLAME: Cell<Option<Blame>> = const { Cell::new(None) };
}

/// Who is responsible if this thread panics now; `None`: the code that panics.
#[must_use]
pub fn blame() -> Option<Blame> {
    BLAME.get()
}

/// Runs `check`, which panics only if the protocol has made a mistake.
#[inline]
pub fn blame_protocol<T>(check: impl FnOnce() -> T) -> T {
    with(Blame::Protocol, check)
}

/// Runs `check`, which panics only if the caller has made a mistake. For `#[track_caller]`
/// functions that squall calls too.
#[inline]
#[track_caller]
pub(crate) fn blame_caller<T>(check: impl FnOnce() -> T) -> T {
    with(Blame::Caller(Location::caller().file()), check)
}

/// Runs `draw`, which calls no code of the protocol. If it panics, so does this, with the scenario
/// and the seed in the message.
pub(crate) fn blame_planner<T>(scenario: &str, seed: u64, draw: impl FnOnce() -> T) -> T {
    catch_unwind(AssertUnwindSafe(draw)).unwrap_or_else(|payload| {
        let message = payload.downcast_ref::<String>().map(String::as_str);
        let message = message.or(payload.downcast_ref::<&str>().copied()).unwrap_or("no message");
        with(Blame::Planner, || panic!("squall cannot plan {scenario}, seed {seed}: {message}"))
    })
}

#[inline]
fn with<T>(blame: Blame, check: impl FnOnce() -> T) -> T {
    struct Restore(Option<Blame>);
    impl Drop for Restore {
        #[inline]
        fn drop(&mut self) {
            BLAME.set(self.0);
        }
    }
    let _restore = Restore(BLAME.replace(Some(blame)));
    check()
}
