//! Derives the tracer's settings from a plan.

use crate::base::Rules;
use crate::base::address::{Addresses, hosts_file};
use crate::config::build::ReadFiles;
use crate::config::{Config, Filesystem, Program, Threads};
use crate::files::{project, usage};
use squall::RunHandles;
use squall::engine::plan::Plan;
use squall::engine::scenario::fault::{Crash, Fault, KindSpec};
use squall::engine::scenario::{Roster, Scenario};
use squall::prelude::*;
use squall_tracer::ipc::{CoreSettings, DiskSettings, FilesystemModel, Settings};
use std::path::PathBuf;

/// The tracer-related settings of a plan that are not part of the protocol's configuration.
pub(crate) struct TracerOptions {
    pub(crate) syscall_log: Option<PathBuf>,
    /// Whether each file change counts as a step of its node, so that a fault can begin before it.
    pub(crate) has_change_steps: bool,
    /// Whether nodes resolve names through DNS even if the plan has no `dns` or `address` fault.
    pub(crate) has_name_server: bool,
    pub(crate) rules: Rules,
    /// The duration of the run before it was shrunk.
    pub(crate) original_duration: Option<Span>,
    pub(crate) is_experiment: bool,
}

impl TracerOptions {
    /// Returns the addresses of a run. The further clients of a burst have no names, so that it has
    /// the boot of the other experiments.
    pub(super) fn to_addresses(&self, config: &Config, roster: &Roster) -> Addresses {
        let mut addresses = Addresses::new(config, roster);
        if self.is_experiment {
            let further = squall_experiments::CLIENTS..roster.client_count();
            addresses.unlisted.extend(further.map(NodeId::client));
        }
        addresses
    }
}

pub(super) fn tracer_settings(
    plan: &Plan,
    config: &Config,
    roster: &Roster,
    options: &TracerOptions,
    handles: &RunHandles,
    cores: Option<CoreSettings>,
) -> Settings {
    let stream = &plan.network.stream;
    let mut settings = Settings::default();
    settings.hosts = hosts_file(roster, &options.to_addresses(config, roster));
    let kinds: Vec<KindSpec> = plan.faults.iter().map(|fault| fault.spec().kind).collect();
    settings.syscall_log.clone_from(&options.syscall_log);
    settings.shuffles_addresses = options.rules.shuffles_addresses;
    settings.releases_stalls = options.rules.releases_stalls;
    settings.yields_at_spin_hints = options.rules.yields_at_spin_hints();
    settings.has_name_faults = options.has_name_server
        || kinds.iter().any(|kind| matches!(kind, KindSpec::Address(_) | KindSpec::Dns(_)));
    settings.tcp.idle_timeout = plan.network.idle_timeout().map(Span::as_nanos);
    settings.keep = config.keep.as_ref().map(PathBuf::from);
    settings.shuffle_threads = config.threads == Threads::Shuffled;
    settings.can_exhaust = kinds.iter().any(|kind| matches!(kind, KindSpec::Exhaust(_)));
    settings.has_images = config.programs.values().any(Program::has_image);
    let restarts = plan.faults.iter().filter_map(|fault| Some(&fault.restart.as_ref()?.config));
    let configs = restarts.flat_map(|overrides| overrides.values()).chain([&plan.config]);
    settings.host_files =
        project::host_files(&configs.map(ToString::to_string).collect::<String>());
    settings.host_files.records_use = usage::is_recording();
    settings.host_files.records_reads = ReadFiles::is_recording() && project::archive().is_none();
    settings.measures_coverage = handles.coverage.is_some();
    settings.disk = disk_settings(&plan.faults, config);
    let is_inspected = cores.as_ref().is_some_and(|cores| cores.includes_failed_exits);
    settings.disk.can_lose_power |= options.has_change_steps || is_inspected;
    settings.cores = cores;
    settings.tcp.retransmit = stream.retransmit.as_nanos();
    settings.tcp.max_in_flight = stream.buffer;
    // Only plans stored by earlier releases lack `tcp_timeout`.
    settings.tcp.timeout = config.tcp_timeout.map_or(stream.session_timeout, Span::from).as_nanos();
    settings
}

fn disk_settings(faults: &[Fault], config: &Config) -> DiskSettings {
    let mut disk = DiskSettings::default();
    disk.model = match config.filesystem {
        Filesystem::Ext4 => FilesystemModel::Ext4,
        Filesystem::Posix => FilesystemModel::Posix,
        other => unreachable!("the tracer has no model for {other:?}"),
    };
    disk.writeback = config.writeback_age().map(Span::as_nanos);
    disk.can_lose_power = can_lose_power(faults);
    for fault in faults {
        disk.has_backups |= fault.wipe.as_ref().is_some_and(|wipe| wipe.backup.is_some());
        disk.can_fill |= fault.disk.as_ref().is_some_and(|disk| disk.full);
    }
    disk
}

pub(crate) fn can_lose_power(faults: &[Fault]) -> bool {
    let loses_data = |crash: &Crash| crash.unsynced != Unsynced::Keep;
    faults.iter().any(|fault| fault.wipe.is_some() || fault.crash.as_ref().is_some_and(loses_data))
}

/// Returns true if a fault acts on the files of a disk.
pub(super) fn has_disk_faults(faults: &[Fault]) -> bool {
    let acts_on_disk = |fault: &Fault| {
        fault.disk.is_some()
            || fault.slow.is_some()
            || matches!(fault.spec().kind, KindSpec::Damage(_))
    };
    can_lose_power(faults) || faults.iter().any(acts_on_disk)
}

/// Returns true if `scenario` can produce a plan with disk faults. See [`has_disk_faults`].
pub(crate) fn may_have_disk_faults(Scenario { faults, chaos, .. }: &Scenario) -> bool {
    has_disk_faults(faults)
        || chaos.crash.as_ref().is_some_and(|crash| crash.unsynced != Unsynced::Keep)
        || chaos.wipe.is_some()
        || chaos.disk.is_some()
        || chaos.slow.is_some()
        || chaos.spec().damage.is_some()
}
