//! Orders the holds and faults of a request by the tables that its statements use.
//!
//! A race needs a statement of one request between two of the other's that it conflicts with. The
//! order discards no point, because state in memory has no statements.

use crate::search::hash;
use crate::survey::{POINTS_MAX, Survey};
use crate::{Point, Step, sql};
use serde::{Deserialize, Serialize};
use squall_config::programs::is_default;
use std::collections::{BTreeMap, BTreeSet};

/// How many of a request's last calls and of its last file operations are considered.
const ACCESSES_MAX: usize = 200;
/// Precedes the name of a node that stands for all its data.
const NODE_PREFIX: char = '@';

/// What a step of a request reads and writes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Access {
    pub(crate) point: Point,
    /// Identifies the step in runs with other data and warmer caches, where `point` differs.
    pub(crate) key: u64,
    /// The same step as a [`Point::Shape`], if it is a decoded call.
    #[serde(skip)]
    pub(crate) by_shape: Option<Point>,
    /// Tables. A statement also reads its node, which every call without tables writes.
    #[serde(default, skip_serializing_if = "is_default")]
    reads: BTreeSet<String>,
    #[serde(default, skip_serializing_if = "is_default")]
    writes: BTreeSet<String>,
    /// Whether the step makes writes visible to others.
    #[serde(default, skip_serializing_if = "is_default")]
    commits: bool,
}

impl Access {
    fn new(step: &Step, point: Point) -> Access {
        let (reads, writes) = Default::default();
        let mut access = Access { point, key: 0, by_shape: None, reads, writes, commits: false };
        if step.syscall.is_some() || step.call.as_ref().is_some_and(|call| call.is_upkeep()) {
            return access;
        }
        let statements = step.call.iter().filter(|call| call.is_sql());
        let mut is_opaque = statements.clone().next().is_none();
        for call in
            statements.flat_map(|call| call.with_preceding()).filter(|call| call.verb != "PREPARE")
        {
            let usage = sql::find_tables(&call.statement);
            access.reads.extend(usage.reads);
            access.writes.extend(usage.writes);
            is_opaque |= usage.is_opaque;
        }
        let node = format!("{NODE_PREFIX}{}", step.node);
        access.writes.extend(is_opaque.then(|| node.clone()));
        access.reads.extend(access.uses_data().then_some(node));
        access
    }

    fn uses_data(&self) -> bool {
        !(self.reads.is_empty() && self.writes.is_empty())
    }

    fn has_tables(&self) -> bool {
        self.reads.iter().chain(&self.writes).any(|name| !name.starts_with(NODE_PREFIX))
    }

    pub(crate) fn written_tables(&self) -> impl Iterator<Item = &String> {
        self.writes.iter().filter(|name| !name.starts_with(NODE_PREFIX))
    }

    /// Two insertions do not conflict, since neither reads.
    fn conflicts_with(&self, other: &Access) -> bool {
        !(self.writes.is_disjoint(&other.reads) && self.reads.is_disjoint(&other.writes))
    }
}

/// Returns each step that has a point, with that point as a [`Point::Shape`] if it has a call.
pub(crate) fn name_by_shape(steps: &[Step]) -> Vec<(&Step, Option<Point>)> {
    let (mut counts, mut named) = (BTreeMap::<String, u32>::new(), Vec::new());
    for step in steps.iter().filter(|step| step.point.is_some()) {
        let point = step.call.as_ref().map(|call| {
            let shape = call.shape();
            let count = counts.entry(shape.clone()).or_default();
            *count += 1;
            Point::Shape { shape, index: *count - 1 }
        });
        named.push((step, point));
    }
    named
}

/// Returns the accesses of a request's steps, in order.
pub(crate) fn list_accesses(steps: &[Step]) -> Vec<Access> {
    let (mut accesses, mut names, mut uncommitted) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (step, by_shape) in name_by_shape(steps) {
        names.push(match &by_shape {
            Some(Point::Shape { shape, .. }) => shape.clone(),
            _ => format!("{} {}", step.node, step.syscall.as_deref().unwrap_or_default()),
        });
        let point = step.point.clone().expect("the step has a point");
        let mut access = Access { by_shape, ..Access::new(step, point) };
        if step.response.as_ref().is_some_and(|response| response.is_in_transaction) {
            uncommitted.extend(access.writes.iter().cloned());
        } else if step.call.as_ref().is_some_and(|call| call.is_sql() && !call.is_upkeep()) {
            access.writes.append(&mut uncommitted);
            access.commits = !access.writes.is_empty();
        }
        accesses.push(access);
    }
    // A cold cache adds steps at the start, so equal steps are numbered from the end.
    let mut counts = BTreeMap::<&str, u32>::new();
    for (access, name) in accesses.iter_mut().zip(&names).rev() {
        let count = counts.entry(name).or_default();
        *count += 1;
        access.key = hash(&format!("{name} {count}"));
    }
    accesses
}

/// Removes the accesses that no hold or fault will use. The points in `listed` are always tried.
pub(crate) fn trim(accesses: &mut Vec<Access>, listed: &[Point]) {
    accesses.retain(|access| access.uses_data() || listed.contains(&access.point));
    let mut excess = accesses.len().saturating_sub(ACCESSES_MAX);
    accesses.retain(|access| {
        let is_kept = excess == 0 || listed.contains(&access.point);
        excess -= usize::from(!is_kept);
        is_kept
    });
}

/// How likely a hold is to show a race, from the most to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Promise {
    /// The other request overwrites what this one has read, before this one writes.
    StaleRead,
    /// The other request conflicts with an earlier statement, and with the held write or commit.
    BeforeWrite,
    /// The same, but the held statement only reads.
    BeforeRead,
    /// The request has no statements that squall can read.
    Unknown,
    /// The statements show no race here.
    Unlikely,
    /// Another hold is equivalent, or the step is a ping, a prepare or a `BEGIN`.
    Redundant,
}

#[derive(Clone, Copy)]
pub(crate) struct RankedHold<'a> {
    pub(crate) access: &'a Access,
    pub(crate) promise: Promise,
}

impl Survey {
    pub(crate) fn has_statements(&self) -> bool {
        self.accesses.iter().any(Access::has_tables)
    }

    /// Returns the holds of this request beside `other`, the most promising first.
    pub(crate) fn rank_holds(&self, other: &Survey) -> Vec<RankedHold<'_>> {
        let find = |point: &Point| self.accesses.iter().position(|own| own.point == *point);
        let listed = Vec::from_iter(self.list_holds().iter().filter_map(find));
        let rank = |index: usize, promise| RankedHold { access: &self.accesses[index], promise };
        if !self.has_statements() {
            return listed.into_iter().map(|index| rank(index, Promise::Unknown)).collect();
        }
        let promises = self.assess_holds(other);
        let mut holds = Vec::from_iter(listed.iter().map(|index| rank(*index, promises[*index])));
        let earlier = (0..promises.len()).rev().filter(|index| !listed.contains(index));
        let likely = earlier.filter(|index| promises[*index] < Promise::Unknown);
        holds.extend(likely.take(POINTS_MAX).map(|index| rank(index, promises[index])));
        holds.sort_by_key(|hold| hold.promise);
        holds
    }

    /// Returns the promise of a hold before each access.
    fn assess_holds(&self, other: &Survey) -> Vec<Promise> {
        let conflicts = |own: &Access| other.accesses.iter().any(|their| own.conflicts_with(their));
        let conflicting = Vec::from_iter(self.accesses.iter().map(conflicts));
        let (first, last) =
            (conflicting.iter().position(|own| *own), conflicting.iter().rposition(|own| *own));
        let (mut promises, mut follows_read) = (Vec::new(), false);
        for (index, access) in self.accesses.iter().enumerate() {
            let is_between = first.is_some_and(|first| first < index) && Some(index) <= last;
            promises.push(match (is_between, conflicting[index]) {
                _ if !matches!(access.point, Point::Call(_)) => Promise::Unlikely,
                (true, true) if access.writes.is_empty() => Promise::BeforeRead,
                (true, true) if follows_read => Promise::StaleRead,
                (true, true) => Promise::BeforeWrite,
                (false, _) if access.uses_data() => Promise::Unlikely,
                _ => Promise::Redundant,
            });
            if conflicting[index] {
                follows_read = access.writes.is_empty();
            }
        }
        promises
    }

    /// Returns the calls that commit, apart from the last. A fault after one leaves half a request.
    pub(crate) fn list_early_commits(&self) -> Vec<Point> {
        let commits = self.accesses.iter().filter(|access| access.commits).rev().skip(1);
        commits.take(POINTS_MAX).map(|access| access.point.clone()).collect()
    }
}
