//! Builds the evidence and message for a violation of a weak consistency model.

use crate::said::Said;
use crate::sentence::Sentence;
use crate::verdict::{Evidence, Link, OperationIndex, Why};

/// Builds the evidence for a violation from the `involved` operations and the operations in
/// `links`.
pub(super) fn evidence(
    said: &dyn Said<'_>,
    shown: &[OperationIndex],
    links: Vec<Link>,
    reason: &'static str,
) -> Evidence {
    let mut window = shown.to_vec();
    for link in &links {
        window.extend([link.from, link.to]);
        if let Why::Follows(reader) | Why::Visible(reader) = link.why {
            window.push(reader);
        }
    }
    window.sort_unstable();
    window.dedup();
    let ended = |index: &OperationIndex| {
        let call = said.call(index.get());
        call.completed.unwrap_or(call.invoked)
    };
    let last = window.iter().copied().max_by_key(ended).expect("a violation involves at least one operation");
    let told: Vec<String> = match links.is_empty() {
        true => window.iter().map(|&index| said.spoken(index)).collect(),
        false => links.iter().map(|link| explain(said, link)).collect(),
    };
    let end = match reason {
        "diverged" => "differ, though all writes had ended",
        "write-lost" => "returned no value, though a write had been acknowledged",
        _ if links.is_empty() => "is impossible",
        _ => "these constraints form a cycle",
    };
    let part = said.partition_name(last.get());
    let sentence = match links.is_empty() {
        true => format!("{} {end}.", told.join(" and ")),
        false => format!("{}; {end}.", told.join("; ")),
    };
    let (unexplained, contradicted_by) = (last, None);
    let (refusals, cut_short, sentence) = (Vec::new(), false, Sentence::new(sentence));
    Evidence {
        reason,
        part,
        window,
        unexplained,
        contradicted_by,
        links,
        refusals,
        cut_short,
        sentence,
    }
}

fn explain(said: &dyn Said<'_>, link: &Link) -> String {
    let (from, to) = (said.spoken(link.from), said.spoken(link.to));
    match link.why {
        Why::Session => format!("{from} came before {to} in the same process"),
        Why::ReadsFrom => format!("{to} saw what {from} wrote"),
        Why::Follows(reader) => {
            let reader = said.spoken(reader);
            format!("{reader}, which precedes {to} in its process, saw what {from} wrote")
        }
        Why::Visible(reader) => {
            let reader = said.spoken(reader);
            format!("{reader} had to observe {from}, but read from {to} instead")
        }
        Why::Seen => format!("{to} had to observe {from}"),
        Why::Initial => format!("{from} saw the initial value, which {to} replaced"),
        Why::Later => format!("{from} read a value written before {to}"),
    }
}
