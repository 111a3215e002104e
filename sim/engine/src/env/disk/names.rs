//! Relates file names to the slots that they store, and to the patterns in triggers.

use super::{Change, Disk, FileName, slot};

/// The slots that an unsynced change removes or renames. Such a change affects all copies of a
/// slot, so until it is durable, a sync or a crash treats those copies as one file.
pub(super) struct WholeSlots(Vec<FileName>);

impl WholeSlots {
    pub(super) fn from_changes<'a>(changes: impl Iterator<Item = &'a Change>) -> WholeSlots {
        let mut slots = Vec::new();
        for change in changes {
            match change {
                Change::RemoveSlot { file } => slots.push(file.clone()),
                Change::RenameSlot { file, to } => slots.extend([file.clone(), to.clone()]),
                _ => {}
            }
        }
        slots.sort();
        WholeSlots(slots)
    }

    /// Returns the name of the slot if `file` is a copy of one of these slots, and otherwise
    /// `file`.
    #[inline]
    pub(super) fn resolve<'a>(&'a self, file: &'a FileName) -> &'a FileName {
        if self.0.is_empty() {
            return file;
        }
        let find = |name: &str| self.0.binary_search_by(|other| (**other).cmp(name)).ok();
        if find(file).is_some() {
            return file;
        }
        slot::slot_name(file).and_then(find).map_or(file, |index| &self.0[index])
    }
}

impl Disk {
    /// Returns true if a change has been performed but is not yet durable, and the name of its file
    /// or slot matches `pattern`.
    pub(crate) fn has_unsynced(&self, pattern: &str) -> bool {
        let is_slot = |name: &str| self.slots.iter().any(|slot| slot.has_name(name));
        let matches = |file: &FileName| {
            matches_file_pattern(pattern, file)
                || slot::slot_name(file)
                    .is_some_and(|name| matches_file_pattern(pattern, name) && is_slot(name))
        };
        let mut performed = self.changes.iter().take_while(|(number, _)| *number < self.performed);
        performed
            .any(|(_, change)| matches(change.file()) || change.new_name().is_some_and(matches))
    }
}

/// Returns true if `name` matches `pattern`, in which `*` stands for any text.
pub(crate) fn matches_file_pattern(pattern: &str, name: &str) -> bool {
    let Some((prefix, after)) = pattern.split_once('*') else { return pattern == name };
    let (middle, suffix) = after.rsplit_once('*').unwrap_or(("", after));
    let Some(mut rest) = name.strip_prefix(prefix).and_then(|rest| rest.strip_suffix(suffix))
    else {
        return false;
    };
    for part in middle.split('*') {
        match rest.split_once(part) {
            Some((_, after)) => rest = after,
            None => return false,
        }
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn asterisk_matches_any_text() {
        for pattern in ["wal-7.log", "wal-*", "*.log", "*", "w*-*.log", "wal-7.log*", "**"] {
            assert!(matches_file_pattern(pattern, "wal-7.log"), "{pattern}");
        }
        for pattern in ["", "wal", "*wal", "wal-7*7.log", "*7*-*"] {
            assert!(!matches_file_pattern(pattern, "wal-7.log"), "{pattern}");
        }
    }
}
