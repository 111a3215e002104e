//! Detects when the check that failed in a repro is missing from the current build. In that case, a
//! passing run does not prove that the bug is fixed.

use crate::ops::repro_file::regenerate_plan;
use crate::ops::test_harness::{EXEC_SCENARIO, Harness};
use serde_json::Value;
use squall_engine::plan::Plan;
use squall_explore::Executor;
use squall_explore::console_tap::ConsoleTap;
use squall_explore::repro::Repro;
use std::path::Path;

const FAILED_TEST_KEY: &str = "failed_test";

/// Stores the name of the Go test or subtest that failed, which [`find`] then expects to pass.
pub(crate) fn record_failed_test(plan: &mut Plan, name: &str) {
    plan.config["host"][FAILED_TEST_KEY] = name.into();
}

/// If the check that failed in `repro` is missing from the current build, describes that check.
pub(crate) fn find(executor: &mut Executor<'_>, repro: &Repro) -> Option<String> {
    find_lost_detector(executor, repro).or_else(|| find_lost_test(executor, repro))
}

fn find_lost_detector(executor: &Executor<'_>, repro: &Repro) -> Option<String> {
    let detectors = |plan: &Plan| plan.config["host"]["detectors"].as_array().cloned();
    let recorded = detectors(&repro.plan)?;
    let current =
        detectors(&regenerate_plan(executor.subject(), &repro.origin)?).unwrap_or_default();
    let lost = recorded.iter().find(|detector| !current.contains(detector))?.as_str()?;
    Some(format!("this build lacks {lost}; build with the flags that the repro's build had"))
}

/// For a repro from `squall exec`, reruns the test binary to see whether the test still runs. The
/// exit code is not enough: the binary exits with 0 if no test matches the name.
fn find_lost_test(executor: &mut Executor<'_>, repro: &Repro) -> Option<String> {
    if repro.origin.scenario != EXEC_SCENARIO {
        return None;
    }
    let mut plan = repro.plan.clone();
    let slot = plan.config.pointer_mut("/drivers/0/command")?;
    let words = slot.as_array()?.iter().filter_map(Value::as_str);
    let mut command: Vec<String> = words.map(String::from).collect();
    let harness = Harness::detect(Path::new(command.first()?))?;
    // Skip commands that cannot list tests, such as benchmarks, because they report no passes.
    harness.list_command(&command)?;
    command.splice(1..1, harness.verbose_flag().map(String::from));
    *slot = command.into();
    let (_, tapped) = ConsoleTap::default().record(|| executor.run_without_history(plan, None));
    let bytes: Vec<u8> = tapped.output.into_iter().flat_map(|chunk| chunk.bytes).collect();
    let test = repro.plan.config["host"][FAILED_TEST_KEY].as_str();
    let has_passed = harness.has_passed(test, &String::from_utf8_lossy(&bytes));
    let test = test.unwrap_or("the repro's test");
    (tapped.exit_code == Some(0) && !has_passed)
        .then(|| format!("{test} is skipped, or no longer exists under that name"))
}
