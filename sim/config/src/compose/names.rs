//! Chooses each service's node kind, and the aliases that preserve its Compose host names.

use super::service::Service;

/// Words that select nodes in faults, or that already name a host.
const RESERVED: [&str; 6] = ["all", "it", "localhost", "others", "random", "spare"];

#[derive(Debug)]
pub(super) struct Names(Vec<Entry>);

#[derive(Debug)]
struct Entry {
    service: String,
    kind: String,
    aliases: Vec<String>,
}

impl Names {
    /// Names each node kind after its service. The name is altered if it is invalid or reserved, or
    /// if a node's name could collide with another host name.
    pub(super) fn assign(services: &[Service], project: &str) -> Names {
        let mut entries = Vec::<Entry>::new();
        for service in services {
            let others = services.iter().filter(|other| other.name != service.name);
            let kinds = entries.iter().map(|entry| &entry.kind);
            let taken: Vec<&String> = others.flat_map(host_names).chain(kinds.clone()).collect();
            let mut kind = sanitize(&service.name);
            while RESERVED.contains(&kind.as_str())
                || taken.iter().any(|other| collide(other, &kind))
                || kinds.clone().any(|other| collide(&kind, other))
            {
                kind += "-service";
            }
            let mut aliases = Vec::new();
            for name in host_names(service) {
                let is_known = *name == kind || Some(name) == service.network.hostname.as_ref();
                if !is_known && name != "localhost" && !aliases.contains(name) {
                    aliases.push(name.clone());
                }
            }
            if !service.network.has_container_name {
                aliases.push(format!("{project}-{}-{{index}}", service.name));
            }
            // Docker also resolves each name with the name of a network as its domain.
            let mut names = aliases.clone();
            names.extend((service.name == kind).then(|| kind.clone()));
            let is_valid = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
            for network in service.network.networks.iter().filter(|it| it.chars().all(is_valid)) {
                aliases.extend(names.iter().map(|name| format!("{name}.{network}")));
            }
            entries.push(Entry { service: service.name.clone(), kind, aliases });
        }
        Names(entries)
    }

    fn entry(&self, service: &str) -> &Entry {
        self.0.iter().find(|entry| entry.service == service).expect("every service has an entry")
    }

    pub(super) fn kind_of(&self, service: &str) -> &str {
        &self.entry(service).kind
    }

    pub(super) fn aliases_of(&self, service: &str) -> &[String] {
        &self.entry(service).aliases
    }
}

fn host_names(service: &Service) -> impl Iterator<Item = &String> {
    [&service.name].into_iter().chain(&service.network.hostname).chain(&service.network.aliases)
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
