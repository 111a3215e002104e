//! A replica of the key-value store. `PEERS` lists the addresses of the other replicas.
//!
//! Any replica accepts any request. Each read or write first queries a majority for the newest
//! entry. It then stores its result on a majority, so that every later operation sees that result.

use grpc_store::proto::peer_client::PeerClient;
use grpc_store::proto::peer_server::{Peer, PeerServer};
use grpc_store::proto::store_server::{Store, StoreServer};
use grpc_store::proto::{Entries, Entry, GetReply, GetRequest, PutReply, PutRequest};
use prost::Message;
use std::env;
use std::fs::{self, File};
use std::io::{self, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::task::JoinSet;
use tonic::transport::{Channel, Server};
use tonic::{Request, Response, Status};

#[derive(Clone)]
struct Replica {
    entries: Arc<Mutex<Entries>>,
    peers: Vec<PeerClient<Channel>>,
    /// A planted bug: reads are served from this replica only.
    stale_reads: bool,
}

/// Returns true if `one` is newer than `other`. If the versions are equal, the higher value wins.
fn is_newer(one: &Entry, other: &Entry) -> bool {
    (one.version, one.value) > (other.version, other.value)
}

/// Writes all entries to disk. Atomic: a power loss leaves either the old or the new entries.
fn save(entries: &Entries) -> io::Result<()> {
    let mut file = File::create("entries.new")?;
    file.write_all(&entries.encode_to_vec())?;
    file.sync_all()?;
    fs::rename("entries.new", "entries")?;
    File::open(".")?.sync_all()
}

impl Replica {
    /// Stores the entry if it is newer than the local entry. Returns whichever entry is newer.
    fn store(&self, entry: Entry) -> io::Result<Entry> {
        let mut known = self.entries.lock().expect("no thread panics");
        if let Some(own) = known.entries.get(&entry.key)
            && !is_newer(&entry, own)
        {
            return Ok(own.clone());
        }
        let mut new = known.clone();
        new.entries.insert(entry.key.clone(), entry.clone());
        save(&new)?;
        *known = new;
        Ok(entry)
    }

    /// Stores the entry on a majority of replicas. Returns the newest entry held by those replicas.
    async fn exchange(&self, entry: Entry) -> Result<Entry, Status> {
        let mut responses = JoinSet::new();
        for mut peer in self.peers.clone() {
            let entry = entry.clone();
            responses.spawn(async move { peer.exchange(entry).await });
        }
        let mut newest = self.store(entry)?;
        let mut missing = self.peers.len().div_ceil(2);
        while missing > 0 {
            let response = responses.join_next().await;
            let response = response.ok_or_else(|| Status::unavailable("no majority answers"))?;
            if let Ok(Ok(response)) = response {
                let other = response.into_inner();
                newest = if is_newer(&other, &newest) { other } else { newest };
                missing -= 1;
            }
        }
        responses.detach_all();
        Ok(newest)
    }
}

#[tonic::async_trait]
impl Store for Replica {
    async fn get(&self, request: Request<GetRequest>) -> Result<Response<GetReply>, Status> {
        let unknown = Entry { key: request.into_inner().key, ..Entry::default() };
        if self.stale_reads {
            return Ok(Response::new(GetReply { value: self.store(unknown)?.value }));
        }
        let newest = self.exchange(unknown).await?;
        let value = newest.value;
        self.exchange(newest).await?;
        Ok(Response::new(GetReply { value }))
    }

    async fn put(&self, request: Request<PutRequest>) -> Result<Response<PutReply>, Status> {
        let PutRequest { key, value } = request.into_inner();
        let newest = self.exchange(Entry { key, ..Entry::default() }).await?;
        let version = newest.version + 1;
        self.exchange(Entry { version, value: Some(value), ..newest }).await?;
        Ok(Response::new(PutReply {}))
    }
}

#[tonic::async_trait]
impl Peer for Replica {
    async fn exchange(&self, request: Request<Entry>) -> Result<Response<Entry>, Status> {
        Ok(Response::new(self.store(request.into_inner())?))
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let peers = grpc_store::channels(&env::var("PEERS")?, Duration::from_millis(500))?;
    let entries = fs::read("entries").unwrap_or_default();
    let replica = Replica {
        entries: Arc::new(Mutex::new(Entries::decode(&*entries)?)),
        peers: peers.into_iter().map(PeerClient::new).collect(),
        stale_reads: env::var_os("STALE_READS").is_some(),
    };
    let server = Server::builder()
        .add_service(StoreServer::new(replica.clone()))
        .add_service(PeerServer::new(replica));
    Ok(server.serve(([0, 0, 0, 0], grpc_store::PORT).into()).await?)
}
