//! Classifies the events of the current step. Like text, classes exist only for an observer.

use super::Sim;
use super::core::Core;
use crate::api::decider::Decider;
use crate::api::effect::{Effect, OUTPUT_TAG};
use crate::api::event::Event;
use crate::api::host::{Host, MessageOf, TimerOf};
use crate::api::protocol::Protocol;
use crate::base::class::{EventClass, Topic};
use crate::base::ids::EventId;

impl Core {
    /// Returns the class of an event of the current step, and forgets those of earlier steps.
    pub(super) fn class_mut(&mut self, event: EventId) -> &mut EventClass {
        let first_of_step = self.events.first().map_or(event, |first| first.id);
        if self.classes.keys().next().is_some_and(|id| *id < first_of_step) {
            self.classes.retain(|id, _| *id >= first_of_step);
        }
        self.classes.entry(event).or_default()
    }

    pub(super) fn set_topic(&mut self, event: EventId, topic: Topic) {
        if self.text_enabled && topic != Topic::Other {
            self.class_mut(event).topic = topic;
        }
    }

    /// Appends a node's note to the text of an event.
    pub(super) fn add_note(&mut self, event: EventId, note: &str) {
        let has_programs = self.declared.readiness;
        let (Some(output), true) = (note.strip_prefix(OUTPUT_TAG), has_programs) else {
            return self.annotate(event, note);
        };
        let count_parts = |events: &[Event]| {
            events.iter().rfind(|it| it.id == event).map_or(0, Event::part_count)
        };
        let first = count_parts(&self.events);
        self.annotate(event, output);
        for part in first..count_parts(&self.events) {
            self.class_mut(event).mark_output(part);
        }
    }
}

impl<P: Protocol, D: Decider, H: Host<P>> Sim<P, D, H> {
    pub(crate) fn event_class(&self, event: EventId) -> EventClass {
        self.core.classes.get(&event).copied().unwrap_or_default()
    }

    #[inline(always)]
    pub(super) fn classify_message(&mut self, event: EventId, message: &MessageOf<P>) {
        if let Some(processes) = P::PROCESSES
            && self.core.text_enabled
        {
            *self.core.class_mut(event) = (processes.message_class)(message);
        }
    }

    #[inline(always)]
    pub(super) fn classify_timer(&mut self, event: EventId, timer: &TimerOf<P>) {
        if let Some(processes) = P::PROCESSES {
            self.core.set_topic(event, (processes.timer_topic)(timer));
        }
    }

    pub(super) fn classify_effect(
        &mut self,
        event: EventId,
        effect: &Effect<MessageOf<P>, TimerOf<P>>,
    ) {
        let topic = match (effect, P::PROCESSES) {
            (Effect::Plain(plain), _) => plain.topic(),
            (Effect::SetTimer { timer, .. }, Some(hooks)) => match (hooks.timer_topic)(timer) {
                Topic::Stop => Topic::Exit,
                _ => Topic::SetTimeout,
            },
            (Effect::CancelTimer { .. }, Some(_)) => Topic::CancelTimeout,
            _ => Topic::Other,
        };
        self.core.set_topic(event, topic);
    }
}
