//! Reruns a plan up to an event, and dumps nodes or runs a command there.

use super::{Purpose, StartedRun, start_run};
use crate::config::Config;
use crate::host::{ProgramHost, ProgramProtocol, Run, branch, can_lose_power, dumps};
use squall::engine::handler_tracker::HandlerTracker;
use squall::engine::inspection::{Inspection, InspectionAction, InspectionRequest, StoppedRun};
use squall::engine::plan::Plan;
use squall::engine::subject::{OutputPaths, PlanError, ProtocolSubject, RunOptions};
use squall::prelude::*;
use std::rc::Rc;

pub(super) fn inspect<P: ProgramProtocol>(
    subject: &ProtocolSubject<P>,
    plan: &Plan,
    request: &InspectionRequest,
    options: &mut RunOptions<'_>,
) -> Result<Inspection, PlanError> {
    let tracker = options.tracker.clone();
    let mut paths = OutputPaths::default();
    let mut act = |run: &Run, config: &Config, stopped: &mut dyn StoppedRun| {
        perform(run, config, stopped, request)
    };
    let InspectionAction::Dump(target) = &request.action else {
        let started = start_run::<P>(plan, &paths, Purpose::Verdict, options)?;
        return stop(subject, started, request, tracker, &mut act);
    };
    paths.cores = Some(target.clone());
    let started = start_run::<P>(plan, &paths, Purpose::Dump, options)?;
    let mut dump = stop(subject, started, request, tracker.clone(), &mut act)?;
    // A dump makes the tracer track unsynced data, which it otherwise skips if the plan has no
    // power loss. Rerun without the dump to check that the tracking did not change the run.
    if !can_lose_power(&plan.faults) {
        let paths = OutputPaths::default();
        let started = start_run::<P>(plan, &paths, Purpose::Verdict, options)?;
        let original = stop(subject, started, request, tracker, &mut |_, _, stopped| {
            Ok(Inspection::new(stopped))
        })?;
        if original.digest != dump.digest {
            let digest = original.digest;
            let warning =
                format!("warning: this is not the original run, whose digest is {digest}");
            dump.lines.insert(0, warning);
        }
    }
    Ok(dump)
}

type Action<'a> =
    dyn FnMut(&Run, &Config, &mut dyn StoppedRun) -> Result<Inspection, PlanError> + 'a;

/// Runs up to the requested event, and calls `act` there.
fn stop<P: ProgramProtocol>(
    subject: &ProtocolSubject<P>,
    StartedRun { plan, config, programs, run }: StartedRun<P>,
    request: &InspectionRequest,
    tracker: Option<Rc<dyn HandlerTracker>>,
    act: &mut Action<'_>,
) -> Result<Inspection, PlanError> {
    let host = ProgramHost::<P>::new(run.clone(), P::shared_state(&plan, &config, run.rules));
    let mut result = None;
    let last = subject.stop_on(&plan, request, tracker, host, &mut |stopped| {
        run.expect_branches();
        result = Some(act(&run, &programs, stopped));
    })?;
    result.unwrap_or_else(|| {
        let message = format!("--at {}: the run has events 1 to {}", request.event.0, last.0);
        Err(run.error().unwrap_or(PlanError(message)))
    })
}

fn perform(
    run: &Run,
    config: &Config,
    stopped: &mut dyn StoppedRun,
    request: &InspectionRequest,
) -> Result<Inspection, PlanError> {
    run.error().map_or(Ok(()), Err)?;
    let mut result = Inspection::new(stopped);
    let mut nodes = request.nodes.clone();
    if nodes.is_empty() {
        nodes.extend(run.roster.nodes());
    } else if let Some(node) = nodes.iter().find(|node| run.roster.nodes().all(|it| it != **node)) {
        return Err(PlanError(format!("{} runs no program", run.roster.name(*node))));
    }
    match &request.action {
        InspectionAction::Dump(_) => {
            result.lines = dumps::dump_nodes(run, stopped, &nodes);
            run.error().map_or(Ok(()), Err)?;
        }
        InspectionAction::Command { words, timeout } => {
            let place = stopped.last_place().filter(|_| request.nodes.is_empty());
            let node = select_node(run, &nodes, place)?;
            branch::run_command(run, config, stopped, (node, words, *timeout), &mut result)?;
        }
        _ => return Err(PlanError("real programs do not support this inspection".to_string())),
    }
    Ok(result)
}

fn select_node(run: &Run, nodes: &[NodeId], place: Option<NodeId>) -> Result<NodeId, PlanError> {
    match (nodes, place) {
        ([node], _) => Ok(*node),
        (_, Some(place)) if nodes.contains(&place) => Ok(place),
        _ => {
            let names = run.roster.node_names().join(", ");
            Err(PlanError(format!("a command runs on one node: name one of {names} with --node")))
        }
    }
}
