//! Decides which experiment runs next. Every kind gets turns, in proportion to what it promises.

use crate::history::Identity;
use crate::planning::{Entry, Stage};
use std::collections::BTreeMap;

impl Stage {
    /// Returns how long a kind waits for its next turn after an experiment of this stage. This
    /// affects only the order. Surveys come most often, since all other stages need them.
    fn stride(self) -> u64 {
        match self {
            Stage::Suspect => 0,
            Stage::Survey | Stage::FirstScreens => 1,
            Stage::SimilarSuspect | Stage::Twins | Stage::SameResource => 2,
            Stage::SameRead | Stage::Conflicting | Stage::Screens => 4,
            Stage::FirstFaults | Stage::Unrelated | Stage::Background | Stage::DependencyFaults => {
                6
            }
            Stage::Screened | Stage::MoreHolds | Stage::MoreFields | Stage::Stalls => 8,
            Stage::MoreFaults | Stage::UnlikelyHolds | Stage::MoreScreens | Stage::Locks => 12,
            Stage::UnrelatedHolds | Stage::MoreDependencyFaults | Stage::Bursts => 16,
            Stage::RedundantHolds | Stage::MoreStalls => 24,
            Stage::AfterFailure => 100,
            Stage::Idle => 120,
        }
    }

    /// Returns the lane of a stage that does not take turns with the rest of its kind.
    fn lane(self) -> Option<&'static str> {
        match self {
            Stage::Suspect => Some("suspects"),
            Stage::SimilarSuspect => Some("similar"),
            Stage::Locks => Some("locks"),
            Stage::Background => Some("background"),
            Stage::DependencyFaults | Stage::MoreDependencyFaults => Some("dependencies"),
            Stage::AfterFailure => Some("failures"),
            _ => None,
        }
    }
}

/// The position of an experiment among those of its kind. Lower ones run first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Priority {
    last_tried: u32,
    stage: Stage,
    rank: usize,
    /// How many experiments were added before.
    number: u64,
}

/// The waiting experiments of one kind.
#[derive(Default)]
struct Lane {
    entries: BTreeMap<Priority, (Identity, Entry)>,
    /// The virtual time of the kind's latest turn.
    last_turn: u64,
}

impl Lane {
    fn next_turn(&self) -> Option<u64> {
        let (priority, _) = self.entries.first_key_value()?;
        Some(self.last_turn + priority.stage.stride())
    }
}

#[derive(Default)]
pub(crate) struct Queue {
    /// By the key of their kind, or by [`Stage::lane`].
    lanes: BTreeMap<&'static str, Lane>,
    added: u64,
    /// The virtual time of the latest turn.
    now: u64,
}

impl Queue {
    /// `last_tried` is the latest search that has tried the experiment, or 0.
    pub(crate) fn push(&mut self, identity: Identity, entry: Entry, last_tried: u32) {
        let lane = self.lanes.entry(entry.stage.lane().unwrap_or(entry.kind().key)).or_default();
        if lane.entries.is_empty() {
            // A kind that had nothing to run does not catch up on its turns.
            lane.last_turn = self.now;
        }
        self.added += 1;
        let priority =
            Priority { last_tried, stage: entry.stage, rank: entry.rank, number: self.added };
        lane.entries.insert(priority, (identity, entry));
    }

    /// Moves each experiment for which `choose` returns an earlier stage to that stage.
    pub(crate) fn promote(&mut self, choose: &dyn Fn(Identity, &Entry) -> Option<Stage>) {
        let is_promoted = |_: &Priority, (identity, entry): &mut (Identity, Entry)| {
            let stage = choose(*identity, entry).filter(|stage| *stage < entry.stage);
            stage.inspect(|stage| entry.stage = *stage).is_some()
        };
        let mut promoted = Vec::new();
        for lane in self.lanes.values_mut() {
            promoted.extend(lane.entries.extract_if(.., is_promoted));
        }
        for (priority, (identity, entry)) in promoted {
            self.push(identity, entry, priority.last_tried);
        }
    }

    /// Returns the next experiment. One for which `reconsider` returns a later stage moves there.
    pub(crate) fn pop(
        &mut self,
        reconsider: &dyn Fn(&Entry) -> Stage,
    ) -> Option<(Identity, Entry)> {
        loop {
            let waiting = self.lanes.values_mut().filter(|lane| !lane.entries.is_empty());
            let lane = waiting.min_by_key(|lane| lane.next_turn())?;
            let turn = lane.next_turn()?;
            let (priority, (identity, mut entry)) = lane.entries.pop_first()?;
            let stage = reconsider(&entry);
            if stage > entry.stage {
                entry.stage = stage;
                self.push(identity, entry, priority.last_tried);
                continue;
            }
            self.now = self.now.max(turn);
            lane.last_turn = self.now;
            return Some((identity, entry));
        }
    }
}
