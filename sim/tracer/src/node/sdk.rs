//! The files to which the Antithesis SDKs write their records.
//!
//! The SDKs truncate and overwrite their file. So each write is reported immediately, and the
//! contents of the file do not matter. A command's own environment names its *dedicated* file,
//! which holds nothing else. A program can also choose any other file, even within its own process.
//! Such a file is *detected* by its first record, and only its records are reported.

use super::{AddressSpace, Node, Tid};
use crate::ipc::{Command, JobId, Stream};
use crate::sandbox::{SDK_FILE, SDK_VARIABLES, Volumes};
use crate::storage::FileKey;
use crate::syscall::Fd;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

const FILE_NAME: &str = "sdk.jsonl";
/// The library of the Antithesis platform. The SDKs for Python, Rust and C++ try to load it just
/// before they read their environment.
const PLATFORM_LIBRARY: &[u8] = b"/usr/lib/libvoidstar.so";
/// The number of bytes at the start of a line that decide whether it is a record.
pub(crate) const HEAD_SIZE: usize = 32;
/// The range of lengths of an unfinished record that is held back until its thread completes it.
const HELD_SIZES: std::ops::Range<usize> = 4096..1 << 26;
const FAILED_PATHS_MAX: usize = 64;

/// The target of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Destination {
    File(FileKey),
    /// A process's descriptor of a pipe or a device, such as `/dev/stdout`.
    Descriptor(Tid, Fd),
}

#[derive(Debug, Default)]
pub(crate) struct SdkFiles {
    /// The default output file of the Antithesis SDKs. Writes to it go to the simulator and are not
    /// stored, so they cannot fail with `ENOSPC`.
    provided: Option<FileKey>,
    /// The paths of dedicated files: the default path, and any path that a command's environment
    /// variables select.
    paths: BTreeSet<PathBuf>,
    /// The files that programs have opened at one of `paths`.
    opened: BTreeSet<FileKey>,
    /// The output paths in the environments of all programs that have been executed.
    declared: BTreeSet<PathBuf>,
    /// The paths that programs failed to open for appending before any environment declared them.
    failed: BTreeSet<PathBuf>,
    /// The first bytes of the current line of each detected destination.
    detected: BTreeMap<Destination, Vec<u8>>,
    /// The commands in which an SDK has written its version to a pipe or a device.
    pub(crate) streaming_jobs: BTreeSet<JobId>,
    /// The unfinished record of each thread; see [`Node::add_sdk_output`].
    held: BTreeMap<Tid, Vec<u8>>,
    /// The programs that have tried to load `PLATFORM_LIBRARY`, and have no output so far.
    silent: BTreeSet<AddressSpace>,
    /// The programs that have tried to load `PLATFORM_LIBRARY`, and have output.
    reporting: BTreeSet<AddressSpace>,
    /// Whether a program had no way to report its records.
    pub(crate) has_lost_records: bool,
}

/// Returns the part of a record's first key that follows `antithesis_`, with the rest of `line`.
/// Returns `None` if `line` is not a record.
pub(crate) fn record_kind(line: &[u8]) -> Option<&[u8]> {
    line.strip_prefix(b"{")?.trim_ascii_start().strip_prefix(b"\"antithesis_")
}

fn to_path(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

/// Returns the output path that an environment variable selects, if it is one of the SDKs'.
fn selected_path(name: &str, value: &[u8]) -> Option<PathBuf> {
    let [(directory, _), (file, _)] = SDK_VARIABLES;
    if name == directory {
        return Some(to_path(value).join(FILE_NAME));
    }
    (name == file).then(|| to_path(value).to_owned())
}

impl SdkFiles {
    /// Forgets the files and programs of the previous boot, but not whether they lost records.
    pub(super) fn reset(&mut self, volumes: &Volumes) {
        let stat = rustix::fs::lstat(volumes.memory().join(&SDK_FILE[1..]));
        *self = SdkFiles {
            provided: stat.ok().map(|stat| FileKey { device: stat.st_dev, inode: stat.st_ino }),
            paths: BTreeSet::from([SDK_FILE.into()]),
            has_lost_records: self.has_unread_sdk(),
            ..SdkFiles::default()
        };
    }

    pub(super) fn has_unread_sdk(&self) -> bool {
        self.has_lost_records || !self.silent.is_empty()
    }

    /// Records the output paths that a command's environment sets for the Antithesis SDKs, in place
    /// of the default path.
    pub(super) fn add_command(&mut self, command: &Command) {
        for (name, value) in &command.environment {
            self.paths.extend(selected_path(name, value.as_bytes()));
        }
    }

    /// Records a variable in the environment of a program that is about to start.
    pub(super) fn declare(&mut self, name: &str, value: &[u8]) {
        if let Some(path) = selected_path(name, value) {
            self.has_lost_records |= self.failed.remove(&path);
            self.declared.insert(path);
        }
    }

    pub(crate) fn is_declared(&self, path: &[u8]) -> bool {
        self.declared.contains(to_path(path))
    }

    pub(crate) fn on_failed_append(&mut self, path: &[u8]) {
        if self.failed.len() < FAILED_PATHS_MAX {
            self.failed.insert(to_path(path).to_owned());
        }
    }

    pub(crate) fn before_open(&mut self, program: AddressSpace, path: &[u8]) {
        if path == PLATFORM_LIBRARY && !self.reporting.contains(&program) {
            self.silent.insert(program);
        }
    }

    pub(crate) fn on_open(&mut self, path: &[u8], file: FileKey) {
        if self.paths.contains(to_path(path)) {
            self.opened.insert(file);
        }
    }

    pub(crate) fn is_provided(&self, file: FileKey) -> bool {
        self.provided == Some(file)
    }

    /// Returns true for a dedicated file.
    pub(crate) fn contains(&self, file: FileKey) -> bool {
        self.is_provided(file) || self.opened.contains(&file)
    }

    pub(crate) fn is_detected(&self, destination: Destination) -> bool {
        self.detected.contains_key(&destination)
    }

    /// Returns the parts of a write to a detected destination that belong to records.
    pub(crate) fn extract_records(&mut self, destination: Destination, bytes: &[u8]) -> Vec<u8> {
        let head = self.detected.entry(destination).or_default();
        let mut records = Vec::new();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let (was_record, old_size) = (record_kind(head).is_some(), head.len());
            head.extend(&piece[..piece.len().min(HEAD_SIZE - old_size)]);
            if record_kind(head).is_some() {
                records.extend(if was_record { &[] } else { &head[..old_size] });
                records.extend(piece);
            }
            if piece.ends_with(b"\n") {
                head.clear();
            }
        }
        // A descriptor can be reused for another file, so it is detected again for each record.
        if matches!(destination, Destination::Descriptor(..)) && record_kind(head).is_none() {
            self.detected.remove(&destination);
        }
        records
    }
}

impl Node {
    pub(crate) fn job_of(&self, pid: Tid) -> JobId {
        self.processes[&pid].job
    }

    /// Reports bytes that a thread has written to an SDK's file. The Java SDK writes a long record
    /// in pieces, between which other threads can write, so such pieces are joined first.
    pub(crate) fn add_sdk_output(&mut self, tid: Tid, stream: Stream, bytes: &[u8]) {
        let (files, process) = (&mut self.sdk_files, &self.processes[&self.threads[&tid].pid]);
        if files.silent.remove(&process.address_space) {
            files.reporting.insert(process.address_space);
        }
        let mut output = files.held.remove(&tid).unwrap_or_default();
        output.extend_from_slice(bytes);
        let is_unfinished = !output.ends_with(b"\n") && !output.ends_with(b"}}");
        if is_unfinished && process.threads.len() > 1 && HELD_SIZES.contains(&output.len()) {
            files.held.insert(tid, output);
        } else if !output.is_empty() {
            self.add_output(process.job, stream, output);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_extracted_from_a_log_wherever_writes_end() {
        let record = "{ \"antithesis_assert\": {\"id\": \"longer than the head\"}}\n";
        let log = format!("{record}starting\n{{\"level\":1}}\nsent {record}{record}");
        for size in 1..log.len() {
            let (mut files, file) = (SdkFiles::default(), FileKey { device: 1, inode: 1 });
            let writes = log.as_bytes().chunks(size);
            let records = writes.flat_map(|it| files.extract_records(Destination::File(file), it));
            assert_eq!(String::from_utf8(records.collect()).unwrap(), record.repeat(2), "{size}");
        }
    }
}
