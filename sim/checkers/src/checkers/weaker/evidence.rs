//! Builds the evidence and message for a violation of a weak consistency model.

use crate::checkers::erased_history::ErasedHistory;
use crate::message::MessageTemplate;
use crate::verdict::{Evidence, Link, OperationIndex, OrderReason};

/// Builds the evidence for a violation from the `involved` operations and the operations in
/// `links`.
pub(super) fn build_evidence(
    history: &dyn ErasedHistory<'_>,
    involved: &[OperationIndex],
    links: Vec<Link>,
    reason: &'static str,
) -> Evidence {
    let mut window = involved.to_vec();
    for link in &links {
        window.extend([link.from, link.to]);
        if let OrderReason::Follows(reader) | OrderReason::Visible(reader) = link.why {
            window.push(reader);
        }
    }
    window.sort_unstable();
    window.dedup();
    let ended = |index: &OperationIndex| {
        let call = history.call_info(index.get());
        call.completed.unwrap_or(call.invoked)
    };
    let last = window
        .iter()
        .copied()
        .max_by_key(ended)
        .expect("a violation involves at least one operation");
    let descriptions: Vec<String> = match links.is_empty() {
        true => window.iter().map(|&index| history.describe_operation(index)).collect(),
        false => links.iter().map(|link| describe_link(history, link)).collect(),
    };
    let end = match reason {
        "diverged" => "differ, though all writes had ended",
        "write-lost" => "returned no value, though a write had been acknowledged",
        _ if links.is_empty() => "is impossible",
        _ => "these constraints form a cycle",
    };
    let part = history.partition_name(last.get());
    let message = match links.is_empty() {
        true => format!("{} {end}.", descriptions.join(" and ")),
        false => format!("{}; {end}.", descriptions.join("; ")),
    };
    let (unexplained, contradicted_by) = (last, None);
    let (refusals, cut_short, message) = (Vec::new(), false, MessageTemplate::new(message));
    Evidence {
        reason,
        part,
        window,
        unexplained,
        contradicted_by,
        links,
        refusals,
        cut_short,
        sentence: message,
    }
}

fn describe_link(history: &dyn ErasedHistory<'_>, link: &Link) -> String {
    let (from, to) = (history.describe_operation(link.from), history.describe_operation(link.to));
    match link.why {
        OrderReason::Session => format!("{from} came before {to} in the same process"),
        OrderReason::ReadsFrom => format!("{to} saw what {from} wrote"),
        OrderReason::Follows(reader) => {
            let reader = history.describe_operation(reader);
            format!("{reader}, which precedes {to} in its process, saw what {from} wrote")
        }
        OrderReason::Visible(reader) => {
            let reader = history.describe_operation(reader);
            format!("{reader} had to observe {from}, but read from {to} instead")
        }
        OrderReason::Seen => format!("{to} had to observe {from}"),
        OrderReason::Initial => format!("{from} saw the initial value, which {to} replaced"),
        OrderReason::Later => format!("{from} read a value written before {to}"),
    }
}
