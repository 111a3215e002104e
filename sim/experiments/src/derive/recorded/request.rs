//! Splits a recorded request into its fields.

use super::words::{contains_any, is_one_of};
use serde_json::Value;
use squall_config::api::{Exchange, FORM, JSON, generate_file};
use squall_config::programs::{Argument, is_header_name, percent_decode};
use squall_config::programs::{percent_encode, plain_text, split_pairs};

const BODY_SIZE_MAX: usize = 256 << 10;
/// The largest recorded file that is uploaded again.
const FILE_SIZE_MAX: usize = 16 << 10;
/// The headers that belong to the browser, the connection or a cache, without their hyphens.
const DROPPED_HEADERS: &str = "acceptencoding acceptlanguage baggage cachecontrol connection \
    contentencoding contentlength contenttype cookie dnt expect host ifmodifiedsince ifnonematch \
    keepalive origin pragma priority proxyauthorization proxyconnection purpose range referer \
    sentrytrace te traceparent tracestate transferencoding upgradeinsecurerequests useragent";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Path,
    Query,
    Header,
    Body,
}

/// A segment of the path, or a scalar of the query, the headers or the body.
pub(super) struct Field {
    pub(super) place: Place,
    /// Identifies the field in all requests of one operation.
    pub(super) pointer: String,
    /// The innermost key. For a segment, that is the previous segment.
    pub(super) name: String,
    /// The key of the object that has the field.
    pub(super) parent: String,
    pub(super) depth: usize,
    pub(super) is_in_list: bool,
    pub(super) value: Value,
    /// `value` without quotes.
    pub(super) text: String,
    /// The contents, if the field is a file.
    pub(super) upload: Option<Argument>,
}

/// A value of JSON, in which a scalar is the index of its field.
pub(super) enum Node {
    Field(usize),
    Object(Vec<(String, Node)>),
    List(Vec<Node>),
}

pub(super) struct Part {
    pub(super) name: String,
    pub(super) content_type: Option<String>,
    pub(super) content: Node,
    /// The field with the name of a file.
    pub(super) file_name: Option<usize>,
}

#[derive(Default)]
pub(super) enum Body {
    #[default]
    Empty,
    Json(Node),
    Form(Vec<(String, Node)>),
    Multipart(Vec<Part>),
    /// A text or a file.
    Whole(usize),
}

pub(super) struct GraphQl {
    pub(super) name: String,
    pub(super) document: String,
    pub(super) is_mutation: bool,
}

#[derive(Default)]
pub(super) struct Request {
    /// The segments of the path come first.
    pub(super) fields: Vec<Field>,
    pub(super) query: Vec<(String, Node)>,
    pub(super) body: Body,
    pub(super) graphql: Option<GraphQl>,
    /// Why the request cannot be sent again.
    pub(super) problem: Option<&'static str>,
}

/// Where the next field is.
#[derive(Clone)]
struct Position {
    place: Place,
    pointer: String,
    name: String,
    parent: String,
    depth: usize,
    is_in_list: bool,
}

impl Position {
    fn new(place: Place) -> Position {
        let [pointer, name, parent] = Default::default();
        Position { place, pointer, name, parent, depth: 0, is_in_list: false }
    }

    fn member(&self, name: &str) -> Position {
        let (pointer, parent) = (format!("{}/{name}", self.pointer), self.name.clone());
        Position { pointer, parent, name: name.into(), depth: self.depth + 1, ..*self }
    }

    fn item(&self, index: usize) -> Position {
        Position { pointer: format!("{}/{index}", self.pointer), is_in_list: true, ..self.clone() }
    }
}

/// Returns the value of a parameter of a part's `Content-Disposition`.
fn find_parameter<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    let mut parameters = head.split([';', '\r']).filter_map(|own| own.trim().split_once('='));
    parameters.find(|(own, _)| *own == name).map(|(_, value)| value.trim_matches('"'))
}

fn is_binary(text: &str) -> bool {
    text.contains(|own: char| own == '\u{fffd}' || own.is_control() && !own.is_whitespace())
}

/// Returns a small recorded text as it is, and otherwise a substitute.
fn to_upload(media_type: &str, content: &str) -> Argument {
    if content.is_empty() || content.len() > FILE_SIZE_MAX || is_binary(content) {
        return generate_file(media_type);
    }
    Argument::Choice(vec![format!("data:{media_type},{}", percent_encode(content)).into()])
}

fn parse_container(text: &str) -> Option<Value> {
    text.trim_start().starts_with(['{', '[']).then(|| text.parse().ok())?
}

impl Request {
    pub(super) fn new(exchange: &Exchange) -> Request {
        let (mut request, mut previous) = (Request::default(), String::new());
        for (index, segment) in exchange.path().split('/').skip(1).enumerate() {
            let segment = percent_decode(segment);
            let name = std::mem::replace(&mut previous, segment.clone());
            let position =
                Position { pointer: index.to_string(), name, ..Position::new(Place::Path) };
            request.add_field(position, segment.into());
        }
        let (_, query) = exchange.target.split_once('?').unwrap_or_default();
        request.query = request.add_pairs(Place::Query, query);
        for (name, value) in exchange.headers.iter() {
            let is_dropped = is_one_of(name, DROPPED_HEADERS)
                || name.to_ascii_lowercase().starts_with("sec-")
                || name.eq_ignore_ascii_case("accept") && value == "*/*";
            // A browser lists many alternatives after the type that it wants.
            let value =
                if contains_any(value, "texthtmlapplication") { "text/html" } else { value };
            if is_header_name(name) && !is_dropped {
                request.add_field(Position::new(Place::Header).member(name), value.into());
            }
        }
        request.body = request.add_body(exchange);
        request.graphql = request.find_graphql(exchange);
        request
    }

    fn add_field(&mut self, position: Position, value: Value) -> usize {
        let Position { place, pointer, name, parent, depth, is_in_list } = position;
        let (text, upload) = (plain_text(&value), None);
        self.fields.push(Field {
            place,
            pointer,
            name,
            parent,
            depth,
            is_in_list,
            value,
            text,
            upload,
        });
        self.fields.len() - 1
    }

    fn add_file(&mut self, position: Position, media_type: &str, content: &str) -> usize {
        let index = self.add_field(position, "".into());
        self.fields[index].upload = Some(to_upload(media_type, content));
        index
    }

    fn add_json(&mut self, position: Position, value: Value) -> Node {
        match value {
            Value::Object(members) => {
                let mut nodes = Vec::new();
                for (key, member) in members {
                    let node = self.add_json(position.member(&key), member);
                    nodes.push((key, node));
                }
                Node::Object(nodes)
            }
            Value::Array(items) => {
                let add = |(index, item)| self.add_json(position.item(index), item);
                Node::List(items.into_iter().enumerate().map(add).collect())
            }
            scalar => Node::Field(self.add_field(position, scalar)),
        }
    }

    /// Adds a field of a form, which may have JSON. Repeated names form a list.
    fn add_text(&mut self, place: Place, name: &str, earlier: usize, text: &str) -> Node {
        let member = Position::new(place).member(name);
        let position = if earlier > 0 { member.item(earlier) } else { member };
        self.add_json(position, parse_container(text).unwrap_or_else(|| text.into()))
    }

    fn add_pairs(&mut self, place: Place, text: &str) -> Vec<(String, Node)> {
        let mut pairs: Vec<(String, Node)> = Vec::new();
        for (name, value) in split_pairs(text) {
            let earlier = pairs.iter().filter(|(own, _)| *own == name).count();
            let node = self.add_text(place, &name, earlier, &value);
            pairs.push((name, node));
        }
        pairs
    }

    fn add_parts(&mut self, body: &str, boundary: &str) -> Vec<Part> {
        let mut parts: Vec<Part> = Vec::new();
        for text in body.split(&format!("--{boundary}")).skip(1) {
            let Some((head, content)) = text.split_once("\r\n\r\n") else { continue };
            let content = content.strip_suffix("\r\n").unwrap_or(content);
            let name = find_parameter(head, "name").unwrap_or_default().to_string();
            let mut headers = head.lines().filter_map(|line| line.split_once(':'));
            let header = headers.find(|(own, _)| own.eq_ignore_ascii_case("content-type"));
            let content_type = header.map(|(_, value)| value.trim().to_string());
            let position = Position::new(Place::Body).member(&name);
            let recorded_name = find_parameter(head, "filename");
            let file_name =
                recorded_name.map(|own| self.add_field(position.member("filename"), own.into()));
            let content = if recorded_name.is_some_and(|own| !own.is_empty()) {
                let media_type = content_type.as_deref().unwrap_or_default();
                Node::Field(self.add_file(position, media_type, content))
            } else if content.len() > BODY_SIZE_MAX {
                self.problem = Some("its body is too large");
                continue;
            } else {
                let earlier = parts.iter().filter(|part| part.name == name).count();
                self.add_text(Place::Body, &name, earlier, content)
            };
            parts.push(Part { name, content_type, content, file_name });
        }
        parts
    }

    fn add_body(&mut self, exchange: &Exchange) -> Body {
        let (Exchange { headers, body, .. }, position) = (exchange, Position::new(Place::Body));
        let media_type = headers.media_type();
        let is_text =
            media_type.is_empty() || contains_any(&media_type, "json form text xml graphql");
        if let Some(boundary) = headers.boundary() {
            let parts = self.add_parts(body, boundary);
            if parts.is_empty() {
                self.problem = Some("Playwright omits a body with a file; record it without one");
            }
            return Body::Multipart(parts);
        } else if contains_any(&media_type, "grpc proto") && !media_type.ends_with("json") {
            self.problem = Some("its body is protobuf; add the `.proto` files with `--api`");
            return Body::Empty;
        } else if !is_text && exchange.method != "GET" {
            return Body::Whole(self.add_file(position.member("file"), &media_type, body));
        } else if body.is_empty() {
            let is_missing = headers.get("content-length").is_some_and(|length| length != "0");
            self.problem = is_missing.then_some("the recording lacks its body");
            return Body::Empty;
        } else if body.len() > BODY_SIZE_MAX || is_binary(body) {
            self.problem = Some("its body is too large, compressed or binary");
            return Body::Empty;
        }
        let json = if media_type == JSON { body.parse().ok() } else { parse_container(body) };
        match json {
            Some(json) => Body::Json(self.add_json(position, json)),
            None if media_type == FORM => Body::Form(self.add_pairs(Place::Body, body)),
            None => Body::Whole(self.add_field(position.member("body"), body.as_str().into())),
        }
    }

    fn find_graphql(&self, exchange: &Exchange) -> Option<GraphQl> {
        let find = |name: &str| {
            let mut own = self.fields.iter().filter(|field| field.depth == 1 && field.name == name);
            own.find_map(|field| field.value.as_str())
        };
        let hash = self
            .fields
            .iter()
            .find(|field| field.parent == "persistedQuery" && field.text.len() > 1);
        let document = find("query").or(hash.map(|field| field.text.as_str()))?.trim();
        let is_separator = |own: char| !own.is_ascii_alphanumeric() && own != '_';
        let words = Vec::from_iter(document.split(is_separator).filter(|word| !word.is_empty()));
        let keyword = words.iter().position(|word| matches!(*word, "query" | "mutation"));
        let has_start = keyword == Some(0) || document.starts_with("fragment ");
        let is_anonymous = document.starts_with('{');
        if hash.is_none() && !(document.ends_with('}') && (has_start || is_anonymous)) {
            return None;
        }
        let keyword = keyword.filter(|_| !is_anonymous);
        // An operation without a name is called after its first field.
        let (head, fields) = document.split_once('{').unwrap_or_default();
        let own = head.split('(').next().and_then(|head| head.split_whitespace().nth(1));
        let first_field = fields.split(is_separator).find(|word| !word.is_empty());
        let name = find("operationName").filter(|name| !name.is_empty()).or(own).or(first_field);
        let is_mutation = match keyword {
            Some(index) => words[index] == "mutation",
            None => hash.is_some() && exchange.method != "GET",
        };
        Some(GraphQl {
            name: name.unwrap_or("query").into(),
            document: document.into(),
            is_mutation,
        })
    }

    pub(super) fn list(&self, place: Place) -> impl Iterator<Item = &Field> + Clone {
        self.fields.iter().filter(move |field| field.place == place)
    }

    pub(super) fn is_form(&self) -> bool {
        matches!(self.body, Body::Form(_) | Body::Multipart(_))
    }

    /// Returns true for the fields that say which operation of GraphQL this is.
    pub(super) fn is_document(&self, field: &Field) -> bool {
        let is_data = field.pointer.contains("/variables/");
        self.graphql.is_some() && matches!(field.place, Place::Body | Place::Query) && !is_data
    }
}
