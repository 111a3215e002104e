//! Tracks which nodes are ready, and which setup commands, drivers and final checks have run. This
//! state survives node reboots, and decides which command each node starts next.

mod dependencies;
mod repetition;
mod suites;
mod test_commands;

use crate::base::Rules;
use crate::config::{Config, Driver, FinalCheck, Setup, kind_of, select_nodes};
use crate::health::{Demand, ResponseLimits};
use crate::requests::Source;
use crate::workloads::DeclaredWorkload;
use dependencies::FirstStart;
use squall::engine::plan::Plan;
use squall::engine::scenario::Roster;
use squall::prelude::*;
use std::rc::Rc;
use suites::Suite;
use test_commands::{Slot, Template};

/// The timeout of a command that does not set `within`.
pub(crate) const DEFAULT_COMMAND_TIMEOUT: Span = Span::secs(60);
/// After the faults have ended, a node that stays down for this long is assumed not to return.
const PERMANENTLY_DOWN_AFTER: Span = Span::secs(2);
/// The final health checks begin this long before the run ends, so that most finish within the run.
const FINAL_HEALTH_LEAD: Span = Span::secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    /// The node is a spare that has not joined the cluster.
    Absent,
    Down,
    Starting,
    Ready,
}

struct NodeProgress {
    status: Status,
    since: Span,
    has_been_ready: bool,
    /// When the node first became ready after its latest boot.
    booted_at: Option<Span>,
    /// The first node of this node's kind, which serves as an id for the kind.
    kind: Option<NodeId>,
    /// Set once the node has been allowed to start its program.
    first_start: Option<FirstStart>,
    has_ready_condition: bool,
    /// Whether the node's readiness condition is a command.
    has_health_check: bool,
    /// Set if the program counts as ready as soon as its node reboots.
    shortcut: Option<Shortcut>,
}

/// Why a program is ready at once when its node boots again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shortcut {
    /// The program has met `ready.completes`, and does not start again.
    Completed,
    /// The program has met `ready.settles` without opening a port.
    Settled,
}

/// The variants are in the order of their phases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd)]
pub(crate) enum CommandPurpose {
    Setup,
    Driver,
    FinalCheck,
}

impl CommandPurpose {
    /// Returns the name of the property that a failed driver or final check violates.
    pub(crate) fn property(self) -> &'static str {
        if self == CommandPurpose::Driver { "drivers" } else { "final-checks" }
    }
}

/// A setup command, driver or final check that is assigned to one node.
pub(crate) struct AssignedCommand {
    pub(crate) purpose: CommandPurpose,
    /// The name that prefixes the command's log lines.
    pub(crate) name: String,
    /// How messages refer to the command, such as ``the driver `orders` ``.
    pub(crate) title: String,
    pub(crate) words: Vec<String>,
    pub(crate) node: NodeId,
    pub(crate) reads_history: bool,
    every: Option<Span>,
    within: Option<Span>,
    is_running: bool,
    has_started: bool,
    last_start: Span,
    /// When the command last exited, not counting kills by a fault.
    exited_at: Option<Span>,
    /// Present if the command belongs to a test template.
    slot: Option<Slot>,
    /// Present if the command is an ordinary test.
    suite: Option<Suite>,
}

impl AssignedCommand {
    fn new(
        purpose: CommandPurpose,
        name: &str,
        title: String,
        node: NodeId,
        words: &[String],
    ) -> Self {
        AssignedCommand {
            purpose,
            name: name.to_string(),
            title,
            words: words.to_vec(),
            node,
            reads_history: false,
            every: None,
            within: None,
            is_running: false,
            has_started: false,
            last_start: Span::ZERO,
            exited_at: None,
            slot: None,
            suite: None,
        }
    }

    pub(crate) fn is_ordinary_test(&self) -> bool {
        self.suite.is_some()
    }

    /// Returns the command's category in the request table, or `None` for a setup command.
    pub(crate) fn source(&self) -> Option<Source> {
        match self.purpose {
            _ if self.is_ordinary_test() => Some(Source::Test),
            CommandPurpose::Setup => None,
            CommandPurpose::Driver => Some(Source::Driver),
            CommandPurpose::FinalCheck => Some(Source::FinalCheck),
        }
    }
}

/// The readiness of all nodes and the state of their commands. All times count from the first boot,
/// which is before time 0 if the scenario sets `start = "ready"`.
pub(crate) struct ClusterProgress {
    now: Span,
    /// The value of `now` at time 0 of the run, or `None` while programs start up before time 0.
    origin: Option<Span>,
    /// The value of [`Run::duration`](super::Run::duration).
    duration: Span,
    storm: Span,
    calm: Span,
    /// The time by which the workload's last operation has ended or timed out, counted from time 0.
    workload_end: Span,
    /// The operations of `config.operations`, whose history a final check can read.
    pub(crate) declared: Option<Rc<DeclaredWorkload>>,
    members: Vec<NodeProgress>,
    /// How long a program waits for an `after_start` dependency to become ready, counted from that
    /// dependency's start. After this time, the program starts anyway.
    head_start: Span,
    /// The setup commands, the drivers and the final checks, in this order.
    assignments: Vec<AssignedCommand>,
    template: Template,
    is_set_up: bool,
    last_progress: Span,
    /// How long the cluster may go without progress before it counts as stalled. This exceeds every
    /// readiness timeout.
    stall_timeout: Span,
    default_command_timeout: Span,
    /// Whether and why the repeating drivers must send more requests for `checks.responds_within`.
    demand: Demand,
    /// The value of [`ResponseLimits::total`], or zero.
    recovery: Span,
    /// How long ordinary tests may keep failing after the faults have ended.
    test_recovery: Option<Span>,
    /// The total time during which faults were active, and when that total last grew.
    fault_time: (Span, Time),
    /// Warnings about possible failures that were tolerated, as pairs of reason code and sentence.
    pub(crate) doubts: Vec<(&'static str, String)>,
}

impl ClusterProgress {
    pub(crate) fn new(
        plan: &Plan,
        config: &Config,
        roster: &Roster,
        duration: Span,
        rules: Rules,
    ) -> Self {
        let ready = |node| config.programs.get(kind_of(node, roster))?.ready.as_ref();
        let member = |node| NodeProgress {
            status: if roster.is_spare(node) { Status::Absent } else { Status::Down },
            since: Span::ZERO,
            has_been_ready: false,
            booted_at: None,
            kind: roster.nodes().find(|other| roster.kind_of(*other) == roster.kind_of(node)),
            has_ready_condition: ready(node).is_some(),
            has_health_check: ready(node).is_some_and(|ready| ready.command.is_some()),
            first_start: None,
            shortcut: None,
        };
        let limits = config.programs.values().filter_map(|it| it.ready.as_ref()?.within);
        let scheduled = config.programs.values().filter_map(crate::process::schedule_limit);
        let longest_start = limits.map(Span::from).chain(scheduled).max().unwrap_or(Span::ZERO);
        let allowances = config.programs.values().map(crate::process::stall_allowance);
        let default_command_timeout = allowances.fold(DEFAULT_COMMAND_TIMEOUT, Span::max);
        let limits = ResponseLimits::of(plan);
        let recovery = limits.map_or(Span::ZERO, ResponseLimits::total);
        let test_recovery =
            if config.has_tests() { crate::base::recovery_limit(plan) } else { None };
        ClusterProgress {
            test_recovery,
            fault_time: (Span::ZERO, Time::ZERO),
            demand: limits.map_or(Demand::None, |_| Demand::Request),
            recovery,
            now: Span::ZERO,
            origin: None,
            duration,
            storm: plan.scenario.duration.saturating_sub(plan.scenario.calm),
            calm: plan.scenario.calm,
            declared: None,
            workload_end: plan.scenario.duration
                + plan.workload.timeout.min(DEFAULT_COMMAND_TIMEOUT),
            members: roster.nodes().map(member).collect(),
            head_start: dependencies::draw_head_start(plan.seed, config.start, rules),
            assignments: assign_commands(config, roster),
            template: Template::default(),
            is_set_up: false,
            doubts: Vec::new(),
            last_progress: Span::ZERO,
            stall_timeout: longest_start
                + default_command_timeout
                + PERMANENTLY_DOWN_AFTER
                + recovery.max(test_recovery.unwrap_or_default()),
            default_command_timeout,
        }
    }

    pub(super) fn set_prelude_time(&mut self, elapsed: Span) {
        self.now = elapsed;
    }

    /// Records the current time as time 0 of the run.
    pub(crate) fn begin_run(&mut self) {
        self.origin = Some(self.now);
    }

    /// Sets `now` to the time of the engine's current event.
    pub(crate) fn sync_time_with_engine(&mut self) {
        if let Some((origin, current)) = self.origin.zip(squall::current()) {
            self.now = origin + Span::nanos(current.time.as_nanos());
        }
    }

    /// Returns the time since the first boot.
    pub(crate) fn elapsed(&self) -> Span {
        self.now
    }

    /// Converts a time since the first boot to the run's time, which is 0 throughout the prelude.
    pub(crate) fn time_at(&self, elapsed: Span) -> Time {
        Time::ZERO + elapsed.saturating_sub(self.origin.unwrap_or(elapsed))
    }

    pub(crate) fn time(&self) -> Time {
        self.time_at(self.now)
    }

    /// Returns the time since the first boot at which a node's status last changed.
    pub(crate) fn status_since(&self, node: NodeId) -> Span {
        self.members[node.index()].since
    }

    pub(crate) fn is_in_prelude(&self) -> bool {
        self.origin.is_none()
    }

    pub(crate) fn set_status(&mut self, node: NodeId, status: Status) {
        let member = &mut self.members[node.index()];
        (member.status, member.since) = (status, self.now);
        match status {
            Status::Ready => _ = member.booted_at.get_or_insert(self.now),
            Status::Down => member.booted_at = None,
            Status::Absent | Status::Starting => {}
        }
        if status == Status::Ready && !std::mem::replace(&mut member.has_been_ready, true) {
            self.record_progress();
        }
        self.update_is_set_up();
    }

    /// Returns whether a node is ready, or `None` if its program has no readiness condition.
    pub(crate) fn readiness(&self, node: NodeId) -> Option<bool> {
        let member = &self.members[node.index()];
        member.has_ready_condition.then_some(member.status == Status::Ready)
    }

    pub(crate) fn has_unready_node(&self) -> bool {
        self.members.iter().any(|it| matches!(it.status, Status::Down | Status::Starting))
    }

    /// Records that the end of its container has killed a command. As after a crash, the command
    /// has not failed, and a setup command or a final check runs again.
    pub(crate) fn record_interruption(&mut self, index: usize) {
        self.interrupt_test_drivers(self.assignments[index].node);
        self.assignments[index].is_running = false;
    }

    /// Records that all processes of a node have been killed.
    pub(super) fn record_crash(&mut self, node: NodeId) {
        self.sync_time_with_engine();
        self.interrupt_test_drivers(node);
        let own = self.assignments.iter_mut().filter(|it| it.node == node);
        own.for_each(|assignment| assignment.is_running = false);
        if matches!(self.members[node.index()].status, Status::Starting | Status::Ready) {
            self.set_status(node, Status::Down);
        }
    }

    pub(crate) fn shortcut(&self, node: NodeId) -> Option<Shortcut> {
        self.members[node.index()].shortcut
    }

    pub(crate) fn set_shortcut(&mut self, node: NodeId, shortcut: Shortcut) {
        self.members[node.index()].shortcut = Some(shortcut);
    }

    /// Makes a node's program start, and meet its readiness condition, again at its next boot.
    pub(crate) fn clear_shortcut(&mut self, node: NodeId) {
        self.members[node.index()].shortcut = None;
    }

    pub(crate) fn status(&self, node: NodeId) -> Status {
        self.members[node.index()].status
    }

    /// Returns true if a node has never been ready, and the cluster's start is waiting for it.
    pub(crate) fn awaits_first_readiness(&self, node: NodeId) -> bool {
        !self.is_set_up && !self.members[node.index()].has_been_ready
    }

    /// Returns true if any command that is not skipped has this `purpose`.
    pub(crate) fn has_commands(&self, purpose: CommandPurpose) -> bool {
        self.assignments.iter().any(|it| it.purpose == purpose && !self.is_skipped(it))
    }

    pub(crate) fn record_progress(&mut self) {
        self.last_progress = self.now;
    }

    /// Returns true once all programs have been ready and all setup commands have succeeded.
    pub(crate) fn is_set_up(&self) -> bool {
        self.is_set_up
    }

    /// Returns true if a node is down, or is a spare that has not joined.
    pub(crate) fn is_incomplete(&self) -> bool {
        self.members.iter().any(|member| matches!(member.status, Status::Absent | Status::Down))
    }

    /// Returns true if the cluster is idle: no command is running, and `stall_timeout` has passed
    /// since the last progress. After time 0, the timeout starts no earlier than the run's planned
    /// end.
    pub(crate) fn is_stalled(&self) -> bool {
        let end = self.origin.map_or(Span::ZERO, |origin| origin + self.duration);
        self.now > self.last_progress.max(end) + self.stall_timeout + self.template.setup_timeout()
            && !self.assignments.iter().any(|assignment| assignment.is_running)
    }

    /// Returns true if the run must continue because a setup command, driver or final check has yet
    /// to finish. Returns false once the cluster has stalled.
    pub(crate) fn has_unfinished_commands(&self) -> bool {
        self.assignments.iter().any(|it| !self.has_finished(it)) && !self.is_stalled()
    }

    /// Returns true if `node` has a command that will start as soon as other nodes have made
    /// progress.
    pub(crate) fn is_waiting(&self, node: NodeId) -> bool {
        let mut own = self.assignments.iter().filter(|it| it.node == node && !it.is_running);
        own.any(|assignment| match assignment.purpose {
            CommandPurpose::Setup => assignment.exited_at.is_none(),
            CommandPurpose::Driver if assignment.slot.is_some() => self.is_wanted(assignment),
            CommandPurpose::Driver => !assignment.has_started,
            CommandPurpose::FinalCheck => !self.has_finished(assignment) && self.is_calm(),
        })
    }

    /// Returns the time until the next moment at which `node` may have a command to start. That is
    /// the next repetition of a driver, the next round of test commands, or the end of the faults.
    pub(crate) fn time_until_next_command(&self, node: NodeId) -> Option<Span> {
        let calm = self.origin? + self.storm;
        let own = self.assignments.iter().filter(|it| it.node == node && !it.is_running);
        let times = own.map(|it| self.next_repetition(it).unwrap_or(calm));
        let has_tests = self.assignments.iter().any(|it| it.node == node && it.slot.is_some());
        let times = times.chain(self.next_round().filter(|_| has_tests));
        times.filter(|time| *time > self.now).min().map(|time| time.saturating_sub(self.now))
    }

    /// Returns the time until containers repeat their health checks, or `None` before time 0.
    pub(crate) fn time_until_final_health_check(&self) -> Option<Span> {
        let due = self.origin? + self.storm + self.calm.saturating_sub(FINAL_HEALTH_LEAD);
        Some(due.saturating_sub(self.now))
    }

    /// Marks the next command that is due on `node` as running. Returns its index and its timeout.
    pub(crate) fn start_next(&mut self, node: NodeId) -> Option<(usize, Span)> {
        self.update_is_set_up();
        self.plan_round(node);
        let index = (0..self.assignments.len())
            .find(|index| self.assignments[*index].node == node && self.is_due(*index))?;
        let remaining =
            self.origin.map_or(Span::ZERO, |it| (it + self.duration).saturating_sub(self.now));
        self.record_test_start(index);
        let assignment = &mut self.assignments[index];
        (assignment.is_running, assignment.has_started) = (true, true);
        assignment.last_start = self.now;
        let slack =
            if assignment.purpose == CommandPurpose::Driver { remaining } else { Span::ZERO };
        Some((index, assignment.within.unwrap_or(self.default_command_timeout + slack)))
    }

    pub(crate) fn assignment(&self, index: usize) -> &AssignedCommand {
        &self.assignments[index]
    }

    /// Returns the executables and arguments of all commands that are assigned to `node`.
    pub(crate) fn command_words_on(&self, node: NodeId) -> impl Iterator<Item = &String> {
        self.assignments.iter().filter(move |it| it.node == node).flat_map(|it| &it.words)
    }

    pub(crate) fn record_exit(&mut self, index: usize) {
        let assignment = &mut self.assignments[index];
        (assignment.is_running, assignment.exited_at) = (false, Some(self.now));
        self.record_progress();
        self.update_is_set_up();
    }

    /// Describes the first required command that did not finish, if any. A run with an unfinished
    /// command cannot pass.
    pub(crate) fn describe_unfinished(&self, roster: &Roster) -> Option<String> {
        let is_missing = |it: &&AssignedCommand| match it.purpose {
            CommandPurpose::Driver if it.slot.is_some() => it.is_running || self.lacks_load(),
            CommandPurpose::Driver => it.is_running || !self.has_started_anywhere(it),
            CommandPurpose::Setup | CommandPurpose::FinalCheck => !self.has_finished(it),
        };
        let missing = self.assignments.iter().find(is_missing)?;
        let verb = if missing.has_started { "did not finish" } else { "never ran" };
        let message = format!("{} {verb} on {}", missing.title, roster.name(missing.node));
        Some(message + &self.describe_unready_nodes(roster))
    }

    pub(crate) fn list_starting(&self, roster: &Roster) -> Vec<NodeId> {
        let members = roster.nodes().zip(&self.members);
        members
            .filter(|(_, member)| member.status == Status::Starting)
            .map(|(node, _)| node)
            .collect()
    }

    /// Lists the nodes that are down or not ready, as a message suffix such as
    /// `; db1 is down; web1 is not ready`.
    pub(crate) fn describe_unready_nodes(&self, roster: &Roster) -> String {
        let describe = |(node, member): (NodeId, &NodeProgress)| match member.status {
            Status::Down => Some(format!("; {} is down", roster.name(node))),
            Status::Starting => Some(format!("; {} is not ready", roster.name(node))),
            Status::Absent | Status::Ready => None,
        };
        let mut text: String = roster.nodes().zip(&self.members).filter_map(describe).collect();
        if self.template.awaits_setup {
            let limit = self.stall_timeout + self.template.setup_timeout();
            text += &format!(
                "; no program has reported `setup_complete`, for which test templates wait \
                 {limit}; a longer `ready.within` of any program extends that"
            );
        }
        text
    }

    /// Returns all warnings as pairs of reason code and sentence. For example, a driver gets a
    /// warning if a fault kept it from finishing on its node.
    pub(crate) fn warnings(&self, roster: &Roster) -> Vec<(&'static str, String)> {
        let mut warnings = self.test_warnings();
        warnings.extend_from_slice(&self.doubts);
        for it in self.assignments.iter().filter(|it| it.purpose == CommandPurpose::Driver) {
            if it.exited_at.is_none() && it.slot.is_none() {
                let node = roster.name(it.node);
                let sentence = format!("a fault kept {} from finishing on {node}", it.title);
                warnings.push(("driver-interrupted", sentence));
            }
        }
        warnings
    }

    pub(crate) fn has_finished_driver(&self) -> bool {
        self.assignments
            .iter()
            .any(|it| it.purpose == CommandPurpose::Driver && it.exited_at.is_some())
    }

    pub(crate) fn last_driver_exit(&self) -> Option<Time> {
        let drivers = self.assignments.iter().filter(|it| it.purpose == CommandPurpose::Driver);
        drivers.filter_map(|driver| Some(self.time_at(driver.exited_at?))).max()
    }

    pub(crate) fn driver_nodes(&self) -> impl Iterator<Item = NodeId> {
        self.assignments.iter().filter(|it| it.purpose == CommandPurpose::Driver).map(|it| it.node)
    }

    fn has_started_anywhere(&self, driver: &AssignedCommand) -> bool {
        self.assignments.iter().any(|other| other.title == driver.title && other.has_started)
    }

    fn is_calm(&self) -> bool {
        self.origin.is_some_and(|origin| self.now >= origin + self.storm)
    }

    fn is_permanently_down(&self, member: &NodeProgress) -> bool {
        let is_overdue =
            |origin| self.now >= member.since.max(origin + self.storm) + PERMANENTLY_DOWN_AFTER;
        member.status == Status::Down && self.origin.is_some_and(is_overdue)
    }

    /// Returns true if commands need not wait for a node: it is ready, an unused spare, or
    /// permanently down.
    fn is_ready_or_absent(&self, member: &NodeProgress) -> bool {
        matches!(member.status, Status::Absent | Status::Ready) || self.is_permanently_down(member)
    }

    fn update_is_set_up(&mut self) {
        let mut setup = self.assignments.iter().filter(|it| it.purpose == CommandPurpose::Setup);
        self.is_set_up = self.is_set_up
            || setup.all(|it| it.exited_at.is_some())
                && !self.template.awaits_setup
                && self.members.iter().all(|it| it.has_been_ready || self.is_ready_or_absent(it));
    }

    fn has_finished(&self, assignment: &AssignedCommand) -> bool {
        if assignment.purpose != CommandPurpose::Driver {
            return assignment.exited_at.is_some() || self.is_skipped(assignment);
        }
        if assignment.slot.is_some() {
            return !assignment.is_running && self.is_calm();
        }
        let member = &self.members[assignment.node.index()];
        let is_over = assignment.has_started && !self.will_repeat(assignment);
        !assignment.is_running && (is_over || self.is_permanently_down(member))
    }

    fn is_due(&self, index: usize) -> bool {
        let assignment = &self.assignments[index];
        if assignment.is_running || self.has_finished(assignment) {
            return false;
        }
        let is_next = || {
            self.assignments[..index].iter().all(|earlier| self.has_finished(earlier))
                && self.members.iter().all(|member| self.is_ready_or_absent(member))
        };
        match assignment.purpose {
            CommandPurpose::Setup => {
                is_next() && !(assignment.slot.is_some() && self.template.awaits_setup)
            }
            CommandPurpose::Driver if assignment.slot.is_some() => self.is_test_due(assignment),
            CommandPurpose::Driver => {
                let next = self.next_repetition(assignment);
                self.is_set_up && !self.is_in_prelude() && next.is_none_or(|at| at <= self.now)
            }
            CommandPurpose::FinalCheck => {
                let has_history = self.origin.is_some_and(|it| self.now >= it + self.workload_end);
                self.is_calm()
                    && is_next()
                    && self.has_had_load(assignment)
                    && (has_history || !assignment.reads_history)
            }
        }
    }
}

fn assign_commands(config: &Config, roster: &Roster) -> Vec<AssignedCommand> {
    let mut assignments = Vec::new();
    for (index, Setup { on, command, within, .. }) in config.setup.iter().enumerate() {
        for node in select_nodes(on, roster).into_iter().take(1) {
            let title = format!("setup command {}", index + 1);
            let new = AssignedCommand::new(CommandPurpose::Setup, "setup", title, node, command);
            assignments.push(AssignedCommand { within: within.map(Span::from), ..new });
        }
    }
    assignments.extend(suites::assign(config, roster));
    let drivers = config.drivers.iter().filter(|it| !it.test);
    for Driver { name, on, command, every, within, exec, .. } in drivers {
        for node in select_nodes(on, roster) {
            let title = format!("the {} `{name}`", if *exec { "test" } else { "driver" });
            let new = AssignedCommand::new(CommandPurpose::Driver, name, title, node, command);
            let (every, within) = (every.map(Span::from), within.map(Span::from));
            assignments.push(AssignedCommand { every, within, ..new });
        }
    }
    for FinalCheck { name, on, command, within, history, .. } in &config.final_checks {
        for node in select_nodes(on, roster).into_iter().take(1) {
            let title = format!("the final check `{name}`");
            let new = AssignedCommand::new(CommandPurpose::FinalCheck, name, title, node, command);
            let within = within.map(Span::from);
            assignments.push(AssignedCommand { within, reads_history: *history, ..new });
        }
    }
    assignments
}
