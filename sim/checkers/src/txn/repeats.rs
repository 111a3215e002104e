//! Handles values that are written to a key more than once. The initial value counts as one write.
//!
//! The analysis needs to know which write each read observed. [`RepeatedValues`] gives each write
//! of a repeated value a unique value, and lists the observations that could come from several
//! writes. Choosing a [`Source`] for each observation yields a history of distinct values, and a
//! level holds if and only if it holds for some choice. Observations with no chosen source are
//! omitted, so any anomaly in the remaining history is an anomaly under every choice.

use super::register::Versions;
use super::{Transactions, TxnOp, TxnOutcome};
use crate::hashing::FixedMap;
use std::ops::Range;

/// One write or append of a repeated value.
#[derive(Clone, Copy)]
pub(super) struct RepeatedWrite {
    pub(super) txn: u32,
    pub(super) op: usize,
    /// The unique value that replaces the repeated value.
    value: u32,
    /// Whether other transactions may observe this write under read committed, i.e. it is neither
    /// aborted nor intermediate.
    pub(super) visible: bool,
}

/// All writes of one value to one key.
pub(super) struct WriteGroup {
    pub(super) key: u32,
    pub(super) value: u32,
    /// Whether the value is also the key's initial value.
    pub(super) initial: bool,
    /// The visible writes sorted by end time, followed by the other writes.
    pub(super) writes: Vec<RepeatedWrite>,
    /// The number of visible writes.
    pub(super) visible: usize,
    /// The range of slots for this value's occurrences in the key's version order.
    pub(super) occurrences: Range<usize>,
}

/// An observation of a repeated value.
#[derive(Clone, Copy)]
pub(super) struct ObservationSlot {
    pub(super) group: usize,
    /// The transaction and operation index of a register read. `None` for an occurrence in a
    /// version order, which is either the longest list read of the key or an order supplied by the
    /// user.
    pub(super) read: Option<(u32, usize)>,
}

/// The origin of an observed value.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Initial,
    /// An index into [`WriteGroup::writes`].
    Write(usize),
}

/// The source chosen for each slot, if any.
pub(super) type Choices = Vec<Option<Source>>;

/// An index of the repeated values in a history and of their observations.
pub(super) struct RepeatedValues<'t> {
    pub(super) history: &'t Transactions,
    pub(super) groups: Vec<WriteGroup>,
    /// Slots for version-order occurrences, followed by slots for register reads in history order.
    pub(super) slots: Vec<ObservationSlot>,
    versions: &'t Versions,
    /// Maps each repeated (key, value) pair to its group index.
    indices: FixedMap<(u32, u32), usize>,
    /// The longest list read of each key. Ties go to the earliest read.
    pub(super) longest: Vec<&'t [u32]>,
    /// The history with all writes made distinct and all reads of repeated values marked unknown.
    distinct: Transactions,
    /// The original value behind each new value in `distinct`.
    added: Vec<u32>,
}

impl<'t> RepeatedValues<'t> {
    /// Indexes the repeated values in `history`. Returns `None` if all written values are distinct.
    pub(super) fn find(history: &'t Transactions, versions: &'t Versions) -> Option<Self> {
        let repeated = repeated_values(history);
        if repeated.is_empty() {
            return None;
        }
        let nil = if history.has_lists() { None } else { history.nil_index() };
        let group = |&(key, value): &(u32, u32)| WriteGroup {
            key,
            value,
            initial: Some(value) == nil,
            writes: Vec::new(),
            visible: 0,
            occurrences: 0..0,
        };
        let mut repeats = RepeatedValues {
            history,
            groups: repeated.iter().map(group).collect(),
            slots: Vec::new(),
            versions,
            indices: repeated.into_iter().zip(0..).collect(),
            longest: longest_lists(history),
            distinct: history.clone(),
            added: Vec::new(),
        };
        repeats.rename_writes();
        repeats.add_occurrence_slots();
        repeats.add_read_slots(nil);
        Some(repeats)
    }

    fn rename_writes(&mut self) {
        for (id, txn) in (0..).zip(&self.history.txns) {
            let mut overwritten: Vec<u32> = Vec::new();
            for (op, renamed) in self.distinct.txns[id as usize].ops.iter_mut().enumerate().rev() {
                let appends = matches!(renamed, TxnOp::Append { .. });
                let (TxnOp::Append { key, value } | TxnOp::Write { key, value }) = renamed else {
                    continue;
                };
                let visible =
                    txn.outcome != TxnOutcome::Aborted && (appends || !overwritten.contains(key));
                overwritten.push(*key);
                let Some(&group) = self.indices.get(&(*key, *value)) else { continue };
                self.added.push(*value);
                self.distinct.values.push(self.history.values[*value as usize].clone());
                *value = self.distinct.values.len() as u32 - 1;
                self.groups[group].writes.push(RepeatedWrite {
                    txn: id,
                    op,
                    value: *value,
                    visible,
                });
            }
        }
        let history = self.history;
        for group in &mut self.groups {
            group.writes.sort_by_key(|it| (!it.visible, end_time(history, it.txn), it.txn, it.op));
            group.visible = group.writes.partition_point(|write| write.visible);
        }
    }

    /// Adds a slot for each occurrence of a repeated value in a version order. Occurrences in
    /// excess of the number of writes have no possible source and get no slot.
    fn add_occurrence_slots(&mut self) {
        let mut counts = vec![0; self.groups.len()];
        for (key, &longest) in (0..).zip(&self.longest) {
            let order = self.versions.get(&key).map_or(longest, Vec::as_slice);
            for group in order.iter().filter_map(|&value| self.indices.get(&(key, value))) {
                counts[*group] += 1;
            }
        }
        for (index, (group, count)) in self.groups.iter_mut().zip(counts).enumerate() {
            let start = self.slots.len();
            group.occurrences = start..start + group.writes.len().min(count);
            self.slots.resize(group.occurrences.end, ObservationSlot { group: index, read: None });
        }
    }

    fn add_read_slots(&mut self, nil: Option<u32>) {
        for (id, txn) in (0..).zip(&self.history.txns) {
            // The transaction's last write to each key, kept until a read contradicts it.
            let mut own: FixedMap<u32, (u32, usize)> = FixedMap::default();
            let distinct = &mut self.distinct.txns[id as usize].ops;
            for (op, original) in txn.ops.iter().enumerate() {
                let (key, read) = match *original {
                    TxnOp::Write { key, value } => {
                        own.insert(key, (value, op));
                        continue;
                    }
                    TxnOp::Read { key, value: Some(value) } => (key, value.or(nil)),
                    _ => continue,
                };
                if let Some(&(value, write)) = own.get(&key)
                    && read == Some(value)
                    && let TxnOp::Write { value, .. } = distinct[write]
                {
                    distinct[op] = TxnOp::Read { key, value: Some(Some(value)) };
                    continue;
                }
                own.remove(&key);
                if let Some(&group) = read.and_then(|value| self.indices.get(&(key, value))) {
                    distinct[op] = TxnOp::Read { key, value: None };
                    if txn.outcome == TxnOutcome::Committed {
                        self.slots.push(ObservationSlot { group, read: Some((id, op)) });
                    }
                }
            }
        }
    }

    /// Returns the group index of `value` on `key`, or `None` if the value is not repeated.
    pub(super) fn group_index(&self, key: u32, value: u32) -> Option<usize> {
        self.indices.get(&(key, value)).copied()
    }

    /// Maps a value of a resolved history back to its value in the original history.
    pub(super) fn original_value(&self, value: u32) -> u32 {
        let added = (value as usize).checked_sub(self.history.values.len());
        added.map_or(value, |index| self.added[index])
    }

    /// Returns choices in which no slot has a source.
    pub(super) fn empty_choices(&self) -> Choices {
        vec![None; self.slots.len()]
    }

    /// Returns the sources that read committed allows for `slot`.
    pub(super) fn visible_sources(&self, slot: ObservationSlot) -> impl Iterator<Item = Source> {
        let group = &self.groups[slot.group];
        let reader = slot.read.map(|(txn, _)| txn);
        let writes = (0..group.visible).filter(move |&it| Some(group.writes[it].txn) != reader);
        let initial = (group.initial && reader.is_some()).then_some(Source::Initial);
        initial.into_iter().chain(writes.map(Source::Write))
    }

    /// Returns choices for the slots that have only one possible source under read committed and
    /// stronger levels.
    pub(super) fn forced_choices(&self) -> Choices {
        let only = |(index, &slot): (usize, &ObservationSlot)| {
            let is_first = self.groups[slot.group].occurrences.start == index;
            let mut sources = self.visible_sources(slot);
            let source = sources.next()?;
            (sources.next().is_none() && (slot.read.is_some() || is_first)).then_some(source)
        };
        self.slots.iter().enumerate().map(only).collect()
    }

    /// Applies `choices` and returns the resulting history of distinct values and its version
    /// orders.
    pub(super) fn resolve(&self, choices: &[Option<Source>]) -> (Transactions, Versions) {
        let mut resolved = self.distinct.clone();
        for (slot, choice) in self.slots.iter().zip(choices) {
            if let (Some((txn, op)), Some(source)) = (slot.read, choice) {
                let group = &self.groups[slot.group];
                let read =
                    TxnOp::Read { key: group.key, value: Some(group.distinct_value(*source)) };
                resolved.txns[txn as usize].ops[op] = read;
            }
        }
        let omitted = self.omitted_appends(choices);
        for (id, txn) in (0..).zip(&mut resolved.txns) {
            self.omit_unresolved(id, &mut txn.ops, choices, &omitted);
        }
        let order = |(&key, values): (&u32, &Vec<u32>)| {
            let values: Option<Vec<u32>> =
                self.rename_elements(key, values, choices).into_iter().collect();
            Some((key, values?))
        };
        (resolved, self.versions.iter().filter_map(order).collect())
    }

    /// Marks, by distinct value, the appends that could be the source of an unresolved occurrence.
    /// They must be omitted from the history, or they would be treated as never read.
    fn omitted_appends(&self, choices: &[Option<Source>]) -> Vec<bool> {
        let mut omitted = vec![false; self.distinct.values.len()];
        for group in &self.groups {
            let chosen = &choices[group.occurrences.clone()];
            if chosen.contains(&None) {
                group.writes.iter().for_each(|write| omitted[write.value as usize] = true);
                for value in chosen.iter().filter_map(|source| group.distinct_value((*source)?)) {
                    omitted[value as usize] = false;
                }
            }
        }
        omitted
    }

    /// Renames the elements in a transaction's list reads. Operations that depend on an unresolved
    /// slot are removed or marked unknown.
    fn omit_unresolved(
        &self,
        id: u32,
        ops: &mut Vec<TxnOp>,
        choices: &[Option<Source>],
        omitted: &[bool],
    ) {
        let original = &self.history.txns[id as usize].ops;
        let writes = |key: u32| {
            original.iter().any(|op| matches!(op, TxnOp::Write { key: it, .. } if *it == key))
        };
        // Updates are detected from a transaction's first access to a key, so a later read must not
        // become the first access when an earlier operation is omitted.
        let mut incomplete: Vec<u32> = Vec::new();
        for (op, before) in ops.iter_mut().zip(original) {
            match op {
                TxnOp::Append { key, value } if omitted[*value as usize] => incomplete.push(*key),
                TxnOp::Read { key, value } if incomplete.contains(key) => *value = None,
                TxnOp::Read { key, value: None } => {
                    if matches!(before, TxnOp::Read { value: Some(_), .. }) && writes(*key) {
                        incomplete.push(*key);
                    }
                }
                TxnOp::List { key, values } => {
                    let list = values.take().filter(|_| !incomplete.contains(key));
                    *values = list.and_then(|list| self.resolve_list(id, *key, &list, choices));
                }
                TxnOp::Append { .. } | TxnOp::Write { .. } | TxnOp::Read { .. } => {}
            }
        }
        ops.retain(|op| !matches!(op, TxnOp::Append { value, .. } if omitted[*value as usize]));
    }

    /// Returns `list` without its unresolved elements, or `None` if the version that was read is
    /// unknown.
    fn resolve_list(
        &self,
        reader: u32,
        key: u32,
        list: &[u32],
        choices: &[Option<Source>],
    ) -> Option<Vec<u32>> {
        let longest = self.longest[key as usize];
        // Slots refer to the longest list. A list that diverges from it is a separate anomaly.
        if !longest.starts_with(list)
            && longest.iter().chain(list).any(|&it| self.is_repeated(key, it))
        {
            return None;
        }
        let renamed = self.rename_elements(key, list, choices);
        let ops = &self.distinct.txns[reader as usize].ops;
        let is_own = |value: u32| ops.contains(&TxnOp::Append { key, value });
        let version = renamed.iter().rev().find(|element| !element.is_some_and(is_own));
        (version != Some(&None)).then(|| renamed.iter().flatten().copied().collect())
    }

    fn is_repeated(&self, key: u32, value: u32) -> bool {
        self.indices.contains_key(&(key, value))
    }

    /// Maps a prefix of a key's version order to distinct values. Unresolved elements become
    /// `None`.
    fn rename_elements(
        &self,
        key: u32,
        order: &[u32],
        choices: &[Option<Source>],
    ) -> Vec<Option<u32>> {
        let mut counts: FixedMap<u32, usize> = FixedMap::default();
        let rename = |&value: &u32| {
            let Some(index) = self.group_index(key, value) else { return Some(value) };
            let (group, count) = (&self.groups[index], counts.entry(value).or_default());
            *count += 1;
            group.distinct_value(choices[group.occurrences.clone().nth(*count - 1)?]?)
        };
        order.iter().map(rename).collect()
    }
}

impl WriteGroup {
    fn distinct_value(&self, source: Source) -> Option<u32> {
        match source {
            Source::Initial => None,
            Source::Write(index) => Some(self.writes[index].value),
        }
    }
}

/// Returns a transaction's completion time, or its invocation time if it never completed.
pub(super) fn end_time(history: &Transactions, txn: u32) -> u64 {
    let txn = &history.txns[txn as usize];
    txn.completed.unwrap_or(txn.invoked)
}

/// Returns the (key, value) pairs that are written more than once, ordered by their second write.
fn repeated_values(history: &Transactions) -> Vec<(u32, u32)> {
    let nil = history.nil_index();
    let mut counts: FixedMap<(u32, u32), u32> = FixedMap::default();
    let mut repeated = Vec::new();
    for op in history.txns.iter().flat_map(|txn| &txn.ops) {
        let (TxnOp::Append { key, value } | TxnOp::Write { key, value }) = *op else { continue };
        let is_initial = matches!(op, TxnOp::Write { .. }) && Some(value) == nil;
        let count = counts.entry((key, value)).or_insert(u32::from(is_initial));
        *count += 1;
        if *count == 2 {
            repeated.push((key, value));
        }
    }
    repeated
}

pub(super) fn longest_lists(history: &Transactions) -> Vec<&[u32]> {
    let mut longest: Vec<&[u32]> = vec![&[]; history.keys.len()];
    let committed = history.txns.iter().filter(|txn| txn.outcome == TxnOutcome::Committed);
    for op in committed.flat_map(|txn| &txn.ops) {
        if let TxnOp::List { key, values: Some(values) } = op
            && values.len() > longest[*key as usize].len()
        {
            longest[*key as usize] = values;
        }
    }
    longest
}
