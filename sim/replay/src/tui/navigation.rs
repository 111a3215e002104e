//! Cursor navigation and prompt input for the replay viewer.
//!
//! The cursor always points to an event of the run. A move without a target shows a status message.

use crate::recording::Recording;
use crate::tui::keys::{Key, KeyOutcome, help_lines};
use crate::tui::query::Query;
use crate::tui::view::{CausalFilter, LaneGrouping, Panel, Prompt, ScreenExport, View};
use crate::what_if::{self, WhatIfChange};
use squall_engine::ids::{EventId, Time};
use squall_engine::units::Span;
use squall_explore::job::Job;
use std::cmp::Reverse;

/// Maximum length of the jump history.
const MAX_JUMP_HISTORY: usize = 100;

/// Moves the cursor down by `by` rows, or up if `by` is negative.
pub(crate) fn move_by_rows(view: &mut View, by: i64) {
    let row = view.cursor_row();
    let on_row = view.rows.get(row) == Some(&view.cursor);
    // If the cursor's event is hidden, `row` is already the next visible row, which counts as the
    // first step down.
    let by = if by > 0 && !on_row { by - 1 } else { by };
    let last = view.rows.len().saturating_sub(1) as i64;
    let to = (row as i64).saturating_add(by).clamp(0, last.max(0));
    if let Some(id) = view.rows.get(to as usize) {
        view.cursor = *id;
    }
}

/// Moves the cursor to `to` and records the previous position in the jump history.
pub(crate) fn jump_to(view: &mut View, to: Option<EventId>) {
    let Some(to) = to else { return };
    if to != view.cursor {
        view.back.push(view.cursor);
        if view.back.len() > MAX_JUMP_HISTORY {
            view.back.remove(0);
        }
        view.cursor = to;
    }
}

fn jump_or_show_message(view: &mut View, to: Option<EventId>, message: &str) {
    if to.is_none() {
        view.remark = Some(message.to_string());
    }
    jump_to(view, to);
}

pub(crate) fn jump_back(view: &mut View) {
    match view.back.pop() {
        Some(at) => {
            view.cursor = at;
        }
        None => view.remark = Some("no jump to go back to".to_string()),
    }
}

pub(crate) fn jump_to_cause(recording: &Recording, view: &mut View) {
    let cause = recording.event(view.cursor).map(|event| event.cause);
    let cause = cause.filter(|cause| *cause != EventId::BEGINNING);
    jump_or_show_message(view, cause, "this event has no cause");
}

/// Jumps to the first effect of the current event. If the event has no effects, jumps to the next
/// event with the same cause.
pub(crate) fn jump_to_effect(recording: &Recording, view: &mut View) {
    let first = recording.effects(view.cursor).next();
    let sibling = || {
        let cause = recording.event(view.cursor)?.cause;
        let siblings = (cause != EventId::BEGINNING).then(|| recording.effects(cause))?;
        siblings.into_iter().find(|id| *id > view.cursor)
    };
    let to = first.or_else(sibling);
    jump_or_show_message(view, to, "this event has no effect");
}

pub(crate) fn move_along_lane(recording: &Recording, view: &mut View, by: i64, count: i64) {
    let lane = recording.event(view.cursor).and_then(|event| recording.event_lane(&event));
    let Some(lane) = lane else {
        view.remark = Some("this event has no lane".to_string());
        return;
    };
    for _ in 0..count {
        let to = match by < 0 {
            true => recording.previous_on_lane(lane, view.cursor),
            false => recording.next_on_lane(lane, view.cursor),
        };
        match to {
            Some(to) => view.cursor = to,
            None => break,
        }
    }
}

pub(crate) fn jump_to_field_change(recording: &Recording, view: &mut View, forward: bool) {
    let Some(node) = view.selected_node(recording) else {
        view.remark = Some("no node is selected".to_string());
        return;
    };
    let field = view.field.clone();
    let to = recording.find_change(node, field.as_deref(), view.cursor, forward);
    let name = field.as_deref().unwrap_or("role");
    let side = if forward { "later" } else { "earlier" };
    jump_or_show_message(view, to, &format!("no {side} change of `{name}`"));
}

/// Selects the next field, starting with the most recently changed. After the last field, selects
/// the role.
pub(crate) fn select_next_field(recording: &Recording, view: &mut View) {
    let Some(node) = view.selected_node(recording) else {
        view.remark = Some("no node is selected".to_string());
        return;
    };
    let after = EventId(view.cursor.0 + 1);
    let mut names: Vec<&str> = recording.field_names(node).collect();
    names.sort_by_key(|name| Reverse(recording.find_change(node, Some(name), after, false)));
    let next = match &view.field {
        None => 0,
        Some(field) => names.iter().position(|name| name == field).map_or(0, |at| at + 1),
    };
    view.field = names.get(next).map(|name| (*name).to_string());
    let name = view.field.as_deref().unwrap_or("role");
    view.remark = Some(format!("{{ and }} now go to changes of `{name}`"));
}

/// Jumps to the next or previous event in the sorted list `events`.
pub(crate) fn jump_to_nearest(view: &mut View, events: &[EventId], forward: bool, what: &str) {
    let to = match forward {
        true => events.get(events.partition_point(|id| *id <= view.cursor)),
        false => {
            let before = events.partition_point(|id| *id < view.cursor);
            before.checked_sub(1).and_then(|index| events.get(index))
        }
    };
    let side = if forward { "later" } else { "earlier" };
    jump_or_show_message(view, to.copied(), &format!("no {side} {what}"));
}

pub(crate) fn jump_to_violation(recording: &Recording, view: &mut View, forward: bool) {
    let Some(violation) = recording.violation() else {
        view.remark = Some("no violation: every property held".to_string());
        return;
    };
    let mut targets: Vec<EventId> = violation.witnesses.clone();
    targets.push(violation.event);
    targets.extend(recording.focus());
    targets.sort();
    targets.dedup();
    jump_to_nearest(view, &targets, forward, "event that the violation names");
    let all = targets.len();
    match (&mut view.remark, targets.binary_search(&view.cursor)) {
        (Some(message), _) if all > 1 => {
            let (key, side) = if forward { ('V', "earlier") } else { ('v', "later") };
            *message += &format!(" · {key} goes to {side} ones");
        }
        (None, Ok(at)) => {
            let what = if view.cursor == violation.event {
                "the violation"
            } else {
                "named by the violation"
            };
            view.remark = Some(format!("{} of {all}: {what}", at + 1));
        }
        _ => {}
    }
}

/// Returns a function that finds the next or previous search match, and wraps around at either end.
pub(crate) fn prepare_search(
    view: &View,
    forward: bool,
) -> impl FnOnce(&Recording, &Job) -> Option<EventId> + use<> {
    let (search, mut rows, here) = (view.search.clone(), view.rows.to_vec(), view.cursor);
    let is_filtered = view.is_filtered();
    move |recording, job| {
        let search = search?;
        if recording.has_programs() && !is_filtered {
            rows.extend(recording.log_lines().iter().map(|line| line.event));
            rows.sort();
            rows.dedup();
        }
        let start = rows.partition_point(|id| *id < here || forward && *id == here);
        rows.rotate_left(start);
        if !forward {
            rows.reverse();
        }
        let mut rows = rows.into_iter().take_while(|_| !job.is_cancelled());
        rows.find(|id| recording.event(*id).is_some_and(|event| search.matches(recording, &event)))
    }
}

/// Jumps to the result of [`prepare_search`], or says why there is none.
pub(crate) fn jump_to_match(view: &mut View, to: Option<EventId>, forward: bool) {
    let (Some(search), here) = (&view.search, view.cursor) else {
        view.remark = Some("no search; / starts one".to_string());
        return;
    };
    let (text, rest) = (search.text(), if view.is_filtered() { " in these rows" } else { "" });
    view.remark = match to {
        None => Some(format!("no `{text}`{rest}")),
        Some(to) if to == here => Some(format!("no other `{text}`{rest}")),
        Some(to) if forward && to < here => Some("search wrapped to the start".to_string()),
        Some(to) if !forward && to > here => Some("search wrapped to the end".to_string()),
        Some(_) => None,
    };
    jump_to(view, to);
}

pub(crate) fn cycle_causal_filter(view: &mut View) {
    view.keep = match view.keep {
        Some((CausalFilter::Past, at)) => Some((CausalFilter::Future, at)),
        Some((CausalFilter::Future, at)) => Some((CausalFilter::Both, at)),
        Some((CausalFilter::Both, _)) => None,
        Some((CausalFilter::Concurrent, _)) | None => Some((CausalFilter::Past, view.cursor)),
    };
}

pub(crate) fn cycle_panel(view: &mut View, by: i64) {
    let all = Panel::ALL;
    let here = all.iter().position(|panel| *panel == view.panel).unwrap_or(0) as i64;
    let next = (here + by).rem_euclid(all.len() as i64);
    (view.panel, view.popup) = (all[next as usize], true);
}

/// Switches to the next lane grouping: ungrouped, by node kind or by zone.
pub(crate) fn cycle_lane_grouping(recording: &Recording, view: &mut View) {
    let next = match view.group {
        LaneGrouping::Each => LaneGrouping::Kind,
        LaneGrouping::Kind if recording.has_zones() => LaneGrouping::Zone,
        LaneGrouping::Kind | LaneGrouping::Zone => LaneGrouping::Each,
    };
    view.group = next;
    let message = match next {
        LaneGrouping::Each => "lanes are not grouped",
        LaneGrouping::Kind => "lanes are grouped by kind",
        LaneGrouping::Zone => "lanes are grouped by zone",
    };
    view.remark = Some(message.to_string());
}

/// Handles Escape: closes the panel if one is open, else clears the search, else clears the causal
/// and story filters. Never quits.
pub(crate) fn handle_escape(view: &mut View) {
    if view.alone {
        view.alone = false;
    } else if view.popup && view.small {
        view.popup = false;
    } else if view.search.is_some() {
        view.search = None;
    } else if view.keep.is_some() || view.story {
        view.keep = None;
        view.story = false;
    }
}

pub(crate) fn handle_prompt_key(recording: &Recording, view: &mut View, key: Key) -> KeyOutcome {
    let Some((prompt, mut text)) = view.input.take() else { return KeyOutcome::Show };
    match key {
        Key::Escape => return KeyOutcome::Show,
        Key::Enter => return submit_prompt(recording, view, prompt, &text),
        Key::Backspace if text.is_empty() => return KeyOutcome::Show,
        Key::Backspace => {
            text.pop();
        }
        Key::Char(ch) if matches!(prompt, Prompt::SetMark | Prompt::GoMark) => {
            handle_bookmark_key(view, prompt, ch);
            return KeyOutcome::Show;
        }
        Key::Char(ch) if prompt == Prompt::WhatIf => {
            return handle_what_if_choice(recording, view, ch);
        }
        Key::Char(ch) if prompt == Prompt::Export => {
            return match ch {
                't' => KeyOutcome::Export(ScreenExport::Text),
                's' => KeyOutcome::Export(ScreenExport::Svg),
                'm' => KeyOutcome::Export(ScreenExport::Mermaid),
                _ => KeyOutcome::Show,
            };
        }
        Key::Char(ch) => text.push(ch),
        _ => {}
    }
    view.input = Some((prompt, text));
    KeyOutcome::Show
}

/// Handles a key press in the what-if menu.
fn handle_what_if_choice(recording: &Recording, view: &mut View, ch: char) -> KeyOutcome {
    let choices = what_if::available_changes(recording, view.cursor);
    let is_offered = choices.iter().any(|(other, _)| *other == ch);
    let node = what_if::crash_target(recording, view.cursor);
    match (ch, node) {
        ('d', _) if is_offered => KeyOutcome::Run(WhatIfChange::Drop),
        ('c', Some(node)) if is_offered => KeyOutcome::Run(WhatIfChange::Crash(node)),
        ('r', _) => KeyOutcome::Run(WhatIfChange::Anew),
        ('l', _) if is_offered => {
            view.input = Some((Prompt::Delay, "100ms".to_string()));
            KeyOutcome::Show
        }
        _ => {
            let keys: Vec<String> = choices.iter().map(|(key, _)| key.to_string()).collect();
            view.remark = Some(format!("press one of {}", keys.join(" ")));
            KeyOutcome::Show
        }
    }
}

fn handle_bookmark_key(view: &mut View, prompt: Prompt, ch: char) {
    if prompt == Prompt::SetMark {
        view.marks.insert(ch, view.cursor);
        view.mark = Some(view.cursor);
        view.remark = Some(format!("bookmark {ch} set at {}", view.cursor));
    } else if ch == '\'' {
        jump_back(view);
    } else {
        let to = view.marks.get(&ch).copied();
        jump_or_show_message(view, to, &format!("no bookmark {ch}"));
    }
}

fn submit_prompt(recording: &Recording, view: &mut View, prompt: Prompt, text: &str) -> KeyOutcome {
    if prompt == Prompt::Goto {
        jump_to_typed_target(recording, view, text.trim());
        return KeyOutcome::Show;
    }
    if prompt == Prompt::Help {
        search_help(view, &text.to_lowercase());
        return KeyOutcome::Show;
    }
    if prompt == Prompt::Delay {
        return match text.trim().parse::<Span>() {
            Ok(delay) => KeyOutcome::Run(WhatIfChange::Delay(delay)),
            Err(_) => {
                view.remark = Some(format!("invalid time `{text}`; expected one such as 100ms"));
                KeyOutcome::Show
            }
        };
    }
    let query = match Query::parse(text) {
        Ok(query) => (!query.text().is_empty()).then_some(query),
        Err(error) => {
            view.remark = Some(error.to_string());
            return KeyOutcome::Show;
        }
    };
    match prompt {
        Prompt::Search => view.search = query,
        Prompt::Filter => view.filter = query,
        Prompt::Goto | Prompt::SetMark | Prompt::GoMark => {}
        Prompt::WhatIf | Prompt::Delay | Prompt::Export | Prompt::Help => {}
    }
    KeyOutcome::Show
}

/// Scrolls the help screen to the next line that contains `text`, wrapping around at the end.
fn search_help(view: &mut View, text: &str) {
    let lines = help_lines(view.panel);
    let from = usize::from(view.help.unwrap_or(0)) + 1;
    let has = |line: &usize| lines[*line].to_lowercase().contains(text);
    match (from..lines.len()).chain(0..from.min(lines.len())).find(has) {
        Some(line) => view.help = Some(line as u16),
        None => view.remark = Some(format!("no `{text}` in the help")),
    }
}

/// Moves the cursor to the target named by `text`: an event id, a time, a percentage of the run, a
/// bookmark or a lane.
fn jump_to_typed_target(recording: &Recording, view: &mut View, text: &str) {
    let ch = text.chars().next().filter(|_| text.chars().count() == 1);
    let marked = ch.and_then(|ch| view.marks.get(&ch).copied());
    let number = text.strip_prefix('#').unwrap_or(text).parse::<u64>();
    let percent = text.strip_suffix('%').and_then(|percent| percent.trim().parse::<u64>().ok());
    let lane = recording.lanes.iter().position(|lane| lane.name == text);
    let last = recording.last_event_id();
    let to = if let Some(at) = marked {
        Some(at)
    } else if let Ok(number) = number {
        Some(EventId(number.clamp(1, last.0)))
    } else if let Some(percent) = percent {
        Some(EventId((last.0 * percent.min(100) / 100).max(1)))
    } else if let Some(lane) = lane {
        let next = EventId(view.cursor.0 + 1);
        recording.previous_on_lane(lane, next).or_else(|| recording.next_on_lane(lane, view.cursor))
    } else {
        text.parse::<Span>().ok().map(|span| recording.event_at_time(Time::ZERO + span))
    };
    let message = format!("cannot go to `{text}`; try 412, 820ms, 50% or n4");
    jump_or_show_message(view, to, &message);
}
