//! The code that the programs of a run have reached, according to their coverage counters.

use serde::{Deserialize, Serialize};

/// The code coverage of a run.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CoverageReport {
    /// The instrumented source files. A file or a block can occur several times.
    pub files: Vec<CoveredFile>,
    /// For people: which counters could not be read, and why.
    pub problems: Vec<String>,
}

/// An instrumented source file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CoveredFile {
    /// The name in the compiler's own reports. In Go, it begins with the package's import path.
    pub name: String,
    /// Another path that the compiler has recorded for the file, or an empty string.
    pub path: String,
    /// The blocks, in no particular order.
    pub blocks: Vec<CoveredBlock>,
}

/// A Go coverage block, or an LLVM coverage region.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CoveredBlock {
    /// The line and column of the first byte, from 1.
    pub start: [u32; 2],
    /// The line and column after the last byte.
    pub end: [u32; 2],
    /// The number of Go statements.
    pub statements: u32,
    /// If this is a function's first block, the number of lines in the function. Otherwise 0.
    pub function_lines: u32,
    /// Whether this is the space between two statements.
    pub is_gap: bool,
    /// Whether this is a comment, or code that the preprocessor has removed.
    pub is_skipped: bool,
    /// Whether the block's count is positive.
    pub is_reached: bool,
    /// Whether the block certainly ran. Unfinished calls can inflate the counts that LLVM derives.
    pub is_confirmed: bool,
}
