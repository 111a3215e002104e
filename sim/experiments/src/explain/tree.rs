//! Arranges the steps of a finding as a tree of calls, beside those of the run without its fault.

use super::contents::Contents;
use super::introduction::describe_request;
use crate::compare::judge::Judge;
use crate::data::{Experiment, Fault, Point, Remark, Schedule, Step, Trial};
use squall_config::programs::Config;
use squall_engine::sim::CallRow;
use squall_engine::subject::PlanError;

/// How many of the last steps up to the end of the requests a tree has, besides those that collide.
const STEPS_MAX: usize = 120;
/// How many steps a tree has of the time between a fault and the reads.
const LATER_STEPS_MAX: usize = 60;

/// A row, and what identifies its step in the run without the fault.
struct Node {
    row: CallRow,
    key: (Option<Remark>, String, Option<String>, String),
}

struct Builder<'a> {
    config: &'a Config,
    experiment: &'a Experiment,
    contents: Contents,
}

impl Builder<'_> {
    fn to_row(&self, step: &Step, trial: &Trial) -> CallRow {
        let mut row = CallRow::default();
        row.request = step.client.map(|client| client as usize);
        row.depth = step.depth.into();
        // While a request waits after a fault, other services reconnect or restart.
        if self.experiment.has_fault && step.depth == 0 && step.remark.is_none() {
            row.request = None;
        }
        row.is_fault = step.is_reached || matches!(step.remark, Some(Remark::Fault | Remark::Hold));
        row.detail.lines.clone_from(&step.lines);
        (row.caller, row.callee) = (step.caller.clone(), step.node.clone());
        let reply = step.client.and_then(|client| Some((client, trial.replies.get(&client)?)));
        match (step.remark, reply) {
            (Some(Remark::Arrival), Some((client, reply))) => {
                row.caller = "client".to_string();
                row.text = describe_request(self.config, self.experiment, client, reply);
            }
            (Some(Remark::Reply), Some((_, reply))) => {
                row.text = format!("the client gets {}", step.text);
                if reply.is_success() && !reply.body.is_null() {
                    row.response = crate::data::shorten(&reply.body.to_string());
                }
            }
            _ => {
                row.text = self.contents.describe_call(step);
                row.response = self.contents.describe_response(step);
                row.detail.whole =
                    step.call.as_ref().and_then(|call| call.describe_if_longer(&row.text));
            }
        }
        row
    }

    fn list_nodes(&self, trial: &Trial, colliding: &[usize]) -> Vec<Node> {
        let first = trial.steps.len().saturating_sub(STEPS_MAX);
        let later = trial.later_steps.iter().take(LATER_STEPS_MAX);
        let (mut nodes, mut deliveries) = (Vec::<Node>::new(), Vec::new());
        for (index, step) in trial.steps.iter().chain(later).enumerate() {
            let collides = colliding.contains(&index);
            let is_noise = index < first || step.point.is_some() && step.is_framing(&trial.steps);
            if is_noise && !collides && !step.is_reached {
                continue;
            }
            let mut row = self.to_row(step, trial);
            row.detail.collides = collides;
            if let Some(delivery) = &step.delivery {
                let message = (&step.node, &delivery.topic, &delivery.body);
                if deliveries.contains(&message) {
                    row.text.insert_str(0, "again: ");
                }
                deliveries.push(message);
            }
            if nodes.last().is_some_and(|previous| previous.row == row) {
                continue;
            } else if step.remark == Some(Remark::Fault) {
                // A call that never arrives is first held, which tells the reader nothing.
                nodes.pop_if(|previous| previous.key.0 == Some(Remark::Hold));
            }
            let (server, shape) = step.signature();
            let shape = shape.or(step.delivery.as_ref().map(|delivery| delivery.shape()));
            let result = match step.remark {
                Some(Remark::Reply) => step.text.clone(),
                _ => {
                    step.response.as_ref().map(|response| response.code.clone()).unwrap_or_default()
                }
            };
            nodes.push(Node { row, key: (step.remark, server.to_string(), shape, result) });
        }
        nodes
    }
}

/// Merges the rows of two runs along their longest common subsequence.
fn align(actual: Vec<Node>, usual: Vec<Node>) -> Vec<CallRow> {
    let mut lengths = vec![vec![0_u16; usual.len() + 1]; actual.len() + 1];
    for (left, one) in actual.iter().enumerate().rev() {
        for (right, other) in usual.iter().enumerate().rev() {
            lengths[left][right] = if one.key == other.key {
                lengths[left + 1][right + 1] + 1
            } else {
                lengths[left + 1][right].max(lengths[left][right + 1])
            };
        }
    }
    let (mut rows, mut left, mut right) = (Vec::new(), 0, 0);
    loop {
        let (node, only_in) = match (actual.get(left), usual.get(right)) {
            (None, None) => return rows,
            (Some(one), Some(other)) if one.key == other.key => (one, None),
            (Some(one), None) => (one, Some(CallRow::WITH_FAULT)),
            (Some(one), Some(_)) if lengths[left + 1][right] >= lengths[left][right + 1] => {
                (one, Some(CallRow::WITH_FAULT))
            }
            (_, Some(other)) => (other, Some(CallRow::WITHOUT_FAULT)),
        };
        left += usize::from(only_in != Some(CallRow::WITHOUT_FAULT));
        right += usize::from(only_in != Some(CallRow::WITH_FAULT));
        let mut row = node.row.clone();
        row.only_in = only_in;
        rows.push(row);
    }
}

/// Returns the calls of a trial. `colliding` has indices of its steps.
pub(crate) fn list_calls(
    config: &Config,
    experiment: &Experiment,
    trial: &Trial,
    colliding: &[usize],
) -> Vec<CallRow> {
    let builder = Builder { config, experiment, contents: Contents::new(config) };
    builder.list_nodes(trial, colliding).into_iter().map(|node| node.row).collect()
}

impl Judge<'_> {
    /// Like [`list_calls`], but adds the calls that only the run without the fault makes.
    pub(crate) fn compare_calls(
        &self,
        located: &Trial,
        colliding: &[usize],
    ) -> Result<Vec<CallRow>, PlanError> {
        let (config, experiment) = (&self.config, &self.experiment);
        let (Schedule::Fault(fault), Some(_)) = (&experiment.schedule, &located.reached) else {
            return Ok(list_calls(config, experiment, located, colliding));
        };
        // No call has this index, so the script follows the request and injects nothing. The shape
        // alone would match a statement that is only a comment, such as the `-- ping` of pgx.
        let at = Point::Shape { shape: String::new(), index: u32::MAX };
        let schedule = Schedule::Fault(Fault { at, repeats: false, ..fault.clone() });
        let Some(mut usual) = self.run_located(&experiment.with_schedule(schedule))? else {
            return Ok(list_calls(config, experiment, located, colliding));
        };
        usual.tidy_steps();
        let builder = Builder { config, experiment, contents: Contents::new(config) };
        Ok(align(builder.list_nodes(located, colliding), builder.list_nodes(&usual, &[])))
    }
}
