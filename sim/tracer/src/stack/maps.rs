//! Parses `/proc/PID/maps`.

use crate::sandbox::CLOCK_PATH;
use std::ops::Range;

/// A line of `/proc/PID/maps`.
#[derive(Clone, Debug)]
pub(crate) struct Mapping {
    pub(crate) range: Range<u64>,
    pub(crate) is_readable: bool,
    pub(crate) is_writable: bool,
    pub(crate) is_executable: bool,
    pub(crate) is_shared: bool,
    /// The offset in the file at which the mapping begins.
    pub(crate) offset: u64,
    /// The path on the node, a name such as `[heap]`, or nothing for anonymous memory.
    pub(crate) path: String,
}

/// Returns the mappings of a process, or none if it has exited.
pub(crate) fn read_mappings(host_pid: i32) -> Vec<Mapping> {
    let maps = std::fs::read(format!("/proc/{host_pid}/maps")).unwrap_or_default();
    String::from_utf8_lossy(&maps).lines().filter_map(Mapping::parse).collect()
}

impl Mapping {
    pub(crate) fn parse(line: &str) -> Option<Mapping> {
        let fields: Vec<&str> = line.splitn(6, ' ').collect();
        let [range, permissions, offset, _, _, path] = fields[..] else { return None };
        let (start, end) = range.split_once('-')?;
        let number = |hex| u64::from_str_radix(hex, 16).ok();
        Some(Mapping {
            range: number(start)?..number(end)?,
            is_readable: permissions.contains('r'),
            is_writable: permissions.contains('w'),
            is_executable: permissions.contains('x'),
            is_shared: permissions.contains('s'),
            offset: number(offset)?,
            path: crate::snapshot::original_path(path.trim()).to_string(),
        })
    }

    /// Converts an address in the mapping to an offset in its file.
    pub(crate) fn offset_of(&self, address: u64) -> u64 {
        address - self.range.start + self.offset
    }

    /// Converts an offset in the file to an address, if the mapping includes that offset.
    pub(crate) fn address_of(&self, offset: u64) -> Option<u64> {
        let address = self.range.start.checked_add(offset.checked_sub(self.offset)?)?;
        self.range.contains(&address).then_some(address)
    }

    /// Whether the mapping is backed by a file that a debugger could open. Shared memory is not.
    pub(crate) fn has_file(&self) -> bool {
        let is_memory = self.path.starts_with("/dev/") || self.path.ends_with(" (deleted)");
        self.path.starts_with('/') && !(self.is_shared && is_memory)
    }

    /// Whether this is the patched vDSO or the code to which it jumps. Neither uses the stack.
    pub(crate) fn is_clock(&self) -> bool {
        self.path == CLOCK_PATH || self.path == "[vdso]"
    }
}
