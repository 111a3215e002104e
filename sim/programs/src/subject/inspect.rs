//! Reruns a plan up to an event, and dumps nodes or runs a command there.

use super::{Purpose, StartedRun, start_run};
use crate::config::Config;
use crate::host::{ProgramHost, ProgramProtocol, Run, branch, dumps};
use squall::engine::handler_tracker::HandlerTracker;
use squall::engine::inspection::{Inspection, InspectionAction, InspectionRequest, StoppedRun};
use squall::engine::plan::Plan;
use squall::engine::subject::{OutputPaths, PlanError, ProtocolSubject};
use squall::prelude::*;
use std::rc::Rc;

pub(super) fn inspect<P: ProgramProtocol>(
    subject: &ProtocolSubject<P>,
    plan: &Plan,
    request: &InspectionRequest,
    tracker: Option<Rc<dyn HandlerTracker>>,
) -> Result<Inspection, PlanError> {
    let (mut paths, mut purpose) = (OutputPaths::default(), Purpose::Verdict);
    if let InspectionAction::Dump(target) = &request.action {
        (paths.cores, purpose) = (Some(target.clone()), Purpose::Dump);
    }
    let StartedRun { plan, config, programs, run } =
        start_run::<P>(plan, &paths, purpose, tracker.as_deref())?;
    let host = ProgramHost::<P>::new(run.clone(), P::shared_state(&plan, &config));
    let mut result = None;
    let last = subject.stop_on(&plan, request, tracker, host, &mut |stopped| {
        result = Some(perform(&run, &programs, stopped, request));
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
