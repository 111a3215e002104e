//! Decodes transactions from a history file or from the operations of a transactional model. In a
//! file, `f` is `txn` and the value is a list of `[f key value]` micro-operations.
//!
//! Keys and values are assigned ids in order of first appearance.

use super::{NIL, Transactions, Txn, TxnName, TxnOp, TxnOutcome, Versions};
use crate::format::pair::check_same_operation;
use crate::format::{Call, Datum, Entry, EntryKind, Format, FormatError, Outcome, Recording};
use crate::hashing::FixedMap;
use crate::hashing::Interner;
use crate::history::{Completion, History, Process};
use crate::model::Model;
use std::collections::BTreeMap;

/// Pairs invocations with completions using Elle's rules. A completion without an invocation counts
/// as both. If a process invokes an operation while another is pending, the outcome of the pending
/// operation is unknown.
///
/// # Errors
/// Returns the first error in `entries`, or an error if a completion has another function or key
/// than its invocation.
pub fn pair_leniently(
    entries: impl IntoIterator<Item = Result<Entry, FormatError>>,
) -> Result<Recording, FormatError> {
    let mut calls: Vec<Call> = Vec::new();
    let mut open: FixedMap<Process, usize> = FixedMap::default();
    for (at, entry) in (1..).zip(entries) {
        let Entry { line, process, kind, function, key, value } = entry?;
        let found = if kind == EntryKind::Invoke { None } else { open.remove(&process) };
        if let Some(index) = found {
            check_same_operation(&calls[index], &function, key.as_ref(), line)?;
        }
        let index = found.unwrap_or_else(|| {
            let value = value.clone();
            let outcome = Outcome::Unknown;
            calls.push(Call { line, process, invoked: at, function, key, value, outcome });
            calls.len() - 1
        });
        match kind {
            EntryKind::Invoke => {
                open.insert(process, index);
            }
            EntryKind::Ok => calls[index].outcome = Outcome::Ok { at, value },
            EntryKind::Fail => calls[index].outcome = Outcome::Fail { at, value },
            EntryKind::Info => {}
        }
    }
    Ok(Recording { calls })
}

#[derive(Default)]
struct DatumInterner {
    keys: Interner<Datum>,
    values: Interner<Datum>,
    /// Keys that a transaction wrote 0 to. For these keys, 0 does not denote the initial value.
    zero_keys: Vec<Datum>,
}

/// Decodes the transactions in a recording.
///
/// # Errors
/// Returns an error if a call is not a transaction or contains an invalid micro-operation.
pub fn transactions(recording: &Recording, format: Format) -> Result<Transactions, FormatError> {
    let lists = recording.calls.iter().any(|call| {
        let ops = call.value.list().unwrap_or_default();
        ops.iter().any(|op| matches!(op.list(), Some([f, ..]) if f.text() == Some("append")))
    });
    let lists = lists || recording.calls.iter().any(reads_lists);
    let mut interner =
        DatumInterner { zero_keys: keys_written_with_zero(recording), ..DatumInterner::default() };
    let mut txns = Vec::with_capacity(recording.calls.len());
    for call in &recording.calls {
        if call.function != "txn" {
            let problem = format!("expected `txn`, found `{}`", call.function);
            return Err(FormatError::in_field(call.line, "f", problem));
        }
        let (outcome, completed, value) = match &call.outcome {
            Outcome::Ok { at, value } => (TxnOutcome::Committed, Some(*at), value),
            Outcome::Fail { .. } => (TxnOutcome::Aborted, None, &call.value),
            Outcome::Unknown => (TxnOutcome::Unknown, None, &call.value),
        };
        let Some(list) = value.list() else {
            let problem = format!("expected a list of micro-operations, found {value}");
            return Err(FormatError::in_field(call.line, "value", problem));
        };
        let committed = outcome == TxnOutcome::Committed;
        let ops: Result<Vec<TxnOp>, String> =
            list.iter().map(|op| interner.decode_micro_op(op, lists, committed, format)).collect();
        let ops = ops.map_err(|problem| FormatError::in_field(call.line, "value", problem))?;
        let (process, line, invoked) = (call.process, call.line, call.invoked);
        txns.push(Txn { process, line, invoked, completed, outcome, ops });
    }
    Ok(interner.build_history(txns, format.has_realtime()))
}

/// Converts a model's history to transactions. Each transaction is named after its operation and
/// the positions of its invocation and completion.
#[must_use]
pub fn from_history<M: Model>(history: &History<M::Operation, M::Answer>) -> Transactions {
    let mut interner = DatumInterner::default();
    let (mut txns, mut txn_names) = (Vec::new(), Vec::new());
    for operation in &history.operations {
        let (outcome, completed) = match operation.completion {
            Completion::Ok { at, .. } => (TxnOutcome::Committed, Some(at)),
            Completion::Failed { .. } => (TxnOutcome::Aborted, None),
            Completion::Unknown => (TxnOutcome::Unknown, None),
        };
        let (process, invoked) = (operation.process, operation.invoked);
        let ops = M::transaction(&operation.operation, operation.answer());
        let ops = ops.into_iter().map(|op| interner.intern(op)).collect();
        txns.push(Txn { process, line: invoked, invoked, completed, outcome, ops });
        let ended = completed.map_or(String::new(), |at| format!("–#{at}"));
        let request = &operation.operation;
        let full = format!("{process}'s {request} (#{invoked}{ended})");
        txn_names.push(TxnName { full, short: format!("#{invoked}") });
    }
    Transactions { names: txn_names, ..interner.build_history(txns, true) }
}

fn keys_written_with_zero(recording: &Recording) -> Vec<Datum> {
    let mut zero_keys = Vec::new();
    for op in recording.calls.iter().filter_map(|call| call.value.list()).flatten() {
        if let Some([f, key, Datum::Number(0)]) = op.list()
            && f.text() == Some("w")
            && !zero_keys.contains(key)
        {
            zero_keys.push(key.clone());
        }
    }
    zero_keys
}

/// Returns the display name of a key or value. The string "nil" is quoted to distinguish it from
/// [`NIL`].
fn display_name(datum: &Datum) -> String {
    match datum.to_register_value() {
        None => String::from(NIL),
        Some(name) if name == NIL => format!("{name:?}"),
        Some(name) => name,
    }
}

fn reads_lists(call: &Call) -> bool {
    let Outcome::Ok { value, .. } = &call.outcome else { return false };
    let ops = value.list().unwrap_or_default();
    ops.iter().any(|op| matches!(op.list(), Some([_, _, value, ..]) if value.list().is_some()))
}

/// Normalizes a value so that it compares equal across file formats. Numeric strings become
/// numbers, and bare symbols become strings.
fn normalize_datum(value: Datum) -> Datum {
    match value {
        Datum::Text(text) | Datum::Word(text) => match text.parse::<i64>() {
            Ok(number) if number.to_string() == text => Datum::Number(number),
            _ => Datum::Text(text),
        },
        Datum::List(items) => Datum::List(items.into_iter().map(normalize_datum).collect()),
        other => other,
    }
}

impl DatumInterner {
    fn build_history(&self, txns: Vec<Txn>, realtime: bool) -> Transactions {
        let display_names = |names: &Interner<Datum>| {
            (0..names.len() as u32).map(|id| display_name(names.get(id))).collect()
        };
        let (keys, values) = (display_names(&self.keys), display_names(&self.values));
        Transactions { txns, keys, values, names: Vec::new(), realtime }
    }

    /// Replaces the keys and values in `op` with interned ids.
    fn intern(&mut self, op: TxnOp<Datum>) -> TxnOp {
        match op {
            TxnOp::Append { key, value } => TxnOp::Append {
                key: self.keys.intern(normalize_datum(key)),
                value: self.values.intern(normalize_datum(value)),
            },
            TxnOp::Write { key, value } => TxnOp::Write {
                key: self.keys.intern(normalize_datum(key)),
                value: self.values.intern(normalize_datum(value)),
            },
            TxnOp::List { key, values } => {
                let mut number = |value| self.values.intern(normalize_datum(value));
                let values = values.map(|values| values.into_iter().map(&mut number).collect());
                TxnOp::List { key: self.keys.intern(normalize_datum(key)), values }
            }
            TxnOp::Read { key, value } => {
                let value = value.map(|value| {
                    let written = value.filter(|value| *value != Datum::Nil);
                    written.map(|value| self.values.intern(normalize_datum(value)))
                });
                TxnOp::Read { key: self.keys.intern(normalize_datum(key)), value }
            }
        }
    }

    fn decode_micro_op(
        &mut self,
        op: &Datum,
        lists: bool,
        committed: bool,
        format: Format,
    ) -> Result<TxnOp, String> {
        let (name, key, value) = match op.list() {
            Some([name, key, value]) => (name, key, value),
            Some([name, key]) if name.text() == Some("r") => (name, key, &Datum::Nil),
            _ => return Err(format!("expected [f key value], found {op}")),
        };
        let is_initial =
            format == Format::Awdit && *value == Datum::Number(0) && !self.zero_keys.contains(key);
        let value = if is_initial { &Datum::Nil } else { value };
        let (function, key, value) = (name.text(), key.clone(), value.clone());
        let op = match function {
            Some("append") => TxnOp::Append { key, value },
            Some("w") => TxnOp::Write { key, value },
            Some("r") if lists => {
                let values = match value {
                    Datum::Nil => Vec::new(),
                    Datum::List(items) => items,
                    other => return Err(format!("expected a list, found {other}")),
                };
                TxnOp::List { key, values: committed.then_some(values) }
            }
            Some("r") => TxnOp::Read { key, value: committed.then_some(Some(value)) },
            _ => return Err(format!("expected r, w or append, found {name}")),
        };
        Ok(self.intern(op))
    }
}

impl Transactions {
    /// Parses a version order from `given`, which maps each key to a list of its values. The list
    /// for a key must include the final write of every committed transaction to that key.
    ///
    /// ```
    /// # use squall_checkers as squall_check;
    /// use squall_check::format::{Datum, Format, pair, read};
    /// use squall_check::txn::transactions;
    ///
    /// let text = "{:process 0, :type :invoke, :f :txn, :value [[:w x 1]]}";
    /// let recording = pair(read(text.as_bytes(), None).unwrap()).unwrap();
    /// let history = transactions(&recording, Format::Edn).unwrap();
    /// let versions = history.versions(&Datum::parse("{x [1]}").unwrap());
    /// assert_eq!(versions.unwrap()[&0], [0]);
    /// ```
    ///
    /// # Errors
    /// Returns an error if `given` is not a map of lists, or if a committed value is missing.
    pub fn versions(&self, given: &Datum) -> Result<Versions, String> {
        let Datum::Map(pairs) = given else {
            return Err(format!("expected a map such as {{x [1 2]}}, found {given}"));
        };
        let index_by_name = |names: &[String]| -> BTreeMap<String, u32> {
            names.iter().cloned().zip(0..).collect()
        };
        let (key_ids, value_ids) = (index_by_name(&self.keys), index_by_name(&self.values));
        let lookup = |ids: &BTreeMap<String, u32>, datum: &Datum| {
            ids.get(&display_name(&normalize_datum(datum.clone()))).copied()
        };
        let mut versions = Versions::new();
        for (key, values) in pairs {
            let Some(list) = values.list() else {
                let key = key.to_register_value().unwrap_or_default();
                return Err(format!("expected the values of {key} as a list, found {values}"));
            };
            // Ignore keys and values that do not occur in this history.
            let Some(key) = lookup(&key_ids, key) else { continue };
            let known = list.iter().filter_map(|value| lookup(&value_ids, value));
            versions.insert(key, known.collect());
        }
        let mut unmatched: BTreeMap<(u32, u32), usize> = BTreeMap::new();
        for (&key, values) in &versions {
            values.iter().for_each(|&value| *unmatched.entry((key, value)).or_default() += 1);
        }
        for txn in self.txns.iter().filter(|txn| txn.outcome == TxnOutcome::Committed) {
            let mut later = Vec::new();
            for op in txn.ops.iter().rev() {
                let TxnOp::Write { key, value } = op else { continue };
                let is_last = !later.contains(key);
                later.push(*key);
                if !is_last || !versions.contains_key(key) {
                    continue;
                }
                let problem = match unmatched.get_mut(&(*key, *value)) {
                    None => "was committed but is not listed",
                    Some(0) => "was committed more often than it is listed",
                    Some(count) => {
                        *count -= 1;
                        continue;
                    }
                };
                let (key, value) = (&self.keys[*key as usize], &self.values[*value as usize]);
                return Err(format!("{key} = {value} {problem}"));
            }
        }
        Ok(versions)
    }
}

impl TxnOp<Datum> {
    /// Converts this micro-operation to the `[f key value]` form used in history files. A read
    /// includes its result only if `completed` is true.
    #[must_use]
    pub fn to_datum(&self, completed: bool) -> Datum {
        let (function, key, value) = match self {
            TxnOp::Append { key, value } => ("append", key, value.clone()),
            TxnOp::Write { key, value } => ("w", key, value.clone()),
            TxnOp::List { key, values } => {
                let values = values.clone().filter(|_| completed);
                ("r", key, values.map_or(Datum::Nil, Datum::List))
            }
            TxnOp::Read { key, value } => {
                let value = value.clone().flatten().filter(|_| completed);
                ("r", key, value.unwrap_or(Datum::Nil))
            }
        };
        Datum::List(vec![Datum::Word(function.to_owned()), key.clone(), value])
    }
}
