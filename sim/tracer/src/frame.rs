//! A frame of a thread's stack. Frames depend on the host's libraries and debug information, so
//! they must never enter a digest or a fingerprint.

use serde::{Deserialize, Serialize};
use std::fmt::{self, Display};

/// One function call on a stack. An inlined call has the same `file` and `offset` as its caller.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Frame {
    /// The path of the executable or library on the node. It is empty for generated code. It is
    /// also empty for an address without code, and `function` then describes that address.
    pub file: String,
    /// The offset in `file` of the frame's next instruction: a return address, except in the
    /// innermost frame. Generated code has no file, so its offset is the memory address.
    pub offset: u64,
    /// The demangled name of the function.
    pub function: Option<String>,
    /// The line that the frame is executing, if the file has line tables.
    pub source: Option<SourceLine>,
    /// Whether the compiler has inlined this call into the next frame.
    pub is_inlined: bool,
}

/// A line of a source file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SourceLine {
    /// The path that the compiler has recorded.
    pub path: String,
    /// The line's number, from 1.
    pub line: u32,
}

/// Formats a frame as `function at path:line`, or as `function (file+0xoffset)` without a line.
impl Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let function = self.function.as_deref().unwrap_or("??");
        let name = self.file.rsplit('/').next().unwrap_or_default();
        match &self.source {
            Some(SourceLine { path, line }) => write!(f, "{function} at {path}:{line}"),
            None if name.is_empty() && self.function.is_some() => {
                write!(f, "{function} ({:#x})", self.offset)
            }
            None if name.is_empty() => write!(f, "{function} (generated code, {:#x})", self.offset),
            None => write!(f, "{function} ({name}+{:#x})", self.offset),
        }
    }
}
