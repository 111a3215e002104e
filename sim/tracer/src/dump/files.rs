//! Copies a node's files into a dump, from its volumes or from an image of its disk. Empty
//! directories are omitted outside `/srv`, since a node has hundreds in `/var`.

use super::Writer;
use crate::disk::{Image, InodeId, Kind, PAGE_SIZE};
use std::ffi::OsStr;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{FileExt, MetadataExt, symlink};
use std::path::Path;

fn is_in_srv(path: &Path) -> bool {
    path.components().any(|component| component.as_os_str() == "srv")
}

/// Copies the directories, regular files and symlinks below `from`.
pub(crate) fn copy_tree(writer: &mut Writer, from: &Path, to: &Path) -> io::Result<()> {
    if is_in_srv(to) {
        writer.create_directory(to)?;
    }
    let mut entries = fs::read_dir(from)?.collect::<io::Result<Vec<_>>>()?;
    entries.sort_unstable_by_key(fs::DirEntry::file_name);
    for entry in entries {
        let (kind, to) = (entry.file_type()?, to.join(entry.file_name()));
        if kind.is_dir() && !entry.path().ends_with("run/.sdk") {
            copy_tree(writer, &entry.path(), &to)?;
        } else if kind.is_file() {
            copy_file(writer, &entry.path(), &to)?;
        } else if kind.is_symlink() {
            symlink(fs::read_link(entry.path())?, writer.prepare(&to)?)?;
        }
    }
    Ok(())
}

/// Copies a file with its holes. Returns false if it exceeds the size limit.
pub(super) fn copy_file(writer: &mut Writer, from: &Path, to: &Path) -> io::Result<bool> {
    let source = File::open(from)?;
    let metadata = source.metadata()?;
    writer.write_file(to, &mut |target, writer| {
        writer.reserve(metadata.len().min(metadata.blocks() * 512))?;
        crate::keep::copy_contents(&source, target)
    })
}

/// Writes the inode `id` of an image, and everything below it.
pub(crate) fn write_image(
    writer: &mut Writer,
    image: &Image,
    id: InodeId,
    to: &Path,
) -> io::Result<()> {
    let Some(inode) = image.get(id) else { return Ok(()) };
    match &inode.kind {
        Kind::Directory if is_in_srv(to) => drop(writer.create_directory(to)?),
        Kind::Symlink(target) => symlink(OsStr::from_bytes(target), writer.prepare(to)?)?,
        Kind::File => {
            writer.write_file(to, &mut |file, writer| {
                writer.reserve(inode.size.min(inode.pages.len() as u64 * PAGE_SIZE))?;
                for (index, page) in &inode.pages {
                    file.write_all_at(&page[..], index * PAGE_SIZE)?;
                }
                file.set_len(inode.size)
            })?;
        }
        Kind::Directory | Kind::Fifo | Kind::Socket => {}
    }
    for (name, child) in &inode.entries {
        write_image(writer, image, *child, &to.join(OsStr::from_bytes(name)))?;
    }
    Ok(())
}
