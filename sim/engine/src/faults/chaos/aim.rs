//! Delays generated crashes of real programs so that they fall between a write and its sync. A
//! crash at a random time rarely hits that window.

use crate::base::stream::{Stream, StreamKind};
use crate::base::units::{Ratio, Span};
use crate::config::scenario::fault::{BeforeSync, Fault, Unsynced};

/// The share of crashes that wait for a sync.
const AIMED: Ratio = Ratio::ppm(700_000);
/// Among the crashes that wait, the share that prefer to hit an append across a block boundary.
const ACROSS_BLOCKS: Ratio = Ratio::ppm(500_000);
/// The longest wait for a sync. A program that never syncs has unsynced data without any wait.
const WAIT_MAX: Span = Span::secs(1);
/// The maximum number of syncs that a crash skips, since one commit can take several.
const SKIPPED_SYNCS_MAX: u64 = 5;

/// Lets some of the timed crashes in `faults` wait for a sync. A wait never makes a node's downtime
/// overlap a later crash or `storm_end`.
pub(crate) fn aim_crashes_at_syncs(faults: &mut [Fault], storm_end: Span, seed: u64) {
    let mut stream = Stream::named(seed, StreamKind::Chaos, "crash before sync");
    let mut blocks = Stream::named(seed, StreamKind::Chaos, "crash across blocks");
    let crashes = faults.iter().filter(|fault| fault.crash.is_some());
    let starts: Vec<Span> = crashes.filter_map(|fault| Some(fault.at?.low)).collect();
    for fault in faults {
        let Some((crash, at)) = fault.crash.as_ref().zip(fault.at) else { continue };
        let is_aimed = stream.chance(AIMED) && crash.unsynced != Unsynced::Keep;
        let skipped = u64::from(stream.next_u32().trailing_zeros()).min(SKIPPED_SYNCS_MAX);
        let across_blocks = blocks.chance(ACROSS_BLOCKS);
        let back = at.low + crash.down.map_or(Span::ZERO, |down| down.high);
        let later = starts.iter().filter(|start| **start >= back && **start > at.low);
        let within = later.fold(storm_end, |next, start| next.min(*start)).saturating_sub(back);
        if is_aimed && within > Span::ZERO && fault.revision() > 0 {
            let (nth, within) = (Some(skipped + 1), within.min(WAIT_MAX));
            let wait = BeforeSync { nth, within, across_blocks };
            fault.edit(&mut |spec| spec.before_sync = Some(wait));
        }
    }
}
