//! Converts the raw fields of an entry to events, accepting the field names of all supported tools.

use super::instant::Instant;
use super::{ClientNames, Datum, Entry, EntryKind, FormatError};
use crate::history::Process;
use std::collections::VecDeque;

/// An entry with its index and timestamp, if the file provides them.
#[derive(Clone, Debug)]
pub(crate) struct Event {
    pub(crate) entry: Entry,
    pub(crate) index: Option<i64>,
    pub(crate) instant: Option<Instant>,
    /// The value of [`Field::OtherTime`].
    pub(crate) other_instant: Option<Instant>,
    /// Whether the entry is marked as a final read, which must observe all writes.
    pub(crate) is_final: bool,
}

impl From<Entry> for Event {
    fn from(entry: Entry) -> Event {
        Event { entry, index: None, instant: None, other_instant: None, is_final: false }
    }
}

/// An entry field that the parser recognises.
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
    /// A field such as `timestamp`. It may be a database version, so it does not order events.
    OtherTime,
    Final,
    // Fields of an exported run: the check settings, the client behind a process number, and the
    // original result of a `fail` entry.
    Settings,
    Session,
    Answer,
    // Fields of Porcupine's `Operation`, which combines an invocation and its completion.
    Client,
    Input,
    Output,
    Call,
    Return,
    // Fields of Porcupine's `Event`, which is either a call or a return and carries an operation
    // id.
    Kind,
    Id,
}

impl Field {
    pub(super) fn from_name(name: &[u8]) -> Option<Field> {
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
            b"squall/check" => Field::Settings,
            b"squall/client" => Field::Session,
            b"squall/answer" => Field::Answer,
            b"ClientId" | b"clientId" | b"client_id" => Field::Client,
            b"Input" | b"input" => Field::Input,
            b"Output" | b"output" => Field::Output,
            b"Call" | b"call" => Field::Call,
            b"Return" | b"return" => Field::Return,
            b"Kind" => Field::Kind,
            b"Id" => Field::Id,
            b"t" | b"ts" | b"when" | b"date" | b"clock" | b"nanos" | b"At" => Field::OtherTime,
            _ if name.ends_with(b"_at") || name.starts_with(b"at_") => Field::OtherTime,
            _ if name.windows(4).any(|it| it.eq_ignore_ascii_case(b"time"))
                && !name.windows(3).any(|it| it == b"out") =>
            {
                Field::OtherTime
            }
            _ => return None,
        })
    }
}

/// Assigns processes to entries that do not fully identify their own.
#[derive(Default)]
pub(super) struct ProcessAllocator {
    /// The number of processes allocated for entries without a `process` field.
    anonymous_count: u32,
    /// The process allocated to the pending transaction that has no `process` field.
    pending_anonymous: Option<Process>,
    pub(super) names: ClientNames,
    /// The id, process and function name of each Porcupine call that has not returned. Concurrent
    /// calls from one client use separate lanes.
    pending_calls: Vec<(i64, Process, String)>,
    /// Whether a Porcupine operation or event has appeared in the file so far.
    pub(super) is_porcupine: bool,
}

impl ProcessAllocator {
    fn allocate_process(&mut self) -> Process {
        self.anonymous_count += 1;
        Process::for_client(self.anonymous_count - 1)
    }

    /// Returns the process for a transaction entry without a `process` field. A completion is
    /// matched with the preceding invocation. Returns `None` if two invocations overlap, because
    /// their completions would be ambiguous.
    fn anonymous_process(&mut self, kind: EntryKind) -> Option<Process> {
        match (kind, self.pending_anonymous.take()) {
            (EntryKind::Invoke, Some(_)) => None,
            (EntryKind::Invoke, None) => {
                self.pending_anonymous = Some(self.allocate_process());
                self.pending_anonymous
            }
            (_, open) => open.or_else(|| Some(self.allocate_process())),
        }
    }

    /// Returns the client's first lane that has no pending call.
    fn first_free_lane(&self, mut process: Process) -> Process {
        while self.pending_calls.iter().any(|(_, busy, _)| *busy == process) {
            process.lane += 1;
        }
        process
    }
}

/// The values of an entry's recognised fields.
#[derive(Default)]
pub(super) struct EntryFields([Option<Datum>; Field::Id as usize + 1]);

impl EntryFields {
    pub(super) fn set(&mut self, field: Field, value: Datum) {
        self.0[field as usize] = Some(value);
    }

    pub(super) fn take(&mut self, field: Field) -> Option<Datum> {
        self.0[field as usize].take()
    }

    /// Appends the entry's events to `ready`. An entry from a non-client process yields no event,
    /// and a complete Porcupine operation yields both an invocation and a completion.
    pub(super) fn push_events(
        &mut self,
        line: u64,
        processes: &mut ProcessAllocator,
        ready: &mut VecDeque<Event>,
    ) -> Result<(), FormatError> {
        if self.0[Field::Input as usize].is_some() && self.0[Field::Call as usize].is_some() {
            processes.is_porcupine = true;
            let events = self.parse_porcupine_operation(line, processes)?;
            ready.extend(events.into_iter().flatten());
            return Ok(());
        }
        if self.0[Field::Kind as usize].is_some() && self.0[Field::Id as usize].is_some() {
            processes.is_porcupine = true;
            return self.parse_porcupine_event(line, processes).map(|event| ready.extend(event));
        }
        let kind = match self.take(Field::Type) {
            Some(Datum::Text(name) | Datum::Word(name)) => parse_entry_kind(&name, line)?,
            Some(other) => parse_entry_kind(&other.to_string(), line)?,
            None => {
                let problem = "is missing; write invoke, ok, fail or info";
                return Err(FormatError::in_field(line, "type", problem));
            }
        };
        let (kind, value) = match self.take(Field::Answer) {
            Some(answer) if kind == EntryKind::Fail => (EntryKind::Ok, answer),
            _ => (kind, self.take(Field::Value).unwrap_or(Datum::Nil)),
        };
        let function = match self.take(Field::Function) {
            Some(Datum::Text(function)) => function,
            // Elle omits `f` in histories that contain only transactions.
            None | Some(Datum::Nil) if value.list().is_some() => String::from("txn"),
            None | Some(Datum::Nil) => {
                let problem = "is missing; write the name of the operation, such as `read`";
                return Err(FormatError::in_field(line, "f", problem));
            }
            Some(other) => {
                let problem = format!("{other} is not a valid operation name");
                return Err(FormatError::in_field(line, "f", problem));
            }
        };
        let missing = || {
            FormatError::in_field(line, "process", "is missing; write the client's number or name")
        };
        let process = match self.take(Field::Session).or(self.take(Field::Process)) {
            // Elle may also omit the process of a transaction.
            None if is_transaction(&function, &value) => {
                Some(processes.anonymous_process(kind).ok_or_else(missing)?)
            }
            Some(Datum::Nil) if function == "txn" && kind != EntryKind::Invoke => {
                Some(processes.allocate_process())
            }
            None => return Err(missing()),
            Some(process) => processes.names.resolve(&process, "process", line)?,
        };
        let Some(process) = process else { return Ok(()) };
        let key = self.take(Field::Key);
        let index = match self.take(Field::Index) {
            Some(Datum::Number(index)) => Some(index),
            _ => None,
        };
        let instant = self.take_instant(line)?;
        let is_final = self.take(Field::Final) == Some(Datum::Bool(true));
        let entry = Entry { line, process, kind, function, key, value };
        let other_instant =
            self.take(Field::OtherTime).and_then(|time| Instant::parse(&time, "", line).ok());
        ready.push_back(Event { entry, index, instant, other_instant, is_final });
        Ok(())
    }

    fn take_instant(&mut self, line: u64) -> Result<Option<Instant>, FormatError> {
        Ok(match (self.take(Field::At), self.take(Field::Time)) {
            (Some(at), _) if at != Datum::Nil => Some(Instant::parse(&at, "at", line)?),
            (_, Some(time)) if time != Datum::Nil => Some(Instant::parse(&time, "time", line)?),
            _ => None,
        })
    }

    /// Parses a Porcupine `Operation`, which has an input, an output, a call time and a return
    /// time.
    fn parse_porcupine_operation(
        &mut self,
        line: u64,
        processes: &mut ProcessAllocator,
    ) -> Result<[Option<Event>; 2], FormatError> {
        let mut field = |field| self.take(field).unwrap_or(Datum::Nil);
        let process = match field(Field::Client) {
            Datum::Nil => Some(Process::for_client(0)),
            client_id => processes.names.resolve(&client_id, "ClientId", line)?,
        };
        let Some(process) = process else { return Ok([None, None]) };
        let (input, output) = (field(Field::Input), field(Field::Output));
        let (call, returned) = (field(Field::Call), field(Field::Return));
        let function = porcupine_function(&input, "Input", line)?;
        let called = Instant::parse(&call, "Call", line)?;
        let key = get_ignore_case(&input, "key").cloned();
        let value = get_ignore_case(&input, "value").cloned().unwrap_or(Datum::Nil);
        let event = |kind, key, value, instant| {
            let function = function.clone();
            let entry = Entry { line, process, kind, function, key, value };
            Some(Event { instant: Some(instant), ..entry.into() })
        };
        let invocation = event(EntryKind::Invoke, key, value, called);
        if returned == Datum::Nil {
            return Ok([invocation, None]);
        }
        let returned = Instant::parse(&returned, "Return", line)?;
        let key = porcupine_result_key(&output);
        Ok([invocation, event(EntryKind::Ok, key, porcupine_result(output), returned)])
    }

    /// Parses a Porcupine `Event`. `Kind` is false for a call and true for a return, and a call and
    /// its return share an `Id`.
    fn parse_porcupine_event(
        &mut self,
        line: u64,
        processes: &mut ProcessAllocator,
    ) -> Result<Option<Event>, FormatError> {
        let mut field = |field| self.take(field).unwrap_or(Datum::Nil);
        let Datum::Number(id) = field(Field::Id) else {
            return Err(FormatError::in_field(line, "Id", "expected a numeric operation id"));
        };
        let (value, open) = (
            field(Field::Value),
            processes.pending_calls.iter().position(|pending| pending.0 == id),
        );
        let entry = match (field(Field::Kind), open) {
            (Datum::Bool(false), None) => {
                let process = match field(Field::Client) {
                    Datum::Nil => Some(Process::for_client(0)),
                    client_id => processes.names.resolve(&client_id, "ClientId", line)?,
                };
                let Some(process) = process.map(|process| processes.first_free_lane(process))
                else {
                    return Ok(None);
                };
                let function = porcupine_function(&value, "Value", line)?;
                processes.pending_calls.push((id, process, function.clone()));
                let key = get_ignore_case(&value, "key").cloned();
                let value = get_ignore_case(&value, "value").cloned().unwrap_or(Datum::Nil);
                Entry { line, process, kind: EntryKind::Invoke, function, key, value }
            }
            (Datum::Bool(true), Some(open)) => {
                let (_, process, function) = processes.pending_calls.swap_remove(open);
                let (key, value) = (porcupine_result_key(&value), porcupine_result(value));
                Entry { line, process, kind: EntryKind::Ok, function, key, value }
            }
            (Datum::Bool(is_return), _) => {
                let problem = if is_return { "returns without a call" } else { "is called twice" };
                return Err(FormatError::in_field(line, "Id", format!("operation {id} {problem}")));
            }
            (kind, _) => {
                let problem = format!("expected false (a call) or true (a return), found {kind}");
                return Err(FormatError::in_field(line, "Kind", problem));
            }
        };
        Ok(Some(entry.into()))
    }
}

/// Returns true if an entry is a transaction. Jepsen's long-fork workload labels transactions
/// `read` and `write`.
fn is_transaction(function: &str, value: &Datum) -> bool {
    function == "txn" || matches!(value.first_step(), Some("r" | "w" | "append"))
}

/// Returns the operation name in a Porcupine input.
fn porcupine_function(
    input: &Datum,
    field: &'static str,
    line: u64,
) -> Result<String, FormatError> {
    get_ignore_case(input, "op").and_then(operation_name).ok_or_else(|| {
        let example = r#"{"Op": "put", "Key": "x", "Value": "a"}"#;
        let problem = format!("expected an operation such as {example}, found {input}");
        FormatError::in_field(line, field, problem)
    })
}

/// Returns the result value in a Porcupine output.
fn porcupine_result(output: Datum) -> Datum {
    match output {
        Datum::Map(_) => get_ignore_case(&output, "value").cloned().unwrap_or(Datum::Nil),
        answer => answer,
    }
}

/// Returns the key in a Porcupine output. `""` and 0 are Go's zero values, and count as unset.
fn porcupine_result_key(output: &Datum) -> Option<Datum> {
    let is_set = |key: &&Datum| key.text() != Some("") && **key != Datum::Number(0);
    get_ignore_case(output, "key").filter(is_set).cloned()
}

/// Looks up `name` in a map, ignoring case because Go capitalises exported fields.
fn get_ignore_case<'d>(map: &'d Datum, name: &str) -> Option<&'d Datum> {
    let Datum::Map(pairs) = map else { return None };
    let is_named = |key: &Datum| key.text().is_some_and(|key| key.eq_ignore_ascii_case(name));
    pairs.iter().find(|pair| is_named(&pair.0)).map(|pair| &pair.1)
}

/// Returns the name of an operation, translating the numeric codes of Porcupine's key-value model.
fn operation_name(op: &Datum) -> Option<String> {
    match op {
        Datum::Text(name) => Some(name.to_ascii_lowercase()),
        Datum::Number(number @ 0..=2) => {
            Some(["get", "put", "append"][*number as usize].to_owned())
        }
        _ => None,
    }
}

pub(super) fn parse_entry_kind(name: &str, line: u64) -> Result<EntryKind, FormatError> {
    match name {
        "invoke" => Ok(EntryKind::Invoke),
        "ok" => Ok(EntryKind::Ok),
        "fail" => Ok(EntryKind::Fail),
        "info" => Ok(EntryKind::Info),
        _ => {
            let problem = format!("expected invoke, ok, fail or info, found `{name}`");
            Err(FormatError::in_field(line, "type", problem))
        }
    }
}
