//! Checksums of programs and scripts, by which a repro notices that they have changed.

use crate::executable::{has_script_extension, locate};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// Maps a path to `crc32:CHECKSUM:LENGTH`, or to an empty string for a missing program.
pub(super) type Checksums = BTreeMap<String, String>;

/// Adds the checksums of a command's program and scripts.
pub(super) fn record(command: &[String], checksums: &mut Checksums) {
    for (index, path) in host_files(command).into_iter().enumerate() {
        let checksum = cached_checksum(&path);
        // A script that the host lacks is on the node's own disk.
        if index == 0 || !checksum.is_empty() {
            checksums.insert(path, checksum);
        }
    }
}

/// Returns the files of a command whose checksum differs from the recorded one.
pub(super) fn changed_files(command: &[String], recorded: &Checksums) -> Vec<PathBuf> {
    let has_changed =
        |path: &String| recorded.get(path).is_some_and(|old| *old != cached_checksum(path));
    host_files(command).into_iter().filter(has_changed).map(PathBuf::from).collect()
}

/// Returns the path of the program, followed by the absolute paths of scripts.
fn host_files(command: &[String]) -> Vec<String> {
    let Some((program, arguments)) = command.split_first() else { return Vec::new() };
    let program = locate(program).map_or_else(|| program.clone(), |it| it.display().to_string());
    let is_script = |word: &&String| Path::new(word).is_absolute() && has_script_extension(word);
    [program].into_iter().chain(arguments.iter().filter(is_script).cloned()).collect()
}

/// Reads each file once per process, because a sweep parses its scenario many times.
fn cached_checksum(path: &str) -> String {
    static CACHE: Mutex<Checksums> = Mutex::new(BTreeMap::new());
    if !Path::new(path).is_absolute() {
        return String::new();
    }
    let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    cache.entry(path.to_string()).or_insert_with(|| checksum(path).unwrap_or_default()).clone()
}

fn checksum(path: &str) -> io::Result<String> {
    // Opening a FIFO would block, and a device may have no end.
    if !Path::new(path).is_file() {
        return Err(io::ErrorKind::NotFound.into());
    }
    let mut reader = BufReader::with_capacity(1 << 16, File::open(path)?);
    let (mut hasher, mut length) = (crc32fast::Hasher::new(), 0);
    loop {
        let chunk = reader.fill_buf()?;
        let count = chunk.len();
        if count == 0 {
            return Ok(format!("crc32:{:08x}:{length}", hasher.finalize()));
        }
        hasher.update(chunk);
        length += count;
        reader.consume(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_with_a_different_recorded_checksum_has_changed() {
        let program = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
        let command = [program.to_string(), "/srv/on-the-node.py".to_string()];
        let mut checksums = Checksums::new();
        assert!(changed_files(&command, &checksums).is_empty());
        record(&command, &mut checksums);
        assert_eq!(checksums.keys().collect::<Vec<_>>(), [program]);
        assert!(changed_files(&command, &checksums).is_empty());
        checksums.insert(program.to_string(), "crc32:00000000:0".to_string());
        assert_eq!(changed_files(&command, &checksums), [PathBuf::from(program)]);
    }

    #[test]
    fn missing_program_has_an_empty_checksum() {
        let mut checksums = Checksums::new();
        record(&["no-such-server".to_string()], &mut checksums);
        assert_eq!(checksums["no-such-server"], "");
    }
}
