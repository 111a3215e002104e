//! Records the files that a node uses from the host, its image and its mounts, for archiving, or
//! only those that it reads, which identify its build.

use super::{Node, Shared, Tid};
use crate::arch::Call;
use crate::image::{HostCopy, resolve};
use crate::portability::{Extent, UsedFile};
use crate::ptrace::Ptr;
use crate::syscall::table::{self, nr};
use elf::ElfBytes;
use elf::endian::LittleEndian;
use std::cell::RefCell;
use std::ffi::OsStr;
use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

/// The kernel follows up to five `#!` lines, and then loads a program and its dynamic loader.
const EXECUTABLES_MAX: usize = 7;

impl Shared {
    pub(super) fn records_files(&self) -> bool {
        self.settings.host_files.records_use
    }
}

impl Node {
    /// Records the files that a syscall is about to use.
    pub(super) fn record_syscall(&mut self, tid: Tid, call: Call) {
        if [nr::getdents, nr::getdents64].contains(&call.number) {
            self.record_listing(&self.absolute_path(tid, call.arguments[0] as i32, b""));
        }
        let is_rename = [nr::rename, nr::renameat, nr::renameat2].contains(&call.number);
        for path in self.list_paths(tid, call) {
            self.record_path(&path, if is_rename { Extent::Tree } else { Extent::Contents });
            if [nr::rmdir, nr::unlinkat].contains(&call.number) {
                self.record_listing(&path);
            }
        }
    }

    pub(super) fn records_reads(&self) -> bool {
        self.shared.settings.host_files.records_reads
            && self.boot.container.as_ref().is_none_or(|container| {
                container.mounts.iter().any(|mount| mount.path == HostCopy::PATH)
            })
    }

    /// Records the files that a syscall is about to read. A `stat` counts too: Python, for example,
    /// opens only the bytecode of a module whose source seems unchanged.
    pub(super) fn record_reads(&mut self, tid: Tid, call: Call) {
        let is_write_only =
            |index: usize| call.arguments[index] as i32 & libc::O_ACCMODE == libc::O_WRONLY;
        if call.number == nr::open && is_write_only(1)
            || call.number == nr::openat && is_write_only(2)
        {
            return;
        }
        if [nr::getdents, nr::getdents64].contains(&call.number) {
            self.record_read(&self.absolute_path(tid, call.arguments[0] as i32, b""), Extent::Tree);
        }
        for path in self.list_paths(tid, call) {
            self.record_read(&path, Extent::Contents);
        }
    }

    /// Records a file with the links that lead to it, apart from those of the image.
    fn record_read(&mut self, path: &Path, extent: Extent) {
        let (root, links) = (self.root_path(), RefCell::new(Vec::new()));
        let resolved = resolve(path, &|path| {
            if path.starts_with("proc") {
                return None;
            }
            let target = root.join(path).read_link().ok()?;
            links.borrow_mut().push((path.to_owned(), Extent::Contents));
            Some(target)
        });
        let image = self.boot.container.as_ref().map(|container| &container.image);
        let file = resolved.ok().map(|path| (path, extent));
        for (path, extent) in links.into_inner().into_iter().chain(file) {
            let source = self.volumes.find_source(&self.shared.host, &self.boot, &path, extent);
            if let Some(source) = source
                && (image.is_none() || source.origin.as_ref() != image)
            {
                self.response.used_files.push(UsedFile { extent, ..source });
            }
        }
    }

    /// Returns the absolute paths that the arguments of a syscall name.
    fn list_paths(&self, tid: Tid, call: Call) -> Vec<PathBuf> {
        let mut paths = Vec::new();
        for (index, dirfd) in table::path_arguments(call) {
            let name = self.threads[&tid].tracee.read_string(Ptr::new(call.arguments[index]));
            let Some(name) = name.ok().filter(|name| !name.is_empty()) else { continue };
            paths.push(self.absolute_path(tid, dirfd, &name));
        }
        paths
    }

    /// Records a program and its interpreters, which the kernel opens without a syscall.
    pub(super) fn record_executable(&mut self, tid: Tid, name: &[u8]) {
        if !self.shared.records_files() {
            return self
                .record_read(&self.absolute_path(tid, libc::AT_FDCWD, name), Extent::Contents);
        }
        let mut name = name.to_vec();
        for _ in 0..EXECUTABLES_MAX {
            let path = self.absolute_path(tid, libc::AT_FDCWD, &name);
            let Some(path) = self.record_path(&path, Extent::Contents) else { return };
            let contents = fs::read(self.root_path().join(path)).unwrap_or_default();
            let Some(interpreter) = find_interpreter(&contents) else { return };
            name = interpreter.to_vec();
        }
    }

    /// Records the files that the tracer has used to boot the node.
    pub(super) fn record_boot(&mut self) {
        self.response.used_files.extend(self.volumes.mounted_imports());
        let boot = self.boot.clone();
        let Some(container) = &boot.container else {
            if let Some(path) = &boot.working_dir {
                self.record_path(path.as_ref(), Extent::Name);
            }
            for path in crate::sandbox::REPLACED_FILES {
                self.record_entry(path.as_ref(), Extent::Name);
            }
            for path in ["/etc/passwd", "/etc/group"].iter().filter(|_| boot.user.is_some()) {
                self.record_path(path.as_ref(), Extent::Contents);
            }
            return;
        };
        let working_dir = Path::new(&container.working_dir);
        self.record_path(working_dir, Extent::Name);
        for path in container.tmpfs.iter().chain(&container.read_only).chain(&container.writable) {
            self.record_path(&working_dir.join(path), Extent::Name);
        }
        // Record each target's listing, which decides which image initialises a named volume.
        for mount in &container.mounts {
            self.record_listing(mount.target.as_ref());
        }
        for volume in self.volumes.data_directories() {
            self.record_entry(&volume, Extent::Tree);
        }
    }

    fn root_path(&self) -> PathBuf {
        let sandbox = self.sandbox.as_ref().expect("the node has booted");
        format!("/proc/{}/root", sandbox.init_pid()).into()
    }

    fn absolute_path(&self, tid: Tid, dirfd: i32, name: &[u8]) -> PathBuf {
        let name = Path::new(OsStr::from_bytes(name));
        let link = match dirfd {
            _ if name.is_absolute() => "root".to_string(),
            libc::AT_FDCWD => "cwd".to_string(),
            _ => format!("fd/{dirfd}"),
        };
        let start = fs::read_link(format!("/proc/{}/{link}", self.threads[&tid].tracee.host_tid));
        start.map(|start| start.join(name.strip_prefix("/").unwrap_or(name))).unwrap_or_default()
    }

    /// Records a file with the links that lead to it. Returns its path below the node's root.
    fn record_path(&mut self, path: &Path, extent: Extent) -> Option<PathBuf> {
        let (root, visited) = (self.root_path(), RefCell::new(Vec::new()));
        let resolved = resolve(path, &|path| {
            visited.borrow_mut().push(path.to_owned());
            if path.starts_with("proc") { None } else { root.join(path).read_link().ok() }
        });
        for path in visited.into_inner() {
            self.record_entry(&path, Extent::Name);
        }
        let resolved = resolved.ok().filter(|path| !path.starts_with("proc"))?;
        self.record_entry(&resolved, extent);
        Some(resolved)
    }

    fn record_listing(&mut self, directory: &Path) {
        let Some(directory) = self.record_path(directory, Extent::Name) else { return };
        for entry in fs::read_dir(self.root_path().join(&directory)).into_iter().flatten().flatten()
        {
            self.record_entry(&directory.join(entry.file_name()), Extent::Name);
        }
    }

    fn record_entry(&mut self, path: &Path, extent: Extent) {
        let source = self.volumes.find_source(&self.shared.host, &self.boot, path, extent);
        self.response.used_files.extend(source);
    }
}

/// Returns the path in the `#!` line of a script, or that of a program's dynamic loader.
fn find_interpreter(contents: &[u8]) -> Option<&[u8]> {
    if let Some(line) = contents.strip_prefix(b"#!") {
        return line.trim_ascii_start().split(u8::is_ascii_whitespace).next();
    }
    let elf = ElfBytes::<LittleEndian>::minimal_parse(contents).ok()?;
    let segment = elf.segments()?.iter().find(|it| it.p_type == elf::abi::PT_INTERP)?;
    elf.segment_data(&segment).ok()?.split(|byte| *byte == 0).next()
}
