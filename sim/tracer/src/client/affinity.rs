//! Pins a run to one host core. Only one thread of a run executes at a time, and waking a thread on
//! the same core is much cheaper than on another.

use rustix::process::Pid;
use rustix::thread::{CpuSet, gettid, sched_getaffinity, sched_getcpu, sched_setaffinity};
use std::cell::RefCell;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::{Arc, Weak};

/// The maximum number of runs that are pinned to one core. When all cores are at this limit,
/// further runs are not pinned.
const MAX_RUNS_PER_CORE: usize = 16;

thread_local! {
    /// This thread's core. All of the thread's tracers share it, since they run one at a time.
    static CLAIM: RefCell<Weak<Claim>> = const { RefCell::new(Weak::new()) };
}

#[derive(Debug)]
struct Claim {
    core: usize,
    /// An abstract Unix socket that acts as a lock: its name is unique among processes, and is
    /// released when its owner exits.
    _socket: UnixDatagram,
}

/// A thread's claim on a core. Dropping it restores the thread's affinity and releases the core.
#[derive(Debug)]
pub(super) struct Pin {
    thread: Pid,
    previous: CpuSet,
    claim: Arc<Claim>,
    is_active: bool,
}

impl Pin {
    /// Pins the calling thread, and so its future children, to the core with the fewest runs.
    pub(super) fn acquire() -> Option<Pin> {
        let previous = sched_getaffinity(None).ok()?;
        let claim = CLAIM.with_borrow(Weak::upgrade).or_else(|| claim_any(&previous))?;
        CLAIM.set(Arc::downgrade(&claim));
        let mut pin = Pin { thread: gettid(), previous, claim, is_active: false };
        pin.set_active(true);
        Some(pin)
    }

    pub(super) fn set_active(&mut self, is_active: bool) {
        let mut only = CpuSet::new();
        only.set(self.claim.core);
        if std::mem::replace(&mut self.is_active, is_active) != is_active {
            let cores = if is_active { &only } else { &self.previous };
            let _ = sched_setaffinity(Some(self.thread), cores);
        }
    }
}

fn claim_any(allowed: &CpuSet) -> Option<Arc<Claim>> {
    let mut cores: Vec<_> = (0..CpuSet::MAX_CPU).filter(|it| allowed.is_set(*it)).collect();
    // Try the core that the kernel has chosen for this thread first. This spreads runs over the
    // cores even if they are in different network namespaces and cannot see each other's locks.
    let current = cores.iter().position(|core| *core == sched_getcpu());
    cores.rotate_left(current.unwrap_or(0));
    (0..MAX_RUNS_PER_CORE).find_map(|slot| cores.iter().find_map(|core| claim(*core, slot)))
}

fn claim(core: usize, slot: usize) -> Option<Arc<Claim>> {
    let name = SocketAddr::from_abstract_name(format!("squall-tracer/core/{core}/{slot}")).ok()?;
    Some(Arc::new(Claim { core, _socket: UnixDatagram::bind_addr(&name).ok()? }))
}

impl Drop for Pin {
    fn drop(&mut self) {
        self.set_active(false);
    }
}
