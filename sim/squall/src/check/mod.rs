//! The test harness, which runs a protocol in a scenario under many seeds.

mod environment;
mod evidence;
mod failure;
mod isolated;
mod regressions;
mod runs;
#[cfg(feature = "proptest")]
pub mod strategies;
mod vacuity;

use failure::{Failure, Unfound};
use regressions::Regressions;
use squall_engine::protocol::Protocol;
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::Document;
use squall_engine::sim::Violation;
use squall_engine::subject::{Of, Planner, Subject};
use squall_explore::Ran;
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
    Check {
        subject: const { &Of::<P>::new() },
        source: None,
        name: None,
        settings: Vec::new(),
        seeds: Vec::new(),
        regressions: None,
        allowed: Vec::new(),
        rerun_every: RERUN_EVERY,
    }
}

/// By default, one in this many seeds is run twice to check determinism.
const RERUN_EVERY: u32 = 32;

/// A builder for a test that runs a protocol in a scenario under many seeds. Created by
/// [`check()`].
///
/// Environment variables can override the seeds. `SQUALL_SEED=7` runs only seed 7, and
/// `SQUALL_SEEDS=0..10000` runs that range after the saved regression seeds. `SQUALL_JOBS=4` runs
/// four seeds in parallel.
#[derive(Clone)]
#[must_use = "nothing runs before `holds`, `finds` or `outcomes`"]
pub struct Check {
    subject: &'static dyn Subject,
    source: Option<String>,
    name: Option<String>,
    settings: Vec<String>,
    seeds: Vec<u64>,
    regressions: Option<PathBuf>,
    allowed: Vec<String>,
    rerun_every: u32,
}

impl Check {
    /// Sets the scenario, either as TOML text (see [`scenario!`](crate::scenario!)) or as the path
    /// of a `.toml` file in this crate.
    ///
    /// The `format` and `protocol` keys are optional. Without `duration`, a run lasts 30s, of which
    /// the last 10s are calm.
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
    pub fn regressions(self, folder: impl Into<PathBuf>) -> Check {
        Check { regressions: Some(folder.into()), ..self }
    }

    /// Allows a protocol warning that would otherwise fail the test: `message-to-nobody`,
    /// `timer-unhandled` or `answers-unheard`. Like `checks.allow`, this method can also waive a
    /// vacuity rule such as `no-faults`.
    pub fn allow(mut self, mistake: &str) -> Check {
        self.allowed.push(mistake.to_string());
        self
    }

    /// Runs one in every `seeds` seeds twice, starting with the first, and fails if the two runs
    /// differ. The default is 32. Use 1 to check every seed and 0 to disable the check.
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
    /// Panics if the name of the current test cannot be determined, as happens with a single test
    /// thread.
    #[track_caller]
    pub fn isolate(self) -> Check {
        Check { subject: isolated::isolated(self.subject), ..self }
    }

    /// The former name of [`Check::allow`].
    #[doc(hidden)]
    pub fn overlook(self, mistake: &str) -> Check {
        self.allow(mistake)
    }

    /// The former name of [`Check::check_determinism_every`].
    #[doc(hidden)]
    pub fn twice_every(self, seeds: u32) -> Check {
        self.check_determinism_every(seeds)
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
        let ready = match self.ready() {
            Ok(ready) => ready,
            Err(failure) => panic!("{failure}"),
        };
        let Ready { planner, seeds, .. } = ready;
        let mut executor = runs::executor(planner.subject());
        seeds.into_iter().map(move |seed| match runs::one(&planner, seed, &mut executor) {
            Ok(ran) => (seed, ran.report.outcome),
            Err(failure) => panic!("{failure}"),
        })
    }

    fn try_holds(self) -> Result<(), Failure> {
        let ready = self.ready()?;
        let seeds = ready.regressions_first()?;
        let mut coverage = vacuity::coverage(&ready.planner, &ready.allowed);
        let mut runs = 0;
        runs::each(&ready.planner, &seeds, ready.jobs, |ran| {
            // If the test has a single seed, exclude the regression seeds so that the vacuity rules
            // still see one seed.
            if ready.seeds.len() > 1 || ready.seeds == [ran.plan.seed] {
                coverage.add(&ran);
            }
            ready.check_determinism(&ran, runs)?;
            runs += 1;
            ready.check_passed(&ran)
        })?;
        let gaps = vacuity::judge(ready.name(), &coverage);
        if gaps.is_empty() {
            // This output is visible with `cargo test -- --nocapture`.
            let never: Vec<String> = coverage.never().iter().map(ToString::to_string).collect();
            if !never.is_empty() {
                println!("{}: never in {} seeds: {}", ready.name(), seeds.len(), never.join(", "));
            }
            return Ok(());
        }
        let first =
            runs::one(&ready.planner, seeds[0], &mut runs::executor(ready.planner.subject()))?;
        let beginning = evidence::beginning(ready.planner.subject(), &first);
        let failure = Failure::vacuous(&first.plan.name, &format!("{} seeds", seeds.len()), &gaps);
        Err(ready.with_evidence(&first, failure.beginning_with(seeds[0], beginning)))
    }

    fn try_finds(self, property: &str) -> Result<Vec<u64>, Failure> {
        let ready = self.ready()?;
        let (mut found, mut other_reason) = (Vec::new(), None);
        let mut is_name = false;
        let mut unfound = Unfound { seeds: ready.seeds.len(), ..Unfound::default() };
        let mut runs = 0;
        runs::each(&ready.planner, &ready.seeds, ready.jobs, |ran| {
            ready.check_determinism(&ran, runs)?;
            runs += 1;
            if unfound.mistake.is_none() {
                unfound.mistake = ran.report.outcome.oversights.first().map(failure::mistake);
            }
            let violation = match &ran.report.outcome.ending {
                Ending::Passed => return Ok(()),
                Ending::Undecided(_) | Ending::OutOfSteps(_) => {
                    unfound.undecided += 1;
                    return Ok(());
                }
                Ending::Violated(violation) => violation,
            };
            match compare(violation, property) {
                Found::Wanted => {
                    is_name |= violation.property == property;
                    found.push(ran.plan.seed);
                }
                Found::OtherReason => {
                    other_reason.get_or_insert(ran);
                }
                Found::OtherProperty => return Err(ready.unexpected(&ran, property)),
            }
            Ok(())
        })?;
        if found.is_empty() {
            return Err(Failure::not_found(ready.name(), property, unfound));
        }
        // A name such as `order/strict` can be a separate property rather than a reason code of
        // `order`. In that case a violation of `order` is unexpected.
        match other_reason {
            Some(ran) if is_name => Err(ready.unexpected(&ran, property)),
            _ => Ok(found),
        }
    }

    fn source(&self) -> Result<Source<'_>, Failure> {
        match &self.source {
            Some(source) => Source::parse(source),
            None => Err(Failure::misused("no scenario: add `.scenario(text or file)`")),
        }
    }

    /// Loads the scenario, applies the overrides and validates the result.
    fn planner(&self) -> Result<Planner<'static>, Failure> {
        let mut document = self.document(&self.source()?)?;
        for assignment in &self.settings {
            document.set(assignment).map_err(Failure::scenario)?;
        }
        Planner::new(self.subject, document).map_err(Failure::scenario)
    }

    /// Validates the scenario and determines which seeds to run.
    fn ready(self) -> Result<Ready, Failure> {
        let (planner, source) = (self.planner()?, self.source()?);
        let wanted = environment::wanted_seeds()?;
        let seeds = wanted.unwrap_or_else(|| self.seeds.clone());
        if seeds.is_empty() {
            return Err(Failure::misused("no seeds: add `.seeds(0..500)` or `.seed(7)`"));
        }
        let folder = self.regressions.clone();
        let folder = folder.unwrap_or_else(|| source.folder().join("regressions"));
        let name = source.name().or(self.name.clone()).or_else(environment::test);
        let name = name.unwrap_or_else(|| self.subject.facts().protocol.to_string());
        Ok(Ready {
            planner,
            seeds,
            regressions: Regressions::new(folder, &name, &self.settings),
            settings: self.settings,
            jobs: environment::jobs()?,
            allowed: self.allowed,
            rerun_every: self.rerun_every,
        })
    }

    fn document(&self, source: &Source<'_>) -> Result<Document, Failure> {
        let protocol = self.subject.facts().protocol;
        let parse = |name: &str, text: &str| {
            let name = self.name.as_deref().unwrap_or(name);
            Document::parse_in_test(name, text, protocol).map_err(Failure::scenario)
        };
        match source {
            Source::Text(text) => parse("scenario", text),
            Source::File(path) => {
                let read = std::fs::read_to_string(environment::manifest().join(path));
                let text = read.map_err(|error| Failure::misused(format!("{path}: {error}")))?;
                parse(path, &text)
            }
        }
    }
}

/// A scenario given either as inline text or as a file path.
enum Source<'a> {
    Text(&'a str),
    File(&'a str),
}

impl<'a> Source<'a> {
    fn parse(source: &'a str) -> Result<Source<'a>, Failure> {
        if source.contains(['\n', '=']) {
            return Ok(Source::Text(source));
        }
        if source.ends_with(".toml") {
            return Ok(Source::File(source));
        }
        Err(Failure::misused(format!(
            "`{source}` is neither the text of a scenario nor the path of a .toml file"
        )))
    }

    /// Returns the directory of the scenario file, or the crate root for an inline scenario.
    fn folder(&self) -> PathBuf {
        match self {
            Source::Text(_) => environment::manifest(),
            Source::File(path) => {
                let file = environment::manifest().join(path);
                file.parent().map(Path::to_path_buf).unwrap_or_default()
            }
        }
    }

    /// Returns the scenario's file name without its extension.
    fn name(&self) -> Option<String> {
        match self {
            Source::Text(_) => None,
            Source::File(path) => {
                Path::new(path).file_stem().map(|stem| stem.to_string_lossy().into_owned())
            }
        }
    }
}

/// How a violation compares with the violation that a test expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Found {
    Wanted,
    /// The expected property was violated, but with a different reason code.
    OtherReason,
    OtherProperty,
}

/// Compares a violation with an expected property, which may include a reason code
/// (`linearizable/stale-read`).
fn compare(violation: &Violation, wanted: &str) -> Found {
    if violation.property == wanted || violation.signature() == wanted {
        return Found::Wanted;
    }
    match wanted.strip_prefix(&violation.property) {
        Some(rest) if rest.starts_with('/') => Found::OtherReason,
        _ => Found::OtherProperty,
    }
}

/// A validated scenario together with the seeds and settings for running it.
struct Ready {
    planner: Planner<'static>,
    seeds: Vec<u64>,
    settings: Vec<String>,
    regressions: Regressions,
    jobs: usize,
    allowed: Vec<String>,
    rerun_every: u32,
}

impl Ready {
    /// Reruns the plan and compares the two runs if `index` is a multiple of the rerun interval.
    fn check_determinism(&self, ran: &Ran, index: u32) -> Result<(), Failure> {
        if self.rerun_every > 0 && index.is_multiple_of(self.rerun_every) {
            runs::check_determinism(self.planner.subject(), ran)?;
        }
        Ok(())
    }

    /// Returns an error if the run did not pass or raised a protocol warning that is not allowed.
    fn check_passed(&self, ran: &Ran) -> Result<(), Failure> {
        match &ran.report.outcome.ending {
            Ending::Passed => {}
            Ending::Undecided(_) | Ending::OutOfSteps(_) => {
                return Err(self.with_evidence(ran, Failure::not_passed(ran)));
            }
            Ending::Violated(violation) => {
                let why = format!("{}: {}", violation.signature(), violation.sentence);
                let saved = self.regressions.save(ran.plan.seed, &why);
                return Err(self.with_evidence(ran, Failure::not_passed(ran)).saved(saved));
            }
        }
        for mistake in &ran.report.outcome.oversights {
            if !self.allowed.contains(&mistake.reason) {
                return Err(self.with_evidence(ran, Failure::likely_mistake(ran, mistake)));
            }
        }
        Ok(())
    }

    /// Builds the failure, with diagnostics, for a run that violated an unexpected property.
    fn unexpected(&self, ran: &Ran, expected: &str) -> Failure {
        self.with_evidence(ran, Failure::unexpected(ran, expected))
    }

    fn name(&self) -> &str {
        self.planner.document().name()
    }

    /// Returns the saved regression seeds followed by the remaining seeds. If `SQUALL_SEED` is set,
    /// returns only that seed, because the variable is used to reproduce a failure.
    fn regressions_first(&self) -> Result<Vec<u64>, Failure> {
        if environment::variable(environment::SEED).is_some() {
            return Ok(self.seeds.clone());
        }
        let saved = self.regressions.seeds()?;
        let others = self.seeds.iter().copied().filter(|seed| !saved.contains(seed));
        Ok(saved.iter().copied().chain(others).collect())
    }

    /// Adds the shrunk run, its story and the paths of its files to a failure.
    fn with_evidence(&self, ran: &Ran, failure: Failure) -> Failure {
        let origin = Origin {
            scenario: self.name().to_string(),
            seed: ran.plan.seed.to_string(),
            sets: self.settings.clone(),
            text: self.planner.document().text().to_string(),
        };
        failure.with(evidence::gather(self.planner.subject(), ran, origin))
    }
}
