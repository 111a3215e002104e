//! Screens one pair. Each round creates new data, sends the requests, and notes what has changed.

use super::changes::{Changes, Tolerance};
use super::interleavings::{Interleaving, list_interleavings};
use super::observer::Observer;
use super::simultaneous::Simultaneous;
use crate::compare::judge::{Errors, list_unexpected};
use crate::data::{
    Class, Group, Hold, Order, Point, Reply, ScreenedPair, Step, Survey, Suspect, Tables, hash,
    name_operations, table_field,
};
use crate::kinds::Kind;
use crate::kinds::work::Pass;
use crate::run::caller::{PAUSE, SESSION};
use crate::run::script::Script;
use crate::run::system::Watch;
use crate::run::watching::Performance;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// Bounds the steps of a run's waits. A worker that polls each resource slows down with each round.
const IDLE_STEPS_MAX: u64 = 6_000;
/// The sequential rounds, which run only as far as they are needed. A repetition shows what varies.
const REFERENCES: [&[u32]; 6] = [&[0, 1], &[1, 0], &[0, 1], &[1, 0], &[0], &[1]];
/// How a round sends its requests.
enum Sending<'a> {
    InOrder(&'a [u32]),
    AtOnce,
    Held { client: u32, point: Point },
}

struct Round {
    replies: BTreeMap<u32, Reply>,
    changes: Changes,
    /// The causes of the round's panics.
    panics: BTreeSet<String>,
    /// Whether the held request has reached its point.
    was_held: bool,
    /// The steps of the first request of a sequential round.
    steps: Vec<Step>,
}

/// Why a screen cannot continue.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Stop {
    /// The setup or both requests were rejected.
    Rejected,
    /// They got errors or no responses, or a program has failed.
    Broken,
    /// The run has used up [`IDLE_STEPS_MAX`].
    TooBusy,
}

impl Stop {
    fn after(reply: &Reply) -> Stop {
        if reply.class == Class::Unknown && reply.was_sent() {
            Stop::Broken
        } else {
            Stop::Rejected
        }
    }
}

/// What the pairs of one run share.
#[derive(Default)]
pub(super) struct Shared {
    is_thorough: bool,
    /// What varies between rounds. Sharing this saves most repetitions.
    tolerance: Tolerance,
    idle_steps: u64,
}

impl Shared {
    pub(super) fn new(is_thorough: bool) -> Shared {
        Shared { is_thorough, ..Shared::default() }
    }
}

struct Rounds<'a, 's, 'c> {
    script: &'a mut Script<'s, 'c>,
    pair: &'a Group,
    observer: Observer<'s>,
    references: Vec<(Order, Round)>,
    shared: &'a mut Shared,
    /// What each request does when it comes first.
    surveys: [Survey; 2],
}

/// Screens a pair. `is_last` says that no later pair would notice if the service stopped working.
pub(super) fn screen_pair(
    script: &mut Script<'_, '_>,
    pair: &Group,
    is_last: bool,
    shared: &mut Shared,
    result: &mut ScreenedPair,
) -> Result<(), Stop> {
    // A login can add rows, which no later round does.
    script.caller.log_in(SESSION).map_err(|reply| Stop::after(&reply))?;
    let observer =
        Observer { tables: script.caller.system.read_tables(None), ..Observer::default() };
    let (references, surveys) = Default::default();
    let mut rounds = Rounds { script, pair, observer, references, shared, surveys };
    rounds.begin()?;
    let mut is_complete = rounds.try_interleavings(result)?;
    if !is_complete {
        // The steps change once statements are prepared and caches are filled.
        rounds.run_in_order(&[0, 1])?;
        rounds.run_in_order(&[1, 0])?;
        is_complete = rounds.try_interleavings(result)?;
    }
    if is_last {
        rounds.run_in_order(&[0, 1])?;
    }
    result.is_complete = is_complete;
    Ok(())
}

impl Rounds<'_, '_, '_> {
    /// Runs both orders, and chooses what to observe.
    fn begin(&mut self) -> Result<(), Stop> {
        let mut affected = BTreeSet::new();
        let orders = if self.is_twin() { 1 } else { 2 };
        let Tables { by_name, problems } = &self.observer.tables;
        let mut needs_reads = self.shared.is_thorough || by_name.is_empty() || !problems.is_empty();
        while !needs_reads && self.references.len() < orders {
            self.add_reference()?;
            needs_reads = !self.writes_only_rows(self.references.len() - 1);
        }
        if needs_reads {
            self.references.clear();
            self.observer.reads = self.script.experiment.reads.iter().collect();
            self.observer.observe(self.script.caller);
            // A race can leave what both orders delete.
            affected.extend(self.run(&Sending::InOrder(&[]))?.changes.sources().map(String::from));
            self.add_reference()?;
        }
        // File operations have only an index, which is right once the caches are warm.
        while self.references.len() < if self.surveys[0].has_statements() { orders } else { 3 } {
            self.add_reference()?;
        }
        if self.shared.is_thorough {
            return Ok(());
        }
        for (_, round) in &self.references {
            affected.extend(round.changes.sources().map(String::from));
        }
        self.observer.reads.retain(|read| affected.contains(*read));
        if self.surveys.iter().all(Survey::has_statements) {
            let accesses = self.surveys.iter().flat_map(|survey| &survey.accesses);
            let written = BTreeSet::from_iter(accesses.flat_map(|access| access.written_tables()));
            let is_used = |name: &&String| {
                let unqualified = name.rsplit('.').next().unwrap_or_default().to_lowercase();
                written.contains(&unqualified) || affected.contains(&table_field(name))
            };
            self.observer.only =
                Some(self.observer.tables.by_name.keys().filter(is_used).cloned().collect());
        }
        Ok(())
    }

    fn is_twin(&self) -> bool {
        self.pair.requests[0].has_same_contents(&self.pair.requests[1])
    }

    /// Returns true if the rows cover every store that the request with this index writes.
    fn writes_only_rows(&self, index: usize) -> bool {
        let (survey, (_, round)) = (&self.surveys[index], &self.references[index]);
        let mut writes = survey.places.iter().filter(|place| place.can_tear).peekable();
        if survey.has_statements() {
            let statements = round
                .steps
                .iter()
                .filter(|step| step.call.as_ref().is_some_and(|call| call.is_sql()));
            let databases = BTreeSet::from_iter(statements.map(|step| &step.node));
            return writes.all(|place| databases.contains(&place.server));
        }
        // The database is embedded.
        writes.peek().is_some()
            && writes.all(|place| matches!(place.point, Point::File { .. }))
            && round.changes.sources().next().is_some()
    }

    /// Tries the interleavings that `result` lacks. Returns false if a hold was not reached.
    fn try_interleavings(&mut self, result: &mut ScreenedPair) -> Result<bool, Stop> {
        let (surveys, mut has_reached_all) = (self.surveys.clone(), true);
        let last_pass = if self.shared.is_thorough { Pass::Second } else { Pass::First };
        for interleaving in list_interleavings(surveys.each_ref(), self.is_twin()) {
            let key = interleaving.key(&self.pair.requests);
            if interleaving.pass > last_pass || !result.tried.insert(key) {
                continue;
            }
            let sending = interleaving.held.map_or(Sending::AtOnce, |access| Sending::Held {
                client: interleaving.first as u32,
                point: access.stable_point().clone(),
            });
            let round = self.run(&sending)?;
            if interleaving.held.is_some() && !round.was_held {
                result.tried.remove(&key);
                has_reached_all = false;
            } else if !self.is_sequential(&round)? && !self.is_repetition_sequential(&sending)? {
                result.suspects.push(self.to_suspect(&interleaving, &round));
            }
        }
        Ok(has_reached_all)
    }

    fn to_suspect(&self, interleaving: &Interleaving<'_>, round: &Round) -> Suspect {
        let (requests, fields) = (&self.pair.requests, self.list_differing_fields(round));
        let mut others = self.surveys[1 - interleaving.first].accesses.iter();
        let update = others.find(|access| access.has_tables() && access.locks_rows());
        let pattern = match (interleaving.held, update) {
            (Some(held), Some(update)) => json!([held.key, update.key, fields.is_some()]),
            _ => json!(fields),
        };
        Suspect {
            key: interleaving.key(requests),
            symptom: hash(&json!([name_operations(requests), fields, round.panics]).to_string()),
            pattern: hash(&pattern.to_string()),
        }
    }

    /// Runs a sequential round, and surveys its first request.
    fn run_in_order(&mut self, order: &[u32]) -> Result<Round, Stop> {
        let round = self.run(&Sending::InOrder(order))?;
        if order.len() == 2 && !round.replies.values().any(Reply::is_success) {
            return Err(Stop::after(&round.replies[&order[0]]));
        }
        let survey = Survey::of_steps(&round.steps);
        if self.is_twin() {
            self.surveys.fill(survey);
        } else {
            self.surveys[order[0] as usize] = survey;
        }
        Ok(round)
    }

    /// Runs the next of [`REFERENCES`]. Returns false if there is none.
    fn add_reference(&mut self) -> Result<bool, Stop> {
        let Some(order) = REFERENCES.get(self.references.len()) else { return Ok(false) };
        let round = self.run_in_order(order)?;
        for (_, earlier) in self.references.iter().filter(|(other, _)| other == order) {
            self.shared.tolerance.learn(&earlier.changes, &round.changes);
        }
        self.references.push((order.to_vec(), round));
        Ok(true)
    }

    /// Returns the fields in which a round differs from the nearest reference that allows its
    /// statuses and its panics, or `None` if no reference does.
    fn list_differing_fields<'r>(&'r self, round: &'r Round) -> Option<BTreeSet<&'r String>> {
        let allows_statuses = |(order, reference): &&(Order, Round)| {
            round
                .replies
                .iter()
                .all(|(client, reply)| order.contains(client) || !reply.is_success())
                && round.panics.len() <= reference.panics.len()
                && list_unexpected(Errors::OfServer, &round.replies, &reference.replies).is_empty()
        };
        let references = self.references.iter().filter(allows_statuses);
        let differences = references.map(|(_, reference)| {
            self.shared.tolerance.list_differences(&round.changes, &reference.changes)
        });
        differences.min_by_key(BTreeSet::len)
    }

    /// Returns true if a round equals a sequential one.
    fn is_sequential(&mut self, round: &Round) -> Result<bool, Stop> {
        let has_failure = !round.replies.values().all(Reply::is_success);
        loop {
            if self.list_differing_fields(round).is_some_and(|fields| fields.is_empty()) {
                return Ok(true);
            }
            let next = REFERENCES.get(self.references.len());
            if next.is_some_and(|order| order.len() == 1 && !has_failure)
                || !self.add_reference()?
            {
                return Ok(false);
            }
        }
    }

    /// Background work can disturb one round, so a suspect must differ twice.
    fn is_repetition_sequential(&mut self, sending: &Sending<'_>) -> Result<bool, Stop> {
        let round = self.run(sending)?;
        self.is_sequential(&round)
    }

    fn run(&mut self, sending: &Sending<'_>) -> Result<Round, Stop> {
        let mut calls =
            self.script.prepare_group(self.pair).map_err(|reply| Stop::after(&reply))?;
        let caller = &mut *self.script.caller;
        let earlier_panics = caller.system.list_panics().len();
        let Performance { replies, reached, steps } = match sending {
            Sending::InOrder(order) => {
                calls = order.iter().map(|client| calls[*client as usize].clone()).collect();
                let (first, later) = calls.split_at(calls.len().min(1));
                let watch = Watch { lists_files: true, ..Watch::default() };
                let mut performance = caller.send_in_turn(first, watch);
                performance.replies.extend(later.iter().map(|call| caller.send(call)));
                performance
            }
            Sending::AtOnce => Simultaneous.perform(caller, &calls),
            Sending::Held { client, point } => {
                calls.rotate_left(*client as usize);
                Hold(point.clone()).perform(caller, &calls)
            }
        };
        let replies = BTreeMap::from_iter(calls.iter().map(|call| call.client).zip(replies));
        for call in calls {
            let (reply, label) = (&replies[&call.client], format!("request {}", call.client));
            caller.record(call, reply, label);
        }
        let mut steps_left = IDLE_STEPS_MAX.saturating_sub(self.shared.idle_steps);
        let has_waited = caller.idle(caller.config.compare.wait.unwrap_or(PAUSE), &mut steps_left);
        self.shared.idle_steps = IDLE_STEPS_MAX - steps_left;
        if !has_waited {
            return Err(Stop::TooBusy);
        }
        let changes = self.observer.observe(caller);
        if !caller.system.can_continue() {
            return Err(Stop::Broken);
        }
        let panics = caller.system.list_panics().into_iter().skip(earlier_panics);
        let panics = panics.map(|panic| panic.cause).collect();
        Ok(Round { replies, changes, panics, was_held: reached.is_some(), steps })
    }
}
