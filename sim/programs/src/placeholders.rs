//! Expands `{ip}`, `{name}`, `{index}`, `{peers}` and `{ip.NAME}` in commands, environment values
//! and files.

use crate::address::address_of;
use squall::engine::scenario::Roster;
use squall::prelude::NodeId;

/// Replaces the placeholders in `text` by their values on `node`. Other braces are left alone.
pub(crate) fn expand(text: &str, node: NodeId, roster: &Roster) -> String {
    let mut parts = text.split('{');
    let mut expanded = parts.next().unwrap_or_default().to_string();
    for part in parts {
        if let Some((name, rest)) = part.split_once('}')
            && let Some(value) = placeholder_value(name, node, roster)
        {
            expanded += &value;
            expanded += rest;
        } else {
            expanded.push('{');
            expanded += part;
        }
    }
    expanded
}

fn placeholder_value(placeholder: &str, node: NodeId, roster: &Roster) -> Option<String> {
    let same_kind = roster.nodes().filter(|id| roster.kind_of(*id) == roster.kind_of(node));
    Some(match placeholder {
        "ip" => address_of(node).to_string(),
        "name" => roster.name(node),
        "index" => (same_kind.take_while(|id| *id != node).count() + 1).to_string(),
        "peers" => {
            let peers = same_kind.filter(|id| *id != node).map(|id| address_of(id).to_string());
            peers.collect::<Vec<_>>().join(",")
        }
        _ => address_of(roster.find(placeholder.strip_prefix("ip.")?)?).to_string(),
    })
}

/// Returns the first `NAME` in an `{ip.NAME}` placeholder that is neither a node nor a client.
pub(crate) fn find_unknown_name<'t>(text: &'t str, roster: &Roster) -> Option<&'t str> {
    let mut names = text.split("{ip.").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    names.find(|name| roster.find(name).is_none())
}
