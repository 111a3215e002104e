//! Runs plans and reads files for the background thread of the replay.

use crate::catalogue::Catalogue;
use crate::host::console::{Console, OutputStyle};
use crate::host::exit::CliError;
use crate::ops::baseline::{read_baseline, write_baseline};
use crate::ops::recording::{LoadedRun, find_sibling_repro, load_run_in_job, prepare_for_people};
use crate::ops::repro_file::{self, planner_from_origin};
use crate::ops::what_if::ReplayRunner;
use crate::options::SourceArgs;
use crate::output::formatting::shell_quote_path;
use squall_explore::RunHandles;
use squall_explore::job::Job;
use squall_explore::repro::Origin;
use squall_explore::sweep::{Finding, KnownFailures};
use squall_replay::{Backend, LoadedRepro, Recording, Runner};
use std::io;
use std::path::Path;
use std::time::Duration;

pub(crate) struct ReplayBackend<'a> {
    pub(crate) catalogue: &'a Catalogue,
    pub(crate) source: &'a SourceArgs,
    pub(crate) program: String,
    pub(crate) handler_timeout: Duration,
    pub(crate) clock: &'a (dyn Fn() -> Duration + Sync),
}

impl<'a> ReplayBackend<'a> {
    /// Loads a file, and adds what the command line would print about it to `notes`.
    fn load_file(
        &self,
        path: &str,
        job: &Job,
        notes: &mut Vec<u8>,
    ) -> Result<LoadedRun<'a>, String> {
        let mut console = Console {
            input: &mut io::empty(),
            out: &mut io::sink(),
            err: notes,
            out_is_terminal: false,
            err_is_terminal: false,
            no_color: true,
            program: self.program.clone(),
            clock: self.clock,
            interrupted: &|| job.is_cancelled(),
            entropy: &|| 0,
            environment: &|_| None,
            paint: OutputStyle::default(),
        };
        let source = SourceArgs { source: path.to_string(), ..self.source.clone() };
        load_run_in_job(self.catalogue, &source, Some(job), &mut console)
            .map_err(CliError::into_message)
    }

    /// Reads the trace file next to a repro. Returns `None` if the trace has a different plan.
    fn load_trace(&self, repro: &Path, job: &Job) -> Option<LoadedRun<'a>> {
        let trace = repro.with_extension("trace").display().to_string();
        let mut run = self.load_file(&trace, job, &mut Vec::new()).ok()?;
        let (path, _) = find_sibling_repro(&trace, &run.recording.header.plan)?;
        if let Ok((subject, stored)) = repro_file::read(self.catalogue, &path) {
            // What-ifs need the repro's plan, whose paths are resolved for this host.
            run.recording.header.plan = stored.repro.plan;
            run.code = Some((subject, stored.repro.origin));
        }
        Some(run)
    }
}

impl Backend for ReplayBackend<'_> {
    fn with_runner(
        &self,
        run: &Recording,
        origin: &Origin,
        handles: &RunHandles,
        work: &mut dyn FnMut(&mut dyn Runner),
    ) {
        let Some(subject) = self.catalogue.subject(&run.header.plan.scenario.protocol) else {
            return;
        };
        work(&mut ReplayRunner {
            subject,
            origin: origin.clone(),
            handles: handles.clone(),
            planner: planner_from_origin(subject, origin).as_ref(),
            program: self.program.clone(),
            flags: self.source.limit.format_flags(),
            handler_timeout: self.handler_timeout,
            clock: self.clock,
        });
    }

    fn load(&self, repro: &Path, job: &Job) -> Result<LoadedRepro, String> {
        let (path, mut notes) = (repro.display().to_string(), Vec::new());
        let LoadedRun { mut recording, code, .. } = match self.load_trace(repro, job) {
            Some(run) => run,
            None => self.load_file(&path, job, &mut notes)?,
        };
        prepare_for_people(&mut recording, &path);
        let flags = self.source.limit.format_flags();
        Ok(LoadedRepro {
            recording: recording.into(),
            origin: code.map(|(_, origin)| origin),
            command: format!("{} replay {}{flags}", self.program, shell_quote_path(&path)),
            notes: String::from_utf8_lossy(&notes).lines().map(String::from).collect(),
        })
    }

    fn update_baseline(&self, path: &str, groups: &[Finding]) -> Result<KnownFailures, String> {
        let read = || read_baseline(path, true).map_err(CliError::into_message);
        if !groups.is_empty() {
            write_baseline(path, read()?, groups).map_err(CliError::into_message)?;
        }
        read()
    }

    fn run_flags(&self) -> Vec<String> {
        shlex::split(&self.source.limit.format_flags()).unwrap_or_default()
    }
}
