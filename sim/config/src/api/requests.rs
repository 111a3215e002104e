//! Writes an endpoint as a declaration, in which each scalar is an argument that can be overridden.

use super::links::id_stem;
use super::schema::generate_text;
use super::{Endpoint, Field, Place, Shape, to_name, to_unused};
use crate::programs::{Argument, Declaration, percent_encode};
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) const FORM: &str = "application/x-www-form-urlencoded";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Values {
    Examples,
    /// Examples of texts get a unique part, unless they look like a code such as `EUR` or a date.
    UniqueExamples,
    Generated,
}

/// Which optional fields a request has. Linked and overridden fields are always there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Optional {
    /// The fields of the body, except for ids.
    Body,
    /// The scalars of the body's top level, except for ids.
    Scalars,
    None,
    /// Also ids and query parameters.
    All,
}

/// The ways to fill a request, in the order in which they are tried.
pub(super) const STYLES: [(Values, Optional); 8] = [
    (Values::Examples, Optional::Body),
    (Values::UniqueExamples, Optional::Body),
    (Values::UniqueExamples, Optional::Scalars),
    (Values::UniqueExamples, Optional::None),
    (Values::Examples, Optional::All),
    (Values::Generated, Optional::Body),
    (Values::Generated, Optional::None),
    (Values::Generated, Optional::All),
];

pub(super) struct Writer<'a> {
    pub(super) style: (Values, Optional),
    /// The arguments that are linked or overridden, by name.
    pub(super) fixed: &'a BTreeMap<String, Argument>,
    /// The names of the values that the session captures, which need no argument.
    pub(super) captured: &'a [String],
    pub(super) args: BTreeMap<String, Argument>,
}

/// Splits a path into pairs of the text before a parameter and its name, and the remaining text.
pub(super) fn split_path(mut path: &str) -> (Vec<(&str, &str)>, &str) {
    let mut parts = Vec::new();
    while let Some((before, rest)) = path.split_once('{')
        && let Some((name, after)) = rest.split_once('}')
    {
        parts.push((before, name));
        path = after;
    }
    (parts, path)
}

impl Field {
    /// Returns the names of the arguments in this field.
    pub(super) fn names(&self) -> Vec<String> {
        self.shape.names(&self.name)
    }
}

impl Shape {
    pub(super) fn names(&self, own: &str) -> Vec<String> {
        match self {
            Shape::Object(fields) => fields.iter().flat_map(Field::names).collect(),
            Shape::List(items) => items.iter().flat_map(|it| it.names(own)).collect(),
            Shape::Scalar { .. } => vec![to_name(own)],
        }
    }
}

impl Writer<'_> {
    pub(super) fn write(mut self, endpoint: &Endpoint) -> Declaration {
        let mut declaration = Declaration {
            derived: true,
            server: Some(endpoint.server.clone()),
            ..Declaration::default()
        };
        let in_place =
            |place| endpoint.parameters.iter().filter(move |it| it.0 == place).map(|it| &it.1);
        let ((parameters, end), mut line) =
            (split_path(&endpoint.path), format!("{} ", endpoint.method));
        for (before, name) in parameters {
            let undeclared = Shape::generated(generate_text(name, "", 0, u64::MAX));
            let shape = in_place(Place::Path)
                .find(|it| it.name == name)
                .map_or(&undeclared, |it| &it.shape);
            line += &format!("{before}{}", self.write_plain(name, shape));
        }
        let query = self.write_pairs(in_place(Place::Query), false);
        line += &format!("{end}{}{query}", if query.is_empty() { "" } else { "?" });
        for Field { name, shape, .. } in in_place(Place::Header) {
            declaration.headers.insert(name.clone(), self.write_plain(name, shape));
        }
        if let Some((kind, shape)) = &endpoint.body {
            declaration.body = Some(match shape {
                Shape::Object(fields) if kind.starts_with(FORM) => {
                    self.write_pairs(fields.iter(), true)
                }
                _ if kind.starts_with("text/plain") => self.write_plain("body", shape),
                _ => self.write_json("body", shape),
            });
            if !kind.is_empty() && kind != "application/json" {
                declaration.headers.insert("Content-Type".to_string(), kind.clone());
            }
        }
        if endpoint.is_grpc() {
            declaration.grpc = Some(endpoint.path.clone());
        } else {
            declaration.http = Some(line);
        }
        Declaration { args: self.args, ..declaration }
    }

    fn includes(&self, field: &Field, is_in_body: bool) -> bool {
        let is_plain = is_in_body && id_stem(&field.name).is_none();
        let is_wanted = match self.style.1 {
            Optional::Body => is_plain,
            Optional::Scalars => is_plain && matches!(field.shape, Shape::Scalar { .. }),
            Optional::None => false,
            Optional::All => true,
        };
        is_wanted
            || field.is_required
            || field
                .names()
                .iter()
                .any(|it| self.fixed.contains_key(it) || is_in_body && self.captured.contains(it))
    }

    fn write_pairs<'f>(
        &mut self,
        fields: impl Iterator<Item = &'f Field>,
        is_body: bool,
    ) -> String {
        let fields = Vec::from_iter(fields.filter(|it| self.includes(it, is_body)));
        let pairs = fields.iter().map(|it| {
            format!("{}={}", percent_encode(&it.name), self.write_plain(&it.name, &it.shape))
        });
        Vec::from_iter(pairs).join("&")
    }

    /// Writes a value outside JSON. Of a list or an object, that is its first scalar.
    fn write_plain(&mut self, name: &str, shape: &Shape) -> String {
        match shape {
            Shape::Object(fields) => {
                fields.first().map(|it| self.write_plain(&it.name, &it.shape)).unwrap_or_default()
            }
            Shape::List(items) => {
                items.first().map(|it| self.write_plain(name, it)).unwrap_or_default()
            }
            Shape::Scalar { .. } => self.write_json(name, shape).trim_matches('"').to_string(),
        }
    }

    fn write_json(&mut self, name: &str, shape: &Shape) -> String {
        match shape {
            Shape::Object(fields) => {
                let fields = Vec::from_iter(fields.iter().filter(|it| self.includes(it, true)));
                let members = fields.iter().map(|Field { name, shape, .. }| {
                    format!(
                        "{}: {}",
                        Value::from(name.replace('{', "{brace}")),
                        self.write_json(name, shape)
                    )
                });
                format!("{{{}}}", Vec::from_iter(members).join(", "))
            }
            Shape::List(items) => format!(
                "[{}]",
                Vec::from_iter(items.iter().map(|it| self.write_json(name, it))).join(", ")
            ),
            Shape::Scalar { example, generated } => {
                self.write_scalar(&to_name(name), self.choose(example.as_ref(), generated))
            }
        }
    }

    fn choose(&self, example: Option<&Value>, generated: &Argument) -> Argument {
        let Some(example) = example.filter(|_| self.style.0 != Values::Generated) else {
            return generated.clone();
        };
        let text = example.as_str().unwrap_or_default();
        match generated {
            Argument::Text(pattern)
                if self.style.0 == Values::UniqueExamples && text.contains(char::is_lowercase) =>
            {
                let (start, end) = text.split_at(text.find('@').unwrap_or(text.len()));
                let is_extensible = pattern != "{uuid}" && !text.contains('{');
                Argument::Text(if is_extensible {
                    format!("{start}{{letters}}{end}")
                } else {
                    pattern.clone()
                })
            }
            _ => Argument::Choice(vec![example.clone()]),
        }
    }

    fn write_scalar(&mut self, name: &str, own: Argument) -> String {
        let argument = self.fixed.get(name).unwrap_or(&own).clone();
        let is_text = match (&argument, &own) {
            (Argument::Choice(values), _) | (_, Argument::Choice(values)) => {
                values.iter().all(Value::is_string)
            }
            _ => true,
        };
        let name = to_unused(name, &|it| self.args.get(it).is_some_and(|other| *other != argument));
        if self.fixed.contains_key(&name) || !self.captured.contains(&name) {
            self.args.insert(name.clone(), argument);
        }
        if is_text { format!("\"{{{name}}}\"") } else { format!("{{{name}}}") }
    }
}
