//! Deadlines that only the leader tracks, for leases, sessions and TTLs.
//!
//! Invariant: nothing expires on a server that is not the leader. A new leader restarts every
//! deadline at its full duration, because only the previous leader knew the remaining time.

use squall::prelude::*;
use std::collections::BTreeMap;

/// The expiry time of each key, measured on the leader's clock.
#[derive(Debug)]
pub struct Deadlines<K> {
    leads: bool,
    ends: BTreeMap<K, LocalTime>,
}

impl<K> Default for Deadlines<K> {
    fn default() -> Deadlines<K> {
        Deadlines { leads: false, ends: BTreeMap::new() }
    }
}

impl<K: Copy + Ord> Deadlines<K> {
    /// Synchronises the deadlines with `durations`, which lists every existing key with its
    /// lifetime. Call this whenever the keys or the leader may have changed. A new key's lifetime
    /// starts at `now`, and a newly elected leader adds `grace` to every deadline. Returns true if
    /// this server has just become the leader.
    pub fn update(
        &mut self,
        now: LocalTime,
        leads: bool,
        grace: Span,
        all: impl Iterator<Item = (K, Span)>,
    ) -> bool {
        let promoted = leads && !self.leads;
        self.leads = leads;
        if !leads {
            self.ends.clear();
            return false;
        }
        let grace = if promoted { grace } else { Span::ZERO };
        let before = std::mem::take(&mut self.ends);
        let end = |key: K, lasts: Span| before.get(&key).copied().unwrap_or(now + lasts + grace);
        self.ends = all.map(|(key, lasts)| (key, end(key, lasts))).collect();
        promoted
    }

    /// Extends the deadline of `key` to `until`. Never shortens a deadline.
    pub fn renew(&mut self, key: K, until: LocalTime) {
        if let Some(end) = self.ends.get_mut(&key) {
            *end = until.max(*end);
        }
    }

    /// Returns true if the deadline of `key` has passed, even if the expiry has not been processed
    /// yet.
    #[must_use]
    pub fn is_due(&self, key: K, now: LocalTime) -> bool {
        self.ends.get(&key).is_some_and(|end| *end <= now)
    }

    /// Returns the keys whose deadlines have passed.
    #[must_use]
    pub fn due(&self, now: LocalTime) -> Vec<K> {
        self.ends.iter().filter(|(_, end)| **end <= now).map(|(key, _)| *key).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> LocalTime {
        LocalTime::ZERO + Span::secs(seconds)
    }

    fn leads(deadlines: &mut Deadlines<char>, now: u64, leads: bool, keys: &str) -> bool {
        let all = keys.chars().map(|key| (key, Span::secs(10)));
        deadlines.update(at(now), leads, Span::secs(1), all)
    }

    #[test]
    fn a_new_leader_gives_everything_its_whole_time_and_a_grace() {
        let mut deadlines = Deadlines::default();
        assert!(leads(&mut deadlines, 0, true, "a"));
        assert!(!leads(&mut deadlines, 5, true, "ab"));
        assert_eq!(deadlines.due(at(11)), ['a']);
        assert_eq!(deadlines.due(at(15)), ['a', 'b']);
        assert!(!leads(&mut deadlines, 15, false, "ab"));
        assert_eq!(deadlines.due(at(99)), []);
        assert!(leads(&mut deadlines, 20, true, "ab"));
        assert_eq!(deadlines.due(at(30)), []);
        assert_eq!(deadlines.due(at(31)), ['a', 'b']);
    }

    #[test]
    fn a_renewal_moves_a_deadline_forward_and_of_what_is_gone_none_is_left() {
        let mut deadlines = Deadlines::default();
        leads(&mut deadlines, 0, true, "ab");
        deadlines.renew('a', at(20));
        deadlines.renew('b', at(5));
        assert!(deadlines.is_due('b', at(11)) && !deadlines.is_due('a', at(11)));
        leads(&mut deadlines, 12, true, "b");
        assert_eq!(deadlines.due(at(99)), ['b']);
    }
}
