//! [`Services`] in memory, for tests of the trial.

use super::{Account, ApiTrial, CallCounts, Dependency, Recording, Services, Stop};
use crate::data::{Call, Class, NO_SESSION, Reply};
use crate::run::system::Client;
use serde::Deserialize;
use serde_json::{Value, json};
use squall_config::api::Exchange;
use squall_config::programs::{
    Argument, Config, Declarations, SuccessMark, expand, find_item, plain_text,
};
use squall_engine::ids::Time;
use squall_engine::units::Span;
use std::cell::Cell;
use std::collections::VecDeque;
use std::ops::ControlFlow;

pub(super) struct Request<'a> {
    /// The method and the segments of the path, or a gRPC service and its method.
    pub(super) route: &'a [&'a str],
    pub(super) query: &'a str,
    pub(super) body: Value,
    pub(super) if_match: Option<String>,
    pub(super) has_session: bool,
}

/// Returns the status and the body of a response. The state is an empty object after each boot.
/// A handler sets its key `calls` to the number of calls that the request makes to a database, and
/// `exit_after` to the milliseconds after which the program exits. A request takes `duration` ms.
pub(super) type Handler = fn(&mut Value, &Request<'_>) -> (u16, Value);

struct Mock<'a> {
    config: &'a Config,
    description: &'a str,
    handler: Handler,
    success: SuccessMark,
    state: Value,
    now: Time,
    draws: Cell<u64>,
    login_steps: VecDeque<Call>,
    reply: Reply,
    requests: usize,
    calls: CallCounts,
    exit: Option<Time>,
}

impl Mock<'_> {
    fn add_calls(&mut self, client: &str, server: &str, count: usize) {
        let dependency = Dependency { client: client.into(), server: server.into() };
        *self.calls.entry(dependency).or_default() += count;
    }

    fn take_number(&mut self, key: &str) -> Option<u64> {
        self.state.as_object_mut()?.remove(key)?.as_u64()
    }
}

impl Client for Mock<'_> {
    fn now(&self) -> Time {
        self.now
    }

    fn step(&mut self, until: Time) -> bool {
        self.now = until;
        false
    }

    fn draw(&self, argument: &Argument, _: u64) -> Value {
        self.draws.update(|count| count + 1);
        let number = 1_000 + self.draws.get();
        let letters =
            String::from_iter(number.to_string().bytes().map(|digit| char::from(digit + 49)));
        match argument {
            Argument::Text(pattern) => expand(pattern, &mut |_| letters.clone()).into(),
            Argument::Choice(values) => values[0].clone(),
            _ => number.into(),
        }
    }

    fn send(&mut self, call: &Call) {
        let declaration = call.declaration(self.config);
        // The session has captured the id 1.
        let value_of = |name: &str| call.args.get(name).map_or("1".to_string(), plain_text);
        let fill = |template: &str| expand(template, &mut |name| value_of(name));
        let line = fill(declaration.line());
        let (target, query) = line.split_once('?').unwrap_or((&line, ""));
        let route = Vec::from_iter(target.split('/').map(str::trim));
        let request = Request {
            route: &route,
            query,
            body: fill(declaration.body.as_deref().unwrap_or("null")).parse().unwrap_or_default(),
            if_match: declaration.headers.get("If-Match").map(|template| fill(template)),
            has_session: call.session != NO_SESSION,
        };
        let (status, mut body) = match route[..] {
            ["GET", "description"] => (200, self.description.into()),
            _ => (self.handler)(&mut self.state, &request),
        };
        if let Some(delay) = self.take_number("exit_after") {
            self.exit.get_or_insert(self.now + Span::millis(delay));
        }
        let duration = self.take_number("duration").unwrap_or(0);
        self.now = self.now + Span::millis(duration);
        if let Some(count) = self.take_number("calls") {
            self.add_calls("web", "db:5432", count as usize);
        }
        if declaration.server.as_deref() == Some("www:80") {
            self.add_calls("www", "web:80", 1);
        }
        let etag = body.as_object_mut().and_then(|members| members.remove("ETag"));
        if let Some((list, key)) = declaration.lookup() {
            let row = body.pointer(list).and_then(|list| find_item(list, &value_of(key)));
            body = row.cloned().unwrap_or_default();
        }
        let is_error = status == 200 && self.success.find_error(&body).is_some();
        let status = if is_error { super::STATUS_OF_ERROR_IN_BODY } else { status };
        let class = match status {
            200..300 => Class::Succeeded,
            300..500 => Class::Rejected,
            _ => Class::Unknown,
        };
        if call.is_login_step && class == Class::Succeeded {
            self.login_steps.pop_front();
        }
        self.requests += 1;
        let (summary, args) = (format!("{status} {body}"), call.args.clone());
        let etag = etag.as_ref().map(plain_text);
        self.reply = Reply { class, status, body, summary, args, etag, ..Reply::default() };
    }

    fn is_busy(&self, _: u32) -> bool {
        false
    }

    fn reply(&self, _: u32) -> Reply {
        self.reply.clone()
    }

    fn next_login_step(&self, _: u32) -> Option<Call> {
        self.login_steps.front().cloned()
    }

    fn log_out(&mut self, _: u32) {}
}

impl Services for Mock<'_> {
    fn servers(&mut self) -> Vec<String> {
        self.config.programs.keys().map(|kind| format!("{kind}:80")).collect()
    }

    fn take_calls(&mut self) -> CallCounts {
        std::mem::take(&mut self.calls)
    }

    fn has_method(&mut self, _: &str, _: &str) -> bool {
        true
    }

    fn begin_account(&mut self) {}

    fn set_login_steps(&mut self, steps: Vec<Call>) {
        self.login_steps = steps.into();
    }

    fn last_call_before_crash(&self) -> Option<&Call> {
        None
    }

    fn failure(&self) -> Option<String> {
        self.exit.is_some_and(|exit| exit <= self.now).then(|| "web exits".to_string())
    }
}

/// The result of a trial.
pub(super) struct Tried {
    /// The operations that are not skipped.
    pub(super) operations: Declarations,
    pub(super) session: Value,
    pub(super) success: Value,
    pub(super) report: String,
    pub(super) requests: usize,
}

/// A service, and how it is tried.
pub(super) struct Setting<'a> {
    /// The `paths` of its description, as YAML.
    pub(super) paths: &'a str,
    pub(super) recording: Vec<Exchange>,
    pub(super) handler: Handler,
    /// Further keys of `config`. A program `www` forwards its requests to `web`.
    pub(super) config: Value,
    /// Whether the trial is stopped, stored and resumed after each task.
    pub(super) is_interrupted: bool,
    pub(super) skips_guesses: bool,
}

impl<'a> Setting<'a> {
    pub(super) fn new(paths: &'a str, handler: Handler) -> Setting<'a> {
        Setting {
            paths,
            recording: Vec::new(),
            handler,
            config: json!({}),
            is_interrupted: false,
            skips_guesses: false,
        }
    }

    pub(super) fn run(mut self) -> Tried {
        if self.config["api"].is_null() {
            self.config["api"] = json!(["http://web:80/description"]);
        }
        let directory = concat!(env!("CARGO_MANIFEST_DIR"), "/src/derive").as_ref();
        self.config["programs"]["web"] = json!({ "command": ["web"] });
        let (mut config, overrides) =
            (Config::deserialize(&self.config).unwrap(), &self.config["operations"]);
        let recording = (!self.recording.is_empty())
            .then(|| Recording::new(vec![self.recording], &config).unwrap());
        if let Some(recording) = &recording {
            config = recording.configure(&config, overrides, Account::Recorded);
        }
        let description = format!("openapi: 3.0.0\npaths:\n{}", self.paths);
        let (mut progress, mut requests) = (json!(super::Progress::default()), 0);
        loop {
            let mut trial = ApiTrial::new(&config, overrides, directory);
            recording.iter().for_each(|recording| trial.replay(recording, Account::Recorded));
            trial.resume(Deserialize::deserialize(&progress).unwrap());
            if self.skips_guesses {
                trial.skip_guesses();
            }
            let mut mock = Mock {
                config: &config,
                description: &description,
                handler: self.handler,
                success: trial.success_mark().cloned().unwrap_or_default(),
                state: json!({}),
                now: Time::ZERO,
                draws: Cell::new(0),
                login_steps: VecDeque::new(),
                reply: Reply::default(),
                requests: 0,
                exit: None,
                calls: CallCounts::new(),
            };
            let flow = if self.is_interrupted {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            };
            let result = trial.run(&mut mock, &mut |_, _| flow);
            requests += mock.requests;
            match result {
                Err(Stop::Error(problem) | Stop::Login(problem)) => panic!("{problem}"),
                Err(Stop::Reboot | Stop::Cancelled) => progress = json!(trial.progress()),
                Ok(()) => {
                    let derivation = trial.to_derivation();
                    let mut operations =
                        Declarations::deserialize(&derivation.config["operations"]).unwrap();
                    operations.retain(|_, operation| !operation.skip);
                    let session = derivation.config["session"].clone();
                    return Tried {
                        operations,
                        session,
                        success: derivation.config["success"].clone(),
                        report: derivation.report.join("\n"),
                        requests,
                    };
                }
            }
        }
    }
}
