//! Rejects combinations of options that `squall run` cannot honour.

use super::RunArgs;
use crate::host::exit::CliError;
use crate::ops::inputs::SelectedScenario;
use squall_engine::subject::{OutputPaths, Subject};

const KEEP_NEEDS_ONE_RUN: &str =
    "--keep and `config.keep` need a single run: name one scenario and one --seed";

/// Rejects options that apply only to a single run.
pub(super) fn reject_single_run_options(options: &RunArgs) -> Result<(), CliError> {
    let flags = [
        ("--trace", options.trace.is_some()),
        ("--pin", options.pin.is_some()),
        ("--strace", options.strace.is_some()),
        ("--check-determinism", options.check_determinism && options.seeds.is_none()),
        ("--events", options.events),
        ("--logs", options.logs),
        ("--once", options.once),
        ("--break", options.break_at.is_some()),
    ];
    match flags.into_iter().find(|(_, is_set)| *is_set) {
        None => Ok(()),
        Some((option, _)) => Err(CliError::Usage(format!(
            "{option} needs a single run: name one scenario and one --seed"
        ))),
    }
}

/// Rejects `--keep` for multiple runs.
pub(super) fn reject_keep(options: &RunArgs) -> Result<(), CliError> {
    if options.keep.is_some() {
        return Err(CliError::Usage(KEEP_NEEDS_ONE_RUN.to_string()));
    }
    Ok(())
}

/// Rejects `--keep`, `config.keep` and `config.strace` for multiple runs, whose files would
/// overwrite each other.
pub(super) fn reject_output_paths(
    selected: &[SelectedScenario<'_>],
    seed: u64,
    options: &RunArgs,
) -> Result<(), CliError> {
    reject_keep(options)?;
    for SelectedScenario { planner, .. } in selected {
        if !planner.subject().capabilities().saves_files {
            continue;
        }
        let paths = OutputPaths::take_from_plan(planner.subject(), &mut planner.plan(seed)?);
        if paths.keep.is_some() {
            return Err(CliError::Usage(KEEP_NEEDS_ONE_RUN.to_string()));
        }
        if paths.strace.is_some() {
            let message = "`config.strace` needs a single run: name one scenario and one --seed";
            return Err(CliError::Usage(message.to_string()));
        }
    }
    Ok(())
}

/// Rejects the options that do not apply to the nodes of this protocol.
pub(super) fn reject_unsupported_options(
    subject: &dyn Subject,
    options: &RunArgs,
) -> Result<(), CliError> {
    let capabilities = subject.capabilities();
    if options.break_at.is_some() && capabilities.external_processes {
        return Err(CliError::Usage("--break is for Rust nodes, not for real programs".into()));
    }
    for (option, path) in [("--keep", &options.keep), ("--strace", &options.strace)] {
        if path.is_some() && !capabilities.saves_files {
            let message = format!("{option} is for real programs, not for Rust nodes");
            return Err(CliError::Usage(message));
        }
    }
    Ok(())
}

/// Rejects options that would change the run stored in a repro.
pub(super) fn reject_repro_overrides(path: &str, options: &RunArgs) -> Result<(), CliError> {
    let flags = [
        ("--seed", options.seed.is_some()),
        ("--seeds", options.seeds.is_some()),
        ("--set", !options.sets.is_empty()),
    ];
    match flags.into_iter().find(|(_, is_set)| *is_set) {
        None => Ok(()),
        Some(("--set", _))
            if options.sets.iter().any(|set| set.starts_with("config.programs.")) =>
        {
            Err(CliError::Usage(format!(
                "{path} is a repro, which already determines the run: omit --set. To check a fix, \
                 rebuild the program and rerun the repro, or run the scenario with --set"
            )))
        }
        Some((option, _)) => Err(CliError::Usage(format!(
            "{path} is a repro, which already determines the run: omit {option}"
        ))),
    }
}
