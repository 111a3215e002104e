//! Maps the clients in a history file, which may be numbered or named, to processes.
//!
//! Checkers identify clients by number, so each name is assigned a number from a reserved range.
//! [`ClientNames::restore`] substitutes the names back into checker messages.

use super::{Datum, FormatError, NEMESIS};
use crate::hashing::Interner;
use crate::history::Process;
use crate::markup::escape_for_terminal;

/// The id of the first named client. It is deliberately not a round number, so that data values
/// rarely collide with it.
const FIRST_NAMED_ID: u32 = 4_123_456_000;

/// The names of a file's clients, in order of first appearance.
#[derive(Default)]
pub struct ClientNames(Interner<String>);

impl ClientNames {
    /// Resolves a client field to a process. The field may be a number, `c1`, `c1.2` (the second
    /// thread of client 1) or any other name. Returns `None` for the nemesis and for nil.
    pub(super) fn resolve(
        &mut self,
        datum: &Datum,
        field: &'static str,
        line: u64,
    ) -> Result<Option<Process>, FormatError> {
        let process = match datum {
            Datum::Nil => return Ok(None),
            Datum::Number(number @ 0..) => match u32::try_from(*number) {
                Ok(client) if client < FIRST_NAMED_ID => Process::for_client(client),
                _ => self.intern(&number.to_string()),
            },
            Datum::Text(name) | Datum::Word(name) if !name.trim().is_empty() => {
                let name = name.trim();
                if name.trim_start_matches(':').eq_ignore_ascii_case(NEMESIS) {
                    return Ok(None);
                }
                parse_client_lane(name).unwrap_or_else(|| self.intern(name))
            }
            _ => {
                let problem = format!("{datum} is not a client; write a number from 0, or a name");
                return Err(FormatError::in_field(line, field, problem));
            }
        };
        Ok(Some(process))
    }

    fn intern(&mut self, name: &str) -> Process {
        Process::for_client(FIRST_NAMED_ID + self.0.intern(name.to_owned()))
    }

    /// Returns true if the file gave no client a name.
    pub fn is_empty(&self) -> bool {
        self.0.len() == 0
    }

    /// Replaces the ids of named clients in `message`, with or without the `c` prefix, with their
    /// names.
    pub fn restore(&self, message: &str) -> String {
        let mut restored = String::with_capacity(message.len());
        let mut rest = message;
        while let Some(start) = rest.find(|c: char| c.is_ascii_digit()) {
            let end = start + rest[start..].bytes().take_while(u8::is_ascii_digit).count();
            match self.lookup_name(&rest[start..end]) {
                Some(name) => {
                    restored += rest[..start].strip_suffix('c').unwrap_or(&rest[..start]);
                    restored += &escape_for_terminal(name);
                }
                None => restored += &rest[..end],
            }
            rest = &rest[end..];
        }
        restored + rest
    }

    fn lookup_name(&self, digits: &str) -> Option<&str> {
        let id = digits.parse::<u32>().ok()?.checked_sub(FIRST_NAMED_ID)?;
        ((id as usize) < self.0.len()).then(|| self.0.get(id).as_str())
    }
}

/// Parses squall's client notation, `c1` or `c1.2`.
fn parse_client_lane(name: &str) -> Option<Process> {
    let numbers = name.strip_prefix('c')?;
    let (client, lane) = numbers.split_once('.').unwrap_or((numbers, "1"));
    let client = client.parse().ok().filter(|client| *client < FIRST_NAMED_ID)?;
    Some(Process { client, lane: lane.parse().ok().filter(|lane| *lane > 0)? })
}
