//! Finds the states that a crash would leave, on a copy of the disk model.

use super::Storage;
use crate::disk::{CrashStates, Disk, Survival};
use crate::error::{During, Error};
use crate::ipc::Clock;

impl Storage {
    /// Lists at most `limit` states that a crash at the time `clock` could leave. `changes` is the
    /// number of file changes so far. It stands in for the state of the unmodelled memory volume.
    pub(crate) fn crash_states(
        &self,
        clock: Clock,
        limit: u32,
        changes: u64,
    ) -> Result<CrashStates, Error> {
        Ok(self.copy_at_crash(clock)?.crash_states(limit as usize, changes))
    }

    /// Returns the disk as a power loss at the time `clock` would leave it, if no unsynced change
    /// survived.
    pub(crate) fn disk_after_power_loss(&self, clock: Clock) -> Result<Disk, Error> {
        let mut copy = self.copy_at_crash(clock)?;
        copy.lose_power(Survival::None, 0);
        Ok(copy)
    }

    fn copy_at_crash(&self, clock: Clock) -> Result<Disk, Error> {
        let model = self.model.as_ref().ok_or("the settings exclude power loss");
        let mut copy = model.during("copy the disk")?.fork();
        // The copy goes through the steps of `Storage::advance` and `Storage::on_kill`.
        let elapsed = self.elapsed + clock.monotonic.saturating_sub(self.clock.monotonic);
        self.mappings.advance_copy(&mut copy, self.settings.writeback, elapsed, clock.wall.into());
        let mut closed: Vec<_> = self.awaiting_close.values().copied().collect();
        closed.sort();
        closed.into_iter().for_each(|id| copy.close(id));
        Ok(copy)
    }

    pub(crate) fn has_append_across_blocks(&self) -> bool {
        self.model.as_ref().is_some_and(|model| model.has_append_across_blocks())
    }

    /// Whether a program has ever written to the disk. This is known only if the disk is modelled.
    pub(crate) fn has_written(&self) -> bool {
        self.model.as_ref().is_some_and(|model| model.has_written())
    }
}
