//! What the external client sends: parses `checks.requests`, and encodes requests.

use crate::base::{InvalidSetting, invalid};
use crate::config::{Config, LOCAL_HOSTS, Program, TypedRequest, select_nodes, split_url};
use crate::wire::http1::{Redirect, encode_request};
use crate::wire::http2::frame::{self, DATA, END_HEADERS, END_STREAM, HEADERS, PREFACE, SETTINGS};
use squall::engine::scenario::tables::TimeLimit;
use squall::engine::scenario::{Roster, Scenario};
use squall::prelude::NodeId;

const HEALTH_METHOD: &str = "/grpc.health.v1.Health/Check";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    Http {
        method: String,
        target: String,
        headers: Vec<(String, String)>,
        body: String,
    },
    GrpcHealth,
    /// A connection without data, which the server must accept.
    Connect,
}

impl Request {
    pub(super) fn get(target: &str) -> Request {
        Request::Http {
            method: "GET".to_string(),
            target: target.to_string(),
            headers: Vec::new(),
            body: String::new(),
        }
    }

    /// Returns the request that follows a redirect of this one.
    pub(super) fn redirected(&self, redirect: &Redirect) -> Request {
        let Request::Http { method, headers, body, .. } = self.clone() else {
            return Request::get(&redirect.target);
        };
        let (method, body) =
            if redirect.keeps_method { (method, body) } else { ("GET".to_string(), String::new()) };
        Request::Http { method, target: redirect.target.clone(), headers, body }
    }

    /// Returns the method and the target, for messages.
    pub(super) fn line(&self) -> (&str, &str) {
        match self {
            Request::Http { method, target, .. } => (method, target),
            Request::GrpcHealth => ("gRPC", HEALTH_METHOD),
            Request::Connect => ("connect", ""),
        }
    }

    pub(super) fn encode(&self, port: u16) -> Vec<u8> {
        // Send `localhost`, as a developer's browser does, to pass a framework's host allowlist.
        let host = format!("localhost:{port}");
        let (method, target, headers, body) = match self {
            Request::Http { method, target, headers, body } => (method, target, headers, body),
            Request::GrpcHealth => return encode_health_check(&host),
            Request::Connect => return Vec::new(),
        };
        let mut fields = vec![
            ("Host", &*host),
            ("User-Agent", "squall"),
            ("Accept", "*/*"),
            ("Connection", "close"),
        ];
        if !body.is_empty() {
            let is_json = serde_json::from_str::<serde_json::Value>(body).is_ok();
            fields.push((
                "Content-Type",
                if is_json { "application/json" } else { "application/x-www-form-urlencoded" },
            ));
        }
        fields.retain(|(name, _)| !headers.iter().any(|(own, _)| own.eq_ignore_ascii_case(name)));
        fields.extend(headers.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        let has_body = !body.is_empty() || !matches!(method.as_str(), "GET" | "HEAD");
        encode_request(method, target, &fields, has_body.then_some(body))
    }
}

/// Encodes a gRPC health check: the HTTP/2 preface, then SETTINGS, HEADERS and an empty message.
fn encode_health_check(host: &str) -> Vec<u8> {
    let mut headers = Vec::new();
    for (name, value) in [
        (":method", "POST"),
        (":scheme", "http"),
        (":path", HEALTH_METHOD),
        (":authority", host),
        ("content-type", "application/grpc"),
        ("te", "trailers"),
    ] {
        // A literal field without indexing (RFC 7541, section 6.2.2).
        headers.extend([0, name.len() as u8].into_iter().chain(name.bytes()));
        headers.extend([value.len() as u8].into_iter().chain(value.bytes()));
    }
    let mut bytes = PREFACE.to_vec();
    frame::write(&mut bytes, SETTINGS, 0, 0, &[]);
    frame::write(&mut bytes, HEADERS, END_HEADERS, 1, &headers);
    frame::write(&mut bytes, DATA, END_STREAM, 1, &[0; 5]);
    bytes
}

/// Returns the readiness probe's (port, path) pairs whose port is in `ports`. Omits the path `/`.
pub(super) fn find_health_paths(program: &Program) -> Vec<(u16, String)> {
    let Some(ready) = &program.ready else { return Vec::new() };
    let is_separator = |it: char| it.is_whitespace() || "'\"`();|<>,".contains(it);
    let words = ready.command.iter().flatten().flat_map(|word| word.split(is_separator));
    let local = words.filter_map(split_url).filter(|(host, ..)| LOCAL_HOSTS.contains(host));
    let mut paths: Vec<(u16, String)> = local.map(|(_, port, path)| (port, path)).collect();
    paths.extend(ready.port.zip(ready.http.clone()));
    paths.retain(|(port, path)| path != "/" && program.ports.iter().any(|it| it.get() == *port));
    paths
}

pub(super) fn resolve_host(host: &str, config: &Config, roster: &Roster) -> Vec<NodeId> {
    let mut nodes = select_nodes(host, roster);
    for (kind, program) in &config.programs {
        if program.aliases.iter().any(|alias| alias == host) {
            nodes.extend(select_nodes(kind, roster));
        }
    }
    nodes
}

/// An entry of `checks.requests`.
pub(super) struct Declared {
    pub(super) nodes: Vec<NodeId>,
    pub(super) port: u16,
    pub(super) request: Request,
}

impl Declared {
    pub(super) fn parse(text: &str, config: &Config, roster: &Roster) -> Result<Declared, String> {
        let TypedRequest { method, host, port, target, headers, body } = TypedRequest::parse(text)?;
        let (host, port) = config.resolve_published(&host, port);
        let nodes = resolve_host(host, config, roster);
        if nodes.is_empty() {
            let kinds = Vec::from_iter(roster.kinds()).join(", ");
            return Err(format!("`{}` is neither a node nor one of {kinds}", host.escape_debug()));
        }
        Ok(Declared { nodes, port, request: Request::Http { method, target, headers, body } })
    }
}

/// Validates `checks.requests`, and the checks that depend on the external client.
pub(crate) fn validate(
    scenario: &Scenario,
    config: &Config,
    roster: &Roster,
    is_plan: bool,
) -> Result<(), InvalidSetting> {
    let (checks, requests) = (&scenario.checks, scenario.checks.requests());
    for text in &requests {
        if let Err(problem) = Declared::parse(text, config, roster) {
            let text = crate::preview::shorten(text);
            return invalid(&["checks", "requests"], format!("the request `{text}`: {problem}"));
        }
    }
    let has_load = !requests.is_empty()
        || config.has_tests()
        || config.programs.values().any(|it| !it.ports.is_empty());
    if has_load && checks.wait_for_ready == Some(false) {
        let message = "with `wait_for_ready = false`, the run cannot wait for routes to recover";
        return invalid(&["checks", "wait_for_ready"], message);
    }
    let is_used = has_load || scenario.cluster.clients > 0 || checks.responds_within().is_some();
    // Shrinking may remove the last client of a plan.
    if !is_used && !is_plan && checks.recovers_within.is_some_and(|it| it != TimeLimit::Off) {
        let message = "there are no clients to serve, no `requests` and no `responds_within`";
        return invalid(&["checks", "recovers_within"], message);
    }
    Ok(())
}
