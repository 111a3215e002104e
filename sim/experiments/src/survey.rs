//! Sends a request alone, to find the reads that it changes and the points at which it can be held
//! or disturbed.

use crate::background::DownstreamCall;
use crate::conflicts::{self, Access};
use crate::judge::Judge;
use crate::kinds::{Name, Schedule};
use crate::operations::is_write;
use crate::planning::{Entry, Planning, Stage};
use crate::references::Variation;
use crate::{Class, Point, Step, Trial, Verdict, requests};
use serde::{Deserialize, Serialize};
use squall_engine::subject::PlanError;
use std::collections::BTreeSet;

pub(crate) const NAME: Name = Name { key: "surveys", noun: "single request" };
pub(crate) const POINTS_MAX: usize = 20;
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

/// What a request does when it is sent alone.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Survey {
    pub(crate) class: Class,
    /// The reads whose responses the request changes.
    pub(crate) changed: BTreeSet<String>,
    /// Calls come before file operations, and later ones first: writes follow checks.
    pub(crate) points: Vec<Point>,
    /// The first write after each file lock, and then the locks before the last write, later ones
    /// first. Only holds use them.
    pub(crate) locks: Vec<Point>,
    /// The nodes that get the request or its calls.
    pub(crate) nodes: BTreeSet<String>,
    /// What the steps read and write, in their order.
    pub(crate) accesses: Vec<Access>,
    pub(crate) has_go_server: bool,
    /// The only result of a background survey, besides the class.
    pub(crate) calls: Vec<DownstreamCall>,
}

/// Lists the surveys of an operation: its valid requests, and one that is likely to be rejected.
pub(crate) fn list(planning: &Planning<'_>, name: &str) -> Vec<Entry> {
    let operation = &planning.config.operations[name];
    let reads =
        if is_write(&planning.config, name) { planning.list_all_reads() } else { Vec::new() };
    let to_entry = |request, reads| {
        let experiment = planning.new_experiment(vec![request], Schedule::Survey, reads);
        Entry::new(Stage::Survey, 0, experiment)
    };
    let valid = requests::list_valid(name, operation).into_iter();
    let mut entries = Vec::from_iter(valid.map(|request| to_entry(request, reads.clone())));
    let invalid = requests::make_invalid(name, operation);
    entries.extend(invalid.map(|request| to_entry(request, Vec::new())));
    entries
}

/// Adds the result of a survey's trial to its verdict.
pub(crate) fn evaluate(
    judge: &mut Judge<'_>,
    trial: &Trial,
    verdict: &mut Verdict,
) -> Result<(), PlanError> {
    let (reply, mut changed) = (&trial.replies[&0], BTreeSet::new());
    if judge.experiment.requests[0].succeeds && !reply.is_success() {
        let (request, status) = (&reply.request, reply.describe_status());
        verdict.undecided = Some(format!("`{request}` now gets {status} on its own"));
    }
    if reply.is_success() && !trial.state.is_empty() {
        judge.learn(&[], &Variation::Later)?;
        changed = judge.list_changed(trial)?;
    }
    if trial.go_server.is_some_and(|server| !server.has_race_detector) {
        let kind = judge.config.server_kind(&judge.experiment.requests[0].operation);
        let note =
            format!("build `{kind}` with `go build -race` to also find the races that use no lock");
        verdict.comparison.notes.push(note);
    }
    let (class, has_go_server) = (reply.class, trial.go_server.is_some());
    let survey = Survey { class, changed, has_go_server, ..Survey::of_steps(&trial.steps) };
    verdict.result.survey = Some(survey);
    Ok(())
}

impl Survey {
    pub(crate) fn of_steps(steps: &[Step]) -> Survey {
        let (mut calls, mut writes, mut nodes) = (Vec::new(), Vec::new(), BTreeSet::new());
        let (mut locks, mut later_locks, mut previous) = (Vec::new(), Vec::new(), None);
        let mut first_writes = Vec::new();
        for step in steps {
            let syscall = step.syscall.as_deref();
            match syscall {
                None => {
                    calls.extend(step.point.clone());
                    if !step.node.is_empty() {
                        nodes.insert(step.node.clone());
                    }
                }
                Some(name) if WRITES.contains(&name) && syscall != previous => {
                    writes.extend(step.point.clone());
                    if !later_locks.is_empty() {
                        first_writes.extend(step.point.clone());
                    }
                    locks.append(&mut later_locks);
                }
                Some(name) if LOCKS.contains(&name) => later_locks.extend(step.point.clone()),
                Some(_) => {}
            }
            previous = syscall;
        }
        let points = writes.into_iter().chain(calls).rev().take(POINTS_MAX).collect();
        let latest = |all: Vec<Point>| all.into_iter().rev().take(POINTS_MAX / 2);
        let locks = latest(first_writes).chain(latest(locks)).collect();
        let mut survey = Survey { points, locks, nodes, ..Survey::default() };
        let mut accesses = conflicts::list_accesses(steps);
        conflicts::trim(&mut accesses, &survey.list_holds());
        survey.accesses = accesses;
        survey
    }

    pub(crate) fn writes_tables(&self) -> bool {
        self.accesses.iter().any(|access| access.written_tables().next().is_some())
    }

    /// Returns true if a read or a statement shows that the request changes data.
    pub(crate) fn has_effect(&self) -> bool {
        !self.changed.is_empty() || self.class == Class::Succeeded && self.writes_tables()
    }

    /// Returns the points of holds, in the order in which they are tried.
    pub(crate) fn list_holds(&self) -> Vec<Point> {
        let call_count = self.points.partition_point(|point| matches!(point, Point::Call(_)));
        let (calls, writes) = self.points.split_at(call_count);
        let other_writes = writes.iter().filter(|point| !self.locks.contains(point));
        calls.iter().chain(&self.locks).chain(other_writes).cloned().collect()
    }
}
