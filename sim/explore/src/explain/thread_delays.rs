//! Finds which thread preemptions and stalls are needed to cause a violation in real programs.
//!
//! A run draws thousands of them from a random stream, so they cannot be removed from its plan one
//! by one as faults are. They are recorded, replayed from a list, and the list is then reduced. The
//! plan that is being explained stays as it is.

use super::{Options, Progress};
use crate::Symptom;
use crate::exec::executor::rerun_unwatched;
use crate::shrink::Run;
use serde::Serialize;
use squall_engine::plan::Plan;
use squall_engine::scenario::fault::KindSpec;
use squall_engine::subject::{
    DelayScript, ProgramPlan, RunOptions, RunOutput, Subject, ThreadDelay,
};

/// Maximum number of runs in a search.
const RUNS_MAX: u64 = 400;
/// Maximum number of chunks to split the delays into, and maximum number of delays to report.
const CHUNKS_MAX: usize = 32;

/// The preemptions and stalls that a violation needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct NeededDelays {
    /// The number of delays in the original run.
    pub injected: u64,
    /// The number of delays that were left when the search ended.
    pub remaining: u64,
    /// The remaining delays, as recorded in a run that has only these delays. The list is empty if
    /// too many remain.
    pub delays: Vec<ThreadDelay>,
    /// Whether the violation disappears if any one of the remaining delays is removed.
    pub is_minimal: bool,
    /// The lowest cap on the length of the remaining random stalls at which the run still failed,
    /// in nanoseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shortest_stall_ns: Option<u64>,
}

struct Search<'a, 'b> {
    subject: &'a dyn Subject,
    plan: &'a Plan,
    symptom: Symptom,
    stop: &'a dyn Fn() -> bool,
    run: &'a mut Run<'b>,
    progress: &'a mut Progress<'b>,
    runs: u64,
    /// The shortest list of random delays found so far that still reproduces the symptom.
    best: Vec<ThreadDelay>,
    counts_per_thread: bool,
}

/// Reduces the preemptions and stalls of a failing run to those that its violation needs. Returns
/// `None` if the run has none, if it violates no property, or if time has already run out.
pub fn find_needed_delays<'b>(
    subject: &dyn Subject,
    plan: &Plan,
    options: Options<'_>,
    run: &mut Run<'b>,
    progress: &mut Progress<'b>,
) -> Option<NeededDelays> {
    let stop = options.stop;
    if !subject.capabilities().external_processes || !can_delay_threads(plan) || stop() {
        return None;
    }
    // Check under a watchdog that the plan ends, since the recording runs have none.
    let original = run(plan, None).ok()?;
    original.report.outcome.violation()?;
    let symptom = original.symptom()?;
    let mut search = Search {
        subject,
        plan,
        symptom,
        stop,
        run,
        progress,
        runs: 0,
        best: Vec::new(),
        counts_per_thread: false,
    };
    let all = search.record(&with_script(plan, &DelayScript::default()))?.thread_delays;
    let injected = all.len() as u64;
    if injected == 0 {
        return None;
    }
    search.set_best(all);
    let is_reduced = search.reduce();
    let listed = if search.best.len() <= CHUNKS_MAX { search.list_with_stacks() } else { None };
    let is_minimal = is_reduced && listed.is_some() && !stop();
    Some(NeededDelays {
        shortest_stall_ns: search.find_shortest_stall(),
        injected,
        remaining: listed.as_ref().map_or(search.best.len(), Vec::len) as u64,
        is_minimal,
        delays: listed.unwrap_or_default(),
    })
}

fn can_delay_threads(plan: &Plan) -> bool {
    ProgramPlan(plan).delays_threads()
        || plan.faults.iter().any(|fault| matches!(fault.spec().kind, KindSpec::ThreadStall(_)))
}

fn with_script(plan: &Plan, script: &DelayScript) -> Plan {
    let mut plan = plan.clone();
    ProgramPlan(&mut plan).set_delay_script(script);
    plan
}

impl Search<'_, '_> {
    fn should_stop(&self) -> bool {
        self.runs >= RUNS_MAX || (self.stop)()
    }

    fn plan_with(&self, delays: Vec<ThreadDelay>, has_stacks: bool) -> Plan {
        let mut script = DelayScript::default();
        script.only = Some(delays);
        (script.counts_per_thread, script.has_stacks) = (self.counts_per_thread, has_stacks);
        with_script(self.plan, &script)
    }

    fn set_best(&mut self, delays: Vec<ThreadDelay>) {
        self.best = delays;
        self.best.retain(|delay| delay.fault.is_none());
    }

    /// Reruns a plan that is known to end. Returns `None` if it does not have the symptom.
    fn record(&self, plan: &Plan) -> Option<RunOutput> {
        let output = rerun_unwatched(self.subject, plan, RunOptions::default().without_history())?;
        let symptom = Symptom::from_outcome(&output.report.outcome, None);
        (symptom.as_ref() == Some(&self.symptom)).then_some(output)
    }

    fn still_fails(&mut self, plan: &Plan) -> bool {
        (self.progress)("reducing preemptions and stalls", self.runs.min(RUNS_MAX), RUNS_MAX);
        self.runs += 1;
        (self.run)(plan, None).is_ok_and(|run| run.symptom().as_ref() == Some(&self.symptom))
    }

    /// Shortens the list, and returns true unless the search was cut short.
    ///
    /// Removing a delay shifts the counts that locate later ones. Counting per node suits tasks
    /// that move between threads, such as goroutines, and counting per thread suits threads with
    /// different jobs. The search therefore alternates until neither removes anything.
    fn reduce(&mut self) -> bool {
        if self.best.is_empty() || self.still_fails(&self.plan_with(Vec::new(), false)) {
            self.best.clear();
            return true;
        }
        let mut idle_rounds = 0;
        while idle_rounds < 2 {
            let before = self.best.len();
            self.remove_chunks();
            if self.should_stop() {
                return false;
            }
            if self.best.len() == 1 {
                return true;
            }
            if self.best.len() < before {
                // Record the reduced run to renumber its delays, because the next round switches
                // between counting per node and per thread.
                let plan = self.plan_with(self.best.clone(), false);
                let Some(output) = self.record(&plan) else { return false };
                self.set_best(output.thread_delays);
                idle_rounds = 0;
            } else {
                idle_rounds += 1;
            }
            self.counts_per_thread = !self.counts_per_thread;
        }
        true
    }

    /// Removes ever smaller chunks of the list, but never all of it.
    fn remove_chunks(&mut self) {
        let mut size = self.best.len().div_ceil(2);
        while size > 0 && self.best.len().div_ceil(size) <= CHUNKS_MAX {
            let mut first = 0;
            while first < self.best.len() && !self.should_stop() {
                let mut rest = self.best.clone();
                rest.drain(first..(first + size).min(rest.len()));
                if !rest.is_empty() && self.still_fails(&self.plan_with(rest.clone(), false)) {
                    self.best = rest;
                } else {
                    first += size;
                }
            }
            size /= 2;
        }
    }

    /// Bisects for the lowest cap on stall lengths at which the run still fails, to within 10% or
    /// one microsecond.
    fn find_shortest_stall(&mut self) -> Option<u64> {
        let (mut passing, mut failing) = (0, self.best.iter().filter_map(|it| it.stall_ns).max()?);
        while failing - passing > (failing / 10).max(1_000) {
            if (self.stop)() {
                return None;
            }
            let (limit, mut delays) = (u64::midpoint(passing, failing), self.best.clone());
            for delay in &mut delays {
                delay.stall_ns = delay.stall_ns.map(|nanos| nanos.min(limit));
            }
            if self.still_fails(&self.plan_with(delays, false)) {
                failing = limit;
            } else {
                passing = limit;
            }
        }
        Some(failing)
    }

    /// Returns the delays of the reduced run, including those of the `stall` faults that it needs.
    fn list_with_stacks(&mut self) -> Option<Vec<ThreadDelay>> {
        let RunOutput { report, thread_delays, .. } =
            self.record(&self.plan_with(self.best.clone(), true))?;
        let mut needed = Vec::new();
        for mut delay in thread_delays {
            if let Some(number) = delay.fault {
                let mut plan = self.plan_with(self.best.clone(), false);
                plan.faults.remove(number as usize);
                if !(self.stop)() && self.still_fails(&plan) {
                    continue;
                }
                let injection = report.outcome.strikes.iter().find(|it| it.number == number);
                let end = injection.and_then(|it| it.until).unwrap_or(report.outcome.simulated);
                delay.stall_ns = delay.at.map(|at| end.as_nanos().saturating_sub(at.as_nanos()));
            }
            needed.push(delay);
        }
        Some(needed)
    }
}
