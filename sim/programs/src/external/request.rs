//! What the external client sends: parses `checks.requests`, and encodes requests.

use crate::config::{Config, Program, select_nodes};
use crate::redirect::{LOCAL_HOSTS, Redirect, split_url};
use crate::validate::{InvalidSetting, invalid};
use squall::engine::scenario::tables::TimeLimit;
use squall::engine::scenario::{Roster, Scenario};
use squall::prelude::NodeId;

const EXPECTED: &str = "expected `METHOD SERVICE:PORT/PATH BODY`, such as `GET web:8080/orders`";
const HEALTH_METHOD: &str = "/grpc.health.v1.Health/Check";

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Request {
    Http {
        method: String,
        target: String,
        body: String,
    },
    GrpcHealth,
    /// A connection without data, which the server must accept.
    Connect,
}

impl Request {
    pub(super) fn get(target: &str) -> Request {
        Request::Http { method: "GET".to_string(), target: target.to_string(), body: String::new() }
    }

    /// Returns the request that follows a redirect of this one.
    pub(super) fn redirected(&self, redirect: &Redirect) -> Request {
        match self {
            Request::Http { method, body, .. } if redirect.keeps_method => Request::Http {
                method: method.clone(),
                target: redirect.target.clone(),
                body: body.clone(),
            },
            _ => Request::get(&redirect.target),
        }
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
        let (method, target, body) = match self {
            Request::Http { method, target, body } => (method, target, body),
            Request::GrpcHealth => return encode_health_check(&host),
            Request::Connect => return Vec::new(),
        };
        let mut head = format!(
            "{method} {target} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: squall\r\nAccept: */*\r\n\
             Connection: close\r\n"
        );
        if !body.is_empty() {
            let is_json = serde_json::from_str::<serde_json::Value>(body).is_ok();
            let format = if is_json { "json" } else { "x-www-form-urlencoded" };
            head += &format!("Content-Type: application/{format}\r\n");
        }
        if !body.is_empty() || !matches!(method.as_str(), "GET" | "HEAD") {
            head += &format!("Content-Length: {}\r\n", body.len());
        }
        format!("{head}\r\n{body}").into_bytes()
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
    let mut bytes = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    for (kind, flags, stream, payload) in
        [(4, 0, 0, &[][..]), (1, 4, 1, &headers), (0, 1, 1, &[0; 5])]
    {
        bytes.extend([0, 0, payload.len() as u8, kind, flags, 0, 0, 0, stream]);
        bytes.extend(payload);
    }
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
        let (method, rest) = text.trim_start().split_once(' ').ok_or(EXPECTED)?;
        let rest = rest.trim_start();
        let (url, body) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
        if url.starts_with("https://") {
            return Err("squall sends no TLS; use a driver that runs curl".to_string());
        }
        let (host, port, target) = split_url(url).ok_or(EXPECTED)?;
        if !method.bytes().all(|it| it.is_ascii_uppercase()) || host.is_empty() {
            return Err(EXPECTED.to_string());
        }
        let nodes = resolve_host(host, config, roster);
        if nodes.is_empty() {
            let kinds = Vec::from_iter(roster.kinds()).join(", ");
            return Err(format!("`{}` is neither a node nor one of {kinds}", host.escape_debug()));
        }
        let (method, body) = (method.to_string(), body.trim_start().to_string());
        Ok(Declared { nodes, port, request: Request::Http { method, target, body } })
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
