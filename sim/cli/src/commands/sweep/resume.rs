//! Recovers the findings of a killed sweep by rerunning its repros.

use super::host::SweepHost;
use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::ops::repro_file;
use crate::output::formatting::format_count;
use squall_explore::repro::Repro;
use squall_explore::sweep::{
    EARLIER_SUFFIX, Finding, RecoveredSweep, StoredSweep, Sweep, SweepEnvironment,
};

/// Adds to `sweep` the findings that killed sweeps of the same scenarios left unreported. They do
/// not increase the run count, because this sweep runs its own seeds from the start.
pub(super) fn resume_killed_sweep(
    catalogue: &Catalogue,
    leftovers: &RecoveredSweep,
    sweep: &mut Sweep<'_>,
    host: &SweepHost<'_>,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    for run in &leftovers.in_hand {
        console.eprint_line(&format!(
            "squall: an earlier sweep in this directory was killed during {run}"
        ));
    }
    let mut watchdog = host.watchdog(0);
    for (stem, repro) in host.dir.track_unreported(leftovers)? {
        if !is_from_swept_scenario(sweep, &repro) {
            continue;
        }
        let path = host.dir.file_path(&format!("{stem}{}", repro_file::EXTENSION));
        repro_file::read(catalogue, &path.display().to_string())?;
        if let Some(finding) = rerun_repro(catalogue, &repro, host, &mut watchdog)? {
            sweep.findings.add(Finding { runs: 0, ..finding }, || repro);
        }
    }
    if sweep.findings.count() > 0 {
        let groups = format_count(sweep.findings.count(), "group");
        console.eprint_line(&format!("squall: resumed with {groups} from a killed sweep"));
    }
    Ok(())
}

/// Returns true if the sweep has the repro's scenario, with the same text and overrides.
pub(super) fn is_from_swept_scenario(sweep: &Sweep<'_>, repro: &Repro) -> bool {
    let stored = &repro.origin;
    sweep.lanes.iter().map(|variant| variant.origin(0, &sweep.sets)).any(|own| {
        own.scenario == stored.scenario
            && own.sets == stored.sets
            && (stored.text.is_empty() || own.text == stored.text)
    })
}

/// Reruns the repros that an earlier sweep saved and returns those that still fail.
pub(super) fn rerun_saved_repros<'a>(
    catalogue: &Catalogue,
    remains: &'a StoredSweep,
    host: &SweepHost<'_>,
) -> Result<Vec<(Finding, &'a Repro)>, CliError> {
    let groups = &remains.summary.groups;
    let mut watchdog = host.watchdog(0);
    let mut findings = Vec::new();
    for (stem, repro) in &remains.repros {
        let recorded_runs = match groups.iter().find(|group| group.stem == *stem) {
            Some(group) => group.runs,
            None => u64::from(!stem.ends_with(EARLIER_SUFFIX)),
        };
        let finding = rerun_repro(catalogue, repro, host, &mut watchdog)?;
        findings.extend(finding.map(|finding| (Finding { runs: recorded_runs, ..finding }, repro)));
    }
    Ok(findings)
}

/// Reruns a repro and returns its finding, or `None` if the run passes or is abandoned, or the
/// protocol is no longer in the catalogue.
fn rerun_repro(
    catalogue: &Catalogue,
    repro: &Repro,
    host: &SweepHost<'_>,
    watchdog: &mut squall_explore::watchdog::Watchdog,
) -> Result<Option<Finding>, CliError> {
    let Some(subject) = catalogue.subject(&repro.plan.scenario.protocol) else { return Ok(None) };
    let run =
        match host.run_with_handles(subject, repro.plan.clone(), None, watchdog, &host.handles()) {
            Err(_) if host.is_cancelled() => return Ok(None),
            result => result?,
        };
    let finding = Finding::from_run(&repro.origin.scenario, &run);
    // Shrinking may have changed the plan's seed, so report the original seed.
    let seed = repro.origin.seed.parse();
    Ok(finding.map(|finding| Finding { seed: seed.unwrap_or(finding.seed), ..finding }))
}
