//! Log records in traces.
//!
//! With the feature `tracing` or `log`, the records of that library appear with their events in a
//! failing test, `run --events`, `replay` and `report`. No set-up is needed. To connect another
//! library, call [`record`].

#[cfg(feature = "log")]
mod logger;
#[cfg(feature = "tracing")]
mod spans;
#[cfg(feature = "tracing")]
mod subscriber;

#[cfg(feature = "log")]
pub use logger::set_logger;
pub use squall_engine::logs::{Level, LogFilter, LogFilterError, LogRecord, enabled, record};

/// Connects the libraries whose features are enabled to all later runs. [`check`](crate::check())
/// and `squall::main` do this, so it is needed only by code that starts runs through
/// [`engine`](crate::engine). It installs no global logger or subscriber.
pub fn init() {
    #[cfg(feature = "tracing")]
    subscriber::prepare_interest_cache();
    #[cfg(any(feature = "tracing", feature = "log"))]
    squall_engine::logs::register_libraries(|filter| {
        Box::new((
            #[cfg(feature = "tracing")]
            subscriber::connect(filter),
            #[cfg(feature = "log")]
            logger::connect(filter),
        ))
    });
}

/// Locks a mutex whose contents stay valid if its holder panics.
#[cfg(any(feature = "tracing", feature = "log"))]
fn lock<T>(mutex: &std::sync::Mutex<T>) -> std::sync::MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}
