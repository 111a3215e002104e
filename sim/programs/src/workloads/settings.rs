//! Validates and completes the settings of a scenario with `config.workload`.

use super::Workload;
use crate::base::{InvalidSetting, invalid};
use crate::config::{Client, Config};
use squall::check_histories::txn::Level;
use squall::engine::scenario::Scenario;
use squall::engine::scenario::tables::{Consistency, Isolation, Phase, TimeLimit};
use std::collections::BTreeMap;

/// The name of the workload phase in which the engine requires reads to have converged.
const SETTLED: &str = "settled";

/// Returns the consistency models that `workload` can be checked against. The first is the
/// default.
fn consistencies(workload: Workload) -> &'static [Consistency] {
    use Consistency::{Convergent, Linearizable, None, Sequential};
    match workload {
        Workload::ListAppend | Workload::RwRegister | Workload::Bank => {
            &[None, Linearizable, Sequential]
        }
        Workload::Queue | Workload::Log => &[Linearizable, Sequential, None],
        Workload::Set | Workload::Counter => &[Linearizable, Sequential, Convergent, None],
        _ => &[None],
    }
}

fn default_mix(workload: Workload) -> &'static [(&'static str, u32)] {
    match workload {
        Workload::Queue | Workload::Counter | Workload::Bank => &[("read", 1), ("write", 1)],
        Workload::UniqueIds => &[("write", 1)],
        _ => &[("read", 1), ("write", 4)],
    }
}

fn has_transactions(workload: Workload) -> bool {
    matches!(workload, Workload::ListAppend | Workload::RwRegister)
}

pub(crate) fn validate(scenario: &Scenario, config: &Config) -> Result<(), InvalidSetting> {
    let Some(workload) = config.workload else { return Ok(()) };
    if config.client != Client::Lines && config.operations.is_empty() {
        let message = "`config.workload` needs `client = \"lines\"` or `config.operations`";
        return invalid(&["config", "workload"], message);
    }
    if scenario.cluster.clients == 0 {
        return invalid(&["config", "workload"], "`config.workload` needs `cluster.clients`");
    }
    let supported = consistencies(workload);
    if let Some(consistency) = scenario.checks.consistency
        && !supported.contains(&consistency)
    {
        let names: Vec<&str> = supported.iter().map(|supported| supported.name()).collect();
        let (name, names) = (consistency.name(), names.join(", "));
        let message = format!("`{name}` does not apply to `{workload}`; use one of {names}");
        return invalid(&["checks", "consistency"], message);
    }
    if matches!(scenario.checks.isolation, Some(Isolation::At(_))) && !has_transactions(workload) {
        let message =
            format!("`isolation` applies to `list-append` and `rw-register`, not to `{workload}`");
        return invalid(&["checks", "isolation"], message);
    }
    let phases = scenario.workload.phases.iter().map(|phase| &phase.mix);
    let mut mixes = phases.chain([&scenario.workload.mix]);
    if workload == Workload::UniqueIds
        && config.operations.is_empty()
        && mixes.any(|mix| mix.get("read") > Some(&0))
    {
        return invalid(&["workload", "mix"], "`unique-ids` has no `read`, only `write`");
    }
    Ok(())
}

/// Writes the workload's default checks and operation mix into the scenario. Without this, reports
/// would show the defaults for scenarios that have no `config.workload`.
pub(crate) fn apply_defaults(scenario: &mut Scenario, workload: Workload) {
    let checks = &mut scenario.checks;
    let consistency = *checks.consistency.get_or_insert(consistencies(workload)[0]);
    if has_transactions(workload) && consistency == Consistency::None {
        checks.isolation.get_or_insert(Isolation::At(Level::Serializable));
    }
    if workload != Workload::UniqueIds {
        checks.final_reads.get_or_insert(TimeLimit::On);
    }
    if scenario.workload.mix.is_empty() {
        let mix = default_mix(workload).iter();
        scenario.workload.mix = mix.map(|(name, weight)| (name.to_string(), *weight)).collect();
    }
    if consistency == Consistency::Convergent {
        add_read_only_phases(scenario, &BTreeMap::from([("read".to_string(), 1)]));
    }
}

/// Makes the second half of the fault-free period (`scenario.calm`) read-only, so that replicas can
/// converge. The engine can add such phases itself, but would fill them with operations of the
/// default model, `Service`, which these workloads do not support.
pub(super) fn add_read_only_phases(scenario: &mut Scenario, mix: &BTreeMap<String, u32>) {
    let phases = &mut scenario.workload.phases;
    if phases.iter().any(|phase| phase.name == SETTLED) {
        return;
    }
    let lasts = scenario.scenario.calm / 4;
    let start = scenario.scenario.duration.saturating_sub(lasts + lasts);
    for (name, at) in [("settling", start), (SETTLED, start + lasts)] {
        let mix = mix.clone();
        phases.push(Phase { name: name.to_string(), at, lasts, arrivals: None, mix });
    }
}
