//! Compact storage for the events of a recording. Ids are implicit and event text is stored
//! separately, which halves the memory use.
//!
//! Invariant: event `#n` is the n-th entry, and is read back exactly as it was stored.

use crate::recording::string_pool::StringId;
use squall_engine::class::EventClass;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId, Time};

#[derive(Clone, Copy, Debug)]
struct PackedEvent {
    at: Time,
    kind: EventKind,
    participant: NodeId,
    cause: u32,
}

/// Sentinel for events that belong to no single participant. No real client has this id.
const NO_PARTICIPANT: NodeId = NodeId::client(u32::MAX);

/// All events of a run, in packed form.
#[derive(Debug, Default)]
pub(crate) struct EventStore {
    entries: Vec<PackedEvent>,
    texts: Vec<Option<StringId>>,
    /// The classes that differ from the default, in event order.
    classes: Vec<(EventId, EventClass)>,
}

impl EventStore {
    pub(crate) fn push(&mut self, event: &Event, text: Option<StringId>) {
        let Event { at, place: participant, kind, cause, .. } = *event;
        let cause = u32::try_from(cause.0).expect("event ids fit in a u32");
        self.entries.push(PackedEvent {
            at,
            kind,
            participant: participant.unwrap_or(NO_PARTICIPANT),
            cause,
        });
        self.texts.push(text);
    }

    /// Sets the class of the latest event.
    pub(crate) fn classify_last(&mut self, class: EventClass) {
        if !class.is_default() {
            self.classes.push((EventId(self.len() as u64), class));
        }
    }

    pub(crate) fn class(&self, id: EventId) -> EventClass {
        let index = self.classes.binary_search_by_key(&id, |(event, _)| *event);
        index.map(|index| self.classes[index].1).unwrap_or_default()
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    /// Returns the event with the given id, without its text.
    pub(crate) fn get(&self, id: EventId) -> Option<Event> {
        let packed = self.entries.get(event_index(id)?)?;
        Some(packed.unpack(id))
    }

    pub(crate) fn text(&self, id: EventId) -> Option<StringId> {
        self.texts.get(event_index(id)?).copied().flatten()
    }

    /// Returns the events in `first..=last`, without their text.
    pub(crate) fn range(
        &self,
        first: EventId,
        last: EventId,
    ) -> impl DoubleEndedIterator<Item = Event> + ExactSizeIterator {
        let until = self.entries.len().min(last.0 as usize);
        let from = event_index(first).unwrap_or(0).min(until);
        let events = self.entries[from..until].iter().enumerate();
        events.map(move |(offset, packed)| packed.unpack(EventId((from + offset + 1) as u64)))
    }

    /// Returns the id of each event's cause, in event order.
    pub(crate) fn causes(&self) -> impl DoubleEndedIterator<Item = u32> + ExactSizeIterator {
        self.entries.iter().map(|packed| packed.cause)
    }

    /// Returns the number of events before time `at`.
    pub(crate) fn count_before(&self, at: Time) -> usize {
        self.entries.partition_point(|packed| packed.at < at)
    }
}

fn event_index(id: EventId) -> Option<usize> {
    usize::try_from(id.0.checked_sub(1)?).ok()
}

impl PackedEvent {
    fn unpack(self, id: EventId) -> Event {
        let PackedEvent { at, kind, participant, cause } = self;
        let participant = Some(participant).filter(|participant| *participant != NO_PARTICIPANT);
        Event { id, at, place: participant, kind, cause: EventId(u64::from(cause)), text: None }
    }
}

#[cfg(test)]
mod tests {
    use super::EventStore;
    use squall_engine::event::{Event, EventKind};
    use squall_engine::ids::{EventId, NodeId, Time};
    use squall_engine::network::Loss;

    #[test]
    fn stored_events_round_trip() {
        let (node, client) = (NodeId::node(6), NodeId::client(2));
        let cases = [
            (None, EventKind::Begin { fault: 3 }),
            (Some(node), EventKind::Start { restarts: u32::MAX }),
            (Some(client), EventKind::Deliver { from: node, sent: Time::MAX }),
            (Some(node), EventKind::Lost { from: client, to: node, loss: Loss::Dropped }),
        ];
        let event = |(id, (participant, kind)): (u64, &(Option<NodeId>, EventKind))| {
            let (at, cause) = (Time::from_nanos(id / 2 * 1_000), EventId(id / 3));
            Event { id: EventId(id), at, place: *participant, kind: *kind, cause, text: None }
        };
        let pushed: Vec<Event> = (1..).zip(&cases).map(event).collect();
        let mut events = EventStore::default();
        pushed.iter().for_each(|event| events.push(event, None));
        assert_eq!(events.range(EventId(1), EventId(4)).collect::<Vec<_>>(), pushed);
        assert_eq!(
            events.range(EventId(3), EventId(9)).rev().collect::<Vec<_>>(),
            [pushed[3].clone(), pushed[2].clone()]
        );
        assert_eq!(events.range(EventId(5), EventId(4)).len(), 0);
        assert_eq!(
            (events.get(EventId(4)), events.get(EventId(0))),
            (pushed.last().cloned(), None)
        );
        assert_eq!(
            (0..4).map(|at| events.count_before(Time::from_nanos(at * 1_000))).collect::<Vec<_>>(),
            [0, 1, 3, 4]
        );
    }
}
