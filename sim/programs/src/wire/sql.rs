//! What the decoders of SQL databases share: verbs, previews and prepared statements.

use super::payload::hex_dump;
use super::{Call, Payload};
use crate::base::text::{shorten, truncate};
use squall::sorted::VecMap;
use std::ops::Range;
use std::rc::Rc;

/// The verb of a login. Its arguments are the user and the database.
pub(crate) const STARTUP: &str = "STARTUP";
/// The verb of a call that only prepares a statement.
pub(super) const PREPARE: &str = "PREPARE";
/// How many prepared statements of a connection are remembered.
pub(super) const MAX_STATEMENTS: usize = 1024;
/// The limit on the total length of those statements.
const MAX_STATEMENT_BYTES: usize = 32 << 20;
/// How many bytes at the start of a statement are read for its preview.
const MAX_PREVIEWED_BYTES: usize = 32 << 10;
/// How many characters of a statement are shown.
const MAX_SHOWN_CHARS: usize = 160;
/// How many characters of a column list are shown if the statement is too long.
const MAX_LIST_CHARS: usize = 30;
/// How many characters are shown before `WHERE` if shorter column lists do not suffice.
const MAX_CHARS_BEFORE_WHERE: usize = 100;
/// How many parameters or columns are shown.
const MAX_SHOWN_VALUES: usize = 8;

/// The prepared statements of a connection, by name or id. `T` describes their parameters.
pub(super) struct Statements<K, T> {
    entries: VecMap<K, Statement<T>>,
    /// The total length of the statements' texts.
    bytes: usize,
}

pub(super) struct Statement<T> {
    pub(super) text: Rc<str>,
    pub(super) parameters: T,
}

impl<K: Ord, T> Default for Statements<K, T> {
    fn default() -> Self {
        Statements { entries: VecMap::new(), bytes: 0 }
    }
}

impl<K: Ord, T> Statements<K, T> {
    /// Remembers a statement. At a limit, forgets those with the lowest keys.
    pub(super) fn insert(&mut self, key: K, text: Rc<str>, parameters: T) {
        while (self.entries.len() == MAX_STATEMENTS
            || self.bytes + text.len() > MAX_STATEMENT_BYTES)
            && let Some((_, forgotten)) = self.entries.pop_first()
        {
            self.bytes -= forgotten.text.len();
        }
        self.remove(&key);
        self.bytes += text.len();
        self.entries.insert(key, Statement { text, parameters });
    }

    pub(super) fn remove(&mut self, key: &K) {
        if let Some(removed) = self.entries.remove(key) {
            self.bytes -= removed.text.len();
        }
    }

    pub(super) fn get(&self, key: &K) -> Option<&Statement<T>> {
        self.entries.get(key)
    }

    pub(super) fn parameters_mut(&mut self, key: &K) -> Option<&mut T> {
        self.entries.get_mut(key).map(|statement| &mut statement.parameters)
    }
}

/// Returns the keyword with which a statement begins, or `SQL` if it begins with a comment.
pub(super) fn first_word(statement: &str) -> String {
    let start = &statement[..statement.floor_char_boundary(MAX_PREVIEWED_BYTES)];
    let mut words = start.trim_start().split(|character: char| !character.is_ascii_alphabetic());
    let word = words.next().filter(|word| !word.is_empty()).unwrap_or("SQL");
    shorten(word).to_ascii_uppercase()
}

/// Puts a statement on one line of at most [`MAX_SHOWN_CHARS`]. The tables and the condition
/// identify a statement, so its column lists are shortened first.
pub(super) fn abbreviate(statement: &str) -> String {
    let start = &statement[..statement.floor_char_boundary(MAX_PREVIEWED_BYTES)];
    let line = start.split_whitespace().collect::<Vec<_>>().join(" ");
    let fits = |text: &str| text.chars().nth(MAX_SHOWN_CHARS).is_none();
    if fits(&line) {
        return line;
    }
    let mut text = String::new();
    let mut copied = 0;
    for list in find_column_lists(&line) {
        text += &line[copied..list.start];
        text += &shorten_list(&line[list.clone()]);
        copied = list.end;
    }
    text += &line[copied..];
    if !fits(&text)
        && let Some(condition) = Words::new(&text).find(|word| word.depth == 0 && word.is("WHERE"))
    {
        let (before, rest) = text.split_at(condition.start);
        text = format!("{} {rest}", truncate(before.trim_end(), MAX_CHARS_BEFORE_WHERE));
    }
    truncate(&text, MAX_SHOWN_CHARS)
}

/// Returns the ranges between `SELECT` and `FROM`, and between `SET` and `FROM` or `WHERE`.
fn find_column_lists(line: &str) -> Vec<Range<usize>> {
    let mut lists = Vec::new();
    let mut opening: Option<Word<'_>> = None;
    let mut follows_distinct = false;
    for word in Words::new(line) {
        match &opening {
            Some(keyword) if word.depth > keyword.depth => {}
            Some(keyword) if word.depth == keyword.depth => {
                if word.is("WHERE") || word.is("FROM") && !follows_distinct {
                    lists.push(keyword.end()..word.start);
                    opening = None;
                }
            }
            _ => {
                let opens = word.is("SELECT") || word.is("SET");
                opening = (opens && line[word.end()..].starts_with(' ')).then_some(word);
            }
        }
        follows_distinct = word.is("DISTINCT");
    }
    lists
}

/// Shortens a list, which includes the spaces around it, if possible after a whole column.
fn shorten_list(list: &str) -> String {
    let Some((end, _)) = list.char_indices().nth(MAX_LIST_CHARS) else { return list.to_string() };
    match list[..end].rfind(',') {
        Some(comma) => format!("{}, … ", &list[..comma]),
        None => format!("{}… ", &list[..end]),
    }
}

/// A keyword, a name, a number or the placeholder `?`.
#[derive(Clone, Copy)]
struct Word<'a> {
    text: &'a str,
    start: usize,
    /// How many parentheses enclose the word.
    depth: usize,
}

impl Word<'_> {
    fn is(&self, keyword: &str) -> bool {
        self.text.eq_ignore_ascii_case(keyword)
    }

    fn end(&self) -> usize {
        self.start + self.text.len()
    }
}

/// The words of a statement that are outside quotes and block comments.
struct Words<'a> {
    statement: &'a str,
    offset: usize,
    depth: usize,
}

impl Words<'_> {
    fn new(statement: &str) -> Words<'_> {
        Words { statement, offset: 0, depth: 0 }
    }

    fn skip_past(&mut self, terminator: &str) {
        let rest = &self.statement[self.offset..];
        self.offset += rest.find(terminator).map_or(rest.len(), |at| at + terminator.len());
    }
}

impl<'a> Iterator for Words<'a> {
    type Item = Word<'a>;

    fn next(&mut self) -> Option<Word<'a>> {
        let bytes = self.statement.as_bytes();
        let is_in_word =
            |byte: &u8| byte.is_ascii_alphanumeric() || b"_.$".contains(byte) || !byte.is_ascii();
        loop {
            let start = self.offset;
            let first = bytes.get(start)?;
            self.offset += 1;
            match first {
                b'(' => self.depth += 1,
                b')' => self.depth = self.depth.saturating_sub(1),
                b'\'' | b'"' | b'`' => self.skip_past(&self.statement[start..=start]),
                b'/' if bytes.get(self.offset) == Some(&b'*') => self.skip_past("*/"),
                _ if *first == b'?' || is_in_word(first) => {
                    while *first != b'?' && bytes.get(self.offset).is_some_and(is_in_word) {
                        self.offset += 1;
                    }
                    let text = &self.statement[start..self.offset];
                    return Some(Word { text, start, depth: self.depth });
                }
                _ => {}
            }
        }
    }
}

/// Counts the `?` placeholders of a statement.
pub(super) fn count_placeholders(statement: &str) -> usize {
    Words::new(statement).filter(|word| word.is("?")).count()
}

/// Describes a call in one line: its statement or else its verb, and its arguments.
pub(crate) fn describe_call(call: &Call) -> String {
    let text =
        if call.statement.is_empty() { call.verb.clone() } else { abbreviate(&call.statement) };
    if call.verb == PREPARE && !call.statement.is_empty() && first_word(&text) != PREPARE {
        format!("prepare {text}")
    } else if call.arguments.is_empty() {
        text
    } else {
        let values = call.arguments.iter().cloned();
        format!("{text} {}", describe_values(values, call.arguments.len()))
    }
}

/// Describes the first of `count` parameters or columns. `None` is `NULL`.
pub(super) fn describe_values(
    values: impl Iterator<Item = Option<Payload>>,
    count: usize,
) -> String {
    let mut texts: Vec<String> = values.take(MAX_SHOWN_VALUES).map(describe_value).collect();
    if texts.len() < count {
        texts.push("…".to_string());
    }
    format!("[{}]", texts.join(", "))
}

/// Describes a value of unknown type. Binary values of 2, 4 or 8 bytes are shown as integers.
fn describe_value(value: Option<Payload>) -> String {
    let Some(Payload { bytes, is_truncated }) = value else { return "NULL".to_string() };
    let text = match std::str::from_utf8(&bytes) {
        Err(error) if is_truncated && error.error_len().is_none() => {
            std::str::from_utf8(&bytes[..error.valid_up_to()])
        }
        text => text,
    };
    if let Ok(text) = text
        && !text.contains(char::is_control)
    {
        shorten(text)
    } else if let Ok(integer) = bytes[..].try_into() {
        i16::from_be_bytes(integer).to_string()
    } else if let Ok(integer) = bytes[..].try_into() {
        i32::from_be_bytes(integer).to_string()
    } else if let Ok(integer) = bytes[..].try_into() {
        i64::from_be_bytes(integer).to_string()
    } else if is_truncated {
        format!("over {}", hex_dump(&bytes))
    } else {
        hex_dump(&bytes)
    }
}

/// Formats a time of day or a duration, such as `09:30:00` or `09:30:00.250000`.
pub(super) fn format_time(microseconds: u64) -> String {
    let seconds = microseconds / 1_000_000;
    let text = format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    match microseconds % 1_000_000 {
        0 => text,
        fraction => format!("{text}.{fraction:06}"),
    }
}

/// Removes a string and its terminating zero byte from `bytes`.
pub(super) fn read_string(bytes: &mut &[u8]) -> String {
    let end = memchr::memchr(0, bytes).unwrap_or(bytes.len());
    let text = String::from_utf8_lossy(&bytes[..end]).into_owned();
    *bytes = bytes.get(end + 1..).unwrap_or_default();
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_statement_keeps_its_tables_and_condition() {
        let columns: Vec<String> = (0..9).map(|n| format!("p.column{n} AS p_column{n}")).collect();
        let (columns, name) = (columns.join(",\n  "), "é".repeat(200));
        for (statement, expected) in [
            ("SELECT a,\n b FROM t".to_string(), "SELECT a, b FROM t".to_string()),
            (
                format!("SELECT {columns} FROM parcel p WHERE weight > $1"),
                "SELECT p.column0 AS p_column0, … FROM parcel p WHERE weight > $1".to_string(),
            ),
            (
                format!("select a, 'from', (select 1 from u), a is distinct from {columns} from t"),
                "select a, 'from', (select 1 from u), … from t".to_string(),
            ),
            (
                format!("SELECT count(*) FROM (SELECT {columns} FROM t WHERE a) AS s"),
                "SELECT count(*) FROM (SELECT p.column0 AS p_column0, … FROM t WHERE a) AS s"
                    .into(),
            ),
            (
                format!("UPDATE t SET a = '{name}' WHERE id = ?"),
                format!("UPDATE t SET a = '{}… WHERE id = ?", "é".repeat(24)),
            ),
            (
                format!("SELECT a FROM t JOIN {name} WHERE id = 1"),
                format!("SELECT a FROM t JOIN {}… WHERE id = 1", "é".repeat(79)),
            ),
            (format!("INSERT INTO {name}"), format!("INSERT INTO {}…", "é".repeat(148))),
        ] {
            assert_eq!(abbreviate(&statement), expected);
        }
    }

    #[test]
    fn statements_are_forgotten_at_either_limit() {
        let mut statements = Statements::default();
        for key in 0..=MAX_STATEMENTS {
            statements.insert(key, "SELECT 1".into(), ());
        }
        assert!(statements.get(&0).is_none() && statements.get(&1).is_some());
        let long: Rc<str> = "x".repeat(MAX_STATEMENT_BYTES / 2).into();
        for key in 2000..2003 {
            statements.insert(key, long.clone(), ());
        }
        assert_eq!(Vec::from_iter(statements.entries.keys().copied()), [2001, 2002]);
    }
}
