//! The nodes of a cluster and their addresses.

use crate::address::{Address, AddressError};
use crate::{Error, invalid};
use squall_engine::scenario::tables::{Cluster, Nodes};
use squall_engine::{ids::NodeId, protocol::Protocol, scenario::Roster};
use std::collections::BTreeMap;

#[derive(Clone)]
pub(crate) struct Peers {
    pub(crate) roster: Roster,
    /// Indexed by node.
    pub(crate) addresses: Vec<Address>,
    /// The protocol and the node names, on which connections and data directories must agree.
    pub(crate) identity: String,
}

impl Peers {
    pub(crate) fn new<P: Protocol>(nodes: Nodes, config: &P::Config) -> Result<Peers, Error> {
        let roster = Roster::new(&Cluster::new(nodes, 0), P::KINDS);
        let is_absent = |kind| roster.members_of(kind).is_none_or(|members| members.len() == 0);
        let mut required = P::KINDS.iter().filter(|kind| !P::KINDS_OPTIONAL.contains(kind));
        if let Some(kind) = required.find(|kind| is_absent(kind)) {
            return Err(invalid("peers", format!("expected an entry `{kind}=HOST:PORT`")));
        }
        let checked = P::check_config(config).and_then(|()| P::check_cluster(config, &roster));
        checked.map_err(|error| invalid(format!("config.{}", error.key), error.message))?;
        let identity = format!("{} ({})", P::NAME, roster.node_names().join(", "));
        Ok(Peers { roster, addresses: Vec::new(), identity })
    }

    /// Parses a comma-separated list of `[KIND=]HOST:PORT`.
    pub(crate) fn parse<P: Protocol>(list: &str, config: &P::Config) -> Result<Peers, Error> {
        let mut entries: Vec<(&str, Address)> = Vec::new();
        let mut counts = BTreeMap::new();
        for entry in list.split(',') {
            let refuse = |problem: &str| invalid(format!("`{entry}` in --peers"), problem);
            let (kind, address) = entry.split_once('=').unwrap_or(("node", entry));
            let kinds = if P::KINDS.is_empty() { &["node"] } else { P::KINDS };
            if !kinds.contains(&kind) && !P::KINDS_FREE {
                return Err(refuse(&format!("expected KIND=HOST:PORT, with a kind in {kinds:?}")));
            }
            let address = Address::parse(address).map_err(|error| refuse(&error.to_string()))?;
            if entries.iter().any(|(_, other)| other.is_same_as(&address)) {
                return Err(refuse(&AddressError::Port.to_string()));
            }
            entries.push((kind, address));
            *counts.entry(kind.to_string()).or_default() += 1;
        }
        let count = Nodes::Count(entries.len() as u32);
        let nodes = if list.contains('=') { Nodes::Kinds(counts) } else { count };
        let mut peers = Peers::new::<P>(nodes, config)?;
        for kind in peers.roster.kinds() {
            let members = entries.iter().filter(|(member_kind, _)| *member_kind == kind);
            peers.addresses.extend(members.map(|(_, address)| address.clone()));
        }
        Ok(peers)
    }

    pub(crate) fn contains(&self, id: NodeId) -> bool {
        !id.is_client() && id.index() < self.addresses.len()
    }
}
