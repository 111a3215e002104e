//! The benchmark workload on the simulator's kernel: nodes forward messages to random nodes.
//!
//! Handlers only choose a destination and send, so the benchmark measures the kernel's overhead.

use crate::{EventLoop, Workload};
use squall::engine::scenario::Document;
use squall::engine::sim::Sim;
use squall::engine::subject::{Planner, ProtocolSubject};
use squall::prelude::*;

/// A protocol whose nodes forward every message that they receive.
struct Flood;

/// The workload parameters of the flood protocol.
#[derive(Clone, Debug, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
struct Config {
    each: u32,
    timers: bool,
}

/// A node that forwards every message that it receives.
struct FloodNode {
    nodes: u32,
    config: Config,
}

impl FloodNode {
    fn forward(&self, cx: &mut Context<'_, Self>, from: Option<NodeId>, message: u64) {
        let to = match (self.config.each, from) {
            (0, Some(from)) => from,
            (0, None) => NodeId::node(1),
            _ => NodeId::node(cx.random().below(u64::from(self.nodes)) as u32),
        };
        cx.send(to, message);
    }
}

impl Node for FloodNode {
    type Message = u64;
    type Timer = ();

    fn on_start(&mut self, cx: &mut Context<'_, Self>) {
        let first = u32::from(self.config.each == 0 && cx.id() == NodeId::node(0));
        for message in 0..self.config.each.max(first) {
            self.forward(cx, None, u64::from(message));
        }
    }

    fn on_message(&mut self, cx: &mut Context<'_, Self>, from: NodeId, message: u64) {
        if self.config.timers {
            self.on_timer(cx, ());
        }
        self.forward(cx, Some(from), message + 1);
    }

    fn on_timer(&mut self, cx: &mut Context<'_, Self>, (): ()) {
        let after = cx.random_span(SpanRange::new(Span::millis(150), Span::millis(300)));
        cx.set_timer((), after);
    }
}

impl Protocol for Flood {
    const NAME: &'static str = "flood";
    const CHANCES: &'static [&'static str] = &["hold-back"];
    const MEMBERSHIP: bool = true;
    type Config = Config;
    type Node = FloodNode;
    type Model = NoClients;

    fn node(config: &Config, boot: Boot) -> FloodNode {
        FloodNode { nodes: boot.peers().len() as u32 + 1, config: config.clone() }
    }

    fn ask(_: Request<NoClients>, cluster: &Cluster<'_>) -> (NodeId, u64) {
        (cluster.any(), 0)
    }

    fn answer(_: u64) -> Option<Reply<NoClients>> {
        None
    }

    fn reconfigure(_: Change) -> Option<u64> {
        Some(0)
    }
}

/// A simulation of the flood protocol, used to benchmark the kernel.
pub struct KernelBench {
    sim: Sim<Flood>,
    in_flight: u64,
}

impl KernelBench {
    /// Creates a simulation of `workload` at time zero.
    #[must_use]
    pub fn new(workload: Workload) -> KernelBench {
        KernelBench::with_scenario(workload, 0, "")
    }

    /// Creates a simulation with `spares` spare nodes and `extra_toml` appended to the scenario.
    ///
    /// # Panics
    /// Panics if the resulting scenario is invalid.
    #[must_use]
    pub fn with_scenario(workload: Workload, spares: u32, extra_toml: &str) -> KernelBench {
        let Workload { nodes, each, timers, .. } = workload;
        let text = format!(
            "format = 1
            [scenario]
            protocol = 'flood'
            duration = '1000000s'
            [config]
            each = {each}
            timers = {timers}
            [cluster]
            nodes = {nodes}
            spares = {spares}
            [network]
            latency = '1ms..10ms'
            [limits]
            events = 1_000_000_000_000
            {extra_toml}",
        );
        let document = Document::parse("flood", &text).expect("it is TOML");
        let subject = ProtocolSubject::<Flood>::new();
        let planner = Planner::new(&subject, document).expect("it is a scenario");
        let plan = planner.plan(1).expect("nothing varies");
        let config = Config { each, timers };
        KernelBench { sim: Sim::new(plan, config), in_flight: u64::from(nodes * each).max(1) }
    }
}

impl std::fmt::Debug for KernelBench {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("KernelBench").field("in_flight", &self.in_flight).finish_non_exhaustive()
    }
}

impl EventLoop for KernelBench {
    /// Runs the simulation long enough for about `target` deliveries, given the mean latency of 5.5
    /// ms.
    fn deliver(&mut self, target: u64) -> u64 {
        let before = self.sim.stats().delivered;
        let span = Span::micros(target * 5_500 / self.in_flight);
        self.sim.run_until(self.sim.now() + span);
        self.sim.stats().delivered - before
    }
}
