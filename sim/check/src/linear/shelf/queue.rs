//! Checks linearizability of FIFO queues.
//!
//! Value A precedes value B if A's put ends before B's put begins, or if A's take ends before B's
//! take begins. Both relations are interval orders, so their union has a cycle only if it has a
//! cycle of length two. Any total order that extends the union is valid.

use super::alike::{Inner, items};
use super::ops::Ops;
use super::{Found, Item, Ledger, Pattern, ShelfClash, clash};
use crate::fixed::places_by;
use crate::linear::part::NEVER;

/// Returns a linearization or a conflict, or `None` if the result is inconclusive.
pub(super) fn order(ops: &Ops<'_, '_>, inner: Option<&mut Inner>) -> Option<Found> {
    let inner = inner.as_deref();
    let ledger = Ledger::new(ops, |puts, takes| items(puts, takes, inner).map(Some))?;
    Some(ledger.and_then(|mut ledger| {
        ledger.place_misses()?;
        row(&ledger)
    }))
}

fn row(ledger: &Ledger) -> Found {
    // The queue is empty at every empty take, so the segments between them are independent. A value
    // belongs to the segment in which it is held, or else to the first segment in which its put and
    // take overlap.
    let home = |item: &Item| {
        let at = item.put_to.min(item.take_from);
        ledger.misses.partition_point(|miss| miss.at < at)
    };
    let mut homes: Vec<(usize, u32)> =
        (0..).zip(&ledger.items).map(|(id, it)| (home(it), id)).collect();
    homes.sort_unstable();
    let mut order = Vec::with_capacity(2 * ledger.items.len() + ledger.misses.len());
    let mut rest = &homes[..];
    let mut began = 0;
    for slot in 0..=ledger.misses.len() {
        let (own, others) = rest.split_at(rest.partition_point(|home| home.0 <= slot));
        rest = others;
        let items: Vec<Item> = own.iter().map(|home| ledger.items[home.1 as usize]).collect();
        merge(&line_up(&items)?, began, &mut order);
        if let Some(miss) = ledger.misses.get(slot) {
            order.push(miss.step);
            began = miss.at;
        }
    }
    Ok(order)
}

/// Sorts the values topologically into FIFO order.
fn line_up(items: &[Item]) -> Result<Vec<Item>, ShelfClash> {
    let sorted = |key: fn(&Item) -> u64| places_by(items.len(), &|id| key(&items[id]));
    let put = [sorted(|item| item.put_from), sorted(|item| item.put_to)];
    let take = [sorted(|item| item.take_from), sorted(|item| item.take_to)];
    let mut puts = Half { order: &put, next: 0, least: 0 };
    let mut takes = Half { order: &take, next: 0, least: 0 };
    let mut waits = vec![2_u8; items.len()];
    let mut gone = vec![false; items.len()];
    let mut ready: std::collections::BTreeSet<(u64, u32)> = Default::default();
    let mut line: Vec<Item> = Vec::with_capacity(items.len());
    while line.len() < items.len() {
        let first_put = puts.first(&gone);
        let first_take = takes.first(&gone);
        let put_to = items[first_put as usize].put_to;
        let take_to = items[first_take as usize].take_to;
        let mut free = |id: u32| {
            waits[id as usize] -= 1;
            if waits[id as usize] == 0 {
                ready.insert((items[id as usize].put_to, id));
            }
        };
        puts.release(|id| items[id as usize].put_from < put_to, &mut free);
        takes.release(|id| items[id as usize].take_from < take_to, &mut free);
        // If no value is ready, the value whose put ends first and the value whose take ends first
        // form a cycle.
        let Some((_, next)) = ready.pop_first() else {
            let pair = [first_put, first_take].map(|id| items[id as usize]);
            let steps: Vec<u32> = pair.iter().flat_map(Item::steps).collect();
            return Err(clash(Pattern::Disorder, steps));
        };
        gone[next as usize] = true;
        line.push(items[next as usize]);
    }
    Ok(line)
}

/// Cursors over either the puts or the takes, sorted once by start time and once by end time.
struct Half<'s> {
    order: &'s [Vec<u32>; 2],
    next: usize,
    least: usize,
}

impl Half<'_> {
    /// Returns the remaining value whose operation ends first.
    fn first(&mut self, gone: &[bool]) -> u32 {
        while gone[self.order[1][self.least] as usize] {
            self.least += 1;
        }
        self.order[1][self.least]
    }

    /// Advances the start cursor while `begins` holds, and calls `satisfy_constraint` for each
    /// value that it passes.
    fn release(&mut self, begins: impl Fn(u32) -> bool, free: &mut impl FnMut(u32)) {
        while let Some(&id) = self.order[0].get(self.next).filter(|&&id| begins(id)) {
            free(id);
            self.next += 1;
        }
    }
}

/// Appends the puts and takes to `order`, scheduling each as early as possible.
fn merge(line: &[Item], began: u64, order: &mut Vec<u32>) {
    let (mut put_at, mut take_at) = (began, began);
    let mut takes = Vec::with_capacity(line.len());
    let mut puts = Vec::with_capacity(line.len());
    for item in line {
        put_at = put_at.max(item.put_from);
        take_at = take_at.max(item.take_from).max(put_at);
        puts.push((put_at, item.put));
        if item.take != NEVER {
            takes.push((take_at, item.take));
        }
    }
    let mut takes = takes.into_iter().peekable();
    for (at, put) in puts {
        while let Some((_, take)) = takes.next_if(|take| take.0 < at) {
            order.push(take);
        }
        order.push(put);
    }
    order.extend(takes.map(|take| take.1));
}
