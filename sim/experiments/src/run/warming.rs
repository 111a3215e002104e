//! Sends reads before the requests of an experiment, so that caches have entries to become stale.

use super::script::Script;
use super::system::Watch;
use crate::data::{Step, Trial};
use std::collections::BTreeSet;

/// Returns true if a read has done something that its repetition could skip.
fn has_skipped_step(first: &[Step], second: &[Step]) -> bool {
    let decoded = first.iter().filter(|step| step.call.is_some());
    let decoded = BTreeSet::from_iter(decoded.map(|step| &step.node));
    // Beside decoded calls, other sends are handshakes and parts of those calls.
    let is_work = |step: &&Step| match &step.call {
        Some(call) => !call.is_upkeep(),
        None => step.point.is_some() && !decoded.contains(&step.node),
    };
    let repeated = BTreeSet::from_iter(second.iter().map(Step::signature));
    first.iter().filter(is_work).any(|step| !repeated.contains(&step.signature()))
}

impl Script<'_, '_> {
    /// Sends each read twice. The second one shows whether a cache has responded.
    pub(super) fn warm_caches(&mut self, trial: &mut Trial) {
        let watch = Watch { lists_files: true, ..Watch::default() };
        for name in &self.experiment.warming {
            for (key, call) in self.caller.list_calls(name) {
                let calls = std::slice::from_ref(&call);
                let first = self.caller.send_in_turn(calls, watch.clone());
                let mut second = self.caller.send_in_turn(calls, watch.clone());
                trial.has_cache |= has_skipped_step(&first.steps, &second.steps);
                trial.warmed.insert(key, second.replies.remove(0));
            }
        }
    }
}
