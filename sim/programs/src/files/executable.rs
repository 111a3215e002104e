//! Finds programs and scripts on the host, and checks that they can be executed.

use super::needs;
use super::project::{self, host_path};
use crate::config::Program;
pub(crate) use crate::config::build::has_script_extension;
use squall::engine::subject::PlanError;
use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::{Path, PathBuf};

/// The `PATH` of every node.
const SEARCH_PATH: [&str; 6] =
    ["/usr/local/sbin", "/usr/local/bin", "/usr/sbin", "/usr/bin", "/sbin", "/bin"];

/// Common programs and their Debian packages.
const PACKAGES: [(&str, &str); 10] = [
    ("etcd", "etcd-server"),
    ("haproxy", "haproxy"),
    ("java", "default-jre-headless"),
    ("memcached", "memcached"),
    ("nginx", "nginx"),
    ("node", "nodejs"),
    ("python3", "python3"),
    ("redis-sentinel", "redis-sentinel"),
    ("redis-server", "redis-server"),
    ("valkey-server", "valkey-server"),
];

/// Finds the executable `program`, which is either a path or a name in the nodes' `PATH`.
pub(crate) fn locate(program: &str) -> Option<PathBuf> {
    if program.contains('/') {
        return Some(PathBuf::from(program)).filter(|path| host_path(path).is_file());
    }
    let mut candidates = SEARCH_PATH.iter().map(|directory| Path::new(directory).join(program));
    candidates.find(|path| host_path(path).is_file())
}

/// Returns `path` itself, or the path below `scenario_dir` if the file exists only there.
pub(crate) fn resolve_path(path: &str, scenario_dir: &Path) -> PathBuf {
    let beside = scenario_dir.join(path);
    if !host_path(path).exists() && host_path(&beside).exists() { beside } else { path.into() }
}

/// Returns the absolute path of `program` on the user's `PATH`, or `None` if `program` is a path or
/// the nodes' `PATH` already has it.
#[expect(clippy::disallowed_methods, reason = "the result goes into the plan, before any run")]
pub(crate) fn locate_on_user_path(program: &str) -> Option<String> {
    if program.contains('/') || locate(program).is_some() {
        return None;
    }
    let directories = match project::archive() {
        Some(archive) => archive.search_path.clone(),
        None => std::env::split_paths(&std::env::var_os("PATH")?).collect(),
    };
    let mut candidates = directories.iter().map(|it| it.join(program));
    let path = candidates.find(|it| host_path(it).is_file() && is_executable(&host_path(it)))?;
    Some(std::path::absolute(path).ok()?.to_string_lossy().into_owned())
}

/// Returns `words` with the executable and any host scripts resolved to the paths stored in a plan.
/// Executables in the nodes' `PATH`, and files that `program` puts on the node, are left unchanged.
pub(crate) fn resolve_command(
    words: &[String],
    program: &Program,
    scenario_dir: &Path,
) -> Vec<String> {
    let is_host_script = |word: &str| {
        program.working_dir.is_none()
            && has_script_extension(word)
            && (host_path(word).is_file() || host_path(scenario_dir.join(word)).is_file())
    };
    let mut command = words.to_vec();
    if program.has_image() {
        return command;
    }
    for (index, word) in command.iter_mut().enumerate() {
        if needs::has_placeholder(word) || word.starts_with('/') {
            continue;
        }
        if index == 0 && !word.contains('/') {
            if let Some(path) = locate_on_user_path(word) {
                *word = path;
            }
        } else if (index == 0 || is_host_script(word))
            && !crate::files::copy::provides(program, word)
        {
            *word = project::plan_path(&resolve_path(word, scenario_dir));
        }
    }
    command
}

/// Returns true if the executable `word` is on the node's disk or in its image, not on the host.
pub(crate) fn is_on_node(word: &str, program: &Program) -> bool {
    program.has_image()
        || word.contains('/') && crate::files::copy::provides(program, word)
        || word.starts_with("/srv/") && locate(word).is_none()
}

pub(crate) fn check_installed(program: &str) -> Result<(), PlanError> {
    let program = &project::real_word(program);
    let message = match locate(program).map(host_path) {
        None => describe_missing(program),
        Some(path) if !is_executable(&path) => {
            format!("{program} is not executable; run `chmod +x {}`", path.display())
        }
        Some(path) if has_crlf_shebang(&path) => {
            format!("{program}:1: the `#!` line ends with CRLF, which Linux cannot run; use LF")
        }
        Some(_) => return Ok(()),
    };
    Err(PlanError(message))
}

fn describe_missing(program: &str) -> String {
    if program.contains('/') {
        return format!("there is no program {program}");
    }
    match PACKAGES.iter().find(|(name, _)| *name == program) {
        Some((_, package)) => {
            format!("{program} is not installed; on Debian: apt-get install {package}")
        }
        None => {
            let directories = SEARCH_PATH.join(", ");
            format!("{program} is not installed: it is in none of {directories}, nor on your PATH")
        }
    }
}

#[cfg(unix)]
pub(crate) fn is_executable(file: &Path) -> bool {
    use std::os::unix::fs::PermissionsExt;
    file.metadata().is_ok_and(|metadata| metadata.permissions().mode() & 0o111 != 0)
}

#[cfg(not(unix))]
pub(crate) fn is_executable(_: &Path) -> bool {
    true
}

fn has_crlf_shebang(file: &Path) -> bool {
    let mut line = Vec::new();
    let read = File::open(file)
        .and_then(|file| BufReader::new(file.take(256)).read_until(b'\n', &mut line));
    read.is_ok() && line.starts_with(b"#!") && line.ends_with(b"\r\n")
}
