//! Turns the steps of a request into its holds and its places for a fault.

use super::{Access, Place, Point, Step, Survey, Transport, hash, list_accesses, trim_accesses};
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

const POINTS_MAX: usize = 20;
const BACKGROUND_CALLS_MAX: usize = 30;
/// A hold before a file lock falls between two transactions of an embedded database. SQLite takes
/// such a lock under a mutex, which then also blocks the other requests of its process. So the
/// better hold is at the write that follows, while others can still read the old data.
const LOCKS: [&str; 2] = ["fcntl", "flock"];
/// The syscalls that change a file or make it durable.
const WRITES: [&str; 13] = [
    "write",
    "writev",
    "pwrite64",
    "pwritev",
    "pwritev2",
    "fsync",
    "fdatasync",
    "msync",
    "rename",
    "renameat",
    "renameat2",
    "unlink",
    "unlinkat",
];

/// The file operations of a request, in order.
#[derive(Default)]
struct FilePoints {
    /// The first of each series of equal writes.
    writes: Vec<Point>,
    /// The locks that a write follows, and the first write after each series of those.
    locks: Vec<Point>,
    first_writes: Vec<Point>,
    /// The opens that a write follows at once. They may create or truncate the file.
    opens: Vec<Point>,
}

impl FilePoints {
    fn of_steps<'s>(steps: impl Iterator<Item = &'s Step>) -> FilePoints {
        let (mut points, mut new_locks, mut previous) = (FilePoints::default(), Vec::new(), None);
        let mut open = None;
        for step in steps {
            let syscall = step.syscall.as_deref();
            match syscall {
                Some(name) if WRITES.contains(&name) && syscall != previous => {
                    points.writes.extend(step.point.clone());
                    points.opens.extend(open);
                    if !new_locks.is_empty() {
                        points.first_writes.extend(step.point.clone());
                    }
                    points.locks.append(&mut new_locks);
                }
                Some(name) if LOCKS.contains(&name) => new_locks.extend(step.point.clone()),
                Some(_) | None => {}
            }
            previous = syscall;
            open = if syscall == Some("openat") { step.point.clone() } else { None };
        }
        points
    }
}

fn list_holds(steps: &[Step], files: &FilePoints) -> Vec<Point> {
    let calls = steps.iter().filter(|step| step.syscall.is_none()).flat_map(|step| &step.point);
    let mut holds = Vec::from_iter(calls.rev().take(POINTS_MAX).cloned());
    for points in [&files.first_writes, &files.locks, &files.opens] {
        holds.extend(points.iter().rev().take(POINTS_MAX / 2).cloned());
    }
    for point in files.writes.iter().rev().take(POINTS_MAX) {
        if !holds.contains(point) {
            holds.push(point.clone());
        }
    }
    holds
}

/// Returns true if a fault at a call can leave a part of its request undone.
fn can_tear_at(step: &Step, access: &Access, steps: &[Step]) -> bool {
    match &step.call {
        // A worker's `COMMIT` also occurs in its polls, and is thus no background step.
        Some(call) if call.is_to_database() => {
            access.commits || step.is_background && !access.writes.is_empty()
        }
        Some(_) => true,
        None => !step.is_framing(steps),
    }
}

impl Place {
    fn new(step: &Step, access: &Access, can_tear: bool) -> Place {
        let transport = match step.call.as_ref().map(|call| &*call.protocol) {
            Some("http1") => Transport::Http,
            Some("grpc") => Transport::Grpc,
            _ => Transport::Other,
        };
        Place {
            point: access.point.clone(),
            key: hash(&json!(access.stable_point()).to_string()),
            caller: step.caller.clone(),
            server: step.node.clone(),
            transport,
            is_background: step.is_background,
            can_tear,
            is_ack: step.list_acknowledged().next().is_some(),
            broker: None,
        }
    }
}

/// Marks the first place of each consumer after a delivery that it must acknowledge.
fn mark_brokers(steps: &[Step], places: &mut [Place]) {
    let mut brokers = BTreeMap::new();
    for step in steps {
        if step.delivery.as_ref().is_some_and(|delivery| delivery.awaits_ack) {
            brokers.insert(&step.node, &step.caller);
        } else if let Some(place) =
            places.iter_mut().find(|place| step.point.as_ref() == Some(&place.point))
        {
            place.broker = brokers.remove(&step.caller).cloned();
        }
    }
}

/// Keeps the places nearest to the reply. Before it, those that can tear have their own limit.
fn limit_places(places: Vec<Place>) -> Vec<Place> {
    let (mut later, earlier): (Vec<_>, Vec<_>) =
        places.into_iter().partition(|place| place.is_background);
    let mut kept: Vec<Place> = Vec::new();
    for place in earlier.into_iter().rev() {
        if kept.iter().filter(|other| other.can_tear == place.can_tear).count() < POINTS_MAX {
            kept.insert(0, place);
        }
    }
    later.truncate(BACKGROUND_CALLS_MAX);
    [kept, later].concat()
}

impl Survey {
    pub(crate) fn of_steps(steps: &[Step]) -> Survey {
        let to_database =
            |step: &&Step| step.call.as_ref().is_some_and(|call| call.is_to_database());
        let databases =
            BTreeSet::from_iter(steps.iter().filter(to_database).map(|step| &step.node));
        let all_files = FilePoints::of_steps(steps.iter());
        let files = FilePoints::of_steps(
            steps.iter().filter(|step| step.syscall.is_none() || !databases.contains(&step.node)),
        );
        let transactions = if files.locks.is_empty() {
            [&files.opens[..], &files.writes].concat()
        } else {
            files.first_writes
        };
        let (mut accesses, mut places) = (list_accesses(steps), Vec::new());
        for (step, access) in steps.iter().filter(|step| step.point.is_some()).zip(&mut accesses) {
            if step.syscall.is_some() {
                access.commits = transactions.contains(&access.point);
                if all_files.writes.contains(&access.point) {
                    places.push(Place::new(step, access, files.writes.contains(&access.point)));
                }
            } else if step.call.as_ref().is_none_or(|call| !call.is_upkeep()) {
                let can_tear = can_tear_at(step, access, steps);
                access.commits &= can_tear;
                places.push(Place::new(step, access, can_tear));
            }
        }
        mark_brokers(steps, &mut places);
        let holds = list_holds(steps, &all_files);
        trim_accesses(&mut accesses, &holds);
        let calls = steps.iter().filter(|step| step.syscall.is_none() && !step.node.is_empty());
        let nodes = calls.map(|step| step.node.clone()).collect();
        Survey { nodes, holds, accesses, places: limit_places(places), ..Survey::default() }
    }
}
