//! Decides whether a crash is a kill or a power loss, and describes what a power loss did.

use squall::prelude::Unsynced;
use squall_tracer::ipc::{Input, Losses, Survival, UnsyncedWrite};

/// The maximum number of entries in each list (torn, lost, survived) of a power loss's trace note.
const MAX_LISTED: usize = 6;

/// Returns the tracer input for a crash, or `None` if it is a SIGKILL. `Random` picks only among
/// the outcomes that faults with `revision = 0` can have.
pub(super) fn for_setting(unsynced: Unsynced, seed: u64) -> Option<Input> {
    let survival = match unsynced {
        Unsynced::Keep => return None,
        Unsynced::Drop => Survival::None,
        Unsynced::Tear => Survival::Tear,
        Unsynced::Reorder => Survival::Reorder,
        Unsynced::Random => match seed % 6 {
            0..3 => return None,
            3 => Survival::None,
            4 => Survival::Prefix,
            _ => Survival::Reorder,
        },
    };
    Some(Input::PowerLoss { survival, seed })
}

/// Like [`for_setting`], for a crash that can have any outcome.
pub(super) fn for_any_outcome(outcome: Option<Vec<u64>>, seed: u64) -> Option<Input> {
    if let Some(choices) = outcome {
        return Some(Input::PowerLossAs(choices));
    }
    // `Any` can produce the other variants' outcomes too, but rarely does if there are many
    // unsynced writes. Those variants therefore get their own share.
    let survival = match seed % 12 {
        0..3 => return None,
        3..5 => Survival::None,
        5 => Survival::Prefix,
        6..8 => Survival::Tear,
        _ => Survival::Any,
    };
    Some(Input::PowerLoss { survival, seed })
}

pub(super) fn describe_power_loss(losses: &Losses) -> String {
    let (mut torn, mut lost, mut survived) = (Vec::new(), Vec::new(), Vec::new());
    for write in &losses.writes {
        let list = match (write.is_torn(), write.is_intact()) {
            (true, _) => &mut torn,
            (_, true) => &mut survived,
            _ => &mut lost,
        };
        list.push(describe_write(write));
    }
    lost.extend_from_slice(&losses.others);
    let mut note = "power loss".to_string();
    if torn.is_empty() && lost.is_empty() {
        note += "; no disk writes are lost";
    }
    for (label, list) in [("torn", torn), ("lost", lost), ("survived", survived)] {
        if !list.is_empty() {
            note += &format!("; {label}: {}", shorten(&list));
        }
    }
    note
}

fn describe_write(write: &UnsyncedWrite) -> String {
    let UnsyncedWrite { path, bytes, survived, .. } = write;
    let mut text =
        format!("write to {path} (offset {}, {} bytes", bytes.start, bytes.end - bytes.start);
    if write.is_torn() {
        let count: u64 = survived.iter().map(|range| range.end - range.start).sum();
        let ranges: Vec<_> =
            survived.iter().map(|it| format!("{}..{}", it.start, it.end)).collect();
        text += &format!(", of which {count} survived at {}", shorten(&ranges));
    }
    if write.leaves_zeros {
        text += ", leaving zeros";
    }
    text + ")"
}

fn shorten(list: &[String]) -> String {
    let (listed, unlisted) = list.split_at(list.len().min(MAX_LISTED));
    match unlisted.len() {
        0 => listed.join(", "),
        count => format!("{} and {count} more", listed.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kills_are_a_quarter_of_random_crashes_and_half_in_revision_0() {
        let old = (0..600).filter(|seed| for_setting(Unsynced::Random, *seed).is_none());
        let new = (0..600).filter(|seed| for_any_outcome(None, *seed).is_none());
        assert_eq!((old.count(), new.count()), (300, 150));
    }

    #[test]
    fn note_of_a_power_loss_shortens_a_long_list() {
        let mut losses = Losses::default();
        losses.others = (0..8).map(|index| index.to_string()).collect();
        assert_eq!(describe_power_loss(&losses), "power loss; lost: 0, 1, 2, 3, 4, 5 and 2 more");
    }
}
