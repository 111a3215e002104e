//! The role check: the number of nodes in each role must stay within the scenario's bounds.

use super::core::Core;
use super::{Progress, Sim, Standing, What};
use crate::decider::Decider;
use crate::host::Host;
use crate::ids::{EventId, NodeId, Time};
use crate::monitor::{Breach, Form, Moment};
use crate::protocol::Protocol;
use crate::scenario::facts::ROLES;
use crate::scenario::tables::{Checks, RoleBounds};

/// State of the role check.
#[derive(Debug, Default)]
pub(super) struct RoleWatch {
    rules: Vec<Rule>,
    /// For each node, the index of the rule for its current role and the event at which it took
    /// that role.
    shown: Vec<Option<(usize, EventId)>>,
    looks: u64,
    failed: bool,
}

/// The bounds on one role, and the role's current state.
#[derive(Debug)]
struct Rule {
    role: String,
    bounds: RoleBounds,
    /// Number of nodes that currently hold the role.
    count: u32,
    /// The time at which the count went out of bounds, or `None` if it is within bounds.
    since: Option<Time>,
    /// The most recent event at which a node left the role.
    left: Option<EventId>,
}

impl RoleWatch {
    pub(super) fn new(checks: &Checks, nodes: usize) -> RoleWatch {
        let rule = |(role, bounds): (&String, &RoleBounds)| Rule {
            role: role.clone(),
            bounds: bounds.clone(),
            count: 0,
            since: None,
            left: None,
        };
        let rules: Vec<Rule> = checks.roles.iter().map(rule).collect();
        let shown = if rules.is_empty() { Vec::new() } else { vec![None; nodes] };
        RoleWatch { rules, shown, looks: 0, failed: false }
    }

    /// Returns true if the scenario bounds any role.
    #[inline]
    pub(super) fn is_asked(&self) -> bool {
        !self.rules.is_empty()
    }

    /// Returns the status of the role property, or `None` if the check is disabled.
    pub(super) fn standing(&self) -> Option<Standing> {
        let progress = if self.failed { Progress::Failed } else { Progress::Held(self.looks) };
        let standing = Standing { name: ROLES.name.to_string(), form: Form::Always, progress };
        self.is_asked().then_some(standing)
    }
}

impl Core {
    /// Checks every role's bounds at the start of the run, when no node has a role yet.
    pub(super) fn begin_roles(&mut self) {
        (0..self.roles.rules.len()).for_each(|rule| self.judge_role(rule));
    }

    /// Records that a node now reports `role`.
    fn role_shown(&mut self, node: usize, role: &str, event: EventId) {
        let watch = &mut self.roles;
        watch.looks += 1;
        let now = watch.rules.iter().position(|rule| rule.role == role);
        let before = watch.shown[node].map(|(rule, _)| rule);
        if before == now {
            return;
        }
        watch.shown[node] = now.map(|rule| (rule, event));
        if let Some(rule) = before {
            watch.rules[rule].count -= 1;
            watch.rules[rule].left = Some(event);
            self.judge_role(rule);
        }
        if let Some(rule) = now {
            self.roles.rules[rule].count += 1;
            self.judge_role(rule);
        }
    }

    /// Checks a role's count against its bounds. If it has just gone out of bounds, schedules a
    /// check for the end of the grace period.
    fn judge_role(&mut self, number: usize) {
        let now = self.now;
        let rule = &mut self.roles.rules[number];
        if rule.bounds.hold(rule.count) {
            rule.since = None;
        } else if rule.since.is_none() {
            rule.since = Some(now);
            let at = now + rule.bounds.lasts;
            self.schedule(at, What::Role { rule: number as u32 });
        }
    }

    /// Records a violation if a role's count has been out of bounds for the whole grace period.
    pub(super) fn look_at_role(&mut self, number: u32) {
        let Rule { role, bounds, since, left, .. } = &self.roles.rules[number as usize];
        let Some(since) = since.filter(|since| *since + bounds.lasts <= self.now) else { return };
        let holder = |(node, shown): (usize, &Option<(usize, EventId)>)| {
            let (_, event) = shown.filter(|(rule, _)| *rule == number as usize)?;
            Some((self.roster.name(NodeId::node(node as u32)), event))
        };
        let holders = self.roles.shown.iter().enumerate().filter_map(holder);
        let (names, since_events): (Vec<String>, Vec<EventId>) = holders.unzip();
        let (reason, who) = match names.as_slice() {
            [] => ("nobody", "no node holds it".to_string()),
            [one] => ("count", format!("{one} holds it")),
            several => ("count", format!("{} hold it", several.join(", "))),
        };
        let sentence = format!(
            "the role `{role}` should be held by {bounds}, but has been out of bounds for {} since {since} ms: {who}",
            bounds.lasts
        );
        let breach = Breach::new(reason, sentence).witnessed(since_events.into_iter().chain(*left));
        self.roles.failed = true;
        self.violated(ROLES.name, breach, self.last);
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Updates the role check when a node becomes idle or goes down.
    #[cold]
    pub(super) fn look_at_roles(&mut self, moment: Moment, event: EventId) {
        match moment {
            Moment::Rest(node) => {
                let view = self.host.view(node);
                self.core.role_shown(node.index(), view.shown_role(), event);
            }
            Moment::Down(node) => self.core.role_shown(node.index(), "", event),
            Moment::Mark(..) => {}
        }
    }
}
