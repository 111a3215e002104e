//! The rules of a file system that guarantees only what POSIX requires.

use super::change::{Change, Entry, Metadata, NameOperation};
use super::{Disk, InodeId, Sequence};
use std::collections::BTreeSet;
use std::ops::Range;

impl Disk {
    /// Completes a sync of one inode: a file's data and attributes, or a directory's entries.
    pub(super) fn sync_posix(
        &mut self,
        id: InodeId,
        pages: Range<u64>,
        data_only: bool,
        before: Sequence,
    ) {
        let is_needed = |change: &&Change| match &change.metadata {
            Metadata::Attributes(..) => !data_only,
            Metadata::Names(_, entries) => entries.iter().any(|entry| entry.directory == id),
            _ => true,
        };
        let needed = self.changes_involving(id, before).filter(is_needed);
        self.commit_with_dependencies(needed.map(|change| change.sequence).collect(), Some(id));
        self.commit_writes(id, pages, before);
    }

    /// Commits the journal entries in `unvisited`, and the earlier entries that they depend on. The
    /// search for dependencies skips the directory entries of `synced_directory`. The caller must
    /// put the changes to that directory in `unvisited`.
    pub(super) fn commit_with_dependencies(
        &mut self,
        mut unvisited: Vec<Sequence>,
        synced_directory: Option<InodeId>,
    ) {
        let mut chosen = BTreeSet::new();
        while let Some(sequence) = unvisited.pop() {
            if chosen.insert(sequence) {
                unvisited.extend(self.dependencies(&self.journal[&sequence], synced_directory));
            }
        }
        for sequence in chosen {
            self.commit_change(sequence);
        }
    }

    /// Returns the earlier journal entries that must commit before `change`. Every file system
    /// needs this order to stay consistent.
    fn dependencies(&self, change: &Change, synced_directory: Option<InodeId>) -> Vec<Sequence> {
        let earlier = |id| self.changes_involving(id, change.sequence);
        let mut needed: Vec<&Change> = Vec::new();
        match &change.metadata {
            Metadata::Attributes(id, _) => {
                let is_attributes = |it: &&Change| matches!(it.metadata, Metadata::Attributes(..));
                needed.extend(earlier(*id).rfind(is_attributes));
            }
            Metadata::Truncate(id, _) | Metadata::Extend { id, .. } | Metadata::Hole(id, _) => {
                needed.extend(self.size_changes(*id, change.sequence).next_back());
            }
            Metadata::Names(..) | Metadata::Writeback(_) => {}
        }
        for entry in change.metadata.entries() {
            if Some(entry.directory) != synced_directory {
                let is_same = |it: &Entry| it.directory == entry.directory && it.name == entry.name;
                let has_name = |it: &&Change| it.metadata.entries().iter().any(is_same);
                needed.extend(earlier(entry.directory).rfind(has_name));
            }
            // A directory must be empty before it is removed.
            if let Some(old) = entry.old.filter(|&old| self.is_directory(old))
                && change.metadata.entries().iter().all(|it| it.new != Some(old))
            {
                needed.extend(earlier(old));
            }
        }
        // Moves of directories commit in order, because reordering them could create a directory
        // cycle.
        if self.moves_directory(change) {
            let mut journal = self.journal.range(..change.sequence).map(|(_, it)| it);
            needed.extend(journal.rfind(|it| self.moves_directory(it)));
        }
        needed.iter().map(|it| it.sequence).collect()
    }

    fn moves_directory(&self, change: &Change) -> bool {
        let Metadata::Names(NameOperation::Rename, entries) = &change.metadata else {
            return false;
        };
        entries[0].directory != entries[1].directory
            && entries.iter().filter_map(|entry| entry.new).any(|id| self.is_directory(id))
    }
}
