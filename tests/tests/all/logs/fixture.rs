//! A protocol whose nodes run one of several scripts, and helpers that read its log records.

use squall::engine::event::Event;
use squall::engine::scenario::Document;
use squall::engine::subject::{Planner, RunOptions};
use squall::engine::trace::{LogRecord, Reader, RunState};
use squall::prelude::*;
use squall::{Outcome, ProtocolSubject, Subject};
use std::cell::RefCell;
use std::fmt;
use tracing::Instrument;

thread_local! {
    /// What the fixture has observed on this thread.
    pub(super) static SEEN: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

fn note_current(place: &str) {
    let current = squall::current().map_or("none".to_string(), |current| current.to_string());
    SEEN.with_borrow_mut(|seen| seen.push(format!("{place}: {current}")));
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum Script {
    #[default]
    Levels,
    Context,
    Panic,
    Flood,
    Hostile,
    Assert,
    AssertAfterCrash,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Config {
    /// What each node does when it starts.
    pub(super) script: Script,
}

/// A value that notes when it is formatted, and logs while it is.
struct Probe;

impl fmt::Display for Probe {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        SEEN.with_borrow_mut(|seen| seen.push("formatted".to_string()));
        log::error!("nested");
        tracing::error!("nested");
        f.write_str("probe")
    }
}

struct Unprintable;

impl fmt::Display for Unprintable {
    fn fmt(&self, _: &mut fmt::Formatter<'_>) -> fmt::Result {
        panic!("cannot be formatted")
    }
}

pub(super) struct ScriptedNode {
    script: Script,
    restarts: u32,
}

impl Node for ScriptedNode {
    type Message = ();
    type Timer = Never;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        match self.script {
            Script::Levels => {
                let _span = tracing::info_span!(target: "wal", "recover", segment = 3).entered();
                tracing::warn!(target: "wal::segment", offset = 512, "torn {}", Probe);
                cx.work(Span::millis(2));
                log::info!(target: "net", peer = "a"; "hello {}", Probe);
                log::debug!(target: "net", "detail");
            }
            Script::Context => {
                cx.work(Span::millis(2));
                note_current("work");
                cx.disk().sync();
                note_current("sync");
            }
            Script::Panic => {
                tracing::error!(target: "t", "last words");
                panic!("gave up");
            }
            Script::Flood => (0..1_500).for_each(|index| log::info!(target: "t", "{index}")),
            Script::Hostile => {
                log::info!(target: "t", "a\nb\u{1b}[2J</script>");
                tracing::info!(target: "t", "value {}", Unprintable);
                log::info!(target: "t", "{}", "é".repeat(5_000));
            }
            Script::Assert => {
                cx.always_with("fine", true, Probe);
                cx.always_with("fits", false, format_args!("len={}\n", 7));
                cx.always("second", false);
            }
            Script::AssertAfterCrash => {
                cx.work(Span::millis(100));
                cx.always_with("fits", false, format_args!("restarts={}", self.restarts));
            }
        }
    }

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, (): ()) {}
}

impl Drop for ScriptedNode {
    fn drop(&mut self) {
        if self.script == Script::Context {
            note_current("drop");
        }
    }
}

pub(super) struct Scripted;

impl Protocol for Scripted {
    const NAME: &'static str = "scripted";
    type Config = Config;
    type Node = ScriptedNode;
    type Model = NoClients;

    fn node(config: &Config, boot: Boot) -> ScriptedNode {
        if config.script == Script::Context {
            note_current("new");
        }
        ScriptedNode { script: config.script, restarts: boot.restarts }
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, ()) {
        (cluster.any(), ())
    }

    fn answer((): ()) -> Option<Reply<NoClients>> {
        None
    }

    fn properties(config: &Config) -> Properties<Self> {
        let script = config.script;
        Properties::none().always("watched", "A monitor runs.", move |_, _| {
            assert!(script != Script::Context || squall::current().is_none());
            Ok(())
        })
    }
}

/// Nodes whose tasks interleave inside spans.
pub(super) struct Tasks;

impl Protocol for Tasks {
    const NAME: &'static str = "tasks";
    type Config = ();
    type Node = squall::TaskNode<()>;
    type Model = NoClients;

    fn node((): &(), _: Boot) -> squall::TaskNode<()> {
        squall::task_node(|cx| async move {
            // This guard stays entered while the other node runs.
            let _guard = tracing::info_span!("main", id = %cx.id()).entered();
            for job in 1..=2 {
                let span = tracing::info_span!("job", job, done = tracing::field::Empty);
                let handle = cx.clone();
                let work = async move {
                    handle.sleep(Span::millis(job)).await;
                    tracing::Span::current().record("done", true);
                    tracing::info!(target: "t", "woke");
                };
                drop(cx.spawn(work.instrument(span)));
            }
            cx.sleep(Span::millis(5)).await;
            tracing::info!(target: "t", "end");
        })
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, ()) {
        (cluster.any(), ())
    }

    fn answer((): ()) -> Option<Reply<NoClients>> {
        None
    }
}

#[derive(Default)]
pub(super) struct Collector(pub(super) Vec<LogRecord>);

impl Reader for Collector {
    fn event(&mut self, event: &Event, state: &dyn RunState) {
        self.0.extend(state.logs(event.id));
    }
}

impl Collector {
    pub(super) fn lines(&self) -> Vec<String> {
        self.0.iter().map(|record| format!("{} {} {record}", record.node, record.time)).collect()
    }
}

pub(super) fn one_node(script: &str) -> String {
    format!("[cluster]\nnodes = 1\n[disk]\nsync = \"1ms\"\n[config]\nscript = \"{script}\"\n")
}

pub(super) fn run<P: Protocol>(scenario: &str, options: RunOptions<'_>) -> Outcome {
    squall::logs::init();
    let subject = ProtocolSubject::<P>::new();
    let document = Document::parse_in_test("test", scenario, P::NAME).expect("valid TOML");
    let plan = Planner::new(&subject, document).and_then(|planner| planner.plan(1));
    subject
        .run_with(&plan.expect("a valid scenario"), options)
        .expect("a valid plan")
        .report
        .outcome
}

/// Runs a scenario with a reader, and checks that the outcome is the same without it.
pub(super) fn collect<P: Protocol>(scenario: &str, filter: Option<&str>) -> Collector {
    let mut collector = Collector::default();
    let filter = filter.map(|filter| filter.parse().expect("a valid filter"));
    let options = RunOptions::default().with_reader(Some(&mut collector)).with_log_filter(filter);
    assert_eq!(run::<P>(scenario, options), run::<P>(scenario, RunOptions::default()));
    collector
}
