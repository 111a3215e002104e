//! Formats the verdict of a single run as a compact summary.
//!
//! A passing run takes at most 15 lines, including the heading.

use crate::console::Paint;
use crate::words::{count, number, rate, ratio, shortened, span, spread, wrapped_list};
use squall_engine::chance::Chances;
use squall_engine::measure::Distribution;
use squall_engine::monitor::Form;
use squall_engine::plan::Plan;
use squall_engine::run::{Ending, Outcome};
use squall_engine::scenario::facts::ISOLATION;
use squall_engine::scenario::tables::{Cluster, Consistency, Isolation, Nodes};
use squall_engine::sim::{
    Made, Oversight, PhaseStats, Progress, Reported, Stats, Strike, Tally, Violation,
};
use squall_engine::subject::Subject;
use squall_explore::story::Story;
use squall_explore::text::wrapped;
use squall_explore::{Judgement, Ran};
use std::collections::BTreeMap;

/// Width of the label column, in characters.
const LABEL: usize = 12;

/// The inputs for formatting the verdict of a run.
pub(crate) struct Page<'a> {
    pub(crate) subject: &'a dyn Subject,
    pub(crate) ran: &'a Ran,
    pub(crate) story: Option<&'a Story>,
    /// The command that repeats the run.
    pub(crate) again: &'a str,
    /// The command that opens the run in the interactive replay.
    pub(crate) watch: &'a str,
    /// The command that runs more seeds, or `None` if the run came from a repro.
    pub(crate) more: Option<&'a str>,
    /// The command that shrinks the run.
    pub(crate) smaller: Option<&'a str>,
    /// The command that explains the failure, if the run came from a repro.
    pub(crate) why: Option<&'a str>,
    /// An optional caveat that is printed below the verdict.
    pub(crate) note: Option<&'a str>,
}

/// Formats the lines of the verdict that follow the heading.
pub(crate) fn verdict(page: &Page<'_>, paint: Paint) -> Vec<String> {
    let mut lines = vec![String::new()];
    lines.extend(opening(page, paint));
    lines.extend(page.note.iter().flat_map(|note| paint.sentence(note, 2)));
    if let Some(story) = page.story {
        lines.push(String::new());
        for line in story.lines(usize::MAX, str::to_string) {
            let line = shortened(&line, paint.room());
            lines.push(if line.starts_with("  >") { paint.name(&line) } else { line });
        }
        lines.push(String::new());
    }
    if let Some(roles) = page.story.map(|story| &story.roles).filter(|roles| !roles.is_empty()) {
        lines.extend(row("roles", roles, paint));
    }
    for (label, items) in rows(page) {
        lines.extend(row(label, &items, paint));
    }
    lines.extend(phases(&page.ran.report.outcome.stats, paint));
    lines.extend(commands(page, paint));
    lines
}

/// Formats the suggested follow-up commands. A plain pass has none.
fn commands(page: &Page<'_>, paint: Paint) -> Vec<String> {
    let at = match &page.ran.report.outcome.ending {
        Ending::Violated(violation) => format!("{} --at {}", page.watch, violation.event.0),
        Ending::Passed | Ending::Undecided(_) | Ending::OutOfSteps(_) => page.watch.to_string(),
    };
    let (again, watch) = (("again", page.again), ("watch", at.as_str()));
    let commands = match page.ran.judgement {
        Judgement::Passed => return Vec::new(),
        Judgement::NotCome => {
            std::iter::once(again).chain(page.more.map(|more| ("more", more))).collect()
        }
        Judgement::AsExpected | Judgement::Violated | Judgement::Otherwise => {
            let smaller = page.smaller.map(|smaller| ("smaller", smaller));
            let why = page.why.map(|why| ("why", why));
            [again, watch].into_iter().chain(smaller).chain(why).collect()
        }
        Judgement::Undecided | Judgement::OutOfSteps => vec![again, watch],
    };
    let line = |(name, command)| format!("{}{command}", paint.name(&format!("{name:<8}")));
    std::iter::once(String::new()).chain(commands.into_iter().map(line)).collect()
}

/// Formats the verdict line and, for a violation, the violation's message.
fn opening(page: &Page<'_>, paint: Paint) -> Vec<String> {
    let outcome = &page.ran.report.outcome;
    let simulated = span(outcome.simulated.as_nanos());
    let expected = expected(page.ran).unwrap_or_default();
    let took = match page.ran.wall_ns {
        0 => format!("{simulated} simulated"),
        wall => format!("{simulated} simulated in {}", span(wall)),
    };
    match (&outcome.ending, page.ran.judgement) {
        (Ending::Violated(violation), judgement) => violated(page, violation, judgement, paint),
        (Ending::Undecided(why), _) => {
            vec![format!("{}: {why}; {took}", paint.odd("UNDECIDED"))]
        }
        (Ending::OutOfSteps(why), _) => {
            let mut lines = vec![format!("{}: {why}; {took}", paint.odd("OUT OF STEPS"))];
            let limit = page.ran.plan.limits.events;
            // Raising the event limit does not help if simulated time never advances.
            if outcome.events >= limit && outcome.simulated.as_nanos() > 0 {
                lines.push(format!("  to simulate more: --set limits.events={}", limit * 10));
            }
            lines
        }
        (Ending::Passed, Judgement::NotCome) => {
            let head = paint.odd("passed, but a violation was expected");
            vec![format!("{head}: {expected} held; {took}")]
        }
        (Ending::Passed, _) => match idle(page.ran) {
            Some(idle) => vec![format!("{}: {took}; {idle}", paint.odd("passed"))],
            None => vec![format!("{}: {took}", paint.good("passed"))],
        },
    }
}

/// Returns the reason why the client history is too empty to check, or `None` if there are no
/// clients or an operation succeeded.
fn idle(ran: &Ran) -> Option<&'static str> {
    let stats = &ran.report.outcome.stats;
    match (stats.operations(), stats.ok, stats.failed) {
        _ if ran.plan.cluster.clients == 0 => None,
        (0, ..) => Some("no client operations"),
        (_, 0, 0) => Some("no operation completed"),
        (_, 0, _) => Some("no operation succeeded"),
        _ => None,
    }
}

/// Lists the properties that are expected to be violated, such as `linearizable or progress`.
fn expected(ran: &Ran) -> Option<String> {
    let expect = ran.plan.scenario.expect.as_ref()?;
    Some(expect.properties().collect::<Vec<_>>().join(" or "))
}

fn violated(
    page: &Page<'_>,
    violation: &Violation,
    judgement: Judgement,
    paint: Paint,
) -> Vec<String> {
    let head = match judgement {
        Judgement::AsExpected => paint.good("VIOLATED as expected"),
        Judgement::Otherwise => {
            let expected = expected(page.ran).unwrap_or_default();
            paint.bad(&format!("VIOLATED, but {expected} was expected"))
        }
        _ => paint.bad("VIOLATED"),
    };
    let Violation { property, event, at, .. } = violation;
    let mut lines = vec![format!("{head}: {property} at {event}, {at} ms simulated")];
    let mut sentence = violation.sentence.trim().to_string();
    if let Some(place) = page.ran.panicked_at.as_ref().filter(|_| property == "panic") {
        sentence = format!("{sentence}, at {place}");
    }
    if !sentence.ends_with(['.', '?', '!']) {
        sentence.push('.');
    }
    lines.extend(paint.sentence(&sentence, 2));
    lines
}

/// Returns the non-empty detail rows of the verdict, each with its label.
fn rows(page: &Page<'_>) -> Vec<(&'static str, Vec<String>)> {
    let ran = page.ran;
    let mut rows = vec![("operations", operations(ran)), ("faults", faults(ran))];
    let drew = |(key, value): &(String, String)| format!("{key} = {value}");
    rows.push(("varied", ran.plan.varied.iter().map(drew).collect()));
    rows.extend(properties(page));
    rows.push(("untriggered", ran.report.outcome.unfired.clone()));
    rows.push(("injected", points(ran)));
    rows.push(("measures", measures(ran)));
    rows.push(("by node", by_node(&ran.report.outcome.stats)));
    rows.push(("no samples", ran.report.outcome.unsampled.clone()));
    let overlooked = |one: &Oversight| format!("{} ({})", one.sentence, one.event);
    rows.push(("warnings", ran.report.outcome.oversights.iter().map(overlooked).collect()));
    rows.push(("events", events(ran)));
    rows.retain(|(_, items)| !items.is_empty());
    rows
}

/// Formats the per-phase statistics table with its row label.
fn phases(stats: &Stats, paint: Paint) -> Vec<String> {
    let room = paint.room().saturating_sub(LABEL + 2);
    let label = |index: usize| if index == 0 { "phases" } else { "" };
    let line = |(index, line): (usize, &String)| {
        let label = format!("{:<LABEL$}", label(index));
        let line = if index == 0 { paint.faint(line) } else { line.clone() };
        format!("  {}{line}", paint.faint(&label))
    };
    phase_table(stats, room).iter().enumerate().map(line).collect()
}

/// Formats a labelled list, wrapping long lists so that they align with the first item.
pub(crate) fn row(label: &str, items: &[String], paint: Paint) -> Vec<String> {
    labelled(label, &wrapped_list(items, paint.width() - LABEL - 2), paint)
}

/// Formats a labelled paragraph of wrapped text.
pub(crate) fn paragraph(label: &str, text: &str, paint: Paint) -> Vec<String> {
    labelled(label, &wrapped(text, paint.room().saturating_sub(LABEL + 2)), paint)
}

fn labelled(label: &str, lines: &[String], paint: Paint) -> Vec<String> {
    let label = |index: usize| if index == 0 { label } else { "" };
    let line = |(index, line): (usize, &String)| {
        let label = format!("{:<LABEL$}", label(index));
        format!("  {}{line}", paint.faint(&label))
    };
    lines.iter().enumerate().map(line).collect()
}

/// Lists each fault point that fired, with the number of times it fired and was reached.
fn points(ran: &Ran) -> Vec<String> {
    let taken = ran.report.outcome.chances.iter().filter(|chance| chance.taken > 0);
    let told = |chance: &Chances| {
        format!("{} {} of {}", chance.name, number(chance.taken), number(chance.reached))
    };
    taken.map(told).collect()
}

fn operations(ran: &Ran) -> Vec<String> {
    let stats = &ran.report.outcome.stats;
    if stats.operations() == 0 {
        let sent = format!("none; {} sent", count(stats.sent, "message"));
        return vec![sent, format!("{} lost", number(stats.lost))];
    }
    let mut items = ended([stats.ok, stats.unknown, stats.failed], &stats.latency);
    let each = ratio(stats.sent, stats.operations());
    let last = items.pop().unwrap_or_default();
    items.push(format!("{last}; {each} messages each"));
    items
}

/// Formats operation counts by result (`61 ok`, `3 unknown`, …), followed by latency percentiles.
pub(crate) fn ended([ok, unknown, failed]: [u64; 3], latency: &Distribution) -> Vec<String> {
    let mut items = vec![format!("{} ok", number(ok)), format!("{} unknown", number(unknown))];
    let failed = format!("{} failed", number(failed));
    match spread(latency, true) {
        None => items.push(failed),
        Some(told) => {
            let told = format!("{failed}; latency {told}");
            items.extend(told.split(", ").map(str::to_string));
        }
    }
    items
}

fn faults(ran: &Ran) -> Vec<String> {
    match ran.plan.faults.is_empty() {
        true => Vec::new(),
        false => struck(&ran.report.outcome),
    }
}

/// Groups the properties into rows by status: failed, held, reached, not reached and not due.
fn properties(page: &Page<'_>) -> Vec<(&'static str, Vec<String>)> {
    let mut held = Vec::new();
    let mut failed = Vec::new();
    let mut reached = Vec::new();
    let mut missed = Vec::new();
    let mut not_due = Vec::new();
    // List only the marks that the scenario requires. The other marks are only meaningful across
    // many seeds.
    let asked = &page.ran.plan.checks.sometimes;
    for standing in &page.ran.report.outcome.standings {
        let name = standing.name.clone();
        if standing.form == Form::Sometimes && !asked.contains(&name) {
            continue;
        }
        match standing.progress {
            Progress::Held(_) => held.push(name),
            Progress::Reached(event) => reached.push(format!("{name} {event}")),
            Progress::NotReached if standing.form == Form::Sometimes => missed.push(name),
            Progress::NotReached | Progress::NotDue => not_due.push(name),
            Progress::Failed => failed.push(name),
        }
    }
    for (property, told) in judged(page) {
        match &page.ran.report.outcome.ending {
            Ending::Passed if idle(page.ran).is_some() => {}
            Ending::Passed => held.push(told),
            Ending::Undecided(_) | Ending::OutOfSteps(_) => {}
            Ending::Violated(violation) if violation.property == property => failed.push(told),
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
fn judged(page: &Page<'_>) -> Vec<(&'static str, String)> {
    let (plan, facts) = (&page.ran.plan, page.subject.facts());
    if plan.cluster.clients == 0 {
        return Vec::new();
    }
    let wanted = plan.checks.consistency.or(facts.consistencies.first().copied());
    let order = wanted.and_then(Consistency::property);
    let order = order.map(|order| (order.name, order.name.to_string()));
    let isolation = match plan.checks.isolation.or(facts.isolation) {
        Some(Isolation::At(level)) => Some((ISOLATION.name, format!("isolation ({level})"))),
        Some(Isolation::None) | None => None,
    };
    order.into_iter().chain(isolation).collect()
}

fn measures(ran: &Ran) -> Vec<String> {
    let stats = &ran.report.outcome.stats;
    let reported = stats.measures.iter();
    let told = reported.map(|measure| {
        let spread = spread(&measure.samples, measure.time);
        let spread = spread.unwrap_or_else(|| number(measure.count));
        format!("{} {spread}", measure.name)
    });
    told.chain(derived(stats)).collect()
}

fn events(ran: &Ran) -> Vec<String> {
    let outcome = &ran.report.outcome;
    vec![happened(outcome.events, ran.wall_ns), format!("digest {}", outcome.digest)]
}

/// Formats an event count and its wall-clock rate, such as `1,204 (630,000/s)`.
pub(crate) fn happened(events: u64, wall_ns: u64) -> String {
    let rate = rate(events, wall_ns).map(|rate| format!(" ({rate})"));
    format!("{}{}", number(events), rate.unwrap_or_default())
}

/// Formats the heading of a run, such as `seed 42 · raft/partition · 5 nodes, 3 clients · storm 0 s
/// to 20 s, calm to 30 s`.
pub(crate) fn heading(called: &str, plan: &Plan) -> String {
    let seed = plan.seed;
    format!("seed {seed} · {called} · {} · {}", participants(&plan.cluster), stretches(plan))
}

pub(crate) fn participants(cluster: &Cluster) -> String {
    let nodes = match &cluster.nodes {
        Nodes::Count(nodes) => count(u64::from(*nodes), "node"),
        Nodes::Kinds(kinds) => {
            let of_kind = |(kind, nodes): (&String, &u32)| count(u64::from(*nodes), kind);
            kinds.iter().map(of_kind).collect::<Vec<_>>().join(", ")
        }
    };
    match cluster.clients {
        0 => nodes,
        clients => format!("{nodes}, {}", count(u64::from(clients), "client")),
    }
}

fn stretches(plan: &Plan) -> String {
    let (duration, calm) = (plan.scenario.duration, plan.scenario.calm);
    let end = span(duration.as_nanos());
    if plan.faults.is_empty() {
        return format!("no storm, {end}");
    }
    let storm = span(duration.saturating_sub(calm).as_nanos());
    match calm.as_nanos() {
        0 => format!("storm 0 s to {storm}"),
        _ => format!("storm 0 s to {storm}, calm to {end}"),
    }
}

/// Maximum number of faults that are listed individually instead of counted by kind.
const APART: usize = 3;

/// Lists the injected faults, either individually (`partition n1 | n2, n3 (640 ms to 1.2 s)`) or by
/// kind (`12 partitions`). Faults that were skipped or had no effect are counted by reason.
fn struck(outcome: &Outcome) -> Vec<String> {
    let (struck, others): (Vec<&Strike>, Vec<&Strike>) =
        outcome.strikes.iter().partition(|strike| outcome.why_not_injected(strike).is_none());
    let mut items = match struck.len() {
        0 => vec!["none occurred".to_string()],
        1..=APART => struck.iter().map(|strike| one(strike)).collect(),
        _ => by_kind(&struck),
    };
    let mut reasons: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for strike in others {
        let what = if strike.skipped.is_some() { "skipped" } else { "without effect" };
        *reasons
            .entry((what, outcome.why_not_injected(strike).unwrap_or_default()))
            .or_default() += 1;
    }
    for ((what, why), times) in reasons {
        let told = format!("{} {what} ({why})", number(times));
        items.extend(told.split(", ").map(str::to_string));
    }
    items
}

fn one(strike: &Strike) -> String {
    let Strike { kind, whom, .. } = strike;
    let from = span(strike.at.as_nanos());
    match strike.until {
        Some(until) => format!("{kind} {whom} ({from} to {})", span(until.as_nanos())),
        None => format!("{kind} {whom} (from {from})"),
    }
}

fn by_kind(strikes: &[&Strike]) -> Vec<String> {
    let mut kinds: Vec<(&str, u64)> = Vec::new();
    for strike in strikes {
        match kinds.iter_mut().find(|(kind, _)| *kind == strike.kind) {
            Some((_, number)) => *number += 1,
            None => kinds.push((&strike.kind, 1)),
        }
    }
    kinds.into_iter().map(|(kind, number)| count(number, kind)).collect()
}

/// The columns that every phase table has, after the phase name.
const FIXED: [&str; 6] = ["from", "p50", "p90", "p99", "p99.9", "max"];

/// A built-in measure that is hidden unless the scenario requests it.
const PER_NODE: &str = "messages-per-node-per-second";

/// The columns to drop, in this order, if the terminal is too narrow.
const SPARE: [&str; 3] = ["p99.9", "p90", "throughput"];

/// Formats the per-phase statistics table. Returns no lines if the run has no phases.
fn phase_table(stats: &Stats, room: usize) -> Vec<String> {
    if stats.phases.is_empty() {
        return Vec::new();
    }
    let [from, latencies @ ..] = FIXED;
    let shown = |index: &usize| {
        let made = &stats.derived[*index];
        let worth_it = of_clients(&made.name) || has_value(stats, *index);
        made.asked || (worth_it && made.name != PER_NODE)
    };
    let told: Vec<usize> = (0..stats.derived.len()).filter(shown).collect();
    let names = told.iter().map(|index| stats.derived[*index].name.as_str());
    let header: Vec<String> =
        ["phase", from].into_iter().chain(names).chain(latencies).map(str::to_string).collect();
    let mut rows = vec![header];
    rows.extend(stats.phases.iter().map(|phase| phase_row(phase, &told)));
    fitting(rows, room)
}

/// Formats a table, dropping optional columns while the table is wider than `max_width`.
fn fitting(mut rows: Vec<Vec<String>>, room: usize) -> Vec<String> {
    let mut lines = aligned(&rows);
    for spare in SPARE {
        let column = rows[0].iter().position(|name| name == spare);
        if let Some(column) = column.filter(|_| lines[0].chars().count() > room) {
            rows.iter_mut().for_each(|row| drop(row.remove(column)));
            lines = aligned(&rows);
        }
    }
    lines
}

fn of_clients(name: &str) -> bool {
    ["throughput", "goodput"].contains(&name)
}

fn has_value(stats: &Stats, index: usize) -> bool {
    stats.phases.iter().any(|phase| phase.derived[index].is_some_and(|value| value.raw > 0))
}

fn phase_row(phase: &PhaseStats, told: &[usize]) -> Vec<String> {
    let nothing = || "-".to_string();
    let mut cells = vec![phase.name.clone(), span(phase.from.as_nanos())];
    let value =
        |index: &usize| phase.derived[*index].map_or_else(nothing, |value| value.to_string());
    cells.extend(told.iter().map(value));
    let quantiles = [500, 900, 990, 999, 1000];
    let latency = |per_mille| phase.latency.quantile(per_mille).map_or_else(nothing, span);
    cells.extend(quantiles.map(latency));
    cells
}

/// Aligns cells in columns. The first column is left-aligned and the others are right-aligned.
fn aligned(rows: &[Vec<String>]) -> Vec<String> {
    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max();
    let widths: Vec<usize> = (0..rows[0].len()).map(|column| width(column).unwrap_or(0)).collect();
    let line = |row: &Vec<String>| {
        let cells =
            row.iter().zip(&widths).enumerate().map(|(column, (cell, width))| match column {
                0 => format!("{cell:<width$}"),
                _ => format!("  {cell:>width$}"),
            });
        cells.collect::<String>()
    };
    rows.iter().map(line).collect()
}

/// Formats each derived measure as a list item, such as `goodput 758.2/s`. If a bound applies to
/// only part of the run, the value for that part is shown.
fn derived(stats: &Stats) -> Vec<String> {
    let own = |name: &str| !of_clients(name) && !["retry-ratio", PER_NODE].contains(&name);
    let told = stats.derived.iter().filter(|made| made.asked || own(&made.name));
    let item = |made: &Made| {
        let value = made.judged.filter(|_| made.asked).or(made.whole)?;
        Some(format!("{} {value}", made.name))
    };
    told.filter_map(item).collect()
}

/// Formats the minimum and maximum of each measure that the scenario breaks down by node or by node
/// kind.
fn by_node(stats: &Stats) -> Vec<String> {
    let parted = stats.measures.iter().filter(|measure| measure.by.len() > 1);
    let item = |measure: &Reported| {
        let worth = |tally: &Tally| match tally.samples.mean() {
            Some(mean) => mean,
            None => tally.count,
        };
        let shown = |value: u64| if measure.time { span(value) } else { ratio(value, 1) };
        let least = measure.by.iter().min_by_key(|(_, tally)| worth(tally))?;
        let most = measure.by.iter().max_by_key(|(_, tally)| worth(tally))?;
        let (low, high) = (shown(worth(&least.1)), shown(worth(&most.1)));
        Some(format!("{} from {low} ({}) to {high} ({})", measure.name, least.0, most.0))
    };
    parted.filter_map(item).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_goes_without_what_there_is_no_room_for() {
        let row = |cells: [&str; 5]| cells.map(str::to_string).to_vec();
        let rows = vec![
            row(["phase", "throughput", "p90", "p99", "p99.9"]),
            row(["calm", "9.5/s", "16 ms", "25 ms", "30 ms"]),
        ];
        let columns = |room| fitting(rows.clone(), room)[0].split_whitespace().count();
        assert_eq!([columns(usize::MAX), columns(37), columns(30), columns(0)], [5, 4, 3, 2]);
    }
}
