//! The objects that a caller shares with its runs of real programs.

pub mod code_coverage;
pub mod console_tap;
pub mod controls;
pub mod job;
pub mod prefix_cache;
mod result_slot;

use code_coverage::Collector;
use console_tap::ConsoleTap;
use controls::Controls;
use job::Job;
use prefix_cache::{Bypass, PrefixCache};
use result_slot::ResultSlot;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// The handles that a run gets in its options. Runs of Rust nodes ignore them.
#[derive(Clone, Default)]
#[non_exhaustive]
pub struct RunHandles {
    /// Receives the raw output and the exit code of the run's commands.
    pub console_tap: Option<ConsoleTap>,
    /// Cancelling this job ends the run with an error.
    pub job: Option<Job>,
    /// Lets the run skip the prefix that it shares with an earlier run.
    pub prefix_cache: Option<PrefixCache>,
    /// Makes the run measure its code coverage, and receives the result.
    pub coverage: Option<Collector>,
    #[doc(hidden)]
    pub controls: Controls,
    #[doc(hidden)]
    pub experiment_result: ResultSlot,
}

impl RunHandles {
    /// Returns handles with only an empty prefix cache.
    #[must_use]
    pub fn with_new_cache() -> RunHandles {
        RunHandles { prefix_cache: Some(PrefixCache::default()), ..RunHandles::default() }
    }

    /// Sets the collector of code coverage.
    #[must_use]
    pub fn with_coverage(self, coverage: Option<&Collector>) -> RunHandles {
        RunHandles { coverage: coverage.cloned(), ..self }
    }

    /// Shares the results of control runs with the other holders of `controls`.
    #[doc(hidden)]
    #[must_use]
    pub fn with_controls(self, controls: &Controls) -> RunHandles {
        RunHandles { controls: controls.clone(), ..self }
    }

    /// Sets the job that can cancel the run.
    #[must_use]
    pub fn with_job(self, job: Option<&Job>) -> RunHandles {
        RunHandles { job: job.cloned(), ..self }
    }

    /// Makes the runs that share this cache start from the beginning, until the result is dropped.
    #[must_use]
    pub fn bypass_cache(&self) -> Option<Bypass> {
        self.prefix_cache.as_ref().map(PrefixCache::bypass)
    }

    /// Returns the number of runs that have not started from the beginning.
    #[must_use]
    pub fn cache_reuses(&self) -> u64 {
        self.prefix_cache.as_ref().map_or(0, PrefixCache::reuses)
    }
}

/// Ignores poisoning, because the state of a handle stays valid when a thread panics.
fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
