//! The table `[derived]`, which squall appends to a scenario that names an API description. Its
//! keys are defaults for the rest of the file, whose text and line numbers thus stay as they were.

use super::tree::{Table, Value, ValueKind};

/// Replaces `[derived]` with those of its keys that the document does not set.
pub(super) fn merge(root: &mut Value) {
    let ValueKind::Table(root) = &mut root.node else { return };
    let Some(index) = root.entries.iter().position(|entry| entry.key == "derived") else { return };
    let ValueKind::Table(defaults) = root.entries[index].value.node.clone() else { return };
    root.entries.remove(index);
    add_missing(root, defaults);
    // Derived operations need clients, which a scenario without operations has switched off.
    for cluster in root.entries.iter_mut().filter(|entry| entry.key == "cluster") {
        if let ValueKind::Table(cluster) = &mut cluster.value.node {
            cluster
                .entries
                .retain(|it| it.key != "clients" || it.value.node != ValueKind::Integer(0));
        }
    }
}

fn add_missing(table: &mut Table, defaults: Table) {
    for default in defaults.entries {
        let Some(own) = table.entries.iter_mut().find(|entry| entry.key == default.key) else {
            table.entries.push(default);
            continue;
        };
        if let (ValueKind::Table(own), ValueKind::Table(inner)) =
            (&mut own.value.node, default.value.node)
        {
            add_missing(own, inner);
        }
    }
}
