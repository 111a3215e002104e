//! Formats the aggregate results of many seeds of one scenario, as text or JSON.

use crate::console::Paint;
use crate::exit::Exit;
use crate::json::{VERSION, distribution};
use crate::verdict::{ended, happened, paragraph, row};
use crate::words::{count, number, span};
use serde_json::{Value, json};
use squall_engine::scenario::Waiver;
use squall_explore::coverage::Seen;
use squall_explore::{Failures, Gap, Judgement, Missing, Tally};

/// Maximum number of distinct failures for which a rerun command is printed.
const EXAMPLES: usize = 3;

/// Returns the exit code for a set of runs of one scenario.
pub(crate) fn exit(tally: &Tally) -> Exit {
    let lacking = tally.not_come() || tally.is_vacuous();
    let lacking = if lacking { Exit::Violated } else { Exit::Fine };
    let failures = tally.failures.values().map(|failures| Exit::from(failures.judgement));
    failures.fold(lacking, Exit::worse)
}

/// Returns an example seed for each of the first few distinct failures, unexpected failures first.
pub(crate) fn examples(tally: &Tally) -> Vec<u64> {
    let expected = |failures: &&Failures| failures.judgement == Judgement::AsExpected;
    let unexpected = tally.failures.values().filter(|failures| !expected(failures));
    let expected = tally.failures.values().filter(expected);
    unexpected.chain(expected).take(EXAMPLES).map(|failures| failures.example).collect()
}

pub(crate) fn progress(failed: u64, done: u64, all: u64) -> String {
    let failed = if failed == 0 { String::new() } else { format!(", {failed} did not pass") };
    format!("{} of {}{failed}", number(done), count(all, "run"))
}

pub(crate) fn lines(tally: &Tally, paint: Paint) -> Vec<String> {
    let mut lines = vec![String::new(), verdict(tally, paint)];
    for (label, items) in rows(tally) {
        if !items.is_empty() {
            lines.extend(row(label, &items, paint));
        }
    }
    lines.extend(gaps(tally, tally.passed < tally.runs, paint));
    if !tally.failures.is_empty() || exit(tally) != Exit::Fine {
        lines.push(String::new());
    }
    lines
}

/// Formats a row for each coverage gap. Failing runs end early and therefore cover less, so if
/// `reports_failure` is true only the runs' own warnings are shown.
pub(crate) fn gaps(tally: &Tally, reports_failure: bool, paint: Paint) -> Vec<String> {
    let gaps = if reports_failure { tally.warnings().collect() } else { tally.gaps() };
    let lines = |gap: &Gap| {
        paragraph(if gap.is_vacuous { "vacuous" } else { "warning" }, &gap.sentence(), paint)
    };
    gaps.iter().flat_map(lines).collect()
}

fn verdict(tally: &Tally, paint: Paint) -> String {
    let seeds = count(tally.runs, "seed");
    let took = match tally.wall_ns {
        0 => String::new(),
        wall => format!(" in {}", span(wall)),
    };
    let failed = tally.runs - tally.passed - tally.as_expected;
    match exit(tally) {
        Exit::Fine if tally.expects => {
            let share = format!("{} of {seeds}", tally.as_expected);
            format!("{}: in {share}{took}", paint.good("VIOLATED as expected"))
        }
        Exit::Fine => format!("{}: {seeds}{took}", paint.good("passed")),
        _ if failed > 0 => {
            let head = paint.bad(&format!("{failed} of {seeds} failed"));
            format!("{head}{took}")
        }
        _ if tally.expects => {
            let head = paint.bad("the expected violation did not occur");
            format!("{head}: {seeds}{took}")
        }
        _ => format!("{}: {seeds}{took}", paint.bad("passed, but vacuous")),
    }
}

fn rows(tally: &Tally) -> Vec<(&'static str, Vec<String>)> {
    let failure = |(symptom, failure): (&String, &Failures)| {
        let seeds = count(failure.runs, "seed");
        format!("{symptom} in {seeds} (such as {})", failure.example)
    };
    let mut rows = vec![("violated", tally.failures.iter().map(failure).collect())];
    rows.extend(seen(tally));
    rows
}

/// Returns labelled rows that list the operations, faults, fault points and marks that the runs
/// covered or missed.
pub(crate) fn seen(tally: &Tally) -> Vec<(&'static str, Vec<String>)> {
    let coverage = &tally.coverage;
    let of =
        |name: &str, runs: u64| format!("{name} in {} of {}", number(runs), number(tally.runs));
    let point = |(name, seen): (&String, &Seen)| of(name, seen.runs);
    let reached = coverage.reached.iter().filter(|(_, seen)| seen.runs > 0);
    let taken = coverage.chances.iter().filter(|(_, [_, taken])| *taken > 0);
    let chance = |(name, [_, taken]): (&String, &[u64; 2])| of(name, *taken);
    let struck = coverage.kinds.iter().filter(|(_, struck)| **struck > 0);
    let clients = coverage.answered.is_some();
    vec![
        ("operations", if clients { ended(tally.operations, &tally.latency) } else { Vec::new() }),
        ("faults", struck.map(|(kind, struck)| count(*struck, kind)).collect()),
        ("injected", taken.map(chance).collect()),
        ("reached", reached.map(point).collect()),
        ("never", coverage.never().iter().map(Missing::to_string).collect()),
        ("events", vec![happened(tally.events, tally.wall_ns)]),
    ]
}

/// Returns the coverage gaps as a JSON array of objects.
pub(crate) fn gaps_json(tally: &Tally) -> Value {
    let object = |gap: &Gap| {
        let rule = gap.waiver.map(Waiver::name);
        json!({ "vacuous": gap.is_vacuous, "rule": rule, "problem": gap.problem, "fix": gap.fix })
    };
    tally.gaps().iter().map(object).collect()
}

pub(crate) fn json(tally: &Tally, called: &str, (first, last): (u64, u64)) -> Value {
    let violated: Vec<Value> = tally
        .failures
        .iter()
        .map(|(symptom, failure)| {
            json!({
                "signature": failure.signature(symptom),
                "cause": failure.cause,
                "seeds": failure.runs,
                "example": failure.example.to_string(),
                "expected": failure.judgement == Judgement::AsExpected,
            })
        })
        .collect();
    let coverage = &tally.coverage;
    let reached: serde_json::Map<String, Value> =
        coverage.reached.iter().map(|(name, seen)| (name.clone(), seen.runs.into())).collect();
    let gaps = tally.gaps();
    let vacuous: Vec<&String> =
        gaps.iter().filter(|gap| gap.is_vacuous).map(|gap| &gap.label).collect();
    let [ok, unknown, failed] = tally.operations;
    json!({
        "version": VERSION,
        "kind": "summary",
        "scenario": called,
        "first_seed": first.to_string(),
        "last_seed": last.to_string(),
        "seeds": tally.runs,
        "passed": tally.passed,
        "violated": violated,
        "reached": reached,
        "vacuous": vacuous,
        "gaps": gaps_json(tally),
        "operations": {
            "ok": ok,
            "unknown": unknown,
            "failed": failed,
            "latency_ns": distribution(&tally.latency),
        },
        "faults": coverage.kinds,
        "chances": coverage.chances,
        "events": tally.events,
        "wall_ns": tally.wall_ns,
        "exit": exit(tally).code(),
    })
}
