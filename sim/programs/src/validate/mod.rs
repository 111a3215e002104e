//! Checks that a scenario can be run with its programs.

pub(crate) mod commands;

pub(crate) use commands::validate as validate_commands;

use crate::base::{InvalidSetting, invalid};
use crate::client;
use crate::config::{Client, Config, Limits, Program};
use crate::files::image::parse_signal;
use crate::process::placeholders;
use squall::engine::scenario::fault::{Disk, KindSpec};
use squall::engine::scenario::{Roster, Scenario};
use squall::prelude::Ratio;
use squall_config::programs::tmpfs::TmpfsOptions;

/// The smallest allowed `limits.memory` or `limits.disk`, in bytes. No program can start with less.
const MIN_LIMIT: u64 = 1_000_000;

pub(crate) fn validate(scenario: &Scenario, config: &Config) -> Result<(), InvalidSetting> {
    let roster = Roster::new(&scenario.cluster, &[]);
    validate_kinds(&roster, config)?;
    for (kind, program) in &config.programs {
        validate_program(&["config", "programs", kind], program, &roster)?;
        validate_container(&["config", "programs", kind], program, &roster)?;
        if let Some(main) = &program.sidecar_of
            && config.programs.get(main).is_none_or(|main| main.sidecar_of.is_some())
        {
            let message = format!("`{main}` must be a kind of node that is not a sidecar itself");
            return invalid(&["config", "programs", kind, "sidecar_of"], message);
        }
        if program.healthcheck.is_some() && program.ready.is_none() && !program.has_image() {
            return invalid(
                &["config", "programs", kind, "healthcheck"],
                "`healthcheck` needs an `image` or `ready`",
            );
        }
        if !program.routes.is_empty() && scenario.checks.responds_within().is_none() {
            let message = "`routes` needs `checks.responds_within`, such as \"5s\"";
            return invalid(&["config", "programs", kind, "routes"], message);
        }
    }
    validate_commands(scenario, config, &roster)?;
    crate::external::validate(scenario, config, &roster, false)?;
    validate_target_kind(scenario, config)?;
    validate_client_kind(scenario, config)?;
    validate_operations(scenario, config)?;
    validate_site_faults(scenario, config)?;
    validate_faults(scenario)
}

/// Checks that each `at_site` fault can target a program that has `limits.stall_rare` set.
fn validate_site_faults(scenario: &Scenario, config: &Config) -> Result<(), InvalidSetting> {
    let roster = Roster::new(&scenario.cluster, &[]);
    let has_sites = |program: &Program| program.limits.stall_rare.is_some();
    let lacks_sites = |selector: &str| {
        let node = roster.find(selector).filter(|node| !node.is_client());
        let kind = node.map_or(selector, |node| crate::config::kind_of(node, &roster));
        config.programs.get(kind).is_some_and(|program| !has_sites(program))
    };
    for fault in scenario.faults.iter().filter(|fault| fault.spec().at_site.is_some()) {
        if !config.programs.values().any(has_sites)
            || fault.nodes.is_some() && fault.selectors().all(lacks_sites)
        {
            let message =
                format!("`at_site` of `{}` needs a program with `limits.stall_rare`", fault.name);
            return invalid(&["faults"], message);
        }
    }
    Ok(())
}

fn validate_kinds(roster: &Roster, config: &Config) -> Result<(), InvalidSetting> {
    let kinds: Vec<&str> = roster.kinds().collect();
    if let Some(kind) = kinds.iter().find(|kind| !config.programs.contains_key(**kind)) {
        let message = format!("[config.programs.{kind}] is missing: what do its nodes run?");
        return invalid(&["cluster", "nodes", kind], message);
    }
    if let Some(kind) = config.programs.keys().find(|kind| !kinds.contains(&kind.as_str())) {
        let kinds = kinds.join(", ");
        let message =
            format!("no node runs [config.programs.{kind}]: the kinds of nodes are {kinds}");
        return invalid(&["config", "programs", kind], message);
    }
    Ok(())
}

/// Validates the settings of one program. `table` is their path in the scenario, for error
/// locations.
fn validate_program(
    table: &[&str],
    program: &Program,
    roster: &Roster,
) -> Result<(), InvalidSetting> {
    let invalid = |keys: &[&str], message: String| invalid(&[table, keys].concat(), message);
    let check_text = |keys: &[&str], text: &str| {
        let Some(name) = placeholders::find_unknown_name(text, roster) else { return Ok(()) };
        invalid(keys, format!("`{{ip.{name}}}` is the address of nobody in this cluster"))
    };
    for word in &program.command {
        check_text(&["command"], word)?;
    }
    for (key, texts) in [("environment", &program.environment), ("files", &program.files)] {
        for (name, text) in texts {
            check_text(&[key, name], text)?;
        }
    }
    if program.user.as_deref() == Some("") {
        return invalid(&["user"], "`user` is empty; name a user or remove the key".to_string());
    }
    for (key, limit) in [("memory", program.limits.memory), ("disk", program.limits.disk)] {
        if limit.is_some_and(|limit| limit.count() < MIN_LIMIT) {
            return invalid(&["limits", key], format!("`limits.{key}` must be at least 1MB"));
        }
    }
    if program.limits.open_files.is_some_and(|limit| limit < 16) {
        return invalid(
            &["limits", "open_files"],
            "`limits.open_files` must be at least 16".into(),
        );
    }
    if program.limits.stack.is_some_and(|limit| limit.count() < 128_000) {
        return invalid(&["limits", "stack"], "`limits.stack` must be at least 128kB".into());
    }
    let Limits { preempt, stall, preempt_at, .. } = program.limits;
    let has_delays = preempt.into_iter().chain(stall).any(|ratio| ratio != Ratio::ZERO);
    if preempt_at.texts().next().is_some() && !has_delays {
        let message = "`limits.preempt_at` needs `limits.preempt` or `limits.stall` above 0%";
        return invalid(&["limits", "preempt_at"], message.into());
    }
    Ok(())
}

/// Validates the settings of a program that concern its image.
fn validate_container(
    table: &[&str],
    program: &Program,
    roster: &Roster,
) -> Result<(), InvalidSetting> {
    let invalid = |key: &str, message: String| invalid(&[table, &[key]].concat(), message);
    if let Some(name) = program.stop_signal.as_ref().filter(|it| parse_signal(it).is_none()) {
        return invalid("stop_signal", format!("`{name}` is not a signal, such as SIGQUIT or 3"));
    }
    for (key, is_set) in [
        ("entrypoint", program.entrypoint.is_some()),
        ("volumes", !program.volumes.is_empty()),
        ("mounts", !program.mounts.is_empty()),
        ("recreate_on", program.recreate_on.is_some()),
        ("tmpfs", !program.tmpfs.is_empty()),
        ("read_only", !program.read_only.is_empty()),
        ("group_add", !program.group_add.is_empty()),
        ("extra_hosts", !program.extra_hosts.is_empty()),
        ("stdin_open", program.stdin_open),
        ("health_schedule", program.health_schedule.is_some()),
    ] {
        if is_set && !program.has_image() {
            return invalid(key, format!("`{key}` needs an `image`"));
        }
    }
    if program.host_network && program.sidecar_of.is_some() {
        return invalid("host_network", "a sidecar has the network of `sidecar_of`".to_string());
    }
    for word in program.entrypoint.iter().flatten() {
        if let Some(name) = placeholders::find_unknown_name(word, roster) {
            let message = format!("`{{ip.{name}}}` is the address of nobody in this cluster");
            return invalid("entrypoint", message);
        }
    }
    if let Some(path) = program.working_dir.as_ref().filter(|path| !path.starts_with('/')) {
        return invalid("working_dir", format!("`{path}` must be an absolute path"));
    }
    if let Some(path) =
        program.host_working_dir().filter(|it| !crate::files::project::host_path(it).is_dir())
    {
        return invalid("working_dir", format!("`{path}` is not a directory of the host"));
    }
    let is_host_name = |name: &str| !name.is_empty() && !name.contains(char::is_whitespace);
    if let Some(name) = program.extra_hosts.keys().find(|name| !is_host_name(name)) {
        return invalid("extra_hosts", format!("`{name}` is not a host name"));
    }
    validate_paths(table, program)
}

fn validate_paths(table: &[&str], program: &Program) -> Result<(), InvalidSetting> {
    let invalid = |key: &str, message: String| invalid(&[table, &[key]].concat(), message);
    let mut tmpfs = Vec::new();
    for entry in &program.tmpfs {
        let (path, Some(_)) = TmpfsOptions::split(entry) else {
            let example = "/cache:mode=750,uid=999,gid=999";
            return invalid("tmpfs", format!("`{entry}` must be a path, or look like {example}"));
        };
        tmpfs.push(path.to_string());
    }
    for (target, source) in &program.mounts {
        if source.is_empty() || source.contains('/') && !crate::files::mounts::is_host_path(source)
        {
            return invalid(
                "mounts",
                format!("`{source}` must be a name, or begin with `.` or `/`"),
            );
        } else if tmpfs.contains(target) {
            return invalid("mounts", format!("`{target}` is in both `mounts` and `tmpfs`"));
        }
    }
    for (key, paths, what) in [
        ("mounts", &program.mounts.keys().cloned().collect::<Vec<_>>(), "a mount"),
        ("volumes", &program.volumes, "a volume"),
        ("tmpfs", &tmpfs, "a tmpfs"),
        ("read_only", &program.read_only, "read-only"),
    ] {
        for path in paths {
            let names: Vec<&str> = path.split('/').filter(|name| !name.is_empty()).collect();
            if !path.starts_with('/') || path.contains(':') {
                return invalid(key, format!("`{path}` must be one absolute path, such as /data"));
            } else if let (_, ["dev" | "proc" | "sys", ..])
            | ("mounts" | "volumes" | "tmpfs", [] | ["etc"]) = (key, &names[..])
            {
                return invalid(key, format!("`{path}` cannot be {what}"));
            }
        }
    }
    Ok(())
}

fn validate_target_kind(scenario: &Scenario, config: &Config) -> Result<(), InvalidSetting> {
    if scenario.cluster.clients == 0 {
        return Ok(());
    }
    let kinds = config.programs.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
    let message = match config.target_kind() {
        Some(kind) if config.programs.contains_key(kind) => return Ok(()),
        Some(kind) => format!("`config.asks` is `{kind}`; there are {kinds}"),
        None => format!("`config.asks` is missing: which of {kinds} do clients ask?"),
    };
    invalid(&["config", "asks"], message)
}

fn validate_client_kind(scenario: &Scenario, config: &Config) -> Result<(), InvalidSetting> {
    let kind = scenario.cluster.client_kind.as_deref().unwrap_or_default();
    if kind.is_empty() {
        return Ok(());
    }
    let problem = if config.client != Client::Lines || config.target_kind() != Some(kind) {
        format!("needs `client = \"lines\"` and `asks = \"{kind}\"`")
    } else if config.programs.len() == 1 {
        "leaves no servers".to_string()
    } else {
        return Ok(());
    };
    let message = format!("`cluster.client_kind` is `{kind}`, which {problem}");
    invalid(&["cluster", "client_kind"], message)
}

fn validate_operations(scenario: &Scenario, config: &Config) -> Result<(), InvalidSetting> {
    let Some(client) = client::for_kind(config.client) else { return Ok(()) };
    if scenario.cluster.clients == 0 || !config.operations.is_empty() {
        return Ok(());
    }
    let workload = &scenario.workload;
    let mixes = workload.phases.iter().map(|phase| &phase.mix).chain([&workload.mix]);
    let mut used: Vec<&str> =
        mixes.flatten().filter(|(_, weight)| **weight > 0).map(|(name, _)| name.as_str()).collect();
    if workload.mix.is_empty() {
        used.extend(["read", "write"]);
    }
    let supported = client.operations();
    let Some(operation) = used.iter().find(|name| !supported.contains(name)) else { return Ok(()) };
    let (name, supported) = (format!("{:?}", config.client).to_lowercase(), supported.join(", "));
    let message = format!(
        "the client `{name}` cannot `{operation}`; set `workload.mix` to some of {supported}"
    );
    invalid(&["workload", "mix", operation], message)
}

/// Rejects faults that would have no effect on programs.
pub(crate) fn validate_faults(scenario: &Scenario) -> Result<(), InvalidSetting> {
    const SLOW_CPU: &str = "`slow.cpu` does nothing to programs: computing takes them no time";
    for fault in &scenario.faults {
        if fault.when.as_ref().is_some_and(|when| when.file.is_some()) {
            let message = "`when.file` cannot select a program's file; remove it to match any sync";
            return invalid(&["faults"], message);
        }
        if fault.slow.as_ref().is_some_and(|slow| slow.cpu.is_some()) {
            return invalid(&["faults"], SLOW_CPU);
        }
        if let Some(disk) = &fault.disk {
            validate_disk_fault(&["faults"], disk)?;
        }
    }
    if scenario.chaos.slow.as_ref().is_some_and(|slow| slow.cpu.is_some()) {
        return invalid(&["chaos", "slow", "cpu"], SLOW_CPU);
    }
    let mut disk_faults = scenario.chaos.disk.iter().flat_map(|disk| &disk.ways);
    disk_faults.try_for_each(|disk| validate_disk_fault(&["chaos", "disk"], disk))
}

/// Rejects `address` and `dns` faults. Call this if the programs do not communicate over sockets.
pub(crate) fn reject_name_faults(scenario: &Scenario) -> Result<(), InvalidSetting> {
    const MESSAGE: &str = "`address` and `dns` need programs that communicate through sockets";
    find_name_fault(scenario).map_or(Ok(()), |path| invalid(path, MESSAGE))
}

/// Returns the key path of a scenario table that has an `address` or `dns` fault, if any.
pub(crate) fn find_name_fault(scenario: &Scenario) -> Option<&'static [&'static str]> {
    let mut kinds = scenario.faults.iter().map(|fault| fault.spec().kind);
    if kinds.any(|kind| matches!(kind, KindSpec::Address(_) | KindSpec::Dns(_))) {
        return Some(&["faults"]);
    }
    let chaos = scenario.chaos.spec();
    match (chaos.address, chaos.dns) {
        (None, None) => None,
        (Some(_), _) => Some(&["chaos", "address"]),
        (None, Some(_)) => Some(&["chaos", "dns"]),
    }
}

fn validate_disk_fault(path: &[&str], disk: &Disk) -> Result<(), InvalidSetting> {
    let unsupported = [
        ("misread", disk.misread != Ratio::ZERO),
        ("miswrite", disk.miswrite != Ratio::ZERO),
        ("phantom", disk.phantom != Ratio::ZERO),
        ("lie", disk.lie != Ratio::ZERO),
        ("rot", disk.rot > 0),
    ];
    let Some((key, _)) = unsupported.iter().find(|(_, is_set)| *is_set) else { return Ok(()) };
    let message =
        format!("`disk.{key}` cannot be done to programs; the fault `damage` corrupts their files");
    invalid(path, message)
}
