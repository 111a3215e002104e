//! Makes the calls of the API trial, whose requests are not yet among the scenario's operations.

use super::trial::ApiTrial;
use super::{Args, Services};
use crate::caller::{Caller, SESSION};
use crate::trial::ACCEPTED;
use crate::{Call, Class, NO_SESSION, Reply};
use squall_config::programs::Declaration;
use squall_engine::units::Span;

const SOURCES_DEPTH_MAX: usize = 16;
/// The pauses, in seconds, before a request is repeated because its resource has not appeared.
const LATE_PAUSES: [u64; 4] = [1, 2, 4, 8];
const NOT_FOUND: u16 = 404;

pub(super) type TrialCaller<'a> = Caller<'a, dyn Services + 'a>;

/// Identifies the calls that have created the data for a request. It is their [`Call::key`].
#[derive(Clone, Copy)]
pub(super) struct DataSet(u32);

fn to_call(name: &str, declaration: &Declaration, session: u32) -> Call {
    let (operation, declaration) = (name.to_string(), Some(declaration.clone().into()));
    Call { operation, declaration, session, shares_results: true, ..Call::default() }
}

impl TrialCaller<'_> {
    pub(super) fn new_data_set(&mut self) -> DataSet {
        self.keys += 1;
        DataSet(self.keys - 1)
    }

    /// Returns the reply to the call of an operation that has created part of a data set.
    pub(super) fn find_creation(&self, name: &str, DataSet(key): DataSet) -> Option<&Reply> {
        let mut records = self.records.iter();
        let found = records.rfind(|own| own.call.key == key && own.call.operation == name)?;
        Some(&found.reply)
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
        self.create_sources(caller, request, data, 0);
        self.send_when_ready(caller, request, &Call { key, ..to_call("", request, SESSION) })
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
                && self.working.get(name).is_some_and(|source| !source.is_get())
        };
        let is_missing = |reply: &Reply| {
            let is_pending = reply.status == ACCEPTED || reply.is_success() && reply.body.is_null();
            reply.status == NOT_FOUND || request.is_get() && is_pending
        };
        let route = request.line().split('?').next().unwrap_or_default();
        let mut reply = caller.fill_and_send(call.clone());
        if request.sources().any(is_write) && !self.awaited_in_vain.borrow().contains(route) {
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
        reply
    }

    /// Stops at the first source that fails, since the request cannot be sent then.
    fn create_sources(
        &self,
        caller: &mut TrialCaller<'_>,
        request: &Declaration,
        data @ DataSet(key): DataSet,
        depth: usize,
    ) {
        for name in request.sources().filter(|name| !self.config.is_session_step(name)) {
            if caller.find_creation(name, data).is_none()
                && depth < SOURCES_DEPTH_MAX
                && let Some(source) = self.working.get(name)
            {
                self.create_sources(caller, source, data, depth + 1);
                let call = Call { key, ..to_call(name, source, SESSION) };
                let reply = self.send_when_ready(caller, source, &call);
                caller.record(call, &reply, String::new());
            }
            if !caller.find_creation(name, data).is_some_and(Reply::is_success) {
                return;
            }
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
            let step = self.working.get(name).ok_or_else(missing)?;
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
        let Some(private) = &self.private else { return Ok(()) };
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
        for candidate in candidates.filter(|candidate| candidate.sources().next().is_none()) {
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
