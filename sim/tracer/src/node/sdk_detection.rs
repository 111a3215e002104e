//! Finds out from a process's executable and memory whether it contains an Antithesis SDK, and
//! which output file it has chosen.

use super::sdk::selected_path;
use crate::ptrace::{Address, Tracee};
use crate::sandbox::SDK_VARIABLES;
use crate::sections::Sections;
use crate::stack::{Mapping, ProcessCode, read_mappings};
pub(crate) use memchr::memmem::find;
use std::ops::Range;
use std::path::PathBuf;

const GO_MODULE: &[u8] = b"github.com/antithesishq/antithesis-sdk-go";
/// The prefix of the callbacks that coverage instrumentation looks up in the platform's library.
const COVERAGE_PREFIX: &[u8] = b"__sanitizer_cov_";
const CHUNK_SIZE: u64 = 1 << 20;
const HEAP_SIZE_MAX: u64 = 1 << 24;

/// The memory of a stopped process.
pub(crate) struct ProcessImage<'t> {
    tracee: &'t Tracee,
    mappings: Vec<Mapping>,
}

impl ProcessImage<'_> {
    pub(crate) fn new(tracee: &Tracee) -> ProcessImage<'_> {
        ProcessImage { tracee, mappings: read_mappings(tracee.host_tid) }
    }

    /// Returns true if the executable or a library has the code of an SDK.
    pub(crate) fn has_native_sdk(&self) -> bool {
        let [_, (variable, _)] = SDK_VARIABLES;
        self.has_constant(variable.as_bytes())
    }

    /// Returns true if the process has coverage instrumentation, and no sign of an Antithesis SDK.
    pub(crate) fn has_only_coverage(&self) -> bool {
        !self.has_library("_ctypes") && !self.has_native_sdk() && self.has_constant(COVERAGE_PREFIX)
    }

    pub(crate) fn has_library(&self, name: &str) -> bool {
        self.mappings.iter().any(|mapping| mapping.path.contains(name))
    }

    /// Returns the output paths that the process has assigned to the SDKs' variables. A shell's
    /// `export` and C's `setenv` leave the assignment on the heap.
    pub(crate) fn assigned_paths(&self) -> Vec<PathBuf> {
        let mut paths = Vec::new();
        for Mapping { range, .. } in self.mappings.iter().filter(|it| it.path == "[heap]") {
            let heap = self.read(range.start..range.end.min(range.start + HEAP_SIZE_MAX));
            for (name, _) in SDK_VARIABLES {
                let (assignment, mut rest) = (format!("{name}="), &heap[..]);
                while let Some(start) = find(rest, assignment.as_bytes()) {
                    rest = &rest[start + assignment.len()..];
                    let value = rest.split(|byte| b"\0\n; ".contains(byte)).next();
                    paths.extend(value.and_then(|value| selected_path(name, value)));
                }
            }
        }
        paths
    }

    fn has_constant(&self, text: &[u8]) -> bool {
        let mut files = self.mappings.iter().filter(|it| !it.is_writable && it.path.contains('/'));
        files.any(|Mapping { range, .. }| {
            range.clone().step_by(CHUNK_SIZE as usize).any(|start| {
                let end = range.end.min(start + CHUNK_SIZE + text.len() as u64);
                find(&self.read(start..end), text).is_some()
            })
        })
    }

    fn read(&self, range: Range<u64>) -> Vec<u8> {
        let size = (range.end - range.start) as usize;
        self.tracee.read_array(Address::new(range.start), size).unwrap_or_default()
    }
}

/// Returns true if a newly executed program has the Go SDK. Without cgo or an output file, that SDK
/// makes no syscall that would reveal it. The build info alone is not proof, because a build tag
/// can omit the SDK's code while its module stays listed.
pub(super) fn has_go_sdk(tracee: &Tracee) -> bool {
    let [_, (variable, _)] = SDK_VARIABLES;
    read_go_build_info(tracee).is_some_and(|info| find(&info, GO_MODULE).is_some())
        && ProcessCode::read(tracee.host_tid).has_constant(variable.as_bytes())
}

pub(super) fn read_go_build_info(tracee: &Tracee) -> Option<Vec<u8>> {
    Sections::open(&format!("/proc/{}/exe", tracee.host_tid))?.read(".go.buildinfo")
}
