//! Guesses where a recorded value comes from.
//!
//! A value that first appeared after a write is a result of that write. One that precedes all
//! writes is a constant. A short number occurs everywhere, so only sightings with its noun count.

use super::request::{Field, Place};
use super::sightings::{Location, Sighting, Sightings};
use super::words::{is_flag, is_id_key, is_name_key, is_short_number, is_uuid};
use super::words::{looks_generated, share_noun};
use super::{Content, Entry, Role};
use crate::derive::names::simplify;
use serde_json::Value;
use squall_config::programs::{Argument, find_item, plain_text};

/// How many writes before a read may have added its row, and how many reads are searched for one.
const WRITES_MAX: usize = 3;
const READS_MAX: usize = 3;
/// How many texts of a write may identify its row.
const KEYS_MAX: usize = 4;
const WORD_LENGTH_MIN: usize = 3;

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Origin {
    /// The value is sent as it was recorded.
    Recorded,
    Generated(Argument),
    /// The name of a secret, or of a value that the login captures.
    Session(String),
    /// A part of the response to an entry. If that is a read, `after` is the write that it shows.
    Result {
        entry: usize,
        pointer: String,
        after: Option<usize>,
    },
    /// The field with this pointer in an earlier write. Unless the value is an address, the link is
    /// needed only if the write sends a new value each time.
    Argument {
        entry: usize,
        field: String,
        is_address: bool,
    },
    Row(Row),
}

/// A value in the row of a read that has the text of a write's field.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Row {
    pub(super) write: usize,
    pub(super) field: String,
    pub(super) read: usize,
    /// The pointer to the list in the response, and that to the value in the row.
    pub(super) list: String,
    pub(super) pointer: String,
}

impl Origin {
    pub(super) fn is_link(&self) -> bool {
        matches!(self, Origin::Result { .. } | Origin::Argument { .. } | Origin::Row(_))
    }
}

/// A value as a request uses it.
pub(super) struct Usage<'a> {
    pub(super) entry: usize,
    pub(super) text: &'a str,
    /// The name of the field, or the previous segment.
    pub(super) key: &'a str,
    pub(super) nouns: Vec<String>,
    pub(super) is_segment: bool,
}

impl Usage<'_> {
    fn is_id(&self) -> bool {
        self.is_segment || is_id_key(self.key) || looks_generated(self.text)
    }
}

#[derive(Clone, Copy)]
pub(super) struct Tracer<'a> {
    pub(super) entries: &'a [Entry],
    pub(super) sightings: &'a Sightings,
}

impl<'a> Tracer<'a> {
    pub(super) fn usage_of(self, entry: usize, field: &'a Field) -> Usage<'a> {
        let (nouns, is_segment) =
            (self.entries[entry].list_nouns(field), field.place == Place::Path);
        Usage { entry, text: &field.text, key: &field.name, nouns, is_segment }
    }

    /// Returns whether each segment of an entry's path comes from a call, or is an id that the
    /// client has chosen.
    pub(super) fn list_linked_segments(self, index: usize) -> Vec<bool> {
        let is_linked = |field| {
            let mut usage = self.usage_of(index, field);
            let is_whole = self.trace(&usage)[0] != Origin::Recorded;
            usage.text = usage.text.split(['.', ':']).next().unwrap_or_default();
            is_whole || usage.text != field.text && self.trace(&usage)[0].is_link()
        };
        let entry = &self.entries[index];
        entry.request.list(Place::Path).map(|own| entry.is_operation() && is_linked(own)).collect()
    }

    /// Returns true if no response had a text before a request sent it.
    pub(super) fn is_chosen(self, text: &str, entry: usize) -> bool {
        let first = self.sightings.before(text, entry).first();
        first.is_none_or(|first| matches!(first.location, Location::Request(_)))
    }

    /// Returns the possible origins of a value, the likeliest first. One of them is `Recorded`.
    pub(super) fn trace(self, usage: &Usage<'_>) -> Vec<Origin> {
        let earlier = self.sightings.before(usage.text, usage.entry);
        let mut origins = if usage.text == "0" || is_flag(usage.text) {
            Vec::new()
        } else if is_short_number(usage.text) {
            self.trace_number(usage, earlier)
        } else {
            self.trace_text(usage, earlier)
        };
        if !origins.contains(&Origin::Recorded) {
            origins.push(Origin::Recorded);
        }
        origins
    }

    fn trace_text(self, usage: &Usage<'_>, earlier: &[Sighting]) -> Vec<Origin> {
        let Some(first) = earlier.first() else {
            let entry = &self.entries[usage.entry];
            let is_own_id = entry.role == Role::Write && self.may_be_chosen_id(usage, entry);
            let pattern = is_own_id.then(|| super::words::to_new_text(usage.text));
            return Vec::from_iter(pattern.map(|own| Origin::Generated(Argument::Text(own))));
        };
        let argument = earlier.iter().find_map(|own| self.to_argument(own, usage));
        if matches!(first.location, Location::Request(_)) {
            return Vec::from_iter(self.to_argument(first, usage));
        }
        let has_id_key = first.is_id && !first.is_in_url;
        let mut origins =
            if !(has_id_key || looks_generated(usage.text) || self.is_slug(usage, first)) {
                vec![Origin::Recorded]
            } else if let Some(result) = self.to_result(first) {
                let same_entry = earlier.iter().skip(1).filter(|own| own.entry == first.entry);
                let other = same_entry.filter_map(|own| self.to_result(own)).take(1);
                [result].into_iter().chain(other).chain([Origin::Recorded]).collect()
            } else {
                self.trace_reads(usage, &Vec::from_iter(earlier))
            };
        origins.extend(argument);
        origins
    }

    /// Returns true for a UUID, and for the end of a path that a `PUT` may create.
    fn may_be_chosen_id(self, usage: &Usage<'_>, entry: &Entry) -> bool {
        let is_last = entry.exchange.path().trim_end_matches('/').ends_with(usage.text);
        let is_put = entry.exchange.method == "PUT" && usage.is_segment && is_last;
        is_uuid(usage.text) || is_put && looks_generated(usage.text)
    }

    /// Returns true if a server may have made a text from one that a recent write has sent.
    fn is_slug(self, usage: &Usage<'_>, first: &Sighting) -> bool {
        let slug = simplify(usage.text);
        self.list_writes(first.entry + 1).any(|write| {
            self.list_keys(write).any(|field| {
                let sent = simplify(&field.text);
                sent.len() >= WORD_LENGTH_MIN && slug.contains(&sent)
            })
        })
    }

    fn trace_number(self, usage: &Usage<'_>, earlier: &[Sighting]) -> Vec<Origin> {
        let is_new_id = |(index, own): &(usize, &Sighting)| {
            let is_older = |other: &Sighting| other.entry < own.entry && other.nouns == own.nouns;
            let is_write = self.entries[own.entry].role == Role::Write;
            own.is_id && is_write && !earlier[..*index].iter().any(is_older)
        };
        let created = earlier.iter().enumerate().filter(is_new_id).rev().map(|(_, own)| own);
        let related =
            Vec::from_iter(earlier.iter().filter(|own| share_noun(&own.nouns, &usage.nouns)));
        let Some(first) = related.first() else {
            let results = created.filter_map(|own| self.to_result(own)).take(2);
            let constant = (!usage.is_id()).then_some(Origin::Recorded);
            return constant.into_iter().chain(results).collect();
        };
        if matches!(first.location, Location::Request(_)) {
            return Vec::new();
        } else if self.to_result(first).is_some() {
            let same_entry = related.iter().filter(|own| own.entry == first.entry);
            return same_entry.filter_map(|own| self.to_result(own)).take(2).collect();
        }
        // The write before the read may have returned the id under another noun.
        let latest = self.list_writes(first.entry).next().filter(|_| usage.is_id());
        let results = created.filter(|own| Some(own.entry) == latest);
        let mut origins = Vec::from_iter(results.filter_map(|own| self.to_result(own)).take(1));
        origins.extend(self.trace_reads(usage, &related));
        origins
    }

    /// Returns the origins of a value that a read was the first to have.
    fn trace_reads(self, usage: &Usage<'_>, sightings: &[&Sighting]) -> Vec<Origin> {
        let (first, mut origins) = (sightings[0], Vec::new());
        let mut reads = Vec::new();
        for sighting in sightings.iter().filter(|own| self.entries[own.entry].role == Role::Read) {
            let is_response = !matches!(sighting.location, Location::Request(_));
            if is_response && !reads.contains(&sighting.entry) && reads.len() < READS_MAX {
                let row = self.find_row(usage, sighting, first.entry);
                reads.extend(row.is_some().then_some(sighting.entry));
                origins.extend(row.map(Origin::Row));
            }
        }
        let is_selectable = |own: &&&Sighting| {
            self.entries[own.entry].role == Role::Read
                && matches!(own.location, Location::Response(_))
        };
        let Some(Sighting { entry, location: Location::Response(pointer), .. }) =
            sightings.iter().find(is_selectable)
        else {
            origins.push(Origin::Recorded);
            return origins;
        };
        let read = &self.entries[*entry];
        let latest = self.list_writes(first.entry).next();
        let was_read_before = self.entries[..latest.unwrap_or(0)]
            .iter()
            .any(|own| own.exchange.target == read.exchange.target && own.role == Role::Read);
        let after = latest.filter(|_| was_read_before || !read.has_links());
        let result =
            Origin::Result { entry: *entry, pointer: to_stable_pointer(read, pointer), after };
        let is_caused = latest.is_some() && (was_read_before || read.has_links());
        if is_caused && usage.is_id() {
            origins.extend([result, Origin::Recorded]);
        } else {
            origins.extend([Origin::Recorded, result]);
        }
        origins
    }

    /// Returns the latest writes before the entry at `end`, the latest first.
    fn list_writes(self, end: usize) -> impl Iterator<Item = usize> {
        (0..end)
            .rev()
            .filter(move |index| self.entries[*index].role == Role::Write)
            .take(WRITES_MAX)
    }

    /// Returns the texts of a write that the client has chosen, names first.
    fn list_keys(self, write: usize) -> impl Iterator<Item = &'a Field> {
        let fields = self.entries[write].request.list(Place::Body).filter(move |field| {
            let is_text = field.value.is_string() && field.text.contains(char::is_alphabetic);
            let is_new = self.sightings.before(&field.text, write).is_empty();
            is_text && is_new && !is_flag(&field.text) && field.text.len() >= WORD_LENGTH_MIN
        });
        let names = fields.clone().filter(|field| is_name_key(&field.name));
        names.chain(fields.filter(|field| !is_name_key(&field.name))).take(KEYS_MAX)
    }

    /// Looks for a row that has the value, and a text of a write before the entry at `end`.
    fn find_row(self, usage: &Usage<'_>, sighting: &Sighting, end: usize) -> Option<Row> {
        for write in self.list_writes(end) {
            for field in self.list_keys(write) {
                let found = match (&self.entries[sighting.entry].content, &sighting.location) {
                    (Content::Page(page), _) => {
                        let key = page.find_row(&field.text).and_then(|row| find_key(&row, usage));
                        key.map(|key| (String::new(), format!("/{key}")))
                    }
                    (Content::Json(body), Location::Response(pointer)) => {
                        split_at_item(body, pointer, &field.text)
                    }
                    _ => None,
                };
                if let Some((list, pointer)) = found {
                    let (field, read) = (field.pointer.clone(), sighting.entry);
                    return Some(Row { write, field, read, list, pointer });
                }
            }
        }
        None
    }

    fn to_result(self, sighting: &Sighting) -> Option<Origin> {
        let Location::Response(pointer) = &sighting.location else { return None };
        let (entry, source) = (sighting.entry, &self.entries[sighting.entry]);
        matches!(source.role, Role::Write | Role::SignIn | Role::SignUp).then(|| Origin::Result {
            entry,
            pointer: pointer.clone(),
            after: None,
        })
    }

    fn to_argument(self, sighting: &Sighting, usage: &Usage<'_>) -> Option<Origin> {
        let (Location::Request(index), source) =
            (&sighting.location, &self.entries[sighting.entry])
        else {
            return None;
        };
        let field = &source.request.fields[*index];
        let may_be_address = match field.place {
            Place::Path => source.linked_segments.get(*index) == Some(&true),
            _ => is_name_key(&field.name),
        };
        let (entry, field, is_address) = (sighting.entry, field.pointer.clone(), usage.is_segment);
        (source.role == Role::Write && (may_be_address || !is_address))
            .then_some(Origin::Argument { entry, field, is_address })
    }
}

/// Returns the key under which the row of a page has a value, preferably that of its usage.
fn find_key(row: &Value, usage: &Usage<'_>) -> Option<String> {
    let members = row.as_object()?.iter().filter(|(key, _)| !key.contains(['/', '~']));
    let keys = members.filter(|(_, value)| plain_text(value) == usage.text).map(|(key, _)| key);
    keys.min_by_key(|key| *key != usage.key).cloned()
}

/// Splits a pointer around the index of the item that has `key`.
fn split_at_item(body: &Value, pointer: &str, key: &str) -> Option<(String, String)> {
    let mut lists = pointer.match_indices('/').map(|(end, _)| pointer.split_at(end));
    lists.find_map(|(list, rest)| {
        let (index, inner) = rest.split_at(rest[1..].find('/').map_or(rest.len(), |end| end + 1));
        let item = find_item(body.pointer(list)?, key)?;
        let is_own = std::ptr::eq(item, body.pointer(&format!("{list}{index}"))?);
        is_own.then(|| (list.to_string(), inner.to_string()))
    })
}

/// Replaces the index of a list's last item with `-`, since a list may have grown at its end.
fn to_stable_pointer(read: &Entry, pointer: &str) -> String {
    let Content::Json(body) = &read.content else { return pointer.to_string() };
    let (mut stable, mut value) = (String::new(), Some(body));
    for key in pointer.split('/').skip(1) {
        let length = value.and_then(Value::as_array).map_or(0, Vec::len);
        let is_last = length > 1 && key == (length - 1).to_string();
        stable.extend(["/", if is_last { "-" } else { key }]);
        value = value.and_then(|parent| parent.pointer(&format!("/{key}")));
    }
    stable
}
