//! Tests of `network.in_flight`: what a new partition does to messages that were already sent.

use crate::script::{plan, run, run_over_streams};
use expect_test::expect;

const CUT_AFTER_SEND: &str = r#"set network.latency=10ms
    n1 start: send n2 a; send n3 b
    n2 start: send n1 c
    fault { name = "cut", at = "2ms", for = "1ms", partition = { one_way = [["n1"], ["n2"]] } }"#;

#[test]
fn messages_in_flight_cross_a_new_partition_by_default() {
    expect![[r#"
        2 + partition n1 -x-> n2 ("cut")
        3 - partition ends: n1 -x-> n2 ("cut")
        10 n2 gets a from n1
        10 n3 gets b from n1
        10 n1 gets c from n2
    "#]]
    .assert_eq(&run(CUT_AFTER_SEND).transcript);
}

#[test]
fn drop_loses_only_messages_on_blocked_links() {
    let script = format!("set network.in_flight=drop\n{CUT_AFTER_SEND}");
    expect![[r#"
        2 + partition n1 -x-> n2 ("cut")
        2 n1 a from n1 to n2 lost: cut off
        3 - partition ends: n1 -x-> n2 ("cut")
        10 n3 gets b from n1
        10 n1 gets c from n2
    "#]]
    .assert_eq(&run(&script).transcript);
}

#[test]
fn dropped_segment_is_retransmitted() {
    let script = format!("set network.in_flight=drop\n{CUT_AFTER_SEND}");
    expect![[r#"
        2 + partition n1 -x-> n2 ("cut")
        3 - partition ends: n1 -x-> n2 ("cut")
        10 n3 session with n1 is up
        10 n1 session with n2 is up
        10 n3 gets b from n1
        10 n1 gets c from n2
        20 n1 session with n3 is up
        20 n2 session with n1 is up
        200 n1 sends 1 to n2 again
        210 n2 gets a from n1
    "#]]
    .assert_eq(&run_over_streams(plan(&script, 1)).transcript);
}
