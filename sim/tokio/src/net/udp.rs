//! A UDP socket.

use super::ToSocketAddrs;
use super::address::{resolve_all, try_each};
use super::socket::{Descriptor, Direction};
use squall_tracer::embedded::{Socket, Stack};
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};
use tokio::io::ReadBuf;

/// Like `tokio::net::UdpSocket`, without broadcast and multicast. Sending never waits, and a
/// datagram is lost if the receive buffer is full.
#[derive(Debug)]
pub struct UdpSocket(Descriptor);

/// Copies the next datagram into `buffer`, and discards the part that does not fit.
fn receive(
    (stack, socket): (&mut Stack, Socket),
    buffer: &mut ReadBuf<'_>,
    peeks: bool,
) -> io::Result<(usize, SocketAddr)> {
    let (payload, sender) = stack.receive_from(socket, peeks)?;
    let length = payload.len().min(buffer.remaining());
    buffer.put_slice(&payload[..length]);
    Ok((length, sender.into()))
}

impl UdpSocket {
    /// Binds an address of this node, such as `0.0.0.0:7946`.
    pub async fn bind<A: ToSocketAddrs>(address: A) -> io::Result<UdpSocket> {
        try_each(address, |at| Descriptor::open(|stack| stack.bind_datagrams(at))).map(UdpSocket)
    }

    /// Sets the only peer, for [`UdpSocket::send`] and [`UdpSocket::recv`].
    pub async fn connect<A: ToSocketAddrs>(&self, address: A) -> io::Result<()> {
        try_each(address, |peer| self.0.call(|stack, socket| stack.connect(socket, peer)))
    }

    /// Returns the address to which the socket is bound.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }

    /// Returns the address to which the socket is connected.
    pub fn peer_addr(&self) -> io::Result<SocketAddr> {
        self.0.peer_addr()
    }

    /// Sends a datagram to the first address of `target`.
    pub async fn send_to<A: ToSocketAddrs>(&self, bytes: &[u8], target: A) -> io::Result<usize> {
        let target = resolve_all(target)?[0];
        self.try_send_to(bytes, target.into())
    }

    /// Like [`UdpSocket::send_to`].
    pub fn try_send_to(&self, bytes: &[u8], target: SocketAddr) -> io::Result<usize> {
        let target = resolve_all(target)?[0];
        self.0.call(|stack, socket| stack.send_to(socket, bytes, Some(target)))?;
        Ok(bytes.len())
    }

    /// Like [`UdpSocket::send_to`].
    pub fn poll_send_to(
        &self,
        _: &mut Context<'_>,
        bytes: &[u8],
        target: SocketAddr,
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(self.try_send_to(bytes, target))
    }

    /// Sends a datagram to the connected peer.
    pub async fn send(&self, bytes: &[u8]) -> io::Result<usize> {
        self.try_send(bytes)
    }

    /// Like [`UdpSocket::send`].
    pub fn try_send(&self, bytes: &[u8]) -> io::Result<usize> {
        self.0.call(|stack, socket| stack.send_to(socket, bytes, None))?;
        Ok(bytes.len())
    }

    /// Waits for a datagram, and returns its length and its sender.
    pub async fn recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.wait_for_datagram(buffer, false).await
    }

    /// Like [`UdpSocket::recv_from`], but leaves the datagram in the queue.
    pub async fn peek_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.wait_for_datagram(buffer, true).await
    }

    /// Like [`UdpSocket::recv_from`], but fails with `WouldBlock` instead of waiting.
    pub fn try_recv_from(&self, buffer: &mut [u8]) -> io::Result<(usize, SocketAddr)> {
        self.0.call(|stack, socket| receive((stack, socket), &mut ReadBuf::new(buffer), false))
    }

    /// Polls for a datagram, and returns its sender.
    pub fn poll_recv_from(
        &self,
        task: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<SocketAddr>> {
        let read = |stack: &mut Stack, socket| receive((stack, socket), buffer, false);
        self.0.poll(task, Direction::Read, read).map_ok(|(_, sender)| sender)
    }

    /// Waits for a datagram of the connected peer, and returns its length.
    pub async fn recv(&self, buffer: &mut [u8]) -> io::Result<usize> {
        Ok(self.recv_from(buffer).await?.0)
    }

    /// Like [`UdpSocket::recv`], but fails with `WouldBlock` instead of waiting.
    pub fn try_recv(&self, buffer: &mut [u8]) -> io::Result<usize> {
        Ok(self.try_recv_from(buffer)?.0)
    }

    /// Waits until [`UdpSocket::try_recv_from`] would not block.
    pub async fn readable(&self) -> io::Result<()> {
        self.0.ready(Direction::Read).await
    }

    /// Returns at once, because sending never waits.
    pub async fn writable(&self) -> io::Result<()> {
        self.0.ready(Direction::Write).await
    }

    async fn wait_for_datagram(
        &self,
        buffer: &mut [u8],
        peeks: bool,
    ) -> io::Result<(usize, SocketAddr)> {
        let read =
            |stack: &mut Stack, socket| receive((stack, socket), &mut ReadBuf::new(buffer), peeks);
        self.0.wait(Direction::Read, read).await
    }
}
