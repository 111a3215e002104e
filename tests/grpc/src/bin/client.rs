//! A client for squall's line protocol. It reads operations as JSON lines and prints their results.
//! `REPLICAS` lists the addresses of all replicas.

use grpc_store::proto::store_client::StoreClient;
use grpc_store::proto::{GetRequest, PutRequest};
use serde_json::{Value, json};
use std::env;
use std::time::Duration;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let channels = grpc_store::channels(&env::var("REPLICAS")?, Duration::from_secs(1))?;
    let mut replicas: Vec<_> = channels.into_iter().map(StoreClient::new).collect();
    for line in std::io::stdin().lines() {
        let request: Value = serde_json::from_str(&line?)?;
        let key = request["key"].as_str().unwrap_or_default().to_string();
        let result = match request["value"].as_u64() {
            None => {
                let reply = replicas[0].get(GetRequest { key }).await;
                reply.map(|reply| json!(reply.into_inner().value))
            }
            Some(value) => {
                let reply = replicas[0].put(PutRequest { key, value }).await;
                reply.map(|_| Value::Null)
            }
        };
        let id = &request["id"];
        match result {
            Ok(value) => println!("{}", json!({ "id": id, "ok": value })),
            Err(error) => println!("{}", json!({ "id": id, "unknown": error.message() })),
        }
        // Send the next request to another replica.
        replicas.rotate_left(1);
    }
    Ok(())
}
