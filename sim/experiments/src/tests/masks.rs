//! Tests the masks and the comparison of states.

use crate::compare::differences::compare;
use crate::compare::masks::Relation;
use crate::data::{Key, State};
use crate::{Class, Masks, Reply};

fn state(body: &str) -> State {
    let reply = Reply { class: Class::Succeeded, body: body.parse().unwrap(), ..Reply::default() };
    State::from([(Key { operation: "list".into(), ..Key::default() }, reply)])
}

fn learn(relation: Relation, one: &str, other: &str) -> Masks {
    let mut masks = Masks::default();
    masks.learn(relation, &state(one), &state(other));
    masks
}

fn fields(masks: &Masks, actual: &str, expected: &str) -> String {
    let differences = compare(masks, &state(actual), &state(expected));
    Vec::from_iter(differences.into_iter().map(|it| it.field)).join(" ")
}

#[test]
fn lists_are_multisets() {
    let masks = Masks::default();
    assert_eq!(fields(&masks, "[1, [2, 3]]", "[[3, 2], 1]"), "");
    assert_eq!(fields(&masks, "[1, 1, 2]", "[1, 2, 2]"), "list/*");
    assert_eq!(fields(&masks, "[1, 1]", "[1]"), "list");
}

#[test]
fn masks_keep_the_values_that_never_differed() {
    let masks = learn(Relation::Repetition, "[0, 17]", "[0, 18]");
    assert_eq!(fields(&masks, "[0, 19]", "[0, 17]"), "");
    assert_eq!(fields(&masks, "[20, 19]", "[0, 17]"), "list/*");
    assert_eq!(fields(&masks, "[0, null]", "[0, 17]"), "list/*");
}

#[test]
fn objects_with_varying_keys_are_compared_by_their_values() {
    let masks = learn(Relation::Repetition, r#"{"a": 3}"#, r#"{"b": 3}"#);
    assert_eq!(fields(&masks, r#"{"c": 3}"#, r#"{"a": 3}"#), "");
    assert_eq!(fields(&masks, r#"{"c": 2}"#, r#"{"a": 3}"#), "list/*");
}

#[test]
fn new_data_masks_ids_but_not_totals_arguments_or_duplicates() {
    let masks = learn(
        Relation::Extension(["k0".into(), "k1".into()].into()),
        r#"{"ids": [1], "names": ["k0"], "total": 1}"#,
        r#"{"ids": [1, 2], "names": ["k0", "k1"], "total": 2}"#,
    );
    assert_eq!(masks.list(), ["list/ids/*"]);
    assert_eq!(fields(&masks, r#"{"ids": [2, 4]}"#, r#"{"ids": [1, 2]}"#), "");
    assert_eq!(fields(&masks, r#"{"ids": [1, 1]}"#, r#"{"ids": [1, 2]}"#), "list/ids/*");
}

#[test]
fn data_that_a_replica_lacks_is_never_masked() {
    let (one, other) = (r#"{"member": 1, "items": [1]}"#, r#"{"member": 2, "items": []}"#);
    assert_eq!(fields(&learn(Relation::Replica, one, other), one, other), "list/items");
}

#[test]
fn ignored_fields_may_be_missing() {
    let masks = Masks::new(&["*/*/views".to_string()]);
    assert_eq!(fields(&masks, r#"[{"views": 1, "viewsToday": 1}]"#, "[{}]"), "list/*/viewsToday");
}
