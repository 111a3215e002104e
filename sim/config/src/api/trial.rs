//! Tries the requests of each endpoint, one at a time and without faults.

use super::links::{self, Links, Producer};
use super::requests::{STYLES, Writer, split_path};
use super::servers::{self, Source};
use super::{Args, Endpoint, Reply, System, to_name};
use crate::programs::{Argument, Config, Declaration, Declarations, select_result};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::Path;

/// How often the endpoints that have failed are tried, since later ones can create their data.
const PASSES_MAX: usize = 3;
const SOURCES_DEPTH_MAX: usize = 16;

/// A call and its response.
#[derive(Clone, Default)]
pub(super) struct Sample {
    pub(super) args: Args,
    pub(super) reply: Reply,
}

impl Sample {
    pub(super) fn select(&self, pointer: &str) -> Option<Value> {
        select_result(pointer, &self.reply.body, self.reply.location.as_deref(), &|name| {
            self.args.get(name).cloned()
        })
    }
}

/// The calls that have created the data for a request, by operation.
pub(super) type Created = BTreeMap<String, Sample>;

/// Why a trial has ended early.
#[derive(Debug)]
pub enum Stop {
    /// An operation has broken the system. The trial can be repeated after a new boot, without it.
    Reboot,
    Error(String),
}

/// An endpoint that the workload leaves out.
#[derive(Clone)]
pub(super) struct Omission {
    pub(super) declaration: Declaration,
    pub(super) reason: String,
    pub(super) has_succeeded: bool,
}

/// Derives the operations of one scenario.
pub struct Trial<'a> {
    pub(super) config: &'a Config,
    /// The scenario's `config.operations`, with only the keys that the user wrote.
    pub(super) overrides: &'a Value,
    directory: &'a Path,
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
}

/// Lists the 404 of an operation with a constant id, whose resource another operation may delete.
fn allow_missing(mut declaration: Declaration) -> Declaration {
    let path = declaration.line().split('?').next().unwrap_or_default();
    let is_id =
        |name: &str| links::id_stem(name).is_some() || path.contains(&format!("{{{name}}}"));
    let mut constants = declaration.args.iter().filter(|it| matches!(it.1, Argument::Choice(_)));
    if constants.any(|it| is_id(it.0))
        && !declaration.absent.contains(&404)
        && !declaration.accepts(404)
    {
        declaration.fails.push(404);
    }
    declaration
}

impl<'a> Trial<'a> {
    /// Checks the descriptions of `config`, whose paths are relative to `directory`.
    pub fn new(
        config: &'a Config,
        overrides: &'a Value,
        directory: &'a Path,
    ) -> Result<Trial<'a>, String> {
        config.api.iter().try_for_each(|entry| Source::new(entry).check(config, directory))?;
        let (endpoints, default_server, working, omitted, harmful, producers) = Default::default();
        Ok(Trial {
            config,
            overrides,
            directory,
            endpoints,
            default_server,
            working,
            omitted,
            harmful,
            producers,
            private: None,
        })
    }

    /// Tries all endpoints in a system that has just booted.
    pub fn run(&mut self, system: &mut dyn System) -> Result<(), Stop> {
        (self.endpoints, self.producers, self.omitted) =
            (Vec::new(), Vec::new(), self.harmful.clone());
        for entry in &self.config.api {
            Source::new(entry)
                .load(system, self.config, self.directory, &mut self.endpoints)
                .map_err(Stop::Error)?;
        }
        (self.working, self.private) = (self.config.operations.clone(), None);
        self.working.retain(|_, it| it.has_request());
        self.default_server = servers::assign(&mut self.working, &self.endpoints, self.config);
        self.check_overrides().and_then(|()| self.log_in(system, true)).map_err(Stop::Error)?;
        let mut pending = self.endpoints.clone();
        pending.retain(|it| {
            !self.is_replaced(it) && !self.is_skipped(it) && !self.harmful.contains_key(&it.name)
        });
        pending.sort_by_cached_key(Endpoint::order);
        let reads = pending.iter().filter(|it| it.method == "GET" && it.problem.is_none());
        self.private = self
            .find_private(system, &mut reads.filter_map(|it| self.propose(it).into_iter().next()));
        for _ in 0..PASSES_MAX {
            let count = self.working.len();
            pending.iter().try_for_each(|endpoint| self.try_endpoint(system, endpoint))?;
            pending.retain(|it| {
                self.omitted.get(&it.name).is_some_and(|it| !it.has_succeeded)
                    && !self.harmful.contains_key(&it.name)
            });
            if self.working.len() == count {
                break;
            }
        }
        self.add_read_backs(system);
        self.omit_destructive(system)
    }

    pub fn list_harmful(&self) -> Vec<&str> {
        self.harmful.keys().map(String::as_str).collect()
    }

    /// Returns true if a hand-written operation has the endpoint's name or its request.
    pub(super) fn is_replaced(&self, endpoint: &Endpoint) -> bool {
        let mut written = self.config.operations.iter().filter(|it| it.1.has_request());
        written.any(|(name, it)| *name == endpoint.name || it.line() == endpoint.line())
    }

    pub(super) fn is_skipped(&self, endpoint: &Endpoint) -> bool {
        self.overrides[&endpoint.name]["skip"] == true
    }

    pub(super) fn log_in(
        &self,
        system: &mut dyn System,
        has_new_account: bool,
    ) -> Result<(), String> {
        let mut created = Created::new();
        for name in system.restart_session(has_new_account) {
            let step = self
                .working
                .get(&name)
                .ok_or_else(|| format!("the session's `{name}` needs `http` or `grpc`"))?;
            let sample = self.call(system, step, &mut created);
            if !sample.reply.is_success {
                return Err(format!("the session's `{name}` fails: {}", sample.reply.summary));
            }
            created.insert(name, sample);
        }
        self.check_session(system)
    }

    pub(super) fn check_session(&self, system: &mut dyn System) -> Result<(), String> {
        let Some(private) = &self.private else { return Ok(()) };
        let Reply { is_success, summary, .. } =
            self.call(system, private, &mut Created::new()).reply;
        if is_success { Ok(()) } else { Err(format!("`{}` gets {summary}", private.line())) }
    }

    /// Returns the first of `candidates` that needs the session, but no earlier result.
    pub(super) fn find_private(
        &self,
        system: &mut dyn System,
        candidates: &mut dyn Iterator<Item = Declaration>,
    ) -> Option<Declaration> {
        self.config.session.as_ref()?;
        candidates.filter(|it| it.sources().next().is_none()).find(|it| {
            let mut succeeds = |has_session| {
                let args =
                    it.args.iter().map(|(name, it)| (name.clone(), system.draw(it))).collect();
                system.send(it, &args, has_session).is_success
            };
            if succeeds(false) || !succeeds(true) {
                return false;
            }
            // A logout succeeds only once.
            let is_repeatable = succeeds(true);
            if !is_repeatable {
                _ = self.log_in(system, false);
            }
            is_repeatable
        })
    }

    /// Sends an operation, after those whose results it needs and that `created` lacks.
    pub(super) fn call(
        &self,
        system: &mut dyn System,
        operation: &Declaration,
        created: &mut Created,
    ) -> Sample {
        self.call_at(system, operation, created, 0)
    }

    fn call_at(
        &self,
        system: &mut dyn System,
        operation: &Declaration,
        created: &mut Created,
        depth: usize,
    ) -> Sample {
        let mut args = Args::new();
        for (name, argument) in &operation.args {
            let Some((of, pointer)) = argument.source() else {
                args.insert(name.clone(), system.draw(argument));
                continue;
            };
            if !created.contains_key(of)
                && depth < SOURCES_DEPTH_MAX
                && let Some(source) = self.working.get(of)
            {
                let sample = self.call_at(system, source, created, depth + 1);
                created.insert(of.to_string(), sample);
            }
            let Some(value) =
                created.get(of).filter(|it| it.reply.is_success).and_then(|it| it.select(pointer))
            else {
                let summary = format!("there is no result `{of}{pointer}`");
                return Sample { args, reply: Reply { summary, ..Reply::default() } };
            };
            args.insert(name.clone(), value);
        }
        Sample { reply: system.send(operation, &args, true), args }
    }

    /// Returns the distinct requests for an endpoint, most likely first.
    fn propose(&self, endpoint: &Endpoint) -> Vec<Declaration> {
        let (captured, mut all) = (self.config.captured_names(), Vec::new());
        let own = self
            .config
            .operations
            .get(&endpoint.name)
            .map(|it| it.args.clone())
            .unwrap_or_default();
        for mut fixed in links::propose(endpoint, &self.producers, &self.working) {
            fixed.retain(|name, _| !captured.contains(name));
            fixed.extend(own.clone());
            let has_id = |it: &(&str, &str)| {
                fixed.contains_key(&to_name(it.1)) || captured.contains(&to_name(it.1))
            };
            if endpoint.method == "DELETE"
                && !split_path(&endpoint.path).0.last().is_none_or(has_id)
            {
                continue;
            }
            // A write to the example's path would always replace the same resource.
            let is_unlinked = !split_path(&endpoint.path).0.iter().all(has_id);
            let mut styles = STYLES;
            styles[..2].rotate_left(usize::from(is_unlinked && endpoint.method != "GET"));
            for style in styles {
                let written =
                    Writer { style, fixed: &fixed, captured: &captured, args: Links::new() }
                        .write(endpoint);
                let declaration = self.apply_overrides(&endpoint.name, written);
                if !all.contains(&declaration) {
                    all.push(declaration);
                }
            }
        }
        all
    }

    fn apply_overrides(&self, name: &str, mut declaration: Declaration) -> Declaration {
        let session_headers = self.config.session.iter().flat_map(|it| it.headers.keys());
        declaration
            .headers
            .retain(|name, _| !session_headers.clone().any(|it| it.eq_ignore_ascii_case(name)));
        let mut table = json!(declaration);
        for (key, value) in self.overrides[name].as_object().into_iter().flatten() {
            match (&mut table[key], value) {
                (Value::Object(old), Value::Object(new)) => old.extend(new.clone()),
                (old, new) => old.clone_from(new),
            }
        }
        let mut declaration = Declaration::deserialize(table).unwrap_or(declaration);
        let used = declaration.placeholders();
        declaration.args.retain(|name, _| used.iter().any(|it| it.1 == *name));
        declaration
    }

    /// Keeps the first request that succeeds twice, each time on new data.
    fn try_endpoint(&mut self, system: &mut dyn System, endpoint: &Endpoint) -> Result<(), Stop> {
        let (mut failure, mut once): (Option<Omission>, _) = (None, None);
        let (requests, name) = (
            if endpoint.problem.is_some() { Vec::new() } else { self.propose(endpoint) },
            &endpoint.name,
        );
        let mut created = Created::new();
        for declaration in requests {
            let first = self.call(system, &declaration, &mut created);
            if first.reply.is_success {
                let second = self.call(system, &declaration, &mut Created::new());
                if second.reply.is_success {
                    self.producers.push(Producer::new(
                        endpoint,
                        &declaration.args,
                        &[first, second],
                    ));
                    return self.keep(system, name, allow_missing(declaration));
                }
                once.get_or_insert((declaration, second.reply));
                created.clear();
            } else {
                failure.get_or_insert(Omission {
                    declaration,
                    reason: first.reply.summary,
                    has_succeeded: false,
                });
            }
            if system.failure().is_some() {
                break;
            }
        }
        let omission = match once {
            Some((mut declaration, Reply { status: status @ 400..500, .. })) => {
                declaration
                    .fails
                    .extend(Some(status).filter(|it| !declaration.absent.contains(it)));
                return self.keep(system, name, declaration);
            }
            Some((declaration, reply)) => Omission {
                declaration,
                reason: format!("succeeds only once: {}", reply.summary),
                has_succeeded: true,
            },
            None => failure.unwrap_or_else(|| {
                let reason =
                    endpoint.problem.as_deref().unwrap_or("no operation creates what it deletes");
                Omission {
                    declaration: Declaration::default(),
                    reason: reason.into(),
                    has_succeeded: false,
                }
            }),
        };
        self.omitted.insert(name.clone(), omission.clone());
        self.check_damage(system, name, omission)
    }

    fn keep(
        &mut self,
        system: &mut dyn System,
        name: &str,
        declaration: Declaration,
    ) -> Result<(), Stop> {
        self.omitted.remove(name);
        self.working.insert(name.to_string(), declaration.clone());
        self.check_damage(
            system,
            name,
            Omission { declaration, reason: String::new(), has_succeeded: true },
        )
    }

    /// Omits an operation after which a program has failed, or the account cannot log in.
    fn check_damage(
        &mut self,
        system: &mut dyn System,
        name: &str,
        mut omission: Omission,
    ) -> Result<(), Stop> {
        let may_end_session =
            !omission.declaration.is_get() || !omission.declaration.fails.is_empty();
        let login = if omission.has_succeeded && may_end_session {
            self.log_in(system, false)
        } else {
            Ok(())
        };
        let Some(problem) = system.failure().or(login.err()) else { return Ok(()) };
        omission.reason = format!("after it, {problem}");
        self.omit(name, &omission.reason);
        self.omitted.insert(name.to_string(), omission.clone());
        self.harmful.insert(name.to_string(), omission);
        if system.failure().is_none() && self.log_in(system, true).is_ok() {
            Ok(())
        } else {
            Err(Stop::Reboot)
        }
    }

    /// Omits a derived operation that has succeeded, and those that need it.
    pub(super) fn omit(&mut self, name: &str, reason: &str) {
        let Some(declaration) = self.working.remove(name) else { return };
        self.omitted.insert(
            name.to_string(),
            Omission { declaration, reason: reason.into(), has_succeeded: true },
        );
        self.producers.retain(|it| it.endpoint.name != name);
        let mut users = Vec::new();
        for (user, declaration) in self.working.iter_mut().filter(|it| it.1.derived) {
            if declaration.read_back.take_if(|it| it == name).is_some() {
                declaration.expect.clear();
            }
            users.extend(declaration.sources().any(|it| it == name).then(|| user.clone()));
        }
        users.iter().for_each(|user| self.omit(user, &format!("needs `{name}`")));
    }

    /// Like [`Trial::omit`], and logs in again. If that fails, the next boot omits the operation.
    pub(super) fn omit_and_recover(
        &mut self,
        system: &mut dyn System,
        name: &str,
        reason: &str,
    ) -> Result<(), Stop> {
        self.omit(name, reason);
        self.harmful.extend(self.omitted.get(name).map(|it| (name.to_string(), it.clone())));
        if system.failure().is_none() && self.log_in(system, false).is_ok() {
            Ok(())
        } else {
            Err(Stop::Reboot)
        }
    }
}
