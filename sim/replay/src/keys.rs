//! Key bindings of the replay viewer.
//!
//! The [`KEYMAP`] table is the single source for key dispatch, the hint line and the help screen.

use crate::moves;
use crate::recording::Recording;
use crate::view::{Asks, Export, Keep, Panel, View};
use crate::what_if::Change;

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

/// The action that the caller must perform after a key press.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Reply {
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
    Export(Export),
    /// Rerun the plan with the given what-if change.
    Run(Change),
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
    Strike(bool),
    Violation(bool),
    Ask(Asks),
    Back,
    Hit(bool),
    ClearFilter,
    Cone,
    Concurrent,
    Tab(i64),
    Panel,
    Alone,
    BasePrevious,
    BaseCycle,
    Unchanged,
    Field,
    Spaced,
    Play,
    Speed(bool),
    Copy,
    Story,
    WhatIf,
    Other,
    Keep,
    Group,
    Open,
    Help,
    Close,
    Quit,
    Suspend,
    Redraw,
}

/// An entry in the key binding table.
struct Binding {
    keys: &'static [Key],
    shown: &'static str,
    action: Action,
    about: &'static str,
    group: &'static str,
    /// Sort position and text in the hint line, if the binding appears there.
    hint: Option<(u8, &'static str)>,
}

const fn key(
    keys: &'static [Key],
    shown: &'static str,
    action: Action,
    about: &'static str,
    group: &'static str,
) -> Binding {
    Binding { keys, shown, action, about, group, hint: None }
}

impl Binding {
    const fn hint(self, place: u8, words: &'static str) -> Binding {
        Binding { hint: Some((place, words)), ..self }
    }
}

use Action as A;
use Key::{Char, Ctrl};

static KEYMAP: &[Binding] = &[
    key(&[Char('j'), Key::Down], "j ↓", A::Step(1), "next event; 5j moves five events", "time")
        .hint(0, "j/k step"),
    key(&[Char('k'), Key::Up], "k ↑", A::Step(-1), "previous event", "time"),
    key(&[Char('h'), Key::Left], "h ←", A::Cause, "go to the cause of this event", "causality")
        .hint(1, "h/l cause"),
    key(
        &[Char('l'), Key::Right],
        "l →",
        A::Effect,
        "go to its first effect, or else to the next effect of its cause",
        "causality",
    ),
    key(&[Char(',')], ",", A::Lane(-1), "previous event on the same lane", "lane")
        .hint(5, ", . same node"),
    key(&[Char('.')], ".", A::Lane(1), "next event on the same lane", "lane"),
    key(&[Char('{')], "{", A::Change(false), "previous change of the selected field", "state"),
    key(&[Char('}')], "}", A::Change(true), "next change of the selected field", "state"),
    key(&[Char('[')], "[", A::Strike(false), "previous fault", "jump").hint(2, "[ ] fault"),
    key(&[Char(']')], "]", A::Strike(true), "next fault", "jump"),
    key(&[Char('v')], "v", A::Violation(true), "next event that the violation names", "jump")
        .hint(3, "v V violation"),
    key(&[Char('V')], "V", A::Violation(false), "previous event that the violation names", "jump"),
    key(&[Char('g'), Key::Home], "g", A::First, "first event", "time"),
    key(&[Char('G'), Key::End], "G", A::Last, "last event", "time"),
    key(&[Ctrl('d')], "Ctrl-d", A::Page(1, 2), "half a page down", "time"),
    key(&[Ctrl('u')], "Ctrl-u", A::Page(-1, 2), "half a page up", "time"),
    key(&[Key::PageDown], "PgDn", A::Page(1, 1), "a page down", "time"),
    key(&[Key::PageUp], "PgUp", A::Page(-1, 1), "a page up", "time"),
    key(
        &[Char(':')],
        ":",
        A::Ask(Asks::Goto),
        "go to an event (412), time (820ms), share (50%), bookmark (a) or lane (n4)",
        "jump",
    ),
    key(
        &[Char('m')],
        "m",
        A::Ask(Asks::SetMark),
        "set a bookmark, named by the next letter",
        "marks",
    ),
    key(&[Char('\'')], "'", A::Ask(Asks::GoMark), "go to a bookmark; '' goes back", "marks"),
    key(&[Ctrl('o')], "Ctrl-o", A::Back, "go back to before the last jump", "marks"),
    key(
        &[Char('/')],
        "/",
        A::Ask(Asks::Search),
        "search: text, node:n4, kind:drop, msg:Vote, field:term; - excludes",
        "search",
    )
    .hint(4, "/ find"),
    key(&[Char('n')], "n", A::Hit(true), "next match", "search"),
    key(&[Char('N')], "N", A::Hit(false), "previous match", "search"),
    key(&[Char('f')], "f", A::Ask(Asks::Filter), "show only matching events", "search")
        .hint(6, "f filter"),
    key(&[Char('F')], "F", A::ClearFilter, "clear the filter", "search"),
    key(
        &[Char('c')],
        "c",
        A::Cone,
        "show only the causal past, the future, both, or everything",
        "causality",
    ),
    key(&[Char('C')], "C", A::Concurrent, "show only concurrent events", "causality"),
    key(&[Key::Tab], "Tab", A::Tab(1), "next panel", "panels").hint(7, "Tab panel"),
    key(&[Key::BackTab], "Shift-Tab", A::Tab(-1), "previous panel", "panels"),
    key(
        &[Char('1'), Char('2'), Char('3'), Char('4'), Char('5'), Char('6')],
        "1 .. 6",
        A::Panel,
        "show the panel with this number",
        "panels",
    ),
    key(&[Char('z')], "z", A::Alone, "show the panel alone, and back", "panels"),
    key(&[Key::Enter], "Enter", A::Open, "show the details of this event", "panels"),
    key(&[Char('d')], "d", A::BasePrevious, "compare the state with the previous event", "state"),
    key(
        &[Char('D')],
        "D",
        A::BaseCycle,
        "compare it with this lane's previous event, a bookmark, the start",
        "state",
    ),
    key(&[Char('u')], "u", A::Unchanged, "show or hide unchanged fields", "state"),
    key(&[Char('w')], "w", A::Field, "select the next field, for { and }", "state"),
    key(&[Char('t')], "t", A::Spaced, "space rows by time", "view"),
    key(&[Char('o')], "o", A::Group, "group lanes by kind, by zone, or not at all", "view"),
    key(&[Char(' ')], "Space", A::Play, "play or pause", "view"),
    key(&[Char('+')], "+", A::Speed(true), "faster", "view"),
    key(&[Char('-')], "-", A::Speed(false), "slower", "view"),
    key(&[Char('y')], "y", A::Copy, "copy the command that opens this event", "share"),
    key(
        &[Char('e')],
        "e",
        A::Ask(Asks::Export),
        "save the screen as text or SVG, or the causal past as Mermaid",
        "share",
    ),
    key(
        &[Char('s')],
        "s",
        A::Story,
        "show only the events that the violation needs, and back",
        "story",
    ),
    key(
        &[Char('B')],
        "B",
        A::WhatIf,
        "what if: drop, delay or crash here, and see if the violation remains",
        "branch",
    )
    .hint(8, "B what if"),
    key(&[Char('b')], "b", A::Other, "switch between a what-if and its original run", "branch"),
    key(&[Char('S')], "S", A::Keep, "save this run as a repro", "branch"),
    key(&[Char('?')], "?", A::Help, "this help", "help").hint(9, "? help"),
    key(
        &[Key::Escape],
        "Esc",
        A::Close,
        "close the panel, or clear the search or selection",
        "help",
    ),
    key(&[Char('q'), Ctrl('c')], "q Ctrl-c", A::Quit, "quit", "app").hint(10, "q quit"),
    key(&[Ctrl('z')], "Ctrl-z", A::Suspend, "suspend", "app"),
    key(&[Ctrl('l')], "Ctrl-l", A::Redraw, "redraw", "app"),
];

/// Returns the key hint line, shortened to fit in `width` columns.
#[must_use]
pub(crate) fn hints(width: usize) -> String {
    let mut all: Vec<(u8, &str)> = KEYMAP.iter().filter_map(|binding| binding.hint).collect();
    all.sort_by_key(|(place, _)| *place);
    // Drop the lowest-priority hints first, but always keep the last two (help and quit).
    let wide = |all: &[(u8, &str)]| all.iter().map(|(_, words)| words.len() + 2).sum::<usize>();
    while all.len() > 2 && wide(&all) > width + 2 {
        all.remove(all.len() - 3);
    }
    let words: Vec<&str> = all.iter().map(|(_, words)| *words).collect();
    words.join("  ")
}

/// Returns the lines of the help screen: a description of the selected panel, followed by the key
/// bindings by group.
#[must_use]
pub fn help(panel: Panel) -> Vec<String> {
    let mut groups: Vec<&str> = Vec::new();
    for binding in KEYMAP {
        if !groups.contains(&binding.group) {
            groups.push(binding.group);
        }
    }
    let of = |group: &str| {
        let bindings = KEYMAP.iter().filter(move |binding| binding.group == group);
        let line = |binding: &Binding| format!("  {:<10} {}", binding.shown, binding.about);
        let lines: Vec<String> = bindings.map(line).collect();
        std::iter::once(group.to_string()).chain(lines).collect::<Vec<_>>()
    };
    let about = panel.about().iter().map(|line| format!("  {line}"));
    let head = std::iter::once(format!("current panel: {}", panel.name()));
    head.chain(about).chain(groups.into_iter().flat_map(of)).collect()
}

/// Applies a key press to the view. `page` is the number of rows that Page Up and Page Down move.
pub fn press(recording: &Recording, view: &mut View, key: Key, page: u16) -> Reply {
    // Ctrl-c and Ctrl-l work even while a prompt or the help screen is open.
    match key {
        Ctrl('c') => return Reply::Quit,
        Ctrl('l') => return Reply::Redraw,
        _ => view.remark = None,
    }
    if view.input.is_some() {
        return moves::type_key(recording, view, key);
    }
    if view.help.is_some() {
        return helped(view, key);
    }
    if let Char(letter @ '0'..='9') = key {
        digit(view, letter);
        return Reply::Show;
    }
    let binding = KEYMAP.iter().find(|binding| binding.keys.contains(&key));
    match binding {
        Some(binding) if takes_count(binding.action) => {
            view.pending = None;
            view.panel = view.panel_before.unwrap_or(view.panel);
        }
        Some(_) | None => {
            settle(view);
        }
    }
    let reply = binding.map(|binding| act(recording, view, binding.action, page));
    (view.count, view.panel_before) = (0, None);
    reply.unwrap_or(Reply::Show)
}

/// Handles a digit, which either starts a repeat count or selects a panel. The next key, or a
/// timeout, resolves the ambiguity.
fn digit(view: &mut View, letter: char) {
    // The previous digit already selected a panel, so start a new count.
    if view.panel_before.take().is_some() {
        view.count = 0;
    }
    let digit = letter.to_digit(10).map_or(0, u64::from);
    let panel = Panel::ALL.get((digit as usize).wrapping_sub(1)).copied();
    view.pending = panel.filter(|_| view.count == 0);
    view.count = view.count.saturating_mul(10).saturating_add(digit);
}

/// Treats a pending digit as a panel number, and returns true if the view changed. If a key that
/// takes a repeat count follows, the previous panel is restored.
pub(crate) fn settle(view: &mut View) -> bool {
    let Some(panel) = view.pending.take() else { return false };
    view.panel_before = Some(view.panel);
    view.panel = panel;
    view.popup = true;
    true
}

/// Returns the status line hint for a partially typed repeat count.
pub(crate) fn counting(view: &View) -> Option<String> {
    let panel = view.pending.map(|panel| format!(", or wait for panel {}", panel.name()));
    let panel = panel.unwrap_or_default();
    let count = view.count;
    (count > 0 && view.panel_before.is_none())
        .then(|| format!("{count}  then j k , . PgDn or PgUp{panel}"))
}

fn takes_count(action: Action) -> bool {
    matches!(action, A::Step(_) | A::Page(..) | A::Lane(_))
}

fn helped(view: &mut View, key: Key) -> Reply {
    let lines = help(view.panel).len() as u16;
    let at = view.help.unwrap_or(0);
    view.help = match key {
        Char('/') => {
            view.input = Some((Asks::Help, String::new()));
            Some(at)
        }
        Char('j') | Key::Down => Some((at + 1).min(lines.saturating_sub(5))),
        Char('k') | Key::Up => Some(at.saturating_sub(1)),
        Key::PageDown | Ctrl('d') | Char(' ') => Some((at + 15).min(lines.saturating_sub(5))),
        Key::PageUp | Ctrl('u') => Some(at.saturating_sub(15)),
        Key::Escape | Char('?' | 'q') => None,
        _ => Some(at),
    };
    Reply::Show
}

fn act(recording: &Recording, view: &mut View, action: Action, page: u16) -> Reply {
    let count = view.count.max(1) as i64;
    match action {
        A::Step(by) => moves::step(view, by * count),
        A::Page(by, part) => moves::step(view, by * i64::from((page / part).max(1)) * count),
        A::First => moves::jump(view, view.rows.first().copied()),
        A::Last => moves::jump(view, view.rows.last().copied()),
        A::Cause => moves::cause(recording, view),
        A::Effect => moves::effect(recording, view),
        A::Lane(by) => moves::lane(recording, view, by, count),
        A::Change(later) => moves::change(recording, view, later),
        A::Strike(later) => moves::among(view, recording.strikes(), later, "fault"),
        A::Violation(later) => moves::violation(recording, view, later),
        A::Ask(asks) => {
            // Prefill the filter prompt with the current filter or search, since users often filter
            // by their last search.
            let known = view.filter.as_ref().or(view.search.as_ref());
            let known = known.filter(|_| asks == Asks::Filter);
            view.input = Some((asks, known.map_or_else(String::new, |one| one.text().to_string())));
        }
        A::Back => moves::back(view),
        A::Hit(later) => moves::hit(recording, view, later),
        A::ClearFilter => {
            view.filter = None;
            view.choose(recording);
        }
        A::Cone => moves::cone(recording, view),
        A::Concurrent => {
            let keep = (Keep::Concurrent, view.cursor);
            let off = view.keep.is_some_and(|(keep, _)| keep == Keep::Concurrent);
            view.keep = (!off).then_some(keep);
            view.choose(recording);
        }
        A::Tab(by) => moves::tab(view, by),
        // `handle_digit` has already handled the panel number.
        A::Panel => {}
        A::Open => (view.panel, view.popup) = (Panel::Event, true),
        A::Alone => view.alone = !view.alone,
        A::Help => view.help = Some(0),
        A::Close => moves::close(recording, view),
        A::Quit => return Reply::Quit,
        A::Suspend => return Reply::Suspend,
        A::Redraw => return Reply::Redraw,
        A::Copy => return Reply::Copy,
        A::Story => return Reply::Story,
        A::Other => return Reply::Other,
        A::Keep => return Reply::Keep,
        A::WhatIf => view.input = Some((Asks::WhatIf, String::new())),
        A::Group => moves::group(recording, view),
        A::BasePrevious
        | A::BaseCycle
        | A::Unchanged
        | A::Field
        | A::Spaced
        | A::Play
        | A::Speed(_) => look(recording, view, action),
    }
    Reply::Show
}

/// Performs an action that changes display settings without moving the cursor.
fn look(recording: &Recording, view: &mut View, action: Action) {
    use crate::view::Base;
    match action {
        A::BasePrevious => view.base = Base::Previous,
        A::BaseCycle => {
            view.base = match view.base {
                Base::Previous | Base::Start => Base::Lane,
                Base::Lane => Base::Mark,
                Base::Mark => Base::Start,
            }
        }
        A::Unchanged => view.unchanged = !view.unchanged,
        A::Field => moves::next_field(recording, view),
        A::Spaced => view.spaced = !view.spaced,
        A::Play => view.playing = if view.playing == 0 { view.speed } else { 0 },
        A::Speed(faster) => {
            view.speed = if faster { view.speed.saturating_mul(2) } else { view.speed / 2 };
            view.speed = view.speed.clamp(1, 1 << 20);
            view.playing = view.playing.min(1) * view.speed;
            view.remark = Some(format!("{} events per tick", view.speed));
        }
        _ => {}
    }
}
