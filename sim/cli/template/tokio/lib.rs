//! An HTTP service that stores one number. Under `cargo test`, it runs in a simulation.

#[cfg(test)]
pub(crate) mod simulation;
mod storage;

#[cfg(test)]
use squall_tokio::net::TcpListener;
#[cfg(not(test))]
use tokio::net::TcpListener;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, put};
use std::sync::Arc;
use tokio::sync::Mutex;

struct Store {
    value: Mutex<u64>,
    /// Whether a write is durable before it is acknowledged. Turning this off is a bug.
    syncs: bool,
}

/// Serves `GET /value` and `PUT /value/NUMBER` on port 80.
pub async fn serve(syncs: bool) -> std::io::Result<()> {
    let store = Arc::new(Store { value: Mutex::new(storage::load()?), syncs });
    let routes = axum::Router::new().route("/value", get(read)).route("/value/{new}", put(write));
    axum::serve(TcpListener::bind("0.0.0.0:80").await?, routes.with_state(store)).await
}

async fn read(State(store): State<Arc<Store>>) -> String {
    store.value.lock().await.to_string()
}

async fn write(State(store): State<Arc<Store>>, Path(new): Path<u64>) -> StatusCode {
    let mut value = store.value.lock().await;
    if storage::save(new, store.syncs).await.is_err() {
        return StatusCode::INTERNAL_SERVER_ERROR;
    }
    *value = new;
    StatusCode::NO_CONTENT
}
