//! Reads and writes the baseline, a file of known failure groups that users keep in their
//! repository.
//!
//! The entries are sorted so that diffs are easy to read.

use crate::exit::Stop;
use serde::{Deserialize, Serialize};
use squall_explore::sweep::{Finding, Known};
use squall_explore::{files, pretty};
use std::path::Path;

/// Version of the baseline file format.
const VERSION: u32 = 1;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Baseline {
    version: u32,
    kind: String,
    known: Known,
}

/// Returns the known failure groups in a baseline file. If `allow_missing` is true, a missing file
/// counts as an empty baseline.
pub(super) fn read(path: &str, written: bool) -> Result<Known, Stop> {
    if written && !Path::new(path).exists() {
        return Ok(Known::default());
    }
    let wrong = |message: String| Stop::Words(format!("{path}: {message}"));
    let text = files::read(Path::new(path))
        .map_err(|words| Stop::Words(format!("{words}; add --write-baseline to create it")))?;
    let baseline: Baseline =
        serde_json::from_str(&text).map_err(|error| wrong(format!("not a baseline: {error}")))?;
    if baseline.version != VERSION || baseline.kind != "baseline" {
        let Baseline { version, kind, .. } = baseline;
        let want = format!("expected a baseline of version {VERSION}");
        return Err(wrong(format!("{want}, found a {kind} of version {version}")));
    }
    Ok(baseline.known)
}

/// Atomically writes a baseline that contains both the known and the newly found failure groups.
pub(super) fn write(path: &str, mut known: Known, groups: &[Finding]) -> Result<(), Stop> {
    groups.iter().filter(|group| group.is_news()).for_each(|group| known.add(group));
    let baseline = Baseline { version: VERSION, kind: "baseline".to_string(), known };
    files::write(Path::new(path), pretty(&baseline) + "\n").map_err(Stop::Words)
}
