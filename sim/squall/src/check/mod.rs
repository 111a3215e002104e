//! The test harness, which runs a protocol in a scenario under many seeds.

mod diagnostics;
mod environment;
mod exhaustive;
mod failure;
mod isolated;
mod once;
mod regressions;
mod repro;
mod runs;
mod search;
#[cfg(feature = "proptest")]
pub mod strategies;
mod vacuity;
mod verdict;

pub use exhaustive::ExhaustiveCheck;
pub(crate) use regressions::RegressionFile;

use failure::{Failure, SearchStats};
use once::SingleRun;
use repro::ReproCheck;
use squall_check::markup::format_count;
use squall_engine::protocol::Protocol;
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::Document;
use squall_engine::sim::Violation;
use squall_engine::subject::{Planner, ProtocolSubject, Subject};
use squall_explore::FinishedRun;
use squall_explore::repro::Origin;
use std::path::{Path, PathBuf};

/// Starts building a test of the protocol `P`. Add a scenario and seeds, then call [`Check::holds`]
/// or [`Check::finds`].
///
/// ```
/// use squall::example::Copies;
///
/// squall::check::<Copies>()
///     .scenario("[cluster]\nnodes = 1\nclients = 2\n[workload]\noperations = 50")
///     .seeds(0..20)
///     .holds();
/// ```
pub fn check<P: Protocol>() -> Check {
    check_subject(const { &ProtocolSubject::<P>::new() }, std::any::type_name::<P>())
}

/// Like [`check()`], for a protocol that has its own host.
#[doc(hidden)]
pub fn check_subject(subject: &'static dyn Subject, type_name: &'static str) -> Check {
    crate::logs::init();
    Check {
        subject,
        in_process_subject: subject,
        type_name,
        repros: Vec::new(),
        source: None,
        name: None,
        settings: Vec::new(),
        seeds: Vec::new(),
        strategy: None,
        regressions: None,
        allowed: Vec::new(),
        rerun_every: DEFAULT_RERUN_INTERVAL,
    }
}

/// By default, one in this many seeds is run twice to check determinism.
const DEFAULT_RERUN_INTERVAL: u32 = 32;

/// A builder for a test that runs a protocol in a scenario under many seeds. Created by
/// [`check()`].
///
/// Environment variables can override the seeds. `SQUALL_SEED=7` runs only seed 7, and
/// `SQUALL_SEEDS=0..10000` runs that range after the saved regression seeds. `SQUALL_JOBS=4` runs
/// four seeds in parallel. `SQUALL_ONCE` executes one seed or repro exactly once, and
/// `SQUALL_BREAK` stops it in a debugger: see [Debugging](crate::guide::debugging).
#[derive(Clone)]
#[must_use = "nothing runs before `holds`, `finds` or `outcomes`"]
pub struct Check {
    subject: &'static dyn Subject,
    /// The protocol without the wrapper that [`Check::isolate`] adds.
    in_process_subject: &'static dyn Subject,
    /// Distinguishes protocol types that have the same name.
    type_name: &'static str,
    /// The paths passed to [`Check::repro`]. More than one is an error.
    repros: Vec<PathBuf>,
    source: Option<String>,
    name: Option<String>,
    settings: Vec<String>,
    seeds: Vec<u64>,
    strategy: Option<String>,
    regressions: Option<PathBuf>,
    allowed: Vec<String>,
    rerun_every: u32,
}

impl Check {
    /// Sets the scenario, either as TOML text (see [`scenario!`](crate::scenario!)) or as the path
    /// of a `.toml` file in this crate.
    ///
    /// The `format` and `protocol` keys are optional. Without `duration`, a run lasts 30s, and the
    /// last 10s are fault-free.
    ///
    /// ```
    /// use squall::example::Copies;
    /// use squall::prelude::*;
    ///
    /// const STORM: &str = scenario! {
    ///     [cluster] nodes = 1 clients = 2
    ///     [chaos] crash = { every = "2s", down = "100ms..1s" }
    ///     [budget] down = 1
    /// };
    /// squall::check::<Copies>().scenario(STORM).seeds(0..10).holds();
    /// ```
    pub fn scenario(self, text_or_file: &str) -> Check {
        Check { source: Some(text_or_file.to_string()), ..self }
    }

    /// Names a scenario that is given as text. The name appears in messages and in the name of the
    /// regressions file.
    pub fn named(self, name: &str) -> Check {
        Check { name: Some(name.to_string()), ..self }
    }

    /// Overrides a scenario key, like `--set` on the command line: `.set("network.loss=5%")`.
    pub fn set(mut self, assignment: &str) -> Check {
        self.settings.push(assignment.to_string());
        self
    }

    /// Adds seeds to run, such as `.seeds(0..500)`.
    pub fn seeds(mut self, seeds: impl IntoIterator<Item = u64>) -> Check {
        self.seeds.extend(seeds);
        self
    }

    /// Adds one seed to run.
    pub fn seed(self, seed: u64) -> Check {
        self.seeds([seed])
    }

    /// Sets the directory in which failing seeds are saved. The default is `regressions` next to
    /// the scenario file, or in the crate root if the scenario is given as text.
    pub fn regressions(self, dir: impl Into<PathBuf>) -> Check {
        Check { regressions: Some(dir.into()), ..self }
    }

    /// Turns off a warning or a vacuity rule by its code, such as `message-to-nobody` or
    /// `no-faults`, like `checks.allow`. For `stale-repro`, see [`Check::repro`].
    pub fn allow(mut self, warning: &str) -> Check {
        self.allowed.push(warning.to_string());
        self
    }

    /// Sets how often determinism is checked. One in every `seeds` seeds runs twice, starting with
    /// the first, and the test fails if the two runs differ. The default is 32. Use 1 to check
    /// every seed and 0 to disable the check.
    pub fn check_determinism_every(self, seeds: u32) -> Check {
        Check { rerun_every: seeds, ..self }
    }

    /// Executes each run in a new process, for code that keeps global state or may exit the
    /// process. Call this method early, because each process repeats the test up to this call.
    ///
    /// ```no_run
    /// # use squall::example::Copies;
    /// #[test]
    /// fn copies_agree() {
    ///     let copies = squall::check::<Copies>().isolate();
    ///     copies.scenario("[cluster]\nnodes = 3").seeds(0..20).holds();
    /// }
    /// ```
    ///
    /// # Panics
    /// Panics on a thread that has no name, because that is how the current test is determined.
    #[track_caller]
    pub fn isolate(self) -> Check {
        Check { subject: isolated::isolate_subject(self.subject), ..self }
    }

    /// Asserts that every seed passes and that the runs together cover what the scenario requires.
    /// Seeds that failed previously run first.
    ///
    /// # Panics
    /// Panics in these cases, with a message that describes the problem and how to rerun the seed:
    /// * A run violates a property, reaches a limit or is undecided.
    /// * The runs are vacuous, for example because no fault took effect or no run reached a mark in
    ///   `checks.sometimes`.
    /// * The scenario is invalid or there are no seeds.
    #[track_caller]
    pub fn holds(self) {
        if let Err(failure) = self.try_holds() {
            panic!("{failure}");
        }
    }

    /// Asserts that at least one seed violates `property` and that no seed violates another
    /// property. Returns the violating seeds. If `property` includes a reason code
    /// (`linearizable/stale-read`), the violation must have that reason.
    ///
    /// ```
    /// use squall::example::Copies;
    ///
    /// let copies = squall::check::<Copies>().scenario("[cluster]\nnodes = 3\nclients = 2");
    /// let seeds = copies.seeds(0..10).finds("linearizable");
    /// assert!(!seeds.is_empty());
    /// ```
    ///
    /// # Panics
    /// Panics if no run violates `property`, a run violates another property, the scenario is
    /// invalid or there are no seeds.
    #[track_caller]
    pub fn finds(self, property: &str) -> Vec<u64> {
        match self.try_finds(property) {
            Ok(seeds) => seeds,
            Err(failure) => panic!("{failure}"),
        }
    }

    /// Runs the seeds lazily and yields each seed with its outcome, without asserting anything.
    ///
    /// ```
    /// use squall::example::Copies;
    ///
    /// let copies = squall::check::<Copies>().scenario("[cluster]\nnodes = 3\nclients = 2");
    /// let events: u64 = copies.seeds(0..5).outcomes().map(|(_, outcome)| outcome.events).sum();
    /// assert!(events > 1_000);
    /// ```
    ///
    /// # Panics
    /// Panics if the scenario is invalid or there are no seeds.
    #[track_caller]
    pub fn outcomes(self) -> impl Iterator<Item = (u64, Outcome)> {
        match self.try_outcomes() {
            Ok(outcomes) => outcomes,
            Err(failure) => panic!("{failure}"),
        }
    }

    fn try_outcomes(self) -> Result<Box<dyn Iterator<Item = (u64, Outcome)>>, Failure> {
        let with_seed = |run: FinishedRun| (run.plan.seed, run.report.outcome);
        if let Some(single) = SingleRun::from_environment()? {
            return Ok(Box::new(single.run(&self)?.map(with_seed).into_iter()));
        }
        if let Some(repro) = self.load_repro()? {
            let run = ReproCheck { check: &self, repro }.run_stored_plan()?;
            return Ok(Box::new(std::iter::once(with_seed(run))));
        }
        if self.parse_strategy()?.is_some() {
            return Err(Failure::from_message("`.strategy` needs `holds` or `finds`"));
        }
        let PreparedCheck { planner, seeds, .. } = self.prepare()?;
        let mut executor = runs::new_executor(planner.subject());
        let run = move |seed| match runs::run_seed(&planner, seed, &mut executor) {
            Ok(run) => with_seed(run),
            Err(failure) => panic!("{failure}"),
        };
        Ok(Box::new(seeds.into_iter().map(run)))
    }

    fn try_holds(self) -> Result<(), Failure> {
        if let Some(single) = SingleRun::from_environment()? {
            return single.assert(&self, None).map(drop);
        }
        if let Some(repro) = self.load_repro()? {
            return ReproCheck { check: &self, repro }.holds();
        }
        if let Some(kind) = self.parse_strategy()? {
            return self.search(kind, None).map(drop);
        }
        let prepared = self.prepare()?;
        let seeds = prepared.seeds_with_regressions_first()?;
        let mut coverage = vacuity::empty_coverage(&prepared.planner, &prepared.allowed);
        let (mut runs, mut unsuccessful) = (0, 0);
        runs::run_seeds(&prepared.planner, &seeds, prepared.jobs, |run| {
            // The vacuity rules depend on the number of seeds. If the test specifies only one, do
            // not count the saved regression seeds.
            if prepared.seeds.len() > 1 || prepared.seeds == [run.plan.seed] {
                coverage.add_run(&run);
                let stats = &run.report.outcome.stats;
                unsuccessful += stats.failed + stats.unknown;
            }
            prepared.check_determinism(&run, runs)?;
            runs += 1;
            prepared.check_passed(&run)
        })?;
        let gaps = vacuity::check_vacuity(prepared.scenario_name(), &coverage);
        if gaps.is_empty() {
            // This output is visible with `cargo test -- --nocapture`.
            let counts = vacuity::describe_pass(&coverage, unsuccessful);
            println!("{}: {counts}", prepared.scenario_name());
            let never: Vec<String> = coverage.uncovered().iter().map(ToString::to_string).collect();
            if !never.is_empty() {
                println!(
                    "{}: never in {}: {}",
                    prepared.scenario_name(),
                    format_count(seeds.len() as u64, "seed"),
                    never.join(", ")
                );
            }
            return Ok(());
        }
        let first = runs::run_seed(
            &prepared.planner,
            seeds[0],
            &mut runs::new_executor(prepared.planner.subject()),
        )?;
        let first_events = diagnostics::format_first_events(prepared.planner.subject(), &first);
        let failure =
            Failure::vacuous(&first.plan.name, &format_count(seeds.len() as u64, "seed"), &gaps);
        Err(prepared.attach_diagnostics(&first, failure.with_first_events(seeds[0], first_events)))
    }

    fn try_finds(self, property: &str) -> Result<Vec<u64>, Failure> {
        if let Some(single) = SingleRun::from_environment()? {
            return single.assert(&self, Some(property));
        }
        if let Some(repro) = self.load_repro()? {
            return ReproCheck { check: &self, repro }.finds(property);
        }
        if let Some(kind) = self.parse_strategy()? {
            return self.search(kind, Some(property));
        }
        let prepared = self.prepare()?;
        let (mut found, mut other_reason) = (Vec::new(), None);
        let mut is_property_name = false;
        let mut stats = SearchStats { seeds: prepared.seeds.len(), ..SearchStats::default() };
        let mut runs = 0;
        runs::run_seeds(&prepared.planner, &prepared.seeds, prepared.jobs, |run| {
            prepared.check_determinism(&run, runs)?;
            runs += 1;
            if stats.warning.is_none() {
                stats.warning = run.report.outcome.oversights.first().map(failure::format_warning);
            }
            let violation = match &run.report.outcome.ending {
                Ending::Passed => return Ok(()),
                Ending::Undecided(_) | Ending::OutOfSteps(_) => {
                    stats.undecided += 1;
                    return Ok(());
                }
                Ending::Violated(violation) => violation,
            };
            match match_violation(violation, property) {
                ViolationMatch::Expected => {
                    is_property_name |= violation.property == property;
                    found.push(run.plan.seed);
                }
                ViolationMatch::OtherReason => {
                    other_reason.get_or_insert(run);
                }
                ViolationMatch::OtherProperty => {
                    return Err(prepared.unexpected_violation(&run, property));
                }
            }
            Ok(())
        })?;
        if found.is_empty() {
            return Err(Failure::violation_not_found(prepared.scenario_name(), property, stats));
        }
        // A name such as `order/strict` can be a separate property rather than a reason code of
        // `order`. In that case a violation of `order` is unexpected.
        match other_reason {
            Some(run) if is_property_name => Err(prepared.unexpected_violation(&run, property)),
            _ => Ok(found),
        }
    }

    fn scenario_source(&self) -> Result<ScenarioSource<'_>, Failure> {
        match &self.source {
            Some(source) => ScenarioSource::parse(source),
            None => Err(Failure::from_message("no scenario: add `.scenario(text or file)`")),
        }
    }

    /// Loads the scenario, applies the overrides and validates the result.
    fn build_planner(&self) -> Result<Planner<'static>, Failure> {
        environment::check_log_filter()?;
        let mut document = self.load_document(&self.scenario_source()?)?;
        for assignment in &self.settings {
            document.set(assignment).map_err(Failure::invalid_scenario)?;
        }
        Planner::new(self.subject, document).map_err(Failure::invalid_scenario)
    }

    /// Validates the scenario and determines which seeds to run.
    fn prepare(self) -> Result<PreparedCheck, Failure> {
        let (planner, source) = (self.build_planner()?, self.scenario_source()?);
        let seed_override = environment::seed_override()?;
        let seeds = seed_override.unwrap_or_else(|| self.seeds.clone());
        if seeds.is_empty() {
            return Err(Failure::from_message("no seeds: add `.seeds(0..500)` or `.seed(7)`"));
        }
        let dir = self.regressions.clone();
        let dir = dir.unwrap_or_else(|| source.base_dir().join("regressions"));
        let name = source.file_stem().or(self.name.clone()).or_else(environment::test_name);
        let name = name.unwrap_or_else(|| self.subject.facts().protocol.to_string());
        Ok(PreparedCheck {
            planner,
            seeds,
            regressions: RegressionFile::new(dir, &name, &self.settings),
            settings: self.settings,
            jobs: environment::job_count()?,
            allowed: self.allowed,
            rerun_every: self.rerun_every,
        })
    }

    fn load_document(&self, source: &ScenarioSource<'_>) -> Result<Document, Failure> {
        let protocol = self.subject.facts().protocol;
        let parse = |name: &str, text: &str| {
            let name = self.name.as_deref().unwrap_or(name);
            Document::parse_in_test(name, text, protocol).map_err(Failure::invalid_scenario)
        };
        match source {
            ScenarioSource::Text(text) => parse("scenario", text),
            ScenarioSource::File(path) => {
                let read = std::fs::read_to_string(environment::manifest_dir().join(path));
                let text =
                    read.map_err(|error| Failure::from_message(format!("{path}: {error}")))?;
                parse(path, &text)
            }
        }
    }
}

/// A scenario given either as inline text or as a file path.
enum ScenarioSource<'a> {
    Text(&'a str),
    File(&'a str),
}

impl<'a> ScenarioSource<'a> {
    fn parse(source: &'a str) -> Result<ScenarioSource<'a>, Failure> {
        if source.contains(['\n', '=']) {
            return Ok(ScenarioSource::Text(source));
        }
        if source.ends_with(".toml") {
            return Ok(ScenarioSource::File(source));
        }
        if source.ends_with(repro::EXTENSION) {
            return Err(Failure::from_message(format!(
                "{source} is not a scenario: for a repro, use `.repro(\"{source}\")` and no seeds"
            )));
        }
        Err(Failure::from_message(format!(
            "`{source}` is neither the text of a scenario nor the path of a .toml file"
        )))
    }

    /// Returns the directory of the scenario file, or the crate root for an inline scenario.
    fn base_dir(&self) -> PathBuf {
        match self {
            ScenarioSource::Text(_) => environment::manifest_dir(),
            ScenarioSource::File(path) => {
                let file = environment::manifest_dir().join(path);
                file.parent().map(Path::to_path_buf).unwrap_or_default()
            }
        }
    }

    /// Returns the scenario's file name without its extension.
    fn file_stem(&self) -> Option<String> {
        match self {
            ScenarioSource::Text(_) => None,
            ScenarioSource::File(path) => {
                Path::new(path).file_stem().map(|stem| stem.to_string_lossy().into_owned())
            }
        }
    }
}

/// How a violation compares with the violation that a test expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ViolationMatch {
    Expected,
    /// The expected property was violated, but with a different reason code.
    OtherReason,
    OtherProperty,
}

/// Compares a violation with an expected property, which may include a reason code
/// (`linearizable/stale-read`).
fn match_violation(violation: &Violation, expected: &str) -> ViolationMatch {
    if violation.property == expected || violation.signature() == expected {
        return ViolationMatch::Expected;
    }
    match expected.strip_prefix(&violation.property) {
        Some(rest) if rest.starts_with('/') => ViolationMatch::OtherReason,
        _ => ViolationMatch::OtherProperty,
    }
}

/// A validated scenario together with the seeds and settings for running it.
struct PreparedCheck {
    planner: Planner<'static>,
    seeds: Vec<u64>,
    settings: Vec<String>,
    regressions: RegressionFile,
    jobs: usize,
    allowed: Vec<String>,
    rerun_every: u32,
}

impl PreparedCheck {
    /// Reruns the plan and compares the two runs if `index` is a multiple of the rerun interval.
    fn check_determinism(&self, run: &FinishedRun, index: u32) -> Result<(), Failure> {
        if self.rerun_every > 0 && index.is_multiple_of(self.rerun_every) {
            runs::check_determinism(self.planner.subject(), run)?;
        }
        Ok(())
    }

    /// Returns an error if the run did not pass or raised a protocol warning that is not allowed.
    fn check_passed(&self, run: &FinishedRun) -> Result<(), Failure> {
        let Err(failure) = verdict::check_holds(run, &self.allowed) else { return Ok(()) };
        let Some(violation) = run.report.outcome.violation() else {
            return Err(self.attach_diagnostics(run, failure));
        };
        let reason = format!("{}: {}", violation.signature(), violation.sentence);
        let saved = self.regressions.save_seed(run.plan.seed, &reason);
        Err(self.attach_diagnostics(run, failure).with_save_status(saved))
    }

    /// Builds the failure, with diagnostics, for a run that violated an unexpected property.
    fn unexpected_violation(&self, run: &FinishedRun, expected: &str) -> Failure {
        self.attach_diagnostics(run, Failure::unexpected_violation(run, expected))
    }

    fn scenario_name(&self) -> &str {
        self.planner.document().name()
    }

    /// Returns the saved regression seeds followed by the remaining seeds. If `SQUALL_SEED` is set,
    /// returns only that seed, because the variable is used to reproduce a failure.
    fn seeds_with_regressions_first(&self) -> Result<Vec<u64>, Failure> {
        if environment::read_var(environment::SEED_VAR).is_some() {
            return Ok(self.seeds.clone());
        }
        let saved = self.regressions.load_seeds()?;
        let others = self.seeds.iter().copied().filter(|seed| !saved.contains(seed));
        Ok(saved.iter().copied().chain(others).collect())
    }

    /// Adds the shrunk run, the failure excerpt and the paths of the saved files to a failure.
    fn attach_diagnostics(&self, run: &FinishedRun, failure: Failure) -> Failure {
        let (subject, origin) = (self.planner.subject(), self.origin(run.plan.seed));
        failure.with_diagnostics(diagnostics::collect_diagnostics(subject, run, origin))
    }

    fn origin(&self, seed: u64) -> Origin {
        Origin {
            scenario: self.scenario_name().to_string(),
            seed: seed.to_string(),
            sets: self.settings.clone(),
            text: self.planner.document().text().to_string(),
        }
    }
}
