//! The Linux AIO syscalls. Reads and writes complete during `io_submit`; only syncs take virtual
//! time.

use super::write::{FileWrite, is_writable};
use super::{direct, key_of};
use crate::arch::Call;
use crate::disk::PAGE_SIZE;
use crate::node::{Access, File, Interruption, RegularFile, Wait, WaitKey};
use crate::ptrace::{Address, Failure, Ptr, plain_struct};
use crate::storage::{AioContext, AioContextId, AioEvent, OpenFile, SyncRequest};
use crate::syscall::{Action, Context, Fd, Handled, Timespec, fail, ok};
use rustix::fs::OFlags;
use rustix::io::Errno;
use std::os::fd::OwnedFd;

const PREAD: u16 = 0;
const PWRITE: u16 = 1;
const FSYNC: u16 = 2;
const FDSYNC: u16 = 3;
const POLL: u16 = 5;
const PREADV: u16 = 7;
const PWRITEV: u16 = 8;
const FLAG_RESFD: u32 = 1;
/// The maximum number of events in an AIO context: the default of `fs.aio-max-nr`.
const EVENTS_MAX: u32 = 65_536;

plain_struct! {
    pub(in crate::syscall) struct Iocb {
        data: u64, key: u32, rwf_flags: i32, opcode: u16, priority: i16, fd: i32,
        buffer: u64, length: u64, offset: i64, reserved: u64, flags: u32, eventfd: i32,
    }
}

fn context_id(cx: &Context<'_>, address: u64) -> AioContextId {
    AioContextId { process: cx.pid.0, address }
}

fn context<'a>(cx: &'a mut Context<'_>, address: u64) -> Result<&'a mut AioContext, Errno> {
    let id = context_id(cx, address);
    cx.node.storage.aio.contexts.get_mut(&id).ok_or(Errno::INVAL)
}

/// Creates an AIO context, whose id is the address of a zeroed page. libaio looks for a completion
/// ring at that address, and falls back to `io_getevents` because the ring's magic number is
/// missing.
pub(in crate::syscall) fn io_setup(cx: &mut Context<'_>, events: u32, result: Ptr<u64>) -> Handled {
    if cx.tracee.read(result)? != 0 || events == 0 {
        return fail(Errno::INVAL);
    }
    if events > EVENTS_MAX {
        return fail(Errno::AGAIN);
    }
    let protection = (libc::PROT_READ | libc::PROT_WRITE) as u64;
    let flags = (libc::MAP_PRIVATE | libc::MAP_ANONYMOUS) as u64;
    let arguments = [0, PAGE_SIZE, protection, flags, u64::MAX];
    let address = cx.tracee.execute(libc::SYS_mmap, &arguments)? as u64;
    cx.tracee.write(result, &address)?;
    let id = context_id(cx, address);
    cx.node.storage.aio.contexts.insert(id, AioContext::new(events));
    ok(0)
}

pub(in crate::syscall) fn io_destroy(cx: &mut Context<'_>, address: u64) -> Handled {
    let id = context_id(cx, address);
    cx.node.storage.aio.contexts.remove(&id).ok_or(Errno::INVAL)?;
    cx.node.scheduler.wake(WaitKey::Aio);
    ok(cx.tracee.execute(libc::SYS_munmap, &[address, PAGE_SIZE])?)
}

/// `io_cancel` always fails with `EINVAL`, as it does on Linux for requests on regular files.
pub(in crate::syscall) fn io_cancel(
    _cx: &mut Context<'_>,
    _address: u64,
    _request: Ptr<Iocb>,
    _result: Address,
) -> Handled {
    fail(Errno::INVAL)
}

pub(in crate::syscall) fn io_submit(
    cx: &mut Context<'_>,
    address: u64,
    count: i64,
    requests: Ptr<u64>,
) -> Handled {
    context(cx, address)?;
    let count = usize::try_from(count).map_err(|_| Errno::INVAL)?;
    cx.node.scheduler.wake(WaitKey::Aio);
    for index in 0..count {
        match submit(cx, address, requests.at(index)) {
            Err(Failure::Errno(_)) if index > 0 => return ok(index),
            result => result?,
        }
    }
    ok(count)
}

fn submit(cx: &mut Context<'_>, address: u64, slot: Ptr<u64>) -> Result<(), Failure> {
    let pointer = cx.tracee.read(slot)?;
    let request: Iocb = cx.tracee.read(Ptr::new(pointer))?;
    if context(cx, address)?.is_full() {
        return fail(Errno::AGAIN);
    }
    if request.opcode == POLL {
        return cx.refuse("io_submit with IOCB_CMD_POLL", Errno::INVAL);
    }
    let File::Regular(file) = cx.file(Fd(request.fd))? else {
        return cx.refuse("io_submit on anything but a regular file", Errno::INVAL);
    };
    let eventfd = (request.flags & FLAG_RESFD != 0).then(|| copy_eventfd(cx, Fd(request.eventfd)));
    let eventfd = eventfd.transpose()?;
    let (result, sync) = match request.opcode {
        _ if request.reserved != 0 => return fail(Errno::INVAL),
        PREAD | PREADV | PWRITE | PWRITEV => transfer(cx, &request, file)?,
        FSYNC | FDSYNC if cx.node.storage.is_disk(file.device) => {
            let (key, data_only) = (key_of(file), request.opcode == FDSYNC);
            (0, Some(SyncRequest::File { key, bytes: 0..u64::MAX, data_only }))
        }
        FSYNC | FDSYNC => (0, None),
        _ => return fail(Errno::INVAL),
    };
    let event = AioEvent { data: request.data, request: pointer, result };
    let id = context_id(cx, address);
    cx.node.storage.submit_aio(id, event, eventfd, sync);
    cx.made_progress();
    Ok(())
}

fn copy_eventfd(cx: &Context<'_>, fd: Fd) -> Result<OwnedFd, Failure> {
    let file = OpenFile::new(cx.copy(fd)?)?;
    if file.path()? == b"anon_inode:[eventfd]" { Ok(file.fd) } else { fail(Errno::INVAL) }
}

/// Performs an AIO read or write. Returns the result for its completion event, and any sync that
/// must finish before that event.
fn transfer(
    cx: &mut Context<'_>,
    request: &Iocb,
    file: RegularFile,
) -> Result<(i64, Option<SyncRequest>), Failure> {
    let is_write = matches!(request.opcode, PWRITE | PWRITEV);
    let is_allowed =
        if is_write { is_writable(file) } else { !file.flags.contains(OFlags::WRONLY) };
    if !is_allowed {
        return fail(Errno::BADF);
    }
    let offset = u64::try_from(request.offset).map_err(|_| Errno::INVAL)?;
    let (mut vector, mut count) = (Address::new(request.buffer), request.length);
    if matches!(request.opcode, PREAD | PWRITE) {
        (vector, count) = (cx.tracee.scratch(), 1);
        cx.tracee.write(vector.cast(), &[request.buffer, request.length])?;
    }
    let buffers = cx.tracee.read_buffers(vector, count as usize)?;
    // I/O on tmpfs never waits, but tmpfs rejects `RWF_NOWAIT`.
    let rwf_flags = request.rwf_flags & !libc::RWF_NOWAIT;
    let number = if is_write { libc::SYS_pwritev2 } else { libc::SYS_preadv2 };
    let arguments = [request.fd as u64, vector.raw(), count, offset, 0, rwf_flags as u64];
    let (fd, offset) = (Fd(request.fd), Some(offset));
    let write = FileWrite { fd, file, buffers: &buffers, offset, rwf_flags };
    let checked = if is_write {
        write.check_alignment(cx)
    } else {
        direct::check_read(cx, fd, file, &buffers, offset)
    };
    let access = if is_write { Access::Write } else { Access::Read };
    let checked = checked.and_then(|()| cx.node.inject_io_error(cx.pid, fd, access));
    // Linux reports a misaligned or failed request in its completion event.
    let result = match checked {
        Ok(()) => cx.tracee.execute_raw(Call::new(number, &arguments))?,
        Err(Failure::Errno(errno)) => -i64::from(errno.raw_os_error()),
        Err(failure) => return Err(failure),
    };
    if !is_write || result < 0 {
        return Ok((result, None));
    }
    Ok((result, write.record(cx, result as u64)?))
}

pub(in crate::syscall) fn io_getevents(
    cx: &mut Context<'_>,
    address: u64,
    minimum: i64,
    maximum: i64,
    events: Ptr<[u64; 4]>,
    timeout: Ptr<Timespec>,
) -> Handled {
    io_pgetevents(cx, address, minimum, maximum, events, timeout, Ptr::NULL)
}

/// Handles `io_pgetevents`. `mask` points to a pair of the address and the size of a signal set.
pub(in crate::syscall) fn io_pgetevents(
    cx: &mut Context<'_>,
    address: u64,
    minimum: i64,
    maximum: i64,
    events: Ptr<[u64; 4]>,
    timeout: Ptr<Timespec>,
    mask: Ptr<[u64; 2]>,
) -> Handled {
    let mask = match cx.tracee.read_optional(mask)? {
        None | Some([0, _]) => Address::NULL,
        Some([address, 8]) => Address::new(address),
        Some(_) => return fail(Errno::INVAL),
    };
    if minimum < 0 || minimum > maximum {
        return fail(Errno::INVAL);
    }
    let timeout = cx.tracee.read_optional(timeout)?.map(Timespec::to_nanos).transpose()?;
    let deadline = cx.deadline_after(timeout);
    let has_expired = cx.has_expired(deadline);
    let completed = &context(cx, address)?.completed;
    if completed.len() < minimum as usize && !has_expired {
        let wait = Wait::new(Interruption::Fails).on(WaitKey::Aio);
        return Ok(Action::Block(wait.until(deadline).with_mask(mask)));
    }
    let encode = |event: &AioEvent| [event.data, event.request, event.result as u64, 0];
    let encoded: Vec<_> = completed.iter().take(maximum as usize).map(encode).collect();
    if encoded.is_empty() {
        return cx.timed_out(0);
    }
    cx.tracee.write_array(events, &encoded)?;
    context(cx, address)?.completed.drain(..encoded.len());
    cx.made_progress();
    ok(encoded.len())
}
