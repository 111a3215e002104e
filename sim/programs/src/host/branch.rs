//! Runs a user's command on a node of a stopped run. The run resumes for this, without new faults.

use super::Run;
use crate::config::{Config, Program, kind_of};
use crate::files::executable::{check_installed, has_script_extension, locate_on_user_path};
use crate::files::project::{host_path, real_path};
use crate::process::launch_command;
use squall::engine::inspection::{Inspection, StoppedRun};
use squall::engine::subject::PlanError;
use squall::prelude::*;
use squall_tracer::ipc::{Input, JobId, Response, Stream};
use std::path::Path;

/// How long the run continues after the command, so that a program can react to a signal.
const LINGER: Span = Span::millis(100);
const MAX_OUTPUT: usize = 64 << 20;
/// The directories in which a node does not see the host's files.
const PRIVATE_DIRECTORIES: [&str; 4] = ["/run", "/srv", "/tmp", "/var"];

/// Captures the output of the user's command, and of the other programs on its node.
pub(super) struct CommandTap {
    pub(super) node: NodeId,
    job: JobId,
    stdout: Vec<u8>,
    stderr: Vec<u8>,
    /// The output of the node's other commands.
    others: Vec<u8>,
    exit_code: Option<u8>,
}

impl CommandTap {
    /// Removes the command's output and process events from `response`, so that no check sees them.
    pub(super) fn intercept(&mut self, node: NodeId, response: &mut Response) {
        if node != self.node {
            return;
        }
        for output in &response.output {
            let target = match (output.job == self.job, output.stream) {
                (true, Stream::Stdout) => &mut self.stdout,
                (true, Stream::Stderr) => &mut self.stderr,
                (false, Stream::Stdout | Stream::Stderr) => &mut self.others,
                _ => continue,
            };
            target.extend_from_slice(&output.bytes);
        }
        if let Some((_, status)) = response.exits.iter().find(|(job, _)| *job == self.job) {
            self.exit_code = Some(status.shell_code());
        }
        response.output.retain(|output| output.job != self.job);
        response.exits.retain(|(job, _)| *job != self.job);
        response.processes.retain(|(job, _)| *job != self.job);
    }
}

/// Runs `words` on `node`, and stores the output and the exit code in `result`.
pub(crate) fn run_command(
    run: &Run,
    config: &Config,
    stopped: &mut dyn StoppedRun,
    (node, words, timeout): (NodeId, &[String], Span),
    result: &mut Inspection,
) -> Result<(), PlanError> {
    let name = run.roster.name(node);
    let is_down = !stopped.is_up(node) || !run.machine(node).is_booted();
    if is_down || stopped.is_paused(node) {
        let (state, event) = (if is_down { "down" } else { "paused" }, result.event);
        let advice = "choose another event with --at, or omit the command to get its files";
        return Err(PlanError(format!("{name} is {state} at {event}; {advice}")));
    }
    let program = config.programs.get(kind_of(node, &run.roster)).cloned().unwrap_or_default();
    let mut command = launch_command(&[], &program, node, run);
    command.words = words.to_vec();
    for (index, word) in command.words.iter_mut().enumerate() {
        if program.has_image() {
            break;
        } else if index == 0 && !word.contains('/') {
            *word = find_program(word)?;
        } else if (index == 0 || has_script_extension(word))
            && let Some(path) = find_scenario_file(word, &program, config, run)
        {
            *word = path;
        }
    }
    let (job, (stdout, stderr, others)) = (run.next_job_id(), Default::default());
    run.command_tap.replace(Some(CommandTap {
        node,
        job,
        stdout,
        stderr,
        others,
        exit_code: None,
    }));
    run.machine(node).defer_inputs(vec![Input::Spawn(job, Box::new(command))]);
    stopped.stop_faults();
    stopped.wake(node);
    result.exit_code = wait_for_exit(run, stopped, node, timeout);
    let end = stopped.now() + LINGER;
    while result.exit_code.is_ok() && run.error().is_none() && stopped.step(end) {}
    let tap = run.command_tap.take().expect("the tap was installed above");
    (result.stdout, result.stderr) = (tap.stdout, tap.stderr);
    let others = String::from_utf8_lossy(&tap.others);
    result.lines = others.lines().map(|line| format!("{name} | {line}")).collect();
    Ok(())
}

/// Resolves the relative path `word` to a host file. Tries the working directory first. Then
/// searches the scenario's commands for an absolute path that ends with `word`.
fn find_scenario_file(word: &str, program: &Program, config: &Config, run: &Run) -> Option<String> {
    let path = Path::new(word);
    if path.is_absolute() || crate::files::copy::provides(program, word) {
        return None;
    } else if host_path(path).is_file() {
        return Some(real_path(path).to_string_lossy().into_owned());
    }
    let suffix = path.strip_prefix(".").unwrap_or(path);
    let mut words = config.all_commands(&run.roster).into_iter().flat_map(|(_, words)| words);
    let is_same =
        |other: &Path| other.is_absolute() && other.ends_with(suffix) && host_path(other).is_file();
    words.find(|other| is_same(Path::new(other))).cloned()
}

/// Resolves a program name for a node. Returns the bare name if the program is on the node's own
/// `PATH`, and its absolute path if it is only on the user's `PATH`.
fn find_program(name: &str) -> Result<String, PlanError> {
    let Some(path) = locate_on_user_path(name) else {
        return check_installed(name).map(|()| name.to_string());
    };
    match PRIVATE_DIRECTORIES.iter().find(|directory| Path::new(&path).starts_with(directory)) {
        Some(private) => {
            Err(PlanError(format!("{name} is in {private}, which nodes do not share")))
        }
        None => Ok(path),
    }
}

fn wait_for_exit(
    run: &Run,
    stopped: &mut dyn StoppedRun,
    node: NodeId,
    timeout: Span,
) -> Result<u8, String> {
    let deadline = stopped.now() + timeout;
    loop {
        if let Some(tap) = &*run.command_tap.borrow() {
            if let Some(code) = tap.exit_code {
                return Ok(code);
            } else if tap.stdout.len() + tap.stderr.len() + tap.others.len() > MAX_OUTPUT {
                return Err(format!("the command printed more than {} MiB", MAX_OUTPUT >> 20));
            }
        }
        if let Some(PlanError(message)) = run.error() {
            return Err(message);
        } else if !run.machine(node).is_booted() {
            let name = run.roster.name(node);
            return Err(format!("{name} went down before the command ended; try an earlier --at"));
        } else if !stopped.step(deadline) {
            return Err(format!("the command did not end within {timeout} of simulated time"));
        }
    }
}
