//! Proposes other values for a field that a service has rejected.

use super::fields::{Scalar, constant};
use super::names::simplify;
use super::rejection::Rejection;
use super::vocabulary::FORMS;
use serde_json::{Value, json};
use squall_config::api::ScalarKind;
use squall_config::programs::Argument;

/// How many values come from each of an enum, and the words and the numbers of a response.
const VALUES_MAX: usize = 4;
/// The length of `{letters}` in a text.
const LETTERS: i64 = 7;
const LENGTH_MAX: i64 = 200;

/// The forms that are tried without a hint.
const COMMON_FORMS: [&str; 4] = ["{letters}", "{number}", "{uuid}", ""];

fn to_argument(form: &str) -> Argument {
    let is_pattern = ["{letters}", "{number}", "{uuid}"].iter().any(|own| form.contains(own));
    if is_pattern { Argument::Text(form.to_string()) } else { constant(form) }
}

/// Returns the values that the description gives.
pub(super) fn list_described(scalar: Scalar<'_>) -> Vec<Argument> {
    let listed = scalar.alternatives.iter().take(VALUES_MAX).chain(scalar.example);
    let mut values = Vec::from_iter(listed.cloned().map(constant));
    values.insert(0, scalar.generated.clone());
    values
}

/// Returns values of the type that a response names, in case the description has the wrong one.
fn list_other_types(rejection: &Rejection<'_>) -> Vec<Argument> {
    let types: [(&[&str], Value); 4] = [
        (&["int", "int32", "int64", "uint", "uint64", "integer", "number", "float64"], json!(1)),
        (&["bool", "boolean"], json!(true)),
        (&["array", "list", "sequence"], json!([])),
        (&["object", "map", "dictionary"], json!({})),
    ];
    let is_named = |(words, _): &(&[&str], Value)| words.iter().any(|own| rejection.has_word(own));
    types.into_iter().filter(is_named).map(|(_, value)| constant(value)).collect()
}

/// Returns the values that a response or a field's name suggests.
pub(super) fn list_suggested(
    name: &str,
    scalar: Scalar<'_>,
    rejection: &Rejection<'_>,
) -> Vec<Argument> {
    let numbers = rejection.list_numbers().into_iter().take(VALUES_MAX / 2);
    if matches!(scalar.kind, ScalarKind::File | ScalarKind::FieldMask) {
        return Vec::new();
    } else if scalar.is_flag() {
        return vec![constant(false)];
    } else if scalar.is_number() {
        let near = numbers.flat_map(|number| [number, number.saturating_add(1)]);
        let mut values = Vec::from_iter(near.chain([0, 100]).map(constant));
        values.extend([Argument::Unique, Argument::Text("{number}".to_string())]);
        return values;
    }
    let mut values = Vec::from_iter(rejection.list_formats("squall").into_iter().map(constant));
    values.extend(rejection.list_formats("{letters}").into_iter().map(Argument::Text));
    let offered =
        Vec::from_iter(rejection.list_values().into_iter().take(VALUES_MAX).map(constant));
    let (likely, others) = offered.split_at(offered.len().min(1));
    values.extend_from_slice(likely);
    let name = simplify(name);
    for (hints, forms) in FORMS {
        if hints.iter().any(|hint| name.ends_with(hint) || rejection.has_word(hint)) {
            values.extend(forms.iter().map(|form| to_argument(form)));
        }
    }
    for length in numbers.filter(|length| (1..LENGTH_MAX).contains(length)) {
        let padding = if length < LETTERS { length } else { length - LETTERS };
        let end = if length < LETTERS { "" } else { "{letters}" };
        values.push(to_argument(&format!("{}{end}", "a".repeat(padding as usize))));
    }
    values.extend(list_other_types(rejection));
    values.extend_from_slice(others);
    values
}

/// Returns the values that are tried for a text when nothing suggests one.
pub(super) fn list_common(scalar: Scalar<'_>) -> Vec<Argument> {
    let is_text = matches!(scalar.generated, Argument::Text(_)) && scalar.kind != ScalarKind::File;
    COMMON_FORMS.into_iter().filter(|_| is_text).map(to_argument).collect()
}
