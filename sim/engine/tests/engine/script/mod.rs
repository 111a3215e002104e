//! A protocol whose handlers are defined by a script, so that a kernel test consists of a short
//! script and an expected transcript.
//!
//! Each line of a script defines a handler (`n1 start: work 2ms; send n2 a`), a fault
//! (`fault { … }`) or a setting (`set network.loss=5%`). A line that starts with `+` continues the
//! previous line.

mod actor;
mod environment;

pub use actor::{Config, Script, ScriptProtocol, ScriptedNode};

use crate::support;
use squall_check::{History, RegisterAnswer, RegisterOp};
use squall_engine::event::{Event, EventKind};
use squall_engine::ids::NodeId;
use squall_engine::plan::Plan;
use squall_engine::protocol::Protocol;
use squall_engine::run::{Ending, Observer, Outcome, run as drive};
use squall_engine::scenario::Document;
use squall_engine::sim::Sim;
use squall_engine::subject::{Planner, ProtocolSubject};

/// The results of running a script.
pub struct ScriptRun {
    /// The events of the run, one per line.
    pub transcript: String,
    pub outcome: Outcome,
    /// The observations that the monitors logged.
    pub observations: Vec<String>,
    pub history: History<RegisterOp, RegisterAnswer>,
}

/// Converts a script to scenario TOML and a list of `--set` settings.
fn script_to_scenario(script: &str) -> (String, Vec<String>) {
    let (mut faults, mut handlers, mut settings) = (Vec::new(), String::new(), Vec::new());
    let mut lines: Vec<String> = Vec::new();
    for line in script.lines().map(str::trim).filter(|line| !line.is_empty()) {
        match (line.strip_prefix("+ "), lines.last_mut()) {
            (Some(more), Some(last)) => last.push_str(&format!(" {more}")),
            _ => lines.push(line.to_string()),
        }
    }
    for line in &lines {
        if let Some(fault) = line.strip_prefix("fault ") {
            faults.push(fault.to_string());
        } else if let Some(setting) = line.strip_prefix("set ") {
            settings.push(setting.to_string());
        } else {
            let (key, script) =
                line.split_once(':').expect("a handler line is `node event: steps`");
            handlers.push_str(&format!("\"{key}\" = \"{}\"\n", script.trim()));
        }
    }
    let text = format!(
        "faults = [{}]\n\
         [scenario]\nduration = \"1s\"\ncalm = \"0s\"\n\
         [cluster]\nnodes = 3\nclients = 0\n\
         [network]\nlatency = \"1ms\"\n\
         [workload]\nmix = {{ write = 1 }}\n\
         [checks]\nconsistency = \"none\"\neventually = []\n\
         [config.on]\n{handlers}",
        faults.join(", ")
    );
    (text, settings)
}

/// Builds the plan for a script and a seed.
pub fn plan(script: &str, seed: u64) -> Plan {
    plan_for::<false>(script, seed)
}

/// Like [`plan`], but uses streams if `STREAM` is true. Connection faults need streams.
pub fn plan_for<const STREAM: bool>(script: &str, seed: u64) -> Plan {
    let (text, settings) = script_to_scenario(script);
    let mut document = Document::parse_in_test("script.toml", &text, "script")
        .expect("the script yields valid TOML");
    for setting in settings {
        document.set(&setting).expect("a script's settings are known");
    }
    let subject = const { &ProtocolSubject::<ScriptProtocol<STREAM, false>>::new() };
    let planner = Planner::new(subject, document);
    planner.expect("a script is a valid scenario").plan(seed).expect("planning succeeds")
}

/// Creates a simulation of `plan` and returns it with its monitor log.
pub fn new_sim(plan: Plan) -> (Sim<Script>, actor::MonitorLog) {
    new_sim_with_links(plan)
}

fn new_sim_with_links<const STREAM: bool, const LIFECYCLE: bool>(
    plan: Plan,
) -> (Sim<ScriptProtocol<STREAM, LIFECYCLE>>, actor::MonitorLog) {
    let config: Config = serde_json::from_value(plan.config.clone()).expect("the config is valid");
    let observations = config.seen.clone();
    (Sim::new(plan, config), observations)
}

pub fn run_plan(plan: Plan) -> ScriptRun {
    run_with_links::<false, false>(plan)
}

/// Runs a script's plan over stream links.
pub fn run_over_streams(plan: Plan) -> ScriptRun {
    run_with_links::<true, false>(plan)
}

/// Runs a script's plan with nodes that shut down in order and close their connections.
pub fn run_with_lifecycle(plan: Plan) -> ScriptRun {
    run_with_links::<true, true>(plan)
}

/// Runs a plan over stream links without an observer and returns its digest.
pub fn digest_over_streams(plan: Plan) -> squall_engine::digest::Digest {
    let (mut sim, _) = new_sim_with_links::<true, false>(plan);
    drive(&mut sim, &mut squall_engine::run::NullObserver).digest
}

fn run_with_links<const STREAM: bool, const LIFECYCLE: bool>(plan: Plan) -> ScriptRun {
    let (mut sim, observations) = new_sim_with_links::<STREAM, LIFECYCLE>(plan);
    let mut recorder = TranscriptRecorder::default();
    let outcome = drive(&mut sim, &mut recorder);
    match &outcome.ending {
        Ending::Passed => {}
        Ending::Violated(violation) => recorder.transcript.push_str(&format!(
            "violated {} at {}: {}\n",
            violation.signature(),
            violation.event,
            violation.sentence
        )),
        Ending::Undecided(reason) => {
            recorder.transcript.push_str(&format!("undecided: {reason}\n"))
        }
        Ending::OutOfSteps(reason) => recorder.transcript.push_str(&format!("stopped: {reason}\n")),
    }
    let history = sim.history().clone();
    ScriptRun {
        transcript: recorder.transcript,
        outcome,
        observations: observations.take(),
        history,
    }
}

/// Runs a script with seed 1.
pub fn run(script: &str) -> ScriptRun {
    run_plan(plan(script, 1))
}

/// Runs a script and compares its transcript with the snapshot `want`.
#[track_caller]
pub fn assert_transcript(script: &str, want: expect_test::Expect) {
    want.assert_eq(&run(script).transcript);
}

/// An observer that records a transcript. It omits initial boot events that have no text.
#[derive(Default)]
pub struct TranscriptRecorder {
    pub transcript: String,
}

impl<P: Protocol>
    Observer<P, squall_engine::decider::SeededDecider, squall_engine::host::NativeHost<P>>
    for TranscriptRecorder
{
    fn reads(&self) -> bool {
        true
    }

    fn event(&mut self, _: &Sim<P>, event: &Event) {
        if event.kind != (EventKind::Start { restarts: 0 }) || event.text.is_some() {
            self.transcript.push_str(&format_event(event));
        }
    }
}

/// Formats an event as a transcript line.
pub fn format_event(event: &Event) -> String {
    let at = event.at.to_string();
    let operator = matches!(event.kind, EventKind::Operate);
    let participant = match event.place {
        Some(_) if operator => "operator ".to_string(),
        participant => {
            participant.map_or(String::new(), |participant: NodeId| format!("{participant} "))
        }
    };
    let text = event.text.as_deref().unwrap_or_default();
    let description = match event.kind {
        EventKind::Start { restarts: 0 } => format!("starts {text}"),
        EventKind::Start { .. } => format!("restarts {text}"),
        EventKind::Deliver { from, .. } => format!("gets {text} from {from}"),
        EventKind::Timer => format!("timer {text}"),
        EventKind::Synced => format!("completes a sync {text}"),
        EventKind::Effect => text.to_string(),
        EventKind::Idle => format!("is idle {text}"),
        EventKind::Lost { from, to, loss } => {
            format!("{text} from {from} to {to} {}", loss.words())
        }
        EventKind::Invoke => format!("invokes {text}"),
        EventKind::TimedOut => "times out".to_string(),
        EventKind::Retry => "retries".to_string(),
        EventKind::Begin { .. } => format!("+ {text}"),
        EventKind::End { .. } => format!("- {text}"),
        EventKind::Skip { .. } => format!("/ {text}"),
        EventKind::Turn { .. } => format!("~ {text}"),
        EventKind::Session { .. } | EventKind::Resend { .. } => text.to_string(),
        EventKind::Crash => "crashes".to_string(),
        EventKind::Pause => "is paused".to_string(),
        EventKind::Resume => "goes on".to_string(),
        EventKind::Operate => text.to_string(),
        EventKind::Calm => "calm".to_string(),
    };
    format!(
        "{} {}\n",
        support::trim_trailing_zeros(&at),
        format!("{participant}{description}").trim_end()
    )
}
