//! Finds surplus requests: a real program receives a request more often than clients invoked it.
//!
//! When many operations wait for one server, their requests share segments and causes, so that no
//! retry can be attributed to its operation. Counting the requests needs no attribution.

use super::index::{EventIndex, tokens};
use super::messages::payload;
use squall_engine::event::EventKind;
use squall_engine::ids::{EventId, NodeId};
use squall_engine::trace::OperationRecord;

/// How many of the latest distinct operations are examined.
const OPERATIONS_MAX: usize = 32;
/// How many invocations of an operation are compared to find its usual request.
const SAMPLES_MAX: usize = 32;
const DELIVERIES_MAX: usize = 5;

/// The recipient and the text of a request.
type Request<'a> = (NodeId, &'a str);

/// Finds the operations with a surplus request before `end`, latest first. Returns one list of
/// events for each.
pub(super) fn find_surplus_requests(index: &EventIndex<'_>, end: EventId) -> Vec<Vec<EventId>> {
    let earlier = || index.history.iter().filter(|call| call.invoked < end);
    let (mut seen, mut found) = (Vec::new(), Vec::<Vec<EventId>>::new());
    for OperationRecord { operation, .. } in earlier().rev() {
        if seen.len() == OPERATIONS_MAX || seen.contains(&operation) {
            continue;
        }
        seen.push(operation);
        let calls: Vec<_> = earlier().filter(|call| call.operation == *operation).collect();
        if let Some(events) = find_surplus(index, &calls, end) {
            found.insert(found.partition_point(|other| other[0] > events[0]), events);
        }
    }
    found
}

/// Finds a surplus request among `calls`, which are identical operations. Each delivery of the
/// request is paired with a pending call. The last unpaired delivery counts as a retry of the
/// oldest call pending at that time. Returns the deliveries during the retried call (latest first),
/// followed by its invocation.
fn find_surplus(
    index: &EventIndex<'_>,
    calls: &[&OperationRecord],
    end: EventId,
) -> Option<Vec<EventId>> {
    let (to, text) = usual_request(index, calls)?;
    let is_pending = |call: &OperationRecord, at: EventId| {
        call.invoked < at && call.completed.is_none_or(|completed| at < completed)
    };
    let (mut waiting, mut deliveries, mut retried) = (calls.to_vec(), Vec::new(), None);
    for id in index.events.range(..=end).map(|(id, _)| *id) {
        let Some((_, segment)) = delivered(index, id).filter(|it| it.0 == to) else { continue };
        for _ in segment.split("; ").filter(|part| *part == text) {
            deliveries.push(id);
            if let Some(at) = waiting.iter().position(|call| is_pending(call, id)) {
                waiting.remove(at);
            } else {
                retried = calls.iter().find(|call| is_pending(call, id)).or(retried);
            }
        }
    }
    let retried = retried?;
    let during = deliveries.into_iter().rev().filter(|id| is_pending(retried, *id));
    Some(during.take(DELIVERIES_MAX).chain([retried.invoked]).collect())
}

/// Returns the request that `calls` send most often, among those containing their last argument.
fn usual_request<'a>(index: &EventIndex<'a>, calls: &[&OperationRecord]) -> Option<Request<'a>> {
    let argument = tokens(&calls.first()?.operation).skip(1).last()?;
    let first_request = |call: &&OperationRecord| {
        let messages = index.messages.get(&call.invoked)?.iter();
        let mut requests = messages.filter_map(|message| delivered(index, message.event));
        requests.find(|(_, text)| tokens(text).any(|word| word == argument))
    };
    let requests: Vec<_> = calls.iter().filter_map(first_request).take(SAMPLES_MAX).collect();
    let count = |request: &Request<'_>| requests.iter().filter(|other| *other == request).count();
    requests.iter().copied().rev().max_by_key(count)
}

fn delivered<'a>(index: &EventIndex<'a>, id: EventId) -> Option<Request<'a>> {
    let event = index.get(id);
    let EventKind::Deliver { .. } = event.kind else { return None };
    Some((event.place?, payload(event)?.1))
}
