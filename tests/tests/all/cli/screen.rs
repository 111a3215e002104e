//! Snapshot tests of the replay screen. Each test sends key presses and compares the rendered frame
//! as text.
//!
//! Every test starts from the initial screen and navigates with key presses only.

use super::desk::{Folder, masked, squall};
use expect_test::{ExpectFile, expect_file};
use squall_replay::{Depth, Key, Look, Recording, Session, View, as_text, keys, picture, read};
use std::fs::File;

const PLAIN: Look = Look { depth: Depth::None, ascii: false };

fn recorded(run: &str) -> Recording {
    // Name the directory after the test's thread, so that each test gets its own.
    let name = std::thread::current().name().unwrap_or("screen").replace("::", "-");
    let folder = Folder::new(&name);
    let path = folder.path().join("run.trace").display().to_string();
    squall(&format!("run {run} --trace {path}"));
    let file = File::open(&path).expect("the trace was written");
    read(file).expect("a valid trace")
}

/// Opens a recording without the protocol's code, sends the keys in `text` and waits for the
/// session to settle.
fn typed(recording: Recording, text: &str) -> Session<'static> {
    let view = View::open(&recording, "squall replay office");
    let mut session = Session::new(recording, view, None);
    for key in keys(text).expect("valid key names") {
        let reply = session.press(key, 10);
        session.perform(reply);
    }
    session.settle();
    session
}

fn check(run: &str, keys: &str, size: (u16, u16), look: Look, want: ExpectFile) {
    let session = typed(recorded(run), keys);
    let drawn = picture(session.recording(), session.view(), size, look);
    want.assert_eq(&masked(&as_text(&drawn)));
}

macro_rules! moments {
    ($($name:ident: $run:literal, $keys:literal, $size:expr, $look:expr;)*) => {
        $(#[test]
        fn $name() {
            let want = expect_file![concat!("snapshots/screen_", stringify!($name), ".txt")];
            check($run, $keys, $size, $look, want);
        })*
    };
}

const WIDE: (u16, u16) = (120, 36);
const SMALL: (u16, u16) = (80, 24);
const ASCII: Look = Look { depth: Depth::None, ascii: true };

moments! {
    opens_at_the_violation: "office/bugs/stale --seed 4", "", WIDE, PLAIN;
    opens_small: "office/bugs/stale --seed 4", "", SMALL, PLAIN;
    cause_of_the_violation: "office/bugs/stale --seed 4", "hh", SMALL, PLAIN;
    the_story: "office/bugs/stale --seed 4", "s", WIDE, PLAIN;
    first_fault: "office/storm --seed 4", "]", WIDE, PLAIN;
    second_fault_small: "office/storm --seed 4", "]]4", SMALL, PLAIN;
    a_witness: "office/bugs/stale --seed 4", "VV1w", SMALL, PLAIN;
    no_later_witness: "office/bugs/stale --seed 4", "v", SMALL, PLAIN;
    searched_from_the_start: "office/bugs/stale --seed 4", "G/Write<Enter>", SMALL, PLAIN;
    causal_past: "office/bugs/stale --seed 4", "c", SMALL, PLAIN;
    concurrent: "office/bugs/stale --seed 4", "C", SMALL, PLAIN;
    filtered: "office/storm --seed 4", "fnode:n2 -kind:timer<Enter>G", SMALL, PLAIN;
    searched: "office/storm --seed 4", "/kind:client<Enter>n", SMALL, PLAIN;
    helped: "office/storm --seed 4", "?", SMALL, PLAIN;
    against_the_start: "office/storm --seed 4", "GDDu", WIDE, PLAIN;
    promises: "office/storm --seed 4", "G2", SMALL, PLAIN;
    history: "office/storm --seed 4", "G3", SMALL, PLAIN;
    in_flight: "office/storm --seed 4", ":40<Enter>5", SMALL, PLAIN;
    the_event_alone: "office/storm --seed 4", ":40<Enter>6z", SMALL, PLAIN;
    ascii: "office/bugs/stale --seed 4", "h", SMALL, ASCII;
    narrow: "office/bugs/stale --seed 4", "", (60, 16), PLAIN;
    hidden_lanes: "office/storm --seed 4 --set cluster.nodes=12", ":38<Enter>", (60, 16), PLAIN;
    narrow_with_a_panel: "office/bugs/stale --seed 4", "3", (60, 16), PLAIN;
    a_lane_for_each_kind: "office/storm --seed 4", "]o", SMALL, PLAIN;
    what_can_be_otherwise: "office/bugs/stale --seed 4", "hB", SMALL, PLAIN;
    a_trace_has_no_code: "office/bugs/stale --seed 4", "hBd", WIDE, PLAIN;
    a_count_is_typed: "office/bugs/stale --seed 4", "12", SMALL, PLAIN;
    too_small: "office/bugs/stale --seed 4", "", (58, 14), PLAIN;
}

/// Compares the output of `replay` with a snapshot, for a run whose protocol code is available.
fn shows(arguments: &str, want: ExpectFile) {
    let said = squall(&format!("replay office/{arguments} --headless"));
    assert_eq!((said.exit, said.err.as_str()), (0, ""), "{arguments}");
    want.assert_eq(&masked(&said.out));
}

macro_rules! with_code {
    ($($name:ident: $arguments:literal;)*) => {
        $(#[test]
        fn $name() {
            let want = expect_file![concat!("snapshots/screen_", stringify!($name), ".txt")];
            shows($arguments, want);
        })*
    };
}

with_code! {
    the_story_that_was_needed: "bugs/stale --seed 4 --keys s";
    what_if_it_were_lost: "bugs/stale --seed 4 --keys hBd";
    what_if_it_were_late: "bugs/stale --seed 4 --size 80x24 --keys hBl<Enter>";
    the_story_of_what_was_lost: "bugs/stale --seed 4 --size 80x24 --keys hBdvs";
    what_if_it_crashed: "bugs/stale --seed 4 --size 80x24 --keys hBc";
    what_if_all_were_drawn_anew: "bugs/stale --seed 4 --size 80x24 --keys hBr";
    back_from_a_what_if: "bugs/stale --seed 4 --size 80x24 --keys hBdb";
}

#[test]
fn a_what_if_is_the_same_run_until_it_is_another() {
    let lines = |keys: &str| {
        let run = "replay office/bugs/stale --seed 4 --headless --size 200x200";
        let said = squall(&format!("{run} --keys {keys}"));
        let numbered = |line: &&str| line.get(1..).is_some_and(|line| line.trim().starts_with('#'));
        said.out.lines().filter(numbered).map(str::to_string).collect::<Vec<String>>()
    };
    assert_ne!(lines("hG"), lines("hBdG"), "dropping the message should change the run");
    assert_eq!(lines("h"), lines("hBdb"), "going back should restore the original run");
}

#[test]
fn a_run_looks_the_same_taken_down_and_read_from_its_trace() {
    let run = "office/storm --seed 4";
    let mut session = typed(recorded(run), "");
    for event in (1..session.recording().last().0).step_by(40) {
        for key in keys(&format!(":{event}<Enter>")).expect("valid key names") {
            session.press(key, 10);
        }
        let read = picture(session.recording(), session.view(), WIDE, PLAIN);
        let taken = squall(&format!("replay {run} --headless --size 120x36 --at {event}")).out;
        assert_eq!(as_text(&read), taken, "at {event}");
    }
}

#[test]
fn colour_carries_nothing_alone() {
    let session = typed(recorded("office/bugs/stale --seed 4"), "");
    let draw =
        |depth| picture(session.recording(), session.view(), WIDE, Look { depth, ascii: false });
    let text = as_text(&draw(Depth::None));
    let mut looks = vec![draw(Depth::None)];
    for depth in [Depth::Sixteen, Depth::Palette, Depth::True] {
        let drawn = draw(depth);
        assert_eq!(as_text(&drawn), text);
        assert!(!looks.contains(&drawn), "{depth:?} renders the same as another depth");
        looks.push(drawn);
    }
}

#[test]
fn a_count_moves_so_far_and_leaves_the_panel() {
    let run = "office/storm --seed 4";
    let at = |keys: &str| {
        let session = typed(recorded(run), keys);
        (session.view().cursor, session.view().panel)
    };
    assert_eq!(at("jjjjj"), at("5j"));
    assert_eq!(at("12j"), at("5j7j"));
    assert_ne!(at("5").1, at("").1);
    assert_eq!(at("5]"), (at("]").0, at("5").1), "`]` takes no count, so 5 selects the panel");
    // After a pause, the digit selects a panel, but a following motion key still uses it as a
    // count.
    let mut session = typed(recorded(run), "5");
    session.press(Key::Char('j'), 10);
    assert_eq!((session.view().cursor, session.view().panel), at("5j"));
}

#[test]
fn every_key_keeps_the_cursor_in_the_run_at_every_size() {
    let mut session = typed(recorded("office/bugs/stale --seed 4"), "");
    let mut number = 12_345_u64;
    for _ in 0..3_000 {
        number =
            number.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let keys = "jkhl,.{}[]vVgGnN:/fFcCz1234567dDuwt +-se?ym'\t0n4%a~^^oBbSdlcr";
        let letter = keys.chars().nth((number >> 33) as usize % keys.len()).unwrap_or('j');
        let key = match letter {
            '^' => Key::Escape,
            '~' => Key::Enter,
            '\t' => Key::Tab,
            other => Key::Char(other),
        };
        let reply = session.press(key, 10);
        session.perform(reply);
        if number & 1 << 50 != 0 {
            session.settle();
        }
        let cursor = session.view().cursor;
        assert!(session.recording().event(cursor).is_some(), "{cursor:?} is out of bounds");
        let size = ((number >> 20) as u16 % 160 + 1, (number >> 40) as u16 % 60 + 1);
        let drawn = picture(session.recording(), session.view(), size, PLAIN);
        assert_eq!((drawn.area.width, drawn.area.height), size);
    }
}

#[test]
fn one_screen_is_printed_as_text() {
    let said = squall("replay office/bugs/stale --seed 4 --headless --size 80x24 --at 3");
    assert_eq!((said.exit, said.err.as_str(), said.out.lines().count()), (0, "", 24));
    assert!(said.out.contains("▌"), "{}", said.out);
    let said = squall("replay office/bugs/stale --seed 4");
    let want = "squall: replay needs a terminal; --headless prints one screen as text\n";
    assert_eq!((said.exit, said.err.as_str()), (2, want));
    let said = squall("replay office/bugs/stale --headless");
    let want = "squall: office/bugs/stale is a scenario: add --seed N to choose a run\n";
    assert_eq!((said.exit, said.err.as_str()), (2, want));
}

#[test]
fn a_cut_or_foreign_trace_is_told() {
    let folder = Folder::new("foreign-trace");
    let whole = folder.path().join("whole.trace").display().to_string();
    squall(&format!("run office/quiet --seed 4 --trace {whole}"));
    let bytes = std::fs::read(&whole).expect("file was written");
    let wrong = |name: &str, bytes: &[u8]| {
        let path = folder.with(name, bytes);
        let said = squall(&format!("replay {path} --headless"));
        assert_eq!((said.exit, said.out.as_str()), (2, ""));
        said.err.replace(&path, "FILE")
    };
    assert_eq!(
        wrong("cut.trace", &bytes[..bytes.len() / 2]),
        "squall: FILE: the file is cut off\n"
    );
    assert_eq!(wrong("empty.trace", b""), "squall: FILE: not a trace: the file is empty\n");
    let told = wrong("other.trace", b"hello\n");
    assert!(told.starts_with("squall: FILE: not a trace: its first line is not JSON"), "{told}");
    let told = wrong("old.trace", b"{\"header\":{\"version\":1}}\n");
    let want = "squall: FILE: not a trace: unsupported version 1; this squall reads 2\n";
    assert_eq!(told, want);
}
