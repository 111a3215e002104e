//! Notices the operations that break the system, end the session or delete the data of others.

use super::calls::TrialCaller;
use super::fields::{list_slots, omit};
use super::producers::Producer;
use super::progress::{Omission, Task};
use super::trial::{ApiTrial, Stop};
use crate::data::{NO_SESSION, TrialCrash};
use squall_config::api::{Endpoint, to_unused};
use squall_config::programs::{ACCOUNT, Argument, Declaration, expand};
use squall_engine::units::Span;

/// The pause before a failed login is repeated. The trial logs in after each write, which can
/// exhaust a limit on the logins in a minute.
const RATE_LIMIT_PAUSE: Span = Span::secs(61);
/// How many creations must fail to show that an operation has stopped all writes.
const PROBES: usize = 2;
/// The argument that replaces `{account}` where a step of the session is repeated.
const OTHER_ACCOUNT: &str = "other";

impl ApiTrial<'_> {
    /// Omits an operation after which a program has failed, the account cannot log in, or nothing
    /// can be created.
    pub(super) fn check_health(
        &mut self,
        caller: &mut TrialCaller<'_>,
        name: &str,
        request: &Declaration,
        has_succeeded: bool,
    ) -> Result<(), Stop> {
        let mut problem = caller.system.failure();
        if problem.is_none() && has_succeeded && (!request.is_get() || !request.fails.is_empty()) {
            problem = self.log_in(caller, false).err().and_then(|_| {
                caller.wait(RATE_LIMIT_PAUSE);
                self.log_in(caller, false).err()
            });
            problem = problem.or_else(|| self.probe_creations(caller, name, request));
        }
        let Some(problem) = caller.system.failure().or(problem) else { return Ok(()) };
        let reason = format!("after it, {problem}");
        self.omit_harmful(caller, name, request, reason, has_succeeded);
        if self.has_failing_creations(caller, name) {
            Err(Stop::Reboot)
        } else {
            self.recover(caller)
        }
    }

    /// Records a crash during a task, with its suspects, and asks for a boot.
    pub(super) fn record_crash(
        &mut self,
        caller: &TrialCaller<'_>,
        task: &Task,
    ) -> Result<(), Stop> {
        if matches!(task, Task::RepeatSuspects(_)) {
            return Ok(());
        }
        let Some((call, problem)) =
            caller.system.last_call_before_crash().zip(caller.system.failure())
        else {
            return Ok(());
        };
        let mut last = call.declaration(self.config).clone();
        if call.session == NO_SESSION && call.args.is_empty() {
            // The probe for a server leaves the parameters of its path empty.
            last.http = last.http.map(|line| expand(&line, &mut |_| String::new()));
        }
        for (name, argument) in &mut last.args {
            // An id without an earlier call is one that the trial has invented.
            if argument.source().is_some() && call.ancestors.is_empty() {
                *argument = Argument::Choice(Vec::from_iter(call.args.get(name).cloned()));
            }
        }
        let operation = task.operation().unwrap_or("request").to_string();
        let blamed =
            self.progress.harmful.get(&operation).map(|omission| omission.declaration.clone());
        let sentence = format!("after `{}`, {problem}", blamed.as_ref().unwrap_or(&last).line());
        let mut suspects = Vec::from_iter([last].into_iter().chain(blamed));
        suspects.dedup();
        if self.progress.crashes.iter().all(|earlier| earlier.suspects != suspects) {
            self.progress.crashes.push(TrialCrash { sentence, operation, suspects });
        }
        Err(Stop::Reboot)
    }

    /// Describes the failure of the probes, if a request may have changed a setting of the service.
    fn probe_creations(
        &self,
        caller: &mut TrialCaller<'_>,
        name: &str,
        request: &Declaration,
    ) -> Option<String> {
        let is_own = |source| self.progress.producer(source).is_some_and(|own| own.has_own_ids);
        let is_local = request.sources().any(is_own);
        (!is_local && self.has_failing_creations(caller, name))
            .then(|| "the creations that had worked fail".to_string())
    }

    fn has_failing_creations(&self, caller: &mut TrialCaller<'_>, culprit: &str) -> bool {
        let creations = self.progress.producers.iter().filter(|producer| {
            producer.is_creation && producer.has_ids() && producer.name != culprit
        });
        let requests = creations.filter_map(|producer| self.progress.working.get(&producer.name));
        let simple = requests.filter(|own| !own.expects_errors() && own.sources().next().is_none());
        let probes = Vec::from_iter(simple.take(PROBES));
        !probes.is_empty() && probes.iter().all(|probe| !self.call(caller, probe).is_success())
    }

    /// Omits an operation, and plans one more try on a second account or resource.
    fn omit_harmful(
        &mut self,
        caller: &mut TrialCaller<'_>,
        name: &str,
        request: &Declaration,
        reason: String,
        has_succeeded: bool,
    ) {
        if caller.system.failure().is_some() {
            self.before_omission = Some(self.progress.clone());
        }
        self.progress.omit(name, &reason);
        let declaration = request.clone();
        let omission = Omission { declaration, reason, has_succeeded, ..Omission::default() };
        self.progress.omitted.insert(name.to_string(), omission.clone());
        let is_first = self.progress.harmful.insert(name.to_string(), omission).is_none();
        let Some(endpoint) = self.find_endpoint(name) else { return };
        let captured = self.config.captured_names();
        let has_other_target = endpoint.path.contains('{')
            || request.sources().next().is_some()
            || request.placeholders().iter().any(|(_, own)| captured.contains(own))
            || list_slots(&self.without_credentials(endpoint)).len() < list_slots(endpoint).len();
        if is_first && has_other_target && !request.is_get() && caller.system.failure().is_none() {
            self.progress.tasks.push_front(Task::Try(name.to_string()));
            for step in self.config.session.iter().flat_map(|session| session.setup.iter().rev()) {
                self.progress.tasks.push_front(Task::RepeatStep(step.clone()));
            }
        }
    }

    /// Returns true if a step of the session sends a field with this name, such as a password.
    pub(super) fn is_credential(&self, field: &str) -> bool {
        let steps = self.config.session.iter().flat_map(|session| &session.login);
        let mut bodies = steps.filter_map(|step| self.progress.working.get(step)?.body.as_ref());
        bodies.any(|body| {
            body.contains(&format!("\"{field}\"")) || body.split(['&', '=']).any(|own| own == field)
        })
    }

    /// Removes the login's fields from an update of the own account that has done harm.
    pub(super) fn without_credentials(&self, endpoint: &Endpoint) -> Endpoint {
        let mut harmless = endpoint.clone();
        if self.progress.harmful.contains_key(&endpoint.name) && !endpoint.path.contains('{') {
            for slot in list_slots(endpoint) {
                if !slot.field.is_required && self.is_credential(&slot.field.name) {
                    omit(&mut harmless, &slot);
                }
            }
        }
        harmless
    }

    /// Adds an operation that creates a second account or resource, as a step of the session does.
    pub(super) fn repeat_step(
        &mut self,
        caller: &mut TrialCaller<'_>,
        step: &str,
    ) -> Result<(), Stop> {
        let name = to_unused(&format!("{step}-other"), &|name| {
            self.find_endpoint(name).is_some() || self.config.operations.contains_key(name)
        });
        let mut request = self.progress.working[step].clone();
        if request.is_get()
            || self.overrides[&name]["skip"] == true
            || !self.progress.auxiliary.insert(name.clone())
        {
            return Ok(());
        }
        request.derived = true;
        request.capture.clear();
        if request.placeholders().iter().any(|(_, own)| own == ACCOUNT) {
            let (own, other) = (format!("{{{ACCOUNT}}}"), format!("{{{OTHER_ACCOUNT}}}"));
            let Declaration { http, body, headers, args, .. } = &mut request;
            for template in http.iter_mut().chain(body).chain(headers.values_mut()) {
                *template = template.replace(&own, &other);
            }
            args.insert(OTHER_ACCOUNT.to_string(), Argument::Unique);
        }
        let replies = [(); 2].map(|()| self.call(caller, &request));
        if !replies.iter().all(|reply| reply.is_success()) {
            return self.restore(caller);
        }
        let line = request.line().split('?').next().unwrap_or_default();
        let (method, path) = line.split_once(' ').unwrap_or(("", line));
        let (method, path) = (method.to_string(), path.to_string());
        let endpoint = Endpoint { name: name.clone(), method, path, ..Endpoint::default() };
        let mut producer = Producer::of_write(&endpoint, &request.args, &replies);
        producer.is_creation = true;
        producer.is_stand_in = true;
        self.progress.add_producer(producer);
        self.keep(caller, &name, request)
    }

    /// Logs in again after a harmful operation, or asks for a new boot.
    fn recover(&mut self, caller: &mut TrialCaller<'_>) -> Result<(), Stop> {
        self.watched = None;
        self.shared_data = None;
        let has_recovered = caller.system.failure().is_none()
            && (self.log_in(caller, false).is_ok() || self.log_in(caller, true).is_ok());
        if has_recovered { Ok(()) } else { Err(Stop::Reboot) }
    }

    /// Recovers if requests that are not kept have broken the system or ended the session.
    pub(super) fn restore(&mut self, caller: &mut TrialCaller<'_>) -> Result<(), Stop> {
        if caller.system.failure().is_some() || self.check_session(caller).is_err() {
            return self.recover(caller);
        }
        Ok(())
    }

    /// Omits an operation that ends the session, or deletes resources whose ids it did not get.
    pub(super) fn check_for_damage(
        &mut self,
        caller: &mut TrialCaller<'_>,
        name: &str,
    ) -> Result<(), Stop> {
        let Some(operation) = self.progress.working.get(name).cloned() else { return Ok(()) };
        let mut data = caller.new_data_set();
        let mut watched = Vec::new();
        if operation.is_get() {
            data = *self.shared_data.get_or_insert(data);
        } else {
            watched = self.watched.take().unwrap_or_else(|| self.create_watched(caller));
        }
        self.call_on(caller, &operation, data);
        let mut reason = caller.system.failure().map(|problem| format!("after it, {problem}"));
        if self.check_session(caller).is_err() {
            reason.get_or_insert("ends the session".to_string());
        }
        if reason.is_none() && !watched.iter().all(|resource| self.is_intact(caller, resource)) {
            // A resource may have expired by itself, so repeat the operation with new ones.
            watched = self.create_watched(caller);
            self.call(caller, &operation);
            let lost = watched.iter().find(|resource| !self.is_intact(caller, resource));
            reason = lost.map(|lost| format!("deletes what `{}` has created", lost.writer));
        }
        let Some(reason) = reason else {
            self.watched = (!operation.is_get()).then_some(watched);
            return Ok(());
        };
        self.omit_harmful(caller, name, &operation, reason, true);
        self.recover(caller)
    }
}
