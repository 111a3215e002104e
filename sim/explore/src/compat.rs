//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::exec::panics::CaughtPanic;
use crate::exec::watchdog::{HangReport, Watchdog};
use crate::results::causal_history::{CausalHistoryReader, Step};
use crate::results::story::{Story, StoryBuilder};
use crate::shrink::Size;
use crate::store::repro::{DigestRecorder, DigestTrail, Divergence, Origin, Repro, ReproError};
use crate::store::trace_file::{TraceError, TraceFile};
use crate::sweep::{
    Finding, Findings, KnownFailures, OutputDir, OutputDirError, Progress, RecoveredSweep,
    RunSpace, Sample, Strategy, StrategyKind, Sweep, Variant,
};
use crate::{Coverage, FinishedRun, MissingCoverage, RunVerdict, Symptom, Tally};
use squall_engine::handler_tracker::HandlerTracker;
use squall_engine::ids::{EventId, NodeId, Time};
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::ScenarioError;
use squall_engine::sim::Violation;
use squall_engine::subject::Report;
use std::path::PathBuf;
use std::rc::Rc;
use std::time::Duration;

pub(crate) mod root {
    pub use crate::exec::watchdog as watch;
    pub use crate::results::{causal_history as past, verdict as judgement};
    #[doc(hidden)]
    pub use crate::{
        FinishedRun as Ran, MissingCoverage as Missing, RunVerdict as Judgement, WorkerPool as Crew,
    };
}

pub(crate) mod campaign {
    #[doc(hidden)]
    pub use crate::campaign::{
        CampaignConfig as Search, CampaignResults as Measured, HitCounts as Hits,
        measure_strategy as measure, median_first_hit as median, wilson_interval as wilson,
    };
}

pub(crate) mod coverage {
    #[doc(hidden)]
    pub use crate::results::coverage::{CoverageCount as Seen, MissingCoverage as Missing};
}

pub(crate) mod explain {
    #[doc(hidden)]
    pub use crate::explain::{
        EventLine as Line, FailureRateJump as Jump, FailureRateSample as Moment,
        NearestPassingRun as Nearest, RemovalResult as Without,
    };
}

pub(crate) mod files {
    #[doc(hidden)]
    pub use crate::store::files::{
        format_read_error as cannot_read, format_write_error as cannot_write,
    };
}

pub(crate) mod fingerprint {
    #[doc(hidden)]
    pub use crate::results::fingerprint::compute_fingerprint as fingerprint;
}

pub(crate) mod isolated {
    #[doc(hidden)]
    pub use crate::exec::isolated::{
        RunReply as Answer, RunRequest as Asked, handle_request as answered,
    };
}

pub(crate) mod verdict {
    #[doc(hidden)]
    pub use crate::results::verdict::{RunVerdict as Judgement, ending_name as ending_word};
}

pub(crate) mod panics {
    #[doc(hidden)]
    pub use crate::exec::panics::{
        CaughtPanic as Panicked, catch_panic as caught, catch_silently as quietly,
        payload_message as words,
    };
}

pub(crate) mod causal_history {
    #[doc(hidden)]
    pub use crate::results::causal_history::{
        CausalHistoryReader as PastReader, ViewChange as Change,
    };
}

pub(crate) mod repro {
    #[doc(hidden)]
    pub use crate::store::repro::{
        DigestRecorder as TrailReader, DigestTrail as Trail, Divergence as Parting,
    };
}

pub(crate) mod seeds {
    #[doc(hidden)]
    pub use crate::seeds::{parse_range as range, parse_seed as seed};
}

pub(crate) mod shrink {
    #[doc(hidden)]
    pub use crate::shrink::{ShrinkLimits as Effort, ShrinkResult as Shrunk, StopReason as Ended};
}

pub(crate) mod story {
    #[doc(hidden)]
    pub use crate::results::story::{
        FirstEvents as Beginning, StoryBuilder as Teller, format_event_location as place,
    };
}

pub(crate) mod sweep {
    #[doc(hidden)]
    pub use crate::sweep::{
        CrashPointResult as Point, EARLIER_SUFFIX as EARLIER, FailureGroup as Kept,
        KnownFailures as Known, OutputDir as Folder, OutputDirError as FolderError,
        RecoveredSweep as Leftovers, RunFeedback as Lesson, RunSpace as Space,
        ShrinkOptions as Shrinker, ShrinkSummary as Smaller, SplitGroups as Divided,
        StoredSweep as Remains, StrategyKind as Kind, SweepEnvironment as Outside,
        SweepParams as Swept, SweepStatus as State, Variant as Lane, VariantSummary as LaneSummary,
        read_output_dir as read_folder, shrink_and_split as divide,
    };
}

pub(crate) mod symptom {
    #[doc(hidden)]
    pub use crate::results::symptom::strip_line_and_column as lasting;
}

pub(crate) mod text {
    #[doc(hidden)]
    pub use crate::text::{
        to_single_line as one_line, truncate_end as cut, truncate_middle as shortened,
        wrap_list as wrapped_list, wrap_words as wrapped,
    };
}

pub(crate) mod watchdog {
    #[doc(hidden)]
    pub use crate::exec::watchdog::{DEFAULT_TIMEOUT as PATIENCE, HangReport as Stuck};
}

pub(crate) mod what_if {
    #[doc(hidden)]
    pub use crate::what_if::{
        ModifiedPlan as Changed, crash_after_event as crash, drop_or_delay_message as message,
        reseed_after_event as anew,
    };
}

pub(crate) mod worker {
    #[doc(hidden)]
    pub use crate::exec::worker::{
        WorkerFailure as Lost, call_worker as ask, exit_on_hang_watchdog as watchdog,
        format_response as answer, read_request as asked,
    };
}

impl CaughtPanic {
    #[doc(hidden)]
    #[must_use]
    pub fn is_of_squall(&self) -> bool {
        self.is_internal()
    }
}

impl CausalHistoryReader {
    #[doc(hidden)]
    #[must_use]
    pub fn arrival(&self, sent: EventId, from: NodeId, to: NodeId) -> Option<EventId> {
        self.find_delivery(sent, from, to)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn line(&self, event: EventId) -> Option<(Time, String)> {
        self.event_line(event)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn past(&self, violation: &Violation) -> Vec<Step> {
        self.causal_history(violation)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn past_with(&self, violation: &Violation, events: &[EventId]) -> Vec<Step> {
        self.causal_history_with(violation, events)
    }
}

impl Coverage {
    #[doc(hidden)]
    pub fn add(&mut self, ran: &FinishedRun) {
        self.add_run(ran);
    }

    #[doc(hidden)]
    #[must_use]
    pub fn never(&self) -> Vec<MissingCoverage> {
        self.uncovered()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn vacuous(&self) -> Vec<MissingCoverage> {
        self.uncovered_required()
    }
}

impl DigestRecorder {
    #[doc(hidden)]
    #[must_use]
    pub fn parting(&self, trail: &DigestTrail) -> Option<Divergence> {
        self.find_divergence(trail)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn trail(&self) -> DigestTrail {
        self.to_trail()
    }
}

impl Finding {
    #[doc(hidden)]
    #[must_use]
    pub fn is_news(&self) -> bool {
        self.is_new_failure()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn of(scenario: &str, ran: &FinishedRun) -> Option<Finding> {
        Self::from_run(scenario, ran)
    }
}

impl Findings {
    #[doc(hidden)]
    #[must_use]
    pub fn beside(known: KnownFailures) -> Findings {
        Self::with_baseline(known)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn news(&self) -> u64 {
        self.new_failure_count()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn ranked(&self) -> Vec<Finding> {
        self.sorted_by_severity()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn sampled(&self) -> Vec<(Finding, Vec<Sample>)> {
        self.groups_with_samples()
    }
}

impl FinishedRun {
    #[doc(hidden)]
    #[must_use]
    pub fn broken_off(plan: Plan, property: &str, reason: &str, sentence: String) -> FinishedRun {
        Self::aborted(plan, property, reason, sentence)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn lost(plan: Plan, ending: Ending) -> FinishedRun {
        Self::from_ending(plan, ending)
    }
}

impl MissingCoverage {
    #[doc(hidden)]
    #[must_use]
    pub fn sentence(&self) -> String {
        self.message()
    }
}

impl OutputDir {
    #[doc(hidden)]
    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.first_write_error()
    }

    #[doc(hidden)]
    pub fn leftovers(&self) -> Result<RecoveredSweep, OutputDirError> {
        self.recover()
    }

    #[doc(hidden)]
    pub fn note(&self, written: Result<(), OutputDirError>) {
        self.record_error(written);
    }

    #[doc(hidden)]
    #[must_use]
    pub fn place(&self, name: &str) -> PathBuf {
        self.file_path(name)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn seed_place(&self, thread: usize) -> PathBuf {
        self.seed_file_path(thread)
    }
}

impl Progress {
    #[doc(hidden)]
    #[must_use]
    pub fn before(sweep: &Sweep<'_>) -> Progress {
        Self::initial(sweep)
    }
}

impl Repro {
    #[doc(hidden)]
    #[must_use]
    pub fn noted(plan: Plan, origin: Origin, signature: &str, sentence: &str) -> Repro {
        Self::from_violation(plan, origin, signature, sentence)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn text(&self) -> String {
        self.to_json()
    }
}

impl ReproError {
    #[doc(hidden)]
    #[must_use]
    pub fn in_file(&self, file: &str) -> String {
        self.format_with_file(file)
    }
}

impl RunSpace {
    #[doc(hidden)]
    #[must_use]
    pub fn runs(&self) -> u64 {
        self.run_count()
    }
}

impl RunVerdict {
    #[doc(hidden)]
    #[must_use]
    pub fn is_bad(self) -> bool {
        self.is_failure()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn of(outcome: &Outcome, plan: &Plan) -> RunVerdict {
        Self::from_outcome(outcome, plan)
    }
}

impl Size {
    #[doc(hidden)]
    #[must_use]
    pub fn of(plan: &Plan, report: &Report) -> Size {
        Self::from_run(plan, report)
    }
}

impl Step {
    #[doc(hidden)]
    #[must_use]
    pub fn sentence(&self) -> String {
        self.describe()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn tells(&self, other: &Step) -> bool {
        self.implies_crash(other)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn word(&self) -> &str {
        self.first_word()
    }
}

impl StoryBuilder {
    #[doc(hidden)]
    #[must_use]
    pub fn story(self, first: &Report, second: &Report) -> Story {
        self.build(first, second)
    }
}

impl StrategyKind {
    #[doc(hidden)]
    #[must_use]
    pub fn learns(self) -> bool {
        self.uses_feedback()
    }

    #[doc(hidden)]
    pub fn strategy<'a>(
        self,
        lanes: &[Variant<'a>],
    ) -> Result<Box<dyn Strategy + 'a>, ScenarioError> {
        self.build_strategy(lanes)
    }
}

impl Symptom {
    #[doc(hidden)]
    #[must_use]
    pub fn of(ending: &Ending, panicked_at: Option<&str>) -> Option<Symptom> {
        Self::from_ending(ending, panicked_at)
    }
}

impl Tally {
    #[doc(hidden)]
    #[must_use]
    pub fn not_come(&self) -> bool {
        self.lacks_expected_violation()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn vacuous(&self) -> Vec<MissingCoverage> {
        self.unmet_requirements()
    }
}

impl TraceFile {
    #[doc(hidden)]
    pub fn begin(path: &str, plan: &Plan, kinds: &[&str]) -> Result<TraceFile, TraceError> {
        Self::create(path, plan, kinds)
    }
}

impl Watchdog {
    #[doc(hidden)]
    pub fn begin(&mut self, run: &str, nodes: Vec<String>) -> Rc<dyn HandlerTracker> {
        self.begin_run(run, nodes)
    }

    #[doc(hidden)]
    pub fn end(&mut self) {
        self.end_run();
    }

    #[doc(hidden)]
    #[must_use]
    pub fn keeping(self, path: PathBuf) -> Watchdog {
        self.with_seed_file(path)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn of_worker(patience: Duration, stuck: impl Fn(HangReport) + Send + 'static) -> Watchdog {
        Self::for_worker(patience, stuck)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn patience(&self) -> Duration {
        self.timeout()
    }
}

#[doc(hidden)]
pub fn execute(
    subject: &dyn squall_engine::subject::Subject,
    plan: Plan,
    reader: Option<&mut dyn squall_engine::trace::Reader>,
    clock: &dyn Fn() -> Duration,
    watchdog: &mut Watchdog,
) -> Result<FinishedRun, squall_engine::subject::PlanError> {
    let mut executor = crate::Executor::new(subject, clock, watchdog);
    if reader.is_some() {
        executor.run(plan, reader)
    } else {
        executor.run_without_history(plan, None)
    }
}

impl crate::fingerprint::Fingerprint {
    #[doc(hidden)]
    #[must_use]
    pub fn of(violation: &Violation, steps: &[Step]) -> Self {
        crate::fingerprint::legacy::hash_steps(violation, steps)
    }
}
