//! Reads API descriptions and recordings, from which `squall-experiments` derives operations.

mod bodies;
mod editions;
mod exchange;
mod flat;
mod formats;
pub mod har;
mod messages;
pub mod openapi;
mod page;
mod parameters;
mod patterns;
mod protobuf;
mod references;
mod scalars;
mod schema;
#[cfg(test)]
mod tests;
mod uploads;

pub use exchange::{Exchange, Headers};
pub use formats::Source;
pub use messages::to_mask_path;
pub use page::{Page, Reference};
pub use protobuf::Protos;
pub use scalars::generate_text;
pub use uploads::{DataUrl, generate_file};

use crate::programs::Argument;
use serde_json::Value;
use std::collections::BTreeMap;

pub const JSON: &str = "application/json";
/// The content type of a form.
pub const FORM: &str = "application/x-www-form-urlencoded";
pub const MULTIPART: &str = "multipart/form-data";
pub const BINARY: &str = "application/octet-stream";

#[derive(Debug)]
pub enum Description {
    Http {
        endpoints: Vec<Endpoint>,
        /// The prefixes that the paths may have.
        bases: Vec<String>,
    },
    Grpc(Vec<Endpoint>),
}

impl Description {
    pub fn endpoints(&self) -> &[Endpoint] {
        match self {
            Description::Http { endpoints, .. } | Description::Grpc(endpoints) => endpoints,
        }
    }
}

/// An operation of a description.
#[derive(Clone, Debug, Default)]
pub struct Endpoint {
    pub name: String,
    /// The HTTP method, or an empty string for gRPC.
    pub method: String,
    /// The path with its `{parameters}`, or `package.Service/Method`.
    pub path: String,
    /// The prefix of `path`, if the operation has other `servers` than its description.
    pub base: Option<String>,
    pub server: String,
    pub parameters: Vec<(Place, Field)>,
    /// How the parameters and the fields of a form are written, by place and name. A field of a
    /// form has no place.
    pub serializations: BTreeMap<(Option<Place>, String), Serialization>,
    /// The content type and the shape of the body.
    pub body: Option<(String, Shape)>,
    /// The shapes of the body's other examples, and of the other alternatives of its schema.
    pub other_bodies: Vec<Shape>,
    /// The declared links, as the name of a parameter and the value of its `result`.
    pub links: Vec<(String, String)>,
    /// The parts of the description that the requests lack, each as a short phrase.
    pub dropped: Vec<String>,
    /// Why squall cannot send this operation.
    pub problem: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Place {
    Path,
    Query,
    Header,
    Cookie,
}

/// How a list or an object is written outside JSON: OpenAPI's `style` and `explode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Serialization {
    /// `id=1&id=2` and `a=1&b=2`. In a path or a header, `1,2` and `a=1,b=2`.
    Exploded,
    /// `id=1,2` and `id=a,1,b,2`, with this delimiter.
    Delimited(char),
    /// `id[a]=1&id[b]=2`.
    DeepObject,
    /// `.1,2`, or `.1.2`.
    Label {
        explodes: bool,
    },
    /// `;id=1,2`, or `;id=1;id=2`.
    Matrix {
        explodes: bool,
    },
    Json,
}

#[derive(Clone, Debug, PartialEq)]
pub struct Field {
    pub name: String,
    pub is_required: bool,
    pub shape: Shape,
}

/// The structure of a valid value.
#[derive(Clone, Debug, PartialEq)]
pub enum Shape {
    Object(Vec<Field>),
    List(Vec<Shape>),
    Scalar {
        example: Option<Value>,
        generated: Argument,
        /// The other values that the description allows: of an enum, further examples, further
        /// matches of a pattern, another type of file, and the single fields of a mask.
        alternatives: Vec<Value>,
        kind: ScalarKind,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScalarKind {
    Plain,
    /// A text that may become invalid if it is edited, because of its pattern, format or length.
    Restricted,
    /// One of the values that the description lists.
    Enum,
    /// An upload, whose value is a [`DataUrl`].
    File,
    /// A protobuf `FieldMask`, whose value is a list of [`to_mask_path`]s with commas.
    FieldMask,
}

impl Shape {
    pub fn generated(generated: Argument) -> Shape {
        let kind = ScalarKind::Plain;
        Shape::Scalar { example: None, generated, alternatives: Vec::new(), kind }
    }

    fn constant(value: impl Into<Value>) -> Shape {
        Shape::generated(Argument::Choice(vec![value.into()]))
    }

    /// Returns an enum that prefers the first of its values.
    fn enumeration(mut values: Vec<Value>) -> Shape {
        let alternatives = values.split_off(1);
        let generated = Argument::Choice(values);
        Shape::Scalar { example: None, generated, alternatives, kind: ScalarKind::Enum }
    }

    /// Returns all values of a scalar that are the same in every call.
    fn list_constants(&self) -> Vec<Value> {
        let Shape::Scalar { example, generated, alternatives, .. } = self else {
            return Vec::new();
        };
        let generated = if let Argument::Choice(values) = generated { &values[..] } else { &[] };
        example.iter().chain(generated).chain(alternatives).cloned().collect()
    }

    /// Returns the names of the arguments in a value that is itself named `own`.
    pub fn names(&self, own: &str) -> Vec<String> {
        match self {
            Shape::Object(fields) => fields.iter().flat_map(Field::names).collect(),
            Shape::List(items) => items.iter().flat_map(|item| item.names(own)).collect(),
            Shape::Scalar { .. } => vec![to_name(own)],
        }
    }
}

impl Field {
    /// Returns the names of the arguments in this field.
    pub fn names(&self) -> Vec<String> {
        self.shape.names(&self.name)
    }
}

impl Endpoint {
    const OTHER_BODIES_MAX: usize = 4;

    /// Sets the body, and keeps the first of `others` that differ from it.
    fn set_bodies(&mut self, content_type: &str, body: Shape, others: impl Iterator<Item = Shape>) {
        self.other_bodies.clear();
        for other in others {
            if other != body && !self.other_bodies.contains(&other) {
                self.other_bodies.push(other);
            }
        }
        self.other_bodies.truncate(Endpoint::OTHER_BODIES_MAX);
        self.body = Some((content_type.to_string(), body));
    }

    /// Returns true if the description names no field of the body, so that a server may take any.
    pub fn has_any_fields(&self) -> bool {
        let is_free_form = |shape: &Shape| *shape == Shape::Object(Vec::new());
        !self.is_grpc() && self.body.as_ref().is_none_or(|(_, shape)| is_free_form(shape))
    }

    pub fn is_grpc(&self) -> bool {
        self.method.is_empty()
    }

    pub fn line(&self) -> String {
        format!("{} {}", self.method, self.path).trim_start().to_string()
    }
}

/// Converts text to a valid name of an operation or an argument.
pub fn to_name(text: &str) -> String {
    let words = text.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    let name = Vec::from_iter(words.filter(|word| !word.is_empty())).join("-");
    let is_valid = name.starts_with(|it: char| it.is_ascii_alphabetic()) && name != "brace";
    if is_valid { name } else { format!("x{name}") }
}

/// Appends the lowest number, if any, with which `name` is not taken.
pub fn to_unused(name: &str, is_taken: &dyn Fn(&str) -> bool) -> String {
    let numbered = (2..u32::MAX).map(|number| format!("{name}-{number}"));
    std::iter::once(name.to_string()).chain(numbered).find(|it| !is_taken(it)).unwrap_or_default()
}
