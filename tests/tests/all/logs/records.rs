//! Tests of the records that a reader receives from `tracing` and `log`.

use super::fixture::{SEEN, Scripted, Tasks, collect, one_node, run};
use squall::engine::subject::RunOptions;
use squall::logs::{Level, LogFilter, LogFilterError};
use std::sync::{Arc, Mutex};
use tracing::span::{Attributes, Id, Record};

const TORN: &str = "n1 0.000 WARN wal::segment: recover{segment=3}: torn probe offset=512";
const HELLO: &str = "n1 2.000 INFO net: hello probe peer=\"a\"";
const DETAIL: &str = "n1 2.000 DEBUG net: detail";

fn lines(script: &str, filter: Option<&str>) -> Vec<String> {
    collect::<Scripted>(&one_node(script), filter).lines()
}

#[test]
fn records_have_node_time_spans_and_fields() {
    assert_eq!(lines("levels", None), [TORN, HELLO]);
}

#[test]
fn parallel_runs_keep_their_own_filters() {
    let cases: [(&str, &[&str]); 4] = [
        ("trace", &[TORN, HELLO, DETAIL]),
        ("off", &[]),
        ("net", &[HELLO, DETAIL]),
        ("DEBUG, net=off,", &[TORN]),
    ];
    std::thread::scope(|scope| {
        for (filter, want) in cases {
            scope.spawn(move || {
                (0..20).for_each(|_| assert_eq!(lines("levels", Some(filter)), want))
            });
        }
    });
}

#[test]
fn nothing_is_formatted_without_reader() {
    lines("levels", Some("trace"));
    assert_eq!(SEEN.take(), ["formatted"; 2]);
    run::<Scripted>(&one_node("levels"), RunOptions::default());
    assert_eq!(SEEN.take(), [""; 0]);
}

#[test]
fn records_of_panicking_handler_are_kept() {
    assert_eq!(lines("panic", None), ["n1 0.000 ERROR t: last words"]);
}

#[test]
fn event_keeps_latest_records_and_counts_the_rest() {
    let records = collect::<Scripted>(&one_node("flood"), None).0;
    assert_eq!((records.len(), records[0].dropped), (1_001, Some(500)));
    assert_eq!((&*records[1].message, &*records[1_000].message), ("500", "1499"));
}

#[test]
fn hostile_values_are_escaped_caught_and_truncated() {
    let lines = lines("hostile", None);
    assert_eq!(lines[0], "n1 0.000 INFO t: a\\nb\\u{1b}[2J</script>");
    assert_eq!(lines[1], "n1 0.000 INFO t: value <formatting panicked>");
    assert!(lines[2].ends_with("é… (5904 more bytes)"));
}

#[test]
fn spans_of_interleaved_tasks_stay_with_their_node() {
    let mut lines = collect::<Tasks>("[cluster]\nnodes = 2", None).lines();
    lines.sort();
    let want = ["n1", "n2"].map(|id| {
        [
            format!("{id} 1.000 INFO t: main{{id={id}}}:job{{job=1 done=true}}: woke"),
            format!("{id} 2.000 INFO t: main{{id={id}}}:job{{job=2 done=true}}: woke"),
            format!("{id} 5.000 INFO t: main{{id={id}}}: end"),
        ]
    });
    assert_eq!(lines, want.concat());
}

/// A subscriber that notes its calls for the target `wal`.
struct OwnSubscriber(Arc<Mutex<Vec<String>>>);

impl OwnSubscriber {
    fn note(&self, call: String) {
        self.0.lock().expect("no holder panics").push(call);
    }
}

impl tracing::Subscriber for OwnSubscriber {
    fn enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        metadata.target().starts_with("wal")
    }

    fn new_span(&self, _: &Attributes<'_>) -> Id {
        Id::from_u64(7)
    }

    fn record(&self, _: &Id, _: &Record<'_>) {}

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn event(&self, _: &tracing::Event<'_>) {
        self.note(squall::current().expect("a node is running").to_string());
    }

    fn enter(&self, id: &Id) {
        self.note(format!("enter {}", id.into_u64()));
    }

    fn exit(&self, id: &Id) {
        self.note(format!("exit {}", id.into_u64()));
    }
}

#[test]
fn own_subscriber_sees_the_same_with_and_without_reader() {
    for (filter, want) in [("info", &[TORN, HELLO][..]), ("net=info", &[HELLO])] {
        let calls = Arc::new(Mutex::new(Vec::new()));
        let subscriber = OwnSubscriber(calls.clone());
        let lines = tracing::subscriber::with_default(subscriber, || lines("levels", Some(filter)));
        assert_eq!(lines, want);
        let calls = calls.lock().expect("no holder panics");
        assert_eq!(*calls, ["enter 7", "#1 0.000 n1", "exit 7"].repeat(2));
    }
}

struct OwnLogger;

impl log::Log for OwnLogger {
    fn enabled(&self, _: &log::Metadata<'_>) -> bool {
        true
    }

    fn log(&self, record: &log::Record<'_>) {
        if std::thread::current().name().is_some_and(|name| name.contains("own_logger")) {
            SEEN.with_borrow_mut(|seen| seen.push(record.target().to_string()));
        }
    }

    fn flush(&self) {}
}

#[test]
fn own_logger_can_be_installed_after_recorded_run() {
    lines("levels", None);
    squall::logs::set_logger(OwnLogger, log::LevelFilter::Info).expect("the first logger");
    assert!(squall::logs::set_logger(OwnLogger, log::LevelFilter::Info).is_err());
    assert_eq!(lines("levels", Some("trace")), [TORN, HELLO, DETAIL]);
    let received = SEEN.take().iter().filter(|target| *target == "net").count();
    assert_eq!(received, 2, "one record of level info in each of two runs");
}

#[test]
fn longest_prefix_and_last_directive_win() {
    let filter: LogFilter = "a::b=trace,a=off,warn,c=1,c=info".parse().expect("a valid filter");
    assert!(filter.enables(Level::Trace, "a::b::c") && !filter.enables(Level::Error, "a::x"));
    assert!(filter.enables(Level::Info, "c") && !filter.enables(Level::Info, "d"));
}

#[test]
fn invalid_filters_are_rejected() {
    let error = |text: &str| text.parse::<LogFilter>().expect_err(text);
    assert_eq!(error(" ,"), LogFilterError::Empty);
    assert_eq!(error("info,a=loud"), LogFilterError::UnknownLevel("loud".into()));
    assert_eq!(error("a[span]=info"), LogFilterError::Unsupported("a[span]=info".into()));
    for text in ["=info", "a=b=c", "info debug"] {
        assert_eq!(error(text), LogFilterError::Malformed(text.into()));
    }
}
