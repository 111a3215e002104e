//! From the fields of an entry, whatever their names and spelling, to what the entry says.

use super::{Datum, Entry, EntryKind, FormatError, NEMESIS};
use crate::history::Process;
use std::collections::VecDeque;
use std::fmt;

/// An entry with its number and its instant, if the file gives it such.
#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) entry: Entry,
    pub(crate) index: Option<i64>,
    pub(crate) instant: Option<Instant>,
    /// It is marked as one of the last reads, from which everything can be seen.
    pub(crate) is_final: bool,
}

impl From<Entry> for Event {
    fn from(entry: Entry) -> Event {
        Event { entry, index: None, instant: None, is_final: false }
    }
}

/// When something happened by the clock that a file has.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Instant {
    /// In billionths of whatever the file counts.
    billionths: i128,
    /// The field that tells it.
    pub(crate) field: &'static str,
}

const BILLION: i128 = 1_000_000_000;

impl Instant {
    /// The instant so many of the file's units later.
    pub(crate) fn after(self, units: f64) -> Instant {
        Instant { billionths: self.billionths + (units * BILLION as f64) as i128, ..self }
    }

    /// The instant that a field tells.
    fn told(datum: &Datum, field: &'static str, line: u64) -> Result<Instant, FormatError> {
        let billionths = match datum {
            Datum::Number(number) => Some(i128::from(*number) * BILLION),
            Datum::Word(word) => word.parse().ok().map(|at: f64| (at * BILLION as f64) as i128),
            _ => None,
        };
        let Some(billionths) = billionths else {
            let problem = format!("{datum} is no instant; write a number");
            return Err(FormatError::field(line, field, problem));
        };
        Ok(Instant { billionths, field })
    }
}

impl fmt::Display for Instant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.billionths % BILLION {
            0 => write!(f, "{}", self.billionths / BILLION),
            _ => write!(f, "{}", self.billionths as f64 / BILLION as f64),
        }
    }
}

/// A field that means something here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Field {
    Process,
    Type,
    Function,
    Key,
    Value,
    Index,
    Time,
    At,
    Final,
    // Those of Porcupine's `Operation`, which is an invocation and its completion in one.
    Client,
    Input,
    Output,
    Call,
    Return,
    // Those of its `Event`, which has one of the two and the number of the operation.
    Kind,
    Id,
}

impl Field {
    pub(super) fn named(name: &[u8]) -> Option<Field> {
        Some(match name {
            b"process" => Field::Process,
            b"type" => Field::Type,
            b"f" => Field::Function,
            b"key" => Field::Key,
            b"value" | b"Value" => Field::Value,
            b"index" => Field::Index,
            b"time" => Field::Time,
            b"at" => Field::At,
            b"final?" => Field::Final,
            b"ClientId" | b"clientId" | b"client_id" => Field::Client,
            b"Input" | b"input" => Field::Input,
            b"Output" | b"output" => Field::Output,
            b"Call" | b"call" => Field::Call,
            b"Return" | b"return" => Field::Return,
            b"Kind" => Field::Kind,
            b"Id" => Field::Id,
            _ => return None,
        })
    }
}

/// Whose entries are that do not say all of it themselves.
#[derive(Default)]
pub(super) struct Askers {
    /// How many entries came from nobody in particular.
    strangers: u32,
    /// Operations of Porcupine's events that have not returned: their numbers, who asked, and for
    /// what. A client that is busy asks on another lane.
    open: Vec<(i64, Process, String)>,
}

impl Askers {
    /// Somebody who did not ask before.
    fn stranger(&mut self) -> Process {
        self.strangers += 1;
        Process::of_client(self.strangers - 1)
    }

    /// The first lane of a client on which nothing is open.
    fn free_lane(&self, mut process: Process) -> Process {
        while self.open.iter().any(|(_, busy, _)| *busy == process) {
            process.lane += 1;
        }
        process
    }
}

/// What the fields of an entry hold.
#[derive(Default)]
pub(super) struct Fields([Option<Datum>; Field::Id as usize + 1]);

impl Fields {
    pub(super) fn set(&mut self, field: Field, value: Datum) {
        self.0[field as usize] = Some(value);
    }

    fn take(&mut self, field: Field) -> Option<Datum> {
        self.0[field as usize].take()
    }

    /// Adds what the entry says to `ready`: nothing if it is about a process that is no client, an
    /// invocation and a completion if it is a whole operation.
    pub(super) fn events(
        &mut self,
        line: u64,
        askers: &mut Askers,
        ready: &mut VecDeque<Event>,
    ) -> Result<(), FormatError> {
        if self.0[Field::Input as usize].is_some() && self.0[Field::Call as usize].is_some() {
            return self.operation(line).map(|both| ready.extend(both.into_iter().flatten()));
        }
        if self.0[Field::Kind as usize].is_some() && self.0[Field::Id as usize].is_some() {
            return self.half(line, askers).map(|half| ready.extend(half));
        }
        let kind = match self.take(Field::Type) {
            Some(Datum::Text(word) | Datum::Word(word)) => kind(&word, line)?,
            Some(other) => kind(&other.to_string(), line)?,
            None => {
                let problem = "is missing; write invoke, ok, fail or info";
                return Err(FormatError::field(line, "type", problem));
            }
        };
        let value = self.take(Field::Value).unwrap_or(Datum::Nil);
        let function = match self.take(Field::Function) {
            Some(Datum::Text(function)) => function,
            // Elle leaves it out where all is transactions.
            None | Some(Datum::Nil) if value.list().is_some() => String::from("txn"),
            None | Some(Datum::Nil) => {
                let problem = "is missing; write the name of the operation, such as `read`";
                return Err(FormatError::field(line, "f", problem));
            }
            Some(other) => {
                let problem = format!("{other} is no name of an operation");
                return Err(FormatError::field(line, "f", problem));
            }
        };
        let process = match self.take(Field::Process) {
            // So it does with processes, where nothing but completions is written.
            None | Some(Datum::Nil) if function == "txn" && kind != EntryKind::Invoke => {
                Some(askers.stranger())
            }
            None => {
                let problem = "is missing; write who asks, as a number";
                return Err(FormatError::field(line, "process", problem));
            }
            Some(process) => client(&process, "process", line)?,
        };
        let Some(process) = process else { return Ok(()) };
        let key = self.take(Field::Key);
        let index = match self.take(Field::Index) {
            Some(Datum::Number(index)) => Some(index),
            _ => None,
        };
        let instant = match (self.take(Field::At), self.take(Field::Time)) {
            (Some(at), _) if at != Datum::Nil => Some(Instant::told(&at, "at", line)?),
            (_, Some(time)) if time != Datum::Nil => Some(Instant::told(&time, "time", line)?),
            _ => None,
        };
        let is_final = self.take(Field::Final) == Some(Datum::Bool(true));
        let entry = Entry { line, process, kind, function, key, value };
        ready.push_back(Event { entry, index, instant, is_final });
        Ok(())
    }

    /// An operation as Porcupine has it: with its input and output, its call and its return.
    fn operation(&mut self, line: u64) -> Result<[Option<Event>; 2], FormatError> {
        let mut field = |field| self.take(field).unwrap_or(Datum::Nil);
        let process = match field(Field::Client) {
            Datum::Nil => Some(Process::of_client(0)),
            client_id => client(&client_id, "ClientId", line)?,
        };
        let Some(process) = process else { return Ok([None, None]) };
        let (input, output) = (field(Field::Input), field(Field::Output));
        let (call, returned) = (field(Field::Call), field(Field::Return));
        let function = asked_for(&input, "Input", line)?;
        let called = Instant::told(&call, "Call", line)?;
        let key = member(&input, "key").cloned();
        let value = member(&input, "value").cloned().unwrap_or(Datum::Nil);
        let event = |kind, value, instant| {
            let (function, key) = (function.clone(), key.clone());
            let entry = Entry { line, process, kind, function, key, value };
            Some(Event { entry, index: None, instant: Some(instant), is_final: false })
        };
        let asked = event(EntryKind::Invoke, value, called);
        if returned == Datum::Nil {
            return Ok([asked, None]);
        }
        let returned = Instant::told(&returned, "Return", line)?;
        Ok([asked, event(EntryKind::Ok, told(output), returned)])
    }

    /// One of Porcupine's events: `Kind` is false for a call and true for its return, which have
    /// the same `Id`.
    fn half(&mut self, line: u64, askers: &mut Askers) -> Result<Option<Event>, FormatError> {
        let mut field = |field| self.take(field).unwrap_or(Datum::Nil);
        let Datum::Number(id) = field(Field::Id) else {
            return Err(FormatError::field(line, "Id", "expected the operation's number"));
        };
        let (value, open) = (field(Field::Value), askers.open.iter().position(|one| one.0 == id));
        let entry = match (field(Field::Kind), open) {
            (Datum::Bool(false), None) => {
                let process = match field(Field::Client) {
                    Datum::Nil => Some(Process::of_client(0)),
                    client_id => client(&client_id, "ClientId", line)?,
                };
                let Some(process) = process.map(|process| askers.free_lane(process)) else {
                    return Ok(None);
                };
                let function = asked_for(&value, "Value", line)?;
                askers.open.push((id, process, function.clone()));
                let key = member(&value, "key").cloned();
                let value = member(&value, "value").cloned().unwrap_or(Datum::Nil);
                Entry { line, process, kind: EntryKind::Invoke, function, key, value }
            }
            (Datum::Bool(true), Some(open)) => {
                let (_, process, function) = askers.open.swap_remove(open);
                let (kind, value) = (EntryKind::Ok, told(value));
                Entry { line, process, kind, function, key: None, value }
            }
            (Datum::Bool(is_return), _) => {
                let did = if is_return { "returns without a call" } else { "is called twice" };
                return Err(FormatError::field(line, "Id", format!("operation {id} {did}")));
            }
            (kind, _) => {
                let problem = format!("{kind} is neither false, a call, nor true, a return");
                return Err(FormatError::field(line, "Kind", problem));
            }
        };
        Ok(Some(entry.into()))
    }
}

/// The name of the operation that an input of Porcupine's asks for.
fn asked_for(input: &Datum, field: &'static str, line: u64) -> Result<String, FormatError> {
    member(input, "op").and_then(operation_name).ok_or_else(|| {
        let example = r#"{"Op": "put", "Key": "x", "Value": "a"}"#;
        let problem = format!("expected what is asked, such as {example}, found {input}");
        FormatError::field(line, field, problem)
    })
}

/// The answer in an output of Porcupine's.
fn told(output: Datum) -> Datum {
    match output {
        Datum::Map(_) => member(&output, "value").cloned().unwrap_or(Datum::Nil),
        answer => answer,
    }
}

/// What stands under `name` in a map, however Go has spelled it.
fn member<'d>(map: &'d Datum, name: &str) -> Option<&'d Datum> {
    let Datum::Map(pairs) = map else { return None };
    let is_named = |key: &Datum| key.text().is_some_and(|key| key.eq_ignore_ascii_case(name));
    pairs.iter().find(|pair| is_named(&pair.0)).map(|pair| &pair.1)
}

/// The name of an operation, or what its number means in Porcupine's key-value store.
fn operation_name(op: &Datum) -> Option<String> {
    match op {
        Datum::Text(name) => Some(name.to_ascii_lowercase()),
        Datum::Number(number @ 0..=2) => {
            Some(["get", "put", "append"][*number as usize].to_owned())
        }
        _ => None,
    }
}

/// The client that a field names: a number, `c1`, or `c1.2` for its second thread; none if it is
/// the nemesis or nobody.
fn client(named: &Datum, field: &'static str, line: u64) -> Result<Option<Process>, FormatError> {
    let found = match named {
        Datum::Nil => return Ok(None),
        Datum::Number(number) => u32::try_from(*number).ok().map(Process::of_client),
        Datum::Text(name) if name == NEMESIS => return Ok(None),
        Datum::Text(name) => name.strip_prefix('c').and_then(|numbers| {
            let (client, lane) = numbers.split_once('.').unwrap_or((numbers, "1"));
            let lane = lane.parse().ok().filter(|lane| *lane > 0)?;
            Some(Process { client: client.parse().ok()?, lane })
        }),
        _ => None,
    };
    found.map(Some).ok_or_else(|| {
        let problem = format!("{named} is no client; write a number, or c1, or c1.2");
        FormatError::field(line, field, problem)
    })
}

/// The kind called `word`.
pub(super) fn kind(word: &str, line: u64) -> Result<EntryKind, FormatError> {
    match word {
        "invoke" => Ok(EntryKind::Invoke),
        "ok" => Ok(EntryKind::Ok),
        "fail" => Ok(EntryKind::Fail),
        "info" => Ok(EntryKind::Info),
        _ => {
            let problem = format!("`{word}` is none of invoke, ok, fail, info");
            Err(FormatError::field(line, "type", problem))
        }
    }
}
