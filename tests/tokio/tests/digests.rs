//! 100 seeds of axum and of tonic have the same digests in every execution of this binary. Each
//! test writes its digests to a file in the directory `DIGESTS`, for `.ci/long tokio` to compare.

use axum::body::{Body, to_bytes};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use squall_tokio::net::{Connector, TcpListener};
use squall_tokio::squall::prelude::scenario;
use squall_tokio::squall::{Check, Ending};
use std::collections::{BTreeSet, HashSet};
use std::time::{Duration, SystemTime};
use tokio::time::{sleep, timeout};
use tonic::transport::{Endpoint, Server};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

const STORM: &str = scenario! {
    [scenario] duration = "40s" calm = "35s"
    [cluster] nodes = 3 clients = 2
    [network] latency = "1ms..10ms" loss = "1%"
    [chaos]
    crash = { every = "2s", down = "100ms..1s" }
    partition = { every = "2s", for = "100ms..1s" }
};

/// Calls until 100 calls have succeeded.
async fn repeat(mut call: impl AsyncFnMut() -> Result<(), squall_tokio::Error>) {
    let mut successes = 0;
    while successes < 100 {
        sleep(Duration::from_millis(rand::random_range(10..100))).await;
        successes += u32::from(matches!(timeout(Duration::from_secs(1), call()).await, Ok(Ok(()))));
    }
}

fn write_digests(name: &str, check: Check) {
    let mut lines = Vec::new();
    for (seed, outcome) in check.scenario(STORM).seeds(0..100).outcomes() {
        assert_eq!(outcome.ending, Ending::Passed, "seed {seed}");
        lines.push(outcome.digest.to_string());
    }
    assert_eq!(BTreeSet::from_iter(&lines).len(), 100);
    let directory = std::env::var("DIGESTS").expect("DIGESTS names a directory");
    std::fs::write(format!("{directory}/{name}"), lines.join("\n")).unwrap();
}

#[test]
fn axum_has_digests() {
    let sample = async || {
        let numbers = (rand::random::<u64>(), rand_old::random::<u64>());
        format!("{:?}", (numbers, SystemTime::now(), HashSet::<u8>::from_iter(0..20)))
    };
    let cluster = squall_tokio::cluster()
        .node("server", async move |_| {
            let routes = axum::Router::new().route("/", axum::routing::get(sample));
            Ok(axum::serve(TcpListener::bind("0.0.0.0:80").await?, routes).await?)
        })
        .client(async |_| {
            let http = Client::builder(TokioExecutor::new()).build::<_, Body>(Connector::new());
            repeat(async || {
                let uri = format!("http://server{}/", rand::random_range(1..=3));
                let body = http.get(uri.parse()?).await?.into_body();
                Ok(to_bytes(Body::new(body), 1000).await.map(drop)?)
            })
            .await;
            Ok(())
        });
    write_digests("axum", cluster.check());
}

/// Each client asks the servers for the health of `service`.
fn check_tonic(service: &'static str) -> Check {
    squall_tokio::cluster()
        .node("server", async |_| {
            let (_reporter, health) = tonic_health::server::health_reporter();
            let incoming = TcpListener::bind("0.0.0.0:80").await?.incoming();
            Ok(Server::builder().add_service(health).serve_with_incoming(incoming).await?)
        })
        .client(async move |node| {
            let mut clients = Vec::new();
            for server in node.members("server") {
                let endpoint = Endpoint::from_shared(format!("http://{server}"))?;
                clients.push(HealthClient::new(
                    endpoint.connect_with_connector_lazy(Connector::new()),
                ));
            }
            repeat(async || {
                let index = rand::random_range(0..clients.len());
                let result =
                    clients[index].check(HealthCheckRequest { service: service.into() }).await;
                assert!(
                    !result.as_ref().is_err_and(|status| status.code() == tonic::Code::NotFound)
                );
                Ok(result.map(drop)?)
            })
            .await;
            Ok(())
        })
        .check()
}

#[test]
fn tonic_has_digests() {
    write_digests("tonic", check_tonic(""));
}

#[test]
fn story_shows_grpc_calls() {
    let check = check_tonic("absent").regressions(env!("CARGO_TARGET_TMPDIR"));
    let holds = std::panic::AssertUnwindSafe(|| check.scenario(STORM).seed(0).holds());
    let failure = std::panic::catch_unwind(holds).unwrap_err().downcast::<String>().unwrap();
    for part in ["gRPC grpc.health.v1.Health/Check", "gRPC status 5 service not registered"] {
        assert!(failure.contains(part), "{failure}");
    }
    assert!(!failure.contains("HTTP/2"), "{failure}");
}
