//! Replaces the chaos of real programs by a series of faults of one kind, mostly on the leader. The
//! other nodes stay healthy, so they make progress while the affected node is away.
//!
//! Invariant: the faults are copies of chaos faults, and none overlaps the next.

use super::aiming::{Template, choose_templates, unused_name, with_target};
use super::intensity::{choose, is_chaos, storm_length};
use super::moments::Moment;
use squall_engine::plan::Plan;
use squall_engine::scenario::fault::{Fault, KindSpec, SyscallClass};
use squall_engine::scenario::protocol_info::LEADER_ROLES;
use squall_engine::scenario::{Roster, Waiver};
use squall_engine::stream::Stream;
use squall_engine::subject::ProgramPlan;
use squall_engine::units::{Span, SpanRange};

const SERIES_MAX: usize = 16;

/// Replaces the chaos faults by a series. Returns true if the series consists of crashes. Does
/// nothing unless a chaos fault in `plan` or `spare` has a single target.
pub(super) fn replace_by_series(
    plan: &mut Plan,
    spare: &[Fault],
    roster: &Roster,
    stream: &mut Stream,
) -> bool {
    // Favour faults that keep a node's memory, since the node can then act on stale state.
    let weight = |kind: &str| match kind {
        "partition" => 6,
        "crash" | "disk" | "pause" | "stall" => 3,
        _ => 1,
    };
    // A single server cannot fall behind any peer, so favour crashes, which test its recovery.
    let single_server_weight = |kind: &str| if kind == "crash" { 12 } else { 1 };
    let servers = roster.nodes().filter(|node| !roster.is_client_program(*node)).count();
    let weight = if servers == 1 { single_server_weight } else { weight };
    let templates = choose_templates(plan, spare, &Moment::default(), roster, weight, stream);
    let (storm, follows_leader) = (storm_length(plan), stream.below(4) != 0);
    let longest_gap = storm / choose(stream, [6, 12, 24]);
    let (mut series, mut end) = (Vec::new(), Span::ZERO);
    for Template { fault, node } in templates.into_iter().cycle().take(SERIES_MAX) {
        let at = end + stream.span(SpanRange::new(longest_gap / 2, longest_gap));
        if at >= storm {
            break;
        }
        let mut fault = Fault { at: Some(SpanRange::exactly(at)), step: None, ..fault.clone() };
        fault.edit(&mut |spec| {
            spec.before_sync = None;
            // A thread that hangs in a sync stops a node's commits, but not its timers.
            if let KindSpec::ThreadStall(stall) = &mut spec.kind
                && stall.syscall != SyscallClass::Network
                && stream.below(4) != 0
            {
                stall.syscall = SyscallClass::Sync;
            }
        });
        if let Some(role) = leader_role(plan, roster, node).filter(|_| follows_leader) {
            fault = Fault { within: Some(longest_gap / 2), ..with_target(role, fault) };
        }
        end = at + fault.length().map_or(Span::ZERO, |length| length.high);
        series.push(fault);
    }
    let Some(has_crashes) = series.first().map(|fault| fault.crash.is_some()) else { return false };
    plan.faults.retain(|fault| !is_chaos(fault));
    for fault in series {
        plan.faults.push(Fault { name: unused_name(plan, fault.kind().name()), ..fault });
    }
    // Allow several nodes to have the role: a deposed leader is as good a target as the new one.
    if !plan.checks.allow.contains(&Waiver::AmbiguousRole) {
        plan.checks.allow.push(Waiver::AmbiguousRole);
    }
    has_crashes
}

/// Returns a leader role that is unique to `node`'s kind, so that faults never hit a spared kind.
fn leader_role(plan: &Plan, roster: &Roster, node: &str) -> Option<&'static str> {
    let own_kind = roster.kind_of(roster.find(node)?)?;
    LEADER_ROLES.iter().copied().find(|role| {
        roster.kinds().enumerate().all(|(index, kind)| {
            let has_role = ProgramPlan(plan).has_role(kind, role);
            has_role == (index == own_kind) && kind != *role
        })
    })
}
