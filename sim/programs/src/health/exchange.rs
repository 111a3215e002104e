//! Follows one HTTP/1 request and its response through their TCP segments.

use super::Moment;
use squall::prelude::NodeId;

const METHODS: [&[u8]; 6] = [b"GET /", b"HEAD /", b"POST /", b"PUT /", b"PATCH /", b"DELETE /"];
/// The words in a request's target that announce a long poll.
const WAITING_WORDS: [&str; 5] = ["index=", "poll", "polling", "wait", "watch"];
const HEAD_BYTES_MAX: usize = 1024;
/// The rest of a longer response may be waiting for the client to read.
const RESPONSE_BYTES_MAX: u64 = 16 * 1024;

pub(super) fn is_http_request(payload: &[u8]) -> bool {
    METHODS.iter().any(|method| payload.starts_with(method))
}

/// A set of requests, in which a response to one shows that the others can be served.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    Update,
    Get,
    /// A method and a path, with or without the query. `*` replaces each part that has a digit.
    Route(String),
}

fn route(method_and_target: &str) -> Class {
    const SEPARATORS: [char; 4] = ['/', '?', '=', '&'];
    let mut route = String::new();
    for piece in method_and_target.split_inclusive(SEPARATORS) {
        let (part, separator) = piece.split_at(piece.trim_end_matches(SEPARATORS).len());
        route += if part.contains(|it: char| it.is_ascii_digit()) { "*" } else { part };
        route += separator;
    }
    Class::Route(route)
}

fn is_long_poll(line: &str) -> bool {
    let lowercase = line.to_ascii_lowercase();
    let mut found = WAITING_WORDS.iter().flat_map(|word| lowercase.match_indices(word));
    found.any(|(at, word)| !line[at + word.len()..].starts_with(|it: char| it.is_ascii_lowercase()))
}

/// Returns the first line and the headers of a request or response.
fn head_of(payload: &[u8]) -> String {
    let start = payload.iter().take(HEAD_BYTES_MAX);
    let mut head: String =
        start.map(|it| if it.is_ascii() { char::from(*it) } else { '_' }).collect();
    head.truncate(head.find("\r\n\r\n").unwrap_or(head.len()));
    head
}

fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    let mut headers = head.lines().skip(1).filter_map(|line| line.split_once(':'));
    Some(headers.find(|(other, _)| other.eq_ignore_ascii_case(name))?.1.trim())
}

/// Returns the size of a message with a `Content-Length`.
fn declared_size(head: &str) -> Option<u64> {
    let body: u32 = header(head, "content-length")?.parse().ok()?;
    Some(head.len() as u64 + 4 + u64::from(body))
}

pub(super) struct Exchange {
    pub(super) sender: NodeId,
    pub(super) sequence: u64,
    pub(super) moment: Moment,
    /// The class of the method, and the routes unless the request may rightly stay open.
    pub(super) classes: Vec<Class>,
    /// The classes that have had no response since this request, if a prompt one is due.
    pub(super) silent_classes: Vec<Class>,
    /// The sequence number at which the request ends, until that has arrived.
    pub(super) missing_end: Option<u64>,
    /// When the client's FIN arrived.
    pub(super) closed: Option<Moment>,
    is_head: bool,
    /// The sequence number at which the response counts as sent, and whether it is a success.
    response: Option<(u64, bool)>,
    is_answered: bool,
}

impl Exchange {
    pub(super) fn new(sender: NodeId, sequence: u64, request: &[u8]) -> Exchange {
        let head = head_of(request);
        let line = head.lines().next().unwrap_or_default();
        let line = line.rsplit_once(" HTTP/").map_or(line, |(start, _)| start);
        let is_awaited = !is_long_poll(line) && header(&head, "transfer-encoding").is_none();
        let mut classes = vec![if line.starts_with("GET") { Class::Get } else { Class::Update }];
        if is_awaited {
            classes.extend(line.split_once('?').map(|(start, _)| route(start)));
            classes.push(route(line));
        }
        Exchange {
            sender,
            sequence,
            moment: Moment::now(),
            silent_classes: if is_awaited { classes.clone() } else { Vec::new() },
            classes,
            missing_end: declared_size(&head).map(|size| sequence + size),
            closed: None,
            is_head: line.starts_with("HEAD"),
            response: None,
            is_answered: false,
        }
    }

    /// If this segment completes the response, returns whether that is a success.
    pub(super) fn record_response(&mut self, sequence: u64, payload: &[u8]) -> Option<bool> {
        if payload.is_empty() || self.is_answered {
            return None;
        }
        let (end, is_success) = *self.response.get_or_insert_with(|| {
            let head = head_of(payload);
            let status = head.get("HTTP/1.1 ".len()..).unwrap_or_default();
            let has_body = status.starts_with('2') && !status.starts_with("204") && !self.is_head;
            let size = if has_body { declared_size(&head).unwrap_or(0) } else { 0 };
            (sequence + size.min(RESPONSE_BYTES_MAX), !status.starts_with('5'))
        });
        self.is_answered = end <= sequence + payload.len() as u64;
        self.is_answered.then_some(is_success)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_omit_ids_and_long_polls() {
        let routes = |line: &str| Exchange::new(NodeId::node(0), 0, line.as_bytes()).classes;
        let expected = ["PUT /waitlist/*", "PUT /waitlist/*?op=add&id=*"];
        assert_eq!(
            routes("PUT /waitlist/a7?op=add&id=12 HTTP/1.1")[1..],
            expected.map(|it| Class::Route(it.to_string()))
        );
        for line in ["GET /longpoll", "GET /a?waitIndex=3", "GET /kv?index=4", "GET /Watch/a"] {
            assert_eq!(routes(line), [Class::Get]);
        }
    }

    #[test]
    fn response_is_complete_with_its_body() {
        let head = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n";
        let mut get = Exchange::new(NodeId::node(0), 0, b"GET /");
        assert_eq!(get.record_response(0, head), None);
        assert_eq!(get.record_response(head.len() as u64, b"ok"), Some(true));
        let mut bodiless = Exchange::new(NodeId::node(0), 0, b"HEAD /");
        assert_eq!(bodiless.record_response(0, head), Some(true));
    }
}
