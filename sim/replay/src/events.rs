//! Compact storage for the events of a recording. Ids are implicit and event text is stored
//! separately, which halves the memory use.
//!
//! Invariant: event `#n` is the n-th entry, and is read back exactly as it was stored.

use crate::texts::Text;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId, Time};

#[derive(Clone, Copy, Debug)]
struct Held {
    at: Time,
    kind: EventKind,
    place: NodeId,
    cause: u32,
}

/// Sentinel for events that belong to no single participant. No real client has this id.
const NOWHERE: NodeId = NodeId::client(u32::MAX);

/// All events of a run, in packed form.
#[derive(Debug, Default)]
pub(crate) struct Events {
    all: Vec<Held>,
    texts: Vec<Option<Text>>,
}

impl Events {
    pub(crate) fn push(&mut self, event: &Event, text: Option<Text>) {
        let Event { at, place, kind, cause, .. } = *event;
        let cause = u32::try_from(cause.0).expect("event ids fit in a u32");
        self.all.push(Held { at, kind, place: place.unwrap_or(NOWHERE), cause });
        self.texts.push(text);
    }

    pub(crate) fn len(&self) -> usize {
        self.all.len()
    }

    /// Returns the event with the given id, without its text.
    pub(crate) fn get(&self, id: EventId) -> Option<Event> {
        let held = self.all.get(index(id)?)?;
        Some(held.event(id))
    }

    pub(crate) fn text(&self, id: EventId) -> Option<Text> {
        self.texts.get(index(id)?).copied().flatten()
    }

    /// Returns the events in `first..=last`, without their text.
    pub(crate) fn between(
        &self,
        first: EventId,
        last: EventId,
    ) -> impl DoubleEndedIterator<Item = Event> + ExactSizeIterator {
        let until = self.all.len().min(last.0 as usize);
        let from = index(first).unwrap_or(0).min(until);
        let events = self.all[from..until].iter().enumerate();
        events.map(move |(place, held)| held.event(EventId((from + place + 1) as u64)))
    }

    /// Returns the id of each event's cause, in event order.
    pub(crate) fn causes(&self) -> impl DoubleEndedIterator<Item = u32> + ExactSizeIterator {
        self.all.iter().map(|held| held.cause)
    }

    /// Returns the number of events before time `at`.
    pub(crate) fn before(&self, at: Time) -> usize {
        self.all.partition_point(|held| held.at < at)
    }
}

fn index(id: EventId) -> Option<usize> {
    usize::try_from(id.0.checked_sub(1)?).ok()
}

impl Held {
    fn event(self, id: EventId) -> Event {
        let Held { at, kind, place, cause } = self;
        let place = Some(place).filter(|place| *place != NOWHERE);
        Event { id, at, place, kind, cause: EventId(u64::from(cause)), text: None }
    }
}

#[cfg(test)]
mod tests {
    use super::Events;
    use squall_engine::event::{Event, EventKind};
    use squall_engine::ids::{EventId, NodeId, Time};
    use squall_engine::network::Loss;

    #[test]
    fn an_event_comes_out_as_it_went_in() {
        let (node, client) = (NodeId::node(6), NodeId::client(2));
        let happened = [
            (None, EventKind::Begin { fault: 3 }),
            (Some(node), EventKind::Start { restarts: u32::MAX }),
            (Some(client), EventKind::Deliver { from: node, sent: Time::MAX }),
            (Some(node), EventKind::Lost { from: client, to: node, loss: Loss::Dropped }),
        ];
        let event = |(id, (place, kind)): (u64, &(Option<NodeId>, EventKind))| {
            let (at, cause) = (Time::from_nanos(id / 2 * 1_000), EventId(id / 3));
            Event { id: EventId(id), at, place: *place, kind: *kind, cause, text: None }
        };
        let put: Vec<Event> = (1..).zip(&happened).map(event).collect();
        let mut events = Events::default();
        put.iter().for_each(|event| events.push(event, None));
        assert_eq!(events.between(EventId(1), EventId(4)).collect::<Vec<_>>(), put);
        assert_eq!(
            events.between(EventId(3), EventId(9)).rev().collect::<Vec<_>>(),
            [put[3].clone(), put[2].clone()]
        );
        assert_eq!(events.between(EventId(5), EventId(4)).len(), 0);
        assert_eq!((events.get(EventId(4)), events.get(EventId(0))), (put.last().cloned(), None));
        assert_eq!(
            (0..4).map(|at| events.before(Time::from_nanos(at * 1_000))).collect::<Vec<_>>(),
            [0, 1, 3, 4]
        );
    }
}
