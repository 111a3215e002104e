//! Lists the steps of a rollout: its jobs, the batches of each service, and any rollback.

use crate::config::{Config, initial_nodes_of, kind_of};
use crate::host::Run;
use crate::process::DEFAULT_STOP_TIMEOUT;
use squall::engine::machine::RolloutPoll;
use squall::engine::stream::StreamKind;
use squall::engine::units::SpanRange;
use squall::prelude::*;
use std::collections::VecDeque;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Jobs,
    Rollout,
    Rollback,
    Done,
}

impl Phase {
    pub(super) fn name(self) -> &'static str {
        squall_config::programs::rollout::PHASES[self as usize]
    }

    pub(super) fn describe(self) -> &'static str {
        match self {
            Phase::Jobs => "the jobs run again",
            Phase::Rollout => "the rollout begins",
            Phase::Rollback => "the rollback begins",
            Phase::Done => "all replicas are ready",
        }
    }
}

pub(super) enum Step {
    Enter(Phase),
    Wait(Span),
    /// The external client sends its requests now, so that they are in flight at the next stop.
    SendRequests,
    Stop(NodeId),
    /// Like `SendRequests`, if the node is still running this long after its `Stop`.
    SendRequestsLate(NodeId, Span),
    AwaitDown(NodeId),
    Start {
        node: NodeId,
        is_new: bool,
    },
    /// A surge node boots without its program.
    Retire(NodeId),
    AwaitReady(NodeId),
    ForgetExit(NodeId),
    AwaitExit(NodeId),
}

struct Builder<'a> {
    run: &'a Run,
    config: &'a Config,
    down: SpanRange,
    random: Stream,
    steps: VecDeque<Step>,
}

pub(super) fn list(run: &Run, config: &Config, poll: &RolloutPoll) -> VecDeque<Step> {
    let random = Stream::named(poll.seed, StreamKind::Fault, "rollout");
    let mut builder = Builder { run, config, down: poll.down, random, steps: VecDeque::new() };
    let program = |node: &NodeId| &config.programs[kind_of(*node, &run.roster)];
    let nodes = poll.nodes.iter().copied().filter(|it| program(it).surge_of.is_none());
    let (mut jobs, replicas): (Vec<_>, Vec<_>) =
        nodes.partition(|it| run.health().exits.completed.contains(it));
    // Jobs may depend on each other, so they keep the order in which they first completed.
    jobs.sort_by_key(|it| run.cluster().status_since(*it));
    if !jobs.is_empty() {
        builder.steps.push_back(Step::Enter(Phase::Jobs));
        for job in jobs {
            builder.steps.push_back(Step::ForgetExit(job));
            builder.replace(&[job], true);
            builder.steps.push_back(Step::AwaitExit(job));
        }
        builder.pause();
    }
    let services =
        replicas.chunk_by(|one, other| run.roster.kind_of(*one) == run.roster.kind_of(*other));
    let mut batches = Vec::from_iter(
        services.flat_map(|it| it.chunks(program(&it[0]).update_config.batch_size(it.len()))),
    );
    let rolls_back =
        !batches.is_empty() && builder.random.below(1_000_000) < poll.back.as_ppm().into();
    if rolls_back && builder.random.below(2) == 0 {
        batches.truncate(batches.len().div_ceil(2));
    }
    builder.replace_batches(&batches, Phase::Rollout);
    if rolls_back {
        builder.pause();
        batches.reverse();
        builder.replace_batches(&batches, Phase::Rollback);
    }
    builder.steps.push_back(Step::Enter(Phase::Done));
    builder.steps
}

impl Builder<'_> {
    fn pause(&mut self) {
        let span = self.random.span(SpanRange::new(Span::secs(1), Span::secs(3)));
        self.steps.push_back(Step::Wait(span));
    }

    fn replace_batches(&mut self, batches: &[&[NodeId]], phase: Phase) {
        let (roster, is_new) = (&self.run.roster, phase == Phase::Rollout);
        self.steps.push_back(Step::Enter(phase));
        for batches in
            batches.chunk_by(|one, other| roster.kind_of(one[0]) == roster.kind_of(other[0]))
        {
            let kind = kind_of(batches[0][0], roster);
            let surge = Vec::from_iter(
                self.config
                    .surge_kind(kind)
                    .into_iter()
                    .flat_map(|it| initial_nodes_of(it, roster)),
            );
            if !surge.is_empty() {
                self.replace(&surge, is_new);
            }
            for batch in batches {
                self.replace(batch, is_new);
                self.steps.push_back(Step::Wait(self.config.programs[kind].update_config.delay));
            }
            if !surge.is_empty() {
                self.stop(&surge);
                self.steps.extend(surge.into_iter().map(Step::Retire));
            }
        }
    }

    fn stop(&mut self, nodes: &[NodeId]) {
        // The durations of requests are unknown, so the lead is log-uniform from 1 to 128 ms.
        let lead = Span::millis(1 << self.random.below(8));
        self.steps.extend([Step::SendRequests, Step::Wait(lead)]);
        self.steps.extend(nodes.iter().copied().map(Step::Stop));
        let grace = self.config.programs[kind_of(nodes[0], &self.run.roster)].stop_timeout;
        let before_kill = grace.unwrap_or(DEFAULT_STOP_TIMEOUT).saturating_sub(lead);
        self.steps.push_back(Step::SendRequestsLate(nodes[0], before_kill));
        self.steps.extend(nodes.iter().copied().map(Step::AwaitDown));
    }

    fn replace(&mut self, nodes: &[NodeId], is_new: bool) {
        self.stop(nodes);
        self.steps.push_back(Step::Wait(self.random.span(self.down)));
        self.steps.extend(nodes.iter().map(|&node| Step::Start { node, is_new }));
        self.steps.extend(nodes.iter().copied().map(Step::AwaitReady));
    }
}
