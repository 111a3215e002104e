//! Reads and writes the baseline, a file of known failure groups that users keep in their
//! repository.
//!
//! The entries are sorted so that diffs are easy to read.

use crate::host::exit::CliError;
use serde::{Deserialize, Serialize};
use squall_explore::sweep::{Finding, KnownFailures};
use squall_explore::{files, pretty};
use std::path::Path;

/// Version of the baseline file format.
const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Baseline {
    version: u32,
    kind: String,
    known: KnownFailures,
}

/// Returns the known failure groups in a baseline file. If `allow_missing` is true, a missing file
/// counts as an empty baseline.
pub(crate) fn read_baseline(path: &str, allow_missing: bool) -> Result<KnownFailures, CliError> {
    if allow_missing && !Path::new(path).exists() {
        return Ok(KnownFailures::default());
    }
    let invalid = |message: String| CliError::Usage(format!("{path}: {message}"));
    let text = files::read(Path::new(path)).map_err(|message| {
        CliError::Usage(format!("{message}; add --write-baseline to create it"))
    })?;
    let baseline: Baseline =
        serde_json::from_str(&text).map_err(|error| invalid(format!("not a baseline: {error}")))?;
    if baseline.version != VERSION || baseline.kind != "baseline" {
        let Baseline { version, kind, .. } = baseline;
        let expected = format!("expected a baseline of version {VERSION}");
        return Err(invalid(format!("{expected}, found a {kind} of version {version}")));
    }
    Ok(baseline.known)
}

/// Atomically writes a baseline that contains both the known and the newly found failure groups.
pub(crate) fn write_baseline(
    path: &str,
    mut known: KnownFailures,
    groups: &[Finding],
) -> Result<(), CliError> {
    let is_due = |group: &&Finding| group.is_new_failure() || known.has_outdated_entry(group);
    for group in Vec::from_iter(groups.iter().filter(is_due)) {
        known.add(group);
    }
    let baseline = Baseline { version: VERSION, kind: "baseline".to_string(), known };
    files::write(Path::new(path), pretty(&baseline) + "\n").map_err(CliError::Usage)
}
