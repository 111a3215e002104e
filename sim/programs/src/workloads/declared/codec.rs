//! Encodes declared operations as requests of HTTP or gRPC, and follows their redirects.

use super::call::Args;
use super::sessions::SessionState;
use crate::client::grpc;
use crate::config::{Config, Declaration, Session, expand, percent_encode, plain_text};
use crate::wire::http1::{MAX_HOPS, Parser, Part, Redirect, encode_request};
use serde_json::Value;
use squall_config::api::Protos;
use std::borrow::Cow;

pub(crate) fn escape_url(value: &Value) -> String {
    percent_encode(&plain_text(value))
}

/// Formats a value as JSON, but omits a string's quotes, which the template supplies.
fn escape_json(value: &Value) -> String {
    let text = value.to_string();
    if value.is_string() { text[1..text.len() - 1].to_string() } else { text }
}

fn escape_xml(value: &Value) -> String {
    let entities =
        [('&', "&amp;"), ('<', "&lt;"), ('>', "&gt;"), ('"', "&quot;"), ('\'', "&apos;")];
    entities.into_iter().fold(plain_text(value), |text, (char, entity)| text.replace(char, entity))
}

/// Returns the function that escapes the arguments in a body of this type.
fn escape_for(content_type: &str) -> fn(&Value) -> String {
    match content_type.split(';').next().unwrap_or_default().trim().to_ascii_lowercase() {
        name if name.contains("x-www-form-urlencoded") => escape_url,
        name if name.contains("json") => escape_json,
        name if name.ends_with("/xml") || name.ends_with("+xml") => escape_xml,
        _ => plain_text,
    }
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

impl Invocation<'_> {
    pub(super) fn fill(self, template: &str, escape: fn(&Value) -> String) -> String {
        expand(template, &mut |name| {
            self.args
                .get(name)
                .or_else(|| self.session?.values.get(name))
                .map(escape)
                .unwrap_or_default()
        })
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

/// What the requests of all operations depend on.
pub(crate) struct Codec {
    pub(crate) session: Option<Session>,
    pub(crate) protos: Protos,
}

impl Codec {
    pub(crate) fn new(config: &Config, directory: &std::path::Path) -> Result<Codec, String> {
        Ok(Codec {
            session: config.session.clone(),
            protos: Protos::load(&config.proto_entries(directory), directory)?,
        })
    }

    fn headers(&self, invocation: Invocation<'_>) -> Vec<(String, String)> {
        let own = invocation.declaration.headers.iter();
        let mut headers =
            Vec::from_iter(own.map(|(name, it)| (name.clone(), invocation.fill(it, plain_text))));
        for (name, value) in
            self.session.iter().zip(invocation.session).flat_map(|(it, state)| state.headers(it))
        {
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

    pub(crate) fn encode(&self, invocation: Invocation<'_>, hop: &Hop) -> Result<Vec<u8>, String> {
        let (declaration, headers) = (invocation.declaration, self.headers(invocation));
        let header = |name| {
            headers.iter().find(|it| it.0.eq_ignore_ascii_case(name)).map(|it| it.1.as_str())
        };
        let template = if hop.is_see_other { None } else { declaration.body.as_deref() };
        let body = invocation.fill(
            template.unwrap_or_default(),
            header("content-type").map_or(escape_json, escape_for),
        );
        if let Some(method) = &declaration.grpc {
            return grpc::encode(method, &headers, &self.protos.encode_request(method, &body)?);
        }
        let line = invocation.fill(declaration.line(), escape_url);
        let (method, target) = line.split_once(' ').unwrap_or_default();
        let method = if hop.is_see_other { "GET" } else { method };
        let mut fields = Vec::new();
        if header("host").is_none() {
            fields.push(("Host", "localhost"));
        }
        fields.extend(headers.iter().map(|(name, value)| (name.as_str(), value.as_str())));
        if template.is_some() && header("content-type").is_none() {
            fields.push(("Content-Type", "application/json"));
        }
        let has_body = template.is_some() || method != "GET";
        let target = hop.target.as_deref().unwrap_or(target);
        Ok(encode_request(method, target, &fields, has_body.then_some(&body)))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_are_escaped_for_the_content_type() {
        for (content_type, expected) in [
            ("application/JSON", r#"a<b&\""#),
            ("Application/Atom+XML; charset=utf-8", "a&lt;b&amp;&quot;"),
            ("application/X-WWW-Form-URLEncoded", "a%3Cb%26%22"),
            ("text/plain; name=a.json", "a<b&\""),
        ] {
            assert_eq!(escape_for(content_type)(&Value::from("a<b&\"")), expected);
        }
    }
}
