//! Expands `{ip}`, `{name}`, `{index}`, `{peers}` and `{ip.NAME}` in commands, environment values
//! and files.

use crate::host::Run;
use squall::engine::scenario::Roster;
use squall::prelude::NodeId;

/// Replaces the placeholders in `text` by their values on `node`. `{brace}` expands to `{`. Braces
/// that do not form a known placeholder are left alone.
pub(crate) fn expand(text: &str, node: NodeId, run: &Run) -> String {
    let mut parts = text.split('{');
    let mut expanded = parts.next().unwrap_or_default().to_string();
    for part in parts {
        if let Some((name, rest)) = part.split_once('}')
            && let Some(value) = placeholder_value(name, node, run)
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

fn placeholder_value(placeholder: &str, node: NodeId, run: &Run) -> Option<String> {
    let (roster, addresses) = (&run.roster, run.addresses.borrow());
    let same_kind = roster.nodes().filter(|id| roster.kind_of(*id) == roster.kind_of(node));
    Some(match placeholder {
        "brace" => "{".to_string(),
        "ip" => addresses.current(node).to_string(),
        "name" => roster.name(node),
        "index" => (same_kind.take_while(|id| *id != node).count() + 1).to_string(),
        "peers" => {
            let peers =
                same_kind.filter(|id| *id != node).map(|id| addresses.current(id).to_string());
            peers.collect::<Vec<_>>().join(",")
        }
        _ => addresses.current(roster.find(placeholder.strip_prefix("ip.")?)?).to_string(),
    })
}

/// Returns the first `NAME` in an `{ip.NAME}` placeholder that is neither a node nor a client.
pub(crate) fn find_unknown_name<'t>(text: &'t str, roster: &Roster) -> Option<&'t str> {
    let mut names = text.split("{ip.").skip(1).filter_map(|rest| Some(rest.split_once('}')?.0));
    names.find(|name| roster.find(name).is_none())
}
