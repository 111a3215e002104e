//! The sweep browser: lists failure groups and their runs, and previews or replays one of them.

pub(crate) mod subcommand;
pub(crate) mod sweep;

use crate::tui::background::{Backend, LoadedRepro, Task, Worker};
use crate::tui::frame::{Theme, render_browser};
use crate::tui::keys::{Key, KeyOutcome};
use crate::tui::session::Session;
use crate::tui::terminal::App;
use ratatui::buffer::Buffer;
use squall_engine::ids::EventId;
use squall_explore::sweep::KnownFailures;
use std::cell::Cell;
use std::mem::replace;
use std::path::PathBuf;
use std::time::Duration;
use subcommand::Subcommand;
use sweep::{Failure, Group, SweepListing};

/// How often the directory of a running sweep is read again.
const REFRESH_INTERVAL: Duration = Duration::from_secs(1);
/// How many earlier previews are kept, because loading one can take minutes.
const RECENT_MAX: usize = 6;
const DEFAULT_BASELINE: &str = "known.json";

/// An interactive list of the failures of a sweep.
pub struct Browser<'a> {
    backend: &'a dyn Backend,
    worker: Worker,
    pub(crate) sweep: SweepListing,
    refresh: Option<Task<SweepListing>>,
    baseline: String,
    known: KnownFailures,
    pub(crate) group: usize,
    /// The index of the selected failure, or `None` while the list shows groups.
    pub(crate) failure: Option<usize>,
    /// The failure and the repro to which `preview` belongs.
    previewed: Option<(Failure, PathBuf)>,
    pub(crate) preview: Preview,
    recent: Vec<((Failure, PathBuf), Box<PreparedRun>)>,
    /// Whether the user is waiting to replay the run that is being loaded.
    pub(crate) is_opening: bool,
    /// The first visible line of the preview. Rendering clamps this value.
    pub(crate) scroll: Cell<usize>,
    pub(crate) command: Option<Subcommand>,
    /// The path of the baseline, while it is being typed.
    pub(crate) input: Option<String>,
    pub(crate) remark: Option<String>,
    session: Option<Session<'static>>,
}

/// A loaded run, and the events that have rows under the default filter.
pub(crate) type PreparedRun = (LoadedRepro, Vec<EventId>);

pub(crate) enum Preview {
    Loading(Task<PreparedRun>),
    Ready(Box<PreparedRun>),
    Missing(String),
}

impl<'a> Browser<'a> {
    /// Opens a sweep at its first group.
    pub fn new(sweep: SweepListing, backend: &'a dyn Backend, worker: Worker) -> Browser<'a> {
        let known = sweep.baseline.as_ref().map(|path| backend.update_baseline(path, &[]));
        let known = known.transpose();
        let mut browser = Browser {
            backend,
            worker,
            baseline: sweep.baseline.clone().unwrap_or(DEFAULT_BASELINE.to_string()),
            sweep,
            refresh: None,
            remark: known.as_ref().err().cloned(),
            known: known.ok().flatten().unwrap_or_default(),
            group: 0,
            failure: None,
            previewed: None,
            preview: Preview::Missing(String::new()),
            recent: Vec::new(),
            is_opening: false,
            scroll: Cell::new(0),
            command: None,
            input: None,
            session: None,
        };
        browser.sweep.mark_known(&browser.known);
        browser
    }

    /// Formats the groups for output that is not a terminal.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        self.sweep.lines()
    }

    pub(crate) fn selected(&self) -> Option<(&Group, &Failure)> {
        let group = self.sweep.groups.get(self.group)?;
        Some((group, group.failures.get(self.failure.unwrap_or(0))?))
    }

    fn handle_key(&mut self, key: Key, page: usize) -> KeyOutcome {
        let scroll = self.scroll.get_mut();
        match key {
            Key::Ctrl('c') => return KeyOutcome::Quit,
            Key::Ctrl('l') => return KeyOutcome::Redraw,
            Key::Ctrl('z') => return KeyOutcome::Suspend,
            _ if self.input.is_some() => {
                if let Some(path) = key.edit(&mut self.input) {
                    self.add_to_baseline(path);
                }
            }
            Key::Char('?') => self.remark = Some("see `squall help guide triage`".to_string()),
            Key::Char('q') => return KeyOutcome::Quit,
            Key::Char('j') | Key::Down => self.move_by(1),
            Key::Char('k') | Key::Up => self.move_by(-1),
            Key::Char('g') | Key::Home => self.move_by(isize::MIN),
            Key::Char('G') | Key::End => self.move_by(isize::MAX),
            Key::Char('J' | ' ') | Key::PageDown | Key::Ctrl('d') => *scroll += page,
            Key::Char('K') | Key::PageUp | Key::Ctrl('u') => *scroll = scroll.saturating_sub(page),
            _ if self.sweep.groups.is_empty() => {}
            Key::Char('l') | Key::Right => self.failure = self.failure.or(Some(0)),
            Key::Char('h') | Key::Left => self.failure = None,
            Key::Escape => self.escape(),
            Key::Enter => {
                self.is_opening = true;
                if matches!(self.preview, Preview::Missing(_)) {
                    self.previewed = None;
                }
            }
            Key::Char('s') => self.start_command("shrink"),
            Key::Char('v') => self.start_command("verify"),
            Key::Char('p') => self.start_command("pack"),
            Key::Char('b') => self.input = Some(self.baseline.clone()),
            _ => {}
        }
        KeyOutcome::Show
    }

    fn move_by(&mut self, by: isize) {
        let (at, count) = match &mut self.failure {
            Some(at) => (at, self.sweep.groups[self.group].failures.len()),
            None => (&mut self.group, self.sweep.groups.len()),
        };
        *at = at.saturating_add_signed(by).min(count.saturating_sub(1));
        self.is_opening = false;
        self.command.take_if(|command| !command.is_running());
    }

    fn escape(&mut self) {
        self.is_opening = false;
        match (&self.command, &self.preview) {
            (Some(command), _) if command.is_running() => command.stop(),
            (Some(_), _) => self.command = None,
            (_, Preview::Loading(_)) => self.preview = Preview::Missing("stopped".to_string()),
            _ => self.failure = None,
        }
    }

    fn start_command(&mut self, name: &str) {
        if self.command.as_ref().is_some_and(Subcommand::is_running) {
            self.remark = Some("another command is running; Esc stops it".to_string());
            return;
        }
        let Some((_, failure)) = self.selected() else { return };
        let mut arguments = vec![name.to_string()];
        if name != "pack" {
            arguments.extend(self.backend.run_flags());
        }
        if name == "shrink" {
            // Older sweeps lack this directory. If creating it fails, `shrink` reports the error.
            let _ = failure.small_path.parent().map(std::fs::create_dir_all);
            arguments.push(format!("--out={}", failure.small_path.display()));
        }
        arguments.extend(["--".to_string(), failure.repro().display().to_string()]);
        match Subcommand::start(&arguments) {
            Ok(command) => (self.command, self.scroll) = (Some(command), Cell::new(0)),
            Err(error) => self.remark = Some(format!("cannot start {name}: {error}")),
        }
    }

    fn add_to_baseline(&mut self, path: String) {
        let Some((group, _)) = self.selected().filter(|(group, _)| group.is_new()) else {
            self.remark = Some("this group is not new".to_string());
            return;
        };
        match self.backend.update_baseline(&path, &group.findings) {
            Ok(known) => {
                self.sweep.mark_known(&known);
                self.remark = Some(format!("added; sweep with --baseline {path}"));
                (self.known, self.baseline) = (known, path);
            }
            Err(message) => self.remark = Some(message),
        }
    }

    /// Rereads a running sweep's directory, keeping the selection. Returns true if a read finished.
    fn poll_sweep(&mut self) -> bool {
        if self.sweep.is_running && self.refresh.is_none() {
            let dir = self.sweep.dir.clone();
            self.refresh = Some(Task::spawn(move |_| {
                std::thread::sleep(REFRESH_INTERVAL);
                SweepListing::read(&dir)
            }));
        }
        let Some(read) = self.refresh.as_ref().and_then(|it| it.wait(Duration::ZERO)) else {
            return false;
        };
        self.refresh = None;
        let Ok(mut sweep) = read.map_err(|message| self.remark = Some(message)) else {
            return true;
        };
        let position = self.selected().and_then(|(old, failure)| {
            let at =
                sweep.groups.iter().position(|it| it.findings[0].stem == old.findings[0].stem)?;
            let listed = sweep.groups[at].failures.iter().position(|it| it == failure);
            Some((at, self.failure.map(|_| listed.unwrap_or(0))))
        });
        (self.group, self.failure) = position.unwrap_or_default();
        sweep.mark_known(&self.known);
        self.sweep = sweep;
        true
    }

    /// Caches the current preview and switches to `wanted`. Returns true on a cache hit.
    fn switch_preview(&mut self, wanted: Option<(Failure, PathBuf)>) -> bool {
        let kept = self.recent.iter().position(|(key, _)| Some(key) == wanted.as_ref());
        let next = match kept {
            Some(index) => Preview::Ready(self.recent.remove(index).1),
            None => Preview::Missing(String::new()),
        };
        let previous = (replace(&mut self.previewed, wanted), replace(&mut self.preview, next));
        if let (Some(key), Preview::Ready(run)) = previous {
            self.recent.insert(0, (key, run));
            self.recent.truncate(RECENT_MAX);
        }
        self.scroll.set(0);
        kept.is_some()
    }

    /// Starts or polls the loading of the selected run. Returns true if a redraw is needed.
    fn poll_preview(&mut self, timeout: Duration) -> bool {
        let wanted = self.selected().map(|(_, it)| (it.clone(), it.repro().to_path_buf()));
        if let Some((_, path)) = wanted.clone()
            && wanted != self.previewed
        {
            if self.switch_preview(wanted) {
                return true;
            }
            self.preview = Preview::Loading(self.worker.submit(move |backend, job, _| {
                let loaded = backend.load(&path, job)?;
                let rows = crate::View::new(&loaded.recording, "").rows.to_vec();
                Ok((loaded, rows))
            }));
        }
        let Preview::Loading(task) = &self.preview else { return false };
        if let Some(result) = task.wait(timeout) {
            self.preview = result.map(Box::new).map_or_else(Preview::Missing, Preview::Ready);
        }
        true
    }
}

impl App<'static> for Browser<'_> {
    fn session(&mut self) -> Option<&mut Session<'static>> {
        self.session.as_mut()
    }

    fn press(&mut self, key: Key, page: u16) -> KeyOutcome {
        let Some(session) = &mut self.session else {
            self.remark = None;
            return self.handle_key(key, page.into());
        };
        match session.press(key, page) {
            KeyOutcome::Quit if key != Key::Ctrl('c') => self.session = None,
            outcome => return outcome,
        }
        KeyOutcome::Show
    }

    fn poll(&mut self, timeout: Duration) -> bool {
        if let Some(session) = &mut self.session {
            return session.poll(timeout);
        }
        let mut is_stale = self.poll_sweep();
        if let Some(command) = self.command.as_mut().filter(|command| command.is_running()) {
            command.poll(timeout);
            // Drop cached previews of shrunk repros, because `shrink` may overwrite those files.
            self.previewed.take_if(|(it, path)| !command.is_running() && it.small_path == *path);
            self.recent.retain(|((it, path), _)| it.small_path != *path);
            is_stale = true;
        }
        is_stale |= self.poll_preview(timeout);
        if let Preview::Ready(run) = &self.preview
            && std::mem::take(&mut self.is_opening)
        {
            let session = Session::for_repro(&run.0, run.1.clone(), self.worker.clone());
            self.session.insert(session).poll(timeout);
            return true;
        }
        is_stale
    }

    fn draw(&self, size: (u16, u16), theme: Theme) -> Buffer {
        match &self.session {
            Some(session) => session.render(size, theme),
            None => render_browser(self, size, theme),
        }
    }
}
