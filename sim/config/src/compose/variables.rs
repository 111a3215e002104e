//! Interpolates `${VARIABLE}` as Compose does, and reads `.env` files.

use super::ComposeError;
use crate::yaml::{Expansion, Location, Node, Remarks, Value, read_text};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The limit on defaults within defaults.
const MAX_NESTING: usize = 32;

/// The variables of the shell, which take precedence, and those of `.env` files.
#[derive(Clone)]
pub(super) struct Variables<'a> {
    shell: &'a dyn Fn(&str) -> Option<String>,
    from_files: BTreeMap<String, String>,
    /// The bytes that expansion has copied in the whole project. Clones share this counter.
    expansion: Rc<Expansion>,
}

impl<'a> Variables<'a> {
    pub(super) fn new(shell: &'a dyn Fn(&str) -> Option<String>) -> Variables<'a> {
        Variables { shell, from_files: BTreeMap::new(), expansion: Rc::default() }
    }

    /// Adds the variables of `.env` files, except those that are already set.
    pub(super) fn add_defaults(
        &mut self,
        files: &[PathBuf],
        remarks: &mut Remarks,
    ) -> Result<(), ComposeError> {
        let existing = self.from_files.clone();
        for file in files {
            self.from_files.extend(self.read_env_file(file, remarks)?);
            self.from_files.extend(existing.clone());
        }
        Ok(())
    }

    /// Returns a copy of these variables, in which `others` supplies values for unset names.
    pub(super) fn with_fallbacks(&self, others: &BTreeMap<String, String>) -> Variables<'a> {
        let mut from_files = others.clone();
        from_files.extend(self.from_files.clone());
        Variables { shell: self.shell, from_files, expansion: self.expansion.clone() }
    }

    pub(super) fn set(&mut self, name: &str, value: &str) {
        self.from_files.insert(name.to_string(), value.to_string());
    }

    pub(super) fn get(
        &self,
        name: &str,
        at: &Location,
        remarks: &mut Remarks,
    ) -> Result<Option<String>, ComposeError> {
        let from_shell = (self.shell)(name);
        if from_shell.is_some() {
            remarks.shell_variables.push((at.clone(), name.to_string()));
        }
        let value = from_shell.or_else(|| self.from_files.get(name).cloned());
        // Compose's own variables select and name the services.
        if value.is_some() && !name.starts_with("COMPOSE_") {
            remarks.from_host.insert(name.to_string());
        }
        self.expansion.add(value.as_ref().map_or(0, String::len), "variables", at)?;
        Ok(value)
    }

    /// Interpolates every value in the tree. Keys are left alone.
    pub(super) fn interpolate_tree(
        &self,
        node: &mut Node,
        remarks: &mut Remarks,
    ) -> Result<(), ComposeError> {
        match &mut node.value {
            Value::Null | Value::Literal(_) => Ok(()),
            Value::Text(text) => self.interpolate(text, &node.at, remarks).map(|new| *text = new),
            Value::List(items) => {
                items.iter_mut().try_for_each(|item| self.interpolate_tree(item, remarks))
            }
            Value::Map(entries) => {
                entries.iter_mut().try_for_each(|(_, node)| self.interpolate_tree(node, remarks))
            }
        }
    }

    fn interpolate(
        &self,
        mut text: &str,
        at: &Location,
        remarks: &mut Remarks,
    ) -> Result<String, ComposeError> {
        let mut result = String::new();
        while let Some((before, after)) = text.split_once('$') {
            result += before;
            let (name, rest) = split_name(after);
            if let Some(inner) = after.strip_prefix('{') {
                let end = find_closing_brace(inner)
                    .ok_or_else(|| at.error("`${` has no matching `}`; write `$$` for a `$`"))?;
                result += &self.substitute(&inner[..end], at, remarks)?;
                text = &inner[end + 1..];
            } else if name.is_empty() {
                result.push('$');
                text = after.strip_prefix('$').unwrap_or(after);
            } else {
                result += &self.substitute(name, at, remarks)?;
                text = rest;
            }
        }
        Ok(result + text)
    }

    /// Evaluates the text between `${` and `}`.
    fn substitute(
        &self,
        expression: &str,
        at: &Location,
        remarks: &mut Remarks,
    ) -> Result<String, ComposeError> {
        let invalid = || at.error(format!("invalid `${{{expression}}}`; write `$$` for a `$`"));
        let (name, modifier) = split_name(expression);
        if name.is_empty() || modifier == ":" {
            return Err(invalid());
        }
        let mut value = self.get(name, at, remarks)?;
        if modifier.starts_with(':') && value.as_deref() == Some("") {
            value = None;
        }
        let mut operand = modifier.strip_prefix(':').unwrap_or(modifier).chars();
        match (operand.next(), value) {
            (None | Some('-' | '?'), Some(value)) => Ok(value),
            (Some('-'), None) | (Some('+'), Some(_)) => {
                self.interpolate(operand.as_str(), at, remarks)
            }
            (Some('+'), None) => Ok(String::new()),
            (Some('?'), None) => {
                let message = format!("the variable `{name}` is required: {}", operand.as_str());
                Err(at.error(message.trim_end_matches([':', ' '])))
            }
            (None, None) => {
                remarks.note(at, format!("`{name}` is not set, so it is empty"));
                Ok(String::new())
            }
            _ => Err(invalid()),
        }
    }

    /// Reads lines of `NAME=value`. Values may be quoted, and may refer to earlier lines.
    pub(super) fn read_env_file(
        &self,
        path: &Path,
        remarks: &mut Remarks,
    ) -> Result<BTreeMap<String, String>, ComposeError> {
        let (text, start) = (read_text(path)?, Location::start_of(path));
        let (mut scope, mut defined) = (self.clone(), BTreeMap::new());
        let mut lines = text.lines().zip(1..);
        while let Some((line, number)) = lines.next() {
            let (line, at) = (line.trim_start(), start.with_line(number));
            if line.is_empty() || line.starts_with('#') {
                continue;
            }
            let line = line.strip_prefix("export ").unwrap_or(line);
            let assignment = line.split_once(['=', ':']);
            let name = assignment.map_or(line, |(name, _)| name).trim();
            if name.is_empty() || name.contains(char::is_whitespace) {
                return Err(at.error("expected `NAME=value`"));
            }
            let value = match assignment {
                None => scope.get(name, &at, remarks)?,
                Some((_, value)) => {
                    let template = unquote(value, &mut lines.by_ref().map(|(line, _)| line))
                        .ok_or_else(|| at.error(format!("`{name}` has no closing quote")))?;
                    Some(scope.interpolate(&template, &at, remarks)?)
                }
            };
            if let Some(value) = value {
                scope.from_files.insert(name.to_string(), value.clone());
                defined.insert(name.to_string(), value);
            }
        }
        Ok(defined)
    }
}

/// Removes the quotes or the comment of a value, and doubles every literal `$`. A quoted value may
/// continue on `more_lines`.
fn unquote<'t>(value: &'t str, more_lines: &mut impl Iterator<Item = &'t str>) -> Option<String> {
    let mut chars = value.trim_start().chars();
    let Some(quote @ ('"' | '\'')) = chars.next() else {
        return Some(value.split(" #").next().unwrap_or(value).trim().to_string());
    };
    let mut result = String::new();
    loop {
        match chars.next() {
            None => {
                chars = more_lines.next()?.chars();
                result.push('\n');
            }
            Some(c) if c == quote => return Some(result),
            Some('$') if quote == '\'' => result += "$$",
            Some('\\') => {
                let escaped = match (quote, chars.clone().next()) {
                    ('\'', Some('\'')) => "'",
                    ('"', Some('"')) => "\"",
                    ('"', Some('\\')) => "\\",
                    ('"', Some('$')) => "$$",
                    ('"', Some('n')) => "\n",
                    ('"', Some('r')) => "\r",
                    ('"', Some('t')) => "\t",
                    _ => {
                        result.push('\\');
                        continue;
                    }
                };
                result += escaped;
                chars.next();
            }
            Some(c) => result.push(c),
        }
    }
}

/// Splits off the variable name at the start of `text`, which may be empty.
fn split_name(text: &str) -> (&str, &str) {
    if text.starts_with(|c: char| c.is_ascii_digit()) {
        return ("", text);
    }
    let end = text.find(|c: char| !c.is_ascii_alphanumeric() && c != '_');
    text.split_at(end.unwrap_or(text.len()))
}

fn find_closing_brace(text: &str) -> Option<usize> {
    let mut depth = 0;
    for (index, c) in text.char_indices() {
        match c {
            '{' if depth == MAX_NESTING => return None,
            '{' => depth += 1,
            '}' if depth == 0 => return Some(index),
            '}' => depth -= 1,
            _ => {}
        }
    }
    None
}
