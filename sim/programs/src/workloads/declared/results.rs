//! Reduces a large result to the parts that checks and later calls need.

use super::DeclaredWorkload;
use crate::config::{Argument, follow_pointer, select_result};
use crate::preview;
use serde_json::{Value, json};
use squall::engine::digest::FixedHasher;
use std::hash::Hasher;

/// A result whose JSON has at most this many bytes is kept whole.
const WHOLE_SIZE_MAX: usize = 200;
/// The key of a reduced result that has the start of the original and its hash.
const SUMMARY_KEY: &str = "…";

impl DeclaredWorkload {
    /// Reduces a result of the operation `name`. The pointers of arguments select the same values
    /// as before, and results that differed still differ. Returns the original as JSON, if a final
    /// check needs that.
    pub(super) fn reduce(&self, name: &str, value: &mut Value) -> Option<String> {
        let text = value.to_string();
        if text.len() <= WHOLE_SIZE_MAX || !self.rules.compares_recovery || self.is_scripted.get() {
            return None;
        }
        let mut hasher = FixedHasher::new();
        hasher.write(text.as_bytes());
        let mut reduced = json!({ SUMMARY_KEY: [preview::shorten(&text), hasher.finish()] });
        let arguments = self.declarations.values().flat_map(|it| it.args.values());
        let used = arguments.filter_map(Argument::source).filter(|it| it.0 == name).map(|it| it.1);
        let writers = self.declarations.values().filter(|it| it.read_back.as_deref() == Some(name));
        let expected = writers.flat_map(|writer| {
            let is_unordered = writer.derived;
            let pointers = writer.expect.keys().map(String::as_str);
            pointers.map(move |pointer| (pointer, is_unordered))
        });
        let expected = expected.map(|(pointer, is_unordered)| match find_list(value, pointer) {
            Some(list) if is_unordered => list,
            _ => pointer,
        });
        for pointer in used.chain(expected) {
            let pointer = find_url(value, pointer).unwrap_or(pointer);
            let Some(part) = follow_pointer(value, pointer) else { continue };
            if let Some(slot) = reduced.pointer_mut(pointer) {
                slot.clone_from(part);
                continue;
            }
            // A pointer does not distinguish an index from a key, so lists become objects.
            let keys =
                pointer.split('/').skip(1).map(|it| it.replace("~1", "/").replace("~0", "~"));
            keys.fold(&mut reduced, |parent, key| &mut parent[key]).clone_from(part);
        }
        *value = reduced;
        self.keeps_history.then_some(text)
    }
}

/// Returns the start of `pointer` that leads to a URL, if its last key selects a part of that.
fn find_url<'p>(value: &Value, pointer: &'p str) -> Option<&'p str> {
    let (parent, _) = pointer.rsplit_once('/')?;
    let is_text = follow_pointer(value, parent)?.is_string();
    (is_text && select_result(pointer, value, None, &|_| None).is_some()).then_some(parent)
}

/// Returns the start of `pointer` that leads to a list, if it passes through one.
fn find_list<'p>(value: &Value, pointer: &'p str) -> Option<&'p str> {
    let mut parents = pointer.match_indices('/').map(|(end, _)| &pointer[..end]);
    parents.find(|parent| value.pointer(parent).is_some_and(Value::is_array))
}

/// Returns the start of a result, which may have been reduced.
pub(super) fn describe(value: &Value) -> String {
    value[SUMMARY_KEY][0]
        .as_str()
        .map_or_else(|| preview::shorten(&value.to_string()), String::from)
}
