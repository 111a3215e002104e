//! An emulated epoll instance. It keeps its own interest list for the files that the tracer
//! emulates. Files that the kernel implements go to a real epoll instance in the tracer.

use super::Node;
use super::descriptors::{DescriptionId, Object, READABLE};
use super::watch::{poll_now, take_events};
use crate::arch::EPOLL_PADDING;
use crate::ptrace::{Tracee, plain_struct};
use crate::snapshot::{Copied, Files};
use crate::syscall::Fd;
use std::collections::{BTreeMap, VecDeque};
use std::os::fd::OwnedFd;

const ALWAYS: u32 = (libc::EPOLLERR | libc::EPOLLHUP) as u32;
const NORMAL_READ: u32 = libc::EPOLLRDNORM as u32;
const NORMAL_WRITE: u32 = libc::EPOLLWRNORM as u32;

plain_struct! {
    /// `struct epoll_event`.
    pub(crate) struct EpollEvent { events: u32, padding: [u8; EPOLL_PADDING], data: [u8; 8] }
}

/// The key of an interest list entry. As in Linux, it is the descriptor together with the open file
/// description.
type Key = (Fd, DescriptionId);

#[derive(Clone, Debug)]
pub(crate) struct Interest {
    event: EpollEvent,
    is_queued: bool,
    /// Whether the entry is enabled. An `EPOLLONESHOT` entry is disabled once it has reported an
    /// event.
    is_armed: bool,
}

impl Interest {
    pub(crate) fn new(event: EpollEvent) -> Interest {
        Interest { event, is_queued: false, is_armed: true }
    }

    pub(crate) fn modify(&mut self, event: EpollEvent) {
        (self.event, self.is_armed) = (event, true);
    }

    pub(crate) fn has_flag(&self, flag: u32) -> bool {
        self.event.events & flag != 0
    }

    /// Returns the subset of `events` that this interest list entry reports.
    fn select(&self, events: u32) -> u32 {
        let has = |flag: i32| events & flag as u32 != 0;
        let read = if has(libc::EPOLLIN) { NORMAL_READ } else { 0 };
        let write = if has(libc::EPOLLOUT) { NORMAL_WRITE } else { 0 };
        if self.is_armed { (events | read | write) & (self.event.events | ALWAYS) } else { 0 }
    }
}

#[derive(Debug, Default)]
pub(crate) struct Epoll {
    pub(crate) interests: BTreeMap<Key, Interest>,
    /// The ready list: the entries that may have events. It can contain entries that have since
    /// been deleted.
    ready: VecDeque<Key>,
    pub(crate) kernel: Option<OwnedFd>,
    /// Whether `epoll_wait` reports kernel files before emulated files. The order flips whenever a
    /// call returns `maxevents` events, so that neither kind starves the other.
    kernel_goes_first: bool,
}

impl Epoll {
    pub(super) fn copy(&self, files: &Files) -> Copied<Epoll> {
        let kernel = self.kernel.as_ref().map(|it| files.copy_epoll(it)).transpose()?;
        Ok(Epoll { interests: self.interests.clone(), ready: self.ready.clone(), kernel, ..*self })
    }

    /// Adds an entry to the ready list if it is interested in one of `events`. Returns true if it
    /// is interested.
    pub(crate) fn trigger(&mut self, key: Key, events: u32) -> bool {
        let Some(interest) = self.interests.get_mut(&key) else { return false };
        if interest.select(events) == 0 {
            return false;
        }
        if !std::mem::replace(&mut interest.is_queued, true) {
            self.ready.push_back(key);
        }
        true
    }

    /// Moves events from the ready list to `into`. `readiness` has the current events of each entry
    /// in the ready list, in order.
    fn take_emulated(&mut self, limit: usize, readiness: &[u32], into: &mut Vec<EpollEvent>) {
        for ready in readiness {
            let Some(key) = self.ready.pop_front_if(|_| into.len() < limit) else { return };
            let Some(interest) = self.interests.get_mut(&key).filter(|it| it.is_queued) else {
                continue;
            };
            let (events, flags) = (interest.select(*ready), interest.event.events as i32);
            interest.is_queued = false;
            if events == 0 {
                continue;
            }
            into.push(EpollEvent { events, ..interest.event });
            if flags & libc::EPOLLONESHOT != 0 {
                interest.is_armed = false;
            } else if flags & libc::EPOLLET == 0 {
                self.trigger(key, events);
            }
        }
    }

    fn take_from_kernel(&self, limit: usize, into: &mut Vec<EpollEvent>) {
        let Some(kernel) = self.kernel.as_ref().filter(|_| into.len() < limit) else { return };
        let mut events = take_events(kernel, limit - into.len());
        // The events are sorted because processes that are killed together close their files in an
        // order that depends on the host.
        events.sort_by_key(|event| event.data.u64());
        into.extend(events.iter().map(|event| EpollEvent {
            events: { event.flags }.bits(),
            padding: [0; _],
            data: event.data.u64().to_ne_bytes(),
        }));
    }
}

impl Node {
    pub(crate) fn epoll_mut(&mut self, id: DescriptionId) -> Option<&mut Epoll> {
        match &mut self.descriptions.all.get_mut(&id)?.object {
            Object::Epoll(epoll) => Some(epoll),
            _ => None,
        }
    }

    pub(crate) fn epoll(&self, id: DescriptionId) -> Option<&Epoll> {
        match &self.descriptions.all.get(&id)?.object {
            Object::Epoll(epoll) => Some(epoll),
            _ => None,
        }
    }

    pub(super) fn has_events(&self, epoll: &Epoll, thread: &Tracee) -> bool {
        let is_ready = |key: &Key| {
            let interest = epoll.interests.get(key);
            interest.is_some_and(|interest| interest.select(self.readiness(key.1, thread)) != 0)
        };
        epoll.ready.iter().any(is_ready)
            || epoll.kernel.as_ref().is_some_and(|kernel| poll_now(kernel, READABLE) != 0)
    }

    /// Takes at most `limit` events from an epoll instance.
    pub(crate) fn take_epoll_events(
        &mut self,
        id: DescriptionId,
        limit: usize,
        thread: &Tracee,
    ) -> Vec<EpollEvent> {
        let queued = self.epoll(id).into_iter().flat_map(|epoll| &epoll.ready);
        let readiness: Vec<u32> = queued.map(|key| self.readiness(key.1, thread)).collect();
        let mut events = Vec::new();
        let Some(epoll) = self.epoll_mut(id) else { return events };
        if epoll.kernel_goes_first {
            epoll.take_from_kernel(limit, &mut events);
            epoll.take_emulated(limit, &readiness, &mut events);
        } else {
            epoll.take_emulated(limit, &readiness, &mut events);
            epoll.take_from_kernel(limit, &mut events);
        }
        epoll.kernel_goes_first ^= events.len() == limit;
        events
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the events that three `epoll_wait` calls report for a file that becomes readable once
    /// and stays readable.
    fn count_events(flags: i32) -> usize {
        let (mut epoll, key) = (Epoll::default(), (Fd(3), DescriptionId(1)));
        let event = EpollEvent { events: READABLE | flags as u32, padding: [0; _], data: [0; 8] };
        epoll.interests.insert(key, Interest::new(event));
        assert!(!epoll.trigger(key, libc::EPOLLOUT as u32) && epoll.trigger(key, READABLE));
        let mut events = Vec::new();
        (0..3).for_each(|_| epoll.take_emulated(8, &[READABLE], &mut events));
        events.len()
    }

    #[test]
    fn only_level_triggered_entries_are_reported_again() {
        assert_eq!([0, libc::EPOLLET, libc::EPOLLONESHOT].map(count_events), [3, 1, 1]);
    }
}
