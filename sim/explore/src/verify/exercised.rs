//! Names the parts of a test that a run exercised, so that losing one is not taken for a fix.

use crate::FinishedRun;
use crate::repro::Repro;
use squall_engine::scenario::Roster;
use squall_engine::scenario::protocol_info::PANIC;
use squall_engine::sorted::VecSet;
use squall_engine::subject::Subject;

/// Returns the violated property of a Rust protocol, or the routes on which squall's own clients
/// succeeded. A driver's routes do not count, because a fix may be in the driver. Repros store
/// these names.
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
    let roster = Roster::new(&run.plan.cluster, &[]);
    let mut routes = outcome.stats.observations().requests;
    routes.retain(|it| it.succeeded > 0 && roster.find(&it.client).is_none_or(|it| it.is_client()));
    let names = routes.iter().map(|it| format!("{} on port {}", it.route, it.port));
    names.collect::<VecSet<_>>().into_iter().collect()
}
