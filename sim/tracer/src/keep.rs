//! Copies the nodes' files to a directory of the host, for inspection after a run.

use crate::error::{During, Error};
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;
use std::fs::{self, File};
use std::io::{self, Read};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

/// The host directory to which the nodes' files are copied after a run.
pub(crate) struct Keep {
    directory: PathBuf,
}

impl Keep {
    /// Opens the host directory that receives the nodes' files, and creates it if it does not
    /// exist.
    pub(crate) fn open(directory: &Path) -> Result<Keep, Error> {
        let created = fs::create_dir_all(directory).and_then(|()| directory.canonicalize());
        Ok(Keep { directory: created.during(format_args!("create {}", directory.display()))? })
    }

    /// Copies the directories and regular files of `srv` to the subdirectory `name`.
    pub(crate) fn save(&self, name: &str, srv: &Path) -> Result<(), Error> {
        copy_tree(srv, &self.directory.join(name)).during(format_args!("keep the files of {name}"))
    }
}

fn copy_tree(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let (kind, to) = (entry.file_type()?, to.join(entry.file_name()));
        let copied = if kind.is_dir() {
            copy_tree(&entry.path(), &to)
        } else if kind.is_file() {
            copy_file(&entry.path(), &to)
        } else {
            continue;
        };
        match copied {
            // After a hang, a program may still be running and removing files.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            result => result?,
        }
    }
    Ok(())
}

/// Copies a file and preserves its holes.
fn copy_file(from: &Path, to: &Path) -> io::Result<()> {
    let source = File::options().read(true).custom_flags(libc::O_NOFOLLOW).open(from)?;
    let metadata = source.metadata()?;
    let mut target = File::options()
        .write(true)
        .create(true)
        .truncate(true)
        .mode(metadata.mode() & 0o777 | 0o600)
        .custom_flags(libc::O_NOFOLLOW)
        .open(to)?;
    copy_contents(&source, &mut target)
}

/// Copies the data of `source` to the empty file `target`, and preserves holes.
pub(crate) fn copy_contents(source: &File, target: &mut File) -> io::Result<()> {
    let (length, mut end) = (source.metadata()?.len(), 0);
    while end < length {
        let start = match seek(source, SeekFrom::Data(end)) {
            Err(Errno::NXIO) => break,
            result => result?,
        };
        end = seek(source, SeekFrom::Hole(start))?;
        seek(source, SeekFrom::Start(start))?;
        seek(&*target, SeekFrom::Start(start))?;
        io::copy(&mut source.take(end - start), target)?;
    }
    target.set_len(length)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::{FileExt, symlink};

    #[test]
    fn save_preserves_holes_and_skips_symlinks() {
        let top = std::env::temp_dir().join(format!("squall-keep-{}", std::process::id()));
        fs::create_dir_all(top.join("srv/data")).unwrap();
        let file = File::create(top.join("srv/data/sparse")).unwrap();
        file.write_all_at(b"middle", 32 << 20).unwrap();
        file.set_len(64 << 20).unwrap();
        symlink("data", top.join("srv/link")).unwrap();

        Keep::open(&top.join("kept")).unwrap().save("n1", &top.join("srv")).unwrap();
        let copy = File::open(top.join("kept/n1/data/sparse")).unwrap();
        let has_link = top.join("kept/n1/link").exists();
        fs::remove_dir_all(&top).unwrap();

        let mut bytes = [0; 6];
        copy.read_exact_at(&mut bytes, 32 << 20).unwrap();
        let metadata = copy.metadata().unwrap();
        assert_eq!((&bytes, metadata.len(), has_link), (b"middle", 64 << 20, false));
        assert!(metadata.blocks() * 512 < 8 << 20);
    }
}
