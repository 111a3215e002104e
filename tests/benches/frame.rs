//! Measures how long the replay viewer takes to open a long run and to render one frame of a large
//! cluster: `cargo bench -p squall-tests --bench frame`.
//!
//! The cursor is at a different event in every frame, so no frame is rendered twice.

use cpu_time::ThreadTime;
use squall_engine::ids::EventId;
use squall_engine::scenario::Document;
use squall_engine::subject::{Of, Planner, Subject};
use squall_protocols::raft::Raft;
use squall_replay::{Depth, Look, Recording, Taker, View, picture};
use std::time::Duration;

const SCENARIO: &str = include_str!("../../scenarios/raft/steady.toml");
const PICTURES: u64 = 200;

fn main() {
    opening();
    pictures();
}

/// Runs the scenario with the given `--set` overrides and records the run.
fn record(sets: [&str; 3]) -> Recording {
    let mut document = Document::parse("raft/steady.toml", SCENARIO).expect("a valid scenario");
    for set in sets {
        document.set(set).expect("the key is known");
    }
    let subject = Of::<Raft>::new();
    let planner = Planner::new(&subject, document).expect("scenario is valid for the protocol");
    let plan = planner.plan(1).expect("a valid plan");
    let mut taker = Taker::new(&plan, &subject.facts().kinds);
    let report = subject.run(&plan, Some(&mut taker)).expect("run succeeds");
    taker.finish(report).expect("at least one event")
}

/// Checks that a run of a million events opens in under two seconds.
fn opening() {
    let start = ThreadTime::now();
    let sets = ["cluster.nodes=5", "limits.events=1000000", "scenario.duration=600s"];
    let recording = record(sets);
    let view = View::open(&recording, "");
    let took = start.elapsed();
    println!("{} events, {} rows: open in {took:?}", recording.last().0, view.rows.len());
    assert!(took < Duration::from_secs(2), "a run takes too long to open");
}

fn pictures() {
    let sets = ["cluster.nodes=50", "limits.events=100000", "scenario.duration=600s"];
    let recording = record(sets);
    let mut view = View::open(&recording, "");
    let look = Look { depth: Depth::Palette, ascii: false };
    let mut times = Vec::new();
    for number in 0..PICTURES {
        view.cursor = EventId(1 + number * (recording.last().0 - 1) / PICTURES);
        let start = ThreadTime::now();
        let drawn = picture(&recording, &view, (120, 36), look);
        times.push(start.elapsed());
        assert_eq!(drawn.area.width, 120);
    }
    times.sort();
    let at = |share: usize| times[times.len() * share / 100];
    let nodes = recording.header.nodes.len();
    println!("{} events, {nodes} nodes, 120x36", recording.last().0);
    println!(
        "frame time: median {:?}, p99 {:?}, max {:?}",
        at(50),
        at(99),
        times[times.len() - 1]
    );
    assert!(times[times.len() - 1] < Duration::from_millis(16), "a frame takes too long to render");
}
