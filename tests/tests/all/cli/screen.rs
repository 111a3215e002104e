//! Snapshot tests of the replay screen. Each test sends key presses and compares the rendered frame
//! as text.
//!
//! Every test starts from the initial screen and navigates with key presses only.

use super::harness::{TempDir, mask_digests, run_cli, run_squall};
use expect_test::{ExpectFile, expect_file};
use squall_replay::{
    ColorDepth, Key, Recording, Session, Theme, View, frame_to_svg, frame_to_text, parse_keys,
    read_trace, render_frame,
};
use std::fs::File;

const PLAIN: Theme = Theme { depth: ColorDepth::None, ascii: false };

fn record_run(run: &str) -> Recording {
    // Name the directory after the test's thread, so that each test gets its own.
    let name = std::thread::current().name().unwrap_or("screen").replace("::", "-");
    let dir = TempDir::new(&name);
    let path = dir.path().join("run.trace").display().to_string();
    run_squall(&format!("run {run} --trace {path}"));
    let file = File::open(&path).expect("the trace was written");
    read_trace(file).expect("a valid trace")
}

/// Opens a recording without access to the protocol's code. Sends the keys in `text` and waits
/// until the session is idle.
fn replay_keys(recording: Recording, text: &str) -> Session<'static> {
    let view = View::new(&recording, "squall replay office");
    let mut session = Session::new(recording, view, None);
    for key in parse_keys(text).expect("valid key names") {
        let reply = session.handle_key(key, 10);
        session.perform_action(reply);
    }
    session.select_pending_panel();
    session
}

fn assert_screen(run: &str, keys: &str, size: (u16, u16), theme: Theme, want: ExpectFile) {
    let session = replay_keys(record_run(run), keys);
    let frame = render_frame(session.recording(), session.view(), size, theme);
    want.assert_eq(&mask_digests(&frame_to_text(&frame)));
}

macro_rules! moments {
    ($($name:ident: $run:literal, $keys:literal, $size:expr, $look:expr;)*) => {
        $(#[test]
        fn $name() {
            let want = expect_file![concat!("snapshots/screen_", stringify!($name), ".txt")];
            assert_screen($run, $keys, $size, $look, want);
        })*
    };
}

const WIDE: (u16, u16) = (120, 36);
const SMALL: (u16, u16) = (80, 24);
const ASCII: Theme = Theme { depth: ColorDepth::None, ascii: true };

moments! {
    opens_at_the_violation: "office/bugs/stale --seed 4", "", WIDE, PLAIN;
    opens_small: "office/bugs/stale --seed 4", "", SMALL, PLAIN;
    cause_of_the_violation: "office/bugs/stale --seed 4", "hh", SMALL, PLAIN;
    shows_story: "office/bugs/stale --seed 4", "s", WIDE, PLAIN;
    first_fault: "office/storm --seed 4", "]", WIDE, PLAIN;
    second_fault_small: "office/storm --seed 4", "]]4", SMALL, PLAIN;
    jumps_to_witness: "office/bugs/stale --seed 4", "VV1w", SMALL, PLAIN;
    no_later_witness: "office/bugs/stale --seed 4", "v", SMALL, PLAIN;
    search_wraps_to_start: "office/bugs/stale --seed 4", "G/Write<Enter>", SMALL, PLAIN;
    causal_past: "office/bugs/stale --seed 4", "c", SMALL, PLAIN;
    shows_concurrent_events: "office/bugs/stale --seed 4", "C", SMALL, PLAIN;
    filter_hides_events: "office/storm --seed 4", "fnode:n2 -kind:timer<Enter>G", SMALL, PLAIN;
    search_finds_next_match: "office/storm --seed 4", "/kind:client<Enter>n", SMALL, PLAIN;
    shows_help: "office/storm --seed 4", "?", SMALL, PLAIN;
    diff_against_start: "office/storm --seed 4", "GDDu", WIDE, PLAIN;
    properties_panel: "office/storm --seed 4", "G2", SMALL, PLAIN;
    history_panel: "office/storm --seed 4", "G3", SMALL, PLAIN;
    in_flight: "office/storm --seed 4", ":40<Enter>5", SMALL, PLAIN;
    zoomed_event_panel: "office/storm --seed 4", ":40<Enter>6z", SMALL, PLAIN;
    ascii: "office/bugs/stale --seed 4", "h", SMALL, ASCII;
    narrow: "office/bugs/stale --seed 4", "", (60, 16), PLAIN;
    hidden_lanes: "office/storm --seed 4 --set cluster.nodes=12", ":38<Enter>", (60, 16), PLAIN;
    narrow_with_a_panel: "office/bugs/stale --seed 4", "3", (60, 16), PLAIN;
    one_lane_per_node_kind: "office/storm --seed 4", "]o", SMALL, PLAIN;
    what_if_needs_protocol_code: "office/bugs/stale --seed 4", "hB", WIDE, PLAIN;
    shows_pending_count: "office/bugs/stale --seed 4", "12", SMALL, PLAIN;
    too_small: "office/bugs/stale --seed 4", "", (58, 14), PLAIN;
}

/// Compares the output of `replay` with a snapshot, for a run whose protocol code is available.
fn assert_replay_output(arguments: &str, want: ExpectFile) {
    let output = run_squall(&format!("replay office/{arguments} --headless"));
    assert_eq!((output.exit, output.err.as_str()), (0, ""), "{arguments}");
    want.assert_eq(&mask_digests(&output.out));
}

macro_rules! with_code {
    ($($name:ident: $arguments:literal;)*) => {
        $(#[test]
        fn $name() {
            let want = expect_file![concat!("snapshots/screen_", stringify!($name), ".txt")];
            assert_replay_output($arguments, want);
        })*
    };
}

with_code! {
    story_shows_required_steps: "bugs/stale --seed 4 --keys s";
    what_if_menu: "bugs/stale --seed 4 --size 80x24 --keys hB";
    what_if_drops_message: "bugs/stale --seed 4 --keys hBd";
    what_if_delays_message: "bugs/stale --seed 4 --size 80x24 --keys hBl<Enter>";
    story_after_dropped_message: "bugs/stale --seed 4 --size 80x24 --keys hBdvs";
    what_if_crashes_node: "bugs/stale --seed 4 --size 80x24 --keys hBc";
    what_if_reseeds_run: "bugs/stale --seed 4 --size 80x24 --keys hBr";
    back_from_a_what_if: "bugs/stale --seed 4 --size 80x24 --keys hBdb";
}

#[test]
fn leaving_what_if_branch_restores_original_run() {
    let lines = |keys: &str| {
        let run = "replay office/bugs/stale --seed 4 --headless --size 200x200";
        let output = run_squall(&format!("{run} --keys {keys}"));
        let numbered = |line: &&str| line.get(1..).is_some_and(|line| line.trim().starts_with('#'));
        output.out.lines().filter(numbered).map(str::to_string).collect::<Vec<String>>()
    };
    assert_ne!(lines("hG"), lines("hBdG"), "dropping the message should change the run");
    assert_eq!(lines("h"), lines("hBdb"), "going back should restore the original run");
}

#[test]
fn live_run_and_trace_render_identically() {
    let run = "office/storm --seed 4";
    let mut session = replay_keys(record_run(run), "");
    for event in (1..session.recording().last_event_id().0).step_by(40) {
        for key in parse_keys(&format!(":{event}<Enter>")).expect("valid key names") {
            session.handle_key(key, 10);
        }
        let from_trace = render_frame(session.recording(), session.view(), WIDE, PLAIN);
        let live = run_squall(&format!("replay {run} --headless --size 120x36 --at {event}")).out;
        assert_eq!(frame_to_text(&from_trace), live, "at {event}");
    }
}

#[test]
fn text_is_identical_at_every_colour_depth() {
    let session = replay_keys(record_run("office/bugs/stale --seed 4"), "");
    let draw = |depth| {
        render_frame(session.recording(), session.view(), WIDE, Theme { depth, ascii: false })
    };
    let text = frame_to_text(&draw(ColorDepth::None));
    let mut frames = vec![draw(ColorDepth::None)];
    for depth in [ColorDepth::Sixteen, ColorDepth::Palette, ColorDepth::True] {
        let frame = draw(depth);
        assert_eq!(frame_to_text(&frame), text);
        assert!(!frames.contains(&frame), "{depth:?} renders the same as another depth");
        frames.push(frame);
    }
}

#[test]
fn count_prefix_repeats_motion_without_switching_panel() {
    let run = "office/storm --seed 4";
    let state_after = |keys: &str| {
        let session = replay_keys(record_run(run), keys);
        (session.view().cursor, session.view().panel)
    };
    assert_eq!(state_after("jjjjj"), state_after("5j"));
    assert_eq!(state_after("12j"), state_after("5j7j"));
    assert_ne!(state_after("5").1, state_after("").1);
    assert_eq!(
        state_after("5]"),
        (state_after("]").0, state_after("5").1),
        "`]` takes no count, so 5 selects the panel"
    );
    // A digit followed by a pause selects a panel. If a motion key comes next, the digit still acts
    // as its repeat count.
    let mut session = replay_keys(record_run(run), "5");
    session.handle_key(Key::Char('j'), 10);
    assert_eq!((session.view().cursor, session.view().panel), state_after("5j"));
}

#[test]
fn random_keys_and_sizes_keep_cursor_in_bounds() {
    let mut session = replay_keys(record_run("office/bugs/stale --seed 4"), "");
    let mut rng_state = 12_345_u64;
    for _ in 0..3_000 {
        rng_state = rng_state
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        let keys = "jkhl,.{}[]vVgGnN:/fFcCz1234567dDuwt +-se?ym'\t0n4%a~^^oBbSdlcr";
        let character = keys.chars().nth((rng_state >> 33) as usize % keys.len()).unwrap_or('j');
        let key = match character {
            '^' => Key::Escape,
            '~' => Key::Enter,
            '\t' => Key::Tab,
            other => Key::Char(other),
        };
        let reply = session.handle_key(key, 10);
        session.perform_action(reply);
        if rng_state & 1 << 50 != 0 {
            session.select_pending_panel();
        }
        let cursor = session.view().cursor;
        assert!(session.recording().event(cursor).is_some(), "{cursor:?} is out of bounds");
        let size = ((rng_state >> 20) as u16 % 160 + 1, (rng_state >> 40) as u16 % 60 + 1);
        let frame = render_frame(session.recording(), session.view(), size, PLAIN);
        assert_eq!((frame.area.width, frame.area.height), size);
    }
}

#[test]
fn headless_replay_prints_one_screen() {
    let output = run_squall("replay office/bugs/stale --seed 4 --headless --size 80x24 --at 3");
    assert_eq!((output.exit, output.err.as_str(), output.out.lines().count()), (0, "", 24));
    assert!(output.out.contains("▌"), "{}", output.out);
    let output = run_squall("replay office/bugs/stale --seed 4");
    let want = "squall: replay needs a terminal; --headless prints one screen as text\n";
    assert_eq!((output.exit, output.err.as_str()), (2, want));
    let output = run_squall("replay office/bugs/stale --headless");
    let want = "squall: office/bugs/stale is a scenario: add --seed N to choose a run\n";
    assert_eq!((output.exit, output.err.as_str()), (2, want));
}

#[test]
fn truncated_or_invalid_trace_is_rejected() {
    let dir = TempDir::new("foreign-trace");
    let trace_path = dir.path().join("whole.trace").display().to_string();
    run_squall(&format!("run office/quiet --seed 4 --trace {trace_path}"));
    let bytes = std::fs::read(&trace_path).expect("file was written");
    let error_for = |name: &str, bytes: &[u8]| {
        let path = dir.write_file(name, bytes);
        let output = run_squall(&format!("replay {path} --headless"));
        assert_eq!((output.exit, output.out.as_str()), (2, ""));
        output.err.replace(&path, "FILE")
    };
    assert_eq!(
        error_for("cut.trace", &bytes[..bytes.len() / 2]),
        "squall: FILE: the file is cut off\n"
    );
    assert_eq!(error_for("empty.trace", b""), "squall: FILE: not a trace: the file is empty\n");
    let error = error_for("other.trace", b"hello\n");
    assert!(error.starts_with("squall: FILE: not a trace: its first line is not JSON"), "{error}");
    let error = error_for("old.trace", b"{\"header\":{\"version\":1}}\n");
    let want = "squall: FILE: not a trace: unsupported version 1; this squall reads 2\n";
    assert_eq!(error, want);
}

/// The README's recording shows the same run. If this snapshot changes, run `.ci/recording`.
#[test]
fn svg_of_replay_screen_matches_snapshot() {
    let run = "raft/bugs/read-local-leader --seed 1";
    let dir = TempDir::new("readme-picture");
    let path = dir.path().join("run.trace");
    run_cli(&squall_scenarios::catalogue(), &format!("run {run} --trace {}", path.display()));
    let file = File::open(&path).expect("the trace was written");
    let recording = read_trace(file).expect("a valid trace");
    let view = View::new(&recording, &format!("squall replay {run}"));
    let theme = Theme { depth: ColorDepth::True, ascii: false };
    let frame = render_frame(&recording, &view, (120, 32), theme);
    expect_file!["../../../../sim/replay/screen.svg"].assert_eq(&frame_to_svg(&frame));
}
