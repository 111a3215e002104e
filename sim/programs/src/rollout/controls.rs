//! Makes and runs the variants of a plan with which a rollout's requests are compared.

use super::traffic::{ClientRequest, RouteKey, Series, Traffic};
use crate::config::Config;
use squall::engine::plan::Plan;
use squall::engine::run::Outcome;
use squall::engine::scenario::fault::Fault;
use squall::engine::scenario::tables::{Arrivals, Consistency, TimeLimit};
use squall::engine::subject::PlanError;
use squall::prelude::*;
use squall_config::programs::rollout::is_rollout;
use squall_experiments::without_faults;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How many requests of a route the controls send. An error of 1 in 200 is then missed with a
/// probability of 1 in 22,000.
const REQUESTS: u64 = 2_000;
/// How many requests one control aims at. Some go to other routes, or wait for slow responses.
const REQUESTS_PLANNED: u64 = 3_000;
/// The limits for a route whose rate squall cannot raise enough, such as that of a driver.
const LOADED_RUNS_MAX: u64 = 4;
const LOADED_LENGTH_MAX: Span = Span::secs(600);
/// The calm that is added for the requests to a finished rollout.
const OBSERVATION: Span = Span::secs(20);

/// A further run that a rollout's verdict needs.
pub(crate) struct Control {
    pub(crate) plan: Plan,
    /// The declared operations that get a round of tries at the end, after a new login.
    pub(crate) rounds: Vec<(String, Time)>,
    /// A route of the external client, such as `GET /`, and the pause between its requests.
    pub(crate) external_pace: Option<(String, Span)>,
    /// Whether the runs of other seeds ask for the same control.
    pub(crate) is_shared: bool,
}

pub(crate) type Runner<'a> = &'a dyn Fn(Control) -> Result<Arc<Traffic>, PlanError>;

/// Whether a control has the faults of its run, apart from the rollouts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OtherFaults {
    Kept,
    Removed,
}

pub(super) struct Controls<'a> {
    plan: &'a Plan,
    runner: Runner<'a>,
    rollouts: Vec<Fault>,
    other_faults: Vec<Fault>,
    /// When the other faults began in the run.
    pub(super) fault_starts: Vec<Time>,
}

impl Control {
    fn new(plan: Plan) -> Control {
        Control { plan, rounds: Vec::new(), external_pace: None, is_shared: false }
    }
}

impl<'a> Controls<'a> {
    pub(super) fn new(plan: &'a Plan, outcome: &Outcome, runner: Runner<'a>) -> Controls<'a> {
        let (mut rollouts, mut other_faults): (Vec<_>, Vec<_>) =
            plan.faults.iter().cloned().partition(is_rollout);
        detach(&mut rollouts, outcome);
        detach(&mut other_faults, outcome);
        let injected = outcome.strikes.iter().filter(|fault| {
            outcome.why_not_injected(fault).is_none()
                && !is_rollout(&plan.faults[fault.number as usize])
        });
        let fault_starts = injected.map(|fault| fault.at).collect();
        Controls { plan, runner, rollouts, other_faults, fault_starts }
    }

    fn plan_with(&self, faults: &[Fault], length: Span) -> Plan {
        Plan { faults: faults.to_vec(), ..without_faults(self.plan, length) }
    }

    fn plan_without_rollout(&self, others: OtherFaults, length: Span) -> Plan {
        self.plan_with(if others == OtherFaults::Kept { &self.other_faults } else { &[] }, length)
    }

    pub(super) fn run_without_rollout(&self) -> Result<Arc<Traffic>, PlanError> {
        (self.runner)(Control::new(self.plan_without_rollout(OtherFaults::Kept, Span::ZERO)))
    }

    pub(super) fn run_rollout_alone(&self) -> Result<Arc<Traffic>, PlanError> {
        (self.runner)(Control::new(self.plan_with(&self.rollouts, Span::ZERO)))
    }

    /// Runs only the rollouts, without a rollback, and then tries `operations`.
    pub(super) fn run_new_version(&self, operations: &[String]) -> Result<Arc<Traffic>, PlanError> {
        let mut rollouts = self.rollouts.clone();
        for fault in &mut rollouts {
            fault.edit(&mut |spec| spec.rollout = Some(Default::default()));
        }
        self.run_rounds(&rollouts, operations)
    }

    /// Like [`Controls::run_new_version`], without any rollout.
    pub(super) fn run_old_version(&self, operations: &[String]) -> Result<Arc<Traffic>, PlanError> {
        self.run_rounds(&[], operations)
    }

    fn run_rounds(
        &self,
        faults: &[Fault],
        operations: &[String],
    ) -> Result<Arc<Traffic>, PlanError> {
        let plan = self.plan_with(faults, self.plan.scenario.duration + OBSERVATION);
        let rounds = operations.iter().map(|name| (name.clone(), Time::ZERO)).collect();
        (self.runner)(Control { rounds, ..Control::new(plan) })
    }

    /// Runs controls without the rollout that send many requests of `route`, until they have sent
    /// enough or `is_settled` returns true for one. Returns those that have run.
    pub(super) fn run_loaded(
        &self,
        (route, series): (&RouteKey, &Series),
        others: OtherFaults,
        is_settled: &dyn Fn(&Traffic) -> bool,
    ) -> Result<Vec<Arc<Traffic>>, PlanError> {
        let mut controls = Vec::new();
        let mut length = self.plan.scenario.duration;
        let mut missing = REQUESTS;
        let mut may_hasten = !series.requests.iter().any(ClientRequest::is_rate_limited);
        for index in 0..LOADED_RUNS_MAX {
            let mut control = self.prepare_loaded(series, others, length, index);
            if may_hasten {
                self.hasten(&mut control, route, series);
            }
            let traffic = (self.runner)(control)?;
            let requests = traffic.requests(route);
            let count = requests.iter().filter(|request| !request.is_rate_limited()).count() as u64;
            may_hasten &= count == requests.len() as u64;
            missing = missing.saturating_sub(count);
            let is_last = missing == 0 || count == 0 || is_settled(&traffic);
            controls.push(traffic);
            if is_last {
                break;
            }
            // More time would add only calm, in which the other faults cause no errors.
            if others == OtherFaults::Removed {
                let needed = (length * missing / count * 11 / 10).min(LOADED_LENGTH_MAX);
                length = needed.max(self.plan.scenario.duration);
            }
        }
        Ok(controls)
    }

    /// Returns a control that only sends requests. Without faults, it depends on no seed.
    fn prepare_loaded(
        &self,
        series: &Series,
        others: OtherFaults,
        length: Span,
        index: u64,
    ) -> Control {
        let is_shared = others == OtherFaults::Removed;
        let mut plan = self.plan_without_rollout(others, length);
        plan.seed = if is_shared { index } else { plan.seed.wrapping_add(index) };
        (plan.network_seed, plan.reseed, plan.operations) = (None, None, None);
        plan.workload.mix = self.favour(&series.operations);
        plan.workload.phases.clear();
        plan.workload.operations = Some(REQUESTS_PLANNED);
        plan.varied.clear();
        plan.measures.clear();
        if plan.cluster.clients > 0 {
            plan.checks.consistency = Some(Consistency::None);
            plan.checks.final_reads = Some(TimeLimit::Off);
        }
        Control { is_shared, ..Control::new(plan) }
    }

    /// Returns a mix in which `operations` have at least three quarters of the weight.
    fn favour(&self, operations: &[String]) -> BTreeMap<String, u32> {
        let mut mix = self.plan.workload.mix.clone();
        let config = Config::of_plan(self.plan).unwrap_or_default();
        let is_varied = self.plan.varied.iter().any(|(key, _)| key == "workload.mix");
        if !config.operations.is_empty() && (is_varied || mix.is_empty()) {
            let drawn = config.operations.keys().filter(|name| !config.is_session_step(name));
            mix = drawn.map(|name| (name.clone(), 1)).collect();
        }
        let total = mix.values().copied().fold(0, u32::saturating_add);
        for name in operations.iter().filter(|name| !config.is_session_step(name)) {
            mix.insert(name.clone(), total.saturating_mul(3));
        }
        mix
    }

    /// Shortens the pauses of the route's senders, so that its requests fit into the run.
    fn hasten(&self, control: &mut Control, route: &RouteKey, series: &Series) {
        let pause = self.plan.scenario.duration / REQUESTS_PLANNED;
        let workload = &mut control.plan.workload;
        if series.is_external {
            control.external_pace = Some((route.line.clone(), pause));
        } else if self.plan.cluster.clients > 0 && workload.arrivals == Arrivals::Closed {
            let pause = pause * u64::from(self.plan.cluster.clients);
            workload.pace = Some(SpanRange::new(pause / 2, pause));
        }
    }
}

/// Gives each fault that follows one outside `faults` the time at which it began in the run.
fn detach(faults: &mut [Fault], outcome: &Outcome) {
    let names = Vec::from_iter(faults.iter().map(|fault| fault.name.clone()));
    for fault in faults {
        if fault.after.as_ref().is_some_and(|earlier| !names.contains(earlier)) {
            let injection = outcome.strikes.iter().find(|other| other.fault == fault.name);
            let start = injection.map_or(outcome.simulated, |injection| injection.at);
            fault.at = Some(SpanRange::exactly(start.since(Time::ZERO)));
            (fault.after, fault.delay) = (None, None);
        }
    }
}
