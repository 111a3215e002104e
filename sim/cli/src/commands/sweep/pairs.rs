//! `--strategy pairs`: runs the experiments of a scenario, and reports what they covered.

use super::SweepSettings;
use super::args::{SweepArgs, SweepStrategy};
use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::output::formatting::{format_count, format_number, to_single_line};
use crate::output::json::VERSION;
use crate::output::table::{format_paragraph, format_row};
use squall_engine::plan::Plan;
use squall_engine::scenario::ScenarioError;
use squall_engine::subject::Planner;
use squall_experiments::{REPLACED_SETTINGS, Search};
use squall_explore::FinishedRun;
use squall_explore::sweep::{RunFeedback, Strategy, Task, Variant};

/// How many operations or pairs a line of the summary names.
const NAMES_MAX: usize = 8;

/// The first generation of runs ends with the survey. The experiments that need it are the second.
pub(super) struct Pairs {
    search: Search,
    /// The number of runs in the first generation, once that has ended.
    surveyed: Option<usize>,
}

impl Pairs {
    /// Removes the faults from the only variant, and plans its survey.
    pub(super) fn new(
        options: &SweepArgs,
        settings: &SweepSettings,
        variants: &mut [Variant<'_>],
    ) -> Result<Option<Pairs>, CliError> {
        if options.strategy != SweepStrategy::Pairs {
            return Ok(None);
        }
        let invalid = |text: &str| CliError::Usage(format!("--strategy pairs {text}"));
        let ([variant], None) = (variants, &options.shard) else {
            return Err(invalid("needs a single scenario, without --grid or --shard"));
        };
        if settings.seeds.start() != settings.seeds.end() {
            return Err(invalid(
                "needs a single seed, such as --seeds 1..=1; --for limits the runs",
            ));
        }
        let replaced = REPLACED_SETTINGS.iter().filter_map(|it| it.split('=').next());
        for key in replaced.chain(["scenario.duration", "scenario.calm", "checks.requests"]) {
            if options.sets.iter().any(|set| set.starts_with(key)) {
                return Err(invalid(&format!(
                    "has its own faults and load, so `{key}` cannot be set"
                )));
            }
        }
        let create = |planner: &Planner<'_>| {
            let search = Search::new(&planner.plan(*settings.seeds.start())?);
            search.map_err(|missing| invalid(&format!("needs {missing}")))
        };
        // Without operations, the replaced settings would cause a less helpful error.
        create(&variant.planner)?;
        let mut document = variant.planner.document().clone();
        REPLACED_SETTINGS.iter().try_for_each(|set| document.set(set))?;
        variant.planner = Planner::new(variant.planner.subject(), document)?;
        Ok(Some(Pairs { search: create(&variant.planner)?, surveyed: None }))
    }

    pub(super) fn print_summary(
        &self,
        as_json: bool,
        console: &mut Console<'_>,
    ) -> Result<(), CliError> {
        let (summary, paint) = (self.search.summary(), console.paint);
        if as_json {
            let mut line = serde_json::json!(summary);
            (line["version"], line["kind"]) = (VERSION.into(), "experiments".into());
            return console.print_line(&line.to_string());
        }
        let (mut tried, mut remaining) = (Vec::new(), Vec::new());
        for (noun, count) in summary.counts.iter() {
            let left = count.planned - count.done;
            tried.push(format_count(count.done, noun));
            remaining.extend((left > 0).then(|| format_count(left, noun)));
        }
        tried.push(format!("{} vacuous in all", format_number(summary.vacuous_runs)));
        let mut lines = [
            vec![String::new()],
            format_row("tried", &tried, paint),
            format_row("remaining", &remaining, paint),
        ]
        .concat();
        let has_failures = !summary.failed.is_empty();
        let rows = [
            ("vacuous", summary.vacuous),
            ("excused", summary.excused),
            ("warned", summary.warned),
            ("failed", summary.failed),
        ];
        for (mut label, notes) in rows {
            for (note, names) in notes {
                let mut names = Vec::from_iter(names);
                if names.len() > NAMES_MAX {
                    let more = names.drain(NAMES_MAX..).count();
                    names.push(format!("{more} more in --json"));
                }
                let text = to_single_line(&format!("{note}: {}", names.join(", ")));
                lines.extend(format_paragraph(std::mem::take(&mut label), &text, paint));
            }
        }
        if has_failures {
            let hint = "if a field may differ, as metrics do, add it to `config.compare.ignore`";
            lines.extend(format_paragraph("hint", hint, paint));
        }
        lines.iter().try_for_each(|line| console.print_line(line))?;
        console.flush()
    }
}

impl Strategy for Pairs {
    fn plan(&self, _: &Variant<'_>, task: Task) -> Result<Option<Plan>, ScenarioError> {
        Ok(self.search.plan(task.number as usize))
    }

    fn generation(&self) -> Option<u64> {
        Some((self.search.count() - self.surveyed.unwrap_or(0)) as u64)
    }

    fn lesson(&self, task: Task, run: &FinishedRun, states: Vec<u64>) -> RunFeedback {
        self.search.record(task.number as usize, &run.report.outcome);
        // A sweep keeps the feedback of a whole generation, and the configuration is large.
        let plan = Plan { config: serde_json::Value::Null, ..run.plan.clone() };
        RunFeedback { task, plan, states, point: None }
    }

    fn learn(&mut self, _: Vec<RunFeedback>) -> bool {
        if self.surveyed.is_some() {
            return false;
        }
        self.surveyed = Some(self.search.count());
        self.search.extend();
        true
    }
}
