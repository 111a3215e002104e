//! `squall verify`: decides whether the failures of repros are fixed in the current build.

use crate::catalogue::Catalogue;
use crate::host::console::{Console, create_hang_watchdog};
use crate::host::exit::{CliError, Exit};
use crate::ops::limits::job_count;
use crate::ops::measuring::{format_measure_command, store_measurement};
use crate::ops::{exec_repro, inputs, lost_checks, repro_file, scenario_edits, secrets};
use crate::options::{LimitArgs, heading};
use crate::output::formatting::{format_count, shell_quote_path};
use crate::output::verdict::format_property;
use serde_json::{Value, json};
use squall_config::programs::RecordedHost;
use squall_engine::subject::Subject;
use squall_explore::repro::{FailureRate, Origin, StoredRepro, update_checksums};
use squall_explore::verify::{self, FailedRun, Verdict, Verification};
use squall_explore::{Executor, WorkerPool, files};
use squall_replay::SweepListing;
use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::time::Duration;

/// The cap on `--jobs`. With more parallel runs, most of the results would be discarded.
const JOBS_MAX: usize = 64;
/// How many variants run if they can show only that the failure remains, and not that it is fixed.
const RUNS_WITHOUT_CHECK: u32 = 8;
const DEFAULT_TIME_LIMIT: &str = "10m";
const ARCHIVE_NOTE: &str =
    "using the packed programs; for your own build, extract repro.json with tar and verify that";

/// Arguments of `squall verify`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER)]
pub(crate) struct VerifyArgs {
    /// Repros, numbers of findings in the last test, or directories such as the results of a sweep.
    #[arg(value_name = "REPRO|DIR", required = true)]
    pub(crate) paths: Vec<String>,
    /// Store in each repro how often its variants fail. Use this on a build that has the bug. It
    /// runs one variant at a time.
    #[arg(long, conflicts_with = "out", help_heading = heading::ANALYSIS)]
    measure: bool,
    /// Start no run after this long; by default 10m for each repro.
    #[arg(long = "for", value_name = "TIME", help_heading = heading::EXECUTION)]
    time_limit: Option<String>,
    /// The most runs in parallel; by default one per core. Does not affect the result.
    #[arg(long, value_name = "N", help_heading = heading::EXECUTION)]
    jobs: Option<usize>,
    #[command(flatten)]
    pub(crate) limit: LimitArgs,
    /// Write the repros of runs that fail to this directory.
    #[arg(long, value_name = "DIR", default_value = "squall-out/verify")]
    #[arg(help_heading = heading::OUTPUT)]
    out: String,
    /// Print JSON: one line per repro.
    #[arg(long, help_heading = heading::OUTPUT)]
    pub(crate) json: bool,
}

const AFTER: &str = "\
Exit codes:
  0  fixed, with a confidence of 95%; with --measure, a rate was stored
  1  still fails, or fails differently
  4  unknown: no failure rate, too little time, or vacuous or undecided variants

`squall help guide verifying` explains the variants, and has a script for `git bisect run`.";

pub(crate) fn verify(
    catalogue: &Catalogue,
    options: &VerifyArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let time_limit = options.time_limit.as_deref().unwrap_or(DEFAULT_TIME_LIMIT);
    let (time_limit, start) = (inputs::parse_duration("--for", time_limit)?, (console.clock)());
    let (timeout, jobs) = (options.limit.parse_handler_timeout()?, job_count(options.jobs)?);
    let mut paths = Vec::new();
    for path in &options.paths {
        paths.extend(if Path::new(path).is_dir() {
            list_repros(path)?
        } else {
            vec![path.clone()]
        });
    }
    // An invalid file is reported before anything runs.
    paths.iter().try_for_each(|path| read_failure(catalogue, path).map(drop))?;
    let mut exit = Exit::Fine;
    for (index, path) in paths.iter().enumerate() {
        let (subject, mut repro) = read_failure(catalogue, path)?;
        if !options.json {
            let signature = repro.signature.as_deref().unwrap_or_default();
            let signature = format_property(signature, &repro.plan);
            console.print_title(&format!("{path} · {signature}"))?;
        }
        let packed = repro_file::is_archive(path).then_some(ARCHIVE_NOTE);
        let recorded = repro.origin.clone();
        if packed.is_none() && !options.measure {
            scenario_edits::apply(catalogue, subject, &mut repro, console);
            repro = exec_repro::follow_cargo_rename(&repro).unwrap_or(repro);
        }
        let before_edits = (repro.origin.text != recorded.text).then_some(recorded);
        for note in repro.notes.iter().map(String::as_str).chain(packed) {
            let line = format!("squall: note: {path}: {note}");
            console.eprint_line(&repro_file::escape_newlines(&line));
        }
        let (clock, interrupted) = (console.clock, console.interrupted);
        let share = time_limit.saturating_sub(clock() - start) / (paths.len() - index) as u32;
        let share = if options.time_limit.is_some() { share } else { time_limit };
        let [halfway, deadline] = [share / 2, share].map(|time| clock().saturating_add(time));
        let stop = &|| interrupted() || clock() >= deadline;
        let executor = Executor::new(subject, clock, create_hang_watchdog(timeout));
        let mut case = Case { path, repro, before_edits, options, executor, stop, halfway };
        exit = exit.max_severity(if options.measure {
            case.measure(console)?
        } else {
            case.verify(jobs.min(JOBS_MAX), timeout, console)?
        });
        console.flush()?;
        if interrupted() {
            return Ok(Exit::Interrupted);
        }
    }
    Ok(exit)
}

/// Returns the repros in a directory. Archives are skipped, because they never run the current
/// build. Damaged JSON files are included, so that they are reported.
fn list_repros(dir: &str) -> Result<Vec<String>, CliError> {
    let read_error = |error| CliError::Usage(files::format_read_error(Path::new(dir), &error));
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir).map_err(read_error)? {
        let path = entry.map_err(read_error)?.path().to_string_lossy().into_owned();
        if path.ends_with(repro_file::EXTENSION) {
            let text = inputs::read_file_with_hint(&path)?;
            if !serde_json::from_str::<Value>(&text).is_ok_and(|json| json["plan"].is_null()) {
                paths.push(path);
            }
        }
    }
    if paths.is_empty() {
        return Err(CliError::Usage(format!("{dir} contains no repro")));
    }
    let sweep = SweepListing::read(Path::new(dir)).ok();
    for path in &mut paths {
        *path = find_shrunk(path, sweep.as_ref()).unwrap_or(path.clone());
    }
    paths.sort();
    paths.dedup();
    Ok(paths)
}

/// Returns the result of shrinking a repro in the browser or with `squall shrink`, unless only the
/// original has a failure rate.
fn find_shrunk(path: &str, sweep: Option<&SweepListing>) -> Option<String> {
    let read = |path: &str| StoredRepro::parse(&files::read(Path::new(path)).ok()?).ok();
    let original = read(path)?;
    let (small_path, is_listed) = match sweep.and_then(|it| it.find_shrunk(Path::new(path))) {
        Some(listed) => (listed.to_str()?.to_string(), true),
        None => (format!("{}-small.json", repro_file::stem(path)?), false),
    };
    let small = read(&small_path).filter(|it| is_listed || it.origin == original.origin)?;
    let loses_rate = small.variants.is_none() && original.variants.is_some();
    (small.signature == original.signature && !loses_rate).then_some(small_path)
}

fn read_failure<'a>(
    catalogue: &'a Catalogue,
    path: &str,
) -> Result<(&'a dyn Subject, StoredRepro), CliError> {
    let (subject, mut repro) = repro_file::read(catalogue, path)?;
    // Release 0.1.4 took a rate from the one run of `squall exec --seed N`.
    if exec_repro::command_of(&repro).is_some() && repro.plan.seed > 0 {
        repro.variants.take_if(|rate| rate.runs == 1);
    }
    if repro.signature.is_none() {
        return Err(CliError::Usage(format!("{path} records no failure to verify")));
    }
    Ok((subject, repro))
}

/// The work on one repro.
struct Case<'a> {
    path: &'a str,
    repro: StoredRepro,
    /// The recorded scenario, if `repro` has program settings that the file at `path` lacks.
    before_edits: Option<Origin>,
    options: &'a VerifyArgs,
    executor: Executor<'a>,
    stop: &'a dyn Fn() -> bool,
    /// The time on the console's clock until which the failing binary may run.
    halfway: Duration,
}

impl Case<'_> {
    fn measure(&mut self, console: &mut Console<'_>) -> Result<Exit, CliError> {
        let Case { path, repro, executor, .. } = self;
        repro_file::check_path("--measure", path)?;
        let test = executor.test_stored_repro(repro)?;
        let runs = [Some(test.run), test.delayed_failure, test.original, test.variants.failure];
        let Some(failure) = runs.into_iter().flatten().find(|run| repro.has_symptom_of(run)) else {
            return Err(CliError::Usage(format!(
                "{path}: its failure does not occur; --measure needs a build that has the bug"
            )));
        };
        console.show_progress("measuring variants");
        verify::measure(executor, repro, &failure, u64::MAX, self.stop);
        console.show_progress("");
        if exec_repro::command_of(repro).is_some() {
            let variables = exec_repro::checksum_variables(&repro.plan, console);
            RecordedHost::edit(&mut repro.repro.plan.config, |host| {
                host.exec.get_or_insert_default().variables = variables;
            });
        }
        let (exit, label, sentence) = if let Some(rate) = &repro.variants {
            store_measurement(path, repro)?;
            (Exit::Fine, console.paint.success("MEASURED"), rate.to_string())
        } else {
            let sentence = "too few variants failed for a bound; the file is unchanged";
            (Exit::Undecided, console.paint.warning("UNKNOWN"), sentence.to_string())
        };
        if self.options.json {
            let object = json!({
                "version": 1,
                "kind": "measure",
                "repro": path,
                "rate": repro.variants,
                "exit": exit.code(),
            });
            console.print_line(&object.to_string())?;
        } else {
            console.print_line(&format!("{label}: {sentence}"))?;
            if let Some(passes) = repro.variants.as_ref().map(FailureRate::required_passes) {
                console.print_line(&format!("  a fix will need at least {passes} that pass"))?;
            } else if (self.stop)() {
                self.note_time_limit(console)?;
            }
        }
        Ok(exit)
    }

    /// Runs the binary that `squall exec` has kept, if the repro lacks a good rate or variables
    /// have changed. Returns why passing runs would prove nothing.
    fn check_failing_binary(&mut self, console: &mut Console<'_>) -> Option<String> {
        let Case { path, repro, executor, halfway, .. } = self;
        exec_repro::command_of(repro).filter(|_| !repro_file::is_archive(path))?;
        let changed = exec_repro::changed_variables(&repro.plan, console);
        if changed.is_empty() && !verify::needs_measuring(repro)
            || repro.has_symptom_of(&executor.run_without_history(repro.plan.clone(), None).ok()?)
        {
            return None;
        }
        console.show_progress("running the binary that failed");
        let stop = &|| (console.interrupted)() || (console.clock)() >= *halfway;
        let Some((mut failing, run)) = exec_repro::rerun_failing_binary(executor, repro, stop)
        else {
            let reason = "the failure has not been seen with today's values of these variables";
            return changed.first().map(|_| format!("{reason}: {}", changed.join(", ")));
        };
        verify::measure(executor, &mut failing, &run, u64::MAX, stop);
        repro.variants = failing.variants;
        None
    }

    fn verify(
        &mut self,
        jobs: usize,
        handler_timeout: Duration,
        console: &mut Console<'_>,
    ) -> Result<Exit, CliError> {
        let lost = lost_checks::find(&mut self.executor, &self.repro);
        let lost = lost.or_else(|| self.check_failing_binary(console));
        let jobs = if lost.is_some() { 1 } else { jobs };
        let watchdogs = (0..jobs).map(|_| create_hang_watchdog(handler_timeout)).collect();
        let pool = WorkerPool::new(self.executor.subject(), console.clock, watchdogs);
        let result = verify::verify(&mut self.executor, &pool, &self.repro, &mut |runs| {
            console.show_progress(&format_count(runs.into(), "variant"));
            (self.stop)() || lost.is_some() && runs >= RUNS_WITHOUT_CHECK
        });
        console.show_progress("");
        let mut result = result?;
        if result.failure.is_none()
            && let Some(reason) = lost
        {
            result.verdict = Verdict::Vacuous(reason);
        } else if let (Verdict::Fixed, Some(recorded)) = (&result.verdict, &self.before_edits)
            && let Some(reason) =
                lost_checks::find_lost_link(&mut self.executor, recorded, &self.repro.origin)
        {
            result.verdict = Verdict::Vacuous(reason);
        }
        let file = result.failure.as_ref().map(|failure| self.save(failure)).transpose()?;
        if file.as_ref().is_some_and(|file| file != self.path) {
            secrets::note_stored(&self.repro.plan, console);
        }
        self.print_result(&result, file.as_deref(), console)
    }

    /// Saves a repro of `failure` and returns its path. If `failure` is the recorded run, returns
    /// the path of the existing repro.
    fn save(&mut self, failure: &FailedRun) -> Result<String, CliError> {
        let FailedRun { run, is_shrunk, .. } = failure;
        if self.before_edits.is_none()
            && run.plan == self.repro.plan
            && self.repro.digest == Some(run.report.outcome.digest.to_string())
            && self.repro.has_symptom_of(run)
        {
            return Ok(self.path.to_string());
        }
        let (subject, origin) = (self.executor.subject(), &self.repro.origin);
        let mut plan = run.plan.clone();
        update_checksums(subject, &mut plan, origin);
        let repro = self.executor.record_repro(plan, origin.clone())?;
        let mut repro = StoredRepro::new(repro, *is_shrunk);
        repro.cause = run.symptom().and_then(|symptom| symptom.cause);
        let dir = Path::new(&self.options.out);
        fs::create_dir_all(dir)
            .map_err(|error| CliError::Usage(files::format_write_error(dir, &error)))?;
        let stem = Path::new(self.path).file_stem().unwrap_or_default().to_string_lossy();
        let name = format!("{stem}-{}{}", run.plan.seed, repro_file::EXTENSION);
        let path = dir.join(name).to_string_lossy().into_owned();
        repro_file::write(&path, &repro)?;
        Ok(path)
    }

    /// Returns the verdict's sentence, with the limits of a `FIXED` that rests on an exit code.
    fn describe(&self, result: &Verification) -> String {
        let (mut sentence, subject) = (result.describe(), self.executor.subject());
        if result.verdict != Verdict::Fixed
            || !lost_checks::covers_only_exit_code(subject, &self.repro)
        {
            return sentence;
        }
        sentence += "; this covers only the exit code, not which tests ran";
        let files = subject.commands(&self.repro.plan).into_iter().flat_map(|it| it.changed_files);
        let mut changes = BTreeSet::from_iter(files.map(|it| it.display().to_string()));
        changes.extend(self.before_edits.as_ref().map(|it| it.scenario.clone()));
        if !changes.is_empty() && exec_repro::command_of(&self.repro).is_none() {
            let changes = Vec::from_iter(changes).join(", ");
            sentence += &format!("; the check itself may depend on the changes in {changes}");
        }
        sentence
    }

    fn print_result(
        &self,
        result: &Verification,
        file: Option<&str>,
        console: &mut Console<'_>,
    ) -> Result<Exit, CliError> {
        let paint = console.paint;
        let unknown = |name| (name, paint.warning("UNKNOWN"), Exit::Undecided);
        let failed = |name, label| (name, paint.failure(label), Exit::Violated);
        let (name, label, exit) = match result.verdict {
            Verdict::Fixed => ("fixed", paint.success("FIXED"), Exit::Fine),
            Verdict::StillFails => failed("still_fails", "STILL FAILS"),
            Verdict::FailsDifferently => failed("fails_differently", "FAILS DIFFERENTLY"),
            Verdict::Unmeasured => unknown("unmeasured"),
            Verdict::OutOfTime => unknown("out_of_time"),
            Verdict::Vacuous(_) => unknown("vacuous"),
            Verdict::Undecided(_) => unknown("undecided"),
        };
        let symptom = result.failure.as_ref().and_then(|failure| failure.run.symptom());
        let sentence = self.describe(result);
        let flags = self.options.limit.format_flags();
        let again =
            file.map(|it| format!("{} run {}{flags}", console.program, shell_quote_path(it)));
        if self.options.json {
            let object = json!({
                "version": 1,
                "kind": "verify",
                "repro": self.path,
                "verdict": name,
                "sentence": sentence,
                "runs": result.runs,
                "passed": result.passed,
                "before": result.before,
                "confidence": FailureRate::CONFIDENCE,
                "signature": symptom.as_ref().map(|symptom| &symptom.signature),
                "cause": symptom.as_ref().map(|symptom| &symptom.cause),
                "file": file,
                "again": again,
                "exit": exit.code(),
            });
            console.print_line(&object.to_string())?;
            return Ok(exit);
        }
        console.print_line(&format!("{label}: {sentence}"))?;
        if let Some((symptom, again)) = symptom.zip(again) {
            console.print_line(&format!("  {symptom}"))?;
            let run = result.failure.as_ref().map(|failure| &failure.run);
            if let Some(violation) = run.and_then(|run| run.report.outcome.violation()) {
                let headline = violation.sentence.lines().next().unwrap_or_default();
                console.print_line(&format!("  {headline}"))?;
            }
            if file == Some(self.path) {
                self.note_unchanged_programs(console)?;
            }
            console.print_line(&format!("{}   {again}", paint.bold("again")))?;
        } else if result.verdict == Verdict::Fixed && result.before.is_some() {
            console.print_line(&describe_remaining_risk(result.passed))?;
        } else if result.verdict == Verdict::Unmeasured
            || result.verdict == Verdict::OutOfTime && verify::needs_measuring(&self.repro)
        {
            let command = format_measure_command(self.path, console);
            console.print_line(&format!("  on a build that has the bug, run: {command}{flags}"))?;
        }
        if result.verdict == Verdict::OutOfTime {
            self.note_time_limit(console)?;
        }
        Ok(exit)
    }

    fn note_time_limit(&self, console: &mut Console<'_>) -> Result<(), CliError> {
        let limit = self.options.time_limit.as_deref().unwrap_or(DEFAULT_TIME_LIMIT);
        console.print_line(&format!("  to run more variants, pass a --for longer than {limit}"))
    }

    /// If none of the repro's programs has changed, lists them and reminds the user to rebuild.
    fn note_unchanged_programs(&self, console: &mut Console<'_>) -> Result<(), CliError> {
        let commands = self.executor.subject().commands(&self.repro.plan);
        if !commands.is_empty() && commands.iter().all(|it| it.changed_files.is_empty()) {
            console.print_line(
                "  no program has changed since the repro; after a fix, build again:",
            )?;
            for command in commands.iter().map(repro_file::format_command) {
                console.print_line(&format!("    {command}"))?;
            }
        }
        Ok(())
    }
}

/// Describes the highest failure rate that `passed` passing variants do not rule out.
fn describe_remaining_risk(passed: u32) -> String {
    let risk = 1.0 - FailureRate::CONFIDENCE;
    let percent = 100.0 * (1.0 - risk.powf(1.0 / f64::from(passed)));
    format!(
        "  a rate below {percent:.1}% is still possible; a longer search can reveal a partial fix"
    )
}
