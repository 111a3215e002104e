//! Encodes declared operations as requests of HTTP or gRPC, and follows their redirects.

use super::body::escape_for;
use super::call::Args;
use super::sessions::SessionState;
use crate::client::grpc;
use crate::config::{
    Config, Declaration, Session, SuccessMark, expand, percent_encode, plain_text,
};
use crate::wire::http1::{MAX_HOPS, Parser, Part, Redirect, encode_request};
use serde_json::Value;
use squall_config::api::{JSON, Protos};
use std::borrow::Cow;

pub(crate) fn escape_url(value: &Value) -> String {
    percent_encode(&plain_text(value))
}

/// How far a declared request has been redirected.
#[derive(Default)]
pub(crate) struct Hop {
    count: u32,
    /// The target that replaces the declared one.
    target: Option<String>,
    /// Whether a `303` has turned the request into a `GET`. The original may have taken effect.
    pub(crate) is_see_other: bool,
}

/// An operation with the values of its placeholders.
#[derive(Clone, Copy)]
pub(crate) struct Invocation<'a> {
    pub(crate) declaration: &'a Declaration,
    pub(crate) args: &'a Args,
    pub(crate) session: Option<&'a SessionState>,
}

impl<'a> Invocation<'a> {
    pub(super) fn value_of(self, name: &str) -> Option<&'a Value> {
        self.args.get(name).or_else(|| self.session?.values.get(name))
    }

    pub(super) fn fill(self, template: &str, escape: fn(&Value) -> String) -> String {
        expand(template, &mut |name| self.value_of(name).map(escape).unwrap_or_default())
    }

    /// If `received` redirects within the server, returns the next hop. A `301` or `302` is
    /// followed only for a `GET`, because it does not say whether a write took effect.
    pub(crate) fn next_hop(
        self,
        received: &[u8],
        hop: &Hop,
        is_own_server: &dyn Fn(&str, u16) -> bool,
    ) -> Option<Hop> {
        let Declaration { http, succeeds, fails, absent, .. } = self.declaration;
        let Ok(Some(Part::Head(head))) = Parser::for_responses().next(&mut &*received) else {
            return None;
        };
        if [succeeds, fails, absent].iter().any(|it| it.contains(&head.status))
            || hop.count == MAX_HOPS
        {
            return None;
        }
        let line = self.fill(http.as_ref()?, escape_url);
        let (method, target) = line.split_once(' ')?;
        let redirect = Redirect::of(&head, hop.target.as_deref().unwrap_or(target))?;
        let is_see_other = hop.is_see_other || head.status == 303 && method != "GET";
        let is_followed = (redirect.keeps_method || is_see_other || method == "GET")
            && redirect.server.is_none_or(|(host, port)| is_own_server(&host, port));
        is_followed.then_some(Hop {
            count: hop.count + 1,
            target: Some(redirect.target),
            is_see_other,
        })
    }
}

/// Removes the cookie parameters of a derived operation for which the session has real cookies.
fn remove_session_cookies(headers: &mut Vec<(String, String)>, session: &SessionState) {
    headers.retain_mut(|(name, value)| {
        if !name.eq_ignore_ascii_case("cookie") {
            return true;
        }
        let is_set = |pair: &str| {
            pair.split_once('=').is_some_and(|(name, _)| session.cookies.get(name).is_some())
        };
        *value = Vec::from_iter(value.split("; ").filter(|pair| !is_set(pair))).join("; ");
        !value.is_empty()
    });
}

/// What the requests of all operations depend on.
pub(crate) struct Codec {
    pub(crate) session: Option<Session>,
    pub(crate) protos: Protos,
    pub(crate) success: Option<SuccessMark>,
    /// See [`crate::base::Rules::encodes_strictly`].
    pub(super) encodes_strictly: bool,
    /// See [`crate::base::Rules::has_browser_sessions`].
    pub(super) has_browser_sessions: bool,
    /// See [`crate::base::Rules::reads_pages`].
    pub(super) reads_pages: bool,
}

impl Codec {
    pub(crate) fn new(config: &Config, directory: &std::path::Path) -> Result<Codec, String> {
        Ok(Codec {
            session: config.session.clone(),
            success: config.success.clone(),
            protos: Protos::load(&config.proto_entries(directory), directory)?,
            encodes_strictly: true,
            has_browser_sessions: true,
            reads_pages: true,
        })
    }

    fn headers(&self, invocation: Invocation<'_>, target: &str) -> Vec<(String, String)> {
        let own = invocation.declaration.headers.iter();
        let mut headers =
            Vec::from_iter(own.map(|(name, it)| (name.clone(), invocation.fill(it, plain_text))));
        if self.has_browser_sessions
            && invocation.declaration.derived
            && let Some(session) = invocation.session
        {
            remove_session_cookies(&mut headers, session);
        }
        let session = self.session.iter().zip(invocation.session);
        for (name, value) in session.flat_map(|(session, state)| state.headers(session, target)) {
            match headers.iter_mut().find(|it| it.0.eq_ignore_ascii_case(&name)) {
                Some((_, cookies)) if name.eq_ignore_ascii_case("cookie") => {
                    *cookies += &format!("; {value}")
                }
                Some(_) => {}
                None => headers.push((name, value)),
            }
        }
        headers
            .into_iter()
            .map(|(name, value)| (name, value.replace(char::is_control, " ")))
            .collect()
    }

    /// Returns the method and the target. A call of gRPC is a `POST`.
    fn request_line(&self, invocation: Invocation<'_>, hop: &Hop) -> (String, String) {
        if let Some(method) = &invocation.declaration.grpc {
            return ("POST".to_string(), format!("/{method}"));
        }
        let mut line = invocation.fill(invocation.declaration.line(), escape_url);
        // Parameter styles have these delimiters, which strict servers accept only when encoded.
        if self.encodes_strictly && invocation.declaration.derived {
            line = line.replace('[', "%5B").replace(']', "%5D").replace('|', "%7C");
        }
        let (method, target) = line.split_once(' ').unwrap_or_default();
        let method = if hop.is_see_other { "GET" } else { method };
        (method.to_string(), hop.target.as_deref().unwrap_or(target).to_string())
    }

    pub(crate) fn encode(&self, invocation: Invocation<'_>, hop: &Hop) -> Result<Vec<u8>, String> {
        let (method, target) = self.request_line(invocation, hop);
        let (declaration, headers) = (invocation.declaration, self.headers(invocation, &target));
        let header = |name| {
            headers.iter().find(|it| it.0.eq_ignore_ascii_case(name)).map(|it| it.1.as_str())
        };
        let template = if hop.is_see_other { None } else { declaration.body.as_deref() };
        let content_type = header("content-type").unwrap_or(JSON);
        let body = match template {
            Some(template) if self.encodes_strictly => invocation.fill_body(template, content_type),
            Some(template) => invocation.fill(template, escape_for(content_type)).into_bytes(),
            None => Vec::new(),
        };
        if let Some(method) = &declaration.grpc {
            let message = self.protos.encode_request(method, &String::from_utf8_lossy(&body))?;
            return grpc::encode(method, &headers, &message);
        }
        let (mut fields, length) = (Vec::new(), body.len().to_string());
        if header("host").is_none() {
            fields.push(("Host", "localhost"));
        }
        fields.extend(headers.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        if template.is_some() && header("content-type").is_none() {
            fields.push(("Content-Type", JSON));
        }
        if template.is_some() || method != "GET" {
            fields.push(("Content-Length", &length));
        }
        Ok([encode_request(&method, &target, &fields, None), body].concat())
    }

    /// Returns what an operation has received as HTTP/1. An incomplete gRPC response is empty.
    pub(crate) fn to_http1<'r>(
        &self,
        declaration: &Declaration,
        received: &'r [u8],
    ) -> Cow<'r, [u8]> {
        let Some(method) = &declaration.grpc else { return received.into() };
        grpc::to_http1(received, &|bytes| self.protos.decode_response(method, bytes))
            .unwrap_or_default()
            .into()
    }
}
