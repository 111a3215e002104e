//! Cursor navigation and prompt input for the replay viewer.
//!
//! The cursor always points to an event of the run. A move without a target shows a status message.

use crate::keys::{Key, Reply, help};
use crate::query::Query;
use crate::recording::Recording;
use crate::view::{Asks, Export, Group, Keep, Panel, View};
use crate::what_if::{self, Change};
use squall_engine::ids::{EventId, Time};
use squall_engine::units::Span;
use std::cmp::Reverse;

/// Maximum length of the jump history.
const BACK: usize = 100;

/// Moves the cursor down by `by` rows, or up if `by` is negative.
pub(crate) fn step(view: &mut View, by: i64) {
    let row = view.row();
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
pub(crate) fn jump(view: &mut View, to: Option<EventId>) {
    let Some(to) = to else { return };
    if to != view.cursor {
        view.back.push(view.cursor);
        if view.back.len() > BACK {
            view.back.remove(0);
        }
        view.cursor = to;
    }
}

fn jump_or_say(view: &mut View, to: Option<EventId>, otherwise: &str) {
    if to.is_none() {
        view.remark = Some(otherwise.to_string());
    }
    jump(view, to);
}

pub(crate) fn back(view: &mut View) {
    match view.back.pop() {
        Some(at) => {
            view.cursor = at;
        }
        None => view.remark = Some("no jump to go back to".to_string()),
    }
}

pub(crate) fn cause(recording: &Recording, view: &mut View) {
    let cause = recording.event(view.cursor).map(|event| event.cause);
    let cause = cause.filter(|cause| *cause != EventId::BEGINNING);
    jump_or_say(view, cause, "this event has no cause");
}

/// Jumps to the first effect of the current event. If the event has no effects, jumps to the next
/// event with the same cause.
pub(crate) fn effect(recording: &Recording, view: &mut View) {
    let first = recording.effects(view.cursor).next();
    let sibling = || {
        let cause = recording.event(view.cursor)?.cause;
        let siblings = (cause != EventId::BEGINNING).then(|| recording.effects(cause))?;
        siblings.into_iter().find(|id| *id > view.cursor)
    };
    let to = first.or_else(sibling);
    jump_or_say(view, to, "this event has no effect");
}

pub(crate) fn lane(recording: &Recording, view: &mut View, by: i64, count: i64) {
    let lane = recording.event(view.cursor).and_then(|event| recording.lane(&event));
    let Some(lane) = lane else {
        view.remark = Some("this event has no lane".to_string());
        return;
    };
    for _ in 0..count {
        let to = match by < 0 {
            true => recording.lane_before(lane, view.cursor),
            false => recording.lane_after(lane, view.cursor),
        };
        match to {
            Some(to) => view.cursor = to,
            None => break,
        }
    }
}

pub(crate) fn change(recording: &Recording, view: &mut View, later: bool) {
    let Some(node) = view.node(recording) else {
        view.remark = Some("no node is selected".to_string());
        return;
    };
    let field = view.field.clone();
    let to = recording.change(node, field.as_deref(), view.cursor, later);
    let name = field.as_deref().unwrap_or("role");
    let side = if later { "later" } else { "earlier" };
    jump_or_say(view, to, &format!("no {side} change of `{name}`"));
}

/// Selects the next field, starting with the most recently changed. After the last field, selects
/// the role.
pub(crate) fn next_field(recording: &Recording, view: &mut View) {
    let Some(node) = view.node(recording) else {
        view.remark = Some("no node is selected".to_string());
        return;
    };
    let after = EventId(view.cursor.0 + 1);
    let mut names: Vec<&str> = recording.field_names(node).collect();
    names.sort_by_key(|name| Reverse(recording.change(node, Some(name), after, false)));
    let next = match &view.field {
        None => 0,
        Some(field) => names.iter().position(|name| name == field).map_or(0, |at| at + 1),
    };
    view.field = names.get(next).map(|name| (*name).to_string());
    let name = view.field.as_deref().unwrap_or("role");
    view.remark = Some(format!("{{ and }} now go to changes of `{name}`"));
}

/// Jumps to the next or previous event in the sorted list `events`.
pub(crate) fn among(view: &mut View, events: &[EventId], later: bool, what: &str) {
    let to = match later {
        true => events.get(events.partition_point(|id| *id <= view.cursor)),
        false => {
            let before = events.partition_point(|id| *id < view.cursor);
            before.checked_sub(1).and_then(|index| events.get(index))
        }
    };
    let side = if later { "later" } else { "earlier" };
    jump_or_say(view, to.copied(), &format!("no {side} {what}"));
}

pub(crate) fn violation(recording: &Recording, view: &mut View, later: bool) {
    let Some(violation) = recording.violation() else {
        view.remark = Some("no violation: every property held".to_string());
        return;
    };
    let mut ends: Vec<EventId> = violation.witnesses.clone();
    ends.push(violation.event);
    ends.sort();
    ends.dedup();
    among(view, &ends, later, "event that the violation names");
    let all = ends.len();
    match (&mut view.remark, ends.binary_search(&view.cursor)) {
        (Some(none), _) if all > 1 => {
            let (key, side) = if later { ('V', "earlier") } else { ('v', "later") };
            *none += &format!(" · {key} goes to {side} ones");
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

/// Jumps to the next or previous search match. Wraps around at either end, with a status message.
pub(crate) fn hit(recording: &Recording, view: &mut View, later: bool) {
    let Some(search) = view.search.clone() else {
        view.remark = Some("no search; / starts one".to_string());
        return;
    };
    let wanted =
        |id: &&EventId| recording.event(**id).is_some_and(|event| search.wants(recording, &event));
    let (rows, here) = (view.rows.clone(), view.cursor);
    let to = match later {
        true => {
            let (before, after) = rows.split_at(rows.partition_point(|id| *id <= here));
            after.iter().chain(before).find(wanted)
        }
        false => {
            let (before, after) = rows.split_at(rows.partition_point(|id| *id < here));
            before.iter().rev().chain(after.iter().rev()).find(wanted)
        }
    };
    let (text, rest) = (search.text(), if view.hides() { " in these rows" } else { "" });
    view.remark = match to {
        None => Some(format!("no `{text}`{rest}")),
        Some(to) if *to == here => Some(format!("no other `{text}`{rest}")),
        Some(to) if later && *to < here => Some("search wrapped to the start".to_string()),
        Some(to) if !later && *to > here => Some("search wrapped to the end".to_string()),
        Some(_) => None,
    };
    jump(view, to.copied());
}

pub(crate) fn cone(recording: &Recording, view: &mut View) {
    view.keep = match view.keep {
        Some((Keep::Past, at)) => Some((Keep::Future, at)),
        Some((Keep::Future, at)) => Some((Keep::Both, at)),
        Some((Keep::Both, _)) => None,
        Some((Keep::Concurrent, _)) | None => Some((Keep::Past, view.cursor)),
    };
    view.choose(recording);
}

pub(crate) fn tab(view: &mut View, by: i64) {
    let all = Panel::ALL;
    let here = all.iter().position(|panel| *panel == view.panel).unwrap_or(0) as i64;
    let next = (here + by).rem_euclid(all.len() as i64);
    (view.panel, view.popup) = (all[next as usize], true);
}

/// Switches to the next lane grouping: ungrouped, by node kind or by zone.
pub(crate) fn group(recording: &Recording, view: &mut View) {
    let next = match view.group {
        Group::Each => Group::Kind,
        Group::Kind if recording.has_zones() => Group::Zone,
        Group::Kind | Group::Zone => Group::Each,
    };
    view.group = next;
    let told = match next {
        Group::Each => "lanes are not grouped",
        Group::Kind => "lanes are grouped by kind",
        Group::Zone => "lanes are grouped by zone",
    };
    view.remark = Some(told.to_string());
}

/// Handles Escape: closes the panel if one is open, else clears the search, else clears the causal
/// and story filters. Never quits.
pub(crate) fn close(recording: &Recording, view: &mut View) {
    if view.alone {
        view.alone = false;
    } else if view.popup && view.small {
        view.popup = false;
    } else if view.search.is_some() {
        view.search = None;
    } else if view.keep.is_some() || view.story {
        view.keep = None;
        view.story = false;
        view.choose(recording);
    }
}

pub(crate) fn type_key(recording: &Recording, view: &mut View, key: Key) -> Reply {
    let Some((asks, mut text)) = view.input.take() else { return Reply::Show };
    match key {
        Key::Escape => return Reply::Show,
        Key::Enter => return entered(recording, view, asks, &text),
        Key::Backspace if text.is_empty() => return Reply::Show,
        Key::Backspace => {
            text.pop();
        }
        Key::Char(letter) if matches!(asks, Asks::SetMark | Asks::GoMark) => {
            mark(view, asks, letter);
            return Reply::Show;
        }
        Key::Char(letter) if asks == Asks::WhatIf => return chosen(recording, view, letter),
        Key::Char(letter) if asks == Asks::Export => {
            return match letter {
                't' => Reply::Export(Export::Text),
                's' => Reply::Export(Export::Svg),
                'm' => Reply::Export(Export::Mermaid),
                _ => Reply::Show,
            };
        }
        Key::Char(letter) => text.push(letter),
        _ => {}
    }
    view.input = Some((asks, text));
    Reply::Show
}

/// Handles a key press in the what-if menu.
fn chosen(recording: &Recording, view: &mut View, letter: char) -> Reply {
    let choices = what_if::choices(recording, view.cursor);
    let known = choices.iter().any(|(other, _)| *other == letter);
    let node = what_if::node(recording, view.cursor);
    match (letter, node) {
        ('d', _) if known => Reply::Run(Change::Drop),
        ('c', Some(node)) if known => Reply::Run(Change::Crash(node)),
        ('r', _) => Reply::Run(Change::Anew),
        ('l', _) if known => {
            view.input = Some((Asks::Delay, "100ms".to_string()));
            Reply::Show
        }
        _ => {
            let keys: Vec<String> = choices.iter().map(|(key, _)| key.to_string()).collect();
            view.remark = Some(format!("press one of {}", keys.join(" ")));
            Reply::Show
        }
    }
}

fn mark(view: &mut View, asks: Asks, letter: char) {
    if asks == Asks::SetMark {
        view.marks.insert(letter, view.cursor);
        view.mark = Some(view.cursor);
        view.remark = Some(format!("bookmark {letter} set at {}", view.cursor));
    } else if letter == '\'' {
        back(view);
    } else {
        let to = view.marks.get(&letter).copied();
        jump_or_say(view, to, &format!("no bookmark {letter}"));
    }
}

fn entered(recording: &Recording, view: &mut View, asks: Asks, text: &str) -> Reply {
    if asks == Asks::Goto {
        goto(recording, view, text.trim());
        return Reply::Show;
    }
    if asks == Asks::Help {
        find_help(view, &text.to_lowercase());
        return Reply::Show;
    }
    if asks == Asks::Delay {
        return match text.trim().parse::<Span>() {
            Ok(later) => Reply::Run(Change::Delay(later)),
            Err(_) => {
                view.remark = Some(format!("invalid time `{text}`; expected one such as 100ms"));
                Reply::Show
            }
        };
    }
    let query = match Query::parse(text) {
        Ok(query) => (!query.text().is_empty()).then_some(query),
        Err(error) => {
            view.remark = Some(error.to_string());
            return Reply::Show;
        }
    };
    match asks {
        Asks::Search => {
            view.search = query;
            if view.search.is_some() {
                hit(recording, view, true);
            }
        }
        Asks::Filter => {
            view.filter = query;
            view.choose(recording);
        }
        Asks::Goto | Asks::SetMark | Asks::GoMark => {}
        Asks::WhatIf | Asks::Delay | Asks::Export | Asks::Help => {}
    }
    Reply::Show
}

/// Scrolls the help screen to the next line that contains `text`, wrapping around at the end.
fn find_help(view: &mut View, text: &str) {
    let lines = help(view.panel);
    let from = usize::from(view.help.unwrap_or(0)) + 1;
    let has = |line: &usize| lines[*line].to_lowercase().contains(text);
    match (from..lines.len()).chain(0..from.min(lines.len())).find(has) {
        Some(line) => view.help = Some(line as u16),
        None => view.remark = Some(format!("no `{text}` in the help")),
    }
}

/// Moves the cursor to the target named by `text`: an event id, a time, a percentage of the run, a
/// bookmark or a lane.
fn goto(recording: &Recording, view: &mut View, text: &str) {
    let letter = text.chars().next().filter(|_| text.chars().count() == 1);
    let marked = letter.and_then(|letter| view.marks.get(&letter).copied());
    let number = text.strip_prefix('#').unwrap_or(text).parse::<u64>();
    let share = text.strip_suffix('%').and_then(|share| share.trim().parse::<u64>().ok());
    let lane = recording.lanes.iter().position(|lane| lane.name == text);
    let last = recording.last();
    let to = if let Some(at) = marked {
        Some(at)
    } else if let Ok(number) = number {
        Some(EventId(number.clamp(1, last.0)))
    } else if let Some(share) = share {
        Some(EventId((last.0 * share.min(100) / 100).max(1)))
    } else if let Some(lane) = lane {
        let next = EventId(view.cursor.0 + 1);
        recording.lane_before(lane, next).or_else(|| recording.lane_after(lane, view.cursor))
    } else {
        text.parse::<Span>().ok().map(|span| recording.at_time(Time::ZERO + span))
    };
    let told = format!("cannot go to `{text}`; try 412, 820ms, 50% or n4");
    jump_or_say(view, to, &told);
}
