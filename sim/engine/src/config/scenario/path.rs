//! Dotted paths such as `faults.die.at`, which `--set` and `[vary]` use to address a key.
//!
//! Invariant: a resolved path only traverses tables and lists that exist, or tables that
//! [`set_value`] creates.

use super::document::element_name;
use super::error::suggest_fix as suggest;
use super::tree::{self, Entry, PathSegment, SourceLocation, Table, Value, ValueKind};

/// Splits a dotted path into its segments. A segment that contains a dot must be quoted.
///
/// # Errors
/// Returns an error message if the path is not a valid TOML key.
pub(crate) fn split_segments(path: &str) -> Result<Vec<String>, String> {
    let bad = || format!("`{path}` is not a key such as `network.loss` or `faults.cut.at`");
    if path.contains('\n') {
        return Err(bad());
    }
    let tree = tree::parse(&format!("{path} = 0"), 0).map_err(|_| bad())?;
    let mut names = Vec::new();
    let mut value = &tree;
    while let ValueKind::Table(table) = &value.node {
        let [entry] = table.entries.as_slice() else { return Err(bad()) };
        names.push(entry.key.clone());
        value = &entry.value;
    }
    Ok(names)
}

/// Joins segments into a dotted path. This is the inverse of [`split_segments`].
pub(crate) fn join_segments(names: &[String]) -> String {
    let is_bare = |name: &str| {
        let is_bare_char = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
        !name.is_empty() && name.chars().all(is_bare_char)
    };
    let quoted =
        names.iter().map(|name| if is_bare(name) { name.clone() } else { format!("{name:?}") });
    quoted.collect::<Vec<_>>().join(".")
}

/// Resolves the segments in `names` to steps from `root`, looking up list elements by name.
///
/// # Errors
/// Returns a message and an optional suggestion if the path cannot be resolved.
pub(crate) fn resolve_steps(
    root: &Value,
    names: &[String],
) -> Result<Vec<PathSegment>, (String, Option<String>)> {
    let mut steps = Vec::with_capacity(names.len());
    let mut value = Some(root);
    for (depth, name) in names.iter().enumerate() {
        let parent = join_segments(&names[..depth]);
        let step = match value.map(|value| &value.node) {
            Some(ValueKind::List(items)) => {
                PathSegment::Index(find_element_index(&parent, items, name)?)
            }
            None if is_list_path(&parent) => return Err(unknown_element_error(&parent, name, &[])),
            None | Some(ValueKind::Table(_)) => PathSegment::from(name),
            Some(_) => {
                return Err((format!("`{parent}` is not a table; it has no key `{name}`"), None));
            }
        };
        value = value.and_then(|value| value.get_path(std::slice::from_ref(&step)));
        steps.push(step);
    }
    Ok(steps)
}

/// Stores `value` at `steps`. Missing parent tables are created with the given `location`.
///
/// # Errors
/// Returns an error if a parent exists but is not a table.
pub(crate) fn set_value(
    root: &mut Value,
    steps: &[PathSegment],
    location: SourceLocation,
    value: Value,
) -> Result<(), String> {
    let Some((step, rest)) = steps.split_first() else {
        *root = value;
        return Ok(());
    };
    match (&mut root.node, step) {
        (ValueKind::List(items), PathSegment::Index(item)) => {
            set_value(&mut items[*item], rest, location, value)
        }
        (ValueKind::Table(table), PathSegment::Key(key)) if rest.is_empty() => {
            table.insert(Entry { key: key.clone(), location, value });
            Ok(())
        }
        (ValueKind::Table(table), PathSegment::Key(key)) => {
            let empty = || Value { location, node: ValueKind::Table(Table::default()) };
            let absent = || Entry { key: key.clone(), location, value: empty() };
            set_value(table.get_or_insert_with(key, absent), rest, location, value)
        }
        _ => Err("a parent of this key is not a table".to_string()),
    }
}

fn is_list_path(path: &str) -> bool {
    matches!(path, "faults" | "workload.phases")
}

fn find_element_index(
    list: &str,
    items: &[Value],
    name: &str,
) -> Result<usize, (String, Option<String>)> {
    let named = |(index, item): (usize, &Value)| element_name(item.as_table()?, index);
    let known: Vec<Option<String>> = items.iter().enumerate().map(named).collect();
    let found = known.iter().position(|known| known.as_deref() == Some(name));
    found.ok_or_else(|| {
        let known: Vec<&str> = known.iter().flatten().map(String::as_str).collect();
        unknown_element_error(list, name, &known)
    })
}

fn unknown_element_error(list: &str, name: &str, known: &[&str]) -> (String, Option<String>) {
    let noun = match list {
        "faults" => "fault",
        "workload.phases" => "phase",
        _ => "element",
    };
    let help = suggest(name, known).unwrap_or_else(|| "there are none".to_string());
    (format!("unknown {noun} `{name}`"), Some(help))
}
