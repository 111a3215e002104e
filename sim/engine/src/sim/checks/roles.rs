//! The role check: the number of nodes in each role must stay within the scenario's bounds.

use crate::api::decider::Decider;
use crate::api::host::Host;
use crate::api::monitor::{Moment, PropertyFailure, PropertyKind};
use crate::api::protocol::Protocol;
use crate::base::ids::{EventId, NodeId, Time};
use crate::config::scenario::protocol_info::ROLES;
use crate::config::scenario::tables::{Checks, RoleBounds};
use crate::sim::core::Core;
use crate::sim::{Progress, PropertyStatus, Scheduled, Sim};

/// State of the role check.
#[derive(Debug, Default)]
pub(in crate::sim) struct RoleCheck {
    rules: Vec<RoleRule>,
    /// For each node, the index of the rule for its current role and the event at which it took
    /// that role.
    node_roles: Vec<Option<(usize, EventId)>>,
    observations: u64,
    failed: bool,
}

/// The bounds on one role, and the role's current state.
#[derive(Debug)]
struct RoleRule {
    role: String,
    bounds: RoleBounds,
    /// Number of nodes that currently hold the role.
    count: u32,
    /// The time at which the count went out of bounds, or `None` if it is within bounds.
    since: Option<Time>,
    /// The most recent event at which a node left the role.
    last_departure: Option<EventId>,
}

impl RoleCheck {
    pub(in crate::sim) fn new(checks: &Checks, nodes: usize) -> RoleCheck {
        let rule = |(role, bounds): (&String, &RoleBounds)| RoleRule {
            role: role.clone(),
            bounds: bounds.clone(),
            count: 0,
            since: None,
            last_departure: None,
        };
        let rules: Vec<RoleRule> = checks.role_bounds().map(rule).collect();
        let node_roles = if rules.is_empty() { Vec::new() } else { vec![None; nodes] };
        RoleCheck { rules, node_roles, observations: 0, failed: false }
    }

    /// Returns true if the scenario bounds any role.
    #[inline]
    pub(in crate::sim) fn is_enabled(&self) -> bool {
        !self.rules.is_empty()
    }

    /// Returns the status of the role property, or `None` if the check is disabled.
    pub(in crate::sim) fn status(&self) -> Option<PropertyStatus> {
        let progress =
            if self.failed { Progress::Failed } else { Progress::Held(self.observations) };
        let status =
            PropertyStatus { name: ROLES.name.to_string(), form: PropertyKind::Always, progress };
        self.is_enabled().then_some(status)
    }
}

impl Core {
    /// Checks every role's bounds at the start of the run, when no node has a role yet.
    pub(in crate::sim) fn check_initial_roles(&mut self) {
        (0..self.roles.rules.len()).for_each(|rule| self.check_role_bounds(rule));
    }

    /// Records that a node now reports `role`.
    fn update_node_role(&mut self, node: usize, role: &str, event: EventId) {
        let check = &mut self.roles;
        check.observations += 1;
        let after = check.rules.iter().position(|rule| rule.role == role);
        let before = check.node_roles[node].map(|(rule, _)| rule);
        if before == after {
            return;
        }
        check.node_roles[node] = after.map(|rule| (rule, event));
        if let Some(rule) = before {
            check.rules[rule].count -= 1;
            check.rules[rule].last_departure = Some(event);
            self.check_role_bounds(rule);
        }
        if let Some(rule) = after {
            self.roles.rules[rule].count += 1;
            self.check_role_bounds(rule);
        }
    }

    /// Checks a role's count against its bounds. If it has just gone out of bounds, schedules a
    /// check for the end of the grace period.
    fn check_role_bounds(&mut self, index: usize) {
        let now = self.now;
        let rule = &mut self.roles.rules[index];
        if rule.bounds.contains(rule.count) {
            rule.since = None;
        } else if rule.since.is_none() {
            rule.since = Some(now);
            let at = now + rule.bounds.lasts;
            self.schedule(at, Scheduled::RoleCheck { rule: index as u32 });
        }
    }

    /// Records a violation if a role's count has been out of bounds for the whole grace period.
    pub(in crate::sim) fn check_role_deadline(&mut self, index: u32) {
        let RoleRule { role, bounds, since, last_departure, .. } =
            &self.roles.rules[index as usize];
        let Some(since) = since.filter(|since| *since + bounds.lasts <= self.now) else { return };
        let holder = |(node, node_role): (usize, &Option<(usize, EventId)>)| {
            let (_, event) = node_role.filter(|(rule, _)| *rule == index as usize)?;
            Some((self.roster.name(NodeId::node(node as u32)), event))
        };
        let holders = self.roles.node_roles.iter().enumerate().filter_map(holder);
        let (names, since_events): (Vec<String>, Vec<EventId>) = holders.unzip();
        let (reason, detail) = match names.as_slice() {
            [] => ("nobody", "no node holds it".to_string()),
            [one] => ("count", format!("{one} holds it")),
            several => ("count", format!("{} hold it", several.join(", "))),
        };
        let message = format!(
            "the role `{role}` should be held by {bounds}, but has been out of bounds for {} \
             since {since} ms: {detail}",
            bounds.lasts
        );
        let failure = PropertyFailure::new(reason, message)
            .with_witnesses(since_events.into_iter().chain(*last_departure));
        self.roles.failed = true;
        self.record_violation(ROLES.name, failure, self.last_event);
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Updates the role check when a node becomes idle or goes down.
    #[cold]
    pub(in crate::sim) fn observe_role(&mut self, moment: Moment, event: EventId) {
        match moment {
            Moment::Rest(node) => {
                let view = self.host.view(node);
                self.core.update_node_role(node.index(), view.shown_role(), event);
            }
            Moment::Down(node) => self.core.update_node_role(node.index(), "", event),
            Moment::Mark(..) => {}
        }
    }
}
