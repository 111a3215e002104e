//! Provides the host services that a sweep needs: a clock, a stop condition, watchdogs and an
//! output directory.

use crate::console::watchdog;
use squall_explore::repro::Repro;
use squall_explore::sweep::{Finding, Folder, Outside};
use squall_explore::watch::Watchdog;
use std::time::Duration;

/// The host environment in which a sweep runs.
#[derive(Clone, Copy)]
pub(super) struct Machine<'a> {
    pub(super) folder: &'a Folder,
    pub(super) clock: &'a (dyn Fn() -> Duration + Sync),
    pub(super) interrupted: &'a (dyn Fn() -> bool + Sync),
    /// The value of `clock` after which no new run starts.
    pub(super) deadline: Option<Duration>,
    pub(super) patience: Duration,
}

impl Outside for Machine<'_> {
    fn clock(&self) -> Duration {
        (self.clock)()
    }

    fn enough(&self) -> bool {
        let is_late = self.deadline.is_some_and(|deadline| self.clock() >= deadline);
        (self.interrupted)() || is_late || self.folder.failure().is_some()
    }

    fn watchdog(&self, thread: usize) -> Watchdog {
        watchdog(self.patience).keeping(self.folder.seed_place(thread))
    }

    fn found(&self, finding: &Finding, repro: &Repro) -> Result<(), String> {
        // A write error stops the sweep and is reported at the end, together with the findings.
        self.folder.note(self.folder.write_repro(&finding.stem, repro));
        Ok(())
    }
}
