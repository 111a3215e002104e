//! Parses AWDIT's two text formats. Its test format has one `r key value` or `w key value` per
//! line, with `-----` ending a transaction and `=====` ending a session. Its default format is
//! Plume's `w(key,value,session,transaction)`.
//!
//! Each session becomes a process. Neither format records real time.

use super::event::Event;
use super::{Datum, Entry, EntryKind, FormatError};
use crate::fixed::FixedMap;
use crate::history::Process;

/// The transaction id that Plume uses for an aborted write.
const ABORTED: i64 = -1;

/// Parser state for the transactions that have not been emitted yet.
#[derive(Default)]
pub(super) struct Sessions {
    session: u32,
    /// The current transaction in the test format, which ends at the next separator line.
    open: Option<Txn>,
    /// Transactions in Plume's format, whose lines may be interleaved.
    scattered: Vec<Txn>,
    places: FixedMap<(u32, i64), usize>,
}

struct Txn {
    line: u64,
    session: u32,
    kind: EntryKind,
    ops: Vec<Datum>,
}

impl Sessions {
    /// Parses one line. If the line ends a transaction, emits its invocation and completion.
    pub(super) fn take(
        &mut self,
        text: &str,
        line: u64,
        events: &mut impl Extend<Event>,
    ) -> Result<(), FormatError> {
        let text = text.trim();
        if text.starts_with("---") || text.starts_with("===") {
            events.extend(self.open.take().into_iter().flat_map(Txn::events));
            self.session += u32::from(text.starts_with('='));
            return Ok(());
        }
        if text.is_empty() {
            return Ok(());
        }
        if text.contains('(') {
            return self.take_scattered(text, line);
        }
        let mut words = text.split_whitespace();
        let what = words.next().unwrap_or_default();
        let (Some(key), Some(value)) = (words.next(), words.next()) else {
            return Err(FormatError::line(line, "expected `r key value` or `w key value`"));
        };
        let op = operation(what, key, value, line)?;
        let (session, kind) = (self.session, EntryKind::Ok);
        let txn = self.open.get_or_insert(Txn { line, session, kind, ops: Vec::new() });
        txn.ops.push(op);
        Ok(())
    }

    fn take_scattered(&mut self, text: &str, line: u64) -> Result<(), FormatError> {
        let (what, rest) = text.split_once('(').unwrap_or((text, ""));
        let parts: Vec<&str> =
            rest.trim_end_matches([')', ';']).split(',').map(str::trim).collect();
        let [key, value, session, number] = parts[..] else {
            let problem = "expected `w(key,value,session,transaction)`, or the same with r";
            return Err(FormatError::line(line, problem));
        };
        let op = operation(what, key, value, line)?;
        let (Ok(session), Ok(number)) = (session.parse(), number.parse::<i64>()) else {
            let problem = format!("session `{session}` and transaction `{number}` must be numbers");
            return Err(FormatError::line(line, problem));
        };
        if number == ABORTED {
            if what == "w" {
                self.scattered.push(Txn { line, session, kind: EntryKind::Fail, ops: vec![op] });
            }
            return Ok(());
        }
        let place = *self.places.entry((session, number)).or_insert_with(|| {
            self.scattered.push(Txn { line, session, kind: EntryKind::Ok, ops: Vec::new() });
            self.scattered.len() - 1
        });
        self.scattered[place].ops.push(op);
        Ok(())
    }

    /// Emits all remaining transactions at the end of the input.
    pub(super) fn close(&mut self, events: &mut impl Extend<Event>) {
        let scattered = std::mem::take(&mut self.scattered);
        events.extend(self.open.take().into_iter().chain(scattered).flat_map(Txn::events));
    }
}

fn operation(what: &str, key: &str, value: &str, line: u64) -> Result<Datum, FormatError> {
    if what != "r" && what != "w" {
        return Err(FormatError::line(line, format!("expected r or w, found `{what}`")));
    }
    Ok(Datum::List([what, key, value].map(Datum::of_word).to_vec()))
}

impl Txn {
    fn events(self) -> [Event; 2] {
        let Txn { line, session, kind, ops } = self;
        let (process, value) = (Process::of_client(session), Datum::List(ops));
        [EntryKind::Invoke, kind].map(|kind| {
            let (function, value) = (String::from("txn"), value.clone());
            Entry { line, process, kind, function, key: None, value }.into()
        })
    }
}
