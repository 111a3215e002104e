//! Reads from a trace what clients experienced, and when the fault was active.

use super::faults::Fault;
use super::operations::{Action, decode};
use super::system::SideSettings;
use flate2::read::MultiGzDecoder;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::Value;
use squall::prelude::Span;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader};
use std::ops::Range;
use std::path::Path;

/// A run. All times are in nanoseconds since its start.
pub(super) struct History {
    /// The operations, in the order of their invocation.
    pub(super) operations: Vec<Operation>,
    pub(super) fault: Range<u64>,
    /// When the workload ends. Later operations are final reads.
    pub(super) end: u64,
    /// The model's own count of lost writes, if its clients cannot read.
    pub(super) lost_count: Option<u64>,
    /// The model's own count of lost writes, if the harness checks it against the final reads.
    pub(super) checked_count: Option<u64>,
}

pub(super) struct Operation {
    pub(super) action: Action,
    pub(super) invoked: u64,
    /// When the client learned of its success.
    pub(super) acknowledged: Option<u64>,
}

/// The parts of a trace that are used here. The engine's types would reject the trace of a squall
/// that has newer scenario keys.
#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Line {
    Header(IgnoredAny),
    Sides(IgnoredAny),
    Event { id: u64, at: u64 },
    View { event: u64, node: u32, view: View },
    Operation { invoked: u64, completed: Option<u64>, ended: String, call: Value, told: Value },
    Outcome(Outcome),
}

#[derive(Deserialize)]
struct View {
    fields: Vec<(String, String)>,
}

#[derive(Deserialize)]
struct Outcome {
    strikes: Vec<Injection>,
    stats: Stats,
}

#[derive(Deserialize)]
struct Injection {
    at: u64,
    until: Option<u64>,
    skipped: Option<String>,
    no_effect: Option<String>,
}

#[derive(Deserialize)]
struct Stats {
    measures: Vec<Measure>,
}

#[derive(Deserialize)]
struct Measure {
    name: String,
    count: u64,
}

impl History {
    pub(super) fn read(
        trace: &Path,
        side: &SideSettings,
        fault: Fault,
        end: Span,
    ) -> Result<History, String> {
        let file = File::open(trace).map_err(|error| format!("no trace: {error}"))?;
        let (mut times, mut fetches) = (BTreeMap::new(), BTreeMap::new());
        let (mut operations, mut outcome) = (Vec::new(), None);
        for line in BufReader::new(MultiGzDecoder::new(file)).lines() {
            let line = line.map_err(|error| format!("unreadable trace: {error}"))?;
            match serde_json::from_str(&line).map_err(|error| format!("{error}: {line}"))? {
                Line::Event { id, at } => {
                    times.insert(id, at);
                }
                Line::View { event, node, view } if side.consumer_views => {
                    let Some((count, listed)) = view.fetches() else { continue };
                    if count > fetches.insert(node, count).unwrap_or(0) {
                        let (action, at) = (Action::List(listed), times[&event]);
                        operations.push(Operation { action, invoked: at, acknowledged: Some(at) });
                    }
                }
                Line::Operation { invoked, completed, ended, call, told } => {
                    let action = decode(&call, &told)
                        .ok_or_else(|| format!("unsupported operation {call} -> {told}"))?;
                    let acknowledged = completed.filter(|_| ended == "ok").map(|id| times[&id]);
                    operations.push(Operation { action, invoked: times[&invoked], acknowledged });
                }
                Line::Outcome(last) => outcome = Some(last),
                Line::Header(_) | Line::Sides(_) | Line::View { .. } => {}
            }
        }
        operations.sort_by_key(|operation| operation.invoked);
        let outcome = outcome.ok_or("the trace has no outcome")?;
        let count = |measure: &Option<String>| measure.as_ref().map(|name| outcome.count(name));
        Ok(History {
            operations,
            fault: outcome.fault_period(fault.table_count())?,
            end: end.as_nanos(),
            lost_count: count(&side.lost_measure).transpose()?,
            checked_count: count(&side.checked_measure).transpose()?,
        })
    }

    /// Returns the numbers of successful and other operations that began in each second.
    pub(super) fn timeline(&self) -> String {
        let second = Span::secs(1).as_nanos();
        let mut counts = vec![(0, 0); self.end.div_ceil(second) as usize];
        for operation in self.operations.iter().filter(|operation| operation.invoked < self.end) {
            let (successes, others) = &mut counts[(operation.invoked / second) as usize];
            *if operation.acknowledged.is_some() { successes } else { others } += 1;
        }
        let counts =
            counts.iter().enumerate().map(|(at, (ok, other))| format!("{at}:{ok}/{other}"));
        let (from, to) = (Span::nanos(self.fault.start), Span::nanos(self.fault.end));
        let counts = counts.collect::<Vec<_>>().join(" ");
        format!("fault from {from} to {to}; second:ok/other {counts}")
    }
}

impl View {
    /// Returns a consumer's number of successful fetches, and the size of its list.
    fn fetches(&self) -> Option<(usize, usize)> {
        let number = |name| self.fields.iter().find(|field| field.0 == name)?.1.parse().ok();
        Some((number("fetches")?, number("listed")?))
    }
}

impl Outcome {
    /// Returns the period that spans all faults of the run. Fails unless there are `count` faults.
    fn fault_period(&self, count: usize) -> Result<Range<u64>, String> {
        if self.strikes.len() != count {
            return Err(format!("the run has {} faults instead of {count}", self.strikes.len()));
        }
        let (mut start, mut end) = (u64::MAX, 0);
        for fault in &self.strikes {
            if let Some(reason) = fault.skipped.as_ref().or(fault.no_effect.as_ref()) {
                return Err(format!("the fault had no effect: {reason}"));
            }
            start = start.min(fault.at);
            end = end.max(fault.until.ok_or("the fault never ended")?);
        }
        Ok(start..end)
    }

    fn count(&self, name: &str) -> Result<u64, String> {
        let measure = self.stats.measures.iter().find(|measure| measure.name == name);
        measure.map(|measure| measure.count).ok_or_else(|| format!("no measure named {name}"))
    }
}
