//! Follows the response to one of MySQL's commands, packet by packet.

use super::handshake::Capabilities;
use super::packets::{MAX_LENGTH, Packet, read_integer, read_length};
use crate::base::text::shorten;
use crate::wire::{Description, Event, Output, Status};
use std::rc::Rc;

const OK: u8 = 0x00;
const LOCAL_INFILE: u8 = 0xfb;
const EOF: u8 = 0xfe;
pub(super) const ERR: u8 = 0xff;
/// The length of an EOF packet. An OK packet that replaces it is longer.
const EOF_LENGTH: usize = 5;

// The flags of a server's status.
const IN_TRANSACTION: u64 = 0x01;
const MORE_RESULTS_EXIST: u64 = 0x08;
const CURSOR_EXISTS: u64 = 0x40;

/// `ER_LOCK_DEADLOCK`, which rolls back the transaction.
const DEADLOCK: u64 = 1213;
/// The error number of MariaDB's progress reports, which are no errors.
const PROGRESS_REPORT: u64 = 0xffff;
/// The errors outside SQLSTATE class 08 that indicate a problem of the server: a full disk, a
/// failed write, an error of the storage engine, three kinds of lack of memory, a full table, a
/// thread that cannot be created, and a killed connection.
const SERVER_ERRORS: [u64; 9] = [1021, 1026, 1030, 1037, 1038, 1041, 1114, 1135, 1927];

/// The state of a connection that outlasts a response.
pub(super) struct Session {
    pub(super) capabilities: Capabilities,
    pub(super) is_in_transaction: bool,
    /// Whether the client is sending a file for `LOAD DATA LOCAL`.
    pub(super) is_uploading: bool,
}

/// What the server's next packet is.
pub(super) enum Expected {
    /// The result of a login, or a further step of its authentication.
    Authentication,
    /// An OK packet, an EOF packet or a string, which is the whole response.
    Acknowledgement,
    /// The id of the prepared statement that has this text.
    StatementId(Rc<str>),
    /// One of the definitions and EOF packets that follow a statement's id.
    StatementDefinition { remaining: u64 },
    /// An OK packet, or the number of columns of a result set.
    Result { opens_cursor: bool },
    /// One of the definitions of a result set's columns, or the EOF packet after them.
    ColumnDefinition { remaining: u64, opens_cursor: bool },
    /// A row, or the end of a result set.
    Row { count: u64 },
}

/// The effect of a packet on its response.
pub(super) enum Progress {
    Continues,
    Ends,
    /// The server has prepared a statement.
    Prepared {
        id: u32,
        text: Rc<str>,
        parameter_count: usize,
        ends: bool,
    },
}

impl Progress {
    fn ends_if(condition: bool) -> Progress {
        if condition { Progress::Ends } else { Progress::Continues }
    }
}

impl Expected {
    /// Decodes a packet, and moves on to the next one. Returns `None` if the packet is malformed.
    pub(super) fn advance(
        &mut self,
        packet: &Packet,
        session: &mut Session,
        out: &mut Output,
    ) -> Option<Progress> {
        let (&first, body) = packet.payload.split_first()?;
        let has_eof = !session.capabilities.has(Capabilities::DEPRECATE_EOF);
        match (&mut *self, first) {
            (expected, ERR) => {
                let is_login = matches!(expected, Expected::Authentication);
                return decode_error(body, is_login, session, out);
            }
            (Expected::Authentication | Expected::Acknowledgement, OK) => {
                session.read_status(packet)?;
                return Some(Progress::Ends);
            }
            (Expected::Authentication, _) => {}
            (Expected::Acknowledgement, _) => return Some(Progress::Ends),
            (Expected::StatementId(text), _) => {
                let text = text.clone();
                return self.begin_statement(body, text, session);
            }
            (Expected::StatementDefinition { remaining }, _) => {
                *remaining -= 1;
                return Some(Progress::ends_if(*remaining == 0));
            }
            (Expected::Result { .. }, OK) => {
                let affected = read_length(&mut &*body)?;
                return self.end_result(&format!("OK {affected}"), packet, session, out);
            }
            (Expected::Result { .. }, LOCAL_INFILE) => session.is_uploading = true,
            (&mut Expected::Result { opens_cursor }, _) => {
                let remaining = count_definitions(&packet.payload, session.capabilities)?;
                *self = match remaining.checked_add(has_eof.into())? {
                    0 => Expected::Row { count: 0 },
                    remaining => Expected::ColumnDefinition { remaining, opens_cursor },
                };
            }
            (&mut Expected::ColumnDefinition { remaining: 1, opens_cursor }, _) => {
                if has_eof && opens_cursor && session.read_status(packet)? & CURSOR_EXISTS != 0 {
                    return Some(Progress::Ends);
                }
                *self = Expected::Row { count: 0 };
            }
            (Expected::ColumnDefinition { remaining, .. }, _) => *remaining -= 1,
            // A row begins with the same byte only if its first value has at least 16 MiB.
            (&mut Expected::Row { count }, EOF) if packet.length < MAX_LENGTH => {
                return self.end_result(&format!("ROWS {count}"), packet, session, out);
            }
            (Expected::Row { count }, _) => {
                *count += 1;
                out.body(0, &packet.payload);
            }
        }
        Some(Progress::Continues)
    }

    fn begin_statement(
        &mut self,
        mut body: &[u8],
        text: Rc<str>,
        session: &Session,
    ) -> Option<Progress> {
        let id = read_integer(&mut body, 4)? as u32;
        let columns = read_integer(&mut body, 2)?;
        let parameters = read_integer(&mut body, 2)?;
        let has_eof = !session.capabilities.has(Capabilities::DEPRECATE_EOF);
        let omits_definitions = session.capabilities.has(Capabilities::OPTIONAL_RESULTSET_METADATA)
            && body.get(3) == Some(&0);
        let mut remaining = 0;
        for count in [parameters, columns] {
            remaining += if omits_definitions { 0 } else { count };
            remaining += u64::from(has_eof && count > 0);
        }
        *self = Expected::StatementDefinition { remaining };
        let parameter_count = parameters as usize;
        Some(Progress::Prepared { id, text, parameter_count, ends: remaining == 0 })
    }

    fn end_result(
        &mut self,
        code: &str,
        packet: &Packet,
        session: &mut Session,
        out: &mut Output,
    ) -> Option<Progress> {
        let status = session.read_status(packet)?;
        out.describe(|| Description::Content(code.to_string()));
        out.code(0, || code.to_string());
        *self = Expected::Result { opens_cursor: false };
        Some(Progress::ends_if(status & MORE_RESULTS_EXIST == 0))
    }
}

impl Session {
    /// Returns the status flags of an OK packet or an EOF packet, and notes any transaction.
    fn read_status(&mut self, packet: &Packet) -> Option<u64> {
        let (&first, mut body) = packet.payload.split_first()?;
        if first == EOF && packet.length == EOF_LENGTH {
            let _warnings = read_integer(&mut body, 2)?;
        } else {
            let _affected_rows = read_length(&mut body)?;
            let _last_insert_id = read_length(&mut body)?;
        }
        let status = read_integer(&mut body, 2)?;
        self.is_in_transaction = status & IN_TRANSACTION != 0;
        Some(status)
    }
}

/// Returns how many column definitions follow the first packet of a result set.
fn count_definitions(mut payload: &[u8], capabilities: Capabilities) -> Option<u64> {
    let columns = read_length(&mut payload)?;
    let may_omit =
        capabilities.has(Capabilities::CACHE_METADATA | Capabilities::OPTIONAL_RESULTSET_METADATA);
    Some(if may_omit && payload.first() == Some(&0) { 0 } else { columns })
}

/// Decodes an ERR packet. It has no status flags, and most errors leave a transaction open.
fn decode_error(
    body: &[u8],
    is_login: bool,
    session: &mut Session,
    out: &mut Output,
) -> Option<Progress> {
    let error = ServerError::read(body)?;
    if error.number == PROGRESS_REPORT {
        return Some(Progress::Continues);
    }
    if error.number == DEADLOCK {
        session.is_in_transaction = false;
    }
    let blames_server =
        is_login || error.sqlstate.starts_with("08") || SERVER_ERRORS.contains(&error.number);
    let status = if blames_server { Status::Failed } else { Status::Rejected };
    out.describe(|| Description::Content(error.describe()));
    out.code(0, || error.sqlstate.clone());
    out.push(Event::Status(0, status(error.describe())));
    Some(Progress::Ends)
}

pub(super) struct ServerError {
    number: u64,
    sqlstate: String,
    message: String,
}

impl ServerError {
    /// Reads an ERR packet after its first byte.
    pub(super) fn read(mut body: &[u8]) -> Option<ServerError> {
        let number = read_integer(&mut body, 2)?;
        let (sqlstate, message) = match body.strip_prefix(b"#") {
            Some(rest) => rest.split_at_checked(5)?,
            None => (&b"HY000"[..], body),
        };
        let to_text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        Some(ServerError { number, sqlstate: to_text(sqlstate), message: to_text(message) })
    }

    pub(super) fn describe(&self) -> String {
        shorten(&format!("ERROR {} ({}) {}", self.number, self.sqlstate, self.message))
    }
}
