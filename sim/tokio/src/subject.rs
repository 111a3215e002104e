//! Plans and runs a cluster: adds the clients' nodes to its scenarios, and supplies the host.

use crate::cluster::{CLIENT_KIND, Cluster};
use crate::host::{Tokio, TokioHost};
use serde_json::Value;
use squall::engine::plan::Plan;
use squall::engine::protocol::Service;
use squall::engine::scenario::schema::TableDoc;
use squall::engine::scenario::{Document, ProtocolInfo, Scenario, ScenarioError};
use squall::engine::subject::{Capabilities, PlanError, RunOptions, RunOutput};
use squall::prelude::{Nodes, Roster, Span, SpanRange};
use squall::{ProtocolSubject, Subject};

/// The default pause between a client's operations. An operation can fail in no time, so a client
/// without a pause might never advance the clock.
const PACE: SpanRange = SpanRange::new(Span::millis(1), Span::millis(10));
/// The default of `network.stream.session_timeout`: Linux gives up after 15 retransmissions.
const TCP_TIMEOUT: Span = Span::millis(924_600);
/// The host time of an event, as a multiple of that for a protocol's node. It limits shrinking.
const EVENT_COST: u64 = 5;

pub(crate) struct TokioSubject<M> {
    protocol: ProtocolSubject<Tokio<M>>,
    shape: Shape,
}

/// What the scenario of a cluster must agree with.
struct Shape {
    kinds: Vec<String>,
    has_script: bool,
    has_operations: bool,
}

impl<M: Service> TokioSubject<M> {
    pub(crate) fn new(cluster: &Cluster<M>) -> TokioSubject<M> {
        let shape = Shape {
            kinds: cluster.mains.keys().cloned().collect(),
            has_script: cluster.script.is_some(),
            has_operations: cluster.perform.is_some(),
        };
        TokioSubject { protocol: ProtocolSubject::new(), shape }
    }
}

impl Shape {
    /// Returns `document` with a count for each kind, and with a node for each client.
    fn add_client_nodes(&self, document: &Document) -> Result<Document, ScenarioError> {
        let cluster = document.scenario()?.cluster;
        let reject = |key, message| Err(document.error_at(&["cluster", key], message));
        let mut counts = match (cluster.nodes, &self.kinds[..]) {
            (Nodes::Count(count), [kind]) => [(kind.clone(), count)].into(),
            (Nodes::Kinds(counts), kinds) if counts.keys().eq(kinds) => counts,
            (_, []) => return reject("nodes", "the cluster has no `.node(kind, main)`".into()),
            (_, kinds) => {
                let example = Vec::from_iter(kinds.iter().map(|kind| format!("{kind} = 1")));
                let example = example.join(", ");
                return reject("nodes", format!("expected a count for each kind: {{ {example} }}"));
            }
        };
        if cluster.client_kind.is_some() {
            return reject("client_kind", "use `.client` or `.operations` for clients".into());
        }
        let has_clients = self.has_script || self.has_operations;
        let clients = if document.has_key(&["cluster", "clients"]) { cluster.clients } else { 1 };
        let mut document = document.clone();
        if has_clients && clients == 0 {
            return reject("clients", "expected at least 1, since the cluster has clients".into());
        } else if has_clients {
            counts.insert(CLIENT_KIND.to_string(), clients);
            document.set(&format!("cluster.client_kind={CLIENT_KIND}"))?;
            let performers = if self.has_operations { clients } else { 0 };
            document.set(&format!("cluster.clients={performers}"))?;
        }
        let counts = Vec::from_iter(counts.iter().map(|(kind, count)| format!("{kind:?}={count}")));
        document.set(&format!("cluster.nodes={{{}}}", counts.join(",")))?;
        Ok(document)
    }

    /// Checks the nodes of a plan, which may be stored or shrunk.
    fn check_plan(&self, plan: &Plan) -> Result<(), PlanError> {
        let roster = Roster::new(&plan.cluster, &[]);
        let has_nodes = |kind: &str| roster.members_of(kind).is_some_and(|all| all.len() > 0);
        let is_known =
            |kind: &&str| *kind == CLIENT_KIND || self.kinds.iter().any(|known| known == kind);
        if let Some(kind) = roster.kinds().find(|kind| !is_known(kind)) {
            return Err(PlanError(format!("the cluster has no `.node({kind:?}, main)`")));
        }
        if (self.has_script || plan.cluster.clients > 0) && !has_nodes(CLIENT_KIND) {
            return Err(PlanError("the plan has no node for its clients".to_string()));
        }
        Ok(())
    }
}

fn apply_defaults(document: &Document, scenario: &mut Scenario) -> Result<(), ScenarioError> {
    let attempts = ["workload", "retry", "attempts"];
    if document.has_key(&attempts) && scenario.workload.retry.attempts > 1 {
        let message = "squall does not retry for a tokio client; retry in `.operations`";
        return Err(document.error_at(&attempts, message.to_string()));
    }
    scenario.workload.retry.attempts = 1;
    if scenario.cluster.clients > 0 {
        scenario.workload.pace.get_or_insert(PACE);
    }
    if !document.has_key(&["network", "stream", "session_timeout"]) {
        scenario.network.stream.session_timeout = TCP_TIMEOUT;
    }
    Ok(())
}

impl<M: Service> Subject for TokioSubject<M> {
    fn about(&self) -> &'static str {
        self.protocol.about()
    }

    fn page(&self) -> &'static str {
        self.protocol.page()
    }

    fn facts(&self) -> ProtocolInfo {
        self.protocol.facts()
    }

    fn typed(&self, document: &Document) -> Result<(Scenario, Value), ScenarioError> {
        let (mut scenario, config) =
            self.protocol.typed(&self.shape.add_client_nodes(document)?)?;
        apply_defaults(document, &mut scenario)?;
        Ok((scenario, config))
    }

    fn check(&self, name: &str, plan: &Plan) -> Result<(), ScenarioError> {
        self.shape.check_plan(plan).map_err(|PlanError(message)| ScenarioError {
            name: name.to_string(),
            position: None,
            message,
            help: None,
        })?;
        self.protocol.check(name, plan)
    }

    fn run_with(&self, plan: &Plan, options: RunOptions<'_>) -> Result<RunOutput, PlanError> {
        self.shape.check_plan(plan)?;
        let host = TokioHost::new(Cluster::<M>::declared(), plan, options.reader.is_some());
        self.protocol.run_on(plan, options, host)
    }

    squall::engine::forward_to_run_with!();

    fn capabilities(&self) -> Capabilities {
        let mut capabilities = Capabilities::default();
        capabilities.retransmits = true;
        capabilities.opaque_messages = true;
        capabilities.fixed_nodes = true;
        capabilities
    }

    fn cost(&self, events: u64) -> u64 {
        events * EVENT_COST
    }

    fn default_config(&self) -> Value {
        self.protocol.default_config()
    }

    fn schema(&self) -> Value {
        self.protocol.schema()
    }

    fn config_keys(&self) -> TableDoc {
        self.protocol.config_keys()
    }
}
