//! Performs an experiment: the setup, the requests on their schedule, the wait and the reads.

use super::caller::{Caller, SESSION};
use super::pages;
use super::system::{System, Watch};
use super::waits::{LONG_WAIT, probe_hang};
use super::watching::{Performance, count_calls, follow_time};
use crate::data::{
    ACCEPTED, Call, CallRecord, Class, Experiment, Extension, Group, Key, Later, Reply, Request,
    Schedule, ServiceCall, State, Step, TOO_MANY_REQUESTS, Trial, Variation, find_swappable,
    is_read, list_targets,
};
use squall_engine::units::Span;
use std::collections::BTreeSet;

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

pub(crate) type ScriptCaller<'a> = Caller<'a, dyn System + 'a>;

/// Sends the requests of an experiment on their schedule.
type Perform<'a> = &'a dyn Fn(&mut ScriptCaller<'_>, &[Call]) -> Performance;

impl ScriptCaller<'_> {
    /// Waits until all nodes are ready after a fault. Later calls are retried after server errors.
    pub(crate) fn recover(&mut self) {
        self.wait_while(START_MAX, &|system| system.is_starting());
        self.retries = RETRIES;
    }
}

/// Removes the reads that have stayed rate-limited, and returns their number.
fn remove_limited(state: &mut State) -> usize {
    let count = state.len();
    state.retain(|_, read| read.status != TOO_MANY_REQUESTS);
    count - state.len()
}

/// Marks each error in a body that follows a deletion, or whose resource can no longer be read.
fn mark_gone(trial: &mut Trial) {
    let is_gone =
        trial.replies.values().any(|reply| reply.is_success() && reply.method == "DELETE")
            || trial.addressed.iter().any(|label| {
                let mut reads =
                    trial.state.iter().filter(|(key, _)| key.resource == *label).peekable();
                reads.peek().is_some() && reads.all(|(_, read)| read.class == Class::Rejected)
            });
    for reply in trial.replies.values_mut() {
        reply.is_gone = is_gone && reply.error_in_body.is_some();
    }
}

pub(crate) struct Script<'a, 'c> {
    pub(crate) caller: &'a mut ScriptCaller<'c>,
    pub(crate) experiment: &'a Experiment,
    /// The time between the requests and the reads.
    pub(crate) wait: Span,
    pub(crate) recovers_within: Span,
    /// How many requests can be sent at once.
    pub(crate) clients: u32,
    /// Whether the rounds of new work continue until their violations end.
    pub(crate) confirms_work: bool,
    /// The calls between services in the latest rounds of new work.
    pub(crate) round_calls: BTreeSet<ServiceCall>,
}

impl Script<'_, '_> {
    /// Performs an experiment whose result is compared with references.
    pub(crate) fn run(&mut self, perform: Perform<'_>, trial: &mut Trial) -> Result<(), String> {
        self.send_requests(perform, trial)?;
        if self.experiment.locates {
            if self.experiment.has_fault {
                trial.later_steps = self.await_recovery();
            }
            return Ok(());
        }
        self.observe(trial);
        if let Some(Extension::Reads(limit)) = self.experiment.extension {
            self.repeat_reads(limit, trial);
            return Ok(());
        }
        self.repeat_write(trial)
    }

    /// Adds the later states of a wait for a recovery to the trial.
    pub(crate) fn repeat_reads(&mut self, limit: Span, trial: &mut Trial) {
        trial.delay = self.wait_for_recovery(limit, &mut |script, time| {
            let mut state = State::new();
            script.read_and_finish(&mut state);
            trial.later_states.push((time, state));
            false
        });
    }

    /// Creates the experiment's data, and sends its requests with `perform`.
    pub(crate) fn send_requests(
        &mut self,
        perform: Perform<'_>,
        trial: &mut Trial,
    ) -> Result<(), String> {
        let Experiment { setup, requests, .. } = self.experiment;
        let calls =
            self.prepare(setup, requests, trial).map_err(|reply| reply.describe_failure())?;
        if self.experiment.settles && !setup.is_empty() {
            self.caller.wait(follow_time(self.caller.config));
        }
        self.warm_caches(trial);
        self.caller.retries = 0;
        trial.sent_at = self.caller.system.now();
        let Performance { replies, reached, steps } = perform(self.caller, &calls);
        if self.experiment.has_fault {
            count_calls(&steps, &mut trial.calls);
        }
        trial.reached = reached;
        trial.steps = steps;
        for (call, reply) in calls.into_iter().zip(replies) {
            let label = format!("request {}", self.first_number() + u64::from(call.client));
            self.record_request(call, reply, label, trial);
        }
        Ok(())
    }

    /// Sends the write of the highest client again, to see whether the service still works.
    pub(crate) fn repeat_write(&mut self, trial: &mut Trial) -> Result<(), String> {
        if !self.experiment.repeats_write() || self.recovers_within == Span::ZERO {
            return Ok(());
        }
        let requests = self.experiment.requests.iter();
        let writes = requests.filter(|request| !is_read(self.caller.config, &request.operation));
        let Some(write) = writes.max_by_key(|write| write.client) else { return Ok(()) };
        let call = self.to_call(Request { values: REPEATED_VALUES, ..write.clone() })?;
        if self.experiment.has_fault {
            self.send_later(0, &call.operation, &mut |script| script.caller.send(&call), trial);
        } else {
            trial.hang = probe_hang(self.caller, &call, self.recovers_within);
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
        if !setup.is_empty() && requests.iter().any(|request| request.awaits_setup) {
            self.caller.wait(self.caller.config.compare.wait.unwrap_or(DEFAULT_WAIT));
        }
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

    fn to_call(&self, request: Request) -> Result<Call, String> {
        let Request { operation, client, replica, values, args, body, swaps, member, .. } = request;
        let number = self.first_number() + REQUEST_NUMBERS + u64::from(values);
        let call = self.caller.new_call(&operation, number);
        let member = member.or(call.member.clone());
        let mut call = self.caller.fill(Call { client, replica, member, args, body, ..call }, 0)?;
        if swaps && let Some([first, second]) = find_swappable(call.declaration(self.caller.config))
        {
            let (first, second) = (first.clone(), second.clone());
            let value = call.args[&first].take();
            call.args[&first] = std::mem::replace(&mut call.args[&second], value);
        }
        Ok(call)
    }

    /// Returns true if the data of a call, and all data that it belongs to, must survive a fault.
    fn is_durable(&self, record: &CallRecord) -> bool {
        let ancestors = record.call.ancestors.iter().map(|index| &self.caller.records[*index]);
        !is_read(self.caller.config, &record.call.operation)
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
            let is_optional = operation.derived && operation.reads();
            let call = match self.caller.fill(self.caller.new_call(name, number), 0) {
                Err(_) if is_optional => continue,
                call => call.map_err(Reply::unsent)?,
            };
            let reply = self.caller.send(&call);
            if !reply.is_success() && !is_optional {
                return Err(reply.into());
            }
            if reply.status == ACCEPTED {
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
            && !self.experiment.has_fault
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
        let Experiment { schedule, requests, has_fault, .. } = self.experiment;
        !matches!(
            schedule,
            Schedule::Survey | Schedule::Warming | Schedule::Reference(Variation::Aged(_))
        ) && (*has_fault || !requests.is_empty())
    }

    /// Waits until the reads that follow a fault are due, and returns the steps meanwhile.
    fn await_recovery(&mut self) -> Vec<Step> {
        self.caller.system.watch(Watch { follows: true, ..Watch::default() });
        self.caller.recover();
        self.caller.system.log_out(SESSION);
        self.caller.wait(self.wait);
        self.caller.system.take_steps()
    }

    /// Waits, and then reads the rows and sends the reads.
    pub(crate) fn observe(&mut self, trial: &mut Trial) {
        if self.experiment.reads.is_empty() {
            return;
        }
        if self.experiment.has_fault {
            count_calls(&self.await_recovery(), &mut trial.calls);
        } else {
            self.caller.wait(self.wait);
        }
        self.read_rows(trial);
        trial.limited_reads = self.read_and_finish(&mut trial.state);
        mark_gone(trial);
        let mut planned = self.wait;
        // After a fault, the early read has already waited for a recovery.
        let covered = if self.experiment.has_fault { self.recovers_within } else { Span::ZERO };
        if let Some(time) = self.experiment.settling_time.filter(|time| *time > covered) {
            self.caller.wait(time);
            planned += time;
            trial.late = Some(self.read_late().into());
        }
        trial.extra_age = self.caller.system.now().since(trial.sent_at).saturating_sub(planned);
        trial.panics = self.caller.system.list_panics();
    }

    /// Call this before the reads, which can change rows, such as the time of a token's last use.
    fn read_rows(&mut self, trial: &mut Trial) {
        if self.reads_rows() {
            trial.tables = self.caller.system.read_tables(None).into();
        }
    }

    fn read_late(&mut self) -> Trial {
        let mut late = Trial::default();
        self.read_rows(&mut late);
        self.read(&mut late.state, false);
        late.limited_reads = remove_limited(&mut late.state);
        late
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
        remove_limited(state)
    }

    pub(crate) fn read(&mut self, state: &mut State, is_final: bool) {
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
