//! Implements `start = "ready"` with a startup phase before time 0, called the prelude. The nodes
//! run until all programs are ready and the setup commands have succeeded.
//!
//! The prelude is a small simulation without faults. It creates no engine events, so each node's
//! output and failures are reported at the node's first event.

use super::Run;
use crate::config::{Client, Config, Start, kind_of};
use crate::process::{Now, Supervisor};
use squall::engine::handler_tracker::HandlerTracker;
use squall::engine::plan::Plan;
use squall::engine::stream::StreamKind;
use squall::engine::subject::RunOptions;
use squall::engine::trace::Reader;
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_tracer::ipc::Input;

pub(super) const PACKET_LATENCY: Span = Span::micros(500);
pub(super) const SYNC_LATENCY: Span = Span::millis(1);
/// The wall time at time 0 before any clock offset, in Unix nanoseconds: 2025-01-01T00:00:00Z.
const WALL_EPOCH: u64 = 1_735_689_600_000_000_000;

struct Prelude<'r> {
    run: &'r Run,
    tracker: Option<&'r dyn HandlerTracker>,
    reader: Option<&'r mut dyn Reader>,
    elapsed: Span,
    /// The wall time at which the nodes boot, in Unix nanoseconds. From time 0 on, each node's
    /// clock has a random offset from the range `plan.clocks.offset`. This field is [`WALL_EPOCH`]
    /// plus the low end of that range, so that no clock jumps back at time 0.
    wall_start: u64,
    supervisors: VecMap<NodeId, Supervisor>,
    wakes: VecMap<NodeId, Span>,
    /// Packets in flight and syncs in progress, keyed by completion time and receiving node.
    pending: VecMap<(Span, NodeId), Vec<Input>>,
}

/// Boots the nodes before time 0, and runs them until all programs are ready and the setup commands
/// have succeeded. Returns early if a program fails or [`Run::error`] is set.
pub(crate) fn run(
    run: &Run,
    plan: &Plan,
    config: &Config,
    seed: u64,
    options: &mut RunOptions<'_>,
) {
    let mut prelude = Prelude {
        run,
        tracker: options.tracker.as_deref(),
        reader: options.reader.as_deref_mut().map(|reader| reader as _),
        elapsed: Span::ZERO,
        wall_start: WALL_EPOCH.saturating_add_signed(plan.clocks.offset.low),
        supervisors: VecMap::new(),
        wakes: VecMap::new(),
        pending: VecMap::new(),
    };
    for node in run.roster.nodes().filter(|node| !run.roster.is_spare(*node)) {
        let program = config.programs.get(kind_of(node, &run.roster)).cloned().unwrap_or_default();
        let name = format!("{} before time 0", run.roster.name(node));
        let seed = match run.exec_node {
            Some(tester) if tester == node => plan.seed,
            Some(_) if config.start == Start::Shared => 0,
            _ => seed,
        };
        let mut random = Stream::named(seed, StreamKind::Node, &name);
        run.machine(node).boot_in_prelude(&mut random);
        let mut supervisor = Supervisor::new(node, program);
        let boot = supervisor.boot(run, config.client == Client::Lines, random.next_u64());
        prelude.supervisors.insert(node, supervisor);
        prelude.step(node, vec![boot]);
    }
    let job = options.handles.job.as_ref().filter(|_| prelude.reader.is_some());
    while !prelude.is_over() {
        job.inspect(|job| job.report_progress(name_awaited(run, config)));
        prelude.advance();
    }
    run.expect_branches();
    prelude.transfer_state_to_run();
}

/// Names the nodes that are not ready, apart from those that only wait for another.
fn name_awaited(run: &Run, config: &Config) -> String {
    let starting = run.cluster().list_starting(&run.roster);
    let kinds = Vec::from_iter(starting.iter().map(|node| kind_of(*node, &run.roster)));
    let is_blocked = |node: &&NodeId| {
        let program = config.programs.get(kind_of(**node, &run.roster));
        program.is_some_and(|program| program.after.iter().any(|other| kinds.contains(&&**other)))
    };
    let awaited = starting.iter().filter(|node| !is_blocked(node));
    let names = Vec::from_iter(awaited.map(|node| run.roster.name(*node)));
    if names.is_empty() { "the setup".to_string() } else { names.join(", ") }
}

impl Prelude<'_> {
    fn is_over(&self) -> bool {
        let is_set_up = self.run.cluster().is_set_up();
        is_set_up && self.run.external().has_discovered(self.run)
            || self.run.error().is_some()
            || self.supervisors.values().any(Supervisor::has_failed)
    }

    /// Advances to the next packet arrival, sync completion or timer, and runs that node.
    fn advance(&mut self) {
        let wakes = self.wakes.iter().map(|(node, at)| (*at, *node));
        let next = self.pending.keys().next().copied().into_iter().chain(wakes).min();
        let is_stalled = self.run.cluster().is_stalled() && !self.run.cluster().is_set_up();
        let Some((at, node)) = next.filter(|_| !is_stalled) else {
            let obstacles = self.run.cluster().describe_unready_nodes(&self.run.roster);
            return self.run.abort(&format!("the programs are never ready together{obstacles}"));
        };
        self.elapsed = at;
        self.run.cluster().set_prelude_time(at);
        let inputs = self.pending.remove(&(at, node)).unwrap_or_default();
        self.step(node, inputs);
    }

    fn step(&mut self, node: NodeId, mut inputs: Vec<Input>) {
        let run = self.run;
        // Spare nodes have no supervisor yet, so packets sent to them are dropped.
        let Some(supervisor) = self.supervisors.get_mut(&node) else { return };
        let monotonic = run.machine(node).set_prelude_clock(self.elapsed, self.wall_start);
        let now = Now { monotonic, fault_time: Span::ZERO };
        inputs.extend(supervisor.take_inputs(run, now));
        if let Some(tracker) = self.tracker {
            tracker.begins(node, EventId::BEGINNING);
        }
        let mut response = run.machine(node).run_program(run, inputs);
        if let Some(tracker) = self.tracker {
            tracker.ends();
        }
        let lines = supervisor.assemble_lines(&response);
        let reported = supervisor.event_count();
        supervisor.defer_lines(run, &lines);
        supervisor.observe(run, now, &response, &lines);
        if let Some(reader) = &mut self.reader {
            reader.boot_step(
                self.elapsed,
                &run.roster.name(node),
                &supervisor.lines_since(reported),
            );
        }
        self.wakes.extend(run.external().redirect_targets.drain(..).map(|it| (it, self.elapsed)));
        match supervisor.next_wake(run, now).into_iter().chain(response.wake).min() {
            Some(at) => self.wakes.insert(node, self.elapsed + run.machine(node).time_until(at)),
            None => self.wakes.remove(&node),
        };
        for packets in response.packets.drain(..) {
            run.interceptor.borrow_mut().on_prelude_packets(node, &packets);
            if let Some(to) = run.destination(&packets) {
                let arrivals = self.pending.entry((self.elapsed + PACKET_LATENCY, to)).or_default();
                arrivals.extend(packets.into_iter().map(Input::Packet));
            }
        }
        for id in response.syncs.drain(..) {
            let arrivals = self.pending.entry((self.elapsed + SYNC_LATENCY, node)).or_default();
            arrivals.push(Input::SyncDone { id, ok: true });
        }
        if let Some(connections) = response.connections {
            run.machine(node).defer_connections(connections);
        }
    }

    fn transfer_state_to_run(self) {
        for node in self.run.roster.nodes() {
            self.run.machine(node).end_prelude(self.elapsed);
        }
        for ((_, node), inputs) in self.pending {
            if self.supervisors.contains_key(&node) {
                self.run.machine(node).defer_inputs(inputs);
            }
        }
        self.run.supervisors.replace(self.supervisors);
    }
}
