//! The state of the replay viewer: cursor position, selected panel, filters and display settings.

use crate::findings::Findings;
use crate::recording::Recording;
use crate::tui::experiment_pane::ExperimentPane;
use crate::tui::log_pane::LogPane;
use crate::tui::query::Query;
use crate::tui::rows::RowFilter;
use squall_engine::event::EventKind;
use squall_engine::ids::EventId;
use squall_explore::job::Job;
use std::collections::BTreeMap;
use std::rc::Rc;

/// A panel of the viewer. Variants are ordered by the number key that selects them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Panel {
    /// The state of each node and its recent changes.
    State,
    /// The status of each property.
    Invariants,
    /// The history of client operations.
    History,
    /// The injected and skipped faults.
    Faults,
    /// The messages in flight at the cursor.
    Net,
    /// Details of the event under the cursor.
    Event,
}

impl Panel {
    /// All panels, in tab order.
    pub const ALL: [Panel; 6] =
        [Panel::State, Panel::Invariants, Panel::History, Panel::Faults, Panel::Net, Panel::Event];

    /// Returns the panel's display name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Panel::State => "State",
            Panel::Invariants => "Invariants",
            Panel::History => "History",
            Panel::Faults => "Faults",
            Panel::Net => "Net",
            Panel::Event => "Event",
        }
    }

    /// Returns the panel's abbreviated name, for small screens.
    #[must_use]
    pub fn short_name(self) -> &'static str {
        match self {
            Panel::Invariants => "Inv",
            Panel::History => "Hist",
            Panel::State | Panel::Faults | Panel::Net | Panel::Event => self.name(),
        }
    }

    /// Returns the help text that describes the panel and its keys.
    #[must_use]
    pub fn help_text(self) -> &'static [&'static str] {
        match self {
            Panel::State => &[
                "the state of every node after the current event, and what changed since an",
                "earlier one: + new, - gone, ~ changed. d and D choose the earlier event,",
                "u hides unchanged fields, w selects a field, { and } go to its changes",
            ],
            Panel::Invariants => &[
                "every property: ‼ violated, ✓ held (and how often it was checked) or reached,",
                "· not due; v and V go to the violation and the events it names",
            ],
            Panel::History => &[
                "the operations of the clients; overlapping bars ran at the same time.",
                "‼ marks those that the violation names",
            ],
            Panel::Faults => &[
                "the faults: ended, active, later, or skipped and why; [ and ] go from one to",
                "the next",
            ],
            Panel::Net => &["the messages in flight, and when they arrive or get lost"],
            Panel::Event => &[
                "the current event, its cause (h), its effects (l), and the operation that it",
                "started or ended. B tries what would happen without it",
            ],
        }
    }
}

/// A filter that selects events by their causal relation to a reference event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CausalFilter {
    /// Shows the causal past of the reference event.
    Past,
    /// Shows the causal future of the reference event.
    Future,
    /// Shows both the causal past and the causal future.
    Both,
    /// Shows the events that are concurrent with the reference event.
    Concurrent,
}

impl CausalFilter {
    /// Returns the filter's display name.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            CausalFilter::Past => "past",
            CausalFilter::Future => "future",
            CausalFilter::Both => "past and future",
            CausalFilter::Concurrent => "concurrent",
        }
    }
}

/// The earlier event against which the state panel computes its diff.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiffBase {
    /// The event immediately before the cursor.
    Previous,
    /// The previous event on the same lane.
    Lane,
    /// The most recently set bookmark.
    Mark,
    /// The first event of the run.
    Start,
}

/// The kind of input that the viewer is prompting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Prompt {
    /// Prompts for an event, time, bookmark or lane to jump to.
    Goto,
    /// Prompts for a search query.
    Search,
    /// Prompts for a filter query.
    Filter,
    /// Prompts for the one-character name of a new bookmark.
    SetMark,
    /// Prompts for the name of a bookmark to jump to.
    GoMark,
    /// Prompts for the change to try in a what-if run.
    WhatIf,
    /// Prompts for the delay to add to a message.
    Delay,
    /// Prompts for an export format.
    Export,
    /// Prompts for text to find in the help screen.
    Help,
}

/// A file format that the viewer can export to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScreenExport {
    /// The screen as plain text.
    Text,
    /// The screen as an SVG image.
    Svg,
    /// The causal past of the current event as a Mermaid sequence diagram.
    Mermaid,
}

/// How participants are grouped into lanes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LaneGrouping {
    /// One lane per participant.
    #[default]
    Each,
    /// One lane per kind of participant.
    Kind,
    /// One lane per zone.
    Zone,
}

/// The navigation and display state of the viewer for one run.
#[derive(Clone, Debug)]
pub struct View {
    /// The currently selected event.
    pub cursor: EventId,
    /// The currently selected panel.
    pub panel: Panel,
    /// Whether the selected panel fills the whole screen.
    pub alone: bool,
    /// The active filter. Only matching events are shown.
    pub filter: Option<Query>,
    /// The active search query.
    pub search: Option<Query>,
    /// The active causal filter and its reference event.
    pub keep: Option<(CausalFilter, EventId)>,
    /// Whether only the story events are shown.
    pub story: bool,
    /// The analysis of the violation, if a runner has computed it.
    pub findings: Option<Rc<Findings>>,
    /// For a what-if run, a description of how it differs from its parent run.
    pub what_if: Option<String>,
    /// How participants are grouped into lanes.
    pub group: LaneGrouping,
    /// The base event for the state panel's diff.
    pub base: DiffBase,
    /// Whether the state panel shows unchanged fields.
    pub unchanged: bool,
    /// The selected field, or `None` if the role is selected.
    pub field: Option<String>,
    /// Bookmarked events, keyed by bookmark name.
    pub marks: BTreeMap<char, EventId>,
    /// The event of the most recently set bookmark.
    pub mark: Option<EventId>,
    /// The jump history, with the most recent position last.
    pub back: Vec<EventId>,
    /// The open prompt and the text typed so far.
    pub input: Option<(Prompt, String)>,
    /// The repeat count typed before a key, or 0 if there is none.
    pub count: u64,
    /// The panel to select if the digit just typed does not start a repeat count.
    pub pending: Option<Panel>,
    /// The panel to restore if the digit that switched panels turns out to be a repeat count.
    pub panel_before: Option<Panel>,
    /// Whether the panel overlays the diagram on a small screen.
    pub popup: bool,
    /// Whether the screen is too small to show the diagram and a panel together.
    pub small: bool,
    /// The scroll offset of the help screen, or `None` if the help is closed.
    pub help: Option<u16>,
    /// Whether rows are spaced according to the time between events.
    pub spaced: bool,
    /// Number of events that playback advances per tick, or 0 if playback is paused.
    pub playing: u64,
    /// The configured playback speed, in events per tick.
    pub speed: u64,
    /// The message shown in the status line.
    pub remark: Option<String>,
    /// The shell command that opens this run.
    pub command: String,
    /// The events that pass the active filters, in order.
    pub rows: Rc<Vec<EventId>>,
}

/// Display state that is kept outside [`View`], because new fields would break its public API.
#[derive(Debug, Default)]
pub(crate) struct Panes {
    /// Whether story mode shows only the outline of the story.
    pub(crate) is_outline: bool,
    /// Whether every packet of real programs has a row.
    pub(crate) is_unfolded: bool,
    /// The zoom level of the timeline. Each level halves the visible time span.
    pub(crate) zoom: u32,
    pub(crate) logs: Option<LogPane>,
    pub(crate) experiment: Option<ExperimentPane>,
}

impl View {
    /// Creates the initial view, with the cursor on the event that did the damage or, if no
    /// property was violated, on the first event.
    #[must_use]
    pub fn new(recording: &Recording, command: &str) -> View {
        let mut view = View::without_rows(recording, command);
        view.rebuild_rows(recording);
        view
    }

    pub(crate) fn without_rows(recording: &Recording, command: &str) -> View {
        let at = recording.focus();
        let has_witnesses =
            recording.violation().is_some_and(|violation| !violation.witnesses.is_empty());
        let witness_hint = if has_witnesses { "V events it names · " } else { "" };
        let is_violation = at == recording.violation().map(|violation| violation.event);
        let here = if is_violation { "this is the violation" } else { "this led to the violation" };
        let greeting = format!("{here} · {witness_hint}h its cause · s story · ? help");
        View {
            cursor: at.unwrap_or(EventId(1)).max(EventId(1)).min(recording.last_event_id()),
            // For a failed run, start with the panel that explains the violation.
            panel: if at.is_some() { Panel::Invariants } else { Panel::State },
            alone: false,
            filter: None,
            search: None,
            keep: None,
            story: false,
            findings: None,
            what_if: None,
            group: LaneGrouping::Each,
            base: DiffBase::Lane,
            unchanged: true,
            field: None,
            marks: BTreeMap::new(),
            mark: None,
            back: Vec::new(),
            input: None,
            count: 0,
            pending: None,
            panel_before: None,
            popup: false,
            small: false,
            help: None,
            spaced: false,
            playing: 0,
            speed: 1,
            remark: at.map(|_| greeting),
            command: command.to_string(),
            rows: Rc::default(),
        }
    }

    /// Returns true if a query filter, a causal filter or story mode is hiding events.
    #[must_use]
    pub fn is_filtered(&self) -> bool {
        self.filter.is_some() || self.keep.is_some() || self.story
    }

    /// Recomputes the visible rows from the active filters.
    pub fn rebuild_rows(&mut self, recording: &Recording) {
        self.rows = Rc::new(
            RowFilter::new(recording, self, &Panes::default()).select(recording, &Job::default()),
        );
    }

    /// Returns the row index of the cursor, or of the next visible event if the cursor's event is
    /// hidden.
    #[must_use]
    pub fn cursor_row(&self) -> usize {
        self.rows.partition_point(|row| *row < self.cursor)
    }

    /// Returns the node whose fields are displayed: the current event's node, or the sender if a
    /// client received the message.
    #[must_use]
    pub fn selected_node(&self, recording: &Recording) -> Option<usize> {
        let event = recording.event(self.cursor)?;
        let from = match event.kind {
            EventKind::Deliver { from, .. } => Some(from),
            _ => None,
        };
        let is_node = |id: &squall_engine::ids::NodeId| {
            !id.is_client() && id.index() < recording.header.nodes.len()
        };
        event.place.filter(is_node).or(from.filter(is_node)).map(|id| id.index())
    }

    /// Returns the event against which the current state is compared.
    #[must_use]
    pub fn base_event(&self, recording: &Recording) -> EventId {
        let before = EventId(self.cursor.0.saturating_sub(1));
        match self.base {
            DiffBase::Previous => before,
            DiffBase::Lane => {
                let lane = match self.selected_node(recording) {
                    Some(node) => Some(recording.header.clients.len() + node),
                    None => {
                        recording.event(self.cursor).and_then(|event| recording.event_lane(&event))
                    }
                };
                let earlier = lane.and_then(|lane| recording.previous_on_lane(lane, self.cursor));
                earlier.unwrap_or(before)
            }
            DiffBase::Mark => self.mark.unwrap_or(before),
            DiffBase::Start => EventId(1),
        }
    }
}
