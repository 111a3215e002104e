//! Implements `squall merge`, which combines the results of a sharded sweep.
//!
//! The merged results equal those of a single sweep over all seeds.

use super::args::MergeArgs;
use super::outside::Machine;
use super::recheck::{Part, Rechecked};
use super::report::{Telling, report};
use super::shrinking::{Finishing, How};
use super::{NOT_DETERMINISTIC, cores, files, github};
use crate::catalogue::Catalogue;
use crate::console::Console;
use crate::exit::{Exit, Stop};
use crate::words::{number, one_line, quoted};
use squall_explore::sweep::{Finding, Findings, Folder, Shard, State, Summary, read_folder};
use squall_explore::watch::PATIENCE;
use std::fs;
use std::path::Path;

/// Maximum number of missing shards to list individually.
const MISSING_LISTED: usize = 20;

/// Runs `squall merge` on the result directories named in `options`.
pub(crate) fn merge(
    catalogue: &Catalogue,
    options: &MergeArgs,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let how = options.shrinking.lasts()?.map_or(How::Leave, How::Shrink);
    let parts = read_parts(catalogue, options)?;
    let mut whole = joined(&parts)?;
    let folder = Folder::open(Path::new(&options.out))?;
    folder.leftovers()?;
    let machine = Machine {
        folder: &folder,
        clock: console.clock,
        interrupted: console.interrupted,
        deadline: None,
        patience: PATIENCE,
    };
    let mut rechecked = Rechecked::default();
    for part in &parts {
        rechecked.add(catalogue, part, &machine)?;
    }
    let finishing = Finishing { catalogue, machine: &machine, jobs: cores(), how };
    let finished = finishing.finish(&findings(&rechecked), console)?;
    (whole.groups, whole.unshrunk) = (finished.groups, finished.unshrunk);
    let lacking = lacking(&parts, &whole.shards);
    let exit = match lacking.is_empty() {
        true => files::exit(&whole),
        false => files::exit(&whole).worse(Exit::Undecided),
    };
    whole.exit = exit.code();
    whole.state = if lacking.is_empty() { State::Finished } else { State::Interrupted };
    let same = copy_recorded_traces(&whole.groups, &rechecked, &folder)
        .and_then(|others| files::write(catalogue, &folder, &whole, &others, &machine));
    let folders = options.folders.iter().map(|name| quoted(name));
    let folders = folders.collect::<Vec<_>>().join(" ");
    let command = format!("{} merge {folders} --out {}", console.program, quoted(&options.out));
    report(&whole, &Telling { out: &options.out, json: options.json, command }, console)?;
    console.flush()?;
    for remark in lacking.iter().chain(&rechecked.remarks) {
        console.remark(&format!("squall: {}", one_line(remark)));
    }
    github::tell(&whole, &options.out, console)?;
    if !same? || rechecked.diverged {
        console.remark(NOT_DETERMINISTIC);
        return Ok(exit.worse(Exit::Nondeterministic));
    }
    Ok(exit)
}

/// Reads and validates the input directories before any output is written.
fn read_parts<'a>(catalogue: &Catalogue, options: &'a MergeArgs) -> Result<Vec<Part<'a>>, Stop> {
    // If the output directory does not exist yet, it cannot be one of the inputs.
    let out = fs::canonicalize(&options.out).ok();
    if out.is_some() && options.folders.iter().any(|part| fs::canonicalize(part).ok() == out) {
        let message = format!("--out {}: this is one of the directories to merge", options.out);
        return Err(Stop::Words(message));
    }
    let mut parts = Vec::new();
    for name in &options.folders {
        let part = Part { name, remains: read_folder(Path::new(name))? };
        part.check(catalogue)?;
        parts.push(part);
    }
    Ok(parts)
}

/// Groups the failing runs of all shards.
fn findings(Rechecked { samples, .. }: &Rechecked<'_>) -> Findings {
    let mut findings = Findings::default();
    for (sample, repro) in samples {
        let mut sample = sample.clone();
        // Groups that an earlier merge has shrunk stay separate, so each needs a distinct file
        // name.
        let collides = |(other, _): &(Finding, _)| {
            other.stem == sample.stem && other.fingerprint() != sample.fingerprint()
        };
        if let Some(fingerprint) = sample.fingerprint()
            && samples.iter().any(collides)
        {
            sample.stem.push_str(&format!("+merged-{fingerprint}"));
        }
        findings.add(sample, || (*repro).clone());
    }
    findings
}

/// Copies the original trace of each group whose run has changed since the sweep, because a new
/// trace would not match the summary. Returns the remaining groups.
fn copy_recorded_traces(
    groups: &[Finding],
    rechecked: &Rechecked<'_>,
    folder: &Folder,
) -> Result<Vec<Finding>, Stop> {
    if let Some(failure) = folder.failure() {
        return Err(Stop::Words(failure));
    }
    let mut others = Vec::new();
    for group in groups {
        let repro = folder.read_repro(&group.stem)?;
        let Some((_, trace)) = rechecked.changed.iter().find(|(other, _)| **other == repro) else {
            others.push(group.clone());
            continue;
        };
        // Traces are optional for merging, so the file may be missing.
        if let Ok(bytes) = fs::read(trace) {
            folder.write(&format!("{}.trace", group.stem), &bytes)?;
        }
    }
    Ok(others)
}

/// Adds up the run counts and statistics of all shards. Failure groups are merged separately.
fn joined(parts: &[Part<'_>]) -> Result<Summary, Stop> {
    let [first, others @ ..] = parts else { unreachable!("clap requires at least one directory") };
    let (first, mut whole) = (first.name, first.remains.summary.clone());
    let refused = |name: &str, reason: String| {
        Stop::Words(format!("{name}: cannot be merged with the sweep in {first}: {reason}"))
    };
    for Part { name, remains } in others {
        let summary = &remains.summary;
        let lanes = |summary: &Summary| -> Vec<(String, Vec<(String, String)>)> {
            let lanes = summary.lanes.iter();
            lanes.map(|lane| (lane.scenario.clone(), lane.cell.clone())).collect()
        };
        if summary.swept != whole.swept || lanes(summary) != lanes(&whole) {
            let reason = "its scenarios, seeds or settings differ".to_string();
            return Err(refused(name, reason));
        }
        for shard in &summary.shards {
            let count = whole.shards.iter().find(|other| other.count() != shard.count());
            if let Some(other) = count {
                return Err(refused(name, format!("shards {shard} and {other} have different shard counts")));
            }
            if whole.shards.contains(shard) {
                return Err(refused(name, format!("both have shard {shard}")));
            }
        }
        whole.shards.extend(&summary.shards);
        whole.runs += summary.runs;
        for (sum, more) in whole.lanes.iter_mut().zip(&summary.lanes) {
            sum.tally.merge(&more.tally);
        }
    }
    whole.shards.sort();
    Ok(whole)
}

/// Returns a message for each shard that is missing, was interrupted or was killed.
fn lacking(parts: &[Part<'_>], shards: &[Shard]) -> Vec<String> {
    let count = shards.first().map_or(1, |shard| shard.count());
    let has = |index: u64| shards.iter().any(|shard| shard.index() == index);
    let missing = (1..=count).filter(|index| !has(*index)).take(MISSING_LISTED);
    let mut words: Vec<String> =
        missing.map(|index| format!("shard {index}/{count} is missing")).collect();
    let unlisted = count - (shards.len() + words.len()) as u64;
    if unlisted > 0 {
        words.push(format!("and {} more", number(unlisted)));
    }
    for Part { name, remains } in parts {
        match remains.summary.state {
            State::Finished => {}
            State::Interrupted => words.push(format!("{name}: its sweep was interrupted")),
            State::Running => words.push(format!("{name}: its sweep was killed")),
        }
    }
    words
}
