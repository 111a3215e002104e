//! Records which of the host's files runs use, for archives and for the identity of a build. Also
//! gives runs the host's variables.

use super::{mounts, project};
use crate::config::Program;
use crate::config::build::ReadFiles;
use squall_tracer::image::HostCopy;
use squall_tracer::portability::{Extent, UsedFile};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The host's files in these directories belong to no project, unless the project itself is there.
const SYSTEM_DIRECTORIES: [&str; 10] =
    ["/bin", "/dev", "/etc", "/lib", "/lib64", "/proc", "/run", "/sbin", "/sys", "/usr"];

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
    if !files.is_empty() {
        let project = project::directory();
        files.drain(..).for_each(|file| record_read(&file, &project));
    }
}

fn record_read(file: &UsedFile, project: &Path) {
    let path = Path::new(&file.path);
    let is_listing = file.extent == Extent::Tree;
    let add = |source: &Path, copy: &Path, is_listing: bool| {
        let relative = source.strip_prefix(project).unwrap_or(source);
        let name = PathBuf::from_iter(Path::new(".").join(relative).components());
        ReadFiles::record(format!("{}{}", name.display(), if is_listing { "/" } else { "" }), copy);
    };
    let Some(origin) = &file.origin else {
        // The directories that lead to the project differ between checkouts.
        if project.starts_with(path) && !is_listing {
            return;
        }
        if path.starts_with(project) || !SYSTEM_DIRECTORIES.iter().any(|top| path.starts_with(top))
        {
            add(path, path, is_listing);
        }
        return;
    };
    let Some(source) = mounts::find_source(origin) else { return };
    let Ok(rest) = path.strip_prefix(HostCopy::PATH) else { return };
    // The copy is that of the link's target, if the source is a link.
    if source.is_symlink() {
        add(&source, &source, false);
    }
    let source = source.canonicalize().unwrap_or(source);
    add(&source.join(rest), &PathBuf::from_iter(&HostCopy::locate(origin, path)), is_listing);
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
