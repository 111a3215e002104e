//! Formats the changes that shrinking made to a run.

use crate::host::console::OutputStyle;
use crate::output::formatting::{wrap_list, wrap_words};
use squall_explore::shrink::{Obstacle, SettingChange, ShrinkOutcome, StopReason};

/// Formats how much smaller the run became or why it did not, and the settings that changed.
pub(crate) fn format_shrink_summary(outcome: &ShrinkOutcome, paint: OutputStyle) -> Vec<String> {
    let shrunk = &outcome.result;
    let is_partial = outcome.is_smaller() && shrunk.ended != StopReason::Complete;
    let rest = match shrunk.ended {
        _ if !is_partial => "",
        StopReason::Stopped => "; stopped, may not be minimal",
        StopReason::Spent | StopReason::Complete => "; may not be minimal",
    };
    let mut lines = vec![format!("{}{rest}", shrunk.after.describe_reduction(&shrunk.before))];
    lines.extend(format_obstacles(&outcome.notable_obstacles(), 2, paint));
    lines.extend(format_changed_settings(&shrunk.changed, outcome.is_smaller(), 0, paint));
    lines
}

/// Formats the reasons why a run is not smaller, as an indented list below a label.
pub(crate) fn format_obstacles(
    obstacles: &[Obstacle],
    indent: usize,
    paint: OutputStyle,
) -> Vec<String> {
    if obstacles.is_empty() {
        return Vec::new();
    }
    let mut lines = vec![format!("{:indent$}why it is no smaller:", "")];
    for obstacle in obstacles {
        let wrapped = wrap_words(&obstacle.to_string(), paint.wrap_width() - indent - 2);
        for (index, line) in wrapped.iter().enumerate() {
            let bullet = if index == 0 { '*' } else { ' ' };
            lines.push(format!("{:indent$}{bullet} {line}", ""));
        }
    }
    lines
}

/// Formats the settings that shrinking changed as wrapped, indented lines. Returns no lines if
/// nothing changed.
pub(crate) fn format_changed_settings(
    changed: &[SettingChange],
    is_smaller: bool,
    indent: usize,
    paint: OutputStyle,
) -> Vec<String> {
    let mut items: Vec<String> = changed.iter().map(ToString::to_string).collect();
    let Some(first) = items.first_mut() else { return Vec::new() };
    first.insert_str(0, if is_smaller { "changed: " } else { "only settings changed: " });
    let lines = wrap_list(&items, paint.wrap_width().saturating_sub(indent));
    lines.into_iter().map(|line| format!("{:indent$}{line}", "")).collect()
}
