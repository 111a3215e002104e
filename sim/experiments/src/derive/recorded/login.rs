//! Turns the recorded sign-in into a session: its steps, their captures, and the headers that carry
//! their tokens.

use super::bindings::Binding;
use super::origins::Origin;
use super::report::Reason;
use super::request::{Field, Place};
use super::template::{Template, escape_braces};
use super::words::{
    contains_any, has_digit, is_name_key, is_password, is_token, looks_generated, mentions,
};
use super::{Content, Entry, Recording, Role, scripts};
use crate::data::child_field;
use crate::derive::attempts::apply_overrides;
use crate::derive::read_backs::list_leaves;
use crate::derive::vocabulary::{SESSION_WORDS, SIGN_UP_WORDS};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use squall_config::api::{to_name, to_unused};
use squall_config::programs::{Capture, Config, path_of_url, percent_decode};
use std::collections::BTreeMap;
use std::ops::Range;

/// How many characters around a token identify it in a script.
const CONTEXT_MAX: usize = 32;
/// How many requests with a token of one name are traced, until one has a source.
const TRACES_MAX: usize = 3;
/// A hidden input of the login form that is this long, and looks generated, is a token.
const HIDDEN_LENGTH_MIN: usize = 16;

/// The account with which runs log in.
#[derive(Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Account {
    /// The one of the recording, which the project must already have.
    #[default]
    Recorded,
    /// Each run signs up as the recording did, with another name.
    New,
}

pub(super) struct Step {
    pub(super) name: String,
    pub(super) entry: usize,
    /// Whether the step creates the account, or gives a token for that.
    is_setup: bool,
    capture: BTreeMap<String, Capture>,
    bindings: Vec<Binding>,
}

#[derive(Default)]
pub(super) struct Login {
    /// The steps in their order. There are none if the scenario declares its own.
    pub(super) steps: Vec<Step>,
    /// The headers of the session, whether recorded or declared.
    headers: BTreeMap<String, String>,
    /// For the name of a field, that of the captured value which it gets.
    tokens: BTreeMap<String, String>,
    pub(super) secrets: BTreeMap<String, String>,
    page: Option<String>,
    /// The names and addresses by which the account signs in.
    pub(super) identities: Vec<String>,
    /// The names of the values that the scenario's own operations capture.
    declared_values: Vec<String>,
}

/// Returns where a field has a token, which in a header may follow a scheme such as `Bearer`.
pub(super) fn find_token(field: &Field) -> Option<Range<usize>> {
    let is_header = field.place == Place::Header;
    let start = field.text.rfind(' ').filter(|_| is_header).map_or(0, |space| space + 1);
    let is_token =
        field.place != Place::Path && is_token(&field.name, &field.text[start..], is_header);
    (is_token && field.value.is_string()).then_some(start..field.text.len())
}

fn list_cookies(entry: &Entry) -> impl Iterator<Item = (&str, &str)> {
    let headers = entry.exchange.response_headers.list("set-cookie");
    let cookies = headers.filter_map(|header| header.split(';').next()?.split_once('='));
    cookies.filter(|(_, value)| !matches!(*value, "" | "\"\""))
}

/// Returns the text before a token, back to the start of its tag or line.
fn find_context<'a>(content: &'a str, token: &str) -> Option<&'a str> {
    let before = &content[..content.find(token)?];
    let is_boundary = |own: char| matches!(own, '<' | '\n' | ',' | '{') || own.is_ascii_digit();
    let context = before.rsplit(is_boundary).next()?;
    let start = context.ceil_char_boundary(context.len().saturating_sub(CONTEXT_MAX));
    let context = context[start..].trim_start();
    (content.find(context)? + context.len() == before.len()).then_some(context)
}

/// Where a token was first seen.
struct Source {
    entry: usize,
    capture: Capture,
    /// For a regular expression, the text before the token.
    context: String,
}

impl Source {
    fn find(entries: &[Entry], token: &str) -> Option<Source> {
        entries.iter().enumerate().find_map(|(index, entry)| Source::find_in(entry, index, token))
    }

    fn find_in(entry: &Entry, index: usize, token: &str) -> Option<Source> {
        let Entry { exchange, content, .. } = entry;
        let found = |capture| Some(Source { entry: index, capture, context: String::new() });
        if let Content::Json(body) = content
            && let Some(leaf) = list_leaves(body).into_iter().find(|leaf| leaf.value == token)
        {
            return found(Capture::Json(leaf.pointer));
        }
        let is_token = |value: &str| value == token || percent_decode(value) == token;
        if let Some((name, _)) = list_cookies(entry).find(|(_, value)| is_token(value)) {
            return found(Capture::Cookie(name.to_string()));
        } else if let Some((name, _)) =
            exchange.response_headers.iter().find(|(_, own)| *own == token)
        {
            return found(Capture::Header(name.to_string()));
        }
        let Content::Page(page) = content else { return None };
        let has_token =
            |values: &Value| values.as_array().is_some_and(|all| all.contains(&token.into()));
        if let Some((name, _)) = page.inputs().iter().find(|(_, values)| has_token(values)) {
            // The token of a form may be valid for that form only, and the page's for all.
            let name = if page.inputs().contains_key("csrf-token") { "csrf-token" } else { name };
            return found(Capture::Json(format!("{}/0", child_field("/input", name))));
        }
        let context = find_context(&exchange.content, token)?;
        let escape =
            |own: char| format!("{}{own}", if "\\.+*?()|[]{}^$".contains(own) { "\\" } else { "" });
        let pattern = format!("{}([^\"'<&\\s]+)", String::from_iter(context.chars().map(escape)));
        Some(Source { entry: index, capture: Capture::Regex(pattern), context: context.into() })
    }

    /// Returns true if the capture finds a value in the response of an entry.
    fn occurs_in(&self, entry: &Entry) -> bool {
        match (&self.capture, &entry.content) {
            (Capture::Cookie(name), _) => list_cookies(entry).any(|(own, _)| own == name),
            (Capture::Header(name), _) => entry.exchange.response_headers.get(name).is_some(),
            (Capture::Json(pointer), Content::Json(body)) => body.pointer(pointer).is_some(),
            (Capture::Json(pointer), Content::Page(page)) => {
                page.inputs().keys().any(|name| *pointer == child_field("/input", name) + "/0")
            }
            (Capture::Regex(_), Content::Page(_)) => entry.exchange.content.contains(&self.context),
            _ => false,
        }
    }
}

/// Returns true for a request that sends nothing but tokens.
fn only_renews(entry: &Entry) -> bool {
    !entry.has_links() && entry.request.list(Place::Body).all(|field| find_token(field).is_some())
}

/// Returns the texts that both bodies have, such as a phone number, but no password or token.
fn list_shared_texts(sign_in: &Entry, sign_up: &Entry) -> Vec<String> {
    let shared = sign_in.request.list(Place::Body).filter(|field| {
        let is_secret = is_password(&field.name, &field.text) || find_token(field).is_some();
        let is_text = field.value.is_string() && field.text.len() > 1;
        let mut sent = sign_up.request.list(Place::Body);
        is_text && !is_secret && sent.any(|other| other.text == field.text)
    });
    shared.map(|field| field.text.clone()).collect()
}

impl Login {
    /// Also gives the role `Ignored` to the entries that only serve the login.
    pub(super) fn new(entries: &mut [Entry], config: &Config) -> Login {
        let declared = config.session.clone().unwrap_or_default();
        let mut login = Login { declared_values: config.captured_names(), ..Login::default() };
        let sign_in = entries.iter().rposition(|entry| entry.role == Role::SignIn);
        let form = sign_in.and_then(|sign_in| find_form(entries, sign_in));
        login.page = form.and_then(|form| find_login_page(entries, form));
        if declared.steps().next().is_some() || !declared.headers.is_empty() {
            login.headers = declared.headers;
        } else {
            if let Some(sign_in) = sign_in {
                login.add_account(entries, sign_in, form);
            }
            login.add_tokens(entries, config);
            login.add_fixed_keys(entries, config);
        }
        for index in 0..login.steps.len() {
            let is_taken = |name: &str| {
                config.operations.get(name).is_some_and(|own| own.has_request())
                    || login.steps[..index].iter().any(|step| step.name == name)
            };
            login.steps[index].name = to_unused(&login.steps[index].name, &is_taken);
        }
        for entry in entries.iter_mut().filter(|entry| entry.role == Role::Read) {
            if Some(entry.exchange.path()) == login.page.as_deref() {
                entry.role = Role::Ignored(Reason::Login);
            }
        }
        login
    }

    pub(super) fn has_header(&self, name: &str) -> bool {
        self.headers.keys().any(|own| own.eq_ignore_ascii_case(name))
    }

    pub(super) fn has_value(&self, name: &str) -> bool {
        self.secrets.contains_key(name)
            || self.declared_values.iter().any(|own| own == name)
            || self.steps.iter().any(|step| step.capture.contains_key(name))
    }

    /// Returns the names of the session's values that a field with a token may need.
    pub(super) fn list_tokens(&self, field: &Field, config: &Config) -> Vec<String> {
        let mut declared = config.captured_names();
        declared.sort_by_key(|name| !contains_any(&field.name, &name.to_lowercase()));
        self.tokens.get(&field.name).cloned().into_iter().chain(declared).collect()
    }

    /// Returns the name of the secret that has this text.
    pub(super) fn add_secret(&mut self, kind: &str, text: &str) -> String {
        let known = self.secrets.iter().find(|(_, own)| *own == text).map(|(name, _)| name.clone());
        let name =
            known.unwrap_or_else(|| to_unused(kind, &|name| self.secrets.contains_key(name)));
        self.secrets.insert(name.clone(), text.to_string());
        name
    }

    fn add_account(&mut self, entries: &[Entry], sign_in: usize, form: Option<usize>) {
        let fields = entries[sign_in].request.fields.iter().filter(|field| {
            let is_named = is_name_key(&field.name) || contains_any(&field.name, "ident account");
            field.place == Place::Body
                && is_named
                && field.value.is_string()
                && field.text.len() > 1
        });
        self.identities = fields.map(|field| field.text.clone()).collect();
        if let Some(form) = form {
            self.add_step(entries, form, "login-form", false);
        }
        self.add_step(entries, sign_in, "login", false);
        if let Some(sign_up) = entries.iter().rposition(|entry| entry.role == Role::SignUp) {
            let names = entries[sign_up].request.list(Place::Body);
            let names =
                names.filter(|field| contains_any(&field.name, "username email login handle"));
            self.identities
                .extend(names.map(|field| field.text.clone()).filter(|own| own.len() > 1));
            if self.identities.is_empty() {
                self.identities = list_shared_texts(&entries[sign_in], &entries[sign_up]);
            }
            self.add_step(entries, sign_up, "signup", true);
        }
    }

    /// Appends a step after those that give its tokens, unless it exists. Returns its index.
    fn add_step(&mut self, entries: &[Entry], entry: usize, name: &str, is_setup: bool) -> usize {
        let is_same = |step: &Step| step.entry == entry && step.is_setup == is_setup;
        if let Some(index) = self.steps.iter().position(is_same) {
            return index;
        }
        let mut bindings = Vec::new();
        for (position, field) in entries[entry].request.fields.iter().enumerate() {
            let is_hidden = field.place == Place::Body
                && field.text.len() >= HIDDEN_LENGTH_MIN
                && looks_generated(&field.text);
            let is_secret = is_password(&field.name, &field.text) && field.value.is_string();
            let token = find_token(field);
            let range = token.clone().unwrap_or(0..field.text.len());
            let text = &field.text[range.clone()];
            let source = (token.is_some() || is_hidden && !is_secret)
                .then(|| Source::find(&entries[..entry], text))
                .flatten();
            let value = match source {
                Some(source) => self.capture_before(entries, &source, entry, field, is_setup),
                None if field.place == Place::Path => continue,
                None if is_secret => Some(self.add_secret("password", text)),
                // A key that the user has typed is a password too.
                None if token.is_some()
                    && (field.place != Place::Header || field.text.starts_with("Basic ")) =>
                {
                    Some(self.add_secret("password", text))
                }
                None if token.is_some() => None,
                None => continue,
            };
            bindings.push(Binding::new(
                position,
                Some(range),
                Vec::from_iter(value.map(Origin::Session)),
            ));
        }
        let (name, capture) = (name.to_string(), BTreeMap::new());
        self.steps.push(Step { name, entry, is_setup, capture, bindings });
        self.steps.len() - 1
    }

    /// Makes an earlier step capture a token that the step `user` sends. Returns its name.
    fn capture_before(
        &mut self,
        entries: &[Entry],
        source: &Source,
        user: usize,
        field: &Field,
        is_setup: bool,
    ) -> Option<String> {
        let gives = |entry: usize| entry < user && source.occurs_in(&entries[entry]);
        let mut steps = self.steps.iter().filter(|step| step.is_setup == is_setup);
        let known = steps.rfind(|step| gives(step.entry)).map(|step| step.entry);
        let is_read = |index: &usize| {
            entries[*index].exchange.method == "GET" && entries[*index].exchange.status < 300
        };
        let provider =
            known.or_else(|| (0..user).rev().filter(is_read).find(|index| gives(*index)))?;
        let step = self.add_step(
            entries,
            provider,
            if is_setup { "signup-form" } else { "login-form" },
            is_setup,
        );
        let name = format!("form-{}", to_name(&field.name).to_lowercase());
        self.steps[step].capture.insert(name.clone(), source.capture.clone());
        Some(name)
    }

    /// Gives the session the fixed keys of scripts, so that described endpoints get them too.
    fn add_fixed_keys(&mut self, entries: &[Entry], config: &Config) {
        for field in scripts::list_fixed_keys(entries, config) {
            if !self.has_header(&field.name) {
                let (scheme, key) = scripts::split_scheme(&field.text);
                let (scheme, name) = (escape_braces(scheme), self.add_secret("credential", key));
                self.headers.insert(field.name.clone(), format!("{scheme}{{{name}}}"));
            }
        }
    }

    /// Finds a step for each token that the operations send.
    fn add_tokens(&mut self, entries: &mut [Entry], config: &Config) {
        let mut traces = BTreeMap::<String, usize>::new();
        for index in (0..entries.len()).filter(|index| entries[*index].is_operation()) {
            for field in &entries[index].request.fields {
                let Some(range) = find_token(field) else { continue };
                let count = traces.entry(field.name.clone()).or_default();
                let is_known = self.tokens.contains_key(&field.name)
                    || field.place == Place::Header && self.has_header(&field.name);
                // The first tokens of a script may be those of other accounts.
                if is_known || *count >= TRACES_MAX && !entries[index].is_scripted(config) {
                    continue;
                }
                *count += 1;
                // A response may have the token together with its scheme.
                let find = |start: usize| {
                    Some((start, Source::find(&entries[..index], &field.text[start..])?))
                };
                let Some((start, source)) = find(0).or_else(|| find(range.start)) else { continue };
                let Some(name) = self.capture(entries, source, &field.name) else {
                    continue;
                };
                if field.place == Place::Header {
                    let scheme = escape_braces(&field.text[..start]);
                    self.headers.insert(field.name.clone(), format!("{scheme}{{{name}}}"));
                } else {
                    self.tokens.insert(field.name.clone(), name);
                }
            }
        }
        self.add_script_cookie(entries);
        self.drop_renewals(entries);
    }

    /// Makes a step capture a token: one that exists, or else an early page after the sign-in.
    fn capture(&mut self, entries: &[Entry], source: Source, field: &str) -> Option<String> {
        let origin = &entries[source.entry];
        if origin.role == Role::Write && !only_renews(origin) {
            return None;
        }
        let start = entries.iter().position(|entry| entry.role == Role::SignIn).unwrap_or(0);
        let steps = self.steps.iter().filter(|step| !step.is_setup);
        let later_steps = steps.skip_while(|step| step.name == "login-form").map(|step| step.entry);
        let pages = (start..entries.len()).filter(|index| {
            let entry = &entries[*index];
            entry.role == Role::Read && !entry.has_links() && !entry.has_login_form()
        });
        let plain_pages =
            pages.clone().filter(|index| !has_digit(&entries[*index].exchange.target));
        let form = self.steps.iter().filter(|step| !step.is_setup).map(|step| step.entry);
        let own = Some(source.entry).filter(|_| !origin.has_links() && origin.role != Role::SignUp);
        let mut providers = later_steps.chain(plain_pages).chain(pages).chain(form).chain(own);
        let provider = providers.find(|index| source.occurs_in(&entries[*index]))?;
        let step = self.add_step(entries, provider, "login-token", false);
        let is_taken = |name: &str| {
            self.steps
                .iter()
                .any(|own| own.capture.get(name).is_some_and(|own| *own != source.capture))
        };
        let name = to_unused(&format!("login-{}", to_name(field).to_lowercase()), &is_taken);
        self.steps[step].capture.insert(name.clone(), source.capture);
        Some(name)
    }

    /// Sends the sign-in's token as a cookie, if a script of the application has done that.
    fn add_script_cookie(&mut self, entries: &[Entry]) -> Option<()> {
        let sign_in = entries.iter().position(|entry| entry.role == Role::SignIn)?;
        let headers =
            entries[sign_in + 1..].iter().find_map(|own| own.exchange.headers.get("cookie"));
        let mut cookies = headers?.split("; ").filter_map(|pair| pair.split_once('='));
        let (name, source) = cookies.find_map(|(name, value)| {
            let is_set = list_cookies(&entries[sign_in]).any(|(own, _)| own == name);
            let source = Source::find_in(&entries[sign_in], sign_in, value);
            Some((name, source.filter(|_| !is_set && looks_generated(value))?))
        })?;
        let value = self.capture(entries, source, name)?;
        self.headers.insert("Cookie".to_string(), format!("{}={{{value}}}", escape_braces(name)));
        Some(())
    }

    /// Leaves out the requests that only exchange the session's token for a new one.
    fn drop_renewals(&self, entries: &mut [Entry]) {
        let mut pointers = Vec::new();
        for capture in self.steps.iter().flat_map(|step| step.capture.values()) {
            if let Capture::Json(pointer) = capture {
                pointers.push(pointer);
            }
        }
        for entry in entries.iter_mut().filter(|own| own.role == Role::Write && only_renews(own)) {
            if let Content::Json(body) = &entry.content
                && pointers.iter().any(|pointer| body.pointer(pointer).is_some())
            {
                entry.role = Role::Ignored(Reason::Login);
            }
        }
    }
}

/// Returns the latest page before a sign-in that has a form with a password.
fn find_form(entries: &[Entry], sign_in: usize) -> Option<usize> {
    let is_form = |entry: &Entry| {
        entry.exchange.method == "GET"
            && entry.has_login_form()
            && !mentions(entry.exchange.path(), SIGN_UP_WORDS)
    };
    let is_own =
        |entry: &Entry| is_form(entry) && entry.exchange.path() == entries[sign_in].exchange.path();
    let earlier = &entries[..sign_in];
    earlier.iter().rposition(is_own).or_else(|| earlier.iter().rposition(is_form))
}

/// Returns the path of the login form, unless successful requests lead there too.
fn find_login_page(entries: &[Entry], form: usize) -> Option<String> {
    let path = entries[form].exchange.path();
    let is_other_use = |entry: &Entry| {
        let leads_there = entry.exchange.redirect().map(path_of_url) == Some(path);
        let is_page = matches!(entry.content, Content::Page(_)) && entry.exchange.path() == path;
        leads_there && matches!(entry.role, Role::Write | Role::SignIn)
            || is_page && entry.role == Role::Read && !entry.has_login_form()
    };
    (!entries.iter().any(is_other_use)).then(|| path.to_string())
}

impl Recording {
    /// Returns the accounts with which a trial may log in, in the order in which it tries them.
    pub fn list_accounts(&self) -> Vec<Account> {
        let may_sign_up = self.login.steps.iter().any(|step| {
            let entry = &self.entries[step.entry];
            entry.role == Role::SignUp
                || entry.role == Role::SignIn && !mentions(&entry.label(), SESSION_WORDS)
        });
        [Account::Recorded].into_iter().chain(may_sign_up.then_some(Account::New)).collect()
    }

    pub(super) fn list_identities(&self, account: Account) -> &[String] {
        if account == Account::New { &self.login.identities } else { &[] }
    }

    /// Returns `config` with the recorded session and its steps. `overrides` are the scenario's
    /// `config.operations`.
    pub fn configure(&self, config: &Config, overrides: &Value, account: Account) -> Config {
        let (Login { steps, headers, secrets, page, .. }, mut config) =
            (&self.login, config.clone());
        let mut session = config.session.take().unwrap_or_default();
        if session.steps().next().is_none() && session.headers.is_empty() {
            session.shared = true;
        }
        session.headers.extend(headers.clone());
        session.login_page = session.login_page.or(page.clone());
        session.secrets = secrets.clone().into_iter().chain(session.secrets).collect();
        // Without a separate sign-up, the sign-in itself creates the account.
        let is_all_setup = account == Account::New && steps.iter().all(|step| !step.is_setup);
        for step in steps.iter().filter(|step| account == Account::New || !step.is_setup) {
            let name_of = |binding: &Binding| match binding.origins.first() {
                Some(Origin::Session(name)) => Some(name.clone()),
                _ => None,
            };
            let template = Template {
                entry: &self.entries[step.entry],
                bindings: &step.bindings,
                placeholders: &Vec::from_iter(step.bindings.iter().map(name_of)),
                identities: self.list_identities(account),
                edit: None,
            };
            let mut declaration = template.write(&config);
            declaration.capture.clone_from(&step.capture);
            let declaration = apply_overrides(declaration, &overrides[&step.name]);
            config.operations.insert(step.name.clone(), declaration);
            let list =
                if step.is_setup || is_all_setup { &mut session.setup } else { &mut session.login };
            list.push(step.name.clone());
        }
        Config { session: Some(session), ..config }
    }
}
