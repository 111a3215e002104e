//! Screens one pair. Each round creates new data, sends the requests, and notes what has changed.

use super::changes::{Changes, Symbols, Tolerance};
use super::{Screening, Suspect, list_surveys, to_key};
use crate::caller::{PAUSE, SESSION};
use crate::conflicts::Promise;
use crate::experiment::Group;
use crate::judge::list_unexpected;
use crate::kinds::{Hold, Kind, Order, Simultaneous};
use crate::operations::has_key;
use crate::script::{Performance, Script};
use crate::search::hash;
use crate::survey::Survey;
use crate::{Point, Reply, Row, Step, Tables, Watch, rows};
use serde_json::Value;
use squall_config::programs::{Argument, plain_text};
use std::collections::{BTreeMap, BTreeSet};

/// How many holds of each request are screened, if its statements rank them, and otherwise.
const RANKED_HOLDS_MAX: usize = 3;
const HOLDS_MAX: usize = 8;
/// Further suspects of a pair would most likely show the same race.
const SUSPECTS_MAX: usize = 2;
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
    /// Whether the held request has reached its point.
    was_held: bool,
    /// The steps of the first request of a sequential round.
    steps: Vec<Step>,
}

/// The rest of a pair cannot be screened: its setup has failed, or the run has used up its steps.
pub(super) struct Skipped;

/// What the pairs of one run share.
#[derive(Default)]
pub(super) struct Shared {
    /// What varies between rounds. Sharing this saves most repetitions.
    tolerance: Tolerance,
    idle_steps: u64,
}

struct Rounds<'a, 's, 'c> {
    script: &'a mut Script<'s, 'c>,
    pair: &'a Group,
    /// The tables after the latest round.
    tables: Tables,
    /// The tables that are read, if not all.
    only: Option<BTreeSet<String>>,
    reads: Vec<&'s String>,
    /// The latest responses to the reads that address no resource of a round.
    lists: Vec<(&'s String, Value)>,
    references: Vec<(Order, Round)>,
    shared: &'a mut Shared,
    /// What each request does when it comes first.
    surveys: [Survey; 2],
}

/// Screens a pair, and adds the results to `screening`.
pub(super) fn screen(
    script: &mut Script<'_, '_>,
    pair: &Group,
    shared: &mut Shared,
    screening: &mut Screening,
) -> Result<(), Skipped> {
    if shared.idle_steps >= IDLE_STEPS_MAX {
        return Err(Skipped);
    }
    // A login can add rows, which no later round does.
    script.caller.log_in(SESSION).map_err(|_| Skipped)?;
    let tables = script.caller.system.read_tables(None);
    let (only, reads, lists, references, surveys) = Default::default();
    let mut rounds =
        Rounds { script, pair, tables, only, reads, lists, references, shared, surveys };
    if !rounds.begin()? {
        return Ok(());
    }
    let (mut tries, mut suspects) = (rounds.list_holds(), 0);
    // The ranked holds cover what two statements at once can do.
    if tries.is_empty() || !rounds.surveys[0].has_statements() {
        tries.insert(0, (to_key(pair.requests.iter(), None), Sending::AtOnce));
    }
    for (key, sending) in tries {
        let round = rounds.run(&sending)?;
        if matches!(sending, Sending::Held { .. }) && !round.was_held {
            continue;
        }
        // Background work can disturb one round, so a suspect must differ twice.
        if rounds.is_sequential(&round)? || rounds.is_repetition_sequential(&sending)? {
            screening.clean.insert(key);
            continue;
        }
        let (surveys, symptom) = (list_surveys(pair), rounds.to_symptom(&sending, &round));
        screening.suspects.insert(key, Suspect { surveys, symptom, is_similar: false });
        suspects += 1;
        if suspects == SUSPECTS_MAX {
            break;
        }
    }
    Ok(())
}

impl Rounds<'_, '_, '_> {
    /// Runs both orders, and chooses what to observe. Returns false if no request succeeds.
    fn begin(&mut self) -> Result<bool, Skipped> {
        let mut affected = BTreeSet::new();
        if !self.tables.by_name.is_empty() {
            self.add_reference()?;
        }
        if !self.references.first().is_some_and(|(_, round)| self.writes_only_rows(round)) {
            self.references.clear();
            self.reads = self.script.experiment.reads.iter().collect();
            self.observe_reads(&mut Changes::default());
            // A race can leave what both orders delete.
            affected.extend(self.run(&Sending::InOrder(&[]))?.changes.sources().map(String::from));
            self.add_reference()?;
        }
        if !self.references[0].1.replies.values().any(Reply::is_success) {
            return Ok(false);
        }
        if self.is_twin() {
            self.surveys[1] = self.surveys[0].clone();
        }
        // File operations have only an index, which is right once the caches are warm.
        let has_files = !self.surveys[0].has_statements();
        for _ in 0..usize::from(!self.is_twin() || has_files) + usize::from(has_files) {
            self.add_reference()?;
        }
        for (_, round) in &self.references {
            affected.extend(round.changes.sources().map(String::from));
        }
        self.reads.retain(|read| affected.contains(*read));
        self.lists.retain(|(read, _)| affected.contains(*read));
        if self.surveys.iter().all(Survey::has_statements) {
            let accesses = self.surveys.iter().flat_map(|survey| &survey.accesses);
            let written = BTreeSet::from_iter(accesses.flat_map(|access| access.written_tables()));
            let is_used = |name: &&String| {
                let unqualified = name.rsplit('.').next().unwrap_or_default().to_lowercase();
                written.contains(&unqualified) || affected.contains(&rows::to_field(name))
            };
            self.only = Some(self.tables.by_name.keys().filter(is_used).cloned().collect());
        }
        Ok(true)
    }

    fn is_twin(&self) -> bool {
        self.pair.requests[0].has_same_contents(&self.pair.requests[1])
    }

    /// Returns true if a request has written to a database, and has called nothing else.
    fn writes_only_rows(&self, round: &Round) -> bool {
        let mut calls =
            round.steps.iter().filter(|step| matches!(step.point, Some(Point::Call(_))));
        let survey = &self.surveys[0];
        let has_written = if survey.has_statements() {
            survey.writes_tables()
        } else {
            survey.points.iter().any(|point| matches!(point, Point::File { .. }))
        };
        has_written
            && calls.all(|step| {
                step.call.as_ref().is_none_or(|call| call.is_sql()) && !step.is_encrypted
            })
    }

    /// Returns the promising holds of both requests, alternately, with their keys.
    fn list_holds(&self) -> Vec<(u64, Sending<'static>)> {
        let (requests, mut ranked) = (&self.pair.requests, Vec::new());
        for first in 0..if self.is_twin() { 1 } else { 2 } {
            let mut holds = self.surveys[first].rank_holds(&self.surveys[1 - first]);
            holds.retain(|hold| hold.promise <= Promise::Unknown);
            let is_ranked = self.surveys[first].has_statements();
            holds.truncate(if is_ranked { RANKED_HOLDS_MAX } else { HOLDS_MAX });
            for (rank, hold) in holds.into_iter().enumerate() {
                let order = [&requests[first], &requests[1 - first]];
                let key = to_key(order.into_iter(), Some(hold.access.key));
                let point = hold.access.by_shape.clone().unwrap_or(hold.access.point.clone());
                ranked.push((
                    (hold.promise, rank),
                    key,
                    Sending::Held { client: first as u32, point },
                ));
            }
        }
        ranked.sort_by_key(|(rank, ..)| *rank);
        ranked.into_iter().map(|(_, key, sending)| (key, sending)).collect()
    }

    /// Runs the next sequential round. Returns false if there is none.
    fn add_reference(&mut self) -> Result<bool, Skipped> {
        let Some(order) = REFERENCES.get(self.references.len()) else { return Ok(false) };
        let round = self.run(&Sending::InOrder(order))?;
        self.surveys[order[0] as usize] = Survey::of_steps(&round.steps);
        for (_, earlier) in self.references.iter().filter(|(other, _)| other == order) {
            self.shared.tolerance.learn(&earlier.changes, &round.changes);
        }
        self.references.push((order.to_vec(), round));
        Ok(true)
    }

    /// Returns true if a round equals a sequential one.
    fn is_sequential(&mut self, round: &Round) -> Result<bool, Skipped> {
        let has_failure = !round.replies.values().all(Reply::is_success);
        loop {
            let is_equal = |(order, reference): &(Order, Round)| {
                round
                    .replies
                    .iter()
                    .all(|(client, own)| order.contains(client) || !own.is_success())
                    && list_unexpected(true, &round.replies, &reference.replies).is_empty()
                    && self
                        .shared
                        .tolerance
                        .list_differences(&round.changes, &reference.changes)
                        .is_empty()
            };
            if self.references.iter().any(is_equal) {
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

    /// Hashes the held step of a suspect, and the fields in which the nearest reference differs.
    fn to_symptom(&self, sending: &Sending<'_>, round: &Round) -> u64 {
        let differences = self
            .references
            .iter()
            .map(|(_, own)| self.shared.tolerance.list_differences(&round.changes, &own.changes));
        let fields = differences.min_by_key(BTreeSet::len);
        let point = if let Sending::Held { point, .. } = sending { Some(point) } else { None };
        hash(&serde_json::json!([point, fields]).to_string())
    }

    fn is_repetition_sequential(&mut self, sending: &Sending<'_>) -> Result<bool, Skipped> {
        let round = self.run(sending)?;
        self.is_sequential(&round)
    }

    fn run(&mut self, sending: &Sending<'_>) -> Result<Round, Skipped> {
        let mut calls = self.script.prepare_group(self.pair).map_err(|_| Skipped)?;
        let caller = &mut *self.script.caller;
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
            return Err(Skipped);
        }
        let mut changes = Changes::default();
        self.observe_tables(&mut changes);
        self.observe_reads(&mut changes);
        let changes = changes.finish(&self.list_symbols());
        Ok(Round { replies, changes, was_held: reached.is_some(), steps })
    }

    fn observe_tables(&mut self, changes: &mut Changes) {
        if self.tables.by_name.is_empty() {
            return;
        }
        for (name, table) in self.script.caller.system.read_tables(self.only.as_ref()).by_name {
            let old = self.tables.by_name.entry(name.clone()).or_default();
            let (removed, added) = subtract(&old.rows, &table.rows);
            let field = rows::to_field(&name);
            for (rows, sign) in [(removed, -1), (added, 1)] {
                rows.into_iter().for_each(|row| changes.add(&field, &row.clone().into(), sign));
            }
            *old = table;
        }
    }

    fn observe_reads(&mut self, changes: &mut Changes) {
        let caller = &mut *self.script.caller;
        for (read, value) in std::mem::take(&mut self.lists) {
            changes.add(read, &value, -1);
        }
        let mut reader = crate::pages::Reader::default();
        for read in &self.reads {
            let declaration = &caller.config.operations[*read];
            for (key, call) in caller.list_calls(read) {
                let is_own = !key.resource.is_empty() || has_key(declaration);
                if has_key(declaration) && call.key + 1 != caller.keys {
                    continue;
                }
                let reply = reader.read(caller, &call);
                let value =
                    if reply.is_success() { reply.value().clone() } else { reply.status.into() };
                changes.add(read, &value, 1);
                self.lists.extend((!is_own).then_some((*read, value)));
            }
        }
    }

    fn list_symbols(&self) -> Symbols {
        let (caller, mut symbols) = (&self.script.caller, Symbols::new());
        let mut records = Vec::from_iter(caller.records.iter().filter(|own| !own.label.is_empty()));
        // The order of the requests differs between rounds.
        records.sort_by_key(|record| record.call.number);
        for record in records {
            let kinds = &record.call.declaration(caller.config).args;
            let number = record.call.number % crate::script::REPETITION_NUMBERS;
            for (name, value) in &record.call.args {
                if matches!(kinds.get(name), Some(Argument::Unique | Argument::Text(_))) {
                    symbols.push((plain_text(value).to_lowercase(), format!("<{name} {number}>")));
                }
            }
        }
        symbols.retain(|(value, _)| !value.is_empty());
        symbols
    }
}

/// Returns the rows that only `old` has, and those that only `new` has.
fn subtract<'r>(old: &'r [Row], new: &'r [Row]) -> (Vec<&'r Row>, Vec<&'r Row>) {
    let shared = old.iter().zip(new).take_while(|(one, other)| one == other).count();
    let (mut removed, mut added) = (Vec::from_iter(&old[shared..]), Vec::new());
    for row in &new[shared..] {
        match removed.iter().position(|other| *other == row) {
            Some(index) => drop(removed.remove(index)),
            None => added.push(row),
        }
    }
    (removed, added)
}
