//! Handles SIGINT and SIGTERM. A command that polls for interrupts stops gracefully; otherwise the
//! process cleans up and exits.

use crate::host::exit::Exit;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use signal_hook::iterator::{Handle, Signals};
use signal_hook::low_level::emulate_default_handler;
use squall_explore::watchdog::cleanup;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Once, OnceLock};
use std::time::Duration;

/// A signal within this time of another is ignored.
const DUPLICATE_WINDOW: Duration = Duration::from_millis(100);

static HANDLE: OnceLock<Handle> = OnceLock::new();
/// Records whether the command has called [`was_interrupted`].
static POLLED: Once = Once::new();
static INTERRUPTED: AtomicBool = AtomicBool::new(false);

/// Starts the signal handling thread. If registration fails, signals keep their default action.
#[expect(clippy::disallowed_methods, reason = "the thread is not part of a run")]
pub(crate) fn install_handlers() {
    let Ok(mut signals) = Signals::new([SIGINT, SIGTERM]) else { return };
    HANDLE.get_or_init(|| signals.handle());
    std::thread::spawn(move || while receive(&mut signals, handle_signal, std::thread::sleep) {});
}

/// Waits for one interrupt, and passes it to `handle`. Returns false if `signals` is closed.
fn receive(signals: &mut Signals, handle: impl FnOnce(i32), sleep: impl FnOnce(Duration)) -> bool {
    let Some(signal) = signals.forever().next() else { return false };
    handle(signal);
    // `timeout` signals a command, and then its process group. That is one interrupt.
    sleep(DUPLICATE_WINDOW);
    signals.pending().for_each(drop);
    true
}

fn handle_signal(signal: i32) {
    if cleanup::signals_handled() {
        return;
    }
    let polled = POLLED.is_completed();
    if polled && !INTERRUPTED.swap(true, Ordering::Relaxed) {
        return;
    }
    cleanup::run();
    if !polled {
        // Re-raise the signal. A shell aborts a running script only if the command was killed by
        // the signal.
        let _ = emulate_default_handler(signal);
    }
    std::process::exit(i32::from(Exit::Interrupted.code()));
}

/// Returns true if the process has been interrupted. The first call enables graceful shutdown: from
/// then on, one signal only sets this flag, and a second terminates the process.
pub(crate) fn was_interrupted() -> bool {
    POLLED.call_once(|| {
        if let Some(handle) = HANDLE.get() {
            let _ = handle.add_signal(SIGHUP);
        }
    });
    INTERRUPTED.load(Ordering::Relaxed)
}

#[cfg(test)]
mod tests {
    use super::*;
    use signal_hook::consts::SIGUSR1;
    use signal_hook::low_level::raise;

    #[test]
    fn two_signals_within_100_ms_count_as_one() {
        let mut signals = Signals::new([SIGUSR1]).unwrap();
        let (mut handled, mut slept) = (None, Duration::ZERO);
        raise(SIGUSR1).unwrap();
        let sleep = |duration| {
            slept = duration;
            raise(SIGUSR1).unwrap();
        };
        assert!(receive(&mut signals, |signal| handled = Some(signal), sleep));
        assert_eq!((handled, slept), (Some(SIGUSR1), Duration::from_millis(100)));
        assert_eq!(signals.pending().count(), 0);
        raise(SIGUSR1).unwrap();
        assert_eq!(signals.pending().count(), 1, "a later signal is another interrupt");
    }
}
