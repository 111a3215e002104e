//! Stores the history of each node's view, as one track of value changes per field.
//!
//! Invariant: a track stores only changes, in event order, so memory use is proportional to the
//! number of changes. The value at an event is the last value recorded at or before that event.

use crate::recording::status::NodeStatus;
use crate::recording::string_pool::{StringId, StringPool};
use squall_engine::class::FieldClass;
use squall_engine::ids::EventId;
use squall_engine::view::View;

/// The successive values of one field, each paired with the id of the event that set it.
#[derive(Clone, Debug)]
pub(crate) struct ValueTrack<T>(Vec<(u32, T)>);

impl<T> Default for ValueTrack<T> {
    fn default() -> Self {
        ValueTrack(Vec::new())
    }
}

impl<T: PartialEq> ValueTrack<T> {
    /// Records `value` if it differs from the previous value.
    pub(crate) fn record_if_changed(&mut self, event: EventId, value: T) {
        if self.0.last().is_none_or(|(_, last)| *last != value) {
            self.0.push((event.0 as u32, value));
        }
    }

    /// Returns the most recently recorded value.
    pub(crate) fn last(&self) -> Option<&T> {
        self.0.last().map(|(_, value)| value)
    }

    /// Returns the value immediately after `event`.
    pub(crate) fn value_at(&self, event: EventId) -> Option<&T> {
        let count = self.count_changes_up_to(event);
        count.checked_sub(1).map(|index| &self.0[index].1)
    }

    /// Returns the first change after `event`.
    pub(crate) fn next_change(&self, event: EventId) -> Option<EventId> {
        self.0.get(self.count_changes_up_to(event)).map(|(at, _)| EventId(u64::from(*at)))
    }

    /// Returns the last change before `event`.
    pub(crate) fn previous_change(&self, event: EventId) -> Option<EventId> {
        let before = self.0.partition_point(|(at, _)| u64::from(*at) < event.0);
        before.checked_sub(1).map(|index| EventId(u64::from(self.0[index].0)))
    }

    pub(crate) fn changes(&self) -> impl Iterator<Item = (EventId, &T)> {
        self.0.iter().map(|(at, value)| (EventId(u64::from(*at)), value))
    }

    /// Returns the number of changes at or before `event`.
    fn count_changes_up_to(&self, event: EventId) -> usize {
        self.0.partition_point(|(at, _)| u64::from(*at) <= event.0)
    }
}

/// The name and value history of a view field. The value is `None` while the field is absent from
/// the view.
pub(crate) type FieldTrack = (Box<str>, ValueTrack<Option<StringId>>);

/// The status, role and field history of one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeHistory {
    pub(crate) status: ValueTrack<NodeStatus>,
    pub(crate) role: ValueTrack<Box<str>>,
    pub(crate) fields: Vec<FieldTrack>,
    /// The class of each of `fields`.
    pub(crate) classes: Vec<FieldClass>,
}

impl NodeHistory {
    /// Records the node's view after `event`. Most values are unchanged, so each is compared before
    /// anything is allocated.
    pub(crate) fn record_view(&mut self, event: EventId, view: &View, texts: &mut StringPool) {
        if self.role.last().is_none_or(|role| **role != *view.shown_role()) {
            self.role.record_if_changed(event, view.shown_role().into());
        }
        let mut field_count = 0;
        for ((name, value), class) in view.fields().zip(view.classes()) {
            // Fast path: fields usually appear in the same order in every view.
            let expected =
                self.fields.get(field_count).is_some_and(|(field_name, _)| **field_name == *name);
            let at = if expected { field_count } else { self.find_or_add_field(name, class) };
            let track = &mut self.fields[at].1;
            let last = track.last().copied().flatten();
            if last.is_none_or(|last| texts.get(last) != value) {
                track.record_if_changed(event, Some(texts.intern(value)));
            }
            field_count += 1;
        }
        if field_count == self.fields.len() {
            return;
        }
        for (name, track) in &mut self.fields {
            if view.fields().all(|(field, _)| *field != **name) {
                track.record_if_changed(event, None);
            }
        }
    }

    /// Returns the names of the fields that changed at `event`, including `role`.
    pub(crate) fn changed_fields(&self, event: EventId) -> impl Iterator<Item = &str> {
        let before = EventId(event.0.saturating_sub(1));
        let role = (self.role.next_change(before) == Some(event)).then_some("role");
        let fields = self.fields.iter();
        let fields = fields.filter(move |(_, track)| track.next_change(before) == Some(event));
        role.into_iter().chain(fields.map(|(name, _)| name.as_ref()))
    }

    pub(crate) fn field_class(&self, name: &str) -> FieldClass {
        let index = self.fields.iter().position(|(field_name, _)| **field_name == *name);
        index.map_or(FieldClass::State, |index| self.classes[index])
    }

    /// Returns the index of the named field, adding the field if it is new.
    fn find_or_add_field(&mut self, name: &str, class: FieldClass) -> usize {
        let field_name = self.fields.iter().position(|(field_name, _)| **field_name == *name);
        field_name.unwrap_or_else(|| {
            self.fields.push((name.into(), ValueTrack::default()));
            self.classes.push(class);
            self.fields.len() - 1
        })
    }
}
