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

const REPLAY_ARGS: [&str; 4] = ["replay", "raft/bugs/lease-read-clock-drift", "--seed", "2"];
const ENTER_ALT_SCREEN: &str = "\x1b[?1049h";
const LEAVE_ALT_SCREEN: &str = "\x1b[?1049l";

struct PtySession {
    master: File,
    slave: File,
    initial_termios: Termios,
    child: Child,
    buffer: String,
}

impl PtySession {
    fn spawn() -> PtySession {
        let size = Winsize { ws_row: 36, ws_col: 120, ws_xpixel: 0, ws_ypixel: 0 };
        let OpenptyResult { master, slave } = openpty(&size, None).expect("cannot open a pty");
        let slave = File::from(slave);
        let initial_termios = tcgetattr(&slave).expect("tcgetattr failed");
        let stdio = || Stdio::from(slave.try_clone().expect("cannot clone the pty"));
        let mut command = Command::new(env!("CARGO_BIN_EXE_squall"));
        command.args(REPLAY_ARGS).env("TERM", "xterm-256color").env_remove("CARGO");
        let child =
            command.stdin(stdio()).stdout(stdio()).stderr(stdio()).spawn().expect("squall starts");
        PtySession {
            master: File::from(master),
            slave,
            initial_termios,
            child,
            buffer: String::new(),
        }
    }

    /// Reads until `expected` appears, then consumes and returns the output up to and including the
    /// match.
    fn read_until(&mut self, expected: &str) -> String {
        let mut bytes = [0; 4096];
        loop {
            if let Some(at) = self.buffer.find(expected) {
                let rest = self.buffer.split_off(at + expected.len());
                return std::mem::replace(&mut self.buffer, rest);
            }
            let count = self.master.read(&mut bytes).expect("cannot read from the pty");
            assert_ne!(count, 0, "output ended before {expected:?}");
            self.buffer.push_str(&String::from_utf8_lossy(&bytes[..count]));
        }
    }

    fn send_keys(&mut self, keys: &str) {
        self.master.write_all(keys.as_bytes()).expect("cannot write to the pty");
    }

    fn assert_terminal_restored(&self) {
        let after = tcgetattr(&self.slave).expect("tcgetattr failed");
        assert_eq!(after, self.initial_termios);
    }
}

#[test]
fn replay_navigates_and_restores_terminal_on_quit() {
    let mut session = PtySession::spawn();
    session.read_until(ENTER_ALT_SCREEN);
    session.read_until("this is the violation");
    assert_ne!(tcgetattr(&session.slave).expect("tcgetattr failed"), session.initial_termios);
    session.send_keys("hhy");
    session.read_until("\x1b]52;c;");
    session.send_keys("q");
    session.read_until(LEAVE_ALT_SCREEN);
    session.read_until("\x1b[?25h");
    assert!(session.child.wait().expect("squall exits").success());
    session.assert_terminal_restored();
}

#[test]
fn replay_restores_terminal_on_sigterm() {
    let mut session = PtySession::spawn();
    session.read_until("this is the violation");
    let process = Pid::from_raw(i32::try_from(session.child.id()).expect("the pid fits in i32"));
    kill(process, Signal::SIGTERM).expect("cannot signal squall");
    session.read_until(LEAVE_ALT_SCREEN);
    session.child.wait().expect("squall exits");
    session.assert_terminal_restored();
}

#[test]
fn replay_exits_on_terminal_hangup() {
    let mut session = PtySession::spawn();
    session.read_until("this is the violation");
    let PtySession { master, slave, mut child, .. } = session;
    drop((master, slave));
    let process = Pid::from_raw(i32::try_from(child.id()).expect("the pid fits in i32"));
    kill(process, Signal::SIGHUP).expect("cannot signal squall");
    child.wait().expect("squall exits");
}

#[test]
fn copied_command_reopens_replay_at_same_event() {
    let mut session = PtySession::spawn();
    session.read_until("this is the violation");
    session.send_keys("hkkky");
    session.read_until("\x1b]52;c;");
    let encoded = session.read_until("\x07");
    let command = decode_base64(encoded.trim_end_matches('\x07'));
    session.send_keys("q");
    assert!(session.child.wait().expect("squall exits").success());
    let (_, event) = command.split_once(" --at ").expect("the command has `--at`");
    let line = format!("{command} --headless --size 80x24");
    let output = Command::new("sh").args(["-c", &line]).output().expect("cannot run sh");
    let screen = String::from_utf8_lossy(&output.stdout);
    let cursor_line = screen.lines().find(|line| line.starts_with('▌')).expect("no cursor line");
    assert!(cursor_line.contains(&format!("#{event} ")), "{command}: {cursor_line}");
}

fn decode_base64(text: &str) -> String {
    const ALPHABET: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let bits = text.chars().filter_map(|ch| ALPHABET.find(ch));
    let bits: String = bits.map(|value| format!("{value:06b}")).collect();
    let bytes = bits.as_bytes().chunks_exact(8).map(|byte| {
        let byte = std::str::from_utf8(byte).expect("digits");
        u8::from_str_radix(byte, 2).expect("the digits are binary")
    });
    String::from_utf8(bytes.collect()).expect("invalid UTF-8")
}
