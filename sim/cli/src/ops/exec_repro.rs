//! Relates a repro of `squall exec` to today's binaries and environment.

use crate::host::console::Console;
use crate::ops::test_harness::{EXEC_SCENARIO, Harness};
use squall_config::programs::{Config, RecordedHost};
use squall_config::toml::quote;
use squall_engine::plan::Plan;
use squall_explore::console_tap::ConsoleTap;
use squall_explore::repro::{FailureRate, Origin, Repro, StoredRepro};
use squall_explore::{Executor, FinishedRun};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::Read;
use std::path::Path;

/// How many seeds the failing binary gets to fail again, if its rate is unknown.
const UNMEASURED_SEEDS: u32 = 100;

pub(crate) fn is_binary(path: &Path) -> bool {
    let mut magic = [0; 4];
    File::open(path).and_then(|mut file| file.read_exact(&mut magic)).is_ok()
        && magic == *b"\x7fELF"
}

pub(crate) fn is_from_exec(origin: &Origin) -> bool {
    // With services, the name begins with their project's directory.
    let name = Path::new(&origin.scenario);
    origin.scenario == EXEC_SCENARIO || name.is_absolute() && name.ends_with(EXEC_SCENARIO)
}

/// Returns the command of a repro, if it comes from `squall exec`.
pub(crate) fn command_of(repro: &Repro) -> Option<Vec<String>> {
    let driver = Config::of_plan(&repro.plan)?.drivers.pop()?;
    (is_from_exec(&repro.origin) && !driver.command.is_empty()).then_some(driver.command)
}

fn with_program(repro: &StoredRepro, program: &str) -> Option<StoredRepro> {
    let (mut repro, mut config) = (repro.clone(), Config::of_plan(&repro.plan)?);
    let old = std::mem::replace(config.drivers.first_mut()?.command.first_mut()?, program.into());
    config.store_in(&mut repro.repro.plan);
    repro.repro.origin.text = repro.origin.text.replace(&quote(&old), &quote(program));
    Some(repro)
}

/// Returns the repro with the latest build of its Cargo target, if that has another file name. The
/// hash in the name depends on the package's version, its dependencies and the compiler.
pub(crate) fn follow_cargo_rename(repro: &StoredRepro) -> Option<StoredRepro> {
    let program = command_of(repro)?.swap_remove(0);
    let target_of = |path: &Path| {
        let (name, hash) = path.file_name()?.to_str()?.rsplit_once('-')?;
        (hash.len() == 16 && u64::from_str_radix(hash, 16).is_ok()).then(|| name.to_string())
    };
    // A library and a binary can have one name. The dep-info file lists the crate root first.
    let root_of = |path: &Path| {
        let text = fs::read_to_string(path.with_extension("d")).ok()?;
        Some(text.split_once(": ")?.1.split_whitespace().next()?.to_string())
    };
    let old = Path::new(&program);
    let (target, root) = (target_of(old)?, root_of(old));
    let latest = (fs::read_dir(old.parent()?).ok()?.flatten().map(|entry| entry.path()))
        .filter(|it| {
            target_of(it).as_ref() == Some(&target) && (root.is_none() || root_of(it) == root)
        })
        .filter(|it| Harness::detect(it) == Some(Harness::Rust))
        .max_by_key(|it| it.metadata().and_then(|it| it.modified()).ok())
        .filter(|it| it != old)?;
    let mut repro = with_program(repro, latest.to_str()?)?;
    repro.notes.push(format!("using the newer build {}", latest.display()));
    Some(repro)
}

/// Returns the name and the recorded length of each inherited variable.
fn inherited(plan: &Plan) -> Vec<(String, usize)> {
    let programs = Config::of_plan(plan).unwrap_or_default().programs.into_values();
    let parse = |entry: String| entry.split_once('=').map(|(name, it)| (name.into(), it.len()));
    programs.flat_map(|program| program.inherit).filter_map(parse).collect()
}

/// Returns today's value of `ExecRecord::variables`.
pub(crate) fn checksum_variables(plan: &Plan, console: &Console<'_>) -> BTreeMap<String, u8> {
    let checksum =
        |value: String| value.bytes().fold(1, |sum, it| (sum * 97 + u32::from(it)) % 251);
    let entry = |(name, _): (String, usize)| {
        (console.environment)(&name).map(|value| (name, checksum(value) as u8))
    };
    inherited(plan).into_iter().filter_map(entry).collect()
}

/// Returns the inherited variables that differ from those with which the failure was last seen.
pub(crate) fn changed_variables(plan: &Plan, console: &Console<'_>) -> Vec<String> {
    let (record, today) = (RecordedHost::of(&plan.config).exec, checksum_variables(plan, console));
    let has_changed = |(name, length): &(String, usize)| match &record {
        Some(record) => record.variables.get(name) != today.get(name),
        None => (console.environment)(name).map(|value| value.len()) != Some(*length),
    };
    inherited(plan).into_iter().filter(has_changed).map(|(name, _)| name).collect()
}

/// Returns the repro with the copy of the binary that failed, and a run in which that fails today.
pub(crate) fn rerun_failing_binary(
    executor: &mut Executor<'_>,
    repro: &StoredRepro,
    stop: &dyn Fn() -> bool,
) -> Option<(StoredRepro, FinishedRun)> {
    let record = RecordedHost::of(&repro.plan.config).exec?;
    let failing = with_program(repro, &record.failing_binary?)?;
    // Another path or environment moves the stack, and so the recorded seed may pass.
    let count = repro.variants.as_ref().map_or(UNMEASURED_SEEDS, FailureRate::required_passes);
    for offset in (0..count).take_while(|_| !stop()) {
        let seed = failing.plan.seed.wrapping_add(offset.into());
        let plan = Plan { seed, ..failing.plan.clone() };
        let (run, tapped) =
            executor.with_tap(&ConsoleTap::default(), |it| it.run_without_history(plan, None));
        let run = run.ok()?;
        if failing.has_symptom_of(&run) && tapped.exit_code == record.exit_code {
            return Some((failing, run));
        }
    }
    None
}
