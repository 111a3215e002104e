//! Turns the commands of a MySQL client into calls, and remembers its prepared statements.

use super::handshake::Capabilities;
use super::packets::{read_integer, read_length};
use super::parameters::{Header, Type};
use super::responses::Expected;
use crate::wire::sql::{self, PREPARE, STARTUP, Statements};
use crate::wire::{Call, Detail, Output, Payload};
use squall::sorted::VecMap;
use std::rc::Rc;

const COM_QUIT: u8 = 0x01;
const COM_INIT_DB: u8 = 0x02;
pub(super) const COM_QUERY: u8 = 0x03;
const COM_FIELD_LIST: u8 = 0x04;
const COM_REFRESH: u8 = 0x07;
const COM_SHUTDOWN: u8 = 0x08;
const COM_STATISTICS: u8 = 0x09;
const COM_PROCESS_KILL: u8 = 0x0c;
const COM_PING: u8 = 0x0e;
const COM_CHANGE_USER: u8 = 0x11;
pub(super) const COM_STMT_PREPARE: u8 = 0x16;
const COM_STMT_EXECUTE: u8 = 0x17;
const COM_STMT_SEND_LONG_DATA: u8 = 0x18;
const COM_STMT_CLOSE: u8 = 0x19;
const COM_STMT_RESET: u8 = 0x1a;
const COM_SET_OPTION: u8 = 0x1b;
const COM_STMT_FETCH: u8 = 0x1c;
const COM_RESET_CONNECTION: u8 = 0x1f;
const COM_STMT_BULK_EXECUTE: u8 = 0xfa;

/// The flags of `COM_STMT_EXECUTE` that ask for a cursor.
const CURSOR_FLAGS: u64 = 0x07;
/// The id by which MariaDB's clients execute the latest statement before they know its real id.
const LATEST_STATEMENT: u32 = u32::MAX;

pub(super) struct Command {
    pub(super) call: Call,
    /// `None` if the server does not respond.
    pub(super) expected: Option<Expected>,
}

#[derive(Default)]
pub(super) struct Commands {
    /// Only [`Detail::Contents`] keeps the statements whole.
    statements: Statements<u32, Parameters>,
    /// The parameters that were sent ahead of an execution, by statement and index.
    long_data: VecMap<(u32, usize), Payload>,
}

#[derive(Default)]
struct Parameters {
    count: usize,
    /// The types of the latest execution that has sent any.
    types: Vec<Type>,
}

pub(super) fn new_call(verb: &str) -> Call {
    Call::new("mysql", verb.to_string(), String::new())
}

impl Commands {
    /// Returns `None` for a command that is malformed or unknown, such as one of replication.
    pub(super) fn decode(
        &mut self,
        payload: &[u8],
        capabilities: Capabilities,
        out: &mut Output,
    ) -> Option<Command> {
        let (&command, mut body) = payload.split_first()?;
        let acknowledged = |verb| (new_call(verb), Some(Expected::Acknowledgement));
        let (call, expected) = match command {
            COM_QUERY => {
                if capabilities.has(Capabilities::QUERY_ATTRIBUTES) {
                    skip_attributes(&mut body)?;
                }
                let statement = String::from_utf8_lossy(body).into_owned();
                let call = new_call(&sql::first_word(&statement));
                (Call { statement, ..call }, Some(Expected::Result { opens_cursor: false }))
            }
            COM_STMT_PREPARE => return Some(self.prepare(body, out.detail)),
            COM_STMT_EXECUTE => return self.execute(body, capabilities, out),
            COM_STMT_BULK_EXECUTE => {
                let call = self.call_statement(read_id(&mut body)?, out);
                (call, Some(Expected::Result { opens_cursor: false }))
            }
            COM_STMT_SEND_LONG_DATA => {
                self.add_long_data(body)?;
                (new_call("SEND_LONG_DATA"), None)
            }
            COM_STMT_CLOSE => {
                let id = read_id(&mut body)?;
                self.statements.remove(&id);
                self.discard_long_data(id);
                (new_call("CLOSE"), None)
            }
            COM_STMT_RESET => {
                self.discard_long_data(read_id(&mut body)?);
                acknowledged("RESET")
            }
            COM_STMT_FETCH => (new_call("FETCH"), Some(Expected::Row { count: 0 })),
            COM_FIELD_LIST => (new_call("FIELD_LIST"), Some(Expected::Row { count: 0 })),
            COM_CHANGE_USER => {
                *self = Commands::default();
                let arguments = capabilities.read_login(body, true);
                (Call { arguments, ..new_call(STARTUP) }, Some(Expected::Authentication))
            }
            COM_RESET_CONNECTION => {
                *self = Commands::default();
                acknowledged("RESET")
            }
            COM_INIT_DB => {
                let arguments = vec![Some(Payload::new(body))];
                (Call { arguments, ..new_call("USE") }, Some(Expected::Acknowledgement))
            }
            COM_QUIT => (new_call("QUIT"), None),
            COM_PING => acknowledged("PING"),
            COM_REFRESH => acknowledged("REFRESH"),
            COM_SHUTDOWN => acknowledged("SHUTDOWN"),
            COM_STATISTICS => acknowledged("STATISTICS"),
            COM_PROCESS_KILL => acknowledged("KILL"),
            COM_SET_OPTION => acknowledged("SET_OPTION"),
            _ => return None,
        };
        Some(Command { call, expected })
    }

    fn prepare(&mut self, body: &[u8], detail: Detail) -> Command {
        let mut statement = String::from_utf8_lossy(body).into_owned();
        let mut parameters = Parameters::default();
        if detail != Detail::Routes {
            parameters.count = sql::count_placeholders(&statement);
        }
        if detail != Detail::Contents {
            statement = sql::abbreviate(&statement);
        }
        let text: Rc<str> = statement.as_str().into();
        self.statements.insert(LATEST_STATEMENT, text.clone(), parameters);
        let call = Call { statement, ..new_call(PREPARE) };
        Command { call, expected: Some(Expected::StatementId(text)) }
    }

    /// Remembers a statement under the id that the server has given it.
    pub(super) fn add_statement(&mut self, id: u32, text: Rc<str>, count: usize) {
        let latest = self.statements.get(&LATEST_STATEMENT);
        let same = latest.filter(|latest| Rc::ptr_eq(&latest.text, &text));
        let types = same.map(|latest| latest.parameters.types.clone()).unwrap_or_default();
        self.statements.insert(id, text, Parameters { count, types });
    }

    fn execute(
        &mut self,
        mut body: &[u8],
        capabilities: Capabilities,
        out: &mut Output,
    ) -> Option<Command> {
        let id = read_id(&mut body)?;
        let opens_cursor = read_integer(&mut body, 1)? & CURSOR_FLAGS != 0;
        let _iterations = read_integer(&mut body, 4)?;
        let mut call = self.call_statement(id, out);
        if out.detail != Detail::Routes {
            let has_attributes = capabilities.has(Capabilities::QUERY_ATTRIBUTES);
            call.arguments = self.read_arguments(id, body, has_attributes).unwrap_or_default();
        }
        self.discard_long_data(id);
        Some(Command { call, expected: Some(Expected::Result { opens_cursor }) })
    }

    fn call_statement(&self, id: u32, out: &mut Output) -> Call {
        let Some(prepared) = self.statements.get(&id) else { return new_call("EXECUTE") };
        let statement = out.copy_statement(&prepared.text);
        Call { statement, ..new_call(&sql::first_word(&prepared.text)) }
    }

    /// Returns the parameters of an execution, up to the first one that is missing from `body`.
    fn read_arguments(
        &mut self,
        id: u32,
        mut body: &[u8],
        has_attributes: bool,
    ) -> Option<Vec<Option<Payload>>> {
        let parameters = self.statements.parameters_mut(&id)?;
        // Query attributes follow the parameters, and are counted with them.
        let count = if has_attributes { read_count(&mut body)? } else { parameters.count };
        let header = Header::read(&mut body, count, has_attributes)?;
        if let Some(types) = &header.types {
            let kept = parameters.count.min(Call::MAX_ARGUMENTS);
            parameters.types = types.iter().copied().take(kept).collect();
        }
        let values = parameters.types.iter().enumerate().map_while(|(index, kind)| {
            match self.long_data.remove(&(id, index)) {
                Some(value) => Some(Some(value)),
                None => header.read_value(&mut body, index, *kind),
            }
        });
        Some(values.collect())
    }

    fn add_long_data(&mut self, mut body: &[u8]) -> Option<()> {
        let key = (read_id(&mut body)?, read_integer(&mut body, 2)? as usize);
        if self.long_data.len() < Call::MAX_ARGUMENTS {
            self.long_data.entry(key).or_default().append(body);
        }
        Some(())
    }

    fn discard_long_data(&mut self, id: u32) {
        self.long_data.retain(|(statement, _), _| *statement != id);
    }
}

fn read_id(body: &mut &[u8]) -> Option<u32> {
    read_integer(body, 4).map(|id| id as u32)
}

/// Reads a number of parameters and attributes. The server accepts at most 65,535.
fn read_count(body: &mut &[u8]) -> Option<usize> {
    u16::try_from(read_length(body)?).ok().map(usize::from)
}

/// Removes the query attributes that precede the text of a `COM_QUERY`.
fn skip_attributes(body: &mut &[u8]) -> Option<()> {
    let count = read_count(body)?;
    let _parameter_sets = read_length(body)?;
    if count > 0 {
        let header = Header::read(body, count, true)?;
        for (index, kind) in header.types.as_ref()?.iter().enumerate() {
            header.read_value(body, index, *kind)?;
        }
    }
    Some(())
}
