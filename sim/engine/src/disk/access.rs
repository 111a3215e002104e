//! The disk API for handlers. Every change and every sync is a separate effect, so a crash can be
//! injected before any of them.

use super::{Bytes, Change, Disk, DiskError, Log, Name, Slot, SyncFate, Ticket};
use crate::effect::{PlainEffect, PlainOutbox};
use crate::faults::slowed;
use crate::seat::{Seat, halt};
use crate::units::Span;

/// A handler's access to its node's disk. Reads include the changes that the handler has staged.
///
/// By default, a disk error terminates the node's process like an unhandled I/O error: the node
/// halts, and its supervisor restarts it. To handle errors instead, use the `try_*` methods.
pub struct DiskAccess<'a> {
    seat: &'a mut Seat,
    out: &'a mut dyn PlainOutbox,
}

impl std::fmt::Debug for DiskAccess<'_> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("DiskAccess").field(&self.seat.id).finish()
    }
}

impl<'a> DiskAccess<'a> {
    #[inline]
    pub(crate) fn new(seat: &'a mut Seat, out: &'a mut dyn PlainOutbox) -> DiskAccess<'a> {
        seat.disk.reach(seat.instant());
        DiskAccess { seat, out }
    }

    /// Returns the contents of a file, or `None` if it does not exist. Halts the node on a disk
    /// error.
    #[must_use]
    pub fn read(&mut self, file: &str) -> Option<&[u8]> {
        match self.look(file) {
            Ok(()) => {}
            Err(error) => self.halt(error),
        }
        self.sight(file)
    }

    /// Like [`DiskAccess::read`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the read fails or the disk detects corruption.
    pub fn try_read(&mut self, file: &str) -> Result<Option<&[u8]>, DiskError> {
        self.look(file)?;
        Ok(self.sight(file))
    }

    /// Writes `bytes` at offset `at`, extending the file with zeros if necessary. Halts the node on
    /// a disk error.
    pub fn write(&mut self, file: &str, at: u64, bytes: &[u8]) {
        let done = self.try_write(file, at, bytes);
        self.or_halt(done)
    }

    /// Like [`DiskAccess::write`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the write fails or the disk is full. The file is then unchanged.
    pub fn try_write(&mut self, file: &str, at: u64, bytes: &[u8]) -> Result<(), DiskError> {
        let file = Name::from(file);
        self.seat.disk.forget_log(&file);
        self.put(file, at, bytes.into())
    }

    /// Appends `bytes` to a file. Halts the node on a disk error.
    pub fn append(&mut self, file: &str, bytes: &[u8]) {
        let done = self.try_append(file, bytes);
        self.or_halt(done)
    }

    /// Like [`DiskAccess::append`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns the same errors as [`DiskAccess::try_write`].
    pub fn try_append(&mut self, file: &str, bytes: &[u8]) -> Result<(), DiskError> {
        let at = self.contents(file).len() as u64;
        self.try_write(file, at, bytes)
    }

    /// Sets the length of a file, truncating it or extending it with zeros. Halts the node on a
    /// disk error.
    pub fn truncate(&mut self, file: &str, length: u64) {
        let done = self.try_truncate(file, length);
        self.or_halt(done)
    }

    /// Like [`DiskAccess::truncate`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns the same errors as [`DiskAccess::try_write`].
    pub fn try_truncate(&mut self, file: &str, length: u64) -> Result<(), DiskError> {
        let file = Name::from(file);
        self.seat.disk.forget_log(&file);
        self.cut(file, length)
    }

    /// Renames a file, replacing any existing file named `to`. Halts the node on a disk error.
    pub fn rename(&mut self, file: &str, to: &str) {
        let done = self.try_rename(file, to);
        self.or_halt(done)
    }

    /// Like [`DiskAccess::rename`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns the same errors as [`DiskAccess::try_write`].
    pub fn try_rename(&mut self, file: &str, to: &str) -> Result<(), DiskError> {
        let (file, to) = (Name::from(file), Name::from(to));
        self.seat.disk.forget_log(&file);
        self.seat.disk.forget_log(&to);
        self.change(Change::Rename { file, to })
    }

    /// Removes a file. Halts the node on a disk error.
    pub fn remove(&mut self, file: &str) {
        let done = self.try_remove(file);
        self.or_halt(done)
    }

    /// Like [`DiskAccess::remove`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns the same errors as [`DiskAccess::try_write`].
    pub fn try_remove(&mut self, file: &str) -> Result<(), DiskError> {
        let file = Name::from(file);
        self.seat.disk.forget_log(&file);
        self.change(Change::Remove { file })
    }

    /// Returns the names of all files in sorted order.
    pub fn list(&self) -> impl Iterator<Item = &str> {
        self.seat.disk.live.names().map(|name| &**name)
    }

    /// Opens `file` as a log of typed values.
    #[inline]
    #[must_use]
    pub fn log<T>(self, file: &'static str) -> Log<'a, T> {
        Log::new(self, file)
    }

    /// Opens `file` as a slot: a single typed value that is replaced atomically.
    #[must_use]
    pub fn slot<T>(self, file: &'static str) -> Slot<'a, T> {
        Slot::new(self, file)
    }

    /// Blocks until all earlier changes are durable.
    ///
    /// Halts the node if the sync fails. The unsynced changes then never become durable, even
    /// though reads still return them until the node halts.
    pub fn sync(&mut self) {
        let done = self.try_sync();
        self.or_halt(done)
    }

    /// Like [`DiskAccess::sync`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns an error if the sync fails. The unsynced changes then never become durable.
    pub fn try_sync(&mut self) -> Result<(), DiskError> {
        let fate = self.wait();
        self.out.push_plain(self.seat.offset, PlainEffect::Synced(fate));
        outcome(fate)
    }

    /// Blocks until all earlier changes to `file` are durable. Halts the node if the sync fails.
    pub fn sync_file(&mut self, file: &str) {
        let done = self.try_sync_file(file);
        self.or_halt(done)
    }

    /// Like [`DiskAccess::sync_file`], but returns disk errors instead of halting the node.
    ///
    /// # Errors
    /// Returns the same errors as [`DiskAccess::try_sync`].
    pub fn try_sync_file(&mut self, file: &str) -> Result<(), DiskError> {
        let fate = self.wait();
        self.out.push_plain(self.seat.offset, PlainEffect::FileSynced(file.into(), fate));
        outcome(fate)
    }

    /// Starts an asynchronous sync of all earlier changes.
    /// [`Node::on_disk`](crate::node::Node::on_disk) is called when the sync succeeds or fails.
    /// Syncs complete in the order in which they started.
    ///
    /// If a sync fails, everything written or synced between its start and the failure notification
    /// is also lost, as on a file system that becomes read-only after an error. Later changes can
    /// become durable again.
    pub fn begin_sync(&mut self) -> Ticket {
        self.seat.count_effect();
        let after = self.duration();
        let disk = &mut self.seat.disk;
        let fate = disk.sync_fate();
        disk.tickets += 1;
        let ticket = Ticket(disk.tickets);
        if fate == SyncFate::Failed {
            disk.untold = Some(ticket);
        }
        self.out.push_plain(self.seat.offset, PlainEffect::SyncBegun { ticket, after, fate });
        ticket
    }

    /// Advances the handler's time by the duration of a blocking sync, and returns the outcome.
    fn wait(&mut self) -> SyncFate {
        self.seat.count_effect();
        let duration = self.duration();
        let fate = self.seat.disk.sync_fate();
        self.seat.offset += duration;
        self.seat.disk.reach(self.seat.instant());
        fate
    }

    /// Unwraps `result`, or halts the node if it is an error.
    pub(super) fn or_halt<T>(&mut self, done: Result<T, DiskError>) -> T {
        match done {
            Ok(value) => value,
            Err(error) => self.halt(error),
        }
    }

    fn halt(&mut self, error: DiskError) -> ! {
        halt(self.seat.offset, self.out, error.describe())
    }

    /// Applies active read faults to determine the data that the next read of `file` returns.
    fn look(&mut self, file: &str) -> Result<(), DiskError> {
        let name = Name::from(file);
        self.seat.disk.mistaken = self.seat.disk.seen(&[name])?;
        Ok(())
    }

    fn sight(&self, file: &str) -> Option<&[u8]> {
        let disk = &self.seat.disk;
        disk.mistaken.as_ref().unwrap_or(&disk.live).get(&file.into())
    }

    /// Queues a sync and returns the time until it completes, including the wait for earlier syncs.
    fn duration(&mut self) -> Span {
        let issued = self.seat.instant();
        let drawn = self.seat.disk.draw_sync(self.seat.sync);
        let slowed = slowed(&self.seat.slowness, |slow| slow.disk, issued, drawn);
        let disk = &mut self.seat.disk;
        disk.issued = disk.staged;
        let own = slowed + disk.delayed();
        disk.idle_at = disk.idle_at.max(issued) + own;
        disk.idle_at.since(issued)
    }

    /// Writes to a file without invalidating its cached log index.
    #[inline]
    pub(super) fn put(&mut self, file: Name, at: u64, bytes: Bytes) -> Result<(), DiskError> {
        self.change(Change::Write { file, at, bytes })
    }

    /// Truncates a file without invalidating its cached log index.
    pub(super) fn cut(&mut self, file: Name, length: u64) -> Result<(), DiskError> {
        self.change(Change::Truncate { file, length })
    }

    pub(super) fn contents(&self, file: &str) -> &[u8] {
        self.seat.disk.live.get(&file.into()).unwrap_or_default()
    }

    pub(super) fn disk(&mut self) -> &mut Disk {
        &mut self.seat.disk
    }

    fn change(&mut self, change: Change) -> Result<(), DiskError> {
        self.seat.count_effect();
        let disk = &mut self.seat.disk;
        if !disk.troubles.is_empty() {
            disk.takes(&change)?;
        }
        disk.stage(change);
        self.out.push_plain(self.seat.offset, PlainEffect::Change);
        Ok(())
    }
}

/// Converts a sync outcome to the result that the node receives. A lying sync reports success.
fn outcome(fate: SyncFate) -> Result<(), DiskError> {
    match fate {
        SyncFate::Durable | SyncFate::Lie => Ok(()),
        SyncFate::Failed => Err(DiskError::Failed),
    }
}
