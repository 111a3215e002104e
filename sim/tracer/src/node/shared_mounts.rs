//! Lets a node notice what other nodes do in the mounts that it shares with them.
//!
//! The kernel connects their locks, Unix sockets, FIFOs and inotify watches, but only the simulator
//! can wake a node. A node that uses one of these therefore asks to run at regular intervals.
//!
//! No other state of two nodes bypasses the simulator. A run with it uses no `PrefixCache`.

use super::{Node, WaitKey};
use crate::net::SECOND;

const POLL_INTERVAL: u64 = SECOND / 100;

impl Node {
    /// Call when the node uses a Unix socket, a FIFO or inotify on `device`. If other nodes share
    /// that device, the node starts polling.
    pub(crate) fn poll_if_shared(&mut self, device: u64) {
        self.polls_shared_mounts |= self.storage.shared_devices().contains(&device);
    }

    /// Returns the nanoseconds until the next poll, if the node needs one.
    pub(super) fn next_shared_poll(&self) -> Option<u64> {
        let may_await_lock = !self.storage.shared_devices().is_empty()
            && !self.scheduler.waiting_for(WaitKey::Locks).is_empty();
        (self.polls_shared_mounts || may_await_lock)
            .then(|| POLL_INTERVAL - self.clock.monotonic % POLL_INTERVAL)
    }

    /// If the node polls, wakes the threads that wait for a lock, a FIFO or any activity. Another
    /// node can satisfy these waits without causing a kernel event.
    pub(super) fn poll_shared_mounts(&mut self) {
        if self.next_shared_poll().is_some() {
            for key in [WaitKey::Locks, WaitKey::Fifo, WaitKey::Activity] {
                self.scheduler.wake(key);
            }
        }
    }
}
