//! Runs a subcommand of this executable, and collects its output.

use rustix::process::{Pid, Signal, kill_process};
use squall_explore::text::to_single_line;
use std::io::{self, BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};

/// A child process. Dropping it asks the process to stop.
pub(crate) struct Subcommand {
    name: String,
    child: Child,
    output: Receiver<String>,
    started: Instant,
    pub(crate) lines: Vec<String>,
    /// How the process has ended.
    ending: Option<String>,
}

impl Subcommand {
    #[expect(clippy::disallowed_methods, reason = "the thread and the clock are not part of a run")]
    pub(crate) fn start(arguments: &[String]) -> io::Result<Subcommand> {
        let ((reader, writer), (sender, output)) = (io::pipe()?, channel());
        let mut command = Command::new(std::env::current_exe()?);
        command.args(arguments).stdin(Stdio::null()).stdout(writer.try_clone()?).stderr(writer);
        let child = command.spawn()?;
        std::thread::spawn(move || {
            let mut lines = BufReader::new(reader).split(b'\n').map_while(Result::ok);
            lines.try_for_each(|line| sender.send(to_single_line(&String::from_utf8_lossy(&line))))
        });
        let (name, started) = (arguments[0].clone(), Instant::now());
        Ok(Subcommand { name, child, output, started, lines: Vec::new(), ending: None })
    }

    pub(crate) fn is_running(&self) -> bool {
        self.ending.is_none()
    }

    /// Collects output until the process ends, or is silent for `timeout`.
    pub(crate) fn poll(&mut self, timeout: Duration) {
        while self.is_running() {
            match self.output.recv_timeout(timeout) {
                Ok(line) => self.lines.push(line),
                Err(RecvTimeoutError::Timeout) => return,
                Err(RecvTimeoutError::Disconnected) => {
                    let code = self.child.wait().ok().and_then(|status| status.code());
                    self.ending =
                        Some(code.map_or("stopped".into(), |it| format!("exit code {it}")));
                }
            }
        }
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
