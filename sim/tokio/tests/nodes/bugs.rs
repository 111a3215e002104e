//! General chaos finds planted bugs and shrinks them, and passes their correct twins.

use crate::{assert_contains, failure_of, template};
use squall::Check;
use squall::prelude::{Register, RegisterAnswer, RegisterOp, scenario};
use squall_tokio::Error;
use squall_tokio::net::{TcpListener, TcpStream};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::io;
use std::rc::Rc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

const STORM: &str = scenario! {
    [scenario] duration = "10s" calm = "2s"
    [cluster] nodes = 1 clients = 3
    [network] latency = "1ms..10ms" loss = "1%"
    [workload] pace = "20ms..100ms"
    [chaos] partition = { every = "2s", for = "100ms..500ms" }
    [budget] cut = 1
};

/// The request for a read. Any other number is written.
const READ: u64 = 0;

/// Opens a connection, and sends the request.
async fn send(kind: &str, request: u64) -> io::Result<TcpStream> {
    let mut stream = TcpStream::connect((kind, 1)).await?;
    stream.write_u64(request).await?;
    Ok(stream)
}

async fn call(kind: &str, request: u64) -> io::Result<u64> {
    send(kind, request).await?.read_u64().await
}

async fn serve(respond: impl AsyncFn(u64) -> io::Result<u64> + 'static) -> Result<(), Error> {
    let (listener, respond) = (TcpListener::bind("0.0.0.0:1").await?, Rc::new(respond));
    loop {
        let ((mut stream, _), respond) = (listener.accept().await?, respond.clone());
        tokio::task::spawn_local(async move {
            let response = respond(stream.read_u64().await?).await?;
            stream.write_u64(response).await
        });
    }
}

/// Serves a register. The model writes each value once, so a value identifies its write.
async fn serve_register(ignores_repeats: bool) -> Result<(), Error> {
    let (value, applied) = (Cell::new(0), RefCell::new(BTreeSet::new()));
    serve(async move |request| {
        if request != READ && (applied.borrow_mut().insert(request) || !ignores_repeats) {
            value.set(request);
        }
        Ok(value.get())
    })
    .await
}

async fn perform(kind: &str, operation: RegisterOp) -> Result<RegisterAnswer, Error> {
    Ok(match operation {
        RegisterOp::Read => RegisterAnswer::Value(call(kind, READ).await?),
        RegisterOp::Write(value) => call(kind, value).await.map(|_| RegisterAnswer::Ok)?,
    })
}

/// The clients send a request again after 200 ms.
fn check_retries(ignores_repeats: bool) -> Check {
    squall_tokio::cluster()
        .node("store", async move |_| serve_register(ignores_repeats).await)
        .operations::<Register>(async |_, operation| {
            loop {
                let attempt = perform("store", operation);
                if let Ok(result) = tokio::time::timeout(Duration::from_millis(200), attempt).await
                {
                    return result;
                }
            }
        })
        .check()
        .scenario(STORM)
        .seeds(0..10)
}

/// A proxy forwards each request on a new connection. Unless it `waits`, it acknowledges a write
/// once that is sent, which would be enough if no later connection could overtake it.
fn check_proxy(waits: bool) -> Check {
    let forward = async move |request| match request {
        _ if request == READ || waits => call("store", request).await,
        _ => send("store", request).await.map(|_| request),
    };
    squall_tokio::cluster()
        .node("proxy", async move |_| serve(forward).await)
        .node("store", async |_| serve_register(false).await)
        .operations::<Register>(async |_, operation| perform("proxy", operation).await)
        .check()
        .scenario(STORM)
        .set("cluster.nodes={ proxy = 1, store = 1 }")
        .seeds(0..10)
}

/// Asserts that the failure was shrunk to a few operations, and that its story has `parts`.
#[track_caller]
fn assert_shrunk(failure: &str, parts: &[&str]) {
    let (_, sizes) = failure.split_once(" operations to ").expect("the failure is shrunk");
    let before_unit = sizes.split(" operations").next().and_then(|text| text.rsplit(' ').next());
    assert!(before_unit.unwrap().parse::<u32>().unwrap() <= 12, "{failure}");
    assert_contains(failure, &["linearizable"]);
    assert_contains(failure, parts);
}

#[test]
fn missing_sync_is_found_and_its_story_shows_http() {
    let failure = failure_of(template::simulation::check(false).seeds(0..20));
    assert_shrunk(&failure, &["PUT /value/", "204 No Content", "crashes", "GET /value"]);
    assert!(failure.contains(" replay ") && !failure.contains(" explain "), "{failure}");
    for handshake in ["connects to", "accepts", "acknowledges"] {
        assert!(!failure.contains(handshake), "{failure}");
    }
}

#[test]
fn retried_write_is_applied_twice() {
    assert_shrunk(&failure_of(check_retries(false)), &[]);
}

#[test]
fn retried_write_is_harmless_if_repeats_are_ignored() {
    check_retries(true).holds();
}

#[test]
fn read_overtakes_a_write_on_another_connection() {
    let check = check_proxy(false);
    assert_shrunk(&failure_of(check.clone()), &[]);
    // Without loss, jitter or partitions, connections deliver in the order of their sends.
    let ordered = "cluster = { nodes = 1, clients = 3 }\nnetwork.latency = '5ms'\n\
                   workload.operations = 200";
    check.scenario(ordered).holds();
}

#[test]
fn proxy_that_waits_is_linearizable() {
    check_proxy(true).holds();
}
