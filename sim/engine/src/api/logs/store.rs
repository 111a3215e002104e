//! Keeps the log records of a whole run in bounded memory.

use super::LogRecord;
use crate::api::current::Position;
use crate::base::ids::{EventId, NodeId, Time};
use serde::{Deserialize, Serialize};
use std::collections::VecDeque;

/// The memory that the records of one run may use, in bytes.
const BYTES_MAX: usize = 64 << 20;

/// The log records of a run, by event. When they use too much memory, the oldest are replaced by
/// one notice per event.
#[derive(Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LogStore {
    records: VecDeque<LogRecord>,
    dropped: Vec<Dropped>,
    bytes: usize,
}

/// The records that one event has lost.
#[derive(Debug, Serialize, Deserialize)]
struct Dropped {
    event: EventId,
    node: NodeId,
    time: Time,
    count: u64,
}

impl LogStore {
    /// Appends records, which must not belong to an earlier event than those already stored.
    pub fn append(&mut self, records: Vec<LogRecord>) {
        self.append_within(records, BYTES_MAX);
    }

    fn append_within(&mut self, records: Vec<LogRecord>, bytes_max: usize) {
        self.bytes += records.iter().map(memory_use).sum::<usize>();
        self.records.extend(records);
        while self.bytes > bytes_max
            && let Some(oldest) = self.records.pop_front()
        {
            self.bytes -= memory_use(&oldest);
            let LogRecord { event, node, time, dropped, .. } = oldest;
            let count = dropped.unwrap_or(1);
            match self.dropped.last_mut() {
                Some(last) if last.event == event => last.count = last.count.saturating_add(count),
                _ => self.dropped.push(Dropped { event, node, time, count }),
            }
        }
    }

    /// Returns the records of `event` in order, preceded by a notice if some were dropped.
    #[must_use]
    pub fn get(&self, event: EventId) -> Vec<LogRecord> {
        let mut records = Vec::new();
        if let Ok(index) = self.dropped.binary_search_by_key(&event, |dropped| dropped.event) {
            let Dropped { node, time, count, .. } = self.dropped[index];
            let reason = "a run keeps only its latest records; use a narrower filter";
            records.push(LogRecord::notice(Position { node, time, event }, count, reason));
        }
        let start = self.records.partition_point(|record| record.event < event);
        let own = self.records.range(start..).take_while(|record| record.event == event);
        records.extend(own.cloned());
        records
    }
}

fn memory_use(record: &LogRecord) -> usize {
    size_of::<LogRecord>() + record.target.len() + record.message.len()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::logs::Level;

    #[test]
    fn oldest_records_are_replaced_by_notices() {
        let record = |event| {
            let at = Position { node: NodeId::node(0), time: Time::ZERO, event: EventId(event) };
            LogRecord::new(at, Level::Info, "t".into(), "m".into())
        };
        let mut store = LogStore::default();
        store.append_within([1, 1, 3, 3, 4].map(record).into(), 2 * memory_use(&record(1)));
        let dropped = |event| -> Vec<Option<u64>> {
            store.get(EventId(event)).iter().map(|record| record.dropped).collect()
        };
        let want = [vec![Some(2)], vec![], vec![Some(1), None], vec![None]];
        assert_eq!([1, 2, 3, 4].map(dropped), want);
    }
}
