//! The terminal front end, which reads key, mouse and resize events and draws frames.
//!
//! Invariant: the terminal is restored on every exit path, including errors, panics and signals.

use crate::export::{Format, export};
use crate::keys::{Key, Reply};
use crate::picture::{Look, as_svg, as_text, is_small, picture};
use crate::session::Session;
use crate::view::Export;
use crossterm::event::{
    DisableMouseCapture, EnableMouseCapture, Event, KeyCode, KeyEventKind, KeyModifiers,
    MouseButton, MouseEventKind, poll, read,
};
use crossterm::terminal::{
    EnterAlternateScreen, LeaveAlternateScreen, disable_raw_mode, enable_raw_mode,
};
use crossterm::{cursor, execute};
use ratatui::Terminal;
use ratatui::backend::CrosstermBackend;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGTSTP};
use signal_hook::iterator::{Handle, Signals};
use signal_hook::low_level::emulate_default_handler;
use squall_explore::watch::cleanup;
use std::fs::File;
use std::io::{self, Stdout, Write, stdout};
use std::panic::{set_hook, take_hook};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Options for the terminal viewer.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The colour and glyph settings.
    pub look: Look,
    /// Whether to capture mouse input.
    pub mouse: bool,
}

/// Input poll timeout. Each timeout advances playback and the viewer's timers by one tick.
const TICK: Duration = Duration::from_millis(50);
/// Number of ticks for which the initial status message stays visible.
const GREETING: u32 = 60;

/// Number of idle ticks after which a typed digit is treated as a panel number.
const SETTLED: u32 = 5;

/// Whether the viewer currently controls the terminal. The flag is global because a process has
/// only one terminal.
static OURS: AtomicBool = AtomicBool::new(false);

/// Returns the width of the terminal in columns, or `None` if there is no terminal.
#[must_use]
pub fn columns() -> Option<u16> {
    crossterm::terminal::size().ok().map(|(columns, _)| columns).filter(|columns| *columns > 0)
}

/// Runs the interactive viewer until the user quits.
///
/// # Errors
/// Returns an error if terminal I/O fails.
pub fn show(session: &mut Session<'_>, options: Options) -> io::Result<()> {
    let (ended, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
    let heeding = heed(&ended, &done)?;
    let usual: Arc<dyn Fn(&std::panic::PanicHookInfo<'_>) + Send + Sync> = Arc::from(take_hook());
    let after = Arc::clone(&usual);
    let runs = Arc::new(AtomicBool::new(false));
    let running = Arc::clone(&runs);
    set_hook(Box::new(move |panic| {
        // A panic inside a simulation is part of that run's outcome, so the viewer keeps the
        // terminal.
        if !running.load(Ordering::Relaxed) {
            leave();
        }
        after(panic);
    }));
    let mut desk = Desk { session, options, page: 20, ticks: 0, quiet: 0, runs };
    let worked = enter(options).and_then(|left| {
        let worked = desk.work(&ended);
        drop(left);
        worked
    });
    done.store(true, Ordering::Relaxed);
    heeding.close();
    set_hook(Box::new(move |panic| usual(panic)));
    worked
}

/// Time that the viewer has to exit cleanly after a signal.
const GRACE: Duration = Duration::from_millis(500);

/// Spawns a thread that stops the viewer on SIGTERM, SIGHUP or SIGINT. A read from a closed
/// terminal can block forever, so the thread terminates the process if the viewer does not exit in
/// time.
#[expect(clippy::disallowed_methods, reason = "the signal thread is not part of a run")]
fn heed(ended: &Arc<AtomicBool>, done: &Arc<AtomicBool>) -> io::Result<Handle> {
    let mut signals = Signals::new([SIGTERM, SIGHUP, SIGINT])?;
    let handle = signals.handle();
    let (ended, done) = (Arc::clone(ended), Arc::clone(done));
    std::thread::spawn(move || {
        for signal in signals.forever() {
            ended.store(true, Ordering::Relaxed);
            std::thread::sleep(GRACE);
            if !done.load(Ordering::Relaxed) {
                restore();
                cleanup::run();
                // If the signal's default action does not terminate the process, exit explicitly.
                let _ = emulate_default_handler(signal);
                std::process::exit(1);
            }
        }
    });
    Ok(handle)
}

/// A guard that restores the terminal when dropped.
struct Left;

impl Drop for Left {
    fn drop(&mut self) {
        leave();
        cleanup::set_signals_handled(false);
    }
}

fn enter(options: Options) -> io::Result<Left> {
    enable_raw_mode()?;
    OURS.store(true, Ordering::Relaxed);
    cleanup::set_signals_handled(true);
    let left = Left;
    execute!(stdout(), EnterAlternateScreen, cursor::Hide)?;
    if options.mouse {
        execute!(stdout(), EnableMouseCapture)?;
    }
    Ok(left)
}

/// Restores the terminal if the viewer controls it.
///
/// Any thread may call this function. It writes to `/dev/tty`, because the viewer's thread may hold
/// the stdout lock. Errors are ignored, since there is nowhere to report them.
pub fn restore() {
    if OURS.load(Ordering::Relaxed) {
        match File::options().write(true).open("/dev/tty") {
            Ok(terminal) => leave_by(terminal),
            Err(_) => leave_by(io::sink()),
        }
    }
}

fn leave() {
    leave_by(stdout());
}

fn leave_by(mut terminal: impl Write) {
    OURS.store(false, Ordering::Relaxed);
    let _ = execute!(terminal, DisableMouseCapture, LeaveAlternateScreen, cursor::Show);
    let _ = disable_raw_mode();
}

struct Desk<'a, 'b> {
    session: &'a mut Session<'b>,
    options: Options,
    page: u16,
    /// Number of ticks since the viewer was opened.
    ticks: u32,
    quiet: u32,
    /// Whether protocol code is currently executing.
    runs: Arc<AtomicBool>,
}

type Screen = Terminal<CrosstermBackend<Stdout>>;

impl Desk<'_, '_> {
    fn work(&mut self, ended: &AtomicBool) -> io::Result<()> {
        let mut screen = Terminal::new(CrosstermBackend::new(stdout()))?;
        let mut stale = true;
        while !ended.load(Ordering::Relaxed) {
            if stale {
                self.draw(&mut screen)?;
            }
            stale = match poll(TICK)? {
                true => match self.take(read()?, &mut screen)? {
                    Some(shows) => shows,
                    None => return Ok(()),
                },
                false => self.tick(),
            };
        }
        Ok(())
    }

    fn draw(&mut self, screen: &mut Screen) -> io::Result<()> {
        screen.draw(|frame| {
            let size = (frame.area().width, frame.area().height);
            self.page = size.1.saturating_sub(14).max(4);
            self.session.parts().1.small = is_small(size);
            let (recording, view) = (self.session.recording(), self.session.view());
            let drawn = picture(recording, view, size, self.options.look);
            frame.buffer_mut().content.clone_from(&drawn.content);
        })?;
        Ok(())
    }

    /// Advances playback and timers by one tick. Returns true if the screen needs a redraw.
    fn tick(&mut self) -> bool {
        self.ticks = self.ticks.saturating_add(1);
        self.quiet = self.quiet.saturating_add(1);
        let settled = self.quiet == SETTLED && self.session.settle();
        let (_, view) = self.session.parts();
        let greeted = self.ticks == GREETING && view.remark.take().is_some();
        let playing = view.playing;
        if playing > 0 {
            view.count = playing;
            self.session.press(Key::Char('j'), self.page);
        }
        settled || greeted || playing > 0
    }

    /// Handles a terminal event. Returns whether the screen needs a redraw, or `None` if the user
    /// quit.
    fn take(&mut self, event: Event, screen: &mut Screen) -> io::Result<Option<bool>> {
        let key = match event {
            Event::Key(key) if key.kind != KeyEventKind::Release => key_of(key.code, key.modifiers),
            Event::Mouse(mouse) => {
                return Ok(Some(self.mouse(mouse.kind, mouse.column, mouse.row)));
            }
            Event::Resize(..) => return Ok(Some(true)),
            _ => None,
        };
        let Some(key) = key else { return Ok(Some(false)) };
        self.quiet = 0;
        let reply = self.session.press(key, self.page);
        if matches!(reply, Reply::Run(_) | Reply::Story | Reply::Keep) {
            self.session.parts().1.remark = Some("running …".to_string());
            self.draw(screen)?;
            self.session.parts().1.remark = None;
        }
        self.runs.store(true, Ordering::Relaxed);
        let reply = self.session.perform(reply);
        self.runs.store(false, Ordering::Relaxed);
        match reply {
            Reply::Quit => return Ok(None),
            Reply::Redraw => screen.clear()?,
            Reply::Clip(text) => copy(&text)?,
            Reply::Export(form) => self.save(form, screen.size()?.into()),
            Reply::Suspend => {
                leave();
                emulate_default_handler(SIGTSTP)?;
                // The guard held by `run_viewer` restores the terminal on exit, so leak this second
                // guard.
                std::mem::forget(enter(self.options)?);
                screen.clear()?;
            }
            Reply::Show | Reply::Copy | Reply::Run(_) => {}
            Reply::Other | Reply::Keep | Reply::Story => {}
        }
        Ok(Some(true))
    }

    /// Exports the screen or the causal past to a new file. Never overwrites an existing file.
    fn save(&mut self, form: Export, size: (u16, u16)) {
        let (recording, view) = (self.session.recording(), self.session.view());
        let drawn = || picture(recording, view, size, self.options.look);
        let at = view.cursor;
        let (end, bytes) = match form {
            Export::Text => ("txt", as_text(&drawn()).into_bytes()),
            Export::Svg => ("svg", as_svg(&drawn()).into_bytes()),
            Export::Mermaid => {
                let mut bytes = Vec::new();
                export(recording, Format::Mermaid, at, &mut bytes).expect("writing to memory cannot fail");
                ("mmd", bytes)
            }
        };
        let path = format!("squall-{}.{end}", at.0);
        let made = File::create_new(&path).and_then(|mut file| file.write_all(&bytes));
        self.session.parts().1.remark = Some(match made {
            Ok(()) => format!("saved to {path}"),
            Err(error) => format!("cannot write {path}: {error}"),
        });
    }

    fn mouse(&mut self, kind: MouseEventKind, column: u16, row: u16) -> bool {
        let key = match kind {
            MouseEventKind::ScrollDown => Key::Char('j'),
            MouseEventKind::ScrollUp => Key::Char('k'),
            MouseEventKind::Down(MouseButton::Left) => {
                let size = crossterm::terminal::size().unwrap_or((80, 24));
                let (recording, view) = self.session.parts();
                return crate::picture::click(recording, view, size, (column, row));
            }
            _ => return false,
        };
        self.session.press(key, self.page);
        true
    }
}

/// Copies `text` to the clipboard with the OSC 52 escape sequence.
fn copy(text: &str) -> io::Result<()> {
    let mut out = stdout();
    write!(out, "\x1b]52;c;{}\x07", base64(text.as_bytes()))?;
    out.flush()
}

fn base64(bytes: &[u8]) -> String {
    const LETTERS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let group = |chunk: &[u8]| {
        let at = |index: usize| u32::from(chunk.get(index).copied().unwrap_or(0));
        let bits = at(0) << 16 | at(1) << 8 | at(2);
        let letter = |index: usize| match index <= chunk.len() {
            true => char::from(LETTERS[(bits >> (18 - 6 * index) & 63) as usize]),
            false => '=',
        };
        (0..4).map(letter).collect::<String>()
    };
    bytes.chunks(3).map(group).collect()
}

fn key_of(code: KeyCode, modifiers: KeyModifiers) -> Option<Key> {
    Some(match code {
        KeyCode::Char(letter) if modifiers.contains(KeyModifiers::CONTROL) => Key::Ctrl(letter),
        KeyCode::Char(letter) => Key::Char(letter),
        KeyCode::Up => Key::Up,
        KeyCode::Down => Key::Down,
        KeyCode::Left => Key::Left,
        KeyCode::Right => Key::Right,
        KeyCode::PageUp => Key::PageUp,
        KeyCode::PageDown => Key::PageDown,
        KeyCode::Home => Key::Home,
        KeyCode::End => Key::End,
        KeyCode::Tab => Key::Tab,
        KeyCode::BackTab => Key::BackTab,
        KeyCode::Enter => Key::Enter,
        KeyCode::Esc => Key::Escape,
        KeyCode::Backspace => Key::Backspace,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::base64;

    #[test]
    fn base64_fills_up_the_last_group() {
        let texts = ["", "f", "fo", "foo", "foob"];
        let told = texts.map(|text| base64(text.as_bytes()));
        assert_eq!(told, ["", "Zg==", "Zm8=", "Zm9v", "Zm9vYg=="]);
    }
}
