//! Computes the rows of the diagram from the filters of a view.

use crate::causality::{CausalCones, CausalOrder};
use crate::recording::Recording;
use crate::story::build_story;
use crate::tui::query::Query;
use crate::tui::view::{CausalFilter, Panes, View};
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::EventId;
use squall_explore::job::Job;

/// Everything that the rows depend on, in a form that another thread can use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RowFilter {
    query: Option<Query>,
    keep: Option<(CausalFilter, EventId)>,
    story_events: Vec<EventId>,
    is_story: bool,
    is_unfolded: bool,
}

impl RowFilter {
    pub(crate) fn new(recording: &Recording, view: &View, panes: &Panes) -> RowFilter {
        let story_events = match (&view.findings, recording.story()) {
            (_, Some(story)) if panes.is_outline => story.outline.clone(),
            (Some(findings), _) => add_violation_cause(recording, findings.story_events()),
            (None, _) => build_story(recording),
        };
        let (query, is_unfolded) = (view.filter.clone(), panes.is_unfolded);
        RowFilter { query, keep: view.keep, story_events, is_story: view.story, is_unfolded }
    }

    /// Restores this filter in the view. Used when the scan for a newer filter is cancelled.
    pub(crate) fn restore(&self, view: &mut View, panes: &mut Panes) {
        (view.filter, view.keep, view.story) = (self.query.clone(), self.keep, self.is_story);
        panes.is_unfolded = self.is_unfolded;
    }

    pub(crate) fn select(&self, recording: &Recording, job: &Job) -> Vec<EventId> {
        let (first, last) = (EventId(1), recording.last_event_id());
        let cones =
            self.keep.map(|(keep, at)| (keep, CausalCones::new(recording, at, first, last)));
        let is_inside = |event: &Event| {
            cones.as_ref().is_none_or(|(keep, cones)| match (keep, cones.causal_order(event.id)) {
                (_, CausalOrder::Here) => true,
                (CausalFilter::Past, cone) => cone == CausalOrder::Before,
                (CausalFilter::Future, cone) => cone == CausalOrder::After,
                (CausalFilter::Both, cone) => cone != CausalOrder::Concurrent,
                (CausalFilter::Concurrent, cone) => cone == CausalOrder::Concurrent,
            })
        };
        let is_visible = |event: &Event| {
            is_inside(event)
                && self.is_candidate(recording, event)
                && self.query.as_ref().is_none_or(|query| query.matches(recording, event))
        };
        let events = recording.events().take_while(|_| !job.is_cancelled());
        events.filter(is_visible).map(|event| event.id).collect()
    }

    fn is_candidate(&self, recording: &Recording, event: &Event) -> bool {
        let is_in_story = self.story_events.binary_search(&event.id).is_ok();
        if self.is_story || is_in_story {
            return is_in_story;
        }
        if self.is_unfolded || !recording.has_programs() {
            return self.query.is_some() || event.kind != EventKind::Idle;
        }
        recording.has_row(event) || self.query.is_some() && !recording.lines_at(event.id).is_empty()
    }
}

/// Adds the direct cause of the focus to the story, even if that event changed no state.
fn add_violation_cause(recording: &Recording, mut story_events: Vec<EventId>) -> Vec<EventId> {
    let event = recording.focus().and_then(|focus| recording.event(focus));
    story_events
        .extend(event.map(|event| event.cause).filter(|cause| *cause != EventId::BEGINNING));
    story_events.sort();
    story_events.dedup();
    story_events
}
