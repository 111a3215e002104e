//! Describes the messages of PostgreSQL's protocol: queries, rows, command tags and errors.

use super::frames::{Decoder, Frame};
use crate::requests::{Event, Status};
use squall::sorted::VecMap;

/// How many prepared statements of a connection are remembered.
const MAX_STATEMENTS: usize = 1024;
/// How many characters of a query are shown.
const MAX_QUERY_CHARS: usize = 160;
/// How many parameters or columns are shown.
const MAX_VALUES: usize = 8;
/// A sentinel frame size, which means that the rest of the stream cannot be decoded.
const UNDECODABLE_SIZE: usize = usize::MAX;

/// Decodes one direction of a PostgreSQL connection.
pub(super) struct Postgres {
    state: State,
    /// The queries of prepared statements, by name.
    statements: VecMap<String, String>,
    /// Whether a row of the current result has been shown.
    has_shown_row: bool,
    /// The first word of the statement that the next `Sync` message completes.
    command: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    /// The client is sending its startup messages, which have no type byte.
    ClientStartup,
    Client,
    /// The server has not sent a regular message yet. It may first send the single byte `N` to
    /// refuse encryption.
    ServerStartup,
    Server,
}

impl Postgres {
    /// Returns a decoder if a stream's first bytes are the first message of a PostgreSQL client or
    /// server.
    pub(super) fn detect(first: &[u8]) -> Option<Postgres> {
        let state = match first {
            [0, 0, _, _, 0, 3, 0, 0..=2, .., 0] if read_size(first) == Some(first.len()) => {
                State::ClientStartup
            }
            [0, 0, 0, 8, 4, 0xd2, 0x16, 0x2f | 0x30] => State::ClientStartup,
            [b'N'] | [b'R', 0, 0, 0, _, 0, 0, 0, 0..=12, ..] | [b'E', 0, 0, _, _, b'S', ..] => {
                State::ServerStartup
            }
            _ => return None,
        };
        Some(Postgres { state, statements: VecMap::new(), has_shown_row: false, command: None })
    }

    fn decode_request(&mut self, kind: u8, mut body: &[u8], events: &mut Vec<Event>) -> Frame {
        match kind {
            b'Q' => {
                let query = read_query(&mut body);
                events.push(Event::begin(0, first_word(&query)));
                Frame::Content(query)
            }
            b'S' | b'F' => {
                events.push(Event::begin(0, self.command.take().unwrap_or("PREPARE".to_string())));
                Frame::Control("PostgreSQL request")
            }
            b'P' => {
                let (name, query) = (read_string(&mut body), read_query(&mut body));
                if self.statements.len() == MAX_STATEMENTS {
                    self.statements.pop_first();
                }
                let frame = Frame::Content(format!("prepare {query}"));
                self.statements.insert(name, query);
                frame
            }
            b'B' => {
                let (_portal, name) = (read_string(&mut body), read_string(&mut body));
                self.command = self.statements.get(&name).map(|query| first_word(query));
                let formats = read_count(&mut body);
                let values = describe_values(body.get(2 * formats..).unwrap_or_default());
                Frame::Content(format!("{} {values}", self.statements.get(&name).unwrap_or(&name)))
            }
            b'p' => Frame::Control("PostgreSQL authentication"),
            b'X' => Frame::Control("PostgreSQL Terminate"),
            b'd' => Frame::Control("PostgreSQL CopyData"),
            _ => Frame::Control("PostgreSQL request"),
        }
    }

    fn decode_response(&mut self, kind: u8, mut body: &[u8], events: &mut Vec<Event>) -> Frame {
        match kind {
            b'E' => {
                let status = if blames_server(body) { Status::Failed } else { Status::Rejected };
                events.push(Event::Status(0, status(super::shorten(&describe_error(body)))));
            }
            b'Z' => events.push(Event::End(0)),
            // The server ignores `Sync` during `COPY`, so responses no longer match requests.
            b'G' | b'W' => events.push(Event::Upgrade),
            _ => {}
        }
        match (kind, std::mem::replace(&mut self.has_shown_row, kind == b'D')) {
            (b'D', false) => Frame::Content(format!("row {}", describe_values(body))),
            (b'D', true) => Frame::Control("PostgreSQL rows"),
            (b'C', _) => Frame::Content(read_string(&mut body)),
            (b'E' | b'N', _) => Frame::Content(describe_error(body)),
            (b'R', _) => Frame::Control("PostgreSQL authentication"),
            (b'Z', _) => Frame::Status("ready for query"),
            (b'd', _) => Frame::Control("PostgreSQL CopyData"),
            _ => Frame::Control("PostgreSQL response"),
        }
    }
}

impl Decoder for Postgres {
    fn frame_size(&self, bytes: &[u8]) -> Option<usize> {
        match (self.state, bytes.first()?) {
            (State::ClientStartup, 0) => Some(read_size(bytes)?.max(4)),
            (State::ServerStartup, b'N') => Some(1),
            (State::Client | State::Server, _) | (State::ServerStartup, b'R' | b'E' | b'v') => {
                Some(1 + read_size(&bytes[1..])?.max(4))
            }
            // Either TLS has begun, or the stream is not PostgreSQL.
            (State::ClientStartup | State::ServerStartup, _) => Some(UNDECODABLE_SIZE),
        }
    }

    fn decode(&mut self, frame: &[u8], events: &mut Vec<Event>) -> Frame {
        match self.state {
            _ if self.frame_size(frame) == Some(UNDECODABLE_SIZE) => {
                Frame::Status("undecodable data")
            }
            State::ClientStartup if frame.len() == 8 => Frame::Status("asks for encryption"),
            State::ClientStartup => {
                self.state = State::Client;
                events.push(Event::begin(0, "STARTUP".to_string()));
                Frame::Control("PostgreSQL startup")
            }
            State::ServerStartup if frame.len() == 1 => Frame::Status("N"),
            State::ServerStartup | State::Server => {
                self.state = State::Server;
                self.decode_response(frame[0], &frame[5..], events)
            }
            State::Client => self.decode_request(frame[0], &frame[5..], events),
        }
    }

    fn is_undecodable(&self, bytes: &[u8]) -> bool {
        self.frame_size(bytes) == Some(UNDECODABLE_SIZE)
    }
}

fn read_size(bytes: &[u8]) -> Option<usize> {
    Some(u32::from_be_bytes(*bytes.first_chunk()?) as usize)
}

fn read_count(bytes: &mut &[u8]) -> usize {
    let count = bytes.split_off(..2).and_then(<[u8]>::first_chunk);
    count.map_or(0, |count| usize::from(u16::from_be_bytes(*count)))
}

fn read_string(bytes: &mut &[u8]) -> String {
    let end = bytes.iter().position(|byte| *byte == 0).unwrap_or(bytes.len());
    let text = String::from_utf8_lossy(&bytes[..end]).into_owned();
    *bytes = bytes.get(end + 1..).unwrap_or_default();
    text
}

/// Returns the keyword with which a statement begins, or `SQL` if it begins with a comment.
fn first_word(query: &str) -> String {
    let word = query.split(|it: char| !it.is_ascii_alphabetic()).next().filter(|it| !it.is_empty());
    word.unwrap_or("SQL").to_ascii_uppercase()
}

fn read_query(bytes: &mut &[u8]) -> String {
    let query = read_string(bytes);
    super::truncate(&query.split_whitespace().collect::<Vec<_>>().join(" "), MAX_QUERY_CHARS)
}

/// Describes the parameters of a `Bind` message or the columns of a row. Binary values of 2, 4 or 8
/// bytes are shown as integers.
fn describe_values(mut bytes: &[u8]) -> String {
    let count = read_count(&mut bytes);
    let mut values = Vec::new();
    while values.len() < count.min(MAX_VALUES)
        && let Some(size) = bytes.split_off(..4).and_then(read_size)
    {
        if size == u32::MAX as usize {
            values.push("NULL".to_string());
            continue;
        }
        let Some(value) = bytes.split_off(..size) else { break };
        values.push(match (std::str::from_utf8(value), value) {
            (Ok(text), _) if !text.contains(char::is_control) => super::shorten(text),
            (_, &[a, b]) => i16::from_be_bytes([a, b]).to_string(),
            (_, &[a, b, c, d]) => i32::from_be_bytes([a, b, c, d]).to_string(),
            _ => match value.try_into() {
                Ok(integer) => i64::from_be_bytes(integer).to_string(),
                Err(_) => super::hex_dump(value),
            },
        });
    }
    if values.len() < count {
        values.push("…".to_string());
    }
    format!("[{}]", values.join(", "))
}

/// Returns true if an error ends the session, or if its SQLSTATE indicates insufficient resources,
/// a system error or an internal error.
fn blames_server(body: &[u8]) -> bool {
    let starts: [&[u8]; 5] = [b"SFATAL", b"SPANIC", b"C53", b"C58", b"CXX"];
    body.split(|byte| *byte == 0).any(|field| starts.iter().any(|start| field.starts_with(start)))
}

/// Returns the severity, SQLSTATE and message of an error or a notice.
fn describe_error(mut body: &[u8]) -> String {
    let mut parts = Vec::new();
    while let Some(field) = body.split_off_first() {
        let value = read_string(&mut body);
        if matches!(field, b'S' | b'C' | b'M') {
            parts.push(value);
        }
    }
    parts.join(" ")
}

#[cfg(test)]
mod tests {
    use super::super::streams::label_segments;

    fn message(kind: u8, body: &[u8]) -> Vec<u8> {
        [&[kind, 0, 0, 0, body.len() as u8 + 4], body].concat()
    }

    #[test]
    fn bind_shows_prepared_query_and_parameters() {
        let labels = label_segments(&[
            b"\0\0\0\x08\x04\xd2\x16\x2f",
            b"\0\0\0\x09\0\x03\0\0\0",
            &message(b'P', b"s\0SELECT\n  $1, $2\0\0\0"),
            &message(b'B', b"\0s\0\0\0\0\x02\0\0\0\x02hi\xff\xff\xff\xff\0\0"),
        ]);
        assert_eq!(labels[2..], ["prepare SELECT $1, $2", "SELECT $1, $2 [hi, NULL]"]);
    }

    #[test]
    fn responses_show_first_row_tag_and_error() {
        let row = message(b'D', b"\0\x01\0\0\0\x04\0\0\0\x07");
        let labels = label_segments(&[
            b"N",
            &message(b'R', b"\0\0\0\0"),
            &[row.clone(), row, message(b'C', b"SELECT 2\0"), message(b'Z', b"I")].concat(),
            &message(b'E', b"SERROR\0VERROR\0C40001\0Mcould not serialize\0\0"),
        ]);
        assert_eq!(labels[2..], ["row [7], SELECT 2", "ERROR 40001 could not serialize"]);
    }
}
