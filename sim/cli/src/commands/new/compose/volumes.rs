//! Translates volumes into entries of the node's directory, and paths that refer to them.

use super::source::{Location, Remarks};
use super::yaml::{Fields, Node, Value};
use crate::host::exit::CliError;
use std::path::Path;

/// A file or directory that is mounted into the container.
#[derive(Debug)]
pub(super) struct Mount {
    pub(super) at: Location,
    /// What to copy, relative to the scenario. `None` for a directory that starts empty.
    pub(super) source: Option<String>,
    /// The path in the container.
    pub(super) target: String,
    /// The name in the node's directory.
    pub(super) name: String,
}

impl Mount {
    pub(super) fn node_path(&self) -> String {
        format!("/srv/{}", self.name)
    }

    /// If `text` starts with the target or a path below it, returns what follows the target.
    pub(super) fn strip_target<'t>(&self, text: &'t str) -> Option<&'t str> {
        text.strip_prefix(&self.target).filter(|rest| !rest.starts_with(is_name_char))
    }
}

fn is_name_char(c: char) -> bool {
    c.is_alphanumeric() || "._-".contains(c)
}

/// Reads `volumes`. The result has the longest targets first, since those hide the others.
pub(super) fn read(
    fields: &mut Fields,
    dir: &Path,
    remarks: &mut Remarks,
) -> Result<Vec<Mount>, CliError> {
    let (mut mounts, path) = (Vec::<Mount>::new(), fields.path_of("volumes"));
    for node in fields.take_list("volumes")? {
        let at = node.at.clone();
        let (mut source, target) = read_source_and_target(node, &path, remarks)?;
        let target = target.trim_end_matches('/').to_string();
        if !target.starts_with('/') {
            return Err(at.error("the target of a volume must be an absolute path below /"));
        }
        if let Some(outside) = source.as_ref().filter(|source| is_absolute(source)) {
            remarks.skip(&at, format!("{path} ({outside} is not relative to the project)"));
            continue;
        }
        if let Some(missing) = source.take_if(|source| !dir.join(source).exists()) {
            remarks.note(&at, format!("{missing} does not exist, so {target} starts empty"));
        }
        let mut name = target.rsplit('/').next().unwrap_or_default().to_string();
        while name.trim_matches('.').is_empty() || mounts.iter().any(|mount| mount.name == name) {
            name.insert(0, '_');
        }
        mounts.push(Mount { at, source, target, name });
    }
    mounts.sort_by_key(|mount| std::cmp::Reverse(mount.target.len()));
    Ok(mounts)
}

fn is_absolute(source: &str) -> bool {
    source.starts_with(['/', '~']) || has_drive_letter(source)
}

fn has_drive_letter(text: &str) -> bool {
    matches!(text.as_bytes(), [letter, b':', b'\\', ..] if letter.is_ascii_alphabetic())
}

/// Returns the source, if this is a bind mount, and the target.
fn read_source_and_target(
    node: Node,
    path: &str,
    remarks: &mut Remarks,
) -> Result<(Option<String>, String), CliError> {
    let relative = |source: &str| {
        if is_absolute(source) {
            return source.to_string();
        }
        let source = source.replace('\\', "/");
        let source = source.trim_end_matches('/');
        source.strip_prefix("./").unwrap_or(source).to_string()
    };
    if let Value::Text(text) = &node.value {
        let start = if has_drive_letter(text) { 2 } else { 0 };
        let Some(colon) = text[start..].find(':') else { return Ok((None, text.clone())) };
        let (source, rest) = (&text[..start + colon], &text[start + colon + 1..]);
        let (target, options) = rest.split_once(':').unwrap_or((rest, "rw"));
        if options != "rw" {
            remarks.skip(&node.at, format!("{path} (the option `{options}`)"));
        }
        let is_bind = source.starts_with('.') || is_absolute(source);
        return Ok((is_bind.then(|| relative(source)), target.to_string()));
    }
    let at = node.at.clone();
    let mut long = node.into_fields(path)?;
    let mut take = |key: &str| match long.take(key) {
        Some(node) => node.text().map(str::to_string),
        None => Err(at.error(format!("the volume has no `{key}`"))),
    };
    let (kind, target, source) = (take("type")?, take("target")?, take("source"));
    if !["bind", "volume"].contains(&kind.as_str()) {
        remarks.skip(&at, format!("{path} (the type `{kind}`)"));
    }
    long.finish(remarks);
    Ok((if kind == "bind" { Some(relative(&source?)) } else { None }, target))
}

/// Replaces the container's paths in `text` by those on the node.
pub(super) fn rewrite_paths(text: &str, mounts: &[Mount]) -> String {
    let (mut result, mut rest) = (String::new(), text);
    while let Some(next) = rest.chars().next() {
        // In `http://app/data`, neither `/app` nor `/data` is a file.
        let before = &text[..text.len() - rest.len()];
        let starts_path =
            before.ends_with("://") || !before.ends_with(|c| is_name_char(c) || c == '/');
        let found = mounts.iter().find_map(|mount| Some((mount, mount.strip_target(rest)?)));
        if starts_path && let Some((mount, after)) = found {
            result += &mount.node_path();
            rest = after;
        } else {
            result.push(next);
            rest = &rest[next.len_utf8()..];
        }
    }
    result
}
