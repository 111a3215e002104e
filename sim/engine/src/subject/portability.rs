//! Moves the plans of real programs between directories and hosts.

use super::PlanError;
use crate::config::plan::Plan;
use std::path::{Path, PathBuf};

/// The parts of a repro that refer to files of the host.
#[doc(hidden)]
pub struct ReproParts<'a> {
    pub plan: &'a mut Plan,
    /// The text of the scenario, and its `--set` options.
    pub text: &'a mut String,
    pub sets: &'a mut Vec<String>,
}

/// A function that runs a plan on the calling thread, and returns its repro and its trace file.
#[doc(hidden)]
pub type RecordFn<'a> = dyn FnMut(&Plan) -> Result<(String, PathBuf), PlanError> + 'a;

#[doc(hidden)]
pub trait Portability {
    /// Points a repro, loaded from `path`, at the project's files on this host. Returns notes for
    /// the user.
    fn relocate(&self, repro: ReproParts<'_>, path: &Path) -> Vec<String>;

    /// Returns the text of the repro that `archive` contains.
    fn read_archive(&self, archive: &Path) -> Result<String, PlanError>;

    /// Makes a repro use the files of an archive.
    fn use_archive(&self, repro: ReproParts<'_>, archive: &Path);

    /// Calls `record`, and packs the files that its runs use. Returns a listing for the user.
    fn pack(
        &self,
        plan: &Plan,
        archive: &Path,
        record: &mut RecordFn<'_>,
    ) -> Result<Vec<String>, PlanError>;

    /// Describes how this host differs from the one on which `plan` was made.
    fn host_differences(&self, plan: &Plan) -> Vec<String>;

    /// Returns warnings about anything on this host that can make runs differ.
    fn host_warnings(&self) -> Vec<String>;
}
