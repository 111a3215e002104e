//! Chooses the kind of each service, and rewrites host names that would not resolve.

use super::service::Service;
use super::source::Remarks;
use std::collections::BTreeMap;

/// Words that select nodes in faults, or that already name a host.
const RESERVED: [&str; 6] = ["all", "it", "localhost", "others", "random", "spare"];

/// The kind for each name and alias of a service.
#[derive(Debug)]
pub(super) struct Names(BTreeMap<String, String>);

impl Names {
    /// A service keeps its name wherever possible, because configuration files refer to it.
    pub(super) fn assign(services: &[Service], remarks: &mut Remarks) -> Names {
        let mut ordered: Vec<&Service> = services.iter().collect();
        ordered.sort_by_key(|service| (sanitize(&service.name) != service.name, &service.name));
        let mut kinds = BTreeMap::<String, String>::new();
        for Service { name, at, .. } in ordered {
            let mut kind = sanitize(name);
            while RESERVED.contains(&kind.as_str())
                || kinds.values().any(|other| collide(&kind, other) || collide(other, &kind))
            {
                kind += "-service";
            }
            if kind != *name {
                remarks.note(at, format!("`{name}` is named `{kind}`; check files that name it"));
            }
            kinds.insert(name.clone(), kind);
        }
        for service in services {
            let kind = kinds[&service.name].clone();
            for alias in &service.aliases {
                kinds.entry(alias.clone()).or_insert_with(|| kind.clone());
            }
        }
        Names(kinds)
    }

    pub(super) fn kind_of(&self, service: &str) -> &str {
        &self.0[service]
    }

    /// Replaces names that are certainly hosts: those in a URL or before a port, or any if the
    /// whole of `text` is known to be a list of hosts.
    pub(super) fn rewrite_hosts(&self, text: &str, is_host_list: bool) -> String {
        let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"._-".contains(c);
        let (mut result, mut rest) = (String::new(), text);
        while let Some(next) = rest.chars().next() {
            let end = rest.find(is_separator).unwrap_or(rest.len()).max(next.len_utf8());
            let (word, after) = rest.split_at(end);
            let port = after.strip_prefix(':');
            let is_user = after.split(['/', ',', ' ']).next().is_some_and(|it| it.contains('@'));
            let is_host = port.is_some_and(|port| port.starts_with(|c: char| c.is_ascii_digit()))
                || ["://", "@", "host="].iter().any(|prefix| result.ends_with(prefix))
                || (is_host_list && (result.is_empty() || result.ends_with(',')));
            match self.0.get(word) {
                Some(kind) if is_host && !is_user && word != "localhost" => result += kind,
                _ => result += word,
            }
            rest = after;
        }
        result
    }
}

/// Returns a name that is one label of a host name and cannot be mistaken for an address.
fn sanitize(name: &str) -> String {
    let label = name.replace(|c: char| !c.is_ascii_alphanumeric() && c != '_', "-");
    let label = label.trim_matches(['-', '_']);
    if label.starts_with(|c: char| c.is_ascii_alphabetic()) {
        label.to_string()
    } else {
        format!("service-{label}").trim_end_matches('-').to_string()
    }
}

/// Whether `longer` is `kind`, or could be one of its nodes, which are `kind1`, `kind2` and so on.
fn collide(longer: &str, kind: &str) -> bool {
    let (longer, kind) = (longer.to_ascii_lowercase(), kind.to_ascii_lowercase());
    longer.strip_prefix(&kind).is_some_and(|rest| rest.chars().all(|c| c.is_ascii_digit()))
}
