//! Reads which tests passed and failed from the JUnit reports that a command wrote.

use std::fs;
use std::path::Path;

/// The names of tests. A skipped test is in neither list.
#[derive(Default)]
pub(crate) struct TestResults {
    pub(crate) passed: Vec<String>,
    pub(crate) failed: Vec<String>,
    pub(crate) skipped: u64,
}

impl TestResults {
    /// Reads a file, or the files below a directory. Those that are no JUnit reports add nothing.
    pub(crate) fn read(path: &Path) -> TestResults {
        let (mut results, mut pending) = (TestResults::default(), vec![path.to_path_buf()]);
        while let Some(path) = pending.pop() {
            let Ok(metadata) = path.symlink_metadata() else { continue };
            if metadata.is_dir() {
                pending
                    .extend(fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.path()));
            } else if metadata.is_file() {
                results.add(&fs::read_to_string(path).unwrap_or_default());
            }
        }
        results.failed.sort();
        results
    }

    fn add(&mut self, text: &str) {
        let Ok(document) = roxmltree::Document::parse(text) else { return };
        for case in document.descendants().filter(|it| it.has_tag_name("testcase")) {
            let parts = ["classname", "name"].into_iter().filter_map(|key| case.attribute(key));
            let name = Vec::from_iter(parts).join(".");
            let has = |tag| case.children().any(|child| child.has_tag_name(tag));
            if has("failure") || has("error") {
                self.failed.push(name);
            } else if has("skipped") {
                self.skipped += 1;
            } else {
                self.passed.push(name);
            }
        }
    }
}
