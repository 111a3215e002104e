//! The state and the keys of the log pane, which merges the lines of all nodes.

use crate::recording::Recording;
use crate::recording::log_lines::Line;
use crate::tui::keys::Key;
use regex_lite::{Regex, RegexBuilder};
use squall_engine::ids::{EventId, NodeId};
use squall_engine::logs::Level;
use squall_engine::sorted::VecMap;
use squall_explore::job::Job;
use squall_explore::log_line::parse_level;

const COLUMNS_PER_SCROLL: usize = 20;

#[derive(Debug, Default)]
pub(crate) struct LogPane {
    pub(crate) filter: LogFilter,
    /// `None` until the first scan has ended.
    pub(crate) rows: Option<Vec<LogRow>>,
    /// The row that the user has moved to. See [`LogPane::selected`].
    chosen: usize,
    /// Whether the diagram has the keyboard focus. The pane then only follows the diagram's cursor.
    pub(crate) is_following: bool,
    pub(crate) is_maximized: bool,
    /// The number of columns that are scrolled out of view.
    pub(crate) left: usize,
    /// The filter that is being typed.
    pub(crate) input: Option<String>,
}

/// A row of the log pane. It represents `count` consecutive lines of one node with one template.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LogRow {
    pub(crate) line: usize,
    pub(crate) event: EventId,
    pub(crate) count: u64,
}

/// What the session must do after the pane has received a key.
pub(crate) enum LogAction {
    Show,
    /// The pane does not handle this key.
    Pass,
    Close,
    Scan(LogFilter),
    Jump(EventId),
    /// Show the whole text of a line.
    Open(String),
    Remark(String),
}

#[derive(Clone, Debug, Default)]
pub(crate) struct LogFilter {
    pub(crate) text: String,
    nodes: Vec<NodeId>,
    level: Option<Level>,
    pattern: Option<Regex>,
    shows_repeats: bool,
}

impl LogFilter {
    /// Parses `node:NAME` and `level:LEVEL` terms. The remaining words form a regular expression.
    fn parse(text: &str, recording: &Recording) -> Result<LogFilter, String> {
        let mut filter = LogFilter { text: text.trim().to_string(), ..LogFilter::default() };
        let mut words = Vec::new();
        for word in text.split_whitespace() {
            if let Some(name) = word.strip_prefix("node:") {
                let is_named =
                    |it: &str| it == name || it.trim_end_matches(char::is_numeric) == name;
                let mut lanes = recording.lanes.iter().filter(|it| is_named(&it.name)).peekable();
                lanes.peek().ok_or(format!("no node or kind is named `{name}`"))?;
                filter.nodes.extend(lanes.map(|lane| lane.id));
            } else if let Some(name) = word.strip_prefix("level:") {
                let error = format!("unknown level `{name}`; try error, warn, info or debug");
                filter.level = Some(parse_level(name).ok_or(error)?);
            } else {
                words.push(word);
            }
        }
        if !words.is_empty() {
            let pattern = RegexBuilder::new(&words.join(" ")).case_insensitive(true).build();
            filter.pattern = Some(pattern.map_err(|error| format!("invalid expression: {error}"))?);
        }
        Ok(filter)
    }

    fn matches(&self, line: &Line) -> bool {
        (self.nodes.is_empty() || self.nodes.contains(&line.node))
            && self.level.is_none_or(|least| line.level.unwrap_or(Level::Info) <= least)
            && self.pattern.as_ref().is_none_or(|pattern| pattern.is_match(&line.text))
    }

    pub(crate) fn select(&self, recording: &Recording, job: &Job) -> Vec<LogRow> {
        let (lines, mut rows) = (recording.log_lines(), Vec::<LogRow>::new());
        // Maps each node to the row of its previous line. No entry if that line was filtered out.
        let mut previous = VecMap::<NodeId, usize>::new();
        let mut faults = recording.fault_events().iter().peekable();
        for (index, line) in lines.iter().enumerate().take_while(|_| !job.is_cancelled()) {
            // Do not collapse repeated lines across a fault or a restart.
            while faults.next_if(|fault| **fault <= line.event).is_some() {
                previous.clear();
            }
            if !self.matches(line) {
                previous.remove(&line.node);
            } else if let Some(row) = previous.get(&line.node).map(|at| &mut rows[*at])
                && !self.shows_repeats
                && line.template.is_some()
                && line.template == lines[row.line].template
            {
                row.count += 1;
            } else {
                previous.insert(line.node, rows.len());
                rows.push(LogRow { line: index, event: line.event, count: 1 });
            }
        }
        rows
    }
}

impl LogPane {
    pub(crate) fn rows(&self) -> &[LogRow] {
        self.rows.as_deref().unwrap_or_default()
    }

    /// Returns the index of the selected row. This is `chosen` if that row belongs to the event
    /// `cursor`. Otherwise it is the last row at or before `cursor`.
    pub(crate) fn selected(&self, cursor: EventId) -> usize {
        if self.rows().get(self.chosen).is_some_and(|row| row.event == cursor) {
            return self.chosen;
        }
        self.rows().partition_point(|row| row.event <= cursor).saturating_sub(1)
    }

    pub(crate) fn handle_key(
        &mut self,
        recording: &Recording,
        cursor: EventId,
        key: Key,
        page: usize,
    ) -> LogAction {
        if self.input.is_some() {
            return self.edit_filter(recording, key);
        }
        let here = self.selected(cursor);
        match key {
            Key::Char('L') | Key::Escape => return LogAction::Close,
            Key::Tab | Key::BackTab => {
                (self.is_following, self.is_maximized) = (!self.is_following, false)
            }
            Key::Char('z') => (self.is_following, self.is_maximized) = (false, !self.is_maximized),
            _ if self.is_following => return LogAction::Pass,
            Key::Char('j') | Key::Down => return self.choose(here + 1),
            Key::Char('k') | Key::Up => return self.choose(here.saturating_sub(1)),
            Key::PageDown | Key::Ctrl('d') => return self.choose(here + page),
            Key::PageUp | Key::Ctrl('u') => return self.choose(here.saturating_sub(page)),
            Key::Char('g') | Key::Home => return self.choose(0),
            Key::Char('G') | Key::End => return self.choose(usize::MAX),
            Key::Char('n') => return self.choose_novel(recording, here + 1..self.rows().len()),
            Key::Char('N') => return self.choose_novel(recording, (0..here).rev()),
            Key::Char('l') | Key::Right => self.left += COLUMNS_PER_SCROLL,
            Key::Char('h') | Key::Left => self.left = self.left.saturating_sub(COLUMNS_PER_SCROLL),
            Key::Char('/' | 'f') => self.input = Some(self.filter.text.clone()),
            Key::Char('F') => return LogAction::Scan(LogFilter::default()),
            Key::Char('r') => {
                let shows_repeats = !self.filter.shows_repeats;
                return LogAction::Scan(LogFilter { shows_repeats, ..self.filter.clone() });
            }
            Key::Enter if !self.rows().is_empty() => {
                return LogAction::Open(recording.log_lines()[self.rows()[here].line].text.clone());
            }
            _ => return LogAction::Pass,
        }
        LogAction::Show
    }

    fn edit_filter(&mut self, recording: &Recording, key: Key) -> LogAction {
        let Some(text) = key.edit(&mut self.input) else { return LogAction::Show };
        let shows_repeats = self.filter.shows_repeats;
        match LogFilter::parse(&text, recording) {
            Ok(filter) => LogAction::Scan(LogFilter { shows_repeats, ..filter }),
            Err(message) => LogAction::Remark(message),
        }
    }

    fn choose(&mut self, row: usize) -> LogAction {
        self.chosen = row.min(self.rows().len().saturating_sub(1));
        self.rows().get(self.chosen).map_or(LogAction::Show, |row| LogAction::Jump(row.event))
    }

    fn choose_novel(
        &mut self,
        recording: &Recording,
        mut rows: impl Iterator<Item = usize>,
    ) -> LogAction {
        match rows.find(|row| recording.log_lines()[self.rows()[*row].line].is_novel) {
            Some(row) => self.choose(row),
            None => LogAction::Remark("no further line that a sweep's passing runs lack".into()),
        }
    }
}
