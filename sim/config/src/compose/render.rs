//! Formats a tree as TOML, and records where each line comes from.

use crate::toml::{format_key as key, quote};
use crate::yaml::{Location, Node, Value};

/// The tables under a program that are written as dotted keys, such as `environment.NAME = ...`.
const DOTTED_TABLES: [&str; 4] = ["environment", "copy", "mounts", "files"];

#[derive(Debug, Default)]
pub(super) struct Toml {
    pub(super) text: String,
    /// The place in a Compose file of each line of `text`.
    pub(super) origins: Vec<Location>,
}

/// Formats `root`. Each comment is paired with the dotted path of the key that it explains.
pub(super) fn render(root: &Node, comments: &[(String, String)]) -> Toml {
    let mut writer = Writer { toml: Toml::default(), comments };
    writer.write_table(root, &[]);
    writer.toml
}

struct Writer<'a> {
    toml: Toml,
    comments: &'a [(String, String)],
}

impl Writer<'_> {
    fn write_line(&mut self, line: &str, node: &Node) {
        self.toml.text.extend([line, "\n"]);
        self.toml.origins.push(node.at.clone());
    }

    fn write_comment(&mut self, path: &[&str], node: &Node) {
        let path = path.join(".");
        for (_, text) in self.comments.iter().filter(|(other, _)| *other == path) {
            self.write_line(&comment(text), node);
        }
    }

    fn write_table(&mut self, table: &Node, path: &[&str]) {
        let mut sections = Vec::new();
        for (name, node) in table.entries() {
            let path = [path, &[name.as_str()]].concat();
            match (&node.value, path.as_slice()) {
                (Value::Null, _) => {}
                (
                    Value::Map(_),
                    [_]
                    | ["config", "programs" | "operations"]
                    | ["config", "programs" | "operations", _],
                ) => {
                    sections.push((path, node, false));
                }
                (Value::List(items), [_] | [_, _]) if has_only_tables(items) => {
                    sections.extend(items.iter().map(|item| (path.clone(), item, true)));
                }
                (Value::Map(_), ["config", "programs", _, name])
                    if DOTTED_TABLES.contains(name) =>
                {
                    for (entry, node) in present_entries(node) {
                        self.write_line(&format!("{name}.{} = {}", key(entry), inline(node)), node);
                    }
                }
                _ => {
                    self.write_comment(&path, node);
                    self.write_line(&format!("{} = {}", key(name), inline(node)), node);
                }
            }
        }
        for (path, node, is_item) in sections {
            if path != ["config", "programs"] {
                let name = path.iter().map(|name| key(name)).collect::<Vec<_>>().join(".");
                let header = if is_item { format!("[[{name}]]") } else { format!("[{name}]") };
                self.write_line("", node);
                self.write_line(&header, node);
                self.write_comment(&path, node);
            }
            self.write_table(node, &path);
        }
    }
}

fn has_only_tables(items: &[Node]) -> bool {
    !items.is_empty() && items.iter().all(|item| matches!(item.value, Value::Map(_)))
}

/// TOML has no null, so an entry without a value is left out.
fn present_entries(node: &Node) -> impl Iterator<Item = &(String, Node)> {
    node.entries().iter().filter(|(_, node)| !matches!(node.value, Value::Null))
}

fn inline(node: &Node) -> String {
    match &node.value {
        Value::Text(text) => quote(text),
        Value::Literal(text) => text.clone(),
        Value::List(items) => {
            format!("[{}]", items.iter().map(inline).collect::<Vec<_>>().join(", "))
        }
        Value::Null | Value::Map(_) => {
            let format =
                |(name, node): &(String, Node)| format!("{} = {}", key(name), inline(node));
            let entries: Vec<String> = present_entries(node).map(format).collect();
            if entries.is_empty() { "{}".into() } else { format!("{{ {} }}", entries.join(", ")) }
        }
    }
}

pub fn comment(text: &str) -> String {
    format!("# {}", text.replace(char::is_control, " "))
}
