//! Matches takes with puts when a value is inserted into a priority queue more than once.
//!
//! The goal is to minimize the time that the value is present, so puts take effect as late as
//! possible and takes as early as possible. If a take reaches its deadline while the value is
//! absent, either a put is moved earlier, or an earlier take that can still wait gives up its put.
//! The first option keeps the queue empty earlier and the second keeps it empty later. Which one is
//! needed only becomes clear when the smaller values are scheduled.

use super::ops::TimedOp;
use super::priority_queue::OccupiedIntervals;
use super::{ContainerConflict, END_OF_TIME, OrderChoices};
use crate::hashing::sort_by_u64_key;
use std::collections::BTreeSet;

/// Decides how to satisfy each take that reaches its deadline while the value is absent.
#[derive(Default)]
pub(super) struct PairingChoices {
    /// Takes for which a put was moved earlier although another take could have waited, each with
    /// the interval in which the value may be present as a result.
    early_puts: Vec<(u32, u64, u64)>,
    /// Takes that should get their put from another take that can wait.
    prefer_reassignment: BTreeSet<u32>,
    /// Takes, including empty takes, that are blocked by greater values for their whole interval.
    pub(super) blocked: Vec<TimedOp>,
}

impl OrderChoices for PairingChoices {
    fn revise(&mut self, _: &ContainerConflict) -> bool {
        let before = self.prefer_reassignment.len();
        for op in std::mem::take(&mut self.blocked) {
            let near = self.early_puts.iter().rfind(|(_, from, to)| *from < op.to && op.from < *to);
            self.prefer_reassignment.extend(near.map(|(take, ..)| *take));
        }
        self.early_puts.clear();
        self.prefer_reassignment.len() > before
    }
}

/// An event in the interval of the put or take with the given index. Simultaneous events are
/// processed in variant order.
#[derive(Clone, Copy)]
enum PairingEvent {
    /// The earliest time at which the put can take effect.
    PutStart(usize),
    /// The earliest time at which the take can take effect.
    TakeStart(usize),
    /// The time by which the put must take effect.
    PutDeadline(usize),
    /// The time by which the take must take effect.
    TakeDeadline(usize),
}

struct PairingState<'p> {
    puts: &'p [TimedOp],
    takes: &'p [TimedOp],
    choices: &'p mut PairingChoices,
    /// Puts that have started but have not taken effect, earliest deadline first.
    open_puts: BTreeSet<usize>,
    /// Puts that have taken effect and are not yet matched with a take.
    held: Vec<usize>,
    /// Takes that have started and are waiting for a put, earliest deadline first.
    open_takes: BTreeSet<usize>,
    /// The put that is matched with each take.
    matched_puts: Vec<Option<usize>>,
    /// The takes in the order in which they took effect.
    take_order: Vec<usize>,
    /// Indices into `take_order` of the takes that could still be postponed.
    postponable: Vec<usize>,
}

/// Returns every put with its matching take, if any. There must be enough puts, and `takes` must be
/// sorted by deadline. A take that never returned may remain unmatched.
pub(super) fn match_puts_with_takes(
    mut puts: Vec<TimedOp>,
    takes: &[TimedOp],
    occupied: &OccupiedIntervals,
    choices: &mut PairingChoices,
) -> Vec<(TimedOp, Option<TimedOp>)> {
    sort_by_u64_key(&mut puts, &|put| put.to);
    let mut events: Vec<(u64, PairingEvent)> = Vec::with_capacity(2 * (puts.len() + takes.len()));
    events.extend(puts.iter().enumerate().map(|(id, put)| (put.from, PairingEvent::PutStart(id))));
    events.extend(
        takes.iter().enumerate().map(|(id, take)| (take.from, PairingEvent::TakeStart(id))),
    );
    let due = puts.iter().map(|put| occupied.next_free_time(put.to));
    events.extend(due.enumerate().map(|(id, at)| (at, PairingEvent::PutDeadline(id))));
    let returned = takes.iter().take_while(|take| take.to != END_OF_TIME);
    events.extend(returned.enumerate().map(|(id, take)| (take.to, PairingEvent::TakeDeadline(id))));
    sort_by_u64_key(&mut events, &|event| event.0);
    let mut pairing = PairingState {
        puts: &puts,
        takes,
        choices,
        open_puts: BTreeSet::new(),
        held: Vec::new(),
        open_takes: BTreeSet::new(),
        matched_puts: vec![None; takes.len()],
        take_order: Vec::with_capacity(takes.len()),
        postponable: Vec::new(),
    };
    for (_, event) in events {
        pairing.handle_event(event);
    }
    let mut pairs: Vec<(TimedOp, Option<TimedOp>)> = puts.iter().map(|put| (*put, None)).collect();
    for (take, put) in takes.iter().zip(pairing.matched_puts) {
        if let Some(put) = put {
            pairs[put].1 = Some(*take);
        }
    }
    pairs
}

impl PairingState<'_> {
    fn handle_event(&mut self, event: PairingEvent) {
        match event {
            PairingEvent::PutStart(put) => _ = self.open_puts.insert(put),
            PairingEvent::TakeStart(take) => match self.held.pop() {
                Some(put) => self.record_match(take, put),
                None => _ = self.open_takes.insert(take),
            },
            PairingEvent::PutDeadline(put) if self.open_puts.remove(&put) => {
                match self.open_takes.pop_first() {
                    Some(take) => self.record_match(take, put),
                    None => self.held.push(put),
                }
            }
            PairingEvent::TakeDeadline(take) if self.open_takes.remove(&take) => {
                self.matched_puts[take] =
                    self.reassign_put(take).or_else(|| self.open_puts.pop_first());
                self.take_order.push(take);
            }
            PairingEvent::PutDeadline(_) | PairingEvent::TakeDeadline(_) => {}
        }
    }

    fn record_match(&mut self, take: usize, put: usize) {
        self.matched_puts[take] = Some(put);
        self.postponable.push(self.take_order.len());
        self.take_order.push(take);
    }

    /// Postpones an earlier take and returns its put for `take` to use. Does so only if `choices`
    /// asks for it or if no other put has started.
    fn reassign_put(&mut self, take: usize) -> Option<usize> {
        let TimedOp { step, from, to: now, .. } = self.takes[take];
        self.postponable.retain(|&index| self.takes[self.take_order[index]].to > now);
        let &index = self.postponable.last()?;
        if let Some(&put) = self.open_puts.first()
            && !self.choices.prefer_reassignment.contains(&step)
        {
            self.choices.early_puts.push((step, now, self.puts[put].to));
            return None;
        }
        self.postponable.pop();
        self.open_takes.insert(self.take_order[index]);
        let mut freed_put = self.matched_puts[self.take_order[index]].take()?;
        // A take that has been waiting for a put longer than `take` gets the freed put and releases
        // its own.
        for &other in &self.take_order[index + 1..] {
            if let Some(put) = &mut self.matched_puts[other]
                && self.takes[other].from < from.min(self.puts[*put].to)
            {
                std::mem::swap(put, &mut freed_put);
            }
        }
        Some(freed_put)
    }
}
