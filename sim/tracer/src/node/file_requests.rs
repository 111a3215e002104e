//! Finds and reads files of a stopped node for the simulator, without changing the node.

use super::Node;
use crate::ipc::{FileRequest, NodeFile};
use crate::storage::OpenFile;
use rustix::fs::{FileType, Mode, OFlags, ResolveFlags, openat2};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io::Read;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

impl Node {
    /// A node that is down has no files.
    pub(super) fn answer_file_request(&self, request: &FileRequest) -> Vec<NodeFile> {
        match request {
            FileRequest::Find { header } => {
                let mut paths = Vec::new();
                for (on_node, on_host) in self.volumes.written_trees(&self.boot) {
                    find_by_header(&on_node, &on_host, header, &mut paths);
                }
                paths.sort_unstable();
                paths.dedup();
                paths.iter().filter_map(|path| self.read_file(path, None)).collect()
            }
            FileRequest::Read { paths, max_size } => {
                paths.iter().filter_map(|path| self.read_file(path, Some(*max_size))).collect()
            }
        }
    }

    fn read_file(&self, path: &str, max_size: Option<u64>) -> Option<NodeFile> {
        let file = self.open_regular_file(path)?;
        let metadata = file.metadata().ok()?;
        let mut contents = None;
        if max_size.is_some_and(|max_size| metadata.len() <= max_size) {
            let mut bytes = Vec::with_capacity(metadata.len() as usize);
            file.take(metadata.len()).read_to_end(&mut bytes).ok()?;
            contents = Some(bytes);
        }
        let identity = (metadata.dev(), metadata.ino());
        Some(NodeFile { path: path.to_string(), identity, contents })
    }

    /// Resolves `path` within the node's root, so that no symlink leads to a file of the host.
    fn open_regular_file(&self, path: &str) -> Option<File> {
        let on_host = self.boot.working_dir.as_deref().unwrap_or("/srv");
        let container = self.boot.container.as_ref();
        let path = Path::new(container.map_or(on_host, |image| &image.working_dir)).join(path);
        let (root, flags) = (self.sandbox.as_ref()?.root(), OFlags::PATH | OFlags::CLOEXEC);
        let file = loop {
            match openat2(root, &path, flags, Mode::empty(), ResolveFlags::IN_ROOT) {
                // A rename or mount anywhere on the host has raced with the resolution of `..`.
                Err(Errno::AGAIN) => {}
                result => break OpenFile::new(result.ok()?).ok()?,
            }
        };
        if file.file_type() != FileType::RegularFile {
            return None;
        }
        file.reopen(OFlags::RDONLY | OFlags::NONBLOCK).ok().map(File::from)
    }
}

/// Adds the node's path of each file at or below `on_host` that begins with `header`. Follows no
/// symlink.
fn find_by_header(on_node: &Path, on_host: &Path, header: &[u8], found: &mut Vec<String>) {
    let Ok(top) = fs::symlink_metadata(on_host) else { return };
    let mut pending = vec![(on_node.to_owned(), on_host.to_owned(), top.file_type())];
    let mut start = vec![0; header.len()];
    while let Some((on_node, on_host, kind)) = pending.pop() {
        if kind.is_dir() {
            for entry in fs::read_dir(&on_host).into_iter().flatten().map_while(Result::ok) {
                if let Ok(kind) = entry.file_type() {
                    pending.push((on_node.join(entry.file_name()), entry.path(), kind));
                }
            }
        } else if kind.is_file()
            && File::open(&on_host).and_then(|mut file| file.read_exact(&mut start)).is_ok()
            && start == header
        {
            found.extend(on_node.to_str().map(String::from));
        }
    }
}
