//! Replaces functions of libc, so that the code of a node sees simulated time and randomness. On
//! other threads, and outside a node, each function calls libc's own.
//!
//! tokio passes the time until its next timer to `epoll_wait`, which is how a node's idleness and
//! its deadline become known without an unstable API.

use std::cell::{Cell, RefCell};
use std::task::Waker;

#[cfg(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64"))]
mod glibc;

/// What a node's code gets from the system.
#[derive(Clone, Copy)]
pub(crate) struct Ambient {
    /// The clocks, in nanoseconds.
    pub(crate) monotonic: u64,
    pub(crate) wall: u64,
    /// The state of the generator behind `getrandom`.
    pub(crate) random: u64,
}

thread_local! {
    /// Set while the code of a node runs. It has no destructor, so it can always be read.
    pub(crate) static AMBIENT: Cell<Option<Ambient>> = const { Cell::new(None) };
    /// The timeout in milliseconds of the latest `epoll_wait`, which is negative for none.
    pub(crate) static PARKED: Cell<Option<i32>> = const { Cell::new(None) };
    /// The future that `epoll_wait` wakes.
    pub(crate) static ON_PARK: RefCell<Option<Waker>> = const { RefCell::new(None) };
}

/// Panics on a system whose functions are not replaced.
#[track_caller]
pub(crate) fn require_support() {
    if !cfg!(all(target_os = "linux", target_env = "gnu", target_pointer_width = "64")) {
        panic!(
            "squall-tokio needs 64-bit Linux with glibc, whose clock and random numbers it \
             replaces; run this test in a Linux container or virtual machine"
        );
    }
}
