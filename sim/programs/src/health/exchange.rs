//! Follows one HTTP/1 request and its response through their TCP segments.

use super::Moment;
use super::response::HttpResponse;
use squall::prelude::{NodeId, Span};

const METHODS: [&[u8]; 6] = [b"GET /", b"HEAD /", b"POST /", b"PUT /", b"PATCH /", b"DELETE /"];
const SEPARATORS: [char; 4] = ['/', '?', '=', '&'];
/// The query parameters with which a client asks the server to wait.
const WAITING_PARAMETERS: [&str; 3] = ["follow", "wait", "watch"];
pub(super) const HEAD_BYTES_MAX: usize = 16 * 1024;
/// A longer request is not kept for a repetition.
const REQUEST_BYTES_MAX: usize = 1 << 20;

pub(super) fn is_http_request(payload: &[u8]) -> bool {
    let method = payload.iter().take_while(|it| it.is_ascii_uppercase()).count();
    let has_version = || head_of(payload).lines().take(1).any(|it| it.contains(" HTTP/1."));
    METHODS.iter().any(|method| payload.starts_with(method))
        || method > 0 && payload[method..].starts_with(b" /") && has_version()
}

/// A set of requests, in which a response to one shows that the others can be served.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Class {
    Update,
    Get,
    /// A method and a path, with or without the query. `*` replaces each id.
    Route(String),
    /// A method and a whole target that has a digit.
    Target(String),
}

/// Returns the method and the target of a request.
pub(super) fn request_line(head: &str) -> &str {
    let line = head.lines().next().unwrap_or_default();
    line.rsplit_once(" HTTP/").map_or(line, |(start, _)| start)
}

pub(super) fn route_of(method_and_target: &str) -> String {
    if method_and_target.starts_with("gRPC ") {
        return method_and_target.to_string();
    }
    let mut route = String::new();
    for piece in method_and_target.split_inclusive(SEPARATORS) {
        let (part, separator) = piece.split_at(piece.trim_end_matches(SEPARATORS).len());
        let is_version = matches!(part.as_bytes(), [b'v', _]) && separator == "/";
        let is_id = !is_version && part.contains(|it: char| it.is_ascii_digit());
        route += if is_id { "*" } else { part };
        route += separator;
    }
    route
}

/// Returns true if the target in `line` begins with the parts of `pattern`; `*` is any one part.
pub(super) fn has_target(line: &str, pattern: &str) -> bool {
    let mut rest = line.split(' ').nth(1).unwrap_or_default();
    let mut ends_part = true;
    for literal in pattern.split('*') {
        let Some(after) = rest.strip_prefix(literal) else { return false };
        rest = after.trim_start_matches(|it| !SEPARATORS.contains(&it));
        ends_part = rest == after || literal.is_empty() || literal.ends_with(SEPARATORS);
    }
    ends_part
}

/// Also recognises the watches of etcd, and the blocking queries of Consul and Nomad.
pub(super) fn is_long_poll(line: &str) -> bool {
    let (start, query) = line.split_once('?').unwrap_or((line, ""));
    let asks_to_wait = |parameter: &str| {
        let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
        (WAITING_PARAMETERS.contains(&name) || name == "index" && start.starts_with("GET /v1/"))
            && !["false", "0"].contains(&value)
    };
    start == "POST /v3/watch" || query.split('&').any(asks_to_wait)
}

/// Returns the first line and the headers of a request or response.
pub(super) fn head_of(payload: &[u8]) -> String {
    let start = &payload[..payload.len().min(HEAD_BYTES_MAX)];
    let end = start.windows(4).position(|it| it == b"\r\n\r\n").unwrap_or(start.len());
    start[..end].iter().map(|it| if it.is_ascii() { char::from(*it) } else { '_' }).collect()
}

pub(super) fn header<'a>(head: &'a str, name: &str) -> Option<&'a str> {
    let mut headers = head.lines().skip(1).filter_map(|line| line.split_once(':'));
    Some(headers.find(|(other, _)| other.eq_ignore_ascii_case(name))?.1.trim())
}

/// Returns the size of a message with a `Content-Length`.
pub(super) fn declared_size(head: &str) -> Option<u64> {
    let body: u32 = header(head, "content-length")?.parse().ok()?;
    Some(head.len() as u64 + 4 + u64::from(body))
}

pub(super) struct Exchange {
    /// The method and the target.
    pub(super) line: String,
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
    /// The request, as far as it has arrived in order.
    pub(super) bytes: Vec<u8>,
    pub(super) response: HttpResponse,
    /// The sequence number of the response's next byte.
    response_end: u64,
}

impl Exchange {
    /// `infers_polls` says whether a parameter such as `watch` makes the request a long poll.
    pub(super) fn new(
        sender: NodeId,
        sequence: u64,
        request: &[u8],
        infers_polls: bool,
    ) -> Exchange {
        let head = head_of(request);
        let line = request_line(&head);
        let is_poll = infers_polls && is_long_poll(line);
        let is_awaited = !is_poll && header(&head, "transfer-encoding").is_none();
        let mut classes = vec![if line.starts_with("GET") { Class::Get } else { Class::Update }];
        if is_awaited {
            classes.extend(line.split_once('?').map(|(start, _)| Class::Route(route_of(start))));
            classes.push(Class::Route(route_of(line)));
        }
        let silent_classes = if is_awaited { classes.clone() } else { Vec::new() };
        if is_awaited && line.contains(|it: char| it.is_ascii_digit()) {
            classes.push(Class::Target(line.to_string()));
        }
        let mut response = HttpResponse::new(line.starts_with("HEAD"), infers_polls);
        if !is_awaited {
            response.stream_time = Span::ZERO;
        }
        Exchange {
            line: line.to_string(),
            sender,
            sequence,
            moment: Moment::now(),
            silent_classes,
            classes,
            missing_end: declared_size(&head).map(|size| sequence + size),
            closed: None,
            bytes: request.to_vec(),
            response,
            response_end: 0,
        }
    }

    pub(super) fn may_wait_for_client(&self) -> bool {
        self.missing_end.is_some() || self.response.may_be_blocked()
    }

    /// Adds a segment of the request. Returns true if `bytes` is then the whole request.
    pub(super) fn record_request(&mut self, sequence: u64, payload: &[u8]) -> bool {
        let known = self.bytes.len();
        if sequence == self.sequence + known as u64 && known < REQUEST_BYTES_MAX {
            self.bytes.extend_from_slice(payload);
        }
        self.missing_end.take_if(|end| *end <= sequence + payload.len() as u64);
        let head = head_of(&self.bytes);
        declared_size(&head).unwrap_or(head.len() as u64 + 4) == self.bytes.len() as u64
    }

    /// Returns the part of a segment of the response that is not a retransmission.
    pub(super) fn new_part<'a>(&mut self, sequence: u64, payload: &'a [u8]) -> &'a [u8] {
        let repeated = self.response_end.saturating_sub(sequence) as usize;
        self.response_end = self.response_end.max(sequence + payload.len() as u64);
        payload.get(repeated..).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn routes_omit_ids_and_long_polls() {
        let routes = |line: &str| Exchange::new(NodeId::node(0), 0, line.as_bytes(), true).classes;
        let expected = ["PUT /waitlist/*", "PUT /waitlist/*?op=add&id=*"];
        assert_eq!(
            routes("PUT /waitlist/a7?op=add&id=12 HTTP/1.1")[1..3],
            expected.map(|it| Class::Route(it.to_string()))
        );
        for line in ["GET /v1/items?page_index=2", "GET /poll/7", "GET /pods?watch=false"] {
            assert_ne!(routes(line), [Class::Get]);
        }
        for line in ["GET /a?b=1&wait=5m", "GET /v1/kv?index=4", "GET /pods?watch"] {
            assert_eq!(routes(line), [Class::Get]);
        }
    }

    #[test]
    fn declared_long_polls_match_the_start_of_the_target() {
        assert!(has_target("GET /jobs/a7/next?n=1 HTTP/1.1", "/jobs/*/next"));
        assert!(has_target("POST /v1/events HTTP/1.1", "/v1/"));
        assert!(!has_target("GET /jobs/a7/b/next HTTP/1.1", "/jobs/*/next"));
        assert!(!has_target("GET /items/1 HTTP/1.1", "/item"));
        assert!(!has_target("GET /old/events HTTP/1.1", "/events"));
    }
}
