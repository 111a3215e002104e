//! Decides the initial contents of the programs' `mounts`, and which are shared between nodes.

use super::needs::cache_root;
use super::{copy, image, project};
use crate::base::InvalidSetting;
use crate::config::{Config, Program, build, kind_of};
use squall::engine::scenario::Roster;
use squall_tracer::image::{HostCopy, Image};
use squall_tracer::ipc::Mount;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

/// A uid and a gid.
type Owner = (u32, u32);

/// The copies of bind mounts that this process uses, each with its source and its owner.
static LOADED: Mutex<Vec<(String, Owner, Arc<HostCopy>)>> = Mutex::new(Vec::new());

/// An entry of a program's `mounts`, as the tracer needs it.
pub(crate) struct Resolved {
    pub(crate) kind: String,
    pub(crate) source: String,
    pub(crate) mount: Mount,
    /// The digest of the host's files, for a bind mount.
    pub(crate) digest: Option<String>,
    /// Whether the mount can go on the node's disk: a writable, unshared directory that is small
    /// enough to copy for each run.
    pub(crate) fits_disk: bool,
}

struct Entry<'a> {
    kind: &'a str,
    program: &'a Program,
    target: &'a str,
    source: &'a str,
}

impl Entry<'_> {
    fn is_in(&self, paths: &[String]) -> bool {
        paths.iter().any(|path| Path::new(path) == Path::new(self.target))
    }

    fn is_writable(&self) -> bool {
        !self.is_in(&self.program.read_only)
    }

    fn is_on_disk(&self) -> bool {
        self.is_in(&self.program.volumes)
    }

    fn image(&self) -> io::Result<Arc<Image>> {
        let image = image::of(self.program).map_err(|error| io::Error::other(error.0))?;
        image.ok_or_else(|| io::Error::other("the program has no `image`"))
    }

    fn owner(&self) -> io::Result<Owner> {
        let image = self.image()?;
        image.find_ids(self.program.user.as_deref().or(image.config.user.as_deref()))
    }
}

pub(crate) fn is_host_path(source: &str) -> bool {
    source.starts_with(['.', '/'])
}

/// Returns the name under which a bind mount's files are stored in an archive.
pub(crate) fn packed_name(source: &str, (uid, gid): Owner) -> String {
    format!("{source} for {uid}:{gid}")
}

/// Resolves the mounts of all programs. Their host paths must be absolute.
pub(crate) fn resolve(config: &Config, roster: &Roster) -> Result<Vec<Resolved>, InvalidSetting> {
    let mut entries = Vec::new();
    for (kind, program) in in_start_order(config) {
        entries.extend(program.mounts.iter().map(|(target, source)| Entry {
            kind,
            program,
            target,
            source,
        }));
    }
    let resolve = |entry: &Entry<'_>| {
        resolve_entry(entry, &entries, roster).map_err(|error| {
            let path = ["config", "programs", entry.kind, "mounts", entry.target];
            InvalidSetting::new(
                &path,
                format!("cannot mount {}: {error}", project::real_word(entry.source)),
            )
        })
    };
    entries.iter().map(resolve).collect()
}

/// Returns the programs in dependency order, according to `after` and `after_start`.
fn in_start_order(config: &Config) -> Vec<(&String, &Program)> {
    let (mut ordered, mut rest) = (Vec::new(), Vec::from_iter(&config.programs));
    while !rest.is_empty() {
        let is_waiting = |program: &Program| {
            rest.iter().any(|it| program.after.contains(it.0) || program.after_start.contains(it.0))
        };
        let next = rest.iter().position(|(_, program)| !is_waiting(program)).unwrap_or(0);
        ordered.push(rest.remove(next));
    }
    ordered
}

fn resolve_entry(entry: &Entry<'_>, all: &[Entry<'_>], roster: &Roster) -> io::Result<Resolved> {
    let mut users = vec![entry];
    if !entry.is_on_disk() {
        users = all.iter().filter(|it| it.source == entry.source && !it.is_on_disk()).collect();
    }
    let count =
        |it: &&Entry<'_>| roster.nodes().filter(|id| kind_of(*id, roster) == it.kind).count();
    let is_shared = !entry.is_on_disk()
        && users.iter().any(|user| user.is_writable())
        && users.iter().map(count).sum::<usize>() > 1;
    let mut mount = Mount::default();
    (mount.target, mount.is_on_disk) = (entry.target.to_string(), entry.is_on_disk());
    if is_shared {
        mount.shared_name = Some(entry.source.to_string());
        // Prefer a non-root writer as the owner, since root can write to the files of any owner.
        let writers = users.iter().filter(|user| user.is_writable()).map(|user| user.owner());
        let owners = writers.collect::<io::Result<Vec<_>>>()?;
        mount.owner = owners.into_iter().find(|(uid, _)| *uid != 0).unwrap_or_default();
    } else {
        mount.owner = entry.owner()?;
    }
    let (mut digest, mut fits_disk) = (None, !is_shared && entry.is_writable());
    if is_host_path(entry.source)
        && let Some(archive) = project::archive()
    {
        mount.origin = archive.image(&packed_name(entry.source, mount.owner))?.directory;
        mount.path = HostCopy::PATH.to_string();
        fits_disk &= project::host_path(entry.source).is_dir();
    } else if is_host_path(entry.source) {
        let files = load_copy(&project::real_word(entry.source), mount.owner)?;
        (mount.origin, mount.path) = (files.directory.clone(), HostCopy::PATH.to_string());
        digest = Some(files.digest.clone());
        fits_disk &= project::host_path(entry.source).is_dir()
            && files.entries <= copy::MAX_ENTRIES
            && files.bytes <= copy::MAX_BYTES;
    } else {
        let provider = find_provider(&users)?;
        (mount.origin, mount.path) = (provider.image()?.directory.clone(), provider.target.into());
    }
    Ok(Resolved { kind: entry.kind.into(), source: entry.source.into(), mount, digest, fits_disk })
}

/// Chooses the mount whose image initialises a named volume. Prefers the first image that has files
/// at the mount point, and then the first that has an empty directory there.
fn find_provider<'a>(users: &[&'a Entry<'a>]) -> io::Result<&'a Entry<'a>> {
    let mut with_directory = None;
    for &user in users {
        let image = user.image()?;
        if image.host_path(user.target)?.is_dir() {
            if !image.list_directory(user.target.as_ref())?.is_empty() {
                return Ok(user);
            }
            with_directory.get_or_insert(user);
        }
    }
    Ok(with_directory.unwrap_or(users[0]))
}

/// Loads a bind mount's files once per process, so that all runs of a sweep see the same files.
fn load_copy(source: &str, owner: Owner) -> io::Result<Arc<HostCopy>> {
    let mut loaded = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some((.., files)) = loaded.iter().find(|it| it.0 == source && it.1 == owner) {
        return Ok(files.clone());
    }
    let files =
        Arc::new(HostCopy::load(Path::new(source), owner, &cache_root(), build::is_ignored)?);
    loaded.push((source.to_string(), owner, files.clone()));
    Ok(files)
}

/// Returns the source of the bind mount that has been copied to this directory of the cache.
pub(super) fn find_source(directory: &Path) -> Option<PathBuf> {
    let loaded = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
    let (source, ..) = loaded.iter().find(|(.., copy)| copy.directory == directory)?;
    Some(source.into())
}
