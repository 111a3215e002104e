//! The writable file systems of a node, which persist across its boots.

use super::host::{Host, PRIVATE, create_directory};
use super::imports::{self, Import, Imports};
use super::layers::Layers;
use super::overlay::Overlay;
use super::tree::{Tree, sorted_entries};
use super::user::{Owner, User};
use super::{REPLACED_FILES, SDK_DIRECTORY, SDK_FILE, mounts};
use crate::error::{During, Error};
use crate::image::resolve_below;
use crate::ipc::{Boot, Container};
use crate::portability::{Extent, UsedFile};
use crate::snapshot::{Copied, Keys, refuse_if};
use rustix::fs::{Mode, OFlags};
use rustix::mount::{UnmountFlags, unmount};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::rc::Rc;

const PAGE_SIZE: u64 = 4096;
/// The temporary size of a volume while host files are copied to it. The copies can never fill it.
const UNLIMITED: u64 = 1 << 60;

/// Maps a relative path to a file's mode and contents. A directory's path ends with a slash.
type Files = BTreeMap<String, (u32, Vec<u8>)>;

/// A tmpfs of a node. It grows by the size of the host files that are copied into it, so the copies
/// do not reduce its free space.
struct Volume {
    tree: Tree,
    /// The bytes that the node may use.
    limit: u64,
    /// The space used by imported host files, in bytes. The size of the tmpfs is
    /// `limit + imported`.
    imported: u64,
}

impl Volume {
    fn mount(path: PathBuf, limit: u64) -> Result<Volume, Error> {
        create_directory(&path)?;
        mounts::tmpfs(&path, limit)?;
        Ok(Volume { tree: Tree::open(path).during("open a tmpfs")?, limit, imported: 0 })
    }

    fn used(&self) -> Result<u64, Error> {
        let usage = rustix::fs::statvfs(self.tree.path()).during("measure a tmpfs")?;
        Ok((usage.f_blocks - usage.f_bfree) * usage.f_frsize)
    }

    fn resize(&self, size: u64) -> Result<(), Error> {
        rustix::mount::mount_remount(self.tree.path(), mounts::FLAGS, format!("size={size}"))
            .during("resize a tmpfs")
    }

    fn restore_size(&self) -> Result<(), Error> {
        self.resize(self.limit.saturating_add(self.imported))
    }

    /// Creates copies of host files, or mount points for them, at paths relative to the volume.
    /// Returns the paths that it has created.
    fn import(
        &mut self,
        imports: Vec<(PathBuf, &Import)>,
        owner: Owner,
    ) -> Result<Vec<PathBuf>, Error> {
        let used = self.used()?;
        self.resize(UNLIMITED.max(self.limit))?;
        let mut created = Vec::new();
        for (path, import) in imports {
            if create_import(&self.tree, &path, import, owner)? {
                created.push(path);
            }
        }
        self.imported += self.used()?.saturating_sub(used);
        self.restore_size()?;
        Ok(created)
    }
}

/// The paths that a boot has created, replaced or removed, relative to the disk. In each list, a
/// directory precedes its entries.
pub(crate) struct BootChanges {
    /// The changes due to [`Boot::files`].
    pub(crate) files: Vec<PathBuf>,
    /// The newly imported host files or, in a container, the files copied into new volumes.
    pub(crate) imports: Vec<PathBuf>,
}

/// A node's two writable file systems. One is its disk. The other, the memory volume, holds `/run`
/// and `/dev/shm`, and a power loss empties it.
pub(crate) struct Volumes {
    pub(super) directory: PathBuf,
    disk: Volume,
    memory: Volume,
    is_full: Cell<bool>,
    /// An unnamed one-page file that keeps the disk from being empty. A full disk is simulated by
    /// shrinking the tmpfs to its used size, and `size=0` would mean no limit.
    ballast: File,
    /// The root file system of the latest boot, if the node has an image.
    pub(super) overlay: Option<Overlay>,
    /// The file systems of [`Container::mounts`], which outlast a container.
    mounted: Vec<Rc<Layers>>,
    /// The overlay on [`Boot::working_dir`], unless the kernel has refused it.
    pub(super) working_dir: Option<Layers>,
    /// The entries of [`Boot::files`] that were written to the current container, not to the disk.
    container_files: Files,
    data_directories: Vec<PathBuf>,
    /// The entries of [`Boot::files`] that are on the disk, by their path there.
    files: Files,
    imports: Imports,
    has_mounted_directories: bool,
}

impl Volumes {
    pub(crate) fn create(host: &Host, boot: &Boot) -> Result<Volumes, Error> {
        let mut volumes = Volumes::mount(host, boot.limits.disk.max(PAGE_SIZE))?;
        // A container's volumes are filled at its first boot instead, when the image is mounted.
        if boot.container.is_none() {
            volumes.reset_disk(host, boot)?;
        }
        volumes.reset_memory(host, boot)?;
        Ok(volumes)
    }

    fn mount(host: &Host, size: u64) -> Result<Volumes, Error> {
        let directory = host.create_node_directory()?;
        let disk = Volume::mount(directory.join("disk"), size)?;
        let memory = Volume::mount(directory.join("memory"), size)?;
        let flags = OFlags::TMPFILE | OFlags::WRONLY | OFlags::CLOEXEC;
        let ballast = rustix::fs::open(disk.tree.path(), flags, Mode::empty());
        let mut volumes = Volumes {
            ballast: ballast.during("create the disk")?.into(),
            directory,
            disk,
            memory,
            is_full: Cell::new(false),
            overlay: None,
            mounted: Vec::new(),
            working_dir: None,
            container_files: Files::new(),
            data_directories: vec!["srv".into()],
            files: BTreeMap::new(),
            imports: Imports::new(),
            has_mounted_directories: false,
        };
        volumes.ballast.write_all(&[0]).during("create the disk")?;
        Ok(volumes)
    }

    /// Copies the settings and the overlays. The new disk and memory volume are empty.
    pub(crate) fn copy(&self, host: &Host, keys: &mut Keys) -> Copied<Volumes> {
        let mut copy = Volumes::mount(host, self.disk.limit)?;
        (copy.files, copy.imports) = (self.files.clone(), self.imports.clone());
        copy.data_directories = self.data_directories();
        copy.has_mounted_directories = self.has_mounted_directories;
        for (new, old) in [(&mut copy.disk, &self.disk), (&mut copy.memory, &self.memory)] {
            new.imported = old.imported;
            new.restore_size()?;
        }
        for layers in &self.mounted {
            copy.mounted.push(Rc::new(layers.copy(host, keys)?));
        }
        if let Some(overlay) = &self.overlay {
            copy.overlay = Some(overlay.for_copy(overlay.root.copy(host, keys)?, &copy.mounted));
        }
        copy.working_dir = self.working_dir.as_ref().map(|it| it.copy(host, keys)).transpose()?;
        copy.container_files.clone_from(&self.container_files);
        Ok(copy)
    }

    fn all_layers(&self) -> impl Iterator<Item = &Layers> {
        let root = self.overlay.iter().map(|overlay| &overlay.root);
        root.chain(self.mounted.iter().map(Rc::as_ref)).chain(&self.working_dir)
    }

    /// Ensures that each file system of this complete copy has as much free space as in `original`.
    pub(crate) fn match_free_space(&self, original: &Volumes) -> Copied<()> {
        refuse_if(self.used()? != original.used()?, "a removed file is in use")?;
        let mut pairs = self.all_layers().zip(original.all_layers());
        pairs.try_for_each(|(new, old)| new.match_free_space(old))
    }

    pub(crate) fn used_by_overlays(&self) -> io::Result<u64> {
        self.all_layers().map(Layers::used).sum()
    }

    /// Returns the total number of bytes used on the disk and the memory volume.
    pub(crate) fn used(&self) -> Result<u64, Error> {
        Ok(self.disk.used()? + self.memory.used()?)
    }

    /// Returns the path of the disk's tmpfs. Without an image, it contains `srv`, `tmp` and `var`.
    /// With an image, it contains the container's volumes, each at its path in the container.
    pub(crate) fn disk(&self) -> &Path {
        self.disk.tree.path()
    }

    pub(super) fn disk_tree(&self) -> &Tree {
        &self.disk.tree
    }

    /// Returns the directories for the node's data, relative to the disk.
    pub(crate) fn data_directories(&self) -> Vec<PathBuf> {
        self.data_directories.clone()
    }

    /// Returns the host's device number of the root file system, if the node has an image.
    pub(crate) fn image_device(&self) -> Option<u64> {
        self.overlay.as_ref().map(|overlay| overlay.root.device)
    }

    /// Returns the host's device numbers of [`Container::mounts`].
    pub(crate) fn mount_devices(&self) -> Vec<u64> {
        let all = self.mounted.iter().map(Rc::as_ref).chain(&self.working_dir);
        all.map(|layers| layers.device).collect()
    }

    /// For each mount with changes, returns its target and the directory that holds the changes.
    pub(crate) fn mount_changes(&self) -> Vec<(&Path, PathBuf)> {
        let attached = self.overlay.iter().flat_map(|overlay| &overlay.attached);
        let changes = attached.map(|it| (&*it.target, it.layers.changes()));
        let own = self.working_dir.iter().map(|it| (Path::new("working_dir"), it.changes()));
        changes.chain(own).filter(|it| it.1.is_dir()).collect()
    }

    /// Returns each place that holds files which the node has written: its absolute path on the
    /// node, and its path for the tracer.
    pub(crate) fn written_trees(&self, boot: &Boot) -> Vec<(PathBuf, PathBuf)> {
        let root = Path::new("/");
        let mut trees = vec![
            (root.to_owned(), self.disk().to_owned()),
            (root.join("run"), self.memory().join("run")),
            (root.join("dev/shm"), self.memory().join("shm")),
        ];
        trees.extend(self.image_changes().map(|changes| (root.to_owned(), changes)));
        for mount in self.overlay.iter().flat_map(|overlay| &overlay.attached) {
            trees.push((root.join(&mount.target), mount.layers.changes()));
        }
        if let (Some(path), Some(layers)) = (&boot.working_dir, &self.working_dir) {
            trees.push((path.into(), layers.changes()));
        }
        trees
    }

    /// Returns the directory with the container's changes to its image, outside the volumes.
    pub(crate) fn image_changes(&self) -> Option<PathBuf> {
        self.overlay.as_ref().map(|overlay| overlay.root.changes())
    }

    /// Returns the path of the memory volume's tmpfs, which contains `run` and `shm`.
    pub(crate) fn memory(&self) -> &Path {
        self.memory.tree.path()
    }

    /// Returns the backing file of an identity file, such as `etc/machine-id`.
    pub(super) fn identity_file(&self, path: &str) -> PathBuf {
        self.directory.join(path.replace('/', "-"))
    }

    /// Resets the disk to the contents that it has at a first boot.
    pub(crate) fn reset_disk(&mut self, host: &Host, boot: &Boot) -> Result<(), Error> {
        let owner = User::find(host, boot)?.owner();
        self.with_free_space(|volumes| {
            volumes.disk.tree.clear().during("create the disk")?;
            if boot.container.is_none() {
                create_disk_layout(&volumes.disk.tree, host, boot, owner)
                    .during("create the disk")?;
            }
            volumes.files.clear();
            volumes.mounted.clear();
            volumes.working_dir = None;
            volumes.disk.imported = 0;
            volumes.imports.retain(|path, _| in_memory(path).is_some());
            volumes.install(host, boot).map(drop)
        })
    }

    /// Resets `/run` and `/dev/shm` to their initial contents.
    pub(crate) fn reset_memory(&mut self, host: &Host, boot: &Boot) -> Result<(), Error> {
        let owner = User::find(host, boot)?.owner();
        create_memory_layout(&self.memory.tree, owner).during("create /run")?;
        if boot.container.is_none() {
            host.run.create_in(&self.memory.tree).during("create /run")?;
        }
        self.memory.imported = 0;
        let imports = self.imports.iter();
        let imports = imports.filter_map(|(path, import)| Some((in_memory(path)?, import)));
        self.memory.import(imports.collect(), owner).map(drop)
    }

    /// Installs the configured files and the host files that `boot` needs, where they differ from
    /// those of the previous boot.
    pub(crate) fn update(&mut self, host: &Host, boot: &Boot) -> Result<BootChanges, Error> {
        self.with_free_space(|volumes| volumes.install(host, boot))
    }

    /// Shrinks the disk to the size of its current contents, or restores its normal size.
    pub(crate) fn set_full(&self, is_full: bool) -> Result<(), Error> {
        if is_full {
            self.disk.resize(self.disk.used()?)?;
        } else {
            self.disk.restore_size()?;
        }
        self.is_full.set(is_full);
        Ok(())
    }

    /// Returns true if a host directory is bind-mounted below one of the node's own directories,
    /// such as `/tmp`.
    pub(crate) fn has_mounted_directories(&self) -> bool {
        self.has_mounted_directories
    }

    /// Returns the imported host paths that each boot bind-mounts read-only, at the same path in
    /// the node.
    pub(super) fn binds(&self) -> impl Iterator<Item = &Path> {
        let binds = self.imports.iter().filter(|(_, import)| matches!(import, Import::Bind { .. }));
        binds.map(|(path, _)| path.as_path())
    }

    /// Returns the imported directories that are mounted and not copied.
    pub(crate) fn mounted_imports(&self) -> impl Iterator<Item = UsedFile> {
        let mounted = self.imports.iter().filter(|it| *it.1 == Import::Bind { is_directory: true });
        mounted.map(|(path, _)| UsedFile {
            origin: None,
            path: path.into(),
            extent: Extent::MountPoint,
        })
    }

    /// Returns the source of `path`: a file of the host, the image or a mount. `path` is relative
    /// to the node's root. Never returns a host file that the node cannot see.
    pub(crate) fn find_source(
        &self,
        host: &Host,
        boot: &Boot,
        path: &Path,
        mut extent: Extent,
    ) -> Option<UsedFile> {
        if let Some((overlay, container)) = self.overlay.as_ref().zip(boot.container.as_ref()) {
            let mounts = overlay.attached.iter().zip(&container.mounts);
            let enclosing = mounts.filter(|(it, _)| path.starts_with(&it.target));
            let (origin, path) = match enclosing.max_by_key(|(it, _)| &it.target) {
                Some((it, mount)) => (
                    &mount.origin,
                    Path::new(&mount.path).join(path.strip_prefix(&it.target).ok()?),
                ),
                None => (&container.image, path.to_owned()),
            };
            return Some(UsedFile { origin: Some(origin.clone()), path: path.into(), extent });
        }
        let mut source = Path::new("/").join(path);
        let is_mounted = |path: &Path| matches!(self.imports.get(path), Some(Import::Bind { .. }));
        let overlaid = self.working_dir.as_ref().and(boot.working_dir.as_ref());
        if !self.imports.contains_key(&source) && !overlaid.is_some_and(|it| source.starts_with(it))
        {
            // A node cannot rename a read-only directory, so an archive can omit its unused files.
            extent = extent.min(Extent::Contents);
            if let Some((_, project)) =
                host.project_mounts.iter().find(|it| source.starts_with(&it.0))
            {
                source = project.iter().chain(path.iter().skip(1)).collect();
            } else if REPLACED_FILES.iter().any(|it| path == Path::new(it)) {
                extent = Extent::Name;
            } else if PRIVATE.iter().any(|it| path.starts_with(it))
                && !source.ancestors().any(is_mounted)
                && !host.var.contains(path)
                && !host.run.contains(path)
            {
                return None;
            }
        }
        Some(UsedFile { origin: None, path: source.into(), extent })
    }

    fn with_free_space<T>(
        &mut self,
        change: impl FnOnce(&mut Volumes) -> Result<T, Error>,
    ) -> Result<T, Error> {
        if !self.is_full.get() {
            return change(self);
        }
        self.set_full(false)?;
        let result = change(self);
        self.set_full(true)?;
        result
    }

    fn install(&mut self, host: &Host, boot: &Boot) -> Result<BootChanges, Error> {
        let owner = User::find(host, boot)?.owner();
        if let Some(container) = &boot.container {
            return self.install_image(host, boot, container, owner);
        }
        if let (Some(path), None) = (&boot.working_dir, &self.working_dir) {
            self.working_dir =
                Layers::mount_host_directory(host, &host.locate(path), boot.limits.disk).ok();
        }
        let files = list_files(boot, &|name| Ok(Path::new("srv").join(name)))?;
        let files = self.install_files(files, owner)?;
        let mut added =
            imports::select(&boot.referenced, &host.snapshot, boot.working_dir.is_some());
        added.retain(|path, import| {
            let is_new = match (self.imports.get(path), import) {
                (None, _) | (Some(Import::Bind { .. }), Import::Directory { .. }) => true,
                (Some(_), _) => false,
            };
            let hides_file = |name: &String| Path::new("/").join(name).starts_with(path);
            is_new && !self.files.keys().any(hides_file)
        });
        let (mut for_disk, mut for_memory) = (Vec::new(), Vec::new());
        for (path, import) in &added {
            self.has_mounted_directories |= *import == Import::Bind { is_directory: true };
            match in_memory(path) {
                Some(relative) => for_memory.push((relative, import)),
                None => for_disk.push((path.components().skip(1).collect(), import)),
            }
        }
        self.memory.import(for_memory, owner)?;
        let imports = self.disk.import(for_disk, owner)?;
        self.imports.extend(added);
        Ok(BootChanges { files, imports })
    }

    /// Prepares a container's file systems. Creates and fills any volume not yet on the disk.
    fn install_image(
        &mut self,
        host: &Host,
        boot: &Boot,
        container: &Container,
        owner: Owner,
    ) -> Result<BootChanges, Error> {
        let root = match self.overlay.take() {
            Some(previous) if container.is_restarted => previous.root,
            _ => {
                self.container_files.clear();
                Layers::mount(host, &container.image, boot.limits.disk)?
            }
        };
        for mount in container.mounts.iter().skip(self.mounted.len()) {
            self.mounted.push(Layers::for_mount(host, mount, boot.limits.disk)?);
        }
        let overlay = Overlay::new(root, &self.mounted, host, boot, container, owner)
            .during("prepare the image")?;
        let is_reset = |path: &Path| overlay.reset.iter().any(|above| path.starts_with(above));
        self.container_files.retain(|path, _| !is_reset(path.as_ref()));
        let mut imports = Vec::new();
        for volume in &overlay.volumes {
            let filled = self.fill_volume(&overlay, volume, &mut imports);
            filled.during(format_args!("create the volume /{}", volume.display()))?;
        }
        overlay.create_mount_points(&self.disk.tree, &mut imports)?;
        let working_dir = Path::new(&container.working_dir);
        let mut on_disk = Files::new();
        for (path, file) in list_files(boot, &|name| overlay.resolve(working_dir.join(name)))? {
            if overlay.is_in_volume(path.as_ref()) {
                on_disk.insert(path, file);
            } else if self.container_files.get(&path) != Some(&file) {
                let (tree, inner) = overlay.locate(path.as_ref(), &self.disk.tree);
                let inner = if path.ends_with('/') { inner.join("") } else { inner };
                write_file(tree, &inner.to_string_lossy(), &file, owner, &mut Vec::new())?;
                self.container_files.insert(path, file);
            }
        }
        self.data_directories.clone_from(&overlay.volumes);
        self.overlay = Some(overlay);
        Ok(BootChanges { files: self.install_files(on_disk, owner)?, imports })
    }

    fn fill_volume(
        &mut self,
        overlay: &Overlay,
        volume: &Path,
        created: &mut Vec<PathBuf>,
    ) -> io::Result<()> {
        // An earlier image's volume may have left a symlink on this path, which init would follow.
        if resolve_below(self.disk(), volume)? != volume {
            return Err(io::Error::other("the disk has a symbolic link there"));
        }
        if self.disk().join(volume).exists() {
            return Ok(());
        }
        self.files.retain(|path, _| !Path::new(path).starts_with(volume));
        self.disk.tree.create_parents(volume)?;
        overlay.fill(&self.disk.tree, volume, created)
    }

    /// Makes the disk's configured files equal to `files`. Returns the paths that have changed.
    fn install_files(&mut self, files: Files, owner: Owner) -> Result<Vec<PathBuf>, Error> {
        let mut changed = Vec::new();
        for path in self.files.keys().filter(|path| !files.contains_key(*path)) {
            if self.disk.tree.remove_file(path.as_ref()) {
                changed.push(path.into());
            }
        }
        for (path, file) in &files {
            if self.files.get(path).is_none_or(|(_, contents)| *contents != file.1) {
                write_file(&self.disk.tree, path, file, owner, &mut changed)?;
            }
        }
        self.files = files;
        Ok(changed)
    }
}

impl Drop for Volumes {
    fn drop(&mut self) {
        for volume in [self.disk(), self.memory()] {
            let _ = unmount(volume, UnmountFlags::DETACH);
        }
        // Do not remove recursively: that could descend into a file system that is still mounted.
        for (name, _) in sorted_entries(&self.directory) {
            let path = self.directory.join(name);
            let _ = std::fs::remove_file(&path).or_else(|_| std::fs::remove_dir(&path));
        }
        let _ = std::fs::remove_dir(&self.directory);
    }
}

/// Returns the entries of [`Boot::files`], keyed by path. `locate` resolves each name to its path.
fn list_files(boot: &Boot, locate: &dyn Fn(&str) -> io::Result<PathBuf>) -> Result<Files, Error> {
    let mut files = Files::new();
    for (name, contents) in &boot.files {
        let mut path = locate(name).during("write a file")?.to_string_lossy().into_owned();
        if name.ends_with('/') && !path.ends_with('/') {
            path.push('/');
        }
        let is_executable = contents.starts_with(b"#!") || boot.executables.contains(name);
        files.insert(path, (if is_executable { 0o755 } else { 0o644 }, contents.clone()));
    }
    Ok(files)
}

/// Writes an entry of [`Files`] with its missing directories, and adds their paths to `changed`.
fn write_file(
    tree: &Tree,
    name: &str,
    (mode, contents): &(u32, Vec<u8>),
    owner: Owner,
    changed: &mut Vec<PathBuf>,
) -> Result<(), Error> {
    let (path, is_directory) = (Path::new(name), name.ends_with('/'));
    let directory = if is_directory { Some(path) } else { path.parent() };
    let mut parent = PathBuf::new();
    for component in directory.into_iter().flat_map(Path::components) {
        parent.push(component);
        if tree.create_directory(&parent, 0o755, owner).is_ok() {
            changed.push(parent.clone());
        }
    }
    if !is_directory {
        tree.remove_file(path);
        let file = tree.create_file(path, *mode, owner);
        file.and_then(|mut file| file.write_all(contents)).during(format_args!("write /{name}"))?;
        changed.push(path.to_owned());
    }
    Ok(())
}

fn create_disk_layout(disk: &Tree, host: &Host, boot: &Boot, owner: Owner) -> io::Result<()> {
    disk.create_directory(Path::new("srv"), 0o755, owner)?;
    disk.create_directory(Path::new("tmp"), 0o1777, Owner::default())?;
    disk.create_directory(Path::new("var"), 0o755, Owner::default())?;
    // Only servers need the `/var` skeleton. Creating it takes longer than a test's whole run.
    if boot.working_dir.is_none() {
        host.var.create_in(disk)?;
    }
    match disk.create_directory(Path::new("var/tmp"), 0o1777, Owner::default()) {
        Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
        result => result,
    }
}

fn create_memory_layout(memory: &Tree, owner: Owner) -> io::Result<()> {
    memory.clear()?;
    memory.create_directory(Path::new("run"), 0o755, Owner::default())?;
    memory.create_directory(Path::new("shm"), 0o1777, Owner::default())?;
    memory.create_directory(Path::new(&SDK_DIRECTORY[1..]), 0o777, owner)?;
    rustix::fs::fchmod(memory.create_file(Path::new(&SDK_FILE[1..]), 0, owner)?, 0o666.into())?;
    Ok(())
}

/// Converts a path below `/run` or `/dev/shm` to one relative to [`Volumes::memory`]. Returns
/// `None` for a path on the disk.
fn in_memory(path: &Path) -> Option<PathBuf> {
    if path.starts_with("/run") {
        return Some(path.components().skip(1).collect());
    }
    path.strip_prefix("/dev").ok().map(Path::to_owned)
}

/// Creates a copy or a mount point. Returns false if the node has its own file at `path`, or has
/// removed the parent directory.
fn create_import(tree: &Tree, path: &Path, import: &Import, owner: Owner) -> Result<bool, Error> {
    let created = match import {
        Import::Directory { mode } => tree.create_directory(path, *mode, owner),
        Import::Symlink { target } => tree.create_symlink(path, target, owner),
        Import::Bind { is_directory: true } => tree.create_directory(path, 0o755, owner),
        Import::Bind { is_directory: false } => tree.create_file(path, 0o644, owner).map(drop),
        Import::Copy { mode, contents } => {
            tree.create_file(path, *mode, owner).and_then(|mut file| file.write_all(contents))
        }
    };
    match created.as_ref().map_err(io::Error::kind) {
        Err(ErrorKind::AlreadyExists | ErrorKind::NotFound | ErrorKind::NotADirectory) => Ok(false),
        _ => created.map(|()| true).during(format_args!("import {}", path.display())),
    }
}
