//! Computes when a value must be present in a priority queue in every linearization.

use super::ops::Op;
use super::tree::Tails;
use super::{END, Item};
use crate::fixed::sort_by_number;
use crate::linear::part::NEVER;

/// Returns the intervals in which a value is definitely present, each from the end of a put to the
/// start of a take. A value is present if the puts since some earlier time outnumber the possible
/// takes, or if the takes until some later time outnumber the possible puts.
pub(super) fn certain(puts: &[Op], takes: &[Op]) -> Vec<Item> {
    // The second condition is the first one with time reversed.
    let back = |op: &Op| Op { from: END - op.to, to: END - op.from, ..*op };
    let returned = |ops: &[Op]| ops.iter().copied().filter(|op| op.to != END).collect::<Vec<Op>>();
    let mut items = surplus(returned(puts), takes);
    let last = returned(takes).iter().map(back).collect();
    let items_back = surplus(last, &puts.iter().map(back).collect::<Vec<Op>>());
    items.extend(items_back.into_iter().map(|item| Item {
        put: item.take,
        take: item.put,
        put_from: END - item.take_to,
        put_to: END - item.take_from,
        take_from: END - item.put_to,
        take_to: END - item.put_from,
    }));
    items
}

/// Returns the intervals in which the arrivals since some earlier time outnumber the possible
/// departures.
fn surplus(mut come: Vec<Op>, gone: &[Op]) -> Vec<Item> {
    sort_by_number(&mut come, &|op| op.from);
    // At equal times, departures come first. A departure may match any arrival that began before
    // the departure ended.
    let begun = |op: &Op| come.partition_point(|one| one.from <= op.to);
    let mut turns: Vec<(u64, usize, i64, Op)> =
        gone.iter().map(|op| (op.from, begun(op), -1, *op)).collect();
    turns.extend(come.iter().zip(1..).map(|(op, place)| (op.to, place, 1, *op)));
    sort_by_number(&mut turns, &|turn| turn.0);
    let mut surplus = Tails::new(come.len() + 1);
    let mut items = Vec::new();
    let mut since: Option<Op> = None;
    for (_, place, change, op) in turns {
        let is_in = surplus.add(place, change) > 0;
        match since {
            None if is_in => since = Some(op),
            Some(first) if !is_in => {
                items.push(item(&first, Some(&op)));
                since = None;
            }
            _ => {}
        }
    }
    items.extend(since.map(|first| item(&first, None)));
    items
}

fn item(come: &Op, gone: Option<&Op>) -> Item {
    Item {
        put: come.step,
        take: gone.map_or(NEVER, |op| op.step),
        put_from: come.from,
        put_to: come.to,
        take_from: gone.map_or(END, |op| op.from),
        take_to: gone.map_or(END, |op| op.to),
    }
}
