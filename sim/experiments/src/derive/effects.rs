//! Tells reads from writes where the method does not: a `POST` or a gRPC method may only read, and
//! a `GET` may write.

use super::calls::{DataSet, TrialCaller};
use super::names::{has_verb, is_procedure, suggests_creation, suggests_deletion, suggests_read};
use super::producers::is_timestamp;
use super::progress::Task;
use super::trial::ApiTrial;
use super::vocabulary::WRITE_VERBS;
use crate::data::Reply;
use crate::run::caller::{PAUSE, SESSION};
use crate::run::script::DEFAULT_WAIT;
use serde_json::Value;
use squall_config::api::Endpoint;
use squall_config::programs::{Argument, Declaration};

/// How many writes are sent to see whether one changes a response.
const WRITES_MAX: usize = 12;
/// How many reads are compared around a request.
const READS_MAX: usize = 30;
/// For how many changed reads the `GET` that changes them is looked for.
const CHANGED_READS_MAX: usize = 3;
/// A read that more `GET`s than this change counts requests.
const CULPRITS_MAX: usize = 3;

/// A response without what changes by itself.
#[derive(PartialEq)]
struct Observation {
    status: u16,
    body: Value,
}

/// A request whose effect is watched, with the responses to its reads before it.
struct EffectWatch<'a> {
    /// The position of the request in its group.
    index: usize,
    request: &'a Declaration,
    data: DataSet,
    reads: Vec<&'a Declaration>,
    firsts: Vec<Reply>,
    before: Vec<Observation>,
}

fn without_timestamps(value: &Value) -> Value {
    match value {
        Value::Array(items) => items.iter().map(without_timestamps).collect(),
        Value::Object(members) => {
            members.iter().map(|(key, own)| (key.clone(), without_timestamps(own))).collect()
        }
        _ if is_timestamp(value) => Value::Null,
        _ => value.clone(),
    }
}

fn observe(reply: &Reply) -> Observation {
    Observation { status: reply.status, body: without_timestamps(&reply.body) }
}

/// Returns true if a response, or the data in its envelope, is stable and then changes. An envelope
/// may have a new trace id each time.
fn is_effect(first: &Observation, before: &Observation, after: &Observation) -> bool {
    let mut members = before.body.as_object().into_iter().flatten();
    first == before && before != after
        || members.any(|(key, data)| {
            (data.is_object() || data.is_array())
                && first.body[key] == *data
                && after.body[key] != *data
        })
}

/// Returns true if an operation is worth testing as a read. One that sends a text, such as a new
/// password, may have an effect that no response shows.
pub(super) fn may_be_read(endpoint: &Endpoint, request: &Declaration) -> bool {
    let is_text = |argument: &Argument| match argument {
        Argument::Choice(values) => values.iter().any(|value| !value.is_number()),
        _ => matches!(argument, Argument::Text(_)),
    };
    let is_write = has_verb(endpoint, &WRITE_VERBS)
        || suggests_deletion(endpoint)
        || is_procedure(endpoint) && suggests_creation(endpoint);
    matches!(&*endpoint.method, "" | "POST")
        && (suggests_read(endpoint) || !is_write && !request.args.values().any(is_text))
}

impl ApiTrial<'_> {
    fn is_reader(&self, name: &str) -> bool {
        self.progress.working.values().any(|write| write.read_back.as_deref() == Some(name))
    }

    fn is_unclassified(&self, endpoint: &Endpoint) -> bool {
        self.progress.working.get(&endpoint.name).is_some_and(|request| {
            request.writes.is_none()
                && may_be_read(endpoint, request)
                && (request.fails.is_empty() || self.is_reader(&endpoint.name))
        })
    }

    /// Marks an operation as a read if some write changes its response, and it changes none.
    pub(super) fn classify(&mut self, caller: &mut TrialCaller<'_>, endpoint: &Endpoint) {
        if !self.is_unclassified(endpoint) {
            return;
        }
        let (name, is_reader) = (&endpoint.name, self.is_reader(&endpoint.name));
        let is_read = self.shows_writes(caller, name, is_reader) && !self.has_effect(caller, name);
        for (own, operation) in self.progress.working.iter_mut().filter(|(_, own)| own.derived) {
            if is_read && own == name {
                operation.writes = Some(false);
                operation.bodies.clear();
            } else if !is_read && operation.read_back.take_if(|reader| reader == name).is_some() {
                operation.expect.clear();
            }
        }
    }

    /// Returns true if a request gets the same response twice, and another after some write.
    fn shows_writes(&self, caller: &mut TrialCaller<'_>, name: &str, is_reader: bool) -> bool {
        let (working, data) = (&self.progress.working, caller.new_data_set());
        let request = &working[name];
        let first = self.call_on(caller, request, data);
        let before = observe(&first);
        let has_changed = |caller: &mut TrialCaller<'_>| {
            observe(&caller.send_with(request, &first.args, SESSION)) != before
        };
        caller.wait(PAUSE);
        if first.status != 200 || has_changed(caller) {
            return false;
        }
        // The first response to a request without ids precedes most writes of the trial.
        let earliest = self.progress.producer(name).filter(|own| !own.sample.is_null());
        let is_constant = request.args.values().all(|own| matches!(own, Argument::Choice(_)));
        let differs = earliest.is_some_and(|own| without_timestamps(&own.sample) != before.body);
        if is_reader || is_constant && differs {
            return true;
        }
        let (setup, noun) =
            (self.list_setup(request), self.progress.producer(name).map(|own| &own.noun));
        let mut writes = Vec::from_iter(self.progress.producers.iter().filter(|own| {
            !own.is_read
                && own.name != name
                && working.get(&own.name).is_some_and(|own| own.derived)
        }));
        writes.sort_by_key(|write| {
            let shares_data =
                working[&write.name].sources().any(|own| setup.iter().any(|step| step == own));
            (!shares_data, Some(&write.noun) != noun, !write.is_creation)
        });
        for write in writes.iter().take(WRITES_MAX).map(|write| &working[&write.name]) {
            for body in
                [write.body.as_ref()].into_iter().chain(write.bodies.iter().take(2).map(Some))
            {
                let variant = Declaration { body: body.cloned(), ..write.clone() };
                let reply = self.call_on(caller, &variant, data);
                self.await_effect(caller, &reply);
                if has_changed(caller) {
                    return true;
                }
            }
        }
        false
    }

    /// Returns true if an operation changes a read. Busy programs make the waits for that costly,
    /// so the likely reads that are yet to be classified share them.
    fn has_effect(&mut self, caller: &mut TrialCaller<'_>, name: &str) -> bool {
        if !self.effects.contains_key(name) {
            let waiting = self.progress.tasks.iter().filter_map(|task| match task {
                Task::Classify(other) => self.find_endpoint(other),
                _ => None,
            });
            let others =
                waiting.filter(|other| suggests_read(other) && self.is_unclassified(other));
            let names = [name].into_iter().chain(others.map(|other| other.name.as_str()));
            let group = Vec::from_iter(names.map(|name| (name, caller.new_data_set())));
            let results = group.iter().zip(self.watch_effects(caller, &group));
            let effects = Vec::from_iter(
                results.map(|((name, _), (_, has_changed))| (name.to_string(), has_changed)),
            );
            if let [(_, has_changed)] = effects[..] {
                return has_changed;
            }
            self.effects.extend(effects);
        }
        if !self.effects[name] {
            return false;
        }
        // Another request of the group may have caused the change.
        let data = caller.new_data_set();
        let (_, has_changed) = self.watch_effect(caller, name, data);
        has_changed
    }

    /// Sends a request. Returns its reply, and whether it has changed the response to a read.
    pub(super) fn watch_effect(
        &self,
        caller: &mut TrialCaller<'_>,
        name: &str,
        data: DataSet,
    ) -> (Reply, bool) {
        self.watch_effects(caller, &[(name, data)]).remove(0)
    }

    /// Returns the reads that may show an operation's effect, those of its data first.
    fn list_observers(&self, name: &str) -> Vec<&Declaration> {
        let working = &self.progress.working;
        let setup = self.list_setup(&working[name]);
        let producers = self.progress.producers.iter();
        let others = producers.filter(|producer| producer.is_read && producer.name != name);
        let mut reads = Vec::from_iter(others.filter_map(|producer| working.get(&producer.name)));
        reads.sort_by_key(|read| {
            !read.sources().any(|source| setup.iter().any(|step| step == source))
        });
        reads.truncate(READS_MAX);
        reads
    }

    /// Like [`ApiTrial::watch_effect`], for several requests that each have their own data.
    fn watch_effects(
        &self,
        caller: &mut TrialCaller<'_>,
        group: &[(&str, DataSet)],
    ) -> Vec<(Reply, bool)> {
        let (mut results, mut watches) = (Vec::new(), Vec::new());
        for (index, &(name, data)) in group.iter().enumerate() {
            let (request, reads) = (&self.progress.working[name], self.list_observers(name));
            let problem = self.set_up(caller, request, data).err();
            if problem.is_none() {
                self.set_up_reads(caller, &reads, data);
                let (firsts, before) = Default::default();
                watches.push(EffectWatch { index, request, data, reads, firsts, before });
            }
            results.push((Reply::unsent(problem.unwrap_or_default()), true));
        }
        if watches.is_empty() {
            return results;
        }
        caller.wait(DEFAULT_WAIT);
        for EffectWatch { data, reads, firsts, .. } in &mut watches {
            *firsts = reads.iter().map(|read| self.call_on(caller, read, *data)).collect();
        }
        caller.wait(DEFAULT_WAIT);
        for watch in &mut watches {
            watch.before = repeat_all(caller, &watch.reads, &watch.firsts);
        }
        for watch in &watches {
            results[watch.index] = (self.call_on(caller, watch.request, watch.data), false);
        }
        caller.wait(DEFAULT_WAIT);
        for EffectWatch { index, reads, firsts, before, .. } in &watches {
            let after = repeat_all(caller, reads, firsts);
            let (_, has_changed) = &mut results[*index];
            *has_changed = (0..reads.len())
                .any(|read| is_effect(&observe(&firsts[read]), &before[read], &after[read]));
        }
        results
    }

    /// Creates the data of all reads, and then sends each.
    fn read_all(
        &self,
        caller: &mut TrialCaller<'_>,
        reads: &[&Declaration],
        data: DataSet,
    ) -> Vec<Reply> {
        self.set_up_all(caller, reads, data);
        reads.iter().map(|read| self.call_on(caller, read, data)).collect()
    }

    fn set_up_reads(&self, caller: &mut TrialCaller<'_>, reads: &[&Declaration], data: DataSet) {
        for read in reads {
            // A read whose setup has failed is not sent, and so never changes.
            _ = self.set_up(caller, read, data);
        }
    }

    fn set_up_all(&self, caller: &mut TrialCaller<'_>, reads: &[&Declaration], data: DataSet) {
        self.set_up_reads(caller, reads, data);
        caller.wait(DEFAULT_WAIT);
    }

    /// Marks each `GET` that changes the response to another one.
    pub(super) fn find_writing_reads(&mut self, caller: &mut TrialCaller<'_>) {
        let gets = self.progress.working.iter().filter(|(name, own)| {
            // A page that takes a one-time message changes other pages, but no data.
            let is_page = self.replayed.as_ref().is_some_and(|replayed| replayed.is_page(name));
            own.derived && own.is_get() && !is_page && own.lookup().is_none()
        });
        let (names, reads): (Vec<&String>, Vec<&Declaration>) = gets.unzip();
        let mut writing = Vec::new();
        for changed in self.list_changed_reads(caller, &reads) {
            let data = caller.new_data_set();
            self.set_up_all(caller, &reads, data);
            let first = self.call_on(caller, changed, data);
            let (mut latest, mut culprits) = (observe(&first), Vec::new());
            for (name, read) in names.iter().zip(&reads).filter(|(_, read)| **read != changed) {
                self.call_on(caller, read, data);
                let now = observe(&caller.send_with(changed, &first.args, SESSION));
                culprits.extend((now != latest).then(|| name.to_string()));
                latest = now;
                if culprits.len() > CULPRITS_MAX {
                    culprits.clear();
                    break;
                }
            }
            writing.append(&mut culprits);
        }
        for name in writing {
            self.progress.working.entry(name).and_modify(|own| _ = own.writes.get_or_insert(true));
        }
    }

    /// Returns the reads that change between two rounds of all reads, but not by themselves. The
    /// rounds run in both directions, since a read may have its effect only once.
    fn list_changed_reads<'r>(
        &self,
        caller: &mut TrialCaller<'_>,
        reads: &[&'r Declaration],
    ) -> Vec<&'r Declaration> {
        let mut changed = Vec::new();
        for reads in [reads.to_vec(), reads.iter().rev().copied().collect()] {
            let data = caller.new_data_set();
            let firsts = self.read_all(caller, &reads, data);
            let seconds = repeat_all(caller, &reads, &firsts);
            for ((read, first), second) in reads.into_iter().zip(firsts).zip(seconds) {
                if observe(&first) != second
                    && changed.len() < CHANGED_READS_MAX
                    && !changed.contains(&read)
                {
                    let third = observe(&caller.send_with(read, &first.args, SESSION));
                    caller.wait(PAUSE);
                    let is_stable = third == observe(&caller.send_with(read, &first.args, SESSION));
                    changed.extend(is_stable.then_some(read));
                }
            }
        }
        changed
    }
}

/// Sends each read again, with the arguments of its first call.
fn repeat_all(
    caller: &mut TrialCaller<'_>,
    reads: &[&Declaration],
    firsts: &[Reply],
) -> Vec<Observation> {
    let repeat = |(read, first): (&&Declaration, &Reply)| match first.status {
        0 => observe(first),
        _ => observe(&caller.send_with(read, &first.args, SESSION)),
    };
    reads.iter().zip(firsts).map(repeat).collect()
}
