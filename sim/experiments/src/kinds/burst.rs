//! Sends many requests at once, to a few shared resources. No error may depend on that, and the
//! service must work afterwards.

use super::{Name, Schedule, Standalone};
use crate::differences::Difference;
use crate::experiment::{Group, Request};
use crate::judge::Judge;
use crate::operations::{is_ignored_pair, is_write, list_targets};
use crate::planning::{Entry, Planning, Selected, Stage};
use crate::recorded_failure::RecordedFailure;
use crate::recovery::{self, Later};
use crate::script::Script;
use crate::{Action, Class, Reason, Trial, Verdict, requests};
use serde::{Deserialize, Serialize};
use squall_config::programs::Config;
use squall_engine::scenario::Waiver;
use squall_engine::subject::PlanError;
use std::collections::BTreeMap;

const REQUESTS: usize = 32;
const RESOURCES: usize = 3;
const WRITES_MAX: usize = 8;
/// One request in this many reads.
const READ_INTERVAL: usize = 4;
const NOT_FOUND: u16 = 404;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Burst {
    group: Group,
    /// The writes that are sent once more afterwards.
    pub(crate) later: Vec<Group>,
    sending: Sending,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Sending {
    AtOnce,
    Forwards,
    /// With `Forwards`, this has both orders of any two requests.
    Backwards,
}

/// Returns the operation that creates the resource of `name`, which may be `name` itself.
fn find_creator<'a>(config: &'a Config, name: &'a str) -> &'a str {
    list_targets(config, name).first().copied().unwrap_or(name)
}

/// Returns requests that take turns between the writes, between their variants, and with the reads.
fn mix(config: &Config, writes: &[&String], reads: &[&String]) -> Vec<Request> {
    let list_valid = |name: &&String| requests::list_valid(name, &config.operations[*name]);
    let [writes, reads] = [writes, reads].map(|names| Vec::from_iter(names.iter().map(list_valid)));
    let (mut counts, mut all) = ([0; 2], Vec::new());
    for client in 0..REQUESTS {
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
    for own in replies {
        let is_missing = own.reply.status == NOT_FOUND && !is_write(config, &own.operation);
        if is_missing || own.reply.class == Class::Unknown {
            errors.entry((own.operation.as_str(), is_missing)).or_insert(own);
        }
    }
    errors
}

impl Burst {
    /// Splits the requests into groups, each of which gets its own resources.
    pub(crate) fn list_parts(&self) -> Vec<Group> {
        let Group { setup, requests } = &self.group;
        let parts = requests.chunks(REQUESTS.div_ceil(RESOURCES));
        parts.map(|part| Group { setup: setup.clone(), requests: part.to_vec() }).collect()
    }
}

impl Standalone for Burst {
    fn name() -> Name {
        Name { key: "bursts", noun: "burst" }
    }

    fn list(planning: &Planning<'_>, selected: &Selected<'_>) -> Vec<Entry> {
        let (config, mut families) = (&planning.config, BTreeMap::<&str, Vec<&String>>::new());
        for name in selected.writes.iter().filter(|name| !is_ignored_pair(config, name, name)) {
            families.entry(find_creator(config, name)).or_default().push(name);
        }
        let mut entries = Vec::new();
        for (creator, writes) in families {
            let is_related = |name: &&String| {
                let mut setup = config.operations[*name].setup.iter();
                find_creator(config, name) == creator || setup.any(|other| other == creator)
            };
            let reads = Vec::from_iter(selected.reads.iter().filter(is_related));
            for writes in writes.chunks(WRITES_MAX) {
                let group = Group::new(config, mix(config, writes, &reads));
                let later = writes.iter().map(|name| Group::of_operation(config, name)).collect();
                let schedule = Schedule::Burst(Burst { group, later, sending: Sending::AtOnce });
                entries.push(Entry::new(Stage::Bursts, 0, planning.new_standalone(schedule)));
            }
        }
        entries.retain(|entry| selected.is_in_shard(entry.identity()));
        entries
    }

    fn groups(&self) -> Vec<&Group> {
        self.later.iter().chain([&self.group]).collect()
    }

    fn is_valid(&self) -> bool {
        self.group.requests.iter().map(|own| own.client as usize).eq(0..REQUESTS)
            && self.later.iter().all(Group::is_single)
    }

    fn run(&self, script: &mut Script<'_, '_>, trial: &mut Trial) -> Result<(), String> {
        let mut calls = Vec::new();
        for part in self.list_parts() {
            calls.extend(script.prepare_group(&part).map_err(|reply| reply.describe_failure())?);
        }
        let caller = &mut *script.caller;
        match self.sending {
            Sending::AtOnce => calls.iter().for_each(|call| caller.system.send(call)),
            Sending::Backwards => calls.reverse(),
            Sending::Forwards => {}
        }
        for call in &calls {
            let is_sent = self.sending == Sending::AtOnce;
            let reply = if is_sent { caller.finish(call.client) } else { caller.send(call) };
            trial.burst.push(Later { operation: call.operation.clone(), reply });
        }
        for (call, own) in calls.iter().zip(&trial.burst) {
            if own.reply.is_unanswered() {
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
        let mut errors = list_errors(&judge.config, &trial.burst);
        let is_broken = |own: &Later| own.has_failed() && own.reply.class == Class::Unknown;
        let mut broken =
            Vec::from_iter(trial.later.iter().enumerate().filter(|(_, own)| is_broken(own)));
        for sending in [Sending::Forwards, Sending::Backwards] {
            if errors.is_empty() && broken.is_empty() {
                return Ok(());
            }
            let schedule = Schedule::Burst(Burst { sending, ..self.clone() });
            let Some(reference) = judge.run_control(&judge.experiment.with_schedule(schedule))?
            else {
                verdict.undecided = Some("a program failed in a reference run of a burst".into());
                return Ok(());
            };
            let expected = list_errors(&judge.config, &reference.burst);
            errors.retain(|key, _| !expected.contains_key(key));
            broken.retain(|(index, _)| reference.later[*index].reply.is_success());
        }
        if let Some((index, later)) = broken.first() {
            let sentence =
                format!("{REQUESTS} requests were sent at once, and {}.", later.describe_failure());
            verdict.comparison.operations.clone_from(&later.operation);
            return recovery::report_request(judge, *index, later, sentence, verdict);
        }
        let Some(Later { operation, reply }) = errors.into_values().next() else { return Ok(()) };
        let is_alike =
            |other: &&Later| other.operation == *operation && other.reply.status == reply.status;
        let (count, status) =
            (trial.burst.iter().filter(is_alike).count(), reply.describe_status());
        let sentence = format!(
            "{REQUESTS} requests were sent at once, and {count} such as `{}` got {status}. No sequential run has this error.",
            reply.request
        );
        let reason = Reason::Warning(Waiver::ConcurrentError);
        RecordedFailure::new(reason, Vec::new()).store_in(verdict);
        verdict.comparison.sides = ["this run".to_string(), "in sequence".to_string()];
        verdict.comparison.operations.clone_from(operation);
        verdict.fail(reason, sentence, &[Difference::new(operation, status, "no error".into())]);
        Ok(())
    }
}
