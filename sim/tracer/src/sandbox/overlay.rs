//! The root file system of a node with an image: an overlay of a tmpfs on the unpacked image, which
//! lasts for one boot.

use super::host::{Host, create_directory};
use super::init::identity;
use super::tree::{Tree, sorted_entries};
use super::user::Owner;
use super::{SDK_DIRECTORY, mounts};
use crate::error::{During, Error};
use crate::image::{cache, resolve_below, root_of};
use crate::ipc::{Boot, Container};
use rustix::fs::XattrFlags;
use rustix::mount::{UnmountFlags, unmount};
use std::fs::{self, File, Permissions};
use std::io::{self, ErrorKind, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// The directories on which init mounts the kernel's file systems.
const KERNEL_DIRECTORIES: [&str; 3] = ["dev", "proc", "sys"];

pub(super) struct Overlay {
    /// The tmpfs with the overlay's layers and its mount point.
    directory: PathBuf,
    pub(super) tree: Tree,
    pub(super) device: u64,
    /// The outermost volumes. Like all paths here, they are relative and have no symbolic links.
    pub(super) volumes: Vec<PathBuf>,
    tmpfs: Vec<PathBuf>,
    read_only: Vec<PathBuf>,
    /// The paths that init mounts, with each directory before its entries.
    mount_points: Vec<PathBuf>,
    /// The mount point of the directory for Antithesis SDK output.
    pub(super) sdk_directory: PathBuf,
}

impl Overlay {
    /// Mounts the image below `directory`, and creates everything that a boot expects in it except
    /// [`Boot::files`]. A volume that the image lacks is created for `owner`.
    pub(super) fn mount(
        directory: PathBuf,
        host: &Host,
        boot: &Boot,
        container: &Container,
        owner: Owner,
    ) -> Result<Overlay, Error> {
        let root = mount_layers(&directory, host, &container.image, boot.limits.disk)?;
        let device = root.metadata().during("inspect the root directory")?.dev();
        let tree = Tree::open(root).during("open the root directory")?;
        let (volumes, tmpfs, read_only, mount_points, sdk_directory) = Default::default();
        let mut overlay = Overlay {
            directory,
            tree,
            device,
            volumes,
            tmpfs,
            read_only,
            mount_points,
            sdk_directory,
        };
        overlay.prepare(host, boot, container, owner).during("prepare the image")?;
        overlay.list_mount_points(container).during("prepare the image")?;
        Ok(overlay)
    }

    pub(super) fn unmount(self) -> Result<(), Error> {
        unmount(&self.directory, UnmountFlags::DETACH).during("unmount the image")?;
        fs::remove_dir(&self.directory).during("unmount the image")
    }

    /// Returns the directory with the files that the node has created or changed outside volumes.
    pub(super) fn changes(&self) -> PathBuf {
        self.directory.join("upper")
    }

    /// Resolves a path as the node would.
    pub(super) fn resolve(&self, path: impl AsRef<Path>) -> io::Result<PathBuf> {
        let resolved = resolve_below(self.tree.path(), path.as_ref())?;
        match KERNEL_DIRECTORIES.iter().find(|name| resolved.starts_with(name)) {
            Some(name) => {
                Err(io::Error::other(format!("{} is in /{name}", path.as_ref().display())))
            }
            None => Ok(resolved),
        }
    }

    pub(super) fn is_in_volume(&self, path: &Path) -> bool {
        let mut ancestors =
            path.ancestors().take_while(|it| self.tmpfs.iter().all(|own| own != it));
        ancestors.any(|ancestor| self.volumes.iter().any(|volume| volume == ancestor))
    }

    /// Resolves paths that may be relative to the working directory, and sorts them.
    fn resolve_all(&self, paths: &[String], container: &Container) -> io::Result<Vec<PathBuf>> {
        let resolve = |path| self.resolve(Path::new(&container.working_dir).join(path));
        let mut paths = paths.iter().map(resolve).collect::<io::Result<Vec<_>>>()?;
        paths.sort();
        Ok(paths)
    }

    fn list_mount_points(&mut self, container: &Container) -> io::Result<()> {
        self.read_only = self.resolve_all(&container.read_only, container)?;
        let mut points = self.resolve_all(&container.writable, container)?;
        points.retain(|path| self.read_only.iter().any(|above| path.starts_with(above)));
        points.extend([&self.volumes[..], &self.tmpfs, &self.read_only].concat());
        points.retain(|path| path.parent().is_some());
        points.sort();
        points.dedup();
        self.mount_points = points;
        Ok(())
    }

    /// Mounts the volumes, tmpfs directories and read-only paths in the caller's mount namespace.
    pub(super) fn mount_paths(&self, disk: &Path) -> Result<(), Error> {
        let root = self.tree.path();
        // A volume can hide the source of a later mount, so all sources are opened first.
        let mut trees = Vec::new();
        for path in &self.mount_points {
            let base = if self.is_in_volume(path) { disk } else { root };
            trees.push(mounts::clone_tree(&locate_mount(base, path)?)?);
        }
        for (path, tree) in self.mount_points.iter().zip(trees) {
            mounts::attach(tree, &locate_mount(root, path)?)?;
        }
        self.read_only.iter().try_for_each(|path| mounts::forbid_writes(&root.join(path)))
    }

    fn prepare(
        &mut self,
        host: &Host,
        boot: &Boot,
        container: &Container,
        owner: Owner,
    ) -> io::Result<()> {
        for name in KERNEL_DIRECTORIES {
            self.tree.remove_file(name.as_ref());
            self.create_directories(name.as_ref(), Owner::default())?;
        }
        let working_dir = Path::new(&container.working_dir);
        self.tmpfs = self.resolve_all(&container.tmpfs, container)?;
        let emptied = [&container.hidden[..], &container.tmpfs].concat();
        for path in self.resolve_all(&emptied, container)? {
            if self.tree.path().join(&path).is_dir() && path.parent().is_some() {
                fs::remove_dir_all(self.tree.path().join(&path))?;
            }
            self.create_directories(&path, owner)?;
            if self.tmpfs.contains(&path) {
                fs::set_permissions(self.tree.path().join(&path), Permissions::from_mode(0o1777))?;
            }
        }
        let etc = self.resolve("/etc")?;
        self.write_etc_files(&etc, host, boot)?;
        self.sdk_directory = self.resolve(SDK_DIRECTORY)?;
        self.create_directories(&self.sdk_directory, Owner::default())?;
        let volumes = container.volumes.iter().map(|volume| self.resolve(volume));
        let mut volumes = volumes.collect::<io::Result<Vec<_>>>()?;
        volumes.sort();
        for volume in volumes {
            if etc.starts_with(&volume) || self.sdk_directory.starts_with(&volume) {
                let volume = volume.display();
                return Err(io::Error::other(format!("/{volume} cannot be a volume")));
            }
            self.create_directories(&volume, owner)?;
            if !self.is_in_volume(&volume) && !self.tmpfs.contains(&volume) {
                self.volumes.push(volume);
            }
        }
        self.create_directories(&resolve_below(self.tree.path(), working_dir)?, owner)
    }

    fn write_etc_files(&self, etc: &Path, host: &Host, boot: &Boot) -> io::Result<()> {
        self.create_directories(etc, Owner::default())?;
        let own = identity(host, boot);
        for (name, shared) in &host.network_files {
            let own = own.iter().find(|(path, _)| path.strip_prefix("etc/") == Some(name));
            let text = own.map_or_else(|| shared.clone(), |(_, line)| format!("{line}\n"));
            self.tree.remove_file(&etc.join(name));
            let mut file = self.tree.create_file(&etc.join(name), 0o644, Owner::default())?;
            file.write_all(text.as_bytes())?;
        }
        Ok(())
    }

    /// Creates a directory for `owner` unless it exists, and its missing parents for root.
    fn create_directories(&self, path: &Path, owner: Owner) -> io::Result<()> {
        self.tree.create_parents(path)?;
        match self.tree.path().join(path).symlink_metadata() {
            Ok(existing) if existing.is_dir() => Ok(()),
            Ok(_) => Err(io::Error::other(format!("/{} is not a directory", path.display()))),
            Err(_) => self.tree.create_directory(path, 0o755, owner),
        }
    }

    /// Copies a file or a directory to the same path on `disk`, and adds each path to `created`.
    pub(super) fn copy_to(
        &self,
        disk: &Tree,
        path: &Path,
        created: &mut Vec<PathBuf>,
    ) -> io::Result<()> {
        let source = self.tree.path().join(path);
        let metadata = source.symlink_metadata()?;
        let owner = Owner { uid: metadata.uid(), gid: metadata.gid() };
        created.push(path.to_owned());
        if metadata.is_symlink() {
            return disk.create_symlink(path, &source.read_link()?, owner);
        } else if metadata.is_file() {
            let mut copy = disk.create_file(path, 0o600, owner)?;
            io::copy(&mut File::open(source)?, &mut copy)?;
            return copy.set_permissions(metadata.permissions());
        }
        disk.create_directory(path, metadata.mode() & 0o7777, owner)?;
        let names = sorted_entries(&source).into_iter().map(|(name, _)| path.join(name));
        names.into_iter().try_for_each(|child| self.copy_to(disk, &child, created))
    }
}

/// Returns the host's path of a mount's source or target. A node may have put a symbolic link on
/// its disk, which must not lead the mount out of `base`.
fn locate_mount(base: &Path, path: &Path) -> Result<PathBuf, Error> {
    if resolve_below(base, path).is_ok_and(|found| found == path) && base.join(path).exists() {
        return Ok(base.join(path));
    }
    Err("the node has no such file or directory").during(format_args!("mount /{}", path.display()))
}

/// Mounts the overlay, and returns its mount point.
fn mount_layers(directory: &Path, host: &Host, image: &Path, size: u64) -> Result<PathBuf, Error> {
    let has_all_ids = !host.has_single_id();
    if has_all_ids {
        cache::apply_owners(image).during("give the image's files their owners")?;
    }
    create_directory(directory)?;
    mounts::tmpfs(directory, size)?;
    let [lower, upper, work, root] =
        ["lower", "upper", "work", "root"].map(|it| directory.join(it));
    [&lower, &upper, &work, &root].into_iter().try_for_each(|path| create_directory(path))?;
    // Without extended attributes in its upper layer, an overlay cannot replace a directory.
    rustix::fs::setxattr(directory, "user.test", b"", XattrFlags::empty())
        .map_err(|error| format!("images need Linux 6.6 or later ({error})"))
        .during("mount the image")?;
    // The bind mount keeps the path of the cache out of the mount options.
    mounts::bind(&root_of(image), &lower)?;
    mounts::restrict(&lower)?;
    create_owned_directories(&upper, image, has_all_ids)
        .during("create the image's directories")?;
    let [lower, upper, work] = [&lower, &upper, &work].map(|path| path.display());
    // With `xino`, all files have the same device number.
    let options = format!("lowerdir={lower},upperdir={upper},workdir={work},userxattr,xino=on");
    mounts::mount("overlay", &root, mounts::FLAGS, &options)?;
    Ok(root)
}

/// Gives the image's directories their owners and modes, by creating them in the upper layer.
fn create_owned_directories(upper: &Path, image: &Path, has_all_ids: bool) -> io::Result<()> {
    let directories = cache::read_directories(image)?;
    for directory in &directories {
        fs::create_dir_all(upper.join(directory.path()))?;
    }
    for directory in &directories {
        let path = upper.join(directory.path());
        if has_all_ids {
            let (uid, gid) = (directory.uid, directory.gid);
            std::os::unix::fs::chown(&path, Some(uid), Some(gid)).map_err(|error| {
                let path = directory.path().display();
                io::Error::new(
                    ErrorKind::InvalidInput,
                    format!("/{path} belongs to {uid}:{gid}: {error}"),
                )
            })?;
        }
        fs::set_permissions(path, Permissions::from_mode(directory.mode))?;
    }
    Ok(())
}
