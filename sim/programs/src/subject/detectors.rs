//! Finds the runtime checks that are compiled into programs, such as a race detector. A later build
//! without such a check can pass although it still has the bug.

use crate::config::Program;
use crate::files::{image, project};
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// Each detector, with a string that its runtime or its instrumentation puts into an executable.
const MARKERS: [(&str, &str); 6] = [
    ("Go's race detector", "WARNING: DATA RACE"),
    ("ThreadSanitizer", "__tsan_func_entry"),
    ("AddressSanitizer", "__asan_init"),
    ("MemorySanitizer", "__msan_init"),
    ("UndefinedBehaviorSanitizer", "__ubsan_handle_"),
    ("the Antithesis SDK", "ANTITHESIS_SDK_LOCAL_OUTPUT"),
];

/// Lists the detectors in the executable at `path`, as in `AddressSanitizer in server`. Results are
/// cached per process, because a sweep parses its scenario many times.
pub(super) fn find(path: &str) -> Vec<String> {
    static CACHE: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());
    let file = project::host_path(path);
    if !Path::new(path).is_absolute() || !file.is_file() {
        return Vec::new();
    }
    let name = path.rsplit('/').next().unwrap_or_default();
    let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    let detectors = cache.entry(file.display().to_string()).or_insert_with(|| scan(file));
    detectors.lines().map(|detector| format!("{detector} in {name}")).collect()
}

/// Returns the names of the detectors in an executable, one per line.
fn scan(file: PathBuf) -> String {
    let bytes = std::fs::read(file).unwrap_or_default();
    let mut lines = String::new();
    for (detector, marker) in MARKERS {
        if bytes.starts_with(b"\x7fELF")
            && memchr::memmem::find(&bytes, marker.as_bytes()).is_some()
        {
            lines += &format!("{detector}\n");
        }
    }
    lines
}

/// Describes the health checks that come from images, and so are not in the plan.
pub(super) fn find_health_checks(config: &Value) -> Vec<String> {
    let programs = BTreeMap::<String, Program>::deserialize(&config["programs"]);
    let describe = |(kind, program): (String, Program)| {
        let own = program.ready.as_ref().and_then(|ready| ready.command.clone());
        let words =
            image::complete(program).ready?.command.filter(|it| Some(it) != own.as_ref())?;
        Some(format!("the health check `{}` of `{kind}`", words.join(" ")))
    };
    programs.into_iter().flatten().filter_map(describe).collect()
}
