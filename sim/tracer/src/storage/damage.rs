//! Damages a file on the disk of a node that is down. The damage is durable immediately.

use super::file::read_data;
use super::{Name, OpenFile, Storage};
use crate::disk::PAGE_SIZE;
use crate::ipc::{Damage, DamageAction};
use crate::random::Random;
use rustix::fs::{AtFlags, CWD, FileType, OFlags};
use rustix::io::{Result, pread, pwrite};
use std::ops::Range;
use std::path::PathBuf;

/// The maximum number of flipped bytes that a description lists.
const MAX_LISTED_BYTES: usize = 8;

/// Whether a name matches a pattern with `*` and `?`.
fn matches_name(pattern: &[u8], name: &[u8]) -> bool {
    match pattern {
        [] => name.is_empty(),
        [b'*', rest @ ..] => (0..=name.len()).any(|skip| matches_name(rest, &name[skip..])),
        [first, rest @ ..] => {
            name.first().is_some_and(|it| it == first || *first == b'?')
                && matches_name(rest, &name[1..])
        }
    }
}

/// Appends the absolute paths of the regular files below `directory` that match the names in
/// `pattern`. Symbolic links are not followed.
fn find(
    directory: &OpenFile,
    path: &[u8],
    pattern: &[&str],
    found: &mut Vec<Vec<u8>>,
) -> Result<()> {
    let Some((first, rest)) = pattern.split_first() else { return Ok(()) };
    if *first == "**" {
        find(directory, path, if rest.is_empty() { &["*"] } else { rest }, found)?;
    }
    for name in directory.names()?.iter().filter(|name| matches_name(first.as_bytes(), name)) {
        let (file, path) = (OpenFile::at(&directory.fd, &name[..])?, [path, b"/", name].concat());
        match file.file_type() {
            FileType::Directory if *first == "**" => find(&file, &path, pattern, found)?,
            FileType::Directory => find(&file, &path, rest, found)?,
            FileType::RegularFile if rest.is_empty() => found.push(path),
            _ => {}
        }
    }
    Ok(())
}

/// Returns the ranges of a file in which damage can start: the byte at `offset` if that is given,
/// and otherwise each page up to its last non-zero byte. Trailing zeros are skipped, because damage
/// to unused preallocated space would rarely matter.
fn targets(file: &OpenFile, offset: Option<u64>) -> Result<Vec<Range<u64>>> {
    let mut ranges = Vec::new();
    if let Some(offset) = offset {
        ranges.extend((offset < file.stat.st_size as u64).then(|| offset..offset + 1));
        return Ok(ranges);
    }
    read_data(&file.reopen(OFlags::RDONLY)?, 0..u64::MAX, |offset, data| {
        let starts = (offset..).step_by(PAGE_SIZE as usize);
        for (start, page) in starts.zip(data.chunks(PAGE_SIZE as usize)) {
            if *page != [0; PAGE_SIZE as usize][..page.len()] {
                let last = page.iter().rposition(|byte| *byte != 0).unwrap_or(0);
                ranges.push(start..start + last as u64 + 1);
            }
        }
    })?;
    Ok(ranges)
}

fn byte_count(ranges: &[Range<u64>]) -> u64 {
    ranges.iter().map(|range| range.end - range.start).sum()
}

fn choose_offset(ranges: &[Range<u64>], random: &mut Random) -> u64 {
    let mut index = random.below(byte_count(ranges));
    for range in ranges {
        if index < range.end - range.start {
            return range.start + index;
        }
        index -= range.end - range.start;
    }
    unreachable!("the index is below the total length")
}

impl Storage {
    /// Damages one file that matches the pattern, and describes the damage. Returns `None` if no
    /// matching file would change. A relative pattern applies in each of `directories`.
    pub(crate) fn damage(
        &mut self,
        damage: &Damage,
        directories: &[PathBuf],
    ) -> Result<Option<String>> {
        let (root, mut paths) = (OpenFile::at(CWD, &self.disk.path)?, Vec::new());
        let starts = if damage.files.starts_with('/') { &[PathBuf::new()] } else { directories };
        for start in starts {
            let pattern = format!("{}/{}", start.display(), damage.files);
            let names = pattern.split('/').filter(|name| !matches!(*name, "" | "."));
            find(&root, b"", &names.collect::<Vec<_>>(), &mut paths)?;
        }
        paths.sort();
        paths.dedup();
        let mut random = Random::new(damage.seed);
        while !paths.is_empty() {
            let path = paths.remove(random.below(paths.len() as u64) as usize);
            let file = OpenFile::at(&root.fd, &path[1..])?;
            let change = if damage.action == DamageAction::Delete {
                self.delete(&root, &path, &file)?;
                Some(format!("deleted, {} bytes", file.stat.st_size))
            } else {
                self.corrupt(&file, damage, &mut random)?
            };
            if let Some(change) = change {
                return Ok(Some(format!("{}: {change}", String::from_utf8_lossy(&path))));
            }
        }
        Ok(None)
    }

    fn delete(&mut self, root: &OpenFile, path: &[u8], file: &OpenFile) -> Result<()> {
        let slash = path.iter().rposition(|byte| *byte == b'/').unwrap_or(0);
        let directory = OpenFile::at(&root.fd, [b".", &path[..slash]].concat())?;
        let name = Name { directory: directory.key(), name: path[slash + 1..].to_vec() };
        rustix::fs::unlinkat(&directory.fd, &name.name[..], AtFlags::empty())?;
        self.record_removal(&name, file);
        self.sync_now(directory.key());
        Ok(())
    }

    /// Changes the contents of a file, but not its modification time.
    fn corrupt(
        &mut self,
        file: &OpenFile,
        damage: &Damage,
        random: &mut Random,
    ) -> Result<Option<String>> {
        let ranges = targets(file, damage.offset)?;
        if ranges.is_empty() {
            return Ok(None);
        }
        let (key, size) = (file.key(), file.stat.st_size as u64);
        let modified = self.identities.get_or_assign(key).times.modified;
        let (fd, offset) = (file.reopen(OFlags::RDWR)?, choose_offset(&ranges, random));
        let description = match damage.action {
            DamageAction::Flip(bits) => self.flip(file, &ranges, bits, random)?,
            DamageAction::Zero => {
                let start = offset - offset % PAGE_SIZE;
                let mut block = vec![0; (size - start).min(PAGE_SIZE) as usize];
                pread(&fd, &mut block[..], start)?;
                if block.iter().all(|byte| *byte == 0) {
                    return Ok(None);
                }
                block.fill(0);
                pwrite(&fd, &block, start)?;
                self.record_write(key, start, &block);
                format!("{} bytes zeroed at offset {start}", block.len())
            }
            DamageAction::Truncate | DamageAction::Delete => {
                rustix::fs::ftruncate(&fd, offset)?;
                self.record_truncation(key, offset);
                self.record_close(key);
                format!("truncated from {size} to {offset} bytes")
            }
        };
        self.record_attributes(file, None, Some(modified))?;
        self.sync_now(key);
        Ok(Some(description))
    }

    fn flip(
        &mut self,
        file: &OpenFile,
        ranges: &[Range<u64>],
        count: u32,
        random: &mut Random,
    ) -> Result<String> {
        let mut bits = Vec::new();
        while (bits.len() as u64) < u64::from(count).min(8 * byte_count(ranges)) {
            let bit = (choose_offset(ranges, random), 1_u8 << random.below(8));
            if !bits.contains(&bit) {
                bits.push(bit);
            }
        }
        bits.sort_unstable();
        let (fd, mut changes) = (file.reopen(OFlags::RDWR)?, Vec::new());
        for same_byte in bits.chunk_by(|one, other| one.0 == other.0) {
            let (offset, mut old) = (same_byte[0].0, [0]);
            pread(&fd, &mut old, offset)?;
            let new = same_byte.iter().fold(old[0], |byte, (_, mask)| byte ^ mask);
            pwrite(&fd, &[new], offset)?;
            self.record_write(file.key(), offset, &[new]);
            changes.push(format!("byte {offset} flipped from {:#04x} to {new:#04x}", old[0]));
        }
        let listed = changes[..changes.len().min(MAX_LISTED_BYTES)].join(", ");
        Ok(match changes.len().saturating_sub(MAX_LISTED_BYTES) {
            0 => listed,
            more => format!("{listed} and {more} more"),
        })
    }
}
