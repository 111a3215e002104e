//! Tries the requests of each endpoint, one at a time and without faults.

use super::calls::TrialCaller;
use super::links::{self, Producer};
use super::requests::{PathParameter, STYLES, Texts, Writer, path_parameters};
use super::{Services, servers};
use crate::Reply;
use crate::caller::Caller;
use serde::Deserialize;
use serde_json::{Value, json};
use squall_config::api::{Endpoint, Source, to_name};
use squall_config::programs::{Argument, Config, Declaration, Declarations};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::path::Path;

/// How often the endpoints that have failed are tried, since later ones can create their data.
const PASSES_MAX: usize = 3;

/// Why a trial has ended early.
#[derive(Debug)]
pub enum Stop {
    /// An operation has broken the system. The trial can be repeated after a new boot, without it.
    Reboot,
    /// The caller has ended the trial.
    Cancelled,
    Error(String),
}

/// An endpoint that the workload leaves out.
#[derive(Clone)]
pub(super) struct Omission {
    pub(super) declaration: Declaration,
    pub(super) reason: String,
    pub(super) has_succeeded: bool,
}

/// Gets the number of endpoints that have been tried, and that of all. It can end the trial.
pub type OnProgress<'a> = dyn FnMut(usize, usize) -> ControlFlow<()> + 'a;

/// Derives the operations of one scenario.
pub struct ApiTrial<'a> {
    pub(super) config: &'a Config,
    /// The scenario's `config.operations`, with only the keys that the user wrote.
    pub(super) overrides: &'a Value,
    pub(super) directory: &'a Path,
    pub(super) endpoints: Vec<Endpoint>,
    pub(super) default_server: String,
    /// The hand-written operations, and the derived ones that have succeeded.
    pub(super) working: Declarations,
    pub(super) omitted: BTreeMap<String, Omission>,
    /// The operations that broke the system in an earlier boot.
    harmful: BTreeMap<String, Omission>,
    pub(super) producers: Vec<Producer>,
    /// An operation that succeeds only within a session, and so shows whether that is alive.
    pub(super) private: Option<Declaration>,
    /// The routes whose resource has stayed missing. They get no further time until they succeed.
    pub(super) awaited_in_vain: RefCell<BTreeSet<String>>,
}

/// Lists the 404 of an operation with a constant id, whose resource another operation may delete.
fn allow_missing(mut declaration: Declaration) -> Declaration {
    let path = declaration.line().split('?').next().unwrap_or_default();
    let has_constant_id = declaration.args.iter().any(|(name, argument)| {
        let is_id = links::id_stem(name).is_some() || path.contains(&format!("{{{name}}}"));
        is_id && matches!(argument, Argument::Choice(_))
    });
    if has_constant_id && !declaration.absent.contains(&404) && !declaration.accepts(404) {
        declaration.fails.push(404);
    }
    declaration
}

impl<'a> ApiTrial<'a> {
    /// Checks the descriptions of `config`, whose paths are relative to `directory`.
    pub fn new(
        config: &'a Config,
        overrides: &'a Value,
        directory: &'a Path,
    ) -> Result<ApiTrial<'a>, String> {
        for entry in &config.api {
            servers::check(Source::new(entry), config, directory)?;
        }
        Ok(ApiTrial {
            config,
            overrides,
            directory,
            endpoints: Vec::new(),
            default_server: String::new(),
            working: Declarations::new(),
            omitted: BTreeMap::new(),
            harmful: BTreeMap::new(),
            producers: Vec::new(),
            private: None,
            awaited_in_vain: RefCell::default(),
        })
    }

    /// Tries all endpoints in a system that has just booted.
    pub fn run(
        &mut self,
        services: &mut dyn Services,
        on_progress: &mut OnProgress<'_>,
    ) -> Result<(), Stop> {
        let mut caller: TrialCaller<'_> = Caller::new(services, self.config);
        // The trial must notice an operation that ends the session.
        caller.renews_sessions = false;
        let caller = &mut caller;
        self.begin(caller).map_err(Stop::Error)?;
        let mut pending = self.endpoints.clone();
        pending.retain(|own| {
            !self.is_replaced(own) && !self.is_skipped(own) && !self.harmful.contains_key(&own.name)
        });
        pending.sort_by_cached_key(links::trial_order);
        let reads = pending.iter().filter(|own| own.method == "GET" && own.problem.is_none());
        let mut requests = reads.filter_map(|read| self.propose(read).into_iter().next());
        self.private = self.find_private(caller, &mut requests);
        for _ in 0..PASSES_MAX {
            let count = self.working.len();
            for endpoint in &pending {
                self.report_progress(on_progress)?;
                self.try_endpoint(caller, endpoint)?;
            }
            pending.retain(|Endpoint { name, .. }| {
                self.omitted.get(name).is_some_and(|omission| !omission.has_succeeded)
                    && !self.harmful.contains_key(name)
            });
            if self.working.len() == count {
                break;
            }
        }
        self.add_read_backs(caller);
        self.omit_destructive(caller, on_progress)
    }

    pub(super) fn report_progress(&self, on_progress: &mut OnProgress<'_>) -> Result<(), Stop> {
        let tried = self.endpoints.iter().filter(|own| {
            self.working.contains_key(&own.name) || self.omitted.contains_key(&own.name)
        });
        match on_progress(tried.count(), self.endpoints.len()) {
            ControlFlow::Continue(()) => Ok(()),
            ControlFlow::Break(()) => Err(Stop::Cancelled),
        }
    }

    /// Forgets the results of an earlier boot, loads the endpoints, and logs in.
    fn begin(&mut self, caller: &mut TrialCaller<'_>) -> Result<(), String> {
        self.endpoints.clear();
        self.producers.clear();
        self.omitted = self.harmful.clone();
        self.private = None;
        self.awaited_in_vain.get_mut().clear();
        for entry in &self.config.api {
            servers::load(Source::new(entry), caller, self.directory, &mut self.endpoints)?;
        }
        self.working = self.config.operations.clone();
        self.working.retain(|_, operation| operation.has_request());
        self.default_server = servers::assign(&mut self.working, &self.endpoints, self.config);
        self.check_overrides()?;
        self.log_in(caller, true)
    }

    pub fn list_harmful(&self) -> Vec<&str> {
        self.harmful.keys().map(String::as_str).collect()
    }

    /// Returns true if a hand-written operation has the endpoint's name or its request.
    pub(super) fn is_replaced(&self, endpoint: &Endpoint) -> bool {
        self.config.operations.iter().any(|(name, own)| {
            own.has_request() && (*name == endpoint.name || own.line() == endpoint.line())
        })
    }

    pub(super) fn is_skipped(&self, endpoint: &Endpoint) -> bool {
        self.overrides[&endpoint.name]["skip"] == true
    }

    /// Returns the distinct requests for an endpoint, most likely first.
    fn propose(&self, endpoint: &Endpoint) -> Vec<Declaration> {
        let (captured, mut all) = (self.config.captured_names(), Vec::new());
        let overridden = self.config.operations.get(&endpoint.name).map(|own| &own.args);
        let parameters = path_parameters(&endpoint.path);
        for mut fixed in links::propose(endpoint, &self.producers, &self.working) {
            fixed.retain(|name, _| !captured.contains(name));
            fixed.extend(overridden.cloned().unwrap_or_default());
            let has_id = |parameter: &PathParameter<'_>| {
                let name = to_name(parameter.name);
                fixed.contains_key(&name) || captured.contains(&name)
            };
            if endpoint.method == "DELETE" && !parameters.last().is_none_or(has_id) {
                continue;
            }
            let mut styles = STYLES;
            // A write to the example's path would always replace the same resource.
            if endpoint.method != "GET" && !parameters.iter().all(has_id) {
                styles.swap(0, 1);
            }
            for style in styles {
                // A server may need equal texts, such as a password and its confirmation.
                for texts in [Texts::Distinct, Texts::MayRepeat] {
                    let writer = Writer::new(style, texts, &fixed, &captured);
                    let declaration = self.apply_overrides(&endpoint.name, writer.write(endpoint));
                    if !all.contains(&declaration) {
                        all.push(declaration);
                    }
                }
            }
        }
        all
    }

    fn apply_overrides(&self, name: &str, mut declaration: Declaration) -> Declaration {
        for header in self.config.session.iter().flat_map(|session| session.headers.keys()) {
            declaration.headers.retain(|own, _| !own.eq_ignore_ascii_case(header));
        }
        let mut table = json!(declaration);
        for (key, value) in self.overrides[name].as_object().into_iter().flatten() {
            match (&mut table[key], value) {
                (Value::Object(old), Value::Object(new)) => old.extend(new.clone()),
                (old, new) => old.clone_from(new),
            }
        }
        let mut declaration = Declaration::deserialize(table).unwrap_or(declaration);
        let used = declaration.placeholders();
        declaration.args.retain(|name, _| used.iter().any(|(_, placeholder)| placeholder == name));
        declaration
    }

    /// Keeps the first request that succeeds twice, each time on new data.
    fn try_endpoint(
        &mut self,
        caller: &mut TrialCaller<'_>,
        endpoint: &Endpoint,
    ) -> Result<(), Stop> {
        let (mut failure, mut once): (Option<Omission>, _) = (None, None);
        let requests = if endpoint.problem.is_some() { Vec::new() } else { self.propose(endpoint) };
        let (name, mut data) = (&endpoint.name, caller.new_data_set());
        for declaration in requests {
            let first = self.call_on(caller, &declaration, data);
            if first.is_success() {
                let second = self.call(caller, &declaration);
                if second.is_success() {
                    let producer = Producer::new(endpoint, &declaration.args, &[first, second]);
                    self.producers.push(producer);
                    return self.keep(caller, name, allow_missing(declaration));
                }
                once.get_or_insert((declaration, second));
                data = caller.new_data_set();
            } else {
                let reason = first.summary;
                failure.get_or_insert(Omission { declaration, reason, has_succeeded: false });
            }
            if caller.system.failure().is_some() {
                break;
            }
        }
        let omission = match once {
            Some((mut declaration, Reply { status: status @ 400..500, .. })) => {
                if !declaration.absent.contains(&status) {
                    declaration.fails.push(status);
                }
                return self.keep(caller, name, declaration);
            }
            Some((declaration, reply)) => {
                let reason = format!("succeeds only once: {}", reply.summary);
                Omission { declaration, reason, has_succeeded: true }
            }
            None => failure.unwrap_or_else(|| {
                let problem = endpoint.problem.as_deref();
                let reason = problem.unwrap_or("no operation creates what it deletes").to_string();
                Omission { declaration: Declaration::default(), reason, has_succeeded: false }
            }),
        };
        self.omitted.insert(name.clone(), omission.clone());
        self.check_damage(caller, name, omission)
    }

    fn keep(
        &mut self,
        caller: &mut TrialCaller<'_>,
        name: &str,
        declaration: Declaration,
    ) -> Result<(), Stop> {
        self.omitted.remove(name);
        self.working.insert(name.to_string(), declaration.clone());
        let omission = Omission { declaration, reason: String::new(), has_succeeded: true };
        self.check_damage(caller, name, omission)
    }

    /// Omits an operation after which a program has failed, or the account cannot log in.
    fn check_damage(
        &mut self,
        caller: &mut TrialCaller<'_>,
        name: &str,
        mut omission: Omission,
    ) -> Result<(), Stop> {
        let may_end_session =
            !omission.declaration.is_get() || !omission.declaration.fails.is_empty();
        let login = if omission.has_succeeded && may_end_session {
            self.log_in(caller, false)
        } else {
            Ok(())
        };
        let Some(problem) = caller.system.failure().or(login.err()) else { return Ok(()) };
        omission.reason = format!("after it, {problem}");
        self.omit(name, &omission.reason);
        self.omitted.insert(name.to_string(), omission.clone());
        self.harmful.insert(name.to_string(), omission);
        self.recover(caller, true)
    }

    /// Logs in again after a harmful operation, or asks for a new boot.
    fn recover(&self, caller: &mut TrialCaller<'_>, has_new_account: bool) -> Result<(), Stop> {
        if caller.system.failure().is_none() && self.log_in(caller, has_new_account).is_ok() {
            Ok(())
        } else {
            Err(Stop::Reboot)
        }
    }

    /// Omits a derived operation that has succeeded, and those that need it.
    fn omit(&mut self, name: &str, reason: &str) {
        let Some(declaration) = self.working.remove(name) else { return };
        let omission = Omission { declaration, reason: reason.into(), has_succeeded: true };
        self.omitted.insert(name.to_string(), omission);
        self.producers.retain(|producer| producer.endpoint.name != name);
        let mut users = Vec::new();
        for (user, declaration) in self.working.iter_mut().filter(|(_, own)| own.derived) {
            if declaration.read_back.take_if(|reader| reader == name).is_some() {
                declaration.expect.clear();
            }
            if declaration.sources().any(|source| source == name) {
                users.push(user.clone());
            }
        }
        for user in users {
            self.omit(&user, &format!("needs `{name}`"));
        }
    }

    /// Omits an operation, and logs in again. If that fails, the next boot omits the operation.
    pub(super) fn omit_and_recover(
        &mut self,
        caller: &mut TrialCaller<'_>,
        name: &str,
        reason: &str,
    ) -> Result<(), Stop> {
        self.omit(name, reason);
        if let Some(omission) = self.omitted.get(name) {
            self.harmful.insert(name.to_string(), omission.clone());
        }
        self.recover(caller, false)
    }
}
