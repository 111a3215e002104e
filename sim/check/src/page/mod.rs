//! Renders a history as a self-contained HTML page. The page first shows the operations that
//! demonstrate a violation and their longest valid partial linearizations, then a timeline of the
//! history.
//!
//! The page uses no scripts or external files, and its content depends only on the input.

mod linearizations;
mod render;
mod transactions;

pub(crate) use render::render_text_page;
pub(crate) use transactions::{format_micro_ops, render_transactions_page};

use crate::{Completion, Explanation, History, Model, OperationIndex, Verdict};

/// Maximum number of bars on a page. Longer histories are cropped around the violation window.
const MAX_BARS: usize = 400;

/// The data needed to render a history page.
struct PageContent {
    /// A short summary of the verdict.
    title: String,
    /// Paragraphs that explain the verdict.
    paragraphs: Vec<String>,
    /// The plural noun for the bars: "operations" or "transactions".
    item_noun: &'static str,
    /// Legend text for the dots, or `None` if the chart has no dots.
    dot_legend: Option<&'static str>,
    /// Legend text for the red bars.
    red_legend: &'static str,
    bars: Vec<Bar>,
    /// The number of operations in the history, including those that are not displayed.
    total: usize,
    /// The longest valid partial linearizations of the violation window.
    orders: Vec<PartialLinearization>,
}

/// A bar in the timeline, representing one operation or transaction.
struct Bar {
    /// The index of the operation in the history.
    id: usize,
    process: String,
    from: u64,
    to: Option<u64>,
    /// The operation's line in the input file, or its time, formatted for display.
    location: String,
    label: String,
    ending: BarStatus,
    /// Whether the operation is in the violation window.
    in_window: bool,
    /// The history position at which the operation took effect, and its rank among the operations
    /// that took effect at that position.
    point: Option<(u64, u32)>,
}

/// How an operation ended, which determines the style of its bar.
#[derive(Clone, Copy, PartialEq, Eq)]
enum BarStatus {
    Completed,
    Failed,
    Pending,
}

/// A valid ordering of some operations in the violation window that cannot be extended.
struct PartialLinearization {
    /// History indices of the ordered operations.
    steps: Vec<usize>,
    /// The resulting model state, formatted for display.
    state: String,
    /// Operations that could come next in real-time order, but whose results the model rejects.
    rejected: Vec<usize>,
}

/// The text and formatting callbacks used to describe a history on a page.
pub(crate) struct PageFormatter<'s> {
    /// A short summary of the verdict.
    pub(crate) title: &'s str,
    /// A one-sentence description of the violation.
    pub(crate) message: Option<String>,
    /// Formats the location of an operation.
    pub(crate) location: &'s dyn Fn(OperationIndex) -> String,
    /// Converts a state's `Debug` output to its display form.
    pub(crate) format_state: &'s dyn Fn(&str) -> String,
    /// Converts a process name, or an operation and its result, to its display form.
    pub(crate) format_text: &'s dyn Fn(&str) -> String,
}

/// Renders a history and its verdict as an HTML page.
#[must_use]
pub fn render_page<M: Model>(
    history: &History<M::Operation, M::Answer>,
    verdict: &Verdict,
    explanation: Option<&Explanation>,
    title: &str,
) -> String {
    let location = |index: OperationIndex| {
        let operation = &history.operations[index.get()];
        let ended = operation.completed().map_or_else(String::new, |at| format!("–#{at}"));
        format!("#{}{ended}", operation.invoked)
    };
    let message = verdict.evidence().map(|evidence| evidence.message().to_owned());
    let formatter = PageFormatter {
        title,
        message,
        location: &location,
        format_state: &str::to_owned,
        format_text: &str::to_owned,
    };
    render_page_with::<M>(history, verdict, explanation, &M::initial(), &formatter)
}

/// Like [`render_page`], but with an explicit initial state and custom formatting.
pub(crate) fn render_page_with<M: Model>(
    history: &History<M::Operation, M::Answer>,
    verdict: &Verdict,
    explanation: Option<&Explanation>,
    initial_state: &M::State,
    formatter: &PageFormatter<'_>,
) -> String {
    let window: &[OperationIndex] = match (explanation, verdict) {
        (Some(explanation), _) => &explanation.window,
        (None, Verdict::Violated(evidence)) => &evidence.window,
        (None, Verdict::Ok(_) | Verdict::Undecided) => &[],
    };
    let orders = match explanation {
        Some(_) => linearizations::longest_linearizations::<M>(
            history,
            window,
            initial_state,
            formatter.format_state,
        ),
        None => Vec::new(),
    };
    let points = linearization_points(history, verdict);
    let helpers = orders.iter().flat_map(|order| order.steps.iter().copied());
    let marked = window.iter().map(|index| index.get()).chain(helpers);
    let bars = select_visible_indices(history.operations.len(), marked).into_iter().map(|id| {
        let operation = &history.operations[id];
        let (to, answer, ending) = match &operation.completion {
            Completion::Ok { at, answer } => {
                (Some(*at), format!(" → {answer}"), BarStatus::Completed)
            }
            Completion::Failed { at } => (Some(*at), String::from(" failed"), BarStatus::Failed),
            Completion::Unknown => (None, String::from(" …"), BarStatus::Pending),
        };
        let index = OperationIndex(id as u32);
        Bar {
            id,
            process: (formatter.format_text)(&operation.process.to_string()),
            from: operation.invoked,
            to,
            location: (formatter.location)(index),
            label: (formatter.format_text)(&format!("{}{answer}", operation.operation)),
            ending,
            in_window: window.contains(&index),
            point: points[id],
        }
    });
    let content = PageContent {
        title: formatter.title.to_owned(),
        paragraphs: formatter.message.iter().cloned().collect(),
        item_noun: "operations",
        dot_legend: verdict.order().map(|_| "where an operation took effect"),
        red_legend: "have no valid order",
        bars: bars.collect(),
        total: history.operations.len(),
        orders,
    };
    content.render_html()
}

/// Returns the indices of the operations to display: all marked operations, plus the neighbours of
/// the last marked one.
fn select_visible_indices(total: usize, marked: impl Iterator<Item = usize> + Clone) -> Vec<usize> {
    let middle = marked.clone().max().unwrap_or(0);
    let from = (middle + MAX_BARS / 4).min(total).saturating_sub(MAX_BARS);
    let mut visible: Vec<usize> = (from..(from + MAX_BARS).min(total)).chain(marked).collect();
    visible.sort_unstable();
    visible.dedup();
    visible
}

/// Chooses a linearization point for each ordered operation. The point is the later of the
/// operation's invocation and the previous point in the same partition.
fn linearization_points<O, A>(
    history: &History<O, A>,
    verdict: &Verdict,
) -> Vec<Option<(u64, u32)>> {
    let mut points = vec![None; history.operations.len()];
    for part in verdict.order().iter().flat_map(|order| &order.parts) {
        let (mut now, mut before) = (0, 0);
        for index in &part.operations {
            let invoked = history.operations[index.get()].invoked;
            (now, before) = if invoked > now { (invoked, 0) } else { (now, before + 1) };
            points[index.get()] = Some((now, before));
        }
    }
    points
}
