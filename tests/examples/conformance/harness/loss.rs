//! Decides whether a run lost acknowledged data.

use super::history::{History, Operation};
use super::operations::Action;
use serde::Deserialize;
use std::collections::BTreeMap;

/// What a system stores.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Data {
    Registers,
    Log,
    Listing,
    None,
}

pub(super) fn is_lost(history: &History, data: Data) -> Result<bool, String> {
    if let Some(count) = history.lost_count {
        return Ok(count > 0);
    }
    let acknowledged = history.operations.iter().filter(|it| it.acknowledged.is_some());
    let acknowledged: Vec<&Operation> = acknowledged.collect();
    let is_lost = match data {
        Data::Registers => is_write_lost(&acknowledged, history)?,
        Data::Log => is_entry_lost(&acknowledged, history.end)?,
        Data::Listing => is_instance_lost(&acknowledged, history.fault.start)?,
        Data::None => false,
    };
    match history.checked_count {
        Some(count) if (count > 0) != is_lost => {
            Err(format!("the model counts {count} lost writes, which its final reads contradict"))
        }
        _ => Ok(is_lost),
    }
}

fn is_write_lost(acknowledged: &[&Operation], history: &History) -> Result<bool, String> {
    let (mut last_writes, mut final_values) = (BTreeMap::new(), BTreeMap::new());
    for operation in acknowledged {
        match operation.action {
            Action::Write { key, .. } => {
                last_writes.insert(key, operation.invoked);
            }
            Action::Read { key, value } if operation.invoked >= history.end => {
                final_values.insert(key, value);
            }
            _ => return Err("before the final reads, clients must only write".to_string()),
        }
    }
    if last_writes.is_empty() {
        return Err("no write was acknowledged".to_string());
    }
    let mut writes = BTreeMap::new();
    for operation in &history.operations {
        if let Action::Write { key, value } = operation.action {
            writes.insert((key, value), operation);
        }
    }
    let mut is_lost = false;
    for (key, last_invoked) in last_writes {
        let value = final_values.get(&key).ok_or(format!("key {key} has no final read"))?;
        // A write without an acknowledgement may take effect at any later time.
        is_lost |= value.and_then(|value| writes.get(&(key, value))).is_none_or(|survivor| {
            survivor.acknowledged.is_some_and(|acknowledged| acknowledged < last_invoked)
        });
    }
    Ok(is_lost)
}

fn is_entry_lost(acknowledged: &[&Operation], end: u64) -> Result<bool, String> {
    let (mut appended, mut final_values) = (Vec::new(), None);
    for operation in acknowledged {
        match &operation.action {
            Action::Append(value) => appended.push(value),
            Action::ReadAll(values) if operation.invoked >= end => final_values = values.as_ref(),
            _ => return Err("before the final read, clients must only append".to_string()),
        }
    }
    let final_values = final_values.ok_or("the log has no final read")?;
    Ok(appended.iter().any(|value| !final_values.contains(value)))
}

fn is_instance_lost(acknowledged: &[&Operation], fault_start: u64) -> Result<bool, String> {
    let (mut before, mut least) = (0, usize::MAX);
    for operation in acknowledged {
        let size = match &operation.action {
            Action::List(size) => *size,
            Action::ReadAll(Some(values)) => values.len(),
            _ => return Err("clients must only fetch the list".to_string()),
        };
        if operation.invoked < fault_start {
            before = size;
        } else {
            least = least.min(size);
        }
    }
    if before == 0 {
        return Err("no instance was listed before the fault".to_string());
    }
    Ok(least < before)
}
