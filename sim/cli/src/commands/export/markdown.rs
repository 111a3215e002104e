//! Writes a finding as the text of an issue, for a reader who does not have squall.

use super::credentials::Credentials;
use super::curl::{self, Shell};
use super::outage;
use super::python::find_obstacle;
use crate::output::formatting::{format_count, to_single_line};
use squall_config::programs::{Config, Program};
use squall_engine::plan::Plan;
use squall_engine::sim::{Comparison, Violation};
use squall_experiments::recipe::{OutageRecipe, Recipe, RecipeRequest, Sending, Symptom};
use squall_experiments::write_caption;
use squall_replay::call_tree::{describe_marks, format_row, list_rows};
use squall_replay::{Recording, build_story};

/// How many of the last events of a story are listed.
const EVENTS_MAX: usize = 40;
const TREE_WIDTH: usize = 100;

/// Formats a message as a paragraph. Its code spans stay, and no other character is markup.
fn to_prose(message: &str) -> String {
    let message = to_single_line(message);
    let (pieces, mut text) = (Vec::from_iter(message.split('`')), String::new());
    for (index, piece) in pieces.iter().enumerate() {
        let is_code = index % 2 == 1 && index + 1 < pieces.len() && !piece.is_empty();
        if is_code && !text.ends_with('`') {
            text += &format!("`{piece}`");
            continue;
        }
        for character in piece.chars() {
            let is_markup = "\\*_[]<>&|~#@!$".contains(character);
            text.extend(is_markup.then_some('\\').into_iter().chain([character]));
        }
    }
    text
}

/// Encloses a text in a fence that none of its lines can end.
fn to_block(language: &str, text: &str) -> String {
    let longest = text.split(|own| own != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}{language}\n{text}{fence}")
}

fn to_cell(text: &str) -> String {
    format!("`{}`", to_single_line(text).replace('`', "'").replace('|', "\\|"))
}

fn format_title(recipe: Option<&Recipe>, violation: &Violation) -> String {
    let name = |request: &RecipeRequest| {
        let line = request.declaration.line().split('?').next().unwrap_or_default();
        format!("`{}`", if line.is_empty() { &request.operation } else { line })
    };
    let names = recipe.map(|own| Vec::from_iter(own.requests.iter().map(name))).unwrap_or_default();
    to_prose(&match (recipe.map(|recipe| recipe.sending), &names[..]) {
        (Some(Sending::Pair { .. }), [one, other]) if one == other => {
            format!("Race between two requests {one}")
        }
        (Some(Sending::Pair { .. }), [one, other]) => format!("Race between {one} and {other}"),
        (Some(Sending::Burst), _) => "Errors under concurrent requests".to_string(),
        (Some(Sending::Fault), [first, ..]) => format!("Wrong result of {first} after a fault"),
        _ => format!("Violation of `{}`", violation.signature()),
    })
}

fn format_steps(recipe: &Recipe, credentials: &Credentials) -> Vec<String> {
    let mut shell = Shell::new(recipe, credentials);
    let inputs = shell.list_inputs().into_iter().map(|(name, what)| format!("`{name}` ({what})"));
    let mut parts = vec![
        "## Steps to reproduce".to_string(),
        to_prose(&format!(
            "These commands write data. Run them in Bash, in an empty directory, with these variables set: {}.",
            Vec::from_iter(inputs).join(", ")
        )),
    ];
    let has_grpc = recipe.list_all().any(|request| request.declaration.grpc.is_some());
    let has_http = recipe.list_all().any(|request| request.declaration.http.is_some());
    let functions = [(has_http, curl::SEND), (has_grpc, curl::CALL)].into_iter();
    let mut commands =
        String::from_iter(functions.filter_map(|(is_used, text)| is_used.then_some(text)));
    let mut add = |comment: &str, text: String| {
        commands.extend((!text.is_empty()).then(|| format!("\n# {comment}\n{text}")));
    };
    add("Log in.", shell.write_in_turn(&recipe.login));
    add("Create the data.", shell.write_in_turn(&recipe.setup));
    match recipe.sending {
        Sending::Pair { .. } | Sending::Burst => {
            add("Send these at the same time.", shell.write_at_once(&recipe.requests));
        }
        Sending::Fault => {
            add(
                "Send this, and cause the fault that is described above.",
                shell.write_in_turn(&recipe.requests),
            );
        }
        Sending::InTurn | Sending::AfterIdling => {
            add("Send these in turn.", shell.write_in_turn(&recipe.requests));
        }
    }
    let mut reads = shell.write_in_turn(&recipe.reads);
    if let Symptom::Field { operation, pointer } = &recipe.symptom {
        let own = recipe.reads.iter().filter(|read| read.operation == *operation);
        reads.extend(own.map(|read| curl::print_field(read, pointer)));
    }
    add("Read the result.", reads);
    add("These should still work.", shell.write_in_turn(&recipe.later));
    parts.push(to_block("sh", &commands));
    parts
}

fn format_differences(comparison: &Comparison) -> Vec<String> {
    if comparison.differences.is_empty() {
        return Vec::new();
    }
    let expected = to_prose(&comparison.sides[1]);
    let mut table = format!("| field | expected ({expected}) | actual |\n|---|---|---|");
    for [field, actual, expected] in &comparison.differences {
        table += &format!("\n| {} | {} | {} |", to_cell(field), to_cell(expected), to_cell(actual));
    }
    let note = "The expected values are those of the same service without faults, when it gets \
                one request at a time. A field is a request or a table, and a path in its JSON.";
    vec!["## Expected and actual results".to_string(), note.to_string(), table]
}

fn format_calls(comparison: &Comparison) -> Vec<String> {
    let rows = list_rows(comparison);
    if rows.is_empty() {
        return Vec::new();
    }
    let lines = rows.iter().flat_map(|row| format_row(row, TREE_WIDTH, row.detail.collides));
    let text = String::from_iter(lines.map(|line| line + "\n"));
    let (heading, mut note) = if comparison.requests.is_empty() {
        ("## What each link carried", "Each entry is a client and its server.".to_string())
    } else {
        let note = "The calls are in the order in which they began, and each is indented below \
                    the one that waits for it. A delayed call takes effect after its delay, and a \
                    statement may wait for a lock.";
        ("## What the requests did", note.to_string())
    };
    let marks = describe_marks(comparison, &rows);
    note.extend((!marks.is_empty()).then(|| format!(" The marks are: {marks}.")));
    vec![heading.to_string(), to_prose(&note), to_block("text", &text)]
}

/// Returns the commands that repeat an outage of a Compose project.
fn format_outage(plan: &Plan, outage: &OutageRecipe) -> Vec<String> {
    let config = Config::of_plan(plan).unwrap_or_default();
    if !config.programs.values().any(Program::has_image) {
        return Vec::new();
    }
    vec!["## Steps to reproduce".to_string(), to_block("sh", &outage::write_commands(outage))]
}

fn format_story(recording: &Recording) -> Vec<String> {
    let mut story = build_story(recording);
    let omitted = story.drain(..story.len().saturating_sub(EVENTS_MAX)).count() as u64;
    let mut text = String::new();
    text.extend((omitted > 0).then(|| format!("({})\n", format_count(omitted, "earlier event"))));
    for event in story.iter().filter_map(|id| recording.event(*id)) {
        let (place, what) = (recording.describe_location(&event), recording.describe_event(&event));
        text += &to_single_line(&format!("{:>10} ms  {place}: {what}", event.at.to_string()));
        text += "\n";
    }
    vec!["## What led to it".to_string(), to_block("text", &text)]
}

/// Says what a script without the simulator can show.
fn describe_limits(recipe: Option<&Recipe>) -> String {
    let Some(recipe) = recipe else {
        return "No script can show this, because it depends on the faults and the timing of the \
                simulated run."
            .to_string();
    };
    let mut text = match find_obstacle(recipe) {
        Some(obstacle) => format!("No script can show this, because {obstacle}."),
        None => {
            "One try rarely hits a race. The script from `squall export --format python` needs \
                 only Python, repeats the race, and prints its rate."
                .to_string()
        }
    };
    if let Symptom::Rows { .. } = recipe.symptom {
        text += " Repeat the commands with new data, and look at that table.";
    }
    if recipe.sending == (Sending::Pair { is_held: true }) {
        text += " The simulation paused one request at the call that is marked as delayed. \
                 Without that pause the window may be too narrow to hit, so seeing nothing does \
                 not show that the race is gone. A sleep of 200 ms before that step widens the \
                 window.";
    }
    if recipe.uses_replicas {
        text += " The requests went to two replicas, so the URL should be that of a load balancer.";
    }
    to_prose(&text)
}

/// `redact` removes the host's directories from the texts of the run.
pub(super) fn write_issue(
    recording: &Recording,
    violation: &Violation,
    recipe: Option<(&Recipe, &Credentials)>,
    redact: &dyn Fn(&str) -> String,
) -> String {
    let comparison = recording.outcome.stats.observations().comparison.unwrap_or_default();
    let plan = &recording.header.plan;
    let outage = OutageRecipe::of_plan(plan);
    let title = match outage {
        Some(_) => to_prose(&format!("Failure after an outage: {}", write_caption(plan))),
        None => format_title(recipe.map(|(recipe, _)| recipe), violation),
    };
    let mut parts = vec![format!("# {title}"), to_prose(&redact(&violation.sentence))];
    parts.extend(recipe.into_iter().flat_map(|(recipe, secrets)| format_steps(recipe, secrets)));
    parts.extend(outage.iter().flat_map(|outage| format_outage(plan, outage)));
    let mut results = [format_differences(&comparison), format_calls(&comparison)].concat();
    if recipe.is_none() && list_rows(&comparison).is_empty() {
        results.extend(format_story(recording));
    }
    parts.extend(results.iter().map(|text| redact(text)));
    parts.push("## Reproducing it".to_string());
    parts.push(match outage {
        Some(_) => "This needs no exact timing, but a shorter outage may not show it.".to_string(),
        None => describe_limits(recipe.map(|(recipe, _)| recipe)),
    });
    let origin = "This was found with squall, a deterministic simulator, and these results are \
                  those of a simulated run.";
    parts.push(origin.to_string());
    parts.join("\n\n") + "\n"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_of_a_service_is_no_markup() {
        let message = "`GET /a_b` has \"<img src=x>[a](b) @all\n# `` `x";
        assert_eq!(to_prose(message), r#"`GET /a_b` has "\<img src=x\>\[a\](b) \@all \#  x"#);
        assert_eq!(to_block("text", "```\n"), "````text\n```\n````");
        assert_eq!(to_cell("a|`b"), r"`a\|'b`");
    }
}
