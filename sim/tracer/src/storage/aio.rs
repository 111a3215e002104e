//! The completion queues of Linux AIO.

use super::{Storage, SyncRequest};
use crate::ipc::SyncId;
use crate::snapshot::{Copied, refuse_if};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::Errno;
use std::collections::{BTreeMap, VecDeque};
use std::os::fd::OwnedFd;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct AioContextId {
    pub(crate) process: i32,
    pub(crate) address: u64,
}

#[derive(Clone)]
pub(crate) struct AioEvent {
    pub(crate) data: u64,
    /// The address of the request's `struct iocb` in the program.
    pub(crate) request: u64,
    pub(crate) result: i64,
}

pub(crate) struct AioContext {
    capacity: usize,
    pub(crate) completed: VecDeque<AioEvent>,
    /// The requests that wait for a sync, each with the eventfd to signal on completion, if any.
    syncing: BTreeMap<SyncId, (AioEvent, Option<OwnedFd>)>,
}

impl AioContext {
    /// Creates a context for `events` requests. As on Linux, the capacity is larger than requested,
    /// and is at least one page of events.
    pub(crate) fn new(events: u32) -> AioContext {
        let capacity = (2 * events as usize).max(127);
        AioContext { capacity, completed: VecDeque::new(), syncing: BTreeMap::new() }
    }

    pub(crate) fn is_full(&self) -> bool {
        self.completed.len() + self.syncing.len() >= self.capacity
    }

    fn complete(&mut self, event: AioEvent, eventfd: Option<OwnedFd>) {
        self.completed.push_back(event);
        // A write to an eventfd whose counter is at its maximum would block the tracer.
        if let Some(eventfd) = eventfd
            && poll(&mut [PollFd::new(&eventfd, PollFlags::OUT)], Some(&Timespec::default()))
                != Ok(0)
        {
            _ = rustix::io::write(&eventfd, &1_u64.to_ne_bytes());
        }
    }
}

#[derive(Default)]
pub(crate) struct Aio {
    pub(crate) contexts: BTreeMap<AioContextId, AioContext>,
}

impl Aio {
    pub(super) fn copy(&self) -> Copied<Aio> {
        let mut contexts = BTreeMap::new();
        for (id, old) in &self.contexts {
            refuse_if(!old.syncing.is_empty(), "an asynchronous sync is in progress")?;
            let (completed, syncing) = (old.completed.clone(), BTreeMap::new());
            contexts.insert(*id, AioContext { completed, syncing, ..*old });
        }
        Ok(Aio { contexts })
    }

    /// Completes the AIO request that waits for a sync. Returns false if no request waits for that
    /// sync.
    pub(super) fn complete_sync(&mut self, id: SyncId, ok: bool) -> bool {
        for context in self.contexts.values_mut() {
            if let Some((mut event, eventfd)) = context.syncing.remove(&id) {
                if !ok {
                    event.result = -i64::from(Errno::IO.raw_os_error());
                }
                context.complete(event, eventfd);
                return true;
            }
        }
        false
    }
}

impl Storage {
    /// Completes an AIO request immediately, or begins `sync` and completes the request when the
    /// sync ends.
    pub(crate) fn submit_aio(
        &mut self,
        id: AioContextId,
        event: AioEvent,
        eventfd: Option<OwnedFd>,
        sync: Option<SyncRequest>,
    ) {
        let sync = sync.map(|request| self.begin_sync(request));
        let context = self.aio.contexts.get_mut(&id).expect("the context has been looked up");
        match sync {
            Some(sync) => drop(context.syncing.insert(sync, (event, eventfd))),
            None => context.complete(event, eventfd),
        }
    }
}
