//! The query language for searches and filters: free text, and terms such as `node:n4` or
//! `-kind:drop`.

use crate::recording::Recording;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::NodeId;
use std::fmt;

/// The valid values of a `kind:` term.
const KINDS: [&str; 15] = [
    "deliver", "drop", "timer", "sync", "effect", "idle", "start", "crash", "pause", "resume",
    "client", "session", "fault", "calm", "operate",
];

/// A parsed search or filter query.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Query {
    text: String,
    terms: Vec<(bool, Term)>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Term {
    Node(String),
    Kind(String),
    Message(String),
    Field(String),
    Log(String),
    Text(String),
}

/// An error returned when a query contains an invalid term.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueryError(String);

impl fmt::Display for QueryError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for QueryError {}

impl Query {
    /// Parses a query of whitespace-separated terms.
    ///
    /// # Errors
    /// Returns an error if a key is not `node:`, `kind:`, `msg:`, `field:` or `log:`, or if an
    /// event kind is unknown.
    pub fn parse(text: &str) -> Result<Query, QueryError> {
        let mut terms = Vec::new();
        let mut negated = false;
        for token in text.split_whitespace() {
            if token == "not" {
                negated = true;
                continue;
            }
            let (minus, token) = match token.strip_prefix('-') {
                Some(rest) if !rest.is_empty() => (true, rest),
                _ => (false, token),
            };
            terms.push((negated || minus, parse_term(token)?));
            negated = false;
        }
        Ok(Query { text: text.trim().to_string(), terms })
    }

    /// Returns the query as the user typed it.
    #[must_use]
    pub fn text(&self) -> &str {
        &self.text
    }

    /// Returns true if `event` satisfies every term of the query.
    #[must_use]
    pub fn matches(&self, recording: &Recording, event: &Event) -> bool {
        self.terms.iter().all(|(negated, term)| term.matches(recording, event) != *negated)
    }
}

fn parse_term(token: &str) -> Result<Term, QueryError> {
    let lower = token.to_lowercase();
    let Some((key, value)) = lower.split_once(':').filter(|(_, value)| !value.is_empty()) else {
        return Ok(Term::Text(lower));
    };
    let value = value.to_string();
    match key {
        // A Rust path, such as the target of a log record.
        _ if value.starts_with(':') => Ok(Term::Text(lower)),
        "log" => Ok(Term::Log(value)),
        "node" => Ok(Term::Node(value)),
        "kind" if KINDS.contains(&value.as_str()) => Ok(Term::Kind(value)),
        "kind" => {
            let known = KINDS.join(", ");
            Err(QueryError(format!("unknown kind `{value}`; the kinds are {known}")))
        }
        "msg" => Ok(Term::Message(value)),
        "field" => Ok(Term::Field(value)),
        _ => Err(QueryError(format!(
            "unknown key `{key}:`; the keys are node: kind: msg: field: log:"
        ))),
    }
}

impl Term {
    fn matches(&self, recording: &Recording, event: &Event) -> bool {
        let has_name = |id: NodeId, name: &str| recording.name(id).eq_ignore_ascii_case(name);
        let has_log = |text: &str| {
            let records = recording.logs(event.id);
            records.iter().any(|record| contains_ignore_case(&record.to_string(), text))
        };
        match self {
            Term::Kind(kind) => event_kind_name(event.kind) == kind,
            Term::Text(text) => {
                contains_ignore_case(&recording.describe_event(event), text)
                    || has_log(text)
                    || recording.has_programs()
                        && contains_ignore_case(&recording.describe_row(event), text)
            }
            Term::Log(text) => has_log(text),
            Term::Message(text) => match event.kind {
                EventKind::Deliver { .. } | EventKind::Lost { .. } => {
                    contains_ignore_case(&recording.describe_event(event), text)
                        || recording.has_programs()
                            && contains_ignore_case(&recording.describe_row(event), text)
                }
                _ => false,
            },
            Term::Node(name) => match event.kind {
                EventKind::Deliver { from, .. } => {
                    has_name(from, name)
                        || event.place.is_some_and(|participant| has_name(participant, name))
                }
                EventKind::Lost { from, to, .. } => has_name(from, name) || has_name(to, name),
                _ => event.place.is_some_and(|participant| has_name(participant, name)),
            },
            Term::Field(name) => recording.changed_fields(event).any(|changed| changed == name),
        }
    }
}

fn contains_ignore_case(text: &str, needle: &str) -> bool {
    let ascii = text.is_ascii() && needle.is_ascii();
    if !ascii {
        return text.to_lowercase().contains(needle);
    }
    let (text, needle) = (text.as_bytes(), needle.as_bytes());
    text.windows(needle.len()).any(|window| window.eq_ignore_ascii_case(needle))
}

/// Returns the name of an event kind, as used in `kind:` terms.
pub(crate) fn event_kind_name(kind: EventKind) -> &'static str {
    match kind {
        EventKind::Deliver { .. } => "deliver",
        EventKind::Lost { .. } => "drop",
        EventKind::Timer => "timer",
        EventKind::Synced => "sync",
        EventKind::Effect => "effect",
        EventKind::Idle => "idle",
        EventKind::Start { .. } => "start",
        EventKind::Crash => "crash",
        EventKind::Pause => "pause",
        EventKind::Resume => "resume",
        EventKind::Invoke | EventKind::TimedOut | EventKind::Retry => "client",
        EventKind::Session { .. } | EventKind::Resend { .. } => "session",
        EventKind::Begin { .. }
        | EventKind::Turn { .. }
        | EventKind::End { .. }
        | EventKind::Skip { .. } => "fault",
        EventKind::Calm => "calm",
        EventKind::Operate => "operate",
    }
}
