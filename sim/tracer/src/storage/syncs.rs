//! Tracks the disk syncs in flight. The simulator decides when each completes, and whether it
//! fails.

use super::{FileKey, Storage};
use crate::disk::{InodeId, Sequence, SyncScope};
use crate::ipc::SyncId;
use std::collections::BTreeMap;
use std::ops::Range;

#[derive(Clone, Debug)]
pub(crate) enum SyncRequest {
    /// The `sync` syscall, which cannot report an error and therefore never fails.
    Everything,
    /// The `syncfs` syscall, which covers the whole disk and can fail.
    Filesystem,
    File {
        key: FileKey,
        bytes: Range<u64>,
        /// Whether to skip metadata that is not needed to read the data, as `fdatasync` does.
        data_only: bool,
    },
    /// A request that takes as long as a sync but makes nothing durable, as in `sync_file_range`.
    Wait,
}

#[derive(Clone)]
struct InFlight {
    scope: Option<SyncScope>,
    /// The sync covers the changes with lower sequence numbers than this one.
    before: Sequence,
    can_fail: bool,
    /// Whether a concurrent sync of the same file has failed.
    has_failed: bool,
}

#[derive(Clone, Default)]
pub(super) struct Syncs {
    next: u64,
    started: Vec<SyncId>,
    in_flight: BTreeMap<SyncId, InFlight>,
    /// Whether each completed sync succeeded. An entry is removed when the waiting syscall reads
    /// it.
    results: BTreeMap<SyncId, bool>,
}

impl Syncs {
    pub(super) fn clear(&mut self) {
        *self = Syncs { next: self.next, ..Syncs::default() };
    }
}

fn inode_of(scope: &SyncScope) -> Option<InodeId> {
    match scope {
        SyncScope::Everything => None,
        SyncScope::Inode { id, .. } => Some(*id),
    }
}

impl Storage {
    pub(crate) fn begin_sync(&mut self, request: SyncRequest) -> SyncId {
        let can_fail = !matches!(request, SyncRequest::Everything);
        let scope = match request {
            SyncRequest::Everything | SyncRequest::Filesystem => {
                self.clean_all_mappings();
                Some(SyncScope::Everything)
            }
            SyncRequest::File { key, bytes, data_only } => {
                let id = self.id(key);
                self.clean_mapping(id, bytes.clone());
                Some(SyncScope::Inode { id, bytes, data_only })
            }
            SyncRequest::Wait => None,
        };
        let before = self.model.as_ref().map(|model| model.next_sequence()).unwrap_or_default();
        let id = SyncId(self.syncs.next);
        self.syncs.next += 1;
        self.syncs.started.push(id);
        self.syncs.in_flight.insert(id, InFlight { scope, before, can_fail, has_failed: false });
        id
    }

    pub(crate) fn take_started_syncs(&mut self) -> Vec<SyncId> {
        std::mem::take(&mut self.syncs.started)
    }

    /// Completes a sync, successfully or not. A sync that began before the node was killed is
    /// ignored.
    pub(crate) fn complete_sync(&mut self, id: SyncId, ok: bool) {
        let Some(sync) = self.syncs.in_flight.remove(&id) else { return };
        let ok = !sync.can_fail || (ok && !sync.has_failed);
        if !self.aio.complete_sync(id, ok) {
            self.syncs.results.insert(id, ok);
        }
        let Some(scope) = sync.scope else { return };
        if !ok {
            let failed = inode_of(&scope);
            for other in self.syncs.in_flight.values_mut() {
                let Some(inode) = other.scope.as_ref().map(inode_of) else { continue };
                other.has_failed |= failed.is_none() || inode.is_none() || inode == failed;
            }
        }
        match &mut self.model {
            Some(model) if ok => model.sync(&scope, sync.before),
            Some(model) => model.fail_sync(&scope, sync.before),
            None => {}
        }
    }

    /// Returns whether a sync succeeded, or `None` while it is in flight. Each result can be taken
    /// only once.
    pub(crate) fn take_sync_result(&mut self, id: SyncId) -> Option<bool> {
        self.syncs.results.remove(&id)
    }

    /// Makes the whole disk durable, without taking any time.
    pub(crate) fn sync_everything(&mut self) {
        self.clean_all_mappings();
        if let Some(model) = &mut self.model {
            model.sync(&SyncScope::Everything, model.next_sequence());
        }
    }

    pub(super) fn sync_now(&mut self, key: FileKey) {
        let id = self.id(key);
        if let Some(model) = self.model_for(key.device) {
            let scope = SyncScope::Inode { id, bytes: 0..u64::MAX, data_only: false };
            model.sync(&scope, model.next_sequence());
        }
    }
}
