//! Tells the user what a recording lacks, and what to do about it.

use super::login::Login;
use super::origins::Origin;
use super::request::Place;
use super::words::{has_digit, is_id_key};
use super::{Content, Entry, Operation, Recording, Role};
use crate::derive::failures::join_names;
use crate::derive::trial::ApiTrial;
use squall_config::programs::Config;
use std::collections::{BTreeMap, BTreeSet};

/// Why a recorded request is no operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reason {
    Stream,
    FailedWrite,
    FailedRead,
    Aborted,
    Redirect,
    Login,
    Logout,
    Variant,
}

impl Reason {
    fn describe(self) -> &'static str {
        match self {
            Reason::Stream => "event streams, WebSockets and what depends on them",
            Reason::FailedWrite => "writes that failed in the recording",
            Reason::FailedRead => "reads that failed in the recording",
            Reason::Aborted => "writes without a recorded response",
            Reason::Redirect => "redirected requests",
            Reason::Login => "requests that the session's login replaces",
            Reason::Logout => "the logout",
            Reason::Variant => "further requests with other fields",
        }
    }
}

/// What the analysis of a recording has left out.
#[derive(Default)]
pub(super) struct Omissions {
    /// The number of requests to other hosts. Not even their names are kept.
    pub(super) other_hosts: usize,
    /// The number of requests for static files, preflights and aborted reads.
    pub(super) irrelevant: usize,
    /// The number of requests beyond the limit on operations.
    pub(super) excess: usize,
    /// The labels of the requests that are neither an operation nor a step of the login.
    unused: BTreeMap<Reason, BTreeSet<String>>,
    /// The label of the sign-in, if the recording lacks the body of its response.
    empty_sign_in: Option<String>,
    /// The fields and headers with a token that no response has given.
    pub(super) tokens: BTreeSet<String>,
}

fn join(names: &BTreeSet<String>) -> String {
    join_names(&Vec::from_iter(names.iter().map(String::as_str)))
}

impl Omissions {
    pub(super) fn add(&mut self, reason: Reason, entry: &Entry) {
        self.unused.entry(reason).or_default().insert(entry.label());
    }

    /// Adds the requests whose route has neither an operation nor a step of the login.
    pub(super) fn add_unused(&mut self, entries: &[Entry], login: &Login) {
        let steps = login.steps.iter().map(|step| &entries[step.entry]);
        let operations = entries.iter().filter(|entry| entry.is_operation());
        let used = BTreeSet::from_iter(operations.chain(steps.clone()).map(Entry::label));
        for entry in entries {
            let reason = match entry.role {
                Role::Ignored(reason) => reason,
                Role::SignIn | Role::SignUp => Reason::Login,
                Role::Read | Role::Write => continue,
            };
            if matches!(reason, Reason::Stream | Reason::Logout) || !used.contains(&entry.label()) {
                self.add(reason, entry);
            }
        }
        for step in steps.filter(|step| step.role == Role::SignIn) {
            if step.exchange.content.is_empty() && matches!(step.exchange.status, 200 | 201) {
                self.empty_sign_in = Some(step.label());
            }
        }
    }

    fn describe(&self) -> Vec<String> {
        let Omissions { other_hosts, irrelevant, excess, unused, empty_sign_in, tokens } = self;
        let mut lines = Vec::new();
        if *other_hosts > 0 {
            lines.push(format!("left out: the requests to other hosts ({other_hosts})"));
        }
        if *irrelevant > 0 {
            lines.push(format!(
                "left out: static files, aborted reads, HEAD and OPTIONS ({irrelevant})"
            ));
        }
        if *excess > 0 {
            lines.push(format!(
                "left out: {excess} requests, because there are too many operations"
            ));
        }
        for (reason, labels) in unused {
            lines.push(format!("left out: {}: {}", reason.describe(), join(labels)));
        }
        if let Some(sign_in) = empty_sign_in
            && !tokens.is_empty()
        {
            lines.push(format!(
                "not reused: the recorded {}. The recording lacks the body of the response to \
                 `{sign_in}`; record it with a proxy, or declare `config.session`",
                join(tokens)
            ));
        } else if !tokens.is_empty() {
            lines.push(format!(
                "not reused: the recorded {}. Begin the recording before you sign in, or declare \
                 `config.session`",
                join(tokens)
            ));
        }
        lines
    }

    pub(super) fn explain_emptiness(&self) -> String {
        let start =
            "no recorded request can be an operation; static files and the login do not count";
        [vec![start.to_string()], self.describe()].concat().join("; ")
    }
}

impl Recording {
    /// Returns true if no request has a cookie or a credential, although the user has signed in.
    fn is_sanitized(&self) -> bool {
        let has_credential = |name: &str| super::words::contains_any(name, "cookie auth token");
        let mut headers = self.entries.iter().flat_map(|entry| entry.exchange.headers.iter());
        self.entries.iter().any(|entry| entry.role == Role::SignIn)
            && !headers.any(|(name, _)| has_credential(name) && !name.starts_with(':'))
    }

    fn lacks_responses(&self) -> bool {
        self.entries
            .iter()
            .all(|own| matches!(own.content, Content::Other) && own.exchange.content.is_empty())
    }

    /// Returns true if a request has an id that nothing in the recording has created.
    fn needs_existing_data(&self, operation: &Operation) -> bool {
        let fields = &self.first_entry(operation).request.fields;
        fields.iter().enumerate().any(|(index, field)| {
            let mut bindings = operation.bindings.iter().filter(|own| own.field == index);
            let is_constant = bindings.all(|own| own.origins.first() == Some(&Origin::Recorded));
            let is_version = field.text.starts_with('v') && field.text.len() < 4;
            let is_id = field.place == Place::Path || is_id_key(&field.name);
            is_constant && is_id && has_digit(&field.text) && !is_version
        })
    }

    /// Returns the failed requests of scripts. Later ones may lack the ids of their responses.
    fn list_script_failures(&self, config: &Config) -> BTreeSet<String> {
        let failed = self.entries.iter().filter(|entry| {
            entry.is_scripted(config) && entry.is_operation() && entry.exchange.status >= 400
        });
        failed.map(|entry| format!("{} ({})", entry.label(), entry.exchange.status)).collect()
    }

    /// Explains a login that has failed with every account.
    pub fn explain_failed_login(&self, problem: &str) -> String {
        let mut secrets = self.login.secrets.keys().take(1);
        let other = secrets
            .next()
            .map(|name| format!(" For another password, set `config.session.secrets.{name}`."));
        format!(
            "the recorded login does not work: {problem}. Each run starts with a fresh project. \
             Create the recording's account in it with a `setup` or `init` command.{}",
            other.unwrap_or_default()
        )
    }
}

impl ApiTrial<'_> {
    /// Returns the lines of the report that are about recordings.
    pub(in crate::derive) fn describe_recording(&self) -> Vec<String> {
        let Some(replayed) = &self.replayed else { return Vec::new() };
        let (recording, mut lines) = (replayed.recording, Vec::new());
        let steps = self.config.session.iter().flat_map(|session| session.steps());
        let steps =
            Vec::from_iter(steps.filter(|name| replayed.has_step(name)).map(String::as_str));
        if !steps.is_empty() {
            lines.push(format!("the recorded login: {}", steps.join(", ")));
        }
        if !recording.login.secrets.is_empty() {
            lines.push("repros have the recorded passwords; reports and exports hide them".into());
        }
        if !self.progress.fallbacks.is_empty() {
            let names = join(&self.progress.fallbacks);
            lines.push(format!("failed as recorded, and tried as described: {names}"));
        }
        let failures = recording.list_script_failures(self.config);
        if !failures.is_empty() {
            lines.push(format!("failed while the script ran: {}", join(&failures)));
        }
        lines.extend(recording.omissions.describe());
        let unserved =
            recording.operations.iter().zip(&replayed.names).filter(|(operation, name)| {
                name.is_none() && recording.first_entry(operation).request.problem.is_none()
            });
        let unserved = BTreeSet::from_iter(unserved.map(|(operation, _)| operation.name.clone()));
        if !unserved.is_empty() {
            let names = join(&unserved);
            lines.push(format!("left out: the operations on ports that no service fits: {names}"));
        }
        let failures =
            self.progress.omitted.iter().filter(|(_, own)| own.status > 0 && !own.has_succeeded);
        let (denied, rejected): (Vec<_>, Vec<_>) = failures.partition(|(_, own)| own.status == 401);
        let is_denied = !denied.is_empty() || rejected.iter().any(|(_, own)| own.status == 403);
        let has_file = recording.entries.iter().any(|entry| !entry.is_simulated(self.config));
        if has_file && is_denied && recording.is_sanitized() {
            lines.push(
                "the recording has no cookies and no `Authorization`. In Chrome, allow and choose \
                 \"Export HAR (with sensitive data)\""
                    .into(),
            );
        }
        if has_file && recording.lacks_responses() {
            lines.push(
                "the recording has no responses, so no id is linked. Save it with its contents; in \
                 Playwright, that is `content: \"embed\"`"
                    .into(),
            );
        }
        let lacking = rejected.iter().map(|(name, _)| name.as_str()).filter(|name| {
            replayed.find(name).is_some_and(|operation| recording.needs_existing_data(operation))
        });
        if let names @ [_, ..] = &Vec::from_iter(lacking)[..] {
            lines.push(format!(
                "may need data that a fresh project lacks: {}. Create it in the recording, or with \
                 an `init` command",
                join_names(names)
            ));
        }
        lines.iter().map(|line| format!("  {line}")).collect()
    }
}
