//! Checksums of programs and scripts. When a stored failure is replayed, they reveal which files
//! have changed since it was recorded.

pub(super) use crate::config::build::MOUNT_PREFIX;
use crate::config::build::hash_file;
use crate::config::{Config, Program};
use crate::files::executable::{has_script_extension, is_on_node, locate};
use crate::files::{copy, image, mounts, project};
use squall::engine::scenario::Roster;
use squall::engine::subject::{PlanError, ProgramCommand};
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

/// Maps a path to `crc32:CHECKSUM:LENGTH`, or to an empty string for a missing program. Maps an
/// image to its digest.
pub(super) type Checksums = BTreeMap<String, String>;

/// Records the checksums of the executable and scripts of `command`, and of the host files in
/// `program.copy`.
pub(super) fn record(command: &[String], program: &Program, checksums: &mut Checksums) {
    for path in host_files(command, program) {
        let checksum = cached_checksum(&path);
        // A missing executable is recorded, but a missing script is skipped, since it may exist
        // only on the node's disk.
        if command.first() == Some(&path) || !checksum.is_empty() {
            checksums.insert(path, checksum);
        }
    }
}

/// Records the digest of a program's image, and the checksums of the host files in `program.copy`.
pub(super) fn record_image(program: &Program, checksums: &mut Checksums) -> Result<(), PlanError> {
    if let Some(source) = &program.image {
        checksums.insert(source.clone(), image::load(source)?.digest.clone());
        record(&[], program, checksums);
    }
    Ok(())
}

/// Returns the key under which a bind mount's digest is stored. The key has a prefix, so that it
/// cannot collide with the key of a `copy` of the same path.
pub(super) fn mount_key(source: &str) -> String {
    format!("{MOUNT_PREFIX}{source}")
}

/// Lists the commands and images that `config` starts. Each entry names its files whose checksums
/// differ from `recorded`. An image appears as `image SOURCE`, then the scenario's `entrypoint`.
pub(super) fn list_commands(
    config: &Config,
    roster: &Roster,
    recorded: &Checksums,
) -> Vec<ProgramCommand> {
    let mut commands = Vec::new();
    // Skip the comparison for an archive: its files cannot change, and its image digests differ.
    let recorded = if project::archive().is_some() { &Checksums::new() } else { recorded };
    let mounts = mounts::resolve(config, roster).unwrap_or_default();
    for (kind, program) in &config.programs {
        let Some(source) = &program.image else { continue };
        let mut changed = changed_files(&[], program, recorded);
        if let Some(digest) = recorded.get(source)
            && image::load(source).is_ok_and(|image| image.digest != *digest)
        {
            changed.push(source.into());
        }
        for mount in mounts.iter().filter(|mount| mount.kind == *kind) {
            let digests = recorded.get(&mount_key(&mount.source)).zip(mount.digest.as_ref());
            if digests.is_some_and(|(old, new)| old != new) {
                changed.push(PathBuf::from(&mount.source));
            }
        }
        let mut words = vec!["image".to_string(), source.clone()];
        words.extend(program.entrypoint.iter().flatten().cloned());
        commands.push(ProgramCommand::new(kind.clone(), words, changed));
    }
    for (kind, words) in config.all_commands(roster) {
        let Some(program) = config.programs.get(kind) else { continue };
        let changed = changed_files(words, program, recorded);
        commands.push(ProgramCommand::new(kind.to_string(), words.to_vec(), changed));
    }
    for command in &mut commands {
        command.words.iter_mut().for_each(|word| *word = project::real_word(word));
        for file in &mut command.changed_files {
            *file = project::real_word(&file.to_string_lossy()).into();
        }
    }
    commands
}

/// Returns the files of a command whose checksum differs from the recorded one.
fn changed_files(command: &[String], program: &Program, recorded: &Checksums) -> Vec<PathBuf> {
    let has_changed =
        |path: &String| recorded.get(path).is_some_and(|old| *old != cached_checksum(path));
    host_files(command, program).into_iter().filter(has_changed).map(PathBuf::from).collect()
}

/// Returns the path of the command's program, the absolute paths of its scripts, and the sources of
/// `copy`.
pub(super) fn host_files(command: &[String], program: &Program) -> Vec<String> {
    if program.has_image() {
        return program.copy.values().cloned().collect();
    }
    let Some((first, arguments)) = command.split_first() else { return Vec::new() };
    let mut files = Vec::new();
    if !is_on_node(first, program) {
        files.push(locate(first).map_or_else(|| first.clone(), |it| it.display().to_string()));
    }
    let is_script = |word: &&String| Path::new(word).is_absolute() && has_script_extension(word);
    files.extend(arguments.iter().filter(is_script).chain(program.copy.values()).cloned());
    files
}

/// Returns the checksum of `path`, or an empty string if it is unreadable. Results are cached per
/// process, because a sweep parses its scenario many times.
pub(super) fn cached_checksum(path: &str) -> String {
    static CACHE: Mutex<Checksums> = Mutex::new(BTreeMap::new());
    if !Path::new(path).is_absolute() {
        return String::new();
    }
    let mut cache = CACHE.lock().unwrap_or_else(PoisonError::into_inner);
    let key = project::host_path(path).display().to_string();
    cache.entry(key).or_insert_with(|| checksum(path).unwrap_or_default()).clone()
}

/// Computes the checksum of a file or directory. For a directory, it covers the names and contents
/// of all files outside `.git`.
fn checksum(path: &str) -> io::Result<String> {
    let (path, mut hasher, mut length) = (Path::new(path), crc32fast::Hasher::new(), 0);
    if project::host_path(path).is_dir() {
        for file in copy::list_files(path)?.iter().filter(|file| !file.is_directory()) {
            if file.suffix.split('/').any(|name| name == ".git") {
                continue;
            }
            hasher.update(file.suffix.as_bytes());
            length += hash_file(&file.path, &mut hasher)?;
        }
    } else {
        length = hash_file(&project::host_path(path), &mut hasher)?;
    }
    Ok(format!("crc32:{:08x}:{length}", hasher.finalize()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_file_with_a_different_recorded_checksum_has_changed() {
        let program = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
        let command = [program.to_string(), "/srv/on-the-node.py".to_string()];
        let mut checksums = Checksums::new();
        assert!(changed_files(&command, &Program::default(), &checksums).is_empty());
        record(&command, &Program::default(), &mut checksums);
        assert_eq!(checksums.keys().collect::<Vec<_>>(), [program]);
        assert!(changed_files(&command, &Program::default(), &checksums).is_empty());
        checksums.insert(program.to_string(), "crc32:00000000:0".to_string());
        assert_eq!(
            changed_files(&command, &Program::default(), &checksums),
            [PathBuf::from(program)]
        );
    }

    #[test]
    fn missing_program_has_an_empty_checksum() {
        let mut checksums = Checksums::new();
        record(&["no-such-server".to_string()], &Program::default(), &mut checksums);
        assert_eq!(checksums["no-such-server"], "");
    }
}
