//! A replicated key-value store that uses majority quorums.
//!
//! `src/bin/replica.rs` is the server, `src/bin/client.rs` is the client, and `tests/storms.rs`
//! crashes and partitions the replicas while the client runs.

use std::time::Duration;
use tonic::transport::{Channel, Endpoint, Error};

/// Code generated from `store.proto`.
pub mod proto {
    tonic::include_proto!("store");
}

/// The port on which replicas listen.
pub const PORT: u16 = 50051;

/// Creates a channel to each of these comma-separated addresses. A call that takes longer than
/// `timeout` fails.
pub fn channels(addresses: &str, timeout: Duration) -> Result<Vec<Channel>, Error> {
    let channel = |address| {
        let endpoint = Endpoint::from_shared(format!("http://{address}:{PORT}"))?;
        Ok(endpoint.timeout(timeout).connect_timeout(timeout).connect_lazy())
    };
    addresses.split(',').map(channel).collect()
}
