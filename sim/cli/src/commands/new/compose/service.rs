//! Reads one service of a Compose file, in the short and the long syntax of each key.

use super::health::{self, HealthCheck};
use super::source::{Location, Remarks};
use super::variables::Variables;
use super::volumes::{self, Mount};
use super::yaml::{Fields, Node, Value};
use crate::host::exit::CliError;
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// What is needed to read a service.
pub(super) struct Project<'a> {
    /// The directory of the Compose file.
    pub(super) dir: &'a Path,
    pub(super) variables: Variables<'a>,
    pub(super) remarks: Remarks,
}

/// The keys of a service that squall can translate.
#[derive(Debug)]
pub(super) struct Service {
    pub(super) name: String,
    pub(super) at: Location,
    pub(super) image: Option<String>,
    /// The build context, if the image is built from source.
    pub(super) build: Option<String>,
    pub(super) entrypoint: Option<Vec<String>>,
    pub(super) command: Vec<String>,
    pub(super) working_dir: Option<(Location, String)>,
    pub(super) environment: BTreeMap<String, String>,
    pub(super) mounts: Vec<Mount>,
    /// TCP ports inside the container.
    pub(super) ports: Vec<u16>,
    pub(super) health: Option<HealthCheck>,
    pub(super) dependencies: Vec<Dependency>,
    /// Other host names of the service.
    pub(super) aliases: Vec<String>,
    pub(super) replicas: u32,
    pub(super) restart: Option<&'static str>,
    pub(super) user: Option<String>,
    pub(super) stop_timeout: Option<Duration>,
}

/// An entry of `depends_on`.
#[derive(Debug)]
pub(super) struct Dependency {
    pub(super) name: String,
    pub(super) at: Location,
    pub(super) is_required: bool,
    /// The condition is `service_completed_successfully`.
    pub(super) must_complete: bool,
}

/// Reads a service. Returns `None` if Compose would not start it.
pub(super) fn read(
    name: &str,
    node: Node,
    project: &mut Project<'_>,
) -> Result<Option<Service>, CliError> {
    let at = node.at.clone();
    let mut fields = node.into_fields(name)?;
    let mut deploy = fields.take_fields("deploy")?;
    let replicas = read_replicas(&mut fields, &mut deploy)?;
    if replicas == 0 {
        project.remarks.skip(&at, format!("{name} (it has no replicas)"));
        return Ok(None);
    }
    if !is_in_active_profile(&mut fields, &at, project)? {
        project.remarks.skip(&at, format!("{name} (its profiles are not in COMPOSE_PROFILES)"));
        return Ok(None);
    }
    let environment = read_environment(&mut fields, project)?;
    let remarks = &mut project.remarks;
    let service = Service {
        name: name.to_string(),
        image: take_text(&mut fields, "image")?.map(|(_, image)| image),
        build: read_build(&mut fields, remarks)?,
        entrypoint: fields.take("entrypoint").map(read_words).transpose()?,
        command: fields.take("command").map(read_words).transpose()?.unwrap_or_default(),
        working_dir: take_text(&mut fields, "working_dir")?,
        environment,
        mounts: volumes::read(&mut fields, project.dir, remarks)?,
        ports: read_ports(&mut fields)?,
        health: health::read(fields.take_fields("healthcheck")?, remarks)?,
        dependencies: read_dependencies(&mut fields, remarks)?,
        aliases: read_aliases(&mut fields, remarks)?,
        replicas,
        restart: read_restart(&mut fields, &mut deploy, remarks)?,
        user: read_user(&mut fields, remarks)?,
        stop_timeout: fields
            .take("stop_grace_period")
            .as_ref()
            .map(health::duration)
            .transpose()?,
        at,
    };
    if let Some(extends) = fields.take("extends") {
        let fix = "resolve it with `docker compose config`, and translate the output";
        return Err(extends.at.error(format!("`extends` is not supported; {fix}")));
    }
    if service.image.is_none() && service.build.is_none() {
        return Err(service.at.error(format!("`{name}` has neither `image` nor `build`")));
    }
    deploy.finish(remarks);
    fields.finish(remarks);
    Ok(Some(service))
}

/// Removes a key whose value is a string. An empty one counts as absent.
fn take_text(fields: &mut Fields, key: &str) -> Result<Option<(Location, String)>, CliError> {
    let Some(node) = fields.take(key) else { return Ok(None) };
    let text = node.text()?.to_string();
    Ok((!text.is_empty()).then_some((node.at, text)))
}

fn read_replicas(fields: &mut Fields, deploy: &mut Fields) -> Result<u32, CliError> {
    match (fields.take("scale"), deploy.take("replicas")) {
        (Some(scale), Some(replicas)) if scale.count()? != replicas.count()? => {
            Err(scale.at.error("`scale` and `deploy.replicas` differ"))
        }
        (Some(node), _) | (_, Some(node)) => node.count(),
        (None, None) => Ok(1),
    }
}

fn is_in_active_profile(
    fields: &mut Fields,
    at: &Location,
    project: &mut Project<'_>,
) -> Result<bool, CliError> {
    let profiles = fields.take_list("profiles")?;
    for profile in &profiles {
        let profile = profile.text()?;
        let active = project.variables.get("COMPOSE_PROFILES", at, &mut project.remarks);
        if active.unwrap_or_default().split(',').any(|name| [profile, "*"].contains(&name.trim())) {
            return Ok(true);
        }
    }
    Ok(profiles.is_empty())
}

fn read_build(fields: &mut Fields, remarks: &mut Remarks) -> Result<Option<String>, CliError> {
    let Some(node) = fields.take("build") else { return Ok(None) };
    if let Value::Text(context) = node.value {
        return Ok(Some(context));
    }
    let mut build = node.into_fields(&fields.path_of("build"))?;
    let context = take_text(&mut build, "context")?;
    build.finish(remarks);
    Ok(Some(context.map_or_else(|| ".".to_string(), |(_, context)| context)))
}

/// Reads a command. Compose splits a string into words, but does not run a shell.
fn read_words(node: Node) -> Result<Vec<String>, CliError> {
    if let Value::Text(text) = &node.value {
        return shlex::split(text).ok_or_else(|| node.at.error("the command has an open quote"));
    }
    node.into_list()?.iter().map(|word| word.text().map(str::to_string)).collect()
}

fn read_environment(
    fields: &mut Fields,
    project: &mut Project<'_>,
) -> Result<BTreeMap<String, String>, CliError> {
    let mut environment = BTreeMap::new();
    for mut file in fields.take_list("env_file")? {
        let mut is_required = true;
        if let Value::Map(_) = file.value {
            let at = file.at.clone();
            let mut long = file.into_fields(&fields.path_of("env_file"))?;
            file = long.take("path").ok_or_else(|| at.error("`env_file` has no `path`"))?;
            is_required = long.take("required").map_or(Ok(true), |node| node.boolean())?;
            long.finish(&mut project.remarks);
        }
        let path = project.dir.join(file.text()?);
        if path.is_file() {
            environment.extend(project.variables.read_env_file(&path, &mut project.remarks)?);
        } else if is_required {
            return Err(file.at.error(format!("there is no file {}", path.display())));
        }
    }
    let entries = match fields.take("environment") {
        None => Vec::new(),
        Some(Node { value: Value::Map(entries), .. }) => entries,
        Some(Node { value: Value::List(items), .. }) => {
            items.iter().map(split_assignment).collect::<Result<_, _>>()?
        }
        Some(other) => return Err(other.expected("a mapping or a list of `NAME=value`")),
    };
    for (name, node) in entries {
        let value = match node.value {
            Value::Null => project.variables.get(&name, &node.at, &mut project.remarks),
            _ => Some(node.text()?.to_string()),
        };
        match value {
            Some(value) => environment.insert(name, value),
            None => {
                project.remarks.note(&node.at, format!("`{name}` is not set, so it is left out"));
                environment.remove(&name)
            }
        };
    }
    Ok(environment)
}

fn split_assignment(item: &Node) -> Result<(String, Node), CliError> {
    let text = item.text().map_err(|_| item.expected("`NAME=value`"))?;
    let (name, value) = match text.split_once('=') {
        Some((name, value)) => (name, Value::Text(value.to_string())),
        None => (text, Value::Null),
    };
    if name.is_empty() {
        return Err(item.expected("`NAME=value`"));
    }
    Ok((name.to_string(), Node { at: item.at.clone(), value }))
}

fn read_ports(fields: &mut Fields) -> Result<Vec<u16>, CliError> {
    let mut ports = Vec::new();
    for mut node in [fields.take_list("ports")?, fields.take_list("expose")?].concat() {
        let mut protocol = None;
        if let Value::Map(_) = node.value {
            let at = node.at.clone();
            let mut long = node.into_fields("ports")?;
            protocol = take_text(&mut long, "protocol")?.map(|(_, protocol)| protocol);
            node = long.take("target").ok_or_else(|| at.error("the port has no `target`"))?;
        }
        let text = node.text()?;
        let (mapping, suffix) = text.split_once('/').unwrap_or((text, "tcp"));
        let first = mapping.rsplit(':').next().and_then(|range| range.split('-').next());
        let port = first.and_then(|port| port.parse().ok()).filter(|port| *port > 0);
        let port = port.ok_or_else(|| node.expected("a port such as `8080:80`"))?;
        if protocol.as_deref().unwrap_or(suffix).eq_ignore_ascii_case("tcp") {
            ports.push(port);
        }
    }
    Ok(ports)
}

/// Reads a list of names, or a mapping from names to options.
fn take_named(fields: &mut Fields, key: &str) -> Result<Vec<(String, Node)>, CliError> {
    match fields.take(key) {
        None => Ok(Vec::new()),
        Some(Node { value: Value::Map(entries), .. }) => Ok(entries),
        Some(list) => {
            let entry = |item: Node| Ok((item.text()?.into(), Node { value: Value::Null, ..item }));
            list.into_list()?.into_iter().map(entry).collect()
        }
    }
}

fn read_dependencies(
    fields: &mut Fields,
    remarks: &mut Remarks,
) -> Result<Vec<Dependency>, CliError> {
    const CONDITIONS: &str = "service_started, service_healthy or service_completed_successfully";
    let mut dependencies = Vec::new();
    for (name, node) in take_named(fields, "depends_on")? {
        let at = node.at.clone();
        let mut options = node.into_fields(&fields.path_of(&format!("depends_on.{name}")))?;
        let must_complete = match options.take("condition") {
            None => false,
            Some(node) => match node.text()? {
                "service_started" | "service_healthy" => false,
                "service_completed_successfully" => true,
                _ => return Err(node.expected(CONDITIONS)),
            },
        };
        let is_required = options.take("required").map_or(Ok(true), |node| node.boolean())?;
        options.finish(remarks);
        dependencies.push(Dependency { name, at, is_required, must_complete });
    }
    Ok(dependencies)
}

fn read_aliases(fields: &mut Fields, remarks: &mut Remarks) -> Result<Vec<String>, CliError> {
    let mut aliases = Vec::new();
    for key in ["hostname", "container_name"] {
        if let Some((at, alias)) = take_text(fields, key)? {
            remarks.skip(&at, fields.path_of(key));
            aliases.push(alias);
        }
    }
    for (network, node) in take_named(fields, "networks")? {
        let path = fields.path_of(&format!("networks.{network}"));
        remarks.skip(&node.at, format!("{path} (all nodes share one network)"));
        for alias in node.into_fields(&path)?.take_list("aliases")? {
            aliases.push(alias.text()?.to_string());
        }
    }
    Ok(aliases)
}

fn read_restart(
    fields: &mut Fields,
    deploy: &mut Fields,
    remarks: &mut Remarks,
) -> Result<Option<&'static str>, CliError> {
    let mut policy = deploy.take_fields("restart_policy")?;
    let default = (!policy.entries.is_empty()).then_some("always");
    let (condition, restart) = (policy.take("condition"), fields.take("restart"));
    policy.finish(remarks);
    let Some(node) = condition.or(restart) else { return Ok(default) };
    match node.text()? {
        "no" | "none" | "false" | "" => Ok(None),
        "always" | "unless-stopped" | "any" => Ok(Some("always")),
        "on-failure" => Ok(Some("on-failure")),
        text if text.starts_with("on-failure:") => {
            remarks
                .skip(&node.at, format!("{} (the number of retries)", fields.path_of("restart")));
            Ok(Some("on-failure"))
        }
        _ => Err(node.expected("no, always, on-failure or unless-stopped")),
    }
}

fn read_user(fields: &mut Fields, remarks: &mut Remarks) -> Result<Option<String>, CliError> {
    let Some((at, text)) = take_text(fields, "user")? else { return Ok(None) };
    let (user, group) = text.split_once(':').unwrap_or((&text, ""));
    if !group.is_empty() {
        remarks.skip(&at, format!("{} (the group)", fields.path_of("user")));
    }
    Ok((!user.is_empty()).then(|| user.to_string()))
}
