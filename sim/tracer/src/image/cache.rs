//! The cache of unpacked images.
//!
//! | path | contents |
//! |---|---|
//! | `HASH.IDS/config.json` | an image's configuration, whose digest is `HASH` |
//! | `HASH.IDS/root` | its files |
//! | `HASH.IDS/directories` | the owners and modes of directories, which each boot applies |
//! | `HASH.IDS/files` | the owners of other files, until a tracer has applied them |
//! | `sources/KEY` | the `HASH` of the image in an archive or with a name |
//!
//! `IDS` names the mapping of user ids, on which the owners of the files depend. Directories stay
//! the user's own, so that `rm -r` can remove the cache.

use super::layers::{Limits, Tree};
use super::manifest::{Manifest, parse_config};
use super::source::{Source, hash, is_hash};
use super::{Image, Location, about, export, root_of};
use crate::ipc;
use serde::{Deserialize, Serialize};
use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, chown, lchown};
use std::path::{Path, PathBuf};

const CONFIG: &str = "config.json";
pub(super) const DIRECTORIES: &str = "directories";
pub(super) const FILES: &str = "files";

/// The owner and mode that an image gives a file.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ownership {
    /// The path relative to the root, without symbolic links in its parent.
    #[serde(with = "serde_bytes")]
    pub(super) path: Vec<u8>,
    pub(crate) mode: u32,
    pub(crate) uid: u32,
    pub(crate) gid: u32,
}

impl Ownership {
    pub(crate) fn path(&self) -> &Path {
        Path::new(OsStr::from_bytes(&self.path))
    }
}

pub(super) struct Cache {
    directory: PathBuf,
    ids: String,
    pub(super) limits: Limits,
}

/// A directory that one process at a time may use. It is emptied before and after, so an
/// interrupted process leaves nothing that the next would trust.
pub(super) struct Workspace {
    pub(super) path: PathBuf,
    _lock: File,
}

impl Workspace {
    /// Waits until no other process is working on `target`.
    pub(super) fn lock(target: &Path) -> io::Result<Workspace> {
        let lock = File::create(target.with_added_extension("lock"))?;
        lock.lock()?;
        let path = target.with_added_extension("partial");
        if path.exists() {
            fs::remove_dir_all(&path)?;
        }
        fs::create_dir(&path)?;
        // New files must not inherit a group or an ACL from the directory of the cache.
        chown(&path, None, Some(rustix::process::getegid().as_raw()))?;
        let _ = rustix::fs::removexattr(&path, "system.posix_acl_default");
        fs::set_permissions(&path, Permissions::from_mode(0o700))?;
        Ok(Workspace { path, _lock: lock })
    }
}

impl Drop for Workspace {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.path);
    }
}

impl Cache {
    pub(super) fn open(directory: &Path, ids: String) -> io::Result<Cache> {
        let created =
            DirBuilder::new().recursive(true).mode(0o700).create(directory.join("sources"));
        created.map_err(about(format_args!("cannot create {}", directory.display())))?;
        Ok(Cache { directory: directory.canonicalize()?, ids, limits: Limits::DEFAULT })
    }

    pub(super) fn load(&self, location: Location<'_>) -> io::Result<Image> {
        match location {
            Location::Path { path, tag } if path.is_dir() => {
                self.unpack(&Source::Directory(path.to_owned()), tag)
            }
            Location::Path { path, tag } => {
                let file = path.metadata()?;
                let times = [file.mtime(), file.mtime_nsec(), file.ctime(), file.ctime_nsec()];
                let key = format!("{:?}", (file.dev(), file.ino(), file.len(), times, tag));
                self.load_archive(&key, tag, &|_| Ok(path.to_owned()))
            }
            Location::Name(name) => {
                let (tool, id) = export::identify(name)?;
                self.load_archive(&id, None, &|directory| tool.export(name, directory))
            }
        }
    }

    /// Loads the image that `key` identifies. If the cache lacks it, calls `fetch` with a temporary
    /// directory to get its archive.
    fn load_archive(
        &self,
        key: &str,
        tag: Option<&str>,
        fetch: &dyn Fn(&Path) -> io::Result<PathBuf>,
    ) -> io::Result<Image> {
        let record = self.directory.join("sources").join(hash(key.as_bytes()));
        let workspace = Workspace::lock(&record)?;
        if let Some(hash) = fs::read_to_string(&record).ok().filter(|hash| is_hash(hash))
            && self.directory_of(&hash).exists()
        {
            return self.read(&hash);
        }
        let (archive, scratch) = (fetch(&workspace.path)?, workspace.path.join("expanded"));
        let image = self.unpack(&Source::open(&archive, &scratch, self.limits)?, tag)?;
        fs::write(record, image.digest.trim_start_matches("sha256:"))?;
        Ok(image)
    }

    fn directory_of(&self, hash: &str) -> PathBuf {
        self.directory.join(format!("{hash}.{}", self.ids))
    }

    fn read(&self, hash: &str) -> io::Result<Image> {
        let directory = self.directory_of(hash);
        let path = directory.join(CONFIG);
        let config = parse_config(&fs::read_to_string(&path).map_err(about(path.display()))?)?;
        Ok(Image { digest: format!("sha256:{hash}"), config, directory })
    }

    fn unpack(&self, source: &Source, tag: Option<&str>) -> io::Result<Image> {
        let manifest = Manifest::find(source, tag)?;
        parse_config(&manifest.config)?;
        let hash = hash(manifest.config.as_bytes());
        let directory = self.directory_of(&hash);
        let workspace = Workspace::lock(&directory)?;
        if !directory.exists() {
            let (contents, staged) =
                (workspace.path.join("contents"), workspace.path.join("image"));
            for path in [&contents, &staged, &root_of(&staged)] {
                DirBuilder::new().mode(0o700).create(path)?;
            }
            let mut tree = Tree::new(&contents, self.limits);
            for (name, hash) in &manifest.layers {
                tree.apply(source, name, hash)?;
            }
            let [directories, files] = tree.write(&root_of(&staged))?;
            fs::remove_dir_all(contents)?;
            ipc::send(&mut File::create(staged.join(DIRECTORIES))?, &directories)?;
            ipc::send(&mut File::create(staged.join(FILES))?, &files)?;
            fs::write(staged.join(CONFIG), &manifest.config)?;
            rustix::fs::syncfs(File::open(&staged)?)?;
            fs::rename(staged, directory)?;
        }
        self.read(&hash)
    }
}

/// Returns the directories of a cached image that do not belong to root with the mode 0755. A
/// directory precedes its entries.
pub(crate) fn read_directories(image: &Path) -> io::Result<Vec<Ownership>> {
    ipc::receive(&mut File::open(image.join(DIRECTORIES))?)
}

/// Gives the files of a cached image their owners, unless that has been done. The caller must be in
/// a user namespace that maps those ids.
pub(crate) fn apply_owners(image: &Path) -> io::Result<()> {
    let list = image.join(FILES);
    let mut file = match File::open(&list) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        file => file?,
    };
    file.lock()?;
    if !list.exists() {
        return Ok(());
    }
    for owner in ipc::receive::<Vec<Ownership>>(&mut file)? {
        let (path, uid, gid) = (owner.path(), owner.uid, owner.gid);
        let changed = lchown(root_of(image).join(path), Some(uid), Some(gid));
        changed.map_err(about(format_args!("/{} belongs to {uid}:{gid}", path.display())))?;
    }
    fs::remove_file(list)
}
