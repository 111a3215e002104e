//! Folds the packets of real programs into requests. Stories, `explain`, the replay and the report
//! all use this module to decide which events get a row of their own.

use crate::text::to_single_line;
use serde::{Deserialize, Serialize};
use squall_engine::class::{EventClass, Topic};
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId, Time};
use squall_engine::logs::LogRecord;
use squall_engine::sorted::VecMap;
use squall_engine::units::Span;
use std::collections::BTreeMap;

/// A program that wakes up this soon after an input is still working on that input.
pub(super) const HANDOVER: Span = Span::millis(10);
/// The prefix of the text of a retransmitted segment.
pub const RETRANSMITS: &str = "retransmits ";
/// A request's row shows its duration if the request took at least this long.
const SLOW: Span = Span::millis(500);

/// A program's request and its result. Events cannot gain fields, so this is stored as JSON in a
/// log record of the event that ends the request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RequestRecord {
    /// The node that sent the request.
    pub client: NodeId,
    /// The node that has the server's address.
    pub server: Option<NodeId>,
    /// A preview of the request.
    pub request: String,
    /// A preview of the response, or the reason why there is none.
    pub response: String,
    /// Whether a complete response arrived, and was not a server error.
    pub has_succeeded: bool,
    /// Whether a driver, a test or a final check sent the request.
    pub is_load: bool,
    /// The time since the request was sent.
    pub elapsed_ns: u64,
    /// The events at which the client sent or received part of the exchange, up to a limit.
    pub events: Vec<EventId>,
}

impl RequestRecord {
    /// The target of the log records that hold requests.
    pub const TARGET: &str = "squall-request";

    fn describe(&self) -> String {
        let RequestRecord { request, response, elapsed_ns, .. } = self;
        if *elapsed_ns < SLOW.as_nanos() {
            return format!("{request} → {response}");
        }
        let tenths = elapsed_ns / 100_000_000;
        format!("{request} → ({}.{} s) {response}", tenths / 10, tenths % 10)
    }
}

/// How an event is displayed, judged only by its input and not by its notes or effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fold {
    /// An operation, a request with its response, a readable message or a fault.
    Shown,
    /// A retransmission, a repeated message or a lost segment. Shown only if a story needs it.
    Detail,
    /// A packet that is shown as part of its request's row. The value is that row's later event.
    Into(EventId),
    /// A wake-up, a ping, a fragment, unreadable bytes, or the set-up of a connection.
    Noise,
}

/// The root cause of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Origin {
    Unknown,
    Timer,
    Operation(EventId),
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    id: EventId,
    at: Time,
    /// The event whose handler emitted this effect or message. For other events, `id` itself.
    handler: EventId,
    /// The sender and the recipient of a delivered message.
    link: Option<(NodeId, NodeId)>,
    is_effect: bool,
    origin: Origin,
    fold: Fold,
}

/// How each event of a run is displayed, and which requests end at it.
#[derive(Debug, Default)]
pub struct Folding {
    entries: Vec<Entry>,
    requests: VecMap<EventId, Vec<RequestRecord>>,
    /// For each sender, recipient and text: whether the last such message or request succeeded.
    seen: BTreeMap<(NodeId, Option<NodeId>, String), bool>,
}

impl Folding {
    /// Adds the next event with its log records. The event must include its text.
    pub fn add(&mut self, event: &Event, class: EventClass, logs: &[LogRecord]) {
        let mut entry = self.build_entry(event);
        let records = logs.iter().filter(|record| record.target == RequestRecord::TARGET);
        let requests: Vec<RequestRecord> =
            records.filter_map(|record| serde_json::from_str(&record.message).ok()).collect();
        if requests.is_empty() {
            entry.fold = self.choose_fold(event, class, entry.origin);
        }
        for request in requests {
            // A response inherits the origin of its request, regardless of what woke the server.
            let first = request.events.first().and_then(|id| self.entry(*id));
            entry.origin = first.map_or(entry.origin, |first| first.origin);
            let key = (request.client, request.server, request.request.clone());
            let is_ping = self.seen.insert(key, request.has_succeeded) == Some(true)
                && request.has_succeeded
                && !request.is_load
                && entry.origin == Origin::Timer;
            if !is_ping {
                entry.fold = Fold::Shown;
            }
            // Leave a failed request's packets unfolded: they show whether it reached the server.
            if request.has_succeeded {
                self.fold_packets(&request, event.id);
            }
            self.requests.entry(event.id).or_default().push(request);
        }
        self.entries.push(entry);
    }

    fn build_entry(&self, event: &Event) -> Entry {
        let Event { id, at, kind, .. } = *event;
        let cause = self.entry(event.cause);
        let origin = match (kind, cause) {
            (EventKind::Invoke, _) => Origin::Operation(id),
            (EventKind::Timer, Some(cause)) if at.since(cause.at) > HANDOVER => Origin::Timer,
            _ => cause.map_or(Origin::Unknown, |cause| cause.origin),
        };
        let link = match kind {
            EventKind::Deliver { from, .. } => event.place.map(|to| (from, to)),
            _ => None,
        };
        let is_effect = kind == EventKind::Effect;
        let handler = match cause {
            _ if !is_effect && link.is_none() => id,
            Some(cause) if cause.is_effect => cause.handler,
            _ => event.cause,
        };
        Entry { id, at, handler, link, is_effect, origin, fold: Fold::Noise }
    }

    fn choose_fold(&mut self, event: &Event, class: EventClass, origin: Origin) -> Fold {
        let input = event.text.as_deref().and_then(|it| it.split(" · ").next()).unwrap_or_default();
        let (from, to, is_lost) = match (event.kind, event.place) {
            (EventKind::Deliver { from, .. }, Some(to)) => (from, to, false),
            (EventKind::Lost { from, to, .. }, _) => (from, to, true),
            (EventKind::Timer, _) if class.topic == Topic::Wake => return Fold::Noise,
            (EventKind::Effect, _) if class.topic != Topic::NotableEffect || class.is_output(0) => {
                return Fold::Noise;
            }
            (EventKind::Idle | EventKind::Synced, _) => return Fold::Noise,
            (EventKind::Resend { .. } | EventKind::Session { .. }, _) => return Fold::Noise,
            _ => return Fold::Shown,
        };
        if from.is_client() || to.is_client() {
            return if is_lost || to.is_client() { Fold::Shown } else { Fold::Detail };
        }
        match class.topic {
            Topic::Ack => Fold::Noise,
            Topic::Handshake | Topic::Connect | Topic::Opaque if !is_lost => Fold::Noise,
            Topic::Other => {
                let is_periodic = origin == Origin::Timer
                    && self.seen.insert((from, Some(to), format!(" {input}")), true).is_some();
                if is_periodic { Fold::Detail } else { Fold::Shown }
            }
            _ => Fold::Detail,
        }
    }

    fn fold_packets(&mut self, request: &RequestRecord, row: EventId) {
        let (Some(server), Some(first)) = (request.server, request.events.first()) else { return };
        let start = self.entries.partition_point(|entry| entry.id <= *first);
        for entry in self.entries[start..].iter_mut().filter(|entry| entry.fold != Fold::Noise) {
            let is_part = entry.link == Some((request.client, server))
                && request.events.contains(&entry.handler)
                || entry.link == Some((server, request.client))
                    && request.events.contains(&entry.id);
            if is_part && !self.requests.contains_key(&entry.id) {
                entry.fold = Fold::Into(row);
            }
        }
    }

    fn entry(&self, id: EventId) -> Option<&Entry> {
        Some(&self.entries[self.entries.binary_search_by_key(&id, |entry| entry.id).ok()?])
    }

    /// Returns how an event is displayed.
    #[must_use]
    pub fn fold(&self, id: EventId) -> Fold {
        self.entry(id).map_or(Fold::Shown, |entry| entry.fold)
    }

    /// Returns the requests that end at an event.
    #[must_use]
    pub fn requests(&self, id: EventId) -> &[RequestRecord] {
        self.requests.get(&id).map_or(&[], Vec::as_slice)
    }

    /// Returns the end event of each request caused by the operation that began at `invoked`.
    pub(super) fn requests_of(&self, invoked: EventId) -> impl Iterator<Item = EventId> {
        let is_own = move |entry: &Entry| entry.origin == Origin::Operation(invoked);
        self.requests.keys().copied().filter(move |id| self.entry(*id).is_some_and(is_own))
    }

    /// Returns all requests, each with the event that ends it.
    pub(super) fn all_requests(
        &self,
    ) -> impl DoubleEndedIterator<Item = (EventId, &RequestRecord)> {
        self.requests.iter().flat_map(|(id, all)| all.iter().map(|request| (*id, request)))
    }

    /// Describes the requests that end at an event, if there are any.
    #[must_use]
    pub fn describe_requests(&self, id: EventId) -> Option<String> {
        let all: Vec<String> =
            self.requests.get(&id)?.iter().map(RequestRecord::describe).collect();
        Some(to_single_line(&all.join("; ")))
    }
}

/// Returns true if notes follow the input of a program's event, besides previews of its output.
#[must_use]
pub fn has_notes(event: &Event, class: EventClass) -> bool {
    if !event.text.as_deref().is_some_and(|text| text.contains(" · ")) {
        return false;
    }
    let output = event.output_notes(class);
    event.describe().split(" · ").skip(1).any(|note| output.iter().all(|it| it != note))
}
