//! Loads the entries of `config.api`, and finds the service that each describes.

use super::{Args, Endpoint, Reply, System, openapi, protobuf, to_unused};
use crate::programs::{Config, Declaration, Declarations, expand, split_url};
use crate::yaml::{parse_as_json, read_text};
use serde_json::Value;
use std::path::{Path, PathBuf};

const SIZE_MAX: u64 = 16 << 20;
/// How many endpoints are requested from each server to recognise it.
const SAMPLE_SIZE: usize = 8;
/// How often a server is looked for, since a program that is ready may not listen yet.
const ATTEMPTS: u32 = 4;
const ATTEMPT_SECONDS: u64 = 5;

/// An entry of `config.api`: `FILE`, `SERVICE=FILE`, `SERVICE:PORT=FILE` or a URL.
#[derive(Clone, Copy, Debug)]
pub(super) struct Source<'a> {
    server: Option<&'a str>,
    place: &'a str,
}

/// Finds a file beside the scenario, or else in the working directory, where `--api` expects it.
pub(super) fn locate(file: &str, directory: &Path) -> Result<PathBuf, String> {
    let path = [directory.join(file), file.into()].into_iter().find(|it| it.is_file());
    let path = path.ok_or_else(|| format!("there is no file {file}; a URL begins with http://"))?;
    if path.metadata().is_ok_and(|it| it.len() > SIZE_MAX) {
        return Err(format!("{file} is larger than {} MiB", SIZE_MAX >> 20));
    }
    Ok(path)
}

fn request(system: &mut dyn System, server: &str, line: String, has_session: bool) -> Reply {
    let body = (!line.starts_with("GET ")).then(|| "{}".to_string());
    let http = Some(expand(&line, &mut |_| "1".to_string()));
    system.send(
        &Declaration { server: Some(server.into()), http, body, ..Declaration::default() },
        &Args::new(),
        has_session,
    )
}

impl<'a> Source<'a> {
    pub(super) fn new(entry: &'a str) -> Source<'a> {
        match entry.split_once('=').filter(|(server, _)| !server.contains('/')) {
            Some((server, place)) => Source { server: Some(server), place },
            None => Source { server: None, place: entry },
        }
    }

    /// Returns the path of a `.proto` file or a descriptor set.
    fn proto_file(self) -> Option<String> {
        let is_openapi =
            [".json", ".yaml", ".yml"].iter().any(|it| self.place.to_lowercase().ends_with(it));
        (!is_openapi && !self.is_url()).then(|| self.place.to_string())
    }

    fn is_url(self) -> bool {
        self.place.contains("://")
    }

    /// Returns the server and the target of a URL.
    fn split(self, config: &Config) -> Result<(String, String), String> {
        let parts = split_url(self.place).filter(|_| self.place.starts_with("http://"));
        let (host, port, target) =
            parts.ok_or_else(|| format!("{}: expected `http://SERVICE:PORT/PATH`", self.place))?;
        let (kind, port) = config.resolve_published(host, port);
        if !config.programs.contains_key(kind) {
            return Err(format!(
                "{}: `{host}:{port}` is no service of the scenario, and nothing else is fetched",
                self.place
            ));
        }
        Ok((format!("{kind}:{port}"), target))
    }

    /// Reports what is wrong with an entry, as far as that needs no running programs.
    pub(super) fn check(self, config: &Config, directory: &Path) -> Result<(), String> {
        if let Some(kind) = self
            .server
            .and_then(|it| it.split(':').next())
            .filter(|it| !config.programs.contains_key(*it))
        {
            return Err(format!("`{kind}` is no service of the scenario"));
        }
        match self.proto_file() {
            _ if self.is_url() => self.split(config).map(drop),
            Some(file) => protobuf::read(&file, directory).map(drop),
            None => self.parse(&self.read(directory)?, &[]).map(drop),
        }
    }

    fn read(self, directory: &Path) -> Result<Value, String> {
        let path = locate(self.place, directory)?;
        read_text(&path).and_then(|text| parse_as_json(&text, &path)).map_err(|error| error.0)
    }

    fn fetch(self, system: &mut dyn System, config: &Config) -> Result<Value, String> {
        let (server, target) = self.split(config)?;
        match request(system, &server, format!("GET {target}"), true) {
            Reply { is_success: false, summary, .. } => Err(format!("{}: {summary}", self.place)),
            Reply { body: Value::String(text), .. } => parse_as_json(&text, self.place.as_ref())
                .map_err(|_| {
                    format!(
                        "{}: expected OpenAPI as JSON or YAML, and not the page that displays it",
                        self.place
                    )
                }),
            Reply { body, .. } => Ok(body),
        }
    }

    fn parse(self, root: &Value, earlier: &[Endpoint]) -> Result<openapi::Description, String> {
        openapi::read(root, earlier).map_err(|problem| format!("{}: {problem}", self.place))
    }

    /// Appends the entry's endpoints to `all`, with their servers.
    pub(super) fn load(
        self,
        system: &mut dyn System,
        config: &Config,
        directory: &Path,
        all: &mut Vec<Endpoint>,
    ) -> Result<(), String> {
        let Some(file) = self.proto_file() else {
            let root =
                if self.is_url() { self.fetch(system, config)? } else { self.read(directory)? };
            let description = self.parse(&root, all)?;
            let (server, base) = self.find_http_server(system, config, &description)?;
            let complete = |it: Endpoint| Endpoint {
                server: server.clone(),
                path: format!("{base}{}", it.path),
                ..it
            };
            all.extend(description.endpoints.into_iter().map(complete));
            return Ok(());
        };
        let endpoints = protobuf::read(&file, directory)?;
        for service in
            endpoints.chunk_by(|a, b| a.path.split('/').next() == b.path.split('/').next())
        {
            let methods = service.iter().filter(|it| it.problem.is_none()).take(2);
            let server = self.choose(system, config, &mut |system, server| {
                methods.clone().any(|it| system.has_method(server, &it.path)).then_some((0, ()))
            })?;
            for endpoint in service {
                let name = to_unused(&endpoint.name, &|name| all.iter().any(|it| it.name == name));
                let missing =
                    server.is_none().then(|| "no service has this method without TLS".to_string());
                let (server, problem) =
                    (server.clone().unwrap_or_default().0, endpoint.problem.clone().or(missing));
                all.push(Endpoint { name, server, problem, ..endpoint.clone() });
            }
        }
        Ok(())
    }

    /// Returns the server and the base path at which most endpoints differ from an unknown path.
    fn find_http_server(
        self,
        system: &mut dyn System,
        config: &Config,
        description: &openapi::Description,
    ) -> Result<(String, String), String> {
        let usable = description
            .endpoints
            .iter()
            .filter(|it| it.problem.is_none() && matches!(&*it.method, "GET" | "POST"));
        let mut sample = Vec::from_iter(usable);
        sample.sort_by_key(|it| (it.path.contains('{'), it.method != "GET"));
        // An empty `POST` can crash a server, so it is sent only if there is no plain `GET`.
        let has_get = sample.first().is_some_and(|it| it.method == "GET");
        sample.retain(|it| it.method == "GET" || !has_get);
        let found = self.choose(system, config, &mut |system, server| {
            let mut best = None;
            for base in &description.bases {
                let mut class = |line| {
                    Some(request(system, server, line, false))
                        .map(|it| (it.status, it.body.is_string()))
                };
                let unknown =
                    class(format!("GET {base}/squall/no/such/path")).filter(|it| it.0 > 0)?;
                let classes = sample
                    .iter()
                    .take(SAMPLE_SIZE)
                    .filter_map(|it| class(format!("{} {base}{}", it.method, it.path)));
                let score = classes.filter(|it| *it != unknown && it.0 > 0).count();
                // A server that asks for a login on every path hides which ones it has.
                let score = 2 * score + usize::from(score == 0 && unknown.0 == 401);
                if best.as_ref().is_none_or(|(most, _)| score > *most) {
                    best = Some((score, base.clone()));
                }
            }
            best
        })?;
        found.ok_or_else(|| {
            format!(
                "{}: no service responds to HTTP without TLS; programs listen on {}",
                self.place,
                system.servers().join(", ")
            )
        })
    }

    /// Returns the server with the highest score. A named one wins, and then a published one.
    fn choose<T>(
        self,
        system: &mut dyn System,
        config: &Config,
        score: &mut Scorer<'_, T>,
    ) -> Result<Option<(String, T)>, String> {
        let own = self.split(config).ok().map(|it| it.0);
        for _ in 0..ATTEMPTS {
            let mut found = Vec::new();
            for server in system.servers() {
                let (kind, port) = server.split_once(':').unwrap_or_default();
                if self.server.is_none_or(|it| it == server || it == kind)
                    && let Some((score, value)) = score(system, &server)
                {
                    let is_published =
                        config.programs[kind].ports.iter().any(|it| it.to_string() == port);
                    let is_named =
                        own.as_ref() == Some(&server) || config.asks.as_deref() == Some(kind);
                    found.push((
                        (score > 0 && is_named, score, is_named, is_published),
                        kind.to_string(),
                        (server, value),
                    ));
                }
            }
            found.sort_by_key(|it| std::cmp::Reverse(it.0));
            if let Some(other) = found.iter().find(|it| it.0 == found[0].0 && it.1 != found[0].1) {
                let (place, first, second) = (self.place, &found[0].2.0, &other.2.0);
                return Err(format!(
                    "{place} fits both {first} and {second}; name one, as in `--api \
                     {first}={place}`"
                ));
            }
            if !found.is_empty() {
                return Ok(Some(found.swap_remove(0).2));
            }
            system.wait(ATTEMPT_SECONDS);
        }
        Ok(None)
    }
}

/// Rates how well a server fits, or returns `None` if it speaks another protocol.
type Scorer<'a, T> = dyn FnMut(&mut dyn System, &str) -> Option<(usize, T)> + 'a;

/// Returns the default server, and gives it to each operation that is no endpoint of another one.
pub(super) fn assign(
    operations: &mut Declarations,
    endpoints: &[Endpoint],
    config: &Config,
) -> String {
    let first = endpoints.iter().find(|it| !it.server.is_empty()).map(|it| it.server.clone());
    let declared =
        config.target_kind().zip(config.port).map(|(kind, port)| format!("{kind}:{port}"));
    let default = declared.or(first).unwrap_or_default();
    for operation in operations.values_mut() {
        let same =
            endpoints.iter().find(|it| operation.line() == it.line() && !it.server.is_empty());
        operation.server.get_or_insert_with(|| same.map_or(&default, |it| &it.server).clone());
    }
    default
}

impl Config {
    /// Returns `protos`, and the entries of `api` that describe gRPC.
    pub fn proto_entries(&self) -> Vec<String> {
        let described = self.api.iter().filter_map(|entry| Source::new(entry).proto_file());
        self.protos.iter().cloned().chain(described).collect()
    }
}
