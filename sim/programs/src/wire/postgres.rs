//! PostgreSQL's protocol: queries, rows, command tags and errors.

use super::frames::{self, FrameDecoder};
use super::payload::hex_dump;
use super::{Call, Description, Detail, Event, Labelling, Output, Payload, Protocol, Status};
use crate::base::text::{shorten, truncate};
use squall::sorted::VecMap;

pub(super) const PROTOCOL: Protocol =
    Protocol { detect: frames::detect::<Postgres>, labelling: Labelling::Decoder };

/// How many prepared statements of a connection are remembered.
const MAX_STATEMENTS: usize = 1024;
/// How many characters of a query are shown.
const MAX_QUERY_CHARS: usize = 160;
/// How many parameters or columns are shown.
const MAX_VALUES: usize = 8;
/// The verb of a `Sync` message that completes no known statement.
const PREPARE: &str = "PREPARE";
/// A sentinel frame size, which means that the rest of the stream cannot be decoded.
const UNDECODABLE_SIZE: usize = usize::MAX;

/// Decodes one direction of a PostgreSQL connection.
struct Postgres {
    state: State,
    /// The queries of prepared statements, by name. Only [`Detail::Contents`] keeps them whole.
    statements: VecMap<String, String>,
    /// Whether a row of the current result has been shown.
    has_shown_row: bool,
    /// The latest statement that was bound since the last `Sync` message, which completes it.
    bound: Option<Call>,
    /// The name of the latest statement that was prepared since the last `Sync` message.
    prepared: Option<String>,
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

impl FrameDecoder for Postgres {
    fn detect(first: &[u8]) -> Option<Postgres> {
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
        Some(Postgres {
            state,
            statements: VecMap::new(),
            has_shown_row: false,
            bound: None,
            prepared: None,
        })
    }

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

    fn decode(&mut self, frame: &[u8], out: &mut Output) {
        match self.state {
            _ if self.is_undecodable(frame) => {
                out.describe(|| Description::Status("undecodable data"))
            }
            State::ClientStartup if frame.len() == 8 => {
                out.describe(|| Description::Status("asks for encryption"));
            }
            State::ClientStartup => {
                self.state = State::Client;
                out.describe(|| Description::Control("PostgreSQL startup"));
                out.call(0, new_call("STARTUP".to_string(), String::new()));
            }
            State::ServerStartup if frame.len() == 1 => out.describe(|| Description::Status("N")),
            State::ServerStartup | State::Server => {
                self.state = State::Server;
                self.decode_response(frame[0], &frame[5..], out);
            }
            State::Client => self.decode_request(frame[0], &frame[5..], out),
        }
    }

    fn is_undecodable(&self, bytes: &[u8]) -> bool {
        self.frame_size(bytes) == Some(UNDECODABLE_SIZE)
    }
}

impl Postgres {
    fn decode_request(&mut self, kind: u8, mut body: &[u8], out: &mut Output) {
        match kind {
            b'Q' => {
                let statement = read_string(&mut body);
                let call = new_call(first_word(&statement), statement);
                out.describe(|| Description::Content(abbreviate(&call.statement)));
                out.call(0, call);
            }
            b'P' => self.decode_parse(body, out),
            b'B' => self.decode_bind(body, out),
            b'S' | b'F' => self.decode_sync(out),
            b'p' => out.describe(|| Description::Control("PostgreSQL authentication")),
            b'X' => out.describe(|| Description::Control("PostgreSQL Terminate")),
            b'd' => out.describe(|| Description::Control("PostgreSQL CopyData")),
            _ => out.describe(|| Description::Control("PostgreSQL request")),
        }
    }

    fn decode_parse(&mut self, mut body: &[u8], out: &mut Output) {
        let name = read_string(&mut body);
        let mut statement = read_string(&mut body);
        if out.detail == Detail::Contents {
            self.prepared = Some(name.clone());
        } else {
            statement = abbreviate(&statement);
        }
        out.describe(|| Description::Content(format!("prepare {statement}")));
        if self.statements.len() == MAX_STATEMENTS {
            self.statements.pop_first();
        }
        self.statements.insert(name, statement);
    }

    fn decode_bind(&mut self, mut body: &[u8], out: &mut Output) {
        let _portal = read_string(&mut body);
        let name = read_string(&mut body);
        let formats = read_count(&mut body);
        let values = body.get(2 * formats..).unwrap_or_default();
        let mut call = match self.statements.get(&name) {
            Some(statement) => new_call(first_word(statement), statement.clone()),
            None => new_call(PREPARE.to_string(), String::new()),
        };
        out.describe(|| {
            let statement = self.statements.get(&name).unwrap_or(&name);
            Description::Content(format!("{statement} {}", describe_values(values)))
        });
        if out.detail == Detail::Contents {
            call.arguments = Values::new(values).map(|value| value.map(Payload::new)).collect();
            if let Some(earlier) = self.bound.take() {
                call.pipeline_after(earlier);
            }
        }
        self.bound = Some(call);
    }

    /// Emits one call for the messages since the last `Sync`, because they share one response.
    fn decode_sync(&mut self, out: &mut Output) {
        let prepared = self.prepared.take().and_then(|name| self.statements.get(&name));
        let call = self.bound.take().unwrap_or_else(|| {
            new_call(PREPARE.to_string(), prepared.cloned().unwrap_or_default())
        });
        out.describe(|| Description::Control("PostgreSQL request"));
        out.call(0, call);
    }

    fn decode_response(&mut self, kind: u8, mut body: &[u8], out: &mut Output) {
        let follows_row = std::mem::replace(&mut self.has_shown_row, kind == b'D');
        out.describe(|| describe_response(kind, body, follows_row));
        match kind {
            b'D' => out.body(0, body),
            b'C' => out.code(0, || read_string(&mut body)),
            b'E' => {
                out.code(0, || error_fields(body, b"C").concat());
                let status = if blames_server(body) { Status::Failed } else { Status::Rejected };
                out.push(Event::Status(0, status(shorten(&describe_error(body)))));
            }
            b'Z' => out.push(Event::End(0)),
            // The server ignores `Sync` during `COPY`, so responses no longer match requests.
            b'G' | b'W' => out.push(Event::Upgrade),
            _ => {}
        }
    }
}

fn new_call(verb: String, statement: String) -> Call {
    Call { statement, ..Call::new("postgres", verb, String::new()) }
}

fn describe_response(kind: u8, mut body: &[u8], follows_row: bool) -> Description {
    match kind {
        b'D' if follows_row => Description::Control("PostgreSQL rows"),
        b'D' => Description::Content(format!("row {}", describe_values(body))),
        b'C' => Description::Content(read_string(&mut body)),
        b'E' | b'N' => Description::Content(describe_error(body)),
        b'R' => Description::Control("PostgreSQL authentication"),
        b'Z' => Description::Status("ready for query"),
        b'd' => Description::Control("PostgreSQL CopyData"),
        _ => Description::Control("PostgreSQL response"),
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
fn first_word(statement: &str) -> String {
    let mut words =
        statement.trim_start().split(|character: char| !character.is_ascii_alphabetic());
    words.next().filter(|word| !word.is_empty()).unwrap_or("SQL").to_ascii_uppercase()
}

/// Puts a statement on one line, and truncates it to [`MAX_QUERY_CHARS`].
fn abbreviate(statement: &str) -> String {
    truncate(&statement.split_whitespace().collect::<Vec<_>>().join(" "), MAX_QUERY_CHARS)
}

/// The parameters of a `Bind` message or the columns of a row. An item of `None` is `NULL`.
struct Values<'a> {
    remaining: usize,
    bytes: &'a [u8],
}

impl Values<'_> {
    fn new(mut bytes: &[u8]) -> Values<'_> {
        Values { remaining: read_count(&mut bytes), bytes }
    }
}

impl<'a> Iterator for Values<'a> {
    type Item = Option<&'a [u8]>;

    fn next(&mut self) -> Option<Self::Item> {
        self.remaining = self.remaining.checked_sub(1)?;
        let size = read_size(self.bytes.split_off(..4)?)?;
        if size == u32::MAX as usize { Some(None) } else { self.bytes.split_off(..size).map(Some) }
    }
}

fn describe_values(bytes: &[u8]) -> String {
    let values = Values::new(bytes);
    let count = values.remaining;
    let mut texts: Vec<String> = values.take(MAX_VALUES).map(describe_value).collect();
    if texts.len() < count {
        texts.push("…".to_string());
    }
    format!("[{}]", texts.join(", "))
}

/// Describes a parameter or a column. Binary values of 2, 4 or 8 bytes are shown as integers.
fn describe_value(value: Option<&[u8]>) -> String {
    let Some(value) = value else { return "NULL".to_string() };
    if let Ok(text) = std::str::from_utf8(value)
        && !text.contains(char::is_control)
    {
        shorten(text)
    } else if let Ok(integer) = value.try_into() {
        i16::from_be_bytes(integer).to_string()
    } else if let Ok(integer) = value.try_into() {
        i32::from_be_bytes(integer).to_string()
    } else if let Ok(integer) = value.try_into() {
        i64::from_be_bytes(integer).to_string()
    } else {
        hex_dump(value)
    }
}

/// Returns true if an error ends the session, or if its SQLSTATE indicates insufficient resources,
/// a system error or an internal error.
fn blames_server(body: &[u8]) -> bool {
    let starts: [&[u8]; 5] = [b"SFATAL", b"SPANIC", b"C53", b"C58", b"CXX"];
    body.split(|byte| *byte == 0).any(|field| starts.iter().any(|start| field.starts_with(start)))
}

/// Returns the severity, SQLSTATE and message of an error or a notice.
fn describe_error(body: &[u8]) -> String {
    error_fields(body, b"SCM").join(" ")
}

/// Returns the values of an error's fields that have one of these types.
fn error_fields(mut body: &[u8], types: &[u8]) -> Vec<String> {
    let mut values = Vec::new();
    while let Some(field) = body.split_off_first() {
        let value = read_string(&mut body);
        if types.contains(field) {
            values.push(value);
        }
    }
    values
}

#[cfg(test)]
mod tests {
    use crate::preview::label_segments;
    use crate::wire::Side::{Client, Server};
    use crate::wire::testing::{postgres_message as message, transcribe};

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

    #[test]
    fn statements_and_results_are_decoded() {
        let batch = [
            message(b'P', b"\0begin\0\0\0"),
            message(b'B', b"\0\0\0\0\0\0\0\0"),
            message(b'P', b"s\0 select\n $1, $2\0\0\0"),
            message(b'B', b"\0s\0\0\0\0\x02\0\0\0\x02hi\xff\xff\xff\xff\0\0"),
            message(b'S', b""),
        ];
        let ready = message(b'Z', b"I");
        let rows = [message(b'D', b"row"), message(b'C', b"SELECT 1\0"), ready.clone()];
        let error = [message(b'E', b"SERROR\0C40001\0Mconflict\0\0"), ready.clone()];
        let lines = transcribe(
            &[(Client, b"\0\0\0\x09\0\x03\0\0\0"), (Server, &message(b'R', b"\0\0\0\0"))],
            &[
                (Server, &ready),
                (Client, &batch.concat()),
                (Server, &rows.concat()),
                (Client, &message(b'Q', b"COMMIT\0")),
                (Server, &error.concat()),
                (Client, &[message(b'P', b"t\0DELETE FROM a\0\0\0"), message(b'S', b"")].concat()),
            ],
        );
        let expected = [
            "postgres STARTUP",
            "End(0)",
            r"postgres BEGIN `begin`, then postgres SELECT ` select\n $1, $2` 'hi' NULL",
            "Body row",
            r#"Code(0, "SELECT 1")"#,
            "End(0)",
            "postgres COMMIT `COMMIT`",
            r#"Code(0, "40001")"#,
            r#"Status(0, Rejected("ERROR 40001 conflict"))"#,
            "End(0)",
            "postgres PREPARE `DELETE FROM a`",
        ];
        assert_eq!(lines, expected);
    }
}
