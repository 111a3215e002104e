//! The code coverage of real programs, added up over runs in any order.
//!
//! A run measures coverage only if its options have a [`Collector`], so shrinking and other reruns
//! neither pay for it nor add to it.

use super::lock;
use crate::base::sorted::{VecMap, VecSet};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::sync::{Arc, Mutex};

/// The instrumented code, and how many runs have reached each block.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CodeCoverage {
    /// The source files, by their names in the compiler's own reports.
    pub files: VecMap<String, SourceFile>,
    /// Messages for the user about which counters could not be read, and why.
    pub problems: VecSet<String>,
}

/// An instrumented source file.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SourceFile {
    /// Another path that the compiler has recorded for the file, or an empty string.
    pub path: String,
    /// The blocks in the order of their start. An outer block precedes those inside it.
    pub blocks: Vec<Block>,
}

/// A unit of coverage: a block in Go, or a region in LLVM.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Block {
    /// The line and column of the first byte, from 1.
    pub start: [u32; 2],
    /// The line and column after the last byte.
    pub end: [u32; 2],
    /// The number of Go statements.
    pub statements: u32,
    /// If this block begins a function, the function's length in lines. Otherwise 0.
    #[serde(default)]
    pub function_lines: u32,
    /// Whether this is the space between two statements.
    pub is_gap: bool,
    /// Whether this is a comment, or code that the preprocessor has removed.
    pub is_skipped: bool,
    /// The number of runs in which the block's count was positive.
    pub runs: u64,
    /// Whether the block certainly ran. Unfinished calls can inflate the counts that LLVM derives.
    pub is_confirmed: bool,
}

impl SourceFile {
    /// Appends blocks, which [`Collector::add_run`] later sorts.
    pub fn append(&mut self, path: String, blocks: &[Block]) {
        self.path = path.max(std::mem::take(&mut self.path));
        self.blocks.extend_from_slice(blocks);
    }

    fn merge_duplicates(&mut self, combine_runs: fn(u64, u64) -> u64) {
        self.blocks.sort_by_key(|block| (block.start, Reverse(block.end)));
        self.blocks.dedup_by(|block, kept| {
            let is_same = (block.start, block.end) == (kept.start, kept.end);
            if is_same {
                kept.runs = combine_runs(kept.runs, block.runs);
                kept.statements = kept.statements.max(block.statements);
                kept.function_lines = kept.function_lines.max(block.function_lines);
                kept.is_confirmed |= block.is_confirmed;
                kept.is_gap &= block.is_gap;
                kept.is_skipped &= block.is_skipped;
            }
            is_same
        });
    }
}

/// Accumulates the coverage of runs. Several threads can share one collector.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct Collector(Arc<Mutex<CodeCoverage>>);

impl Collector {
    /// Adds the coverage of one run, in which a block may occur several times.
    pub fn add_run(&self, mut run: CodeCoverage) {
        run.files.values_mut().for_each(|file| file.merge_duplicates(u64::max));
        self.add(run);
    }

    /// Adds the sum of another collector.
    pub fn add(&self, other: CodeCoverage) {
        let mut sum = lock(&self.0);
        sum.problems.extend(other.problems);
        for (name, SourceFile { path, blocks }) in other.files {
            let file = sum.files.entry(name).or_default();
            file.append(path, &blocks);
            file.merge_duplicates(u64::saturating_add);
        }
    }

    /// Returns the sum, and resets it.
    #[must_use]
    pub fn take(&self) -> CodeCoverage {
        std::mem::take(&mut lock(&self.0))
    }
}
