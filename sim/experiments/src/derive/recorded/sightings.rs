//! Finds where the values that requests send occur in a recording.

use super::request::{Field, Place};
use super::words::{is_id_key, is_one_of, is_short_number, is_url, noun_of_prefix};
use super::{Content, Entry, Role};
use crate::data::child_field;
use crate::derive::names::{referred_noun, singular};
use serde_json::Value;
use squall_config::programs::{ETAG, LOCATION_POINTER, UrlValue, list_url_values, plain_text};
use std::collections::BTreeMap;
use std::ops::Range;

/// How many sightings of a value are kept: with the same nouns, and in all.
const SIMILAR_MAX: usize = 6;
const SIGHTINGS_MAX: usize = 60;
const TEXT_LENGTH_MAX: usize = 4_096;
/// The keys of objects that only wrap the resource of a response.
const ENVELOPES: &str = "data item items result results record records rows list content value \
                         edges node nodes entries objects payload response";

#[derive(Clone, PartialEq, Eq)]
pub(super) enum Location {
    /// The index of a field of the request.
    Request(usize),
    /// The pointer of a `result`.
    Response(String),
    /// A link or an option of a page, which only the lookup of a row can select.
    Reference,
}

pub(super) struct Sighting {
    pub(super) entry: usize,
    pub(super) location: Location,
    /// The kinds of resource that the value may identify there.
    pub(super) nouns: Vec<String>,
    /// Whether the value has the key of an id, or is a segment of a path.
    pub(super) is_id: bool,
    pub(super) is_in_url: bool,
}

/// The sightings of each value that some request sends, in their recorded order.
pub(super) struct Sightings(BTreeMap<String, Vec<Sighting>>);

/// Returns the words and the ids inside a text. A text that is one word has none.
pub(super) fn list_tokens(text: &str) -> Vec<Range<usize>> {
    let (mut tokens, mut start) = (Vec::new(), 0);
    for piece in text.split_inclusive(is_separator) {
        let length = piece.trim_end_matches(is_separator).len();
        if length > 0 && length < text.len() {
            tokens.push(start..start + length);
        }
        start += piece.len();
    }
    tokens
}

fn is_separator(character: char) -> bool {
    !character.is_ascii_alphanumeric() && !matches!(character, '_' | '-')
}

/// Returns the nouns of a value with the key `name`, inside an object with the key `parent`.
fn list_nouns(name: &str, parent: &str, path: &str) -> Vec<String> {
    let noun = referred_noun(name);
    if !noun.is_empty() && !is_one_of(name, "pk iid uid number index") {
        vec![noun]
    } else if parent.is_empty() || is_one_of(parent, ENVELOPES) {
        vec![noun_of_prefix(path)]
    } else {
        vec![singular(parent)]
    }
}

impl Entry {
    pub(super) fn list_nouns(&self, field: &Field) -> Vec<String> {
        if field.place != Place::Path {
            return list_nouns(&field.name, &field.parent, self.exchange.path());
        }
        let earlier = self.request.list(Place::Path).take_while(|own| own.pointer != field.pointer);
        vec![noun_of_prefix(&Vec::from_iter(earlier.map(|own| own.text.as_str())).join("/"))]
    }
}

/// Adds the sightings in one entry.
struct Scanner<'a> {
    all: &'a mut BTreeMap<String, Vec<Sighting>>,
    index: usize,
    entry: &'a Entry,
}

impl Scanner<'_> {
    fn is_wanted(&self, text: &str) -> bool {
        self.all.get(text).is_some_and(|own| own.len() < SIGHTINGS_MAX)
    }

    fn add(&mut self, text: &str, sighting: Sighting) {
        // A read that repeats its own request, as a search does, is not the source of that text.
        let is_echo = self.entry.role != Role::Write
            && !matches!(sighting.location, Location::Request(_))
            && !is_short_number(text)
            && self.entry.request.fields.iter().any(|field| field.text == text);
        let Some(earlier) = self.all.get_mut(text).filter(|_| !is_echo) else { return };
        let similar = Vec::from_iter(earlier.iter().filter(|own| own.nouns == sighting.nouns));
        let is_repeated =
            similar.iter().any(|own| own.entry == self.index && own.location == sighting.location);
        if similar.len() < SIMILAR_MAX && !is_repeated {
            earlier.push(sighting);
        }
    }

    fn add_request(&mut self) {
        let (entry, index) = (self.entry, self.index);
        for (position, field) in entry.request.fields.iter().enumerate() {
            let is_evidence = match field.place {
                Place::Path => entry.exchange.status < 400,
                Place::Body => matches!(entry.role, Role::Write | Role::SignUp | Role::SignIn),
                Place::Query | Place::Header => false,
            };
            if is_evidence && self.is_wanted(&field.text) {
                let (location, nouns) = (Location::Request(position), entry.list_nouns(field));
                let sighting =
                    Sighting { entry: index, location, nouns, is_id: false, is_in_url: false };
                self.add(&field.text, sighting);
            }
        }
    }

    fn add_value(&mut self, text: &str, pointer: &str, name: &str, parent: &str) {
        if self.is_wanted(text) {
            let nouns = list_nouns(name, parent, self.entry.exchange.path());
            let (location, is_id) = (Location::Response(pointer.to_string()), is_id_key(name));
            self.add(
                text,
                Sighting { entry: self.index, location, nouns, is_id, is_in_url: false },
            );
        }
    }

    fn add_url_value(&mut self, value: &UrlValue, location: Location) {
        let UrlValue { key, text, prefix, is_segment } = value;
        if self.is_wanted(text) {
            let path = if prefix.is_empty() { self.entry.exchange.path() } else { prefix };
            let nouns =
                if *is_segment { vec![noun_of_prefix(prefix)] } else { list_nouns(key, "", path) };
            let is_id = *is_segment || is_id_key(key);
            self.add(text, Sighting { entry: self.index, location, nouns, is_id, is_in_url: true });
        }
    }

    /// Adds the values in a URL that is at `pointer`.
    fn add_url(&mut self, url: &str, pointer: &str) {
        for value in list_url_values(url).iter().filter(|own| !own.key.contains(['/', '~'])) {
            self.add_url_value(value, Location::Response(format!("{pointer}/{}", value.key)));
        }
    }

    fn add_json(&mut self, value: &Value, pointer: &str, name: &str, parent: &str) {
        match value {
            Value::Object(members) => {
                for (key, member) in members {
                    self.add_json(member, &child_field(pointer, key), key, name);
                }
            }
            Value::Array(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.add_json(item, &format!("{pointer}/{index}"), name, parent);
                }
            }
            Value::String(text) => {
                self.add_value(text, pointer, name, parent);
                if is_url(text) {
                    self.add_url(text, pointer);
                }
            }
            Value::Number(_) => self.add_value(&plain_text(value), pointer, name, parent),
            Value::Null | Value::Bool(_) => {}
        }
    }

    fn add_response(&mut self) {
        let Entry { exchange, content, .. } = self.entry;
        match content {
            Content::Json(body @ (Value::Object(_) | Value::Array(_))) => {
                self.add_json(body, "", "", "")
            }
            Content::Json(id) => self.add_json(id, "", "id", ""),
            Content::Page(page) if exchange.redirect().is_none() => {
                for (name, values) in page.inputs() {
                    self.add_json(values, &child_field("/input", name), name, "");
                }
                for reference in &page.references {
                    self.add_url_value(&reference.value, Location::Reference);
                }
            }
            Content::Page(_) => {}
            Content::Other if exchange.content.len() < TEXT_LENGTH_MAX => {
                self.add_value(exchange.content.trim(), "", "id", "");
            }
            Content::Other => {}
        }
        if let Some(url) = exchange.response_headers.get("location") {
            let last = list_url_values(url).into_iter().rfind(|value| value.is_segment);
            if let Some(last) = last.filter(|last| {
                url.split(['?', '#'])
                    .next()
                    .is_some_and(|own| own.trim_end_matches('/').ends_with(&last.text))
            }) {
                self.add_url_value(&last, Location::Response(LOCATION_POINTER.to_string()));
            }
            if exchange.redirect().is_some() && !matches!(content, Content::Json(_)) {
                self.add_url(url, "");
            }
        }
        if let Some(tag) = exchange.response_headers.get(ETAG) {
            self.add_value(tag, &format!("/{{{ETAG}}}"), "id", ETAG);
        }
    }
}

impl Sightings {
    pub(super) fn new(entries: &[Entry]) -> Sightings {
        let mut all = BTreeMap::new();
        let requests = entries.iter().filter(|entry| !matches!(entry.role, Role::Ignored(_)));
        for Field { text, .. } in requests.flat_map(|entry| &entry.request.fields) {
            if (1..TEXT_LENGTH_MAX).contains(&text.len()) && !all.contains_key(text) {
                all.insert(text.clone(), Vec::new());
                all.extend(list_tokens(text).into_iter().map(|own| (text[own].into(), Vec::new())));
            }
        }
        for (index, entry) in entries.iter().enumerate() {
            let mut scanner = Scanner { all: &mut all, index, entry };
            scanner.add_request();
            if !entry.exchange.is_stream() && entry.exchange.status < 400 {
                scanner.add_response();
            }
        }
        Sightings(all)
    }

    /// Returns the sightings of a text in the entries before the one at `end`.
    pub(super) fn before(&self, text: &str, end: usize) -> &[Sighting] {
        let all = self.0.get(text).map_or(&[][..], Vec::as_slice);
        &all[..all.partition_point(|sighting| sighting.entry < end)]
    }
}
