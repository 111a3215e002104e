//! Parses a program's log line into level, message and fields, and derives its template.

use serde_json::Value;
use squall_engine::logs::Level;

const TEMPLATE_CHARS_MAX: usize = 100;
/// The keys that zap, slog, logrus, pino, zerolog and `tracing` use.
const LEVEL_KEYS: [&str; 3] = ["level", "lvl", "severity"];
const MESSAGE_KEYS: [&str; 2] = ["msg", "message"];
const TIME_KEYS: [&str; 4] = ["ts", "time", "timestamp", "@timestamp"];

/// A line of JSON, logfmt or plain text, without its timestamp.
#[derive(Debug, PartialEq, Eq)]
pub struct LogLine {
    /// The level, if the line states one.
    pub level: Option<Level>,
    /// The message, or the fields of a line that has none.
    pub message: String,
    /// The other fields, as logfmt.
    pub fields: String,
}

impl LogLine {
    /// Parses a line.
    #[must_use]
    pub fn parse(line: &str) -> LogLine {
        // The output of a driver or a check begins with `[NAME] `.
        let tag = line.find("] ").filter(|_| line.starts_with('[')).map_or(0, |end| end + 2);
        let (tag, rest) = line.split_at(tag);
        let Some(mut pairs) = parse_json(rest).or_else(|| parse_logfmt(rest)) else {
            return LogLine::parse_plain(without_timestamp(line));
        };
        let mut take = |keys: &[&str], is_valid: fn(&str) -> bool| {
            let at =
                pairs.iter().position(|it| keys.contains(&it.0.as_str()) && is_valid(&it.1))?;
            Some(pairs.remove(at).1)
        };
        take(&TIME_KEYS, |_| true);
        let level = take(&LEVEL_KEYS, |name| parse_level(name).is_some());
        let message = take(&MESSAGE_KEYS, |_| true);
        let fields: Vec<String> = pairs.iter().map(format_field).collect();
        let mut fields = fields.join(" ");
        let message = tag.to_string() + &message.unwrap_or_else(|| std::mem::take(&mut fields));
        LogLine { level: level.as_deref().and_then(parse_level), message, fields }
    }

    /// Parses text that may begin with a level, such as `[WARN]` or `W |`, and end with logfmt.
    fn parse_plain(line: &str) -> LogLine {
        let (first, rest) = line.split_once(' ').unwrap_or_default();
        let name = first.trim_matches(['[', ']', ':']);
        let is_marked = name.len() > 2 && (first.starts_with('[') || name == name.to_uppercase());
        let level = if is_marked || rest.starts_with("| ") { parse_level(name) } else { None };
        let text = if level.is_some() { rest.trim_start_matches(['|', ' ']) } else { line };
        let start = text.find('=').and_then(|at| text[..at].rfind(' '));
        let start = start.filter(|start| parse_logfmt(&text[start + 1..]).is_some());
        let (message, fields) = text.split_at(start.unwrap_or(text.len()));
        LogLine { level, message: message.to_string(), fields: fields.trim_start().to_string() }
    }

    /// Returns the message without its numbers. Returns `None` for a blank line, and for an
    /// indented line, which continues the previous line.
    #[must_use]
    pub fn template(&self) -> Option<String> {
        self.message.starts_with(|it: char| !it.is_whitespace()).then(|| normalize(&self.message))
    }
}

/// Parses the name of a level, its initial, or its number in pino and Bunyan.
#[must_use]
pub fn parse_level(name: &str) -> Option<Level> {
    Some(match name.to_ascii_lowercase().as_str() {
        "fatal" | "panic" | "critical" | "error" | "err" | "c" | "e" | "50" | "60" => Level::Error,
        "warning" | "warn" | "wrn" | "w" | "40" => Level::Warn,
        "notice" | "info" | "inf" | "n" | "i" | "30" => Level::Info,
        "debug" | "dbg" | "d" | "20" => Level::Debug,
        "trace" | "10" => Level::Trace,
        _ => return None,
    })
}

fn format_field((key, value): &(String, String)) -> String {
    if value.contains(' ') { format!("{key}={value:?}") } else { format!("{key}={value}") }
}

fn parse_json(line: &str) -> Option<Vec<(String, String)>> {
    if !line.starts_with('{') {
        return None;
    }
    let Ok(Value::Object(object)) = serde_json::from_str(line) else { return None };
    let to_text = |value: Value| value.as_str().map_or_else(|| value.to_string(), String::from);
    Some(object.into_iter().map(|(key, value)| (key, to_text(value))).collect())
}

fn parse_logfmt(mut rest: &str) -> Option<Vec<(String, String)>> {
    let mut pairs = Vec::new();
    while pairs.is_empty() || !rest.is_empty() {
        let (key, after) = rest.split_once('=')?;
        if key.is_empty() || key.contains([' ', '"']) {
            return None;
        }
        let (value, after) = if let Some(quoted) = after.strip_prefix('"') {
            let mut is_escaped = false;
            quoted.split_once(|it| {
                let is_end = it == '"' && !is_escaped;
                is_escaped = it == '\\' && !is_escaped;
                is_end
            })?
        } else {
            after.split_once(' ').unwrap_or((after, ""))
        };
        pairs.push((key.to_string(), value.replace("\\\"", "\"")));
        rest = after.trim_start();
    }
    Some(pairs)
}

/// Removes a log line's leading timestamp, which would repeat the time in the trace.
#[must_use]
pub fn without_timestamp(line: &str) -> &str {
    let is_time = |text: &[u8]| {
        text.iter().enumerate().all(|(index, character)| match index {
            2 | 5 => *character == b':',
            _ => character.is_ascii_digit(),
        })
    };
    let start = line.as_bytes().windows(8).take(40).position(is_time);
    let Some(start) = start.filter(|_| !line.starts_with('{')) else { return line };
    let rest = line[start + 8..].split_once(' ').map_or("", |(_, rest)| rest);
    let rest =
        rest.trim_start_matches(|character: char| !character.is_alphanumeric() && character != '[');
    if rest.is_empty() { line } else { rest }
}

/// Replaces each word that contains a digit (numbers, addresses, times, node names) with `…`.
/// Adjacent replacements that are separated only by punctuation become one.
#[must_use]
pub fn normalize(message: &str) -> String {
    let is_word = |c: char| c.is_alphanumeric() || c == '-' || c == '_';
    let mut normalized = String::new();
    for piece in message.split_inclusive(|character| !is_word(character)) {
        let word = piece.trim_end_matches(|character| !is_word(character));
        if !word.contains(|character: char| character.is_ascii_digit()) {
            normalized += piece;
            continue;
        }
        let before = normalized.trim_end_matches(['.', ':', ',', '/', '+', ' ']);
        if before.ends_with('…') {
            normalized.truncate(before.len());
        } else {
            normalized.push('…');
        }
        normalized += &piece[word.len()..];
    }
    // Truncate the template to a fixed length. A caller may already have cut the message at twice
    // this length. Without truncation, the template would then vary with the number of digits.
    let mut text = normalized.split_whitespace().collect::<Vec<_>>().join(" ");
    if let Some((end, _)) = text.char_indices().nth(TEMPLATE_CHARS_MAX) {
        text.replace_range(end.., "…");
    }
    text
}
