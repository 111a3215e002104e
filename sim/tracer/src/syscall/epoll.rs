//! The epoll syscalls.

use super::poll::milliseconds;
use super::signal::wait_mask;
use super::{Context, Fd, Handled, Timespec, fail, ok};
use crate::node::{DescriptionId, Epoll, EpollEvent, File, Interest, Interruption, Node, Object};
use crate::node::{READABLE, Wait, WaitKey, WatchToken};
use crate::ptrace::{Address, Failure, Ptr};
use rustix::event::epoll::{self, CreateFlags, EventData, EventFlags};
use rustix::io::Errno;
use rustix::process::{Resource, getrlimit};

/// The maximum number of events that one `epoll_wait` returns.
const EVENTS_MAX: usize = 1 << 16;
const EXCLUSIVE: u32 = libc::EPOLLEXCLUSIVE as u32;
/// The flags that an entry with `EPOLLEXCLUSIVE` may have.
const EXCLUSIVE_FLAGS: u32 = {
    use libc::{EPOLLERR, EPOLLET, EPOLLHUP, EPOLLIN, EPOLLOUT, EPOLLWAKEUP};
    EXCLUSIVE | (EPOLLIN | EPOLLOUT | EPOLLERR | EPOLLHUP | EPOLLWAKEUP | EPOLLET) as u32
};

pub(super) fn epoll_create(cx: &mut Context<'_>, size: i32) -> Handled {
    if size <= 0 { fail(Errno::INVAL) } else { epoll_create1(cx, 0) }
}

pub(super) fn epoll_create1(cx: &mut Context<'_>, flags: i32) -> Handled {
    if flags & !libc::EPOLL_CLOEXEC != 0 {
        return fail(Errno::INVAL);
    }
    let handle = cx.create_handle(flags)?;
    cx.install(handle, Object::Epoll(Epoll::default()))
}

fn epoll_instance(cx: &mut Context<'_>, fd: Fd) -> Result<DescriptionId, Failure> {
    match cx.target_file(fd)? {
        File::Emulated(id) if cx.node.epoll(id).is_some() => Ok(id),
        _ => fail(Errno::INVAL),
    }
}

pub(super) fn epoll_ctl(
    cx: &mut Context<'_>,
    epoll: Fd,
    operation: i32,
    fd: Fd,
    event: Ptr<EpollEvent>,
) -> Handled {
    let event = match operation {
        libc::EPOLL_CTL_ADD | libc::EPOLL_CTL_MOD => Some(cx.tracee.read(event)?),
        libc::EPOLL_CTL_DEL => None,
        _ => return fail(Errno::INVAL),
    };
    let (file, id) = (cx.file(fd)?, epoll_instance(cx, epoll)?);
    let is_new = operation == libc::EPOLL_CTL_ADD;
    let File::Emulated(target) = file else {
        return control_kernel_file(cx, id, fd, event, is_new);
    };
    let is_invalid = |event: EpollEvent| {
        event.events & EXCLUSIVE != 0
            && (!is_new || event.events & !EXCLUSIVE_FLAGS != 0 || cx.node.epoll(target).is_some())
    };
    if target == id || event.is_some_and(is_invalid) {
        return fail(Errno::INVAL);
    } else if is_new && is_watching(cx.node, target, id) {
        return fail(Errno::LOOP);
    }
    let (key, ready) = ((fd, target), cx.node.readiness(target, &cx.tracee));
    let epoll = cx.node.epoll_mut(id).expect("it is an epoll instance");
    match (epoll.interests.get_mut(&key), event) {
        (Some(_), _) if is_new => return fail(Errno::EXIST),
        (Some(interest), Some(_)) if interest.has_flag(EXCLUSIVE) => return fail(Errno::INVAL),
        (Some(interest), Some(event)) => interest.modify(event),
        (Some(_), None) => drop(epoll.interests.remove(&key)),
        (None, Some(event)) if is_new => drop(epoll.interests.insert(key, Interest::new(event))),
        (None, _) => return fail(Errno::NOENT),
    }
    if epoll.trigger(key, ready) {
        cx.node.notify(id, READABLE);
    }
    let watchers = &mut cx.description(target)?.watchers;
    watchers.retain(|watcher| *watcher != (id, fd));
    watchers.extend(event.map(|_| (id, fd)));
    ok(0)
}

/// Returns true if `outer` is an epoll instance that watches `inner`, directly or through nested
/// instances.
fn is_watching(node: &Node, outer: DescriptionId, inner: DescriptionId) -> bool {
    let mut targets = node.epoll(outer).into_iter().flat_map(|epoll| epoll.interests.keys());
    targets.any(|(_, target)| *target == inner || is_watching(node, *target, inner))
}

/// Handles `epoll_ctl` for a kernel file, by applying the operation to the tracer's real epoll
/// instance.
fn control_kernel_file(
    cx: &mut Context<'_>,
    id: DescriptionId,
    fd: Fd,
    event: Option<EpollEvent>,
    is_new: bool,
) -> Handled {
    // The kernel identifies an epoll entry by file and descriptor number, so the tracer's duplicate
    // must get the same number in every call. The entry remains after the duplicate is closed,
    // until the program closes the file.
    let limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX).min(1 << 15) as i32;
    let copy = rustix::io::fcntl_dupfd_cloexec(cx.copy(fd)?, limit - 1 - fd.0 % (limit / 4))?;
    if cx.node.epoll(id).is_some_and(|epoll| epoll.kernel.is_none()) {
        let kernel = epoll::create(CreateFlags::CLOEXEC)?;
        cx.node.watch.add(&kernel, WatchToken::Epoll(id), READABLE)?;
        cx.node.epoll_mut(id).expect("it is an epoll instance").kernel = Some(kernel);
    }
    let kernel = cx.node.epoll(id).and_then(|epoll| epoll.kernel.as_ref()).expect("it exists now");
    let Some(event) = event else { return ok(epoll::delete(kernel, &copy).map(|()| 0)?) };
    let data = EventData::new_u64(u64::from_ne_bytes(event.data));
    // `EPOLLEXCLUSIVE` hides no event from other instances, because it takes effect only while a
    // thread is blocked in the real `epoll_wait`.
    let flags = EventFlags::from_bits_retain(event.events);
    if is_new {
        epoll::add(kernel, &copy, data, flags)?;
    } else {
        epoll::modify(kernel, &copy, data, flags)?;
    }
    ok(0)
}

pub(super) fn epoll_wait(
    cx: &mut Context<'_>,
    fd: Fd,
    into: Ptr<EpollEvent>,
    limit: i32,
    timeout: i32,
) -> Handled {
    wait(cx, fd, into, limit, milliseconds(timeout), Address::NULL)
}

pub(super) fn epoll_pwait(
    cx: &mut Context<'_>,
    fd: Fd,
    into: Ptr<EpollEvent>,
    limit: i32,
    timeout: i32,
    mask: Address,
    mask_size: usize,
) -> Handled {
    let mask = wait_mask(cx, mask, mask_size)?;
    let timeout = super::go_runtime::poller_timeout(cx, timeout);
    wait(cx, fd, into, limit, milliseconds(timeout), mask)
}

pub(super) fn epoll_pwait2(
    cx: &mut Context<'_>,
    fd: Fd,
    into: Ptr<EpollEvent>,
    limit: i32,
    timeout: Ptr<Timespec>,
    mask: Address,
    mask_size: usize,
) -> Handled {
    let timeout = cx.tracee.read_optional(timeout)?.map(Timespec::to_nanos).transpose()?;
    let mask = wait_mask(cx, mask, mask_size)?;
    wait(cx, fd, into, limit, timeout, mask)
}

fn wait(
    cx: &mut Context<'_>,
    fd: Fd,
    into: Ptr<EpollEvent>,
    limit: i32,
    timeout: Option<u64>,
    mask: Address,
) -> Handled {
    let id = epoll_instance(cx, fd)?;
    if limit <= 0 {
        return fail(Errno::INVAL);
    }
    let events = cx.node.take_epoll_events(id, (limit as usize).min(EVENTS_MAX), &cx.tracee);
    if !events.is_empty() {
        cx.tracee.write_array(into, &events)?;
        return ok(events.len());
    }
    let wait = Wait::new(Interruption::Fails).on(WaitKey::Description(id)).with_mask(mask);
    let deadline = cx.deadline_after(timeout);
    cx.block_unless_expired(wait.until(deadline))
}
