//! Syscalls that describe the simulated machine, whose CPU count and memory size come from the
//! node's limits.

use super::{Action, Context, Handled, fail, io, ok};
use crate::arch::ARCH_SET_CPUID;
use crate::node::Tid;
use crate::procfs::{KERNEL_RELEASE, KERNEL_VERSION};
use crate::ptrace::{Address, Buffers, Ptr};
use rustix::io::Errno;

pub(super) fn getrandom(
    cx: &mut Context<'_>,
    buffer: Address,
    count: usize,
    flags: u32,
) -> Handled {
    if flags & !(libc::GRND_NONBLOCK | libc::GRND_RANDOM | libc::GRND_INSECURE) != 0 {
        return fail(Errno::INVAL);
    }
    io::fill_randomly(cx, &Buffers::single(buffer, count))
}

pub(super) fn sysinfo(cx: &mut Context<'_>, into: Ptr<[u64; 14]>) -> Handled {
    let (uptime, memory) = (cx.node.clock.monotonic / 1_000_000_000, cx.node.boot.limits.memory);
    let (threads, unit) = (cx.node.threads.len() as u64, 1);
    cx.tracee
        .write(into, &[uptime, 0, 0, 0, memory, memory / 4 * 3, 0, 0, 0, 0, threads, 0, 0, unit])?;
    ok(0)
}

/// Handles `uname`. The kernel provides the node's host name.
pub(super) fn uname(cx: &mut Context<'_>, into: Address) -> Handled {
    const FIELD: usize = 65;
    cx.execute_original()?;
    let fields = format!("{KERNEL_RELEASE:\0<FIELD$}{KERNEL_VERSION:\0<FIELD$}");
    cx.tracee.write_array(into.at(2 * FIELD), fields.as_bytes())?;
    ok(0)
}

/// Returns the thread that the `pid` argument of `sched_getaffinity` or `sched_setaffinity` names.
fn affinity_target(cx: &Context<'_>, id: i32) -> Tid {
    if id == 0 { cx.tid } else { Tid(id) }
}

pub(super) fn sched_getaffinity(
    cx: &mut Context<'_>,
    id: i32,
    size: usize,
    into: Ptr<u64>,
) -> Handled {
    if size == 0 || !size.is_multiple_of(size_of::<u64>()) {
        return fail(Errno::INVAL);
    }
    cx.tracee.write(into, &cx.node.affinity(affinity_target(cx, id)).mask())?;
    ok(size_of::<u64>())
}

pub(super) fn sched_setaffinity(
    cx: &mut Context<'_>,
    id: i32,
    size: usize,
    mask: Address,
) -> Handled {
    let (cpus, target) = (cx.node.cpus(), affinity_target(cx, id));
    let mut wanted = 0;
    for index in 0..size.min(cpus.count().div_ceil(8) as usize) {
        wanted |= u64::from(cx.tracee.read(mask.at(index))?) << (8 * index);
    }
    let affinity = cpus.intersect(wanted).ok_or(Errno::INVAL)?;
    if let Some(thread) = cx.node.threads.get_mut(&target) {
        thread.affinity = affinity;
    }
    cx.node.write_cpu_to_clock_page(cx.tid);
    ok(0)
}

pub(super) fn getcpu(cx: &mut Context<'_>, cpu: Ptr<u32>, numa_node: Ptr<u32>) -> Handled {
    cx.tracee.write_optional(cpu, &cx.node.cpu_of(cx.tid))?;
    cx.tracee.write_optional(numa_node, &0)?;
    ok(0)
}

/// Handles `mincore` by reporting every mapped page as resident, regardless of the host's page
/// cache.
pub(super) fn mincore(cx: &mut Context<'_>, _: Address, length: usize, into: Address) -> Handled {
    cx.execute_original()?;
    cx.tracee.write_array(into, &vec![1; length.div_ceil(4096)])?;
    ok(0)
}

pub(super) fn mlock(cx: &mut Context<'_>, address: Address, length: u64) -> Handled {
    mlock2(cx, address, length, 0)
}

/// Handles `mlock2`. `RLIMIT_MEMLOCK` does not apply to root, but the kernel would enforce it. A
/// node has no swap, so root's call only checks that the range is mapped.
pub(super) fn mlock2(cx: &mut Context<'_>, address: Address, length: u64, flags: u32) -> Handled {
    if flags & !libc::MLOCK_ONFAULT != 0 || !cx.is_root()? {
        return Ok(Action::PassThrough);
    }
    let offset = address.raw() % 4096;
    let arguments = [address.raw() - offset, length.saturating_add(offset), libc::MS_ASYNC as u64];
    ok(cx.tracee.execute(libc::SYS_msync, &arguments)?)
}

/// Handles `mlockall`, which succeeds for root like [`mlock2`].
pub(super) fn mlockall(cx: &mut Context<'_>, flags: i32) -> Handled {
    let is_valid =
        (1..=libc::MCL_CURRENT | libc::MCL_FUTURE).contains(&(flags & !libc::MCL_ONFAULT));
    if is_valid && cx.is_root()? { ok(0) } else { Ok(Action::PassThrough) }
}

pub(super) fn prctl(cx: &mut Context<'_>, option: i32, _: u64) -> Handled {
    cx.node.has_rare_setting |= !crate::snapshot::knows_prctl(option);
    match option {
        libc::PR_SET_TSC => cx.refuse("prctl(PR_SET_TSC)", Errno::PERM),
        _ => Ok(Action::PassThrough),
    }
}

pub(super) fn arch_prctl(cx: &mut Context<'_>, option: u64, _: u64) -> Handled {
    if option == ARCH_SET_CPUID {
        return cx.refuse("arch_prctl(ARCH_SET_CPUID)", Errno::NODEV);
    }
    Ok(Action::PassThrough)
}

/// Handles `personality`, but keeps address space layout randomization disabled.
pub(super) fn personality(cx: &mut Context<'_>, persona: u32) -> Handled {
    ok(cx.execute(cx.call.with(0, u64::from(persona | libc::ADDR_NO_RANDOMIZE as u32)))?)
}
