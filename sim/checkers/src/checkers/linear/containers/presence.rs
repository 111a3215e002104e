//! Computes when a value must be present in a priority queue in every linearization.

use super::ops::TimedOp;
use super::segment_trees::SuffixSumTree;
use super::{END_OF_TIME, ItemLifetime};
use crate::checkers::linear::partition::NEVER;
use crate::hashing::sort_by_u64_key;

/// Returns the intervals in which a value is definitely present, each from the end of a put to the
/// start of a take. A value is present if the puts since some earlier time outnumber the possible
/// takes, or if the takes until some later time outnumber the possible puts.
pub(super) fn definite_presence_intervals(
    puts: &[TimedOp],
    takes: &[TimedOp],
) -> Vec<ItemLifetime> {
    // The second condition is the first one with time reversed.
    let reverse_time =
        |op: &TimedOp| TimedOp { from: END_OF_TIME - op.to, to: END_OF_TIME - op.from, ..*op };
    let returned = |ops: &[TimedOp]| {
        ops.iter().copied().filter(|op| op.to != END_OF_TIME).collect::<Vec<TimedOp>>()
    };
    let mut items = surplus_intervals(returned(puts), takes);
    let reversed_takes = returned(takes).iter().map(reverse_time).collect();
    let reversed_items =
        surplus_intervals(reversed_takes, &puts.iter().map(reverse_time).collect::<Vec<TimedOp>>());
    items.extend(reversed_items.into_iter().map(|item| ItemLifetime {
        put: item.take,
        take: item.put,
        put_from: END_OF_TIME - item.take_to,
        put_to: END_OF_TIME - item.take_from,
        take_from: END_OF_TIME - item.put_to,
        take_to: END_OF_TIME - item.put_from,
    }));
    items
}

/// Returns the intervals in which the arrivals since some earlier time outnumber the possible
/// departures.
fn surplus_intervals(mut arrivals: Vec<TimedOp>, departures: &[TimedOp]) -> Vec<ItemLifetime> {
    sort_by_u64_key(&mut arrivals, &|op| op.from);
    // At equal times, departures come first. A departure may match any arrival that began before
    // the departure ended.
    let arrivals_started = |op: &TimedOp| arrivals.partition_point(|one| one.from <= op.to);
    let mut events: Vec<(u64, usize, i64, TimedOp)> =
        departures.iter().map(|op| (op.from, arrivals_started(op), -1, *op)).collect();
    events.extend(arrivals.iter().zip(1..).map(|(op, index)| (op.to, index, 1, *op)));
    sort_by_u64_key(&mut events, &|event| event.0);
    let mut surplus = SuffixSumTree::new(arrivals.len() + 1);
    let mut items = Vec::new();
    let mut since: Option<TimedOp> = None;
    for (_, index, change, op) in events {
        let is_present = surplus.add(index, change) > 0;
        match since {
            None if is_present => since = Some(op),
            Some(first) if !is_present => {
                items.push(presence_interval(&first, Some(&op)));
                since = None;
            }
            _ => {}
        }
    }
    items.extend(since.map(|first| presence_interval(&first, None)));
    items
}

fn presence_interval(arrival: &TimedOp, departure: Option<&TimedOp>) -> ItemLifetime {
    ItemLifetime {
        put: arrival.step,
        take: departure.map_or(NEVER, |op| op.step),
        put_from: arrival.from,
        put_to: arrival.to,
        take_from: departure.map_or(END_OF_TIME, |op| op.from),
        take_to: departure.map_or(END_OF_TIME, |op| op.to),
    }
}
