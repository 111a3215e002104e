//! Performs an experiment: the setup, the requests on their schedule, the wait and the reads.

use crate::caller::{Caller, SESSION};
use crate::experiment::{Group, Request};
use crate::kinds::{Role, Schedule};
use crate::operations::{is_read, list_targets};
use crate::recovery::{Extension, LONG_WAIT, Later};
use crate::references::Variation;
use crate::requests::find_swappable;
use crate::trial::{ACCEPTED, Key, State, TOO_MANY_REQUESTS};
use crate::{
    Action, Call, CallRecord, Experiment, Masks, Point, Reply, Step, System, Trial, Watch,
};
use crate::{background, hangs, pages, replicas};
use squall_config::programs::Config;
use squall_engine::ids::Time;
use squall_engine::units::Span;

pub(crate) const DEFAULT_WAIT: Span = Span::secs(3);
/// The longest hold. It must be shorter than ordinary leases and lock timeouts.
pub(crate) const HOLD: Span = Span::millis(250);
/// How often a call is repeated after a fault, which may have left dead connections in a pool.
const RETRIES: u32 = 3;
/// Bounds the wait for a node to be ready. The node's own limit normally ends the run first.
const START_MAX: Span = Span::secs(600);
/// The numbers from which the unique values of the requests and of a repetition begin.
pub(crate) const REQUEST_NUMBERS: u64 = 500;
pub(crate) const REPETITION_NUMBERS: u64 = 1_000;
/// The [`Request::values`] of the write that is repeated at the end. No other request has them.
pub(crate) const REPEATED_VALUES: u8 = 2;

/// What a run does after its workload.
pub struct Task {
    pub config: Config,
    pub experiment: Option<Experiment>,
    /// The result of [`crate::learn_replica_fields`], if replicas are to be compared.
    pub replica_fields: Option<Masks>,
    pub keys: u32,
    pub recovers_within: Span,
}

/// What has happened while the requests of an experiment ran.
pub(crate) struct Performance {
    /// The reply to each call.
    pub(crate) replies: Vec<Reply>,
    /// The node at which the experiment's point was reached.
    pub(crate) reached: Option<String>,
    pub(crate) steps: Vec<Step>,
}

pub(crate) type ScriptCaller<'a> = Caller<'a, dyn System + 'a>;

impl ScriptCaller<'_> {
    /// Sends calls one at a time, and records their steps.
    pub(crate) fn send_in_turn(&mut self, calls: &[Call], watch: Watch) -> Performance {
        self.system.watch(watch);
        let replies = calls.iter().map(|call| self.send(call)).collect();
        Performance { replies, reached: None, steps: self.system.take_steps() }
    }

    /// Sends a call, and runs until it reaches the watched point, or until it and any work that the
    /// watch follows have ended. Returns the node at that point.
    pub(crate) fn send_until(&mut self, call: &Call, watch: Watch) -> Option<String> {
        let (system, point, follows) = (&mut *self.system, watch.point.clone(), watch.follows);
        system.watch(watch);
        system.send(call);
        while system.is_busy(call.client) && system.reached().is_none() && system.step(Time::MAX) {}
        if follows && matches!(point, None | Some(Point::Shape { .. })) {
            let limit = background::follow_time(self.config);
            self.wait_while(limit, &|system| system.reached().is_none());
        }
        let system = &mut *self.system;
        let node = match point {
            Some(Point::Reply { node }) => Some(node),
            Some(Point::Call(_) | Point::Shape { .. } | Point::File { .. }) | None => {
                system.reached()
            }
        };
        if node.is_none() {
            system.apply(Action::Release);
        }
        node
    }

    /// Waits until all nodes are ready after a fault. Later calls are retried after server errors.
    pub(crate) fn recover(&mut self) {
        self.wait_while(START_MAX, &|system| system.is_starting());
        self.retries = RETRIES;
    }
}

pub fn run_script(task: &Task, system: &mut dyn System) -> Trial {
    let records = system.workload_calls();
    let mut caller: ScriptCaller<'_> = Caller::new(system, &task.config);
    caller.records = records;
    caller.keys = task.keys;
    caller.is_revised = task.experiment.as_ref().is_some_and(Experiment::is_revised);
    let mut trial = Trial::default();
    if let Some(experiment) = &task.experiment {
        let extra = if experiment.reads_late { task.recovers_within } else { Span::ZERO };
        let wait = task.config.compare.wait.unwrap_or(DEFAULT_WAIT) + extra;
        let recovers_within = task.recovers_within;
        let mut script = Script { caller: &mut caller, experiment, wait, recovers_within };
        trial.setup_error = script.run(&mut trial).err();
        let server = experiment.requests.first().map(|own| task.config.server_kind(&own.operation));
        trial.go_server = server.and_then(|kind| caller.system.find_go_server(kind));
    }
    if let Some(masks) = &task.replica_fields {
        trial.replicas = replicas::compare(&mut caller, masks, task.recovers_within);
    }
    Trial { arguments: caller.arguments, ..trial }
}

pub(crate) struct Script<'a, 'c> {
    pub(crate) caller: &'a mut ScriptCaller<'c>,
    pub(crate) experiment: &'a Experiment,
    /// The time between the requests and the reads.
    pub(crate) wait: Span,
    recovers_within: Span,
}

impl Script<'_, '_> {
    fn run(&mut self, trial: &mut Trial) -> Result<(), String> {
        let variation = match self.experiment.schedule.role() {
            Role::Reference(variation) => variation,
            Role::Standalone(kind) => return kind.run(self, trial),
            Role::Survey | Role::Background | Role::Locks | Role::Experiment(_) => {
                return self.run_round(trial);
            }
        };
        if let Variation::Restarted(node) = variation {
            self.caller.system.apply(Action::Restart(node));
            self.caller.recover();
        }
        self.run_round(trial)?;
        if *variation == Variation::Twice {
            let mut second = Trial::default();
            self.caller.keys += 1;
            self.run_round(&mut second)?;
            trial.other_states.push(second.state);
            trial.extended_tables = Some(second.tables);
        } else if *variation == Variation::Replicas {
            self.caller.wait(self.wait);
            trial.other_states = replicas::read_all(self.caller);
        }
        Ok(())
    }

    /// Creates new data, and returns the calls of a group. Earlier data is no longer read.
    pub(crate) fn prepare_group(&mut self, group: &Group) -> Result<Vec<Call>, Box<Reply>> {
        self.caller.keys += 1;
        self.caller.records.retain(|record| record.label.is_empty());
        self.prepare(&group.setup, &group.requests, &mut Trial::default())
    }

    fn prepare(
        &mut self,
        setup: &[String],
        requests: &[Request],
        trial: &mut Trial,
    ) -> Result<Vec<Call>, Box<Reply>> {
        self.set_up(setup, trial)?;
        let calls = requests.iter().map(|request| self.to_call(request.clone()));
        calls.collect::<Result<_, _>>().map_err(|problem| Reply::unsent(problem).into())
    }

    /// Sends the only request of a group. Returns its reply, or that of a failed setup.
    pub(crate) fn send_group(&mut self, group: &Group) -> Reply {
        match self.prepare_group(group) {
            Ok(calls) => self.caller.send(&calls[0]),
            Err(reply) => *reply,
        }
    }

    /// Sends valid requests after an experiment, to see whether the service still works.
    pub(crate) fn send_later_groups(&mut self, groups: &[Group], trial: &mut Trial) {
        for (index, group) in groups.iter().enumerate() {
            let operation = &group.requests[0].operation;
            self.send_later(index, operation, &mut |script| script.send_group(group), trial);
        }
    }

    /// Adds a [`Later`] request to the trial. If the run is extended for it, waits for its success.
    fn send_later(
        &mut self,
        index: usize,
        operation: &str,
        send: &mut dyn FnMut(&mut Self) -> Reply,
        trial: &mut Trial,
    ) {
        trial.later.push(Later { operation: operation.to_string(), reply: self.insist(send) });
        if self.experiment.extension == Some(Extension::Request(index)) {
            trial.delay = self
                .wait_for_recovery(LONG_WAIT, &mut |script, _| script.insist(send).is_success());
        }
    }

    fn first_number(&self) -> u64 {
        u64::from(self.caller.keys) * REPETITION_NUMBERS
    }

    /// Returns true if the run has a fault or is the reference of one, under the current rules.
    fn has_fault_rules(&self) -> bool {
        self.experiment.reconnects && self.experiment.is_revised()
    }

    fn perform(&mut self, calls: &[Call]) -> Performance {
        let follow_time = background::follow_time(self.caller.config);
        if self.experiment.settles && !self.experiment.setup.is_empty() {
            self.caller.wait(follow_time);
        }
        self.caller.retries = 0;
        let follow = Watch { follows: true, ..Watch::default() };
        match self.experiment.schedule.role() {
            role @ (Role::Survey | Role::Locks) => {
                let has_locks = matches!(role, Role::Locks);
                self.caller
                    .send_in_turn(calls, Watch { lists_files: true, has_locks, ..Watch::default() })
            }
            Role::Background => {
                self.caller.send_until(&calls[0], follow);
                let replies = vec![self.caller.finish(calls[0].client)];
                Performance { replies, reached: None, steps: self.caller.system.take_steps() }
            }
            Role::Reference(variation) => {
                if self.has_fault_rules() {
                    self.caller.system.watch(follow);
                }
                variation.perform(self.caller, calls)
            }
            Role::Experiment(kind) => kind.perform(self.caller, calls),
            Role::Standalone(_) => unreachable!("a standalone kind has its own script"),
        }
    }

    fn run_round(&mut self, trial: &mut Trial) -> Result<(), String> {
        let Experiment { setup, requests, schedule, .. } = self.experiment;
        let calls =
            self.prepare(setup, requests, trial).map_err(|reply| reply.describe_failure())?;
        let Performance { replies, reached, steps } = self.perform(&calls);
        if self.has_fault_rules() || *schedule == Schedule::Reference(Variation::Idle) {
            background::count_calls(&steps, &mut trial.calls);
        }
        trial.reached = reached;
        if !matches!(schedule, Schedule::Reference(_)) {
            trial.steps = steps;
        }
        for (call, reply) in calls.into_iter().zip(replies) {
            let label = format!("request {}", self.first_number() + u64::from(call.client));
            self.record_request(call, reply, label, trial);
        }
        if self.experiment.locates {
            return Ok(());
        } else if matches!(schedule, Schedule::Reference(Variation::Unfinished(_))) {
            self.read(&mut trial.state, false);
            return Ok(());
        }
        if !self.experiment.reads.is_empty() {
            self.observe(trial);
        }
        if let Some(Extension::Reads(limit)) = self.experiment.extension {
            trial.delay = self.wait_for_recovery(limit, &mut |script, time| {
                let mut state = State::new();
                script.read_and_finish(&mut state);
                trial.later_states.push((time, state));
                false
            });
        } else if let Some(write) = self.choose_repeated_write() {
            let call = self.to_call(Request { values: REPEATED_VALUES, ..write })?;
            if self.has_fault_rules() {
                self.send_later(0, &call.operation, &mut |script| script.caller.send(&call), trial);
            } else {
                trial.hang = hangs::probe(self.caller, &call, self.recovers_within);
            }
        }
        Ok(())
    }

    fn to_call(&self, request: Request) -> Result<Call, String> {
        let Request { operation, client, replica, values, args, body, swaps, .. } = request;
        let number = self.first_number() + REQUEST_NUMBERS + u64::from(values);
        let call = self.caller.new_call(&operation, number);
        let mut call = self.caller.fill(Call { client, replica, args, body, ..call }, 0)?;
        if swaps && let Some([first, second]) = find_swappable(call.declaration(self.caller.config))
        {
            let (first, second) = (first.clone(), second.clone());
            let value = call.args[&first].take();
            call.args[&first] = std::mem::replace(&mut call.args[&second], value);
        }
        Ok(call)
    }

    /// Returns the write of the highest client, if this run ends by repeating one.
    fn choose_repeated_write(&self) -> Option<Request> {
        let is_wanted = match self.experiment.schedule.role() {
            Role::Survey | Role::Background | Role::Locks | Role::Standalone(_) => false,
            Role::Reference(Variation::Plain) => self.has_fault_rules(),
            Role::Reference(variation) => *variation == Variation::RepeatedWrite,
            Role::Experiment(_) => self.experiment.is_revised(),
        };
        if !is_wanted || self.recovers_within == Span::ZERO {
            return None;
        }
        let requests = self.experiment.requests.iter();
        let writes = requests.filter(|own| !is_read(self.caller.config, &own.operation));
        writes.max_by_key(|write| write.client).cloned()
    }

    /// Returns true if the data of a call, and all data that it belongs to, must survive a fault.
    fn is_durable(&self, record: &CallRecord) -> bool {
        let ancestors = record.call.ancestors.iter().map(|index| &self.caller.records[*index]);
        self.experiment.is_revised()
            && !is_read(self.caller.config, &record.call.operation)
            && ancestors.chain([record]).all(|CallRecord { call, reply, .. }| {
                reply.status != ACCEPTED && !self.experiment.volatile.contains(&call.operation)
            })
    }

    fn set_up(&mut self, setup: &[String], trial: &mut Trial) -> Result<(), Box<Reply>> {
        self.caller.log_in(SESSION)?;
        for (number, name) in (self.first_number()..).zip(setup) {
            // A request that needs the result of a failed read fails when it is filled in. Other
            // reads only give ids to the final ones.
            let operation = &self.caller.config.operations[name];
            let is_optional =
                self.experiment.is_revised() && operation.derived && operation.reads();
            let call = match self.caller.fill(self.caller.new_call(name, number), 0) {
                Err(_) if is_optional => continue,
                call => call.map_err(Reply::unsent)?,
            };
            let reply = self.caller.send(&call);
            if !reply.is_success() && !is_optional {
                return Err(reply.into());
            }
            if reply.status == ACCEPTED && self.experiment.is_revised() {
                self.caller.wait(self.caller.config.compare.wait.unwrap_or(DEFAULT_WAIT));
            }
            self.caller.record(call, &reply, format!("setup {number}"));
            let record = self.caller.records.last().filter(|record| self.is_durable(record));
            trial.durable_setup.extend(record.cloned());
        }
        Ok(())
    }

    fn record_request(&mut self, call: Call, reply: Reply, label: String, trial: &mut Trial) {
        let (config, operation) = (self.caller.config, &call.operation);
        if trial.addressed.is_empty() {
            let targets = list_targets(config, operation);
            for record in call.ancestors.iter().map(|index| &self.caller.records[*index]) {
                if targets.contains(&record.call.operation.as_str()) {
                    trial.addressed.push(record.label.clone());
                }
            }
            trial.addressed.push(label.clone());
        }
        // Without an HTTP status, only its result says whether a conditional write applied.
        if reply.is_success()
            && reply.status == 0
            && !self.experiment.reconnects
            && !is_read(config, operation)
        {
            let (operation, resource) = (operation.clone(), label.clone());
            trial.state.insert(Key { operation, resource, ..Key::default() }, reply.clone());
        }
        trial.replies.insert(call.client, reply.clone());
        self.caller.record(call, &reply, label);
    }

    /// Returns true if a comparison needs the rows of this run.
    fn reads_rows(&self) -> bool {
        let Experiment { schedule, requests, reconnects, .. } = self.experiment;
        self.experiment.is_revised()
            && *schedule != Schedule::Survey
            && (*reconnects || !requests.is_empty())
    }

    fn observe(&mut self, trial: &mut Trial) {
        if self.has_fault_rules() {
            self.caller.system.watch(Watch { follows: true, ..Watch::default() });
        }
        if self.experiment.reconnects {
            self.caller.recover();
            self.caller.system.log_out(SESSION);
        }
        self.caller.wait(self.wait);
        if self.has_fault_rules() {
            background::count_calls(&self.caller.system.take_steps(), &mut trial.calls);
        }
        // Reads can change rows, such as the time of a token's last use.
        if self.reads_rows() {
            trial.tables = self.caller.system.read_tables(None).into();
        }
        trial.limited_reads = self.read_and_finish(&mut trial.state);
    }

    /// Sends the reads. If there is a `compare.finally`, sends that, and then the reads again.
    /// Returns how many reads are left out, because they stayed rate-limited.
    fn read_and_finish(&mut self, state: &mut State) -> usize {
        self.read(state, false);
        let (config, count) = (self.caller.config, state.len());
        for name in &config.compare.finally {
            for (key, call) in self.caller.list_calls(name) {
                let mut reply = self.caller.send(&call);
                let label = format!("{name} {} of {}", key.choice, key.resource);
                self.caller.record(call, &reply, label);
                if reply.status != 0 && !is_read(config, name) {
                    reply.body.take();
                }
                state.insert(Key { is_final: true, ..key }, reply);
            }
        }
        if state.len() > count {
            self.caller.wait(self.wait);
            self.read(state, true);
        }
        let count = state.len();
        if self.experiment.is_revised() {
            state.retain(|_, read| read.status != TOO_MANY_REQUESTS);
        }
        count - state.len()
    }

    fn read(&mut self, state: &mut State, is_final: bool) {
        let mut reader = pages::Reader::default();
        for name in &self.experiment.reads {
            let mut calls = self.caller.list_calls(name);
            // A read can have an effect, so all orders of the requests read in the same order.
            calls.sort_by(|(one, _), (other, _)| one.cmp(other));
            for (key, call) in calls {
                state.insert(Key { is_final, ..key }, reader.read(self.caller, &call));
            }
        }
    }
}
