//! Fills in the arguments of a script's calls, and sends them one at a time.

use crate::operations::{CHOICES_MAX, count_choices, instance_of, list_targets};
use crate::trial::Key;
use crate::{Call, CallRecord, Class, Reply, System};
use squall_config::programs::{Argument, Config, plain_text, select_result};
use squall_engine::ids::Time;
use squall_engine::units::Span;
use std::collections::BTreeSet;

/// The session of an experiment's calls.
pub(crate) const SESSION: u32 = 1;
/// A pause that changes a timestamp in whole seconds.
pub(crate) const PAUSE: Span = Span::millis(1_100);
/// How often, and after which pause, a rate-limited call is repeated.
const RATE_LIMIT_RETRIES: (u32, Span) = (12, Span::secs(5));
/// The step between the values of a call's `unique` arguments.
const UNIQUE_STEP: u64 = 100_000;
/// How many resources each read addresses, latest first, and how many keys.
const RESOURCES_MAX: usize = 100;

pub(crate) struct Caller<'a> {
    pub(crate) system: &'a mut dyn System,
    pub(crate) config: &'a Config,
    pub(crate) records: Vec<CallRecord>,
    /// The number of keys in use. New data gets the last one.
    pub(crate) keys: u32,
    /// How often a call is repeated after a 5xx or a timeout.
    pub(crate) retries: u32,
    pub(crate) arguments: BTreeSet<String>,
}

impl Caller<'_> {
    pub(crate) fn wait(&mut self, span: Span) {
        self.wait_while(span, &|_| true);
    }

    pub(crate) fn wait_while(&mut self, limit: Span, condition: &dyn Fn(&dyn System) -> bool) {
        let until = self.system.now() + limit;
        while condition(self.system) && self.system.step(until) {}
    }

    /// Waits for a client's call, which ends at its timeout at the latest.
    pub(crate) fn finish(&mut self, client: u32) -> Reply {
        while self.system.is_busy(client) && self.system.step(Time::MAX) {}
        self.system.reply(client)
    }

    pub(crate) fn log_in(&mut self, session: u32) -> Result<(), Box<Reply>> {
        while let Some(operation) = self.system.send_login_step(session) {
            let reply = self.finish(0);
            if !reply.is_success() {
                return Err(reply.into());
            }
            self.record(Call { operation, session, ..Call::default() }, &reply, String::new());
        }
        Ok(())
    }

    /// Sends a call after any login that it needs, and waits for its reply.
    pub(crate) fn send(&mut self, call: &Call) -> Reply {
        let (mut attempt, mut may_log_in) = (0, self.config.session.is_some());
        loop {
            let reply = match self.log_in(call.session) {
                Ok(()) => {
                    self.system.send(call);
                    self.finish(call.client)
                }
                Err(reply) => *reply,
            };
            match (reply.status, reply.class) {
                (401, _) if may_log_in => may_log_in = false,
                (429, _) if attempt < RATE_LIMIT_RETRIES.0 => self.wait(RATE_LIMIT_RETRIES.1),
                (_, Class::Unknown) if attempt < self.retries => self.wait(PAUSE),
                _ => return reply,
            }
            attempt += 1;
        }
    }

    pub(crate) fn record(&mut self, call: Call, reply: &Reply, label: String) {
        let kinds = &self.config.operations[&call.operation].args;
        let chosen = reply.args.iter().filter(|it| {
            matches!(
                kinds.get(it.0),
                None | Some(Argument::Key | Argument::Unique | Argument::Text(_))
            )
        });
        self.arguments.extend(chosen.map(|it| plain_text(it.1).to_lowercase()));
        self.records.push(CallRecord { call, reply: reply.clone(), label });
    }

    pub(crate) fn new_call(&self, operation: &str, number: u64) -> Call {
        let (operation, key) = (operation.to_string(), self.keys - 1);
        Call { operation, session: SESSION, key, number, ..Call::default() }
    }

    /// Adds the arguments that `call` lacks. Results come from its ancestors, and otherwise from
    /// the first calls with its key. Returns an error if a result is missing.
    pub(crate) fn fill(&self, mut call: Call, choice: usize) -> Result<Call, String> {
        let (operation, related) =
            (&self.config.operations[&call.operation], call.ancestors.clone());
        for (index, (name, argument)) in operation.args.iter().enumerate() {
            let value = match argument {
                _ if call.args.contains_key(name) => continue,
                Argument::Key => self.system.draw(argument, call.key.into()),
                Argument::Choice(values) => values[choice.min(values.len() - 1)].clone(),
                Argument::Unique => {
                    self.system.draw(argument, call.number + index as u64 * UNIQUE_STEP)
                }
                Argument::Result(text) => {
                    let (source, pointer) = argument.source().unwrap_or_default();
                    let found = self.find(source, instance_of(operation, name), &related, &call);
                    let missing = || format!("there is no result `{text}`");
                    let CallRecord { call: parent, reply, .. } =
                        &self.records[found.ok_or_else(missing)?];
                    call.ancestors.extend(found.iter().chain(&parent.ancestors));
                    let own = |name: &str| reply.args.get(name).cloned();
                    select_result(pointer, &reply.body, reply.location.as_deref(), &own)
                        .ok_or_else(missing)?
                }
                _ => self.system.draw(argument, call.number),
            };
            call.args.insert(name.clone(), value);
        }
        Ok(call)
    }

    fn find(&self, source: &str, instance: usize, related: &[usize], user: &Call) -> Option<usize> {
        let fits = |index: &usize| {
            let CallRecord { call, reply, .. } = &self.records[*index];
            call.operation == source && call.session == user.session && reply.is_success()
        };
        let mut all = (0..self.records.len()).filter(fits);
        if self.config.is_session_step(source) {
            return all.next_back();
        }
        let own = related.iter().copied().find(|it| instance == 0 && fits(it));
        own.or_else(|| all.filter(|it| self.records[*it].call.key == user.key).nth(instance))
    }

    /// Returns a call of the operation for each resource, key and choice that it can address.
    pub(crate) fn list_calls(&self, name: &str) -> Vec<(Key, Call)> {
        let (operation, targets) = (&self.config.operations[name], list_targets(self.config, name));
        let (base, mut drafts) = (self.new_call(name, 0), Vec::new());
        for (index, CallRecord { call, reply, label }) in self.records.iter().enumerate().rev() {
            let is_target = targets.contains(&call.operation.as_str());
            let reads_back =
                self.config.operations[&call.operation].read_back.as_deref() == Some(name);
            if reply.is_success() && (is_target || reads_back) && drafts.len() < RESOURCES_MAX {
                let (mut args, ancestors) =
                    (reply.args.clone(), [&[index], &*call.ancestors].concat());
                args.retain(|name, _| !is_target && operation.args.contains_key(name));
                let draft =
                    Call { args, ancestors, session: call.session, key: call.key, ..base.clone() };
                drafts.push((label.clone(), draft));
            }
        }
        if targets.is_empty() {
            drafts.push((String::new(), Call { key: 0, ..base }));
        }
        let has_key =
            operation.model.is_some() || operation.args.values().any(|it| *it == Argument::Key);
        let (choices, mut calls) = (count_choices(operation).min(CHOICES_MAX), Vec::new());
        for (resource, draft) in drafts {
            let keys = if has_key && resource.is_empty() { self.keys as usize } else { 1 };
            for choice in 0..choices * keys.min(RESOURCES_MAX) {
                let call = Call { key: draft.key + (choice / choices) as u32, ..draft.clone() };
                let key = Key {
                    is_final: false,
                    operation: name.into(),
                    resource: resource.clone(),
                    choice,
                };
                calls.extend(self.fill(call, choice % choices).ok().map(|call| (key, call)));
            }
        }
        calls
    }
}
