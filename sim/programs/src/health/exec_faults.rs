//! Finds the faults that did not meet the test of `squall exec`, so that they do not count as
//! injected.

use crate::host::Run;
use squall::engine::plan::Plan;
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::fault::FaultKind;
use squall::prelude::Time;

const TOO_LATE: &str = "the test had already ended";
const NO_PACKETS: &str = "no packet passed between nodes meanwhile, and loopback is not affected";

/// Changes only a run that has passed, after all checks, so no verdict depends on the result.
pub(crate) fn mark_missed_faults(run: &Run, plan: &Plan, outcome: &mut Outcome) {
    if run.exec_node.is_none() || outcome.ending != Ending::Passed {
        return;
    }
    let test_end = run.cluster().last_driver_exit().unwrap_or(Time::MAX);
    let packet_times = &run.health().network.packet_times;
    for injection in &mut outcome.strikes {
        let Some(fault) = plan.faults.get(injection.number as usize) else { continue };
        let kind = fault.kind();
        let needs_packets = kind.targets_links() || matches!(kind, FaultKind::Partition(_));
        let end = injection.until.unwrap_or(Time::MAX).min(test_end);
        let next_packet = packet_times.partition_point(|time| *time < injection.at);
        if injection.at > test_end {
            injection.no_effect = Some(TOO_LATE.to_string());
        } else if needs_packets && packet_times.get(next_packet).is_none_or(|time| *time > end) {
            injection.no_effect.get_or_insert_with(|| NO_PACKETS.to_string());
        }
    }
}
