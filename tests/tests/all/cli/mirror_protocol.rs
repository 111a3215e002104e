//! Test protocol for shrinking and internal errors. The first node accepts writes and replicates
//! the largest value to the other nodes after a delay.

use super::harness::{CliEnv, CommandOutput, run_cli_with_env};
use squall::engine::scenario::fault::Fault;
use squall::prelude::*;
use squall_cli::Catalogue;
use std::cell::Cell;

pub(super) struct MirrorProtocol;

#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Config {
    /// The bug to enable, or an empty string for none.
    bug: String,
    /// The number of writes that fit in the buffer.
    buffer: u64,
    /// The minimum valid value of `buffer`.
    buffer_min: u64,
    /// Arbitrary labels that have no effect on the run.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    labels: Vec<String>,
}

impl Default for Config {
    fn default() -> Config {
        Config { bug: String::new(), buffer: 1000, buffer_min: 1, labels: Vec::new() }
    }
}

#[derive(Clone, Debug, Hash)]
pub(super) enum Message {
    Ask(Request<Register>),
    Tell(Reply<Register>),
    Copy(u64),
}

pub(super) struct Replica {
    config: Config,
    value: u64,
    writes: u64,
}

thread_local! {
    /// Number of runs started on this thread.
    pub(super) static RUNS: Cell<u64> = const { Cell::new(0) };
}

/// Violates an engine invariant to simulate a bug in squall itself.
fn panic_in_engine() {
    let _ = Fault::default().kind();
}

impl Node for Replica {
    type Message = Message;
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        match self.config.bug.as_str() {
            "engine-in-handler" => panic_in_engine(),
            "overflow-and-engine" if cx.peers().len() < 2 => panic_in_engine(),
            "undeclared-mark" => cx.mark("nowhere"),
            "undeclared-chance" => _ = cx.chance("nowhere"),
            "undeclared-measure" => cx.count("nowhere", 1),
            "division" => cx.work(Span::secs(1) / self.writes),
            "no-runtime" => _ = squall::runtime::now(),
            _ => {}
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: Message) {
        match message {
            Message::Ask(request) => {
                let response = match *request.operation() {
                    RegisterOp::Read => RegisterAnswer::Value(self.value),
                    RegisterOp::Write(value) => self.write(cx, value),
                };
                cx.send(from, Message::Tell(request.reply(response)));
            }
            Message::Copy(value) => self.value = self.value.max(value),
            Message::Tell(_) => {}
        }
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
        if self.config.bug != "no-copies" {
            cx.broadcast(Message::Copy(self.value));
        }
    }
}

impl Replica {
    fn write(&mut self, cx: &mut Context<'_, Self>, value: u64) -> RegisterAnswer {
        self.value = self.value.max(value);
        self.writes += 1;
        let overflows = self.config.bug.starts_with("overflow") && self.writes > self.config.buffer;
        cx.always("fits", !overflows);
        cx.set_timer((), Span::millis(900));
        RegisterAnswer::Ok
    }
}

impl Protocol for MirrorProtocol {
    const NAME: &'static str = "mirror";
    const CONSISTENCY: Consistency = Consistency::None;
    const SHRINKABLE: &'static [&'static str] = &["buffer"];
    type Config = Config;
    type Node = Replica;
    type Model = Register;

    fn node(config: &Config, boot: Boot) -> Replica {
        RUNS.set(RUNS.get() + u64::from(boot.id == NodeId::node(0)));
        Replica { config: config.clone(), value: 0, writes: 0 }
    }

    fn ask(request: Request<Register>, _: &Cluster<'_>) -> (NodeId, Message) {
        (NodeId::node(0), Message::Ask(request))
    }

    fn answer(message: Message) -> Option<Reply<Register>> {
        if let Message::Tell(reply) = message { Some(reply) } else { None }
    }

    fn check_config(config: &Config) -> Result<(), ConfigError> {
        if config.buffer < config.buffer_min {
            return Err(ConfigError::new("buffer", "must be at least `buffer_min`"));
        }
        Ok(())
    }

    fn properties(_: &Config) -> Properties<MirrorProtocol> {
        let about = "All nodes have the same value at the end of the run.";
        Properties::<MirrorProtocol>::none().always_at_end("copied", about, |env, _| {
            if env.config().bug == "engine-in-monitor" {
                panic_in_engine();
            }
            let values: Vec<u64> = at_rest(env).map(|(_, node)| node.value).collect();
            if values.iter().all(|value| *value == values[0]) {
                return Ok(());
            }
            Err(PropertyFailure::new("behind", format!("the values are {values:?}")))
        })
    }
}

/// The test scenario. Replication takes 900 ms, so it barely fits in the 1 s fault-free final
/// phase.
pub(super) const SCENARIO: &str = r#"
format = 1
[scenario]
protocol = "mirror"
duration = "3s"
calm = "1s"
[config]
buffer = 4
buffer_min = 2
labels = ["a"]
[cluster]
nodes = 3
clients = 2
[disk]
verified = true
[workload]
arrivals = { even = "20/s" }
operations = 39
mix = { write = 1 }
timeout = "700ms"
[limits]
inbox = 500
"#;

pub(super) fn run_squall(arguments: &str) -> CommandOutput {
    run_squall_with_env(arguments, &CliEnv::default())
}

pub(super) fn run_squall_with_env(arguments: &str, env: &CliEnv<'_>) -> CommandOutput {
    let catalogue =
        Catalogue::new().protocol::<MirrorProtocol>().scenario("mirror/writes", SCENARIO);
    run_cli_with_env(&catalogue, arguments, env)
}
