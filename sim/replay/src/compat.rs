//! Hidden aliases that keep the names of version 0.1.0 working. New code must not use them.

use crate::{
    CausalCones, CausalOrder, Findings, Key, KeyOutcome, NodeStatus, Panel, Query, Recording,
    Session, StoryStep, View,
};
use squall_check::alias;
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
    alias! {
        fn of = new(
            recording: &Recording, center: EventId, first: EventId, last: EventId
        ) -> CausalCones
    }
    alias! { fn stands = causal_order(self: &Self, event: EventId) -> CausalOrder }
}

impl Findings {
    alias! { fn spare = unnecessary_step_count(self: &Self) -> usize }
    alias! { fn story = story_events(self: &Self) -> Vec<EventId> }
    alias! { fn told = find_step(self: &Self, event: EventId) -> Option<&StoryStep> }
}

impl NodeStatus {
    alias! { fn after = after_event(kind: EventKind) -> Option<NodeStatus> }
}

impl Panel {
    alias! { fn about = help_text(self: Self) -> &'static [&'static str] }
    alias! { fn short = short_name(self: Self) -> &'static str }
}

impl Query {
    alias! { fn wants = matches(self: &Self, recording: &Recording, event: &Event) -> bool }
}

impl Recording {
    alias! { fn at_time = event_at_time(self: &Self, at: Time) -> EventId }
    alias! { fn before = count_events_before(self: &Self, at: Time) -> usize }
    alias! {
        fn between = events_between(
            self: &Self, first: EventId, last: EventId
        ) -> impl DoubleEndedIterator<Item = Event> + ExactSizeIterator
    }
    alias! {
        fn change = find_change(
            self: &Self, node: usize, field: Option<&str>, from: EventId, later: bool
        ) -> Option<EventId>
    }
    alias! { fn changed = changed_fields(self: &Self, event: &Event) -> impl Iterator<Item = &str> }
    alias! { fn end = end_time(self: &Self) -> Time }
    alias! { fn ending = describe_ending(self: &Self) -> String }
    alias! { fn is_cut = is_partitioned(self: &Self, at: EventId) -> bool }
    alias! { fn lane = event_lane(self: &Self, event: &Event) -> Option<usize> }
    alias! {
        fn lane_after = next_on_lane(self: &Self, lane: usize, event: EventId) -> Option<EventId>
    }
    alias! {
        fn lane_before = previous_on_lane(
            self: &Self, lane: usize, event: EventId
        ) -> Option<EventId>
    }
    alias! { fn last = last_event_id(self: &Self) -> EventId }
    alias! { fn place = describe_location(self: &Self, event: &Event) -> String }
    alias! {
        fn roles = role_changes(self: &Self, node: usize) -> impl Iterator<Item = (EventId, &str)>
    }
    alias! { fn side = partition_side(self: &Self, id: NodeId, at: EventId) -> &str }
    alias! { fn strikes = fault_events(self: &Self) -> &[EventId] }
    alias! {
        fn values = field_changes(
            self: &Self, node: usize, field: &str
        ) -> impl Iterator<Item = (EventId, Option<&str>)>
    }
    alias! { fn whole = event_with_text(self: &Self, event: &Event) -> Event }
    alias! { fn words = describe_event(self: &Self, event: &Event) -> String }
}

impl<'a> Session<'a> {
    alias! { fn perform = perform_action(self: &mut Self, reply: KeyOutcome) -> KeyOutcome }
    alias! { fn press = handle_key(self: &mut Self, key: Key, page: u16) -> KeyOutcome }
    alias! { fn settle = select_pending_panel(self: &mut Self) -> bool }
}

impl View {
    alias! { fn choose = rebuild_rows(self: &mut Self, recording: &Recording) }
    alias! { fn hides = is_filtered(self: &Self) -> bool }
    alias! { fn node = selected_node(self: &Self, recording: &Recording) -> Option<usize> }
    alias! { fn open = new(recording: &Recording, command: &str) -> View }
    alias! { fn row = cursor_row(self: &Self) -> usize }
}
