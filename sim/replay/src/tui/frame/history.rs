//! The history panel, which draws client operations as bars. The x axis shows only the order of
//! invocations and completions, not elapsed time.
//!
//! Two bars overlap on the screen if and only if the operations are concurrent.

use super::RenderContext;
use super::canvas::{Row, TextStyle, plain_span};
use crate::call_tree::format_tree;
use crate::comparison::format_differences;
use crate::recording::Recording;
use squall_engine::ids::EventId;
use squall_engine::sim::Comparison;
use squall_engine::trace::OperationRecord;
use squall_explore::text::{truncate_end, wrap_words};

/// Renders the operations near the cursor that access the same key as the current or violating
/// operation.
pub(crate) fn render_history_panel(
    scene: &RenderContext<'_>,
    width: usize,
    height: usize,
) -> Vec<Row> {
    let RenderContext { recording, view, .. } = scene;
    let comparison = recording.outcome.stats.observations().comparison;
    if let Some(comparison) = comparison.filter(|it| !it.differences.is_empty()) {
        return render_comparison(&comparison, width, height);
    }
    let message = recording.violation().map(|violation| wrap_words(&violation.sentence, width));
    let message: Vec<String> = message.unwrap_or_default().into_iter().take(height / 2).collect();
    let message = message.into_iter().map(|line| vec![(line, TextStyle::Violation)]);
    if recording.operations.is_empty() {
        return std::iter::once(vec![plain_span("no client operations")]).chain(message).collect();
    }
    let selected =
        select_operations(recording, view.cursor, height.saturating_sub(message.len()).max(1));
    let mut endpoints: Vec<EventId> = selected.iter().map(|operation| operation.invoked).collect();
    endpoints.extend(selected.iter().filter_map(|operation| operation.completed));
    endpoints.sort();
    endpoints.dedup();
    let names = selected.iter().map(|operation| operation.process.len()).max().unwrap_or(0);
    let bar_width = width.saturating_sub(names + 2).max(10);
    let column_of = |end: EventId| {
        let rank = endpoints.binary_search(&end).unwrap_or(0);
        rank * (bar_width - 1) / endpoints.len().saturating_sub(1).max(1)
    };
    let row = |operation: &&OperationRecord| {
        let from = column_of(operation.invoked);
        let until = operation.completed.map_or(bar_width, column_of);
        let violation = recording.violation();
        let in_violation = violation.is_some_and(|violation| {
            operation.completed == Some(violation.event)
                || operation.completed.is_some_and(|end| violation.witnesses.contains(&end))
        });
        let bar = format_operation_bar(operation, (from, until, bar_width), in_violation);
        let tone = if in_violation { TextStyle::Violation } else { TextStyle::Plain };
        vec![plain_span(format!("{:<names$}  ", operation.process)), (bar, tone)]
    };
    let rows = selected.iter().map(row);
    rows.chain(message).collect()
}

/// Renders the last steps of an experiment's requests, and the fields that differ.
fn render_comparison(comparison: &Comparison, width: usize, height: usize) -> Vec<Row> {
    let (mut steps, mut differences) =
        (format_tree(comparison, width), format_differences(comparison, width));
    differences.truncate(height.saturating_sub(steps.len()).max(2));
    let room = height.saturating_sub(differences.len()).max(2);
    if steps.len() > room {
        let omitted = steps.len() - room + 1;
        steps.splice(..omitted, [format!("({omitted} earlier lines; x shows all)")]);
    }
    let differences = differences.into_iter().map(|line| vec![(line, TextStyle::Violation)]);
    steps.into_iter().map(|line| vec![plain_span(line)]).chain(differences).collect()
}

fn format_operation_bar(
    operation: &OperationRecord,
    (from, until, bar_width): (usize, usize, usize),
    in_violation: bool,
) -> String {
    let result = match (&operation.answer, operation.completed) {
        (Some(result), _) => format!(" = {result}"),
        (None, Some(_)) => format!(" {}", operation.ended),
        (None, None) => " ?".to_string(),
    };
    let mark = if in_violation { " ‼" } else { "" };
    let label = format!(" {}{result}{mark} ", operation.operation);
    let inside = until.saturating_sub(from + 1);
    let open = operation.completed.is_none();
    if label.chars().count() <= inside {
        let line = inside - label.chars().count();
        let end = if open { "" } else { "┤" };
        return format!("{}├{label}{}{end}", " ".repeat(from), "─".repeat(line));
    }
    let line = "─".repeat(inside);
    let end = if open { "" } else { "┤" };
    let bar = format!("├{line}{end}");
    match from > label.chars().count() && until + label.chars().count() > bar_width {
        true => format!("{}{label}{bar}", " ".repeat(from - label.chars().count())),
        false => truncate_end(&format!("{}{bar}{label}", " ".repeat(from)), bar_width),
    }
}

/// Returns the key that an operation accesses: the second token of its description, up to any `=`.
fn operation_key(operation: &OperationRecord) -> &str {
    let token = operation.operation.split_whitespace().nth(1).unwrap_or_default();
    token.split('=').next().unwrap_or(token)
}

/// Selects up to `limit` operations: first those involved in a nearby violation, then the most
/// recent ones on the current operation's key.
fn select_operations(
    recording: &Recording,
    cursor: EventId,
    limit: usize,
) -> Vec<&OperationRecord> {
    let operations = &recording.operations;
    let violation = recording.violation();
    let in_violation = |operation: &&OperationRecord| {
        violation.is_some_and(|violation| {
            let is_witness =
                |id: EventId| id == violation.event || violation.witnesses.contains(&id);
            is_witness(operation.invoked) || operation.completed.is_some_and(is_witness)
        })
    };
    let near = violation.is_some_and(|violation| violation.event.0.abs_diff(cursor.0) < 200);
    let mut selected: Vec<&OperationRecord> =
        operations.iter().filter(|operation| near && in_violation(operation)).take(limit).collect();
    let current = recording.operation(cursor).or(selected.first().copied());
    let invoked = operations.iter().filter(|operation| operation.invoked <= cursor);
    let key =
        current.or_else(|| invoked.clone().next_back()).map(operation_key).unwrap_or_default();
    for operation in invoked.rev().take(20_000) {
        if selected.len() >= limit {
            break;
        }
        let same = operation_key(operation) == key;
        let is_selected = selected.iter().any(|other| std::ptr::eq(*other, operation));
        if same && !is_selected && operation.ended != "failed" {
            selected.push(operation);
        }
    }
    selected.sort_by_key(|operation| operation.invoked);
    selected
}
