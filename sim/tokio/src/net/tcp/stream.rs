//! A TCP connection.

use crate::net::ToSocketAddrs;
use crate::net::address::resolve_all;
use crate::net::socket::{Descriptor, Direction};
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::task::{Context, Poll};
use tokio::io::ReadBuf;

/// Like `tokio::net::TcpStream`. Its errors are those of Linux, and its buffers hold 1 MiB each.
#[derive(Debug)]
pub struct TcpStream(pub(in crate::net) Descriptor);

impl TcpStream {
    /// Connects to the first of the addresses that accepts.
    pub async fn connect<A: ToSocketAddrs>(address: A) -> io::Result<TcpStream> {
        let peers = resolve_all(address)?;
        let mut result = TcpStream::connect_to(peers[0]).await;
        for peer in &peers[1..] {
            if result.is_err() {
                result = TcpStream::connect_to(*peer).await;
            }
        }
        result
    }

    async fn connect_to(peer: SocketAddrV4) -> io::Result<TcpStream> {
        let descriptor = Descriptor::open(|stack| Ok(stack.open_stream()))?;
        descriptor.wait(Direction::Write, |stack, socket| stack.connect(socket, peer)).await?;
        Ok(TcpStream(descriptor))
    }

    /// Returns the address of this end.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    /// Returns the address of the other end.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.0.peer_addr()
    }

    /// Returns true if Nagle's algorithm is off.
    pub fn nodelay(&self) -> io::Result<bool> {
        self.0.call(|stack, socket| Ok(stack.no_delay(socket)))
    }

    /// Turns Nagle's algorithm off or on.
    pub fn set_nodelay(&self, nodelay: bool) -> io::Result<()> {
        self.0.call(|stack, socket| {
            stack.set_no_delay(socket, nodelay);
            Ok(())
        })
    }

    /// Makes dropping the stream reset its connection.
    pub fn set_zero_linger(&self) -> io::Result<()> {
        self.0.call(|stack, socket| {
            stack.reset_on_close(socket);
            Ok(())
        })
    }

    /// Waits for data, and returns it without removing it from the stream.
    pub async fn peek(&self, buffer: &mut [u8]) -> io::Result<usize> {
        std::future::poll_fn(|task| self.poll_peek(task, &mut ReadBuf::new(buffer))).await
    }

    /// Polls for data without removing it from the stream.
    pub fn poll_peek(
        &self,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<usize>> {
        self.poll_receive(task, buffer, true)
    }

    /// Waits until [`TcpStream::try_read`] would not block.
    pub async fn readable(&self) -> io::Result<()> {
        self.0.ready(Direction::Read).await
    }

    /// Waits until [`TcpStream::try_write`] would not block.
    pub async fn writable(&self) -> io::Result<()> {
        self.0.ready(Direction::Write).await
    }

    /// Reads the data that has arrived, or fails with `WouldBlock`.
    pub fn try_read(&self, buffer: &mut [u8]) -> io::Result<usize> {
        let bytes = self.0.call(|stack, socket| stack.read(socket, buffer.len(), false))?;
        buffer[..bytes.len()].copy_from_slice(&bytes);
        Ok(bytes.len())
    }

    /// Writes as much as the send buffer takes, or fails with `WouldBlock`.
    pub fn try_write(&self, bytes: &[u8]) -> io::Result<usize> {
        self.0.call(|stack, socket| stack.write(socket, bytes))
    }

    pub(super) fn poll_receive(
        &self,
        task: &Context<'_>,
        buffer: &mut ReadBuf<'_>,
        peeks: bool,
    ) -> Poll<io::Result<usize>> {
        self.0.poll(task, Direction::Read, |stack, socket| {
            let bytes = stack.read(socket, buffer.remaining(), peeks)?;
            buffer.put_slice(&bytes);
            Ok(bytes.len())
        })
    }

    pub(super) fn poll_send(&self, task: &Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.0.poll(task, Direction::Write, |stack, socket| stack.write(socket, bytes))
    }
}
