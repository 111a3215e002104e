//! Lists the processes that have ended without violating the property `runs`, and warns about
//! crashes, exits before any fault, and processes that may have been the server.

use super::{MAX_WARNINGS, Moment, Timeline};
use crate::config::kind_of;
use crate::process::normalize;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::{EndedProcess, ProtocolWarning};
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_experiments::Panic;
use squall_tracer::ipc::{ExitStatus, JobId};

/// A program exit that the restart policy allows, or a failure of one of the program's processes.
pub(crate) struct UnexpectedExit {
    pub(crate) node: NodeId,
    /// A verb phrase that follows the node's name, such as `ended with status 1`.
    pub(crate) text: String,
    /// The log line that explains the exit.
    pub(crate) quote: Option<String>,
    /// Whether a correct program may exit in this way because of a fault.
    pub(crate) is_excusable: bool,
    /// Whether the status is not 0.
    pub(crate) is_failure: bool,
}

#[derive(Default)]
pub(crate) struct Exits {
    unexpected: Vec<(Moment, UnexpectedExit)>,
    /// A warning, per program start, about a process that ended and was not replaced.
    missing: VecMap<(NodeId, JobId), (Moment, Waiver, String)>,
    /// Maps (succeeded, node, process name, status) to the exit count and the last exit's time.
    ended: VecMap<(bool, NodeId, String, String), (u64, Time)>,
    /// The nodes whose program has run to a successful end.
    pub(crate) completed: VecSet<NodeId>,
    /// The programs that became ready and later exited with 0, with their last lines of output.
    pub(super) late_jobs: Vec<(NodeId, Moment, String)>,
}

impl Exits {
    pub(crate) fn record(&mut self, exit: UnexpectedExit) {
        self.unexpected.push((Moment::now(), exit));
    }

    /// Records that a program exited with status 0 and was treated as a finished job, although it
    /// may be a service.
    pub(crate) fn count_job(&mut self, node: NodeId) {
        let key = (false, node, "the service".to_string(), "status 0, taken as a job".to_string());
        self.ended.insert(key, (1, Moment::now().at));
    }

    pub(crate) fn record_late_job(&mut self, node: NodeId, output: String) {
        self.late_jobs.push((node, Moment::now(), output));
    }

    pub(crate) fn discard_last(&mut self, node: NodeId) {
        if let Some(index) = self.unexpected.iter().rposition(|(_, exit)| exit.node == node) {
            self.unexpected.remove(index);
        }
    }

    pub(crate) fn set_missing(
        &mut self,
        node: NodeId,
        job: JobId,
        warning: Option<(Waiver, String)>,
    ) {
        let earlier = self.missing.remove(&(node, job));
        if let Some((code, text)) = warning {
            let moment = earlier.map_or_else(Moment::now, |(moment, ..)| moment);
            self.missing.insert((node, job), (moment, code, text));
        }
    }

    pub(crate) fn count(&mut self, node: NodeId, name: &str, status: &ExitStatus) {
        let text = match status {
            ExitStatus::Code(code) => format!("status {code}"),
            ExitStatus::Signal(signal) => signal.clone(),
            _ => "unknown".to_string(),
        };
        let key = (*status == ExitStatus::Code(0), node, name.to_string(), text);
        let (count, last_at) = self.ended.entry(key).or_default();
        (*count, *last_at) = (*count + 1, Moment::now().at);
    }

    /// Returns the processes that have ended. Those that exited with status 0 come last.
    pub(super) fn list(&self, roster: &Roster) -> Vec<EndedProcess> {
        let mut list = Vec::new();
        for ((_, node, command, status), (count, last_at)) in self.ended.clone() {
            list.push(EndedProcess { node: roster.name(node), command, status, count, last_at });
        }
        list
    }

    /// Lists the exits whose status is not 0, with their times.
    pub(super) fn list_crashes(&self, roster: &Roster) -> impl Iterator<Item = (Time, Panic)> {
        let crashes = self.unexpected.iter().filter(|(_, exit)| exit.is_failure);
        crashes.map(|(moment, UnexpectedExit { node, text, quote, .. })| {
            let cause = format!(
                "{}: {}",
                kind_of(*node, roster),
                normalize(quote.as_ref().unwrap_or(text))
            );
            let mut sentence = format!("{} {text}", roster.name(*node));
            sentence.extend(quote.iter().map(|quote| format!("; it printed: {quote}")));
            (moment.at, Panic { cause, sentence, waiver: Waiver::UnexpectedExit })
        })
    }

    /// Returns one warning per node with unexplained exits, up to `MAX_WARNINGS`.
    pub(super) fn warnings(&self, roster: &Roster, timeline: &Timeline) -> Vec<ProtocolWarning> {
        let describe = |node: NodeId| {
            let name = roster.name(node);
            if let Some((moment, text, count)) = self.describe(node, timeline) {
                return Some(moment.warning(
                    Waiver::UnexpectedExit.name(),
                    format!("{name} {text}"),
                    count,
                ));
            }
            let (_, (moment, code, text)) = self.missing.iter().find(|(key, _)| key.0 == node)?;
            Some(moment.warning(code.name(), format!("{name} {text}"), 1))
        };
        roster.nodes().filter_map(describe).take(MAX_WARNINGS).collect()
    }

    /// Summarises the unexplained exits of `node`: (first moment, verb phrase, count).
    fn describe(&self, node: NodeId, timeline: &Timeline) -> Option<(Moment, String, usize)> {
        let mut exits = self.unexpected.iter().filter(|(Moment { at, .. }, exit)| {
            exit.node == node
                && !(exit.is_excusable && timeline.first_fault.is_some_and(|it| it <= *at))
        });
        let (moment, UnexpectedExit { text, quote, .. }) = exits.next()?;
        let count = 1 + exits.count();
        let mut phrase = if count == 1 {
            format!("had 1 unexpected exit: it {text}")
        } else {
            format!("had {count} unexpected exits: the first time, it {text}")
        };
        if let Some(quote) = quote {
            phrase += &format!("; it printed: {quote}");
        }
        Some((*moment, phrase, count))
    }
}
