//! Counts repeated log lines, ignoring the numbers in them, and collects the lines' templates.

use super::Moment;
use crate::preview;
use crate::process::normalize;
use squall::engine::scenario::Roster;
use squall::engine::sim::RepeatedLine;
use squall::log_line::LogLine;
use squall::prelude::NodeId;
use squall::sorted::{VecMap, VecSet};
use std::cmp::Reverse;

/// How many different lines are tracked in a run.
const MAX_TRACKED: usize = 8192;
/// How many lines of each node are listed.
const MAX_LISTED: usize = 10;
const MAX_QUOTE_CHARS: usize = 200;

/// The templates of all output lines. A sweep uses them to compare failing runs with passing ones.
#[derive(Default)]
pub(crate) struct Templates(pub(super) VecSet<String>);

impl Templates {
    pub(crate) fn record(&mut self, line: &str) {
        if !self.is_full()
            && let Some(template) = LogLine::parse(line).template()
        {
            self.0.insert(template);
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.0.len() >= MAX_TRACKED
    }
}

/// Counts each node's log lines. The key is the node and the line's text without its numbers.
#[derive(Default)]
pub(crate) struct Repeats(VecMap<(NodeId, String), RepeatedLine>);

impl Repeats {
    pub(crate) fn record(&mut self, node: NodeId, line: &str) {
        // Skip indented lines, such as stack frames: they continue the previous line.
        if line.is_empty() || line.starts_with([' ', '\t']) {
            return;
        }
        if self.0.len() == MAX_TRACKED {
            // Make room by evicting the lines seen only once, such as those with random ids.
            self.0.retain(|_, line| line.count > 1);
            if self.0.len() > MAX_TRACKED / 2 {
                self.0.clear();
            }
        }
        let text = preview::truncate(preview::without_timestamp(line), MAX_QUOTE_CHARS);
        let entry = self.0.entry((node, normalize(&text))).or_default();
        (entry.line, entry.last_at) = (text, Moment::now().at);
        entry.count += 1;
    }

    /// Returns the most frequent lines of each node, in descending order of frequency.
    pub(super) fn list(&self, roster: &Roster) -> Vec<RepeatedLine> {
        let mut lines: Vec<_> = self.0.iter().filter(|(_, line)| line.count > 1).collect();
        lines.sort_by_key(|(_, line)| Reverse(line.count));
        let (mut listed, mut counts) = (Vec::new(), vec![0; roster.node_count() as usize]);
        for ((node, _), line) in lines {
            counts[node.index()] += 1;
            if counts[node.index()] <= MAX_LISTED {
                listed.push(RepeatedLine { node: roster.name(*node), ..line.clone() });
            }
        }
        listed
    }
}
