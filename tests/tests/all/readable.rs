//! Checks that people see node names and rounded times, while protocol code, fingerprints and
//! causes keep the plain text.

use expect_test::expect;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall::prelude::*;
use squall_engine::derived::{DerivedMeasure, Formula};
use squall_engine::event::Event;
use squall_engine::ids::{LocalTime, WallTime};
use squall_engine::plan::Plan;
use squall_engine::run::Outcome;
use squall_engine::scenario::{Document, Roster};
use squall_engine::subject::{Planner, ProtocolSubject, RunOptions, Subject};
use squall_engine::trace::{Reader, RunState};
use squall_explore::Symptom;
use squall_explore::capture::Capture;
use squall_explore::causal_history::CausalHistoryReader;
use squall_explore::fingerprint::Fingerprint;
use std::fmt::{self, Write};

const HUB: NodeId = NodeId::node(0);
const LEAF: NodeId = NodeId::node(1);
const ODD_SPAN: Span = Span::nanos(645_922_815);

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Mistake {
    #[default]
    None,
    Monitor,
    AtEnd,
    Panic,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct Settings {
    /// How the run fails.
    mistake: Mistake,
    /// Whether the timer prints a string instead of formatting its node id.
    literal: bool,
}

#[derive(Clone, Debug, Hash)]
enum Message {
    Lease(NodeId, Option<Span>, LocalTime, WallTime, String),
    Ask(Request<Register>),
    Tell(Reply<Register>),
}

/// A timer whose text starts with a node id.
#[derive(Clone, PartialEq, Eq, Hash)]
struct PeerTimer(Option<NodeId>);

impl fmt::Debug for PeerTimer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Some(id) => write!(f, "{id}"),
            None => f.write_str("n2"),
        }
    }
}

struct Member {
    settings: Settings,
    has_fired: bool,
}

impl Node for Member {
    type Message = Message;
    type Timer = PeerTimer;

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        if cx.id() != HUB {
            return;
        }
        assert_eq!(cx.name(LEAF), "leaf1");
        let plain = format!("{LEAF:?} {ODD_SPAN} {ODD_SPAN:?} {:?}", LocalTime::from_nanos(5));
        assert_eq!(plain, "n2 645922815ns Span(645922815) LocalTime(5)");
        cx.note(format!("{plain} key n1"));
        cx.note(format_args!("{LEAF:>6}"));
        cx.set_timer(PeerTimer((!self.settings.literal).then_some(LEAF)), Span::millis(5));
        cx.work(Span::millis(1));
        let (now, wall) = (cx.now(), cx.wall_clock());
        cx.send(LEAF, Message::Lease(HUB, Some(Span::secs(1)), now, wall, LEAF.to_string()));
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        if let Message::Ask(request) = message {
            cx.send(from, Message::Tell(request.reply(RegisterAnswer::Value(0))));
        }
    }

    fn on_timer(&mut self, _: &mut Context<'_, Self>, _: PeerTimer) {
        self.has_fired = true;
        let operator = NodeId::client(0);
        assert!(self.settings.mistake != Mistake::Panic, "{LEAF} kept {operator} {ODD_SPAN:?}");
    }

    fn view(&self, view: &mut View) {
        if self.has_fired {
            view.field("key", "n2");
            view.field("peer", LEAF);
            let peers = format!("{:?}", [HUB]);
            assert_eq!(peers, "[n1]");
            view.field("peers", peers);
        }
    }
}

struct Star;

impl Protocol for Star {
    const NAME: &'static str = "star";
    const KINDS: &'static [&'static str] = &["hub", "leaf"];
    const DERIVED: &'static [DerivedMeasure] = &[DerivedMeasure {
        name: "availability",
        about: "operations that succeeded, as a share of all",
        formula: Formula::Ratio { part: "good", whole: "operations" },
    }];
    type Config = Settings;
    type Node = Member;
    type Model = Register;

    fn node(settings: &Settings, _: Boot) -> Member {
        Member { settings: *settings, has_fired: false }
    }

    fn ask(request: Request<Register>, _: &Cluster<'_>) -> (NodeId, Message) {
        (HUB, Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Register>> {
        if let Message::Tell(reply) = message { Some(reply) } else { None }
    }

    fn properties(&Settings { mistake, .. }: &Settings) -> Properties<Star> {
        Properties::<Star>::none()
            .always("quiet", "No timer fires.", move |world, moment| {
                let has_fired = moment.node_at_rest(world).is_some_and(|(_, node)| node.has_fired);
                if has_fired && mistake == Mistake::Monitor {
                    let message = format!("{LEAF} kept n1, n22 and \"n2\" for {ODD_SPAN}");
                    return Err(PropertyFailure::new("fired", message));
                }
                Ok(())
            })
            .always_at_end("lasts", "Leases last.", move |_, _| {
                let (lasted, lease) = (Span::nanos(1_999_612_345), Span::secs(2));
                let message = format!("{HUB}'s lease ended after {lasted}, not {lease}");
                if mistake == Mistake::AtEnd {
                    return Err(PropertyFailure::new("early", message));
                }
                Ok(())
            })
    }
}

fn plan(clients: u32, tables: &str) -> Plan {
    let text = format!(
        "[scenario]\nduration = '1s'\ncalm = '0s'\n[network]\nlatency = '10ms'\n\
         [cluster]\nnodes = {{ hub = 1, leaf = 1 }}\nclients = {clients}\n{tables}"
    );
    let document = Document::parse_in_test("star", &text, "star").expect("the text is TOML");
    let subject = ProtocolSubject::<Star>::new();
    let planner = Planner::new(&subject, document).expect("the scenario is valid");
    planner.plan(1).expect("the plan is valid")
}

fn run(plan: &Plan, reader: Option<&mut dyn Reader>) -> Outcome {
    let options = RunOptions::default().with_reader(reader);
    let output = ProtocolSubject::<Star>::new().run_with(plan, options);
    output.expect("the plan is valid").report.outcome
}

/// Writes one line per event, with the fields of the node's view.
struct Transcript {
    wants_text: bool,
    text: String,
}

impl Reader for Transcript {
    fn wants_text(&self) -> bool {
        self.wants_text
    }

    fn event(&mut self, event: &Event, state: &dyn RunState) {
        self.text += &event.describe();
        for (name, value) in event.place.and_then(|id| state.view(id)).unwrap_or_default().fields()
        {
            write!(self.text, " {name}={value}").expect("writing to a string succeeds");
        }
        self.text.push('\n');
    }
}

/// Runs `plan` with and without a reader, and checks that the outcome is the same.
fn observe(plan: &Plan, wants_text: bool) -> (Outcome, String) {
    let mut transcript = Transcript { wants_text, text: String::new() };
    let outcome = run(plan, Some(&mut transcript));
    assert_eq!(outcome, run(plan, None));
    (outcome, transcript.text)
}

fn failure(mistake: &str) -> (Outcome, String) {
    let (outcome, _) = observe(&plan(0, &format!("[config]\nmistake = '{mistake}'")), true);
    let message = outcome.violation().expect("the run fails").sentence.clone();
    (outcome, message)
}

#[test]
fn events_and_views_show_names_and_rounded_times() {
    let faults = "[[faults]]\nname = 'dies'\nat = '20ms'\nnodes = 'leaf1'\n\
                  crash = { down = '1ms' }\n\
                  [[faults]]\nat = '30ms'\nfor = '1ms'\nnodes = 'leaf1'\npause = {}";
    expect![[r#"
        boots · leaf1 646ms 646ms 0.000ms key n1 ·  leaf1
        boots
        sends Lease to leaf1
        timer leaf1 key=n2 peer=leaf1 peers=[hub1]
        Lease(hub1, Some(1s), 467359.033ms, 00:00:00.001000, "n2")
        crash leaf1 ("dies")
        crashes
        crash ends: leaf1 ("dies")
        boots again (1)
        pause leaf1
        pauses
        pause ends: leaf1
        resumes
    "#]]
    .assert_eq(&observe(&plan(0, faults), true).1);
}

#[test]
fn reader_without_text_gets_plain_views() {
    let (_, transcript) = observe(&plan(0, ""), false);
    assert!(transcript.contains("key=n2 peer=n2 peers=[n1]"), "{transcript}");
}

#[test]
fn trigger_compares_plain_field() {
    let fault = "[[faults]]\nwhen = { field = 'peer=n2' }\nnodes = 'leaf1'\ncrash = {}";
    assert_eq!(observe(&plan(0, fault), true).0.strikes.len(), 1);
}

#[test]
fn violation_replaces_only_values_that_the_monitor_formatted() {
    assert_eq!(failure("monitor").1, "leaf1 kept n1, n22 and \"n2\" for 646ms");
}

#[test]
fn rounding_keeps_different_durations_apart() {
    assert_eq!(failure("at-end").1, "hub1's lease ended after 1.9996s, not 2s");
}

#[test]
fn panic_shows_names_and_keeps_its_cause() {
    let (outcome, message) = failure("panic");
    assert_eq!(message, "a handler of hub1 panicked: leaf1 kept c1 646ms");
    let symptom = Symptom::from_outcome(&outcome, None).expect("the run fails");
    assert_eq!(symptom.cause.as_deref(), Some("… kept … …"));
}

#[test]
fn fingerprint_ignores_name_at_start_of_timer() {
    let fingerprint = |literal: bool| {
        let plan = plan(0, &format!("[config]\nmistake = 'monitor'\nliteral = {literal}"));
        let (mut direct, mut replayed) =
            (CausalHistoryReader::default(), CausalHistoryReader::default());
        let mut capture = Capture::new();
        run(&plan, Some(&mut direct));
        let outcome = run(&plan, Some(&mut capture));
        capture.replay(Roster::new(&plan.cluster, Star::KINDS), &mut replayed);
        let violation = outcome.violation().expect("the run fails");
        [direct, replayed].map(|reader| Fingerprint::from_run(&plan, violation, &reader))
    };
    assert_eq!(fingerprint(false), fingerprint(true));
}

#[test]
fn spans_are_rounded_to_three_digits() {
    let nanos = [0, 7, 1_234, 999_999_999, 1_500_000_000, 25_872_097_839, 3_700_600_000_000, !0];
    let texts = nanos.map(|nanos| Span::nanos(nanos).to_rounded_string());
    assert_eq!(texts.join(" "), "0s 7ns 1.23us 1s 1500ms 25.9s 3701s forever");
}

#[test]
fn availability_of_a_phase_includes_operations_from_before_it() {
    let workload = "[workload]\nmix = { read = 1 }\narrivals = { even = '1000/s' }\n\
                    [[workload.phases]]\nname = 'lull'\nat = '500ms'\nfor = '40ms'\n\
                    arrivals = { even = '100/s' }";
    let outcome = run(&plan(1, workload), None);
    let lull = &outcome.stats.phases[1];
    assert!(lull.sums.good > lull.sums.called, "{:?}", lull.sums);
    assert_eq!(lull.derived[0].map(|share| share.raw), Some(1_000_000));
}

#[test]
fn node_kinds_are_not_inflected() {
    let counts = [(3, "redis"), (1, "orders"), (2, "node")];
    let texts = counts.map(|(count, kind)| squall_check::markup::format_node_count(count, kind));
    assert_eq!(texts, ["3 redis nodes", "1 orders node", "2 nodes"]);
}
