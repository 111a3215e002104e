//! Jepsen's `set` checker. The last read must contain every acknowledged element, and no element
//! that was never added. Earlier reads are not checked.

use crate::checkers::erased_history::describe_operation;
use crate::history::History;
use crate::message::MessageTemplate;
use crate::models::{GrowingSet, GrowingSetAnswer, GrowingSetOp};
use crate::verdict::{Evidence, OperationIndex, Order, PartitionOrder, Verdict};
use std::collections::BTreeSet;

/// Checks the read that completed last.
///
/// The verdict is undecided if no read completed, or if the only missing elements were acknowledged
/// after the read began. Jepsen assumes that all additions have finished by then, and would count
/// those elements as lost.
pub fn check_final_read(history: &History<GrowingSetOp, GrowingSetAnswer>) -> Verdict {
    let operations = || (0..).map(OperationIndex).zip(&history.operations);
    let reads = operations().filter_map(|(index, read)| match read.answer()? {
        GrowingSetAnswer::Members(members) => Some((index, read, members)),
        GrowingSetAnswer::Added => None,
    });
    let Some((read_index, read, members)) = reads.max_by_key(|(_, read, _)| read.completed())
    else {
        return Verdict::Undecided;
    };
    let (mut attempted, mut lost, mut is_read_too_early) = (BTreeSet::new(), Vec::new(), false);
    for (index, add) in operations() {
        let GrowingSetOp::Add(element) = add.operation else { continue };
        attempted.insert(element);
        match add.completed() {
            _ if members.contains(&element) => {}
            Some(at) if at < read.invoked => lost.push((index, element)),
            Some(_) => is_read_too_early = true,
            None => {}
        }
    }
    let describe = |index| describe_operation::<GrowingSet>(history, index);
    if let Some(&(add, element)) = lost.first() {
        let mut message = format!(
            "{element} was added by {} and is lost: the final read, {}, missed it.",
            describe(add),
            describe(read_index)
        );
        if lost.len() > 1 {
            message += &format!(" {} elements are lost in all.", lost.len());
        }
        return build_violation("element-lost", message, read_index, Some(add));
    }
    if let Some(element) = members.difference(&attempted).next() {
        let read = describe(read_index);
        let message = format!("the final read, {read}, contains {element}, which was never added.");
        return build_violation("unexpected-element", message, read_index, None);
    }
    if is_read_too_early {
        return Verdict::Undecided;
    }
    Verdict::Ok(Order { parts: vec![PartitionOrder { part: None, operations: vec![read_index] }] })
}

fn build_violation(
    reason: &'static str,
    message: String,
    read: OperationIndex,
    add: Option<OperationIndex>,
) -> Verdict {
    Verdict::Violated(Evidence {
        reason,
        part: None,
        window: add.into_iter().chain([read]).collect(),
        unexplained: read,
        contradicted_by: add,
        links: Vec::new(),
        refusals: Vec::new(),
        cut_short: false,
        sentence: MessageTemplate::new(message),
    })
}
