//! Sends declared operations over the connections of the built-in clients. An operation without
//! `http` or `command` uses the client's default request for its `model`.

use super::DeclaredWorkload;
use super::call::{Args, Call, call_of, model_name};
use super::codec::{Hop, Invocation};
use super::generator::example_value;
use super::http::decode_value;
use crate::client::http;
use crate::client::{BuiltInClient, Outcome, redis};
use crate::config::{Client, Declaration, expand, plain_text};
use crate::server;
use crate::wire::{ParseError, resp};
use crate::workloads::model::{Answer, Operation, WorkloadModel};
use serde_json::Value;
use squall::prelude::Request;
use std::borrow::Cow;

impl DeclaredWorkload {
    fn built_in_operation<'c>(&self, call: &'c Call) -> Option<&'c server::Operation> {
        let Some(Operation::Service(operation)) = &call.model else { return None };
        (!self.declarations[&call.name].has_request()).then_some(operation)
    }

    pub(crate) fn encode(
        &self,
        client: &dyn BuiltInClient,
        request: &Request<WorkloadModel>,
        args: &Args,
    ) -> Result<Vec<u8>, String> {
        let call = call_of(request);
        if let Some(operation) = self.built_in_operation(call) {
            return Ok(client.encode(operation).expect("`model` has been validated"));
        }
        if self.client != Client::Redis {
            return self
                .with_invocation(request, args, |it| self.codec.encode(it, &Hop::default()));
        }
        let words = self.declarations[&call.name].command.iter();
        let words = words.map(|word| expand(word, &mut |name| plain_text(&args[name])));
        Ok(resp::encode_command(&words.collect::<Vec<_>>()))
    }

    /// Returns true if a call that cannot be encoded fails because of what squall has put into it.
    /// Otherwise the declaration is at fault.
    pub(crate) fn is_invented(&self, request: &Request<WorkloadModel>, args: &Args) -> bool {
        let declaration = self.declaration(request);
        if declaration.derived && declaration.sources().next().is_some() {
            return true;
        }
        let mut plain = args.clone();
        for (name, argument) in declaration.args.iter().filter(|(_, own)| own.source().is_none()) {
            plain.insert(name.clone(), example_value(argument, 0));
        }
        let can_encode = |invocation: Invocation<'_>| {
            self.codec.encode(Invocation { declaration, ..invocation }, &Hop::default()).is_ok()
        };
        (declaration.derived || self.is_scripted.get())
            && self.with_invocation(request, &plain, can_encode)
    }

    pub(crate) fn declaration(&self, request: &Request<WorkloadModel>) -> &Declaration {
        &self.declarations[&call_of(request).name]
    }

    fn with_invocation<T>(
        &self,
        request: &Request<WorkloadModel>,
        args: &Args,
        work: impl FnOnce(Invocation<'_>) -> T,
    ) -> T {
        let session = self.session(self.journal.borrow_mut().record_of(request).session);
        let mut declaration = Cow::Borrowed(self.declaration(request));
        if let Some(body) = &call_of(request).body {
            declaration.to_mut().body = Some(body.clone());
        }
        work(Invocation { declaration: &declaration, args, session: Some(&session) })
    }

    /// Describes an encoded request. A step of a session is shown without its credentials.
    pub(crate) fn describe(&self, request: &Request<WorkloadModel>, bytes: &[u8]) -> String {
        let declaration = self.declaration(request);
        if declaration.grpc.is_some() || self.is_step(&call_of(request).name) {
            return declaration.line().split('?').next().unwrap_or_default().to_string();
        }
        crate::preview::describe(bytes)
    }

    /// See [`Invocation::next_hop`]. Also returns the request for that hop.
    pub(crate) fn follow_redirect(
        &self,
        request: &Request<WorkloadModel>,
        received: &[u8],
        hop: &Hop,
        is_own_server: &dyn Fn(&str, u16) -> bool,
    ) -> Option<(Hop, Vec<u8>)> {
        // The status differs from that in `received` after a redirect to the login page.
        let is_unauthorized = self.journal.borrow_mut().record_of(request).status == 401;
        if !self.rules.compares_recovery || is_unauthorized {
            return None;
        }
        let args = self.journal.borrow_mut().record_of(request).args();
        self.with_invocation(request, &args, |invocation| {
            let next = invocation.next_hop(received, hop, is_own_server)?;
            self.codec.encode(invocation, &next).ok().map(|bytes| (next, bytes))
        })
    }

    /// Converts a response of gRPC to HTTP/1, and leaves any other as it is.
    pub(crate) fn convert<'r>(
        &self,
        request: &Request<WorkloadModel>,
        received: &'r [u8],
    ) -> Cow<'r, [u8]> {
        self.codec.to_http1(self.declaration(request), received)
    }

    /// Returns the outcome of the response in `received`, and whether the connection can be reused.
    pub(crate) fn decode(
        &self,
        client: &dyn BuiltInClient,
        request: &Request<WorkloadModel>,
        received: &[u8],
        is_closed: bool,
    ) -> Result<(Outcome<Answer>, bool), ParseError> {
        let call = call_of(request);
        let built_in = self.built_in_operation(call);
        let (value, is_reusable) = if self.client == Client::Redis {
            let mut rest = received;
            let reply = resp::parse_reply(&mut rest)?;
            if built_in.is_none() {
                return Ok((decode_reply(call, reply), rest.is_empty()));
            }
            (reply.unwrap_or_default(), rest.is_empty())
        } else {
            let mut response = http::parse(received, is_closed)?.decompress()?;
            self.codec.apply_login_page(&call.name, self.declaration(request), &mut response);
            let is_reusable = response.is_persistent && response.length >= received.len();
            if built_in.is_none() {
                return Ok((self.decode_http(request, &response), is_reusable));
            }
            (serde_json::from_slice(&response.body).unwrap_or_default(), is_reusable)
        };
        let decoded = built_in.and_then(|operation| client.decode(received, operation));
        let outcome = match decoded.map_or(Outcome::Unknown, |(_, outcome)| outcome) {
            Outcome::Done(answer) => Outcome::Done(call.answer(value, Answer::Service(answer))),
            Outcome::Refused => Outcome::Refused,
            Outcome::RetryElsewhere => Outcome::RetryElsewhere,
            Outcome::Unknown => Outcome::Unknown,
            Outcome::Malformed(expected) => Outcome::Malformed(expected),
        };
        Ok((outcome, is_reusable))
    }
}

/// Interprets the reply to a `command`. A script can fail after it has written, so most errors
/// leave the outcome unknown.
fn decode_reply(call: &Call, reply: Result<Value, String>) -> Outcome<Answer> {
    let model = call.model.as_ref().map(model_name).unwrap_or_default();
    match reply {
        Ok(value)
            if matches!(
                model.as_str(),
                "cas" | "contains" | "acquire" | "release" | "transfer"
            ) =>
        {
            decode_value(call, (!value.is_null() && value != 0).into(), false)
        }
        Ok(value) => decode_value(call, value, false),
        Err(error) if redis::classify_error(&error) == Outcome::RetryElsewhere => {
            Outcome::RetryElsewhere
        }
        Err(_) => Outcome::Unknown,
    }
}
