//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{
    CausalCones, CausalOrder, Findings, Key, KeyOutcome, NodeStatus, Panel, Query, Recording,
    Session, StoryStep, View,
};
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::{EventId, NodeId, Time};

pub(crate) mod root {
    #[doc(hidden)]
    pub use crate::{
        CausalCones as Cones, CausalFilter as Keep, CausalOrder as Cone, ColorDepth as Depth,
        DiffBase as Base, FailureRate as Share, FailureRateJump as Jump, KeyOutcome as Reply,
        LaneGrouping as Group, MIN_SCREEN_SIZE as SMALLEST, Necessity as Need,
        NodeStatus as Status, Prompt as Asks, RecordingBuilder as Taker, RemovalTrial as Part,
        SavedPlan as Saved, ScreenExport as Export, StoryStep as Told, Theme as Look,
        ViewerOptions as Options, WhatIfChange as Change, WhatIfRun as Tried,
        abbreviate_name as short_name, build_story as story, frame_to_svg as as_svg,
        frame_to_text as as_text, handle_key as press, help_lines as help,
        is_small_screen as is_small, parse_keys as keys, read_trace as read,
        render_frame as picture, render_html as page, restore_terminal as restore,
        run_viewer as show, terminal_width as columns,
    };
}

impl CausalCones {
    #[doc(hidden)]
    #[must_use]
    pub fn of(
        recording: &Recording,
        center: EventId,
        first: EventId,
        last: EventId,
    ) -> CausalCones {
        Self::new(recording, center, first, last)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn stands(&self, event: EventId) -> CausalOrder {
        self.causal_order(event)
    }
}

impl Findings {
    #[doc(hidden)]
    #[must_use]
    pub fn spare(&self) -> usize {
        self.unnecessary_step_count()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn story(&self) -> Vec<EventId> {
        self.story_events()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn told(&self, event: EventId) -> Option<&StoryStep> {
        self.find_step(event)
    }
}

impl NodeStatus {
    #[doc(hidden)]
    #[must_use]
    pub fn after(kind: EventKind) -> Option<NodeStatus> {
        Self::after_event(kind)
    }
}

impl Panel {
    #[doc(hidden)]
    #[must_use]
    pub fn about(self) -> &'static [&'static str] {
        self.help_text()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn short(self) -> &'static str {
        self.short_name()
    }
}

impl Query {
    #[doc(hidden)]
    #[must_use]
    pub fn wants(&self, recording: &Recording, event: &Event) -> bool {
        self.matches(recording, event)
    }
}

impl Recording {
    #[doc(hidden)]
    #[must_use]
    pub fn at_time(&self, at: Time) -> EventId {
        self.event_at_time(at)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn before(&self, at: Time) -> usize {
        self.count_events_before(at)
    }

    #[doc(hidden)]
    pub fn between(
        &self,
        first: EventId,
        last: EventId,
    ) -> impl DoubleEndedIterator<Item = Event> + ExactSizeIterator {
        self.events_between(first, last)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn change(
        &self,
        node: usize,
        field: Option<&str>,
        from: EventId,
        later: bool,
    ) -> Option<EventId> {
        self.find_change(node, field, from, later)
    }

    #[doc(hidden)]
    pub fn changed(&self, event: &Event) -> impl Iterator<Item = &str> {
        self.changed_fields(event)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn end(&self) -> Time {
        self.end_time()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn ending(&self) -> String {
        self.describe_ending()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn is_cut(&self, at: EventId) -> bool {
        self.is_partitioned(at)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn lane(&self, event: &Event) -> Option<usize> {
        self.event_lane(event)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn lane_after(&self, lane: usize, event: EventId) -> Option<EventId> {
        self.next_on_lane(lane, event)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn lane_before(&self, lane: usize, event: EventId) -> Option<EventId> {
        self.previous_on_lane(lane, event)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn last(&self) -> EventId {
        self.last_event_id()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn place(&self, event: &Event) -> String {
        self.describe_location(event)
    }

    #[doc(hidden)]
    pub fn roles(&self, node: usize) -> impl Iterator<Item = (EventId, &str)> {
        self.role_changes(node)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn side(&self, id: NodeId, at: EventId) -> &str {
        self.partition_side(id, at)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn strikes(&self) -> &[EventId] {
        self.fault_events()
    }

    #[doc(hidden)]
    pub fn values(
        &self,
        node: usize,
        field: &str,
    ) -> impl Iterator<Item = (EventId, Option<&str>)> {
        self.field_changes(node, field)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn whole(&self, event: &Event) -> Event {
        self.event_with_text(event)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn words(&self, event: &Event) -> String {
        self.describe_event(event)
    }
}

impl<'a> Session<'a> {
    #[doc(hidden)]
    pub fn perform(&mut self, reply: KeyOutcome) -> KeyOutcome {
        self.perform_action(reply)
    }

    #[doc(hidden)]
    pub fn press(&mut self, key: Key, page: u16) -> KeyOutcome {
        self.handle_key(key, page)
    }

    #[doc(hidden)]
    pub fn settle(&mut self) -> bool {
        self.select_pending_panel()
    }
}

impl View {
    #[doc(hidden)]
    pub fn choose(&mut self, recording: &Recording) {
        self.rebuild_rows(recording);
    }

    #[doc(hidden)]
    #[must_use]
    pub fn hides(&self) -> bool {
        self.is_filtered()
    }

    #[doc(hidden)]
    #[must_use]
    pub fn node(&self, recording: &Recording) -> Option<usize> {
        self.selected_node(recording)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn open(recording: &Recording, command: &str) -> View {
        Self::new(recording, command)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn row(&self) -> usize {
        self.cursor_row()
    }
}
