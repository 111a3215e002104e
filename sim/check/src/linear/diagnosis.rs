//! Describes why a partition is not linearizable.
//!
//! A named anomaly, such as `stale-read`, is reported only if it proves the violation on its own.
//! All other violations are reported as `no-order`.

use super::cells::{Cells, Clash, UNSAID, Zone};
use super::part::{NEVER, Part, Step};
use super::search::Barrier;
use super::source::Record;
use super::{Job, bad_prefix, growth, shelf};
use crate::fixed::sort_by_number;
use crate::model::Growth;
use crate::sentence::{Sentence, foreign};
use crate::verdict::{Budget, Evidence, OperationIndex};

/// A detected anomaly: its reason code, its description and the other operations involved.
struct Pattern {
    reason: &'static str,
    sentence: String,
    others: Vec<u32>,
    contradicted_by: Option<u32>,
}

/// Extra details for a violation that matches no named anomaly.
#[derive(Default)]
struct NoOrder {
    refusals: Vec<String>,
    cut_short: bool,
}

struct Scene<'d, 's> {
    part: &'d Part<'s>,
    cells: &'d Cells<'s>,
    writers: Writers,
}

/// A linked list per value of the steps that write it, in invocation order.
struct Writers {
    /// The first writer of each value, or `NEVER`.
    first: Vec<u32>,
    /// The next writer of the same value for each step, or `NEVER`.
    next: Vec<u32>,
}

impl Writers {
    fn new(cells: &Cells<'_>) -> Self {
        let first = vec![NEVER; cells.names.len()];
        let mut writers = Writers { first, next: vec![NEVER; cells.left.len()] };
        for (step, &left) in cells.left.iter().enumerate().rev() {
            if left != UNSAID {
                let first = &mut writers.first[left as usize];
                writers.next[step] = std::mem::replace(first, step as u32);
            }
        }
        writers
    }

    fn of(&self, value: u32) -> impl Iterator<Item = u32> {
        let known = |step: u32| Some(step).filter(|&step| step != NEVER);
        let first = known(self.first[value as usize]);
        std::iter::successors(first, move |&step| known(self.next[step as usize]))
    }
}

/// How many returns on each side of the failure point are checked for a named anomaly.
const SUSPECTS_MAX: u32 = 32;

/// The maximum number of counter increments to include in the evidence.
const ADDED_MAX: usize = 12;

/// The search for the first stale read skips values with more writers than this.
const WRITERS_MAX: usize = 64;

/// Builds the evidence that the job's partition is not linearizable. Any further searching is
/// limited by `budget`.
pub(super) fn diagnose(job: &Job<'_, '_>, barrier: &Barrier, budget: Budget) -> Evidence {
    match barrier {
        Barrier::Dead(at) => diagnose_dead(job, *at, budget),
        Barrier::Clash(clash) => diagnose_clash(job.part, clash),
        Barrier::Shelf(clash) => shelf::diagnose(job.part, clash),
        Barrier::Growth(clash) => growth::diagnose(job.part, clash),
    }
}

/// Explains why the search could not get past the return with index `stuck_at`.
fn diagnose_dead(job: &Job<'_, '_>, dead: u32, budget: Budget) -> Evidence {
    let part = job.part;
    if let Some(Err(clash)) = growth::settle(part) {
        return growth::diagnose(part, &clash);
    }
    let scene = Scene::new(part);
    let end = (part.returns.len() as u32).min(dead + SUSPECTS_MAX);
    let start = if scene.cells.known { dead.saturating_sub(SUSPECTS_MAX) } else { end };
    let suspects = start..end;
    // Blame the earliest-returning step that matches a named anomaly.
    let mut suspects = suspects.map(|at| part.returns[at as usize].step);
    let named = suspects.find_map(|step| Some((step, scene.pattern(step)?)));
    if let Some((step, pattern)) = named {
        return scene.evidence(step, pattern, NoOrder::default());
    }
    let (at, exact) = bad_prefix(part, dead, &mut { budget.0 });
    // If the search for the earliest violation ran out of budget, a definite stale read is more
    // informative.
    if !exact && let Some((step, pattern)) = scene.first_stale_pattern() {
        return scene.evidence(step, pattern, NoOrder { refusals: Vec::new(), cut_short: true });
    }
    let refusals = if at == dead { job.refusals(dead) } else { Vec::new() };
    let step = part.returns[at as usize].step;
    let pattern = scene.no_order(step, at, &refusals);
    scene.evidence(step, pattern, NoOrder { refusals, cut_short: !exact })
}

/// Builds the evidence for a conflict between reads and writes.
fn diagnose_clash(part: &Part<'_>, clash: &Clash) -> Evidence {
    let scene = Scene::new(part);
    let mut suspects = match clash {
        Clash::Early { step } => vec![*step],
        Clash::Both { held, other } => vec![held.last, other.last, held.first, other.first],
    };
    suspects.extend(scene.first_stale());
    sort_by_number(&mut suspects, &|step| u64::from(scene.step(*step).returned));
    let named = suspects.iter().find_map(|&step| Some((step, scene.pattern(step)?)));
    let (step, pattern) = match (named, clash) {
        (Some(named), _) => named,
        (None, Clash::Both { held, other }) => {
            let told = suspects.iter().rfind(|step| scene.step(**step).returned != NEVER);
            (*told.unwrap_or(&other.last), scene.both(held, other))
        }
        (None, Clash::Early { .. }) => unreachable!("a read before any write always matches a named anomaly"),
    };
    scene.evidence(step, pattern, NoOrder::default())
}

impl<'d, 's> Scene<'d, 's> {
    fn new(part: &'d Part<'s>) -> Self {
        let cells = part.cells.get_or_init(|| Cells::new(part));
        Scene { part, cells, writers: Writers::new(cells) }
    }

    fn evidence(&self, step: u32, pattern: Pattern, no_order: NoOrder) -> Evidence {
        let mut window = pattern.others;
        window.push(step);
        window.sort_unstable();
        window.dedup();
        let index = |step: u32| OperationIndex(self.step(step).index);
        Evidence {
            reason: pattern.reason,
            part: self.part.name.clone(),
            window: self.part.indices(&window),
            unexplained: index(step),
            contradicted_by: pattern.contradicted_by.map(index),
            links: Vec::new(),
            refusals: no_order.refusals,
            cut_short: no_order.cut_short,
            sentence: Sentence::new(pattern.sentence),
        }
    }

    /// Builds the anomaly for a value that was current throughout an interval in which another
    /// value was also observed.
    fn both(&self, held: &Zone, other: &Zone) -> Pattern {
        let sentence = self.came_back(
            [held.first, held.last],
            held.value,
            [other.first, other.last],
            other.value,
        );
        let others = vec![held.first, held.last, other.first, other.last];
        Pattern { reason: "two-values-at-once", sentence, others, contradicted_by: None }
    }

    /// Describes two steps that accessed the same value while other steps accessed a different
    /// value in between.
    fn came_back(&self, held: [u32; 2], value: u32, others: [u32; 2], other: u32) -> String {
        let (since, until) = (self.step(held[0]).returned, self.step(held[1]).called);
        let within =
            |step: &u32| since < self.step(*step).called && self.step(*step).returned < until;
        let (when, others) = match others.into_iter().find(within) {
            Some(alone) => ("between them", [alone, alone]),
            None => ("meanwhile", others),
        };
        format!("{}, but {when} {}.", self.met(held, value, true), self.met(others, other, false))
    }

    /// Describes how one or two steps accessed `value`. Includes the partition name if `with_name`
    /// is true.
    fn met(&self, [first, last]: [u32; 2], value: u32, named: bool) -> String {
        // Mention the writer first, even if an overlapping read returned earlier.
        let wrote = self.cells.left[last as usize] == value;
        let (first, last) = if wrote { (last, first) } else { (first, last) };
        let did = |step: u32| (self.record(step).process, self.verb(step, value));
        let at = |step: u32| {
            let record = self.record(step);
            let end = record.completed.map_or_else(String::new, |_| format!("–{}", record.ended()));
            format!("({}{end})", record.began())
        };
        let shown = if named { self.assigned(value) } else { self.value(value) };
        let ((process, verb), (other, then)) = (did(first), did(last));
        let once = format!("{process} {verb} {shown} {}", at(first));
        if first == last {
            return once;
        }
        let it = if then == "read" { "read it" } else { "swapped it out" };
        let again = match (process == other, verb == then) {
            (true, true) => "again".to_string(),
            (true, false) => it.to_string(),
            (false, true) => format!("so did {other}"),
            (false, false) => format!("{other} {it}"),
        };
        format!("{once} and {again} {}", at(last))
    }

    /// Returns the past-tense verb for the step's access to `value`, such as "read" or "wrote".
    fn verb(&self, step: u32, value: u32) -> &'static str {
        let (found, left) = (self.cells.found[step as usize], self.cells.left[step as usize]);
        match (found, left) {
            (_, UNSAID) => "read",
            (UNSAID, _) => "wrote",
            _ if found == value => "swapped out",
            _ => "swapped in",
        }
    }

    fn record(&self, step: u32) -> Record {
        self.part.source.record(self.step(step).index)
    }

    fn step(&self, step: u32) -> &'d Step {
        &self.part.steps[step as usize]
    }

    /// Checks the value that `reader` observed for a named anomaly, such as a stale read.
    fn pattern(&self, seer: u32) -> Option<Pattern> {
        let seen = self.cells.found[seer as usize];
        if seen == UNSAID || self.step(seer).returned == NEVER {
            return None;
        }
        let step = self.step(seer);
        // Steps are sorted by invocation, so the first writer in the list began earliest.
        let first = self.writers_of(seen, seer).next();
        match first {
            Some(first) if self.step(first).called <= step.returned => self.stale(seer, seen),
            _ if self.part.source.fits_first(step) => self.stale(seer, seen),
            Some(first) => Some(self.too_early(seer, seen, first)),
            None => {
                let (said, value) = (self.said(seer), self.value(seen));
                let sentence = format!("{said}, but nothing ever wrote {value}.");
                let (reason, others) = ("unwritten-value", Vec::new());
                Some(Pattern { reason, sentence, others, contradicted_by: None })
            }
        }
    }

    fn writers_of(&self, value: u32, seer: u32) -> impl Iterator<Item = u32> {
        self.writers.of(value).filter(move |&writer| writer != seer)
    }

    fn too_early(&self, seer: u32, seen: u32, first: u32) -> Pattern {
        let sentence = format!(
            "{} by {}, but the first write of {} began only at {}.",
            self.said(seer),
            self.record(seer).ended(),
            self.value(seen),
            self.record(first).began()
        );
        let (reason, others) = ("read-before-write", vec![first]);
        Pattern { reason, sentence, others, contradicted_by: Some(first) }
    }

    /// Returns a stale-read anomaly if the value was permanently overwritten before `reader` was
    /// invoked.
    fn stale(&self, seer: u32, seen: u32) -> Option<Pattern> {
        let (called, returned) = (self.step(seer).called, self.step(seer).returned);
        // The number of returns by which every possible writer of the value had completed.
        let mut settled = 0;
        for writer in self.writers_of(seen, seer) {
            let writer = self.step(writer);
            if writer.called <= returned {
                settled = settled.max(writer.returned.checked_add(1)?);
            }
        }
        let newer = (settled..called).rev().map(|at| self.part.returns[at as usize].step);
        let newer = newer.into_iter().find(|&step| {
            self.step(step).called >= settled && ![seen, UNSAID].contains(&self.value_during(step))
        })?;
        let other = self.record(newer);
        let done = other.ended();
        let process = other.process;
        let during = self.value(self.value_during(newer));
        let did = match self.cells.left[newer as usize] {
            UNSAID => format!("{process} had read {during} by {done}"),
            _ => format!("{process}'s write of {during} had completed at {done}"),
        };
        let began = self.record(seer).began();
        let sentence =
            format!("{}, but {did}, before that read began at {began}.", self.said(seer));
        let mut others: Vec<u32> = self.writers_of(seen, seer).collect();
        others.push(newer);
        Some(Pattern { reason: "stale-read", sentence, others, contradicted_by: Some(newer) })
    }

    /// Returns the first stale read and its anomaly, provided that the model describes the access
    /// of every step.
    fn first_stale_pattern(&self) -> Option<(u32, Pattern)> {
        let stale = self.first_stale().filter(|_| self.cells.known)?;
        Some((stale, self.pattern(stale)?))
    }

    /// Finds the earliest-returning read of a value that was permanently overwritten before the
    /// read began. Values with many writers are skipped, so this takes linear time.
    fn first_stale(&self) -> Option<u32> {
        // For each prefix of the returns, record the latest invocation and the latest invocation
        // with a different value.
        let mut newest: Vec<[(u32, u32); 2]> = vec![[(0, UNSAID); 2]];
        for due in &self.part.returns {
            let (called, value) = (self.step(due.step).called, self.value_during(due.step));
            let [first, second] = newest[newest.len() - 1];
            newest.push(match (called, value) {
                (_, UNSAID) => [first, second],
                (called, value) if value == first.1 => [(called.max(first.0), value), second],
                one if called >= first.0 || first.1 == UNSAID => [one, first],
                one if called >= second.0 || second.1 == UNSAID => [first, one],
                _ => [first, second],
            });
        }
        let stale = |seer: &u32| {
            let (step, seen) = (self.step(*seer), self.cells.found[*seer as usize]);
            let before = newest[step.called as usize];
            let other = before.into_iter().find(|(_, value)| ![UNSAID, seen].contains(value));
            let few = || self.writers_of(seen, *seer).nth(WRITERS_MAX).is_none();
            seen != UNSAID
                && few()
                && other.is_some_and(|(called, _)| {
                    let mut writers = self.writers_of(seen, *seer).map(|writer| self.step(writer));
                    writers.all(|one| one.called > step.returned || one.returned < called)
                })
        };
        self.part.returns.iter().map(|due| due.step).find(stale)
    }

    fn no_order(&self, step: u32, dead: u32, refusals: &[String]) -> Pattern {
        let due = &self.part.returns[dead as usize];
        let mut others = self.part.open_at(dead).to_vec();
        others.extend_from_slice(&self.part.pending[..due.pending as usize]);
        if let Some(sentence) = self.seen_again(step) {
            return Pattern { reason: "no-order", sentence, others, contradicted_by: None };
        }
        let record = self.record(step);
        let at = record.ended();
        let index = self.step(step).index;
        let asked = || self.part.source.asked(index);
        let told = match (self.cells.found[step as usize], self.part.source.told(index)) {
            (UNSAID, Some(answer)) => {
                format!("{}'s `{}` returned {answer}", record.process, asked())
            }
            (UNSAID, None) => format!("{}'s `{}` ended", record.process, asked()),
            _ => self.said(step),
        };
        let why =
            if refusals.is_empty() { String::new() } else { format!(": {}", in_one(refusals)) };
        let sentence = match others.len() {
            1 => format!("{told} at {at}, which no order of the earlier operations explains{why}."),
            open => format!(
                "{told} at {at}, which no order of the {open} concurrent operations explains{why}."
            ),
        };
        others.extend(self.added_before(dead));
        Pattern { reason: "no-order", sentence, others, contradicted_by: None }
    }

    /// Returns the most recent counter increments that completed before the return with index
    /// `stuck_at`.
    fn added_before(&self, dead: u32) -> impl Iterator<Item = u32> {
        let ended = self.part.returns[..dead as usize].iter().rev().map(|due| due.step);
        let growth = |step: u32| self.part.source.growth(self.step(step));
        ended.filter(move |&step| matches!(growth(step), Some(Growth::Amount(_)))).take(ADDED_MAX)
    }

    /// Describes how a value with a single writer had already been replaced when `reader` read it,
    /// if a few steps suffice to show this.
    fn seen_again(&self, seer: u32) -> Option<String> {
        let (seen, called) = (self.cells.found[seer as usize], self.step(seer).called);
        if !self.cells.is_unique(seen) {
            return None;
        }
        let swaps = |step: u32| {
            let left = self.cells.left[step as usize];
            self.cells.found[step as usize] == seen && ![seen, UNSAID].contains(&left)
        };
        let returned = || self.part.returns.iter().map(|due| due.step).filter(|&step| step != seer);
        let until = if swaps(seer) { self.step(seer).returned } else { called };
        if let Some(taker) = returned().take(until as usize).find(|&step| swaps(step)) {
            let both = self.met([taker, seer], seen, true);
            return Some(format!("{both}, but it was written only once."));
        }
        let met = |step: u32| [self.cells.found[step as usize], self.value_during(step)];
        let first = returned().find(|&step| met(step).contains(&seen))?;
        let since = self.step(first).returned;
        let between = (since..called).rev().map(|at| self.part.returns[at as usize].step);
        let newer = between.into_iter().find(|&step| {
            self.step(step).called > since && ![seen, UNSAID].contains(&self.value_during(step))
        })?;
        Some(self.came_back([first, seer], seen, [newer, newer], self.value_during(newer)))
    }

    /// Returns the id of the value that was current just after `step` took effect.
    fn value_during(&self, step: u32) -> u32 {
        // Callers pass only completed steps, so the value was actually read.
        match self.cells.left[step as usize] {
            UNSAID => self.cells.found[step as usize],
            left => left,
        }
    }

    fn value(&self, value: u32) -> String {
        self.cells.names.get(value).map_or_else(|| String::from("nil"), foreign)
    }

    /// Formats a value with its partition name, if there is one, as in `x = 5`.
    fn assigned(&self, value: u32) -> String {
        let name = self.part.name.as_ref().map(|name| format!("{} = ", foreign(name)));
        name.unwrap_or_default() + &self.value(value)
    }

    /// Describes the value that a step read, as in `c1 read x = 5`.
    fn said(&self, step: u32) -> String {
        let (process, seen) = (self.record(step).process, self.cells.found[step as usize]);
        format!("{process} {} {}", self.verb(step, seen), self.assigned(seen))
    }
}

/// Joins the model's rejection reasons with "or", printing their common prefix only once, as in `it
/// had to be 14 or 17`.
fn in_one(refusals: &[String]) -> String {
    let begins = |words: &str| refusals.iter().all(|refusal| refusal.starts_with(words));
    let first = refusals.first().map_or("", String::as_str);
    let ends = first.match_indices(' ').map(|(place, _)| &first[..=place]);
    let common = ends.take_while(|words| begins(words)).last().unwrap_or_default();
    let rest: Vec<&str> = refusals.iter().map(|refusal| &refusal[common.len()..]).collect();
    format!("{common}{}", rest.join(" or "))
}
