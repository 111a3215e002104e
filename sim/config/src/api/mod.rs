//! Derives operations from API descriptions.
//!
//! `openapi` and `protobuf` read a description into endpoints. `servers` finds the service behind
//! each, `requests` and `links` propose declarations, and `trial` keeps those that work in a
//! running [`System`]. Names only order the proposals: the responses decide.

mod links;
mod openapi;
mod protobuf;
mod read_backs;
mod report;
mod requests;
mod schema;
mod servers;
#[cfg(test)]
mod tests;
mod trial;

pub use protobuf::Protos;
pub use trial::{Stop, Trial};

use crate::programs::{Argument, Declaration};
use serde_json::{Map, Value};

pub type Args = Map<String, Value>;

/// The programs of a scenario while they run without faults.
pub trait System {
    /// Returns the ports on which programs listen, as `KIND:PORT`.
    fn servers(&mut self) -> Vec<String>;
    /// Returns true if a server has a gRPC method. The method itself does not run.
    fn has_method(&mut self, server: &str, method: &str) -> bool;
    /// Sends an operation that has a `server`, and follows redirects.
    fn send(&mut self, operation: &Declaration, args: &Args, has_session: bool) -> Reply;
    /// Ends the session, and returns the operations that begin another.
    fn restart_session(&mut self, has_new_account: bool) -> Vec<String>;
    /// Returns a value of an argument that is no result.
    fn draw(&mut self, argument: &Argument) -> Value;
    fn wait(&mut self, seconds: u64);
    /// Describes how a program has failed, if one has.
    fn failure(&self) -> Option<String>;
}

#[derive(Clone, Debug, Default)]
pub struct Reply {
    /// The status, or 0 if there was no response.
    pub status: u16,
    pub is_success: bool,
    /// The body, as a string unless it is JSON.
    pub body: Value,
    /// The last path segment of `Location`.
    pub location: Option<String>,
    /// The start of the response, or why there was none.
    pub summary: String,
}

/// An operation of a description.
#[derive(Clone, Debug, Default)]
struct Endpoint {
    name: String,
    /// The HTTP method, or an empty string for gRPC.
    method: String,
    /// The path with its `{parameters}`, or `package.Service/Method`.
    path: String,
    server: String,
    parameters: Vec<(Place, Field)>,
    /// The content type and the shape of the body.
    body: Option<(String, Shape)>,
    /// The declared links, as the name of a parameter and the value of its `result`.
    links: Vec<(String, String)>,
    /// Why squall cannot send this operation.
    problem: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Place {
    Path,
    Query,
    Header,
}

#[derive(Clone, Debug)]
struct Field {
    name: String,
    is_required: bool,
    shape: Shape,
}

/// The structure of a valid value.
#[derive(Clone, Debug)]
enum Shape {
    Object(Vec<Field>),
    List(Vec<Shape>),
    Scalar { example: Option<Value>, generated: Argument },
}

impl Shape {
    fn generated(generated: Argument) -> Shape {
        Shape::Scalar { example: None, generated }
    }

    fn constant(value: impl Into<Value>) -> Shape {
        Shape::generated(Argument::Choice(vec![value.into()]))
    }
}

impl Endpoint {
    fn is_grpc(&self) -> bool {
        self.method.is_empty()
    }

    fn line(&self) -> String {
        format!("{} {}", self.method, self.path).trim_start().to_string()
    }
}

/// Converts text to a valid name of an operation or an argument.
fn to_name(text: &str) -> String {
    let words = text.split(|it: char| !it.is_ascii_alphanumeric() && it != '_');
    let name = Vec::from_iter(words.filter(|word| !word.is_empty())).join("-");
    let is_valid = name.starts_with(|it: char| it.is_ascii_alphabetic()) && name != "brace";
    if is_valid { name } else { format!("x{name}") }
}

/// Appends the lowest number, if any, with which `name` is not taken.
fn to_unused(name: &str, is_taken: &dyn Fn(&str) -> bool) -> String {
    let numbered = (2..u32::MAX).map(|number| format!("{name}-{number}"));
    std::iter::once(name.to_string()).chain(numbered).find(|it| !is_taken(it)).unwrap_or_default()
}
