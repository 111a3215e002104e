//! Resolves a repro, or a scenario and a seed, to the failing run that it selects.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::CliError;
use crate::host::slow_build;
use crate::ops::limits::SearchLimits;
use crate::ops::repro_file::Substitute;
use crate::ops::{inputs, repro_file};
use crate::options::FailureArgs;
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_explore::repro::Origin;
use std::path::Path;

/// A failing run selected on the command line.
pub(crate) struct FailingRun<'a> {
    pub(crate) subject: &'a dyn Subject,
    pub(crate) plan: Plan,
    pub(crate) origin: Origin,
    pub(crate) is_shrunk: bool,
    /// The scenario name or file path, shown in the heading.
    pub(crate) name: String,
}

/// Resolves the arguments, either a repro or a scenario and a seed, to a failing run.
/// With `announce_commands`, lists the commands of a repro before it starts them.
pub(crate) fn load_failing_run<'a>(
    catalogue: &'a Catalogue,
    arguments: &FailureArgs,
    console: &mut Console<'_>,
    limits: SearchLimits,
    announce_commands: bool,
) -> Result<FailingRun<'a>, CliError> {
    let FailureArgs { what: source, seed, sets, .. } = arguments;
    if seed.is_none() && !sets.is_empty() {
        return Err(CliError::Usage("--request needs a scenario and --seed".to_string()));
    }
    let name = source.clone();
    if repro_file::is_repro(source) {
        if seed.is_some() {
            let message =
                format!("{source} is a repro, which already determines the run: omit --seed");
            return Err(CliError::Usage(message));
        }
        let (subject, repro) = repro_file::read(catalogue, source)?;
        if announce_commands {
            repro_file::announce_commands(subject, &repro, source, console);
        }
        repro_file::warn_changed_files(subject, &repro, source, console);
        let mut executor = limits.executor(subject, console);
        let outcome = executor.run_without_history(repro.plan.clone(), None)?.report.outcome;
        let (plan, is_shrunk) = match repro_file::find_substitute(
            &mut executor,
            (source, &repro),
            &outcome,
            console,
        )? {
            Some(Substitute { plan, is_shrunk }) => (plan, is_shrunk),
            None => (repro.plan.clone(), repro.is_shrunk(Some(subject))),
        };
        return Ok(FailingRun { subject, plan, origin: repro.repro.origin, is_shrunk, name });
    }
    if let Some(stem) = source.strip_suffix(".trace") {
        let repro_path = format!("{stem}{}", repro_file::EXTENSION);
        return Err(CliError::Usage(match Path::new(&repro_path).is_file() {
            true => format!("{source} is a trace; use the repro next to it, {repro_path}"),
            false => format!("{source} is a trace; use a repro, or a scenario with --seed"),
        }));
    }
    let Some(seed) = seed else {
        // Report an unknown scenario name before complaining about the missing seed.
        inputs::load_scenarios(catalogue, source, &[], console)?;
        let message = format!("{source} is a scenario: add --seed N to choose a run");
        return Err(CliError::Usage(message));
    };
    let seed = inputs::parse_seed(seed)?;
    let selected =
        inputs::select_scenarios(catalogue, std::slice::from_ref(source), sets, console)?;
    let [selected] = selected.as_slice() else {
        return Err(CliError::Usage(format!("{source} matches several scenarios; name one")));
    };
    slow_build::note_for_programs(selected.planner.subject(), console);
    let plan = selected.planner.plan(seed)?;
    let origin = repro_file::build_origin(selected, seed, sets);
    Ok(FailingRun { subject: selected.planner.subject(), plan, origin, is_shrunk: false, name })
}
