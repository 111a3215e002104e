//! Parses AWDIT's two text formats. Its test format has one `r key value` or `w key value` per
//! line, with `-----` ending a transaction and `=====` ending a session. Its default format is
//! Plume's `w(key,value,session,transaction)`.
//!
//! Each session becomes a process. Neither format records real time.

use super::event::Event;
use super::{Datum, Entry, EntryKind, FormatError};
use crate::hashing::FixedMap;
use crate::history::Process;

/// The transaction id that Plume uses for an aborted write.
const ABORTED: i64 = -1;

/// Parser state for the transactions that have not been emitted yet.
#[derive(Default)]
pub(super) struct AwditParser {
    session: u32,
    /// The current transaction in the test format, which ends at the next separator line.
    current: Option<PendingTxn>,
    /// Transactions in Plume's format, whose lines may be interleaved.
    plume_txns: Vec<PendingTxn>,
    plume_indices: FixedMap<(u32, i64), usize>,
}

struct PendingTxn {
    line: u64,
    session: u32,
    kind: EntryKind,
    ops: Vec<Datum>,
}

impl AwditParser {
    /// Parses one line. If the line ends a transaction, emits its invocation and completion.
    pub(super) fn parse_line(
        &mut self,
        text: &str,
        line: u64,
        events: &mut impl Extend<Event>,
    ) -> Result<(), FormatError> {
        let text = text.trim();
        if text.starts_with("---") || text.starts_with("===") {
            events.extend(self.current.take().into_iter().flat_map(PendingTxn::into_events));
            self.session += u32::from(text.starts_with('='));
            return Ok(());
        }
        if text.is_empty() {
            return Ok(());
        }
        if text.contains('(') {
            return self.parse_plume_line(text, line);
        }
        let mut tokens = text.split_whitespace();
        let function = tokens.next().unwrap_or_default();
        let (Some(key), Some(value)) = (tokens.next(), tokens.next()) else {
            return Err(FormatError::at_line(line, "expected `r key value` or `w key value`"));
        };
        let op = parse_micro_op(function, key, value, line)?;
        let (session, kind) = (self.session, EntryKind::Ok);
        let txn = self.current.get_or_insert(PendingTxn { line, session, kind, ops: Vec::new() });
        txn.ops.push(op);
        Ok(())
    }

    fn parse_plume_line(&mut self, text: &str, line: u64) -> Result<(), FormatError> {
        let (function, rest) = text.split_once('(').unwrap_or((text, ""));
        let parts: Vec<&str> =
            rest.trim_end_matches([')', ';']).split(',').map(str::trim).collect();
        let [key, value, session, txn_id] = parts[..] else {
            let problem = "expected `w(key,value,session,transaction)`, or the same with r";
            return Err(FormatError::at_line(line, problem));
        };
        let op = parse_micro_op(function, key, value, line)?;
        let (Ok(session), Ok(txn_id)) = (session.parse(), txn_id.parse::<i64>()) else {
            let problem = format!("session `{session}` and transaction `{txn_id}` must be numbers");
            return Err(FormatError::at_line(line, problem));
        };
        if txn_id == ABORTED {
            if function == "w" {
                self.plume_txns.push(PendingTxn {
                    line,
                    session,
                    kind: EntryKind::Fail,
                    ops: vec![op],
                });
            }
            return Ok(());
        }
        let index = *self.plume_indices.entry((session, txn_id)).or_insert_with(|| {
            self.plume_txns.push(PendingTxn {
                line,
                session,
                kind: EntryKind::Ok,
                ops: Vec::new(),
            });
            self.plume_txns.len() - 1
        });
        self.plume_txns[index].ops.push(op);
        Ok(())
    }

    /// Emits all remaining transactions at the end of the input.
    pub(super) fn finish(&mut self, events: &mut impl Extend<Event>) {
        let plume_txns = std::mem::take(&mut self.plume_txns);
        events.extend(
            self.current.take().into_iter().chain(plume_txns).flat_map(PendingTxn::into_events),
        );
    }
}

fn parse_micro_op(function: &str, key: &str, value: &str, line: u64) -> Result<Datum, FormatError> {
    if function != "r" && function != "w" {
        return Err(FormatError::at_line(line, format!("expected r or w, found `{function}`")));
    }
    Ok(Datum::List([function, key, value].map(Datum::from_token).to_vec()))
}

impl PendingTxn {
    fn into_events(self) -> [Event; 2] {
        let PendingTxn { line, session, kind, ops } = self;
        let (process, value) = (Process::for_client(session), Datum::List(ops));
        [EntryKind::Invoke, kind].map(|kind| {
            let (function, value) = (String::from("txn"), value.clone());
            Entry { line, process, kind, function, key: None, value }.into()
        })
    }
}
