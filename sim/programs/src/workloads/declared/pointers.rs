//! Notices JSON pointers that match no successful response, which are mistakes in the scenario.

use super::DeclaredWorkload;
use crate::config::{follow_pointer, select_result};
use crate::preview;
use serde_json::Value;
use squall::sorted::VecMap;

/// For each setting with a pointer, the error message, or `None` once a response has matched.
pub(super) type Matches = VecMap<String, Option<String>>;

impl DeclaredWorkload {
    /// Records which pointers match a successful response to the operation `name`. `body` is the
    /// response as JSON, and `result` is what the operation's own pointer selects from it.
    pub(super) fn match_pointers(&self, name: &str, body: &Value, result: Option<&Value>) {
        let mut matches = self.pointers.borrow_mut();
        let mut record = |key: String, pointer: &str, value: &Value, is_match: bool| {
            if is_match {
                matches.insert(key, None);
            } else if !may_match_with_more_data(value, pointer) {
                matches.entry(key).or_insert_with(|| {
                    let example = preview::shorten(&value.to_string());
                    Some(format!("no response to `{name}` has `{pointer}`; one is {example}"))
                });
            }
        };
        // An empty list says nothing about the part of a pointer that follows its `*`.
        let is_empty = result.and_then(Value::as_array).is_some_and(Vec::is_empty);
        if let Some(pointer) = &self.declarations[name].result
            && !(is_empty && pointer.contains("/*/"))
        {
            record(format!("config.operations.{name}.result"), pointer, body, result.is_some());
        }
        let Some(result) = result else { return };
        for (user, declaration) in self.declarations.iter().filter(|it| !it.1.derived) {
            for (argument, source) in &declaration.args {
                if let Some((_, pointer)) =
                    source.source().filter(|it| it.0 == name && !it.1.starts_with("/{"))
                {
                    let key = format!("config.operations.{user}.args.{argument}");
                    let is_match = follow_pointer(result, pointer).is_some()
                        || select_result(pointer, result, None, &|_| None).is_some();
                    record(key, pointer, result, is_match);
                }
            }
        }
    }

    /// Records whether the captures of the operation `name` match a successful response.
    pub(super) fn match_captures(&self, name: &str, problem: Option<&String>, body: &[u8]) {
        let problem = problem.map(|it| format!("{it}; one body is `{}`", preview::describe(body)));
        let (mut matches, key) = (self.pointers.borrow_mut(), format!("config.operations.{name}"));
        if problem.is_none() || !matches.contains_key(&key) {
            matches.insert(key, problem);
        }
    }

    /// Returns each setting whose pointer has matched no response, with its error message.
    pub(crate) fn unmatched_pointers(&self) -> Vec<(String, String)> {
        let matches = self.pointers.borrow();
        matches.iter().filter_map(|(key, error)| Some((key.clone(), error.clone()?))).collect()
    }
}

/// Returns true if `pointer` fails only because it leads through a null, or past the end of a list.
fn may_match_with_more_data(value: &Value, mut pointer: &str) -> bool {
    while let Some((parent, key)) = pointer.rsplit_once('/') {
        if let Some(found) = value.pointer(parent) {
            return found.is_null()
                || found.is_array() && (key == "-" || key.parse::<usize>().is_ok());
        }
        pointer = parent;
    }
    false
}
