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
use squall_check::alias;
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
    alias! { fn is_of_squall = is_internal(self: &Self) -> bool }
}

impl CausalHistoryReader {
    alias! {
        fn arrival = find_delivery(
            self: &Self, sent: EventId, from: NodeId, to: NodeId
        ) -> Option<EventId>
    }
    alias! { fn line = event_line(self: &Self, event: EventId) -> Option<(Time, String)> }
    alias! { fn past = causal_history(self: &Self, violation: &Violation) -> Vec<Step> }
    alias! {
        fn past_with = causal_history_with(
            self: &Self, violation: &Violation, events: &[EventId]
        ) -> Vec<Step>
    }
}

impl Coverage {
    alias! { fn add = add_run(self: &mut Self, ran: &FinishedRun) }
    alias! { fn never = uncovered(self: &Self) -> Vec<MissingCoverage> }
    alias! { fn vacuous = uncovered_required(self: &Self) -> Vec<MissingCoverage> }
}

impl DigestRecorder {
    alias! { fn parting = find_divergence(self: &Self, trail: &DigestTrail) -> Option<Divergence> }
    alias! { fn trail = to_trail(self: &Self) -> DigestTrail }
}

impl Finding {
    alias! { fn is_news = is_new_failure(self: &Self) -> bool }
    alias! { fn of = from_run(scenario: &str, ran: &FinishedRun) -> Option<Finding> }
}

impl Findings {
    alias! { fn beside = with_baseline(known: KnownFailures) -> Findings }
    alias! { fn news = new_failure_count(self: &Self) -> u64 }
    alias! { fn ranked = sorted_by_severity(self: &Self) -> Vec<Finding> }
    alias! { fn sampled = groups_with_samples(self: &Self) -> Vec<(Finding, Vec<Sample>)> }
}

impl FinishedRun {
    alias! {
        fn broken_off = aborted(
            plan: Plan, property: &str, reason: &str, sentence: String
        ) -> FinishedRun
    }
    alias! { fn lost = from_ending(plan: Plan, ending: Ending) -> FinishedRun }
}

impl MissingCoverage {
    alias! { fn sentence = message(self: &Self) -> String }
}

impl OutputDir {
    alias! { fn failure = first_write_error(self: &Self) -> Option<String> }
    alias! { fn leftovers = recover(self: &Self) -> Result<RecoveredSweep, OutputDirError> }
    alias! { fn note = record_error(self: &Self, written: Result<(), OutputDirError>) }
    alias! { fn place = file_path(self: &Self, name: &str) -> PathBuf }
    alias! { fn seed_place = seed_file_path(self: &Self, thread: usize) -> PathBuf }
}

impl Progress {
    alias! { fn before = initial(sweep: &Sweep<'_>) -> Progress }
}

impl Repro {
    alias! {
        fn noted = from_violation(
            plan: Plan, origin: Origin, signature: &str, sentence: &str
        ) -> Repro
    }
    alias! { fn text = to_json(self: &Self) -> String }
}

impl ReproError {
    alias! { fn in_file = format_with_file(self: &Self, file: &str) -> String }
}

impl RunSpace {
    alias! { fn runs = run_count(self: &Self) -> u64 }
}

impl RunVerdict {
    alias! { fn is_bad = is_failure(self: Self) -> bool }
    alias! { fn of = from_outcome(outcome: &Outcome, plan: &Plan) -> RunVerdict }
}

impl Size {
    alias! { fn of = from_run(plan: &Plan, report: &Report) -> Size }
}

impl Step {
    alias! { fn sentence = describe(self: &Self) -> String }
    alias! { fn tells = implies_crash(self: &Self, other: &Step) -> bool }
    alias! { fn word = first_word(self: &Self) -> &str }
}

impl StoryBuilder {
    alias! { fn story = build(self: Self, first: &Report, second: &Report) -> Story }
}

impl StrategyKind {
    alias! { fn learns = uses_feedback(self: Self) -> bool }

    #[doc(hidden)]
    pub fn strategy<'a>(
        self,
        lanes: &[Variant<'a>],
    ) -> Result<Box<dyn Strategy + 'a>, ScenarioError> {
        self.build_strategy(lanes)
    }
}

impl Symptom {
    alias! { fn of = from_ending(ending: &Ending, panicked_at: Option<&str>) -> Option<Symptom> }
}

impl Tally {
    alias! { fn not_come = lacks_expected_violation(self: &Self) -> bool }
    alias! { fn vacuous = unmet_requirements(self: &Self) -> Vec<MissingCoverage> }
}

impl TraceFile {
    alias! {
        fn begin = create(path: &str, plan: &Plan, kinds: &[&str]) -> Result<TraceFile, TraceError>
    }
}

impl Watchdog {
    alias! {
        fn begin = begin_run(
            self: &mut Self, run: &str, nodes: Vec<String>
        ) -> Rc<dyn HandlerTracker>
    }
    alias! { fn end = end_run(self: &mut Self) }
    alias! { fn keeping = with_seed_file(self: Self, path: PathBuf) -> Watchdog }
    alias! {
        fn of_worker = for_worker(
            patience: Duration, stuck: impl Fn(HangReport) + Send + 'static
        ) -> Watchdog
    }
    alias! { fn patience = timeout(self: &Self) -> Duration }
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
