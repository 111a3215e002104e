//! The stick table, which records the backend that each client used last.

use super::config::Stick;
use squall::prelude::*;
use squall::sorted::VecMap;

/// Maps each client id to its last backend and the time of last use.
#[derive(Debug, Default)]
pub(super) struct StickTable(VecMap<u32, (usize, LocalTime)>);

impl StickTable {
    /// Returns the client's backend, unless the entry has expired.
    pub(super) fn get(&self, settings: Stick, client: u32, now: LocalTime) -> Option<usize> {
        let (backend, at) = self.0.get(&client)?;
        (now.since(*at) < settings.expire).then_some(*backend)
    }

    /// Records the client's backend, evicting the least recently used entry if the table is full.
    pub(super) fn insert(&mut self, settings: Stick, client: u32, backend: usize, now: LocalTime) {
        if settings.size == 0 {
            return;
        }
        if !self.0.contains_key(&client) && self.0.len() >= settings.size as usize {
            let oldest = self.0.iter().min_by_key(|(_, (_, at))| *at).map(|(client, _)| *client);
            oldest.and_then(|oldest| self.0.remove(&oldest));
        }
        self.0.insert(client, (backend, now));
    }
}
