//! Runs plans for the interactive replay: tries what-if changes, finds the events that a violation
//! depends on, and saves plans to files.
//!
//! Invariant: an existing file is never overwritten.

use crate::exit::Stop;
use crate::explain::{kind_word, without_words};
use crate::replay::{record, watchdog};
use crate::repro_file;
use crate::words::quoted;
use squall_engine::event::Event;
use squall_engine::ids::EventId;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::{Planner, Subject};
use squall_engine::trace::Reader;
use squall_engine::units::Span;
use squall_explore::explain::{Explanation, Ingredient, Moment, Scope, Without, explain};
use squall_explore::repro::Origin;
use squall_explore::shrink::ShrinkError;
use squall_explore::what_if::{self, Changed};
use squall_explore::{Executor, Ran};
use squall_replay::{
    Change, Findings, Jump, Need, Part, Recording, Runner, Saved, Share, Told, Tried,
};
use std::path::Path;
use std::time::Duration;

/// How long a node stays down after a what-if crash.
const DOWN: Span = Span::secs(1);
/// Approximate limit on the total number of events in the reseeded runs of one what-if.
const EVENTS_MAX: u64 = 2_000_000;
const DRAWS_MAX: u64 = 16;
/// Runs with more events than this are too slow to explain interactively.
const STORY_MAX: u64 = 300_000;

/// Runs a protocol on behalf of the interactive replay.
pub(crate) struct Workbench<'a> {
    pub(crate) subject: &'a dyn Subject,
    pub(crate) origin: Origin,
    pub(crate) planner: Option<&'a Planner<'a>>,
    pub(crate) program: String,
    /// Flags to append to printed commands.
    pub(crate) flags: &'static str,
    pub(crate) clock: &'a (dyn Fn() -> Duration + Sync),
}

impl<'a> Workbench<'a> {
    fn executor(&self) -> Executor<'a> {
        Executor::new(self.subject, self.clock, watchdog())
    }

    fn run(&self, plan: &Plan, reader: Option<&mut dyn Reader>) -> Result<Ran, String> {
        let ran = self.executor().search(plan.clone(), reader);
        ran.map_err(|error| error.to_string())
    }

    fn record(&self, changed: Changed) -> Result<Tried, String> {
        let Changed { plan, what } = changed;
        self.subject.check("what if", &plan).map_err(|error| error.to_string())?;
        let added = plan.faults.last().map(|fault| fault.name.clone());
        let recording = record(self.subject, plan, self.clock).map_err(words)?;
        let strikes = &recording.outcome.strikes;
        let skipped = strikes.iter().find(|strike| Some(&strike.fault) == added.as_ref());
        if let Some(why) = skipped.and_then(|strike| strike.skipped.as_ref()) {
            return Err(format!("{what}: skipped, {why}"));
        }
        Ok(Tried { recording, what, share: None })
    }

    /// Reruns the plan several times, reseeded from `event` onwards. Returns the first run that
    /// does not fail in the same way, or the first run if all of them do.
    fn anew(&self, recording: &Recording, event: &Event) -> Result<Tried, String> {
        let outcome = &recording.outcome;
        let given = (&recording.header.plan, outcome);
        let signature = recording.violation().map(|violation| violation.signature());
        let draws = (EVENTS_MAX / outcome.events.max(1)).clamp(1, DRAWS_MAX);
        let (mut failing, mut chosen) = (0, None);
        for draw in 0..draws {
            let changed = what_if::anew(self.subject, given, self.planner, event, draw)?;
            let ran = self.run(&changed.plan, None)?;
            let same = match &ran.report.outcome.ending {
                Ending::Violated(violation) => Some(violation.signature()) == signature,
                Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => false,
            };
            failing += u32::from(same);
            let better = !same && !matches!(chosen, Some((_, false)));
            if better || chosen.is_none() {
                chosen = Some((changed, same));
            }
        }
        let (changed, _) = chosen.expect("there is at least one attempt");
        let share = signature.map(|_| (failing, draws as u32));
        Ok(Tried { share, ..self.record(changed)? })
    }
}

impl Runner for Workbench<'_> {
    fn what_if(
        &mut self,
        recording: &Recording,
        at: EventId,
        change: &Change,
    ) -> Result<Tried, String> {
        let plan = &recording.header.plan;
        let event = recording.whole(&recording.event(at).ok_or("there is no such event")?);
        let changed = match change {
            Change::Drop => what_if::message(self.subject, plan, &event, None)?,
            Change::Delay(later) => what_if::message(self.subject, plan, &event, Some(*later))?,
            Change::Crash(node) => what_if::crash(plan, &event, recording.name(*node), Some(DOWN)),
            Change::Anew => return self.anew(recording, &event),
        };
        self.record(changed)
    }

    fn findings(&mut self, recording: &Recording) -> Result<Findings, String> {
        if recording.outcome.events > STORY_MAX {
            return Err("too long to analyse: showing all events that led to the violation".to_string());
        }
        let plan = &recording.header.plan;
        let (subject, mut executor) = (self.subject, self.executor());
        let mut run = executor.runner();
        let scope = Scope::Story;
        let found = explain(subject, plan, self.planner, scope, &mut run, &mut |_, _, _| {});
        found.map(|found| findings(&found)).map_err(|error| match error {
            ShrinkError::Plan(error) => error.to_string(),
            ShrinkError::Nothing(ending) => format!("the run ended `{ending}`"),
        })
    }

    fn save(&mut self, recording: &Recording, at: EventId) -> Result<Saved, String> {
        let path = unused(at);
        let plan = recording.header.plan.clone();
        let repro = self.executor().record_repro(plan, self.origin.clone());
        let repro = repro.map_err(|error| error.to_string())?;
        repro_file::write(&path, &repro).map_err(words)?;
        let command = format!("{} replay {}{}", self.program, quoted(&path), self.flags);
        Ok(Saved { path, command })
    }
}

/// Returns a plan file name that does not exist yet in the current directory.
fn unused(at: EventId) -> String {
    let name = |number: u64| match number {
        1 => format!("squall-{}.json", at.0),
        _ => format!("squall-{}-{number}.json", at.0),
    };
    let mut names = (1..).map(name);
    names.find(|name| !Path::new(name).exists()).expect("some file name is unused")
}

fn words(stop: Stop) -> String {
    match stop {
        Stop::Words(words) => words,
        Stop::Scenario(error) => error.to_string(),
        Stop::Closed => "the output was closed".to_string(),
    }
}

/// Converts an explanation into the form that the replay displays.
pub(crate) fn findings(found: &Explanation) -> Findings {
    let tried = || found.ingredients.iter().filter(|one| one.without != Without::Untried);
    let need = |event: EventId| {
        let mut of_it = tried().filter(|one| one.event == Some(event)).peekable();
        match (of_it.peek().is_some(), of_it.any(Ingredient::is_needed)) {
            (false, _) => Need::Untried,
            (true, true) => Need::Needed,
            (true, false) => Need::Spare,
        }
    };
    let shown =
        |event| event == found.violation.event || found.violation.witnesses.contains(&event);
    let steps = found.story.iter().map(|step| Told {
        event: step.event,
        sentence: step.sentence(),
        need: if shown(step.event) { Need::Needed } else { need(step.event) },
    });
    let part = |one: &Ingredient| Part {
        kind: kind_word(one.kind),
        what: one.what.clone(),
        event: one.event,
        without: without_words(&one.without),
        need: match one.without {
            Without::Untried => Need::Untried,
            Without::Same => Need::Spare,
            _ => Need::Needed,
        },
    };
    let share =
        |moment: &Moment| Share { event: moment.event, failing: moment.failing, runs: moment.runs };
    let jumps = found.jumps.iter().map(|jump| Jump {
        before: share(&jump.before),
        after: share(&jump.after),
        what: jump.what.clone(),
    });
    Findings {
        steps: steps.collect(),
        cut: found.cut,
        parts: found.ingredients.iter().map(part).collect(),
        curve: found.moments.iter().map(share).collect(),
        jumps: jumps.collect(),
    }
}
