//! Groups participants into diagram lanes: one lane per participant, per node kind or per zone.

use crate::recording::Recording;
use crate::view::Group;

/// The assignment of participants to diagram lanes.
pub(crate) struct Groups {
    /// The label of each lane.
    pub(crate) names: Vec<String>,
    /// The indices of the participants in each lane.
    pub(crate) members: Vec<Vec<usize>>,
    /// The lane index of each participant.
    of: Vec<usize>,
}

impl Groups {
    pub(crate) fn of(recording: &Recording, group: Group) -> Groups {
        let mut groups = Groups { names: Vec::new(), members: Vec::new(), of: Vec::new() };
        for (index, lane) in recording.lanes.iter().enumerate() {
            let name = match group {
                Group::Each => lane.name.as_str(),
                Group::Kind => kind(&lane.name),
                Group::Zone => lane.zone.as_deref().unwrap_or("-"),
            };
            let known = match group {
                Group::Each => None,
                Group::Kind | Group::Zone => groups.names.iter().position(|other| other == name),
            };
            let at = known.unwrap_or_else(|| {
                groups.names.push(name.to_string());
                groups.members.push(Vec::new());
                groups.names.len() - 1
            });
            groups.members[at].push(index);
            groups.of.push(at);
        }
        let several = groups.names.iter_mut().zip(&groups.members);
        for (name, members) in several.filter(|_| group != Group::Each) {
            name.push_str(&format!("*{}", members.len()));
        }
        groups
    }

    pub(crate) fn lane(&self, participant: usize) -> usize {
        self.of.get(participant).copied().unwrap_or(0)
    }

    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }
}

/// Strips the trailing number from a participant's name, so `backend3` becomes `backend`.
fn kind(name: &str) -> &str {
    name.trim_end_matches(|letter: char| letter.is_ascii_digit())
}
