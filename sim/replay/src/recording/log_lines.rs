//! The log lines of all nodes in one list. A line's *template* is its message without the numbers.

use super::Recording;
use super::programs::OUTPUT_TARGET;
use squall_engine::ids::{EventId, NodeId};
use squall_engine::logs::{Level, LogRecord};
use squall_explore::log_line::LogLine;
use squall_explore::text::to_single_line;
use std::collections::BTreeMap;

/// A template is rare if its node has printed it at most this often.
const RARE: u32 = 3;

#[derive(Debug)]
pub(crate) struct Line {
    pub(crate) event: EventId,
    pub(crate) node: NodeId,
    pub(crate) level: Option<Level>,
    /// The message, followed by the fields. It has no control characters.
    pub(crate) text: String,
    /// The length of the message in bytes.
    pub(crate) message_len: usize,
    /// The id of the line's template. Each node's templates have their own ids.
    pub(crate) template: Option<usize>,
    /// Whether the line's template appears in none of the sweep's passing runs.
    pub(crate) is_novel: bool,
    /// Whether the template is rare in this run, or is novel and printed for the first time.
    pub(crate) is_unusual: bool,
}

impl Recording {
    /// Returns all lines, in the order of their events.
    pub(crate) fn log_lines(&self) -> &[Line] {
        self.log_lines.get_or_init(|| self.collect_lines())
    }

    pub(crate) fn lines_at(&self, event: EventId) -> &[Line] {
        let all = self.log_lines();
        let rest = &all[all.partition_point(|line| line.event < event)..];
        &rest[..rest.partition_point(|line| line.event == event)]
    }

    fn collect_lines(&self) -> Vec<Line> {
        let (mut lines, mut numbers, mut counts) = (Vec::new(), BTreeMap::new(), Vec::new());
        for record in self.events().flat_map(|event| self.logs(event.id)) {
            let LogRecord { event, node, .. } = record;
            let is_output = record.target == OUTPUT_TARGET;
            let parsed = if is_output {
                LogLine::parse(&record.message)
            } else {
                let message = format!("{}: {}", record.target, record.message);
                LogLine { level: Some(record.level), message, fields: String::new() }
            };
            let template = parsed.template();
            let known = self.passes.as_ref().zip(template.as_ref());
            let is_novel = is_output && known.is_some_and(|(runs, text)| runs.lacks_template(text));
            let next = counts.len();
            let template = template.map(|text| *numbers.entry((node, text)).or_insert(next));
            if let Some(number) = template {
                counts.resize(numbers.len(), 0);
                counts[number] += 1;
            }
            let mut text = to_single_line(&parsed.message);
            let (message_len, level) = (text.len(), parsed.level);
            if !parsed.fields.is_empty() {
                text = format!("{text} {}", to_single_line(&parsed.fields));
            }
            let is_unusual = is_novel && template == Some(next);
            lines.push(Line {
                event,
                node,
                level,
                text,
                message_len,
                template,
                is_novel,
                is_unusual,
            });
        }
        for line in &mut lines {
            line.is_unusual |= line.template.is_some_and(|number| counts[number] <= RARE);
        }
        lines
    }
}
