//! Detects faults that start but have no effect, so that they are not counted as injected. Such
//! faults still emit their events, so the run's digest is unchanged.

use super::{Injection, ResolvedTargets, Storm, System};
use crate::base::ids::NodeId;
use crate::base::units::{FACTOR_ONE, Ratio, Span};
use crate::config::scenario::fault::{FaultSpec, KindSpec, Shape};
use crate::env::network::Cut;
use crate::run::Outcome;

/// Returns the reason why a fault that is about to start will have no effect, or `None` if it may
/// have one.
pub(super) fn no_effect_reason(
    fault: &FaultSpec,
    targets: &ResolvedTargets,
    duration: Option<Span>,
    system: &dyn System,
) -> Option<&'static str> {
    let no_target =
        |test: &dyn Fn(NodeId) -> bool| !targets.selected_nodes().iter().any(|node| test(*node));
    let is_member = |node: NodeId| node.is_client() || system.is_member(node);
    let is_up = |node: NodeId| node.is_client() || system.is_up(node);
    match (&fault.kind, targets) {
        (kind, _) if has_neutral_parameters(kind) => Some("its magnitude is zero"),
        (KindSpec::Join(_) | KindSpec::Membership(_), _) => None,
        (_, ResolvedTargets::Nodes(_)) if no_target(&is_member) => {
            Some("its nodes are not in the cluster")
        }
        (KindSpec::Crash(crash), _) => {
            (!crash.for_good && no_target(&is_up)).then_some("its nodes are already down")
        }
        (KindSpec::Pause(_), _) if no_target(&is_up) => Some("its nodes are already down"),
        // These faults take effect immediately, however short their duration.
        (KindSpec::Wipe(_) | KindSpec::Restart(_) | KindSpec::Clock(_) | KindSpec::Disk(_), _) => {
            None
        }
        _ if fault.behaviour().is_instantaneous() => None,
        _ if duration == Some(Span::ZERO) => Some("its duration is zero"),
        (KindSpec::Partition(partition), ResolvedTargets::Cut { cut, pool, .. }) => {
            let moves = matches!(partition.shape, Some(Shape::Rolling | Shape::Swizzle));
            let cuts_later = moves && pool.len() > 1;
            (!cuts_later && !blocks_any_link(cut, system)).then_some("it cuts no link")
        }
        _ => None,
    }
}

/// Returns true if all of the fault's parameters have values that change nothing, such as
/// `loss = "0%"` or `cpu = "1x"`.
fn has_neutral_parameters(kind: &KindSpec) -> bool {
    match kind {
        KindSpec::Lag(lag) => lag.by.high == Span::ZERO,
        KindSpec::Slow(slow) => {
            slow.cpu.iter().chain(&slow.disk).all(|range| range.high <= FACTOR_ONE)
        }
        KindSpec::Clock(clock) => {
            let strobe = clock.strobe.map(|strobe| strobe.by);
            let mut offsets = [clock.offset, clock.jump, strobe].into_iter().flatten();
            offsets.all(|range| range.low == 0 && range.high == 0)
                && clock.drift.is_none_or(|range| range.low == 0 && range.high == 0)
        }
        KindSpec::Degrade(links) => {
            let reordering = links.reordering.as_ref().map(|reordering| reordering.share);
            let shares = [links.loss, links.duplication, links.corruption, reordering];
            shares.into_iter().flatten().all(|share| share == Ratio::ZERO)
                && links.latency.is_none()
                && links.bandwidth.is_none()
        }
        _ => false,
    }
}

/// Returns true if a partition blocks a link between two members, or between a member and a client.
fn blocks_any_link(cut: &Cut, system: &dyn System) -> bool {
    let roster = system.roster();
    let members = || roster.nodes().filter(|node| system.is_member(*node));
    members().any(|node| {
        let index = roster.participant_index(node);
        let mut others =
            members().chain(roster.clients()).map(|other| roster.participant_index(other));
        others.any(|other| other != index && (cut.blocks(index, other) || cut.blocks(other, index)))
    })
}

impl Storm {
    /// For each fault that is still active at the end of the run, records whether it had an effect.
    pub(crate) fn check_active_faults(&mut self, system: &mut dyn System) {
        for index in 0..self.faults.len() {
            let state = &mut self.faults[index];
            let (cause, Some(active)) = (state.begin_event, state.active.take()) else { continue };
            active.check_effect(&mut self.fault_context(system, index as u32, cause));
            self.faults[index].active = Some(active);
        }
    }
}

impl Outcome {
    /// If an entry of [`Outcome::strikes`] does not count as an injected fault, returns the reason:
    /// the fault was skipped or had no effect.
    #[must_use]
    pub fn why_not_injected<'a>(&self, injection: &'a Injection) -> Option<&'a str> {
        let reason = injection.skipped.as_deref().or(injection.no_effect.as_deref());
        let is_unused =
            injection.kind == "chance" && self.chances.iter().all(|point| point.taken == 0);
        reason.or(is_unused.then_some("no fault point was taken"))
    }
}
