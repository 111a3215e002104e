//! Detects a participant that is in several groups of a partition. It would reach all of them, so
//! the partition would cut less than it appears to.
//!
//! An overlap that is known before the run is an error in a scenario, and any other gets a warning.
//! Plans may have overlaps, because `[chaos]` and pinning write the shape `bridge` as one.

use crate::base::ids::NodeId;
use crate::base::warning_codes::Waiver;
use crate::config::scenario::ScenarioError;
use crate::config::scenario::roster::Roster;
use crate::config::scenario::target::Selector;
use crate::config::scenario::tree::steps;
use crate::config::scenario::validate::TableValidator;
use crate::faults::storm::TargetResolver;

/// Returns the participants that a selector matches, or `None` if they are only known at run time.
fn fixed_members(selector: Selector<'_>, roster: &Roster) -> Option<Vec<NodeId>> {
    match selector {
        Selector::Name(id) => Some(vec![id]),
        Selector::Kind(kind) => Some(roster.members_of(kind)?.collect()),
        Selector::Zone(zone) => Some(roster.zone_members(zone)),
        Selector::All => Some(roster.servers().filter(|node| !roster.is_spare(*node)).collect()),
        Selector::Others => Some(Vec::new()),
        Selector::Spare
        | Selector::Random(_)
        | Selector::Bound(_)
        | Selector::It
        | Selector::Role(_) => None,
    }
}

/// Returns true if `selector` is a kind or zone that appears in every group, and is never a group's
/// only entry. Such an overlap is deliberate: the selected nodes reach all sides.
fn is_shared_set(text: &String, selector: Selector<'_>, groups: &[Vec<String>]) -> bool {
    matches!(selector, Selector::Kind(_) | Selector::Zone(_))
        && groups.iter().all(|group| group.len() > 1 && group.contains(text))
}

/// Rejects groups that are certain to overlap. `key` is `groups` or `one_way`.
pub(super) fn check_disjoint(
    table: &TableValidator<'_>,
    key: &str,
    groups: &[Vec<String>],
) -> Result<(), ScenarioError> {
    let roster = table.roster();
    let mut first_groups = vec![None; roster.participants().count()];
    for (index, group) in groups.iter().enumerate() {
        for (position, text) in group.iter().enumerate() {
            let Some(selector) = table.parse_selector(text) else { continue };
            let overlap = match fixed_members(selector, roster) {
                _ if is_shared_set(text, selector, groups) => None,
                Some(members) => members.into_iter().find_map(|id| {
                    let first = *first_groups[roster.participant_index(id)].get_or_insert(index);
                    (first != index).then(|| (roster.name(id), first))
                }),
                None if matches!(selector, Selector::Random(_)) => None,
                None => {
                    let first = groups[..index].iter().position(|other| other.contains(text));
                    first.map(|first| (text.clone(), first))
                }
            };
            if let Some((name, first)) = overlap {
                let message = format!(
                    "`{name}` is in groups {} and {}; put it in one, or in none to reach all sides",
                    first + 1,
                    index + 1
                );
                return table.value_error(&steps![key, index, position], message);
            }
        }
    }
    Ok(())
}

/// Warns if a selector that is resolved at run time has put a participant into a second group.
/// `sides` has the bitmask of each participant's groups.
pub(super) fn warn_of_overlap(
    search: &mut TargetResolver<'_>,
    groups: &[Vec<String>],
    sides: &[u32],
) {
    if sides.iter().all(|side| side.count_ones() < 2) {
        return;
    }
    let system = search.system;
    let roster = system.roster();
    let mut fixed = vec![0; sides.len()];
    for (index, group) in groups.iter().enumerate() {
        for selector in group.iter().filter_map(|it| Selector::parse(it, roster, system.roles())) {
            for id in fixed_members(selector, roster).into_iter().flatten() {
                fixed[roster.participant_index(id)] |= 1 << index;
            }
        }
    }
    let is_unexpected =
        |index: usize| sides[index].count_ones() > 1 && sides[index] != fixed[index];
    if let Some(id) = roster.participants().find(|id| is_unexpected(roster.participant_index(*id)))
    {
        let message = format!(
            "several groups of a partition select {}, so it reaches all of them; use `others` for \
             one group",
            roster.name(id)
        );
        search.warnings.push((Waiver::OverlappingGroups.name(), message));
    }
}
