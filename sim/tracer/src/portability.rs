//! Support for replaying a run on another host: archives of its files, and the host's properties.

use crate::image::{Image, resolve_below, root_of};
use serde::{Deserialize, Serialize};
use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The command-line argument that makes the executable test CPUID faulting.
pub(crate) const CPUID_MARKER: &str = "--squall-cpuid";

const IS_ARM: bool = cfg!(target_arch = "aarch64");
pub(crate) const OLDEST_LINUX: &str = if IS_ARM { "6.12" } else { "5.12" };
/// The architecture of the images that this host can run.
pub const IMAGE_ARCHITECTURE: &str = if IS_ARM { "arm64" } else { "amd64" };
pub const DYNAMIC_LOADER: &str =
    if IS_ARM { "/lib/ld-linux-aarch64.so.1" } else { "/lib64/ld-linux-x86-64.so.2" };

/// The files that nodes without an image see.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct HostFiles {
    /// The archive whose files replace those of the host.
    pub archive: Option<Archive>,
    /// Pairs of a top-level directory on the nodes and the host directory that is mounted there.
    pub project_mounts: Vec<(PathBuf, PathBuf)>,
    /// Whether the tracer's responses list the files that nodes use.
    pub records_use: bool,
    /// Whether they list the files of the host and of bind mounts that nodes read or look up, which
    /// needs no further ptrace-stops. A listed directory has [`Extent::Tree`]. `records_use` takes
    /// precedence.
    pub records_reads: bool,
}

/// The index of an archive. It describes the host on which the archive was packed.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Archive {
    pub project: PathBuf,
    /// The uid and gid of the user who packed the archive, or `None` if all ids were mapped.
    pub user: Option<(u32, u32)>,
    /// The imported directories that were too large to be copied into nodes.
    pub mounted: Vec<PathBuf>,
    /// The directory of each entry of `[config.needs]`.
    pub needs: Vec<(String, PathBuf)>,
    /// The inherited environment variables, if the run depends on any.
    pub variables: Vec<(String, String)>,
    /// The directories that stand in for the user's `PATH`.
    pub search_path: Vec<PathBuf>,
    /// The name and the cache directory of each image and bind mount. The archive file stores an
    /// image tag instead of each directory.
    pub images: Vec<(String, PathBuf)>,
    /// The cache directory that holds the archived host files, in the form of an image.
    pub host: PathBuf,
}

impl Archive {
    /// Unpacks an archive into the cache of images. Returns its index and the text of its repro.
    pub fn load(path: &Path, cache: &Path) -> io::Result<(Archive, String)> {
        #[cfg(can_trace)]
        return crate::image::cache::load_packed(path, cache);
        #[cfg(not(can_trace))]
        Err(io::Error::other(format!("{:?} needs Linux on x86-64 or Arm", (path, cache))))
    }

    pub fn image(&self, name: &str) -> io::Result<Image> {
        #[cfg(can_trace)]
        if let Some((_, directory)) = self.images.iter().find(|(other, _)| other == name) {
            return crate::image::cache::read_image(directory);
        }
        Err(io::Error::other(format!("the archive lacks {name}")))
    }

    /// Resolves the symbolic links in `path`, using the archived host files.
    pub fn canonicalize(&self, path: &Path) -> io::Result<PathBuf> {
        Ok(Path::new("/").join(resolve_below(&root_of(&self.host), path)?))
    }

    /// Returns the unpacked file for `path`, or an empty path if its links form a loop.
    #[must_use]
    pub fn locate(&self, path: &Path) -> PathBuf {
        let root = root_of(&self.host);
        resolve_below(&root, path).map(|path| root.join(path)).unwrap_or_default()
    }
}

/// How much of a file an archive needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Extent {
    /// Only the directory entry. A regular file becomes an empty placeholder.
    Name,
    Contents,
    /// The contents of the file that any symbolic links lead to.
    Target,
    /// The contents of the file, and of all files below it.
    Tree,
    /// An entry of [`Archive::mounted`].
    MountPoint,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct UsedFile {
    /// The cache directory of the file's image or bind mount, or `None` for a file of the host.
    pub origin: Option<PathBuf>,
    pub path: OsString,
    pub extent: Extent,
}

/// A request to write an archive. Only the tracer can read the files that subordinate uids own.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct PackRequest {
    pub path: PathBuf,
    /// The index, without `user`, `mounted` and `host`.
    pub index: Archive,
    pub files: Vec<UsedFile>,
    pub repro: String,
    pub trace: PathBuf,
}

/// Returns the properties of this host that can change a run, by name.
#[must_use]
pub fn host_facts() -> Vec<(&'static str, String)> {
    #[cfg(can_trace)]
    return vec![
        ("kernel", rustix::system::uname().release().to_string_lossy().into_owned()),
        ("processor", crate::arch::cpu_model::describe_host()),
        ("limits", crate::sandbox::describe_lowered_limits()),
        ("user", format!("uid {}", rustix::process::geteuid().as_raw())),
    ];
    #[cfg(not(can_trace))]
    Vec::new()
}

/// Tests in a subprocess whether the tracer can intercept `cpuid`. This is not needed on Arm.
#[must_use]
pub fn has_cpuid_faulting() -> bool {
    Command::new("/proc/self/exe").arg(CPUID_MARKER).output().is_ok_and(|it| it.status.success())
}
