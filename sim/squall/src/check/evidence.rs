//! Collects diagnostics for a failing test. Shrinks the run, formats its story, and writes a repro
//! and a trace to the target directory.

use super::failure::{NOT_DETERMINISTIC, Row};
use super::{environment, regressions, runs};
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::sim::Violation;
use squall_engine::subject::{Report, Subject};
use squall_engine::trace::Reader;
use squall_explore::repro::Origin;
use squall_explore::shrink::{Effort, Size, shrink};
use squall_explore::story::{Beginning, Teller, WIDTH};
use squall_explore::text::{quoted_path, wrapped_list};
use squall_explore::{Executor, Ran, files, panics};
use std::fs;
use std::path::{Path, PathBuf};

/// The diagnostics that are printed for a failing run.
#[derive(Debug, Default)]
pub(super) struct Evidence {
    /// Output lines that describe the shrinking result, the violation and the events that led to
    /// it.
    pub(super) story: Vec<String>,
    /// Labelled rows with the written files (or the write errors) and the commands that open them.
    pub(super) rows: Vec<Row>,
}

/// Formats the first events of a run, one per line.
pub(super) fn beginning(subject: &dyn Subject, ran: &Ran) -> Vec<String> {
    let mut beginning = Beginning::default();
    match runs::executor(subject).search(ran.plan.clone(), Some(&mut beginning)) {
        Ok(_) => beginning.lines(),
        Err(error) => vec![error.to_string()],
    }
}

/// Shrinks a run if it violated a property, formats its story, and writes its repro and trace.
pub(super) fn gather(subject: &dyn Subject, ran: &Ran, origin: Origin) -> Evidence {
    panics::with_context(&ran.plan, || evidence(subject, ran, origin))
}

fn evidence(subject: &dyn Subject, ran: &Ran, origin: Origin) -> Evidence {
    let mut gatherer =
        Gatherer { executor: runs::executor(subject), evidence: Evidence::default() };
    let shrunk = match violation(&ran.report) {
        Some(_) => gatherer.shrink(&ran.plan),
        None => None,
    };
    let (plan, first) = match &shrunk {
        Some((plan, report)) => (plan, report),
        None => (&ran.plan, &ran.report),
    };
    match stem(&ran.plan) {
        Ok(stem) => gatherer.write(plan, first, origin, &stem),
        Err(error) => {
            gatherer.row("trace", format!("not written: {error}"));
            gatherer.tell(plan, first, None);
        }
    }
    gatherer.evidence
}

struct Gatherer<'a> {
    executor: Executor<'a>,
    evidence: Evidence,
}

impl Gatherer<'_> {
    fn row(&mut self, label: &'static str, text: impl Into<String>) {
        self.evidence.rows.push(Row::new(label, text));
    }

    /// Returns the smallest plan found that fails in the same way, together with the report of its
    /// run.
    fn shrink(&mut self, plan: &Plan) -> Option<(Plan, Report)> {
        let subject = self.executor.subject();
        let mut run = self.executor.runner();
        let shrunk = shrink(subject, plan, Effort::SHORT, &mut run, &mut |_, _, _| {}).ok()?;
        let report = run(&shrunk.plan, None).ok()?.report;
        let sentence = violation(&report)?.sentence.clone();
        let (before, after) = (size(&shrunk.before), size(&shrunk.after));
        let seed = match shrunk.plan.seed {
            seed if seed == plan.seed => String::new(),
            seed => format!(" (seed {seed})"),
        };
        let story = &mut self.evidence.story;
        story.push(format!("  shrunk from {before} to {after}{seed}:"));
        story.push(format!("  {sentence}"));
        let mut changed: Vec<String> = shrunk.changed.iter().map(ToString::to_string).collect();
        if let Some(first) = changed.first_mut() {
            first.insert_str(0, "changed: ");
            story.extend(wrapped_list(&changed, WIDTH - 2).iter().map(|line| format!("  {line}")));
        }
        Some((shrunk.plan, report))
    }

    /// Writes the repro and the trace to the same directory and adds the story to the diagnostics.
    fn write(&mut self, plan: &Plan, first: &Report, origin: Origin, stem: &Path) {
        let mut why = None;
        if violation(first).is_some() {
            let path = stem.with_added_extension("json");
            match self.write_repro(plan, origin, &path) {
                Ok(()) => {
                    why = Some(format!("{} explain {}", environment::program(), argument(&path)));
                    self.row("repro", path.display().to_string());
                }
                Err(error) => self.row("repro", format!("not written: {error}")),
            }
        }
        self.tell(plan, first, Some(&stem.with_added_extension("trace")));
        if let Some(why) = why {
            self.row("why", why);
        }
    }

    fn write_repro(&mut self, plan: &Plan, origin: Origin, path: &Path) -> Result<(), String> {
        let repro = self.executor.record_repro(plan.clone(), origin);
        files::write(path, repro.map_err(|error| error.to_string())?.text())
    }

    /// Reruns the plan to build the story and, if a path is given, to write the trace.
    fn tell(&mut self, plan: &Plan, first: &Report, trace: Option<&Path>) {
        let mut teller = violation(first).map(Teller::new);
        let reader = teller.as_mut().map(|teller| teller as &mut dyn Reader);
        let second = match trace {
            Some(path) => self.executor.write_trace(plan.clone(), path, reader).map_err(|it| it.0),
            None => self.executor.search(plan.clone(), reader).map_err(|error| error.0),
        };
        let second = match second {
            Ok(second) => second.report,
            Err(error) if trace.is_some() => {
                self.row("trace", format!("not written: {error}"));
                return self.tell(plan, first, None);
            }
            Err(_) => return,
        };
        if let Some(path) = trace {
            self.row("trace", path.display().to_string());
            self.row("watch", format!("squall replay {}", argument(path)));
            if teller.is_some() {
                let page = path.with_extension("html");
                let command =
                    format!("squall report {} --html {}", argument(path), argument(&page));
                self.row("report", command);
            }
        }
        if second.outcome.digest != first.outcome.digest {
            self.row("unsure", NOT_DETERMINISTIC);
        }
        if let Some(teller) = teller {
            let story = teller.story(first, &second);
            self.evidence.story.push(String::new());
            self.evidence.story.extend(story.lines(WIDTH, str::to_string));
        }
    }
}

fn argument(path: &Path) -> String {
    quoted_path(&path.to_string_lossy())
}

fn violation(report: &Report) -> Option<&Violation> {
    match &report.outcome.ending {
        Ending::Violated(violation) => Some(violation),
        Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => None,
    }
}

/// Formats the size of a run, such as `13 events, 1 fault and 2 operations`.
fn size(size: &Size) -> String {
    let count =
        |count: u64, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let (events, faults) = (count(size.events, "event"), count(size.faults, "fault"));
    format!("{events}, {faults} and {}", count(size.operations, "operation"))
}

/// Creates the output directory and returns the path of a run's files without an extension:
/// `target/squall/PACKAGE/TEST-SEED`.
fn stem(plan: &Plan) -> Result<PathBuf, String> {
    let mut folder = environment::target().join("squall");
    folder.extend(environment::package());
    fs::create_dir_all(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let name = environment::test().unwrap_or_else(|| plan.name.clone());
    Ok(folder.join(format!("{}-{}", regressions::file_name(&name), plan.seed)))
}
