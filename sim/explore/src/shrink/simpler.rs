//! Everything of a plan that is neither a fault, an operation, a participant nor a message:
//! configuration towards defaults, checks towards the one that matters, and the length of the run.

use super::Shrinking;
use serde_json::Value;
use squall_engine::ids::Time;
use squall_engine::monitor::Form;
use squall_engine::plan::Plan;
use squall_engine::scenario::facts::ISOLATION;
use squall_engine::scenario::tables::{Consistency, Isolation, Workload};
use squall_engine::units::Span;

impl Shrinking<'_, '_> {
    /// Ends the run where its violation shows, and judges nothing else.
    pub(super) fn shorten(&mut self) {
        self.what = "duration";
        let Some(violation) = self.violation() else { return };
        let (property, shown) = (violation.property.clone(), violation.at.since(Time::ZERO));
        let mut alone = self.best.clone();
        if Consistency::named(&property).is_none() {
            alone.checks.consistency = Some(Consistency::None);
        }
        if property != ISOLATION.name {
            alone.checks.isolation = Some(Isolation::None);
        }
        let eventually = alone.checks.eventually.take().unwrap_or_default();
        alone.checks.eventually =
            Some(eventually.into_iter().filter(|one| *one == property).collect());
        if !self.take_as_is(alone.clone()) {
            alone.checks.eventually = Some(vec![property.clone()]);
            self.take_as_is(alone);
        }
        // What has to come about at last needs the time that it was given.
        let forms = self.report.outcome.standings.iter();
        let mut own = forms.filter(|standing| standing.name == property);
        if self.is_of_convergence() {
            return;
        }
        if own.any(|standing| standing.form == Form::Eventually) || property == "progress" {
            let heading = &self.best.scenario;
            let storm = heading.duration.saturating_sub(heading.calm);
            for part in [8, 4, 2] {
                let mut candidate = self.best.clone();
                let less = Span::millis(storm.as_nanos() / part / 1_000_000);
                candidate.scenario.duration = less + candidate.scenario.calm;
                end_phases(&mut candidate);
                self.take_as_is(candidate);
            }
            return;
        }
        let whole = Span::millis(shown.as_nanos() / 1_000_000 + 1);
        let mut ended = self.best.clone();
        ended.scenario.duration = whole;
        ended.scenario.calm = Span::ZERO;
        end_phases(&mut ended);
        end_faults(&mut ended);
        ended.checks.progress_within = None;
        if whole < self.best.scenario.duration && self.take_as_is(ended) {
            return;
        }
        for part in [8, 4, 2] {
            self.take_as_is(with_length(&self.best, part, |heading| &mut heading.calm));
        }
        for part in [8, 4, 2] {
            self.take_as_is(with_length(&self.best, part, |heading| &mut heading.duration));
        }
    }

    /// Whether replicas did not come to agree: for that they have the phases at the end of the run.
    fn is_of_convergence(&self) -> bool {
        let judged = self.violation().and_then(|one| Consistency::named(&one.property));
        judged == Some(Consistency::Convergent)
    }

    /// Sets every table and every key of the configuration to what it is by default.
    pub(super) fn default_config(&mut self) {
        self.what = "configuration";
        let parts: [fn(&mut Plan); 10] = [
            |plan| plan.clocks = Default::default(),
            |plan| plan.disk = Default::default(),
            |plan| plan.measures = Default::default(),
            |plan| plan.limits = Default::default(),
            |plan| plan.budget = Default::default(),
            |plan| plan.cluster.spares = 0,
            |plan| plan.cluster.zones = Default::default(),
            |plan| plan.checks.sometimes = Vec::new(),
            |plan| plan.workload.retry = Default::default(),
            |plan| plan.workload.timeout = Workload::default().timeout,
        ];
        for part in parts {
            let mut candidate = self.best.clone();
            part(&mut candidate);
            self.take(candidate);
        }
        if !self.is_of_convergence() {
            let mut candidate = self.best.clone();
            candidate.workload.phases = Vec::new();
            self.take(candidate);
        }
        let defaults = self.subject.default_config();
        let is_expected = self.best.scenario.expect.is_some();
        for key in self.config_keys() {
            // A violation that is expected of a planted bug is to be shown by that bug.
            if is_expected && key == "bug" {
                continue;
            }
            let default = defaults.get(&key).cloned().unwrap_or(Value::Null);
            if self.best.config[&key] != default && !self.take(with_key(&self.best, &key, default))
            {
                self.smaller_number(&key);
            }
        }
    }

    /// Makes all numbers of the configuration small, also those that have their default. Those that
    /// did not help get it back later.
    pub(super) fn smaller_numbers(&mut self) {
        self.what = "configuration";
        self.config_keys().iter().for_each(|key| self.smaller_number(key));
    }

    fn config_keys(&self) -> Vec<String> {
        self.best.config.as_object().iter().flat_map(|config| config.keys().cloned()).collect()
    }

    /// Makes a number of the configuration as small as it can be: what happens every so many
    /// operations then needs fewer of them.
    fn smaller_number(&mut self, key: &str) {
        while let Some(number) = self.best.config.get(key).and_then(Value::as_u64) {
            let smaller = [1, number / 4, number / 2, number.saturating_sub(1)];
            let tried = smaller.into_iter().filter(|less| *less < number && *less > 0);
            if !tried.into_iter().any(|less| self.take(with_key(&self.best, key, less.into()))) {
                return;
            }
        }
    }
}

fn with_key(plan: &Plan, key: &str, value: Value) -> Plan {
    let mut candidate = plan.clone();
    candidate.config[key] = value;
    candidate
}

fn with_length(
    plan: &Plan,
    part: u64,
    of: fn(&mut squall_engine::scenario::tables::Heading) -> &mut Span,
) -> Plan {
    let mut candidate = plan.clone();
    let length = of(&mut candidate.scenario);
    *length = Span::millis(length.as_nanos() / part / 1_000_000);
    end_phases(&mut candidate);
    candidate
}

/// Ends the phases of the workload with the run.
fn end_phases(plan: &mut Plan) {
    let duration = plan.scenario.duration;
    plan.workload.phases.retain(|phase| phase.at < duration);
    for phase in &mut plan.workload.phases {
        phase.lasts = phase.lasts.min(duration.saturating_sub(phase.at));
    }
}

/// Leaves out the faults that would begin after the run, and those that wait for them.
fn end_faults(plan: &mut Plan) {
    let duration = plan.scenario.duration;
    let mut gone: Vec<String> = Vec::new();
    while let Some(index) = plan.faults.iter().position(|fault| {
        fault.at.is_some_and(|at| at.high >= duration)
            || fault.after.as_ref().is_some_and(|name| gone.contains(name))
    }) {
        gone.push(plan.faults.remove(index).name);
    }
}
