//! The cache of unpacked images.
//!
//! | path | contents |
//! |---|---|
//! | `HASH.IDS/config.json` | an image's configuration, whose digest is `HASH` |
//! | `HASH.IDS/root` | its files |
//! | `HASH.IDS/directories` | the owners and modes of directories, which each boot applies |
//! | `HASH.IDS/files` | the owners of other files, until a tracer has applied them |
//! | `sources/KEY` | the `HASH` of the image in an archive or with a name |
//! | `sources/KEY.packed` | the index and the repro of an archive from `squall pack` |
//!
//! `IDS` names the mapping of user ids, on which the owners of the files depend. Directories stay
//! the user's own, so that `rm -r` can remove the cache.

use super::layers::{Limits, Tree};
use super::manifest::{Manifest, parse_config};
use super::source::{Source, hash, is_hash};
use super::{Image, Location, about, export, invalid, pack, root_of};
use crate::ipc;
use crate::portability::Archive;
use serde::{Deserialize, Serialize};
use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, chown, lchown};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// The size limit of the repro in an archive, in bytes.
const REPRO_MAX: u64 = 32 << 20;
/// The limit on the JSON values of a repro. Parsed, each takes up to 700 bytes in every copy of it.
const REPRO_VALUES_MAX: usize = 250_000;
pub(super) const CONFIG: &str = "config.json";
pub(super) const DIRECTORIES: &str = "directories";
pub(super) const FILES: &str = "files";

/// The owner and mode that an image gives a file.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Ownership {
    /// The path relative to the root. Only its last component may be a symbolic link.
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
    /// The byte count and the entry count of the most recently unpacked image.
    unpacked: Mutex<(u64, usize)>,
}

/// A locked scratch directory. It is emptied before and after use, so that no process picks up the
/// partial work of an interrupted one.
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
        Ok(Cache {
            directory: directory.canonicalize()?,
            ids,
            limits: Limits::DEFAULT,
            unpacked: Mutex::default(),
        })
    }

    pub(super) fn load(&self, location: Location<'_>) -> io::Result<Image> {
        match location {
            Location::Path { path, tag } if path.is_dir() => {
                self.unpack(&Source::Directory(path.to_owned()), tag)
            }
            Location::Path { path, tag } => {
                self.load_archive(&identify(path, tag)?, tag, &|_| Ok(path.to_owned()))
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
        read_image(&self.directory_of(hash))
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
            tree.keeps_times = pack::is_packed(&manifest.config);
            for (name, hash) in &manifest.layers {
                tree.apply(source, name, hash)?;
            }
            *self.unpacked.lock().expect("no thread panicked") =
                (tree.byte_count, tree.entry_count);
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

/// Returns a cache key that changes whenever the file changes.
fn identify(path: &Path, tag: Option<&str>) -> io::Result<String> {
    let file = path.metadata()?;
    let times = [file.mtime(), file.mtime_nsec(), file.ctime(), file.ctime_nsec()];
    Ok(format!("{:?}", (file.dev(), file.ino(), file.len(), times, tag)))
}

pub(crate) fn read_image(directory: &Path) -> io::Result<Image> {
    let path = directory.join(CONFIG);
    let text = fs::read_to_string(&path).map_err(about(path.display()))?;
    let digest = format!("sha256:{}", hash(text.as_bytes()));
    Ok(Image { digest, config: parse_config(&text)?, directory: directory.to_owned() })
}

/// See [`Archive::load`].
pub(crate) fn load_packed(path: &Path, cache: &Path) -> io::Result<(Archive, String)> {
    let mut cache = Cache::open(cache, crate::client::id_maps::describe())?;
    let key = hash(identify(path, Some(&cache.ids))?.as_bytes());
    let record = cache.directory.join(format!("sources/{key}.packed"));
    let workspace = Workspace::lock(&record)?;
    if let Ok(mut file) = File::open(&record)
        && let Ok((index, repro)) = ipc::receive::<(Archive, String)>(&mut file)
        && index.images.iter().map(|it| &it.1).chain([&index.host]).all(|it| it.exists())
    {
        return Ok((index, repro));
    }
    let source = Source::open(path, &workspace.path.join("expanded"), cache.limits)?;
    check_archive_format(&source)?;
    let index = serde_json::from_str(&source.read_text(pack::INDEX)?);
    let mut index: Archive = index.map_err(io::Error::from).map_err(about(pack::INDEX))?;
    let repro = source.open_file(pack::REPRO)?;
    if repro.limit() > REPRO_MAX {
        return invalid(format!("{} is larger than {} MiB", pack::REPRO, REPRO_MAX >> 20));
    }
    let repro = io::read_to_string(repro).map_err(about(pack::REPRO))?;
    if repro.bytes().filter(|byte| b",[{".contains(byte)).count() > REPRO_VALUES_MAX {
        return invalid(format!("{} has more than {REPRO_VALUES_MAX} values", pack::REPRO));
    }
    for tag in index.images.iter_mut().map(|it| &mut it.1).chain([&mut index.host]) {
        *tag = cache.unpack(&source, tag.to_str())?.directory;
        // The size limits apply to the sum of all images in the archive.
        let (bytes, entries) =
            std::mem::take(cache.unpacked.get_mut().expect("no thread panicked"));
        cache.limits.bytes -= bytes;
        cache.limits.entries -= entries;
    }
    // Reject symlinks, because the tracer reads and mounts over these paths without resolving them.
    for name in ["etc", "run", "var"] {
        if root_of(&index.host).join(name).is_symlink() {
            return invalid(format!("its /{name} is a symbolic link"));
        }
    }
    let loaded = (index, repro);
    ipc::send(&mut File::create(record)?, &loaded)?;
    Ok(loaded)
}

fn check_archive_format(source: &Source) -> io::Result<()> {
    let version = match source.read_text(pack::FORMAT_FILE) {
        Err(error) if error.kind() == ErrorKind::NotFound => "1".to_string(),
        text => text?,
    };
    let (found, expected) = (version.trim(), pack::FORMAT);
    if found != expected {
        return invalid(format!(
            "it has the archive format {found:.20}, and this squall reads format {expected}"
        ));
    }
    Ok(())
}

/// Returns the directories of a cached image whose owner or mode is not the default (root, 0755). A
/// directory precedes its entries.
pub(crate) fn read_directories(image: &Path) -> io::Result<Vec<Ownership>> {
    ipc::receive(&mut File::open(image.join(DIRECTORIES))?)
}

/// Sets the owners of a cached image's files, unless they are already set. The caller must be in a
/// user namespace that maps the owners' ids.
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
