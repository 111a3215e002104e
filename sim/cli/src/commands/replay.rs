//! `squall replay`: opens a run in the interactive terminal viewer.

use crate::args::{ReplayArgs, SourceArgs};
use crate::catalogue::Catalogue;
use crate::commands::export;
use crate::host::console;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::repro_file::planner_from_origin;
use crate::ops::what_if::ReplayRunner;
use crate::ops::{inputs, repro_file};
use crate::output::formatting::{shell_quote, shell_quote_path};
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_explore::Executor;
use squall_explore::files::{self, format_read_error};
use squall_explore::repro::{Origin, Repro};
use squall_explore::watchdog::{DEFAULT_TIMEOUT, Watchdog};
use squall_replay::{
    ColorDepth, MIN_SCREEN_SIZE, Recording, RecordingBuilder, Runner, Session, Theme, View,
    ViewerOptions,
};
use std::fs::File;
use std::path::Path;
use std::time::Duration;

/// A recorded run, with the command-line arguments that select it.
pub(crate) struct LoadedRun<'a> {
    pub(crate) recording: Recording,
    /// The arguments that follow the subcommand, such as `raft/partition --seed 3`.
    pub(crate) args: String,
    /// The protocol and the origin of the plan. `None` for a trace file, which cannot be rerun.
    pub(crate) code: Option<(&'a dyn Subject, Origin)>,
}

/// Opens a run in the viewer, or prints a single frame with `--headless`.
pub(crate) fn replay(
    catalogue: &Catalogue,
    options: &ReplayArgs,
    console: &mut Console<'_>,
) -> Result<Exit, CliError> {
    let size = parse_screen_size(&options.size)?;
    let keys = squall_replay::parse_keys(&options.keys)
        .map_err(|error| CliError::Usage(format!("--keys {}: {error}", options.keys)))?;
    if !options.headless && !console.out_is_terminal {
        let message = "replay needs a terminal; --headless prints one screen as text";
        return Err(CliError::Usage(message.to_string()));
    }
    let LoadedRun { recording, args, code } = load_run(catalogue, &options.source, console)?;
    let mut view = View::new(&recording, &format!("{} replay {args}", console.program));
    if let Some(at) = options.at {
        view.cursor = export::resolve_event_id(&recording, at)?;
    }
    if options.headless {
        view.remark = None;
        view.small = squall_replay::is_small_screen(size);
    }
    let planner = code.as_ref().and_then(|(subject, origin)| planner_from_origin(*subject, origin));
    let mut bench = code.map(|(subject, origin)| ReplayRunner {
        subject,
        origin,
        planner: planner.as_ref(),
        program: console.program.clone(),
        flags: options.source.isolation.format_flag(),
        clock: console.clock,
    });
    let runner = bench.as_mut().map(|bench| bench as &mut dyn Runner);
    let source = match runner {
        Some(_) => None,
        None => rerun_args_for_trace(catalogue, &options.source.source, &recording.header.plan),
    };
    let mut session = Session::new(recording, view, runner);
    if let Some(source) = source {
        session.suggest_command(format!("{} replay {source}", console.program));
    }
    for key in keys {
        let reply = session.handle_key(key, size.1.saturating_sub(14).max(4));
        session.perform_action(reply);
    }
    session.select_pending_panel();
    if options.headless {
        let theme = Theme { depth: ColorDepth::None, ascii: options.ascii };
        let frame = squall_replay::render_frame(session.recording(), session.view(), size, theme);
        console.print(&squall_replay::frame_to_text(&frame))?;
        return Ok(Exit::Fine);
    }
    let depth =
        if console.paint.colors_enabled() { detect_color_depth(console) } else { ColorDepth::None };
    let theme = Theme { depth, ascii: options.ascii };
    console.flush()?;
    let mouse = options.mouse;
    squall_replay::run_viewer(&mut session, ViewerOptions { look: theme, mouse })
        .map_err(|error| CliError::Usage(format!("cannot use the terminal: {error}")))?;
    Ok(Exit::Fine)
}

/// Loads a run from a trace file, a repro file, or a scenario and a seed.
pub(crate) fn load_run<'a>(
    catalogue: &'a Catalogue,
    source: &SourceArgs,
    console: &mut Console<'_>,
) -> Result<LoadedRun<'a>, CliError> {
    let name = source.source.as_str();
    let args = format!("{}{}", shell_quote_path(name), source.isolation.format_flag());
    let is_fixed_run = name.ends_with(".trace") || name.ends_with(repro_file::EXTENSION);
    if is_fixed_run && (source.seed.is_some() || !source.sets.is_empty()) {
        let message = format!("{name} already determines the run: omit --seed and --set");
        return Err(CliError::Usage(message));
    }
    if name.ends_with(".trace") {
        return Ok(LoadedRun { recording: read_trace(name)?, args, code: None });
    }
    if name.ends_with(repro_file::EXTENSION) {
        let (subject, repro) = repro_file::read(catalogue, name)?;
        let mut recording = record_run(subject, repro.plan.clone(), console.clock)?;
        if let Some(plan) = repro_file::fallback_plan(subject, &repro, &recording.outcome) {
            let original = record_run(subject, plan, console.clock)?;
            if original.violation().is_some() {
                repro_file::warn_stale_repro(name, &repro.origin, console);
                recording = original;
            }
        }
        return Ok(LoadedRun { recording, args, code: Some((subject, repro.origin)) });
    }
    let Some(seed) = &source.seed else {
        // Report an unknown scenario name before complaining about the missing seed.
        inputs::load_documents(catalogue, name)?;
        let message = format!("{name} is a scenario: add --seed N to choose a run");
        return Err(CliError::Usage(message));
    };
    let seed = inputs::parse_seed(seed)?;
    let selected = inputs::select_scenarios(catalogue, &[name.to_string()], &source.sets)?;
    let [selected] = selected.as_slice() else {
        let message = format!("{name} matches several scenarios; name one");
        return Err(CliError::Usage(message));
    };
    let (subject, plan) = (selected.planner.subject(), selected.planner.plan(seed)?);
    let recording = record_run(subject, plan, console.clock)?;
    let sets: String =
        source.sets.iter().map(|set| format!(" --set {}", shell_quote(set))).collect();
    let origin = repro_file::build_origin(selected, seed, &source.sets);
    let args = format!("{args} --seed {seed}{sets}");
    Ok(LoadedRun { recording, args, code: Some((subject, origin)) })
}

/// Returns the path and origin of the repro file next to a trace, if it exists and has the same
/// plan.
pub(crate) fn find_sibling_repro(trace: &str, plan: &Plan) -> Option<(String, Origin)> {
    let path = format!("{}{}", trace.strip_suffix(".trace")?, repro_file::EXTENSION);
    let repro = Repro::parse(&files::read(Path::new(&path)).ok()?).ok()?;
    (repro.plan == *plan).then_some((path, repro.origin))
}

/// Returns arguments that reproduce a trace's run from the protocol's code, if there are any. The
/// scenario and seed alone give a different run if the trace was shrunk or recorded with `--set`.
fn rerun_args_for_trace(catalogue: &Catalogue, trace: &str, plan: &Plan) -> Option<String> {
    catalogue.subject(&plan.scenario.protocol)?;
    if let Some((path, _)) = find_sibling_repro(trace, plan) {
        return Some(shell_quote_path(&path));
    }
    let reproduces_plan = |name: &String| {
        let selected = inputs::select_scenarios(catalogue, std::slice::from_ref(name), &[])
            .unwrap_or_default();
        selected
            .first()
            .is_some_and(|scenario| scenario.planner.plan(plan.seed).as_ref().ok() == Some(plan))
    };
    let name =
        [plan.name.clone(), format!("{}.toml", plan.name)].into_iter().find(reproduces_plan)?;
    Some(format!("{} --seed {}", shell_quote_path(&name), plan.seed))
}

fn read_trace(path: &str) -> Result<Recording, CliError> {
    let open_error = |error| {
        CliError::Usage(
            format_read_error(Path::new(path), &error) + &inputs::missing_file_hint(path),
        )
    };
    let file = File::open(path).map_err(open_error)?;
    squall_replay::read_trace(file).map_err(|error| CliError::Usage(format!("{path}: {error}")))
}

/// Runs a plan and returns its recording.
pub(crate) fn record_run(
    subject: &dyn Subject,
    plan: Plan,
    clock: &dyn Fn() -> Duration,
) -> Result<Recording, CliError> {
    let mut builder = RecordingBuilder::new(&plan, &subject.facts().kinds);
    let run = Executor::new(subject, clock, default_watchdog()).run(plan, Some(&mut builder))?;
    builder.finish(run.report).map_err(CliError::Usage)
}

/// Creates a watchdog with the default handler timeout.
pub(crate) fn default_watchdog() -> Watchdog {
    console::exiting_watchdog(DEFAULT_TIMEOUT)
}

/// Parses a screen size such as `120x36`.
fn parse_screen_size(text: &str) -> Result<(u16, u16), CliError> {
    let parts = text.split_once('x').and_then(|(width, height)| {
        Some((width.parse::<u16>().ok()?, height.parse::<u16>().ok()?))
    });
    let in_range =
        |(width, height): &(u16, u16)| (1..=1000).contains(width) && (1..=1000).contains(height);
    parts.filter(in_range).ok_or_else(|| {
        let (width, height) = MIN_SCREEN_SIZE;
        CliError::Usage(format!(
            "--size {text}: expected COLUMNSxROWS from {width}x{height} to 1000x1000, such as 120x36"
        ))
    })
}

/// Detects the terminal's colour depth from `COLORTERM` and `TERM`.
fn detect_color_depth(console: &Console<'_>) -> ColorDepth {
    let env_contains = |name: &str, needles: &[&str]| {
        let value = (console.environment)(name).unwrap_or_default();
        needles.iter().any(|needle| value.contains(needle))
    };
    if env_contains("COLORTERM", &["truecolor", "24bit"]) {
        ColorDepth::True
    } else if env_contains("TERM", &["256", "kitty", "alacritty", "direct"]) {
        ColorDepth::Palette
    } else {
        ColorDepth::Sixteen
    }
}
