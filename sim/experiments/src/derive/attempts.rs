//! Looks for a request that an endpoint accepts, in a bounded number of tries.
//!
//! A rejection with a new reason suggests changes of its request. The first change of each such
//! rejection comes before the second of any, and among equals the latest rejection leads.

use super::calls::{DataSet, TrialCaller};
use super::changes::{Drafting, list_undescribed};
use super::drafts::Draft;
use super::fields::{list_slots, require};
use super::guesses::is_constant_counter;
use super::links::{Sources, list_addresses};
use super::names::{id_stem, is_item, noun_of, pattern_of, simplify, suggests_creation};
use super::producers::Links;
use super::progress::{Omission, Task};
use super::rejection::Rejection;
use super::requests::{STYLES, Texts, Writer};
use super::single_use::lacks_items;
use super::trial::{ApiTrial, Stop};
use crate::data::Reply;
use serde::Deserialize;
use serde_json::{Value, json};
use squall_config::api::Endpoint;
use squall_config::programs::{Argument, Declaration, expand, plain_text};
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// How many requests one search may try.
struct Budget {
    tries: usize,
    /// How many tries in a row may bring no new reason.
    repeats: usize,
}

/// For a creation whose resources other operations need, for a list, and for all others.
const CREATION_BUDGET: Budget = Budget { tries: 64, repeats: 28 };
const LIST_BUDGET: Budget = Budget { tries: 16, repeats: 6 };
const BUDGET: Budget = Budget { tries: 32, repeats: 14 };
const UNDESCRIBED_BUDGET: Budget = Budget { tries: 12, repeats: 5 };
/// How often the system is booted again because a working operation has stopped working.
const REBOOTS_MAX: usize = 3;

/// A request that has succeeded on two sets of data.
pub(super) struct Success {
    pub(super) declaration: Declaration,
    pub(super) replies: [Reply; 2],
}

pub(super) enum Outcome {
    Success(Box<Success>),
    /// The request has succeeded, but its repetition on new data was rejected.
    Once(Box<Omission>),
    Failure(Box<Omission>),
}

struct Candidate {
    draft: Draft,
    /// The position of the draft among the changes that one rejection has suggested.
    position: usize,
    /// How many earlier reasons the draft has overcome, less those that its guesses have added.
    depth: isize,
}

#[derive(Default)]
struct Candidates(Vec<Candidate>);

impl Candidates {
    fn add(&mut self, drafts: Vec<Draft>, depth: isize) {
        for (position, draft) in drafts.into_iter().enumerate() {
            self.0.push(Candidate { draft, position, depth });
        }
    }

    fn take(&mut self) -> Option<Candidate> {
        let order = |index: &usize| (self.0[*index].position, Reverse(*index));
        let next = (0..self.0.len()).min_by_key(order)?;
        Some(self.0.remove(next))
    }
}

/// How far a rejected request has got. Higher is better.
#[derive(PartialEq, PartialOrd)]
struct Rating {
    has_succeeded: bool,
    depth: isize,
    is_routed: bool,
    /// If an undescribed body changes the reason, the service reads one.
    has_body: bool,
}

/// What the tries of one search have shown.
#[derive(Default)]
struct Findings {
    reasons: BTreeSet<(String, bool, bool)>,
    /// How many tries in a row have brought no new reason.
    repeats: usize,
    best: Omission,
    best_rating: Option<Rating>,
    /// A success without the items of a list, which may have done nothing.
    empty_success: Option<Box<Success>>,
}

impl Findings {
    /// Adds a rejection. If its reason is new, returns the depth of the draft's changes.
    fn add(
        &mut self,
        mut omission: Omission,
        draft: &Draft,
        rejection: &Rejection<'_>,
        depth: isize,
    ) -> Option<isize> {
        omission.field = draft.find_rejected(rejection);
        let is_needed = |name: &String| rejection.has_word(&simplify(name));
        let is_worse = draft.is_omission && draft.changed.as_ref().is_some_and(is_needed);
        let reason = (omission.signature.clone(), omission.has_succeeded, draft.is_minimal());
        if is_worse || !self.reasons.insert(reason) {
            self.repeats += 1;
            return None;
        }
        self.repeats = 0;
        let depth = depth + draft.rate_change(omission.field.as_ref());
        let rating = Some(Rating {
            has_succeeded: omission.has_succeeded,
            depth,
            is_routed: !matches!(omission.status, 0 | 404 | 405 | 415),
            has_body: draft.endpoint.body.is_some(),
        });
        if rating > self.best_rating {
            (self.best, self.best_rating) = (omission, rating);
        }
        Some(depth)
    }

    fn into_outcome(self) -> Outcome {
        if self.best.has_succeeded {
            return Outcome::Once(self.best.into());
        }
        self.empty_success.map_or(Outcome::Failure(self.best.into()), Outcome::Success)
    }
}

/// Formats a request with the values that it was sent with. Those of the session stay hidden.
fn format_request(declaration: &Declaration, reply: &Reply) -> String {
    let template = format!("{} {}", declaration.line(), declaration.body.as_deref().unwrap_or(""));
    let value_of = &mut |name: &str| reply.args.get(name).map_or(format!("{{{name}}}"), plain_text);
    expand(template.trim_end(), value_of)
}

pub(super) fn to_omission(declaration: Declaration, reply: &Reply) -> Omission {
    Omission {
        request: format_request(&declaration, reply),
        declaration,
        reason: reply.summary.clone(),
        status: reply.status,
        signature: Rejection::new(reply).signature(),
        ..Omission::default()
    }
}

/// Returns a declaration with the keys that the user has set, and only the arguments that it uses.
pub(super) fn apply_overrides(declaration: Declaration, overrides: &Value) -> Declaration {
    let Some(keys) = overrides.as_object() else { return declaration };
    let mut table = json!(declaration);
    for (key, value) in keys {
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

impl ApiTrial<'_> {
    /// Returns what an endpoint may be linked to. After it has done harm, that is only new data.
    pub(super) fn sources_for(&self, endpoint: &Endpoint) -> Sources<'_> {
        let progress = &self.progress;
        let needs_own_data = progress.harmful.contains_key(&endpoint.name);
        let producers = progress.producers.iter().filter(|producer| {
            let is_usable =
                if needs_own_data { producer.has_own_ids } else { !producer.is_stand_in };
            is_usable && producer.name != endpoint.name
        });
        let (established, working) = (&progress.established, &progress.working);
        Sources { producers: producers.collect(), established, working }
    }

    /// Returns the sets of links for an endpoint's path. A deletion needs one for its resource.
    fn list_path_links(&self, endpoint: &Endpoint, sources: &Sources<'_>) -> Vec<Links> {
        let mut sets = sources.propose_for_path(endpoint);
        let is_harmful = self.progress.harmful.contains_key(&endpoint.name);
        if let Some(last) = list_addresses(endpoint).pop()
            && (is_harmful || endpoint.method == "DELETE" && is_item(endpoint))
            && !self.list_captured(endpoint).contains(&last.name)
            && self.overrides[&endpoint.name]["args"][&last.name].is_null()
        {
            sets.retain(|links| links.contains_key(&last.name));
        }
        sets
    }

    /// Returns the values of the session that fill an endpoint's arguments. After it has done harm,
    /// those that identify the session's own resources do not.
    pub(super) fn list_captured(&self, endpoint: &Endpoint) -> Vec<String> {
        let mut captured = self.config.captured_names();
        if self.progress.harmful.contains_key(&endpoint.name) {
            let addresses = list_addresses(endpoint);
            captured.retain(|name| {
                id_stem(name).is_none() && addresses.iter().all(|address| address.name != *name)
            });
        }
        captured
    }

    pub(super) fn first_request(&self, endpoint: &Endpoint) -> Declaration {
        if let Some(recorded) = self.first_recorded_request(endpoint) {
            return recorded;
        }
        let sources = &self.sources_for(endpoint);
        self.write(&Drafting { endpoint, config: self.config, sources, path_links: &[] }.first())
    }

    /// Returns a request with the optional ids of the body, which drafts omit unless they are
    /// linked. All fields of gRPC are optional. A recorded request gets an argument for each id.
    pub(super) fn add_optional_ids(
        &self,
        endpoint: &Endpoint,
        request: &Declaration,
    ) -> Declaration {
        if let Some(recorded) = self.expose_recorded_ids(endpoint) {
            return recorded;
        }
        let mut ids = list_slots(endpoint);
        ids.retain(|slot| {
            slot.place.is_none() && id_stem(&slot.name).is_some_and(|stem| !stem.is_empty())
        });
        let sent = request.placeholders();
        if ids.iter().all(|slot| sent.iter().any(|(_, name)| *name == slot.name)) {
            return request.clone();
        }
        let sources = &self.sources_for(endpoint);
        let mut draft =
            Drafting { endpoint, config: self.config, sources, path_links: &[] }.first();
        for slot in &ids {
            require(&mut draft.endpoint, slot, &|_| {});
        }
        draft.field_links.extend(request.args.clone());
        self.write(&draft)
    }

    /// Writes a draft, with the keys that the user has set.
    fn write(&self, draft: &Draft) -> Declaration {
        let (name, captured) = (&draft.endpoint.name, self.list_captured(&draft.endpoint));
        let overridden = self.config.operations.get(name).map(|own| own.args.clone());
        let mut fixed = self.list_guessed_links(name);
        fixed.extend(overridden.unwrap_or_default());
        let mut declaration = draft.write(&fixed, &captured);
        for header in self.config.session.iter().flat_map(|session| session.headers.keys()) {
            declaration.headers.retain(|own, _| !own.eq_ignore_ascii_case(header));
        }
        draft.add_credential(&mut declaration);
        if self.overrides[name].is_null() {
            return declaration;
        }
        // An overridden body can use any field of the description.
        let all_fields = STYLES[STYLES.len() - 1];
        let described = Writer::new(all_fields, Texts::Distinct, &Links::new(), &captured)
            .write(&draft.endpoint)
            .args;
        declaration.args = described.into_iter().chain(declaration.args).collect();
        apply_overrides(declaration, &self.overrides[name])
    }

    /// Tries an endpoint, unless it has been tried with the links that it can have now.
    pub(super) fn try_endpoint(
        &mut self,
        caller: &mut TrialCaller<'_>,
        endpoint: &Endpoint,
    ) -> Result<(), Stop> {
        let name = &endpoint.name;
        if let Some(reason) = endpoint.problem.clone() {
            let grpc = endpoint.is_grpc().then(|| endpoint.path.clone());
            let declaration = Declaration { grpc, ..Declaration::default() };
            self.progress
                .omitted
                .insert(name.clone(), Omission { declaration, reason, ..Omission::default() });
            return Ok(());
        }
        let is_settled =
            self.progress.working.contains_key(name) || self.progress.harmful.contains_key(name);
        if is_settled && self.is_recorded(name) {
            return Ok(());
        }
        self.add_lookups(endpoint);
        let links = self.identify_links(endpoint);
        if self.progress.tried_links.insert(name.clone(), links) == Some(links)
            || self.progress.is_needed(name) && self.progress.working.contains_key(name)
        {
            return Ok(());
        }
        let mut data = caller.new_data_set();
        if endpoint.method == "GET" {
            data = *self.shared_data.get_or_insert(data);
        }
        self.consumption.get_mut().has_met_shortage = false;
        let outcome = self.search(caller, endpoint, &[], data);
        if !matches!(outcome, Outcome::Success(_)) && self.repair_creation(caller, data)? {
            self.progress.tried_links.remove(name);
            self.progress.tasks.push_front(Task::Try(name.clone()));
            return Ok(());
        }
        // The trial's earlier requests may have used up a quota, changed a setting, or pushed a new
        // row off the first page of its list.
        let has_failed_setup = !matches!(outcome, Outcome::Success(_))
            && (caller.find_failed_creation(data).is_some() || caller.has_missed_row());
        if (has_failed_setup || self.is_starved(endpoint, &outcome)) && self.may_reboot_for(name) {
            self.progress.tried_links.remove(name);
            self.progress.tasks.push_front(Task::Try(name.clone()));
            return Err(Stop::Reboot);
        }
        self.conclude(caller, endpoint, outcome)
    }

    /// Looks for another request for a creation that has failed in `data`, if it sends a constant
    /// such as the id 2. That may have been valid only because of data that is gone.
    fn repair_creation(
        &mut self,
        caller: &mut TrialCaller<'_>,
        data: DataSet,
    ) -> Result<bool, Stop> {
        let Some(failed) = caller.find_failed_creation(data) else { return Ok(false) };
        let has_counter = failed.declaration(self.config).args.values().any(is_constant_counter);
        let creation = self.find_endpoint(&failed.operation).filter(|_| has_counter).cloned();
        let Some(creation) = creation else { return Ok(false) };
        if self.is_recorded(&creation.name) || !self.progress.repaired.insert(creation.name.clone())
        {
            return Ok(false);
        }
        let data = caller.new_data_set();
        let success @ Outcome::Success(_) = self.search(caller, &creation, &[], data) else {
            return Ok(false);
        };
        self.conclude(caller, &creation, success)?;
        Ok(true)
    }

    pub(super) fn may_reboot_for(&mut self, name: &str) -> bool {
        // A recording also needs a boot to check its writes without the trial's leftovers.
        let limit = REBOOTS_MAX + usize::from(self.replayed.is_some());
        let rebooted = &mut self.progress.rebooted_for;
        rebooted.len() < limit && rebooted.insert(name.to_string())
    }

    /// Returns the confirmed guesses of an operation whose sources still work.
    pub(super) fn list_guessed_links(&self, name: &str) -> Links {
        let mut links = self.progress.guessed_links.get(name).cloned().unwrap_or_default();
        links.retain(|_, link| {
            let is_usable = link.source().is_some_and(|(source, _)| self.may_precede(source, name));
            is_usable && !self.progress.harmful.contains_key(name)
        });
        links
    }

    /// Returns a hash of the links that an endpoint can have.
    fn identify_links(&self, endpoint: &Endpoint) -> u64 {
        if let Some(recorded) = self.first_recorded_request(endpoint) {
            return crate::data::hash(&format!("{recorded:?}"));
        }
        let sources = self.sources_for(endpoint);
        let field = self.progress.omitted.get(&endpoint.name).and_then(|own| own.field.as_ref());
        let slots = list_slots(endpoint);
        let rejected = slots.iter().find(|slot| Some(&slot.name) == field);
        let links = json!([
            self.list_path_links(endpoint, &sources),
            sources.propose_for_fields(endpoint),
            rejected.map(|slot| sources.list_for_field(endpoint, slot, &[])).unwrap_or_default(),
            sources.find_reader(endpoint).map(|reader| &reader.name),
            sources.list_resource_names(),
            self.config.operations.get(&endpoint.name).map(|own| self.list_setup(own)),
            self.progress.harmful.contains_key(&endpoint.name),
            // These failures can be about any resource, or any token.
            self.progress.omitted.get(&endpoint.name).is_some_and(|own| {
                self.progress.passes > 0 && !is_item(endpoint) && matches!(own.status, 401 | 404)
            }),
        ]);
        crate::data::hash(&links.to_string())
    }

    /// Returns true if a guess leaves a path parameter empty, which selects another route.
    fn has_empty_segment(&self, endpoint: &Endpoint, declaration: &Declaration) -> bool {
        let path = declaration.line().split('?').next().unwrap_or_default();
        declaration.args.iter().any(|(name, argument)| {
            *argument == Argument::Choice(vec!["".into()])
                && path.contains(&format!("/{{{name}}}"))
                && self.overrides[&endpoint.name]["args"][name].is_null()
        })
    }

    fn choose_budget(&self, endpoint: &Endpoint) -> Budget {
        let (item, noun) = (format!("{}/{{}}", pattern_of(&endpoint.path)), noun_of(endpoint));
        let is_user = |other: &Endpoint| {
            let has_noun = other.name != endpoint.name && noun_of(other) == noun;
            has_noun || pattern_of(&other.path).starts_with(&item)
        };
        if suggests_creation(endpoint) && self.endpoints.iter().any(is_user) {
            CREATION_BUDGET
        } else if endpoint.method == "GET" && !is_item(endpoint) {
            LIST_BUDGET
        } else {
            BUDGET
        }
    }

    /// Sends candidates after the operations of `setup`, until one succeeds twice.
    pub(super) fn search(
        &mut self,
        caller: &mut TrialCaller<'_>,
        endpoint: &Endpoint,
        setup: &[String],
        data: DataSet,
    ) -> Outcome {
        if let Some(outcome) = self.search_recorded(caller, endpoint, setup) {
            return outcome;
        }
        let budget = self.choose_budget(endpoint);
        self.search_from(caller, endpoint, setup, data, budget, |first| vec![first.clone()])
    }

    /// Tries the bodies that contradict the description. They come last, since `{}` may succeed
    /// without an effect.
    pub(super) fn search_undescribed(
        &self,
        caller: &mut TrialCaller<'_>,
        endpoint: &Endpoint,
    ) -> Outcome {
        let data = caller.new_data_set();
        self.search_from(caller, endpoint, &[], data, UNDESCRIBED_BUDGET, list_undescribed)
    }

    fn search_from(
        &self,
        caller: &mut TrialCaller<'_>,
        endpoint: &Endpoint,
        setup: &[String],
        mut data: DataSet,
        budget: Budget,
        list_starts: fn(&Draft) -> Vec<Draft>,
    ) -> Outcome {
        let sources = &self.sources_for(endpoint);
        let path_links = &self.list_path_links(endpoint, sources);
        if path_links.is_empty() {
            let reason = "no working operation gives the id of what it deletes".to_string();
            return Outcome::Failure(Omission { reason, ..Omission::default() }.into());
        }
        let endpoint = &self.without_credentials(endpoint);
        let drafting = Drafting { endpoint, config: self.config, sources, path_links };
        let mut candidates = Candidates::default();
        candidates.add(list_starts(&drafting.first()), 0);
        let first = self.write(&drafting.first());
        let harmful = self.progress.harmful.get(&endpoint.name);
        let mut tried = Vec::from_iter(harmful.map(|omission| omission.declaration.clone()));
        let mut findings = Findings::default();
        while tried.len() < budget.tries
            && findings.repeats < budget.repeats
            && let Some(Candidate { draft, depth, .. }) = candidates.take()
        {
            let mut declaration = self.write(&draft);
            if declaration.setup.is_empty() {
                declaration.setup = setup.to_vec();
            }
            if tried.contains(&declaration) || self.has_empty_segment(endpoint, &declaration) {
                continue;
            }
            let earlier = self.progress.single_use.get(&endpoint.name);
            let once = if findings.best.has_succeeded { Some(&findings.best) } else { earlier };
            let is_empty = lacks_items(endpoint, &declaration, once.map(|once| &once.declaration));
            // The first request lacks items only if the description or an override does.
            let is_empty = is_empty && !lacks_items(endpoint, &first, None);
            if is_empty && (once.is_some() || findings.empty_success.is_some()) {
                continue;
            }
            tried.push(declaration.clone());
            let mut reply = self.call_on(caller, &declaration, data);
            let has_succeeded = reply.is_success();
            if has_succeeded {
                let second = self.repeat(caller, &declaration, data);
                if second.is_success() {
                    let success = Success { declaration, replies: [reply, second] }.into();
                    if !is_empty {
                        return Outcome::Success(success);
                    }
                    (findings.empty_success, data) = (Some(success), caller.new_data_set());
                    continue;
                }
                (reply, data) = (second, caller.new_data_set());
            }
            let omission = Omission { has_succeeded, ..to_omission(declaration, &reply) };
            if caller.system.failure().is_some() {
                return Outcome::Failure(omission.into());
            }
            let rejection = Rejection::new(&reply);
            if let Some(depth) = findings.add(omission, &draft, &rejection, depth) {
                candidates.add(drafting.list_changes(&draft, &rejection, has_succeeded), depth);
            }
        }
        findings.into_outcome()
    }

    /// Sends a request that has succeeded again: a write on new data, and a read on the same.
    pub(super) fn repeat(
        &self,
        caller: &mut TrialCaller<'_>,
        request: &Declaration,
        data: DataSet,
    ) -> Reply {
        if request.is_get() {
            self.call_on(caller, request, data)
        } else {
            self.call(caller, request)
        }
    }
}
