//! Monitors for Raft's cluster-wide properties.
//!
//! The monitors are incremental: they check only the changes since they last observed a server, so
//! the cost per event does not depend on the log length.

mod entries;
mod states;

use super::log::{Index, Log, Position, Term};
use entries::{CommitDurability, LeaderCompleteness, LogMatching};
use squall::prelude::*;
use squall::sorted::VecMap;
use states::StateMachineSafety;
use std::borrow::Cow;
use std::cell::RefCell;
use std::rc::Rc;

type Verdict = Result<(), PropertyFailure>;
type Cluster<'a, P> = &'a dyn World<P>;

/// The server state that the monitors inspect. Both Raft implementations provide it.
pub(super) trait ObservedServer: Node {
    /// Returns the current term.
    fn term(&self) -> Term;
    /// Returns the candidate that the server voted for in the current term.
    fn vote(&self) -> Option<NodeId>;
    fn is_leader(&self) -> bool;
    fn log(&self) -> &Log;
    /// Returns the commit index.
    fn commit(&self) -> Index;
    /// Returns the index of the last applied entry.
    fn applied(&self) -> Index;
    /// Returns the members according to the committed entries.
    fn members(&self) -> Cow<'_, [NodeId]>;
    /// Returns the members according to the whole log, including uncommitted entries.
    fn latest_members(&self) -> &[NodeId];
    /// Returns a hash of the applied state.
    fn fingerprint(&self) -> u64;
}

/// A protocol whose nodes are Raft servers.
pub(super) trait RaftProtocol: Protocol<Node: ObservedServer> {}

impl<P: Protocol<Node: ObservedServer>> RaftProtocol for P {}

/// A cheap summary that changes whenever the monitored state changes. The log's bounds and
/// truncation count are enough, because entries are never modified in place.
#[derive(PartialEq)]
struct ServerSummary {
    term: Term,
    vote: Option<NodeId>,
    is_leader: bool,
    commit: Index,
    applied: Index,
    log: [Position; 2],
    truncations: u64,
}

impl ServerSummary {
    fn new<P: RaftProtocol>(server: &P::Node) -> ServerSummary {
        let log = server.log();
        ServerSummary {
            term: server.term(),
            vote: server.vote(),
            is_leader: server.is_leader(),
            commit: server.commit(),
            applied: server.applied(),
            log: [log.base(), log.last()],
            truncations: log.truncations().0,
        }
    }
}

/// Returns all properties of Raft.
pub(super) fn properties<P: RaftProtocol>() -> Properties<P> {
    let (mut elections, mut logs) = (ElectionSafety::default(), LogMatching::default());
    let (mut leaders, mut machines) =
        (LeaderCompleteness::default(), StateMachineSafety::default());
    let (mut terms, mut commits) = (MonotonicTerm::default(), MonotonicCommit::default());
    let (mut disks, mut changes) = (CommitDurability::default(), LeaderChange::default());
    let all_applied = Rc::new(RefCell::new(AllApplied::default()));
    let for_explanation = Rc::clone(&all_applied);
    Properties::none()
        .skip_unchanged(ServerSummary::new::<P>)
        .always(
            "election-safety",
            "At most one leader is elected in a term (dissertation figure 3.2, §3.4).",
            move |world, moment| elections.observe(world, moment),
        )
        .always(
            "log-matching",
            "Entries with the same index and term are equal, as are all before them (figure 3.2, \
             §3.5).",
            move |world, moment| logs.observe(world, moment),
        )
        .always(
            "leader-completeness",
            "A committed entry is in the log of every later leader (figure 3.2, §3.6).",
            move |world, moment| leaders.observe(world, moment),
        )
        .always(
            "state-machine-safety",
            "No two servers apply different entries at the same index, or reach different states \
             with the same entries (figure 3.2, §3.6.3).",
            move |world, moment| machines.observe(world, moment),
        )
        .always(
            "monotonic-term",
            "A server's term never decreases, not even across a restart (§3.3, §3.8).",
            move |world, moment| terms.observe(world, moment),
        )
        .always(
            "monotonic-commit",
            "A server's commit index never decreases, except across a restart (figure 3.1).",
            move |world, moment| commits.observe(world, moment),
        )
        .always(
            "durable-on-majority",
            "Committed entries remain on a majority of disks after any crash (§3.8).",
            move |world, moment| disks.observe(world, moment),
        )
        .sometimes(
            "leader-change",
            "A term has a different leader than the one before it.",
            move |world, moment| changes.observe(world, moment),
        )
        .eventually(
            "all-applied",
            "Every running server applies all entries that any server has applied (§3.6.3).",
            move |world, moment| all_applied.borrow_mut().observe(world, moment),
        )
        .explain_with_witnesses(move |world| for_explanation.borrow().explain_lag(world))
}

/// A table with one value per server, which grows on demand.
#[derive(Default)]
struct PerNode<T>(Vec<T>);

impl<T: Default> PerNode<T> {
    fn get_mut(&mut self, id: NodeId) -> &mut T {
        get_or_grow(&mut self.0, id.index())
    }

    fn get(&self, id: NodeId) -> T
    where
        T: Copy,
    {
        self.0.get(id.index()).copied().unwrap_or_default()
    }
}

/// A table with an optional value per log index, which grows on demand.
struct PerIndex<T>(Vec<Option<T>>);

impl<T> Default for PerIndex<T> {
    fn default() -> PerIndex<T> {
        PerIndex(Vec::new())
    }
}

impl<T> PerIndex<T> {
    fn get_mut(&mut self, index: Index) -> &mut Option<T> {
        get_or_grow(&mut self.0, index.count() as usize)
    }
}

/// Returns the element at index `at`, growing the list with default values if necessary.
#[inline]
fn get_or_grow<T: Default>(list: &mut Vec<T>, at: usize) -> &mut T {
    #[cold]
    fn grow<T: Default>(list: &mut Vec<T>, at: usize) {
        list.resize_with(at + 1, T::default);
    }
    if list.len() <= at {
        grow(list, at);
    }
    &mut list[at]
}

/// Checks that each term has at most one leader. Votes are recorded to explain a violation.
#[derive(Default)]
struct ElectionSafety {
    leaders: VecMap<Term, (NodeId, EventId)>,
    /// The most recently observed leader.
    last_leader: Option<(Term, NodeId)>,
    votes: PerNode<Vec<ObservedVote>>,
}

/// A vote, and the event at which it was first observed.
#[derive(Clone, Copy)]
struct ObservedVote {
    term: Term,
    candidate: NodeId,
    event: EventId,
}

impl ElectionSafety {
    fn observe<P: RaftProtocol>(&mut self, world: Cluster<'_, P>, moment: Moment) -> Verdict {
        let Some((id, replica)) = moment.node_at_rest(world) else { return Ok(()) };
        let (term, event) = (replica.term(), world.event());
        if let Some(candidate) = replica.vote() {
            let votes = self.votes.get_mut(id);
            if votes.last().is_none_or(|last| (last.term, last.candidate) != (term, candidate)) {
                votes.push(ObservedVote { term, candidate, event });
            }
        }
        if !replica.is_leader() || self.last_leader == Some((term, id)) {
            return Ok(());
        }
        let (first, since) = *self.leaders.entry(term).or_insert((id, event));
        self.last_leader = Some((term, first));
        if first == id {
            return Ok(());
        }
        let both = format!("{} and {} both led term {term}", world.name(first), world.name(id));
        let Some((voter, one, other)) = self.find_double_vote(term, (first, id)) else {
            return Err(
                PropertyFailure::new("two-leaders", format!("{both}.")).with_witnesses([since])
            );
        };
        let voter = world.name(voter);
        let message =
            format!("{both}: {voter} voted for the first at {one} and for the second at {other}.");
        Err(PropertyFailure::new("two-leaders", message).with_witnesses([one, since, other]))
    }

    /// Finds a server that voted for both candidates in `term`, and the events of the two votes.
    fn find_double_vote(
        &self,
        term: Term,
        (first, second): (NodeId, NodeId),
    ) -> Option<(NodeId, EventId, EventId)> {
        let at = |votes: &[ObservedVote], candidate| {
            let vote = votes.iter().find(|vote| (vote.term, vote.candidate) == (term, candidate));
            vote.map(|vote| vote.event)
        };
        let servers = (0..).map(NodeId::node).zip(&self.votes.0);
        let mut both = servers
            .filter_map(|(voter, votes)| Some((voter, at(votes, first)?, at(votes, second)?)));
        both.next()
    }
}

/// Checks that terms never decrease. Stores each server's last observed term and its event.
#[derive(Default)]
struct MonotonicTerm(PerNode<(Term, EventId)>);

impl MonotonicTerm {
    fn observe<P: RaftProtocol>(&mut self, world: Cluster<'_, P>, moment: Moment) -> Verdict {
        let Some((id, replica)) = moment.node_at_rest(world) else { return Ok(()) };
        let term = replica.term();
        let (before, previous_event) = std::mem::replace(self.0.get_mut(id), (term, world.event()));
        if term >= before {
            return Ok(());
        }
        let message = format!("{} went from term {before} back to term {term}.", world.name(id));
        Err(PropertyFailure::new("term-went-back", message).with_witnesses([previous_event]))
    }
}

/// Checks that commit indices never decrease, except across a restart. Stores each server's last
/// observed commit index and its event.
#[derive(Default)]
struct MonotonicCommit(PerNode<(Index, EventId)>);

impl MonotonicCommit {
    fn observe<P: RaftProtocol>(&mut self, world: Cluster<'_, P>, moment: Moment) -> Verdict {
        if let Moment::Down(id) = moment {
            *self.0.get_mut(id) = (Index::ZERO, world.event());
        }
        let Some((id, replica)) = moment.node_at_rest(world) else { return Ok(()) };
        let commit = replica.commit();
        let (before, previous_event) =
            std::mem::replace(self.0.get_mut(id), (commit, world.event()));
        if commit >= before {
            return Ok(());
        }
        let (name, term) = (world.name(id), replica.term());
        let message =
            format!("{name}'s commit index went from {before} back to {commit} in term {term}.");
        Err(PropertyFailure::new("commit-went-back", message).with_witnesses([previous_event]))
    }
}

/// Detects a change of leader. Stores the latest term that had a leader, and that leader.
#[derive(Default)]
struct LeaderChange(Option<(Term, NodeId)>);

impl LeaderChange {
    fn observe<P: RaftProtocol>(&mut self, world: Cluster<'_, P>, moment: Moment) -> bool {
        let Some((id, replica)) = moment.node_at_rest(world) else { return false };
        let term = replica.term();
        if !replica.is_leader() || self.0.is_some_and(|(latest, _)| latest >= term) {
            return false;
        }
        self.0.replace((term, id)).is_some_and(|(_, before)| before != id)
    }
}

/// The members of the cluster according to the server with the highest commit index.
#[derive(Default)]
struct Members {
    commit: Index,
    nodes: Vec<NodeId>,
    /// The members including any uncommitted change, which leaders already use for quorums (§4.1).
    next: Vec<NodeId>,
    /// The other values that `next` has had since `nodes` last changed. A follower can learn of a
    /// commit before it has the change under which the leader committed.
    passed: Vec<Vec<NodeId>>,
}

impl Members {
    /// Updates the members from a server's state. Returns true if they changed.
    fn update(&mut self, replica: &impl ObservedServer) -> bool {
        if replica.commit() < self.commit || self.is_up_to_date(replica) {
            return false;
        }
        self.commit = replica.commit();
        if replica.latest_members() != self.next {
            let passed = std::mem::replace(&mut self.next, replica.latest_members().to_vec());
            if !passed.is_empty() && !self.passed.contains(&passed) {
                self.passed.push(passed);
            }
        }
        let nodes = replica.members();
        let changed = self.nodes != *nodes;
        if changed {
            self.nodes = nodes.into_owned();
            self.passed.clear();
        }
        changed
    }

    fn is_up_to_date(&self, replica: &impl ObservedServer) -> bool {
        replica.commit() == self.commit && replica.latest_members() == self.next
    }
}

/// A server's applied index, with the event at which the index last changed or the server started.
#[derive(Clone, Copy)]
struct AppliedProgress {
    server: NodeId,
    index: Index,
    event: EventId,
}

/// Describes the end of a server's log, or why that cannot be observed.
fn describe_log<P: RaftProtocol>(world: Cluster<'_, P>, id: NodeId) -> String {
    let name = world.name(id);
    match world.node(id).map(|replica| replica.log().last()) {
        Some(last) => format!("{name}'s log ends at index {} of term {}", last.index, last.term),
        None if world.is_up(id) => format!("{name} is still busy or paused"),
        None => format!("{name} is down"),
    }
}

/// Checks that every running member reaches a goal index, which then advances to the highest
/// applied index. A goal is needed because under load the applied indices may never be equal.
#[derive(Default)]
struct AllApplied {
    members: Members,
    goal: Index,
    /// The first server to reach the highest applied index.
    furthest: Option<AppliedProgress>,
    /// The applied index of each running server.
    applied: PerNode<Option<Index>>,
    /// The number of running members that have not reached the goal.
    behind: usize,
    /// The event at which each server last started or changed its applied index.
    changed_at: PerNode<EventId>,
}

impl AllApplied {
    fn observe<P: RaftProtocol>(&mut self, world: Cluster<'_, P>, moment: Moment) -> bool {
        let (id, replica) = match moment {
            Moment::Rest(id) => (id, world.node(id)),
            Moment::Down(id) => (id, None),
            Moment::Mark(..) => return false,
        };
        if replica.is_some_and(|replica| self.members.update(replica)) {
            self.behind = self.count_behind();
        }
        let now = replica.map(ObservedServer::applied);
        let before = std::mem::replace(self.applied.get_mut(id), now);
        if now != before {
            *self.changed_at.get_mut(id) = world.event();
            if now > self.furthest.map(|furthest| furthest.index) {
                self.furthest = self.progress(id);
            }
            let member = self.members.nodes.contains(&id);
            let lags = |applied: &Option<Index>| member && applied.is_some_and(|at| at < self.goal);
            self.behind = self.behind + usize::from(lags(&now)) - usize::from(lags(&before));
        }
        if self.behind > 0 {
            return false;
        }
        if let Some(furthest) = self.furthest
            && self.goal < furthest.index
        {
            self.goal = furthest.index;
            self.behind = self.count_behind();
        }
        true
    }

    fn count_behind(&self) -> usize {
        let applied = |id: &NodeId| self.applied.0.get(id.index()).copied().flatten();
        let up = self.members.nodes.iter().filter_map(applied);
        up.filter(|at| *at < self.goal).count()
    }

    /// Returns the last observed progress of a running server.
    fn progress(&self, server: NodeId) -> Option<AppliedProgress> {
        let index = self.applied.get(server)?;
        Some(AppliedProgress { server, index, event: self.changed_at.get(server) })
    }

    /// Describes the gap between the lowest and the highest applied index, counting busy servers.
    /// Also returns the witness events. The last of them is the lagging server's latest progress.
    fn explain_lag<P: RaftProtocol>(&self, world: Cluster<'_, P>) -> (String, Vec<EventId>) {
        let members = self.members.nodes.iter().filter_map(|id| self.progress(*id));
        let running = (0..world.size()).filter_map(|index| self.progress(NodeId::node(index)));
        let behind = members.min_by_key(|progress| progress.index);
        let ahead = self.furthest.into_iter().chain(running).max_by_key(|progress| progress.index);
        let (behind, ahead) = match (behind, ahead) {
            (Some(behind), Some(ahead)) if behind.index < ahead.index => (behind, ahead),
            _ => return ("no server is idle".to_string(), Vec::new()),
        };
        let mut reason = format!(
            "{} has been at applied index {} since {}, while {} reached {} at {}; {}",
            world.name(behind.server),
            behind.index,
            behind.event,
            world.name(ahead.server),
            ahead.index,
            ahead.event,
            describe_log(world, behind.server)
        );
        if let Some(base) = world.node(behind.server).map(|replica| replica.log().base())
            && base.index > Index::ZERO
        {
            reason +=
                &format!(", after a snapshot up to index {} of term {}", base.index, base.term);
        }
        if ahead.server != behind.server {
            reason += &format!("; {}", describe_log(world, ahead.server));
        }
        (reason, vec![ahead.event, behind.event])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Config, Raft, Replica};

    /// A cluster with a single idle server.
    struct SingleServer(Replica);

    impl World<Raft> for SingleServer {
        fn time(&self) -> Time {
            Time::ZERO
        }
        fn event(&self) -> EventId {
            EventId::BEGINNING
        }
        fn config(&self) -> &Config {
            &self.0.config
        }
        fn size(&self) -> u32 {
            1
        }
        fn name(&self, node: NodeId) -> String {
            node.to_string()
        }
        fn node(&self, _: NodeId) -> Option<&Replica> {
            Some(&self.0)
        }
        fn is_up(&self, _: NodeId) -> bool {
            true
        }
        fn disk(&self, _: NodeId) -> &Disk {
            unreachable!("this monitor does not read disks")
        }
    }

    #[test]
    fn commit_index_may_decrease_only_across_restart() {
        let id = NodeId::node(0);
        let mut world = SingleServer(Replica::without_peers(id));
        let mut commits = MonotonicCommit::default();
        world.0.commit = Index::ZERO + 7;
        assert_eq!(commits.observe(&world, Moment::Rest(id)), Ok(()));
        assert_eq!(commits.observe(&world, Moment::Down(id)), Ok(()));
        world.0.commit = Index::ZERO + 5;
        assert_eq!(commits.observe(&world, Moment::Rest(id)), Ok(()));
        world.0.commit = Index::ZERO + 4;
        let failure =
            commits.observe(&world, Moment::Rest(id)).expect_err("the commit index decreased");
        assert_eq!(failure.reason, "commit-went-back");
        assert_eq!(failure.sentence, "n1's commit index went from 5 back to 4 in term 0.");
    }
}
