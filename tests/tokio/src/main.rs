//! Compares the speed of squall-tokio and turmoil, on the same axum service.
//!
//! Each figure is the CPU time of one run with its child processes, as the median of five.

use axum::body::{Body, to_bytes};
use axum::extract::Path;
use axum::http::Request;
use axum::routing::get;
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use std::error::Error;
use std::process::Command;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};

const LATENCY: Duration = Duration::from_millis(1);

#[derive(Clone, Copy)]
struct Load {
    servers: usize,
    /// The number of concurrent tasks of the client. Each asks the servers in turn.
    tasks: usize,
    /// The number of requests of each task.
    requests: usize,
    pause: Duration,
}

const BUSY: Load = Load { servers: 3, tasks: 12, requests: 2000, pause: Duration::ZERO };
const IDLE: Load = Load { servers: 10, tasks: 1, requests: 600, pause: Duration::from_millis(100) };

fn serve_connection(stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static) {
    let double = async |Path(number): Path<u64>| (number * 2).to_string();
    let routes = TowerToHyperService::new(axum::Router::new().route("/{number}", get(double)));
    let server = hyper::server::conn::http1::Builder::new();
    tokio::spawn(server.serve_connection(TokioIo::new(stream), routes));
}

async fn run_client<S: AsyncRead + AsyncWrite + Send + Unpin + 'static>(
    load: Load,
    connect: impl AsyncFn(String) -> std::io::Result<S> + Copy + 'static,
) -> Result<(), Box<dyn Error>> {
    let spawn = |_| tokio::task::spawn_local(send_requests(load, connect));
    for task in Vec::from_iter((0..load.tasks).map(spawn)) {
        task.await??;
    }
    Ok(())
}

async fn send_requests<S: AsyncRead + AsyncWrite + Send + Unpin + 'static>(
    load: Load,
    connect: impl AsyncFn(String) -> std::io::Result<S>,
) -> Result<(), Box<dyn Error>> {
    let mut senders = Vec::new();
    for number in 1..=load.servers {
        let stream = TokioIo::new(connect(format!("server{number}:80")).await?);
        let (sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
        tokio::spawn(connection);
        senders.push(sender);
    }
    for number in 0..load.requests {
        let sender = &mut senders[number % load.servers];
        sender.ready().await?;
        let response = sender.send_request(Request::get(format!("/{number}")).body(Body::empty())?);
        let body = to_bytes(Body::new(response.await?.into_body()), 100).await?;
        assert_eq!(body, (number * 2).to_string());
        if !load.pause.is_zero() {
            tokio::time::sleep(load.pause).await;
        }
    }
    Ok(())
}

fn run_squall(load: Load) {
    use squall_tokio::net::{TcpListener, TcpStream};
    let scenario = format!(
        "cluster.nodes = {}\nnetwork.latency = '{LATENCY:?}'\nscenario.duration = '100s'",
        load.servers
    );
    squall_tokio::cluster()
        .node("server", async |_| {
            let listener = TcpListener::bind("0.0.0.0:80").await?;
            loop {
                serve_connection(listener.accept().await?.0);
            }
        })
        .client(async move |_| Ok(run_client(load, TcpStream::connect).await?))
        .check()
        .scenario(&scenario)
        .check_determinism_every(0)
        .seed(0)
        .holds();
}

fn run_turmoil(load: Load) {
    use turmoil::net::{TcpListener, TcpStream};
    let mut sim = turmoil::Builder::new()
        .simulation_duration(Duration::from_secs(1000))
        .min_message_latency(LATENCY)
        .max_message_latency(LATENCY)
        .build();
    for number in 1..=load.servers {
        sim.host(format!("server{number}"), || async {
            let listener = TcpListener::bind("0.0.0.0:80").await?;
            loop {
                serve_connection(listener.accept().await?.0);
            }
        });
    }
    sim.client("client", run_client(load, TcpStream::connect));
    sim.run().expect("the client succeeds");
}

/// Returns the CPU time of all descendants that have ended.
fn read_children_time() -> Duration {
    // SAFETY: zero is a valid `rusage`, and the pointer is valid.
    let usage = unsafe {
        let mut usage = std::mem::zeroed::<libc::rusage>();
        libc::getrusage(libc::RUSAGE_CHILDREN, &mut usage);
        usage
    };
    let convert =
        |time: libc::timeval| Duration::new(time.tv_sec as u64, time.tv_usec as u32 * 1000);
    convert(usage.ru_utime) + convert(usage.ru_stime)
}

fn measure(simulator: &str, load: &str) -> Duration {
    let before = read_children_time();
    let mut command = Command::new(std::env::current_exe().expect("the executable has a path"));
    let output = command.args([simulator, load]).output().expect("the executable starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    read_children_time() - before
}

fn main() {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    if let [simulator, load] = &arguments[..] {
        let load = if load == "busy" { BUSY } else { IDLE };
        return if simulator == "squall" { run_squall(load) } else { run_turmoil(load) };
    }
    for load in ["busy", "idle"] {
        let pairs = [(); 5].map(|()| [measure("squall", load), measure("turmoil", load)]);
        let [squall, turmoil] = [0, 1].map(|column| {
            let mut times = pairs.map(|pair| pair[column]);
            times.sort();
            times[2]
        });
        let speed = turmoil.as_secs_f64() / squall.as_secs_f64();
        let [squall, turmoil] = [squall, turmoil].map(|time| time.as_millis());
        println!("{load}: squall {squall} ms, turmoil {turmoil} ms, {speed:.2} times its speed");
    }
}
