//! Runs plans for the interactive replay: tries what-if changes, finds the events that a violation
//! depends on, and saves plans to files.
//!
//! Invariant: an existing file is never overwritten.

use crate::host::console::create_hang_watchdog;
use crate::host::exit::CliError;
use crate::ops::inspection::{
    DEFAULT_COMMAND_TIMEOUT, DEFAULT_DUMP_LIMIT, INSPECT_DIRECTORY, format_moment,
};
use crate::ops::recording::record_run;
use crate::ops::repro_file;
use crate::output::formatting::shell_quote;
use crate::output::ingredients::{describe_removal_outcome, ingredient_kind_name};
use squall_engine::event::Event;
use squall_engine::ids::{EventId, NodeId};
use squall_engine::inspection::{DumpTarget, InspectionAction, InspectionRequest};
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::subject::{Planner, Subject};
use squall_engine::trace::Reader;
use squall_engine::units::Span;
use squall_explore::causal_history::Step;
use squall_explore::explain::{
    Explanation, FailureRateSample, Ingredient, IngredientKind, Options, RemovalResult, Scope,
    explain_with,
};
use squall_explore::repro::Origin;
use squall_explore::short_names::ShortNames;
use squall_explore::shrink::ShrinkError;
use squall_explore::what_if::{self, ModifiedPlan};
use squall_explore::{Executor, FinishedRun, RunHandles};
use squall_replay::{
    FailureRate, FailureRateJump, Findings, Necessity, Recording, RemovalTrial, Runner, SavedPlan,
    StoryStep, WhatIfChange, WhatIfRun,
};
use std::path::Path;
use std::time::Duration;

/// How long a node stays down when the user crashes it in a what-if experiment.
const DOWNTIME: Span = Span::secs(1);
/// Approximate limit on the total number of events in all reseeded runs of one what-if experiment.
const MAX_RESEED_EVENTS: u64 = 2_000_000;
const MAX_RESEEDS: u64 = 16;
/// Runs with more events than this are too slow to explain interactively.
const MAX_EXPLAIN_EVENTS: u64 = 300_000;

/// Runs a protocol on behalf of the interactive replay.
pub(crate) struct ReplayRunner<'a> {
    pub(crate) subject: &'a dyn Subject,
    pub(crate) origin: Origin,
    pub(crate) handles: RunHandles,
    pub(crate) planner: Option<&'a Planner<'a>>,
    pub(crate) program: String,
    /// Flags to append to printed commands.
    pub(crate) flags: String,
    pub(crate) handler_timeout: Duration,
    pub(crate) clock: &'a (dyn Fn() -> Duration + Sync),
}

impl<'a> ReplayRunner<'a> {
    fn executor(&self) -> Executor<'a> {
        Executor::new(self.subject, self.clock, create_hang_watchdog(self.handler_timeout))
            .with_handles(&self.handles)
    }

    fn run_plan(
        &self,
        plan: &Plan,
        reader: Option<&mut dyn Reader>,
    ) -> Result<FinishedRun, String> {
        let result = self.executor().run_without_history(plan.clone(), reader);
        result.map_err(|error| error.to_string())
    }

    fn record_changed_plan(&self, changed: ModifiedPlan) -> Result<WhatIfRun, String> {
        let ModifiedPlan { plan, what: description } = changed;
        self.subject.check("what if", &plan).map_err(|error| error.to_string())?;
        let added = plan.faults.last().map(|fault| fault.name.clone());
        let mut recording =
            record_run(self.subject, plan, self.handler_timeout, &self.handles, self.clock)
                .map_err(CliError::into_message)?;
        recording.shorten_names();
        let injections = &recording.outcome.strikes;
        let skipped = injections.iter().find(|injection| Some(&injection.fault) == added.as_ref());
        if let Some(reason) = skipped.and_then(|injection| injection.skipped.as_ref()) {
            return Err(format!("{description}: skipped, {reason}"));
        }
        Ok(WhatIfRun { recording, what: description, share: None })
    }

    /// Reruns the plan several times, reseeded from `event` onwards. Returns the first rerun that
    /// avoids the original failure. If every rerun has that failure, returns the first rerun.
    fn try_reseeding(&self, recording: &Recording, event: &Event) -> Result<WhatIfRun, String> {
        let outcome = &recording.outcome;
        let original = (&recording.header.plan, outcome);
        let signature = recording.violation().map(|violation| violation.signature());
        let attempts = (MAX_RESEED_EVENTS / outcome.events.max(1)).clamp(1, MAX_RESEEDS);
        let (mut failing, mut chosen) = (0, None);
        let job = self.handles.job.clone().unwrap_or_default();
        for attempt in 0..attempts {
            if job.is_cancelled() {
                return Err("stopped".to_string());
            }
            job.report_progress(format!("{attempt} of {attempts}"));
            let changed =
                what_if::reseed_after_event(self.subject, original, self.planner, event, attempt)?;
            let run = self.run_plan(&changed.plan, None)?;
            let same_failure = match &run.report.outcome.ending {
                Ending::Violated(violation) => Some(violation.signature()) == signature,
                Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => false,
            };
            failing += u32::from(same_failure);
            let better = !same_failure && !matches!(chosen, Some((_, false)));
            if better || chosen.is_none() {
                chosen = Some((changed, same_failure));
            }
        }
        let (changed, _) = chosen.expect("there is at least one attempt");
        let share = signature.map(|_| (failing, attempts as u32));
        Ok(WhatIfRun { share, ..self.record_changed_plan(changed)? })
    }
}

impl Runner for ReplayRunner<'_> {
    fn what_if(
        &mut self,
        recording: &Recording,
        at: EventId,
        change: &WhatIfChange,
    ) -> Result<WhatIfRun, String> {
        let plan = &recording.header.plan;
        let event =
            recording.event_with_text(&recording.event(at).ok_or("there is no such event")?);
        let deliver =
            |delay| what_if::override_message(self.subject, plan, &event, delay, &self.handles);
        let changed = match change {
            WhatIfChange::Drop => deliver(None)?,
            WhatIfChange::Delay(later) => deliver(Some(*later))?,
            WhatIfChange::Crash(node) => {
                what_if::crash_after_event(plan, &event, recording.name(*node), Some(DOWNTIME))
            }
            WhatIfChange::Anew => return self.try_reseeding(recording, &event),
        };
        self.record_changed_plan(changed)
    }

    fn findings(&mut self, recording: &Recording) -> Result<Findings, String> {
        if recording.outcome.events > MAX_EXPLAIN_EVENTS {
            return Err(
                "too long to analyse: showing all events that led to the violation".to_string()
            );
        }
        let plan = &recording.header.plan;
        let (subject, mut executor) = (self.subject, self.executor());
        let mut run = executor.runner();
        let mut options = Options::from(Scope::Story);
        let job = self.handles.job.clone().unwrap_or_default();
        let stop = || job.is_cancelled();
        (options.stop, options.handles) = (&stop, Some(&self.handles));
        let mut progress = |_: &str, done, total| job.report_progress(format!("{done} of {total}"));
        let explanation =
            explain_with(subject, plan, self.planner, options, &mut run, &mut progress);
        explanation.map(|explanation| explanation_to_findings(subject, plan, &explanation)).map_err(
            |error| match error {
                ShrinkError::Plan(error) => error.to_string(),
                ShrinkError::Nothing(ending) => format!("the run ended `{ending}`"),
            },
        )
    }

    fn inspect(
        &mut self,
        recording: &Recording,
        at: EventId,
        node: Option<NodeId>,
        command: &str,
    ) -> Result<Vec<String>, String> {
        let action = if command.is_empty() {
            let directory = INSPECT_DIRECTORY.to_string();
            InspectionAction::Dump(DumpTarget::new(directory, DEFAULT_DUMP_LIMIT.count()))
        } else {
            let words = ["sh", "-c", command].map(String::from).to_vec();
            InspectionAction::Command { words, timeout: DEFAULT_COMMAND_TIMEOUT }
        };
        let mut request = InspectionRequest::new(at, action);
        request.nodes.extend(node);
        let result = self.executor().inspect(recording.header.plan.clone(), &request);
        let inspection = result.map_err(|error| error.to_string())?;
        let mut lines = vec![format_moment(&inspection)];
        if !command.is_empty() {
            let host = node.map(|node| format!("{} ", recording.name(node))).unwrap_or_default();
            let status = inspection.exit_code.map(|code| format!("exit code {code}"));
            lines.push(format!("{host}$ {command}  ({})", status.unwrap_or_else(|error| error)));
        }
        for output in [&inspection.stdout, &inspection.stderr] {
            lines.extend(String::from_utf8_lossy(output).lines().map(String::from));
        }
        let names = short_names(self.subject, &recording.header.plan);
        lines.extend(inspection.lines.iter().map(|line| names.apply(line).into_owned()));
        Ok(lines)
    }

    fn save(&mut self, recording: &Recording, at: EventId) -> Result<SavedPlan, String> {
        let path = unused_file_name(at);
        let plan = recording.header.plan.clone();
        let _bypass = self.handles.bypass_cache();
        let repro = self.executor().record_repro(plan, self.origin.clone());
        let repro = repro.map_err(|error| error.to_string())?;
        // The plan may be an edited copy of a shrunk plan, so do not record whether it is shrunk.
        repro_file::write(&path, &repro.into()).map_err(CliError::into_message)?;
        let command = format!("{} replay {}{}", self.program, shell_quote(&path), self.flags);
        Ok(SavedPlan { path, command })
    }
}

/// Returns a plan file name that does not exist yet in the current directory.
fn unused_file_name(at: EventId) -> String {
    let name = |number: u64| match number {
        1 => format!("squall-{}.json", at.0),
        _ => format!("squall-{}-{number}.json", at.0),
    };
    let mut names = (1..).map(name);
    names.find(|name| !Path::new(name).exists()).expect("some file name is unused")
}

fn short_names(subject: &dyn Subject, plan: &Plan) -> ShortNames {
    let mut names = ShortNames::default();
    if subject.starts_programs() {
        names.add(&plan.cluster);
    }
    names
}

/// Converts an explanation into the form that the replay displays.
pub(crate) fn explanation_to_findings(
    subject: &dyn Subject,
    plan: &Plan,
    explanation: &Explanation,
) -> Findings {
    let names = short_names(subject, plan);
    let shorten = |text: &str| names.apply(text).into_owned();
    let tried = || {
        explanation
            .ingredients
            .iter()
            .filter(|ingredient| ingredient.without != RemovalResult::Untried)
    };
    let need = |step: &Step| {
        let is_evidence = step.event == explanation.focus
            || explanation.violation.witnesses.contains(&step.event);
        let is_needed = |part: &Ingredient| part.event == Some(step.event) && part.is_needed();
        if explanation.is_spare(step) {
            Necessity::Spare
        } else if is_evidence || tried().any(is_needed) {
            Necessity::Needed
        } else {
            Necessity::Untried
        }
    };
    // A lost message may be sent again, so its loss does not show that its effect is unnecessary.
    let is_replaceable = |part: &Ingredient| {
        let is_kept = |step: &Step| Some(step.event) == part.event && !explanation.is_spare(step);
        part.kind == IngredientKind::Delivery
            && !part.is_needed()
            && explanation.story.iter().any(is_kept)
    };
    let is_opaque = subject.capabilities().opaque_messages;
    let steps = explanation.story.iter().map(|step| StoryStep {
        event: step.event,
        sentence: if is_opaque { shorten(&step.describe_for_program()) } else { step.describe() },
        need: need(step),
    });
    let part = |ingredient: &Ingredient| RemovalTrial {
        kind: ingredient_kind_name(ingredient.kind),
        what: shorten(&ingredient.what),
        event: ingredient.event,
        without: describe_removal_outcome(&ingredient.without),
        need: match ingredient.without {
            RemovalResult::Untried => Necessity::Untried,
            RemovalResult::Same => Necessity::Spare,
            _ => Necessity::Needed,
        },
    };
    let share = |sample: &FailureRateSample| FailureRate {
        event: sample.event,
        failing: sample.failing,
        runs: sample.runs,
    };
    let jumps = explanation.jumps.iter().map(|jump| FailureRateJump {
        before: share(&jump.before),
        after: share(&jump.after),
        what: shorten(&jump.what),
    });
    Findings {
        steps: steps.collect(),
        cut: explanation.cut,
        parts: explanation.ingredients.iter().filter(|it| !is_replaceable(it)).map(part).collect(),
        curve: explanation.moments.iter().map(share).collect(),
        jumps: jumps.collect(),
    }
}
