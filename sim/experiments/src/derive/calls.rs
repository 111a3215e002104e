//! Makes the calls of the API trial, whose requests are not yet among the scenario's operations.

use super::trial::ApiTrial;
use super::{Args, Services};
use crate::data::ACCEPTED;
use crate::data::{Call, CallRecord, Class, NO_SESSION, Reply};
use crate::run::caller::{Caller, SESSION};
use crate::run::script::DEFAULT_WAIT;
use squall_config::programs::{Declaration, SetupRules};
use squall_engine::units::Span;

/// The pauses, in seconds, before a request is repeated because its resource has not appeared.
const LATE_PAUSES: [u64; 4] = [1, 2, 4, 8];
const NOT_FOUND: u16 = 404;

pub(super) type TrialCaller<'a> = Caller<'a, dyn Services + 'a>;

/// Identifies the calls that have created the data for a request. It is their [`Call::key`].
#[derive(Clone, Copy)]
pub(super) struct DataSet(u32);

fn to_call(name: &str, declaration: &Declaration, session: u32) -> Call {
    let (operation, declaration) = (name.to_string(), Some(declaration.clone().into()));
    Call { operation, declaration, session, ..Call::default() }
}

impl TrialCaller<'_> {
    pub(super) fn new_data_set(&mut self) -> DataSet {
        self.keys += 1;
        DataSet(self.keys - 1)
    }

    /// Returns the replies to the calls of an operation that have created parts of a data set.
    pub(super) fn list_creations(
        &self,
        name: &str,
        DataSet(key): DataSet,
    ) -> impl Iterator<Item = &Reply> {
        let is_own = move |own: &&CallRecord| own.call.key == key && own.call.operation == name;
        self.records.iter().filter(is_own).map(|record| &record.reply)
    }

    /// Returns the call of an operation that has worked before, and has failed in a data set.
    pub(super) fn find_failed_creation(&self, DataSet(key): DataSet) -> Option<&Call> {
        let failed = self.records.iter().find(|CallRecord { call, reply, .. }| {
            let declaration = call.declaration(self.config);
            let is_reliable = declaration.derived && !declaration.expects_errors();
            call.key == key && is_reliable && reply.status > 0 && !reply.is_success()
        });
        failed.map(|record| &record.call)
    }

    /// Returns true if a lookup has not found its row.
    pub(super) fn has_missed_row(&self) -> bool {
        self.records.iter().any(|CallRecord { call, reply, .. }| {
            call.declaration(self.config).lookup().is_some() && reply.body.is_null()
        })
    }

    /// Forgets all data sets. The results of the session's steps remain.
    pub(super) fn forget_data(&mut self) {
        self.records.retain(|record| record.call.is_login_step);
    }

    /// Sends a request with exactly these arguments.
    pub(super) fn send_with(&mut self, request: &Declaration, args: &Args, session: u32) -> Reply {
        self.send(&Call { args: args.clone(), ..to_call("", request, session) })
    }

    fn fill_and_send(&mut self, call: Call) -> Reply {
        self.fill(call, 0).map_or_else(Reply::unsent, |call| self.send(&call))
    }
}

impl ApiTrial<'_> {
    /// Sends a request on new data.
    pub(super) fn call(&self, caller: &mut TrialCaller<'_>, request: &Declaration) -> Reply {
        let data = caller.new_data_set();
        self.call_on(caller, request, data)
    }

    /// Sends a request, after the operations whose results it needs and that `data` lacks.
    pub(super) fn call_on(
        &self,
        caller: &mut TrialCaller<'_>,
        request: &Declaration,
        data @ DataSet(key): DataSet,
    ) -> Reply {
        if let Err(problem) = self.set_up(caller, request, data) {
            return Reply::unsent(problem);
        }
        self.send_when_ready(caller, request, &Call { key, ..to_call("", request, SESSION) })
    }

    /// Makes the calls of a request's setup, and returns its own call with all arguments.
    pub(super) fn prepare(
        &self,
        caller: &mut TrialCaller<'_>,
        request: &Declaration,
        data @ DataSet(key): DataSet,
    ) -> Result<Call, String> {
        self.set_up(caller, request, data)?;
        caller.fill(Call { key, ..to_call("", request, SESSION) }, 0)
    }

    /// Sends a call, and repeats it while a resource that was written for it has not appeared.
    fn send_when_ready(
        &self,
        caller: &mut TrialCaller<'_>,
        request: &Declaration,
        call: &Call,
    ) -> Reply {
        let is_write = |name: &str| {
            !self.config.is_session_step(name)
                && self.progress.working.get(name).is_some_and(|source| !source.is_get())
        };
        let is_missing = |reply: &Reply| {
            let is_pending = reply.status == ACCEPTED || reply.is_success() && reply.body.is_null();
            reply.status == NOT_FOUND || request.is_get() && is_pending
        };
        let route = request.line().split('?').next().unwrap_or_default();
        let mut reply = caller.fill_and_send(call.clone());
        // A write fails for many reasons, so it waits only for resources that may be late.
        let mut sources = request.sources().filter(|source| is_write(source));
        if reply.is_success() && !is_missing(&reply) {
            self.prompt_sources.borrow_mut().extend(sources.by_ref().map(String::from));
        }
        let may_be_late =
            |source| request.is_get() || !self.prompt_sources.borrow().contains(source);
        if sources.any(may_be_late) && !self.awaited_in_vain.borrow().contains(route) {
            for seconds in LATE_PAUSES {
                if is_missing(&reply) {
                    caller.wait(Span::secs(seconds));
                    reply = caller.fill_and_send(call.clone());
                }
            }
            if is_missing(&reply) {
                self.awaited_in_vain.borrow_mut().insert(route.to_string());
            }
        }
        if reply.is_success() && !is_missing(&reply) {
            self.awaited_in_vain.borrow_mut().remove(route);
        }
        self.track_consumption(request, &reply);
        reply
    }

    /// Returns the calls that an experiment makes before a request.
    pub(super) fn list_setup(&self, request: &Declaration) -> Vec<String> {
        let operations = &self.progress.working;
        let is_callable =
            &|name: &str| operations.contains_key(name) && !self.config.is_session_step(name);
        SetupRules { operations, is_callable, shares_results: false }.list_for(request)
    }

    /// Makes the calls of a request's setup that `data` lacks. Returns the first that has failed.
    pub(super) fn set_up(
        &self,
        caller: &mut TrialCaller<'_>,
        request: &Declaration,
        data @ DataSet(key): DataSet,
    ) -> Result<(), String> {
        let setup = self.list_setup(request);
        for (index, name) in setup.iter().enumerate() {
            let instance = setup[..index].iter().filter(|earlier| *earlier == name).count();
            if caller.list_creations(name, data).nth(instance).is_none() {
                let source = &self.progress.working[name];
                let call = Call { key, ..to_call(name, source, SESSION) };
                let reply = match self.find_only_success(name) {
                    Some(reply) if instance == 0 => reply,
                    _ => self.send_when_ready(caller, source, &call),
                };
                caller.record(call, &reply, String::new());
                self.await_effect(caller, &reply);
            }
            let reply = caller.list_creations(name, data).nth(instance);
            if let Some(failed) = reply.filter(|reply| !reply.is_success()) {
                return Err(format!("in its setup, `{name}` fails: {}", failed.summary));
            }
        }
        Ok(())
    }

    /// Waits as an experiment does, if a request's work is still in progress.
    pub(super) fn await_effect(&self, caller: &mut TrialCaller<'_>, reply: &Reply) {
        if reply.status == ACCEPTED {
            caller.wait(self.config.compare.wait.unwrap_or(DEFAULT_WAIT));
        }
    }

    /// Begins a new session, and checks that it works.
    pub(super) fn log_in(
        &self,
        caller: &mut TrialCaller<'_>,
        has_new_account: bool,
    ) -> Result<(), String> {
        let Some(session) = &self.config.session else { return Ok(()) };
        caller.system.log_out(SESSION);
        let mut names = Vec::from_iter(&session.login);
        if has_new_account && !session.setup.is_empty() {
            caller.system.begin_account();
            names = session.steps().collect();
        }
        let mut steps = Vec::new();
        for name in names {
            let missing = || format!("the session's `{name}` needs `http` or `grpc`");
            let step = self.progress.working.get(name).ok_or_else(missing)?;
            steps.push(Call { is_login_step: true, ..to_call(name, step, SESSION) });
        }
        caller.system.set_login_steps(steps);
        let reply = caller.retry(SESSION, &mut |caller| match caller.log_in(SESSION) {
            Ok(()) => Reply { class: Class::Succeeded, ..Reply::default() },
            Err(reply) => *reply,
        });
        match caller.system.next_login_step(SESSION) {
            Some(step) => {
                Err(format!("the session's `{}` fails: {}", step.operation, reply.summary))
            }
            None => self.check_session(caller),
        }
    }

    pub(super) fn check_session(&self, caller: &mut TrialCaller<'_>) -> Result<(), String> {
        let Some(private) = &self.progress.private else { return Ok(()) };
        let reply = self.call(caller, private);
        if reply.is_success() {
            return Ok(());
        }
        Err(format!("`{}` gets {}", private.line(), reply.summary))
    }

    /// Returns the first of `candidates` that needs the session, but no earlier result.
    pub(super) fn find_private(
        &self,
        caller: &mut TrialCaller<'_>,
        candidates: &mut dyn Iterator<Item = Declaration>,
    ) -> Option<Declaration> {
        self.config.session.as_ref()?;
        for candidate in candidates.filter(|candidate| candidate.prerequisites().next().is_none()) {
            let mut succeeds =
                |session| caller.fill_and_send(to_call("", &candidate, session)).is_success();
            if succeeds(NO_SESSION) || !succeeds(SESSION) {
                continue;
            }
            if succeeds(SESSION) {
                return Some(candidate);
            }
            // A logout succeeds only once.
            _ = self.log_in(caller, false);
        }
        None
    }
}
