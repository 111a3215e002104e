//! Remembers events during a run, so that a later check can name them as witnesses.

use crate::base::ids::EventId;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;

/// A map from keys to events. Clones share one map, so a monitor added with
/// [`Properties::observe`](crate::monitor::Properties::observe) can record an event that an
/// end-of-run check reads.
///
/// ```
/// use squall_engine::ids::EventId;
/// use squall_engine::monitor::WitnessLog;
///
/// let acknowledged = WitnessLog::new();
/// let in_monitor = acknowledged.clone();
/// in_monitor.record_first("write 7", EventId(12));
/// in_monitor.record_first("write 7", EventId(40));
/// assert_eq!(acknowledged.get(&"write 7"), Some(EventId(12)));
/// in_monitor.record_latest("write 7", EventId(40));
/// assert_eq!(acknowledged.get(&"write 7"), Some(EventId(40)));
/// ```
#[derive(Debug)]
pub struct WitnessLog<K>(Rc<RefCell<BTreeMap<K, EventId>>>);

impl<K: Ord> WitnessLog<K> {
    /// Creates an empty log.
    #[must_use]
    pub fn new() -> WitnessLog<K> {
        WitnessLog(Rc::default())
    }

    /// Records `event` for `key`, unless the key already has an event.
    pub fn record_first(&self, key: K, event: EventId) {
        self.0.borrow_mut().entry(key).or_insert(event);
    }

    /// Records `event` for `key`, replacing any earlier event.
    pub fn record_latest(&self, key: K, event: EventId) {
        self.0.borrow_mut().insert(key, event);
    }

    /// Returns the event recorded for `key`.
    #[must_use]
    pub fn get(&self, key: &K) -> Option<EventId> {
        self.0.borrow().get(key).copied()
    }
}

impl<K: Ord> Default for WitnessLog<K> {
    fn default() -> WitnessLog<K> {
        WitnessLog::new()
    }
}

impl<K> Clone for WitnessLog<K> {
    fn clone(&self) -> WitnessLog<K> {
        WitnessLog(Rc::clone(&self.0))
    }
}
