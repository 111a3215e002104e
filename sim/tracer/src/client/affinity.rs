//! Pins a run to one host core. Only one thread of a run executes at a time, and waking a thread on
//! the same core is much cheaper than on another.

use rustix::process::Pid;
use rustix::thread::{CpuSet, gettid, sched_getaffinity, sched_getcpu, sched_setaffinity};
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// The maximum number of runs that are pinned to one core. When all cores are at this limit,
/// further runs are not pinned.
const MAX_RUNS_PER_CORE: usize = 16;

/// A thread's claim on a core. Dropping it restores the thread's affinity and releases the core.
#[derive(Debug)]
pub(super) struct Pin {
    thread: Pid,
    previous: CpuSet,
    /// An abstract Unix socket that acts as a lock: its name is unique among processes, and is
    /// released when its owner exits.
    _claim: UnixDatagram,
}

impl Pin {
    /// Pins the calling thread, and so its future children, to the core with the fewest runs.
    pub(super) fn acquire() -> Option<Pin> {
        let previous = sched_getaffinity(None).ok()?;
        let mut cores: Vec<_> = (0..CpuSet::MAX_CPU).filter(|it| previous.is_set(*it)).collect();
        // Start with the core that the kernel has chosen for this thread. Runs in other network
        // namespaces cannot see each other's locks, and should still spread over the cores.
        let current = sched_getcpu();
        cores.sort_by_key(|core| *core != current);
        let (core, claim) = (0..MAX_RUNS_PER_CORE)
            .find_map(|slot| cores.iter().find_map(|core| Some((*core, claim(*core, slot)?))))?;
        let mut only = CpuSet::new();
        only.set(core);
        sched_setaffinity(None, &only).ok()?;
        Some(Pin { thread: gettid(), previous, _claim: claim })
    }
}

fn claim(core: usize, slot: usize) -> Option<UnixDatagram> {
    let name = SocketAddr::from_abstract_name(format!("squall-tracer/core/{core}/{slot}")).ok()?;
    UnixDatagram::bind_addr(&name).ok()
}

impl Drop for Pin {
    fn drop(&mut self) {
        let _ = sched_setaffinity(Some(self.thread), &self.previous);
    }
}
