//! `squall explain`: shows the events that led to a violation, the faults and operations it depends
//! on, when it became inevitable, and the closest passing run. `--json` prints the [`Explanation`]
//! with three extra keys: `kind`, `changed` (the settings that shrinking modified) and `complete`.

use crate::args::{FailureArgs, LimitArgs, SearchArgs};
use crate::catalogue::Catalogue;
use crate::console::{Console, Paint};
use crate::exit::{Exit, Stop};
use crate::repro_file::planner;
use crate::shrink::{Given, Limits, given, shrunk_first, summary};
use crate::space_time::diagram;
use crate::verdict::heading;
use crate::words::{count, one_line, shortened, wrapped_list};
use squall_engine::plan::Plan;
use squall_engine::subject::{Planner, Subject};
use squall_explore::explain::{
    Explanation, Ingredient, IngredientKind, Moment, Nearest, Options, Scope, Without, explain_with,
};
use squall_explore::past::Step;
use squall_explore::shrink::ShrinkError;
use std::time::Duration;

/// Arguments of `squall explain`.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct ExplainArgs {
    #[command(flatten)]
    pub(crate) failure: FailureArgs,
    #[command(flatten)]
    pub(crate) search: SearchArgs,
    #[command(flatten)]
    pub(crate) limit: LimitArgs,
    /// Explain the run as is; by default, an unshrunk run is shrunk first.
    #[arg(long)]
    pub(crate) no_shrink: bool,
    /// Print JSON: one object on one line.
    #[arg(long)]
    pub(crate) json: bool,
}

pub(crate) fn explain(
    catalogue: &Catalogue,
    options: &ExplainArgs,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let limits = Limits::of(&options.search, options.limit.patience()?, console)?;
    let Given { subject, mut plan, origin, called } =
        given(catalogue, &options.failure, console, limits)?;
    if !options.json {
        console.title(&heading(&called, &plan))?;
    }
    let mut changed = Vec::new();
    if !options.no_shrink
        && let Some(shrunk) = shrunk_first(subject, &plan, &origin, console, limits)?
    {
        if !options.json {
            console.line(&summary(&shrunk, console.paint).join("\n"))?;
        }
        (plan, changed) = (shrunk.plan, shrunk.changed);
    }
    let planner = planner(subject, &origin);
    let given = (subject, &plan, planner.as_ref());
    let found = explained(given, Scope::Whole, &called, console, limits)?;
    let late = limits.stop(console)();
    if options.json {
        let mut object = serde_json::to_value(&found).expect("an explanation is serializable");
        object["kind"] = "explain".into();
        object["changed"] = serde_json::json!(changed);
        object["complete"] = (!late).into();
        console.line(&object.to_string())?;
    } else {
        for line in page(&found, late, console.paint) {
            console.line(&line)?;
        }
    }
    console.flush()?;
    Ok(exit_after_search(late, console))
}

/// Returns the exit status after a search, and prints a warning if the search timed out.
pub(crate) fn exit_after_search(late: bool, console: &mut Console<'_>) -> Exit {
    if (console.interrupted)() {
        return Exit::Interrupted;
    }
    if late {
        console.remark("squall: time ran out before everything was tried");
    }
    Exit::Fine
}

/// Explains a failure while showing a progress line. After the deadline, only the original plan is
/// run.
pub(crate) fn explained(
    (subject, plan, planner): (&dyn Subject, &Plan, Option<&Planner<'_>>),
    scope: Scope,
    called: &str,
    console: &mut Console<'_>,
    limits: Limits,
) -> Result<Explanation, Stop> {
    let (stop, many) = (limits.stop(console), limits.parallel(subject, console));
    let mut options = Options::from(scope);
    (options.stop, options.many) = (&stop, many.as_deref());
    let mut executor = limits.executor(subject, console);
    let mut run = executor.runner();
    let (clock, mut shown) = (console.clock, Duration::ZERO);
    let mut progress = |what: &str, done: u64, of: u64| {
        let now = clock();
        if now.saturating_sub(shown) > Duration::from_millis(100) {
            shown = now;
            console.progress(&format!("{what} · {done} of {of}"));
        }
    };
    let found = explain_with(subject, plan, planner, options, &mut run, &mut progress);
    console.progress("");
    found.map_err(|error| match error {
        ShrinkError::Plan(error) => error.into(),
        ShrinkError::Nothing(ending) => Stop::Words(format!(
            "{called}: nothing to explain: no property was violated ({ending})"
        )),
    })
}

/// Formats the full explanation. `timed_out` is true if the analysis was cut short by the deadline.
fn page(found: &Explanation, late: bool, paint: Paint) -> Vec<String> {
    let violation = &found.violation;
    let (event, at) = (violation.event, violation.at);
    let mut lines = vec![String::new()];
    let head = paint.bad(&found.signature);
    lines.push(format!("{head} at {event}, {at} ms simulated"));
    lines.extend(paint.sentence(violation.sentence.trim(), 2));
    lines.push(format!("  fingerprint {}", found.fingerprint));
    section(&mut lines, "space-time", paint);
    lines.extend(diagram(found, paint));
    section(&mut lines, "story", paint);
    lines.extend(story(found, paint));
    section(&mut lines, "needs", paint);
    let (untried, tried): (Vec<&Ingredient>, Vec<&Ingredient>) =
        found.ingredients.iter().partition(|one| one.without == Without::Untried);
    lines.extend(needed(&tried, &found.story, paint.room()));
    if !untried.is_empty() {
        let why = if late { "time ran out" } else { "the run is invalid without them" };
        lines.push(format!("  {} not tried: {why}", count(untried.len() as u64, "part")));
    }
    if !found.moments.is_empty() {
        section(&mut lines, "inevitable", paint);
        lines.extend(inevitable(found, paint));
    }
    section(&mut lines, "closest passing run", paint);
    match &found.nearest {
        Some(nearest) => lines.extend(side_by_side(nearest, paint)),
        None if late => lines.push("  none found before time ran out".to_string()),
        None => lines.push("  no single change makes it pass".to_string()),
    }
    lines
}

fn section(lines: &mut Vec<String>, title: &str, paint: Paint) {
    lines.extend([String::new(), paint.name(title)]);
}

/// Formats the story as numbered, timestamped steps. A `-` marks steps that the violation does not
/// depend on.
fn story(found: &Explanation, paint: Paint) -> Vec<String> {
    let mut lines = Vec::new();
    if found.cut > 0 {
        lines.push(paint.faint(&format!("  ({} less important steps left out)", found.cut)));
    }
    let spare = |step: &Step| {
        found.ingredients.iter().any(|one| one.event == Some(step.event) && !one.is_needed())
    };
    if found.story.iter().any(spare) {
        lines.push(paint.faint("  (- marks steps that the violation does not need)"));
    }
    let told = |step: &Step| found.story.iter().any(|fault| fault.tells(step));
    for (index, step) in found.story.iter().filter(|step| !told(step)).enumerate() {
        let mark = match (step.event == found.violation.event, spare(step)) {
            (true, _) => ">",
            (false, true) => "-",
            (false, false) => " ",
        };
        let front = format!("{mark}{:>3}. {:>12}  ", index + 1, step.at.to_string());
        let room = paint.room().saturating_sub(front.chars().count());
        let told = shortened(&format!("{} ({})", step.sentence(), step.event), room);
        let line = format!("{front}{told}");
        lines.push(if mark == ">" { paint.name(&line) } else { line });
    }
    lines
}

/// If more operations than this are unneeded, they are summarised in one line.
const SPARE_MAX: usize = 5;

/// The maximum number of needed operations that are listed individually.
const NEEDED_MAX: usize = 10;

/// Formats the effect of removing each ingredient. Long lists of operations are collapsed into a
/// summary line. Needed operations that appear in the story are listed in preference to others.
fn needed(ingredients: &[&Ingredient], story: &[Step], room: usize) -> Vec<String> {
    let is_spare = |one: &Ingredient| {
        let needed = !matches!(one.without, Without::Same | Without::SameAtOtherTimes);
        one.kind == IngredientKind::Operation && !needed
    };
    let spare = ingredients.iter().filter(|one| is_spare(one)).count();
    let is_told = |one: &Ingredient| story.iter().any(|step| Some(step.event) == one.event);
    let operations = ingredients.iter().filter(|one| one.kind == IngredientKind::Operation);
    let operations = operations.copied();
    let mut folded: Vec<&Ingredient> = operations.filter(|one| !is_spare(one)).collect();
    folded.sort_by_key(|one| !is_told(one));
    folded.drain(..folded.len().min(NEEDED_MAX));
    let listed = ingredients.iter().copied().filter(|one| spare <= SPARE_MAX || !is_spare(one));
    let listed = listed.filter(|one| !folded.contains(one));
    let most = room.saturating_sub(30).max(20);
    let line = |one: &Ingredient| {
        let event = one.event.map(|event| format!(" ({event})")).unwrap_or_default();
        let what = shortened(&format!("{}{event}", one.what), most);
        let (kind, width) = (kind_word(one.kind), most.min(70));
        format!("  {kind:<10} {what:<width$} {}", without_words(&one.without))
    };
    let mut lines: Vec<String> = listed.map(line).collect();
    if !folded.is_empty() {
        lines.push(format!(
            "  operations {} more, needed (perhaps only for the timing)",
            folded.len()
        ));
    }
    if spare > SPARE_MAX {
        lines.push(format!("  operations {spare} more, not needed (each may affect the timing)"));
    }
    lines
}

pub(crate) fn kind_word(kind: IngredientKind) -> &'static str {
    match kind {
        IngredientKind::Fault => "fault",
        IngredientKind::Operation => "operation",
        IngredientKind::Delivery => "delivery",
        IngredientKind::Override => "message",
    }
}

/// Describes the outcome of rerunning without an ingredient.
pub(crate) fn without_words(without: &Without) -> String {
    match without {
        Without::Same => "not needed".to_string(),
        Without::SameAtOtherTimes => "only affects timing".to_string(),
        Without::Passes => "needed".to_string(),
        Without::Other(signature) => format!("needed; without it, {signature}"),
        Without::Undecided => "undecided without it".to_string(),
        Without::Untried => "not tried".to_string(),
    }
}

/// Formats the fraction of reseeded runs that still fail at each sampled event.
fn inevitable(found: &Explanation, paint: Paint) -> Vec<String> {
    let moments = &found.moments;
    let draws = moments.first().map_or(0, |moment| moment.runs);
    let mut lines = vec![format!(
        "  of {draws} runs that are randomized after an event, the share that still fails"
    )];
    let bars: String = moments.iter().map(bar).collect();
    lines.push(format!("  {bars}  from the start to {}", found.violation.event));
    for jump in &found.jumps {
        let (before, after) = (jump.before, jump.after);
        let next = after.event.0 == before.event.0 + 1;
        let place = match next {
            true => format!("{}", after.event),
            false => format!("{} to {}", before.event, after.event),
        };
        let shares = format!("{:>4} -> {:>4}", percent(&before), percent(&after));
        lines.push(shortened(&format!("  {shares}  {place:<14} {}", jump.what), paint.room()));
    }
    let sampled = |moment: &Moment| format!("{} {}", moment.event, percent(moment));
    let table: Vec<String> = moments.iter().map(sampled).collect();
    let table = wrapped_list(&table, paint.width() - 2);
    lines.extend(table.into_iter().map(|line| format!("  {line}")));
    lines
}

fn percent(moment: &Moment) -> String {
    format!("{}%", (u64::from(moment.failing) * 100).checked_div(moment.runs.into()).unwrap_or(0))
}

fn bar(moment: &Moment) -> char {
    const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
    let most = BARS.len() as u32 - 1;
    BARS[(moment.failing * most).checked_div(moment.runs).unwrap_or(0) as usize]
}

/// Formats the failing run and the closest passing run side by side, from the point where they
/// diverge.
fn side_by_side(nearest: &Nearest, paint: Paint) -> Vec<String> {
    let line = |line: &squall_explore::explain::Line| {
        one_line(&format!("{} {} {}", line.event, line.at, line.text))
    };
    let half = match paint.room() {
        usize::MAX => nearest.fails.iter().map(|one| line(one).chars().count()).max().unwrap_or(0),
        room => room / 2 - 3,
    };
    let mut lines = vec![
        format!("  {}; the runs diverge at {}", nearest.change, nearest.parting),
        String::new(),
    ];
    let room = paint.room().saturating_sub(2);
    lines.extend(nearest.common.iter().map(|one| format!("  {}", shortened(&line(one), room))));
    lines.push(format!("  {:<half$} │ {}", "fails", "passes"));
    let rows = nearest.fails.len().max(nearest.passes.len());
    for row in 0..rows {
        let side = |side: &[squall_explore::explain::Line], room| {
            side.get(row).map(|one| shortened(&line(one), room)).unwrap_or_default()
        };
        let left = side(&nearest.fails, half);
        let right = side(&nearest.passes, room.saturating_sub(half + 3));
        lines.push(format!("  {left:<half$} │ {right}").trim_end().to_string());
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;
    use squall_engine::ids::EventId;

    #[test]
    fn of_many_operations_that_are_needed_ten_are_listed() {
        let one = |kind, event| Ingredient {
            kind,
            what: format!("what #{event} began"),
            event: Some(EventId(event)),
            without: Without::Passes,
        };
        let operations = (1..=40).map(|event| one(IngredientKind::Operation, event));
        let all: Vec<Ingredient> = operations.chain([one(IngredientKind::Fault, 41)]).collect();
        let lines = needed(&all.iter().collect::<Vec<_>>(), &[], usize::MAX);
        assert_eq!(lines.len(), 12);
        assert!(lines[9].starts_with("  operation  what #10 began"), "{}", lines[9]);
        assert!(lines[10].starts_with("  fault "), "{}", lines[10]);
        assert!(lines[11].starts_with("  operations 30 more, needed"), "{}", lines[11]);
    }
}
