//! Copies System V shared memory segments. Their contents are copied with their mappings.

use super::credentials::call_as;
use super::{Copied, refuse_if};
use crate::ptrace::Remote;
use crate::sandbox::Segment;
use libc::{IPC_CREAT, IPC_PRIVATE, IPC_RMID, SYS_shmat, SYS_shmctl, SYS_shmdt, SYS_shmget};

/// Limits the number of segments that are created in order to reach an id.
const ATTEMPTS_MAX: usize = 1000;
/// The mode bit of a segment that is removed when its last attachment ends.
const SHM_DEST: u64 = 0o1000;

/// Makes a syscall in a process of the copy.
type Caller<'a> = &'a dyn Fn(i64, &[u64]) -> Copied<u64>;

/// Creates and removes segments until one has the given id. Unlike `shm_next_id`, that advances the
/// kernel's counter, so later segments get the same ids as in the original.
fn create_with_id(id: u64, arguments: &[u64], call: Caller<'_>) -> Copied<()> {
    for _ in 0..ATTEMPTS_MAX {
        let created = call(SYS_shmget, arguments)?;
        if created == id {
            return Ok(());
        }
        call(SYS_shmctl, &[created, IPC_RMID as u64])?;
    }
    Err("too many System V segments have been created".into())
}

pub(super) fn create(segment: &Segment, creator: &Remote) -> Copied<()> {
    refuse_if(segment.attachments == 0, "a System V segment is not attached")?;
    let [uid, gid, ..] = segment.ids;
    let arguments = [segment.key as u64, segment.size, IPC_CREAT as u64 | segment.mode & 0o777];
    // Without `CAP_SYS_ADMIN`, even root cannot remove another user's segment.
    create_with_id(segment.id, &arguments, &|number, arguments| {
        call_as(creator, (uid, gid), number, arguments)
    })
}

/// Uses up the ids up to `last`, whose segments the node has removed.
pub(super) fn skip_ids(last: u64, process: &Remote) -> Copied<()> {
    create_with_id(last, &[IPC_PRIVATE as u64, 1], &|number, arguments| {
        Ok(process.call(number, arguments)?)
    })?;
    process.call(SYS_shmctl, &[last, IPC_RMID as u64])?;
    Ok(())
}

/// Attaches a segment at `address`, or anywhere if that is 0. Returns the address.
pub(super) fn attach(segment: &Segment, process: &Remote, address: u64) -> Copied<u64> {
    call_as(process, (segment.ids[0], segment.ids[1]), SYS_shmat, &[segment.id, address])
}

/// Sets `shm_lpid` and the removal mark, once all processes have attached the segment.
pub(super) fn finish(segment: &Segment, last_user: &Remote) -> Copied<()> {
    last_user.call(SYS_shmdt, &[attach(segment, last_user, 0)?])?;
    if segment.mode & SHM_DEST != 0 {
        let owner = (segment.ids[0], segment.ids[1]);
        call_as(last_user, owner, SYS_shmctl, &[segment.id, IPC_RMID as u64])?;
    }
    Ok(())
}
