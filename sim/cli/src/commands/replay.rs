//! `squall replay`: opens a run in the interactive terminal viewer.

use crate::catalogue::Catalogue;
use crate::host::console::Console;
use crate::host::exit::{CliError, Exit};
use crate::ops::inputs;
use crate::ops::recording::{LoadedRun, find_sibling_repro, load_run, resolve_event_id};
use crate::ops::repro_file::planner_from_origin;
use crate::ops::what_if::ReplayRunner;
use crate::options::{LogArgs, SourceArgs, heading};
use crate::output::formatting::shell_quote_path;
use crate::output::verdict::format_changed_seed;
use squall_engine::ids::EventId;
use squall_engine::plan::Plan;
use squall_explore::prefix_cache::PrefixCache;
use squall_replay::{ColorDepth, MIN_SCREEN_SIZE, Runner, Session, Theme, View, ViewerOptions};

/// Arguments of `squall replay`.
#[derive(Clone, Debug, clap::Args)]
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
    if !options.headless && !console.out_is_terminal {
        let message = "replay needs a terminal; --headless prints one screen as text";
        return Err(CliError::Usage(message.to_string()));
    }
    let LoadedRun { mut recording, args, code, is_shrunk } =
        load_run(catalogue, &options.source, console)?;
    recording.shorten_names();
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
    let planner = code.as_ref().and_then(|(subject, origin)| planner_from_origin(*subject, origin));
    let handler_timeout = options.source.limit.parse_handler_timeout()?;
    let _scope = PrefixCache::default().enter();
    let mut replay_runner = code.map(|(subject, origin)| ReplayRunner {
        subject,
        origin,
        planner: planner.as_ref(),
        program: console.program.clone(),
        flags: options.source.limit.format_flags(),
        handler_timeout,
        clock: console.clock,
    });
    let runner = replay_runner.as_mut().map(|replay_runner| replay_runner as &mut dyn Runner);
    let source = match runner {
        Some(_) => None,
        None => {
            rerun_args_for_trace(catalogue, &options.source.source, &recording.header.plan, console)
        }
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
        let frame = session.render(size, theme);
        console.print(&squall_replay::frame_to_text(&frame))?;
        return Ok(Exit::Fine);
    }
    let depth =
        if console.paint.colors_enabled() { detect_color_depth(console) } else { ColorDepth::None };
    let theme = Theme { depth, ascii: options.ascii };
    console.flush()?;
    squall_replay::run_viewer(&mut session, ViewerOptions { look: theme, mouse: options.mouse })
        .map_err(|error| CliError::Usage(format!("cannot use the terminal: {error}")))?;
    Ok(Exit::Fine)
}

fn open_at(view: &mut View, event: EventId) {
    if event != view.cursor {
        // The greeting describes the event at which the replay opens by default.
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
