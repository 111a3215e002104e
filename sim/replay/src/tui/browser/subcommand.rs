//! Runs a subcommand of this executable, and collects its output.

use rustix::process::{Pid, Signal, kill_process};
use squall_explore::text::to_single_line;
use std::io::{self, Read};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

/// The variable that makes a subcommand write its progress line although it has no terminal.
pub const PROGRESS_VARIABLE: &str = "SQUALL_INTERNAL_PROGRESS";

/// A child process. Dropping it asks the process to stop.
pub(crate) struct Subcommand {
    name: String,
    child: Child,
    output: Receiver<Vec<u8>>,
    /// The line that has not ended yet, which shows the progress.
    current_line: Vec<u8>,
    started: Instant,
    pub(crate) lines: Vec<String>,
    /// How the process has ended.
    ending: Option<String>,
}

impl Subcommand {
    #[expect(clippy::disallowed_methods, reason = "the thread and the clock are not part of a run")]
    pub(crate) fn start(arguments: &[String]) -> io::Result<Subcommand> {
        let ((mut reader, writer), (sender, output)) = (io::pipe()?, channel());
        let mut command = Command::new(std::env::current_exe()?);
        command.args(arguments).stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
        let child = command.env(PROGRESS_VARIABLE, "1").spawn()?;
        std::thread::spawn(move || {
            let mut buffer = [0; 4096];
            while let Ok(count @ 1..) = reader.read(&mut buffer)
                && sender.send(buffer[..count].to_vec()).is_ok()
            {}
        });
        let (name, started) = (arguments[0].clone(), Instant::now());
        Ok(Subcommand {
            name,
            child,
            output,
            current_line: Vec::new(),
            started,
            lines: Vec::new(),
            ending: None,
        })
    }

    pub(crate) fn is_running(&self) -> bool {
        self.ending.is_none()
    }

    /// Collects output until the process ends, or `timeout` has passed.
    pub(crate) fn poll(&mut self, timeout: Duration) {
        let end = self.started.elapsed().saturating_add(timeout);
        while self.is_running() {
            match self.output.recv_timeout(end.saturating_sub(self.started.elapsed())) {
                Ok(bytes) => bytes.into_iter().for_each(|byte| self.add_byte(byte)),
                Err(RecvTimeoutError::Timeout) => return,
                Err(RecvTimeoutError::Disconnected) => {
                    let code = self.child.wait().ok().and_then(|status| status.code());
                    self.ending =
                        Some(code.map_or("stopped".into(), |it| format!("exit code {it}")));
                }
            }
        }
    }

    fn add_byte(&mut self, byte: u8) {
        if byte == b'\n' {
            self.lines.push(self.progress());
        }
        self.current_line.push(byte);
        if byte == b'\n' || self.current_line.ends_with(b"\r\x1b[2K") {
            self.current_line.clear();
        }
    }

    pub(crate) fn progress(&self) -> String {
        to_single_line(&String::from_utf8_lossy(&self.current_line))
    }

    /// Sends SIGTERM. `shrink` handles it by writing its best result so far.
    pub(crate) fn stop(&self) {
        if self.is_running() {
            let _ = kill_process(Pid::from_child(&self.child), Signal::TERM);
        }
    }

    pub(crate) fn describe(&self) -> String {
        match &self.ending {
            Some(ending) => format!("{}: {ending} · Esc closes", self.name),
            None => format!("{} … {} s · Esc stops", self.name, self.started.elapsed().as_secs()),
        }
    }
}

impl Drop for Subcommand {
    fn drop(&mut self) {
        self.stop();
    }
}
