//! Names the parts of a test that a run exercised, so that losing one is not taken for a fix.

use crate::FinishedRun;
use crate::annex::Annex;
use crate::repro::Repro;
use squall_engine::scenario::protocol_info::PANIC;
use squall_engine::subject::Subject;

/// Returns the violated property of a Rust protocol, or the declared operations and the requests of
/// squall that succeeded. A driver's routes do not count, because a fix may be in the driver.
/// Repros store these names.
pub(super) fn list_exercised(
    subject: &dyn Subject,
    repro: &Repro,
    run: &FinishedRun,
) -> Vec<String> {
    let outcome = &run.report.outcome;
    if !subject.starts_programs() {
        let name =
            repro.signature.as_deref().and_then(|it| it.split('/').next()).unwrap_or_default();
        let is_checked = name != PANIC.name
            && outcome.standings.iter().any(|it| it.name == name)
            && subject.facts().properties.iter().any(|it| it.name == name);
        return Vec::from_iter(is_checked.then(|| name.to_string()));
    }
    let observations = outcome.stats.observations();
    let mut names = observations.succeeded_operations;
    let routes =
        observations.requests.iter().filter(|it| it.succeeded > 0 && it.availability.is_some());
    names.extend(routes.map(|it| format!("{} on port {}", it.route, it.port)));
    names.into_iter().collect()
}

/// Returns the reasons for which a run has tolerated a difference in one of `comparisons`.
pub(super) fn list_excuses(comparisons: &[String], run: &FinishedRun) -> Vec<String> {
    let excuses = Annex::of(&run.report.outcome.stats).comparisons.excuses.into_iter();
    let own = excuses.filter(|(comparison, _)| comparisons.contains(comparison));
    own.map(|(comparison, reason)| format!("`{comparison}` {reason}")).collect()
}
