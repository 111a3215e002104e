//! Matches takes with puts when a value is inserted into a priority queue more than once.
//!
//! The goal is to minimize the time that the value is present, so puts take effect as late as
//! possible and takes as early as possible. If a take reaches its deadline while the value is
//! absent, either a put is moved earlier, or an earlier take that can still wait gives up its put.
//! The first option keeps the queue empty earlier and the second keeps it empty later. Which one is
//! needed only becomes clear when the smaller values are scheduled.

use super::greatest::Busy;
use super::ops::Op;
use super::{Choose, END, ShelfClash};
use crate::fixed::sort_by_number;
use std::collections::BTreeSet;

/// Decides how to satisfy each take that reaches its deadline while the value is absent.
#[derive(Default)]
pub(super) struct Choices {
    /// Takes for which a put was moved earlier although another take could have waited, each with
    /// the interval in which the value may be present as a result.
    early: Vec<(u32, u64, u64)>,
    /// Takes that should get their put from another take that can wait.
    waited_for: BTreeSet<u32>,
    /// Takes, including empty takes, that are blocked by greater values for their whole interval.
    pub(super) stuck: Vec<Op>,
}

impl Choose for Choices {
    fn revise(&mut self, _: &ShelfClash) -> bool {
        let before = self.waited_for.len();
        for op in std::mem::take(&mut self.stuck) {
            let near = self.early.iter().rfind(|(_, from, to)| *from < op.to && op.from < *to);
            self.waited_for.extend(near.map(|(take, ..)| *take));
        }
        self.early.clear();
        self.waited_for.len() > before
    }
}

/// An event in the interval of the put or take with the given index. Simultaneous events are
/// processed in variant order.
#[derive(Clone, Copy)]
enum Turn {
    /// The earliest time at which the put can take effect.
    Begin(usize),
    /// The earliest time at which the take can take effect.
    Open(usize),
    /// The time by which the put must take effect.
    Due(usize),
    /// The time by which the take must take effect.
    Last(usize),
}

struct Pairing<'p> {
    puts: &'p [Op],
    takes: &'p [Op],
    choices: &'p mut Choices,
    /// Puts that have started but have not taken effect, earliest deadline first.
    begun: BTreeSet<usize>,
    /// Puts that have taken effect and are not yet matched with a take.
    held: Vec<usize>,
    /// Takes that have started and are waiting for a put, earliest deadline first.
    open: BTreeSet<usize>,
    /// The put that is matched with each take.
    gets: Vec<Option<usize>>,
    /// The takes in the order in which they took effect.
    went: Vec<usize>,
    /// Indices into `take_order` of the takes that could still be postponed.
    early: Vec<usize>,
}

/// Returns every put with its matching take, if any. There must be enough puts, and `takes` must be
/// sorted by deadline. A take that never returned may remain unmatched.
pub(super) fn pair(
    mut puts: Vec<Op>,
    takes: &[Op],
    busy: &Busy,
    choices: &mut Choices,
) -> Vec<(Op, Option<Op>)> {
    sort_by_number(&mut puts, &|put| put.to);
    let mut turns: Vec<(u64, Turn)> = Vec::with_capacity(2 * (puts.len() + takes.len()));
    turns.extend(puts.iter().enumerate().map(|(id, put)| (put.from, Turn::Begin(id))));
    turns.extend(takes.iter().enumerate().map(|(id, take)| (take.from, Turn::Open(id))));
    let due = puts.iter().map(|put| busy.free_from(put.to));
    turns.extend(due.enumerate().map(|(id, at)| (at, Turn::Due(id))));
    let returned = takes.iter().take_while(|take| take.to != END);
    turns.extend(returned.enumerate().map(|(id, take)| (take.to, Turn::Last(id))));
    sort_by_number(&mut turns, &|turn| turn.0);
    let mut pairing = Pairing {
        puts: &puts,
        takes,
        choices,
        begun: BTreeSet::new(),
        held: Vec::new(),
        open: BTreeSet::new(),
        gets: vec![None; takes.len()],
        went: Vec::with_capacity(takes.len()),
        early: Vec::new(),
    };
    for (_, turn) in turns {
        pairing.play(turn);
    }
    let mut pairs: Vec<(Op, Option<Op>)> = puts.iter().map(|put| (*put, None)).collect();
    for (take, put) in takes.iter().zip(pairing.gets) {
        if let Some(put) = put {
            pairs[put].1 = Some(*take);
        }
    }
    pairs
}

impl Pairing<'_> {
    fn play(&mut self, turn: Turn) {
        match turn {
            Turn::Begin(put) => _ = self.begun.insert(put),
            Turn::Open(take) => match self.held.pop() {
                Some(put) => self.go(take, put),
                None => _ = self.open.insert(take),
            },
            Turn::Due(put) if self.begun.remove(&put) => match self.open.pop_first() {
                Some(take) => self.go(take, put),
                None => self.held.push(put),
            },
            Turn::Last(take) if self.open.remove(&take) => {
                self.gets[take] = self.left_to(take).or_else(|| self.begun.pop_first());
                self.went.push(take);
            }
            Turn::Due(_) | Turn::Last(_) => {}
        }
    }

    fn go(&mut self, take: usize, put: usize) {
        self.gets[take] = Some(put);
        self.early.push(self.went.len());
        self.went.push(take);
    }

    /// Postpones an earlier take and returns its put for `take` to use. Does so only if `choices`
    /// asks for it or if no other put has started.
    fn left_to(&mut self, take: usize) -> Option<usize> {
        let Op { step, from, to: now, .. } = self.takes[take];
        self.early.retain(|&place| self.takes[self.went[place]].to > now);
        let &place = self.early.last()?;
        if let Some(&put) = self.begun.first()
            && !self.choices.waited_for.contains(&step)
        {
            self.choices.early.push((step, now, self.puts[put].to));
            return None;
        }
        self.early.pop();
        self.open.insert(self.went[place]);
        let mut left = self.gets[self.went[place]].take()?;
        // A take that has been waiting for a put longer than `take` gets the freed put and releases
        // its own.
        for &other in &self.went[place + 1..] {
            if let Some(put) = &mut self.gets[other]
                && self.takes[other].from < from.min(self.puts[*put].to)
            {
                std::mem::swap(put, &mut left);
            }
        }
        Some(left)
    }
}
