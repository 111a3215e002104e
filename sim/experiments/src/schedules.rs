//! Turns what a request did on its own into the points at which it is held or disturbed.

use crate::experiment::Schedule;
use crate::{Class, Experiment, Point, Trial};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const POINTS_MAX: usize = 20;
/// A hold before a file lock falls between two transactions of an embedded database.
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

/// What a request does when it is sent alone.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Survey {
    pub(crate) class: Class,
    /// The reads whose responses the request changes.
    pub(crate) changed: BTreeSet<String>,
    /// Calls come before file operations, and later ones first: writes follow checks.
    pub(crate) points: Vec<Point>,
    /// The file locks before the last write, later ones first. Only holds use them.
    locks: Vec<Point>,
    /// The nodes that get the request or its calls.
    pub(crate) nodes: BTreeSet<String>,
}

impl Survey {
    pub(crate) fn new(trial: &Trial, changed: BTreeSet<String>) -> Survey {
        let (mut calls, mut files, mut previous) = (Vec::new(), Vec::new(), "");
        let (mut nodes, mut locks, mut later_locks) = (BTreeSet::new(), Vec::new(), Vec::new());
        for step in &trial.steps {
            if !matches!(step.point, Some(Point::File { .. })) {
                calls.extend(step.point.clone());
                nodes.extend(Some(step.node.clone()).filter(|it| !it.is_empty()));
            } else if WRITES.contains(&step.text.as_str()) && step.text != previous {
                files.extend(step.point.clone());
                locks.append(&mut later_locks);
            } else if LOCKS.contains(&step.text.as_str()) {
                later_locks.extend(step.point.clone());
            }
            previous = &step.text;
        }
        let points = files.into_iter().chain(calls).rev().take(POINTS_MAX).collect();
        locks.reverse();
        Survey { class: trial.replies[&0].class, changed, points, locks, nodes }
    }

    /// Returns the points of holds, in the order in which they are tried.
    pub(crate) fn list_holds(&self) -> Vec<Point> {
        let (calls, writes) =
            self.points.split_at(self.points.partition_point(|it| matches!(it, Point::Call(_))));
        [calls, &self.locks[..self.locks.len().min(POINTS_MAX / 2)], writes].concat()
    }

    /// Returns the faults after the reply, and then those at each point.
    pub(crate) fn list_faults(&self, single: &Experiment, repeats: bool) -> Vec<Experiment> {
        let replies = self.nodes.iter().map(|node| Point::Reply { node: node.clone() });
        let mut all = Vec::new();
        for at in replies.chain(self.points.clone()) {
            for cuts in
                [true, false].into_iter().filter(|cuts| !cuts || matches!(at, Point::Call(_)))
            {
                let schedule = Schedule::Fault { at: at.clone(), cuts, repeats };
                all.push(Experiment { schedule, reconnects: true, ..single.clone() });
            }
        }
        all
    }
}

/// A schedule of a pair: the index of the request that goes first, and where it is held.
pub(crate) type Race = Option<(usize, Point)>;

/// Returns the simultaneous schedule, and then holds that alternate between the requests.
pub(crate) fn list_races(points: &[Vec<Point>; 2]) -> Vec<Race> {
    let holds = (0..POINTS_MAX)
        .flat_map(|index| [0, 1].map(|it| Some((it, points[it].get(index)?.clone()))));
    [None].into_iter().chain(holds.filter(Option::is_some)).collect()
}

pub(crate) fn apply_race(pair: &Experiment, race: &Race) -> Experiment {
    let mut experiment = pair.clone();
    if let Some((first, point)) = race {
        experiment.requests.rotate_left(*first);
        experiment.schedule = Schedule::Hold(point.clone());
    }
    experiment
}
