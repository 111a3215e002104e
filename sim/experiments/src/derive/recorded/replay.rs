//! Sends a recorded operation until it succeeds twice. That tests its links, and shows which of its
//! values must be new and which writes must precede it.

use super::bindings::Binding;
use super::origins::{Origin, Row};
use super::request::Place;
use super::template::{Edit, Template};
use super::words::{is_flag, is_name_key, is_selector, to_new_text};
use super::{Entry, Operation, Replayed, Role};
use crate::data::Reply;
use crate::derive::attempts::{Outcome, Success, apply_overrides, to_omission};
use crate::derive::calls::TrialCaller;
use crate::derive::names::{simplify, suggests_deletion};
use crate::derive::producers::{Links, is_timestamp};
use crate::derive::progress::{Omission, Task};
use crate::derive::rejection::Rejection;
use crate::derive::trial::{ApiTrial, Stop};
use serde::{Deserialize, Serialize};
use squall_config::api::{Endpoint, Page, to_unused};
use squall_config::programs::{Argument, Declaration, path_of_url};
use std::collections::{BTreeMap, VecDeque};

/// How many requests are tried for a write, and for a read.
const WRITE_TRIES_MAX: usize = 40;
const READ_TRIES_MAX: usize = 8;
/// How many single texts are made new, and how many single writes are tried as the setup.
const SINGLES_MAX: usize = 8;
/// The argument of a lookup.
const KEY: &str = "key";

/// One way to send a recorded request.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
pub(in crate::derive) struct Attempt {
    /// For each binding, the index of its origin.
    pub(super) choices: Vec<usize>,
    /// The recorded texts that are replaced by new ones.
    pub(super) new: Vec<String>,
    setup: Vec<String>,
}

/// An operation of a recording, with what the trial has learned about the others.
pub(super) struct Replay<'a> {
    trial: &'a ApiTrial<'a>,
    pub(super) replayed: &'a Replayed<'a>,
    endpoint: &'a Endpoint,
    pub(super) operation: &'a Operation,
    pub(super) entry: &'a Entry,
    pub(super) guessed: Links,
    /// Whether each constant that may be an id becomes an argument, which guesses can replace.
    exposes_ids: bool,
}

/// The arguments and the setup of an attempt.
#[derive(Default)]
struct Resolved {
    args: BTreeMap<String, Argument>,
    /// For each binding, the name of its placeholder.
    placeholders: Vec<Option<String>>,
    setup: Vec<String>,
}

impl<'a> Replay<'a> {
    pub(super) fn new(trial: &'a ApiTrial<'a>, endpoint: &'a Endpoint) -> Option<Replay<'a>> {
        if !trial.is_recorded(&endpoint.name) {
            return None;
        }
        let replayed = trial.replayed.as_ref()?;
        let operation = replayed.find(&endpoint.name)?;
        Some(Replay {
            trial,
            replayed,
            endpoint,
            operation,
            entry: replayed.recording.first_entry(operation),
            guessed: trial.list_guessed_links(&endpoint.name),
            exposes_ids: false,
        })
    }

    /// Returns the name of the operation or the step of the session that sends an entry.
    fn name_of(&self, index: usize) -> Option<&'a String> {
        let Replayed { recording, names, .. } = self.replayed;
        let entry = &recording.entries[index];
        if let Some(operation) = entry.operation {
            return names[operation].as_ref();
        }
        let mut steps = recording.login.steps.iter();
        let step = steps.find(|step| recording.entries[step.entry].role == entry.role);
        step.filter(|_| matches!(entry.role, Role::SignIn | Role::SignUp)).map(|step| &step.name)
    }

    /// Like [`Replay::name_of`], but only for a working operation that does not need this one.
    fn find_working(&self, entry: usize) -> Option<&'a String> {
        self.name_of(entry).filter(|name| self.trial.may_precede(name, &self.endpoint.name))
    }

    /// Returns the `result` of the argument that a write has for a field, and whether that is new
    /// in each call.
    fn find_argument(&self, entry: usize, field: &str) -> Option<(String, bool)> {
        let source = self.find_working(entry)?;
        let binding =
            self.replayed.find(source)?.find_binding(&self.replayed.recording.entries, field)?;
        let argument = self.trial.progress.working[source].args.get(&binding.name)?;
        let is_new = !matches!(argument, Argument::Choice(_));
        Some((format!("{source}/{{{}}}", binding.name), is_new))
    }

    /// Returns the operation that finds a row: the read, with a result that selects the row.
    fn to_lookup(&self, row: &Row) -> Option<Declaration> {
        let (key, _) = self.find_argument(row.write, &row.field).filter(|(_, is_new)| *is_new)?;
        let mut lookup = self.trial.progress.working[self.find_working(row.read)?].clone();
        let name = to_unused(KEY, &|name| lookup.args.contains_key(name));
        lookup.result = Some(format!("{}/{{{name}}}", row.list));
        lookup.args.insert(name, Argument::Result(key));
        Some(lookup)
    }

    /// Returns the argument for a link, if its source works.
    fn resolve_link(&self, origin: &Origin) -> Option<Argument> {
        let result = match origin {
            Origin::Result { entry, pointer, .. } => {
                format!("{}{pointer}", self.find_working(*entry)?)
            }
            Origin::Argument { entry, field, is_address } => {
                let (result, is_new) = self.find_argument(*entry, field)?;
                Some(result).filter(|_| is_new || *is_address)?
            }
            Origin::Row(row) => {
                let (lookup, mut working) =
                    (self.to_lookup(row)?, self.trial.progress.working.iter());
                let (name, _) = working.find(|(_, own)| **own == lookup)?;
                format!("{name}{}", row.pointer)
            }
            Origin::Recorded | Origin::Generated(_) | Origin::Session(_) => return None,
        };
        Some(Argument::Result(result))
    }

    /// Returns the indices of the origins that a binding can have now.
    fn list_usable(&self, binding: &Binding) -> Vec<usize> {
        let is_usable = |origin: &Origin| !origin.is_link() || self.resolve_link(origin).is_some();
        (0..binding.origins.len()).filter(|index| is_usable(&binding.origins[*index])).collect()
    }

    /// Returns the write that has given an id of the path, if that write does not work.
    fn find_missing_source(&self) -> Option<&String> {
        self.operation.bindings.iter().find_map(|binding| {
            let (Origin::Result { entry, .. } | Origin::Row(Row { write: entry, .. })) =
                binding.origins.first()?
            else {
                return None;
            };
            let is_in_path = self.entry.request.fields[binding.field].place == Place::Path;
            let has_link = binding.origins.iter().any(|origin| self.resolve_link(origin).is_some());
            let is_write = self.replayed.recording.entries[*entry].role == Role::Write;
            self.name_of(*entry).filter(|_| {
                is_in_path && is_write && !has_link && self.find_working(*entry).is_none()
            })
        })
    }

    fn resolve(&self, attempt: &Attempt) -> Resolved {
        let mut resolved = Resolved { setup: attempt.setup.clone(), ..Resolved::default() };
        let identities = self.replayed.recording.list_identities(self.replayed.account);
        let mut links: Vec<(&Origin, &String)> = Vec::new();
        for (binding, choice) in self.operation.bindings.iter().zip(&attempt.choices) {
            let (origin, mut name) = (binding.origins.get(*choice), &binding.name);
            let field = &self.entry.request.fields[binding.field];
            let argument = match origin {
                Some(Origin::Session(name)) => {
                    resolved.placeholders.push(Some(name.clone()));
                    continue;
                }
                _ if identities.contains(&field.text) => None,
                _ if self.guessed.contains_key(name) => self.guessed.get(name).cloned(),
                _ if binding.range.is_none() && attempt.new.contains(&binding.text) => {
                    Some(Argument::Text(to_new_text(&binding.text)))
                }
                Some(Origin::Generated(argument)) => Some(argument.clone()),
                Some(Origin::Recorded) | None => {
                    let is_argument = binding.is_argument || self.exposes_ids && binding.may_be_id;
                    is_argument.then(|| Argument::Choice(vec![field.value.clone()]))
                }
                Some(link) => {
                    // Two arguments with the same `result` would get different resources.
                    name =
                        links.iter().find(|(own, _)| *own == link).map_or(name, |(_, name)| name);
                    links.push((link, name));
                    if let Origin::Result { after: Some(write), .. } = link {
                        let step =
                            self.find_working(*write).filter(|own| !resolved.setup.contains(own));
                        resolved.setup.extend(step.cloned());
                    }
                    self.resolve_link(link)
                }
            };
            resolved.placeholders.push(argument.is_some().then(|| name.clone()));
            resolved.args.extend(argument.map(|argument| (name.clone(), argument)));
        }
        resolved
    }

    /// Writes the request of an attempt. With `edit`, its body has only some of the fields.
    pub(super) fn write(&self, attempt: &Attempt, edit: Option<&Edit>) -> Declaration {
        let Resolved { args, placeholders, setup } = self.resolve(attempt);
        let template = Template {
            entry: self.entry,
            bindings: &self.operation.bindings,
            placeholders: &placeholders,
            identities: self.replayed.recording.list_identities(self.replayed.account),
            edit,
        };
        let declaration = Declaration {
            args,
            setup,
            derived: true,
            server: Some(self.endpoint.server.clone()),
            writes: (self.entry.role == Role::Read && self.endpoint.method != "GET")
                .then_some(false),
            ..template.write(self.trial.config)
        };
        apply_overrides(declaration, &self.trial.overrides[&self.endpoint.name])
    }

    /// Returns the attempt with the likeliest origins.
    fn first_attempt(&self) -> Attempt {
        let choose = |binding| self.list_usable(binding).first().copied().unwrap_or(0);
        let choices = self.operation.bindings.iter().map(choose).collect();
        Attempt { choices, new: self.operation.keys.clone(), setup: Vec::new() }
    }

    /// Returns the attempts in which all bindings, and then single ones, have other origins.
    fn list_other_origins(&self, base: &Attempt) -> Vec<Attempt> {
        let (mut all, mut singles) = (base.clone(), Vec::new());
        for (index, binding) in self.operation.bindings.iter().enumerate() {
            for choice in
                self.list_usable(binding).into_iter().filter(|own| *own != base.choices[index])
            {
                let mut single = base.clone();
                single.choices[index] = choice;
                singles.push(single);
                // The ids of data that a project starts with may all differ from the recorded ones.
                let is_constant = binding.origins[all.choices[index]] == Origin::Recorded;
                if is_constant
                    && !binding.is_chosen
                    && !super::words::is_short_number(&binding.text)
                {
                    all.choices[index] = choice;
                }
            }
        }
        singles.truncate(2 * SINGLES_MAX);
        [vec![all], singles].concat()
    }

    /// Returns the texts that could be made new: those that the client has chosen first, and outer
    /// fields before inner ones.
    fn list_texts(&self, base: &Attempt) -> Vec<&'a Binding> {
        let (fields, mut texts) = (&self.entry.request.fields, Vec::<&Binding>::new());
        for (binding, choice) in self.operation.bindings.iter().zip(&base.choices) {
            let field = &fields[binding.field];
            let is_own = matches!(
                binding.origins.get(*choice),
                Some(Origin::Recorded | Origin::Argument { is_address: false, .. })
            );
            let is_text = field.value.is_string() && field.text.contains(char::is_alphabetic);
            let is_fixed =
                is_flag(&field.text) || is_timestamp(&field.value) || is_selector(&field.name);
            let is_listed = base.new.contains(&binding.text)
                || texts.iter().any(|own| own.text == binding.text);
            if field.place == Place::Body
                && binding.range.is_none()
                && is_own
                && is_text
                && !is_fixed
                && !is_listed
            {
                texts.push(binding);
            }
        }
        texts.sort_by_key(|own| {
            (!own.is_chosen, fields[own.field].is_in_list, fields[own.field].depth)
        });
        texts
    }

    /// Returns the outermost of the texts whose fields a rejection mentions.
    fn list_mentioned(&self, base: &Attempt, reply: &Reply) -> Vec<&'a Binding> {
        let (rejection, fields) = (Rejection::new(reply), &self.entry.request.fields);
        let mut texts = self.list_texts(base);
        texts.retain(|own| {
            rejection.has_word(&simplify(&fields[own.field].name))
                || rejection.has_word(&simplify(&own.text))
        });
        self.keep_outermost(texts)
    }

    fn keep_outermost(&self, mut texts: Vec<&'a Binding>) -> Vec<&'a Binding> {
        let depth_of = |binding: &Binding| self.entry.request.fields[binding.field].depth;
        let least = texts.iter().map(|own| depth_of(own)).min();
        texts.retain(|own| Some(depth_of(own)) == least);
        texts
    }

    /// Returns the attempts with further new texts, the likeliest first.
    fn list_new_texts(&self, base: &Attempt, reply: &Reply) -> Vec<Attempt> {
        let (texts, mentioned) = (self.list_texts(base), self.list_mentioned(base, reply));
        let chosen = Vec::from_iter(texts.iter().copied().filter(|own| own.is_chosen));
        let is_name = |own: &&Binding| is_name_key(&self.entry.request.fields[own.field].name);
        let names = self.keep_outermost(chosen.iter().copied().filter(is_name).collect());
        let mut sets = vec![mentioned.clone(), [mentioned, names].concat()];
        sets.extend(texts.iter().take(SINGLES_MAX).map(|text| vec![*text]));
        sets.push(chosen.clone());
        for omitted in 0..chosen.len().min(SINGLES_MAX) {
            sets.push([&chosen[..omitted], &chosen[omitted + 1..]].concat());
        }
        let to_attempt = |set: Vec<&Binding>| {
            let texts = set.into_iter().map(|binding| binding.text.clone());
            Attempt { new: base.new.iter().cloned().chain(texts).collect(), ..base.clone() }
        };
        sets.into_iter().map(to_attempt).collect()
    }

    /// Returns the attempts after earlier writes of the recording: single ones, those to the same
    /// resource first, and then all of them.
    fn list_setups(&self, base: &Attempt) -> Vec<Attempt> {
        let (trial, recording) = (self.trial, self.replayed.recording);
        let own_setup = trial.list_setup(&self.write(base, None));
        let mut writes: Vec<String> = Vec::new();
        for index in
            (0..self.operation.entries[0]).filter(|own| recording.entries[*own].role == Role::Write)
        {
            let name = self.find_working(index).filter(|name| {
                !trial.find_endpoint(name).is_some_and(suggests_deletion)
                    && !own_setup.contains(name)
            });
            writes.extend(name.filter(|name| !writes.contains(name)).cloned());
        }
        let is_related = |name: &String| {
            trial
                .list_setup(&trial.progress.working[name])
                .iter()
                .any(|step| own_setup.contains(step))
        };
        let (related, others): (Vec<String>, Vec<String>) =
            writes.iter().cloned().partition(is_related);
        let singles = related.iter().rev().chain(others.iter().rev()).take(SINGLES_MAX);
        let mut setups = Vec::from_iter(singles.map(|name| vec![name.clone()]));
        setups.extend([related, writes]);
        setups.into_iter().map(|setup| Attempt { setup, ..base.clone() }).collect()
    }

    /// Returns an attempt that sends the recorded values of the bindings that `is_kept` selects.
    fn keep_recorded(&self, base: &Attempt, is_kept: &dyn Fn(&Binding) -> bool) -> Attempt {
        let mut attempt = base.clone();
        for (binding, choice) in self.operation.bindings.iter().zip(&mut attempt.choices) {
            let recorded = binding.origins.iter().position(|origin| *origin == Origin::Recorded);
            if is_kept(binding) {
                *choice = recorded.unwrap_or(*choice);
                attempt.new.retain(|text| *text != binding.text);
            }
        }
        attempt
    }

    /// Returns the attempts that keep ids which the client seems to have chosen, since those may
    /// belong to seeded data. The fewest come first: a repeated idempotency key would succeed too.
    fn list_seeded_ids(&self, base: &Attempt) -> Vec<Attempt> {
        let mut ids = Vec::new();
        for Binding { origins, text, .. } in &self.operation.bindings {
            if matches!(origins[..], [Origin::Generated(_), Origin::Recorded])
                && !ids.contains(&text)
            {
                ids.push(text);
            }
        }
        let (mut sets, mut pairs) = (Vec::new(), Vec::new());
        for (index, id) in ids.iter().enumerate().take(SINGLES_MAX) {
            sets.extend([vec![*id], [&ids[..index], &ids[index + 1..]].concat()]);
            pairs.extend(ids[..index].iter().map(|other| vec![*other, *id]));
        }
        sets.extend(pairs.into_iter().take(SINGLES_MAX));
        sets.push(ids);
        sets.sort_by_key(Vec::len);
        let keep = |set: &Vec<&String>| self.keep_recorded(base, &|id| set.contains(&&id.text));
        sets.iter().map(keep).collect()
    }

    /// Returns what to try after the first attempt has failed.
    fn list_alternatives(&self, first: &Attempt, reply: &Reply) -> Vec<Attempt> {
        let mut new_texts = self.list_new_texts(first, reply);
        let unlikely = new_texts.split_off(2);
        let recorded = vec![Attempt { new: Vec::new(), ..first.clone() }];
        let (seeded, origins) = (self.list_seeded_ids(first), self.list_other_origins(first));
        let mut setups = self.list_setups(first);
        setups.extend(seeded.last().into_iter().flat_map(|all_kept| self.list_setups(all_kept)));
        [new_texts, recorded, seeded, origins, setups, unlikely].concat()
    }

    /// Returns what to try after an attempt has succeeded only once: new texts, the tokens of the
    /// form's own page, and the earlier writes, which may restore what the request uses up.
    fn list_repetitions(&self, base: &Attempt, reply: &Reply) -> Vec<Attempt> {
        let mut renewed = base.clone();
        for (binding, choice) in self.operation.bindings.iter().zip(&mut renewed.choices) {
            if matches!(binding.origins.get(*choice), Some(Origin::Session(_))) {
                let mut usable = self.list_usable(binding).into_iter();
                *choice = usable.find(|own| binding.origins[*own].is_link()).unwrap_or(*choice);
            }
        }
        let mut attempts = self.list_new_texts(base, reply);
        if renewed != *base {
            let with_texts = self.list_new_texts(&renewed, reply);
            attempts.splice(2..2, [renewed].into_iter().chain(with_texts));
        }
        attempts.extend(self.list_setups(base));
        attempts
    }

    /// Returns true if a redirect leads to another kind of page than the recorded one did. A form
    /// may redirect when it fails too.
    fn is_diverted(&self, reply: &Reply) -> bool {
        let count = |url: &str| path_of_url(url).split('/').filter(|own| !own.is_empty()).count();
        let targets = self.entry.exchange.redirect().zip(reply.body.as_str());
        targets.is_some_and(|(recorded, own)| reply.status >= 300 && count(recorded) != count(own))
    }

    /// Sends a request on new data. A page that rejects it is reduced to its error messages.
    fn call(&self, caller: &mut TrialCaller<'_>, request: &Declaration) -> Reply {
        let mut reply = self.trial.call(caller, request);
        let text = reply.body.as_str().filter(|_| !reply.is_success());
        if let Some(page) = text.and_then(|text| Page::of_response("html", text.as_bytes())) {
            let errors = page.list_errors().join(" ");
            let problem = if reply.status == 200 { ", and no redirect" } else { "" };
            reply.summary = format!("{} with a page{problem}", reply.status);
            reply.summary.extend(
                (!errors.is_empty()).then(|| format!(": {}", crate::data::shorten(&errors))),
            );
            reply.body = errors.into();
        }
        reply
    }

    /// Sends a request, and after a success sends it again. Also returns the last reply.
    fn send_twice(
        &self,
        caller: &mut TrialCaller<'_>,
        attempt: &Attempt,
        declaration: Declaration,
    ) -> (Outcome, Reply) {
        let first = self.call(caller, &declaration);
        let has_succeeded = first.is_success();
        let last = if has_succeeded { self.call(caller, &declaration) } else { first.clone() };
        if last.is_success() {
            let success = Success { declaration, replies: [first, last.clone()] };
            return (Outcome::Success(success.into()), last);
        }
        let field = self.list_mentioned(attempt, &last).first().map(|own| own.name.clone());
        let omission = Omission { has_succeeded, field, ..to_omission(declaration, &last) }.into();
        (if has_succeeded { Outcome::Once(omission) } else { Outcome::Failure(omission) }, last)
    }

    /// Returns the first success that redirects as the recording did, or else the best outcome.
    fn search(&self, caller: &mut TrialCaller<'_>, setup: &[String]) -> (Outcome, Attempt) {
        let first = Attempt { setup: setup.to_vec(), ..self.first_attempt() };
        if let Some(source) = self.find_missing_source() {
            let (reason, blocked_by) = (format!("needs `{source}`"), Some(source.clone()));
            let omission = Omission { reason, blocked_by, ..Omission::default() };
            return (Outcome::Failure(omission.into()), first);
        }
        let mut limit =
            if self.entry.role == Role::Read { READ_TRIES_MAX } else { WRITE_TRIES_MAX };
        let (mut pending, mut tried) = (VecDeque::from([first.clone()]), Vec::new());
        let mut best: Option<(Outcome, Attempt)> = None;
        let mut as_sent = Some(self.keep_recorded(&first, &|_| true));
        while caller.system.failure().is_none() {
            // The recorded ids come last, since they may match the trial's own data by chance.
            let is_exhausted = pending.is_empty() || tried.len() >= limit;
            if is_exhausted
                && matches!(best, Some((Outcome::Failure(_), _)))
                && let Some(attempt) = as_sent.take()
            {
                pending = VecDeque::from([attempt]);
                limit += SINGLES_MAX;
            } else if is_exhausted {
                break;
            }
            let Some(attempt) = pending.pop_front() else { break };
            let declaration = self.write(&attempt, None);
            if tried.contains(&declaration) {
                continue;
            }
            tried.push(declaration.clone());
            let (outcome, last) = self.send_twice(caller, &attempt, declaration);
            if let Outcome::Success(success) = &outcome
                && !success.replies.iter().any(|reply| self.is_diverted(reply))
            {
                return (outcome, attempt);
            }
            if best.as_ref().is_some_and(|(best, _)| rank(best) >= rank(&outcome)) {
                continue;
            }
            pending = match outcome {
                // The request has ended the session.
                Outcome::Once(_) if last.status == 401 => VecDeque::new(),
                Outcome::Once(_) => self.list_repetitions(&attempt, &last).into(),
                Outcome::Success(_) | Outcome::Failure(_) => {
                    self.list_alternatives(&attempt, &last).into()
                }
            };
            best = Some((outcome, attempt));
        }
        best.unwrap_or((Outcome::Failure(Box::default()), first))
    }
}

/// Higher is better.
fn rank(outcome: &Outcome) -> u8 {
    match outcome {
        Outcome::Failure(_) => 0,
        Outcome::Once(_) => 1,
        Outcome::Success(_) => 2,
    }
}

impl ApiTrial<'_> {
    /// Returns the likeliest request, if an endpoint is a recorded one.
    pub(in crate::derive) fn first_recorded_request(
        &self,
        endpoint: &Endpoint,
    ) -> Option<Declaration> {
        let replay = Replay::new(self, endpoint)?;
        Some(replay.write(&replay.first_attempt(), None))
    }

    /// Adds the lookups that an operation may need. Those that none needs are removed at the end.
    pub(in crate::derive) fn add_lookups(&mut self, endpoint: &Endpoint) {
        let Some(replay) = Replay::new(self, endpoint) else { return };
        let mut lookups = Vec::new();
        for origin in replay.operation.bindings.iter().flat_map(|binding| &binding.origins) {
            if let Origin::Row(row) = origin {
                lookups.extend(replay.name_of(row.write).cloned().zip(replay.to_lookup(row)));
            }
        }
        for (write, lookup) in lookups {
            if self.progress.working.values().all(|own| *own != lookup) {
                let is_taken = |name: &str| {
                    self.progress.working.contains_key(name) || self.find_endpoint(name).is_some()
                };
                let name = to_unused(&format!("{write}-row"), &is_taken);
                self.progress.auxiliary.insert(name.clone());
                self.progress.working.insert(name, lookup);
            }
        }
    }

    /// Returns `None` unless the endpoint is a recorded one.
    pub(in crate::derive) fn search_recorded(
        &mut self,
        caller: &mut TrialCaller<'_>,
        endpoint: &Endpoint,
        setup: &[String],
    ) -> Option<Outcome> {
        let (outcome, attempt) = Replay::new(self, endpoint)?.search(caller, setup);
        if setup.is_empty() && !self.progress.working.contains_key(&endpoint.name)
            || matches!(outcome, Outcome::Success(_))
        {
            self.progress.attempts.insert(endpoint.name.clone(), attempt);
        }
        Some(outcome)
    }

    /// Returns the latest request of a recorded endpoint, with an argument for each constant id.
    pub(in crate::derive) fn expose_recorded_ids(
        &self,
        endpoint: &Endpoint,
    ) -> Option<Declaration> {
        let attempt = self.progress.attempts.get(&endpoint.name)?;
        Some(Replay { exposes_ids: true, ..Replay::new(self, endpoint)? }.write(attempt, None))
    }

    /// Returns the tasks that repeat the recorded writes after a new boot, the last one first. A
    /// write that needs an earlier one then fails, unless its setup has that.
    pub(in crate::derive) fn plan_repetitions(&self) -> Vec<Task> {
        let names = self.replayed.iter().flat_map(|replayed| replayed.names.iter().flatten().rev());
        let is_write = |name: &&String| {
            self.progress.working.get(*name).is_some_and(|own| own.derived && !own.reads())
        };
        let tasks = Vec::from_iter(names.filter(is_write).cloned().map(Task::TryAlone));
        if tasks.len() > 1 { [vec![Task::Reboot], tasks].concat() } else { Vec::new() }
    }

    pub(in crate::derive) fn try_alone(
        &mut self,
        caller: &mut TrialCaller<'_>,
        endpoint: &Endpoint,
    ) -> Result<(), Stop> {
        let (name, replay) = (&endpoint.name, Replay::new(self, endpoint));
        let Some((replay, request)) = replay.zip(self.progress.working.get(name)) else {
            return Ok(());
        };
        if self.find_only_success(name).is_some() {
            return Ok(());
        }
        let reply = replay.call(caller, request);
        let is_single_use = self.progress.single_use.contains_key(name);
        if reply.is_success() && !replay.is_diverted(&reply)
            || request.fails.contains(&reply.status) && reply.status >= 400 && !is_single_use
        {
            return self.restore(caller);
        }
        let Some(outcome) = self.search_recorded(caller, endpoint, &[]) else { return Ok(()) };
        match outcome {
            Outcome::Success(_) => self.conclude(caller, endpoint, outcome)?,
            Outcome::Once(_) if is_single_use => self.conclude(caller, endpoint, outcome)?,
            _ if self.postpone_guess() => return self.restore(caller),
            Outcome::Once(_) | Outcome::Failure(_) => self.restore(caller)?,
        }
        // The writes that the search has sent may be what the next operation lacks.
        let has_next = self.progress.tasks.iter().any(|task| matches!(task, Task::TryAlone(_)));
        if has_next && self.may_reboot_for(name) { Err(Stop::Reboot) } else { Ok(()) }
    }
}
