//! Merges the definitions from override files, `include` and `extends`.
//!
//! Keys that have a short and a long syntax are first converted to the long one, and their paths
//! are made relative to the project directory.

use super::ComposeError;
use super::volumes;
use crate::yaml::{Node, Value};
use std::collections::BTreeMap;
use std::path::{Component, Path, PathBuf};

/// Converts the paths of one file into paths that are relative to the project directory.
#[derive(Clone, Copy)]
pub(super) struct PathBase<'a> {
    /// The project directory, as an absolute path.
    pub(super) project: &'a Path,
    /// The directory to which the file's paths refer, relative to the project directory.
    pub(super) dir: &'a Path,
}

impl PathBase<'_> {
    /// An absolute path outside the project stays absolute.
    pub(super) fn resolve(self, path: &str) -> String {
        if path.starts_with('~') || path.contains("://") || volumes::has_drive_letter(path) {
            return path.to_string();
        }
        let path = clean(&self.dir.join(path.replace('\\', "/")));
        let path = path.strip_prefix(self.project).unwrap_or(&path).to_string_lossy();
        if path.is_empty() { ".".to_string() } else { path.into_owned() }
    }

    /// Resolves the path under `key` of a mapping, if it has one.
    pub(super) fn resolve_key(self, node: &mut Node, key: &str) {
        if let Some(Node { value: Value::Text(path), .. }) = node.get_mut(key) {
            *path = self.resolve(path);
        }
    }
}

/// Removes `.` and `..` from a path, without following symbolic links.
pub(super) fn clean(path: &Path) -> PathBuf {
    let mut cleaned = PathBuf::new();
    for component in path.components().filter(|it| *it != Component::CurDir) {
        if component == Component::ParentDir && cleaned.file_name().is_some() {
            cleaned.pop();
        } else {
            cleaned.push(component);
        }
    }
    cleaned
}

/// Converts the keys of a service to their long syntax.
pub(super) fn normalize_service(
    service: &mut Node,
    base: PathBase<'_>,
) -> Result<(), ComposeError> {
    for (key, node) in service.entries_mut() {
        if matches!(node.value, Value::Null) {
            continue;
        }
        match key.as_str() {
            "environment" => normalize_environment(node)?,
            "depends_on" => {
                names_to_map(node, |it| it.with_text("service_started").under("condition"))?;
            }
            "networks" => names_to_map(node, |it| it.with(Value::Null))?,
            "build" => {
                expand_text(node, "context");
                base.resolve_key(node, "context");
            }
            "env_file" => {
                for file in items_of(node)? {
                    expand_text(file, "path");
                    base.resolve_key(file, "path");
                }
            }
            "volumes" => {
                items_of(node)?.iter_mut().try_for_each(|it| volumes::normalize(it, base))?;
            }
            "configs" | "secrets" => {
                items_of(node)?.iter_mut().for_each(|it| expand_text(it, "source"));
            }
            "tmpfs" => drop(items_of(node)?),
            _ => {}
        }
    }
    Ok(())
}

/// If `node` is a string, replaces it with the mapping `{key: string}`.
pub(super) fn expand_text(node: &mut Node, key: &str) {
    if let Value::Text(text) = &node.value {
        node.value = node.with_text(text).under(key).value;
    }
}

fn items_of(node: &mut Node) -> Result<&mut [Node], ComposeError> {
    node.value = Value::List(node.with(node.value.clone()).into_list()?);
    Ok(if let Value::List(items) = &mut node.value { items } else { &mut [] })
}

/// Replaces `node` with a mapping of `entries`. If a key is repeated, its last value wins.
fn replace_by_map(node: &mut Node, entries: Vec<(String, Node)>) {
    node.value = Value::Map(Vec::new());
    node.extend(entries, &|_, old, new| *old = new);
}

fn names_to_map(node: &mut Node, options: fn(&Node) -> Node) -> Result<(), ComposeError> {
    if !matches!(node.value, Value::Map(_)) {
        let mut entries = Vec::new();
        for item in items_of(node)? {
            entries.push((item.text()?.to_string(), options(item)));
        }
        replace_by_map(node, entries);
    }
    Ok(())
}

fn normalize_environment(node: &mut Node) -> Result<(), ComposeError> {
    let items = match &node.value {
        Value::Map(_) => return Ok(()),
        Value::List(items) => items,
        _ => return Err(node.expected("a mapping or a list of `NAME=value`")),
    };
    let mut entries = Vec::new();
    for item in items {
        match item.text().map(|text| (text, text.split_once('='))) {
            Ok(("", _) | (_, Some(("", _)))) | Err(_) => return Err(item.expected("`NAME=value`")),
            Ok((_, Some((name, value)))) => entries.push((name.to_string(), item.with_text(value))),
            Ok((name, None)) => entries.push((name.to_string(), item.with(Value::Null))),
        }
    }
    replace_by_map(node, entries);
    Ok(())
}

/// Merges `other` into `base`. Both are values of the mapping key `key`.
pub(super) fn merge(base: &mut Node, other: Node, key: &str) {
    if other.replaces {
        *base = other;
        return;
    }
    match (&mut base.value, other.value) {
        (_, Value::Null) => {}
        (Value::Map(_), Value::Map(entries)) => {
            base.extend(entries, &|name, old, new| {
                if key == "environment" {
                    *old = new;
                } else {
                    merge(old, new, name);
                }
            });
        }
        (Value::List(items), Value::List(others))
            if !["command", "entrypoint", "test"].contains(&key) =>
        {
            let mut indices = BTreeMap::new();
            let mut first_index = |item: &Node, index: usize| {
                identify(item, key)
                    .map_or(index, |it| *indices.entry(it.to_string()).or_insert(index))
            };
            for (index, item) in items.iter().enumerate() {
                first_index(item, index);
            }
            for item in others {
                let index = first_index(&item, items.len());
                match items.get_mut(index) {
                    Some(old) => *old = item,
                    None => items.push(item),
                }
            }
        }
        (_, value) => *base = Node { at: other.at, value, replaces: false },
    }
}

/// Returns the text that matches a list item with its override, such as a volume's target.
fn identify<'n>(item: &'n Node, key: &str) -> Option<&'n str> {
    let node = match key {
        "volumes" | "configs" | "secrets" => item.get("target").or(item.get("source"))?,
        _ => item,
    };
    node.text().ok()
}

/// Removes the keys that are tagged `!reset`, and all tags.
pub(super) fn apply_resets(node: &mut Node) {
    node.replaces = false;
    if let Value::Map(entries) = &mut node.value {
        entries.retain(|(_, it)| !(it.replaces && matches!(it.value, Value::Null)));
        entries.iter_mut().for_each(|(_, it)| apply_resets(it));
    }
}
