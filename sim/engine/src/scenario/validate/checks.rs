//! Validates the `[checks]` and `[measures]` tables.

use super::Check;
use crate::consistency::quiet_begins;
use crate::scenario::bound::{Bound, Unit};
use crate::scenario::error::ScenarioError;
use crate::scenario::facts::{Form, LATENCY};
use crate::scenario::tables::{Bounds, Consistency, Isolation, RoleBounds, is_on};
use crate::scenario::tree::steps;
use crate::units::Span;

/// Maximum number of `progress_within` periods in the calm. Progress is polled twice per period,
/// and polls are not events, so `limits.events` does not bound them.
const PROGRESS_PERIODS_MAX: u64 = 10_000_000;

impl Check<'_> {
    /// Returns the names that `expect` may use: properties, and measures that have bounds.
    pub(super) fn violations(&self) -> Vec<&str> {
        let own = self.facts.properties.iter().filter(|property| property.form != Form::Sometimes);
        let own = own.map(|property| property.name);
        let bounded = self.scenario.measures.iter().filter(|(_, bounds)| !bounds.report);
        own.chain(self.facts.built_in().iter().map(|property| property.name))
            .chain(bounded.map(|(name, _)| name.as_str()))
            .collect()
    }

    pub(super) fn checks(&self) -> Result<(), ScenarioError> {
        let checks = &self.scenario.checks;
        self.consistency()?;
        if let (Some(Isolation::At(_)), None) = (checks.isolation, self.facts.isolation) {
            let message = match self.facts.model {
                "" => format!("{} has no clients, so there is no history to check", self.facts.protocol),
                model => format!("the operations of the model `{model}` are not transactions"),
            };
            return self.wrong(&steps!["checks", "isolation"], message);
        }
        self.properties(Form::Always, checks.always.as_deref().unwrap_or_default())?;
        self.properties(Form::Sometimes, &checks.sometimes)?;
        self.properties(Form::Eventually, checks.eventually.as_deref().unwrap_or_default())?;
        if let Some(within) = checks.progress_within {
            self.progress(within)?;
        }
        if let Some(within) = checks.served_within {
            self.service(within)?;
        }
        self.extension()?;
        checks.roles.iter().try_for_each(|(role, bounds)| self.role(role, bounds))
    }

    /// Checks that the protocol supports the enabled checks that extend the run.
    fn extension(&self) -> Result<(), ScenarioError> {
        let (checks, facts) = (&self.scenario.checks, self.facts);
        let (final_reads, recovery) = (is_on(checks.final_reads), is_on(checks.recovers_within));
        // Shrinking may remove the last client of a plan.
        let no_clients = self.scenario.cluster.clients == 0 && !self.drawn_too;
        let (key, message) = if final_reads && no_clients {
            ("final_reads", "there are no clients to issue the final reads".to_string())
        } else if final_reads && !facts.final_reads {
            let message = format!(
                "the model of {} has no final reads; a model provides them with \
                 `Generate::FINAL_READS` and `Generate::final_reads`",
                facts.protocol
            );
            ("final_reads", message)
        } else if recovery && !facts.recovery {
            let message = "`recovers_within` is for the protocol `programs`; use `progress_within`";
            ("recovers_within", message.to_string())
        } else if recovery && no_clients {
            ("recovers_within", "there are no clients to serve".to_string())
        } else if checks.wait_for_ready == Some(true) && !facts.readiness {
            let message = "`wait_for_ready` is for the protocols `programs` and `maelstrom`";
            ("wait_for_ready", message.to_string())
        } else {
            return Ok(());
        };
        self.wrong(&steps!["checks", key], message)
    }

    /// Checks that `served_within` is shorter than the run and that there are clients to serve.
    fn service(&self, within: Span) -> Result<(), ScenarioError> {
        let at = steps!["checks", "served_within"];
        let duration = self.scenario.scenario.duration;
        if self.scenario.cluster.clients == 0 {
            return self.wrong(&at, "there are no clients to serve");
        }
        // A shrunk plan ends at a safety violation, which may come before this check is due.
        if within >= duration && !self.drawn_too {
            let message = format!("{within} must be shorter than the run ({duration})");
            return self.wrong(&at, message);
        }
        Ok(())
    }

    /// Checks that a role exists and that its bounds are neither missing nor unsatisfiable.
    fn role(&self, role: &str, bounds: &RoleBounds) -> Result<(), ScenarioError> {
        let at = steps!["checks", "roles", role];
        let facts = self.facts;
        if !facts.roles.contains(&role) {
            let message = format!("{} has no role `{role}`", facts.protocol);
            return self.unknown_key(&at, message, role, &facts.roles);
        }
        match (bounds.min, bounds.max) {
            (None, None) => self.wrong_key(&at, format!("`{role}` has neither `min` nor `max`")),
            (Some(min), Some(max)) if min > max => {
                let at = steps!["checks", "roles", role, "min"];
                self.wrong(&at, format!("`min` ({min}) is greater than `max` ({max})"))
            }
            (Some(1..), _) if bounds.lasts == Span::ZERO => {
                let message = "`min` needs `for`: when the run begins no node has a role";
                self.wrong_key(&steps!["checks", "roles", role, "min"], message)
            }
            _ => Ok(()),
        }
    }

    /// Checks that the model supports the requested consistency model and that convergence, if
    /// requested, can be observed.
    fn consistency(&self) -> Result<(), ScenarioError> {
        let at = steps!["checks", "consistency"];
        let known = &self.facts.consistencies;
        let wanted = self.scenario.checks.consistency.or(known.first().copied());
        let Some(wanted) = wanted.filter(|wanted| *wanted != Consistency::None) else {
            return Ok(());
        };
        if !known.contains(&wanted) {
            let message = match self.facts.model {
                "" => format!("{} has no clients, so there is no history to check", self.facts.protocol),
                model => {
                    let wanted = wanted.name();
                    let known: Vec<&str> = known.iter().map(|one| one.name()).collect();
                    let known = known.join(", ");
                    format!("the model `{model}` does not support `{wanted}`; it supports {known}")
                }
            };
            return self.wrong(&at, message);
        }
        match wanted {
            Consistency::Convergent if self.scenario.cluster.clients > 0 && !self.drawn_too => {
                self.convergence()
            }
            _ => Ok(()),
        }
    }

    /// Checks that the run has a calm and that clients only read at the end of it.
    fn convergence(&self) -> Result<(), ScenarioError> {
        let heading = &self.scenario.scenario;
        let phases = &self.scenario.workload.phases;
        let begins = quiet_begins(heading);
        if heading.calm == Span::ZERO {
            let message = "convergence is checked in the calm, but the scenario has no calm";
            return self.wrong(&steps!["scenario", "calm"], message);
        }
        if self.scenario.workload.operations.is_some() {
            let message = "convergence is checked on the reads at the end of the calm; remove `operations` so that clients keep running until then";
            return self.wrong(&steps!["workload", "operations"], message);
        }
        let settled = phases.iter().any(|phase| phase.name == "settled");
        match phases.last().filter(|last| !settled && last.at + last.lasts > begins) {
            Some(last) => {
                let message = format!(
                    "`convergent` requires clients to only read from {begins} on, but `{}` ends later",
                    last.name
                );
                self.wrong(&steps!["workload", "phases", phases.len() - 1, "for"], message)
            }
            None => Ok(()),
        }
    }

    /// Checks that `progress_within` fits in the calm and that there are clients to make progress.
    fn progress(&self, within: Span) -> Result<(), ScenarioError> {
        let at = steps!["checks", "progress_within"];
        let (calm, clients) = (self.scenario.scenario.calm, self.scenario.cluster.clients);
        // A shrunk plan ends at a safety violation, and has no calm in which this check is due.
        if self.drawn_too && calm == Span::ZERO {
            return Ok(());
        }
        if clients == 0 {
            return self.wrong(&at, "there are no clients whose progress could be checked");
        }
        let least = Span::nanos(calm.as_nanos() / PROGRESS_PERIODS_MAX);
        if within < least {
            let message = format!("`progress_within` must be at least {least} in a calm of {calm}");
            return self.wrong(&at, message);
        }
        if within >= calm {
            let message = format!("{within} must be shorter than the calm ({calm})");
            return self.wrong(&at, message);
        }
        match self.scenario.workload.operations {
            Some(operations) if operations < u64::from(clients) => {
                let message = format!(
                    "each of the {clients} clients reserves one operation for the calm, but `operations` is {operations}"
                );
                self.wrong(&steps!["workload", "operations"], message)
            }
            _ => Ok(()),
        }
    }

    fn properties(&self, form: Form, names: &[String]) -> Result<(), ScenarioError> {
        let facts = self.facts;
        let of_form = facts.properties.iter().filter(|property| property.form == form);
        let mut known: Vec<&str> = of_form.map(|property| property.name).collect();
        if form == Form::Sometimes {
            known.extend(&facts.marks);
        }
        for (index, name) in names.iter().enumerate() {
            if known.contains(&name.as_str()) {
                continue;
            }
            let at = steps!["checks", form.name(), index];
            if facts.built_in().iter().any(|property| property.name == name) {
                return self.wrong(&at, format!("`{name}` is always checked and must not be listed"));
            }
            let other = facts.properties.iter().find(|property| property.name == name);
            if let Some(property) = other {
                let right = property.form.name();
                return self.wrong(&at, format!("`{name}` belongs under `{right}`"));
            }
            let what = if form == Form::Sometimes { "property or mark" } else { "property" };
            let message = format!("{} has no {what} `{name}`", facts.protocol);
            return self.unknown(&at, message, name, &known);
        }
        Ok(())
    }

    pub(super) fn measures(&self) -> Result<(), ScenarioError> {
        let facts = self.facts.all_measures();
        let known: Vec<&str> = facts.iter().map(|measure| measure.name).collect();
        for (name, bounds) in &self.scenario.measures {
            let Some(fact) = facts.iter().find(|fact| fact.name == name) else {
                let message = format!("{} has no measure `{name}`", self.facts.protocol);
                return self.unknown_key(&steps!["measures", name], message, name, &known);
            };
            if fact.derived {
                self.one_value(name, bounds)?;
            }
            self.bounds(name, bounds, fact.unit)?;
        }
        Ok(())
    }

    /// Rejects quantile bounds and `by` on a derived measure, which has a single value for the
    /// whole run.
    fn one_value(&self, name: &str, bounds: &Bounds) -> Result<(), ScenarioError> {
        let of_samples = given(bounds).into_iter().map(|(key, _)| key);
        let mut of_samples = of_samples.filter(|key| !["min", "max"].contains(key));
        let by = bounds.by.is_some().then_some("by");
        match of_samples.next().or(by) {
            None => Ok(()),
            Some(key) => {
                let message = format!("`{name}` is a single value, so only `min` and `max` apply");
                self.wrong_key(&steps!["measures", name, key], message)
            }
        }
    }

    fn bounds(&self, name: &str, bounds: &Bounds, unit: Option<Unit>) -> Result<(), ScenarioError> {
        if bounds.by.is_some() && name == LATENCY.name {
            let message = "`latency` is measured by clients, so it cannot be split by node";
            return self.wrong_key(&steps!["measures", name, "by"], message);
        }
        let given = given(bounds);
        let unit = unit.or(given.first().map(|(_, bound)| bound.unit()));
        for (key, bound) in &given {
            if let Some(unit) = unit.filter(|unit| *unit != bound.unit()) {
                let message = format!("`{name}` is measured in {unit}, not `{bound}`");
                return self.wrong(&steps!["measures", name, *key], message);
            }
        }
        if given.is_empty() && !bounds.report {
            let message = format!("`{name}` has no bound; add one, or set `report = true` to only print it");
            return self.wrong_key(&steps!["measures", name], message);
        }
        if let (Some(min), Some(max)) = (bounds.min, bounds.max)
            && min.raw() > max.raw()
        {
            let message = format!("`min` ({min}) is greater than `max` ({max})");
            return self.wrong(&steps!["measures", name, "min"], message);
        }
        if bounds.within.is_some() && bounds.after.is_none() {
            let message = "`within` needs `after`, the phase or fault from whose end it counts";
            return self.wrong_key(&steps!["measures", name, "within"], message);
        }
        let Some(after) = &bounds.after else { return Ok(()) };
        let phases = self.scenario.workload.phases.iter().map(|phase| phase.name.as_str());
        let faults = self.scenario.faults.iter().map(|fault| fault.name.as_str());
        let known: Vec<&str> = phases.chain(faults).collect();
        if !known.contains(&after.as_str()) {
            let message = format!("no phase or fault is called `{after}`");
            return self.unknown(&steps!["measures", name, "after"], message, after, &known);
        }
        Ok(())
    }
}

fn given(bounds: &Bounds) -> Vec<(&'static str, Bound)> {
    let all = [
        ("min", bounds.min),
        ("max", bounds.max),
        ("p50", bounds.p50),
        ("p90", bounds.p90),
        ("p99", bounds.p99),
        ("p99.9", bounds.p999),
    ];
    all.into_iter().filter_map(|(key, bound)| Some((key, bound?))).collect()
}
