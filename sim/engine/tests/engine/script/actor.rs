//! The scripted node. Each handler looks up its steps in the script and executes them.

use super::environment::{PanickingRegister, TamperingNetwork, route_request};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use squall_check::{RegisterAnswer, RegisterOp};
use squall_engine::clock::WALL_EPOCH;
use squall_engine::ids::{LocalTime, NodeId};
use squall_engine::monitor::{Moment, Properties, PropertyFailure, World};
use squall_engine::network::NetworkModel;
use squall_engine::node::{Context, DiskError, Node, Session, Ticket};
use squall_engine::protocol::{
    Boot, Change, Cluster, Links, Measure, Protocol, Reconfigured, Reply, Request,
};
use squall_engine::scenario::bound::Unit;
use squall_engine::units::Span;
use squall_engine::view::View;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt;
use std::rc::Rc;

/// A shared log of the monitors' observations.
#[derive(Clone, Debug, Default)]
pub struct MonitorLog(Rc<RefCell<Vec<String>>>);

impl MonitorLog {
    fn push(&self, line: String) {
        self.0.borrow_mut().push(line);
    }

    pub fn take(&self) -> Vec<String> {
        self.0.take()
    }
}

/// The configuration of the scripted protocol.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(default)]
pub struct Config {
    /// The steps of each handler, keyed by node and event: `n1 start`, `* hello`, `n2 timer t`,
    /// `n1 synced`.
    pub on: BTreeMap<String, String>,
    /// Whether the network tampers with n1's messages to n3 and drops n1's `secret` messages.
    pub liar: bool,
    #[serde(skip)]
    #[schemars(skip)]
    pub seen: MonitorLog,
}

/// The scripted protocol. It uses stream links if `STREAM` is true, and datagram links otherwise.
/// With `LIFECYCLE`, its nodes shut down in order and close their connections.
pub struct ScriptProtocol<const STREAM: bool, const LIFECYCLE: bool = false>;

/// The scripted protocol over datagram links.
pub type Script = ScriptProtocol<false>;

/// A message of the scripted protocol. It carries script text, a client request or reply, or a
/// membership change or its result.
#[derive(Clone, Hash)]
pub enum Message {
    Word(String),
    Ask(Request<PanickingRegister>),
    Tell(Reply<PanickingRegister>),
    Change(Change),
    Changed(Reconfigured),
}

impl fmt::Debug for Message {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Message::Word(text) => f.write_str(text),
            Message::Ask(request) => write!(f, "ask {}", request.operation()),
            Message::Tell(reply) => write!(f, "tell {}", reply.number),
            Message::Change(change) => write!(f, "{change:?}"),
            Message::Changed(result) => write!(f, "{result:?}"),
        }
    }
}

/// A node whose handlers execute the steps of a script.
pub struct ScriptedNode {
    config: Config,
    restarts: u32,
    booted_at: LocalTime,
    requests: Vec<(Request<PanickingRegister>, NodeId)>,
    is_initial_member: bool,
    pending_change: Option<(Change, NodeId)>,
    pub x: u64,
    role: &'static str,
    term: u64,
}

fn find_declared_name(names: &[&'static str], name: &str) -> &'static str {
    names.iter().find(|other| **other == name).copied().expect("the name is declared")
}

fn parse_span(text: &str) -> Span {
    text.parse().expect("a duration")
}

fn parse_node_id(name: &str) -> NodeId {
    let number: u32 = name[1..].parse().expect("a name such as n1");
    if name.starts_with('c') { NodeId::client(number - 1) } else { NodeId::node(number - 1) }
}

type Cx<'a> = Context<'a, ScriptedNode>;

impl ScriptedNode {
    /// Returns the number of client requests that this node has received.
    pub fn request_count(&self) -> usize {
        self.requests.len()
    }

    fn run_handler(&mut self, cx: &mut Cx<'_>, event: &str) {
        let own = format!("{} {event}", cx.id());
        let any = format!("* {event}");
        let Some(script) = self.config.on.get(&own).or_else(|| self.config.on.get(&any)).cloned()
        else {
            return;
        };
        for step in script.split(';') {
            let tokens: Vec<&str> = step.split_whitespace().collect();
            if let Some(("times", rest)) = tokens.split_first().map(|(first, rest)| (*first, rest))
            {
                let count: u64 = rest[0].parse().expect("a number");
                (0..count).for_each(|_| self.run_step(cx, &rest[1..]));
            } else {
                self.run_step(cx, &tokens);
            }
        }
    }

    fn run_step(&mut self, cx: &mut Cx<'_>, tokens: &[&str]) {
        match *tokens {
            [] => {}
            ["work", time] => cx.work(parse_span(time)),
            ["send", to, text] => cx.send(parse_node_id(to), Message::Word(text.to_string())),
            ["all", text] => cx.broadcast(Message::Word(text.to_string())),
            ["set", timer, after] => cx.set_timer(timer.to_string(), parse_span(after)),
            ["cancel", timer] => cx.cancel_timer(timer.to_string()),
            ["mark", name] => cx.mark(find_declared_name(Script::MARKS, name)),
            ["claim", name, holds] => {
                cx.always(find_declared_name(&["c1", "c2"], name), holds == "true")
            }
            ["count", by] => cx.count("counted", by.parse().expect("a number")),
            ["sample", value] => cx.sample("sampled", value.parse().expect("a number")),
            ["let", value] => self.x = value.parse().expect("a number"),
            ["role", name, term] => {
                self.role = find_declared_name(Script::ROLES, name);
                self.term = term.parse().expect("a number");
            }
            ["note", ..] => self.emit_note(cx, &tokens[1..]),
            ["chance", name] => {
                let taken = cx.chance(find_declared_name(Script::CHANCES, name));
                self.x += u64::from(taken);
            }
            ["part", to, text] => run_embedded_effects(cx, parse_node_id(to), text),
            ["job", timer, time] => cx.work_in_background(timer.to_string(), parse_span(time)),
            ["exit"] => cx.exit(),
            ["halt"] => cx.halt("as the script says"),
            ["try", ..] => run_fallible_disk_step(cx, &tokens[1..]),
            ["panic"] => panic!("as the script says"),
            ["toil"] => loop {
                cx.work(Span::nanos(1));
            },
            ["forever"] => loop {
                cx.send(cx.id(), Message::Word("again".to_string()));
            },
            ["done" | "refused" | "elsewhere", ..] => self.reply_to_membership_change(cx, tokens),
            ["reply" | "fail" | "unknown" | "refer", ..] => self.reply_to_client(cx, tokens),
            _ => run_disk_step(cx, tokens),
        }
    }

    fn emit_note(&mut self, cx: &mut Cx<'_>, tokens: &[&str]) {
        let disk = |cx: &mut Cx<'_>, file: &str| {
            let bytes = cx.disk().read(file).map(<[u8]>::to_vec);
            // Replace NUL bytes, because git would treat a snapshot that contains them as binary.
            let text = |bytes: Vec<u8>| String::from_utf8_lossy(&bytes).replace('\0', "␀");
            bytes.map_or("none".to_string(), text)
        };
        let text = match *tokens {
            ["now"] => format!("now {}", cx.now().since(self.booted_at)),
            ["wall"] => format!("wall {}", cx.wall_clock().since(WALL_EPOCH)),
            ["random"] => format!("random {}", cx.random().next_u32()),
            ["peers"] => {
                format!(
                    "peers {:?} founder {}",
                    cx.peers().collect::<Vec<_>>(),
                    self.is_initial_member
                )
            }
            ["x"] => format!("x {}", self.x),
            ["read", file] => disk(cx, file),
            ["files"] => format!("{:?}", cx.disk().list().collect::<Vec<_>>()),
            ["log"] => {
                let values = cx.disk().log::<Vec<u64>>("log").read();
                format!("log {:?}", values.into_iter().map(decode_record).collect::<Vec<_>>())
            }
            ["slot"] => {
                let value = cx.disk().slot::<Vec<u64>>("slot").read();
                format!("slot {:?}", value.map(decode_record))
            }
            _ => tokens.join(" "),
        };
        cx.note(text);
    }

    fn reply_to_membership_change(&mut self, cx: &mut Cx<'_>, tokens: &[&str]) {
        let (change, operator) = self.pending_change.expect("a membership change is pending");
        let result = match *tokens {
            ["elsewhere", to] => Reconfigured::Ask(parse_node_id(to)),
            ["refused"] => Reconfigured::Refused(change),
            _ => Reconfigured::Done(change),
        };
        cx.send(operator, Message::Changed(result));
    }

    fn reply_to_client(&mut self, cx: &mut Cx<'_>, tokens: &[&str]) {
        let (request, client) = match tokens.last() {
            Some(&"first") => self.requests.first().cloned(),
            _ => self.requests.last().cloned(),
        }
        .expect("a client request is pending");
        let answer = match request.operation() {
            RegisterOp::Read => RegisterAnswer::Value(self.x),
            RegisterOp::Write(_) => RegisterAnswer::Ok,
        };
        let reply = match *tokens {
            ["fail", ..] => request.failed(),
            ["unknown", ..] => request.unknown(),
            ["refer", to] => request.redirect(Some(parse_node_id(to))),
            ["refer"] => request.redirect(None),
            _ => request.reply(answer),
        };
        cx.send(client, Message::Tell(reply));
    }
}

/// A sub-node that is embedded in another node through `Context::part`.
struct EmbeddedNode;

impl Node for EmbeddedNode {
    type Message = u8;
    type Timer = char;

    fn on_message(&mut self, _: &mut Context<'_, Self>, _: NodeId, _: u8) {}
}

/// Performs one effect of each kind from an embedded node's context.
fn run_embedded_effects(cx: &mut Cx<'_>, to: NodeId, text: &str) {
    let wrap = |number: u8| Message::Word(format!("part-{number}"));
    cx.part(
        wrap,
        |timer: char| format!("part-{timer}"),
        |cx: &mut Context<'_, EmbeddedNode>| {
            cx.work(Span::millis(1));
            cx.disk().append("f", text.as_bytes());
            cx.disk().sync();
            cx.send(to, 7);
            cx.broadcast(8);
            cx.set_timer('a', Span::millis(5));
            cx.set_timer('b', Span::millis(5));
            cx.cancel_timer('b');
            cx.mark("m1");
            cx.note(cx.id());
        },
    );
}

/// Encodes `value` as a disk record. Multiples of three produce records that span several sectors.
fn encode_record(value: u64) -> Vec<u64> {
    vec![value + (1 << 60); if value.is_multiple_of(3) { 250 } else { 1 }]
}

fn decode_record(value: Vec<u64>) -> u64 {
    assert!(value.iter().all(|part| *part == value[0]), "the record is torn");
    value[0] - (1 << 60)
}

/// Performs a fallible disk operation and records its result as a note.
fn run_fallible_disk_step(cx: &mut Cx<'_>, tokens: &[&str]) {
    let result = match *tokens {
        ["append", file, text] => format!("{:?}", cx.disk().try_append(file, text.as_bytes())),
        ["truncate", file] => format!("{:?}", cx.disk().try_truncate(file, 0)),
        ["rename", from, to] => format!("{:?}", cx.disk().try_rename(from, to)),
        ["remove", file] => format!("{:?}", cx.disk().try_remove(file)),
        ["sync"] => format!("{:?}", cx.disk().try_sync()),
        ["sync", file] => format!("{:?}", cx.disk().try_sync_file(file)),
        ["read", file] => {
            let length = cx.disk().try_read(file).map(|bytes| bytes.map(<[u8]>::len));
            format!("{length:?}")
        }
        ["log"] => format!("{:?}", cx.disk().log::<Vec<u64>>("log").try_read().map(|v| v.len())),
        ["log", value] => {
            let value = encode_record(value.parse().expect("a number"));
            format!("{:?}", cx.disk().log("log").try_append(&value))
        }
        ["slot"] => {
            let value = cx.disk().slot::<Vec<u64>>("slot").try_read();
            format!("{:?}", value.map(|value| value.map(decode_record)))
        }
        _ => panic!("unknown `try` step `{}`", tokens.join(" ")),
    };
    cx.note(format!("{} {result}", tokens[0]));
}

fn run_disk_step(cx: &mut Cx<'_>, tokens: &[&str]) {
    let mut disk = cx.disk();
    let number = |text: &str| text.parse::<u64>().expect("a number");
    match *tokens {
        ["append", file, text] => disk.append(file, text.as_bytes()),
        ["write", file, at, text] => disk.write(file, number(at), text.as_bytes()),
        ["fill", file, count] => disk.append(file, &vec![b'x'; number(count) as usize]),
        ["truncate", file, length] => disk.truncate(file, number(length)),
        ["rename", from, to] => disk.rename(from, to),
        ["remove", file] => disk.remove(file),
        ["log", value] => disk.log("log").append(&encode_record(number(value))),
        ["cut", length] => disk.log::<Vec<u64>>("log").truncate(number(length)),
        ["slot", value] => disk.slot("slot").write(&encode_record(number(value))),
        ["sync"] => disk.sync(),
        ["sync", file] => disk.sync_file(file),
        ["begin"] => {
            disk.begin_sync();
        }
        _ => panic!("unknown step `{}`", tokens.join(" ")),
    }
}

impl Node for ScriptedNode {
    type Message = Message;
    type Timer = String;

    fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.booted_at = cx.now();
        let event = if self.restarts == 0 { "start" } else { "restart" };
        self.run_handler(cx, event);
    }

    fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Word(text) => self.run_handler(cx, &text),
            Message::Ask(request) => {
                self.requests.push((request, from));
                self.run_handler(cx, "ask");
            }
            Message::Change(change) => {
                self.pending_change = Some((change, from));
                self.run_handler(cx, "change");
            }
            Message::Tell(_) | Message::Changed(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Cx<'_>, timer: String) {
        self.run_handler(cx, &format!("timer {timer}"));
    }

    fn on_disk(&mut self, cx: &mut Cx<'_>, ticket: Ticket, result: Result<(), DiskError>) {
        let Ticket(number) = ticket;
        if result.is_err() {
            return self.run_handler(cx, "not synced");
        }
        let one = format!("synced {number}");
        let own = self.config.on.contains_key(&format!("{} {one}", cx.id()));
        self.run_handler(cx, if own { &one } else { "synced" });
    }

    fn on_session(&mut self, cx: &mut Cx<'_>, peer: NodeId, session: Session) {
        let back = format!("back {peer}");
        let own = self.config.on.contains_key(&format!("* {back}"));
        let event = match session {
            Session::Up if own && cx.had_session(peer) => back,
            Session::Up => format!("up {peer}"),
            Session::Down => format!("down {peer}"),
        };
        self.run_handler(cx, &event);
    }

    fn on_shutdown(&mut self, cx: &mut Cx<'_>) {
        self.run_handler(cx, "shutdown");
    }

    /// Corrupts the text message `Frail` by replacing its text. No other message can be corrupted.
    fn corrupt(message: &Message, random_bits: [u32; 4]) -> Option<Message> {
        match message {
            Message::Word(text) if text == "Frail" => {
                Some(Message::Word(format!("liarF{}", random_bits[0] % 10)))
            }
            _ => None,
        }
    }

    fn view(&self, view: &mut View) {
        view.role(self.role);
        view.field("term", self.term);
        view.field("x", self.x);
    }
}

impl<const STREAM: bool, const LIFECYCLE: bool> Protocol for ScriptProtocol<STREAM, LIFECYCLE> {
    const CLOSES_CONNECTIONS: bool = LIFECYCLE;
    const STOP_TIMEOUT: Option<Span> = if LIFECYCLE { Some(Span::millis(100)) } else { None };
    const LINKS: Links = if STREAM { Links::Stream } else { Links::Datagram };
    const NAME: &'static str = "script";
    const ROLES: &'static [&'static str] = &["leader", "follower"];
    const MARKS: &'static [&'static str] = &["m1", "m2", "m3", "bad", "burst"];
    const MEMBERSHIP: bool = true;
    const CHANCES: &'static [&'static str] = &["early", "late", "never"];
    const MEASURES: &'static [Measure] = &[
        Measure { name: "counted", about: "total of the `count` steps", unit: Unit::Number },
        Measure { name: "sampled", about: "values of the `sample` steps", unit: Unit::Number },
    ];
    type Config = Config;
    type Node = ScriptedNode;
    type Model = PanickingRegister;

    fn node(config: &Config, boot: Boot) -> ScriptedNode {
        ScriptedNode {
            config: config.clone(),
            restarts: boot.restarts,
            booted_at: LocalTime::ZERO,
            requests: Vec::new(),
            is_initial_member: boot.founder,
            pending_change: None,
            x: 0,
            role: "",
            term: 0,
        }
    }

    fn ask(request: Request<PanickingRegister>, cluster: &Cluster<'_>) -> (NodeId, Message) {
        let choice = route_request(&request, cluster);
        (choice, Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<PanickingRegister>> {
        match message {
            Message::Tell(reply) => Some(reply),
            Message::Word(text) if text == "panic" => panic!("scripted panic in answer"),
            Message::Word(_) | Message::Ask(_) | Message::Change(_) | Message::Changed(_) => None,
        }
    }

    fn reconfigure(change: Change) -> Option<Message> {
        Some(Message::Change(change))
    }

    fn reconfigured(message: &Message) -> Option<Reconfigured> {
        match message {
            Message::Changed(result) => Some(*result),
            Message::Word(_) | Message::Ask(_) | Message::Tell(_) | Message::Change(_) => None,
        }
    }

    fn network(config: &Config) -> Option<Box<dyn NetworkModel<Message>>> {
        config.liar.then(|| Box::new(TamperingNetwork) as Box<dyn NetworkModel<Message>>)
    }

    /// Defines two properties. The property `seen` logs every observation. It fails when a node
    /// emits the mark `bad`, and panics when a node emits the mark `burst`. The property `all-ten`
    /// requires that every node's `x` eventually equals 10.
    fn properties(config: &Config) -> Properties<Self> {
        let seen = config.seen.clone();
        Properties::none()
            .always("seen", "logs the state that monitors observe", move |world, moment| {
                seen.push(format_observation(world, moment));
                match moment {
                    Moment::Mark(_, "bad") => Err(PropertyFailure::new("bad", "a bad mark")),
                    Moment::Mark(_, "burst") => panic!("scripted monitor panic"),
                    _ => Ok(()),
                }
            })
            .eventually("all-ten", "every node's x is ten", |world, _| {
                (0..world.size()).all(|node| {
                    world.node(NodeId::node(node)).is_some_and(|node: &ScriptedNode| node.x == 10)
                })
            })
    }
}

/// Formats a monitor's observation: the event, every node's `x`, and the file `f` on n1's disk.
fn format_observation<P: Protocol<Node = ScriptedNode>>(
    world: &dyn World<P>,
    moment: Moment,
) -> String {
    let nodes = (0..world.size()).map(NodeId::node);
    let memory = nodes.map(|node| match world.node(node) {
        Some(actor) => actor.x.to_string(),
        None if world.is_up(node) => "busy".to_string(),
        None => "down".to_string(),
    });
    let memory: Vec<String> = memory.collect();
    let disk = world.disk(NodeId::node(0));
    let text = |bytes: Option<Vec<u8>>| {
        bytes.map_or("-".to_string(), |bytes| String::from_utf8_lossy(&bytes).to_string())
    };
    let (written, durable) = (disk.written("f"), disk.durable("f").map(<[u8]>::to_vec));
    let moment = match moment {
        Moment::Rest(node) => format!("{node} rests"),
        Moment::Mark(node, name) => format!("{node} {name}"),
        Moment::Down(node) => format!("{node} down"),
    };
    let at = crate::support::trim_trailing_zeros(&world.time().to_string()).to_string();
    format!(
        "{at} {moment}: {} | written {} durable {}",
        memory.join(" "),
        text(written),
        text(durable)
    )
}
