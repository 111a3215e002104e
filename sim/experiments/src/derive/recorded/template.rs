//! Writes a recorded request as a declaration, with a placeholder for each value that varies.

use super::Entry;
use super::bindings::Binding;
use super::request::{Body, Node, Place};
use super::selection::is_local;
use super::words::split_for_suffix;
use crate::derive::serialization::{Part, encode_template, join_parts, with_boundary};
use serde_json::Value;
use squall_config::api::{JSON, MULTIPART};
use squall_config::programs::{ACCOUNT, Config, Declaration, expand, percent_encode, plain_text};
use std::collections::BTreeMap;

/// Escapes the braces of a text that would otherwise form placeholders.
pub(super) fn escape_braces(text: &str) -> String {
    expand(text, &mut |name| format!("{{brace}}{name}}}"))
}

fn escape_json(text: &str) -> String {
    let quoted = Value::from(text).to_string();
    escape_braces(&quoted[1..quoted.len() - 1])
}

/// Keeps the delimiters that a segment may have, since a router may not decode them.
pub(super) fn escape_segment(text: &str) -> String {
    let escape = |own: char| {
        if "!$&'()*+,;=:@".contains(own) {
            own.to_string()
        } else {
            percent_encode(&own.to_string())
        }
    };
    text.chars().map(escape).collect()
}

/// The fields that a body keeps, and the other value that one of them gets.
pub(super) struct Edit {
    pub(super) kept: Vec<usize>,
    pub(super) replaced: Option<(usize, Value)>,
}

pub(super) struct Template<'a> {
    pub(super) entry: &'a Entry,
    pub(super) bindings: &'a [Binding],
    /// For each binding, the name of its placeholder, or `None` for the recorded text.
    pub(super) placeholders: &'a [Option<String>],
    /// The texts that identify the account, if each run signs up a new one.
    pub(super) identities: &'a [String],
    pub(super) edit: Option<&'a Edit>,
}

impl Template<'_> {
    /// Returns a declaration without arguments.
    pub(super) fn write(&self, config: &Config) -> Declaration {
        let Entry { exchange, request, .. } = self.entry;
        let mut target = String::new();
        for index in 0..request.list(Place::Path).count() {
            target.extend(["/", &self.write_field(index, escape_segment)]);
        }
        if !request.query.is_empty() {
            target.extend(["?", &self.write_pairs(&request.query)]);
        }
        let mut declaration = Declaration {
            http: Some(format!("{} {target}", exchange.method)),
            headers: self.write_headers(config),
            body: self.write_body(),
            ..Declaration::default()
        };
        if exchange.redirect().is_some() {
            declaration.succeeds = vec![exchange.status];
            declaration.fails.extend(request.is_form().then_some(200));
        }
        declaration
    }

    fn write_headers(&self, config: &Config) -> BTreeMap<String, String> {
        let (Entry { exchange, request, .. }, mut headers) = (self.entry, BTreeMap::new());
        for (index, field) in request.fields.iter().enumerate() {
            let is_dropped = |own: &Binding| own.field == index && own.origins.is_empty();
            if field.place == Place::Header && !self.bindings.iter().any(is_dropped) {
                headers.insert(field.name.clone(), self.write_field(index, escape_braces));
            }
        }
        let content_type = match request.body {
            Body::Empty => None,
            Body::Multipart(_) => Some(with_boundary(MULTIPART)),
            _ => exchange.headers.get("content-type").filter(|own| *own != JSON).map(escape_braces),
        };
        headers.extend(content_type.map(|own| ("Content-Type".to_string(), own)));
        // A service may check both against its settings, which are those of the recording only if
        // that was local.
        let is_local = is_local(exchange.host(), config) || self.entry.is_simulated(config);
        if is_local {
            headers.insert("Host".to_string(), escape_braces(&exchange.authority));
        }
        if let Some(origin) = exchange.headers.get("origin") {
            let origin = if is_local { escape_braces(origin) } else { "http://localhost".into() };
            headers.insert("Origin".to_string(), origin);
        }
        headers
    }

    pub(super) fn write_body(&self) -> Option<String> {
        Some(match &self.entry.request.body {
            Body::Empty => return None,
            Body::Json(node) => self.write_json(node),
            Body::Form(pairs) => self.write_pairs(pairs),
            Body::Whole(field) => self.write_field(*field, escape_braces),
            Body::Multipart(parts) => {
                let kept = parts.iter().filter(|part| self.is_kept(&part.content));
                let written = kept.map(|part| Part {
                    file_name: part.file_name.map(|own| self.write_field(own, escape_braces)),
                    content_type: part.content_type.as_deref().map(escape_braces),
                    content: match &part.content {
                        Node::Field(field) => self.write_field(*field, escape_braces),
                        json => self.write_json(json),
                    },
                    name: part.name.clone(),
                });
                join_parts(written.collect())
            }
        })
    }

    /// Returns true unless an edit omits all fields of the body that are inside `node`.
    fn is_kept(&self, node: &Node) -> bool {
        let Some(edit) = self.edit else { return true };
        match node {
            Node::Field(index) => edit.kept.contains(index),
            Node::Object(members) => members.iter().any(|(_, member)| self.is_kept(member)),
            Node::List(items) => items.iter().any(|item| self.is_kept(item)),
        }
    }

    fn write_pairs(&self, pairs: &[(String, Node)]) -> String {
        let write_pair = |(name, node): &(String, Node)| {
            let value = match node {
                Node::Field(field) => self.write_field(*field, percent_encode),
                json => encode_template(&self.write_json(json)),
            };
            format!("{}={value}", percent_encode(name))
        };
        let kept = pairs.iter().filter(|(_, node)| self.is_kept(node));
        Vec::from_iter(kept.map(write_pair)).join("&")
    }

    fn write_json(&self, node: &Node) -> String {
        match node {
            Node::Object(members) => {
                let kept = members.iter().filter(|(_, member)| self.is_kept(member));
                let write = |(key, member): &(String, Node)| {
                    format!("\"{}\": {}", escape_json(key), self.write_json(member))
                };
                format!("{{{}}}", Vec::from_iter(kept.map(write)).join(", "))
            }
            Node::List(items) => {
                let whole = Template { edit: None, ..*self };
                let items = Vec::from_iter(items.iter().map(|item| whole.write_json(item)));
                format!("[{}]", items.join(", "))
            }
            Node::Field(index) if self.entry.request.fields[*index].value.is_string() => {
                format!("\"{}\"", self.write_field(*index, escape_json))
            }
            Node::Field(index) => self.write_field(*index, escape_braces),
        }
    }

    fn write_field(&self, index: usize, escape: fn(&str) -> String) -> String {
        let text = &self.entry.request.fields[index].text;
        let replaced = self.edit.and_then(|edit| edit.replaced.as_ref());
        if let Some((_, value)) = replaced.filter(|(field, _)| *field == index) {
            return escape(&plain_text(value));
        } else if self.identities.contains(text) {
            let (start, end) = split_for_suffix(text);
            return format!("{}{{{ACCOUNT}}}{}", escape(start), escape(end));
        }
        let (mut written, mut position) = (String::new(), 0);
        for (binding, placeholder) in self.bindings.iter().zip(self.placeholders) {
            if let Some(name) = placeholder.as_ref().filter(|_| binding.field == index) {
                let range = binding.range.clone().unwrap_or(0..text.len());
                written += &format!("{}{{{name}}}", escape(&text[position..range.start]));
                position = range.end;
            }
        }
        written + &escape(&text[position..])
    }
}
