//! Simplifies a plan's network to constant latency and no loss, with explicit overrides for the few
//! messages that matter.

use super::Shrinker;
use squall_engine::ids::{NodeId, Time};
use squall_engine::network::Loss;
use squall_engine::plan::{NamedDelivery, Override, Plan};
use squall_engine::scenario::Roster;
use squall_engine::scenario::fault::{Fault, Partition};
use squall_engine::scenario::tables::{Latency, Network, Reordering};
use squall_engine::sim::SentMessage;
use squall_engine::subject::Subject;
use squall_engine::units::{Ratio, Span};
use squall_engine::violation_class::ViolationClass;
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of message overrides in a candidate, before they are minimised.
const OVERRIDES_MAX: usize = 4_000;
/// Maximum number of overrides that may replace a fault or a latency distribution. More would make
/// the repro harder to read.
const READABLE_OVERRIDES_MAX: usize = 8;
/// Maximum difference in send time for messages of two runs to count as the same message.
const SEND_TIME_TOLERANCE: Span = Span::millis(100);
/// Dropping messages can cause new messages to be sent. This is the maximum number of reruns used
/// to find them.
const DROP_ROUNDS_MAX: usize = 4;
/// Faults are replaced by dropped messages only while the plan has more faults than this limit.
const FEW_FAULTS: usize = 3;

/// Returns true if message delivery uses no randomness.
pub(crate) fn has_constant_network(plan: &Plan) -> bool {
    let has_random_link_faults = plan
        .faults
        .iter()
        .any(|fault| fault.degrade.is_some() || fault.lag.is_some() || fault.clog.is_some());
    let Latency::Constant(latency) = plan.network.latency else { return false };
    !has_random_link_faults && plan.network == constant_network(&plan.network, latency)
}

/// Returns true if the plan has random message loss or a partition.
pub(super) fn loses_messages(plan: &Plan) -> bool {
    plan.network.loss > Ratio::ZERO || plan.faults.iter().any(|fault| fault.partition.is_some())
}

/// Returns a fault-free network in which every message has the given latency.
pub(super) fn constant_network(network: &Network, latency: Span) -> Network {
    let latency = Latency::Constant(latency);
    let mut constant = Network { latency, stream: network.stream, ..Network::default() };
    constant.set_idle_timeout(network.idle_timeout());
    constant
}

pub(super) fn typical_latency(latency: Latency) -> Span {
    match latency {
        Latency::Constant(span) => span,
        Latency::Uniform(range) => (range.low + range.high) / 2,
        Latency::Exponential { mean } => mean,
        Latency::LogNormal { median, .. } => median,
    }
}

impl Shrinker<'_, '_> {
    /// Simplifies the network settings as far as possible without adding message overrides.
    pub(super) fn simplify_network(&mut self) {
        self.current_pass = "network";
        if has_constant_network(&self.best) {
            return;
        }
        let network = self.best.network.clone();
        let typical = typical_latency(network.latency);
        // A network slower than the original could trigger the protocol's timeouts.
        let slowest = if self.class == ViolationClass::Safety {
            network.latency.upper_bound()
        } else {
            typical
        };
        let latencies = [typical, Span::millis(1), Span::millis(5)];
        for latency in latencies.into_iter().filter(|latency| *latency <= slowest) {
            if self.try_candidate(Plan {
                network: constant_network(&network, latency),
                ..self.best.clone()
            }) {
                return;
            }
        }
        let simplifications: [fn(&mut Network); 8] = [
            |network| network.priorities = None,
            |network| network.corruption = Ratio::ZERO,
            |network| network.duplication = Ratio::ZERO,
            |network| network.reordering = Reordering::default(),
            |network| network.loss = Ratio::ZERO,
            |network| network.bandwidth = None,
            |network| {
                let idle_timeout = network.idle_timeout();
                (network.zones, network.links) = (None, Vec::new());
                network.set_idle_timeout(idle_timeout);
            },
            |network| network.latency = Latency::Constant(typical_latency(network.latency)),
        ];
        for simplify in simplifications {
            let mut candidate = self.best.clone();
            simplify(&mut candidate.network);
            self.try_candidate(candidate);
        }
    }

    /// Replaces random loss, duplication and reordering with overrides for the affected messages.
    pub(super) fn replace_losses_with_overrides(&mut self) {
        self.current_pass = "losses";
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
        let latency_bound = network.latency.upper_bound();
        let needs_override = |sent: &SentMessage| match sent.arrival {
            Ok(after) => sent.copy.is_some() || after > latency_bound.as_nanos(),
            Err(loss) => loss != Loss::Cut,
        };
        self.try_network_with_overrides(network, needs_override);
    }

    /// Replaces partitions, crashes and pauses with overrides that drop the affected messages. In a
    /// plan with many faults, a few dropped messages are easier to understand than the fault.
    pub(super) fn replace_faults_with_drops(&mut self) {
        self.current_pass = "cuts";
        // Faults stop when the fault phase ends, but an override could also drop a message in the
        // fault-free final phase.
        if self.class != ViolationClass::Safety || !self.loses_messages {
            return;
        }
        let mut index = 0;
        while index < self.best.faults.len()
            && self.best.faults.len() > FEW_FAULTS
            && !self.should_stop()
        {
            let (before, report) = (self.best.clone(), self.report.clone());
            if self.replace_outage_with_drops(index)
                || (self.convert_to_partition(index) && self.replace_partition_with_drops(index))
            {
                self.minimise_overrides();
                if self.best.overrides.len() <= before.overrides.len() + READABLE_OVERRIDES_MAX {
                    continue;
                }
                (self.best, self.report, self.sent_at) = (before, report, None);
            }
            index += 1;
        }
    }

    /// Tries to replace a crash or pause with a partition that isolates the same nodes. Returns
    /// true if the fault is now a partition.
    fn convert_to_partition(&mut self, index: usize) -> bool {
        let fault = &self.best.faults[index];
        if fault.partition.is_some() {
            return true;
        }
        let stops = fault.crash.is_some() || fault.pause.is_some();
        let (Some(nodes), true) = (&fault.nodes, stops) else { return false };
        let roster = Roster::new(&self.best.cluster, &self.subject.facts().kinds);
        let expand_selector = |selector: &String| match selector.as_str() {
            "all" => roster.node_names(),
            _ => vec![selector.clone()],
        };
        let isolated = nodes.selectors().iter().flat_map(expand_selector).map(|name| vec![name]);
        let groups = isolated.chain([vec!["others".to_string()]]).collect();
        let partition = Fault {
            name: fault.name.clone(),
            at: fault.at,
            lasts: fault.length(),
            partition: Some(Partition { groups, ..Partition::default() }),
            ..Fault::default()
        };
        let mut candidate = self.best.clone();
        candidate.faults[index] = partition;
        self.try_candidate(candidate)
    }

    /// Tries to replace a crash or pause with overrides that drop all messages to and from the
    /// stopped nodes.
    fn replace_outage_with_drops(&mut self, index: usize) -> bool {
        let fault = self.best.faults[index].clone();
        let stops = fault.crash.is_some() || fault.pause.is_some();
        let injection =
            self.report.outcome.strikes.iter().find(|injection| injection.fault == fault.name);
        let (Some(nodes), Some(injection), true) = (&fault.nodes, injection, stops) else {
            return false;
        };
        let until = injection.until.unwrap_or(Time::MAX);
        let window = injection.at..=until;
        let roster = Roster::new(&self.best.cluster, &self.subject.facts().kinds);
        let selectors = nodes.selectors().to_vec();
        let stopped = |id: NodeId| {
            let name = roster.name(id);
            selectors.iter().any(|selector| selector == "all" || *selector == name)
                && !id.is_client()
        };
        let mut candidate = self.best.clone();
        candidate.faults.remove(index);
        for _ in 0..DROP_ROUNDS_MAX {
            let Some(decisions) = self.record_decisions(&candidate) else { return false };
            let lost = decisions.sends.iter().filter(|sent| {
                let Ok(after) = sent.arrival else { return false };
                let arrives = sent.at + Span::nanos(after);
                (stopped(sent.to) && window.contains(&arrives))
                    || (stopped(sent.from) && window.contains(&sent.at))
            });
            let before = candidate.overrides.len();
            let lost = lost.map(|sent| Override {
                fate: NamedDelivery::Drop,
                copy: None,
                ..override_for(&roster, sent)
            });
            // New overrides go first, because `dedup_by_key` keeps the first of each key.
            let all = lost.chain(candidate.overrides.iter().cloned());
            candidate.overrides = all.collect();
            candidate.overrides.sort_by_key(message_key);
            candidate.overrides.dedup_by_key(|entry| message_key(entry));
            if candidate.overrides.len() == before || before > OVERRIDES_MAX {
                break;
            }
        }
        self.try_candidate(candidate)
    }

    fn replace_partition_with_drops(&mut self, index: usize) -> bool {
        let Some(decisions) = self.record_decisions(&self.best.clone()) else { return false };
        let roster = Roster::new(&self.best.cluster, &self.subject.facts().kinds);
        let blocked = decisions.sends.iter().filter(|sent| sent.arrival == Err(Loss::Cut));
        let mut candidate = self.best.clone();
        candidate.faults.remove(index);
        candidate.overrides.extend(blocked.map(|sent| override_for(&roster, sent)));
        candidate.overrides.sort_by_key(message_key);
        candidate.overrides.dedup_by_key(|entry| message_key(entry));
        candidate.overrides.len() <= OVERRIDES_MAX && self.try_without_reseeding(candidate)
    }

    /// Makes the latency constant, with overrides for the messages whose latency matters.
    pub(super) fn replace_latencies_with_overrides(&mut self) {
        self.current_pass = "latencies";
        if has_constant_network(&self.best) {
            return;
        }
        let latency = typical_latency(self.best.network.latency);
        let network = constant_network(&self.best.network, latency);
        let needs_override = |sent: &SentMessage| {
            sent.arrival != Err(Loss::Cut)
                && (sent.copy.is_some() || sent.arrival != Ok(latency.as_nanos()))
        };
        let (before, report) = (self.best.clone(), self.report.clone());
        if !self.try_network_with_overrides(network, needs_override) {
            return;
        }
        self.minimise_overrides();
        if self.best.overrides.len() > before.overrides.len() + READABLE_OVERRIDES_MAX {
            (self.best, self.report, self.sent_at) = (before, report, None);
        }
    }

    /// Tries switching to `network`, with overrides that preserve the delivery of the messages
    /// selected by `needs_override`.
    fn try_network_with_overrides(
        &mut self,
        network: Network,
        needs_override: impl Fn(&SentMessage) -> bool,
    ) -> bool {
        let Some(decisions) = self.record_decisions(&self.best.clone()) else { return false };
        let roster = Roster::new(&self.best.cluster, &self.subject.facts().kinds);
        let needs_override = |sent: &&SentMessage| sent.from != sent.to && needs_override(sent);
        let recorded =
            decisions.sends.iter().filter(needs_override).map(|sent| override_for(&roster, sent));
        let mut overrides: Vec<Override> = recorded.collect();
        overrides.extend(self.best.overrides.iter().cloned());
        overrides.sort_by_key(message_key);
        overrides.dedup_by_key(|entry| message_key(entry));
        let candidate = Plan { overrides, network, ..self.best.clone() };
        candidate.overrides.len() <= OVERRIDES_MAX && self.try_without_reseeding(candidate)
    }
}

/// Identifies a message by sender, receiver, kind and sequence number.
pub(super) type MessageKey = (String, String, String, u64);

fn message_key(entry: &Override) -> MessageKey {
    (entry.from.clone(), entry.to.clone(), entry.kind.clone(), entry.nth)
}

/// Returns the send time of each message that the plan overrides.
pub(super) fn override_send_times(
    subject: &dyn Subject,
    plan: &Plan,
    sends: &[SentMessage],
) -> BTreeMap<MessageKey, Time> {
    let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
    let keys: BTreeSet<MessageKey> = plan.overrides.iter().map(message_key).collect();
    let sent = sends.iter().map(|sent| (message_key(&override_for(&roster, sent)), sent.at));
    sent.filter(|(key, _)| keys.contains(key)).collect()
}

/// Returns the plan with its overrides renumbered. Each override is matched to a message of the
/// same kind on the same link, choosing the one sent closest to the original send time.
pub(super) fn renumber_overrides(
    subject: &dyn Subject,
    plan: &Plan,
    sent_at: &BTreeMap<MessageKey, Time>,
    sends: &[SentMessage],
) -> Plan {
    let roster = Roster::new(&plan.cluster, &subject.facts().kinds);
    let mut renumbered = plan.clone();
    renumbered.overrides.retain_mut(|entry| {
        let Some(at) = sent_at.get(&message_key(entry)) else { return false };
        let distance = |sent: &&SentMessage| sent.at.as_nanos().abs_diff(at.as_nanos());
        let matching = sends.iter().filter(|sent| {
            sent.kind == entry.kind
                && roster.find(&entry.from) == Some(sent.from)
                && roster.find(&entry.to) == Some(sent.to)
        });
        let nearest = matching
            .min_by_key(distance)
            .filter(|sent| distance(sent) < SEND_TIME_TOLERANCE.as_nanos());
        nearest.is_some_and(|nearest| {
            entry.nth = nearest.nth;
            true
        })
    });
    renumbered.overrides.sort_by_key(message_key);
    renumbered.overrides.dedup_by_key(|entry| message_key(entry));
    renumbered
}

/// Returns an override that reproduces the recorded delivery of a message.
fn override_for(roster: &Roster, sent: &SentMessage) -> Override {
    Override {
        from: roster.name(sent.from),
        to: roster.name(sent.to),
        kind: sent.kind.clone(),
        nth: sent.nth,
        fate: match sent.arrival {
            Ok(after) => NamedDelivery::After(Span::nanos(after)),
            Err(_) => NamedDelivery::Drop,
        },
        copy: sent.copy.map(Span::nanos),
    }
}
