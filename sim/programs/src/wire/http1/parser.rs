//! An incremental parser of HTTP/1 messages (RFC 9112), for clients, probes, previews and the
//! request tracker.

use httparse::{Header, Status};

/// The limit on a head, a chunk size line or a trailer, in bytes.
const MAX_BUFFER: usize = 1 << 20;

/// A description of the input that the parser expected, such as `an HTTP chunk size`.
pub(crate) type Expected = &'static str;

/// The start line and the headers of a message.
#[derive(Debug, Default)]
pub(crate) struct Head {
    /// The method and the target of a request, or the status and the reason of a response.
    pub(crate) line: String,
    /// The status of a response, or 0 for a request.
    pub(crate) status: u16,
    /// Whether the connection stays open after this message.
    pub(crate) is_persistent: bool,
    pub(crate) is_chunked: bool,
    pub(crate) is_compressed: bool,
    /// Whether the head does not give the length of the body, which may then never end.
    pub(crate) is_open_ended: bool,
    pub(crate) location: Option<String>,
    /// The raw bytes of the start line and the headers.
    pub(crate) bytes: Vec<u8>,
}

#[derive(Debug)]
pub(crate) enum Part<'a> {
    /// The head of a message. Interim responses, such as `103 Early Hints`, are skipped.
    Head(Head),
    /// A piece of the body, without chunk framing.
    Body(&'a [u8]),
    End,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum State {
    #[default]
    Head,
    /// The number of bytes left in a body that has a `Content-Length`.
    Sized(u64),
    UntilClose,
    ChunkSize,
    /// The number of bytes left in a chunk, excluding its line ending.
    Chunk(u64),
    Trailers,
}

/// Parses one direction of a connection.
#[derive(Debug, Default)]
pub(crate) struct Parser {
    reads_requests: bool,
    state: State,
    /// The incomplete head or line.
    buffer: Vec<u8>,
}

impl Parser {
    pub(crate) fn for_requests() -> Parser {
        Parser { reads_requests: true, ..Parser::default() }
    }

    pub(crate) fn for_responses() -> Parser {
        Parser::default()
    }

    /// Returns true if the end of the connection would complete the current body.
    pub(crate) fn ends_at_close(&self) -> bool {
        self.state == State::UntilClose
    }

    /// Ends the current message after its head. Call this for a response to a `HEAD` request.
    pub(crate) fn skip_body(&mut self) {
        self.state = State::Sized(0);
    }

    /// Removes the next part from `input`. Returns `None` once all of `input` is consumed.
    pub(crate) fn next<'a>(&mut self, input: &mut &'a [u8]) -> Result<Option<Part<'a>>, Expected> {
        loop {
            match &mut self.state {
                State::Sized(0) => {
                    self.state = State::Head;
                    return Ok(Some(Part::End));
                }
                _ if input.is_empty() => return Ok(None),
                State::UntilClose => return Ok(Some(Part::Body(std::mem::take(input)))),
                State::Sized(remaining) | State::Chunk(remaining @ 1..) => {
                    let (body, rest) =
                        input.split_at((input.len() as u64).min(*remaining) as usize);
                    *remaining -= body.len() as u64;
                    *input = rest;
                    return Ok(Some(Part::Body(body)));
                }
                State::Head => {
                    self.read_line(input)?;
                    if matches!(self.buffer[..], [b'\n'] | [b'\r', b'\n']) {
                        // Empty lines may precede a message. Parsing them again for each further
                        // one would take quadratic time.
                        self.buffer.clear();
                        continue;
                    }
                    let is_blank =
                        self.buffer.ends_with(b"\n\r\n") || self.buffer.ends_with(b"\n\n");
                    if (is_blank || input.is_empty())
                        && let Some(head) = self.parse_head()?
                    {
                        return Ok(Some(Part::Head(head)));
                    }
                }
                State::ChunkSize | State::Chunk(0) | State::Trailers => {
                    self.read_line(input)?;
                    if self.buffer.ends_with(b"\n") {
                        self.state = self.state_after_chunk_line()?;
                        self.buffer.clear();
                    }
                }
            }
        }
    }

    fn read_line(&mut self, input: &mut &[u8]) -> Result<(), Expected> {
        let end = input.iter().position(|byte| *byte == b'\n').map_or(input.len(), |at| at + 1);
        self.buffer.extend_from_slice(&input[..end]);
        *input = &input[end..];
        if self.buffer.len() > MAX_BUFFER { Err("HTTP headers of at most 1 MiB") } else { Ok(()) }
    }

    fn state_after_chunk_line(&self) -> Result<State, Expected> {
        match (self.state, httparse::parse_chunk_size(&self.buffer)) {
            (State::ChunkSize, Ok(Status::Complete((_, 0)))) => Ok(State::Trailers),
            (State::ChunkSize, Ok(Status::Complete((_, size)))) => Ok(State::Chunk(size)),
            (State::ChunkSize, _) => Err("an HTTP chunk size"),
            (State::Trailers, _) if self.buffer.trim_ascii().is_empty() => Ok(State::Sized(0)),
            (State::Trailers, _) if self.buffer.contains(&b':') => Ok(State::Trailers),
            (State::Trailers, _) => Err("HTTP trailers"),
            _ if self.buffer.trim_ascii().is_empty() => Ok(State::ChunkSize),
            _ => Err("the end of an HTTP chunk"),
        }
    }

    /// Parses the buffered head and moves on to the body. Returns `None` if the head is incomplete,
    /// or belongs to an interim (1xx) response.
    fn parse_head(&mut self) -> Result<Option<Head>, Expected> {
        let lines = self.buffer.split(|byte| *byte == b'\n').count();
        let (mut headers, mut head) = (vec![httparse::EMPTY_HEADER; lines], Head::default());
        let (parsed, version) = if self.reads_requests {
            let mut request = httparse::Request::new(&mut headers);
            let parsed = request.parse(&self.buffer).map_err(|_| "an HTTP request")?;
            let (method, target) = request.method.zip(request.path).unwrap_or_default();
            head.line = format!("{method} {target}");
            (parsed, request.version)
        } else {
            let mut response = httparse::Response::new(&mut headers);
            let Ok(parsed) = response.parse(&self.buffer) else {
                return Err(response.code.map_or("an HTTP status line", |_| "HTTP headers"));
            };
            head.status = response.code.unwrap_or_default();
            head.line = format!("{} {}", head.status, response.reason.unwrap_or_default());
            (parsed, response.version)
        };
        if parsed.is_partial() {
            return Ok(None);
        }
        let has =
            |name, element: &str| elements(&headers, name).iter().any(|other| other == element);
        head.is_persistent =
            !has("connection", "close") && (version == Some(1) || has("connection", "keep-alive"));
        let has_coding =
            |coding| has("content-encoding", coding) || has("transfer-encoding", coding);
        head.is_compressed = has_coding("gzip") || has_coding("deflate");
        self.state = self.body_state(head.status, &headers)?;
        head.is_chunked = self.state == State::ChunkSize;
        head.is_open_ended = !matches!(self.state, State::Sized(_));
        let location = headers.iter().find(|header| header.name.eq_ignore_ascii_case("location"));
        head.location = location.map(|header| String::from_utf8_lossy(header.value).into_owned());
        head.bytes = std::mem::take(&mut self.buffer);
        Ok((self.state != State::Head).then_some(head))
    }

    /// Returns the state for reading the body, according to its framing (RFC 9112, section 6.3).
    fn body_state(&self, status: u16, headers: &[Header<'_>]) -> Result<State, Expected> {
        match status {
            100 | 102..200 => return Ok(State::Head),
            101 | 204 | 304 => return Ok(State::Sized(0)),
            _ => {}
        }
        if let Some(coding) = elements(headers, "transfer-encoding").last() {
            return Ok(if coding == "chunked" { State::ChunkSize } else { State::UntilClose });
        }
        let lengths = elements(headers, "content-length");
        let Some(first) = lengths.first() else {
            return Ok(if self.reads_requests { State::Sized(0) } else { State::UntilClose });
        };
        match first.parse() {
            Ok(length) if lengths.iter().all(|other| other == first) => Ok(State::Sized(length)),
            _ => Err("one number as the Content-Length"),
        }
    }
}

/// Returns the comma-separated elements of all headers with this name, in lower case.
fn elements(headers: &[Header<'_>], name: &str) -> Vec<String> {
    let mut elements = Vec::new();
    for header in headers.iter().filter(|header| header.name.eq_ignore_ascii_case(name)) {
        let value = String::from_utf8_lossy(header.value).to_ascii_lowercase();
        elements.extend(value.split(',').map(|element| element.trim().to_string()));
    }
    elements
}
