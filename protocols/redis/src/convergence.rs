//! Explains why the servers and Sentinels have not converged on one primary and its data.

use super::monitors::Cluster;
use super::{Member, Server};
use squall::prelude::*;
use squall::sorted::sort_small;

/// Each node's latest standing and the event at which it began, indexed by node.
#[derive(Default)]
pub(super) struct Standings(Vec<Option<(Standing, EventId)>>);

#[derive(Clone, Copy, PartialEq)]
enum Standing {
    Primary,
    Replica { primary: NodeId, is_connected: bool },
    Sentinel { primary: NodeId },
    Down { was_primary: bool },
}

impl Standings {
    pub(super) fn observe(&mut self, world: Cluster<'_>, moment: Moment) {
        let (id, standing) = match (moment, moment.node_at_rest(world)) {
            (Moment::Down(id), _) => {
                let was_primary = matches!(
                    self.get(id),
                    Some((Standing::Primary | Standing::Down { was_primary: true }, _))
                );
                (id, Standing::Down { was_primary })
            }
            (_, Some((id, Member::Sentinel(sentinel)))) => {
                (id, Standing::Sentinel { primary: sentinel.configuration().1 })
            }
            (_, Some((id, Member::Server(server)))) => match &server.upstream {
                Some(it) => {
                    (id, Standing::Replica { primary: it.primary, is_connected: it.is_up() })
                }
                None => (id, Standing::Primary),
            },
            (_, None) => return,
        };
        if self.0.len() <= id.index() {
            self.0.resize(id.index() + 1, None);
        }
        if self.get(id).is_none_or(|(before, _)| before != standing) {
            self.0[id.index()] = Some((standing, world.event()));
        }
    }

    fn get(&self, id: NodeId) -> Option<(Standing, EventId)> {
        self.0.get(id.index()).copied().flatten()
    }

    fn nodes(&self) -> impl Iterator<Item = (NodeId, Standing, EventId)> {
        let nodes = (0..).map(NodeId::node).zip(&self.0);
        nodes.filter_map(|(id, known)| known.map(|(standing, since)| (id, standing, since)))
    }

    /// Describes two nodes whose standings conflict. The witnesses are the events at which those
    /// standings began, the later one last.
    pub(super) fn explain(&self, world: Cluster<'_>) -> (String, Vec<EventId>) {
        let Some((primary, ..)) = self.nodes().find(|(_, it, _)| *it == Standing::Primary) else {
            let crashed = Standing::Down { was_primary: true };
            let is_server = |it: Standing| it == crashed || matches!(it, Standing::Replica { .. });
            let servers = self.nodes().filter(|(_, standing, _)| is_server(*standing));
            let last = servers.max_by_key(|(_, standing, since)| (*standing == crashed, *since));
            let mut sentinels =
                self.nodes().filter(|(_, it, _)| matches!(it, Standing::Sentinel { .. }));
            let nodes = sentinels.next().into_iter().chain(last).map(|(id, ..)| id);
            return self.describe(world, "no running server is a primary", nodes);
        };
        let mut primaries = self.nodes().filter(|(_, standing, _)| *standing == Standing::Primary);
        if let Some((other, ..)) = primaries.nth(1) {
            return self.describe(world, "two servers are primaries", [primary, other]);
        }
        let dissenter = self.nodes().find(|&(_, standing, _)| match standing {
            Standing::Replica { primary: own, is_connected } => own != primary || !is_connected,
            Standing::Sentinel { primary: own } => own != primary,
            Standing::Primary | Standing::Down { .. } => false,
        });
        if let Some((id, ..)) = dissenter {
            return self.describe(world, "not all nodes follow one primary", [primary, id]);
        }
        let server = |id| match world.node(id) {
            Some(Member::Server(server)) => Some(&**server),
            _ => None,
        };
        let behind = self.nodes().find_map(|(id, ..)| {
            let problem = describe_difference(server(id)?, server(primary)?)?;
            Some((id, format!("{} {problem}", world.name(id))))
        });
        match behind {
            Some((id, problem)) => self.describe(world, &problem, [primary, id]),
            None => ("some node was always busy or behind".to_string(), Vec::new()),
        }
    }

    fn describe(
        &self,
        world: Cluster<'_>,
        problem: &str,
        nodes: impl IntoIterator<Item = NodeId>,
    ) -> (String, Vec<EventId>) {
        let (mut text, mut witnesses) = (problem.to_string(), Vec::new());
        for id in nodes {
            let Some((standing, since)) = self.get(id) else { continue };
            let state = match standing {
                Standing::Primary => "been a primary".to_string(),
                Standing::Replica { primary, is_connected: true } => {
                    format!("followed {}", world.name(primary))
                }
                Standing::Replica { primary, is_connected: false } => {
                    format!("had no link to its primary {}", world.name(primary))
                }
                Standing::Sentinel { primary } => {
                    format!("regarded {} as the primary", world.name(primary))
                }
                Standing::Down { .. } => "been down".to_string(),
            };
            text += &format!("; {} has {state} since {since}", world.name(id));
            witnesses.push(since);
        }
        sort_small(&mut witnesses);
        (text, witnesses)
    }
}

fn describe_difference(replica: &Server, primary: &Server) -> Option<String> {
    let (own, expected) = (replica.history.position(), primary.history.position());
    if own != expected {
        return Some(format!("is at {own}, but its primary is at {expected}"));
    }
    let differs = replica.history.data != primary.history.data;
    differs.then(|| format!("and its primary have different data at {own}"))
}
