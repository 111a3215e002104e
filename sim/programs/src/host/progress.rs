//! How far the cluster has come: which nodes are ready, and which setup commands, drivers and final
//! checks have run. It outlives reboots, and decides which command is due on which node.

use crate::config::{Config, Driver, FinalCheck, Setup, founders_of, select_nodes};
use squall::engine::plan::Plan;
use squall::engine::scenario::Roster;
use squall::prelude::*;

/// How long a command may take if it has no `within`.
pub(crate) const DEFAULT_COMMAND_TIMEOUT: Span = Span::secs(60);
/// A node that has been down for this long in the calm will not come back.
const GONE_AFTER: Span = Span::secs(2);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    /// A spare that has not joined.
    Absent,
    Down,
    Starting,
    Ready,
}

struct Member {
    status: Status,
    since: Span,
    has_been_ready: bool,
    has_started: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    Setup,
    Driver,
    FinalCheck,
}

impl Purpose {
    /// Returns the name of the property that a failed driver or final check violates.
    pub(crate) fn property(self) -> &'static str {
        if self == Purpose::Driver { "drivers" } else { "final-checks" }
    }
}

/// A command on one node.
pub(crate) struct Assignment {
    pub(crate) purpose: Purpose,
    /// The prefix of its log lines.
    pub(crate) name: String,
    /// Its subject in sentences, such as ``the driver `orders` ``.
    pub(crate) title: String,
    pub(crate) words: Vec<String>,
    node: NodeId,
    every: Option<Span>,
    within: Option<Span>,
    is_running: bool,
    has_started: bool,
    /// When it last exited by itself.
    exited_at: Option<Span>,
}

impl Assignment {
    fn new(purpose: Purpose, name: &str, title: String, node: NodeId, words: &[String]) -> Self {
        Assignment {
            purpose,
            name: name.to_string(),
            title,
            words: words.to_vec(),
            node,
            every: None,
            within: None,
            is_running: false,
            has_started: false,
            exited_at: None,
        }
    }
}

/// All times count from the first boot, so they include the prelude.
pub(crate) struct ClusterProgress {
    now: Span,
    /// Time 0 of the run, or `None` during the prelude.
    origin: Option<Span>,
    duration: Span,
    storm: Span,
    members: Vec<Member>,
    /// The setup commands, the drivers and the final checks, in this order.
    assignments: Vec<Assignment>,
    is_set_up: bool,
    last_progress: Span,
    /// No start of a program takes longer than this.
    stall_timeout: Span,
}

impl ClusterProgress {
    pub(crate) fn new(plan: &Plan, config: &Config, roster: &Roster) -> ClusterProgress {
        let member = |node| Member {
            status: if roster.is_spare(node) { Status::Absent } else { Status::Down },
            since: Span::ZERO,
            has_been_ready: false,
            has_started: false,
        };
        let limits = config.programs.values().filter_map(|it| it.ready.as_ref()?.within);
        let longest_start = limits.map(Span::from).max().unwrap_or(Span::ZERO);
        ClusterProgress {
            now: Span::ZERO,
            origin: None,
            duration: plan.scenario.duration,
            storm: plan.scenario.duration.saturating_sub(plan.scenario.calm),
            members: roster.nodes().map(member).collect(),
            assignments: assign(config, roster),
            is_set_up: false,
            last_progress: Span::ZERO,
            stall_timeout: longest_start + DEFAULT_COMMAND_TIMEOUT + GONE_AFTER,
        }
    }

    pub(super) fn set_prelude_time(&mut self, elapsed: Span) {
        self.now = elapsed;
    }

    /// Makes the present time 0 of the run.
    pub(crate) fn begin_run(&mut self) {
        self.origin = Some(self.now);
    }

    /// Advances to the time of the current event.
    pub(crate) fn follow_run(&mut self) {
        if let Some((origin, current)) = self.origin.zip(squall::current()) {
            self.now = origin + Span::nanos(current.time.as_nanos());
        }
    }

    pub(crate) fn is_in_prelude(&self) -> bool {
        self.origin.is_none()
    }

    pub(crate) fn set_status(&mut self, node: NodeId, status: Status) {
        let member = &mut self.members[node.index()];
        (member.status, member.since) = (status, self.now);
        if status == Status::Ready && !std::mem::replace(&mut member.has_been_ready, true) {
            self.record_progress();
        }
        self.update_set_up();
    }

    /// Records that all processes of a node have been killed.
    pub(super) fn record_crash(&mut self, node: NodeId) {
        self.follow_run();
        let own = self.assignments.iter_mut().filter(|it| it.node == node);
        own.for_each(|assignment| assignment.is_running = false);
        if matches!(self.members[node.index()].status, Status::Starting | Status::Ready) {
            self.set_status(node, Status::Down);
        }
    }

    /// Returns true if a node may start its program. Only its first start waits for `after`.
    pub(crate) fn admit(&mut self, node: NodeId, after: &[String], roster: &Roster) -> bool {
        let mut dependencies = after.iter().flat_map(|kind| founders_of(kind, roster));
        let is_admitted = self.members[node.index()].has_started
            || dependencies.all(|other| self.is_settled(&self.members[other.index()]));
        self.members[node.index()].has_started = is_admitted;
        is_admitted
    }

    pub(crate) fn record_progress(&mut self) {
        self.last_progress = self.now;
    }

    /// Returns true once all programs have been ready and all setup commands have succeeded.
    pub(crate) fn is_set_up(&self) -> bool {
        self.is_set_up
    }

    /// Returns true if nothing has happened for so long that what is left will never happen.
    pub(crate) fn is_stalled(&self) -> bool {
        let end = self.origin.map_or(Span::ZERO, |origin| origin + self.duration);
        self.now > self.last_progress.max(end) + self.stall_timeout
            && !self.assignments.iter().any(|assignment| assignment.is_running)
    }

    /// Returns true if the run must go on for a command that has not finished.
    pub(crate) fn has_work(&self) -> bool {
        self.assignments.iter().any(|it| !self.has_finished(it)) && !self.is_stalled()
    }

    /// Returns true if a command of `node` only waits for other nodes.
    pub(crate) fn is_waiting(&self, node: NodeId) -> bool {
        let mut own = self.assignments.iter().filter(|it| it.node == node && !it.is_running);
        own.any(|assignment| match assignment.purpose {
            Purpose::Setup => assignment.exited_at.is_none(),
            Purpose::Driver => !assignment.has_started,
            Purpose::FinalCheck => assignment.exited_at.is_none() && self.is_calm(),
        })
    }

    /// Returns how long it is until the calm begins or a driver of `node` is repeated.
    pub(crate) fn time_until_next(&self, node: NodeId) -> Option<Span> {
        let calm = self.origin? + self.storm;
        let own = self.assignments.iter().filter(|it| it.node == node && !it.is_running);
        let times = own.map(|it| it.exited_at.zip(it.every).map_or(calm, |(at, every)| at + every));
        times.filter(|time| *time > self.now).min().map(|time| time.saturating_sub(self.now))
    }

    /// Marks the next command that is due on `node` as running. Returns its index and its timeout.
    pub(crate) fn start_next(&mut self, node: NodeId) -> Option<(usize, Span)> {
        self.update_set_up();
        let index = (0..self.assignments.len())
            .find(|index| self.assignments[*index].node == node && self.is_due(*index))?;
        let remaining =
            self.origin.map_or(Span::ZERO, |it| (it + self.duration).saturating_sub(self.now));
        let assignment = &mut self.assignments[index];
        (assignment.is_running, assignment.has_started) = (true, true);
        let slack = if assignment.purpose == Purpose::Driver { remaining } else { Span::ZERO };
        Some((index, assignment.within.unwrap_or(DEFAULT_COMMAND_TIMEOUT + slack)))
    }

    pub(crate) fn assignment(&self, index: usize) -> &Assignment {
        &self.assignments[index]
    }

    /// Returns the words of all commands that run on `node`.
    pub(crate) fn words_on(&self, node: NodeId) -> impl Iterator<Item = &String> {
        self.assignments.iter().filter(move |it| it.node == node).flat_map(|it| &it.words)
    }

    pub(crate) fn record_exit(&mut self, index: usize) {
        let assignment = &mut self.assignments[index];
        (assignment.is_running, assignment.exited_at) = (false, Some(self.now));
        self.record_progress();
        self.update_set_up();
    }

    /// Describes the first command without which the run has no verdict.
    pub(crate) fn describe_unfinished(&self, roster: &Roster) -> Option<String> {
        let is_missing = |it: &&Assignment| match it.purpose {
            Purpose::Driver => it.is_running || !self.has_started_anywhere(it),
            Purpose::Setup | Purpose::FinalCheck => it.exited_at.is_none(),
        };
        let missing = self.assignments.iter().find(is_missing)?;
        let verb = if missing.has_started { "did not finish" } else { "never ran" };
        let message = format!("{} {verb} on {}", missing.title, roster.name(missing.node));
        Some(message + &self.describe_obstacles(roster))
    }

    /// Returns a suffix such as `; db1 is down; web1 is not ready`.
    pub(crate) fn describe_obstacles(&self, roster: &Roster) -> String {
        let describe = |(node, member): (NodeId, &Member)| match member.status {
            Status::Down => Some(format!("; {} is down", roster.name(node))),
            Status::Starting => Some(format!("; {} is not ready", roster.name(node))),
            Status::Absent | Status::Ready => None,
        };
        roster.nodes().zip(&self.members).filter_map(describe).collect()
    }

    /// Describes the drivers that never ran to their end on a node.
    pub(crate) fn describe_interrupted(&self, roster: &Roster) -> Vec<String> {
        let describe = |it: &Assignment| {
            format!("a fault kept {} from finishing on {}", it.title, roster.name(it.node))
        };
        let drivers = self.assignments.iter().filter(|it| it.purpose == Purpose::Driver);
        drivers.filter(|it| it.exited_at.is_none()).map(describe).collect()
    }

    fn has_started_anywhere(&self, driver: &Assignment) -> bool {
        self.assignments.iter().any(|other| other.title == driver.title && other.has_started)
    }

    fn is_calm(&self) -> bool {
        self.origin.is_some_and(|origin| self.now >= origin + self.storm)
    }

    fn is_gone(&self, member: &Member) -> bool {
        let is_overdue = |origin| self.now >= member.since.max(origin + self.storm) + GONE_AFTER;
        member.status == Status::Down && self.origin.is_some_and(is_overdue)
    }

    /// Returns true if there is no reason to wait for a node.
    fn is_settled(&self, member: &Member) -> bool {
        matches!(member.status, Status::Absent | Status::Ready) || self.is_gone(member)
    }

    fn update_set_up(&mut self) {
        let mut setup = self.assignments.iter().filter(|it| it.purpose == Purpose::Setup);
        self.is_set_up = self.is_set_up
            || setup.all(|it| it.exited_at.is_some())
                && self.members.iter().all(|it| it.has_been_ready || self.is_settled(it));
    }

    fn has_finished(&self, assignment: &Assignment) -> bool {
        if assignment.purpose != Purpose::Driver {
            return assignment.exited_at.is_some();
        }
        let member = &self.members[assignment.node.index()];
        let is_over = assignment.has_started && (assignment.every.is_none() || self.is_calm());
        !assignment.is_running && (is_over || self.is_gone(member))
    }

    fn is_due(&self, index: usize) -> bool {
        let assignment = &self.assignments[index];
        if assignment.is_running || self.has_finished(assignment) {
            return false;
        }
        let is_next = || {
            self.assignments[..index].iter().all(|earlier| self.has_finished(earlier))
                && self.members.iter().all(|member| self.is_settled(member))
        };
        match assignment.purpose {
            Purpose::Setup => is_next(),
            Purpose::Driver => {
                let next = assignment.exited_at.zip(assignment.every).map(|(at, every)| at + every);
                self.is_set_up && !self.is_in_prelude() && next.is_none_or(|at| at <= self.now)
            }
            Purpose::FinalCheck => self.is_calm() && is_next(),
        }
    }
}

fn assign(config: &Config, roster: &Roster) -> Vec<Assignment> {
    let mut assignments = Vec::new();
    for (index, Setup { on, command, within }) in config.setup.iter().enumerate() {
        for node in select_nodes(on, roster).into_iter().take(1) {
            let title = format!("setup command {}", index + 1);
            let new = Assignment::new(Purpose::Setup, "setup", title, node, command);
            assignments.push(Assignment { within: within.map(Span::from), ..new });
        }
    }
    for Driver { name, on, command, every, within } in &config.drivers {
        for node in select_nodes(on, roster) {
            let title = format!("the driver `{name}`");
            let new = Assignment::new(Purpose::Driver, name, title, node, command);
            let (every, within) = (every.map(Span::from), within.map(Span::from));
            assignments.push(Assignment { every, within, ..new });
        }
    }
    for FinalCheck { name, on, command, within } in &config.final_checks {
        for node in select_nodes(on, roster).into_iter().take(1) {
            let title = format!("the final check `{name}`");
            let new = Assignment::new(Purpose::FinalCheck, name, title, node, command);
            assignments.push(Assignment { within: within.map(Span::from), ..new });
        }
    }
    assignments
}
