//! Reports each handler and its effects to the fault injector, which evaluates `when` triggers.

use super::Sim;
use crate::api::decider::Decider;
use crate::api::effect::{Effect, PlainEffect};
use crate::api::host::{Host, Input, MessageOf, TimerOf};
use crate::api::node::{Node, Session};
use crate::api::protocol::Protocol;
use crate::base::handler_tracker::Callback;
use crate::base::ids::{EventId, NodeId};
use crate::base::view::View;
use crate::faults::storm::{HandlerInput, Step, Storm};
use std::cell::LazyCell;

/// Converts a handler's input to the type-erased form that triggers match against. The kind of a
/// message is slow to format, and is left out unless a trigger needs it.
#[cold]
pub(super) fn handler_input<P: Protocol>(
    input: &Input<MessageOf<P>, TimerOf<P>>,
    storm: &Storm,
) -> HandlerInput {
    let event = match input {
        Input::Start => "start",
        Input::Message { .. } => "message",
        Input::Timer(_) => "timer",
        Input::Disk { .. } => "synced",
        Input::Session { session: Session::Up, .. } => "up",
        Input::Session { session: Session::Down, .. } => "down",
    };
    let message = match input {
        Input::Message { message, .. } if storm.waits_for_received_kind() => {
            Some(P::Node::kind(message).into_owned())
        }
        _ => None,
    };
    let ticket = if let Input::Disk { ticket, .. } = input { Some(*ticket) } else { None };
    HandlerInput { event, message, ticket }
}

/// Converts an effect to a [`Step`], or returns `None` if no trigger waits for such an effect.
#[cold]
fn effect_to_step<P: Protocol>(
    node: NodeId,
    effect: &Effect<MessageOf<P>, TimerOf<P>>,
    storm: &Storm,
) -> Option<Step> {
    match effect {
        Effect::Send { message, .. } | Effect::Broadcast { message } => {
            let kind = LazyCell::new(|| P::Node::kind(message));
            let is_awaited = storm.waits_for_send(node, &|wanted| *kind == wanted);
            is_awaited.then(|| Step::Send(kind.to_string()))
        }
        _ if !storm.waits_for_sync(node) => None,
        Effect::Plain(PlainEffect::Synced(_)) => Some(Step::Sync(None)),
        Effect::Plain(PlainEffect::FileSynced(file, _)) => Some(Step::Sync(Some(file.clone()))),
        Effect::Plain(PlainEffect::SyncBegun { ticket, .. }) => Some(Step::SyncBegun(*ticket)),
        _ => None,
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    /// Starts the faults that were waiting for this handler to return, before its effects are
    /// performed.
    #[cold]
    pub(super) fn on_handler_returned(&mut self, node: usize, event: EventId) {
        let Some(input) = self.handler_input.take() else { return };
        let mut marks = Vec::new();
        for timed in self.staged.iter() {
            if let Effect::Plain(PlainEffect::Mark(name)) = timed.effect {
                marks.push(name);
            }
        }
        let node = NodeId::node(node as u32);
        let is_ignored = {
            let view = LazyCell::new(|| self.show_into(node, View::role_only()));
            self.storm.ignores_handler(node, &input, &marks, &mut |role| view.shown_role() == role)
        };
        if !is_ignored {
            self.with_storm(|storm, sim| {
                storm.on_handler_returned(sim, node, event, &input, &marks)
            });
        }
    }

    /// Fills in the view of a node, unless the node is down.
    pub(super) fn show_into(&self, node: NodeId, mut view: View) -> View {
        let state = &self.core.nodes[node.index()];
        if state.up && !state.booting {
            self.core.enter_callback(Callback::View);
            self.host.show(node, &mut view);
            self.core.exit_callback();
        }
        view
    }

    /// Returns the step that an effect represents, or `None` if no trigger waits for it.
    #[inline]
    pub(super) fn step_for_triggers(
        &self,
        node: usize,
        effect: &Effect<MessageOf<P>, TimerOf<P>>,
    ) -> Option<Step> {
        if self.storm.waits_for_steps() {
            effect_to_step::<P>(NodeId::node(node as u32), effect, &self.storm)
        } else {
            None
        }
    }

    /// Evaluates the triggers that wait for the point just before or just after `step`.
    pub(super) fn check_step_triggers(&mut self, node: usize, step: &Step, after: bool) {
        let (id, steps) = (NodeId::node(node as u32), self.core.nodes[node].steps);
        self.with_storm(|storm, sim| storm.on_step(sim, id, step, after, steps));
    }
}
