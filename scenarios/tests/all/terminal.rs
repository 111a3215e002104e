//! Tests the interactive replay in a pseudo-terminal: startup, navigation, exit and restoration of
//! the terminal settings.
//!
//! The tests never sleep; they read until the expected output appears.

use nix::pty::{OpenptyResult, Winsize, openpty};
use nix::sys::signal::{Signal, kill};
use nix::sys::termios::{Termios, tcgetattr};
use nix::unistd::Pid;
use std::fs::File;
use std::io::{Read, Write};
use std::process::{Child, Command, Stdio};

const RUN: [&str; 4] = ["replay", "raft/bugs/lease-read-clock-drift", "--seed", "2"];
const OPENED: &str = "\x1b[?1049h";
const CLOSED: &str = "\x1b[?1049l";

struct Desk {
    master: File,
    slave: File,
    before: Termios,
    child: Child,
    read: String,
}

impl Desk {
    fn open() -> Desk {
        let size = Winsize { ws_row: 36, ws_col: 120, ws_xpixel: 0, ws_ypixel: 0 };
        let OpenptyResult { master, slave } = openpty(&size, None).expect("cannot open a pty");
        let slave = File::from(slave);
        let before = tcgetattr(&slave).expect("tcgetattr failed");
        let end = || Stdio::from(slave.try_clone().expect("cannot clone the pty"));
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        command.args(RUN).env("TERM", "xterm-256color").env_remove("CARGO");
        let child = command.stdin(end()).stdout(end()).stderr(end()).spawn().expect("squall starts");
        Desk { master: File::from(master), slave, before, child, read: String::new() }
    }

    /// Reads until `expected` appears, then consumes and returns the output up to and including the
    /// match.
    fn until(&mut self, wanted: &str) -> String {
        let mut bytes = [0; 4096];
        loop {
            if let Some(at) = self.read.find(wanted) {
                let rest = self.read.split_off(at + wanted.len());
                return std::mem::replace(&mut self.read, rest);
            }
            let count = self.master.read(&mut bytes).expect("cannot read from the pty");
            assert_ne!(count, 0, "output ended before {wanted:?}");
            self.read.push_str(&String::from_utf8_lossy(&bytes[..count]));
        }
    }

    fn press(&mut self, keys: &str) {
        self.master.write_all(keys.as_bytes()).expect("cannot write to the pty");
    }

    fn is_restored(&self) {
        let after = tcgetattr(&self.slave).expect("tcgetattr failed");
        assert_eq!(after, self.before);
    }
}

#[test]
fn it_opens_walks_to_the_cause_quits_and_restores_the_terminal() {
    let mut desk = Desk::open();
    desk.until(OPENED);
    desk.until("this is the violation");
    assert_ne!(tcgetattr(&desk.slave).expect("tcgetattr failed"), desk.before);
    desk.press("hhy");
    desk.until("\x1b]52;c;");
    desk.press("q");
    desk.until(CLOSED);
    desk.until("\x1b[?25h");
    assert!(desk.child.wait().expect("squall exits").success());
    desk.is_restored();
}

#[test]
fn a_signal_restores_the_terminal() {
    let mut desk = Desk::open();
    desk.until("this is the violation");
    let process = Pid::from_raw(i32::try_from(desk.child.id()).expect("the pid fits in i32"));
    kill(process, Signal::SIGTERM).expect("cannot signal squall");
    desk.until(CLOSED);
    desk.child.wait().expect("squall exits");
    desk.is_restored();
}

#[test]
fn when_the_terminal_is_gone_it_ends() {
    let mut desk = Desk::open();
    desk.until("this is the violation");
    let Desk { master, slave, mut child, .. } = desk;
    drop((master, slave));
    let process = Pid::from_raw(i32::try_from(child.id()).expect("the pid fits in i32"));
    kill(process, Signal::SIGHUP).expect("cannot signal squall");
    child.wait().expect("squall exits");
}

#[test]
fn the_command_that_is_copied_reopens_the_moment() {
    let mut desk = Desk::open();
    desk.until("this is the violation");
    desk.press("hkkky");
    desk.until("\x1b]52;c;");
    let packed = desk.until("\x07");
    let command = unpacked(packed.trim_end_matches('\x07'));
    desk.press("q");
    assert!(desk.child.wait().expect("squall exits").success());
    let (_, event) = command.split_once(" --at ").expect("the command has `--at`");
    let line = format!("{command} --headless --size 80x24");
    let output = Command::new("sh").args(["-c", &line]).output().expect("cannot run sh");
    let screen = String::from_utf8_lossy(&output.stdout);
    let here = screen.lines().find(|line| line.starts_with('▌')).expect("no cursor line");
    assert!(here.contains(&format!("#{event} ")), "{command}: {here}");
}

fn unpacked(text: &str) -> String {
    const LETTERS: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let bits = text.chars().filter_map(|letter| LETTERS.find(letter));
    let bits: String = bits.map(|value| format!("{value:06b}")).collect();
    let bytes = bits.as_bytes().chunks_exact(8).map(|byte| {
        let byte = std::str::from_utf8(byte).expect("digits");
        u8::from_str_radix(byte, 2).expect("the digits are binary")
    });
    String::from_utf8(bytes.collect()).expect("invalid UTF-8")
}
