//! Key bindings of the replay viewer.
//!
//! The [`KEYMAP`] table is the single source for key dispatch, the hint line and the help screen.

use crate::recording::Recording;
use crate::tui::navigation;
use crate::tui::rows::RowFilter;
use crate::tui::view::{CausalFilter, Panel, Panes, Prompt, ScreenExport, View};
use crate::what_if::WhatIfChange;
use squall_check::markup::format_count;
use squall_explore::job::Job;

/// A key press, independent of the terminal library.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key {
    /// A character key.
    Char(char),
    /// A character key pressed together with Ctrl.
    Ctrl(char),
    /// The up arrow key.
    Up,
    /// The down arrow key.
    Down,
    /// The left arrow key.
    Left,
    /// The right arrow key.
    Right,
    /// The Page Up key.
    PageUp,
    /// The Page Down key.
    PageDown,
    /// The Home key.
    Home,
    /// The End key.
    End,
    /// The Tab key.
    Tab,
    /// The Tab key pressed together with Shift.
    BackTab,
    /// The Enter key.
    Enter,
    /// The Escape key.
    Escape,
    /// The Backspace key.
    Backspace,
}

impl Key {
    /// Applies this key to an open prompt. Returns the prompt's text if the key is Enter.
    pub(crate) fn edit(self, input: &mut Option<String>) -> Option<String> {
        match self {
            Key::Enter => return input.take(),
            Key::Escape => *input = None,
            Key::Backspace => _ = input.as_mut()?.pop(),
            Key::Ctrl('u') => input.as_mut()?.clear(),
            Key::Char(ch) => input.as_mut()?.push(ch),
            _ => {}
        }
        None
    }
}

/// An action that is slow, or that needs more than a [`View`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Deferred {
    /// Finds a search match: `true` searches forwards, and `false` backwards.
    Find(bool),
    Experiment,
    Inspect,
    Logs,
    Unfold,
    Zoom(i32),
}

/// The action that the caller must perform after a key press.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeyOutcome {
    /// Draw the updated view.
    Show,
    /// Exit the viewer.
    Quit,
    /// Suspend the process and return to the shell.
    Suspend,
    /// Clear and redraw the whole screen.
    Redraw,
    /// Copy the command that opens the run at the current event.
    Copy,
    /// Copy the given text to the clipboard.
    Clip(String),
    /// Save the screen or the causal past to a file.
    Export(ScreenExport),
    /// Rerun the plan with the given what-if change.
    Run(WhatIfChange),
    /// Switch between a what-if run and its original run.
    Other,
    /// Save the plan of the current run as a repro file.
    Keep,
    /// Toggle between showing only the story and showing all events.
    Story,
}

/// A viewer command that can be bound to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Step(i64),
    Page(i64, u16),
    First,
    Last,
    Cause,
    Effect,
    Lane(i64),
    Change(bool),
    Fault(bool),
    Violation(bool),
    OpenPrompt(Prompt),
    Back,
    Defer(Deferred),
    ClearFilter,
    Cone,
    Concurrent,
    Tab(i64),
    Panel,
    Maximize,
    BasePrevious,
    BaseCycle,
    Unchanged,
    Field,
    SpaceByTime,
    Play,
    Speed(bool),
    Copy,
    Story,
    WhatIf,
    SwitchRun,
    SaveRepro,
    Group,
    Open,
    Help,
    Close,
    Quit,
    Suspend,
    Redraw,
}

/// An entry in the key binding table.
struct KeyBinding {
    keys: &'static [Key],
    label: &'static str,
    action: Action,
    description: &'static str,
    group: &'static str,
    /// Sort position and text in the hint line, if the binding appears there.
    hint: Option<(u8, &'static str)>,
}

const fn bind(
    keys: &'static [Key],
    label: &'static str,
    action: Action,
    description: &'static str,
    group: &'static str,
) -> KeyBinding {
    KeyBinding { keys, label, action, description, group, hint: None }
}

impl KeyBinding {
    const fn with_hint(self, position: u8, text: &'static str) -> KeyBinding {
        KeyBinding { hint: Some((position, text)), ..self }
    }
}

use Action as A;
use Key::{Char, Ctrl};

static KEYMAP: &[KeyBinding] = &[
    bind(&[Char('j'), Key::Down], "j ↓", A::Step(1), "next event; 5j moves five events", "time")
        .with_hint(0, "j/k step"),
    bind(&[Char('k'), Key::Up], "k ↑", A::Step(-1), "previous event", "time"),
    bind(&[Char('h'), Key::Left], "h ←", A::Cause, "go to the cause of this event", "causality")
        .with_hint(1, "h/l cause"),
    bind(
        &[Char('l'), Key::Right],
        "l →",
        A::Effect,
        "go to its first effect, or else to the next effect of its cause",
        "causality",
    ),
    bind(&[Char(',')], ",", A::Lane(-1), "previous event on the same lane", "lane")
        .with_hint(5, ", . same node"),
    bind(&[Char('.')], ".", A::Lane(1), "next event on the same lane", "lane"),
    bind(&[Char('{')], "{", A::Change(false), "previous change of the selected field", "state"),
    bind(&[Char('}')], "}", A::Change(true), "next change of the selected field", "state"),
    bind(&[Char('[')], "[", A::Fault(false), "previous fault", "jump").with_hint(2, "[ ] fault"),
    bind(&[Char(']')], "]", A::Fault(true), "next fault", "jump"),
    bind(&[Char('v')], "v", A::Violation(true), "next event that the violation names", "jump")
        .with_hint(3, "v V violation"),
    bind(&[Char('V')], "V", A::Violation(false), "previous event that the violation names", "jump"),
    bind(&[Char('g'), Key::Home], "g", A::First, "first event", "time"),
    bind(&[Char('G'), Key::End], "G", A::Last, "last event", "time"),
    bind(&[Ctrl('d')], "Ctrl-d", A::Page(1, 2), "half a page down", "time"),
    bind(&[Ctrl('u')], "Ctrl-u", A::Page(-1, 2), "half a page up", "time"),
    bind(&[Key::PageDown], "PgDn", A::Page(1, 1), "a page down", "time"),
    bind(&[Key::PageUp], "PgUp", A::Page(-1, 1), "a page up", "time"),
    bind(
        &[Char(':')],
        ":",
        A::OpenPrompt(Prompt::Goto),
        "go to an event (412), time (820ms), share (50%), bookmark (a) or lane (n4)",
        "jump",
    ),
    bind(
        &[Char('m')],
        "m",
        A::OpenPrompt(Prompt::SetMark),
        "set a bookmark, named by the next letter",
        "marks",
    ),
    bind(
        &[Char('\'')],
        "'",
        A::OpenPrompt(Prompt::GoMark),
        "go to a bookmark; '' goes back",
        "marks",
    ),
    bind(&[Ctrl('o')], "Ctrl-o", A::Back, "go back to before the last jump", "marks"),
    bind(
        &[Char('/')],
        "/",
        A::OpenPrompt(Prompt::Search),
        "search: text, node:n4, kind:drop, msg:Vote, field:term; - excludes",
        "search",
    )
    .with_hint(4, "/ find"),
    bind(&[Char('n')], "n", A::Defer(Deferred::Find(true)), "next match", "search"),
    bind(&[Char('N')], "N", A::Defer(Deferred::Find(false)), "previous match", "search"),
    bind(&[Char('f')], "f", A::OpenPrompt(Prompt::Filter), "show only matching events", "search")
        .with_hint(6, "f filter"),
    bind(&[Char('F')], "F", A::ClearFilter, "clear the filter", "search"),
    bind(
        &[Char('c')],
        "c",
        A::Cone,
        "show only the causal past, the future, both, or everything",
        "causality",
    ),
    bind(&[Char('C')], "C", A::Concurrent, "show only concurrent events", "causality"),
    bind(&[Key::Tab], "Tab", A::Tab(1), "next panel", "panels").with_hint(7, "Tab panel"),
    bind(&[Key::BackTab], "Shift-Tab", A::Tab(-1), "previous panel", "panels"),
    bind(
        &[Char('1'), Char('2'), Char('3'), Char('4'), Char('5'), Char('6')],
        "1 .. 6",
        A::Panel,
        "show the panel with this number",
        "panels",
    ),
    bind(&[Char('z')], "z", A::Maximize, "show the panel alone, and back", "panels"),
    bind(&[Key::Enter], "Enter", A::Open, "show the details of this event", "panels"),
    bind(&[Char('d')], "d", A::BasePrevious, "compare the state with the previous event", "state"),
    bind(
        &[Char('D')],
        "D",
        A::BaseCycle,
        "compare it with this lane's previous event, a bookmark, the start",
        "state",
    ),
    bind(&[Char('u')], "u", A::Unchanged, "show or hide unchanged fields", "state"),
    bind(&[Char('w')], "w", A::Field, "select the next field, for { and }", "state"),
    bind(&[Char('L')], "L", A::Defer(Deferred::Logs), "show the logs of all nodes", "panels"),
    bind(
        &[Char('x')],
        "x",
        A::Defer(Deferred::Experiment),
        "show the calls of an experiment as a tree, and back",
        "panels",
    ),
    bind(
        &[Char('p')],
        "p",
        A::Defer(Deferred::Unfold),
        "unfold or fold the packets of real programs",
        "view",
    ),
    bind(&[Char('>')], ">", A::Defer(Deferred::Zoom(1)), "zoom into the timeline", "view"),
    bind(&[Char('<')], "<", A::Defer(Deferred::Zoom(-1)), "zoom out of the timeline", "view"),
    bind(&[Char('t')], "t", A::SpaceByTime, "space rows by time", "view"),
    bind(&[Char('o')], "o", A::Group, "group lanes by kind, by zone, or not at all", "view"),
    bind(&[Char(' ')], "Space", A::Play, "play or pause", "view"),
    bind(&[Char('+')], "+", A::Speed(true), "faster", "view"),
    bind(&[Char('-')], "-", A::Speed(false), "slower", "view"),
    bind(&[Char('y')], "y", A::Copy, "copy the command that opens this event", "share"),
    bind(
        &[Char('e')],
        "e",
        A::OpenPrompt(Prompt::Export),
        "save the screen as text or SVG, or the causal past as Mermaid",
        "share",
    ),
    bind(
        &[Char('s')],
        "s",
        A::Story,
        "show only the events that the violation needs, and back",
        "story",
    ),
    bind(
        &[Char('B')],
        "B",
        A::WhatIf,
        "what if: drop, delay or crash here, and see if the violation remains",
        "branch",
    )
    .with_hint(8, "B what if"),
    bind(
        &[Char('b')],
        "b",
        A::SwitchRun,
        "switch between a what-if and its original run",
        "branch",
    ),
    bind(
        &[Char('i')],
        "i",
        A::Defer(Deferred::Inspect),
        "inspect a real program here, or run a command on it",
        "branch",
    ),
    bind(&[Char('S')], "S", A::SaveRepro, "save this run as a repro", "branch"),
    bind(&[Char('?')], "?", A::Help, "this help", "help").with_hint(9, "? help"),
    bind(
        &[Key::Escape],
        "Esc",
        A::Close,
        "close the panel, or clear the search or selection",
        "help",
    ),
    bind(&[Char('q'), Ctrl('c')], "q Ctrl-c", A::Quit, "quit", "app").with_hint(10, "q quit"),
    bind(&[Ctrl('z')], "Ctrl-z", A::Suspend, "suspend", "app"),
    bind(&[Ctrl('l')], "Ctrl-l", A::Redraw, "redraw", "app"),
];

/// Returns the key hint line, shortened to fit in `width` columns.
#[must_use]
pub(crate) fn format_hints(width: usize) -> String {
    let mut all: Vec<(u8, &str)> = KEYMAP.iter().filter_map(|binding| binding.hint).collect();
    all.sort_by_key(|(position, _)| *position);
    // Drop the lowest-priority hints first, but always keep the last two (help and quit).
    let total_width =
        |all: &[(u8, &str)]| all.iter().map(|(_, text)| text.len() + 2).sum::<usize>();
    while all.len() > 2 && total_width(&all) > width + 2 {
        all.remove(all.len() - 3);
    }
    let texts: Vec<&str> = all.iter().map(|(_, texts)| *texts).collect();
    texts.join("  ")
}

/// Returns the lines of the help screen: a description of the selected panel, followed by the key
/// bindings by group.
#[must_use]
pub fn help_lines(panel: Panel) -> Vec<String> {
    let mut groups: Vec<&str> = Vec::new();
    for binding in KEYMAP {
        if !groups.contains(&binding.group) {
            groups.push(binding.group);
        }
    }
    let group_lines = |group: &str| {
        let bindings = KEYMAP.iter().filter(move |binding| binding.group == group);
        let line =
            |binding: &KeyBinding| format!("  {:<10} {}", binding.label, binding.description);
        let lines: Vec<String> = bindings.map(line).collect();
        std::iter::once(group.to_string()).chain(lines).collect::<Vec<_>>()
    };
    let description = panel.help_text().iter().map(|line| format!("  {line}"));
    let head = std::iter::once(format!("current panel: {}", panel.name()));
    head.chain(description).chain(groups.into_iter().flat_map(group_lines)).collect()
}

/// Applies a key press to the view. `page` is the number of rows that Page Up and Page Down move.
pub fn handle_key(recording: &Recording, view: &mut View, key: Key, page: u16) -> KeyOutcome {
    let row_filter = |view: &View| RowFilter::new(recording, view, &Panes::default());
    let (before, mut deferred) = (row_filter(view), None);
    let outcome = apply_key(recording, view, key, page, &mut deferred);
    if row_filter(view) != before {
        view.rebuild_rows(recording);
    }
    if let Some(Deferred::Find(forward)) = deferred {
        let found = navigation::prepare_search(view, forward)(recording, &Job::default());
        navigation::jump_to_match(view, found, forward);
    }
    outcome
}

/// Like [`handle_key`], but leaves it to the caller to rebuild the rows and to perform `deferred`.
pub(crate) fn apply_key(
    recording: &Recording,
    view: &mut View,
    key: Key,
    page: u16,
    deferred: &mut Option<Deferred>,
) -> KeyOutcome {
    // Ctrl-c and Ctrl-l work even while a prompt or the help screen is open.
    match key {
        Ctrl('c') => return KeyOutcome::Quit,
        Ctrl('l') => return KeyOutcome::Redraw,
        _ => view.remark = None,
    }
    if let Some((prompt, _)) = view.input {
        let outcome = navigation::handle_prompt_key(recording, view, key);
        if (prompt, key) == (Prompt::Search, Key::Enter) && view.remark.is_none() {
            *deferred = view.search.as_ref().map(|_| Deferred::Find(true));
        }
        return outcome;
    }
    if view.help.is_some() {
        return handle_help_key(view, key);
    }
    if let Char(ch @ '0'..='9') = key {
        handle_digit(view, ch);
        return KeyOutcome::Show;
    }
    let binding = KEYMAP.iter().find(|binding| binding.keys.contains(&key));
    match binding {
        Some(binding) if takes_count(binding.action) => {
            view.pending = None;
            view.panel = view.panel_before.unwrap_or(view.panel);
        }
        Some(_) | None => {
            select_pending_panel(view);
        }
    }
    if let Some(KeyBinding { action: A::Defer(action), .. }) = binding {
        *deferred = Some(*action);
    }
    let reply = binding.map(|binding| perform_action(recording, view, binding.action, page));
    (view.count, view.panel_before) = (0, None);
    reply.unwrap_or(KeyOutcome::Show)
}

/// Handles a digit, which either starts a repeat count or selects a panel. The next key, or a
/// timeout, resolves the ambiguity.
fn handle_digit(view: &mut View, ch: char) {
    // The previous digit already selected a panel, so start a new count.
    if view.panel_before.take().is_some() {
        view.count = 0;
    }
    let digit = ch.to_digit(10).map_or(0, u64::from);
    let panel = Panel::ALL.get((digit as usize).wrapping_sub(1)).copied();
    view.pending = panel.filter(|_| view.count == 0);
    view.count = view.count.saturating_mul(10).saturating_add(digit);
}

/// Treats a pending digit as a panel number, and returns true if the view changed. If a key that
/// takes a repeat count follows, the previous panel is restored.
pub(crate) fn select_pending_panel(view: &mut View) -> bool {
    let Some(panel) = view.pending.take() else { return false };
    view.panel_before = Some(view.panel);
    view.panel = panel;
    view.popup = true;
    true
}

/// Returns the status line hint for a partially typed repeat count.
pub(crate) fn format_count_hint(view: &View) -> Option<String> {
    let panel = view.pending.map(|panel| format!(", or wait for panel {}", panel.name()));
    let panel = panel.unwrap_or_default();
    let count = view.count;
    (count > 0 && view.panel_before.is_none())
        .then(|| format!("{count}  then j k , . PgDn or PgUp{panel}"))
}

fn takes_count(action: Action) -> bool {
    matches!(action, A::Step(_) | A::Page(..) | A::Lane(_))
}

fn handle_help_key(view: &mut View, key: Key) -> KeyOutcome {
    let lines = help_lines(view.panel).len() as u16;
    let at = view.help.unwrap_or(0);
    view.help = match key {
        Char('/') => {
            view.input = Some((Prompt::Help, String::new()));
            Some(at)
        }
        Char('j') | Key::Down => Some((at + 1).min(lines.saturating_sub(5))),
        Char('k') | Key::Up => Some(at.saturating_sub(1)),
        Key::PageDown | Ctrl('d') | Char(' ') => Some((at + 15).min(lines.saturating_sub(5))),
        Key::PageUp | Ctrl('u') => Some(at.saturating_sub(15)),
        Key::Escape | Char('?' | 'q') => None,
        _ => Some(at),
    };
    KeyOutcome::Show
}

fn perform_action(recording: &Recording, view: &mut View, action: Action, page: u16) -> KeyOutcome {
    let count = view.count.max(1) as i64;
    match action {
        A::Step(by) => navigation::move_by_rows(view, by * count),
        A::Page(by, part) => {
            navigation::move_by_rows(view, by * i64::from((page / part).max(1)) * count)
        }
        A::First => navigation::jump_to(view, view.rows.first().copied()),
        A::Last => navigation::jump_to(view, view.rows.last().copied()),
        A::Cause => navigation::jump_to_cause(recording, view),
        A::Effect => navigation::jump_to_effect(recording, view),
        A::Lane(by) => navigation::move_along_lane(recording, view, by, count),
        A::Change(forward) => navigation::jump_to_field_change(recording, view, forward),
        A::Fault(forward) => {
            navigation::jump_to_nearest(view, recording.fault_events(), forward, "fault")
        }
        A::Violation(forward) => navigation::jump_to_violation(recording, view, forward),
        A::OpenPrompt(prompt) => {
            // Prefill the filter prompt with the current filter or search, since users often filter
            // by their last search.
            let current_query = view.filter.as_ref().or(view.search.as_ref());
            let current_query = current_query.filter(|_| prompt == Prompt::Filter);
            view.input = Some((
                prompt,
                current_query.map_or_else(String::new, |query| query.text().to_string()),
            ));
        }
        A::Back => navigation::jump_back(view),
        A::ClearFilter => view.filter = None,
        A::Cone => navigation::cycle_causal_filter(view),
        A::Concurrent => {
            let keep = (CausalFilter::Concurrent, view.cursor);
            let off = view.keep.is_some_and(|(keep, _)| keep == CausalFilter::Concurrent);
            view.keep = (!off).then_some(keep);
        }
        A::Tab(by) => navigation::cycle_panel(view, by),
        // `handle_digit` has already handled the panel number.
        A::Panel | A::Defer(_) => {}
        A::Open => (view.panel, view.popup) = (Panel::Event, true),
        A::Maximize => view.alone = !view.alone,
        A::Help => view.help = Some(0),
        A::Close => navigation::handle_escape(view),
        A::Quit => return KeyOutcome::Quit,
        A::Suspend => return KeyOutcome::Suspend,
        A::Redraw => return KeyOutcome::Redraw,
        A::Copy => return KeyOutcome::Copy,
        A::Story => return KeyOutcome::Story,
        A::SwitchRun => return KeyOutcome::Other,
        A::SaveRepro => return KeyOutcome::Keep,
        A::WhatIf => view.input = Some((Prompt::WhatIf, String::new())),
        A::Group => navigation::cycle_lane_grouping(recording, view),
        A::BasePrevious
        | A::BaseCycle
        | A::Unchanged
        | A::Field
        | A::SpaceByTime
        | A::Play
        | A::Speed(_) => change_display_setting(recording, view, action),
    }
    KeyOutcome::Show
}

/// Performs an action that changes display settings without moving the cursor.
fn change_display_setting(recording: &Recording, view: &mut View, action: Action) {
    use crate::tui::view::DiffBase;
    match action {
        A::BasePrevious => view.base = DiffBase::Previous,
        A::BaseCycle => {
            view.base = match view.base {
                DiffBase::Previous | DiffBase::Start => DiffBase::Lane,
                DiffBase::Lane => DiffBase::Mark,
                DiffBase::Mark => DiffBase::Start,
            }
        }
        A::Unchanged => view.unchanged = !view.unchanged,
        A::Field => navigation::select_next_field(recording, view),
        A::SpaceByTime => view.spaced = !view.spaced,
        A::Play => view.playing = if view.playing == 0 { view.speed } else { 0 },
        A::Speed(faster) => {
            view.speed = if faster { view.speed.saturating_mul(2) } else { view.speed / 2 };
            view.speed = view.speed.clamp(1, 1 << 20);
            view.playing = view.playing.min(1) * view.speed;
            view.remark = Some(format!("{} per tick", format_count(view.speed, "event")));
        }
        _ => {}
    }
}
