//! Copies user ids, group ids and capabilities.
//!
//! A copied process starts with the privileges of the node's commands. No program can have more,
//! because of `no_new_privs`, so each thread only has to drop some as its last step.

use super::{Copied, field, read_proc};
use crate::ptrace::Remote;
use libc::{PR_SET_KEEPCAPS, SYS_capset, SYS_prctl, SYS_setresgid, SYS_setresuid};

const CAPABILITY_VERSION: u32 = 0x2008_0522;
const UNCHANGED: u64 = u32::MAX as u64;

#[derive(PartialEq, Eq)]
struct Credentials {
    /// The real, effective, saved and file system ids.
    uids: Vec<u64>,
    gids: Vec<u64>,
    groups: Vec<u64>,
    /// The effective, permitted and inheritable capabilities.
    capabilities: [u64; 3],
    bounding: u64,
    ambient: u64,
}

impl Credentials {
    fn read(thread: &Remote) -> Copied<Credentials> {
        let status = read_proc(thread.host_tid(), "status")?;
        let ids = |name| -> Copied<Vec<u64>> {
            field(&status, name)?.split_whitespace().map(|id| Ok(id.parse()?)).collect()
        };
        let set = |name| -> Copied<u64> { Ok(u64::from_str_radix(field(&status, name)?, 16)?) };
        Ok(Credentials {
            uids: ids("Uid")?,
            gids: ids("Gid")?,
            groups: ids("Groups")?,
            capabilities: [set("CapEff")?, set("CapPrm")?, set("CapInh")?],
            bounding: set("CapBnd")?,
            ambient: set("CapAmb")?,
        })
    }
}

fn set_capabilities(thread: &Remote, sets: [u64; 3]) -> Copied<()> {
    let [low, high] = [0, 32].map(|shift| sets.map(|set| (set >> shift) as u32));
    let words = [&[CAPABILITY_VERSION, 0][..], &low, &high].concat();
    let header = thread.put(bytemuck::cast_slice(&words))?;
    thread.call(SYS_capset, &[header, header + 8])?;
    Ok(())
}

pub(super) fn copy(from: &Remote, to: &Remote) -> Copied<()> {
    let (wanted, initial) = (Credentials::read(from)?, Credentials::read(to)?);
    if wanted == initial {
        return Ok(());
    }
    let members = |set: u64| (0..64).filter(move |bit| set >> bit & 1 == 1);
    for capability in members(initial.bounding & !wanted.bounding) {
        to.call(SYS_prctl, &[libc::PR_CAPBSET_DROP as u64, capability])?;
    }
    if wanted.groups != initial.groups {
        let groups: Vec<u32> = wanted.groups.iter().map(|id| *id as u32).collect();
        let list = to.put(bytemuck::cast_slice(&groups))?;
        to.call(libc::SYS_setgroups, &[groups.len() as u64, list])?;
    }
    to.call(SYS_prctl, &[PR_SET_KEEPCAPS as u64, 1])?;
    to.call(SYS_setresgid, &wanted.gids[..3])?;
    to.call(SYS_setresuid, &wanted.uids[..3])?;
    set_capabilities(to, wanted.capabilities)?;
    for capability in members(wanted.ambient) {
        let raise = libc::PR_CAP_AMBIENT_RAISE as u64;
        to.call(SYS_prctl, &[libc::PR_CAP_AMBIENT as u64, raise, capability])?;
    }
    let keeps = from.call(SYS_prctl, &[libc::PR_GET_KEEPCAPS as u64])?;
    to.call(SYS_prctl, &[PR_SET_KEEPCAPS as u64, keeps])?;
    Ok(())
}

/// Makes a syscall with other effective ids, which the kernel records in the new object.
pub(super) fn call_as(
    thread: &Remote,
    (uid, gid): (u32, u32),
    number: i64,
    arguments: &[u64],
) -> Copied<u64> {
    let own = Credentials::read(thread)?;
    if (own.uids[1], own.gids[1]) == (uid.into(), gid.into()) {
        return Ok(thread.call(number, arguments)?);
    }
    thread.call(SYS_setresgid, &[UNCHANGED, gid.into(), UNCHANGED])?;
    thread.call(SYS_setresuid, &[UNCHANGED, uid.into(), UNCHANGED])?;
    let result = thread.call(number, arguments)?;
    thread.call(SYS_setresuid, &[UNCHANGED, own.uids[1], UNCHANGED])?;
    thread.call(SYS_setresgid, &[UNCHANGED, own.gids[1], UNCHANGED])?;
    Ok(result)
}
