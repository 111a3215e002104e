//! Implements `squall sweep`, which runs many seeds in parallel and groups the failures.

mod args;
mod baseline;
mod crash_points;
mod files;
mod github;
mod junit;
mod merge;
mod outside;
mod progress;
mod recheck;
mod report;
mod shard;
mod shrinking;

pub(crate) use args::{MergeArgs, StrategyName, SweepArgs};
pub(crate) use merge::merge;

use crate::catalogue::Catalogue;
use crate::console::Console;
use crate::exit::{Exit, Stop};
use crate::inputs::{self, Chosen};
use crate::repro_file;
use crate::words::{count, quoted};
use outside::Machine;
use progress::Teller;
use report::{Telling, report};
use shrinking::{Finished, Finishing, How};
use squall_engine::scenario::Cell;
use squall_engine::subject::Planner;
use squall_explore::repro::Repro;
use squall_explore::sweep::{
    EARLIER, Finding, Findings, Folder, FolderError, Known, Lane, Leftovers, Outside, Progress,
    Remains, Shard, Space, State, Strategy, Sweep, SweepError, Swept, sweep as run_all,
};
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

const SEEDS: RangeInclusive<u64> = 0..=999;
/// How often the summary file is updated during a sweep.
const KEPT_EVERY: Duration = Duration::from_secs(1);

const NOT_DETERMINISTIC: &str = "squall: not deterministic: a second run diverged";

impl From<FolderError> for Stop {
    fn from(error: FolderError) -> Stop {
        Stop::Words(error.to_string())
    }
}

impl From<SweepError> for Stop {
    fn from(error: SweepError) -> Stop {
        match error {
            SweepError::Scenario(error) => Stop::Scenario(error),
            SweepError::Words(words) => Stop::Words(words),
        }
    }
}

/// Runs `squall sweep` and returns the exit code.
pub(crate) fn sweep(
    catalogue: &Catalogue,
    options: &SweepArgs,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let wanted = Wanted::new(options)?;
    let chosen = inputs::chosen(catalogue, &options.scenarios, &options.sets)?;
    let lanes = lanes(chosen, options.grid)?;
    let shard = shard::shard(options.shard.as_deref(), console.environment)?;
    let known = match &options.baseline {
        Some(path) => baseline::read(path, options.write_baseline)?,
        None => Known::default(),
    };
    let folder = Folder::open(Path::new(&options.out))?;
    let leftovers = folder.leftovers()?;
    let mut points = crash_points::wanted(options, &wanted, &lanes)?;
    let mut planned = options.strategy.0.strategy(&lanes)?;
    let strategy: &mut dyn Strategy = match &mut points {
        Some(points) => points,
        None => &mut *planned,
    };
    let seeds = if options.crash_points.is_some() { 0..=u64::MAX } else { wanted.seeds.clone() };
    let space = Space { lanes: lanes.len(), seeds, shard };
    let jobs = options.jobs.unwrap_or_else(cores).max(1);
    announce(&wanted, (&lanes, shard, jobs), options, console)?;

    let deadline = wanted.lasts.map(|lasts| (console.clock)() + lasts);
    let (clock, interrupted) = (console.clock, console.interrupted);
    let patience = wanted.patience;
    let machine = Machine { folder: &folder, clock, interrupted, deadline, patience };
    let findings = taken_up(catalogue, &leftovers, known.clone(), &machine, console)?;
    let (sets, stop_after) = (options.sets.clone(), options.stop_after);
    let sweep = Sweep { lanes, space, jobs, sets, stop_after, findings };
    let swept = Swept {
        first_seed: *wanted.seeds.start(),
        last_seed: *wanted.seeds.end(),
        strategy: options.strategy.0.name().to_string(),
        sets: options.sets.clone(),
    };
    let page = files::Page { swept: &swept, shards: &[sweep.space.shard], lanes: &sweep.lanes };
    let progress = run_and_tell(&sweep, strategy, &machine, &page, &wanted, console)?;

    let state = if interrupted() { State::Interrupted } else { State::Finished };
    let finishing = Finishing { catalogue, machine: &machine, jobs, how: wanted.how(shard) };
    let finished = finishing.finish(&progress.findings, console)?;
    let summary = page.summary(&progress, finished, state);
    let written = files::write(catalogue, &folder, &summary, &summary.groups, &machine);
    let written = written.and_then(|same| {
        if let Some(path) = options.baseline.as_ref().filter(|_| options.write_baseline) {
            baseline::write(path, known, &summary.groups)?;
        }
        Ok(same)
    });
    let command = options.command(&console.program);
    report(&summary, &Telling { out: &options.out, json: options.json, command }, console)?;
    if let Some(points) = &points {
        crash_points::tell(points.points(), &folder, options.json, console)?;
    }
    github::tell(&summary, &options.out, console)?;
    // Check for write errors only now, so that the findings are printed even if writing failed.
    if !written? {
        console.flush()?;
        console.remark(NOT_DETERMINISTIC);
        return Ok(Exit::Nondeterministic);
    }
    Ok(match state {
        State::Interrupted => Exit::Interrupted,
        State::Running | State::Finished => files::exit(&summary),
    })
}

/// Runs all seeds, displaying progress and periodically saving the summary.
fn run_and_tell(
    sweep: &Sweep<'_>,
    strategy: &mut dyn Strategy,
    machine: &Machine<'_>,
    page: &files::Page<'_>,
    wanted: &Wanted,
    console: &mut Console<'_>,
) -> Result<Progress, Stop> {
    let keep = |progress: &Progress| {
        let found = Finished { groups: progress.findings.ranked(), unshrunk: 0 };
        machine.folder.write_summary(&page.summary(progress, found, State::Running))
    };
    keep(&Progress::before(sweep))?;
    let runs = Some(sweep.space.runs()).filter(|runs| *runs < u64::MAX);
    let mut teller = Teller::new(console, runs, wanted.lasts);
    let mut kept = (console.clock)();
    let progress = run_all(sweep, strategy, machine, &mut |progress| {
        let now = (console.clock)();
        let due = now.saturating_sub(kept) >= KEPT_EVERY;
        if !due && !teller.is_due(console) {
            return;
        }
        let progress = progress();
        if due {
            kept = now;
            machine.folder.note(keep(&progress));
        }
        if teller.is_due(console) {
            teller.tell(&progress, console);
        }
    });
    teller.end();
    Ok(progress?)
}

/// Parsed and validated command-line options of a sweep.
struct Wanted {
    seeds: RangeInclusive<u64>,
    /// Whether the seed range has an upper bound.
    ends: bool,
    lasts: Option<Duration>,
    patience: Duration,
    /// Time limit for shrinking, or `None` if shrinking is disabled.
    shrinks: Option<Duration>,
}

impl Wanted {
    fn new(options: &SweepArgs) -> Result<Wanted, Stop> {
        let lasts =
            options.lasts.as_deref().map(|text| inputs::duration("--for", text)).transpose()?;
        let seeds = match &options.seeds {
            Some(text) => inputs::seeds(text)?,
            None if lasts.is_some() => 0..=u64::MAX,
            None => SEEDS,
        };
        if options.jobs == Some(0) {
            return Err(Stop::Words("--jobs 0: must be at least 1".to_string()));
        }
        if options.shard.is_some() && options.strategy.0.learns() {
            let name = options.strategy.0.name();
            let message = format!("--strategy {name} learns from every run, so it does not support --shard");
            return Err(Stop::Words(message));
        }
        let ends = options.seeds.is_some() || lasts.is_none();
        let patience = options.limit.patience()?;
        let shrinks = options.shrinking.lasts()?;
        Ok(Wanted { seeds, ends, lasts, patience, shrinks })
    }

    /// Returns the shrink mode. A sharded sweep leaves shrinking to `squall merge`.
    fn how(&self, shard: Shard) -> How {
        match self.shrinks {
            _ if shard != Shard::WHOLE => How::Keep,
            Some(lasts) => How::Shrink(lasts),
            None => How::Leave,
        }
    }
}

pub(crate) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Returns one variant per scenario, or one per grid cell if `grid` is true.
fn lanes<'a>(chosen: Vec<Chosen<'a>>, grid: bool) -> Result<Vec<Lane<'a>>, Stop> {
    let mut lanes = Vec::new();
    for Chosen { called, planner } in chosen {
        if !grid {
            lanes.push(Lane { called, cell: Vec::new(), planner });
            continue;
        }
        for Cell { keys, document } in planner.document().cells()? {
            let planner = Planner::new(planner.subject(), document)?;
            lanes.push(Lane { called: called.clone(), cell: keys, planner });
        }
    }
    Ok(lanes)
}

/// Prints the heading line before the first run starts.
fn announce(
    wanted: &Wanted,
    (lanes, shard, jobs): (&[Lane<'_>], Shard, usize),
    options: &SweepArgs,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    let (first, last) = (wanted.seeds.start(), wanted.seeds.end());
    let seeds = match wanted.ends {
        _ if options.crash_points.is_some() => format!("seed {first}, every crash point"),
        true => format!("seeds {first} to {last}"),
        false => format!("seeds from {first}"),
    };
    let what = match lanes {
        [lane] => lane.called.clone(),
        lanes if options.grid => count(lanes.len() as u64, "cell"),
        lanes => count(lanes.len() as u64, "scenario"),
    };
    let lasts = options.lasts.as_ref().map(|lasts| format!(" · for {lasts}")).unwrap_or_default();
    let part = match shard {
        Shard::WHOLE => String::new(),
        shard => format!(" · shard {shard}"),
    };
    let jobs = count(jobs as u64, "job");
    let line =
        format!("{seeds} · {what}{part} · {jobs}{lasts} · results in {}", quoted(&options.out));
    match options.json {
        true => console.remark(&line),
        false => console.title(&line)?,
    }
    Ok(())
}

/// Recovers the findings of a killed sweep in the same output directory by rerunning its repros.
fn taken_up(
    catalogue: &Catalogue,
    leftovers: &Leftovers,
    known: Known,
    machine: &Machine<'_>,
    console: &mut Console<'_>,
) -> Result<Findings, Stop> {
    let mut findings = Findings::beside(known);
    for run in &leftovers.in_hand {
        console
            .remark(&format!("squall: an earlier sweep in this directory was killed during {run}"));
    }
    let Some(remains) = &leftovers.remains else { return Ok(findings) };
    for (stem, repro) in &remains.repros {
        if catalogue.subject(&repro.plan.scenario.protocol).is_some() {
            let path = machine.folder.place(&format!("{stem}{}", repro_file::END));
            repro_file::read(catalogue, &path.display().to_string())?;
        }
    }
    for (finding, repro) in again(catalogue, remains, machine)? {
        findings.add(finding, || repro.clone());
    }
    match findings.count() {
        0 => {}
        groups => {
            let what = count(groups, "group");
            console.remark(&format!("squall: resumed with {what} from a killed sweep"));
        }
    }
    Ok(findings)
}

/// Reruns the repros that an earlier sweep saved and returns those that still fail.
fn again<'a>(
    catalogue: &Catalogue,
    remains: &'a Remains,
    machine: &Machine<'_>,
) -> Result<Vec<(Finding, &'a Repro)>, Stop> {
    let groups = &remains.summary.groups;
    let mut watchdog = machine.watchdog(0);
    let mut findings = Vec::new();
    for (stem, repro) in &remains.repros {
        let told = match groups.iter().find(|group| group.stem == *stem) {
            Some(group) => group.runs,
            None => u64::from(!stem.ends_with(EARLIER)),
        };
        let finding = once_more(catalogue, repro, machine, &mut watchdog)?;
        findings.extend(finding.map(|finding| (Finding { runs: told, ..finding }, repro)));
    }
    Ok(findings)
}

/// Reruns a repro and returns its finding, or `None` if the run passes or the protocol is no longer
/// in the catalogue.
fn once_more(
    catalogue: &Catalogue,
    repro: &Repro,
    machine: &Machine<'_>,
    watchdog: &mut squall_explore::watch::Watchdog,
) -> Result<Option<Finding>, Stop> {
    let Some(subject) = catalogue.subject(&repro.plan.scenario.protocol) else { return Ok(None) };
    let ran = machine.run(subject, repro.plan.clone(), None, watchdog)?;
    let finding = Finding::of(&repro.origin.scenario, &ran);
    // Shrinking may have changed the plan's seed, so report the original seed.
    let seed = repro.origin.seed.parse();
    Ok(finding.map(|finding| Finding { seed: seed.unwrap_or(finding.seed), ..finding }))
}
