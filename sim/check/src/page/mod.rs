//! A history as one self-contained page: first the operations that show a violation, with the
//! orders that were possible as far as they go; then all of it as bars over time.
//!
//! The page needs no script and no other file, and is a pure function of its input.

mod draw;
mod orders;
mod transactions;

pub(crate) use draw::page_of_words;
pub(crate) use transactions::{page_of_transactions, steps};

use crate::history::{Completion, History};
use crate::linear::Explanation;
use crate::model::Model;
use crate::verdict::{OperationIndex, Verdict};

/// How many bars a page shows; of longer histories it shows those around the window.
const SHOWN_MAX: usize = 400;

/// What a page shows.
struct Picture {
    /// The verdict in a few words.
    title: String,
    /// What there is to say about it.
    sentences: Vec<String>,
    /// What the bars are called.
    what: &'static str,
    /// What a dot means, if there are dots.
    dots: Option<&'static str>,
    /// What red bars have in common, if there are any.
    red: &'static str,
    bars: Vec<Bar>,
    /// How many there would be.
    all: usize,
    /// The orders that were possible as far as they go.
    orders: Vec<Attempt>,
}

/// An operation, or a transaction.
struct Bar {
    /// Its place in the history.
    id: usize,
    process: String,
    from: u64,
    to: Option<u64>,
    /// Where it stands in the file, or when it was.
    place: String,
    label: String,
    ending: Ending,
    /// It is in the window.
    is_bad: bool,
    /// The position at which it took effect, and how many before it did at the same one.
    point: Option<(u64, u32)>,
}

/// How what a bar shows has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ending {
    Answered,
    Failed,
    Open,
}

/// An order that explains some operations of the window, and none of the rest.
struct Attempt {
    /// The operations that it has, by their places in the history.
    steps: Vec<usize>,
    /// The state that it leads to.
    state: String,
    /// Those that could come next, and are answered otherwise than they were.
    refused: Vec<usize>,
}

/// How a page speaks of a history.
pub(crate) struct Speech<'s> {
    /// The verdict in a few words.
    pub(crate) title: &'s str,
    /// What is wrong, in a sentence.
    pub(crate) sentence: Option<String>,
    /// Where an operation stands.
    pub(crate) place: &'s dyn Fn(OperationIndex) -> String,
    /// A state, as people write it.
    pub(crate) state: &'s dyn Fn(&str) -> String,
    /// An operation and its answer, as people write them.
    pub(crate) spell: &'s dyn Fn(&str) -> String,
}

/// The page of a history and what was found in it.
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

/// The same, with the state before the first operation.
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
        red: "have no order",
        bars: bars.collect(),
        all: history.operations.len(),
        orders,
    };
    picture.draw()
}

/// Which of so many are shown: the marked ones, and what is around their end.
fn shown(all: usize, marked: impl Iterator<Item = usize> + Clone) -> Vec<usize> {
    let middle = marked.clone().max().unwrap_or(0);
    let from = (middle + SHOWN_MAX / 4).min(all).saturating_sub(SHOWN_MAX);
    let mut shown: Vec<usize> = (from..(from + SHOWN_MAX).min(all)).chain(marked).collect();
    shown.sort_unstable();
    shown.dedup();
    shown
}

/// A position at which each operation of the order took effect: no earlier than its invocation, nor
/// than the operation before it in its part.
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
