//! Reads the CPU time of the calling thread.

use std::time::Duration;

/// Returns the user and system time that the calling thread has used.
#[cfg(all(any(target_os = "linux", target_os = "macos"), target_pointer_width = "64"))]
#[expect(
    unsafe_code,
    reason = "std has no API for CPU time, and one call does not justify a crate"
)]
pub(super) fn thread_cpu_time() -> Option<Duration> {
    use std::ffi::c_int;

    #[repr(C)]
    struct Timespec {
        seconds: i64,
        nanoseconds: i64,
    }
    const CLOCK_THREAD_CPUTIME_ID: c_int = if cfg!(target_os = "linux") { 3 } else { 16 };
    unsafe extern "C" {
        fn clock_gettime(clock: c_int, time: *mut Timespec) -> c_int;
    }

    let mut time = Timespec { seconds: 0, nanoseconds: 0 };
    // SAFETY: `Timespec` has the layout of `struct timespec` on these targets, and the call only
    // writes to it.
    if unsafe { clock_gettime(CLOCK_THREAD_CPUTIME_ID, &raw mut time) } != 0 {
        return None;
    }
    Some(Duration::new(time.seconds.try_into().ok()?, time.nanoseconds.try_into().ok()?))
}

/// Returns `None`, because this target has no supported CPU clock.
#[cfg(not(all(any(target_os = "linux", target_os = "macos"), target_pointer_width = "64")))]
pub(super) fn thread_cpu_time() -> Option<Duration> {
    None
}
