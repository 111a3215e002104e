//! SIGINT and SIGTERM: either the command stops by itself, or the process cleans up and ends.

use crate::exit::Exit;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::{Handle, Signals};
use signal_hook::low_level::emulate_default_handler;
use squall_explore::watch::cleanup;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Once, OnceLock};

static HANDLE: OnceLock<Handle> = OnceLock::new();
/// Completed once the command polls [`interrupted`].
static POLLED: Once = Once::new();
static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Starts the thread that handles signals. If that fails, they keep their default action.
#[expect(clippy::disallowed_methods, reason = "the thread is no part of a run")]
pub(crate) fn listen() {
    let Ok(mut signals) = Signals::new([SIGINT, SIGTERM]) else { return };
    HANDLE.get_or_init(|| signals.handle());
    std::thread::spawn(move || signals.forever().for_each(handle));
}

fn handle(signal: i32) {
    if cleanup::signals_handled() {
        return;
    }
    let polled = POLLED.is_completed();
    if polled && !INTERRUPTED.swap(true, Ordering::Relaxed) {
        return;
    }
    cleanup::run();
    if !polled {
        // A shell stops its script only if the command died of the signal.
        let _ = emulate_default_handler(signal);
    }
    std::process::exit(i32::from(Exit::Interrupted.code()));
}

/// Whether a signal has arrived since the first call. After that call, only a second signal ends
/// the process.
pub(crate) fn interrupted() -> bool {
    POLLED.call_once(|| {
        if let Some(handle) = HANDLE.get() {
            let _ = handle.add_signal(SIGHUP);
        }
    });
    INTERRUPTED.load(Ordering::Relaxed)
}
