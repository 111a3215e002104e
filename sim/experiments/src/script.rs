//! Performs an experiment: the setup, the requests on their schedule, the wait and the reads.

use crate::calls::{Caller, PAUSE, SESSION};
use crate::experiment::{Request, Schedule, Variation};
use crate::operations::{is_read, list_targets};
use crate::trial::{Key, State};
use crate::{Call, Class, Experiment, Masks, Point, Reply, System, Trial, Watch, replicas};
use squall_config::programs::Config;
use squall_engine::ids::Time;
use squall_engine::units::Span;

const DEFAULT_WAIT: Span = Span::secs(3);
/// The longest hold. It must be shorter than ordinary leases and lock timeouts.
const HOLD: Span = Span::millis(250);
/// How often a call is repeated after a fault, which may have left dead connections in a pool.
const RETRIES: u32 = 3;
/// Bounds the wait for a node to be ready. The node's own limit normally ends the run first.
const START_MAX: Span = Span::secs(600);
/// The numbers from which the unique values of the requests and of a repetition begin.
const REQUEST_NUMBERS: u64 = 500;
const REPETITION_NUMBERS: u64 = 1_000;

/// What a run does after its workload.
pub struct Task {
    pub config: Config,
    pub experiment: Option<Experiment>,
    /// The result of [`crate::learn_replica_fields`], if replicas are to be compared.
    pub replica_fields: Option<Masks>,
    pub keys: u32,
    pub recovers_within: Span,
}

pub fn run_script(task: &Task, system: &mut dyn System) -> Trial {
    let (config, keys, records) = (&task.config, task.keys, system.workload_calls());
    let mut caller =
        Caller { system, config, records, keys, retries: 0, arguments: Default::default() };
    let mut trial = Trial::default();
    if let Some(experiment) = &task.experiment {
        let extra = if experiment.reads_late { task.recovers_within } else { Span::ZERO };
        let wait = config.compare.wait.unwrap_or(DEFAULT_WAIT) + extra;
        trial.setup_error = Script { caller: &mut caller, experiment, wait }.run(&mut trial).err();
    }
    if let Some(masks) = &task.replica_fields {
        trial.replicas = replicas::compare(&mut caller, masks, task.recovers_within);
    }
    Trial { arguments: caller.arguments, ..trial }
}

struct Script<'a, 'c> {
    caller: &'a mut Caller<'c>,
    experiment: &'a Experiment,
    wait: Span,
}

impl Script<'_, '_> {
    fn run(&mut self, trial: &mut Trial) -> Result<(), String> {
        let schedule = &self.experiment.schedule;
        if let Schedule::Reference(Variation::Restarted(node)) = schedule {
            self.caller.system.restart(node);
            self.recover();
        }
        self.run_round(trial)?;
        match schedule {
            Schedule::Reference(Variation::Twice) => {
                let mut second = Trial::default();
                self.caller.keys += 1;
                self.run_round(&mut second)?;
                trial.other_states.push(second.state);
            }
            Schedule::Reference(Variation::Replicas) => {
                self.caller.wait(self.wait);
                trial.other_states = replicas::read_all(self.caller);
            }
            _ => {}
        }
        Ok(())
    }

    fn run_round(&mut self, trial: &mut Trial) -> Result<(), String> {
        let (config, first) =
            (self.caller.config, u64::from(self.caller.keys) * REPETITION_NUMBERS);
        let describe = |it: &Reply| format!("`{}` got {}", it.request, it.describe_status());
        self.caller.log_in(SESSION).map_err(|it| describe(&it))?;
        for (number, name) in (first..).zip(&self.experiment.setup) {
            let call = self.caller.fill(self.caller.new_call(name, number), 0)?;
            let reply = self.caller.send(&call);
            if !reply.is_success() {
                return Err(describe(&reply));
            }
            self.caller.record(call, &reply, format!("setup {number}"));
        }
        let mut calls = Vec::new();
        for Request { operation, client, replica, values, args, body, .. } in
            self.experiment.requests.clone()
        {
            let call =
                self.caller.new_call(&operation, first + REQUEST_NUMBERS + u64::from(values));
            calls.push(self.caller.fill(Call { client, replica, args, body, ..call }, 0)?);
        }
        self.caller.retries = 0;
        let replies = self.send_requests(&calls, trial);
        for (call, reply) in calls.into_iter().zip(replies) {
            let (label, name) =
                (format!("request {}", first + u64::from(call.client)), &call.operation);
            if trial.addressed.is_empty() {
                let (targets, records) = (list_targets(config, name), &self.caller.records);
                let used = call.ancestors.iter().map(|it| &records[*it]);
                let used = used.filter(|it| targets.contains(&it.call.operation.as_str()));
                trial.addressed = used.map(|it| it.label.clone()).chain([label.clone()]).collect();
            }
            // Without an HTTP status, only its result says whether a conditional write applied.
            if reply.is_success()
                && reply.status == 0
                && !self.experiment.reconnects
                && !is_read(config, name)
            {
                let key =
                    Key { operation: name.clone(), resource: label.clone(), ..Key::default() };
                trial.state.insert(key, reply.clone());
            }
            trial.replies.insert(call.client, reply.clone());
            self.caller.record(call, &reply, label);
        }
        if !self.experiment.reads.is_empty() {
            self.observe(&mut trial.state);
        }
        Ok(())
    }

    fn send_requests(&mut self, calls: &[Call], trial: &mut Trial) -> Vec<Reply> {
        let (schedule, mut replies) = (&self.experiment.schedule, Vec::new());
        match schedule {
            Schedule::Simultaneous => {
                self.caller.system.watch(Watch::default());
                calls.iter().for_each(|call| self.caller.system.send(call));
                replies.extend(calls.iter().map(|call| self.caller.finish(call.client)));
            }
            Schedule::Hold(point) => {
                trial.reached = self.send_until(&calls[0], point, true);
                self.caller.system.send(&calls[1]);
                self.caller.wait_while(HOLD, &|system| system.is_busy(calls[1].client));
                self.caller.system.release();
                replies.extend(calls.iter().map(|call| self.caller.finish(call.client)));
            }
            Schedule::Fault { at, cuts, repeats } => {
                trial.reached = self.send_until(&calls[0], at, false);
                match &trial.reached {
                    Some(_) if *cuts => self.caller.system.cut(),
                    Some(node) => self.caller.system.restart(node),
                    None => {}
                }
                let reply = self.caller.finish(calls[0].client);
                trial.steps = self.caller.system.take_steps();
                return vec![if *repeats { self.repeat(&calls[0], reply) } else { reply }];
            }
            Schedule::Survey | Schedule::Rejection => {
                let lists_files = *schedule == Schedule::Survey;
                self.caller.system.watch(Watch { lists_files, ..Watch::default() });
                replies.extend(calls.iter().map(|call| self.caller.send(call)));
            }
            Schedule::Reference(variation) => {
                if *variation == Variation::Later {
                    self.caller.wait(PAUSE);
                }
                for call in calls {
                    if *variation == Variation::Paused && !replies.is_empty() {
                        self.caller.wait(HOLD);
                    }
                    replies.push(self.caller.send(call));
                }
            }
        }
        trial.steps = self.caller.system.take_steps();
        replies
    }

    /// Sends a call, and runs until it ends or reaches a point. Returns the node at that point.
    fn send_until(&mut self, call: &Call, point: &Point, holds: bool) -> Option<String> {
        let system = &mut *self.caller.system;
        system.watch(Watch { point: Some(point.clone()), holds, lists_files: false });
        system.send(call);
        while system.is_busy(call.client) && system.reached().is_none() && system.step(Time::MAX) {}
        let node =
            if let Point::Reply { node } = point { Some(node.clone()) } else { system.reached() };
        if node.is_none() {
            system.release();
        }
        node
    }

    /// Sends a call again after a fault. Returns the reply that says the most about its effect.
    fn repeat(&mut self, call: &Call, first: Reply) -> Reply {
        self.recover();
        let second = self.caller.send(call);
        if first.is_success() || second.class == Class::Rejected { first } else { second }
    }

    fn recover(&mut self) {
        self.caller.wait_while(START_MAX, &|system| system.is_starting());
        self.caller.retries = RETRIES;
    }

    fn observe(&mut self, state: &mut State) {
        if self.experiment.reconnects {
            self.recover();
            self.caller.system.log_out(SESSION);
        }
        self.read(state, false);
        let (config, count) = (self.caller.config, state.len());
        for name in &config.compare.finally {
            for (key, call) in self.caller.list_calls(name) {
                let mut reply = self.caller.send(&call);
                self.caller.record(
                    call,
                    &reply,
                    format!("{name} {} of {}", key.choice, key.resource),
                );
                if reply.status != 0 && !is_read(config, name) {
                    reply.body.take();
                }
                state.insert(Key { is_final: true, ..key }, reply);
            }
        }
        if state.len() > count {
            self.read(state, true);
        }
    }

    fn read(&mut self, state: &mut State, is_final: bool) {
        self.caller.wait(self.wait);
        for name in &self.experiment.reads {
            let mut calls = self.caller.list_calls(name);
            // A read can have an effect, so all orders of the requests read in the same order.
            calls.sort_by(|one, other| one.0.cmp(&other.0));
            for (key, call) in calls {
                state.insert(Key { is_final, ..key }, self.caller.send(&call));
            }
        }
    }
}
