//! Measures how often the variants of a saved repro fail, and stores that rate in the repro.

use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::{inputs, repro_file};
use crate::output::formatting::shell_quote_path;
use squall_config::programs::RecordedHost;
use squall_engine::subject::Subject;
use squall_explore::job::Job;
use squall_explore::repro::StoredRepro;
use squall_explore::watchdog::{Watchdog, cleanup, print_before_exit};
use squall_explore::{Executor, FinishedRun, RunHandles, verify};
use std::time::Duration;

/// The limits of a measurement. A variant that hangs ends the process, so measuring is the last
/// step of a command.
pub(crate) struct Measurement<'a> {
    /// See [`verify::measure`].
    pub(crate) earlier_runs: u64,
    pub(crate) stop: &'a dyn Fn() -> bool,
    /// Cancelling this job discards the measurement.
    pub(crate) job: Option<&'a Job>,
    pub(crate) handler_timeout: Duration,
    /// The command's exit status. The process exits with this status even if a variant hangs.
    pub(crate) exit: Exit,
}

impl Measurement<'_> {
    /// Measures the repro that is saved at `path`, unless its scenario expects the violation.
    /// `run` is the repro's run, if the caller has it.
    pub(crate) fn add_to_file(
        &self,
        subject: &dyn Subject,
        (path, mut repro): (&str, StoredRepro),
        run: Option<&FinishedRun>,
        console: &mut Console<'_>,
    ) -> Result<(), CliError> {
        if repro.signature.is_none() || repro.plan.scenario.expect.is_some() {
            return Ok(());
        }
        console.flush()?;
        let mut executor = Executor::new(subject, console.clock, self.watchdog())
            .with_handles(&RunHandles::default().with_job(self.job));
        let mut rerun = None;
        if run.is_none() && !(self.stop)() {
            rerun = executor.run_without_history(repro.plan.clone(), None).ok();
        }
        if let Some(run) = run.or(rerun.as_ref()).filter(|run| repro.has_symptom_of(run)) {
            console.show_progress("measuring variants");
            verify::measure(&mut executor, &mut repro, run, self.earlier_runs, self.stop);
            console.show_progress("");
            if self.job.is_some_and(Job::is_cancelled) {
                // The rate counts the abandoned variant as one that did not fail.
                repro.variants = None;
            } else {
                store_measurement(path, &repro)?;
            }
        }
        // Real programs often need a longer measurement. It must be made before the bug is fixed.
        if verify::needs_measuring(&repro) && subject.starts_programs() {
            let command = format_measure_command(path, console);
            console.eprint_line(&format!("to verify a fix later, run this before it: {command}"));
        }
        Ok(())
    }

    fn watchdog(&self) -> Watchdog {
        let code = i32::from(self.exit.code());
        Watchdog::new(self.handler_timeout, move |_| {
            print_before_exit("squall: a variant hangs, so no failure rate is stored".to_string());
            cleanup::run();
            std::process::exit(code);
        })
    }
}

/// Updates only the measurement in the file, since loading the repro may rewrite its paths.
pub(crate) fn store_measurement(path: &str, measured: &StoredRepro) -> Result<(), CliError> {
    let mut stored = StoredRepro::parse(&inputs::read_file_with_hint(path)?)
        .map_err(|error| CliError::Usage(error.format_with_file(path)))?;
    (stored.cause, stored.variants) = (measured.cause.clone(), measured.variants.clone());
    stored.exercised.clone_from(&measured.exercised);
    stored.excuses.clone_from(&measured.excuses);
    if let Some(record) = RecordedHost::of(&measured.plan.config).exec {
        RecordedHost::edit(&mut stored.repro.plan.config, |host| {
            host.exec.get_or_insert_default().variables = record.variables;
        });
    }
    repro_file::write(path, &stored)
}

pub(crate) fn format_measure_command(path: &str, console: &Console<'_>) -> String {
    format!("{} verify --measure {}", console.program, shell_quote_path(path))
}
