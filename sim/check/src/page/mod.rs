//! Renders a history as a self-contained HTML page. The page first shows the operations that
//! demonstrate a violation and their longest valid partial linearizations, then a timeline of the
//! history.
//!
//! The page uses no scripts or external files, and its content depends only on the input.

mod draw;
mod orders;
mod transactions;

pub(crate) use draw::page_of_words;
pub(crate) use transactions::{page_of_transactions, steps};

use crate::history::{Completion, History};
use crate::linear::Explanation;
use crate::model::Model;
use crate::verdict::{OperationIndex, Verdict};

/// Maximum number of bars on a page. Longer histories are cropped around the violation window.
const SHOWN_MAX: usize = 400;

/// The data needed to render a history page.
struct Picture {
    /// A short summary of the verdict.
    title: String,
    /// Paragraphs that explain the verdict.
    sentences: Vec<String>,
    /// The plural noun for the bars: "operations" or "transactions".
    what: &'static str,
    /// Legend text for the dots, or `None` if the chart has no dots.
    dots: Option<&'static str>,
    /// Legend text for the red bars.
    red: &'static str,
    bars: Vec<Bar>,
    /// The number of operations in the history, including those that are not displayed.
    all: usize,
    /// The longest valid partial linearizations of the violation window.
    orders: Vec<Attempt>,
}

/// A bar in the timeline, representing one operation or transaction.
struct Bar {
    /// The index of the operation in the history.
    id: usize,
    process: String,
    from: u64,
    to: Option<u64>,
    /// The operation's line in the input file, or its time, formatted for display.
    place: String,
    label: String,
    ending: Ending,
    /// Whether the operation is in the violation window.
    is_bad: bool,
    /// The history position at which the operation took effect, and its rank among the operations
    /// that took effect at that position.
    point: Option<(u64, u32)>,
}

/// How an operation ended, which determines the style of its bar.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Answered,
    Failed,
    Open,
}

/// A valid ordering of some operations in the violation window that cannot be extended.
struct Attempt {
    /// History indices of the ordered operations.
    steps: Vec<usize>,
    /// The resulting model state, formatted for display.
    state: String,
    /// Operations that could come next in real-time order, but whose results the model rejects.
    refused: Vec<usize>,
}

/// The text and formatting callbacks used to describe a history on a page.
pub(crate) struct Speech<'s> {
    /// A short summary of the verdict.
    pub(crate) title: &'s str,
    /// A one-sentence description of the violation.
    pub(crate) sentence: Option<String>,
    /// Formats the location of an operation.
    pub(crate) place: &'s dyn Fn(OperationIndex) -> String,
    /// Converts a state's `Debug` output to its display form.
    pub(crate) state: &'s dyn Fn(&str) -> String,
    /// Converts a process name, or an operation and its result, to its display form.
    pub(crate) spell: &'s dyn Fn(&str) -> String,
}

/// Renders a history and its verdict as an HTML page.
#[must_use]
pub fn page<M: Model>(
    history: &History<M::Operation, M::Answer>,
    verdict: &Verdict,
    explanation: Option<&Explanation>,
    title: &str,
) -> String {
    let place = |index: OperationIndex| {
        let operation = &history.operations[index.get()];
        let ended = operation.completed().map_or_else(String::new, |at| format!("–#{at}"));
        format!("#{}{ended}", operation.invoked)
    };
    let sentence = verdict.evidence().map(|evidence| evidence.sentence().to_owned());
    let speech =
        Speech { title, sentence, place: &place, state: &str::to_owned, spell: &str::to_owned };
    page_from::<M>(history, verdict, explanation, &M::initial(), &speech)
}

/// Like [`render_page`], but with an explicit initial state and custom formatting.
pub(crate) fn page_from<M: Model>(
    history: &History<M::Operation, M::Answer>,
    verdict: &Verdict,
    explanation: Option<&Explanation>,
    first: &M::State,
    speech: &Speech<'_>,
) -> String {
    let window: &[OperationIndex] = match (explanation, verdict) {
        (Some(explanation), _) => &explanation.window,
        (None, Verdict::Violated(evidence)) => &evidence.window,
        (None, Verdict::Ok(_) | Verdict::Undecided) => &[],
    };
    let orders = match explanation {
        Some(_) => orders::attempts::<M>(history, window, first, speech.state),
        None => Vec::new(),
    };
    let points = points(history, verdict);
    let helpers = orders.iter().flat_map(|order| order.steps.iter().copied());
    let marked = window.iter().map(|index| index.get()).chain(helpers);
    let bars = shown(history.operations.len(), marked).into_iter().map(|id| {
        let operation = &history.operations[id];
        let (to, answer, ending) = match &operation.completion {
            Completion::Ok { at, answer } => (Some(*at), format!(" → {answer}"), Ending::Answered),
            Completion::Failed { at } => (Some(*at), String::from(" failed"), Ending::Failed),
            Completion::Unknown => (None, String::from(" …"), Ending::Open),
        };
        let index = OperationIndex(id as u32);
        Bar {
            id,
            process: (speech.spell)(&operation.process.to_string()),
            from: operation.invoked,
            to,
            place: (speech.place)(index),
            label: (speech.spell)(&format!("{}{answer}", operation.operation)),
            ending,
            is_bad: window.contains(&index),
            point: points[id],
        }
    });
    let picture = Picture {
        title: speech.title.to_owned(),
        sentences: speech.sentence.iter().cloned().collect(),
        what: "operations",
        dots: verdict.order().map(|_| "where an operation took effect"),
        red: "have no valid order",
        bars: bars.collect(),
        all: history.operations.len(),
        orders,
    };
    picture.draw()
}

/// Returns the indices of the operations to display: all marked operations, plus the neighbours of
/// the last marked one.
fn shown(all: usize, marked: impl Iterator<Item = usize> + Clone) -> Vec<usize> {
    let middle = marked.clone().max().unwrap_or(0);
    let from = (middle + SHOWN_MAX / 4).min(all).saturating_sub(SHOWN_MAX);
    let mut shown: Vec<usize> = (from..(from + SHOWN_MAX).min(all)).chain(marked).collect();
    shown.sort_unstable();
    shown.dedup();
    shown
}

/// Chooses a linearization point for each ordered operation. The point is the later of the
/// operation's invocation and the previous point in the same partition.
fn points<O, A>(history: &History<O, A>, verdict: &Verdict) -> Vec<Option<(u64, u32)>> {
    let mut points = vec![None; history.operations.len()];
    for part in verdict.order().iter().flat_map(|order| &order.parts) {
        let (mut now, mut before) = (0, 0);
        for index in &part.operations {
            let began = history.operations[index.get()].invoked;
            (now, before) = if began > now { (began, 0) } else { (now, before + 1) };
            points[index.get()] = Some((now, before));
        }
    }
    points
}
