//! Backups: what a disk held at an earlier instant.
//!
//! Kept only in runs with a fault that asks for it: memory grows with all that is ever written.

use super::{Change, Disk, Image};
use crate::ids::Time;

/// Every change that became durable, with its instant.
#[derive(Debug, Default)]
pub(super) struct Past {
    now: Time,
    changes: Vec<(Time, Change)>,
    /// The disks that took the place of the first.
    replacements: Vec<Replacement>,
}

/// A disk that took the place of another.
#[derive(Debug)]
struct Replacement {
    at: Time,
    /// How many changes the disks before it had.
    before: usize,
    files: Image,
}

impl Past {
    pub(super) fn add(&mut self, change: &Change) {
        self.changes.push((self.now, change.clone()));
    }

    /// Another disk takes the place of this one.
    pub(super) fn replace(&mut self, files: &Image) {
        let (at, before) = (self.now, self.changes.len());
        self.replacements.push(Replacement { at, before, files: files.clone() });
    }

    /// What was durable at an instant.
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
    /// Keeps what a backup needs from now on.
    pub(crate) fn keep_past(&mut self) {
        self.past = Some(Past::default());
    }

    /// What becomes durable next does so at this instant.
    #[inline]
    pub(crate) fn note_time(&mut self, now: Time) {
        if let Some(past) = &mut self.past {
            past.now = now;
        }
    }

    /// A backup takes its place: what was durable at an earlier instant. Its node cannot tell.
    pub(crate) fn restore(&mut self, instant: Time) {
        let files = self.past.as_ref().map(|past| past.files_at(instant));
        self.restored = true;
        self.replace(files.unwrap_or_default());
    }
}
