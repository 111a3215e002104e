//! Executes plans on the calling thread, on a worker pool or in a child process, and contains
//! panics and handlers that never return.

pub mod breakpoint;
pub mod capture;
pub mod determinism;
pub(crate) mod executor;
pub(crate) mod finished_run;
pub mod isolated;
pub mod log_filter;
pub mod panics;
pub(crate) mod threads;
pub mod watchdog;
pub mod worker;
pub(crate) mod worker_pool;
