//! Collects what goes into an archive: the files that runs use, and those that squall reads itself.

use super::checksums;
use super::plan_config::SplitPlan;
use crate::config::{Config, Program, declared_needs};
use crate::files::test_templates::HARNESS_DIRECTORIES;
use crate::files::{copy, image, mounts, project, usage};
use squall::engine::plan::Plan;
use squall::engine::scenario::Roster;
use squall::engine::subject::{PlanError, RecordFn};
use squall_tracer::Tracer;
use squall_tracer::image::HostCopy;
use squall_tracer::ipc::{Request, Settings};
use squall_tracer::portability::{Extent, PackRequest, UsedFile};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

#[derive(Default)]
struct Contents {
    request: PackRequest,
    /// The cache directory of each bind mount, with its source.
    mounts: Vec<(PathBuf, PathBuf)>,
    /// The lines of the archive's listing that describe variables and inline files.
    settings: BTreeSet<String>,
}

impl Contents {
    /// Runs `plan`, and stores its repro, its trace and the files it used. Overwrites earlier data.
    fn record(&mut self, plan: &Plan, run: &mut RecordFn<'_>) -> Result<(), PlanError> {
        usage::start_recording();
        let recorded = run(plan);
        self.request.files = usage::stop_recording().into_iter().collect();
        (self.request.repro, self.request.trace) = recorded?;
        Ok(())
    }

    fn add_host_file(&mut self, path: &str, extent: Extent) {
        let path = project::real_path(path).into();
        self.request.files.push(UsedFile { origin: None, path, extent });
    }

    /// Adds the files needed to plan and boot `kind`. `tests` holds the paths of its test commands.
    fn add_program(
        &mut self,
        kind: &str,
        program: &Program,
        tests: &[&str],
    ) -> Result<(), PlanError> {
        let variables = program.environment.keys().map(|name| format!("variable {name} of {kind}"));
        let files = program.files.keys().map(|name| format!("inline file {name} of {kind}"));
        self.settings.extend(variables.chain(files));
        for source in program.copy.values() {
            for file in copy::list_files(source.as_ref()).map_err(|it| PlanError(it.to_string()))? {
                self.add_host_file(&format!("{source}{}", file.suffix), Extent::Target);
            }
        }
        let Some((name, image)) = program.image.as_ref().zip(image::of(program)?) else {
            return Ok(());
        };
        let variables = image.config.environment.iter();
        self.settings.extend(variables.map(|(name, _)| format!("variable {name} of {kind}")));
        self.request.index.images.push((name.clone(), image.directory.clone()));
        for path in ["/etc/passwd", "/etc/group"].iter().chain(&HARNESS_DIRECTORIES).chain(tests) {
            let origin = Some(image.directory.clone());
            self.request.files.push(UsedFile { origin, path: path.into(), extent: Extent::Target });
        }
        for (target, source) in program.mounts.iter().filter(|it| mounts::is_host_path(it.1)) {
            self.add_host_file(source, Extent::Name);
            for rest in tests.iter().filter_map(|path| Path::new(path).strip_prefix(target).ok()) {
                self.add_host_file(&format!("{source}/{}", rest.display()), Extent::Name);
            }
        }
        Ok(())
    }

    fn add_config(&mut self, config: &Config, split: &SplitPlan) -> Result<(), PlanError> {
        let roster = Roster::new(&split.plan.cluster, &[]);
        for (kind, program) in &config.programs {
            let tests = split.test_commands.iter().filter(|it| it.kind == *kind);
            self.add_program(kind, program, &tests.map(|it| &*it.path).collect::<Vec<_>>())?;
        }
        for (kind, words) in config.all_commands(&roster) {
            let Some(program) = config.programs.get(kind) else { continue };
            for path in checksums::host_files(words, program) {
                self.add_host_file(&path, Extent::Target);
            }
            let directory = words.first().and_then(|word| Path::new(word).parent());
            self.request.index.search_path.extend(directory.map(PathBuf::from));
        }
        let resolved =
            mounts::resolve(config, &roster).map_err(|error| PlanError(error.message))?;
        for mounts::Resolved { source, mount, .. } in resolved {
            if mounts::is_host_path(&source) {
                let name = mounts::packed_name(&source, mount.owner);
                self.request.index.images.push((name, mount.origin.clone()));
                self.mounts.push((mount.origin, project::real_path(source)));
            }
        }
        Ok(())
    }
}

/// See [`Portability::pack`](squall::engine::subject::Portability::pack).
pub(super) fn pack(
    plan: &Plan,
    split: &SplitPlan,
    configs: &[Config],
    archive: &Path,
    run: &mut RecordFn<'_>,
) -> Result<Vec<String>, PlanError> {
    let mut contents = Contents::default();
    contents.record(plan, run)?;
    let variables: Vec<_> =
        configs.iter().flat_map(|it| it.programs.values()).flat_map(usage::inherited).collect();
    // Inherited variables often hold secrets, so pack them only if the run differs without them.
    if !variables.is_empty() {
        let expected = contents.request.repro.clone();
        usage::hide_environment(true);
        let is_same = contents.record(plan, run).is_ok() && contents.request.repro == expected;
        usage::hide_environment(false);
        if !is_same {
            contents.record(plan, run)?;
            contents
                .settings
                .extend(variables.iter().map(|it| format!("variable {} of the host", it.0)));
            contents.request.index.variables = variables;
        }
    }
    contents.add_host_file(project::PLACE, Extent::Name);
    configs.iter().try_for_each(|config| contents.add_config(config, split))?;
    let Contents { request: mut pack, mounts, settings: mut lines } = contents;
    (pack.path, pack.index.project) = (archive.to_owned(), project::directory());
    for (name, need) in declared_needs(&plan.config) {
        pack.index.needs.extend(
            crate::files::needs::installation(&need, &name).map(|directory| (name, directory)),
        );
    }
    let images = pack.index.images.clone();
    let (mut settings, mut request) = (Settings::default(), Request::default());
    (settings.has_images, settings.host_files) = (!images.is_empty(), project::host_files(""));
    request.pack = Some(Box::new(pack));
    let response = Tracer::start(&settings).and_then(|mut tracer| tracer.request(&request));
    let packed = response.map_err(|error| PlanError(error.to_string()))?.used_files;
    for (name, directory) in &images {
        let files = packed.iter().filter(|file| file.origin.as_ref() == Some(directory));
        let Some((_, source)) = mounts.iter().find(|it| it.0 == *directory) else {
            let (name, count) = (project::real_word(name), files.count());
            lines.insert(format!("image {name}: {count} of its files"));
            continue;
        };
        for rest in files.filter_map(|file| Path::new(&file.path).strip_prefix(HostCopy::PATH).ok())
        {
            lines.insert(format!(
                "file {}",
                source.iter().chain(rest).collect::<PathBuf>().display()
            ));
        }
    }
    let from_host = packed.iter().filter(|file| file.origin.is_none());
    lines.extend(from_host.map(|file| format!("file /{}", file.path.display())));
    Ok(lines.into_iter().collect())
}
