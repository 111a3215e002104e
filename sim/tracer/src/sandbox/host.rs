//! The tracer's own namespaces, and the read-only root directory that all nodes share.

use super::layers::Layers;
use super::skeleton::Skeleton;
use super::snapshot::Snapshot;
use super::tree::sorted_entries;
use super::user::IdMapping;
use super::{CLOCK_PATH, mounts, sys, sysfs};
use crate::cpus::CpuSet;
use crate::error::{During, Error};
use crate::image::cache;
use crate::ipc::{self, Reply, Response, Settings};
use crate::net::RESERVED_NAME_SERVER;
use crate::portability::{Archive, HostFiles};
use rustix::mount::{MountPropagationFlags, mount_change};
use rustix::process::{self, Resource, Rlimit, Signal};
use std::cell::{Cell, RefCell};
use std::fs;
use std::io::{Read, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The top-level directories that a node does not share with the host.
pub(super) const PRIVATE: [&str; 7] = ["dev", "proc", "run", "srv", "sys", "tmp", "var"];

/// Candidate mount points for the tracer's own tmpfs. The tracer uses the first that exists. Traced
/// programs do not need the host files that the mount hides.
const MOUNT_POINTS: [&str; 2] = ["/dev/pts", "/sys/fs"];

const DEVICES: [&str; 6] = ["full", "null", "random", "tty", "urandom", "zero"];

const DEVICE_LINKS: [(&str, &str); 5] = [
    ("fd", "/proc/self/fd"),
    ("ptmx", "pts/ptmx"),
    ("stderr", "/proc/self/fd/2"),
    ("stdin", "/proc/self/fd/0"),
    ("stdout", "/proc/self/fd/1"),
];

/// The files in `/etc` that select the time zone UTC. The first is in the format of RFC 8536.
const TIME_ZONE_FILES: [(&str, &str); 2] = [
    (
        "localtime",
        "TZif\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\
         \0\0\0\x01\0\0\0\x04\0\0\0\0\0\0UTC\0",
    ),
    ("timezone", "UTC\n"),
];

/// The file systems and host information that all nodes of a run share.
pub(crate) struct Host {
    base: PathBuf,
    scratch: PathBuf,
    directories: Cell<u32>,
    pub(super) has_name_faults: bool,
    /// The names and contents of the files in `/etc` that describe the simulated network.
    pub(super) network_files: [(&'static str, String); 3],
    pub(super) id_mapping: IdMapping,
    pub(crate) archive: Option<Archive>,
    pub(super) project_mounts: Vec<(PathBuf, PathBuf)>,
    /// The device numbers of the host's root directory and of the project's directories. Files on
    /// these devices keep their timestamps, even if the device is a tmpfs.
    pub(crate) source_devices: Vec<u64>,
    pub(super) var: Skeleton,
    pub(super) run: Skeleton,
    pub(super) snapshot: Snapshot,
    /// The file systems that several nodes mount, by name.
    pub(super) shared_mounts: RefCell<Vec<(String, Rc<Layers>)>>,
}

/// Moves the tracer into new user and mount namespaces, and reads its settings. The simulator's
/// side of this handshake is `Tracer::start`.
pub(crate) fn enter(
    input: &mut impl Read,
    output: &mut impl Write,
) -> Result<(Settings, Host), Error> {
    let (uid, gid) = (process::geteuid().as_raw(), process::getegid().as_raw());
    sys::unshare(libc::CLONE_NEWUSER | libc::CLONE_NEWNS)
        .map_err(|error| mounts::classify("create a user namespace", error))?;
    let reply: Reply = Ok(Response::default());
    ipc::send(output, &reply).and_then(|()| output.flush()).during("ask for id mappings")?;
    let settings: Settings = ipc::receive(input).during("read the settings")?;

    // While the tracer waits for a spinning program, it does not read its input, so it needs a
    // signal to learn that the simulator has exited.
    process::set_parent_process_death_signal(Some(Signal::TERM)).during("watch the parent")?;
    let maximum = process::getrlimit(Resource::Nofile).maximum;
    process::setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })
        .during("raise the limit on open files")?;
    process::umask(0o022.into());
    let host = Host::create(&settings, IdMapping::detect(uid, gid))?;
    Ok((settings, host))
}

impl Host {
    fn create(settings: &Settings, id_mapping: IdMapping) -> Result<Host, Error> {
        mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)
            .map_err(|error| mounts::classify("make mounts private", error))?;
        let base = MOUNT_POINTS.iter().map(Path::new).find(|path| path.is_dir());
        let base = base.ok_or("/dev/pts does not exist").during("mount a tmpfs")?;
        mounts::tmpfs(base, 1 << 40)?;
        // The DNS server's address. The node's emulated network stack answers queries to it.
        let server =
            if settings.has_name_faults { RESERVED_NAME_SERVER } else { Ipv4Addr::LOCALHOST };
        let HostFiles { archive, project_mounts, .. } = settings.host_files.clone();
        let id_mapping = archive.as_ref().map_or(id_mapping, |it| id_mapping.as_user(it.user));
        let (keeps_owners, mut directories) = (id_mapping == IdMapping::Full, Vec::new());
        if let Some(archive) = &archive {
            directories = cache::read_directories(&archive.host).during("read the archive")?;
            if keeps_owners {
                cache::apply_owners(&archive.host)
                    .during("give the archive's files their owners")?;
            }
        }
        let snapshot = Snapshot::new(archive.as_ref());
        let scan = |top: &str| Skeleton::scan(top.as_ref(), &snapshot, &directories, keeps_owners);
        let mut host = Host {
            base: base.to_owned(),
            scratch: base.join("scratch"),
            directories: Cell::new(0),
            has_name_faults: settings.has_name_faults,
            network_files: [
                ("hostname", String::new()),
                ("hosts", settings.hosts.clone()),
                ("resolv.conf", format!("nameserver {server}\n")),
            ],
            id_mapping,
            var: scan("/var"),
            run: scan("/run"),
            snapshot,
            archive,
            project_mounts,
            source_devices: Vec::new(),
            shared_mounts: RefCell::default(),
        };
        let root = host.root();
        create_directory(&host.scratch)?;
        create_directory(&root)?;
        mounts::tmpfs(&root, 16 << 20)?;
        mirror(&host.locate("/"), &root, &PRIVATE)?;
        host.mount_project()?;
        for name in PRIVATE {
            create_directory(&root.join(name))?;
        }
        host.replace_etc_files()?;
        sysfs::write_all(&root.join("sys"), CpuSet::single(0)).during("create /sys")?;
        mounts::restrict(&root)?;
        mount_dev(&root)?;
        Ok(host)
    }

    fn mount_project(&mut self) -> Result<(), Error> {
        self.source_devices.extend(self.locate("/").metadata().map(|it| it.dev()));
        for (place, directory) in &self.project_mounts {
            let source = self.locate(directory);
            let Ok(metadata) = source.metadata() else { continue };
            self.source_devices.push(metadata.dev());
            let target = self.root().join(place.file_name().unwrap_or_default());
            create_directory(&target)?;
            // A node's `user` cannot enter a private directory, as from `mktemp -d`, so mirror it.
            if metadata.mode() & 0o005 == 0o005 {
                mounts::bind(&source, &target)?;
            } else {
                mirror(&source, &target, &[])?;
            }
        }
        Ok(())
    }

    /// Returns where the tracer finds a host file: in the archive if there is one, else at `path`.
    pub(super) fn locate(&self, path: impl AsRef<Path>) -> PathBuf {
        let path = path.as_ref();
        self.archive.as_ref().map_or_else(|| path.to_owned(), |archive| archive.locate(path))
    }

    /// Returns the value for [`Archive::user`].
    pub(crate) fn user(&self) -> Option<(u32, u32)> {
        match self.id_mapping {
            IdMapping::Full => None,
            IdMapping::Single { uid, gid } | IdMapping::Subordinate { uid, gid } => {
                Some((uid, gid))
            }
        }
    }

    /// A directory on a tmpfs that only the tracer sees.
    pub(crate) fn scratch(&self) -> &Path {
        &self.scratch
    }

    /// The template of a node's root directory.
    pub(super) fn root(&self) -> PathBuf {
        self.base.join("root")
    }

    /// Creates a directory for the volumes of a node, or for an overlay.
    pub(super) fn create_node_directory(&self) -> Result<PathBuf, Error> {
        let index = self.directories.replace(self.directories.get() + 1);
        let path = self.base.join(format!("node{index}"));
        create_directory(&path)?;
        Ok(path)
    }

    /// Returns true if the tracer has only the ids of the user who started it.
    pub(crate) fn has_single_id(&self) -> bool {
        matches!(self.id_mapping, IdMapping::Single { .. })
    }

    fn replace_etc_files(&self) -> Result<(), Error> {
        let mut files: Vec<_> = self.network_files.iter().map(|it| (it.0, it.1.as_str())).collect();
        let sources = self.has_name_faults.then(|| name_service_sources(self));
        files.extend(sources.as_deref().map(|text| ("nsswitch.conf", text)));
        let etc = self.root().join("etc");
        fs::create_dir_all(&etc).during("create /etc")?;
        files.extend(TIME_ZONE_FILES.iter().filter(|it| etc.join(it.0).symlink_metadata().is_ok()));
        if files.iter().any(|(name, _)| etc.join(name).symlink_metadata().is_err()) {
            // A bind mount needs an existing file as its target, and the host lacks one of `files`.
            // Mirror `/etc` on a tmpfs, where that file can be created without changing the host.
            mounts::tmpfs(&etc, 16 << 20)?;
            let names: Vec<&str> = files.iter().map(|(name, _)| *name).collect();
            mirror(&self.locate("/etc"), &etc, &names)?;
            return files.iter().try_for_each(|(name, text)| write(&etc.join(name), text));
        }
        for (name, text) in files {
            write(&self.base.join(name), text)?;
            mounts::bind(&self.base.join(name), &etc.join(name))?;
        }
        Ok(())
    }
}

/// Returns the host's `nsswitch.conf`, changed so that host names come from `/etc/hosts` and DNS.
fn name_service_sources(host: &Host) -> String {
    let original = fs::read_to_string(host.locate("/etc/nsswitch.conf")).unwrap_or_default();
    let others = original.lines().filter(|line| !line.trim_start().starts_with("hosts:"));
    others.chain(["hosts: files dns", ""]).collect::<Vec<_>>().join("\n")
}

pub(super) fn create_directory(path: &Path) -> Result<(), Error> {
    fs::create_dir(path).during(format_args!("create {}", path.display()))
}

pub(super) fn write(path: &Path, text: &str) -> Result<(), Error> {
    fs::write(path, text).during(format_args!("write {}", path.display()))
}

/// Bind-mounts the directories and regular files of `source` into `target`, and copies its
/// symlinks.
fn mirror(source: &Path, target: &Path, except: &[&str]) -> Result<(), Error> {
    for (name, kind) in sorted_entries(source) {
        if except.iter().any(|excluded| name == *excluded) {
            continue;
        }
        let (from, to) = (source.join(&name), target.join(&name));
        if kind.is_symlink() {
            let copied = fs::read_link(&from).and_then(|link| symlink(link, &to));
            copied.during(format_args!("copy {}", from.display()))?;
            continue;
        } else if kind.is_dir() {
            create_directory(&to)?;
        } else if kind.is_file() {
            write(&to, "")?;
        } else {
            continue;
        }
        // If `stat` fails for an entry, such as a stale network mount, its mount point stays empty.
        if from.metadata().is_ok() {
            mounts::bind(&from, &to)?;
        }
    }
    Ok(())
}

fn mount_dev(root: &Path) -> Result<(), Error> {
    let dev = root.join("dev");
    mounts::tmpfs(&dev, 1 << 20)?;
    for name in DEVICES {
        let device = Path::new("/dev").join(name);
        if device.exists() {
            write(&dev.join(name), "")?;
            mounts::bind(&device, &dev.join(name))?;
        }
    }
    for (name, target) in DEVICE_LINKS {
        symlink(target, dev.join(name)).during(format_args!("create /dev/{name}"))?;
    }
    create_directory(&dev.join("pts"))?;
    create_directory(&dev.join("shm"))?;
    write(&root.join(&CLOCK_PATH[1..]), "")?;
    mounts::restrict_devices(&dev)
}
