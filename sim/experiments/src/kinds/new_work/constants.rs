//! Recognises a cluster whose writes send only constants, as pasted `curl` commands do. Such a
//! write changes a read only once, so the reads come before the first write of a run.

use super::topology::list_candidates;
use crate::data::{Call, Member, Probe, is_read, is_write, list_usable};
use crate::run::script::Script;
use serde_json::Value;
use squall_config::programs::{Argument, Config};
use std::collections::BTreeSet;

/// A read that needs no resource, and what each node that may serve it has responded at first.
pub(super) struct InitialRead {
    call: Call,
    bodies: Vec<(Member, Value)>,
}

fn read_at(script: &mut Script<'_, '_>, call: &Call, member: &Member) -> Value {
    script.caller.send(&Call { member: Some(member.clone()), ..call.clone() }).body
}

pub(super) fn read_initial(script: &mut Script<'_, '_>) -> Vec<InitialRead> {
    let (config, mut reads) = (script.caller.config, Vec::new());
    for name in list_usable(config).filter(|name| is_read(config, name) && !is_write(config, name))
    {
        let members = list_candidates(script.caller, name);
        if members.len() > 1
            && let Some((_, call)) = script.caller.list_calls(name).pop()
        {
            let read = |member: Member| {
                let body = read_at(script, &call, &member);
                (member, body)
            };
            let bodies = members.into_iter().map(read).collect();
            reads.push(InitialRead { call, bodies });
        }
    }
    reads
}

fn list_constant_texts(config: &Config) -> Vec<&Value> {
    let writes = config.operations.iter().filter(|(name, _)| is_write(config, name));
    let arguments = writes.flat_map(|(_, write)| write.args.values());
    let constants = arguments.filter_map(|argument| match argument {
        Argument::Choice(values) => values.first(),
        _ => None,
    });
    constants.filter(|value| value.is_string()).collect()
}

fn contains(body: &Value, text: &Value) -> bool {
    match body {
        Value::Array(items) => items.iter().any(|item| contains(item, text)),
        Value::Object(members) => members.values().any(|member| contains(member, text)),
        scalar => scalar == text,
    }
}

/// Returns a read with its members, if a text of the writes so far has appeared at all of them.
pub(super) fn find_cluster(
    script: &mut Script<'_, '_>,
    reads: &[InitialRead],
) -> Option<(String, BTreeSet<Member>)> {
    let texts = list_constant_texts(script.caller.config);
    for InitialRead { call, bodies } in reads {
        let mut members = BTreeSet::new();
        for (member, initial) in bodies {
            let body = read_at(script, call, member);
            if texts.iter().any(|text| contains(&body, text) && !contains(initial, text)) {
                members.insert(member.clone());
            } else if members.is_empty() {
                // The first member has got the writes.
                break;
            }
        }
        if members.len() > 1 {
            return Some((call.operation.clone(), members));
        }
    }
    None
}

impl Probe {
    /// Makes a probe use the members that [`find_cluster`] has returned, if they serve it.
    pub(super) fn join_cluster(&mut self, read: &str, members: &BTreeSet<Member>) {
        let first = self.members[0].clone();
        if members.contains(&first) {
            let others = members.iter().filter(|member| **member != first).cloned();
            self.members = [first.clone()].into_iter().chain(others).collect();
            self.shared_constant = Some(read.to_string());
        }
    }
}
