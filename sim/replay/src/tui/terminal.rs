//! The terminal front end, which reads key, mouse and resize events and draws frames.
//!
//! Invariant: the terminal is restored on every exit path, including errors, panics and signals.

use crate::export::{Format, export};
use crate::tui::frame::{Theme, frame_to_svg, frame_to_text, is_small_screen};
use crate::tui::keys::{Key, KeyOutcome};
use crate::tui::session::Session;
use crate::tui::view::ScreenExport;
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
use ratatui::buffer::Buffer;
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGTSTP};
use signal_hook::iterator::{Handle, Signals};
use signal_hook::low_level::emulate_default_handler;
use squall_explore::watchdog::cleanup;
use std::fs::File;
use std::io::{self, Stdout, Write, stdout};
use std::panic::{set_hook, take_hook};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Options for the terminal viewer.
#[derive(Clone, Copy, Debug)]
pub struct ViewerOptions {
    /// The colour and glyph settings.
    pub look: Theme,
    /// Whether to capture mouse input.
    pub mouse: bool,
}

/// A replay, or the sweep browser.
pub trait App<'a> {
    /// Returns the replay that is on the screen, if any.
    fn session(&mut self) -> Option<&mut Session<'a>>;

    /// Handles a key, and returns the action that the caller must perform.
    fn press(&mut self, key: Key, page: u16) -> KeyOutcome;

    /// Collects the results of background tasks, waiting up to `timeout` for each task. Returns
    /// true if the screen may have changed.
    fn poll(&mut self, timeout: Duration) -> bool;

    /// Renders the screen.
    fn draw(&self, size: (u16, u16), theme: Theme) -> Buffer;
}

/// How long a frame waits for background work, so that quick work needs no progress message.
const FRAME_DELAY: Duration = Duration::from_millis(15);
/// Input poll timeout. Each timeout advances playback and the viewer's timers by one tick.
const TICK: Duration = Duration::from_millis(50);
/// Number of ticks for which the initial status message stays visible.
const GREETING_TICKS: u32 = 60;

/// Number of idle ticks after which a typed digit is treated as a panel number.
const DIGIT_TIMEOUT_TICKS: u32 = 5;

/// Whether the viewer currently controls the terminal. The flag is global because a process has
/// only one terminal.
static OWNS_TERMINAL: AtomicBool = AtomicBool::new(false);

/// Returns the width of the terminal in columns, or `None` if there is no terminal.
#[must_use]
pub fn terminal_width() -> Option<u16> {
    crossterm::terminal::size().ok().map(|(columns, _)| columns).filter(|columns| *columns > 0)
}

/// Runs the interactive viewer until the user quits.
///
/// # Errors
/// Returns an error if terminal I/O fails.
pub fn run_viewer(session: &mut Session<'_>, options: ViewerOptions) -> io::Result<()> {
    run_app(session, options)
}

/// Like [`run_viewer`], for any [`App`].
///
/// # Errors
/// Returns an error if terminal I/O fails.
pub fn run_app(app: &mut dyn App<'_>, options: ViewerOptions) -> io::Result<()> {
    let own_thread = std::thread::current().id();
    let (signalled, done) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
    let signal_handle = spawn_signal_handler(&signalled, &done)?;
    let previous_hook: Arc<dyn Fn(&std::panic::PanicHookInfo<'_>) + Send + Sync> =
        Arc::from(take_hook());
    let chained_hook = Arc::clone(&previous_hook);
    let in_simulation = Arc::new(AtomicBool::new(false));
    let hook_in_simulation = Arc::clone(&in_simulation);
    set_hook(Box::new(move |panic| {
        // A panic inside a simulation is part of that run's outcome, so the viewer keeps the
        // terminal.
        if std::thread::current().id() == own_thread && !hook_in_simulation.load(Ordering::Relaxed)
        {
            leave_full_screen();
        }
        chained_hook(panic);
    }));
    let mut viewer = Viewer { app, options, page: 20, ticks: 0, idle_ticks: 0, in_simulation };
    let result = enter_full_screen(options).and_then(|guard| {
        let result = viewer.run_event_loop(&signalled);
        drop(guard);
        result
    });
    done.store(true, Ordering::Relaxed);
    signal_handle.close();
    set_hook(Box::new(move |panic| previous_hook(panic)));
    result
}

/// Time that the viewer has to exit cleanly after a signal.
const SHUTDOWN_GRACE: Duration = Duration::from_millis(500);

/// Spawns a thread that stops the viewer on SIGTERM, SIGHUP or SIGINT. A read from a closed
/// terminal can block forever, so the thread terminates the process if the viewer does not exit in
/// time.
#[expect(clippy::disallowed_methods, reason = "the signal thread is not part of a run")]
fn spawn_signal_handler(signalled: &Arc<AtomicBool>, done: &Arc<AtomicBool>) -> io::Result<Handle> {
    let mut signals = Signals::new([SIGTERM, SIGHUP, SIGINT])?;
    let handle = signals.handle();
    let (signalled, done) = (Arc::clone(signalled), Arc::clone(done));
    std::thread::spawn(move || {
        for signal in signals.forever() {
            signalled.store(true, Ordering::Relaxed);
            std::thread::sleep(SHUTDOWN_GRACE);
            if !done.load(Ordering::Relaxed) {
                restore_terminal();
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
struct TerminalGuard;

impl Drop for TerminalGuard {
    fn drop(&mut self) {
        leave_full_screen();
        cleanup::set_signals_handled(false);
    }
}

fn enter_full_screen(options: ViewerOptions) -> io::Result<TerminalGuard> {
    enable_raw_mode()?;
    OWNS_TERMINAL.store(true, Ordering::Relaxed);
    cleanup::set_signals_handled(true);
    let guard = TerminalGuard;
    execute!(stdout(), EnterAlternateScreen, cursor::Hide)?;
    if options.mouse {
        execute!(stdout(), EnableMouseCapture)?;
    }
    Ok(guard)
}

/// Restores the terminal if the viewer controls it.
///
/// Any thread may call this function. It writes to `/dev/tty`, because the viewer's thread may hold
/// the stdout lock. Errors are ignored, since there is nowhere to report them.
pub fn restore_terminal() {
    if OWNS_TERMINAL.load(Ordering::Relaxed) {
        match File::options().write(true).open("/dev/tty") {
            Ok(terminal) => reset_terminal(terminal),
            Err(_) => reset_terminal(io::sink()),
        }
    }
}

fn leave_full_screen() {
    reset_terminal(stdout());
}

fn reset_terminal(mut terminal: impl Write) {
    OWNS_TERMINAL.store(false, Ordering::Relaxed);
    let _ = execute!(terminal, DisableMouseCapture, LeaveAlternateScreen, cursor::Show);
    let _ = disable_raw_mode();
}

struct Viewer<'a, 'b> {
    app: &'a mut dyn App<'b>,
    options: ViewerOptions,
    page: u16,
    /// Number of ticks since the viewer was opened.
    ticks: u32,
    idle_ticks: u32,
    /// Whether protocol code is currently executing.
    in_simulation: Arc<AtomicBool>,
}

type Screen = Terminal<CrosstermBackend<Stdout>>;

impl Viewer<'_, '_> {
    fn run_event_loop(&mut self, signalled: &AtomicBool) -> io::Result<()> {
        let mut screen = Terminal::new(CrosstermBackend::new(stdout()))?;
        let mut stale = true;
        while !signalled.load(Ordering::Relaxed) {
            stale |= self.app.poll(FRAME_DELAY);
            if let Some(text) = self.app.session().and_then(|session| session.clip.take()) {
                copy_to_clipboard(&text)?;
            }
            if stale {
                self.draw(&mut screen)?;
            }
            stale = match poll(TICK)? {
                true => match self.handle_event(read()?, &mut screen)? {
                    Some(needs_redraw) => needs_redraw,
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
            if let Some(session) = self.app.session() {
                session.parts_mut().1.small = is_small_screen(size);
            }
            let frame_buffer = self.app.draw(size, self.options.look);
            frame.buffer_mut().content.clone_from(&frame_buffer.content);
        })?;
        Ok(())
    }

    /// Advances playback and timers by one tick. Returns true if the screen needs a redraw.
    fn tick(&mut self) -> bool {
        let Some(session) = self.app.session() else { return false };
        self.ticks = self.ticks.saturating_add(1);
        self.idle_ticks = self.idle_ticks.saturating_add(1);
        let panel_selected =
            self.idle_ticks == DIGIT_TIMEOUT_TICKS && session.select_pending_panel();
        let (_, view, _) = session.parts_mut();
        let greeting_expired = self.ticks == GREETING_TICKS && view.remark.take().is_some();
        let playing = view.playing;
        if playing > 0 {
            view.count = playing;
            session.handle_key(Key::Char('j'), self.page);
        }
        panel_selected || greeting_expired || playing > 0
    }

    /// Handles a terminal event. Returns whether the screen needs a redraw, or `None` if the user
    /// quit.
    fn handle_event(&mut self, event: Event, screen: &mut Screen) -> io::Result<Option<bool>> {
        let key = match event {
            Event::Key(key) if key.kind != KeyEventKind::Release => {
                translate_key(key.code, key.modifiers)
            }
            Event::Mouse(mouse) => {
                return Ok(Some(self.handle_mouse(mouse.kind, mouse.column, mouse.row)));
            }
            Event::Resize(..) => return Ok(Some(true)),
            _ => None,
        };
        let Some(key) = key else { return Ok(Some(false)) };
        self.idle_ticks = 0;
        self.in_simulation.store(true, Ordering::Relaxed);
        let outcome = self.app.press(key, self.page);
        self.in_simulation.store(false, Ordering::Relaxed);
        match outcome {
            KeyOutcome::Quit => return Ok(None),
            KeyOutcome::Redraw => screen.clear()?,
            KeyOutcome::Clip(text) => copy_to_clipboard(&text)?,
            KeyOutcome::Export(format) => self.export_to_file(format, screen.size()?.into()),
            KeyOutcome::Suspend => {
                leave_full_screen();
                emulate_default_handler(SIGTSTP)?;
                // The guard held by `run_viewer` restores the terminal on exit, so leak this second
                // guard.
                std::mem::forget(enter_full_screen(self.options)?);
                screen.clear()?;
            }
            KeyOutcome::Show | KeyOutcome::Copy | KeyOutcome::Run(_) => {}
            KeyOutcome::Other | KeyOutcome::Keep | KeyOutcome::Story => {}
        }
        Ok(Some(true))
    }

    /// Exports the screen or the causal past to a new file. Never overwrites an existing file.
    fn export_to_file(&mut self, format: ScreenExport, size: (u16, u16)) {
        let Some(session) = self.app.session() else { return };
        let (recording, view) = (session.recording(), session.view());
        let render = || session.render(size, self.options.look);
        let at = view.cursor;
        let (extension, bytes) = match format {
            ScreenExport::Text => ("txt", frame_to_text(&render()).into_bytes()),
            ScreenExport::Svg => ("svg", frame_to_svg(&render()).into_bytes()),
            ScreenExport::Mermaid => {
                let mut bytes = Vec::new();
                export(recording, Format::Mermaid, at, &mut bytes)
                    .expect("writing to memory cannot fail");
                ("mmd", bytes)
            }
        };
        let path = format!("squall-{}.{extension}", at.0);
        let written = File::create_new(&path).and_then(|mut file| {
            file.write_all(&bytes).inspect_err(|_| drop(std::fs::remove_file(&path)))
        });
        session.parts_mut().1.remark = Some(match written {
            Ok(()) => format!("saved to {path}"),
            Err(error) => format!("cannot write {path}: {error}"),
        });
    }

    fn handle_mouse(&mut self, kind: MouseEventKind, column: u16, row: u16) -> bool {
        let key = match kind {
            MouseEventKind::ScrollDown => Key::Char('j'),
            MouseEventKind::ScrollUp => Key::Char('k'),
            MouseEventKind::Down(MouseButton::Left) => {
                let size = crossterm::terminal::size().unwrap_or((80, 24));
                let Some(session) = self.app.session() else { return false };
                let (recording, view, panes) = session.parts_mut();
                return crate::tui::frame::handle_click(
                    recording,
                    view,
                    panes,
                    size,
                    (column, row),
                );
            }
            _ => return false,
        };
        self.app.press(key, self.page);
        true
    }
}

/// Copies `text` to the clipboard with the OSC 52 escape sequence.
fn copy_to_clipboard(text: &str) -> io::Result<()> {
    let mut out = stdout();
    write!(out, "\x1b]52;c;{}\x07", encode_base64(text.as_bytes()))?;
    out.flush()
}

fn encode_base64(bytes: &[u8]) -> String {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let group = |chunk: &[u8]| {
        let at = |index: usize| u32::from(chunk.get(index).copied().unwrap_or(0));
        let bits = at(0) << 16 | at(1) << 8 | at(2);
        let symbol = |index: usize| match index <= chunk.len() {
            true => char::from(ALPHABET[(bits >> (18 - 6 * index) & 63) as usize]),
            false => '=',
        };
        (0..4).map(symbol).collect::<String>()
    };
    bytes.chunks(3).map(group).collect()
}

fn translate_key(code: KeyCode, modifiers: KeyModifiers) -> Option<Key> {
    Some(match code {
        KeyCode::Char(ch) if modifiers.contains(KeyModifiers::CONTROL) => Key::Ctrl(ch),
        KeyCode::Char(ch) => Key::Char(ch),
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
    use super::encode_base64;

    #[test]
    fn base64_pads_final_group() {
        let inputs = ["", "f", "fo", "foo", "foob"];
        let encoded = inputs.map(|text| encode_base64(text.as_bytes()));
        assert_eq!(encoded, ["", "Zg==", "Zm8=", "Zm9v", "Zm9vYg=="]);
    }
}
