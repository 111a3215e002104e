//! What the steps of a request read and write.

use super::{Point, Step, hash, sql, traffic};
use serde::{Deserialize, Serialize};
use squall_config::programs::is_default;
use std::collections::{BTreeMap, BTreeSet};

/// How many of a request's last calls and of its last file operations are considered.
const ACCESSES_MAX: usize = 200;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Store {
    Table(String),
    /// All data of a node.
    Node(String),
}

impl Store {
    fn table(&self) -> Option<&String> {
        if let Store::Table(name) = self { Some(name) } else { None }
    }
}

/// What a step of a request reads and writes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Access {
    pub(crate) point: Point,
    /// Identifies the step in runs with other data and warmer caches, where `point` differs.
    pub(crate) key: u64,
    /// The same step as a [`Point::Shape`], if it is a decoded call.
    #[serde(default, skip_serializing_if = "is_default")]
    by_shape: Option<Point>,
    /// A statement also reads its node, which every call without tables writes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) reads: BTreeSet<Store>,
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) writes: BTreeSet<Store>,
    /// Whether the step makes writes visible to others. Outside SQL, each write does.
    #[serde(default, skip_serializing_if = "is_default")]
    pub(crate) commits: bool,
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
            access.reads.extend(usage.reads.into_iter().map(Store::Table));
            access.writes.extend(usage.writes.into_iter().map(Store::Table));
            is_opaque |= usage.is_opaque;
        }
        let node = Store::Node(step.node.clone());
        access.writes.extend(is_opaque.then(|| node.clone()));
        access.reads.extend(access.uses_data().then_some(node));
        let only_reads =
            |call: &traffic::Call| call.with_preceding().all(traffic::Call::is_known_read);
        if step.changes_no_row() || step.call.as_ref().is_some_and(only_reads) {
            access.reads.append(&mut access.writes);
        }
        access
    }

    /// Returns the point that other traffic and warmer caches are least likely to move.
    pub(crate) fn stable_point(&self) -> &Point {
        self.by_shape.as_ref().unwrap_or(&self.point)
    }

    pub(crate) fn uses_data(&self) -> bool {
        !(self.reads.is_empty() && self.writes.is_empty())
    }

    pub(crate) fn has_tables(&self) -> bool {
        self.reads.iter().chain(&self.writes).any(|store| store.table().is_some())
    }

    pub(crate) fn written_tables(&self) -> impl Iterator<Item = &String> {
        self.writes.iter().filter_map(Store::table)
    }

    /// Returns true for a write to existing data, and false for an insertion.
    pub(crate) fn locks_rows(&self) -> bool {
        !self.writes.is_disjoint(&self.reads)
    }

    /// Two insertions do not conflict, since neither reads.
    pub(crate) fn conflicts_with(&self, other: &Access) -> bool {
        !(self.writes.is_disjoint(&other.reads) && self.reads.is_disjoint(&other.writes))
    }
}

impl Step {
    /// Returns true for an undecoded send beside decoded calls to the same node. It is a part of
    /// one of those, or a frame that controls the flow, such as a `PING` of HTTP/2.
    pub(crate) fn is_framing(&self, steps: &[Step]) -> bool {
        self.call.is_none()
            && self.syscall.is_none()
            && steps.iter().any(|other| other.node == self.node && other.call.is_some())
    }
}

/// Returns each step that has a point, with that point as a [`Point::Shape`] if it has a call.
fn name_by_shape(steps: &[Step]) -> Vec<(&Step, Option<Point>)> {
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

/// Returns one access for each step that has a point, in order.
pub(crate) fn list_accesses(steps: &[Step]) -> Vec<Access> {
    let (mut accesses, mut names, mut uncommitted) = (Vec::new(), Vec::new(), BTreeSet::new());
    for (step, by_shape) in name_by_shape(steps) {
        names.push(match &by_shape {
            Some(Point::Shape { shape, .. }) => shape.clone(),
            _ => format!("{} {}", step.node, step.syscall.as_deref().unwrap_or_default()),
        });
        let point = step.point.clone().expect("the step has a point");
        let mut access = Access { by_shape, ..Access::new(step, point) };
        if step.is_framing(steps) {
            access.reads.clear();
            access.writes.clear();
        } else if step.response.as_ref().is_some_and(|response| response.is_in_transaction) {
            uncommitted.extend(access.writes.iter().cloned());
        } else {
            if step.call.as_ref().is_some_and(|call| call.is_sql() && !call.is_upkeep()) {
                access.writes.append(&mut uncommitted);
            }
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

/// Removes the accesses that no hold will use. The points in `listed` are always tried.
pub(crate) fn trim_accesses(accesses: &mut Vec<Access>, listed: &[Point]) {
    accesses.retain(|access| access.uses_data() || listed.contains(&access.point));
    let mut excess = accesses.len().saturating_sub(ACCESSES_MAX);
    accesses.retain(|access| {
        let is_kept = excess == 0 || listed.contains(&access.point);
        excess -= usize::from(!is_kept);
        is_kept
    });
}
