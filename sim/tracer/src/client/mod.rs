//! Starts a tracer process and exchanges requests and responses with it.

#[cfg(can_trace)]
mod affinity;
mod cache;
#[cfg(can_trace)]
pub(crate) mod id_maps;
#[cfg_attr(not(can_trace), path = "unsupported.rs")]
mod process;

use crate::error::{During, Error};
use crate::ipc::{self, Reply, Request, Response, Settings};
use cache::Cache;
pub use cache::Reuse;
use std::time::Duration;

fn encode(message: &impl serde::Serialize) -> Result<Vec<u8>, Error> {
    ipc::encode(message).during("send a request to the tracer")
}

fn decode(reply: &[u8]) -> Reply {
    postcard::from_bytes(reply).during("read the tracer's response")?
}

/// The tracer process of one run. Dropping a `Tracer` ends the process and waits for it to exit.
///
/// The thread that starts a `Tracer` must outlive it, and is pinned to the tracer's core until the
/// `Tracer` is dropped.
#[derive(Debug)]
#[non_exhaustive]
pub struct Tracer {
    process: process::Process,
    cache: Option<Cache>,
}

impl Tracer {
    /// Starts a tracer process, by running the current executable with the argument
    /// `--squall-tracer`.
    ///
    /// # Errors
    /// If the platform is not supported, or the host forbids user namespaces.
    pub fn start(settings: &Settings) -> Result<Tracer, Error> {
        Ok(Tracer { process: process::Process::start(settings)?, cache: None })
    }

    /// Sends a request and waits for its response.
    ///
    /// # Errors
    /// If the tracer cannot complete the request, or has exited.
    pub fn request(&mut self, request: &Request) -> Result<Response, Error> {
        self.request_with(request, &|| {})
    }

    /// Returns a handle with which another thread can interrupt a request that does not end.
    ///
    /// # Errors
    /// If the process has no free file descriptor.
    pub fn handle(&self) -> Result<TracerHandle, Error> {
        self.process.handle().map(TracerHandle)
    }
}

/// Methods for reusing one tracer across runs, so that common prefixes execute only once.
#[doc(hidden)]
impl Tracer {
    /// Returns the default cache size per thread: a third of the host's memory, divided by the
    /// number of cores, and at most 4 GB.
    #[must_use]
    pub fn default_memory() -> u64 {
        let read = |path: &str| {
            let text = std::fs::read_to_string(path).ok()?;
            text.split_whitespace().find_map(|word| word.parse::<u64>().ok())
        };
        let limits = ["/sys/fs/cgroup/memory.max", "/sys/fs/cgroup/memory/memory.limit_in_bytes"];
        let installed = read("/proc/meminfo").unwrap_or(0) * 1024;
        let total = limits.into_iter().filter_map(read).fold(installed, u64::min);
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        (total / 3 / cores as u64).min(4_000_000_000)
    }

    /// Like [`Tracer::start`], with `memory` bytes for responses and snapshots.
    pub fn start_with_cache(settings: &Settings, memory: u64) -> Result<Tracer, Error> {
        let cache = Some(Cache::new(encode(settings)?, memory));
        Ok(Tracer { process: process::Process::start(settings)?, cache })
    }

    /// Like [`Tracer::request`]. Calls `progress` for each earlier request that has to be repeated.
    pub fn request_with(&mut self, request: &Request, progress: &dyn Fn()) -> Reply {
        match &mut self.cache {
            Some(cache) => cache.request(&mut self.process, request, progress),
            None => decode(&self.process.exchange(&encode(request)?)?),
        }
    }

    /// Snapshots each live node now, if that is cheaper than repeating its requests in a later run.
    pub fn expect_branches(&mut self, progress: &dyn Fn()) {
        if let Some(cache) = &mut self.cache {
            cache.save_live_nodes(&mut self.process, progress);
        }
    }

    /// Returns true if any response in the current run came from the cache.
    #[must_use]
    pub fn has_used_cache(&self) -> bool {
        self.cache.as_ref().is_some_and(|cache| cache.has_hit)
    }

    /// Calls `visit` with the name, the obstacle and the lost time of each node that has repeated
    /// part of its boot in this run, because its snapshot was refused.
    pub fn visit_repeated_boots(&self, visit: &mut dyn FnMut(&str, &str, Duration)) {
        for boot in self.cache.iter().flat_map(|cache| &cache.refused_boots) {
            if !boot.repeated.is_zero() {
                visit(&boot.obstacle.node, &boot.obstacle.reason, boot.repeated);
            }
        }
    }

    /// Removes the nodes, and unpins the calling thread.
    pub fn end_run(&mut self) -> Reuse {
        self.process.set_pinned(false);
        self.cache.as_mut().map_or(Reuse::Exhausted, |cache| cache.end_run(&mut self.process))
    }

    /// Begins another run. Returns false if the tracer has no cache, or has different `settings`.
    pub fn begin_run(&mut self, settings: &Settings) -> bool {
        let matches = |cache: &Cache| encode(settings).is_ok_and(|it| it == cache.settings);
        let has_begun = self.cache.as_ref().is_some_and(matches);
        self.process.set_pinned(has_begun);
        has_begun
    }
}

/// A handle with which any thread can signal a tracer process. Its methods have no effect once the
/// tracer has exited.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct TracerHandle(process::Handle);

impl TracerHandle {
    /// Asks the tracer what the running thread is doing. Returns an empty string if the tracer does
    /// not answer in time.
    #[must_use]
    pub fn diagnose(&self) -> String {
        self.0.diagnose()
    }

    /// Asks the tracer to exit, and waits until it has. The tracer first saves the nodes' files to
    /// the directory in `Settings::keep`, if one is set.
    pub fn terminate(&self) {
        self.0.terminate();
    }
}
