//! `squall replay`: opens a run in the interactive terminal viewer.

use crate::args::{ReplayArgs, SourceArgs};
use crate::catalogue::Catalogue;
use crate::console::Console;
use crate::exit::{Exit, Stop};
use crate::repro_file::planner;
use crate::what_if::Workbench;
use crate::words::{quoted, quoted_path};
use crate::{console, export, inputs, repro_file};
use squall_engine::plan::Plan;
use squall_engine::subject::Subject;
use squall_explore::Executor;
use squall_explore::files::{self, cannot_read};
use squall_explore::repro::{Origin, Repro};
use squall_explore::watch::{PATIENCE, Watchdog};
use squall_replay::{Depth, Look, Options, Recording, Runner, SMALLEST, Session, Taker, View};
use std::fs::File;
use std::path::Path;
use std::time::Duration;

/// A recorded run, with the command-line arguments that select it.
pub(crate) struct Opened<'a> {
    pub(crate) recording: Recording,
    /// The arguments that follow the subcommand, such as `raft/partition --seed 3`.
    pub(crate) words: String,
    /// The protocol and the origin of the plan. `None` for a trace file, which cannot be rerun.
    pub(crate) code: Option<(&'a dyn Subject, Origin)>,
}

/// Opens a run in the viewer, or prints a single frame with `--headless`.
pub(crate) fn replay(
    catalogue: &Catalogue,
    options: &ReplayArgs,
    console: &mut Console<'_>,
) -> Result<Exit, Stop> {
    let size = size(&options.size)?;
    let keys = squall_replay::keys(&options.keys)
        .map_err(|wrong| Stop::Words(format!("--keys {}: {wrong}", options.keys)))?;
    if !options.headless && !console.out_is_terminal {
        let message = "replay needs a terminal; --headless prints one screen as text";
        return Err(Stop::Words(message.to_string()));
    }
    let Opened { recording, words, code } = open(catalogue, &options.source, console)?;
    let mut view = View::open(&recording, &format!("{} replay {words}", console.program));
    if let Some(at) = options.at {
        view.cursor = export::event(&recording, at)?;
    }
    if options.headless {
        view.remark = None;
        view.small = squall_replay::is_small(size);
    }
    let planner = code.as_ref().and_then(|(subject, origin)| planner(*subject, origin));
    let mut bench = code.map(|(subject, origin)| Workbench {
        subject,
        origin,
        planner: planner.as_ref(),
        program: console.program.clone(),
        flags: options.source.isolation.flag(),
        clock: console.clock,
    });
    let runner = bench.as_mut().map(|bench| bench as &mut dyn Runner);
    let source = match runner {
        Some(_) => None,
        None => source_of_trace(catalogue, &options.source.source, &recording.header.plan),
    };
    let mut session = Session::new(recording, view, runner);
    if let Some(source) = source {
        session.suggest_command(format!("{} replay {source}", console.program));
    }
    for key in keys {
        let reply = session.press(key, size.1.saturating_sub(14).max(4));
        session.perform(reply);
    }
    session.settle();
    if options.headless {
        let look = Look { depth: Depth::None, ascii: options.ascii };
        let drawn = squall_replay::picture(session.recording(), session.view(), size, look);
        console.say(&squall_replay::as_text(&drawn))?;
        return Ok(Exit::Fine);
    }
    let depth = if console.paint.is_on() { depth(console) } else { Depth::None };
    let look = Look { depth, ascii: options.ascii };
    console.flush()?;
    let mouse = options.mouse;
    squall_replay::show(&mut session, Options { look, mouse })
        .map_err(|error| Stop::Words(format!("cannot use the terminal: {error}")))?;
    Ok(Exit::Fine)
}

/// Loads a run from a trace file, a repro file, or a scenario and a seed.
pub(crate) fn open<'a>(
    catalogue: &'a Catalogue,
    source: &SourceArgs,
    console: &mut Console<'_>,
) -> Result<Opened<'a>, Stop> {
    let called = source.source.as_str();
    let words = format!("{}{}", quoted_path(called), source.isolation.flag());
    let alone = called.ends_with(".trace") || called.ends_with(repro_file::END);
    if alone && (source.seed.is_some() || !source.sets.is_empty()) {
        let message = format!("{called} already determines the run: omit --seed and --set");
        return Err(Stop::Words(message));
    }
    if called.ends_with(".trace") {
        return Ok(Opened { recording: trace(called)?, words, code: None });
    }
    if called.ends_with(repro_file::END) {
        let (subject, repro) = repro_file::read(catalogue, called)?;
        let mut recording = record(subject, repro.plan.clone(), console.clock)?;
        if let Some(plan) = repro_file::instead(subject, &repro, &recording.outcome) {
            let original = record(subject, plan, console.clock)?;
            if original.violation().is_some() {
                repro_file::tell_instead(called, &repro.origin, console);
                recording = original;
            }
        }
        return Ok(Opened { recording, words, code: Some((subject, repro.origin)) });
    }
    let Some(seed) = &source.seed else {
        // Report an unknown scenario name before complaining about the missing seed.
        inputs::documents(catalogue, called)?;
        let message = format!("{called} is a scenario: add --seed N to choose a run");
        return Err(Stop::Words(message));
    };
    let seed = inputs::seed(seed)?;
    let chosen = inputs::chosen(catalogue, &[called.to_string()], &source.sets)?;
    let [chosen] = chosen.as_slice() else {
        let message = format!("{called} matches several scenarios; name one");
        return Err(Stop::Words(message));
    };
    let (subject, plan) = (chosen.planner.subject(), chosen.planner.plan(seed)?);
    let recording = record(subject, plan, console.clock)?;
    let sets: String = source.sets.iter().map(|set| format!(" --set {}", quoted(set))).collect();
    let origin = repro_file::origin(chosen, seed, &source.sets);
    let words = format!("{words} --seed {seed}{sets}");
    Ok(Opened { recording, words, code: Some((subject, origin)) })
}

/// Returns the path and origin of the repro file next to a trace, if it exists and has the same
/// plan.
pub(crate) fn repro_beside(trace: &str, plan: &Plan) -> Option<(String, Origin)> {
    let path = format!("{}{}", trace.strip_suffix(".trace")?, repro_file::END);
    let repro = Repro::parse(&files::read(Path::new(&path)).ok()?).ok()?;
    (repro.plan == *plan).then_some((path, repro.origin))
}

/// Returns arguments that reproduce a trace's run from the protocol's code, if there are any. The
/// scenario and seed alone give a different run if the trace was shrunk or recorded with `--set`.
fn source_of_trace(catalogue: &Catalogue, trace: &str, plan: &Plan) -> Option<String> {
    catalogue.subject(&plan.scenario.protocol)?;
    if let Some((path, _)) = repro_beside(trace, plan) {
        return Some(quoted_path(&path));
    }
    let gives_plan = |name: &String| {
        let chosen = inputs::chosen(catalogue, std::slice::from_ref(name), &[]).unwrap_or_default();
        chosen.first().is_some_and(|one| one.planner.plan(plan.seed).as_ref().ok() == Some(plan))
    };
    let name = [plan.name.clone(), format!("{}.toml", plan.name)].into_iter().find(gives_plan)?;
    Some(format!("{} --seed {}", quoted_path(&name), plan.seed))
}

fn trace(path: &str) -> Result<Recording, Stop> {
    let unreadable =
        |error| Stop::Words(cannot_read(Path::new(path), &error) + &inputs::how_to_make(path));
    let file = File::open(path).map_err(unreadable)?;
    squall_replay::read(file).map_err(|error| Stop::Words(format!("{path}: {error}")))
}

/// Runs a plan and returns its recording.
pub(crate) fn record(
    subject: &dyn Subject,
    plan: Plan,
    clock: &dyn Fn() -> Duration,
) -> Result<Recording, Stop> {
    let mut taker = Taker::new(&plan, &subject.facts().kinds);
    let ran = Executor::new(subject, clock, watchdog()).run(plan, Some(&mut taker))?;
    taker.finish(ran.report).map_err(Stop::Words)
}

/// Creates a watchdog with the default handler timeout.
pub(crate) fn watchdog() -> Watchdog {
    console::watchdog(PATIENCE)
}

/// Parses a screen size such as `120x36`.
fn size(text: &str) -> Result<(u16, u16), Stop> {
    let parts = text.split_once('x').and_then(|(width, height)| {
        Some((width.parse::<u16>().ok()?, height.parse::<u16>().ok()?))
    });
    let fits =
        |(width, height): &(u16, u16)| (1..=1000).contains(width) && (1..=1000).contains(height);
    parts.filter(fits).ok_or_else(|| {
        let (width, height) = SMALLEST;
        Stop::Words(format!(
            "--size {text}: expected COLUMNSxROWS from {width}x{height} to 1000x1000, such as 120x36"
        ))
    })
}

/// Detects the terminal's colour depth from `COLORTERM` and `TERM`.
fn depth(console: &Console<'_>) -> Depth {
    let says = |name: &str, words: &[&str]| {
        let value = (console.environment)(name).unwrap_or_default();
        words.iter().any(|word| value.contains(word))
    };
    if says("COLORTERM", &["truecolor", "24bit"]) {
        Depth::True
    } else if says("TERM", &["256", "kitty", "alacritty", "direct"]) {
        Depth::Palette
    } else {
        Depth::Sixteen
    }
}
