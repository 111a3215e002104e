//! Container images, which become the root file systems of nodes.
//!
//! [`Image::load`] verifies an image and unpacks it into a cache. An image is untrusted input: its
//! layers are applied to a tree in memory, and only the finished tree is written to the host.

#[cfg(can_trace)]
pub(crate) mod cache;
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
#[cfg(all(test, can_trace))]
mod tests;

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
}

impl Image {
    /// Unpacks an image below the directory `cache`, unless it is there already.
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

    /// Returns the host's path of a file in the image. Symbolic links are followed within the
    /// image. The file need not exist.
    ///
    /// # Errors
    /// If the links form a loop.
    pub fn host_path(&self, path: impl AsRef<Path>) -> io::Result<PathBuf> {
        let root = root_of(&self.directory);
        Ok(root.join(resolve_below(&root, path.as_ref())?))
    }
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

    /// Brings the copy of `source` in the directory `cache` up to date. `owner` is a uid and a gid.
    ///
    /// # Errors
    /// If a file cannot be read, or `source` exceeds the limits of an image.
    pub fn load(source: &Path, owner: (u32, u32), cache: &Path) -> io::Result<HostCopy> {
        #[cfg(can_trace)]
        return host_copy::load(source, owner, cache);
        #[cfg(not(can_trace))]
        invalid(format!("{:?} needs Linux on x86-64 or Arm", (source, owner, cache)))
    }
}

/// Returns the root file system in an image's cache directory.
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
