//! Prints the final report of a sweep, as text or JSON.

use super::files::{exit, lacks};
use crate::console::{Console, Paint};
use crate::exit::{Exit, Stop};
use crate::json::VERSION;
use crate::shrink::changed_lines;
use crate::tally;
use crate::verdict::row;
use crate::words::{count, number, quoted, span};
use serde_json::{Value, json};
use squall_explore::sweep::{Finding, LaneSummary, Smaller, State, Summary};
use squall_explore::{Judgement, Tally};
use std::path::Path;

/// Maximum number of failure groups for which a rerun command is printed.
const COMMANDS: usize = 3;

/// Options for printing the final report of a sweep.
pub(super) struct Telling<'a> {
    /// Path of the sweep's output directory.
    pub(super) out: &'a str,
    pub(super) json: bool,
    /// The full command line that repeats the sweep.
    pub(super) command: String,
}

pub(super) fn report(
    summary: &Summary,
    telling: &Telling<'_>,
    console: &mut Console<'_>,
) -> Result<(), Stop> {
    if telling.json {
        for group in &summary.groups {
            console.line(&group_json(summary, group, telling, console).to_string())?;
        }
        return console.line(&summary_json(summary, telling).to_string());
    }
    let paint = console.paint;
    let mut lines = vec![String::new(), verdict(summary, paint)];
    lines.extend(summary.groups.iter().enumerate().flat_map(|(i, group)| told(i, group, paint)));
    lines.extend(match summary.lanes.as_slice() {
        [lane] => [rows(&lane.tally, paint), gaps(summary, lane, paint)].concat(),
        lanes => {
            let width = lanes.iter().map(|lane| name(lane).chars().count()).max().unwrap_or(0);
            let lines = |lane: &LaneSummary| {
                let gaps = gaps(summary, lane, paint).into_iter().map(|line| format!("  {line}"));
                std::iter::once(lane_line(lane, width, paint)).chain(gaps)
            };
            lanes.iter().flat_map(lines).collect()
        }
    });
    lines.extend(unshrunk(summary));
    lines.extend(commands(summary, telling, console));
    lines.iter().try_for_each(|line| console.line(line))
}

fn verdict(summary: &Summary, paint: Paint) -> String {
    let all: u64 = summary.lanes.iter().map(|lane| lane.tally.runs).sum();
    let all = count(all, "run");
    let news: Vec<&Finding> = summary.groups.iter().filter(|group| group.is_news()).collect();
    let expected: u64 = summary.lanes.iter().map(|lane| lane.tally.as_expected).sum();
    let not_come = summary.lanes.iter().filter(|lane| lane.tally.not_come()).count();
    let head = match exit(summary) {
        _ if !news.is_empty() => {
            let groups = count(news.len() as u64, "group");
            let runs = news.iter().map(|group| group.runs).sum::<u64>();
            let head = paint.bad(&format!("{groups} of failures"));
            format!("{head} in {} of {all}", number(runs))
        }
        Exit::Fine if expected > 0 => {
            let head = paint.good("VIOLATED as expected");
            format!("{head}: in {} of {all}", number(expected))
        }
        Exit::Fine => format!("{}: {all}", paint.good("passed")),
        _ if not_come > 0 => {
            let of = match summary.lanes.len() {
                1 => String::new(),
                lanes => format!(" in {not_come} of {}", count(lanes as u64, "scenario")),
            };
            let head = paint.bad(&format!("the expected violation did not occur{of}"));
            format!("{head}: {all}")
        }
        _ => format!("{}: {all}", paint.bad("passed, but vacuous")),
    };
    match summary.state {
        State::Interrupted => format!("{}, {head}", paint.odd("interrupted")),
        State::Running | State::Finished => head,
    }
}

/// Formats a failure group: its signature, scenario, run count, message and shortest run.
fn told(index: usize, group: &Finding, paint: Paint) -> Vec<String> {
    let note = match group.judgement {
        // Without a cause or fingerprint, a different bug could have the same signature.
        _ if group.known && group.cause.is_none() && group.fingerprint().is_none() => {
            ", known by its signature"
        }
        _ if group.known => ", known",
        Judgement::AsExpected => ", as expected",
        Judgement::Otherwise => ", but another violation was expected",
        Judgement::Violated | Judgement::Undecided | Judgement::OutOfSteps => "",
        Judgement::Passed | Judgement::NotCome => unreachable!("a run that passed is in no group"),
    };
    let signature = match group.is_news() {
        true => paint.bad(&group.signature),
        false => paint.good(&group.signature),
    };
    let runs = count(group.runs, "run");
    let place = &group.scenario;
    let mut lines = vec![format!("{:>3}  {signature}{note} · {place} · {runs}", index + 1)];
    lines.extend(paint.sentence(&group.sentence, 5));
    lines.push(format!("     {}", paint.faint(&shortest(group))));
    if let Some(shrunk) = &group.shrunk {
        lines.extend(changed_lines(&shrunk.changed, 5, paint).iter().map(|line| paint.faint(line)));
    }
    lines
}

/// Describes a group's shortest run and the result of shrinking it.
fn shortest(group: &Finding) -> String {
    let Some(shrunk) = &group.shrunk else {
        return format!("shortest run: seed {}, {}", group.seed, count(group.events, "event"));
    };
    let Smaller { before, after, alike, of, complete, .. } = shrunk;
    let rest = match (shrunk.fingerprint, complete) {
        (None, _) => " before time ran out".to_string(),
        (Some(_), false) => ", may not be minimal".to_string(),
        (Some(_), true) => String::new(),
    };
    let others = match group.runs.saturating_sub(*alike) {
        0 => String::new(),
        others => format!("; {} other runs may have the same cause", number(others)),
    };
    let shapes = match alike < of {
        true => format!("; {alike} of {of} shrunk runs have this cause{others}"),
        false => String::new(),
    };
    format!(
        "seed {}, shrunk from {} to {}, {}, {}{rest}{shapes}",
        group.seed,
        number(before.events),
        count(after.events, "event"),
        count(after.faults, "fault"),
        count(after.operations, "operation"),
    )
}

fn rows(tally: &Tally, paint: Paint) -> Vec<String> {
    let rows = tally::seen(tally).into_iter().filter(|(_, items)| !items.is_empty());
    std::iter::once(String::new())
        .chain(rows.flat_map(|(label, items)| row(label, &items, paint)))
        .collect()
}

fn gaps(summary: &Summary, lane: &LaneSummary, paint: Paint) -> Vec<String> {
    let mut news = summary.groups.iter().filter(|group| group.is_news());
    let has_failed = lane.tally.passed < lane.tally.runs;
    tally::gaps(&lane.tally, has_failed && news.any(|group| group.scenario == lane.scenario), paint)
}

/// Returns a warning if shrinking stopped before all runs were fully shrunk.
fn unshrunk(summary: &Summary) -> Option<String> {
    let left = count(summary.unshrunk, "run");
    let why = match summary.state {
        State::Interrupted => "",
        State::Running | State::Finished => "; raise --shrink-for",
    };
    (summary.unshrunk > 0).then(|| format!("  no time to shrink {left} fully{why}"))
}

fn name(lane: &LaneSummary) -> String {
    let cell: String = lane.cell.iter().map(|(key, value)| format!(" {key}={value}")).collect();
    format!("{}{cell}", lane.scenario)
}

/// Formats the one-line result of a variant in a sweep over several variants.
fn lane_line(lane: &LaneSummary, width: usize, paint: Paint) -> String {
    let tally = &lane.tally;
    let runs = count(tally.runs, "run");
    let failed = tally.runs - tally.passed - tally.as_expected;
    let head = match () {
        () if tally.runs == 0 => paint.odd("not run"),
        () if failed > 0 => paint.bad(&format!("{} failed", number(failed))),
        () if tally.not_come() => paint.bad("the expected violation did not occur"),
        () if lacks(lane) => paint.bad("vacuous"),
        () if tally.as_expected > 0 => {
            paint.good(&format!("VIOLATED as expected in {}", number(tally.as_expected)))
        }
        () => paint.good("passed"),
    };
    let took = match tally.wall_ns {
        0 => String::new(),
        wall => format!(" in {}", span(wall)),
    };
    format!("  {:<width$}  {head}, {runs}{took}", name(lane))
}

/// Formats the suggested follow-up commands for rerunning, replaying, shrinking or explaining a
/// failure.
fn commands(summary: &Summary, telling: &Telling<'_>, console: &Console<'_>) -> Vec<String> {
    let groups = summary.groups.iter().filter(|group| group.is_news() || !group.known);
    let mut commands: Vec<String> = groups
        .clone()
        .take(COMMANDS)
        .map(|group| again(summary, group, telling.out, &console.program))
        .collect();
    if !summary.groups.iter().any(Finding::is_news) && exit(summary) != Exit::Fine {
        commands.push(telling.command.clone());
    }
    let line = |name: &str, command: &str| {
        format!("{}{command}", console.paint.name(&format!("{name:<8}")))
    };
    let mut lines: Vec<String> = commands.iter().map(|command| line("again", command)).collect();
    let is_there = |group: &&Finding| Path::new(&plan_file(group, telling.out)).is_file();
    if let Some(first) = groups.clone().next().filter(is_there) {
        let file = quoted(&plan_file(first, telling.out));
        let next = match first.shrunk {
            Some(_) => [("watch", "replay"), ("why", "explain")],
            None => [("watch", "replay"), ("smaller", "shrink")],
        };
        let next =
            next.map(|(name, verb)| line(name, &format!("{} {verb} {file}", console.program)));
        lines.extend(next);
    }
    let blank = (!lines.is_empty()).then(String::new);
    blank.into_iter().chain(lines).collect()
}

/// Returns the command that repeats a group's shortest run. The command uses the plan file if it
/// exists, and otherwise the scenario and seed.
pub(super) fn again(summary: &Summary, group: &Finding, out: &str, program: &str) -> String {
    let file = plan_file(group, out);
    if Path::new(&file).is_file() {
        return format!("{program} run {}", quoted(&file));
    }
    let varied = group.varied.iter().map(|(key, value)| format!("{key}={value}"));
    let sets = summary.swept.sets.iter().cloned().chain(varied);
    let sets: String = sets.map(|set| format!(" --set {}", quoted(&set))).collect();
    format!("{program} run {} --seed {}{sets}", quoted(&group.scenario), group.seed)
}

/// Returns the path of a failure group's plan file.
pub(super) fn plan_file(group: &Finding, out: &str) -> String {
    format!("{}/{}.json", out.trim_end_matches('/'), group.stem)
}

fn group_json(
    summary: &Summary,
    group: &Finding,
    telling: &Telling<'_>,
    console: &Console<'_>,
) -> Value {
    json!({
        "version": VERSION,
        "kind": "group",
        "scenario": group.scenario,
        "signature": group.signature,
        "cause": group.cause,
        "expected": group.judgement == Judgement::AsExpected,
        "known": group.known,
        "runs": group.runs,
        "seed": group.seed.to_string(),
        "varied": group.varied.iter().cloned().collect::<std::collections::BTreeMap<_, _>>(),
        "events": group.events,
        "sentence": group.sentence,
        "file": plan_file(group, telling.out),
        "shrunk": group.shrunk,
        "again": again(summary, group, telling.out, &console.program),
    })
}

fn summary_json(summary: &Summary, telling: &Telling<'_>) -> Value {
    let sum = |part: fn(&Tally) -> u64| -> u64 {
        summary.lanes.iter().map(|lane| part(&lane.tally)).fold(0, u64::saturating_add)
    };
    let gaps = summary.lanes.iter().filter(|lane| !lane.tally.gaps().is_empty());
    let gaps: serde_json::Map<String, Value> =
        gaps.map(|lane| (name(lane), tally::gaps_json(&lane.tally))).collect();
    json!({
        "version": VERSION,
        "kind": "sweep",
        "gaps": gaps,
        "state": summary.state,
        "first_seed": summary.swept.first_seed.to_string(),
        "last_seed": summary.swept.last_seed.to_string(),
        "runs": sum(|tally| tally.runs),
        "passed": sum(|tally| tally.passed),
        "as_expected": sum(|tally| tally.as_expected),
        "groups": summary.groups.len(),
        "unshrunk": summary.unshrunk,
        "events": sum(|tally| tally.events),
        "simulated_ns": sum(|tally| tally.simulated_ns),
        "out": telling.out,
        "exit": summary.exit,
    })
}
