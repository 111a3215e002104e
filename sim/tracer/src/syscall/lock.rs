//! `flock` and `fcntl` record locks. The kernel manages the locks, and a blocked thread retries
//! whenever a lock may have been released. The locks on files that a node shares with the host are
//! in [`HostLocks`](crate::node::HostLocks) instead.

use super::{Action, Context, Fd, Handled, fail, ok};
use crate::arch::Call;
use crate::ipc::FileAccess;
use crate::node::{HostLock, Interruption, LockOwner, Tid, Wait, WaitKey};
use crate::ptrace::{Failure, Ptr, plain_struct};
use crate::storage::FileKey;
use rustix::fs::{FileType, OFlags, fcntl_getfl, fstat, tell};
use rustix::io::Errno;
use std::ops::{Range, RangeInclusive};
use std::os::fd::OwnedFd;
use std::rc::Rc;

/// The end of a lock that extends to the end of its file, however large that becomes.
const UNBOUNDED: u64 = 1 << 63;
/// The offsets that SQLite's file format reserves for locks, in its "lock-byte page".
const SQLITE_LOCK_BYTES: Range<i64> = 0x4000_0000..0x4000_0200;

plain_struct! {
    /// `struct flock`.
    pub(crate) struct RecordLock {
        kind: i16, whence: i16, unused: i32, start: i64, length: i64, pid: i32, padding: i32,
    }
}

impl RecordLock {
    /// Recognises the locks with which SQLite begins any transaction, and ends one that writes. A
    /// write that changes no byte makes no other syscall.
    pub(crate) fn classify_for_sqlite(self) -> Option<FileAccess> {
        const PENDING_BYTE: i64 = SQLITE_LOCK_BYTES.start;
        const WAL_WRITER: i64 = 120;
        const WAL_READERS: RangeInclusive<i64> = 123..=127;
        match (i32::from(self.kind), self.start, self.length) {
            (libc::F_RDLCK, start, 1) if start == PENDING_BYTE || WAL_READERS.contains(&start) => {
                Some(FileAccess::ReadLock)
            }
            (libc::F_UNLCK, PENDING_BYTE, 2) | (libc::F_UNLCK, WAL_WRITER, 1) => {
                Some(FileAccess::Write)
            }
            _ => None,
        }
    }
}

/// The process that holds the record lock for which a blocked thread is waiting.
struct LockHolder(Tid);

/// An open file that a node shares with the host.
struct HostFile {
    key: FileKey,
    copy: OwnedFd,
    access: OFlags,
    size: i64,
}

impl HostFile {
    /// Returns `None` if the file belongs to the node alone, like a pipe or a memfd.
    fn of(cx: &Context<'_>, fd: Fd) -> Result<Option<HostFile>, Failure> {
        let copy = cx.copy(fd)?;
        let (stat, flags) = (fstat(&copy)?, fcntl_getfl(&copy)?);
        let is_shareable = match FileType::from_raw_mode(stat.st_mode) {
            FileType::RegularFile | FileType::Directory => stat.st_nlink > 0,
            // The only host devices on a node are the memory devices, such as `/dev/null`.
            FileType::CharacterDevice => rustix::fs::major(stat.st_rdev) == 1,
            _ => false,
        };
        if !is_shareable
            || cx.node.storage.is_node_volume(stat.st_dev)
            || flags.contains(OFlags::PATH)
        {
            return Ok(None);
        }
        let key = FileKey { device: stat.st_dev, inode: stat.st_ino };
        Ok(Some(HostFile { key, copy, access: flags & OFlags::ACCMODE, size: stat.st_size }))
    }

    /// Returns the bytes that a record lock covers; see fcntl(2).
    fn bytes(&self, lock: &RecordLock) -> Result<Range<u64>, Errno> {
        let origin = match i32::from(lock.whence) {
            libc::SEEK_SET => 0,
            libc::SEEK_CUR => tell(&self.copy)? as i64,
            libc::SEEK_END => self.size,
            _ => return Err(Errno::INVAL),
        };
        let anchor = i128::from(origin) + i128::from(lock.start);
        let other =
            if lock.length == 0 { UNBOUNDED.into() } else { anchor + i128::from(lock.length) };
        let (start, end) = (anchor.min(other), anchor.max(other));
        if start < 0 {
            return Err(Errno::INVAL);
        } else if end > UNBOUNDED.into() || start == end {
            return Err(Errno::OVERFLOW);
        }
        Ok(start as u64..end as u64)
    }
}

fn wait_for_lock(cx: &Context<'_>, waits: bool) -> Handled {
    if !waits {
        return cx.would_block();
    }
    Ok(Action::Block(Wait::new(Interruption::Restartable).on(WaitKey::Locks)))
}

/// Executes the non-blocking lock syscall `call`. If another process holds the lock and `waits` is
/// set, blocks the thread.
fn try_lock(cx: &mut Context<'_>, call: Call, waits: bool) -> Handled {
    match cx.execute(call) {
        Err(Failure::Errno(Errno::AGAIN)) => wait_for_lock(cx, waits),
        result => {
            cx.node.scheduler.wake(WaitKey::Locks);
            result.and_then(ok)
        }
    }
}

pub(super) fn flock(cx: &mut Context<'_>, fd: Fd, operation: i32) -> Handled {
    let (kind, waits) = (operation & !libc::LOCK_NB, operation & libc::LOCK_NB == 0);
    let is_valid = matches!(kind, libc::LOCK_SH | libc::LOCK_EX | libc::LOCK_UN);
    let file = if is_valid { HostFile::of(cx, fd)? } else { None };
    let Some(file) = file else {
        return try_lock(cx, cx.call.with(1, (operation | libc::LOCK_NB) as u64), waits);
    };
    let lock = HostLock {
        file: file.key,
        owner: LockOwner::Description(Rc::new(file.copy)),
        is_flock: true,
        is_exclusive: kind == libc::LOCK_EX,
        bytes: 0..UNBOUNDED,
    };
    cx.node.release_closed_host_locks();
    // As in Linux, a conversion releases the old lock even if the new one is not granted.
    cx.node.host_locks.unlock(&lock);
    if !cx.progress.has_blocked {
        cx.node.scheduler.wake(WaitKey::Locks);
    }
    if kind != libc::LOCK_UN {
        if cx.node.host_locks.find_conflict(&lock).is_some() {
            return wait_for_lock(cx, waits);
        }
        cx.node.host_locks.lock(lock);
    }
    ok(0)
}

/// Handles the `fcntl` commands that set or query a record lock on a file of the host.
fn host_record_lock(
    cx: &mut Context<'_>,
    file: HostFile,
    command: i32,
    pointer: Ptr<RecordLock>,
) -> Handled {
    let request = cx.tracee.read(pointer)?;
    let (kind, bytes) = (i32::from(request.kind), file.bytes(&request)?);
    let is_query = matches!(command, libc::F_GETLK | libc::F_OFD_GETLK);
    let is_ofd = matches!(command, libc::F_OFD_GETLK | libc::F_OFD_SETLK | libc::F_OFD_SETLKW);
    match (kind, file.access) {
        (libc::F_RDLCK, OFlags::WRONLY) | (libc::F_WRLCK, OFlags::RDONLY) if !is_query => {
            return fail(Errno::BADF);
        }
        _ if is_ofd && request.pid != 0 => return fail(Errno::INVAL),
        (libc::F_RDLCK | libc::F_WRLCK, _) => {}
        (libc::F_UNLCK, _) if !is_query => {}
        _ => return fail(Errno::INVAL),
    }
    let owner = if is_ofd {
        LockOwner::Description(Rc::new(file.copy))
    } else {
        LockOwner::Process(cx.pid)
    };
    let is_exclusive = kind == libc::F_WRLCK;
    let lock = HostLock { file: file.key, owner, is_flock: false, is_exclusive, bytes };
    cx.node.release_closed_host_locks();
    let conflict = cx.node.host_locks.find_conflict(&lock).map(describe);
    if is_query {
        let unlocked = RecordLock { kind: libc::F_UNLCK as i16, ..request };
        cx.tracee.write(pointer, &conflict.unwrap_or(unlocked))?;
        return ok(0);
    }
    match conflict {
        _ if kind == libc::F_UNLCK => cx.node.host_locks.unlock(&lock),
        None => cx.node.host_locks.lock(lock),
        Some(held) if command == libc::F_SETLKW => return wait_for_process(cx, Tid(held.pid)),
        Some(_) => return wait_for_lock(cx, command == libc::F_OFD_SETLKW),
    }
    cx.node.scheduler.wake(WaitKey::Locks);
    ok(0)
}

/// Returns a lock as `F_GETLK` reports it.
fn describe(lock: &HostLock) -> RecordLock {
    let Range { start, end } = lock.bytes;
    RecordLock {
        kind: if lock.is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK } as i16,
        start: start as i64,
        length: if end == UNBOUNDED { 0 } else { (end - start) as i64 },
        pid: if let LockOwner::Process(pid) = lock.owner { pid.0 } else { -1 },
        ..bytemuck::Zeroable::zeroed()
    }
}

/// Handles the `fcntl` commands that set or query a record lock.
pub(super) fn record_lock(
    cx: &mut Context<'_>,
    fd: Fd,
    command: i32,
    lock: Ptr<RecordLock>,
) -> Handled {
    if cx.tracee.read(lock).is_ok_and(|lock| SQLITE_LOCK_BYTES.contains(&lock.start)) {
        cx.node.record_sqlite_lock();
    }
    if let Some(file) = HostFile::of(cx, fd)? {
        return host_record_lock(cx, file, command, lock);
    }
    let immediate = match command {
        libc::F_GETLK | libc::F_OFD_GETLK => return Ok(Action::PassThrough),
        libc::F_SETLKW => libc::F_SETLK,
        libc::F_OFD_SETLKW => libc::F_OFD_SETLK,
        other => other,
    };
    let action = try_lock(cx, cx.call.with(1, immediate as u64), immediate != command)?;
    if command == libc::F_SETLKW && matches!(action, Action::Block(_)) {
        let query = cx.tracee.scratch().cast();
        cx.tracee.write(query, &cx.tracee.read(lock)?)?;
        cx.tracee.execute(libc::SYS_fcntl, &[fd.0 as u64, libc::F_GETLK as u64, query.raw()])?;
        let holder = Tid(cx.tracee.read(query)?.pid);
        return wait_for_process(cx, holder);
    }
    Ok(action)
}

/// Blocks the thread on a POSIX record lock that `holder` has, unless that would be a deadlock.
fn wait_for_process(cx: &mut Context<'_>, holder: Tid) -> Handled {
    if would_deadlock(cx, holder) {
        return fail(Errno::DEADLK);
    }
    cx.progress.state = Some(Box::new(LockHolder(holder)));
    wait_for_lock(cx, true)
}

/// Returns true if `holder` waits, directly or through other processes, for a record lock that the
/// calling process holds.
fn would_deadlock(cx: &Context<'_>, holder: Tid) -> bool {
    let waiters = cx.node.scheduler.waiting_for(WaitKey::Locks);
    let next = |pid: &Tid| {
        let threads = waiters.iter().filter(|tid| !cx.node.scheduler.is_woken(**tid));
        let mut threads = threads.map(|tid| &cx.node.threads[tid]).filter(|it| it.pid == *pid);
        threads.find_map(|it| Some(it.progress.state.as_ref()?.downcast_ref::<LockHolder>()?.0))
    };
    std::iter::successors(Some(holder), next).take(waiters.len() + 1).any(|pid| pid == cx.pid)
}
