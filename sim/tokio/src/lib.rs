//! Tests existing tokio code by deterministic simulation, in `cargo test`.
//!
//! Replace `tokio::net` by [`net`], and give each kind of node an async `main`. Every node gets a
//! real tokio runtime, whose time, randomness and network are simulated. A scenario supplies the
//! faults, and a failing run is shrunk and can be replayed.
//!
//! ```
//! use squall_tokio::net::{TcpListener, TcpStream};
//! use tokio::io::{AsyncReadExt, AsyncWriteExt};
//!
//! squall_tokio::cluster()
//!     .node("server", async |_| {
//!         let listener = TcpListener::bind("0.0.0.0:7").await?;
//!         loop {
//!             let (mut stream, _) = listener.accept().await?;
//!             tokio::spawn(async move { stream.write_u8(42).await });
//!         }
//!     })
//!     .client(async |_| {
//!         tokio::time::sleep(std::time::Duration::from_secs(1)).await;
//!         let mut stream = TcpStream::connect("server1:7").await?;
//!         assert_eq!(stream.read_u8().await?, 42);
//!         Ok(())
//!     })
//!     .check()
//!     .scenario("cluster.nodes = 1\nnetwork.loss = '10%'")
//!     .seeds(0..10)
//!     .holds();
//! ```
//!
//! [The tutorial](squall::guide::tokio) adds crashes, a disk and a check of linearizability, and
//! lists the limits.
//!
//! # Features
//!
//! * `axum`: `axum::serve` takes a [`net::TcpListener`].
//! * `hyper`: `net::Connector`, for the client of hyper-util.
//! * `tonic`: `net::TcpListener::incoming` for a server, and `net::Connector` for a channel.

// Only the replaced functions of glibc use some items.
#![cfg_attr(not(target_env = "gnu"), allow(dead_code))]

mod cluster;
mod current;
mod disk;
mod host;
mod labels;
mod machine;
mod message;
pub mod net;
mod process;
mod subject;
mod system;

pub use cluster::{Cluster, Error, Node, cluster};
pub use disk::{sync_disk, with_disk};
pub use squall;
