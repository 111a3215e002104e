//! Notices changes of the kernel's files that a node waits for, with one epoll instance per node.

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

/// Why a file is watched.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Token {
    /// It is an output pipe of a command.
    Output,
    /// It is the tracer's end of a handle.
    Handle(DescriptionId),
    /// It holds the kernel's files of an emulated epoll instance.
    Epoll(DescriptionId),
    /// A thread is blocked on it.
    Thread(Tid),
}

impl Token {
    fn encode(self) -> u64 {
        match self {
            Token::Output => 0,
            Token::Handle(id) => id.0 << 2 | 1,
            Token::Epoll(id) => id.0 << 2 | 2,
            Token::Thread(tid) => (tid.0 as u64) << 2 | 3,
        }
    }

    fn decode(data: u64) -> Token {
        match data & 3 {
            0 => Token::Output,
            1 => Token::Handle(DescriptionId(data >> 2)),
            2 => Token::Epoll(DescriptionId(data >> 2)),
            _ => Token::Thread(Tid((data >> 2) as i32)),
        }
    }
}

#[derive(Debug)]
pub(crate) struct Watch(OwnedFd);

impl Watch {
    pub(super) fn new() -> Result<Watch, Error> {
        epoll::create(CreateFlags::CLOEXEC).map(Watch).during("create an epoll instance")
    }

    /// Watches a file, edge-triggered.
    pub(crate) fn add(&self, file: impl AsFd, token: Token, events: u32) -> Result<(), Error> {
        let flags = EventFlags::from_bits_retain(events) | EventFlags::ET;
        epoll::add(&self.0, file, EventData::new_u64(token.encode()), flags).during("watch a file")
    }

    /// Stops watching the files of a wait. Closing the copies would not, as the files stay open.
    pub(super) fn remove(&self, wait: Option<Wait>) {
        for (copy, _) in wait.iter().flat_map(|wait| &wait.descriptors) {
            let _ = epoll::delete(&self.0, copy);
        }
    }
}

/// Takes at most `limit` events from an epoll instance of the kernel, without waiting.
pub(super) fn take_events(instance: &OwnedFd, limit: usize) -> Vec<Event> {
    let mut events = Vec::with_capacity(limit);
    while let Err(Errno::INTR) = epoll::wait(instance, spare_capacity(&mut events), NO_WAIT) {}
    events
}

/// Returns those of `events` that are true of a file now, as well as errors and hang-ups.
pub(crate) fn poll_now(file: impl AsFd, events: u32) -> u32 {
    let mut entry = [PollFd::new(&file, PollFlags::from_bits_retain(events as u16))];
    while let Err(Errno::INTR) = poll(&mut entry, NO_WAIT) {}
    entry[0].revents().bits().into()
}

impl Node {
    /// Acts on all changes, in an order that does not depend on the host.
    pub(super) fn poll_kernel(&mut self) {
        const BATCH: usize = 64;
        self.must_poll_kernel = false;
        let mut tokens = Vec::new();
        loop {
            let events = take_events(&self.watch.0, BATCH);
            tokens.extend(events.iter().map(|event| Token::decode(event.data.u64())));
            if events.len() < BATCH {
                break;
            }
        }
        tokens.sort();
        tokens.dedup();
        let mut threads = Vec::new();
        for token in tokens {
            match token {
                Token::Output => self.read_output_pipes(),
                Token::Handle(id) => self.release_description(id),
                Token::Epoll(id) => self.notify(id, READABLE),
                Token::Thread(tid) => threads.push(tid),
            }
        }
        self.scheduler.wake_in_order(threads);
        self.notify_sockets();
    }
}
