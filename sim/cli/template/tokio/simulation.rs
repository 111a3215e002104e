//! Runs the service under faults, and checks that it behaves like one register.

use axum::body::{Body, to_bytes};
use axum::http::Request;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use squall_tokio::net::Connector;
use squall_tokio::squall::Check;
use squall_tokio::squall::prelude::{Register, RegisterAnswer, RegisterOp, scenario};
use squall_tokio::{Error, Node};

const STORM: &str = scenario! {
    [scenario] duration = "10s" calm = "3s"
    [cluster] nodes = 1 clients = 3
    [network] latency = "1ms..10ms" loss = "1%"
    [workload] pace = "20ms..100ms"
    [chaos] crash = { every = "2s", down = "100ms..1s" }
    [budget] down = 1
};

async fn perform(client: Node, operation: RegisterOp) -> Result<RegisterAnswer, Error> {
    let http = client.state(|| Client::builder(TokioExecutor::new()).build(Connector::new()));
    let request = match operation {
        RegisterOp::Read => Request::get("http://server/value"),
        RegisterOp::Write(value) => Request::put(format!("http://server/value/{value}")),
    };
    let response = http.request(request.body(Body::empty())?).await?;
    if !response.status().is_success() {
        return Err(response.status().into());
    }
    let body = to_bytes(Body::new(response.into_body()), 100).await?;
    Ok(match operation {
        RegisterOp::Read => RegisterAnswer::Value(str::from_utf8(&body)?.parse()?),
        RegisterOp::Write(_) => RegisterAnswer::Ok,
    })
}

pub(crate) fn check(syncs: bool) -> Check {
    squall_tokio::cluster()
        .node("server", async move |_| Ok(super::serve(syncs).await?))
        .operations::<Register>(perform)
        .check()
        .scenario(STORM)
}

#[test]
fn no_crash_loses_a_write() {
    check(true).seeds(0..20).holds();
}

#[test]
fn a_write_without_a_sync_can_be_lost() {
    check(false).seeds(0..20).finds("linearizable");
}
