//! Selects and schedules the commands of one Antithesis test template.
//!
//! The storm is divided into rounds. Whether a command starts in a round depends only on the seed,
//! the command and the round, so removing one command leaves the decisions for the others alone.

use super::{AssignedCommand, ClusterProgress, CommandPurpose, Status};
use crate::config::initial_nodes_of;
use crate::files::test_templates::{Role, TestCommand};
use squall::engine::scenario::Roster;
use squall::engine::stream::StreamKind;
use squall::engine::units::SpanRange;
use squall::prelude::*;
use squall_tracer::ipc::Command;

const ROUND_LENGTHS: [Span; 3] = [Span::millis(500), Span::secs(1), Span::secs(2)];
/// How many copies of a parallel driver may run at once on a node.
const COPY_COUNTS: [u32; 3] = [1, 2, 4];
/// If there are parallel drivers, one round in this many is reserved for a serial driver.
const SERIAL_ROUND_ODDS: u64 = 4;
/// A run omits each driver with a chance of one in this many, but keeps at least one driver.
const OMISSION_ODDS: u64 = 4;
/// The timeout of the commands that run outside the storm. If a `finally_` command needs the
/// drivers to complete, their timeout is this value plus the run's duration.
const TIMEOUT: Span = Span::secs(600);
const SIGKILL: i32 = 9;

/// The state of one copy of a test command on one node.
pub(super) struct Slot {
    role: Role,
    copy: u32,
    starts: Option<SpanRange>,
    /// The last round for which `is_wanted` has been decided.
    round: Option<u64>,
    /// Whether the command is waiting to start. It starts once no conflicting command is running.
    is_wanted: bool,
}

/// The state that all test commands of a run share.
#[derive(Default)]
pub(super) struct Template {
    seed: u64,
    round_length: Span,
    /// Whether the commands wait for a program to report `setup_complete`.
    pub(super) awaits_setup: bool,
    /// Whether the drivers are killed when the calm begins, to run an `eventually_` command.
    kills_drivers: bool,
    /// Why a driver did not complete. If this is set, the `finally_` command is skipped.
    interruption: Option<String>,
    /// Pairs of a reason code and a sentence.
    warnings: Vec<(&'static str, String)>,
}

impl Template {
    /// Returns the extra stall timeout that applies when waiting for `setup_complete`.
    pub(super) fn setup_timeout(&self) -> Span {
        if self.awaits_setup { TIMEOUT } else { Span::ZERO }
    }
}

fn choose<T: Copy>(random: &mut Stream, items: &[T]) -> Option<T> {
    (!items.is_empty()).then(|| items[random.below(items.len() as u64) as usize])
}

/// Selects a run's commands, in the order of their phases. If it selects a `finally_` command, it
/// may add an `eventually_` command as a fallback, to run instead if a driver does not complete.
fn select<'c>(all: &'c [TestCommand], random: &mut Stream) -> Vec<&'c TestCommand> {
    let mut templates = Vec::new();
    for command in all.iter().filter(|command| command.role().is_some()) {
        if !templates.contains(&command.template()) {
            templates.push(command.template());
        }
    }
    let template = choose(random, &templates);
    let with = |roles: &[Role]| -> Vec<&TestCommand> {
        let own = all.iter().filter(|command| Some(command.template()) == template);
        own.filter(|command| command.role().is_some_and(|role| roles.contains(&role))).collect()
    };
    let mut selected = Vec::from_iter(choose(random, &with(&[Role::First])));
    let main = choose(random, &with(&[Role::Parallel, Role::Serial, Role::Singleton]));
    selected.extend(main);
    if let Some(main) = main.filter(|main| main.role() != Some(Role::Singleton)) {
        for other in with(&[Role::Parallel, Role::Serial]) {
            if !std::ptr::eq(other, main) && random.below(OMISSION_ODDS) > 0 {
                selected.push(other);
            }
        }
    }
    selected.extend(with(&[Role::Anytime]));
    let last = choose(random, &with(&[Role::Eventually, Role::Finally]));
    selected.extend(last);
    if last.is_some_and(|last| last.role() == Some(Role::Finally)) {
        selected.extend(choose(random, &with(&[Role::Eventually])));
    }
    selected
}

impl AssignedCommand {
    fn role(&self) -> Option<Role> {
        self.slot.as_ref().map(|slot| slot.role)
    }

    fn is_test_driver(&self) -> bool {
        self.role().is_some_and(Role::is_driver)
    }

    /// Returns true if a timeout only stops this command with a warning, instead of failing the
    /// run. Antithesis does not limit how long such a command runs.
    pub(crate) fn may_overrun(&self) -> bool {
        self.role().is_some_and(Role::runs_under_faults) && self.within.is_none()
    }

    /// Allows a test command to leave background processes, and makes SIGKILL its stop signal.
    pub(crate) fn configure(&self, command: &mut Command) {
        if self.slot.is_some() {
            command.ends_with_first_process = true;
            command.stop_signal = Some(SIGKILL);
        }
    }
}

impl ClusterProgress {
    /// Uses `seed` to select a template, and assigns its commands to nodes. In each phase, they
    /// come after the scenario's own commands.
    pub(crate) fn add_test_commands(&mut self, all: &[TestCommand], seed: u64, roster: &Roster) {
        for command in all.iter().filter(|command| command.role().is_none()) {
            let (kind, path) = (&command.kind, &command.path);
            let sentence = format!("{path} of {kind} never runs, because its prefix is unknown");
            self.template.warnings.push(("unknown-test-command", sentence));
        }
        let mut random = Stream::named(seed, StreamKind::Node, "test templates");
        self.template.seed = seed;
        self.template.round_length = choose(&mut random, &ROUND_LENGTHS).unwrap_or_default();
        let copy_count = choose(&mut random, &COPY_COUNTS).unwrap_or_default();
        let selected = select(all, &mut random);
        let has = |role| selected.iter().any(|command| command.role() == Some(role));
        self.template.awaits_setup = !selected.is_empty();
        self.template.kills_drivers = has(Role::Eventually) && !has(Role::Finally);
        // Without an `eventually_` command, killing a hung driver would leave the run unchecked.
        let drivers_must_end = has(Role::Finally) && !has(Role::Eventually);
        for command in selected {
            let Some(role) = command.role() else { continue };
            let (purpose, node_count, copies) = match role {
                Role::First => (CommandPurpose::Setup, 1, 1),
                Role::Parallel => (CommandPurpose::Driver, usize::MAX, copy_count),
                Role::Serial | Role::Anytime => (CommandPurpose::Driver, usize::MAX, 1),
                Role::Singleton => (CommandPurpose::Driver, 1, 1),
                Role::Eventually | Role::Finally => (CommandPurpose::FinalCheck, 1, 1),
            };
            let (name, words) = (command.file_name(), std::slice::from_ref(&command.path));
            let title = format!("the test command `{}/{name}`", command.template());
            for node in initial_nodes_of(&command.kind, roster).take(node_count) {
                for copy in 0..copies {
                    let mut new = AssignedCommand::new(purpose, name, title.clone(), node, words);
                    let starts = command.starts;
                    new.slot = Some(Slot { role, copy, starts, round: None, is_wanted: false });
                    new.within = (purpose != CommandPurpose::Driver).then_some(TIMEOUT);
                    if drivers_must_end && role.is_driver() {
                        new.within = Some(self.duration + TIMEOUT);
                    }
                    let index = self.assignments.partition_point(|it| it.purpose <= purpose);
                    self.assignments.insert(index, new);
                }
            }
        }
    }

    pub(crate) fn record_setup_complete(&mut self) {
        if std::mem::take(&mut self.template.awaits_setup) {
            self.record_progress();
            self.update_is_set_up();
        }
    }

    /// Returns the number and the start of the current round, or `None` outside the storm.
    fn round(&self) -> Option<(u64, Span)> {
        let elapsed = self.now.saturating_sub(self.origin.filter(|_| !self.is_calm())?);
        let length = self.template.round_length.as_nanos();
        let number = elapsed.as_nanos().checked_div(length)?;
        Some((number, Span::nanos(number * length)))
    }

    /// Returns when the next round begins, or the calm if that is earlier.
    pub(super) fn next_round(&self) -> Option<Span> {
        Some(self.origin? + self.storm.min(self.round()?.1 + self.template.round_length))
    }

    fn draw(&self, name: &str, round: u64, bound: u64) -> u64 {
        let name = format!("test round {round} {name}");
        Stream::named(self.template.seed, StreamKind::Node, &name).below(bound)
    }

    /// Returns the index of the serial driver for which `round` is reserved, if any.
    fn serial_owner(&self, round: u64) -> Option<usize> {
        let indices = |role| {
            (0..self.assignments.len()).filter(move |it| self.assignments[*it].role() == Some(role))
        };
        let count = indices(Role::Serial).count() as u64;
        let odds = if indices(Role::Parallel).next().is_some() { SERIAL_ROUND_ODDS } else { 1 };
        indices(Role::Serial).nth(self.draw("serial", round, (count * odds).max(1)) as usize)
    }

    /// Decides, once in each round, which test commands are to start on `node`.
    pub(super) fn plan_round(&mut self, node: NodeId) {
        let Some((round, start)) = self.round() else { return };
        for index in 0..self.assignments.len() {
            let command = &self.assignments[index];
            let Some(slot) = &command.slot else { continue };
            if command.node != node || slot.round == Some(round) {
                continue;
            }
            // Every selected command runs at least once, unless shrinking has delayed it.
            let is_owed =
                !command.has_started && slot.starts.is_some_and(|it| it.low == Span::ZERO);
            let name = format!("{} {} {}", command.title, node.index(), slot.copy);
            let is_drawn = is_owed || self.draw(&name, round, 2) == 0;
            let is_chosen = match slot.role {
                Role::Parallel => is_drawn && self.serial_owner(round).is_none(),
                Role::Serial => self.serial_owner(round) == Some(index) && !command.is_running,
                Role::Singleton => !command.has_started,
                _ => is_drawn,
            };
            let is_allowed = slot.starts.is_some_and(|it| (it.low..=it.high).contains(&start));
            let is_wanted = is_chosen && is_allowed || slot.role == Role::Serial && slot.is_wanted;
            if let Some(slot) = &mut self.assignments[index].slot {
                (slot.round, slot.is_wanted) = (Some(round), is_wanted);
            }
        }
    }

    /// Returns true if `command`, a driver or an anytime command, is waiting to start.
    pub(super) fn is_wanted(&self, command: &AssignedCommand) -> bool {
        command.slot.as_ref().is_some_and(|slot| slot.is_wanted)
            && self.members[command.node.index()].status == Status::Ready
            && !self.is_calm()
    }

    /// Returns true if a driver or an anytime command may start now.
    pub(super) fn is_test_due(&self, command: &AssignedCommand) -> bool {
        let excludes = |other: &AssignedCommand| match (command.role(), other.role()) {
            (Some(Role::Parallel), Some(Role::Serial)) => other.is_running || self.is_wanted(other),
            (Some(Role::Serial), _) => other.is_test_driver() && other.is_running,
            _ => false,
        };
        self.is_wanted(command) && !self.assignments.iter().any(excludes)
    }

    pub(super) fn record_test_start(&mut self, index: usize) {
        if let Some(slot) = &mut self.assignments[index].slot {
            slot.is_wanted = false;
        }
    }

    /// Returns true if a final command is skipped. `finally_` runs only if no driver was
    /// interrupted. `eventually_` runs only if a driver was interrupted or `kills_drivers` is set.
    pub(super) fn is_skipped(&self, command: &AssignedCommand) -> bool {
        let is_interrupted = self.template.interruption.is_some();
        match command.role() {
            Some(Role::Finally) => is_interrupted,
            Some(Role::Eventually) => !self.template.kills_drivers && !is_interrupted,
            _ => false,
        }
    }

    /// Returns false if `command` is a test command that must wait until some driver has started.
    pub(super) fn has_had_load(&self, command: &AssignedCommand) -> bool {
        command.slot.is_none() || !self.lacks_load()
    }

    /// Returns true if none of the template's drivers has started. If it has no drivers, its
    /// anytime commands count instead.
    pub(super) fn lacks_load(&self) -> bool {
        let has_drivers = self.assignments.iter().any(AssignedCommand::is_test_driver);
        let is_load = |it: &&AssignedCommand| {
            if has_drivers { it.is_test_driver() } else { it.role() == Some(Role::Anytime) }
        };
        !self.assignments.iter().filter(is_load).any(|command| command.has_started)
    }

    /// Returns true if a running command must be killed, because an `eventually_` command is next.
    pub(crate) fn must_be_killed(&self, index: usize) -> bool {
        self.template.kills_drivers && self.is_calm() && self.assignments[index].is_test_driver()
    }

    /// Records that a fault has killed the test drivers that are running on `node`.
    pub(super) fn interrupt_test_drivers(&mut self, node: NodeId) {
        let mut running = self.assignments.iter().filter(|it| it.node == node && it.is_running);
        if let Some(driver) = running.find(|command| command.is_test_driver()) {
            self.template.interruption.get_or_insert(format!("a fault killed {}", driver.title));
        }
    }

    /// Records that a command timed out and was stopped. See [`AssignedCommand::may_overrun`].
    pub(crate) fn record_overrun(&mut self, index: usize) {
        let command = &self.assignments[index];
        let reason = format!("{} was killed because it did not end", command.title);
        if command.is_test_driver() {
            self.template.interruption.get_or_insert_with(|| reason.clone());
        }
        if self.template.warnings.iter().all(|(_, other)| *other != reason) {
            self.template.warnings.push(("driver-interrupted", reason));
        }
    }

    /// Returns the reason code and the sentence of each warning about test commands.
    pub(super) fn test_warnings(&self) -> Vec<(&'static str, String)> {
        let mut warnings = self.template.warnings.clone();
        let last = self.assignments.last().filter(|it| it.role() == Some(Role::Finally));
        let singleton = self.assignments.iter().find(|it| it.role() == Some(Role::Singleton));
        let unfinished = last.or(singleton.filter(|it| it.exited_at.is_none()));
        if let Some((command, reason)) = unfinished.zip(self.template.interruption.as_ref()) {
            let sentence = format!("{reason}, so {} has no result", command.title);
            warnings.push(("driver-interrupted", sentence));
        }
        warnings
    }
}
