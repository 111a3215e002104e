//! Detects faults that start but have no effect, so that they are not counted as injected. Such
//! faults still emit their events, so the run's digest is unchanged.

use super::{Aim, Strike, System};
use crate::ids::NodeId;
use crate::network::Cut;
use crate::run::Outcome;
use crate::scenario::fault::{Fault, FaultKind, Shape};
use crate::units::{ONCE, Ratio, Span};

/// Returns the reason why a fault that is about to start will have no effect, or `None` if it may
/// have one.
pub(super) fn why_none(
    fault: &Fault,
    aim: &Aim,
    lasts: Option<Span>,
    system: &dyn System,
) -> Option<&'static str> {
    let none = |test: &dyn Fn(NodeId) -> bool| !aim.chosen().iter().any(|node| test(*node));
    let is_member = |node: NodeId| node.is_client() || system.is_member(node);
    let is_up = |node: NodeId| node.is_client() || system.is_up(node);
    match (fault.kind(), aim) {
        (kind, _) if has_no_strength(kind) => Some("its magnitude is zero"),
        (FaultKind::Join(_) | FaultKind::Membership(_), _) => None,
        (_, Aim::Nodes(_)) if none(&is_member) => Some("its nodes are not in the cluster"),
        (FaultKind::Crash(crash), _) => {
            (!crash.for_good && none(&is_up)).then_some("its nodes are already down")
        }
        (FaultKind::Pause(_), _) if none(&is_up) => Some("its nodes are already down"),
        // These faults take effect immediately, however short their duration.
        (
            FaultKind::Wipe(_) | FaultKind::Restart(_) | FaultKind::Clock(_) | FaultKind::Disk(_),
            _,
        ) => None,
        _ if lasts == Some(Span::ZERO) => Some("its duration is zero"),
        (FaultKind::Partition(partition), Aim::Cut { cut, pool, .. }) => {
            let moves = matches!(partition.shape, Some(Shape::Rolling | Shape::Swizzle));
            let cuts_later = moves && pool.len() > 1;
            (!cuts_later && !cuts_a_link(cut, system)).then_some("it cuts no link")
        }
        _ => None,
    }
}

/// Returns true if all of the fault's parameters are neutral, such as `loss = "0%"` or `cpu =
/// "1x"`.
fn has_no_strength(kind: FaultKind<'_>) -> bool {
    match kind {
        FaultKind::Lag(lag) => lag.by.high == Span::ZERO,
        FaultKind::Slow(slow) => slow.cpu.iter().chain(&slow.disk).all(|range| range.high <= ONCE),
        FaultKind::Clock(clock) => {
            let strobe = clock.strobe.map(|strobe| strobe.by);
            let mut offsets = [clock.offset, clock.jump, strobe].into_iter().flatten();
            offsets.all(|range| range.low == 0 && range.high == 0)
                && clock.drift.is_none_or(|range| range.low == 0 && range.high == 0)
        }
        FaultKind::Degrade(links) => {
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
fn cuts_a_link(cut: &Cut, system: &dyn System) -> bool {
    let roster = system.roster();
    let members = || roster.nodes().filter(|node| system.is_member(*node));
    members().any(|node| {
        let one = roster.place(node);
        let mut others = members().chain(roster.clients()).map(|other| roster.place(other));
        others.any(|other| other != one && (cut.blocks(one, other) || cut.blocks(other, one)))
    })
}

impl Outcome {
    /// Returns the reason why an entry of [`Outcome::strikes`] does not count as an injected fault:
    /// the fault was skipped or had no effect.
    #[must_use]
    pub fn why_not_injected<'a>(&self, strike: &'a Strike) -> Option<&'a str> {
        let why = strike.skipped.as_deref().or(strike.no_effect.as_deref());
        let is_unused =
            strike.kind == "chance" && self.chances.iter().all(|point| point.taken == 0);
        why.or(is_unused.then_some("no fault point was taken"))
    }
}
