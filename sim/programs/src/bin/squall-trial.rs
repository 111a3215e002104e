//! Small programs for the tests of this crate, and a command that runs a scenario with them.

#![allow(clippy::disallowed_methods, reason = "it is a program of the kind that is simulated")]

use serde_json::{Value, json};
use squall::engine::scenario::Document;
use squall::engine::subject::Planner;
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
        ["run", file, seed] => run(file, seed),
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
        ["draw", "by-processor"] => draw(true),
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

/// Runs a scenario and prints what came of it as JSON.
fn run(file: &str, seed: &str) -> ExitCode {
    let text = fs::read_to_string(file).expect("the scenario can be read");
    let document = Document::parse(file, &text).expect("it is TOML");
    let is_maelstrom = text.contains("protocol = 'maelstrom'");
    let subject = match is_maelstrom {
        true => squall_programs::maelstrom::subject(),
        false => squall_programs::subject(),
    };
    let plan = Planner::new(subject, document)
        .and_then(|planner| planner.plan(seed.parse().expect("a seed is a number")));
    match plan
        .map_err(|error| error.to_string())
        .and_then(|plan| subject.run(&plan, None).map_err(|error| error.to_string()))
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

/// Four threads that sleep an hour in turns, and hand a number on.
fn sleep() -> ExitCode {
    let (began, turn) = (Instant::now(), Arc::new((Mutex::new(0), Condvar::new())));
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
    println!("slept {} s", began.elapsed().as_secs());
    loop {
        thread::park();
    }
}

/// Two threads that count in one file and forget to lock it: they lose what the other counts
/// between their reading and their writing.
fn count() -> ExitCode {
    fs::write("count", "0").expect("it can be written");
    let counts = || {
        for _ in 0..50 {
            let count = fs::read_to_string("count").expect("it is there");
            let count: u32 = count.parse().unwrap_or(0);
            fs::write("count", (count + 1).to_string()).expect("it can be written");
        }
    };
    thread::scope(|scope| [scope.spawn(counts), scope.spawn(counts)].map(|it| it.join().is_ok()));
    let count = fs::read_to_string("count").expect("it is there");
    println!("counted {count}");
    if count != "100" {
        return ExitCode::FAILURE;
    }
    loop {
        thread::park();
    }
}

/// Says what is random on this machine, and ends; perhaps also what the processor draws, which
/// nothing can keep from a program.
fn draw(by_processor: bool) -> ExitCode {
    let read = |name: &str| fs::read_to_string(format!("/proc/sys/kernel/random/{name}"));
    let [one, other, boot] = ["uuid", "uuid", "boot_id"].map(|name| read(name).unwrap_or_default());
    let (ticks, drawn) = (ticks(), if by_processor { drawn() } else { 0 });
    println!("{} {}\n{}\n{ticks} {drawn:016x}", one.trim(), other.trim(), boot.trim());
    ExitCode::FAILURE
}

#[cfg(target_arch = "x86_64")]
#[expect(unsafe_code, reason = "an instruction that every processor has")]
fn ticks() -> u64 {
    unsafe { std::arch::x86_64::_rdtsc() }
}

#[cfg(target_arch = "x86_64")]
#[expect(unsafe_code, reason = "an instruction that the processor was asked for")]
fn drawn() -> u64 {
    let mut drawn = 0;
    if is_x86_feature_detected!("rdrand") {
        unsafe { std::arch::x86_64::_rdrand64_step(&mut drawn) };
    }
    drawn
}

#[cfg(not(target_arch = "x86_64"))]
fn ticks() -> u64 {
    0
}

#[cfg(not(target_arch = "x86_64"))]
fn drawn() -> u64 {
    0
}

/// Says what it has from whoever started it, and ends.
fn inherited() -> ExitCode {
    let count = fs::read_dir("/proc/self/fd").expect("it has files").count();
    let status = fs::read_to_string("/proc/self/status").expect("it is a process");
    let ignored = status.lines().find(|line| line.starts_with("SigIgn")).unwrap_or_default();
    let limits = fs::read_to_string("/proc/self/limits").expect("it has limits");
    let files = limits.lines().find(|line| line.contains("open files")).unwrap_or_default();
    let files = files.split_whitespace().nth(3).unwrap_or_default();
    println!("{count} files of {files}, {ignored}");
    ExitCode::FAILURE
}

/// Writes 8 KiB each 100 ms, and says when it can again after it could not.
fn fill() -> ExitCode {
    let mut file = File::create("log").expect("it can be made");
    let mut full = false;
    loop {
        match file.write_all(&[1; 8192]) {
            Ok(()) if full => println!("goes on"),
            Ok(()) => {}
            Err(error) => println!("{error}"),
        }
        full = file.write_all(&[1; 8192]).is_err();
        thread::sleep(Duration::from_millis(100));
    }
}

/// Sends its peer a datagram each 100 ms, and says when it has got one.
fn ping(peer: &str) -> ExitCode {
    let socket = UdpSocket::bind("0.0.0.0:7000").expect("the port is free");
    socket.set_read_timeout(Some(Duration::from_millis(100))).expect("it is no zero");
    loop {
        socket.send_to(b"ping", (peer, 7000)).expect("there is a way");
        if socket.recv(&mut [0; 10]).is_ok() {
            println!("got one");
        }
    }
}

/// A store that takes its time for each line it is asked, and does all at once.
fn lines() -> ExitCode {
    let store: Arc<Mutex<BTreeMap<String, Value>>> = Arc::default();
    for line in std::io::stdin().lines() {
        let asked: Value = serde_json::from_str(&line.expect("it is text")).expect("it is JSON");
        let store = store.clone();
        thread::spawn(move || {
            thread::sleep(Duration::from_millis(100));
            let key = asked["key"].to_string();
            let mut store = store.lock().unwrap();
            let told = match asked["op"].as_str() {
                Some("write") => store.insert(key, asked["value"].clone()).map(|_| Value::Null),
                _ => store.get(&key).cloned(),
            };
            println!("{}", json!({ "id": asked["id"], "ok": told }));
        });
    }
    ExitCode::SUCCESS
}

/// A client program for [`serve`].
fn client(server: &str) -> ExitCode {
    for line in std::io::stdin().lines() {
        let request: Value = serde_json::from_str(&line.expect("it is text")).expect("it is JSON");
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

/// A server that speaks as much of Redis as the tests do, and writes what it is told to a file;
/// `synced`: before it answers.
fn serve(synced: bool) -> ExitCode {
    let known = fs::read_to_string("data").unwrap_or_default();
    let pairs = known.lines().filter_map(|line| line.split_once(' '));
    let pairs = pairs.map(|(key, value)| (key.to_string(), value.to_string())).collect();
    let file = File::options().create(true).append(true).open("data").expect("it can be written");
    let store = Arc::new(Mutex::new((pairs, file)));
    let listener = TcpListener::bind("0.0.0.0:6379").expect("the port is free");
    println!("listens");
    for stream in listener.incoming() {
        let (stream, store) = (stream.expect("somebody connects"), store.clone());
        thread::spawn(move || answer(stream, &store, synced));
    }
    ExitCode::SUCCESS
}

fn answer(mut stream: TcpStream, store: &Store, synced: bool) -> Option<()> {
    let mut lines = BufReader::new(stream.try_clone().ok()?).lines();
    loop {
        let count: usize = lines.next()?.ok()?.strip_prefix('*')?.parse().ok()?;
        let words = (0..count).map(|_| lines.next().and(lines.next())?.ok());
        let words: Vec<String> = words.collect::<Option<_>>()?;
        let mut store = store.lock().unwrap();
        let said = match words.iter().map(String::as_str).collect::<Vec<_>>().as_slice() {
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
            _ => "-ERR what?\r\n".to_string(),
        };
        drop(store);
        stream.write_all(said.as_bytes()).ok()?;
    }
}
