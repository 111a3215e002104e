//! Checks that the labels of a diagram's lanes tell all participants apart.

use proptest::collection::btree_set;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use squall_replay::abbreviate_names;
use std::collections::BTreeSet;

fn labels(names: &str, width: usize) -> String {
    abbreviate_names(&names.split(' ').collect::<Vec<_>>(), width).join(" ")
}

#[test]
fn similar_kinds_keep_the_letter_in_which_they_differ() {
    let kafka = "c1 c2 controller1 broker1 broker2 producer1 consumer1";
    assert_eq!(labels(kafka, 2), "c1 c2 ct1 br1 br2 pr1 cs1");
    assert_eq!(labels(kafka, 4), "c1 c2 cot1 bro1 bro2 pro1 cos1");
    assert_eq!(labels("web1 webapp1 service-a1 service-b1", 2), "we1 wa1 sa1 sb1");
    assert_eq!(labels("backend*8 balancer*1", 4), "bc*8 bl*1");
}

#[test]
fn labels_widen_only_if_they_must() {
    assert_eq!(labels("c1 n1 n9 n10", 2), "c1 n1 n9 10");
    assert_eq!(labels("c10 n10", 2), "c10 n10");
    assert_eq!(labels("c1 n1 n100", 2), "c1 n1 100");
    assert_eq!(labels("c1 broker1 store1", 2), "c1 b1 s1");
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn different_names_get_different_labels(
        names in btree_set("[abé][ab1é-]{0,5}\\*?[012]{0,3}", 0..12),
        width in 0..8_usize,
    ) {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let labels = abbreviate_names(&names, width);
        prop_assert_eq!(labels.iter().collect::<BTreeSet<_>>().len(), names.len());
        for (name, label) in names.iter().zip(&labels) {
            prop_assert!((1..=name.chars().count()).contains(&label.chars().count()));
        }
    }
}
