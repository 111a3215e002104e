//! The roles of nodes, as a failure excerpt shows them.

use squall_engine::ids::NodeId;
use squall_engine::sorted::VecMap;
use squall_engine::view::View;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodeRole {
    name: String,
    pub(super) role: String,
    term: u64,
}

impl NodeRole {
    pub(super) fn from_view(name: String, view: &View) -> Option<NodeRole> {
        let role = view.shown_role().to_string();
        (!role.is_empty()).then(|| NodeRole { name, role, term: view.term() })
    }

    /// Formats the role, for example `n4 is leader, term 4`.
    pub(super) fn describe(&self) -> String {
        let NodeRole { name, role, term } = self;
        match term {
            0 => format!("{name} is {role}"),
            _ => format!("{name} is {role}, term {term}"),
        }
    }
}

/// Returns one string per role that lists its nodes, for example `leader n1 (term 3) n4 (term 4)`
/// or `follower n2 n3`.
pub(super) fn format_roles(roles: &VecMap<NodeId, NodeRole>) -> Vec<String> {
    let mut by_role: VecMap<&str, Vec<&NodeRole>> = VecMap::new();
    for role in roles.values() {
        by_role.entry(&role.role).or_default().push(role);
    }
    let format_holder = |role: &&NodeRole| match role.term {
        0 => role.name.clone(),
        term => format!("{} (term {term})", role.name),
    };
    let mut items: Vec<(usize, String)> = Vec::new();
    for (role, holders) in by_role {
        let nodes = match holders.len() {
            0..=6 => holders.iter().map(format_holder).collect::<Vec<_>>().join(" "),
            many => format!("{many} nodes"),
        };
        items.push((holders.len(), format!("{role} {nodes}")));
    }
    items.sort_by_key(|(holders, _)| *holders);
    items.into_iter().map(|(_, item)| item).collect()
}
