//! An open socket in the network stack of the current process.

use crate::current::{self, ProcessState};
use squall::engine::misuse::blame_protocol;
use squall_tracer::embedded::{Socket, Stack};
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::task::{Context, Poll};

/// What an operation waits for if it would block.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Read,
    Write,
}

/// Holds only numbers, so it is `Send` and `Sync`.
#[derive(Debug)]
pub(super) struct Descriptor {
    process: u64,
    socket: Socket,
}

fn with_stack<T>(
    process: &ProcessState,
    operation: impl FnOnce(&mut Stack) -> io::Result<T>,
) -> io::Result<T> {
    if process.is_stopped() {
        return Err(io::Error::other("the node has crashed"));
    }
    let result = operation(&mut process.machine.borrow_mut().stack);
    process.wake_waiters();
    result
}

impl Descriptor {
    pub(super) fn open(
        open: impl FnOnce(&mut Stack) -> io::Result<Socket>,
    ) -> io::Result<Descriptor> {
        let process = current::process();
        Ok(Descriptor { socket: with_stack(&process, open)?, process: process.id })
    }

    /// Wraps another socket of the same process.
    pub(super) fn sibling(&self, socket: Socket) -> Descriptor {
        Descriptor { process: self.process, socket }
    }

    fn owner(&self) -> Rc<ProcessState> {
        let process = current::process();
        blame_protocol(|| {
            assert!(
                process.id == self.process || process.is_stopped(),
                "a socket of another node or of an earlier boot is used; a static or a captured \
                 value must not hold connections, but `Node::state` can"
            );
        });
        process
    }

    pub(super) fn call<T>(
        &self,
        operation: impl FnOnce(&mut Stack, Socket) -> io::Result<T>,
    ) -> io::Result<T> {
        with_stack(&self.owner(), |stack| operation(stack, self.socket))
    }

    /// Like [`Descriptor::call`], but waits if the operation would block.
    pub(super) fn poll<T>(
        &self,
        task: &Context<'_>,
        direction: Direction,
        operation: impl FnOnce(&mut Stack, Socket) -> io::Result<T>,
    ) -> Poll<io::Result<T>> {
        let process = self.owner();
        match with_stack(&process, |stack| operation(stack, self.socket)) {
            // A loop that ignores errors must not spin in a stopped process.
            _ if process.is_stopped() => Poll::Pending,
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let mut all = process.waiters.borrow_mut();
                let waiters = all.entry(self.socket).or_default();
                let wakers = match direction {
                    Direction::Read => &mut waiters.readers,
                    Direction::Write => &mut waiters.writers,
                };
                if !wakers.iter().any(|waker| waker.will_wake(task.waker())) {
                    wakers.push(task.waker().clone());
                }
                Poll::Pending
            }
            result => Poll::Ready(result),
        }
    }

    pub(super) async fn wait<T>(
        &self,
        direction: Direction,
        mut operation: impl FnMut(&mut Stack, Socket) -> io::Result<T>,
    ) -> io::Result<T> {
        std::future::poll_fn(|task| self.poll(task, direction, &mut operation)).await
    }

    /// Waits until an operation in `direction` would not block.
    pub(super) async fn ready(&self, direction: Direction) -> io::Result<()> {
        let check = |stack: &mut Stack, socket| {
            let state = stack.readiness(socket);
            let is_read = direction == Direction::Read;
            let is_ready = if is_read { state.is_readable } else { state.is_writable };
            if is_ready { Ok(()) } else { Err(io::ErrorKind::WouldBlock.into()) }
        };
        self.wait(direction, check).await
    }

    pub(super) fn local_addr(&self) -> io::Result<SocketAddr> {
        self.call(|stack, socket| Ok(stack.local_address(socket).into()))
    }

    pub(super) fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.call(|stack, socket| Ok(stack.peer_address(socket)?.into()))
    }

    /// Like [`Descriptor::call`] for a destructor, which may run outside the socket's process.
    pub(super) fn call_in_owner(&self, operation: impl FnOnce(&mut Stack, Socket)) {
        if let Some(process) = current::try_process().filter(|process| process.id == self.process) {
            // The only error is that the process has stopped.
            let _ = with_stack(&process, |stack| {
                operation(stack, self.socket);
                Ok(())
            });
        }
    }
}

impl Drop for Descriptor {
    fn drop(&mut self) {
        self.call_in_owner(Stack::close);
        if let Some(process) = current::try_process().filter(|process| process.id == self.process) {
            let waiters = process.waiters.borrow_mut().remove(&self.socket);
            drop(waiters);
        }
    }
}
