//! Builds the tracer's inputs that boot a node and start its program.

use crate::address::address_of;
use crate::config::Program;
use crate::placeholders;
use squall::engine::scenario::Roster;
use squall::engine::units::Bytes;
use squall::prelude::NodeId;
use squall_tracer::ipc::{Boot, Command};
use std::num::NonZeroU32;

pub(super) fn command(program: &Program, node: NodeId, roster: &Roster) -> Command {
    let expand = |text: &String| placeholders::expand(text, node, roster);
    let mut command = Command::default();
    command.words = program.command.iter().map(expand).collect();
    command.environment =
        program.environment.iter().map(|(name, value)| (name.clone(), expand(value))).collect();
    command
}

pub(super) fn boot(
    program: &Program,
    command: &Command,
    node: NodeId,
    roster: &Roster,
    seed: u64,
) -> Boot {
    let mut boot = Boot::new(roster.name(node), address_of(node), seed);
    for (path, text) in &program.files {
        boot.files.push((path.clone(), placeholders::expand(text, node, roster).into_bytes()));
    }
    boot.user.clone_from(&program.user);
    let values = command.environment.iter().map(|(_, value)| value);
    boot.referenced = command.words.iter().chain(values).cloned().collect();
    let limits = &mut boot.limits;
    limits.memory = program.limits.memory.map_or(limits.memory, Bytes::count);
    limits.disk = program.limits.disk.map_or(limits.disk, Bytes::count);
    limits.processes = program.limits.processes.map_or(limits.processes, NonZeroU32::get);
    boot
}
