//! Removes chunks from a plan's lists: first halves, then quarters, and so on down to single items
//! (delta debugging: Zeller and Hildebrandt, TSE 2002).

use super::Shrinking;
use super::operations;
use squall_engine::plan::Plan;
use std::ops::Range;

/// Selects one of the lists in a plan.
#[derive(Clone, Copy)]
pub(super) enum List {
    Faults,
    /// The operations of all clients, concatenated in client order.
    Operations,
    /// The plan's per-message overrides.
    Messages,
}

impl List {
    pub(super) const ALL: [List; 3] = [List::Faults, List::Operations, List::Messages];

    pub(super) fn len(self, plan: &Plan) -> usize {
        match self {
            List::Faults => plan.faults.len(),
            List::Operations => plan.operations.iter().flatten().map(Vec::len).sum(),
            List::Messages => plan.overrides.len(),
        }
    }

    /// Returns a copy of the plan without the items of this list at the indices in `removed`.
    fn without(self, plan: &Plan, gone: Range<usize>) -> Plan {
        let mut candidate = plan.clone();
        let mut places = 0..;
        let mut stays = || places.next().is_some_and(|place| !gone.contains(&place));
        match self {
            List::Faults => candidate.faults.retain(|_| stays()),
            List::Operations => operations::retain(&mut candidate, |_, _| stays()),
            List::Messages => candidate.overrides.retain(|_| stays()),
        }
        candidate
    }
}

impl Shrinking<'_, '_> {
    pub(super) fn fewer_faults(&mut self) {
        self.what = "faults";
        self.minimise(List::Faults, usize::MAX);
    }

    pub(super) fn fewer_operations(&mut self, pieces_max: usize) {
        self.what = "operations";
        self.minimise(List::Operations, pieces_max);
    }

    pub(super) fn fewer_messages(&mut self) {
        self.what = "messages";
        self.minimise(List::Messages, usize::MAX);
    }

    /// Removes as many items from a list as possible, splitting it into at most `max_chunks`
    /// chunks.
    fn minimise(&mut self, list: List, pieces_max: usize) {
        let mut size = list.len(&self.best);
        while size > 0 && !self.is_spent() {
            let before = list.len(&self.best);
            if before.div_ceil(size) > pieces_max {
                return;
            }
            let mut at = 0;
            while at < list.len(&self.best) && !self.is_spent() {
                let pieces = list.len(&self.best).div_ceil(size);
                if !self.take_one_of(pieces, list.without(&self.best, at..at + size)) {
                    at += size;
                }
            }
            let left = list.len(&self.best);
            if size == 1 && left == before {
                return;
            }
            size = size.div_ceil(2).min(left);
        }
    }

    /// Tries removing each item of a list individually, without changing the seeds.
    pub(super) fn minimise_single(&mut self, list: List) {
        let mut at = 0;
        while at < list.len(&self.best) && !self.is_spent() {
            if !self.take_as_is(list.without(&self.best, at..at + 1)) {
                at += 1;
            }
        }
    }
}
