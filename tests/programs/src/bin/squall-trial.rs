//! Small programs for the tests of this crate, and a command that runs a scenario with them.

#![allow(
    clippy::disallowed_methods,
    reason = "this program runs under the tracer, not in the simulator"
)]

use serde_json::{Value, json};
use squall::engine::event::Event;
use squall::engine::scenario::Document;
use squall::engine::subject::Planner;
use squall::engine::trace::{Reader, RunState};
use squall_cli::Catalogue;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::process::ExitCode;
use std::sync::{Arc, Condvar, Mutex};
use std::thread;
use std::time::{Duration, Instant};

fn main() -> ExitCode {
    if let Some(exit) = squall_programs::take_part() {
        return exit;
    }
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    match arguments.as_slice() {
        ["run", file, seed] if *seed != "--json" => run(file, seed, None),
        ["events", file, seed] => run(file, seed, Some(&mut EventPrinter)),
        [
            "run" | "sweep" | "merge" | "shrink" | "explain" | "worker" | "inspect" | "replay"
            | "report" | "export" | "pack" | "doctor" | "verify" | "exec",
            ..,
        ] => squall_cli::main(&Catalogue::new().with_protocols([squall_programs::subject()])),
        ["sleep"] => sleep(),
        ["tick", _] => loop {
            thread::sleep(Duration::from_millis(10));
        },
        ["serve", sync] => serve(*sync == "synced"),
        ["lines"] => lines(),
        ["client", server] => client(server),
        ["count"] => count(),
        ["fill"] => fill(),
        ["inherited"] => inherited(),
        ["draw"] => draw(false),
        ["draw", "rdrand"] => draw(true),
        ["flood"] => loop {
            println!("{}", "all is well ".repeat(100));
        },
        ["fail"] => {
            println!("no such table");
            ExitCode::from(3)
        }
        ["ping", peer] => ping(peer),
        ["idle"] => loop {
            thread::park();
        },
        _ => ExitCode::from(2),
    }
}

/// Runs a scenario and prints its report as JSON.
struct EventPrinter;

impl Reader for EventPrinter {
    fn event(&mut self, event: &Event, _: &dyn RunState) {
        println!("{}", event.text.as_deref().unwrap_or_default());
    }
}

fn run(file: &str, seed: &str, reader: Option<&mut dyn Reader>) -> ExitCode {
    let text = fs::read_to_string(file).expect("the scenario can be read");
    let document = Document::parse(file, &text).expect("the scenario is TOML");
    let is_maelstrom = text.contains("protocol = 'maelstrom'");
    let subject = if is_maelstrom {
        squall_programs::maelstrom::subject()
    } else {
        squall_programs::subject()
    };
    let plan = Planner::new(subject, document)
        .and_then(|planner| planner.plan(seed.parse().expect("a seed is a number")));
    match plan
        .map_err(|error| error.to_string())
        .and_then(|plan| subject.run(&plan, reader).map_err(|error| error.to_string()))
    {
        Ok(report) => {
            println!("{}", serde_json::to_string(&report).expect("a report is plain data"));
            ExitCode::SUCCESS
        }
        Err(error) => {
            println!("{error}");
            ExitCode::from(2)
        }
    }
}

/// Four threads take turns to sleep, for an hour in total.
fn sleep() -> ExitCode {
    let (start, turn) = (Instant::now(), Arc::new((Mutex::new(0), Condvar::new())));
    let threads = (0..4).map(|own| {
        let turn = turn.clone();
        thread::spawn(move || {
            for round in 0..15 {
                let (number, changed) = &*turn;
                let mut number = number.lock().unwrap();
                while *number != round * 4 + own {
                    number = changed.wait(number).unwrap();
                }
                thread::sleep(Duration::from_secs(60));
                *number += 1;
                changed.notify_all();
            }
        })
    });
    let threads: Vec<_> = threads.collect();
    threads.into_iter().for_each(|thread| thread.join().unwrap());
    println!("slept {} s", start.elapsed().as_secs());
    loop {
        thread::park();
    }
}

/// Two threads increment a counter in a file without a lock, so updates can be lost.
fn count() -> ExitCode {
    fs::write("count", "0").expect("the file is writable");
    let counts = || {
        for _ in 0..50 {
            let count = fs::read_to_string("count").expect("the file exists");
            let count: u32 = count.parse().unwrap_or(0);
            fs::write("count", (count + 1).to_string()).expect("the file is writable");
        }
    };
    thread::scope(|scope| [scope.spawn(counts), scope.spawn(counts)].map(|it| it.join().is_ok()));
    let count = fs::read_to_string("count").expect("the file exists");
    println!("counted {count}");
    if count != "100" {
        return ExitCode::FAILURE;
    }
    loop {
        thread::park();
    }
}

/// Prints values from the sources of randomness and exits. The tracer cannot intercept rdrand, and
/// may hide it from CPUID, so the caller says whether to execute it.
fn draw(use_rdrand: bool) -> ExitCode {
    let read = |name: &str| fs::read_to_string(format!("/proc/sys/kernel/random/{name}"));
    let [one, other, boot] = ["uuid", "uuid", "boot_id"].map(|name| read(name).unwrap_or_default());
    let (ticks, random) = (ticks(), if use_rdrand { rdrand() } else { 0 });
    println!("{} {}\n{}\n{ticks} {random:016x}", one.trim(), other.trim(), boot.trim());
    ExitCode::FAILURE
}

#[cfg(target_arch = "x86_64")]
#[expect(unsafe_code, reason = "every x86-64 CPU has rdtsc")]
fn ticks() -> u64 {
    unsafe { std::arch::x86_64::_rdtsc() }
}

#[cfg(target_arch = "x86_64")]
#[expect(unsafe_code, reason = "the test has checked that the CPU has rdrand")]
fn rdrand() -> u64 {
    let mut random = 0;
    unsafe { std::arch::x86_64::_rdrand64_step(&mut random) };
    random
}

#[cfg(not(target_arch = "x86_64"))]
fn ticks() -> u64 {
    0
}

#[cfg(not(target_arch = "x86_64"))]
fn rdrand() -> u64 {
    0
}

/// Prints the process state that it inherited, and exits.
fn inherited() -> ExitCode {
    let count = fs::read_dir("/proc/self/fd").expect("/proc is mounted").count();
    let status = fs::read_to_string("/proc/self/status").expect("/proc is mounted");
    let ignored = status.lines().find(|line| line.starts_with("SigIgn")).unwrap_or_default();
    let limits = fs::read_to_string("/proc/self/limits").expect("/proc is mounted");
    let files = limits.lines().find(|line| line.contains("open files")).unwrap_or_default();
    let files = files.split_whitespace().nth(3).unwrap_or_default();
    println!("{count} files of {files}, {ignored}");
    ExitCode::FAILURE
}

/// Appends to a file every 100 ms, and reports when writes succeed again after a failure.
fn fill() -> ExitCode {
    let mut file = File::create("log").expect("the file can be created");
    let mut full = false;
    loop {
        match file.write_all(&[1; 8192]) {
            Ok(()) if full => println!("recovered"),
            Ok(()) => {}
            Err(error) => println!("{error}"),
        }
        full = file.write_all(&[1; 8192]).is_err();
        thread::sleep(Duration::from_millis(100));
    }
}

/// Sends its peer a datagram every 100 ms, and reports each one that it receives.
fn ping(peer: &str) -> ExitCode {
    let socket = UdpSocket::bind("0.0.0.0:7000").expect("the port is free");
    socket.set_read_timeout(Some(Duration::from_millis(100))).expect("the timeout is not zero");
    loop {
        socket.send_to(b"ping", (peer, 7000)).expect("the peer has a route");
        if socket.recv(&mut [0; 10]).is_ok() {
            println!("received");
        }
    }
}

/// A store that handles requests concurrently and takes 100 ms for each.
fn lines() -> ExitCode {
    let store: Arc<Mutex<BTreeMap<String, Value>>> = Arc::default();
    for line in std::io::stdin().lines() {
        let request: Value =
            serde_json::from_str(&line.expect("stdin is UTF-8")).expect("the request is JSON");
        let store = store.clone();
        thread::spawn(move || {
            thread::sleep(Duration::from_millis(100));
            let key = request["key"].to_string();
            let mut store = store.lock().unwrap();
            let result = match request["op"].as_str() {
                Some("write") => store.insert(key, request["value"].clone()).map(|_| Value::Null),
                _ => store.get(&key).cloned(),
            };
            println!("{}", json!({ "id": request["id"], "ok": result }));
        });
    }
    ExitCode::SUCCESS
}

/// A client program for [`serve`].
fn client(server: &str) -> ExitCode {
    for line in std::io::stdin().lines() {
        let request: Value =
            serde_json::from_str(&line.expect("stdin is UTF-8")).expect("the request is JSON");
        let response = match forward(server, &request) {
            Ok(value) => json!({ "id": request["id"], "ok": value }),
            Err(error) => json!({ "id": request["id"], "unknown": error.to_string() }),
        };
        println!("{response}");
    }
    ExitCode::SUCCESS
}

/// Sends a read or a write, and returns the value that was read.
fn forward(server: &str, request: &Value) -> std::io::Result<Option<u64>> {
    let key = request["key"].as_str().unwrap_or_default().to_string();
    let words = match request.get("value") {
        Some(value) => vec!["SET".to_string(), key, value.to_string()],
        None => vec!["GET".to_string(), key],
    };
    let mut command = format!("*{}\r\n", words.len());
    words.iter().for_each(|word| command += &format!("${}\r\n{word}\r\n", word.len()));
    let mut stream = TcpStream::connect(server)?;
    stream.write_all(command.as_bytes())?;
    let mut lines = BufReader::new(stream).lines();
    let mut next = || lines.next().unwrap_or(Err(std::io::ErrorKind::UnexpectedEof.into()));
    match next()?.as_str() {
        "+OK" | "$-1" => Ok(None),
        _ => Ok(next()?.parse().ok()),
    }
}

type Store = Arc<Mutex<(BTreeMap<String, String>, File)>>;

/// A server for GET and SET of the Redis protocol. It appends writes to a file and, if `synced`,
/// syncs the file before it responds.
fn serve(synced: bool) -> ExitCode {
    let known = fs::read_to_string("data").unwrap_or_default();
    let pairs = known.lines().filter_map(|line| line.split_once(' '));
    let pairs = pairs.map(|(key, value)| (key.to_string(), value.to_string())).collect();
    let file =
        File::options().create(true).append(true).open("data").expect("the file is writable");
    let store = Arc::new(Mutex::new((pairs, file)));
    let listener = TcpListener::bind("0.0.0.0:6379").expect("the port is free");
    println!("listening");
    for stream in listener.incoming() {
        let (stream, store) = (stream.expect("accept succeeds"), store.clone());
        thread::spawn(move || serve_connection(stream, &store, synced));
    }
    ExitCode::SUCCESS
}

fn serve_connection(mut stream: TcpStream, store: &Store, synced: bool) -> Option<()> {
    let mut lines = BufReader::new(stream.try_clone().ok()?).lines();
    loop {
        let count: usize = lines.next()?.ok()?.strip_prefix('*')?.parse().ok()?;
        let words = (0..count).map(|_| lines.next().and(lines.next())?.ok());
        let words: Vec<String> = words.collect::<Option<_>>()?;
        let mut store = store.lock().unwrap();
        let response = match words.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
            ["GET", key] => match store.0.get(*key) {
                Some(value) => format!("${}\r\n{value}\r\n", value.len()),
                None => "$-1\r\n".to_string(),
            },
            ["SET", key, value] => {
                store.0.insert(key.to_string(), value.to_string());
                writeln!(store.1, "{key} {value}").ok()?;
                if synced {
                    store.1.sync_data().ok()?;
                }
                "+OK\r\n".to_string()
            }
            _ => "-ERR unknown command\r\n".to_string(),
        };
        drop(store);
        stream.write_all(response.as_bytes()).ok()?;
    }
}
