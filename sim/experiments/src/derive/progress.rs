//! What a trial has learned and what it has yet to do. With this, it continues after a new boot.

use super::links::Established;
use super::producers::{Links, Producer};
use super::recorded::Attempt;
use crate::data::TrialCrash;
use serde::{Deserialize, Serialize};
use squall_config::programs::{Declaration, Declarations, SuccessMark};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// A step of the trial. Most are about one operation.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) enum Task {
    /// Looks for a request that succeeds.
    Try(String),
    /// Tries a failing operation after other writes.
    TryAfterOthers(String),
    /// Tries the links and the bodies that nothing suggests.
    Guess(String),
    /// Creates a second account or resource, as this step of the session's setup does.
    RepeatStep(String),
    /// Begins a new boot, without the data that the trial has left.
    Reboot,
    /// Checks that a recorded write succeeds after only its setup.
    TryAlone(String),
    /// Plans the checks of the working operations.
    BeginChecks,
    /// Plans another pass over the failing operations, or else ends the passes.
    EndPass,
    CheckDamage(String),
    /// Plans the remaining tasks, for the operations that do no damage.
    EndChecks,
    LearnSuccess,
    FindBodies(String),
    /// Tests whether an operation other than a `GET` only reads.
    Classify(String),
    FindWritingReads,
    /// Tries the other values of a write's enums, also after each other.
    FindTransitions(String),
    TryAfterSiblings(String),
    /// Repeats the writes that have preceded the failure of a program. The latest is listed first.
    RepeatSuspects(Vec<String>),
    TestSuspect(String),
}

impl Task {
    pub(super) fn operation(&self) -> Option<&str> {
        match self {
            Task::Try(name)
            | Task::TryAfterOthers(name)
            | Task::Guess(name)
            | Task::FindTransitions(name)
            | Task::TryAfterSiblings(name)
            | Task::TryAlone(name)
            | Task::CheckDamage(name)
            | Task::FindBodies(name)
            | Task::TestSuspect(name)
            | Task::Classify(name) => Some(name),
            _ => None,
        }
    }
}

/// An endpoint that the workload leaves out.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Omission {
    pub(super) declaration: Declaration,
    pub(super) reason: String,
    pub(super) has_succeeded: bool,
    /// The request that got furthest, as it was sent.
    pub(super) request: String,
    pub(super) status: u16,
    /// Identifies the reason, apart from the values in it.
    pub(super) signature: String,
    /// The argument that the response is about.
    pub(super) field: Option<String>,
    /// The failing operation that has given an id in the recording.
    #[serde(default)]
    pub(super) blocked_by: Option<String>,
    /// The writes after which the operation has been tried.
    pub(super) tried_steps: BTreeSet<String>,
}

/// The state of a trial.
#[derive(Clone, Default, Serialize, Deserialize)]
pub struct Progress {
    pub(super) has_begun: bool,
    pub(super) tasks: VecDeque<Task>,
    pub(super) finished_tasks: usize,
    pub(super) passes: usize,
    /// The number of working operations when the current pass began.
    pub(super) working_before_pass: usize,
    /// Whether the passes have ended.
    pub(super) is_checking: bool,
    /// The hand-written operations, and the derived ones that have succeeded.
    pub(super) working: Declarations,
    pub(super) omitted: BTreeMap<String, Omission>,
    /// The operations that have broken the system or the session.
    pub(super) harmful: BTreeMap<String, Omission>,
    /// The operations that are kept only if another one needs them: those that repeat a step of
    /// the session's setup, and the lookups of rows.
    pub(super) auxiliary: BTreeSet<String>,
    pub(super) producers: Vec<Producer>,
    pub(super) established: Established,
    /// For each operation, a hash of the links that its latest try could use.
    pub(super) tried_links: BTreeMap<String, u64>,
    /// An operation that succeeds only within a session, and so shows whether that is alive.
    pub(super) private: Option<Declaration>,
    /// The operations for which the system was booted again, because their setup had failed.
    pub(super) rebooted_for: BTreeSet<String>,
    /// The creations that got a second search, because they had stopped working.
    #[serde(default)]
    pub(super) repaired: BTreeSet<String>,
    /// How each recorded operation is sent.
    #[serde(default)]
    pub(super) attempts: BTreeMap<String, Attempt>,
    #[serde(default)]
    pub(super) success: Option<SuccessMark>,
    #[serde(default)]
    pub(super) crashes: Vec<TrialCrash>,
    /// For each pass of guesses, the number of working operations when it began.
    #[serde(default)]
    pub(super) guessing_passes: Vec<usize>,
    /// For each operation, a hash of its latest guesses.
    #[serde(default)]
    pub(super) tried_guesses: BTreeMap<String, u64>,
    /// For each operation, the guesses that its responses have confirmed.
    #[serde(default)]
    pub(super) guessed_links: BTreeMap<String, Links>,
    /// The endpoint of each operation that sends a further value of a state.
    #[serde(default)]
    pub(super) transitions: BTreeMap<String, String>,
    /// For a write, the step of its setup after which it causes more work.
    #[serde(default)]
    pub(super) siblings: BTreeMap<String, String>,
    /// The routes that use their description, because their recorded request has never succeeded.
    #[serde(default)]
    pub(super) fallbacks: BTreeSet<String>,
    /// For each pointer of the reads' responses, whether its value has changed in each repetition.
    #[serde(default)]
    pub(super) volatile: BTreeMap<String, bool>,
    /// The host names that programs have looked up in vain.
    #[serde(default)]
    pub(super) unresolved: BTreeSet<String>,
    /// For each write that succeeds once per boot, the failure of its repetition.
    #[serde(default)]
    pub(super) single_use: BTreeMap<String, Omission>,
    /// The state to return to, if an earlier write turns out to have caused the latest failure.
    #[serde(default)]
    pub(super) rollback: Option<Box<Progress>>,
}

impl Progress {
    pub(super) fn producer(&self, name: &str) -> Option<&Producer> {
        self.producers.iter().find(|producer| producer.name == name)
    }

    /// Plans a task again, and forgets what it has tried.
    pub(super) fn repeat(&mut self, task: &Task) {
        if let Some(name) = task.operation() {
            self.tried_links.remove(name);
            self.tried_guesses.remove(name);
            if let Some(omission) = self.omitted.get_mut(name) {
                omission.tried_steps.clear();
            }
        }
        if *task == Task::BeginChecks {
            self.tasks.clear();
        }
        self.tasks.push_front(task.clone());
    }

    /// Adds a producer, or replaces the one with its name.
    pub(super) fn add_producer(&mut self, producer: Producer) {
        match self.producers.iter_mut().find(|own| own.name == producer.name) {
            Some(own) => *own = producer,
            None => self.producers.push(producer),
        }
    }

    /// Returns true if a working operation needs this one.
    pub(super) fn is_needed(&self, name: &str) -> bool {
        self.working.values().any(|user| user.prerequisites().any(|own| own == name))
    }

    /// Omits a derived operation that has succeeded, and those that need it.
    pub(super) fn omit(&mut self, name: &str, reason: &str) {
        let Some(declaration) = self.working.remove(name) else { return };
        let (reason, has_succeeded) = (reason.to_string(), true);
        let omission = Omission { declaration, reason, has_succeeded, ..Omission::default() };
        self.omitted.insert(name.to_string(), omission);
        self.producers.retain(|producer| producer.name != name);
        self.single_use.remove(name);
        let mut users = Vec::new();
        for (user, declaration) in self.working.iter_mut().filter(|(_, own)| own.derived) {
            if declaration.read_back.take_if(|reader| reader == name).is_some() {
                declaration.expect.clear();
            }
            if declaration.reads() {
                declaration.setup.retain(|step| step != name);
            }
            if declaration.prerequisites().any(|source| source == name) {
                users.push(user.clone());
            }
        }
        for user in users {
            self.omit(&user, &format!("needs `{name}`"));
        }
    }
}
