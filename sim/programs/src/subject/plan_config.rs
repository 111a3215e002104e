//! Parses and edits the untyped JSON in `plan.config` and in the `config` overrides of restart
//! faults.

use super::checksums::{Checksums, mount_key};
use crate::base::{InvalidSetting, Rules};
use crate::config::{Config, Program, RecordedHost, Start, declared_needs, kind_of, select_nodes};
use crate::files::executable::{resolve_command, resolve_path};
use crate::files::test_templates::TestCommand;
use crate::files::{copy, mounts, needs, project};
use crate::host::{ProgramProtocol, TracerOptions, may_have_disk_faults};
use crate::validate::find_name_fault;
use serde::Deserialize;
use serde_json::Value;
use squall::engine::plan::Plan;
use squall::engine::scenario::tables::TimeLimit;
use squall::engine::scenario::{Roster, Scenario};
use squall::engine::subject::{DelayScript, PlanError, PlanKey};
use std::collections::BTreeMap;
use std::io;
use std::path::Path;

/// The `config` table of a restart fault, which overrides keys of the node's configuration.
pub(super) type Overrides = BTreeMap<String, Value>;

/// A plan with squall's internal keys, such as `checksums`, moved from `plan.config` into separate
/// fields. The rest of `plan.config` then parses as the protocol's configuration.
pub(super) struct SplitPlan {
    pub(super) plan: Plan,
    pub(super) checksums: Checksums,
    pub(super) has_durable_start: bool,
    pub(super) tracing: TracerOptions,
    pub(super) delay_script: Option<DelayScript>,
    pub(super) test_commands: Vec<TestCommand>,
    pub(super) spares_load: bool,
    pub(super) experiment: Option<squall_experiments::Experiment>,
}

impl SplitPlan {
    pub(super) fn new(plan: &Plan) -> Result<SplitPlan, PlanError> {
        let mut plan = plan.clone();
        let checksums = take_key(&mut plan.config, PlanKey::Checksums)?;
        take_key::<RecordedHost>(&mut plan.config, PlanKey::Host)?;
        take_key::<String>(&mut plan.config, PlanKey::FilesFrom)?;
        take_key::<bool>(&mut plan.config, PlanKey::SplitsFirstBoot)?;
        take_key::<bool>(&mut plan.config, PlanKey::DefaultRecovery)?;
        let has_durable_start = take_key(&mut plan.config, PlanKey::DurableStart)?;
        let mut tracing = TracerOptions {
            syscall_log: take_key(&mut plan.config, PlanKey::Strace)?,
            has_change_steps: take_key(&mut plan.config, PlanKey::ChangeSteps)?,
            has_name_server: take_key(&mut plan.config, PlanKey::NameServer)?,
            rules: take_rules(&mut plan.config)?,
            original_duration: take_key(&mut plan.config, PlanKey::OriginalDuration)?,
            is_experiment: !plan.config[PlanKey::Experiment.name()].is_null(),
        };
        // The plan does not list the faults of an outage, but the tracer must prepare for them.
        if let Some(experiment) = squall_experiments::Experiment::of_plan(&plan) {
            tracing.has_name_server |= experiment.changes_address();
            tracing.has_change_steps |= experiment.erases_disk();
        }
        let delay_script = take_key(&mut plan.config, PlanKey::DelayScript)?;
        let test_commands = take_key(&mut plan.config, PlanKey::TestCommands)?;
        let experiment = take_key(&mut plan.config, PlanKey::Experiment)?;
        let spares_load = take_key(&mut plan.config, PlanKey::SparesLoad)?;
        // Expand `{needs.NAME}` only now. Stored plans keep the placeholders, so that they run
        // wherever the software is installed.
        let needs = declared_needs(&plan.config);
        needs::expand(&mut plan.config, &needs);
        let restarts = plan.faults.iter_mut().filter_map(|fault| fault.restart.as_mut());
        for value in restarts.flat_map(|restart| restart.config.values_mut()) {
            needs::expand(value, &needs);
        }
        Ok(SplitPlan {
            spares_load,
            experiment,
            plan,
            checksums,
            has_durable_start,
            tracing,
            delay_script,
            test_commands,
        })
    }
}

/// Adds the default keys to a new plan. Older stored plans lack them, and so behave as before.
pub(super) fn add_defaults(table: &mut Value, scenario: &Scenario, config: &Config) {
    if find_name_fault(scenario).is_some() {
        table[PlanKey::NameServer.name()] = true.into();
    }
    if config.programs.values().any(|program| program.limits.stall_sync.is_some()) {
        table[PlanKey::ReleasesStalls.name()] = true.into();
    }
    if config.programs.values().any(Program::has_image)
        || crate::rollout::has_rollout(&scenario.faults)
    {
        table[PlanKey::NameServer.name()] = true.into();
        table[PlanKey::StopsLikeDocker.name()] = true.into();
    }
    if scenario.checks.recovers_within == Some(TimeLimit::On)
        && config.operations.values().any(|operation| operation.derived)
    {
        table[PlanKey::DefaultRecovery.name()] = true.into();
    }
    table[PlanKey::ComparesRecovery.name()] = true.into();
    table[PlanKey::Revision.name()] = Rules::REVISION.into();
    table[PlanKey::ShufflesAddresses.name()] = true.into();
    table[PlanKey::ContinuesAfterAssertions.name()] = true.into();
}

fn take_rules(config: &mut Value) -> Result<Rules, PlanError> {
    let revision = take_key(config, PlanKey::Revision)?;
    if revision > Rules::REVISION {
        return Err(PlanError(format!("plan.config.revision: {revision} needs a newer squall")));
    }
    Ok(Rules {
        revision,
        shuffles_addresses: take_key(config, PlanKey::ShufflesAddresses)?,
        continues_after_assertions: take_key(config, PlanKey::ContinuesAfterAssertions)?,
        compares_recovery: take_key(config, PlanKey::ComparesRecovery)?,
        releases_stalls: take_key(config, PlanKey::ReleasesStalls)?,
        stops_like_docker: take_key(config, PlanKey::StopsLikeDocker)?,
    })
}

fn take_key<T: Default + for<'de> Deserialize<'de>>(
    config: &mut Value,
    key: PlanKey,
) -> Result<T, PlanError> {
    let key = key.name();
    let Some(value) = config.as_object_mut().and_then(|table| table.remove(key)) else {
        return Ok(T::default());
    };
    T::deserialize(value).map_err(|error| PlanError(format!("plan.config.{key}: {error}")))
}

pub(super) fn parse<P: ProgramProtocol>(config: &Value) -> Result<P::Config, PlanError> {
    P::Config::deserialize(config).map_err(|error| PlanError(format!("plan.config: {error}")))
}

/// Returns the overrides of all restarts in a scenario.
pub(super) fn restart_overrides(scenario: &mut Scenario) -> impl Iterator<Item = &mut Overrides> {
    let restarts = scenario.faults.iter_mut().filter_map(|fault| fault.restart.as_mut());
    let chaos = scenario.chaos.restart.iter_mut().map(|restart| &mut restart.config);
    restarts.map(|restart| &mut restart.config).chain(chaos)
}

/// Converts the host paths in `table` to the form that plans store; see [`project`].
///
/// `table` is either a whole configuration or the overrides of a restart fault. `effective` is the
/// parsed configuration with `table` applied.
pub(super) fn resolve_paths<P: ProgramProtocol>(
    table: &mut Value,
    effective: &P::Config,
    roster: &Roster,
    scenario_dir: &Path,
) -> Result<(), InvalidSetting> {
    let mut config = P::programs(effective);
    resolve_copies(table, &mut config, scenario_dir)?;
    resolve_mount_sources(table, &config, scenario_dir)?;
    for (kind, program) in &config.programs {
        let slot = table.pointer_mut(&format!("/programs/{kind}/image"));
        if let Some((slot, source)) = slot.zip(program.image.as_ref()) {
            *slot = crate::files::image::resolve(source, scenario_dir).into();
        }
    }
    let mut commands: Vec<(String, &str, &[String])> = Vec::new();
    for (kind, program) in &config.programs {
        commands.push((P::command_pointer(kind), kind, &program.command));
        for (index, words) in program.init.iter().enumerate() {
            commands.push((format!("/programs/{kind}/init/{index}"), kind, words));
        }
        if let Some(words) = program.ready.as_ref().and_then(|ready| ready.command.as_ref()) {
            commands.push((format!("/programs/{kind}/ready/command"), kind, words));
        }
    }
    for (key, index, on, words) in config.cluster_commands() {
        if let Some(node) = select_nodes(on, roster).first() {
            commands.push((format!("/{key}/{index}/command"), kind_of(*node, roster), words));
        }
    }
    let locate = |error: io::Error| InvalidSetting::new(&["config"], error.to_string());
    for (pointer, kind, words) in commands {
        if let Some((slot, program)) = table.pointer_mut(&pointer).zip(config.programs.get(kind)) {
            *slot = resolve_command(words, program, scenario_dir).into();
        }
    }
    if let Some(Value::String(keep)) = table.get_mut("keep") {
        *keep = std::path::absolute(resolve_path(keep, scenario_dir))
            .map_err(locate)?
            .display()
            .to_string();
    }
    Ok(())
}

/// Makes the sources of `copy` absolute in both `table` and `config`, and checks that they exist.
fn resolve_copies(
    table: &mut Value,
    config: &mut Config,
    scenario_dir: &Path,
) -> Result<(), InvalidSetting> {
    for (kind, program) in &mut config.programs {
        for (name, source) in &mut program.copy {
            let locate = |error: io::Error| {
                let path = ["config", "programs", kind, "copy", name];
                InvalidSetting::new(&path, format!("cannot copy `{name}`: {error}"))
            };
            *source = project::plan_path(&scenario_dir.join(&*source));
            copy::list_files(Path::new(source)).map_err(locate)?;
            let copies = table.pointer_mut(&format!("/programs/{kind}/copy"));
            if let Some(slot) = copies.and_then(|copies| copies.get_mut(name)) {
                *slot = source.as_str().into();
            }
        }
    }
    Ok(())
}

/// Canonicalizes the host paths of `mounts` in `table`, so that sources can be compared as strings.
fn resolve_mount_sources(
    table: &mut Value,
    config: &Config,
    scenario_dir: &Path,
) -> Result<(), InvalidSetting> {
    for (kind, program) in &config.programs {
        for (target, source) in program.mounts.iter().filter(|it| mounts::is_host_path(it.1)) {
            let path =
                project::canonical_plan_path(&scenario_dir.join(source)).map_err(|error| {
                    let key = ["config", "programs", kind, "mounts", target];
                    InvalidSetting::new(&key, format!("cannot mount {source}: {error}"))
                })?;
            let sources = table.pointer_mut(&format!("/programs/{kind}/mounts"));
            if let Some(slot) = sources.and_then(|sources| sources.get_mut(target)) {
                *slot = path.into();
            }
        }
    }
    Ok(())
}

/// Writes the defaults for containers into `table`, which is `config` in a new plan, and records
/// the checksums of their bind mounts.
pub(super) fn prepare_containers(
    table: &mut Value,
    config: &Config,
    scenario: &Scenario,
    checksums: &mut Checksums,
) -> Result<(), InvalidSetting> {
    if config.start != Start::Boot && config.programs.values().any(Program::has_image) {
        table[PlanKey::DurableStart.name()] = true.into();
        if config.start == Start::Shared {
            table[PlanKey::SplitsFirstBoot.name()] = true.into();
        }
    }
    for resolved in mounts::resolve(config, &Roster::new(&scenario.cluster, &[]))? {
        let mounts::Resolved { kind, source, mount, digest, fits_disk } = resolved;
        checksums.extend(digest.map(|digest| (mount_key(&source), digest)));
        if fits_disk && !mount.is_on_disk && may_have_disk_faults(scenario) {
            match &mut table["programs"][kind]["volumes"] {
                Value::Array(volumes) => volumes.push(mount.target.into()),
                absent => *absent = vec![mount.target].into(),
            }
        }
    }
    Ok(())
}
