//! Notices what programs expect from outside the simulation: other hosts, and today's date.

use squall::engine::run::Outcome;
use squall::engine::scenario::{Roster, Waiver};
use squall::engine::sim::UnresolvedName;
use squall::engine::units::Date;
use squall::prelude::*;
use squall::sorted::{VecMap, VecSet};
use squall_tracer::ipc::{Input, NetworkEvent, Request, Response, Warning};

/// The maximum number of (node, unresolved name) pairs that a run records.
const MAX_NAMES: usize = 256;

/// Certificates in this host directory are exempt from the `future-certificate` warning, because
/// HAProxy loads them all, even the one that Debian's `ssl-cert` creates for the host. A container
/// has its own directory, which is not exempt.
const HOST_TRUST_STORE: &str = "/etc/ssl/certs/";

#[derive(Default)]
pub(crate) struct UnmetNeeds {
    containers: VecSet<NodeId>,
    /// How often each node has looked up each name that does not exist.
    unresolved: VecMap<(NodeId, String), u64>,
    /// The newest certificate that was not yet valid when read: (start of validity, node, path).
    certificate: Option<(i64, NodeId, String)>,
}

/// Converts the decimal number `YYYYMMDDhhmmss` to Unix time.
fn unix_seconds(digits: i64) -> Option<i64> {
    let field = |position: u32| digits / 100_i64.pow(position) % 100;
    let date = Date::new(digits / 100_i64.pow(5), field(4), field(3))?;
    Some(date.unix_seconds() + field(2) * 3600 + field(1) * 60 + field(0))
}

impl UnmetNeeds {
    pub(super) fn observe(&mut self, run: &super::Run, request: &Request, response: &Response) {
        let node = NodeId::node(request.node);
        if request.inputs.iter().any(|it| matches!(it, Input::Boot(it) if it.container.is_some())) {
            self.containers.insert(node);
        }
        for event in &response.network {
            let NetworkEvent::UnknownName(name) = event else { continue };
            if run.addresses.borrow().is_unlisted_name(name, &run.roster) {
                continue;
            }
            let key = (node, name.clone());
            if self.unresolved.len() < MAX_NAMES || self.unresolved.contains_key(&key) {
                *self.unresolved.entry(key).or_default() += 1;
            }
        }
        let now = request.clock.wall.div_ceil(Span::secs(1).as_nanos()) as i64;
        for warning in &response.warnings {
            if let Warning::Certificate { path, not_before } = warning
                && (self.containers.contains(&node) || !path.starts_with(HOST_TRUST_STORE))
                && let Some(start) = unix_seconds(*not_before).filter(|start| *start > now)
                && self.certificate.as_ref().is_none_or(|(newest, ..)| *newest < start)
            {
                self.certificate = Some((start, node, path.clone()));
            }
        }
    }

    fn describe_certificate(&self, roster: &Roster) -> Option<String> {
        let (start, node, path) = self.certificate.as_ref()?;
        let (name, date) = (roster.name(*node), Date::after(*start)?);
        Some(format!(
            "{name} reads the certificate {path}, which is not yet valid; add `start = \"{date}\"` \
             to `[clocks]`, or `clocks: {{ start: {date} }}` to `x-squall`"
        ))
    }

    /// Returns hints to append to an error that ends the run, such as a name that did not resolve.
    pub(super) fn hints(&self, roster: &Roster) -> Vec<String> {
        let unresolved = self.unresolved.keys().next().map(|(node, name)| {
            format!("{} could not resolve {name:?}, which may need a mock", roster.name(*node))
        });
        unresolved.into_iter().chain(self.describe_certificate(roster)).collect()
    }

    pub(crate) fn update_outcome(&self, roster: &Roster, outcome: &mut Outcome) {
        let mut observations = outcome.stats.observations();
        for ((node, name), count) in self.unresolved.iter() {
            let (node, name) = (roster.name(*node), name.clone());
            observations.unresolved_names.push(UnresolvedName { node, name, count: *count });
        }
        outcome.stats.set_observations(&observations);
        let warn = |text| crate::assertions::warning(Waiver::FutureCertificate.name(), text);
        outcome.oversights.extend(self.describe_certificate(roster).map(warn));
    }
}
