//! Runs the tasks of the trial, one request at a time and without faults.

use super::calls::{DataSet, TrialCaller};
use super::links::IF_MATCH;
use super::names::trial_order;
use super::progress::{Progress, Task};
use super::read_backs::Watched;
use super::recorded::{Account, Recording, Replayed};
use super::single_use::Consumption;
use super::{Services, servers};
use crate::run::caller::Caller;
use serde_json::Value;
use squall_config::api::{Endpoint, Place, Source, to_unused};
use squall_config::programs::Config;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::path::Path;

/// How often the endpoints that have failed are tried, since later ones can create their data.
const PASSES_MAX: usize = 5;
/// How often guesses follow when the other passes have found nothing new.
const GUESSING_PASSES_MAX: usize = 4;

/// Why a trial has ended early.
#[derive(Debug)]
pub enum Stop {
    /// An operation has broken the system. The trial can continue after a new boot.
    Reboot,
    /// The caller has ended the trial.
    Cancelled,
    /// The recorded login does not work with this account.
    Login(String),
    Error(String),
}

/// Gets the number of steps that have ended, and that of all steps so far. It can end the trial.
pub type OnProgress<'a> = dyn FnMut(usize, usize) -> ControlFlow<()> + 'a;

/// Derives the operations of one scenario.
pub struct ApiTrial<'a> {
    pub(super) config: &'a Config,
    /// The scenario's `config.operations`, with only the keys that the user wrote.
    pub(super) overrides: &'a Value,
    pub(super) directory: &'a Path,
    pub(super) replayed: Option<Replayed<'a>>,
    /// The endpoints of the recordings, and then those of the descriptions.
    pub(super) endpoints: Vec<Endpoint>,
    /// The updates with an optional `If-Match`, each with that header and another name.
    pub(super) conditional_updates: Vec<Endpoint>,
    pub(super) default_server: String,
    /// The lines of the report about the choice of servers.
    pub(super) server_notes: Vec<String>,
    /// The lines of the report that the caller has added.
    pub(super) notes: Vec<String>,
    pub(super) progress: Progress,
    /// The writes that this boot's tasks were about, the latest first.
    pub(super) recent_writes: Vec<String>,
    /// The state before the current task has omitted an operation for the failure of a program.
    pub(super) before_omission: Option<Progress>,
    /// The data that consecutive reads share.
    pub(super) shared_data: Option<DataSet>,
    pub(super) watched: Option<Vec<Watched>>,
    /// The routes whose resource has stayed missing. They get no further time until they succeed.
    pub(super) awaited_in_vain: RefCell<BTreeSet<String>>,
    /// The operations whose resources have been usable at once.
    pub(super) prompt_sources: RefCell<BTreeSet<String>>,
    pub(super) consumption: RefCell<Consumption>,
    /// For the operations that were watched in a group, whether one of their reads has changed.
    pub(super) effects: BTreeMap<String, bool>,
    /// How many tasks have been left out, or `None` if the trial makes all its guesses.
    skipped_guesses: Option<usize>,
}

/// Returns a copy of an update that requires its optional `If-Match`. Two requests with one `ETag`
/// test the precondition, and two without test the update itself.
fn to_conditional(endpoint: &Endpoint) -> Option<Endpoint> {
    let mut conditional =
        Some(endpoint).filter(|own| matches!(&*own.method, "PUT" | "PATCH"))?.clone();
    let (_, header) = conditional.parameters.iter_mut().find(|(place, field)| {
        *place == Place::Header && field.name.eq_ignore_ascii_case(IF_MATCH) && !field.is_required
    })?;
    header.is_required = true;
    Some(conditional)
}

impl<'a> ApiTrial<'a> {
    /// The paths in `config` are relative to `directory`.
    pub fn new(config: &'a Config, overrides: &'a Value, directory: &'a Path) -> ApiTrial<'a> {
        ApiTrial {
            replayed: None,
            config,
            overrides,
            directory,
            endpoints: Vec::new(),
            conditional_updates: Vec::new(),
            default_server: String::new(),
            server_notes: Vec::new(),
            notes: Vec::new(),
            progress: Progress::default(),
            recent_writes: Vec::new(),
            before_omission: None,
            shared_data: None,
            watched: None,
            awaited_in_vain: RefCell::default(),
            prompt_sources: RefCell::default(),
            consumption: RefCell::default(),
            effects: BTreeMap::new(),
            skipped_guesses: None,
        }
    }

    /// Adds the operations of a recording, whose [`Recording::configure`] has given `config`.
    pub fn replay(&mut self, recording: &'a Recording, account: Account) {
        self.replayed = Some(Replayed::new(recording, account));
    }

    #[doc(hidden)]
    pub fn add_notes(&mut self, notes: &[String]) {
        self.notes.extend(notes.iter().map(|note| format!("  {note}")));
    }

    /// Adds host names that programs have looked up in vain.
    #[doc(hidden)]
    pub fn add_unresolved(&mut self, names: BTreeSet<String>) {
        self.progress.unresolved.extend(names);
    }

    /// Returns true if an endpoint's requests come from a recording.
    pub(super) fn is_recorded(&self, name: &str) -> bool {
        self.replayed.as_ref().is_some_and(|replayed| replayed.position(name).is_some())
            && !self.progress.fallbacks.contains(name)
    }

    pub fn progress(&self) -> &Progress {
        &self.progress
    }

    /// Continues an earlier trial with the same programs, descriptions and settings.
    pub fn resume(&mut self, progress: Progress) {
        self.progress = progress;
    }

    /// Leaves out the costly tasks that no verdict needs: guessed links, and setups for more work.
    pub fn skip_guesses(&mut self) {
        self.skipped_guesses = Some(0);
    }

    /// Returns true if a costly step is left to the next trial.
    pub(super) fn postpone_guess(&mut self) -> bool {
        let Some(count) = &mut self.skipped_guesses else { return false };
        *count += 1;
        true
    }

    pub fn has_skipped_guesses(&self) -> bool {
        self.skipped_guesses > Some(0)
    }

    /// Runs the remaining tasks in a system that has just booted, and at least one of them.
    pub fn run(
        &mut self,
        services: &mut dyn Services,
        on_progress: &mut OnProgress<'_>,
    ) -> Result<(), Stop> {
        let mut caller: TrialCaller<'_> = Caller::new(services, self.config);
        // The trial must notice an operation that ends the session.
        caller.renews_sessions = false;
        let caller = &mut caller;
        let loaded = self.load(caller);
        self.record_crash(caller, &Task::Reboot)?;
        loaded.map_err(Stop::Error)?;
        self.begin(caller)?;
        while let Some(task) = self.progress.tasks.pop_front() {
            self.progress.finished_tasks += 1;
            let result = self.run_task(caller, &task);
            self.remember_write(&task);
            let result = self.suspect_earlier_writes(caller, &task).and(result);
            let result = self.record_crash(caller, &task).and(result);
            let (finished, waiting) = (self.progress.finished_tasks, self.progress.tasks.len());
            if on_progress(finished, finished + waiting).is_break() && waiting > 0 {
                return Err(Stop::Cancelled);
            }
            result?;
        }
        Ok(())
    }

    /// Loads the endpoints, and finds their servers.
    fn load(&mut self, caller: &mut TrialCaller<'_>) -> Result<(), String> {
        self.endpoints.clear();
        self.recent_writes.clear();
        self.server_notes.clear();
        self.shared_data = None;
        self.watched = None;
        self.consumption.take();
        self.effects.clear();
        for entry in &self.config.api {
            let (endpoints, notes) = (&mut self.endpoints, &mut self.server_notes);
            servers::load(
                Source::new(entry),
                caller,
                self.directory,
                &self.progress.crashes,
                endpoints,
                notes,
            )?;
        }
        self.load_recording(caller)?;
        self.conditional_updates = self.endpoints.iter().filter_map(to_conditional).collect();
        for Endpoint { name, .. } in &mut self.conditional_updates {
            let is_taken = |name: &str| self.endpoints.iter().any(|own| own.name == name);
            *name = to_unused(&format!("{name}-if-match"), &is_taken);
        }
        let mut own = self.config.operations.clone();
        own.retain(|_, operation| operation.has_request());
        self.replayed.iter().for_each(|replayed| replayed.assign_steps(&mut own));
        self.default_server = servers::assign(&mut own, &self.endpoints, self.config);
        self.progress.working.extend(own);
        self.check_overrides()
    }

    /// Logs in, and plans the first pass.
    fn begin(&mut self, caller: &mut TrialCaller<'_>) -> Result<(), Stop> {
        let mut steps = self.config.session.iter().flat_map(|session| session.steps());
        let is_recorded = steps.any(|step| self.replayed.iter().any(|own| own.has_step(step)));
        if is_recorded && !self.progress.has_begun {
            // What looks like a login may create its account, and so succeed only once.
            self.log_in(caller, true)
                .and_then(|()| self.log_in(caller, true))
                .map_err(Stop::Login)?;
        } else {
            self.log_in(caller, true).map_err(Stop::Error)?;
        }
        if !self.progress.has_begun {
            self.progress.has_begun = true;
            let pending = self.list_candidates();
            let reads = pending.iter().filter(|own| own.method == "GET" && own.problem.is_none());
            let private =
                self.find_private(caller, &mut reads.map(|read| self.first_request(read)));
            let tries = Vec::from_iter(pending.iter().map(|own| Task::Try(own.name.clone())));
            self.progress.private = private;
            self.progress.tasks.extend(tries.into_iter().chain([Task::EndPass]));
        }
        Ok(())
    }

    /// Returns the endpoints that may become operations, in the order in which they are tried.
    fn list_candidates(&self) -> Vec<&Endpoint> {
        let mut all = Vec::from_iter(self.endpoints.iter().chain(&self.conditional_updates));
        all.retain(|own| !self.is_replaced(own) && !self.is_skipped(own));
        all.sort_by_cached_key(|own| (!self.is_recorded(&own.name)).then(|| trial_order(own)));
        all
    }

    pub(super) fn find_endpoint(&self, name: &str) -> Option<&Endpoint> {
        self.endpoints.iter().chain(&self.conditional_updates).find(|own| own.name == name)
    }

    fn run_task(&mut self, caller: &mut TrialCaller<'_>, task: &Task) -> Result<(), Stop> {
        if matches!(task, Task::Guess(_) | Task::TryAfterSiblings(_)) && self.postpone_guess() {
            return Ok(());
        }
        let endpoint = task.operation().and_then(|name| self.find_endpoint(name)).cloned();
        let is_read = match task {
            Task::Try(_) => endpoint.as_ref().is_some_and(|own| own.method == "GET"),
            Task::CheckDamage(name) => {
                self.progress.working.get(name).is_some_and(|own| own.is_get())
            }
            _ => false,
        };
        if !is_read {
            self.shared_data = None;
            caller.forget_data();
        }
        match (task, &endpoint) {
            (Task::Try(_), Some(endpoint)) => return self.try_endpoint(caller, endpoint),
            (Task::TryAfterOthers(_), Some(own)) => return self.try_after_others(caller, own),
            (Task::TryAlone(_), Some(endpoint)) => return self.try_alone(caller, endpoint),
            (Task::RepeatSuspects(names), _) => return self.repeat_suspects(caller, names),
            (Task::TestSuspect(name), _) => return self.test_suspect(caller, name),
            (Task::Guess(_), Some(endpoint)) => return self.guess(caller, endpoint),
            (Task::FindTransitions(_), Some(write)) => return self.find_transitions(caller, write),
            (Task::TryAfterSiblings(_), Some(write)) => {
                return self.try_after_siblings(caller, write);
            }
            (Task::Reboot, _) => return Err(Stop::Reboot),
            (Task::RepeatStep(step), _) => return self.repeat_step(caller, step),
            (Task::CheckDamage(name), _) => return self.check_for_damage(caller, name),
            (Task::FindBodies(_), Some(endpoint)) => return self.find_bodies(caller, endpoint),
            (Task::Classify(_), Some(endpoint)) => self.classify(caller, endpoint),
            (Task::FindWritingReads, _) => self.find_writing_reads(caller),
            (Task::LearnSuccess, _) => return self.learn_success(caller),
            (Task::EndPass, _) => self.end_pass(),
            (Task::BeginChecks, _) => self.begin_checks(caller),
            (Task::EndChecks, _) => self.end_checks(),
            (_, None) => {}
        }
        Ok(())
    }

    fn end_pass(&mut self) {
        let count = self.progress.working.len();
        let has_learned = self.progress.passes == 0 || count > self.progress.working_before_pass;
        self.progress.passes += 1;
        self.progress.working_before_pass = count;
        let mut tasks = Vec::new();
        let guessing = &self.progress.guessing_passes;
        // A pass of guesses, and the one that uses its results, do not count.
        if has_learned && self.progress.passes < PASSES_MAX + 2 * guessing.len() {
            let mut open = self.list_candidates();
            open.retain(|endpoint| endpoint.problem.is_none() && self.is_open(endpoint));
            tasks.extend(open.iter().map(|own| Task::Try(own.name.clone())));
            tasks.extend(open.iter().map(|own| Task::TryAfterOthers(own.name.clone())));
            tasks.push(Task::EndPass);
        } else if guessing.last() < Some(&count) && guessing.len() < GUESSING_PASSES_MAX {
            self.progress.guessing_passes.push(count);
            for endpoint in self.list_candidates() {
                if endpoint.problem.is_some() {
                    continue;
                }
                // An earlier guess of this pass may have given the endpoint a likely link.
                if self.is_open(endpoint) {
                    tasks.push(Task::Try(endpoint.name.clone()));
                }
                tasks.push(Task::Guess(endpoint.name.clone()));
            }
            tasks.push(Task::EndPass);
        } else if let names @ [_, ..] = &self.fall_back_on_descriptions()[..] {
            self.progress.passes = 0;
            self.progress.guessing_passes.clear();
            tasks.extend(names.iter().cloned().map(Task::Try));
            tasks.push(Task::EndPass);
        } else {
            tasks = self.plan_repetitions();
            tasks.push(Task::BeginChecks);
        }
        self.progress.tasks.extend(tasks);
    }

    fn begin_checks(&mut self, caller: &mut TrialCaller<'_>) {
        self.progress.is_checking = true;
        self.omit_logs(caller);
        self.add_read_backs(caller);
        if self.progress.private.is_none() {
            let working = self.progress.working.values();
            let repeatable = working.filter(|own| own.derived && own.fails.is_empty());
            self.progress.private = self.find_private(caller, &mut repeatable.cloned());
        }
        let mut derived =
            Vec::from_iter(self.progress.working.iter().filter(|(_, own)| own.derived));
        derived.sort_by_key(|(_, operation)| !operation.is_get());
        let checks = derived.into_iter().map(|(name, _)| Task::CheckDamage(name.clone()));
        self.progress.tasks.extend(checks.chain([Task::EndChecks]));
    }

    fn end_checks(&mut self) {
        for name in std::mem::take(&mut self.progress.auxiliary) {
            self.progress.omitted.remove(&name);
            if !self.progress.is_needed(&name) {
                self.progress.working.remove(&name);
            }
        }
        let Progress { working, tasks, .. } = &mut self.progress;
        tasks.push_back(Task::LearnSuccess);
        let others = working.iter().filter(|(_, own)| own.derived && !own.is_get());
        tasks.extend(others.clone().map(|(name, _)| Task::FindBodies(name.clone())));
        tasks.extend(others.map(|(name, _)| Task::Classify(name.clone())));
        tasks.push_back(Task::FindWritingReads);
        self.plan_siblings();
    }

    pub fn list_harmful(&self) -> Vec<&str> {
        self.progress.harmful.keys().map(String::as_str).collect()
    }

    pub fn count_working(&self) -> usize {
        self.progress.working.len()
    }

    /// Returns true if a hand-written operation has the endpoint's name or its request.
    pub(super) fn is_replaced(&self, endpoint: &Endpoint) -> bool {
        let recorded = self.replayed.as_ref().filter(|_| self.is_recorded(&endpoint.name));
        self.config.operations.iter().any(|(name, own)| {
            // A recording still reads the page that gives the login its token, and all operations
            // of GraphQL have one path.
            let is_distinct = recorded.is_some_and(|recorded| {
                self.config.is_session_step(name) || recorded.is_graphql(&endpoint.name)
            });
            let has_line = own.line() == endpoint.line() && !is_distinct;
            own.has_request() && (*name == endpoint.name || has_line)
        })
    }

    pub(super) fn is_skipped(&self, endpoint: &Endpoint) -> bool {
        self.overrides[&endpoint.name]["skip"] == true
    }
}
