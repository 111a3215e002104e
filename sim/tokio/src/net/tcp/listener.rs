//! A TCP socket that accepts connections.

use crate::net::address::try_each;
use crate::net::socket::{Descriptor, Direction};
use crate::net::{TcpStream, ToSocketAddrs};
use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll};

/// Like `tokio::net::TcpListener`. Its errors are those of Linux.
#[derive(Debug)]
pub struct TcpListener(Descriptor);

impl TcpListener {
    /// Listens on an address of this node, such as `0.0.0.0:80`.
    pub async fn bind<A: ToSocketAddrs>(address: A) -> io::Result<TcpListener> {
        try_each(address, |at| Descriptor::open(|stack| stack.listen(at))).map(TcpListener)
    }

    /// Waits for a connection, and returns it with the address of its peer.
    pub async fn accept(&self) -> io::Result<(TcpStream, SocketAddr)> {
        std::future::poll_fn(|task| self.poll_accept(task)).await
    }

    /// Polls for a connection.
    pub fn poll_accept(&self, task: &mut Context<'_>) -> Poll<io::Result<(TcpStream, SocketAddr)>> {
        let accepted = self.0.poll(task, Direction::Read, |stack, socket| stack.accept(socket));
        accepted.map_ok(|(socket, peer)| (TcpStream(self.0.sibling(socket)), peer.into()))
    }

    /// Returns the address on which the socket listens.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}
