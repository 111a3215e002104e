//! A Eureka registry, which tracks the leases of service instances.
//!
//! Invariant: a registry accepts every registration that it receives, without consulting its peers.

use super::config::{Bug, Config};
use super::message::{Dirty, Event, Message};
use super::{Participant, REGISTRY, Timer};
use squall::prelude::*;
use squall::sorted::VecMap;

type Cx<'a> = Context<'a, Participant>;

const MINUTE: Span = Span::secs(60);
/// Maximum number of attempts to copy a peer's instance list at startup.
const SYNC_RETRIES: u32 = 5;
const SYNC_RETRY_WAIT: Span = Span::secs(30);

/// A Eureka server.
#[derive(Debug)]
pub struct Registry {
    config: Config,
    leases: VecMap<NodeId, Lease>,
    /// Number of instances that the registry expects renewals from.
    expected: u64,
    /// Number of renewals received in the current minute and in the previous minute.
    renewals: (u64, u64),
    /// The cached instance list that is returned to fetch requests.
    response_cache: Vec<(NodeId, Dirty)>,
    /// The registry refuses fetch requests until this time. Copying a peer's list ends the wait
    /// early.
    serve_from: LocalTime,
    /// Number of attempts so far to copy a peer's list, or `None` once the startup sync is over.
    sync_attempts: Option<u32>,
    /// Time of the last check for expired leases.
    last_eviction_check: LocalTime,
    last_eviction: Option<Eviction>,
}

/// The lease of an instance.
#[derive(Clone, Copy, Debug)]
struct Lease {
    dirty: Dirty,
    renewed: LocalTime,
    /// The time from which the lease duration is counted. A renewal sets it one lease duration into
    /// the future, which reproduces a documented bug in Eureka's `Lease.renew`.
    last_update: LocalTime,
    /// The instance or peer whose message last registered the lease, for monitors.
    source: NodeId,
}

/// A record of an eviction, for the self-preservation monitor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Eviction {
    /// Number of instances registered before the eviction.
    pub(super) registered: usize,
    pub(super) evicted: Vec<NodeId>,
    /// The renewals in the previous minute, and the threshold that they exceeded.
    pub(super) renewals: (u64, u64),
}

/// Returns the self-preservation threshold, in renewals per minute, for `instances` that renew
/// every `interval`.
pub(super) fn renewal_threshold(config: &Config, instances: u64, interval: Span) -> u64 {
    let threshold_ppm = u128::from(config.renewal_percent_threshold.as_ppm());
    let scaled = u128::from(instances) * u128::from(MINUTE.as_nanos()) * threshold_ppm;
    (scaled / u128::from(interval.as_nanos()) / 1_000_000) as u64
}

impl Registry {
    pub(super) fn new(config: &Config) -> Registry {
        Registry {
            config: config.clone(),
            leases: VecMap::new(),
            expected: 0,
            renewals: (0, 0),
            response_cache: Vec::new(),
            serve_from: LocalTime::default(),
            sync_attempts: Some(0),
            last_eviction_check: LocalTime::default(),
            last_eviction: None,
        }
    }

    /// Returns the registered instances.
    pub fn instances(&self) -> impl Iterator<Item = NodeId> {
        self.leases.keys().copied()
    }

    pub(super) fn is_registered(&self, instance: NodeId) -> bool {
        self.leases.contains_key(&instance)
    }

    /// Returns the version with which `instance` is registered.
    pub(super) fn version_of(&self, instance: NodeId) -> Option<Dirty> {
        self.leases.get(&instance).map(|lease| lease.dirty)
    }

    /// Returns the registry's most recent eviction.
    pub(super) fn last_eviction(&self) -> Option<&Eviction> {
        self.last_eviction.as_ref()
    }

    /// Returns each registered instance with the time of its last registration or renewal.
    pub(super) fn renewal_times(&self) -> impl Iterator<Item = (NodeId, LocalTime)> {
        self.leases.iter().map(|(node, lease)| (*node, lease.renewed))
    }

    /// Returns the instance or peer whose message last registered `instance`.
    pub(super) fn source_of(&self, instance: NodeId) -> Option<NodeId> {
        self.leases.get(&instance).map(|lease| lease.source)
    }

    /// Returns the renewals in the previous minute, and the threshold for eviction.
    pub(super) fn renewals_and_threshold(&self) -> (u64, u64) {
        (self.renewals.1, self.renewal_threshold())
    }

    /// Returns the number of renewals per minute that the registry must exceed to evict instances.
    fn renewal_threshold(&self) -> u64 {
        let interval = if self.config.bug == Bug::RenewalIntervalNotTold {
            MINUTE / 2
        } else {
            self.config.expected_client_renewal_interval
        };
        renewal_threshold(&self.config, self.expected, interval)
    }

    /// Returns true if eviction is suspended because too few renewals arrived in the previous
    /// minute. As in Eureka, a threshold of 0 suspends it too.
    pub(super) fn is_in_self_preservation(&self) -> bool {
        let (renewals, threshold) = self.renewals_and_threshold();
        self.config.enable_self_preservation && (threshold == 0 || renewals <= threshold)
    }

    fn register(&mut self, now: LocalTime, (source, node): (NodeId, NodeId), dirty: Dirty) {
        let current = self.leases.get(&node).map(|lease| lease.dirty);
        self.expected += u64::from(current.is_none());
        let dirty = current.map_or(dirty, |current| current.max(dirty));
        self.leases.insert(node, Lease { dirty, renewed: now, last_update: now, source });
    }

    /// Renews the lease of `node`. Returns false if the instance is unknown or its registered
    /// version is older than `dirty`.
    fn renew(&mut self, now: LocalTime, node: NodeId, dirty: Dirty) -> bool {
        let duration = self.config.lease_duration;
        let Some(lease) = self.leases.get_mut(&node).filter(|lease| lease.dirty >= dirty) else {
            return false;
        };
        (lease.renewed, lease.last_update) = (now, now + duration);
        self.renewals.0 += 1;
        true
    }

    fn cancel(&mut self, node: NodeId) {
        if self.leases.remove(&node).is_some() {
            self.expected = self.expected.saturating_sub(1);
        }
    }

    /// Sends an instance's event to all peer registries other than `except`. Peers do not forward
    /// replicated events.
    fn replicate(&self, cx: &mut Cx<'_>, node: NodeId, event: Event, except: Option<NodeId>) {
        for peer in cx.members(REGISTRY).to_vec() {
            if peer != cx.id() && Some(peer) != except {
                cx.send(peer, Message::Replicate(node, event));
            }
        }
    }

    /// Applies an event received from the instance itself or replicated by a peer.
    fn handle_instance_event(
        &mut self,
        cx: &mut Cx<'_>,
        (from, node): (NodeId, NodeId),
        event: Event,
    ) {
        match event {
            Event::Register(dirty) => self.register(cx.now(), (from, node), dirty),
            Event::Renew(dirty) if self.renew(cx.now(), node, dirty) => {}
            Event::Renew(_) => return cx.send(from, Message::NotFound(node)),
            Event::Cancel => {
                cx.mark("cancelled");
                self.cancel(node);
                // Stop the startup sync, because a peer's list may predate this cancellation.
                self.sync_attempts = None;
            }
        }
        if from == node {
            let is_cancel = event == Event::Cancel;
            cx.send(from, if is_cancel { Message::NotFound(node) } else { Message::Renewed });
            self.replicate(cx, node, event, None);
        } else if self.config.bug == Bug::ReplicationForwards && matches!(event, Event::Register(_))
        {
            self.replicate(cx, node, event, Some(from));
        }
    }

    /// Evicts expired leases in random order, up to the share of instances that the renewal
    /// threshold allows. If this check runs late, leases are extended by the delay.
    fn evict_expired_leases(&mut self, cx: &mut Cx<'_>) {
        let now = cx.now();
        let delay =
            now.since(self.last_eviction_check).saturating_sub(self.config.eviction_interval);
        self.last_eviction_check = now;
        if self.is_in_self_preservation() {
            return cx.mark("self-preservation");
        }
        let duration = self.config.lease_duration + delay;
        let expired = self.leases.iter().filter(|(_, lease)| now > lease.last_update + duration);
        let mut expired: Vec<NodeId> = expired.map(|(node, _)| *node).collect();
        let registered = self.leases.len();
        let threshold_ppm = u64::from(self.config.renewal_percent_threshold.as_ppm());
        let limit = registered - (registered as u64 * threshold_ppm / 1_000_000) as usize;
        cx.random().shuffle(&mut expired);
        expired.truncate(limit);
        if expired.is_empty() {
            return;
        }
        let renewals = self.renewals_and_threshold();
        self.last_eviction = Some(Eviction { registered, evicted: expired.clone(), renewals });
        cx.mark("evicted");
        expired.into_iter().for_each(|node| self.cancel(node));
    }

    /// Requests the instance list from the next peer, or gives up after `SYNC_RETRIES` attempts.
    fn sync_from_peer(&mut self, cx: &mut Cx<'_>) {
        let Some(tries) = self.sync_attempts else { return };
        let peers: Vec<NodeId> =
            cx.members(REGISTRY).iter().copied().filter(|peer| *peer != cx.id()).collect();
        if tries == SYNC_RETRIES || peers.is_empty() {
            self.sync_attempts = None;
            return;
        }
        self.sync_attempts = Some(tries + 1);
        cx.send(peers[tries as usize % peers.len()], Message::Fetch);
        cx.set_timer(Timer::Copy, SYNC_RETRY_WAIT);
    }

    /// Completes the startup sync with a peer's instance list, unless the list is empty.
    fn on_peer_list(&mut self, cx: &mut Cx<'_>, from: NodeId, list: &[(NodeId, Dirty)]) {
        if self.sync_attempts.is_some() && !list.is_empty() {
            (self.sync_attempts, self.serve_from) = (None, cx.now());
            list.iter().for_each(|(node, dirty)| self.register(cx.now(), (from, *node), *dirty));
            self.refresh_response_cache();
        }
    }

    fn refresh_response_cache(&mut self) {
        self.response_cache =
            self.leases.iter().map(|(node, lease)| (*node, lease.dirty)).collect();
    }

    pub(super) fn on_start(&mut self, cx: &mut Cx<'_>) {
        self.last_eviction_check = cx.now();
        self.serve_from = cx.now() + self.config.wait_time_when_sync_empty;
        let timers = [
            (Timer::Minute, MINUTE),
            (Timer::Evict, self.config.eviction_interval),
            (Timer::Refresh, self.config.response_cache_update_interval),
            (Timer::Recount, self.config.renewal_threshold_update_interval),
        ];
        timers.into_iter().for_each(|(timer, after)| cx.set_timer(timer, after));
        self.sync_from_peer(cx);
    }

    pub(super) fn on_message(&mut self, cx: &mut Cx<'_>, from: NodeId, message: Message) {
        match message {
            Message::Instance(event) => self.handle_instance_event(cx, (from, from), event),
            Message::Replicate(node, event) => self.handle_instance_event(cx, (from, node), event),
            // A peer received a renewal for an unknown or outdated instance, so send it the
            // registration.
            Message::NotFound(node) => {
                if let Some(lease) = self.leases.get(&node) {
                    cx.send(from, Message::Replicate(node, Event::Register(lease.dirty)));
                }
            }
            Message::Fetch if cx.now() >= self.serve_from => {
                cx.send(from, Message::List(self.response_cache.clone()));
            }
            Message::Fetch => cx.send(from, Message::NotFound(from)),
            Message::List(list) => self.on_peer_list(cx, from, &list),
            Message::Renewed | Message::Call(_) | Message::Answer(_) => {}
        }
    }

    pub(super) fn on_timer(&mut self, cx: &mut Cx<'_>, timer: Timer) {
        match timer {
            Timer::Minute => {
                cx.set_timer(timer, MINUTE);
                self.renewals = (0, self.renewals.0);
            }
            Timer::Evict => {
                cx.set_timer(timer, self.config.eviction_interval);
                self.evict_expired_leases(cx);
            }
            Timer::Refresh => {
                cx.set_timer(timer, self.config.response_cache_update_interval);
                self.refresh_response_cache();
            }
            Timer::Recount => {
                cx.set_timer(timer, self.config.renewal_threshold_update_interval);
                let registered = self.leases.len() as u64;
                let threshold_ppm = u64::from(self.config.renewal_percent_threshold.as_ppm());
                if registered * 1_000_000 > self.expected * threshold_ppm {
                    self.expected = registered;
                }
            }
            Timer::Copy => self.sync_from_peer(cx),
            _ => {}
        }
    }

    pub(super) fn view(&self, view: &mut View) {
        view.field("instances", self.leases.len());
        view.field("expects", self.expected);
        view.field("renewals", self.renewals.1);
        view.field("threshold", self.renewal_threshold());
    }
}
