//! Tracks which yield points and preemption points a run has used, and collects its preemptions
//! and stalls for `squall explain`.

use crate::config::kind_of;
use crate::process::StdoutUse;
use squall::engine::scenario::Roster;
use squall::engine::sim::ProtocolWarning;
use squall::engine::subject::{DelayScript, ThreadDelay};
use squall::prelude::*;
use squall::sorted::VecMap;
use squall_tracer::ipc::{self, Boot, CodePoint, Response};

/// Tracks one yield point or preemption point across all nodes of one kind.
struct PointUse {
    kind: String,
    point: CodePoint,
    is_yield_point: bool,
    is_found: bool,
    is_reached: bool,
}

pub(crate) struct Interleaving {
    /// Whether the protocol's configuration has a `limits` table. False for `maelstrom`.
    has_limits: bool,
    pub(crate) script: Option<DelayScript>,
    /// The thread delays so far. They are collected only if the plan has a delay script.
    pub(crate) delays: Vec<ThreadDelay>,
    boots: VecMap<NodeId, u32>,
    points: Vec<PointUse>,
}

impl Interleaving {
    pub(super) fn new(stdout: StdoutUse) -> Interleaving {
        let (script, delays, boots, points) = Default::default();
        Interleaving { has_limits: stdout != StdoutUse::Messages, script, delays, boots, points }
    }

    /// Registers a booting node's yield and preemption points. Also copies the entries of the delay
    /// script that apply to this boot into `boot`.
    pub(crate) fn prepare_boot(&mut self, node: NodeId, boot: &mut Boot, roster: &Roster) {
        let kind = kind_of(node, roster);
        boot.settings_table = self.has_limits.then(|| format!("[config.programs.{kind}]"));
        for (list, is_yield_point) in [(&boot.yield_at, true), (&boot.preempt_at, false)] {
            for point in list {
                let is_same = |it: &PointUse| {
                    it.kind == kind && it.point == *point && it.is_yield_point == is_yield_point
                };
                if !self.points.iter().any(is_same) {
                    let (kind, point) = (kind.to_string(), point.clone());
                    let (is_found, is_reached) = (false, false);
                    self.points.push(PointUse {
                        kind,
                        point,
                        is_yield_point,
                        is_found,
                        is_reached,
                    });
                }
            }
        }
        let Some(script) = &self.script else { return };
        let boots = self.boots.entry(node).or_default();
        *boots += 1;
        let is_own = |delay: &&ThreadDelay| delay.node == boot.name && delay.boot == *boots;
        let mut own = ipc::DelayScript::default();
        own.only = script.only.as_ref().map(|it| it.iter().filter(is_own).map(to_ipc).collect());
        (own.counts_per_thread, own.has_stacks) = (script.counts_per_thread, script.has_stacks);
        boot.delay_script = Some(own);
    }

    pub(super) fn observe(&mut self, node: NodeId, response: &mut Response, roster: &Roster) {
        for state in self.points.iter_mut().filter(|it| it.kind == kind_of(node, roster)) {
            state.is_found |= response.found_points.contains(&state.point);
            state.is_reached |= response.reached_points.contains(&state.point);
        }
        for reported in response.delays.drain(..) {
            let mut delay = ThreadDelay::default();
            delay.node = roster.name(node);
            delay.boot = self.boots.get(&node).copied().unwrap_or_default();
            (delay.at, delay.event) = squall::current().map(|now| (now.time, now.event)).unzip();
            (delay.thread, delay.thread_name) = (reported.thread, reported.thread_name);
            (delay.place, delay.nth_in_node) = (reported.place, reported.nth_in_node);
            delay.nth_in_thread = reported.nth_in_thread;
            (delay.stall_ns, delay.fault) = (reported.stall, reported.fault);
            delay.stack = super::frames::abridge(&reported.stack);
            delay.own_frame = super::frames::format_own_frame(&reported.stack);
            self.delays.push(delay);
        }
        for (index, other) in response.overtakers.drain(..) {
            let (name, boot) = (roster.name(node), self.boots.get(&node).copied());
            let mut delays =
                self.delays.iter_mut().filter(|it| it.node == name && Some(it.boot) == boot);
            if let Some(delay) = delays.nth(index) {
                add_overtaker(delay, &other);
            }
        }
    }

    /// Returns a warning for each point that was not found or never reached. An unreached point is
    /// not reported if the run failed, since it may have ended early. An unreached yield point is
    /// never reported, since it is needed only when a thread spins.
    pub(crate) fn warnings(&self, has_passed: bool) -> Vec<ProtocolWarning> {
        let mut warnings = Vec::new();
        for PointUse { kind, point, is_yield_point, is_found, is_reached } in &self.points {
            let (reason, problem) = if !is_found {
                ("unmatched-point", "is in no program or library that was loaded")
            } else if has_passed && !is_yield_point && !is_reached {
                ("unreached-point", "was never reached; it may be inlined")
            } else {
                continue;
            };
            let key = if *is_yield_point { "yield_at" } else { "preempt_at" };
            let sentence = format!("`{point}` in `limits.{key}` of `{kind}` {problem}");
            let (reason, event) = (reason.to_string(), EventId::BEGINNING);
            warnings.push(ProtocolWarning { reason, sentence, event, at: Time::ZERO, times: 1 });
        }
        warnings
    }
}

fn add_overtaker(delay: &mut ThreadDelay, other: &ipc::ThreadDelay) {
    const PLACES_MAX: usize = 4;
    let thread = format!("thread {} ({})", other.thread, other.thread_name);
    let place = super::frames::format_own_frame(&other.stack);
    match delay.meanwhile.iter_mut().find(|(known, _)| *known == thread) {
        Some((_, places)) if places.len() < PLACES_MAX => {
            places.extend(place.filter(|place| !places.contains(place)));
        }
        Some(_) => {}
        None => delay.meanwhile.push((thread, Vec::from_iter(place))),
    }
}

fn to_ipc(delay: &ThreadDelay) -> ipc::ThreadDelay {
    let mut listed = ipc::ThreadDelay::default();
    listed.place.clone_from(&delay.place);
    (listed.thread, listed.stall) = (delay.thread, delay.stall_ns);
    (listed.nth_in_node, listed.nth_in_thread) = (delay.nth_in_node, delay.nth_in_thread);
    listed
}
