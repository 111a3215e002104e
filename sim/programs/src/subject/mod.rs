//! The [`Subject`] through which the command line plans and runs a protocol of real programs.

mod checksums;
mod controls;
pub(crate) mod derivation;
mod detectors;
mod inspect;
mod load_generators;
mod memory;
mod moving;
mod new_work;
mod outages;
mod packing;
mod plan_config;
mod recordings;
mod scripts;
mod unused_properties;

use crate::assertions::Assertions;
use crate::base::{InvalidSetting, Rules};
use crate::config::{Config, declared_needs};
use crate::experiments::comparison;
use crate::files::{image, needs, project, test_templates};
use crate::health;
use crate::host::{ProgramHost, ProgramProtocol, Run, coverage, doctor, dumps, prelude};
use crate::validate::validate_commands;
use crate::workloads::declared;
use crate::workloads::declared::Rounds;
use checksums::Checksums;
use controls::Controls;
use plan_config::SplitPlan;
use serde_json::Value;
use squall::engine::handler_tracker::HandlerTracker;
use squall::engine::inspection::{Inspection, InspectionRequest};
use squall::engine::plan::{Plan, merge_config};
use squall::engine::run::{Ending, Outcome};
use squall::engine::scenario::protocol_info::PANIC;
use squall::engine::scenario::schema::{KeyDoc, TableDoc};
use squall::engine::scenario::{Document, ProtocolInfo, Roster, Scenario, ScenarioError};
use squall::engine::sim::ProtocolWarning;
use squall::engine::subject::{
    Capabilities, Finding, OutputPaths, PlanError, PlanKey, ProgramCommand, ProtocolSubject,
    RunOptions, RunOutput, Subject,
};
use squall::prelude::*;
use squall_experiments::{Experiment, Task, learn_replica_fields};
use squall_tracer::ipc::CoreSettings;
use std::path::Path;
use std::rc::Rc;
use unused_properties::omit_unused_properties;

/// Starting a run's programs takes about as much host time as simulating this many events.
const STARTUP_EVENTS: u64 = 400;
/// The host time that one event of a real program takes, as a multiple of the time for a node that
/// is simulated in Rust.
const EVENT_COST: u64 = 25;
/// The keys of `[config]` that apply to the whole run. A restart fault cannot override them.
const RUN_KEYS: [&str; 16] = [
    "rollout",
    "api",
    "compare",
    "protos",
    "session",
    "success",
    "from_host",
    "needs",
    "slow",
    "start",
    "workload",
    "operations",
    "operations_from",
    "setup",
    "drivers",
    "final_checks",
];

/// Runs a protocol on a [`ProgramHost`].
pub(crate) struct ProgramSubject<P>(pub(crate) ProtocolSubject<P>);

impl<P: ProgramProtocol> Subject for ProgramSubject<P> {
    fn about(&self) -> &'static str {
        self.0.about()
    }

    fn page(&self) -> &'static str {
        self.0.page()
    }

    fn facts(&self) -> ProtocolInfo {
        self.0.facts()
    }

    fn typed(&self, document: &Document) -> Result<(Scenario, Value), ScenarioError> {
        if let Some((source, rest)) = document.split_config_key(project::SOURCE_KEY) {
            let _files = project::enter_source(source.as_ref())
                .map_err(|error| document.error_at(&["config", project::SOURCE_KEY], error.0))?;
            let (scenario, mut config) = self.typed(&rest)?;
            config[project::SOURCE_KEY] = source.into();
            return Ok((scenario, config));
        }
        derivation::require_derived(document)?;
        if let Some(expanded) = squall_config::programs::rollout::expand(document)? {
            return self.typed(&expanded);
        }
        if let Some(subject) = P::WORKLOAD_SUBJECT
            && ["workload", "operations", "operations_from"]
                .iter()
                .any(|key| document.has_key(&["config", key]))
        {
            let load = |it: &Document| {
                subject.typed(&declared::with_inline_protos(declared::with_default_clients(it)?)?)
            };
            return declared::with_source_operations(document, load);
        }
        let (mut scenario, untyped) = self.0.typed(document)?;
        let mut config: P::Config = document.config()?;
        let locate = |error: InvalidSetting| {
            let path: Vec<&str> = error.path.iter().map(String::as_str).collect();
            document.error_at(&path, error.message)
        };
        P::validate(&scenario, &config).map_err(locate)?;
        needs::validate(&declared_needs(&untyped), &untyped).map_err(locate)?;
        validate_restarts::<P>(document, &scenario, &untyped)?;
        // Write the current defaults into the new plan. Older stored plans lack these keys, and so
        // keep their behaviour.
        P::apply_defaults(document, &mut scenario, &mut config);
        scenario.checks.wait_for_ready.get_or_insert(true);
        scenario.budget.at_least.get_or_insert(1);
        let scenario_dir = Path::new(document.name()).parent().unwrap_or(Path::new(""));
        let config =
            resolve_host_files::<P>(&mut scenario, &config, scenario_dir).map_err(locate)?;
        Ok((scenario, config))
    }

    fn check(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        if let Some(subject) = workload_subject::<P>(plan) {
            return subject.check(name, plan);
        }
        let _files = project::enter(&plan.config).map_err(|error| plan_error(name, error.0))?;
        let split = SplitPlan::new(plan).map_err(|error| plan_error(name, error.0))?;
        comparison::validate(plan, split.experiment).map_err(|error| plan_error(name, error))?;
        let (plan, config) = parse_plan::<P>(name, plan)?;
        self.0.check(name, &plan)?;
        needs::validate(&declared_needs(&plan.config), &plan.config)
            .map_err(|error| plan_error(name, format!("plan.config: {}", error.message)))?;
        let (config, roster) = (P::programs(&config), Roster::new(&plan.cluster, &[]));
        if let Some(kind) = roster.kinds().find(|kind| !config.programs.contains_key(*kind)) {
            let message = format!("plan.config: the nodes of the kind `{kind}` have no command");
            return Err(plan_error(name, message));
        }
        let scenario = plan.as_scenario();
        let commands = validate_commands(&scenario, &config, &roster)
            .and_then(|()| declared::validate_plan(&plan, &config));
        commands.and(crate::external::validate(&scenario, &config, &roster, true)).map_err(
            |error| plan_error(name, format!("plan.{}: {}", error.path.join("."), error.message)),
        )
    }

    fn check_as_scenario(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        if let Some(subject) = workload_subject::<P>(plan) {
            return subject.check_as_scenario(name, plan);
        }
        let _files = project::enter(&plan.config).map_err(|error| plan_error(name, error.0))?;
        let (plan, config) = parse_plan::<P>(name, plan)?;
        self.0.check_as_scenario(name, &plan)?;
        P::validate(&plan.as_scenario(), &config).map_err(|error| plan_error(name, error.message))
    }

    fn shrinkable_keys(&self) -> &'static [&'static str] {
        self.0.shrinkable_keys()
    }

    fn run_with(&self, plan: &Plan, mut options: RunOptions<'_>) -> Result<RunOutput, PlanError> {
        if let Some(subject) = workload_subject::<P>(plan) {
            return subject.run_with(plan, options);
        }
        let _files = project::enter(&plan.config)?;
        comparison::share_boot(plan, &mut options);
        if crate::files::usage::is_recording() {
            // An archive needs the files that the controls use, so none may come from the cache.
            options.handles.controls = Default::default();
        }
        let inherited = inherit_options(&options);
        let (mut output, mut findings, assertions) =
            self.run_once(plan, options, Purpose::Verdict)?;
        let outcome = &mut output.report.outcome;
        if let Some(excess) = &findings.memory_excess {
            let mut afresh = inherit_options(&inherited);
            afresh.handles.prefix_cache = None;
            let run_afresh = |plan: &Plan| run_control::<P>(plan, &Rounds::default(), &afresh);
            memory::judge(plan, excess, findings.trial.as_ref(), outcome, &run_afresh)?;
        }
        let run = |plan: &Plan, rounds: &Rounds| run_control::<P>(plan, rounds, &inherited);
        let controls = Controls::new(&inherited.handles, &run);
        let confirm = |plan: &Plan| run_further::<P>(plan, Purpose::Confirmation, &inherited);
        let judged =
            outages::judge(plan, &mut findings, outcome, &controls, &confirm).and_then(|()| {
                let run_reference = |plan: &Plan| controls.run_reference(plan);
                let result =
                    comparison::judge(plan, findings.trial.take(), outcome, &run_reference)?;
                inherited.handles.experiment_result.store(result);
                Ok(())
            });
        judged.or_else(|error| assertions.failed.absorb_error(error, outcome))?;
        assertions.failed.conclude(outcome);
        findings.annex.store_in(outcome);
        plan.checks.remove_allowed(&mut outcome.oversights);
        Ok(output)
    }

    fn inspect(
        &self,
        plan: &Plan,
        request: &InspectionRequest,
        tracker: Option<Rc<dyn HandlerTracker>>,
    ) -> Result<Inspection, PlanError> {
        self.inspect_with(plan, request, RunOptions::default().with_tracker(tracker))
    }

    fn inspect_with(
        &self,
        plan: &Plan,
        request: &InspectionRequest,
        mut options: RunOptions<'_>,
    ) -> Result<Inspection, PlanError> {
        let _files = project::enter(&plan.config)?;
        match workload_subject::<P>(plan) {
            Some(subject) => subject.inspect_with(plan, request, options),
            None => inspect::inspect(&self.0, plan, request, &mut options),
        }
    }

    squall::engine::forward_to_run_with!();

    fn capabilities(&self) -> Capabilities {
        Capabilities::PROGRAMS
    }

    fn declared_operations(&self) -> Option<&dyn squall::engine::subject::DeclaredOperations> {
        Some(&declared::Variation)
    }

    fn portability(&self) -> Option<&dyn squall::engine::subject::Portability> {
        Some(self)
    }

    fn starts_programs(&self) -> bool {
        true
    }

    fn commands(&self, plan: &Plan) -> Vec<ProgramCommand> {
        let _files = project::enter(&plan.config);
        let Ok(SplitPlan { plan, checksums, test_commands, .. }) = SplitPlan::new(plan) else {
            return Vec::new();
        };
        let (mut commands, roster) = (Vec::new(), Roster::new(&plan.cluster, &[]));
        for config in all_configs::<P>(&plan) {
            for command in checksums::list_commands(&config, &roster, &checksums) {
                if !commands.contains(&command) {
                    commands.push(command);
                }
            }
        }
        let tests = test_commands.into_iter();
        commands.extend(tests.map(|it| ProgramCommand::new(it.kind, vec![it.path], Vec::new())));
        commands
    }

    fn default_config(&self) -> Value {
        self.0.default_config()
    }

    fn schema(&self) -> Value {
        self.0.schema()
    }

    fn config_keys(&self) -> TableDoc {
        let mut doc = self.0.config_keys();
        for (name, table) in P::nested_tables() {
            let keys = table.keys.into_iter();
            doc.keys.extend(keys.map(|key| KeyDoc { name: format!("{name}.{}", key.name), ..key }));
        }
        doc
    }

    fn cost(&self, events: u64) -> u64 {
        (events + STARTUP_EVENTS) * EVENT_COST
    }

    fn findings(&self) -> Vec<Finding> {
        vec![doctor::check_tracing()]
    }

    fn needs(&self, plan: &Plan) -> Vec<Finding> {
        let _files = project::enter(&plan.config);
        check_needs(plan)
    }

    fn check_host(&self, plan: &Plan) -> Vec<Finding> {
        let _files = project::enter(&plan.config);
        let mut findings = vec![doctor::check_tracing()];
        if let Ok((plan, config)) = parse_plan::<P>(&plan.name, plan) {
            let roster = Roster::new(&plan.cluster, &[]);
            findings.extend(doctor::missing_programs(&P::programs(&config), &roster));
            findings.extend(doctor::check_ids(&P::programs(&config)));
        }
        findings
    }

    fn is_slow(&self, plan: &Plan) -> bool {
        plan.config["slow"] == true
    }
}

impl<P: ProgramProtocol> ProgramSubject<P> {
    fn run_once(
        &self,
        plan: &Plan,
        mut options: RunOptions<'_>,
        purpose: Purpose<'_>,
    ) -> Result<(RunOutput, health::Findings, Rc<Assertions>), PlanError> {
        let StartedRun { plan, config, programs, run } =
            start_run::<P>(plan, &options.output_paths.clone(), purpose, &mut options)?;
        let shared = P::shared_state(&plan, &config, run.rules);
        prepare_recovery(&run, P::declared_workload(&shared), purpose);
        let host = ProgramHost::<P>::new(run.clone(), shared);
        let tracker = options.tracker.clone();
        let mut output = self.0.run_on(&plan, options, host)?;
        if purpose == Purpose::Verdict {
            coverage::collect(&run);
        }
        let outcome = &mut output.report.outcome;
        if outcome.ending == Ending::Passed {
            run.check_commands_finished();
        }
        if let Some(findings) = conclude_aborted(&run, &plan, purpose, outcome)? {
            return Ok((output, findings, run.assertions.clone()));
        }
        run.assertions.update_outcome(&plan, outcome);
        health::check_remaining_panics(&run);
        let has_patterns = programs.programs.values().any(|program| !program.fail_on.is_empty());
        run.log_patterns.update_outcome(outcome, has_patterns, &run.roster);
        omit_unused_properties(&run, &plan, &programs, outcome);
        if let Ending::Violated(violation) = &outcome.ending {
            // Programs run in other processes, so any panic here is a bug in squall and must not be
            // reported as a violation.
            assert!(violation.property != PANIC.name, "{}", violation.sentence);
            if violation.property == "runs" {
                outcome.cause = run.failure_cause.take();
            } else if let Some(title) = run.failed_commands.borrow().get(&*violation.property) {
                outcome.cause = Some(title.clone());
            }
        }
        if let Some(losses) = run.crash_losses() {
            outcome.stats.set_crash_losses(losses);
        }
        outcome.reproducible = run.is_repeatable();
        let mut findings =
            health::update_outcome(&run, &plan, &programs, tracker.as_deref(), outcome);
        findings.trial = run.trial.take();
        findings.working_links = new_work::list_working_links(&run, findings.trial.as_ref());
        if let Some(findings) = conclude_aborted(&run, &plan, purpose, outcome)? {
            return Ok((output, findings, run.assertions.clone()));
        }
        run.unmet_needs.borrow().update_outcome(&run.roster, outcome);
        outcome.oversights.extend(run.warnings());
        if programs.operations.is_empty() {
            outcome.oversights.extend(retry_warning(outcome));
        }
        outcome.oversights.extend(run.interleaving().warnings(outcome.ending == Ending::Passed));
        output.thread_delays = std::mem::take(&mut run.interleaving().delays);
        dumps::report_blocked(&run, &programs, outcome);
        health::mark_missed_faults(&run, &plan, outcome);
        output.core_notes = dumps::report_crash(&run, outcome);
        Ok((output, findings, run.assertions.clone()))
    }
}

/// Gives a run that a limit or an error has ended its outcome. Returns `None` for any other run.
fn conclude_aborted(
    run: &Run,
    plan: &Plan,
    purpose: Purpose<'_>,
    outcome: &mut Outcome,
) -> Result<Option<health::Findings>, PlanError> {
    let Some(error) = run.error() else { return Ok(None) };
    let mut findings = health::Findings::without_verdict(run);
    if let Some(description) = run.step_limit.get() {
        outcome.ending = Ending::OutOfSteps(description.clone());
        outcome.cause = Some("busy loop".to_string());
    } else if let Some(excess) = run.memory_excess.get()
        && (memory::has_control(plan) || purpose != Purpose::Verdict)
    {
        outcome.ending = Ending::Undecided(excess.to_string());
        outcome.reproducible = false;
        findings.memory_excess = Some(excess.clone());
        findings.trial = run.trial.take();
        findings.trial.iter_mut().for_each(|trial| trial.is_interrupted = true);
    } else {
        run.assertions.failed.absorb_error(error, outcome)?;
    }
    Ok(Some(findings))
}

/// Returns the options for a further run that a run needs for its verdict.
fn inherit_options<'a>(outer: &RunOptions<'_>) -> RunOptions<'a> {
    let mut options = RunOptions::default().with_tracker(outer.tracker.clone());
    options.handles.clone_from(&outer.handles);
    options
}

fn run_control<P: ProgramProtocol>(
    plan: &Plan,
    rounds: &Rounds,
    outer: &RunOptions<'_>,
) -> Result<health::Findings, PlanError> {
    run_further::<P>(plan, Purpose::Control(rounds), outer)
}

fn run_further<P: ProgramProtocol>(
    plan: &Plan,
    purpose: Purpose<'_>,
    outer: &RunOptions<'_>,
) -> Result<health::Findings, PlanError> {
    let subject = ProgramSubject::<P>(ProtocolSubject::new());
    let (_, findings, _) = subject.run_once(plan, inherit_options(outer), purpose)?;
    // After a failed assertion, `run_once` absorbs errors. Partial findings must not be cached.
    if is_cancelled(outer) {
        return Err(PlanError("the run was cancelled".to_string()));
    }
    Ok(findings)
}

fn is_cancelled(options: &RunOptions<'_>) -> bool {
    options.handles.job.as_ref().is_some_and(|job| job.is_cancelled())
}

/// Returns what a run does after its workload, and runs the controls that this needs.
fn prepare_task<P: ProgramProtocol>(
    plan: &Plan,
    programs: &Config,
    experiment: Option<Experiment>,
    rules: Rules,
    purpose: Purpose<'_>,
    outer: &RunOptions<'_>,
) -> Result<Option<Task>, PlanError> {
    let run = |plan: &Plan, rounds: &Rounds| run_control::<P>(plan, rounds, outer);
    let controls = Controls::new(&outer.handles, &run);
    let run_reference = |plan: &Plan| controls.run_reference(plan);
    let replica_fields = match purpose {
        Purpose::Verdict | Purpose::Dump => learn_replica_fields(plan, &run_reference)?,
        _ => None,
    };
    let checks_work = match purpose {
        _ if experiment.is_some() => true,
        Purpose::Control(rounds) => rounds.checks_work,
        Purpose::Verdict | Purpose::Dump | Purpose::Confirmation => {
            new_work::is_due(plan, programs, rules)
        }
        _ => false,
    };
    let profile =
        if checks_work { squall_experiments::learn_profile(plan, &run_reference)? } else { None };
    let task = comparison::create_task(plan, programs, experiment, replica_fields, profile);
    Ok(task.map(|task| Task { confirms_work: purpose == Purpose::Confirmation, ..task }))
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose<'a> {
    Verdict,
    /// The run repeats an earlier run without its faults, and tries these operations.
    Control(&'a Rounds),
    /// The run repeats a seed whose new work has failed, and waits for its recovery.
    Confirmation,
    /// The run ends by dumping the nodes' durable files, and the core files of failed programs.
    Dump,
    /// The run only boots, and records the requests of its tests.
    Recording,
}

/// Tells the load of a run whether the run is a control of recovery.
fn prepare_recovery(
    run: &Run,
    declared: Option<&declared::DeclaredWorkload>,
    purpose: Purpose<'_>,
) {
    if run.rules.compares_recovery
        && let Purpose::Control(rounds) = purpose
    {
        run.external().end_as_planned();
        if let Some((line, pause)) = &rounds.external_pace {
            run.external().set_pace(line, *pause);
        }
        declared.inspect(|declared| declared.schedule_rounds(rounds));
    }
}

/// A run that has been started and has reached time 0.
struct StartedRun<P: ProgramProtocol> {
    plan: Plan,
    config: P::Config,
    programs: Config,
    run: Rc<Run>,
}

fn to_core_settings(paths: &OutputPaths, purpose: Purpose<'_>) -> Option<CoreSettings> {
    let (target, mut cores) = (paths.cores.as_ref()?, CoreSettings::default());
    (cores.directory, cores.size_limit) = (target.directory.clone().into(), target.size_limit);
    cores.includes_failed_exits = purpose == Purpose::Dump;
    Some(cores)
}

/// Starts the tracer, and runs the prelude if the plan has one.
fn start_run<P: ProgramProtocol>(
    plan: &Plan,
    paths: &OutputPaths,
    purpose: Purpose<'_>,
    options: &mut RunOptions<'_>,
) -> Result<StartedRun<P>, PlanError> {
    moving::check_architecture(plan)?;
    require_installed(check_needs(plan))?;
    let boot_seed = squall::engine::subject::ProgramPlan(plan).boot_seed(plan.seed);
    let stored = plan;
    let SplitPlan {
        mut plan,
        experiment,
        spares_load,
        mut tracing,
        delay_script,
        test_commands,
        has_durable_start,
        ..
    } = SplitPlan::new(plan)?;
    let config = plan_config::parse::<P>(&plan.config)?;
    let mut programs = image::complete_all(P::programs(&config))?;
    for restart in plan.faults.iter().filter_map(|fault| fault.restart.as_ref()) {
        let overridden = plan_config::parse::<P>(&merge_config(&plan.config, &restart.config))?;
        check_restart_images(&programs, &image::complete_all(P::programs(&overridden))?)
            .map_err(PlanError)?;
    }
    programs.keep = paths.keep.clone().or(programs.keep);
    tracing.syscall_log = paths.strace.as_ref().map(Into::into).or(tracing.syscall_log);
    let cores = to_core_settings(paths, purpose);
    debug_assert!(purpose != Purpose::Dump || cores.is_some(), "a dump needs a directory");
    let task = prepare_task::<P>(stored, &programs, experiment, tracing.rules, purpose, options)?;
    let mut run = Run::start(&plan, &programs, tracing, cores, P::STDOUT, &options.handles)?;
    if let Some(Task { experiment, profile, .. }) = &task {
        if experiment.is_some() || profile.is_some() {
            run.interceptor.get_mut().record_calls(run.rules.revision);
        }
        if experiment.as_ref().is_some_and(|experiment| experiment.locates) {
            run.interceptor.get_mut().locate_calls();
        }
    }
    run.task = task;
    let run = Rc::new(run);
    run.health().requests.test_traffic = (purpose == Purpose::Recording).then(Default::default);
    run.interleaving().script = delay_script;
    test_templates::validate(&test_commands, &run.roster).map_err(PlanError)?;
    run.cluster().add_test_commands(&test_commands, plan.seed, &run.roster);
    if let Some(tracker) = &options.tracker {
        run.connect_tracker(tracker);
    }
    if run.has_prelude {
        prelude::run(&run, &plan, &programs, boot_seed, options);
    }
    if let Some(error) = run.error() {
        return Err(error);
    }
    if has_durable_start {
        run.sync_containers(&programs);
    }
    if spares_load && run.has_prelude {
        load_generators::spare_observed(&mut plan, &programs, &run);
    }
    if run.is_experiment() {
        run.external().finish(&run);
    }
    run.cluster().begin_run();
    Ok(StartedRun { plan, config, programs, run })
}

/// Returns the initial configuration of a [`SplitPlan`], and the one after each restart fault.
fn all_configs<P: ProgramProtocol>(plan: &Plan) -> Vec<Config> {
    let restarts = plan.faults.iter().filter_map(|fault| fault.restart.as_ref());
    let overridden = restarts.map(|restart| merge_config(&plan.config, &restart.config));
    let configs = [plan.config.clone()].into_iter().chain(overridden);
    configs
        .filter_map(|config| Some(P::programs(&plan_config::parse::<P>(&config).ok()?)))
        .collect()
}

/// Rejects a restart that adds or removes a node's image, or changes its mounts or its network.
fn check_restart_images(base: &Config, overridden: &Config) -> Result<(), String> {
    for (kind, program) in &overridden.programs {
        let Some(old) = base.programs.get(kind) else { continue };
        if old.mounts != program.mounts || old.sidecar_of != program.sidecar_of {
            return Err(format!("a restart cannot change `mounts` or `sidecar_of` of `{kind}`"));
        }
        if old.host_network != program.host_network {
            return Err(format!("a restart cannot change `host_network` of `{kind}`"));
        }
        if old.has_image() != program.has_image() {
            return Err(format!(
                "a restart can change the `image` of `{kind}`, but not add or remove it"
            ));
        }
    }
    Ok(())
}

fn check_needs(plan: &Plan) -> Vec<Finding> {
    declared_needs(&plan.config).iter().map(|(name, need)| needs::finding(need, name)).collect()
}

fn require_installed(needs: Vec<Finding>) -> Result<(), PlanError> {
    let missing = needs.into_iter().filter_map(|need| Some((need.what, need.remedy?)));
    let (problems, commands): (Vec<String>, Vec<String>) = missing.unzip();
    if problems.is_empty() {
        return Ok(());
    }
    Err(PlanError(format!("{}; run: {}", problems.join("; "), commands.join(" && "))))
}

fn workload_subject<P: ProgramProtocol>(plan: &Plan) -> Option<&'static dyn Subject> {
    let is_default = plan.config["workload"].is_null() && plan.config["operations"].is_null();
    if is_default { None } else { P::WORKLOAD_SUBJECT }
}

/// Validates each configuration that results from applying the overrides of a restart fault.
fn validate_restarts<P: ProgramProtocol>(
    document: &Document,
    scenario: &Scenario,
    config: &Value,
) -> Result<(), ScenarioError> {
    let listed = scenario.faults.iter().filter_map(|fault| fault.restart.as_ref());
    let listed = listed.map(|restart| (&["faults"][..], &restart.config));
    let random = scenario.chaos.restart.iter();
    let random = random.map(|restart| (&["chaos", "restart", "config"][..], &restart.config));
    for (path, overrides) in listed.chain(random) {
        let locate = |message| document.error_at(path, format!("`restart.config`: {message}"));
        if let Some(key) = RUN_KEYS.iter().find(|key| overrides.contains_key(**key)) {
            return Err(locate(format!("`{key}` cannot change during a run")));
        }
        let merged = merge_config(config, overrides);
        needs::validate(&declared_needs(config), &merged).map_err(|error| locate(error.message))?;
        let merged = plan_config::parse::<P>(&merged).map_err(|error| locate(error.0))?;
        let base = plan_config::parse::<P>(config).map_err(|error| locate(error.0))?;
        check_restart_images(&P::programs(&base), &P::programs(&merged)).map_err(locate)?;
        P::validate(scenario, &merged).map_err(|error| locate(error.message))?;
    }
    Ok(())
}

/// Resolves the host paths in `config` and in the scenario's restart faults. Returns the
/// value for `plan.config`, which includes the checksums of those files.
fn resolve_host_files<P: ProgramProtocol>(
    scenario: &mut Scenario,
    config: &P::Config,
    scenario_dir: &Path,
) -> Result<Value, InvalidSetting> {
    let invalid = |message| InvalidSetting::new(&["config"], message);
    let parse = |config: &Value| plan_config::parse::<P>(config).map_err(|error| invalid(error.0));
    let roster = Roster::new(&scenario.cluster, &[]);
    let mut base = serde_json::to_value(config).map_err(|error| invalid(error.to_string()))?;
    plan_config::resolve_paths::<P>(&mut base, config, &roster, scenario_dir)?;
    let (mut configs, mut on_path) = (vec![base.clone()], Vec::new());
    moving::add_path_lookups(&P::programs(config), &roster, &mut on_path);
    for overrides in plan_config::restart_overrides(scenario) {
        let effective = parse(&merge_config(&base, overrides))?;
        moving::add_path_lookups(&P::programs(&effective), &roster, &mut on_path);
        let mut table = Value::from_iter(overrides.clone());
        plan_config::resolve_paths::<P>(&mut table, &effective, &roster, scenario_dir)?;
        *overrides = serde_json::from_value(table).map_err(|error| invalid(error.to_string()))?;
        configs.push(merge_config(&base, overrides));
    }
    let mut checksums = Checksums::new();
    for config in &mut configs {
        needs::expand(config, &declared_needs(&base));
        let config = P::programs(&parse(config)?);
        for (kind, words) in config.all_commands(&roster) {
            checksums::record(words, &config.programs[kind], &mut checksums);
        }
        for (kind, program) in &config.programs {
            let locate =
                |message| InvalidSetting::new(&["config", "programs", kind, "image"], message);
            checksums::record_image(program, &mut checksums).map_err(|error| locate(error.0))?;
            if program.has_image()
                && program.entrypoint.is_none()
                && image::complete(program.clone()).command.is_empty()
            {
                let advice = "set `command`, or `entrypoint = []` for a node without a program";
                return Err(locate(format!("the image of `{kind}` has no command; {advice}")));
            }
        }
    }
    let programs = P::programs(&parse(&configs[0])?);
    let test_commands = test_templates::discover(scenario, &programs)?;
    if !test_commands.is_empty() || test_templates::has_harness_files(&programs) {
        test_templates::protect_testers(scenario, &test_commands);
        base[PlanKey::TestCommands.name()] = serde_json::json!(test_commands);
    }
    let initial = P::programs(&parse(&configs[0])?);
    plan_config::prepare_containers(&mut base, &initial, scenario, &mut checksums)?;
    if load_generators::spare_declared(scenario, &programs) {
        base[PlanKey::SparesLoad.name()] = true.into();
    }
    debug_assert!(
        base.get(PlanKey::Checksums.name()).is_none(),
        "`[config]` has a key that plans reserve"
    );
    base[PlanKey::Checksums.name()] = Value::from_iter(checksums);
    moving::record_host(&mut base, on_path);
    plan_config::add_defaults(&mut base, scenario, &P::programs(config));
    Ok(base)
}

/// Returns `plan` without the keys `strace` and `checksums` (see [`SplitPlan`]), and the parsed
/// configuration.
fn parse_plan<P: ProgramProtocol>(
    name: &str,
    plan: &Plan,
) -> Result<(Plan, P::Config), ScenarioError> {
    let locate = |PlanError(message)| plan_error(name, message);
    let plan = SplitPlan::new(plan).map_err(locate)?.plan;
    let config = plan_config::parse::<P>(&plan.config).map_err(locate)?;
    Ok((plan, config))
}

fn plan_error(name: &str, message: String) -> ScenarioError {
    ScenarioError { name: name.to_string(), position: None, message, help: None }
}

/// Returns a warning if a consistency violation may be caused by client retries. A retried write
/// can take effect twice, which looks like a bug in the server.
fn retry_warning(outcome: &Outcome) -> Option<ProtocolWarning> {
    let Ending::Violated(violation) = &outcome.ending else { return None };
    if outcome.stats.retries == 0 || Consistency::from_name(&violation.property).is_none() {
        return None;
    }
    let sentence = "clients retried operations, which take effect twice unless the server \
                    deduplicates them; `workload.retry.attempts = 1` rules that out";
    Some(ProtocolWarning {
        reason: "retried-operations".to_string(),
        sentence: sentence.to_string(),
        event: violation.event,
        at: violation.at,
        times: 1,
    })
}
