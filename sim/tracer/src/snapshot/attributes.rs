//! Copies the attributes that the kernel keeps for processes and threads.

use super::{Copied, Refusal, credentials, field, read_proc, refuse_if};
use crate::ptrace::Remote;
use libc::{SYS_get_robust_list, SYS_set_robust_list, SYS_set_tid_address, SYS_sigaltstack};
use libc::{SYS_membarrier, SYS_prctl, SYS_prlimit64, SYS_rt_sigaction, SYS_umask};

/// The lines of `/proc/PID/status` that must be equal in a thread and its copy.
const STATUS_FIELDS: [&str; 14] = [
    "Uid",
    "Gid",
    "Groups",
    "CapInh",
    "CapPrm",
    "CapEff",
    "CapBnd",
    "CapAmb",
    "Seccomp_filters",
    "Umask",
    "SigPnd",
    "ShdPnd",
    "SigIgn",
    "SigCgt",
];
/// The fields of `/proc/PID/stat` with the nice value, the exit signal and the scheduling policy.
const NICE: usize = 19;
const STAT_FIELDS: [usize; 3] = [NICE, 38, 41];
/// The `prctl` options for per-process settings, as pairs of getter and setter.
const SETTINGS: [(i32, i32); 3] = [
    (libc::PR_GET_KEEPCAPS, libc::PR_SET_KEEPCAPS),
    (libc::PR_GET_THP_DISABLE, libc::PR_SET_THP_DISABLE),
    (libc::PR_GET_TIMERSLACK, libc::PR_SET_TIMERSLACK),
];
const RESOURCES: u64 = 16;
const IOPRIO_WHO_PROCESS: u64 = 1;
const IOPRIO_CLASS_SHIFT: u64 = 13;

/// Returns true if a `prctl` option is safe for snapshots: any effect is copied or compared.
pub(crate) fn knows_prctl(option: i32) -> bool {
    use libc::*;
    SETTINGS.iter().any(|(get, set)| option == *get || option == *set)
        || matches!(option, PR_SET_PDEATHSIG | PR_GET_PDEATHSIG | PR_SET_NAME | PR_GET_NAME)
        || matches!(option, PR_GET_DUMPABLE | PR_SET_DUMPABLE)
        || matches!(option, PR_GET_SECCOMP..=PR_GET_SECUREBITS | PR_CAP_AMBIENT | PR_SET_VMA)
        || matches!(option, PR_SET_CHILD_SUBREAPER..=PR_GET_TID_ADDRESS)
}

/// Returns the fields of `/proc/PID/stat`, indexed by their field numbers in proc(5).
pub(super) fn read_stat(host_tid: i32) -> Copied<[i64; 53]> {
    let (text, mut stat) = (read_proc(host_tid, &format!("task/{host_tid}/stat"))?, [0; _]);
    let fields = text.rsplit(')').next().unwrap_or_default().split_whitespace();
    stat[3..].iter_mut().zip(fields).for_each(|(slot, it)| *slot = it.parse().unwrap_or(0));
    Ok(stat)
}

/// Returns an id in the node's namespace, from a line such as `NSsid`.
pub(super) fn node_id(status: &str, name: &str) -> Copied<i32> {
    Ok(field(status, name)?.rsplit('\t').next().unwrap_or_default().parse()?)
}

/// Copies a `prctl` setting whose getter writes through a pointer. Its default must be 0.
fn copy_integer(from: &Remote, to: &Remote, get: i32, set: i32) -> Copied<()> {
    from.call(SYS_prctl, &[get as u64, from.buffer()])?;
    let value = from.words()?[0] as u32;
    if value != 0 {
        to.call(SYS_prctl, &[set as u64, value.into()])?;
    }
    Ok(())
}

pub(super) fn copy_process(status: &str, from: &Remote, to: &Remote) -> Copied<()> {
    for signal in 1..=64 {
        from.call(SYS_rt_sigaction, &[signal, 0, from.buffer(), 8])?;
        let action = from.words()?;
        if action != [0; _] {
            to.call(SYS_rt_sigaction, &[signal, to.put_words(&action)?, 0, 8])?;
        }
    }
    to.call(SYS_umask, &[u64::from_str_radix(field(status, "Umask")?, 8)?])?;
    copy_integer(from, to, libc::PR_GET_CHILD_SUBREAPER, libc::PR_SET_CHILD_SUBREAPER)?;
    for (get, set) in SETTINGS {
        to.call(SYS_prctl, &[set as u64, from.call(SYS_prctl, &[get as u64])?])?;
    }
    to.call(libc::SYS_personality, &[from.call(libc::SYS_personality, &[u32::MAX.into()])?])?;
    // Copy `membarrier` registrations: `command` succeeds only after `command << 1` was issued.
    for command in [1 << 3, 1 << 5, 1 << 7] {
        if from.call(SYS_membarrier, &[command]).is_ok() {
            to.call(SYS_membarrier, &[command << 1])?;
        }
    }
    if read_proc(from.host_tid(), "limits")? != read_proc(to.host_tid(), "limits")? {
        for resource in 0..RESOURCES {
            from.call(SYS_prlimit64, &[0, resource, 0, from.buffer()])?;
            to.call(SYS_prlimit64, &[0, resource, to.put_words(&from.words()?)?, 0])?;
        }
    }
    for name in ["uid_map", "oom_score_adj"] {
        refuse_if(read_proc(from.host_tid(), name)? != read_proc(to.host_tid(), name)?, name)?;
    }
    Ok(())
}

pub(super) fn copy_thread(from: &Remote, to: &Remote) -> Copied<()> {
    // A change of credentials resets the dumpable flag and the parent-death signal.
    credentials::copy(from, to)?;
    let get_dumpable = |thread: &Remote| thread.call(SYS_prctl, &[libc::PR_GET_DUMPABLE as u64]);
    let (dumpable, buffer) = (get_dumpable(from)?, from.buffer());
    if get_dumpable(to)? != dumpable {
        to.call(SYS_prctl, &[libc::PR_SET_DUMPABLE as u64, dumpable])?;
    }
    from.call(SYS_prctl, &[libc::PR_GET_NAME as u64, buffer])?;
    to.call(SYS_prctl, &[libc::PR_SET_NAME as u64, to.put_words(&from.words()?)?])?;
    from.call(SYS_get_robust_list, &[0, buffer, buffer + 8])?;
    from.call(SYS_prctl, &[libc::PR_GET_TID_ADDRESS as u64, buffer + 16])?;
    let [list, list_size, tid_address, _] = from.words()?;
    to.call(SYS_set_robust_list, &[list, list_size])?;
    to.call(SYS_set_tid_address, &[tid_address])?;
    from.call(SYS_sigaltstack, &[0, buffer])?;
    let [stack, flags, size, _] = from.words()?;
    if size != 0 {
        let flags = flags & !(libc::SS_ONSTACK as u64);
        to.call(SYS_sigaltstack, &[to.put_words(&[stack, flags, size])?, 0])?;
    }
    copy_integer(from, to, libc::PR_GET_PDEATHSIG, libc::PR_SET_PDEATHSIG)?;
    let priority = from.call(libc::SYS_ioprio_get, &[IOPRIO_WHO_PROCESS])?;
    if priority >> IOPRIO_CLASS_SHIFT != 0 {
        to.call(libc::SYS_ioprio_set, &[IOPRIO_WHO_PROCESS, 0, priority])?;
    }
    let stat = read_stat(from.host_tid())?;
    if stat[NICE] != 0 {
        to.call(libc::SYS_setpriority, &[0, 0, stat[NICE] as u64])?;
    }
    let copy = read_stat(to.host_tid())?;
    refuse_if(STAT_FIELDS.iter().any(|it| stat[*it] != copy[*it]), "a scheduling policy")?;
    compare_status(&read_proc(from.host_tid(), "status")?, &read_proc(to.host_tid(), "status")?)
}

fn compare_status(original: &str, copy: &str) -> Copied<()> {
    for name in STATUS_FIELDS {
        if field(original, name)? != field(copy, name)? {
            return Err(Refusal(format!("a thread has another {name}")));
        }
    }
    for name in ["NSpid", "NSpgid", "NSsid"] {
        refuse_if(
            node_id(original, name)? != node_id(copy, name)?,
            "a session or a process group",
        )?;
    }
    Ok(())
}
