//! Manages the tracer as a child process, on Linux.

use super::affinity::Pin;
use super::{decode, encode, id_maps};
use crate::error::{During, Error};
use crate::ipc::{self, Settings};
use rustix::event::{PollFd, PollFlags, Timespec, poll};
use rustix::io::retry_on_intr;
use rustix::process::{Pid, PidfdFlags, Signal, pidfd_open, pidfd_send_signal};
use std::io::{self, BufReader, Write};
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::process::CommandExt;
use std::process::{Child, ChildStdout, Command, Stdio};
use std::sync::Arc;

/// How long the tracer may take to answer a signal, or to exit once its pipes are broken.
const ANSWER_SECONDS: i64 = 5;
/// How long the tracer may pause while it writes a diagnosis. Reading a program's symbols is slow.
const DIAGNOSIS_SECONDS: i64 = 60;
/// How long the tracer may take to exit after SIGTERM, which includes saving the nodes' files.
const EXIT_SECONDS: i64 = 60;

#[derive(Debug)]
pub(super) struct Process {
    child: Child,
    output: BufReader<ChildStdout>,
    stderr: Arc<OwnedFd>,
    pin: Option<Pin>,
}

impl Process {
    pub(super) fn start(settings: &Settings) -> Result<Process, Error> {
        crate::arch::cpu_model::check_host()?;
        let pin = Pin::acquire();
        // In its own process group, the tracer does not receive the terminal's SIGINT.
        let mut child = Command::new("/proc/self/exe")
            .arg(crate::MARKER)
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .during("start the tracer")?;
        let output = BufReader::new(child.stdout.take().expect("stdout is piped"));
        let stderr = Arc::new(child.stderr.take().expect("stderr is piped").into());
        let mut process = Process { child, output, stderr, pin };
        decode(&process.receive()?)?;
        if let Err(error) = id_maps::write(process.child.id(), settings.has_images) {
            let _ = process.child.kill();
            return Err(Error::Namespaces(format!("map user ids: {error}")));
        }
        decode(&process.exchange(&encode(settings)?)?)?;
        Ok(process)
    }

    /// Pins the calling thread to the tracer's core again, or lets it leave that core.
    pub(super) fn set_pinned(&mut self, is_pinned: bool) {
        self.pin.iter_mut().for_each(|pin| pin.set_active(is_pinned));
    }

    pub(super) fn handle(&self) -> Result<Handle, Error> {
        // The tracer is reaped only after its standard input is closed. An open standard input
        // therefore proves that the pid still belongs to the tracer.
        self.child.stdin.as_ref().ok_or(Error::Terminated)?;
        let pidfd = pidfd_open(Pid::from_child(&self.child), PidfdFlags::empty());
        Ok(Handle { pidfd: Arc::new(pidfd.during("pidfd_open")?), stderr: self.stderr.clone() })
    }

    /// Sends an encoded message, and returns the encoded reply.
    pub(super) fn exchange(&mut self, message: &[u8]) -> Result<Vec<u8>, Error> {
        let input = self.child.stdin.as_mut().ok_or(Error::Terminated)?;
        match input.write_all(message) {
            Ok(()) => self.receive(),
            // The tracer may have sent an error before it exited.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => self.receive(),
            Err(error) => Err(error).during("send a request to the tracer"),
        }
    }

    fn receive(&mut self) -> Result<Vec<u8>, Error> {
        ipc::receive_bytes(&mut self.output).map_err(|error| self.explain_exit(&error))
    }

    /// Reaps a tracer whose reply could not be read, and returns an error with its exit status and
    /// its standard error.
    fn explain_exit(&mut self, error: &io::Error) -> Error {
        let handle = self.handle();
        self.child.stdin = None;
        if let Ok(handle) = handle {
            handle.wait_or_kill(ANSWER_SECONDS);
        }
        let status = self.child.wait();
        let stderr = read_message(&self.stderr, 0);
        let reason = match status {
            Ok(status) if status.success() && stderr.is_empty() => return Error::Terminated,
            Ok(status) => format!("it ended with {status}\n{stderr}"),
            Err(_) => format!("{error}\n{stderr}"),
        };
        Error::Failed { operation: "run the tracer".into(), reason: reason.trim_end().into() }
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // `Child::wait` first closes the tracer's standard input, which makes the tracer exit.
        let _ = self.child.wait();
        // Forward the tracer's standard error, which is the only report of a failure to save the
        // nodes' files.
        eprint!("{}", read_message(&self.stderr, 0));
    }
}

#[derive(Clone, Debug)]
pub(super) struct Handle {
    pidfd: Arc<OwnedFd>,
    stderr: Arc<OwnedFd>,
}

impl Handle {
    pub(super) fn diagnose(&self) -> String {
        match pidfd_send_signal(&self.pidfd, Signal::USR1) {
            Ok(()) if becomes_readable(&self.stderr, ANSWER_SECONDS) => {
                read_message(&self.stderr, DIAGNOSIS_SECONDS)
            }
            _ => String::new(),
        }
    }

    pub(super) fn terminate(&self) {
        if pidfd_send_signal(&self.pidfd, Signal::TERM).is_ok() {
            self.wait_or_kill(EXIT_SECONDS);
        }
    }

    fn wait_or_kill(&self, seconds: i64) {
        if !becomes_readable(&self.pidfd, seconds) {
            let _ = pidfd_send_signal(&self.pidfd, Signal::KILL);
            becomes_readable(&self.pidfd, ANSWER_SECONDS);
        }
    }
}

fn becomes_readable(descriptor: &impl AsFd, seconds: i64) -> bool {
    let timeout = Timespec { tv_sec: seconds, tv_nsec: 0 };
    let mut descriptors = [PollFd::new(descriptor, PollFlags::IN)];
    retry_on_intr(|| poll(&mut descriptors, Some(&timeout))) == Ok(1)
}

/// Reads from a pipe until a NUL byte, end-of-file, or `seconds` without any data.
fn read_message(pipe: &OwnedFd, seconds: i64) -> String {
    let (mut message, mut buffer) = (Vec::new(), [0; 4096]);
    while !message.contains(&0) && becomes_readable(pipe, seconds) {
        match retry_on_intr(|| rustix::io::read(pipe, &mut buffer)) {
            Ok(0) | Err(_) => break,
            Ok(count) => message.extend_from_slice(&buffer[..count]),
        }
    }
    message.retain(|byte| *byte != 0);
    String::from_utf8_lossy(&message).into_owned()
}
