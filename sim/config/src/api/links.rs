//! Proposes where the ids in a request come from.

use super::requests::split_path;
use super::trial::Sample;
use super::{Endpoint, Place, Shape, to_name};
use crate::programs::{Argument, Declarations, LOCATION_POINTER};
use serde_json::Value;
use std::collections::BTreeMap;

/// How many sources of one id are tried.
const CANDIDATES_MAX: usize = 4;

pub(super) type Links = BTreeMap<String, Argument>;

/// An operation that works, with the pointers to what may be ids in its result.
pub(super) struct Producer {
    pub(super) endpoint: Endpoint,
    pointers: Vec<String>,
    /// Whether the ids belong to the first item of a list, and not to a new resource.
    pub(super) is_list: bool,
}

fn simplify(name: &str) -> String {
    name.to_lowercase().replace(|it: char| !it.is_ascii_alphanumeric(), "")
}

/// Returns `order` for `order_id` or `orderIds`, and an empty string for `id`.
pub(super) fn id_stem(name: &str) -> Option<String> {
    let name = name.strip_suffix('s').unwrap_or(name);
    let stem =
        ["_id", "-id", "Id", "UUID", "ID", "uuid"].iter().find_map(|end| name.strip_suffix(end));
    stem.or((name == "id").then_some("")).map(simplify)
}

/// Returns the pointers to the scalars of a value, shallow ones first. A list has its first item.
pub(super) fn scalars(value: &Value) -> Vec<(String, &Value)> {
    let (mut found, mut level) = (Vec::new(), vec![(String::new(), value)]);
    for _ in 0..4 {
        for (pointer, value) in std::mem::take(&mut level) {
            let below =
                |key: &str| format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"));
            match value {
                Value::Object(members) => {
                    level.extend(members.iter().map(|(key, it)| (below(key), it)))
                }
                Value::Array(items) => level.extend(items.first().map(|it| (below("0"), it))),
                Value::Null => {}
                _ => found.push((pointer, value)),
            }
        }
    }
    found
}

pub(super) fn last_key(pointer: &str) -> &str {
    pointer.rsplit('/').next().unwrap_or_default()
}

/// Returns a path without the names of its parameters and its last slash.
fn pattern_of(path: &str) -> String {
    let (parameters, end) = split_path(path);
    parameters.iter().flat_map(|it| [it.0, "{}"]).chain([end.trim_end_matches('/')]).collect()
}

/// Reduces an English noun to what its singular and its plural share.
fn singular(noun: &str) -> String {
    simplify(noun).trim_end_matches(['s', 'e', 'i', 'y']).to_string()
}

impl Endpoint {
    /// Returns what an endpoint is about: the end of its path, or a gRPC method without its verb.
    fn noun(&self) -> String {
        let pattern = pattern_of(&self.path);
        let last = last_key(pattern.trim_end_matches("/{}"));
        if !self.is_grpc() {
            return singular(last);
        }
        let noun =
            last.get(1..).unwrap_or_default().trim_start_matches(|it: char| !it.is_uppercase());
        let service = pattern.rsplit(['/', '.']).nth(1).unwrap_or_default();
        singular(if noun.is_empty() { service.trim_end_matches("Service") } else { noun })
    }

    /// Returns the names of the arguments outside the path that may be linked.
    fn field_names(&self) -> Vec<String> {
        let parameters =
            self.parameters.iter().filter(|it| it.0 == Place::Query && it.1.is_required);
        let body = self.body.iter().flat_map(|(_, shape)| shape.names("body"));
        parameters.flat_map(|it| it.1.names()).chain(body).collect()
    }

    /// Returns the values that the schema of a path parameter gives.
    fn path_values(&self, name: &str) -> Option<&Argument> {
        let (_, field) =
            self.parameters.iter().find(|it| it.0 == Place::Path && it.1.name == name)?;
        if let Shape::Scalar { generated, .. } = &field.shape { Some(generated) } else { None }
    }

    /// Returns a key that puts the likely producers of an id before its consumers.
    pub(super) fn order(&self) -> (usize, usize, usize) {
        let is_item = self.path.trim_end_matches('/').ends_with('}');
        let (verb, verbs) = match self.is_grpc() {
            true => (last_key(&self.path), &["Create", "Add", "Get", "Read", "List"][..]),
            false if is_item => (&*self.method, &["GET", "PUT"][..]),
            false => (&*self.method, &["-", "-", "POST", "GET"][..]),
        };
        let rank = verbs.iter().position(|it| verb.starts_with(it)).unwrap_or(usize::MAX);
        let ids = self
            .field_names()
            .iter()
            .filter(|it| id_stem(it).is_some_and(|it| !it.is_empty()))
            .count();
        (split_path(&self.path).0.len(), rank, ids)
    }
}

impl Producer {
    /// Finds the ids in two calls: what differs between them and does not come from another result.
    pub(super) fn new(
        endpoint: &Endpoint,
        args: &Links,
        [first, second]: &[Sample; 2],
    ) -> Producer {
        let linked =
            args.iter().filter(|it| it.1.source().is_some()).filter_map(|it| first.args.get(it.0));
        let linked = Vec::from_iter(linked.filter(|it| it.is_string()));
        let mut pointers = Vec::from_iter(scalars(&first.reply.body).into_iter().map(|it| it.0));
        let is_list = endpoint.method == "GET";
        if is_list {
            pointers.retain(|it| it.contains("/0"));
        } else {
            pointers.push(LOCATION_POINTER.to_string());
            pointers.extend(
                args.iter().filter(|it| it.1.source().is_none()).map(|it| format!("/{{{}}}", it.0)),
            );
            pointers.retain(|it| {
                first
                    .select(it)
                    .is_some_and(|own| !linked.contains(&&own) && second.select(it) != Some(own))
            });
        }
        Producer { endpoint: endpoint.clone(), pointers, is_list }
    }

    /// Returns the values of `result` for the argument `name`, most likely first.
    fn sources(&self, name: &str) -> Vec<String> {
        let mut pointers = self.pointers.clone();
        pointers.sort_by_key(|it| {
            let (key, stem) = (simplify(last_key(it)), id_stem(last_key(it)));
            let is_named = key == simplify(name)
                && (!it.contains('{') || id_stem(name).is_none() || self.endpoint.method == "PUT");
            (
                !is_named,
                stem.as_deref() != Some(""),
                it != LOCATION_POINTER,
                stem.is_none(),
                !simplify(name).ends_with(&key),
            )
        });
        pointers.iter().map(|pointer| format!("{}{pointer}", self.endpoint.name)).collect()
    }
}

/// Returns the sources of the path parameter that ends `prefix`.
fn path_sources(
    endpoint: &Endpoint,
    prefix: &str,
    name: &str,
    producers: &[Producer],
    working: &Declarations,
) -> Vec<String> {
    let index = prefix.matches("{}").count() - 1;
    let established = producers
        .iter()
        .filter(|it| pattern_of(&it.endpoint.path).starts_with(prefix))
        .find_map(|it| {
            let name = to_name(split_path(&it.endpoint.path).0.get(index)?.1);
            let Argument::Result(source) = working.get(&it.endpoint.name)?.args.get(&name)? else {
                return None;
            };
            Some(source.clone())
        });
    let parent = prefix.trim_end_matches("{}").trim_end_matches('/');
    let rank = |it: &Producer| match (&*it.endpoint.method, pattern_of(&it.endpoint.path)) {
        ("POST", path) if path == parent => Some(0),
        ("PUT" | "POST", path) if path == prefix => Some(1),
        // Such as `POST /order` or `POST /orders/new` for `/orders/{id}`.
        ("POST", path)
            if it.endpoint.noun() == singular(last_key(parent))
                || path.rsplit_once('/')?.0 == parent =>
        {
            Some(2)
        }
        ("GET", path) if path == parent => Some(3),
        _ => None,
    };
    let mut ranked = Vec::from_iter(producers.iter().filter_map(|it| Some((rank(it)?, it))));
    ranked.sort_by_key(|it| it.0);
    let proposed =
        ranked.iter().flat_map(|it| it.1.sources(name).into_iter().take(CANDIDATES_MAX - 1));
    let mut sources = Vec::from_iter(established.into_iter().chain(proposed));
    // Deleting from a list would use up data that no operation replaces.
    let is_listed = |source: &String| {
        producers.iter().any(|it| it.is_list && source.split('/').next() == Some(&it.endpoint.name))
    };
    let is_last = index + 1 == split_path(&endpoint.path).0.len();
    sources.retain(|source| endpoint.method != "DELETE" || !is_last || !is_listed(source));
    sources
}

/// Returns the source of a field such as `author_id`: that resource, or a result with that field.
fn field_source(endpoint: &Endpoint, name: &str, producers: &[Producer]) -> Option<String> {
    let stem = id_stem(name);
    let is_own = stem.as_deref() == Some("");
    if is_own && (endpoint.method == "POST" || endpoint.path.contains('{')) {
        return None;
    }
    let wanted = if is_own { endpoint.noun() } else { singular(stem.as_deref().unwrap_or(name)) };
    let fits = |it: &&Producer| match it.endpoint.noun() {
        noun if noun.is_empty() || it.pointers.is_empty() => false,
        noun if is_own => wanted.starts_with(&noun),
        noun => wanted == noun || stem.is_some() && wanted.ends_with(&noun),
    };
    let has_field = |it: &&Producer| {
        let is_id = stem.is_some() || endpoint.path.contains(&format!("{{{name}}}"));
        let mut returned = it.pointers.iter().filter(|it| !it.contains('{'));
        is_id && !is_own && returned.any(|it| simplify(last_key(it)) == simplify(name))
    };
    let candidates = producers.iter().filter(fits).chain(producers.iter().filter(has_field));
    candidates.min_by_key(|it| it.is_list)?.sources(name).into_iter().next()
}

/// Returns the sets of links to try. One of them has none for the last path parameter.
pub(super) fn propose(
    endpoint: &Endpoint,
    producers: &[Producer],
    working: &Declarations,
) -> Vec<Links> {
    let declared = |name: &str| {
        let own = endpoint.links.iter().filter(|it| to_name(&it.0) == name).map(|it| it.1.clone());
        Vec::from_iter(
            own.filter(|it| working.contains_key(it.split('/').next().unwrap_or_default())),
        )
    };
    let (mut prefix, mut sets) = (String::new(), vec![Links::new()]);
    for (before, name) in split_path(&endpoint.path).0 {
        let values = endpoint.path_values(name);
        let (name, outer) = (to_name(name), sets.swap_remove(0));
        prefix += &format!("{before}{{}}");
        let mut sources =
            [declared(&name), path_sources(endpoint, &prefix, &name, producers, working)].concat();
        sources.extend(
            field_source(endpoint, &name, producers).filter(|_| endpoint.method != "DELETE"),
        );
        sources.dedup();
        // The text of an enum is no id.
        if matches!(values, Some(Argument::Choice(all)) if all[0].is_string()) {
            sources = declared(&name);
        }
        let with = |source| {
            outer.clone().into_iter().chain([(name.clone(), Argument::Result(source))]).collect()
        };
        sets = sources.into_iter().take(CANDIDATES_MAX).map(with).chain([outer.clone()]).collect();
        // `POST /groups/{name}` may create its resource, and would accept the name of any other.
        let is_name = matches!(values, Some(Argument::Text(_))) && id_stem(&name).is_none();
        if is_name && endpoint.method == "POST" && prefix == pattern_of(&endpoint.path) {
            sets.rotate_right(1);
        }
    }
    let mut fields = Links::new();
    for name in endpoint.field_names() {
        let source = declared(&name).pop().or_else(|| field_source(endpoint, &name, producers));
        fields.extend(source.map(|source| (name, Argument::Result(source))));
    }
    sets.into_iter()
        .flat_map(|set| [fields.clone().into_iter().chain(set.clone()).collect(), set])
        .collect()
}
