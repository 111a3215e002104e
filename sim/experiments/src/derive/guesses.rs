//! Links the arguments whose names do not say what they refer to.
//!
//! A link is kept if the request gets further with an id than with one that does not exist yet: it
//! succeeds, makes more calls to other programs, or is rejected for another reason.

use super::attempts::{Outcome, Success, to_omission};
use super::calls::{DataSet, TrialCaller};
use super::fields::list_slots;
use super::names::{referred_noun, simplify, suggests_deletion};
use super::producers::{Known, Links, Producer, Wanted, operation_of};
use super::progress::{Omission, Task};
use super::read_backs::unknown_id;
use super::recorded::Replayed;
use super::rejection::Rejection;
use super::trial::{ApiTrial, Stop};
use crate::data::{Reply, hash};
use serde_json::{Value, json};
use squall_config::api::{Endpoint, Place};
use squall_config::programs::{Argument, Declaration, plain_text};

/// How many arguments of a request are tried, and how many values for each.
const FIELDS_MAX: usize = 6;
const SOURCES_MAX: usize = 8;
/// How many links one task tries.
const TRIES_MAX: usize = 48;
/// An id up to this one may come from a counter, so that a constant can equal it by chance.
const COUNTER_MAX: u64 = 1_000;
const CONFLICT: u16 = 409;

/// An argument, and the results that it may need.
struct Guess {
    name: String,
    sources: Vec<String>,
}

/// How far a request has got.
struct Reach {
    reply: Reply,
    calls: usize,
}

impl Reach {
    fn exceeds(&self, other: &Reach) -> bool {
        if other.reply.is_success() || self.reply.is_success() {
            return !other.reply.is_success();
        }
        let reason = |reach: &Reach| Rejection::new(&reach.reply).signature();
        // A name that must be new also gets another response if it exists.
        !matches!(self.reply.status, 0 | CONFLICT)
            && (self.calls > other.calls
                || self.calls == other.calls && reason(self) != reason(other))
    }
}

fn is_counter(value: &Value) -> bool {
    plain_text(value).parse().is_ok_and(|number: u64| (1..=COUNTER_MAX).contains(&number))
}

/// Returns true for a constant that may be a valid id only by chance.
pub(super) fn is_constant_counter(argument: &Argument) -> bool {
    matches!(argument, Argument::Choice(values) if values.iter().all(is_counter))
}

impl ApiTrial<'_> {
    /// Returns the results that an argument may need. If `has_succeeded`, those are only counters.
    fn list_any_ids(
        &self,
        endpoint: &Endpoint,
        wanted: &Wanted<'_>,
        has_succeeded: bool,
    ) -> Vec<String> {
        let needs_new_data = has_succeeded || suggests_deletion(endpoint);
        let steps = Vec::from_iter(self.replayed.iter().flat_map(Replayed::list_step_producers));
        let mut producers = self.sources_for(endpoint).producers;
        producers.extend(&steps);
        producers.retain(|producer| {
            (producer.has_own_ids || !needs_new_data)
                && self.may_precede(&producer.name, &endpoint.name)
        });
        let initial = simplify(wanted.name).chars().next();
        let noun = referred_noun(wanted.name);
        producers.sort_by_key(|producer| {
            let has_initial = producer.noun.chars().next() == initial;
            (!producer.is_creation, !producer.has_own_ids, producer.noun != noun, !has_initial)
        });
        let is_wanted = |known: &Known| {
            self.progress.volatile.get(&known.pointer) != Some(&true)
                && (!has_succeeded || is_counter(&known.value))
        };
        let mut sources = Producer::propose_any(&producers, wanted, &is_wanted);
        sources.truncate(SOURCES_MAX);
        sources
    }

    /// Returns true if the working operation `step` does not itself need `user`.
    pub(super) fn may_precede(&self, step: &str, user: &str) -> bool {
        let setup = self.progress.working.get(step).map(|request| self.list_setup(request));
        step != user && setup.is_some_and(|setup| setup.iter().all(|name| name != user))
    }

    fn list_guesses(
        &self,
        endpoint: &Endpoint,
        request: &Declaration,
        has_succeeded: bool,
    ) -> Vec<Guess> {
        let (slots, mut guesses) = (list_slots(endpoint), Vec::new());
        let path = request.line().split('?').next().unwrap_or_default();
        let is_in_path = |name: &str| path.contains(&format!("{{{name}}}"));
        for (name, argument) in &request.args {
            let slot = slots.iter().find(|slot| slot.name == *name);
            let scalar = slot.and_then(|slot| slot.scalar());
            // Only its value tells the type of a recorded argument.
            let sent = if let Argument::Choice(values) = argument { values.first() } else { None };
            if argument.source().is_some()
                || scalar.is_none() && sent.is_some_and(Value::is_boolean)
                || has_succeeded && !is_constant_counter(argument)
                || scalar.is_some_and(|scalar| !scalar.may_be_id())
                || slot.is_some_and(|slot| slot.place == Some(Place::Header))
                || !self.overrides[&endpoint.name]["args"][name].is_null()
            {
                continue;
            }
            let is_number =
                scalar.map_or(sent.is_some_and(Value::is_number), |scalar| scalar.is_number());
            let wanted = Wanted { name, is_number, ..Wanted::default() };
            let sources = self.list_any_ids(endpoint, &wanted, has_succeeded);
            if !sources.is_empty() {
                guesses.push(Guess { name: name.clone(), sources });
            }
        }
        guesses
            .sort_by_key(|Guess { name, .. }| (!is_in_path(name), !simplify(name).ends_with("id")));
        guesses.truncate(FIELDS_MAX);
        guesses
    }

    /// Sends a request. The linked argument `unknown` gets an id that its source has not given.
    fn measure(
        &self,
        caller: &mut TrialCaller<'_>,
        request: &Declaration,
        data: DataSet,
        unknown: Option<&str>,
    ) -> Reach {
        let mut call = match self.prepare(caller, request, data) {
            Ok(call) => call,
            Err(problem) => return Reach { reply: Reply::unsent(problem), calls: 0 },
        };
        let mut is_next_id = false;
        if let Some(name) = unknown {
            let (source, _) = request.args[name].source().unwrap_or_default();
            let is_new = self.progress.producer(source).is_some_and(|source| source.has_own_ids);
            let count = caller.list_creations(source, data).count() as i64;
            // The counter of another table may have reached this id too, but then also the next.
            let number = plain_text(&call.args[name]).parse::<i64>().ok().filter(|_| is_new);
            is_next_id = number.is_some();
            call.args[name] = match number {
                Some(number) => number.wrapping_add(count).into(),
                None => unknown_id(&call.args[name]),
            };
        }
        caller.system.take_calls();
        let reply = caller.send(&call);
        if unknown.is_none() {
            self.track_consumption(request, &reply);
        }
        let calls = caller.system.take_calls().values().sum();
        // A service may cache that the id is missing, so the data that gets it is never used.
        if is_next_id && !reply.is_success() {
            let unused = caller.new_data_set();
            _ = self.set_up(caller, request, unused);
        }
        Reach { reply, calls }
    }

    /// Returns true if the id in an argument matters, on two new sets of data.
    fn confirm_link(
        &self,
        caller: &mut TrialCaller<'_>,
        request: &Declaration,
        name: &str,
    ) -> bool {
        (0..2).all(|_| {
            let data = caller.new_data_set();
            let unknown = self.measure(caller, request, data, Some(name));
            !unknown.reply.is_success()
                && self.measure(caller, request, data, None).exceeds(&unknown)
        })
    }

    /// Links the arguments of a failing request one at a time, until it succeeds.
    fn link_rejected(
        &self,
        caller: &mut TrialCaller<'_>,
        request: &mut Declaration,
        guesses: &[Guess],
    ) {
        let mut data = caller.new_data_set();
        let mut best = self.measure(caller, request, data, None);
        let mut all = Vec::new();
        for rank in 0..SOURCES_MAX {
            all.extend(
                guesses.iter().filter_map(|guess| Some((&guess.name, guess.sources.get(rank)?))),
            );
        }
        let mut next = 0;
        for _ in 0..TRIES_MAX {
            let Some(&(name, source)) = all.get(next) else { return };
            if best.reply.is_success()
                || best.reply.status == 0
                || caller.system.failure().is_some()
            {
                return;
            }
            next += 1;
            let linked = with_argument(request, name, Argument::Result(source.clone()));
            let reach = self.measure(caller, &linked, data, None);
            if reach.reply.is_success() {
                data = caller.new_data_set();
            }
            // A single-use write has no second result with which to confirm the link.
            let is_final = reach.reply.is_success() && self.needs_single_use(&linked);
            if is_final || reach.exceeds(&best) && self.confirm_link(caller, &linked, name) {
                (*request, best) = (linked, reach);
                // The service may only now look at the arguments that were tried before.
                all.retain(|(other, _)| *other != name);
                next = 0;
            }
        }
    }

    /// Links all arguments that are named after a creation at once, for a service whose rejection
    /// is the same until each id is valid.
    fn link_namesakes(
        &self,
        caller: &mut TrialCaller<'_>,
        request: &mut Declaration,
        guesses: &[Guess],
    ) {
        let (mut linked, mut names) = (request.clone(), Vec::new());
        for Guess { name, sources } in guesses {
            let producer = self.progress.producer(operation_of(&sources[0]));
            if producer.is_some_and(|producer| producer.noun == referred_noun(name)) {
                linked.args.insert(name.clone(), Argument::Result(sources[0].clone()));
                names.push(name);
            }
        }
        if names.len() > 1 && names.iter().all(|name| self.confirm_link(caller, &linked, name)) {
            *request = linked;
        }
    }

    /// Links the constants, such as the id 1, that are valid only because of the trial's data.
    fn link_constants(
        &self,
        caller: &mut TrialCaller<'_>,
        endpoint: &Endpoint,
        request: &mut Declaration,
    ) {
        for Guess { name, sources } in self.list_guesses(endpoint, request, true) {
            let (with_zero, data) = (
                with_argument(request, &name, Argument::Choice(vec![0.into()])),
                caller.new_data_set(),
            );
            if self.measure(caller, &with_zero, data, None).reply.is_success() {
                // The argument may be a setting, which must not stay 0.
                self.call_on(caller, request, data);
                continue;
            }
            for source in sources {
                let linked = with_argument(request, &name, Argument::Result(source));
                if self.confirm_link(caller, &linked, &name)
                    && self.call(caller, &linked).is_success()
                {
                    *request = linked;
                    break;
                }
            }
        }
    }

    /// Tries any known value in an operation's arguments, and then bodies that are not described.
    pub(super) fn guess(
        &mut self,
        caller: &mut TrialCaller<'_>,
        endpoint: &Endpoint,
    ) -> Result<(), Stop> {
        let name = &endpoint.name;
        let is_working = self.progress.working.contains_key(name);
        let Some(original) = self.choose_start(endpoint) else { return Ok(()) };
        let guesses = self.list_guesses(endpoint, &original, is_working);
        let options = Vec::from_iter(guesses.iter().map(|guess| (&guess.name, &guess.sources)));
        let options = hash(&json!([original, options]).to_string());
        if self.progress.tried_guesses.insert(name.clone(), options) == Some(options) {
            return Ok(());
        }
        let mut declaration = original.clone();
        if is_working && guesses.is_empty() {
            return Ok(());
        } else if is_working {
            self.link_constants(caller, endpoint, &mut declaration);
        } else if !guesses.is_empty() {
            self.link_rejected(caller, &mut declaration, &guesses);
            if declaration == original {
                self.link_namesakes(caller, &mut declaration, &guesses);
            }
        }
        if declaration != original {
            let mut links = declaration.args.clone();
            links.retain(|name, argument| original.args[name] != *argument);
            return self.keep_links(caller, endpoint, declaration, links);
        }
        // Without the field that is forbidden or unknown, a write may do nothing.
        let failure = self.progress.omitted.get(name);
        if failure.is_some_and(|failure| !matches!(failure.status, 403 | 404))
            && !self.is_recorded(name)
            && let success @ Outcome::Success(_) = self.search_undescribed(caller, endpoint)
        {
            return self.conclude(caller, endpoint, success);
        }
        self.restore(caller)
    }

    /// Returns the request whose arguments are guessed, unless no value could help it.
    fn choose_start(&self, endpoint: &Endpoint) -> Option<Declaration> {
        let name = &endpoint.name;
        if self.progress.harmful.contains_key(name) {
            return None;
        } else if let Some(working) = self.progress.working.get(name) {
            return Some(working.clone());
        }
        let failure = self.progress.omitted.get(name)?;
        if failure.has_succeeded || matches!(failure.status, 0 | 401 | 405 | 501) {
            return None;
        }
        Some(self.add_optional_ids(endpoint, &failure.declaration))
    }

    /// Keeps a request that now succeeds. Otherwise, the search begins again with its new links.
    fn keep_links(
        &mut self,
        caller: &mut TrialCaller<'_>,
        endpoint: &Endpoint,
        declaration: Declaration,
        links: Links,
    ) -> Result<(), Stop> {
        let name = &endpoint.name;
        let known = self.progress.guessed_links.entry(name.clone()).or_default();
        if links.keys().any(|argument| !known.contains_key(argument)) {
            self.progress.tasks.push_front(Task::Guess(name.clone()));
        }
        known.extend(links);
        let replies = [(); 2].map(|()| self.call(caller, &declaration));
        if replies.iter().all(Reply::is_success) {
            let success = Success { declaration, replies };
            return self.conclude(caller, endpoint, Outcome::Success(success.into()));
        } else if self.needs_single_use(&declaration) && self.find_success(&declaration).is_some() {
            let once = Omission { has_succeeded: true, ..to_omission(declaration, &replies[1]) };
            return self.conclude(caller, endpoint, Outcome::Once(once.into()));
        } else if !self.progress.working.contains_key(name) {
            self.progress.repeat(&Task::TryAfterOthers(name.clone()));
            self.progress.repeat(&Task::Try(name.clone()));
        }
        self.restore(caller)
    }
}

pub(super) fn with_argument(request: &Declaration, name: &str, argument: Argument) -> Declaration {
    let mut changed = request.clone();
    changed.args.insert(name.to_string(), argument);
    changed
}
