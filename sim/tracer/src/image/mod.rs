//! Container images, which become the root file systems of nodes.
//!
//! [`Image::load`] verifies an image and unpacks it into a cache. An image is untrusted input: its
//! layers are applied to a tree in memory, and only the finished tree is written to the host.

#[cfg(can_trace)]
pub(crate) mod cache;
#[cfg(can_trace)]
mod eviction;
#[cfg(can_trace)]
mod export;
#[cfg(can_trace)]
mod host_copy;
#[cfg(can_trace)]
mod layers;
#[cfg(can_trace)]
mod manifest;
#[cfg(can_trace)]
pub(crate) mod pack;
#[cfg(can_trace)]
mod source;
#[cfg(can_trace)]
pub(crate) mod stack;
#[cfg(can_trace)]
mod staging;
#[cfg(all(test, can_trace))]
mod tests;

use std::ffi::OsString;
use std::io;
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

/// The maximum number of symbolic links in one path (`MAXSYMLINKS`).
const LINKS_MAX: u32 = 40;

/// Where an image comes from.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub enum Location<'a> {
    /// An OCI layout, an OCI archive or an archive from `docker save`.
    Path {
        /// The directory or the archive.
        path: &'a Path,
        /// The tag that selects an image, if `path` contains several.
        tag: Option<&'a str>,
    },
    /// The name of an image to export with the installed `docker`, `podman` or `skopeo`.
    Name(&'a str),
}

/// An unpacked image.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Image {
    /// The digest of the image's configuration, as `sha256:HEX`. It also covers the layers, and
    /// does not depend on the archive format.
    pub digest: String,
    /// How the image is meant to be run.
    pub config: ImageConfig,
    /// The image's directory in the cache.
    pub directory: PathBuf,
    /// `None` for an image of an [`Archive`](crate::portability::Archive), which stays leased.
    #[cfg(can_trace)]
    _lease: Option<std::sync::Arc<eviction::Lease>>,
}

/// The settings that an image gives its containers.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct ImageConfig {
    /// `ENTRYPOINT`.
    pub entrypoint: Vec<String>,
    /// `CMD`.
    pub command: Vec<String>,
    /// `ENV`, as names and values.
    pub environment: Vec<(String, String)>,
    /// `WORKDIR`.
    pub working_dir: Option<String>,
    /// `USER`.
    pub user: Option<String>,
    /// `VOLUME`, sorted.
    pub volumes: Vec<String>,
    /// `STOPSIGNAL`.
    pub stop_signal: Option<String>,
    /// `HEALTHCHECK`.
    pub health_check: Option<HealthCheck>,
}

/// The health check of an image.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct HealthCheck {
    /// The program and its arguments.
    pub command: Vec<String>,
    /// The longest time that Docker would take to declare a failing container unhealthy.
    pub unhealthy_after: Duration,
    /// `--interval`. This and the following options are `None` unless the image sets them.
    #[doc(hidden)]
    pub interval: Option<Duration>,
    #[doc(hidden)]
    pub timeout: Option<Duration>,
    #[doc(hidden)]
    pub start_period: Option<Duration>,
    #[doc(hidden)]
    pub start_interval: Option<Duration>,
    #[doc(hidden)]
    pub retries: Option<u64>,
}

impl Image {
    /// Unpacks an image below the directory `cache`, unless it is there already. No process evicts
    /// the image while the result or one of its clones exists.
    ///
    /// # Errors
    /// If the image cannot be read, is malformed, exceeds a limit or is for another platform.
    pub fn load(location: Location<'_>, cache: &Path) -> io::Result<Image> {
        #[cfg(can_trace)]
        return cache::Cache::open(cache, crate::client::id_maps::describe())?.load(location);
        #[cfg(not(can_trace))]
        Err(io::Error::other(format!(
            "{location:?} needs Linux on x86-64 or Arm to be unpacked into {}",
            cache.display()
        )))
    }

    /// Returns the uid and gid of `user` in the image.
    ///
    /// # Errors
    /// If the image has no such user.
    #[doc(hidden)]
    pub fn find_ids(&self, user: Option<&str>) -> io::Result<(u32, u32)> {
        #[cfg(can_trace)]
        return crate::sandbox::find_ids_in_image(&self.directory, user).map_err(io::Error::other);
        #[cfg(not(can_trace))]
        invalid(format!("{user:?} in {} needs Linux on x86-64 or Arm", self.digest))
    }

    /// Returns the host's path of a file in the image, or an empty path if there is no such file.
    /// Symbolic links are followed within the image. On the host, a directory has only the entries
    /// of one layer.
    ///
    /// # Errors
    /// If the links form a loop.
    pub fn host_path(&self, path: impl AsRef<Path>) -> io::Result<PathBuf> {
        #[cfg(can_trace)]
        {
            let stack = stack::Stack::open(&self.directory)?;
            Ok(stack.locate(&stack.resolve(path.as_ref())?))
        }
        #[cfg(not(can_trace))]
        invalid(format!("{} needs Linux on x86-64 or Arm", path.as_ref().display()))
    }

    /// Returns the sorted names in a directory of the image. For other paths, the list is empty.
    ///
    /// # Errors
    /// If the links form a loop, or the cache cannot be read.
    #[doc(hidden)]
    pub fn list_directory(&self, path: &Path) -> io::Result<Vec<OsString>> {
        #[cfg(can_trace)]
        {
            let stack = stack::Stack::open(&self.directory)?;
            stack.list(&stack.resolve(path)?)
        }
        #[cfg(not(can_trace))]
        invalid(format!("{} needs Linux on x86-64 or Arm", path.display()))
    }
}

/// Removes the least recently used images from the directory `cache`, until it has at most `limit`
/// bytes or only images that are in use.
///
/// # Errors
/// If the cache cannot be read or changed.
#[doc(hidden)]
pub fn evict(cache: &Path, limit: u64) -> io::Result<()> {
    #[cfg(can_trace)]
    return eviction::evict(cache, limit);
    #[cfg(not(can_trace))]
    invalid(format!("{:?} needs Linux on x86-64 or Arm", (cache, limit)))
}

/// Returns advice if containers have only one uid and gid, because the user has no subordinate ids.
#[doc(hidden)]
#[must_use]
pub fn missing_ids_advice() -> Option<&'static str> {
    #[cfg(can_trace)]
    return crate::client::id_maps::has_single_id().then_some(crate::client::id_maps::ADVICE);
    #[cfg(not(can_trace))]
    None
}

/// A cached copy of a host file or directory, stored as an image containing [`HostCopy::PATH`].
#[doc(hidden)]
#[derive(Debug)]
pub struct HostCopy {
    /// The copy's directory in the cache.
    pub directory: PathBuf,
    /// A digest of all names, modes and contents.
    pub digest: String,
    /// The number of files, links and directories.
    pub entries: usize,
    /// The total size of the files.
    pub bytes: u64,
    /// A shared lock, which keeps other processes from updating the copy.
    _lock: std::fs::File,
}

impl HostCopy {
    /// The name of the copied file or directory.
    pub const PATH: &str = "source";

    /// Returns the location of a file in the copy that has this [`HostCopy::directory`].
    #[must_use]
    pub fn locate(directory: &Path, path: &Path) -> PathBuf {
        root_of(directory).join(path)
    }

    /// Brings the copy of `source` in the directory `cache` up to date. `owner` is a uid and a gid.
    /// The digest leaves out the entries below `source` that are `is_ignored`, with their contents.
    ///
    /// # Errors
    /// If a file cannot be read, or `source` exceeds the limits of an image.
    pub fn load(
        source: &Path,
        owner: (u32, u32),
        cache: &Path,
        is_ignored: fn(&Path) -> bool,
    ) -> io::Result<HostCopy> {
        #[cfg(can_trace)]
        return host_copy::load(source, owner, cache, is_ignored);
        #[cfg(not(can_trace))]
        invalid(format!("{:?} needs Linux on x86-64 or Arm", (source, owner, cache, is_ignored)))
    }
}

/// Returns the files in the cache directory of an image or a layer. Those of an image are complete
/// only if it has no shared layers, as in archives.
pub(crate) fn root_of(directory: &Path) -> PathBuf {
    directory.join("root")
}

/// Resolves `path` as if the directory `root` were `/`. See [`resolve`].
pub(crate) fn resolve_below(root: &Path, path: &Path) -> io::Result<PathBuf> {
    resolve(path, &|path| root.join(path).read_link().ok())
}

/// Resolves the symbolic links and `..` in `path`, and returns a relative path. Components that do
/// not exist are kept. `read_link` returns the target of a link, and `None` for other paths.
pub(crate) fn resolve(
    path: &Path,
    read_link: &dyn Fn(&Path) -> Option<PathBuf>,
) -> io::Result<PathBuf> {
    let (mut resolved, mut remaining, mut links) = (PathBuf::new(), path.to_owned(), 0);
    'path: loop {
        let mut components = remaining.components();
        while let Some(component) = components.next() {
            match component {
                Component::RootDir | Component::Prefix(_) => resolved.clear(),
                Component::CurDir => {}
                Component::ParentDir => _ = resolved.pop(),
                Component::Normal(name) => {
                    resolved.push(name);
                    let Some(target) = read_link(&resolved) else { continue };
                    links += 1;
                    if links > LINKS_MAX {
                        let path = path.display();
                        return Err(io::Error::other(format!(
                            "{path} has too many symbolic links"
                        )));
                    }
                    resolved.pop();
                    remaining = target.join(components.as_path());
                    continue 'path;
                }
            }
        }
        return Ok(resolved);
    }
}

fn invalid<T>(message: impl Into<String>) -> io::Result<T> {
    Err(io::Error::other(message.into()))
}

/// Returns a function that prefixes an error with its subject.
fn about(subject: impl std::fmt::Display) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::new(error.kind(), format!("{subject}: {error}"))
}
