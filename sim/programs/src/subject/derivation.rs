//! Boots a scenario's programs without faults, so that operations derived from `config.api` can be
//! tried on them. The requests are sent in the epilogue of an otherwise empty run.

use super::{Purpose, StartedRun, start_run};
use crate::base::address::{PROBE_ADDRESS, probe_id};
use crate::client::grpc;
use crate::client::http::{self, Response};
use crate::config::{Argument, Client, Config, Declaration, LOCAL_HOSTS, kind_of, select_nodes};
use crate::host::{Epilogue, ProgramHost, ProgramProtocol};
use crate::preview;
use crate::server::Programs;
use crate::wire::ParseError;
use crate::workloads::declared::{Args, Codec, Hop, Invocation, SessionState, example_value};
use serde_json::{Value, json};
use squall::engine::plan::Plan;
use squall::engine::scenario::{Document, ScenarioError};
use squall::engine::subject::{
    Derivation, OutputPaths, PlanError, Planner, ProtocolSubject, RunOptions,
};
use squall::prelude::*;
use squall_config::api::{Reply, Stop, System, Trial};
use squall_config::toml::format_value;
use squall_tracer::ipc::{ClientAction, ClientEvent, Input};
use std::path::Path;

/// How many operations may break the system, each of which costs a boot.
const REBOOTS_MAX: usize = 12;
const TIMEOUT: Span = Span::secs(5);
const PAUSE: Span = Span::millis(10);
/// How often, and after which pause, a request is repeated if it is refused or rate-limited.
const RETRIES: (usize, Span) = (12, Span::secs(5));
const TOO_MANY_REQUESTS: u16 = 429;
const REFUSED: &str = "connection refused";

pub(crate) fn derive(
    document: &Document,
    options: &RunOptions<'_>,
) -> Result<Derivation, ScenarioError> {
    let locate = |message: String| document.error_at(&["config", "api"], message);
    let (mut config, table) = (Config::of_document(document)?, document.config::<Value>()?);
    if document.has_key(&["config", "client"])
        && !matches!(config.client, Client::Http | Client::Etcd)
    {
        return Err(locate("an API description needs `client = \"http\"`".to_string()));
    }
    config.operations.retain(|_, it| !it.skip);
    let directory = Path::new(document.name()).parent().unwrap_or(Path::new(""));
    let mut trial = Trial::new(&config, &table["operations"], directory).map_err(locate)?;
    let (codec, plan) = (Codec::new(&config, directory).map_err(locate)?, plan_boot(document)?);
    for _ in 0..=REBOOTS_MAX {
        let result = boot(&plan, options, &mut |epilogue| {
            trial.run(&mut Booted {
                epilogue,
                config: &config,
                codec: &codec,
                session: SessionState::new(1),
                draws: 0,
            })
        });
        match result.map_err(|error| super::plan_error(document.name(), error.0))? {
            Err(Stop::Reboot) => {}
            Err(Stop::Error(message)) => return Err(locate(message)),
            Ok(()) => {
                let mut derivation = Derivation::default();
                (derivation.config, derivation.report) = (trial.to_config(), trial.report());
                return Ok(derivation);
            }
        }
    }
    let names = trial.list_harmful().join(", ");
    Err(locate(format!("too many operations break the system; give these `skip = true`: {names}")))
}

/// Rejects a scenario whose descriptions have not been turned into operations.
pub(super) fn require_derived(document: &Document) -> Result<(), ScenarioError> {
    let is_pending =
        |it: Config| !it.api.is_empty() && !it.operations.values().any(|it| it.derived);
    if document.has_key(&["config", "api"]) && Config::of_document(document).is_ok_and(is_pending) {
        let message =
            "`api` needs the command line; `squall describe FILE --toml` prints its operations";
        return Err(document.error_at(&["config", "api"], message.to_string()));
    }
    Ok(())
}

/// Returns a plan that only starts the programs and runs their setup.
fn plan_boot(document: &Document) -> Result<Plan, ScenarioError> {
    let mut document = document.clone();
    for key in ["api", "compare", "operations", "operations_from", "protos", "session", "workload"]
    {
        document.set(&format!("config.{key}=''"))?;
        document = document.split_config_key(key).map_or(document.clone(), |it| it.1);
    }
    let scenario = "scenario={ protocol = 'programs', duration = '1s', calm = '1s' }";
    for setting in [
        scenario,
        "config.start=ready",
        "cluster.clients=0",
        "faults=[]",
        "config.rollout=[]",
        "chaos={}",
        "workload={}",
        "checks={}",
        "measures={}",
    ] {
        document.set(setting)?;
    }
    // Drivers and final checks leave only the plan, because a node may exist just for them.
    let mut checks = Config::of_document(&document)?.final_checks;
    checks.iter_mut().for_each(|check| check.history = false);
    document.set(&format!("config.final_checks={}", format_value(&json!(checks))))?;
    let mut plan = Planner::new(crate::subject(), document)?.plan(0)?;
    if let Some(config) = Config::of_plan(&plan) {
        Config { drivers: Vec::new(), final_checks: Vec::new(), ..config }.store_in(&mut plan);
    }
    Ok(plan)
}

fn boot<T>(
    plan: &Plan,
    outer: &RunOptions<'_>,
    work: &mut dyn FnMut(Epilogue<'_>) -> T,
) -> Result<T, PlanError> {
    let mut options = super::inherit_options(outer);
    let StartedRun { plan, config, run, .. } =
        start_run::<Programs>(plan, &OutputPaths::default(), Purpose::Control(&[]), &mut options)?;
    let host = ProgramHost::<Programs>::new(
        run.clone(),
        Programs::shared_state(&plan, &config, run.rules),
    );
    let outcome = ProtocolSubject::<Programs>::new().run_on(&plan, options, host)?.report.outcome;
    run.error().map_or(Ok(()), Err)?;
    if let Some(violation) = outcome.violation() {
        return Err(PlanError(format!(
            "the programs fail without requests: {}",
            violation.sentence
        )));
    }
    let result = work(Epilogue::new(&run, &outcome, outer.tracker.as_deref()));
    run.error().map_or(Ok(result), Err)
}

struct Booted<'a> {
    epilogue: Epilogue<'a>,
    config: &'a Config,
    codec: &'a Codec,
    session: SessionState,
    draws: u64,
}

impl Booted<'_> {
    /// Sends `bytes` on a new connection. Returns the response, also as the bytes of HTTP/1.
    fn exchange(
        &mut self,
        operation: &Declaration,
        bytes: &[u8],
    ) -> Result<(Response, Vec<u8>), String> {
        let (run, (kind, port)) = (self.epilogue.run, operation.destination().unwrap_or_default());
        let node = *select_nodes(kind, &run.roster).first().ok_or("its `server` does not exist")?;
        let (id, deadline) = (probe_id(run.next_job_id()), self.epilogue.now() + TIMEOUT);
        let actions = [
            ClientAction::Connect { from: PROBE_ADDRESS, port },
            ClientAction::Send(bytes.to_vec()),
        ];
        self.epilogue.send(node, Span::ZERO, actions.map(|it| Input::Client(id, it)).into());
        let (mut received, mut is_connected, mut result) = (Vec::new(), false, None);
        while result.is_none()
            && let Some(step) = self.epilogue.step(deadline)
        {
            for (_, event) in step.clients.iter().filter(|it| it.0 == id) {
                is_connected |= *event == ClientEvent::Connected;
                if let ClientEvent::Data(bytes) = event {
                    received.extend_from_slice(bytes);
                }
                let (bytes, is_closed) =
                    (self.codec.to_http1(operation, &received), *event == ClientEvent::Closed);
                result = match http::parse(&bytes, is_closed).and_then(Response::decompress) {
                    _ if received.len() > ClientEvent::DATA_MAX => {
                        Some(Err("the response is too large".to_string()))
                    }
                    Ok(response) => Some(Ok((response, bytes.into_owned()))),
                    Err(ParseError::Malformed(expected)) => {
                        Some(Err(format!("expected {expected}")))
                    }
                    Err(ParseError::Incomplete) => is_closed.then(|| {
                        Err(if is_connected { "connection closed" } else { REFUSED }.to_string())
                    }),
                };
            }
        }
        self.epilogue.send(node, Span::ZERO, vec![Input::Client(id, ClientAction::Close)]);
        self.epilogue.wait(PAUSE);
        result.unwrap_or_else(|| Err(format!("no complete response within {TIMEOUT}")))
    }

    fn request(
        &mut self,
        declaration: &Declaration,
        args: &Args,
        has_session: bool,
    ) -> Result<Reply, String> {
        let (mut hop, (kind, port)) =
            (Hop::default(), declaration.destination().unwrap_or_default());
        loop {
            let invocation =
                Invocation { declaration, args, session: has_session.then_some(&self.session) };
            let (response, bytes) =
                self.exchange(declaration, &self.codec.encode(invocation, &hop)?)?;
            let summary = preview::describe_at_length(&bytes);
            if has_session {
                self.session
                    .observe(declaration, &response)
                    .map_err(|problem| format!("{problem} in {summary}"))?;
            }
            let is_own_server = |host: &str, other| {
                (LOCAL_HOSTS.contains(&host) || host == kind) && [80, port].contains(&other)
            };
            let invocation = Invocation { declaration, args, session: Some(&self.session) };
            let Some(next) = invocation.next_hop(&bytes, &hop, &is_own_server) else {
                let text = || String::from_utf8_lossy(&response.body).trim().into();
                let body: Value = serde_json::from_slice(&response.body).unwrap_or_else(|_| text());
                let body = body
                    .pointer(declaration.result.as_deref().unwrap_or_default())
                    .cloned()
                    .unwrap_or_default();
                let (status, location) = (response.status, response.location_id());
                return Ok(Reply {
                    status,
                    is_success: declaration.accepts(status),
                    body,
                    location,
                    summary,
                });
            };
            hop = next;
        }
    }
}

impl System for Booted<'_> {
    fn servers(&mut self) -> Vec<String> {
        let (run, mut servers) = (self.epilogue.run, Vec::new());
        for node in run.roster.nodes() {
            let kind = kind_of(node, &run.roster);
            let published = self.config.programs[kind].ports.iter().map(|port| port.get());
            for port in run.health().listeners.ports(node).into_iter().chain(published) {
                servers.extend(Some(format!("{kind}:{port}")).filter(|it| !servers.contains(it)));
            }
        }
        servers
    }

    fn has_method(&mut self, server: &str, method: &str) -> bool {
        let operation = Declaration {
            server: Some(server.into()),
            grpc: Some(method.into()),
            ..Declaration::default()
        };
        // A server that has the method rejects this invalid message before it calls the handler.
        let response =
            grpc::encode(method, &[], &[0xff]).and_then(|bytes| self.exchange(&operation, &bytes));
        response.is_ok_and(|(response, _)| !matches!(response.status, 501 | 502))
    }

    fn send(&mut self, operation: &Declaration, args: &Args, has_session: bool) -> Reply {
        let mut result = self.request(operation, args, has_session);
        for _ in 0..RETRIES.0 {
            if result
                .as_ref()
                .map_or_else(|it| has_session && it == REFUSED, |it| it.status == TOO_MANY_REQUESTS)
            {
                self.epilogue.wait(RETRIES.1);
                result = self.request(operation, args, has_session);
            }
        }
        result.unwrap_or_else(|summary| Reply { summary, ..Reply::default() })
    }

    fn restart_session(&mut self, has_new_account: bool) -> Vec<String> {
        let Some(session) = &self.codec.session else { return Vec::new() };
        self.session.log_out(session, &self.config.operations);
        if !has_new_account || session.setup.is_empty() {
            return session.login.clone();
        }
        self.session.begin_account();
        session.steps().cloned().collect()
    }

    fn draw(&mut self, argument: &Argument) -> Value {
        self.draws += 1;
        example_value(argument, self.draws)
    }

    fn wait(&mut self, seconds: u64) {
        self.epilogue.wait(Span::secs(seconds));
    }

    fn failure(&self) -> Option<String> {
        self.epilogue.failure.as_ref().map(|it| it.failure.sentence.replace('\n', " "))
    }
}
