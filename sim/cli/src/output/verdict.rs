//! Formats the verdict of a single run as a compact summary.
//!
//! A passing run takes at most 15 lines, apart from warnings and observations of real programs.

use crate::host::console::OutputStyle;
use crate::output::checked_measure::{checked_item, checked_latency};
use crate::output::formatting::{
    format_count, format_distribution, format_duration, format_fault_count, format_node_count,
    format_number, format_rate, format_ratio,
};
use crate::output::observations::format_observations;
use crate::output::phases::{PER_NODE_MESSAGE_RATE, format_phases, is_client_measure};
use crate::output::program_logs::ProgramLogs;
use crate::output::table::{LABEL_WIDTH, format_paragraph, format_row, prefix_with_label};
use squall_config::programs::Config;
use squall_engine::fault_points::FaultPointStats;
use squall_engine::measure::Distribution;
use squall_engine::monitor::PropertyKind;
use squall_engine::plan::{NamedDelivery, Plan};
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::fault::Fault;
use squall_engine::scenario::protocol_info::ISOLATION;
use squall_engine::scenario::tables::{Cluster, Consistency, Isolation, Nodes};
use squall_engine::sim::{
    CrashLosses, DerivedValue, ErrorCounts, Injection, MeasureStats, Progress, Stats, Tally,
    Violation,
};
use squall_engine::subject::Subject;
use squall_explore::bound_chart::format_bound_chart;
use squall_explore::repro::Origin;
use squall_explore::shrink::SettingChange;
use squall_explore::story::{self, Story};
use squall_explore::text::{to_single_line, truncate_middle};
use squall_explore::{FinishedRun, ObservationTotals, RunVerdict, advice};
use squall_replay::call_tree::format_tree;
use squall_replay::comparison::format_differences;
use std::collections::BTreeMap;

/// Explains the marks of a failure excerpt.
pub(crate) const EXCERPT_LEGEND: &str = "(> the key event, * other evidence, <- what an event did)";

/// The verdict of runs that would have succeeded without `checks.deny`.
pub(crate) const DENIED_VERDICT: &str = "failed by a denied warning";

/// Maximum width of a program's log line, in characters.
const MAX_LOG_LINE_WIDTH: usize = 400;

/// The inputs for formatting the verdict of a run.
pub(crate) struct VerdictInput<'a> {
    pub(crate) subject: &'a dyn Subject,
    pub(crate) run: &'a FinishedRun,
    pub(crate) story: Option<&'a Story>,
    /// The logs, if the nodes are real programs.
    pub(crate) logs: Option<&'a ProgramLogs<'a>>,
    /// The command that repeats the run.
    pub(crate) rerun_command: &'a str,
    /// The command that opens the run in the interactive replay.
    pub(crate) replay_command: &'a str,
    /// The command that runs more seeds, or `None` if the run came from a repro.
    pub(crate) more_seeds_command: Option<&'a str>,
    /// The command that shrinks the run.
    pub(crate) shrink_command: Option<&'a str>,
    /// The command that explains the failure, if the run came from a repro.
    pub(crate) explain_command: Option<&'a str>,
    /// The command that inspects the run, if its nodes are real programs.
    pub(crate) inspect_command: Option<&'a str>,
    /// The commands that open the core of a crashed program, or why there is none.
    pub(crate) core_notes: &'a [String],
    /// The settings in which the run of a repro differs from its scenario.
    pub(crate) changed: &'a [SettingChange],
    /// An optional caveat that is printed below the verdict.
    pub(crate) note: Option<&'a str>,
    /// Whether the run or its scenario has a denied warning.
    pub(crate) is_denied: bool,
}

/// Formats the lines of the verdict that follow the heading.
pub(crate) fn format_verdict(input: &VerdictInput<'_>, paint: OutputStyle) -> Vec<String> {
    let mut lines = vec![String::new()];
    lines.extend(format_headline(input, paint));
    lines.extend(input.note.iter().flat_map(|note| paint.wrap_message(note, 2)));
    lines.extend(format_bound_chart(&input.run.plan, &input.run.report.outcome, paint.max_width()));
    if let Some(story) = input.story {
        lines.push(String::new());
        lines.push(paint.dim(&format!("    {EXCERPT_LEGEND}")));
        lines.extend(story.lines(story_width(input.subject, paint), |line| paint.bold(line)));
        lines.push(String::new());
    }
    lines.extend(input.logs.iter().flat_map(|logs| format_last_lines(logs, input.story, paint)));
    if let Some(roles) = input.story.map(|story| &story.roles).filter(|roles| !roles.is_empty()) {
        lines.extend(format_row("roles", roles, paint));
    }
    lines.extend(format_workload(input.run, paint));
    for (label, items) in detail_rows(input) {
        lines.extend(format_row(label, &items, paint));
    }
    lines.extend(format_phases(&input.run.report.outcome.stats, paint));
    lines.extend(format_warnings(input.run, paint));
    lines.extend(format_next_commands(input, paint));
    lines
}

/// Returns the width of a story. Without a terminal, Rust nodes get the width that tests use.
fn story_width(subject: &dyn Subject, paint: OutputStyle) -> usize {
    if subject.capabilities().external_processes {
        paint.max_width()
    } else {
        paint.width_or(story::WIDTH)
    }
}

/// Formats the clients' operations and errors, and the observations of real programs.
fn format_workload(run: &FinishedRun, paint: OutputStyle) -> Vec<String> {
    let (stats, has_clients) = (&run.report.outcome.stats, run.plan.cluster.clients > 0);
    let observations = ObservationTotals::of_run(stats);
    let mut lines = Vec::new();
    if has_clients || observations.rows.requests.is_empty() {
        lines = format_row("operations", &operation_items(run), paint);
    }
    lines.extend(format_client_errors(&stats.client_errors(), paint));
    lines.extend(format_observations(
        &observations,
        has_clients,
        exec_test(&run.plan).is_some(),
        paint,
    ));
    lines
}

fn format_warnings(run: &FinishedRun, paint: OutputStyle) -> Vec<String> {
    let mut lines = Vec::new();
    for warning in run.report.outcome.oversights.iter().filter(|it| !it.is_note()) {
        let label = if run.plan.checks.denies(&warning.reason) { "denied" } else { "warning" };
        lines.extend(format_paragraph(label, &to_single_line(&warning.message()), paint));
    }
    if !lines.is_empty() {
        lines.extend(format_warning_hint(paint));
    }
    lines
}

/// Formats the hint that follows the last warning of a report.
pub(crate) fn format_warning_hint(paint: OutputStyle) -> Vec<String> {
    format_paragraph(
        "hint",
        "`squall describe warnings` explains each code and how to allow it",
        paint,
    )
}

fn format_last_lines(
    logs: &ProgramLogs<'_>,
    story: Option<&Story>,
    paint: OutputStyle,
) -> Vec<String> {
    let lines = logs.last_lines(story);
    if lines.is_empty() {
        return lines;
    }
    let heading = paint.dim("    (the last lines that the programs printed; --logs prints all)");
    let width = paint.max_width().min(MAX_LOG_LINE_WIDTH);
    let lines = lines.iter().map(|line| truncate_middle(&format!("    {line}"), width));
    std::iter::once(heading).chain(lines).chain([String::new()]).collect()
}

/// Formats the report's `errors` row: the clients' most frequent errors, one per line.
pub(crate) fn format_client_errors(errors: &ErrorCounts, paint: OutputStyle) -> Vec<String> {
    const MAX_ERRORS: usize = 4;
    let width = paint.max_width().saturating_sub(LABEL_WIDTH + 2);
    let mut kinds: Vec<(&str, u64)> = errors.iter().collect();
    kinds.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
    let (mut lines, mut others) = (Vec::new(), errors.total);
    for (text, count) in kinds.into_iter().take(MAX_ERRORS) {
        lines.push(truncate_middle(&format!("{} × {text}", format_number(count)), width));
        others = others.saturating_sub(count);
    }
    if others > 0 {
        lines.push(format!("{} more", format_number(others)));
    }
    prefix_with_label("errors", &lines, paint)
}

/// Formats the suggested follow-up commands. A plain pass has none.
fn format_next_commands(input: &VerdictInput<'_>, paint: OutputStyle) -> Vec<String> {
    let at = match &input.run.report.outcome.ending {
        Ending::Violated(violation) => {
            let focus = input.story.map_or(violation.event, Story::focus);
            format!("{} --at {}", input.replay_command, focus.0)
        }
        Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => {
            input.replay_command.to_string()
        }
    };
    let (again, watch) = (("again", input.rerun_command), ("watch", at.as_str()));
    let commands = match input.run.judgement {
        RunVerdict::Passed if input.is_denied => vec![again, watch],
        RunVerdict::Passed => return Vec::new(),
        RunVerdict::NotCome => std::iter::once(again)
            .chain(input.more_seeds_command.map(|more| ("more", more)))
            .collect(),
        RunVerdict::AsExpected | RunVerdict::Violated | RunVerdict::Otherwise => {
            let smaller = input.shrink_command.map(|smaller| ("smaller", smaller));
            let why = input.explain_command.map(|why| ("why", why));
            let inspect = input.inspect_command.map(|inspect| ("inspect", inspect));
            let cores = input.core_notes.iter().map(|note| ("core", note.as_str()));
            [again, watch]
                .into_iter()
                .chain(inspect)
                .chain(cores)
                .chain(smaller)
                .chain(why)
                .collect()
        }
        RunVerdict::Undecided | RunVerdict::OutOfSteps => vec![again, watch],
    };
    let line = |(name, command)| format!("{}{command}", paint.bold(&format!("{name:<8}")));
    std::iter::once(String::new()).chain(commands.into_iter().map(line)).collect()
}

/// Formats the verdict line and, for a violation, the violation's message.
fn format_headline(input: &VerdictInput<'_>, paint: OutputStyle) -> Vec<String> {
    let outcome = &input.run.report.outcome;
    let simulated = format_duration(outcome.simulated.as_nanos());
    let expected = expected_violations(input.run).unwrap_or_default();
    let timing = match input.run.wall_ns {
        0 => format!("{simulated} simulated"),
        wall => format!("{simulated} simulated in {}", format_duration(wall)),
    };
    match (&outcome.ending, input.run.judgement) {
        (Ending::Violated(violation), verdict) => {
            format_violation(input, violation, verdict, paint)
        }
        (Ending::Undecided(reason), _) => {
            // The report of a hang continues on further lines.
            let mut lines = reason.lines();
            let first = lines.next().unwrap_or_default();
            let head = format!("{}: {first}; {timing}", paint.warning("UNDECIDED"));
            std::iter::once(head).chain(lines.map(str::to_string)).collect()
        }
        (Ending::OutOfSteps(reason), _) => {
            let mut lines = vec![format!("{}: {reason}; {timing}", paint.warning("OUT OF STEPS"))];
            let limit = input.run.plan.limits.events;
            // Raising the event limit does not help if simulated time never advances.
            if outcome.events >= limit && outcome.simulated.as_nanos() > 0 {
                lines.push(format!("  to simulate more: --set limits.events={}", limit * 10));
            }
            lines
        }
        (Ending::Passed, RunVerdict::NotCome) => {
            let head = paint.warning("passed, but a violation was expected");
            vec![format!("{head}: {expected} held; {timing}")]
        }
        (Ending::Passed, _) if input.is_denied => {
            vec![format!("{}: {timing}", paint.failure(DENIED_VERDICT))]
        }
        (Ending::Passed, _) if input.run.report.outcome.is_discarded() => {
            vec![format!("{}: {timing}", paint.warning("discarded"))]
        }
        (Ending::Passed, _) => match untested_reason(input.run) {
            Some(reason) => vec![format!("{}: {timing}; {reason}", paint.warning("passed"))],
            None => vec![format!("{}: {timing}", paint.success("passed"))],
        },
    }
}

/// If no client operation succeeded, returns the reason why the history had nothing to check.
fn untested_reason(run: &FinishedRun) -> Option<&'static str> {
    let stats = &run.report.outcome.stats;
    match (stats.operations(), stats.ok, stats.failed) {
        _ if run.plan.cluster.clients == 0 => None,
        (0, ..) => Some("no client operations"),
        (_, 0, 0) => Some("no operation completed"),
        (_, 0, _) => Some("no operation succeeded"),
        _ => None,
    }
}

/// Lists the properties that are expected to be violated, such as `linearizable or progress`.
fn expected_violations(run: &FinishedRun) -> Option<String> {
    let expect = run.plan.scenario.expect.as_ref()?;
    Some(expect.properties().collect::<Vec<_>>().join(" or "))
}

fn format_violation(
    input: &VerdictInput<'_>,
    violation: &Violation,
    verdict: RunVerdict,
    paint: OutputStyle,
) -> Vec<String> {
    let head = match verdict {
        RunVerdict::AsExpected => paint.success("VIOLATED as expected"),
        RunVerdict::Otherwise => {
            let expected = expected_violations(input.run).unwrap_or_default();
            paint.failure(&format!("VIOLATED, but {expected} was expected"))
        }
        _ => paint.failure("VIOLATED"),
    };
    let Violation { property, event, at, .. } = violation;
    let subject = format_property(property, &input.run.plan);
    let mut lines = vec![format!("{head}: {subject} at {event}, {at} ms simulated")];
    let mut message = violation.sentence.trim().to_string();
    if let Some(location) = input.run.panicked_at.as_ref().filter(|_| property == "panic") {
        message = format!("{message}, at {location}");
    }
    if !message.ends_with(['.', '?', '!']) {
        message.push('.');
    }
    let comparison = input.run.report.outcome.stats.observations().comparison;
    let wrap =
        if comparison.is_some() { OutputStyle::wrap_finding } else { OutputStyle::wrap_message };
    lines.extend(wrap(paint, &message, 2));
    if let Some(advice) = advice::for_panic(input.run) {
        lines.extend(paint.wrap_message(&format!("{advice}."), 2));
    }
    let comparison = comparison.unwrap_or_default();
    for format in [format_tree, format_differences] {
        let table = format(&comparison, paint.wrap_width() - 2);
        lines.extend(table.first().map(|_| String::new()));
        lines.extend(table.iter().map(|line| format!("  {line}")));
    }
    lines
}

/// Returns the non-empty detail rows of the verdict, each with its label.
fn detail_rows(input: &VerdictInput<'_>) -> Vec<(&'static str, Vec<String>)> {
    let run = input.run;
    let mut rows = vec![("faults", fault_items(run))];
    rows.push(("data loss", crash_items(run.report.outcome.stats.crash_losses())));
    rows.push(("unsynced", unsynced_send_items(&mut run.report.outcome.stats.unsynced_sends())));
    let format_varied = |(key, value): &(String, String)| format!("{key} = {value}");
    rows.push(("varied", run.plan.varied.iter().map(format_varied).collect()));
    rows.push(("changed", input.changed.iter().map(ToString::to_string).collect()));
    rows.extend(property_rows(input));
    rows.push(("untriggered", run.report.outcome.unfired.clone()));
    rows.push(("injected", fault_point_items(run)));
    rows.push(("measures", measure_items(run)));
    rows.push(("by node", per_node_items(&run.report.outcome.stats)));
    rows.push(("no samples", run.report.outcome.unsampled.clone()));
    rows.push(("events", event_items(run)));
    rows.retain(|(_, items)| !items.is_empty());
    rows
}

/// Lists each fault point that fired, with how often it fired and how often it was reached.
fn fault_point_items(run: &FinishedRun) -> Vec<String> {
    let taken = run.report.outcome.chances.iter().filter(|chance| chance.taken > 0);
    let format_point = |chance: &FaultPointStats| {
        format!(
            "{} {} of {}",
            chance.name,
            format_number(chance.taken),
            format_number(chance.reached)
        )
    };
    taken.map(format_point).collect()
}

fn operation_items(run: &FinishedRun) -> Vec<String> {
    let stats = &run.report.outcome.stats;
    if stats.operations() == 0 {
        let sent = format!("none; {} sent", format_count(stats.sent, "message"));
        return vec![sent, format!("{} lost", format_number(stats.lost))];
    }
    let (label, latency) = checked_latency(&run.report.outcome);
    let mut items =
        format_counts_and_latency([stats.ok, stats.unknown, stats.failed], &label, latency);
    let messages_per_operation = format_ratio(stats.sent, stats.operations());
    let last = items.pop().unwrap_or_default();
    let noun = if messages_per_operation == "1" { "message" } else { "messages" };
    items.push(format!("{last}; {messages_per_operation} {noun} each"));
    items
}

/// Formats operation counts by result (`61 ok`, `3 unknown`, …), followed by latency percentiles.
pub(crate) fn format_operation_counts(counts: [u64; 3], latency: &Distribution) -> Vec<String> {
    format_counts_and_latency(counts, "latency", latency)
}

fn format_counts_and_latency(
    [ok, unknown, failed]: [u64; 3],
    label: &str,
    latency: &Distribution,
) -> Vec<String> {
    let mut items =
        vec![format!("{} ok", format_number(ok)), format!("{} unknown", format_number(unknown))];
    let failed = format!("{} failed", format_number(failed));
    match format_distribution(latency, true) {
        None => items.push(failed),
        Some(text) => {
            let text = format!("{failed}; {label} {text}");
            items.extend(text.split(", ").map(str::to_string));
        }
    }
    items
}

fn fault_items(run: &FinishedRun) -> Vec<String> {
    let mut items = Vec::new();
    if !run.plan.faults.is_empty() {
        items = describe_injections(&run.plan, &run.report.outcome);
    }
    if let Some(priorities) = &run.plan.network.priorities {
        items.push(format!("link priorities (hold {})", priorities.hold));
    }
    let overrides = &run.plan.overrides;
    let dropped = overrides.iter().filter(|it| it.fate == NamedDelivery::Drop).count();
    let duplicated =
        overrides.iter().filter(|it| it.fate != NamedDelivery::Drop && it.copy.is_some()).count();
    let delayed = overrides.len() - dropped - duplicated;
    for (count, noun) in [
        (dropped, "dropped message"),
        (duplicated, "duplicated message"),
        (delayed, "delayed message"),
    ] {
        items.extend((count > 0).then(|| format_count(count as u64, noun)));
    }
    items
}

/// Groups the properties into rows by status: failed, held, reached, not reached and not due.
fn property_rows(input: &VerdictInput<'_>) -> Vec<(&'static str, Vec<String>)> {
    let mut held = Vec::new();
    let mut failed = Vec::new();
    let mut reached = Vec::new();
    let mut missed = Vec::new();
    let mut not_due = Vec::new();
    // List only the coverage marks that the scenario requires. The others are meaningful only
    // across many seeds.
    let required_marks = &input.run.plan.checks.sometimes;
    for status in &input.run.report.outcome.standings {
        let name = format_property(&status.name, &input.run.plan);
        if status.form == PropertyKind::Sometimes && !required_marks.contains(&name) {
            continue;
        }
        match status.progress {
            Progress::Held(_) => held.push(name),
            Progress::Reached(event) => reached.push(format!("{name} {event}")),
            Progress::NotReached if status.form == PropertyKind::Sometimes => missed.push(name),
            Progress::NotReached | Progress::NotDue => not_due.push(name),
            Progress::Failed => failed.push(name),
        }
    }
    for (property, label) in history_properties(input) {
        match &input.run.report.outcome.ending {
            Ending::Passed if untested_reason(input.run).is_some() => {}
            Ending::Passed => held.push(label),
            Ending::Undecided(_) | Ending::OutOfSteps(_) => {}
            Ending::Violated(violation) if violation.property == property => failed.push(label),
            Ending::Violated(_) => {}
        }
    }
    vec![
        ("failed", failed),
        ("held", held),
        ("reached", reached),
        ("not reached", missed),
        ("not due", not_due),
    ]
}

/// Returns the name and display label of each property that the client history is checked against.
fn history_properties(input: &VerdictInput<'_>) -> Vec<(&'static str, String)> {
    let (plan, info) = (&input.run.plan, input.subject.facts());
    if plan.cluster.clients == 0 {
        return Vec::new();
    }
    let consistency = plan.checks.consistency.or(info.consistencies.first().copied());
    let order = consistency.and_then(Consistency::property);
    let order = order.map(|order| (order.name, order.name.to_string()));
    let isolation = match plan.checks.isolation.or(info.isolation) {
        Some(Isolation::At(level)) => Some((ISOLATION.name, format!("isolation ({level})"))),
        Some(Isolation::None) | None => None,
    };
    order.into_iter().chain(isolation).collect()
}

/// Formats how many crashes of real programs lost data. The total can differ from the number of
/// crash faults, for three reasons. One fault can hit several nodes or none. Other faults also kill
/// programs. Runs in which no program writes are not counted.
pub(crate) fn crash_items(losses: Option<CrashLosses>) -> Vec<String> {
    let Some(losses) = losses else { return Vec::new() };
    let total = format_count(losses.total, "node crash");
    let [lossy, torn] = [losses.lossy, losses.torn].map(format_number);
    vec![format!("{lossy} of {total} lost or tore unsynced data"), format!("{torn} tore a write")]
}

/// Lists the kinds of message that handlers sent before their writes were synced.
pub(crate) fn unsynced_send_items(sends: &mut dyn Iterator<Item = (&str, u64)>) -> Vec<String> {
    let format = |(kind, count)| format!("{kind} ×{}", format_number(count));
    let mut items: Vec<String> = sends.map(format).collect();
    if let Some(last) = items.last_mut() {
        *last += " sent before a sync";
    }
    items
}

fn measure_items(run: &FinishedRun) -> Vec<String> {
    let stats = &run.report.outcome.stats;
    let reported = stats.declared_measures().iter();
    let items = reported.map(|measure| {
        let spread = format_distribution(&measure.samples, measure.time);
        let spread = spread.unwrap_or_else(|| format_number(measure.count));
        let checked = checked_item(&run.report.outcome, &measure.name);
        checked.unwrap_or_else(|| format!("{} {spread}", measure.name))
    });
    items.chain(derived_measure_items(&run.report.outcome)).collect()
}

fn event_items(run: &FinishedRun) -> Vec<String> {
    let outcome = &run.report.outcome;
    vec![format_event_count(outcome.events, run.wall_ns), format!("digest {}", outcome.digest)]
}

/// Formats an event count and its wall-clock rate, such as `1,204 (630,000/s)`.
pub(crate) fn format_event_count(events: u64, wall_ns: u64) -> String {
    let rate = format_rate(events, wall_ns).map(|rate| format!(" ({rate})"));
    format!("{}{}", format_number(events), rate.unwrap_or_default())
}

/// Formats the heading of a run, such as `seed 42 · raft/partition · 5 nodes, 3 clients · storm 0 s
/// to 20 s, calm to 30 s`.
pub(crate) fn format_heading(
    scenario_name: &str,
    plan: &Plan,
    origin: &Origin,
    is_shrunk: bool,
) -> String {
    let seed = format_changed_seed(plan, origin, is_shrunk);
    let seed = seed.unwrap_or_else(|| format!("seed {}", plan.seed));
    if let Some(test) = exec_test(plan) {
        return format!("{seed} · {scenario_name} · {test}");
    }
    format!(
        "{seed} · {scenario_name} · {} · {}",
        format_participants(&plan.cluster),
        format_fault_and_recovery_phases(plan)
    )
}

/// Formats a property or a signature. In a plan of `squall exec`, `drivers` is called `test`.
pub(crate) fn format_property(name: &str, plan: &Plan) -> String {
    match name.strip_prefix("drivers") {
        Some(reason) if exec_test(plan).is_some() => format!("test{reason}"),
        _ => name.to_string(),
    }
}

/// Returns the name of the test, if the plan comes from `squall exec`.
pub(crate) fn exec_test(plan: &Plan) -> Option<String> {
    Some(Config::of_plan(plan)?.drivers.into_iter().find(|it| it.exec)?.name)
}

/// Formats both seeds of a plan whose seed differs from that of its origin, such as `seed 717
/// (shrunk from seed 16)`.
pub(crate) fn format_changed_seed(plan: &Plan, origin: &Origin, is_shrunk: bool) -> Option<String> {
    let original = origin.seed.parse::<u64>().ok().filter(|seed| *seed != plan.seed)?;
    let verb = if is_shrunk { "shrunk" } else { "derived" };
    Some(format!("seed {} ({verb} from seed {original})", plan.seed))
}

pub(crate) fn format_participants(cluster: &Cluster) -> String {
    let nodes = match &cluster.nodes {
        Nodes::Count(nodes) => format_count(u64::from(*nodes), "node"),
        Nodes::Kinds(kinds) => format_node_kinds(kinds),
    };
    match cluster.clients {
        0 => nodes,
        clients => format!("{nodes}, {}", format_count(u64::from(clients), "client")),
    }
}

/// Formats `3 redis nodes`, or `4 nodes (3 broker, 1 controller)` for several kinds.
fn format_node_kinds(kinds: &BTreeMap<String, u32>) -> String {
    let counts = kinds.iter().map(|(kind, count)| (kind, u64::from(*count)));
    let counts: Vec<_> = counts.filter(|(_, count)| *count > 0).collect();
    if let [(kind, count)] = counts[..] {
        return format_node_count(count, kind);
    }
    let total = format_count(counts.iter().map(|(_, count)| count).sum(), "node");
    let of_kind = |(kind, count): &(&String, u64)| format!("{} {kind}", format_number(*count));
    format!("{total} ({})", counts.iter().map(of_kind).collect::<Vec<_>>().join(", "))
}

fn format_fault_and_recovery_phases(plan: &Plan) -> String {
    let (duration, calm) = (plan.scenario.duration, plan.scenario.calm);
    let end = format_duration(duration.as_nanos());
    if plan.faults.is_empty() {
        return format!("no storm, {end}");
    }
    let storm = format_duration(duration.saturating_sub(calm).as_nanos());
    match calm.as_nanos() {
        0 => format!("storm 0 s to {storm}"),
        _ => format!("storm 0 s to {storm}, calm to {end}"),
    }
}

/// Maximum number of faults that are listed individually instead of counted by kind.
const MAX_FAULTS_LISTED: usize = 3;

/// Lists the injected faults, either individually (`partition n1 | n2, n3 (640 ms to 1.2 s)`) or by
/// kind (`12 partitions`). Faults that were skipped or had no effect are counted by reason.
fn describe_injections(plan: &Plan, outcome: &Outcome) -> Vec<String> {
    let (injected, others): (Vec<&Injection>, Vec<&Injection>) =
        outcome.strikes.iter().partition(|injection| outcome.why_not_injected(injection).is_none());
    let mut items = match injected.len() {
        0 => vec!["none occurred".to_string()],
        1..=MAX_FAULTS_LISTED => {
            injected.iter().map(|injection| format_injection(plan, injection)).collect()
        }
        _ => count_by_kind(&injected, outcome.stats.crash_losses().is_some()),
    };
    let mut reasons: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for injection in others {
        let status = if injection.skipped.is_some() { "skipped" } else { "without effect" };
        *reasons
            .entry((status, outcome.why_not_injected(injection).unwrap_or_default()))
            .or_default() += 1;
    }
    for ((status, reason), times) in reasons {
        let text = format!("{} {status} ({reason})", format_number(times));
        items.extend(text.split(", ").map(str::to_string));
    }
    items
}

fn format_injection(plan: &Plan, injection: &Injection) -> String {
    let Injection { kind, whom: targets, .. } = injection;
    let from = format_duration(injection.at.as_nanos());
    let time = match injection.until {
        Some(until) => format!("{from} to {}", format_duration(until.as_nanos())),
        None => format!("from {from}"),
    };
    match plan.faults.get(injection.number as usize).and_then(Fault::magnitude) {
        Some(magnitude) => format!("{kind} {targets} ({magnitude}; {time})"),
        None => format!("{kind} {targets} ({time})"),
    }
}

/// Formats a count of faults. Says "crash fault" if a count of node crashes is also shown.
pub(crate) fn format_injected_faults(count: u64, kind: &str, has_node_crashes: bool) -> String {
    if has_node_crashes && kind == "crash" {
        format_count(count, "crash fault")
    } else {
        format_fault_count(count, kind)
    }
}

fn count_by_kind(injections: &[&Injection], has_node_crashes: bool) -> Vec<String> {
    let mut kinds: Vec<(&str, u64)> = Vec::new();
    for injection in injections {
        match kinds.iter_mut().find(|(kind, _)| *kind == injection.kind) {
            Some((_, number)) => *number += 1,
            None => kinds.push((&injection.kind, 1)),
        }
    }
    let format = |(kind, number)| format_injected_faults(number, kind, has_node_crashes);
    kinds.into_iter().map(format).collect()
}

/// Formats each derived metric as a list item, such as `goodput 758.2/s`. If the scenario bounds a
/// metric for only part of the run, shows the value for that part.
fn derived_measure_items(outcome: &Outcome) -> Vec<String> {
    let stats = &outcome.stats;
    let is_protocol_measure = |name: &str| {
        !is_client_measure(name) && !["retry-ratio", PER_NODE_MESSAGE_RATE].contains(&name)
    };
    let shown =
        stats.derived.iter().filter(|measure| measure.asked || is_protocol_measure(&measure.name));
    let item = |measure: &DerivedValue| {
        let value = measure.judged.filter(|_| measure.asked).or(measure.whole)?;
        checked_item(outcome, &measure.name).or_else(|| Some(format!("{} {value}", measure.name)))
    };
    shown.filter_map(item).collect()
}

/// Formats the minimum and maximum of each metric that the scenario breaks down by node or by node
/// kind.
fn per_node_items(stats: &Stats) -> Vec<String> {
    let per_node = stats.declared_measures().iter().filter(|measure| measure.by.len() > 1);
    let item = |measure: &MeasureStats| {
        let value_of = |tally: &Tally| match tally.samples.mean() {
            Some(mean) => mean,
            None => tally.count,
        };
        let format_value =
            |value: u64| if measure.time { format_duration(value) } else { format_ratio(value, 1) };
        let min = measure.by.iter().min_by_key(|(_, tally)| value_of(tally))?;
        let max = measure.by.iter().max_by_key(|(_, tally)| value_of(tally))?;
        let (low, high) = (format_value(value_of(&min.1)), format_value(value_of(&max.1)));
        Some(format!("{} from {low} ({}) to {high} ({})", measure.name, min.0, max.0))
    };
    per_node.filter_map(item).collect()
}
