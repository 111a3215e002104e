//! Selects the host files to *import*: to copy or mount into a node. Imports are needed in
//! directories such as `/tmp`, which a node does not share with the host.
//!
//! A *reference* is an absolute path in a command or its environment. The node gets the whole tree
//! around a reference, because programs load libraries and modules by relative paths. The other
//! files of that tree are *neighbours*. Small files are copied, and are writable. Large files and
//! large directories are bind-mounted read-only, so their size costs nothing.
//!
//! A neighbour must not affect a run that does not use it. So the directories that lead to a
//! reference are writable whatever they contain, and copies do not count towards the disk limit.

use super::snapshot::{HostFile, Snapshot};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Component, Path, PathBuf};
use std::rc::Rc;

/// The largest file that is copied into a node when a command names it. Larger files are
/// bind-mounted. Also the largest total size of a tree that `is_small_tree` accepts.
const MAX_COPY_BYTES: u64 = 1 << 20;
/// The largest file that is copied into a node when it merely lies near a path that a command
/// names. Larger files are bind-mounted. Up to this size, a copy is about as fast as a mount.
const MAX_NEIGHBOUR_COPY_BYTES: u64 = 64 << 10;
/// The maximum number of entries in a tree that `is_small_tree` accepts. The directories of such a
/// tree are copied into the node rather than mounted.
const MAX_SMALL_TREE_ENTRIES: usize = 64;
/// The maximum number of entries for copying a directory that a command names. A larger directory,
/// such as a library path, is mounted read-only.
const MAX_REFERENCED_WIDTH: usize = 256;
/// The maximum number of entries that are imported individually from one directory. Each entry may
/// need a mount, and the kernel limits the number of mounts (`fs.mount-max`).
const MAX_WIDTH: usize = 10_000;
/// The kernel's limit on symlinks in one path (`MAXSYMLINKS`).
const MAX_SYMLINKS: usize = 40;

/// A directory that a node does not share with the host.
struct PrivateDirectory {
    path: &'static str,
    /// How many levels below `path` an imported tree begins. With `/tmp` and a depth of 1, a
    /// command that names `/tmp/build/bin/server` gets all of `/tmp/build`.
    depth: usize,
    /// Whether a host directory below `path` is imported when a command names it. If false, the
    /// named directory is assumed to be a server's data directory, which must start empty.
    imports_directories: bool,
}

/// The directories that a node does not share with the host. A path belongs to the first one that
/// contains it.
const PRIVATE: [PrivateDirectory; 7] = [
    PrivateDirectory { path: "/tmp", depth: 1, imports_directories: true },
    PrivateDirectory { path: "/var/tmp", depth: 1, imports_directories: true },
    PrivateDirectory { path: "/dev/shm", depth: 1, imports_directories: true },
    PrivateDirectory { path: "/run/user", depth: 2, imports_directories: true },
    PrivateDirectory { path: "/var", depth: 2, imports_directories: false },
    PrivateDirectory { path: "/run", depth: 1, imports_directories: false },
    PrivateDirectory { path: "/srv", depth: 1, imports_directories: false },
];

/// How a host file appears in a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Import {
    Directory { mode: u32 },
    Symlink { target: PathBuf },
    Copy { mode: u32, contents: Rc<[u8]> },
    Bind { is_directory: bool },
}

/// The host files that are copied or mounted into a node, by absolute path. A directory sorts
/// before its entries.
pub(super) type Imports = BTreeMap<PathBuf, Import>;

/// Finds the absolute paths in `words`, and selects the host files to copy or mount for them. With
/// `mounts_trees`, directories are mounted rather than copied, even likely data directories.
pub(super) fn select(words: &[String], host: &Snapshot, mounts_trees: bool) -> Imports {
    let is_separator = |c: char| c.is_whitespace() || "=:,;'\"".contains(c);
    let parts = words.iter().flat_map(|word| word.split(is_separator).chain([word.as_str()]));
    let mut references = BTreeSet::new();
    for part in parts.filter(|part| part.starts_with('/')) {
        // In a Java class path, `dir/*` means every JAR file in `dir`, so import the directory.
        let path = Path::new(part.trim_end_matches('*'));
        references.extend(resolve(path, host).unwrap_or_default());
    }
    let mut selection =
        Selection { references: &references, host, mounts_trees, imports: Imports::new() };
    for path in &references {
        selection.add_reference(path);
    }
    selection.imports
}

/// Returns the symlinks that `path` passes through, followed by the file that it resolves to.
/// Returns `None` if that file does not exist.
fn resolve(path: &Path, host: &Snapshot) -> Option<Vec<PathBuf>> {
    let (mut found, mut current, mut rest) = (Vec::new(), PathBuf::new(), path.to_owned());
    while found.len() <= MAX_SYMLINKS {
        let mut components = rest.components();
        let Some(component) = components.next() else {
            found.push(current);
            return Some(found);
        };
        let mut remainder = components.as_path().to_owned();
        if component == Component::ParentDir {
            current.pop();
        } else if component != Component::CurDir {
            current.push(component);
            // Links such as `/proc/self/fd/1` have other targets in a node than in the tracer.
            if current.starts_with("/proc") {
                return None;
            }
            if let HostFile::Symlink { target } = host.file(&current)? {
                remainder = target.join(remainder);
                found.push(current.clone());
                current.pop();
            }
        }
        rest = remainder;
    }
    None
}

fn is_small_tree(tree: &Path, host: &Snapshot) -> bool {
    let (mut entries, mut bytes) = (0, 0_u64);
    let mut pending = vec![tree.to_owned()];
    while let Some(directory) = pending.pop() {
        let children = host.children(&directory);
        entries += children.len();
        if entries > MAX_SMALL_TREE_ENTRIES {
            return false;
        }
        for child in children.iter() {
            match host.file(child) {
                Some(HostFile::Directory { .. }) => pending.push(child.clone()),
                Some(HostFile::Regular { size, .. }) => bytes = bytes.saturating_add(size),
                _ => {}
            }
        }
    }
    bytes <= MAX_COPY_BYTES
}

struct Selection<'a> {
    references: &'a BTreeSet<PathBuf>,
    host: &'a Snapshot,
    mounts_trees: bool,
    imports: Imports,
}

impl Selection<'_> {
    fn add_reference(&mut self, path: &Path) {
        let Some(private) = PRIVATE.iter().find(|it| path.starts_with(it.path)) else { return };
        let Some(file) = self.host.file(path) else { return };
        let base = Path::new(private.path).components().count();
        let depth = path.components().count() - base;
        let is_wanted = match file {
            HostFile::Directory { .. } => {
                (private.imports_directories || self.mounts_trees) && depth >= private.depth
            }
            HostFile::Regular { .. } | HostFile::Symlink { .. } => true,
            HostFile::Special => false,
        };
        if !is_wanted {
            return;
        }
        let top: PathBuf = path.components().take(base + private.depth).collect();
        for parent in top.ancestors().skip(1).take_while(|it| *it != Path::new(private.path)) {
            self.imports.entry(parent.to_owned()).or_insert(Import::Directory { mode: 0o755 });
        }
        self.add(&top, MAX_NEIGHBOUR_COPY_BYTES);
        if top == path && matches!(file, HostFile::Regular { .. }) {
            self.add_siblings(path);
        }
    }

    /// Adds the files that have the same directory and extension as `script`, since they may be its
    /// modules. This is for a script that lies directly in a directory such as `/tmp`.
    fn add_siblings(&mut self, script: &Path) {
        let Some((directory, extension)) = script.parent().zip(script.extension()) else { return };
        let (host, children) = (self.host, self.host.children(directory));
        let siblings = children.iter().filter(|path| {
            path.extension() == Some(extension)
                && !matches!(host.file(path), Some(HostFile::Directory { .. }))
        });
        for sibling in siblings.take(MAX_WIDTH) {
            self.add(sibling, MAX_NEIGHBOUR_COPY_BYTES);
        }
    }

    /// Adds a file or a tree. Files up to `copy_limit` bytes are copied, and larger ones are
    /// mounted. For a file that a command names, the limit is `MAX_COPY_BYTES` instead.
    fn add(&mut self, path: &Path, copy_limit: u64) {
        if self.imports.contains_key(path) {
            return;
        }
        let file_limit = if self.references.contains(path) { MAX_COPY_BYTES } else { copy_limit };
        let import = match self.host.file(path) {
            Some(HostFile::Directory { .. }) if self.mounts_trees => {
                Import::Bind { is_directory: true }
            }
            Some(HostFile::Directory { mode }) => self.add_children(path, mode, copy_limit),
            Some(HostFile::Symlink { target }) => Import::Symlink { target },
            Some(HostFile::Regular { mode, size }) if size <= file_limit => {
                let Some(contents) = self.host.contents(path, size) else { return };
                Import::Copy { mode: mode & 0o1777, contents }
            }
            Some(HostFile::Regular { .. }) => Import::Bind { is_directory: false },
            Some(HostFile::Special) | None => return,
        };
        self.imports.insert(path.to_owned(), import);
    }

    /// Decides whether to mount or to copy `directory`, and returns the decision. For a copy, also
    /// adds the directory's entries.
    fn add_children(&mut self, directory: &Path, mode: u32, copy_limit: u64) -> Import {
        let children = self.host.children(directory);
        let is_copied_reference =
            self.references.contains(directory) && children.len() <= MAX_REFERENCED_WIDTH;
        let leads_to_reference = children.len() <= MAX_WIDTH
            && self.references.iter().any(|path| path != directory && path.starts_with(directory));
        if self.host.mounted.iter().any(|it| it == directory)
            || !is_copied_reference && !leads_to_reference && !is_small_tree(directory, self.host)
        {
            return Import::Bind { is_directory: true };
        }
        for child in children.iter() {
            self.add(child, if is_copied_reference { MAX_COPY_BYTES } else { copy_limit });
        }
        Import::Directory { mode: mode & 0o1777 | 0o700 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;
    use std::os::unix::fs::symlink;
    use std::os::unix::net::UnixListener;

    /// Creates a tree below `/tmp` with files of the given sizes.
    fn create_tree(name: &str, files: &[(&str, u64)]) -> PathBuf {
        let top = PathBuf::from(format!("/tmp/squall-imports-{name}-{}", std::process::id()));
        for (file, size) in files {
            fs::create_dir_all(top.join(file).parent().unwrap()).unwrap();
            fs::File::create(top.join(file)).unwrap().set_len(*size).unwrap();
        }
        top
    }

    #[test]
    fn references_and_small_neighbours_are_copied_and_large_neighbours_mounted() {
        let (medium, large) = (MAX_NEIGHBOUR_COPY_BYTES + 1, MAX_COPY_BYTES + 1);
        let copied = [("bin/server", medium), ("bin/small", 1), ("data/state", medium)];
        let mounted = [("bin/other", medium), ("large/blob", large)];
        let top = create_tree("kinds", &[&copied[..], &mounted].concat());
        symlink("bin/server", top.join("link")).unwrap();
        UnixListener::bind(top.join("bin/socket")).unwrap();

        let words = [format!("--exec={0}/link --data={0}/data", top.display())];
        let imports = select(&words, &Snapshot::default(), false);
        fs::remove_dir_all(&top).unwrap();

        let import = |path| imports.get(&top.join(path));
        assert_eq!(import("link"), Some(&Import::Symlink { target: "bin/server".into() }));
        for (path, _) in copied {
            assert!(matches!(import(path), Some(Import::Copy { .. })), "{path}");
        }
        assert_eq!(import("bin/other"), Some(&Import::Bind { is_directory: false }));
        assert_eq!(import("large"), Some(&Import::Bind { is_directory: true }));
        assert_eq!(import("bin/socket"), None);
    }

    #[test]
    fn host_changes_do_not_affect_a_later_selection() {
        let top = create_tree("changes", &[("server", 1), ("changes", 1), ("vanishes", 1)]);
        let words = [format!("{0}/server {0}/appears", top.display())];
        let snapshot = Snapshot::default();
        let first = select(&words, &snapshot, false);
        fs::write(top.join("appears"), "new").unwrap();
        fs::write(top.join("changes"), "new").unwrap();
        fs::remove_file(top.join("vanishes")).unwrap();
        let second = select(&words, &snapshot, false);
        fs::remove_dir_all(&top).unwrap();

        assert_eq!(first.len(), 4);
        assert_eq!(second, first);
    }

    #[test]
    fn data_directories_and_missing_files_import_nothing() {
        let words = ["/tmp", "/var/lib", "/tmp/squall-no-such-file", "/dev/stdout", "/bin/sh"];
        assert_eq!(select(&words.map(String::from), &Snapshot::default(), false), Imports::new());
    }
}
