//! Classifies a scenario's operations.

use squall_config::programs::{Argument, Config, Declaration};

/// How many values of a `choice` are tried.
pub(crate) const CHOICES_MAX: usize = 4;

pub fn is_read(config: &Config, name: &str) -> bool {
    let (operation, compare) = (&config.operations[name], &config.compare);
    operation.reads()
        || matches!(operation.model.as_deref(), Some("read" | "contains"))
        || compare.reads.iter().chain(&compare.replicas).any(|read| read == name)
        || config.operations.values().any(|write| write.read_back.as_deref() == Some(name))
}

/// Returns true for an operation that is paired with others. It may also be a read.
pub fn is_write(config: &Config, name: &str) -> bool {
    config.operations[name].writes == Some(true) || !is_read(config, name)
}

/// Returns true if another operation uses the result of this one.
pub(crate) fn is_source(config: &Config, name: &str) -> bool {
    config.operations.values().any(|user| user.sources().any(|source| source == name))
}

/// Returns the operations that experiments may use as requests or reads.
pub(crate) fn list_usable(config: &Config) -> impl Iterator<Item = &String> {
    config.operations.keys().filter(|name| {
        !config.is_session_step(name)
            && config.operations[*name].lookup().is_none()
            && !config.compare.finally.contains(name)
            && !config.compare.ignore.iter().any(|entry| entry == *name || entry == "*")
    })
}

pub(crate) fn is_ignored_pair(config: &Config, one: &str, other: &str) -> bool {
    let fits = |pattern: &str, name| pattern == "*" || pattern == name;
    let mut pairs = config.compare.ignore.iter().filter_map(|entry| entry.split_once('+'));
    pairs.any(|(a, b)| fits(a, one) && fits(b, other) || fits(a, other) && fits(b, one))
}

/// Returns true if an operation addresses its data by a key of the workload.
pub(crate) fn has_key(operation: &Declaration) -> bool {
    operation.model.is_some() || operation.args.values().any(|argument| *argument == Argument::Key)
}

pub(crate) fn count_choices(operation: &Declaration) -> usize {
    let count = |argument: &Argument| {
        if let Argument::Choice(values) = argument { values.len() } else { 1 }
    };
    operation.args.values().map(count).max().unwrap_or(1)
}

/// Returns true if a pointer into a read selects a field of its resource, such as a version, and
/// not an item of a list.
pub(crate) fn is_read_value(pointer: &str) -> bool {
    !pointer.contains("/0") && !pointer.split('/').any(|key| key == "-")
}

/// Returns the operations whose resources `name` addresses: its sources without their ancestors.
pub(crate) fn list_targets<'a>(config: &'a Config, name: &str) -> Vec<&'a str> {
    let (operation, mut sources) = (&config.operations[name], Vec::new());
    for (source, pointer) in operation.args.values().filter_map(Argument::source) {
        let is_row = config.operations[source].lookup().is_some();
        let is_value = config.operations[source].reads() && is_read_value(pointer) && !is_row;
        if !(config.is_session_step(source) || operation.derived && is_value) {
            sources.push(source);
        }
    }
    let ancestors = config.list_setup(&sources);
    sources.retain(|source| !ancestors.iter().any(|ancestor| ancestor == source));
    sources
}
