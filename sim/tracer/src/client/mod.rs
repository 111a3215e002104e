//! Starts a tracer process and exchanges requests and responses with it.

#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
mod affinity;
#[cfg(all(target_os = "linux", target_arch = "x86_64"))]
pub(crate) mod id_maps;
#[cfg_attr(not(all(target_os = "linux", target_arch = "x86_64")), path = "unsupported.rs")]
mod process;

use crate::error::Error;
use crate::ipc::{Request, Response, Settings};

/// The tracer process of one run. Dropping a `Tracer` ends the process and waits for it to exit.
///
/// The thread that starts a `Tracer` must outlive it, and is pinned to the tracer's core until the
/// `Tracer` is dropped.
#[derive(Debug)]
#[non_exhaustive]
pub struct Tracer(process::Process);

impl Tracer {
    /// Starts a tracer process, by running the current executable with the argument
    /// `--squall-tracer`.
    ///
    /// # Errors
    /// If the platform is not supported, or the host forbids user namespaces.
    pub fn start(settings: &Settings) -> Result<Tracer, Error> {
        process::Process::start(settings).map(Tracer)
    }

    /// Sends a request and waits for its response.
    ///
    /// # Errors
    /// If the tracer cannot complete the request, or has exited.
    pub fn request(&mut self, request: &Request) -> Result<Response, Error> {
        self.0.request(request)
    }

    /// Returns a handle with which another thread can interrupt a request that does not end.
    ///
    /// # Errors
    /// If the process has no free file descriptor.
    pub fn handle(&self) -> Result<TracerHandle, Error> {
        self.0.handle().map(TracerHandle)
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
