//! Assigns IP addresses and connection ids. The first node is 10.0.0.1, and the first client is
//! 10.1.0.1. When the first node gets new addresses, they are 10.2.0.1, 10.3.0.1 and so on. A node
//! whose configuration sets `address` always keeps that address.

use crate::base::{InvalidSetting, invalid};
use crate::config::{Config, initial_nodes_of, kind_of};
use squall::engine::scenario::Roster;
use squall::prelude::NodeId;
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{ClientId, JobId};
use std::net::{Ipv4Addr, SocketAddrV4};

/// How many low bits of a [`ClientId`] hold the connection number. The higher bits hold the index
/// of the client.
const CONNECTION_BITS: u32 = 44;
/// Marks the [`ClientId`] of a readiness probe.
const PROBE_BIT: u64 = 1 << 63;
/// The source address of HTTP readiness probes. No client has this address.
pub(crate) const PROBE_ADDRESS: Ipv4Addr = Ipv4Addr::new(10, 1, 255, 254);

/// The addresses and host names of a run's nodes.
#[derive(Default)]
pub(crate) struct Addresses {
    fixed: VecMap<NodeId, Ipv4Addr>,
    /// The nodes' addresses, where they differ from the default. Names resolve to `published`.
    current: VecMap<NodeId, Ipv4Addr>,
    published: VecMap<NodeId, Ipv4Addr>,
    aliases: Vec<(NodeId, String)>,
    /// Each published port of the host, with the node and the port behind it.
    host_ports: Vec<(u16, NodeId, u16)>,
    /// Former addresses of nodes. Connections to these addresses fail rather than time out.
    pub(crate) unreachable: Vec<Ipv4Addr>,
    /// The nodes whose names do not resolve.
    pub(crate) unlisted: VecSet<NodeId>,
    version: u32,
}

impl Addresses {
    pub(crate) fn new(config: &Config, roster: &Roster) -> Addresses {
        let mut addresses = Addresses::default();
        for (kind, program) in &config.programs {
            for (index, node) in initial_nodes_of(kind, roster).enumerate() {
                addresses.fixed.extend(program.address.map(|address| (node, address)));
                addresses.unlisted.extend(program.surge_of.as_ref().map(|_| node));
                let aliases = program.aliases.iter().map(|alias| expand_alias(alias, index));
                let names = program.hostname.iter().cloned().chain(aliases);
                let names = names.filter(|name| name != kind && *name != roster.name(node));
                addresses.aliases.extend(names.map(|name| (node, name)));
                for (host, port) in &program.published {
                    addresses.host_ports.extend(host.parse().map(|host| (host, node, *port)));
                }
                for port in program.ports.iter().map(|port| port.get()) {
                    if program.published.values().all(|other| *other != port) {
                        addresses.host_ports.push((port, node, port));
                    }
                }
            }
        }
        Addresses {
            current: addresses.fixed.clone(),
            published: addresses.fixed.clone(),
            ..addresses
        }
    }

    /// Returns each published port of the host, and the current address of its server.
    pub(crate) fn host_ports(&self) -> Vec<(u16, SocketAddrV4)> {
        let locate = |&(host, node, port)| (host, SocketAddrV4::new(self.current(node), port));
        self.host_ports.iter().map(locate).collect()
    }

    pub(crate) fn fixed(&self) -> Vec<Ipv4Addr> {
        self.fixed.values().copied().collect()
    }

    /// Returns the node or client that has or had `address`.
    pub(crate) fn participant_at(&self, address: Ipv4Addr, roster: &Roster) -> Option<NodeId> {
        let fixed = self.fixed.iter().find(|(_, other)| **other == address);
        fixed.map(|(node, _)| *node).or_else(|| default_owner(address, roster))
    }

    pub(crate) fn current(&self, id: NodeId) -> Ipv4Addr {
        self.current.get(&id).copied().unwrap_or_else(|| address_of(id))
    }

    fn published(&self, id: NodeId) -> Ipv4Addr {
        self.published.get(&id).copied().unwrap_or_else(|| address_of(id))
    }

    /// Returns a counter that increases whenever an address is renewed or published.
    pub(crate) fn version(&self) -> u32 {
        self.version
    }

    /// Gives a node its next address, unless it is fixed. Its name still resolves to the old one.
    pub(crate) fn renew(&mut self, node: NodeId) {
        if self.fixed.contains_key(&node) {
            return;
        }
        let [first, second, high, low] = self.current(node).octets();
        let later = (second.max(1) + 1..=254).chain(2..=254);
        let mut candidates = later.map(|second| Ipv4Addr::new(first, second, high, low));
        let next = candidates.find(|address| self.fixed.values().all(|other| other != address));
        self.current.extend(next.map(|address| (node, address)));
        self.version += 1;
    }

    /// Returns true if `name` belongs to a node that has left the name server.
    pub(crate) fn is_unlisted_name(&self, name: &str, roster: &Roster) -> bool {
        self.unlisted.iter().any(|id| roster.name(*id) == name || kind_of(*id, roster) == name)
            || self.aliases.iter().any(|it| it.1 == name && self.unlisted.contains(&it.0))
    }

    /// Adds a node to the name server, or removes it.
    pub(crate) fn set_listed(&mut self, node: NodeId, is_listed: bool) {
        let has_changed =
            if is_listed { self.unlisted.remove(&node) } else { self.unlisted.insert(node) };
        self.version += u32::from(has_changed);
    }

    /// Makes a node's name resolve to its current address.
    pub(crate) fn publish(&mut self, node: NodeId) {
        self.published.insert(node, self.current(node));
        self.version += 1;
    }
}

fn expand_alias(alias: &str, index: usize) -> String {
    alias.replace("{index}", &(index + 1).to_string())
}

/// Returns the default initial address of a node or client.
pub(crate) fn address_of(id: NodeId) -> Ipv4Addr {
    let [high, low] = (id.index() as u16 + 1).to_be_bytes();
    Ipv4Addr::new(10, u8::from(id.is_client()), high, low)
}

/// Returns the node or client that owns `address` in the default addressing scheme.
fn default_owner(address: Ipv4Addr, roster: &Roster) -> Option<NodeId> {
    let [first, second, high, low] = address.octets();
    let index = u32::from(u16::from_be_bytes([high, low])).checked_sub(1)?;
    match (first, second) {
        (10, 0 | 2..=254) if index < roster.node_count() => Some(NodeId::node(index)),
        (10, 1) if index < roster.client_count() => Some(NodeId::client(index)),
        _ => None,
    }
}

/// Returns the id of a client's connection. `number` must be unique within the run.
pub(crate) fn connection_id(client: NodeId, number: u64) -> ClientId {
    debug_assert!(client.is_client(), "{client} is a node");
    debug_assert!(number >> CONNECTION_BITS == 0, "connection {number} would change its owner");
    ClientId((client.index() as u64) << CONNECTION_BITS | number)
}

/// Returns the client that opened a connection.
pub(crate) fn connection_owner(id: ClientId) -> NodeId {
    NodeId::client((id.0 >> CONNECTION_BITS) as u32)
}

/// Returns the id of the connection of a readiness probe.
pub(crate) fn probe_id(job: JobId) -> ClientId {
    ClientId(PROBE_BIT | u64::from(job.0))
}

pub(crate) fn is_probe(id: ClientId) -> bool {
    id.0 & PROBE_BIT != 0
}

/// Returns the contents of `/etc/hosts`. It lists every node and client by name. It also maps the
/// name of each node kind to all nodes of that kind, except spares.
pub(crate) fn hosts_file(roster: &Roster, addresses: &Addresses) -> String {
    let mut hosts = "127.0.0.1 localhost\n".to_string();
    let mut add = |id, name: &str| {
        if !addresses.unlisted.contains(&id) {
            hosts += &format!("{} {name}\n", addresses.published(id));
        }
    };
    roster.participants().for_each(|id| add(id, &roster.name(id)));
    let is_listed = |kind: &str| roster.find(kind).is_some_and(|id| roster.name(id) == kind);
    for kind in roster.kinds().filter(|kind| *kind != "localhost" && !is_listed(kind)) {
        initial_nodes_of(kind, roster).for_each(|id| add(id, kind));
    }
    addresses.aliases.iter().for_each(|(id, name)| add(*id, name));
    hosts
}

/// Validates the keys `address`, `hostname` and `aliases`.
pub(crate) fn validate(config: &Config, roster: &Roster) -> Result<(), InvalidSetting> {
    let addresses = Addresses::new(config, roster);
    for (kind, program) in &config.programs {
        let invalid = |key: &str, message| invalid(&["config", "programs", kind, key], message);
        let hostname = program.hostname.iter().map(|name| ("hostname", name.clone()));
        let aliases = program.aliases.iter().map(|name| ("aliases", expand_alias(name, 0)));
        for (key, name) in hostname.chain(aliases) {
            let max_length = if key == "hostname" { 64 } else { 253 };
            let is_valid = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
            if !(1..=max_length).contains(&name.len()) || !name.chars().all(is_valid) {
                return invalid(key, format!("`{name}` is not a valid host name"));
            }
            let is_other = |id: NodeId| id.is_client() || kind_of(id, roster) != kind;
            if roster.participants().any(|id| roster.name(id) == name && is_other(id)) {
                return invalid(key, format!("`{name}` is already the name of another node"));
            }
        }
        let Some(address) = program.address else { continue };
        let is_global = !address.is_loopback() && (1..224).contains(&address.octets()[0]);
        if !is_global || [PROBE_ADDRESS, Ipv4Addr::new(10, 255, 255, 255)].contains(&address) {
            return invalid("address", format!("the address {address} is reserved"));
        }
        let owners = roster.participants().filter(|id| addresses.current(*id) == address);
        let owners: Vec<String> = owners.map(|id| roster.name(id)).collect();
        if owners.len() > 1 {
            let owners = owners.join(" and ");
            return invalid("address", format!("{owners} would have the same address, {address}"));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_count_from_one_and_carry_into_the_third_byte() {
        assert_eq!(address_of(NodeId::node(0)), Ipv4Addr::new(10, 0, 0, 1));
        assert_eq!(address_of(NodeId::client(255)), Ipv4Addr::new(10, 1, 1, 0));
    }

    #[test]
    fn connection_id_identifies_its_client() {
        assert_eq!(connection_owner(connection_id(NodeId::client(998), 7)), NodeId::client(998));
    }
}
