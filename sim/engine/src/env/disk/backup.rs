//! Restores a disk to its contents at an earlier time, as if from a backup.
//!
//! The history is recorded only if a fault in the run needs it, because its memory use grows with
//! every write.

use super::{Change, Disk, DiskImage};
use crate::base::ids::Time;

/// A timestamped record of every change that became durable.
#[derive(Debug, Default)]
pub(super) struct DiskHistory {
    now: Time,
    changes: Vec<(Time, Change)>,
    /// The replacements of the original disk, in chronological order.
    replacements: Vec<Replacement>,
}

/// The replacement of a node's disk after a wipe or restore.
#[derive(Debug)]
struct Replacement {
    at: Time,
    /// The number of changes that were recorded before the replacement.
    first_change: usize,
    files: DiskImage,
}

impl DiskHistory {
    pub(super) fn record_change(&mut self, change: &Change) {
        debug_assert!(
            self.changes.last().is_none_or(|(at, _)| *at <= self.now),
            "the disk's history is not chronological"
        );
        self.changes.push((self.now, change.clone()));
    }

    /// Records that the disk was replaced by a disk that contains `files`.
    pub(super) fn record_replacement(&mut self, files: &DiskImage) {
        let (at, first_change) = (self.now, self.changes.len());
        self.replacements.push(Replacement { at, first_change, files: files.clone() });
    }

    /// Reconstructs the files that were durable at `instant`.
    fn files_at(&self, instant: Time) -> DiskImage {
        let disk = self.replacements.iter().rfind(|disk| disk.at <= instant);
        let (mut files, from) =
            disk.map_or((DiskImage::default(), 0), |disk| (disk.files.clone(), disk.first_change));
        let changes = self.changes[from..].iter().take_while(|(at, _)| *at <= instant);
        changes.for_each(|(_, change)| change.apply(&mut files));
        files
    }
}

impl Disk {
    /// Starts recording the history that `restore` needs.
    pub(crate) fn enable_history(&mut self) {
        self.history = Some(DiskHistory::default());
    }

    /// Sets the timestamp for the changes that become durable next.
    #[inline]
    pub(crate) fn set_history_time(&mut self, now: Time) {
        if let Some(history) = &mut self.history {
            history.now = now;
        }
    }

    /// Replaces the disk with a backup of the files that were durable at `instant`. The node is not
    /// notified.
    pub(crate) fn restore(&mut self, instant: Time) {
        let files = self.history.as_ref().map(|history| history.files_at(instant));
        self.restored = true;
        self.replace(files.unwrap_or_default());
    }
}
