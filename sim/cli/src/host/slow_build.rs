//! Tells the user when an unoptimised binary starts work that needs speed.

use crate::host::console::Console;
use squall_engine::subject::Subject;
use std::sync::atomic::{AtomicBool, Ordering};

/// Whether the note is still to be printed. Only [`main`](crate::main) sets this, so the output of
/// `run_command` does not depend on the build.
static IS_DUE: AtomicBool = AtomicBool::new(false);

pub(crate) fn enable_note() {
    IS_DUE.store(squall_engine::IS_UNOPTIMISED, Ordering::Relaxed);
}

pub(crate) fn note(console: &mut Console<'_>) {
    if IS_DUE.swap(false, Ordering::Relaxed) {
        console.eprint_line(
            "squall: this build is unoptimised; for many seeds or real programs, build with \
             `--release` or `cargo install`",
        );
    }
}

pub(crate) fn note_for_programs(subject: &dyn Subject, console: &mut Console<'_>) {
    if subject.starts_programs() {
        note(console);
    }
}
