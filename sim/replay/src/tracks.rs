//! Stores the history of each node's view, as one track of value changes per field.
//!
//! Invariant: a track stores only changes, in event order, so memory use is proportional to the
//! number of changes. The value at an event is the last value recorded at or before that event.

use crate::status::Status;
use crate::texts::{Text, Texts};
use squall_engine::ids::EventId;
use squall_engine::view::View;

/// The successive values of one field, each paired with the id of the event that set it.
#[derive(Clone, Debug)]
pub(crate) struct Track<T>(Vec<(u32, T)>);

impl<T> Default for Track<T> {
    fn default() -> Self {
        Track(Vec::new())
    }
}

impl<T: PartialEq> Track<T> {
    /// Records `value` if it differs from the previous value.
    pub(crate) fn note(&mut self, event: EventId, value: T) {
        if self.0.last().is_none_or(|(_, last)| *last != value) {
            self.0.push((event.0 as u32, value));
        }
    }

    /// Returns the most recently recorded value.
    pub(crate) fn last(&self) -> Option<&T> {
        self.0.last().map(|(_, value)| value)
    }

    /// Returns the value immediately after `event`.
    pub(crate) fn at(&self, event: EventId) -> Option<&T> {
        let after = self.after(event);
        after.checked_sub(1).map(|index| &self.0[index].1)
    }

    /// Returns the first change after `event`.
    pub(crate) fn next(&self, event: EventId) -> Option<EventId> {
        self.0.get(self.after(event)).map(|(at, _)| EventId(u64::from(*at)))
    }

    /// Returns the last change before `event`.
    pub(crate) fn previous(&self, event: EventId) -> Option<EventId> {
        let before = self.0.partition_point(|(at, _)| u64::from(*at) < event.0);
        before.checked_sub(1).map(|index| EventId(u64::from(self.0[index].0)))
    }

    pub(crate) fn changes(&self) -> impl Iterator<Item = (EventId, &T)> {
        self.0.iter().map(|(at, value)| (EventId(u64::from(*at)), value))
    }

    /// Returns the number of changes at or before `event`.
    fn after(&self, event: EventId) -> usize {
        self.0.partition_point(|(at, _)| u64::from(*at) <= event.0)
    }
}

/// The name and value history of a view field. The value is `None` while the field is absent from
/// the view.
pub(crate) type Field = (Box<str>, Track<Option<Text>>);

/// The status, role and field history of one node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Node {
    pub(crate) status: Track<Status>,
    pub(crate) role: Track<Box<str>>,
    pub(crate) fields: Vec<Field>,
}

impl Node {
    /// Records the node's view after `event`. Most values are unchanged, so each is compared before
    /// anything is allocated.
    pub(crate) fn note(&mut self, event: EventId, view: &View, texts: &mut Texts) {
        if self.role.last().is_none_or(|role| **role != *view.shown_role()) {
            self.role.note(event, view.shown_role().into());
        }
        let mut shown = 0;
        for (name, value) in view.fields() {
            // Fast path: fields usually appear in the same order in every view.
            let expected = self.fields.get(shown).is_some_and(|(known, _)| **known == *name);
            let at = if expected { shown } else { self.place(name) };
            let track = &mut self.fields[at].1;
            let last = track.last().copied().flatten();
            if last.is_none_or(|last| texts.get(last) != value) {
                track.note(event, Some(texts.keep(value)));
            }
            shown += 1;
        }
        if shown == self.fields.len() {
            return;
        }
        for (name, track) in &mut self.fields {
            if view.fields().all(|(field, _)| *field != **name) {
                track.note(event, None);
            }
        }
    }

    /// Returns the names of the fields that changed at `event`, including `role`.
    pub(crate) fn changed(&self, event: EventId) -> impl Iterator<Item = &str> {
        let before = EventId(event.0.saturating_sub(1));
        let role = (self.role.next(before) == Some(event)).then_some("role");
        let fields = self.fields.iter();
        let fields = fields.filter(move |(_, track)| track.next(before) == Some(event));
        role.into_iter().chain(fields.map(|(name, _)| name.as_ref()))
    }

    /// Returns the index of the named field, adding the field if it is new.
    fn place(&mut self, name: &str) -> usize {
        let known = self.fields.iter().position(|(known, _)| **known == *name);
        known.unwrap_or_else(|| {
            self.fields.push((name.into(), Track::default()));
            self.fields.len() - 1
        })
    }
}
