//! `squall pack`: writes an archive of a repro and the files that its run uses, and replays it.

use crate::catalogue::Catalogue;
use crate::host::console::{Console, create_hang_watchdog};
use crate::host::exit::{CliError, Exit};
use crate::ops::{inputs, repro_file};
use crate::options::LimitArgs;
use squall_engine::event::Event;
use squall_engine::plan::Plan;
use squall_engine::subject::PlanError;
use squall_engine::trace::{Reader, RunState};
use squall_explore::files::{Temporary, format_write_error};
use squall_explore::repro::{Repro, StoredRepro};
use squall_explore::{Executor, Readers};
use std::fs;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;

#[derive(Debug, clap::Args)]
pub(crate) struct PackArgs {
    /// A repro of real programs. The archive is written beside it, as NAME.squall.tgz.
    #[arg(value_name = "REPRO")]
    repro: String,
    /// Abort if one handler runs longer than this.
    #[arg(long, value_name = "TIME", default_value = LimitArgs::DEFAULT_TIMEOUT)]
    handler_timeout: String,
}

/// Hashes the output of programs, which the digest omits.
#[derive(Default)]
struct OutputHash(DefaultHasher);

impl Reader for OutputHash {
    fn event(&mut self, event: &Event, state: &dyn RunState) {
        state.logs(event.id).iter().for_each(|record| record.message.hash(&mut self.0));
    }
}

pub(crate) fn pack(
    catalogue: &Catalogue,
    args: &PackArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let path = &args.repro;
    let usage = |problem: &str| CliError::Usage(format!("{path}: {problem}"));
    let stem = repro_file::stem(path).ok_or_else(|| {
        usage("not a repro; `squall run SCENARIO --seed N --pin FILE` writes one")
    })?;
    let timeout = inputs::parse_duration("--handler-timeout", &args.handler_timeout)?;
    let (subject, stored) = repro_file::read(catalogue, path)?;
    let portability = subject
        .portability()
        .ok_or_else(|| usage("its nodes are not real programs, so it runs without an archive"))?;
    repro_file::warn_changed_files(subject, &stored, path, console);
    let [partial, trace] = ["tgz", "trace"]
        .map(|end| Temporary::new(format!("{stem}.{}.{end}", std::process::id()).into()));
    let mut executor = Executor::new(subject, console.clock, create_hang_watchdog(timeout));
    let (mut output, mut replayed_output) = (OutputHash::default(), OutputHash::default());
    let listing = portability.pack(&stored.plan, &partial.path, &mut |plan| {
        output = OutputHash::default();
        let recorded = record(&mut executor, &stored, plan, &trace.path, &mut output);
        let recorded = recorded.map_err(|error| PlanError(format!("{path}: {error}")))?;
        Ok((recorded.to_json(), trace.path.clone()))
    })?;

    let (_, packed) = repro_file::read(catalogue, &partial.path.to_string_lossy())?;
    let outcome = executor.run(packed.plan.clone(), Some(&mut replayed_output))?.report.outcome;
    if packed.digest != Some(outcome.digest.to_string())
        || packed.signature != outcome.violation().map(|violation| violation.signature())
    {
        console.eprint_line(&format!(
            "squall: {path}: no archive was written, because its run differs; \
             `squall run --check-determinism` shows whether the repro itself repeats"
        ));
        return Ok(Exit::Nondeterministic);
    }
    if stored.digest.is_some() && stored.digest != packed.digest {
        console.eprint_line(&format!(
            "squall: warning: {path}: its run has changed; the new one is packed"
        ));
    }
    let archive = format!("{stem}{}", repro_file::ARCHIVE_EXTENSION);
    fs::rename(&partial.path, &archive)
        .map_err(|error| CliError::Usage(format_write_error(archive.as_ref(), &error)))?;
    console.eprint_line(
        "Check for secrets before you share the archive. It has the scenario, all output, and:",
    );
    for line in listing {
        console.eprint_line(&format!("  {}", repro_file::escape_newlines(&line)));
    }
    let same =
        if output.0.finish() == replayed_output.0.finish() { "and the same" } else { "but other" };
    console.eprint_line(&format!(
        "Its replay has the same digest, {}, {same} output.",
        outcome.digest
    ));
    console.print_line(&archive)?;
    Ok(Exit::Fine)
}

/// Records and traces `plan`, and returns an updated copy of `stored`. The violation must match.
fn record(
    executor: &mut Executor<'_>,
    stored: &StoredRepro,
    plan: &Plan,
    trace: &Path,
    output: &mut OutputHash,
) -> Result<StoredRepro, PlanError> {
    let mut recorded = stored.clone();
    recorded.repro = Repro::record(plan.clone(), stored.origin.clone(), &mut |plan, reader| {
        let mut readers = Readers::default().and(Some(reader)).and(Some(&mut *output));
        let run = executor.write_trace(plan.clone(), trace, readers.as_reader());
        Ok(run.map_err(|error| PlanError(error.0))?.report)
    })?;
    if recorded.signature != stored.signature {
        let [old, new] =
            [stored, &recorded].map(|it| it.signature.as_deref().unwrap_or("no violation"));
        return Err(PlanError(format!("it recorded {old}, but its run now has {new}")));
    }
    Ok(recorded)
}
