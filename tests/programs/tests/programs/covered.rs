//! Takes a different branch for each way in which a process can end.

use std::os::unix::process::CommandExt;
use std::process::{Command, abort};
use std::time::Duration;

fn wait() {
    std::thread::sleep(Duration::from_secs(100));
}

fn parse(text: &str) -> Result<u8, std::num::ParseIntError> {
    let first: u8 = "1".parse()?;
    let second: u8 = text.parse()?;
    Ok(first + second)
}

fn accept(listener: &std::net::TcpListener) -> std::io::Result<()> {
    loop {
        listener.accept()?;
    }
}

fn main() {
    let mode = std::env::args().nth(1).unwrap_or_default();
    match parse(&mode) {
        Ok(_) => return,
        Err(error) => println!("{error}"),
    }
    let action: fn() = match mode.as_str() {
        "exit" => || println!("exit"),
        "exec" => || drop(Command::new("true").exec()),
        "abort" => || abort(),
        "term" => || wait(),
        "kill" => || wait(),
        "group" => || wait(),
        "crash" => || wait(),
        "power" => || wait(),
        "image" => || wait(),
        "alive" => || drop(std::net::TcpListener::bind("127.0.0.1:80").map(|it| accept(&it))),
        _ => return,
    };
    if let Err(error) = std::env::current_dir() {
        // No test reaches this.
        println!("{error}");
    }
    action();
}
