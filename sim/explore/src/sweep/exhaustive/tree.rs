//! The tree of runs around one base run. A child is its parent with one more deviation, or with
//! a delay in place of a drop.

use super::choices::{Choice, Choices, Course, Dropped, NODES_MAX, Position};
use super::crashes::{CrashChoices, CrashList, FAULT_NAME};
use super::{Deviation, ExhaustiveOptions};
use crate::exec::executor::confirm_failure;
use crate::sweep::{SweepError, Variant};
use crate::{CrashCounts, Executor, FinishedRun};
use squall_engine::crash_points::CrashSurvey;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::Time;
use squall_engine::plan::Plan;
use squall_engine::run::Ending;
use squall_engine::sim::ChoicePoint;
use squall_engine::subject::RunOptions;
use squall_engine::trace::{Reader, RunState};

/// A run in the tree.
pub(super) struct Node {
    pub(super) run: FinishedRun,
    /// Empty unless the run was recorded.
    pub(super) course: Course,
    pub(super) deviations: u32,
    /// The reason why `[budget]` excludes the run's last deviation, if it does.
    pub(super) excluded: Option<String>,
    dropped: Vec<Dropped>,
    next: Position,
}

/// A base run and the rules for deviating from it.
pub(super) struct Tree {
    pub(super) root: Node,
    rules: Rules,
    /// The protocol's fault points, if `node_deviations` is set.
    fault_points: Option<Vec<&'static str>>,
}

enum Rules {
    All(Choices),
    Crashes(CrashChoices),
}

impl Tree {
    /// Executes a seed's base run. If `bound` is 0, real programs record no crash points.
    pub(super) fn new(
        (variant, seed): (&Variant<'_>, u64),
        (options, bound): (&ExhaustiveOptions, u32),
        executor: &mut Executor<'_>,
    ) -> Result<Tree, SweepError> {
        let refuse = |reason: String| {
            SweepError::Words(format!("{}: an exhaustive search {reason}", variant.called))
        };
        let subject = variant.planner.subject();
        let (has_programs, kinds) =
            (subject.capabilities().external_processes, subject.facts().kinds);
        let mut plan = variant.planner.plan(seed).map_err(SweepError::Scenario)?;
        plan.varied.splice(0..0, variant.cell.iter().cloned());
        subject.enable_change_steps(&mut plan);
        let rules = if has_programs || options.crash_nodes.is_some() {
            Rules::Crashes(CrashChoices::new(&plan, &kinds, options, has_programs).map_err(refuse)?)
        } else {
            Rules::All(all_choices(&plan, &kinds).map_err(refuse)?)
        };
        let survey = if bound > 0 { rules.survey(None) } else { None };
        let (run, course) = execute(executor, plan, true, survey)?;
        let course = course.unwrap_or_default();
        let (dropped, next) = (Vec::new(), Position::default());
        let root = Node { run, course, deviations: 0, excluded: None, dropped, next };
        let fault_points = options.node_deviations.then(|| subject.facts().chances);
        let tree = Tree { root, rules, fault_points };
        let needs_choices = if has_programs { bound > 0 } else { options.crash_nodes.is_none() };
        if needs_choices
            && tree.root.run.report.outcome.ending == Ending::Passed
            && tree.choices_after(&tree.root, 1).is_empty()
        {
            let reason = "needs a message or a disk effect before the calm";
            return Err(refuse(format!("{reason}, but seed {seed} has none")));
        }
        Ok(tree)
    }

    /// Lists the crashes that can be added to `node`, if crashes are the only deviations.
    pub(super) fn crashes_after(&self, node: &Node) -> Option<CrashList> {
        let Rules::Crashes(crashes) = &self.rules else { return None };
        let is_possible = node.excluded.is_none();
        is_possible
            .then(|| crashes.list((&node.run.plan, &node.course), node.next, node.deviations > 0))
    }

    /// Returns the number of operations that the base run begins in the calm.
    pub(super) fn operations_in_calm(&self) -> u64 {
        // Stop at the planned end, to exclude the final reads.
        let end = Time::ZERO + self.root.run.plan.scenario.duration;
        let events = self.root.course.events.iter().take_while(|event| event.at < end);
        let kinds = events.map(|event| event.kind);
        let in_calm = kinds.skip_while(|kind| *kind != EventKind::Calm);
        in_calm.filter(|kind| *kind == EventKind::Invoke).count() as u64
    }

    /// Returns the choices that lead from `node` to a run with at most `bound` deviations.
    pub(super) fn choices_after(&self, node: &Node, bound: u32) -> Vec<Choice> {
        let mut choices = Vec::new();
        // A run whose process died has no course.
        if node.excluded.is_some() || node.course.points.is_empty() {
            return choices;
        }
        let Rules::All(all) = &self.rules else {
            let crashes = if node.deviations < bound { self.crashes_after(node) } else { None };
            return crashes.unwrap_or_default().choices;
        };
        if node.deviations < bound {
            choices = all.list(&node.course, node.next);
            let points = self.fault_points.iter();
            choices.extend(points.flat_map(|it| all.in_nodes(&node.course, node.next, it)));
        }
        for dropped in &node.dropped {
            choices.extend(all.delays(&node.course, *dropped, node.next));
        }
        if node.deviations + 1 < bound {
            choices.extend(all.late_copies(&node.run.plan, &node.course, node.next));
        }
        choices
    }

    /// Runs `parent` with one more choice. The run is recorded if [`Tree::choices_after`] needs it.
    pub(super) fn child(
        &self,
        executor: &mut Executor<'_>,
        parent: &Node,
        choice: &Choice,
        bound: u32,
    ) -> Result<Node, SweepError> {
        let deviations = parent.deviations + choice.weight;
        let mut plan = parent.run.plan.clone();
        let fault_index = plan.faults.len();
        let only_crashes = matches!(self.rules, Rules::Crashes(_));
        let name = unused_fault_name(&plan, only_crashes);
        choice.deviation.clone().apply(&mut plan, &name);
        if let Rules::Crashes(crashes) = &self.rules
            && deviations < bound
        {
            crashes.leave_time_for_recovery(&mut plan, choice.next.at);
        }
        let mut dropped = parent.dropped.clone();
        dropped.retain(|message| message.point != choice.point);
        if choice.is_drop() {
            dropped.push(parent.course.dropped(choice.point));
        }
        let records = deviations < bound || !dropped.is_empty();
        let (run, course) = execute(executor, plan, records, self.rules.survey(Some(choice)))?;

        let mut injections = run.report.outcome.strikes.iter();
        let injection = injections.find(|it| it.number as usize == fault_index);
        let is_message =
            matches!(choice.deviation, Deviation::Message(_) | Deviation::LateMessage { .. });
        let is_same_point = |course: &Course| {
            let point = course.points.get(choice.point);
            point.is_some_and(|point| is_same(point, &parent.course.points[choice.point]))
        };
        // A run whose process died has no events, and is a violation.
        let has_events = run.report.outcome.events > 0;
        let has_deviated = if only_crashes || matches!(choice.deviation, Deviation::Fault(_)) {
            injection.is_some_and(|injection| injection.at == choice.next.at)
        } else {
            (is_message || injection.is_some()) && course.as_ref().is_none_or(is_same_point)
        };
        if has_events && !has_deviated {
            let Plan { name, seed, .. } = &run.plan;
            return Err(SweepError::Words(format!(
                "{name}, seed {seed}: a run differed before its deviation, so the protocol is not \
                 deterministic; `run --check-determinism` finds the first difference"
            )));
        }
        let excluded = injection.and_then(|injection| injection.skipped.clone());
        Ok(Node {
            run,
            course: course.unwrap_or_default(),
            deviations,
            excluded,
            dropped,
            next: choice.next,
        })
    }

    /// Calls `visit` for every run with exactly `level` deviations whose next choice after
    /// `parent` is `choice`. Returns false if `should_stop` ended that early.
    pub(super) fn walk(
        &self,
        walker: &mut Walker<'_, '_>,
        parent: &Node,
        choice: &Choice,
    ) -> Result<bool, SweepError> {
        if (walker.should_stop)() {
            return Ok(false);
        }
        let child = self.child(walker.executor, parent, choice, walker.level)?;
        if child.deviations == walker.level {
            (walker.visit)(&child);
        } else if child.deviations + 1 == walker.level
            && let Some(crashes) = self.crashes_after(&child)
        {
            walker.crash_counts.add(&crashes.counts);
        }
        for next in self.choices_after(&child, walker.level) {
            if !self.walk(walker, &child, &next)? {
                return Ok(false);
            }
        }
        Ok(true)
    }
}

/// The arguments of [`Tree::walk`] that stay the same during a walk.
pub(super) struct Walker<'a, 'e> {
    pub(super) executor: &'a mut Executor<'e>,
    pub(super) level: u32,
    pub(super) should_stop: &'a dyn Fn() -> bool,
    pub(super) visit: &'a mut dyn FnMut(&Node),
    /// The crash points that were found during recoveries from earlier crashes.
    pub(super) crash_counts: CrashCounts,
}

impl Rules {
    fn survey(&self, last: Option<&Choice>) -> Option<CrashSurvey> {
        match self {
            Rules::All(_) => None,
            Rules::Crashes(crashes) => crashes.survey(last),
        }
    }
}

/// Returns the rules for all kinds of deviation, or the reason why `plan` does not allow them.
fn all_choices(plan: &Plan, kinds: &[&str]) -> Result<Choices, String> {
    // `progress_within` postpones each client's last operation to the calm, where the search
    // injects no deviations. The search would appear complete, yet skip those operations.
    if plan.checks.progress_within.is_some() && plan.workload.operations.is_some() {
        let reason = "cannot combine `workload.operations` with `checks.progress_within`, which \
                      keeps each client's last operation for the calm; remove one of them";
        return Err(reason.to_string());
    }
    Choices::new(plan, kinds).ok_or_else(|| format!("needs a cluster of at most {NODES_MAX} nodes"))
}

fn unused_fault_name(plan: &Plan, only_crashes: bool) -> String {
    let numbered = (1..).map(|number| format!("deviation-{number}"));
    let mut names = only_crashes.then(|| FAULT_NAME.to_string()).into_iter().chain(numbered);
    let is_unused = |name: &String| plan.faults.iter().all(|fault| fault.name != *name);
    names.find(is_unused).expect("a plan has finitely many faults")
}

/// Compares two choice points, except for what happened to a message.
fn is_same(left: &ChoicePoint, right: &ChoicePoint) -> bool {
    match (left, right) {
        (ChoicePoint::Datagram(left), ChoicePoint::Datagram(right))
        | (ChoicePoint::Segment(left), ChoicePoint::Segment(right)) => {
            (left.at, left.from, left.to, &left.kind, left.nth)
                == (right.at, right.from, right.to, &right.kind, right.nth)
        }
        _ => left == right,
    }
}

/// Runs a plan, and returns its course if `records` is true.
fn execute(
    executor: &mut Executor<'_>,
    plan: Plan,
    records: bool,
    survey: Option<CrashSurvey>,
) -> Result<(FinishedRun, Option<Course>), SweepError> {
    if !executor.subject().starts_programs() {
        return execute_once(executor, plan, records, survey);
    }
    let handles = executor.handles().clone();
    confirm_failure(&handles, || execute_once(executor, plan.clone(), records, survey.clone()))
}

fn execute_once(
    executor: &mut Executor<'_>,
    plan: Plan,
    records: bool,
    survey: Option<CrashSurvey>,
) -> Result<(FinishedRun, Option<Course>), SweepError> {
    let mut log = EventLog(Vec::new());
    let reader = records.then_some(&mut log as &mut dyn Reader);
    let mut options = RunOptions::default().without_history().with_reader(reader);
    (options.choice_points, options.crash_survey) = (records, survey);
    let result = executor.run_with(plan, options);
    let (run, recording) = result.map_err(|error| SweepError::Words(error.to_string()))?;
    Ok((run, recording.choice_points.map(|points| Course { points, events: log.0 })))
}

struct EventLog(Vec<Event>);

impl Reader for EventLog {
    fn wants_text(&self) -> bool {
        false
    }

    fn wants_logs(&self) -> bool {
        false
    }

    fn event(&mut self, event: &Event, _: &dyn RunState) {
        self.0.push(event.clone());
    }
}
