//! Selects the host files that a node needs although they are below one of its private directories.

use super::tree::sorted_entries;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

/// The most bytes in a file or a tree that is copied.
const MAX_COPY_BYTES: u64 = 1 << 20;
/// The most entries in a tree that is copied.
const MAX_COPY_ENTRIES: usize = 64;
/// The most entries of a directory that are imported one by one, since each may need a mount.
const MAX_WIDTH: usize = 256;
/// The most entries of a tree that are searched for sockets and FIFOs.
const MAX_SCAN_ENTRIES: usize = 20_000;
/// The kernel's limit on symlinks in one path.
const MAX_SYMLINKS: usize = 40;

/// A directory that a node does not share with the host.
struct Private {
    path: &'static str,
    /// How many levels below it the trees of single applications begin.
    depth: usize,
    /// Whether a reference to a directory imports it. Elsewhere it is a server's data directory.
    imports_directories: bool,
}

/// The first match applies.
const PRIVATE: [Private; 7] = [
    Private { path: "/tmp", depth: 1, imports_directories: true },
    Private { path: "/var/tmp", depth: 1, imports_directories: true },
    Private { path: "/dev/shm", depth: 1, imports_directories: true },
    Private { path: "/run/user", depth: 2, imports_directories: true },
    Private { path: "/var", depth: 2, imports_directories: false },
    Private { path: "/run", depth: 1, imports_directories: false },
    Private { path: "/srv", depth: 1, imports_directories: false },
];

/// How a host file appears in a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Import {
    Directory { mode: u32 },
    Symlink { target: PathBuf },
    Copy { mode: u32 },
    Bind { is_directory: bool },
}

/// Imports by absolute path. Parents precede their children.
pub(super) type Imports = BTreeMap<PathBuf, Import>;

#[derive(Clone, Copy, PartialEq, Eq)]
enum TreeKind {
    Small,
    Large,
    /// It contains a socket, a FIFO or a device, which a bind mount would expose.
    Special,
}

/// The host trees that have been scanned, so that a run scans each one once.
#[derive(Default)]
pub(super) struct TreeCache(RefCell<BTreeMap<PathBuf, TreeKind>>);

impl TreeCache {
    fn kind(&self, tree: &Path) -> TreeKind {
        *self.0.borrow_mut().entry(tree.to_owned()).or_insert_with(|| scan(tree))
    }
}

fn scan(tree: &Path) -> TreeKind {
    let (mut entries, mut bytes) = (0, 0);
    let mut pending = vec![tree.to_owned()];
    while entries < MAX_SCAN_ENTRIES
        && let Some(directory) = pending.pop()
    {
        for (name, kind) in sorted_entries(&directory) {
            entries += 1;
            if kind.is_dir() {
                pending.push(directory.join(name));
            } else if !kind.is_file() && !kind.is_symlink() {
                return TreeKind::Special;
            } else if entries <= MAX_COPY_ENTRIES {
                bytes += directory.join(name).symlink_metadata().map_or(0, |file| file.len());
            }
        }
    }
    if entries > MAX_COPY_ENTRIES || bytes > MAX_COPY_BYTES {
        TreeKind::Large
    } else {
        TreeKind::Small
    }
}

/// Selects the imports for the absolute paths in `words`.
pub(super) fn select(words: &[String], trees: &TreeCache) -> Imports {
    let is_separator = |c: char| c.is_whitespace() || "=:,;'\"".contains(c);
    let parts = words.iter().flat_map(|word| word.split(is_separator).chain([word.as_str()]));
    let mut named = BTreeSet::new();
    for part in parts.filter(|part| part.starts_with('/')) {
        // A Java class path names the archives of a directory with a wildcard.
        named.extend(resolve(Path::new(part.trim_end_matches('*'))).unwrap_or_default());
    }
    let mut selection = Selection { named: &named, trees, imports: Imports::new() };
    for path in &named {
        selection.add_reference(path);
    }
    selection.imports
}

/// The symlinks that `path` passes through and the file that it names, if that exists.
fn resolve(path: &Path) -> Option<Vec<PathBuf>> {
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
            // Links such as `/proc/self/fd/1` lead elsewhere in a node than in the tracer.
            if current.starts_with("/proc") {
                return None;
            }
            if current.symlink_metadata().ok()?.is_symlink() {
                remainder = fs::read_link(&current).ok()?.join(remainder);
                found.push(current.clone());
                current.pop();
            }
        }
        rest = remainder;
    }
    None
}

struct Selection<'a> {
    named: &'a BTreeSet<PathBuf>,
    trees: &'a TreeCache,
    imports: Imports,
}

impl Selection<'_> {
    fn add_reference(&mut self, path: &Path) {
        let Some(private) = PRIVATE.iter().find(|it| path.starts_with(it.path)) else { return };
        let Ok(metadata) = path.symlink_metadata() else { return };
        let base = Path::new(private.path).components().count();
        let depth = path.components().count() - base;
        let is_wanted = if metadata.is_dir() {
            private.imports_directories && depth >= private.depth
        } else {
            metadata.is_file() || metadata.is_symlink()
        };
        if !is_wanted {
            return;
        }
        let top: PathBuf = path.components().take(base + private.depth).collect();
        for parent in top.ancestors().skip(1).take_while(|it| *it != Path::new(private.path)) {
            self.imports.entry(parent.to_owned()).or_insert(Import::Directory { mode: 0o755 });
        }
        self.add(&top);
        if top == path && metadata.is_file() {
            self.add_siblings(path);
        }
    }

    /// Adds the modules that a script may load from a directory that it shares with other things.
    fn add_siblings(&mut self, script: &Path) {
        let Some((directory, extension)) = script.parent().zip(script.extension()) else { return };
        let siblings = sorted_entries(directory).into_iter().filter(|(name, kind)| {
            !kind.is_dir() && Path::new(name).extension() == Some(extension)
        });
        for (name, _) in siblings.take(MAX_WIDTH) {
            self.add(&directory.join(name));
        }
    }

    fn add(&mut self, path: &Path) {
        if self.imports.contains_key(path) {
            return;
        }
        let Ok(metadata) = path.symlink_metadata() else { return };
        let import = if metadata.is_dir() {
            self.add_children(path, &metadata)
        } else if let Ok(target) = fs::read_link(path) {
            Import::Symlink { target }
        } else if !metadata.is_file() {
            return;
        } else if metadata.len() <= MAX_COPY_BYTES {
            Import::Copy { mode: metadata.mode() & 0o777 }
        } else {
            Import::Bind { is_directory: false }
        };
        self.imports.insert(path.to_owned(), import);
    }

    /// Returns the import of the directory itself.
    fn add_children(&mut self, directory: &Path, metadata: &Metadata) -> Import {
        let children = sorted_entries(directory);
        let leads_to_reference = self.named.iter().any(|path| path.starts_with(directory));
        let must_be_writable = leads_to_reference && children.len() <= MAX_WIDTH;
        if !must_be_writable && self.trees.kind(directory) == TreeKind::Large {
            return Import::Bind { is_directory: true };
        }
        for (name, _) in children {
            self.add(&directory.join(name));
        }
        Import::Directory { mode: metadata.mode() & 0o1777 | 0o700 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::symlink;
    use std::os::unix::net::UnixListener;

    #[test]
    fn reference_imports_its_tree_without_sockets() {
        let top = PathBuf::from(format!("/tmp/squall-imports-{}", std::process::id()));
        for directory in ["bin", "large", "mixed"] {
            fs::create_dir_all(top.join(directory)).unwrap();
        }
        for file in ["large/blob", "mixed/blob"] {
            fs::File::create(top.join(file)).unwrap().set_len(MAX_COPY_BYTES + 1).unwrap();
        }
        fs::write(top.join("bin/server"), "").unwrap();
        symlink("bin/server", top.join("link")).unwrap();
        UnixListener::bind(top.join("mixed/socket")).unwrap();

        let words = [format!("--exec={}/link", top.display())];
        let imports = select(&words, &TreeCache::default());
        fs::remove_dir_all(&top).unwrap();

        let import = |path| imports.get(&top.join(path));
        assert_eq!(import("link"), Some(&Import::Symlink { target: "bin/server".into() }));
        assert!(matches!(import("bin/server"), Some(Import::Copy { .. })));
        assert_eq!(import("large"), Some(&Import::Bind { is_directory: true }));
        assert_eq!(import("mixed/blob"), Some(&Import::Bind { is_directory: false }));
        assert_eq!(import("mixed/socket"), None);
    }

    #[test]
    fn data_directories_and_missing_files_import_nothing() {
        let words = ["/tmp", "/var/lib", "/tmp/squall-no-such-file", "/dev/stdout", "/bin/sh"];
        assert_eq!(select(&words.map(String::from), &TreeCache::default()), Imports::new());
    }
}
