//! Applies membership updates according to SWIM's precedence rules (SWIM §4.2).
//!
//! Invariant: a record's incarnation never decreases. Within one incarnation, a member only moves
//! from alive to suspect to dead or left.

use super::agent::{Agent, Cx, Timer};
use super::config::Bug;
use super::members::Member;
use super::message::{Claim, Incarnation, Status, Update};
use super::suspicion::Suspicion;
use squall::prelude::*;

impl Agent {
    /// Applies an update about any member, including this node.
    pub(super) fn apply_update(&mut self, cx: &mut Cx<'_>, update: Update) {
        if update.node == self.id {
            return self.refute_if_false(cx, update);
        }
        match update.claim {
            Claim::Alive { boot } => self.apply_alive(cx, update, boot),
            Claim::Suspect { by } => self.apply_suspect(cx, update, by),
            Claim::Dead { by } => self.apply_dead(cx, update, by),
        }
    }

    /// Refutes a false claim about this node by announcing a higher incarnation.
    fn refute_if_false(&mut self, cx: &mut Cx<'_>, update: Update) {
        let Some((own_incarnation, _)) = self.member_state(self.id) else { return };
        let is_false = match update.claim {
            // The claim may date from before a crash erased this node's state.
            Claim::Alive { boot } => update.incarnation > own_incarnation || boot != self.boot,
            Claim::Suspect { .. } | Claim::Dead { .. } => true,
        };
        if is_false && update.incarnation >= own_incarnation && self.is_member() {
            self.degrade_health(cx, 1);
            cx.mark("refuted");
            self.announce_alive(cx, own_incarnation.max(update.incarnation));
        }
    }

    /// Announces that this node is alive, with the incarnation that follows `last`.
    pub(super) fn announce_alive(&mut self, cx: &mut Cx<'_>, last: Incarnation) {
        let now = cx.now();
        let Some(own) = self.members.get(self.id).copied() else { return };
        let bumped = self.config.bug != Bug::NoIncarnationBump;
        let incarnation = if bumped { last.next() } else { own.incarnation };
        let own = Member { incarnation, status: Status::Alive, since: now, ..own };
        self.members.set(self.id, own);
        let claim = Claim::Alive { boot: self.boot };
        self.mark_changed(self.id);
        self.broadcasts.push(Update { node: self.id, incarnation, claim });
    }

    /// Applies an alive claim if its incarnation is newer than the recorded one.
    fn apply_alive(&mut self, cx: &mut Cx<'_>, update: Update, boot: u32) {
        let Update { node, incarnation, .. } = update;
        let existing = self.members.get(node).copied();
        if existing.is_some_and(|member| !self.should_accept_alive(&member, incarnation)) {
            return;
        }
        let failed = self.failed.remove(&node);
        if existing
            .or(failed)
            .is_some_and(|before| before.declared_dead_locally && before.boot == boot)
        {
            self.false_deaths += 1;
            cx.sample("false-deaths", self.false_deaths);
        }
        let alive = |since| Member {
            incarnation,
            boot,
            status: Status::Alive,
            declared_dead_locally: false,
            since,
        };
        if self.suspicions.remove(&node).is_some() {
            cx.cancel_timer(Timer::Suspicion(node));
        }
        match existing {
            None => self.members.insert(node, alive(cx.now()), cx.random()),
            Some(before) => {
                let since = if before.status == Status::Alive { before.since } else { cx.now() };
                self.members.set(node, alive(since));
            }
        }
        self.mark_changed(node);
        self.broadcasts.push(update);
    }

    fn should_accept_alive(&self, member: &Member, incarnation: Incarnation) -> bool {
        match self.config.bug {
            Bug::StaleAliveWins => {
                member.status != Status::Alive || incarnation != member.incarnation
            }
            Bug::None | Bug::NoLifeguard | Bug::NoIncarnationBump => {
                incarnation > member.incarnation
            }
        }
    }

    /// Applies a suspect claim, unless a later incarnation has already refuted it.
    fn apply_suspect(&mut self, cx: &mut Cx<'_>, update: Update, by: NodeId) {
        let Update { node, incarnation, .. } = update;
        let now = cx.now();
        let size = self.members.len();
        let Some(member) = self.members.get(node).copied() else { return };
        if incarnation < member.incarnation {
            return;
        }
        if let Some(suspicion) = self.suspicions.get_mut(&node) {
            if suspicion.confirm(by) {
                cx.mark("confirmed");
                cx.set_timer(Timer::Suspicion(node), suspicion.remaining_time(now));
                self.broadcasts.push(update);
            }
            return;
        }
        if member.status != Status::Alive {
            return;
        }
        let suspect = Member { incarnation, status: Status::Suspect, since: now, ..member };
        self.members.set(node, suspect);
        let suspicion = Suspicion::new(&self.config, size, by, now);
        cx.set_timer(Timer::Suspicion(node), suspicion.remaining_time(now));
        cx.count("suspicions", 1);
        self.suspicions.insert(node, suspicion);
        self.mark_changed(node);
        self.broadcasts.push(update);
    }

    /// Applies a claim that a member is dead or has left, unless a later incarnation has already
    /// refuted it.
    fn apply_dead(&mut self, cx: &mut Cx<'_>, update: Update, by: NodeId) {
        let Update { node, incarnation, .. } = update;
        let now = cx.now();
        let Some(member) = self.members.get(node).copied() else { return };
        if incarnation < member.incarnation || !member.is_active() {
            return;
        }
        if self.suspicions.remove(&node).is_some() {
            cx.cancel_timer(Timer::Suspicion(node));
        }
        let status = if by == node { Status::Left } else { Status::Dead };
        let updated = Member { incarnation, status, since: now, ..member };
        self.members.set(node, updated);
        if status == Status::Dead {
            self.failed.insert(node, updated);
        }
        self.mark_changed(node);
        self.broadcasts.push(update);
    }

    /// Declares a member dead after its suspicion has expired without a refutation.
    pub(super) fn declare_dead(&mut self, cx: &mut Cx<'_>, node: NodeId) {
        let Some(suspicion) = self.suspicions.remove(&node) else { return };
        let Some(member) = self.members.get(node).copied() else { return };
        self.members.set(node, Member { declared_dead_locally: true, ..member });
        let (incarnation, claim) = (member.incarnation, Claim::Dead { by: self.id });
        cx.mark("declared-dead");
        cx.sample("suspected-for", cx.now().since(suspicion.started_at).as_nanos());
        self.apply_dead(cx, Update { node, incarnation, claim }, self.id);
    }
}
