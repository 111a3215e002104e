//! `squall inspect`: shows the stacks, cores and files of real programs at a moment of a run, or
//! runs a command there.

use crate::catalogue::Catalogue;
use crate::host::console::{Console, create_hang_watchdog, ignore_broken_pipe};
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs::UNKNOWN_PROTOCOL_HINT;
use crate::ops::inspection::{
    DEFAULT_COMMAND_TIMEOUT, DEFAULT_DUMP_LIMIT, INSPECT_DIRECTORY, format_moment,
};
use crate::ops::recording::{is_stored_run, load_run, resolve_event_id, select_seed};
use crate::ops::repro_file;
use crate::options::{SourceArgs, heading};
use squall_engine::ids::{EventId, NodeId, Time};
use squall_engine::inspection::{DumpTarget, Inspection, InspectionAction, InspectionRequest};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::subject::Subject;
use squall_engine::units::{Bytes, Span};
use squall_explore::Executor;
use squall_explore::breakpoint::parse_event;
use squall_explore::symptom::UNDECIDED_SIGNATURE;
use squall_replay::Recording;

/// Arguments of `squall inspect`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "`squall help guide inspecting` has examples for each language.")]
pub(crate) struct InspectArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    /// Stop after this event (412) or at this time (820ms); by default at the violation.
    #[arg(long, value_name = "EVENT|TIME", value_parser = parse_moment)]
    #[arg(help_heading = heading::SELECTION)]
    at: Option<Moment>,
    /// Inspect only this node. By default, COMMAND runs on the node where the event occurred.
    #[arg(long = "node", value_name = "NAME", help_heading = heading::SELECTION)]
    nodes: Vec<String>,
    /// Write the cores and files to this directory, in place of an earlier dump.
    #[arg(long, value_name = "DIR", default_value = INSPECT_DIRECTORY)]
    #[arg(conflicts_with = "command", help_heading = heading::FILES)]
    out: String,
    /// Omit the cores and files that exceed this total size.
    #[arg(long, value_name = "SIZE", default_value_t = DEFAULT_DUMP_LIMIT)]
    #[arg(conflicts_with = "command", help_heading = heading::FILES)]
    dump_limit: Bytes,
    /// How much simulated time the command may take.
    #[arg(long, value_name = "TIME", default_value_t = DEFAULT_COMMAND_TIMEOUT)]
    #[arg(requires = "command", help_heading = heading::EXECUTION)]
    timeout: Span,
    /// Run this command on the node instead of writing a dump. Its output and exit code become
    /// squall's.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,
}

#[derive(Clone, Copy, Debug)]
enum Moment {
    Event(EventId),
    Time(Time),
}

fn parse_moment(text: &str) -> Result<Moment, String> {
    let time = || text.parse().map(|span: Span| Moment::Time(Time::ZERO + span));
    let moment = parse_event(text).map(Moment::Event).ok().or_else(|| time().ok());
    moment.ok_or_else(|| "expected an event from 1, such as 412, or a time, such as 820ms".into())
}

/// The run to inspect, and where to stop it.
struct Target<'a> {
    subject: &'a dyn Subject,
    plan: Plan,
    event: EventId,
    time: Option<Time>,
    /// The recorded run, or `None` if no recording was needed to find the event.
    recording: Option<Recording>,
}

pub(crate) fn inspect(
    catalogue: &Catalogue,
    options: &InspectArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    if let Some(target) = find_unrecorded_target(catalogue, options, console)? {
        let (title, is_timed) = (format_title(&target.plan), target.time.is_some());
        match run_to_target(target, options, console) {
            // The run may have ended before the time in `--at`. Record it below to find out.
            Err(_) if is_timed => {}
            result => return print_inspection(&title, result?, options, console),
        }
    }
    let target = find_recorded_target(catalogue, options, console)?;
    let title = format_title(&target.plan);
    let inspection = run_to_target(target, options, console)?;
    print_inspection(&title, inspection, options, console)
}

fn format_title(plan: &Plan) -> String {
    format!("{}, seed {}", plan.name, plan.seed)
}

fn run_to_target(
    Target { subject, plan, event, time, recording }: Target<'_>,
    options: &InspectArgs,
    console: &mut Console<'_>,
) -> Result<Inspection, CliError> {
    let timeout = options.source.limit.parse_handler_timeout()?;
    let action = if options.command.is_empty() {
        InspectionAction::Dump(DumpTarget::new(options.out.clone(), options.dump_limit.count()))
    } else {
        InspectionAction::Command { words: options.command.clone(), timeout: options.timeout }
    };
    let mut request = InspectionRequest::new(event, action);
    request.time = time;
    request.nodes = find_nodes(&Roster::new(&plan.cluster, &[]), &options.nodes)?;
    let moment = time.map_or(event.to_string(), |time| time.since(Time::ZERO).to_string());
    let mut executor = Executor::new(subject, console.clock, create_hang_watchdog(timeout));
    console.show_progress(&format!("{}: running up to {moment}", format_title(&plan)));
    let result = executor.inspect(plan, &request);
    console.show_progress("");
    let inspection = result?;
    let recorded = recording.as_ref().and_then(|recording| recording.event(inspection.event));
    if recorded.is_some_and(|event| time.unwrap_or(event.at) != inspection.at) {
        let warning = "this run differs from the recorded one, so its event numbers do too";
        console.eprint_line(&format!("squall: {warning}"));
    }
    Ok(inspection)
}

fn print_inspection(
    title: &str,
    inspection: Inspection,
    options: &InspectArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    if !options.command.is_empty() {
        return pass_through(inspection, console);
    }
    console.print_title(&format!("{title}, {}", format_moment(&inspection)))?;
    inspection.lines.iter().try_for_each(|line| console.print_line(line))?;
    Ok(Exit::Fine)
}

fn pass_through(inspection: Inspection, console: &mut Console<'_>) -> Result<Exit, CliError> {
    ignore_broken_pipe(console.out.write_all(&inspection.stdout))?;
    console.flush()?;
    ignore_broken_pipe(console.err.write_all(&inspection.stderr))?;
    inspection.lines.iter().for_each(|line| console.eprint_line(line));
    match inspection.exit_code.map_err(CliError::Usage)? {
        0 => Ok(Exit::Fine),
        code => Err(CliError::CommandFailed(code)),
    }
}

/// Returns the target without recording the run, if `--at` is enough to determine it. This lets a
/// user inspect the moments before a hang, although a run that hangs cannot be recorded.
fn find_unrecorded_target<'a>(
    catalogue: &'a Catalogue,
    options: &InspectArgs,
    console: &mut Console<'_>,
) -> Result<Option<Target<'a>>, CliError> {
    let SourceArgs { source: name, seed, sets, .. } = &options.source;
    let Some(at) = options.at else { return Ok(None) };
    let (subject, plan) = if !is_stored_run(name) {
        let (selected, seed) = select_seed(catalogue, &options.source, console)?;
        (selected.planner.subject(), selected.planner.plan(seed)?)
    } else if repro_file::is_repro(name) && seed.is_none() && sets.is_empty() {
        let (subject, repro) = repro_file::read(catalogue, name)?;
        // A repro of a violation must be recorded, to find out whether it is stale.
        if repro.signature.as_deref() != Some(UNDECIDED_SIGNATURE) {
            return Ok(None);
        }
        repro_file::announce_commands(subject, &repro, name, console);
        repro_file::warn_changed_files(subject, &repro, name, console);
        (subject, repro.repro.plan)
    } else {
        return Ok(None);
    };
    let (event, time) = match at {
        Moment::Event(event) => (event, None),
        Moment::Time(time) if time < Time::ZERO + plan.scenario.duration => {
            (InspectionRequest::LAST_EVENT_BY_TIME, Some(time))
        }
        Moment::Time(_) => return Ok(None),
    };
    Ok(Some(Target { subject, plan, event, time, recording: None }))
}

fn find_recorded_target<'a>(
    catalogue: &'a Catalogue,
    options: &InspectArgs,
    console: &mut Console<'_>,
) -> Result<Target<'a>, CliError> {
    let name = &options.source.source;
    let loaded = load_run(catalogue, &options.source, console)?;
    let (recording, plan) = (&loaded.recording, loaded.recording.header.plan.clone());
    let subject = match loaded.code {
        Some((subject, _)) => subject,
        None => find_subject_of_trace(catalogue, name, &plan, console)?,
    };
    let (mut event, mut time) = (recording.last_event_id(), None);
    match options.at {
        None => event = recording.violation().map_or(event, |violation| violation.event),
        Some(Moment::Event(id)) => event = resolve_event_id(recording, id.0)?,
        Some(Moment::Time(at)) if at > recording.outcome.simulated => {
            let (at, end) = (at.since(Time::ZERO), recording.outcome.simulated);
            return Err(CliError::Usage(format!("--at {at}: the run ends at {end} ms")));
        }
        Some(Moment::Time(at)) => {
            let before = recording.events().take_while(|event| event.at <= at);
            (event, time) = (before.last().map_or(EventId::BEGINNING, |it| it.id), Some(at));
        }
    }
    Ok(Target { subject, plan, event, time, recording: Some(loaded.recording) })
}

/// Returns the protocol that can rerun a trace's plan, and prints the commands that the plan runs.
fn find_subject_of_trace<'a>(
    catalogue: &'a Catalogue,
    path: &str,
    plan: &Plan,
    console: &mut Console<'_>,
) -> Result<&'a dyn Subject, CliError> {
    let protocol = &plan.scenario.protocol;
    let subject = catalogue.subject(protocol).ok_or_else(|| {
        CliError::Usage(format!("{path} needs the protocol `{protocol}`; {UNKNOWN_PROTOCOL_HINT}"))
    })?;
    subject.check(path, plan)?;
    for command in subject.commands(plan).iter().map(repro_file::format_command) {
        console.eprint_line(&format!("squall: {path} starts {command}"));
    }
    Ok(subject)
}

fn find_nodes(roster: &Roster, names: &[String]) -> Result<Vec<NodeId>, CliError> {
    let mut nodes = Vec::new();
    for name in names {
        let Some(node) = roster.find(name).filter(|node| !node.is_client()) else {
            let known = roster.node_names().join(", ");
            return Err(CliError::Usage(format!("--node {name}: expected one of {known}")));
        };
        if !nodes.contains(&node) {
            nodes.push(node);
        }
    }
    Ok(nodes)
}
