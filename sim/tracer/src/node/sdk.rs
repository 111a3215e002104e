//! The files to which the Antithesis SDKs write their records.
//!
//! The SDKs need a regular file, which they truncate and overwrite. So each write is reported
//! immediately as [`Stream::Sdk`], and the contents of the file do not matter.

use super::{Node, Tid};
use crate::ipc::{Command, Stream};
use crate::sandbox::{SDK_DIRECTORY, SDK_FILE, Volumes};
use crate::storage::FileKey;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

const FILE_NAME: &str = "sdk.jsonl";

#[derive(Debug, Default)]
pub(crate) struct SdkFiles {
    /// The default output file of the Antithesis SDKs. Writes to it go to the simulator and are not
    /// stored, so they cannot fail with `ENOSPC`.
    provided: Option<FileKey>,
    /// The paths at which an Antithesis SDK may write: the default path, and any path that a
    /// command's environment variables select.
    paths: BTreeSet<PathBuf>,
    /// The files that programs have opened at one of `paths`.
    opened: BTreeSet<FileKey>,
}

impl SdkFiles {
    pub(super) fn new(volumes: &Volumes) -> SdkFiles {
        let stat = rustix::fs::lstat(volumes.memory().join(&SDK_FILE[1..]));
        SdkFiles {
            provided: stat.ok().map(|stat| FileKey { device: stat.st_dev, inode: stat.st_ino }),
            paths: BTreeSet::from([Path::new(SDK_DIRECTORY).join(FILE_NAME)]),
            opened: BTreeSet::new(),
        }
    }

    /// Records the output paths that a command's environment sets for the Antithesis SDKs, in place
    /// of the default path.
    pub(super) fn add_command(&mut self, command: &Command) {
        for (name, value) in &command.environment {
            match name.as_str() {
                "ANTITHESIS_SDK_LOCAL_OUTPUT" => self.paths.insert(value.into()),
                "ANTITHESIS_OUTPUT_DIR" => self.paths.insert(Path::new(value).join(FILE_NAME)),
                _ => continue,
            };
        }
    }

    pub(crate) fn on_open(&mut self, path: &[u8], file: FileKey) {
        if str::from_utf8(path).is_ok_and(|path| self.paths.contains(Path::new(path))) {
            self.opened.insert(file);
        }
    }

    pub(crate) fn is_provided(&self, file: FileKey) -> bool {
        self.provided == Some(file)
    }

    pub(crate) fn contains(&self, file: FileKey) -> bool {
        self.is_provided(file) || self.opened.contains(&file)
    }
}

impl Node {
    pub(crate) fn add_sdk_output(&mut self, pid: Tid, bytes: Vec<u8>) {
        self.add_output(self.processes[&pid].job, Stream::Sdk, bytes);
    }
}
