//! Watches the kernel files that a node waits for, with one real epoll instance per node.

use super::Node;
use super::descriptors::{DescriptionId, READABLE};
use super::process::Tid;
use super::scheduler::Wait;
use crate::error::{During, Error};
use rustix::buffer::spare_capacity;
use rustix::event::epoll::{self, CreateFlags, Event, EventData, EventFlags};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use std::os::fd::{AsFd, OwnedFd};

const NO_WAIT: Option<&Timespec> = Some(&Timespec { tv_sec: 0, tv_nsec: 0 });

/// Identifies a watched file, and the reason why it is watched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WatchToken {
    /// The file is the standard output or error pipe of a command.
    Output,
    /// The file is the tracer's end of the Unix socket that stands in for an emulated file. It
    /// hangs up when programs have closed their last descriptor of that file.
    Handle(DescriptionId),
    /// The file is the real epoll instance that belongs to an emulated one.
    Epoll(DescriptionId),
    /// This thread is blocked on the file.
    Thread(Tid),
}

impl WatchToken {
    fn encode(self) -> u64 {
        match self {
            WatchToken::Output => 0,
            WatchToken::Handle(id) => id.0 << 2 | 1,
            WatchToken::Epoll(id) => id.0 << 2 | 2,
            WatchToken::Thread(tid) => (tid.0 as u64) << 2 | 3,
        }
    }

    fn decode(data: u64) -> WatchToken {
        match data & 3 {
            0 => WatchToken::Output,
            1 => WatchToken::Handle(DescriptionId(data >> 2)),
            2 => WatchToken::Epoll(DescriptionId(data >> 2)),
            _ => WatchToken::Thread(Tid((data >> 2) as i32)),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Watch(OwnedFd);

impl Watch {
    pub(super) fn new() -> Result<Watch, Error> {
        epoll::create(CreateFlags::CLOEXEC).map(Watch).during("create an epoll instance")
    }

    /// Starts to watch a file for `events`, in edge-triggered mode.
    pub(crate) fn add(&self, file: impl AsFd, token: WatchToken, events: u32) -> Result<(), Error> {
        let flags = EventFlags::from_bits_retain(events) | EventFlags::ET;
        epoll::add(&self.0, file, EventData::new_u64(token.encode()), flags).during("watch a file")
    }

    pub(super) fn has_events(&self) -> bool {
        poll_now(&self.0, READABLE) != 0
    }

    pub(super) fn discard_events(&self) {
        while !take_events(&self.0, 64).is_empty() {}
    }

    /// Stops watching the files that a blocked thread waited for. Closing the tracer's duplicate
    /// descriptors is not enough, because the program keeps the files open; see epoll(7).
    pub(super) fn remove(&self, wait: Option<Wait>) {
        for (copy, _) in wait.iter().flat_map(|wait| &wait.descriptors) {
            let _ = epoll::delete(&self.0, copy);
        }
    }
}

/// Takes at most `limit` events from a real epoll instance, without blocking.
pub(crate) fn take_events(instance: &OwnedFd, limit: usize) -> Vec<Event> {
    let mut events = Vec::with_capacity(limit);
    while let Err(Errno::INTR) = epoll::wait(instance, spare_capacity(&mut events), NO_WAIT) {}
    events
}

/// Polls a file for `events` without blocking, and returns `revents`.
pub(crate) fn poll_now(file: impl AsFd, events: u32) -> u32 {
    let mut entry = [PollFd::new(&file, PollFlags::from_bits_retain(events as u16))];
    while let Err(Errno::INTR) = poll(&mut entry, NO_WAIT) {}
    entry[0].revents().bits().into()
}

impl Node {
    /// Handles the events of all watched files, in an order that does not depend on the host.
    pub(crate) fn poll_kernel(&mut self) {
        const BATCH: usize = 64;
        self.must_poll_kernel = false;
        let mut tokens = Vec::new();
        loop {
            let events = take_events(&self.watch.0, BATCH);
            tokens.extend(events.iter().map(|event| WatchToken::decode(event.data.u64())));
            if events.len() < BATCH {
                break;
            }
        }
        tokens.sort();
        tokens.dedup();
        let mut threads = Vec::new();
        for token in tokens {
            match token {
                WatchToken::Output => self.read_output_pipes(),
                WatchToken::Handle(id) => self.release_description(id),
                WatchToken::Epoll(id) => self.notify(id, READABLE),
                WatchToken::Thread(tid) => threads.push(tid),
            }
        }
        self.scheduler.wake_in_order(threads);
        self.notify_sockets();
    }
}
