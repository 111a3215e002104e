//! Formats the changes that shrinking made to a run.

use crate::host::console::OutputStyle;
use crate::output::formatting::{format_count, format_number, wrap_list};
use squall_explore::shrink::{SettingChange, ShrinkResult, StopReason};

/// Formats the event counts before and after shrinking, and the settings that changed.
pub(crate) fn format_shrink_summary(shrunk: &ShrinkResult, paint: OutputStyle) -> Vec<String> {
    let (before, after) =
        (format_number(shrunk.before.events), format_count(shrunk.after.events, "event"));
    let rest =
        if shrunk.ended == StopReason::Stopped { "; stopped, may not be minimal" } else { "" };
    let mut lines = vec![format!("shrunk from {before} to {after}{rest}")];
    lines.extend(format_changed_settings(&shrunk.changed, 0, paint));
    lines
}

/// Formats the settings that shrinking changed as wrapped, indented lines. Returns no lines if
/// nothing changed.
pub(crate) fn format_changed_settings(
    changed: &[SettingChange],
    indent: usize,
    paint: OutputStyle,
) -> Vec<String> {
    let mut items: Vec<String> = changed.iter().map(ToString::to_string).collect();
    let Some(first) = items.first_mut() else { return Vec::new() };
    first.insert_str(0, "changed: ");
    let lines = wrap_list(&items, paint.wrap_width().saturating_sub(indent));
    lines.into_iter().map(|line| format!("{:indent$}{line}", "")).collect()
}
