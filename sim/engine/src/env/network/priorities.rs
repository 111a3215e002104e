//! Link priorities. Each link has a fixed extra delay. Certain messages are selected to demote the
//! link that carries them, which then becomes the slowest link. Priorities are disabled in the
//! fault-free final phase.
//!
//! A message's delay depends only on its link and its sequence number, and consumes no random
//! numbers.

use crate::base::ids::Time;
use crate::base::stream::{StreamKind, keyed_random_values};
use crate::config::scenario::tables;

/// The priority order of all links, and the links that have been demoted.
#[derive(Clone, Debug)]
pub(super) struct Priorities {
    hold: u64,
    order: u64,
    demote: Vec<u64>,
    /// The number of messages sent so far.
    sent: u64,
    /// The demoted links, in the order of their first demotion.
    demoted: Vec<(usize, usize)>,
}

impl Priorities {
    pub(super) fn new(table: &tables::Priorities) -> Priorities {
        let demote = table.demote.iter().map(|message| message.get()).collect();
        let (hold, order) = (table.hold.as_nanos(), table.order);
        Priorities { hold, order, demote, sent: 0, demoted: Vec::new() }
    }

    /// Counts an outgoing message and returns its extra delay in nanoseconds.
    pub(super) fn next_delay(&mut self, from: usize, to: usize) -> u64 {
        self.sent += 1;
        if self.demote.contains(&self.sent) && !self.demoted.contains(&(from, to)) {
            self.demoted.push((from, to));
        }
        let hold = u128::from(self.hold);
        let position = self.demoted.iter().position(|link| *link == (from, to));
        let delay = match position {
            Some(position) => hold * (position as u128 + 1),
            None => {
                let link = ((from as u64) << 32) | to as u64;
                let rank = keyed_random_values(self.order, StreamKind::Network, link, 0)[0];
                (hold * u128::from(rank)) >> 32
            }
        };
        u64::try_from(delay).unwrap_or(Time::MAX.as_nanos())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::units::Span;
    use std::num::NonZeroU64;

    #[test]
    fn link_delay_is_constant_until_demotion() {
        let demote = [3, 5].into_iter().filter_map(NonZeroU64::new).collect();
        let table = tables::Priorities { hold: Span::millis(10), order: 4, demote };
        let mut priorities = Priorities::new(&table);
        let hold = Span::millis(10).as_nanos();
        let (forward, backward) = (priorities.next_delay(0, 1), priorities.next_delay(1, 0));
        assert!(forward < hold && backward < hold && forward != backward, "{forward} {backward}");
        assert_eq!(priorities.next_delay(0, 1), hold);
        assert_eq!(priorities.next_delay(1, 0), backward);
        assert_eq!(priorities.next_delay(1, 0), 2 * hold);
        assert_eq!(priorities.next_delay(0, 1), hold);
    }
}
