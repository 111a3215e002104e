//! TCP, UDP and name lookup in the simulation, with the signatures of `tokio::net`.
//!
//! The nodes have IPv4 addresses. A node's name resolves to its address, and a kind to those of all
//! its nodes. The IPv6 addresses `::` and `::1` stand for `0.0.0.0` and `127.0.0.1`.

mod address;
#[cfg(any(feature = "axum", feature = "hyper"))]
mod libraries;
mod socket;
pub mod tcp;
mod udp;

pub use address::{ToSocketAddrs, lookup_host};
#[cfg(feature = "hyper")]
pub use libraries::Connector;
pub use tcp::listener::TcpListener;
pub use tcp::stream::TcpStream;
pub use udp::UdpSocket;
