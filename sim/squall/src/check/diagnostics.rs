//! Collects diagnostics for a failing test. Shrinks the run, formats the failure excerpt, and
//! writes a repro and a trace to the target directory.

use super::failure::{LabelledRow, describe_divergence};
use super::{environment, regressions, runs};
use squall_check::markup::format_count;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::sim::Violation;
use squall_engine::subject::{Report, Subject};
use squall_engine::trace::Reader;
use squall_explore::bound_chart::format_bound_chart;
use squall_explore::repro::{Origin, StoredRepro};
use squall_explore::shrink::{ShrinkLimits, Size, shrink_with_obstacles};
use squall_explore::story::{FirstEvents, StoryBuilder, WIDTH};
use squall_explore::text::{shell_quote_path, wrap_list};
use squall_explore::{Executor, FinishedRun, files, panics, verify};
use std::fs;
use std::path::{Path, PathBuf};

/// The diagnostics that are printed for a failing run.
#[derive(Debug, Default)]
pub(super) struct Diagnostics {
    /// Output lines that describe the shrinking result, the violation and the events that led to
    /// it.
    pub(super) story: Vec<String>,
    /// Labelled rows with the commands that open the written files, or with the write errors.
    pub(super) rows: Vec<LabelledRow>,
    /// The repro that was written.
    pub(super) repro: Option<PathBuf>,
}

/// Formats the first events of a run, one per line.
pub(super) fn format_first_events(subject: &dyn Subject, run: &FinishedRun) -> Vec<String> {
    let mut first_events = FirstEvents::default();
    match runs::new_executor(subject).run_without_history(run.plan.clone(), Some(&mut first_events))
    {
        Ok(_) => first_events.lines(),
        Err(error) => vec![error.to_string()],
    }
}

/// Shrinks a run if it violated a property, formats the failure excerpt, and writes the repro and
/// the trace.
pub(super) fn collect_diagnostics(
    subject: &dyn Subject,
    run: &FinishedRun,
    origin: Origin,
) -> Diagnostics {
    panics::with_context(&run.plan, || shrink_and_write_diagnostics(subject, run, origin, true))
}

/// Like [`collect_diagnostics`], for a run that its seed alone does not determine.
pub(super) fn collect_case_diagnostics(
    subject: &dyn Subject,
    run: &FinishedRun,
    origin: Origin,
) -> Diagnostics {
    panics::with_context(&run.plan, || shrink_and_write_diagnostics(subject, run, origin, false))
}

/// Formats the failure excerpt and writes the trace for a run of the repro at `path`.
pub(super) fn collect_repro_diagnostics(
    subject: &dyn Subject,
    run: &FinishedRun,
    path: &Path,
    is_shrunk: bool,
) -> Diagnostics {
    let mut collector = DiagnosticsCollector {
        executor: runs::new_executor(subject),
        diagnostics: Diagnostics::default(),
        shrink_runs: 0,
        is_shrunk,
    };
    collector.add_row("once", environment::once_command(&environment::display_path(path)));
    let trace = prepare_output_stem(&run.plan).map(|stem| stem.with_added_extension("trace"));
    collector.rerun_with_story(&run.plan, &run.report, trace.ok().as_deref());
    if find_violation(&run.report).is_some() {
        collector.add_explain_row(&run.plan, path);
    }
    let story = &mut collector.diagnostics.story;
    if story.first().is_some_and(String::is_empty) {
        story.remove(0);
    }
    collector.diagnostics
}

fn shrink_and_write_diagnostics(
    subject: &dyn Subject,
    run: &FinishedRun,
    origin: Origin,
    is_run_of_seed: bool,
) -> Diagnostics {
    let mut collector = DiagnosticsCollector {
        executor: runs::new_executor(subject),
        diagnostics: Diagnostics::default(),
        shrink_runs: 0,
        is_shrunk: false,
    };
    let shrunk = match find_violation(&run.report) {
        Some(_) => collector.shrink_plan(&run.plan),
        None => None,
    };
    collector.is_shrunk = shrunk.is_some();
    let (plan, first) = match &shrunk {
        Some((plan, report)) => (plan, report),
        None => (&run.plan, &run.report),
    };
    if is_run_of_seed && find_violation(first).is_none() {
        collector.add_row("once", environment::once_command(&run.plan.seed.to_string()));
    }
    match prepare_output_stem(&run.plan) {
        Ok(stem) => collector.write_files(plan, first, origin, &stem),
        Err(error) => {
            collector.add_row("trace", format!("not written: {error}"));
            collector.rerun_with_story(plan, first, None);
        }
    }
    collector.diagnostics
}

struct DiagnosticsCollector<'a> {
    executor: Executor<'a>,
    diagnostics: Diagnostics,
    shrink_runs: u64,
    /// Whether the reported run is shrunk. Like `squall run`, a test then prints a longer excerpt.
    is_shrunk: bool,
}

impl DiagnosticsCollector<'_> {
    fn add_row(&mut self, label: &'static str, text: impl Into<String>) {
        self.diagnostics.rows.push(LabelledRow::new(label, text));
    }

    /// Returns the smallest plan found that fails in the same way, together with the report of its
    /// run.
    fn shrink_plan(&mut self, plan: &Plan) -> Option<(Plan, Report)> {
        let subject = self.executor.subject();
        let mut run = self.executor.runner();
        let limits = ShrinkLimits::SHORT;
        let outcome =
            shrink_with_obstacles(subject, plan, limits, &mut run, &mut |_, _, _| {}).ok()?;
        let (obstacles, shrunk) = (outcome.notable_obstacles(), outcome.result);
        self.shrink_runs = shrunk.runs;
        let report = run(&shrunk.plan, None).ok()?.report;
        let message = find_violation(&report)?.sentence.clone();
        let (before, after) =
            (size_summary(&shrunk.before, plan), size_summary(&shrunk.after, &shrunk.plan));
        let seed = match shrunk.plan.seed {
            seed if seed == plan.seed => String::new(),
            seed => format!(" (seed {seed})"),
        };
        let story = &mut self.diagnostics.story;
        if shrunk.after.is_smaller_than(&shrunk.before) && before != after {
            story.push(format!("  shrunk from {before} to {after}{seed}:"));
        } else {
            story.push(format!("  {}{seed}:", shrunk.after.describe_reduction(&shrunk.before)));
        }
        story.push(format!("  {message}"));
        story.extend(obstacles.iter().map(|obstacle| format!("  no smaller: {obstacle}")));
        let mut changed: Vec<String> = shrunk.changed.iter().map(ToString::to_string).collect();
        if let Some(first) = changed.first_mut() {
            first.insert_str(0, "changed: ");
            story.extend(wrap_list(&changed, WIDTH - 2).iter().map(|line| format!("  {line}")));
        }
        Some((shrunk.plan, report))
    }

    /// Writes the repro and the trace to the same directory and adds the failure excerpt to the
    /// diagnostics.
    fn write_files(&mut self, plan: &Plan, first: &Report, origin: Origin, stem: &Path) {
        let mut repro_path = None;
        if find_violation(first).is_some() {
            let path = stem.with_added_extension("json");
            match self.write_repro(plan, origin, &path) {
                Ok(()) => {
                    self.add_row(
                        "once",
                        environment::once_command(&environment::display_path(&path)),
                    );
                    repro_path = Some(path);
                }
                Err(error) => self.add_row("repro", format!("not written: {error}")),
            }
        }
        self.rerun_with_story(plan, first, Some(&stem.with_added_extension("trace")));
        if let Some(path) = repro_path {
            self.add_explain_row(plan, &path);
            self.diagnostics.repro = Some(path);
        }
    }

    fn add_explain_row(&mut self, plan: &Plan, repro: &Path) {
        // A tokio cluster exists only inside its test, so no command line can run it.
        if plan.scenario.protocol != "tokio" {
            let command =
                format!("{} explain {}", environment::cli_command(), path_argument(repro));
            self.add_row("why", command);
        }
    }

    fn write_repro(&mut self, plan: &Plan, origin: Origin, path: &Path) -> Result<(), String> {
        let repro = self.executor.record_repro(plan.clone(), origin);
        let repro = repro.map_err(|error| error.to_string())?;
        let mut repro = StoredRepro::new(repro, self.is_shrunk);
        if let Ok(run) = self.executor.run_without_history(plan.clone(), None)
            && repro.has_symptom_of(&run)
        {
            verify::measure(&mut self.executor, &mut repro, &run, self.shrink_runs, &|| false);
        }
        files::write(path, repro.to_json())
    }

    /// Reruns the plan to build the failure excerpt. Also writes the trace if a path is given.
    fn rerun_with_story(&mut self, plan: &Plan, first: &Report, trace: Option<&Path>) {
        let mut story_builder =
            find_violation(first).map(|violation| new_story_builder(violation, self.is_shrunk));
        let reader = story_builder.as_mut().map(|story_builder| story_builder as &mut dyn Reader);
        let second = match trace {
            Some(path) => self.executor.write_trace(plan.clone(), path, reader).map_err(|it| it.0),
            None => {
                self.executor.run_without_history(plan.clone(), reader).map_err(|error| error.0)
            }
        };
        let second = match second {
            Ok(second) => second.report,
            Err(error) if trace.is_some() => {
                self.add_row("trace", format!("not written: {error}"));
                return self.rerun_with_story(plan, first, None);
            }
            Err(_) => return,
        };
        if let Some(path) = trace {
            self.add_row("watch", format!("squall replay {}", path_argument(path)));
        }
        if second.outcome.digest != first.outcome.digest {
            self.add_row("unsure", describe_divergence());
        }
        if let Some(story_builder) = story_builder {
            let story = story_builder.build(first, &second);
            self.diagnostics.story.extend(format_bound_chart(plan, &first.outcome, WIDTH));
            self.diagnostics.story.push(String::new());
            self.diagnostics.story.extend(story.lines(WIDTH, str::to_string));
        }
    }
}

/// Returns the builder of the excerpt that `squall run` prints for the same run.
pub(super) fn new_story_builder(violation: &Violation, is_shrunk: bool) -> StoryBuilder {
    let builder = StoryBuilder::new(violation);
    if is_shrunk { builder.detailed() } else { builder }
}

fn path_argument(path: &Path) -> String {
    shell_quote_path(&environment::display_path(path))
}

fn find_violation(report: &Report) -> Option<&Violation> {
    match &report.outcome.ending {
        Ending::Violated(violation) => Some(violation),
        Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => None,
    }
}

/// Formats the size of a run, such as `13 events, 1 fault and 2 operations`.
fn size_summary(size: &Size, plan: &Plan) -> String {
    let (events, mut faults) =
        (format_count(size.events, "event"), format_count(size.faults, "fault"));
    if let count @ 1.. = size.all_faults(plan) - size.faults {
        faults += &format!(", {}", format_count(count, "disturbed message"));
    }
    format!("{events}, {faults} and {}", format_count(size.operations, "operation"))
}

/// Creates the output directory and returns the path of a run's files without an extension:
/// `target/squall/PACKAGE/TEST-SEED`.
fn prepare_output_stem(plan: &Plan) -> Result<PathBuf, String> {
    let mut dir = environment::target_dir().join("squall");
    dir.extend(environment::package_name());
    fs::create_dir_all(&dir).map_err(|error| format!("{}: {error}", dir.display()))?;
    let name = environment::test_name().unwrap_or_else(|| plan.name.clone());
    Ok(dir.join(format!("{}-{}", regressions::sanitize_file_name(&name), plan.seed)))
}

/// Returns true if `path` has the name that this test gives to its repros.
pub(super) fn is_written_by_this_test(path: &Path) -> bool {
    let stem = path.file_stem().unwrap_or_default().to_string_lossy();
    let test = environment::test_name().map(|name| regressions::sanitize_file_name(&name));
    stem.rsplit_once('-').is_some_and(|(name, _seed)| Some(name) == test.as_deref())
}
