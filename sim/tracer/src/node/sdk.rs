//! The files to which the Antithesis SDKs write their records.
//!
//! The SDKs truncate and overwrite their file. So each write is reported immediately, and the
//! contents of the file do not matter. A command's own environment names its *dedicated* file,
//! which holds nothing else. A program can also choose any other file, even within its own process.
//! Such a file is *detected* by its first record, and only its records are reported. They are
//! *stray* if neither the SDKs' variables name the file, nor an SDK has written its version to it.

use super::sdk_detection::{find, has_go_sdk, read_go_build_info};
use super::{AddressSpace, Node, Tid};
use crate::ipc::{Command, JobId, Stream};
use crate::net::SECOND;
use crate::sandbox::{SDK_FILE, SDK_VARIABLES, Volumes};
use crate::snapshot::Keys;
use crate::storage::FileKey;
use crate::syscall::Fd;
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

const FILE_NAME: &str = "sdk.jsonl";
/// The library of the Antithesis platform. The SDKs look for it just before they read their
/// environment.
pub(crate) const PLATFORM_LIBRARY: &[u8] = b"/usr/lib/libvoidstar.so";
/// This many bytes at the start of a line suffice to tell whether the line is an SDK record.
pub(crate) const HEAD_SIZE: usize = 32;
/// An unfinished record with a length in this range is buffered until its thread completes it.
const HELD_SIZES: std::ops::Range<usize> = 4096..1 << 26;
const FAILED_PATHS_MAX: usize = 64;

/// The target of a write.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Destination {
    File(FileKey),
    /// A process's descriptor of a pipe or a device, such as `/dev/stdout`.
    Descriptor(Tid, Fd),
}

/// An SDK that has started, but is not yet known to have an output file.
#[derive(Clone, Debug)]
struct SilentSdk {
    /// The monotonic time at which the SDK was noticed.
    since: u64,
    /// Whether the SDK may open its file long before it writes to it, as old Go SDKs do.
    is_lazy: bool,
}

#[derive(Debug, Default)]
pub(crate) struct SdkFiles {
    /// The default output file of the Antithesis SDKs. Writes to it go to the simulator and are not
    /// stored, so they cannot fail with `ENOSPC`.
    provided: Option<FileKey>,
    /// The paths of dedicated files, which hold only SDK records: the default path, and any path
    /// that a command's environment variables select.
    paths: BTreeSet<PathBuf>,
    /// The files that programs have opened at one of `paths`.
    opened: BTreeSet<FileKey>,
    /// The output paths in the environments of all programs that have been executed.
    declared: BTreeSet<PathBuf>,
    /// The paths that programs could not open for appending, and that are not in `declared` yet.
    failed: BTreeSet<PathBuf>,
    /// The files, pipes and devices that programs have opened at one of the `declared` paths.
    named: BTreeSet<FileKey>,
    /// The write-only descriptors that programs have opened for the files in `named`.
    writers: BTreeSet<(FileKey, Fd)>,
    /// For each destination in which records were detected, the first bytes of its current line.
    detected: BTreeMap<Destination, Vec<u8>>,
    /// The destinations that have received records, but are not known to belong to an SDK.
    pub(crate) stray: BTreeSet<Destination>,
    /// The commands in which an SDK has written its version to a pipe or a device.
    pub(crate) streaming_jobs: BTreeSet<JobId>,
    /// The unfinished record of each thread; see [`Node::add_sdk_output`].
    held: BTreeMap<Tid, Vec<u8>>,
    silent: BTreeMap<AddressSpace, SilentSdk>,
    /// The programs whose SDK has opened or written to its output file.
    reporting: BTreeSet<AddressSpace>,
    /// Whether a program had no way to report its records.
    pub(crate) has_lost_records: bool,
}

/// Returns the rest of `line` after the `{"antithesis_` prefix with which an SDK record starts.
/// Returns `None` if `line` is not a record.
pub(crate) fn record_kind(line: &[u8]) -> Option<&[u8]> {
    line.strip_prefix(b"{")?.trim_ascii_start().strip_prefix(b"\"antithesis_")
}

fn to_path(bytes: &[u8]) -> &Path {
    Path::new(OsStr::from_bytes(bytes))
}

/// If `name` is an SDK's output variable, returns the output path that `value` selects.
pub(super) fn selected_path(name: &str, value: &[u8]) -> Option<PathBuf> {
    let [(directory, _), (file, _)] = SDK_VARIABLES;
    if name == directory {
        return Some(to_path(value).join(FILE_NAME));
    }
    (name == file).then(|| to_path(value).to_owned())
}

impl SdkFiles {
    pub(super) fn copy(&self, keys: &Keys) -> SdkFiles {
        let translate = |destination: &Destination| match *destination {
            Destination::File(key) => keys.get(key).map(Destination::File),
            Destination::Descriptor(..) => Some(*destination),
        };
        let mut copy = SdkFiles {
            provided: self.provided.and_then(|key| keys.get(key)),
            paths: self.paths.clone(),
            opened: keys.set(&self.opened),
            declared: self.declared.clone(),
            failed: self.failed.clone(),
            named: keys.set(&self.named),
            writers: BTreeSet::new(),
            detected: BTreeMap::new(),
            stray: BTreeSet::new(),
            streaming_jobs: self.streaming_jobs.clone(),
            held: self.held.clone(),
            silent: self.silent.clone(),
            reporting: self.reporting.clone(),
            ..*self
        };
        copy.writers.extend(self.writers.iter().filter_map(|it| Some((keys.get(it.0)?, it.1))));
        let detected = self.detected.iter();
        copy.detected
            .extend(detected.filter_map(|(to, rest)| Some((translate(to)?, rest.clone()))));
        copy.stray.extend(self.stray.iter().filter_map(translate));
        copy
    }

    /// Forgets the previous boot's files and programs. Remembers only whether records were lost.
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

    /// Records the custom SDK output paths, if any, in a command's environment.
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

    /// Returns true if an SDK has started in `program`.
    pub(crate) fn has_sdk(&self, program: AddressSpace) -> bool {
        self.silent.contains_key(&program) || self.reporting.contains(&program)
    }

    pub(crate) fn on_sdk_start(&mut self, program: AddressSpace, now: u64) {
        self.silent.insert(program, SilentSdk { since: now, is_lazy: false });
    }

    /// Records that `program` has opened a file. `writer` is the descriptor, if it is write-only.
    pub(crate) fn on_open(
        &mut self,
        program: AddressSpace,
        path: &[u8],
        file: FileKey,
        writer: Option<Fd>,
    ) {
        if self.paths.contains(to_path(path)) {
            self.opened.insert(file);
        } else if !self.is_declared(path) {
            return;
        }
        self.named.insert(file);
        self.writers.extend(writer.map(|fd| (file, fd)));
        if self.silent.get(&program).is_some_and(|sdk| sdk.is_lazy) {
            self.silent.remove(&program);
            self.reporting.insert(program);
        }
    }

    /// Returns true if `fd` is above 2 and was ever a write-only descriptor of an SDK's file.
    pub(crate) fn may_write_to(&self, fd: Fd) -> bool {
        fd.0 > 2 && self.writers.iter().any(|(_, other)| *other == fd)
    }

    pub(crate) fn is_named(&self, file: FileKey) -> bool {
        self.named.contains(&file)
    }

    /// Returns true if a descriptor pretends to be a terminal. C's stdio then writes each line at
    /// once, so that a kill does not lose the records of the C++ SDK.
    pub(crate) fn is_terminal(&self, file: FileKey, fd: Fd) -> bool {
        self.is_provided(file) || self.writers.contains(&(file, fd))
    }

    pub(crate) fn is_provided(&self, file: FileKey) -> bool {
        self.provided == Some(file)
    }

    /// Returns true if `file` is the default output file, or was opened at one of `paths`.
    pub(crate) fn contains(&self, file: FileKey) -> bool {
        self.is_provided(file) || self.opened.contains(&file)
    }

    pub(crate) fn is_detected(&self, destination: Destination) -> bool {
        self.detected.contains_key(&destination)
    }

    /// Filters a write to `destination`, and returns only the bytes that belong to SDK records.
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
        // A descriptor can be reused for another file, so repeat the detection for each record.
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

    /// Reports a process that has begun to listen, if it is a Go program.
    pub(crate) fn report_go_server(&mut self, tid: Tid) {
        if let Some(info) = read_go_build_info(&self.threads[&tid].tracee) {
            self.response.go_server = Some(find(&info, b"-race=true").is_some());
        }
    }

    /// If a newly executed program contains the Go SDK, adds a `SilentSdk` entry for the program.
    pub(super) fn expect_go_sdk(&mut self, pid: Tid) {
        if has_go_sdk(&self.threads[&pid].tracee) {
            let sdk = SilentSdk { since: self.clock.monotonic, is_lazy: true };
            self.sdk_files.silent.insert(self.processes[&pid].address_space, sdk);
        }
    }

    /// Forgets the SDKs that may still be starting, so that a kill or a termination does not count
    /// their records as lost. A stall or a pause can delay an SDK's start indefinitely.
    pub(super) fn excuse_starting_sdks(&mut self) {
        let (now, processes, threads) = (self.clock.monotonic, &self.processes, &self.threads);
        let is_held_up = |tid| !threads[tid].progress.has_blocked;
        self.sdk_files.silent.retain(|program, sdk| {
            let process = processes.values().find(|it| it.address_space == *program);
            process.is_none_or(|it| sdk.since + SECOND <= now && !it.threads.iter().any(is_held_up))
        });
    }

    /// Reports bytes that a thread has written to an SDK's file. The Java SDK splits a long record
    /// into several writes. They are joined first, because other threads can write in between.
    pub(crate) fn add_sdk_output(&mut self, tid: Tid, stream: Stream, bytes: &[u8]) {
        let (files, process) = (&mut self.sdk_files, &self.processes[&self.threads[&tid].pid]);
        if stream != Stream::StraySdk && files.silent.remove(&process.address_space).is_some() {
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
