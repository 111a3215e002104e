//! The replaced functions. The executable's definitions take precedence over those of glibc.
//!
//! A variadic function is declared with its longest list of arguments, which has the same calling
//! convention on 64-bit Linux. Every caller upholds the contract of glibc's function.

#![expect(unsafe_code, reason = "these functions have the signatures of libc")]

use super::{AMBIENT, Ambient, ON_PARK, PARKED};
use crate::current;
use libc::{c_char, c_int, c_long, c_uint, c_void};
use std::cell::Cell;
use std::ffi::CStr;
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};

/// Calls glibc's definition of a function. It takes no lock, since locks use `syscall`.
macro_rules! call_glibc {
    ($name:literal, fn($($argument:ident: $type:ty),* $(,)?) -> $result:ty) => {{
        static ADDRESS: AtomicPtr<c_void> = AtomicPtr::new(std::ptr::null_mut());
        if ADDRESS.load(Relaxed).is_null() {
            // SAFETY: the name is a C string.
            ADDRESS.store(unsafe { libc::dlsym(libc::RTLD_NEXT, $name.as_ptr()) }, Relaxed);
        }
        // SAFETY: glibc defines the function, with this signature.
        unsafe {
            type Function = unsafe extern "C" fn($($type),*) -> $result;
            std::mem::transmute::<*mut c_void, Function>(ADDRESS.load(Relaxed))($($argument),*)
        }
    }};
}

/// The directories whose files libraries read to learn about the host.
const SYSTEM_DIRECTORIES: [&str; 5] = ["/etc/", "/lib", "/proc/", "/sys/", "/usr/"];

thread_local! {
    /// The generator behind `getrandom` outside a node, in a process that exists for one run.
    static SETUP_RANDOM: Cell<u64> = const { Cell::new(0) };
}

fn is_in_node() -> bool {
    AMBIENT.get().is_some()
}

/// Returns true if the process exists for one run. What its test does before the run, such as
/// choosing the keys of the thread's hash maps, must then repeat too.
fn is_for_one_run() -> bool {
    let read = |name: &CStr| {
        // SAFETY: the name is a C string, and so is a result that is not null.
        unsafe { libc::getenv(name.as_ptr()).as_ref().map(|value| CStr::from_ptr(value)) }
    };
    let is_set = |name| read(name).is_some_and(|value| !value.is_empty());
    read(c"SQUALL_WORKER") == Some(c"tokio") || is_set(c"SQUALL_ONCE") || is_set(c"SQUALL_BREAK")
}

/// Fills `bytes` from SplitMix64, and returns the generator's new state.
fn fill(bytes: &mut [u8], mut state: u64) -> u64 {
    for chunk in bytes.chunks_mut(8) {
        state = state.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (state ^ state >> 30).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ mixed >> 27).wrapping_mul(0x94d0_49bb_1331_11eb);
        chunk.copy_from_slice(&(mixed ^ mixed >> 31).to_le_bytes()[..chunk.len()]);
    }
    state
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getrandom(out: *mut u8, length: usize, flags: c_uint) -> isize {
    if length == 0 || !is_in_node() && !is_for_one_run() {
        return call_glibc!(c"getrandom", fn(out: *mut u8, length: usize, flags: c_uint) -> isize);
    }
    // SAFETY: the caller passes a buffer of this length, which is initialised here.
    let bytes = unsafe {
        out.write_bytes(0, length);
        std::slice::from_raw_parts_mut(out, length)
    };
    match AMBIENT.get() {
        Some(node) => AMBIENT.set(Some(Ambient { random: fill(bytes, node.random), ..node })),
        None => SETUP_RANDOM.set(fill(bytes, SETUP_RANDOM.get())),
    }
    length as isize
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getentropy(out: *mut u8, length: usize) -> c_int {
    // SAFETY: the caller passes a buffer of this length.
    if unsafe { getrandom(out, length, 0) } < 0 { -1 } else { 0 }
}

/// Version 0.2 of the crate `getrandom`, which rand 0.8 uses, makes the syscall directly.
#[unsafe(no_mangle)]
unsafe extern "C" fn syscall(
    number: c_long,
    a: c_long,
    b: c_long,
    c: c_long,
    d: c_long,
    e: c_long,
    f: c_long,
) -> c_long {
    if number == libc::SYS_getrandom {
        // SAFETY: the syscall has the same arguments as the function.
        return unsafe { getrandom(a as *mut u8, b as usize, c as c_uint) as c_long };
    }
    call_glibc!(
        c"syscall",
        fn(
            number: c_long,
            a: c_long,
            b: c_long,
            c: c_long,
            d: c_long,
            e: c_long,
            f: c_long,
        ) -> c_long
    )
}

#[unsafe(no_mangle)]
unsafe extern "C" fn clock_gettime(clock: c_int, out: *mut libc::timespec) -> c_int {
    let Some(node) = AMBIENT.get() else {
        return call_glibc!(c"clock_gettime", fn(clock: c_int, out: *mut libc::timespec) -> c_int);
    };
    let is_wall = matches!(clock, libc::CLOCK_REALTIME | libc::CLOCK_REALTIME_COARSE);
    let nanos = (if is_wall { node.wall } else { node.monotonic }) as i64;
    let time = libc::timespec { tv_sec: nanos / 1_000_000_000, tv_nsec: nanos % 1_000_000_000 };
    // SAFETY: the caller passes a valid pointer.
    unsafe { out.write(time) };
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn epoll_wait(fd: c_int, out: *mut c_void, max: c_int, timeout: c_int) -> c_int {
    if !is_in_node() {
        return call_glibc!(
            c"epoll_wait",
            fn(fd: c_int, out: *mut c_void, max: c_int, timeout: c_int) -> c_int
        );
    }
    PARKED.set(Some(timeout));
    ON_PARK.with_borrow(|waker| waker.iter().for_each(std::task::Waker::wake_by_ref));
    0
}

#[unsafe(no_mangle)]
unsafe extern "C" fn pthread_create(
    thread: *mut c_void,
    attributes: *const c_void,
    start: *const c_void,
    argument: *mut c_void,
) -> c_int {
    if is_in_node() {
        current::refuse("starts a thread, as `spawn_blocking` and `tokio::fs` do");
        return libc::EPERM;
    }
    call_glibc!(
        c"pthread_create",
        fn(
            thread: *mut c_void,
            attributes: *const c_void,
            start: *const c_void,
            argument: *mut c_void,
        ) -> c_int
    )
}

#[unsafe(no_mangle)]
unsafe extern "C" fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int {
    if is_in_node() {
        current::refuse("opens a real socket, and not one of `squall_tokio::net`");
        // SAFETY: every thread has an `errno`.
        unsafe { libc::__errno_location().write(libc::EACCES) };
        return -1;
    }
    call_glibc!(c"socket", fn(domain: c_int, kind: c_int, protocol: c_int) -> c_int)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(
    name: *const c_char,
    service: *const c_char,
    hints: *const c_void,
    out: *mut c_void,
) -> c_int {
    if is_in_node() {
        current::refuse("looks up a name on the host, and not with `squall_tokio::net`");
        return libc::EAI_FAIL;
    }
    call_glibc!(
        c"getaddrinfo",
        fn(
            name: *const c_char,
            service: *const c_char,
            hints: *const c_void,
            out: *mut c_void,
        ) -> c_int
    )
}

#[unsafe(no_mangle)]
unsafe extern "C" fn open64(path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
    // The backtrace of a panic reads the executable.
    if is_in_node() && !std::thread::panicking() {
        // SAFETY: the caller passes a C string.
        let name = unsafe { CStr::from_ptr(path) }.to_string_lossy();
        if flags & libc::O_ACCMODE != libc::O_RDONLY || !is_part_of_system(&name) {
            current::report_file(&name);
        }
    }
    call_glibc!(c"open64", fn(path: *const c_char, flags: c_int, mode: c_uint) -> c_int)
}

#[unsafe(no_mangle)]
unsafe extern "C" fn open(path: *const c_char, flags: c_int, mode: c_uint) -> c_int {
    // SAFETY: both functions are the same on a 64-bit system.
    unsafe { open64(path, flags, mode) }
}

/// Returns true for a file of the operating system, and for the executable with its debug files.
fn is_part_of_system(path: &str) -> bool {
    let executable = std::env::current_exe().unwrap_or_default();
    SYSTEM_DIRECTORIES.iter().any(|directory| path.starts_with(directory))
        || path.starts_with(&*executable.to_string_lossy())
}
