//! Learns the field by which a service reports errors inside a 2xx.
//!
//! The field has one value in the reads and the effective writes, and another in a request without
//! an effect. A state of the resource can look the same, and so needs more evidence.

use super::calls::{DataSet, TrialCaller};
use super::progress::Progress;
use super::read_backs::unknown_id;
use super::trial::{ApiTrial, Stop};
use crate::data::Reply;
use crate::run::caller::SESSION;
use crate::run::script::DEFAULT_WAIT;
use crate::run::waits::WATCH_LIMIT;
use serde_json::Value;
use squall_config::programs::{Argument, Declaration, SuccessMark};

/// How many reads, and how many writes, are also sent in ways that should fail.
const PROBED_MAX: usize = 8;

/// A 2xx with a JSON object.
struct Sample {
    name: String,
    request: Declaration,
    is_read: bool,
    reply: Reply,
    /// The responses to an unknown id and to a malformed body.
    probes: Vec<Reply>,
    /// The response to the same write on the same data.
    repetition: Option<Reply>,
}

/// A field with its supposed value on success. Null also stands for an absent field.
#[derive(PartialEq)]
struct Candidate {
    field: String,
    value: Value,
}

fn list_members(reply: &Reply) -> impl Iterator<Item = (&String, &Value)> {
    reply.body.as_object().into_iter().flatten().filter(|(_, value)| !value.is_null())
}

fn has_nested_data(reply: &Reply) -> bool {
    list_members(reply).any(|(_, value)| {
        value.is_array() || value.as_object().is_some_and(|members| !members.is_empty())
    })
}

impl Sample {
    /// Returns true if the top level of the response repeats an id or a text of the request.
    fn is_resource(&self) -> bool {
        self.reply.args.iter().any(|(name, sent)| {
            matches!(self.request.args.get(name), Some(Argument::Result(_) | Argument::Text(_)))
                && list_members(&self.reply).any(|(_, value)| value == sent)
        })
    }

    fn probe_unknown_id(&mut self, caller: &mut TrialCaller<'_>) {
        let mut args = self.reply.args.clone();
        for (name, value) in &mut args {
            if self.request.args.get(name).is_some_and(|argument| argument.source().is_some()) {
                *value = unknown_id(value);
            }
        }
        // A `PUT` may create its resource.
        if args != self.reply.args && !self.request.line().starts_with("PUT ") {
            self.probes.push(caller.send_with(&self.request, &args, SESSION));
        }
    }

    fn probe_write(&mut self, caller: &mut TrialCaller<'_>) {
        self.probe_unknown_id(caller);
        self.repetition = Some(caller.send_with(&self.request, &self.reply.args, SESSION));
        if self.request.body.as_ref().is_some_and(|body| body.starts_with('{'))
            && self.request.http.is_some()
        {
            let malformed = Declaration { body: Some("[".to_string()), ..self.request.clone() };
            self.probes.push(caller.send_with(&malformed, &self.reply.args, SESSION));
        }
    }
}

impl Candidate {
    fn is_in(&self, reply: &Reply) -> bool {
        reply.body[&self.field] == self.value
    }

    fn rejects(&self, reply: &Reply) -> bool {
        !self.is_in(reply) && !reply.body[&self.field].is_null()
    }

    fn is_error_in_2xx(&self, reply: &Reply) -> bool {
        reply.is_success() && self.rejects(reply)
    }

    /// Returns true if a later reply to a read has a value that an unknown id does not get.
    fn is_other_state(&self, read: &Sample, reply: &Reply) -> bool {
        let is_like = |probe: &Reply| probe.body[&self.field] == reply.body[&self.field];
        self.is_error_in_2xx(reply) && !read.probes.iter().any(is_like)
    }

    /// Returns true if the field is beside the data, and not in an envelope around it.
    fn may_be_state(&self, samples: &[Sample]) -> bool {
        let mut marked = samples.iter().filter(|sample| self.is_in(&sample.reply));
        self.value.is_null()
            || marked.clone().any(Sample::is_resource)
            || !marked.any(|sample| sample.is_read && has_nested_data(&sample.reply))
    }

    /// Returns false if a response that would be an error shows data, or has created some.
    fn fits(&self, samples: &[Sample]) -> bool {
        let is_used = |name: &str| {
            let mut reads = samples.iter().filter(|read| read.is_read && self.is_in(&read.reply));
            reads.any(|read| read.request.sources().any(|source| source == name))
        };
        samples.iter().filter(|sample| self.rejects(&sample.reply)).all(|sample| {
            match (sample.is_read, sample.probes.first()) {
                (false, _) => !is_used(&sample.name),
                (true, None) => !has_nested_data(&sample.reply) && !sample.is_resource(),
                (true, Some(unknown)) => unknown.is_success() && self.rejects(unknown),
            }
        })
    }

    fn to_mark(&self) -> SuccessMark {
        let accepted =
            if self.value.is_null() { Value::Array(Vec::new()) } else { self.value.clone() };
        SuccessMark([(self.field.clone(), accepted)].into())
    }
}

/// Lists the candidates that the samples do not refute. Texts may be messages, and come late.
fn list_candidates(samples: &[Sample]) -> Vec<Candidate> {
    let mut all = Vec::new();
    for read in samples.iter().filter(|sample| sample.is_read) {
        let errors = read.probes.iter().filter(|probe| probe.is_success());
        for (field, _) in errors.chain([&read.reply]).flat_map(list_members) {
            let candidate =
                Candidate { field: field.clone(), value: read.reply.body[field].clone() };
            let has_field = |write: &Sample| !write.is_read && !write.reply.body[field].is_null();
            let is_shared = candidate.value.is_null() || samples.iter().any(has_field);
            let is_scalar = !candidate.value.is_array() && !candidate.value.is_object();
            if is_shared && is_scalar && !all.contains(&candidate) && candidate.fits(samples) {
                all.push(candidate);
            }
        }
    }
    all.sort_by_key(|Candidate { value, .. }| {
        (value.is_null(), value.is_string(), value.is_number())
    });
    all
}

impl ApiTrial<'_> {
    /// Returns the declared mark, or else the learned one.
    pub fn success_mark(&self) -> Option<&SuccessMark> {
        self.config.success.as_ref().or(self.progress.success.as_ref())
    }

    /// Learns the mark of success. The trial then begins again, if it has met errors inside a 2xx.
    pub(super) fn learn_success(&mut self, caller: &mut TrialCaller<'_>) -> Result<(), Stop> {
        if self.progress.success.is_some() {
            return Ok(());
        }
        let mut samples = self.take_samples(caller);
        if let Some(SuccessMark(declared)) = &self.config.success {
            let is_absent = |field: &String| {
                samples.iter().all(|sample| sample.reply.body.get(field).is_none())
            };
            let mut required =
                declared.iter().filter(|(_, value)| !value.as_array().is_some_and(Vec::is_empty));
            if let Some((field, _)) =
                required.find(|(field, _)| !samples.is_empty() && is_absent(field))
            {
                return Err(Stop::Error(format!(
                    "`config.success` names `{field}`, which no successful response has at its top level"
                )));
            }
            return self.restore(caller);
        }
        let candidates = list_candidates(&samples);
        if !candidates.is_empty() {
            for write in samples.iter_mut().filter(|sample| !sample.is_read).take(PROBED_MAX) {
                write.probe_write(caller);
                self.renew_unchecked_session(caller);
            }
        }
        let found = candidates.iter().find(|candidate| self.is_mark(caller, candidate, &samples));
        let Some(mark) = found.filter(|_| caller.system.failure().is_none()) else {
            return self.restore(caller);
        };
        self.progress.success = Some(mark.to_mark());
        let mut replies = samples.iter().flat_map(|sample| {
            sample.probes.iter().chain(&sample.repetition).chain([&sample.reply])
        });
        if !replies.any(|reply| mark.is_error_in_2xx(reply)) {
            return self.restore(caller);
        }
        let Progress { success, finished_tasks, .. } = std::mem::take(&mut self.progress);
        self.progress = Progress { success, finished_tasks, ..Progress::default() };
        Err(Stop::Reboot)
    }

    /// Logs in again if no status tells whether a write has ended the session.
    fn renew_unchecked_session(&self, caller: &mut TrialCaller<'_>) {
        if self.progress.private.is_none() {
            _ = self.log_in(caller, false);
        }
    }

    fn take_samples(&self, caller: &mut TrialCaller<'_>) -> Vec<Sample> {
        let is_read = |name: &str| {
            self.progress.working[name].reads()
                || self.progress.producer(name).is_some_and(|producer| producer.is_read)
        };
        let derived = self
            .progress
            .working
            .iter()
            .filter(|(_, request)| request.derived && request.result.is_none());
        let mut operations = Vec::from_iter(derived);
        operations.sort_by_key(|(name, _)| !is_read(name));
        self.renew_unchecked_session(caller);
        let (shared, mut samples, mut probed) = (caller.new_data_set(), Vec::new(), 0);
        for (name, request) in operations {
            let is_read = is_read(name);
            let data = if is_read { shared } else { caller.new_data_set() };
            let reply = self.call_on(caller, request, data);
            if !reply.is_success() || !reply.body.is_object() {
                continue;
            }
            let (name, request) = (name.clone(), request.clone());
            let mut sample =
                Sample { name, request, is_read, reply, probes: Vec::new(), repetition: None };
            if !is_read {
                self.renew_unchecked_session(caller);
            } else if probed < PROBED_MAX {
                sample.probe_unknown_id(caller);
                probed += sample.probes.len();
            }
            samples.push(sample);
        }
        samples
    }

    fn is_mark(
        &self,
        caller: &mut TrialCaller<'_>,
        candidate: &Candidate,
        samples: &[Sample],
    ) -> bool {
        let may_be_state = candidate.may_be_state(samples);
        let has_evidence = |sample: &Sample| {
            let mut others = sample.probes.iter().chain(&sample.repetition);
            if !may_be_state {
                return candidate.rejects(&sample.reply)
                    || others.any(|other| candidate.rejects(other));
            }
            // An error lacks the data, which a resource in another state still has.
            let lacks_data = |other: &Reply| {
                list_members(&sample.reply).any(|(key, _)| other.body[key].is_null())
            };
            candidate.is_in(&sample.reply)
                && others.any(|other| candidate.is_error_in_2xx(other) && lacks_data(other))
                || candidate.value.is_boolean()
                    && candidate.rejects(&sample.reply)
                    && !sample.is_resource()
        };
        let is_sent =
            |sample: &Sample| !sample.is_read && sample.request.args.contains_key(&candidate.field);
        if may_be_state && samples.iter().any(is_sent) {
            return false;
        }
        if !samples.iter().any(has_evidence) || self.differs_by_resource(caller, candidate, samples)
        {
            return false;
        }
        for write in samples.iter().filter(|sample| !sample.is_read) {
            let data = caller.new_data_set();
            if !candidate.rejects(&write.reply) {
                if !write.repetition.as_ref().is_some_and(|reply| candidate.is_error_in_2xx(reply))
                {
                    continue;
                }
                self.call_on(caller, &write.request, data);
            }
            let (reply, has_changed) = self.watch_effect(caller, &write.name, data);
            if has_changed && candidate.rejects(&reply) {
                return false;
            }
        }
        self.outlasts_writes(caller, candidate, samples)
    }

    /// Returns true if a newer resource has another value, such as the time of its creation.
    fn differs_by_resource(
        &self,
        caller: &mut TrialCaller<'_>,
        candidate: &Candidate,
        samples: &[Sample],
    ) -> bool {
        let reads =
            samples.iter().filter(|sample| sample.is_read && candidate.is_in(&sample.reply));
        let data = caller.new_data_set();
        reads.filter(|read| !read.probes.is_empty()).any(|read| {
            let reply = self.call_on(caller, &read.request, data);
            candidate.is_other_state(read, &reply)
        })
    }

    /// Returns true if no write, and no work that one starts, changes the field in a read.
    fn outlasts_writes(
        &self,
        caller: &mut TrialCaller<'_>,
        candidate: &Candidate,
        samples: &[Sample],
    ) -> bool {
        let may_be_state = candidate.may_be_state(samples);
        let mut pending: Vec<(&Sample, DataSet)> = Vec::new();
        for write in samples.iter().filter(|sample| !sample.is_read) {
            let data = caller.new_data_set();
            self.call_on(caller, &write.request, data);
            self.renew_unchecked_session(caller);
            let is_related = |read: &&Sample| {
                let is_shared = |source| {
                    source == write.name || write.request.sources().any(|other| other == source)
                };
                read.is_read
                    && candidate.is_in(&read.reply)
                    && read.request.sources().any(is_shared)
            };
            pending.extend(samples.iter().filter(is_related).map(|read| (read, data)));
        }
        for pause in [DEFAULT_WAIT, WATCH_LIMIT] {
            caller.wait(pause);
            _ = self.log_in(caller, false);
            for (read, data) in &pending {
                let reply = self.call_on(caller, &read.request, *data);
                if candidate.is_other_state(read, &reply)
                    && (may_be_state || has_nested_data(&reply))
                {
                    return false;
                }
            }
        }
        true
    }
}
