//! The state and the keys of the view that shows an experiment as a tree of calls.

use crate::call_tree::{is_marked, list_rows};
use crate::recording::Recording;
use crate::tui::keys::Key;
use squall_engine::sim::{CallRow, Comparison};
use std::collections::BTreeSet;

/// The view's items are the rows of the tree, and then the differences.
#[derive(Debug)]
pub(crate) struct ExperimentPane {
    pub(crate) comparison: Comparison,
    pub(crate) rows: Vec<CallRow>,
    pub(crate) selected: usize,
    /// The items that are shown whole.
    pub(crate) expanded: BTreeSet<usize>,
}

impl ExperimentPane {
    /// Selects the first marked row. Returns `None` if the run has no calls to show.
    pub(crate) fn open(recording: &Recording) -> Option<ExperimentPane> {
        let comparison = recording.outcome.stats.observations().comparison?;
        let (rows, expanded) = (list_rows(&comparison), BTreeSet::new());
        let selected = rows.iter().position(is_marked).unwrap_or(0);
        (!rows.is_empty()).then_some(ExperimentPane { comparison, rows, selected, expanded })
    }

    fn count(&self) -> usize {
        self.rows.len() + self.comparison.differences.len()
    }

    fn select_marked(&mut self, mut candidates: impl Iterator<Item = usize>) {
        let found = candidates.find(|index| self.rows.get(*index).is_some_and(is_marked));
        self.selected = found.unwrap_or(self.selected);
    }

    /// Returns false if the key is not one of this view's.
    pub(crate) fn handle_key(&mut self, key: Key, page: usize) -> bool {
        let (here, count) = (self.selected, self.count());
        match key {
            Key::Char('j') | Key::Down => self.selected += 1,
            Key::Char('k') | Key::Up => self.selected = here.saturating_sub(1),
            Key::PageDown | Key::Ctrl('d') => self.selected += page,
            Key::PageUp | Key::Ctrl('u') => self.selected = here.saturating_sub(page),
            Key::Char('g') | Key::Home => self.selected = 0,
            Key::Char('G') | Key::End => self.selected = count,
            Key::Char('n') => self.select_marked(here + 1..count),
            Key::Char('N') => self.select_marked((0..here).rev()),
            Key::Enter if self.expanded.contains(&here) => _ = self.expanded.remove(&here),
            Key::Enter => _ = self.expanded.insert(here),
            Key::Char('a') if self.expanded.len() == count => self.expanded.clear(),
            Key::Char('a') => self.expanded.extend(0..count),
            _ => return false,
        }
        self.selected = self.selected.min(count - 1);
        true
    }
}
