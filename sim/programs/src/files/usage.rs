//! Records which of the host's files runs use, and gives them its variables, for archives.

use super::project;
use crate::config::Program;
use squall_tracer::portability::UsedFile;
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

thread_local! {
    /// The files that this thread's runs have used, or `None` while they are not being recorded.
    static USED: RefCell<Option<BTreeSet<UsedFile>>> = const { RefCell::new(None) };
    static HIDES_ENVIRONMENT: Cell<bool> = const { Cell::new(false) };
}

/// Returns the variables in `program.inherit` with their values. A run from an archive takes the
/// values from the archive, never from this process's environment.
#[expect(clippy::disallowed_methods, reason = "a plan must not store values that may be secret")]
pub(crate) fn inherited(program: &Program) -> impl Iterator<Item = (String, String)> {
    program.inherit.iter().filter_map(|entry| {
        let (name, padding) = match entry.split_once('=') {
            Some((name, padding)) => (name, Some(padding)),
            None => (&**entry, None),
        };
        let value = match project::archive() {
            _ if HIDES_ENVIRONMENT.get() => None,
            Some(archive) => {
                let variable = archive.variables.iter().find(|(other, _)| other == name);
                variable.map(|(_, value)| value.clone())
            }
            None => std::env::var(name).ok(),
        };
        match value {
            Some(value) => Some((name.to_string(), value)),
            // Replace an unset variable with padding of the same size. The padding gets a different
            // name, so that the program still sees the variable as unset.
            None => Some((format!("_{}", name.get(1..)?), padding?.to_string())),
        }
    })
}

pub(crate) fn is_recording() -> bool {
    USED.with_borrow(Option::is_some)
}

pub(crate) fn record(files: &mut Vec<UsedFile>) {
    USED.with_borrow_mut(|used| used.iter_mut().for_each(|used| used.extend(files.drain(..))));
}

pub(crate) fn start_recording() {
    USED.set(Some(BTreeSet::new()));
}

/// Returns the files that this thread's runs have used since [`start_recording`].
pub(crate) fn stop_recording() -> BTreeSet<UsedFile> {
    USED.take().unwrap_or_default()
}

/// While `is_hidden`, this thread's runs see the variables of `program.inherit` as unset.
pub(crate) fn hide_environment(is_hidden: bool) {
    HIDES_ENVIRONMENT.set(is_hidden);
}
