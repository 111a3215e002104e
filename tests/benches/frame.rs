//! Measures how long the replay viewer takes to open a long run, to respond to key presses, and to
//! render one frame of a large cluster: `cargo bench -p squall-tests --bench frame`.
//!
//! The cursor is at a different event in every frame, so no frame is rendered twice.

use cpu_time::ThreadTime;
use squall_engine::ids::EventId;
use squall_engine::scenario::Document;
use squall_engine::subject::{Planner, ProtocolSubject, Subject};
use squall_explore::RunHandles;
use squall_explore::job::Job;
use squall_explore::repro::Origin;
use squall_explore::sweep::{Finding, KnownFailures};
use squall_protocols::raft::Raft;
use squall_replay::{
    App, Backend, ColorDepth, LoadedRepro, Recording, RecordingBuilder, Runner, Session, Theme,
    View, Worker, parse_keys, render_frame,
};
use std::path::Path;
use std::time::Duration;

const SCENARIO: &str = include_str!("../../scenarios/raft/steady.toml");
const FRAME_COUNT: u64 = 200;

fn main() {
    bench_open();
    bench_frames();
}

/// Runs the scenario with the given `--set` overrides and records the run.
fn record_run(overrides: [&str; 3]) -> Recording {
    let mut document = Document::parse("raft/steady.toml", SCENARIO).expect("a valid scenario");
    for set in overrides {
        document.set(set).expect("the key is known");
    }
    let subject = ProtocolSubject::<Raft>::new();
    let planner = Planner::new(&subject, document).expect("scenario is valid for the protocol");
    let plan = planner.plan(1).expect("a valid plan");
    let mut builder = RecordingBuilder::new(&plan, &subject.facts().kinds);
    let report = subject.run(&plan, Some(&mut builder)).expect("run succeeds");
    builder.finish(report).expect("at least one event")
}

/// Checks that a run of a million events opens in under two seconds.
fn bench_open() {
    let start = ThreadTime::now();
    let overrides = ["cluster.nodes=5", "limits.events=1000000", "scenario.duration=600s"];
    let recording = record_run(overrides);
    let view = View::new(&recording, "");
    let elapsed = start.elapsed();
    println!(
        "{} events, {} rows: open in {elapsed:?}",
        recording.last_event_id().0,
        view.rows.len()
    );
    bench_keys(Session::new(recording, view, None));
    assert!(elapsed < Duration::from_secs(2), "a run takes too long to open");
}

/// A backend for viewing a recorded trace. It cannot run plans.
struct TraceOnly;

impl Backend for TraceOnly {
    fn with_runner(
        &self,
        _: &Recording,
        _: &Origin,
        _: &RunHandles,
        _: &mut dyn FnMut(&mut dyn Runner),
    ) {
    }

    fn load(&self, _: &Path, _: &Job) -> Result<LoadedRepro, String> {
        Err("no sweep is open".to_string())
    }

    fn update_baseline(&self, _: &str, _: &[Finding]) -> Result<KnownFailures, String> {
        Err("no sweep is open".to_string())
    }

    fn run_flags(&self) -> Vec<String> {
        Vec::new()
    }
}

/// Renders two frames after each key press: one immediately, and one when the background work is
/// done. Checks that each frame takes under 100 ms.
fn bench_keys(session: Session<'_>) {
    const KEYS: &str = "G:50%<Enter>jkhl,.[]w{}<PgDn><Tab><Tab>z<Tab><Tab><Tab>z>><lt>toocccc\
        CC/absent<Enter>N<Esc>fmsg:Vote<Enter>GgFLj/x<Enter>L?<Esc>";
    let theme = Theme { depth: ColorDepth::Palette, ascii: false };
    let mut times = Vec::new();
    Worker::scope(&TraceOnly, |worker| {
        let mut session = session.in_background(worker, None);
        for key in parse_keys(KEYS).expect("valid keys") {
            let mut start = ThreadTime::now();
            session.press(key, 30);
            for timeout in [Duration::ZERO, Duration::MAX] {
                session.poll(timeout);
                assert_eq!(session.render((160, 48), theme).area.width, 160);
                times.push((start.elapsed(), key));
                start = ThreadTime::now();
            }
        }
    });
    times.sort_by_key(|(time, _)| *time);
    let ((median, _), (max, key)) = (times[times.len() / 2], times[times.len() - 1]);
    println!("key to frame at 160x48: median {median:?}, max {max:?} for {key:?}");
    assert!(max < Duration::from_millis(100), "a key takes too long");
}

fn bench_frames() {
    let overrides = ["cluster.nodes=50", "limits.events=100000", "scenario.duration=600s"];
    let recording = record_run(overrides);
    let mut view = View::new(&recording, "");
    let theme = Theme { depth: ColorDepth::Palette, ascii: false };
    let mut times = Vec::new();
    for index in 0..FRAME_COUNT {
        view.cursor = EventId(1 + index * (recording.last_event_id().0 - 1) / FRAME_COUNT);
        let start = ThreadTime::now();
        let frame = render_frame(&recording, &view, (120, 36), theme);
        times.push(start.elapsed());
        assert_eq!(frame.area.width, 120);
    }
    times.sort();
    let percentile = |percent: usize| times[times.len() * percent / 100];
    let nodes = recording.header.nodes.len();
    println!("{} events, {nodes} nodes, 120x36", recording.last_event_id().0);
    println!(
        "frame time: median {:?}, p99 {:?}, max {:?}",
        percentile(50),
        percentile(99),
        times[times.len() - 1]
    );
    assert!(times[times.len() - 1] < Duration::from_millis(16), "a frame takes too long to render");
}
