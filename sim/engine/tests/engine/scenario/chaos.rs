//! Tests of the fault schedules that `[chaos]` generates.

use super::{MINIMAL, assert_file_validation, parse_valid_scenario, relay_info};
use proptest::prelude::*;
use squall_engine::chaos::generate_faults;
use squall_engine::ids::NodeId;
use squall_engine::scenario::budget::BudgetCategory;
use squall_engine::scenario::fault::{ClientSide, Fault, Shape};
use squall_engine::scenario::tables::Chaos;
use squall_engine::scenario::{Roster, Scenario};
use squall_engine::units::{Span, SpanRange};

const CRASH: &str = "crash = { every = \"1s\", down = \"1s..4s\" }\n";
const PARTITION: &str = "partition = { every = \"1s\", for = \"1s..4s\" }\n";
const PAUSE: &str = "pause = { every = \"1s\", for = \"1s..4s\" }\n";
const CLOCK: &str = "clock = { every = \"1s\", for = \"1s..4s\", drift = \"-10%..10%\", \
                     jump = \"-9s..9s\", strobe = { by = \"1s\", period = \"20ms\" } }\n";
const MEMBERSHIP: &str = "membership = { every = \"1s\", for = \"1s..4s\", stop = true }\n";
const WIPE: &str = "wipe = { every = \"1s\", down = \"1s..4s\" }\n";
const RESTART: &str = "restart = { every = \"1s\", down = \"1s..4s\" }\n";
const SLOW: &str =
    "slow = { every = \"1s\", for = \"1s..4s\", cpu = \"2x..20x\", disk = \"2x\" }\n";
const DISK: &str = "disk = { every = \"1s\", for = \"1s..4s\", \
                    ways = [{ full = true }, { lie = \"5%\" }] }\n";
const CHANCE: &str = "chance = { every = \"1s\", for = \"1s..4s\" }\n";

const DEGRADE: &str = "degrade = { every = \"1s\", for = \"1s..4s\", loss = \"50%\", \
                       reordering = \"20%\", corruption = \"5%\", bandwidth = \"1MB/s\" }\n";
const LAG: &str = "lag = { every = \"1s\", for = \"1s..4s\", by = \"50ms..1s\" }\n";
const CLOG: &str = "clog = { every = \"1s\", for = \"1s..4s\" }\n";
const HOLD: &str = "hold = { every = \"1s\", for = \"1s..4s\" }\n";

/// Each fault kind and the `[chaos]` entry that enables it, in generation order.
const CHAOS: [(&str, &str); 14] = [
    ("crash", CRASH),
    ("partition", PARTITION),
    ("pause", PAUSE),
    ("clock", CLOCK),
    ("degrade", DEGRADE),
    ("lag", LAG),
    ("clog", CLOG),
    ("hold", HOLD),
    ("wipe", WIPE),
    ("restart", RESTART),
    ("slow", SLOW),
    ("disk", DISK),
    ("chance", CHANCE),
    ("membership", MEMBERSHIP),
];

/// Returns the `[chaos]` entries for every fault kind except `kind`.
fn chaos_without(kind: &str) -> String {
    CHAOS.iter().filter(|(other, _)| *other != kind).map(|(_, chaos)| *chaos).collect()
}

fn chaos_with_all_kinds() -> String {
    chaos_without("")
}

/// The fault kinds that count against the budget because they make nodes unavailable.
const BUDGETED: [&str; 6] = ["crash", "partition", "pause", "wipe", "restart", "disk"];

fn scenario_text(nodes: &str, chaos: &str) -> String {
    let heading = MINIMAL.replace("\"30s\"", "\"30s\"\ncalm = \"10s\"");
    let protocol = if nodes.contains('{') { "relay" } else { "raft" };
    let cluster = heading.replace("nodes = 5", &format!("nodes = {nodes}"));
    let budget = "[budget]\nwiped = 9\n";
    format!("{}{budget}[chaos]\n{chaos}", cluster.replace("raft", protocol))
}

fn generate_chaos_faults(nodes: &str, chaos: &str, seed: u64) -> (Scenario, Roster, Vec<Fault>) {
    let scenario = parse_valid_scenario(&scenario_text(nodes, chaos));
    let roster = Roster::new(&scenario.cluster, &relay_info().kinds);
    let faults = generate_faults(&scenario, &roster, seed);
    (scenario, roster, faults)
}

fn faults_of_kind<'a>(faults: &'a [Fault], kind: &str) -> Vec<&'a Fault> {
    faults.iter().filter(|fault| fault.kind().name() == kind).collect()
}

fn target_selectors(fault: &Fault) -> Vec<&str> {
    let target = fault.nodes.as_ref().or_else(|| fault.partition.as_ref()?.isolate.as_ref());
    let mut selectors: Vec<&str> =
        target.iter().flat_map(|t| t.selectors()).map(String::as_str).collect();
    if let Some(cut) = &fault.partition {
        // A bridge node is in both groups, so it is not isolated. A rolling partition isolates only
        // one node at a time.
        let groups = cut.groups.iter().chain(&cut.one_way).flatten().map(String::as_str);
        let named: Vec<&str> = groups.filter(|selector| *selector != "others").collect();
        let once = |selector: &&str| named.iter().filter(|other| *other == selector).count() == 1;
        selectors.extend(named.iter().copied().filter(once));
        let most = if cut.shape == Some(Shape::Rolling) { 1 } else { usize::MAX };
        let among = cut.among.iter().flat_map(|among| among.selectors()).map(String::as_str);
        selectors.extend(among.take(most));
    }
    selectors
}

/// Returns the planned start time, end time and target nodes of a fault. A fault that is scheduled
/// by step number instead of by time is treated as active for the whole run.
fn fault_extent(fault: &Fault, roster: &Roster) -> (Span, Span, Vec<NodeId>) {
    let down = fault.restart.as_ref().map(|restart| restart.down);
    let lasts = exact_duration(fault.length().or(down));
    let find = |selector: &str| match roster.zones().iter().position(|zone| zone == selector) {
        Some(zone) => roster.zone_members(zone),
        None => vec![roster.find(selector).expect("it is a node")],
    };
    let nodes = target_selectors(fault).into_iter().flat_map(find).filter(|id| !id.is_client());
    match fault.at {
        Some(at) => (at.low, at.low + lasts, nodes.collect()),
        None => (Span::ZERO, Span::MAX, nodes.collect()),
    }
}

fn exact_duration(range: Option<SpanRange>) -> Span {
    let range = range.expect("a generated fault has a duration");
    assert_eq!(range.low, range.high, "the duration must be sampled before the run");
    range.low
}

/// Asserts that the active faults affect only a minority of the nodes of each kind. This is checked
/// at the start of each fault in `faults`.
fn assert_minority_affected(faults: &[&Fault], roster: &Roster) {
    let extents: Vec<_> = faults.iter().map(|fault| fault_extent(fault, roster)).collect();
    for (instant, _, _) in &extents {
        let active = extents.iter().filter(|(from, to, _)| from <= instant && instant <= to);
        let mut affected: Vec<NodeId> = active.flat_map(|(_, _, nodes)| nodes.clone()).collect();
        affected.sort();
        affected.dedup();
        for kind in 0..roster.kinds().count() {
            let count = affected.iter().filter(|node| roster.kind_of(**node) == Some(kind)).count();
            let all = roster.members(kind).len();
            assert!(count * 2 < all.max(1), "{count} of {all} at {instant}: {faults:#?}");
        }
    }
}

fn is_over_budget_crash(scenario: &Scenario, roster: &Roster, fault: &Fault) -> bool {
    let crashed = target_selectors(fault)
        .iter()
        .filter_map(|selector| roster.find(selector))
        .collect::<Vec<_>>();
    let excess = scenario.budget.find_excess(BudgetCategory::Down, &crashed, true, roster);
    fault.crash.is_some() && excess.is_some()
}

fn assert_valid_fault_schedule(nodes: &str, seed: u64) {
    let (scenario, roster, faults) = generate_chaos_faults(nodes, &chaos_with_all_kinds(), seed);
    let end = scenario.scenario.duration - scenario.scenario.calm;
    // A single crash can exceed the fault budget. Such a crash is still generated, so that the run
    // can skip it and report the reason.
    let (over_budget, faults): (Vec<Fault>, Vec<Fault>) =
        faults.into_iter().partition(|fault| is_over_budget_crash(&scenario, &roster, fault));
    let too_few = |kind: &usize| (1..=2).contains(&roster.members(*kind).len());
    assert_eq!(over_budget.len(), (0..roster.kinds().count()).filter(too_few).count());
    for (kind, _) in CHAOS {
        let of_kind = faults_of_kind(&faults, kind);
        if BUDGETED.contains(&kind) {
            assert_minority_affected(&of_kind, &roster);
        }
        for (index, fault) in of_kind.iter().enumerate() {
            assert_eq!(fault.name, format!("chaos-{kind}-{}", index + 1));
            assert!(fault.at.is_none_or(|at| at.low == at.high && at.high < end));
            assert!(fault.at.is_some() != fault.step.is_some());
        }
    }
}

proptest! {
    #![proptest_config(crate::laws::fixed_seed_config(50))]

    #[test]
    fn chaos_affects_only_a_minority_of_each_node_kind(
        seed: u64, nodes in 1..9_u32, proxies in 0..4_u32
    ) {
        assert_valid_fault_schedule(&nodes.to_string(), seed);
        assert_valid_fault_schedule(&format!("{{ proxy = {proxies}, backend = {nodes} }}"), seed);
        if nodes >= 3 {
            let cluster = format!("{nodes}\nclients = 2\nzones = [\"a\", \"b\", \"c\"]");
            assert_valid_fault_schedule(&cluster, seed);
        }
    }

    #[test]
    fn disabling_one_fault_kind_leaves_others_unchanged(seed: u64, swarm: bool) {
        let swarm = format!("swarm = {swarm}\n");
        let all = generate_chaos_faults("5", &format!("{swarm}{}", chaos_with_all_kinds()), seed).2;
        for (kind, _) in CHAOS {
            let others: Vec<Fault> =
                all.iter().filter(|fault| fault.kind().name() != kind).cloned().collect();
            let rest = format!("{swarm}{}", chaos_without(kind));
            prop_assert_eq!(generate_chaos_faults("5", &rest, seed).2, others);
        }
    }

    #[test]
    fn generated_faults_round_trip_through_toml(seed: u64) {
        for nodes in ["5", "{ proxy = 3, backend = 4 }", "5\nzones = [\"a\", \"b\", \"c\"]"] {
            let (mut scenario, _, mut faults) =
                generate_chaos_faults(nodes, &chaos_with_all_kinds(), seed);
            for fault in &mut faults {
                fault.name = fault.name.replace("chaos", "written");
            }
            scenario.chaos = Chaos::default();
            scenario.faults = faults;
            let written = toml::to_string(&scenario).expect("the scenario serializes");
            let document =
                squall_engine::scenario::Document::parse("s.toml", &written).expect("valid TOML");
            prop_assert_eq!(document.scenario(), Ok(scenario.clone()));
            // Drop bridge partitions: their groups overlap, which only a plan may contain.
            let is_bridge = |cut: &squall_engine::scenario::fault::Partition| {
                cut.groups.len() == 2 && cut.groups[0].iter().any(|it| cut.groups[1].contains(it))
            };
            scenario.faults.retain(|fault| !fault.partition.as_ref().is_some_and(is_bridge));
            let written = toml::to_string(&scenario).expect("the scenario serializes");
            prop_assert_eq!(parse_valid_scenario(&written), scenario);
        }
    }

    #[test]
    fn longer_run_extends_fault_schedule_of_shorter_run(seed: u64) {
        let short = generate_chaos_faults("5", &chaos_with_all_kinds(), seed).2;
        let text = scenario_text("5", &chaos_with_all_kinds()).replace("\"30s\"", "\"60s\"");
        let scenario = parse_valid_scenario(&text);
        let long = generate_faults(&scenario, &Roster::new(&scenario.cluster, &[]), seed);
        for (kind, _) in CHAOS {
            let (short, long) = (faults_of_kind(&short, kind), faults_of_kind(&long, kind));
            prop_assert_eq!(&long[..short.len()], &short[..]);
        }
    }
}

#[test]
fn step_triggered_crashes_target_one_node_at_increasing_steps() {
    let mut with_steps = 0;
    for seed in 0..100 {
        let (_, _, faults) = generate_chaos_faults("5", CRASH, seed);
        let steps: Vec<&Fault> = faults.iter().filter(|fault| fault.step.is_some()).collect();
        with_steps += usize::from(!steps.is_empty());
        assert!(steps.is_sorted_by(|a, b| a.step < b.step));
        assert!(steps.windows(2).all(|pair| pair[0].nodes == pair[1].nodes));
        let victim = steps.first().and_then(|fault| fault.nodes.clone());
        let timed = faults.iter().filter(|fault| fault.at.is_some());
        assert!(victim.is_none() || timed.clone().all(|fault| fault.nodes != victim));
    }
    assert!((30..70).contains(&with_steps), "{with_steps} of 100");
}

#[test]
fn fault_frequency_matches_configured_interval() {
    let count = |chaos: &str| {
        (0..200).map(|seed| generate_chaos_faults("9", chaos, seed).2.len()).sum::<usize>()
    };
    let pauses = count("pause = { every = \"2s\", for = \"10ms\" }");
    assert!((1800..2200).contains(&pauses), "{pauses} in 200 storms of 20s");
    let swarm = count("swarm = true\npause = { every = \"2s\", for = \"10ms\" }");
    assert!((900..2200).contains(&swarm), "{swarm} pauses with swarm enabled");
}

#[test]
fn swarm_disables_each_fault_kind_for_half_of_seeds() {
    let chaos = format!("swarm = true\n{}", chaos_with_all_kinds());
    for (kind, _) in CHAOS {
        let on = |seed: &u64| {
            !faults_of_kind(&generate_chaos_faults("5", &chaos, *seed).2, kind).is_empty()
        };
        let on = (0..200).filter(on).count();
        assert!((75..125).contains(&on), "{kind} is on for {on} of 200");
    }
}

/// Finds the maximum of a fault parameter for each seed under swarm testing. Returns the distinct
/// maxima as percentages of the configured limit `max`.
fn swarm_percentages(chaos: &str, parameter: impl Fn(&Fault) -> u64, max: u64) -> Vec<u64> {
    let chaos = format!("swarm = true\n{chaos}");
    let greatest = |seed| generate_chaos_faults("5", &chaos, seed).2.iter().map(&parameter).max();
    let mut percentages: Vec<u64> = (0..100).filter_map(greatest).map(|n| n * 100 / max).collect();
    percentages.sort_unstable();
    percentages.dedup();
    percentages
}

#[test]
fn swarm_scales_fault_duration_and_severity() {
    let scales = [10, 25, 50, 100];
    let lasts = |fault: &Fault| exact_duration(fault.length()).as_nanos();
    for kind in [CRASH, PARTITION, PAUSE, CLOCK, WIPE, SLOW, DISK, CHANCE, DEGRADE, LAG, CLOG, HOLD]
    {
        let always = kind.replace("1s..4s", "4s");
        assert_eq!(swarm_percentages(&always, lasts, 4_000_000_000), scales, "{kind}");
    }
    let lag = |fault: &Fault| fault.lag.as_ref().map_or(0, |lag| lag.by.high.as_nanos());
    assert_eq!(swarm_percentages(LAG, lag, 1_000_000_000), scales);
    let slow = |fault: &Fault| fault.slow.as_ref().and_then(|slow| slow.disk).map_or(0, |x| x.high);
    assert_eq!(swarm_percentages(SLOW, |fault| u64::from(slow(fault)) - 1_000, 1_000), scales);
    let lie = |fault: &Fault| fault.disk.as_ref().map_or(0, |disk| disk.lie.as_ppm());
    assert_eq!(swarm_percentages(DISK, |fault| u64::from(lie(fault)), 50_000), scales);
    let taken = |fault: &Fault| fault.chance.as_ref().map_or(0, |chance| chance.taken.as_ppm());
    assert_eq!(swarm_percentages(CHANCE, |fault| u64::from(taken(fault)), 250_000), scales);
    let exact_jump = CLOCK.replace("-9s..9s", "-9s").replace("drift = \"-10%..10%\", ", "");
    let jump = |fault: &Fault| fault.clock.as_ref().and_then(|clock| clock.jump);
    let jump = |fault: &Fault| jump(fault).map_or(0, |jump| jump.low.unsigned_abs());
    assert!(scales.iter().all(|n| swarm_percentages(&exact_jump, jump, 9_000_000_000).contains(n)));
    let loss = |fault: &Fault| fault.degrade.as_ref().and_then(|degrade| degrade.loss);
    let loss = |fault: &Fault| u64::from(loss(fault).map_or(0, |loss| loss.as_ppm()));
    let quiet = |seed: &u64| {
        let faults = generate_chaos_faults("5", &format!("swarm = true\n{DEGRADE}"), *seed).2;
        faults.len() > 9 && faults.iter().all(|fault| loss(fault) <= 50_000)
    };
    assert!((0..100).any(|seed| quiet(&seed)), "no seed scales the 50% loss down to 5%");
}

#[test]
fn permanent_crashes_respect_wipe_budget_and_allow_other_crashes() {
    let crash = CRASH.replace(" }", ", for_good = \"20%\" }");
    let counts = |wiped: u32, seed| {
        let text = scenario_text("5", &crash).replace("wiped = 9", &format!("wiped = {wiped}"));
        let scenario = parse_valid_scenario(&text);
        let faults =
            generate_faults(&scenario, &Roster::new(&scenario.cluster, &relay_info().kinds), seed);
        let is_permanent =
            |fault: &&Fault| fault.crash.as_ref().is_some_and(|crash| crash.for_good);
        let mut lost: Vec<&str> =
            faults.iter().filter(is_permanent).flat_map(target_selectors).collect();
        lost.sort_unstable();
        lost.dedup();
        (faults.len(), lost.len())
    };
    let (mut all, mut without) = (0, 0);
    for seed in 0..50 {
        assert_eq!(counts(0, seed).1, 0);
        assert!(counts(1, seed).1 <= 1);
        all += counts(9, seed).0;
        without += counts(0, seed).0;
    }
    assert!(without * 10 > all * 7, "{without} of {all}");
}

#[test]
fn only_listed_partition_shapes_are_generated() {
    let cut =
        "partition = { every = \"1s\", for = \"1s\", shapes = [\"one-way\"], clients = \"stay\" }";
    let (_, _, faults) = generate_chaos_faults("4", cut, 3);
    assert!(!faults.is_empty());
    for fault in &faults {
        let cut = fault.partition.as_ref().expect("only partitions are enabled");
        assert_eq!((cut.one_way.len(), cut.clients), (2, ClientSide::Stay));
        assert!(cut.isolate.is_none() && cut.groups.is_empty());
    }
}

#[test]
fn generated_faults_match_golden_values() {
    let (_, _, faults) = generate_chaos_faults("5", &chaos_with_all_kinds(), 7);
    let describe = |fault: &&Fault| {
        let step = format!("step {}", fault.step.unwrap_or_default());
        let at = fault.at.map_or(step, |at| at.to_string());
        format!("{} {at} {}", fault.name, target_selectors(fault).join(" "))
    };
    let first = |(kind, _): (&'static str, _)| {
        faults_of_kind(&faults, kind).iter().take(2).map(describe).collect::<Vec<_>>()
    };
    let lines: Vec<String> = CHAOS.into_iter().flat_map(first).collect();
    let want = [
        "chaos-crash-1 223269us n3",
        "chaos-crash-2 step 300 n4",
        "chaos-partition-1 240590us n5 n1",
        "chaos-partition-2 3456330us n2 n5",
        "chaos-pause-1 117185us n5",
        "chaos-pause-2 126820us n4",
        "chaos-clock-1 420996us n3",
        "chaos-clock-2 904137us n1",
        "chaos-degrade-1 3428556us n1",
        "chaos-degrade-2 5012257us ",
        "chaos-lag-1 1392508us n5",
        "chaos-lag-2 3558940us n4",
        "chaos-clog-1 76711us n1",
        "chaos-clog-2 777062us n3",
        "chaos-hold-1 1762127us n1",
        "chaos-hold-2 2722923us n4",
        "chaos-wipe-1 1308955us n5",
        "chaos-wipe-2 2011442us n4",
        "chaos-restart-1 493511us n1",
        "chaos-restart-2 1362973us n3",
        "chaos-slow-1 2146037us n4",
        "chaos-slow-2 2358749us n1",
        "chaos-disk-1 356783us n2",
        "chaos-disk-2 1915268us n3",
        "chaos-chance-1 706822us all",
        "chaos-chance-2 1752116us all",
        "chaos-membership-1 338897us ",
        "chaos-membership-2 934032us ",
    ];
    assert_eq!(lines, want);
}

#[test]
fn chaos_crash_can_target_zone_or_whole_cluster() {
    let crash_entry = |extents: &str| CRASH.replace(" }", &format!(", whom = [{extents}] }}"));
    let nodes = "6\nzones = [\"a\", \"b\"]";
    let targets = |extents: &str, seed: u64| {
        let text = scenario_text(nodes, &crash_entry(extents)).replace("wiped = 9", "down = 6");
        let scenario = parse_valid_scenario(&text);
        let roster = Roster::new(&scenario.cluster, &[]);
        let faults = generate_faults(&scenario, &roster, seed);
        faults.iter().map(|fault| target_selectors(fault).join(" ")).collect::<Vec<String>>()
    };
    for seed in 0..20 {
        assert!(targets("\"cluster\"", seed).iter().all(|target| target == "all"));
        assert!(
            targets("\"zone\"", seed).iter().all(|target| ["a", "b"].contains(&target.as_str()))
        );
    }
    let mixed: Vec<String> =
        (0..20).flat_map(|seed| targets("\"node\", \"zone\", \"cluster\"", seed)).collect();
    for extent in ["all", "a", "n1"] {
        assert!(mixed.iter().any(|target| target == extent), "{extent} of {mixed:?}");
    }
    assert_file_validation(
        &scenario_text("5", &crash_entry("\"zone\"")),
        "s.toml:11:50: the cluster has no zones; name them in `cluster.zones`",
    );
}

#[test]
fn generated_clock_fault_uses_exactly_one_configured_mode() {
    let mut seen = [0; 4];
    for seed in 0..20 {
        for fault in generate_chaos_faults("5", CLOCK, seed).2 {
            let clock = fault.clock.expect("only clock faults are enabled");
            let modes = [
                clock.drift.is_some_and(|drift| drift.low == drift.high),
                clock.offset.is_some(),
                clock.jump.is_some_and(|jump| jump.low == jump.high),
                clock.strobe.is_some(),
            ];
            assert_eq!(modes.iter().filter(|mode| **mode).count(), 1, "{clock:?}");
            seen.iter_mut().zip(modes).for_each(|(count, mode)| *count += u32::from(mode));
        }
    }
    assert!(seen[0] > 50 && seen[1] == 0 && seen[2] > 50 && seen[3] > 50, "{seen:?}");
}

#[test]
fn no_faults_are_generated_when_fault_phase_is_empty() {
    let text = scenario_text("5", CRASH).replace("\"10s\"", "\"30s\"");
    assert_file_validation(&text, "fine");
    let scenario = parse_valid_scenario(&text);
    let roster = Roster::new(&scenario.cluster, &[]);
    assert_eq!(generate_faults(&scenario, &roster, 1), []);
}

#[test]
fn every_partition_shape_can_be_generated() {
    let nodes = "7\nzones = [\"a\", \"b\", \"c\"]";
    for shape in Shape::ALL {
        let name =
            serde_json::to_value(shape).expect("a shape serializes").as_str().map(String::from);
        let name = name.expect("a shape is a string");
        let cut = format!(
            "partition = {{ every = \"5s\", for = \"1s\", shapes = [\"{name}\"], \
             period = \"20ms\" }}"
        );
        let faults: Vec<Fault> =
            (0..20).flat_map(|seed| generate_chaos_faults(nodes, &cut, seed).2).collect();
        assert!(faults.len() > 20, "{name}: {}", faults.len());
        let changes = |fault: &Fault| fault.partition.as_ref().is_some_and(|p| p.period.is_some());
        assert!(faults.iter().all(|fault| changes(fault) == shape.is_dynamic()), "{name}");
    }
}
