//! Adds the operations of `config.api` to a scenario, and points out descriptions that it could
//! use.
//!
//! The operations are appended to the scenario's text, which repros store. A repro thus needs
//! neither the description nor another trial.

use crate::host::console::{Console, create_hang_watchdog};
use crate::ops::repro_file::escape_newlines;
use crate::ops::stored_trials::StoredTrials;
use crate::output::formatting::shell_quote_path;
use serde_json::{Value, json};
use squall_config::programs::Config;
use squall_config::toml::{format_key, format_value};
use squall_engine::scenario::{Document, Roster, ScenarioError};
use squall_engine::subject::{Derivation, Subject};
use squall_explore::job::Job;
use squall_explore::{Executor, RunHandles};
use std::collections::VecDeque;
use std::fs;
use std::ops::ControlFlow;
use std::path::{Path, PathBuf};
use std::time::Duration;

const DERIVED_HEADER: &str = "\n[derived.config]\n";
/// How long a program may compute without blocking while operations are tried.
const HANDLER_TIMEOUT: Duration = Duration::from_secs(300);
/// The time between two lines of progress, if they do not go to a terminal.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// The limits on the directory entries and the bytes of a file that are searched for a description.
const SEARCH_MAX: (usize, u64) = (2_000, 4 << 20);

/// Returns the `--set` for which an `--api` stands.
pub(crate) fn to_override(entry: &str) -> String {
    format!("config.api+={}", json!(entry))
}

/// Returns the part of a stored scenario's text that squall has derived.
pub(crate) fn derived_part(text: &str) -> &str {
    text.rfind(DERIVED_HEADER).map_or("", |start| &text[start..])
}

fn format_table(table: &Value) -> String {
    let entries = table.as_object().into_iter().flatten().filter(|it| !it.1.is_null());
    entries.map(|(key, value)| format!("{} = {}\n", format_key(key), format_value(value))).collect()
}

/// Formats the keys of `config`, and then a table below `prefix` for each program and operation.
fn format_config(prefix: &str, mut config: Value) -> String {
    let mut text = String::new();
    for key in ["programs", "operations"] {
        for (name, table) in config[key].take().as_object().into_iter().flatten() {
            text += &format!("\n[{prefix}.{key}.{}]\n{}", format_key(name), format_table(table));
        }
    }
    format_table(&config) + &text
}

/// Ends an API trial early.
#[derive(Clone, Copy)]
pub(crate) struct TrialLimit<'a> {
    /// Whether to stop after the current step, which loses no progress.
    pub(crate) is_due: &'a dyn Fn() -> bool,
    /// The time of the console's clock from which a new trial leaves its guesses to the next one.
    pub(crate) postpones_at: Duration,
    /// Cancelling this job abandons the current boot with its steps.
    pub(crate) job: &'a Job,
}

/// The result of the API trial.
pub(crate) struct Derived {
    /// The scenario with its operations, unless none is left or the trial was stopped.
    pub(crate) document: Option<Document>,
    pub(crate) derivation: Derivation,
}

/// Returns `document` with the operations of its descriptions. `sets` have been applied to it. The
/// output directory `out` keeps the trial for later commands.
pub(crate) fn add_operations(
    subject: &dyn Subject,
    document: Document,
    sets: &[String],
    out: Option<&Path>,
    console: &mut Console<'_>,
) -> Result<Document, ScenarioError> {
    let complete = derive(subject, document.clone(), sets, None, out, console)?.document;
    let message = "no operation is left to send";
    complete.ok_or_else(|| document.error_at(&["config", "api"], message.to_string()))
}

/// Shows the steps of a trial, and ends it at its limit.
struct ProgressReporter<'a, 'c> {
    limit: Option<TrialLimit<'a>>,
    console: &'a mut Console<'c>,
    /// The job of the trial's runs, which names the nodes that a boot waits for.
    job: Job,
    /// The text on the terminal, and when the latest line was written to a log.
    status: String,
    last_line: Duration,
    has_booted: bool,
    /// Whether this command has seen the first step. One that continues a trial postpones nothing.
    may_postpone: bool,
    has_postponed: bool,
}

impl<'a, 'c> ProgressReporter<'a, 'c> {
    fn new(limit: Option<TrialLimit<'a>>, console: &'a mut Console<'c>) -> Self {
        let last_line = (console.clock)();
        let (job, status) =
            (limit.map(|limit| limit.job.clone()).unwrap_or_default(), String::new());
        ProgressReporter {
            limit,
            console,
            job,
            status,
            last_line,
            has_booted: false,
            may_postpone: false,
            has_postponed: false,
        }
    }

    fn show(&mut self, status: String) {
        let now = (self.console.clock)();
        if !self.console.err_is_terminal && now.saturating_sub(self.last_line) >= PROGRESS_INTERVAL
        {
            self.console.eprint_line(&status);
            self.last_line = now;
        } else if status != self.status {
            self.console.show_progress(&status);
        }
        self.status = status;
    }

    /// A `total` of 0 announces a boot, or reports a step of it.
    fn on_progress(&mut self, done: usize, total: usize) -> ControlFlow<()> {
        if total == 0 {
            if !std::mem::replace(&mut self.has_booted, true) {
                self.console.eprint_line("api: booting without faults, to try each operation");
            }
            let awaited = self.job.progress();
            if !awaited.is_empty() {
                self.show(format!("api: waiting for {awaited}"));
            }
            return ControlFlow::Continue(());
        }
        self.show(format!("api: step {done} of at least {total}"));
        let now = (self.console.clock)();
        self.may_postpone = !self.has_postponed && (self.may_postpone || done == 1);
        let must_stop = self.limit.is_some_and(|limit| {
            (limit.is_due)() || self.may_postpone && now >= limit.postpones_at
        });
        if must_stop { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    }

    /// Begins or continues the trial whose stored state is `earlier`.
    fn run(
        &mut self,
        subject: &dyn Subject,
        document: &Document,
        earlier: &Value,
    ) -> Result<Derivation, ScenarioError> {
        let operations = subject.declared_operations().expect("the caller has checked the subject");
        let nodes = Roster::new(&document.scenario()?.cluster, &[]).node_names();
        let handles = RunHandles::default().with_job(Some(&self.job));
        let watchdog = create_hang_watchdog(HANDLER_TIMEOUT);
        let mut executor =
            Executor::new(subject, self.console.clock, watchdog).with_handles(&handles);
        let mut on_progress = |done, total| self.on_progress(done, total);
        executor.watch(document.name(), nodes, |options| {
            operations.derive(document, options, earlier, &mut on_progress)
        })
    }
}

fn store(stored: &StoredTrials, document: &Document, state: &Value, console: &mut Console<'_>) {
    if let Err(problem) = stored.write(document.name(), state) {
        console.eprint_line(&format!("squall: warning: the trial is not kept: {problem}"));
    }
}

pub(crate) fn print_trial(report: &[String], console: &mut Console<'_>) {
    for (index, line) in report.iter().enumerate() {
        let prefix = if index == 0 { "api: " } else { "" };
        console.eprint_line(&format!("{prefix}{}", escape_newlines(line)));
    }
}

/// Like [`add_operations`], but stops at `limit`.
pub(crate) fn derive(
    subject: &dyn Subject,
    document: Document,
    sets: &[String],
    limit: Option<TrialLimit<'_>>,
    out: Option<&Path>,
    console: &mut Console<'_>,
) -> Result<Derived, ScenarioError> {
    let is_due = document.has_key(&["config", "api"])
        && !Config::of_document(&document).unwrap_or_default().api.is_empty()
        && derived_part(document.text()).is_empty();
    if !is_due || subject.declared_operations().is_none() {
        return Ok(Derived { document: Some(document), derivation: Derivation::default() });
    }
    let stored = out.map(StoredTrials::new);
    let earlier = stored.as_ref().map(|own| own.read(document.name())).unwrap_or_default();
    let mut reporter = ProgressReporter::new(limit, console);
    let (mut derivation, job) =
        (reporter.run(subject, &document, &earlier), limit.map(|limit| limit.job));
    if let (Ok(first_part), Some(stored)) = (&derivation, &stored)
        && first_part.was_stopped
        && limit.is_some_and(|limit| !(limit.is_due)())
    {
        reporter.console.eprint_line(
            "api: this trial is long, so it leaves optional requests to the next test",
        );
        store(stored, &document, &first_part.state, reporter.console);
        let mut state = first_part.state.clone();
        state["skips_guesses"] = true.into();
        reporter.has_postponed = true;
        derivation = reporter.run(subject, &document, &state);
    }
    let has_booted = reporter.has_booted;
    console.show_progress("");
    if derivation.is_err() && has_booted && job.is_some_and(Job::is_cancelled) {
        console.eprint_line("api: this boot was abandoned; the trial needs more time to advance");
        let mut derivation = Derivation::default();
        derivation.was_stopped = true;
        return Ok(Derived { document: None, derivation });
    }
    let derivation = derivation?;
    if let Some(stored) = stored {
        if !has_booted {
            let path = escape_newlines(&stored.path().display().to_string());
            console
                .eprint_line(&format!("api: reusing the trial in {path}; remove it to try again"));
        } else if !derivation.state.is_null() {
            store(&stored, &document, &derivation.state, console);
        }
    }
    if derivation.was_stopped {
        return Ok(Derived { document: None, derivation });
    }
    // A test decides itself how much of the report it shows.
    if limit.is_none() {
        print_trial(&derivation.report, console);
    }
    let derived = format_config("derived.config", derivation.config.clone());
    let text = format!("{}{DERIVED_HEADER}{derived}", document.text());
    let mut complete = Document::parse(document.name(), &text)?;
    sets.iter().try_for_each(|set| complete.set(set))?;
    let operations = Config::of_document(&complete)?.operations;
    let has_operations = operations.values().any(|own| own.derived && !own.skip);
    Ok(Derived { document: has_operations.then_some(complete), derivation })
}

/// Returns true if a scenario declares only a login, and leaves its other operations to `--api`.
pub(crate) fn has_only_login(document: &Document) -> bool {
    let config = Config::of_document(document).unwrap_or_default();
    config.api.is_empty()
        && config.session.is_some()
        && config.operations.keys().all(|name| config.is_session_step(name))
}

/// Returns a scenario that has the same programs and needs no trial. It lacks `config.api`, and
/// all settings that can refer to the derived operations.
pub(crate) fn remove_operations(mut document: Document) -> Result<Document, ScenarioError> {
    if Config::of_document(&document).unwrap_or_default().api.is_empty()
        && !has_only_login(&document)
    {
        return Ok(document);
    }
    let keys = "api compare operations operations_from protos session success workload rollout";
    for key in keys.split(' ') {
        document.set(&format!("config.{key}=''"))?;
        if let Some((_, rest)) = document.split_config_key(key) {
            document = rest;
        }
    }
    for setting in
        ["cluster.clients=0", "workload={}", "checks={}", "measures={}", "faults=[]", "chaos={}"]
    {
        document.set(setting)?;
    }
    let mut checks = Config::of_document(&document)?.final_checks;
    checks.iter_mut().for_each(|check| check.history = false);
    document.set(&format!("config.final_checks={}", format_value(&json!(checks))))?;
    Ok(document)
}

/// Returns the text of a scenario in which the derived operations replace `config.api`.
pub(crate) fn format_for_editing(document: &Document) -> Result<String, ScenarioError> {
    let text = document.text();
    let own = text.strip_suffix(derived_part(text)).filter(|own| *own != text);
    let Some(Ok(table)) = own.map(str::parse::<toml::Table>) else { return Ok(text.to_string()) };
    let (mut root, mut config) = (json!(table), document.config::<Value>()?);
    (root["config"], config["api"]) = Default::default();
    // The scenario's own `protos` hides the derived one, which adds the files of `api`.
    let derived = json!(derived_part(text).parse::<toml::Table>().unwrap_or_default());
    if let Some(protos) = derived.pointer("/derived/config/protos") {
        config["protos"] = protos.clone();
    }
    if !document.has_key(&["cluster", "clients"]) {
        root["cluster"]["clients"].take();
    }
    Ok(format!("{}\n[config]\n{}", format_table(&root), format_config("config", config)))
}

fn is_description(path: &Path) -> bool {
    let markers: &[&str] = match path.extension().and_then(|it| it.to_str()) {
        Some("yaml" | "yml") => &["\nopenapi:", "\nswagger:"],
        Some("json") => {
            &["\"openapi\":\"3", "\"openapi\": \"3", "\"swagger\":\"2", "\"swagger\": \"2"]
        }
        Some("proto") => &["\nservice "],
        extension => return extension == Some("har") && path.is_file(),
    };
    path.metadata().is_ok_and(|it| it.is_file() && it.len() <= SEARCH_MAX.1)
        && fs::read_to_string(path).is_ok_and(|text| {
            markers.iter().any(|it| text.starts_with(&it[1..]) || text.contains(it))
        })
}

/// Returns the description that is closest to the top of a directory.
fn find_description(top: &Path) -> Option<PathBuf> {
    let mut pending = VecDeque::from([top.to_path_buf()]);
    for _ in 0..SEARCH_MAX.0 {
        let path = pending.pop_front()?;
        if is_description(&path) {
            return Some(path);
        }
        let entries = fs::read_dir(Path::new(".").join(&path))
            .into_iter()
            .flatten()
            .flatten()
            .take(SEARCH_MAX.0);
        let mut names =
            Vec::from_iter(entries.filter_map(|entry| entry.file_name().into_string().ok()));
        names.retain(|it| {
            !it.starts_with('.')
                && !["node_modules", "vendor", "target", "squall-out"].contains(&&**it)
        });
        names.sort();
        pending.extend(names.iter().map(|name| path.join(name)));
    }
    None
}

/// Mentions a description beside a scenario file whose services have ports, but no operations.
pub(crate) fn mention_description(document: &Document, console: &mut Console<'_>) {
    let (config, file) =
        (Config::of_document(document).unwrap_or_default(), Path::new(document.name()));
    let has_ports = config
        .programs
        .values()
        .any(|it| !it.ports.is_empty() || it.ready.as_ref().is_some_and(|it| it.port.is_some()));
    if has_ports
        && config.operations.is_empty()
        && file.is_file()
        && let Some(found) = file.parent().and_then(find_description)
    {
        let path = escape_newlines(&shell_quote_path(&found.to_string_lossy()));
        console.eprint_line(&format!("squall: note: for real traffic, add --api {path}"));
    }
}
