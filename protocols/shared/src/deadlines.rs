//! Deadlines that only the leader tracks, for leases, sessions and TTLs.
//!
//! Invariant: nothing expires on a server that is not the leader. A new leader restarts every
//! deadline at its full duration, because only the previous leader knew the remaining time.

use squall::prelude::*;
use squall::sorted::VecMap;

/// The expiry time of each key, measured on the leader's clock.
#[derive(Debug)]
pub struct Deadlines<K> {
    is_leader: bool,
    expiries: VecMap<K, LocalTime>,
}

impl<K> Default for Deadlines<K> {
    fn default() -> Deadlines<K> {
        Deadlines { is_leader: false, expiries: VecMap::new() }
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
        is_leader: bool,
        grace: Span,
        durations: impl Iterator<Item = (K, Span)>,
    ) -> bool {
        let promoted = is_leader && !self.is_leader;
        self.is_leader = is_leader;
        if !is_leader {
            self.expiries.clear();
            return false;
        }
        let grace = if promoted { grace } else { Span::ZERO };
        let before = std::mem::take(&mut self.expiries);
        let end =
            |key: K, duration: Span| before.get(&key).copied().unwrap_or(now + duration + grace);
        self.expiries = durations.map(|(key, duration)| (key, end(key, duration))).collect();
        promoted
    }

    /// Extends the deadline of `key` to `until`. Never shortens a deadline.
    pub fn renew(&mut self, key: K, until: LocalTime) {
        if let Some(end) = self.expiries.get_mut(&key) {
            *end = until.max(*end);
        }
    }

    /// Returns true if the deadline of `key` has passed, even if the expiry has not been processed
    /// yet.
    #[must_use]
    pub fn is_expired(&self, key: K, now: LocalTime) -> bool {
        self.expiries.get(&key).is_some_and(|end| *end <= now)
    }

    /// Returns the keys whose deadlines have passed.
    #[must_use]
    pub fn expired_keys(&self, now: LocalTime) -> Vec<K> {
        self.expiries.iter().filter(|(_, end)| **end <= now).map(|(key, _)| *key).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn time_at_secs(seconds: u64) -> LocalTime {
        LocalTime::ZERO + Span::secs(seconds)
    }

    fn update_deadlines(
        deadlines: &mut Deadlines<char>,
        now: u64,
        is_leader: bool,
        keys: &str,
    ) -> bool {
        let all = keys.chars().map(|key| (key, Span::secs(10)));
        deadlines.update(time_at_secs(now), is_leader, Span::secs(1), all)
    }

    #[test]
    fn new_leader_restarts_deadlines_with_grace_period() {
        let mut deadlines = Deadlines::default();
        assert!(update_deadlines(&mut deadlines, 0, true, "a"));
        assert!(!update_deadlines(&mut deadlines, 5, true, "ab"));
        assert_eq!(deadlines.expired_keys(time_at_secs(11)), ['a']);
        assert_eq!(deadlines.expired_keys(time_at_secs(15)), ['a', 'b']);
        assert!(!update_deadlines(&mut deadlines, 15, false, "ab"));
        assert_eq!(deadlines.expired_keys(time_at_secs(99)), []);
        assert!(update_deadlines(&mut deadlines, 20, true, "ab"));
        assert_eq!(deadlines.expired_keys(time_at_secs(30)), []);
        assert_eq!(deadlines.expired_keys(time_at_secs(31)), ['a', 'b']);
    }

    #[test]
    fn renew_only_extends_and_update_drops_removed_keys() {
        let mut deadlines = Deadlines::default();
        update_deadlines(&mut deadlines, 0, true, "ab");
        deadlines.renew('a', time_at_secs(20));
        deadlines.renew('b', time_at_secs(5));
        assert!(
            deadlines.is_expired('b', time_at_secs(11))
                && !deadlines.is_expired('a', time_at_secs(11))
        );
        update_deadlines(&mut deadlines, 12, true, "b");
        assert_eq!(deadlines.expired_keys(time_at_secs(99)), ['b']);
    }
}
