//! Simplifies a plan's network to constant latency and no loss, with explicit overrides for the few
//! messages that matter.

use super::Shrinking;
use super::class::Class;
use squall_engine::ids::{NodeId, Time};
use squall_engine::network::Loss;
use squall_engine::plan::{NamedFate, Override, Plan};
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::{Fault, Partition};
use squall_engine::scenario::tables::{Latency, Network, Reordering};
use squall_engine::sim::Sent;
use squall_engine::subject::Subject;
use squall_engine::units::{Ratio, Span};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of message overrides in a candidate, before they are minimised.
const NAMED_MAX: usize = 4_000;
/// Maximum number of overrides that may replace a fault or a latency distribution. More would make
/// the repro harder to read.
const READABLE: usize = 8;
/// Maximum difference in send time for messages of two runs to count as the same message.
const APART: Span = Span::millis(100);
/// Maximum number of reruns to find the new messages that are sent after others have been dropped.
const STOP_ROUNDS: usize = 4;
/// Faults are replaced by dropped messages only while the plan has more faults than this limit.
const FAULTS: usize = 3;

/// Returns true if message delivery uses no randomness.
pub(crate) fn is_constant(plan: &Plan) -> bool {
    let links_draw = plan
        .faults
        .iter()
        .any(|fault| fault.degrade.is_some() || fault.lag.is_some() || fault.clog.is_some());
    let Latency::Constant(latency) = plan.network.latency else { return false };
    !links_draw && plan.network == calm(&plan.network, latency)
}

/// Returns true if the plan has random message loss or a partition.
pub(super) fn loses_messages(plan: &Plan) -> bool {
    plan.network.loss > Ratio::ZERO || plan.faults.iter().any(|fault| fault.partition.is_some())
}

/// Returns a fault-free network in which every message has the given latency.
pub(super) fn calm(network: &Network, latency: Span) -> Network {
    Network { latency: Latency::Constant(latency), stream: network.stream, ..Network::default() }
}

pub(super) fn usual(latency: Latency) -> Span {
    match latency {
        Latency::Constant(span) => span,
        Latency::Uniform(range) => (range.low + range.high) / 2,
        Latency::Exponential { mean } => mean,
        Latency::LogNormal { median, .. } => median,
    }
}

/// Returns a practical upper bound on the latency of messages that are not delayed by reordering.
fn longest(latency: Latency) -> Span {
    match latency {
        Latency::Constant(span) => span,
        Latency::Uniform(range) => range.high,
        Latency::Exponential { mean } => mean * 20,
        Latency::LogNormal { p99, .. } => p99 * 10,
    }
}

impl Shrinking<'_, '_> {
    /// Simplifies the network settings as far as possible without adding message overrides.
    pub(super) fn calm_network(&mut self) {
        self.what = "network";
        if is_constant(&self.best) {
            return;
        }
        let network = self.best.network.clone();
        let middle = usual(network.latency);
        // A network slower than the original could trigger the protocol's timeouts.
        let slowest = if self.class == Class::Safety { longest(network.latency) } else { middle };
        let latencies = [middle, Span::millis(1), Span::millis(5)];
        for latency in latencies.into_iter().filter(|latency| *latency <= slowest) {
            if self.take(Plan { network: calm(&network, latency), ..self.best.clone() }) {
                return;
            }
        }
        let parts: [fn(&mut Network); 7] = [
            |network| network.corruption = Ratio::ZERO,
            |network| network.duplication = Ratio::ZERO,
            |network| network.reordering = Reordering::default(),
            |network| network.loss = Ratio::ZERO,
            |network| network.bandwidth = None,
            |network| (network.zones, network.links) = (None, Vec::new()),
            |network| network.latency = Latency::Constant(usual(network.latency)),
        ];
        for part in parts {
            let mut candidate = self.best.clone();
            part(&mut candidate.network);
            self.take(candidate);
        }
    }

    /// Replaces random loss, duplication and reordering with overrides for the affected messages.
    pub(super) fn name_losses(&mut self) {
        self.what = "losses";
        let network = Network {
            loss: Ratio::ZERO,
            duplication: Ratio::ZERO,
            corruption: Ratio::ZERO,
            reordering: Reordering::default(),
            ..self.best.network.clone()
        };
        if network == self.best.network {
            return;
        }
        let longest = longest(network.latency);
        let odd = |sent: &Sent| match sent.arrival {
            Ok(after) => sent.copy.is_some() || after > longest.as_nanos(),
            Err(loss) => loss != Loss::Cut,
        };
        self.name(network, odd);
    }

    /// Replaces partitions, crashes and pauses with overrides that drop the affected messages. In a
    /// plan with many faults, a few dropped messages are easier to understand than the fault.
    pub(super) fn losses_for_cuts(&mut self) {
        self.what = "cuts";
        // Faults end with the storm, but an override could also drop a message during the calm.
        if self.class != Class::Safety || !self.loses_messages {
            return;
        }
        let mut index = 0;
        while index < self.best.faults.len() && self.best.faults.len() > FAULTS && !self.is_spent()
        {
            let (before, report) = (self.best.clone(), self.report.clone());
            if self.lose_for_stop(index) || (self.is_cut(index) && self.lose_for_cut(index)) {
                self.fewer_messages();
                if self.best.overrides.len() <= before.overrides.len() + READABLE {
                    continue;
                }
                (self.best, self.report, self.sent_at) = (before, report, None);
            }
            index += 1;
        }
    }

    /// Tries to replace a crash or pause with a partition that isolates the same nodes. Returns
    /// true if the fault is now a partition.
    fn is_cut(&mut self, index: usize) -> bool {
        let fault = &self.best.faults[index];
        if fault.partition.is_some() {
            return true;
        }
        let stops = fault.crash.is_some() || fault.pause.is_some();
        let (Some(nodes), true) = (&fault.nodes, stops) else { return false };
        let roster = Roster::new(&self.best.cluster, &self.subject.facts().kinds);
        let one = |word: &String| match word.as_str() {
            "all" => roster.node_names(),
            _ => vec![word.clone()],
        };
        let apart = nodes.words().iter().flat_map(one).map(|name| vec![name]);
        let groups = apart.chain([vec!["others".to_string()]]).collect();
        let cut = Fault {
            name: fault.name.clone(),
            at: fault.at,
            lasts: fault.length(),
            partition: Some(Partition { groups, ..Partition::default() }),
            ..Fault::default()
        };
        let mut candidate = self.best.clone();
        candidate.faults[index] = cut;
        self.take(candidate)
    }

    /// Tries to replace a crash or pause with overrides that drop all messages to and from the
    /// stopped nodes.
    fn lose_for_stop(&mut self, index: usize) -> bool {
        let fault = self.best.faults[index].clone();
        let stops = fault.crash.is_some() || fault.pause.is_some();
        let struck = self.report.outcome.strikes.iter().find(|one| one.fault == fault.name);
        let (Some(nodes), Some(struck), true) = (&fault.nodes, struck, stops) else { return false };
        let until = struck.until.unwrap_or(Time::MAX);
        let window = struck.at..=until;
        let roster = Roster::new(&self.best.cluster, &self.subject.facts().kinds);
        let words = nodes.words().to_vec();
        let stopped = |id: NodeId| {
            let name = roster.name(id);
            words.iter().any(|word| word == "all" || *word == name) && !id.is_client()
        };
        let mut candidate = self.best.clone();
        candidate.faults.remove(index);
        for _ in 0..STOP_ROUNDS {
            let Some(decisions) = self.decisions(&candidate) else { return false };
            let lost = decisions.sends.iter().filter(|sent| {
                let Ok(after) = sent.arrival else { return false };
                let arrives = sent.at + Span::nanos(after);
                (stopped(sent.to) && window.contains(&arrives))
                    || (stopped(sent.from) && window.contains(&sent.at))
            });
            let before = candidate.overrides.len();
            let lost = lost.map(|sent| Override {
                fate: NamedFate::Drop,
                copy: None,
                ..named(&roster, sent)
            });
            // New overrides go first, because `dedup_by_key` keeps the first of each key.
            let all = lost.chain(candidate.overrides.iter().cloned());
            candidate.overrides = all.collect();
            candidate.overrides.sort_by_key(key);
            candidate.overrides.dedup_by_key(|one| key(one));
            if candidate.overrides.len() == before || before > NAMED_MAX {
                break;
            }
        }
        self.take(candidate)
    }

    fn lose_for_cut(&mut self, index: usize) -> bool {
        let Some(decisions) = self.decisions(&self.best.clone()) else { return false };
        let roster = Roster::new(&self.best.cluster, &self.subject.facts().kinds);
        let cut = decisions.sends.iter().filter(|sent| sent.arrival == Err(Loss::Cut));
        let mut candidate = self.best.clone();
        candidate.faults.remove(index);
        candidate.overrides.extend(cut.map(|sent| named(&roster, sent)));
        candidate.overrides.sort_by_key(key);
        candidate.overrides.dedup_by_key(|one| key(one));
        candidate.overrides.len() <= NAMED_MAX && self.take_as_is(candidate)
    }

    /// Makes the latency constant, with overrides for the messages whose latency matters.
    pub(super) fn name_latencies(&mut self) {
        self.what = "latencies";
        if is_constant(&self.best) {
            return;
        }
        let latency = usual(self.best.network.latency);
        let network = calm(&self.best.network, latency);
        let odd = |sent: &Sent| {
            sent.arrival != Err(Loss::Cut)
                && (sent.copy.is_some() || sent.arrival != Ok(latency.as_nanos()))
        };
        let (before, report) = (self.best.clone(), self.report.clone());
        if !self.name(network, odd) {
            return;
        }
        self.fewer_messages();
        if self.best.overrides.len() > before.overrides.len() + READABLE {
            (self.best, self.report, self.sent_at) = (before, report, None);
        }
    }

    /// Tries switching to `network`, with overrides that preserve the delivery of the messages
    /// selected by `needs_override`.
    fn name(&mut self, network: Network, odd: impl Fn(&Sent) -> bool) -> bool {
        let Some(decisions) = self.decisions(&self.best.clone()) else { return false };
        let roster = Roster::new(&self.best.cluster, &self.subject.facts().kinds);
        let odd = |sent: &&Sent| sent.from != sent.to && odd(sent);
        let named = decisions.sends.iter().filter(odd).map(|sent| named(&roster, sent));
        let mut overrides: Vec<Override> = named.collect();
        overrides.extend(self.best.overrides.iter().cloned());
        overrides.sort_by_key(key);
        overrides.dedup_by_key(|one| key(one));
        let candidate = Plan { overrides, network, ..self.best.clone() };
        candidate.overrides.len() <= NAMED_MAX && self.take_as_is(candidate)
    }
}

/// Identifies a message by sender, receiver, kind and sequence number.
pub(super) type Name = (String, String, String, u64);

fn key(one: &Override) -> Name {
    (one.from.clone(), one.to.clone(), one.kind.clone(), one.nth)
}

/// Returns the send time of each message that the plan overrides.
pub(super) fn times(subject: &dyn Subject, plan: &Plan, sends: &[Sent]) -> BTreeMap<Name, Time> {
    let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
    let names: BTreeSet<Name> = plan.overrides.iter().map(key).collect();
    let sent = sends.iter().map(|sent| (key(&named(&roster, sent)), sent.at));
    sent.filter(|(name, _)| names.contains(name)).collect()
}

/// Returns the plan with each override renumbered to match the message of the same kind and link
/// whose send time is closest to the original.
pub(super) fn renumbered(
    subject: &dyn Subject,
    plan: &Plan,
    sent_at: &BTreeMap<Name, Time>,
    sends: &[Sent],
) -> Plan {
    let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
    let mut renumbered = plan.clone();
    renumbered.overrides.retain_mut(|one| {
        let Some(at) = sent_at.get(&key(one)) else { return false };
        let apart = |sent: &&Sent| sent.at.as_nanos().abs_diff(at.as_nanos());
        let like = sends.iter().filter(|sent| {
            sent.kind == one.kind
                && roster.find(&one.from) == Some(sent.from)
                && roster.find(&one.to) == Some(sent.to)
        });
        let nearest = like.min_by_key(apart).filter(|sent| apart(sent) < APART.as_nanos());
        nearest.is_some_and(|nearest| {
            one.nth = nearest.nth;
            true
        })
    });
    renumbered.overrides.sort_by_key(key);
    renumbered.overrides.dedup_by_key(|one| key(one));
    renumbered
}

/// Returns an override that reproduces the recorded delivery of a message.
fn named(roster: &Roster, sent: &Sent) -> Override {
    Override {
        from: roster.name(sent.from),
        to: roster.name(sent.to),
        kind: sent.kind.clone(),
        nth: sent.nth,
        fate: match sent.arrival {
            Ok(after) => NamedFate::After(Span::nanos(after)),
            Err(_) => NamedFate::Drop,
        },
        copy: sent.copy.map(Span::nanos),
    }
}
