//! `squall exec`: runs a command as the driver of a generated scenario.
//!
//! The whole command runs first. Each test of a Go or Rust test binary then gets runs of its own,
//! so that a panic or a hang hides no other test, and a repro contains only one.

mod failures;
mod files;
mod runner;
mod scenario;

use crate::catalogue::Catalogue;
use crate::host::console::{Console, ignore_broken_pipe};
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs;
use crate::ops::limits::{SearchLimits, job_count};
use crate::ops::test_harness::{Harness, redirect_go_outputs};
use crate::options::{SearchArgs, heading};
use crate::output::formatting::format_count;
use failures::Reporter;
use files::Store;
use runner::{Failure, Runner, Trial, Unit};
use scenario::Template;
use squall_explore::RunHandles;
use std::ops::RangeInclusive;
use std::path::Path;

/// What `go test -json` passes to a test binary.
const GO_JSON_FLAG: &str = "-test.v=test2json";

/// Arguments of `squall exec`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ExecArgs {
    /// The program and its arguments.
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    command: Vec<String>,
    /// The only seed, in decimal or hex (0x…); by default 0.
    #[arg(long, value_name = "N", help_heading = heading::SELECTION)]
    #[arg(conflicts_with_all = ["seeds", "time_limit"])]
    seed: Option<String>,
    /// A number of seeds or a range, such as 100 or 100..200. With --for, the default is all.
    #[arg(long, value_name = "N|RANGE", help_heading = heading::SELECTION)]
    seeds: Option<String>,
    /// Repeat a Go or Rust test binary as a whole, instead of each test on its own.
    #[arg(long, help_heading = heading::SELECTION)]
    together: bool,
    /// Override a key of the generated scenario, such as config.programs.node.limits.cpus=2.
    #[arg(long = "set", value_name = "KEY=VALUE", help_heading = heading::SELECTION)]
    sets: Vec<String>,
    /// The longest stall of a thread at a synchronisation site.
    #[arg(long, value_name = "TIME", default_value = "10ms", help_heading = heading::SEARCH)]
    max_stall: String,
    /// Stall no thread.
    #[arg(long, conflicts_with = "max_stall", help_heading = heading::SEARCH)]
    no_stalls: bool,
    /// Let a spinning thread yield at this point. Give a function, the point that a hang report
    /// suggests, or `{sync}` for every synchronisation site.
    #[arg(long, value_name = "POINT", help_heading = heading::SEARCH)]
    yield_at: Vec<String>,
    /// Delay each packet between the command's own sockets by this long.
    #[arg(long, value_name = "TIME", help_heading = heading::SEARCH)]
    loopback_latency: Option<String>,
    /// Set an environment variable, and store its value in repros. NAME alone uses the variable's
    /// current value.
    #[arg(long = "env", value_name = "NAME[=VALUE]", help_heading = heading::FILES)]
    variables: Vec<String>,
    /// Copy this output of the command to the host. The path must be in the working directory.
    #[arg(long = "output", value_name = "PATH", help_heading = heading::FILES)]
    outputs: Vec<String>,
    /// The directory for repros; by default ~/.cache/squall/exec.
    #[arg(long, value_name = "DIR", help_heading = heading::FILES)]
    out: Option<String>,
    /// Fail a run that has not ended after this much simulated time.
    #[arg(long, value_name = "TIME", default_value = "10m", help_heading = heading::EXECUTION)]
    timeout: String,
    /// End a run without a verdict if it computes for this long without blocking.
    #[arg(long, value_name = "TIME", default_value = "20s", help_heading = heading::EXECUTION)]
    handler_timeout: String,
    #[command(flatten)]
    search: SearchArgs,
}

impl ExecArgs {
    fn parse_seeds(&self) -> Result<RangeInclusive<u64>, CliError> {
        match (&self.seed, &self.seeds) {
            (Some(seed), _) => inputs::parse_seed(seed).map(|seed| seed..=seed),
            (None, Some(range)) => inputs::parse_seed_range(range),
            (None, None) if self.search.time_limit.is_some() => Ok(0..=u64::MAX),
            (None, None) => Ok(0..=0),
        }
    }
}

pub(crate) fn exec(
    catalogue: &Catalogue,
    options: &ExecArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let missing = || CliError::Usage("this program has no protocol `programs`".to_string());
    let subject = catalogue.subject("programs").ok_or_else(missing)?;
    let (mut seeds, jobs) = (options.parse_seeds()?, job_count(options.search.jobs)?);
    let timeout = inputs::parse_duration("--handler-timeout", &options.handler_timeout)?;
    let stop = SearchLimits::from_args(&options.search, timeout, console)?.stop_condition(console);
    let directory = std::env::current_dir()
        .map_err(|error| CliError::Usage(format!("cannot read the working directory: {error}")))?;
    let template = Template::new(subject, options, &directory, console)?;
    let mut store = Store::new(options.out.as_deref(), &directory, console)?;
    let program = store.preserve(files::locate(&options.command[0], console)?)?;
    let (command, harness) = prepare_command(options, &program, &mut store);
    options.outputs.iter().try_for_each(|path| store.add_output(path, &directory))?;

    let handles = RunHandles::with_new_cache();
    let (mut runner, keep) = (Runner::new(subject, timeout, &handles), store.keep_directory());
    let name = program.file_name().unwrap_or_default().to_string_lossy();
    let whole = Unit::new(&template, &name, &command)?;
    let first = runner.run(&whole, *seeds.start(), keep.as_deref())?;
    whole.count(&first);
    let has_more_runs = seeds.start() < seeds.end() || first.exit_code != 0;
    let mut tests = Vec::new();
    if let Some(harness) = harness.filter(|_| has_more_runs && !options.together) {
        tests = list_tests(harness, &command, &template, &mut runner)?;
    }
    let units = if tests.is_empty() {
        seeds.next();
        std::slice::from_ref(&whole)
    } else {
        &tests
    };
    runner.run_all(units, seeds, jobs, &stop)?;

    let failures = list_failures(&whole, &tests);
    let trials = failures.iter().map(|(failure, _)| &failure.first);
    let failed = trials.min_by_key(|trial| (!trial.has_verdict(), trial.plan.seed));
    let shown = if first.exit_code == 0 { failed.unwrap_or(&first) } else { &first };
    if keep.is_some() && tests.is_empty() && shown.plan.seed != first.plan.seed {
        runner.run(&whole, shown.plan.seed, keep.as_deref())?;
    }
    if command.iter().any(|word| word == GO_JSON_FLAG) && !tests.is_empty() {
        print_json_outputs(&first, &failures, console)?;
    } else {
        print_output(shown, console)?;
    }
    let has_chosen_seeds = options.seed.is_some() || first.plan.seed > 0;
    let reporter = Reporter { store: &store, program: &program, harness, has_chosen_seeds };
    for entry @ (failure, runs) in &failures {
        reporter.report(entry, &mut runner, console)?;
        let always_fails = failure.first.has_verdict() && failure.seeds.len() as u64 == *runs;
        if always_fails && first.exit_code == 0 && !tests.is_empty() {
            console.eprint_line("  if it needs the tests before it, pass --together");
        }
    }
    store.deliver_outputs(console)?;
    if has_more_runs {
        print_totals(units, failures.len(), console);
    }
    match shown.exit_code {
        _ if (console.interrupted)() => Ok(Exit::Interrupted),
        0 => Ok(Exit::Fine),
        code => Err(CliError::CommandFailed(code)),
    }
}

/// Returns the command as the node runs it, and its harness. Adds a Go test's outputs to `store`.
fn prepare_command(
    options: &ExecArgs,
    program: &Path,
    store: &mut Store,
) -> (Vec<String>, Option<Harness>) {
    let (mut command, harness) = (options.command.clone(), Harness::detect(program));
    command[0] = program.to_string_lossy().into_owned();
    if harness == Some(Harness::Go) {
        store.outputs = redirect_go_outputs(&mut command);
    }
    (command, harness)
}

/// Returns one `Unit` per test, or an empty list if the command must run as a whole.
fn list_tests<'a>(
    harness: Harness,
    command: &[String],
    template: &Template<'a>,
    runner: &mut Runner<'a>,
) -> Result<Vec<Unit<'a>>, CliError> {
    let Some(list) = harness.list_command(command) else { return Ok(Vec::new()) };
    let listing = runner.run(&Unit::new(template, "list", &list)?, 0, None)?;
    if !listing.has_verdict() {
        return Err(CliError::Hang(format!("cannot list the tests: {}", listing.message())));
    }
    if listing.exit_code != 0 {
        return Ok(Vec::new());
    }
    let names = harness.parse_list(&listing.stdout());
    names.iter().map(|name| Unit::new(template, name, &harness.select(command, name))).collect()
}

/// Returns each failure, paired with its `Unit`'s run count. If a test fails both alone and as part
/// of the whole command, only the failure from running it alone is listed.
fn list_failures<'a>(whole: &Unit<'a>, tests: &[Unit<'a>]) -> Vec<(Failure, u64)> {
    let mut all: Vec<(Failure, u64)> = Vec::new();
    for unit in tests.iter().chain([whole]) {
        let mut own = unit.failures();
        own.retain(|failure| all.iter().all(|(other, _)| other.name != failure.name));
        all.extend(own.into_iter().map(|failure| (failure, unit.runs())));
    }
    all
}

/// Prints the output of the run of the whole binary. Then, for each other failing test, prints the
/// output of one failing run. A test can thus have several results, as with `go test -count`.
fn print_json_outputs(
    whole: &Trial,
    failures: &[(Failure, u64)],
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    let mut printed = vec![whole];
    print_output(whole, console)?;
    for (Failure { first, .. }, _) in failures {
        if printed.iter().all(|trial| trial.plan != first.plan) {
            printed.push(first);
            print_output(first, console)?;
        }
    }
    Ok(())
}

fn print_output(trial: &Trial, console: &mut Console<'_>) -> Result<(), CliError> {
    for chunk in &trial.output {
        let stream = if chunk.is_stderr { &mut *console.err } else { &mut *console.out };
        ignore_broken_pipe(stream.write_all(&chunk.bytes).and_then(|()| stream.flush()))?;
    }
    for warning in &trial.outcome.oversights {
        if ["refused-syscall", "not-repeatable"].contains(&&*warning.reason) {
            console.eprint_line(&format!("squall: warning: {}", warning.sentence));
        } else if warning.reason == "future-certificate" {
            console.eprint_line(&format!("squall: warning: {}", warning.sentence));
            console.eprint_line("  with `exec`, pass --set clocks.start=DATE");
        }
    }
    Ok(())
}

fn print_totals(units: &[Unit<'_>], failures: usize, console: &mut Console<'_>) {
    let runs = format_count(units.iter().map(Unit::runs).sum(), "run");
    let subject = match units {
        [unit] => unit.name.clone(),
        _ => format_count(units.len() as u64, "test"),
    };
    let failed = format_count(failures as u64, "failure");
    console.eprint_line(&format!("squall: {runs} of {subject}, {failed}"));
}
