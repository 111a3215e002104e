//! Reduces a state to the resource that a request has addressed or created.

use super::masks::Masks;
use crate::data::{Reply, State, Trial, child_field};
use serde_json::Value;
use squall_config::programs::{Argument, Config, plain_text};

/// The resource of one call.
pub(crate) struct Resource<'a> {
    pub(crate) operation: &'a str,
    pub(crate) write: &'a Reply,
    /// The labels of the call, and of those whose resources it addresses.
    pub(crate) labels: &'a [String],
}

impl Resource<'_> {
    /// Returns the arguments of the call, and the scalars of its response.
    pub(crate) fn list_values(&self) -> Vec<String> {
        let mut values = Vec::from_iter(self.write.location.clone());
        add_scalars(&self.write.body, &mut values);
        values.extend(self.write.args.values().map(plain_text));
        values
    }
}

/// Returns a trial's observations of a resource. Of other reads, only the list items with the
/// resource's id remain.
pub(crate) fn select(
    config: &Config,
    masks: &Masks,
    resource: &Resource<'_>,
    trial: &Trial,
) -> State {
    let Resource { operation, write, labels } = *resource;
    let (ids, mut state) = (resource.list_values(), trial.state.clone());
    let kinds = &config.operations[operation].args;
    let names = write.args.iter().filter(|(name, _)| {
        !matches!(kinds.get(*name), Some(Argument::Choice(_) | Argument::Range(_)))
    });
    let names = Vec::from_iter(
        names
            .map(|(_, value)| value)
            .filter(|value| value.is_string() || trial.arguments.contains(&plain_text(value))),
    );
    // A number identifies a resource only in a field that differs between resources.
    let is_id = |field: &str, value: &Value| {
        names.contains(&value) || masks.is_masked(field) && ids.contains(&plain_text(value))
    };
    state.retain(|key, read| {
        if labels.contains(&key.resource) || has_same_address(read, write, trial) {
            return true;
        }
        retain_items(masks, &key.operation, &mut read.body, &is_id);
        read.answer.is_none()
    });
    state
}

/// Returns true if two requests have the same path, or the same key.
fn has_same_address(read: &Reply, write: &Reply, trial: &Trial) -> bool {
    let is_shared = |(name, value)| {
        write.args.get(name) == Some(value) && trial.arguments.contains(&plain_text(value))
    };
    read.method == "GET" && read.path == write.path || read.args.iter().any(is_shared)
}

fn add_scalars(value: &Value, all: &mut Vec<String>) {
    match value {
        Value::Object(members) => members.values().for_each(|member| add_scalars(member, all)),
        Value::Number(_) | Value::String(_) => all.push(plain_text(value)),
        _ => {}
    }
}

/// Replaces everything but the list items that have an id with null.
fn retain_items(
    masks: &Masks,
    field: &str,
    value: &mut Value,
    is_id: &dyn Fn(&str, &Value) -> bool,
) {
    if let Some(items) = masks.items(field, value) {
        let field = child_field(field, "*");
        let has_id = |item: &&Value| {
            let mut members = item.as_object().into_iter().flatten();
            is_id(&field, item)
                || members.any(|(key, member)| is_id(&child_field(&field, key), member))
        };
        let kept = Vec::from_iter(items.into_iter().filter(has_id).cloned());
        *value = if kept.is_empty() { Value::Null } else { kept.into() };
    } else if let Value::Object(members) = value {
        members.retain(|key, member| {
            let field = child_field(field, key);
            if !is_id(&field, &key.as_str().into()) {
                retain_items(masks, &field, member, is_id);
            }
            !member.is_null()
        });
    } else {
        value.take();
    }
}
