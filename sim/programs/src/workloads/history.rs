//! History conversion and checks that the `programs` and `maelstrom` workloads share.

use squall::check_histories::{Completion, History, Model, Operation as Entry};
use squall::engine::monitor::HistoryVerdict;
use squall::prelude::{EventId, PropertyFailure};
use std::collections::BTreeMap;

/// A history with the operations and results of the model `M`.
pub(crate) type HistoryFor<M> = History<<M as Model>::Operation, <M as Model>::Answer>;

/// Converts a history to the types of another model. An entry is dropped if `map_operation` or
/// `map_answer` returns `None` for it.
pub(crate) fn convert_history<O, A, NewO, NewA>(
    history: &History<O, A>,
    map_operation: fn(&O) -> Option<NewO>,
    map_answer: fn(&A) -> Option<NewA>,
) -> History<NewO, NewA> {
    let convert = |entry: &Entry<O, A>| {
        let completion = match &entry.completion {
            Completion::Ok { at, answer } => {
                Completion::Ok { at: *at, answer: map_answer(answer)? }
            }
            Completion::Failed { at } => Completion::Failed { at: *at },
            Completion::Unknown => Completion::Unknown,
        };
        let (process, invoked) = (entry.process, entry.invoked);
        Some(Entry { process, invoked, operation: map_operation(&entry.operation)?, completion })
    };
    History { operations: history.operations.iter().filter_map(convert).collect() }
}

/// Finds the first id that two operations returned. Returns the id and the indices of both
/// operations in `history`.
pub(crate) fn find_duplicate_id<O, A>(
    history: &History<O, A>,
    id_of: fn(&A) -> Option<&str>,
) -> Option<(&str, [usize; 2])> {
    let mut seen = BTreeMap::new();
    for (index, entry) in history.operations.iter().enumerate() {
        if let Some(id) = entry.answer().and_then(id_of)
            && let Some(first) = seen.insert(id, index)
        {
            return Some((id, [first, index]));
        }
    }
    None
}

/// Returns a violation that cites the operations at `indices` as evidence. It lists their
/// invocation and completion events in chronological order.
pub(crate) fn violation<O, A>(
    history: &History<O, A>,
    reason: &'static str,
    message: &str,
    indices: &[usize],
) -> HistoryVerdict {
    let mut events = Vec::new();
    for index in indices {
        let entry = &history.operations[*index];
        events.push(entry.invoked);
        events.extend(entry.completed());
    }
    events.sort_unstable();
    let witnesses = events.into_iter().map(EventId);
    HistoryVerdict::Broken(PropertyFailure::new(reason, message).with_witnesses(witnesses))
}
