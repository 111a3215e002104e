//! Recognises the exception that ends the main thread of a Python program. The process lives on
//! while it has other threads or `multiprocessing` children.
//!
//! A program that handles an exception can print the same text, but the interpreter's own printer
//! makes other syscalls. Up to Python 3.12, it writes the exception's line in pieces. Later
//! versions first ask whether standard error is a terminal, to choose colours.

use super::sdk_detection::find;
use super::{Node, Tid};
use crate::ipc::{ProcessEvent, UncaughtException};

const HEADERS: [&str; 2] =
    ["Traceback (most recent call last):\n", "  + Exception Group Traceback (most recent call"];
/// The name of the outermost traceback frame when Python runs a script, and under `python -m`.
const MAIN_FRAMES: [&str; 2] = ["<module>", "_run_module_as_main"];
/// With any of these variables, Python decides on colours without checking for a terminal.
const COLOUR_VARIABLES: [&str; 4] = ["NO_COLOR=", "FORCE_COLOR=", "PYTHON_COLORS=", "TERM=dumb"];
const LINE_SIZE_MAX: usize = 4096;

/// What the main thread of a process is writing to standard error.
#[derive(Clone, Debug, Default)]
pub(super) struct Tracebacks {
    /// Whether the thread has ever asked if standard error is a terminal, as Python does at start.
    has_queried_terminal: bool,
    /// Whether the thread has checked again for a terminal since it last wrote to standard error.
    has_fresh_query: bool,
    current: Option<Traceback>,
}

#[derive(Clone, Debug, Default)]
struct Traceback {
    follows_query: bool,
    /// The number of complete lines.
    lines: usize,
    partial_line: Vec<u8>,
}

/// The last line of a traceback whose outermost frame is one of `MAIN_FRAMES`.
struct Ending {
    line: String,
    is_in_pieces: bool,
    follows_query: bool,
}

impl Tracebacks {
    fn write(&mut self, bytes: &[u8]) -> Option<Ending> {
        let follows_query = std::mem::take(&mut self.has_fresh_query);
        if HEADERS.iter().any(|header| bytes.starts_with(header.as_bytes())) {
            self.current = Some(Traceback { follows_query, ..Traceback::default() });
        }
        let mut traceback = self.current.take()?;
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let is_in_pieces = !traceback.partial_line.is_empty();
            traceback.partial_line.extend(&piece[..piece.len().min(LINE_SIZE_MAX)]);
            if !piece.ends_with(b"\n") {
                continue;
            }
            let line = std::mem::take(&mut traceback.partial_line);
            let line = String::from_utf8_lossy(&line);
            // Python prefixes the lines of an exception group with this margin.
            let line = line.strip_prefix("  | ").unwrap_or(&line);
            traceback.lines += 1;
            if traceback.lines == 2 && !MAIN_FRAMES.iter().any(|frame| line.contains(frame)) {
                return None;
            } else if traceback.lines > 2 && !line.starts_with(' ') {
                let (line, follows_query) = (line.trim_end().to_string(), traceback.follows_query);
                return Some(Ending { line, is_in_pieces, follows_query });
            }
        }
        if traceback.partial_line.len() <= 2 * LINE_SIZE_MAX {
            self.current = Some(traceback);
        }
        None
    }
}

/// Returns true if the interpreter printed the traceback, and false if the program's own code did.
/// Returns `None` if environment variables make the two indistinguishable.
fn is_from_interpreter(ending: &Ending, host_pid: i32) -> Option<bool> {
    if ending.is_in_pieces {
        return Some(true);
    }
    let executable = std::fs::read_link(format!("/proc/{host_pid}/exe")).unwrap_or_default();
    let minor = executable.to_str().and_then(|path| path.rsplit_once("python3.")?.1.parse().ok());
    let is_old = minor.is_some_and(|minor: u32| minor < 13);
    if ending.follows_query && !is_old {
        return Some(true);
    }
    let environment = std::fs::read(format!("/proc/{host_pid}/environ")).unwrap_or_default();
    let has = |text: &str| find(&environment, text.as_bytes()).is_some();
    let is_known =
        if is_old { has("PYTHONUNBUFFERED=1") } else { !COLOUR_VARIABLES.into_iter().any(has) };
    is_known.then_some(false)
}

impl Node {
    /// Records that a process's main thread has asked whether standard error is a terminal.
    pub(crate) fn observe_terminal_query(&mut self, pid: Tid) {
        let tracebacks = &mut self.process_mut(pid).tracebacks;
        tracebacks.has_fresh_query = std::mem::replace(&mut tracebacks.has_queried_terminal, true);
    }

    pub(crate) fn observe_main_thread_stderr(&mut self, pid: Tid, bytes: &[u8]) {
        let process = self.process_mut(pid);
        let Some(ending) = process.tracebacks.write(bytes) else { return };
        let (job, verdict) = (process.job, is_from_interpreter(&ending, process.host_pid));
        if verdict != Some(false) && !ending.line.contains("KeyboardInterrupt") {
            let (line, is_certain) = (ending.line, verdict.is_some());
            let exception = UncaughtException { pid: pid.0, line, is_certain };
            self.response.processes.push((job, ProcessEvent::Uncaught(exception)));
        }
    }
}
