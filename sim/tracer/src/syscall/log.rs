//! The syscall log: one line per syscall, with virtual time, node and thread.

use super::arguments::Format;
use super::table;
pub(crate) use crate::ipc::signal_name;

use crate::arch::Call;
use crate::error::{During, Error};
use crate::node::Tid;
use crate::ptrace::{Address, Tracee, checked};
use std::fmt;
use std::fs::File;
use std::io::{self, BufWriter, Write};
use std::path::Path;

#[derive(Debug)]
pub(crate) struct SyscallLog {
    file: BufWriter<File>,
    error: Option<io::Error>,
}

impl SyscallLog {
    pub(crate) fn create(path: &Path) -> Result<SyscallLog, Error> {
        let file = File::create(path).during(format_args!("create {}", path.display()))?;
        Ok(SyscallLog { file: BufWriter::new(file), error: None })
    }

    /// Writes a line to the syscall log. The time `nanos` is shown in milliseconds, like the times
    /// of the simulator's events.
    pub(crate) fn write(&mut self, nanos: u64, node: &str, tid: Tid, text: fmt::Arguments<'_>) {
        let (millis, micros) = (nanos / 1_000_000, nanos / 1000 % 1000);
        if let Err(error) = writeln!(self.file, "{millis:>7}.{micros:03} {node} {} {text}", tid.0) {
            self.error.get_or_insert(error);
        }
    }

    pub(crate) fn finish(&mut self) -> Result<(), Error> {
        self.error.take().map_or_else(|| self.file.flush(), Err).during("write the syscall log")
    }
}

pub(crate) fn format_call(tracee: &Tracee, call: Call) -> String {
    let format = |(format, value): (Format, u64)| match format {
        Format::Int => (value as i32).to_string(),
        Format::Long => (value as i64).to_string(),
        Format::String if value != 0 => {
            let text = tracee.read_string(Address::new(value)).unwrap_or_default();
            format!("\"{}\"", text.escape_ascii())
        }
        Format::Hex | Format::String => format!("{value:#x}"),
    };
    let arguments = table::formats(call.number).into_iter().zip(call.arguments).map(format);
    format!("{}({})", table::name(call.number), arguments.collect::<Vec<_>>().join(", "))
}

/// A syscall's raw return value, which is displayed as a number or an error.
pub(crate) struct Outcome(pub(crate) i64);

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match checked(self.0) {
            Ok(address) if address > i64::from(u32::MAX) => write!(f, "{address:#x}"),
            Ok(value) => write!(f, "{value}"),
            Err(errno) => write!(f, "-1 {errno}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_have_the_names_of_libc() {
        let names = [libc::SIGHUP, libc::SIGCHLD, libc::SIGSYS, 40].map(signal_name);
        assert_eq!(names, ["SIGHUP", "SIGCHLD", "SIGSYS", "signal 40"]);
    }
}
