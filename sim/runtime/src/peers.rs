//! The nodes of a cluster and their addresses.

use crate::{Error, invalid};
use squall_engine::scenario::tables::{Cluster, Nodes};
use squall_engine::{protocol::Protocol, scenario::Roster};
use std::{collections::BTreeMap, net::SocketAddr, net::ToSocketAddrs};

#[derive(Clone)]
pub(crate) struct Peers {
    pub(crate) roster: Roster,
    /// Indexed by node.
    pub(crate) addresses: Vec<SocketAddr>,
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
        let (mut entries, mut counts) = (Vec::new(), BTreeMap::new());
        for entry in list.split(',') {
            let refuse = |problem: &str| invalid(format!("`{entry}` in --peers"), problem);
            let (kind, address) = entry.split_once('=').unwrap_or(("node", entry));
            let kinds = if P::KINDS.is_empty() { &["node"] } else { P::KINDS };
            if !kinds.contains(&kind) && !P::KINDS_FREE {
                return Err(refuse(&format!("expected KIND=HOST:PORT, with a kind in {kinds:?}")));
            }
            let mut found = address.to_socket_addrs().map_err(|it| refuse(&it.to_string()))?;
            let address = found.next().ok_or_else(|| refuse("the host has no address"))?;
            if address.port() == 0 || entries.iter().any(|(_, other)| *other == address) {
                return Err(refuse("each node needs a port of its own"));
            }
            entries.push((kind, address));
            *counts.entry(kind.to_string()).or_default() += 1;
        }
        let count = Nodes::Count(entries.len() as u32);
        let nodes = if list.contains('=') { Nodes::Kinds(counts) } else { count };
        let mut peers = Peers::new::<P>(nodes, config)?;
        for kind in peers.roster.kinds() {
            peers.addresses.extend(entries.iter().filter(|it| it.0 == kind).map(|it| it.1));
        }
        Ok(peers)
    }
}
