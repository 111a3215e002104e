//! Boots a scenario's programs without faults, so that operations derived from `config.api` can be
//! tried on them. The requests are sent in the epilogue of an otherwise empty run.

use super::{Purpose, StartedRun, recordings, scripts, start_run};
use crate::config::build::{ReadFiles, remove_incidentals};
use crate::config::{Client, Config, SuccessMark};
use crate::experiments::Booted;
use crate::host::{Epilogue, ProgramHost, ProgramProtocol};
use crate::server::Programs;
use crate::workloads::declared::{Codec, EXPECTED_MARK, Rounds, Secrets};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use squall::captured_values::CapturedValues;
use squall::engine::digest::FixedHasher;
use squall::engine::event::Event;
use squall::engine::plan::Plan;
use squall::engine::scenario::{Document, ScenarioError};
use squall::engine::subject::{
    Derivation, OutputPaths, PlanError, Planner, ProtocolSubject, RunOptions,
};
use squall::engine::trace::{Reader, RunState};
use squall::prelude::Span;
use squall_config::api::{Exchange, Source};
use squall_config::toml::format_value;
use squall_experiments::derive::check_sources;
use squall_experiments::derive::{Account, ApiTrial, OnProgress, Progress, Recording, Stop};
use std::cell::RefCell;
use std::hash::Hasher;
use std::path::Path;

/// How many operations in a row may break the system. More suggest that it fails by itself.
const REBOOTS_MAX: usize = 12;

/// A trial as [`Derivation::state`] has it.
#[derive(Serialize, Deserialize)]
struct StoredTrial {
    /// A hash of the programs, the descriptions and the settings.
    inputs: String,
    /// A trial that lacks these is repeated, since its programs may have changed.
    files: ReadFiles,
    #[serde(default)]
    account: Account,
    /// A [`Stage`] without its secrets, because CI systems cache the file.
    stage: Value,
    /// The command line sets this to end an unfinished trial soon. It is never stored.
    #[serde(default, skip_serializing)]
    skips_guesses: bool,
}

impl StoredTrial {
    fn read_stage(&self, secrets: &Secrets) -> Option<Stage> {
        let mut stage = self.stage.clone();
        secrets.put_back(&mut stage);
        Stage::deserialize(stage).ok()
    }

    /// Returns the result of a finished trial.
    fn to_derivation(&self, secrets: &Secrets) -> Option<Derivation> {
        let Stage::Finished { config, report, described, failing, crashes } =
            self.read_stage(secrets)?
        else {
            return None;
        };
        let mut derivation = Derivation::default();
        derivation.config = config;
        derivation.report = report;
        derivation.described = described;
        derivation.failing_writes = failing;
        derivation.crashes = crashes;
        derivation.state = json!(self);
        Some(derivation)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Stage {
    Unfinished(Box<Progress>),
    Finished {
        config: Value,
        report: Vec<String>,
        described: Vec<String>,
        failing: Vec<String>,
        #[serde(default)]
        crashes: Vec<Value>,
    },
}

/// Returns a hash of everything that the result of a trial depends on.
fn identify_inputs(
    boots: &[&Plan],
    table: &Value,
    codec: &Codec,
    descriptions: u64,
    recorded: &[Vec<Exchange>],
) -> String {
    let mut plans = Vec::new();
    for boot in boots {
        let mut plan = Plan { name: String::new(), ..(*boot).clone() };
        remove_incidentals(&mut plan);
        plans.push(plan);
    }
    let keys = ["api", "operations", "protos", "session", "success"].map(|key| &table[key]);
    let (wait, protos) = (&table["compare"]["wait"], codec.protos.to_inline());
    let inputs = json!([plans, keys, wait, protos, descriptions, env!("CARGO_PKG_VERSION")]);
    let mut hasher = FixedHasher::new();
    hasher.write(inputs.to_string().as_bytes());
    for Exchange { method, target, headers, body, status, content, .. } in recorded.iter().flatten()
    {
        // The length stands for a response, since all of them may be hundreds of megabytes.
        let texts = [method, target, body].map(String::as_str);
        headers
            .iter()
            .map(|(_, value)| value)
            .chain(texts)
            .for_each(|own| hasher.write(own.as_bytes()));
        hasher.write_u16(*status);
        hasher.write_usize(content.len());
    }
    format!("{:016x}", hasher.finish())
}

fn to_derivation(
    trial: &ApiTrial<'_>,
    inputs: String,
    secrets: &Secrets,
    account: Account,
    was_stopped: bool,
) -> Derivation {
    let mut derivation = trial.to_derivation();
    let hidden = CapturedValues::new(&secrets.to_annex());
    derivation.report.iter_mut().for_each(|line| *line = hidden.hide(line));
    for crash in &mut derivation.crashes {
        crash["sentence"] = hidden.hide(crash["sentence"].as_str().unwrap_or_default()).into();
    }
    let stage = if was_stopped {
        Stage::Unfinished(trial.progress().clone().into())
    } else {
        Stage::Finished {
            config: derivation.config.clone(),
            report: derivation.report.clone(),
            described: derivation.described.clone(),
            failing: derivation.failing_writes.clone(),
            crashes: derivation.crashes.clone(),
        }
    };
    let mut stage = json!(stage);
    secrets.take_out(&mut stage);
    // The next command continues from the state before any guess was skipped.
    if !trial.has_skipped_guesses() {
        let files = ReadFiles::current();
        derivation.state =
            json!(StoredTrial { inputs, files, account, stage, skips_guesses: false });
    }
    derivation.was_stopped = was_stopped;
    derivation
}

pub(crate) fn derive(
    document: &Document,
    options: &RunOptions<'_>,
    earlier: &Value,
    on_progress: &mut OnProgress<'_>,
) -> Result<Derivation, ScenarioError> {
    let locate = |message: String| document.error_at(&["config", "api"], message);
    let (mut config, table) = (Config::of_document(document)?, document.config::<Value>()?);
    if document.has_key(&["config", "client"])
        && !matches!(config.client, Client::Http | Client::Etcd)
    {
        return Err(locate("an API description needs `client = \"http\"`".to_string()));
    }
    if let Some(message) = crate::validate::commands::check_start(&config) {
        return Err(document.error_at(&["config", "start"], message.to_string()));
    }
    if let Some(field) = config.success.as_ref().and_then(SuccessMark::find_invalid_field) {
        return Err(document.error_at(&["config", "success", field], EXPECTED_MARK.to_string()));
    }
    config.operations.retain(|_, it| !it.skip);
    let directory = Path::new(document.name()).parent().unwrap_or(Path::new(""));
    let descriptions = check_sources(&config, directory).map_err(locate)?;
    let mut recorded = recordings::read_files(&config, directory).map_err(locate)?;
    let (codec, plan) = (Codec::new(&config, directory).map_err(locate)?, plan_boot(document, "")?);
    let tests = plan_tests(document, &config, directory, &plan)?;
    let plans = [&plan].into_iter().chain(tests.iter().map(|(_, plan)| plan));
    let inputs = identify_inputs(&Vec::from_iter(plans), &table, &codec, descriptions, &recorded);
    ReadFiles::start_recording();
    let stored = StoredTrial::deserialize(earlier)
        .ok()
        .filter(|stored| stored.inputs == inputs && stored.files.resume());
    if let Some(stored) = &stored
        && !Secrets::are_taken_out(&stored.stage)
        && let Some(derivation) = stored.to_derivation(&Secrets::default())
    {
        return Ok(derivation);
    }
    // This announces the first boot. Each call makes some progress, however late it is.
    if !tests.is_empty() {
        _ = on_progress(0, 0);
    }
    let mut notes = Vec::new();
    for (test, plan) in &tests {
        let traffic = recordings::record(*test, &config, plan, options)
            .map_err(|error| super::plan_error(document.name(), error.0))?;
        recorded.push(traffic.exchanges);
        notes.extend(traffic.omissions);
    }
    let recording = (!recorded.is_empty()).then(|| Recording::new(recorded, &config));
    let recording = recording.transpose().map_err(locate)?;
    let overrides = &table["operations"];
    let configure = |recording: &Recording| recording.configure(&config, overrides, Account::New);
    let secrets = Secrets::new(recording.as_ref().map(configure).as_ref().unwrap_or(&config));
    if let Some(derivation) = stored.as_ref().and_then(|stored| stored.to_derivation(&secrets)) {
        return Ok(derivation);
    }
    if tests.is_empty() {
        _ = on_progress(0, 0);
    }
    Setting { document, options, plan, directory, overrides, inputs, recording, secrets, notes }
        .try_accounts(&config, stored, on_progress)
}

/// Returns the tests and the scripts of `config.api`, each with the plan that runs it.
fn plan_tests<'a>(
    document: &Document,
    config: &'a Config,
    directory: &Path,
    boot: &Plan,
) -> Result<Vec<(Source<'a>, Plan)>, ScenarioError> {
    let mut tests = Vec::new();
    for source in config.api.iter().map(|entry| Source::new(entry)) {
        if source.is_test(config) {
            tests.push((source, plan_boot(document, source.place)?));
        } else if source.is_script(config) {
            let locate = |message| document.error_at(&["config", "api"], message);
            tests.push((source, scripts::plan(source, directory, boot).map_err(locate)?));
        }
    }
    Ok(tests)
}

/// What all boots of a trial have in common.
struct Setting<'a, 'o> {
    document: &'a Document,
    options: &'a RunOptions<'o>,
    plan: Plan,
    directory: &'a Path,
    overrides: &'a Value,
    inputs: String,
    recording: Option<Recording>,
    secrets: Secrets,
    /// The lines of the report about the scripts.
    notes: Vec<String>,
}

impl Setting<'_, '_> {
    fn error(&self, message: String) -> ScenarioError {
        self.document.error_at(&["config", "api"], message)
    }

    /// Runs the trial with the first account whose login works.
    fn try_accounts(
        &self,
        config: &Config,
        stored: Option<StoredTrial>,
        on_progress: &mut OnProgress<'_>,
    ) -> Result<Derivation, ScenarioError> {
        let skips_guesses = stored.as_ref().is_some_and(|trial| trial.skips_guesses);
        let stored =
            stored.and_then(|trial| Some((trial.account, trial.read_stage(&self.secrets)?)));
        let (accounts, mut progress) = match (stored, &self.recording) {
            (Some((account, Stage::Unfinished(progress))), _) => (vec![account], *progress),
            (_, Some(recording)) => (recording.list_accounts(), Progress::default()),
            (_, None) => (vec![Account::Recorded], Progress::default()),
        };
        let mut first_problem = None;
        for account in accounts {
            let recorded = self.recording.as_ref();
            let configured = recorded.map(|own| own.configure(config, self.overrides, account));
            let config = configured.as_ref().unwrap_or(config);
            let mut trial = ApiTrial::new(config, self.overrides, self.directory);
            recorded.into_iter().for_each(|recording| trial.replay(recording, account));
            trial.add_notes(&self.notes);
            trial.resume(std::mem::take(&mut progress));
            if skips_guesses {
                trial.skip_guesses();
            }
            let was_stopped = match self.run(&mut trial, config, on_progress)? {
                Ok(()) => false,
                Err(Stop::Cancelled) => true,
                Err(Stop::Login(problem)) => {
                    first_problem.get_or_insert(problem);
                    continue;
                }
                Err(Stop::Error(message)) => return Err(self.error(message)),
                Err(Stop::Reboot) => {
                    let names = trial.list_harmful().join(", ");
                    let advice = format!("give these `skip = true`: {names}");
                    return Err(
                        self.error(format!("too many operations break the system; {advice}"))
                    );
                }
            };
            return Ok(to_derivation(
                &trial,
                self.inputs.clone(),
                &self.secrets,
                account,
                was_stopped,
            ));
        }
        let failed = self.recording.as_ref().zip(first_problem);
        let (recording, problem) = failed.expect("only a recorded login has several tries");
        Err(self.error(recording.explain_failed_login(&problem)))
    }

    /// Boots the programs until the trial ends, or has asked for too many boots.
    fn run(
        &self,
        trial: &mut ApiTrial<'_>,
        config: &Config,
        on_progress: &mut OnProgress<'_>,
    ) -> Result<Result<(), Stop>, ScenarioError> {
        let mut codec =
            Codec::new(config, self.directory).map_err(|problem| self.error(problem))?;
        let (mut reboots, on_progress) = (0, RefCell::new(on_progress));
        while reboots <= REBOOTS_MAX {
            codec.success = trial.success_mark().cloned();
            let (working, before_boot) = (trial.count_working(), trial.progress().clone());
            let on_step = &|| _ = on_progress.borrow_mut()(0, 0);
            let result = boot(&self.plan, self.options, on_step, &mut |epilogue| {
                let mut booted = Booted::new(epilogue, config, &codec);
                let result = trial.run(&mut booted, *on_progress.borrow_mut());
                trial.add_unresolved(booted.unresolved);
                result
            });
            // A cancelled task has seen programs that do not answer, so only earlier boots count.
            if result.is_err() && reboots > 0 && super::is_cancelled(self.options) {
                trial.resume(before_boot);
                return Ok(Err(Stop::Cancelled));
            }
            match result.map_err(|error| super::plan_error(self.document.name(), error.0))? {
                Err(Stop::Reboot) if trial.count_working() > working => reboots = 1,
                Err(Stop::Reboot) => reboots += 1,
                result => return Ok(result),
            }
        }
        Ok(Err(Stop::Reboot))
    }
}

/// Rejects a scenario whose descriptions have not been turned into operations.
pub(super) fn require_derived(document: &Document) -> Result<(), ScenarioError> {
    let is_pending =
        |it: Config| !it.api.is_empty() && !it.operations.values().any(|it| it.derived);
    if document.has_key(&["config", "api"]) && Config::of_document(document).is_ok_and(is_pending) {
        let message =
            "`api` needs the command line; `squall describe FILE --toml` prints its operations";
        return Err(document.error_at(&["config", "api"], message.to_string()));
    }
    Ok(())
}

/// Returns a plan that only starts the programs and runs their setup, and the driver named `test`.
fn plan_boot(document: &Document, test: &str) -> Result<Plan, ScenarioError> {
    let mut document = document.clone();
    for key in [
        "api",
        "compare",
        "operations",
        "operations_from",
        "protos",
        "session",
        "success",
        "workload",
    ] {
        document.set(&format!("config.{key}=''"))?;
        document = document.split_config_key(key).map_or(document.clone(), |it| it.1);
    }
    let scenario = "scenario={ protocol = 'programs', duration = '1s', calm = '1s' }";
    for setting in [
        scenario,
        "config.start=ready",
        "cluster.clients=0",
        "faults=[]",
        "config.rollout=[]",
        "chaos={}",
        "workload={}",
        "checks={}",
        "measures={}",
    ] {
        document.set(setting)?;
    }
    // Drivers and final checks leave only the plan, because a node may exist just for them.
    let mut checks = Config::of_document(&document)?.final_checks;
    checks.iter_mut().for_each(|check| check.history = false);
    document.set(&format!("config.final_checks={}", format_value(&json!(checks))))?;
    let mut plan = Planner::new(crate::subject(), document)?.plan(0)?;
    if let Some(mut config) = Config::of_plan(&plan) {
        config.drivers.retain(|driver| driver.test && driver.name == test);
        Config { final_checks: Vec::new(), ..config }.store_in(&mut plan);
    }
    Ok(plan)
}

pub(super) fn boot<T>(
    plan: &Plan,
    outer: &RunOptions<'_>,
    on_step: &dyn Fn(),
    work: &mut dyn FnMut(Epilogue<'_>) -> T,
) -> Result<T, PlanError> {
    let mut reader = BootReader(on_step);
    let mut options = super::inherit_options(outer);
    options.reader = Some(&mut reader);
    let purpose = Purpose::Control(&Rounds::default());
    let StartedRun { plan, config, run, .. } =
        start_run::<Programs>(plan, &OutputPaths::default(), purpose, &mut options)?;
    let host = ProgramHost::<Programs>::new(
        run.clone(),
        Programs::shared_state(&plan, &config, run.rules),
    );
    let outcome = ProtocolSubject::<Programs>::new().run_on(&plan, options, host)?.report.outcome;
    run.error().map_or(Ok(()), Err)?;
    if let Some(violation) = outcome.violation() {
        return Err(PlanError(format!(
            "the programs fail without requests: {}",
            violation.sentence
        )));
    }
    let result = work(Epilogue::new(&run, &outcome, outer.tracker.as_deref()));
    // The trial treats a node that exceeds its memory limit as a crash.
    if run.memory_excess.get().is_some() {
        return Ok(result);
    }
    run.error().map_or(Ok(result), Err)
}

/// Calls a function after each step of a boot.
struct BootReader<'a>(&'a dyn Fn());

impl Reader for BootReader<'_> {
    fn wants_text(&self) -> bool {
        false
    }

    fn wants_logs(&self) -> bool {
        false
    }

    fn boot_step(&mut self, _: Span, _: &str, _: &[String]) {
        (self.0)();
    }

    fn event(&mut self, _: &Event, _: &dyn RunState) {}
}
