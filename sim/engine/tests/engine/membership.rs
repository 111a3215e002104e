//! Tests of spare nodes that join the cluster, and of membership changes requested by the operator.

use crate::script::{assert_transcript, plan, run};
use expect_test::expect;

#[test]
fn spare_node_is_down_until_it_joins() {
    assert_transcript(
        r#"set cluster.spares=2
           n1 start: note peers; set t 5ms
           n1 timer t: all a; send n4 b; set t 30ms
           n4 start: note peers; send n1 hello
           fault { name = "help", at = "20ms", nodes = "spare", join = {} }
           fault { name = "more", after = "help", delay = "1ms", nodes = "n5", join = {} }
           fault { name = "most", at = "30ms", nodes = "spare", join = {} }
           set scenario.duration=50ms"#,
        expect![[r#"
            0 n1 starts peers [n2, n3] founder true
            5 n1 timer "t"
            6 n2 gets a from n1
            6 n3 gets a from n1
            6 n4 b from n1 to n4 lost: recipient is down
            20 + join n4 ("help")
            20 n4 starts peers [n1, n2, n3] founder false
            20 - join ends: n4 ("help")
            21 n1 gets hello from n4
            21 + join n5 ("more")
            21 - join ends: n5 ("more")
            30 / join skipped: no spare is left ("most")
            35 n1 timer "t"
            36 n2 gets a from n1
            36 n3 gets a from n1
            36 n4 gets b from n1
        "#]],
    );
}

#[test]
fn faults_do_not_target_spare_nodes_before_they_join() {
    let script = |join_at: &str| {
        format!(
            "set cluster.spares=1
             fault {{ name = \"join\", at = \"{join_at}\", nodes = \"n4\", join = {{}} }}
             fault {{ name = \"all\", at = \"10ms\", for = \"1ms\", nodes = \"all\", pause = {{}} }}
             fault {{ name = \"four\", at = \"20ms\", for = \"1ms\", nodes = \"random 4\",
             + pause = {{}} }}
             fault {{ name = \"die\", at = \"30ms\", nodes = \"n4\",
             + crash = {{ down = \"1ms\" }} }}"
        )
    };
    let transcript_contains =
        |join_at: &str, line: &str| run(&script(join_at)).transcript.contains(line);
    for (join_at, has_joined) in [("5ms", true), ("40ms", false)] {
        assert_eq!(
            transcript_contains(join_at, "+ pause n1, n2, n3, n4 (\"all\")"),
            has_joined,
            "{join_at}"
        );
        assert_eq!(
            transcript_contains(join_at, "+ pause n1, n2, n3, n4 (\"four\")"),
            has_joined,
            "{join_at}"
        );
        assert_eq!(transcript_contains(join_at, "31 n4 restarts"), has_joined, "{join_at}");
    }
}

#[test]
fn operator_boots_new_node_and_follows_redirect() {
    assert_transcript(
        r#"set cluster.spares=1
           n1 change: elsewhere n2
           n2 change: work 2ms; done
           n4 start: note peers
           fault { name = "grow", at = "10ms", membership = { add = "spare" } }
           fault { name = "then", after = "grow", for = "1ms", nodes = "n1", pause = {} }
           fault { name = "again", at = "30ms", membership = { add = "spare" } }"#,
        expect![[r#"
            10 + membership n4: add ("grow")
            10 operator asks n1 to add n4
            10 n4 starts peers [n1, n2, n3] founder false
            11 n1 gets Add(n4) from c1
            12 c1 gets Ask(n2) from n1
            12 operator asks n2 to add n4
            13 n2 gets Add(n4) from c1
            15 n2 sends Done to operator
            16 c1 gets Done(Add(n4)) from n2
            16 - membership ends: n4 ("grow")
            16 + pause n1 ("then")
            16 n1 is paused
            17 - pause ends: n1 ("then")
            17 n1 goes on
            30 / membership skipped: no spare is left ("again")
        "#]],
    );
}

#[test]
fn operator_retries_other_nodes_until_fault_ends() {
    assert_transcript(
        r#"set cluster.nodes=2
           n1 change: refused
           fault { name = "shrink", at = "10ms", for = "50ms",
           + membership = { remove = "n1", retry = "20ms" } }
           fault { name = "cut", at = "0s", for = "40ms", partition = "halves" }"#,
        expect![[r#"
            0 + partition n1 | n2 ("cut")
            10 + membership n1: remove ("shrink")
            10 operator asks n1 to remove n1
            11 n1 gets Remove(n1) from c1
            12 c1 gets Refused(Remove(n1)) from n1
            30 operator asks n2 to remove n1
            31 n2 gets Remove(n1) from c1
            40 - partition ends: n1 | n2 ("cut")
            50 operator asks n1 to remove n1
            51 n1 gets Remove(n1) from c1
            52 c1 gets Refused(Remove(n1)) from n1
            60 - membership ends: n1 ("shrink")
        "#]],
    );
}

#[test]
fn membership_changes_are_requested_sequentially() {
    assert_transcript(
        r#"set cluster.spares=2
           * change: work 3ms; done
           fault { name = "grow", at = "10ms", membership = { add = ["n4", "n5"] } }
           fault { name = "shrink", at = "11ms",
           + membership = { remove = "random 1", stop = true } }"#,
        expect![[r#"
            10 + membership n4, n5: add ("grow")
            10 operator asks n1 to add n4
            11 + membership n3: remove ("shrink")
            11 n1 gets Add(n4) from c1
            14 n1 sends Done to operator
            15 c1 gets Done(Add(n4)) from n1
            15 operator asks n1 to add n5
            16 n1 gets Add(n5) from c1
            19 n1 sends Done to operator
            20 c1 gets Done(Add(n5)) from n1
            20 - membership ends: n4, n5 ("grow")
            20 operator asks n1 to remove n3
            21 n1 gets Remove(n3) from c1
            24 n1 sends Done to operator
            25 c1 gets Done(Remove(n3)) from n1
            25 n3 crashes
            25 - membership ends: n3 ("shrink")
        "#]],
    );
}

#[test]
fn removed_node_rejoins_with_its_old_disk() {
    assert_transcript(
        r#"set cluster.nodes=2
           * change: done
           n2 start: append f old
           n2 restart: note read f; note peers
           fault { name = "die", at = "5ms", nodes = "n2", crash = { down = "100ms" } }
           fault { name = "shrink", at = "10ms", membership = { remove = "n2", stop = true } }
           fault { name = "grow", at = "200ms", membership = { add = "spare" } }"#,
        expect![[r#"
            5 + crash n2 ("die")
            5 n2 crashes
            10 + membership n2: remove ("shrink")
            10 operator asks n1 to remove n2
            11 n1 gets Remove(n2) from c1
            12 c1 gets Done(Remove(n2)) from n1
            12 - membership ends: n2 ("shrink")
            105 - crash ends: n2 ("die")
            200 + membership n2: add ("grow")
            200 operator asks n1 to add n2
            200 n2 restarts none · peers [n1] founder false
            201 n1 gets Add(n2) from c1
            202 c1 gets Done(Add(n2)) from n1
            202 - membership ends: n2 ("grow")
        "#]],
    );
}

#[test]
fn cluster_size_stays_within_bounds() {
    assert_transcript(
        r#"set cluster.spares=1
           * change: done
           fault { name = "a", at = "10ms", membership = { remove = "n3", least = 2 } }
           fault { name = "b", at = "10ms", membership = { remove = "random 1", least = 2 } }
           fault { name = "c", at = "20ms", membership = { add = "n3", most = 3 } }
           fault { name = "d", at = "20ms", membership = { add = "spare", most = 3 } }"#,
        expect![[r#"
            10 + membership n3: remove ("a")
            10 operator asks n1 to remove n3
            10 / membership skipped: the cluster is at its minimum or maximum size ("b")
            11 n1 gets Remove(n3) from c1
            12 c1 gets Done(Remove(n3)) from n1
            12 - membership ends: n3 ("a")
            20 + membership n3: add ("c")
            20 operator asks n1 to add n3
            20 / membership skipped: the cluster is at its minimum or maximum size ("d")
            21 n1 gets Add(n3) from c1
            22 c1 gets Done(Add(n3)) from n1
            22 - membership ends: n3 ("c")
        "#]],
    );
}

#[test]
fn pending_membership_changes_are_cancelled_when_fault_phase_ends() {
    assert_transcript(
        r#"set scenario.calm=900ms
           fault { name = "grow", at = "95ms", membership = { remove = "random 1" } }
           fault { name = "more", at = "96ms", membership = { remove = "n1" } }"#,
        expect![[r#"
            95 + membership n1: remove ("grow")
            95 operator asks n1 to remove n1
            96 + membership n1: remove ("more")
            96 n1 gets Remove(n1) from c1
            100 calm
            100 - membership ends: n1 ("grow")
            100 - membership ends: n1 ("more")
        "#]],
    );
}

#[test]
fn chaos_generates_both_additions_and_removals() {
    let script = "set cluster.spares=2\nset scenario.calm=200ms
        set chaos.membership={ every = \"50ms\", for = \"10ms..90ms\", stop = true }
        * change: done";
    let mut counts = [0; 2];
    for seed in 0..10 {
        let plan = plan(script, seed);
        for fault in &plan.faults {
            let change = fault.membership.as_ref().expect("only membership chaos is enabled");
            counts[usize::from(change.add.is_some())] += 1;
        }
        let result = crate::script::run_plan(plan);
        assert!(result.transcript.contains("operator asks"), "{}", result.transcript);
    }
    assert!(counts[0] > 40 && counts[1] > 40, "{counts:?}");
}
