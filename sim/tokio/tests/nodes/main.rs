//! The tests of `squall-tokio`.

mod bugs;
mod determinism;
mod faults;
mod mistakes;
mod sockets;
#[expect(unreachable_pub, reason = "this is the root of the crate that `squall new` writes")]
#[path = "../../../cli/template/tokio/lib.rs"]
mod template;

use squall::Check;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Returns the message with which `holds` fails.
fn failure_of(check: Check) -> String {
    let name = std::thread::current().name().unwrap().replace("::", "-");
    let regressions = std::path::Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let _ = std::fs::remove_dir_all(&regressions);
    let result = catch_unwind(AssertUnwindSafe(|| check.regressions(regressions).holds()));
    *result.expect_err("the check fails").downcast::<String>().unwrap()
}

#[track_caller]
fn assert_contains(text: &str, parts: &[&str]) {
    let words = Vec::from_iter(text.split_whitespace()).join(" ");
    for part in parts {
        assert!(words.contains(part), "`{part}` is not in:\n{text}");
    }
}
