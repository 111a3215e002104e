//! Reads the response that has rejected a request, for hints on what to try next.

use super::fields::Slot;
use super::names::{id_stem, simplify, singular, to_snake_case};
use super::vocabulary::{ENVELOPE, FILLERS, NAMES_AFTER, NAMES_BEFORE, VALUES_AFTER};
use crate::data::Reply;
use serde_json::Value;
use squall_config::programs::plain_text;
use std::collections::BTreeSet;

/// How many characters of a response are read.
const TEXT_MAX: usize = 1_500;

/// The rating of a field whose name may be in a response by chance.
pub(super) const VAGUE: u8 = 2;

pub(super) struct Rejection<'a> {
    pub(super) reply: &'a Reply,
    /// The texts of the response.
    text: String,
    /// The keys of the response that may name fields of the request.
    keys: Vec<String>,
    /// The words of the text and of the keys, also joined with their neighbours.
    phrases: BTreeSet<String>,
}

fn collect(value: &Value, text: &mut String, keys: &mut Vec<String>) {
    match value {
        Value::Object(members) => {
            for (key, member) in members {
                let is_message_list = member[0].is_string() && !key.starts_with("error");
                if is_message_list && key != "loc" || !ENVELOPE.contains(&&*simplify(key)) {
                    keys.push(key.clone());
                }
                collect(member, text, keys);
            }
        }
        Value::Array(items) => items.iter().for_each(|item| collect(item, text, keys)),
        // A link to the documentation says nothing about the request.
        Value::String(own) if !own.starts_with("http") => {
            text.extend(own.chars().take(TEXT_MAX.saturating_sub(text.len())).chain(['\n']));
        }
        _ => {}
    }
}

fn split_words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|char: char| !char.is_ascii_alphanumeric() && char != '_')
        .filter(|own| !own.is_empty())
}

/// Returns the last two words of a name, by which a message may refer to a long one.
fn last_words(name: &str) -> String {
    let snake = to_snake_case(name);
    let words = Vec::from_iter(snake.split(['_', '-']));
    words[words.len().saturating_sub(2)..].concat()
}

fn is_filler(word: &str) -> bool {
    FILLERS.contains(&&*word.to_lowercase())
}

impl<'a> Rejection<'a> {
    pub(super) fn new(reply: &'a Reply) -> Rejection<'a> {
        let (mut text, mut keys) = (String::new(), Vec::new());
        collect(&reply.body, &mut text, &mut keys);
        if text.is_empty() {
            text.clone_from(&reply.summary);
        }
        let words = split_words(&text).chain(keys.iter().map(String::as_str));
        let words = Vec::from_iter(words.map(simplify));
        let phrases = (1..=3).flat_map(|count| words.windows(count).map(<[_]>::concat)).collect();
        Rejection { reply, text, keys, phrases }
    }

    /// Identifies the reason, apart from the values that the response repeats or invents.
    pub(super) fn signature(&self) -> String {
        let mut text = self.text.clone();
        for (name, value) in &self.reply.args {
            if let Some(sent) = value.as_str().filter(|sent| sent.len() > 3) {
                text = text.replace(sent, name);
            }
        }
        let words = text.split_whitespace().filter(|word| !word.contains(char::is_numeric));
        let words = words.map(simplify).chain(self.keys.iter().map(|key| simplify(key)));
        format!("{} {}", self.reply.status, String::from_iter(words))
    }

    pub(super) fn has_word(&self, word: &str) -> bool {
        self.phrases.contains(word)
    }

    pub(super) fn has_noun(&self, noun: &str) -> bool {
        !noun.is_empty()
            && self.phrases.range(noun.to_string()..).take(4).any(|own| singular(own) == noun)
    }

    pub(super) fn has_sent(&self, slot: &Slot<'_>) -> bool {
        slot.field.names().iter().any(|name| self.reply.args.contains_key(name))
    }

    /// Rates how clearly the response is about a field. Lower is clearer.
    pub(super) fn rate_mention(&self, slot: &Slot<'_>) -> Option<u8> {
        // An inner field gets a numbered argument if an earlier one has its name.
        let numbered =
            self.reply.args.get(&format!("{}-2", slot.name)).filter(|_| slot.path.len() > 1);
        let sent = numbered.or(self.reply.args.get(&slot.name)).and_then(Value::as_str);
        let sent = sent.unwrap_or_default();
        let stem = id_stem(&slot.name).unwrap_or(slot.name.clone());
        if sent.len() > 3 && self.text.contains(sent) {
            Some(0)
        } else if self.list_quoted().any(|word| simplify(word) == simplify(&slot.name)) {
            Some(1)
        } else if self.has_word(&simplify(&slot.name)) || self.has_word(&last_words(&slot.name)) {
            Some(VAGUE)
        } else {
            self.has_noun(&singular(&stem)).then_some(VAGUE + 1)
        }
    }

    /// Returns the keys, and the single words in quotes. Of a path, that is its last word.
    fn list_quoted(&self) -> impl Iterator<Item = &str> {
        let quoted =
            self.text.lines().flat_map(|line| line.split(['\'', '"', '`']).skip(1).step_by(2));
        let is_word = |own: &&str| !own.contains(' ') && self.reply.body.get(own).is_none();
        let words = quoted.filter(is_word).filter_map(|own| split_words(own).last());
        self.keys.iter().map(String::as_str).chain(words)
    }

    /// Returns the words that may be the names of missing fields.
    pub(super) fn list_names(&self) -> Vec<String> {
        let mut names = Vec::from_iter(self.list_quoted().map(String::from));
        for line in self.text.lines() {
            let words = Vec::from_iter(split_words(line));
            for (index, word) in words.iter().map(|word| word.to_lowercase()).enumerate() {
                if NAMES_BEFORE.contains(&&*word) {
                    let before = words[..index].iter().rfind(|own| !is_filler(own));
                    names.extend(before.map(ToString::to_string));
                }
                if NAMES_AFTER.contains(&&*word) {
                    let after = words[index..].iter().skip(1).find(|own| !is_filler(own));
                    names.extend(after.map(ToString::to_string));
                }
            }
            if let Some((_, last)) = line.rsplit_once(": ") {
                names.extend(split_words(last).eq([last]).then(|| last.to_string()));
            }
            // Some validators give the name as a text of its own.
            names.extend(split_words(line).eq([line]).then(|| line.to_string()));
        }
        let mut distinct = Vec::new();
        for name in names {
            // Validators in Go give the name of the struct's field.
            let name =
                if name.starts_with(char::is_uppercase) { to_snake_case(&name) } else { name };
            let is_name = name.starts_with(char::is_alphabetic) && name.len() > 1;
            if is_name && !is_filler(&name) && !self.was_sent(&name) && !distinct.contains(&name) {
                distinct.push(name);
            }
        }
        distinct
    }

    fn was_sent(&self, word: &str) -> bool {
        let mut args = self.reply.args.iter();
        args.any(|(name, value)| simplify(name) == simplify(word) || plain_text(value) == word)
    }

    /// Returns the words that may be the values which the service allows.
    pub(super) fn list_values(&self) -> Vec<String> {
        let lowercase = self.text.to_ascii_lowercase();
        let mut values: Vec<String> = Vec::new();
        for marker in VALUES_AFTER {
            let Some(start) = lowercase.find(marker) else { continue };
            let rest = self.text[start + marker.len()..].lines().next().unwrap_or_default();
            let is_separator = |char: char| !char.is_alphanumeric() && !"_-./".contains(char);
            for word in rest.split(is_separator).map(|word| word.trim_end_matches('.')) {
                let is_new = !self.was_sent(word) && !values.iter().any(|own| own == word);
                if !word.is_empty() && !is_filler(word) && is_new {
                    values.push(word.to_string());
                }
            }
        }
        values
    }

    pub(super) fn list_numbers(&self) -> Vec<i64> {
        let numbers = split_words(&self.text).filter_map(|word| word.parse().ok());
        numbers.filter(|number| *number != i64::from(self.reply.status)).collect()
    }

    /// Returns the formats of names that the response gives, such as `projects/*`, with each
    /// wildcard replaced.
    pub(super) fn list_formats(&self, replacement: &str) -> Vec<String> {
        let is_wildcard = |segment: &str| segment == "*" || segment.starts_with(['{', '<', '[']);
        let words = self.text.split(|char: char| char.is_whitespace() || "\"'`,".contains(char));
        let formats = words.filter(|word| word.contains('/') && word.split('/').any(is_wildcard));
        let fill = |format: &str| {
            let segments = format.split('/');
            let filled = segments.map(|own| if is_wildcard(own) { replacement } else { own });
            Vec::from_iter(filled).join("/")
        };
        formats.map(fill).filter(|name| name.replace(replacement, "").find('{').is_none()).collect()
    }
}
