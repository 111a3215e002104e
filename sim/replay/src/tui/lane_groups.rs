//! Groups participants into diagram lanes: one lane per participant, per node kind or per zone.

use crate::recording::Recording;
use crate::tui::view::LaneGrouping;

/// The assignment of participants to diagram lanes.
pub(crate) struct LaneGroups {
    /// The label of each lane.
    pub(crate) names: Vec<String>,
    /// The indices of the participants in each lane.
    pub(crate) members: Vec<Vec<usize>>,
    /// The lane index of each participant.
    participant_lanes: Vec<usize>,
}

impl LaneGroups {
    pub(crate) fn new(recording: &Recording, group: LaneGrouping) -> LaneGroups {
        let mut groups =
            LaneGroups { names: Vec::new(), members: Vec::new(), participant_lanes: Vec::new() };
        for (index, lane) in recording.lanes.iter().enumerate() {
            let name = match group {
                LaneGrouping::Each => lane.name.as_str(),
                LaneGrouping::Kind => kind_from_name(&lane.name),
                LaneGrouping::Zone => lane.zone.as_deref().unwrap_or("-"),
            };
            let existing = match group {
                LaneGrouping::Each => None,
                LaneGrouping::Kind | LaneGrouping::Zone => {
                    groups.names.iter().position(|other| other == name)
                }
            };
            let at = existing.unwrap_or_else(|| {
                groups.names.push(name.to_string());
                groups.members.push(Vec::new());
                groups.names.len() - 1
            });
            groups.members[at].push(index);
            groups.participant_lanes.push(at);
        }
        let several = groups.names.iter_mut().zip(&groups.members);
        for (name, members) in several.filter(|_| group != LaneGrouping::Each) {
            name.push_str(&format!("*{}", members.len()));
        }
        groups
    }

    pub(crate) fn lane_of(&self, participant: usize) -> usize {
        self.participant_lanes.get(participant).copied().unwrap_or(0)
    }

    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }
}

/// Strips the trailing number from a participant's name, so `backend3` becomes `backend`.
fn kind_from_name(name: &str) -> &str {
    name.trim_end_matches(|ch: char| ch.is_ascii_digit())
}
