//! Sends many requests at once, to a few shared resources. No error may depend on that, and the
//! service must work afterwards.

use super::planning::Planning;
use super::work::{Entry, Work};
use super::{Standalone, panics, races, recovery};
use crate::compare::differences::Difference;
use crate::compare::judge::Judge;
use crate::data::{
    BURST_REQUESTS, Burst, BurstOrder, Class, Experiment, Group, Later, Reason, Request, Schedule,
    Trial, Verdict, is_ignored_pair, is_write, list_targets, requests,
};
use crate::run::script::Script;
use crate::run::system::Action;
use squall_config::programs::Config;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;
use std::collections::BTreeMap;
use std::sync::Arc;

const RESOURCES: usize = 3;
const WRITES_MAX: usize = 8;
/// One request in this many reads.
const READ_INTERVAL: usize = 4;
const NOT_FOUND: u16 = 404;

/// Returns the operation that creates the resource of `name`, which may be `name` itself.
fn find_creator<'a>(config: &'a Config, name: &'a str) -> &'a str {
    list_targets(config, name).first().copied().unwrap_or(name)
}

/// Returns requests that take turns between the writes, between their variants, and with the reads.
fn mix(config: &Config, writes: &[&String], reads: &[&String]) -> Vec<Request> {
    let list_valid = |name: &&String| requests::list_valid(name, &config.operations[*name]);
    let [writes, reads] = [writes, reads].map(|names| Vec::from_iter(names.iter().map(list_valid)));
    let (mut counts, mut all) = ([0; 2], Vec::new());
    for client in 0..BURST_REQUESTS {
        let is_read = !reads.is_empty() && client % READ_INTERVAL == READ_INTERVAL - 1;
        let (operations, count) =
            (if is_read { &reads } else { &writes }, &mut counts[usize::from(is_read)]);
        let variants = &operations[*count % operations.len()];
        let request = variants[*count / operations.len() % variants.len()].clone();
        all.push(Request { client: client as u32, values: client as u8, ..request });
        *count += 1;
    }
    all
}

/// Returns the errors among the replies, by operation.
fn list_errors<'t>(config: &Config, replies: &'t [Later]) -> BTreeMap<(&'t str, bool), &'t Later> {
    let mut errors = BTreeMap::new();
    for sent in replies {
        let is_missing = sent.reply.status == NOT_FOUND && !is_write(config, &sent.operation);
        if is_missing || sent.reply.class == Class::Unknown {
            errors.entry((sent.operation.as_str(), is_missing)).or_insert(sent);
        }
    }
    errors
}

impl Burst {
    /// Splits the requests into groups, each of which gets its own resources.
    pub(crate) fn list_parts(&self) -> Vec<Group> {
        let Group { setup, requests } = &self.group;
        let parts = requests.chunks(BURST_REQUESTS.div_ceil(RESOURCES));
        parts.map(|part| Group { setup: setup.clone(), requests: part.to_vec() }).collect()
    }
}

/// Plans mixed bursts on each kind of resource. A burst of one operation comes later: it can
/// exhaust a larger pool of connections.
pub(super) fn plan(planning: &Planning) -> Vec<Work> {
    let (config, mut work) = (&planning.config, Vec::new());
    let mut add = |priority, operations: &[&String], reads: &[&String]| {
        let group = Group::new(config, mix(config, operations, reads));
        let later = operations.iter().map(|name| Group::of_operation(config, name)).collect();
        let schedule = Schedule::Burst(Burst { group, later, sending: BurstOrder::AtOnce });
        work.push(Work::Run(Entry::new(priority, Experiment::standalone(schedule))));
    };
    let may_race = |name: &&String| !is_ignored_pair(config, name, name);
    let mut families = BTreeMap::<&str, Vec<&String>>::new();
    for name in planning.writes.iter().filter(may_race) {
        families.entry(find_creator(config, name)).or_default().push(name);
    }
    for (creator, writes) in families {
        let is_related = |name: &&String| {
            let mut setup = config.operations[*name].setup.iter();
            find_creator(config, name) == creator || setup.any(|other| other == creator)
        };
        let reads = Vec::from_iter(planning.reads.iter().filter(is_related));
        for writes in writes.chunks(WRITES_MAX) {
            add(races::MIXED_BURSTS, writes, &reads);
        }
    }
    for name in planning.operations().filter(may_race) {
        add(races::SINGLE_BURSTS, &[name], &[]);
    }
    work
}

impl Standalone for Burst {
    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        let mut calls = Vec::new();
        for part in self.list_parts() {
            calls.extend(script.prepare_group(&part).map_err(|reply| reply.describe_failure())?);
        }
        let caller = &mut *script.caller;
        match self.sending {
            BurstOrder::AtOnce => calls.iter().for_each(|call| caller.system.send(call)),
            BurstOrder::Backwards => calls.reverse(),
            BurstOrder::Forwards => {}
        }
        for call in &calls {
            let is_sent = self.sending == BurstOrder::AtOnce;
            let reply = if is_sent { caller.finish(call.client) } else { caller.send(call) };
            trial.burst.push(Later { operation: call.operation.clone(), reply });
        }
        // A handler may panic because its client hangs up.
        trial.panics = caller.system.list_panics();
        for (call, sent) in calls.iter().zip(&trial.burst) {
            if sent.reply.is_unanswered() {
                caller.system.apply(Action::HangUp(call.client));
            }
        }
        caller.wait(script.wait);
        script.send_later_groups(&self.later, trial);
        Ok(())
    }

    fn decide(
        &self,
        judge: &mut Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        self.compare_replies(judge, trial, verdict)?;
        let mut references = Vec::new();
        for sending in [BurstOrder::Forwards, BurstOrder::Backwards] {
            if panics::list_new(judge, trial, &references).is_empty() {
                return Ok(());
            }
            let Some(reference) = self.run_in_order(judge, sending, verdict)? else {
                return Ok(());
            };
            references.push(reference);
        }
        let context =
            format!("No sequential run has that. {BURST_REQUESTS} requests were sent at once.");
        panics::report(judge, &panics::list_new(judge, trial, &references), &context, verdict);
        Ok(())
    }
}

impl Burst {
    /// Runs a reference. If that fails, the verdict is undecided.
    fn run_in_order(
        &self,
        judge: &Judge<'_>,
        sending: BurstOrder,
        verdict: &mut Verdict,
    ) -> Result<Option<Arc<Trial>>, PlanError> {
        let in_order = Schedule::Burst(Burst { sending, ..self.clone() });
        let reference = judge.run_control(&judge.experiment.with_schedule(in_order))?;
        if reference.is_none() {
            verdict.undecided = Some("a program failed in a reference run of a burst".into());
        }
        Ok(reference)
    }

    fn compare_replies(
        &self,
        judge: &Judge<'_>,
        trial: &Trial,
        verdict: &mut Verdict,
    ) -> Result<(), PlanError> {
        let mut errors = list_errors(&judge.config, &trial.burst);
        let is_broken = |sent: &Later| sent.has_failed() && sent.reply.class == Class::Unknown;
        let mut broken =
            Vec::from_iter(trial.later.iter().enumerate().filter(|(_, sent)| is_broken(sent)));
        for sending in [BurstOrder::Forwards, BurstOrder::Backwards] {
            if errors.is_empty() && broken.is_empty() {
                return Ok(());
            }
            let Some(reference) = self.run_in_order(judge, sending, verdict)? else {
                return Ok(());
            };
            let expected = list_errors(&judge.config, &reference.burst);
            errors.retain(|key, _| !expected.contains_key(key));
            broken.retain(|(index, _)| reference.later[*index].reply.is_success());
        }
        if let Some((index, later)) = broken.first() {
            let sentence = format!(
                "{BURST_REQUESTS} requests were sent at once, and {}.",
                later.describe_failure()
            );
            verdict.comparison.operations.clone_from(&later.operation);
            return recovery::report_request(judge, *index, later, sentence, verdict);
        }
        let Some(Later { operation, reply }) = errors.into_values().next() else { return Ok(()) };
        let is_alike =
            |other: &&Later| other.operation == *operation && other.reply.status == reply.status;
        let (count, status) =
            (trial.burst.iter().filter(is_alike).count(), reply.describe_status());
        let sentence = format!(
            "{BURST_REQUESTS} requests were sent at once, and {count} such as `{}` got \
             {status}{}. No sequential run has this error.",
            reply.request,
            reply.quote_response()
        );
        let reason = Reason::Warning(Waiver::ConcurrentError);
        verdict.comparison.operations.clone_from(operation);
        let difference = Difference::new(operation, status, "no error".into());
        verdict.fail_without_field(reason, sentence, difference, "in sequence");
        Ok(())
    }
}
