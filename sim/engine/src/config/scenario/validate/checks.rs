//! Validates the `[checks]` and `[measures]` tables.

use super::Validator;
use crate::base::units::Span;
use crate::config::consistency::read_only_start;
use crate::config::scenario::bound::{Bound, Unit};
use crate::config::scenario::error::ScenarioError;
use crate::config::scenario::protocol_info::{LATENCY, PropertyKind};
use crate::config::scenario::tables::{
    Bounds, Consistency, Denial, Isolation, RoleBounds, is_enabled,
};
use crate::config::scenario::tree::steps;

/// Maximum number of `progress_within` periods in the fault-free final phase. Progress is polled
/// twice per period. Polls are not events, so `limits.events` does not bound them.
const PROGRESS_PERIODS_MAX: u64 = 10_000_000;

impl Validator<'_> {
    /// Returns the names that `expect` may use: properties, and metrics that have bounds.
    pub(super) fn names_allowed_in_expect(&self) -> Vec<&str> {
        let own =
            self.info.properties.iter().filter(|property| property.form != PropertyKind::Sometimes);
        let own = own.map(|property| property.name);
        let bounded = self.scenario.measures.iter().filter(|(_, bounds)| !bounds.report);
        own.chain(self.info.built_in_properties().iter().map(|property| property.name))
            .chain(bounded.map(|(name, _)| name.as_str()))
            .collect()
    }

    pub(super) fn validate_checks(&self) -> Result<(), ScenarioError> {
        let checks = &self.scenario.checks;
        self.validate_consistency()?;
        if let (Some(Isolation::At(_)), None) = (checks.isolation, self.info.isolation) {
            let message = match self.info.model {
                "" => format!(
                    "{} has no clients, so there is no history to check",
                    self.info.protocol
                ),
                model => format!("the operations of the model `{model}` are not transactions"),
            };
            return self.value_error(&steps!["checks", "isolation"], message);
        }
        self.validate_property_names(
            PropertyKind::Always,
            checks.always.as_deref().unwrap_or_default(),
        )?;
        self.validate_property_names(PropertyKind::Sometimes, &checks.sometimes)?;
        self.validate_property_names(
            PropertyKind::Eventually,
            checks.eventually.as_deref().unwrap_or_default(),
        )?;
        if let Some(within) = checks.progress_within {
            self.validate_progress_within(within)?;
        }
        if let Some(within) = checks.served_within {
            self.validate_served_within(within)?;
        }
        self.validate_run_extension()?;
        self.validate_deny()?;
        checks.role_bounds().try_for_each(|(role, bounds)| self.validate_role_bounds(role, bounds))
    }

    /// Checks that no warning code is both allowed and denied. Plans are exempt, because a search
    /// strategy may add codes to `allow`.
    fn validate_deny(&self) -> Result<(), ScenarioError> {
        let checks = &self.scenario.checks;
        for (index, denial) in checks.deny().into_iter().enumerate() {
            if let Denial::Code(code) = denial
                && checks.allows(code.name())
                && !self.is_plan
            {
                let message = format!("`{}` is denied, but `checks.allow` allows it", code.name());
                return self.value_error(&steps!["checks", "deny", index], message);
            }
        }
        Ok(())
    }

    /// Checks that the protocol supports the enabled checks that extend the run.
    fn validate_run_extension(&self) -> Result<(), ScenarioError> {
        let (checks, info) = (&self.scenario.checks, self.info);
        let (final_reads, recovery) =
            (is_enabled(checks.final_reads), is_enabled(checks.recovers_within));
        // Shrinking may remove the last client of a plan.
        let no_clients = self.scenario.cluster.clients == 0 && !self.is_plan;
        let (key, message) = if final_reads && no_clients {
            ("final_reads", "there are no clients to issue the final reads".to_string())
        } else if final_reads && !info.final_reads {
            let message = format!(
                "the model of {} has no final reads; a model provides them with \
                 `Generate::FINAL_READS` and `Generate::final_reads`",
                info.protocol
            );
            ("final_reads", message)
        } else if recovery && !info.recovery {
            let message = "`recovers_within` is for the protocol `programs`; use `progress_within`";
            ("recovers_within", message.to_string())
        } else if !info.recovery && !checks.requests().is_empty() {
            ("requests", "`requests` is for the protocol `programs`".to_string())
        } else if !info.recovery && checks.rollout_failures().is_some() {
            ("rollout_failures", "`rollout_failures` is for the protocol `programs`".to_string())
        } else if checks.responds_within().is_some() && !info.recovery {
            let message = "`responds_within` is for the protocol `programs`; use `progress_within`";
            ("responds_within", message.to_string())
        } else if !checks.allowed_assertions().is_empty() && !info.readiness {
            let message = "`allow_assertions` is for the protocols `programs` and `maelstrom`";
            ("allow_assertions", message.to_string())
        } else if checks.wait_for_ready == Some(true) && !info.readiness {
            let message = "`wait_for_ready` is for the protocols `programs` and `maelstrom`";
            ("wait_for_ready", message.to_string())
        } else {
            return Ok(());
        };
        self.value_error(&steps!["checks", key], message)
    }

    /// Checks that `served_within` is shorter than the run and that there are clients to serve.
    fn validate_served_within(&self, within: Span) -> Result<(), ScenarioError> {
        let at = steps!["checks", "served_within"];
        let duration = self.scenario.scenario.duration;
        if self.scenario.cluster.clients == 0 {
            return self.value_error(&at, "there are no clients to serve");
        }
        // A shrunk plan ends at a safety violation, which may come before this check is due.
        if within >= duration && !self.is_plan {
            let message = format!("{within} must be shorter than the run ({duration})");
            return self.value_error(&at, message);
        }
        Ok(())
    }

    /// Checks that a role exists, that it has at least one bound, and that its bounds can be
    /// satisfied.
    fn validate_role_bounds(
        &self,
        role_name: &str,
        bounds: &RoleBounds,
    ) -> Result<(), ScenarioError> {
        let at = steps!["checks", "roles", role_name];
        let info = self.info;
        if !info.roles.contains(&role_name) {
            let message = format!("{} has no role `{role_name}`", info.protocol);
            return self.unknown_key_error(&at, message, role_name, &info.roles);
        }
        match (bounds.min, bounds.max) {
            (None, None) => {
                self.key_error(&at, format!("`{role_name}` has neither `min` nor `max`"))
            }
            (Some(min), Some(max)) if min > max => {
                let at = steps!["checks", "roles", role_name, "min"];
                self.value_error(&at, format!("`min` ({min}) is greater than `max` ({max})"))
            }
            (Some(1..), _) if bounds.lasts == Span::ZERO => {
                let message = "`min` needs `for`: when the run begins no node has a role";
                self.key_error(&steps!["checks", "roles", role_name, "min"], message)
            }
            _ => Ok(()),
        }
    }

    /// Checks that the model supports the requested consistency model. If convergence is requested,
    /// also checks that it can be observed.
    fn validate_consistency(&self) -> Result<(), ScenarioError> {
        let at = steps!["checks", "consistency"];
        let known = &self.info.consistencies;
        let requested = self.scenario.checks.consistency.or(known.first().copied());
        let Some(requested) = requested.filter(|requested| *requested != Consistency::None) else {
            return Ok(());
        };
        if !known.contains(&requested) {
            let message = match self.info.model {
                "" => format!(
                    "{} has no clients, so there is no history to check",
                    self.info.protocol
                ),
                model => {
                    let requested = requested.name();
                    let known: Vec<&str> =
                        known.iter().map(|consistency| consistency.name()).collect();
                    let known = known.join(", ");
                    format!(
                        "the model `{model}` does not support `{requested}`; it supports {known}"
                    )
                }
            };
            return self.value_error(&at, message);
        }
        match requested {
            Consistency::Convergent if self.scenario.cluster.clients > 0 && !self.is_plan => {
                self.validate_convergence()
            }
            _ => Ok(()),
        }
    }

    /// Checks that the run has a fault-free final phase, and that clients issue only reads at the
    /// end of that phase.
    fn validate_convergence(&self) -> Result<(), ScenarioError> {
        let heading = &self.scenario.scenario;
        let phases = &self.scenario.workload.phases;
        let reads_start = read_only_start(heading);
        if heading.calm == Span::ZERO {
            let message = "convergence is checked in the calm, but the scenario has no calm";
            return self.value_error(&steps!["scenario", "calm"], message);
        }
        if self.scenario.workload.operations.is_some() {
            let message = "convergence is checked on the reads at the end of the calm; remove \
                 `operations` so that clients keep running until then";
            return self.value_error(&steps!["workload", "operations"], message);
        }
        let settled = phases.iter().any(|phase| phase.name == "settled");
        match phases.last().filter(|last| !settled && last.at + last.lasts > reads_start) {
            Some(last) => {
                let message = format!(
                    "`convergent` requires clients to only read from {reads_start} on, but `{}` \
                     ends later",
                    last.name
                );
                self.value_error(&steps!["workload", "phases", phases.len() - 1, "for"], message)
            }
            None => Ok(()),
        }
    }

    /// Checks that `progress_within` fits in the fault-free final phase, and that there are clients
    /// to make progress.
    fn validate_progress_within(&self, within: Span) -> Result<(), ScenarioError> {
        let at = steps!["checks", "progress_within"];
        let (calm, clients) = (self.scenario.scenario.calm, self.scenario.cluster.clients);
        // This check applies only in the fault-free final phase. A shrunk plan has no such phase,
        // because it ends at a safety violation.
        if self.is_plan && calm == Span::ZERO {
            return Ok(());
        }
        if clients == 0 {
            return self.value_error(&at, "there are no clients whose progress could be checked");
        }
        let min_period = Span::nanos(calm.as_nanos() / PROGRESS_PERIODS_MAX);
        if within < min_period {
            let message =
                format!("`progress_within` must be at least {min_period} in a calm of {calm}");
            return self.value_error(&at, message);
        }
        if within >= calm {
            let message = format!("{within} must be shorter than the calm ({calm})");
            return self.value_error(&at, message);
        }
        match self.scenario.workload.operations {
            Some(operations) if operations < u64::from(clients) => {
                let message = format!(
                    "each of the {clients} clients reserves one operation for the calm, but \
                     `operations` is {operations}"
                );
                self.value_error(&steps!["workload", "operations"], message)
            }
            _ => Ok(()),
        }
    }

    fn validate_property_names(
        &self,
        kind: PropertyKind,
        names: &[String],
    ) -> Result<(), ScenarioError> {
        let info = self.info;
        let of_kind = info.properties.iter().filter(|property| property.form == kind);
        let mut known: Vec<&str> = of_kind.map(|property| property.name).collect();
        if kind == PropertyKind::Sometimes {
            known.extend(&info.marks);
        }
        for (index, name) in names.iter().enumerate() {
            if known.contains(&name.as_str()) {
                continue;
            }
            let at = steps!["checks", kind.name(), index];
            if info.built_in_properties().iter().any(|property| property.name == name) {
                return self.value_error(
                    &at,
                    format!("`{name}` is always checked and must not be listed"),
                );
            }
            let other = info.properties.iter().find(|property| property.name == name);
            if let Some(property) = other {
                let expected_key = property.form.name();
                return self.value_error(&at, format!("`{name}` belongs under `{expected_key}`"));
            }
            if kind == PropertyKind::Sometimes && info.has_program_assertions() {
                continue;
            }
            let what =
                if kind == PropertyKind::Sometimes { "property or mark" } else { "property" };
            let message = format!("{} has no {what} `{name}`", info.protocol);
            return self.unknown_name_error(&at, message, name, &known);
        }
        Ok(())
    }

    pub(super) fn validate_measures(&self) -> Result<(), ScenarioError> {
        let measures = self.info.all_measures();
        let known: Vec<&str> = measures.iter().map(|measure| measure.name).collect();
        for (name, bounds) in &self.scenario.measures {
            let Some(measure) = measures.iter().find(|measure| measure.name == name) else {
                let message = format!("{} has no measure `{name}`", self.info.protocol);
                return self.unknown_key_error(&steps!["measures", name], message, name, &known);
            };
            if measure.derived {
                self.validate_derived_measure(name, bounds)?;
            }
            self.validate_bounds(name, bounds, measure.unit)?;
        }
        Ok(())
    }

    /// Rejects quantile bounds and the `by` key on a derived metric, because such a metric has a
    /// single value for the whole run.
    fn validate_derived_measure(&self, name: &str, bounds: &Bounds) -> Result<(), ScenarioError> {
        let quantile_keys = specified_bounds(bounds).into_iter().map(|(key, _)| key);
        let mut quantile_keys = quantile_keys.filter(|key| !["min", "max"].contains(key));
        let by = bounds.by.is_some().then_some("by");
        match quantile_keys.next().or(by) {
            None => Ok(()),
            Some(key) => {
                let message = format!("`{name}` is a single value, so only `min` and `max` apply");
                self.key_error(&steps!["measures", name, key], message)
            }
        }
    }

    fn validate_bounds(
        &self,
        name: &str,
        bounds: &Bounds,
        unit: Option<Unit>,
    ) -> Result<(), ScenarioError> {
        if bounds.by.is_some() && name == LATENCY.name {
            let message = "`latency` is measured by clients, so it cannot be split by node";
            return self.key_error(&steps!["measures", name, "by"], message);
        }
        let specified = specified_bounds(bounds);
        let unit = unit.or(specified.first().map(|(_, bound)| bound.unit()));
        for (key, bound) in &specified {
            if let Some(unit) = unit.filter(|unit| *unit != bound.unit()) {
                let message = format!("`{name}` is measured in {unit}, not `{bound}`");
                return self.value_error(&steps!["measures", name, *key], message);
            }
        }
        if specified.is_empty() && !bounds.report {
            let message =
                format!("`{name}` has no bound; add one, or set `report = true` to only print it");
            return self.key_error(&steps!["measures", name], message);
        }
        if let (Some(min), Some(max)) = (bounds.min, bounds.max)
            && min.raw() > max.raw()
        {
            let message = format!("`min` ({min}) is greater than `max` ({max})");
            return self.value_error(&steps!["measures", name, "min"], message);
        }
        if bounds.within.is_some() && bounds.after.is_none() {
            let message = "`within` needs `after`, the phase or fault from whose end it counts";
            return self.key_error(&steps!["measures", name, "within"], message);
        }
        let Some(after) = &bounds.after else { return Ok(()) };
        let phases = self.scenario.workload.phases.iter().map(|phase| phase.name.as_str());
        let faults = self.scenario.faults.iter().map(|fault| fault.name.as_str());
        let known: Vec<&str> = phases.chain(faults).collect();
        if !known.contains(&after.as_str()) {
            let message = format!("no phase or fault is called `{after}`");
            return self.unknown_name_error(
                &steps!["measures", name, "after"],
                message,
                after,
                &known,
            );
        }
        Ok(())
    }
}

fn specified_bounds(bounds: &Bounds) -> Vec<(&'static str, Bound)> {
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
