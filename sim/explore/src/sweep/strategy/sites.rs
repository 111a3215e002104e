//! Moves the chaos faults of real programs from random times to rare sites of their code.
//!
//! Invariant: a wait never makes a fault overlap a later one of its kind, so the plan keeps the
//! limits of `[chaos]`.

use super::intensity::{choose, is_chaos, storm_length};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::{AtSite, Fault, SyscallClass};
use squall_engine::stream::Stream;
use squall_engine::units::Span;

/// The kinds of which `[chaos]` lets any number overlap.
const OVERLAPPING_KINDS: [&str; 3] = ["connection", "disk", "stall"];

/// Sets `limits.stall_rare` for the servers, and lets most chaos faults wait for such a stall.
pub(super) fn aim_at_sites(plan: &mut Plan, roster: &Roster, stream: &mut Stream) {
    let storm = storm_length(plan);
    let interval = Span::millis((storm / choose(stream, [4, 16, 64])).as_nanos() / 1_000_000 + 1);
    if !enable_stalls(plan, roster, "stall_rare", interval) {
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
        // A rare activity, such as a compaction, passes many rare sites in a row.
        let most = choose(stream, [2, 8, 8, 32]);
        let wait = AtSite::new(1 + stream.below(most), within);
        if within > Span::ZERO && stream.below(4) != 0 {
            fault.edit_added_keys(&mut |keys| {
                (keys.before_sync, keys.at_site) = (None, Some(wait));
                // A stall that skips syscalls would let the thread leave the site.
                keys.stall.iter_mut().for_each(|stall| stall.skip = 0);
            });
        }
    }
}

/// In half of the plans for a single node, replaces the chaos by many short stalls, which let
/// threads race. Returns false if it has not; `[chaos]` must allow such a stall at any syscall.
pub(super) fn replace_by_even_stalls(
    plan: &mut Plan,
    spare: &[Fault],
    roster: &Roster,
    stream: &mut Stream,
) -> bool {
    let stalls = plan.faults.iter().chain(spare).filter(|fault| {
        is_chaos(fault)
            && fault.added_keys().stall.as_ref().is_some_and(|it| it.syscall == SyscallClass::Any)
    });
    let Some(longest) = stalls.filter_map(|fault| Some(fault.length()?.high)).max() else {
        return false;
    };
    if roster.nodes().count() > 1 || longest == Span::ZERO || stream.below(2) == 0 {
        return false;
    }
    let length = Span::millis(choose(stream, [8, 16, 32, 64])).min(longest);
    let is_enabled = enable_stalls(plan, roster, "stall_even", length);
    if is_enabled {
        plan.faults.retain(|fault| !is_chaos(fault));
    }
    is_enabled
}

/// Returns true if any server now has `key` in its `limits`. `limits.stall = "0%"` rules that out.
fn enable_stalls(plan: &mut Plan, roster: &Roster, key: &str, value: Span) -> bool {
    let mut is_enabled = false;
    for kind in roster.kinds() {
        let mut nodes = roster.members_of(kind).into_iter().flatten();
        let Some(program) = plan.config.pointer_mut(&format!("/programs/{kind}")) else { continue };
        if nodes.any(|node| roster.is_client_program(node))
            || program.pointer("/limits/stall").is_some_and(|share| share == "0%")
        {
            continue;
        }
        is_enabled = true;
        if program.pointer(&format!("/limits/{key}")).is_none() {
            program["limits"][key] = value.to_string().into();
            let key = format!("config.programs.{kind}.limits.{key}");
            plan.varied.push((key, value.to_string()));
        }
    }
    is_enabled
}
