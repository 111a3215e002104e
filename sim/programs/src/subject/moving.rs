//! Records facts about the host in a plan, and relocates a repro to another directory or checkout.

use super::checksums::{MOUNT_PREFIX, cached_checksum, mount_key};
use super::plan_config::SplitPlan;
use super::{ProgramSubject, all_configs, detectors, packing};
use crate::config::{Config, RecordedHost};
use crate::files::executable::{locate, locate_on_user_path};
use crate::files::needs::edit_strings;
use crate::files::project::{self, PLACE, SOURCE_KEY};
use crate::host::ProgramProtocol;
use serde_json::{Value, json};
use squall::engine::plan::Plan;
use squall::engine::scenario::Roster;
use squall::engine::subject::{PlanError, PlanKey, Portability, RecordFn, ReproParts};
use squall_tracer::portability::{DYNAMIC_LOADER, has_cpuid_faulting, host_facts};
use std::collections::BTreeMap;
use std::env::consts::ARCH;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// The architecture to assume if a plan does not record one.
const DEFAULT_ARCHITECTURE: &str = "x86_64";

/// Adds to `found` the programs that come from the user's `PATH`. `config` has unresolved paths.
pub(super) fn add_path_lookups(config: &Config, roster: &Roster, found: &mut Vec<String>) {
    for (kind, words) in config.all_commands(roster) {
        if config.programs.get(kind).is_some_and(|program| !program.has_image())
            && let Some(path) = words.first().and_then(|name| locate_on_user_path(name))
            && !found.contains(&path)
        {
            found.push(path);
        }
    }
}

fn has_images(config: &Value) -> Vec<bool> {
    let programs = config["programs"].as_object().into_iter().flatten();
    programs.map(|(_, program)| program["image"].is_string()).collect()
}

fn current_facts(config: &Value) -> BTreeMap<String, String> {
    static FACTS: LazyLock<Vec<(&str, String)>> = LazyLock::new(host_facts);
    let mut facts: BTreeMap<_, _> =
        FACTS.iter().map(|it| (it.0.to_string(), it.1.clone())).collect();
    if project::archive().is_none() && has_images(config).contains(&false) {
        // The dynamic loader's checksum identifies the build of the C library.
        facts.insert("C library".to_string(), cached_checksum(DYNAMIC_LOADER));
    }
    facts
}

pub(super) fn record_host(config: &mut Value, on_path: Vec<String>) {
    let directory = project::directory().display().to_string();
    let text = without_records(config);
    let spelled_out = on_path.iter().fold(text.clone(), |text, path| text.replace(path, ""));
    // Do not record a top-level directory such as `/srv`, or any directory if the plan has images.
    // In those cases, a matching path in the plan may be a path on a node rather than on the host.
    let is_named = directory.matches('/').count() > 1
        && !has_images(config).contains(&true)
        && replace_directory(&spelled_out, &directory, "") != spelled_out;
    let files =
        config[PlanKey::Checksums.name()].as_object().into_iter().flat_map(|table| table.keys());
    let detectors = files.flat_map(|path| detectors::find(path));
    let detectors = detectors.chain(detectors::find_health_checks(config)).collect();
    let host = RecordedHost {
        architecture: (ARCH != DEFAULT_ARCHITECTURE).then(|| ARCH.to_string()),
        facts: current_facts(config),
        relative_paths: named_files(config, &text).iter().all(|path| path.starts_with(PLACE)),
        directory: is_named.then_some(directory),
        on_path,
        detectors,
        ..RecordedHost::of(config)
    };
    host.store_in(config);
}

/// Refuses a plan of another architecture. Its programs would make other syscalls here, so a pass
/// would say nothing about the recorded failure.
pub(super) fn check_architecture(plan: &Plan) -> Result<(), PlanError> {
    let host = RecordedHost::of(&plan.config);
    let recorded = host.architecture.as_deref().unwrap_or(DEFAULT_ARCHITECTURE);
    if recorded == ARCH {
        return Ok(());
    }
    Err(PlanError(format!(
        "the repro was recorded on {recorded}, and this host is {ARCH}; run it on an {recorded} \
         machine or in a full emulator, open its trace with `squall replay`, or sweep its \
         scenario here for a new repro"
    )))
}

/// Returns the JSON text of the settings in `config` that can refer to input files.
fn without_records(config: &Value) -> String {
    let entries = config.as_object().into_iter().flatten();
    let skipped = [PlanKey::Checksums.name(), PlanKey::Host.name(), SOURCE_KEY, "keep"];
    entries.filter(|it| !skipped.contains(&it.0.as_str())).map(|it| it.1.to_string()).collect()
}

/// Returns the checksummed files whose full paths appear in `text`. This omits `PATH` lookups.
fn named_files(config: &Value, text: &str) -> Vec<String> {
    let keys =
        config[PlanKey::Checksums.name()].as_object().into_iter().flat_map(|table| table.keys());
    let paths = keys.map(|key| key.strip_prefix(MOUNT_PREFIX).unwrap_or(key));
    let is_named = |path: &&str| path.starts_with('/') && text.contains(&json!(path).to_string());
    paths.filter(is_named).map(String::from).collect()
}

/// Returns true if a file that a plan names exists. An image's path may end in `:TAG`.
fn exists(path: &str) -> bool {
    let untagged = path.split_once(':').map_or(path, |(path, _)| path);
    project::host_path(path).exists() || project::host_path(untagged).exists()
}

/// Replaces the directory `old` in `text`, except where it is part of another path.
fn replace_directory(text: &str, old: &str, new: &str) -> String {
    let is_in_name = |it: char| it.is_alphanumeric() || "._-".contains(it);
    let (mut result, mut end) = (String::new(), 0);
    for (at, _) in text.match_indices(old) {
        if !text[..at].ends_with(is_in_name) && !text[at + old.len()..].starts_with(is_in_name) {
            result.extend([&text[end..at], new]);
            end = at + old.len();
        }
    }
    result + &text[end..]
}

fn edit_plan(plan: &mut Plan, edit: &dyn Fn(&str) -> String) {
    let restarts = plan.faults.iter_mut().filter_map(|fault| fault.restart.as_mut());
    restarts.flat_map(|it| it.config.values_mut()).for_each(|value| edit_strings(value, edit));
    edit_strings(&mut plan.config, edit);
    let Some(Value::Object(checksums)) = plan.config.get_mut(PlanKey::Checksums.name()) else {
        return;
    };
    for (key, checksum) in std::mem::take(checksums) {
        let mount = key.strip_prefix(MOUNT_PREFIX).map(|source| mount_key(&edit(source)));
        checksums.insert(mount.unwrap_or_else(|| edit(&key)), checksum);
    }
}

fn set_source(repro: &mut ReproParts<'_>, source: Option<&Path>) {
    let Some(config) = repro.plan.config.as_object_mut() else { return };
    let prefix = format!("config.{SOURCE_KEY}=");
    config.remove(SOURCE_KEY);
    repro.sets.retain(|set| !set.starts_with(&prefix));
    if let Some(source) = source.and_then(|source| std::path::absolute(source).ok()) {
        let source = Value::from(source.to_string_lossy());
        repro.sets.push(format!("{prefix}{source}"));
        config.insert(SOURCE_KEY.to_string(), source);
    }
}

/// Finds a directory that contains all of `files`, among the ancestors of the working directory and
/// of the repro. Returns `None` if any of the files exists in the working directory.
fn find_project(files: &[String], repro: &Path) -> Option<PathBuf> {
    if files.is_empty() || files.iter().any(|file| file != PLACE && exists(file)) {
        return None;
    }
    let (here, repro) = (project::directory(), repro.canonicalize().ok()?);
    let has_files = |candidate: &&Path| {
        let _files = project::enter_source(candidate);
        files.iter().all(|file| exists(file))
    };
    let found = here.ancestors().chain(repro.ancestors().skip(1)).find(has_files)?;
    (found != here).then(|| found.to_owned())
}

/// Guesses the old project directory. A common ancestor of `files` qualifies if replacing it with
/// the current project directory makes every path exist. Returns the outermost such ancestor.
fn find_old_project(files: &[String]) -> Option<&str> {
    let mut candidates =
        Path::new(files.first()?).ancestors().filter_map(Path::to_str).collect::<Vec<_>>();
    candidates.pop();
    let has_all = |old: &&str| {
        files.iter().all(|it| Path::new(it).starts_with(old) && exists(&it.replacen(old, PLACE, 1)))
    };
    candidates.into_iter().rfind(has_all)
}

/// Rewrites a repro's absolute paths to point into this project. Returns a note for the user.
fn move_absolute_paths(repro: &mut ReproParts<'_>, files: &[String]) -> Option<String> {
    let here = project::directory().display().to_string();
    let recorded = RecordedHost::find(&repro.plan.config);
    let moved = |old: &str| format!("using the current directory in place of {old}");
    if let Some(old) = recorded.as_ref().and_then(|it| it.directory.as_ref()) {
        let edit = |text: &str| replace_directory(text, old, &here);
        if *old == here {
            return None;
        } else if exists(old) && !files.iter().any(|it| edit(it) != *it && exists(&edit(it))) {
            return Some(format!("using the files in {old}, which it names by absolute paths"));
        }
        edit_plan(repro.plan, &edit);
        repro.sets.iter_mut().chain([&mut *repro.text]).for_each(|text| *text = edit(text));
        return Some(moved(old));
    }
    // A path that has its own checksum is an input, so it cannot be the old project directory.
    let checksums = repro.plan.config[PlanKey::Checksums.name()].clone();
    let is_directory = |old: &&str| checksums.get(old).is_none();
    let missing: Vec<String> = files.iter().filter(|it| !exists(it)).cloned().collect();
    if let Some(old) = find_old_project(&missing).filter(is_directory)
        && (recorded.is_none() || !exists(old))
    {
        let is_missing = |text: &str| missing.iter().any(|it| it == text);
        edit_plan(repro.plan, &|text| text.replacen(old, PLACE, is_missing(text).into()));
        return Some(moved(old));
    }
    let has_twin = |file: &&String| {
        !Path::new(file).starts_with(&here)
            && find_old_project(std::slice::from_ref(file)).is_some_and(|old| old != *file)
    };
    let file = files.iter().find(has_twin)?;
    Some(format!("using {file} by its absolute path, and not the one in the current directory"))
}

/// Repeats the `PATH` lookups that the plan recorded, and updates its paths. Returns notes for the
/// user, and the new paths.
fn repeat_path_lookups(plan: &mut Plan) -> (Vec<String>, Vec<String>) {
    let (mut notes, mut paths) = (Vec::new(), Vec::new());
    for old in RecordedHost::of(&plan.config).on_path {
        let name = old.rsplit('/').next().unwrap_or_default();
        let in_system = || Some(locate(name)?.display().to_string());
        let Some(new) = locate_on_user_path(name).or_else(in_system) else {
            notes.push(format!("{name} is not on your PATH, where the repro found {old}"));
            continue;
        };
        if new != old {
            edit_plan(plan, &|text| if text == old { new.clone() } else { text.to_string() });
            notes.push(format!("using {new} from your PATH in place of {old}"));
        }
        paths.push(new);
    }
    (notes, paths)
}

impl<P: ProgramProtocol> Portability for ProgramSubject<P> {
    fn relocate(&self, mut repro: ReproParts<'_>, path: &Path) -> Vec<String> {
        if let Some(source) = repro.plan.config[SOURCE_KEY].as_str().map(PathBuf::from) {
            let beside = path.with_file_name(source.file_name().unwrap_or_default());
            // Keep using the archive even if it is missing: fail rather than run host programs.
            if source.extension() == Some("tgz".as_ref()) {
                let archive = if !source.exists() && beside.exists() { &beside } else { &source };
                set_source(&mut repro, Some(archive));
                return vec![format!("using the programs in {}", archive.display())];
            }
        }
        set_source(&mut repro, None);
        let (mut notes, on_path) = repeat_path_lookups(repro.plan);
        let text = without_records(&repro.plan.config) + &json!(repro.plan.faults).to_string();
        let (own, absolute): (Vec<_>, Vec<_>) = named_files(&repro.plan.config, &text)
            .into_iter()
            .filter(|it| !on_path.contains(it))
            .partition(|it| it.starts_with(PLACE));
        if let Some(project) = find_project(&own, path) {
            set_source(&mut repro, Some(&project));
            notes.push(format!("using the project in {}", project.display()));
        } else {
            notes.extend(move_absolute_paths(&mut repro, &absolute));
        }
        notes
    }

    fn read_archive(&self, archive: &Path) -> Result<String, PlanError> {
        Ok(project::load_archive(archive)?.1)
    }

    fn use_archive(&self, mut repro: ReproParts<'_>, archive: &Path) {
        set_source(&mut repro, Some(archive));
    }

    fn pack(
        &self,
        plan: &Plan,
        archive: &Path,
        record: &mut RecordFn<'_>,
    ) -> Result<Vec<String>, PlanError> {
        let _files = project::enter(&plan.config)?;
        check_architecture(plan)?;
        let (split, mut plan) = (SplitPlan::new(plan)?, plan.clone());
        let on_path = RecordedHost::of(&plan.config).on_path;
        record_host(&mut plan.config, on_path);
        packing::pack(&plan, &split, &all_configs::<P>(&split.plan), archive, record)
    }

    fn host_differences(&self, plan: &Plan) -> Vec<String> {
        let _files = project::enter(&plan.config);
        let recorded = RecordedHost::of(&plan.config);
        let describe = |(name, here): (String, String)| {
            let old = recorded.facts.get(&name).filter(|old| **old != here)?;
            Some(format!("this host differs in its {name}: {here}; recorded with {old}"))
        };
        current_facts(&plan.config).into_iter().filter_map(describe).collect()
    }

    fn host_warnings(&self) -> Vec<String> {
        let warning = "this processor or hypervisor has no CPUID faulting, so programs see the \
            real processor: runs can differ on another, and those that use `rdrand` or `rdseed` \
            do not repeat";
        if has_cpuid_faulting() { Vec::new() } else { vec![warning.to_string()] }
    }
}
