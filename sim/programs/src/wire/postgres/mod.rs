//! PostgreSQL's protocol: queries, rows, command tags and errors.

mod binary;

use super::frames::{self, FrameDecoder};
use super::sql::{self, MAX_STATEMENTS, PREPARE, STARTUP, Statements, first_word, read_string};
use super::{Call, Description, Detail, Event, Labelling, Output, Payload, Protocol, Status};
use crate::base::text::shorten;
use std::collections::VecDeque;

pub(super) const PROTOCOL: Protocol =
    Protocol { detect: frames::detect::<Postgres>, labelling: Labelling::Decoder, revision: 0 };

/// How many bytes of a statement's name are significant to the server.
const MAX_NAME_BYTES: usize = 63;
/// A sentinel frame size, which means that the rest of the stream cannot be decoded.
const UNDECODABLE_SIZE: usize = usize::MAX;

/// Decodes one direction of a PostgreSQL connection.
struct Postgres {
    state: State,
    /// Whether a row of the current result has been shown.
    has_shown_row: bool,
    /// The latest statement that was bound since the last `Sync` message, which completes it.
    bound: Option<Call>,
    /// The name of the latest statement that was prepared since the last `Sync` message.
    prepared: Option<String>,
}

#[derive(Default)]
struct Session {
    /// The prepared statements by name. Only [`Detail::Contents`] keeps them whole.
    statements: Statements<String, Parameters>,
    /// How many `Parse` messages the client has sent.
    parses: u64,
    /// The `Describe` messages that await a `ParameterDescription`, oldest first.
    describes: VecDeque<Describe>,
    /// How many calls the client has made.
    calls: u64,
    /// How many responses have ended.
    responses: u64,
}

struct Parameters {
    /// The OIDs of the parameters' types.
    types: Vec<u32>,
    /// The number of the statement's `Parse` message.
    parse: u64,
}

struct Describe {
    name: String,
    /// How many `Parse` messages precede this one. A later one may reuse `name`.
    parses: u64,
    /// How many calls precede the one to which the message belongs.
    call: u64,
}

impl Session {
    fn begin_call(&mut self, call: Call, out: &mut Output) {
        self.calls += 1;
        out.call(0, call);
    }

    fn end_response(&mut self) {
        self.responses += 1;
        // After an error, the server skips the remaining messages of a call.
        self.describes.retain(|describe| describe.call >= self.responses);
    }

    fn request_types(&mut self, name: String) {
        if self.describes.len() < MAX_STATEMENTS {
            self.describes.push_back(Describe { name, parses: self.parses, call: self.calls });
        }
    }

    fn receive_types(&mut self, body: &[u8]) {
        if let Some(describe) = self.describes.pop_front()
            && let Some(parameters) = self.statements.parameters_mut(&describe.name)
            && parameters.parse <= describe.parses
        {
            parameters.types = read_types(body);
        }
    }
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
    type Session = Session;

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
        Some(Postgres { state, has_shown_row: false, bound: None, prepared: None })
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

    fn decode(&mut self, frame: &[u8], session: &mut Session, out: &mut Output) {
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
                let arguments = read_login(frame.get(8..).unwrap_or_default());
                let call = new_call(STARTUP.to_string(), String::new());
                session.begin_call(Call { arguments, ..call }, out);
            }
            State::ServerStartup if frame.len() == 1 => out.describe(|| Description::Status("N")),
            State::ServerStartup | State::Server => {
                self.state = State::Server;
                self.decode_response(frame[0], &frame[5..], session, out);
            }
            State::Client => self.decode_request(frame[0], &frame[5..], session, out),
        }
    }

    fn is_undecodable(&self, bytes: &[u8]) -> bool {
        self.frame_size(bytes) == Some(UNDECODABLE_SIZE)
    }

    fn accepts_tls(bytes: &[u8]) -> bool {
        bytes == b"S"
    }
}

impl Postgres {
    fn decode_request(
        &mut self,
        kind: u8,
        mut body: &[u8],
        session: &mut Session,
        out: &mut Output,
    ) {
        match kind {
            b'Q' => {
                let statement = read_string(&mut body);
                let call = new_call(first_word(&statement), statement);
                out.describe(|| Description::Content(sql::abbreviate(&call.statement)));
                session.begin_call(call, out);
            }
            b'P' => self.decode_parse(body, session, out),
            b'B' => self.decode_bind(body, session, out),
            b'S' | b'F' => self.decode_sync(session, out),
            b'D' if body.starts_with(b"S") => {
                session.request_types(read_name(&mut &body[1..]));
                out.describe(|| Description::Control("PostgreSQL request"));
            }
            b'p' => out.describe(|| Description::Control("PostgreSQL authentication")),
            b'X' => out.describe(|| Description::Control("PostgreSQL Terminate")),
            b'd' => out.describe(|| Description::Control("PostgreSQL CopyData")),
            _ => out.describe(|| Description::Control("PostgreSQL request")),
        }
    }

    fn decode_parse(&mut self, mut body: &[u8], session: &mut Session, out: &mut Output) {
        let name = read_name(&mut body);
        let mut statement = read_string(&mut body);
        if out.detail == Detail::Contents {
            self.prepared = Some(name.clone());
        } else {
            statement = sql::abbreviate(&statement);
        }
        out.describe(|| Description::Content(format!("prepare {statement}")));
        session.parses += 1;
        let parameters = Parameters { types: read_types(body), parse: session.parses };
        session.statements.insert(name, statement.into(), parameters);
    }

    fn decode_bind(&mut self, mut body: &[u8], session: &Session, out: &mut Output) {
        let _portal = read_string(&mut body);
        let name = read_name(&mut body);
        let format_count = read_count(&mut body);
        let (formats, values) = body.split_at_checked(2 * format_count).unwrap_or_default();
        let statement = session.statements.get(&name);
        let types = statement.map_or(&[][..], |statement| &statement.parameters.types);
        let mut call = match statement {
            Some(known) => new_call(first_word(&known.text), out.copy_statement(&known.text)),
            None => new_call(PREPARE.to_string(), String::new()),
        };
        let arguments = || {
            let convert = |(index, value): (usize, Option<&[u8]>)| {
                Some(convert_parameter(value?, index, formats, types))
            };
            Values::new(values).enumerate().map(convert)
        };
        out.describe(|| {
            let text = statement.map_or(name.as_str(), |statement| &statement.text);
            let count = Values::new(values).remaining;
            Description::Content(format!("{text} {}", sql::describe_values(arguments(), count)))
        });
        if out.detail == Detail::Contents {
            call.arguments = arguments().take(Call::MAX_ARGUMENTS).collect();
            if let Some(earlier) = self.bound.take() {
                call.pipeline_after(earlier);
            }
        }
        self.bound = Some(call);
    }

    /// Emits one call for the messages since the last `Sync`, because they share one response.
    fn decode_sync(&mut self, session: &mut Session, out: &mut Output) {
        let prepared = self.prepared.take().and_then(|name| session.statements.get(&name));
        let call = self.bound.take().unwrap_or_else(|| {
            let statement = prepared.map(|statement| statement.text.to_string());
            new_call(PREPARE.to_string(), statement.unwrap_or_default())
        });
        out.describe(|| Description::Control("PostgreSQL request"));
        session.begin_call(call, out);
    }

    fn decode_response(
        &mut self,
        kind: u8,
        mut body: &[u8],
        session: &mut Session,
        out: &mut Output,
    ) {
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
            b't' => session.receive_types(body),
            b'Z' => {
                session.end_response();
                // `E` is a failed transaction, which stays open until its `ROLLBACK`.
                out.end_sql_response(matches!(body, b"T" | b"E"));
            }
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
        b'D' => {
            let values = Values::new(body);
            let count = values.remaining;
            let columns = values.map(|value| value.map(Payload::new));
            Description::Content(format!("row {}", sql::describe_values(columns, count)))
        }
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

fn read_name(bytes: &mut &[u8]) -> String {
    let name = read_string(bytes);
    name[..name.floor_char_boundary(MAX_NAME_BYTES)].to_string()
}

/// Reads the OIDs of a `Parse` or `ParameterDescription` message.
fn read_types(mut bytes: &[u8]) -> Vec<u32> {
    let count = read_count(&mut bytes).min(Call::MAX_ARGUMENTS);
    let (oids, _) = bytes.as_chunks();
    oids.iter().take(count).map(|oid| u32::from_be_bytes(*oid)).collect()
}

/// Returns the user and the database from the parameters of a `StartupMessage`.
fn read_login(mut parameters: &[u8]) -> Vec<Option<Payload>> {
    let (mut user, mut database) = (String::new(), String::new());
    while !parameters.is_empty() {
        let name = read_string(&mut parameters);
        let value = read_string(&mut parameters);
        match &*name {
            "user" => user = value,
            "database" => database = value,
            _ => {}
        }
    }
    let database = if database.is_empty() { &user } else { &database };
    vec![Some(Payload::new(user.as_bytes())), Some(Payload::new(database.as_bytes()))]
}

/// Converts the parameter at `index` to text, if it is binary and its type is known. `formats` has
/// two bytes for each parameter, or for all of them.
fn convert_parameter(value: &[u8], index: usize, formats: &[u8], types: &[u32]) -> Payload {
    let offset = if formats.len() == 2 { 0 } else { 2 * index };
    let is_binary = formats.get(offset..offset + 2) == Some(&[0, 1]);
    if is_binary
        && let Some(oid) = types.get(index)
        && let Some(text) = binary::to_text(*oid, value)
    {
        Payload::new(text.as_bytes())
    } else {
        Payload::new(value)
    }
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
    fn binary_parameter_has_the_type_that_parse_declares() {
        let bind = [b"\0s\0\0\x01\0\x01\0\x01\0\0\0\x08", &600_f64.to_be_bytes()[..]];
        let labels = label_segments(&[
            b"\0\0\0\x09\0\x03\0\0\0",
            &message(b'P', b"s\0UPDATE parcel SET weight = $1\0\0\x01\0\0\x02\xbd"),
            &message(b'B', &bind.concat()),
        ]);
        assert_eq!(labels[2], "UPDATE parcel SET weight = $1 [600]");
    }

    #[test]
    fn login_described_types_and_transaction_are_decoded() {
        let prepare = |name: &str| {
            let parse = message(b'P', format!("{name}\0SELECT $1, $2\0\0\0").as_bytes());
            [parse, message(b'D', format!("S{name}\0").as_bytes()), message(b'S', b"")].concat()
        };
        let responses = [
            message(b'E', b"Mno\0\0"),
            message(b'Z', b"E"),
            message(b't', b"\0\x02\0\0\0\x10\0\0\0\x17"),
            message(b'Z', b"T"),
        ];
        let bind = b"\0b\0\0\x02\0\x01\0\0\0\x02\0\0\0\x01\x01\0\0\0\x041234\0\0";
        let lines = transcribe(
            &[
                (Client, b"\0\0\0\x20\0\x03\0\0user\0ann\0database\0shop\0\0"),
                (Server, &[message(b'R', b"\0\0\0\0"), message(b'Z', b"I")].concat()),
            ],
            &[
                (Client, &[prepare("a"), prepare("b")].concat()),
                (Server, &responses.concat()),
                (Client, &[message(b'B', bind), message(b'S', b"")].concat()),
            ],
        );
        assert_eq!(lines[..2], ["postgres STARTUP 'ann' 'shop'", "End(0)"]);
        assert_eq!(lines[6..10], ["InTransaction", "End(0)", "InTransaction", "End(0)"]);
        assert_eq!(lines[10..], ["postgres SELECT `SELECT $1, $2` 'true' '1234'"]);
    }

    #[test]
    fn tls_begins_only_if_the_server_accepts_it() {
        let request = (Client, &b"\0\0\0\x08\x04\xd2\x16\x2f"[..]);
        assert_eq!(transcribe(&[request, (Server, b"S")], &[]), ["Tls"]);
        assert_eq!(transcribe(&[request, (Server, b"N")], &[]), [""; 0]);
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
            "postgres STARTUP '' ''",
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
