//! Merges the recorded requests that differ only in their ids and values, and names them.

use super::report::{Omissions, Reason};
use super::request::Place;
use super::template::escape_segment;
use super::words::{has_digit, is_one_of, is_selector};
use super::{Entry, Operation, Role};
use squall_config::api::{to_name, to_unused};
use std::collections::BTreeMap;

const OPERATIONS_MAX: usize = 300;
/// How many operations one route may have, if its requests have different fields.
const READS_PER_ROUTE: usize = 3;
const WRITES_PER_ROUTE: usize = 6;
/// How many segments at the end of a path name its operation.
const NAME_SEGMENTS: usize = 4;

/// Returns the values that say what a request does, where its path does not.
pub(super) fn list_selectors(entry: &Entry) -> Vec<&str> {
    let fields = entry.request.fields.iter().filter(|field| {
        let selects_page = field.place == Place::Query && is_one_of(&field.name, "page view r p");
        let is_sent = matches!(field.place, Place::Query | Place::Body) && field.depth == 1;
        is_sent && (is_selector(&field.name) || selects_page) && !has_digit(&field.text)
    });
    fields.map(|field| field.text.as_str()).collect()
}

/// Returns what the operations of one route share.
fn identify_route(entry: &Entry) -> String {
    let mut route = format!("{} {} ", entry.exchange.authority, entry.exchange.method);
    for (field, is_linked) in entry.request.list(Place::Path).zip(&entry.linked_segments) {
        let is_constant_id = has_digit(&field.text) && !field.text.starts_with('v');
        let constant = if is_constant_id { "#" } else { &field.text };
        route.extend(["/", if *is_linked { "*" } else { constant }]);
    }
    if let Some(graphql) = &entry.request.graphql {
        // Values that are written into the query are quoted, or have digits.
        let unquoted = graphql.document.split('"').step_by(2).flat_map(str::split_whitespace);
        route += &graphql.name;
        route.extend(unquoted.filter(|word| !has_digit(word)));
    }
    route + &list_selectors(entry).join(" ")
}

/// Returns what tells the operations of one route apart: their fields, and the constant ids that a
/// read has.
fn identify_variant(entry: &Entry) -> String {
    let mut variant = String::new();
    for (index, field) in entry.request.fields.iter().enumerate() {
        match field.place {
            Place::Path if entry.role == Role::Read && !entry.linked_segments[index] => {
                variant += &field.text;
            }
            Place::Query | Place::Body => variant += &field.pointer,
            Place::Path | Place::Header => {}
        }
    }
    variant
}

pub(super) fn merge(entries: &mut [Entry], omissions: &mut Omissions) -> Vec<Operation> {
    let mut operations: Vec<Operation> = Vec::new();
    let mut routes = BTreeMap::<String, Vec<(String, usize)>>::new();
    for (index, entry) in entries.iter_mut().enumerate().filter(|(_, own)| own.is_operation()) {
        let variants = routes.entry(identify_route(entry)).or_default();
        let variant = identify_variant(entry);
        let limit = if entry.role == Role::Read { READS_PER_ROUTE } else { WRITES_PER_ROUTE };
        entry.operation = variants.iter().find(|(own, _)| *own == variant).map(|(_, own)| *own);
        if let Some(operation) = entry.operation {
            operations[operation].entries.push(index);
        } else if variants.len() >= limit {
            omissions.add(Reason::Variant, entry);
            // A later request can still use the result of a similar write.
            entry.operation = (entry.role == Role::Write).then(|| variants[0].1);
        } else if operations.len() == OPERATIONS_MAX {
            omissions.excess += 1;
        } else {
            entry.operation = Some(operations.len());
            variants.push((variant, operations.len()));
            let ([name, path], bindings, keys) = Default::default();
            operations.push(Operation { name, path, entries: vec![index], bindings, keys });
        }
    }
    operations
}

/// Gives each operation its path, and a name that may still clash with those of a description.
pub(super) fn assign_names(entries: &[Entry], operations: &mut [Operation]) {
    let mut names: Vec<String> = Vec::new();
    for operation in operations {
        let (entry, mut words) = (&entries[operation.entries[0]], Vec::new());
        let mut ends_with_id = false;
        for (index, field) in entry.request.list(Place::Path).enumerate() {
            let binding = operation.bindings.iter().find(|binding| binding.field == index);
            let parameter = binding.filter(|_| entry.linked_segments[index]);
            operation.path += &match parameter {
                Some(binding) => format!("/{{{}}}", binding.name),
                None => format!("/{}", escape_segment(&field.text)),
            };
            if !field.text.is_empty() {
                ends_with_id = parameter.is_some();
                words.extend((!ends_with_id && field.text != "api").then_some(field.text.as_str()));
            }
        }
        words.drain(..words.len().saturating_sub(NAME_SEGMENTS));
        words.extend(ends_with_id.then_some("id"));
        words.extend(list_selectors(entry));
        let own = format!("{} {}", entry.exchange.method.to_lowercase(), words.join(" "));
        let name = entry.request.graphql.as_ref().map_or(&own, |graphql| &graphql.name);
        operation.name = to_unused(&to_name(name), &|name| names.iter().any(|own| own == name));
        names.push(operation.name.clone());
    }
}
