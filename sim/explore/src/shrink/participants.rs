//! Shrinking passes that remove nodes and clients.
//!
//! Invariant: the remaining participants keep their relative order, and every reference to a
//! removed participant is removed from the plan.

use super::Shrinker;
use super::operations::{flatten_operations, set_operations};
use serde_json::Value;
use squall_engine::ids::NodeId;
use squall_engine::plan::Plan;
use squall_engine::scenario::budget::{BudgetCategory, CHAOS_PREFIX};
use squall_engine::scenario::fault::{Fault, Target};
use squall_engine::scenario::tables::Nodes;
use squall_engine::sorted::VecMap;
use squall_engine::violation_class::ViolationClass;

/// Maps old participant names to new names. Participants missing from the map are removed.
type NameMap = VecMap<String, String>;

impl Shrinker<'_, '_> {
    /// Removes clients without operations and nodes that the violation does not need.
    pub(super) fn remove_participants(&mut self) {
        self.current_pass = "nodes and clients";
        self.remove_idle_clients();
        while !self.needs_all_nodes() && self.try_remove_node() {}
    }

    /// Returns true if removing nodes could itself violate a property. Only the default fault
    /// budget scales with the cluster size. With a user-defined budget or explicit faults, a
    /// smaller cluster could lose its majority.
    fn needs_all_nodes(&self) -> bool {
        let Plan { checks, budget, faults, .. } = &self.best;
        let has_budget = BudgetCategory::ALL.into_iter().any(|claim| budget.limit(claim).is_some());
        let has_explicit_faults = faults.iter().any(|fault| !fault.name.starts_with(CHAOS_PREFIX));
        self.subject.capabilities().fixed_nodes
            || checks.roles.values().any(|bounds| bounds.min > Some(1))
            || (has_budget && !faults.is_empty())
            || (has_explicit_faults && self.class == ViolationClass::Liveness)
    }

    /// Tries removing nodes from the target list of each fault.
    pub(super) fn remove_fault_targets(&mut self) {
        self.current_pass = "targets";
        for index in 0..self.best.faults.len() {
            let mut at = 0;
            while let Some(Target::Many(all)) = &self.best.faults[index].nodes
                && at < all.len()
                && all.len() > 1
            {
                let mut fewer = all.clone();
                fewer.remove(at);
                let mut candidate = self.best.clone();
                candidate.faults[index].nodes = Some(Target::Many(fewer));
                if !self.try_candidate(candidate) {
                    at += 1;
                }
            }
        }
    }

    pub(super) fn remove_idle_clients(&mut self) {
        if self.best.operations.is_none() {
            return;
        }
        let all = flatten_operations(&self.best);
        let used = all.iter().map(|(client, _)| client + 1).max().unwrap_or(0);
        let clients = used.max(usize::from(self.best.cluster.clients > 0)) as u32;
        let kept: NameMap =
            (0..clients).map(|index| identity_mapping(NodeId::client(index))).collect();
        if let Some(mut candidate) = rename_participants(&self.best, 'c', &kept) {
            candidate.cluster.clients = clients;
            self.try_candidate(candidate);
        }
        let mut busy: Vec<usize> = all.iter().map(|(client, _)| *client).collect();
        busy.sort_unstable();
        busy.dedup();
        let new_index = |client: usize| busy.binary_search(&client).unwrap_or(0);
        let name = |index: usize| NodeId::client(index as u32).to_string();
        let packed: NameMap =
            busy.iter().map(|client| (name(*client), name(new_index(*client)))).collect();
        if let Some(mut candidate) = rename_participants(&self.best, 'c', &packed) {
            set_operations(
                &mut candidate,
                all.into_iter().map(|(client, operation)| (new_index(client), operation)),
            );
            candidate.cluster.clients = busy.len() as u32;
            self.try_candidate(candidate);
        }
    }

    /// Tries removing a single node: any node if all are of the same kind, otherwise the last node
    /// of each kind.
    fn try_remove_node(&mut self) -> bool {
        match self.best.cluster.nodes.clone() {
            Nodes::Count(count) => (0..count).rev().any(|removed| {
                let remaining = (0..count).filter(|index| *index != removed).enumerate();
                let first = u32::from(self.best.cluster.first);
                let name = |index: u32| format!("n{}", index + first);
                let names = remaining.map(|(to, from)| (name(from), name(to as u32))).collect();
                let Some(mut candidate) = rename_participants(&self.best, 'n', &names) else {
                    return false;
                };
                candidate.cluster.nodes = Nodes::Count(count - 1);
                count > 1 && self.try_candidate(candidate)
            }),
            Nodes::Kinds(kinds) => kinds.iter().any(|(kind, count)| {
                let mut fewer = kinds.clone();
                fewer.insert(kind.clone(), count.saturating_sub(1));
                let mut candidate = self.best.clone();
                candidate.cluster.nodes = Nodes::Kinds(fewer);
                *count > 1 && self.try_candidate(candidate)
            }),
        }
    }
}

fn identity_mapping(id: NodeId) -> (String, String) {
    (id.to_string(), id.to_string())
}

/// Returns a copy of the plan in which the participants whose names start with `prefix` are
/// renamed. Returns `None` if a fault cannot be converted to JSON, or if a participant would gain
/// or lose settings that `[config]` assigns by name.
pub(super) fn rename_participants(plan: &Plan, prefix: char, names: &NameMap) -> Option<Plan> {
    let is_configured = |name: &str| mentions(&plan.config, name);
    if names.iter().any(|(old, new)| old != new && (is_configured(old) || is_configured(new))) {
        return None;
    }
    let mut renamed = plan.clone();
    let mut faults = Vec::new();
    for fault in &plan.faults {
        // Round-trip through JSON text, the format in which plans are already read and written. The
        // serde code for `Fault` is large and would be instantiated again for any other format.
        let mut value: Value = serde_json::from_str(&serde_json::to_string(fault).ok()?).ok()?;
        let name = value.get("name").cloned()?;
        // Drop faults that have no targets left.
        if rename_in_json(&mut value, prefix, names) && !has_no_targets(&value) {
            value["name"] = name;
            faults.extend(serde_json::from_str::<Fault>(&value.to_string()).ok());
        }
    }
    renamed.faults = faults;
    renamed.overrides = plan
        .overrides
        .iter()
        .filter_map(|entry| {
            let mut entry = entry.clone();
            for end in [&mut entry.from, &mut entry.to] {
                if is_participant_name(end, prefix) {
                    *end = names.get(end.as_str())?.clone();
                }
            }
            Some(entry)
        })
        .collect();
    Some(renamed)
}

/// Returns true if `name` is a key or a string anywhere in `value`.
fn mentions(value: &Value, name: &str) -> bool {
    match value {
        Value::String(text) => text == name,
        Value::Array(items) => items.iter().any(|item| mentions(item, name)),
        Value::Object(fields) => {
            fields.iter().any(|(key, field)| key == name || mentions(field, name))
        }
        Value::Null | Value::Bool(_) | Value::Number(_) => false,
    }
}

fn is_participant_name(text: &str, prefix: char) -> bool {
    let number = text.strip_prefix(prefix);
    number.is_some_and(|digits| !digits.is_empty() && digits.bytes().all(|b| b.is_ascii_digit()))
}

/// Renames every participant in a JSON value. Returns false if a removed participant is referenced
/// outside a list.
fn rename_in_json(value: &mut Value, prefix: char, names: &NameMap) -> bool {
    match value {
        Value::String(text) if is_participant_name(text, prefix) => {
            match names.get(text.as_str()) {
                Some(name) => {
                    *text = name.clone();
                    true
                }
                None => false,
            }
        }
        Value::Array(items) => {
            items.retain_mut(|item| rename_in_json(item, prefix, names));
            true
        }
        Value::Object(fields) => {
            fields.values_mut().all(|field| rename_in_json(field, prefix, names))
        }
        Value::String(_) | Value::Null | Value::Bool(_) | Value::Number(_) => true,
    }
}

/// Returns true if the fault's node list, or a side of its partition, is empty.
fn has_no_targets(fault: &Value) -> bool {
    let empty = |value: &Value| value.as_array().is_some_and(Vec::is_empty);
    let sides = |key: &str| {
        let groups = fault["partition"][key].as_array();
        groups.is_some_and(|groups| !groups.is_empty() && groups.iter().any(empty))
    };
    empty(&fault["nodes"]) || sides("groups") || sides("one_way")
}
