//! Maps the paths in a plan to the files of this host, or of an archive.
//!
//! The *project* is the working directory. Plans and nodes name it [`PLACE`], its parent
//! `PLACE-up`, and so on. A plan with [`SOURCE_KEY`] takes its files from elsewhere, so each
//! method of the subject calls [`enter`] before it looks at a file.

use super::image_cache;
use serde_json::Value;
use squall::engine::subject::{PlanError, PlanKey};
use squall_tracer::portability::{Archive, HostFiles};
use std::cell::RefCell;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

pub(crate) const PLACE: &str = "/squall-project";
/// The `[config]` key that says where files come from, if not from the working directory. It names
/// an archive or a project directory.
pub(crate) const SOURCE_KEY: &str = PlanKey::FilesFrom.name();

thread_local! {
    static SOURCE: RefCell<Option<Source>> = const { RefCell::new(None) };
}

struct Source {
    project: PathBuf,
    archive: Option<Rc<Archive>>,
}

/// Restores the thread's previous source of files when it is dropped.
pub(crate) struct Entered(Option<Source>);

impl Drop for Entered {
    fn drop(&mut self) {
        SOURCE.set(self.0.take());
    }
}

/// Makes this thread use the files that `plan.config` selects.
pub(crate) fn enter(config: &Value) -> Result<Option<Entered>, PlanError> {
    config[SOURCE_KEY].as_str().map(|path| enter_source(path.as_ref())).transpose()
}

pub(crate) fn enter_source(path: &Path) -> Result<Entered, PlanError> {
    let archive = if path.is_dir() { None } else { Some(Rc::new(load_archive(path)?.0)) };
    let project = archive.as_ref().map_or(path, |archive| &archive.project).to_owned();
    Ok(Entered(SOURCE.replace(Some(Source { project, archive }))))
}

pub(crate) fn load_archive(path: &Path) -> Result<(Archive, String), PlanError> {
    let loaded = Archive::load(path, &image_cache::directory()).map_err(|error| {
        PlanError(format!("cannot use the archive {}: {error}", path.display()))
    })?;
    image_cache::evict()?;
    Ok(loaded)
}

pub(crate) fn archive() -> Option<Rc<Archive>> {
    SOURCE.with_borrow(|source| source.as_ref()?.archive.clone())
}

pub(crate) fn directory() -> PathBuf {
    let entered = SOURCE.with_borrow(|source| Some(source.as_ref()?.project.clone()));
    entered.or_else(|| std::env::current_dir().ok()).unwrap_or_default()
}

/// Returns the project directory and its ancestors, as pairs of (path in plans, real path).
fn places() -> Vec<(PathBuf, PathBuf)> {
    // Name ancestors `-up`, `-up-up` and so on, not by number: the cause of a failure omits words
    // that contain digits.
    let name = |level| format!("{PLACE}{}", "-up".repeat(level));
    directory().ancestors().enumerate().map(|(up, path)| (name(up).into(), path.into())).collect()
}

/// Converts a path from a plan or a scenario to an absolute path on the project's original host.
pub(crate) fn real_path(path: impl AsRef<Path>) -> PathBuf {
    let path = path.as_ref();
    match places().into_iter().find(|(place, _)| path.starts_with(place)) {
        Some((_, real)) => real.iter().chain(path.iter().skip(2)).collect(),
        None => directory().join(path),
    }
}

/// Applies [`real_path`] to a command word that is a project path. Other words are unchanged.
pub(crate) fn real_word(word: &str) -> String {
    if word.starts_with(PLACE) { real_path(word).display().to_string() } else { word.to_string() }
}

/// Converts a path from a plan or a scenario to one that this process can open.
pub(crate) fn host_path(path: impl AsRef<Path>) -> PathBuf {
    let real = real_path(path);
    archive().map(|archive| archive.locate(&real)).unwrap_or(real)
}

fn canonicalize(path: &Path) -> io::Result<PathBuf> {
    let real = real_path(path);
    archive().map_or_else(|| real.canonicalize(), |archive| archive.canonicalize(&real))
}

/// Converts an absolute or project-relative path to the form that plans store. An absolute path
/// outside the project stays absolute.
pub(crate) fn plan_path(path: &Path) -> String {
    let mut real = PathBuf::new();
    for component in real_path(path).components() {
        real.push(component);
        // Resolve `..`, and any symlink whose target leaves the project through `..`. Otherwise the
        // path could lead outside the directory that nodes see.
        let leads_up = |target: PathBuf| target.starts_with("..") && is_outside(&real);
        if component == Component::ParentDir || real.read_link().is_ok_and(leads_up) {
            real = canonicalize(&real).unwrap_or(real);
        }
    }
    move_to_place(&real, path.is_relative())
}

fn is_outside(path: &Path) -> bool {
    canonicalize(path).is_ok_and(|target| !target.starts_with(directory()))
}

/// Like [`plan_path`], but resolves all symlinks, so that every path to a file has the same result.
pub(crate) fn canonical_plan_path(path: &Path) -> io::Result<String> {
    Ok(move_to_place(&canonicalize(path)?, path.is_relative()))
}

fn move_to_place(real: &Path, may_be_outside: bool) -> String {
    for (place, top) in places().into_iter().take(if may_be_outside { usize::MAX } else { 1 }) {
        if let (Ok(rest), Some(_)) = (real.strip_prefix(&top), top.parent()) {
            return place.iter().chain(rest).collect::<PathBuf>().display().to_string();
        }
    }
    real.display().to_string()
}

/// Returns the tracer's host file settings. `text` is the JSON of all of the run's configurations,
/// and only the project directories that it mentions are mounted.
pub(crate) fn host_files(text: &str) -> HostFiles {
    let mut project_mounts = places();
    project_mounts.retain(|(place, _)| text.contains(&*place.to_string_lossy()));
    HostFiles { archive: archive().as_deref().cloned(), project_mounts, ..HostFiles::default() }
}
