//! Detects when the check that failed in a repro is missing from the current build. In that case, a
//! passing run does not prove that the bug is fixed.

use crate::ops::repro_file::regenerate_plan;
use crate::ops::test_harness::{EXEC_SCENARIO, Harness};
use squall_config::programs::{Config, RecordedHost, kind_of};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_explore::Executor;
use squall_explore::console_tap::ConsoleTap;
use squall_explore::repro::{Origin, Repro};
use std::path::Path;

/// Stores the name of the Go test or subtest that failed, which [`find`] then expects to pass.
pub(crate) fn record_failed_test(plan: &mut Plan, name: &str) {
    let host =
        RecordedHost { failed_test: Some(name.to_string()), ..RecordedHost::of(&plan.config) };
    host.store_in(&mut plan.config);
}

/// If the check that failed in `repro` is missing from the current build, describes that check.
pub(crate) fn find(executor: &mut Executor<'_>, repro: &Repro) -> Option<String> {
    find_lost_detector(executor, repro).or_else(|| find_lost_test(executor, repro))
}

/// Describes traffic between two services that the `recorded` scenario has without faults, and the
/// `edited` one lacks. Such an edit may have disabled the load, or the program that failed.
pub(crate) fn find_lost_link(
    executor: &mut Executor<'_>,
    recorded: &Origin,
    edited: &Origin,
) -> Option<String> {
    let before = list_links(executor, recorded).filter(|it| !it.is_empty())?;
    let after = list_links(executor, edited).unwrap_or_default();
    let (client, server) = before.into_iter().find(|link| !after.contains(link))?;
    Some(format!(
        "with the new settings, `{client}` sends nothing to `{server}` even without faults"
    ))
}

/// Runs a scenario without faults. Returns the node kinds of each route's client and server.
fn list_links(executor: &mut Executor<'_>, origin: &Origin) -> Option<Vec<(String, String)>> {
    let plan = Plan { faults: Vec::new(), ..regenerate_plan(executor.subject(), origin)? };
    let roster = Roster::new(&plan.cluster, &[]);
    let kind = |name: &str| {
        let node = roster.find(name).filter(|it| !it.is_client())?;
        Some(kind_of(node, &roster).to_string())
    };
    let stats = executor.run_without_history(plan, None).ok()?.report.outcome.stats;
    let routes = stats.observations().requests.into_iter().filter(|it| it.failed < it.sent);
    Some(routes.filter_map(|it| kind(&it.client).zip(kind(&it.server))).collect())
}

fn find_lost_detector(executor: &Executor<'_>, repro: &Repro) -> Option<String> {
    let recorded = RecordedHost::find(&repro.plan.config)?.detectors;
    let current = RecordedHost::of(&regenerate_plan(executor.subject(), &repro.origin)?.config);
    let lost = recorded.iter().find(|detector| !current.detectors.contains(detector))?;
    Some(format!("this build lacks {lost}; build with the flags that the repro's build had"))
}

/// For a repro from `squall exec`, reruns the test binary to see whether the test still runs. The
/// exit code is not enough: the binary exits with 0 if no test matches the name.
fn find_lost_test(executor: &mut Executor<'_>, repro: &Repro) -> Option<String> {
    if repro.origin.scenario != EXEC_SCENARIO {
        return None;
    }
    let mut plan = repro.plan.clone();
    let mut config = Config::of_plan(&plan)?;
    let command = &mut config.drivers.first_mut()?.command;
    let harness = Harness::detect(Path::new(command.first()?))?;
    // Skip commands that cannot list tests, such as benchmarks, because they report no passes.
    harness.list_command(command)?;
    command.splice(1..1, harness.verbose_flag().map(String::from));
    config.store_in(&mut plan);
    let (_, tapped) =
        executor.with_tap(&ConsoleTap::default(), |it| it.run_without_history(plan, None));
    let bytes: Vec<u8> = tapped.output.into_iter().flat_map(|chunk| chunk.bytes).collect();
    let host = RecordedHost::of(&repro.plan.config);
    let test = host.failed_test.as_deref();
    let has_passed = harness.has_passed(test, &String::from_utf8_lossy(&bytes));
    let test = test.unwrap_or("the repro's test");
    (tapped.exit_code == Some(0) && !has_passed)
        .then(|| format!("{test} is skipped, or no longer exists under that name"))
}
