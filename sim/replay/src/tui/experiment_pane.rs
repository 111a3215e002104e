//! The state and the keys of the view that shows an experiment's requests side by side.

use crate::comparison::detail_of;
use crate::recording::Recording;
use crate::tui::keys::Key;
use squall_engine::sim::Comparison;
use std::collections::BTreeSet;

/// The view's items are the steps, and then the differences.
#[derive(Debug)]
pub(crate) struct ExperimentPane {
    pub(crate) comparison: Comparison,
    pub(crate) selected: usize,
    /// The items that are shown whole.
    pub(crate) expanded: BTreeSet<usize>,
}

impl ExperimentPane {
    /// Selects the first step that collides. Returns `None` if the run has no steps to show.
    pub(crate) fn open(recording: &Recording) -> Option<ExperimentPane> {
        let comparison = recording.outcome.stats.observations().comparison?;
        let selected = comparison.details.iter().position(|detail| detail.collides).unwrap_or(0);
        let has_steps = !comparison.steps.is_empty();
        has_steps.then(|| ExperimentPane { comparison, selected, expanded: BTreeSet::new() })
    }

    fn count(&self) -> usize {
        self.comparison.steps.len() + self.comparison.differences.len()
    }

    fn select_colliding(&mut self, mut candidates: impl Iterator<Item = usize>) {
        let found = candidates.find(|index| detail_of(&self.comparison, *index).collides);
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
            Key::Char('n') => self.select_colliding(here + 1..count),
            Key::Char('N') => self.select_colliding((0..here).rev()),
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
