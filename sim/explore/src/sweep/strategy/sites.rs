//! Moves the chaos faults of real programs from random times to rarely executed code (rare sites).
//!
//! Invariant: a wait never makes a fault overlap a later one of its kind, so the plan keeps the
//! limits of `[chaos]`.

use super::intensity::{choose, is_chaos, storm_length};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::{AtSite, Fault, KindSpec, SyscallClass};
use squall_engine::stream::Stream;
use squall_engine::subject::{Stalls, Subject};
use squall_engine::units::Span;

/// The fault kinds for which `[chaos]` allows any number of overlapping faults.
const OVERLAPPING_KINDS: [&str; 3] = ["connection", "disk", "stall"];

/// Sets `limits.stall_rare` for the servers, and lets most chaos faults wait for such a stall.
pub(super) fn aim_at_sites(
    subject: &dyn Subject,
    plan: &mut Plan,
    roster: &Roster,
    stream: &mut Stream,
) {
    let storm = storm_length(plan);
    let interval = Span::millis((storm / choose(stream, [4, 16, 64])).as_nanos() / 1_000_000 + 1);
    if !enable_stalls(subject, plan, roster, Stalls::Rare(interval)) {
        return;
    }
    let start = |fault: &Fault| Some((fault.kind().name(), fault.at?.low));
    let starts: Vec<(&str, Span)> = plan.faults.iter().filter_map(start).collect();
    for fault in plan.faults.iter_mut().filter(|fault| is_chaos(fault)) {
        let Some((kind, at)) = start(fault) else { continue };
        let end = at + fault.length().map_or(Span::ZERO, |length| length.high);
        let mut within = (storm / 4).min(storm.saturating_sub(at) / 2);
        for (other, start) in &starts {
            if *other == kind && *start >= end && *start > at && !OVERLAPPING_KINDS.contains(other)
            {
                within = within.min(start.saturating_sub(end));
            }
        }
        // Wait for the nth site, with n random: a task such as a compaction hits many in a row.
        let most = choose(stream, [2, 8, 8, 32]);
        let wait = AtSite::new(1 + stream.below(most), within);
        if within > Span::ZERO && stream.below(4) != 0 {
            fault.edit(&mut |spec| {
                (spec.before_sync, spec.at_site) = (None, Some(wait));
                // Stall at once. Skipping syscalls would let the thread leave the site.
                if let KindSpec::ThreadStall(stall) = &mut spec.kind {
                    stall.skip = 0;
                }
            });
        }
    }
}

/// Replaces the chaos faults by many short thread stalls, and returns true if it did. Applies to
/// half of the plans that have a single node and whose `[chaos]` allows stalls at any syscall.
pub(super) fn replace_by_even_stalls(
    subject: &dyn Subject,
    plan: &mut Plan,
    spare: &[Fault],
    roster: &Roster,
    stream: &mut Stream,
) -> bool {
    let stalls = plan.faults.iter().chain(spare).filter(|fault| {
        let KindSpec::ThreadStall(stall) = fault.spec().kind else { return false };
        is_chaos(fault) && stall.syscall == SyscallClass::Any
    });
    let Some(longest) = stalls.filter_map(|fault| Some(fault.length()?.high)).max() else {
        return false;
    };
    if roster.nodes().count() > 1 || longest == Span::ZERO || stream.below(2) == 0 {
        return false;
    }
    let length = Span::millis(choose(stream, [8, 16, 32, 64])).min(longest);
    let is_enabled = enable_stalls(subject, plan, roster, Stalls::Even(length));
    if is_enabled {
        plan.faults.retain(|fault| !is_chaos(fault));
    }
    is_enabled
}

/// Enables `stalls` for each kind of server that is not spared. Returns true if any was enabled.
fn enable_stalls(subject: &dyn Subject, plan: &mut Plan, roster: &Roster, stalls: Stalls) -> bool {
    let (mut is_enabled, spared) = (false, plan.budget.spared_nodes(roster));
    for kind in roster.kinds() {
        let mut nodes = roster.members_of(kind).into_iter().flatten();
        if !nodes.any(|node| spared.contains(&node) || roster.is_client_program(node)) {
            is_enabled |= subject.enable_stalls(plan, kind, stalls);
        }
    }
    is_enabled
}
