//! The external client, which sends the requests for `ports` and `checks.requests`.
//!
//! Its sockets are in the server's own network stack, so partitions do not cut it off, as with a
//! port that Docker publishes. Each node's supervisor calls it around every tracer request.
//! [`crate::health`] judges its results.

mod attempt;
mod request;
mod route;

pub(crate) use request::validate;
pub(crate) use route::{Origin, Route};

use crate::base::recovery_limit;
use crate::config::{Config, initial_nodes_of, kind_of};
use crate::host::{Run, client_target};
use attempt::{Context, Hop};
use request::{Declared, Request};
use squall::engine::plan::Plan;
use squall::engine::scenario::Roster;
use squall::prelude::*;
use squall::sorted::VecSet;
use squall_tracer::ipc::{Input, Response};

const DEFAULT_TIMEOUT: Span = Span::secs(10);
/// Faults wait until every route has worked once, but at most this long.
const DISCOVERY: Span = Span::secs(30);
/// The interval at which the external client checks whether the cluster's setup has finished.
const POLL: Span = Span::millis(500);
/// Limits how long a run is extended for the routes' verdicts, in case a node reboots forever.
const MAX_EXTRA_WAIT: Span = Span::secs(600);

/// The client's state. Points in time of type [`Span`] are measured from the first boot.
#[derive(Default)]
pub(crate) struct ExternalClient {
    routes: Vec<Route>,
    config: Config,
    /// The nodes that a redirect has given a new route, and that the prelude has yet to wake.
    pub(crate) redirect_targets: Vec<NodeId>,
    /// Pairs of a sidecar and its service. Either may listen on a port that the service publishes.
    sidecars: Vec<(NodeId, NodeId)>,
    timeout: Span,
    recovery: Option<Span>,
    planned_end: Time,
    /// When the client first saw that the cluster's setup had finished.
    started_at: Option<Span>,
}

impl ExternalClient {
    pub(crate) fn new(plan: &Plan, config: &Config, roster: &Roster) -> ExternalClient {
        let mut routes: Vec<Route> = Vec::new();
        let mut add = |node, port, request: Request, origin| {
            if routes.iter().all(|it| (it.node, it.port, &it.request) != (node, port, &request)) {
                routes.push(Route::new(node, port, request, origin));
            }
        };
        for text in plan.checks.requests() {
            // Parse errors were already reported when the plan was validated.
            let Ok(declared) = Declared::parse(&text, config, roster) else { continue };
            for node in declared.nodes {
                add(node, declared.port, declared.request.clone(), Origin::Declared);
            }
        }
        // The requests of built-in clients to a node that is down reach no socket, and so are not
        // counted as refused.
        if plan.checks.rollout_failures().is_some()
            && let Some((kind, port)) = client_target(plan, config)
        {
            initial_nodes_of(&kind, roster)
                .for_each(|node| add(node, port, Request::get("/"), Origin::Port));
        }
        let mut sidecars = Vec::new();
        // Under `squall exec`, the tests are the users of the ports.
        let probed = config.exec_node(roster).is_none().then_some(&config.programs);
        for (kind, program) in probed.into_iter().flatten() {
            for node in initial_nodes_of(kind, roster) {
                if let Some(service) = &program.sidecar_of {
                    sidecars.extend(initial_nodes_of(service, roster).next().map(|it| (node, it)));
                    for port in config.programs.get(service).into_iter().flat_map(|it| &it.ports) {
                        add(node, port.get(), Request::get("/"), Origin::Port);
                    }
                }
                for (port, path) in request::find_health_paths(program) {
                    add(node, port, Request::get(&path), Origin::HealthCheck);
                }
                for port in &program.ports {
                    add(node, port.get(), Request::get("/"), Origin::Port);
                }
            }
        }
        ExternalClient {
            routes,
            sidecars,
            config: config.clone(),
            redirect_targets: Vec::new(),
            timeout: plan.checks.responds_within().unwrap_or(DEFAULT_TIMEOUT),
            recovery: recovery_limit(plan),
            planned_end: Time::ZERO + plan.scenario.duration,
            started_at: None,
        }
    }

    /// Keeps the routes from extending the run. A control lasts as long as the run that it repeats.
    pub(crate) fn end_as_planned(&mut self) {
        self.recovery = None;
    }

    /// Sets the pause between the requests of the routes with this line, such as `GET /`.
    pub(crate) fn set_pace(&mut self, line: &str, pause: Span) {
        for route in self.routes.iter_mut().filter(|route| route.line() == line) {
            route.pause = Some(pause);
        }
    }

    pub(crate) fn has_routes(&self) -> bool {
        !self.routes.is_empty()
    }

    /// Returns true once every route in use has worked, or discovery has timed out.
    pub(crate) fn has_discovered(&self, run: &Run) -> bool {
        let is_overdue = self.is_discovery_overdue(run.cluster().elapsed());
        let is_settled = |it: &Route| it.has_worked() || self.is_unused_port(it);
        is_overdue || self.routes.iter().all(is_settled)
    }

    fn is_discovery_overdue(&self, now: Span) -> bool {
        self.started_at.is_some_and(|at| at + DISCOVERY <= now)
    }

    /// Returns true if the route's port is closed while the same service works on another port, as
    /// with an unused debugger port.
    fn is_unused_port(&self, route: &Route) -> bool {
        let service = |node| self.sidecars.iter().find(|it| it.0 == node).map_or(node, |it| it.1);
        let serves = |it: &Route| service(it.node) == service(route.node) && it.has_worked();
        route.is_closed_port() && self.routes.iter().any(serves)
    }

    /// Returns true if the run must go on, because a route has neither recovered nor failed.
    pub(crate) fn is_undecided(&self, run: &Run) -> bool {
        let (Some(limit), true) = (self.recovery, self.has_routes()) else { return false };
        let cluster = run.cluster();
        let faults_end = cluster.quiet_since();
        let is_open = |route: &Route| {
            route.has_worked() && !cluster.is_lost(route.node) && route.judged != Some(faults_end)
        };
        self.routes.iter().any(is_open)
            && cluster.time() < self.planned_end + limit + limit + MAX_EXTRA_WAIT
    }

    /// Makes the next request of each route due now. Returns the nodes that must run for that.
    pub(crate) fn hasten(&mut self, run: &Run) -> VecSet<NodeId> {
        let mut nodes = VecSet::new();
        for route in self.routes.iter_mut().filter(|it| !run.cluster().is_lost(it.node)) {
            route.due = None;
            nodes.insert(route.node);
        }
        nodes
    }

    /// Records the requests that failed while `node` was down.
    pub(crate) fn on_boot(&mut self, run: &Run, node: NodeId) {
        for route in self.routes.iter_mut().filter(|it| it.node == node) {
            route.record_downtime(&run.cluster());
        }
    }

    /// Appends to `inputs` the requests to `node` that are due.
    pub(crate) fn send(&mut self, run: &Run, node: NodeId, inputs: &mut Vec<Input>) {
        for route in self.routes.iter_mut().filter(|it| it.node == node) {
            if run.cluster().is_set_up() {
                self.started_at.get_or_insert(run.cluster().elapsed());
                route.send_if_due(run, inputs);
            }
        }
    }

    /// Processes a tracer response of `node`. Returns a note for each route whose result changed.
    pub(crate) fn observe(
        &mut self,
        run: &Run,
        node: NodeId,
        response: &Response,
        inputs: &mut Vec<Input>,
    ) -> Vec<String> {
        let (mut notes, mut added, cluster) = (Vec::new(), Vec::new(), run.cluster());
        let is_overdue = self.is_discovery_overdue(cluster.elapsed());
        let (config, now, timeout) = (&self.config, cluster.elapsed(), self.timeout);
        let (cx, mut hops) = (Context { run, config, response, now, timeout }, Vec::new());
        self.routes.retain_mut(|route| {
            if route.node != node {
                return true;
            }
            let Some(mut ended) = route.observe(&cx, inputs) else {
                return true;
            };
            if !route.identify(&ended, is_overdue, &mut added) {
                return false;
            }
            if route.origin != Origin::Redirect && !route.has_worked() && cluster.is_in_prelude() {
                hops.extend(ended.elsewhere.take());
            }
            notes.extend(route.record(&cluster, ended));
            let faults_end = cluster.quiet_since();
            let has_verdict = |limit| {
                if run.rules.compares_recovery {
                    return route.has_verdict(faults_end, self.planned_end.max(faults_end + limit));
                }
                route.has_recovered(faults_end)
                    || route.find_lasting_outage(faults_end, limit).is_some()
            };
            if route.is_final_request(self.planned_end) && self.recovery.is_some_and(has_verdict) {
                route.judged = Some(faults_end);
            }
            true
        });
        self.routes.extend(added);
        // A route's sockets are on one node, so a redirect to another becomes a route of its own.
        for Hop { node, port, request } in hops {
            if self
                .routes
                .iter()
                .all(|it| (it.node, it.port, &it.request) != (node, port, &request))
            {
                self.routes.push(Route::new(node, port, request, Origin::Redirect));
                self.redirect_targets.push(node);
            }
        }
        notes
    }

    /// Returns the time until the next request to `node`, or the next timeout.
    pub(crate) fn time_until_due(&self, run: &Run, node: NodeId) -> Option<Span> {
        let own = self.routes.iter().filter(|it| it.node == node);
        let due = own.map(|route| route.next_wake(self.timeout)).min()?;
        let cluster = run.cluster();
        // Wait at least 1 us. On a fast node clock, a shorter wait may not advance the run's time.
        let remaining = due.saturating_sub(cluster.elapsed()).max(Span::micros(1));
        Some(if cluster.is_set_up() { remaining } else { POLL })
    }

    /// Stops the client, and returns its routes.
    pub(crate) fn finish(&mut self, run: &Run) -> Vec<Route> {
        for node in run.roster.nodes().filter(|node| run.cluster().is_lost(*node)) {
            self.on_boot(run, node);
        }
        while let Some(index) = self.routes.iter().position(|it| self.is_unused_port(it)) {
            self.routes.remove(index);
        }
        std::mem::take(&mut self.routes)
    }
}

/// Returns the name of the node's kind if that kind has no other node, otherwise the node's name.
pub(crate) fn short_name(node: NodeId, roster: &Roster) -> String {
    let kind = kind_of(node, roster);
    if initial_nodes_of(kind, roster).eq([node]) { kind.to_string() } else { roster.name(node) }
}
