//! Determines whether a source file belongs to squall.

use std::path::Path;

/// The directory names of squall's crates under `sim`.
const CRATES: [&str; 10] = [
    "check", "checkers", "cli", "config", "engine", "explore", "programs", "replay", "squall",
    "tokio",
];

/// Returns true if a source location (with or without line and column) is in one of squall's
/// crates.
pub(crate) fn is_squall_source(location: &str) -> bool {
    // In a workspace, rustc normally records relative paths. It records absolute paths for generic
    // code that another crate instantiates.
    let relative = Path::new(file!()).ancestors().find(|path| path.ends_with("src"));
    let dirs = [relative.and_then(Path::parent), Some(Path::new(env!("CARGO_MANIFEST_DIR")))];
    dirs.into_iter().flatten().any(|dir| is_in_sibling_crate(dir, location))
}

/// Returns true if `location` is in a squall crate next to `explore_dir`, which is this crate's
/// directory. Its name is `explore` in a checkout, and has the form `squall-explore-1.2.3` in a
/// registry.
fn is_in_sibling_crate(explore_dir: &Path, location: &str) -> bool {
    let dir = explore_dir.file_name().unwrap_or_default().to_string_lossy();
    CRATES.into_iter().any(|name| {
        let sibling = dir.replace("explore", name).replace("squall-squall", "squall");
        let Ok(file) =
            Path::new(location).strip_prefix(explore_dir.with_file_name(sibling).join("src"))
        else {
            return false;
        };
        // The example protocol used in the documentation counts as user code.
        !(name == "squall" && file.to_string_lossy().starts_with("example.rs"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_simulator_crates_count_as_squall_sources() {
        for (explore_dir, location, want) in [
            ("sim/explore", "sim/engine/src/slab.rs:46:9", true),
            ("sim/explore", "sim/programs/src/node.rs:1:1", true),
            ("sim/explore", "sim/squall/tests/suite/mistakes.rs:85:17", false),
            ("sim/explore", "sim/squall/src/example.rs:30:5", false),
            ("sim/explore", "sim/mine/src/lib.rs:3:1", false),
            ("sim/explore", "protocols/raft/src/log.rs:41:9", false),
            ("/git/squall/sim/explore", "/git/squall/sim/checkers/src/history.rs:7:1", true),
            ("/git/squall/sim/explore", "sim/engine/src/lib.rs:1:1", false),
            ("/reg/squall-explore-0.1.1", "/reg/squall-engine-0.1.1/src/slab.rs:4:1", true),
            ("/reg/squall-explore-0.1.1", "/reg/squall-0.1.1/src/tasks/mod.rs:4:1", true),
            ("/reg/squall-explore-0.1.1", "/reg/squall-raft-0.1.1/src/log.rs:4:1", false),
        ] {
            assert_eq!(is_in_sibling_crate(Path::new(explore_dir), location), want, "{location}");
        }
    }
}
