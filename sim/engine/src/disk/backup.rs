//! Restores a disk to its contents at an earlier time, as if from a backup.
//!
//! The history is recorded only if a fault in the run needs it, because its memory use grows with
//! every write.

use super::{Change, Disk, Image};
use crate::ids::Time;

/// A timestamped record of every change that became durable.
#[derive(Debug, Default)]
pub(super) struct Past {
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
    before: usize,
    files: Image,
}

impl Past {
    pub(super) fn add(&mut self, change: &Change) {
        self.changes.push((self.now, change.clone()));
    }

    /// Records that the disk was replaced by a disk that contains `files`.
    pub(super) fn replace(&mut self, files: &Image) {
        let (at, before) = (self.now, self.changes.len());
        self.replacements.push(Replacement { at, before, files: files.clone() });
    }

    /// Reconstructs the files that were durable at `instant`.
    fn files_at(&self, instant: Time) -> Image {
        let disk = self.replacements.iter().rfind(|disk| disk.at <= instant);
        let (mut files, from) =
            disk.map_or((Image::default(), 0), |disk| (disk.files.clone(), disk.before));
        let changes = self.changes[from..].iter().take_while(|(at, _)| *at <= instant);
        changes.for_each(|(_, change)| change.apply(&mut files));
        files
    }
}

impl Disk {
    /// Starts recording the history that `restore` needs.
    pub(crate) fn keep_past(&mut self) {
        self.past = Some(Past::default());
    }

    /// Sets the timestamp for the changes that become durable next.
    #[inline]
    pub(crate) fn note_time(&mut self, now: Time) {
        if let Some(past) = &mut self.past {
            past.now = now;
        }
    }

    /// Replaces the disk with a backup of the files that were durable at `instant`. The node is not
    /// notified.
    pub(crate) fn restore(&mut self, instant: Time) {
        let files = self.past.as_ref().map(|past| past.files_at(instant));
        self.restored = true;
        self.replace(files.unwrap_or_default());
    }
}
