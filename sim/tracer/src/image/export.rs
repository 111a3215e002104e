//! Exports a named image with `docker`, `podman` or `skopeo`.

use super::invalid;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

#[derive(Clone, Copy)]
pub(super) enum Tool {
    /// `docker` or `podman`, which export from their local store.
    Engine(&'static str),
    /// Skopeo has no store, and downloads the image.
    Skopeo,
}

/// Returns the tool that has the image, and an id that changes whenever the image does.
pub(super) fn identify(name: &str) -> io::Result<(Tool, String)> {
    let is_allowed = |it: char| it.is_ascii_alphanumeric() || "._-/:@".contains(it);
    if !name.starts_with(|it: char| it.is_ascii_alphanumeric()) || !name.chars().all(is_allowed) {
        return invalid("it is neither a file nor the name of an image");
    }
    let mut failures = Vec::new();
    for engine in ["docker", "podman"] {
        match run(engine, &["image", "inspect", "--format", "{{.Id}}", name]) {
            Ok(id) => return Ok((Tool::Engine(engine), id)),
            Err(error) if error.kind() == ErrorKind::NotFound => {}
            Err(error) => failures.push(error.to_string()),
        }
    }
    if !failures.is_empty() {
        return invalid(format!("{}; pull or build the image first", failures.join("; ")));
    }
    match run("skopeo", &["inspect", "--no-tags", "--format", "{{.Digest}}", &remote(name)]) {
        Err(error) if error.kind() == ErrorKind::NotFound => invalid(
            "there is no such file, and none of docker, podman and skopeo is installed to export \
             an image of that name",
        ),
        result => Ok((Tool::Skopeo, result?)),
    }
}

impl Tool {
    /// Writes an archive of the image into `directory`, and returns its path.
    pub(super) fn export(self, name: &str, directory: &Path) -> io::Result<PathBuf> {
        let path = directory.join("image.tar");
        let file = path.to_string_lossy();
        match self {
            Tool::Engine(engine) => {
                eprintln!("squall: exporting {name} with `{engine} save`");
                run(engine, &["save", "-o", &file, &with_tag(name)])?;
            }
            Tool::Skopeo => {
                eprintln!("squall: downloading {name} with `skopeo copy`");
                run("skopeo", &["copy", &remote(name), &format!("docker-archive:{file}")])?;
            }
        }
        Ok(path)
    }
}

/// Adds the default tag to a name, since `docker save` would otherwise export all of its tags.
fn with_tag(name: &str) -> String {
    let has_tag = name.rsplit('/').next().is_some_and(|last| last.contains(':'));
    let is_id = name.len() >= 12 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    if has_tag || is_id { name.to_owned() } else { format!("{name}:latest") }
}

fn remote(name: &str) -> String {
    format!("docker://{name}")
}

/// Runs a program, and returns its standard output.
fn run(program: &str, arguments: &[&str]) -> io::Result<String> {
    let output = Command::new(program).args(arguments).stdin(Stdio::null()).output()?;
    if !output.status.success() {
        let stderr = String::from_utf8_lossy(&output.stderr);
        let reason = stderr.lines().rfind(|line| !line.trim().is_empty()).unwrap_or("no message");
        return invalid(format!("`{program} {}` failed: {reason}", arguments[0]));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
