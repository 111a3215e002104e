//! `--keep` and `--strace`: where one run of real programs saves its output.

use super::RunArgs;
use crate::host::exit::CliError;
use crate::ops::inspection::CORES_DIRECTORY;
use squall_engine::inspection::DumpTarget;
use squall_engine::plan::Plan;
use squall_engine::subject::{OutputPaths, Subject};
use std::fs::File;

/// Returns the absolute output paths. `--keep` and `--strace` override the scenario's `configured`
/// paths. Creates the syscall log, so that a bad path is reported before the run.
pub(super) fn prepare_output_paths(
    options: &RunArgs,
    mut configured: OutputPaths,
) -> Result<OutputPaths, CliError> {
    if let Some(path) = &options.keep {
        configured.keep = Some(to_absolute("--keep", path)?);
    }
    if let Some(path) = options.strace.clone().or(configured.strace.take()) {
        let absolute = to_absolute("--strace", &path)?;
        File::create(&absolute)
            .map_err(|error| CliError::Usage(format!("--strace {path}: {error}")))?;
        configured.strace = Some(absolute);
    }
    Ok(configured)
}

/// Like [`prepare_output_paths`], with the paths that `plan` configures and a directory for cores.
pub(super) fn prepare_single_run_paths(
    options: &RunArgs,
    subject: &dyn Subject,
    plan: &mut Plan,
) -> Result<OutputPaths, CliError> {
    let mut paths = prepare_output_paths(options, OutputPaths::take_from_plan(subject, plan))?;
    let limit = options.dump_limit.count();
    paths.cores = (limit > 0).then(|| DumpTarget::new(CORES_DIRECTORY.to_string(), limit));
    Ok(paths)
}

fn to_absolute(option: &str, path: &str) -> Result<String, CliError> {
    let error = |reason: &str| CliError::Usage(format!("{option} {path}: {reason}"));
    let absolute = std::path::absolute(path).map_err(|cause| error(&cause.to_string()))?;
    absolute.into_os_string().into_string().map_err(|_| error("the path is not UTF-8"))
}
