//! Values that are written to a key more than once, where the initial value counts as written.
//!
//! The analysis needs to know which write each read observed. [`Repeats`] gives every such write a
//! value of its own and lists the observations that could stem from several of them. Choosing a
//! [`Source`] for each gives a history of distinct values, and a level holds exactly if it holds
//! for some choice. Observations without a choice are left out, so that an anomaly of what remains
//! is an anomaly of every choice.

use super::register::Versions;
use super::{Transactions, TxnOp, TxnOutcome};
use crate::fixed::FixedMap;
use std::ops::Range;

/// One write or append of a repeated value.
#[derive(Clone, Copy)]
pub(super) struct Write {
    pub(super) txn: u32,
    pub(super) op: usize,
    /// The distinct value that replaces the repeated one.
    value: u32,
    /// Whether others may observe it at read committed: neither aborted nor intermediate.
    pub(super) visible: bool,
}

/// All writes of one value to one key.
pub(super) struct Group {
    pub(super) key: u32,
    pub(super) value: u32,
    /// Whether the value is also the initial one.
    pub(super) initial: bool,
    /// The visible writes by the time at which they ended, then the others.
    pub(super) writes: Vec<Write>,
    /// How many of the writes are visible.
    pub(super) visible: usize,
    /// The slots of the value's occurrences in the key's version order.
    pub(super) occurrences: Range<usize>,
}

/// An observation of a repeated value.
#[derive(Clone, Copy)]
pub(super) struct Slot {
    pub(super) group: usize,
    /// The transaction and operation that read a register. `None` for an occurrence in a version
    /// order: the longest list read of the key, or the order that the user gave.
    pub(super) read: Option<(u32, usize)>,
}

/// Where an observed value came from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Source {
    Initial,
    /// An index into [`Group::writes`].
    Write(usize),
}

/// For each slot, its source if one has been chosen.
pub(super) type Choices = Vec<Option<Source>>;

/// The repeated values of a history.
pub(super) struct Repeats<'t> {
    pub(super) history: &'t Transactions,
    pub(super) groups: Vec<Group>,
    /// Occurrences first, then reads in the order of the history.
    pub(super) slots: Vec<Slot>,
    versions: &'t Versions,
    /// The index of the group of each repeated key and value.
    indices: FixedMap<(u32, u32), usize>,
    /// The longest list read of each key; the first, if several are as long.
    pub(super) longest: Vec<&'t [u32]>,
    /// The history with distinct writes, in which reads of repeated values are unknown.
    distinct: Transactions,
    /// The original of each value that `distinct` adds.
    added: Vec<u32>,
}

impl<'t> Repeats<'t> {
    /// Returns `None` if all written values are distinct.
    pub(super) fn find(history: &'t Transactions, versions: &'t Versions) -> Option<Self> {
        let repeated = repeated_values(history);
        if repeated.is_empty() {
            return None;
        }
        let nil = if history.has_lists() { None } else { history.nil() };
        let group = |&(key, value): &(u32, u32)| Group {
            key,
            value,
            initial: Some(value) == nil,
            writes: Vec::new(),
            visible: 0,
            occurrences: 0..0,
        };
        let mut repeats = Repeats {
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
        repeats.list_occurrences();
        repeats.list_reads(nil);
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
                self.groups[group].writes.push(Write { txn: id, op, value: *value, visible });
            }
        }
        let history = self.history;
        for group in &mut self.groups {
            group.writes.sort_by_key(|it| (!it.visible, ended(history, it.txn), it.txn, it.op));
            group.visible = group.writes.partition_point(|write| write.visible);
        }
    }

    /// An occurrence beyond the number of writes can have no source, and gets no slot.
    fn list_occurrences(&mut self) {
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
            self.slots.resize(group.occurrences.end, Slot { group: index, read: None });
        }
    }

    fn list_reads(&mut self, nil: Option<u32>) {
        for (id, txn) in (0..).zip(&self.history.txns) {
            // For each key, the transaction's last write, until a read contradicts it.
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
                        self.slots.push(Slot { group, read: Some((id, op)) });
                    }
                }
            }
        }
    }

    /// The index of the group of a key and value, if the value is repeated.
    pub(super) fn group_of(&self, key: u32, value: u32) -> Option<usize> {
        self.indices.get(&(key, value)).copied()
    }

    /// The value of the original history that a value of a resolved one stands for.
    pub(super) fn original(&self, value: u32) -> u32 {
        let added = (value as usize).checked_sub(self.history.values.len());
        added.map_or(value, |index| self.added[index])
    }

    /// No choice for any slot.
    pub(super) fn unchosen(&self) -> Choices {
        vec![None; self.slots.len()]
    }

    /// The sources of a slot that read committed allows.
    pub(super) fn visible_sources(&self, slot: Slot) -> impl Iterator<Item = Source> {
        let group = &self.groups[slot.group];
        let reader = slot.read.map(|(txn, _)| txn);
        let writes = (0..group.visible).filter(move |&it| Some(group.writes[it].txn) != reader);
        let initial = (group.initial && reader.is_some()).then_some(Source::Initial);
        initial.into_iter().chain(writes.map(Source::Write))
    }

    /// The choices that every level from read committed on leaves no alternative to.
    pub(super) fn forced(&self) -> Choices {
        let only = |(index, &slot): (usize, &Slot)| {
            let is_first = self.groups[slot.group].occurrences.start == index;
            let mut sources = self.visible_sources(slot);
            let source = sources.next()?;
            (sources.next().is_none() && (slot.read.is_some() || is_first)).then_some(source)
        };
        self.slots.iter().enumerate().map(only).collect()
    }

    /// The history of distinct values that `choices` make, and its version orders.
    pub(super) fn resolve(&self, choices: &[Option<Source>]) -> (Transactions, Versions) {
        let mut resolved = self.distinct.clone();
        for (slot, choice) in self.slots.iter().zip(choices) {
            if let (Some((txn, op)), Some(source)) = (slot.read, choice) {
                let group = &self.groups[slot.group];
                let read = TxnOp::Read { key: group.key, value: Some(group.value_of(*source)) };
                resolved.txns[txn as usize].ops[op] = read;
            }
        }
        let omitted = self.omitted_appends(choices);
        for (id, txn) in (0..).zip(&mut resolved.txns) {
            self.omit_unresolved(id, &mut txn.ops, choices, &omitted);
        }
        let order = |(&key, values): (&u32, &Vec<u32>)| {
            let values: Option<Vec<u32>> = self.rename(key, values, choices).into_iter().collect();
            Some((key, values?))
        };
        (resolved, self.versions.iter().filter_map(order).collect())
    }

    /// By distinct value: whether it is an append that an occurrence without a choice may stem
    /// from. Left in the history, it would count as unread.
    fn omitted_appends(&self, choices: &[Option<Source>]) -> Vec<bool> {
        let mut omitted = vec![false; self.distinct.values.len()];
        for group in &self.groups {
            let chosen = &choices[group.occurrences.clone()];
            if chosen.contains(&None) {
                group.writes.iter().for_each(|write| omitted[write.value as usize] = true);
                for value in chosen.iter().filter_map(|source| group.value_of((*source)?)) {
                    omitted[value as usize] = false;
                }
            }
        }
        omitted
    }

    /// Renames the elements of the lists that a transaction read, and removes or makes unknown
    /// whatever depends on a missing choice.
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
        // An update is judged by the first thing that its transaction did to the key, so a later
        // read must not move into the place of an omitted operation.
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

    /// A list without its unresolved elements, or `None` if the version that was read is unknown.
    fn resolve_list(
        &self,
        reader: u32,
        key: u32,
        list: &[u32],
        choices: &[Option<Source>],
    ) -> Option<Vec<u32>> {
        let longest = self.longest[key as usize];
        // Occurrences are those of the longest list. Any other order is an anomaly of its own.
        if !longest.starts_with(list) && longest.iter().chain(list).any(|&it| self.repeats(key, it))
        {
            return None;
        }
        let renamed = self.rename(key, list, choices);
        let ops = &self.distinct.txns[reader as usize].ops;
        let is_own = |value: u32| ops.contains(&TxnOp::Append { key, value });
        let version = renamed.iter().rev().find(|element| !element.is_some_and(is_own));
        (version != Some(&None)).then(|| renamed.iter().flatten().copied().collect())
    }

    fn repeats(&self, key: u32, value: u32) -> bool {
        self.indices.contains_key(&(key, value))
    }

    /// The distinct values of a prefix of a key's version order; `None` where no choice is made.
    fn rename(&self, key: u32, order: &[u32], choices: &[Option<Source>]) -> Vec<Option<u32>> {
        let mut counts: FixedMap<u32, usize> = FixedMap::default();
        let rename = |&value: &u32| {
            let Some(index) = self.group_of(key, value) else { return Some(value) };
            let (group, count) = (&self.groups[index], counts.entry(value).or_default());
            *count += 1;
            group.value_of(choices[group.occurrences.clone().nth(*count - 1)?]?)
        };
        order.iter().map(rename).collect()
    }
}

impl Group {
    fn value_of(&self, source: Source) -> Option<u32> {
        match source {
            Source::Initial => None,
            Source::Write(index) => Some(self.writes[index].value),
        }
    }
}

/// When a transaction completed, or when it began if it never did.
pub(super) fn ended(history: &Transactions, txn: u32) -> u64 {
    let txn = &history.txns[txn as usize];
    txn.completed.unwrap_or(txn.invoked)
}

/// The keys and values that are written more than once, in the order of their second writes.
fn repeated_values(history: &Transactions) -> Vec<(u32, u32)> {
    let nil = history.nil();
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
