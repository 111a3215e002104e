//! Asks the tracer for the cores, stacks and files of nodes, and formats them for people.

use super::Run;
use super::frames::{abridge, fold_recursion, is_runtime};
use crate::config::{Config, Program};
use crate::process::describe_exit;
use squall::engine::inspection::StoppedRun;
use squall::engine::run::{Ending, Outcome};
use squall::prelude::*;
use squall_tracer::ipc::{Crash, DumpRequest, Frame, NodeDump, ProcessDump, Stack};

/// The properties that the crash of a process can violate.
const CRASH_PROPERTIES: [&str; 3] = ["runs", "drivers", "final-checks"];
const MAX_FRAMES_IN_MESSAGE: usize = 8;
const MAX_STACKS_IN_MESSAGE: usize = 20;

/// Dumps nodes of a stopped run, and returns the report.
pub(crate) fn dump_nodes(run: &Run, stopped: &dyn StoppedRun, nodes: &[NodeId]) -> Vec<String> {
    let mut request = DumpRequest::default();
    for node in nodes {
        let (mut machine, clock) = (run.machine(*node), stopped.clock(*node));
        machine.set_clock(clock.now, clock.wall);
        request.nodes.push((node.index() as u32, machine.new_request().clock));
    }
    let (dumps, mut lines) = (run.dump(request).unwrap_or_default(), Vec::new());
    for (node, dump) in nodes.iter().zip(&dumps) {
        let name = run.roster.name(*node);
        let state = match (stopped.is_up(*node), stopped.is_paused(*node)) {
            (false, _) => " (down)",
            (true, true) => " (paused)",
            (true, false) => "",
        };
        lines.extend([String::new(), format!("{name}{state}")]);
        format_node(dump, &mut lines);
    }
    lines
}

fn format_node(dump: &NodeDump, lines: &mut Vec<String>) {
    for (label, path) in [("files", &dump.files), ("after a power loss", &dump.durable_files)] {
        lines.extend(path.iter().map(|path| format!("  {label}: {}", path.display())));
    }
    lines.extend(dump.omissions.iter().map(|omission| format!("  not written: {omission}")));
    for process in &dump.processes {
        let ProcessDump { pid, arguments, .. } = process;
        let exit = process.exit.as_ref().map(|(status, at)| {
            format!(", which {} at {} ms", describe_exit(status), Time::from_nanos(*at))
        });
        let arguments = crate::preview::truncate(arguments, 100);
        lines.push(String::new());
        lines.push(format!("  process {pid}{}: {arguments}", exit.unwrap_or_default()));
        format_stacks(&process.stacks, lines);
        lines.extend(process.debugger_commands().iter().map(|command| format!("    $ {command}")));
    }
}

/// Lists each distinct stack once, under the names of the threads that share it.
fn format_stacks(stacks: &[Stack], lines: &mut Vec<String>) {
    const MAX_OWNERS: usize = 4;
    let abridged: Vec<Vec<String>> = stacks.iter().map(|it| abridge(&it.frames)).collect();
    for (index, frames) in abridged.iter().enumerate() {
        if abridged[..index].contains(frames) {
            continue;
        }
        let same = stacks.iter().zip(&abridged).filter(|(_, other)| *other == frames);
        let owners: Vec<&str> = same.map(|(stack, _)| &*stack.owner).collect();
        let (named, rest) = owners.split_at(owners.len().min(MAX_OWNERS));
        let more = if rest.is_empty() { String::new() } else { format!(", {} more", rest.len()) };
        lines.push(format!("    {}{more}", named.join(", ")));
        lines.extend(frames.iter().map(|frame| format!("      {frame}")));
    }
}

/// If a process crashed and the run violates one of `CRASH_PROPERTIES`, adds the stack to the
/// violation's message and writes the core. Returns the lines that say how to open the core.
pub(crate) fn report_crash(run: &Run, outcome: &mut Outcome) -> Vec<String> {
    let (Ending::Violated(violation), Some((node, crash))) =
        (&mut outcome.ending, run.last_crash.take())
    else {
        return Vec::new();
    };
    if !CRASH_PROPERTIES.contains(&&*violation.property) {
        return Vec::new();
    }
    let Crash { name, signal, at, stack, .. } = &crash;
    let (host, at) = (run.roster.name(node), Time::from_nanos(*at));
    let stack = summarize_stack(stack);
    violation.sentence += &format!("; `{name}` on {host} got {signal} at {at} ms in {stack}");
    if !run.writes_cores {
        return Vec::new();
    }
    let mut request = DumpRequest::default();
    (request.nodes, request.only_exits) = (vec![(node.index() as u32, Default::default())], true);
    let mut lines = Vec::new();
    for dump in run.dump(request).unwrap_or_default() {
        lines.extend(dump.processes.iter().flat_map(ProcessDump::debugger_commands));
        lines.extend(dump.omissions.iter().map(|omission| format!("not written: {omission}")));
    }
    lines.extend(run.error().map(|error| format!("not written: {error}")));
    lines
}

/// Adds the stacks of blocked threads to the message of a timeout violation. Applies only if the
/// run has no programs, just commands such as drivers, or to the node of `squall exec`.
pub(crate) fn report_blocked(run: &Run, config: &Config, outcome: &mut Outcome) {
    let Ending::Violated(violation) = &mut outcome.ending else { return };
    let has_programs = config.programs.values().any(Program::may_have_command);
    if violation.reason != "timeout" || has_programs && run.exec_node.is_none() {
        return;
    }
    let mut places: Vec<String> = Vec::new();
    let nodes = run.roster.nodes().filter(|node| run.exec_node.is_none_or(|it| it == *node));
    for node in nodes.filter(|node| run.machine(*node).is_booted()) {
        let mut request = run.machine(node).new_request();
        request.wants_stacks = true;
        let stacks = run.request_unobserved(&request).stacks;
        let has_own_code = |stack: &Stack| !stack.frames.iter().all(is_runtime);
        let lists_all = !stacks.iter().any(has_own_code);
        for stack in stacks.iter().filter(|stack| lists_all || has_own_code(stack)) {
            let place = summarize_stack(&stack.frames);
            if places.len() < MAX_STACKS_IN_MESSAGE && !places.contains(&place) {
                violation.sentence += &format!("; {} waits in {place}", stack.owner);
                places.push(place);
            }
        }
    }
}

/// Formats the innermost frames on one line. Stops at `main`, and omits runtime frames.
pub(super) fn summarize_stack(stack: &[Frame]) -> String {
    let mut frames: Vec<&Frame> = stack.iter().filter(|frame| !is_runtime(frame)).collect();
    let is_main = |frame: &&Frame| {
        frame.function.as_deref().and_then(|name| name.rsplit([':', '.']).next()) == Some("main")
    };
    frames.truncate(frames.iter().position(is_main).map_or(usize::MAX, |index| index + 1));
    if frames.is_empty() {
        frames.extend(stack);
    }
    let format = |frame: &&Frame| {
        let mut frame = Frame::clone(frame);
        if let Some(source) = &mut frame.source {
            source.path.drain(..source.path.rfind('/').map_or(0, |slash| slash + 1));
        }
        frame.to_string()
    };
    let mut texts = fold_recursion(&frames.iter().map(format).collect::<Vec<_>>());
    texts.truncate(MAX_FRAMES_IN_MESSAGE);
    texts.join(", called by ")
}
