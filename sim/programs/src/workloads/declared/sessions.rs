//! The state of each client's session: its progress through the login, its cookies and its values.
//!
//! The steps of a session are ordinary calls, which take the place of those that a client draws
//! until it is logged in. They are thus in the history, and a shrunk plan keeps those that it
//! needs.

use super::DeclaredWorkload;
use super::call::Args;
use super::cookies::CookieJar;
use crate::client::http::Response;
use crate::config::{ACCOUNT, Capture, Declaration, Declarations, Session};
use crate::config::{expand, plain_text};
use serde_json::Value;
use std::cell::RefMut;

/// The step between the account numbers of one session. It exceeds the number of clients.
const ACCOUNT_STEP: u64 = 1_000;

#[derive(Default)]
pub(crate) struct SessionState {
    /// `account`, the secrets, and the captured values.
    pub(super) values: Args,
    secrets: Args,
    pub(super) cookies: CookieJar,
    /// The index of the next step. It equals their number while the client is logged in.
    next: usize,
    /// The id of the call of the step in progress, and the index of that step.
    current: Option<(u64, usize)>,
    /// Why the latest step failed.
    pub(super) error: Option<String>,
}

impl SessionState {
    pub(crate) fn new(account: u64, session: Option<&Session>) -> SessionState {
        let secrets = session.into_iter().flat_map(|session| &session.secrets);
        let secrets = secrets.map(|(name, secret)| (name.clone(), secret.as_str().into()));
        SessionState::with_secrets(account, secrets.collect())
    }

    fn with_secrets(account: u64, secrets: Args) -> SessionState {
        let mut values = secrets.clone();
        values.insert(ACCOUNT.to_string(), account.into());
        SessionState { values, secrets, ..SessionState::default() }
    }

    pub(crate) fn begin_account(&mut self) {
        let account = self.values[ACCOUNT].as_u64().unwrap_or_default() + ACCOUNT_STEP;
        self.cookies.clear();
        let cookies = std::mem::take(&mut self.cookies);
        let secrets = std::mem::take(&mut self.secrets);
        *self = SessionState { cookies, ..SessionState::with_secrets(account, secrets) };
    }

    /// Forgets what the login has given, so that the client repeats it.
    pub(crate) fn log_out(&mut self, session: &Session, declarations: &Declarations) {
        if session.login.is_empty() {
            return;
        }
        self.next = self.next.min(session.setup.len());
        self.cookies.clear();
        for step in session.login.iter().filter_map(|name| declarations.get(name)) {
            // A step can use its own earlier value, such as a refresh token.
            self.values.retain(|name, _| !step.capture.contains_key(name) || step.sends(name));
        }
    }

    pub(super) fn headers(&self, session: &Session, target: &str) -> Vec<(String, String)> {
        let mut headers = Vec::new();
        for (name, template) in &session.headers {
            let mut is_complete = true;
            let value = expand(template, &mut |name| {
                is_complete &= self.values.contains_key(name);
                self.values.get(name).map(plain_text).unwrap_or_default()
            });
            headers.extend(is_complete.then(|| (name.clone(), value)));
        }
        let cookies = self.cookies.list_pairs(target).into_iter();
        headers.extend(cookies.map(|pair| ("Cookie".to_string(), pair)));
        headers
    }

    /// Stores the cookies of a response, and the captures of a success.
    pub(crate) fn observe(
        &mut self,
        declaration: &Declaration,
        response: &Response,
    ) -> Result<(), String> {
        self.cookies.store(response);
        for (name, capture) in
            declaration.capture.iter().filter(|_| declaration.accepts(response.status))
        {
            let value = self.find(capture, response).filter(|it| !it.is_null());
            self.values.insert(
                name.clone(),
                value.ok_or_else(|| format!("`capture.{name}` finds nothing"))?,
            );
        }
        Ok(())
    }

    fn find(&self, capture: &Capture, response: &Response) -> Option<Value> {
        let body = String::from_utf8_lossy(&response.body);
        Some(match capture {
            Capture::Json(pointer) => {
                let fields = || Some(response.to_page()?.to_fields());
                body.parse::<Value>().ok().or_else(fields)?.pointer(pointer)?.clone()
            }
            Capture::Header(name) => response.headers(name).next()?.into(),
            Capture::Cookie(name) => self.cookies.get(name)?.into(),
            Capture::Regex(pattern) => {
                regex_lite::Regex::new(pattern).ok()?.captures(&body)?.get(1)?.as_str().into()
            }
        })
    }
}

impl DeclaredWorkload {
    /// Returns the number of a client's session. Without `config.session`, all share number 1.
    pub(super) fn session_of(&self, client: u32) -> u32 {
        if self.codec.session.as_ref().is_some_and(|it| !it.shared) { client } else { 1 }
    }

    /// Returns true if all clients send from the first one's address. They do if they share a
    /// login, since a service may bind its sessions to an address.
    pub(crate) fn shares_address(&self) -> bool {
        let session = self.codec.session.as_ref().filter(|it| !it.login.is_empty());
        self.rules.has_browser_sessions()
            && session.is_some_and(|it| it.shared || self.is_scripted.get())
    }

    pub(super) fn session(&self, number: u32) -> RefMut<'_, SessionState> {
        RefMut::map(self.sessions.borrow_mut(), |all| {
            all.entry(number).or_insert_with(|| SessionState {
                cookies: CookieJar::new(!self.rules.has_browser_sessions()),
                ..SessionState::new(number.into(), self.codec.session.as_ref())
            })
        })
    }

    pub(crate) fn is_step(&self, name: &str) -> bool {
        self.codec.session.as_ref().is_some_and(|it| it.steps().any(|step| step == name))
    }

    /// Returns the steps that a session has yet to take.
    pub(crate) fn remaining_steps(&self, number: u32) -> impl Iterator<Item = &String> {
        self.codec.session.iter().flat_map(Session::steps).skip(self.session(number).next)
    }

    /// Makes a session that is logged in repeat its login.
    pub(crate) fn log_out(&self, number: u32) {
        if let Some(session) = &self.codec.session
            && self.remaining_steps(number).next().is_none()
        {
            self.session(number).log_out(session, &self.declarations);
        }
    }

    /// Records that a session sends the call `id`, or returns why it cannot.
    pub(super) fn begin_in_session(&self, number: u32, name: &str, id: u64) -> Result<(), String> {
        let Some(session) = &self.codec.session else { return Ok(()) };
        // A shrunk plan can repeat the login without the 401 that had caused that.
        if session.login.first().is_some_and(|it| it == name) {
            self.log_out(number);
        }
        let (next, mut state) = (self.remaining_steps(number).next(), self.session(number));
        match next {
            Some(step) if step == name => {
                let index = state.next;
                if index == 0 && !session.setup.is_empty() {
                    state.begin_account();
                }
                // Unless the step succeeds, its list begins again.
                state.next = if index < session.setup.len() { 0 } else { session.setup.len() };
                (state.current, state.error) = (Some((id, index)), None);
                Ok(())
            }
            Some(_) => Err(state
                .error
                .clone()
                .unwrap_or_else(|| "the client is not logged in".to_string())),
            None => {
                let is_captured = |name: &String| {
                    self.captured.contains(name) && !state.values.contains_key(name)
                };
                let declaration = &self.declarations[name];
                let missing = declaration
                    .placeholders()
                    .into_iter()
                    .find(|it| is_captured(&it.1) && !declaration.args.contains_key(&it.1));
                missing.map_or(Ok(()), |(_, name)| Err(format!("`{name}` has not been captured")))
            }
        }
    }

    /// Remembers the values of a session that come from its login, so that output can hide them.
    /// Any operation can renew such a value.
    pub(super) fn record_login_values(&self, number: u32) {
        let state = self.session(number);
        let steps = self.codec.session.iter().flat_map(Session::steps);
        let names = steps.flat_map(|step| self.declarations[step].capture.keys());
        let values = names.filter_map(|name| state.values.get(name)).map(plain_text);
        for value in values.chain(state.cookies.values().cloned()) {
            self.secrets.borrow_mut().add(&value);
        }
    }

    /// Advances a session if the call `id`, which has succeeded, is its current step.
    pub(super) fn complete_step(&self, number: u32, id: u64) {
        let mut state = self.session(number);
        if let Some((_, index)) = state.current.take_if(|it| it.0 == id) {
            state.next = index + 1;
        }
    }
}
