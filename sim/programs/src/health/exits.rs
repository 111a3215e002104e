//! Counts the exits that do not violate the property `runs`, and warns about those that no fault
//! explains.

use super::suspects::Suspects;
use super::workers::Workers;
use super::{MAX_WARNINGS, Moment, Timeline, allow_hint};
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::ProtocolWarning;
use squall::prelude::*;

pub(super) const AMBIGUOUS_EXIT: &str = "ambiguous-exit";

/// The exit of a program that its restart policy allows, or the failure of one of its processes.
pub(crate) struct UnexpectedExit {
    pub(crate) node: NodeId,
    /// A verb phrase that follows the node's name, such as `ended with status 1`.
    pub(crate) text: String,
    /// The log line that explains the exit.
    pub(crate) quote: Option<String>,
    /// Whether a correct program may exit in this way because of a fault.
    pub(crate) is_excusable: bool,
}

#[derive(Default)]
pub(crate) struct Exits {
    unexpected: Vec<(Moment, UnexpectedExit)>,
    pub(crate) workers: Workers,
}

impl Exits {
    pub(crate) fn record(&mut self, exit: UnexpectedExit) {
        self.unexpected.push((Moment::now(), exit));
    }

    pub(crate) fn discard_last(&mut self, node: NodeId) {
        if let Some(index) = self.unexpected.iter().rposition(|(_, exit)| exit.node == node) {
            self.unexpected.remove(index);
        }
    }

    pub(super) fn count(&self, node: NodeId) -> usize {
        self.unexpected.iter().filter(|(_, exit)| exit.node == node).count()
    }

    /// Returns a warning for each of the first nodes that have unexplained exits.
    pub(super) fn warnings(
        &self,
        roster: &Roster,
        timeline: &Timeline,
        suspects: &Suspects,
    ) -> Vec<ProtocolWarning> {
        let describe = |node: NodeId| {
            let once = |(moment, text)| (moment, text, 1);
            let known =
                suspects.describe_server(node).map(once).or_else(|| self.describe(node, timeline));
            let reason =
                if known.is_some() { Waiver::UnexpectedExit.name() } else { AMBIGUOUS_EXIT };
            let (moment, text, count) =
                known.or_else(|| suspects.describe(node, timeline).map(once))?;
            let (name, hint) = (roster.name(node), allow_hint(Waiver::UnexpectedExit));
            let sentence = format!("{name} {text}; if the exit is intended, {hint}");
            Some(moment.warning(reason, sentence, count))
        };
        let report = |node| describe(node).or_else(|| self.workers.report(node, roster, timeline));
        let mut reports: Vec<_> = roster.nodes().filter_map(report).collect();
        reports.sort_by_key(|it| (it.is_note(), it.reason != Waiver::UnexpectedExit.name()));
        reports.truncate(MAX_WARNINGS);
        reports
    }

    /// Returns the first unexplained exit of `node`, a verb phrase for all, and their count.
    fn describe(&self, node: NodeId, timeline: &Timeline) -> Option<(Moment, String, usize)> {
        let mut exits = self.unexpected.iter().filter(|(Moment { at, .. }, exit)| {
            exit.node == node && !(exit.is_excusable && timeline.is_disturbed(*at, *at))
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
