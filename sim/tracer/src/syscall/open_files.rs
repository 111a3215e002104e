//! Reports a container's configured `RLIMIT_NOFILE`, even if the host's hard limit is lower.
//!
//! Docker's daemon can raise a hard limit, and the tracer cannot. Servers check the limit when they
//! start, but rarely use it up. So the host's limit applies, and is reported as the configured one.

use super::{Context, Handled, fail, ok};
use crate::ipc::Boot;
use crate::ptrace::Address;
use crate::syscall::table::nr;
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

/// Returns the host's hard limit on open files, if it is below a container's `limits.open_files`.
pub(crate) fn capped_open_files(boot: &Boot) -> Option<u64> {
    let wanted = boot.container.as_ref().and(boot.limits.open_files)?;
    getrlimit(Resource::Nofile).maximum.filter(|cap| *cap < wanted)
}

/// Returns true if [`translate_limit`] handles this syscall on a node.
pub(crate) fn translates_limit(boot: &Boot, number: i64) -> bool {
    matches!(number, nr::getrlimit | nr::setrlimit | nr::prlimit64)
        && capped_open_files(boot).is_some()
}

pub(super) fn translate_limit(cx: &mut Context<'_>) -> Handled {
    let [first, second, third, fourth, ..] = cx.call.arguments;
    let [pid, resource, mut new, old] = match cx.call.number {
        nr::getrlimit => [0, first, 0, second],
        nr::setrlimit => [0, first, second, 0],
        _ => [first, second, third, fourth],
    };
    let limits = capped_open_files(&cx.node.boot).zip(cx.node.boot.limits.open_files);
    let (Some((cap, shown)), true) = (limits, resource as u32 == Resource::Nofile as u32) else {
        return cx.execute_original().and_then(ok);
    };
    if let Some([soft, hard]) = cx.tracee.read_optional(Address::new(new).cast::<[u64; 2]>())? {
        if soft > hard {
            return fail(Errno::INVAL);
        } else if hard > shown {
            return fail(Errno::PERM);
        }
        let capped = cx.tracee.scratch().cast();
        cx.tracee.write(capped, &[soft.min(cap), hard.min(cap)])?;
        new = capped.raw();
    }
    cx.tracee.execute(nr::prlimit64, &[pid, resource, new, old])?;
    let old = Address::new(old).cast::<[u64; 2]>();
    if let Some(real) = cx.tracee.read_optional(old)? {
        cx.tracee.write(old, &real.map(|limit| if limit == cap { shown } else { limit }))?;
    }
    ok(0)
}
