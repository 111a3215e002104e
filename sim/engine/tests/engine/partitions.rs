//! Tests of partition shapes: which links each shape blocks, and how periodic shapes change over
//! time.

use crate::script::{assert_transcript, plan, run, run_plan};
use expect_test::expect;
use squall_engine::scenario::Document;
use squall_engine::subject::{Planner, ProtocolSubject, Subject};
use std::collections::{BTreeMap, BTreeSet};

type Connectivity = BTreeMap<String, BTreeSet<String>>;

/// Makes every node broadcast a message during a partition. Returns, for each node, the senders
/// whose messages reached it.
fn measure_connectivity(nodes: u32, partition: &str, seed: u64) -> Connectivity {
    let script = format!(
        r#"set cluster.nodes={nodes}
           * start: set t 10ms
           * timer t: all a
           fault {{ at = "1ms", partition = {partition} }}"#
    );
    let mut senders: Connectivity =
        (1..=nodes).map(|node| (format!("n{node}"), BTreeSet::new())).collect();
    for line in run_plan(plan(&script, seed)).transcript.lines() {
        if let [_, to, "gets", "a", "from", from] = line.split(' ').collect::<Vec<_>>()[..] {
            senders.get_mut(to).expect("the receiver is a known node").insert(from.to_string());
        }
    }
    senders
}

fn is_symmetric(senders: &Connectivity) -> bool {
    senders.iter().all(|(to, all)| all.iter().all(|from| senders[from].contains(to)))
}

/// Returns the connected components, smallest first.
fn connected_components(senders: &Connectivity) -> Vec<BTreeSet<String>> {
    let mut groups: Vec<BTreeSet<String>> = Vec::new();
    for node in senders.keys() {
        if groups.iter().any(|group| group.contains(node)) {
            continue;
        }
        let (mut group, mut frontier) = (BTreeSet::new(), vec![node.clone()]);
        while let Some(node) = frontier.pop() {
            frontier.extend(senders[&node].iter().filter(|other| !group.contains(*other)).cloned());
            group.insert(node);
        }
        groups.push(group);
    }
    groups.sort_by_key(BTreeSet::len);
    groups
}

fn component_sizes(senders: &Connectivity) -> Vec<usize> {
    assert!(is_symmetric(senders));
    connected_components(senders).iter().map(BTreeSet::len).collect()
}

#[test]
fn random_split_produces_all_side_sizes() {
    let sizes: BTreeSet<Vec<usize>> = (0..40)
        .map(|seed| component_sizes(&measure_connectivity(5, "\"random-split\"", seed)))
        .collect();
    assert_eq!(sizes, [vec![1, 4], vec![2, 3]].into());
}

#[test]
fn minority_shape_isolates_fewer_than_half_of_nodes() {
    let sizes: BTreeSet<Vec<usize>> = (0..40)
        .map(|seed| component_sizes(&measure_connectivity(6, "\"minority\"", seed)))
        .collect();
    assert_eq!(sizes, [vec![1, 5], vec![2, 4]].into());
    let among = "{ shape = \"minority\", among = [\"n2\", \"n3\"] }";
    for seed in 0..20 {
        let minority = connected_components(&measure_connectivity(5, among, seed)).remove(0);
        assert!(minority.iter().all(|node| node == "n2" || node == "n3"), "{minority:?}");
    }
}

#[test]
fn bridge_shape_connects_halves_through_one_node() {
    for nodes in 3..8 {
        let senders = measure_connectivity(nodes, "\"bridge\"", 3);
        assert!(is_symmetric(&senders));
        let all = nodes as usize - 1;
        let bridges = senders.values().filter(|from| from.len() == all).count();
        assert_eq!(bridges, 1, "{senders:?}");
        let half = nodes as usize / 2;
        assert!(senders.values().all(|from| [half, all - half, all].contains(&from.len())));
    }
}

#[test]
fn majorities_ring_gives_each_node_a_distinct_majority() {
    for nodes in 3..12 {
        let senders = measure_connectivity(nodes, "\"majorities-ring\"", 1);
        assert!(is_symmetric(&senders), "{senders:?}");
        let mut seen = BTreeSet::new();
        for (node, from) in &senders {
            let mut reached = from.clone();
            reached.insert(node.clone());
            assert!(reached.len() > nodes as usize / 2, "{node} of {nodes}: {reached:?}");
            assert!(seen.insert(reached), "two of {nodes} nodes reach the same set: {senders:?}");
        }
        assert!(senders.values().any(|from| from.len() + 1 < nodes as usize), "no link is blocked");
    }
}

#[test]
fn one_way_shapes_block_one_direction_of_one_node() {
    for seed in 0..10 {
        let send_blocked = measure_connectivity(4, "\"one-way-send\"", seed);
        let blocked: Vec<&String> =
            send_blocked.keys().filter(|node| send_blocked[*node].len() == 3).collect();
        assert_eq!(blocked.len(), 1, "{send_blocked:?}");
        assert!(send_blocked.values().all(|from| !from.contains(blocked[0])));
        let receive_blocked = measure_connectivity(4, "\"one-way-receive\"", seed);
        let mut counts: Vec<usize> = receive_blocked.values().map(BTreeSet::len).collect();
        counts.sort();
        assert_eq!(counts, [0, 3, 3, 3]);
    }
}

#[test]
fn random_graph_blocks_given_fraction_and_stays_connected() {
    let links = |senders: &Connectivity| senders.values().map(BTreeSet::len).sum::<usize>() / 2;
    let total = 40 * 39 / 2;
    let graph = |more: &str, seed| {
        let senders =
            measure_connectivity(40, &format!("{{ shape = \"random-graph\"{more} }}"), seed);
        assert!(is_symmetric(&senders), "links must be blocked in both directions");
        senders
    };
    for seed in 0..5 {
        let half = graph("", seed);
        assert_eq!(connected_components(&half).len(), 1);
        let kept = links(&half);
        // The expected count is the 39 links of a spanning tree plus half of the other links. The
        // tolerance of 70 is five standard deviations.
        assert!(kept.abs_diff(39 + (total - 39) / 2) < 70, "{kept} of {total}");
        let most = graph(", share = \"95%\"", seed);
        assert_eq!(connected_components(&most).len(), 1);
        assert!(links(&most) < total / 8);
        assert_eq!(links(&graph(", share = \"100%\"", seed)), 39, "only the spanning tree remains");
        let disconnected = graph(", share = \"100%\", connected = false", seed);
        assert_eq!(connected_components(&disconnected).len(), 40);
    }
}

#[test]
fn zone_partition_includes_clients_in_zone() {
    let cut = |partition: &str| {
        let script = format!(
            r#"set cluster.zones=["a","b"]
               set cluster.clients=2
               fault {{ name = "cut", at = "1ms", partition = {partition} }}"#
        );
        let transcript = run(&script).transcript;
        transcript.lines().find(|line| line.contains("+ partition")).map(String::from)
    };
    let b = Some("1 + partition n2, c2 | n1, n3 (\"cut\")".to_string());
    assert_eq!(cut("{ isolate = \"b\" }"), b);
    assert_eq!(cut("{ groups = [[\"b\"], [\"others\"]] }"), b);
    let random_zone = cut("\"zone\"");
    let a = Some("1 + partition n1, n3, c1 | n2 (\"cut\")".to_string());
    assert!(random_zone == a || random_zone == b, "{random_zone:?}");
}

#[test]
fn zone_name_as_fault_target_selects_its_nodes() {
    assert_transcript(
        r#"set cluster.zones={ east = ["n1", "n3"], west = ["n2"] }
           fault { name = "hang", at = "1ms", for = "1ms", nodes = "east", pause = {} }"#,
        expect![[r#"
            1 + pause n1, n3 ("hang")
            1 n1 is paused
            1 n3 is paused
            2 - pause ends: n1, n3 ("hang")
            2 n1 goes on
            2 n3 goes on
        "#]],
    );
}

#[test]
fn node_in_several_groups_of_a_plan_reaches_each_group() {
    let script = r#"set cluster.nodes=4
        * start: all a
        fault { name = "cut", at = "0s", partition = { groups = [["n1"], ["n2"]] } }"#;
    let mut plan = crate::script::plan(script, 1);
    let groups = [["n1", "n2"], ["n2", "n3"], ["n3", "n4"]].map(|it| it.map(String::from).to_vec());
    plan.faults[0].partition.as_mut().expect("a partition").groups = groups.to_vec();
    assert_eq!(ProtocolSubject::<crate::script::Script>::new().check("plan", &plan), Ok(()));
    let run = crate::script::run_plan(plan);
    assert_eq!(run.outcome.oversights, []);
    expect![[r#"
            0 + partition n1, n2 | n2, n3 | n3, n4 ("cut")
            0 n1 a from n1 to n3 lost: cut off
            0 n1 a from n1 to n4 lost: cut off
            0 n2 a from n2 to n4 lost: cut off
            0 n3 a from n3 to n1 lost: cut off
            0 n4 a from n4 to n1 lost: cut off
            0 n4 a from n4 to n2 lost: cut off
            1 n2 gets a from n1
            1 n1 gets a from n2
            1 n3 gets a from n2
            1 n2 gets a from n3
            1 n4 gets a from n3
            1 n3 gets a from n4
        "#]]
    .assert_eq(&run.transcript);
}

fn validate_groups(partition: &str) -> String {
    let text = format!(
        "[cluster]\nnodes = 4\nclients = 1\nzones = {{ a = ['n1', 'n2'], b = ['n3', 'n4'] }}
         [[faults]]\nat = '1ms'\npartition = {{ {partition} }}"
    );
    let document = Document::parse_in_test("s.toml", &text, "script").expect("valid TOML");
    let planner =
        Planner::new(const { &ProtocolSubject::<crate::script::Script>::new() }, document);
    planner.err().map_or("fine".to_string(), |error| error.message)
}

#[test]
fn overlapping_groups_are_rejected_in_a_scenario() {
    for (partition, want) in [
        ("groups = [['n1', 'n2'], ['n2', 'n3']]", "`n2` is in groups 1 and 2"),
        ("groups = [['n1'], ['n2'], ['n1', 'others']]", "`n1` is in groups 1 and 3"),
        ("one_way = [['n1', 'n2'], ['n2']]", "`n2` is in groups 1 and 2"),
        ("groups = [['n3'], ['all']]", "`n3` is in groups 1 and 2"),
        ("groups = [['a'], ['n2', 'n3']]", "`n2` is in groups 1 and 2"),
        ("groups = [['a'], ['a', 'n3']]", "`n1` is in groups 1 and 2"),
        ("groups = [['n1', 'c1'], ['n2', 'c1']]", "`c1` is in groups 1 and 2"),
        ("groups = [['leader'], ['leader', 'n2']]", "`leader` is in groups 1 and 2"),
        ("groups = [['a', 'n1'], ['others']]", "fine"),
        ("groups = [['n1', 'b'], ['n2', 'b']]", "fine"),
        ("groups = [['leader'], ['n2']]", "fine"),
    ] {
        assert_eq!(validate_groups(partition).split(';').next(), Some(want), "{partition}");
    }
}

#[test]
fn overlap_that_only_the_run_reveals_gets_a_warning() {
    let warnings = |groups: &str| {
        let fault = format!("fault {{ at = '1ms', partition = {{ groups = {groups} }} }}");
        let run = crate::script::run(&format!("n2 start: role leader 1\n{fault}"));
        run.outcome.oversights.into_iter().map(|it| it.sentence).collect::<String>()
    };
    let want = "several groups of a partition select n2, so it reaches all of them";
    assert!(warnings("[['leader'], ['n2', 'n3']]").starts_with(want));
    assert!(warnings("[['n2'], ['random 3']]").starts_with(want));
    assert_eq!(warnings("[['leader'], ['n1', 'n3']]"), "");
    assert_eq!(warnings("[['leader'], ['others']]"), "");
}

#[test]
fn periodic_partition_alternates_with_healed_network() {
    assert_transcript(
        r#"n1 start: set t 5ms
           n1 timer t: send n2 a; set t 10ms
           set scenario.duration=40ms
           fault { name = "cut", at = "1ms", for = "30ms",
           + partition = { isolate = "n2", period = "10ms" } }"#,
        expect![[r#"
            1 + partition n2 | n1, n3 ("cut")
            5 n1 timer "t"
            5 n1 a from n1 to n2 lost: cut off
            11 ~ partition turns: whole ("cut")
            15 n1 timer "t"
            16 n2 gets a from n1
            21 ~ partition turns: n2 | n1, n3 ("cut")
            25 n1 timer "t"
            25 n1 a from n1 to n2 lost: cut off
            31 - partition ends: n2 | n1, n3 ("cut")
            35 n1 timer "t"
            36 n2 gets a from n1
        "#]],
    );
}

/// Returns the transcript of five idle nodes under a 100 ms partition.
fn partition_transcript(partition: &str) -> String {
    let script = format!(
        r#"set cluster.nodes=5
           fault {{ name = "cut", at = "1ms", for = "100ms", partition = {partition} }}"#
    );
    run(&script).transcript
}

#[test]
fn rolling_partition_isolates_nodes_in_turn() {
    expect![[r#"
        1 + partition n5 | n1, n2, n3, n4 ("cut")
        16 ~ partition turns: n4 | n1, n2, n3, n5 ("cut")
        31 ~ partition turns: n2 | n1, n3, n4, n5 ("cut")
        46 ~ partition turns: n3 | n1, n2, n4, n5 ("cut")
        61 ~ partition turns: n1 | n2, n3, n4, n5 ("cut")
        76 ~ partition turns: n5 | n1, n2, n3, n4 ("cut")
        91 ~ partition turns: n4 | n1, n2, n3, n5 ("cut")
        101 - partition ends: n5 | n1, n2, n3, n4 ("cut")
    "#]]
    .assert_eq(&partition_transcript("{ shape = \"rolling\", period = \"15ms\" }"));
}

#[test]
fn swizzle_partition_isolates_and_reconnects_nodes_in_different_orders() {
    let all = "[\"n1\", \"n2\", \"n3\", \"n4\"]";
    let swizzle = format!("{{ shape = \"swizzle\", period = \"10ms\", among = {all} }}");
    expect![[r#"
        1 + partition n4 | n1, n2, n3, n5 ("cut")
        11 ~ partition turns: n1, n4 | n2, n3, n5 ("cut")
        21 ~ partition turns: n1, n2, n4 | n3, n5 ("cut")
        31 ~ partition turns: n1, n2, n3, n4 | n5 ("cut")
        41 ~ partition turns: n2, n3, n4 | n1, n5 ("cut")
        51 ~ partition turns: n3, n4 | n1, n2, n5 ("cut")
        61 ~ partition turns: n4 | n1, n2, n3, n5 ("cut")
        71 ~ partition turns: whole ("cut")
        81 ~ partition turns: n1 | n2, n3, n4, n5 ("cut")
        91 ~ partition turns: n1, n2 | n3, n4, n5 ("cut")
        101 - partition ends: n4 | n1, n2, n3, n5 ("cut")
    "#]]
    .assert_eq(&partition_transcript(&swizzle));
}

#[test]
fn flapping_partition_always_isolates_same_node() {
    expect![[r#"
        1 + partition n4 | n1, n2, n3, n5 ("cut")
        39.983 ~ partition turns: whole ("cut")
        75.617 ~ partition turns: n4 | n1, n2, n3, n5 ("cut")
        101 - partition ends: n4 | n1, n2, n3, n5 ("cut")
    "#]]
    .assert_eq(&partition_transcript("{ shape = \"flapping\", period = \"20ms..40ms\" }"));
}

#[test]
fn rolling_partition_ends_with_fault_phase() {
    assert_transcript(
        r#"set scenario.calm=900ms
           n1 start: set t 150ms
           n1 timer t: all a
           fault { name = "cut", at = "1ms", partition = { shape = "rolling", period = "60ms" } }"#,
        expect![[r#"
            1 + partition n3 | n1, n2 ("cut")
            61 ~ partition turns: n2 | n1, n3 ("cut")
            100 calm
            100 - partition ends: n3 | n1, n2 ("cut")
            150 n1 timer "t"
            151 n2 gets a from n1
            151 n3 gets a from n1
        "#]],
    );
}
