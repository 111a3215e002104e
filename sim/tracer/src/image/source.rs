//! Reads the files of an image from a directory or a tar archive, with their digests.

use super::layers::Limits;
use super::{about, invalid, resolve};
use sha2::{Digest, Sha256};
use std::cell::Cell;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, ErrorKind, Read, Seek, SeekFrom, Take};
use std::path::{Path, PathBuf};

/// The size limit of a JSON document, and of the headers of one tar entry, in bytes.
pub(super) const METADATA_MAX: u64 = 4 << 20;
const GZIP_MAGIC: [u8; 2] = [0x1f, 0x8b];
const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];

pub(super) enum Member {
    File { offset: u64, size: u64 },
    Link(PathBuf),
}

pub(super) enum Source {
    Directory(PathBuf),
    Archive(File, BTreeMap<PathBuf, Member>),
}

impl Source {
    /// Opens a directory or an archive. A compressed archive is expanded to the file `scratch`.
    pub(super) fn open(path: &Path, scratch: &Path, limits: Limits) -> io::Result<Source> {
        if path.metadata()?.is_dir() {
            return Ok(Source::Directory(path.to_owned()));
        }
        let mut file = open_regular(path)?;
        let mut reader = BufReader::new(file.try_clone()?);
        let start = reader.fill_buf()?;
        if start.starts_with(&GZIP_MAGIC) || start.starts_with(&ZSTD_MAGIC) {
            file = File::options().read(true).write(true).create_new(true).open(scratch)?;
            std::fs::remove_file(scratch)?;
            let budget = Cell::new(limits.bytes);
            io::copy(&mut Budgeted(decompress(&mut reader)?, &budget), &mut file)?;
        }
        file.rewind()?;
        let members = list_members(&file, limits).map_err(|error| match error.kind() {
            ErrorKind::QuotaExceeded => error,
            // Replace the tar crate's error, which quotes the raw bytes of the supposed header.
            _ => io::Error::other("it is not a tar archive, or is damaged"),
        })?;
        Ok(Source::Archive(file, members))
    }

    /// Opens a file of the image. The result is valid until the next call.
    pub(super) fn open_file(&self, name: &str) -> io::Result<Take<File>> {
        match self {
            Source::Directory(directory) => {
                let path = directory.join(resolve(name.as_ref(), &|_| None)?);
                Ok(open_regular(&path).map_err(about(name))?.take(u64::MAX))
            }
            Source::Archive(file, members) => {
                let path = resolve(name.as_ref(), &|path| match members.get(path)? {
                    Member::Link(target) => Some(target.clone()),
                    Member::File { .. } => None,
                })?;
                let Some(Member::File { offset, size }) = members.get(&path) else {
                    return Err(io::Error::new(ErrorKind::NotFound, format!("{name} is missing")));
                };
                let mut file = file.try_clone()?;
                file.seek(SeekFrom::Start(*offset))?;
                Ok(file.take(*size))
            }
        }
    }

    /// Reads and verifies a JSON document.
    pub(super) fn read_text(&self, name: &str) -> io::Result<String> {
        let mut text = String::new();
        let mut file = self.open_file(name)?.take(METADATA_MAX + 1);
        if file.read_to_string(&mut text).map_err(about(name))? as u64 > METADATA_MAX {
            return invalid(format!("{name} is larger than {} MiB", METADATA_MAX >> 20));
        }
        verify_name(name, &hash(text.as_bytes()))?;
        Ok(text)
    }
}

/// Opens a file only if it is regular. Opening a FIFO would block, and a device may have no end.
fn open_regular(path: &Path) -> io::Result<File> {
    if path.metadata()?.is_file() { File::open(path) } else { invalid("it is not a regular file") }
}

fn list_members(file: &File, limits: Limits) -> io::Result<BTreeMap<PathBuf, Member>> {
    let (budget, mut members) = (Cell::new(METADATA_MAX), BTreeMap::new());
    let mut reader = Budgeted(file, &budget);
    let mut archive = tar::Archive::new(&mut reader as &mut dyn ReadSeek);
    for (index, entry) in archive.entries_with_seek()?.enumerate() {
        let entry = entry?;
        limits.check_entries(index)?;
        budget.set(METADATA_MAX);
        let member = match entry.link_name()? {
            // The target of a hard link is relative to the top of the archive.
            Some(to) if entry.header().entry_type().is_hard_link() => {
                Member::Link(Path::new("/").join(to))
            }
            Some(to) => Member::Link(to.into_owned()),
            None => Member::File { offset: entry.raw_file_position(), size: entry.size() },
        };
        members.insert(resolve(&entry.path()?, &|_| None)?, member);
    }
    Ok(members)
}

trait ReadSeek: Read + Seek {}

impl<T: Read + Seek> ReadSeek for T {}

/// If a file is named after a SHA-256 digest, as all blobs are, checks that it equals `actual`.
pub(super) fn verify_name(name: &str, actual: &str) -> io::Result<()> {
    let stem = name.rsplit('/').next().unwrap_or(name).trim_end_matches(".json");
    if is_hash(stem) && stem != actual {
        return invalid(format!("{name} is damaged: its digest is sha256:{actual}"));
    }
    Ok(())
}

pub(super) fn is_hash(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}

/// Returns the SHA-256 digest of `bytes` in hexadecimal.
pub(super) fn hash(bytes: &[u8]) -> String {
    format!("{:x}", Sha256::digest(bytes))
}

/// A reader that computes the SHA-256 digest of what it reads.
pub(super) struct Hashing<'a>(&'a mut dyn Read, Sha256);

impl Hashing<'_> {
    pub(super) fn new(reader: &mut dyn Read) -> Hashing<'_> {
        Hashing(reader, Sha256::new())
    }

    /// Reads the remaining bytes, and returns the digest in hexadecimal.
    pub(super) fn finish(mut self) -> io::Result<String> {
        io::copy(&mut self, &mut io::sink())?;
        Ok(format!("{:x}", self.1.finalize()))
    }
}

impl Read for Hashing<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.update(&buffer[..count]);
        Ok(count)
    }
}

/// A reader that deducts the bytes it reads from a shared budget, and fails if that runs out.
pub(super) struct Budgeted<'a, R>(pub(super) R, pub(super) &'a Cell<u64>);

impl<R: Read> Read for Budgeted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        let exceeded = || io::Error::new(ErrorKind::QuotaExceeded, "it exceeds the size limit");
        self.1.set(self.1.get().checked_sub(count as u64).ok_or_else(exceeded)?);
        Ok(count)
    }
}

impl<R: Seek> Seek for Budgeted<'_, R> {
    fn seek(&mut self, position: SeekFrom) -> io::Result<u64> {
        self.0.seek(position)
    }
}

/// Decodes gzip or zstd, which are recognised by their first bytes. Other data is passed on.
pub(super) fn decompress<'a>(reader: &'a mut dyn BufRead) -> io::Result<Box<dyn Read + 'a>> {
    let start = reader.fill_buf()?;
    Ok(if start.starts_with(&GZIP_MAGIC) {
        Box::new(flate2::bufread::MultiGzDecoder::new(reader))
    } else if start.starts_with(&ZSTD_MAGIC) {
        Box::new(Zstd { reader, frame: ruzstd::decoding::FrameDecoder::new() })
    } else {
        Box::new(reader)
    })
}

/// Decodes a sequence of zstd frames, as in a `zstd:chunked` layer.
struct Zstd<'a> {
    reader: &'a mut dyn BufRead,
    frame: ruzstd::decoding::FrameDecoder,
}

impl Read for Zstd<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        use ruzstd::decoding::BlockDecodingStrategy::UptoBlocks;
        use ruzstd::decoding::errors::FrameDecoderError::ReadFrameHeaderError;
        use ruzstd::decoding::errors::ReadFrameHeaderError::SkipFrame;
        while self.frame.can_collect() == 0 {
            if !self.frame.is_finished() {
                self.frame
                    .decode_blocks(&mut self.reader, UptoBlocks(1))
                    .map_err(io::Error::other)?;
            } else if self.reader.fill_buf()?.is_empty() {
                return Ok(0);
            } else {
                match self.frame.reset(&mut self.reader) {
                    Err(ReadFrameHeaderError(SkipFrame { length, .. })) => {
                        io::copy(&mut (&mut self.reader).take(length.into()), &mut io::sink())?;
                    }
                    result => result.map_err(io::Error::other)?,
                }
            }
        }
        self.frame.read(buffer)
    }
}
