//! Writes the output files of a sweep: the summary, the coverage report, a trace for each failure
//! group and a JUnit report.
//!
//! Invariant: every file is written atomically, and the summary is written last.

use super::outside::Machine;
use super::shrinking::Finished;
use crate::catalogue::Catalogue;
use crate::exit::{Exit, Stop};
use serde_json::{Value, json};
use squall_explore::sweep::{
    Finding, Folder, Lane, LaneSummary, Outside, Progress, SUMMARY_VERSION, Shard, State, Summary,
    Swept,
};
use squall_explore::{Executor, Missing};

/// The parts of a sweep summary that stay constant during the sweep.
pub(super) struct Page<'a> {
    pub(super) swept: &'a Swept,
    pub(super) shards: &'a [Shard],
    pub(super) lanes: &'a [Lane<'a>],
}

impl Page<'_> {
    /// Builds the summary of the runs that have completed so far.
    pub(super) fn summary(&self, progress: &Progress, found: Finished, state: State) -> Summary {
        let lane = |(lane, tally): (&Lane<'_>, &squall_explore::Tally)| LaneSummary {
            scenario: lane.called.clone(),
            cell: lane.cell.clone(),
            tally: tally.clone(),
        };
        let mut summary = Summary {
            version: SUMMARY_VERSION,
            kind: "sweep".to_string(),
            squall: env!("CARGO_PKG_VERSION").to_string(),
            state,
            swept: self.swept.clone(),
            shards: self.shards.to_vec(),
            runs: progress.runs,
            lanes: self.lanes.iter().zip(&progress.tallies).map(lane).collect(),
            groups: found.groups,
            unshrunk: found.unshrunk,
            exit: 0,
        };
        summary.exit = match state {
            State::Interrupted => Exit::Interrupted.code(),
            State::Running | State::Finished => exit(&summary).code(),
        };
        summary
    }
}

/// Returns the exit code of a sweep that ran to completion.
pub(super) fn exit(summary: &Summary) -> Exit {
    let found = summary.groups.iter().filter(|group| group.is_news());
    let found = found.map(|group| Exit::from(group.judgement));
    let lacking = summary.lanes.iter().any(lacks);
    let lacking = if lacking { Exit::Violated } else { Exit::Fine };
    found.fold(lacking, Exit::worse)
}

/// Returns true if a scenario variant was run but was vacuous or never produced its expected
/// violation.
pub(super) fn lacks(lane: &LaneSummary) -> bool {
    lane.tally.runs > 0 && (lane.tally.not_come() || lane.tally.is_vacuous())
}

/// Writes the traces of the `traced` groups, then the reports and the summary. Returns true if
/// every traced run reproduced its recorded result.
pub(super) fn write(
    catalogue: &Catalogue,
    folder: &Folder,
    summary: &Summary,
    traced: &[Finding],
    machine: &Machine<'_>,
) -> Result<bool, Stop> {
    if let Some(words) = folder.failure() {
        return Err(Stop::Words(words));
    }
    let mut same = true;
    for group in traced {
        same &= write_trace(catalogue, folder, group, machine)?;
    }
    let mut coverage = coverage(summary).to_string();
    coverage.push('\n');
    folder.write("coverage.json", coverage.as_bytes())?;
    folder.write("junit.xml", super::junit::junit(summary).as_bytes())?;
    folder.write_summary(summary)?;
    Ok(same)
}

/// Reruns a failure group's plan and writes the trace. Returns true if the run reproduced the
/// recorded signature and event count.
fn write_trace(
    catalogue: &Catalogue,
    folder: &Folder,
    group: &Finding,
    machine: &Machine<'_>,
) -> Result<bool, Stop> {
    let plan = folder.read_repro(&group.stem)?.plan;
    let Some(subject) = catalogue.subject(&plan.scenario.protocol) else { return Ok(false) };
    let path = folder.place(&format!("{}.trace", group.stem));
    let mut executor = Executor::new(subject, machine.clock, machine.watchdog(0));
    let ran = executor.write_trace(plan, &path, None)?;
    Ok(ran.signature().as_ref() == Some(&group.signature)
        && ran.report.outcome.events == group.events)
}

fn coverage(summary: &Summary) -> Value {
    let lane = |lane: &LaneSummary| {
        let never: Vec<String> =
            lane.tally.coverage.never().iter().map(Missing::to_string).collect();
        json!({
            "scenario": lane.scenario,
            "cell": lane.cell,
            "seen": lane.tally.coverage,
            "never": never,
            "gaps": crate::tally::gaps_json(&lane.tally),
        })
    };
    json!({
        "version": SUMMARY_VERSION,
        "kind": "coverage",
        "scenarios": summary.lanes.iter().map(lane).collect::<Vec<Value>>(),
    })
}
