//! The [`Host`] implementation for real programs, which owns the tracer and all other state of a
//! run.

pub(crate) mod branch;
mod cancellation;
mod console;
mod containers;
pub(crate) mod coverage;
pub(crate) mod doctor;
pub(crate) mod dumps;
mod epilogue;
mod faults;
mod frames;
mod interleaving;
mod local_faults;
mod machine;
mod network_faults;
mod power_loss;
pub(crate) mod prelude;
mod progress;
mod protocol;
mod run;
mod settings;
mod tracers;
mod transcript;
mod unmet_needs;

pub(crate) use epilogue::Epilogue;
pub(crate) use machine::Machine;
pub(crate) use progress::{
    ClusterProgress, CommandPurpose, DEFAULT_COMMAND_TIMEOUT, Shortcut, Status,
};
pub(crate) use protocol::{OperationOf, ProgramProtocol};
pub(crate) use run::{Run, client_target};
pub(crate) use settings::{TracerOptions, can_lose_power, may_have_disk_faults};

use crate::assertions;
use crate::config::Shutdown;
use crate::process::Timer;
use squall::engine::crash_points::CrashStates;
use squall::engine::effect::StagedEffects;
use squall::engine::host::{Host, HostError, Input, MessageOf, NodeEnv, Script};
use squall::engine::machine::{
    MachineClock, MachineInput, MachineOutput, RolloutPoll, RolloutStep,
};
use squall::engine::processes::TryContext;
use squall::prelude::*;
use squall_tracer::ipc;
use std::rc::Rc;

/// The panic message for [`Protocol::node`]. That function has no access to a tracer, so it cannot
/// create a node that runs a real program.
pub(crate) const NEEDS_SUBJECT: &str = "real programs can only be run through their `subject()`";

pub(crate) struct ProgramHost<P: ProgramProtocol> {
    run: Rc<Run>,
    shared: Rc<P::Shared>,
    /// The nodes that are up, by index.
    nodes: Vec<Option<P::Node>>,
}

impl<P: ProgramProtocol> ProgramHost<P> {
    pub(crate) fn new(run: Rc<Run>, shared: P::Shared) -> ProgramHost<P> {
        let nodes = run.roster.nodes().map(|_| None).collect();
        ProgramHost { run, shared: Rc::new(shared), nodes }
    }
}

impl<P: ProgramProtocol> Host<P> for ProgramHost<P> {
    const REPRODUCIBLE: bool = true;

    fn boot(&mut self, config: &P::Config, boot: Boot) -> Result<(), HostError> {
        self.run.survivors.borrow_mut().remove(&boot.id);
        let node = P::create_node(config, &boot, self.run.clone(), self.shared.clone());
        self.nodes[boot.id.index()] = Some(node);
        Ok(())
    }

    fn handle(
        &mut self,
        input: Input<MessageOf<P>, Timer>,
        env: &mut NodeEnv,
        out: &mut StagedEffects<MessageOf<P>, Timer>,
    ) -> Result<(), HostError> {
        let mut cx = Context::<P::Node>::new(env, out);
        let node = self.nodes[cx.id().index()].as_mut().expect("only running nodes receive input");
        P::process(node).begin_event();
        self.run.assertions.begin_event(cx.id());
        match input {
            Input::Start => node.on_start(&mut cx),
            Input::Message { from, message } => node.on_message(&mut cx, from, message),
            Input::Timer(timer) => node.on_timer(&mut cx, timer),
            Input::Disk { ticket, result } => node.on_disk(&mut cx, ticket, result),
            Input::Session { peer, session } => node.on_session(&mut cx, peer, session),
        }
        // A `HostError` stops the run, and `ProgramSubject` then returns the run's error instead of
        // an outcome.
        self.run.error().map_or(Ok(()), |error| Err(HostError(error.0)))
    }

    /// Drops the node's state. The following [`Host::run_machine`] call kills its processes. At the
    /// end of a run there is no such call, so the processes keep running in the epilogue.
    fn crash(&mut self, node: NodeId) {
        if let Some(mut state) = self.nodes[node.index()].take() {
            P::process(&mut state).hand_over();
        }
    }

    fn node(&self, node: NodeId) -> Option<&P::Node> {
        self.nodes.get(node.index())?.as_ref()
    }

    fn show(&self, node: NodeId, view: &mut View) {
        if let Some(state) = self.node(node) {
            state.view(view);
            self.run.rollouts.borrow().view(node, view);
            self.run.assertions.view(node, view);
        }
    }

    fn properties(&self, _: &P::Config) -> Properties<P> {
        let (records, patterns) = (self.run.assertions.clone(), self.run.log_patterns.clone());
        P::monitors(assertions::properties(records, patterns), self.shared.clone())
    }

    fn network(&self, _: &P::Config) -> Option<Box<dyn NetworkModel<MessageOf<P>>>> {
        P::network_model(&self.shared)
    }

    fn is_datagram(&self, message: &MessageOf<P>) -> bool {
        P::bypasses_sessions(&self.shared, message)
    }

    fn adapt_operation(
        &mut self,
        _: &P::Config,
        operation: <P::Model as Model>::Operation,
        _: u32,
        _: &HistoryOf<P>,
    ) -> <P::Model as Model>::Operation {
        P::complete_operation(&self.shared, operation)
    }

    fn extra_final_reads(&self, history: &HistoryOf<P>) -> Vec<OperationOf<P>> {
        P::extra_final_reads(&self.shared, history)
    }

    fn adapt_final_operation(
        &self,
        operation: OperationOf<P>,
        client: u32,
        index: usize,
    ) -> OperationOf<P> {
        P::adapt_final_operation(&self.shared, operation, client, index)
    }

    fn judges_recovery(&self) -> bool {
        self.run.rules.compares_recovery
            && !self.run.is_experiment()
            && P::declared_workload(&self.shared).is_some()
    }

    fn next_try(
        &self,
        history: &HistoryOf<P>,
        context: TryContext,
    ) -> Option<(Time, OperationOf<P>)> {
        P::next_try(&self.shared, history, context)
    }

    fn script(&self) -> Option<Script<OperationOf<P>>> {
        self.run.task.as_ref()?;
        P::script(&self.shared, self.run.clone())
    }

    fn last_error(&self) -> Option<String> {
        P::take_last_error(&self.shared)
    }

    fn request_stop(&mut self, node: NodeId) {
        self.run.containers.borrow_mut().record_shutdown(node, Shutdown::Restart);
        if let Some(node) = &mut self.nodes[node.index()] {
            P::process(node).request_stop();
        }
    }

    fn poll_rollout(&mut self, poll: &RolloutPoll) -> Vec<RolloutStep> {
        self.run.rollouts.borrow_mut().poll(&self.run, poll)
    }

    fn stop_timeout(&mut self, node: NodeId) -> Span {
        self.nodes[node.index()].as_mut().map_or(Span::ZERO, |it| P::process(it).stop_timeout())
    }

    fn machine_receives(&self, node: NodeId, message: &MessageOf<P>) -> bool {
        !P::packets(message).is_empty() && self.run.machine(node).has_power()
    }

    fn crash_states(&self, node: NodeId, clock: MachineClock, limit: u32) -> CrashStates {
        let mut machine = self.run.machine(node);
        machine.set_clock(clock.now, clock.wall);
        let mut states = machine.crash_states(&self.run, limit);
        states.is_ready = self.run.cluster().readiness(node);
        states
    }

    fn run_machine(
        &mut self,
        node: NodeId,
        clock: MachineClock,
        input: MachineInput<MessageOf<P>>,
    ) -> MachineOutput<MessageOf<P>> {
        let (run, mut machine) = (&*self.run, self.run.machine(node));
        machine.set_clock(clock.now, clock.wall);
        machine.program_job = self.nodes[node.index()].as_mut().and_then(|it| P::process(it).job());
        if matches!(
            input,
            MachineInput::Crash { .. }
                | MachineInput::RandomCrash { .. }
                | MachineInput::Wipe { .. }
        ) {
            run.cluster().record_crash(node);
            run.rollouts.borrow().on_down(run, node);
        }
        let activity = match input {
            MachineInput::Crash { unsynced, seed } => {
                machine.crash(run, power_loss::for_setting(unsynced, seed))
            }
            MachineInput::RandomCrash { outcome, seed } => {
                machine.crash(run, power_loss::for_any_outcome(outcome, seed))
            }
            MachineInput::Wipe { backup } => machine.wipe(run, backup),
            MachineInput::Fault(notice) => faults::apply(&mut machine, run, &notice),
            MachineInput::Message(message) => {
                let packets = P::packets(&message).iter().cloned();
                machine.run_kernel(run, packets.map(ipc::Input::Packet).collect())
            }
            _ => machine.run_kernel(run, Vec::new()),
        };
        let mut output = MachineOutput::default();
        for packets in activity.packets {
            output.sends.extend(run.destination(&packets).zip(P::wrap_packets(packets)));
        }
        output.wake_after = activity.wake.map(|deadline| machine.time_until(deadline));
        output.note = activity.note;
        output.no_effect = activity.no_effect;
        output.writes_lost = activity.writes_lost;
        output
    }
}
