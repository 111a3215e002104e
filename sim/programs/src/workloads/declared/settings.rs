//! Validates and completes the settings of a scenario with `config.operations`.

use super::attempts::MAX_ATTEMPTS;
use super::call::{Arg, Call, model_args, model_name};
use super::codec::Codec;
use super::flow_settings::{self, is_session_value, is_settable_header};
use super::generator::{TEXT_PLACEHOLDERS, model_operations};
use super::variation::MIN_CLIENTS;
use crate::base::{InvalidSetting, invalid};
use crate::client;
use crate::config::{Argument, Client, Config, Declaration, is_name};
use crate::workloads::model::{Operation, WorkloadModel};
use crate::workloads::settings::add_read_only_phases;
use serde::Deserialize;
use squall::engine::plan::Plan;
use squall::engine::scenario::tables::{Consistency, Isolation, TimeLimit};
use squall::engine::scenario::{Document, Scenario, ScenarioError};
use squall::prelude::Generate;
use std::mem::discriminant;

/// Sets `cluster.clients` to `MIN_CLIENTS` if a scenario with declared operations omits it.
pub(crate) fn with_default_clients(document: &Document) -> Result<Document, ScenarioError> {
    let mut document = document.clone();
    if !document.has_key(&["config", "operations"]) {
        return Ok(document);
    }
    if Config::of_document(&document)?.operations.values().all(|it| it.skip) {
        let message = "`config.operations` is empty; declare an operation".to_string();
        return Err(document.error_at(&["config", "operations"], message));
    }
    if document.has_key(&["cluster"]) && !document.has_key(&["cluster", "clients"]) {
        document.set(&format!("cluster.clients={MIN_CLIENTS}"))?;
    }
    Ok(document)
}

/// Replaces the paths in `config.protos` with their descriptors, so that a plan has those.
pub(crate) fn with_inline_protos(mut document: Document) -> Result<Document, ScenarioError> {
    let config = Config::of_document(&document)?;
    let directory = std::path::Path::new(document.name()).parent().unwrap_or("".as_ref());
    if !config.proto_entries(directory).is_empty() {
        let codec = Codec::new(&config, directory)
            .map_err(|it| document.error_at(&["config", "protos"], it))?;
        document.set(&format!("config.protos=['{}']", codec.protos.to_inline()))?;
    }
    Ok(document)
}

pub(crate) fn apply_defaults(document: &Document, scenario: &mut Scenario, config: &Config) {
    let operations = &config.operations;
    if operations.is_empty() {
        return;
    }
    if scenario.workload.mix.is_empty() {
        scenario.workload.mix = operations
            .keys()
            .filter(|it| !config.is_session_step(it))
            .map(|name| (name.clone(), 1))
            .collect();
    }
    if operations.values().any(|it| it.idempotent)
        && !document.has_key(&["workload", "retry", "attempts"])
    {
        scenario.workload.retry.attempts = MAX_ATTEMPTS;
    }
    if operations.values().all(|it| it.model.is_none()) {
        scenario.checks.consistency = Some(Consistency::None);
    }
    if operations.values().any(|it| it.read_back.is_some()) {
        scenario.checks.final_reads.get_or_insert(TimeLimit::On);
    }
    if scenario.checks.consistency == Some(Consistency::Convergent) {
        let reads =
            operations.iter().filter(|(_, it)| example(it, config).is_some_and(|it| !it.writes()));
        add_read_only_phases(scenario, &reads.map(|(name, _)| (name.clone(), 1)).collect());
    }
}

/// Returns an example of the operation that `declaration.model` names.
fn example(declaration: &Declaration, config: &Config) -> Option<Operation> {
    let name = declaration.model.as_ref()?;
    model_operations(config.workload).into_iter().find(|it| model_name(it) == *name)
}

pub(crate) fn validate(scenario: &Scenario, config: &Config) -> Result<(), InvalidSetting> {
    let (operations, checks) = (&config.operations, &scenario.checks);
    if operations.is_empty() && !config.protos.is_empty() {
        return invalid(
            &["config", "protos"],
            "`protos` needs operations; to derive them, use `api`",
        );
    }
    flow_settings::validate(scenario, config)?;
    if operations.is_empty() {
        if config.final_checks.iter().any(|check| check.history) {
            return invalid(&["config", "final_checks"], "`history` needs `config.operations`");
        }
        return Ok(());
    }
    if scenario.cluster.clients == 0 {
        return invalid(
            &["cluster", "clients"],
            "`config.operations` needs `cluster.clients` of 1 or more",
        );
    }
    for (name, declaration) in operations {
        let model = example(declaration, config);
        let mut args: Vec<String> = declaration.args.keys().cloned().collect();
        args.extend(model.iter().flat_map(model_args).map(|(name, _)| name));
        Validator { name, declaration, model, args, scenario, config }.validate()?;
    }
    let examples: Vec<Operation> =
        operations.values().filter_map(|it| example(it, config)).collect();
    if examples.is_empty() && config.workload.is_some() {
        return invalid(&["config", "workload"], "`workload` needs an operation with `model`");
    }
    if examples.is_empty() && checks.consistency.is_some_and(|it| it != Consistency::None) {
        return invalid(
            &["checks", "consistency"],
            "`consistency` needs an operation with `model`",
        );
    }
    if checks.consistency == Some(Consistency::Convergent) && examples.iter().all(Operation::writes)
    {
        return invalid(&["checks", "consistency"], "`convergent` needs an operation that reads");
    }
    if config.workload.is_none() && matches!(checks.isolation, Some(Isolation::At(_))) {
        return invalid(&["checks", "isolation"], "`isolation` needs a workload of transactions");
    }
    if scenario.workload.retry.attempts > 1 && !operations.values().any(|it| it.idempotent) {
        return invalid(&["workload", "retry"], "`retry` needs an operation that is `idempotent`");
    }
    Ok(())
}

/// Validates the declarations of a stored plan, and the operations that it lists.
pub(crate) fn validate_plan(plan: &Plan, config: &Config) -> Result<(), InvalidSetting> {
    validate(&plan.as_scenario(), config)?;
    if config.operations.is_empty() {
        return Ok(());
    }
    for planned in plan.operations.iter().flatten().flatten() {
        let operation = Operation::deserialize(&planned.operation).ok();
        if !operation.as_ref().and_then(Operation::call).is_some_and(|it| is_declared(it, config)) {
            let message = format!("{} does not match `config.operations`", planned.operation);
            return invalid(&["operations"], message);
        }
    }
    Ok(())
}

fn is_declared(call: &Call, config: &Config) -> bool {
    let Some(declaration) = config.operations.get(&call.name) else { return false };
    let kind = |operation: &Operation| (discriminant(operation), model_name(operation));
    let fits = |(arg, argument): (&Arg, &Argument)| match arg {
        Arg::Size(size) => argument.bounds().is_some_and(|(_, high)| i64::from(*size) <= high),
        Arg::Value(_) | Arg::Result { .. } => true,
    };
    call.model.as_ref().map(kind) == example(declaration, config).as_ref().map(kind)
        && call.server.as_deref() == declaration.destination().map(|it| it.0)
        && call.args.keys().eq(declaration.args.keys())
        && call.args.values().zip(declaration.args.values()).all(fits)
}

/// Validates one declaration.
struct Validator<'a> {
    name: &'a str,
    declaration: &'a Declaration,
    model: Option<Operation>,
    /// The names of the arguments, including those of the model.
    args: Vec<String>,
    scenario: &'a Scenario,
    config: &'a Config,
}

impl Validator<'_> {
    fn error(&self, keys: &[&str], message: impl Into<String>) -> Result<(), InvalidSetting> {
        invalid(&[&["config", "operations", self.name], keys].concat(), message)
    }

    fn validate(&self) -> Result<(), InvalidSetting> {
        let Declaration { http, headers, body, result, succeeds, fails, absent, .. } =
            self.declaration;
        let mut names = self.args.iter().map(String::as_str).chain([self.name]);
        if let Some(name) = names.find(|name| !is_name(name)) {
            return self.error(
                &[],
                format!("`{name}` must be a letter and then letters, digits, `-` or `_`"),
            );
        }
        self.validate_model()?;
        self.validate_arguments()?;
        self.validate_read_back()?;
        let client = self.config.client;
        if client != Client::Redis && !self.declaration.command.is_empty() {
            return self.error(&["command"], "`command` needs `config.client = \"redis\"`");
        }
        if client == Client::Http || client == Client::Etcd && self.declaration.has_request() {
            self.validate_request()?;
            return self.validate_response();
        }
        let keys = [
            ("http", http.is_some()),
            ("grpc", self.declaration.grpc.is_some()),
            ("server", self.declaration.server.is_some()),
            ("headers", !headers.is_empty()),
            ("body", body.is_some()),
            ("result", result.is_some()),
            ("succeeds", !succeeds.is_empty()),
            ("fails", !fails.is_empty()),
            ("absent", !absent.is_empty()),
        ];
        if let Some((key, _)) = keys.iter().find(|(_, is_set)| *is_set) {
            let needed = if client == Client::Etcd { "http" } else { "config.client = \"http\"" };
            return self.error(&[key], format!("`{key}` needs `{needed}`"));
        }
        if self.declaration.has_request() {
            return self.validate_placeholders("command", "`command`");
        }
        self.validate_built_in()
    }

    /// Validates an operation without `http` or `command`, which uses the client's default request.
    fn validate_built_in(&self) -> Result<(), InvalidSetting> {
        let Some(client) = client::for_kind(self.config.client) else { return Ok(()) };
        let Declaration { model, args, idempotent, .. } = self.declaration;
        let request = if self.config.client == Client::Redis { "command" } else { "http" };
        let (name, models) = (self.name, client.operations());
        if self.config.workload.is_some() {
            return self.error(&[], format!("with `config.workload`, `{name}` needs `{request}`"));
        }
        if !model.as_deref().is_some_and(|model| models.contains(&model)) {
            let models = models.join(", ");
            return self
                .error(&[], format!("`{name}` needs `{request}`, or a `model` of {models}"));
        }
        if *idempotent || !args.is_empty() {
            let key = if *idempotent { "idempotent" } else { "args" };
            return self.error(&[key], format!("`{key}` needs `{request}`"));
        }
        Ok(())
    }

    fn validate_model(&self) -> Result<(), InvalidSetting> {
        let Some(name) = &self.declaration.model else { return Ok(()) };
        let Some(model) = &self.model else {
            let mut names: Vec<String> =
                model_operations(self.config.workload).iter().map(model_name).collect();
            names.dedup();
            let message = format!("the workload has no `{name}`; use one of {}", names.join(", "));
            return self.error(&["model"], message);
        };
        for read in WorkloadModel::final_reads(model).iter().map(model_name) {
            if !self.config.operations.values().any(|it| it.model.as_ref() == Some(&read)) {
                let message = format!("`{name}` needs another operation with `model = \"{read}\"`");
                return self.error(&["model"], message);
            }
        }
        Ok(())
    }

    fn validate_arguments(&self) -> Result<(), InvalidSetting> {
        let reserved: &[&str] =
            if self.config.client == Client::Lines { &["id", "op"] } else { &["brace"] };
        for (name, argument) in &self.declaration.args {
            let is_known = |(source, _): (&str, &str)| {
                source != self.name && self.config.operations.contains_key(source)
            };
            let problem = match argument {
                _ if reserved.contains(&name.as_str()) => "is a reserved name",
                _ if self.args.iter().filter(|it| *it == name).count() > 1 => {
                    "is already an argument of the model"
                }
                Argument::Key if self.model.as_ref().is_some_and(|it| !it.writes()) => {
                    "would select one of several objects, which the model takes for one; \
                     use a fixed name"
                }
                Argument::Range(_) if argument.bounds().is_none() => {
                    "needs a range such as `1..100`"
                }
                Argument::Size(_) if argument.bounds().is_none() => {
                    "needs a size such as `0B..64kB`, of at most 16MB"
                }
                Argument::Choice(values) if values.is_empty() => "needs at least one choice",
                Argument::Text(text)
                    if flow_settings::find_unknown(text, &|it| TEXT_PLACEHOLDERS.contains(&it))
                        .is_some() =>
                {
                    "can only have `{number}`, `{letters}` and `{uuid}`"
                }
                Argument::Result(_) if !argument.source().is_some_and(is_known) => {
                    "needs the name of another operation"
                }
                _ => continue,
            };
            return self.error(&["args", name], format!("`{name}` {problem}"));
        }
        Ok(())
    }

    fn validate_read_back(&self) -> Result<(), InvalidSetting> {
        let Some(name) = &self.declaration.read_back else { return Ok(()) };
        let is_linked = |reader: &Declaration| {
            reader.sources().any(|source| source == self.name)
                || self.args.iter().any(|name| reader.args.contains_key(name))
        };
        let problem = match self.config.operations.get(name) {
            None => "is not an operation",
            Some(it) if it.model.is_some() || it.read_back.is_some() => {
                "must have neither `model` nor `read_back`"
            }
            Some(it) if !is_linked(it) => "needs this operation's result or one of its arguments",
            Some(_) if self.declaration.awaits_read_back(self.config.session.is_some()) => {
                return Ok(());
            }
            Some(it) if !it.line().is_empty() && it.absent.is_empty() && it.result.is_none() => {
                "needs `absent` or `result`, to tell that something is missing"
            }
            Some(_) if self.scenario.checks.final_reads == Some(TimeLimit::Off) => {
                "is a final read, but `checks.final_reads` is false"
            }
            Some(_) if self.scenario.scenario.calm >= self.scenario.scenario.duration => {
                "reads what was written before the calm, but the whole run is calm"
            }
            Some(_) => return Ok(()),
        };
        self.error(&["read_back"], format!("`read_back`: `{name}` {problem}"))
    }

    fn validate_request(&self) -> Result<(), InvalidSetting> {
        let default = if self.declaration.grpc.is_some() { "POST /" } else { "" };
        let line = self.declaration.http.as_deref().unwrap_or(default);
        let (method, path) = line.split_once(' ').unwrap_or_default();
        let is_method = !method.is_empty() && method.bytes().all(|it| it.is_ascii_uppercase());
        if !is_method || !path.starts_with('/') || !path.bytes().all(|it| it.is_ascii_graphic()) {
            return self
                .error(&["http"], "`http` must be a method and a path, such as `GET /items`");
        }
        if matches!(method, "HEAD" | "CONNECT") {
            return self.error(&["http"], format!("the method {method} is not supported"));
        }
        for name in self.declaration.headers.keys() {
            if !is_settable_header(name) {
                return self.error(&["headers", name], format!("cannot set the header `{name}`"));
            }
        }
        let target = self.config.target_kind().and_then(|kind| self.config.programs.get(kind));
        let ready = target.and_then(|program| program.ready.as_ref()?.port);
        let published = target.iter().flat_map(|program| &program.ports).map(|port| port.get());
        let ports: Vec<u16> = ready.into_iter().chain(published).collect();
        if (self.config.client, self.config.port) == (Client::Http, None)
            && self.declaration.server.is_none()
            && let Some(port) = ports.first()
            && !ports.contains(&80)
        {
            let message = format!("requests go to port 80, not to {port}; set `config.port`");
            return self.error(&["http"], message);
        }
        self.validate_placeholders("http", "`http`, `headers` or `body`")
    }

    fn validate_placeholders(&self, request: &str, places: &str) -> Result<(), InvalidSetting> {
        for (key, name) in self.declaration.placeholders() {
            if !self.args.contains(&name) && !is_session_value(&name, self.config) {
                let message = format!("`{{{name}}}` is not an argument; add it to `args`");
                return self.error(&[key], message);
            }
        }
        for name in self.args.iter().filter(|name| !self.declaration.sends(name)) {
            let is_constant = matches!(self.model, Some(Operation::Counter(_)))
                || name == "offset"
                || name == "key" && self.scenario.workload.keys == 1;
            if !is_constant || self.declaration.args.contains_key(name) {
                return self.error(&[request], format!("`{{{name}}}` must occur in {places}"));
            }
        }
        Ok(())
    }

    fn validate_response(&self) -> Result<(), InvalidSetting> {
        let Declaration { result, succeeds, fails, absent, .. } = self.declaration;
        if result.as_ref().is_some_and(|it| !it.is_empty() && !it.starts_with('/')) {
            return self.error(&["result"], "`result` must be a JSON pointer, such as `/total`");
        }
        let is_observed =
            result.is_some() || self.model.is_some() || !self.config.final_checks.is_empty();
        if self.declaration.idempotent && !is_observed {
            let message = "`idempotent` needs `result`, `model` or a final check, to notice a \
                           second effect";
            return self.error(&["idempotent"], message);
        }
        for (key, statuses) in [("succeeds", succeeds), ("fails", fails), ("absent", absent)] {
            if let Some(status) = statuses.iter().find(|status| !(200..600).contains(*status)) {
                return self.error(&[key], format!("{status} is not a status from 200 to 599"));
            }
        }
        if let Some(status) = absent.iter().find(|status| fails.contains(status)) {
            return self.error(&["absent"], format!("{status} is in both `absent` and `fails`"));
        }
        if let Some(status) = succeeds.iter().find(|it| fails.contains(it) || absent.contains(it)) {
            return self.error(&["succeeds"], format!("{status} is also in `fails` or `absent`"));
        }
        if !absent.is_empty() && self.model.as_ref().is_some_and(Operation::writes) {
            return self.error(&["absent"], "`absent` applies only to reads; use `fails`");
        }
        Ok(())
    }
}
