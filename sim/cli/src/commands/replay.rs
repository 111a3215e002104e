//! `squall replay`: opens a run, or the failures of a sweep, in the terminal.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs;
use crate::ops::recording::{
    LoadedRun, find_sibling_repro, is_sweep_argument, load_run, prepare_for_people,
    resolve_event_id,
};
use crate::ops::replay_backend::ReplayBackend;
use crate::options::{LogArgs, SourceArgs, describe_source, heading};
use crate::output::formatting::shell_quote_path;
use crate::output::verdict::format_changed_seed;
use squall_engine::ids::EventId;
use squall_engine::plan::Plan;
use squall_replay::{
    App, Browser, ColorDepth, Key, MIN_SCREEN_SIZE, Session, SweepListing, Theme, View,
    ViewerOptions, Worker,
};
use std::path::Path;
use std::time::Duration;

/// Arguments of `squall replay`.
#[derive(Clone, Debug, clap::Args)]
#[command(mut_arg("source", describe_source))]
pub(crate) struct ReplayArgs {
    #[command(flatten)]
    pub(crate) source: SourceArgs,
    #[command(flatten)]
    pub(crate) log: LogArgs,
    /// Start at this event instead of at the violation.
    #[arg(long, value_name = "N", help_heading = heading::DISPLAY)]
    at: Option<u64>,
    /// Send these keystrokes at startup, such as `]]<Enter>` or `<C-d>`.
    #[arg(long, value_name = "KEYS", default_value = "", hide_default_value = true)]
    #[arg(help_heading = heading::DISPLAY)]
    keys: String,
    /// Print one screen as text and exit.
    #[arg(long, help_heading = heading::DISPLAY)]
    headless: bool,
    /// The size of the screen that --headless prints.
    #[arg(long, value_name = "COLUMNSxROWS", default_value = "120x36", requires = "headless")]
    #[arg(help_heading = heading::DISPLAY)]
    size: String,
    /// Draw with ASCII characters only.
    #[arg(long, help_heading = heading::DISPLAY)]
    ascii: bool,
    /// Enable mouse support: scrolling, and clicking on rows, the timeline and panel names.
    #[arg(long, help_heading = heading::DISPLAY)]
    mouse: bool,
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
    let is_sweep = is_sweep_argument(catalogue, &options.source);
    let has_screen = options.headless || console.out_is_terminal;
    let is_listing = is_sweep && !has_screen && keys.is_empty();
    if !has_screen && !is_listing {
        let message = "replay needs a terminal; --headless prints one screen as text";
        return Err(CliError::Usage(message.to_string()));
    }
    let backend = ReplayBackend {
        catalogue,
        source: &options.source,
        program: console.program.clone(),
        handler_timeout: options.source.limit.parse_handler_timeout()?,
        clock: console.clock,
    };
    Worker::scope(&backend, |worker| {
        if !is_sweep {
            let mut session = open_run(catalogue, options, size, worker, console)?;
            return show(&mut session, &keys, size, options, console);
        }
        let mut browser = Browser::new(read_sweep(options)?, &backend, worker);
        if is_listing {
            return browser.lines().iter().try_for_each(|line| console.print_line(line));
        }
        show(&mut browser, &keys, size, options, console)
    })?;
    Ok(Exit::Fine)
}

fn read_sweep(options: &ReplayArgs) -> Result<SweepListing, CliError> {
    let SourceArgs { source: dir, seed, sets, .. } = &options.source;
    let sweep = SweepListing::read(Path::new(dir)).map_err(CliError::Usage)?;
    if seed.is_some() || !sets.is_empty() || options.at.is_some() {
        let message = format!("{dir} is the directory of a sweep: omit --seed, --set and --at");
        return Err(CliError::Usage(message));
    }
    Ok(sweep)
}

fn open_run(
    catalogue: &Catalogue,
    options: &ReplayArgs,
    size: (u16, u16),
    worker: Worker,
    console: &mut Console<'_>,
) -> Result<Session<'static>, CliError> {
    let LoadedRun { mut recording, args, code, is_shrunk } =
        load_run(catalogue, &options.source, console)?;
    prepare_for_people(&mut recording, &options.source.source);
    let mut view = View::new(&recording, &format!("{} replay {args}", console.program));
    if let Some(at) = options.at {
        open_at(&mut view, resolve_event_id(&recording, at)?);
    }
    if options.headless {
        (view.remark, view.small) = (None, squall_replay::is_small_screen(size));
    }
    if let Some((_, origin)) = &code
        && let Some(seeds) = format_changed_seed(&recording.header.plan, origin, is_shrunk)
    {
        let greeting = view.remark.take().map(|text| format!(" · {text}")).unwrap_or_default();
        view.remark = Some(format!("{seeds}{greeting}"));
    }
    let source = match code {
        Some(_) => None,
        None => {
            rerun_args_for_trace(catalogue, &options.source.source, &recording.header.plan, console)
        }
    };
    let mut session = Session::new(recording, view, None);
    if let Some(source) = source {
        session.suggest_command(format!("{} replay {source}", console.program));
    }
    Ok(session.in_background(worker, code.map(|(_, origin)| origin)))
}

/// Sends `keys`, waiting for background work before each one, and then shows the screen.
fn show(
    app: &mut dyn App<'_>,
    keys: &[Key],
    size: (u16, u16),
    options: &ReplayArgs,
    console: &mut Console<'_>,
) -> Result<(), CliError> {
    for key in keys {
        app.poll(Duration::MAX);
        app.press(*key, size.1.saturating_sub(14).max(4));
    }
    if let Some(session) = app.session() {
        session.select_pending_panel();
    }
    if options.headless {
        app.poll(Duration::MAX);
        let frame = app.draw(size, Theme { depth: ColorDepth::None, ascii: options.ascii });
        return console.print(&squall_replay::frame_to_text(&frame));
    }
    let depth =
        if console.paint.colors_enabled() { detect_color_depth(console) } else { ColorDepth::None };
    let theme = Theme { depth, ascii: options.ascii };
    console.flush()?;
    squall_replay::run_app(app, ViewerOptions { look: theme, mouse: options.mouse })
        .map_err(|error| CliError::Usage(format!("cannot use the terminal: {error}")))
}

fn open_at(view: &mut View, event: EventId) {
    if event != view.cursor {
        // Clear the opening remark, which describes the default event and not this one.
        (view.cursor, view.remark) = (event, None);
    }
}

/// Returns command-line arguments that rerun the run stored in a trace, or `None` if none are
/// found. The scenario and seed are not always enough: the run may have been shrunk or recorded
/// with `--set`.
fn rerun_args_for_trace(
    catalogue: &Catalogue,
    trace: &str,
    plan: &Plan,
    console: &mut Console<'_>,
) -> Option<String> {
    catalogue.subject(&plan.scenario.protocol)?;
    if let Some((path, _)) = find_sibling_repro(trace, plan) {
        return Some(shell_quote_path(&path));
    }
    let reproduces_plan = |name: &String| {
        let selected =
            inputs::select_scenarios(catalogue, std::slice::from_ref(name), &[], console)
                .unwrap_or_default();
        selected
            .first()
            .is_some_and(|scenario| scenario.planner.plan(plan.seed).as_ref().ok() == Some(plan))
    };
    let name =
        [plan.name.clone(), format!("{}.toml", plan.name)].into_iter().find(reproduces_plan)?;
    Some(format!("{} --seed {}", shell_quote_path(&name), plan.seed))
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
            "--size {text}: expected COLUMNSxROWS from {width}x{height} to 1000x1000, \
             such as 120x36"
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
