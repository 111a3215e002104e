//! Summarises the logs of real programs: their last lines before a violation.

use crate::output::formatting::format_number;
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId};
use squall_engine::sim::Violation;
use squall_engine::trace::{LogRecord, Reader, RunState};
use squall_engine::units::Span;
use squall_explore::story::Story;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The log target of the lines that programs print.
pub(crate) const OUTPUT_TARGET: &str = "stdio";
/// The log target of the responses that clients received in place of a result.
pub(crate) const CLIENT_ERROR_TARGET: &str = "client-error";

/// How many lines are shown of a node that the violation involves.
const INVOLVED_LINES: usize = 6;
/// How many lines are shown of another node.
const OTHER_LINES: usize = 2;
/// How many nodes have their lines shown.
const MAX_NODES: usize = 6;
/// How long before a violation the start-up output of a restarted program is still shown.
const RECENT_RESTART: Span = Span::secs(1);

/// A trace reader that collects what the verdict shows of the logs.
#[derive(Default)]
pub(crate) struct ProgramLogs<'a> {
    violation: Option<&'a Violation>,
    involved: BTreeSet<NodeId>,
    tails: BTreeMap<NodeId, Tail>,
    /// The nodes that are not ready yet, each with the event of its boot and whether the output
    /// since then is stale once the node is ready.
    starting: BTreeMap<NodeId, (EventId, bool)>,
}

struct Tail {
    name: String,
    /// The last different lines, oldest first, each with how often it was printed in a row.
    lines: VecDeque<(LogRecord, u64)>,
}

impl<'a> ProgramLogs<'a> {
    pub(crate) fn new(violation: Option<&'a Violation>) -> ProgramLogs<'a> {
        ProgramLogs { violation, ..ProgramLogs::default() }
    }

    /// Formats the last lines before the violation, merged in the order of the run. Omits those
    /// that `story` shows.
    pub(crate) fn last_lines(&self, story: Option<&Story>) -> Vec<String> {
        let mut tails: Vec<(bool, &Tail)> =
            self.tails.iter().map(|(node, tail)| (self.involved.contains(node), tail)).collect();
        let last_event = |tail: &Tail| tail.lines.back().map(|(record, _)| record.event);
        tails.sort_by_key(|(is_involved, tail)| Reverse((*is_involved, last_event(tail))));
        let mut rows: Vec<(EventId, String, &str, String)> = Vec::new();
        for (is_involved, tail) in tails.into_iter().take(MAX_NODES) {
            let count = if is_involved { INVOLVED_LINES } else { OTHER_LINES };
            for (record, times) in tail.lines.iter().rev().take(count).rev() {
                if story.is_some_and(|story| story.shows_output(record.event, &record.message)) {
                    continue;
                }
                let text = with_count(*times, &record.message);
                rows.push((record.event, record.time.to_string(), &tail.name, text));
            }
        }
        rows.sort_by_key(|(event, ..)| *event);
        let (mut ids, mut times, mut names) = (0, 0, 0);
        for (event, time, name, _) in &rows {
            ids = ids.max(event.to_string().len());
            times = times.max(time.len());
            names = names.max(name.len());
        }
        let format_row = |(event, time, name, text): (EventId, String, &str, String)| {
            format!("{event:>ids$}  {time:>times$}  {name:<names$}  {text}")
        };
        rows.into_iter().map(format_row).collect()
    }

    /// Discards a program's start-up output when it becomes ready, unless it may explain the
    /// violation.
    fn discard_banner(&mut self, event: &Event, violation: &Violation, state: &dyn RunState) {
        let Some(node) = event.place else { return };
        if let EventKind::Start { restarts } = event.kind {
            let is_stale = restarts == 0 || event.at + RECENT_RESTART < violation.at;
            self.starting.insert(node, (event.id, is_stale));
        }
        let Some((boot, is_stale)) = self.starting.get(&node).copied() else { return };
        let Some(view) = state.view(node) else { return };
        if view.is_starting() {
            return;
        }
        self.starting.remove(&node);
        if is_stale
            && event.at < violation.at
            && let Some(tail) = self.tails.get_mut(&node)
        {
            tail.lines.retain(|(record, _)| record.event < boot);
        }
    }

    fn push_line(&mut self, record: LogRecord, state: &dyn RunState) {
        let new = || Tail { name: state.name(record.node), lines: VecDeque::new() };
        let lines = &mut self.tails.entry(record.node).or_insert_with(new).lines;
        if let Some((last, times)) = lines.back_mut()
            && last.message == record.message
        {
            (*last, *times) = (record, *times + 1);
            return;
        }
        if lines.len() == INVOLVED_LINES {
            lines.pop_front();
        }
        lines.push_back((record, 1));
    }
}

impl Reader for ProgramLogs<'_> {
    fn event(&mut self, event: &Event, state: &dyn RunState) {
        let violation = self.violation.filter(|violation| event.id <= violation.event);
        if violation.is_some_and(|it| it.event == event.id || it.witnesses.contains(&event.id)) {
            self.involved.extend(event.place);
            if let EventKind::Deliver { from, .. } = event.kind {
                self.involved.insert(from);
            }
        }
        for record in state.logs(event.id) {
            let is_output = record.target == OUTPUT_TARGET && !record.message.trim().is_empty();
            if is_output && violation.is_some() {
                self.push_line(record, state);
            }
        }
        if let Some(violation) = violation {
            self.discard_banner(event, violation, state);
        }
    }
}

fn with_count(times: u64, text: &str) -> String {
    if times > 1 { format!("{text} (×{})", format_number(times)) } else { text.to_string() }
}
