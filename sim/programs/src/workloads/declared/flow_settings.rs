//! Validates the keys of sessions, gRPC and awaited read-backs.

use super::codec::Codec;
use crate::base::{InvalidSetting, invalid};
use crate::config::{ACCOUNT, Capture, Client, Config, Declaration, Session, expand, is_name};
use squall::engine::scenario::tables::{Arrivals, Checks, Consistency, TimeLimit};
use squall::engine::scenario::{Roster, Scenario};

/// The error for an invalid value in `config.success`.
pub(crate) const EXPECTED_MARK: &str = "expected a number, a text, a boolean or a list of those";

/// Returns true if the session has a value for the placeholder `name`.
pub(super) fn is_session_value(name: &str, config: &Config) -> bool {
    config.session.as_ref().is_some_and(|session| {
        name == ACCOUNT
            || session.secrets.contains_key(name)
            || config.operations.values().any(|operation| operation.capture.contains_key(name))
    })
}

pub(super) fn is_settable_header(name: &str) -> bool {
    let managed = ["content-length", "transfer-encoding", "accept-encoding"];
    crate::config::is_header_name(name) && !managed.contains(&name.to_lowercase().as_str())
}

pub(super) fn allows_tries(checks: &Checks) -> bool {
    checks.recovers_within != Some(TimeLimit::Off)
        && checks.consistency != Some(Consistency::Convergent)
        && checks.always.as_ref().is_none_or(|names| names.iter().any(|name| name == "serves"))
}

pub(super) fn find_unknown(template: &str, is_known: &dyn Fn(&str) -> bool) -> Option<String> {
    let mut unknown = None;
    expand(template, &mut |name| {
        unknown = unknown.take().or((!is_known(name)).then(|| name.to_string()));
        String::new()
    });
    unknown
}

pub(super) fn validate(scenario: &Scenario, config: &Config) -> Result<(), InvalidSetting> {
    if let Some(session) = &config.session
        && let Some((key, problem)) = find_session_problem(session, scenario, config)
    {
        return invalid(&["config", "session", key], problem);
    }
    if let Some(mark) = &config.success {
        if config.operations.values().all(|operation| operation.line().is_empty()) {
            return invalid(
                &["config", "success"],
                "`success` needs `--api`, or operations with `http` or `grpc`".to_string(),
            );
        } else if let Some(field) = mark.find_invalid_field() {
            return invalid(&["config", "success", field], EXPECTED_MARK.to_string());
        }
    }
    if let Some((key, problem)) = config.find_compare_problem(&Roster::new(&scenario.cluster, &[]))
    {
        return invalid(&["config", "compare", key], problem);
    }
    if !config.compare.replicas.is_empty()
        && scenario.checks.recovers_within == Some(TimeLimit::Off)
    {
        return invalid(
            &["config", "compare", "replicas"],
            "`replicas` needs `checks.recovers_within`",
        );
    }
    let codec = Codec::new(config, "".as_ref())
        .map_err(|it| InvalidSetting::new(&["config", "protos"], it))?;
    for (name, declaration) in &config.operations {
        let method =
            declaration.grpc.as_ref().and_then(|it| codec.protos.encode_request(it, "").err());
        if let Some((key, problem)) =
            method.map(|it| ("grpc", it)).or_else(|| find_problem(declaration, scenario, config))
        {
            return invalid(&["config", "operations", name, key], problem);
        }
    }
    Ok(())
}

fn find_session_problem(
    session: &Session,
    scenario: &Scenario,
    config: &Config,
) -> Option<(&'static str, String)> {
    if config.operations.keys().all(|name| session.steps().any(|it| it == name)) {
        return Some(("", "`session` needs `--api`, or operations besides its own".to_string()));
    }
    if !matches!(config.client, Client::Http | Client::Etcd)
        || config.operations.values().any(|it| it.line().is_empty())
    {
        return Some((
            "",
            "`session` needs `client = \"http\"`, and `http` or `grpc` in every operation"
                .to_string(),
        ));
    }
    for (key, name) in session
        .setup
        .iter()
        .map(|it| ("setup", it))
        .chain(session.login.iter().map(|it| ("login", it)))
    {
        let problem = match config.operations.get(name) {
            None => "is not an operation",
            Some(it) if it.model.is_some() => "must have no `model`",
            Some(_) if scenario.workload.mix.contains_key(name) => {
                "belongs to the session, so it cannot be in `workload.mix`"
            }
            Some(_) if scenario.workload.arrivals != Arrivals::Closed => {
                "needs clients that wait for each response; remove `workload.arrivals`"
            }
            Some(_) => continue,
        };
        return Some((key, format!("`{name}` {problem}")));
    }
    if let Some(name) = session.headers.keys().find(|name| !is_settable_header(name)) {
        return Some(("headers", format!("cannot set the header `{name}`")));
    }
    if let Some(name) = session.secrets.keys().find(|name| !is_name(name) || *name == ACCOUNT) {
        return Some(("secrets", format!("`{name}` cannot be the name of a placeholder")));
    }
    if session.login_page.as_ref().is_some_and(|page| !page.starts_with('/') || page.contains('?'))
    {
        return Some(("login_page", "`login_page` must be a path, such as `/login`".to_string()));
    }
    let unknown = session
        .headers
        .values()
        .find_map(|it| find_unknown(it, &|name| is_session_value(name, config)))?;
    Some(("headers", format!("no operation has `capture.{unknown}`")))
}

fn find_problem(
    declaration: &Declaration,
    scenario: &Scenario,
    config: &Config,
) -> Option<(&'static str, String)> {
    let Declaration { http, grpc, server, capture, expect, read_back, args, bodies, .. } =
        declaration;
    let is_pointer = |text: &String| text.is_empty() || text.starts_with('/');
    let is_valid = |(name, capture): (&String, &Capture)| match capture {
        _ if !is_name(name) || name == ACCOUNT => false,
        Capture::Json(pointer) => is_pointer(pointer),
        Capture::Regex(pattern) => {
            regex_lite::Regex::new(pattern).is_ok_and(|it| it.captures_len() > 1)
        }
        Capture::Header(_) | Capture::Cookie(_) => true,
    };
    let has_tries = allows_tries(&scenario.checks);
    let (key, problem) = if http.is_some() && grpc.is_some() {
        ("grpc", "an operation has either `http` or `grpc`")
    } else if server.is_some()
        && !declaration.destination().is_some_and(|it| config.programs.contains_key(it.0))
    {
        ("server", "`server` must be a kind of node and a port, such as `web:8080`")
    } else if declaration.setup.iter().any(|step| {
        config.operations.get(step).is_none_or(|own| own == declaration)
            || config.is_session_step(step)
    }) {
        ("setup", "`setup` needs the names of other operations, outside the session")
    } else if !bodies.is_empty() && http.is_none() && grpc.is_none() {
        ("bodies", "`bodies` needs `http` or `grpc`")
    } else if declaration.writes.is_some() && declaration.model.is_some() {
        ("writes", "`model` already says whether this operation writes")
    } else if !capture.is_empty() && config.session.is_none() {
        ("capture", "`capture` needs `config.session`")
    } else if !capture.iter().all(is_valid) {
        (
            "capture",
            "a capture needs a name other than `account`; `json` is a pointer such as `/token`, \
             and `regex` has a group",
        )
    } else if !expect.is_empty()
        && (read_back.is_none() || !expect.keys().all(|it| it.starts_with('/')))
    {
        ("expect", "`expect` needs `read_back`, and keys that are JSON pointers such as `/status`")
    } else if declaration.awaits_read_back(config.session.is_some()) && !has_tries {
        (
            "read_back",
            "this `read_back` needs `checks.recovers_within`, the property `serves`, and a \
             consistency other than `convergent`",
        )
    } else {
        let is_known = |name: &str| {
            args.contains_key(name)
                || is_session_value(name, config)
                || declaration.placeholders().iter().any(|it| it.1 == name)
        };
        let expected = expect.values().map(|template| ("expect", template));
        let mut templates = expected.chain(bodies.iter().map(|template| ("bodies", template)));
        let (key, unknown) = templates
            .find_map(|(key, template)| Some((key, find_unknown(template, &is_known)?)))?;
        return Some((key, format!("`{{{unknown}}}` is not an argument")));
    };
    Some((key, problem.to_string()))
}
