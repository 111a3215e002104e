//! Detects when the check that failed in a repro is missing from the current build. In that case, a
//! passing run does not prove that the bug is fixed.

use crate::ops::exec_repro;
use crate::ops::junit_results::TestResults;
use crate::ops::repro_file::regenerate_plan;
use crate::ops::test_harness::Harness;
use squall_config::programs::{Config, RecordedHost, kind_of};
use squall_engine::plan::Plan;
use squall_engine::scenario::Roster;
use squall_engine::subject::{OutputPaths, Subject};
use squall_explore::Executor;
use squall_explore::console_tap::ConsoleTap;
use squall_explore::files::format_write_error;
use squall_explore::repro::{Origin, Repro};
use std::path::Path;

const DRIVERS: &str = "drivers";
const FINAL_CHECKS: &str = "final-checks";

/// If the check that failed in `repro` is missing from the current build, describes that check.
pub(crate) fn find(executor: &mut Executor<'_>, repro: &Repro) -> Option<String> {
    find_lost_detector(executor, repro)
        .or_else(|| find_edited_script(executor.subject(), repro))
        .or_else(|| find_lost_test(executor, repro))
        .or_else(|| find_unreported_test(executor, repro))
}

fn violated_property(repro: &Repro) -> &str {
    repro.signature.as_deref().and_then(|it| it.split('/').next()).unwrap_or_default()
}

/// Returns true if a command failed, and squall cannot see which tests that command runs.
pub(crate) fn covers_only_exit_code(subject: &dyn Subject, repro: &Repro) -> bool {
    let host = RecordedHost::of(&repro.plan.config);
    let sees_tests = host.failed_test.is_some() && harness_of(repro).is_some()
        || host.exec.is_some_and(|record| !record.tests.is_empty());
    subject.starts_programs()
        && [DRIVERS, FINAL_CHECKS].contains(&violated_property(repro))
        && !sees_tests
}

/// Describes a changed script of a final check or a health check. A repro has only its checksum.
fn find_edited_script(subject: &dyn Subject, repro: &Repro) -> Option<String> {
    let mut config = Config::of_plan(&repro.plan)?;
    config.final_checks.clear();
    config.programs.values_mut().for_each(|program| program.ready = None);
    let mut without_checks = repro.plan.clone();
    config.store_in(&mut without_checks);
    let [all, others] = [&repro.plan, &without_checks].map(|plan| {
        Vec::from_iter(subject.commands(plan).into_iter().flat_map(|it| it.changed_files))
    });
    let script = all.iter().find(|it| !others.contains(it) && !exec_repro::is_binary(it))?;
    Some(format!("the check {} has changed; restore the one that the repro had", script.display()))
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
    let (harness, mut plan) = (harness_of(repro)?, repro.plan.clone());
    let (mut config, host) = (Config::of_plan(&plan)?, RecordedHost::of(&plan.config));
    let (command, test) = (&mut config.drivers.first_mut()?.command, host.failed_test.as_deref());
    if let (Harness::Rust, Some(test)) = (harness, test) {
        *command = harness.select(command, test);
    }
    command.splice(1..1, harness.verbose_flag().map(String::from));
    config.store_in(&mut plan);
    let (_, tapped) =
        executor.with_tap(&ConsoleTap::default(), |it| it.run_without_history(plan, None));
    let bytes: Vec<u8> = tapped.output.into_iter().flat_map(|chunk| chunk.bytes).collect();
    let has_passed = harness.has_passed(test, &String::from_utf8_lossy(&bytes));
    let test = test.unwrap_or("the repro's test");
    (tapped.exit_code == Some(0) && !has_passed)
        .then(|| format!("{test} is skipped, has its result ignored, or no longer exists"))
}

/// Returns the harness of a repro from `squall exec`, unless its command reports no passes, as with
/// benchmarks.
fn harness_of(repro: &Repro) -> Option<Harness> {
    let command = exec_repro::command_of(repro)?;
    Harness::detect(Path::new(&command[0])).filter(|it| it.list_command(&command).is_some())
}

/// Reruns a command that writes JUnit reports, to see whether the tests that failed now pass.
fn find_unreported_test(executor: &mut Executor<'_>, repro: &Repro) -> Option<String> {
    let record = RecordedHost::of(&repro.plan.config).exec.filter(|it| !it.tests.is_empty())?;
    let node = Config::of_plan(&repro.plan)?.drivers.pop()?.on;
    let kept = std::env::temp_dir().join(format!("squall-reports-{}", std::process::id()));
    if let Err(error) = std::fs::create_dir(&kept) {
        return Some(format_write_error(&kept, &error));
    }
    let mut paths = OutputPaths::default();
    paths.keep = Some(kept.to_string_lossy().into_owned());
    executor.save_next_run(paths);
    let run = executor.run_without_history(repro.plan.clone(), None);
    let read = |report| TestResults::read(&kept.join(&node).join(report)).passed;
    let passed: Vec<String> = record.reports.iter().flat_map(read).collect();
    let _ = std::fs::remove_dir_all(&kept);
    if run.is_ok_and(|run| run.report.outcome.violation().is_some()) {
        return None;
    }
    let lost = record.tests.iter().find(|test| !passed.contains(test))?;
    Some(format!("the JUnit report does not list {lost} as passed"))
}
